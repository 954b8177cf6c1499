//! The same bad days for Zabra and for Apache's server, and what the applications see of them.
//!
//! Each day is a test of Zabra, with bounds from what users are promised. With `HISTORIES_BAD_DAYS`, it is a
//! measurement of both servers instead, which prints a row of the book's table.

mod day;
mod generated;
mod search;

pub(crate) use search::compare;

use day::{Day, LOCK_PATIENCE};
use harness::Outcome;
use histories::days::{Burst, Observed, TIMEOUT};
use histories::ensemble::HUNG;
use histories::environment::Environment;
use histories::network::Partition;
use std::thread::sleep;
use std::time::Duration;

/// A fault, and what must hold for Zabra's clients.
pub(crate) struct BadDay {
    pub(crate) name: &'static str,
    members: usize,
    run: fn(&mut Day) -> Outcome,
    /// `None` if the day is only measured. No day may cost a session, or keep a lock too long.
    holds: Option<fn(&Observed) -> bool>,
}

const fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// For the delays of a busy machine.
const MARGIN: Duration = seconds(3);
/// A connected majority serves within this time.
const FAIL_OVER: Duration = seconds(5).saturating_add(MARGIN);
/// A client waits for two thirds of its timeout, and may then try that member once more.
const MOVE_FROM_SILENT_MEMBER: Duration = TIMEOUT.saturating_add(MARGIN);
/// A dead client's lock is free by then, on days with up to 4 s without a quorum.
const LOCK_MAX: Duration = TIMEOUT.saturating_add(seconds(4 + 4)).saturating_add(MARGIN);

pub(crate) const ALL: &[BadDay] = &[
    BadDay {
        name: "a_client_dies_and_packets_are_lost",
        members: 3,
        run: packets_are_lost,
        holds: None,
    },
    BadDay { name: "the_leader_keeps_pausing", members: 3, run: leader_keeps_pausing, holds: None },
    BadDay {
        name: "a_client_dies_with_its_follower",
        members: 3,
        run: |day| machine_dies(day, day.followers()[0]),
        holds: Some(|seen| seen.lock_free_after <= Some(TIMEOUT + seconds(4) + MARGIN)),
    },
    BadDay {
        name: "a_client_dies_with_the_leader",
        members: 3,
        run: |day| machine_dies(day, day.leader),
        holds: None,
    },
    BadDay {
        name: "a_client_dies_and_the_network_keeps_stopping",
        members: 3,
        run: network_keeps_stopping,
        holds: Some(|seen| seen.write_wait <= seconds(2) + FAIL_OVER),
    },
    BadDay {
        name: "a_client_dies_and_each_leader_is_killed",
        members: 3,
        run: leaders_keep_dying,
        holds: Some(|seen| seen.write_wait <= FAIL_OVER),
    },
    BadDay { name: "the_network_stops_for_5_s", members: 3, run: network_stops, holds: None },
    BadDay {
        name: "a_burst_fills_slow_links",
        members: 3,
        run: burst_on_slow_links,
        holds: Some(|seen| seen.closed_connections == 0),
    },
    BadDay {
        name: "the_others_reset_a_followers_connections",
        members: 3,
        run: follower_is_reset,
        holds: Some(|seen| seen.write_wait <= Duration::from_millis(2_500) + MARGIN),
    },
    BadDay { name: "a_follower_is_cut_off", members: 3, run: follower_is_cut_off, holds: None },
    BadDay {
        name: "all_disks_stall_and_readers_move",
        members: 3,
        run: disks_stall,
        holds: Some(|seen| seen.read_wait <= MARGIN),
    },
    BadDay {
        name: "disks_are_slow_and_the_network_stops",
        members: 3,
        run: slow_disks_and_network_stop,
        holds: None,
    },
    BadDay {
        name: "the_leader_reaches_one_of_three_followers",
        members: 5,
        run: leader_reaches_one,
        holds: Some(|seen| seen.write_wait <= MOVE_FROM_SILENT_MEMBER),
    },
    BadDay {
        name: "the_leaders_quorum_port_is_blocked",
        members: 3,
        run: quorum_port_is_blocked,
        holds: None,
    },
    BadDay {
        name: "the_leader_stops_while_a_follower_is_frozen",
        members: 5,
        run: leader_stops_beside_frozen_follower,
        holds: None,
    },
];

fn packets_are_lost(day: &mut Day) -> Outcome {
    day.lose_lock_holder(day.followers()[0])?;
    day.ensemble.network.set_faults(&Partition::new(), 20)?;
    sleep(seconds(30));
    Ok(())
}

fn leader_keeps_pausing(day: &mut Day) -> Outcome {
    for _ in 0..3 {
        day.ensemble.pause(day.ensemble.leader()?)?;
        sleep(seconds(2));
        day.ensemble.start_all()?;
        sleep(seconds(4));
    }
    Ok(())
}

fn machine_dies(day: &mut Day, member: usize) -> Outcome {
    day.lose_lock_holder(member)?;
    day.lose_machine(member)
}

fn network_keeps_stopping(day: &mut Day) -> Outcome {
    day.lose_lock_holder(day.followers()[0])?;
    let mut pause = seconds(5);
    while day.wait_for_lock(pause) {
        day.cut(seconds(2), |_, _| true)?;
        pause = seconds(13);
    }
    Ok(())
}

fn leaders_keep_dying(day: &mut Day) -> Outcome {
    day.lose_lock_holder(day.followers()[0])?;
    while day.wait_for_lock(seconds(4)) {
        let leader = day.ensemble.leader()?;
        day.ensemble.members[leader].kill();
        day.ensemble.start_member(leader)?;
        // Java can take longer to start than the pause. Then there would never be a quorum.
        day.ensemble.wait_until_all_serve()?;
    }
    Ok(())
}

fn network_stops(day: &mut Day) -> Outcome {
    day.cut(seconds(5), |_, _| true)?;
    sleep(seconds(10));
    Ok(())
}

fn burst_on_slow_links(day: &mut Day) -> Outcome {
    // The leader has 25 Mbit/s for each follower.
    day.ensemble.network.limit_bandwidth(50)?;
    let burst = Burst { clients: 100, writes: 8, bytes: 60_000 };
    day.clients.start_burst(burst, &day.ensemble.running(), Duration::ZERO);
    day.clients.wait_for_burst(seconds(90));
    Ok(())
}

fn follower_is_reset(day: &mut Day) -> Outcome {
    let follower = day.followers()[0];
    day.ensemble.network.reset_one_side(&day.ensemble.partition(|from, _| from == follower))?;
    sleep(seconds(15));
    Ok(())
}

fn follower_is_cut_off(day: &mut Day) -> Outcome {
    let follower = day.followers()[0];
    day.cut(seconds(20), |member, _| member == follower)
}

fn disks_stall(day: &mut Day) -> Outcome {
    day.delay_all_disks(HUNG)?;
    sleep(Duration::from_millis(500));
    day.clients.move_readers();
    sleep(Duration::from_millis(7_500));
    day.delay_all_disks(Duration::ZERO)?;
    sleep(seconds(4));
    Ok(())
}

fn slow_disks_and_network_stop(day: &mut Day) -> Outcome {
    day.delay_all_disks(Duration::from_millis(300))?;
    sleep(seconds(3));
    day.cut(seconds(2), |_, _| true)?;
    sleep(seconds(12));
    Ok(())
}

/// The follower that the leader reaches has its history, and a lower id. So it votes for the leader.
fn leader_reaches_one(day: &mut Day) -> Outcome {
    let (leader, followers) = (day.leader, day.followers());
    let [_reached, one, other, down] = followers[..] else {
        return Err("there are not four followers".into());
    };
    day.ensemble.members[down].kill();
    day.cut(seconds(30), |from, to| from == leader && [one, other].contains(&to))
}

fn quorum_port_is_blocked(day: &mut Day) -> Outcome {
    day.ensemble.network.block_port(day.leader, 2888)?;
    sleep(seconds(30));
    Ok(())
}

fn leader_stops_beside_frozen_follower(day: &mut Day) -> Outcome {
    day.ensemble.pause(day.followers()[3])?;
    day.ensemble.members[day.leader].stop()?;
    sleep(seconds(25));
    Ok(())
}

impl BadDay {
    pub(crate) fn is_test(&self) -> bool {
        self.holds.is_some()
    }

    /// `server` is a letter of a layout.
    fn observe(&self, environment: &Environment, server: &str) -> Outcome<(Observed, Day)> {
        let mut day = Day::start(environment, &server.repeat(self.members))?;
        (self.run)(&mut day)?;
        Ok((day.end()?, day))
    }

    /// Whether a run with Zabra has kept the promises of all days, and that of this day.
    fn keeps_promises(&self, seen: &Observed) -> bool {
        let is_lock_in_time =
            seen.lock_free_after.is_none_or(|after| (TIMEOUT..=LOCK_MAX).contains(&after));
        self.holds.is_none_or(|holds| holds(seen)) && seen.lost_sessions == 0 && is_lock_in_time
    }

    pub(crate) fn test(&self, environment: &Environment) -> Outcome<String> {
        let (seen, day) = self.observe(environment, "S")?;
        let report = format!("{HEADINGS}: {}", describe(&[seen]));
        if self.keeps_promises(&seen) {
            return Ok(report);
        }
        Err(format!("{report}\n{}", day.ensemble.explain(self.name)))
    }

    /// Runs the day several times with each server, in turn. Fails if Zabra breaks a promise.
    pub(crate) fn measure(&self, environment: &Environment) -> Outcome<String> {
        let mut servers = vec![("Zabra", "S", Vec::new())];
        if environment.programs.classpath.is_some() {
            servers.push(("Apache", "J", Vec::new()));
        }
        for _ in 0..environment.bad_day_runs.unwrap_or(1) {
            for (_, letter, seen) in &mut servers {
                seen.push(self.observe(environment, letter)?.0);
            }
        }
        let rows = servers
            .iter()
            .map(|(name, _, seen)| format!("\n| {} | {name} | {} |", self.name, describe(seen)));
        let table = format!("{HEADINGS}{}\n", rows.collect::<String>());

        let (_, _, with_zabra) = &servers[0];
        if with_zabra.iter().all(|seen| self.keeps_promises(seen)) {
            Ok(table)
        } else {
            Err(format!("Zabra has broken a promise: {table}"))
        }
    }
}

const HEADINGS: &str =
    "write's wait | read's wait | closed connections | lost sessions | lock free after";

/// The ranges of several runs, in the order of [`HEADINGS`].
fn describe(runs: &[Observed]) -> String {
    let times = |time: &dyn Fn(&Observed) -> Option<Duration>| {
        range(runs.iter().filter_map(time), |time| match time {
            LOCK_PATIENCE => "over 60 s".to_owned(),
            _ => format!("{:.1} s", time.as_secs_f64()),
        })
    };
    let counts = |count: &dyn Fn(&Observed) -> usize| {
        range(runs.iter().map(count), |count| count.to_string())
    };
    [
        times(&|seen| Some(seen.write_wait)),
        times(&|seen| Some(seen.read_wait)),
        counts(&|seen| seen.closed_connections),
        counts(&|seen| seen.lost_sessions),
        times(&|seen| seen.lock_free_after),
    ]
    .join(" | ")
}

fn range<T: Ord>(values: impl Iterator<Item = T> + Clone, show: impl Fn(T) -> String) -> String {
    let (Some(least), Some(most)) = (values.clone().min().map(&show), values.max().map(&show))
    else {
        return String::new();
    };
    if least == most { least } else { format!("{} to {most}", least.trim_end_matches(" s")) }
}
