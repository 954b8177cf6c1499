//! Splits a client's input into requests and classifies them.

use bytes::Bytes;
use std::ops::Range;
use zk_protocol::client::reply::{FRAME_PREFIX, REQUEST_HEADER};
use zk_protocol::client::{OpCode, record};
use zk_protocol::ids::Xid;

/// How a request is served.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Class {
    /// From the tree, after the connection's earlier requests.
    Read,
    /// By the ensemble.
    Write,
    /// At once, before all queued requests.
    Auth,
    /// Not at all.
    Unknown,
}

/// How requests with this operation are served. Source: `Request.java` isValid. The ensemble's own
/// requests (createSession, deleteContainer) are `Unknown`. Java accepts them from clients, so
/// there anyone can delete an empty container against its ACL.
pub(crate) fn class_of_op(op: OpCode) -> Class {
    match op {
        OpCode::PING
        | OpCode::EXISTS
        | OpCode::GET_DATA
        | OpCode::GET_CHILDREN
        | OpCode::GET_CHILDREN2
        | OpCode::FILTERED_LIST
        | OpCode::LIST_WITH_STATS_AND_DATA
        | OpCode::GET_ACL
        | OpCode::GET_ALL_CHILDREN_NUMBER
        | OpCode::GET_EPHEMERALS
        | OpCode::MULTI_READ
        | OpCode::WHO_AM_I
        | OpCode::ADD_WATCH
        | OpCode::SET_WATCHES
        | OpCode::SET_WATCHES2
        | OpCode::CHECK_WATCHES
        | OpCode::REMOVE_WATCHES => Class::Read,
        OpCode::CREATE
        | OpCode::CREATE2
        | OpCode::CREATE_CONTAINER
        | OpCode::CREATE_TTL
        | OpCode::CREATE_IF_NOT_EXISTS
        | OpCode::CHECK_STAT
        | OpCode::DELETE
        | OpCode::SET_DATA
        | OpCode::SET_ACL
        | OpCode::MULTI
        | OpCode::RECONFIG
        | OpCode::SYNC
        | OpCode::CLOSE_SESSION => Class::Write,
        OpCode::AUTH | OpCode::SASL => Class::Auth,
        _ => Class::Unknown,
    }
}

/// Like [`class_of_op`], but a write whose bytes can't be decoded is refused in its turn, like a
/// read. A read-only server refuses all writes without decoding them.
///
/// `is_malformed` keeps the result of the decoding for the next call with this request.
#[inline]
pub(crate) fn class_of_request(
    ClientRequest { op, body, .. }: ClientRequest<'_>,
    read_only: bool,
    is_malformed: &mut Option<bool>,
) -> Class {
    let decode = || !record::is_well_formed(op, body);
    match class_of_op(op) {
        Class::Write if !read_only && *is_malformed.get_or_insert_with(decode) => Class::Read,
        class => class,
    }
}

/// Whether the operation restores watches after a reconnect. Such a request is never queued: it
/// stays in the input until the queue is empty.
pub(crate) fn is_set_watches(op: OpCode) -> bool {
    matches!(op, OpCode::SET_WATCHES | OpCode::SET_WATCHES2)
}

/// Whether rates apply to the request. Source: `Request.java` isThrottlable.
pub(crate) fn is_limitable(op: OpCode) -> bool {
    !matches!(op, OpCode::PING | OpCode::CLOSE_SESSION | OpCode::AUTH | OpCode::SASL)
}

/// The name that `cons` shows. Source: `FinalRequestProcessor.java` lastOp.
pub(crate) fn short_name(op: OpCode) -> &'static str {
    match op {
        OpCode::PING => "PING",
        OpCode::CREATE_SESSION => "SESS",
        OpCode::MULTI => "MULT",
        OpCode::MULTI_READ => "MLTR",
        OpCode::CREATE
        | OpCode::CREATE2
        | OpCode::CREATE_TTL
        | OpCode::CREATE_CONTAINER
        | OpCode::CREATE_IF_NOT_EXISTS => "CREA",
        OpCode::CHECK_STAT => "CHEC",
        OpCode::DELETE => "DELE",
        OpCode::SET_DATA => "SETD",
        OpCode::RECONFIG => "RECO",
        OpCode::SET_ACL => "SETA",
        OpCode::CLOSE_SESSION => "CLOS",
        OpCode::SYNC => "SYNC",
        OpCode::EXISTS => "EXIS",
        OpCode::GET_DATA => "GETD",
        OpCode::SET_WATCHES => "SETW",
        OpCode::SET_WATCHES2 => "STW2",
        OpCode::ADD_WATCH => "ADDW",
        OpCode::GET_ACL => "GETA",
        OpCode::GET_CHILDREN
        | OpCode::GET_CHILDREN2
        | OpCode::FILTERED_LIST
        | OpCode::LIST_WITH_STATS_AND_DATA => "GETC",
        OpCode::GET_ALL_CHILDREN_NUMBER => "GETACN",
        OpCode::CHECK_WATCHES => "CHKW",
        OpCode::REMOVE_WATCHES => "REMW",
        OpCode::WHO_AM_I => "HOMI",
        OpCode::GET_EPHEMERALS => "GETE",
        _ => "NA",
    }
}

pub(crate) enum NextFrame<'a> {
    /// More bytes are needed.
    Incomplete,
    /// The length is negative or too large: the connection must be closed.
    BadLength(i32),
    /// The frame's content.
    Complete(&'a [u8]),
}

/// Returns the first frame of `input`. Source: `NIOServerCnxn.java` readLength.
pub(crate) fn next_frame(input: &[u8], jute_max_buffer: usize) -> NextFrame<'_> {
    let Some((prefix, rest)) = input.split_first_chunk::<FRAME_PREFIX>() else {
        return NextFrame::Incomplete;
    };
    let len = i32::from_be_bytes(*prefix);
    match usize::try_from(len) {
        Ok(len_bytes) if len_bytes <= jute_max_buffer => {
            rest.get(..len_bytes).map_or(NextFrame::Incomplete, NextFrame::Complete)
        }
        _ => NextFrame::BadLength(len),
    }
}

/// The length that an incomplete frame will have.
pub(crate) fn announced_length(input: &[u8]) -> Option<usize> {
    usize::try_from(i32::from_be_bytes(*input.first_chunk::<FRAME_PREFIX>()?)).ok()
}

/// A request whose body is not decoded.
#[derive(Clone, Copy)]
pub(crate) struct ClientRequest<'a> {
    pub xid: Xid,
    pub op: OpCode,
    pub body: &'a [u8],
}

impl<'a> ClientRequest<'a> {
    /// `None` if the frame is shorter than a header.
    pub(crate) fn parse(frame: &'a [u8]) -> Option<Self> {
        let (header, body) = frame.split_first_chunk::<REQUEST_HEADER>()?;
        let [x0, x1, x2, x3, o0, o1, o2, o3] = *header;
        let xid = Xid(i32::from_be_bytes([x0, x1, x2, x3]));
        Some(ClientRequest { xid, op: OpCode(i32::from_be_bytes([o0, o1, o2, o3])), body })
    }

    /// The bytes that it takes in the input.
    pub(crate) fn wire_bytes(self) -> usize {
        FRAME_PREFIX + REQUEST_HEADER + self.body.len()
    }
}

/// How many requests [`needs_tree`] and [`after_watches`] check in one call.
const LOOK_AHEAD: usize = 64;

/// Whether any of the next requests in `input` is answered from the tree. Only the first one is
/// checked for being a malformed write: `serve` retries with the lock for a later one. `is_malformed` is
/// that of [`class_of_request`] for the first one.
pub(crate) fn needs_tree(
    mut input: &[u8],
    jute_max_buffer: usize,
    read_only: bool,
    is_malformed: &mut Option<bool>,
) -> bool {
    for at in 0..LOOK_AHEAD {
        let NextFrame::Complete(frame) = next_frame(input, jute_max_buffer) else {
            return false;
        };
        let Some(request) = ClientRequest::parse(frame) else {
            return false;
        };
        let class = match at {
            0 => class_of_request(request, read_only, is_malformed),
            _ => class_of_op(request.op),
        };
        if class == Class::Read && request.op != OpCode::PING {
            return true;
        }
        input = &input[FRAME_PREFIX + frame.len()..];
    }
    false
}

/// What follows the setWatches requests at the front of an input.
pub(crate) enum AfterWatches {
    /// More bytes are needed.
    Incomplete,
    /// A SASL request at this position.
    Sasl(Range<usize>),
    /// Another request, or the requests are too many or longer than `bytes_max` together.
    Other,
}

/// Skips the setWatches requests at the front of `input`, and returns what follows them.
pub(crate) fn after_watches(input: &[u8], bytes_max: usize) -> AfterWatches {
    let mut start = 0;
    for _ in 0..LOOK_AHEAD {
        let request = match next_frame(&input[start..], bytes_max.saturating_sub(start)) {
            NextFrame::Incomplete => return AfterWatches::Incomplete,
            NextFrame::Complete(frame) => ClientRequest::parse(frame),
            NextFrame::BadLength(_) => None,
        };
        match request.map(|request| (request.op, start + request.wire_bytes())) {
            Some((OpCode::SASL, end)) => return AfterWatches::Sasl(start..end),
            Some((op, end)) if is_set_watches(op) => start = end,
            _ => break,
        }
    }
    AfterWatches::Other
}

/// Copies the bodies of queued requests out of one input. Consecutive small ones of one class share
/// an allocation. A write can outlive its connection, and must not keep uncounted reads in memory.
#[derive(Default)]
pub(crate) struct RequestBodies {
    copy: Bytes,
    /// The position of `copy` in the input.
    start: usize,
}

impl RequestBodies {
    /// Returns `input[body]`, which must come after the body of the previous call.
    pub(crate) fn copy(&mut self, input: &[u8], body: Range<usize>, class: Class) -> Bytes {
        const SHARED_BYTES_MAX: usize = 4 << 10;
        if body.end > self.start + self.copy.len() {
            let mut end = body.end;
            while let NextFrame::Complete(frame) = next_frame(&input[end..], SHARED_BYTES_MAX)
                && end - body.start + frame.len() <= SHARED_BYTES_MAX
                && ClientRequest::parse(frame).is_some_and(|next| class_of_op(next.op) == class)
            {
                end += FRAME_PREFIX + frame.len();
            }
            (self.copy, self.start) = (Bytes::copy_from_slice(&input[body.start..end]), body.start);
        }
        self.copy.slice(body.start - self.start..body.end - self.start)
    }
}
