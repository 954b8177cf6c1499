//! Tracks sessions and decides when a silent one expires.
//!
//! # The rule
//!
//! A client relies on its session until its timeout `t` has passed since it sent the last packet
//! that was answered. Members keep two promises (in `zk-frontend`):
//!
//! 1. A connection answers a packet only if it has read it before the end of its session's *lease*, and of
//!    its member's. Both begin when the leader accepts a [`Report`]. So the leader knows which members may
//!    answer, and until when.
//! 2. A connection does not answer a packet that arrives `t` or more after the one before it.
//!
//! Let `r` be the time of the last packet that the leader has learned of. It expires the session once
//! `r + t` has passed, and one of these holds for each member that got a lease for the session:
//!
//! - The member has reported everything that reached it before `r + t`. By the second promise, it
//!   has answered no later packet, and will not.
//! - `t` has passed since that lease ended, or the member's.
//!
//! The loss of a member is no event here: its reports stop, so the second condition decides. Both
//! conditions also hold for the leases of earlier leaders ([`SessionTracker::inherit`]).
//!
//! **Never late.** A lease counts from the session's last packet, however late the report is. So a session
//! expires at most `t`, a lease and a bucket after a member last read a packet. If its members report in
//! time, it needs no lease, but two rounds of pings. [`at_least_ms`] adds 1 % to `t`.
//!
//! Java rounds up to whole ticks instead, and does not wait for reports. Source:
//! `SessionTrackerImpl.java`, `ExpiryQueue.java`.

use crate::drift::at_least_ms;
use crate::summary::Summary;
use std::collections::BTreeMap;
use zk_protocol::ids::{ServerId, SessionId, Zxid};
use zk_protocol::txn::SessionCheck;
use zk_tree::hash::HashMap;
use zk_tree::sparse_tables::ShrinkIfSparse as _;
use zk_zab::wire::{ActiveSession, ProcessId};

const BUCKETS_PER_TICK: i64 = 8;
const BUCKET_MS_MAX: i64 = 250;

/// For a session that is in no bucket.
const NO_BUCKET: i64 = i64::MAX;

/// For how long a reporter is remembered after its lease. Without that, its sessions may expire later.
const REPORTER_MEMORY_MS: i64 = 600_000;

/// Clients ping after a third of their timeout. Source: `ClientCnxn.java` SendThread.
pub(crate) fn ping_interval_ms(timeout_ms: i32) -> i64 {
    i64::from(timeout_ms.max(0)) / 3
}

/// The sender of reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Reporter {
    /// A member that repeats what it has reported in vain, also to the next leader. Its sessions' leases
    /// span a ping.
    Process(ProcessId),
    /// A member that does not: on its next connection, it is another reporter. A follower that relays
    /// reports names the connection of its observer.
    Link { conn: u64, observer: Option<u64> },
}

/// The times of a member's report of active sessions.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Report {
    pub(crate) from: Reporter,
    /// The sender has now reported everything that reached it before this time.
    pub(crate) until_ms: i64,
    /// The end of the sender's own lease.
    pub(crate) lease_end_ms: i64,
}

/// The connection that a session had before it was resumed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FormerConnection {
    /// Its member. `None` if this leader does not know.
    pub owner: Option<ServerId>,
    /// The last transaction of the session that this leader has prepared, or [`Zxid::ZERO`].
    pub last_zxid: Zxid,
}

/// A member's permission to answer a session.
#[derive(Debug)]
struct Lease {
    holder: Reporter,
    end_ms: i64,
    /// The session's timeout at that member.
    timeout_ms: i32,
}

impl Lease {
    /// Whether the client may still rely on an answer under this lease.
    fn is_relied_on(&self, reporters: &Reporters, now_ms: i64) -> bool {
        now_ms < timeout_end_ms(reporters.end_of(self), self.timeout_ms)
    }
}

/// What the members have reported about themselves.
#[derive(Debug, Default)]
struct Reporters {
    /// The latest times of each.
    reports: BTreeMap<Reporter, Report>,
    /// No member's lease from an earlier leader lasts longer.
    inherited_end_ms: i64,
}

impl Reporters {
    fn record(&mut self, mut report: Report, now_ms: i64) {
        report.until_ms = report.until_ms.min(now_ms);
        if let Some(earlier) = self.reports.get(&report.from) {
            report.until_ms = report.until_ms.max(earlier.until_ms);
            report.lease_end_ms = report.lease_end_ms.max(earlier.lease_end_ms);
        } else {
            self.reports.retain(|_, other| other.lease_end_ms >= now_ms - REPORTER_MEMORY_MS);
        }
        self.reports.insert(report.from, report);
    }

    /// Until when a lease can be used, unless its holder renews its own.
    fn end_of(&self, lease: &Lease) -> i64 {
        let own_end_ms = self.reports.get(&lease.holder).map(|report| report.lease_end_ms);
        lease.end_ms.min(own_end_ms.unwrap_or(i64::MAX).max(self.inherited_end_ms))
    }

    fn has_reported(&self, holder: Reporter, until_ms: i64) -> bool {
        self.reports.get(&holder).is_some_and(|report| report.until_ms >= until_ms)
    }
}

/// When a timeout that starts at `from_ms` has passed on every clock, in spite of drift.
fn timeout_end_ms(from_ms: i64, timeout_ms: i32) -> i64 {
    from_ms.saturating_add(at_least_ms(timeout_ms.into()))
}

#[derive(Debug)]
struct Tracked {
    timeout_ms: i32,
    /// `r + t`: the session does not expire earlier.
    expires_ms: i64,
    /// `r`. A connect response counts as an answer to a packet.
    active_ms: i64,
    /// No lease of an earlier leader lasts longer, except those in `leases`.
    inherited_end_ms: i64,
    /// The session's bucket, which is due at [`Tracked::due_ms`] or earlier.
    bucket_ms: i64,
    /// Its end is proposed or about to be: activity no longer extends it.
    closing: bool,
    owner: Option<ServerId>,
    /// See [`FormerConnection::last_zxid`].
    last_zxid: Zxid,
    leases: Vec<Lease>,
}

impl Tracked {
    fn new(timeout_ms: i32) -> Self {
        Tracked {
            timeout_ms,
            expires_ms: i64::MIN,
            inherited_end_ms: i64::MIN,
            active_ms: i64::MIN,
            bucket_ms: NO_BUCKET,
            closing: false,
            owner: None,
            last_zxid: Zxid::ZERO,
            leases: Vec::new(),
        }
    }

    /// The session does not expire earlier.
    fn due_ms(&self) -> i64 {
        self.expires_ms.max(timeout_end_ms(self.inherited_end_ms, self.timeout_ms))
    }

    fn note_activity(&mut self, at_ms: i64, timeout_ms: i32) {
        self.active_ms = self.active_ms.max(at_ms);
        self.expires_ms = self.expires_ms.max(timeout_end_ms(at_ms, timeout_ms));
    }

    /// Records a lease, or extends the holder's existing one. Returns until when it can be used. A new
    /// holder also clears out the leases that no client can rely on any more.
    fn grant(&mut self, new: Lease, reporters: &Reporters, now_ms: i64) -> i64 {
        if let Some(lease) = self.leases.iter_mut().find(|lease| lease.holder == new.holder) {
            lease.end_ms = lease.end_ms.max(new.end_ms);
            lease.timeout_ms = lease.timeout_ms.max(new.timeout_ms);
            return reporters.end_of(lease);
        }
        let end_ms = reporters.end_of(&new);
        self.leases.retain(|lease| lease.is_relied_on(reporters, now_ms));
        // Most sessions never move.
        self.leases.reserve_exact(1);
        self.leases.push(new);
        end_ms
    }

    /// Whether the session's timeout has passed, and each holder of a lease has either reported all
    /// activity until then, or can't be relied on any more. See the rule in the module's
    /// documentation.
    fn is_expired(&self, reporters: &Reporters, now_ms: i64) -> bool {
        let is_settled = |lease: &Lease| {
            reporters.has_reported(lease.holder, self.expires_ms)
                || !lease.is_relied_on(reporters, now_ms)
        };
        self.due_ms() <= now_ms && self.leases.iter().all(is_settled)
    }

    /// Names only the holder of the longest lease. The others count as used until their ends.
    fn summary(&self) -> Summary {
        let longest = self.leases.iter().max_by_key(|lease| lease.end_ms);
        let holder = longest.map(|lease| lease.holder);
        let others = self.leases.iter().filter(|lease| Some(lease.holder) != holder);
        let answered_ms = self.active_ms.max(self.inherited_end_ms);
        let from_ms = others.map(|lease| lease.end_ms).fold(answered_ms, i64::max);
        Summary {
            end_ms: longest.map_or(from_ms, |lease| lease.end_ms.max(from_ms)),
            holder: match holder {
                Some(Reporter::Process(process)) => Some((process, from_ms)),
                Some(Reporter::Link { .. }) | None => None,
            },
        }
    }
}

/// Sessions with their timeouts and owners. All times are milliseconds of one monotonic clock.
#[derive(Debug)]
pub struct SessionTracker {
    bucket_ms: i64,
    sessions: HashMap<SessionId, Tracked>,
    /// Sessions by when to check them. Activity does not move a session to another bucket: that
    /// happens when its bucket is due, so that activity costs one lookup. An entry counts only if
    /// it is the session's `bucket_ms`.
    buckets: BTreeMap<i64, Vec<SessionId>>,
    reporters: Reporters,
}

impl SessionTracker {
    /// Creates an empty tracker; `tick_ms` is tickTime.
    #[must_use]
    pub fn new(tick_ms: i32) -> Self {
        SessionTracker {
            bucket_ms: (i64::from(tick_ms) / BUCKETS_PER_TICK).clamp(1, BUCKET_MS_MAX),
            sessions: HashMap::default(),
            buckets: BTreeMap::new(),
            reporters: Reporters::default(),
        }
    }

    /// The number of sessions, including closing ones.
    #[must_use]
    pub fn len(&self) -> usize {
        self.sessions.len()
    }

    /// Whether there are no sessions.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.sessions.is_empty()
    }

    /// All sessions, including closing ones.
    pub fn sessions(&self) -> impl Iterator<Item = SessionId> + '_ {
        self.sessions.keys().copied()
    }

    /// All sessions, each with the earliest time at which it can expire.
    pub fn expiries(&self) -> impl Iterator<Item = (SessionId, i64)> {
        self.sessions.iter().map(|(session, known)| (*session, known.due_ms()))
    }

    pub(crate) fn summaries(&self) -> impl Iterator<Item = (SessionId, Summary)> {
        self.sessions.iter().map(|(session, known)| (*session, known.summary()))
    }

    pub(crate) fn summary(&self, session: SessionId) -> Option<Summary> {
        self.sessions.get(&session).map(Tracked::summary)
    }

    /// Whether the session is known.
    #[must_use]
    pub fn contains(&self, session: SessionId) -> bool {
        self.sessions.contains_key(&session)
    }

    /// The session's timeout in milliseconds.
    #[must_use]
    pub fn timeout_ms(&self, session: SessionId) -> Option<i32> {
        self.sessions.get(&session).map(|known| known.timeout_ms)
    }

    /// Adds a session, or notes activity of a known one. Returns whether it is new.
    pub fn add(&mut self, session: SessionId, timeout_ms: i32, heard_ms: i64) -> bool {
        let is_new = !self.sessions.contains_key(&session);
        if is_new {
            self.sessions.insert(session, Tracked::new(timeout_ms));
        }
        self.touch(session, timeout_ms, heard_ms);
        is_new
    }

    /// Adds a session that earlier leaders have let members answer until `lease_end_ms` at the latest.
    pub(crate) fn inherit(&mut self, session: SessionId, timeout_ms: i32, lease_end_ms: i64) {
        let tracked = Tracked { inherited_end_ms: lease_end_ms, ..Tracked::new(timeout_ms) };
        self.sessions.insert(session, tracked);
        self.reporters.inherited_end_ms = lease_end_ms;
        self.schedule(session, i64::MIN);
    }

    /// Corrects [`SessionTracker::inherit`] by what the last leader knew.
    pub(crate) fn shorten_inherited(&mut self, session: SessionId, last: Summary, now_ms: i64) {
        let Some(known) = self.sessions.get_mut(&session) else {
            return;
        };
        let end_ms = known.inherited_end_ms.min(last.end_ms);
        known.inherited_end_ms = end_ms;
        if let Some((process, from_ms)) = last.holder {
            let (holder, timeout_ms) = (Reporter::Process(process), known.timeout_ms);
            known.inherited_end_ms = end_ms.min(from_ms);
            known.note_activity(known.inherited_end_ms, timeout_ms);
            known.grant(Lease { holder, end_ms, timeout_ms }, &self.reporters, now_ms);
        }
        self.schedule(session, i64::MIN);
    }

    /// Marks the session as active and sets its timeout. A shorter one holds at once, because the
    /// client has asked for it. False if the session is unknown or closing.
    pub fn touch(&mut self, session: SessionId, timeout_ms: i32, heard_ms: i64) -> bool {
        let Some(known) = self.sessions.get_mut(&session) else {
            return false;
        };
        if known.closing {
            return false;
        }
        known.timeout_ms = timeout_ms;
        known.expires_ms = timeout_end_ms(heard_ms, timeout_ms);
        known.active_ms = known.active_ms.max(heard_ms);
        for lease in &mut known.leases {
            lease.timeout_ms = lease.timeout_ms.min(timeout_ms);
        }
        // Needed if the timeout became shorter, or if the session is in no bucket any more.
        self.schedule(session, i64::MIN);
        true
    }

    /// Puts the session into the bucket in which it can first expire, but not before `from_ms`
    /// (`i64::MIN` for no such bound). A session in an earlier bucket stays there.
    fn schedule(&mut self, session: SessionId, from_ms: i64) {
        let Some(known) = self.sessions.get_mut(&session) else {
            return;
        };
        let due_ms = known.due_ms().max(from_ms);
        let bucket_ms = (due_ms + self.bucket_ms - 1).div_euclid(self.bucket_ms) * self.bucket_ms;
        if bucket_ms < known.bucket_ms {
            known.bucket_ms = bucket_ms;
            self.buckets.entry(bucket_ms).or_default().push(session);
        }
    }

    /// Applies a member's report of active sessions, and records a lease for
    /// each. Returns those that get none, because they are unknown or closing. A report never makes
    /// a session expire earlier, since the session may have moved in the meantime.
    pub(crate) fn report(
        &mut self,
        report: Report,
        sessions: &[ActiveSession],
        now_ms: i64,
    ) -> Vec<SessionId> {
        self.reporters.record(report, now_ms);
        let (holder, mut refused) = (report.from, Vec::new());
        for &ActiveSession { session, timeout_ms, silent_ms } in sessions {
            let Some(known) = self.sessions.get_mut(&session).filter(|known| !known.closing) else {
                refused.push(session);
                continue;
            };
            let silent_ms = i64::from(silent_ms.max(0));
            let span_ms = match holder {
                Reporter::Process(_) => ping_interval_ms(timeout_ms),
                Reporter::Link { .. } => 0,
            };
            let end_ms = report.lease_end_ms.saturating_add(span_ms - silent_ms);
            let end_ms = known.grant(Lease { holder, end_ms, timeout_ms }, &self.reporters, now_ms);
            // The report may be late. But nothing was answered after the last lease, which can be an
            // earlier one.
            known.note_activity(
                (now_ms - silent_ms).min(end_ms.max(known.inherited_end_ms)),
                timeout_ms,
            );
        }
        refused
    }

    /// Removes a session that has ended.
    pub fn remove(&mut self, session: SessionId) {
        if self.sessions.remove(&session).is_some() {
            self.sessions.shrink_if_sparse();
        }
    }

    /// Refuses the session from now on: its end is proposed or about to be.
    pub fn set_closing(&mut self, session: SessionId) {
        if let Some(known) = self.sessions.get_mut(&session) {
            known.closing = true;
        }
    }

    /// Returns the sessions that have expired, each only once. The caller ends them with
    /// [`SessionTracker::close_if_expired`]; until then, their clients may still come back.
    pub fn expired(&mut self, now_ms: i64) -> Vec<SessionId> {
        let mut expired = Vec::new();
        while let Some(bucket) = self.buckets.first_entry()
            && *bucket.key() <= now_ms
        {
            let (bucket_ms, sessions) = bucket.remove_entry();
            for session in sessions {
                let Some(known) = self.sessions.get_mut(&session) else {
                    continue;
                };
                if known.closing || known.bucket_ms != bucket_ms {
                    continue;
                }
                known.bucket_ms = NO_BUCKET;
                if known.is_expired(&self.reporters, now_ms) {
                    expired.push(session);
                } else {
                    self.schedule(session, now_ms + 1);
                }
            }
        }
        // The order is part of what the leader proposes; a hash table's would differ between runs.
        expired.sort_unstable();
        expired
    }

    /// If the session is still expired, refuses it from now on and returns true. Returns false if
    /// it was active since, or is unknown or already closing.
    pub fn close_if_expired(&mut self, session: SessionId, now_ms: i64) -> bool {
        match self.sessions.get_mut(&session) {
            Some(known) if !known.closing && known.is_expired(&self.reporters, now_ms) => {
                known.closing = true;
                true
            }
            Some(known) if !known.closing => {
                self.schedule(session, i64::MIN);
                false
            }
            _ => false,
        }
    }

    /// When [`SessionTracker::expired`] next has sessions to check.
    #[must_use]
    pub fn next_check_ms(&self) -> Option<i64> {
        self.buckets.keys().next().copied()
    }

    /// Moves the session to the member `owner`, where `zxid` creates or resumes it. `None` if the session
    /// is unknown or closing.
    pub fn move_to(
        &mut self,
        session: SessionId,
        owner: ServerId,
        zxid: Zxid,
    ) -> Option<FormerConnection> {
        let known = self.sessions.get_mut(&session).filter(|known| !known.closing)?;
        let former = FormerConnection { owner: known.owner, last_zxid: known.last_zxid };
        (known.owner, known.last_zxid) = (Some(owner), zxid);
        Some(former)
    }

    /// The move at `zxid` is complete without its transaction, so no later one has to wait for that.
    pub fn complete_move(&mut self, session: SessionId, zxid: Zxid) {
        if let Some(known) = self.sessions.get_mut(&session)
            && known.last_zxid == zxid
        {
            known.last_zxid = Zxid::ZERO;
        }
    }

    /// Notes that a member has kept the session's connection from an earlier leader, unless the session
    /// has moved since.
    pub fn add_held(&mut self, session: SessionId, owner: ServerId) {
        if let Some(known) = self.sessions.get_mut(&session) {
            known.owner.get_or_insert(owner);
        }
    }

    /// Whether a request through member `from` is valid. It then becomes the transaction `zxid`. The first
    /// member to send one becomes the owner. Source: `SessionTrackerImpl.java` checkSession.
    pub fn check(&mut self, session: SessionId, from: ServerId, zxid: Zxid) -> SessionCheck {
        let Some(known) = self.sessions.get_mut(&session).filter(|known| !known.closing) else {
            return SessionCheck::Expired;
        };
        if *known.owner.get_or_insert(from) != from {
            return SessionCheck::Moved;
        }
        known.last_zxid = zxid;
        SessionCheck::Ok
    }
}

#[cfg(test)]
mod tests;
