//! Which voters can follow which. Apache's election does not ask that: a member that reaches a single voter
//! wins each round by relayed votes, and then waits in vain for a quorum.
//!
//! Zabra's members add a [`Reach`] to each notification, and repeat it while they look for a leader:
//!
//! - A voter *can follow* a member if it hears from that member, and its own history is not newer.
//! - A member *can lead* if a quorum can follow it. At the start of an election it presumes so, which
//!   keeps the usual election as short as Apache's.
//! - A voter supports only a candidate that says itself that it can lead, and that it hears from this voter.
//!
//! So a quorum supports the best of the members that can lead, and the others' votes count for nobody.
//! None of this concerns safety: a leader still needs a quorum whose histories are not newer than its own.

use super::notification::{Notification, PeerState, Reach, Vote};
use super::{Core, NowMs};
use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use zk_protocol::ids::{Epoch, ServerId, Zxid};

/// A notification counts for `leaderTimeoutMs`, but at least this long: its sender may have other settings.
const RECENT_MS_MIN: u64 = 1_000;
/// The longest time for which an unreachable leader is avoided. It may be the only possible one.
const AVOID_MS_MAX: u64 = 5_000;

/// The last notification of a member.
struct Heard {
    at: NowMs,
    state: PeerState,
    vote: Vote,
    /// `None` from Apache's server.
    reach: Option<Reach>,
}

/// An elected leader to which this member could not connect.
struct Unreachable {
    until: NowMs,
    is_refused: bool,
}

/// What this member knows about the ways to the other voters.
#[derive(Default)]
pub(super) struct Reachability {
    heard: BTreeMap<ServerId, Heard>,
    unreachable: BTreeMap<ServerId, Unreachable>,
    /// Members whose election port has refused a connection since their last notification.
    refusing: BTreeSet<ServerId>,
    /// Until then, this member presumes that it can lead.
    presumes_until: NowMs,
    /// The members that this member avoided when the last election ended, until its winner serves.
    passed_over: BTreeSet<ServerId>,
}

impl Reachability {
    /// This member has begun to look for a leader.
    pub(super) fn begin_election(&mut self, core: &Core, now: NowMs) {
        self.presumes_until = now.plus(2 * core.settings.reach_interval_ms());

        // Otherwise two members that can't connect would win in turn, and a third one never.
        for member in mem::take(&mut self.passed_over) {
            let is_refused = self.is_refusing_leader(now, member);
            self.record_unreachable_leader(core, now, member, is_refused);
        }
    }

    /// An election has a winner.
    pub(super) fn end_election(&mut self, now: NowMs) {
        let avoided = self.unreachable.keys().filter(|member| self.is_unreachable(now, **member));
        self.passed_over = avoided.copied().collect();
    }

    /// The winner serves.
    pub(super) fn record_success(&mut self) {
        self.passed_over.clear();
    }

    pub(super) fn record_notification(
        &mut self,
        core: &Core,
        now: NowMs,
        from: ServerId,
        notification: &Notification,
    ) {
        let Notification { state, vote, reach, .. } = notification;
        self.heard
            .insert(from, Heard { at: now, state: *state, vote: *vote, reach: reach.clone() });
        self.refusing.remove(&from);

        // Anybody can send a notification, with any id.
        let peers = core.configs.election_peers();
        self.heard.retain(|id, _| peers.contains(id));
    }

    pub(super) fn record_refusal(&mut self, core: &Core, member: ServerId) {
        if core.configs.is_voter(member) {
            self.refusing.insert(member);
        }
    }

    /// Avoids `leader` in elections for a while, because this member could not connect to it.
    /// The leader's notifications may arrive although its quorum port is blocked. Its other followers
    /// notice that up to one timeout later, and then all need the time to elect another member.
    pub(super) fn record_unreachable_leader(
        &mut self,
        core: &Core,
        now: NowMs,
        leader: ServerId,
        is_refused: bool,
    ) {
        let until = now.plus(AVOID_MS_MAX.min(2 * core.settings.leader_timeout_ms));
        self.unreachable.insert(leader, Unreachable { until, is_refused });
    }

    pub(super) fn is_unreachable(&self, now: NowMs, member: ServerId) -> bool {
        self.unreachable.get(&member).is_some_and(|unreachable| now < unreachable.until)
    }

    fn is_refusing_leader(&self, now: NowMs, member: ServerId) -> bool {
        self.unreachable.get(&member).is_some_and(|failed| failed.is_refused && now < failed.until)
    }

    pub(super) fn has_apache_voter(&self, core: &Core) -> bool {
        self.heard.iter().any(|(id, heard)| heard.reach.is_none() && core.configs.is_voter(*id))
    }

    /// Whether the election uses this module's rules. It uses Apache's rules if a voter runs
    /// Apache's server, if this member has no vote, or if a new configuration adds voters. Such a
    /// change can need a candidate whose notifications don't count here.
    pub(super) fn applies(&self, core: &Core) -> bool {
        let voters = core.configs.active().membership.voters();
        voters.contains(&core.settings.me)
            && core.configs.election_peers() == *voters
            && !self.has_apache_voter(core)
    }

    /// The members whose last notification is recent enough to count.
    fn recent(&self, core: &Core, now: NowMs) -> impl Iterator<Item = (ServerId, &Heard)> {
        let timeout_ms = recent_ms(core);
        let recent = self.heard.iter().filter(move |(_, heard)| now <= heard.at.plus(timeout_ms));
        recent.map(|(id, heard)| (*id, heard))
    }

    /// Zabra's members whose notifications arrive.
    pub(super) fn recent_peers(&self, core: &Core, now: NowMs) -> Vec<ServerId> {
        let of_zabra = self.recent(core, now).filter(|(_, heard)| heard.reach.is_some());
        of_zabra.map(|(id, _)| id).collect()
    }

    /// The members that look for a leader, and can follow this one.
    pub(super) fn strays(&self, core: &Core, now: NowMs) -> BTreeSet<ServerId> {
        let could_follow = |reach: &Reach| reach.can_follow.contains(&core.settings.me);
        let strays = self.recent(core, now).filter(|(_, heard)| {
            heard.state == PeerState::Looking && heard.reach.as_ref().is_some_and(could_follow)
        });
        strays.map(|(id, _)| id).collect()
    }

    /// What this member tells the others.
    pub(super) fn own(&self, core: &Core, now: NowMs) -> Reach {
        let hears = BTreeSet::from_iter(self.recent_peers(core, now));
        let peers = hears.iter().copied();
        Reach {
            history: own_history(core),
            can_follow: peers.filter(|peer| self.can_follow(core, now, *peer)).collect(),
            can_lead: self.can_lead(core, now),
            hears,
        }
    }

    /// Whether this member gets messages from `member`, does not avoid it, and has no newer history.
    /// False on an uninitialised disk.
    pub(super) fn can_follow(&self, core: &Core, now: NowMs, member: ServerId) -> bool {
        let has_vote = core.history.last_logged().is_some();
        let is_up_to_date = |reach: &Reach| reach.history >= own_history(core);
        has_vote
            && !self.is_unreachable(now, member)
            && self.recent_reach(core, now, member).is_some_and(is_up_to_date)
    }

    /// Whether a quorum can follow this member. Presumed at the start of an election, and under
    /// Apache's rules. False on an uninitialised disk.
    pub(super) fn can_lead(&self, core: &Core, now: NowMs) -> bool {
        if core.history.last_logged().is_none() {
            return false;
        }
        if now < self.presumes_until || !self.applies(core) {
            return true;
        }
        let me = core.settings.me;
        let follows = |id| {
            self.recent_reach(core, now, id).is_some_and(|reach| reach.can_follow.contains(&me))
        };
        core.configs.is_quorum_of(|id| id == me || follows(id))
    }

    /// Whether this member may support another one.
    pub(super) fn is_eligible(&self, core: &Core, now: NowMs, member: ServerId) -> bool {
        let stands = |reach: &Reach| reach.can_lead && reach.hears.contains(&core.settings.me);
        !self.is_unreachable(now, member)
            && self.recent_reach(core, now, member).is_some_and(stands)
    }

    /// The votes of the eligible members that vote for themselves in this round.
    pub(super) fn candidates(&self, core: &Core, now: NowMs, round: i64) -> Vec<Vote> {
        let stands = |(id, heard): &(ServerId, &Heard)| {
            heard.state == PeerState::Looking
                && (heard.vote.leader, heard.vote.round) == (*id, round)
                && core.configs.may_lead(*id)
                && self.is_eligible(core, now, *id)
        };
        self.recent(core, now).filter(stands).map(|(_, heard)| heard.vote).collect()
    }

    /// See [`Zab::is_shut_out`](super::Zab::is_shut_out).
    pub(super) fn is_shut_out(&self, core: &Core, now: NowMs) -> bool {
        let refuses = |member: ServerId| {
            self.refusing.contains(&member) || self.is_refusing_leader(now, member)
        };
        let has_refusing_leader = |(_, heard): (ServerId, &Heard)| {
            heard.state != PeerState::Looking && refuses(heard.vote.leader)
        };
        !core.configs.is_quorum_of(|id| !refuses(id))
            || self.recent(core, now).any(has_refusing_leader)
    }

    fn recent_reach(&self, core: &Core, now: NowMs, member: ServerId) -> Option<&Reach> {
        let (_, heard) = self.recent(core, now).find(|(id, _)| *id == member)?;
        heard.reach.as_ref()
    }
}

fn own_history(core: &Core) -> (Epoch, Zxid) {
    (core.history_epoch(), core.history.end())
}

/// For how long a notification counts.
pub(super) fn recent_ms(core: &Core) -> u64 {
    core.settings.leader_timeout_ms.max(RECENT_MS_MIN)
}
