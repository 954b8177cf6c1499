//! One client: one session at a time, on one connection at a time.

use super::generator::{Action, Generator};
use super::{ENDED, RUNNING, Shared};
use crate::codec::{Context, decode, encode, fence_path};
use crate::history::{
    ApacheDefect, ClientHistory, Completion, Event, MicroOp, Nanos, OpResult, Operation, Register,
    Request, Response, SessionState, Violation,
};
use harness::keeper;
use harness::random::{self, Rng, RngExt as _};
use harness::wire::{Decoder, Encoder, code, create_mode, op, xid};
use harness::{Client, Connect, Outcome, PATIENCE, Reply, Session, request, wait_for};
use std::collections::{BTreeSet, VecDeque};
use std::io::{self, ErrorKind, Write};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread::sleep;
use std::time::{Duration, Instant};

/// Longer than the session timeout and the leader's delay in noticing it.
const OVERSLEEP_TICKS: u32 = 21;

/// A client.
pub(super) struct Worker {
    shared: Arc<Shared>,
    client: usize,
    random: Rng,
    generator: Generator,
    history: ClientHistory,
    session: Option<Session>,
    connection: Option<Client>,
    /// The index of the member that it is connected to.
    member: usize,
    /// The xid of the last request, on any connection.
    last_xid: i32,
    /// The connection's xids start again at 1 after this one.
    xid_max: i32,
    /// Whether the connection has Keeper's writing flags; `None` if it has read no flags.
    has_writing_flags: Option<bool>,
    /// When the connection's unanswered pings were sent.
    pings: VecDeque<Nanos>,
    /// The last zxid that the session has seen.
    last_zxid: i64,
    /// The number of replies and events received.
    received: u64,
    /// The paths of its watches.
    watches: BTreeSet<String>,
    /// Sessions that have ended, whose ephemeral nodes must be deleted.
    ended_sessions: Vec<i64>,
}

impl Worker {
    pub(super) fn new(shared: Arc<Shared>, client: usize) -> Self {
        Worker {
            random: random::for_part(shared.settings.seed, 1_000 + client as u64),
            shared,
            client,
            generator: Generator::new(client),
            history: ClientHistory::default(),
            session: None,
            connection: None,
            member: 0,
            last_xid: 0,
            xid_max: i32::MAX,
            has_writing_flags: None,
            pings: VecDeque::new(),
            last_zxid: 0,
            received: 0,
            watches: BTreeSet::new(),
            ended_sessions: Vec::new(),
        }
    }

    /// Invokes operations until the workload ends.
    pub(super) fn run(mut self) -> ClientHistory {
        while self.shared.phase() == RUNNING {
            if !self.ensure_connected() {
                continue;
            }
            if self.shared.take_due_pipeline() {
                let requests = self.generator.pipeline(&mut self.random, &self.shared);
                self.invoke(requests);
                continue;
            }
            match self.generator.next(&mut self.random, &self.shared) {
                Action::Invoke(requests) => self.invoke(requests),
                Action::InvokeAndReconnect(request) => {
                    self.connection = None;
                    if self.ensure_connected() {
                        self.invoke_without_reply(request);
                    }
                    continue;
                }
                Action::Reconnect => self.connection = None,
                Action::CloseSession(requests) => self.close_session(requests),
                Action::AbandonSession => self.end_session(SessionState::Abandoned),
                Action::Oversleep => self.oversleep(),
            }
            if self.random.chance(50) {
                sleep(self.shared.settings.until_burst());
            }
            sleep(Duration::from_micros(self.random.u64(0..=5_000)));
        }
        self.stay_idle();
        self.history
    }

    /// Proves with a write that the session is open, and keeps it open until the workload ends.
    fn stay_idle(&mut self) {
        let mut is_idle = false;
        while self.shared.phase() != ENDED {
            let has_expired = is_idle && self.session.is_none();
            if has_expired || !self.ensure_connected() {
                sleep(self.shared.settings.tick / 20);
            } else if is_idle {
                self.ping();
                sleep(self.shared.settings.tick);
            } else {
                self.invoke(vec![Request::Fence]);
                if self.connection.is_some()
                    && let Some(session) = &self.session
                {
                    is_idle = true;
                    self.shared.idle_sessions().insert(session.id);
                }
            }
        }
        if let Some(session) = self.session.take() {
            let state = (session.id, SessionState::Open);
            self.history.sessions.push(state);
        }
    }

    /// Connects to a random member if there is no connection. Tries once.
    fn ensure_connected(&mut self) -> bool {
        if self.connection.is_some() {
            return true;
        }
        let (member, address) = self.shared.pick_member(&mut self.random);
        self.member = member;
        let limit = self.shared.tenths(&mut self.random, 15, 75);
        let request = Connect {
            last_zxid: self.last_zxid,
            ..match &self.session {
                Some(session) => Connect::resume(session),
                None => Connect::new_session(self.shared.settings.session_timeout()),
            }
        };
        let sent_at = self.shared.now();
        match Client::connect_timeout(address, &request, limit) {
            Ok(connection) if connection.session.id == 0 => self.end_session(SessionState::Expired),
            Ok(mut connection) => {
                self.history.connections += 1;
                self.pings.clear();
                self.has_writing_flags = None;
                if self.shared.settings.has_apache {
                    // As Java's client does. Apache's server takes a write for the earlier one with its xid.
                    connection.last_xid = self.last_xid;
                } else {
                    self.xid_max = self.random.pick(&[1, 3, i32::MAX, i32::MAX]);
                }
                let session = connection.session.clone();
                self.connection = Some(connection);
                let is_new = self.session.as_ref() != Some(&session);
                if is_new && self.session.is_some() {
                    let id = session.id;
                    self.record_violation(format!("resumed a session, but got session {id:x}"));
                }
                self.session = Some(session);
                self.record_renewal(sent_at);
                self.invoke_first_requests(is_new);
                // Without its ephemeral node, the session may still be local, and promises less.
                if is_new && self.connection.is_none() && self.shared.settings.has_local_sessions {
                    self.end_session(SessionState::Abandoned);
                }
                if self.shared.settings.uses_extensions && self.random.bool() {
                    self.connection = self
                        .connection
                        .take()
                        .and_then(|connection| self.read_flags(connection).ok());
                }
            }
            Err(_) => sleep(self.shared.tenths(&mut self.random, 1, 4)),
        }
        self.connection.is_some()
    }

    fn read_flags(&mut self, mut connection: Client) -> io::Result<Client> {
        connection
            .send(op::GET_DATA, &Encoder::default().string(keeper::FLAGS_PATH).boolean(false).0)?;
        let reply = self.wait_for_reply(&mut connection)?;
        if matches!(reply.error, code::SESSION_EXPIRED | code::SESSION_MOVED) {
            return Err(io::Error::other("the session has ended or moved"));
        }
        let flags = keeper::has_writing_flags(&reply);
        self.has_writing_flags =
            Some(flags.inspect_err(|error| self.record_violation(error.to_string()))?);
        Ok(connection)
    }

    fn invoke_first_requests(&mut self, is_new_session: bool) {
        let mut requests = Vec::new();
        if !self.watches.is_empty() {
            requests.push(Request::SetWatches);
        }
        if is_new_session {
            requests.push(Request::CreateEphemeral);
        }
        if !self.ended_sessions.is_empty() {
            let fence = requests.len();
            requests.push(Request::Fence);
            let sessions = self.ended_sessions.drain(..);
            requests.extend(sessions.map(|session| Request::EphemeralExists { session, fence }));
        }
        if !requests.is_empty() {
            self.invoke(requests);
        }
    }

    fn close_session(&mut self, mut requests: Vec<Request>) {
        requests.push(Request::CloseSession);
        self.invoke(requests);
        let last = self.history.operations.last();
        self.end_session(if last.is_some_and(Operation::succeeded) {
            SessionState::Closed
        } else {
            SessionState::Abandoned
        });
    }

    /// Disconnects until the session has expired, unless a new leader has extended it.
    fn oversleep(&mut self) {
        self.connection = None;
        let end = Instant::now() + self.shared.settings.tick * OVERSLEEP_TICKS;
        while self.shared.phase() == RUNNING && Instant::now() < end {
            sleep(self.shared.settings.tick / 4);
        }
    }

    fn end_session(&mut self, state: SessionState) {
        if let Some(session) = self.session.take() {
            self.history.sessions.push((session.id, state));
            // A deposed leader may refuse a session that it does not know yet, unless the client
            // has seen a newer zxid than that leader.
            let has_ended = state == SessionState::Closed
                || (state == SessionState::Expired && self.last_zxid > 0);
            if has_ended {
                self.ended_sessions.push(session.id);
            }
        }
        self.connection = None;
        self.watches.clear();
        self.last_zxid = 0;
    }

    /// A server has responded to a packet sent at this time, so the session can't expire before its
    /// timeout has passed since then.
    fn record_renewal(&mut self, sent_at: Nanos) {
        if let Some(session) = &self.session {
            let renewed_at = self.history.renewed_at.entry(session.id).or_default();
            *renewed_at = sent_at.max(*renewed_at);
        }
    }

    fn record_violation(&mut self, what: String) {
        let text = format!("client {}: {what}", self.client);
        self.history.violations.push(Violation::new(self.member, text));
    }

    /// Sends requests in one write, and reads replies until all have arrived or the connection is
    /// lost.
    fn invoke(&mut self, requests: Vec<Request>) {
        if let Some(mut connection) = self.connection.take() {
            let (frames, pending) = self.record_invocations(requests, &mut connection);
            if self.exchange(&mut connection, &frames, &pending).is_ok() {
                self.connection = Some(connection);
            }
            for operation in pending.iter().map(|(_, index)| &self.history.operations[*index]) {
                if let (Request::Registers { group, .. }, None) =
                    (&operation.request, &operation.completion)
                    && operation.request.is_write()
                {
                    self.shared.count_indeterminate(*group);
                }
            }
        }
    }

    /// Sends a request and disconnects, so that its outcome is indeterminate.
    fn invoke_without_reply(&mut self, request: Request) {
        if let Some(mut connection) = self.connection.take() {
            let (frame, _) = self.record_invocations(vec![request], &mut connection);
            let _lost_before = connection.stream.write_all(&frame);
        }
    }

    /// Records requests. Returns their frames, and for each its xid and its index in the history.
    fn record_invocations(
        &mut self,
        requests: Vec<Request>,
        connection: &mut Client,
    ) -> (Vec<u8>, Vec<(i32, usize)>) {
        let session = connection.session.id;
        let first = self.history.operations.len();
        let mut frames = Vec::new();
        let mut pending = Vec::new();
        let invoked_at = self.shared.now();
        for (index, mut request) in (first..).zip(requests) {
            let xid = if request == Request::SetWatches {
                xid::SET_WATCHES
            } else {
                connection.last_xid = connection.last_xid % self.xid_max + 1;
                self.last_xid = connection.last_xid;
                connection.last_xid
            };
            // The generator counts from the first of these requests, the history from its start.
            if let Request::Registers { fence: Some(fence), .. }
            | Request::EphemeralExists { fence, .. } = &mut request
            {
                *fence += first;
            }
            if let Some(may_write) = self.has_writing_flags {
                self.generator.add_extensions(&mut self.random, &mut request, may_write);
            }
            let context = Context {
                client: self.client,
                index,
                session,
                last_zxid: self.last_zxid,
                watches: &self.watches,
                adds_lists: self.has_writing_flags.is_some(),
            };
            let (op, body) = encode(&request, context);
            frames.extend(self::request(xid, op, &body));
            pending.push((xid, index));
            self.history.operations.push(Operation {
                client: self.client,
                session,
                connection: self.history.connections,
                member: self.member,
                invoked_at,
                request,
                completion: None,
            });
        }
        (frames, pending)
    }

    fn exchange(
        &mut self,
        connection: &mut Client,
        frames: &[u8],
        pending: &[(i32, usize)],
    ) -> io::Result<()> {
        let limit = self.shared.tenths(&mut self.random, 20, 125);
        connection.stream.set_read_timeout(Some(limit))?;
        connection.stream.write_all(frames)?;
        for (xid, index) in pending {
            let reply = self.wait_for_reply(connection).inspect_err(|_| {
                self.history.disconnected_at.insert(*index, self.shared.now());
            })?;
            if reply.xid != *xid {
                let unanswered = &self.history.operations[*index];
                let text =
                    format!("expected the reply to {xid}, received {reply:?}: {unanswered:?}");
                let violation = Violation::new(self.member, text.clone());
                let is_later = pending.iter().any(|(later, _)| *later == reply.xid && later > xid);
                self.history.violations.push(if is_later {
                    violation.like(ApacheDefect::SkippedReply)
                } else {
                    violation
                });
                return Err(io::Error::other(text));
            }
            self.record_completion(*index, reply)?;
        }
        Ok(())
    }

    /// Every second client never gives up on an open connection, and pings while it waits. So a request
    /// without a reply keeps the workload from ending.
    fn wait_for_reply(&mut self, connection: &mut Client) -> io::Result<Reply> {
        let keeps_waiting = self.client.is_multiple_of(2) && !self.shared.settings.has_apache;
        loop {
            if let Err(error) = connection.stream.peek(&mut [0]) {
                let is_open =
                    matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted)
                        && self.shared.is_member(connection.stream.peer_addr()?);
                if !(keeps_waiting && is_open) {
                    return Err(error);
                }
                self.send_ping(connection)?;
            } else if let Some(reply) = self.receive(connection)? {
                return Ok(reply);
            }
        }
    }

    /// Reads a packet. Records an event or the answer to a ping, and returns any other reply.
    fn receive(&mut self, connection: &mut Client) -> io::Result<Option<Reply>> {
        let reply = connection.receive()?;
        self.received += 1;
        if reply.xid == xid::PING
            && let Some(sent_at) = self.pings.pop_front()
        {
            if reply.error == code::OK {
                self.record_renewal(sent_at);
            }
            return Ok(None);
        }
        if reply.xid != xid::EVENT {
            return Ok(Some(reply));
        }
        let mut body = Decoder(&reply.body);
        let (_type, _state, path) = (body.int()?, body.int()?, body.string()?);
        if !self.watches.remove(&path) {
            self.record_violation(format!("an event for {path}, which has no watch"));
        }
        self.history.events.push(Event {
            session: connection.session.id,
            member: self.member,
            position: self.received,
            zxid: reply.zxid,
            path,
        });
        Ok(None)
    }

    fn record_completion(&mut self, index: usize, reply: Reply) -> io::Result<()> {
        if matches!(reply.error, code::SESSION_EXPIRED | code::SESSION_MOVED | code::NOT_READ_ONLY)
        {
            return Err(io::Error::other("the session has ended or moved, or the disks are full"));
        }
        let request = self.history.operations[index].request.clone();
        let response = decode(&request, reply.error, &reply.body).inspect_err(|error| {
            let operation = &self.history.operations[index];
            self.record_violation(format!("{error}, at {:x}: {operation:?}", reply.zxid));
        })?;
        if let Response::Failed { error: code::NOT_READ_ONLY, .. } = response {
            return Err(io::Error::other("the disks are full"));
        }
        if request.is_write() {
            let writes = &self.shared.acknowledged_writes;
            writes.fetch_add(1, Ordering::Relaxed);
        }
        self.record_renewal(self.history.operations[index].invoked_at);
        self.last_zxid = self.last_zxid.max(reply.zxid);
        self.update_registers(&request, &response);
        self.history.operations[index].completion = Some(Completion {
            at: self.shared.now(),
            position: self.received,
            zxid: reply.zxid,
            response,
        });
        Ok(())
    }

    /// Updates the expected versions and the watches.
    fn update_registers(&mut self, request: &Request, response: &Response) {
        let Request::Registers { group, ops, watch, .. } = request else {
            return;
        };
        let register = |op: &MicroOp| Register { group: *group, node: op.node() };
        match response {
            Response::Results(results) => {
                for (op, result) in ops.iter().zip(results) {
                    if let (MicroOp::Set { value, .. }, OpResult::Set(stat))
                    | (_, OpResult::Value(value, stat)) = (op, result)
                    {
                        self.generator.set_stat(register(op), *value, *stat);
                    }
                    let version = match (op, result) {
                        (_, OpResult::Set(stat) | OpResult::Value(_, stat)) => Some(stat.version),
                        (MicroOp::Create { .. } | MicroOp::CreateIfNotExists { .. }, _) => Some(0),
                        (MicroOp::CheckStat { stat, .. }, _) => Some(stat.version),
                        (MicroOp::Check { version, .. }, _) => Some(*version),
                        _ => None,
                    };
                    self.generator.set_version(register(op), version);
                    if *watch && matches!(result, OpResult::Value(..)) {
                        self.watches.insert(register(op).path());
                    }
                }
            }
            Response::Failed { at, error } => {
                let register = register(&ops[*at]);
                let version = match *error {
                    code::NO_NODE => None,
                    code::NODE_EXISTS => Some(0),
                    // Another client changed the register, probably once.
                    _ => self.generator.version(register).map(|version| version + 1),
                };
                self.generator.set_version(register, version);
            }
            _ => {}
        }
    }

    fn send_ping(&mut self, connection: &mut Client) -> io::Result<()> {
        self.pings.push_back(self.shared.now());
        connection.send_as(xid::PING, op::PING, &[])
    }

    fn ping(&mut self) {
        if let Some(mut connection) = self.connection.take() {
            let mut is_open = self.send_ping(&mut connection).is_ok();
            while is_open && !self.pings.is_empty() {
                is_open = self.receive(&mut connection).is_ok();
            }
            self.connection = is_open.then_some(connection);
        }
    }
}

/// Creates the parents of all nodes.
pub(super) fn create_parents(members: &[SocketAddr], clients: usize) -> Outcome {
    let parents = ["registers", "permanent", "sequence", "ephemerals", "fences"];
    let mut paths = parents.map(|name| format!("/{name}")).to_vec();
    paths.extend((0..clients).map(fence_path));
    wait_for("the parent nodes to be created", PATIENCE, || create_all(members[0], &paths).ok())
}

fn create_all(member: SocketAddr, paths: &[String]) -> io::Result<()> {
    let mut client = Client::connect_timeout(member, &Connect::default(), Duration::from_secs(5))?;
    for path in paths {
        let error = client.create(path, b"", create_mode::PERSISTENT)?;
        if !matches!(error, code::OK | code::NODE_EXISTS) {
            return Err(io::Error::other(format!("{path}: error {error}")));
        }
    }
    client.close().map(drop)
}
