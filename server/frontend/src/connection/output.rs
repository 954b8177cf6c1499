//! A connection's replies and events, in the order of sending.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak, mpsc};
use std::{fmt, io, mem};
use zk_metrics::METRICS;
use zk_protocol::client::ErrorCode;
use zk_protocol::client::reply::{Frame, NOTIFICATION_XID, write_bare_reply};
use zk_protocol::ids::{Xid, Zxid};
use zk_protocol::jute::Writer;
use zk_tree::WatchEvent;

/// Bytes of capacity that an idle connection's buffers may keep.
pub(crate) const IDLE_CAPACITY: usize = 4 << 10;

/// A socket that does not block.
pub(crate) trait TryWrite: fmt::Debug + Send + Sync {
    /// Writes as much as the socket accepts now.
    fn try_write(&self, bytes: &[u8]) -> io::Result<usize>;
}

#[derive(Debug, Default)]
pub(crate) struct Output {
    /// Bytes that the task is writing to the socket. They come first.
    pub(crate) sending_bytes: usize,
    /// They come next.
    pub(crate) pending_replies: VecDeque<PendingReply>,
    /// It comes last.
    pub(crate) buffer: Writer,
    /// Packets that are not counted as sent yet.
    pub(crate) packets: u64,
    /// The newest zxid sent to the client. A ping's reply must not have an older one: some clients
    /// take the last zxid that they read for the newest that they have seen.
    pub(crate) newest_zxid: Zxid,
    /// The socket, once it is known that the client does not use TLS.
    pub(crate) socket: Option<Weak<dyn TryWrite>>,
    /// The thread that applies transactions will send the output, or wake the task.
    pub(crate) is_in_wake_list: bool,
}

/// A reply that a background thread is writing.
#[derive(Debug)]
pub(crate) struct PendingReply {
    pub preceding_output: Writer,
    /// The complete packet, once it is written.
    pub reply: mpsc::Receiver<Vec<u8>>,
    /// Length of `reply`, 0 until it is written.
    pub reply_bytes: Arc<AtomicUsize>,
}

/// The thread of a pending reply has ended without writing it.
pub(super) struct ReplyLost;

impl Output {
    /// Counts a packet that was appended to the buffer.
    pub(crate) fn count_packet(&mut self, zxid: Zxid) {
        self.packets += 1;
        self.newest_zxid = self.newest_zxid.max(zxid);
    }

    /// Appends a reply without a body, which the statistics of requests leave out.
    pub(crate) fn write_bare_reply(&mut self, xid: Xid, zxid: Zxid, err: ErrorCode) {
        write_bare_reply(&mut self.buffer, xid, zxid, err);
        self.packets += 1;
    }

    /// Appends a watch event: type, the state `SyncConnected` (3), path. Returns its length.
    pub(crate) fn write_event(&mut self, event: &WatchEvent) -> usize {
        let (start, out) = (self.buffer.len(), &mut self.buffer);
        let frame = Frame::begin_reply(out, NOTIFICATION_XID, event.zxid, ErrorCode::OK);
        out.int(event.kind as i32);
        out.int(3);
        out.string(&event.path);
        frame.end(out);
        let bytes = out.len() - start;
        METRICS.watch_bytes.add(bytes);
        self.count_packet(event.zxid);
        bytes
    }

    /// Reserves the place of a reply that another thread writes, and passes to the returned function.
    /// All later output is sent after that reply.
    pub(crate) fn reserve_reply(&mut self) -> impl FnOnce(Vec<u8>) + Send + use<> {
        let (sender, reply) = mpsc::channel();
        let reply_bytes = Arc::new(AtomicUsize::new(0));
        self.pending_replies.push_back(PendingReply {
            preceding_output: mem::take(&mut self.buffer),
            reply,
            reply_bytes: Arc::clone(&reply_bytes),
        });
        move |reply| {
            reply_bytes.store(reply.len(), Ordering::Relaxed);
            let _connection_closed = sender.send(reply);
        }
    }

    pub(crate) fn unsent_bytes(&self) -> usize {
        let pending = self.pending_replies.iter().map(|pending| {
            pending.preceding_output.len() + pending.reply_bytes.load(Ordering::Relaxed)
        });
        self.sending_bytes + pending.sum::<usize>() + self.buffer.len()
    }

    pub(super) fn take(&mut self, spare: Vec<u8>) -> Result<Option<Vec<u8>>, ReplyLost> {
        if let Some(first) = self.pending_replies.front_mut() {
            if !first.preceding_output.is_empty() {
                return Ok(Some(mem::take(&mut first.preceding_output).into_vec()));
            }
            let reply = match first.reply.try_recv() {
                Ok(reply) => Ok(Some(reply)),
                Err(mpsc::TryRecvError::Empty) => return Ok(None),
                Err(mpsc::TryRecvError::Disconnected) => Err(ReplyLost),
            };
            self.pending_replies.pop_front();
            return reply;
        }
        if self.buffer.is_empty() && spare.capacity() == 0 {
            // Keep its memory for the next replies.
            return Ok(None);
        }
        let buffer = mem::replace(&mut self.buffer, Writer::append_to(spare));
        Ok((!buffer.is_empty()).then(|| buffer.into_vec()))
    }

    /// Writes the buffer to the socket, unless other output comes first. Returns whether all is sent.
    pub(super) fn try_send(&mut self) -> bool {
        if self.sending_bytes > 0 || !self.pending_replies.is_empty() {
            return false;
        }
        let Some(socket) = self.socket.as_ref().and_then(Weak::upgrade) else {
            return false;
        };
        let mut bytes = mem::take(&mut self.buffer).into_vec();
        // The task gets the same error.
        let written = socket.try_write(&bytes).unwrap_or(0);
        METRICS.response_bytes.add(written);
        bytes.drain(..written);
        bytes.shrink_to(IDLE_CAPACITY);
        self.buffer = Writer::append_to(bytes);
        self.buffer.is_empty()
    }

    pub(super) fn discard(&mut self) {
        self.sending_bytes = 0;
        self.pending_replies.clear();
        self.buffer = Writer::new();
    }
}
