//! Days that follow from a seed. Consecutive seeds go through all pairs of conditions, and each round
//! draws other amounts. From the second round on, a day has a third condition.

use super::PAUSE;
use harness::random::{self, Rng, RngExt as _};
use std::time::Duration;

/// From the start of the lasting conditions to the event and the burst.
pub const BEFORE_EVENT: Duration = Duration::from_secs(4);
/// Until the clients begin no more requests.
pub const AFTER_EVENT: Duration = Duration::from_secs(10);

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
pub enum Event {
    /// By SIGTERM.
    LeaderStops,
    /// By SIGKILL.
    LeaderDies,
    /// The one whose disk is not slow, unless that one is down.
    FollowerDies,
    /// For so many milliseconds.
    LeaderPauses(u64),
    /// Between the members, for so many milliseconds.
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

/// Writes of further clients, which all arrive at once.
#[derive(Clone, Copy, Debug, Default)]
pub struct Burst {
    /// They are spread over the members that run.
    pub clients: usize,
    /// Of each client.
    pub writes: usize,
    /// Of each write.
    pub bytes: usize,
}

/// A day for three members.
#[derive(Clone, Debug, Default)]
pub struct Conditions {
    /// Such as `day_0_MemberDown_SlowLeader_3000`.
    pub name: String,
    /// The follower with the higher id is stopped.
    pub is_member_down: bool,
    /// What is added to each fsync of the first leader.
    pub leader_sync: Duration,
    /// The same for the follower with the lower id.
    pub follower_sync: Duration,
    /// Between members.
    pub round_trip: Duration,
    /// Of the packets to members.
    pub loss_percent: u8,
    /// What each member can send in a second.
    pub megabits: Option<u32>,
    /// Between the requests of a client.
    pub pause: Duration,
    /// It begins with the event.
    pub burst: Option<Burst>,
    /// It happens after [`BEFORE_EVENT`].
    pub event: Option<Event>,
}

impl Conditions {
    /// The same seed always gives the same day.
    pub fn new(seed: u64) -> Self {
        let drawn = draw(seed);
        let text = format!("day {seed} {drawn:?}");
        let words = text.split(|letter: char| !letter.is_alphanumeric());
        let words = Vec::from_iter(words.filter(|word| !["", "Event", "Load"].contains(word)));

        let mut day = Conditions { name: words.join("_"), pause: PAUSE, ..Conditions::default() };
        for condition in drawn {
            match condition {
                Condition::MemberDown => day.is_member_down = true,
                Condition::SlowLeader(ms) => day.leader_sync = Duration::from_millis(ms),
                Condition::SlowFollower(ms) => day.follower_sync = Duration::from_millis(ms),
                Condition::Distance(ms) => day.round_trip = Duration::from_millis(ms),
                Condition::Loss(percent) => day.loss_percent = percent,
                Condition::Bandwidth(megabits) => day.megabits = Some(megabits),
                Condition::Event(event) => day.event = Some(event),
                Condition::Load(Load::Quiet(ms)) => day.pause = Duration::from_millis(ms),
                Condition::Load(Load::LargeWrites(clients)) => {
                    day.burst = Some(Burst { clients, writes: 1, bytes: 600_000 })
                }
                Condition::Load(Load::ManyWrites(clients)) => {
                    day.burst = Some(Burst { clients, writes: 500, bytes: 100 })
                }
            }
        }
        day
    }
}

fn draw(seed: u64) -> Vec<Condition> {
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
    conditions
}
