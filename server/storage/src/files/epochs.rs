//! `acceptedEpoch` and `currentEpoch`, as decimal text beside the snapshots.
//! Source: `QuorumPeer.java` loadDataBase, readLongFromFile, writeLongToFile.
//!
//! Java writes only the digits, so damage can turn one epoch into another. Zabra writes a `+`
//! before them and a checksum in a second line. Java accepts the sign and reads only one line.

use crate::error::StorageError;
use crate::files;
use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use zk_protocol::ids::{Epoch, Zxid};

/// The content of the two files.
#[derive(Debug)]
pub(crate) struct Epochs {
    pub(crate) accepted: Epoch,
    pub(crate) current: Epoch,
}

/// The content of one file.
#[derive(Clone, Copy)]
struct Stored {
    epoch: Epoch,
    has_checksum: bool,
}

const ACCEPTED: &str = "acceptedEpoch";
const CURRENT: &str = "currentEpoch";

impl Epochs {
    /// Reads both files from the snapshot directory. Like Java, creates missing files with the
    /// epoch of the last transaction. Adds checksums to Java's files.
    ///
    /// # Errors
    /// [`StorageError::EpochBehindLog`] if the last transaction is newer than both epochs,
    /// [`StorageError::BadEpoch`] if a file is invalid or lost, [`StorageError::Io`].
    pub(crate) fn open(dir: &Path, last_logged: Zxid) -> Result<Self, StorageError> {
        // A disk without a history is at zxid -1, but its epoch is 0.
        let log_epoch = last_logged.max(Zxid::ZERO).epoch();
        let Epochs { accepted, mut current } = Self::read_or_create(dir, log_epoch)?;
        if log_epoch > current {
            // If the process ended while it wrote the new epoch, `currentEpoch.tmp` has it. Java
            // completes the update in the same way.
            let temp = dir.join(format!("{CURRENT}.tmp"));
            match read(&temp) {
                Ok(Some(Stored { epoch, .. })) if epoch >= log_epoch => {
                    write(dir, CURRENT, epoch)?;
                    current = epoch;
                }
                // Apache's server ended while a leader synchronised it, and refuses to start from
                // such a disk. This is no damage, because a leader sends its history only to members
                // that accepted its epoch. The consensus updates `currentEpoch` before anything else.
                _ if log_epoch <= accepted => {}
                _ => {
                    return Err(StorageError::EpochBehindLog {
                        path: dir.join(CURRENT),
                        current,
                        last: last_logged,
                    });
                }
            }
        }
        if accepted < current {
            return Err(StorageError::BadEpoch {
                path: dir.join(ACCEPTED),
                problem: format!(
                    "accepted epoch {accepted} is less than the current one, {current}"
                ),
            });
        }
        Ok(Epochs { accepted, current })
    }

    /// Reads both files, creates missing ones from `default`, and adds missing checksums.
    fn read_or_create(dir: &Path, default: Epoch) -> Result<Self, StorageError> {
        let stored_current = read(&dir.join(CURRENT))?;
        let stored_accepted = read(&dir.join(ACCEPTED))?;
        let current = stored_current.map_or(default, |stored| stored.epoch);
        let accepted = stored_accepted.map_or(default.max(current), |stored| stored.epoch);

        let both = [(CURRENT, stored_current, current), (ACCEPTED, stored_accepted, accepted)];
        let has_checksum = |file: Option<Stored>| file.is_some_and(|stored| stored.has_checksum);

        // Both files exist before either gets a checksum. So each proves that the other existed.
        for (name, stored, epoch) in both {
            if stored.is_some() {
                continue;
            }
            let path = dir.join(name);
            if has_checksum(stored_current) || has_checksum(stored_accepted) {
                let problem = "the file is missing".to_owned();
                return Err(StorageError::BadEpoch { path, problem });
            }
            files::replace(&path, epoch.to_string().as_bytes())?;
        }

        // Also those with a checksum: the last process may have failed to sync what was read here.
        files::sync_dir(dir)?;
        for (name, _, epoch) in both {
            update(dir, name, epoch)?;
        }
        Ok(Epochs { accepted, current })
    }

    /// Replaces damaged files with the newest known epochs. The member may have accepted a later
    /// epoch, so it must not vote until a leader has synced it.
    ///
    /// # Errors
    /// [`StorageError::Io`].
    pub(crate) fn rebuild(dir: &Path, last_logged: Zxid) -> Result<Self, StorageError> {
        let log_epoch = last_logged.max(Zxid::ZERO).epoch();
        let known = |name| match read(&dir.join(name)) {
            Ok(stored) => Ok(stored.map_or(log_epoch, |stored| stored.epoch)),
            Err(problem) if problem.is_damage() => Ok(log_epoch),
            Err(other) => Err(other),
        };
        let (accepted, current) = (known(ACCEPTED)?, known(CURRENT)?);
        let accepted = accepted.max(current).max(log_epoch);
        write(dir, ACCEPTED, accepted)?;
        write(dir, CURRENT, current)?;
        Ok(Epochs { accepted, current })
    }
}

pub(crate) fn write_accepted(dir: &Path, epoch: Epoch) -> Result<(), StorageError> {
    update(dir, ACCEPTED, epoch)
}

/// Writes `currentEpoch` durably. The epoch's initial history must already be in the log.
pub(crate) fn write_current(dir: &Path, epoch: Epoch) -> Result<(), StorageError> {
    update(dir, CURRENT, epoch)
}

/// Writes `currentEpoch.tmp`. Both servers use it only if the history is ahead of `currentEpoch`.
pub(crate) fn prepare_current(dir: &Path, epoch: Epoch) -> Result<(), StorageError> {
    files::write_temporary(&dir.join(CURRENT), with_checksum(epoch).as_bytes())?;
    files::sync_dir(dir)
}

/// Completes [`prepare_current`], once the history has reached its epoch.
pub(crate) fn commit_current(dir: &Path) -> Result<(), StorageError> {
    files::rename_temporary(&dir.join(CURRENT))
}

/// Lowers `currentEpoch` to that of a history whose later part is given up. Votes compare this epoch
/// first, so the member would otherwise win against one that has the lost transactions.
pub(crate) fn lower_current(dir: &Path, end: Zxid) -> Result<(), StorageError> {
    match read(&dir.join(CURRENT)) {
        Ok(Some(current)) if current.epoch > end.epoch() => write(dir, CURRENT, end.epoch()),
        Err(problem) if !problem.is_damage() => Err(problem),
        // `Epochs::open` reports a damaged file.
        _ => Ok(()),
    }
}

/// Whether a member of an ensemble has ever used the directory.
pub(crate) fn exist(dir: &Path) -> Result<bool, StorageError> {
    Ok(files::exists(&dir.join(ACCEPTED))? || files::exists(&dir.join(CURRENT))?)
}

/// Whether Java has written one of the files since the last [`Epochs::open`].
pub(crate) fn has_file_of_java(dir: &Path) -> bool {
    let is_plain = |name| matches!(read(&dir.join(name)), Ok(Some(stored)) if !stored.has_checksum);
    is_plain(ACCEPTED) || is_plain(CURRENT)
}

/// Reads an epoch file in Java's format or in Zabra's. `None` if the file is missing.
fn read(path: &Path) -> Result<Option<Stored>, StorageError> {
    let Some(text) = files::read_text(path)? else {
        return Ok(None);
    };
    let first = text.lines().next().unwrap_or_default();
    let has_checksum = !text.bytes().all(|byte| byte.is_ascii_digit());
    match first.parse().map(Epoch) {
        Ok(epoch) if !has_checksum || text == with_checksum(epoch).trim_end() => {
            Ok(Some(Stored { epoch, has_checksum }))
        }
        _ => Err(StorageError::BadEpoch {
            path: path.to_owned(),
            problem: format!("{first:?} is not an epoch, or its checksum does not match"),
        }),
    }
}

fn with_checksum(epoch: Epoch) -> String {
    format!("+{epoch}\n{:08x}\n", simd_adler32::adler32(&epoch.to_string().as_bytes()))
}

fn write(dir: &Path, name: &str, epoch: Epoch) -> Result<(), StorageError> {
    files::replace(&dir.join(name), with_checksum(epoch).as_bytes())
}

/// As [`write()`], but with one sync instead of two, because an election waits for it. No crash tears
/// a file that keeps its length and lies in one sector.
fn update(dir: &Path, name: &str, epoch: Epoch) -> Result<(), StorageError> {
    let (path, text) = (dir.join(name), with_checksum(epoch));
    let has_same_length =
        |file: &File| file.metadata().is_ok_and(|known| known.len() == text.len() as u64);
    // The file may belong to the user of Apache's server.
    let Some(file) = File::options().write(true).open(&path).ok().filter(has_same_length) else {
        return write(dir, name, epoch);
    };
    let written = file.write_all_at(text.as_bytes(), 0).and_then(|()| file.sync_data());
    written.map_err(StorageError::io("write", path))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_epoch_is_written_in_place_unless_it_has_more_digits() {
        let dir = tempfile::tempdir().unwrap();
        Epochs::open(dir.path(), Zxid::ZERO).unwrap();
        let first_file = File::open(dir.path().join(ACCEPTED)).unwrap();
        write_accepted(dir.path(), Epoch(9)).unwrap();
        write_accepted(dir.path(), Epoch(10)).unwrap();
        assert_eq!(std::io::read_to_string(first_file).unwrap(), with_checksum(Epoch(9)));
        assert_eq!(Epochs::open(dir.path(), Zxid::ZERO).unwrap().accepted, Epoch(10));
    }

    #[test]
    fn a_disk_without_epoch_files_starts_at_the_epoch_of_its_log() {
        let dir = tempfile::tempdir().unwrap();
        let epochs = Epochs::open(dir.path(), Zxid::new(Epoch(4), 7)).unwrap();
        assert_eq!((epochs.accepted, epochs.current), (Epoch(4), Epoch(4)));
        assert_eq!(std::fs::read(dir.path().join("currentEpoch")).unwrap(), b"+4\n00350035\n");
    }

    #[test]
    fn no_damage_turns_an_epoch_into_another() {
        let dir = tempfile::tempdir().unwrap();
        let open = || {
            Epochs::open(dir.path(), Zxid::ZERO).map(|epochs| (epochs.accepted.0, epochs.current.0))
        };
        std::fs::write(dir.path().join(ACCEPTED), "131").unwrap();
        std::fs::write(dir.path().join(CURRENT), "12").unwrap();
        assert!(has_file_of_java(dir.path()));
        assert_eq!(open().unwrap(), (131, 12));
        for path in [ACCEPTED, CURRENT].map(|name| dir.path().join(name)) {
            let intact = std::fs::read(&path).unwrap();
            for bit in 0..intact.len() * 8 {
                let mut flipped = intact.clone();
                flipped[bit / 8] ^= 1 << (bit % 8);
                for damaged in [&flipped, &intact[..bit / 8]] {
                    std::fs::write(&path, damaged).unwrap();
                    assert!(!has_file_of_java(dir.path()));
                    assert!(
                        open().map_or_else(|error| error.is_damage(), |epochs| epochs == (131, 12))
                    );
                }
            }
            std::fs::remove_file(&path).unwrap();
            assert!(open().unwrap_err().is_damage());
            std::fs::write(&path, intact).unwrap();
        }
    }

    #[test]
    fn epochs_survive_a_restart() {
        let dir = tempfile::tempdir().unwrap();
        Epochs::open(dir.path(), Zxid::ZERO).unwrap();
        write_accepted(dir.path(), Epoch(9)).unwrap();
        write_current(dir.path(), Epoch(8)).unwrap();
        let epochs = Epochs::open(dir.path(), Zxid::new(Epoch(8), 1)).unwrap();
        assert_eq!((epochs.accepted, epochs.current), (Epoch(9), Epoch(8)));
    }

    #[test]
    fn a_member_that_stopped_while_a_leader_synchronised_it_starts_again() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("currentEpoch"), "89").unwrap();
        std::fs::write(dir.path().join("acceptedEpoch"), "90").unwrap();
        let epochs = Epochs::open(dir.path(), Zxid::new(Epoch(90), 0x1020)).unwrap();
        // The consensus updates it to the log's epoch before anything else.
        assert_eq!((epochs.accepted, epochs.current), (Epoch(90), Epoch(89)));
    }

    #[test]
    fn a_log_newer_than_both_epochs_is_refused_unless_its_update_was_interrupted() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("currentEpoch"), "1").unwrap();
        std::fs::write(dir.path().join("acceptedEpoch"), "1").unwrap();
        let last = Zxid::new(Epoch(2), 1);
        let refused = Epochs::open(dir.path(), last).unwrap_err();
        assert!(matches!(refused, StorageError::EpochBehindLog { .. }), "{refused}");
        std::fs::write(dir.path().join("acceptedEpoch"), "2").unwrap();
        std::fs::write(dir.path().join("currentEpoch.tmp"), "2").unwrap();
        let epochs = Epochs::open(dir.path(), last).unwrap();
        assert_eq!(epochs.current, Epoch(2));
    }

    #[test]
    fn an_accepted_epoch_below_the_current_one_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("currentEpoch"), "5").unwrap();
        std::fs::write(dir.path().join("acceptedEpoch"), "4\n").unwrap();
        assert!(matches!(
            Epochs::open(dir.path(), Zxid::ZERO).unwrap_err(),
            StorageError::BadEpoch { .. }
        ));
    }

    #[test]
    fn an_empty_epoch_file_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("currentEpoch"), "").unwrap();
        assert!(matches!(
            Epochs::open(dir.path(), Zxid::ZERO).unwrap_err(),
            StorageError::BadEpoch { .. }
        ));
    }
}
