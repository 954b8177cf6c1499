//! Converts zoo.cfg's settings to those of the other modules.

use super::membership;
use std::sync::Arc;
use std::time::Duration;
use zk_config::ServerConfig;
use zk_frontend::FrontendConfig;
use zk_protocol::dialect::{Capability, Dialect};
use zk_protocol::ids::{ServerId, Zxid};
use zk_tree::acl::Schemes;
use zk_tree::prepare::PrepareSettings;
use zk_zab::{SyncSettings, ZabSettings};

pub(super) fn zab_settings(config: &ServerConfig, me: ServerId) -> ZabSettings {
    let proposed = config.proposed_ensembles.iter().map(membership::to_zab_config);
    ZabSettings {
        me,
        dialect: dialect(config),
        config: membership::to_zab_config(&config.ensemble),
        proposed_configs: proposed.map(Arc::new).collect(),
        reconfig_enabled: config.reconfig_enabled,
        codec: membership::CODEC,
        tick_ms: u64::try_from(config.tick_time_ms).unwrap_or(1).max(1),
        init_limit: u64::try_from(config.quorum.init_limit_ticks).unwrap_or(1),
        sync_limit: u64::try_from(config.quorum.sync_limit_ticks).unwrap_or(1),
        leader_timeout_ms: config.quorum.leader_timeout_ms.into(),
        recent_max: config.storage.commit_log_count,
        recent_bytes_max: config.storage.commit_log_bytes_max,
        sync: SyncSettings {
            force_snapshot: config.quorum.force_snapshot_sync,
            concurrent_snap_syncs_max: usize::try_from(config.quorum.concurrent_snap_syncs_max)
                .unwrap_or(1),
            concurrent_diff_syncs_max: usize::try_from(config.quorum.concurrent_diff_syncs_max)
                .unwrap_or(1),
        },
        counter_max: Zxid::COUNTER_MAX,
    }
}

pub(super) fn frontend_config(config: &ServerConfig) -> FrontendConfig {
    let me = config.server_id.unwrap_or(ServerId(0));
    FrontendConfig::new(me, config.client.clone(), config.auth.clone())
}

/// What this member announces to the others.
pub(super) fn dialect(config: &ServerConfig) -> Dialect {
    // Otherwise Apache's servers may take part, now or after a return to them.
    let has_left_apache = keyed_passwords_delay_ms(config).is_some();
    Dialect::OWN
        .with(Capability::KeyedPasswords, has_left_apache)
        .with(Capability::DigestLogins, has_left_apache)
        // An observer master would pass the leader's answer to observers that may lack this.
        .with(Capability::EarlyResumes, config.quorum.observer_master_port == 0)
}

/// How long an election must last until read-only mode starts. `None` if that mode is off. Source:
/// `QuorumPeer.java` run.
pub(super) fn read_only_delay(config: &ServerConfig) -> Option<Duration> {
    const DELAY_MIN: Duration = Duration::from_secs(2);
    let tick = Duration::from_millis(u64::try_from(config.tick_time_ms).unwrap_or(0));
    config.client.read_only_mode.then(|| tick.max(DELAY_MIN))
}

/// Bytes that may be queued for a learner: the whole commit log, which the learner may lack, and
/// some requests that arrive while it is sent. With a lower limit, such a learner would be
/// disconnected at every attempt to synchronise.
pub(super) fn learner_queue_bytes_max(config: &ServerConfig) -> usize {
    /// Size of a proposal and its commit, without the transaction.
    const PACKETS_BYTES: usize = 128;
    let storage = &config.storage;
    let packets = storage.commit_log_count.saturating_mul(PACKETS_BYTES);
    let requests = config.client.jute_buffer_bytes_max.saturating_mul(2);
    let commit_log = storage.commit_log_bytes_max.saturating_add(packets);
    commit_log.saturating_add(requests.max(16 << 20))
}

/// keyedPasswordsDelayMs; `None` if this member must not use keyed passwords.
pub(super) fn keyed_passwords_delay_ms(config: &ServerConfig) -> Option<i64> {
    // A leader does not know the observers of followers, and these can be Apache's servers.
    let knows_all_members = config.quorum.observer_master_port == 0;
    let delay_ms = config.client.keyed_passwords_delay_ms;
    (delay_ms >= 0 && knows_all_members).then_some(delay_ms)
}

pub(super) fn preparer_settings(config: &ServerConfig) -> PrepareSettings {
    PrepareSettings {
        skip_acl: config.auth.skip_acl,
        enforce_quota: config.client.enforce_quota,
        limits: config.client.limits.clone(),
        extended_types: config.container.extended_types_enabled,
        digest: config.storage.digest_enabled,
        reconfig_enabled: config.reconfig_enabled,
        schemes: Schemes {
            sasl: config.auth.sasl_enabled,
            x509: config.auth.x509_enabled,
            digest: config.auth.digest_enabled,
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_whole_commit_log_and_two_requests_may_be_queued_for_a_learner() {
        let bytes_max = |commit_log, request: usize| {
            let mut config = ServerConfig::without_file(&[]).unwrap();
            config.storage.commit_log_bytes_max = commit_log;
            config.client.jute_buffer_bytes_max = request;
            learner_queue_bytes_max(&config) >> 20
        };
        assert_eq!(bytes_max(64 << 20, 1 << 20), 64 + 16);
        assert_eq!(bytes_max(512 << 20, 50 << 20), 512 + 100);
    }

    #[test]
    fn members_whose_observers_the_leader_may_not_know_use_no_keyed_passwords() {
        let delay_ms = |settings: &[(&str, &str)]| {
            let settings = settings.iter().map(|(key, value)| (key.to_string(), value.to_string()));
            let settings: Vec<_> = settings.collect();
            keyed_passwords_delay_ms(&ServerConfig::without_file(&settings).unwrap())
        };
        assert_eq!(delay_ms(&[]), Some(86_400_000));
        assert_eq!(delay_ms(&[("keyedPasswordsDelayMs", "-1")]), None);
        assert_eq!(delay_ms(&[("observerMasterPort", "2191")]), None);
    }
}
