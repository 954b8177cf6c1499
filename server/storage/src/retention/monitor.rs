//! The thread that measures the disk once a tick, deletes old files and replaces damaged ones.
//!
//! It changes files only while the member serves. At other times, a leader may be truncating or
//! replacing them, and the tree may be incomplete.

use super::delete::delete_planned;
use super::forecast::Forecast;
use super::inventory::{log_step_bytes, take_inventory};
use super::needed::NeededFiles;
use super::plan::{Deletion, Inventory, Plan, Policy, StoredFile};
use super::scrub::{Finding, Verified};
use super::scrub_thread::{self, CheckEvent};
use crate::files::gaps::{gaps_marked_from, mark_gap};
use crate::files::quarantine::add_to_quarantine;
use crate::recovery::log_dir_id;
use crate::timeline::CLOCK_MARGIN_MS;
use crate::{Directories, SnapshotDir, StorageError};
use parking_lot::MutexGuard;
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};
use std::{io, mem, thread};
use tracing::{error, info, warn};
use zk_config::{PurgeConfig, ServerConfig};
use zk_metrics::METRICS;
use zk_os::low_priority;
use zk_protocol::ids::{WallMs, Zxid};
use zk_protocol::moment::Position;
use zk_tree::FrozenDatabase;

/// The pause after a failed deletion, and between two snapshots for repairs.
const RETRY_AFTER: Duration = Duration::from_secs(30);
/// The longest wait for the space of deleted files. btrfs frees it within 30 s.
const DELETION_TIMEOUT: Duration = Duration::from_secs(45);

/// The member whose disk is monitored. The monitor's thread calls these methods.
pub trait MonitoredMember: Send {
    /// When the member began to serve reads and writes; `None` if it does not serve them now.
    fn serving_since(&self) -> Option<Instant>;
    /// The tree, unless its last transaction is still `known`.
    fn freeze_if_changed(&self, known: Zxid) -> Option<FrozenDatabase>;
    /// The last archived transaction, if the member archives.
    fn archived(&self) -> Option<Zxid>;
    /// The oldest position from which a learner may still be sent the log.
    fn syncing_from(&self) -> Option<Zxid>;
    /// The settings for deletions that are in effect.
    fn purge_config(&self) -> PurgeConfig;
    /// Receives the status after each complete measurement.
    fn publish(&self, status: DiskStatus);
    /// Called at least once a tick. The monitor ends when this returns false.
    fn report(&self, is_low: bool, wanted: WantedFiles) -> bool;
}

/// The files that the member should begin, so that others can be checked or deleted.
#[derive(Default)]
pub struct WantedFiles {
    /// A new log file.
    pub new_log: bool,
    /// A snapshot.
    pub snapshot: bool,
}

/// The state of this member's disks. The sizes are those of the volume nearest to its reserve.
#[derive(Clone, Debug, Default)]
pub struct DiskStatus {
    /// The oldest snapshot from which the logs lead to the present.
    pub undo_from: Option<Position>,
    /// Whether that is less than `autopurge.retainHours` ago, because this process has deleted files for space.
    pub is_undo_shortened: bool,
    /// The volume's free space.
    pub free_bytes: u64,
    /// The volume's size.
    pub size_bytes: u64,
    /// The space that should remain free.
    pub reserve_bytes: u64,
    /// Whether the free space has fallen below the reserve.
    pub is_low: bool,
    /// When only the reserve will be left, if the data grows steadily.
    pub full_at: Option<WallMs>,
    /// When the last check of all old files ended.
    pub last_check: Option<WallMs>,
    /// The last damaged file that a check found.
    pub last_damage: Option<DamageStatus>,
}

/// A damaged snapshot or log.
#[derive(Clone, Debug)]
pub struct DamageStatus {
    /// When it was found.
    pub time: WallMs,
    /// The file and what is wrong with it.
    pub problem: String,
    /// Whether all damaged files are replaced.
    pub is_repaired: bool,
}

struct DiskMonitor {
    config: ServerConfig,
    directories: Arc<Directories>,
    snapshots: SnapshotDir,
    member: Box<dyn MonitoredMember>,
    checks: mpsc::Receiver<CheckEvent>,
    /// A check leaves out the newest log, which therefore ends before the next check.
    has_unchecked_log: bool,
    verified: Verified,
    /// Damaged files that are not replaced yet.
    damaged: Vec<Finding>,
    needed: NeededFiles,
    /// [`MonitoredMember::serving_since`] before the last inventory.
    served_since: Option<Instant>,
    /// The last deletion and its time, until its space is free.
    deletion: Option<(Deletion, Instant)>,
    tree: TreeSize,
    /// One for each volume.
    forecasts: [Forecast; 2],
    status: DiskStatus,
    next_sample: Instant,
    next_purge: Instant,
    next_change: Instant,
    next_repair_snapshot: Instant,
}

/// The estimated size of a snapshot.
#[derive(Default)]
struct TreeSize {
    zxid: Zxid,
    uncompressed_bytes: u64,
    /// With the usual compression ratio.
    usual_bytes: u64,
    /// The newest snapshot's size in percent of `uncompressed_bytes` at that time.
    percent: u64,
    bytes: u64,
    /// The largest estimate since the snapshot `peak_since`.
    peak_bytes: u64,
    peak_since: Option<Zxid>,
}

impl TreeSize {
    /// Updates the estimated size of the next snapshot. `newest` is the newest snapshot on disk,
    /// which shows how well the tree compresses.
    fn estimate(&mut self, newest: Option<&StoredFile>) {
        if let Some(file) = newest.filter(|file| Some(file.zxid) != self.peak_since) {
            self.percent = (file.bytes * 100).div_ceil(self.uncompressed_bytes.max(1)).min(100);
            (self.peak_since, self.peak_bytes) = (Some(file.zxid), 0);
        }
        self.bytes = self.usual_bytes.max(self.uncompressed_bytes * self.percent / 100);
        self.peak_bytes = self.peak_bytes.max(self.bytes);
    }
}

pub(crate) fn start_monitor(
    config: &ServerConfig,
    directories: Arc<Directories>,
    snapshots: SnapshotDir,
    member: Box<dyn MonitoredMember>,
) -> io::Result<()> {
    let (sender, checks) = mpsc::channel();
    let interval = Duration::from_secs(config.storage.check_interval_seconds.into());
    if !interval.is_zero() {
        let directories = Arc::clone(&directories);
        low_priority::spawn("disk-check", move || {
            scrub_thread::run(&directories, interval, &sender)
        })?;
    }
    let now = Instant::now();
    let monitor = DiskMonitor {
        config: config.clone(),
        directories,
        snapshots,
        member,
        checks,
        has_unchecked_log: false,
        verified: Verified::default(),
        damaged: Vec::new(),
        needed: NeededFiles::default(),
        served_since: None,
        deletion: None,
        tree: TreeSize::default(),
        forecasts: Default::default(),
        status: DiskStatus::default(),
        next_sample: now,
        next_purge: now,
        next_change: now,
        next_repair_snapshot: now,
    };
    let thread = thread::Builder::new().name("disk-monitor".into());
    thread.spawn(move || monitor.run()).map(drop)
}

impl DiskMonitor {
    fn interval(&self) -> Duration {
        let tick_ms = self.config.tick_time_ms.unsigned_abs().clamp(500, 5_000);
        Duration::from_millis(tick_ms.into())
    }

    fn inventory(&self) -> Result<Inventory, StorageError> {
        take_inventory(&self.directories, self.tree.bytes)
    }

    fn run(mut self) {
        let mut was_failing = false;
        loop {
            let result = self.tick();
            if !was_failing && let Err(error) = &result {
                error!(%error, "can't measure the disk, so no old files are deleted; retrying");
            }
            was_failing = result.is_err();
            if !self.member.report(self.status.is_low, result.unwrap_or_default()) {
                return;
            }
            thread::sleep(self.interval());
        }
    }

    /// Measures the disk, removes old or damaged files if that is safe now, and publishes the status.
    fn tick(&mut self) -> Result<WantedFiles, StorageError> {
        let (now, since) = (Instant::now(), self.member.serving_since());
        let purge = self.member.purge_config();
        if purge != self.config.purge {
            (self.config.purge, self.next_purge) = (purge, now);
        }

        // Before the inventory, which must be newer than the findings.
        let checks: Vec<_> = self.checks.try_iter().collect();
        let mut files = self.inventory()?;
        self.notice_deletions(&files, since);
        for event in checks {
            match event {
                CheckEvent::Found(finding) => self.record_finding(finding, &files)?,
                CheckEvent::Completed => {
                    self.status.last_check = Some(zk_os::now());
                    self.has_unchecked_log = true;
                }
            }
        }

        self.damaged.retain(|finding| finding.applies_to(&files));
        let is_damaged =
            |file: &StoredFile| self.damaged.iter().any(|finding| finding.file.path == file.path);
        files.snapshots.retain(|file| !is_damaged(file));

        if since.is_some() {
            self.measure_tree(&files);
        }
        let is_incomplete = self.needed.lack_a_part_of(self.tree.zxid);
        let policy = self.policy(now);
        self.deletion.take_if(|(deletion, at)| {
            at.elapsed() >= DELETION_TIMEOUT || !deletion.is_worth_awaiting(&files, &policy)
        });

        let plan = Plan::new(files.clone(), &policy);
        // A snapshot for the shortage is useful only if the postponed deletions won't end it.
        let postponed = self.deletion.is_some().then(|| plan.remaining.clone());
        if let Some(since) = since
            && now >= self.next_change
            && postponed.is_none()
            && !is_incomplete
        {
            match self.change_files(&files, &plan, &policy, since) {
                Ok(true) => files = plan.remaining,
                // The inventory is out of date.
                Ok(false) => return Ok(WantedFiles::default()),
                Err(error) => {
                    error!(%error, "can't remove old or damaged files; retrying");
                    self.next_change = now + RETRY_AFTER;
                }
            }
        }

        self.publish(&files, &policy, now);
        let wants_repair =
            since.is_some() && !self.damaged.is_empty() && now >= self.next_repair_snapshot;
        if wants_repair {
            self.next_repair_snapshot = now + RETRY_AFTER;
        }
        Ok(WantedFiles {
            new_log: mem::take(&mut self.has_unchecked_log) || policy.wants_new_log(&files),
            snapshot: wants_repair
                || is_incomplete
                || policy.wants_snapshot(postponed.as_ref().unwrap_or(&files), self.tree.zxid),
        })
    }

    /// Reports the needed files that are gone. `since` was read before the inventory.
    fn notice_deletions(&mut self, files: &Inventory, since: Option<Instant>) {
        let served_since = mem::replace(&mut self.served_since, since);
        let deleted = self.needed.update(files);
        // Otherwise a leader may have truncated them.
        let has_served = served_since.is_some() && served_since == self.member.serving_since();
        if !has_served {
            return;
        }
        let Some(path) = deleted.first() else {
            return;
        };

        warn!(
            file = %path.display(),
            files = deleted.len(),
            "another program has deleted a file that the next start needs: a new snapshot will replace it; correct or remove the script that deletes old files"
        );
        METRICS.disk_damaged_files.add(1);
        self.status.last_damage = Some(DamageStatus {
            time: zk_os::now(),
            problem: format!("another program has deleted {}", path.display()),
            is_repaired: false,
        });
    }

    fn measure_tree(&mut self, files: &Inventory) {
        let tree = &mut self.tree;
        if let Some(frozen) = self.member.freeze_if_changed(tree.zxid) {
            tree.zxid = frozen.last_processed();
            tree.uncompressed_bytes = frozen.snapshot_bytes();
            tree.usual_bytes = self.snapshots.estimate_bytes(&frozen);
        }
        tree.estimate(files.snapshots.last());
    }

    fn policy(&self, now: Instant) -> Policy {
        let ServerConfig { purge, storage, .. } = &self.config;
        Policy {
            may_delete: !purge.purge_interval.is_zero(),
            is_purge_due: now >= self.next_purge,
            retain_count: purge.snap_retain_count,
            retain_ms: i64::from(purge.retain_hours) * 3_600_000,
            reserve_bytes_max: storage.reserve_bytes_max,
            step_bytes: log_step_bytes(&self.directories, storage),
            has_log_size_limit: storage.txn_log_size_limit_bytes > 0,
            snapshot_bytes: self.tree.bytes,
            shrunk_bytes: self.tree.peak_bytes - self.tree.bytes,
            archived: self.member.archived(),
            syncing_from: self.member.syncing_from(),
            now: zk_os::now(),
        }
    }

    /// Reports a damaged file and queues it for replacement, unless it is known or has changed
    /// since its check. A gap that a leader's snapshot has left is only marked.
    fn record_finding(&mut self, finding: Finding, files: &Inventory) -> Result<(), StorageError> {
        let is_known = self.damaged.iter().any(|known| known.file.path == finding.file.path);
        if is_known || !finding.applies_to(files) {
            return Ok(());
        }
        if finding.is_expected_gap(files, gaps_marked_from(&self.directories.snapshots())?) {
            let end = finding.obsolete_at;
            if !files.gaps.contains(&end) {
                warn!(gap = %finding.problem, "undo can't reach before a gap in the logs, which is normal after a leader's snapshot");
            }
            return mark_gap(&self.directories.snapshots(), end);
        }

        error!(problem = %finding.problem, "a file is damaged: a newer snapshot will replace it; check the disk's hardware");
        METRICS.disk_damaged_files.add(1);
        self.status.last_damage = Some(DamageStatus {
            time: zk_os::now(),
            problem: finding.problem.to_string(),
            is_repaired: false,
        });
        self.damaged.push(finding);
        Ok(())
    }

    /// Checks these snapshots, and returns whether all are intact, so that older files may be
    /// removed. Records the first damaged one as a finding.
    fn are_intact<'a>(
        &mut self,
        snapshots: impl IntoIterator<Item = &'a StoredFile>,
    ) -> Result<bool, StorageError> {
        let mut measured = Instant::now();
        for file in snapshots {
            let mut verified = mem::take(&mut self.verified);
            // A refusal of writes must begin and end while a large snapshot is read.
            let checked = verified.check(file, &mut |_| {
                if measured.elapsed() >= self.interval() {
                    measured = Instant::now();
                    if let Ok(files) = self.inventory() {
                        self.measure_space(&files, &self.policy(measured));
                    }
                    self.member.report(self.status.is_low, WantedFiles::default());
                }
            });
            self.verified = verified;
            if let Some(finding) = checked? {
                self.record_finding(finding, &self.inventory()?)?;
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// The right to remove files, if the member has served without a pause since the plan was made.
    fn lock_history(&self, since: Instant) -> Option<MutexGuard<'_, ()>> {
        let lock = self.directories.lock_history();
        (self.member.serving_since() == Some(since)).then_some(lock)
    }

    /// Quarantines a damaged file, or else carries out the plan. Returns true if the plan was
    /// carried out. False means that the plan is out of date or not safe now, so the caller must
    /// take a new inventory. `since` is when the member began to serve.
    fn change_files(
        &mut self,
        files: &Inventory,
        plan: &Plan,
        policy: &Policy,
        since: Instant,
    ) -> Result<bool, StorageError> {
        let newest = files.snapshots.last();
        let is_obsolete =
            |finding: &&Finding| newest.is_some_and(|file| file.zxid >= finding.obsolete_at);
        if let Some(finding) = self.damaged.iter().find(is_obsolete) {
            let paths = finding.unusable_files(files);
            if self.are_intact(newest)?
                && let Some(_history) = self.lock_history(since)
            {
                add_to_quarantine(&paths)?;
                warn!(
                    files = paths.len(),
                    "moved a damaged file and the files that depend on it to version-2/damaged"
                );
            }
            return Ok(false);
        }

        if log_dir_id::is_deleted(&self.directories)?
            && let Some(_history) = self.lock_history(since)
        {
            log_dir_id::record(&self.directories)?;
            info!(
                "another program has deleted the id of dataLogDir; the server has written a new id"
            );
        }

        if !plan.delete.is_empty() || plan.deletes_quarantined {
            // Recovery needs the newest snapshot, and undo needs the oldest.
            let count = if policy.is_purge_due { policy.retain_count } else { 1 };
            let kept = &plan.remaining.snapshots;
            let (older, newer) = kept.split_at(kept.len().saturating_sub(count));
            let new_base = older.first().filter(|base| Some(*base) != files.snapshots.first());
            if !self.are_intact(newer.iter().chain(new_base))? {
                return Ok(false);
            }

            let Some(history) = self.lock_history(since) else {
                return Ok(false);
            };
            let syncing_from = self.member.syncing_from();
            let learner_needs_older_log = syncing_from
                .is_some_and(|current| policy.syncing_from.is_none_or(|planned| current < planned));
            if learner_needs_older_log {
                return Ok(false);
            }

            // Measured directly before and after, because other programs use the volume, too.
            let deletion = Deletion::new(files, plan, &self.inventory()?);
            delete_planned(&self.directories, plan)?;
            drop(history);
            let after = self.inventory()?;
            let deletion = deletion.filter(|deletion| deletion.is_worth_awaiting(&after, policy));
            self.deletion = deletion.map(|deletion| (deletion, Instant::now()));

            let reason =
                if policy.is_purge_due { "autopurge.purgeInterval" } else { "free disk space" };
            info!(files = plan.delete.len(), reason, "deleted old snapshots and logs");
            if plan.shortens_undo && !mem::replace(&mut self.status.is_undo_shortened, true) {
                warn!(
                    "undo reaches less far than autopurge.retainHours, because the disk is too small for these writes: enlarge it, or limit the writers that `top` shows"
                );
            }
        }
        if policy.is_purge_due {
            self.next_purge = Instant::now() + self.config.purge.purge_interval;
        }
        Ok(true)
    }

    /// Puts the sizes of the volume nearest to its reserve into the status, and logs a change of `is_low`.
    fn measure_space(&mut self, files: &Inventory, policy: &Policy) {
        let status = &mut self.status;
        let volumes = files
            .volumes
            .iter()
            .enumerate()
            .map(|(index, volume)| (volume, policy.reserve(files, index)));
        let fullest =
            volumes.min_by_key(|(volume, reserve)| volume.free_bytes.saturating_sub(*reserve));
        if let Some((volume, reserve_bytes)) = fullest {
            let free_bytes = volume.free_bytes;
            // The margin keeps the state from changing with every few writes.
            let margin = policy.base_reserve(volume) / 4 * u64::from(status.is_low);
            let is_low = free_bytes < reserve_bytes + margin;
            match (status.is_low, is_low) {
                (false, true) => warn!(
                    free_bytes,
                    reserve_bytes, "the disk is almost full: enlarge it or delete data"
                ),
                (true, false) => info!(free_bytes, "the disk has its reserve of free space again"),
                _ => {}
            }
            (status.free_bytes, status.size_bytes) = (free_bytes, volume.size_bytes);
            (status.reserve_bytes, status.is_low) = (reserve_bytes, is_low);
        }
    }

    fn publish(&mut self, files: &Inventory, policy: &Policy, now: Instant) {
        self.measure_space(files, policy);
        let status = &mut self.status;
        if now >= self.next_sample {
            self.next_sample += Forecast::INTERVAL;
            let forecasts = self.forecasts.iter_mut().zip(policy.headroom(files));
            let left = forecasts.filter_map(|(forecast, bytes)| forecast.add(bytes)).min();
            status.full_at =
                left.map(|left| WallMs(policy.now.0 + left.as_secs().cast_signed() * 1000));
        }
        let is_incomplete = self.needed.lack_a_part_of(self.tree.zxid);
        let has_damaged_log = self.damaged.iter().any(|finding| finding.next_log.is_some());
        let base = if has_damaged_log || is_incomplete { None } else { files.undo_base() };
        status.undo_from = base.map(|file| Position {
            zxid: file.zxid,
            time: WallMs(file.modified.0 + CLOCK_MARGIN_MS),
        });
        if base.is_some_and(|file| file.modified.0 <= policy.now.0 - policy.retain_ms) {
            status.is_undo_shortened = false;
        }

        if let Some(damage) = &mut status.last_damage
            && !damage.is_repaired
            && self.damaged.is_empty()
            && !is_incomplete
        {
            info!("the damaged files are replaced: the disk is complete again");
            damage.is_repaired = true;
        }
        self.member.publish(status.clone());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_next_snapshot_is_expected_to_compress_no_better_than_the_newest() {
        let newest = StoredFile {
            path: "snapshot.1.gz".into(),
            zxid: Zxid(1),
            bytes: 810,
            modified: WallMs(0),
        };
        let mut tree = TreeSize::default();
        for (bytes, expected) in [(900, 810), (1800, 1620), (300, 270)] {
            (tree.uncompressed_bytes, tree.usual_bytes) = (bytes, bytes / 3);
            tree.estimate(Some(&newest));
            assert_eq!(tree.bytes, expected);
        }
    }
}
