//! What a running server takes from a changed zoo.cfg: the live keys, and nothing else.

use crate::archive::ArchiveConfig;
use crate::audit::AuditConfig;
use crate::client::ClientConfig;
use crate::dynamic::is_ensemble_key;
use crate::error::ConfigError;
use crate::quorum::QuorumConfig;
use crate::server::{IdNeed, ServerConfig, build};
use crate::settings::{ConfigSource, RawSettings};
use crate::{client, storage};
use std::collections::BTreeSet;
use std::path::Path;
use zk_admin_api::settings::is_live_key;

/// The result of [`ServerConfig::reload`].
#[derive(Debug)]
pub struct Reloaded {
    /// The configuration of the start, with the live keys, source and warnings of the new file.
    pub config: ServerConfig,
    /// The other keys that have changed since the start.
    pub restart_keys: BTreeSet<String>,
}

impl ServerConfig {
    /// The longest request of an Apache server with the same file and options. It reads
    /// `jute.maxbuffer` only from its command line. Source: `BinaryInputArchive.java`.
    #[must_use]
    pub fn apache_request_bytes_max(&self) -> usize {
        let mut options = self.source.overrides.clone();
        options.retain(|(key, _)| key == "jute.maxbuffer");
        let client = ServerConfig::without_file(&options).map(|config| config.client);
        client.unwrap_or_default().jute_buffer_bytes_max
    }

    /// Combines the configuration that the server started with and a new content of its `file`.
    ///
    /// # Errors
    /// [`ConfigError`] if the new file is invalid, or its live keys contradict the running server.
    pub fn reload(&self, file: &Path, source: ConfigSource) -> Result<Reloaded, ConfigError> {
        let started = RawSettings::parse(file, &self.source.bytes, &self.source.overrides);
        let mut new = RawSettings::parse(file, &source.bytes, &source.overrides);
        let changed = started.differing_keys(&new).into_iter();
        let (live_keys, mut restart_keys): (BTreeSet<_>, _) =
            changed.partition(|key| is_live_key(key));
        new.reloaded_keys = live_keys;
        let whole = build(new.clone(), IdNeed::Ignored, Some(file))?;
        restart_keys.retain(|key| !self.is_set_by_reconfig(key, &whole));

        let mut properties = self.properties.clone();
        properties.retain(|(key, _)| !is_live_key(key));
        properties.extend(whole.properties.into_iter().filter(|(key, _)| is_live_key(key)));
        // Defaults of live keys depend on others, such as `tickTime`, which keep their old values.
        let settings = &mut started.with_keys_of(new, is_live_key);
        let config = ServerConfig {
            source,
            log_level: whole.log_level,
            memory_limit_bytes: whole.memory_limit_bytes,
            client: ClientConfig {
                address: self.client.address.clone(),
                secure_address: self.client.secure_address.clone(),
                cnxns_ceiling: self.client.cnxns_ceiling,
                ..client::read(settings, self.tick_time_ms)?
            },
            storage: storage::StorageConfig {
                commit_log_bytes_max: whole.storage.commit_log_bytes_max,
                ..self.storage.clone()
            },
            quorum: QuorumConfig {
                allowed_addresses: whole.quorum.allowed_addresses,
                ..self.quorum.clone()
            },
            purge: storage::read_purge(settings)?,
            archive: ArchiveConfig::read(settings)?,
            audit: AuditConfig::read(settings)?,
            properties,
            warnings: whole.warnings,
            unknown_keys: whole.unknown_keys,
            ..self.clone()
        };
        Ok(Reloaded { config, restart_keys })
    }

    /// Whether the key changes together with the membership, by the operator or by the server itself.
    fn is_set_by_reconfig(&self, key: &str, new: &ServerConfig) -> bool {
        let is_moved = match key {
            "dynamicConfigFile" | "peerType" | "version" => true,
            "clientPort" | "clientPortAddress" => new.client.address.is_none(),
            "quorumListenOnAllIPs" => self.dynamic.lists_own_wildcard,
            _ => false,
        };
        is_ensemble_key(key) || (self.reconfig_enabled && is_moved)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::read_config;

    #[test]
    fn an_odd_value_is_refused_only_if_it_changes_a_live_key() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("zoo.cfg");
        let write = |text| std::fs::write(&file, format!("dataDir=/data\n{text}")).unwrap();
        write("maxCnxns=5000\nautopurge.purgeInterval=-1");
        let started = read_config(&file, &[], IdNeed::Ignored).unwrap();
        let reload = || started.reload(&file, started.source.read_again(&file).unwrap());
        write("maxCnxns=10k");
        assert!(reload().unwrap_err().to_string().contains("maxCnxns: `10k` is invalid"));
        write("maxCnxns=9\nautopurge.purgeInterval=-1\npreAllocSize=64M");
        assert_eq!(reload().unwrap().config.client.max_cnxns, 9);
    }

    #[test]
    fn only_live_keys_change_and_the_others_are_named() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("zoo.cfg");
        let write = |text| std::fs::write(&file, format!("dataDir=/data\n{text}")).unwrap();
        write("tickTime=100\nmaxClientCnxns=5\nmaxCnxns=5\nsasl.user.a=old\nserver.1=a:1:2");
        let option = [("maxCnxns".to_owned(), "7".to_owned())];
        let started = read_config(&file, &option, IdNeed::Ignored).unwrap();
        write(
            "tickTime=200\nlogLevel=warn\nautopurge.retainHours=1\nsasl.user.a=new\nserver.1=b:1:2",
        );
        let source = started.source.read_again(&file).unwrap();
        let Reloaded { config, restart_keys } = started.reload(&file, source).unwrap();
        assert_eq!(Vec::from_iter(restart_keys), ["sasl.user.a", "tickTime"]);
        assert_eq!((config.log_level, config.purge.retain_hours), (Some("warn"), 1));
        assert_eq!((config.client.max_client_cnxns, config.client.max_cnxns), (60, 7));
        assert_eq!((config.tick_time_ms, config.client.max_session_timeout_ms), (100, 2000));
    }
}
