//! Leases: for how long a member may answer clients without contact to the ensemble.
//!
//! With each answer, a client relies on its session for another timeout. So the leader must know
//! until when a member may answer, even one that is cut off or paused. A lease therefore never counts
//! from the arrival of a message, which may be old:
//!
//! - The leader's lease counts from when it sent the newest ping that a quorum has answered. Any
//!   later leader needs one of that quorum, so it starts afterwards, and waits for one lease.
//! - A learner reports its active sessions, and the leader answers with what is left of a lease. The
//!   learner counts that from when it sent the report. The lease ends no later than the leader's own.
//!
//! The answer to a report gives its connections the longest lease that this leader has granted so
//! far. They check it without the engine. `zk_tree::sessions::SessionTracker` says when a session
//! expires.
//!
//! Apache's leader grants no leases. Under it, a learner's lease counts from the last message.

use super::Sessions;
use crate::engine::consensus::Mode;
use std::time::{Duration, Instant};
use tracing::{info, warn};
use zk_config::ServerConfig;
use zk_protocol::ids::ServerId;
use zk_tree::hash::HashMap;
use zk_zab::{Zab, ZabState};

/// A learner's lease can be a tick old when the next one arrives.
const LEASE_TICKS_MIN: i32 = 2;

/// The lease of this member. It outlasts a change of the leader, because the next one waits for it.
pub(super) struct Lease {
    /// syncLimit.
    pub(super) length_ms: i64,
    pub(super) end_ms: i64,
    /// Until then, this member has certainly had contact to its leader, or to a quorum.
    last_contact_ms: i64,
    /// On a leader, when it sent the newest ping that each voter has answered.
    answered_pings_ms: HashMap<ServerId, i64>,
    /// The log says that the lease has ended.
    is_end_logged: bool,
}

impl Lease {
    pub(super) fn new(config: &ServerConfig) -> Self {
        let ticks = config.quorum.sync_limit_ticks.max(LEASE_TICKS_MIN);
        Lease {
            length_ms: i64::from(config.tick_time_ms) * i64::from(ticks),
            end_ms: 0,
            last_contact_ms: 0,
            answered_pings_ms: HashMap::default(),
            is_end_logged: false,
        }
    }

    pub(super) fn extend(&mut self, contact_ms: i64, length_ms: i64) {
        self.last_contact_ms = self.last_contact_ms.max(contact_ms);
        self.end_ms = self.end_ms.max(contact_ms.saturating_add(length_ms));
    }

    pub(super) fn record_answered_ping(&mut self, voter: ServerId, sent_ms: i64) {
        let newest_ms = self.answered_pings_ms.entry(voter).or_insert(sent_ms);
        *newest_ms = sent_ms.max(*newest_ms);
    }

    /// A lease counts from a contact in the past, and is never longer than the next leader waits.
    pub(super) fn assert_invariants(&self, now_ms: i64) {
        let Lease { length_ms, end_ms, last_contact_ms, .. } = *self;
        assert!(last_contact_ms <= now_ms, "a contact at {last_contact_ms} ms is in the future");
        assert!(
            end_ms <= last_contact_ms + length_ms,
            "a lease of {length_ms} ms from {last_contact_ms} ms lasts until {end_ms} ms"
        );
        for (voter, sent_ms) in &self.answered_pings_ms {
            assert!(*sent_ms <= now_ms, "member {voter} has answered a ping of the future");
        }
    }
}

impl Sessions {
    /// A leader's lease begins at its election, because the acknowledgements that let it serve may
    /// have waited during a pause of this process.
    pub(crate) fn start_leader_lease(&mut self) {
        self.lease.answered_pings_ms.clear();
        self.lease.extend(self.clock.now_ms(), self.lease.length_ms);
    }

    /// Call this after a message from Apache's leader.
    pub(crate) fn renew_lease_without_grant(&mut self) {
        self.lease.extend(self.clock.now_ms(), self.lease.length_ms);
    }

    pub(crate) fn lease_length(&self) -> Duration {
        Duration::from_millis(self.lease.length_ms.unsigned_abs())
    }

    pub(crate) fn last_contact_and_lease_end(&self) -> (Instant, Instant) {
        (self.instant_at(self.lease.last_contact_ms), self.instant_at(self.lease.end_ms))
    }

    pub(crate) fn is_lease_expired(&self) -> bool {
        self.lease.end_ms <= self.clock.now_ms()
    }

    /// For how long the ensemble may have committed transactions without this member.
    pub(crate) fn without_contact_ms(&self, mode: &Mode) -> i64 {
        let last_contact_ms = self.lease.last_contact_ms;
        mode.zab().map_or(0, |_| self.clock.now_ms() - last_contact_ms)
    }

    /// When this leader sent the newest ping that a quorum has answered. Until then, that quorum
    /// did not follow another leader.
    fn last_quorum_contact_ms(&self, zab: &Zab) -> Option<i64> {
        let (membership, now_ms) = (&zab.config().membership, self.clock.now_ms());
        let contact_ms = |id| match id == self.me {
            true => Some(now_ms),
            false => self.lease.answered_pings_ms.get(&id).copied(),
        };
        let contacts = membership.voters().iter().filter_map(|id| contact_ms(*id));
        contacts.filter(|at_ms| membership.is_quorum_of(|id| contact_ms(id) >= Some(*at_ms))).max()
    }

    /// Extends a leader's lease as far as the answered pings allow.
    pub(super) fn renew_leader_lease(&mut self, mode: &Mode) {
        if let Some(zab) = mode.zab()
            && matches!(zab.state(), ZabState::Leading { .. })
            && let Some(contact_ms) = self.last_quorum_contact_ms(zab)
        {
            self.lease.extend(contact_ms, self.lease.length_ms);
        }
    }

    /// Lets the frontend accept clients until the end of the lease. Call it only while serving.
    pub(crate) fn publish_lease(&mut self, mode: &Mode) {
        // No other server can expire the sessions of a standalone server.
        if mode.member().is_some() {
            self.renew_leader_lease(mode);
            self.frontend.answer_until(self.instant_at(self.lease.end_ms));
            self.log_lease_change();
        }
    }

    /// Logs when a member that keeps its role begins or ceases to refuse clients.
    fn log_lease_change(&mut self) {
        let has_role = self.frontend.serving().is_some();
        let has_ended = has_role && self.is_lease_expired();
        match (std::mem::replace(&mut self.lease.is_end_logged, has_ended), has_ended) {
            (false, true) => warn!(
                "the lease has ended, so this member refuses clients: check the network, and the load of this member and the leader"
            ),
            (true, false) if has_role => info!("the lease is renewed: serving clients again"),
            _ => {}
        }
    }

    pub(super) fn instant_at(&self, ms: i64) -> Instant {
        self.clock.instant_at(u64::try_from(ms).unwrap_or(0))
    }
}
