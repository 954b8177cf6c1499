//! Invariants of the ensemble's history, checked after every step: what clients were promised, and
//! the TLA+ specification's invariants.

use super::disk::{Tree, Txn};
use super::spec::{IllegalStep, Spec, Violations};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use zk_protocol::ids::{Epoch, Zxid};
use zk_zab::Entry;

/// Everything that members have proposed, acknowledged and committed.
pub(crate) struct Checker {
    /// The value of every proposal.
    proposed: BTreeMap<Zxid, u64>,
    /// Transactions that were acknowledged to clients.
    pub(crate) acknowledged: Vec<Zxid>,
    /// The leader of each epoch, and the history that it started with.
    established: BTreeMap<Epoch, (usize, Vec<Zxid>)>,
    /// The last position that each member has acknowledged to the leader of an epoch.
    acks: BTreeMap<(Epoch, usize), Zxid>,
    /// The members of each configuration that was ever active.
    active_configs: BTreeMap<Zxid, String>,
    /// Every reconfiguration that was proposed.
    pub(crate) reconfigurations: BTreeSet<Zxid>,
    pub(crate) spec: Spec,
}

impl Checker {
    pub(crate) fn new(members: usize) -> Self {
        Checker {
            proposed: BTreeMap::new(),
            acknowledged: Vec::new(),
            established: BTreeMap::new(),
            acks: BTreeMap::new(),
            active_configs: BTreeMap::new(),
            reconfigurations: BTreeSet::new(),
            spec: Spec::new(members),
        }
    }

    /// The last reconfiguration in a history, except for those that an epoch has started without.
    pub(crate) fn last_reconfiguration_in(&self, history: &Tree) -> Option<Zxid> {
        let is_lost = |zxid: &Zxid| {
            let mut later = self.established.range(zxid.epoch().next()..);
            later.any(|(_, (_, history))| history.binary_search(zxid).is_err())
        };
        let mut newest_first = history.iter().rev().map(|txn| txn.zxid);
        newest_first.find(|zxid| self.reconfigurations.contains(zxid) && !is_lost(zxid))
    }

    /// Records transactions that are on the disks from the beginning.
    pub(crate) fn add_past_proposals(&mut self, txns: &[Txn]) {
        let former_leader = usize::MAX;
        for txn in txns {
            self.propose(former_leader, *txn);
        }
    }

    pub(crate) fn propose(&mut self, leader: usize, txn: Txn) {
        let earlier = self.proposed.insert(txn.zxid, txn.value);
        assert_eq!(earlier, None, "{} is proposed twice", txn.zxid);
        let outcome = self.spec.propose(leader, txn);
        require(outcome, format_args!("member {leader} proposes {}", txn.zxid));
    }

    /// A quorum has accepted the leader's epoch, and the leader synchronises it.
    pub(crate) fn start_synchronization(&mut self, leader: usize, epoch: Epoch) {
        let outcome = self.spec.start_synchronization(leader, epoch);
        require(outcome, format_args!("member {leader} leads epoch {epoch}"));
    }

    /// A leader starts to serve: its history must contain everything acknowledged before.
    pub(crate) fn establish_epoch(&mut self, leader: usize, epoch: Epoch, tree: &Tree) {
        let history = tree.iter().map(|txn| txn.zxid).collect::<Vec<_>>();
        for zxid in &self.acknowledged {
            assert!(
                zxid.epoch() >= epoch || history.binary_search(zxid).is_ok(),
                "acknowledged {zxid} is lost: member {leader} leads epoch {epoch} without it"
            );
        }
        if let Some((other, _)) = self.established.insert(epoch, (leader, history)) {
            panic!("epoch {epoch} has two leaders: members {other} and {leader}");
        }
    }

    /// A leader acknowledges a transaction of its epoch to the client: the leaders of all later
    /// epochs must have it.
    pub(crate) fn acknowledge(&mut self, zxid: Zxid) {
        for (epoch, (leader, history)) in self.established.range(zxid.epoch().next()..) {
            assert!(
                history.binary_search(&zxid).is_ok(),
                "{zxid} is acknowledged, but member {leader} leads epoch {epoch} without it"
            );
        }
        self.acknowledged.push(zxid);
    }

    /// A member acknowledges to the leader of `epoch` that its log is durable up to `zxid`.
    pub(crate) fn add_ack(&mut self, id: usize, epoch: Epoch, zxid: Zxid) {
        let acked = self.acks.entry((epoch, id)).or_insert(zxid);
        *acked = zxid.max(*acked);
    }

    /// The members that have acknowledged a transaction to the leader of its epoch.
    pub(crate) fn acks_of(&self, zxid: Zxid) -> impl Iterator<Item = usize> {
        let epoch = zxid.epoch();
        let acks = self.acks.range((epoch, 0)..(epoch.next(), 0));
        acks.filter(move |(_, acked)| **acked >= zxid).map(|((_, id), _)| *id)
    }

    /// A configuration becomes active at a member. It must be the same at all members. True for the
    /// first one.
    pub(crate) fn activate_config(&mut self, version: Zxid, members: &str) -> bool {
        if let Some(known) = self.active_configs.get(&version) {
            assert_eq!(known, members, "configuration {version} at two members");
            return false;
        }
        self.active_configs.insert(version, members.to_owned());
        true
    }

    /// A transaction is applied to a tree: it must have been proposed, and follow the last one.
    pub(crate) fn check_delivery(&self, tree: &Tree, entry: &Entry) -> Txn {
        let zxid = entry.zxid;
        if let Some(last) = tree.last() {
            assert!(zxid > last.zxid, "{zxid} is delivered after {}", last.zxid);
        }
        let txn = Txn::of(entry).filter(|txn| self.proposed.get(&zxid) == Some(&txn.value));
        txn.unwrap_or_else(|| panic!("{zxid} was never proposed with this payload"))
    }

    /// A serving member commits one more transaction.
    pub(crate) fn commit(&mut self, id: usize, txn: Txn) {
        let outcome = self.spec.commit(id, txn);
        require(outcome, format_args!("member {id} commits {}", txn.zxid));
    }

    /// A member starts to serve its tree.
    pub(crate) fn start_broadcast(
        &mut self,
        id: usize,
        leader: Option<usize>,
        epoch: Epoch,
        tree: &Tree,
    ) {
        let outcome = self.spec.start_broadcast(id, leader, epoch, tree);
        require(outcome, format_args!("member {id} serves in epoch {epoch}"));
    }

    /// A member takes a step that the specification forbids.
    pub(crate) fn reject(&mut self, id: usize, step: IllegalStep, context: &str) -> ! {
        let violations = self.spec.trigger(step);
        panic!("member {id}: {step:?}, {context}: {violations}");
    }

    /// Evaluates all of the specification's invariants.
    pub(crate) fn evaluate(&mut self) {
        require(self.spec.evaluate(), format_args!("the ensemble"));
    }
}

fn require(outcome: Result<(), Violations>, step: fmt::Arguments) {
    if let Err(violations) = outcome {
        panic!("{step}: {violations}");
    }
}
