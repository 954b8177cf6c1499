//! Injects faults in rounds. A round begins with a healthy ensemble, and either any members suffer
//! faults, or only a minority does, or members keep losing their leader. Faults of any members may end in
//! a frozen topology. After some rounds, a voter runs short of memory, a member gets a wrong tree, or a
//! burst of writes fills slow links.

use super::coverage::{self, Feature};
use super::damage::damage;
use super::ensemble::{ELECTION_PORT, Ensemble, QUORUM_PORT};
use super::plan::Plan;
use super::{burst, frozen_topology, memory_shortage, timeline, wrong_tree};
use harness::random::{self, Rng, RngExt as _};
use harness::{Context as _, Outcome};
use histories::reconfigurer::{Members as _, Reconfigurer};
use histories::workload::Workload;
use serde::{Deserialize, Serialize};
use simulated_linux::{Access, Crash, DiskFaults, Host, Link, now};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::atomic::Ordering::Relaxed;
use std::thread::sleep;
use std::time::Duration;

/// A fault of one member. It lasts until the round ends, ends earlier, or keeps recurring.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Fault {
    Kill,
    Terminate,
    /// An administrator asks the member to hand over leadership.
    HandOver,
    Pause,
    CutPower,
    /// The process ends or the power fails between two of the next file operations.
    CrashWhileWriting,
    SlowDisk,
    HangDisk,
    FullDisk,
    /// One write or fsync fails.
    FailDisk,
    /// Kills the member and damages its files.
    Damage,
    /// Drops the packets to and from the other members.
    Isolate,
    BlockFrom,
    BlockTo,
    /// Drops the packets to and from one other member.
    CutLink,
    /// Drops the packets to and from the other members, on only the election port or the quorum port.
    BlockPort,
    DelayPackets,
    LosePackets,
    /// The other members' firewalls answer its packets with resets.
    RefuseConnections,
    /// Resets only one side of its connections to one other member, or to all.
    ResetConnections,
    IsolateFromClients,
}

impl Fault {
    pub(super) const ALL: [Fault; 21] = [
        Fault::Kill,
        Fault::Terminate,
        Fault::HandOver,
        Fault::Pause,
        Fault::CutPower,
        Fault::CrashWhileWriting,
        Fault::SlowDisk,
        Fault::HangDisk,
        Fault::FullDisk,
        Fault::FailDisk,
        Fault::Damage,
        Fault::Isolate,
        Fault::BlockFrom,
        Fault::BlockTo,
        Fault::CutLink,
        Fault::BlockPort,
        Fault::DelayPackets,
        Fault::LosePackets,
        Fault::RefuseConnections,
        Fault::ResetConnections,
        Fault::IsolateFromClients,
    ];

    /// These separate a leader from its learners. After a reset, a learner finds the same leader again.
    const OF_LEADER_LOSS: [Fault; 10] = [
        Fault::Kill,
        Fault::Terminate,
        Fault::HandOver,
        Fault::Pause,
        Fault::Isolate,
        Fault::BlockFrom,
        Fault::BlockTo,
        Fault::CutLink,
        Fault::ResetConnections,
        Fault::ResetConnections,
    ];

    /// Whether it hits connections between members.
    pub(super) fn is_of_network(self) -> bool {
        (Fault::Isolate..=Fault::ResetConnections).contains(&self)
    }
}

#[derive(Clone, Copy)]
enum Step {
    Inject(Fault),
    /// Ends all faults of the member, and starts it if it has ended.
    Repair,
    /// Kills the leader, and starts it again at once.
    RestartLeader,
}

/// A fault that was injected.
#[derive(Clone, Copy, Debug)]
pub(super) struct Injection {
    pub(super) at: Duration,
    /// `Duration::MAX` while it lasts.
    pub(super) repaired_at: Duration,
    pub(super) member: usize,
    pub(super) fault: Fault,
    /// Just before.
    pub(super) leader: Option<usize>,
    /// Only for [`Fault::BlockPort`].
    pub(super) port: Option<u16>,
}

/// A round in which most voters had no fault.
pub(super) struct MinorityRound {
    pub(super) start: Duration,
    pub(super) end: Duration,
    pub(super) minority: Vec<usize>,
    /// The leader was neither part of the minority nor restarted.
    pub(super) spares_leader: bool,
}

pub(super) struct Nemesis {
    plan: Plan,
    random: Rng,
    /// Steps by their time and member.
    agenda: BTreeMap<(Duration, usize), Step>,
    pub(super) injections: Vec<Injection>,
    pub(super) minority_rounds: Vec<MinorityRound>,
    /// The times in which the membership may have changed.
    pub(super) reconfigurations: Vec<Range<Duration>>,
    /// The times in which a frozen topology has broken links.
    pub(super) frozen: Vec<Range<Duration>>,
    /// The times in which a burst was the only disturbance.
    pub(super) bursts: Vec<Range<Duration>>,
    /// The members that got a wrong tree, or may have copied one.
    pub(super) wrong_trees: Vec<Host>,
}

impl Nemesis {
    pub(super) fn new(plan: &Plan) -> Self {
        Nemesis {
            plan: plan.clone(),
            random: random::for_part(plan.seed, 1),
            agenda: BTreeMap::new(),
            injections: Vec::new(),
            minority_rounds: Vec::new(),
            reconfigurations: Vec::new(),
            frozen: Vec::new(),
            bursts: Vec::new(),
            wrong_trees: Vec::new(),
        }
    }

    /// Runs all rounds. Fails if the ensemble does not recover.
    pub(super) fn run(&mut self, ensemble: &mut Ensemble, workload: &Workload) -> Outcome {
        for _ in 0..self.plan.rounds {
            let leader = self.wait_for_calm(ensemble)?;
            if self.plan.voters >= 2 && self.random.chance(30) {
                self.run_leader_loss_round(ensemble, workload)?;
            } else if self.plan.voters >= 3 && self.random.bool() {
                self.run_minority_round(ensemble, leader)?;
            } else {
                self.run_free_round(ensemble, leader)?;
            }
            ensemble.wait_until_all_serve()?;

            if self.random.chance(10) {
                self.run_memory_round(ensemble)?;
            }
            if self.plan.can_replace_wrong_tree() && self.random.chance(25) {
                self.run_wrong_tree_round(ensemble)?;
            }
            if self.plan.allows_bursts() && self.random.chance(10) {
                self.run_burst_round(ensemble)?;
            }
        }
        Ok(())
    }

    fn run_burst_round(&mut self, ensemble: &mut Ensemble) -> Outcome {
        self.wait_for_calm(ensemble)?;
        let start = now();
        burst::send_over_slow_links(&self.plan, ensemble, &mut self.random)?;
        self.bursts.push(start..now());
        self.end_faults(ensemble);
        Ok(())
    }

    /// The refusal must also outlast the leader that began it.
    fn run_memory_round(&mut self, ensemble: &mut Ensemble) -> Outcome {
        let leader = self.wait_for_calm(ensemble)?;
        let shortage = memory_shortage::begin(ensemble, self.random.usize(..self.plan.voters))?;

        if self.random.bool() {
            sleep(self.ticks(0, 2));
            self.inject(ensemble, leader, Fault::Kill)?;
            ensemble.members[leader].ensure_running();
            self.wait_for_calm(ensemble)?;
        }

        let asked = self.random.usize(..ensemble.members.len());
        shortage.check_and_end(&self.plan, ensemble, asked)
    }

    /// The leader is spared. It could pass its tree on to a quorum, and then no member is replaced.
    fn run_wrong_tree_round(&mut self, ensemble: &mut Ensemble) -> Outcome {
        let leader = self.wait_for_calm(ensemble)?;
        let mut candidates: Vec<_> = (0..ensemble.members.len()).collect();
        candidates.retain(|member| *member != leader && Some(*member) != self.plan.fragile);
        let member = self.random.pick(&candidates);

        // A copy of the leader's tree can't confirm it. Without a quorum of others, no member is replaced.
        let is_copy = |voter| timeline::is_copy_of(ensemble.members[leader].host, voter + 1);
        let confirming = (0..self.plan.voters).filter(|voter| *voter != member && !is_copy(*voter));
        if confirming.count() <= self.plan.voters / 2 {
            return Ok(());
        }

        self.inject(ensemble, member, Fault::Kill)?;
        wrong_tree::start_with_wrong_tree(&self.plan, ensemble, member)?;
        let mut affected = vec![member];
        if self.plan.has_observer_masters && member < self.plan.voters {
            // A follower can send its tree to an observer before anybody knows that it is wrong.
            affected.extend(self.plan.voters..ensemble.members.len());
        }
        for member in affected {
            self.wrong_trees.push(ensemble.members[member].host);
            wrong_tree::wait_for_right_tree(ensemble, member)?;
        }
        ensemble.wait_until_all_serve().map(drop)
    }

    /// Waits until the last faults have no more effects. Returns the leader.
    fn wait_for_calm(&mut self, ensemble: &Ensemble) -> Outcome<usize> {
        // The clients reconnect, and TCP repeats its last lost packets.
        sleep(self.plan.sync_timeout() + self.ticks(2, 4));
        ensemble.wait_until_all_serve()
    }

    fn ticks(&mut self, min: u32, max: u32) -> Duration {
        self.plan.tick * self.random.u32(1_000 * min..=1_000 * max) / 1_000
    }

    fn run_minority_round(&mut self, ensemble: &mut Ensemble, leader: usize) -> Outcome {
        let mut minority: Vec<_> = (0..self.plan.voters).collect();
        self.random.shuffle(&mut minority);
        if self.random.chance(20) {
            minority.sort_by_key(|member| *member != leader);
        }
        minority.truncate((self.plan.voters - 1) / 2);
        minority
            .extend((self.plan.voters..ensemble.members.len()).filter(|_| self.random.chance(30)));
        let names: Vec<_> =
            minority.iter().map(|member| ensemble.members[*member].host.name()).collect();
        timeline::record(format_args!(
            "ROUND with faults of {names:?}; member{} leads",
            leader + 1
        ));

        let (start, end) = (now(), now() + self.ticks(15, 30));
        for &member in minority.iter().cycle().take(minority.len() + self.random.usize(..2)) {
            let at = start + self.ticks(0, 4);
            let fault = self.random.pick(&self.plan.faults);
            self.plan_fault(fault, member, at, end);
        }
        // A faulty member must not spoil an election either.
        let restarts_leader = !minority.contains(&leader) && self.random.bool();
        if restarts_leader {
            let at = start + self.ticks(2, 8);
            self.agenda.insert((at, leader), Step::RestartLeader);
        }
        self.follow_agenda(ensemble, end)?;
        let spares_leader = !minority.contains(&leader) && !restarts_leader;
        self.minority_rounds.push(MinorityRound { start, end: now(), minority, spares_leader });
        self.repair_all(ensemble);
        Ok(())
    }

    fn run_free_round(&mut self, ensemble: &mut Ensemble, leader: usize) -> Outcome {
        timeline::record(format_args!(
            "ROUND with faults of any member; member{} leads",
            leader + 1
        ));
        let (count, start) = (ensemble.members.len(), now());
        let end = start + self.ticks(3, 25);
        let mut reconfigurer =
            self.plan.has_reconfigs.then(|| Reconfigurer::new(self.random.u64(..)));
        while now() < end {
            if let Some(reconfigurer) = &mut reconfigurer
                && self.random.chance(70)
            {
                timeline::record("a reconfig is sent");
                reconfigurer.send(ensemble);
            } else if self.random.chance(70) {
                sleep(self.plan.workload.until_burst());
            }
            let longest_us = self.random.pick(&[500, 5_000, 50_000]);
            let at = now() + Duration::from_micros(self.random.u64(..longest_us));
            let leader = self.random.chance(40).then(|| ensemble.current_leader()).flatten();
            let member = leader.unwrap_or_else(|| self.random.usize(..count));
            match (self.random.pick(&self.plan.faults), self.plan.fragile) {
                (Fault::Damage, Some(fragile)) => self.plan_fault(Fault::Damage, fragile, at, end),
                (fault, _) if self.random.chance(10) => {
                    self.agenda
                        .extend((0..count).map(|member| ((at, member), Step::Inject(fault))));
                }
                (fault, _) => self.plan_fault(fault, member, at, end),
            }
            let next = at + self.ticks(0, 6);
            self.follow_agenda(ensemble, next)?;
            reconfigurer.iter_mut().for_each(Reconfigurer::receive);
        }
        // After a reconfig, the voters are not known.
        if self.plan.voters >= 3 && reconfigurer.is_none() && self.random.bool() {
            self.freeze_topology(ensemble)?;
        }
        self.repair_all(ensemble);
        if let Some(reconfigurer) = reconfigurer {
            ensemble.wait_for(|| ensemble.current_leader().ok_or("no member leads".to_owned()))?;
            let succeeded = reconfigurer.restore(ensemble)?.succeeded;
            coverage::add(Feature::Reconfig, succeeded as usize);
            self.reconfigurations.push(start..now());
        }
        Ok(())
    }

    fn freeze_topology(&mut self, ensemble: &mut Ensemble) -> Outcome {
        self.end_faults(ensemble);
        let voters = self.plan.voters;
        let count = self.random.usize(..=(voters - 1) / 2);
        let down: BTreeSet<_> = (0..count).map(|_| self.random.usize(..voters)).collect();
        for member in &down {
            let fault = self.random.pick(&[Fault::Kill, Fault::CutPower]);
            self.inject(ensemble, *member, fault)?;
        }
        let start = now();
        frozen_topology::freeze_and_check(&self.plan, ensemble, down, &mut self.random)?;
        self.frozen.push(start..now());
        Ok(())
    }

    /// Short faults hit requests in flight. Further ones follow while members hold their connections.
    fn run_leader_loss_round(&mut self, ensemble: &mut Ensemble, workload: &Workload) -> Outcome {
        timeline::record("ROUND in which members lose their leader");
        let count = ensemble.members.len();
        for _ in 0..self.random.u32(2..=4) {
            let mut member = match ensemble.current_leader() {
                Some(leader) if self.random.chance(70) => leader,
                _ => self.random.usize(..count),
            };
            sleep(self.plan.workload.until_burst());
            workload.request_pipelines();
            let mut at = now();
            let (mut delay_us, mut end) = (0..8_000, at);
            for _ in 0..self.random.pick(&[1, 1, 2, 3]) {
                at += Duration::from_micros(self.random.u64(delay_us));
                let fault = self.random.pick(&Fault::OF_LEADER_LOSS);
                let repaired_at = at + Duration::from_millis(self.random.u64(200..=5_000));
                self.agenda.insert((at, member), Step::Inject(fault));
                self.agenda.insert((repaired_at, member), Step::Repair);
                (member, end) = (self.random.usize(..count), end.max(repaired_at));
                delay_us = 0..self.random.pick(&[30_000, 300_000, 2_000_000]);
            }
            end += self.ticks(0, 2);
            self.follow_agenda(ensemble, end)?;
        }
        self.repair_all(ensemble);
        Ok(())
    }

    /// Adds a fault to the agenda: once or repeatedly before `end`, with or without a repair.
    fn plan_fault(&mut self, fault: Fault, member: usize, mut at: Duration, end: Duration) {
        let length = if self.random.bool() { self.ticks(0, 1) / 4 } else { self.ticks(0, 8) };
        let (is_repaired, recurs) = (self.random.chance(60), self.random.chance(40));
        let period = length + self.ticks(1, 6);
        loop {
            self.agenda.insert((at, member), Step::Inject(fault));
            self.agenda.extend(is_repaired.then_some(((at + length, member), Step::Repair)));
            at += period;
            if !is_repaired || !recurs || at >= end {
                return;
            }
        }
    }

    fn follow_agenda(&mut self, ensemble: &mut Ensemble, until: Duration) -> Outcome {
        while let Some(first) = self.agenda.first_entry().filter(|first| first.key().0 <= until) {
            let ((at, member), step) = first.remove_entry();
            sleep(at.saturating_sub(now()));
            match step {
                Step::Inject(fault) => self.inject(ensemble, member, fault)?,
                Step::Repair => self.repair(ensemble, member),
                Step::RestartLeader => {
                    self.inject(ensemble, member, Fault::Kill)?;
                    ensemble.members[member].ensure_running();
                }
            }
        }
        sleep(until.saturating_sub(now()));
        Ok(())
    }

    fn repair(&mut self, ensemble: &mut Ensemble, member: usize) {
        repair(ensemble, member);
        for injection in self.injections.iter_mut().filter(|injection| injection.member == member) {
            injection.repaired_at = injection.repaired_at.min(now());
        }
    }

    fn end_faults(&mut self, ensemble: &mut Ensemble) {
        self.agenda.clear();
        (0..ensemble.members.len()).for_each(|member| self.repair(ensemble, member));
    }

    fn repair_all(&mut self, ensemble: &mut Ensemble) {
        self.end_faults(ensemble);
        // A member that was told to stop, or whose disk has failed, may end only now.
        sleep(Duration::from_secs(5));
        for member in &mut ensemble.members {
            member.may_fail.store(false, Relaxed);
            member.ensure_running();
        }
    }

    fn inject(&mut self, ensemble: &mut Ensemble, index: usize, mut fault: Fault) -> Outcome {
        if fault == Fault::Damage && self.plan.fragile != Some(index) {
            fault = Fault::Kill;
        }
        let leader = ensemble.current_leader();
        coverage::count_fault(fault);
        let (delay, random) = (self.ticks(0, 1), &mut self.random);
        let mut others: Vec<_> = ensemble.members.iter().map(|member| member.host).collect();
        let host = others.remove(index);
        if fault == Fault::CutLink || (fault == Fault::ResetConnections && random.bool()) {
            random.shuffle(&mut others);
            others.truncate(1);
        }
        let member = &mut ensemble.members[index];
        let (blocked, mut disk) = (Link::CUT, None);
        let each = |change: &dyn Fn(Host)| others.iter().copied().for_each(change);
        let mut change_disk = |change: &dyn Fn(&mut DiskFaults)| {
            host.change_disk(|faults| {
                change(faults);
                disk = Some(*faults);
            });
        };
        let number = random.u32(..);
        let one_of = |values: &[u32]| values[number as usize % values.len()];
        let port = (fault == Fault::BlockPort).then(|| random.pick(&[ELECTION_PORT, QUORUM_PORT]));
        let packet_delay = delay / 2;
        self.injections.push(Injection {
            at: now(),
            repaired_at: Duration::MAX,
            member: index,
            fault,
            leader,
            port,
        });
        match fault {
            Fault::Kill | Fault::Damage => member.process.kill(),
            Fault::Terminate => member.terminate(),
            Fault::HandOver => member.request_hand_over(),
            Fault::Pause => {
                member.process.pause();
                member.is_paused = true;
            }
            Fault::CutPower => host.cut_power(),
            Fault::CrashWhileWriting => {
                let crash = (
                    random.u32(..one_of(&[4, 20, 100])),
                    random.pick(&[Crash::Process, Crash::Power]),
                );
                change_disk(&|faults| faults.crash_after = Some(crash));
                // Most operations other than appends are part of a start.
                if random.bool() {
                    member.process.kill();
                    member.ensure_running();
                }
            }
            Fault::SlowDisk => change_disk(&|faults| faults.delay = delay),
            Fault::HangDisk => {
                let access = random.pick(&[Access::Sync, Access::Write, Access::Read]);
                change_disk(&|faults| faults.hang = Some(access));
            }
            Fault::FullDisk => {
                change_disk(&|disk| disk.free_bytes = Some(one_of(&[0, 8 << 10, 256 << 10]).into()))
            }
            Fault::FailDisk => {
                member.may_fail.store(true, Relaxed);
                let access = random.pick(&[Access::Sync, Access::Write]);
                change_disk(&|faults| faults.fails = Some(access));
            }
            Fault::Isolate | Fault::CutLink => each(&|other| set_links(host, other, blocked)),
            Fault::BlockFrom => each(&|other| host.set_link(other, blocked)),
            Fault::BlockTo => each(&|other| other.set_link(host, blocked)),
            Fault::BlockPort => each(&|other| set_links(host, other, Link { port, ..blocked })),
            Fault::DelayPackets => {
                each(&|other| set_links(host, other, Link { delay: packet_delay, ..Link::HEALTHY }))
            }
            Fault::RefuseConnections => {
                each(&|other| host.set_link(other, Link { is_refused: true, ..Link::HEALTHY }))
            }
            Fault::LosePackets => {
                let lossy = Link { loss_percent: one_of(&[5, 20, 40]) as u8, ..Link::HEALTHY };
                each(&|other| set_links(host, other, lossy));
            }
            Fault::ResetConnections if random.bool() => {
                each(&|other| host.reset_connections_to(other))
            }
            Fault::ResetConnections => each(&|other| other.reset_connections_to(host)),
            Fault::IsolateFromClients => set_links(host, ensemble.clients, blocked),
        }
        let detail = match (disk, others.as_slice()) {
            (Some(disk), _) => format!(": {disk:?}"),
            (None, [other]) => format!(" and {}", other.name()),
            (None, _) => port.map(|port| format!(": {port}")).unwrap_or_default(),
        };
        timeline::record(format_args!("FAULT {fault:?} of {}{detail}", host.name()));
        if fault == Fault::Damage { self.damage(host) } else { Ok(()) }
    }

    fn damage(&mut self, host: Host) -> Outcome {
        host.change_disk(|faults| *faults = DiskFaults::default());
        let (log_dir, mut random) = (self.plan.log_dir(), self.random.fork());
        host.sync();
        host.call(move || damage(log_dir, &mut random)).transpose().context("damage a file")?;
        host.sync();
        Ok(())
    }
}

pub(super) fn repair(ensemble: &mut Ensemble, member: usize) {
    let host = ensemble.members[member].host;
    timeline::record(format_args!("REPAIR {}", host.name()));
    for other in ensemble.members.iter().map(|peer| peer.host).chain([ensemble.clients]) {
        set_links(host, other, Link::HEALTHY);
    }
    host.change_disk(|faults| *faults = DiskFaults::default());
    ensemble.members[member].ensure_running();
}

fn set_links(one: Host, other: Host, link: Link) {
    one.set_link(other, link);
    other.set_link(one, link);
}
