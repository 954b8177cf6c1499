//! What the clients of the other members notice when a leader ends.

use crate::ensemble::clients_except;
use crate::figures::{Figure, Figures};
use crate::tree;
use crate::writers::Writers;
use harness::{Ensemble, Outcome};
use nix::sys::signal::Signal;
use std::time::Duration;

/// More writers would slow the election down with their attempts to connect.
const WRITERS_PER_MEMBER: usize = 2;
/// How long the writers write before the leader ends.
const BEFORE: Duration = Duration::from_millis(1_500);
/// How long they write under the new leader, where gaps can follow.
const AFTER: Duration = Duration::from_millis(2_500);

/// Ends the leader, measures the longest time without an acknowledged write of any client, and starts
/// the member again.
pub(crate) fn measure(ensemble: &mut Ensemble, signal: Signal) -> Outcome<Figures> {
    let leader = ensemble.leader()?;
    let writers =
        Writers::start(&clients_except(ensemble, Some(leader)).repeat(WRITERS_PER_MEMBER));
    writers.wait_for_writes(BEFORE)?;
    let ended_at = writers.now();
    ensemble.members[leader].signal(signal)?;
    ensemble.leader_except(Some(leader))?;
    writers.wait_for_writes(AFTER)?;
    let record = writers.stop(ended_at)?;
    ensemble.members[leader].kill();
    tree::start(&mut ensemble.members[leader])?;
    ensemble.wait_until_all_serve()?;
    Ok(Figures::from([
        (Figure::GapMs, record.longest_gap_of_all().as_secs_f64() * 1e3),
        (Figure::ClosedPercent, record.reconnected_share() * 100.0),
    ]))
}
