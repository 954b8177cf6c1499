//! All members have one history: committed transactions stay in it, others are truncated.

use super::*;
use zk_zab::Output;

#[test]
fn the_uncommitted_tail_of_an_isolated_leader_is_truncated_for_good() {
    let mut sim = running(3, 9);
    let old = sim.isolate_leader_with_tail(5);
    sim.expect_successor_of(old, 60_000);
    sim.propose(1);
    sim.run_for(100);
    sim.network.heal();
    sim.converge();
    assert!(sim.counters.truncations > 0);
    sim.crash_machine(old);
    sim.start(old);
    sim.converge();
    sim.assert_len(11);
}

#[test]
fn an_uncommitted_tail_that_was_loaded_at_the_start_is_removed_from_the_tree() {
    let mut sim = running(3, 10);
    let old = sim.isolate_leader_with_tail(5);
    sim.run_for(1_000);
    sim.crash_process(old);
    sim.run_for(60_000);
    sim.start(old);
    assert_eq!(sim.members[old].tree.len(), 15);
    sim.network.heal();
    sim.converge();
    sim.assert_len(10);
}

#[test]
fn an_interrupted_synchronisation_continues_at_the_end_of_the_log() {
    let mut sim = running(3, 11);
    let late = sim.crash_follower();
    sim.propose(200);
    sim.run_for(1_000);
    sim.start(late);
    for len in [30, 90, 150] {
        sim.expect_within(60_000, |sim| sim.members[late].tree.len() == len);
        let conn = sim.members[late].leader_conn.expect("a leader");
        sim.break_connection(conn);
    }
    sim.converge();
    sim.assert_len(210);
}

#[test]
fn a_crash_of_all_members_loses_no_acknowledged_transaction() {
    for seed in 0..20 {
        let mut sim = running(5, 100 + seed);
        sim.propose(20);
        sim.run_for(seed % 7);
        for id in 0..5 {
            sim.crash_machine(id);
        }
        // The checker knows what was acknowledged.
        sim.start_all_and_converge();
        assert!(sim.acknowledged() >= 10);
    }
}

/// Removes a proposal that is in flight, and expects that the follower leaves the leader.
fn skip_proposal_in_flight(sim: &mut Simulation) {
    assert!(sim.network.skip_proposal());
    sim.propose(1);
    let ended_roles = |sim: &Simulation| {
        let members = sim.members.iter();
        members.map(|member| member.ended_roles).sum::<u64>()
    };
    let before = ended_roles(sim);
    sim.converge();
    assert!(ended_roles(sim) > before, "no follower noticed");
}

#[test]
fn a_follower_leaves_a_leader_that_skips_a_proposal() {
    // ZOOKEEPER-4925: the follower acknowledged and committed transactions after the gap. When it
    // became the leader, the missing transaction was lost.
    let mut sim = running(3, 50);
    sim.propose(3);
    skip_proposal_in_flight(&mut sim);
    sim.assert_len(14);
}

#[test]
fn a_follower_leaves_a_leader_that_skips_the_first_proposal_of_its_epoch() {
    // ZOOKEEPER-4925.
    let mut sim = running(3, 51);
    let old = sim.leader();
    sim.crash_process(old);
    sim.expect_successor_of(old, 30_000);
    sim.start(old);
    sim.converge();
    sim.propose(1);
    skip_proposal_in_flight(&mut sim);
    sim.assert_len(12);
}

#[test]
fn a_former_follower_synchronises_others_without_a_gap() {
    // ZOOKEEPER-4925: the new leader sends what it committed as a follower.
    let mut sim = running(3, 52);
    let late = sim.crash_follower();
    sim.write(40);
    let old = sim.leader();
    sim.crash_process(old);
    sim.start(late);
    sim.converge();
    assert_eq!(sim.counters.snapshots, 0);
    sim.start(old);
    sim.converge();
    sim.assert_len(50);
}

#[test]
fn truncated_transactions_are_never_sent_to_other_members() {
    // ZOOKEEPER-2846: a member loads an uncommitted tail, truncates it, and leads later.
    let mut sim = running(3, 53);
    let late = sim.followers()[0];
    let old = sim.isolate_leader_with_tail(5);
    sim.run_for(1_000);
    sim.crash_process(old);
    sim.expect_successor_of(old, 60_000);
    sim.start(old);
    assert_eq!(sim.members[old].tree.len(), 15);
    sim.network.heal();
    sim.converge();
    assert_eq!(sim.members[old].tree.len(), 10);
    sim.crash_process(late);
    sim.converge();
    sim.write(3);
    let between = sim.leader();
    if between != old {
        sim.crash_process(between);
    }
    sim.start(late);
    sim.converge();
    assert_eq!(sim.leader(), old);
    assert_eq!(sim.members[late].tree, sim.members[old].tree);
    assert_eq!(sim.members[late].tree.len(), 13);
}

#[test]
fn a_learner_reports_the_end_of_its_log_and_not_the_last_committed_transaction() {
    // ZOOKEEPER-2845: a process that keeps its tree during an election has a longer log.
    let mut sim = running(3, 54);
    let old = sim.isolate_leader_with_tail(5);
    sim.expect_successor_of(old, 60_000);
    sim.propose(1);
    sim.run_for(100);
    assert_eq!(sim.members[old].tree.len(), 10);
    assert!(sim.members[old].disk.end().counter() >= 15);
    sim.network.heal();
    sim.converge();
    sim.crash_process(old);
    sim.start(old);
    sim.converge();
    sim.assert_len(11);
}

#[test]
fn an_installed_snapshot_replaces_the_list_of_committed_transactions() {
    // ZOOKEEPER-3526: the list of committed transactions ended before the leader's snapshot. The
    // leader truncated logs to the end of the list.
    let params = Params { recent_max: 3, ..Params::reliable(5, 0) };
    let mut sim = started(params, 55);
    sim.write(10);
    assert_eq!(sim.leader(), 4);
    sim.crash_process(3);
    sim.propose(30);
    sim.run_for(1_000);
    // Member 0 keeps running, so it knows that its log can be truncated anywhere.
    sim.isolate(0);
    let conn = sim.members[0].leader_conn.expect("a leader");
    sim.break_connection(conn);
    sim.propose(20);
    sim.run_for(1_000);
    sim.members[3].disk = Disk::empty(false);
    sim.start(3);
    sim.run_for(2_000);
    assert!(sim.members[3].serving && sim.counters.snapshots > 0);
    sim.crash_process(2);
    sim.crash_process(4);
    sim.network.heal();
    sim.converge();
    assert_eq!(sim.leader(), 3);
    sim.start_all_and_converge();
    sim.assert_len(60);
}

#[test]
fn a_partially_synchronised_member_does_not_win_an_election_by_its_epoch() {
    // ZOOKEEPER-4352: the leader crashes in the middle of a synchronisation.
    let log = txns(1, 60);
    let disks = [3, 60, 60].map(|len| Disk::with_log(1, 1, &log[..len]));
    let mut sim = with_acknowledged(56, &log, disks);
    sim.params.delay_ms = (1, 60);
    sim.start(0);
    sim.start(2);
    sim.expect_within(30_000, |sim| sim.members[0].disk.end() > log[4].zxid);
    sim.crash_machine(2);
    sim.run_for(2_000);
    sim.crash_machine(0);
    assert!(sim.members[0].disk.end() < log[59].zxid, "fully synchronised");
    sim.start(0);
    sim.start(1);
    sim.converge();
    assert_eq!(sim.leader(), 1);
    assert_eq!(sim.members[0].tree.len(), 60);
}

#[test]
fn an_interrupted_truncation_is_repeated() {
    // ZOOKEEPER-5094: tree and log end at the same position, wherever the crash left the log.
    for seed in 0..20 {
        let mut sim = running(3, 200 + seed);
        let old = sim.isolate_leader_with_tail(8);
        sim.expect_successor_of(old, 60_000);
        sim.propose(1);
        sim.run_for(1_000);
        if seed % 2 == 0 {
            // It loads the tail into its tree.
            sim.crash_process(old);
            sim.start(old);
        }
        sim.members[old].crash_during = Some(|output| matches!(output, Output::Truncate { .. }));
        sim.network.heal();
        sim.expect_within(60_000, |sim| !sim.members[old].is_up());
        assert_eq!(sim.counters.interrupted_truncations, 1);
        sim.start_all_and_converge();
        sim.assert_len(11);
        assert_eq!(sim.members[old].disk.tree(), sim.members[old].tree);
    }
}

#[test]
fn an_interrupted_snapshot_installation_is_repeated() {
    for seed in 0..20 {
        let mut sim = running(3, 300 + seed);
        let late = sim.crash_follower();
        sim.members[late].disk = Disk::empty(false);
        sim.write(5);
        sim.members[late].crash_during =
            Some(|output| matches!(output, Output::InstallSnapshot { .. }));
        sim.start(late);
        sim.expect_within(60_000, |sim| !sim.members[late].is_up());
        sim.converge();
        sim.start(late);
        sim.converge();
        sim.assert_len(15);
    }
}

#[test]
fn an_exhausted_epoch_is_followed_by_the_next() {
    // ZOOKEEPER-1277: the counter must never overflow into the epoch.
    let params = Params { counter_max: 5, ..Params::reliable(3, 0) };
    let mut sim = started(params, 57);
    sim.write(23);
    assert!(sim.counters.elections >= 5 && sim.counters.exhausted_epochs >= 4);
    sim.assert_len(23);
    let counters = sim.members[0].tree.iter().map(|txn| txn.zxid.counter());
    assert_eq!(counters.max(), Some(5));
    assert_eq!(sim.acknowledged(), 23);
    // Proposals that do not wait for commits stop at the last counter too.
    let leader = sim.leader();
    let accepted = (0..10).filter(|_| sim.propose_at(leader)).count();
    assert!(accepted <= 5);
    sim.converge();
    sim.assert_len(23 + accepted);
}

#[test]
fn a_log_that_ends_at_the_largest_counter_continues_in_the_next_epoch() {
    // ZOOKEEPER-1277.
    let log = [(u32::MAX - 1, 6), (u32::MAX, 7)]
        .map(|(counter, value)| Txn { zxid: Zxid::new(Epoch(1), counter), value });
    let disks = [1, 2, 2].map(|len| Disk::with_log(1, 1, &log[..len]));
    let mut sim = with_acknowledged(58, &log, disks);
    sim.start_all_and_converge();
    sim.write(2);
    sim.assert_len(4);
    assert_eq!(sim.members[0].last_applied, Zxid::new(Epoch(2), 2));
}
