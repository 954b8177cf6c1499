//! The states of a server, and all transitions between them.
//!
//! ```text
//!              BeginReadOnly
//!             ┌──────────────> ReadOnly
//!             │ ┌──────────────────┘
//!             │ v  EndReadOnly
//!  start ─> Joining ──────Serve──────> Serving ───────Drain───────> Draining
//!           ^  ^  ^                    │ │ │ ^                          │
//!           │  │  └──────Close─────────┘ │ │ └─────Resume─────┐         │ HandOverAndStop
//!           │  │                         │ │ HandOver         │         v
//!           │  │                    Hold │ └──> HandingOver   │  HandingOverToStop
//!           │  │                         │           │ Hold   │
//!           │  │                         v           │        │
//!           │  └───────GiveUpHold──── Holding <──────┘        │
//!           │                            │ Fence              │
//!    Rejoin │                            v                    │
//!           │                         Fencing ─CompleteFence─> Fenced
//!           │
//!      Recovering <──Recover── (any state) ──Stop──> Stopped
//! ```
//!
//! [`Transition`] lists a few more arrows, for events that interrupt a hold or a handover.
//!
//! The state says what happens to clients and their requests. The role beside it, which the consensus
//! decides, says to which members this one is connected: see [`MemberRole`]. Both follow the outputs of
//! the consensus, in order. Meanwhile the consensus itself may already be in its next role.

use super::EngineError;
use super::consensus::{LearnerRole, MemberRole, Mode};
use super::drain::Drain;
use super::hold::{Hold, Route};
use super::moves::Move;
use super::replace::TreeState;
use super::run_loop::{Engine, FollowUp};
use super::syncs::SyncOrigin;
use std::collections::{BTreeMap, VecDeque};
use std::mem;
use std::time::{Duration, Instant};
use tracing::{debug, info, warn};
use zk_admin_api::member::MemberState;
use zk_frontend::Serving;
use zk_protocol::dialect::Capability;
use zk_protocol::ids::{ServerId, Zxid};
use zk_protocol::server_list::Role;
use zk_zab::{Input, Output};

/// How long a leader that stops waits for its handover.
const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(2);

/// What a server does with clients and their requests.
pub(super) enum State {
    /// It elects a leader or synchronises with it. No client has a session here.
    Joining,
    /// It has found no leader for a while, and serves reads to clients that accept that
    /// (`readonlymode.enabled`). Source: `QuorumPeer.java` run, `ReadOnlyZooKeeperServer.java`.
    ReadOnly,
    /// As `Joining`, but it keeps the connections of its last role. See [`super::hold`].
    Holding(Hold),
    /// It is synchronised again. If the leader is the same as before, it may still commit writes of the
    /// held connections.
    Fencing(Service, Hold),
    /// No unanswered write can commit any more. `Resume` follows at once.
    Fenced(Service, Hold),
    /// It serves as part of the ensemble, or as a standalone server.
    Serving(Service),
    /// This leader commits its last proposals, and its role ends within a tick. New requests stay in
    /// their connections, as during a hold.
    HandingOver(Service),
    /// It was asked to stop, and closes its connections one by one.
    Draining(Service, Drain),
    /// As `HandingOver`, but it stops afterwards, or at this time.
    HandingOverToStop(Service, Instant),
    /// It waits for free disk space, or reads its disk again. See [`super::recovery`].
    Recovering,
    /// It ignores all events and outputs.
    Stopped,
}

/// What a server has from its synchronisation until the end of its role.
pub(super) struct Service {
    /// `None` if the connections can't outlast this role.
    route: Option<Route>,
    /// Syncs that the consensus or the leader has not completed, oldest first.
    pub(super) syncs: VecDeque<SyncOrigin>,
    /// On a leader: the moves of sessions that are not answered, by their markers.
    pub(super) moves: BTreeMap<Zxid, Move>,
}

/// Defines [`Transition`] together with its list, so that the list can't omit one.
macro_rules! transitions {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        /// A change of a server's state. The server logs each one at the level `debug`.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Transition {
            $($(#[$doc])* $name,)*
        }

        impl Transition {
            /// All transitions.
            pub const ALL: &[Transition] = &[$(Transition::$name,)*];
        }
    };
}

transitions! {
    /// From `Joining` to `Serving`: the server is synchronised.
    Serve,
    /// From `Serving` or `HandingOver` to `Joining`: the role has ended, and there is nothing to hold.
    Close,
    /// From `Serving`, `HandingOver`, `Fencing` or `Fenced` to `Holding`: the role has ended.
    Hold,
    /// From `Holding` to `Joining`, or from `Fencing` or `Fenced` to `Serving`, without the connections.
    GiveUpHold,
    /// From `Holding` to `Fencing`: the server is synchronised.
    Fence,
    /// From `Fencing` to `Fenced`.
    CompleteFence,
    /// From `Fenced` to `Serving`, with the connections.
    Resume,
    /// From `Joining` to `ReadOnly`.
    BeginReadOnly,
    /// From `ReadOnly` to `Joining`: the election has ended.
    EndReadOnly,
    /// From `Serving` to `HandingOver`.
    HandOver,
    /// From `Serving` to `Draining`.
    Drain,
    /// From `Draining` or `HandingOver` to `HandingOverToStop`.
    HandOverAndStop,
    /// From any state to `Recovering`.
    Recover,
    /// From `Recovering` to `Joining`.
    Rejoin,
    /// From any state to `Stopped`.
    Stop,
}

impl State {
    pub(super) fn name(&self) -> &'static str {
        match self {
            State::Joining => "Joining",
            State::ReadOnly => "ReadOnly",
            State::Holding(_) => "Holding",
            State::Fencing(..) => "Fencing",
            State::Fenced(..) => "Fenced",
            State::Serving(_) => "Serving",
            State::HandingOver(..) => "HandingOver",
            State::Draining(..) => "Draining",
            State::HandingOverToStop(..) => "HandingOverToStop",
            State::Recovering => "Recovering",
            State::Stopped => "Stopped",
        }
    }

    pub(super) fn service(&self) -> Option<&Service> {
        match self {
            State::Fencing(service, _)
            | State::Fenced(service, _)
            | State::Serving(service)
            | State::HandingOver(service)
            | State::Draining(service, _)
            | State::HandingOverToStop(service, _) => Some(service),
            _ => None,
        }
    }

    pub(super) fn service_mut(&mut self) -> Option<&mut Service> {
        match self {
            State::Fencing(service, _)
            | State::Fenced(service, _)
            | State::Serving(service)
            | State::HandingOver(service)
            | State::Draining(service, _)
            | State::HandingOverToStop(service, _) => Some(service),
            _ => None,
        }
    }

    pub(super) fn hold(&self) -> Option<&Hold> {
        match self {
            State::Holding(hold) | State::Fencing(_, hold) | State::Fenced(_, hold) => Some(hold),
            _ => None,
        }
    }

    /// Whether the server has the leader's history, all of which is committed.
    pub(super) fn is_synchronised(&self) -> bool {
        self.service().is_some()
    }

    /// Whether the requests of its own clients are proposed or forwarded.
    pub(super) fn submits_requests(&self) -> bool {
        matches!(self, State::Serving(_) | State::Draining(..))
    }

    pub(super) fn is_handing_over(&self) -> bool {
        matches!(self, State::HandingOver(..) | State::HandingOverToStop(..))
    }

    pub(super) fn is_stopping(&self) -> bool {
        matches!(self, State::Draining(..) | State::HandingOverToStop(..) | State::Stopped)
    }

    /// Whether a client can have a session on this server.
    pub(super) fn allows_sessions(&self) -> bool {
        !matches!(self, State::Joining | State::Recovering | State::Stopped)
    }
}

// The transitions that the consensus causes.
impl Engine {
    /// Begins the first election after a start or a recovery, or lets a standalone server serve.
    pub(super) fn start(&mut self) -> Result<(), EngineError> {
        if let Mode::Member(member) = &mut self.mode {
            // The consensus has begun the election when it was created.
            member.role = member.electing();
            self.measurements.start_election();
        } else {
            self.outputs.push(Output::Serve);
        }
        self.carry_out()
    }

    /// Ends this member's role, and takes part in the next election.
    pub(super) fn start_election(&mut self, reason: &str) -> Result<(), EngineError> {
        warn!(reason, "looking for a leader");
        self.end_role()?;
        if self.state.is_stopping() {
            return Ok(());
        }
        if self.tree == TreeState::HistoryDiscarded {
            return Err(EngineError::ReloadDisk("the leader was lost before its snapshot arrived"));
        }
        if self.unlisted.as_ref().is_some_and(|unlisted| unlisted.pacing.pause().is_some()) {
            return Err(EngineError::ReloadDisk("this observer pauses before it joins again"));
        }
        self.delay_votes_until_durable()
    }

    pub(super) fn start_leading(&mut self) {
        self.end_read_only();
        info!("elected; waiting for a quorum to synchronise");
        if let Some(member) = self.mode.member_mut() {
            member.role = MemberRole::Leader;
            member.peers.learners.set_leading(true);
        }
    }

    /// Connects to the leader, also for a second time in the same role.
    pub(super) fn start_learning(&mut self, leader: ServerId) {
        self.end_read_only();
        self.status.write().leader_ip = None;
        if let Some(member) = self.mode.member_mut() {
            member.last_link += 1;
            let announced = member.dialects.of_member(leader);
            let dialect = announced.map(|announced| member.zab.dialect().common(announced));
            let observes = member.zab.role() == Role::Observer;
            let delay = self
                .unlisted
                .as_mut()
                .map_or(Duration::ZERO, |unlisted| unlisted.pacing.begin_link());
            let link =
                member.peers.connect_to_leader(leader, dialect, observes, delay, member.last_link);
            member.role = MemberRole::Learner(LearnerRole { link, received_snapshot: None });
        }
    }

    /// A quorum has the leader's history, and so has this server. The history is committed now.
    pub(super) fn start_serving(&mut self) -> Result<(), EngineError> {
        // Before the history answers any held request.
        self.give_up_hold_if_necessary();

        let service =
            Service { route: self.current_route(), syncs: VecDeque::new(), moves: BTreeMap::new() };
        let is_holding = self.state.hold().is_some();
        let transition = if is_holding { Transition::Fence } else { Transition::Serve };
        self.change_state(transition, |state| match state {
            State::Joining => Some(State::Serving(service)),
            State::Holding(hold) => Some(State::Fencing(service, hold)),
            _ => None,
        });

        // Each later step reads the tree.
        self.flush()?;
        self.record_lost_reconfiguration();
        self.write_config_node(None);
        self.disk.end_adoption()?;
        self.prepare_for_writes()?;

        let role = self.mode.serving_role();
        if self.unlisted.is_some() {
            info!("following the leader");
        } else {
            info!(role = role.as_str(), "serving clients");
        }
        self.measurements.record_serving(role);
        self.status.write().serving_since = Instant::now();
        self.publish_status(true);

        if is_holding && self.mode.leads() {
            // This is a new epoch, so no earlier write can commit any more.
            self.complete_fence();
        } else if is_holding {
            self.sync_without_session(SyncOrigin::Fence)?;
        }

        self.follow_up = Some(FollowUp::UpdatePasswords);
        // Last, because clients and observers may connect from here on.
        self.publish_contact();
        if let (Serving::Follower, Some(peers)) = (role, self.mode.peers()) {
            peers.start_observer_master();
        }
        Ok(())
    }

    /// Derives from the tree and the members what the requests of this role are checked against.
    fn prepare_for_writes(&mut self) -> Result<(), EngineError> {
        self.writes.preparer.reset();
        if self.mode.leads() {
            self.sessions.start_term(&self.mode);
            self.sessions.load_password_mode();
        }
        self.sessions.leases.report_held(self.frontend.connections.open_sessions());
        // This depends on the mode of the passwords.
        self.update_dialects();
        self.update_write_refusal();

        let checks_keyed =
            self.mode.leads() || self.mode.leader_link_has(Capability::KeyedPasswords);
        self.frontend.session_ids.set_leader_checks_keyed(checks_keyed);
        self.resume_session_closes()
    }

    /// The consensus accepts no more proposals, and ends this leader's role soon.
    pub(super) fn start_hand_over(&mut self) {
        if self.state.is_stopping() {
            return self.hand_over_and_stop();
        }
        self.change_state(Transition::HandOver, |state| match state {
            State::Serving(service) => Some(State::HandingOver(service)),
            _ => None,
        });
    }

    /// Disconnects from the other members. Holds or closes the clients' connections.
    pub(super) fn end_role(&mut self) -> Result<(), EngineError> {
        // What is committed is still applied and answered.
        self.flush()?;

        if self.state.is_stopping() {
            self.stop();
        } else if self.state.is_synchronised() {
            self.hold_or_close();
        }
        self.discard_role();
        self.publish_status(true);
        Ok(())
    }
}

// The transitions of a hold.
impl Engine {
    /// Leaves a synchronised state at the end of a role. Keeps the clients' connections if the next
    /// leader's history can show the results of their writes, and closes them otherwise.
    fn hold_or_close(&mut self) {
        let applied = self.frontend.replica.read().last_processed();
        if self.state.hold().is_some() {
            return self.change_state(Transition::Hold, |state| match state {
                State::Fencing(_, hold) | State::Fenced(_, hold) => {
                    Some(State::Holding(hold.continued_at(applied)))
                }
                _ => None,
            });
        }

        let route = self.state.service().and_then(|service| service.route);
        match route.and_then(|route| self.begin_hold(route, applied)) {
            Some(hold) => self.change_state(Transition::Hold, |state| match state {
                State::Serving(_) | State::HandingOver(_) => Some(State::Holding(hold)),
                _ => None,
            }),
            None => self.change_state(Transition::Close, |state| match state {
                State::Serving(_) | State::HandingOver(..) => Some(State::Joining),
                _ => None,
            }),
        }
    }

    /// Closes the held connections, if there are any. Their clients then try other members.
    ///
    /// | the reason | who calls this |
    /// | --- | --- |
    /// | the hold has lasted too long, or can't show the results of the writes | `hold` |
    /// | the tree must get transactions that no quorum has | `send_snapshot`, `begin_read_only_if_due` |
    /// | the tree is replaced | `drop_tree` |
    /// | the server stops | `start_shutdown` |
    ///
    /// The assertions of [`super::invariants`] fail if the tree changes without it.
    pub(super) fn give_up_hold(&mut self, reason: &str) {
        if self.state.hold().is_none() {
            return;
        }
        warn!(reason, "closing the clients' connections");

        // `change_state` closes them only on the way to `Joining`.
        if self.state.is_synchronised() {
            self.close_connections();
        }
        self.change_state(Transition::GiveUpHold, |state| match state {
            State::Holding(_) => Some(State::Joining),
            State::Fencing(service, _) | State::Fenced(service, _) => Some(State::Serving(service)),
            _ => None,
        });
    }

    /// Records that no write from before the hold can commit any more. Does nothing if the hold was
    /// given up meanwhile.
    pub(super) fn complete_fence(&mut self) {
        if let State::Fencing(..) = self.state {
            self.change_state(Transition::CompleteFence, |state| match state {
                State::Fencing(service, hold) => Some(State::Fenced(service, hold)),
                _ => None,
            });
        }
    }

    /// Ends a hold whose fence is complete. Call it only between two events: it filters the queue of
    /// events, and steps the consensus.
    pub(super) fn resume_if_fenced(&mut self) -> Result<(), EngineError> {
        if !matches!(self.state, State::Fenced(..)) {
            return Ok(());
        }
        self.give_up_hold_if_necessary();
        if !matches!(self.state, State::Fenced(..)) {
            return Ok(());
        }

        self.change_state(Transition::Resume, |state| match state {
            State::Fenced(service, _) => Some(State::Serving(service)),
            _ => None,
        });
        self.submit_unanswered()
    }
}

// Read-only mode.
impl Engine {
    /// Starts read-only mode if the election takes too long.
    pub(super) fn begin_read_only_if_due(&mut self) -> Result<(), EngineError> {
        let Some(member) = self.mode.member_mut() else {
            return Ok(());
        };
        let MemberRole::Electing { read_only_at } = &mut member.role else {
            return Ok(());
        };
        let is_due = read_only_at.take_if(|at| *at <= Instant::now()).is_some();
        let has_data = member.zab.history().last_logged().is_some();
        if !is_due || !has_data {
            return Ok(());
        }

        self.require_tree()?;
        // The tree gets all logged transactions that a leader has delivered, also uncommitted ones.
        self.give_up_hold("read-only mode begins");
        self.flush()?;

        info!("no leader found: serving reads to clients that asked for a read-only server");
        self.change_state(Transition::BeginReadOnly, |state| match state {
            State::Joining => Some(State::ReadOnly),
            _ => None,
        });
        self.frontend.start_serving(Serving::ReadOnly);
        Ok(())
    }

    /// Clients must reconnect, because the ensemble does not know their sessions.
    fn end_read_only(&mut self) {
        if let State::ReadOnly = self.state {
            self.change_state(Transition::EndReadOnly, |_| Some(State::Joining));
        }
    }
}

// A fault of the disk.
impl Engine {
    /// Stops serving clients and members, and discards all unfinished work. `fault` is for people.
    pub(super) fn start_recovery(&mut self, fault: String) {
        self.change_state(Transition::Recover, |_| Some(State::Recovering));
        self.discard_role();

        if let Some(member) = self.mode.member_mut() {
            member.peers.election.discard_notifications();
            member.read_ahead.clear();
        }
        self.writes.deliveries.clear();
        self.disk.discard_queued();
        self.delayed_messages.clear();
        self.outputs.clear();
        self.follow_up = None;

        let mut status = self.status.write();
        status.fault = Some(fault);
        status.state = MemberState::Looking;
        status.leader_id = None;
        status.learners.clear();
    }

    /// The disk was read again.
    pub(super) fn rejoin(&mut self) {
        self.change_state(Transition::Rejoin, |state| match state {
            State::Recovering => Some(State::Joining),
            _ => None,
        });
    }
}

// A shutdown. Connections are closed first, so that each gets the results of its writes from this role.
// Then a leader hands over.
impl Engine {
    /// Begins to stop this server. A server that is not synchronised stops at once. Otherwise
    /// [`Engine::continue_shutdown`] takes the remaining steps.
    pub(super) fn start_shutdown(&mut self) {
        if self.state.is_stopping() {
            return;
        }
        if let Some(peers) = self.mode.peers() {
            // After an old vote on a new connection, the next election would wait for this member.
            peers.election.discard_notifications();
        }
        if !self.state.is_synchronised() {
            return self.stop();
        }

        self.give_up_hold("this member stops");
        self.status.write().is_stopping = true;
        if self.state.is_handing_over() {
            self.frontend.stop_accepting();
            return self.hand_over_and_stop();
        }
        let drain = Drain::begin(&self.frontend);
        self.change_state(Transition::Drain, |state| match state {
            State::Serving(service) => Some(State::Draining(service, drain)),
            _ => None,
        });
    }

    /// Takes the next step of a shutdown, if one is due.
    pub(super) fn continue_shutdown(&mut self) -> Result<(), EngineError> {
        match &mut self.state {
            State::Draining(_, drain) => {
                drain.close_due_connections(&self.frontend);
                if !drain.has_ended() {
                    return Ok(());
                }
                self.step(Input::HandOver)?;
                // A learner has nothing to hand over, and a leader may have no successor.
                if let State::Draining(..) = self.state {
                    self.stop();
                }
            }
            State::HandingOverToStop(_, deadline) if *deadline <= Instant::now() => self.stop(),
            _ => {}
        }
        Ok(())
    }

    fn hand_over_and_stop(&mut self) {
        let deadline = Instant::now() + HAND_OVER_TIMEOUT;
        self.change_state(Transition::HandOverAndStop, |state| match state {
            State::Draining(service, _) | State::HandingOver(service) => {
                Some(State::HandingOverToStop(service, deadline))
            }
            _ => None,
        });
    }

    /// Closes all connections, to clients and to members.
    pub(super) fn stop(&mut self) {
        if !matches!(self.state, State::Stopped) {
            self.change_state(Transition::Stop, |_| Some(State::Stopped));
            self.discard_role();
        }
    }
}

// What the transitions share.
impl Engine {
    /// Replaces the state by what `next` makes of it. Closes the clients' connections if the new state
    /// allows none.
    ///
    /// # Panics
    /// If `next` returns `None`: the transition does not begin in this state.
    fn change_state(&mut self, transition: Transition, next: impl FnOnce(State) -> Option<State>) {
        let last = mem::replace(&mut self.state, State::Stopped);
        let was = last.name();
        if last.is_synchronised() {
            self.status.write().last_served = Some(self.frontend.replica.applied());
        }
        let Some(next) = next(last) else {
            panic!("the transition {transition:?} does not begin in the state {was}");
        };
        self.state = next;
        debug!(?transition, was, is = self.state.name(), "the state has changed");

        if !self.state.allows_sessions() {
            self.close_connections();
        }
    }

    pub(super) fn close_connections(&mut self) {
        self.frontend.stop_serving();
        self.sessions.end_local_sessions();
        // Earlier writes of these connections may be lost, so later ones must not commit.
        self.events.retain_writes(|_| false);
    }

    /// Closes the connections to the leader or the learners, and forgets what only that role needed.
    fn discard_role(&mut self) {
        if let Some(member) = self.mode.member_mut() {
            member.peers.learners.set_leading(false);
            member.role = member.electing();
        }
        self.measurements.end_role();
        self.writes.end_role();
        self.sessions.end_role();
        self.shortages.end_role();
        self.digests.end_role();
        self.update_write_refusal();
    }
}
