//! The mode for liveness: some members stay down and some links stay broken, for longer than any timeout.
//! If a connected majority is left, it must serve, and the other members must not disturb it.

use super::coverage::{self, Feature};
use super::ensemble::{ELECTION_PORT, Ensemble, QUORUM_PORT};
use super::plan::{DATA_DIR, Plan};
use super::{promises, timeline};
use harness::random::{Rng, RngExt as _};
use harness::wire::{code, op};
use harness::{Client, Connect, Context as _, Outcome};
use histories::reconfigurer::Members as _;
use simulated_linux::{Link, now};
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::thread::sleep;
use std::time::Duration;

/// The first half allows for a fail-over, and the second one must have a single leader.
const LENGTH: Duration = Duration::from_secs(24);
const PROBE_INTERVAL: Duration = Duration::from_millis(200);

/// What is broken.
#[derive(Debug)]
struct Topology {
    down: BTreeSet<usize>,
    /// Pairs of members between which some packets don't pass. The smaller index comes first.
    broken: BTreeSet<(usize, usize)>,
    /// Members with a link that carries votes, but drops the packets of the quorum port.
    half_connected: BTreeSet<usize>,
}

/// Call it when the voters that are `down` have the only faults. The caller repairs the topology afterwards.
pub(super) fn freeze_and_check(
    plan: &Plan,
    ensemble: &mut Ensemble,
    down: BTreeSet<usize>,
    random: &mut Rng,
) -> Outcome {
    let topology = Topology::freeze(plan, ensemble, down, random);
    let (start, mut served_at) = (now(), now());
    let mut late_epochs = BTreeSet::new();

    while now() < start + LENGTH {
        // A member that was told to stop, or whose disk has failed, may end only now.
        for (index, member) in ensemble.members.iter_mut().enumerate() {
            if !topology.down.contains(&index) && !member.process.is_running() {
                member.ensure_running();
                served_at = now();
            }
        }

        if let Some(epoch) = write(ensemble) {
            served_at = now();
            if served_at > start + LENGTH / 2 {
                late_epochs.insert(epoch);
            }
        } else if now() > served_at + topology.fail_over_bound() {
            return match topology.find_connected_majority(plan, ensemble)? {
                Some(majority) => Err(format!(
                    "no write succeeded from {served_at:?} to {:?}, although the members {:?} were a \
                     connected majority",
                    now(),
                    Vec::from_iter(majority.iter().map(|index| index + 1)),
                )),
                None => Ok(()),
            };
        }
        sleep(PROBE_INTERVAL);
    }

    coverage::count(Feature::ServedInFrozenTopology);
    if late_epochs.len() > 1 {
        return Err(format!(
            "nothing changed after {start:?}, but the epochs {late_epochs:?} had leaders"
        ));
    }
    Ok(())
}

/// Opens and closes a session at a leader. Returns the epoch of the second transaction.
fn write(ensemble: &Ensemble) -> Option<i64> {
    ensemble.leaders().into_iter().find_map(|leader| {
        let address = ensemble.members[leader].address();
        let limit = promises::UNDISTURBED_WRITE;
        let mut client = Client::connect_timeout(address, &Connect::default(), limit).ok()?;
        // The end of a local session needs no quorum.
        client.create("/", b"", 0).ok()?;
        let reply = client.ask(op::CLOSE_SESSION, &[]).ok()?;
        (reply.error == code::OK).then_some(reply.zxid >> 32)
    })
}

impl Topology {
    fn freeze(plan: &Plan, ensemble: &Ensemble, down: BTreeSet<usize>, random: &mut Rng) -> Self {
        let mut topology =
            Topology { down, broken: BTreeSet::new(), half_connected: BTreeSet::new() };
        // The leader's links are the most interesting ones.
        let leader = ensemble.current_leader();
        let broken_percent = random.pick(&[10, 25, 40]);
        for second in 0..plan.voters {
            for first in 0..second {
                let has_leader = leader == Some(first) || leader == Some(second);
                if random.chance(if has_leader { 50 } else { broken_percent }) {
                    topology.broken.insert((first, second));
                    let link = break_link(ensemble, [first, second], random);
                    if link.port == Some(QUORUM_PORT) && !link.is_refused {
                        topology.half_connected.extend([first, second]);
                    }
                }
            }
        }
        topology
    }

    fn fail_over_bound(&self) -> Duration {
        let candidates = self.half_connected.difference(&self.down);
        promises::FAIL_OVER + candidates.map(|_| promises::FUTILE_ELECTION).sum::<Duration>()
    }

    /// A voter and those that it reaches, without newer histories, if they are a majority.
    fn find_connected_majority(
        &self,
        plan: &Plan,
        ensemble: &Ensemble,
    ) -> Outcome<Option<Vec<usize>>> {
        let mut histories = Vec::new();
        for voter in 0..plan.voters {
            // With damaged files, it votes only after a leader has synchronised it.
            if !self.down.contains(&voter) && plan.fragile != Some(voter) {
                histories.push((voter, read_history(plan, ensemble, voter)?));
            }
        }

        for (candidate, its_history) in &histories {
            let supports = |(voter, history): &&(usize, (i64, i64))| {
                let pair = (*voter.min(candidate), *voter.max(candidate));
                history <= its_history && !self.broken.contains(&pair)
            };
            let supporters: Vec<_> = histories.iter().filter(supports).collect();
            if supporters.len() > plan.voters / 2 {
                return Ok(Some(supporters.iter().map(|(voter, _)| *voter).collect()));
            }
        }
        Ok(None)
    }
}

fn break_link(ensemble: &Ensemble, mut pair: [usize; 2], random: &mut Rng) -> Link {
    random.shuffle(&mut pair);
    let [one, other] = pair.map(|index| ensemble.members[index].host);
    let port = random.pick(&[None, None, None, None, Some(QUORUM_PORT), Some(ELECTION_PORT)]);
    let link = if random.chance(20) {
        Link { is_refused: true, port, ..Link::HEALTHY }
    } else {
        Link { port, ..Link::CUT }
    };

    let is_mutual = random.chance(70);
    one.set_link(other, link);
    if is_mutual {
        other.set_link(one, link);
    }
    let arrow = if is_mutual { "<->" } else { "->" };
    timeline::record(format_args!("FROZEN: {} {arrow} {}: {link:?}", one.name(), other.name()));
    link
}

/// The epoch and the last zxid on a member's disk.
fn read_history(plan: &Plan, ensemble: &Ensemble, member: usize) -> Outcome<(i64, i64)> {
    let (host, log_dir) = (ensemble.members[member].host, plan.log_dir());
    let read = host.call(move || -> Outcome<(i64, i64)> {
        let data_dir = Path::new(DATA_DIR);
        let database = zk_storage::inspect(data_dir, Path::new(log_dir)).context("read the log")?;
        let zxid = database.map_or(0, |database| database.last_processed().0);

        let text = fs::read_to_string(data_dir.join("version-2/currentEpoch"));
        let text = text.context("read the epoch")?;
        let epoch: i64 =
            text.lines().next().unwrap_or_default().parse().context("parse the epoch")?;
        Ok((epoch.max(zxid >> 32), zxid))
    });
    read.ok_or("the disk's reader has crashed")?.context(host.name())
}
