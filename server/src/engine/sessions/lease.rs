//! Leases: for how long a member may answer clients without contact to the ensemble.
//!
//! With each answer, a client relies on its session for another timeout. So the leader must know until when
//! a member may answer, even one that is cut off or paused, and so must every later leader:
//!
//! 1. A member [reports](super::reports) its active sessions to the leader.
//! 2. The leader tells its followers the new leases with the next round of pings. They
//!    [remember](super::inherited) them.
//! 3. Once a quorum has answered, the leader [grants](super::grants) them. The member counts each from the
//!    session's last packet, so it does not matter how late a message is.
//!
//! `docs/inside/sessions.md` has the whole argument. `zk_tree::sessions::SessionTracker` says when a
//! session expires.
//!
//! This file has the lease of the member itself. Without it, the member opens no sessions, and is not
//! ready. No session's safety depends on it, so it lasts for `syncLimit`, as long as Apache's member serves
//! without its leader. It counts from the last report that the leader has answered. Apache's leader answers
//! no reports: under it, the lease counts from the last message.

use super::Sessions;
use crate::engine::consensus::Mode;
use std::collections::VecDeque;
use std::time::{Duration, Instant};
use tracing::{info, warn};
use zk_config::ServerConfig;
use zk_protocol::ids::Zxid;

/// No leader grants a longer lease, whatever its settings are. That is part of the protocol: a leader that
/// knows nothing about its predecessors allows for this.
pub(super) const LEASE_MS_MAX: i64 = 3_000;

/// A lease can be a tick old when the next one arrives.
const LEASE_TICKS_MIN: i32 = 2;

/// The lease of this member. It outlasts a change of the leader.
pub(super) struct Lease {
    /// syncLimit.
    sync_limit: Duration,
    started: Instant,
    /// Until then, this member has certainly had contact to its leader, or to a quorum.
    last_contact: Option<Instant>,
    /// What the leader had committed when its heartbeats arrived, if this learner still lacks it.
    missing: VecDeque<(Instant, Zxid)>,
    /// The log says that the lease has ended.
    is_end_logged: bool,
}

impl Lease {
    pub(super) fn new(config: &ServerConfig, started: Instant) -> Self {
        let ticks = config.quorum.sync_limit_ticks.max(LEASE_TICKS_MIN);
        let tick = Duration::from_millis(config.tick_time_ms.unsigned_abs().into());
        Lease {
            sync_limit: tick * ticks.unsigned_abs(),
            started,
            last_contact: None,
            missing: VecDeque::new(),
            is_end_logged: false,
        }
    }

    /// The length of the leases that this member grants while it leads.
    pub(super) fn granted_ms(&self) -> i64 {
        i64::try_from(self.sync_limit.as_millis()).unwrap_or(i64::MAX).min(LEASE_MS_MAX)
    }

    /// The longest one that it accepts for a session. A follower passes on the leases of Apache's leader.
    pub(super) fn length_max(&self) -> Duration {
        self.sync_limit.max(Duration::from_millis(LEASE_MS_MAX.unsigned_abs()))
    }

    pub(super) fn extend(&mut self, contact: Instant) {
        self.last_contact = self.last_contact.max(Some(contact));
    }

    pub(super) fn end(&self) -> Instant {
        self.last_contact.map_or(self.started, |contact| contact + self.sync_limit)
    }

    /// Notes what the leader has committed, and what this learner has of it.
    pub(super) fn compare_with_leader(&mut self, leaders: Zxid, own: Zxid) {
        while self.missing.pop_front_if(|(_, committed)| *committed <= own).is_some() {}
        // An epoch's first position has no transaction.
        let is_missing = leaders > own && leaders.counter() > 0;
        if is_missing && self.missing.back().is_none_or(|(_, known)| *known < leaders) {
            self.missing.push_back((Instant::now(), leaders));
        }
    }

    pub(super) fn end_role(&mut self) {
        self.missing.clear();
    }

    /// A lease counts from a contact in the past.
    pub(super) fn assert_invariants(&self) {
        assert!(self.last_contact <= Some(Instant::now()), "the last contact is in the future");
    }
}

impl Sessions {
    /// Call this after a message from Apache's leader.
    pub(crate) fn renew_lease_without_grant(&mut self) {
        self.lease.extend(Instant::now());
    }

    /// `syncLimit` as a time, but at least two ticks.
    pub(crate) fn sync_limit(&self) -> Duration {
        self.lease.sync_limit
    }

    /// Before the first contact, this is the start of the server.
    pub(crate) fn last_contact(&self) -> Instant {
        self.lease.last_contact.unwrap_or(self.lease.started)
    }

    /// No connection has a lease that lasts longer.
    pub(crate) fn lease_end_max(&self) -> Instant {
        Instant::now() + self.lease.length_max()
    }

    pub(crate) fn is_lease_expired(&self) -> bool {
        self.lease.end() <= Instant::now()
    }

    /// Whether this learner lacks a transaction that was committed `syncLimit` ago. Heartbeats overtake
    /// transactions, so its leases don't show that.
    pub(crate) fn is_behind(&self) -> bool {
        self.lease.missing.front().is_some_and(|(since, _)| since.elapsed() > self.lease.sync_limit)
    }

    /// For how long the ensemble may have committed transactions that this member lacks.
    pub(crate) fn without_contact_ms(&self, mode: &Mode) -> i64 {
        if mode.member().is_none() {
            return 0;
        }
        let complete_until = self.lease.missing.front().map(|(since, _)| *since);
        let last = complete_until.into_iter().fold(self.last_contact(), Instant::min);
        i64::try_from(last.elapsed().as_millis()).unwrap_or(i64::MAX)
    }

    /// Lets the frontend open sessions until the end of the lease. Call it only while serving.
    pub(crate) fn publish_lease(&mut self, mode: &Mode) {
        // No other server can expire the sessions of a standalone server.
        if mode.member().is_some() {
            self.frontend.answer_until(self.lease.end());
            self.log_lease_change();
        }
    }

    /// Logs when a member that keeps its role ceases or begins to answer clients.
    fn log_lease_change(&mut self) {
        let has_role = self.frontend.serving().is_some();
        let has_ended = has_role && self.is_lease_expired();
        let had_ended = std::mem::replace(&mut self.lease.is_end_logged, has_ended);
        match (had_ended, has_ended) {
            (false, true) => warn!(
                "contact with the leader or a quorum was not confirmed within syncLimit, so connected clients wait and new clients are refused: check the network, and the load of this member and the leader"
            ),
            (true, false) if has_role => {
                info!("the leader has confirmed contact: serving clients again")
            }
            _ => {}
        }
    }
}
