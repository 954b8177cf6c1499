//! The task of a client connection: it reads, writes and enforces the timeouts.
//!
//! Only this task uses the socket. It serves requests directly from the read buffer that all tasks
//! of a thread share, and copies only unfinished or delayed ones. Output is taken from the
//! connection's buffer and written in one piece.

use super::words::{SlowAnswer, WordAnswer, WordHandler};
use crate::service::{
    CloseReason, Connection, IDLE_CAPACITY, NextFrame, Permit, Phase, Service, next_frame,
};
use std::cell::RefCell;
use std::future::{Future, poll_fn};
use std::io;
use std::mem;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, Sleep};
use zk_metrics::{METRICS, Site, ms, sample};

const READ_BYTES: usize = 64 << 10;
/// Delay before a connection that waits for memory, or is paused by a limit, retries.
const RETRY_DELAY: Duration = Duration::from_millis(50);
/// How long a connect request waits until this member is ready for it. A leader change takes some
/// milliseconds, and a client that all members refuse fails its requests or pauses for a second.
const CONNECT_WAIT: Duration = Duration::from_millis(100);
/// Delay before a waiting connect request is checked again.
const CONNECT_RETRY_DELAY: Duration = Duration::from_millis(2);
/// The longest connect request. Clients send 45 bytes, and none is authenticated yet.
const CONNECT_BYTES_MAX: usize = 1 << 10;
/// How long a closed connection may take to send its last bytes.
const LINGER: Duration = Duration::from_secs(2);
/// Reads that discard what the client of a closed connection still sends.
const LINGER_READS: u32 = 64;
/// Rounds before the task yields to others.
const ROUNDS: u32 = 16;

thread_local! {
    static SCRATCH: RefCell<Vec<u8>> = RefCell::new(vec![0; READ_BYTES]);
}

/// The service uses the standard library's clock, the timers here Tokio's.
fn now() -> std::time::Instant {
    std::time::Instant::now()
}

fn session_timeout(timeout_ms: i32) -> Duration {
    Duration::from_millis(u64::try_from(timeout_ms).unwrap_or(0))
}

/// A wait for one of the service's permits.
type PendingPermit = Pin<Box<dyn Future<Output = Option<Permit>> + Send>>;

/// A connect request whose session is not open yet. It is repeated if the member loses its leader
/// meanwhile.
struct PendingConnect {
    packet: Vec<u8>,
    /// When it stops waiting for the member to be ready; `None` while it does not wait.
    deadline: Option<Instant>,
}

enum End {
    /// At once: the client disconnected, or the remaining output is discarded.
    Abrupt,
    /// All output was sent.
    Graceful,
}

pub(super) struct Task<S> {
    service: Arc<Service>,
    connection: Arc<Connection>,
    guard: ConnectionGuard,
    stream: S,
    /// The stream may have buffered written bytes, as TLS does.
    unflushed: bool,
    /// An unfinished request, or requests that a limit delays.
    input: Vec<u8>,
    held_back: bool,
    /// Requests wait at the throttle. More input is buffered up to a limit, with its arrival time.
    waits_at_throttle: bool,
    must_retry: bool,
    connect_request: Option<Box<PendingConnect>>,
    /// For a long read that waits to start.
    long_read_permit: Option<PendingPermit>,
    /// For a large write that waits to start.
    large_write_permit: Option<PendingPermit>,
    /// A four-letter word to answer before the socket is shut down.
    slow_word: Option<SlowAnswer>,
    sending: Vec<u8>,
    sent: usize,
    /// When the timeout last restarted. See [`Task::restart_timeout`].
    last_activity: Instant,
    last_read: Instant,
    /// When the client last received output while its input was held back.
    last_sent: Instant,
    timeout: Timeout,
}

/// What the timer enforces.
#[derive(PartialEq, Eq)]
enum Timeout {
    Handshake,
    Session(Duration),
    /// None, until a background thread has written the last reply of a closed connection.
    Suspended,
    /// [`LINGER`], from when the client first did not accept all output.
    Linger,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Task<S> {
    pub(super) fn new(guard: ConnectionGuard, stream: S) -> Self {
        Task {
            service: Arc::clone(&guard.service),
            connection: Arc::clone(&guard.connection),
            guard,
            stream,
            unflushed: false,
            input: Vec::new(),
            held_back: false,
            waits_at_throttle: false,
            must_retry: false,
            connect_request: None,
            long_read_permit: None,
            large_write_permit: None,
            slow_word: None,
            sending: Vec::new(),
            sent: 0,
            last_activity: Instant::now(),
            last_read: Instant::now(),
            last_sent: Instant::now(),
            timeout: Timeout::Handshake,
        }
    }

    /// Serves the connection until it ends.
    pub(super) async fn run(mut self) {
        let handshake = Duration::from_millis(self.service.settings.handshake_timeout_ms);
        let mut timer = Box::pin(tokio::time::sleep(handshake));
        let mut end = poll_fn(|cx| self.poll(cx, timer.as_mut())).await;
        if let Some(slow) = self.slow_word.take() {
            let (answer, _permit) = slow.await;
            self.answer_word(&answer);
            drop(answer);
            end = poll_fn(|cx| self.poll(cx, timer.as_mut())).await;
        }
        let reason = {
            let mut state = self.connection.state.lock();
            state.close(CloseReason::ClientGone);
            state.close
        };
        tracing::debug!(peer = %self.connection.peer, ?reason, "connection closed");
        drop(self.guard);
        if matches!(end, End::Graceful) {
            // After the timeout, the client only loses output that it has not read.
            let _ = tokio::time::timeout(LINGER, shut_down(&mut self.stream)).await;
        }
    }

    fn poll(&mut self, cx: &mut Context<'_>, mut timer: Pin<&mut Sleep>) -> Poll<End> {
        self.connection.waker.register(cx.waker());
        for _ in 0..ROUNDS {
            let mut progress = self.connection.signalled.swap(false, Ordering::AcqRel);
            progress |= self.poll_permits(cx);
            if progress || self.held_back || self.must_retry {
                self.serve_buffered();
            }
            let Ok(has_sent) = self.poll_send(cx) else {
                return Poll::Ready(End::Abrupt);
            };
            progress |= has_sent;
            let phase = self.update_timeout(has_sent, timer.as_mut());
            if phase == Phase::Closed {
                return self.poll_remaining_output(cx, timer.as_mut());
            }
            match self.poll_receive(cx) {
                Ok(received) => progress |= received,
                Err(_) => return Poll::Ready(End::Abrupt),
            }
            if !progress {
                if self.must_retry {
                    let delay = match phase {
                        Phase::Open => RETRY_DELAY,
                        _ => CONNECT_RETRY_DELAY,
                    };
                    let soon = Instant::now() + delay;
                    if timer.deadline() > soon {
                        timer.as_mut().reset(soon);
                    }
                }
                if timer.as_mut().poll(cx).is_pending() {
                    return Poll::Pending;
                }
                if let Some(until) = self.idle_deadline() {
                    timer.as_mut().reset(until);
                } else {
                    self.connection.close(CloseReason::TimedOut);
                }
            }
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    }

    /// Returns true if a permit was granted to a long read or a large write.
    fn poll_permits(&mut self, cx: &mut Context<'_>) -> bool {
        let mut given = |place: &mut Option<PendingPermit>| {
            let Poll::Ready(permit) = place.as_mut()?.as_mut().poll(cx) else {
                return None;
            };
            *place = None;
            permit
        };
        let (read, change) =
            (given(&mut self.long_read_permit), given(&mut self.large_write_permit));
        if read.is_none() && change.is_none() {
            return false;
        }
        let mut state = self.connection.state.lock();
        state.long_read_permit = read.or(state.long_read_permit.take());
        state.large_write_permit = change.or(state.large_write_permit.take());
        true
    }

    /// Starts the timeout of a session that has opened, and restarts it while the server is the
    /// reason for the client's silence. Returns the connection's phase.
    fn update_timeout(&mut self, has_sent: bool, timer: Pin<&mut Sleep>) -> Phase {
        let state = self.connection.state.lock();
        if state.phase != Phase::Open {
            self.connection.set_waits_for_server(false);
            return state.phase;
        }
        let (timeout, opened_at) = (session_timeout(state.timeout_ms), state.opened_at);
        let has_work = !state.pending_replies.is_empty()
            || self.long_read_permit.is_some()
            || self.large_write_permit.is_some();
        drop(state);
        let mut is_active = false;
        if self.timeout == Timeout::Handshake {
            self.timeout = Timeout::Session(timeout);
            self.connect_request = None;
            self.last_activity = opened_at.into();
            is_active = true;
            // The handshake's timeout may be longer than the session's.
            timer.reset(Instant::now());
        }
        if has_sent && self.held_back {
            // Its pings are not read meanwhile, but it receives: it is alive.
            self.last_sent = Instant::now();
            is_active = true;
        }
        // This task does not read, so it would not notice a disconnect. Clients disconnect if they
        // receive nothing for two thirds of their timeout. Source: `ClientCnxn.java` readTimeout.
        is_active |= self.must_retry && self.last_read.max(self.last_sent).elapsed() < timeout;
        // With unsent output, the server waits for the client, which may be frozen.
        let waits = has_work && self.sent == self.sending.len();
        is_active |= waits != self.connection.waits_for_server();
        if is_active {
            if !self.restart_timeout() {
                return Phase::Closed;
            }
            self.connection.set_waits_for_server(waits);
        }
        Phase::Open
    }

    /// Restarts the timeout, and renews the session if it is open. Once the session's timeout has
    /// passed, closes the connection instead and returns false: the leader may have expired the
    /// session, but after a reply the client would rely on it for another timeout.
    fn restart_timeout(&mut self) -> bool {
        let silent_since = mem::replace(&mut self.last_activity, Instant::now());
        let Timeout::Session(timeout) = self.timeout else {
            return true;
        };
        let is_in_every_report = self.connection.waits_for_server();
        let is_in_time = |now| is_in_every_report || now < silent_since + timeout;
        if is_in_time(self.last_activity) {
            self.connection.note_activity();
            // If this thread has just stalled, the last report before the timeout lacks the session.
            if is_in_time(Instant::now()) {
                return true;
            }
        }
        self.connection.close(CloseReason::TimedOut);
        false
    }

    /// When the client times out; `None` if it has.
    fn idle_deadline(&mut self) -> Option<Instant> {
        if self.connection.waits_for_server() {
            self.last_activity = Instant::now();
        }
        let allowed = match self.timeout {
            Timeout::Session(timeout) => timeout,
            _ => Duration::from_millis(self.service.settings.handshake_timeout_ms),
        };
        let until = self.last_activity + allowed;
        (until > Instant::now()).then_some(until)
    }

    /// Sends a closed connection's remaining output, for a limited time.
    fn poll_remaining_output(
        &mut self,
        cx: &mut Context<'_>,
        mut timer: Pin<&mut Sleep>,
    ) -> Poll<End> {
        let reason = {
            let mut state = self.connection.state.lock();
            // Other connections may wait for these permits.
            (state.long_read_permit, state.large_write_permit) = (None, None);
            (self.long_read_permit, self.large_write_permit) = (None, None);
            state.close
        };
        if let Some(CloseReason::SlowReader | CloseReason::Overloaded) = reason {
            return Poll::Ready(End::Abrupt);
        }
        loop {
            match self.poll_send(cx) {
                Ok(true) => {}
                Ok(false) if self.sent == self.sending.len() && !self.unflushed => {
                    if self.connection.state.lock().pending_replies.is_empty() {
                        return Poll::Ready(End::Graceful);
                    }
                    // A background thread is writing the last reply, and then wakes this task. The
                    // client gets its full time afterwards.
                    self.timeout = Timeout::Suspended;
                    return Poll::Pending;
                }
                Ok(false) => break,
                Err(_) => return Poll::Ready(End::Abrupt),
            }
        }
        if mem::replace(&mut self.timeout, Timeout::Linger) != Timeout::Linger {
            timer.as_mut().reset(Instant::now() + LINGER);
        }
        match timer.poll(cx) {
            Poll::Ready(()) => Poll::Ready(End::Abrupt),
            Poll::Pending => Poll::Pending,
        }
    }

    /// Writes pending output. True if any was written.
    fn poll_send(&mut self, cx: &mut Context<'_>) -> io::Result<bool> {
        let mut moved = 0;
        loop {
            if self.sent == self.sending.len() && !self.take_output() {
                return self.poll_flush(cx).map(|()| moved > 0);
            }
            let rest = &self.sending[self.sent..];
            match Pin::new(&mut self.stream).poll_write(cx, rest) {
                Poll::Ready(Ok(0)) => return Err(io::ErrorKind::WriteZero.into()),
                Poll::Ready(Ok(sent)) => {
                    self.sent += sent;
                    self.unflushed = true;
                    moved += sent;
                }
                Poll::Ready(Err(error)) => return Err(error),
                Poll::Pending => {
                    if moved > 0 {
                        self.connection.state.lock().note_progress(moved);
                    }
                    return Ok(moved > 0);
                }
            }
        }
    }

    /// Flushes the stream as far as the socket accepts it now.
    fn poll_flush(&mut self, cx: &mut Context<'_>) -> io::Result<()> {
        if self.unflushed {
            match Pin::new(&mut self.stream).poll_flush(cx) {
                Poll::Ready(flushed) => {
                    flushed?;
                    self.unflushed = false;
                }
                Poll::Pending => {}
            }
        }
        Ok(())
    }

    /// Exchanges the sent buffer for the connection's output. False if there is none.
    fn take_output(&mut self) -> bool {
        self.sending.clear();
        self.sent = 0;
        if self.sending.capacity() > IDLE_CAPACITY {
            self.sending = Vec::new();
        }
        let mut state = self.connection.state.lock();
        state.sending_bytes = 0;
        let Some(output) = state.take_output(mem::take(&mut self.sending)) else {
            return false;
        };
        self.sending = output;
        state.sending_bytes = self.sending.len();
        if state.close != Some(CloseReason::FourLetterWord) {
            METRICS.response_bytes.add(self.sending.len());
        }
        let packets = mem::take(&mut state.out_packets);
        state.info.sent += packets;
        drop(state);
        self.service.stats.sent(packets);
        true
    }

    /// Reads once and serves the input. True if there was any.
    fn poll_receive(&mut self, cx: &mut Context<'_>) -> io::Result<bool> {
        let opening = self.connect_request.is_some();
        let kept = self.held_back && self.waits_at_throttle;
        let full = self.input.len() >= READ_BYTES;
        if (self.held_back && (!kept || full)) || (opening && !self.input.is_empty()) {
            return Ok(false);
        }
        SCRATCH.with_borrow_mut(|scratch| {
            let mut buffer = ReadBuf::new(scratch);
            match Pin::new(&mut self.stream).poll_read(cx, &mut buffer) {
                Poll::Pending => Ok(false),
                Poll::Ready(Err(error)) => Err(error),
                Poll::Ready(Ok(())) if buffer.filled().is_empty() => {
                    Err(io::ErrorKind::UnexpectedEof.into())
                }
                Poll::Ready(Ok(())) if !self.restart_timeout() => Ok(true),
                Poll::Ready(Ok(())) if kept => {
                    let bytes = buffer.filled();
                    METRICS.bytes_received_count.add(bytes.len());
                    self.input.extend_from_slice(bytes);
                    let mut state = self.connection.state.lock();
                    state.arrivals.add(now(), bytes.len());
                    Ok(true)
                }
                Poll::Ready(Ok(())) => {
                    self.receive(buffer.filled());
                    Ok(true)
                }
            }
        })
    }

    fn receive(&mut self, bytes: &[u8]) {
        METRICS.bytes_received_count.add(bytes.len());
        self.last_read = self.last_activity;
        if self.input.is_empty() {
            let consumed = self.serve(bytes);
            self.input.extend_from_slice(&bytes[consumed..]);
        } else {
            self.input.extend_from_slice(bytes);
            self.serve_buffered();
        }
    }

    /// Serves buffered input, and reads that were queued behind a write.
    fn serve_buffered(&mut self) {
        let mut input = mem::take(&mut self.input);
        let consumed = self.serve(&input);
        input.drain(..consumed);
        if input.is_empty() && input.capacity() > IDLE_CAPACITY {
            input = Vec::new();
        } else if consumed > 0 && self.must_retry {
            // While the rest waits for memory, only its length is counted.
            input.shrink_to(IDLE_CAPACITY);
        }
        self.input = input;
    }

    /// Serves requests from the front of `input`. Returns the bytes consumed.
    fn serve(&mut self, input: &[u8]) -> usize {
        let phase = self.connection.state.lock().phase;
        match phase {
            Phase::New if self.connect_request.is_some() => {
                if input.is_empty() || self.must_retry {
                    self.connect();
                } else {
                    // A repetition. The task has stopped reading behind the client's first requests,
                    // so the client may have left unnoticed, and use its session elsewhere.
                    self.connection.close(CloseReason::NotServing);
                }
                0
            }
            Phase::New => self.serve_first(input),
            Phase::Opening | Phase::Closed => 0,
            Phase::Open => {
                let sample = input.first().and_then(|_| sample(Site::Input));
                let served = self.service.serve(&self.connection, input);
                if let Some(sample) = sample {
                    if served.consumed > 0 {
                        let waited = ms(sample.at - self.last_read.into_std());
                        METRICS.request_throttle_queue_time_ms.add_sample(sample, waited);
                    }
                    if served.held_back {
                        let bytes = (input.len() - served.consumed) as f64;
                        METRICS.netty_queued_buffer_capacity.add_sample(sample, bytes);
                    }
                }
                self.held_back = served.held_back;
                self.waits_at_throttle = served.waits_at_throttle;
                self.must_retry = served.lacks_memory || served.is_paused;
                if served.lacks_memory {
                    self.service.free_memory();
                }
                if served.needs_read_permit && self.long_read_permit.is_none() {
                    self.long_read_permit = Some(Box::pin(self.service.long_reads.acquire()));
                    // The future joins the queue only when it is polled.
                    self.connection.wake();
                }
                if let Some(kilobytes) = served.needs_write_kilobytes
                    && self.large_write_permit.is_none()
                {
                    let place = self.service.large_writes.acquire(kilobytes);
                    self.large_write_permit = Some(Box::pin(place));
                    self.connection.wake();
                }
                served.consumed
            }
        }
    }

    fn answer_word(&self, answer: &str) {
        let mut state = self.connection.state.lock();
        state.out.raw(answer.as_bytes());
        state.info.received += 1;
        self.service.stats.received(1);
    }

    /// Serves the first packet: a four-letter word or a connect request.
    fn serve_first(&mut self, input: &[u8]) -> usize {
        if let Some(answer) = (self.guard.words)(input) {
            match answer {
                WordAnswer::Ready(text) => self.answer_word(&text),
                WordAnswer::Slow(answer) => self.slow_word = Some(answer),
            }
            self.connection.close(CloseReason::FourLetterWord);
            return 4;
        }
        match next_frame(input, CONNECT_BYTES_MAX) {
            NextFrame::Incomplete => 0,
            NextFrame::BadLength(len) => {
                tracing::warn!(peer = %self.connection.peer, len,
                    "closing a connection: the length of its first packet is invalid");
                self.connection.close(CloseReason::BadPacket);
                0
            }
            NextFrame::Complete(packet) => {
                self.service.stats.received(1);
                self.connect_request =
                    Some(Box::new(PendingConnect { packet: packet.to_vec(), deadline: None }));
                self.connect();
                4 + packet.len()
            }
        }
    }

    /// Passes the connect request to the service once that is ready for it, or after
    /// [`CONNECT_WAIT`].
    fn connect(&mut self) {
        let Some(request) = &mut self.connect_request else {
            return;
        };
        let now = Instant::now();
        let deadline = *request.deadline.get_or_insert(now + CONNECT_WAIT);
        self.must_retry = now < deadline && !self.service.is_ready_for(&request.packet);
        if !self.must_retry {
            request.deadline = None;
            self.service.connect(&self.connection, &request.packet);
            self.connection.wake();
        }
    }
}

/// Shuts down the stream and discards further input. Closing a socket with unread input resets it,
/// and the client may then lose the last replies.
async fn shut_down<S: AsyncRead + AsyncWrite + Unpin>(stream: &mut S) {
    let ended = poll_fn(|cx| Pin::new(&mut *stream).poll_shutdown(cx)).await;
    for _ in 0..LINGER_READS {
        let more = ended.is_ok() && poll_fn(|cx| poll_discard(stream, cx)).await;
        if !more {
            return;
        }
    }
}

/// Reads and discards; false once the client has closed the connection.
fn poll_discard<S: AsyncRead + Unpin>(stream: &mut S, cx: &mut Context<'_>) -> Poll<bool> {
    SCRATCH.with_borrow_mut(|scratch| {
        let mut buffer = ReadBuf::new(scratch);
        Pin::new(stream)
            .poll_read(cx, &mut buffer)
            .map(|read| read.is_ok() && !buffer.filled().is_empty())
    })
}

/// Removes the connection from the service when its task ends or is dropped.
pub(super) struct ConnectionGuard {
    service: Arc<Service>,
    words: WordHandler,
    connection: Arc<Connection>,
    is_counted_as_plaintext: bool,
}

impl ConnectionGuard {
    pub(super) fn new(
        service: Arc<Service>,
        words: WordHandler,
        connection: Arc<Connection>,
    ) -> Self {
        ConnectionGuard { service, words, connection, is_counted_as_plaintext: false }
    }

    pub(super) fn service(&self) -> &Service {
        &self.service
    }

    pub(super) fn connection(&self) -> &Connection {
        &self.connection
    }

    /// Counts the client as one without TLS until this is dropped.
    pub(super) fn count_as_plaintext(&mut self) {
        self.service.stats.add_plaintext_clients(1);
        self.is_counted_as_plaintext = true;
    }
}

impl Drop for ConnectionGuard {
    fn drop(&mut self) {
        self.service.remove_connection(&self.connection);
        if self.is_counted_as_plaintext {
            self.service.stats.add_plaintext_clients(-1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::words::no_words;
    use super::*;
    use crate::service::{Serving, Settings};
    use futures::FutureExt as _;
    use std::net::{Ipv4Addr, SocketAddr};
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream};
    use tokio::sync::Semaphore;
    use tokio::time::sleep;
    use zk_protocol::client::connect::ConnectRequest;
    use zk_protocol::ids::{SessionId, Zxid};
    use zk_protocol::jute::Record as _;
    use zk_tree::Database;

    /// Sends the connect request of a client that has seen `last_zxid_seen`.
    async fn request_session(
        service: &Arc<Service>,
        last_zxid_seen: Zxid,
    ) -> (Arc<Connection>, DuplexStream) {
        let request = ConnectRequest {
            protocol_version: 0,
            last_zxid_seen,
            timeout_ms: 30_000,
            session: SessionId(0),
            passwd: Vec::new(),
            read_only: None,
        };
        let packet = request.to_vec();
        let (mut client, stream) = tokio::io::duplex(1000);
        client.write_u32(packet.len() as u32).await.unwrap();
        client.write_all(&packet).await.unwrap();
        let connection = service.accept(([127, 0, 0, 1], 1).into()).unwrap();
        let guard = ConnectionGuard::new(Arc::clone(service), no_words(), Arc::clone(&connection));
        tokio::spawn(Task::new(guard, stream).run());
        (connection, client)
    }

    #[tokio::test(start_paused = true)]
    async fn a_connect_request_waits_for_the_clients_last_zxid_and_for_the_next_leader() {
        let service = Service::new(Settings::default(), Database::new(), 1);
        service.start_serving(Serving::Follower);
        let (connection, _client) = request_session(&service, Zxid(1)).await;
        let phase = || connection.state.lock().phase;
        sleep(CONNECT_WAIT / 4).await;
        assert_eq!(phase(), Phase::New, "the member is behind");
        service.database.write().set_last_processed(Zxid(1));
        service.note_applied(&service.database.read());
        service.stop_serving();
        sleep(CONNECT_WAIT / 4).await;
        assert_eq!(phase(), Phase::New, "the member has no leader");
        service.start_serving(Serving::Follower);
        sleep(2 * CONNECT_RETRY_DELAY).await;
        assert_eq!(phase(), Phase::Opening);
        assert_eq!(service.drain_touched(), []);
    }

    #[tokio::test(start_paused = true)]
    async fn a_session_that_is_being_opened_is_opened_under_the_next_leader() {
        let service = Service::new(Settings::default(), Database::new(), 1);
        service.start_serving(Serving::Follower);
        let (connection, _client) = request_session(&service, Zxid::ZERO).await;
        let session = || connection.state.lock().session;
        // The time in which the request was with the old leader does not count.
        sleep(2 * CONNECT_WAIT).await;
        let first = session();
        service.stop_serving();
        sleep(CONNECT_WAIT / 2).await;
        service.start_serving(Serving::Follower);
        sleep(2 * CONNECT_RETRY_DELAY).await;
        assert!(service.has_session(session()) && !service.has_session(first));
        service.complete_revalidation(connection.id, first, true);
        assert_eq!(connection.state.lock().phase, Phase::Opening);
        service.complete_revalidation(connection.id, session(), true);
        assert_eq!(connection.state.lock().phase, Phase::Open);
    }

    /// Its request could otherwise take the session from the client's next connection.
    #[tokio::test(start_paused = true)]
    async fn a_connect_request_stops_waiting_when_its_client_disconnects() {
        let service = Service::new(Settings::default(), Database::new(), 1);
        let (connection, client) = request_session(&service, Zxid::ZERO).await;
        sleep(CONNECT_WAIT / 4).await;
        drop(client);
        sleep(CONNECT_WAIT / 4).await;
        assert_eq!(connection.state.lock().close, Some(CloseReason::ClientGone));
    }

    #[tokio::test(start_paused = true)]
    async fn a_connect_request_with_requests_behind_it_waits_but_is_not_repeated() {
        let service = Service::new(Settings::default(), Database::new(), 1);
        let (connection, mut client) = request_session(&service, Zxid::ZERO).await;
        client.write_all(b"a request").await.unwrap();
        sleep(CONNECT_WAIT / 4).await;
        service.start_serving(Serving::Follower);
        sleep(CONNECT_WAIT / 4).await;
        assert_eq!(connection.state.lock().phase, Phase::Opening);
        service.stop_serving();
        service.start_serving(Serving::Follower);
        sleep(CONNECT_WAIT / 4).await;
        assert_eq!(connection.state.lock().close, Some(CloseReason::NotServing));
    }

    #[tokio::test(start_paused = true)]
    async fn a_connect_request_is_refused_after_its_wait() {
        let service = Service::new(Settings::default(), Database::new(), 1);
        for reason in [CloseReason::NotServing, CloseReason::ZxidAhead] {
            let started = Instant::now();
            let (connection, mut client) = request_session(&service, Zxid(1)).await;
            assert_eq!(client.read(&mut [0]).await.unwrap(), 0);
            assert!((CONNECT_WAIT..2 * CONNECT_WAIT).contains(&started.elapsed()));
            assert_eq!(connection.state.lock().close, Some(reason));
            service.start_serving(Serving::Follower);
        }
    }

    #[tokio::test]
    async fn a_closed_connection_sends_its_last_output_although_its_idle_timer_has_expired() {
        let service = Service::new(Settings::default(), Database::new(), 1);
        let peer = SocketAddr::from((Ipv4Addr::LOCALHOST, 1));
        let connection = service.accept(peer).unwrap();
        {
            let mut state = connection.state.lock();
            state.out.raw(b"the last reply");
            state.close(CloseReason::SessionClosed);
        }
        // Accepts less than the reply at once.
        let (mut client, stream) = tokio::io::duplex(4);
        let mut task = Task::new(ConnectionGuard::new(service, no_words(), connection), stream);
        let mut timer = Box::pin(tokio::time::sleep(Duration::ZERO));
        timer.as_mut().await;
        let mut reply = [0; 14];
        let end = poll_fn(|cx| task.poll(cx, timer.as_mut()));
        let (end, _) = tokio::join!(end, async {
            tokio::time::timeout(LINGER, client.read_exact(&mut reply)).await
        });
        assert!(matches!(end, End::Graceful));
        assert_eq!(&reply, b"the last reply");
    }

    const SLOW_ANSWER: &str = "more than four bytes";

    fn slow_words(permits: &Arc<Semaphore>) -> WordHandler {
        let permits = Arc::clone(permits);
        Arc::new(move |_| {
            let permit = Arc::clone(&permits).acquire_owned();
            Some(WordAnswer::Slow(Box::pin(async { (SLOW_ANSWER.to_owned(), permit.await.ok()) })))
        })
    }

    #[tokio::test(start_paused = true)]
    async fn a_listing_keeps_its_permit_until_it_is_sent() {
        let service = Service::new(Settings::default(), Database::new(), 0);
        let permits = Arc::new(Semaphore::new(2));
        let all = permits.available_permits();
        let connection = service.accept(([127, 0, 0, 1], 1).into()).unwrap();
        let (mut client, stream) = tokio::io::duplex(4);
        client.write_all(b"cons").await.unwrap();
        let task =
            Task::new(ConnectionGuard::new(service, slow_words(&permits), connection), stream)
                .run();
        tokio::join!(task, async {
            client.read_u8().await.unwrap();
            assert_eq!(permits.available_permits(), all - 1);
        });
        assert_eq!(permits.available_permits(), all);
    }

    #[tokio::test]
    async fn a_slow_word_waits_for_a_permit_and_is_answered_after_a_half_close() {
        let service = Service::new(Settings::default(), Database::new(), 0);
        let permits = Arc::new(Semaphore::new(0));
        let connection = service.accept(([127, 0, 0, 1], 1).into()).unwrap();
        let (mut client, stream) = tokio::io::duplex(1000);
        client.write_all(b"dirs\n").await.unwrap();
        client.shutdown().await.unwrap();
        let mut task = Box::pin(
            Task::new(ConnectionGuard::new(service, slow_words(&permits), connection), stream)
                .run(),
        );
        assert!(task.as_mut().now_or_never().is_none());
        permits.add_permits(1);
        task.await;
        let mut answer = String::new();
        client.read_to_string(&mut answer).await.unwrap();
        assert_eq!(answer, SLOW_ANSWER);
    }
}
