//! `acceptedEpoch` and `currentEpoch`, as decimal text beside the snapshots.
//! Source: `QuorumPeer.java` loadDataBase, readLongFromFile, writeLongToFile.

use crate::error::StorageError;
use crate::files;
use std::io;
use std::path::Path;
use zk_protocol::ids::{Epoch, Zxid};

/// The content of the two files.
#[derive(Debug)]
pub(crate) struct Epochs {
    pub(crate) accepted: Epoch,
    pub(crate) current: Epoch,
}

const ACCEPTED: &str = "acceptedEpoch";
const CURRENT: &str = "currentEpoch";

impl Epochs {
    /// Reads both files from the snapshot directory. Like Java, creates a missing file with the
    /// epoch of the last transaction.
    ///
    /// # Errors
    /// [`StorageError::EpochBehindLog`] if the last transaction is newer than both epochs,
    /// [`StorageError::BadEpoch`] if a file is invalid, [`StorageError::Io`].
    pub(crate) fn open(dir: &Path, last_logged: Zxid) -> Result<Self, StorageError> {
        // A disk without a history is at zxid -1, but its epoch is 0.
        let of_log = last_logged.max(Zxid::ZERO).epoch();
        let mut current = read_or_create(dir, CURRENT, of_log)?;
        let accepted = read_or_create(dir, ACCEPTED, of_log.max(current))?;
        if of_log > current {
            // If the process ended while it wrote the new epoch, `currentEpoch.tmp` has it. Java
            // completes the update in the same way.
            let temp = dir.join(format!("{CURRENT}.tmp"));
            match read(&temp) {
                Ok(Some(epoch)) if epoch >= of_log => {
                    write(dir, CURRENT, epoch)?;
                    current = epoch;
                }
                // The process ended while a leader synchronised it: transactions are logged as
                // they arrive, before `currentEpoch` is written. This is no damage, because a
                // leader sends them only to members that accepted its epoch. The consensus updates
                // `currentEpoch` before anything else. Java refuses to start from such a disk.
                _ if of_log <= accepted => {}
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

    /// Replaces damaged files with the newest known epochs. The member may have accepted a later
    /// epoch, so it must not vote until a leader has synced it.
    ///
    /// # Errors
    /// [`StorageError::Io`].
    pub(crate) fn rebuild(dir: &Path, last_logged: Zxid) -> Result<Self, StorageError> {
        let of_log = last_logged.max(Zxid::ZERO).epoch();
        let known = |name| match read(&dir.join(name)) {
            Ok(epoch) => Ok(epoch.unwrap_or(of_log)),
            Err(problem) if problem.is_damage() => Ok(of_log),
            Err(other) => Err(other),
        };
        let (accepted, current) = (known(ACCEPTED)?, known(CURRENT)?);
        let accepted = accepted.max(current).max(of_log);
        write(dir, ACCEPTED, accepted)?;
        write(dir, CURRENT, current)?;
        Ok(Epochs { accepted, current })
    }
}

pub(crate) fn write_accepted(dir: &Path, epoch: Epoch) -> Result<(), StorageError> {
    write(dir, ACCEPTED, epoch)
}

/// The epoch's initial history must be logged before.
pub(crate) fn write_current(dir: &Path, epoch: Epoch) -> Result<(), StorageError> {
    write(dir, CURRENT, epoch)
}

/// Lowers `currentEpoch` to that of a history whose later part is given up. Votes compare this epoch
/// first, so the member would otherwise win against one that has the lost transactions.
pub(crate) fn lower_current(dir: &Path, end: Zxid) -> Result<(), StorageError> {
    match read(&dir.join(CURRENT)) {
        Ok(Some(current)) if current > end.epoch() => write(dir, CURRENT, end.epoch()),
        Err(problem) if !problem.is_damage() => Err(problem),
        // `Epochs::open` reports a damaged file.
        _ => Ok(()),
    }
}

fn read(path: &Path) -> Result<Option<Epoch>, StorageError> {
    let text = match files::read_text(path) {
        Ok(Some(text)) => text,
        Ok(None) => return Ok(None),
        Err(StorageError::Io { source, .. }) if source.kind() == io::ErrorKind::InvalidData => {
            return Err(StorageError::BadEpoch {
                path: path.to_owned(),
                problem: "it is not text".to_owned(),
            });
        }
        Err(other) => return Err(other),
    };
    let first = text.lines().next().unwrap_or_default().trim();
    match first.parse::<i64>() {
        Ok(epoch) if epoch >= 0 => Ok(Some(Epoch(epoch))),
        _ => Err(StorageError::BadEpoch {
            path: path.to_owned(),
            problem: format!("`{first}` is not an epoch"),
        }),
    }
}

fn read_or_create(dir: &Path, name: &str, default: Epoch) -> Result<Epoch, StorageError> {
    if let Some(epoch) = read(&dir.join(name))? {
        return Ok(epoch);
    }
    write(dir, name, default)?;
    Ok(default)
}

fn write(dir: &Path, name: &str, epoch: Epoch) -> Result<(), StorageError> {
    files::replace(&dir.join(name), epoch.to_string().as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_without_epoch_files_starts_at_the_epoch_of_its_log() {
        let dir = tempfile::tempdir().unwrap();
        let epochs = Epochs::open(dir.path(), Zxid::new(Epoch(4), 7)).unwrap();
        assert_eq!((epochs.accepted, epochs.current), (Epoch(4), Epoch(4)));
        assert_eq!(std::fs::read(dir.path().join("currentEpoch")).unwrap(), b"4");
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
