//! Kills all servers at the same time, several times, while a client writes.

use crate::ensemble::{Ensemble, NAME, READY_TIMEOUT};
use crate::processes;
use crate::suite::Suite;
use crate::wait::{ensure, wait_until};
use crate::writer::{Writer, now};
use harness::Outcome;
use std::time::Instant;

const ROUNDS: u32 = 10;
/// The data of this many of the newest nodes is verified after each round, and all data at the end.
const TAIL: u32 = 400;

pub(super) fn run(suite: &mut Suite) -> Outcome {
    let first = suite.ensemble()?;
    suite.end_idle_period();
    // Without a rate limit, so that the servers are killed during writes.
    let mut writer = suite.start_writer(&first, "crash", 0)?;
    let mut current = first.clone();
    let mut gaps = Vec::new();
    for round in 1..=ROUNDS {
        writer.wait_for_writes(100)?;
        let (after, gap) = crash(suite, &writer, &current)
            .map_err(|error| format!("round {round} of {ROUNDS}: {error}"))?;
        gaps.push(gap);
        current = after;
    }
    gaps.sort_by(f64::total_cmp);
    note!(
        "  writes continued after {:.1} s in the median, {:.1} s at most",
        gaps[gaps.len() / 2],
        gaps[gaps.len() - 1]
    );
    current.ensure_same_volumes(&first)?;
    suite.stop_and_verify(writer, &current).map(drop)
}

/// Kills all servers and waits until they serve again. Also returns the time until the next write.
fn crash(suite: &Suite, writer: &Writer, before: &Ensemble) -> Outcome<(Ensemble, f64)> {
    let uids = before.uids().into_iter();
    let pids: Vec<u32> = uids.map(processes::server_pid).collect::<Outcome<_>>()?;
    let (killed, started) = (now(), Instant::now());
    processes::signal("-KILL", &pids)?;
    let gap = writer.first_write_after_reconnect(killed, READY_TIMEOUT)? - killed;
    let after = wait_until("every server restarted and serves", READY_TIMEOUT, || {
        let after = suite.wait_until_ready(NAME)?;
        after.ensure_same_pods(before)?;
        // The pod's status shows a restart with a delay.
        for member in &after.members {
            let earlier = before.member(&member.pod)?.container_restarts;
            ensure(member.container_restarts > earlier, || {
                format!("{} has not restarted yet", member.pod)
            })?;
        }
        Ok(after)
    })?;
    let duration = started.elapsed().as_secs_f32();
    let verified = writer.verify(&after.members, Some(TAIL))?;
    note!(
        "  first write after {gap:.1} s, all members serve after {duration:.1} s; {} acknowledged writes found",
        verified.acknowledged
    );
    Ok((after, gap))
}
