//! The leader's side: it applies reports, sends heartbeats, and grants a lease once a quorum remembers it.

use crate::reports::{NO_STAMP, OwnReport};
use crate::summary::{Summary, relative_to};
use crate::tracker::{FormerConnection, Report as Times, Reporter, SessionTracker};
use crate::{Activity, Context, LEASE_MS_MAX, Leases, Output};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::mem;
use zk_protocol::ids::{Epoch, ServerId, SessionId, Zxid};
use zk_protocol::server_list::Role;
use zk_zab::wire::{self, ActiveSession, FromLeader, Grant, LeaderHeartbeat, Ping, Report};
use zk_zab::{LeaderMessage, LearnerConn, Zab};

/// What a leader has from its first service until the end of its role.
pub(crate) struct Term {
    pub(crate) epoch: Epoch,
    /// The version of the configuration at the last round of pings.
    pub(crate) config_version: Zxid,
    links: BTreeMap<LearnerConn, Link>,
    /// Oldest first.
    unconfirmed: VecDeque<UnconfirmedGrant>,
    /// Clients wait for this round of pings.
    urgent_round: i64,
    /// The last round of pings that a quorum has answered.
    confirmed_round: i64,
}

/// What a learner has not been sent yet.
#[derive(Default)]
struct Link {
    /// It has got the leases of all sessions, and remembers them.
    has_all_leases: bool,
    renewed: Vec<(SessionId, Summary)>,
    grants: Vec<Grant>,
    /// The round and the stamp of the last ping. Apache's learners return only the round.
    last_ping: Option<(i64, i64)>,
}

/// The answer to a report, which waits for a quorum.
struct UnconfirmedGrant {
    /// The first round of pings that has its leases.
    round: i64,
    to: Grantee,
    grant: Grant,
}

enum Grantee {
    Own(OwnReport),
    Learner(LearnerConn),
}

impl Term {
    /// Tells the followers of a session's leases with their next heartbeat.
    fn renew(&mut self, session: SessionId, tracker: &SessionTracker) {
        let summary = tracker.summary(session).map(|summary| (session, summary));
        for link in self.links.values_mut().filter(|link| link.has_all_leases) {
            link.renewed.extend(summary);
        }
    }

    pub(crate) fn send_all_leases_again(&mut self) {
        for link in self.links.values_mut() {
            link.has_all_leases = false;
            link.renewed.clear();
        }
    }

    pub(crate) fn into_own_reports(self) -> impl Iterator<Item = OwnReport> {
        self.unconfirmed.into_iter().filter_map(|unconfirmed| match unconfirmed.to {
            Grantee::Own(report) => Some(report),
            Grantee::Learner(_) => None,
        })
    }

    /// Grants wait for rounds in their order, and at most for the next one.
    pub(crate) fn assert_invariants(&self, zab: &Zab) {
        let rounds = self.unconfirmed.iter().map(|unconfirmed| unconfirmed.round);
        assert!(rounds.chain([zab.round() + 1]).is_sorted(), "a grant waits for a wrong round");
    }
}

// A standalone server answers without leases, and has no predecessor that could still answer.
impl Leases {
    /// Starts to track these sessions, with their timeouts.
    pub fn start_alone(&mut self, now_ms: i64, sessions: impl Iterator<Item = (SessionId, i32)>) {
        self.track_all(now_ms, sessions, 0);
    }

    /// Applies the activity, which is complete up to `until_ms`.
    pub fn report_alone(&mut self, until_ms: i64, now_ms: i64, active: Vec<Activity>) {
        let (from, until_ms) = (Reporter::Process(self.settings.process), self.clock.at(until_ms));
        let sessions = OwnReport { made_at_ms: now_ms, active }.sessions();
        self.track(now_ms, Times { from, until_ms, lease_end_ms: i64::MAX }, &sessions);
    }
}

impl Leases {
    /// Starts to track these sessions, with their timeouts, because this leader begins to serve.
    pub fn start_term(
        &mut self,
        cx: Context<'_>,
        sessions: impl Iterator<Item = (SessionId, i32)>,
    ) {
        self.track_all(cx.now_ms, sessions, LEASE_MS_MAX);
        self.term = Some(Term {
            epoch: cx.zab.accepted_epoch(),
            config_version: cx.zab.config().version,
            links: BTreeMap::new(),
            unconfirmed: VecDeque::new(),
            urgent_round: 0,
            confirmed_round: cx.zab.round(),
        });
        self.begin_inheritance(cx);
    }

    fn track_all(
        &mut self,
        now_ms: i64,
        sessions: impl Iterator<Item = (SessionId, i32)>,
        lease_ms: i64,
    ) {
        self.clock.run_on(now_ms);
        self.tracker = SessionTracker::new(self.settings.tick_ms);
        for (session, timeout_ms) in sessions {
            self.tracker.inherit(session, timeout_ms, self.clock.at(now_ms) + lease_ms);
        }
    }

    /// Renews a session, and moves it to `owner` with the transaction `zxid`. `None` if it is unknown or
    /// closing. The followers learn of that with the next round of pings, which precedes the client's answer.
    pub fn move_to(
        &mut self,
        now_ms: i64,
        (session, timeout_ms): (SessionId, i32),
        owner: ServerId,
        zxid: Zxid,
    ) -> Option<FormerConnection> {
        let former = self.tracker.move_to(session, owner, zxid)?;
        self.tracker.touch(session, timeout_ms, self.clock.at(now_ms));
        if let Some(term) = &mut self.term {
            term.renew(session, &self.tracker);
        }
        Some(former)
    }

    /// Forgets a learner whose connection has ended.
    pub fn remove_learner(&mut self, conn: LearnerConn) {
        if let Some(term) = &mut self.term {
            term.links.remove(&conn);
        }
    }

    /// Pings a learner of this leader, or an observer of this follower.
    pub fn send_ping(&mut self, cx: Context<'_>, conn: LearnerConn, ping: Ping) {
        // The consensus may have removed it since.
        if cx.zab.learner_id(conn).is_none() {
            return;
        }
        if let Some(term) = &mut self.term {
            term.config_version = cx.zab.config().version;
            let stamp = self.clock.at(cx.now_ms);
            term.links.entry(conn).or_default().last_ping = Some((ping.round, stamp));
        }

        if !cx.learner_takes_grants(conn) {
            let ping = LeaderMessage::Ping { round: ping.round, wants_report: ping.wants_report };
            self.outputs.push(Output::ToLearner(conn, FromLeader::Zab(ping)));
        } else if cx.zab.leader_dialect().is_some() {
            self.send_to_observer(cx, conn, Some(ping), Vec::new());
        } else {
            // A leader that does not serve yet could not answer a report.
            let wants_report = ping.wants_report && self.term.is_some();
            self.send_heartbeat(cx, conn, Some(Ping { wants_report, ..ping }));
        }
    }

    /// Pings a learner that is about to serve, so that it need not wait for a lease. A follower must also
    /// have all leases before it acknowledges a proposal.
    pub fn send_first_ping(&mut self, cx: Context<'_>, conn: LearnerConn) {
        if cx.learner_takes_grants(conn) {
            self.send_ping(cx, conn, Ping { round: cx.zab.round(), wants_report: true });
        }
    }

    /// Sends a learner its waiting grants. A follower also gets the leases: all of them the first
    /// time, and afterwards only the renewed ones.
    fn send_heartbeat(&mut self, cx: Context<'_>, conn: LearnerConn, ping: Option<Ping>) {
        let stamp = self.clock.at(cx.now_ms);
        let (mut leases, mut grants) = (wire::Leases::Renewed(Vec::new()), Vec::new());
        if let Some(link) = self.term.as_mut().and_then(|term| term.links.get_mut(&conn)) {
            grants = mem::take(&mut link.grants);
            if link.has_all_leases {
                // A follower that has applied a session's end would remember its lease for ever.
                link.renewed.retain(|(session, _)| self.tracker.contains(*session));
                leases = wire::Leases::Renewed(relative_to(stamp, link.renewed.drain(..)));
            } else if cx.zab.learner_role(conn) == Some(Role::Participant) {
                link.has_all_leases = true;
                leases = wire::Leases::All(relative_to(stamp, self.tracker.summaries()));
            }
        }

        let (Context { voters, is_member_missing, .. }, committed) =
            (cx, cx.zab.history().committed());
        let heartbeat =
            LeaderHeartbeat { ping, stamp, committed, voters, leases, grants, is_member_missing };
        self.outputs.push(Output::ToLearner(conn, FromLeader::Heartbeat(Box::new(heartbeat))));
    }

    /// Applies the report of a learner with the id `owner`, or of its observer.
    pub fn apply_report(
        &mut self,
        cx: Context<'_>,
        conn: LearnerConn,
        owner: ServerId,
        report: Report,
    ) {
        let link = Reporter::Link { conn: conn.0, observer: report.observer.map(|conn| conn.0) };
        let from = report.process.map_or(link, Reporter::Process);
        for session in report.held {
            self.tracker.add_held(session, owner);
        }

        // From the stamp, so that a report that was delayed extends no session.
        let now_ms = self.clock.at(cx.now_ms);
        let lease_end_ms = report.stamp.min(now_ms) + self.granted_ms();
        let times = Times { from, until_ms: report.stamp, lease_end_ms };
        let grant = Grant {
            length_ms: lease_end_ms.saturating_sub(now_ms),
            spans_ping: report.process.is_some(),
            refused: self.track(cx.now_ms, times, &report.sessions),
        };
        self.grant_when_confirmed(cx.zab, Grantee::Learner(conn), grant, report.is_urgent);
    }

    /// Applies the answer of Apache's learner to a ping. It knows no leases, so its activity counts as recent.
    pub fn apply_apache_report(
        &mut self,
        now_ms: i64,
        conn: LearnerConn,
        round: i64,
        sessions: &[ActiveSession],
    ) {
        let link = self.term.as_ref().and_then(|term| term.links.get(&conn));
        let until_ms = match link.and_then(|link| link.last_ping) {
            Some((last_round, stamp)) if last_round == round => stamp,
            _ => NO_STAMP,
        };
        let from = Reporter::Link { conn: conn.0, observer: None };
        let lease_end_ms = self.clock.at(now_ms) + self.granted_ms();
        self.track(now_ms, Times { from, until_ms, lease_end_ms }, sessions);
    }

    /// Applies this leader's report, which is complete up to `until_ms`.
    pub(crate) fn apply_own_report(
        &mut self,
        cx: Context<'_>,
        report: OwnReport,
        until_ms: i64,
        is_urgent: bool,
    ) {
        let (from, length_ms) = (Reporter::Process(self.settings.process), self.granted_ms());
        let times = Times { from, until_ms, lease_end_ms: self.clock.at(cx.now_ms) + length_ms };
        let refused = self.track(cx.now_ms, times, &report.sessions());
        let grant = Grant { length_ms, spans_ping: true, refused };
        self.grant_when_confirmed(cx.zab, Grantee::Own(report), grant, is_urgent);
    }

    /// Records the activity of `sessions` in the tracker, and queues their new leases for the
    /// followers. Returns the sessions that get no lease.
    fn track(&mut self, now_ms: i64, times: Times, sessions: &[ActiveSession]) -> Vec<SessionId> {
        let refused = self.tracker.report(times, sessions, self.clock.at(now_ms));
        if let Some(term) = &mut self.term {
            sessions.iter().for_each(|active| term.renew(active.session, &self.tracker));
        }
        refused
    }

    /// Queues a grant until a quorum has answered the next round of pings. With `is_urgent`, that
    /// round starts early. Does nothing unless this member is a serving leader.
    fn grant_when_confirmed(&mut self, zab: &Zab, to: Grantee, grant: Grant, is_urgent: bool) {
        if let Some(term) = &mut self.term {
            let round = zab.round() + 1;
            term.unconfirmed.push_back(UnconfirmedGrant { round, to, grant });
            if is_urgent {
                term.urgent_round = round;
            }
        }
    }

    /// Whether clients wait for a round of pings that has not begun.
    #[must_use]
    pub fn needs_round(&self, zab: &Zab) -> bool {
        self.term.as_ref().is_some_and(|term| term.urgent_round > zab.round())
    }

    /// Lets the session clock run on with each round that a quorum has answered, and answers the reports
    /// whose leases it remembers.
    pub fn grant_confirmed(&mut self, cx: Context<'_>) {
        while let Some(term) = &mut self.term
            && term.confirmed_round < cx.zab.round()
            && cx.zab.is_confirmed(term.confirmed_round + 1)
        {
            term.confirmed_round += 1;
            self.clock.run_on(cx.now_ms);
        }

        let mut learners = BTreeSet::new();
        while let Some(term) = &mut self.term
            && let Some(confirmed) =
                term.unconfirmed.pop_front_if(|next| cx.zab.is_confirmed(next.round))
        {
            match confirmed.to {
                Grantee::Own(report) => self.use_grant(&report, confirmed.grant),
                Grantee::Learner(conn) => {
                    if let Some(link) = term.links.get_mut(&conn) {
                        link.grants.push(confirmed.grant);
                        learners.insert(conn);
                    }
                }
            }
        }
        for conn in learners {
            self.send_heartbeat(cx, conn, None);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{ME, SESSION, only_voter};

    #[test]
    fn a_heartbeat_has_no_lease_of_a_session_that_has_ended() {
        for (has_ended, expected) in [(false, vec![SESSION]), (true, vec![])] {
            let (leases, _) = only_voter(false, |leases, cx| {
                let link = Link { has_all_leases: true, ..Link::default() };
                leases.term.as_mut().unwrap().links.insert(LearnerConn(1), link);
                leases.move_to(0, (SESSION, 10_000), ME, Zxid(1)).unwrap();
                if has_ended {
                    leases.remove(SESSION);
                }
                leases.send_heartbeat(cx, LearnerConn(1), None);
            });

            let Some(Output::ToLearner(_, FromLeader::Heartbeat(sent))) = leases.outputs.last()
            else {
                panic!("no heartbeat: {:?}", leases.outputs);
            };
            let wire::Leases::Renewed(renewed) = &sent.leases else { panic!("{sent:?}") };
            assert_eq!(Vec::from_iter(renewed.iter().map(|lease| lease.session)), expected);
        }
    }
}
