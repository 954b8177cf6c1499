//! Notices when another program deletes a file that the next start would read.
//!
//! Names alone do not show that a log is missing, and a member keeps writing to a log that was deleted.
//! So each inventory is compared with the files that the one before needed.

// No I/O, clock or randomness: see `clippy.toml`.
#![warn(clippy::disallowed_methods, clippy::disallowed_types)]

use super::plan::{Inventory, StoredFile};
use std::path::PathBuf;
use zk_protocol::ids::Zxid;

/// The newest snapshot and the logs after it, whether they still exist or not.
#[derive(Default)]
pub(super) struct NeededFiles {
    snapshot: Option<Needed>,
    logs: Vec<Needed>,
    /// The newest snapshot that exists.
    newest: Option<Zxid>,
}

struct Needed {
    file: StoredFile,
    is_missing: bool,
}

impl NeededFiles {
    /// Takes the next inventory. Returns the needed files that have disappeared since the last one.
    pub(super) fn update(&mut self, files: &Inventory) -> Vec<PathBuf> {
        let known_missing: Vec<PathBuf> = self.missing().map(|file| file.path.clone()).collect();
        let is_listed = |list: &[StoredFile], file: &StoredFile| {
            list.iter().any(|listed| listed.path == file.path)
        };

        // The files as they would be without any deletion.
        let mut complete = files.clone();
        let snapshot = self.snapshot.take().map(|needed| needed.file);
        self.newest = files.snapshots.last().map(|file| file.zxid);
        complete.snapshots.extend(snapshot.filter(|file| Some(file.zxid) > self.newest));
        let logs = self.logs.drain(..).map(|needed| needed.file);
        complete.logs.extend(logs.filter(|file| !is_listed(&files.logs, file)));
        complete.logs.sort_by_key(|file| file.zxid);

        let needed = |list: &[StoredFile], file: &StoredFile| Needed {
            file: file.clone(),
            is_missing: !is_listed(list, file),
        };
        self.snapshot = complete.snapshots.last().map(|file| needed(&files.snapshots, file));
        self.logs = complete.needed_logs().iter().map(|file| needed(&files.logs, file)).collect();

        let missing = self.missing().map(|file| file.path.clone());
        missing.filter(|path| !known_missing.contains(path)).collect()
    }

    /// Whether only a new snapshot lets the files rebuild the tree at `applied`.
    pub(super) fn lack_a_part_of(&self, applied: Zxid) -> bool {
        self.newest < Some(applied) && self.missing().any(|file| file.zxid <= applied)
    }

    fn missing(&self) -> impl Iterator<Item = &StoredFile> {
        let all = self.snapshot.iter().chain(&self.logs);
        all.filter(|needed| needed.is_missing).map(|needed| &needed.file)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zk_protocol::ids::WallMs;

    fn files(snapshots: &[i64], logs: &[i64]) -> Inventory {
        let list = |kind: &str, zxids: &[i64]| {
            let file = |zxid: &i64| StoredFile {
                path: format!("{kind}.{zxid}").into(),
                zxid: Zxid(*zxid),
                bytes: 1,
                modified: WallMs(0),
            };
            zxids.iter().map(file).collect()
        };
        let (snapshots, logs) = (list("snapshot", snapshots), list("log", logs));
        Inventory { snapshots, logs, gaps: Vec::new(), volumes: Vec::new() }
    }

    fn known() -> NeededFiles {
        let mut needed = NeededFiles::default();
        assert!(needed.update(&files(&[5, 15], &[1, 10, 20])).is_empty());
        needed
    }

    #[test]
    fn only_the_deletion_of_a_needed_file_is_reported_and_only_once() {
        for (after, expected) in [
            (files(&[15], &[10, 20]), None),
            (files(&[25], &[20]), None),
            (files(&[5], &[1, 10, 20]), Some("snapshot.15")),
            (files(&[5, 15], &[1, 20]), Some("log.10")),
            (files(&[5, 15], &[1, 10]), Some("log.20")),
        ] {
            let mut needed = known();
            assert_eq!(needed.update(&after), Vec::from_iter(expected.map(PathBuf::from)));
            assert!(needed.update(&after).is_empty());
            assert_eq!(needed.lack_a_part_of(Zxid(30)), expected.is_some(), "{expected:?}");
        }
    }

    #[test]
    fn a_deleted_log_is_needed_until_a_snapshot_has_all_of_its_transactions() {
        let mut needed = known();
        needed.update(&files(&[15], &[10]));
        // The deleted log has received the transactions up to 32.
        needed.update(&files(&[30], &[10, 33]));
        assert!(needed.lack_a_part_of(Zxid(40)));
        needed.update(&files(&[30, 40], &[10, 33]));
        assert!(!needed.lack_a_part_of(Zxid(50)));
    }
}
