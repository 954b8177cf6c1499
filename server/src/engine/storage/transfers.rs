//! Synchronises learners with a snapshot of the tree, or with transactions from the log on disk.
//! Both are encoded while they are sent, so that memory never holds all of them.

use super::Storage;
use crate::engine::EngineEvent;
use crate::engine::consensus::Mode;
use crate::net::peer::Transfer;
use std::io::{self, Write};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::thread;
use tracing::{info, warn};
use zk_protocol::ids::Zxid;
use zk_protocol::jute::{Record, Writer};
use zk_protocol::server_list::Role;
use zk_storage::{LogCursor, search_log};
use zk_tree::FrozenDatabase;
use zk_zab::wire::{FromLeader, SNAPSHOT_SIGNATURE, write_proposal};
use zk_zab::{LeaderMessage, LearnerConn};

/// Packets are collected up to this size and written at once.
const BATCH_BYTES: usize = 64 * 1024;

/// The log on disk, as far as it may be sent to learners.
pub(super) struct LogSource {
    dir: PathBuf,
    /// The last transaction that is committed and durable on this disk.
    sendable_end: Arc<AtomicI64>,
    /// `snapshotSizeFactor`: the log is sent instead of a snapshot if it is at most this many times
    /// as large. `None` if the log is never sent.
    size_factor: Option<f64>,
}

impl LogSource {
    pub(super) fn new(dir: PathBuf, size_factor: f64) -> Self {
        LogSource {
            dir,
            sendable_end: Arc::default(),
            size_factor: (size_factor >= 0.0).then_some(size_factor),
        }
    }

    /// The maximum size of the log that is sent instead of a snapshot of `snapshot_bytes`. Source:
    /// `ZKDatabase.java` getProposalsFromTxnLog, where the factor 0 means no limit.
    #[allow(clippy::cast_precision_loss, clippy::cast_possible_truncation, clippy::cast_sign_loss)]
    fn bytes_max(&self, snapshot_bytes: u64) -> Option<u64> {
        self.size_factor.map(|factor| {
            if factor == 0.0 { u64::MAX } else { (snapshot_bytes as f64 * factor) as u64 }
        })
    }
}

impl Storage {
    pub(crate) fn update_sendable_end(&self, mode: &Mode) {
        if let Some(zab) = mode.zab() {
            let history = zab.history();
            let end = history.committed().min(history.durable());
            self.log_source.sendable_end.store(end.0, Ordering::Release);
        }
    }

    /// Sends a learner a snapshot of the current tree. Apply all committed transactions first.
    pub(crate) fn send_snapshot(&self, mode: &Mode, conn: LearnerConn, zxid: Zxid) {
        let frozen = self.service.database.read().freeze();
        info!(conn = conn.0, %zxid, nodes = frozen.node_count(), "sending a snapshot to a learner");
        self.transfer(mode, conn, Box::new(move |out| write_snapshot(out, zxid, &frozen)));
    }

    /// Sends a learner the transactions after `after` from the log.
    pub(crate) fn send_log(
        &self,
        mode: &Mode,
        conn: LearnerConn,
        role: Role,
        after: Zxid,
        log_from: Zxid,
    ) {
        info!(conn = conn.0, %after, "sending transactions from the log to a learner");
        self.update_sendable_end(mode);
        let dir = self.log_source.dir.clone();
        let sendable_end = Arc::clone(&self.log_source.sendable_end);
        let range =
            LogRange { dir, role, after, log_from, epoch_ends: last_zxid_of_each_epoch(mode) };
        self.transfer(
            mode,
            conn,
            Box::new(move |out| {
                write_log(out, &range, || Zxid(sendable_end.load(Ordering::Acquire)))
            }),
        );
    }

    /// Keeps autopurge from deleting the logs that learners need next.
    pub(crate) fn publish_syncing_from(&self, mode: &Mode) {
        self.service.status.write().syncing_from = mode.zab().and_then(|zab| zab.syncing_from());
    }

    fn transfer(&self, mode: &Mode, conn: LearnerConn, transfer: Transfer) {
        self.publish_syncing_from(mode);
        if let Some(peers) = mode.peers() {
            peers.learners.queue_transfer(conn, transfer);
        }
    }

    /// Searches the log for a learner's position, on a thread of its own.
    pub(crate) fn search_log(&self, mode: &Mode, conn: LearnerConn, end: Zxid, log_from: Zxid) {
        self.update_sendable_end(mode);
        let snapshot_bytes = self.service.database.read().freeze().snapshot_bytes();
        let bytes_max = self.log_source.bytes_max(snapshot_bytes);
        let until = Zxid(self.log_source.sendable_end.load(Ordering::Acquire));
        let dir = self.log_source.dir.clone();
        let events = self.events.clone();
        let epoch_ends = last_zxid_of_each_epoch(mode);
        let search = move || {
            let found = bytes_max.map_or(Ok(None), |bytes_max| {
                search_log(&dir, end, log_from, &epoch_ends, until, bytes_max)
            });
            let found = found.unwrap_or_else(|error| {
                warn!(%error, "can't read the log for a learner; sending a snapshot instead");
                None
            });
            let _engine_ended = events.send(EngineEvent::LogSearched { conn, found });
        };
        let spawned = thread::Builder::new().name("log-search".into()).spawn(search);
        if let Err(error) = spawned {
            warn!(%error, "can't start a thread to read the log for a learner");
            let found = None;
            let _engine_ended = self.events.send(EngineEvent::LogSearched { conn, found });
        }
    }
}

fn last_zxid_of_each_epoch(mode: &Mode) -> Vec<Zxid> {
    mode.zab().map_or_else(Vec::new, |zab| zab.history().last_zxid_of_each_epoch())
}

/// Writes SNAP, the tree and the signature that ends it.
pub(crate) fn write_snapshot(
    out: &mut dyn Write,
    zxid: Zxid,
    frozen: &FrozenDatabase,
) -> io::Result<Zxid> {
    let mut packet = Writer::new();
    encode(LeaderMessage::Snap { zxid }, &mut packet);
    out.write_all(packet.as_slice())?;
    frozen.write_snapshot(out)?;
    let mut signature = Writer::new();
    signature.string(SNAPSHOT_SIGNATURE);
    out.write_all(signature.as_slice())?;
    Ok(zxid)
}

/// The part of the log that a learner lacks.
struct LogRange {
    dir: PathBuf,
    role: Role,
    after: Zxid,
    log_from: Zxid,
    epoch_ends: Vec<Zxid>,
}

/// Writes the transactions after `range.after` up to `sendable_end`, which advances meanwhile.
/// Returns the last one.
fn write_log(
    out: &mut dyn Write,
    range: &LogRange,
    mut sendable_end: impl FnMut() -> Zxid,
) -> io::Result<Zxid> {
    let after = range.after;
    let cursor = LogCursor::open(&range.dir, after, range.log_from, &range.epoch_ends)
        .map_err(io::Error::other)?;
    let mut cursor = cursor.ok_or_else(|| {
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
            if range.role == Role::Participant {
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
    use zk_storage::log::testing::{append, open};

    #[test]
    fn a_transfer_includes_what_is_logged_right_before_it_reads_the_end() {
        let dir = tempfile::tempdir().unwrap();
        let mut log = open(dir.path());
        append(&mut log, 1..=2);
        let range = LogRange {
            dir: dir.path().into(),
            role: Role::Participant,
            after: Zxid(1),
            log_from: Zxid::ZERO,
            epoch_ends: Vec::new(),
        };
        let mut later = 3..=5;
        let sendable_end = || {
            append(&mut log, later.next());
            log.roll().unwrap();
            log.last_durable()
        };
        assert_eq!(write_log(&mut io::sink(), &range, sendable_end).unwrap(), Zxid(5));
    }

    #[test]
    fn the_log_is_sent_up_to_a_fraction_of_the_snapshots_size() {
        let bytes_max = |factor| LogSource::new(PathBuf::new(), factor).bytes_max(300);
        assert_eq!(bytes_max(0.33), Some(99));
        assert_eq!(bytes_max(0.0), Some(u64::MAX));
        assert_eq!(bytes_max(-1.0), None);
    }
}
