//! Reads transactions from a position on, across files, up to the last intact one.

use super::format::{self, FILE_HEADER_LEN, Parsed};
use super::tail;
use super::window::{Window, read_rest};
use crate::error::StorageError;
use crate::files;
use bytes::Bytes;
use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use zk_protocol::ids::Zxid;

/// The end of a batch that a power cut interrupted, after the last intact record. It was never
/// acknowledged. [`tail`] distinguishes it from damage.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TornTail {
    /// The file.
    pub path: PathBuf,
    /// Where the intact records end.
    pub offset: u64,
    /// What is wrong there.
    pub reason: &'static str,
    /// A later transaction of the batch that is intact.
    pub later_intact: Option<Zxid>,
}

/// The transactions of a log directory, from a position on. The iterator ends after the first
/// error. At its regular end, [`LogReader::torn`] has the torn records.
#[derive(Debug)]
pub struct LogReader {
    from: Zxid,
    /// Files not read yet, oldest first.
    remaining_files: VecDeque<(Zxid, PathBuf)>,
    file: Option<OpenFile>,
    last: Option<Zxid>,
    /// See [`LogReader::previous`].
    previous: Option<Zxid>,
    /// The last transaction before `from` in the files that were read.
    last_skipped: Option<Zxid>,
    /// Checksums of the last records, to tell a repeated record from a different history.
    recent: VecDeque<(Zxid, u32)>,
    torn: Vec<TornTail>,
    finished: bool,
}

#[derive(Debug)]
struct OpenFile {
    path: PathBuf,
    window: Window,
    /// The position before the next record: the file's link, and then its last record.
    previous: Option<Zxid>,
}

/// Far more than a follower ever logs twice.
const RECENT_MAX: usize = 4096;

/// Opens the logs of a `version-2` directory for reading from `from` on.
///
/// # Errors
/// [`StorageError::Io`] if the directory can't be listed.
pub fn read_log(dir: &Path, from: Zxid) -> Result<LogReader, StorageError> {
    let mut remaining_files = VecDeque::from(files::list_logs(dir)?);
    // The last file that starts at or before the position can contain it.
    while remaining_files.len() > 1 && remaining_files[1].0 <= from {
        remaining_files.pop_front();
    }
    Ok(LogReader::new(from, remaining_files))
}

/// Like [`read_log`], but also returns the transactions before `from` in its file.
pub(super) fn read_log_from_file_start(dir: &Path, from: Zxid) -> Result<LogReader, StorageError> {
    Ok(LogReader { from: Zxid(i64::MIN), ..read_log(dir, from)? })
}

/// Opens one log file for reading, for tools.
#[must_use]
pub fn read_log_file(path: &Path) -> LogReader {
    LogReader::new(Zxid(i64::MIN), VecDeque::from([(Zxid::ZERO, path.to_owned())]))
}

/// [`LogReader::previous`] of a file's first transaction; `None` if that can't be read.
pub(crate) fn position_before(path: &Path) -> Option<Zxid> {
    let mut reader = read_log_file(path);
    reader.next()?.ok()?;
    reader.previous()
}

/// Whether `next` can directly follow `last`: the next of its epoch, or the first of a later one.
/// The zxids alone do not show that the end of an epoch is missing: see [`LogReader::is_next`].
pub fn follows(last: Zxid, next: Zxid) -> bool {
    next == last.next() || (next.epoch() > last.epoch() && next.counter() == 1)
}

impl LogReader {
    fn new(from: Zxid, remaining_files: VecDeque<(Zxid, PathBuf)>) -> Self {
        LogReader {
            from,
            remaining_files,
            file: None,
            last: None,
            previous: None,
            last_skipped: None,
            recent: VecDeque::new(),
            torn: Vec::new(),
            finished: false,
        }
    }

    /// The torn ends found so far: the last file's, and harmless ones that Java left in others.
    #[must_use]
    pub fn torn(&self) -> &[TornTail] {
        &self.torn
    }

    /// The file of the last transaction, and the offset after its record.
    #[must_use]
    pub fn position(&self) -> Option<(&Path, u64)> {
        self.file.as_ref().map(|file| (file.path.as_path(), file.window.position()))
    }

    /// The last transaction before the requested ones, in the files that were read.
    pub fn last_skipped(&self) -> Option<Zxid> {
        self.last_skipped
    }

    /// Where the history ended before the transaction that was just read. `None` only if that
    /// transaction begins both an epoch and a file that Java wrote.
    pub fn previous(&self) -> Option<Zxid> {
        self.previous
    }

    /// Whether nothing is missing between `position` and the transaction that was just read. Java's
    /// files can't show that, so none of the `known` positions of the history may lie in between.
    pub fn is_next(&self, position: Zxid, known: &[Zxid]) -> bool {
        self.last.is_some_and(|next| {
            let is_skipped = |at: &Zxid| position < *at && *at < next;
            let mut known = known.iter().chain(&self.previous);
            next == position.next() || (follows(position, next) && !known.any(is_skipped))
        })
    }

    /// Continues with the next file after an error.
    pub fn skip_damaged_file(&mut self) {
        (self.file, self.finished) = (None, false);
    }

    /// Continues in a log that is being written: rereads what was read ahead, and finds new files.
    pub fn refresh(&mut self, dir: &Path) -> Result<(), StorageError> {
        let Some(file) = &mut self.file else {
            return Ok(());
        };
        file.window.refresh()?;
        let mut logs = files::list_logs(dir)?;
        let last = self.last.unwrap_or_default();
        let next = match logs.iter().position(|(_, path)| *path == file.path) {
            Some(open) => Some(open + 1),
            // The open file was purged. The caller detects further purged files only within an epoch.
            None => {
                logs.iter().position(|(first, _)| *first > last && first.epoch() == last.epoch())
            }
        };
        self.remaining_files = logs.split_off(next.unwrap_or(logs.len())).into();
        Ok(())
    }

    /// Opens the next file and checks its header. Returns false if no file is left. A file with a
    /// torn header is only recorded in `torn`: the result is true, but no file is open.
    fn open_next(&mut self) -> Result<bool, StorageError> {
        let Some((_, path)) = self.remaining_files.pop_front() else {
            return Ok(false);
        };
        let mut window = Window::open(&path)?;
        let peek_header = |window: &mut Window| {
            let start = window.peek(FILE_HEADER_LEN);
            start.map(|start| start[..start.len().min(FILE_HEADER_LEN)].to_vec())
        };
        let is_zero = |header: &[u8]| header.iter().all(|byte| *byte == 0);
        let mut header = peek_header(&mut window)?;

        // The process ended before the header was durable, so no record was durable either.
        let no_header = "a file with an incomplete header";
        if is_zero(&header) && !window.is_rest_zero()? {
            // A running server may have written the first batch after the header was read.
            window.refresh()?;
            header = peek_header(&mut window)?;
            if is_zero(&header) {
                self.classify_tail(path, 0, no_header)?;
                return Ok(true);
            }
        }
        if is_zero(&header) || format::is_partial_header(&header) {
            self.torn.push(TornTail { path, offset: 0, reason: no_header, later_intact: None });
            return Ok(true);
        }

        format::check_file_header(&header).map_err(|problem| StorageError::InvalidFile {
            path: path.clone(),
            expected: "transaction log",
            problem: problem.to_string(),
        })?;
        window.skip(FILE_HEADER_LEN);
        self.file = Some(OpenFile { path, window, previous: format::link_of(&header) });
        Ok(true)
    }

    /// The first transaction of the remaining files.
    fn peek_next_file(&self) -> Result<Option<Zxid>, StorageError> {
        for (_, path) in &self.remaining_files {
            let mut window = Window::open(path)?;
            if window.peek(FILE_HEADER_LEN)?.len() < FILE_HEADER_LEN {
                continue;
            }
            window.skip(FILE_HEADER_LEN);
            if let Parsed::Record { zxid, .. } = window.peek_record()? {
                return Ok(Some(zxid));
            }
        }
        Ok(None)
    }

    /// Checks what follows the last intact record of the open file.
    fn finish_file(&mut self, reason: Option<&'static str>) -> Result<(), StorageError> {
        let Some(mut file) = self.file.take() else {
            return Ok(());
        };
        let offset = file.window.position();
        let reason = match reason {
            Some(reason) => reason,
            None if file.window.is_rest_zero()? => return Ok(()),
            None => "data follows zeros",
        };
        let classified = self.classify_tail(file.path.clone(), offset, reason);
        if let Err(StorageError::LogDamaged { .. }) = classified {
            // A running server may have written the record after it was first read.
            file.window.refresh()?;
            if let Parsed::Record { .. } = file.window.peek_record()? {
                self.file = Some(file);
                return Ok(());
            }
        }
        classified
    }

    /// Decides whether the invalid data at `offset` of a file is a torn write or damage. Adds a
    /// torn write to `torn`, and returns damage as an error. `reason` says what is wrong at that
    /// offset.
    fn classify_tail(
        &mut self,
        path: PathBuf,
        offset: u64,
        reason: &'static str,
    ) -> Result<(), StorageError> {
        /// More than the largest batch.
        const TORN_BYTES_MAX: usize = 4 * tail::BATCH_BYTES;
        let last = self.last.unwrap_or(Zxid::ZERO);
        let found = read_rest(&path, offset, TORN_BYTES_MAX)?
            .map(|rest| tail::classify(&rest, offset, last));
        let next = self.peek_next_file()?;

        // Java leaves a torn batch in place, and logs its transactions again in a new file.
        let is_replaced = self.last.is_some() && next == Some(last.next());
        let later_intact =
            if is_replaced { None } else { found.and_then(|tail| tail.later_intact) };
        let is_torn = found.is_some_and(|tail| tail.is_torn);

        let damage = match (later_intact, next) {
            _ if is_replaced => None,
            (_, None) if is_torn => None,
            (Some((at, zxid)), _) => Some(format!(
                "{reason}, but the later transaction {zxid} is intact at byte {}",
                offset + at as u64
            )),
            (None, None) if found.is_none() => {
                Some(format!("{reason}, and more data follows than a batch can have"))
            }
            (None, None) => Some(format!("{reason}, though no part of that record is missing")),
            // An epoch can end in a torn record. If the record was part of the history, the next
            // file's link names it, and `is_next` fails.
            (None, Some(next)) if is_torn && next.epoch() > last.epoch() && next.counter() == 1 => {
                None
            }
            (None, Some(next)) => {
                Some(format!("{reason}, and the next file has {next} after {last}"))
            }
        };

        if let Some(problem) = damage {
            return Err(StorageError::LogDamaged { path, offset, problem });
        }
        self.torn.push(TornTail {
            path,
            offset,
            reason,
            later_intact: later_intact.map(|(_, zxid)| zxid),
        });
        Ok(())
    }

    /// Returns the next transaction at or after `from`, or `None` after the last file. Skips
    /// records that repeat a recent one.
    fn read_next(&mut self) -> Result<Option<(Zxid, Bytes)>, StorageError> {
        loop {
            let Some(file) = &mut self.file else {
                if !self.open_next()? {
                    return Ok(None);
                }
                continue;
            };
            let offset = file.window.position();
            match file.window.peek_record()? {
                Parsed::Record { zxid, checksum, payload, len } => {
                    let previous = file.previous.replace(zxid);
                    if self.last.is_some_and(|last| zxid <= last) {
                        // A Java follower can log a transaction twice when it changes leaders.
                        if !self.recent.contains(&(zxid, checksum)) {
                            return Err(StorageError::LogDamaged {
                                path: file.path.clone(),
                                offset,
                                problem: format!(
                                    "transaction {zxid} after {} is out of order and no duplicate",
                                    self.last.unwrap_or_default()
                                ),
                            });
                        }
                        file.window.skip(len);
                        continue;
                    }
                    self.previous = match previous {
                        _ if !format::begins_epoch(zxid) => Some(Zxid(zxid.0.saturating_sub(1))),
                        // Not `LogDamaged`, which tools take as the place to cut the file.
                        Some(link) if link < Zxid::ZERO || link >= zxid => {
                            return Err(StorageError::InvalidFile {
                                path: file.path.clone(),
                                expected: "transaction log",
                                problem: "its link to the previous transaction is invalid".into(),
                            });
                        }
                        previous => previous,
                    };

                    let wanted = zxid >= self.from;
                    let payload = wanted.then(|| Bytes::copy_from_slice(payload));
                    file.window.skip(len);
                    self.last = Some(zxid);
                    if self.recent.len() == RECENT_MAX {
                        self.recent.pop_front();
                    }
                    self.recent.push_back((zxid, checksum));
                    match payload {
                        Some(payload) => return Ok(Some((zxid, payload))),
                        None => self.last_skipped = Some(zxid),
                    }
                }
                Parsed::End => self.finish_file(None)?,
                Parsed::Bad(reason) => self.finish_file(Some(reason))?,
            }
        }
    }
}

impl Iterator for LogReader {
    type Item = Result<(Zxid, Bytes), StorageError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.finished {
            return None;
        }
        let step = self.read_next().transpose();
        self.finished = !matches!(step, Some(Ok(_)));
        step
    }
}
