//! The state of this member: written by the engine, read by admin pages and four-letter words.

use std::net::IpAddr;
use std::time::Instant;
pub use zk_admin_api::member::MemberState;
use zk_protocol::ids::{Epoch, ServerId, Zxid};
use zk_protocol::server_list::Role;
use zk_storage::retention::DiskStatus;
use zk_zab::shutdown_permission::ShutdownPermissions;

/// How clients are served.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Serving {
    /// As the ensemble's leader.
    Leader,
    /// As a follower.
    Follower,
    /// As an observer.
    Observer,
    /// Without an ensemble.
    Standalone,
    /// Without a quorum: reads only, for clients that accept it.
    ReadOnly,
}

impl Serving {
    /// For an atomic, where 0 stands for not serving.
    pub(crate) fn code(self) -> u8 {
        match self {
            Serving::Leader => 1,
            Serving::Follower => 2,
            Serving::Observer => 3,
            Serving::Standalone => 4,
            Serving::ReadOnly => 5,
        }
    }

    pub(crate) fn from_code(code: u8) -> Option<Self> {
        Some(match code {
            1 => Serving::Leader,
            2 => Serving::Follower,
            3 => Serving::Observer,
            4 => Serving::Standalone,
            5 => Serving::ReadOnly,
            _ => return None,
        })
    }

    /// The mode in `srvr`, `stat` and `mntr`. Source: `*ZooKeeperServer.java` getState.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Serving::Leader => "leader",
            Serving::Follower => "follower",
            Serving::Observer => "observer",
            Serving::Standalone => "standalone",
            Serving::ReadOnly => "read-only",
        }
    }
}

/// A learner, as the member that it learns from sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LearnerStatus {
    /// Its id.
    pub id: ServerId,
    /// Whether it votes.
    pub role: Role,
    /// Whether it has acknowledged its whole synchronisation and gets new proposals at once.
    pub synced: bool,
    /// The last zxid that it acknowledged.
    pub zxid: Zxid,
    /// The address from which it is connected.
    pub ip: Option<IpAddr>,
    /// How far it is behind.
    pub lag: Lag,
}

/// How far a learner is behind, at least.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Lag {
    /// Transactions of the current epoch.
    pub transactions: i64,
    /// Milliseconds since the first of them was sent.
    pub ms: u64,
}

impl MemberStatus {
    /// Whether the learner is synchronised, and commits would not stall if the quorum needed it.
    /// A follower is compared with the slowest one that commits wait for now. So a quorum is in sync
    /// even if all members are overloaded.
    pub fn is_in_sync(&self, learner: &LearnerStatus) -> bool {
        /// Longer than the usual stalls of a disk, and much shorter than the usual `syncLimit`.
        const LAG_MS_MAX: u64 = 2_000;
        let votes = |it: &&LearnerStatus| it.synced && self.voters.contains(&it.id);
        let is_far_ahead = |it: &&LearnerStatus| it.lag.ms + LAG_MS_MAX < learner.lag.ms;
        let ahead = self.learners.iter().filter(votes).filter(is_far_ahead);
        // This member is part of the majority, too.
        let lags = votes(&learner) && ahead.count() >= self.voters.len() / 2;
        learner.synced && !lags
    }
}

/// The state of this member.
#[derive(Clone, Debug)]
pub struct MemberStatus {
    /// Its id.
    pub server_id: ServerId,
    /// Its part in the ensemble.
    pub state: MemberState,
    /// Whether it votes.
    pub role: Role,
    /// Its leader, if it has one.
    pub leader_id: Option<ServerId>,
    /// Address of the member that it learns from.
    pub leader_ip: Option<IpAddr>,
    /// From its epoch file.
    pub current_epoch: Epoch,
    /// From its epoch file.
    pub accepted_epoch: Epoch,
    /// Version of the active membership configuration.
    pub config_version: i64,
    /// The active membership configuration, as in `/zookeeper/config`.
    pub config_text: String,
    /// The client port, if a reconfiguration has set it.
    pub client_port: Option<u16>,
    /// The cluster that its disk was created for.
    pub cluster_id: Option<String>,
    /// Voting members.
    pub voters: Vec<ServerId>,
    /// On the leader: a member that could take over at once.
    pub successor: Option<ServerId>,
    /// On the leader: its learners. On a follower: the observers that learn from it.
    pub learners: Vec<LearnerStatus>,
    /// On the leader: members that were asked to shut down.
    pub shutdown_permissions: ShutdownPermissions,
    /// Why the member does not participate for now, for example a full disk: a sentence for people.
    pub fault: Option<String>,
    /// `None` until the disks are measured.
    pub disk: Option<DiskStatus>,
    /// On the leader: whether it refuses writes that add data, because disks are almost full.
    pub refuses_writes: bool,
    /// The oldest position from which a learner may still be sent the log on disk.
    pub syncing_from: Option<Zxid>,
    /// When the engine loop last ran. `/live` fails if that is too long ago.
    pub heartbeat: Instant,
    /// When it last began to serve.
    pub serving_since: Instant,
    /// On the leader: syncs that wait for a commit.
    pub pending_syncs: usize,
    /// Bytes of the committed transactions that are kept in memory for learners.
    pub commit_log_bytes: usize,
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
            fault: None,
            disk: None,
            refuses_writes: false,
            syncing_from: None,
            heartbeat: Instant::now(),
            serving_since: Instant::now(),
            pending_syncs: 0,
            commit_log_bytes: 0,
        }
    }
}
