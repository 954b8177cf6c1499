//! Finds slow members, and tells the causes apart. A member that gets no CPU measures slow fsyncs too,
//! so the disk is blamed only if the member's threads run on time.

use super::facts::MemberFacts;
use super::report::Severity::Warning;
use super::report::{Check, DoctorReport};
use zk_admin_api::commands::Scheduling;
use zk_admin_api::member::MemberState;

/// An acknowledgement takes a round trip and up to two fsyncs. It is slow above this many times
/// `--max-fsync-ms`.
const FSYNCS_PER_ACK: f64 = 4.0;
/// Delays explain a slow figure if the longest one is at least this part of it.
const EXPLAINED_PART: f64 = 0.25;
/// Threads that are late for less than this in a second run on time.
const LATE_MS_MIN: u64 = 100;
const BUSY_PERCENT: u64 = 80;

/// How a member is slow.
#[derive(Clone, Copy)]
pub(super) enum Symptom {
    /// The 95th percentile of its fsyncs.
    Fsync { ms: f64 },
    /// The leader's median wait for its acknowledgement, although its fsyncs are fast.
    Ack { ms: f64 },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Cause {
    Disk,
    CpuLimit,
    BusyMachine,
    Paused,
    Overload,
    Network,
    Unknown,
}

fn metric(member: &MemberFacts, name: &str) -> Option<f64> {
    member.monitor.as_ref().ok()?[name].as_f64()
}

fn leads(member: &MemberFacts) -> bool {
    member.status.serving && member.status.state == MemberState::Leading
}

impl Symptom {
    pub(super) fn of(member: &MemberFacts, all: &[MemberFacts], max_fsync_ms: u32) -> Option<Self> {
        let max_fsync_ms = f64::from(max_fsync_ms);
        let fsync_ms = metric(member, "p95_fsync_duration_seconds")? * 1000.0;
        if fsync_ms > max_fsync_ms {
            return Some(Symptom::Fsync { ms: fsync_ms });
        }
        let ack = format!("p50_{}_ack_latency", member.status.server_id);
        let ack_ms =
            all.iter().filter(|other| leads(other)).find_map(|leader| metric(leader, &ack));
        ack_ms.filter(|ms| *ms > FSYNCS_PER_ACK * max_fsync_ms).map(|ms| Symptom::Ack { ms })
    }

    fn ms(self) -> f64 {
        let (Symptom::Fsync { ms } | Symptom::Ack { ms }) = self;
        ms
    }

    fn describe(self) -> String {
        match self {
            Symptom::Fsync { ms } => format!("5 % of its recent fsyncs took {ms:.0} ms or longer"),
            Symptom::Ack { ms } => {
                format!("half of its acknowledgements took {ms:.0} ms or longer")
            }
        }
    }
}

/// What keeps a member's threads from running, if that explains a slowness of `slow_ms`.
fn stall(member: &MemberFacts, slow_ms: f64) -> Option<Cause> {
    let Scheduling { late_ms, longest_ms, waited_ms, throttled, .. } = member.scheduling?;
    let explains = |ms: f64| ms >= slow_ms * EXPLAINED_PART;
    if late_ms < LATE_MS_MIN {
        // The engine records only pauses of more than a tick.
        return metric(member, "p99_jvm_pause_time_ms")
            .filter(|ms| explains(*ms))
            .map(|_| Cause::Unknown);
    }
    Some(match waited_ms {
        _ if !explains(longest_ms as f64) => Cause::Unknown,
        _ if throttled > 0 => Cause::CpuLimit,
        Some(waited_ms) if waited_ms >= late_ms / 2 => Cause::BusyMachine,
        Some(_) => Cause::Paused,
        None => Cause::Unknown,
    })
}

fn is_busy(member: &MemberFacts) -> bool {
    member.scheduling.is_some_and(|scheduling| scheduling.busiest_percent >= BUSY_PERCENT)
}

/// `leader` has measured the acknowledgements, so its own delays are part of them.
fn cause(member: &MemberFacts, symptom: Symptom, leader: Option<&MemberFacts>) -> Cause {
    let is_prompt = |leader: &MemberFacts| {
        leader.scheduling.is_some() && stall(leader, symptom.ms()).is_none() && !is_busy(leader)
    };
    match (stall(member, symptom.ms()), symptom) {
        _ if member.scheduling.is_none() => Cause::Unknown,
        (Some(cause), _) => cause,
        (None, Symptom::Fsync { .. }) => Cause::Disk,
        (None, Symptom::Ack { .. }) if is_busy(member) => Cause::Overload,
        (None, Symptom::Ack { .. }) if !leads(member) && leader.is_some_and(is_prompt) => {
            Cause::Network
        }
        (None, Symptom::Ack { .. }) => Cause::Unknown,
    }
}

impl Cause {
    /// What it says about the member, and the advice.
    fn texts(self) -> (&'static str, &'static str) {
        match self {
            Cause::Disk => (
                "has a slow disk",
                "Every write waits for the disks of a majority. Put the transaction log (dataLogDir) on an \
                 SSD that nothing else uses.",
            ),
            Cause::CpuLimit => (
                "is stopped by its CPU limit",
                "Raise the CPU limit (spec.pod.resources). Removing it is better, but restarts the members.",
            ),
            Cause::BusyMachine => (
                "waits for a CPU on a busy machine",
                "Raise the member's CPU request (spec.pod.resources), or move other work off its machine.",
            ),
            Cause::Paused => (
                "is paused again and again",
                "Look for swapping, a frozen container, a debugger, or a host that stops the virtual machine.",
            ),
            Cause::Overload => (
                "has a thread that is always busy",
                "`top` shows the clients that cause the load. Limit them, or add observers for reads.",
            ),
            Cause::Network => (
                "has a slow network to the leader, since disks and CPUs keep up",
                "Check the delay, the lost packets and the bandwidth between the two.",
            ),
            Cause::Unknown => (
                "is slow, and doctor can't tell whether for its disk, its CPU or its network",
                "Run doctor again while the member is slow, and look at the load of its machine and the leader's.",
            ),
        }
    }
}

/// Warns about each member whose fsyncs or acknowledgements are slow, with the cause.
pub(super) fn check(members: &[MemberFacts], max_fsync_ms: u32, report: &mut DoctorReport) {
    let leader = members.iter().find(|member| leads(member));
    for member in members {
        report.require(Check::Fsync, &member.monitor);
        let Some(symptom) = Symptom::of(member, members, max_fsync_ms) else { continue };
        let cause = cause(member, symptom, leader);
        let (phrase, advice) = cause.texts();
        let mut problem = format!("{} {phrase}: {}.", member.name, symptom.describe());
        if let Some(Scheduling { late_ms: late_ms @ LATE_MS_MIN.., longest_ms, .. }) =
            member.scheduling
        {
            problem += &format!(
                " In the last second, it could not run for {late_ms} ms, up to {longest_ms} ms at a time."
            );
        }
        let check = if let Symptom::Fsync { .. } = symptom { Check::Fsync } else { Check::Lag };
        report.add(Warning, check, problem, advice);
    }
}

/// Whether the causes depend on this member's [`Scheduling`]: it is slow, or it leads one that is.
pub(super) fn needs_scheduling(
    member: &MemberFacts,
    all: &[MemberFacts],
    max_fsync_ms: u32,
) -> bool {
    let symptom = |member| Symptom::of(member, all, max_fsync_ms);
    let has_slow_acks =
        || all.iter().any(|other| matches!(symptom(other), Some(Symptom::Ack { .. })));
    symptom(member).is_some() || (leads(member) && has_slow_acks())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_member_that_runs_on_time_has_a_slow_disk_or_network() {
        let member = |scheduling| MemberFacts { scheduling, ..MemberFacts::for_tests(1) };
        let quiet = Scheduling { waited_ms: Some(0), ..Scheduling::default() };
        let late = Scheduling { late_ms: 600, longest_ms: 90, ..quiet };
        let (fsync, ack) = (Symptom::Fsync { ms: 200.0 }, Symptom::Ack { ms: 300.0 });
        let busy = Scheduling { busiest_percent: 95, ..quiet };
        for (own, symptom, leader, expected) in [
            (Some(quiet), fsync, quiet, Cause::Disk),
            (Some(busy), fsync, quiet, Cause::Disk),
            (Some(late), fsync, quiet, Cause::Paused),
            (Some(Scheduling { waited_ms: Some(580), ..late }), fsync, quiet, Cause::BusyMachine),
            (
                Some(Scheduling { waited_ms: Some(580), throttled: 7, ..late }),
                ack,
                quiet,
                Cause::CpuLimit,
            ),
            (Some(Scheduling { waited_ms: None, ..late }), fsync, quiet, Cause::Unknown),
            (Some(Scheduling { longest_ms: 20, ..late }), fsync, quiet, Cause::Unknown),
            (None, fsync, quiet, Cause::Unknown),
            (Some(busy), ack, quiet, Cause::Overload),
            (Some(quiet), ack, quiet, Cause::Network),
            (Some(quiet), ack, late, Cause::Unknown),
            (Some(quiet), ack, busy, Cause::Unknown),
        ] {
            assert_eq!(
                cause(&member(own), symptom, Some(&member(Some(leader)))),
                expected,
                "{own:?}"
            );
        }
    }
}
