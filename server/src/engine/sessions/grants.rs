//! The leader's side of the [leases](super::lease): it applies reports, sends heartbeats, and grants a lease
//! once a quorum remembers it.

use super::Sessions;
use super::inherited::{Remembered, relative_to};
use super::reports::{NO_STAMP, OwnReport};
use crate::engine::consensus::Mode;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::mem;
use zk_protocol::dialect::Capability;
use zk_protocol::ids::{Epoch, ServerId, SessionId, Zxid};
use zk_protocol::server_list::Role;
use zk_tree::sessions::{Active, Report as TrackerReport, Reporter};
use zk_zab::wire::{ActiveSession, FromLeader, Grant, LeaderHeartbeat, Leases, Ping, Report};
use zk_zab::{LeaderMessage, LearnerConn, Zab};

/// What a leader has from its first service until the end of its role.
pub(super) struct Term {
    pub(super) epoch: Epoch,
    /// The version of the configuration at the last round of pings.
    config_version: Zxid,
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
    /// Sessions with the new ends of their leases.
    renewed: Vec<(SessionId, i64)>,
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
    pub(super) fn new(zab: &Zab) -> Self {
        Term {
            epoch: zab.accepted_epoch(),
            config_version: zab.config().version,
            links: BTreeMap::new(),
            unconfirmed: VecDeque::new(),
            urgent_round: 0,
            confirmed_round: zab.round(),
        }
    }

    /// Tells the followers, with their next heartbeat, that a session may be answered until `end_ms`.
    pub(super) fn renew(&mut self, session: SessionId, end_ms: i64) {
        for link in self.links.values_mut().filter(|link| link.has_all_leases) {
            link.renewed.push((session, end_ms));
        }
    }

    pub(super) fn send_all_leases_again(&mut self) {
        for link in self.links.values_mut() {
            link.has_all_leases = false;
            link.renewed.clear();
        }
    }

    /// Grants wait for rounds in their order, and at most for the next one.
    pub(super) fn assert_invariants(&self, zab: &Zab) {
        let rounds = self.unconfirmed.iter().map(|unconfirmed| unconfirmed.round);
        assert!(rounds.chain([zab.round() + 1]).is_sorted(), "a grant waits for a wrong round");
    }
}

impl Sessions {
    /// Keeps what the next leader must know of this one.
    pub(super) fn end_term(&mut self) {
        if let Some(Term { epoch, config_version, .. }) = self.term.take() {
            let now_ms = self.clock.now_ms();
            self.remembered =
                Some(Remembered::of_leader(epoch, config_version, &self.tracker, now_ms));
        }
    }

    pub(crate) fn remove_learner(&mut self, conn: LearnerConn) {
        if let Some(term) = &mut self.term {
            term.links.remove(&conn);
        }
    }

    /// Pings a learner of this leader, or an observer of this follower.
    pub(crate) fn send_ping(&mut self, mode: &Mode, conn: LearnerConn, ping: Ping) {
        if let Some(term) = &mut self.term {
            // The consensus may have removed it since.
            let Some(zab) = mode.zab().filter(|zab| zab.learner_id(conn).is_some()) else {
                return;
            };
            term.config_version = zab.config().version;
            term.links.entry(conn).or_default().last_ping = Some((ping.round, self.clock.now_ms()));
        }

        if !mode.learner_link_has(conn, Capability::Heartbeats) {
            let Ping { round, wants_report } = ping;
            mode.send_to_learner(
                conn,
                FromLeader::Zab(LeaderMessage::Ping { round, wants_report }),
            );
        } else if mode.is_learner() {
            self.send_to_observer(mode, conn, Some(ping), Vec::new());
        } else {
            // A leader that does not serve yet could not answer a report.
            let wants_report = ping.wants_report && self.term.is_some();
            self.send_heartbeat(mode, conn, Some(Ping { wants_report, ..ping }));
        }
    }

    /// Pings a learner that is about to serve, so that it need not wait for a lease. A follower must also
    /// have all leases before it acknowledges a proposal.
    pub(crate) fn send_first_ping(&mut self, mode: &Mode, conn: LearnerConn) {
        if mode.learner_link_has(conn, Capability::Heartbeats) {
            let round = mode.zab().map_or(0, Zab::round);
            self.send_ping(mode, conn, Ping { round, wants_report: true });
        }
    }

    /// Sends a learner its waiting grants. A follower also gets the leases: all of them the first
    /// time, and afterwards only the renewed ones.
    fn send_heartbeat(&mut self, mode: &Mode, conn: LearnerConn, ping: Option<Ping>) {
        let Some(zab) = mode.zab() else {
            return;
        };
        let stamp = self.clock.now_ms();
        let (mut leases, mut grants) = (Leases::Renewed(Vec::new()), Vec::new());
        if let Some(link) = self.term.as_mut().and_then(|term| term.links.get_mut(&conn)) {
            grants = mem::take(&mut link.grants);
            if link.has_all_leases {
                leases = Leases::Renewed(relative_to(stamp, link.renewed.drain(..)));
            } else if zab.learner_role(conn) == Some(Role::Participant) {
                link.has_all_leases = true;
                leases = Leases::All(relative_to(stamp, self.tracker.lease_ends()));
            }
        }

        let (committed, voters) = (zab.history().committed(), mode.dialect_of_voters());
        let is_member_missing = self.frontend.admission.is_member_missing();
        let heartbeat =
            LeaderHeartbeat { ping, stamp, committed, voters, leases, grants, is_member_missing };
        mode.send_to_learner(conn, FromLeader::Heartbeat(Box::new(heartbeat)));
    }

    /// Applies the report of a learner with the id `owner`, or of its observer.
    pub(crate) fn apply_report(
        &mut self,
        mode: &Mode,
        conn: LearnerConn,
        owner: ServerId,
        report: Report,
    ) {
        let from = match report.observer {
            Some(observer) => Reporter::Relayed { follower: conn.0, observer: observer.0 },
            None => Reporter::Learner(conn.0),
        };
        for session in report.held {
            self.tracker.add_held(session, owner);
        }

        // From the stamp, so that a report that was delayed extends no session.
        let now_ms = self.clock.now_ms();
        let lease_end_ms = report.stamp.min(now_ms) + self.lease.granted_ms();
        let times = TrackerReport { from, until_ms: report.stamp, lease_end_ms };
        let refused = self.track(times, &report.sessions);
        let grant = Grant { length_ms: lease_end_ms.saturating_sub(now_ms), refused };
        self.grant_when_confirmed(mode, Grantee::Learner(conn), grant, report.is_urgent);
    }

    /// Applies the answer of Apache's learner to a ping. It knows no leases, so its activity counts as recent.
    pub(crate) fn apply_apache_report(
        &mut self,
        conn: LearnerConn,
        round: i64,
        sessions: &[ActiveSession],
    ) {
        let link = self.term.as_ref().and_then(|term| term.links.get(&conn));
        let until_ms = match link.and_then(|link| link.last_ping) {
            Some((last_round, stamp)) if last_round == round => stamp,
            _ => NO_STAMP,
        };
        let lease_end_ms = self.clock.now_ms() + self.lease.granted_ms();
        self.track(
            TrackerReport { from: Reporter::Learner(conn.0), until_ms, lease_end_ms },
            sessions,
        );
    }

    /// Applies the report of a leader or standalone server, which is complete up to `until_ms`.
    pub(super) fn apply_own_report(
        &mut self,
        mode: &Mode,
        report: OwnReport,
        until_ms: i64,
        is_urgent: bool,
    ) {
        let (sessions, length_ms) = (report.sessions(), self.lease.granted_ms());
        // A standalone server answers without leases.
        let lease_end_ms =
            if self.term.is_some() { self.clock.now_ms() + length_ms } else { i64::MAX };
        let refused =
            self.track(TrackerReport { from: Reporter::Own, until_ms, lease_end_ms }, &sessions);
        self.grant_when_confirmed(
            mode,
            Grantee::Own(report),
            Grant { length_ms, refused },
            is_urgent,
        );
    }

    /// Records the activity of `sessions` in the tracker, and queues their new leases for the
    /// followers. Returns the sessions that get no lease.
    fn track(&mut self, report: TrackerReport, sessions: &[ActiveSession]) -> Vec<SessionId> {
        let active = sessions.iter().map(|active| Active {
            session: active.session,
            timeout_ms: active.timeout_ms,
            silent_ms: active.silent_ms.max(0),
        });
        let refused = self.tracker.report(report, active.clone(), self.clock.now_ms());

        if let Some(term) = &mut self.term {
            let refused: BTreeSet<_> = refused.iter().collect();
            for Active { session, silent_ms, .. } in
                active.filter(|active| !refused.contains(&active.session))
            {
                term.renew(session, report.lease_end_ms.saturating_sub(silent_ms.into()));
            }
        }
        refused
    }

    /// Queues a grant until a quorum has answered the next round of pings. With `is_urgent`, that
    /// round starts early. Does nothing unless this member is a serving leader.
    fn grant_when_confirmed(&mut self, mode: &Mode, to: Grantee, grant: Grant, is_urgent: bool) {
        if let (Some(term), Some(zab)) = (&mut self.term, mode.zab()) {
            let round = zab.round() + 1;
            term.unconfirmed.push_back(UnconfirmedGrant { round, to, grant });
            if is_urgent {
                term.urgent_round = round;
            }
        }
    }

    /// Whether clients wait for a round of pings that has not begun.
    pub(crate) fn needs_round(&self, mode: &Mode) -> bool {
        let (Some(term), Some(zab)) = (&self.term, mode.zab()) else {
            return false;
        };
        term.urgent_round > zab.round()
    }

    /// Lets the session clock run on with each round that a quorum has answered, and answers the reports
    /// whose leases it remembers.
    pub(crate) fn grant_confirmed(&mut self, mode: &Mode) {
        let Some(zab) = mode.zab() else {
            return;
        };
        while let Some(term) = &mut self.term
            && term.confirmed_round < zab.round()
            && zab.is_confirmed(term.confirmed_round + 1)
        {
            term.confirmed_round += 1;
            self.clock.run_on();
        }

        let mut learners = BTreeSet::new();
        while let Some(term) = &mut self.term
            && let Some(confirmed) =
                term.unconfirmed.pop_front_if(|next| zab.is_confirmed(next.round))
        {
            match confirmed.to {
                Grantee::Own(report) => self.use_grant(mode, &report, confirmed.grant),
                Grantee::Learner(conn) => {
                    if let Some(link) = term.links.get_mut(&conn) {
                        link.grants.push(confirmed.grant);
                        learners.insert(conn);
                    }
                }
            }
        }
        for conn in learners {
            self.send_heartbeat(mode, conn, None);
        }
    }
}
