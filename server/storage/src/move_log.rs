//! Moves the transaction log from dataDir to a separate dataLogDir, on any file system.
//!
//! One write commits the move: that of `expectedLogDirId`. Before it, dataDir has the whole log,
//! and an interrupted move begins again. After it, dataLogDir has the whole log, and a start
//! without that directory counts as damage.

use crate::error::StorageError;
use crate::files;
use crate::files::directories::Directories;
use crate::files::quarantine::{add_to_quarantine, delete_quarantined};
use crate::log::watermark::WATERMARK_FILE;
use crate::recovery::log_dir_id::{self, EXPECTED_ID_FILE};
use crate::retention::{check_kept_snapshot, purge};
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use zk_config::ServerConfig;

/// Beside the snapshots during a move. It has the id of the destination, which tells the files of
/// the move from others that must not be deleted.
const MOVING_ID_FILE: &str = "movingLogDirId";

/// Each step is durable before the next one begins.
#[derive(Debug)]
enum Step {
    Quarantine(PathBuf),
    Remove(PathBuf),
    Write(PathBuf, String),
    Copy { from: PathBuf, to: PathBuf },
}

/// Moves the log if it is still in dataDir, or completes an interrupted move. Returns whether it
/// did. If the log does not fit, `purges` allows deleting what the newest snapshot does not need.
///
/// # Errors
/// [`StorageError::DirectoriesMixedUp`] if both directories have logs and either may be the newer
/// one, [`StorageError::Io`].
pub fn move_log(
    directories: &Directories,
    purges: Option<&ServerConfig>,
) -> Result<bool, StorageError> {
    let attempt = || {
        let steps = plan(directories)?;
        steps.iter().try_for_each(Step::execute).map(|()| !steps.is_empty())
    };
    let has_moved = match attempt() {
        Err(error) if error.is_disk_full() => {
            delete_quarantined(&directories.logs())?;
            if let Some(config) = purges {
                check_kept_snapshot(directories, config)?;
                purge(&directories.snapshots(), &directories.snapshots(), 1, None)?;
            }
            attempt()?
        }
        result => result?,
    };
    directories.check_no_logs_in_data_dir()?;
    Ok(has_moved)
}

/// The steps that remain.
fn plan(directories: &Directories) -> Result<Vec<Step>, StorageError> {
    if !directories.is_log_separate() {
        return Ok(Vec::new());
    }
    let (source, destination) = (directories.snapshots(), directories.logs());
    let (originals, obstacles) = (list_log_files(&source)?, list_log_files(&destination)?);
    let clean_up = |dispose: fn(PathBuf) -> Step| {
        originals.iter().cloned().map(dispose).chain([Step::Remove(source.join(MOVING_ID_FILE))])
    };
    let moving = log_dir_id::read(&source.join(MOVING_ID_FILE))?;
    let found = log_dir_id::read(&destination.join(files::LOG_DIR_ID_FILE))?;
    match log_dir_id::read(&source.join(EXPECTED_ID_FILE))? {
        expected @ Some(_) if expected == moving => {
            // If the destination was lost meanwhile, the originals are the last copy.
            let dispose = if found == expected { Step::Remove } else { Step::Quarantine };
            return Ok(clean_up(dispose).collect());
        }
        // A server deletes that file before it logs to dataDir. So the log there is the newest one,
        // unless the other one has no id: Apache's server or a person may have written it.
        None if !originals.is_empty() && (found.is_some() || obstacles.is_empty()) => {}
        _ => return Ok(Vec::new()),
    }
    let clear = if found == moving { Step::Remove } else { Step::Quarantine };
    let mut steps: Vec<Step> = obstacles.into_iter().map(clear).collect();
    let id = log_dir_id::generate();
    steps.push(Step::Write(source.join(MOVING_ID_FILE), id.clone()));
    steps.push(Step::Write(destination.join(files::LOG_DIR_ID_FILE), id.clone()));
    steps.extend(originals.iter().map(|from| Step::Copy {
        from: from.clone(),
        to: destination.join(from.file_name().unwrap_or_default()),
    }));
    steps.push(Step::Write(source.join(EXPECTED_ID_FILE), id));
    steps.extend(clean_up(Step::Remove));
    Ok(steps)
}

/// The logs, oldest first, and then the watermark.
fn list_log_files(dir: &Path) -> Result<Vec<PathBuf>, StorageError> {
    let logs = files::list_logs(dir)?.into_iter().map(|(_, path)| path);
    let watermark = dir.join(WATERMARK_FILE);
    Ok(logs.chain(files::exists(&watermark)?.then_some(watermark)).collect())
}

impl Step {
    fn execute(&self) -> Result<(), StorageError> {
        match self {
            Step::Quarantine(path) => add_to_quarantine(std::slice::from_ref(path)),
            Step::Remove(path) => files::remove(path).map(drop),
            Step::Write(path, id) => files::replace(path, id.as_bytes()),
            Step::Copy { from, to } => {
                let original = File::open(from).map_err(StorageError::io("read", from))?;
                copy(original, to).map_err(StorageError::io("copy the log to", to))?;
                to.parent().map_or(Ok(()), files::sync_dir)
            }
        }
    }
}

fn copy(mut original: File, to: &Path) -> io::Result<()> {
    let mut copy = File::create(to)?;
    io::copy(&mut original, &mut copy)?;
    copy.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::recovery::tests::{LOG, RECOVER, create};
    use crate::recovery::{quarantine::quarantine_files, recover_with};
    use crate::save_snapshot;
    use std::fs;
    use std::ops::RangeInclusive;
    use zk_protocol::ids::Zxid;
    use zk_protocol::jute::Record;
    use zk_tree::Database;

    /// A member's volumes, by name. Its dataDir is `data`.
    struct Volumes(tempfile::TempDir);

    impl Volumes {
        /// Writes the transactions 1 to 3 to `log`.
        fn with_log_on(log: &str) -> Self {
            let volumes = Volumes(tempfile::tempdir().unwrap());
            volumes.write(log, 1..=3);
            volumes
        }

        /// The volume `log` is stale: the member has continued without it, up to `last`.
        fn with_stale_log(last: i64) -> Self {
            let volumes = Self::with_log_on("log");
            assert_eq!(volumes.vote("data"), None);
            volumes.install_snapshot("data", 2);
            volumes.write("data", 3..=last);
            volumes
        }

        fn path(&self, name: &str) -> PathBuf {
            self.0.path().join(name)
        }

        fn open(&self, log: &str) -> Directories {
            Directories::open_before_move(&self.path("data"), &self.path(log), true).unwrap()
        }

        /// Each transaction gets a file of its own.
        fn write(&self, log: &str, zxids: RangeInclusive<i64>) {
            let directories = self.open(log);
            let recovered = recover_with(&directories, &RECOVER).unwrap();
            let mut log = recovered.open_log(&directories, LOG).unwrap();
            for zxid in zxids.map(Zxid) {
                log.append(zxid, &create(zxid).to_vec()).unwrap();
                log.commit().unwrap();
                log.roll().unwrap();
            }
        }

        fn install_snapshot(&self, log: &str, zxid: i64) {
            let (directories, tree) = (self.open(log), Database::new().freeze());
            save_snapshot(&directories.snapshots(), Zxid(zxid), &tree, RECOVER.snapshot).unwrap();
            quarantine_files(
                &directories,
                &directories.snapshots().join(format!("snapshot.{zxid:x}")),
            )
            .unwrap();
        }

        /// The last transaction of the history that a server votes with.
        fn vote(&self, log: &str) -> Option<i64> {
            let directories = Directories::open(&self.path("data"), &self.path(log), true).ok()?;
            let recovered = recover_with(&directories, &RECOVER).unwrap();
            recovered.initialized.then_some(recovered.last_logged.0)
        }

        fn vote_after_init(&self, log: &str) -> Option<i64> {
            move_log(&self.open(log), None).unwrap();
            self.vote(log)
        }

        /// Starts a move to `log` that ends within a step. False if there is no such step.
        fn crash_in_step(&self, number: usize) -> bool {
            let steps = plan(&self.open("log")).unwrap();
            steps.iter().take(number).for_each(|step| step.execute().unwrap());
            if let Some(Step::Copy { from, to }) = steps.get(number) {
                fs::write(to, &fs::read(from).unwrap()[..20]).unwrap();
            }
            number < steps.len()
        }
    }

    #[test]
    fn a_move_that_is_interrupted_in_any_step_loses_nothing_and_allows_no_vote_with_less() {
        let cases: [(fn() -> Volumes, i64); 3] = [
            (|| Volumes::with_log_on("data"), 3),
            (|| Volumes::with_stale_log(5), 5),
            // Here dataDir has no log file, and the stale one has a transaction that the leader lacks.
            (|| Volumes::with_stale_log(2), 2),
        ];
        for (prepare, last) in cases {
            for next_log_dir in ["log", "data", "other"] {
                for step in 0.. {
                    let volumes = prepare();
                    let has_crashed = volumes.crash_in_step(step);
                    let case = format!("up to {last}, step {step}, then {next_log_dir}");
                    let vote = volumes.vote(next_log_dir);
                    assert!(vote.is_none_or(|vote| vote == last), "{case}: {vote:?}");
                    // A server without `init` adopts a new directory if there is no log to move.
                    let log =
                        if vote.is_some() && next_log_dir == "other" { "other" } else { "log" };
                    assert_eq!(volumes.vote_after_init(log), Some(last), "{case}");
                    if !has_crashed {
                        break;
                    }
                }
            }
        }
    }

    #[test]
    fn a_move_leaves_no_log_in_the_data_dir_and_keeps_a_stale_one_in_quarantine() {
        let volumes = Volumes::with_stale_log(4);
        assert!(move_log(&volumes.open("log"), None).unwrap());
        assert!(!move_log(&volumes.open("log"), None).unwrap());
        let count = |dir| list_log_files(&volumes.path(dir)).unwrap().len();
        assert_eq!(
            ["data/version-2", "log/version-2", "log/version-2/damaged"].map(count),
            [0, 3, 4]
        );
    }

    #[test]
    fn a_member_that_lacks_one_of_its_volumes_votes_only_with_it_or_after_a_snapshot() {
        for (lost, log) in [("log", "data"), ("log", "log"), ("data", "log")] {
            let volumes = Volumes::with_log_on("log");
            fs::rename(volumes.path(lost), volumes.path("away")).unwrap();
            assert_eq!(volumes.vote_after_init(log), None, "without {lost}");
            let _may_be_missing = fs::remove_dir_all(volumes.path(lost));
            fs::rename(volumes.path("away"), volumes.path(lost)).unwrap();
            assert_eq!(volumes.vote_after_init("log"), Some(3), "with {lost} again");

            fs::remove_dir_all(volumes.path(lost)).unwrap();
            assert_eq!(volumes.vote_after_init(log), None, "without {lost}");
            volumes.install_snapshot(log, 7);
            assert_eq!(volumes.vote_after_init(log), Some(7), "without {lost}");
        }
    }

    #[test]
    fn logs_of_unknown_age_in_both_directories_are_refused() {
        for (log, copy) in [("data", "log"), ("log", "data")] {
            let volumes = Volumes::with_log_on(log);
            let directories = volumes.open("log");
            let copy = volumes.path(copy).join("version-2/log.4");
            fs::write(&copy, b"").unwrap();
            let refused = move_log(&directories, None).unwrap_err();
            assert!(matches!(refused, StorageError::DirectoriesMixedUp { .. }), "{refused}");
            assert!(copy.exists());
        }
    }
}
