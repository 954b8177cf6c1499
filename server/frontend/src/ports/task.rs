//! The task of a client connection: it reads, writes and enforces the timeouts.
//!
//! Only this task reads the socket. It serves requests directly from the read buffer that all tasks
//! of a thread share, and copies only unfinished or delayed ones. Output is taken from the
//! connection's buffer and written in one piece.

use super::guard::ConnectionGuard;
use super::read_ahead::ReadAhead;
use super::turns::TurnQueue;
use super::words::{SlowAnswer, WordAnswer};
use crate::admission::{CONNECT_BYTES_MAX, WaitState};
use crate::connection::{CloseReason, Connection, IDLE_CAPACITY, Phase, Wait};
use crate::frontend::Frontend;
use crate::request::{NextFrame, next_frame};
use crate::serve::Served;
use std::cell::RefCell;
use std::future::{Future, poll_fn};
use std::io;
use std::mem;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, Sleep};
use zk_metrics::{METRICS, Site, ms, sample};
use zk_protocol::client::reply::FRAME_PREFIX;

/// The length of a four-letter word.
const WORD_BYTES: usize = 4;
/// The most bytes of one read from a socket.
const READ_BYTES: usize = 64 << 10;
/// Delay before a connection that waits for memory, or is paused by a limit, retries.
const RETRY_DELAY: Duration = Duration::from_millis(50);
/// How long a connect request waits until this member is ready for it. A leader change takes some
/// milliseconds, and a client that all members refuse fails its requests or pauses for a second.
const CONNECT_WAIT: Duration = Duration::from_millis(100);
/// Delay before a waiting connect request is checked again.
const CONNECT_RETRY_DELAY: Duration = Duration::from_millis(2);
/// How long a closed connection may take to send its last bytes.
const LINGER: Duration = Duration::from_secs(2);
/// Reads that discard what the client of a closed connection still sends.
const LINGER_READS: u32 = 64;
/// Rounds before the task yields to others.
const ROUNDS: u32 = 16;
/// The same on a shared ensemble: enough to read requests, send their replies, and find nothing more.
const SHARED_ROUNDS: u32 = 3;

thread_local! {
    static SCRATCH: RefCell<Vec<u8>> = RefCell::new(vec![0; READ_BYTES]);
}

/// A connect request whose session is not open yet. It is repeated if the member loses its leader
/// meanwhile.
struct PendingConnect {
    packet: Vec<u8>,
    /// When it stops waiting for the member to be ready; `None` while it does not wait.
    deadline: Option<Instant>,
}

/// How a connection's task ends, which decides whether the socket is shut down in an orderly way.
enum End {
    /// At once: the client disconnected, or the remaining output is discarded.
    Abrupt,
    /// All output was sent.
    Graceful,
}

/// The socket of one client, with the buffers and timeouts that only the connection's task uses.
pub(super) struct Task<S> {
    frontend: Arc<Frontend>,
    connection: Arc<Connection>,
    guard: ConnectionGuard,
    stream: S,
    /// The stream may have buffered written bytes, as TLS does.
    unflushed: bool,
    /// An unfinished request, or requests that a limit delays.
    input: Vec<u8>,
    /// What follows `input`.
    ahead: ReadAhead,
    /// The most bytes of the next read.
    read_bytes: usize,
    /// Why those requests, or queued ones, wait.
    wait: Option<Wait>,
    waiting: WaitState,
    turns: TurnQueue,
    connect_request: Option<Box<PendingConnect>>,
    /// A four-letter word to answer before the socket is shut down.
    slow_word: Option<SlowAnswer>,
    /// Output that was taken from the connection. Its first `sent` bytes are written to the socket.
    sending: Vec<u8>,
    sent: usize,
    /// `sending` waits for a lease that covers this time. Later requests do not delay it further.
    uncovered: Option<std::time::Instant>,
    /// When the timeout last restarted. See [`Task::restart_timeout`].
    last_activity: Instant,
    /// When input was last passed on to be served.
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
            frontend: Arc::clone(&guard.frontend),
            connection: Arc::clone(&guard.connection),
            guard,
            stream,
            unflushed: false,
            input: Vec::new(),
            ahead: ReadAhead::new(),
            read_bytes: IDLE_CAPACITY,
            wait: None,
            waiting: WaitState::default(),
            turns: TurnQueue::default(),
            connect_request: None,
            slow_word: None,
            sending: Vec::new(),
            sent: 0,
            uncovered: None,
            last_activity: Instant::now(),
            last_read: Instant::now(),
            last_sent: Instant::now(),
            timeout: Timeout::Handshake,
        }
    }

    /// Serves the connection until it ends.
    pub(super) async fn run(mut self) {
        let mut timer = Box::pin(tokio::time::sleep(self.frontend.config.handshake_timeout));
        let mut end = poll_fn(|cx| self.poll(cx, timer.as_mut())).await;
        self.report_if_stuck();
        if let Some(slow) = self.slow_word.take() {
            let (answer, _permit) = slow.await;
            self.answer_word(&answer);
            drop(answer);
            end = poll_fn(|cx| self.poll(cx, timer.as_mut())).await;
        }
        let reason = {
            let mut state = self.connection.lock();
            state.close(CloseReason::ClientGone);
            state.close_reason()
        };
        tracing::debug!(peer = %self.connection.peer, ?reason, "connection closed");
        drop(self.guard);
        drop(self.ahead);
        if matches!(end, End::Graceful)
            && let Some(_permit) = self.frontend.admission.connection_count.try_linger()
        {
            // After the timeout, the client only loses output that it has not read.
            let _ = tokio::time::timeout(LINGER, shut_down(&mut self.stream)).await;
        }
    }

    /// Works for the connection. On a shared ensemble, it waits for a turn of its namespace first.
    fn poll(&mut self, cx: &mut Context<'_>, timer: Pin<&mut Sleep>) -> Poll<End> {
        let namespace = || Some(Arc::clone(&self.connection.lock().share()?.namespace));
        let Some(namespace) = self.frontend.admission.shares.is_shared().then(namespace).flatten()
        else {
            self.turns = TurnQueue::default();
            return self.poll_rounds(ROUNDS, cx, timer);
        };
        let turn = ready!(self.turns.poll(&namespace, cx));
        let end = self.poll_rounds(SHARED_ROUNDS, cx, timer);
        turn.end(&namespace);
        end
    }

    /// Serves, sends and receives until nothing makes progress, or until the connection ends.
    /// Yields to other tasks after this many rounds.
    fn poll_rounds(
        &mut self,
        rounds: u32,
        cx: &mut Context<'_>,
        mut timer: Pin<&mut Sleep>,
    ) -> Poll<End> {
        self.connection.register_task(cx.waker());
        for _ in 0..rounds {
            let mut progress = self.connection.take_wake_up();
            progress |= self.waiting.poll_permits(cx);
            if progress || self.wait.is_some() || self.must_retry() {
                self.serve_buffered();
            }
            let Ok(has_sent) = self.poll_send(cx) else {
                return Poll::Ready(End::Abrupt);
            };
            progress |= has_sent;
            let phase = self.update_timeout(has_sent, timer.as_mut());
            if let Phase::Closed(reason) = phase {
                return self.poll_remaining_output(reason, cx, timer.as_mut());
            }
            match self.poll_receive(cx) {
                Ok(received) => progress |= received,
                Err(_) => return Poll::Ready(End::Abrupt),
            }
            if !progress {
                if let Some(soon) = self.next_retry(phase).filter(|soon| *soon < timer.deadline()) {
                    timer.as_mut().reset(soon);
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

    /// When the task must run again, although nothing wakes it.
    fn next_retry(&self, phase: Phase) -> Option<Instant> {
        let delay = if phase == Phase::Open { RETRY_DELAY } else { CONNECT_RETRY_DELAY };
        // Nothing wakes a stuck connection when others free their memory.
        if self.must_retry() || self.is_stuck() {
            return Some(Instant::now() + delay);
        }
        let ping_due = self.waiting.next.ping_due?;
        (self.wait == Some(Wait::Semaphore)).then(|| (Instant::now() + delay).max(ping_due.into()))
    }

    /// Reads once and serves the input. True if there was any.
    fn poll_receive(&mut self, cx: &mut Context<'_>) -> io::Result<bool> {
        if self.connect_request.is_some() && !self.input.is_empty() {
            return Ok(false);
        }
        if self.wait.is_some() {
            return self.poll_read_ahead(cx);
        }
        SCRATCH.with_borrow_mut(|scratch| {
            let has_read_ahead = self.ahead.len() > 0;
            let length =
                self.ahead.poll_next(&mut self.stream, cx, &mut scratch[..self.read_bytes])?;
            if has_read_ahead {
                self.connection.lock().input.ahead_bytes = self.ahead.len();
            }
            if length > 0 && self.restart_timeout() {
                self.receive(&scratch[..length]);
            }
            Ok(length > 0)
        })
    }

    /// Reads ahead once, if the waiting requests wait for a rate or the output is blocked. Returns
    /// true if there was input. During a wait for a rate, closes the connection if the client has
    /// shown no sign of life for a session timeout.
    fn poll_read_ahead(&mut self, cx: &mut Context<'_>) -> io::Result<bool> {
        let waits_for_rate = self.wait == Some(Wait::Rate);
        if !waits_for_rate && !self.is_output_blocked() {
            return Ok(false);
        }
        let bytes_max = self.read_ahead_bytes_max();
        let has_read = bytes_max > 0
            && SCRATCH.with_borrow_mut(|scratch| {
                self.ahead.poll_fill(&mut self.stream, cx, &mut scratch[..bytes_max])
            })?;
        if has_read {
            self.connection.lock().input.ahead_bytes = self.ahead.len();
        } else if waits_for_rate
            && let Timeout::Session(timeout) = self.timeout
            && self.ahead.alive_at().elapsed() > timeout
        {
            // Otherwise the old requests of a dead client would keep its session alive.
            tracing::warn!(peer = %self.connection.peer,
                "closing a client's connection: a rate limit delays the client's requests, and this member has read nothing new from the client for a whole session timeout");
            METRICS.connections_over_limit.add(1);
            self.connection.close(CloseReason::TimedOut);
        }
        Ok(has_read)
    }

    /// How many bytes the next read ahead may take.
    fn read_ahead_bytes_max(&self) -> usize {
        if self.frontend.admission.memory.allows_read_ahead(&self.connection.lock()) {
            READ_BYTES
        } else {
            // Enough for pings.
            IDLE_CAPACITY.saturating_sub(self.ahead.len())
        }
    }

    /// Whether the socket has not accepted all output.
    fn is_output_blocked(&self) -> bool {
        (self.sent < self.sending.len() && self.uncovered.is_none()) || self.unflushed
    }

    /// Whether the server can neither send nor receive.
    fn is_stuck(&self) -> bool {
        self.wait.is_some() && self.is_output_blocked() && self.read_ahead_bytes_max() == 0
    }

    /// Logs a warning if the connection is stuck. Called when the connection ends, to explain why.
    fn report_if_stuck(&self) {
        if self.is_stuck() {
            tracing::warn!(peer = %self.connection.peer, waiting_bytes = self.ahead.len(),
                "a client's connection was stuck in both directions: the client read no replies, and its waiting requests took its share of connectionMemoryMaxBytes");
        }
    }

    /// Serves newly read bytes after any buffered input, and buffers what can't be served yet.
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
        if let Some(request) = self.waiting.overtaking.take() {
            input[..request.end].rotate_left(request.start);
        }
        let consumed = self.serve(&input);
        input.drain(..consumed);
        if input.is_empty() && input.capacity() > IDLE_CAPACITY {
            input = Vec::new();
        } else if consumed > 0 && (self.must_retry() || self.frontend.admission.shares.is_shared())
        {
            // Only the length of the rest counts against the limit or the share.
            input.shrink_to(IDLE_CAPACITY);
        }
        self.input = input;
    }

    /// Serves requests from the front of `input`. Returns the bytes consumed.
    fn serve(&mut self, input: &[u8]) -> usize {
        let phase = self.connection.lock().phase;
        match phase {
            Phase::New if self.connect_request.is_some() => {
                if input.is_empty() || self.must_retry() {
                    self.connect();
                } else {
                    // A repetition. The task has stopped reading behind the client's first requests,
                    // so the client may have left unnoticed, and use its session elsewhere.
                    self.connection.close(CloseReason::NotServing);
                }
                0
            }
            Phase::New => self.serve_first(input),
            Phase::Opening | Phase::Closed(_) => 0,
            Phase::Open => {
                // The connect response needs no lease, unlike the replies that would follow it.
                if self.timeout == Timeout::Handshake && self.sending.is_empty() {
                    self.take_output();
                }
                let sample = input.first().and_then(|_| sample(Site::Input));
                let Served { consumed, wait } =
                    self.frontend.serve(&self.connection, input, &mut self.waiting);
                if let Some(sample) = sample {
                    if consumed > 0 {
                        let waited = ms(sample.at - self.last_read.into_std());
                        METRICS.request_throttle_queue_time_ms.add_sample(sample, waited);
                    }
                    if wait.is_some() {
                        let bytes = (input.len() - consumed) as f64;
                        METRICS.netty_queued_buffer_capacity.add_sample(sample, bytes);
                    }
                }
                self.wait = wait;
                if wait == Some(Wait::Memory) {
                    self.frontend.admission.memory.free(&self.frontend.connections);
                }
                consumed
            }
        }
    }

    /// Whether requests wait for something that does not wake this task.
    fn must_retry(&self) -> bool {
        self.wait.is_some_and(Wait::needs_retry)
            || self.connect_request.as_ref().is_some_and(|request| request.deadline.is_some())
    }

    /// Writes pending output. True if any was written.
    fn poll_send(&mut self, cx: &mut Context<'_>) -> io::Result<bool> {
        let mut written_bytes = 0;
        loop {
            let has_output = self.sent < self.sending.len() || self.take_output();
            if !has_output || !self.has_lease() {
                return self.poll_flush(cx).map(|()| written_bytes > 0);
            }
            let rest = &self.sending[self.sent..];
            match Pin::new(&mut self.stream).poll_write(cx, rest) {
                Poll::Ready(Ok(0)) => return Err(io::ErrorKind::WriteZero.into()),
                Poll::Ready(Ok(sent)) => {
                    self.sent += sent;
                    self.unflushed = true;
                    written_bytes += sent;
                }
                Poll::Ready(Err(error)) => return Err(error),
                Poll::Pending => {
                    if written_bytes > 0 {
                        self.connection.lock().add_progress(written_bytes);
                    }
                    return Ok(written_bytes > 0);
                }
            }
        }
    }

    /// Whether a lease permits to write `sending`. If not, the next grant wakes this task.
    fn has_lease(&mut self) -> bool {
        let Self { frontend, connection, uncovered, .. } = self;
        uncovered.take_if(|at| frontend.check_lease(connection, &mut connection.lock(), *at));
        uncovered.is_none()
    }

    /// Replaces `sending`, which is completely written, by the connection's next output. Returns
    /// false if no output is ready.
    fn take_output(&mut self) -> bool {
        self.sending.clear();
        self.sent = 0;
        if self.sending.capacity() > IDLE_CAPACITY {
            self.sending = Vec::new();
        }
        let mut state = self.connection.lock();
        state.output.sending_bytes = 0;
        let Some(output) = state.take_output(mem::take(&mut self.sending)) else {
            return false;
        };
        (self.sending, self.uncovered) = (output, state.session.uncovered.take());
        state.output.sending_bytes = self.sending.len();
        if state.close_reason() != Some(CloseReason::FourLetterWord) {
            METRICS.response_bytes.add(self.sending.len());
        }
        let packets = state.count_sent();
        drop(state);
        self.frontend.stats.sent(packets);
        true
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

    /// Sends a closed connection's remaining output, for a limited time.
    fn poll_remaining_output(
        &mut self,
        reason: CloseReason,
        cx: &mut Context<'_>,
        mut timer: Pin<&mut Sleep>,
    ) -> Poll<End> {
        // Other connections may wait for its permits.
        self.waiting = WaitState::default();
        if matches!(reason, CloseReason::SlowReader | CloseReason::Overloaded) {
            return Poll::Ready(End::Abrupt);
        }
        loop {
            match self.poll_send(cx) {
                Ok(true) => {}
                Ok(false) if self.sent == self.sending.len() && !self.unflushed => {
                    if self.connection.lock().output.pending_replies.is_empty() {
                        return Poll::Ready(End::Graceful);
                    }
                    // A background thread is writing the last reply, and then wakes this task. The
                    // client gets its full time afterwards.
                    self.timeout = Timeout::Suspended;
                    return Poll::Pending;
                }
                Ok(false)
                    if self.uncovered.is_some() && !self.connection.lock().expects_lease() =>
                {
                    return Poll::Ready(End::Abrupt);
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

    /// Serves the first packet: a four-letter word or a connect request. Returns the bytes
    /// consumed, 0 if the packet is incomplete or has an invalid length.
    fn serve_first(&mut self, input: &[u8]) -> usize {
        if let Some(answer) = (self.guard.words)(input) {
            match answer {
                WordAnswer::Ready(text) => self.answer_word(&text),
                WordAnswer::Slow(answer) => self.slow_word = Some(answer),
            }
            self.connection.close(CloseReason::FourLetterWord);
            return WORD_BYTES;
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
                self.frontend.stats.received(1);
                self.connect_request =
                    Some(Box::new(PendingConnect { packet: packet.to_vec(), deadline: None }));
                self.connect();
                FRAME_PREFIX + packet.len()
            }
        }
    }

    /// Appends the answer to a four-letter word to the output, and counts the word as a packet.
    fn answer_word(&self, answer: &str) {
        let mut state = self.connection.lock();
        state.output.buffer.raw(answer.as_bytes());
        state.stats.received += 1;
        self.frontend.stats.received(1);
    }

    /// Passes the connect request to the frontend once that is ready for it, or after
    /// [`CONNECT_WAIT`].
    fn connect(&mut self) {
        let Some(request) = &mut self.connect_request else {
            return;
        };
        let now = Instant::now();
        let deadline = *request.deadline.get_or_insert(now + CONNECT_WAIT);
        if now >= deadline || self.frontend.is_ready_for(&request.packet) {
            request.deadline = None;
            self.frontend.connect(&self.connection, &request.packet);
            self.connection.wake();
        }
    }

    /// Starts the timeout of a session that has opened, and restarts it while the server is the
    /// reason for the client's silence. Returns the connection's phase.
    fn update_timeout(&mut self, has_sent: bool, timer: Pin<&mut Sleep>) -> Phase {
        let state = self.connection.lock();
        if !state.is_open() {
            self.connection.set_waits_for_server(false);
            return state.phase;
        }
        let (timeout, opened_at) = (state.session.timeout(), state.session.opened_at);
        let has_work =
            !state.output.pending_replies.is_empty() || self.waiting.has_requested_permit();
        // The rest of a long request is counted already.
        let reads_little = self.frontend.admission.memory.is_share_used_up(&state)
            && state.input.held_bytes < state.input.received_bytes + READ_BYTES;
        self.read_bytes = if reads_little { IDLE_CAPACITY } else { READ_BYTES };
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
        if has_sent && self.wait.is_some() {
            // The client's pings are not read during the wait, but a client that reads output is alive.
            self.last_sent = Instant::now();
            is_active = true;
        }
        // This task does not read, so it would not notice a disconnect. Clients disconnect if they
        // receive nothing for two thirds of their timeout. Source: `ClientCnxn.java` readTimeout.
        is_active |= self.must_retry() && self.last_read.max(self.last_sent).elapsed() < timeout;
        // With unsent output, the server waits for a lease, or for the client, which may be frozen.
        let waits = has_work && self.sent == self.sending.len();
        is_active |= waits != self.connection.waits_for_server();
        if is_active {
            if !self.restart_timeout() {
                return self.connection.lock().phase;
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
            self.connection.mark_active(self.last_activity.into_std());
            // If this thread has just stalled, the last report before the timeout lacks the session.
            if is_in_time(Instant::now()) {
                return true;
            }
        }
        self.connection.close(CloseReason::TimedOut);
        false
    }

    /// Returns when the client times out if it stays silent, or `None` if that time has passed.
    /// Restarts the timeout while the connection waits for the server.
    fn idle_deadline(&mut self) -> Option<Instant> {
        if self.connection.waits_for_server() {
            self.last_activity = Instant::now();
        }
        let allowed = match self.timeout {
            Timeout::Session(timeout) => timeout,
            _ => self.frontend.config.handshake_timeout,
        };
        let until = self.last_activity + allowed;
        (until > Instant::now()).then_some(until)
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

#[cfg(test)]
#[path = "task_tests.rs"]
mod tests;
