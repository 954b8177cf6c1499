//! A thread that writes the transaction log, and the few other files that must be written in order
//! with it. Transactions that arrive during an fsync share the next one. The thread reports how far
//! the log is durable.
//!
//! While the thread is idle, the engine can write to the log itself: see
//! [`LogThread::lock_if_idle`].

use crate::engine::EngineEvent;
use crate::net::peer::ReadAheadPermit;
use parking_lot::{Mutex, MutexGuard};
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, mpsc};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};
use zk_metrics::{METRICS, Sample, Site, sample};
use zk_protocol::ids::Zxid;
use zk_storage::log::BATCH_BYTES;
use zk_storage::{
    Directories, SnapshotDir, StorageError, TxnLog, UnpublishedSnapshot, quarantine_files,
};
use zk_zab::Batch;

/// If the last fsync took longer, the engine does not write to the log itself: other members and
/// clients would have to wait for the disk.
const ENGINE_SYNC_MAX: Duration = Duration::from_millis(1);
/// The thread syncs the watermark at the latest this long after the engine's first write.
const WATERMARK_DELAY_MAX: Duration = Duration::from_secs(1);

/// Runs between two appends. An error ends the thread.
type Job = Box<dyn FnOnce(&mut TxnLog) -> Result<(), StorageError> + Send>;

enum Command {
    /// The permits are released once the transactions are written.
    Append(Vec<Batch>, Vec<ReadAheadPermit>, Option<Sample>),
    Run(Job),
    /// Runs a job that replaces the end of the log, and begins a new generation.
    Replace(Job),
}

/// The engine's handle of the log thread.
pub(crate) struct LogThread {
    shared: Arc<Shared>,
    /// Commands sent so far.
    sent: AtomicU64,
    /// When the engine first wrote to the log itself since it last had the watermark synced.
    engine_wrote_at: Option<Instant>,
    /// `None` once the thread is to end.
    commands: Option<mpsc::Sender<Command>>,
    thread: Option<JoinHandle<()>>,
    events: mpsc::Sender<EngineEvent>,
    /// Incremented by each truncation or snapshot. [`EngineEvent::Persisted`] events of earlier
    /// generations are obsolete.
    generation: u64,
    /// The thread's first generation, which identifies the thread.
    first_generation: u64,
    /// The error that ended the thread, until [`LogThread::failure`] returns it.
    failure: Arc<Mutex<Option<StorageError>>>,
    dir: PathBuf,
}

struct Shared {
    log: Mutex<TxnLog>,
    /// Commands that the thread has finished.
    finished: AtomicU64,
}

impl LogThread {
    /// Starts the thread with an open log. Its events have generations from `generation` on.
    pub(crate) fn start(
        log: TxnLog,
        events: mpsc::Sender<EngineEvent>,
        generation: u64,
    ) -> std::io::Result<Self> {
        let (commands, received) = mpsc::channel();
        let failure = Arc::new(Mutex::new(None));
        let thread_failure = Arc::clone(&failure);
        let dir = log.dir().to_owned();
        let shared = Arc::new(Shared { log: Mutex::new(log), finished: AtomicU64::new(0) });
        let thread_shared = Arc::clone(&shared);
        let thread_events = events.clone();
        let thread = thread::Builder::new().name("txn-log".into()).spawn(move || {
            let mut next = None;
            let (shared, events) = (&thread_shared, &thread_events);
            if let Err(error) = run(shared, &received, &mut next, events, generation) {
                // Stored before the channel and `next` are dropped: the engine then reads it.
                *thread_failure.lock() = Some(error);
                let _engine_ended = thread_events.send(EngineEvent::LogFailed { generation });
            }
        })?;
        Ok(LogThread {
            shared,
            sent: AtomicU64::new(0),
            engine_wrote_at: None,
            commands: Some(commands),
            thread: Some(thread),
            events,
            generation,
            first_generation: generation,
            failure,
            dir,
        })
    }

    /// Appends transactions. [`EngineEvent::Persisted`] follows once they are durable.
    pub(super) fn append(
        &self,
        batches: Vec<Batch>,
        read_ahead: Vec<ReadAheadPermit>,
    ) -> Result<(), StorageError> {
        self.send(Command::Append(batches, read_ahead, self.sample_queue()))
    }

    fn sample_queue(&self) -> Option<Sample> {
        let sample = sample(Site::LogQueue)?;
        let finished = self.shared.finished.load(Ordering::Acquire);
        let waiting = self.sent.load(Ordering::Relaxed).saturating_sub(finished);
        METRICS.sync_processor_queue_size.add_sample(sample, waiting as f64);
        Some(sample)
    }

    /// Locks the log for the engine, if the thread is idle and the disk is fast. For a few
    /// transactions, waking the thread and being woken by it takes longer than the fsync.
    pub(super) fn lock_if_idle(&mut self) -> Option<MutexGuard<'_, TxnLog>> {
        let finished = self.shared.finished.load(Ordering::Acquire);
        if finished != self.sent.load(Ordering::Relaxed) || self.commands.is_none() {
            return None;
        }
        let log = self.shared.log.try_lock()?;
        if log.last_sync() > ENGINE_SYNC_MAX {
            return None;
        }
        self.engine_wrote_at.get_or_insert_with(Instant::now);
        record_wait(self.sample_queue());
        Some(log)
    }

    /// Has the thread sync the watermark after the engine's own writes.
    pub(crate) fn sync_watermark_if_due(&mut self) -> Result<(), StorageError> {
        if self.engine_wrote_at.take_if(|since| since.elapsed() >= WATERMARK_DELAY_MAX).is_some() {
            // The thread does it between commands.
            self.run_after_appends(|| Ok(()))?;
        }
        Ok(())
    }

    /// Starts a new file with the next entry.
    pub(crate) fn roll(&self) -> Result<(), StorageError> {
        self.send(Command::Run(Box::new(TxnLog::roll)))
    }

    /// Runs `job` after all earlier appends. If it fails, the thread ends without writing later
    /// transactions.
    pub(crate) fn run_after_appends(
        &self,
        job: impl FnOnce() -> Result<(), StorageError> + Send + 'static,
    ) -> Result<(), StorageError> {
        self.send(Command::Run(Box::new(move |_| job())))
    }

    /// Writes a file after all earlier appends. [`EngineEvent::Written`] follows once it is durable.
    pub(super) fn write_and_notify(
        &self,
        write: impl FnOnce() -> Result<(), StorageError> + Send + 'static,
    ) -> Result<(), StorageError> {
        let notify = self.written_notifier();
        self.run_after_appends(move || write().map(|()| notify()))
    }

    /// Installs the leader's snapshot, after which the log continues. Transactions after the
    /// snapshot were never committed, and are deleted once it is in place. If the history was
    /// damaged, `damaged` has the directories whose old files are quarantined.
    /// [`EngineEvent::Written`] follows.
    pub(super) fn install(
        &mut self,
        zxid: Zxid,
        snapshot: UnpublishedSnapshot,
        snapshots: SnapshotDir,
        damaged: Option<Arc<Directories>>,
    ) -> Result<(), StorageError> {
        self.generation += 1;
        let notify = self.written_notifier();
        self.send(Command::Replace(Box::new(move |log| {
            snapshots.mark_gap(zxid)?;
            snapshot.publish()?;
            if let Some(directories) = damaged {
                quarantine_files(&directories, zxid)?;
            }
            if log.last_durable() > zxid {
                log.truncate(zxid)?;
            }
            log.continue_after_snapshot(zxid)?;
            snapshots.delete_newer(zxid)?;
            notify();
            Ok(())
        })))
    }

    /// Deletes all transactions after `to`; durable on return.
    pub(super) fn truncate(&mut self, to: Zxid) -> Result<(), StorageError> {
        self.replace(move |log| log.truncate(to).map(|_| ()))
    }

    /// Continues the log after a snapshot that is on the disk already.
    pub(super) fn continue_after_snapshot(&mut self, zxid: Zxid) -> Result<(), StorageError> {
        self.replace(move |log| log.continue_after_snapshot(zxid))
    }

    fn replace(
        &mut self,
        job: impl FnOnce(&mut TxnLog) -> Result<(), StorageError> + Send + 'static,
    ) -> Result<(), StorageError> {
        self.generation += 1;
        let (done, result) = mpsc::channel();
        self.send(Command::Replace(Box::new(move |log| {
            // The engine decides whether it can continue after an error, so the thread does not
            // end.
            let _engine_ended = done.send(job(log));
            Ok(())
        })))?;
        result.recv().unwrap_or_else(|_| Err(self.failure()))
    }

    /// Waits until everything appended is durable.
    pub(crate) fn flush(&self) -> Result<(), StorageError> {
        self.start_flush().recv().map_err(|_| self.failure())
    }

    /// Returns a channel that gets a message once all earlier writes are durable. It closes without
    /// a message if a write fails.
    pub(super) fn start_flush(&self) -> mpsc::Receiver<()> {
        let (done, flushed) = mpsc::channel();
        self.try_send(Command::Run(Box::new(move |_| {
            let _nobody_waits = done.send(());
            Ok(())
        })));
        flushed
    }

    /// Waits until the thread has run all commands, and ends it.
    pub(super) fn stop(&mut self) {
        self.commands = None;
        if let Some(thread) = self.thread.take() {
            let _already_reported = thread.join();
        }
    }

    /// The generation of [`EngineEvent::Persisted`] events that are not obsolete.
    pub(crate) fn generation(&self) -> u64 {
        self.generation
    }

    /// Whether a [`EngineEvent::LogFailed`] or [`EngineEvent::Written`] with this generation is from
    /// this thread, not from an earlier one.
    pub(crate) fn is_from_this_thread(&self, generation: u64) -> bool {
        self.first_generation == generation
    }

    /// The error that ended the thread.
    pub(crate) fn failure(&self) -> StorageError {
        let reason = self.failure.lock().take();
        reason.unwrap_or_else(|| StorageError::Poisoned {
            path: self.dir.clone(),
            reason: "see the previous error in the log".into(),
        })
    }

    fn written_notifier(&self) -> impl FnOnce() + Send + 'static {
        let (events, generation) = (self.events.clone(), self.first_generation);
        move || {
            let _engine_ended = events.send(EngineEvent::Written { generation });
        }
    }

    fn send(&self, command: Command) -> Result<(), StorageError> {
        self.try_send(command).ok_or_else(|| self.failure())
    }

    /// `None` if the thread has ended. This leaves its error for the engine's loop.
    fn try_send(&self, command: Command) -> Option<()> {
        self.sent.fetch_add(1, Ordering::Relaxed);
        self.commands.as_ref()?.send(command).ok()
    }
}

fn record_wait(sample: Option<Sample>) {
    if let Some(sample) = sample {
        METRICS.sync_processor_queue_time_ms.add_elapsed_ms(sample);
    }
}

/// Runs commands until one fails. `next` holds a command that is received, but not started yet.
fn run(
    shared: &Shared,
    commands: &mpsc::Receiver<Command>,
    next: &mut Option<Command>,
    events: &mpsc::Sender<EngineEvent>,
    mut generation: u64,
) -> Result<(), StorageError> {
    loop {
        let command = match next.take() {
            Some(command) => command,
            None => match receive(&shared.log, commands) {
                Some(command) => command,
                None => return Ok(()),
            },
        };
        let mut finished = 1;
        let mut log = shared.log.lock();
        match command {
            Command::Append(batches, mut permits, sample) => {
                record_wait(sample);
                let commit = |log: &mut TxnLog| -> Result<(), StorageError> {
                    if log.pending_bytes() > 0 {
                        log.commit()?;
                        let zxid = log.last_durable();
                        let _engine_ended =
                            events.send(EngineEvent::Persisted { generation, zxid });
                    }
                    Ok(())
                };
                let mut waiting = Some(batches);
                // The number of permits that belong to earlier commands.
                let mut earlier_permits = 0;
                while let Some(batches) = waiting.take() {
                    for (zxid, payload) in batches.iter().flat_map(Batch::payloads) {
                        log.append(zxid, payload)?;
                        // Otherwise the first of many transactions would wait for all. Recovery
                        // also needs this bound to know how much a power failure can tear.
                        if log.pending_bytes() >= BATCH_BYTES {
                            commit(&mut log)?;
                            // Under a backlog, this loop may not end for a long time.
                            permits.drain(..std::mem::take(&mut earlier_permits));
                            if log.watermark_sync_at().is_some_and(|at| at <= Instant::now()) {
                                log.sync_watermark();
                            }
                        }
                    }
                    earlier_permits = permits.len();
                    if log.pending_bytes() > 0 {
                        match commands.try_recv() {
                            Ok(Command::Append(more, read_ahead, sample)) => {
                                record_wait(sample);
                                finished += 1;
                                waiting = Some(more);
                                permits.extend(read_ahead);
                            }
                            Ok(other) => *next = Some(other),
                            Err(_) => {}
                        }
                    }
                }
                commit(&mut log)?;
                drop(permits);
            }
            Command::Run(job) => job(&mut log)?,
            Command::Replace(job) => {
                generation += 1;
                job(&mut log)?;
            }
        }
        drop(log);
        shared.finished.fetch_add(finished, Ordering::Release);
    }
}

/// Waits for the next command, and syncs the watermark when that is due. Returns `None` when the
/// engine has ended the thread.
fn receive(log: &Mutex<TxnLog>, commands: &mpsc::Receiver<Command>) -> Option<Command> {
    loop {
        let sync_at = log.lock().watermark_sync_at();
        let Some(sync_at) = sync_at else {
            return commands.recv().ok();
        };
        let wait = sync_at.saturating_duration_since(Instant::now());
        if wait.is_zero() {
            log.lock().sync_watermark();
            continue;
        }
        match commands.recv_timeout(wait) {
            Ok(command) => return Some(command),
            Err(mpsc::RecvTimeoutError::Disconnected) => return None,
            Err(mpsc::RecvTimeoutError::Timeout) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zk_storage::log::testing::OPTIONS;
    use zk_zab::Entry;

    /// Calls a function when it is dropped.
    struct OnDrop<F: FnMut()>(F);

    impl<F: FnMut()> Drop for OnDrop<F> {
        fn drop(&mut self) {
            self.0();
        }
    }

    /// A flush returns when its command is dropped. It must then find the cause, because the member
    /// recovers from a full disk, but not from an unknown error.
    #[test]
    fn a_failure_is_stored_before_the_next_command_is_dropped() {
        let dir = tempfile::tempdir().unwrap();
        let log = TxnLog::open(dir.path(), OPTIONS, Zxid::ZERO, &[]).unwrap();
        drop(dir);
        let thread = LogThread::start(log, mpsc::channel().0, 0).unwrap();
        let (report, was_stored) = mpsc::channel();
        let failure = Arc::clone(&thread.failure);
        let guard = OnDrop(move || report.send(failure.lock().is_some()).unwrap());
        // So that the thread finds both commands at once.
        let paused = thread.shared.log.lock();
        let (zxid, payload) = (Zxid(1), vec![1].into());
        let batch = Entry { zxid, payload }.into();
        thread.append(vec![batch], Vec::new()).unwrap();
        let job = move || {
            drop(guard);
            Ok(())
        };
        thread.run_after_appends(job).unwrap();
        drop(paused);
        assert_eq!(was_stored.recv(), Ok(true));
    }
}
