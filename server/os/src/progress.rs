//! A line on a terminal that shows how far long work has come.

use jiff::SignedDuration;
use std::cell::Cell;
use std::io::{self, IsTerminal, Read, Write};
use std::time::{Duration, Instant};

const REDRAW_INTERVAL: Duration = Duration::from_millis(250);
const CLEAR_LINE: &str = "\r\x1b[K";

/// Shows a percentage and the time left on standard error, if that is a terminal. Dropping it
/// removes the line.
#[derive(Debug)]
pub struct Progress {
    label: String,
    total: u64,
    done: Cell<u64>,
    /// `None` without a terminal.
    started: Option<Instant>,
    drawn_after: Cell<Duration>,
}

impl Progress {
    /// Work of `total` units. If the total is unknown, pass 0: the line then counts the units.
    pub fn new(label: impl Into<String>, total: u64) -> Self {
        Progress {
            label: label.into(),
            total,
            done: Cell::new(0),
            started: io::stderr().is_terminal().then(Instant::now),
            drawn_after: Cell::default(),
        }
    }

    /// Counts finished units, and redraws the line at most once per `REDRAW_INTERVAL`.
    pub fn advance(&self, units: u64) {
        let Some(started) = self.started else { return };
        let (done, elapsed) = (self.done.get().saturating_add(units), started.elapsed());
        self.done.set(done);
        if done == 0 || elapsed < self.drawn_after.get() + REDRAW_INTERVAL {
            return;
        }
        self.drawn_after.set(elapsed);
        let state = if self.total == 0 {
            done.to_string()
        } else {
            let part = (done as f64 / self.total as f64).min(1.0);
            let left = elapsed.as_secs_f64() * (1.0 - part) / part;
            let left = SignedDuration::from_secs(left.ceil() as i64);
            format!("{:.0} %, {left:#} left", part * 100.0)
        };
        let _ = write!(io::stderr(), "{CLEAR_LINE}{}: {state}", self.label);
    }

    /// Counts the bytes that are read from `input`.
    pub fn reader(&self, input: impl Read) -> impl Read {
        Counted(self, input)
    }

    /// Counts the bytes that are written to `output`.
    pub fn writer(&self, output: impl Write) -> impl Write {
        Counted(self, output)
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        if !self.drawn_after.get().is_zero() {
            let _ = write!(io::stderr(), "{CLEAR_LINE}");
        }
    }
}

struct Counted<'a, T>(&'a Progress, T);

impl<T: Read> Read for Counted<'_, T> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        self.1.read(out).inspect(|n| self.0.advance(*n as u64))
    }
}

impl<T: Write> Write for Counted<'_, T> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.1.write(bytes).inspect(|n| self.0.advance(*n as u64))
    }

    fn flush(&mut self) -> io::Result<()> {
        self.1.flush()
    }
}
