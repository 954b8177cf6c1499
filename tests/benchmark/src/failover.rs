//! How long clients can't write when a leader ends.

use crate::ensemble::clients_except;
use crate::figures::{Figure, Figures};
use crate::writers::Writers;
use harness::{Ensemble, Outcome};
use nix::sys::signal::Signal;
use std::time::Duration;

/// How long the writers write before the leader ends.
const BEFORE: Duration = Duration::from_millis(1_500);
/// How long they write under the new leader, where gaps can follow.
const AFTER: Duration = Duration::from_millis(2_500);

/// Ends the leader, measures the longest time without an acknowledged write of any client, and starts
/// the member again.
pub(crate) fn measure(ensemble: &mut Ensemble, signal: Signal) -> Outcome<Figures> {
    let leader = ensemble.leader()?;
    let writers = Writers::start(&clients_except(ensemble, Some(leader)));
    writers.wait_for_writes(BEFORE)?;
    let ended_at = writers.now();
    if signal == Signal::SIGTERM {
        ensemble.members[leader].terminate()?;
    } else {
        ensemble.members[leader].kill();
    }
    ensemble.leader_except(Some(leader))?;
    writers.wait_for_writes(AFTER)?;
    let gap = writers.stop(ended_at)?.longest_gap_of_all();
    ensemble.members[leader].start()?;
    ensemble.wait_until_all_serve()?;
    Ok(Figures::from([(Figure::GapMs, gap.as_secs_f64() * 1e3)]))
}
