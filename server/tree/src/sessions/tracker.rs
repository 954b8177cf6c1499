//! Tracks sessions and decides when a silent one expires.
//!
//! # The rule
//!
//! A client relies on its session until its timeout `t` has passed since it sent the last packet
//! that was answered. Members keep two promises (in `zk-frontend`):
//!
//! 1. A connection answers a packet only if it has read it before the end of a *lease*. It gets one
//!    when the leader accepts a [`Report`] with its session. So the leader knows which members may
//!    answer, and until when.
//! 2. A connection does not answer a packet that arrives `t` or more after the one before it.
//!
//! Let `r` be when the leader last learned of a packet. It expires the session once `r + t` has
//! passed, and one of these holds for each member that got a lease for the session:
//!
//! - The member has reported everything that reached it before `r + t`. By the second promise, it
//!   has answered no later packet, and will not.
//! - `t` has passed since that lease ended.
//!
//! The loss of a member is no event here: its reports stop, so the second condition decides. A new
//! leader does not know the leases of its predecessors, and starts all timeouts one lease later.
//!
//! **Never late.** A lease counts from the ping that the report answers, even if the report arrives
//! late. Pings are half a tick apart, and a bucket is an eighth of a tick. So a session expires at
//! most `t`, a lease and 0.625 ticks after a member last read a packet. If its members report in
//! time, that is `t`, 1.125 ticks and two round trips. [`at_least_ms`] adds 1 % to `t`.
//!
//! Java rounds up to whole ticks instead, and does not wait for reports. Source:
//! `SessionTrackerImpl.java`, `ExpiryQueue.java`.

use super::at_least_ms;
use crate::hash::HashMap;
use crate::sparse_tables::ShrinkIfSparse as _;
use std::collections::BTreeMap;
use zk_protocol::ids::{ServerId, SessionId};
use zk_protocol::txn::SessionCheck;

const BUCKETS_PER_TICK: i64 = 8;

/// For a session that is in no bucket.
const NO_BUCKET: i64 = i64::MAX;

/// The sender of reports. A member that reconnects is another one: it has forgotten the activity
/// that it had not reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reporter {
    /// The member that has the tracker.
    Own,
    /// The learner with this number of its connection.
    Learner(u64),
    /// An observer that learns from a follower.
    Relayed {
        /// The number of the follower's connection to the leader.
        follower: u64,
        /// The number of the observer's connection to the follower.
        observer: u64,
    },
}

/// The times of a member's report of active sessions.
#[derive(Clone, Copy, Debug)]
pub struct Report {
    /// The sender.
    pub from: Reporter,
    /// The sender has now reported everything that reached it before this time.
    pub until_ms: i64,
    /// The sender may answer the reported sessions until this time.
    pub lease_end_ms: i64,
}

impl Report {
    /// A report of the tracker's own member. The tracker can't lose that member, so it always waits
    /// for its next report.
    #[must_use]
    pub fn own(until_ms: i64) -> Self {
        Report { from: Reporter::Own, until_ms, lease_end_ms: i64::MAX }
    }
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
    fn is_relied_on(&self, now_ms: i64) -> bool {
        now_ms < timeout_end_ms(self.end_ms, self.timeout_ms)
    }
}

fn timeout_end_ms(from_ms: i64, timeout_ms: i32) -> i64 {
    from_ms.saturating_add(at_least_ms(timeout_ms.into()))
}

#[derive(Debug)]
struct Tracked {
    timeout_ms: i32,
    /// `r + t`: the session does not expire earlier.
    expires_ms: i64,
    /// The timeout never begins earlier: until then, leases of an earlier leader may last.
    timeout_from_ms: i64,
    /// The session's bucket, which is due at `expires_ms` or earlier.
    bucket_ms: i64,
    /// Its end is proposed or about to be: activity no longer extends it.
    closing: bool,
    owner: Option<ServerId>,
    leases: Vec<Lease>,
}

impl Tracked {
    fn grant(&mut self, new: Lease, now_ms: i64) {
        if let Some(lease) = self.leases.iter_mut().find(|lease| lease.holder == new.holder) {
            lease.end_ms = lease.end_ms.max(new.end_ms);
            lease.timeout_ms = lease.timeout_ms.max(new.timeout_ms);
            return;
        }
        self.leases.retain(|lease| lease.is_relied_on(now_ms));
        // Most sessions never move.
        self.leases.reserve_exact(1);
        self.leases.push(new);
    }

    fn is_expired(&self, reports: &BTreeMap<Reporter, Report>, now_ms: i64) -> bool {
        let has_reported = |holder| {
            reports.get(holder).is_some_and(|report: &Report| report.until_ms >= self.expires_ms)
        };
        self.expires_ms <= now_ms
            && self.leases.iter().all(|it| has_reported(&it.holder) || !it.is_relied_on(now_ms))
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
    /// The most complete report of each sender.
    reports: BTreeMap<Reporter, Report>,
}

impl SessionTracker {
    /// Creates an empty tracker; `tick_ms` is tickTime.
    #[must_use]
    pub fn new(tick_ms: i32) -> Self {
        SessionTracker {
            bucket_ms: (i64::from(tick_ms) / BUCKETS_PER_TICK).max(1),
            sessions: HashMap::default(),
            buckets: BTreeMap::new(),
            reports: BTreeMap::new(),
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
        self.sessions.iter().map(|(session, known)| (*session, known.expires_ms))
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
        let new = !self.sessions.contains_key(&session);
        if new {
            let tracked = Tracked {
                timeout_ms,
                expires_ms: i64::MIN,
                timeout_from_ms: heard_ms,
                bucket_ms: NO_BUCKET,
                closing: false,
                owner: None,
                leases: Vec::new(),
            };
            self.sessions.insert(session, tracked);
        }
        self.touch(session, timeout_ms, heard_ms);
        new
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
        known.expires_ms = timeout_end_ms(heard_ms.max(known.timeout_from_ms), timeout_ms);
        for lease in &mut known.leases {
            lease.timeout_ms = lease.timeout_ms.min(timeout_ms);
        }
        // Needed if the timeout became shorter, or if the session is in no bucket any more.
        self.schedule(session, i64::MIN);
        true
    }

    /// Has the session checked when it expires, but not before `from_ms`.
    fn schedule(&mut self, session: SessionId, from_ms: i64) {
        let Some(known) = self.sessions.get_mut(&session) else {
            return;
        };
        let due_ms = known.expires_ms.max(from_ms);
        let bucket_ms = (due_ms + self.bucket_ms - 1).div_euclid(self.bucket_ms) * self.bucket_ms;
        if bucket_ms < known.bucket_ms {
            known.bucket_ms = bucket_ms;
            self.buckets.entry(bucket_ms).or_default().push(session);
        }
    }

    /// Applies a member's report of active sessions with their timeouts, and records a lease for
    /// each. Returns those that get none, because they are unknown or closing. A report never makes
    /// a session expire earlier, since the session may have moved in the meantime.
    pub fn report(
        &mut self,
        mut report: Report,
        touched: impl IntoIterator<Item = (SessionId, i32)>,
        now_ms: i64,
    ) -> Vec<SessionId> {
        let (holder, end_ms) = (report.from, report.lease_end_ms);
        // The sender answers nothing that it read after its lease, however late the report is.
        let active_ms = now_ms.min(end_ms);
        let mut refused = Vec::new();
        for (session, timeout_ms) in touched {
            let Some(known) = self.sessions.get_mut(&session).filter(|known| !known.closing) else {
                refused.push(session);
                continue;
            };
            let from_ms = active_ms.max(known.timeout_from_ms);
            known.expires_ms = known.expires_ms.max(timeout_end_ms(from_ms, timeout_ms));
            known.grant(Lease { holder, end_ms, timeout_ms }, now_ms);
        }
        report.until_ms = report.until_ms.min(now_ms);
        match self.reports.get(&holder) {
            Some(earlier) => report.until_ms = report.until_ms.max(earlier.until_ms),
            // Senders of ended connections must not accumulate.
            None => self.reports.retain(|_, other| other.lease_end_ms >= now_ms),
        }
        self.reports.insert(holder, report);
        refused
    }

    /// Extends all sessions by the time for which this process was paused, up to a full timeout.
    /// Their clients could neither be answered nor move meanwhile.
    pub fn postpone(&mut self, paused_ms: i64, now_ms: i64) {
        for known in self.sessions.values_mut() {
            let latest_ms = timeout_end_ms(now_ms, known.timeout_ms).max(known.expires_ms);
            known.expires_ms = known.expires_ms.saturating_add(paused_ms).min(latest_ms);
        }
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
                if known.is_expired(&self.reports, now_ms) {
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
            Some(known) if !known.closing && known.is_expired(&self.reports, now_ms) => {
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

    /// Sets the member that serves the session. Returns false if the session is unknown or closing.
    pub fn set_owner(&mut self, session: SessionId, owner: ServerId) -> bool {
        match self.sessions.get_mut(&session) {
            Some(known) if !known.closing => {
                known.owner = Some(owner);
                true
            }
            _ => false,
        }
    }

    /// Whether a request through member `from` is valid. The first member to send one becomes the
    /// owner. Source: `SessionTrackerImpl.java` checkSession.
    pub fn check(&mut self, session: SessionId, from: ServerId) -> SessionCheck {
        match self.sessions.get_mut(&session) {
            None => SessionCheck::Expired,
            Some(known) if known.closing => SessionCheck::Expired,
            Some(known) => match known.owner {
                None => {
                    known.owner = Some(from);
                    SessionCheck::Ok
                }
                Some(owner) if owner == from => SessionCheck::Ok,
                Some(_) => SessionCheck::Moved,
            },
        }
    }
}
