//! What a member starts with: its settings and the state of its disk.

use super::{Codec, Config, Entry};
use std::sync::Arc;
use zk_protocol::dialect::Dialect;
use zk_protocol::ids::{Epoch, ServerId, Zxid};

const PING_INTERVAL_MAX_MS: u64 = 250;

/// A member's settings.
#[derive(Clone, Debug)]
pub struct ZabSettings {
    /// This member.
    pub me: ServerId,
    /// What it announces to the other end of each link.
    pub dialect: Dialect,
    /// The last active configuration on its disk.
    pub config: Config,
    /// The newer ones on its disk: see [`Output::ConfigsProposed`](super::Output::ConfigsProposed).
    pub proposed_configs: Vec<Arc<Config>>,
    /// `reconfigEnabled`. If false, configurations from other members are ignored, as in Java.
    pub reconfig_enabled: bool,
    /// Parses configurations.
    pub codec: Codec,
    /// The unit of the limits below, in milliseconds.
    pub tick_ms: u64,
    /// Ticks that connecting to a leader and synchronising may take.
    pub init_limit: u64,
    /// Ticks of silence after which a peer is considered dead.
    pub sync_limit: u64,
    /// Milliseconds of silence after which one of Zabra's members is considered unreachable.
    pub leader_timeout_ms: u64,
    /// Committed transactions kept in memory to synchronise learners.
    pub recent_max: usize,
    /// Their maximum size in bytes. Older ones are read from the disk.
    pub recent_bytes_max: usize,
    /// How learners are synchronised.
    pub sync: SyncSettings,
    /// The last counter of an epoch: [`Zxid::COUNTER_MAX`], or less in tests.
    pub counter_max: i64,
}

/// How learners are synchronised, and how many at a time.
#[derive(Clone, Copy, Debug)]
pub struct SyncSettings {
    /// `forceSnapshotSync`: always send a snapshot.
    pub force_snapshot: bool,
    /// `leader.maxConcurrentSnapSyncs`: learners that are sent a snapshot at a time. Followers
    /// count, but only observers are refused above the limit.
    pub concurrent_snap_syncs_max: usize,
    /// `leader.maxConcurrentDiffSyncs`: the same for learners that are sent transactions.
    pub concurrent_diff_syncs_max: usize,
}

impl Default for SyncSettings {
    fn default() -> Self {
        SyncSettings {
            force_snapshot: false,
            concurrent_snap_syncs_max: 10,
            concurrent_diff_syncs_max: 100,
        }
    }
}

impl ZabSettings {
    /// The time between two rounds of pings. A lease lasts for twelve of the longest ones, and Apache's
    /// followers expect two in a tick (`Leader.java` lead).
    #[must_use]
    pub fn ping_interval_ms(&self) -> u64 {
        self.reach_interval_ms().min(self.tick_ms / 2).max(1)
    }

    /// How often a looking member repeats its notification to Zabra's members.
    pub(super) fn reach_interval_ms(&self) -> u64 {
        (self.leader_timeout_ms / 5).clamp(1, PING_INTERVAL_MAX_MS)
    }

    pub(super) fn init_limit_ms(&self) -> u64 {
        self.tick_ms * self.init_limit
    }

    pub(super) fn sync_limit_ms(&self) -> u64 {
        self.tick_ms * self.sync_limit
    }
}

/// What the disk holds when a member starts.
#[derive(Clone, Debug)]
pub struct DurableState {
    /// The newest epoch that this member accepted.
    pub accepted_epoch: Epoch,
    /// The epoch of the last leader that it synchronised with.
    pub current_epoch: Epoch,
    /// The end of its log, all of it applied to its tree; `None` for an empty disk that was never
    /// initialised, which does not vote. In Java, its zxid is -1.
    pub last_logged: Option<Zxid>,
    /// The newest transactions of the log, oldest first.
    pub recent: Vec<Entry>,
    /// The log is known to be complete after this position.
    pub log_from: Zxid,
}
