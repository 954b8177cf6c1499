//! Counts the nodes of a subtree that gets a quota. Source: `DataTree.java` updateQuotaForPath,
//! setupQuota.
//!
//! A transaction counts small subtrees itself. A thread counts large ones in a frozen view, without
//! a lock, while writes keep updating the counts. Until it finishes, members may have different
//! counts: no digest covers these nodes.

use super::read::NodeSlot;
use super::store::{Tree, bytes_of};
use super::{Database, FrozenDatabase};
use std::collections::HashSet;
use std::mem;
use zk_protocol::ids::Zxid;
use zk_protocol::paths::split;
use zk_protocol::quota::{self, StatsTrack};

/// Nodes that one transaction may count, for all quotas that it sets.
const VISITS_MAX: usize = 1_000;

/// Subtrees that still have to be counted.
#[derive(Debug)]
pub(super) struct Recounts {
    waiting: HashSet<String>,
    /// Whether a view of this tree is being counted. A tree that replaces another starts with
    /// false, so that it ignores the counts of the old tree.
    is_under_way: bool,
    visits_left: usize,
}

impl Default for Recounts {
    fn default() -> Self {
        Recounts { waiting: HashSet::new(), is_under_way: false, visits_left: VISITS_MAX }
    }
}

impl Recounts {
    pub(super) fn reset_visits(&mut self) {
        self.visits_left = VISITS_MAX;
    }

    pub(super) fn remove(&mut self, subject: &str) {
        self.waiting.remove(subject);
    }
}

/// A subtree to be counted without a lock.
#[derive(Debug)]
pub struct Recount {
    view: FrozenDatabase,
    subject: String,
    top: Option<NodeSlot>,
    /// The node with the counts.
    stats: NodeSlot,
}

/// What has to be added to a subtree's counts.
#[derive(Debug)]
pub struct RecountResult {
    subject: String,
    nodes: i64,
    bytes: i64,
    /// Of the node with the counts, to detect that a client has set them since.
    mzxid: Zxid,
}

impl Recount {
    /// Counts the subtree in the frozen view. Returns the difference to the counts that the view
    /// had, because later writes keep updating the tree's counts.
    pub fn run(self) -> RecountResult {
        let (mut nodes, mut bytes) = (0, 0);
        let top = self.top.map(|top| self.view.at(top));
        for node in top.iter().flat_map(|top| top.subtree()) {
            nodes += 1;
            bytes += bytes_of(node.data());
        }
        let stats = self.view.at(self.stats);
        let before = parse_counts(stats.data());
        RecountResult {
            nodes: i64::wrapping_sub(nodes, before.count()),
            bytes: i64::wrapping_sub(bytes, before.bytes()),
            mzxid: stats.stat_persisted().mzxid,
            subject: self.subject,
        }
    }
}

/// The counts in a node's data, without any other keys.
fn parse_counts(data: Option<&[u8]>) -> StatsTrack {
    let stats = StatsTrack::parse(data.unwrap_or_default());
    stats.map_or_else(
        || StatsTrack::from_counts(0, 0),
        |stats| StatsTrack::from_counts(stats.count(), stats.bytes()),
    )
}

impl Database {
    /// Whether the usage of a quota waits to be counted.
    pub fn has_recounts(&self) -> bool {
        !self.tree.recounts.waiting.is_empty()
    }

    /// The subtrees that were too large for a transaction, each for [`Database::begin_recount`].
    pub fn take_recounts(&mut self) -> HashSet<String> {
        mem::take(&mut self.tree.recounts.waiting)
    }

    /// Puts back subtrees that could not be counted.
    pub fn recount_later(&mut self, subjects: impl Iterator<Item = String>) {
        self.tree.recounts.is_under_way = false;
        self.tree.recounts.waiting.extend(subjects);
    }

    /// Freezes the tree to count the subtree at `subject`. `None` if its quota has been deleted.
    /// Only one recount may run at a time.
    pub fn begin_recount(&mut self, subject: String) -> Option<Recount> {
        let stats = self.tree.get(&quota::stat_path(&subject))?.slot();
        let top = self.tree.get(&subject).map(|top| top.slot());
        self.tree.recounts.is_under_way = true;
        Some(Recount { view: self.freeze(), subject, top, stats })
    }

    /// Corrects the counts, unless a client has set them or the tree has been replaced since.
    pub fn finish_recount(&mut self, counted: &RecountResult) {
        let tree = &mut self.tree;
        if !mem::take(&mut tree.recounts.is_under_way) {
            return;
        }
        let Some(slot) = tree.slot(&quota::stat_path(&counted.subject)) else {
            return;
        };
        let node = tree.slab.get_mut(slot);
        if node.mzxid == counted.mzxid {
            let mut stats = parse_counts(node.data());
            stats.add(counted.nodes, counted.bytes);
            node.set_data(Some(stats.to_data().as_bytes()));
        }
    }
}

impl Tree {
    /// Counts a subtree now, or later where it is large.
    pub(super) fn recount(&mut self, subject: &str) {
        let Some(slot) = self.slot(&quota::stat_path(subject)) else {
            return;
        };
        let stats = self.count_now(subject).unwrap_or_else(|| {
            self.recounts.waiting.insert(subject.to_owned());
            parse_counts(self.slab.get(slot).data())
        });
        self.slab.get_mut(slot).set_data(Some(stats.to_data().as_bytes()));
    }

    /// Counts a subtree's nodes and bytes. `None` if that takes more visits than this transaction
    /// has left.
    fn count_now(&mut self, subject: &str) -> Option<StatsTrack> {
        let visits_left = mem::take(&mut self.recounts.visits_left);
        let (mut visits, mut nodes, mut bytes) = (0, 0, 0);
        if let Some(top) = self.slot(subject) {
            for at in self.subtree(top) {
                if visits == visits_left {
                    return None;
                }
                visits += 1;
                nodes += 1;
                bytes += bytes_of(self.slab.get(at).data());
            }
        }
        self.recounts.visits_left = visits_left - visits;
        Some(StatsTrack::from_counts(nodes, bytes))
    }

    /// Sets up the quotas of a tree that was read from a snapshot.
    pub(super) fn set_up_quotas(&mut self) {
        let Some(root) = self.slot(quota::QUOTA_ROOT) else {
            return;
        };
        let limits: Vec<String> = self
            .subtree(root)
            .filter(|slot| {
                let node = self.slab.get(*slot);
                node.name() == quota::LIMIT_NODE && node.num_children() == 0
            })
            .map(|slot| self.at(slot).path())
            .collect();
        for limit in limits {
            if let Some((parent, _)) = split(&limit)
                && let Some(subject) = quota::subject(parent)
            {
                self.recount(subject);
                self.quotas.add(subject);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::database::{Watches, open_unsafe};
    use zk_protocol::client::OpCode;
    use zk_protocol::ids::{SessionId, WallMs, Xid};
    use zk_protocol::txn::{Txn, TxnEntry, TxnHeader};

    const STATS: &str = "/zookeeper/quota/a/zookeeper_stats";

    fn apply(db: &mut Database, op: OpCode, txn: Txn) {
        let header = TxnHeader {
            client_id: SessionId(1),
            cxid: Xid(1),
            zxid: db.last_processed().next(),
            time: WallMs(1),
            op,
        };
        let entry = TxnEntry { header, txn, digest: None };
        db.apply(&entry, &mut Vec::new(), &mut Watches::new());
    }

    fn create(db: &mut Database, path: &str) {
        let txn = Txn::Create {
            path: path.into(),
            data: Some(b"x".into()),
            acl: open_unsafe().into(),
            ephemeral: false,
            parent_cversion: -1,
        };
        apply(db, OpCode::CREATE, txn);
    }

    fn delete(db: &mut Database, path: &str) {
        let path = path.to_owned();
        apply(db, OpCode::DELETE, Txn::Delete { path: path.into() });
    }

    fn counts(db: &Database) -> String {
        let stats = db.tree.get(STATS).expect("it was made");
        String::from_utf8_lossy(stats.data().unwrap_or_default()).into_owned()
    }

    /// Creates `/a` with this many children, then sets a quota on it.
    fn with_quota(children: usize) -> Database {
        let mut db = Database::new();
        create(&mut db, "/a");
        for n in 0..children {
            create(&mut db, &format!("/a/{n}"));
        }
        create(&mut db, "/zookeeper/quota/a");
        create(&mut db, "/zookeeper/quota/a/zookeeper_limits");
        create(&mut db, STATS);
        db
    }

    fn begin(db: &mut Database) -> Recount {
        let mut waiting = db.take_recounts().into_iter();
        let subject = waiting.next().expect("it was too large");
        db.begin_recount(subject).expect("it has a quota")
    }

    #[test]
    fn a_transaction_counts_a_small_subtree_and_leaves_a_large_one_to_a_recount() {
        let small = with_quota(VISITS_MAX - 1);
        assert_eq!(counts(&small), "count=1000,bytes=1000");
        assert!(!small.has_recounts());
        let large = with_quota(VISITS_MAX);
        assert_eq!(counts(&large), "count=0,bytes=0");
        assert!(large.has_recounts());
    }

    #[test]
    fn changes_before_during_and_after_a_recount_are_counted_once() {
        let mut db = with_quota(VISITS_MAX);
        create(&mut db, "/a/before");
        let recount = begin(&mut db);
        create(&mut db, "/a/while");
        delete(&mut db, "/a/1");
        delete(&mut db, "/a/2");
        db.finish_recount(&recount.run());
        assert_eq!(counts(&db), "count=1001,bytes=1001");
        create(&mut db, "/a/after");
        assert_eq!(counts(&db), "count=1002,bytes=1002");
        assert!(!db.has_recounts());
    }

    #[test]
    fn a_recount_does_not_change_counts_that_were_replaced_meanwhile() {
        let mut db = with_quota(VISITS_MAX);
        let recount = begin(&mut db);
        delete(&mut db, STATS);
        create(&mut db, STATS);
        db.finish_recount(&recount.run());
        assert_eq!(counts(&db), "count=0,bytes=0");

        let recount = begin(&mut db);
        let mut other = with_quota(VISITS_MAX);
        other.finish_recount(&recount.run());
        assert_eq!(counts(&other), "count=0,bytes=0");

        delete(&mut other, STATS);
        assert!(!other.has_recounts());
    }
}
