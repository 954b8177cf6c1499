//! The sessions of other members' clients: the activity that learners report to the leader, and
//! the messages that a follower relays for its observers.

use super::{RevalidationOrigin, Sessions, SyncOrigin};
use crate::engine::consensus::Mode;
use zk_metrics::METRICS;
use zk_protocol::client::OpCode;
use zk_protocol::ids::{ServerId, SessionId};
use zk_protocol::jute::Reader;
use zk_zab::LearnerConn;
use zk_zab::wire::FromLearner;

/// The active sessions and their timeouts, which a learner sends to its leader in a ping.
pub(crate) struct ActivityReport {
    /// The newest ping that the learner and its observers have all answered.
    pub(crate) stamp: i64,
    pub(crate) touched: Vec<(SessionId, i32)>,
}

impl ActivityReport {
    /// Adds that the learner itself has received a newer ping, so that a silent observer does not
    /// end the leader's lease. The entry has the negative difference as the timeout of session 0.
    /// Other leaders ignore unknown sessions (`SessionTrackerImpl.java` touchSession).
    fn set_own_stamp(&mut self, own: i64) {
        // An observer that joined before the first ping gets the oldest stamp that fits the entry.
        self.stamp = self.stamp.max(own.saturating_add(i32::MIN.into()));
        if let Ok(difference @ ..0) = i32::try_from(self.stamp.saturating_sub(own)) {
            self.touched.insert(0, (SessionId(0), difference));
        }
    }

    fn own_stamp(&self) -> i64 {
        match self.touched.first() {
            Some(&(SessionId(0), difference @ ..0)) => self.stamp.saturating_sub(difference.into()),
            _ => self.stamp,
        }
    }
}

impl Sessions {
    pub(crate) fn add_learner(&mut self, conn: LearnerConn, id: ServerId) {
        self.learners.insert(conn, id);
    }

    /// Removes a disconnected learner. Session activity that it has not reported is lost.
    ///
    /// A lagging learner has not read up to the end of its connection, so it may answer clients
    /// until its lease ends. Other learners have noticed the end, or have timed out themselves.
    pub(crate) fn remove_learner(&mut self, mode: &Mode, conn: LearnerConn, is_lagging: bool) {
        let Some(member) = self.learners.remove(&conn) else {
            return;
        };
        let lease_ms = if is_lagging { self.lease.length_ms() } else { 0 };
        if mode.link().is_some() {
            self.observer_sessions.remove_observer(conn, lease_ms);
        } else {
            let stopped_ms = self.clock.now_ms() + lease_ms;
            self.tracker.extend_sessions_of_lost_member(member, stopped_ms);
        }
    }

    /// Extends this leader's lease, and the sessions that a learner reports.
    pub(crate) fn apply_report(&mut self, mode: &Mode, from: ServerId, report: ActivityReport) {
        let now_ms = self.clock.now_ms();
        if mode.zab().is_some_and(|zab| zab.config().membership.is_voter(from)) {
            self.lease.record_answered_ping(from, report.own_stamp().min(now_ms));
        }
        self.tracker.report(from, report.stamp, report.touched, now_ms);
    }

    /// Returns the answer to the leader's ping.
    pub(crate) fn answer_ping(&mut self, stamp: i64) -> ActivityReport {
        let active = self.take_active_sessions();
        self.observer_sessions.set_last_ping(stamp);
        let mut report = self.take_report(active);
        report.set_own_stamp(stamp);
        report
    }

    fn take_report(&mut self, mut touched: Vec<(SessionId, i32)>) -> ActivityReport {
        let (stamp, relayed) = self.observer_sessions.take_report();
        touched.extend(relayed);
        ActivityReport { stamp, touched }
    }

    /// Relays an observer's message to the leader, for which the observer's clients are this
    /// member's own. Source: `ObserverMaster.java`, `FollowerZooKeeperServer.java`
    /// processObserverRequest.
    ///
    /// Returns a report to send immediately, so that the leader learns of an observer's sessions as
    /// early as of this member's own.
    pub(crate) fn relay_to_leader(
        &mut self,
        mode: &Mode,
        conn: LearnerConn,
        message: FromLearner,
    ) -> Option<ActivityReport> {
        match message {
            FromLearner::Ping { stamp, touched } => {
                self.observer_sessions.report(conn, stamp, touched);
                return Some(self.take_report(Vec::new()));
            }
            FromLearner::Revalidate { session, timeout_ms } => self.forward_revalidation(
                mode,
                RevalidationOrigin::Learner(conn),
                session,
                timeout_ms,
            ),
            FromLearner::Request { session, op, ref body, .. } => {
                match op {
                    OpCode::SYNC => {
                        let origin = SyncOrigin::Learner(conn);
                        self.forwarded_syncs.push_back(origin);
                    }
                    OpCode::CREATE_SESSION => {
                        self.session_observers.insert(session, Some(conn));
                        if let Ok(timeout_ms) = Reader::new(body).int() {
                            self.observer_sessions.add_session(conn, session, timeout_ms);
                        }
                    }
                    // Sent before the session moved. The leader can't detect that, and would
                    // process this request after newer ones of the same client.
                    _ if self.has_moved_from(session, conn) => return None,
                    _ => {}
                }
                if let Some(link) = mode.link() {
                    METRICS.skip_learner_request_to_next_processor_count.add(1);
                    link.queue(message);
                }
            }
            FromLearner::Zab(_) => {}
        }
        None
    }

    /// Whether the session has moved from this observer to another one or to this member. A session
    /// that is not known here has not moved.
    fn has_moved_from(&self, session: SessionId, conn: LearnerConn) -> bool {
        let observer = self.session_observers.get(&session);
        observer.is_some_and(|observer| *observer != Some(conn))
    }
}
