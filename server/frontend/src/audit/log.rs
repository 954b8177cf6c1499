//! The queue, and the thread that writes the lines.

use super::event::{Author, Event, write_events};
use super::line::format;
use super::repeats::Repeats;
use jiff::Timestamp;
use parking_lot::{Condvar, Mutex};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::OpenOptions;
use std::io::{self, Write};
use std::mem;
use std::net::IpAddr;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::thread;
use std::time::{Duration, Instant};
use tracing::warn;
use zk_config::AuditConfig;
use zk_protocol::txn::{Request, Txn};

/// Memory for events that wait. The batch that is being written can take as much again. The share
/// of one address is enough for the parts of the largest multi that the default `jute.maxbuffer` allows.
const QUEUE_BYTES_MAX: usize = 16 << 20;

/// Pause after each batch. Without it, most events would have to wake the thread.
const BATCH_INTERVAL: Duration = Duration::from_millis(10);

/// Records events. Never waits for the output: while the queue is full, events are dropped and
/// counted. The default is off.
#[derive(Clone, Debug, Default)]
pub struct AuditLog {
    queue: Arc<Queue>,
}

#[derive(Debug, Default)]
struct Queue {
    /// `audit.enable`.
    is_enabled: AtomicBool,
    /// `audit.writes`.
    includes_writes: AtomicBool,
    has_thread: Mutex<bool>,
    state: Mutex<QueueState>,
    /// Notified when events are added, and when a batch is written.
    changed: Condvar,
}

#[derive(Debug, Default)]
struct QueueState {
    entries: Vec<Entry>,
    memory: QueueMemory,
    repeats: Repeats,
    is_writing: bool,
    /// Events dropped since the last entry.
    dropped: u64,
    dropped_in_total: u64,
}

#[derive(Debug)]
struct Entry {
    event: Event,
    time: Timestamp,
    dropped_before: u64,
}

/// The memory that the queued events take.
#[derive(Debug, Default)]
struct QueueMemory {
    bytes: usize,
    bytes_by_ip: BTreeMap<Option<IpAddr>, usize>,
    /// Pointers to the lists of identities that are counted. The queued events keep these alive.
    users: BTreeSet<usize>,
}

impl QueueMemory {
    /// Counts the event's memory and returns true, or returns false if its address has used up its
    /// share. An address may use twice the memory that remains free, so each leaves some for the
    /// others.
    fn try_reserve(&mut self, event: &Event) -> bool {
        let user = Arc::as_ptr(&event.user).addr();
        let mut size = event.size_bytes();
        if !self.users.contains(&user) {
            size += event.user_bytes();
        }
        let free = QUEUE_BYTES_MAX.saturating_sub(self.bytes + size);
        let used = self.bytes_by_ip.get(&event.ip).unwrap_or(&0) + size;
        if used > free * 2 {
            return false;
        }
        self.bytes += size;
        self.bytes_by_ip.insert(event.ip, used);
        self.users.insert(user);
        true
    }
}

impl QueueState {
    /// Queues the event, or counts it as dropped if its address has no memory left in the queue.
    fn push(&mut self, event: Event, time: Timestamp) {
        if !self.memory.try_reserve(&event) {
            self.count_dropped();
            return;
        }
        self.entries.push(Entry { event, time, dropped_before: mem::take(&mut self.dropped) });
    }

    /// Ends the current period of repeated events, and queues the summaries of the omitted ones.
    fn push_summaries(&mut self) {
        for event in mem::take(&mut self.repeats).into_summaries() {
            self.push(event, Timestamp::now());
        }
    }

    fn count_dropped(&mut self) {
        self.dropped += 1;
        self.dropped_in_total += 1;
    }
}

impl AuditLog {
    /// Turns the log on or off. Its thread starts when it is first turned on, and keeps its file.
    ///
    /// # Errors
    /// The system's error, for example if `audit.file` can't be written. Nothing has changed then.
    pub fn configure(&self, config: &AuditConfig) -> io::Result<()> {
        let mut has_thread = self.queue.has_thread.lock();
        if config.enabled && !*has_thread {
            let output = Output { file: config.file.clone(), ends_in_partial_line: false };
            output.open()?;
            let shared = Arc::clone(&self.queue);
            thread::Builder::new().name("audit".into()).spawn(move || shared.write_to(output))?;
            *has_thread = true;
        }
        self.queue.includes_writes.store(config.includes_writes, Relaxed);
        self.queue.is_enabled.store(config.enabled, Relaxed);
        Ok(())
    }

    /// Whether events are recorded.
    #[must_use]
    pub fn is_enabled(&self) -> bool {
        self.queue.is_enabled.load(Relaxed)
    }

    pub(super) fn includes_writes(&self) -> bool {
        self.queue.includes_writes.load(Relaxed)
    }

    /// Queues events, if the log is on. Takes no other lock.
    pub fn record(&self, events: impl IntoIterator<Item = Event>) {
        if !self.is_enabled() {
            return;
        }
        let time = Timestamp::now();
        let mut state = self.queue.state.lock();
        for event in events {
            if let Some(event) = state.repeats.filter(event) {
                state.push(event, time);
            }
        }
        if !state.entries.is_empty() {
            self.queue.changed.notify_all();
        }
    }

    /// Queues what [`write_events`] returns.
    pub(super) fn record_write(&self, request: &Request, author: &Author, txn: Option<&Txn>) {
        let events = write_events(request, author, txn, self.includes_writes());
        if !events.is_empty() {
            self.record(events);
        }
    }

    /// The number of lines that are missing because the output was too slow or failed.
    pub fn dropped_lines(&self) -> u64 {
        self.queue.state.lock().dropped_in_total
    }

    /// Waits until all events are written, but no longer than `limit`.
    pub fn flush(&self, limit: Duration) {
        let deadline = Instant::now() + limit;
        let mut state = self.queue.state.lock();
        state.push_summaries();
        self.queue.changed.notify_all();
        while state.is_writing || !state.entries.is_empty() {
            let waited = self.queue.changed.wait_until(&mut state, deadline);
            if waited.timed_out() {
                return;
            }
        }
    }
}

impl Queue {
    /// The loop of the audit thread: writes the queued events in batches, forever. Lines that can't
    /// be written count as dropped. Only the first of consecutive failures is logged.
    fn write_to(&self, mut output: Output) {
        let mut has_failed = false;
        loop {
            let entries = self.take();
            let unwritten = match output.write(&entries) {
                Ok(()) => {
                    has_failed = false;
                    0
                }
                Err((unwritten, error)) => {
                    if !has_failed {
                        warn!(%error, "can't write the audit log: lines are dropped until it can be written again");
                    }
                    has_failed = true;
                    unwritten
                }
            };
            let mut state = self.state.lock();
            state.is_writing = false;
            for entry in entries.iter().rev().take(unwritten) {
                state.count_dropped();
                state.dropped += entry.dropped_before;
            }
            drop(state);
            self.changed.notify_all();
            thread::sleep(BATCH_INTERVAL);
        }
    }

    /// Waits for events and takes them all. If a period of repeated events has ended, its summaries
    /// are queued first.
    fn take(&self) -> Vec<Entry> {
        let mut state = self.state.lock();
        loop {
            match state.repeats.period_end {
                Some(end) if end <= Instant::now() => state.push_summaries(),
                _ if !state.entries.is_empty() => break,
                Some(end) => _ = self.changed.wait_until(&mut state, end),
                None => self.changed.wait(&mut state),
            }
        }
        state.is_writing = true;
        state.memory = QueueMemory::default();
        mem::take(&mut state.entries)
    }
}

struct Output {
    /// `None` for standard output.
    file: Option<PathBuf>,
    ends_in_partial_line: bool,
}

impl Output {
    /// Opens the file anew for each batch, so that it can be renamed at any time.
    fn open(&self) -> io::Result<Box<dyn Write>> {
        let Some(path) = &self.file else {
            return Ok(Box::new(io::stdout()));
        };
        let file = OpenOptions::new().create(true).append(true).mode(0o640).open(path);
        match file {
            Ok(file) => Ok(Box::new(file)),
            Err(error) => {
                let problem = format!("{}: {error}", path.display());
                Err(io::Error::new(error.kind(), problem))
            }
        }
    }

    /// Writes each line by one system call, so that other output can't split it.
    ///
    /// # Errors
    /// The number of lines that were not written, and the reason.
    fn write(&mut self, entries: &[Entry]) -> Result<(), (usize, io::Error)> {
        let mut out = self.open().map_err(|error| (entries.len(), error))?;
        for (written, entry) in entries.iter().enumerate() {
            let mut line = format(&entry.event, entry.time, entry.dropped_before);
            if self.ends_in_partial_line {
                line.insert(0, '\n');
            }
            self.ends_in_partial_line = true;
            out.write_all(line.as_bytes()).map_err(|error| (entries.len() - written, error))?;
            self.ends_in_partial_line = false;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zk_protocol::client::Id;

    fn event(znode: &str) -> Event {
        Event { znode: Some(znode.to_owned()), ..Event::default() }
    }

    #[test]
    fn a_full_queue_drops_events_and_the_next_one_has_their_number() {
        let mut queue = QueueState::default();
        let large = event(&"x".repeat(QUEUE_BYTES_MAX / 2));
        for _ in 0..3 {
            queue.push(large.clone(), Timestamp::UNIX_EPOCH);
        }
        queue.push(event("/a"), Timestamp::UNIX_EPOCH);
        queue.push(event("/b"), Timestamp::UNIX_EPOCH);
        let dropped = queue.entries.iter().map(|entry| entry.dropped_before);
        assert_eq!(dropped.collect::<Vec<_>>(), [0, 2, 0]);
        assert_eq!(queue.dropped_in_total, 2);
    }

    #[test]
    fn the_number_of_omitted_lines_follows_without_a_further_event() {
        let log = AuditLog::default();
        log.queue.is_enabled.store(true, Relaxed);
        log.record(vec![Event { operation: "login", ..Event::default() }; 25]);
        assert_eq!(log.queue.take().len(), 10);
        log.queue.state.lock().repeats.period_end = Some(Instant::now() + BATCH_INTERVAL);
        assert_eq!(log.queue.take()[0].event.repeated, 15);
    }

    #[test]
    fn lines_after_a_rename_go_to_a_new_file() {
        let dir = tempfile::tempdir().unwrap();
        let (file, renamed) = (dir.path().join("audit.log"), dir.path().join("old"));
        let config =
            AuditConfig { enabled: true, includes_writes: false, file: Some(file.clone()) };
        let log = AuditLog::default();
        log.configure(&config).unwrap();
        for znode in ["/a", "/b"] {
            log.record([event(znode)]);
            log.flush(Duration::from_secs(10));
            if znode == "/a" {
                std::fs::rename(&file, &renamed).unwrap();
            }
        }
        for (path, znode) in [(renamed, "\"/a\""), (file, "\"/b\"")] {
            let text = std::fs::read_to_string(path).unwrap();
            assert!(text.contains(znode) && text.lines().count() == 1, "{text}");
        }
        assert_eq!(log.dropped_lines(), 0);
    }

    #[test]
    fn the_largest_multi_fits_also_with_a_long_identity() {
        const SHORTEST_SET_DATA_BYTES: usize = 22;
        let part = Event { user: [Id::new("digest", "x".repeat(15_000))].into(), ..event("/") };
        let mut memory = QueueMemory::default();
        assert!((0..(1 << 20) / SHORTEST_SET_DATA_BYTES).all(|_| memory.try_reserve(&part)));
    }

    #[test]
    fn a_flood_from_one_address_leaves_memory_for_the_others() {
        let mut memory = QueueMemory::default();
        let mut flood = |host| {
            let ip = Some(IpAddr::from([10, 0, 0, host]));
            let event = Event { ip, ..event(&"x".repeat(500)) };
            (0..100_000).take_while(|_| memory.try_reserve(&event)).count()
        };
        assert!((1..=3).all(|host| flood(host) > 1_000));
        assert!(memory.bytes <= QUEUE_BYTES_MAX);
    }

    #[test]
    fn the_first_line_after_a_failure_counts_all_missing_lines() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("audit.log");
        let config =
            AuditConfig { enabled: true, includes_writes: false, file: Some(file.clone()) };
        let log = AuditLog::default();
        log.configure(&config).unwrap();
        let write = || {
            log.record([event("/")]);
            log.flush(Duration::from_secs(10));
        };
        std::fs::remove_dir_all(&dir).unwrap();
        (0..3).for_each(|_| write());
        std::fs::create_dir(&dir).unwrap();
        write();
        let text = std::fs::read_to_string(file).unwrap();
        assert!(text.contains("\"dropped_lines\":3"), "{text}");
        assert_eq!(log.dropped_lines(), 3);
    }
}
