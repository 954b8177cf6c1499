//! A connection's replies and events, in the order of sending.

use super::memory::EventPath;
use std::collections::VecDeque;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak, mpsc};
use std::{fmt, io, mem};
use zk_metrics::METRICS;
use zk_protocol::client::ErrorCode;
use zk_protocol::client::reply::{FRAME_PREFIX, Frame, NOTIFICATION_XID, write_bare_reply};
use zk_protocol::ids::{Xid, Zxid};
use zk_protocol::jute::Writer;
use zk_tree::WatchEvent;

/// Bytes of capacity that an idle connection's buffers may keep.
pub(crate) const IDLE_CAPACITY: usize = 4 << 10;

/// Bytes of a long path that are copied for one write to the socket.
const CHUNK_BYTES: usize = 16 << 10;

/// The session's state in every watch event: `KeeperState.SyncConnected` in Java.
const SYNC_CONNECTED: i32 = 3;

/// A socket that does not block.
pub(crate) trait TryWrite: fmt::Debug + Send + Sync {
    /// Writes as much as the socket accepts now.
    fn try_write(&self, bytes: &[u8]) -> io::Result<usize>;
}

/// The unsent output. The order of sending is: the task's `sending_bytes`, `pieces`, `buffer`.
#[derive(Debug, Default)]
pub(crate) struct Output {
    /// Bytes that the task is writing to the socket. They come first.
    pub(crate) sending_bytes: usize,
    /// Output that is sent after the task's bytes and before `buffer`.
    pieces: VecDeque<Piece>,
    /// The unsent bytes of all [`Piece::Bytes`].
    piece_bytes: usize,
    /// The unsent bytes of all [`Piece::Path`].
    path_bytes: usize,
    /// One for each [`Piece::Reply`].
    pub(crate) pending_replies: VecDeque<PendingReply>,
    /// New replies and events are appended here. It is sent last.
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

/// A part of the output that is kept outside the buffer.
#[derive(Debug)]
enum Piece {
    Bytes(Vec<u8>),
    /// The end of an event, of which `sent` bytes are sent.
    Path {
        path: Arc<EventPath>,
        sent: usize,
    },
    /// The first of the pending replies.
    Reply,
}

/// A reply that a background thread is writing.
#[derive(Debug)]
pub(crate) struct PendingReply {
    /// The complete packet, once it is written.
    reply: mpsc::Receiver<Vec<u8>>,
    /// Length of `reply`, 0 until it is written.
    reply_bytes: Arc<AtomicUsize>,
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
    /// With `stored`, the path is not copied.
    pub(crate) fn write_event(
        &mut self,
        event: &WatchEvent,
        stored: Option<Arc<EventPath>>,
    ) -> usize {
        let (start, out) = (self.buffer.len(), &mut self.buffer);
        let frame = Frame::begin_reply(out, NOTIFICATION_XID, event.zxid, ErrorCode::OK);
        out.int(event.kind as i32);
        out.int(SYNC_CONNECTED);
        out.count(event.path.len());
        let bytes = out.len() - start + event.path.len();
        if let Some(path) = stored {
            frame.end(out);
            out.set_int(start, i32::try_from(bytes - FRAME_PREFIX).unwrap_or(i32::MAX));
            self.path_bytes += path.text.len();
            self.push(Piece::Path { path, sent: 0 });
        } else {
            out.raw(event.path.as_bytes());
            frame.end(out);
        }
        METRICS.watch_bytes.add(bytes);
        self.count_packet(event.zxid);
        bytes
    }

    /// Appends a piece after the buffer's content.
    fn push(&mut self, piece: Piece) {
        if !self.buffer.is_empty() {
            self.piece_bytes += self.buffer.len();
            self.pieces.push_back(Piece::Bytes(mem::take(&mut self.buffer).into_vec()));
        }
        self.pieces.push_back(piece);
    }

    /// Reserves the place of a reply that another thread writes, and passes to the returned function.
    /// All later output is sent after that reply.
    pub(crate) fn reserve_reply(&mut self) -> impl FnOnce(Vec<u8>) + Send + use<> {
        let (sender, reply) = mpsc::channel();
        let reply_bytes = Arc::new(AtomicUsize::new(0));
        self.push(Piece::Reply);
        self.pending_replies
            .push_back(PendingReply { reply, reply_bytes: Arc::clone(&reply_bytes) });
        move |reply| {
            reply_bytes.store(reply.len(), Ordering::Relaxed);
            let _connection_closed = sender.send(reply);
        }
    }

    /// All bytes that still have to be sent, including the long paths that other connections share.
    #[inline]
    pub(crate) fn unsent_bytes(&self) -> usize {
        self.bytes_with(|| self.path_bytes)
    }

    /// The memory that only this connection holds.
    #[inline]
    pub(super) fn held_bytes(&self) -> usize {
        self.bytes_with(|| self.pieces.capacity() * size_of::<Piece>())
    }

    /// The unsent bytes without shared paths, plus `more_for_pieces()` if there are pieces.
    #[inline]
    fn bytes_with(&self, more_for_pieces: impl FnOnce() -> usize) -> usize {
        let bytes = self.sending_bytes + self.buffer.len();
        if self.pieces.is_empty() {
            return bytes;
        }
        let pending =
            self.pending_replies.iter().map(|reply| reply.reply_bytes.load(Ordering::Relaxed));
        bytes + self.piece_bytes + pending.sum::<usize>() + more_for_pieces()
    }

    /// The unsent bytes without those that are being sent and without long reads: a single reply may
    /// have any size, and a slow client may still be reading it.
    pub(crate) fn backlog_bytes(&self) -> usize {
        self.piece_bytes + self.path_bytes + self.buffer.len()
    }

    /// Takes the first piece, or the next chunk of a long path, which is copied into the empty
    /// buffer `spare`. Returns `None` if there is no piece, or if the first is a reply that is not
    /// written yet.
    fn take_piece(&mut self, mut spare: Vec<u8>) -> Result<Option<Vec<u8>>, ReplyLost> {
        let taken = match self.pieces.front_mut() {
            None => return Ok(None),
            Some(Piece::Bytes(bytes)) => {
                self.piece_bytes -= bytes.len();
                Ok(mem::take(bytes))
            }
            Some(Piece::Path { path, sent }) => {
                let rest = &path.text.as_bytes()[*sent..];
                spare.extend_from_slice(&rest[..rest.len().min(CHUNK_BYTES)]);
                *sent += spare.len();
                self.path_bytes -= spare.len();
                if spare.len() < rest.len() {
                    return Ok(Some(spare));
                }
                Ok(spare)
            }
            Some(Piece::Reply) => {
                let reply = self.pending_replies.front().map(|first| first.reply.try_recv());
                if reply == Some(Err(mpsc::TryRecvError::Empty)) {
                    return Ok(None);
                }
                self.pending_replies.pop_front();
                reply.and_then(Result::ok).ok_or(ReplyLost)
            }
        };
        self.pieces.pop_front();
        if self.pieces.is_empty() {
            self.pieces = VecDeque::new();
        }
        taken.map(Some)
    }

    /// Takes the next bytes to send; `None` if none are ready. `spare` is an empty buffer to reuse.
    pub(super) fn take(&mut self, spare: Vec<u8>) -> Result<Option<Vec<u8>>, ReplyLost> {
        if !self.pieces.is_empty() {
            return self.take_piece(spare);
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
        if self.sending_bytes > 0 || !self.pieces.is_empty() {
            return false;
        }
        let Some(socket) = self.socket.as_ref().and_then(Weak::upgrade) else {
            return false;
        };
        let mut bytes = mem::take(&mut self.buffer).into_vec();
        // An error can be ignored here: the task gets it too when it writes the rest.
        let written = socket.try_write(&bytes).unwrap_or(0);
        METRICS.response_bytes.add(written);
        bytes.drain(..written);
        bytes.shrink_to(IDLE_CAPACITY);
        self.buffer = Writer::append_to(bytes);
        self.buffer.is_empty()
    }

    /// Drops all unsent output and frees its memory.
    pub(super) fn discard(&mut self) {
        (self.sending_bytes, self.piece_bytes, self.path_bytes) = (0, 0, 0);
        self.pieces = VecDeque::new();
        self.pending_replies.clear();
        self.buffer = Writer::new();
    }
}
