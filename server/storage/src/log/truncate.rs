//! Truncates the log. Source: `FileTxnLog.java` truncate, which does it in another order.

use super::format::{FILE_HEADER_LEN, file_header, write_record};
use super::read::{position_before, read_log, read_log_file};
use crate::error::StorageError;
use crate::files;
use crate::files::quarantine::QUARANTINE_DIR;
use std::fs::{self, File, OpenOptions};
use std::io::{self, BufWriter, Read, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, fchown};
use std::path::{Path, PathBuf};
use zk_protocol::ids::Zxid;

/// Truncates a log file after an intact record, durably; deletes it if no record remains.
pub fn truncate_log_file(path: &Path, len: u64) -> Result<(), StorageError> {
    if len <= FILE_HEADER_LEN as u64 {
        files::remove(path)?;
        return Ok(());
    }
    OpenOptions::new()
        .write(true)
        .open(path)
        .and_then(|file| {
            file.set_len(len)?;
            file.sync_all()
        })
        .map_err(StorageError::io("truncate", path))
}

/// Copies the start of a log file, up to the end of an intact record, to a new file, durably. The copy
/// is closed to others, and has the original's owner if that is allowed.
///
/// # Errors
/// [`StorageError::Io`], also if the new file exists.
pub fn copy_log_start(path: &Path, len: u64, target: &Path) -> Result<(), StorageError> {
    let mut from = File::open(path).map_err(StorageError::io("read", path))?.take(len);
    let original = path.metadata().map_err(StorageError::io("read", path))?;
    let mut to = OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(original.mode() & 0o660 | 0o600)
        .open(target)
        .map_err(StorageError::io("create", target))?;
    let _only_root_may = fchown(&to, Some(original.uid()), Some(original.gid()));
    let copied = io::copy(&mut from, &mut to).and_then(|_| to.sync_all());
    if let Err(error) = copied {
        let _ = std::fs::remove_file(target);
        return Err(StorageError::io("write", target)(error));
    }
    files::sync_dir(target.parent().unwrap_or(Path::new(".")))
}

/// Copies the intact transactions after `to` into the quarantine, durably. A member can't tell whether
/// clients have seen them succeed: they have if a disk that lacked them was allowed to vote.
pub(super) fn keep_copy_after(dir: &Path, to: Zxid) -> Result<(), StorageError> {
    let mut records = read_log(dir, to.next())?.map_while(Result::ok).peekable();
    let Some(first) = records.peek().map(|(zxid, _)| *zxid) else {
        return Ok(());
    };
    let aside = dir.join(QUARANTINE_DIR);
    fs::create_dir_all(&aside).map_err(StorageError::io("create", &aside))?;
    let (unfinished, mut last) = (aside.join("unfinished"), first);
    let written = File::create(&unfinished).and_then(|file| {
        let (mut out, mut record) = (BufWriter::new(file), Vec::new());
        out.write_all(&file_header())?;
        for (zxid, payload) in records {
            record.clear();
            write_record(
                &mut record,
                &payload,
                payload.len().try_into().map_err(io::Error::other)?,
            );
            out.write_all(&record)?;
            last = zxid;
        }
        out.into_inner()?.sync_all()
    });
    if let Err(error) = written {
        let _ = fs::remove_file(&unfinished);
        return Err(StorageError::io("write", unfinished)(error));
    }

    // With its end, so that the repetition of an interrupted truncation does not replace it by a part.
    let copy = aside.join(format!("{}-{:x}", files::log_name(first), last.0));
    fs::rename(&unfinished, &copy).map_err(StorageError::io("replace", &copy))?;
    files::sync_dir(&aside)?;
    files::sync_dir(dir)?;
    tracing::warn!(
        %first, %last, copy = %copy.display(),
        "giving up transactions that the leader lacks; `zabra txnlog dump` prints the copy"
    );
    Ok(())
}

/// The steps that truncate a log to a position, newest file first.
///
/// Java truncates the file with the position first and then deletes the later ones: a crash in
/// between leaves a gap (ZOOKEEPER-5094). Here, a crash leaves a history that is too long, but
/// complete.
pub(super) struct Truncation {
    /// Files and how many bytes of them to keep, newest first.
    pub(super) files: Vec<(PathBuf, u64)>,
    /// Where the history ends afterwards, unless it ends earlier already.
    pub(super) end: Zxid,
}

impl Truncation {
    /// Finds what to truncate, without changing anything.
    pub(super) fn plan(dir: &Path, to: Zxid) -> Result<Self, StorageError> {
        let (mut files, mut last_kept) = (Vec::new(), Zxid::ZERO);
        // The position before the oldest removed transaction, if it is not `last_kept`.
        let mut before_removed = Some(to);
        for (first, path) in files::list_logs(dir)?.into_iter().rev() {
            let (mut kept_bytes, mut is_whole) = (0, false);
            if first <= to {
                let mut reader = read_log_file(&path);
                let mut next = reader.next().transpose()?;
                while let Some((zxid, _)) = next
                    && zxid <= to
                {
                    last_kept = zxid;
                    kept_bytes = reader.position().map_or(kept_bytes, |(_, position)| position);
                    next = reader.next().transpose()?;
                }
                is_whole = next.is_none() && reader.torn().is_empty();
                if next.is_some() {
                    before_removed = None;
                }
            } else {
                before_removed = position_before(&path);
            }
            if kept_bytes == 0 || !is_whole {
                files.push((path, kept_bytes));
            }
            if kept_bytes > 0 {
                break;
            }
        }

        // The start of an epoch is no transaction. Any other position is in the history, but
        // perhaps only in a snapshot. A link is preferred to what a damaged file still has.
        let end = if to.counter() == 0 { before_removed.unwrap_or(last_kept).min(to) } else { to };
        Ok(Truncation { files, end })
    }

    pub(super) fn execute(self) -> Result<(), StorageError> {
        self.files.iter().try_for_each(|(path, kept)| truncate_log_file(path, *kept))
    }
}
