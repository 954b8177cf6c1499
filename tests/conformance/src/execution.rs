//! Executes a sequence at one server and records what the server sends.

use crate::request::{Connect, Password, Request, RequestedSession, Step, is_known, is_write};
use harness::wire::{code, op, password, xid};
use harness::{Context, Decoder, Encoder, Outcome, frame, read_frame, request};
use socket2::{Domain, SockAddr, Socket, Type};
use std::collections::HashMap;
use std::io::{self, ErrorKind, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::time::Duration;

/// The number of connections that a sequence may have at a time.
pub(crate) const SLOTS: usize = 3;
/// The time after which a missing reply is recorded.
const REPLY_TIMEOUT: Duration = Duration::from_secs(20);
/// The number of this module's own sync requests, which no sequence uses.
const SYNC_XID: i32 = 0x7000_0000;
/// Sync requests until a server counts as stuck.
const SYNCS_MAX: usize = 5000;

/// What a connection received.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Received {
    /// A connect response.
    Connected(Vec<u8>),
    /// The reply to a request of type `op`.
    Reply { op: i32, frame: Vec<u8> },
    /// A watch event, or a frame that nothing had asked for.
    Event(Vec<u8>),
    /// The end of the connection.
    Closed,
    /// Nothing within [`REPLY_TIMEOUT`].
    Timeout,
}

/// What was received in a step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Entry {
    pub(crate) step: usize,
    pub(crate) received: Received,
}

#[derive(Default)]
struct Slot {
    stream: Option<TcpStream>,
    /// The last session, unless it was closed.
    session: Option<i64>,
    last_xid: i32,
    log: Vec<Entry>,
}

/// The addresses of a sequence's connections.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Addresses {
    pub(crate) client: Ipv4Addr,
    /// The server of each slot: different ones in an ensemble.
    pub(crate) servers: [SocketAddr; SLOTS],
}

impl Addresses {
    pub(crate) fn are_of_ensemble(&self) -> bool {
        self.servers[0] != self.servers[1]
    }
}

/// What a step has to receive.
struct Pending {
    slot: usize,
    /// The types of the requests.
    ops: Vec<i32>,
    /// Whether a ping follows the requests.
    ping: bool,
}

/// The execution of a sequence at one server, or at one ensemble.
pub(crate) struct Execution<'a> {
    addresses: Addresses,
    root: &'a str,
    slots: [Slot; SLOTS],
    /// The zxids of the sequence's writes so far.
    writes: Vec<i64>,
    /// Open sessions that no slot has any more.
    abandoned: Vec<i64>,
    /// The passwords of all sessions that the server has opened.
    passwords: HashMap<i64, [u8; 16]>,
    pending: Option<Pending>,
}

impl<'a> Execution<'a> {
    pub(crate) fn new(addresses: Addresses, root: &'a str) -> Self {
        Execution {
            addresses,
            root,
            slots: std::array::from_fn(|_| Slot::default()),
            writes: Vec::new(),
            abandoned: Vec::new(),
            passwords: HashMap::new(),
            pending: None,
        }
    }

    /// Closes abandoned sessions: they would expire at different times at the two servers.
    pub(crate) fn close_abandoned(&mut self, at: usize) -> Outcome {
        for session in std::mem::take(&mut self.abandoned) {
            self.slots[0].session = Some(session);
            let connect = Connect::new(RequestedSession::OfSlot(0));
            for step in [Step::Connect(0, connect), Step::close(0)] {
                self.send(&step)?;
                self.receive(at, &step);
            }
        }
        Ok(())
    }

    /// What each slot received.
    pub(crate) fn logs(&self) -> [&[Entry]; SLOTS] {
        std::array::from_fn(|slot| self.slots[slot].log.as_slice())
    }

    /// Whether the slot has a connection.
    pub(crate) fn is_connected(&self, slot: usize) -> bool {
        self.slots[slot].stream.is_some()
    }

    /// Whether the slot's last session is open.
    pub(crate) fn has_session(&self, slot: usize) -> bool {
        self.slots[slot].session.is_some()
    }

    /// Sends a step's requests.
    pub(crate) fn send(&mut self, step: &Step) -> Outcome {
        self.pending = None;
        match step {
            Step::Connect(slot, connect) => self.connect(*slot, connect)?,
            Step::Disconnect(slot) => self.disconnect(*slot),
            Step::Send { slot, requests, ping } => self.send_requests(*slot, requests, *ping),
        }
        Ok(())
    }

    fn disconnect(&mut self, slot: usize) {
        if let Some(stream) = self.slots[slot].stream.take() {
            harness::disconnect(stream);
        }
    }

    fn connect(&mut self, slot: usize, connect: &Connect) -> Outcome {
        let session = match connect.session {
            RequestedSession::New => Some(0),
            RequestedSession::OfSlot(other) => self.slots[other].session,
            // Different ids for sequences that run at the same time.
            RequestedSession::Unknown(id) => Some(id.wrapping_add(16 * self.root_number())),
        };
        let Some(session) = session else {
            return Ok(());
        };
        // Java closes the connection of a session if another client asks for the session with a
        // wrong password. This project's server does not.
        let is_used_elsewhere = self.slots.iter().enumerate().any(|(at, state)| {
            at != slot && state.stream.is_some() && state.session == Some(session)
        });
        if is_used_elsewhere && connect.password != Password::Correct {
            return Ok(());
        }
        let mut proof = match connect.session {
            RequestedSession::New => [0; 16],
            _ => {
                let known = self.passwords.get(&session);
                known.copied().unwrap_or_else(|| password(session))
            }
        };
        let mut out = Encoder::default();
        out.int(connect.protocol)
            .long(connect.last_zxid.resolve(&self.writes))
            .int(connect.timeout_ms)
            .long(session);
        match connect.password {
            Password::Correct => out.buffer(&proof),
            Password::Wrong => {
                proof[3] ^= 0x10;
                out.buffer(&proof)
            }
            Password::Short => out.buffer(&proof[..7]),
            Password::Null => out.null(),
        };
        if let Some(read_only) = connect.read_only {
            out.byte(read_only);
        }
        self.disconnect(slot);
        let mut stream = self.open_connection(slot).context("connect")?;
        stream.write_all(&frame(&out.0)).context("send a connect request")?;
        let state = &mut self.slots[slot];
        state.stream = Some(stream);
        if connect.session != RequestedSession::OfSlot(slot) {
            self.abandoned.extend(state.session.take());
            state.last_xid = 0;
        }
        self.pending = Some(Pending { slot, ops: Vec::new(), ping: false });
        Ok(())
    }

    fn open_connection(&self, slot: usize) -> std::io::Result<TcpStream> {
        let client: SockAddr = SocketAddr::from((self.addresses.client, 0)).into();
        let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
        // Thousands of connections would otherwise use up the ports by TIME_WAIT.
        socket.set_linger(Some(Duration::ZERO))?;
        socket.set_tcp_nodelay(true)?;
        socket.bind(&client)?;
        socket.connect(&self.addresses.servers[slot].into())?;
        socket.set_read_timeout(Some(REPLY_TIMEOUT))?;
        Ok(socket.into())
    }

    fn send_requests(&mut self, slot: usize, requests: &[Request], ping: bool) {
        let state = &mut self.slots[slot];
        let Some(stream) = &mut state.stream else {
            return;
        };
        let mut bytes = Vec::new();
        for sent in requests {
            let xid = sent.xid.unwrap_or_else(|| {
                state.last_xid += 1;
                state.last_xid
            });
            bytes.extend(request(xid, sent.op, &sent.body(self.root, &self.writes)));
        }
        if ping {
            bytes.extend(request(xid::PING, op::PING, &[]));
        }
        // If the server has closed the connection, its last replies can still be read.
        let _closed = stream.write_all(&bytes);
        self.pending =
            Some(Pending { slot, ops: requests.iter().map(|request| request.op).collect(), ping });
    }

    /// Records what the server sends in response to a step.
    pub(crate) fn receive(&mut self, at: usize, step: &Step) {
        let Some(Pending { slot, ops, ping }) = self.pending.take() else {
            return;
        };
        let Step::Connect(_, connect) = step else {
            return self.receive_replies(at, slot, &ops, ping);
        };
        self.receive_connected(at, slot);
        let RequestedSession::OfSlot(other) = connect.session else {
            return;
        };
        if other == slot {
            return;
        }
        // The session has moved from the other slot's connection, unless the server refused it.
        let session = self.slots[other].session;
        if !self.addresses.are_of_ensemble() {
            self.ping(at, other);
            return;
        }
        self.catch_up(at, other);
        if self.slots[slot].session == session {
            // What servers of an ensemble reply on the old connection depends on timing.
            self.disconnect(other);
            self.slots[other].session = None;
        }
    }

    /// The number in the root's name.
    fn root_number(&self) -> i64 {
        let digits = self.root.trim_start_matches(|c: char| !c.is_ascii_digit());
        digits.parse().unwrap_or(0)
    }

    /// Sends a ping and records everything up to its reply.
    fn ping(&mut self, at: usize, slot: usize) {
        if let Some(stream) = &mut self.slots[slot].stream {
            // Reading reports a closed connection.
            let _closed = stream.write_all(&request(xid::PING, op::PING, &[]));
            self.receive_replies(at, slot, &[], true);
        }
    }

    /// Waits until a slot's server has applied all of the sequence's writes. Records events but not
    /// the syncs. One sync may not be enough: a Java leader answers it at once.
    pub(crate) fn catch_up(&mut self, at: usize, slot: usize) {
        let last_write = self.writes.iter().copied().max().unwrap_or(0);
        let mut body = Encoder::default();
        let sync = request(SYNC_XID, op::SYNC, &body.string("/").0);
        for _ in 0..SYNCS_MAX {
            let Some(stream) = &mut self.slots[slot].stream else {
                return;
            };
            // Reading reports a closed connection.
            let _closed = stream.write_all(&sync);
            let zxid = loop {
                match self.read(slot) {
                    Ok(frame) if frame.starts_with(&SYNC_XID.to_be_bytes()) => {
                        break header(&mut Decoder(&frame)).map_or(0, |header| header.zxid);
                    }
                    Ok(frame) => self.record(at, slot, Received::Event(frame)),
                    Err(end) => return self.record(at, slot, end),
                }
            };
            if zxid >= last_write {
                return;
            }
            std::thread::sleep(Duration::from_millis(1));
        }
    }

    fn record(&mut self, step: usize, slot: usize, received: Received) {
        let state = &mut self.slots[slot];
        if matches!(received, Received::Closed | Received::Timeout) {
            state.stream = None;
        }
        state.log.push(Entry { step, received });
    }

    fn receive_connected(&mut self, at: usize, slot: usize) {
        let frame = match self.read(slot) {
            Ok(frame) => frame,
            Err(end) => return self.record(at, slot, end),
        };
        let mut input = Decoder(frame.get(8..).unwrap_or_default());
        let id = input.long();
        if let (Ok(id), Ok(password)) = (&id, input.buffer())
            && let Ok(password) = password.try_into()
        {
            self.passwords.insert(*id, password);
        }
        self.record(at, slot, Received::Connected(frame));
        match id {
            Ok(id) if id != 0 => self.slots[slot].session = Some(id),
            // The server refused the session and has to close the connection.
            _ => {
                let end = self.read(slot).map_or_else(|end| end, Received::Event);
                self.record(at, slot, end);
                self.slots[slot].stream = None;
            }
        }
    }

    /// Records everything up to the last reply, that of the ping if there is one, or the end of the
    /// connection.
    fn receive_replies(&mut self, at: usize, slot: usize, ops: &[i32], ping: bool) {
        let mut ops = ops.iter().copied().peekable();
        while ping || ops.peek().is_some() {
            let frame = match self.read(slot) {
                Ok(frame) => frame,
                Err(end) => return self.record(at, slot, end),
            };
            let Header { xid, zxid, error } = header(&mut Decoder(&frame)).unwrap_or_default();
            if xid == xid::EVENT {
                self.record(at, slot, Received::Event(frame));
                continue;
            }
            // The sequence's own pings are answered first.
            if xid == xid::PING && ping && ops.peek() != Some(&op::PING) {
                return self.record(at, slot, Received::Reply { op: op::PING, frame });
            }
            let op = ops.next().unwrap_or_default();
            self.writes.extend(write_zxid(op, zxid, error));
            self.record(at, slot, Received::Reply { op, frame });
            if closes_connection(op, error) {
                if op == op::CLOSE_SESSION {
                    self.slots[slot].session = None;
                }
                let end = self.read_until_closed(slot);
                return self.record(at, slot, end);
            }
        }
    }

    /// Skips replies to pings: Java sometimes sends them while it closes a connection.
    fn read_until_closed(&mut self, slot: usize) -> Received {
        loop {
            match self.read(slot) {
                Ok(frame) if frame.starts_with(&xid::PING.to_be_bytes()) => {}
                Ok(frame) => return Received::Event(frame),
                Err(end) => return end,
            }
        }
    }

    fn read(&mut self, slot: usize) -> Result<Vec<u8>, Received> {
        let stream = self.slots[slot].stream.as_mut().ok_or(Received::Closed)?;
        match read_frame(stream) {
            Ok(Some(frame)) => Ok(frame),
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => {
                Err(Received::Timeout)
            }
            Ok(None) | Err(_) => Err(Received::Closed),
        }
    }
}

/// The zxid of the request's own transaction. A request that the server can't decode has none.
pub(crate) fn write_zxid(op: i32, zxid: i64, error: i32) -> Option<i64> {
    (is_write(op) && error != code::MARSHALLING_ERROR).then_some(zxid)
}

/// Whether the server closes the connection after this reply. Source:
/// `UnimplementedRequestProcessor.java`, `ZooKeeperServer.java` processPacket.
fn closes_connection(op: i32, error: i32) -> bool {
    match error {
        code::OK => op == op::CLOSE_SESSION,
        code::UNIMPLEMENTED => !is_known(op),
        code::AUTH_FAILED => op == op::AUTH,
        _ => false,
    }
}

/// The start of a reply or an event.
#[derive(Default)]
pub(crate) struct Header {
    pub(crate) xid: i32,
    pub(crate) zxid: i64,
    pub(crate) error: i32,
}

pub(crate) fn header(input: &mut Decoder<'_>) -> io::Result<Header> {
    Ok(Header { xid: input.int()?, zxid: input.long()?, error: input.int()? })
}
