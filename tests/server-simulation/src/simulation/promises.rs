//! The times that users are promised. Every bound of a check comes from here, and none from what the server
//! does. `docs/use/clients.md` has the same rules, in the same words.

use histories::days::Burst;
use std::time::Duration;

/// The default of `leaderTimeoutMs`.
pub(super) const LEADER_TIMEOUT: Duration = Duration::from_millis(1_250);

/// **A dead client's nodes go within its timeout and 4 s, plus any time without a quorum**, whichever
/// members fail with it. The timeout counts 1 % longer, because clocks drift. If a new leader reaches no
/// majority that has kept running since the last leader, all timeouts begin again. They also do when a
/// standalone server resumes after a full disk.
pub(super) fn expiry(timeout: Duration) -> Duration {
    timeout + timeout / 100 + Duration::from_secs(4)
}

/// **A third of the timeout is added if the client's member fails too,** or if the client has just moved and
/// the leader changes.
pub(super) fn expiry_without_member(timeout: Duration) -> Duration {
    expiry(timeout) + timeout / 3
}

/// **A connected majority serves within 5 s and a synchronisation.** A majority is connected if one of its
/// members reaches the others in both directions, and none of them has a newer history. A simulated tree
/// is synchronised within a second.
pub(super) const FAIL_OVER: Duration = Duration::from_secs(5 + 1);

/// Votes don't show that a firewall drops only the packets of the quorum port. **Each member with such a link
/// may win one election in vain, which adds 2 s.**
pub(super) const FUTILE_ELECTION: Duration = Duration::from_secs(2);

/// **Slow disks and links add what an election needs of them:** three fsyncs, behind one that is under way,
/// and six round trips.
pub(super) fn fail_over(sync: Duration, round_trip: Duration) -> Duration {
    FAIL_OVER + sync * 4 + round_trip * 6
}

/// **A write waits for the quorum's fsync that is under way, for its own, and for two round trips.** So does
/// each further 8 MiB of the writes before it, or each `globalOutstandingLimit` of them.
pub(super) fn write(sync: Duration, round_trip: Duration, before: Burst) -> Duration {
    let count = before.clients * before.writes;
    let windows = 1 + (count * before.bytes).div_ceil(8 << 20).max(count.div_ceil(1_000));
    UNDISTURBED_WRITE + (sync + round_trip) * 2 * windows as u32
}

/// **Nobody waits for a minority.** A write takes no longer than on a healthy ensemble, which is this long
/// on the slowest simulated machines.
pub(super) const UNDISTURBED_WRITE: Duration = Duration::from_millis(400);

/// **A member whose connections the others refuse lets its clients go within twice `leaderTimeoutMs`.**
pub(super) const REFUSED_MEMBER: Duration = LEADER_TIMEOUT.saturating_mul(2);

/// **If the others are only silent, it keeps its clients for `syncLimit`.** This is the operator's.
pub(super) const SILENCED_MEMBER: Duration = Duration::from_secs(10);
