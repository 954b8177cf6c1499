//! Decides which snapshots and logs a member deletes.

// No I/O, clock or randomness: see `clippy.toml`.
#![warn(clippy::disallowed_methods, clippy::disallowed_types)]

use std::path::PathBuf;
use zk_config::StorageConfig;
use zk_protocol::ids::{WallMs, Zxid};

/// A snapshot or a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct StoredFile {
    pub path: PathBuf,
    /// The last transaction of a snapshot, or the first one of a log.
    pub zxid: Zxid,
    /// The disk space that the file takes.
    pub bytes: u64,
    pub modified: WallMs,
}

/// A file system.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Volume {
    pub(crate) size_bytes: u64,
    pub(crate) free_bytes: u64,
    /// The member's snapshots, logs and quarantined files on this volume.
    pub(crate) own_bytes: u64,
    pub(crate) quarantined_bytes: u64,
}

impl Volume {
    fn release(&mut self, bytes: u64) {
        self.free_bytes = self.free_bytes.saturating_add(bytes);
        self.own_bytes = self.own_bytes.saturating_sub(bytes);
    }
}

/// The index of the snapshots' volume in [`Inventory::volumes`].
pub(super) const DATA: usize = 0;

/// A member's files, oldest first.
#[derive(Clone, Debug)]
pub(crate) struct Inventory {
    pub snapshots: Vec<StoredFile>,
    pub logs: Vec<StoredFile>,
    /// Positions that the earlier logs do not lead to.
    pub gaps: Vec<Zxid>,
    /// The volume of the snapshots, then that of the logs if it is another one.
    pub volumes: Vec<Volume>,
}

impl Inventory {
    fn log_volume(&self) -> usize {
        self.volumes.len() - 1
    }

    /// The space that is neither free nor taken by the member's files. It can be negative: btrfs
    /// reports the sizes of files before compression.
    fn other_bytes(&self) -> i128 {
        let other = |volume: &Volume| {
            i128::from(volume.size_bytes)
                - i128::from(volume.free_bytes)
                - i128::from(volume.own_bytes)
        };
        self.volumes.iter().map(other).sum()
    }

    /// How many logs begin at or before `zxid`.
    fn logs_begun(&self, zxid: Zxid) -> usize {
        self.logs.partition_point(|log| log.zxid <= zxid)
    }

    /// The logs that a start would read after the newest snapshot.
    pub(super) fn needed_logs(&self) -> &[StoredFile] {
        let newest = self.snapshots.last().map_or(Zxid::ZERO, |file| file.zxid);
        &self.logs[self.logs_begun(newest.next()).saturating_sub(1)..]
    }

    /// Whether the first log after `zxid` begins an epoch.
    fn ends_epoch(&self, zxid: Zxid) -> bool {
        let next = self.logs.get(self.logs_begun(zxid));
        next.is_some_and(|log| log.zxid.counter() == 1)
    }

    /// The oldest snapshot from which the logs lead to the present.
    pub(crate) fn undo_base(&self) -> Option<&StoredFile> {
        let newest = self.snapshots.last()?.zxid;
        let gap = self.gaps.iter().rfind(|gap| **gap <= newest);
        self.snapshots.iter().find(|file| {
            let has_log = self.logs_begun(file.zxid.next()) > 0 || self.ends_epoch(file.zxid);
            file.zxid == newest || (has_log && Some(&file.zxid) >= gap)
        })
    }
}

/// Apache's server begins each log with a snapshot, so its newest snapshot needs two logs at most.
/// Scripts that keep only the newest few logs rely on that.
const NEEDED_LOGS_MAX: usize = 2;

/// The settings and the member's state that a plan depends on.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Policy {
    /// Whether autopurge is on. Otherwise nothing is deleted.
    pub may_delete: bool,
    /// Whether `autopurge.purgeInterval` has passed, so that files are also deleted by age.
    pub is_purge_due: bool,
    pub retain_count: usize,
    pub retain_ms: i64,
    /// 0: free space is ignored, as on a file system that reports no size.
    pub reserve_bytes_max: u64,
    /// The step by which a log grows.
    pub step_bytes: u64,
    /// Whether `txnLogSizeLimitInKb` asks for many logs between two snapshots.
    pub has_log_size_limit: bool,
    /// The estimated size of a new snapshot.
    pub snapshot_bytes: u64,
    /// By how much that estimate has fallen since the newest snapshot.
    pub shrunk_bytes: u64,
    /// The last archived transaction, if this member archives.
    pub archived: Option<Zxid>,
    /// The oldest position of a learner that is being synchronised.
    pub syncing_from: Option<Zxid>,
    pub now: WallMs,
}

fn base_reserve(reserve_bytes_max: u64, volume_bytes: u64) -> u64 {
    reserve_bytes_max.min(volume_bytes / 10)
}

/// The step by which a log grows. A step that takes most of the reserve at once would leave no
/// space for the snapshot that allows deletions.
pub(crate) fn step_bytes(config: &StorageConfig, volume_bytes: u64) -> u64 {
    match base_reserve(config.reserve_bytes_max, volume_bytes) {
        0 => config.pre_alloc_bytes,
        reserve => config.pre_alloc_bytes.min(reserve / 4),
    }
}

impl Policy {
    pub(crate) fn base_reserve(&self, volume: &Volume) -> u64 {
        base_reserve(self.reserve_bytes_max, volume.size_bytes)
    }

    /// The free space below which a volume is low. Deleting logs needs a new snapshot first, so
    /// the snapshots' volume must keep space for one.
    pub(crate) fn reserve(&self, files: &Inventory, index: usize) -> u64 {
        match self.base_reserve(&files.volumes[index]) {
            base @ 1.. if self.may_delete && index == DATA => base + self.snapshot_bytes,
            base => base,
        }
    }

    /// For each volume, the free space above the reserve after all possible deletions.
    pub(crate) fn headroom(&self, files: &Inventory) -> Vec<u64> {
        let headroom = |(index, volume): (usize, &Volume)| {
            let (deletable, mut needed) = match (self.may_delete, index) {
                (false, _) => (0, 0),
                // The newest snapshot and the next one.
                (true, DATA) => (volume.own_bytes, 2 * self.snapshot_bytes),
                (true, _) => (volume.own_bytes, 0),
            };
            if self.may_delete && index == files.log_volume() {
                // So much log is not worth a snapshot, and remains.
                needed += 2 * self.step_bytes + self.base_reserve(volume) / 4;
            }
            let usable = volume.free_bytes.saturating_add(deletable);
            usable.saturating_sub(needed + self.base_reserve(volume))
        };
        files.volumes.iter().enumerate().map(headroom).collect()
    }

    /// How far the free space of the volume at `index` is below what deletions should keep free.
    fn shortage(&self, files: &Inventory, index: usize) -> Shortage {
        let volume = &files.volumes[index];
        let mut needed = 2 * self.base_reserve(volume);
        if index == DATA {
            needed += self.snapshot_bytes;
        }
        needed += self.step_bytes.min(volume.size_bytes / 8);
        // A member with a small share of a large file system can't keep a fifth of it free.
        let wanted = (volume.size_bytes / 5).min(volume.own_bytes);
        if self.base_reserve(volume) == 0 || volume.free_bytes >= needed.max(wanted) {
            Shortage::None
        } else if volume.free_bytes >= needed {
            Shortage::Mild
        } else {
            Shortage::Severe
        }
    }

    /// The transaction whose log a learner needs, unless keeping it would soon make the volume low.
    fn kept_for_learners(&self, files: &Inventory) -> Option<Zxid> {
        let syncing_from = self.syncing_from?;
        if self.is_almost_low(files, files.log_volume()) { None } else { Some(syncing_from) }
    }

    fn is_almost_low(&self, files: &Inventory, index: usize) -> bool {
        let volume = &files.volumes[index];
        volume.free_bytes < self.reserve(files, index) + self.base_reserve(volume) / 2
    }

    fn worst_shortage(&self, files: &Inventory) -> Shortage {
        let logs = self.shortage(files, files.log_volume());
        logs.max(self.shortage(files, DATA))
    }

    /// Whether the newest log should end, because space is short. Under load, a log ends with a few
    /// transactions that the next snapshot lacks. These must not keep a large file from being deleted.
    pub(crate) fn wants_new_log(&self, files: &Inventory) -> bool {
        let reserve = self.base_reserve(&files.volumes[files.log_volume()]);
        let is_large = |log: &StoredFile| log.bytes > self.step_bytes + reserve / 4;
        self.may_delete
            && self.shortage(files, files.log_volume()) != Shortage::None
            && files.logs.last().is_some_and(is_large)
    }

    /// Whether a snapshot should be taken early, so that this member or a script can delete files.
    pub(crate) fn wants_snapshot(&self, files: &Inventory, last_applied: Zxid) -> bool {
        let newest = files.snapshots.last().map_or(Zxid::ZERO, |file| file.zxid);
        let fits = files.volumes[DATA].free_bytes >= self.snapshot_bytes + self.step_bytes;
        if !fits || last_applied <= newest {
            return false;
        }

        // Each start and each check of the disk begins a log.
        if files.needed_logs().len() > NEEDED_LOGS_MAX && !self.has_log_size_limit {
            return true;
        }
        if !self.may_delete || self.reserve_bytes_max == 0 {
            return false;
        }

        let bytes_from = |first: usize| {
            let bytes: u64 = files.logs[first..].iter().map(|log| log.bytes).sum();
            bytes.saturating_sub(self.step_bytes)
        };
        let volume = &files.volumes[files.log_volume()];
        if self.shortage(files, files.log_volume()) == Shortage::Severe {
            return self.kept_for_learners(files).is_none()
                && bytes_from(0) + self.shrunk_bytes > self.base_reserve(volume) / 4;
        }
        if self.shortage(files, DATA) == Shortage::Severe
            && self.shrunk_bytes > self.base_reserve(&files.volumes[DATA]) / 4
        {
            return true;
        }

        // The history is deleted from one snapshot to the next, which should be a small part of it.
        let current = files.logs.len().saturating_sub(1);
        let since_newest = bytes_from(files.logs_begun(newest).min(current));
        since_newest > (volume.size_bytes / 16).max(self.snapshot_bytes)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Shortage {
    None,
    /// Outweighs `autopurge.retainHours`.
    Mild,
    /// Also outweighs `autopurge.snapRetainCount` and the archive.
    Severe,
}

/// What to delete. The newest snapshot and the logs after it always remain.
#[derive(Debug)]
pub(crate) struct Plan {
    /// In this order, every remaining snapshot has its logs after each step.
    pub(crate) delete: Vec<PathBuf>,
    pub(crate) deletes_quarantined: bool,
    /// The oldest snapshot is deleted for space, although `autopurge.retainHours` would keep it.
    pub(crate) shortens_undo: bool,
    pub(crate) remaining: Inventory,
}

impl Plan {
    pub(crate) fn new(files: Inventory, policy: &Policy) -> Self {
        let mut plan = Plan {
            delete: Vec::new(),
            deletes_quarantined: false,
            shortens_undo: false,
            remaining: files,
        };
        while policy.may_delete && plan.delete_next(policy) {}
        plan
    }

    /// Deletes what is least useful. Returns false if everything else should remain.
    /// `docs/inside/design.md` has the order. Snapshot 0 is the oldest.
    fn delete_next(&mut self, policy: &Policy) -> bool {
        let files = &mut self.remaining;
        let shortage = policy.worst_shortage(files);
        let (is_short, is_severe) = (shortage != Shortage::None, shortage == Shortage::Severe);
        let Some(base) = files.snapshots.first() else {
            return false;
        };
        if !is_short && !policy.is_purge_due {
            return false;
        }

        let log_volume = files.log_volume();
        let log_shortage = policy.shortage(files, log_volume);
        let is_archived = |zxid| policy.archived.is_none_or(|archived| zxid <= archived);
        // The oldest log, if the oldest snapshot does not need it.
        if let Some(second) = files.logs.get(1)
            && second.zxid <= base.zxid.next()
            && policy.kept_for_learners(files).is_none_or(|kept| second.zxid <= kept)
            && (log_shortage == Shortage::Severe || is_archived(Zxid(second.zxid.0 - 1)))
        {
            let log = files.logs.remove(0);
            files.volumes[log_volume].release(log.bytes);
            self.delete.push(log.path);
            return true;
        }

        // Otherwise a snapshot, or the quarantined files.
        let may_replace_base = files.snapshots.get(1).filter(|next| {
            is_severe || (files.snapshots.len() > policy.retain_count && is_archived(next.zxid))
        });
        let is_old = |next: &StoredFile| next.modified.0 <= policy.now.0 - policy.retain_ms;
        let has_quarantined = files.volumes.iter().any(|volume| volume.quarantined_bytes > 0);
        let only_snapshots_are_short = is_short && log_shortage == Shortage::None;
        let index = if may_replace_base.is_some_and(is_old) {
            0
        } else if let Some(index) = redundant_snapshot(files, policy, only_snapshots_are_short) {
            index
        } else if is_short && has_quarantined {
            for volume in &mut files.volumes {
                let bytes = std::mem::take(&mut volume.quarantined_bytes);
                volume.release(bytes);
            }
            self.deletes_quarantined = true;
            return true;
        } else if is_short && may_replace_base.is_some() {
            self.shortens_undo = true;
            0
        } else {
            return false;
        };

        let snapshot = files.snapshots.remove(index);
        files.volumes[DATA].release(snapshot.bytes);
        self.delete.push(snapshot.path);
        true
    }
}

/// A deletion whose space may not be free yet. ZFS, btrfs and CephFS report free space late. A new
/// plan would meanwhile delete more history for the same shortage.
pub(crate) struct Deletion {
    /// [`Inventory::other_bytes`] once half of the space is free.
    other_bytes_max: i128,
}

impl Deletion {
    /// `None` if `plan` frees nothing of `planned`. `before` is the inventory just before the deletion.
    pub(crate) fn new(planned: &Inventory, plan: &Plan, before: &Inventory) -> Option<Self> {
        let own_bytes =
            |files: &Inventory| files.volumes.iter().map(|volume| volume.own_bytes).sum::<u64>();
        let deleted_bytes = own_bytes(planned) - own_bytes(&plan.remaining);
        let other_bytes_max = before.other_bytes() + i128::from(deleted_bytes / 2);
        (deleted_bytes > 0).then_some(Deletion { other_bytes_max })
    }

    /// Whether the space is not free yet, and the volumes have enough other space to wait for it.
    pub(crate) fn is_worth_awaiting(&self, files: &Inventory, policy: &Policy) -> bool {
        files.other_bytes() > self.other_bytes_max
            && (0..files.volumes.len()).all(|index| !policy.is_almost_low(files, index))
    }
}

/// The snapshot with the least log between its neighbours. Some snapshots must remain between the
/// oldest and the newest ones: without them, the history could only be deleted all at once.
fn redundant_snapshot(files: &Inventory, policy: &Policy, ignores_size: bool) -> Option<usize> {
    /// With more log between its neighbours, a snapshot is worth its space.
    const LOG_PER_SNAPSHOT: u64 = 4;
    let end = files.snapshots.len().saturating_sub(policy.retain_count.max(1));
    let candidates = (1..end).filter_map(|index| {
        let [before, file, after] = [index - 1, index, index + 1].map(|at| &files.snapshots[at]);
        let logs = &files.logs[files.logs_begun(before.zxid)..files.logs_begun(after.zxid)];
        let log_bytes: u64 = logs.iter().map(|log| log.bytes).sum();
        // At the end of an epoch, only a snapshot shows readers that transactions are missing.
        let is_redundant = !files.gaps.contains(&file.zxid)
            && !files.ends_epoch(file.zxid)
            && after.modified.0 - before.modified.0 <= policy.retain_ms / 2
            && (ignores_size || log_bytes <= LOG_PER_SNAPSHOT * file.bytes);
        is_redundant.then_some((log_bytes, index))
    });
    candidates.min().map(|(_, index)| index)
}
