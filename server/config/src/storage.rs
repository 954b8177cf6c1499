//! The transaction log, snapshots and the tree.

use crate::apache::Substitute;
use crate::error::ConfigError;
use crate::key::{
    COUNT_MAX, choice, computed, eighth_of_memory, flag, fraction, hours, kibibytes, number,
    protection, section, yes_no,
};
use crate::settings::RawSettings;
use std::time::Duration;
use zk_admin_api::memory::COMMIT_LOG_BYTES_MIN;
use zk_protocol::dialect::Dialect;

/// How snapshots are compressed. Source: `SnapStream.java` StreamMode.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Compression {
    /// Not at all.
    #[default]
    None,
    /// `gz`.
    Gzip,
    /// `snappy`.
    Snappy,
}

const COMPRESSIONS: &[(&str, Compression)] =
    &[("", Compression::None), ("gz", Compression::Gzip), ("snappy", Compression::Snappy)];

section! {
    /// Transaction log and snapshots.
    pub struct StorageConfig {
        /// Step in KiB by which a log file grows, at most a quarter of the disk's reserve.
        /// 0: only by what is written.
        pre_alloc_bytes: u64 = kibibytes("preAllocSize", 0, 16 << 20, 65_536);
        /// Transactions between two snapshots, at least 2. If it is not set, a member with a large
        /// tree also pauses after each snapshot, for up to 40 times as long as that took.
        snap_count: Option<u32> =
            number("snapCount", 0, COUNT_MAX, 0).optional().default_text("100000");
        /// KiB of log between two snapshots. 0 or less sets no limit.
        snap_size_limit_bytes: u64 = kibibytes("snapSizeLimitInKb", -1, 1 << 40, 4 << 20);
        /// KiB after which a new log file begins. 0 or less leaves only the limit of 48 MiB.
        txn_log_size_limit_bytes: u64 = kibibytes("txnLogSizeLimitInKb", -1, 1 << 40, -1);
        /// Transactions kept in memory for followers that lack a few.
        commit_log_count: usize = number("commitLogCount", 0, 10_000_000, 500);
        /// Bytes that these transactions may take.
        commit_log_bytes_max: usize =
            number("commitLogMaxBytes", 0, usize::MAX, eighth_of_memory(COMMIT_LOG_BYTES_MIN))
                .default_text("an eighth of the memory").only_here();
        /// A learner gets missing transactions from the log on disk while they are at most this
        /// share of the tree's size, and otherwise the whole tree. A negative value always sends the
        /// tree. If it is not set, a learner that runs Zabra gets up to 64 MiB also with a
        /// small tree, so that a restart leaves no gap in its history.
        snapshot_size_factor: Option<f64> =
            fraction("snapshotSizeFactor", f64::MIN, f64::MAX, SNAPSHOT_SIZE_FACTOR)
                .optional().default_text("0.33");
        /// Syncs the log to disk before a transaction is acknowledged. Without it, a power cut
        /// loses data.
        force_sync: bool = yes_no("forceSync", true);
        /// Milliseconds from which the log names a slow write to the transaction log, with its sync.
        fsync_warning_threshold_ms: u32 = number("fsync.warningthresholdms", 0, COUNT_MAX, 1000);
        /// Adds a checksum of the tree to transactions and snapshots, and compares it.
        digest_enabled: bool = protection("digest.enabled", true);
        /// Writes the last transaction's position into snapshots.
        serialize_last_processed_zxid: bool = flag("serializeLastProcessedZxid.enabled", true);
        /// Accepts logs without any snapshot, and logs that lack transactions. Set it only for the
        /// first start after an upgrade from ZooKeeper 3.4.
        trust_empty_snapshot: bool = flag("snapshot.trust.empty", false);
        /// Compression of snapshots.
        compression: Compression = choice("snapshot.compression.method", COMPRESSIONS)
            .substituting(|text| {
                let is_known = COMPRESSIONS.iter().any(|(name, _)| name.eq_ignore_ascii_case(text));
                (!is_known).then_some(Substitute::Default)
            });
        /// Creates missing data directories.
        datadir_autocreate: bool = flag("datadir.autocreate", true);
        /// Whether a member votes with an empty disk. By default it does once all voters run and are
        /// empty. true: always, as Apache's server does, which can lose acknowledged writes. false: only
        /// at a start with the file `initialize`, and a standalone server waits for that too.
        db_autocreate: Option<bool> = flag("db.autocreate", true).optional();
        /// The users who alone may use the root of a new tree. Empty: everybody may.
        root_users: Vec<String> = computed(Vec::new());
        /// Bytes to keep free on each volume, but at most a tenth of it. If a quorum lacks them,
        /// writes that add data are refused. 0: free space neither refuses writes nor deletes files
        /// before the disk is full.
        reserve_bytes_max: u64 = number("diskReserveMaxBytes", 0, u64::MAX, 256 << 20).only_here();
        /// Seconds between two checks of all old snapshots and logs. 0: never.
        check_interval_seconds: u32 =
            number("diskCheckIntervalSeconds", 0, COUNT_MAX, 86_400).only_here();
    }
}

section! {
    /// Deletion of old snapshots and logs.
    pub struct PurgeConfig {
        /// Snapshots to keep, each with the logs that follow it; at least 3.
        snap_retain_count: usize = number("autopurge.snapRetainCount", 0, 1_000_000, RETAIN_MIN);
        /// Time between two deletions by age. 0: files are never deleted, not even for free space.
        purge_interval: Duration = hours("autopurge.purgeInterval");
        /// Hours of history to keep for undo, as far as free disk space allows.
        retain_hours: u32 = number("autopurge.retainHours", 0, 1_000_000, 24).only_here();
    }
}

section! {
    /// Container and TTL nodes.
    pub struct ContainerConfig {
        /// Milliseconds between two searches for unused containers and expired TTL nodes.
        check_interval_ms: u32 = number("znode.container.checkIntervalMs", 1, COUNT_MAX, 60_000);
        /// Nodes that a search may delete in a minute.
        max_per_minute: u32 = number("znode.container.maxPerMinute", 1, COUNT_MAX, 10_000);
        /// Milliseconds after which a container that never had a child is deleted. 0: never.
        never_used_interval_max_ms: i64 =
            number("znode.container.maxNeverUsedIntervalMs", 0, i64::MAX, 0);
        /// Allows TTL nodes.
        extended_types_enabled: bool = flag("extendedTypesEnabled", false);
    }
}

/// Source: `ZKDatabase.java` DEFAULT_SNAPSHOT_SIZE_FACTOR.
const SNAPSHOT_SIZE_FACTOR: f64 = 0.33;
/// Source: `QuorumPeerConfig.java` MIN_SNAP_RETAIN_COUNT.
const RETAIN_MIN: usize = 3;

impl StorageConfig {
    /// The most log that a learner gets instead of a snapshot; `None` if it never gets the log.
    /// Source: `ZKDatabase.java` getProposalsFromTxnLog, where the factor 0 means no limit.
    #[must_use]
    pub fn log_sync_bytes_max(&self, snapshot_bytes: u64, learner: Dialect) -> Option<u64> {
        /// A snapshot would be smaller, but leaves a gap in the learner's history.
        const RESTART_BYTES: u64 = 64 << 20;
        let share = |factor: f64| (snapshot_bytes as f64 * factor) as u64;
        match self.snapshot_size_factor {
            None if !learner.is_apache() => Some(share(SNAPSHOT_SIZE_FACTOR).max(RESTART_BYTES)),
            // Apache's learner holds all of a DIFF in memory (`Learner.java` syncWithLeader).
            None => Some(share(SNAPSHOT_SIZE_FACTOR)),
            Some(0.0) => Some(u64::MAX),
            Some(factor) => (factor > 0.0).then(|| share(factor)),
        }
    }
}

/// Reads the section of the log and snapshots.
pub(crate) fn read(settings: &mut RawSettings) -> Result<StorageConfig, ConfigError> {
    let mut storage = StorageConfig::read(settings)?;
    // Java raises smaller ones to 2 without a message (`ZooKeeperServer.java` getSnapCount).
    storage.snap_count = storage.snap_count.map(|count| count.max(2));
    // Source: `ZKDatabase.java`, its constructor.
    if let Some(factor) = storage.snapshot_size_factor.as_mut().filter(|factor| **factor > 1.0) {
        settings.warnings.push(format!(
            "snapshotSizeFactor: {factor} is more than 1; {SNAPSHOT_SIZE_FACTOR} is used"
        ));
        *factor = SNAPSHOT_SIZE_FACTOR;
    }
    Ok(storage)
}

/// Reads the section of deletions.
pub(crate) fn read_purge(settings: &mut RawSettings) -> Result<PurgeConfig, ConfigError> {
    let mut purge = PurgeConfig::read(settings)?;
    if purge.snap_retain_count < RETAIN_MIN {
        settings.warnings.push(format!(
            "autopurge.snapRetainCount: {} is too few; {RETAIN_MIN} are kept",
            purge.snap_retain_count
        ));
        purge.snap_retain_count = RETAIN_MIN;
    }
    Ok(purge)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_our_learners_get_more_log_than_a_share_of_the_tree_and_only_by_default() {
        let bytes_max = |snapshot_size_factor, tree_bytes, is_zabra| {
            let config = StorageConfig { snapshot_size_factor, ..StorageConfig::default() };
            let learner = if is_zabra { Dialect::OWN } else { Dialect::Apache35 };
            config.log_sync_bytes_max(tree_bytes, learner)
        };
        assert_eq!(bytes_max(None, 300, true), Some(64 << 20));
        assert_eq!(bytes_max(None, 300 << 20, true), Some(99 << 20));
        assert_eq!(bytes_max(None, 300, false), Some(99));
        assert_eq!(bytes_max(Some(0.33), 300, true), Some(99));
        assert_eq!(bytes_max(Some(0.0), 300, true), Some(u64::MAX));
        assert_eq!(bytes_max(Some(-1.0), 300, true), None);
    }
}
