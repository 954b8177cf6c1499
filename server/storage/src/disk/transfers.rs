//! Synchronises learners with transactions from the log. They are encoded while they are sent, so
//! that memory never holds all of them.

use super::{Disk, DiskEvent};
use crate::log::{LogCursor, search_log};
use std::io::{self, Write};
use std::path::Path;
use std::sync::atomic::Ordering;
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::{Duration, Instant};
use tracing::warn;
use zk_protocol::dialect::Dialect;
use zk_protocol::ids::Zxid;
use zk_protocol::jute::{Record, Writer};
use zk_protocol::server_list::Role;
use zk_zab::wire::{FromLeader, write_proposal};
use zk_zab::{LeaderMessage, LearnerConn};

/// Packets are collected up to this size and written at once.
const BATCH_BYTES: usize = 64 * 1024;
/// How long a search may make no progress.
const SEARCH_STALL_TIMEOUT: Duration = Duration::from_secs(2);

/// The part of the log that a learner lacks.
pub struct LogRange {
    /// The learner's position.
    pub after: Zxid,
    /// When the server started, the log had every transaction after this one.
    pub log_from: Zxid,
}

impl Disk {
    /// Lets searches and transfers, running ones too, read up to `end`. It must be committed, and
    /// durable on this disk.
    pub fn set_sendable_end(&self, end: Zxid) {
        self.sendable_end.store(end.0, Ordering::Release);
    }

    /// Checks on a new thread whether the log can be sent instead of a snapshot of
    /// `snapshot_bytes`. [`DiskEvent::LogSearched`] follows, even if the disk hangs.
    pub fn search_log(
        &self,
        conn: LearnerConn,
        range: LogRange,
        snapshot_bytes: u64,
        learner: Dialect,
    ) {
        let bytes_max = self.config.storage.log_sync_bytes_max(snapshot_bytes, learner);
        let until = Zxid(self.sendable_end.load(Ordering::Acquire));
        let (dir, sink) = (self.directories.logs(), Arc::clone(&self.sink));
        // The learner receives nothing meanwhile, and gives up after initLimit.
        let tick = Duration::from_millis(self.config.tick_time_ms.unsigned_abs().into());
        let timeout = tick * self.config.quorum.init_limit_ticks.unsigned_abs() / 2;
        let search = move |report_progress: &dyn Fn()| {
            let LogRange { after, log_from } = range;
            search_log(&dir, after, log_from, until, bytes_max?, report_progress)
                .inspect_err(|error| {
                    warn!(%error, "can't read the log for a learner; sending a snapshot instead");
                })
                .ok()?
        };
        let wait =
            move || sink(DiskEvent::LogSearched { conn, found: run_search(search, timeout) });
        if let Err(error) = thread::Builder::new().name("log-search-wait".into()).spawn(wait) {
            warn!(%error, "can't start a thread to read the log for a learner");
            (self.sink)(DiskEvent::LogSearched { conn, found: None });
        }
    }

    /// A function that writes the packets for a learner with this role, and returns the last zxid.
    /// It flushes its output to report progress while it has nothing to write.
    pub fn log_transfer(
        &self,
        role: Role,
        range: LogRange,
    ) -> impl FnOnce(&mut dyn Write) -> io::Result<Zxid> + Send + use<> {
        let (dir, end) = (self.directories.logs(), Arc::clone(&self.sendable_end));
        move |out| write_log(out, &dir, role, &range, || Zxid(end.load(Ordering::Acquire)))
    }
}

/// Runs `search` on a new thread. `None` if it stalls, or takes longer than `timeout` in all.
fn run_search(
    search: impl FnOnce(&dyn Fn()) -> Option<Zxid> + Send + 'static,
    timeout: Duration,
) -> Option<Zxid> {
    let (progress, reports) = mpsc::channel();
    let searching = thread::Builder::new().name("log-search".into()).spawn(move || {
        search(&|| {
            let _has_timed_out = progress.send(());
        })
    });
    let searching = searching
        .inspect_err(|error| warn!(%error, "can't start a thread to read the log for a learner"))
        .ok()?;
    let started = Instant::now();
    while let Some(left) = timeout.checked_sub(started.elapsed()) {
        match reports.recv_timeout(left.min(SEARCH_STALL_TIMEOUT)) {
            Ok(()) => {}
            Err(mpsc::RecvTimeoutError::Disconnected) => return searching.join().ok()?,
            Err(mpsc::RecvTimeoutError::Timeout) => break,
        }
    }
    warn!("the disk is too slow to read the log for a learner; sending a snapshot instead");
    None
}

/// Writes the transactions after `range.after` up to `sendable_end`, which advances meanwhile.
/// Returns the last one.
fn write_log(
    out: &mut dyn Write,
    dir: &Path,
    role: Role,
    range: &LogRange,
    mut sendable_end: impl FnMut() -> Zxid,
) -> io::Result<Zxid> {
    let after = range.after;
    let cursor = LogCursor::open(dir, after, range.log_from, || {
        let _next_write_fails_too = out.flush();
    });
    let mut cursor = cursor.map_err(io::Error::other)?.ok_or_else(|| {
        io::Error::other(format!("the log no longer has the transactions after {after}"))
    })?;
    let mut last = after;
    let mut batch = Writer::new();
    loop {
        let until = sendable_end();
        if until <= last {
            return Ok(last);
        }
        // What the cursor has read ahead is older than `until`, and may lack its transactions.
        cursor.refresh().map_err(io::Error::other)?;
        while let Some((zxid, payload)) = cursor.next_until(until).map_err(io::Error::other)? {
            if role == Role::Participant {
                write_proposal(zxid, &payload, &mut batch);
                encode(LeaderMessage::Commit { zxid }, &mut batch);
            } else {
                encode(LeaderMessage::Inform { zxid, payload }, &mut batch);
            }
            last = zxid;
            if batch.len() >= BATCH_BYTES {
                out.write_all(&std::mem::take(&mut batch).into_vec())?;
            }
        }
        out.write_all(&std::mem::take(&mut batch).into_vec())?;
    }
}

fn encode(message: LeaderMessage, out: &mut Writer) {
    FromLeader::Zab(message).encode(|packet| packet.write(out));
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::testing::{append, open};

    #[test]
    fn a_transfer_includes_what_is_logged_right_before_it_reads_the_end() {
        let dir = tempfile::tempdir().unwrap();
        let mut log = open(dir.path());
        append(&mut log, 1..=2);
        let range = LogRange { after: Zxid(1), log_from: Zxid::ZERO };
        let mut later = 3..=5;
        let sendable_end = || {
            append(&mut log, later.next());
            log.roll().unwrap();
            log.last_durable()
        };
        let sent = write_log(&mut io::sink(), dir.path(), Role::Participant, &range, sendable_end);
        assert_eq!(sent.unwrap(), Zxid(5));
    }

    #[test]
    fn a_search_ends_with_its_result_or_at_its_timeout() {
        assert_eq!(run_search(|_| Some(Zxid(1)), Duration::MAX), Some(Zxid(1)));
        let (_disk, read) = mpsc::channel();
        assert_eq!(run_search(move |_| read.recv().ok(), Duration::from_millis(1)), None);
    }
}
