//! A member's contact with its leader, or a leader's with its quorum. Without it, the member opens no
//! sessions, and is not ready.
//!
//! No session's safety depends on it, so it counts for `syncLimit`, as long as Apache's member serves without
//! its leader. A contact is a report that the leader has answered, or any message of Apache's leader.

use super::Sessions;
use crate::engine::consensus::Mode;
use std::collections::VecDeque;
use std::time::{Duration, Instant};
use tracing::{info, warn};
use zk_config::ServerConfig;
use zk_leases::LEASE_MS_MAX;
use zk_protocol::ids::Zxid;

/// A contact can be a tick old when the next one is confirmed.
const CONTACT_TICKS_MIN: i32 = 2;

/// It outlasts a change of the leader.
pub(super) struct Contact {
    /// syncLimit.
    pub(super) sync_limit: Duration,
    started: Instant,
    /// Until then, this member has certainly had contact to its leader, or to a quorum.
    last_contact: Option<Instant>,
    /// What the leader had committed when its heartbeats arrived, if this learner still lacks it.
    missing: VecDeque<(Instant, Zxid)>,
    /// The log says that the contact is lost.
    is_end_logged: bool,
}

impl Contact {
    pub(super) fn new(config: &ServerConfig, started: Instant) -> Self {
        let ticks = config.quorum.sync_limit_ticks.max(CONTACT_TICKS_MIN);
        let tick = Duration::from_millis(config.tick_time_ms.unsigned_abs().into());
        Contact {
            sync_limit: tick * ticks.unsigned_abs(),
            started,
            last_contact: None,
            missing: VecDeque::new(),
            is_end_logged: false,
        }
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

    pub(super) fn assert_invariants(&self) {
        assert!(self.last_contact <= Some(Instant::now()), "the last contact is in the future");
    }
}

impl Sessions {
    /// Call this after a message from Apache's leader.
    pub(crate) fn renew_without_grant(&mut self, mode: &Mode) {
        self.contact.extend(Instant::now());
        self.step(mode, |leases, cx| leases.renew_without_grant(cx.now_ms));
    }

    /// `syncLimit` as a time, but at least two ticks.
    pub(crate) fn sync_limit(&self) -> Duration {
        self.contact.sync_limit
    }

    /// Before the first contact, this is the start of the server.
    pub(crate) fn last_contact(&self) -> Instant {
        self.contact.last_contact.unwrap_or(self.contact.started)
    }

    /// No connection has a lease that lasts longer, without the time that spans a ping.
    pub(crate) fn lease_end_max(&self) -> Instant {
        Instant::now() + self.sync_limit().max(Duration::from_millis(LEASE_MS_MAX.unsigned_abs()))
    }

    pub(crate) fn has_lost_contact(&self) -> bool {
        self.contact.end() <= Instant::now()
    }

    /// Whether this learner lacks a transaction that was committed `syncLimit` ago. Heartbeats overtake
    /// transactions, so its leases don't show that.
    pub(crate) fn is_behind(&self) -> bool {
        self.contact
            .missing
            .front()
            .is_some_and(|(since, _)| since.elapsed() > self.contact.sync_limit)
    }

    /// For how long the ensemble may have committed transactions that this member lacks.
    pub(crate) fn without_contact_ms(&self, mode: &Mode) -> i64 {
        if mode.member().is_none() {
            return 0;
        }
        let complete_until = self.contact.missing.front().map(|(since, _)| *since);
        let last = complete_until.into_iter().fold(self.last_contact(), Instant::min);
        i64::try_from(last.elapsed().as_millis()).unwrap_or(i64::MAX)
    }

    /// Lets the frontend open sessions while the contact counts. Call it only while serving.
    pub(crate) fn publish_contact(&mut self, mode: &Mode) {
        // No other server can expire the sessions of a standalone server.
        if mode.member().is_some() {
            self.frontend.open_sessions_until(self.contact.end());
            self.log_contact_change();
        }
    }

    /// Logs when a member that keeps its role ceases or begins to answer clients.
    fn log_contact_change(&mut self) {
        let has_role = self.frontend.serving().is_some();
        let has_ended = has_role && self.has_lost_contact();
        let had_ended = std::mem::replace(&mut self.contact.is_end_logged, has_ended);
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
