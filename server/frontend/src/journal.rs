//! The session journal: the address and the identities of each session that writes. Transactions
//! name only the session.
//!
//! A connection is recorded at its first write, and at the first one after a login. The files are
//! `dataDir/sessions/<milliseconds>.jsonl`. They are only appended to, and are not synced.

use crate::connection::{ConnState, Connection};
use crate::connections::Connections;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Notify, mpsc, oneshot};
use tokio::task::spawn_blocking;
use zk_admin_api::history::JournalEntry;
use zk_config::JOURNAL_RENEWAL_INTERVAL;
use zk_os::now;
use zk_protocol::client::describe::identity_texts;
use zk_protocol::ids::Zxid;

const JOURNAL_DIR: &str = "sessions";
/// A file that has reached this size is complete.
const FILE_BYTES: usize = 256 << 10;
/// The oldest files beyond this size are deleted. It holds about 200,000 connections.
const JOURNAL_BYTES_MAX: u64 = 32 << 20;
const QUEUE_MAX: usize = 4096;
/// Keeps the renewals of very many connections from causing each other without a pause.
const RENEWAL_PAUSE: Duration = Duration::from_secs(60);
/// Anybody can add `digest` identities, so their size is limited.
const DIGEST_JSON_BYTES_MAX: usize = 64;

/// Cuts a `digest` identity to [`DIGEST_JSON_BYTES_MAX`] bytes of JSON, and marks the cut. Returns
/// other identities unchanged.
fn shorten_digest(identity: String) -> String {
    let mut bytes = 0;
    let excess = identity.find(|c: char| {
        bytes += serde_json::to_string(&c).map_or(0, |quoted| quoted.len() - 2);
        bytes > DIGEST_JSON_BYTES_MAX
    });
    match excess {
        Some(end) if identity.starts_with("digest:") => format!("{}…", &identity[..end]),
        _ => identity,
    }
}

enum Message {
    Entry(JournalEntry),
    /// Is dropped once all earlier entries are written.
    Flush {
        _done: oneshot::Sender<()>,
    },
}

/// Queues entries for a [`JournalWriter`].
pub struct Journal {
    dir: PathBuf,
    queue: mpsc::Sender<Message>,
}

impl Journal {
    /// The journal in a data directory. Entries are written only while its writer runs.
    #[must_use]
    pub fn new(data_dir: &Path) -> (Journal, JournalWriter) {
        let (queue, messages) = mpsc::channel(QUEUE_MAX);
        let dir = data_dir.join(JOURNAL_DIR);
        let appender = Appender::new(dir.clone(), JOURNAL_BYTES_MAX);
        (Journal { dir, queue }, JournalWriter { appender, messages })
    }

    /// The files, once all queued entries are in them. Blocks.
    pub fn files(&self) -> io::Result<Vec<PathBuf>> {
        let (_done, flushed) = oneshot::channel();
        drop(self.queue.blocking_send(Message::Flush { _done }));
        let _dropped = flushed.blocking_recv();
        let numbers = list(&self.dir)?.into_iter();
        Ok(numbers.map(|number| file_path(&self.dir, number)).collect())
    }

    /// Records a connection before its write. If the queue is full, its next write tries again.
    #[cold]
    pub(crate) fn add(&self, connection: &Connection, state: &mut ConnState, applied: Zxid) {
        let Ok(permit) = self.queue.try_reserve() else {
            return;
        };
        let ids = Vec::from_iter(state.identities.for_journal().cloned());
        permit.send(Message::Entry(JournalEntry {
            time: now(),
            after: applied.max(state.output.newest_zxid),
            session: state.session.id.to_string(),
            address: connection.peer.ip().to_canonical().to_string(),
            identities: identity_texts(&ids).into_iter().map(shorten_digest).collect(),
            person: state.identities.person().as_deref().map(str::to_owned),
        }));
        state.identities.are_in_journal = true;
    }
}

/// Writes the files of a [`Journal`].
pub struct JournalWriter {
    appender: Appender,
    messages: mpsc::Receiver<Message>,
}

impl JournalWriter {
    /// Runs until it is dropped. Has `connections` recorded again before their entries are deleted.
    pub async fn run(self, connections: &Connections) {
        let half_replaced = Arc::clone(&self.appender.half_replaced);
        let renew = async move {
            loop {
                let wait_max = JOURNAL_RENEWAL_INTERVAL - RENEWAL_PAUSE;
                let _elapsed = tokio::time::timeout(wait_max, half_replaced.notified()).await;
                for connection in connections.all() {
                    connection.lock().identities.are_in_journal = false;
                }
                tokio::time::sleep(RENEWAL_PAUSE).await;
            }
        };
        tokio::join!(self.appender.run(self.messages), renew);
    }
}

struct Appender {
    dir: PathBuf,
    bytes_max: u64,
    /// The current file and its size. `None` after a failure, which may have left half a line.
    file: Option<(File, usize)>,
    has_failed: bool,
    /// Is notified whenever `new_bytes` reaches half of `bytes_max`.
    half_replaced: Arc<Notify>,
    new_bytes: u64,
}

impl Appender {
    fn new(dir: PathBuf, bytes_max: u64) -> Self {
        Appender {
            dir,
            bytes_max,
            file: None,
            has_failed: false,
            half_replaced: Arc::default(),
            new_bytes: 0,
        }
    }

    /// Writes the queued entries in batches on a blocking thread. Returns, always with `None`, once
    /// the queue is closed or that thread has failed.
    async fn run(mut self, mut messages: mpsc::Receiver<Message>) -> Option<()> {
        loop {
            let first = messages.recv().await?;
            let write = move || {
                let others = std::iter::from_fn(|| messages.try_recv().ok());
                for message in [first].into_iter().chain(others.take(QUEUE_MAX)) {
                    self.handle(message);
                }
                (self, messages)
            };
            (self, messages) = spawn_blocking(write).await.ok()?;
        }
    }

    /// Writes an entry; a flush is acknowledged by dropping it. Logs only the first of consecutive
    /// failures.
    fn handle(&mut self, message: Message) {
        let Message::Entry(entry) = message else {
            return;
        };
        let line = serde_json::to_string(&entry).map_err(io::Error::from);
        let written = line.and_then(|line| self.append(&(line + "\n")));
        if let (Err(error), false) = (&written, self.has_failed) {
            tracing::warn!(dir = %self.dir.display(), %error,
                "can't write the session journal: history will not name the clients that connect meanwhile");
        }
        self.has_failed = written.is_err();
    }

    /// Appends a line, to a new file if the current one is full or has failed. Requests a renewal
    /// whenever half of the journal has been replaced.
    fn append(&mut self, line: &str) -> io::Result<()> {
        let (mut file, bytes) = match self.file.take() {
            Some((file, bytes)) if bytes < FILE_BYTES => (file, bytes),
            _ => (self.rotate()?, 0),
        };
        file.write_all(line.as_bytes())?;
        self.file = Some((file, bytes + line.len()));
        self.new_bytes += line.len() as u64;
        if self.new_bytes >= self.bytes_max / 2 {
            self.new_bytes = 0;
            self.half_replaced.notify_one();
        }
        Ok(())
    }

    /// Deletes the oldest files and the empty ones that a full disk leaves, and creates the next.
    fn rotate(&self) -> io::Result<File> {
        fs::create_dir_all(&self.dir)?;
        let (numbers, mut total) = (list(&self.dir)?, FILE_BYTES as u64);
        for number in numbers.iter().rev() {
            let path = file_path(&self.dir, *number);
            let bytes = path.metadata()?.len();
            total += bytes;
            if bytes == 0 || total > self.bytes_max {
                fs::remove_file(path)?;
            }
        }
        let next = numbers.last().map_or(0, |last| last.saturating_add(1));
        File::create_new(file_path(&self.dir, next.max(now().0)))
    }
}

fn file_path(dir: &Path, number: i64) -> PathBuf {
    dir.join(format!("{number}.jsonl"))
}

/// The numbers in the files' names, sorted.
fn list(dir: &Path) -> io::Result<Vec<i64>> {
    let mut numbers = Vec::new();
    if dir.try_exists()? {
        for entry in fs::read_dir(dir)? {
            let name = entry?.file_name();
            let stem = name.to_str().and_then(|name| name.strip_suffix(".jsonl"));
            numbers.extend(stem.and_then(|stem| stem.parse::<i64>().ok()));
        }
    }
    numbers.sort_unstable();
    Ok(numbers)
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;

    #[test]
    fn a_flood_replaces_the_oldest_files_and_requests_a_renewal() {
        let dir = tempfile::tempdir().unwrap();
        let mut appender = Appender::new(dir.path().to_owned(), 3 * FILE_BYTES as u64);
        for letter in ["a", "b", "c", "d", "e", "f", "g", "h", "i"] {
            appender.append(&letter.repeat(FILE_BYTES / 2)).unwrap();
        }
        let first_byte = |number| fs::read(file_path(dir.path(), number)).unwrap()[0];
        let kept = list(dir.path()).unwrap().into_iter().map(first_byte);
        assert_eq!(kept.collect::<Vec<_>>(), b"egi");
        assert!(appender.half_replaced.notified().now_or_never().is_some());
    }
}
