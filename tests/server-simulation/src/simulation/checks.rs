//! The checks that need a true clock, and so go beyond those of `histories`.

use super::clients::{Lock, Records, Write};
use super::coverage::{self, Feature};
use super::ensemble::{ELECTION_PORT, Ensemble};
use super::nemesis::{Fault, Injection, MinorityRound, Nemesis};
use super::plan::Plan;
use super::promises;
use super::terms::Terms;
use histories::checks::expiry::Expiries;
use histories::history::{History, Nanos};
use simulated_linux::{Host, START_SECONDS};
use std::time::Duration;

/// A time of the history, as the time since the start of the run.
pub(super) fn true_time(history: &History, at: Nanos) -> Duration {
    since_start(history.started_ms) + Duration::from_nanos(at)
}

fn since_start(unix_ms: u64) -> Duration {
    Duration::from_millis(unix_ms) - Duration::from_secs(START_SECONDS)
}

/// Rounded up.
pub(super) fn expired_at(expiries: &Expiries, session: i64) -> Option<Duration> {
    expiries.get(&session).map(|ms| since_start(ms + 1))
}

/// More round trips to the leader than any request needs.
const OVERTAKING_WRITES_MAX: usize = 5;

/// No request waits on an open connection while its member answers one later write after another.
pub(super) fn check_replies(
    history: &History,
    nemesis: &Nemesis,
    writes: &[Write],
) -> Option<String> {
    // A connection that these faults have hit can be dead or wait for TCP while a new one works.
    let silencing = [Fault::CutPower, Fault::CrashWhileWriting, Fault::IsolateFromClients];
    let silences =
        nemesis.injections.iter().filter(|injection| silencing.contains(&injection.fault));
    for client in &history.clients {
        let (mut end, mut last_proof_at) = (Duration::ZERO, Duration::ZERO);
        for (index, operation) in client.operations.iter().enumerate() {
            let answered_at = operation.completion.as_ref().map(|completion| &completion.at);
            let Some(at) = answered_at.or(client.disconnected_at.get(&index)) else { continue };
            let start = end.max(true_time(history, operation.invoked_at));
            end = true_time(history, *at);
            let later = writes[writes.partition_point(|write| write.ended_at < start)..].iter();
            let overtaking = later
                .take_while(|write| write.ended_at < end)
                .filter(|write| write.member == operation.member && write.zxid.is_some());
            let has_hit_connection = |silence: &Injection| {
                silence.member == operation.member
                    && silence.at < end
                    && silence.repaired_at > last_proof_at
            };
            if overtaking.count() > OVERTAKING_WRITES_MAX
                && !silences.clone().any(has_hit_connection)
            {
                return Some(format!(
                    "a member that served gave no reply from {start:?} to {end:?}: {operation:?}"
                ));
            }
            if answered_at.is_some() {
                // TCP repeats the packets of each direction on its own, so only a later request proves both.
                last_proof_at = true_time(history, operation.invoked_at);
            }
        }
    }
    None
}

/// No session with a lock ends before its timeout has passed since its last answered packet. None
/// lasts longer than [`promises::expiry`].
pub(super) fn check_locks(
    plan: &Plan,
    ensemble: &Ensemble,
    nemesis: &Nemesis,
    records: &Records,
    expiries: &Expiries,
) -> Vec<String> {
    let terms = Terms::of(plan, ensemble, nemesis, &records.writes);
    let mut violations = Vec::new();
    for Lock { session, process, renewed_at, resumed_at, refused_at, members } in &records.locks {
        let (id, timeout) = (session.id, Duration::from_millis(session.timeout_ms as u64));
        let expired_at = expired_at(expiries, id);
        if let Some(ended_at) = expired_at.iter().chain(refused_at).min()
            && *ended_at < *renewed_at + timeout
        {
            violations.push(format!(
                "session {id:#x} ended at {ended_at:?}, but a member answered its packet of \
                 {renewed_at:?}, and its timeout is {timeout:?}"
            ));
        }

        let active_at = process.last_read_at().max(*resumed_at);
        let Some(due) = terms.after_time_with_quorum(active_at, promises::expiry(timeout)) else {
            continue;
        };
        let used =
            members.iter().filter(|(_, left_at)| *left_at > active_at.saturating_sub(timeout / 3));
        let hits_member = |injection: &Injection| {
            let address = ensemble.members[injection.member].address();
            (injection.fault.is_of_network() || used.clone().any(|(member, _)| *member == address))
                && injection.at < due
                && injection.repaired_at > active_at
        };
        let has_moved = used.clone().count() > 1 && terms.has_election(active_at..due);
        let is_frozen = nemesis.frozen.iter().any(|time| time.start < due && time.end > active_at);
        let limit = if has_moved || is_frozen || nemesis.injections.iter().any(hits_member) {
            promises::expiry_without_member(timeout)
        } else {
            promises::expiry(timeout)
        };
        let Some(due) = terms.after_time_with_quorum(active_at, limit) else {
            continue;
        };
        if expired_at.is_none_or(|at| at > due) {
            violations.push(format!(
                "session {id:#x} expired at {expired_at:?}, but it was due at {due:?}: it was last \
                 active at {active_at:?}, and its timeout is {timeout:?}"
            ));
        }
        if expired_at.is_some_and(|at| terms.has_kept_timeouts_across_election(active_at..at)) {
            coverage::count(Feature::ExpiryAcrossElection);
        }
    }
    violations
}

/// A burst delays writes. It closes no connection, and causes no election.
pub(super) fn check_bursts(nemesis: &Nemesis, writes: &[Write]) -> Option<String> {
    nemesis.bursts.iter().find_map(|burst| {
        let mut during = writes.iter().filter(|write| burst.contains(&write.sent_at));
        let epoch_of = |write: &Write| write.zxid.map(|zxid| zxid >> 32);
        let epoch = during.clone().find_map(epoch_of);
        let disturbed = during.find(|write| write.zxid.is_none() || epoch_of(write) != epoch)?;
        Some(format!("a burst has failed a write, or caused an election: {disturbed:?}"))
    })
}

/// Clients of a healthy majority are served while the minority stays faulty.
pub(super) fn check_service(plan: &Plan, nemesis: &Nemesis, writes: &[Write]) -> Vec<String> {
    let mut violations = Vec::new();
    for round in &nemesis.minority_rounds {
        let is_in_round = |at: Duration| (round.start..round.end).contains(&at);
        let faults: Vec<_> =
            nemesis.injections.iter().filter(|injection| is_in_round(injection.at)).collect();
        // An observer may learn from a faulty follower.
        let checked = if plan.has_observer_masters { plan.voters } else { plan.machines.len() };
        let select = |is_selected: &dyn Fn(usize) -> bool| -> Vec<_> {
            let selected = writes.iter().filter(|write| is_selected(write.member));
            selected.filter(|write| write.ended_at > round.start).copied().collect()
        };
        // A leader that still reaches a quorum stays, and the other member's clients must move.
        let leader_misses_member = !round.spares_leader && cuts_off_single_follower(&faults);
        let of_healthy = select(&|member| !round.minority.contains(&member));
        for member in 0..checked {
            let own = select(&|other| other == member);
            let is_healthy = !round.minority.contains(&member);
            let mut found = None;
            if round.spares_leader {
                let mut own_faults = faults.iter().filter(|injection| injection.member == member);
                if own_faults
                    .all(|injection| matches!(injection.fault, Fault::SlowDisk | Fault::HangDisk))
                {
                    found = find_disturbed_write(round, &own, is_healthy);
                }
            }
            if let Some(own_faults) = only_refusals(&faults, member) {
                found = own_faults.iter().find_map(|fault| find_kept_client(fault, &own));
            }
            if is_healthy {
                let usable = if leader_misses_member { &of_healthy } else { &own };
                found = found.or_else(|| find_outage(round, &faults, usable));
            }
            violations.extend(found.map(|found| format!("at member{}, {found}", member + 1)));
        }
    }
    violations
}

/// Whether these faults can keep one follower away from its leader, while the others stay connected.
///
/// A member joins only a leader that answers on its election port. So while that port is blocked, a
/// follower that loses its connection can't return. Source: `FastLeaderElection.java` checkLeader.
fn cuts_off_single_follower(faults: &[&Injection]) -> bool {
    let has = |fault| faults.iter().any(|injection| injection.fault == fault);
    let blocks_elections = faults.iter().any(|injection| injection.port == Some(ELECTION_PORT));
    has(Fault::CutLink) || (blocks_elections && has(Fault::ResetConnections))
}

/// While the leader is healthy, no write waits for the minority, not even at a member whose own disk
/// hangs. But such a member may close its connections.
fn find_disturbed_write(
    round: &MinorityRound,
    writes: &[Write],
    is_healthy: bool,
) -> Option<String> {
    let mut writes =
        writes.iter().filter(|write| (round.start..round.end).contains(&write.sent_at));
    let disturbed = writes.find(|write| {
        let has_failed = write.zxid.is_none() && write.ended_at < round.end;
        write.ended_at.min(round.end) - write.sent_at > promises::UNDISTURBED_WRITE
            || (is_healthy && has_failed)
    })?;
    Some(format!(
        "a write was disturbed although the leader and a quorum were healthy: {disturbed:?}"
    ))
}

/// The member's faults, if the others' firewalls refuse it and nothing else happens in this round.
fn only_refusals(faults: &[&Injection], member: usize) -> Option<Vec<Injection>> {
    let is_refusal =
        |fault: &&Injection| fault.member == member && fault.fault == Fault::RefuseConnections;
    let are_all_refusals = !faults.is_empty() && faults.iter().all(is_refusal);
    are_all_refusals.then(|| faults.iter().map(|fault| **fault).collect())
}

/// See [`promises::REFUSED_MEMBER`].
fn find_kept_client(refusal: &Injection, writes: &[Write]) -> Option<String> {
    let due = refusal.at + promises::REFUSED_MEMBER;
    if refusal.repaired_at < due {
        return None;
    }
    let kept = writes.iter().find(|write| write.sent_at < due && due < write.ended_at)?;
    Some(format!(
        "the other members refused its connections from {:?} on, but it kept a client waiting: {kept:?}",
        refusal.at
    ))
}

/// See [`promises::FAIL_OVER`].
fn find_outage(round: &MinorityRound, faults: &[&Injection], writes: &[Write]) -> Option<String> {
    // Without a bound on the delay of a packet, there is none on the outage.
    if !round.spares_leader && faults.iter().any(|injection| injection.fault == Fault::LosePackets)
    {
        return None;
    }
    let bound = promises::FAIL_OVER;
    let cuts_leader =
        |injection: &Injection| injection.fault.is_of_network() && !round.spares_leader;
    let successes = writes.iter().filter(|write| write.zxid.is_some()).map(|write| write.ended_at);
    // A member can win an election whenever its network has returned.
    let hits_leader = |injection: &Injection| {
        injection.leader.map_or(cuts_leader(injection), |leader| leader == injection.member)
    };
    let hits =
        faults.iter().filter(|injection| hits_leader(injection)).map(|injection| injection.at);
    let mut times: Vec<_> = successes.chain(hits).filter(|at| *at < round.end).collect();
    times.extend([round.start, round.end]);
    times.sort();
    // A fault may also hit a member that has just won the election. But that excuses only one more
    // wait: faults that keep recurring must not prevent every election.
    for pair in times.clone().windows(2) {
        let mut during = faults
            .iter()
            .filter(|injection| pair[0] < injection.at && injection.at < pair[0] + bound);
        let last = during.rfind(|injection| injection.leader.is_none() && injection.at < pair[1]);
        times.extend(last.map(|injection| injection.at));
    }
    times.sort();
    let gap = times.windows(2).find(|pair| pair[1] - pair[0] > bound)?;
    Some(format!(
        "no write succeeded from {:?} to {:?}, although a quorum was healthy",
        gap[0], gap[1]
    ))
}

/// Only members that got a wrong tree report a digest mismatch, and only the member with damaged files
/// reports damage.
pub(super) fn check_errors(
    errors: &[(Host, String)],
    fragile: Option<Host>,
    wrong_trees: &[Host],
) -> Option<String> {
    let (host, error) = errors.iter().find(|(host, error)| {
        let reports_mismatch = error.contains("digest differs") || error.contains("tree differs");
        let reports_damage = error.contains("is damaged") || error.contains("does not vote");
        (reports_mismatch && !wrong_trees.contains(host))
            || (reports_damage && fragile != Some(*host))
    })?;
    Some(format!("{} has logged: {error}", host.name()))
}
