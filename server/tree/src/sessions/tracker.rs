//! Tracks sessions and decides when a silent one expires.
//!
//! # The rule
//!
//! Members report to the leader which sessions were active. The last reported packet of a session
//! reached its member at `a`, and the leader learned of it at `r`, so `a <= r`. The session's
//! timeout is `t`. The leader expires the session at `x` only if
//!
//! ```text
//! r + t <= x    and    r + t <= c
//! ```
//!
//! where the member has reported everything that reached it before `c`.
//!
//! **Never early.** A client relies on its session until `t` after it sent the last packet that was
//! answered. Members don't answer a packet that arrives `t` or more after the one before it
//! (in `zk-frontend`). So an answered packet after the last reported one would have arrived before
//! `a + t <= c`, and would have been reported too. There is none, so the client stops relying on
//! its session by `a + t <= x`.
//!
//! | event | what replaces `r` |
//! | --- | --- |
//! | the member's connection to the leader ends | when it ended, plus [`LOST_MEMBER_GRACE_MS`]: the member may have answered until then |
//! | the leader disconnects the member because it lags | the same plus syncLimit: the member may not notice that before its lease ends |
//! | another leader takes over | when it took over, plus syncLimit, even if the client reconnects sooner: the old leader answers for that long without a quorum |
//! | the session moves | when the new member asked for it; `c` is the earlier of both members' values, since the client may have returned to the old member meanwhile |
//! | the leader's process was paused | `r` plus the pause |
//!
//! `docs/inside/histories.md` describes a partition that the wait for the old leader does not cover.
//!
//! **Never late.** The leader asks for reports twice a tick, so `r` and `c` are each half a tick
//! and a round trip late at most. A bucket is an eighth of a tick. With a stable leader and a
//! connected member, `x` is less than `a + t` plus 1.25 ticks and two round trips.
//!
//! Java rounds up to whole ticks instead, and does not wait for reports. Source:
//! `SessionTrackerImpl.java`, `ExpiryQueue.java`.

use crate::hash::HashMap;
use crate::sparse_tables::ShrinkIfSparse as _;
use std::collections::BTreeMap;
use zk_protocol::ids::{ServerId, SessionId};
use zk_protocol::txn::SessionCheck;

/// For how many milliseconds a member may still answer clients after the leader has lost it. Both
/// time out after syncLimit. But if only the member's packets are lost, it still receives pings
/// until TCP notices the missing acknowledgements.
pub(crate) const LOST_MEMBER_GRACE_MS: i64 = 1_500;

const BUCKETS_PER_TICK: i64 = 8;

/// For a session that is in no bucket.
const NO_BUCKET: i64 = i64::MAX;

#[derive(Debug)]
struct Tracked {
    timeout_ms: i32,
    /// `r + t`: the session does not expire earlier.
    expires_ms: i64,
    /// The timeout never begins earlier: until then, a lost member or leader may answer the client.
    timeout_from_ms: i64,
    /// The session's bucket, which is due at `expires_ms` or earlier.
    bucket_ms: i64,
    /// Its end is proposed or about to be: activity no longer extends it.
    closing: bool,
    owner: Option<ServerId>,
    /// The previous owner. The client may still be there.
    former_owner: Option<ServerId>,
}

impl Tracked {
    /// The timeout begins at `from_ms` or later, even if the client reconnects sooner.
    fn extend_from(&mut self, from_ms: i64) {
        self.timeout_from_ms = self.timeout_from_ms.max(from_ms);
        self.expires_ms = self.expires_ms.max(from_ms + i64::from(self.timeout_ms));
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
    /// `c` of each member that is connected and has sessions.
    reported_until: HashMap<ServerId, i64>,
}

impl SessionTracker {
    /// Creates an empty tracker; `tick_ms` is tickTime.
    #[must_use]
    pub fn new(tick_ms: i32) -> Self {
        SessionTracker {
            bucket_ms: (i64::from(tick_ms) / BUCKETS_PER_TICK).max(1),
            sessions: HashMap::default(),
            buckets: BTreeMap::new(),
            reported_until: HashMap::default(),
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

    /// Whether the session's end is proposed or about to be.
    #[must_use]
    pub fn is_closing(&self, session: SessionId) -> bool {
        self.sessions.get(&session).is_some_and(|known| known.closing)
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
                former_owner: None,
            };
            self.sessions.insert(session, tracked);
        }
        self.touch(session, timeout_ms, heard_ms);
        new
    }

    /// Marks the session as active and sets its timeout. False if it is unknown or closing.
    pub fn touch(&mut self, session: SessionId, timeout_ms: i32, heard_ms: i64) -> bool {
        let Some(known) = self.sessions.get_mut(&session) else {
            return false;
        };
        if known.closing {
            return false;
        }
        known.timeout_ms = timeout_ms;
        known.expires_ms = heard_ms.max(known.timeout_from_ms) + i64::from(timeout_ms);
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

    /// Applies a member's report: the sessions that were active since its last one, with their
    /// timeouts. The member has now reported everything that reached it before `until_ms`. A report
    /// never makes a session expire earlier, since the session may have moved in the meantime.
    pub fn report(
        &mut self,
        member: ServerId,
        until_ms: i64,
        touched: impl IntoIterator<Item = (SessionId, i32)>,
        now_ms: i64,
    ) {
        for (session, timeout_ms) in touched {
            if let Some(known) = self.sessions.get_mut(&session) {
                // A follower reports a longer timeout for the clients of an observer that it has lost.
                let expires_ms = now_ms + i64::from(timeout_ms);
                known.extend_from(expires_ms - i64::from(known.timeout_ms));
            }
        }
        let until_ms = until_ms.min(now_ms);
        let reported = self.reported_until.entry(member).or_insert(until_ms);
        *reported = until_ms.max(*reported);
    }

    /// A member's connection has ended, so the activity that it had not reported is unknown. It
    /// stops answering clients at `stopped_ms`.
    pub fn extend_sessions_of_lost_member(&mut self, member: ServerId, stopped_ms: i64) {
        self.reported_until.remove(&member);
        for known in self.sessions.values_mut() {
            if [known.owner, known.former_owner].contains(&Some(member)) {
                known.extend_from(stopped_ms + LOST_MEMBER_GRACE_MS);
            }
        }
    }

    /// Extends all sessions by the time for which this process was paused and received nothing.
    pub fn postpone(&mut self, paused_ms: i64) {
        for known in self.sessions.values_mut() {
            known.expires_ms = known.expires_ms.saturating_add(paused_ms);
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
                let mut owners = known.owner.iter().chain(&known.former_owner);
                let all_reported = owners.all(|owner| {
                    let until_ms = self.reported_until.get(owner);
                    until_ms.is_none_or(|until_ms| *until_ms >= known.expires_ms)
                });
                if known.expires_ms <= now_ms && all_reported {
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
            Some(known) if !known.closing && known.expires_ms <= now_ms => {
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

    /// The member that serves the session, if known.
    #[must_use]
    pub fn owner(&self, session: SessionId) -> Option<ServerId> {
        self.sessions.get(&session)?.owner
    }

    /// Sets the member that serves the session. Returns false if the session is unknown or closing.
    pub fn set_owner(&mut self, session: SessionId, owner: ServerId) -> bool {
        match self.sessions.get_mut(&session) {
            Some(known) if !known.closing => {
                if known.owner != Some(owner) {
                    known.former_owner = known.owner.replace(owner);
                }
                // It has reported nothing yet.
                self.reported_until.entry(owner).or_insert(i64::MIN);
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
                    self.set_owner(session, from);
                    SessionCheck::Ok
                }
                Some(owner) if owner == from => SessionCheck::Ok,
                Some(_) => SessionCheck::Moved,
            },
        }
    }
}
