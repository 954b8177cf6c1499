//! Sessions, and the requests that wait for a session.
//!
//! [`Sessions`] answers clients and queues messages to other members. It never proposes or applies
//! a transaction: it returns requests, which the engine proposes. Source: `Leader.java`
//! revalidateSession, `FollowerZooKeeperServer.java`.

mod closes;
mod contact;
mod learners;
mod leases;
mod local_sessions;
mod passwords;
mod revalidation;

pub(super) use closes::IN_FLIGHT_MAX;
pub(super) use local_sessions::LocalResult;
pub(super) use revalidation::{Revalidation, RevalidationOrigin};

use super::clock::Clock;
use super::consensus::Mode;
use super::settings::keyed_passwords_delay_ms;
use closes::CloseQueue;
use contact::Contact;
use local_sessions::LocalSessions;
use passwords::PasswordMode;
use std::collections::VecDeque;
use std::hash::{BuildHasher as _, RandomState};
use std::num::NonZeroU64;
use std::sync::Arc;
use std::time::Instant;
use zk_config::ServerConfig;
use zk_frontend::{Activity, Frontend};
use zk_leases::{Leases, Settings};
use zk_protocol::client::OpCode;
use zk_protocol::ids::{ServerId, SessionId, Xid, Zxid};
use zk_protocol::jute::Reader;
use zk_protocol::txn::{Request, SessionCheck, Txn, TxnEntry};
use zk_tree::hash::HashMap;
use zk_tree::sparse_tables::ShrinkIfSparse as _;
use zk_zab::LearnerConn;
use zk_zab::wire::ProcessId;

/// The sessions that the engine knows, and pending requests that concern them.
pub(super) struct Sessions {
    me: ServerId,
    frontend: Arc<Frontend>,
    clock: Clock,
    tick_ms: i32,
    /// [`Sessions::step`] carries out its outputs.
    pub(super) leases: Leases,
    /// Connections that wait for a lease, and are not reported yet.
    waiting: Vec<Activity>,
    contact: Contact,
    close_queue: CloseQueue,
    /// Sessions that only this member knows.
    local: Option<LocalSessions>,
    /// Revalidations that the leader has not answered yet, oldest first.
    forwarded_revalidations: HashMap<SessionId, VecDeque<RevalidationOrigin>>,
    /// The observer that each session of our observers' clients is at. For the leader, all of these
    /// sessions are at this member. `None` if a session was last resumed at this member itself.
    session_observers: HashMap<SessionId, Option<LearnerConn>>,
    password_mode: PasswordMode,
    /// When a leader or a standalone server next collects the activity of its own sessions.
    next_own_report: Instant,
    next_half_tick: Instant,
}

impl Sessions {
    pub(super) fn new(
        config: &ServerConfig,
        me: ServerId,
        frontend: Arc<Frontend>,
        clock: Clock,
    ) -> Self {
        let (tick_ms, contact) = (config.tick_time_ms, Contact::new(config, clock.started));
        let process = ProcessId(NonZeroU64::MIN | RandomState::new().hash_one(me.0));
        let sync_limit_ms = clock.ms_at(clock.started + contact.sync_limit);
        Sessions {
            me,
            frontend,
            clock,
            tick_ms,
            leases: Leases::new(Settings { me, process, tick_ms, sync_limit_ms }),
            waiting: Vec::new(),
            contact,
            close_queue: CloseQueue::default(),
            local: LocalSessions::new(config),
            forwarded_revalidations: HashMap::default(),
            session_observers: HashMap::default(),
            password_mode: PasswordMode::new(keyed_passwords_delay_ms(config), clock.started),
            next_own_report: clock.started,
            next_half_tick: clock.started,
        }
    }

    /// Starts to track all sessions, as a leader or a standalone server.
    pub(super) fn start_term(&mut self, mode: &Mode) {
        let database = self.frontend.replica.read();
        let sessions = Vec::from_iter(database.sessions().iter().map(|(id, ms)| (*id, *ms)));
        drop(database);
        if mode.member().is_some() {
            self.step(mode, |leases, cx| leases.start_term(cx, sessions.into_iter()));
        } else {
            self.leases.start_alone(self.clock.now_ms(), sessions.into_iter());
        }
        self.next_own_report = Instant::now();
    }

    /// The time by which sessions expire.
    fn now_ms(&self) -> i64 {
        self.leases.clock.at(self.clock.now_ms())
    }

    /// Checks the session of a request that becomes the transaction `zxid`. Starts to track a new session.
    pub(super) fn check_or_add(
        &mut self,
        request: &Request,
        owner: ServerId,
        zxid: Zxid,
    ) -> SessionCheck {
        match request.op {
            OpCode::CREATE_SESSION => {
                // `Preparer` refuses a malformed timeout.
                if let Ok(timeout_ms) = Reader::new(&request.body).int() {
                    let now_ms = self.now_ms();
                    self.leases.tracker.add(request.session, timeout_ms, now_ms);
                    self.move_to(request.session, timeout_ms, owner, zxid);
                }
                SessionCheck::Ok
            }
            // A closing session would fail the check. Containers are deleted by the server itself.
            OpCode::CLOSE_SESSION | OpCode::DELETE_CONTAINER => SessionCheck::Ok,
            _ => match &mut self.local {
                Some(local) if !self.leases.tracker.contains(request.session) => {
                    local.check(request.session, owner, self.me)
                }
                _ => self.leases.tracker.check(request.session, owner, zxid),
            },
        }
    }

    /// Whether clients can have local sessions.
    pub(super) fn allows_local(&self) -> bool {
        self.local.is_some()
    }

    /// Tracks the sessions that committed transactions create, and removes those that they close.
    pub(super) fn track_committed(&mut self, mode: &Mode, entries: &[TxnEntry]) {
        let now_ms = self.now_ms();
        let orders_transactions = mode.orders_transactions();
        for entry in entries {
            let session = entry.header.client_id;
            self.close_queue.subtract_applied(entry);
            match &entry.txn {
                Txn::CreateSession { timeout_ms } => {
                    if orders_transactions {
                        self.leases.tracker.add(session, *timeout_ms, now_ms);
                    }
                    if let Some(local) = &mut self.local {
                        local.remove(session);
                    }
                }
                Txn::CloseSession { .. } => {
                    // The xid 0 marks a close by the server, not by the client.
                    if orders_transactions && entry.header.cxid == Xid(0) {
                        self.frontend.audit.record_expired_session(session);
                    }
                    if self.session_observers.remove(&session).is_some() {
                        self.session_observers.shrink_if_sparse();
                    }
                    self.leases.remove(session);
                }
                _ => {}
            }
        }
    }

    /// When each session expires, on the engine's clock.
    pub(super) fn expiries(&self) -> Vec<(SessionId, i64)> {
        self.leases
            .tracker
            .expiries()
            .map(|(session, at_ms)| (session, self.leases.clock.to_member_ms(at_ms)))
            .collect()
    }

    /// Discards the global sessions and pending requests, because this server's role has ended.
    pub(super) fn end_role(&mut self) {
        self.leases.end_role(self.clock.now_ms());
        self.frontend.end_leases_with_own();
        self.contact.end_role();
        self.forwarded_revalidations.clear();
        self.session_observers.clear();
        self.waiting.clear();
        self.close_queue = CloseQueue::default();
    }

    /// See [`super::invariants`].
    pub(super) fn assert_invariants(&self, mode: &Mode, is_synchronised: bool) {
        self.contact.assert_invariants();
        let has_term = is_synchronised && mode.leads() && mode.member().is_some();
        assert_eq!(
            self.leases.epoch().is_some(),
            has_term,
            "only a leader that serves grants leases"
        );
        if let Some(zab) = mode.zab() {
            self.leases.assert_invariants(zab, mode.is_learner());
        }

        if !(is_synchronised && mode.leads()) {
            assert!(
                self.leases.tracker.is_empty(),
                "sessions can expire here, but not on the leader"
            );
        }
        if !mode.is_learner() {
            let is_done = self.forwarded_revalidations.is_empty();
            assert!(is_done, "a revalidation has outlasted its leader");
        }
    }
}

#[cfg(test)]
impl Sessions {
    pub(super) fn set_next_activity_report(&mut self, at: Instant) {
        (self.next_own_report, self.next_half_tick) = (at, at);
    }
}
