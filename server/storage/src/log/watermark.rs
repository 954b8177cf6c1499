//! `durableZxid`: the last transaction known to be durable on this disk, and the newest log file
//! that this server created. The file is in the directory of the logs. Java ignores it.
//!
//! It is written after each fsync of the log, and synced about once a second. So it is never ahead
//! of the log: a history that ends before it lacks transactions, even if its end looks intact.
//! It is exact after a crash of the process, but not after a crash of the machine.
//!
//! A log file is recorded here before it is written. A newer log file was written by Java or
//! without fsync, so the zxid does not tell how far that file was durable.

use crate::error::StorageError;
use crate::files;
use std::fs::{File, OpenOptions};
use std::io::{self, Read};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use zk_protocol::ids::Zxid;

pub(crate) const WATERMARK_FILE: &str = "durableZxid";
/// Recorded instead of a zxid, and read from a damaged file: no history on this disk counts until a
/// leader has synced the member.
pub(crate) const UNTRUSTED: Zxid = Zxid(i64::MAX);
/// The shortest time between two syncs of the file.
const SYNC_INTERVAL_MIN: Duration = Duration::from_secs(1);
/// The same, as a multiple of the duration of the last log sync: a slow disk spends at most 1% of
/// its time on this.
const SYNC_INTERVAL_IN_LOG_SYNCS: u32 = 100;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Content {
    /// The last durable transaction.
    zxid: Zxid,
    /// The first transaction of the newest log file that this server created; `ZERO` for none.
    newest_log: Zxid,
}

/// The watermark of a log that is open for appending.
#[derive(Debug)]
pub(super) struct Watermark {
    path: PathBuf,
    file: File,
    content: Content,
    /// Whether the disk may have an older value.
    is_unsynced: bool,
    synced: Instant,
}

/// The last durable transaction of a log directory; `None` if there is no file.
pub(crate) fn read(dir: &Path) -> Result<Option<Zxid>, StorageError> {
    Ok(Content::read(dir)?.map(|content| content.zxid))
}

/// Whether the watermark covers this log file. If not, the file is judged as if there were no
/// watermark.
pub(crate) fn covers(dir: &Path, log: &Path) -> Result<bool, StorageError> {
    let first = log.file_name().and_then(|name| files::parse_log_name(name.to_str()?));
    Ok(Content::read(dir)?.zip(first).is_some_and(|(content, first)| first <= content.newest_log))
}

/// Sets the last durable transaction; durable on return. The covered log files remain the same.
pub(crate) fn write(dir: &Path, zxid: Zxid) -> Result<(), StorageError> {
    let newest_log = Content::read(dir)?.map_or(Zxid::ZERO, |content| content.newest_log);
    let line = Content { zxid, newest_log }.to_line();
    files::replace(&dir.join(WATERMARK_FILE), line.as_bytes())
}

impl Content {
    fn read(dir: &Path) -> Result<Option<Self>, StorageError> {
        const MARK_BYTES_MAX: u64 = 64;
        let (path, mut bytes) = (dir.join(WATERMARK_FILE), Vec::new());
        let read =
            File::open(&path).and_then(|file| file.take(MARK_BYTES_MAX).read_to_end(&mut bytes));
        let content = match read.map_err(StorageError::io("read", path)) {
            Ok(_) => str::from_utf8(&bytes).ok().and_then(Self::parse),
            Err(StorageError::Io { source, .. }) if source.kind() == io::ErrorKind::NotFound => {
                return Ok(None);
            }
            Err(problem) if problem.is_damage() => None,
            Err(other) => return Err(other),
        };
        // No crash damages the line, because it lies in one sector.
        Ok(Some(content.unwrap_or(Content { zxid: UNTRUSTED, newest_log: Zxid::ZERO })))
    }

    fn parse(text: &str) -> Option<Self> {
        let (fields, _) = text.rsplit_once(' ')?;
        if text != with_checksum(fields) {
            return None;
        }
        let (zxid, newest_log) = fields.split_once(' ')?;
        Some(Content { zxid: files::parse_zxid(zxid)?, newest_log: files::parse_zxid(newest_log)? })
    }

    /// The file's content. Its length is fixed, because the line is overwritten in place.
    fn to_line(self) -> String {
        with_checksum(&format!("{:016x} {:016x}", self.zxid.0, self.newest_log.0))
    }
}

fn with_checksum(fields: &str) -> String {
    let sum = simd_adler32::adler32(&fields.as_bytes());
    format!("{fields} {sum:08x}\n")
}

impl Watermark {
    /// Opens the watermark of a log that is durable up to `zxid`. A later zxid that is already
    /// recorded remains: only [`Watermark::lower`] reduces it.
    pub(super) fn open(dir: &Path, zxid: Zxid) -> Result<Self, StorageError> {
        let path = dir.join(WATERMARK_FILE);
        let found = Content::read(dir)?;
        let content = found.unwrap_or(Content { zxid, newest_log: Zxid::ZERO });
        // A damaged file may have another length than the line that overwrites it.
        if found.is_none_or(|found| found.zxid == UNTRUSTED) {
            files::replace(&path, content.to_line().as_bytes())?;
        }
        let file = OpenOptions::new().write(true).open(&path);
        let mut watermark = Watermark {
            file: file.map_err(StorageError::io("write", &path))?,
            path,
            content,
            // The previous process may have ended before its last sync.
            is_unsynced: found.is_some(),
            synced: Instant::now(),
        };
        // In place, so that a member can start on a full disk after a power cut.
        if zxid > content.zxid {
            watermark.set_durably(zxid)?;
        }
        Ok(watermark)
    }

    /// Records that the history is durable up to `zxid`, without a sync.
    pub(super) fn advance(&mut self, zxid: Zxid) {
        if zxid <= self.content.zxid {
            return;
        }
        // On failure, the older value is still valid.
        if let Err(error) = self.overwrite(Content { zxid, ..self.content }) {
            self.log_failure(&error);
        }
    }

    /// Records a log file that begins with `first`, before it is written. Synced on return, or a
    /// power cut during its first batch would look like damage.
    pub(super) fn begin_log(&mut self, first: Zxid) {
        match self.overwrite(Content { newest_log: first, ..self.content }) {
            Ok(()) => self.sync(),
            Err(error) => self.log_failure(&error),
        }
    }

    /// Lowers the zxid before the history is truncated; durable on return.
    pub(super) fn lower(&mut self, zxid: Zxid) -> Result<(), StorageError> {
        if zxid >= self.content.zxid {
            return Ok(());
        }
        self.set_durably(zxid)
    }

    fn set_durably(&mut self, zxid: Zxid) -> Result<(), StorageError> {
        let content = Content { zxid, ..self.content };
        self.overwrite(content)
            .and_then(|()| self.file.sync_data())
            .map_err(StorageError::io("write", &self.path))?;
        self.is_unsynced = false;
        Ok(())
    }

    /// Writes in place, which needs no free disk space.
    fn overwrite(&mut self, content: Content) -> io::Result<()> {
        self.file.write_all_at(content.to_line().as_bytes(), 0)?;
        (self.content, self.is_unsynced) = (content, true);
        Ok(())
    }

    /// When the next sync is due; `None` if the disk has the current value.
    pub(super) fn next_sync_at(&self, last_sync: Duration) -> Option<Instant> {
        let pause = SYNC_INTERVAL_MIN.max(last_sync * SYNC_INTERVAL_IN_LOG_SYNCS);
        self.is_unsynced.then(|| self.synced + pause)
    }

    pub(super) fn sync(&mut self) {
        match self.file.sync_data() {
            Ok(()) => self.is_unsynced = false,
            Err(error) => self.log_failure(&error),
        }
        // After the attempt, so that slow failures do not follow each other without a pause.
        self.synced = Instant::now();
    }

    fn log_failure(&self, error: &io::Error) {
        tracing::warn!(file = %self.path.display(), %error, "can't record how far the log is durable; the next start may misjudge the end of the log");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_watermark_covers_the_log_files_up_to_the_last_that_began() {
        let dir = tempfile::tempdir().unwrap();
        let covered = || {
            [7, 8, 9].map(|first| covers(dir.path(), Path::new(&format!("log.{first}"))).unwrap())
        };
        let mut mark = Watermark::open(dir.path(), Zxid(7)).unwrap();
        assert_eq!((read(dir.path()).unwrap(), covered()), (Some(Zxid(7)), [false; 3]));
        mark.begin_log(Zxid(8));
        assert_eq!(read(dir.path()).unwrap(), Some(Zxid(7)));
        assert_eq!(covered(), [true, true, false]);
    }

    #[test]
    fn a_start_advances_the_watermark_without_a_new_file() {
        let dir = tempfile::tempdir().unwrap();
        let before = Watermark::open(dir.path(), Zxid(7)).unwrap();
        let same_file = File::open(before.path).unwrap();
        let after = Watermark::open(dir.path(), Zxid(9)).unwrap();
        assert_eq!(read(dir.path()).unwrap(), Some(Zxid(9)));
        assert_eq!(io::read_to_string(same_file).unwrap(), after.content.to_line());
    }

    #[test]
    fn a_watermark_that_cannot_be_opened_is_an_error_and_is_not_replaced() {
        let dir = tempfile::tempdir().unwrap();
        // A loop of links, because permissions do not stop root.
        std::os::unix::fs::symlink(WATERMARK_FILE, dir.path().join(WATERMARK_FILE)).unwrap();
        assert!(Watermark::open(dir.path(), Zxid(7)).is_err());
        assert!(read(dir.path()).is_err());
    }

    #[test]
    fn a_failed_sync_is_repeated() {
        let dir = tempfile::tempdir().unwrap();
        let mut mark = Watermark::open(dir.path(), Zxid(7)).unwrap();
        mark.advance(Zxid(8));
        // A device that can't be synced.
        let file = std::mem::replace(&mut mark.file, File::open("/dev/null").unwrap());
        mark.sync();
        assert!(mark.next_sync_at(Duration::ZERO).is_some());
        mark.file = file;
        mark.sync();
        assert_eq!(mark.next_sync_at(Duration::ZERO), None);
    }

    #[test]
    fn a_watermark_has_the_last_written_zxid_unless_it_is_damaged() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(read(dir.path()).unwrap(), None);
        let mut mark = Watermark::open(dir.path(), Zxid(7)).unwrap();
        mark.advance(Zxid(0x1_0000_0002));
        mark.advance(Zxid(8));
        assert_eq!(read(dir.path()).unwrap(), Some(Zxid(0x1_0000_0002)));
        mark.lower(Zxid(0x1_0000_0001)).unwrap();
        let path = dir.path().join(WATERMARK_FILE);
        let text = std::fs::read(&path).unwrap();
        assert_eq!(read(dir.path()).unwrap(), Some(Zxid(0x1_0000_0001)));
        for at in 0..text.len() {
            let mut damaged = text.clone();
            damaged[at] ^= 1;
            std::fs::write(&path, damaged).unwrap();
            assert_eq!(read(dir.path()).unwrap(), Some(UNTRUSTED), "byte {at}");
            std::fs::write(&path, &text[..at]).unwrap();
            assert_eq!(read(dir.path()).unwrap(), Some(UNTRUSTED), "cut at {at}");
        }
    }
}
