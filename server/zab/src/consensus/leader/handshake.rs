//! A learner's handshake: epoch, synchronisation, NEWLEADER. Source: `LearnerHandler.java` run,
//! `Leader.java` getEpochToPropose and waitForEpochAck.

use super::{Leader, Progress};
use crate::consensus::election::Candidate;
use crate::consensus::learners::{LearnerState, Stage};
use crate::consensus::message::LeaderMessage;
use crate::consensus::sync::{SyncEvent, SyncParams};
use crate::consensus::{
    Core, DisconnectReason, FORGOTTEN_EPOCHS_MAX, LearnerConn, Next, NowMs, Output,
};
use std::sync::Arc;
use zk_protocol::ids::{Epoch, Zxid};

/// How long a leader waits for further ACKEPOCHs once a quorum has answered. An answer does not count
/// if its history is newer than ours, or if it is repeated. The missing voters' disks may hang, and
/// those that answered can elect a leader without them.
const LAST_EPOCH_ACKS_WAIT_MS: u64 = 500;

impl Leader {
    /// Admits a learner that has sent FOLLOWERINFO or OBSERVERINFO. During discovery, raises our
    /// epoch above `accepted_epoch`. Later, sends the learner our epoch, or steps down if a member
    /// has accepted a later one.
    pub(super) fn register(
        &mut self,
        core: &mut Core,
        now: NowMs,
        conn: LearnerConn,
        learner: LearnerState,
        accepted_epoch: Epoch,
        out: &mut Vec<Output>,
    ) -> Next {
        if self.learners.contains(conn) {
            return self.disconnect(conn, DisconnectReason::RegisteredTwice, out);
        }
        let id = learner.id;
        self.learners.admit(conn, learner, out);
        if self.progress == Progress::Discovery {
            if accepted_epoch >= self.epoch {
                self.epoch = accepted_epoch.next();
            }
            if core.configs.is_voter(id) {
                self.connecting.insert(id);
                if accepted_epoch == Epoch(0) && core.history_epoch() > Epoch(0) {
                    let forgotten = core.accepted_epoch.0.saturating_add(FORGOTTEN_EPOCHS_MAX);
                    self.epoch = self.epoch.max(Epoch(forgotten).next());
                }
            }
        } else if accepted_epoch > self.epoch && core.configs.is_member(id) {
            // It can't follow us, since it accepted a later epoch than ours. A new election leads
            // to an epoch above both.
            return Next::Look(format!(
                "member {id} accepted epoch {accepted_epoch}, which is later than our epoch {}",
                self.epoch
            ));
        } else {
            self.propose_epoch(core, conn, out);
        }
        self.advance(core, now, out)
    }

    /// Sends LEADERINFO with our epoch to one learner.
    pub(super) fn propose_epoch(&mut self, core: &Core, conn: LearnerConn, out: &mut Vec<Output>) {
        if let Some(learner) = self.learners.get_mut(conn) {
            learner.stage = Stage::AwaitingEpochAck;
            out.push(Output::ToLearner {
                conn,
                message: LeaderMessage::Info { epoch: self.epoch, dialect: core.settings.dialect },
            });
        }
    }

    /// Processes ACKEPOCH. While the epoch needs a quorum, counts a voter's answer, but disconnects
    /// a learner whose history is newer than ours. Later, starts the learner's synchronisation.
    /// `current_epoch` is `None` in a repeated answer, and `last_logged` on an uninitialised disk;
    /// neither answer counts.
    pub(super) fn epoch_acked(
        &mut self,
        core: &mut Core,
        now: NowMs,
        conn: LearnerConn,
        last_logged: Option<Zxid>,
        current_epoch: Option<Epoch>,
        out: &mut Vec<Output>,
    ) -> Next {
        let Some(learner) = self.learners.get_mut(conn) else {
            return Next::Stay;
        };
        if learner.stage != Stage::AwaitingEpochAck {
            return self.disconnect(conn, DisconnectReason::UnexpectedEpochAck, out);
        }
        learner.stage = Stage::EpochAcked { last_logged };
        if last_logged.is_some() && core.configs.is_voter(learner.id) {
            self.answering.insert(learner.id);
            if self.progress == Progress::EpochProposed
                && core.configs.is_quorum_of(|id| self.answering.contains(&id))
            {
                self.deadline = self.deadline.min(now.plus(LAST_EPOCH_ACKS_WAIT_MS));
            }
        }
        if self.progress == Progress::EpochProposed
            && let Some(epoch) = current_epoch
        {
            let ours = (core.history_epoch(), core.history.end());
            let (id, zxid) = (learner.id, last_logged.unwrap_or(Zxid::ZERO));
            if (epoch, zxid) > ours {
                if core.configs.may_lead(id) && !core.configs.active().membership.is_voter(id) {
                    self.ahead = self.ahead.max(Some(Candidate { epoch, zxid, id }));
                }
                return self.disconnect(conn, DisconnectReason::NewerHistory, out);
            }
            if last_logged.is_some() && core.configs.is_voter(learner.id) {
                self.electing.insert(learner.id);
            }
        }
        if matches!(self.progress, Progress::Synchronization | Progress::Broadcast) {
            self.synchronise(core, now, conn, SyncEvent::Start(last_logged), out);
        }
        self.advance(core, now, out)
    }

    /// Continues a learner's synchronisation.
    pub(in crate::consensus) fn synchronise(
        &mut self,
        core: &Core,
        now: NowMs,
        conn: LearnerConn,
        step: SyncEvent,
        out: &mut Vec<Output>,
    ) {
        // A learner activates the configuration of NEWLEADER with UPTODATE. So a leader that serves
        // must not send one that is only proposed. Java does, and the learner then uses an
        // uncommitted configuration.
        let config = if self.progress == Progress::Broadcast {
            core.configs.active()
        } else {
            core.configs.newest()
        };
        let terms = SyncParams {
            epoch: self.epoch,
            config: Arc::clone(config),
            leader: core.settings.me,
            is_serving: self.is_broadcasting(),
        };
        self.learners.synchronise(core, now, conn, &terms, step, out);
    }
}
