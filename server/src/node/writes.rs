//! Processes the requests and sessions of this server's clients and, on a leader, of its learners'
//! clients. Source: `PrepRequestProcessor.java`, `LeaderRequestProcessor.java`, `Leader.java`
//! revalidateSession and processSync, `FollowerZooKeeperServer.java`.

use super::NodeError;
use super::engine::{Engine, Mode};
use super::lease::Lease;
use super::local_sessions::LocalSessions;
use super::measurements::count_exceeded_quota;
use super::passwords::{PasswordMode, UncheckedPassword};
use super::revalidation::RevalidationOrigin;
use super::session_closes::CloseQueue;
use crate::ids::{ConnId, ServerId, SessionId, WallMs, Xid, Zxid};
use crate::jute::Reader;
use crate::metrics::{METRICS, Site, ms, sample};
use crate::net::peer::ToLearner;
use crate::proto::OpCode;
use crate::quorum_proto::{FromLeader, FromLearner};
use crate::service::{Permit, WriteRequest};
use crate::sessions::{ObserverSessions, SessionTracker};
use crate::shrink::ShrinkIfSparse as _;
use crate::txn::{Request, SessionCheck, Txn, TxnEntry};
use crate::zab::{Entry, Input, LearnerConn, ZabState};
use bytes::Bytes;
use hashbrown::HashMap;
use std::collections::VecDeque;
use std::sync::{Arc, mpsc};
use std::time::{Instant, SystemTime, UNIX_EPOCH};

/// Where a sync came from.
pub(super) enum SyncOrigin {
    Client {
        conn: ConnId,
        number: u64,
        /// See [`WriteRequest::permit`].
        _permit: Option<Permit>,
    },
    Learner(LearnerConn),
    /// This server follows each large write with a sync, which holds the write's permit until the
    /// write has been processed. Waiting for the transaction instead could take forever: the leader
    /// creates none if the session has moved.
    LargeWrite(#[expect(dead_code, reason = "held, not read")] Permit),
    /// This server has to know all sessions and passwords before it checks this one.
    Password(UncheckedPassword),
    Archiver(mpsc::Sender<()>),
    /// See [`Engine::suspend_lease_renewal`].
    Lease {
        sent_ms: i64,
    },
}

/// The sessions that the engine knows, and pending requests that concern them.
pub(super) struct Sessions {
    pub(super) tick_ms: i32,
    /// Expires sessions. Used only by a leader and a standalone server.
    pub(super) tracker: SessionTracker,
    pub(super) close_queue: CloseQueue,
    /// The server ids of connected learners.
    pub(super) learners: HashMap<LearnerConn, ServerId>,
    pub(super) lease: Lease,
    /// Sessions that only this member knows.
    pub(super) local: Option<LocalSessions>,
    /// Revalidations of closing sessions. They are refused only after the closeSession is applied:
    /// a leader that does not know yet that it was replaced proposes it in vain, and the session
    /// continues at another member. Java refuses them at once.
    pub(super) held_revalidations: HashMap<SessionId, Vec<RevalidationOrigin>>,
    /// Sessions with held revalidations whose closeSession is being applied.
    pub(super) newly_closed: Vec<SessionId>,
    /// Revalidations that the leader has not answered yet, oldest first.
    pub(super) forwarded_revalidations: HashMap<SessionId, VecDeque<RevalidationOrigin>>,
    /// Syncs that the leader has not returned yet, oldest first.
    forwarded_syncs: VecDeque<SyncOrigin>,
    /// Activity of our observers' clients, to be reported to the leader.
    pub(super) observer_sessions: ObserverSessions<LearnerConn>,
    /// The observer that each session of our observers' clients is at. For the leader, all of these
    /// sessions are at this member.
    pub(super) session_observers: HashMap<SessionId, LearnerConn>,
    /// Syncs that a leader answers once the transaction with this zxid is applied.
    pub(super) held_syncs: VecDeque<(Zxid, SyncOrigin)>,
    pub(super) password_mode: PasswordMode,
    /// When to collect the activity of this server's sessions again.
    pub(super) next_activity_report: Instant,
}

impl Sessions {
    pub(super) fn new(
        tick_ms: i32,
        sync_limit_ticks: i32,
        local: Option<LocalSessions>,
        password_mode: PasswordMode,
        started: Instant,
    ) -> Self {
        Sessions {
            tick_ms,
            tracker: SessionTracker::new(tick_ms),
            close_queue: CloseQueue::default(),
            learners: HashMap::new(),
            lease: Lease::new(i64::from(tick_ms) * i64::from(sync_limit_ticks)),
            local,
            held_revalidations: HashMap::new(),
            newly_closed: Vec::new(),
            forwarded_revalidations: HashMap::new(),
            forwarded_syncs: VecDeque::new(),
            observer_sessions: ObserverSessions::default(),
            session_observers: HashMap::new(),
            held_syncs: VecDeque::new(),
            password_mode,
            next_activity_report: started,
        }
    }
}

/// The wall-clock time, for transaction headers.
pub(super) fn wall_now() -> WallMs {
    let since = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default();
    WallMs(i64::try_from(since.as_millis()).unwrap_or(i64::MAX))
}

impl Engine {
    /// Processes a write or sync of one of this server's clients.
    pub(super) fn submit(&mut self, request: WriteRequest) -> Result<(), NodeError> {
        if !self.serving {
            // The client's connection is closed or about to be.
            return Ok(());
        }
        let Some(request) = self.submit_local(request)? else {
            return Ok(());
        };
        let WriteRequest {
            conn,
            number,
            request,
            permit,
        } = request;
        if request.op == OpCode::SYNC {
            let origin = SyncOrigin::Client {
                conn,
                number,
                _permit: permit,
            };
            return self.sync(&request, origin);
        }
        self.propose_or_forward(&request)?;
        let Some(permit) = permit else {
            return Ok(());
        };
        let sync = Request {
            session: request.session,
            xid: Xid(0),
            op: OpCode::SYNC,
            body: Bytes::new(),
            auth: Arc::from([]),
        };
        self.sync(&sync, SyncOrigin::LargeWrite(permit))
    }

    pub(super) fn sync(&mut self, request: &Request, origin: SyncOrigin) -> Result<(), NodeError> {
        if self.orders_transactions() {
            return self.hold_sync(origin);
        }
        self.propose_or_forward(request)?;
        if self.link().is_some() {
            self.sessions.forwarded_syncs.push_back(origin);
        }
        Ok(())
    }

    pub(super) fn sync_without_session(&mut self, origin: SyncOrigin) -> Result<(), NodeError> {
        if !self.serving {
            return Ok(());
        }
        let sync = Request {
            session: SessionId(0),
            xid: Xid(0),
            op: OpCode::SYNC,
            body: Bytes::new(),
            auth: Arc::from([]),
        };
        self.sync(&sync, origin)
    }

    /// Proposes a request of this server or its clients, or forwards it to the leader.
    pub(super) fn propose_or_forward(&mut self, request: &Request) -> Result<(), NodeError> {
        if self.orders_transactions() {
            return self.propose(request, self.me);
        }
        let Some(link) = self.link() else {
            return Ok(());
        };
        let Request {
            session,
            xid,
            op,
            body,
            auth,
        } = request;
        link.queue(FromLearner::Request {
            session: *session,
            cxid: *xid,
            op: *op,
            body: body.clone(),
            auth: Arc::clone(auth),
        });
        Ok(())
    }

    /// Processes a learner's message that does not concern the consensus.
    pub(super) fn process_learner_message(
        &mut self,
        conn: LearnerConn,
        message: FromLearner,
    ) -> Result<(), NodeError> {
        let Some(owner) = self.learner_id(conn) else {
            return Ok(());
        };
        self.sessions.learners.insert(conn, owner);
        if self.link().is_some() {
            self.relay_to_leader(conn, message);
            return Ok(());
        }
        match message {
            FromLearner::Ping { stamp, touched } => {
                self.storage.low_disks.note_ping(conn, &touched);
                let now_ms = self.now_ms();
                let tracker = &mut self.sessions.tracker;
                tracker.report(owner, stamp, touched, now_ms);
            }
            FromLearner::Revalidate {
                session,
                timeout_ms,
            } => {
                let origin = RevalidationOrigin::Learner(conn);
                self.validate_session(origin, session, timeout_ms, owner);
            }
            FromLearner::Request { op, .. } if op == OpCode::SYNC => {
                self.hold_sync(SyncOrigin::Learner(conn))?;
            }
            FromLearner::Request {
                session,
                cxid,
                op,
                body,
                auth,
            } => {
                let request = Request {
                    session,
                    xid: cxid,
                    op,
                    body,
                    auth,
                };
                self.measurements.learner_writes += 1;
                self.propose(&request, owner)?;
            }
            FromLearner::Zab(_) => {}
        }
        Ok(())
    }

    /// Relays an observer's message to the leader, for which the observer's clients are this
    /// member's own. Source: `ObserverMaster.java`, `FollowerZooKeeperServer.java`
    /// processObserverRequest.
    fn relay_to_leader(&mut self, conn: LearnerConn, message: FromLearner) {
        match message {
            FromLearner::Ping { stamp, touched } => {
                self.sessions.observer_sessions.report(conn, stamp, touched);
                self.report_observer_activity();
            }
            FromLearner::Revalidate {
                session,
                timeout_ms,
            } => self.forward_revalidation(RevalidationOrigin::Learner(conn), session, timeout_ms),
            FromLearner::Request {
                session,
                op,
                ref body,
                ..
            } => {
                match op {
                    OpCode::SYNC => {
                        let origin = SyncOrigin::Learner(conn);
                        self.sessions.forwarded_syncs.push_back(origin);
                    }
                    OpCode::CREATE_SESSION => {
                        self.sessions.session_observers.insert(session, conn);
                        if let Ok(timeout_ms) = Reader::new(body).int() {
                            self.sessions
                                .observer_sessions
                                .add_session(conn, session, timeout_ms);
                        }
                    }
                    // Sent before the session moved. The leader can't detect that, and would
                    // process this request after newer ones of the same client.
                    _ if self.has_moved_from(session, conn) => return,
                    _ => {}
                }
                if let Some(link) = self.link() {
                    METRICS.skip_learner_request_to_next_processor_count.add(1);
                    link.queue(message);
                }
            }
            FromLearner::Zab(_) => {}
        }
    }

    /// Whether the session has moved from this observer to another one or to this member. A session
    /// that is not known here has not moved.
    fn has_moved_from(&self, session: SessionId, conn: LearnerConn) -> bool {
        match self.sessions.session_observers.get(&session) {
            Some(observer) => *observer != conn,
            None => self.service.has_session(session),
        }
    }

    /// Processes a message of the leader that does not concern the consensus.
    pub(super) fn process_leader_message(&mut self, message: FromLeader) -> Result<(), NodeError> {
        match message {
            FromLeader::Revalidated { session, valid } => {
                // The transaction that created the session may be committed, but not applied yet.
                self.flush()?;
                self.finish_forwarded_revalidation(session, valid);
            }
            FromLeader::Sync => {
                // Everything that was committed before the sync must be applied before the answer.
                self.flush()?;
                if let Some(origin) = self.sessions.forwarded_syncs.pop_front() {
                    self.answer_sync(origin);
                }
            }
            FromLeader::SessionMoved { session } => self.disconnect_moved_session(session),
            FromLeader::Zab(_) => {}
        }
        Ok(())
    }

    /// Answers the leader's ping with the sessions that were active.
    pub(super) fn answer_ping(&mut self, stamp: i64) {
        let active = self.take_active_sessions();
        self.sessions.observer_sessions.note_ping(stamp);
        self.report_to_leader(active);
    }

    /// Passes on an observer's report immediately, so that the leader learns of these sessions as
    /// early as of this member's own.
    fn report_observer_activity(&mut self) {
        self.report_to_leader(Vec::new());
    }

    fn report_to_leader(&mut self, mut touched: Vec<(SessionId, i32)>) {
        let (stamp, relayed) = self.sessions.observer_sessions.take_report();
        touched.extend(relayed);
        touched.extend(self.low_disk_mark());
        if let Some(link) = self.link() {
            link.queue(FromLearner::Ping { stamp, touched });
        }
    }

    /// Removes a disconnected learner. Session activity that it has not reported is lost.
    pub(super) fn remove_learner(&mut self, conn: LearnerConn) {
        self.measurements.remove_learner(conn);
        self.storage.low_disks.learners.remove(&conn);
        let Some(member) = self.sessions.learners.remove(&conn) else {
            return;
        };
        if self.link().is_some() {
            self.sessions.observer_sessions.remove_observer(conn);
        } else {
            let now_ms = self.now_ms();
            self.sessions.tracker.note_lost_member(member, now_ms);
        }
    }

    /// Whether this server orders transactions: it is a serving leader or a standalone server.
    pub(super) fn orders_transactions(&self) -> bool {
        match &self.mode {
            Mode::Standalone(_) => true,
            Mode::Member(member) => member.zab.state() == ZabState::Leading { serving: true },
        }
    }

    fn learner_id(&self, conn: LearnerConn) -> Option<ServerId> {
        let zab = self.zab()?;
        zab.learner_id(conn)
    }

    pub(super) fn send_to_learner(&self, conn: LearnerConn, message: FromLeader) {
        if let Some(peers) = self.peers() {
            peers.learners.queue(conn, ToLearner::Message(message));
        }
    }

    /// Turns a request into a transaction and proposes it. Queues a closeSession instead.
    pub(super) fn propose(&mut self, request: &Request, owner: ServerId) -> Result<(), NodeError> {
        if !self.orders_transactions() {
            // This member is no longer the leader, so the request's connection is being closed.
            return Ok(());
        }
        if request.op == OpCode::CLOSE_SESSION {
            return self.request_session_close(request, owner);
        }
        self.propose_now(request, owner)
    }

    pub(super) fn propose_now(
        &mut self,
        request: &Request,
        owner: ServerId,
    ) -> Result<(), NodeError> {
        let Some(zxid) = self.next_zxid()? else {
            return Ok(());
        };
        if request.op == OpCode::RECONFIG
            && let Some(view) = self.ensemble_view()
        {
            self.writes.preparer.set_ensemble(view);
        }
        let sample = sample(Site::Prepare);
        let close_started = (request.op == OpCode::CLOSE_SESSION).then(Instant::now);
        let check = self.check_session(request, owner);
        let entry = self.writes.preparer.prepare(
            &self.service.database.read(),
            request,
            check,
            zxid,
            self.clock.wall(),
        );
        self.sessions
            .close_queue
            .note_proposed(request, owner, &entry);
        count_exceeded_quota(request, &entry.txn);
        if let Some(started) = close_started {
            METRICS.close_session_prep_time.add_ms_since(started);
        }
        let Some(sample) = sample else {
            return self.propose_entry(entry);
        };
        METRICS.prep_process_time.add_elapsed_ms(sample);
        let prepared = Instant::now();
        self.propose_entry(entry)?;
        METRICS
            .proposal_process_time
            .add_sample(sample, ms(prepared.elapsed()));
        Ok(())
    }

    /// The position of the next proposal. `None` if the epoch has none left: then this leader steps
    /// down.
    pub(super) fn next_zxid(&mut self) -> Result<Option<Zxid>, NodeError> {
        let zxid = match &self.mode {
            Mode::Standalone(alone) => Some(alone.next_zxid()),
            Mode::Member(member) => member.zab.next_zxid(),
        };
        if zxid.is_none() {
            let reason = "the epoch's counter is used up (ZOOKEEPER-1277)";
            self.step(Input::StepDown { reason })?;
        }
        Ok(zxid)
    }

    /// Proposes a transaction that was prepared for [`Engine::next_zxid`].
    pub(super) fn propose_entry(&mut self, entry: TxnEntry) -> Result<(), NodeError> {
        let zxid = entry.header.zxid;
        let payload = self.writes.encoder.encode(&entry);
        self.writes.proposed.push_back(entry);
        self.step(Input::Propose {
            entry: Entry { zxid, payload },
        })
    }

    fn check_session(&mut self, request: &Request, owner: ServerId) -> SessionCheck {
        match request.op {
            OpCode::CREATE_SESSION => {
                // `Preparer` refuses a malformed timeout.
                if let Ok(timeout_ms) = Reader::new(&request.body).int() {
                    let now_ms = self.now_ms();
                    let tracker = &mut self.sessions.tracker;
                    tracker.add(request.session, timeout_ms, now_ms);
                    tracker.set_owner(request.session, owner);
                }
                SessionCheck::Ok
            }
            // A closing session would fail the check. Containers are deleted by the server itself.
            OpCode::CLOSE_SESSION | OpCode::DELETE_CONTAINER => SessionCheck::Ok,
            _ => match &mut self.sessions.local {
                Some(local) if !self.sessions.tracker.contains(request.session) => {
                    local.check(request.session, owner, self.me)
                }
                _ => self.sessions.tracker.check(request.session, owner),
            },
        }
    }

    /// Answers a sync when everything that was proposed before it is applied, and nothing later.
    fn hold_sync(&mut self, origin: SyncOrigin) -> Result<(), NodeError> {
        let awaited = match &self.mode {
            Mode::Standalone(alone) => (!alone.is_idle()).then(|| alone.last_proposed()),
            Mode::Member(member) => {
                let history = member.zab.history();
                (!history.pending().is_empty()).then(|| history.end())
            }
        };
        if let Some(proposed) = awaited {
            self.sessions.held_syncs.push_back((proposed, origin));
        } else {
            self.flush()?;
            self.answer_sync(origin);
        }
        Ok(())
    }

    /// Whether a sync waits for the transaction at `zxid`.
    pub(super) fn has_sync_after(&self, zxid: Zxid) -> bool {
        let first = self.sessions.held_syncs.front();
        first.is_some_and(|(proposed, _)| *proposed <= zxid)
    }

    fn answer_sync(&mut self, origin: SyncOrigin) {
        match origin {
            SyncOrigin::Client { conn, number, .. } => self.service.complete_sync(conn, number),
            SyncOrigin::Learner(conn) => self.send_to_learner(conn, FromLeader::Sync),
            SyncOrigin::LargeWrite(_) => {}
            SyncOrigin::Lease { sent_ms } => self.sessions.lease.confirm(sent_ms),
            SyncOrigin::Archiver(done) => _ = done.send(()),
            SyncOrigin::Password(unchecked) => self.finish_password_check(&unchecked),
        }
    }

    /// Answers the syncs that wait for transactions up to `applied`.
    pub(super) fn answer_syncs(&mut self, applied: Zxid) {
        while let Some((_, origin)) = self
            .sessions
            .held_syncs
            .pop_front_if(|(zxid, _)| *zxid <= applied)
        {
            self.answer_sync(origin);
        }
    }

    /// Tracks the sessions that committed transactions create, and removes those that they close.
    pub(super) fn update_sessions(&mut self) {
        let now_ms = self.now_ms();
        let orders_transactions = self.orders_transactions();
        for entry in &self.writes.deliveries {
            let session = entry.header.client_id;
            self.sessions.close_queue.note_applied(entry);
            match &entry.txn {
                Txn::CreateSession { timeout_ms } => {
                    if orders_transactions {
                        self.sessions.tracker.add(session, *timeout_ms, now_ms);
                    }
                    if let Some(local) = &mut self.sessions.local {
                        local.remove(session);
                    }
                }
                Txn::CloseSession { .. } => {
                    if orders_transactions && entry.header.cxid == Xid(0) {
                        self.service.record_expired_session(session);
                    }
                    self.sessions.observer_sessions.remove_session(session);
                    if self.sessions.session_observers.remove(&session).is_some() {
                        self.sessions.session_observers.shrink_if_sparse();
                    }
                    self.sessions.tracker.remove(session);
                    if self.sessions.held_revalidations.contains_key(&session) {
                        self.sessions.newly_closed.push(session);
                    }
                }
                _ => {}
            }
        }
    }

    /// Starts to track all sessions. Each gets its full timeout from the time when the previous
    /// leader has certainly stopped answering clients.
    pub(super) fn track_all_sessions(&mut self) {
        let active_ms = match &self.mode {
            Mode::Standalone(_) => self.now_ms(),
            Mode::Member(_) => self.now_ms() + self.sessions.lease.length_ms(),
        };
        let mut tracker = SessionTracker::new(self.sessions.tick_ms);
        for (session, timeout_ms) in self.service.database.read().sessions().iter() {
            tracker.add(*session, *timeout_ms, active_ms);
        }
        self.sessions.tracker = tracker;
    }

    pub(super) fn clear_sessions(&mut self) {
        self.sessions.tracker = SessionTracker::new(self.sessions.tick_ms);
        if let Some(local) = &mut self.sessions.local {
            local.clear();
        }
        self.update_local_session_count();
        self.sessions.held_revalidations.clear();
        self.sessions.newly_closed.clear();
        self.sessions.forwarded_revalidations.clear();
        self.sessions.forwarded_syncs.clear();
        self.sessions.observer_sessions = ObserverSessions::default();
        self.sessions.session_observers.clear();
        self.sessions.learners.clear();
        self.storage.low_disks.learners.clear();
        self.sessions.close_queue = CloseQueue::default();
        self.sessions.held_syncs.clear();
    }
}
