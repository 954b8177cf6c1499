//! Lets a real ensemble live through the conditions of a seed.

use super::day::{Day, TICK};
use harness::Outcome;
use histories::days::{AFTER_EVENT, BEFORE_EVENT, Conditions, Event, Observed};
use histories::ensemble::Ensemble;
use histories::environment::Environment;
use histories::network::Partition;
use std::thread::sleep;
use std::time::{Duration, Instant};

/// `server` is a letter of a layout.
pub(super) fn observe(
    conditions: &Conditions,
    environment: &Environment,
    server: &str,
) -> Outcome<(Observed, Day)> {
    let Conditions { is_member_down, loss_percent, .. } = *conditions;
    let mut ensemble = Ensemble::start_with_tick(environment, &server.repeat(3), TICK)?;
    if !conditions.round_trip.is_zero() {
        ensemble.restart_at_distance(conditions.round_trip / 2)?;
    }
    let mut day = Day::begin(ensemble, conditions.pause)?;
    let [stays, leaves] = day.followers()[..] else {
        return Err("there are not two followers".into());
    };
    if is_member_down {
        day.ensemble.members[leaves].stop()?;
    }
    // Before anything is slow, because each session is a write.
    if let Some(burst) = conditions.burst {
        day.clients.start_burst(burst, &day.ensemble.running(), BEFORE_EVENT);
    }

    let started = Instant::now();
    day.ensemble.set_disk_delay(day.leader, conditions.leader_sync)?;
    day.ensemble.set_disk_delay(stays, conditions.follower_sync)?;
    if let Some(megabits) = conditions.megabits {
        day.ensemble.network.limit_bandwidth(megabits)?;
    }
    day.ensemble.network.set_faults(&Partition::new(), loss_percent)?;
    sleep(BEFORE_EVENT.saturating_sub(started.elapsed()));

    if let Some(event) = conditions.event {
        cause(event, &mut day, if is_member_down { stays } else { leaves }, loss_percent)?;
    }
    sleep((BEFORE_EVENT + AFTER_EVENT).saturating_sub(started.elapsed()));
    Ok((day.end()?, day))
}

fn cause(event: Event, day: &mut Day, follower: usize, loss: u8) -> Outcome {
    let (ensemble, leader) = (&mut day.ensemble, day.leader);
    let member = if event == Event::FollowerDies { follower } else { leader };
    match event {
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
