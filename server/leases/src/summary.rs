//! A session's leases, as a leader tells them to its followers.

use zk_protocol::ids::SessionId;
use zk_zab::wire::{ProcessId, SessionLease};

/// What the next leader must know of a session. See [`SessionLease`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Summary {
    pub(crate) end_ms: i64,
    pub(crate) holder: Option<(ProcessId, i64)>,
}

/// The leases, with times that count from `stamp`.
pub(crate) fn relative_to(
    stamp: i64,
    sessions: impl IntoIterator<Item = (SessionId, Summary)>,
) -> Vec<SessionLease> {
    let relative =
        |ms: i64| ms.saturating_sub(stamp).clamp(i32::MIN.into(), i32::MAX.into()) as i32;
    let leases = sessions.into_iter().map(|(session, Summary { end_ms, holder })| SessionLease {
        session,
        end_ms: relative(end_ms),
        holder: holder.map(|(process, from_ms)| (process, relative(from_ms))),
    });
    leases.collect()
}

/// The inverse of [`relative_to`].
pub(crate) fn summary_from(stamp: i64, lease: &SessionLease) -> Summary {
    let absolute = |ms: i32| stamp.saturating_add(ms.into());
    let holder = lease.holder.map(|(process, from_ms)| (process, absolute(from_ms)));
    Summary { end_ms: absolute(lease.end_ms), holder }
}
