//! Registers connections, opens their sessions and removes them. Source: `ZooKeeperServer.java`
//! processConnectRequest, reopenSession and finishSessionInit.

use crate::admission::{Cause, Stage};
use crate::audit::{Event, Login, Outcome};
use crate::connection::{
    Barrier, ClientPort, CloseReason, ConnState, Connection, Phase, Queued, Standing,
};
use crate::consensus::WriteRequest;
use crate::frontend::Frontend;
use crate::login::is_authenticated;
use crate::measurements::record_stale;
use crate::serving::Serving;
use bytes::Bytes;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;
use zk_metrics::METRICS;
use zk_protocol::client::OpCode;
use zk_protocol::client::connect::{ConnectRequest, ConnectResponse};
use zk_protocol::client::reply::Frame;
use zk_protocol::ids::{ConnId, SessionId, Zxid};
use zk_protocol::jute::{Reader, Record};
use zk_protocol::tenant::Principal;
use zk_protocol::txn::{Request, Resumption};
use zk_tree::prepare::ENDING_TIMEOUT_MS;
use zk_tree::sessions::{Password, SessionPasswords};

impl Frontend {
    /// Registers a connection.
    ///
    /// # Errors
    /// [`CloseReason::TooManyConnections`] where maxCnxns or maxClientCnxns is reached.
    pub fn accept(
        &self,
        peer: SocketAddr,
        port: ClientPort,
    ) -> Result<Arc<Connection>, CloseReason> {
        self.admission.accept(&self.connections, peer, port)
    }

    /// Removes a connection whose task ends, except for its watches.
    pub(crate) fn remove_connection(&self, connection: &Arc<Connection>) {
        let shares = &self.admission.shares;
        let db = shares.is_shared().then(|| self.replica.read());
        let mut state = connection.lock();
        state.abort(CloseReason::ClientGone);
        let orphans = self.admission.orphaned_writes.add(&state).into_iter();
        let syncs = orphans.chain(state.queue.take_parts()).map(|permit| WriteRequest {
            permit: Some(permit),
            ..state.barrier_sync(connection.id)
        });
        let syncs = syncs.collect();
        if let Some(db) = db {
            shares.remove(connection, &state, &db);
        }
        self.charge_abandoned_work(connection, &state);
        record_stale(&state.queue);
        let unanswered = state.queue.take_all();
        let (session, timeout_ms) = (state.session.id, state.session.timeout_ms);
        let author = connection.audit_author(&state);
        drop(state);
        self.admission.finish(&unanswered);
        for request in unanswered.into_iter().filter_map(Queued::into_audited) {
            self.audit.record_write(&request, &author, None);
        }
        self.connections.lock().remove(connection, session, timeout_ms);
        self.submit(syncs);
    }

    /// Counts what a client without a login leaves behind as failed logins, because nothing else limits
    /// it: a session that no share counts, and requests that the audit log must record in full.
    fn charge_abandoned_work(&self, connection: &Connection, state: &ConnState) {
        use CloseReason::{NotServing, SessionClosed, SessionExpired};
        if state.session.id == SessionId(0) || state.close_reason() == Some(NotServing) {
            return;
        }
        // A resumed session existed anyway. Counting it would slow down the recovery from an outage.
        let leaves_session = !state.session.is_resumed
            && !matches!(state.close_reason(), Some(SessionClosed | SessionExpired))
            && (state.standing == Standing::Newcomer
                || !is_authenticated(state, &self.config.auth));
        let mut failures = usize::from(leaves_session);
        if self.audit.log().is_enabled()
            && Principal::of(state.identities.all()) == Principal::Anonymous
        {
            let writes = state.queue.submitted();
            failures += writes
                .filter(|(_, request)| matches!(request.op, OpCode::SET_ACL | OpCode::RECONFIG))
                .count();
        }
        for _ in 0..failures {
            self.logins.limit.charge(connection.peer.ip());
        }
    }

    /// Whether this member serves, and has applied every transaction that the client of this connect
    /// request has seen. Otherwise [`Frontend::connect`] refuses the request now, but may accept it
    /// soon.
    pub(crate) fn is_ready_for(&self, packet: &[u8]) -> bool {
        let Ok(request) = ConnectRequest::read(&mut Reader::new(packet)) else {
            // Waiting does not help an invalid request.
            return true;
        };
        self.serving_with_contact().is_some() && request.last_zxid_seen <= self.replica.applied()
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

    /// Starts to create or resume the client's session, or refuses the client. The session opens
    /// once the ensemble has answered; on a read-only server, at once.
    fn process_connect_request(&self, connection: &Arc<Connection>, request: &ConnectRequest) {
        // A client relies on its session after a connect response, as after any other reply.
        let Some(serving) = self.serving_with_contact() else {
            METRICS.cnxn_closed_without_zk_server_running.add(1);
            connection.close(CloseReason::NotServing);
            return;
        };
        let is_new = request.session.0 == 0;
        let is_read_only = serving == Serving::ReadOnly;
        if is_read_only && request.read_only != Some(true) {
            connection.close(CloseReason::NotServing);
            return;
        }
        METRICS.connection_request_count.add(1);
        METRICS.connection_revalidate_count.add((!is_new).into());
        let given_password = Password::try_from(&request.passwd[..]).ok();

        let db = self.replica.read();
        let session = if is_new { self.session_ids.next(&db) } else { request.session };
        let last_processed = db.last_processed();
        let is_known =
            db.sessions().get(&session).is_some_and(|timeout_ms| *timeout_ms != ENDING_TIMEOUT_MS);
        let passwords = SessionPasswords::of(&db);
        let is_accepted = given_password.is_some_and(|given| passwords.accepts(session, &given));
        drop(db);

        if request.last_zxid_seen > last_processed {
            tracing::info!(peer = %connection.peer, seen = %request.last_zxid_seen, ours = %last_processed,
                "refusing a client that has seen a newer zxid than this server; it must try another server");
            connection.close(CloseReason::ZxidAhead);
            return;
        }
        if is_known
            && let Some(cause) = self.admission.lockouts.cause(session, Instant::now())
            && (cause != Cause::NoLogin || self.admission.shares.is_shared())
        {
            let (problem, reason) = match cause {
                Cause::Watches => {
                    ("the client's watches have exceeded a limit", CloseReason::WatchesFull)
                }
                Cause::NoLogin => {
                    ("the client has resumed its session without a login", CloseReason::AuthFailed)
                }
            };
            tracing::warn!(peer = %connection.peer, %session,
                "refusing a client: {problem} for a whole session timeout, so this member lets the session expire");
            connection.close(reason);
            return;
        }

        let timeout_ms = request
            .timeout_ms
            .max(self.client_config().min_session_timeout_ms)
            .min(self.client_config().max_session_timeout_ms);
        {
            let mut state = connection.lock();
            // If the member has stopped serving since the first check, the task repeats the request.
            if state.phase != Phase::New || self.serving() != Some(serving) {
                return;
            }
            state.phase = Phase::Opening;
            self.admission.shares.set_stage(connection, Stage::WaitsForServer);
            state.session.is_resumed = !is_new;
            state.stats.received += 1;
            state.session.id = session;
            state.session.timeout_ms = timeout_ms;
            state.session.requested_timeout_ms = request.timeout_ms;
            state.session.supports_read_only = request.read_only.is_some();
        }

        if !is_new && !(is_accepted && (is_known || is_read_only)) {
            // This member may not know yet how the password was made: then it does not know the
            // session either, or the ensemble has changed to passwords for Apache's servers.
            match given_password {
                // Without a leader, it cannot find out. Another member can.
                Some(_) if is_read_only => connection.close(CloseReason::NotServing),
                Some(_) => {
                    self.consensus.revalidate(connection.id, session, timeout_ms, given_password)
                }
                None => self.refuse_password(connection, session),
            }
            return;
        }
        if !self.bind(connection, session) {
            return;
        }
        if is_read_only {
            // The session may have begun after this member's last contact with a leader.
            self.complete_revalidation(connection.id, session, Resumption::Unmarked);
        } else if is_new {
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
            self.consensus.revalidate(connection.id, session, timeout_ms, None);
        }
    }

    /// Assigns the session to the connection, and closes the session's previous connection. Returns
    /// false if the connection was closed, or if the loss of the leader has interrupted it.
    fn bind(&self, connection: &Arc<Connection>, session: SessionId) -> bool {
        let older = {
            let mut registry = self.connections.lock();
            if self.serving().is_none() || connection.lock().phase != Phase::Opening {
                return false;
            }
            registry.bind(session, connection)
        };
        if let Some(older) = older.filter(|older| older.id != connection.id) {
            older.close(CloseReason::SessionMoved);
        }
        true
    }

    /// Checks the password that a client has given for its session. Refuses the client, or continues
    /// with the revalidation.
    pub fn check_password(&self, conn: ConnId, session: SessionId, given: &Password) {
        let is_accepted = SessionPasswords::of(&self.replica.read()).accepts(session, given);
        let Some(connection) = self.connections.get(conn) else {
            return;
        };
        if !is_accepted {
            self.refuse_password(&connection, session);
        } else if self.bind(&connection, session) {
            let timeout_ms = connection.lock().session.timeout_ms;
            self.consensus.revalidate(conn, session, timeout_ms, None);
        }
    }

    /// Refuses a client that has given a wrong session password, and counts a failed login. The
    /// client gets the reply for an expired session.
    fn refuse_password(&self, connection: &Connection, session: SessionId) {
        self.stats.count_wrong_password();
        self.logins.limit.charge(connection.peer.ip());
        let login = Login::new("session", Outcome::Failure("wrong password".to_owned()));
        self.audit.record_login(login, || connection.audit_event(&connection.lock()));
        tracing::warn!(peer = %connection.peer, %session, in_total = self.stats.wrong_passwords(),
                "refusing a client: wrong password for its session");
        self.complete_revalidation(connection.id, session, Resumption::Refused);
    }

    /// Opens or refuses the session, as the leader has answered `Consensus::revalidate`. Ignores an answer
    /// for which the connection no longer waits.
    pub fn complete_revalidation(&self, conn: ConnId, session: SessionId, answer: Resumption) {
        let valid = answer != Resumption::Refused;
        let (created_with_ms, password) = {
            let db = self.replica.read();
            let created_with_ms = db.sessions().get(&session).copied();
            (created_with_ms, SessionPasswords::of(&db).password(session))
        };
        let connection = {
            let registry = self.connections.lock();
            // The answer may belong to an attempt that the loss of the leader has interrupted.
            let is_bound = registry.by_session(session).is_some_and(|owner| owner.id == conn);
            if valid && !is_bound {
                return;
            }
            registry.get(conn).cloned()
        };
        let Some(connection) = connection else {
            return;
        };
        {
            let mut state = connection.lock();
            if state.phase != Phase::Opening || state.session.id != session {
                return;
            }
            if valid {
                // The next leader knows only the session's first timeout, and must not expire it
                // earlier than the client expects. Java grants a longer timeout all the same.
                if let Some(created_with_ms) = created_with_ms {
                    state.session.timeout_ms = state.session.timeout_ms.min(created_with_ms);
                }
                (state.queue.barrier, state.session.marker) = match answer {
                    Resumption::Behind(marker) if marker > self.replica.applied() => {
                        (Barrier::Marker, marker)
                    }
                    Resumption::Behind(marker) | Resumption::Fenced(marker) => {
                        (Barrier::Passed, marker)
                    }
                    _ if state.session.is_resumed => (Barrier::Sync, Zxid::ZERO),
                    _ => (Barrier::Passed, Zxid::ZERO),
                };
                self.open_session(&connection, &mut state, password);
            } else {
                self.refuse_session(&mut state);
            }
        }
        connection.wake();
    }

    /// Confirms the session to the client. From here on, requests are served.
    pub(crate) fn open_session(
        &self,
        connection: &Connection,
        state: &mut ConnState,
        passwd: Password,
    ) {
        let is_read_only = self.serving() == Some(Serving::ReadOnly);
        let response = ConnectResponse {
            protocol_version: 0,
            timeout_ms: state.session.timeout_ms,
            session: state.session.id,
            passwd,
            read_only: state.session.supports_read_only.then_some(is_read_only),
        };
        state.phase = Phase::Open;
        state.session.opened_at = Instant::now();
        self.admission.shares.set_stage(connection, Stage::WaitsForClient(state.session.opened_at));
        if state.session.is_resumed
            && state.standing == Standing::Newcomer
            && !is_authenticated(state, &self.config.auth)
        {
            let (session, lockouts) = (&state.session, &self.admission.lockouts);
            lockouts.add_failure(session.id, Cause::NoLogin, session.timeout(), session.opened_at);
        }
        state.stats.last_op = "SESS";
        if !state.session.is_resumed {
            self.audit.record_session(|| Event {
                operation: "createSession",
                ..connection.audit_event(state)
            });
        }
        connection.mark_active(state.session.opened_at);
        if self.needs_leases() {
            // Now, so that the lease arrives while the response is on its way.
            self.request_lease(connection, state, connection.accepted_at);
        }
        respond(state, &response);
    }

    /// Reports to the client that its session has expired.
    pub(crate) fn refuse_session(&self, state: &mut ConnState) {
        let is_read_only = self.serving() == Some(Serving::ReadOnly);
        let response = ConnectResponse {
            protocol_version: 0,
            timeout_ms: 0,
            session: SessionId(0),
            passwd: [0; 16],
            read_only: state.session.supports_read_only.then_some(is_read_only),
        };
        respond(state, &response);
        state.close(CloseReason::SessionExpired);
    }
}

/// Appends the connect response to the connection's output.
fn respond(state: &mut ConnState, response: &ConnectResponse) {
    let out = &mut state.output.buffer;
    let frame = Frame::begin(out);
    response.write(out);
    frame.end(out);
    state.output.packets += 1;
}
