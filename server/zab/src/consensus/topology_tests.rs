//! Elections of five voters, of which one is down, with every set of broken links between the others.

use super::reachability::Reachability;
use super::*;
use std::collections::{BTreeMap, VecDeque};
use zk_protocol::dialect::Dialect;
use zk_protocol::server_list::Membership;

const RUNNING: usize = 4;
const QUORUM: usize = 3;
const LEADER_TIMEOUT_MS: u64 = 1_250;
/// The promise is 5 s, of which noticing the loss of the last leader takes up to 2.25 s.
const ELECTION_MS_MAX: u64 = 2_750;
/// What each member adds that wins an election although its quorum port is blocked.
const FUTILE_ELECTION_MS: u64 = 2_000;
const STEP_MS: u64 = 25;

/// Bit `from * RUNNING + to` is set if packets from one member don't reach the other.
#[derive(Clone, Copy, Debug)]
struct Broken(u16);

impl Broken {
    fn passes(self, from: usize, to: usize) -> bool {
        to < RUNNING && self.0 & (1 << (from * RUNNING + to)) == 0
    }

    fn connects(self, one: usize, other: usize) -> bool {
        self.passes(one, other) && self.passes(other, one)
    }
}

fn id(member: usize) -> ServerId {
    ServerId(member as i64 + 1)
}

fn index(id: ServerId) -> usize {
    id.0 as usize - 1
}

/// A disk whose history ends at `end`.
fn intact(end: Zxid) -> DurableState {
    let epoch = end.epoch();
    DurableState {
        accepted_epoch: epoch,
        current_epoch: epoch,
        last_logged: Some(end),
        recent: Vec::new(),
        log_from: end,
    }
}

fn start(member: usize, durable: DurableState, out: &mut Vec<Output>) -> Zab {
    let settings = ZabSettings {
        me: id(member),
        dialect: Dialect::OWN,
        config: Config::fixed(Membership::new((0..=RUNNING).map(id), [])),
        proposed_configs: Vec::new(),
        reconfig_enabled: false,
        codec: Codec::NONE,
        tick_ms: 2_000,
        init_limit: 10,
        sync_limit: 5,
        leader_timeout_ms: LEADER_TIMEOUT_MS,
        recent_max: 10,
        recent_bytes_max: 1 << 10,
        sync: SyncSettings::default(),
        counter_max: Zxid::COUNTER_MAX,
    };
    Zab::new(settings, durable, NowMs(0), out)
}

struct Ensemble {
    members: Vec<Zab>,
    broken: Broken,
    /// Links that carry only votes.
    blocked: Broken,
    /// The outputs of each member that are not carried out yet.
    outputs: VecDeque<(usize, Output)>,
    /// Learners that try to connect to a leader, and when they give up.
    dialling: BTreeMap<usize, (usize, NowMs)>,
    /// Learners with their leaders.
    connected: BTreeMap<usize, usize>,
}

impl Ensemble {
    fn step(&mut self, now: NowMs, member: usize, input: Input) {
        let mut out = Vec::new();
        self.members[member].step(now, input, &mut out);
        self.outputs.extend(out.into_iter().map(|output| (member, output)));
    }

    /// Returns a leader that a quorum has connected to.
    fn carry_out(&mut self, now: NowMs) -> Option<usize> {
        while let Some((member, output)) = self.outputs.pop_front() {
            if let Output::Notify { notification, .. } = &output
                && let Notification { state: PeerState::Looking, vote, reach: Some(reach), .. } =
                    &**notification
            {
                let has_vote = self.members[member].history().last_logged().is_some();
                let is_older = (vote.peer_epoch, vote.zxid) < reach.history;
                assert!(!(has_vote && is_older), "{member} votes for an older history: {vote:?}");
            }
            match output {
                Output::Notify { to, notification } if self.broken.passes(member, index(to)) => {
                    let input =
                        Input::Notification { from: id(member), notification: *notification };
                    self.step(now, index(to), input);
                }
                Output::ConnectToLeader { leader } => {
                    self.dialling.insert(member, (index(leader), now.plus(LEADER_TIMEOUT_MS)));
                }
                Output::ToLeader(message) => {
                    if let Some(&leader) = self.connected.get(&member) {
                        let conn = LearnerConn(member as u64);
                        self.step(now, leader, Input::FromLearner { conn, message });
                    }
                }
                Output::Looking { .. } => self.end_role(now, member),
                Output::WriteAcceptedEpoch(_) => return Some(member),
                _ => {}
            }
        }
        None
    }

    fn end_role(&mut self, now: NowMs, member: usize) {
        self.dialling.remove(&member);
        if let Some(leader) = self.connected.remove(&member) {
            self.step(now, leader, Input::LearnerDisconnected { conn: LearnerConn(member as u64) });
        }
        let learners: Vec<_> =
            self.connected.extract_if(.., |_, leader| *leader == member).collect();
        for (learner, _) in learners {
            self.step(now, learner, Input::LeaderDisconnected);
        }
    }

    fn dial(&mut self, now: NowMs) {
        for (learner, (leader, deadline)) in self.dialling.clone() {
            let leads = matches!(self.members[leader].state(), ZabState::Leading { .. });
            let connects = |links: Broken| links.connects(learner, leader);
            if connects(self.broken) && connects(self.blocked) && leads {
                self.dialling.remove(&learner);
                self.connected.insert(learner, leader);
                self.step(now, learner, Input::LeaderConnected);
            } else if now >= deadline {
                self.step(now, learner, Input::LeaderUnreachable { is_refused: false });
            }
        }
    }
}

impl Ensemble {
    fn start(broken: Broken, disks: [DurableState; RUNNING]) -> Self {
        let mut ensemble = Ensemble {
            members: Vec::new(),
            broken,
            blocked: Broken(0),
            outputs: VecDeque::new(),
            dialling: BTreeMap::new(),
            connected: BTreeMap::new(),
        };
        for (member, disk) in disks.into_iter().enumerate() {
            let mut out = Vec::new();
            ensemble.members.push(start(member, disk, &mut out));
            ensemble.outputs.extend(out.into_iter().map(|output| (member, output)));
        }
        ensemble
    }

    /// Returns the leader, if a quorum connects to it in time.
    fn elect(&mut self) -> Option<usize> {
        let is_blocked =
            |one: &usize| (0..RUNNING).any(|other| !self.blocked.connects(*one, other));
        let futile_ms = (0..RUNNING).filter(is_blocked).count() as u64 * FUTILE_ELECTION_MS;
        for now in (0..=(ELECTION_MS_MAX + futile_ms) / STEP_MS).map(|step| NowMs(step * STEP_MS)) {
            if let Some(leader) = self.carry_out(now) {
                return Some(leader);
            }
            self.dial(now);
            for member in 0..RUNNING {
                if self.members[member].next_deadline() <= now {
                    self.step(now, member, Input::Tick);
                }
            }
        }
        None
    }
}

/// The last running member is cut off from the others.
const THREE_ARE_CONNECTED: Broken = Broken(0x7888);

fn equal_disks() -> [DurableState; RUNNING] {
    [Zxid::new(Epoch(1), 1); RUNNING].map(intact)
}

/// A vote of a looking member in the first round.
fn vote_for(candidate: usize, counter: u32, reach: Option<Reach>) -> Notification {
    let vote = Vote {
        leader: id(candidate),
        zxid: Zxid::new(Epoch(1), counter),
        peer_epoch: Epoch(1),
        round: 1,
    };
    Notification {
        state: PeerState::Looking,
        vote,
        config_text: String::new(),
        proposed_text: String::new(),
        reach,
    }
}

#[test]
fn a_damaged_member_with_a_newer_epoch_is_no_candidate() {
    let mut disks = equal_disks();
    disks[0] = DurableState { last_logged: None, log_from: Zxid::ZERO, ..intact(Epoch(9).start()) };
    let elected = Ensemble::start(Broken(0), disks).elect();
    assert!(elected.is_some_and(|leader| leader != 0));
}

#[test]
fn a_member_withdraws_its_vote_for_an_apache_member_that_the_others_have_never_heard() {
    let mut ensemble = Ensemble::start(THREE_ARE_CONNECTED, equal_disks());
    let notification = vote_for(RUNNING, 5, None);
    ensemble.step(NowMs(0), 0, Input::Notification { from: id(RUNNING), notification });
    assert!(ensemble.elect().is_some());
}

#[test]
fn a_winner_whose_supporters_have_failed_joins_the_next_election() {
    let mut disks = equal_disks();
    disks[..2].fill_with(|| intact(Zxid::new(Epoch(1), 2)));
    let mut ensemble = Ensemble::start(THREE_ARE_CONNECTED, disks);
    for supporter in [3, RUNNING] {
        let reach = Reach {
            history: (Epoch(1), Zxid::ZERO),
            can_follow: [id(2)].into(),
            hears: [id(2)].into(),
            can_lead: false,
        };
        let notification = vote_for(2, 1, Some(reach));
        ensemble.step(NowMs(0), 2, Input::Notification { from: id(supporter), notification });
    }
    ensemble.step(NowMs(200), 2, Input::Tick);
    assert!(matches!(ensemble.members[2].state(), ZabState::Leading { .. }));
    assert_eq!(ensemble.elect(), Some(1));
}

#[test]
fn a_voter_avoids_a_winner_that_has_given_up_while_the_voter_could_not_connect() {
    let mut out = Vec::new();
    let mut voter = start(0, intact(Zxid::new(Epoch(1), 1)), &mut out);
    let reach = Reach {
        history: (Epoch(1), Zxid::new(Epoch(1), 1)),
        can_follow: [id(0)].into(),
        hears: [id(0)].into(),
        can_lead: true,
    };
    let mut notification = vote_for(2, 1, Some(reach));
    for from in [id(1), id(2)] {
        let notification = notification.clone();
        voter.step(NowMs(0), Input::Notification { from, notification }, &mut out);
    }
    voter.step(NowMs(200), Input::Tick, &mut out);
    assert!(out.iter().any(|output| matches!(output, Output::ConnectToLeader { .. })));

    // Just before the voter's own limit for connecting.
    out.clear();
    notification.vote.round += 1;
    let gave_up_at = NowMs(200 + LEADER_TIMEOUT_MS - 10);
    voter.step(gave_up_at, Input::Notification { from: id(2), notification }, &mut out);
    let last_vote = out.iter().rev().find_map(|output| match output {
        Output::Notify { notification, .. } => Some(notification.vote.leader),
        _ => None,
    });
    assert_eq!(last_vote, Some(id(0)));
}

fn with_leader_timeout(timeout_ms: u64) -> Core {
    let mut core = start(0, intact(Zxid::new(Epoch(1), 1)), &mut Vec::new()).core;
    core.settings.leader_timeout_ms = timeout_ms;
    core
}

#[test]
fn a_leader_with_the_longest_timeout_still_renews_leases_four_times_a_second() {
    assert_eq!(with_leader_timeout(3_600_000).settings.ping_interval_ms(), 250);
}

#[test]
fn a_voter_with_the_longest_timeout_tries_an_unreachable_winner_again_within_seconds() {
    let mut reachability = Reachability::default();
    reachability.record_unreachable_leader(&with_leader_timeout(3_600_000), NowMs(0), id(1), false);
    assert!(reachability.is_unreachable(NowMs(1), id(1)));
    assert!(!reachability.is_unreachable(NowMs(5_000), id(1)));
}

#[test]
fn a_voter_with_the_shortest_timeout_keeps_hearing_one_with_the_default() {
    let (hasty, other) = (with_leader_timeout(100), with_leader_timeout(LEADER_TIMEOUT_MS));
    let notification = vote_for(1, 1, Some(Reachability::default().own(&other, NowMs(0))));
    let mut reachability = Reachability::default();
    reachability.record_notification(&hasty, NowMs(0), id(1), &notification);

    let repeated_at = NowMs(other.settings.reach_interval_ms());
    assert_eq!(reachability.recent_peers(&hasty, repeated_at), [id(1)]);
}

/// The topologies and disks with which some member can lead.
fn connected_majorities() -> Vec<(Broken, [Zxid; RUNNING])> {
    let own_links = (0..RUNNING).fold(0, |bits, member| bits | 1 << (member * RUNNING + member));
    let mut cases = Vec::new();
    for broken in (0..=u16::MAX).filter(|bits| bits & own_links == 0).map(Broken) {
        for counters in [[1, 1, 1, 1], [1, 1, 1, 2], [3, 2, 1, 1], [2, 1, 2, 1]] {
            let ends = counters.map(|counter| Zxid::new(Epoch(1), counter));
            let can_lead = |leader: usize| {
                let follows =
                    |voter: &usize| broken.connects(leader, *voter) && ends[*voter] <= ends[leader];
                (0..RUNNING).filter(follows).count() >= QUORUM
            };
            if (0..RUNNING).any(can_lead) {
                cases.push((broken, ends));
            }
        }
    }
    assert!(cases.len() > 4_000, "only {} topologies have a connected majority", cases.len());
    cases
}

#[test]
fn a_connected_majority_elects_a_leader_whichever_links_are_broken() {
    for (broken, ends) in connected_majorities() {
        let elected = Ensemble::start(broken, ends.map(intact)).elect();
        assert!(elected.is_some(), "no leader with {broken:x?} and the histories {ends:?}");
    }
}

#[test]
fn a_connected_majority_elects_a_leader_whichever_links_carry_only_votes() {
    // The direction does not matter to a connection.
    let is_ascending =
        |links: Broken| (0..RUNNING).all(|from| (0..from).all(|to| links.passes(from, to)));
    for (blocked, ends) in
        connected_majorities().into_iter().filter(|(links, _)| is_ascending(*links))
    {
        let elected = Ensemble { blocked, ..Ensemble::start(Broken(0), ends.map(intact)) }.elect();
        assert!(elected.is_some(), "no leader with {blocked:x?} and the histories {ends:?}");
    }
}
