//! The steps of a sequence. Requests are lists of fields, so that malformed ones can be written and
//! printed like well-formed ones.

use harness::Encoder;
use harness::wire::op;
use std::fmt;

/// The name of a request type.
fn op_name(op: i32) -> Option<&'static str> {
    let name = match op {
        op::CREATE => "create",
        op::DELETE => "delete",
        op::EXISTS => "exists",
        op::GET_DATA => "getData",
        op::SET_DATA => "setData",
        op::GET_ACL => "getACL",
        op::SET_ACL => "setACL",
        op::GET_CHILDREN => "getChildren",
        op::SYNC => "sync",
        op::PING => "ping",
        op::GET_CHILDREN2 => "getChildren2",
        op::CHECK => "check",
        op::MULTI => "multi",
        op::CREATE2 => "create2",
        op::RECONFIG => "reconfig",
        op::CHECK_WATCHES => "checkWatches",
        op::REMOVE_WATCHES => "removeWatches",
        op::CREATE_CONTAINER => "createContainer",
        op::CREATE_TTL => "createTTL",
        op::MULTI_READ => "multiRead",
        op::AUTH => "auth",
        op::SET_WATCHES => "setWatches",
        op::SASL => "sasl",
        op::GET_EPHEMERALS => "getEphemerals",
        op::GET_ALL_CHILDREN_NUMBER => "getAllChildrenNumber",
        op::SET_WATCHES2 => "setWatches2",
        op::ADD_WATCH => "addWatch",
        op::WHO_AM_I => "whoAmI",
        op::CLOSE_SESSION => "closeSession",
        _ => return None,
    };
    Some(name)
}

/// Whether a client may send the request type.
pub(crate) fn is_known(op: i32) -> bool {
    op != op::CHECK && op_name(op).is_some()
}

/// Whether the server executes the request as a transaction.
pub(crate) fn is_write(op: i32) -> bool {
    matches!(
        op,
        op::CREATE
            | op::CREATE2
            | op::CREATE_CONTAINER
            | op::CREATE_TTL
            | op::DELETE
            | op::SET_DATA
            | op::SET_ACL
            | op::MULTI
            | op::RECONFIG
            | op::CLOSE_SESSION
    )
}

/// A zxid in a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Zxid {
    Exactly(i64),
    /// That of a write of the sequence, counted back from the last one.
    WritesAgo(usize),
}

impl Zxid {
    /// The zxid at a server that executed the sequence's writes with these zxids.
    pub(crate) fn resolve(self, writes: &[i64]) -> i64 {
        match self {
            Zxid::Exactly(zxid) => zxid,
            Zxid::WritesAgo(count) => writes.iter().rev().nth(count).copied().unwrap_or(0),
        }
    }
}

/// A field of a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Field {
    Byte(u8),
    Int(i32),
    Long(i64),
    /// A string or a buffer; `None` is null. `~` stands for the sequence's root node: see [`expand`].
    Text(Option<Vec<u8>>),
    Zxid(Zxid),
}

impl From<&str> for Field {
    fn from(text: &str) -> Self {
        Field::Text(Some(text.into()))
    }
}

impl fmt::Display for Field {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Field::Byte(value) => write!(f, "{value}u8"),
            Field::Int(value) => write!(f, "{value}"),
            Field::Long(value) => write!(f, "{value}L"),
            Field::Text(text) => f.write_str(&quote(text.as_deref())),
            Field::Zxid(zxid) => write!(f, "{zxid:?}"),
        }
    }
}

/// Bytes as readable text without loss; long repetitions are shortened.
pub(crate) fn quote(bytes: Option<&[u8]>) -> String {
    match bytes {
        None => "null".to_owned(),
        Some([first, rest @ ..]) if rest.len() > 20 && rest.iter().all(|byte| byte == first) => {
            format!("{} times \"{}\"", rest.len() + 1, [*first].escape_ascii())
        }
        Some(bytes) => format!("\"{}\"", bytes.escape_ascii()),
    }
}

/// What is wrong with the body of a malformed request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Damage {
    None,
    /// It ends after so many bytes.
    CutAt(usize),
    /// Bytes follow it.
    Trailing(Vec<u8>),
}

/// A request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Request {
    pub(crate) op: i32,
    pub(crate) fields: Vec<Field>,
    pub(crate) damage: Damage,
    /// `None` is the connection's next number.
    pub(crate) xid: Option<i32>,
}

impl Request {
    pub(crate) fn new(op: i32, fields: Vec<Field>) -> Self {
        Request { op, fields, damage: Damage::None, xid: None }
    }

    pub(crate) fn with_xid(self, xid: i32) -> Self {
        Request { xid: Some(xid), ..self }
    }

    /// The body for a sequence with this root node and writes with these zxids.
    pub(crate) fn body(&self, root: &str, writes: &[i64]) -> Vec<u8> {
        let mut out = Encoder::default();
        for field in &self.fields {
            match field {
                Field::Byte(value) => out.byte(*value),
                Field::Int(value) => out.int(*value),
                Field::Long(value) => out.long(*value),
                Field::Text(None) => out.null(),
                Field::Text(Some(text)) => out.buffer(&expand(text, root)),
                Field::Zxid(zxid) => out.long(zxid.resolve(writes)),
            };
        }
        match &self.damage {
            Damage::None => {}
            Damage::CutAt(length) => out.0.truncate(*length),
            Damage::Trailing(bytes) => out.0.extend(bytes),
        }
        out.0
    }
}

/// Inserts the root node's path for a `~` at the start, or for the first `/~`, as in the paths of
/// quotas.
fn expand(text: &[u8], root: &str) -> Vec<u8> {
    if let [b'~', rest @ ..] = text {
        return [root.as_bytes(), rest].concat();
    }
    match text.windows(2).position(|pair| pair == b"/~") {
        Some(at) => [&text[..at], root.as_bytes(), &text[at + 2..]].concat(),
        None => text.to_vec(),
    }
}

impl fmt::Display for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match op_name(self.op) {
            Some(name) => f.write_str(name)?,
            None => write!(f, "op {}", self.op)?,
        }
        let fields = self.fields.iter().map(Field::to_string);
        write!(f, "({})", fields.collect::<Vec<_>>().join(", "))?;
        match &self.damage {
            Damage::None => {}
            Damage::CutAt(length) => write!(f, " cut at {length}")?,
            Damage::Trailing(bytes) => write!(f, " followed by {}", quote(Some(bytes)))?,
        }
        self.xid.map_or(Ok(()), |xid| write!(f, " with xid {xid}"))
    }
}

/// The session that a connect request names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RequestedSession {
    New,
    /// The last session of a slot.
    OfSlot(usize),
    /// One that never existed.
    Unknown(i64),
}

/// The password of a connect request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Password {
    Correct,
    Wrong,
    Short,
    Null,
}

/// A connect request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Connect {
    pub(crate) session: RequestedSession,
    pub(crate) password: Password,
    pub(crate) timeout_ms: i32,
    pub(crate) last_zxid: Zxid,
    /// `None` leaves the field out, as clients before 3.4 do.
    pub(crate) read_only: Option<u8>,
    pub(crate) protocol: i32,
}

impl Connect {
    pub(crate) fn new(session: RequestedSession) -> Self {
        Connect {
            session,
            password: Password::Correct,
            // The servers' minimum. Java lets a client raise a session's timeout later, ours does
            // not.
            timeout_ms: 20_000,
            last_zxid: Zxid::Exactly(0),
            read_only: Some(0),
            protocol: 0,
        }
    }
}

/// A step of a sequence. Each slot holds one connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// Opens a connection in a slot and closes the slot's former one.
    Connect(usize, Connect),
    /// Closes a slot's connection.
    Disconnect(usize),
    /// Sends requests together and waits for all replies. With `ping` a ping follows them: its
    /// reply shows at once that a request has none.
    Send { slot: usize, requests: Vec<Request>, ping: bool },
}

impl Step {
    /// Sends one request.
    pub(crate) fn send(slot: usize, request: Request) -> Self {
        Step::Send { slot, requests: vec![request], ping: false }
    }

    /// Closes the session of a slot.
    pub(crate) fn close(slot: usize) -> Self {
        Step::send(slot, Request::new(op::CLOSE_SESSION, Vec::new()))
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Step::Connect(slot, connect) => write!(f, "{slot}: {connect:?}"),
            Step::Disconnect(slot) => write!(f, "{slot}: disconnect"),
            Step::Send { slot, requests, ping } => {
                let requests = requests.iter().map(Request::to_string).collect::<Vec<_>>();
                let ping = if *ping { "; ping" } else { "" };
                write!(f, "{slot}: {}{ping}", requests.join("; "))
            }
        }
    }
}
