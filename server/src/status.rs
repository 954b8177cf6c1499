//! The state of this member: written by the engine, read by admin pages and four-letter words.

use parking_lot::{RwLock, RwLockReadGuard, RwLockWriteGuard};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;
use zk_admin_api::member::MemberState;
use zk_admin_api::observation::Observation;
use zk_admin_api::settings::SettingsReport;
use zk_protocol::ids::{Epoch, ServerId, Zxid};
use zk_protocol::server_list::Role;
use zk_storage::retention::DiskStatus;
use zk_zab::shutdown_permission::ShutdownPermissions;

/// The status that the engine shares with other threads.
#[derive(Debug, Default)]
pub struct SharedStatus {
    status: RwLock<MemberStatus>,
}

impl SharedStatus {
    pub(crate) fn new(status: MemberStatus) -> Arc<Self> {
        Arc::new(SharedStatus { status: RwLock::new(status) })
    }

    pub(crate) fn read(&self) -> RwLockReadGuard<'_, MemberStatus> {
        self.status.read()
    }

    pub(crate) fn write(&self) -> RwLockWriteGuard<'_, MemberStatus> {
        self.status.write()
    }

    /// Records that the engine's loop ran at this time.
    pub fn set_heartbeat(&self, at: Instant) {
        self.write().heartbeat = at;
    }
}

/// The memory of a member that has a limit.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct MemoryStatus {
    /// What the system can't reclaim.
    pub(crate) used_bytes: u64,
    pub(crate) limit_bytes: u64,
    /// Whether the tree has about reached the size that this member can hold.
    pub(crate) is_low: bool,
}

/// The process's memory without the pages of files, which the system can reclaim. The cgroup's own
/// figure may include other programs. Source: proc_pid_status(5).
pub(crate) fn used_memory_bytes() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let (_, rest) = status.split_once("RssAnon:")?;
    Some(rest.split_whitespace().next()?.parse::<u64>().ok()? << 10)
}

/// Why a leader refuses writes that add data. The default refuses nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Refusal {
    /// The quorum depends on a disk that is almost full.
    pub(crate) is_for_disks: bool,
    /// A voter is near its memory limit.
    pub(crate) is_for_memory: bool,
}

/// A learner, as the member that it learns from sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LearnerStatus {
    /// Its id.
    pub(crate) id: ServerId,
    /// Whether it votes.
    pub(crate) role: Role,
    /// Whether it has acknowledged its whole synchronisation and gets new proposals at once.
    pub(crate) synced: bool,
    /// The last zxid that it acknowledged.
    pub(crate) zxid: Zxid,
    /// The address from which it is connected.
    pub(crate) ip: Option<IpAddr>,
    /// How far it is behind.
    pub(crate) lag: Lag,
}

/// How far a learner is behind, at least.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Lag {
    /// Transactions of the current epoch.
    pub(crate) transactions: i64,
    /// Milliseconds since the first of them was sent.
    pub(crate) ms: u64,
}

impl MemberStatus {
    /// Whether the learner is synchronised, and commits would not stall if the quorum needed it.
    /// A follower is compared with the slowest one that commits wait for now. So a quorum is in sync
    /// even if all members are overloaded.
    pub(crate) fn is_in_sync(&self, learner: &LearnerStatus) -> bool {
        /// Longer than the usual stalls of a disk, and much shorter than the usual `syncLimit`.
        const LAG_MS_MAX: u64 = 2_000;
        let votes = |other: &&LearnerStatus| other.synced && self.voters.contains(&other.id);
        let is_far_ahead = |other: &&LearnerStatus| other.lag.ms + LAG_MS_MAX < learner.lag.ms;
        let ahead = self.learners.iter().filter(votes).filter(is_far_ahead);
        // This member is part of the majority, too.
        let lags = votes(&learner) && ahead.count() >= self.voters.len() / 2;
        learner.synced && !lags
    }
}

/// The state of this member.
#[derive(Clone, Debug)]
pub(crate) struct MemberStatus {
    /// Its id.
    pub(crate) server_id: ServerId,
    /// Its part in the ensemble.
    pub(crate) state: MemberState,
    /// Whether it votes.
    pub(crate) role: Role,
    /// Its leader, if it has one.
    pub(crate) leader_id: Option<ServerId>,
    /// Address of the member that it learns from.
    pub(crate) leader_ip: Option<IpAddr>,
    /// From its epoch file.
    pub(crate) current_epoch: Epoch,
    /// From its epoch file.
    pub(crate) accepted_epoch: Epoch,
    /// Version of the active membership configuration.
    pub(crate) config_version: i64,
    /// The active membership configuration, as in `/zookeeper/config`.
    pub(crate) config_text: String,
    /// The client port, if a reconfiguration has set it.
    pub(crate) client_port: Option<u16>,
    /// The cluster that its disk was created for.
    pub(crate) cluster_id: Option<String>,
    /// Voting members.
    pub(crate) voters: Vec<ServerId>,
    /// On the leader: a member that could take over at once.
    pub(crate) successor: Option<ServerId>,
    /// On the leader: its learners. On a follower: the observers that learn from it.
    pub(crate) learners: Vec<LearnerStatus>,
    /// On the leader: members that were asked to shut down.
    pub(crate) shutdown_permissions: ShutdownPermissions,
    /// It closes its clients' connections, and then stops.
    pub(crate) is_stopping: bool,
    /// Why the member does not participate for now, for example a full disk: a sentence for people.
    pub(crate) fault: Option<String>,
    /// `None` until the disks are measured.
    pub(crate) disk: Option<DiskStatus>,
    /// `None` without a memory limit.
    pub(crate) memory: Option<MemoryStatus>,
    /// On the leader: why it refuses writes that add data.
    pub(crate) refusal: Refusal,
    /// What it has applied from its zoo.cfg.
    pub(crate) settings: SettingsReport,
    /// The oldest position from which a learner may still be sent the log on disk.
    pub(crate) syncing_from: Option<Zxid>,
    /// When the engine loop last ran. `/live` fails if that is too long ago.
    pub(crate) heartbeat: Instant,
    /// When it last began to serve.
    pub(crate) serving_since: Instant,
    /// The tree's last transaction when it last changed its state while it was synchronised. Once it
    /// has stopped, no client has seen a later one here.
    pub(crate) last_served: Option<Zxid>,
    /// On the leader: syncs and revalidations that wait for a quorum.
    pub(crate) pending_syncs: usize,
    /// Bytes of the committed transactions that are kept in memory for learners.
    pub(crate) commit_log_bytes: usize,
    /// `None` unless it is an unlisted observer.
    pub(crate) observation: Option<Observation>,
}

impl Default for MemberStatus {
    fn default() -> Self {
        MemberStatus {
            server_id: ServerId(0),
            state: MemberState::default(),
            role: Role::default(),
            leader_id: None,
            leader_ip: None,
            current_epoch: Epoch(0),
            accepted_epoch: Epoch(0),
            config_version: 0,
            config_text: String::new(),
            client_port: None,
            cluster_id: None,
            voters: Vec::new(),
            successor: None,
            learners: Vec::new(),
            shutdown_permissions: ShutdownPermissions::default(),
            is_stopping: false,
            fault: None,
            disk: None,
            memory: None,
            refusal: Refusal::default(),
            settings: SettingsReport::default(),
            syncing_from: None,
            heartbeat: Instant::now(),
            serving_since: Instant::now(),
            last_served: None,
            pending_syncs: 0,
            commit_log_bytes: 0,
            observation: None,
        }
    }
}
