//! A member's reports of its active sessions, and the [leases](super::lease) that answer them.
//!
//! A learner answers each regular ping with all sessions that were active since the last one. Between pings,
//! it reports only those whose connections wait for a lease. A follower passes the reports of its observers
//! to the leader, and the grants back.

use super::Sessions;
use crate::engine::consensus::Mode;
use std::collections::{BTreeSet, VecDeque};
use std::mem;
use std::time::{Duration, Instant};
use zk_frontend::Activity;
use zk_protocol::dialect::Capability;
use zk_protocol::ids::{SessionId, Zxid};
use zk_tree::sessions::at_most_ms;
use zk_zab::LearnerConn;
use zk_zab::wire::{
    ActiveSession, FromLeader, FromLearner, Grant, LeaderHeartbeat, LearnerHeartbeat, Leases, Ping,
    Report, Resources,
};

/// Stands for a heartbeat before all others.
pub(super) const NO_STAMP: i64 = i64::MIN;

/// A report of this member's own sessions.
pub(super) struct OwnReport {
    made_at: Instant,
    active: Vec<Activity>,
}

impl OwnReport {
    fn new(active: Vec<Activity>) -> Self {
        OwnReport { made_at: Instant::now(), active }
    }

    pub(super) fn sessions(&self) -> Vec<ActiveSession> {
        let describe = |activity: &Activity| {
            let silence = self.made_at.saturating_duration_since(activity.at);
            let silent_ms = at_most_ms(i64::try_from(silence.as_millis()).unwrap_or(i64::MAX));
            let silent_ms = i32::try_from(silent_ms.max(0)).unwrap_or(i32::MAX);
            ActiveSession { session: activity.session, timeout_ms: activity.timeout_ms, silent_ms }
        };
        self.active.iter().map(describe).collect()
    }
}

/// Where a report came from.
enum ReportOrigin {
    Own(OwnReport),
    Observer(LearnerConn),
}

/// The reports of this member's role.
pub(super) struct Reports {
    /// Of the leader's newest heartbeat.
    leader_stamp: i64,
    leader_committed: Zxid,
    /// The stamp up to which all activity is reported.
    reported_stamp: i64,
    /// The newest ping that this learner has answered.
    answered_round: i64,
    /// This leader has sent the leases of all sessions.
    pub(super) has_all_leases: bool,
    /// This leader has granted a lease.
    has_grant: bool,
    /// The sessions whose connections have outlasted the last role, until they are reported.
    held: Vec<SessionId>,
    /// Connections that wait for a lease, and are not reported yet.
    waiting: Vec<Activity>,
    /// Reports that the leader has not answered yet, oldest first.
    unanswered: VecDeque<ReportOrigin>,
}

impl Default for Reports {
    fn default() -> Self {
        Reports {
            leader_stamp: NO_STAMP,
            leader_committed: Zxid::ZERO,
            reported_stamp: NO_STAMP,
            answered_round: 0,
            has_all_leases: false,
            has_grant: false,
            held: Vec::new(),
            waiting: Vec::new(),
            unanswered: VecDeque::new(),
        }
    }
}

impl Reports {
    pub(super) fn assert_invariants(&self, mode: &Mode) {
        assert!(
            mode.is_learner() || self.unanswered.is_empty(),
            "a report has outlasted its leader"
        );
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

    /// Tells the leader which sessions are here. Call it when the leader's history is applied, because
    /// that closes the connections of sessions that have moved.
    pub(crate) fn report_held(&mut self) {
        let held = self.frontend.connections.open_sessions();
        if self.term.is_some() {
            held.into_iter().for_each(|session| self.tracker.add_held(session, self.me));
        } else {
            self.reports.held = held;
        }
    }

    /// Reports the sessions whose connections wait for a lease.
    pub(crate) fn report_waiting(&mut self, mode: &Mode, resources: Resources) {
        if self.reports.waiting.is_empty() {
            return;
        }
        let waiting = mem::take(&mut self.reports.waiting);
        let report = OwnReport::new(self.keep_global(waiting));
        if report.active.is_empty() {
            return;
        }
        if mode.is_learner() {
            self.report_to_leader(mode, report, resources, true);
        } else {
            self.apply_own_report(mode, report, NO_STAMP, true);
        }
    }

    /// Reports all activity of a leader or a standalone server to its own tracker.
    pub(super) fn report_to_self(&mut self, mode: &Mode) {
        let until_ms = self.clock.now_ms();
        let report = OwnReport::new(self.take_active_sessions());
        self.apply_own_report(mode, report, until_ms, !self.reports.has_grant);
    }

    /// Processes a heartbeat of the leader. Call it before its ping is answered.
    pub(crate) fn receive_heartbeat(&mut self, mode: &Mode, heartbeat: LeaderHeartbeat) {
        let Some(zab) = mode.zab() else {
            return;
        };
        self.remember(zab, &heartbeat);
        (self.reports.leader_stamp, self.reports.leader_committed) =
            (heartbeat.stamp, heartbeat.committed);
        self.lease.compare_with_leader(heartbeat.committed, zab.history().committed());

        for grant in heartbeat.grants {
            match self.reports.unanswered.pop_front() {
                Some(ReportOrigin::Own(report)) => self.use_grant(mode, &report, grant),
                Some(ReportOrigin::Observer(conn)) => {
                    self.send_to_observer(mode, conn, None, vec![grant])
                }
                None => {}
            }
        }
    }

    /// Answers the leader's ping, with a report of the active sessions if the ping asks for one.
    pub(crate) fn answer_ping(&mut self, mode: &Mode, ping: Ping, resources: Resources) {
        // A delayed answer can outlast its leader, whose rounds mean nothing to the next one.
        if !mode.is_learner() {
            return;
        }
        self.reports.answered_round = ping.round;
        if !ping.wants_report {
            return self.send_to_leader(mode, None);
        }
        self.reports.reported_stamp = self.reports.leader_stamp;
        let report = OwnReport::new(self.take_active_sessions());
        self.report_to_leader(mode, report, resources, !self.reports.has_grant);
    }

    fn report_to_leader(
        &mut self,
        mode: &Mode,
        own: OwnReport,
        resources: Resources,
        is_urgent: bool,
    ) {
        let report = Report {
            stamp: self.reports.reported_stamp,
            observer: None,
            is_urgent,
            resources,
            sessions: own.sessions(),
            held: mem::take(&mut self.reports.held),
        };
        self.send_report(mode, report, ReportOrigin::Own(own));
    }

    /// Sends a report, and waits for its grant. Apache's leader sends none, so this member answers for it.
    fn send_report(&mut self, mode: &Mode, report: Report, origin: ReportOrigin) {
        if mode.leader_link_has(Capability::Heartbeats) {
            self.reports.unanswered.push_back(origin);
            return self.send_to_leader(mode, Some(report));
        }

        let round = self.reports.answered_round;
        mode.send_to_leader(FromLearner::Ping { round, sessions: report.sessions });
        let end = self.lease.end();
        match origin {
            ReportOrigin::Own(own) => {
                let leases = own.active.iter().map(|activity| (activity.conn, end));
                self.frontend.connections.grant_leases(leases);
            }
            ReportOrigin::Observer(conn) => {
                let length_ms = end.saturating_duration_since(Instant::now()).as_millis();
                let length_ms = i64::try_from(length_ms).unwrap_or(i64::MAX);
                self.send_to_observer(
                    mode,
                    conn,
                    None,
                    vec![Grant { length_ms, refused: Vec::new() }],
                );
            }
        }
    }

    fn send_to_leader(&self, mode: &Mode, report: Option<Report>) {
        let committed = mode.zab().map_or(Zxid::ZERO, |zab| zab.history().committed());
        let heartbeat = LearnerHeartbeat { round: self.reports.answered_round, committed, report };
        mode.send_to_leader(FromLearner::Heartbeat(Box::new(heartbeat)));
    }

    /// Passes the leases that answer a report to this member and its connections.
    pub(super) fn use_grant(&mut self, mode: &Mode, report: &OwnReport, grant: Grant) {
        let length_ms = u64::try_from(at_most_ms(grant.length_ms)).unwrap_or(0);
        let length = Duration::from_millis(length_ms).min(self.lease.length_max());
        self.reports.has_grant = true;
        self.lease.extend(report.made_at);
        // Before a client gets its answer, and finds this member not ready.
        if self.frontend.serving().is_some() {
            self.publish_lease(mode);
        }

        let connections = &self.frontend.connections;
        let refused: BTreeSet<_> = grant.refused.into_iter().collect();
        let mut leases = Vec::with_capacity(report.active.len());
        for activity in &report.active {
            // The leader has recorded an end before the activity. Or it closes the session, which closes
            // the connection. Or the report has overtaken the upgrade of a local session.
            if length.is_zero() || refused.contains(&activity.session) {
                connections.report_again(activity.conn);
            } else {
                leases.push((activity.conn, activity.at + length));
            }
        }
        connections.grant_leases(leases);
    }
}

// The sessions of a follower's observers.
impl Sessions {
    /// Passes an observer's report to the leader.
    pub(super) fn relay_report(&mut self, mode: &Mode, observer: LearnerConn, report: Report) {
        let report = Report { observer: Some(observer), ..report };
        self.send_report(mode, report, ReportOrigin::Observer(observer));
    }

    /// Apache's observers know no leases, so their activity counts as recent.
    pub(super) fn relay_apache_report(
        &mut self,
        mode: &Mode,
        observer: LearnerConn,
        sessions: Vec<ActiveSession>,
    ) {
        let report = Report {
            stamp: self.reports.reported_stamp,
            observer: None,
            is_urgent: false,
            resources: Resources::default(),
            sessions,
            held: Vec::new(),
        };
        self.relay_report(mode, observer, report);
    }

    pub(super) fn send_to_observer(
        &self,
        mode: &Mode,
        conn: LearnerConn,
        ping: Option<Ping>,
        grants: Vec<Grant>,
    ) {
        let own_committed = mode.zab().map_or(Zxid::ZERO, |zab| zab.history().committed());
        let heartbeat = LeaderHeartbeat {
            ping,
            stamp: self.reports.leader_stamp,
            committed: self.reports.leader_committed.max(own_committed),
            voters: mode.dialect_of_voters(),
            leases: Leases::Renewed(Vec::new()),
            grants,
            is_member_missing: self.frontend.admission.is_member_missing(),
        };
        mode.send_to_learner(conn, FromLeader::Heartbeat(Box::new(heartbeat)));
    }
}
