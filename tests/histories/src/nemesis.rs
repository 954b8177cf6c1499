//! Injects faults in a random order. Every kind occurs once before any occurs again, so that runs
//! of any length have many kinds.

use crate::ensemble::{Ensemble, HUNG};
use crate::network::{CLIENTS, Partition};
use crate::reconfigurer::{ReconfigCounts, Reconfigurer};
use crate::workload::Workload;
use harness::random::{self, Rng, RngExt as _};
use harness::{Outcome, Server};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use std::{fs, io};

/// Recoveries that take at least this long are printed.
const SLOW_RECOVERY: Duration = Duration::from_secs(3);
/// How long each fsync of a slow disk takes.
const SLOW_FSYNC: Duration = Duration::from_millis(200);

/// A kind of fault. Members are killed with SIGKILL and paused with SIGSTOP. A majority is as many
/// members as leave the others without a quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[allow(missing_docs)]
pub enum Fault {
    KillLeader,
    KillMember,
    KillMajority,
    KillAll,
    /// Kills a member, which restarts with a slow disk.
    SlowDisk,
    /// No fsync of a running member ends during the fault.
    StallDisk,
    /// The same for the leader.
    StallLeaderDisk,
    /// Kills a member and flips a bit in its newest log file.
    DamageLog,
    /// Kills a member and zeroes a sector of any of its log files.
    ZeroSector,
    /// Kills and starts a member several times.
    KeepRestarting,
    /// Sends SIGTERM.
    TerminateLeader,
    PauseLeader,
    PauseMember,
    PauseMajority,
    /// Drops the packets between the leader and the other members, in both directions.
    IsolateLeader,
    /// Drops the packets from the leader to the other members.
    BlockFromLeader,
    /// Drops the packets from the other members to the leader.
    BlockToLeader,
    BlockFromMember,
    BlockToMember,
    /// Drops the packets between all members.
    IsolateAll,
    /// Drops the packets between two halves.
    SplitInHalves,
    /// The same, but one member reaches both halves.
    Bridge,
    /// Drops the packets between a member and the clients.
    IsolateFromClients,
    /// Drops a share of all packets to members.
    LosePackets,
    /// Resets the connections between a member and the others on one side. The other side receives
    /// nothing.
    ResetOneSide,
}

const ALL: &[Fault] = &[
    Fault::KillLeader,
    Fault::KillMember,
    Fault::KillMajority,
    Fault::KillAll,
    Fault::SlowDisk,
    Fault::StallDisk,
    Fault::StallLeaderDisk,
    Fault::DamageLog,
    Fault::ZeroSector,
    Fault::KeepRestarting,
    Fault::TerminateLeader,
    Fault::PauseLeader,
    Fault::PauseMember,
    Fault::PauseMajority,
    Fault::IsolateLeader,
    Fault::BlockFromLeader,
    Fault::BlockToLeader,
    Fault::BlockFromMember,
    Fault::BlockToMember,
    Fault::SplitInHalves,
    Fault::IsolateAll,
    Fault::Bridge,
    Fault::IsolateFromClients,
    Fault::LosePackets,
    Fault::ResetOneSide,
];

/// What the nemesis did.
#[derive(Clone, Debug, Default)]
pub struct Summary {
    /// The number of faults of each kind.
    pub faults: BTreeMap<Fault, u32>,
    /// The longest time from the end of a fault to the next acknowledged write.
    pub slowest_recovery: Duration,
    /// The outcomes of the reconfigs, if there were any.
    pub reconfigs: Option<ReconfigCounts>,
}

/// Injects faults into an ensemble.
#[derive(Debug)]
pub struct Nemesis {
    random: Rng,
    /// The next faults, the last one first.
    queue: Vec<Fault>,
    partition: Partition,
    loss_percent: u8,
    /// The members whose disks are stalled.
    stalled: Vec<usize>,
    summary: Summary,
    reconfigurer: Option<Reconfigurer>,
}

impl Nemesis {
    /// A nemesis that `seed` determines. With `reconfigs` it changes the membership, too.
    pub fn new(seed: u64, reconfigs: bool) -> Self {
        Nemesis {
            random: random::for_part(seed, 1),
            // Every run, however short, has a damaged log and a slow disk.
            queue: vec![Fault::SlowDisk, Fault::ZeroSector, Fault::DamageLog],
            partition: Partition::new(),
            loss_percent: 0,
            stalled: Vec::new(),
            summary: Summary::default(),
            reconfigurer: reconfigs.then(|| Reconfigurer::new(seed)),
        }
    }

    /// Injects faults for `length`, and ends them all. Fails if the ensemble does not recover, or
    /// if a member ends by itself.
    pub fn run(
        mut self,
        ensemble: &mut Ensemble,
        workload: &Workload,
        length: Duration,
    ) -> Outcome<Summary> {
        let end = Instant::now() + length;
        while Instant::now() < end {
            speed_up_disks(ensemble)?;
            self.send_reconfig(ensemble);
            let mut faults = Vec::new();
            let count = if self.random.chance(25) { 2 } else { 1 };
            for _ in 0..count {
                let fault = self.next_fault(ensemble);
                faults.push(fault);
                workload.request_pipelines();
                self.inject(fault, ensemble).map_err(|error| format!("{fault:?}: {error}"))?;
                *self.summary.faults.entry(fault).or_default() += 1;
                let longest_ms = if self.random.chance(10) { 5_000 } else { 2_000 };
                self.sleep(150, longest_ms);
            }
            self.partition.clear();
            self.loss_percent = 0;
            ensemble.network.heal()?;
            for member in self.stalled.drain(..) {
                ensemble.set_disk_delay(member, Duration::ZERO)?;
            }
            let recovery = ensemble
                .start_all()
                .and_then(|()| workload.wait_for_write())
                .map_err(|error| format!("after {faults:?}: {error}"))?;
            self.summary.slowest_recovery = self.summary.slowest_recovery.max(recovery);
            if recovery >= SLOW_RECOVERY {
                println!("the next write after {faults:?} took {recovery:.1?}");
            }
            if let Some(reconfigurer) = &mut self.reconfigurer {
                reconfigurer.receive();
            }
            self.sleep(0, 900);
        }
        speed_up_disks(ensemble)?;
        if let Some(reconfigurer) = self.reconfigurer.take() {
            self.summary.reconfigs = Some(reconfigurer.restore(ensemble)?);
        }
        Ok(self.summary)
    }

    /// Sends a reconfig, and waits so that the next fault hits it before it is proposed, while it
    /// is proposed, or after it is committed.
    fn send_reconfig(&mut self, ensemble: &Ensemble) {
        if let Some(reconfigurer) = &mut self.reconfigurer
            && self.random.chance(80)
        {
            reconfigurer.send(ensemble);
            let delay_ms = self.random.pick(&[0, 5, 30, 300]);
            std::thread::sleep(Duration::from_millis(delay_ms));
        }
    }

    fn next_fault(&mut self, ensemble: &Ensemble) -> Fault {
        if self.queue.is_empty() {
            self.queue = ALL.to_vec();
            self.random.shuffle(&mut self.queue);
        }
        let fault = self.queue.pop().unwrap_or(Fault::KillMember);
        // A damaged log can lose committed transactions, so all other members must have them.
        let may_damage = || {
            let mut members = 0..ensemble.members.len();
            self.reconfigurer.is_none()
                && members.all(|member| {
                    !ensemble.members[member].is_java() && ensemble.mode(member).is_some()
                })
        };
        let damages = |fault| matches!(fault, Fault::DamageLog | Fault::ZeroSector);
        if !damages(fault) || may_damage() {
            return fault;
        }
        // Otherwise it changes places with a later fault.
        let later = self.queue.iter_mut().rfind(|later| !damages(**later));
        later.map_or(Fault::KillMember, |later| std::mem::replace(later, fault))
    }

    fn sleep(&mut self, min_ms: u64, max_ms: u64) {
        std::thread::sleep(Duration::from_millis(self.random.u64(min_ms..=max_ms)));
    }

    fn inject(&mut self, fault: Fault, ensemble: &mut Ensemble) -> Outcome {
        let running = ensemble.running();
        if running.is_empty() {
            return Ok(());
        }
        let leader = match fault {
            Fault::KillLeader
            | Fault::TerminateLeader
            | Fault::StallLeaderDisk
            | Fault::PauseLeader
            | Fault::IsolateLeader
            | Fault::BlockFromLeader
            | Fault::BlockToLeader => ensemble.current_leader(),
            _ => None,
        };
        let member = leader.unwrap_or_else(|| self.random.pick(&running));
        match fault {
            Fault::KillLeader | Fault::KillMember => ensemble.members[member].kill(),
            Fault::KillMajority => {
                for member in self.pick_majority(ensemble) {
                    ensemble.members[member].kill();
                }
            }
            Fault::KillAll => ensemble.members.iter_mut().for_each(Server::kill),
            Fault::SlowDisk => {
                ensemble.members[member].kill();
                ensemble.set_disk_delay(member, SLOW_FSYNC)?;
            }
            Fault::StallDisk | Fault::StallLeaderDisk => {
                self.stalled.push(member);
                ensemble.set_disk_delay(member, HUNG)?;
            }
            Fault::DamageLog | Fault::ZeroSector => {
                ensemble.zeroed.extend((fault == Fault::ZeroSector).then_some(member));
                let member = &mut ensemble.members[member];
                member.kill();
                let damage = if fault == Fault::DamageLog { flip_bit } else { zero_sector };
                damage(&member.dir, &mut self.random)
                    .map_err(|error| format!("can't damage the log of {member}: {error}"))?;
            }
            Fault::KeepRestarting => {
                for _ in 0..self.random.usize(3..=6) {
                    ensemble.members[member].kill();
                    ensemble.start_member(member)?;
                    self.sleep(100, 1_000);
                }
            }
            Fault::ResetOneSide => {
                let is_own_side = self.random.chance(50);
                let pairs =
                    ensemble.partition(|from, to| member == if is_own_side { from } else { to });
                ensemble.network.reset_one_side(&pairs)?;
            }
            // Without a leader, the member may be starting, and have no signal handler yet.
            Fault::TerminateLeader if leader.is_none() => ensemble.members[member].kill(),
            Fault::TerminateLeader => ensemble.members[member].stop()?,
            Fault::PauseLeader | Fault::PauseMember => ensemble.pause(member)?,
            Fault::PauseMajority => {
                for member in self.pick_majority(ensemble) {
                    ensemble.pause(member)?;
                }
            }
            _ => {
                if fault == Fault::LosePackets {
                    self.loss_percent = self.random.pick(&[5, 20, 40]);
                }
                let partition = self.partition(fault, member, ensemble);
                self.partition.extend(partition);
                ensemble.network.set_faults(&self.partition, self.loss_percent)?;
            }
        }
        Ok(())
    }

    /// The packets that a fault of the network drops.
    fn partition(&mut self, fault: Fault, member: usize, ensemble: &Ensemble) -> Partition {
        let count = ensemble.members.len();
        match fault {
            Fault::IsolateLeader => ensemble.partition(|from, to| from == member || to == member),
            Fault::BlockFromLeader | Fault::BlockFromMember => {
                ensemble.partition(|from, _| from == member)
            }
            Fault::BlockToLeader | Fault::BlockToMember => ensemble.partition(|_, to| to == member),
            Fault::IsolateAll => ensemble.partition(|_, _| true),
            Fault::SplitInHalves => {
                let rotation = self.random.usize(..count);
                let is_first_half = |index: usize| (index + rotation) % count < count / 2;
                ensemble.partition(|from, to| is_first_half(from) != is_first_half(to))
            }
            Fault::Bridge => {
                let is_first_half = |index: usize| (index + count - member) % count <= count / 2;
                ensemble.partition(|from, to| {
                    from != member && to != member && is_first_half(from) != is_first_half(to)
                })
            }
            Fault::IsolateFromClients => {
                let host = ensemble.network.host(member);
                Partition::from([(host, CLIENTS), (CLIENTS, host)])
            }
            _ => Partition::new(),
        }
    }

    /// Picks so many of the running members that the others are no quorum.
    fn pick_majority(&mut self, ensemble: &Ensemble) -> Vec<usize> {
        let mut running = ensemble.running();
        while running.len() > ensemble.members.len().div_ceil(2) {
            running.swap_remove(self.random.usize(..running.len()));
        }
        running
    }
}

fn speed_up_disks(ensemble: &Ensemble) -> Outcome {
    (0..ensemble.members.len())
        .try_for_each(|member| ensemble.set_disk_delay(member, Duration::ZERO))
}

/// A member's log files, oldest first.
pub fn list_logs(member: &Path) -> io::Result<Vec<PathBuf>> {
    let mut logs = fs::read_dir(member.join("data/version-2"))?
        .filter_map(|file| Some(file.ok()?.path()))
        .filter(|path| path.file_stem().is_some_and(|stem| stem == "log"))
        .collect::<Vec<_>>();
    // Their extensions are hexadecimal numbers without leading zeros.
    logs.sort_by_key(|path| (path.as_os_str().len(), path.clone()));
    Ok(logs)
}

/// Changes the part of a log file before the zeros at its end, if there is any.
fn edit_used_part(log: &Path, edit: impl FnOnce(&mut [u8])) -> io::Result<()> {
    let mut bytes = fs::read(log)?;
    if let Some(last) = bytes.iter().rposition(|byte| *byte != 0) {
        edit(&mut bytes[..=last]);
    }
    fs::write(log, bytes)
}

/// Flips a bit in a stopped member's newest log file.
fn flip_bit(member: &Path, random: &mut Rng) -> io::Result<()> {
    let position = random.usize(..);
    let Some(newest) = list_logs(member)?.pop() else {
        return Ok(());
    };
    edit_used_part(&newest, |used| used[position % used.len()] ^= 1 << (position % 8))
}

/// Zeroes a sector in one of a stopped member's log files. Half of the time it is the file's last
/// sector, whose loss looks like a torn write.
fn zero_sector(member: &Path, random: &mut Rng) -> io::Result<()> {
    const SECTOR_BYTES: usize = 512;
    let (file, position, is_last) = (random.usize(..), random.usize(..), random.chance(50));
    let logs = list_logs(member)?;
    let Some(log) = logs.get(file % logs.len().max(1)) else {
        return Ok(());
    };
    edit_used_part(log, |used| {
        let mut sectors = used.chunks_mut(SECTOR_BYTES);
        let from_end = if is_last { 0 } else { position % sectors.len() };
        if let Some(sector) = sectors.nth_back(from_end) {
            sector.fill(0);
        }
    })
}
