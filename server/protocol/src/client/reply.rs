//! Headers of requests and replies, and the frames around them.
//! Source: `zookeeper.jute` RequestHeader and ReplyHeader, `ClientCnxn.java`.

use crate::client::ErrorCode;
use crate::ids::{Xid, Zxid};
use crate::jute::Writer;

/// Marks watch events. Source: `ClientCnxn.java` NOTIFICATION_XID.
pub const NOTIFICATION_XID: Xid = Xid(-1);
/// Marks pings and their replies. Source: `ClientCnxn.java` PING_XID.
pub const PING_XID: Xid = Xid(-2);

/// Bytes of a length prefix.
pub const FRAME_PREFIX: usize = 4;
/// Bytes of a request header: xid and type.
pub const REQUEST_HEADER: usize = 8;

/// A frame that is being written. Its length is filled in when it ends.
#[derive(Debug)]
#[must_use = "a frame has no length until it is ended"]
pub struct Frame {
    start: usize,
}

impl Frame {
    /// Begins a frame at the end of `out`.
    pub fn begin(out: &mut Writer) -> Self {
        let start = out.len();
        out.int(0);
        Frame { start }
    }

    /// Begins a frame with a reply header.
    pub fn begin_reply(out: &mut Writer, xid: Xid, zxid: Zxid, err: ErrorCode) -> Self {
        let start = out.len();
        out.fields([
            &[0; FRAME_PREFIX],
            &xid.0.to_be_bytes(),
            &zxid.0.to_be_bytes(),
            &err.0.to_be_bytes(),
        ]);
        Frame { start }
    }

    /// Ends a frame and sets the error in its reply header.
    pub fn end_with_error(self, out: &mut Writer, err: ErrorCode) {
        // After the frame's length, xid and zxid.
        out.set_int(self.start + FRAME_PREFIX + 12, err.0);
        self.end(out);
    }

    /// Removes the frame from `out`.
    pub fn discard(self, out: &mut Writer) {
        out.truncate(self.start);
    }

    /// Ends the frame: fills in its length.
    pub fn end(self, out: &mut Writer) {
        let len = out.len() - self.start - FRAME_PREFIX;
        let len = i32::try_from(len).expect("replies are bounded by the data of nodes");
        out.set_int(self.start, len);
    }
}

/// Writes a reply that has only a header.
pub fn write_bare_reply(out: &mut Writer, xid: Xid, zxid: Zxid, err: ErrorCode) {
    Frame::begin_reply(out, xid, zxid, err).end(out);
}
