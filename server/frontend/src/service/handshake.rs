//! Registers connections, opens their sessions and removes them. Source: `ZooKeeperServer.java`
//! processConnectRequest, reopenSession and finishSessionInit.

use super::connection::{CloseReason, ConnState, Connection, Phase};
use super::measurements::record_stale;
use super::serve::WATCHES_AT_ONCE;
use super::status::Serving;
use super::{Service, WriteRequest};
use crate::audit::{Event, Login, Outcome};
use bytes::Bytes;
use parking_lot::MutexGuard;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;
use zk_metrics::METRICS;
use zk_protocol::client::OpCode;
use zk_protocol::client::connect::{ConnectRequest, ConnectResponse};
use zk_protocol::client::reply::Frame;
use zk_protocol::ids::{ConnId, SessionId};
use zk_protocol::jute::{Reader, Record};
use zk_protocol::txn::Request;
use zk_tree::prepare::ENDING_TIMEOUT_MS;
use zk_tree::sessions::{Password, SessionPasswords};

impl Service {
    /// Registers a connection.
    ///
    /// # Errors
    /// [`CloseReason::TooManyConnections`] where maxCnxns or maxClientCnxns is reached.
    pub fn accept(&self, peer: SocketAddr) -> Result<Arc<Connection>, CloseReason> {
        let mut registry = self.registry.lock();
        let (total_max, address_max) =
            (self.settings.client.max_cnxns, self.settings.client.max_client_cnxns);
        let is_full = total_max > 0 && registry.len() >= total_max as usize;
        if is_full || (address_max > 0 && registry.count_of_address(peer.ip()) >= address_max) {
            // Logging can block, and every write needs the registry.
            drop(registry);
            let should_log = |limit| self.connection_limit_log.allows_now(peer.ip(), limit);
            if is_full && should_log("maxCnxns") {
                tracing::error!(%peer, maxCnxns = total_max, "refusing a client: too many connections");
            } else if !is_full && should_log("maxClientCnxns") {
                tracing::warn!(%peer, maxClientCnxns = address_max,
                    "refusing a client: too many connections from its address");
            }
            METRICS.connection_rejected.add(1);
            return Err(CloseReason::TooManyConnections);
        }
        let connection = Connection::new(registry.next_id(), peer, &self.memory);
        let connection = Arc::new(connection);
        registry.insert(Arc::clone(&connection));
        Ok(connection)
    }

    /// Removes a connection whose task ends.
    pub fn remove_connection(&self, connection: &Arc<Connection>) {
        let (session, timeout_ms, queued, sync) = {
            let mut state = connection.state.lock();
            state.close(CloseReason::ClientGone);
            (state.queued_bytes, state.queued_read_cost) = (0, 0);
            state.clear_buffers();
            (state.long_read_permit, state.large_write_permit) = (None, None);
            let sync = self.orphaned_writes.add(&state).map(|permit| WriteRequest {
                permit: Some(permit),
                ..state.barrier_sync(connection.id)
            });
            let queued = std::mem::take(&mut state.queue);
            (state.session, state.timeout_ms, queued, sync)
        };
        let mut queued = Vec::from(queued);
        record_stale(&queued);
        self.record_unfinished(connection, &mut queued);
        self.request_throttle.remove(connection);
        self.note_finished(&queued);
        if connection.is_admitted.load(Ordering::Acquire) {
            self.request_throttle.wake(self.stats.outstanding());
        }
        let mut registry = self.registry.lock();
        registry.remove(connection, session, timeout_ms);
        drop(registry);
        self.submit(Vec::from_iter(sync));
        self.remove_watches(connection.id);
    }

    fn remove_watches(&self, conn: ConnId) {
        let started = Instant::now();
        let has_watches = self.watches.lock().has_any(conn);
        METRICS.add_dead_watcher_stall_time.add_ms_since(started);
        if !has_watches {
            return;
        }
        METRICS.dead_watchers_queued.add(1);
        let mut has_more = true;
        while has_more {
            let mut watches = self.watches.lock();
            has_more = watches.remove_some(conn, WATCHES_AT_ONCE);
            // A thread that applies transactions may wait for this lock while it holds the
            // database's write lock, so it gets the lock first.
            MutexGuard::unlock_fair(watches);
        }
        METRICS.dead_watchers_cleared.add(1);
        METRICS.dead_watchers_cleaner_latency.add_ms_since(started);
    }

    /// Whether this member serves, and has applied every transaction that the client of this connect
    /// request has seen. Otherwise [`Service::connect`] refuses the request now, but may accept it
    /// soon.
    pub fn is_ready_for(&self, packet: &[u8]) -> bool {
        let Ok(request) = ConnectRequest::read(&mut Reader::new(packet)) else {
            // Waiting does not help an invalid request.
            return true;
        };
        self.serving_with_lease().is_some() && request.last_zxid_seen <= self.applied()
    }

    /// A client relies on its session after a connect response, as after any other reply.
    fn serving_with_lease(&self) -> Option<Serving> {
        self.serving().filter(|_| Instant::now() < self.answer_deadline())
    }

    /// Processes the connection's first packet. Call it again whenever the phase is
    /// `New` afterwards: the member has lost its leader before the session was open.
    pub fn connect(&self, connection: &Arc<Connection>, packet: &[u8]) {
        match ConnectRequest::read(&mut Reader::new(packet)) {
            Ok(request) => self.process_connect_request(connection, &request),
            Err(error) => {
                tracing::warn!(peer = %connection.peer, %error, "closing a connection: its first packet is not a connect request");
                connection.close(CloseReason::BadPacket);
            }
        }
    }

    fn take_session_tokens(&self, request: &ConnectRequest) -> bool {
        let now_ms = i64::try_from(self.started.elapsed().as_millis()).unwrap_or(i64::MAX);
        let new = request.session.0 == 0;
        let mut throttle = self.connection_throttle.lock();
        METRICS.connection_token_deficit.add(throttle.used_tokens().into());
        throttle.try_admit(new, now_ms)
    }

    fn process_connect_request(&self, connection: &Arc<Connection>, request: &ConnectRequest) {
        let Some(serving) = self.serving_with_lease() else {
            METRICS.cnxn_closed_without_zk_server_running.add(1);
            connection.close(CloseReason::NotServing);
            return;
        };
        // Source: ZooKeeperServer.java processConnectRequest checks this first.
        if !self.take_session_tokens(request) {
            tracing::debug!(peer = %connection.peer, "closing a connection: connection_throttle_tokens are used up");
            METRICS.connection_rejected.add(1);
            connection.close(CloseReason::RateLimited);
            return;
        }
        let read_only = serving == Serving::ReadOnly;
        if read_only && request.read_only != Some(true) {
            connection.close(CloseReason::NotServing);
            return;
        }
        let new = request.session.0 == 0;
        METRICS.connection_request_count.add(1);
        METRICS.connection_revalidate_count.add((!new).into());
        let given = Password::try_from(&request.passwd[..]).ok();
        let (last_processed, session, known, accepted) = {
            let db = self.database.read();
            let session = if new { self.new_session_id(&db) } else { request.session };
            let passwords = SessionPasswords::of(&db);
            (
                db.last_processed(),
                session,
                db.sessions()
                    .get(&session)
                    .is_some_and(|timeout_ms| *timeout_ms != ENDING_TIMEOUT_MS),
                given.is_some_and(|given| passwords.accepts(session, &given)),
            )
        };
        if request.last_zxid_seen > last_processed {
            tracing::info!(peer = %connection.peer, seen = %request.last_zxid_seen, ours = %last_processed,
                "refusing a client that has seen a newer zxid than this server; it must try another server");
            connection.close(CloseReason::ZxidAhead);
            return;
        }
        let timeout_ms = request
            .timeout_ms
            .max(self.settings.client.min_session_timeout_ms)
            .min(self.settings.client.max_session_timeout_ms);
        {
            let mut state = connection.state.lock();
            // If the member has stopped serving since the first check, the task repeats the request.
            if state.phase != Phase::New || self.serving() != Some(serving) {
                return;
            }
            state.phase = Phase::Opening;
            state.info.received += 1;
            state.session = session;
            state.has_passed_barrier = new;
            state.timeout_ms = timeout_ms;
            state.supports_read_only = request.read_only.is_some();
        }
        if !new && !(accepted && (known || read_only)) {
            // This member may not know yet how the password was made: then it does not know the
            // session either, or the ensemble has changed to passwords for Apache's servers.
            match given {
                // Without a leader, it cannot find out. Another member can.
                Some(_) if read_only => connection.close(CloseReason::NotServing),
                Some(_) => self.revalidate(connection, session, timeout_ms, given),
                None => self.refuse_password(connection, session),
            }
            return;
        }
        if !self.bind(connection, session) {
            return;
        }
        if read_only {
            // The session may have begun after this member's last contact with a leader.
            self.finish_revalidation(connection.id, session, true);
        } else if new {
            let request = WriteRequest {
                conn: connection.id,
                number: 0,
                request: Request::internal(
                    session,
                    OpCode::CREATE_SESSION,
                    Bytes::copy_from_slice(&timeout_ms.to_be_bytes()),
                ),
                permit: None,
            };
            self.submit(vec![request]);
        } else {
            self.revalidate(connection, session, timeout_ms, None);
        }
    }

    fn revalidate(
        &self,
        connection: &Connection,
        session: SessionId,
        timeout_ms: i32,
        unchecked: Option<Password>,
    ) {
        match self.consensus() {
            Some(consensus) => {
                consensus.revalidate(connection.id, session, timeout_ms, unchecked);
            }
            None => connection.close(CloseReason::NotServing),
        }
    }

    /// Assigns the session to the connection, and closes the session's previous connection. Returns
    /// false if the connection was closed, or if [`Service::stop_serving`] has interrupted it.
    fn bind(&self, connection: &Arc<Connection>, session: SessionId) -> bool {
        let older = {
            let mut registry = self.registry.lock();
            if registry.serving.is_none() || connection.state.lock().phase != Phase::Opening {
                return false;
            }
            registry.bind(session, connection)
        };
        if let Some(older) = older.filter(|older| older.id != connection.id) {
            older.close(CloseReason::SessionMoved);
        }
        true
    }

    /// Checks the password that a client has given for its session. Returns whether to go on with the
    /// revalidation. Refuses the client if the password is wrong.
    pub fn check_password(&self, conn: ConnId, session: SessionId, given: &Password) -> bool {
        let accepted = SessionPasswords::of(&self.database.read()).accepts(session, given);
        let connection = self.registry.lock().get(conn).cloned();
        let Some(connection) = connection else {
            return false;
        };
        if !accepted {
            self.refuse_password(&connection, session);
            return false;
        }
        self.bind(&connection, session)
    }

    fn refuse_password(&self, connection: &Connection, session: SessionId) {
        self.stats.note_wrong_password();
        let login = Login::new("session", Outcome::Failure("wrong password".to_owned()));
        self.record_login(connection, &connection.state.lock(), login);
        if self.wrong_password_log.allows_now() {
            tracing::warn!(peer = %connection.peer, %session, in_total = self.stats.wrong_passwords(),
                "refusing a client: wrong password for its session");
        }
        self.finish_revalidation(connection.id, session, false);
    }

    pub fn submit(&self, requests: Vec<WriteRequest>) {
        if requests.is_empty() {
            return;
        }
        match self.consensus() {
            Some(consensus) => consensus.submit(requests),
            None => tracing::debug!("dropping requests: there is no ensemble yet"),
        }
    }

    pub(super) fn finish_revalidation(&self, conn: ConnId, session: SessionId, valid: bool) {
        let (created_with_ms, password) = {
            let db = self.database.read();
            let created_with_ms = db.sessions().get(&session).copied();
            (created_with_ms, SessionPasswords::of(&db).password(session))
        };
        let connection = {
            let registry = self.registry.lock();
            // The answer may belong to an attempt that `stop_serving` has interrupted.
            let is_bound = registry.by_session(session).is_some_and(|it| it.id == conn);
            registry.get(conn).filter(|_| is_bound || !valid).cloned()
        };
        let Some(connection) = connection else {
            return;
        };
        {
            let mut state = connection.state.lock();
            if state.phase != Phase::Opening || state.session != session {
                return;
            }
            if valid {
                // The next leader knows only the session's first timeout, and must not expire it
                // earlier than the client expects. Java grants a longer timeout all the same.
                state.timeout_ms = created_with_ms.map_or(state.timeout_ms, |created_with_ms| {
                    state.timeout_ms.min(created_with_ms)
                });
                self.open_session(&connection, &mut state, password);
            } else {
                self.refuse_session(&mut state);
            }
        }
        connection.wake();
    }

    /// Confirms the session to the client. From here on, requests are served.
    pub(super) fn open_session(
        &self,
        connection: &Connection,
        state: &mut ConnState,
        passwd: Password,
    ) {
        let read_only = self.serving() == Some(Serving::ReadOnly);
        let response = ConnectResponse {
            protocol_version: 0,
            timeout_ms: state.timeout_ms,
            session: state.session,
            passwd,
            read_only: state.supports_read_only.then_some(read_only),
        };
        state.phase = Phase::Open;
        state.opened_at = Instant::now();
        state.is_resumed = !state.has_passed_barrier;
        state.info.last_op = "SESS";
        // Always true for a new session.
        if state.has_passed_barrier {
            self.record_session(|| Event {
                operation: "createSession",
                ..connection.audit_event(state)
            });
        }
        connection.note_activity();
        state.respond(&response);
    }

    /// Reports to the client that its session has expired.
    pub(super) fn refuse_session(&self, state: &mut ConnState) {
        let read_only = self.serving() == Some(Serving::ReadOnly);
        let response = ConnectResponse {
            protocol_version: 0,
            timeout_ms: 0,
            session: SessionId(0),
            passwd: [0; 16],
            read_only: state.supports_read_only.then_some(read_only),
        };
        state.respond(&response);
        state.close(CloseReason::SessionExpired);
    }
}

impl ConnState {
    fn respond(&mut self, response: &ConnectResponse) {
        let frame = Frame::begin(&mut self.out);
        response.write(&mut self.out);
        frame.end(&mut self.out);
        self.out_packets += 1;
    }
}
