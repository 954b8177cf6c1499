//! The sending side of a connection between members.
//!
//! The engine writes a message itself, as long as the socket accepts it: waking a task
//! takes several times as long as the write. A task sends the rest, and whatever is large.
//!
//! Heartbeats overtake everything that is queued. So that they need not wait for a large packet either,
//! such a packet is sent in fragments, and the kernel keeps little data that it has not sent.

use super::Transfer;
use super::queue_meter::QueueMeter;
use bytes::{Buf, Bytes};
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::io;
use std::mem;
use std::pin::Pin;
use std::task::{Context, Poll, Waker};
use tokio::io::{AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::sync::Notify;
use tracing::debug;
use zk_protocol::ids::ServerId;
use zk_protocol::jute::{Record, Writer};
use zk_zab::wire::{PacketType, QuorumPacket};

/// The most that is written to the socket before a heartbeat gets its turn. More bytes than these are
/// also left to the task, so that the calling thread is not held up.
const FRAGMENT_BYTES: usize = 64 << 10;
/// A [`QuorumPacket`] with more data is not copied. It shares its data with the other queues and the
/// commit log.
pub(super) const COPIED_BYTES_MAX: usize = 16 << 10;
/// A packet's length without its data.
const PACKET_BYTES: usize = 20;
/// Packets are collected into buffers of about this many bytes.
const BUFFER_BYTES: usize = 256 << 10;

/// Keeps the kernel from queueing megabytes ahead of a heartbeat.
pub(super) fn limit_kernel_queue(stream: &TcpStream) {
    if let Err(error) = zk_os::limit_unsent_bytes(stream, FRAGMENT_BYTES as u32 / 2) {
        debug!(%error, "can't limit the unsent data of a connection between members");
    }
}

/// Something that the task sends.
pub(super) enum Part {
    Packets(Vec<u8>),
    LargePacket(QuorumPacket),
    Transfer(Transfer),
}

impl Part {
    fn len_bytes(&self) -> usize {
        match self {
            Part::Packets(packets) => packets.len(),
            Part::LargePacket(packet) => PACKET_BYTES + packet.data.as_ref().map_or(0, Bytes::len),
            Part::Transfer(_) => 0,
        }
    }

    /// Sends packets. Returns a transfer, which only its connection can send.
    pub(super) async fn send<W: AsyncWrite + Unpin>(
        self,
        socket: &mut W,
    ) -> io::Result<Option<Transfer>> {
        match self {
            Part::Packets(packets) => socket.write_all(&packets).await?,
            Part::LargePacket(packet) => socket.write_all_buf(&mut packet.into_buf()).await?,
            Part::Transfer(transfer) => return Ok(Some(transfer)),
        }
        socket.flush().await?;
        Ok(None)
    }
}

/// The messages to another member that are not sent yet, and the socket for them.
pub(super) struct SendQueue<W> {
    state: Mutex<State<W>>,
    /// The task has something to do.
    wake: Notify,
}

struct State<W> {
    /// `None` while the task uses it.
    socket: Option<W>,
    /// What the socket has not accepted of a direct write. It may begin within a packet, so it is sent
    /// first. It is empty if the socket has accepted all, but not sent it: TLS encrypts into a buffer.
    rest: Option<Vec<u8>>,
    heartbeats: Writer,
    /// Whether the other end knows FRAGMENT.
    allows_fragments: bool,
    /// The unsent bytes of a part that is sent in fragments.
    fragmented: Option<Box<dyn Buf + Send>>,
    /// Everything else before `packets`.
    parts: VecDeque<Part>,
    /// Bytes in `rest`, `fragmented` and `parts`, and those that the task is sending.
    parts_bytes: usize,
    /// The part of `parts_bytes` that the task is sending.
    sending_bytes: usize,
    /// The packets after `parts`.
    packets: Writer,
    is_closed: bool,
    failure: Option<io::Error>,
    meter: Option<QueueMeter>,
}

impl<W: AsyncWrite + Unpin> SendQueue<W> {
    pub(super) fn new(socket: W) -> Self {
        SendQueue {
            state: Mutex::new(State {
                socket: Some(socket),
                rest: None,
                heartbeats: Writer::new(),
                allows_fragments: false,
                fragmented: None,
                parts: VecDeque::new(),
                parts_bytes: 0,
                sending_bytes: 0,
                packets: Writer::new(),
                is_closed: false,
                failure: None,
                meter: None,
            }),
            wake: Notify::new(),
        }
    }

    /// A queue with metrics.
    pub(super) fn for_learner(socket: W, learner: ServerId) -> Self {
        let mut queue = Self::new(socket);
        queue.state.get_mut().meter = Some(QueueMeter::new(learner));
        queue
    }

    /// Queues a packet for the next [`SendQueue::flush`]. Returns the number of queued bytes.
    #[inline]
    pub(super) fn push(&self, packet: &QuorumPacket) -> usize {
        if packet.data.as_ref().map_or(0, Bytes::len) <= COPIED_BYTES_MAX {
            return self.push_with(|out| packet.write(out));
        }
        let mut state = self.state.lock();
        state.count_packet();
        state.push_part(Part::LargePacket(packet.clone()));
        self.wake.notify_one();
        state.queued_bytes()
    }

    /// Queues the bytes that `write` appends, as [`SendQueue::push`] does.
    #[inline]
    pub(super) fn push_with(&self, write: impl FnOnce(&mut Writer)) -> usize {
        self.push_each([write], |write, out| write(out))
    }

    /// Queues a packet for each item, as [`SendQueue::push_with`] does.
    #[inline]
    pub(super) fn push_each<T>(
        &self,
        items: impl IntoIterator<Item = T>,
        write: impl Fn(T, &mut Writer),
    ) -> usize {
        let mut state = self.state.lock();
        for item in items {
            state.count_packet();
            if state.packets.len() > BUFFER_BYTES {
                // The caller may have much more to queue before it calls `flush`.
                state.end_buffer();
                self.wake.notify_one();
            }
            write(item, &mut state.packets);
        }
        state.queued_bytes()
    }

    /// Queues a heartbeat ahead of all other packets, and otherwise as [`SendQueue::push`] does.
    pub(super) fn push_heartbeat(&self, heartbeat: &QuorumPacket) -> usize {
        let mut state = self.state.lock();
        // A peer that knows heartbeats also knows fragments.
        state.allows_fragments = true;
        heartbeat.write(&mut state.heartbeats);
        state.queued_bytes() + state.heartbeats.len()
    }

    pub(super) fn queued_bytes(&self) -> usize {
        self.state.lock().queued_bytes()
    }

    pub(super) fn push_transfer(&self, transfer: Transfer) {
        self.state.lock().push_part(Part::Transfer(transfer));
    }

    /// Sends what the socket accepts now, and has the task send the rest.
    pub(super) fn flush(&self) {
        let mut state = self.state.lock();
        // Without the socket, there is nothing to do: the task looks for more before it returns it.
        let Some(mut socket) = state.socket.take() else {
            return;
        };
        let bytes = state.heartbeats.len() + state.packets.len();
        if !state.has_parts() && (1..=FRAGMENT_BYTES).contains(&bytes) {
            state.write_directly(&mut socket);
        }
        state.socket = Some(socket);
        if state.has_parts() || !state.heartbeats.is_empty() || !state.packets.is_empty() {
            self.wake.notify_one();
        }
    }

    /// Ends the connection once everything is sent.
    pub(super) fn close(&self) {
        let mut state = self.state.lock();
        state.is_closed = true;
        state.measure(QueueMeter::mark_closed);
        self.wake.notify_one();
    }

    /// Ends the connection at once.
    pub(super) fn fail(&self, error: io::Error) {
        self.state.lock().failure = Some(error);
        self.wake.notify_one();
    }

    /// Waits for something that [`SendQueue::flush`] has left. The socket is the caller's until
    /// [`SendQueue::return_socket`]. `None` once the queue is closed and empty.
    pub(super) async fn next(&self) -> io::Result<Option<(W, Part)>> {
        loop {
            {
                let mut state = self.state.lock();
                if let Some(error) = state.failure.take() {
                    return Err(error);
                }
                // The part of the last call has been sent.
                let sent_bytes = mem::take(&mut state.sending_bytes);
                state.parts_bytes -= sent_bytes;
                state.measure(|meter| meter.count_sent(sent_bytes));
                if let Some((part, bytes)) = state.take_next() {
                    state.sending_bytes = bytes;
                    return Ok(state.socket.take().map(|socket| (socket, part)));
                }
                if state.is_closed {
                    return Ok(None);
                }
            }
            self.wake.notified().await;
        }
    }

    pub(super) fn return_socket(&self, socket: W) {
        self.state.lock().socket = Some(socket);
    }

    pub(super) fn take_socket(&self) -> Option<W> {
        self.state.lock().socket.take()
    }
}

impl<W: AsyncWrite + Unpin> State<W> {
    /// Writes `heartbeats` and `packets`. What the socket does not accept becomes the `rest`.
    fn write_directly(&mut self, socket: &mut W) {
        let queued_bytes = self.packets.len();
        if !self.heartbeats.is_empty() {
            self.heartbeats.raw(self.packets.as_slice());
            self.packets = mem::take(&mut self.heartbeats);
        }

        let mut context = Context::from_waker(Waker::noop());
        let mut is_flushed = true;
        while is_flushed && !self.packets.is_empty() {
            let written = Pin::new(&mut *socket).poll_write(&mut context, self.packets.as_slice());
            let Poll::Ready(Ok(written @ 1..)) = written else {
                // The task waits for the socket, or gets the same error.
                break;
            };
            self.packets.remove_first(written);
            let flushed = Pin::new(&mut *socket).poll_flush(&mut context);
            is_flushed = matches!(flushed, Poll::Ready(Ok(())));
        }

        let sent_bytes = queued_bytes.saturating_sub(self.packets.len());
        self.measure(|meter| meter.count_sent(sent_bytes));
        if !is_flushed || !self.packets.is_empty() {
            self.parts_bytes += self.packets.len();
            self.rest = Some(mem::take(&mut self.packets).into_vec());
        }
    }
}

impl<W> State<W> {
    fn has_parts(&self) -> bool {
        self.rest.is_some() || self.fragmented.is_some() || !self.parts.is_empty()
    }

    /// What the task sends next, and how many of `parts_bytes` that is.
    fn take_next(&mut self) -> Option<(Part, usize)> {
        if let Some(rest) = self.rest.take() {
            let bytes = rest.len();
            return Some((Part::Packets(rest), bytes));
        }
        if !self.heartbeats.is_empty() {
            return Some((Part::Packets(mem::take(&mut self.heartbeats).into_vec()), 0));
        }
        if let Some(unsent) = self.fragmented.take() {
            return Some(self.take_fragment(unsent));
        }

        if self.parts.is_empty() {
            self.end_buffer();
        }
        let part = self.parts.pop_front()?;
        let bytes = part.len_bytes();
        let is_fragmented = self.allows_fragments && bytes > FRAGMENT_BYTES;
        let unsent: Box<dyn Buf + Send> = match part {
            Part::Packets(packets) if is_fragmented => Box::new(Bytes::from(packets)),
            Part::LargePacket(packet) if is_fragmented => Box::new(packet.into_buf()),
            part => return Some((part, bytes)),
        };
        // A large packet was counted without its identities.
        self.parts_bytes = self.parts_bytes - bytes + unsent.remaining();
        Some(self.take_fragment(unsent))
    }

    /// Makes a FRAGMENT of the next bytes of `unsent`, and keeps the rest in `fragmented`. Returns the
    /// fragment and the length of its data. Its zxid field has the number of bytes that still follow.
    fn take_fragment(&mut self, mut unsent: Box<dyn Buf + Send>) -> (Part, usize) {
        let bytes = unsent.remaining().min(FRAGMENT_BYTES);
        let data = Some(unsent.copy_to_bytes(bytes));
        let following_bytes = unsent.remaining();
        if following_bytes > 0 {
            self.fragmented = Some(unsent);
        }
        let zxid = following_bytes as i64;
        let fragment = QuorumPacket { kind: PacketType::FRAGMENT, zxid, data, auth: None };
        (Part::LargePacket(fragment), bytes)
    }

    fn measure(&mut self, record: impl FnOnce(&mut QueueMeter)) {
        if let Some(meter) = &mut self.meter {
            record(meter);
        }
    }

    fn count_packet(&mut self) {
        let bytes_ahead = self.queued_bytes();
        self.measure(|meter| meter.count_packet(bytes_ahead));
    }

    fn queued_bytes(&self) -> usize {
        self.parts_bytes + self.packets.len()
    }

    fn push_part(&mut self, part: Part) {
        self.end_buffer();
        self.parts_bytes += part.len_bytes();
        self.parts.push_back(part);
    }

    /// Moves `packets`, if there are any, to the end of `parts`.
    fn end_buffer(&mut self) {
        let packets = mem::take(&mut self.packets).into_vec();
        if !packets.is_empty() {
            self.parts_bytes += packets.len();
            self.parts.push_back(Part::Packets(packets));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::peers::liveness::empty_heartbeat;
    use tokio::io::{AsyncReadExt as _, duplex};

    #[tokio::test]
    async fn the_task_sends_what_the_socket_did_not_accept() {
        let (socket, mut other) = duplex(100);
        let queue = SendQueue::new(socket);
        let bytes: Vec<u8> = (0..=255).collect();
        queue.push_with(|out| out.raw(&bytes));
        queue.flush();
        let sending = async {
            let (mut socket, part) = queue.next().await.unwrap().expect("a part");
            let Part::Packets(rest) = part else {
                panic!("no transfer was queued");
            };
            assert_eq!(rest, bytes[100..]);
            socket.write_all(&rest).await.unwrap();
            queue.return_socket(socket);
        };
        let mut received = vec![0; bytes.len()];
        let (read, ()) = tokio::join!(other.read_exact(&mut received), sending);
        read.unwrap();
        assert_eq!(received, bytes);
    }

    /// The caller closes a link whose queue is too long.
    #[test]
    fn heartbeats_that_a_member_does_not_read_count_as_queued() {
        let (socket, _other) = duplex(1);
        let queue = SendQueue::new(socket);
        let counts = [(); 3].map(|()| queue.push_heartbeat(&empty_heartbeat(None)));
        assert_eq!(counts, [1, 2, 3].map(|heartbeats| heartbeats * PACKET_BYTES));
    }
}
