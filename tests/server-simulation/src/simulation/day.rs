//! The generated days of `histories`. With real processes, a day is compared with Apache's server. Here, each
//! wait is bounded by what the day's disks and links make necessary.

use super::ensemble::Ensemble;
use super::plan::Plan;
use super::{promises, timeline};
use harness::Outcome;
use histories::days::{AFTER_EVENT, BEFORE_EVENT, Clients, Conditions, Event, Observed};
use histories::reconfigurer::Members as _;
use simulated_linux::{Link, now};
use std::thread::sleep;
use std::time::Duration;

/// As far as Linux lets a socket's buffer grow.
const SOCKET_BYTES: usize = 4 << 20;
/// What a proposal and its commit have besides the value.
const HEADER_BYTES: usize = 100;
/// See [`Clients::start`].
const CLIENTS_PER_MEMBER: usize = 3;

pub(super) fn run(seed: u64) -> Outcome {
    let day = Conditions::new(seed);
    let mut plan = Plan::with_defaults(seed, 3);
    plan.settings = vec![("preAllocSize", "1024")];
    plan.machines.iter_mut().for_each(|machine| machine.socket_bytes = SOCKET_BYTES);
    let seen = observe(&day, Ensemble::start(&plan)?)?;

    let allowed = allowed(&day);
    let report = format!("{}: {seen:?}, and the most allowed is {allowed:?}", day.name);
    timeline::record(&report);
    let holds = seen.write_wait <= allowed.write_wait
        && seen.read_wait <= allowed.read_wait
        && seen.closed_connections <= allowed.closed_connections
        && seen.lost_sessions <= allowed.lost_sessions;
    if holds { Ok(()) } else { Err(report) }
}

/// The worst that the promises allow. No day may cost a session.
fn allowed(day: &Conditions) -> Observed {
    let waits = |write_wait, read_wait, closed_connections| Observed {
        write_wait,
        read_wait,
        closed_connections,
        ..Observed::default()
    };
    // A packet can be lost any number of times.
    if day.loss_percent > 0 {
        return waits(Duration::MAX, Duration::MAX, usize::MAX);
    }
    let burst = day.burst.unwrap_or_default();
    let burst_bytes = burst.clients * burst.writes * (burst.bytes + HEADER_BYTES);
    // The leader sends each write to two followers.
    let transfer = day.megabits.map_or(Duration::ZERO, |megabits| {
        Duration::from_micros(2 * 8 * burst_bytes as u64) / megabits
    });
    let slower = day.leader_sync.max(day.follower_sync);
    let Some(event) = day.event else {
        // The third member's disk is fast.
        let sync = if day.is_member_down { slower } else { day.leader_sync.min(day.follower_sync) };
        let write = promises::write(sync, day.round_trip, burst) + transfer;
        let moved = if day.is_member_down { CLIENTS_PER_MEMBER } else { 0 };
        return waits(write, promises::UNDISTURBED_WRITE, moved);
    };

    let write = promises::write(slower, day.round_trip, burst) + transfer;
    let election = promises::fail_over(slower, day.round_trip);
    let outage = match event {
        Event::FollowerDies if !day.is_member_down => Duration::ZERO,
        Event::LeaderStops | Event::LeaderDies | Event::FollowerDies => election,
        Event::LeaderPauses(ms) | Event::NetworkStops(ms) => Duration::from_millis(ms) + election,
    };
    // What was in flight may have to be sent again.
    waits(write + outage + write, outage + write, usize::MAX)
}

fn observe(day: &Conditions, mut ensemble: Ensemble) -> Outcome<Observed> {
    let leader = ensemble.wait_until_all_serve()?;
    let [stays, leaves] = Vec::from_iter((0..3).filter(|member| *member != leader))[..] else {
        return Err("there are not two followers".into());
    };
    let mut clients = Clients::start(ensemble.client_addresses(), day.pause);
    if day.is_member_down {
        stop(&ensemble, leaves);
    }
    // Before anything is slow, because each session is a write.
    sleep(day.pause + Duration::from_secs(1));
    if let Some(burst) = day.burst {
        clients.start_burst(burst, &ensemble.running(), BEFORE_EVENT);
    }

    timeline::record(format_args!("FAULT {}; member{} leads", day.name, leader + 1));
    let end = now() + BEFORE_EVENT + AFTER_EVENT;
    ensemble.members[leader].host.change_disk(|disk| disk.delay = day.leader_sync);
    ensemble.members[stays].host.change_disk(|disk| disk.delay = day.follower_sync);
    let link = Link {
        delay: day.round_trip / 2,
        loss_percent: day.loss_percent,
        // A member's two links share its bandwidth.
        bytes_per_second: day.megabits.map(|megabits| megabits * 1_000_000 / 8 / 2),
        ..Link::HEALTHY
    };
    ensemble.set_links(link);
    sleep(BEFORE_EVENT);

    if let Some(event) = day.event {
        timeline::record(format_args!("FAULT {event:?}"));
        let follower = if day.is_member_down { stays } else { leaves };
        let member = if event == Event::FollowerDies { follower } else { leader };
        cause(event, &mut ensemble, member, link);
    }
    sleep(end.saturating_sub(now()));
    clients.end()
}

fn cause(event: Event, ensemble: &mut Ensemble, member: usize, link: Link) {
    match event {
        Event::LeaderStops => stop(ensemble, member),
        Event::LeaderDies | Event::FollowerDies => ensemble.members[member].process.kill(),
        Event::LeaderPauses(ms) => {
            ensemble.members[member].process.pause();
            sleep(Duration::from_millis(ms));
            ensemble.members[member].process.resume();
        }
        Event::NetworkStops(ms) => {
            ensemble.set_links(Link::CUT);
            sleep(Duration::from_millis(ms));
            ensemble.set_links(link);
        }
    }
    if ensemble.running().len() < 2 {
        ensemble.members[member].ensure_running();
    }
}

fn stop(ensemble: &Ensemble, member: usize) {
    ensemble.members[member].terminate();
    while ensemble.members[member].process.is_running() {
        sleep(Duration::from_millis(10));
    }
}
