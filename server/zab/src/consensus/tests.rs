//! A single member, message by message. `tests/consensus-simulation` runs whole ensembles.

use super::*;
use bytes::Bytes;
use std::ops::RangeInclusive;
use zk_protocol::dialect::Dialect;
use zk_protocol::server_list::Membership;

const ME: ServerId = ServerId(1);
const LEADER: ServerId = ServerId(2);
const OTHER: ServerId = ServerId(3);
const OBSERVER: ServerId = ServerId(9);
const CONN: LearnerConn = LearnerConn(7);

struct Member {
    zab: Zab,
    now: NowMs,
    /// What the next leader says in LEADERINFO.
    leader_dialect: Dialect,
    /// The zxid in the next leader's vote.
    elected_at: Zxid,
}

fn zxid(epoch: i64, counter: u32) -> Zxid {
    Zxid::new(Epoch(epoch), counter)
}

fn entry(epoch: i64, counter: u32) -> Entry {
    Entry { zxid: zxid(epoch, counter), payload: Bytes::from(format!("{epoch}-{counter}")) }
}

fn proposal(epoch: i64, counter: u32) -> LeaderMessage {
    LeaderMessage::Proposals(entry(epoch, counter).into())
}

fn batch(epoch: i64, counters: RangeInclusive<u32>) -> Batch {
    let (mut buffer, mut ranges) = (Vec::new(), Vec::new());
    for counter in counters.clone() {
        let start = buffer.len();
        buffer.extend(entry(epoch, counter).payload);
        ranges.push(start..buffer.len());
    }
    Batch::new(zxid(epoch, *counters.start()), buffer.into(), ranges).unwrap()
}

fn inform(epoch: i64, counter: u32) -> LeaderMessage {
    let Entry { zxid, payload } = entry(epoch, counter);
    LeaderMessage::Inform { zxid, payload }
}

fn commit(epoch: i64, counter: u32) -> LeaderMessage {
    let zxid = zxid(epoch, counter);
    LeaderMessage::Commit { zxid }
}

fn new_leader(epoch: i64) -> LeaderMessage {
    LeaderMessage::NewLeader { zxid: Epoch(epoch).start(), config_text: String::new() }
}

/// Only `OTHER` runs Zabra.
fn info(id: ServerId, role: Role, accepted_epoch: i64) -> LearnerMessage {
    LearnerMessage::Info {
        id,
        role,
        accepted_epoch: Epoch(accepted_epoch),
        config_version: 0,
        dialect: if id == OTHER { Dialect::OWN } else { Dialect::Apache35 },
    }
}

/// From a learner that was in epoch 1, or from an empty disk.
fn ack_epoch(last_logged: Option<Zxid>) -> LearnerMessage {
    LearnerMessage::AckEpoch { last_logged, current_epoch: last_logged.map(|_| Epoch(1)) }
}

fn ack(zxid: Zxid) -> LearnerMessage {
    LearnerMessage::Ack { zxid }
}

fn vote(leader: ServerId, zxid: Zxid, round: i64) -> Vote {
    Vote { leader, zxid, peer_epoch: zxid.epoch(), round }
}

fn durable(current_epoch: i64, log: Vec<Entry>) -> DurableState {
    DurableState {
        accepted_epoch: Epoch(current_epoch),
        current_epoch: Epoch(current_epoch),
        last_logged: Some(log.last().map_or(Zxid::ZERO, |entry| entry.zxid)),
        log_from: Zxid::ZERO,
        recent: log,
    }
}

fn starts_election(out: &[Output]) -> bool {
    matches!(out[0], Output::Looking { .. })
}

/// Whether the only output closes this connection.
fn is_refused(out: &[Output], refused: LearnerConn) -> bool {
    matches!(out, [Output::CloseLearner { conn, .. }] if *conn == refused)
}

impl Member {
    fn start(durable: DurableState) -> (Self, Vec<Output>) {
        let settings = ZabSettings {
            me: ME,
            dialect: Dialect::OWN,
            config: Config::fixed(Membership::new([ME, LEADER, OTHER], [])),
            proposed_configs: Vec::new(),
            reconfig_enabled: false,
            codec: Codec::NONE,
            tick_ms: 2000,
            init_limit: 10,
            sync_limit: 5,
            leader_timeout_ms: 1250,
            recent_max: 500,
            recent_bytes_max: 1 << 20,
            sync: SyncSettings::default(),
            counter_max: Zxid::COUNTER_MAX,
        };
        Member::start_with(settings, durable)
    }

    fn start_with(settings: ZabSettings, durable: DurableState) -> (Self, Vec<Output>) {
        let now = NowMs(1000);
        let mut out = Vec::new();
        let zab = Zab::new(settings, durable, now, &mut out);
        (Member { zab, now, leader_dialect: Dialect::Apache35, elected_at: Zxid::ZERO }, out)
    }

    fn step(&mut self, input: Input) -> Vec<Output> {
        let mut out = Vec::new();
        self.zab.step(self.now, input, &mut out);
        out
    }

    /// Processes a message from the leader.
    fn receive(&mut self, message: LeaderMessage) -> Vec<Output> {
        self.step(Input::FromLeader { message })
    }

    fn receive_from(&mut self, conn: LearnerConn, message: LearnerMessage) -> Vec<Output> {
        self.step(Input::FromLearner { conn, message })
    }

    fn notify(&mut self, from: ServerId, state: PeerState, vote: Vote) -> Vec<Output> {
        let notification = Notification {
            state,
            vote,
            config_text: String::new(),
            proposed_text: String::new(),
            reach: None,
        };
        self.step(Input::Notification { from, notification })
    }

    fn persisted(&mut self, zxid: Zxid) -> Vec<Output> {
        self.step(Input::Persisted { zxid })
    }

    fn propose(&mut self, batch: impl Into<Batch>) -> Vec<Output> {
        self.step(Input::Propose(batch.into()))
    }

    /// Joins `LEADER`, which proposes `epoch`. Returns the outputs for the epoch.
    fn join(&mut self, epoch: i64) -> Vec<Output> {
        let epoch = Epoch(epoch);
        let vote = Vote { zxid: self.elected_at, ..vote(LEADER, epoch.start(), 9) };
        self.notify(OTHER, PeerState::Following, vote);
        let out = self.notify(LEADER, PeerState::Leading, vote);
        assert_eq!(out.last(), Some(&Output::ConnectToLeader { leader: LEADER }));
        self.step(Input::LeaderConnected);
        self.receive(LeaderMessage::Info { epoch, dialect: self.leader_dialect })
    }

    /// A follower in synchronisation with the leader of `epoch`.
    fn following(epoch: i64, log: Vec<Entry>) -> Self {
        let (mut member, _) = Member::start(durable(epoch - 1, log));
        member.join(epoch);
        let zxid = member.zab.history().end();
        member.receive(LeaderMessage::Diff { zxid });
        member
    }

    /// A serving follower: `1-1` and `1-2` are committed, `2-1` is proposed.
    fn serving() -> Self {
        let mut member = Member::following(2, vec![entry(1, 1), entry(1, 2)]);
        member.receive(new_leader(2));
        member.receive(LeaderMessage::UpToDate);
        member.receive(proposal(2, 1));
        member
    }

    /// A leader without followers. `1-1` is committed.
    fn elected() -> Self {
        let (mut member, _) = Member::start(durable(1, vec![entry(1, 1)]));
        let vote = vote(ME, zxid(1, 1), 1);
        member.notify(OTHER, PeerState::Looking, vote);
        member.notify(LEADER, PeerState::Looking, vote);
        assert_eq!(member.state(), ZabState::Leading { serving: false });
        member
    }

    /// A leader of epoch 2 with one synchronised follower.
    fn leading() -> Self {
        let mut member = Member::elected();
        member.add_follower(CONN, OTHER);
        assert_eq!(member.state(), ZabState::Leading { serving: true });
        member
    }

    fn add_follower(&mut self, conn: LearnerConn, id: ServerId) {
        self.receive_from(conn, info(id, Role::Participant, 1));
        self.receive_from(conn, ack_epoch(Some(zxid(1, 1))));
        self.receive_from(conn, ack(Epoch(2).start()));
    }

    /// Returns the outputs for an observer whose log ends at `last_logged`.
    fn add_observer(&mut self, conn: LearnerConn, last_logged: Option<Zxid>) -> Vec<Output> {
        let id = ServerId(100 + i64::try_from(conn.0).expect("a small number"));
        self.receive_from(conn, info(id, Role::Observer, 1));
        self.receive_from(conn, ack_epoch(last_logged))
    }

    fn state(&self) -> ZabState {
        self.zab.state()
    }
}

#[test]
fn new_leader_is_acknowledged_only_after_log_and_epoch_are_durable() {
    let mut member = Member::following(2, vec![entry(1, 1)]);
    member.receive(proposal(1, 2));
    member.receive(proposal(1, 3));
    member.receive(commit(1, 2));
    assert_eq!(member.receive(new_leader(2)), []);
    assert_eq!(member.persisted(zxid(1, 2)), []);
    let acked = Output::ToLeader(ack(Epoch(2).start()));
    assert_eq!(member.persisted(zxid(1, 3)), [Output::WriteCurrentEpoch(Epoch(2)), acked]);
}

#[test]
fn new_leader_is_acknowledged_though_proposals_keep_coming() {
    let mut member = Member::following(2, vec![entry(1, 1)]);
    member.receive(proposal(1, 2));
    member.receive(commit(1, 2));
    member.receive(new_leader(2));
    member.receive(proposal(2, 1));
    let acked = Output::ToLeader(ack(Epoch(2).start()));
    assert_eq!(member.persisted(zxid(1, 2)), [Output::WriteCurrentEpoch(Epoch(2)), acked]);
}

#[test]
fn a_ping_is_answered_only_after_new_leader_is_acknowledged() {
    let mut member = Member::following(2, vec![entry(1, 1)]);
    member.receive(proposal(1, 2));
    member.receive(new_leader(2));
    let (round, wants_report) = (7, true);
    assert_eq!(member.receive(LeaderMessage::Ping { round, wants_report }), []);
    member.persisted(zxid(1, 2));
    let out = member.receive(LeaderMessage::Ping { round, wants_report });
    assert_eq!(out, [Output::AnswerPing { round, wants_report }]);
}

#[test]
fn commits_between_new_leader_and_up_to_date_are_delivered_and_acknowledged() {
    let mut member = Member::following(2, vec![entry(1, 1)]);
    member.receive(new_leader(2));
    member.receive(proposal(2, 1));
    assert_eq!(member.receive(commit(2, 1)), [Output::Deliver(entry(2, 1).into())]);
    assert_eq!(member.persisted(zxid(2, 1)), []);
    let [epoch, first] = [0, 1].map(|counter| Output::ToLeader(ack(zxid(2, counter))));
    assert_eq!(member.receive(LeaderMessage::UpToDate), [epoch, Output::Serve, first]);
}

#[test]
fn a_follower_leaves_its_leader_after_a_gap_in_the_proposals() {
    for (epoch, counter) in [(1, 3), (1, 1), (2, 2)] {
        let mut member = Member::following(2, vec![entry(1, 1)]);
        let out = member.receive(proposal(epoch, counter));
        assert!(starts_election(&out), "{epoch} {counter}");
        assert_eq!(member.state(), ZabState::Looking);
    }
}

#[test]
fn a_learner_requests_a_snapshot_if_apaches_leader_omits_a_part_of_its_history() {
    let diff = || LeaderMessage::Diff { zxid: zxid(1, 2) };
    for (messages, has_gap) in [
        (vec![LeaderMessage::Trunc { zxid: zxid(1, 1) }], true),
        (vec![diff(), new_leader(2)], true),
        (vec![diff(), proposal(1, 4)], true),
        (vec![diff(), proposal(1, 3), proposal(2, 1)], true),
        (vec![diff(), proposal(1, 3), proposal(1, 4), proposal(2, 1), new_leader(2)], false),
    ] {
        let (mut member, _) = Member::start(durable(1, vec![entry(1, 1), entry(1, 2)]));
        member.elected_at = zxid(1, 4);
        member.join(2);
        let out: Vec<_> =
            messages.iter().flat_map(|message| member.receive(message.clone())).collect();
        let reconnects = out.contains(&Output::ConnectToLeader { leader: LEADER });
        assert_eq!(reconnects, has_gap, "{messages:?}");
    }
}

#[test]
fn a_commit_covers_all_earlier_proposals_and_ends_the_role_if_the_proposal_is_missing() {
    let mut member = Member::following(2, vec![entry(1, 1)]);
    member.receive(proposal(1, 2));
    member.receive(LeaderMessage::Proposals(batch(1, 3..=5)));
    let delivered = [2..=2, 3..=4].map(|counters| Output::Deliver(batch(1, counters)));
    assert_eq!(member.receive(commit(1, 4)), delivered);
    assert!(starts_election(&member.receive(commit(1, 6))));
}

#[test]
fn the_reason_for_leaving_a_leader_has_no_data_of_a_proposal_that_came_too_early() {
    let batch = "Proposals(transactions 0x100000002 to 0x100000002 of 3 bytes)";
    let single = "transaction 0x100000002 of 3 bytes";
    for (message, text) in [(proposal(1, 2), batch), (inform(1, 2), single)] {
        let (mut member, _) = Member::start(durable(1, vec![entry(1, 1)]));
        member.join(2);
        let out = member.receive(message);
        let expected = format!("leader 2 sent {text} while AwaitingSync");
        assert!(matches!(&out[0], Output::Looking { reason, .. } if *reason == expected));
    }
}

#[test]
fn proposals_that_the_snapshot_contains_are_skipped() {
    let (mut member, _) = Member::start(durable(1, vec![]));
    member.join(2);
    let zxid = zxid(2, 10);
    member.step(Input::Snapshot { zxid, config: None });
    for contained in [proposal(2, 8), commit(2, 8)] {
        assert_eq!(member.receive(contained), []);
    }
    let appended = Output::Append(entry(2, 11).into());
    let overlapping = LeaderMessage::Proposals(batch(2, 9..=11));
    assert_eq!(member.receive(overlapping), [appended]);
    assert_eq!(member.receive(commit(2, 10)), []);
    let delivered = Output::Deliver(entry(2, 11).into());
    assert_eq!(member.receive(commit(2, 11)), [delivered]);
}

#[test]
fn a_learner_that_cannot_truncate_requests_a_snapshot_from_the_same_leader() {
    let end = zxid(1, 9);
    let (mut member, _) =
        Member::start(DurableState { last_logged: Some(end), log_from: end, ..durable(1, vec![]) });
    let out = member.join(2);
    assert_eq!(out.last(), Some(&Output::ToLeader(ack_epoch(Some(end)))));
    let zxid = zxid(1, 5);
    let out = member.receive(LeaderMessage::Trunc { zxid });
    assert_eq!(out, [Output::ConnectToLeader { leader: LEADER }]);
    member.step(Input::LeaderConnected);
    // It reports an empty disk.
    let out = member.receive(LeaderMessage::Info { epoch: Epoch(2), dialect: Dialect::OWN });
    assert_eq!(out, [Output::ToLeader(ack_epoch(None))]);
}

#[test]
fn a_log_ahead_of_the_epoch_file_determines_the_epoch() {
    let (member, out) = Member::start(DurableState {
        accepted_epoch: Epoch(4),
        ..durable(1, vec![entry(1, 1), entry(3, 1)])
    });
    assert_eq!(out[0], Output::WriteCurrentEpoch(Epoch(3)));
    assert_eq!(member.zab.current_epoch(), Epoch(3));
    assert!(out.iter().any(|output| matches!(output,
        Output::Notify { notification, .. } if notification.vote.peer_epoch == Epoch(3))));
}

#[test]
fn a_member_with_an_empty_disk_is_not_elected_by_its_former_followers() {
    let (mut member, _) = Member::start(DurableState { last_logged: None, ..durable(0, vec![]) });
    let vote = vote(ME, Zxid::ZERO, 1);
    member.notify(LEADER, PeerState::Following, vote);
    member.notify(OTHER, PeerState::Following, vote);
    assert_eq!(member.state(), ZabState::Looking);
}

#[test]
fn a_vote_that_starts_a_new_round_counts_before_the_round_has_a_result() {
    let (mut member, _) = Member::start(durable(1, vec![entry(1, 1)]));
    let last_round = vote(LEADER, zxid(1, 9), 9);
    member.notify(OTHER, PeerState::Following, last_round);
    member.notify(LEADER, PeerState::Leading, last_round);
    // A member that has already lost the leader votes for this member. If that vote counted first,
    // this member would be elected at once.
    member.notify(OTHER, PeerState::Looking, vote(ME, zxid(1, 1), 10));
    let better = vote(LEADER, zxid(1, 9), 10);
    let out = member.notify(LEADER, PeerState::Looking, better);
    assert_eq!(member.state(), ZabState::Looking);
    assert!(matches!(out.last(),
        Some(Output::Notify { notification, .. }) if notification.vote == better));
}

#[test]
fn an_elected_leader_gives_up_once_the_others_vote_for_a_better_candidate() {
    let (mut member, _) = Member::start(durable(1, vec![entry(1, 1)]));
    member.notify(OTHER, PeerState::Looking, vote(ME, zxid(1, 1), 1));
    member.now = member.now.plus(1000);
    member.step(Input::Tick);
    let elected = ZabState::Leading { serving: false };
    assert_eq!(member.state(), elected);
    let better = vote(LEADER, zxid(1, 2), 1);
    member.notify(LEADER, PeerState::Looking, better);
    assert_eq!(member.state(), elected);
    member.notify(OTHER, PeerState::Looking, better);
    assert_eq!(member.state(), ZabState::Looking);
}

#[test]
fn an_elected_leader_that_loses_its_supporter_does_not_wait_for_a_silent_voter() {
    for has_connected in [false, true] {
        let (mut member, _) = Member::start(durable(1, vec![entry(1, 1)]));
        member.notify(OTHER, PeerState::Looking, vote(ME, zxid(1, 1), 1));
        member.now = member.now.plus(1000);
        member.step(Input::Tick);
        if has_connected {
            member.receive_from(CONN, info(LEADER, Role::Participant, 1));
        }
        let out = member.notify(OTHER, PeerState::Looking, vote(OTHER, zxid(1, 1), 2));
        assert_eq!(starts_election(&out), !has_connected);
    }
}

#[test]
fn a_leader_commits_only_what_is_durable_on_a_quorum() {
    let mut member = Member::leading();
    member.propose(entry(2, 1));
    assert_eq!(member.persisted(zxid(2, 1)), []);
    let out = member.receive_from(CONN, ack(zxid(2, 1)));
    assert!(out.contains(&Output::Deliver(entry(2, 1).into())));
}

#[test]
fn one_commit_covers_the_proposals_up_to_a_sync_for_learners_that_accept_this() {
    const APACHE: LearnerConn = LearnerConn(8);
    let mut member = Member::leading();
    member.add_follower(APACHE, LEADER);
    member.propose(batch(2, 1..=2));
    member.step(Input::Sync);
    member.step(Input::Sync);
    member.propose(batch(2, 3..=4));
    member.propose(batch(2, 5..=7));
    member.persisted(zxid(2, 7));
    let out = member.receive_from(CONN, ack(zxid(2, 6)));
    let to = |conn, counter| Output::ToLearner { conn, message: commit(2, counter) };
    let deliver = |counters| Output::Deliver(batch(2, counters));
    let expected = [
        vec![to(CONN, 2), to(APACHE, 1), to(APACHE, 2), deliver(1..=2)],
        vec![Output::SyncsComplete { count: 2 }],
        vec![to(APACHE, 3), to(APACHE, 4), deliver(3..=4)],
        vec![to(CONN, 6), to(APACHE, 5), to(APACHE, 6), deliver(5..=6)],
    ];
    assert!(out.iter().eq(expected.iter().flatten()), "{out:?}");
}

#[test]
fn a_sync_needs_a_confirmation_that_was_requested_after_it() {
    let mut member = Member::leading();
    assert_eq!(member.step(Input::Sync), []);
    for round in 1..=2 {
        let message = LeaderMessage::Ping { round, wants_report: round == 1 };
        let request = Output::ToLearner { conn: CONN, message };
        assert!(member.step(Input::Tick).contains(&request));
        assert_eq!(member.step(Input::Sync), []);
        let out = member.step(Input::PingAnswered { conn: CONN, round });
        assert_eq!(out, [Output::SyncsComplete { count: 1 }]);
    }
}

/// That round tells the followers of a resumed session, and the commit answers its client.
#[test]
fn the_round_of_a_sync_is_sent_before_the_next_proposal() {
    let mut member = Member::leading();
    member.step(Input::Sync);
    let out = member.propose(entry(2, 1));
    let message = LeaderMessage::Ping { round: 1, wants_report: false };
    assert_eq!(out[0], Output::ToLearner { conn: CONN, message });
}

/// After a pause of its process, a leader reads the ends of its links just after its overdue tick.
#[test]
fn a_leader_steps_down_as_soon_as_the_last_follower_of_its_quorum_disconnects() {
    let (mut member, second) = (Member::leading(), LearnerConn(8));
    member.add_follower(second, LEADER);
    member.now = member.now.plus(2_000);
    member.step(Input::Tick);

    member.step(Input::LearnerDisconnected { conn: CONN });
    assert_eq!(member.state(), ZabState::Leading { serving: true });
    member.step(Input::LearnerDisconnected { conn: second });
    assert_eq!(member.state(), ZabState::Looking);
}

#[test]
fn a_member_is_shut_out_if_too_many_voters_or_their_leader_refuse_it() {
    let (mut member, _) = Member::start(durable(1, vec![entry(1, 1)]));
    member.step(Input::ElectionRefused { by: LEADER });
    assert!(!member.zab.is_shut_out(member.now), "the third voter may only be silent");

    member.notify(OTHER, PeerState::Following, vote(LEADER, zxid(1, 1), 1));
    assert!(member.zab.is_shut_out(member.now));
    member.notify(OTHER, PeerState::Looking, vote(OTHER, zxid(1, 1), 1));
    assert!(!member.zab.is_shut_out(member.now));

    member.step(Input::ElectionRefused { by: OTHER });
    assert!(member.zab.is_shut_out(member.now));
}

#[test]
fn one_acknowledgement_covers_the_durable_proposals_for_a_leader_that_accepts_this() {
    for (dialect, acked) in [(Dialect::OWN, 3..=3), (Dialect::Apache35, 1..=3)] {
        let (mut member, _) = Member::start(durable(1, vec![entry(1, 1)]));
        member.leader_dialect = dialect;
        member.join(2);
        member.receive(LeaderMessage::Diff { zxid: zxid(1, 1) });
        member.receive(new_leader(2));
        member.receive(LeaderMessage::UpToDate);
        for counter in 1..=4 {
            member.receive(proposal(2, counter));
        }
        let acks = acked.map(|counter| Output::ToLeader(ack(zxid(2, counter))));
        assert_eq!(member.persisted(zxid(2, 3)), acks.collect::<Vec<_>>());
        assert_eq!(member.persisted(zxid(2, 3)), []);
    }
}

#[test]
fn a_leader_synchronises_learners_once_its_own_log_is_durable() {
    let mut member = Member::following(2, vec![entry(1, 1)]);
    member.receive(proposal(1, 2));
    let out = member.step(Input::LeaderDisconnected);
    let own_vote = out.iter().find_map(|output| match output {
        Output::Notify { notification, .. } => Some(notification.vote),
        _ => None,
    });
    for id in [LEADER, OTHER] {
        member.notify(id, PeerState::Looking, own_vote.expect("a vote"));
    }
    member.receive_from(CONN, info(OTHER, Role::Participant, 1));
    member.receive_from(CONN, ack_epoch(Some(zxid(1, 1))));
    let synchronises = |out: &[Output]| out.contains(&Output::WriteCurrentEpoch(Epoch(3)));
    assert!(!synchronises(&member.step(Input::Tick)));
    assert!(synchronises(&member.persisted(zxid(1, 2))));
}

#[test]
fn a_leader_with_a_slow_disk_hands_over_before_its_memory_is_full() {
    let mut member = Member::leading();
    let conn = LearnerConn(8);
    member.add_follower(conn, LEADER);
    let payload = Bytes::from(vec![0; 1 << 20]);
    let mut committed = 0;
    while member.step(Input::Tick).is_empty() || committed == 0 {
        assert!(committed <= 16, "{committed} MB wait for the disk");
        committed += 1;
        let zxid = zxid(2, committed);
        let payload = payload.clone();
        member.propose(Entry { zxid, payload });
        for conn in [CONN, conn] {
            member.receive_from(conn, ack(zxid));
        }
    }
    assert_eq!((committed, member.state()), (17, ZabState::Looking));
}

#[test]
fn a_handover_ends_the_role_even_if_no_successor_is_left() {
    let mut member = Member::leading();
    let conn = LearnerConn(8);
    member.add_follower(conn, LEADER);
    member.propose(entry(2, 1));
    member.persisted(zxid(2, 1));
    assert_eq!(member.step(Input::HandOver), [Output::HandOverStarted]);

    member.step(Input::LearnerDisconnected { conn });
    let out = member.receive_from(CONN, ack(zxid(2, 1)));
    assert!(out.iter().any(|output| matches!(output, Output::Deliver(_))), "{out:?}");
    assert_eq!(member.state(), ZabState::Looking);
}

#[test]
fn a_silent_follower_and_one_with_a_slow_disk_are_disconnected_for_different_reasons() {
    let mut member = Member::leading();
    let silent = LearnerConn(8);
    member.add_follower(silent, LEADER);
    member.propose(entry(2, 1));
    let sync_limit_ms = 5 * 2000;
    member.now = member.now.plus(sync_limit_ms + 1);
    member.step(Input::LearnerActive { conn: CONN });
    let reasons = member.step(Input::Tick).into_iter().filter_map(|output| match output {
        Output::CloseLearner { conn, reason } => Some((conn, reason)),
        _ => None,
    });
    let reasons = reasons.collect::<Vec<_>>();
    assert!(reasons.contains(&(silent, DisconnectReason::Silent)));
    assert!(reasons.contains(&(CONN, DisconnectReason::Lagging)));
}

#[test]
fn an_acknowledgement_without_a_proposal_closes_the_connection() {
    let out = Member::leading().receive_from(CONN, ack(zxid(2, 1)));
    assert!(is_refused(&out, CONN));
}

#[test]
fn a_leader_whose_counter_is_used_up_steps_down_once_all_is_committed() {
    let mut member = Member::leading();
    let Phase::Leading(leader) = &mut member.zab.phase else {
        panic!("the member does not lead");
    };
    leader.set_last_proposed(zxid(2, u32::MAX - 1));
    let last = entry(2, u32::MAX);
    assert_eq!(member.zab.next_zxid(0), Some(last.zxid));
    assert_eq!(member.zab.next_zxid(1), None);
    member.propose(last.clone());
    assert_eq!(member.zab.next_zxid(0), None);
    assert_eq!(member.state(), ZabState::Leading { serving: true });
    member.persisted(last.zxid);
    let out = member.receive_from(CONN, ack(last.zxid));
    assert!(out.contains(&Output::Deliver(last.into())));
    assert_eq!(member.state(), ZabState::Looking);
}

#[test]
fn a_learner_whose_history_is_ahead_of_the_leaders_is_disconnected() {
    let mut member = Member::elected();
    member.receive_from(CONN, info(OTHER, Role::Participant, 1));
    let out = member.receive_from(CONN, ack_epoch(Some(zxid(1, 2))));
    assert!(is_refused(&out, CONN));
}

#[test]
fn a_learner_leaves_a_leader_whose_epoch_is_older_than_the_accepted_one() {
    let (mut member, _) =
        Member::start(DurableState { accepted_epoch: Epoch(5), ..durable(1, vec![entry(1, 1)]) });
    assert!(starts_election(&member.join(4)));
    assert_eq!(member.zab.accepted_epoch(), Epoch(5));
}

#[test]
fn the_log_is_durable_after_a_truncation() {
    let mut member = Member::following(2, vec![entry(1, 1)]);
    member.receive(proposal(1, 2));
    member.receive(proposal(1, 3));
    member.step(Input::LeaderDisconnected);
    member.join(3);
    let zxid = zxid(1, 2);
    member.receive(LeaderMessage::Trunc { zxid });
    let acked = Output::ToLeader(ack(Epoch(3).start()));
    assert_eq!(member.receive(new_leader(3)), [Output::WriteCurrentEpoch(Epoch(3)), acked]);
}

fn to_observer(message: LeaderMessage) -> Output {
    let conn = CONN;
    Output::ToLearner { conn, message }
}

#[test]
fn a_follower_sends_only_committed_transactions_to_its_observers() {
    let mut member = Member::serving();
    let epoch = Epoch(2);
    assert_eq!(
        member.receive_from(CONN, info(OBSERVER, Role::Observer, 1)),
        [to_observer(LeaderMessage::Info { epoch, dialect: Dialect::OWN })]
    );
    let diff = LeaderMessage::Diff { zxid: zxid(1, 2) };
    assert_eq!(
        member.receive_from(CONN, ack_epoch(Some(zxid(1, 1)))),
        [diff, inform(1, 2), new_leader(2)].map(to_observer)
    );
    assert_eq!(
        member.receive_from(CONN, ack(epoch.start())),
        [to_observer(LeaderMessage::UpToDate)]
    );
    assert_eq!(member.receive_from(CONN, ack(epoch.start())), []);
    assert_eq!(
        member.receive(commit(2, 1)),
        [Output::Deliver(entry(2, 1).into()), to_observer(inform(2, 1))]
    );
    assert_eq!(member.zab.learner_id(CONN), Some(OBSERVER));
    // The observer receives pings, and is disconnected if it does not answer them.
    let ping = LeaderMessage::Ping { round: 7, wants_report: true };
    let answer = Output::AnswerPing { round: 7, wants_report: true };
    assert_eq!(member.receive(ping.clone()), [answer, to_observer(ping)]);
    member.now = member.now.plus(5 * 2000 + 1);
    member.step(Input::LeaderActive);
    assert!(is_refused(&member.step(Input::Tick), CONN));
    assert_eq!(member.zab.learners().count(), 0);
}

#[test]
fn an_observer_ahead_of_its_follower_waits_until_the_follower_has_caught_up() {
    let mut member = Member::serving();
    member.receive_from(CONN, info(OBSERVER, Role::Observer, 2));
    let out = member.receive_from(CONN, ack_epoch(Some(zxid(2, 2))));
    assert_eq!(out, []);
    // The observer already has this transaction.
    assert_eq!(member.receive(commit(2, 1)), [Output::Deliver(entry(2, 1).into())]);
    member.receive(proposal(2, 2));
    let diff = LeaderMessage::Diff { zxid: zxid(2, 2) };
    assert_eq!(
        member.receive(commit(2, 2)),
        [Output::Deliver(entry(2, 2).into()), to_observer(diff), to_observer(new_leader(2)),]
    );
}

#[test]
fn a_follower_truncates_what_only_its_observer_has_of_an_earlier_epoch() {
    let mut member = Member::serving();
    member.receive_from(CONN, info(OBSERVER, Role::Observer, 1));
    let out = member.receive_from(CONN, ack_epoch(Some(zxid(1, 9))));
    let trunc = LeaderMessage::Trunc { zxid: zxid(1, 2) };
    assert_eq!(out[0], to_observer(trunc));
}

#[test]
fn only_observers_learn_from_a_follower_and_only_while_it_serves() {
    let log = || vec![entry(1, 1)];
    let cases = [
        (Member::serving(), Role::Participant, 1),
        (Member::serving(), Role::Observer, 3),
        (Member::following(2, log()), Role::Observer, 1),
        (Member::start(durable(1, log())).0, Role::Observer, 1),
    ];
    for (mut member, role, accepted_epoch) in cases {
        let out = member.receive_from(CONN, info(OBSERVER, role, accepted_epoch));
        assert!(is_refused(&out, CONN), "{out:?}");
    }
}

/// A configuration whose text is only its version.
fn config_at(text: &str) -> Option<Config> {
    let version = i64::from_str_radix(text.strip_prefix("version=")?, 16).ok()?;
    Some(Config {
        version: Zxid(version),
        text: text.to_owned(),
        ..Config::fixed(Membership::new([LEADER, OTHER], [ME]))
    })
}

/// An observer in epoch 2 that received `text` with NEWLEADER, after `2-1`; and its outputs for
/// UPTODATE.
fn observing(text: &str) -> (Member, Vec<Output>) {
    let log = vec![entry(1, 1)];
    let (member, _) = Member::start(durable(1, log.clone()));
    let settings = ZabSettings {
        config: Config::fixed(Membership::new([LEADER, OTHER], [ME])),
        reconfig_enabled: true,
        codec: Codec {
            parse_text: config_at,
            parse_proposal: |payload| config_at(std::str::from_utf8(payload).ok()?),
        },
        ..member.zab.settings()
    };
    let (mut member, _) = Member::start_with(settings, durable(1, log));
    member.join(2);
    let zxid = zxid(2, 1);
    member.receive(LeaderMessage::Diff { zxid });
    member.receive(inform(2, 1));
    member
        .receive(LeaderMessage::NewLeader { zxid: Epoch(2).start(), config_text: text.to_owned() });
    member.persisted(zxid);
    let out = member.receive(LeaderMessage::UpToDate);
    assert!(out.contains(&Output::Serve));
    (member, out)
}

#[test]
fn a_proposed_configuration_is_deleted_after_its_transaction() {
    let log = vec![entry(1, 1), entry(1, 2)];
    let (member, _) = Member::start(durable(1, log.clone()));
    let settings = ZabSettings {
        proposed_configs: vec![Arc::new(Config {
            version: zxid(1, 2),
            ..Config::clone(member.zab.config())
        })],
        ..member.zab.settings()
    };
    let (mut member, _) = Member::start_with(settings, durable(1, log));
    member.join(2);
    let to = zxid(1, 1);
    let truncate = Output::Truncate { to, reload: true };
    assert_eq!(member.receive(LeaderMessage::Trunc { zxid: to }), [truncate]);
    let out = member.step(Input::Truncated);
    assert_eq!(out, [Output::ConfigsProposed(Vec::new())]);
}

/// The configuration with the version `1-counter`.
fn config_in_first_epoch(counter: u32) -> Arc<Config> {
    Arc::new(config_at(&format!("version={:x}", zxid(1, counter).0)).unwrap())
}

/// An observer with the active configuration `1-0`, and these proposed ones on its disk.
fn observer_with(proposed: &[u32], durable: DurableState) -> Member {
    let settings = ZabSettings {
        config: Config::clone(&config_in_first_epoch(0)),
        proposed_configs: proposed.iter().copied().map(config_in_first_epoch).collect(),
        ..observing("").0.zab.settings()
    };
    Member::start_with(settings, durable).0
}

fn store(proposed: &[u32]) -> Output {
    Output::ConfigsProposed(proposed.iter().copied().map(config_in_first_epoch).collect())
}

fn snapshot_with(zxid: Zxid, config: u32) -> Input {
    Input::Snapshot { zxid, config: Some(Config::clone(&config_in_first_epoch(config)).into()) }
}

#[test]
fn a_member_starts_with_the_newest_stored_configuration_that_its_history_has_reached() {
    let proposed = |last_logged| {
        let member = observer_with(&[2, 4], DurableState { last_logged, ..durable(1, vec![]) });
        member.zab.proposed_config().map(|config| config.version.counter())
    };
    assert_eq!([1, 3, 4].map(|end| proposed(Some(zxid(1, end)))), [None, Some(2), Some(4)]);
    assert_eq!(proposed(None), Some(4), "a damaged history may return");
}

#[test]
fn a_member_ignores_a_reconfiguration_in_a_log_that_was_copied_from_another_ensemble() {
    let copied = Entry { zxid: zxid(1, 1), payload: "version=100000001".into() };
    assert_eq!(observer_with(&[], durable(1, vec![copied])).zab.proposed_config(), None);
}

#[test]
fn the_configurations_of_both_histories_are_stored_while_a_snapshot_is_installed() {
    let install = |proposed: &[u32], end, config| {
        let mut member = observer_with(proposed, durable(1, vec![entry(1, 1), entry(1, 2)]));
        member.leader_dialect = Dialect::OWN;
        member.join(2);
        member.step(snapshot_with(zxid(1, end), config))
    };
    let snapshot = |end| Output::InstallSnapshot { zxid: zxid(1, end) };
    assert_eq!(install(&[], 5, 0), [snapshot(5)]);
    assert_eq!(install(&[], 5, 1), [store(&[1]), snapshot(5)]);
    assert_eq!(install(&[1], 5, 1), [snapshot(5)]);
    assert_eq!(install(&[1], 5, 4), [store(&[1, 4]), snapshot(5), store(&[4])]);
    assert_eq!(install(&[2], 1, 1), [store(&[1, 2]), snapshot(1), store(&[1])]);
    // The snapshot has passed the proposed configuration without it.
    assert_eq!(install(&[2], 5, 1), [store(&[1]), snapshot(5)]);
    assert_eq!(install(&[2], 5, 0), [store(&[]), snapshot(5)]);
}

#[test]
fn newleader_decides_whether_the_configuration_in_a_java_leaders_snapshot_is_a_copy() {
    let zxid = zxid(1, 5);
    let install = |config_text: &str| {
        let mut member = observer_with(&[], durable(1, vec![]));
        member.join(2);
        assert_eq!(member.step(snapshot_with(zxid, 3)), []);
        assert_eq!(member.receive(inform(2, 1)), []);
        let config_text = config_text.to_owned();
        member.receive(LeaderMessage::NewLeader { zxid: Epoch(2).start(), config_text })
    };
    let snapshot = || Output::InstallSnapshot { zxid };
    assert_eq!(install("version=100000003")[..2], [store(&[3]), snapshot()]);
    let append = Output::Append(entry(2, 1).into());
    assert_eq!(install("version=100000000")[..2], [snapshot(), append]);
    assert!(matches!(install("version=200000002")[0], Output::Looking { .. }));
}

#[test]
fn the_messages_after_a_held_snapshot_are_limited() {
    let overflow = |snapshot, next| {
        let mut member = observer_with(&[], durable(1, vec![]));
        member.join(2);
        assert_eq!(member.step(snapshot), []);
        let payload = vec![0; learner::HELD_BYTES_MAX].into();
        member.receive(LeaderMessage::Inform { zxid: next, payload })
    };
    assert!(starts_election(&overflow(snapshot_with(zxid(1, 5), 3), zxid(2, 1))));
    // Without a configuration, another snapshot would not help.
    let zxid = zxid(2, 5);
    let out = overflow(Input::Snapshot { zxid, config: None }, zxid.next());
    assert!(out[0] == Output::InstallSnapshot { zxid });
}

#[test]
fn a_voter_that_joins_another_leader_withdraws_its_vote() {
    let start = || Member::start(durable(1, vec![entry(1, 1)])).0;
    let established = vote(LEADER, zxid(1, 1), 0);
    let mut voter = start();
    voter.notify(OTHER, PeerState::Following, established);
    let withdraws = |output: &Output| matches!(output, Output::Notify { to: OTHER, notification } if notification.vote == established);
    assert!(voter.notify(LEADER, PeerState::Leading, established).iter().any(withdraws));

    for has_won in [false, true] {
        let mut candidate = start();
        let wait = |candidate: &mut Member| {
            candidate.now = candidate.now.plus(200);
            candidate.step(Input::Tick);
            candidate.state()
        };
        candidate.notify(OTHER, PeerState::Looking, vote(ME, zxid(1, 1), 1));
        assert!(!has_won || wait(&mut candidate) == ZabState::Leading { serving: false });
        candidate.notify(OTHER, PeerState::Following, established);
        assert_eq!(wait(&mut candidate), ZabState::Looking);
    }
}

#[test]
fn a_leader_that_proposed_no_epoch_is_refused_for_a_while_unless_its_vote_changes() {
    let hung = vote(LEADER, zxid(1, 1), 9);
    let rejoins = |after_ms, vote| {
        let (mut member, _) = Member::start(durable(1, vec![entry(1, 1)]));
        let join = |member: &mut Member, vote| {
            member.notify(OTHER, PeerState::Following, vote);
            member.notify(LEADER, PeerState::Leading, vote);
            member.state() != ZabState::Looking
        };
        assert!(join(&mut member, hung));
        member.step(Input::LeaderConnected);
        member.now = member.zab.next_deadline();
        assert!(starts_election(&member.step(Input::Tick)));
        member.now = member.now.plus(after_ms);
        member.step(Input::Tick);
        join(&mut member, vote)
    };
    assert_eq!([0, 20_000, 22_000].map(|ms| rejoins(ms, hung)), [false, false, true]);
    assert!(rejoins(0, Vote { round: 10, ..hung }));
    assert!(rejoins(0, Vote { peer_epoch: Epoch(2), ..hung }));
}

#[test]
fn an_observer_keeps_its_proposed_configuration_if_newleader_has_one_that_is_still_to_come() {
    let mut member = observer_with(&[1], durable(1, vec![entry(1, 1)]));
    member.join(2);
    member.receive(LeaderMessage::Diff { zxid: zxid(1, 1) });
    let config_text = "version=200000001".to_owned();
    member.receive(LeaderMessage::NewLeader { zxid: Epoch(2).start(), config_text });
    assert_eq!(member.zab.proposed_config(), Some(&config_in_first_epoch(1)));
}

#[test]
fn a_reconfiguration_before_uptodate_first_activates_the_configuration_of_newleader() {
    let (first, second) = ("version=200000000", "version=200000001");
    let settings = observing("").0.zab.settings();
    let (mut member, _) = Member::start_with(settings, durable(1, vec![entry(1, 1)]));
    member.join(2);
    member.receive(LeaderMessage::Diff { zxid: zxid(1, 1) });
    member.receive(LeaderMessage::NewLeader {
        zxid: Epoch(2).start(),
        config_text: first.to_owned(),
    });
    let out = member.receive(LeaderMessage::InformAndActivate {
        zxid: zxid(2, 1),
        payload: second.into(),
        leader: LEADER,
    });
    let [first, second] = [first, second].map(|text| Arc::new(config_at(text).unwrap()));
    let stored = [Output::ConfigActivated(first), Output::ConfigsProposed(vec![second])];
    assert_eq!(out[..2], stored);
}

fn activates_config(out: &[Output]) -> bool {
    let mut out = out.iter();
    out.any(|output| matches!(output, Output::ConfigActivated(_)))
}

#[test]
fn an_observer_activates_a_configuration_only_after_its_transaction_has_arrived() {
    let (_, out) = observing("version=200000001");
    assert!(activates_config(&out), "{out:?}");
    let (mut member, out) = observing("version=200000002");
    assert!(!activates_config(&out), "{out:?}");
    assert!(member.zab.proposed_config().is_none());
    let out = member.receive(LeaderMessage::InformAndActivate {
        zxid: zxid(2, 2),
        payload: Bytes::from("version=200000002"),
        leader: LEADER,
    });
    assert!(activates_config(&out), "{out:?}");
}

#[test]
fn the_number_of_concurrent_snapshots_to_observers_is_limited() {
    let mut member = Member::leading();
    let sends_snapshot = |out: &[Output]| matches!(out, [Output::SnapshotToLearner { .. }]);
    for conn in (10..20).map(LearnerConn) {
        assert!(sends_snapshot(&member.add_observer(conn, None)));
    }
    let conn = LearnerConn(20);
    assert!(is_refused(&member.add_observer(conn, None), conn));
    // An observer that needs no snapshot is accepted. So is the next that needs one, once another
    // has finished.
    let zxid = zxid(1, 1);
    assert!(member.add_observer(LearnerConn(21), Some(zxid)).len() > 1);
    let conn = LearnerConn(10);
    member.step(Input::TransferSent { conn, zxid });
    member.receive_from(conn, ack(Epoch(2).start()));
    assert!(sends_snapshot(&member.add_observer(LearnerConn(22), None)));
}

#[test]
fn nothing_is_queued_for_a_learner_that_is_being_synchronised() {
    let mut member = Member::leading();
    let conn = LearnerConn(10);
    member.add_observer(conn, None);
    let sent = |out: Vec<Output>| {
        let messages = out.into_iter().filter_map(|output| match output {
            Output::ToLearner { conn: to, message } if to == conn => Some(message),
            _ => None,
        });
        messages.collect::<Vec<_>>()
    };
    let commit = |member: &mut Member, counter| {
        let mut out = member.propose(entry(2, counter));
        out.extend(member.persisted(zxid(2, counter)));
        out.extend(member.receive_from(CONN, ack(zxid(2, counter))));
        sent(out)
    };
    assert_eq!(commit(&mut member, 1), []);
    let zxid = zxid(1, 1);
    let out = member.step(Input::TransferSent { conn, zxid });
    assert_eq!(sent(out), [inform(2, 1), new_leader(2)]);
    // The learner may need some time to write the snapshot to its disk.
    assert_eq!(commit(&mut member, 2), []);
    let out = member.receive_from(conn, ack(Epoch(2).start()));
    assert_eq!(sent(out), [inform(2, 2), LeaderMessage::UpToDate]);
    assert_eq!(commit(&mut member, 3).len(), 1);
}

#[test]
fn a_learner_needs_the_log_from_the_snapshot_that_it_is_sent() {
    let mut member = Member::serving();
    assert_eq!(member.zab.syncing_from(), None);
    member.add_observer(LearnerConn(9), None);
    assert_eq!(member.zab.syncing_from(), Some(zxid(1, 2)));
}

#[test]
fn only_a_java_learner_is_truncated_to_an_earlier_epoch() {
    for (id, is_zabra) in [(OTHER, true), (OBSERVER, false)] {
        let mut member = Member::elected();
        member.receive_from(CONN, info(LEADER, Role::Participant, 2));
        member.receive_from(CONN, ack_epoch(Some(zxid(1, 1))));
        let late = LearnerConn(8);
        member.receive_from(late, info(id, Role::Observer, 2));
        let out = member.receive_from(late, ack_epoch(Some(zxid(2, 1))));
        let (conn, zxid) = (late, zxid(1, 1));
        let message = LeaderMessage::Trunc { zxid };
        let expected = if is_zabra {
            Output::SnapshotToLearner { conn, zxid }
        } else {
            Output::ToLearner { conn, message }
        };
        assert!(out.contains(&expected), "{out:?}");
    }
}

/// A server without a vote, with an empty disk in epoch 7, and its first outputs.
fn without_vote(me: ServerId) -> (Member, Vec<Output>) {
    let membership = Membership::new([ME, LEADER, OTHER], [OBSERVER]);
    let settings = ZabSettings {
        me,
        config: Config {
            version: zxid(7, 1),
            text: "list".to_owned(),
            ..Config::fixed(membership)
        },
        ..Member::start(durable(1, vec![])).0.zab.settings()
    };
    Member::start_with(settings, durable(7, vec![]))
}

const UNLISTED: ServerId = ServerId(ServerId::LISTED_MAX.0 + 1);

#[test]
fn an_observer_does_not_take_the_old_votes_of_apaches_looking_members_for_an_election() {
    for me in [OBSERVER, UNLISTED] {
        let (mut observer, _) = without_vote(me);
        for voter in [ME, OTHER] {
            observer.notify(voter, PeerState::Looking, vote(LEADER, zxid(7, 1), 2));
        }
        observer.now = observer.now.plus(1000);
        observer.step(Input::Tick);
        assert_eq!(observer.zab.state(), ZabState::Looking, "{me}");
        assert!(observer.zab.next_deadline() <= observer.now.plus(400));
        observer.join(8);
    }
}

#[test]
fn an_unlisted_observer_tells_the_members_nothing_that_they_could_adopt() {
    let (mut observer, out) = without_vote(UNLISTED);
    let is_empty = |output: &Output| matches!(output, Output::Notify { notification, .. } if notification.config_text.is_empty());
    assert!(out.len() == 3 && out.iter().all(is_empty), "{out:?}");
    assert_eq!(observer.notify(ME, PeerState::Looking, vote(LEADER, zxid(7, 1), 0)), []);

    let leader = vote(LEADER, zxid(8, 0), 9);
    observer.notify(OTHER, PeerState::Following, leader);
    observer.notify(LEADER, PeerState::Leading, leader);
    assert_eq!(observer.notify(ME, PeerState::Looking, leader), []);
    let info = LearnerMessage::Info {
        id: UNLISTED,
        role: Role::Observer,
        accepted_epoch: Epoch(0),
        config_version: 0,
        dialect: Dialect::OWN,
    };
    assert_eq!(observer.step(Input::LeaderConnected), [Output::ToLeader(info)]);
}

impl Member {
    /// Lets time pass, in which the follower `OTHER` reports that it hears `strays`. Returns after how many
    /// milliseconds this leader steps down, if it does before `syncLimit`.
    fn gives_way_after(&mut self, strays: &[ServerId]) -> Option<u64> {
        let start = self.now;
        (0..10_000).step_by(250).find(|ms| {
            self.now = start.plus(*ms);
            self.notify_with_reach(OTHER, PeerState::Following, strays, &[]);
            self.step(Input::Tick);
            self.state() == ZabState::Looking
        })
    }

    fn notify_with_reach(
        &mut self,
        from: ServerId,
        state: PeerState,
        hears: &[ServerId],
        can_follow: &[ServerId],
    ) -> Vec<Output> {
        let reach = Reach {
            history: (Epoch(1), zxid(1, 1)),
            hears: hears.iter().copied().collect(),
            can_follow: can_follow.iter().copied().collect(),
            can_lead: false,
        };
        let notification = Notification {
            state,
            vote: vote(ME, zxid(1, 1), 1),
            config_text: String::new(),
            proposed_text: String::new(),
            reach: Some(reach),
        };
        self.step(Input::Notification { from, notification })
    }

    /// Proposes a transaction that only the follower at `CONN` acknowledges.
    fn stall(&mut self, proposal: Entry, strays: &[ServerId]) -> Option<u64> {
        // The election of these tests is Apache's.
        self.notify_with_reach(LEADER, PeerState::Following, &[], &[]);
        let zxid = proposal.zxid;
        self.propose(proposal);
        self.receive_from(CONN, ack(zxid));
        self.gives_way_after(strays)
    }

    /// A leader of epoch 3, which has given way once because its disk was slow.
    fn leading_after_stall() -> Self {
        let mut member = Member::leading();
        assert_eq!(member.stall(entry(2, 1), &[LEADER]), Some(1_250));
        member.persisted(zxid(2, 1));
        for voter in [OTHER, LEADER] {
            member.notify(voter, PeerState::Looking, vote(ME, zxid(2, 1), 2));
        }
        member.add_follower_of_epoch_2(CONN, OTHER);
        assert_eq!(member.state(), ZabState::Leading { serving: true });
        member
    }

    fn add_follower_of_epoch_2(&mut self, conn: LearnerConn, id: ServerId) {
        let (last_logged, current_epoch) = (Some(zxid(2, 1)), Some(Epoch(2)));
        self.receive_from(conn, info(id, Role::Participant, 2));
        self.receive_from(conn, LearnerMessage::AckEpoch { last_logged, current_epoch });
        self.receive_from(conn, ack(Epoch(3).start()));
    }

    /// An elected member whose epoch file hangs. These followers write theirs in `took_ms`.
    fn elected_with_hung_disk(followers: &[ServerId], took_ms: u64) -> Self {
        let mut member = Member::elected();
        let conns = || (1..).map(LearnerConn).zip(followers);
        conns().for_each(|(conn, id)| {
            drop(member.receive_from(conn, info(*id, Role::Participant, 1)))
        });
        member.zab.set_waits_for_file(true);
        member.step(Input::Tick);
        member.now = member.now.plus(took_ms);
        conns().for_each(|(conn, _)| drop(member.receive_from(conn, ack_epoch(Some(zxid(1, 1))))));
        member
    }
}

#[test]
fn a_leader_with_a_slow_disk_keeps_its_role_if_nobody_hears_the_missing_voter() {
    assert_eq!(Member::leading().stall(entry(2, 1), &[]), None);
    assert_eq!(Member::elected_with_hung_disk(&[OTHER], 0).gives_way_after(&[]), None);
}

#[test]
fn an_elected_member_gives_way_to_followers_that_are_a_quorum_and_much_faster() {
    for (took_ms, expected_ms) in [(0, 1_250), (3_000, 6_000)] {
        let mut member = Member::elected_with_hung_disk(&[OTHER, LEADER], took_ms);
        assert_eq!(member.gives_way_after(&[]), Some(expected_ms));
    }

    let mut member = Member::elected_with_hung_disk(&[OTHER, LEADER], 0);
    member.zab.set_waits_for_file(false);
    assert_eq!(member.gives_way_after(&[]), None, "it waits for their synchronisation");
}

#[test]
fn a_follower_tells_its_leader_only_of_voters_that_could_follow_it() {
    for (can_follow, is_told) in [(&[ME][..], true), (&[], false)] {
        // The leader's epoch file hangs.
        let (mut member, _) = Member::start(durable(1, vec![entry(1, 1)]));
        member.join(2);
        member.notify_with_reach(LEADER, PeerState::Leading, &[], &[]);
        let out = member.notify_with_reach(OTHER, PeerState::Looking, can_follow, can_follow);
        let told = out.into_iter().find_map(|output| match output {
            Output::Notify { to: LEADER, notification } => Some(notification.reach?.hears),
            _ => None,
        });
        assert_eq!(told, is_told.then(|| [OTHER].into()));
    }
}

#[test]
fn a_leader_gives_way_early_only_once() {
    assert_eq!(Member::leading_after_stall().stall(entry(3, 1), &[LEADER]), None);
}

#[test]
fn a_leader_that_has_had_all_voters_again_gives_way_early_for_the_next_stall() {
    let (mut member, conn) = (Member::leading_after_stall(), LearnerConn(9));
    member.add_follower_of_epoch_2(conn, LEADER);
    member.step(Input::Tick);
    member.step(Input::LearnerDisconnected { conn });
    assert_eq!(member.stall(entry(3, 1), &[LEADER]), Some(1_250));
}

#[test]
fn a_leader_stays_for_a_follower_that_catches_up_but_not_for_a_silent_one() {
    for (catches_up, expected_ms) in [(true, None), (false, Some(500))] {
        let (mut member, conn) = (Member::leading(), LearnerConn(9));
        if catches_up {
            member.receive_from(conn, info(LEADER, Role::Participant, 1));
            member.receive_from(conn, ack_epoch(None));
        }
        member.step(Input::LearnerSilent { conn: CONN });
        assert_eq!(member.gives_way_after(&[]), expected_ms);
    }
}

#[test]
fn a_stall_does_not_end_the_synchronisation_of_the_last_voter() {
    let (mut member, conn) = (Member::leading(), LearnerConn(9));
    member.receive_from(conn, info(LEADER, Role::Participant, 1));
    member.receive_from(conn, ack_epoch(None));
    assert_eq!(member.stall(entry(2, 1), &[LEADER]), None);
}
