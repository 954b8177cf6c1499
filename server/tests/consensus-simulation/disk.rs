//! A member's disk, and what crashes and corruption leave of it.

use super::log_bytes::LogBytes;
use super::random::Random;
use bytes::Bytes;
use std::rc::Rc;
use std::sync::Arc;
use zk_protocol::ids::{Epoch, Zxid};
use zk_zab::{Config, DurableState, Entry};

/// A transaction. No two proposals have the same value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Txn {
    pub(crate) zxid: Zxid,
    pub(crate) value: u64,
}

impl Txn {
    /// `None` if the payload can't come from a proposal of the simulation.
    pub(crate) fn of(entry: &Entry) -> Option<Self> {
        let value = *entry.payload.first_chunk()?;
        Some(Txn { zxid: entry.zxid, value: u64::from_be_bytes(value) })
    }

    pub(crate) fn entry(self) -> Entry {
        Entry { zxid: self.zxid, payload: Bytes::copy_from_slice(&self.value.to_be_bytes()) }
    }
}

/// The state of a data tree: all transactions applied to it, in order.
pub(crate) type Tree = Vec<Txn>;

/// The active and the proposed configurations.
type StoredConfigs = (Option<Arc<Config>>, Vec<Arc<Config>>);

/// The disk of a member. Epoch files and snapshots are durable at once, the log after an fsync.
#[derive(Default)]
pub(crate) struct Disk {
    /// Whether an empty disk has the `initialize` marker.
    has_marker: bool,
    accepted_epoch: Epoch,
    pub(crate) current_epoch: Epoch,
    /// Snapshots with their positions, oldest first; never empty.
    snapshots: Vec<(Zxid, Rc<Tree>)>,
    /// It can start before the newest snapshot, and end before it.
    log: Vec<Entry>,
    /// How many entries of the log are synced.
    synced: usize,
    /// How many entries the running fsync covers.
    syncing: Option<usize>,
    /// Whether the last crash left a torn record at the end of the log.
    is_torn: bool,
    /// `durableZxid`: a transaction known to be durable, written now and then.
    watermark: Zxid,
    pub(crate) active_config: Option<Arc<Config>>,
    pub(crate) proposed_configs: Vec<Arc<Config>>,
    /// The configurations before changes that a crash can undo, and the end of the log at that
    /// time. As on the log thread, the changes are durable before any later file is.
    durable_configs: Option<(StoredConfigs, Zxid)>,
    /// Incremented whenever the log is truncated: reports of earlier fsyncs are then obsolete.
    pub(crate) generation: u64,
}

impl Disk {
    pub(crate) fn empty(has_marker: bool) -> Self {
        Disk { has_marker, snapshots: vec![(Zxid::ZERO, Rc::new(Tree::new()))], ..Disk::default() }
    }

    /// A disk with a synced log.
    pub(crate) fn with_log(accepted: i64, current: i64, log: &[Txn]) -> Self {
        Disk {
            accepted_epoch: Epoch(accepted),
            current_epoch: Epoch(current),
            synced: log.len(),
            log: log.iter().map(|txn| txn.entry()).collect(),
            ..Disk::empty(true)
        }
    }

    /// A disk with a snapshot of these transactions and no log.
    pub(crate) fn with_snapshot(accepted: i64, current: i64, tree: &[Txn]) -> Self {
        let zxid = tree.last().map_or(Zxid::ZERO, |txn| txn.zxid);
        Disk {
            snapshots: vec![(zxid, Rc::new(tree.to_vec()))],
            ..Disk::with_log(accepted, current, &[])
        }
    }

    pub(crate) fn is_initialized(&self) -> bool {
        self.has_marker || self.newest_snapshot().0 > Zxid::ZERO || !self.log.is_empty()
    }

    fn newest_snapshot(&self) -> &(Zxid, Rc<Tree>) {
        self.snapshots.last().expect("a disk has a snapshot")
    }

    pub(crate) fn end(&self) -> Zxid {
        self.end_of(self.log.len())
    }

    pub(crate) fn synced_end(&self) -> Zxid {
        self.end_of(self.synced)
    }

    /// The last position of the newest snapshot and the first `len` entries of the log.
    fn end_of(&self, len: usize) -> Zxid {
        let logged = self.log[..len].last();
        let snapshot = self.newest_snapshot().0;
        logged.map_or(snapshot, |entry| entry.zxid.max(snapshot))
    }

    pub(crate) fn append(&mut self, entry: Entry) {
        let end = self.end();
        assert!(continues(end, entry.zxid), "a gap in the log: {} after {end}", entry.zxid);
        self.log.push(entry);
    }

    /// The last position up to `end`, with the synced entries after it; `None` if the log does not
    /// continue there. The log is complete after `log_from`.
    pub(crate) fn entries_after(&self, end: Zxid, log_from: Zxid) -> Option<(Zxid, &[Entry])> {
        let split = self.log.partition_point(|entry| entry.zxid <= end);
        let before = split.checked_sub(1).map(|last| self.log[last].zxid);
        let after = &self.log[split..self.synced.max(split)];
        match before.filter(|before| *before >= log_from) {
            Some(before) => Some((before, after)),
            // If the log starts with a later epoch, epochs between may be missing.
            None => {
                let first = after.first()?.zxid;
                (first == log_from.next()).then_some((log_from, after))
            }
        }
    }

    /// Starts an fsync of the whole log. False if one is running or not needed.
    pub(crate) fn start_fsync(&mut self) -> bool {
        let is_needed = self.syncing.is_none() && self.synced < self.log.len();
        if is_needed {
            self.durable_configs = None;
            self.syncing = Some(self.log.len());
        }
        is_needed
    }

    /// Returns the last durable position.
    pub(crate) fn finish_fsync(&mut self) -> Option<Zxid> {
        self.synced = self.synced.max(self.syncing.take()?);
        Some(self.synced_end())
    }

    pub(crate) fn write_accepted_epoch(&mut self, epoch: Epoch) {
        assert!(
            epoch >= self.accepted_epoch,
            "accepted epoch {epoch} after {}",
            self.accepted_epoch
        );
        self.accepted_epoch = epoch;
        self.durable_configs = None;
    }

    pub(crate) fn write_current_epoch(&mut self, epoch: Epoch) {
        assert!(epoch >= self.current_epoch, "current epoch {epoch} after {}", self.current_epoch);
        assert!(epoch <= self.accepted_epoch, "epoch {epoch} was not accepted");
        self.current_epoch = epoch;
        self.durable_configs = None;
    }

    pub(crate) fn write_proposed_configs(&mut self, configs: Vec<Arc<Config>>) {
        self.keep_durable_configs();
        self.proposed_configs = configs;
    }

    pub(crate) fn write_active_config(&mut self, config: Arc<Config>) {
        self.keep_durable_configs();
        self.proposed_configs.retain(|proposed| proposed.version > config.version);
        self.active_config = Some(config);
    }

    fn keep_durable_configs(&mut self) {
        let configs = (self.active_config.clone(), self.proposed_configs.clone());
        let end = self.end();
        self.durable_configs.get_or_insert((configs, end));
    }

    /// Saves a snapshot, and purges the log up to the snapshot before it.
    pub(crate) fn save_snapshot(&mut self, zxid: Zxid, tree: Rc<Tree>) {
        let before = self.newest_snapshot().0;
        if zxid <= before {
            return;
        }
        self.durable_configs = None;
        self.snapshots.push((zxid, tree));
        self.snapshots.drain(..self.snapshots.len() - 2);
        if self.syncing.is_none() {
            let purged = self.log.partition_point(|entry| entry.zxid <= before);
            let purged = purged.min(self.synced);
            self.log.drain(..purged);
            self.synced -= purged;
        }
    }

    /// Truncates snapshots and log after `to`, durably. False if the rest would not lead to `to`.
    pub(crate) fn truncate(&mut self, to: Zxid) -> bool {
        let Some(log_len) = self.truncate_snapshots(to) else {
            return false;
        };
        self.log.truncate(log_len);
        self.reset_log();
        assert_eq!(self.end(), to, "end of the truncated log");
        true
    }

    /// The first step of a truncation. Returns how much of the log remains.
    fn truncate_snapshots(&mut self, to: Zxid) -> Option<usize> {
        let kept = self.snapshots.partition_point(|(zxid, _)| *zxid <= to);
        if kept < self.snapshots.len() && !self.leads_to(kept, to) {
            return None;
        }
        self.watermark = self.watermark.min(to);
        self.snapshots.truncate(kept);
        Some(self.log.partition_point(|entry| entry.zxid <= to))
    }

    /// Whether the first `kept` snapshots and the log lead to `to` without a gap.
    fn leads_to(&self, kept: usize, to: Zxid) -> bool {
        let Some((base, _)) = self.snapshots[..kept].last() else {
            return false;
        };
        let mut end = *base;
        for entry in self.log.iter().filter(|entry| entry.zxid > *base) {
            if end == to || !continues(end, entry.zxid) {
                break;
            }
            end = entry.zxid;
        }
        end == to
    }

    /// A truncation that a crash interrupts: the log is truncated from its end.
    pub(crate) fn truncate_partially(&mut self, to: Zxid, random: &mut Random) {
        if let Some(log_len) = self.truncate_snapshots(to) {
            let removable = self.log.len() - log_len;
            self.log.truncate(log_len + random.below(removable + 1));
            self.synced = self.synced.min(self.log.len());
        }
    }

    pub(crate) fn install_snapshot(&mut self, zxid: Zxid, tree: Rc<Tree>) {
        self.snapshots = vec![(zxid, tree)];
        self.log.clear();
        self.has_marker = true;
        self.watermark = zxid;
        self.reset_log();
    }

    /// An installation that a crash interrupts before the old log and snapshots are deleted.
    pub(crate) fn install_snapshot_partially(&mut self, zxid: Zxid, tree: Rc<Tree>) {
        self.durable_configs = None;
        self.snapshots.push((zxid, tree));
        self.snapshots.sort_by_key(|(zxid, _)| *zxid);
    }

    /// The log has been truncated or reloaded, and is durable.
    fn reset_log(&mut self) {
        self.durable_configs = None;
        self.synced = self.log.len();
        self.syncing = None;
        self.is_torn = false;
        self.generation += 1;
    }

    /// A crash loses a part of what is not synced: the end, or with `tears` any of its sectors, so
    /// that intact records can follow a torn one.
    pub(crate) fn crash(&mut self, random: &mut Random, tears: bool) {
        if let Some((durable_configs, end)) = self.durable_configs.take()
            && random.chance(50)
        {
            (self.active_config, self.proposed_configs) = durable_configs;
            // The log thread syncs these files before it writes later transactions.
            let earlier = self.log.partition_point(|entry| entry.zxid <= end);
            self.log.truncate(earlier.max(self.synced));
        }
        if random.chance(30) {
            self.watermark = self.watermark.max(self.synced_end());
        }
        let unsynced = &self.log[self.synced..];
        let survivors = if tears {
            let end = self.synced_end();
            let mut log_bytes = LogBytes::new(unsynced, end, random);
            log_bytes.tear(random);
            let found = log_bytes.parse();
            assert!(!found.is_damaged, "a torn batch after {end} seems damaged");
            found.intact
        } else {
            random.below(unsynced.len() + 1)
        };
        let is_torn = tears && survivors < unsynced.len();
        self.log.truncate(self.synced + survivors);
        self.reset_log();
        self.is_torn = is_torn;
    }

    /// Corrupts a synced record, usually the last one, while the member is down. The next start
    /// either detects the damage and treats the disk as empty, or regards the log as shorter. False
    /// if there is no record.
    pub(crate) fn corrupt(&mut self, random: &mut Random) -> bool {
        let Some(last) = self.log.len().checked_sub(1) else {
            return false;
        };
        let first = if random.chance(60) { last } else { random.below(last + 1) };
        let before = match first {
            0 => Zxid::ZERO,
            first => self.log[first - 1].zxid,
        };
        let mut log_bytes = LogBytes::new(&self.log[first..], before, random);
        // Only the watermark reveals records that are missing entirely.
        let is_below_watermark = self.log[first].zxid <= self.watermark;
        match random.below(3) {
            1 if is_below_watermark => log_bytes.lose_sectors(random),
            2 if is_below_watermark => log_bytes.truncate(random),
            _ => log_bytes.flip_bit(random),
        }
        let found = log_bytes.parse();
        self.log.truncate(first + found.intact);
        self.reset_log();
        if found.is_damaged || self.end() < self.watermark {
            self.log.clear();
            self.synced = 0;
            self.snapshots = Disk::empty(false).snapshots;
            self.has_marker = false;
            self.watermark = Zxid::ZERO;
        }
        true
    }

    /// What a starting member finds, with its tree. True if it removed a torn record.
    pub(crate) fn load(&mut self, recent_max: usize) -> (DurableState, Tree, bool) {
        let (end, watermark) = (self.end(), self.watermark);
        assert!(
            end >= watermark,
            "an intact log to {end} seems to lack transactions to {watermark}"
        );
        let recent = self.log_after_snapshot();
        let recent = recent[recent.len().saturating_sub(recent_max)..].to_vec();
        let durable = DurableState {
            accepted_epoch: self.accepted_epoch,
            current_epoch: self.current_epoch,
            last_logged: self.is_initialized().then_some(end),
            log_from: self.newest_snapshot().0,
            recent,
        };
        (durable, self.tree(), std::mem::take(&mut self.is_torn))
    }

    fn log_after_snapshot(&self) -> &[Entry] {
        let from = self.newest_snapshot().0;
        &self.log[self.log.partition_point(|entry| entry.zxid <= from)..]
    }

    /// The newest snapshot with the rest of the log applied.
    pub(crate) fn tree(&self) -> Tree {
        let mut tree = Tree::clone(&self.newest_snapshot().1);
        tree.extend(self.log_after_snapshot().iter().filter_map(Txn::of));
        tree
    }
}

/// Whether `next` can follow `end` in a log: the next counter, or the first of a later epoch.
fn continues(end: Zxid, next: Zxid) -> bool {
    next == end.next() || (next.epoch() > end.epoch() && next.counter() == 1)
}
