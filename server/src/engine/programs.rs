//! Which server each other member runs, and so which writes it can apply.
//!
//! A member that starts or loses its leader sends notifications to all voters, and these show its
//! server. So a later leader also knows the members that are down by then.

use super::consensus::Mode;
use std::collections::{BTreeMap, BTreeSet};
use zk_config::ServerConfig;
use zk_protocol::ids::ServerId;
use zk_protocol::program::Program;
use zk_protocol::server_list::Role;
use zk_tree::prepare::Compatibility;
use zk_zab::{Zab, ZabState};

pub(super) struct Programs {
    me: ServerId,
    /// As of each member's last message.
    known: BTreeMap<ServerId, Program>,
    /// See [`ServerConfig::apache_request_bytes_max`].
    request_bytes_max: usize,
}

impl Programs {
    pub(super) fn new(config: &ServerConfig, me: ServerId) -> Self {
        Programs {
            me,
            known: BTreeMap::new(),
            request_bytes_max: config.apache_request_bytes_max(),
        }
    }

    pub(super) fn record(&mut self, member: ServerId, program: Program) {
        self.known.insert(member, program);
    }

    /// The handshake between leader and learner shows only whether the other side runs Zabra.
    pub(super) fn after_handshake(&self, member: ServerId, is_ours: bool) -> Program {
        match self.known.get(&member) {
            _ if is_ours => Program::Ours,
            Some(Program::Apache34) => Program::Apache34,
            _ => Program::Apache,
        }
    }

    /// False if the member has sent nothing since this server started.
    pub(super) fn is_ours(&self, member: ServerId) -> bool {
        member == self.me || self.known.get(&member) == Some(&Program::Ours)
    }

    /// Whether every voter runs Zabra. One that has sent nothing counts as `presumed`.
    pub(super) fn are_voters_ours(&self, zab: &Zab, presumed: Program) -> bool {
        let is_ours = |id| self.known.get(id).unwrap_or(&presumed) == &Program::Ours;
        zab.config().membership.voters().iter().all(|id| *id == self.me || is_ours(id))
    }

    /// What a learner may forward.
    pub(super) fn of_leader(&self, mode: &Mode) -> Compatibility {
        let program = match mode.zab().map(|zab| (zab, zab.state())) {
            Some((zab, ZabState::Learning { leader, .. })) if !zab.is_leader_ours() => {
                self.after_handshake(leader, false)
            }
            // An observer's handshake may have been with a follower, which relays its requests.
            Some((zab, ZabState::Learning { leader, .. })) if zab.role() == Role::Observer => {
                self.known.get(&leader).copied().unwrap_or_default()
            }
            _ => Program::Ours,
        };
        Compatibility { program, request_bytes_max: self.request_bytes_max }
    }

    /// What a leader may propose. A member that has sent nothing since this server started counts as
    /// `presumed`. Forgets servers that are neither members nor learners.
    pub(super) fn of_ensemble(&mut self, mode: &Mode, presumed: Program) -> Compatibility {
        let Some(member) = mode.member() else {
            return Compatibility::default();
        };
        let learners = member.zab.learners().map(|learner| learner.id);
        let ids: BTreeSet<_> = member.peers.member_ids().chain(learners).collect();
        self.known.retain(|id, _| ids.contains(id));
        let others = ids.iter().filter(|id| **id != self.me);
        let programs = others.map(|id| self.known.get(id).copied().unwrap_or(presumed));
        let program = programs.min().unwrap_or_default();
        Compatibility { program, request_bytes_max: self.request_bytes_max }
    }
}
