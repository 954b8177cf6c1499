//! What the pages show of zoo.cfg.

use zk_config::{ServerConfig, masked, without_prefix};
use zk_protocol::ids::ServerId;
use zk_protocol::properties::{Property, parse as parse_properties};

/// The configuration in effect, without secrets.
#[derive(Default)]
pub(crate) struct ShownConfiguration {
    /// What `conf` prints, line by line: Java's key and the value.
    lines: Vec<(String, String)>,
    /// The text of zoo.cfg at the start.
    pub(super) initial: String,
    /// The keys of zoo.cfg and of the command line with their values.
    pub(super) properties: Vec<(String, String)>,
    /// `metricsProvider.showNamespaces`.
    pub(super) show_namespaces: Option<bool>,
}

impl ShownConfiguration {
    pub(crate) fn new(config: &ServerConfig) -> Self {
        // Apache's standalone server ignores `myid`.
        let me = if config.is_distributed() { config.server_id } else { None };
        ShownConfiguration {
            lines: configuration_lines(config, me.unwrap_or(ServerId(0))),
            initial: initial_configuration(config),
            properties: config.properties.clone(),
            show_namespaces: config.metrics.show_namespaces,
        }
    }

    /// Shows new values of live keys.
    pub(crate) fn update(&mut self, config: &ServerConfig) {
        *self =
            ShownConfiguration { initial: std::mem::take(&mut self.initial), ..Self::new(config) };
    }

    /// What `conf` prints, with the client port that a reconfiguration has set.
    pub(super) fn lines(&self, client_port: Option<u16>) -> Vec<(String, String)> {
        let mut lines = self.lines.clone();
        for (key, value) in &mut lines {
            if let (Some(port), "clientPort") = (client_port, key.as_str()) {
                *value = port.to_string();
            }
        }
        lines
    }
}

/// The settings in zoo.cfg, with passwords masked. Java shows the file unchanged.
fn initial_configuration(config: &ServerConfig) -> String {
    let line = |Property { key, value, .. }| {
        // An unknown key may be a misspelt password's.
        let is_known = (config.properties.iter()).any(|(known, _)| known == without_prefix(&key));
        let value = if is_known { masked(&key, &value) } else { "***" };
        format!("{key}={value}\n")
    };
    parse_properties(&config.source.bytes).into_iter().map(line).collect()
}

/// The reply to `conf`. Source: `ZooKeeperServer.java` dumpConf.
fn configuration_lines(config: &ServerConfig, me: ServerId) -> Vec<(String, String)> {
    let mut lines = Vec::new();
    let mut line = |key: &str, value: String| lines.push((key.to_owned(), value));
    let port = config.client.address.as_ref().map_or(-1, |address| i32::from(address.port));
    line("clientPort", port.to_string());
    // -1 without a secure port, as in dumpConf.
    let secure = config.client.secure_address.as_ref();
    let secure = secure.map_or(-1, |address| i32::from(address.port));
    line("secureClientPort", secure.to_string());
    for (key, dir) in [("dataDir", &config.data_dir), ("dataLogDir", &config.data_log_dir)] {
        let dir = dir.join("version-2");
        line(key, std::path::absolute(&dir).unwrap_or(dir).display().to_string());
    }
    line("tickTime", config.tick_time_ms.to_string());
    line("maxClientCnxns", config.client.max_client_cnxns.to_string());
    line("minSessionTimeout", config.client.min_session_timeout_ms.to_string());
    line("maxSessionTimeout", config.client.max_session_timeout_ms.to_string());
    line("clientPortListenBacklog", config.client.listen_backlog.to_string());
    line("serverId", me.to_string());
    if config.is_distributed() {
        line("initLimit", config.quorum.init_limit_ticks.to_string());
        line("syncLimit", config.quorum.sync_limit_ticks.to_string());
        line("electionAlg", "3".into());
        if let Some(own) = config.ensemble.members.get(&me) {
            line("electionPort", own.address().election_port.to_string());
            line("quorumPort", own.address().quorum_port.to_string());
        }
        let observer = config.role() == zk_protocol::server_list::Role::Observer;
        line("peerType", i32::from(observer).to_string());
    }

    // After Apache's lines, which scripts may count.
    let connections = config.client.connection_bytes_max;
    line("connectionMemoryMaxBytes", connections.to_string());
    let watches = config.client.watches();
    let commit_log = config.storage.commit_log_bytes_max;
    line("commitLogMaxBytes", commit_log.to_string());
    line("watchMaxBytes", watches.bytes_max.to_string());
    line("sessionWatchMaxBytes", watches.session_bytes_max.to_string());
    lines
}

#[cfg(test)]
mod tests {
    use super::*;
    use zk_config::{IdNeed, read_config};

    #[test]
    fn the_initial_configuration_is_shown_without_secrets() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("zoo.cfg");
        let text = "dataDir=/data\nclientPort=2181\nssl.keyStore.password=hush\n\
                    DigestAuthenticationProvider.superDigest=super:x=\nsasl.user.alice=hush\n\
                    SASLAuthenticationProvider.superPassword: hush\nssl.trustStore.pass\\\nword hush\n\
                    sasl.users.bob=hush\n";
        std::fs::write(&file, text).unwrap();
        let config = read_config(&file, &[], IdNeed::Required).unwrap();
        assert_eq!(
            initial_configuration(&config),
            "dataDir=/data\nclientPort=2181\nssl.keyStore.password=***\n\
             DigestAuthenticationProvider.superDigest=***\nsasl.user.alice=***\n\
             SASLAuthenticationProvider.superPassword=***\nssl.trustStore.password=***\n\
             sasl.users.bob=***\n"
        );
    }
}
