//! A follower that serves observers in place of the leader, with the leader's epoch and only
//! committed transactions. Source: `ObserverMaster.java`, `LearnerHandler.java` run.

use super::batch::Entry;
use super::learners::{LearnerState, Learners, Stage};
use super::message::{LeaderMessage, LearnerMessage};
use super::sync::{SyncEvent, SyncParams, commit_message};
use super::{Core, DisconnectReason, LearnerConn, NowMs, Output};
use std::sync::Arc;
use zk_protocol::dialect::Dialect;
use zk_protocol::ids::{ServerId, Zxid};
use zk_protocol::server_list::Role;

pub(super) struct ObserverMaster {
    leader: ServerId,
    observers: Learners,
    next_check: NowMs,
}

impl ObserverMaster {
    pub(super) fn new(leader: ServerId) -> Self {
        ObserverMaster { leader, observers: Learners::default(), next_check: NowMs::default() }
    }

    pub(super) fn next_deadline(&self) -> Option<NowMs> {
        (!self.observers.is_empty()).then_some(self.next_check)
    }

    pub(super) fn observers(&self) -> &Learners {
        &self.observers
    }

    pub(super) fn observers_mut(&mut self) -> &mut Learners {
        &mut self.observers
    }

    /// Processes an observer's message, and closes its connection if the message is not acceptable.
    pub(super) fn receive(
        &mut self,
        core: &Core,
        now: NowMs,
        conn: LearnerConn,
        message: LearnerMessage,
        out: &mut Vec<Output>,
    ) {
        self.observers.restart_timeout(now, conn);
        let problem = match message {
            LearnerMessage::Info { id, role, accepted_epoch, config_version, dialect } => {
                if role != Role::Observer {
                    Some(DisconnectReason::NotLeading)
                } else if core.configs.lacks_reconfiguration(Zxid(config_version)) {
                    Some(DisconnectReason::NewerConfig)
                } else if accepted_epoch > core.current_epoch {
                    Some(DisconnectReason::NewerEpoch)
                } else if self.observers.contains(conn) {
                    Some(DisconnectReason::RegisteredTwice)
                } else {
                    self.register(core, now, conn, id, dialect, out);
                    None
                }
            }
            LearnerMessage::AckEpoch { last_logged, .. } => {
                self.epoch_acked(core, now, conn, last_logged, out)
            }
            LearnerMessage::Ack { zxid } => self.acked(core, now, conn, zxid, out),
        };
        if let Some(reason) = problem {
            self.observers.disconnect(conn, reason, out);
        }
    }

    /// Continues an observer's synchronisation. NEWLEADER has the active configuration; Java also
    /// sends one that is only proposed.
    pub(super) fn synchronise(
        &mut self,
        core: &Core,
        now: NowMs,
        conn: LearnerConn,
        step: SyncEvent,
        out: &mut Vec<Output>,
    ) {
        let terms = SyncParams {
            epoch: core.current_epoch,
            config: Arc::clone(core.configs.active()),
            leader: self.leader,
            is_serving: true,
        };
        self.observers.synchronise(core, now, conn, &terms, step, out);
    }

    /// Admits an observer and sends it LEADERINFO with the current epoch.
    fn register(
        &mut self,
        core: &Core,
        now: NowMs,
        conn: LearnerConn,
        id: ServerId,
        dialect: Dialect,
        out: &mut Vec<Output>,
    ) {
        if self.observers.is_empty() {
            self.next_check = now;
        }
        let link = core.settings.dialect.common(dialect);
        let observer = LearnerState::new(id, Role::Observer, link, Stage::AwaitingEpochAck, now);
        self.observers.admit(conn, observer, out);
        out.push(Output::ToLearner {
            conn,
            message: LeaderMessage::Info {
                epoch: core.current_epoch,
                dialect: core.settings.dialect,
            },
        });
    }

    /// Processes ACKEPOCH: starts the observer's synchronisation, or delays it while the observer
    /// is ahead of this member. Returns why the connection must be closed, if it must.
    fn epoch_acked(
        &mut self,
        core: &Core,
        now: NowMs,
        conn: LearnerConn,
        last_logged: Option<Zxid>,
        out: &mut Vec<Output>,
    ) -> Option<DisconnectReason> {
        let Some(observer) = self.observers.get_mut(conn) else {
            // The connection was made while this member led.
            return Some(DisconnectReason::NotLeading);
        };
        if observer.stage != Stage::AwaitingEpochAck {
            return Some(DisconnectReason::UnexpectedEpochAck);
        }
        match last_logged {
            Some(end)
                if end > core.history.committed()
                    && end.epoch() == core.current_epoch
                    && end.counter() > 0 =>
            {
                observer.stage = Stage::Ahead { end };
            }
            _ => self.synchronise(core, now, conn, SyncEvent::Start(last_logged), out),
        }
        None
    }

    /// Processes an observer's ACK, which can only answer NEWLEADER or UPTODATE. Returns why the
    /// connection must be closed, if it must.
    fn acked(
        &mut self,
        core: &Core,
        now: NowMs,
        conn: LearnerConn,
        zxid: Zxid,
        out: &mut Vec<Output>,
    ) -> Option<DisconnectReason> {
        let stage = self.observers.get_mut(conn)?.stage;
        if zxid != core.current_epoch.start() {
            return Some(DisconnectReason::AckOfUnsent);
        }
        match stage {
            Stage::AwaitingNewLeaderAck => {
                self.synchronise(core, now, conn, SyncEvent::NewLeaderAcked, out);
                None
            }
            // The second one answers UPTODATE.
            Stage::Synced => None,
            _ => Some(DisconnectReason::UnexpectedAck),
        }
    }

    /// Sends a committed transaction to the observers. Only a reconfiguration names a `leader`.
    pub(super) fn send_committed(
        &mut self,
        core: &Core,
        now: NowMs,
        entry: &Entry,
        leader: Option<ServerId>,
        out: &mut Vec<Output>,
    ) {
        let mut caught_up_with = Vec::new();
        for (conn, observer) in self.observers.iter_mut() {
            match observer.stage {
                Stage::Ahead { end } if end <= entry.zxid => caught_up_with.push((conn, end)),
                Stage::Synced => {
                    let message = commit_message(Role::Observer, entry, leader);
                    out.push(Output::ToLearner { conn, message });
                }
                _ => {}
            }
        }
        for (conn, end) in caught_up_with {
            self.synchronise(core, now, conn, SyncEvent::Start(Some(end)), out);
        }
    }

    pub(super) fn tick(&mut self, core: &Core, now: NowMs, out: &mut Vec<Output>) {
        if self.observers.is_empty() || now < self.next_check {
            return;
        }
        self.next_check = now.plus(core.settings.tick_ms / 2);
        self.observers.disconnect_unresponsive(core, now, out);
    }

    /// Forwards the leader's ping. `ObserverMaster.java` sends its own pings.
    pub(super) fn ping(&self, round: i64, out: &mut Vec<Output>) {
        for conn in self.observers.conns_in(|stage| stage == Stage::Synced) {
            let message = LeaderMessage::Ping { round, wants_report: true };
            out.push(Output::ToLearner { conn, message });
        }
    }
}
