//! The consensus and its connections. Other parts of the engine get a `&Mode`, with which they can
//! read this server's role and queue messages, but can't step the consensus.

use super::dialects::Dialects;
use super::membership::Peers;
use super::standalone::Standalone;
use crate::peers::{LeaderLink, LeaderSnapshot, ReadAheadPermit};
use std::time::{Duration, Instant};
use zk_frontend::Serving;
use zk_protocol::dialect::{Capability, Dialect};
use zk_protocol::ids::Zxid;
use zk_protocol::server_list::Role;
use zk_zab::wire::{FromLeader, FromLearner};
use zk_zab::{Input, LearnerConn, NowMs, Output, Zab, ZabState};

/// How transactions are ordered and committed.
pub(super) enum Mode {
    /// By this server, without an ensemble.
    Standalone(Standalone),
    /// By the consensus of an ensemble.
    Member(Box<ZabMember>),
}

/// The state that only a member of an ensemble has.
pub(super) struct ZabMember {
    pub(super) zab: Zab,
    pub(super) peers: Peers,
    pub(super) dialects: Dialects,
    pub(super) role: MemberRole,
    /// The number of the last connection to a leader.
    pub(super) last_link: u64,
    /// Permits of the leader's transactions that are not passed to the log yet.
    pub(super) read_ahead: Vec<ReadAheadPermit>,
    /// How long an election must last until read-only mode starts. `None` if that mode is off.
    pub(super) read_only_delay: Option<Duration>,
}

/// A member's part in the ensemble, from the election on. Whether it is synchronised is its
/// [`State`](super::lifecycle::State).
pub(super) enum MemberRole {
    Electing {
        /// When read-only mode starts. `None` if it is off or has started.
        read_only_at: Option<Instant>,
    },
    Leader,
    /// A follower or an observer.
    Learner(LearnerRole),
}

/// What only a learner has.
pub(super) struct LearnerRole {
    /// The connection to the leader. Dropping it closes it.
    pub(super) link: LeaderLink,
    /// The leader's snapshot, until the consensus installs it.
    pub(super) received_snapshot: Option<LeaderSnapshot>,
}

impl ZabMember {
    /// The role in an election that begins now.
    pub(super) fn electing(&self) -> MemberRole {
        let read_only_at = self.read_only_delay.map(|delay| Instant::now() + delay);
        MemberRole::Electing { read_only_at }
    }
}

impl Mode {
    /// Steps the consensus, which appends its work to `outputs`.
    pub(super) fn step(&mut self, now: NowMs, input: Input, outputs: &mut Vec<Output>) {
        match self {
            Mode::Member(member) => member.zab.step(now, input, outputs),
            Mode::Standalone(standalone) => match input {
                Input::Propose(batch) => standalone.propose(batch, outputs),
                Input::Persisted { zxid } => standalone.persisted(zxid, outputs),
                Input::Sync => standalone.sync(outputs),
                _ => {}
            },
        }
    }

    pub(super) fn member(&self) -> Option<&ZabMember> {
        match self {
            Mode::Standalone(_) => None,
            Mode::Member(member) => Some(member),
        }
    }

    pub(super) fn member_mut(&mut self) -> Option<&mut ZabMember> {
        match self {
            Mode::Standalone(_) => None,
            Mode::Member(member) => Some(member),
        }
    }

    pub(super) fn zab(&self) -> Option<&Zab> {
        self.member().map(|member| &member.zab)
    }

    pub(super) fn peers(&self) -> Option<&Peers> {
        self.member().map(|member| &member.peers)
    }

    pub(super) fn peers_mut(&mut self) -> Option<&mut Peers> {
        self.member_mut().map(|member| &mut member.peers)
    }

    /// Whether this is an elected leader or a standalone server.
    pub(super) fn leads(&self) -> bool {
        self.member().is_none_or(|member| matches!(member.role, MemberRole::Leader))
    }

    pub(super) fn is_learner(&self) -> bool {
        self.link().is_some()
    }

    /// The connection to the leader.
    pub(super) fn link(&self) -> Option<&LeaderLink> {
        match &self.member()?.role {
            MemberRole::Learner(learner) => Some(&learner.link),
            MemberRole::Electing { .. } | MemberRole::Leader => None,
        }
    }

    pub(super) fn learner_mut(&mut self) -> Option<&mut LearnerRole> {
        match &mut self.member_mut()?.role {
            MemberRole::Learner(learner) => Some(learner),
            MemberRole::Electing { .. } | MemberRole::Leader => None,
        }
    }

    /// When read-only mode starts, unless the election ends before.
    pub(super) fn read_only_at(&self) -> Option<Instant> {
        match self.member()?.role {
            MemberRole::Electing { read_only_at } => read_only_at,
            MemberRole::Leader | MemberRole::Learner(_) => None,
        }
    }

    /// The number of the last connection to a leader.
    pub(super) fn last_link(&self) -> u64 {
        self.member().map_or(0, |member| member.last_link)
    }

    pub(super) fn is_current_link(&self, link: u64) -> bool {
        self.is_learner() && self.last_link() == link
    }

    /// Whether this member has a link to a leader or an observer master, with this capability.
    pub(super) fn leader_link_has(&self, capability: Capability) -> bool {
        let dialect = self.zab().and_then(Zab::leader_dialect);
        dialect.is_some_and(|dialect| dialect.has(capability))
    }

    /// Whether the learner is connected, and its link has this capability.
    pub(super) fn learner_link_has(&self, conn: LearnerConn, capability: Capability) -> bool {
        let dialect = self.zab().and_then(|zab| zab.learner_dialect(conn));
        dialect.is_some_and(|dialect| dialect.has(capability))
    }

    /// What all voters can do. See [`super::dialects`].
    pub(super) fn dialect_of_voters(&self) -> Dialect {
        self.member().map_or(Dialect::OWN, |member| member.dialects.of_voters())
    }

    /// Whether this server orders transactions: it is a serving leader or a standalone server.
    pub(super) fn orders_transactions(&self) -> bool {
        match self {
            Mode::Standalone(_) => true,
            Mode::Member(member) => member.zab.state() == ZabState::Leading { serving: true },
        }
    }

    /// The zxid that follows `prepared` transactions which are not proposed yet. `None` if the epoch
    /// has none left, or if this member is not a serving leader.
    pub(super) fn next_zxid(&self, prepared: usize) -> Option<Zxid> {
        match self {
            Mode::Standalone(alone) => Some(alone.next_zxid(prepared)),
            Mode::Member(member) => member.zab.next_zxid(prepared),
        }
    }

    /// The role in which this server serves clients once it is synchronised.
    pub(super) fn serving_role(&self) -> Serving {
        match self.zab().map(Zab::role) {
            None => Serving::Standalone,
            Some(_) if self.leads() => Serving::Leader,
            Some(Role::Participant) => Serving::Follower,
            Some(Role::Observer) => Serving::Observer,
        }
    }

    /// Queues a message, unless the link lacks its capability: the leader would close the connection.
    pub(super) fn send_to_leader(&self, message: FromLearner) {
        if message.capability().is_some_and(|needed| !self.leader_link_has(needed)) {
            return;
        }
        if let Some(link) = self.link() {
            link.queue(message);
        }
    }

    /// Queues a message, unless the link lacks its capability: the learner would close the connection.
    pub(super) fn send_to_learner(&self, conn: LearnerConn, message: FromLeader) {
        if message.capability().is_some_and(|needed| !self.learner_link_has(conn, needed)) {
            return;
        }
        if let Some(ZabMember { zab, peers, .. }) = self.member() {
            let uncommitted_bytes = zab.history().pending_bytes();
            peers.learners.queue(conn, message, uncommitted_bytes);
        }
    }

    /// Takes the permits of the leader's transactions that are passed to the log next.
    pub(super) fn take_read_ahead(&mut self) -> Vec<ReadAheadPermit> {
        self.member_mut().map_or_else(Vec::new, |member| std::mem::take(&mut member.read_ahead))
    }

    pub(super) fn send_queued(&self) {
        if let Some(peers) = self.peers() {
            peers.learners.flush();
        }
        if let Some(link) = self.link() {
            link.flush();
        }
    }
}
