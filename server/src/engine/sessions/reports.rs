//! Reports of active sessions, and the [leases](super::lease) that answer them.
//!
//! A learner answers each ping with all sessions that were active since the last one. Between pings,
//! it reports only those whose connections wait for a lease. A follower passes the reports of its
//! observers to the leader, and the leases back.

use super::Sessions;
use crate::engine::consensus::Mode;
use std::collections::{BTreeSet, VecDeque};
use zk_frontend::Activity;
use zk_protocol::dialect::Capability;
use zk_protocol::ids::{ServerId, SessionId};
use zk_tree::sessions::{Report as TrackerReport, Reporter, at_most_ms};
use zk_zab::wire::{ActiveSession, FromLeader, FromLearner, Lease, Report, Resources};
use zk_zab::{LeaderMessage, LearnerConn};

/// Stands for a ping before all others.
const NO_STAMP: i64 = i64::MIN;

/// Where a report came from.
enum ReportOrigin {
    Own { sent_ms: i64, active: Vec<Activity> },
    Observer(LearnerConn),
}

/// The reports of this member's role.
pub(super) struct Reports {
    /// The leader's newest ping that this learner has answered.
    last_stamp: i64,
    /// The latest end of a lease from this leader. It holds for the sessions of later reports too:
    /// their stamps are no older, so the leader records no earlier end for them. The member's own
    /// lease does not, because it may be from an earlier leader.
    granted_end_ms: i64,
    /// Connections that wait for a lease, and are not reported yet.
    waiting: Vec<Activity>,
    /// Reports that the leader has not answered yet, oldest first.
    unanswered: VecDeque<ReportOrigin>,
}

impl Default for Reports {
    fn default() -> Self {
        Reports {
            last_stamp: NO_STAMP,
            granted_end_ms: 0,
            waiting: Vec::new(),
            unanswered: VecDeque::new(),
        }
    }
}

impl Reports {
    /// `lease_end_ms` is the end of this member's lease.
    pub(super) fn assert_invariants(&self, mode: &Mode, lease_end_ms: i64) {
        let granted_end_ms = self.granted_end_ms;
        assert!(
            granted_end_ms <= lease_end_ms,
            "connections get leases until {granted_end_ms} ms, but the member's ends at {lease_end_ms} ms"
        );
        if !mode.is_learner() {
            assert_eq!(granted_end_ms, 0, "a lease for connections has outlasted its leader");
            assert!(self.unanswered.is_empty(), "a report has outlasted its leader");
        }
    }
}

// A member's own sessions.
impl Sessions {
    /// Keeps a session for [`Sessions::report_waiting`].
    pub(crate) fn request_lease(&mut self, activity: Activity) {
        // Otherwise the request may be from an earlier role.
        if self.frontend.connections.has_session(activity.session) {
            self.reports.waiting.push(activity);
        }
    }

    /// Reports the sessions whose connections wait for a lease.
    pub(crate) fn report_waiting(&mut self, mode: &Mode, resources: Resources) {
        if self.reports.waiting.is_empty() {
            return;
        }
        let waiting = std::mem::take(&mut self.reports.waiting);
        let active = self.keep_global(waiting);
        if active.is_empty() {
            return;
        }
        if mode.is_learner() {
            self.report_to_leader(mode, active, resources);
        } else {
            self.report_to_tracker(mode, NO_STAMP, &active);
        }
    }

    /// Answers the leader's ping.
    pub(crate) fn answer_ping(&mut self, mode: &Mode, stamp: i64, resources: Resources) {
        // A delayed answer can outlast its leader, whose stamps mean nothing to the next one.
        if !mode.is_learner() {
            return;
        }
        // With a later ping, these sessions would get a later lease than their packets justify.
        self.report_waiting(mode, resources);
        self.reports.last_stamp = if mode.leader_link_has(Capability::Leases) {
            // Pings that waited for the leader's disk can be older than its first ping.
            stamp.max(self.reports.last_stamp)
        } else {
            // As Apache's learner: a negative stamp asks for a confirmation.
            stamp
        };
        let active = self.take_active_sessions();
        self.report_to_leader(mode, active, resources);
    }

    fn report_to_leader(&mut self, mode: &Mode, active: Vec<Activity>, resources: Resources) {
        let sessions = active.iter().map(Activity::touched).collect();
        let report = Report { stamp: self.reports.last_stamp, observer: None, resources, sessions };
        self.send_report(mode, report, ReportOrigin::Own { sent_ms: self.clock.now_ms(), active });
    }

    /// Applies the report of a leader or standalone server, which is complete up to `until_ms`.
    pub(super) fn report_to_tracker(&mut self, mode: &Mode, until_ms: i64, active: &[Activity]) {
        let touched = active.iter().map(Activity::touched);
        // Packets that arrived during the collection may be as recent as this.
        let refused =
            self.tracker.report(TrackerReport::own(until_ms), touched, self.clock.now_ms());
        if mode.member().is_some() {
            self.renew_leader_lease(mode);
            self.grant_leases(active, refused, self.lease.end_ms);
        }
    }

    fn grant_leases(&self, active: &[Activity], refused: Vec<SessionId>, end_ms: i64) {
        // The closeSession of a refused session closes its connection.
        let refused: BTreeSet<_> = refused.into_iter().collect();
        let granted = active.iter().filter(|it| !refused.contains(&it.session));
        self.frontend.connections.grant_leases(granted.map(|it| it.conn), self.instant_at(end_ms));
    }

    /// Sends a report, and waits for its lease. Apache's leader grants none, so this member answers
    /// for it.
    fn send_report(&mut self, mode: &Mode, report: Report, origin: ReportOrigin) {
        if mode.leader_link_has(Capability::Leases) {
            mode.send_to_leader(FromLearner::Report(Box::new(report)));
            self.reports.unanswered.push_back(origin);
            return;
        }

        mode.send_to_leader(FromLearner::Ping { stamp: report.stamp, sessions: report.sessions });
        let end_ms = self.lease.end_ms;
        match origin {
            ReportOrigin::Own { active, .. } => self.grant_leases(&active, Vec::new(), end_ms),
            ReportOrigin::Observer(conn) => {
                send_lease(mode, conn, end_ms - self.clock.now_ms(), Vec::new());
            }
        }
    }

    /// Processes the leader's answer to the oldest report.
    pub(crate) fn receive_lease(&mut self, mode: &Mode, length_ms: i64, refused: Vec<SessionId>) {
        match self.reports.unanswered.pop_front() {
            Some(ReportOrigin::Own { sent_ms, active }) => {
                // If this member becomes the leader, it waits only for its own length.
                let length_ms = at_most_ms(length_ms.clamp(0, self.lease.length_ms));
                self.lease.extend(sent_ms, length_ms);
                // Otherwise the leader may have recorded an end before `sent_ms`.
                if length_ms > 0 {
                    let end_ms = &mut self.reports.granted_end_ms;
                    *end_ms = (sent_ms + length_ms).max(*end_ms);
                }
                // A connection that wakes would be closed if this member's lease had ended.
                if self.frontend.serving().is_some() {
                    self.publish_lease(mode);
                }
                self.grant_leases(&active, refused, self.reports.granted_end_ms);
            }
            Some(ReportOrigin::Observer(conn)) => send_lease(mode, conn, length_ms, refused),
            None => {}
        }
    }
}

// The sessions of learners.
impl Sessions {
    /// Pings a learner that is about to serve, so that it need not wait half a tick for a lease.
    pub(crate) fn send_first_ping(&self, mode: &Mode, conn: LearnerConn) {
        if mode.learner_link_has(conn, Capability::Leases) {
            let stamp = if mode.leads() { self.clock.now_ms() } else { self.reports.last_stamp };
            mode.send_to_learner(conn, FromLeader::Zab(LeaderMessage::Ping { stamp }));
        }
    }

    /// Passes an observer's report to the leader.
    pub(super) fn relay_report(&mut self, mode: &Mode, observer: LearnerConn, report: Report) {
        let report = Report { observer: Some(observer), ..report };
        self.send_report(mode, report, ReportOrigin::Observer(observer));
    }

    /// Apache's observers answer clients after any lease, so their activity counts as recent.
    pub(super) fn relay_apache_report(
        &mut self,
        mode: &Mode,
        observer: LearnerConn,
        sessions: Vec<ActiveSession>,
    ) {
        let (stamp, resources) = (self.reports.last_stamp, Resources::default());
        self.relay_report(mode, observer, Report { stamp, observer: None, resources, sessions });
    }

    /// Extends this leader's lease, because a learner has answered the ping with this stamp.
    pub(crate) fn record_answered_ping(&mut self, mode: &Mode, from: ServerId, stamp: i64) {
        if mode.zab().is_some_and(|zab| zab.config().membership.is_voter(from)) {
            self.lease.record_answered_ping(from, stamp.min(self.clock.now_ms()));
            self.renew_leader_lease(mode);
        }
    }

    /// Applies the report of a learner, or of its `observer`, and answers with a lease.
    pub(crate) fn apply_report(
        &mut self,
        mode: &Mode,
        conn: LearnerConn,
        observer: Option<LearnerConn>,
        stamp: i64,
        sessions: Vec<ActiveSession>,
    ) {
        let from = match observer {
            Some(observer) => Reporter::Relayed { follower: conn.0, observer: observer.0 },
            None => Reporter::Learner(conn.0),
        };
        let now_ms = self.clock.now_ms();
        // Apache's learners answer clients after any lease, so their activity counts as recent.
        let has_leases = mode.learner_link_has(conn, Capability::Leases);
        let start_ms = if has_leases { stamp.min(now_ms) } else { now_ms };
        let lease_end_ms = start_ms + self.lease.length_ms;
        let report = TrackerReport { from, until_ms: stamp, lease_end_ms };
        let refused = self.tracker.report(report, sessions, now_ms);
        send_lease(mode, conn, lease_end_ms.min(self.lease.end_ms).saturating_sub(now_ms), refused);
    }
}

fn send_lease(mode: &Mode, conn: LearnerConn, length_ms: i64, refused: Vec<SessionId>) {
    let voters = mode.dialect_of_voters();
    mode.send_to_learner(conn, FromLeader::Lease(Lease { length_ms, voters, refused }));
}
