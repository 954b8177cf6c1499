//! The invariants of ZAB's TLA+ specification, checked on every run of the simulation.
//!
//! Sources: `zookeeper-specifications/protocol-spec/Zab.tla` and `system-spec/zk-3.7/ZkV3_7_0.tla`
//! in Apache ZooKeeper's repository. Each invariant has the name that it has there. [`Spec`] holds
//! the specification's variables and is notified of every step that changes one.
//!
//! A step is checked incrementally: while no invariant is violated, all committed histories are
//! prefixes of one history, and a new transaction is compared with its position there. If it
//! differs, and from time to time in any case, all of [`predicates`] are evaluated over the whole
//! state.

mod predicates;
mod tests;

use super::disk::{Tree, Txn};
use std::collections::BTreeMap;
use std::fmt;
use zk_protocol::ids::Epoch;

/// Steps that must never happen. Source: `violatedInvariants`, checked by ShouldNotBeTriggered in
/// `Zab.tla` and CheckDuringAction in `ZkV3_7_0.tla`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum IllegalStep {
    /// An unexpected message during discovery or synchronisation.
    StateInconsistent,
    /// A proposal that does not follow the last one.
    ProposalInconsistent,
    /// A commit that is not for the next proposal.
    CommitInconsistent,
    /// An acknowledgement of something that was not sent.
    AckInconsistent,
    /// A message for another role.
    MessageIllegal,
}

/// A server's variables.
#[derive(Clone, Debug, Default)]
struct Server {
    /// `currentEpoch` of the current role.
    epoch: Epoch,
    /// Leading in SYNCHRONIZATION or BROADCAST.
    is_leader: bool,
    /// The leader that it follows.
    leader: Option<usize>,
    /// `zabState` is BROADCAST.
    in_broadcast: bool,
    /// `history` up to `lastCommitted`.
    committed: Tree,
}

/// An entry of `proposalMsgsLog`.
#[derive(Clone, Copy, Debug)]
struct Proposal {
    txn: Txn,
    /// The proposal before it by the same primary in the same epoch.
    previous: Option<Txn>,
}

/// The specification's variables.
pub(crate) struct Spec {
    servers: Vec<Server>,
    /// By value.
    proposals: BTreeMap<u64, Proposal>,
    /// The last proposal of each primary in each epoch.
    last_proposal: BTreeMap<(usize, Epoch), Txn>,
    /// All leaders that each epoch ever had.
    epoch_leader: BTreeMap<Epoch, Vec<usize>>,
    illegal_step: Option<IllegalStep>,
    /// The longest history that any server has ever committed.
    longest_committed: Tree,
    /// How often all predicates were evaluated.
    pub(crate) evaluations: u64,
}

/// The names of the violated invariants.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Violations(Vec<&'static str>);

impl fmt::Display for Violations {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "violates {} of the specification", self.0.join(", "))
    }
}

/// PrefixConsistency including histories that servers committed before they crashed. The
/// specification's own invariants consider only the current state.
const PREFIX_CONSISTENCY_OVER_TIME: &str = "PrefixConsistency over time";

impl Spec {
    pub(crate) fn new(servers: usize) -> Self {
        Spec {
            servers: vec![Server::default(); servers],
            proposals: BTreeMap::new(),
            last_proposal: BTreeMap::new(),
            epoch_leader: BTreeMap::new(),
            illegal_step: None,
            longest_committed: Tree::new(),
            evaluations: 0,
        }
    }

    /// The number of committed transactions.
    pub(crate) fn committed_len(&self) -> usize {
        self.longest_committed.len()
    }

    /// LeaderBroadcastPROPOSE.
    pub(crate) fn propose(&mut self, source: usize, txn: Txn) -> Result<(), Violations> {
        let previous = self.last_proposal.insert((source, txn.zxid.epoch()), txn);
        let is_first = previous.is_none();
        self.proposals.insert(txn.value, Proposal { txn, previous });
        if is_first {
            // By now the primary has committed what its followers have of earlier epochs.
            self.require(Self::primary_integrity, "PrimaryIntegrity")?;
        }
        Ok(())
    }

    /// LeaderProcessACKEPOCH: the leader enters SYNCHRONIZATION.
    pub(crate) fn start_synchronization(
        &mut self,
        leader: usize,
        epoch: Epoch,
    ) -> Result<(), Violations> {
        let server = &mut self.servers[leader];
        server.epoch = epoch;
        server.is_leader = true;
        server.leader = None;
        let leaders = self.epoch_leader.entry(epoch).or_default();
        if !leaders.contains(&leader) {
            leaders.push(leader);
        }
        self.require(Self::leadership1, "Leadership1")?;
        self.require(Self::leadership2, "Leadership2")
    }

    /// LeaderProcessACKLD and FollowerProcessCOMMITLD: the server enters BROADCAST and commits all
    /// of `tree`. Without `leader`, it leads itself.
    pub(crate) fn start_broadcast(
        &mut self,
        id: usize,
        leader: Option<usize>,
        epoch: Epoch,
        tree: &Tree,
    ) -> Result<(), Violations> {
        let server = &mut self.servers[id];
        server.epoch = epoch;
        server.is_leader = leader.is_none();
        server.leader = leader;
        server.in_broadcast = true;
        server.committed.clone_from(tree);
        let known = tree.len().min(self.longest_committed.len());
        if tree[..known] != self.longest_committed[..known] {
            return Err(self.find_violations());
        }
        for index in known..tree.len() {
            self.check_extension(tree, index)?;
            self.longest_committed.push(tree[index]);
        }
        self.require(Self::primary_integrity, "PrimaryIntegrity")
    }

    /// LeaderProcessACK and FollowerProcessCOMMIT: the server commits one more transaction.
    pub(crate) fn commit(&mut self, id: usize, txn: Txn) -> Result<(), Violations> {
        let server = &mut self.servers[id];
        if !server.in_broadcast {
            return Ok(());
        }
        let index = server.committed.len();
        server.committed.push(txn);
        let is_of_older_epoch = txn.zxid.epoch() < server.epoch;
        if index == self.longest_committed.len() {
            self.check_extension(&self.servers[id].committed, index)?;
            self.longest_committed.push(txn);
        } else if self.longest_committed.get(index) != Some(&txn) {
            return Err(self.find_violations());
        }
        if is_of_older_epoch {
            self.require(Self::primary_integrity, "PrimaryIntegrity")?;
        }
        Ok(())
    }

    /// The server looks for a leader. Its committed history stays.
    pub(crate) fn end_role(&mut self, id: usize) {
        let server = &mut self.servers[id];
        server.is_leader = false;
        server.leader = None;
        server.in_broadcast = false;
    }

    /// Restart: nothing is committed until a leader confirms it.
    pub(crate) fn restart(&mut self, id: usize) {
        self.end_role(id);
        self.servers[id].committed.clear();
    }

    pub(crate) fn trigger(&mut self, step: IllegalStep) -> Violations {
        self.illegal_step = Some(step);
        self.find_violations()
    }

    /// Evaluates all predicates over the whole state.
    pub(crate) fn evaluate(&mut self) -> Result<(), Violations> {
        self.evaluations += 1;
        into_result(self.violations())
    }

    /// Checks the transaction at `index` of a history that is `longest_committed` before it.
    fn check_extension(&self, history: &Tree, index: usize) -> Result<(), Violations> {
        let txn = history[index];
        let before = &history[..index];
        let mut violations = Vec::new();
        match self.proposals.get(&txn.value) {
            Some(proposal) if proposal.txn == txn => {
                let is_committed = |previous| before.iter().rev().any(|txn| *txn == previous);
                if !proposal.previous.is_none_or(is_committed) {
                    violations.push("LocalPrimaryOrder");
                }
            }
            _ => violations.push("Integrity"),
        }
        if before.last().is_some_and(|last| last.zxid.epoch() > txn.zxid.epoch()) {
            violations.push("GlobalPrimaryOrder");
        }
        into_result(violations)
    }

    fn require(&self, predicate: fn(&Self) -> bool, name: &'static str) -> Result<(), Violations> {
        into_result(if predicate(self) { vec![] } else { vec![name] })
    }

    /// What a history that differs from `longest_committed`, or an illegal step, violates.
    fn find_violations(&mut self) -> Violations {
        match self.evaluate() {
            Err(violations) => violations,
            Ok(()) => Violations(vec![PREFIX_CONSISTENCY_OVER_TIME]),
        }
    }
}

fn into_result(violations: Vec<&'static str>) -> Result<(), Violations> {
    if violations.is_empty() { Ok(()) } else { Err(Violations(violations)) }
}
