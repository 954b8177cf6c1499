//! Decides which members may shut down. The leader records all requests: when several members are
//! asked to stop at once, only as many may stop as the quorum can lose.
//!
//! A member that is about to be stopped asks its leader repeatedly until it stops. The leader alone
//! decides, so no two members can each count on the other. A new leader starts without permissions.
//! Members then ask it, and pass on the requests that the previous leader knew, which may include
//! that leader's own.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;
use zk_protocol::ids::ServerId;
use zk_protocol::server_list::Membership;

/// A request that is not repeated for this long expires.
const REQUEST_TTL: Duration = Duration::from_secs(30);

/// Members that were asked to stop, and the age of their last request.
pub type StopRequestAges = BTreeMap<ServerId, Duration>;

/// The shutdown requests that a leader has received.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ShutdownPermissions {
    requests: BTreeMap<ServerId, StopRequest>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct StopRequest {
    last_asked: Duration,
    /// It may stop, so it no longer counts for the quorum.
    allowed: bool,
    disconnected: bool,
}

/// The ensemble as the leader sees it.
#[derive(Clone, Debug)]
pub struct QuorumView<'a> {
    /// The voters and their quorums.
    pub membership: &'a Membership,
    /// Synchronised members that serve, including the leader.
    pub serving: &'a BTreeSet<ServerId>,
}

/// Whether a member may stop.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// It may stop, whatever happens to the others.
    Exempt(Exemption),
    /// It may stop: the others are a quorum without it. A later answer can revoke this.
    Granted,
    /// The quorum needs it. These others serve and are not stopping.
    Wait(BTreeSet<ServerId>),
}

/// Why a member may always stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exemption {
    /// It has no vote.
    NoVote,
    /// The others are no quorum even if all of them serve, so waiting is pointless.
    TooFewVoters,
    /// All voters were asked to stop.
    AllStopping,
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Verdict::Exempt(Exemption::NoVote) => f.write_str("it has no vote"),
            Verdict::Exempt(Exemption::TooFewVoters) => {
                f.write_str("the others can never be a quorum without it")
            }
            Verdict::Exempt(Exemption::AllStopping) => f.write_str("all voters were asked to stop"),
            Verdict::Granted => f.write_str("the others are a quorum without it"),
            Verdict::Wait(staying) if staying.is_empty() => {
                f.write_str("the others are no quorum without it: none of them keeps serving")
            }
            Verdict::Wait(staying) => {
                let ids: Vec<String> = staying.iter().map(ServerId::to_string).collect();
                let ids = ids.join(", ");
                write!(f, "the others are no quorum without it: only server {ids} serves")
            }
        }
    }
}

impl ShutdownPermissions {
    /// Decides whether `member` may stop. `earlier` has the requests that `member` knows from the
    /// previous leader. Requests of members that serve are ignored, since these may have restarted.
    pub fn decide(
        &mut self,
        now: Duration,
        member: ServerId,
        present: &QuorumView<'_>,
        earlier: &StopRequestAges,
    ) -> Verdict {
        let membership = present.membership;
        if !membership.is_voter(member) {
            return Verdict::Exempt(Exemption::NoVote);
        }
        let others = membership.voters().iter().copied().filter(|id| *id != member);
        if !membership.is_quorum(others) {
            return Verdict::Exempt(Exemption::TooFewVoters);
        }

        self.requests.retain(|_, request| now.saturating_sub(request.last_asked) < REQUEST_TTL);
        for (id, ago) in earlier {
            if membership.is_voter(*id) && !present.serving.contains(id) && *ago < REQUEST_TTL {
                self.requests.entry(*id).or_insert(StopRequest {
                    last_asked: now.saturating_sub(*ago),
                    allowed: true,
                    disconnected: true,
                });
            }
        }

        let staying: BTreeSet<ServerId> = present
            .serving
            .iter()
            .copied()
            .filter(|id| *id != member && !self.requests.get(id).is_some_and(|other| other.allowed))
            .collect();
        let has_quorum = membership.is_quorum(staying.iter().copied());
        let asks = |id: &ServerId| *id == member || self.requests.contains_key(id);
        let are_all_stopping = membership.voters().iter().all(asks);
        let asking = StopRequest {
            last_asked: now,
            allowed: has_quorum || are_all_stopping,
            disconnected: false,
        };
        self.requests.insert(member, asking);

        if are_all_stopping {
            Verdict::Exempt(Exemption::AllStopping)
        } else if has_quorum {
            Verdict::Granted
        } else {
            Verdict::Wait(staying)
        }
    }

    /// The requests that members pass on to the next leader.
    #[must_use]
    pub fn request_ages(&self, now: Duration) -> StopRequestAges {
        let asked = self.requests.iter();
        let ago = asked.map(|(id, request)| (*id, now.saturating_sub(request.last_asked)));
        ago.filter(|(_, ago)| *ago < REQUEST_TTL).collect()
    }

    /// Updates which members are connected. Drops the request of a member that was disconnected and
    /// is back.
    pub fn update_connected(&mut self, present: &BTreeSet<ServerId>) {
        self.requests.retain(|id, request| {
            let is_here = present.contains(id);
            let is_back = request.disconnected && is_here;
            request.disconnected |= !is_here;
            !is_back
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ids(ids: &[i64]) -> BTreeSet<ServerId> {
        ids.iter().copied().map(ServerId).collect()
    }

    /// An ensemble of voters; some of them serve.
    struct Scene {
        membership: Membership,
        serving: BTreeSet<ServerId>,
        permissions: ShutdownPermissions,
        now: Duration,
    }

    impl Scene {
        fn of(voters: &[i64]) -> Self {
            Scene {
                membership: Membership::new(ids(voters), ids(&[9])),
                serving: ids(voters),
                permissions: ShutdownPermissions::default(),
                now: Duration::from_secs(100),
            }
        }

        fn ask(&mut self, id: i64) -> Verdict {
            self.ask_with_earlier_requests(id, &StopRequestAges::new())
        }

        fn ask_with_earlier_requests(&mut self, id: i64, earlier: &StopRequestAges) -> Verdict {
            let present = QuorumView { membership: &self.membership, serving: &self.serving };
            self.permissions.decide(self.now, ServerId(id), &present, earlier)
        }

        fn serve(&mut self, serving: &[i64]) {
            self.serving = ids(serving);
            self.permissions.update_connected(&self.serving);
        }
    }

    #[test]
    fn a_member_may_stop_while_the_others_are_a_synchronised_quorum() {
        for (voters, serving, asks, may) in [
            (&[1, 2, 3][..], &[1, 2, 3][..], 1, true),
            (&[1, 2, 3], &[1, 2], 1, false),
            (&[1, 2, 3], &[1, 2], 2, false),
            // It does not serve, so the quorum does not need it.
            (&[1, 2, 3], &[1, 2], 3, true),
            (&[1, 2, 3, 4], &[1, 2, 3, 4], 4, true),
            (&[1, 2, 3, 4], &[1, 2, 3], 3, false),
            (&[1, 2, 3, 4, 5], &[1, 2, 3, 4], 2, true),
            (&[1, 2, 3, 4, 5], &[1, 2, 3], 2, false),
        ] {
            let mut scene = Scene::of(voters);
            scene.serve(serving);
            let verdict = scene.ask(asks);
            assert_eq!(verdict == Verdict::Granted, may, "{asks} of {serving:?}");
        }
    }

    #[test]
    fn members_that_the_quorum_does_not_need_never_wait() {
        for voters in [&[1][..], &[1, 2]] {
            let mut scene = Scene::of(voters);
            assert_eq!(scene.ask(1), Verdict::Exempt(Exemption::TooFewVoters));
        }
        let mut scene = Scene::of(&[1, 2, 3]);
        scene.serve(&[1, 2]);
        assert_eq!(scene.ask(9), Verdict::Exempt(Exemption::NoVote));
        assert_eq!(scene.ask(4), Verdict::Exempt(Exemption::NoVote));
    }

    #[test]
    fn of_two_members_that_ask_at_once_the_second_waits_until_the_first_is_back() {
        let mut scene = Scene::of(&[1, 2, 3]);
        assert_eq!(scene.ask(3), Verdict::Granted);
        assert_eq!(scene.ask(1), Verdict::Wait(ids(&[2])));
        // The permission stays valid while the member is still serving.
        assert_eq!(scene.ask(3), Verdict::Granted);
        scene.serve(&[1, 2]);
        assert_eq!(scene.ask(1), Verdict::Wait(ids(&[2])));
        scene.serve(&[1, 2, 3]);
        assert_eq!(scene.ask(1), Verdict::Granted);
    }

    #[test]
    fn of_five_members_only_two_may_stop_at_once() {
        let mut scene = Scene::of(&[1, 2, 3, 4, 5]);
        assert_eq!(scene.ask(5), Verdict::Granted);
        assert_eq!(scene.ask(4), Verdict::Granted);
        assert_eq!(scene.ask(3), Verdict::Wait(ids(&[1, 2])));
    }

    #[test]
    fn a_permission_is_revoked_when_another_member_fails() {
        let mut scene = Scene::of(&[1, 2, 3]);
        assert_eq!(scene.ask(3), Verdict::Granted);
        scene.serve(&[1, 3]);
        assert_eq!(scene.ask(3), Verdict::Wait(ids(&[1])));
    }

    #[test]
    fn nobody_waits_when_all_voters_are_asked_to_stop() {
        let mut scene = Scene::of(&[1, 2, 3]);
        assert_eq!(scene.ask(2), Verdict::Granted);
        assert_eq!(scene.ask(3), Verdict::Wait(ids(&[1])));
        scene.serve(&[1, 3]);
        let all = Verdict::Exempt(Exemption::AllStopping);
        assert_eq!(scene.ask(1), all);
        assert_eq!(scene.ask(3), all);
    }

    #[test]
    fn members_pass_on_earlier_requests_to_the_next_leader() {
        let mut before = Scene::of(&[1, 2, 3]);
        assert_eq!(before.ask(3), Verdict::Granted);
        assert_eq!(before.ask(1), Verdict::Wait(ids(&[2])));
        let earlier = before.permissions.request_ages(before.now);

        let mut scene = Scene::of(&[1, 2, 3]);
        scene.serve(&[1, 2]);
        assert_eq!(scene.ask_with_earlier_requests(1, &earlier), Verdict::Wait(ids(&[2])));
        // The last voter asks: now all are stopping.
        let all = Verdict::Exempt(Exemption::AllStopping);
        assert_eq!(scene.ask_with_earlier_requests(2, &StopRequestAges::new()), all);
        // The request of a member that has restarted no longer counts.
        scene.serve(&[1, 2, 3]);
        assert_eq!(scene.ask(1), Verdict::Wait(ids(&[3])));
        assert_eq!(scene.ask_with_earlier_requests(1, &earlier), Verdict::Wait(ids(&[3])));
    }

    #[test]
    fn requests_that_are_passed_on_expire_too() {
        let mut scene = Scene::of(&[1, 2, 3]);
        scene.serve(&[1, 2]);
        let earlier = StopRequestAges::from([(ServerId(3), Duration::from_secs(20))]);
        scene.ask_with_earlier_requests(1, &earlier);
        scene.now += Duration::from_secs(9);
        let all = scene.permissions.request_ages(scene.now);
        assert_eq!(all.get(&ServerId(3)), Some(&Duration::from_secs(29)));
        scene.now += Duration::from_secs(2);
        assert_eq!(scene.ask(2), Verdict::Wait(ids(&[1])));
        assert!(!scene.permissions.request_ages(scene.now).contains_key(&ServerId(3)));
    }

    #[test]
    fn nobody_may_stop_while_a_failed_member_is_missing() {
        let mut scene = Scene::of(&[1, 2, 3]);
        scene.serve(&[1, 3]);
        assert_eq!(scene.ask(1), Verdict::Wait(ids(&[3])));
        assert_eq!(scene.ask(3), Verdict::Wait(ids(&[1])));
    }

    #[test]
    fn an_unused_permission_expires() {
        let mut scene = Scene::of(&[1, 2, 3]);
        assert_eq!(scene.ask(3), Verdict::Granted);
        scene.now += Duration::from_secs(29);
        assert_eq!(scene.ask(1), Verdict::Wait(ids(&[2])));
        scene.now += Duration::from_secs(2);
        assert_eq!(scene.ask(1), Verdict::Granted);
    }
}
