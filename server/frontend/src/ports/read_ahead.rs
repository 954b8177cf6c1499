//! Input that a connection reads although its requests wait. It acts as a larger receive buffer.
//!
//! Usually a waiting connection is not read from, so that TCP slows its client down. That is wrong in
//! two cases:
//!
//! - The client does not read its replies. It may be blocked in a write, as kazoo is, which reads and
//!   writes in one thread. Both sides would wait for each other.
//! - The requests wait for a rate, perhaps for minutes. Only new input shows that the client is alive.

use std::collections::VecDeque;
use std::io::{self, Read as _};
use std::pin::Pin;
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, ReadBuf};
use tokio::time::Instant;

/// A client that sends without a pause never lets its socket get empty. So this much input counts as a sign
/// of life too. The sockets of a dead client hold only a few times as much.
const SIGN_OF_LIFE_BYTES: usize = 1 << 20;

pub(super) struct ReadAhead {
    bytes: VecDeque<u8>,
    /// Read since `alive_at`.
    new_bytes: usize,
    alive_at: Instant,
}

impl ReadAhead {
    pub(super) fn new() -> Self {
        ReadAhead { bytes: VecDeque::new(), new_bytes: 0, alive_at: Instant::now() }
    }

    pub(super) fn len(&self) -> usize {
        self.bytes.len()
    }

    /// When input last showed that the client is alive. Old input in a full socket does not.
    pub(super) fn alive_at(&self) -> Instant {
        self.alive_at
    }

    /// Reads the connection's next input. Returns its length, 0 if there is none yet.
    pub(super) fn poll_next(
        &mut self,
        stream: &mut (impl AsyncRead + Unpin),
        cx: &mut Context<'_>,
        buffer: &mut [u8],
    ) -> io::Result<usize> {
        if self.bytes.is_empty() {
            return self.poll_socket(stream, cx, buffer);
        }
        let length = self.bytes.read(buffer)?;
        // Only the length counts against the limits on memory.
        if self.bytes.len() < self.bytes.capacity() / 3 {
            self.bytes.shrink_to_fit();
        }
        Ok(length)
    }

    /// Reads input and keeps it for [`ReadAhead::poll_next`]. True if there was any.
    pub(super) fn poll_fill(
        &mut self,
        stream: &mut (impl AsyncRead + Unpin),
        cx: &mut Context<'_>,
        scratch: &mut [u8],
    ) -> io::Result<bool> {
        let length = self.poll_socket(stream, cx, scratch)?;
        self.bytes.extend(&scratch[..length]);
        Ok(length > 0)
    }

    /// Reads from the socket once. Returns the length, 0 if no input is available. The end of the
    /// stream is an error.
    fn poll_socket(
        &mut self,
        stream: &mut (impl AsyncRead + Unpin),
        cx: &mut Context<'_>,
        buffer: &mut [u8],
    ) -> io::Result<usize> {
        let mut buffer = ReadBuf::new(buffer);
        match Pin::new(stream).poll_read(cx, &mut buffer)? {
            Poll::Pending => {
                self.note_life_from(1);
                Ok(0)
            }
            Poll::Ready(()) if buffer.filled().is_empty() => {
                Err(io::ErrorKind::UnexpectedEof.into())
            }
            Poll::Ready(()) => {
                self.new_bytes += buffer.filled().len();
                self.note_life_from(SIGN_OF_LIFE_BYTES);
                Ok(buffer.filled().len())
            }
        }
    }

    /// Records that the client is alive now, if at least `bytes_min` were read since the last sign
    /// of life.
    fn note_life_from(&mut self, bytes_min: usize) {
        if self.new_bytes >= bytes_min {
            (self.new_bytes, self.alive_at) = (0, Instant::now());
        }
    }
}
