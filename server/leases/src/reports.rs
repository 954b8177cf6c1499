//! A member's reports of its active sessions, and the grants that answer them.
//!
//! A learner answers each regular ping with all sessions that were active since the last one. Between pings,
//! it reports only those whose connections wait for a lease. A follower passes the reports of its observers
//! to the leader, and the grants back.

use crate::drift::at_most_ms;
use crate::tracker::ping_interval_ms;
use crate::{Activity, Context, LEASE_MS_MAX, Leases, Output};
use std::collections::{BTreeSet, VecDeque};
use std::mem;
use zk_protocol::ids::{SessionId, Zxid};
use zk_zab::LearnerConn;
use zk_zab::wire::{
    self, ActiveSession, FromLeader, FromLearner, Grant, LeaderHeartbeat, LearnerHeartbeat, Ping,
    Report, Resources,
};

/// Stands for a heartbeat before all others.
pub(crate) const NO_STAMP: i64 = i64::MIN;

/// A report of this member's own sessions.
pub(crate) struct OwnReport {
    pub(crate) made_at_ms: i64,
    pub(crate) active: Vec<Activity>,
}

impl OwnReport {
    pub(crate) fn sessions(&self) -> Vec<ActiveSession> {
        let describe = |activity: &Activity| {
            let silent_ms = at_most_ms(self.made_at_ms - activity.at_ms);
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
pub(crate) struct Reports {
    /// Of the leader's newest heartbeat.
    leader_stamp: i64,
    leader_committed: Zxid,
    /// The stamp up to which all activity is reported.
    reported_stamp: i64,
    /// The newest ping that this learner has answered.
    answered_round: i64,
    /// This leader has sent the leases of all sessions.
    pub(crate) has_all_leases: bool,
    /// This leader has answered a report.
    has_grant: bool,
    /// The sessions whose connections have outlasted the last role, until they are reported.
    held: Vec<SessionId>,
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
            unanswered: VecDeque::new(),
        }
    }
}

impl Reports {
    pub(crate) fn are_answered(&self) -> bool {
        self.unanswered.is_empty()
    }

    pub(crate) fn into_unanswered(self) -> Vec<OwnReport> {
        let own = self.unanswered.into_iter().filter_map(|origin| match origin {
            ReportOrigin::Own(report) => Some(report),
            ReportOrigin::Observer(_) => None,
        });
        own.collect()
    }
}

// A member's own sessions.
impl Leases {
    /// Tells the leader which sessions are here. Call it when the leader's history is applied, because
    /// that closes the connections of sessions that have moved.
    pub fn report_held(&mut self, held: Vec<SessionId>) {
        if self.term.is_some() {
            held.into_iter().for_each(|session| self.tracker.add_held(session, self.settings.me));
        } else {
            self.reports.held = held;
        }
    }

    /// Reports the sessions whose connections wait for a lease.
    pub fn report_waiting(&mut self, cx: Context<'_>, active: Vec<Activity>) {
        let report = OwnReport { made_at_ms: cx.now_ms, active };
        if self.term.is_some() {
            self.apply_own_report(cx, report, NO_STAMP, true);
        } else {
            self.report_to_leader(cx, report, true);
        }
    }

    /// Reports the activity of a leader, which is complete up to `until_ms`, to its own tracker.
    pub fn report_to_self(&mut self, cx: Context<'_>, until_ms: i64, active: Vec<Activity>) {
        let report = self.complete_report(cx, active);
        self.apply_own_report(cx, report, self.clock.at(until_ms), !self.reports.has_grant);
    }

    /// Processes a heartbeat of the leader. Call it before its ping is answered.
    pub fn receive_heartbeat(&mut self, cx: Context<'_>, heartbeat: LeaderHeartbeat) {
        self.remember(cx.zab, &heartbeat);
        (self.reports.leader_stamp, self.reports.leader_committed) =
            (heartbeat.stamp, heartbeat.committed);

        for grant in heartbeat.grants {
            match self.reports.unanswered.pop_front() {
                Some(ReportOrigin::Own(report)) => self.use_grant(&report, grant),
                Some(ReportOrigin::Observer(conn)) => {
                    self.send_to_observer(cx, conn, None, vec![grant]);
                }
                None => {}
            }
        }
    }

    /// Answers the leader's ping of this round. `active` has all sessions that were active since the last such
    /// report, and is `None` if the ping wants none.
    pub fn answer_ping(&mut self, cx: Context<'_>, round: i64, active: Option<Vec<Activity>>) {
        self.reports.answered_round = round;
        let Some(active) = active else {
            return self.send_to_leader(cx, None);
        };
        self.reports.reported_stamp = self.reports.leader_stamp;
        let report = self.complete_report(cx, active);
        self.report_to_leader(cx, report, !self.reports.has_grant);
    }

    /// Renews this member's lease. Call it after each message of Apache's leader, which grants none.
    pub fn renew_without_grant(&mut self, now_ms: i64) {
        self.own_end_ms = now_ms + self.settings.sync_limit_ms;
    }

    pub(crate) fn keep_unconfirmed(&mut self, active: impl IntoIterator<Item = Activity>) {
        for activity in active {
            let known = self.unconfirmed.entry(activity.session).or_insert(activity);
            if activity.at_ms >= known.at_ms {
                *known = activity;
            }
        }
    }

    /// Adds what earlier leaders may not have passed on.
    fn complete_report(&mut self, cx: Context<'_>, mut active: Vec<Activity>) -> OwnReport {
        if !self.unconfirmed.is_empty() {
            self.keep_unconfirmed(active);
            active = mem::take(&mut self.unconfirmed).into_values().collect();
        }
        OwnReport { made_at_ms: cx.now_ms, active }
    }

    fn report_to_leader(&mut self, cx: Context<'_>, own: OwnReport, is_urgent: bool) {
        let report = Report {
            stamp: self.reports.reported_stamp,
            observer: None,
            is_urgent,
            resources: self.resources,
            sessions: own.sessions(),
            held: mem::take(&mut self.reports.held),
            process: Some(self.settings.process),
        };
        self.send_report(cx, report, ReportOrigin::Own(own));
    }

    /// Sends a report, and waits for its grant. Apache's leader sends none, so this member answers for it.
    fn send_report(&mut self, cx: Context<'_>, report: Report, origin: ReportOrigin) {
        if cx.leader_grants() {
            self.reports.unanswered.push_back(origin);
            return self.send_to_leader(cx, Some(report));
        }

        let round = self.reports.answered_round;
        self.outputs.push(Output::ToLeader(FromLearner::Ping { round, sessions: report.sessions }));
        match origin {
            ReportOrigin::Own(own) => {
                let leases = own.active.iter().map(|activity| (activity.conn, self.own_end_ms));
                self.outputs.push(Output::Granted(leases.collect()));
            }
            ReportOrigin::Observer(conn) => {
                let length_ms = self.own_end_ms - cx.now_ms;
                let grant = Grant { length_ms, spans_ping: false, refused: Vec::new() };
                self.send_to_observer(cx, conn, None, vec![grant]);
            }
        }
    }

    fn send_to_leader(&mut self, cx: Context<'_>, report: Option<Report>) {
        let (round, committed) = (self.reports.answered_round, cx.zab.history().committed());
        let heartbeat = Box::new(LearnerHeartbeat { round, committed, report });
        self.outputs.push(Output::ToLeader(FromLearner::Heartbeat(heartbeat)));
    }

    /// Passes the leases that answer a report to this member and its connections. They count from the report
    /// and from each session's last packet, so it does not matter how late a message is.
    pub(crate) fn use_grant(&mut self, report: &OwnReport, grant: Grant) {
        // A follower passes on what it has of Apache's leader.
        let length_max = self.settings.sync_limit_ms.max(LEASE_MS_MAX);
        let length_ms = at_most_ms(grant.length_ms.max(0)).clamp(0, length_max);
        let end_ms = report.made_at_ms + length_ms;
        // This leader does not know a longer lease of the last one.
        let is_first = !mem::replace(&mut self.reports.has_grant, true);
        self.own_end_ms = if is_first { end_ms } else { end_ms.max(self.own_end_ms) };
        self.outputs.push(Output::Confirmed(report.made_at_ms));

        let refused: BTreeSet<_> = grant.refused.into_iter().collect();
        let mut leases = Vec::with_capacity(report.active.len());
        for &Activity { conn, session, timeout_ms, at_ms } in &report.active {
            // The leader has recorded an end before the activity. Or it closes the session, which closes
            // the connection. Or the report has overtaken the upgrade of a local session.
            if length_ms == 0 || refused.contains(&session) {
                self.outputs.push(Output::Refused(conn));
                continue;
            }
            let span_ms = if grant.spans_ping { ping_interval_ms(timeout_ms) } else { 0 };
            leases.push((conn, at_ms + length_ms + at_most_ms(span_ms).max(0)));
        }
        self.outputs.push(Output::Granted(leases));
    }
}

// The sessions of a follower's observers.
impl Leases {
    /// Passes an observer's report to the leader.
    pub fn relay_report(&mut self, cx: Context<'_>, observer: LearnerConn, report: Report) {
        let report = Report { observer: Some(observer), ..report };
        self.send_report(cx, report, ReportOrigin::Observer(observer));
    }

    /// Apache's observers know no leases, so their activity counts as recent.
    pub fn relay_apache_report(
        &mut self,
        cx: Context<'_>,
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
            process: None,
        };
        self.relay_report(cx, observer, report);
    }

    pub(crate) fn send_to_observer(
        &mut self,
        cx: Context<'_>,
        conn: LearnerConn,
        ping: Option<Ping>,
        grants: Vec<Grant>,
    ) {
        let heartbeat = LeaderHeartbeat {
            ping,
            stamp: self.reports.leader_stamp,
            committed: self.reports.leader_committed.max(cx.zab.history().committed()),
            voters: cx.voters,
            leases: wire::Leases::Renewed(Vec::new()),
            grants,
            is_member_missing: cx.is_member_missing,
        };
        self.outputs.push(Output::ToLearner(conn, FromLeader::Heartbeat(Box::new(heartbeat))));
    }
}
