//! One random run: an ensemble under writes and faults, which must recover when the faults stop.

use super::counters::Totals;
use super::disk::Disk;
use super::random::Random;
use super::simulation::{Params, Simulation, trace};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::rc::Rc;
use zk_protocol::ids::Zxid;
use zk_zab::{Input, Output};

pub(crate) const FAULTS: [&str; 24] = [
    "crash",
    "leader crash",
    "crash of all members",
    "start",
    "wiped disk",
    "pause",
    "isolation",
    "partition",
    "one-way partition",
    "heal",
    "broken connection",
    "skipped proposal",
    "step down",
    "slow disk",
    "stuck disk",
    "clock jump",
    "stale connection",
    "snapshot",
    "crash between outputs",
    "crash during truncation or snapshot installation",
    "failed truncation",
    "reconfiguration",
    "leadership handover",
    "corrupted log",
];

fn random_params(random: &mut Random) -> Params {
    let voters = random.pick(&[1, 2, 3, 3, 3, 3, 4, 5, 5, 7]);
    let is_slow = random.chance(20);
    let tick_ms = random.pick(&[100, 200, 200, 500]);
    let spares = random.chance(35).then(|| random.below(4));
    let groups = if voters >= 3 && spares.is_none() && random.chance(30) {
        random_groups(random, voters)
    } else {
        Vec::new()
    };
    Params {
        voters,
        observers: random.pick(&[0, 0, 0, 1, 2]),
        spares,
        observer_masters: false,
        groups,
        tick_ms,
        init_limit: 10,
        sync_limit: 5,
        recent_max: random.pick(&[0, 1, 3, 10, 500, 500]),
        delay_ms: if is_slow { (1, 60) } else { (1, 5) },
        fsync_ms: if random.chance(30) { (1, 120) } else { (1, 8) },
        // Sometimes longer than initLimit.
        snapshot_ms: random.pick(&[0, 0, 0, 15 * tick_ms]),
        connect_ms: random.pick(&[0, 100, 500, 1000]),
        notification_loss: random.pick(&[0, 0, 5, 30]),
        notification_duplication: random.pick(&[0, 10]),
        counter_max: random.pick(&[Zxid::COUNTER_MAX, Zxid::COUNTER_MAX, 30, 5]),
        torn_writes: random.pick(&[0, 50]),
        stale_connections: random.pick(&[0, 0, 20]),
        wanted_snapshots: random.pick(&[0, 0, 0, 30]),
    }
}

/// Up to three groups of voters with random weights, which can be 0.
fn random_groups(random: &mut Random, voters: usize) -> Vec<Vec<(usize, i64)>> {
    let mut groups = vec![Vec::new(); random.below(3) + 1];
    let count = groups.len();
    for id in 0..voters {
        let weight = random.pick(&[0, 1, 1, 1, 1, 2, 3]);
        groups[random.below(count)].push((id, weight));
    }
    if groups.iter().flatten().all(|(_, weight)| *weight == 0) {
        return Vec::new();
    }
    groups
}

struct Run {
    sim: Simulation,
    /// How likely each of [`FAULTS`] is in this run.
    weights: [u64; FAULTS.len()],
    totals: Totals,
}

/// Runs a seed. Returns its totals or the violated invariant, and the trace if `trace` is set.
pub(crate) fn run(seed: u64, trace: bool) -> (Result<Totals, String>, Vec<String>) {
    let mut random = Random::new(seed);
    let params = Params {
        // Not drawn, which would change the run of every seed.
        observer_masters: seed.is_multiple_of(2),
        ..random_params(&mut random)
    };
    let mut run = Run {
        sim: Simulation::new(params, random.next()),
        weights: std::array::from_fn(|_| random.pick(&[0, 1, 1, 2, 5])),
        totals: Totals::default(),
    };
    run.sim.trace = trace.then(Vec::new);
    if seed % 5 == 4 {
        run.add_sessions();
    }
    let outcome = catch_unwind(AssertUnwindSafe(|| run.run()));
    let sim = run.sim;
    let trace = sim.trace.unwrap_or_default();
    if let Err(panic) = outcome {
        let message = panic.downcast::<String>();
        let message = message.map_or_else(|_| "a panic, see above".into(), |message| *message);
        return (Err(message), trace);
    }
    let mut totals = run.totals;
    totals.counters = sim.counters;
    totals.counters.seeds = 1;
    totals.counters.answered_packets = sim.sessions.answers;
    totals.counters.acknowledged = sim.checker.acknowledged.len() as u64;
    totals.counters.evaluations = sim.checker.spec.evaluations;
    totals.counters.weighted_ensembles = u64::from(!sim.params.groups.is_empty());
    totals.counters.changing_ensembles = u64::from(sim.params.spares.is_some());
    (Ok(totals), trace)
}

impl Run {
    fn add_sessions(&mut self) {
        // Leases rely on clocks that differ by at most 1 %.
        let weights = self.weights.iter_mut().zip(FAULTS);
        weights.filter(|(_, kind)| *kind == "clock jump").for_each(|(weight, _)| *weight = 0);

        let Simulation { sessions, random, members, params, .. } = &mut self.sim;
        for _ in 0..6 {
            let timeout_ms = params.tick_ms * random.between(2, 20);
            let interval_ms = timeout_ms * random.pick(&[1, 10, 33, 33, 90]) / 100;
            sessions.add_client(random.below(members.len()), timeout_ms, interval_ms);
        }
        if random.chance(30) {
            sessions.old_members = (0..members.len()).filter(|_| random.chance(50)).collect();
        }
        self.sim.run_clients();
    }

    /// The sessions of dead clients end under a leader that stays.
    fn end_sessions(&mut self) {
        let sim = &mut self.sim;
        sim.sessions.clients.iter_mut().for_each(|client| client.is_dead = true);
        let have_ended =
            |sim: &Simulation| sim.sessions.clients.iter().all(|one| one.ended_at.is_some());
        let has_ended = sim.wait_for(3 * (20 * sim.params.tick_ms + 4_000), have_ended);
        assert!(has_ended, "a dead client's session stays: {}", sim.describe());
    }

    fn run(&mut self) {
        let sim = &mut self.sim;
        trace!(sim, "{:?}", sim.params);
        let tick_ms = sim.params.tick_ms;
        // Sometimes a member starts without its history, and must not vote.
        if sim.random.chance(20) && sim.has_quorum_without(0) {
            sim.members[0].disk = Disk::empty(false);
        }
        sim.start_all();
        let end = sim.random.between(8, 25) * tick_ms * if sim.has_sessions() { 3 } else { 1 };
        let write_interval_ms = sim.random.between(5, 80);
        let fault_interval_ms = sim.random.between(1, 10) * tick_ms;
        let mut next_fault = 2 * tick_ms;
        while self.sim.now < end {
            let ms = self.sim.random.between(1, write_interval_ms);
            self.sim.run_for(ms);
            self.write();
            if self.sim.now >= next_fault {
                let interval = self.sim.random.between(1, fault_interval_ms);
                next_fault = self.sim.now + interval;
                self.random_fault();
            }
        }
        self.recover();
    }

    fn write(&mut self) {
        let sim = &mut self.sim;
        if sim.random.chance(4) {
            sim.reconfigure();
        }
        for id in 0..sim.members.len() {
            let member = &sim.members[id];
            if member.leading_epoch.is_some() && member.paused_until <= sim.now {
                let count = sim.random.below(4);
                sim.propose_several_at(id, count);
            }
        }
    }

    fn random_fault(&mut self) {
        let total = self.weights.iter().sum::<u64>();
        if total == 0 {
            return;
        }
        let mut pick = self.sim.random.between(0, total - 1);
        let mut kind = 0;
        while pick >= self.weights[kind] {
            pick -= self.weights[kind];
            kind += 1;
        }
        let kind = FAULTS[kind];
        trace!(self.sim, "fault: {kind}");
        self.sim.checker.evaluate();
        if self.sim.inject(kind) {
            *self.totals.faults.entry(kind).or_default() += 1;
        }
    }

    /// Stops all faults and waits until the ensemble has converged and commits a write.
    fn recover(&mut self) {
        let sim = &mut self.sim;
        trace!(sim, "the faults stop");
        sim.stop_faults();
        let started = sim.now;
        // A wrong decision costs one initLimit. A few of them are acceptable.
        let timeout_ms = 5 * sim.params.tick_ms * sim.params.init_limit + 10_000;
        if !sim.wait_for(timeout_ms, Simulation::has_converged) {
            if sim.has_lost_quorum_of_disks() {
                self.totals.lost_quorums = 1;
            } else {
                assert!(
                    sim.is_deadlocked(),
                    "no convergence {timeout_ms} ms after the last fault: {}",
                    sim.describe()
                );
                self.totals.deadlocks = 1;
            }
            self.totals.recovery_ms = vec![timeout_ms];
            return sim.checker.evaluate();
        }
        self.totals.recovery_ms = vec![sim.now - started];
        // A leader that was paused may be about to lose its followers, and its proposal with them.
        // As a client would, retry the write with the next leader.
        let committed = sim.checker.spec.committed_len();
        let deadline = sim.now + timeout_ms;
        while sim.checker.spec.committed_len() == committed {
            let leader = sim.current_leader().expect("a leader");
            let epoch = sim.members[leader].leading_epoch;
            sim.propose_at(leader);
            let is_decided = |sim: &Simulation| {
                let is_replaced = sim.current_leader() != Some(leader)
                    || sim.members[leader].leading_epoch != epoch;
                let is_committed = sim.checker.spec.committed_len() > committed;
                sim.has_converged() && (is_committed || is_replaced)
            };
            let remaining_ms = deadline.saturating_sub(sim.now);
            assert!(
                sim.wait_for(remaining_ms, is_decided),
                "no write after the last fault: {}",
                sim.describe()
            );
        }
        sim.checker.evaluate();
        self.end_sessions();
    }
}

impl Simulation {
    /// Injects a fault at a random member. False if it is impossible now.
    fn inject(&mut self, kind: &'static str) -> bool {
        let members = self.members.len();
        let id = self.random.below(members);
        let leader = self.current_leader();
        let tick_ms = self.params.tick_ms;
        let is_silent = self.random.chance(30);
        match kind {
            "crash" => self.crash_and_restart(id, is_silent, 20 * tick_ms),
            "leader crash" => {
                let Some(leader) = leader else {
                    return false;
                };
                self.crash_and_restart(leader, is_silent, 10 * tick_ms);
            }
            "crash of all members" => {
                for id in 0..members {
                    self.crash_and_restart(id, is_silent, 3 * tick_ms);
                }
            }
            "start" => self.start(id),
            "wiped disk" => {
                if !self.has_quorum_without(id) {
                    return false;
                }
                // The whole machine is replaced.
                self.crash_and_restart(id, true, 10 * tick_ms);
                self.members[id].disk = Disk::empty(false);
                self.members[id].next_truncation_fails = false;
            }
            "pause" => {
                let ms = self.random.between(1, 12 * tick_ms);
                self.members[id].paused_until = self.now + ms;
            }
            "isolation" => self.isolate(id),
            "partition" => self.partition_randomly(),
            "one-way partition" => self.block_one_way(id),
            "heal" => self.network.heal(),
            "broken connection" => {
                let connections = self.network.connections.keys().copied();
                let connections = connections.collect::<Vec<_>>();
                if connections.is_empty() {
                    return false;
                }
                let conn = self.random.pick(&connections);
                self.break_connection(conn);
            }
            // Leaders have done this (ZOOKEEPER-4925). The learner must detect the gap.
            "skipped proposal" => return self.network.skip_proposal(),
            "step down" => {
                let reason = "a fault";
                self.input(leader.unwrap_or(id), Input::StepDown { reason });
            }
            "slow disk" => {
                let high = self.random.between(1, 4 * tick_ms);
                self.members[id].fsync_ms = (high / 2, high);
            }
            "stuck disk" => {
                if self.stuck_disks.contains(&id) {
                    self.release_disk(id);
                } else {
                    self.stuck_disks.insert(id);
                }
            }
            "clock jump" => {
                let ms = self.random.between(0, 20 * tick_ms);
                let rate = self.random.between(700, 1400);
                self.jump_clock(id, ms, rate);
            }
            "stale connection" => return self.add_stale_connection(id),
            "snapshot" => {
                if !self.members[id].serving {
                    return false;
                }
                self.save_snapshot(id);
            }
            "crash between outputs" => {
                self.members[id].crash_after = Some(self.random.between(0, 12));
            }
            "crash during truncation or snapshot installation" => {
                self.members[id].crash_during = Some(|output| {
                    matches!(output, Output::Truncate { .. } | Output::InstallSnapshot { .. })
                });
            }
            "failed truncation" => self.members[id].next_truncation_fails = true,
            "reconfiguration" => return self.reconfigure(),
            "leadership handover" => self.input(leader.unwrap_or(id), Input::HandOver),
            "corrupted log" => {
                if !self.has_quorum_without(id) {
                    return false;
                }
                self.crash_and_restart(id, is_silent, 10 * tick_ms);
                return self.members[id].disk.corrupt(&mut self.random);
            }
            other => panic!("unknown fault: {other}"),
        }
        true
    }

    /// Splits the members into two sides.
    fn partition_randomly(&mut self) {
        let members = self.members.len();
        let side = self.random.next();
        for from in 0..members {
            for to in 0..members {
                if (side >> from) & 1 != (side >> to) & 1 {
                    self.network.block(from, to);
                }
            }
        }
    }

    /// Blocks one direction between a member and one or all of the others.
    fn block_one_way(&mut self, id: usize) {
        let members = self.members.len();
        let from_all = self.random.chance(50);
        let one = self.random.below(members);
        let is_outgoing = self.random.chance(50);
        for other in (0..members).filter(|other| from_all || *other == one) {
            let (from, to) = if is_outgoing { (id, other) } else { (other, id) };
            self.network.block(from, to);
        }
    }

    fn crash_and_restart(&mut self, id: usize, is_silent: bool, within_ms: u64) {
        self.crash(id, is_silent);
        self.start_within(id, within_ms);
    }

    /// Saves a snapshot of a member's committed transactions.
    pub(crate) fn save_snapshot(&mut self, id: usize) {
        let member = &mut self.members[id];
        let tree = Rc::new(member.tree.clone());
        member.disk.save_snapshot(member.last_applied, tree);
    }

    /// Makes the environment reliable and starts all members.
    fn stop_faults(&mut self) {
        self.params.notification_loss = 0;
        self.params.notification_duplication = 0;
        self.params.stale_connections = 0;
        self.params.connect_ms = self.params.connect_ms.max(500);
        self.network.heal();
        for id in 0..self.members.len() {
            let member = &mut self.members[id];
            member.fsync_ms = (1, 8);
            member.crash_after = None;
            member.crash_during = None;
            member.next_truncation_fails = false;
            member.paused_until = member.paused_until.min(self.now);
            self.release_disk(id);
            self.start(id);
        }
        self.update_outdated_configs();
    }
}
