//! The connected learners of a leader, or observers of a follower.

use super::settings::SyncSettings;
use super::{Core, DisconnectReason, LearnerConn, NowMs, Output};
use std::collections::BTreeMap;
use zk_protocol::dialect::{Capability, Dialect};
use zk_protocol::ids::{ServerId, Zxid};
use zk_protocol::server_list::Role;

/// How many times `initLimit` one of Zabra's learners may take to make its new history durable.
const FIRST_WRITE_INIT_LIMITS: u64 = 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    /// FOLLOWERINFO or OBSERVERINFO has arrived; LEADERINFO is sent once there is an epoch.
    Registered,
    /// LEADERINFO was sent.
    AwaitingEpochAck,
    /// ACKEPOCH has arrived; synchronisation starts once a quorum has sent it.
    EpochAcked { last_logged: Option<Zxid> },
    /// An observer's log ends in our epoch, after the last transaction committed here. It has
    /// learned from a faster member, and we will receive the same transactions. Java has it
    /// truncate them.
    Ahead { end: Zxid },
    /// The log on disk is searched for `end`, the end of the learner's log.
    Searching { end: Zxid },
    /// A snapshot or a part of the log is being sent, and nothing else until that is complete.
    Sending,
    /// NEWLEADER was sent after everything committed by then. Later transactions wait for its
    /// acknowledgement: a Java follower writes its whole tree to disk first.
    AwaitingNewLeaderAck,
    /// It has everything, and receives new transactions as they come.
    Synced,
}

impl Stage {
    pub(super) fn is_synchronising(self) -> bool {
        matches!(self, Stage::Searching { .. } | Stage::Sending | Stage::AwaitingNewLeaderAck)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Transfer {
    Log,
    Snapshot,
}

/// The number of learners that are being synchronised, by kind of transfer.
#[derive(Clone, Copy, Debug, Default)]
pub struct TransferCounts {
    pub logs: usize,
    pub snapshots: usize,
}

impl TransferCounts {
    pub(super) fn is_at_limit(self, limits: &SyncSettings, transfer: Transfer) -> bool {
        match transfer {
            Transfer::Log => self.logs >= limits.concurrent_diff_syncs_max,
            Transfer::Snapshot => self.snapshots >= limits.concurrent_snap_syncs_max,
        }
    }
}

#[derive(Debug)]
pub(super) struct LearnerState {
    pub(super) id: ServerId,
    pub(super) role: Role,
    pub(super) stage: Stage,
    /// The dialect of its link.
    pub(super) dialect: Dialect,
    /// The kind of transfer that synchronises it; `None` before and after.
    pub(super) transfer: Option<Transfer>,
    /// It was sent everything committed up to here, or is being sent the snapshot of it.
    pub(super) sent: Zxid,
    pub(super) has_acked_new_leader: bool,
    pub(super) new_leader_config_version: Zxid,
    pub(super) sync_began: NowMs,
    /// From `sync_began` until NEWLEADER was sent.
    pub(super) sync_took_ms: u64,
    /// The last proposal that it acknowledged. For an observer, the last transaction sent before it
    /// was synchronised.
    pub(super) acked: Zxid,
    /// The start of the current wait for an acknowledgement: when the oldest outstanding proposal
    /// was sent, or when the learner last sent an acknowledgement. `None` if nothing is
    /// outstanding. Source: `LearnerHandler.java` SyncLimitCheck.
    pub(super) unacked_since: Option<NowMs>,
    /// The round of the last ping that it has answered.
    pub(super) confirmed_round: i64,
    /// See [`Input::LearnerSilent`](super::Input::LearnerSilent).
    pub(super) is_silent: bool,
    last_activity: NowMs,
}

impl LearnerState {
    pub(super) fn new(
        id: ServerId,
        role: Role,
        dialect: Dialect,
        stage: Stage,
        now: NowMs,
    ) -> Self {
        LearnerState {
            id,
            role,
            stage,
            dialect,
            transfer: None,
            sent: Zxid::ZERO,
            has_acked_new_leader: false,
            new_leader_config_version: Zxid::ZERO,
            sync_began: now,
            sync_took_ms: 0,
            acked: Zxid::ZERO,
            unacked_since: None,
            confirmed_round: 0,
            is_silent: false,
            last_activity: now,
        }
    }

    /// `zxid` is durable on the learner; `end` is the end of our log.
    pub(super) fn acked(&mut self, now: NowMs, zxid: Zxid, end: Zxid) {
        self.acked = self.acked.max(zxid);
        let owes_more = self.role == Role::Participant && end > self.acked;
        self.unacked_since = owes_more.then_some(now);
    }

    /// How long the learner may be silent in its current stage.
    fn timeout_ms(&self, core: &Core) -> u64 {
        match self.stage {
            Stage::Synced => core.settings.sync_limit_ms(),
            // Its heartbeats show that it is alive, but its disk may hang.
            Stage::AwaitingNewLeaderAck
                if self.dialect.has(Capability::Heartbeats) && !self.is_silent =>
            {
                core.settings.init_limit_ms() * FIRST_WRITE_INIT_LIMITS
            }
            // A Java follower now writes what it received to disk, and sends nothing meanwhile.
            Stage::AwaitingNewLeaderAck => core.settings.init_limit_ms().max(3 * self.sync_took_ms),
            _ => core.settings.init_limit_ms(),
        }
    }

    /// Why the learner must be disconnected, if it has timed out.
    fn timeout_reason(&self, core: &Core, now: NowMs) -> Option<DisconnectReason> {
        let limit_ms = self.timeout_ms(core);
        let is_over = |since: NowMs| now > since.plus(limit_ms);
        let is_synced = self.stage == Stage::Synced;
        // Check for silence first: a learner with a slow disk still answers pings.
        if is_over(self.last_activity) {
            Some(if is_synced {
                DisconnectReason::Silent
            } else {
                DisconnectReason::SilentDuringSync
            })
        } else if is_synced && self.unacked_since.is_some_and(is_over) {
            Some(DisconnectReason::Lagging)
        } else {
            None
        }
    }
}

/// A learner as its leader or observer master sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LearnerView {
    /// The learner.
    pub id: ServerId,
    /// Its connection.
    pub conn: LearnerConn,
    /// Its role.
    pub role: Role,
    /// The dialect of its link.
    pub dialect: Dialect,
    /// Whether it is synchronised and receives new transactions.
    pub synced: bool,
    /// The last proposal that it acknowledged.
    pub acked: Zxid,
}

#[derive(Debug, Default)]
pub(super) struct Learners {
    by_conn: BTreeMap<LearnerConn, LearnerState>,
}

impl Learners {
    pub(super) fn is_empty(&self) -> bool {
        self.by_conn.is_empty()
    }

    pub(super) fn contains(&self, conn: LearnerConn) -> bool {
        self.by_conn.contains_key(&conn)
    }

    pub(super) fn get_mut(&mut self, conn: LearnerConn) -> Option<&mut LearnerState> {
        self.by_conn.get_mut(&conn)
    }

    /// The oldest position of the log that a synchronising learner still needs. `None` if no
    /// learner is synchronising.
    pub(super) fn syncing_from(&self) -> Option<Zxid> {
        let position = |learner: &LearnerState| match learner.stage {
            Stage::Searching { end } => Some(end),
            stage => stage.is_synchronising().then_some(learner.sent),
        };
        self.values().filter_map(position).min()
    }

    pub(super) fn values(&self) -> impl Iterator<Item = &LearnerState> + Clone {
        self.by_conn.values()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (LearnerConn, &LearnerState)> {
        self.by_conn.iter().map(|(conn, learner)| (*conn, learner))
    }

    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = (LearnerConn, &mut LearnerState)> {
        let learners = self.by_conn.iter_mut();
        learners.map(|(conn, learner)| (*conn, learner))
    }

    pub(super) fn conns_in(&self, stage: impl Fn(Stage) -> bool) -> Vec<LearnerConn> {
        let learners = self.iter().filter(|(_, learner)| stage(learner.stage));
        learners.map(|(conn, _)| conn).collect()
    }

    pub(super) fn id(&self, conn: LearnerConn) -> Option<ServerId> {
        self.by_conn.get(&conn).map(|learner| learner.id)
    }

    pub(super) fn role(&self, conn: LearnerConn) -> Option<Role> {
        self.by_conn.get(&conn).map(|learner| learner.role)
    }

    pub(super) fn dialect(&self, conn: LearnerConn) -> Option<Dialect> {
        self.by_conn.get(&conn).map(|learner| learner.dialect)
    }

    pub(super) fn synced_conn(&self, id: ServerId) -> Option<LearnerConn> {
        let mut learners = self.iter();
        let found =
            learners.find(|(_, learner)| learner.id == id && learner.stage == Stage::Synced);
        found.map(|(conn, _)| conn)
    }

    pub(super) fn views(&self) -> impl Iterator<Item = LearnerView> {
        self.iter().map(|(conn, learner)| LearnerView {
            id: learner.id,
            conn,
            role: learner.role,
            dialect: learner.dialect,
            synced: learner.stage == Stage::Synced,
            acked: learner.acked,
        })
    }

    pub(super) fn transfer_counts(&self) -> TransferCounts {
        let count = |transfer| {
            let learners = self.values();
            learners.filter(|learner| learner.transfer == Some(transfer)).count()
        };
        TransferCounts { logs: count(Transfer::Log), snapshots: count(Transfer::Snapshot) }
    }

    pub(super) fn restart_timeout(&mut self, now: NowMs, conn: LearnerConn) {
        if let Some(learner) = self.by_conn.get_mut(&conn) {
            (learner.last_activity, learner.is_silent) = (now, false);
        }
    }

    pub(super) fn remove(&mut self, conn: LearnerConn) {
        self.by_conn.remove(&conn);
    }

    /// Adds a learner, and closes any earlier connection of the same member.
    pub(super) fn admit(&mut self, conn: LearnerConn, new: LearnerState, out: &mut Vec<Output>) {
        // A member that reconnects has lost its old connection, even if it still looks open here.
        let stale = self.iter().filter(|(_, learner)| learner.id == new.id);
        for conn in stale.map(|(conn, _)| conn).collect::<Vec<_>>() {
            self.disconnect(conn, DisconnectReason::Reconnected, out);
        }
        self.by_conn.insert(conn, new);
    }

    /// Closes a connection, even an unregistered one.
    pub(super) fn disconnect(
        &mut self,
        conn: LearnerConn,
        reason: DisconnectReason,
        out: &mut Vec<Output>,
    ) {
        self.by_conn.remove(&conn);
        out.push(Output::CloseLearner { conn, reason });
    }

    /// Disconnects learners that send nothing or do not acknowledge.
    pub(super) fn disconnect_unresponsive(
        &mut self,
        core: &Core,
        now: NowMs,
        out: &mut Vec<Output>,
    ) {
        let late = self
            .iter()
            .filter_map(|(conn, learner)| Some((conn, learner.timeout_reason(core, now)?)));
        for (conn, reason) in late.collect::<Vec<_>>() {
            self.disconnect(conn, reason, out);
        }
    }
}
