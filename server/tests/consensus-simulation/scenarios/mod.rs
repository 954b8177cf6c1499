//! Scenarios: known bugs of ZooKeeper, and situations that random schedules rarely reach.

mod acknowledgements;
mod disks;
mod elections;
mod histories;
mod quorums;
mod reconfigurations;
mod sessions;

use super::disk::{Disk, Txn};
use super::simulation::{Params, Simulation};
use zk_protocol::ids::{Epoch, Zxid};
use zk_zab::Zab;

/// An ensemble that has a leader.
fn started(params: Params, seed: u64) -> Simulation {
    let mut sim = Simulation::new(params, seed);
    sim.start_all_and_converge();
    sim
}

/// An ensemble with 10 transactions at all members.
fn running(voters: usize, seed: u64) -> Simulation {
    let mut sim = started(Params::reliable(voters, 0), seed);
    sim.propose(10);
    sim.converge();
    sim
}

/// A stopped ensemble of voters with these disks. Their transactions come from `log`.
fn with_disks<const N: usize>(seed: u64, log: &[Txn], disks: [Disk; N]) -> Simulation {
    let mut sim = Simulation::new(Params::reliable(N, 0), seed);
    sim.checker.add_past_proposals(log);
    for (member, disk) in sim.members.iter_mut().zip(disks) {
        member.disk = disk;
    }
    sim
}

/// As [`with_disks`]; all transactions of `log` have been acknowledged to clients.
fn with_acknowledged<const N: usize>(seed: u64, log: &[Txn], disks: [Disk; N]) -> Simulation {
    let mut sim = with_disks(seed, log, disks);
    sim.checker.acknowledged = log.iter().map(|txn| txn.zxid).collect();
    sim
}

/// The first `count` transactions of an epoch.
fn txns(epoch: i64, count: u32) -> Vec<Txn> {
    (1..=count)
        .map(|counter| {
            let zxid = Zxid::new(Epoch(epoch), counter);
            let value = zxid.0.unsigned_abs();
            Txn { zxid, value }
        })
        .collect()
}

impl Simulation {
    fn zab(&self, id: usize) -> &Zab {
        let zab = self.members[id].zab.as_ref();
        zab.expect("the member is running")
    }

    fn leader(&self) -> usize {
        self.current_leader().expect("a leader")
    }

    fn followers(&self) -> Vec<usize> {
        let leader = self.leader();
        let members = 0..self.members.len();
        members.filter(|id| *id != leader).collect()
    }

    /// Crashes the process of the first follower.
    fn crash_follower(&mut self) -> usize {
        let follower = self.followers()[0];
        self.crash_process(follower);
        follower
    }

    /// Restarts the leader's process, so that a new epoch starts.
    fn restart_leader(&mut self) {
        let leader = self.leader();
        self.crash_process(leader);
        self.start(leader);
        self.expect_within(30_000, |sim| sim.current_leader().is_some());
    }

    /// Isolates the leader, which then proposes `count` transactions that no follower receives.
    fn isolate_leader_with_tail(&mut self, count: usize) -> usize {
        let leader = self.leader();
        self.isolate(leader);
        self.propose(count);
        leader
    }

    fn acknowledged(&self) -> usize {
        self.checker.acknowledged.len()
    }

    /// The leader proposes `count` transactions at once.
    fn propose(&mut self, count: usize) {
        for _ in 0..count {
            let leader = self.leader();
            assert!(self.propose_at(leader));
        }
    }

    /// The leader proposes `count` transactions, each after all members have applied the last one.
    fn write(&mut self, count: usize) {
        for _ in 0..count {
            self.propose(1);
            self.converge();
        }
    }

    /// The leader proposes a transaction every `interval_ms`, for `ms`.
    fn write_steadily(&mut self, ms: u64, interval_ms: u64) {
        for _ in 0..ms / interval_ms {
            self.propose(1);
            self.run_for(interval_ms);
        }
    }

    fn expect_within(&mut self, ms: u64, condition: impl Fn(&Simulation) -> bool) {
        let holds = self.wait_for(ms, condition);
        assert!(holds, "not within {ms} ms: {}", self.describe());
    }

    fn expect_successor_of(&mut self, old: usize, ms: u64) {
        let is_successor = move |leader| leader != old;
        self.expect_within(ms, |sim| sim.current_leader().is_some_and(is_successor));
    }

    fn converge(&mut self) {
        self.expect_within(60_000, Simulation::has_converged);
    }

    fn start_all_and_converge(&mut self) {
        self.start_all();
        self.converge();
    }

    fn assert_equal_trees(&self) {
        let first = &self.members[0].tree;
        assert!(self.members.iter().all(|member| member.tree == *first));
    }

    /// All members have the same `len` transactions.
    fn assert_len(&self, len: usize) {
        self.assert_equal_trees();
        assert_eq!(self.members[0].tree.len(), len);
    }
}
