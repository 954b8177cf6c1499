//! Clients: ports, connections, sessions, requests and the memory that they may take.

use crate::error::ConfigError;
use crate::key::{
    COUNT_MAX, Key, computed, eighth_of_memory, flag, fraction, number, protection, section, text,
    words,
};
use crate::settings::RawSettings;
use zk_protocol::server_list::HostPort;
use zk_tree::Limit;
use zk_tree::WatchLimits;

section! {
    /// Ports for clients.
    pub(crate) struct ClientPorts {
        /// TCP port for clients without TLS. It can also stand in this server's `server.N`.
        port: Option<u16> = number("clientPort", 0, u16::MAX, 0).optional();
        /// Address on which `clientPort` listens.
        address: Option<String> = listen_address("clientPortAddress");
        /// TCP port for clients with TLS.
        secure_port: Option<u16> = number("secureClientPort", 0, u16::MAX, 0).optional();
        /// Address on which `secureClientPort` listens.
        secure_address: Option<String> = listen_address("secureClientPortAddress");
    }
}

/// An empty address is the loopback address. Source: `InetAddress.getByName`.
fn listen_address(name: &'static str) -> Key<Option<String>> {
    text(name, "").with_synonyms(&[""], "127.0.0.1").optional().default_text("all")
}

section! {
    /// Client connections, sessions and requests.
    pub struct ClientConfig {
        /// Where clients connect without TLS. The host `0.0.0.0` means all addresses.
        address: Option<HostPort> = computed(None);
        /// Where clients connect with TLS.
        secure_address: Option<HostPort> = computed(None);
        /// Connections that the kernel queues until the server accepts them. -1 means 1024.
        listen_backlog: i32 = number("clientPortListenBacklog", -1, 65_535, -1);
        /// Connections from one address. 0 sets no limit.
        max_client_cnxns: u32 = number("maxClientCnxns", 0, COUNT_MAX, 60);
        /// Connections in total. 0: as many as the limit of open files allows.
        max_cnxns: u32 = number("maxCnxns", 0, COUNT_MAX, 0);
        /// The connections that the limit of open files allows, if it is known.
        cnxns_ceiling: Option<u32> = computed(None);
        /// Shortest session timeout in milliseconds that a client can get.
        min_session_timeout_ms: i32 =
            number("minSessionTimeout", -1, i32::MAX, -1).default_text("2 ticks");
        /// Longest session timeout in milliseconds that a client can get.
        max_session_timeout_ms: i32 =
            number("maxSessionTimeout", -1, i32::MAX, -1).default_text("20 ticks");
        /// Creates sessions that only their own server knows. They cannot own ephemeral nodes.
        local_sessions_enabled: bool = flag("localSessionsEnabled", false);
        /// Turns a local session into a global one when its client creates an ephemeral node.
        local_sessions_upgrading_enabled: bool = flag("localSessionsUpgradingEnabled", false);
        /// Milliseconds from the end of an upgrade until new sessions get passwords that only Zabra
        /// can check. -1: never, so that all members can be replaced by Apache's servers.
        keyed_passwords_delay_ms: i64 =
            number("keyedPasswordsDelayMs", -1, i64::MAX, 86_400_000).only_here();
        /// Serves reads without a quorum to clients that ask for it.
        read_only_mode: bool = flag("readonlymode.enabled", false);
        /// Writes in progress on all connections. Above it, the server reads no further request
        /// from a connection that has one in progress.
        global_outstanding_limit: u32 = number("globalOutstandingLimit", 1, COUNT_MAX, 1000);
        /// Longest request in bytes.
        jute_buffer_bytes_max: usize = number("jute.maxbuffer", 1024, 1 << 30, 0xf_ffff);
        /// Four-letter words that the server answers. `*` allows all; `srvr` is always allowed.
        four_letter_words: Vec<String> = words("4lw.commands.whitelist", &["srvr"]);
        /// Changes in progress on all connections. Above it, further ones wait. 0 sets no limit.
        request_throttle_max_requests: u32 =
            number("request_throttle_max_requests", 0, COUNT_MAX, 0);
        /// Milliseconds after which a request that waits for `request_throttle_max_requests` is
        /// refused. 0 sets no limit.
        throttled_op_wait_ms: i32 = number("throttled_op_wait_time", -1, i32::MAX, 0);
        /// How many sessions clients may open in a period.
        connection_throttle: ConnectionThrottleConfig =
            computed(ConnectionThrottleConfig::default());
        /// Bytes of large requests in progress. The server closes the connection that exceeds it.
        large_request_bytes_max: i64 = number("largeRequestMaxBytes", 1, i64::MAX, 100 << 20);
        /// Length in bytes from which a request is large. -1: no request is.
        large_request_threshold_bytes: i64 =
            number("largeRequestThreshold", -1, i64::MAX, -1).with_synonyms(&["0"], "-1");
        /// Bytes of unanswered requests and unread replies of all connections. Above it, the server
        /// closes the connections that hold most.
        connection_bytes_max: usize =
            number("connectionMemoryMaxBytes", 1 << 20, usize::MAX, eighth_of_memory(32 << 20))
                .default_text("an eighth of the memory").only_here();
        /// Bytes of all watches.
        watch_bytes_max: usize =
            number("watchMaxBytes", 1 << 10, usize::MAX, eighth_of_memory(16 << 20))
                .default_text("an eighth of the memory").only_here();
        /// Bytes of the watches of one session.
        session_watch_bytes_max: Option<usize> =
            number("sessionWatchMaxBytes", 1 << 10, usize::MAX, 0).optional()
                .default_text("a quarter of `watchMaxBytes`").only_here();
        /// Limits for users and subtrees.
        limits: Vec<Limit> = computed(Vec::new());
        /// Refuses writes above a quota, instead of logging a warning.
        enforce_quota: bool = protection("enforceQuota", false);
        /// Refuses clients without TLS, unless they connect over the loopback interface, as
        /// `kubectl port-forward` does.
        require_tls: bool = flag("client.requireTls", false).only_here();
        /// Lets the kernel detect clients whose machine is gone.
        tcp_keep_alive: bool = flag("clientTcpKeepAlive", false);
    }
}

section! {
    /// Limits how many sessions clients may open in a period: a bucket of tokens, and a random
    /// refusal whose probability grows while the bucket is empty. Source: `BlueThrottle.java`.
    pub struct ConnectionThrottleConfig {
        /// Tokens that the bucket holds. 0 sets no limit.
        tokens_max: i32 = number("connection_throttle_tokens", 0, i32::MAX, 0);
        /// Milliseconds between two refills.
        fill_time_ms: i32 = number("connection_throttle_fill_time", 1, i32::MAX, 1);
        /// Tokens that one refill adds.
        fill_count: i32 = number("connection_throttle_fill_count", 0, i32::MAX, 1);
        /// Milliseconds between two changes of the probability. -1: there is no random refusal.
        freeze_time_ms: i32 = number("connection_throttle_freeze_time", -1, i32::MAX, -1);
        /// What the probability grows by while the bucket is empty.
        drop_increase: f64 = fraction("connection_throttle_drop_increase", 0.0, 1.0, 0.02);
        /// What it shrinks by while the bucket is full enough.
        drop_decrease: f64 = fraction("connection_throttle_drop_decrease", 0.0, 1.0, 0.002);
        /// Share of the bucket that may be missing for the probability to shrink.
        decrease_ratio: f64 = fraction("connection_throttle_decrease_ratio", 0.0, 1.0, 0.0);
        /// Tokens that a new session takes.
        new_session_weight: i32 = computed(1);
        /// Tokens that a reconnecting session takes.
        renewed_session_weight: i32 = computed(1);
    }
}

section! {
    /// The tokens that each kind of session takes. By default, every session takes one.
    struct SessionWeights {
        /// Makes sessions take the tokens of the following keys.
        enabled: bool = flag("connection_throttle_weight_enabled", false);
        /// Tokens that a global session takes.
        global: i32 = number("connection_throttle_global_session_weight", i32::MIN, i32::MAX, 3);
        /// Tokens that a local session takes.
        local: i32 = number("connection_throttle_local_session_weight", i32::MIN, i32::MAX, 1);
        /// Tokens that a reconnecting session takes.
        renewed: i32 = number("connection_throttle_renew_session_weight", i32::MIN, i32::MAX, 2);
    }
}

type Result<T> = std::result::Result<T, ConfigError>;

/// Reads the client sections. Session timeouts depend on the length of a tick.
pub(crate) fn read(settings: &mut RawSettings, tick_time_ms: i32) -> Result<ClientConfig> {
    let ports = ClientPorts::read(settings)?;
    let mut client = ClientConfig::read(settings)?.with_tick(tick_time_ms);
    if client.min_session_timeout_ms > client.max_session_timeout_ms {
        return Err(settings.wrong(
            "minSessionTimeout",
            format!(
                "{} ms must not be more than maxSessionTimeout, {} ms",
                client.min_session_timeout_ms, client.max_session_timeout_ms
            ),
        ));
    }
    client.limits = crate::limits::read(settings)?;
    client.connection_throttle = connection_throttle(settings, client.local_sessions_enabled)?;
    for (port, port_key, address, address_key) in [
        (ports.port, "clientPort", &ports.address, "clientPortAddress"),
        (ports.secure_port, "secureClientPort", &ports.secure_address, "secureClientPortAddress"),
    ] {
        if port.is_none() && address.is_some() {
            return Err(settings.wrong(address_key, format!("is set but {port_key} is not")));
        }
    }
    let listen = |port: Option<u16>, address: Option<String>| {
        let address = address.unwrap_or_else(|| "0.0.0.0".to_owned());
        let host = address.trim_start_matches('[').trim_end_matches(']');
        port.map(|port| HostPort::new(host, port))
    };
    client.address = listen(ports.port, ports.address);
    client.secure_address = listen(ports.secure_port, ports.secure_address);
    Ok(client)
}

/// Documents the keys of clients and sessions.
pub(crate) fn keys() -> Vec<crate::KeyInfo> {
    [ClientPorts::keys(), ClientConfig::keys()].concat()
}

/// Documents the keys of the limit on new sessions.
pub(crate) fn throttle_keys() -> Vec<crate::KeyInfo> {
    [ConnectionThrottleConfig::keys(), SessionWeights::keys()].concat()
}

impl ClientConfig {
    /// Sets the session timeouts that the configuration does not set: to 2 and 20 ticks.
    #[must_use]
    pub fn with_tick(mut self, tick_time_ms: i32) -> Self {
        for (timeout_ms, ticks) in
            [(&mut self.min_session_timeout_ms, 2), (&mut self.max_session_timeout_ms, 20)]
        {
            if *timeout_ms == -1 {
                *timeout_ms = tick_time_ms * ticks;
            }
        }
        self
    }

    /// `maxCnxns`, lowered to what the limit of open files allows. 0 sets no limit.
    #[must_use]
    pub fn connections_max(&self) -> u32 {
        let configured = Some(self.max_cnxns).filter(|max| *max > 0);
        configured.into_iter().chain(self.cnxns_ceiling).min().unwrap_or(0)
    }

    /// The limits on watches.
    #[must_use]
    pub fn watches(&self) -> WatchLimits {
        let bytes_max = self.watch_bytes_max;
        WatchLimits {
            bytes_max,
            session_bytes_max: self.session_watch_bytes_max.unwrap_or(bytes_max / 4),
        }
    }

    /// Whether the server answers a four-letter word. It always answers `srvr`, on which scripts
    /// and clients depend. Source: `FourLetterCommands.java` isEnabled.
    #[must_use]
    pub fn allows_word(&self, word: &str) -> bool {
        let mut allowed = self.four_letter_words.iter();
        word == "srvr" || allowed.any(|allowed| allowed == "*" || allowed == word)
    }
}

/// Reads the limit on new sessions. With weights, the configured numbers of tokens are numbers of
/// global sessions. Source: `BlueThrottle.java`.
fn connection_throttle(
    settings: &mut RawSettings,
    local_sessions: bool,
) -> Result<ConnectionThrottleConfig> {
    let mut throttle = ConnectionThrottleConfig::read(settings)?;
    let weights = SessionWeights::read(settings)?;
    let corrected = weights.corrected();
    if corrected != weights {
        settings.warnings.push(format!(
            "connection_throttle_*_session_weight: global {}, local {}, renew {} are used",
            corrected.global, corrected.local, corrected.renewed
        ));
    }
    if corrected.enabled {
        throttle.tokens_max = throttle.tokens_max.saturating_mul(corrected.global);
        throttle.fill_count = throttle.fill_count.saturating_mul(corrected.global);
        throttle.renewed_session_weight = corrected.renewed;
        throttle.new_session_weight =
            if local_sessions { corrected.local } else { corrected.global };
    }
    Ok(throttle)
}

impl SessionWeights {
    /// As Java corrects them: no weight is less than 1, and none less than a local session's.
    fn corrected(&self) -> Self {
        let at_least = |weight: i32, default: i32| {
            if weight <= 0 { default } else { weight.max(self.local) }
        };
        SessionWeights {
            enabled: self.enabled,
            global: at_least(self.global, 3),
            local: if self.local <= 0 { 1 } else { self.local },
            renewed: at_least(self.renewed, 2),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn weights_below_one_or_below_a_local_sessions_are_corrected_as_by_java() {
        let corrected = |global, local, renewed| {
            let weights = SessionWeights { enabled: true, global, local, renewed }.corrected();
            (weights.global, weights.local, weights.renewed)
        };
        assert_eq!(corrected(3, 1, 2), (3, 1, 2));
        assert_eq!(corrected(0, 0, -1), (3, 1, 2));
        assert_eq!(corrected(2, 5, 4), (5, 5, 5));
    }
}
