//! Checks of the messages between members, and of the quorums behind commits and epochs.

use super::simulation::{Simulation, server_id};
use super::spec::IllegalStep;
use std::fmt;
use zk_protocol::ids::{Epoch, ServerId, Zxid};
use zk_protocol::server_list::Role;
use zk_zab::{Config, DisconnectReason, Input, LeaderMessage, LearnerMessage, Output, ZabState};

/// Whether a sync follows this proposal.
pub(crate) fn has_sync(zxid: Zxid) -> bool {
    zxid.counter().rem_euclid(4) == 0
}

impl Simulation {
    /// Before a leader delivers a transaction that a sync waits for, or the last one of a step, it
    /// sends every synchronised follower the COMMIT of exactly this transaction.
    pub(crate) fn check_commit_messages(&self, id: usize, outputs: &[Output]) {
        let member = &self.members[id];
        let (Some(zab), Some(epoch)) = (&member.zab, member.leading_epoch) else {
            return;
        };
        let last = outputs.iter().rposition(|output| matches!(output, Output::Deliver(_)));
        for (at, output) in outputs.iter().enumerate() {
            let Output::Deliver(batch) = output else {
                continue;
            };
            let end = batch.last();
            if end.epoch() != epoch || !(has_sync(end) || last == Some(at)) {
                continue;
            }
            let learners = zab.learners();
            for follower in
                learners.filter(|learner| learner.synced && learner.role == Role::Participant)
            {
                let is_commit = |output: &Output| match output {
                    Output::ToLearner {
                        conn,
                        message:
                            LeaderMessage::Commit { zxid }
                            | LeaderMessage::CommitAndActivate { zxid, .. },
                    } => (*conn, *zxid) == (follower.conn, end),
                    _ => false,
                };
                assert!(
                    outputs[..at].iter().any(is_commit),
                    "member {id} delivers {end} without a COMMIT to member {}",
                    follower.id
                );
            }
        }
    }

    /// A leader commits only what is durable on a quorum. Its own disk counts only if it is synced.
    pub(crate) fn check_commit_quorum(&self, leader: usize, zxid: Zxid) {
        let disk = &self.members[leader].disk;
        let others = self.checker.acks_of(zxid).filter(|id| *id != leader);
        let own = (disk.synced_end() >= zxid).then_some(leader);
        let durable_on = others.chain(own).map(server_id).collect::<Vec<_>>();
        let step = format_args!("member {leader} commits {zxid}");
        check_quorum(&durable_on, &self.config_on_disk(leader), step);
        // A reconfiguration needs a quorum of the proposed configuration too.
        let proposed = disk.proposed_configs.last();
        if let Some(proposed) = proposed.filter(|proposed| proposed.version == zxid) {
            check_quorum(&durable_on, proposed, step);
        }
    }

    /// A leader serves, and activates a configuration before that, only with a quorum that has
    /// acknowledged its epoch.
    pub(crate) fn check_epoch_quorum(&self, leader: usize, epoch: Epoch, config: &Config) {
        let followers = self.checker.acks_of(epoch.start());
        let members = followers.chain([leader]).map(server_id).collect::<Vec<_>>();
        let step = format_args!("member {leader} leads epoch {epoch}");
        check_quorum(&members, config, step);
    }

    /// A learner acknowledges only what is durable on its disk.
    pub(crate) fn check_ack(&mut self, id: usize, message: &LearnerMessage) {
        let LearnerMessage::Ack { zxid } = message else {
            return;
        };
        let member = &mut self.members[id];
        let (synced, epoch) = (member.disk.synced_end(), member.disk.current_epoch);
        let is_epoch = zxid.counter() == 0;
        let is_durable = if is_epoch && !member.acked_newleader {
            member.acked_newleader = true;
            synced >= member.newleader_end
        } else {
            is_epoch || *zxid <= synced
        };
        assert!(
            is_durable && (!is_epoch || epoch == zxid.epoch()),
            "member {id} acknowledges {zxid} with {synced} of {} synced in epoch {epoch}",
            member.disk.end(),
        );
        self.checker.add_ack(id, epoch, *zxid);
    }

    /// A leader may close a learner's connection for the reasons listed first. Any other reason
    /// means that one of the two sent an incorrect message.
    pub(crate) fn check_close_reason(&mut self, id: usize, reason: DisconnectReason) {
        let step = match reason {
            DisconnectReason::NotLeading
            | DisconnectReason::Reconnected
            | DisconnectReason::NewerHistory
            | DisconnectReason::NewerConfig
            | DisconnectReason::NewerEpoch
            | DisconnectReason::Lagging
            | DisconnectReason::Silent
            | DisconnectReason::SilentDuringSync
            | DisconnectReason::TooManySyncs
            | DisconnectReason::Reconfigured => return,
            DisconnectReason::UnexpectedEpochAck | DisconnectReason::RegisteredTwice => {
                IllegalStep::StateInconsistent
            }
            DisconnectReason::UnexpectedAck | DisconnectReason::AckOfUnsent => {
                IllegalStep::AckInconsistent
            }
        };
        self.checker.reject(id, step, &reason.to_string());
    }

    /// A learner processes a message of its leader. The message may end its role only if the
    /// learner has accepted a later epoch, or if a fault has removed a message.
    pub(crate) fn receive_from_leader(&mut self, id: usize, input: Input, is_tampered: bool) {
        let member = &self.members[id];
        let Some(zab) = &member.zab else {
            return;
        };
        if !matches!(zab.state(), ZabState::Learning { .. }) {
            let context = format!("{input:?} while {:?}", zab.state());
            self.checker.reject(id, IllegalStep::MessageIllegal, &context);
        }
        let message = match &input {
            Input::FromLeader { message } => Some(message),
            _ => None,
        };
        let step = match message {
            Some(LeaderMessage::Info { epoch, .. }) if *epoch < zab.accepted_epoch() => None,
            Some(LeaderMessage::Proposals(_) | LeaderMessage::Inform { .. }) => {
                Some(IllegalStep::ProposalInconsistent)
            }
            Some(LeaderMessage::Commit { .. }) => Some(IllegalStep::CommitInconsistent),
            _ => Some(IllegalStep::StateInconsistent),
        };
        let ended_roles = member.ended_roles;
        self.input(id, input);
        let member = &self.members[id];
        let has_left = member.is_up() && member.ended_roles != ended_roles && !member.reconfigured;
        if let Some(step) = step
            && has_left
            && !is_tampered
        {
            self.checker.reject(id, step, "it leaves its leader");
        }
    }

    /// Consensus, disk and tree agree on the end of the log and on what is durable and delivered.
    pub(crate) fn check_positions(&self, id: usize) {
        let member = &self.members[id];
        let Some(zab) = &member.zab else { return };
        zab.assert_invariants();
        if member.history_unusable {
            return;
        }
        let history = zab.history();
        assert_eq!(history.end(), member.disk.end(), "member {id}: end of the log");
        assert_eq!(history.committed(), member.last_applied, "member {id}: committed");
        assert!(
            history.durable() <= member.disk.synced_end(),
            "member {id} regards {} as durable, but its disk has synced {}",
            history.durable(),
            member.disk.synced_end()
        );
    }
}

fn check_quorum(members: &[ServerId], config: &Config, step: fmt::Arguments) {
    assert!(
        config.membership.is_quorum(members.iter().copied()),
        "{step} with {members:?} only, which is no quorum of {:?}",
        config.text
    );
}
