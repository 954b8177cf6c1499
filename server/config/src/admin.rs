//! The AdminServer and the metrics endpoint.

use crate::error::ConfigError;
use crate::key::{COUNT_MAX, computed, flag, number, protection, section, strict_flag, text};
use crate::settings::RawSettings;

section! {
    /// The HTTP AdminServer. Source: `JettyAdminServer.java`, `Commands.java`.
    pub struct AdminConfig {
        /// Runs the AdminServer.
        enabled: bool =
            strict_flag("admin.enableServer", true).with_synonyms(&["yes", "on", "1", ""], "true");
        /// Address on which it listens.
        address: String = text("admin.serverAddress", "0.0.0.0");
        /// Its TCP port.
        port: u16 = number("admin.serverPort", 0, u16::MAX, 8080);
        /// Accepts connections with and without TLS, to change a running ensemble to `admin.forceHttps`.
        port_unification: bool = protection("admin.portUnification", false);
        /// Accepts only TLS, with the certificates of `ssl.quorum`. Members then ask each other only
        /// with TLS.
        force_https: bool = protection("admin.forceHttps", false);
        /// Requires a trusted client certificate for all pages except `/live` and `/ready`. Without
        /// one, the status is 403. Apache's server refuses the connection instead, also for probes.
        need_client_auth: bool = protection("admin.needClientAuth", false);
        /// Clients that connect over the loopback interface need no certificate with
        /// `admin.needClientAuth`, and no login for the pages with sessions and paths.
        /// `kubectl port-forward` connects like this.
        trust_loopback: bool = flag("admin.trustLoopback", false).only_here();
        /// Subject of a certificate, such as `CN=admin,O=Example`. Clients with such a certificate are
        /// the superuser, without a password.
        super_user: Option<String> = text("admin.superUser", "").optional().only_here();
        /// Path under which it answers commands.
        command_url: String = text("admin.commandURL", "/commands");
        /// Minimum milliseconds between two restores by command. For snapshots the number means
        /// microseconds, as in Apache's server.
        rate_limiter_interval_ms: u32 =
            number("admin.rateLimiterIntervalInMS", 0, COUNT_MAX, 300_000);
        /// Allows the superuser to download a snapshot.
        snapshot_enabled: bool = flag("admin.snapshot.enabled", true);
        /// Allows the superuser to replace the data of a standalone server.
        restore_enabled: bool = flag("admin.restore.enabled", true);
    }
}

section! {
    /// The metrics endpoint. Source: `PrometheusMetricsProvider.java`.
    pub struct MetricsConfig {
        /// Whether `metricsProvider.className` names Java's provider for Prometheus.
        prometheus: bool = computed(false);
        /// Address on which it listens.
        host: String = text("metricsProvider.httpHost", "0.0.0.0");
        /// Its TCP port.
        port: u16 = number("metricsProvider.httpPort", 0, u16::MAX, 7000);
        /// Whether the metrics `*_per_namespace` appear, also in `mntr` and `monitor`. They show
        /// the names of top-level nodes.
        show_namespaces: Option<bool> = flag("metricsProvider.showNamespaces", false).optional()
            .default_text("true if everybody may list `/`").only_here();
    }
}

section! {
    /// Which metrics endpoint runs.
    struct MetricsProvider {
        /// Java's class of the metrics provider. The one for Prometheus turns the endpoint on:
        /// `org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider`.
        class: String = text("metricsProvider.className", "");
    }
}

impl AdminConfig {
    /// Whether the AdminServer accepts TLS.
    #[must_use]
    pub fn uses_tls(&self) -> bool {
        self.enabled && (self.port_unification || self.force_https)
    }
}

const PROMETHEUS: &str = "org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider";

/// Reads the AdminServer's section. An unusable `admin.commandURL` becomes the default, with a
/// warning. Fails if a key needs client certificates while the AdminServer has no TLS.
pub(crate) fn read(settings: &mut RawSettings) -> Result<AdminConfig, ConfigError> {
    let mut admin = AdminConfig::read(settings)?;
    let path = admin.command_url.trim_matches('/');
    let is_taken = ["live", "ready", "member", "leave"].contains(&path);
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "/-_.".contains(letter);
    if is_taken || !path.chars().all(is_plain) {
        let problem = "must be a path of letters, digits, `-`, `_` and `.`, other than /live, /ready, \
                       /member and /leave; the default is used";
        settings.warn("admin.commandURL", problem);
        admin.command_url = AdminConfig::default().command_url;
    }
    for (is_wanted, key) in [
        (admin.need_client_auth, "admin.needClientAuth"),
        (admin.super_user.is_some(), "admin.superUser"),
    ] {
        if is_wanted && admin.enabled && !admin.uses_tls() {
            let problem = "needs admin.forceHttps or admin.portUnification: only clients with TLS have certificates";
            return Err(settings.wrong(key, problem));
        }
    }
    Ok(admin)
}

/// Reads the section of metrics, and warns about a provider class that has no effect here.
pub(crate) fn read_metrics(settings: &mut RawSettings) -> Result<MetricsConfig, ConfigError> {
    let MetricsProvider { class } = MetricsProvider::read(settings)?;
    let mut metrics = MetricsConfig::read(settings)?;
    metrics.prometheus = class == PROMETHEUS;
    let is_silent =
        class.ends_with(".DefaultMetricsProvider") || class.ends_with(".NullMetricsProvider");
    if !metrics.prometheus && !is_silent && !class.is_empty() {
        let problem = format!("`{class}` is a Java class; only {PROMETHEUS} has an effect");
        settings.warn("metricsProvider.className", problem);
    }
    // These configure the JVM. Any other key gets a warning: it may be a misspelled one.
    for key in ["exportJvmInfo", "numWorkerThreads", "maxQueueSize", "workerShutdownTimeoutMs"] {
        settings.take_prefix(&format!("metricsProvider.{key}"));
    }
    Ok(metrics)
}

/// Documents the keys of metrics.
pub(crate) fn metrics_keys() -> Vec<crate::KeyInfo> {
    [MetricsProvider::keys(), MetricsConfig::keys()].concat()
}
