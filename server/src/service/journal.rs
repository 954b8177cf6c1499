//! The session journal: the address and the identities of each session that writes. Transactions
//! name only the session.
//!
//! A connection is recorded at its first write, and at the first one after a login. The files are
//! `dataDir/sessions/<milliseconds>.jsonl`. They are only appended to, and are not synced.

use super::Service;
use super::connection::{ConnState, Connection};
use crate::audit::identity_texts;
use crate::history::{format_time, now};
use serde::{Deserialize, Serialize};
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio::task::{JoinHandle, spawn_blocking};

const JOURNAL_DIR: &str = "sessions";
/// A file that has reached this size is complete.
const FILE_BYTES: usize = 256 << 10;
/// The oldest files beyond this size are deleted. It holds about 200,000 connections.
const JOURNAL_BYTES_MAX: u64 = 32 << 20;
const QUEUE_MAX: usize = 4096;
/// Connections are recorded again this often, because they may outlive their files.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(12 * 3600);

/// One line of the journal.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct JournalEntry {
    time: String,
    /// The entry applies to the session's transactions after this zxid.
    pub(crate) after: String,
    pub(crate) session: String,
    pub(crate) address: String,
    pub(crate) identities: Vec<String>,
}

enum Message {
    Entry(JournalEntry),
    /// Is dropped once all earlier entries are written.
    Flush {
        _done: oneshot::Sender<()>,
    },
}

pub(crate) struct Journal {
    dir: PathBuf,
    queue: mpsc::Sender<Message>,
}

impl Journal {
    /// The files, once all queued entries are in them. Blocks.
    pub(crate) fn files(&self) -> io::Result<Vec<PathBuf>> {
        let (_done, flushed) = oneshot::channel();
        drop(self.queue.blocking_send(Message::Flush { _done }));
        let _dropped = flushed.blocking_recv();
        let numbers = list(&self.dir)?.into_iter();
        Ok(numbers.map(|number| file_path(&self.dir, number)).collect())
    }
}

impl Service {
    /// Starts the task that writes the journal. To be called before clients connect.
    pub(crate) fn start_journal(self: &Arc<Self>, data_dir: &Path) -> JoinHandle<()> {
        let (queue, messages) = mpsc::channel(QUEUE_MAX);
        let dir = data_dir.join(JOURNAL_DIR);
        let appender = Appender::new(dir.clone(), JOURNAL_BYTES_MAX);
        self.journal.get_or_init(|| Journal { dir, queue });
        let service = Arc::clone(self);
        let renew = async move {
            loop {
                tokio::time::sleep(RENEWAL_INTERVAL).await;
                service.for_each_connection(|it| it.state.lock().is_in_journal = false);
            }
        };
        tokio::spawn(async {
            tokio::join!(appender.run(messages), renew);
        })
    }

    /// If the queue is full, the connection's next write tries again.
    #[cold]
    pub(super) fn add_to_journal(&self, connection: &Connection, state: &mut ConnState) {
        if let Some(journal) = self.journal.get() {
            let Ok(permit) = journal.queue.try_reserve() else {
                return;
            };
            permit.send(Message::Entry(JournalEntry {
                time: format_time(now()),
                after: self.applied().max(state.newest_zxid).to_string(),
                session: state.session.to_string(),
                address: connection.peer.ip().to_canonical().to_string(),
                identities: identity_texts(&state.auth),
            }));
        }
        state.is_in_journal = true;
    }
}

struct Appender {
    dir: PathBuf,
    bytes_max: u64,
    /// The current file and its size. `None` after a failure, which may have left half a line.
    file: Option<(File, usize)>,
    has_failed: bool,
}

impl Appender {
    fn new(dir: PathBuf, bytes_max: u64) -> Self {
        Appender {
            dir,
            bytes_max,
            file: None,
            has_failed: false,
        }
    }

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

    fn append(&mut self, line: &str) -> io::Result<()> {
        let (mut file, bytes) = match self.file.take() {
            Some((file, bytes)) if bytes < FILE_BYTES => (file, bytes),
            _ => (self.rotate()?, 0),
        };
        file.write_all(line.as_bytes())?;
        self.file = Some((file, bytes + line.len()));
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

    #[test]
    fn a_flood_replaces_the_oldest_files() {
        let dir = tempfile::tempdir().unwrap();
        let mut appender = Appender::new(dir.path().to_owned(), 3 * FILE_BYTES as u64);
        for letter in ["a", "b", "c", "d", "e", "f", "g", "h", "i"] {
            appender.append(&letter.repeat(FILE_BYTES / 2)).unwrap();
        }
        let first_byte = |number| fs::read(file_path(dir.path(), number)).unwrap()[0];
        let kept = list(dir.path()).unwrap().into_iter().map(first_byte);
        assert_eq!(kept.collect::<Vec<_>>(), b"egi");
    }
}
