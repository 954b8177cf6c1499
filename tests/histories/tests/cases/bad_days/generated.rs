//! Days that follow from a seed. Consecutive seeds go through all pairs of conditions, and each round
//! draws other amounts. From the second round on, a day has a third condition.

use super::day::{Day, Observed, PAUSE, TICK};
use harness::Outcome;
use harness::random::{self, Rng, RngExt as _};
use histories::ensemble::Ensemble;
use histories::environment::Environment;
use histories::network::Partition;
use std::thread::sleep;
use std::time::{Duration, Instant};

/// From the start of the lasting conditions to the event and the burst.
const BEFORE_EVENT: Duration = Duration::from_secs(4);
/// Until the clients begin no more requests.
const AFTER_EVENT: Duration = Duration::from_secs(10);

/// Times are in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Condition {
    MemberDown,
    SlowLeader(u64),
    /// The follower that no other condition takes away.
    SlowFollower(u64),
    /// The round trip between members.
    Distance(u64),
    /// In percent of the packets to members.
    Loss(u8),
    /// In Mbit/s for each member.
    Bandwidth(u32),
    Event(Event),
    Load(Load),
}

/// A member that a quorum needs starts again at once.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Event {
    LeaderStops,
    LeaderDies,
    FollowerDies,
    LeaderPauses(u64),
    NetworkStops(u64),
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Load {
    /// A client's requests are so far apart.
    Quiet(u64),
    /// So many more clients each send one write of 600 kB.
    LargeWrites(usize),
    /// So many more clients each send 500 writes of 100 bytes at once.
    ManyWrites(usize),
}

impl Condition {
    /// One of each kind.
    fn draw_all(rng: &mut Rng) -> [Condition; 14] {
        [
            Condition::MemberDown,
            Condition::SlowLeader(rng.u64(10..=35) * 100),
            Condition::SlowFollower(rng.u64(10..=35) * 100),
            Condition::Distance(rng.u64(2..=15) * 10),
            Condition::Loss(rng.u8(1..=10)),
            Condition::Bandwidth(rng.u32(5..=20) * 10),
            Condition::Event(Event::LeaderStops),
            Condition::Event(Event::LeaderDies),
            Condition::Event(Event::FollowerDies),
            Condition::Event(Event::LeaderPauses(rng.u64(5..=40) * 100)),
            Condition::Event(Event::NetworkStops(rng.u64(5..=40) * 100)),
            Condition::Load(Load::Quiet(rng.u64(30..=60) * 100)),
            Condition::Load(Load::LargeWrites(rng.usize(30..=80))),
            Condition::Load(Load::ManyWrites(rng.usize(10..=40))),
        ]
    }

    /// A day has one event and one load at most.
    fn goes_with(self, other: Condition) -> bool {
        std::mem::discriminant(&self) != std::mem::discriminant(&other)
    }
}

/// A day for three members.
pub(crate) struct GeneratedDay {
    seed: u64,
    conditions: Vec<Condition>,
}

impl GeneratedDay {
    pub(crate) fn new(seed: u64) -> Self {
        let mut rng = random::for_part(seed, 0);
        let all = Condition::draw_all(&mut rng);
        let pairs = (0..all.len())
            .flat_map(|index| all.into_iter().skip(index).map(move |other| [all[index], other]));
        let pairs = Vec::from_iter(pairs.filter(|[one, other]| one.goes_with(*other)));

        let mut conditions = pairs[seed as usize % pairs.len()].to_vec();
        if seed as usize >= pairs.len() {
            let fits = |third: &Condition| conditions.iter().all(|one| one.goes_with(*third));
            conditions.push(rng.pick(&Vec::from_iter(all.into_iter().filter(fits))));
        }
        GeneratedDay { seed, conditions }
    }

    /// Such as `day_0_MemberDown_SlowLeader_3000`.
    pub(crate) fn name(&self) -> String {
        let text = format!("day {} {:?}", self.seed, self.conditions);
        let words = text.split(|letter: char| !letter.is_alphanumeric());
        Vec::from_iter(words.filter(|word| !["", "Event", "Load"].contains(word))).join("_")
    }

    /// `server` is a letter of a layout.
    pub(super) fn observe(
        &self,
        environment: &Environment,
        server: &str,
    ) -> Outcome<(Observed, Day)> {
        let mut ensemble = Ensemble::start_with_tick(environment, &server.repeat(3), TICK)?;
        let mut pause = PAUSE;
        for condition in &self.conditions {
            match *condition {
                Condition::Distance(ms) => {
                    ensemble.restart_at_distance(Duration::from_millis(ms / 2))?
                }
                Condition::Load(Load::Quiet(ms)) => pause = Duration::from_millis(ms),
                _ => {}
            }
        }
        let mut day = Day::begin(ensemble, pause)?;
        let [stays, leaves] = day.followers()[..] else {
            return Err("there are not two followers".into());
        };
        let is_down = self.conditions.contains(&Condition::MemberDown);
        if is_down {
            day.ensemble.members[leaves].stop()?;
        }
        // Before anything is slow, because each session is a write.
        let burst = self.conditions.iter().find_map(|condition| match *condition {
            Condition::Load(Load::LargeWrites(clients)) => {
                Some((day.connect_many(clients), 1, 600_000))
            }
            Condition::Load(Load::ManyWrites(clients)) => {
                Some((day.connect_many(clients), 500, 100))
            }
            _ => None,
        });

        let (ensemble, mut loss) = (&day.ensemble, 0);
        for condition in &self.conditions {
            match *condition {
                Condition::SlowLeader(ms) => {
                    ensemble.set_disk_delay(day.leader, Duration::from_millis(ms))?
                }
                Condition::SlowFollower(ms) => {
                    ensemble.set_disk_delay(stays, Duration::from_millis(ms))?
                }
                Condition::Loss(percent) => loss = percent,
                Condition::Bandwidth(megabits) => ensemble.network.limit_bandwidth(megabits)?,
                _ => {}
            }
        }
        ensemble.network.set_faults(&Partition::new(), loss)?;
        sleep(BEFORE_EVENT);

        let started = Instant::now();
        if let Some((clients, count, bytes)) = burst {
            day.start_burst(clients, count, bytes);
        }
        for condition in &self.conditions {
            if let Condition::Event(event) = *condition {
                event.happen(&mut day, if is_down { stays } else { leaves }, loss)?;
            }
        }
        sleep(AFTER_EVENT.saturating_sub(started.elapsed()));
        Ok((day.end()?, day))
    }
}

impl Event {
    fn happen(self, day: &mut Day, follower: usize, loss: u8) -> Outcome {
        let (ensemble, leader) = (&mut day.ensemble, day.leader);
        let member = if self == Event::FollowerDies { follower } else { leader };
        match self {
            Event::LeaderStops => ensemble.members[member].stop()?,
            Event::LeaderDies | Event::FollowerDies => ensemble.members[member].kill(),
            Event::LeaderPauses(ms) => {
                ensemble.members[member].pause()?;
                sleep(Duration::from_millis(ms));
                ensemble.members[member].resume()?;
            }
            Event::NetworkStops(ms) => {
                ensemble.network.set_faults(&ensemble.partition(|_, _| true), loss)?;
                // What passes the proxy between distant members.
                for (member, port) in (0..3).flat_map(|member| [(member, 2888), (member, 3888)]) {
                    ensemble.network.block_port(member, port)?;
                }
                sleep(Duration::from_millis(ms));
                ensemble.network.set_faults(&Partition::new(), loss)?;
            }
        }
        if ensemble.running().len() < 2 { ensemble.start_member(member) } else { Ok(()) }
    }
}
