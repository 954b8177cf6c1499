//! Elections, and who follows the leader.

use super::super::simulation::server_id;
use super::*;
use zk_zab::ZabState;

#[test]
fn a_single_member_serves_at_once() {
    let mut sim = running(1, 1);
    sim.crash_process(0);
    sim.start(0);
    assert!(sim.has_converged());
    sim.assert_len(10);
}

#[test]
fn two_members_need_each_other() {
    let mut sim = running(2, 2);
    let follower = sim.crash_follower();
    sim.run_for(30_000);
    assert_eq!(sim.current_leader(), None);
    sim.start(follower);
    sim.converge();
    sim.write(1);
    assert_eq!(sim.acknowledged(), 11);
}

#[test]
fn a_leader_that_receives_no_messages_steps_down() {
    let mut sim = running(3, 7);
    let leader = sim.leader();
    for follower in sim.followers() {
        sim.network.block(follower, leader);
    }
    sim.run_for(16_000);
    assert_eq!(sim.members[leader].leading_epoch, None);
    sim.network.heal();
    sim.converge();
}

#[test]
fn a_leader_whose_messages_are_lost_is_replaced() {
    let mut sim = running(3, 8);
    let old = sim.leader();
    for follower in sim.followers() {
        sim.network.block(old, follower);
    }
    sim.run_for(40_000);
    assert!(sim.leader() != old && sim.members[old].leading_epoch.is_none());
    sim.propose(1);
    sim.run_for(100);
    assert_eq!(sim.acknowledged(), 11);
    sim.network.heal();
    sim.converge();
}

#[test]
fn an_observer_learns_but_does_not_count_for_a_quorum() {
    let mut sim = started(Params::reliable(3, 2), 16);
    for id in sim.followers().into_iter().filter(|id| *id < 3) {
        sim.crash_process(id);
    }
    sim.run_for(30_000);
    assert_eq!(sim.current_leader(), None);
    sim.start_all_and_converge();
    sim.write(1);
    let expected = ZabState::Learning { leader: server_id(sim.leader()), serving: true };
    assert_eq!(sim.zab(4).state(), expected);
}

#[test]
fn observers_of_a_follower_receive_every_committed_transaction() {
    let mut crashed = 0;
    for seed in 0..20 {
        let params = Params { observer_masters: true, ..Params::reliable(3, 2) };
        let mut sim = started(params, 900 + seed);
        sim.write(5);
        // The observers must find another member when their follower crashes.
        for is_silent in [false, true] {
            let observers = |id: &usize| sim.zab(*id).learners().count();
            let followers = sim.followers().into_iter().filter(|id| *id < 3);
            let follower = followers.max_by_key(observers);
            let Some(follower) = follower.filter(|id| observers(id) > 0) else {
                continue;
            };
            crashed += 1;
            sim.crash(follower, is_silent);
            sim.converge();
            sim.write(5);
            sim.start(follower);
            sim.converge();
        }
        sim.assert_equal_trees();
    }
    assert!(crashed > 10, "{crashed}");
}

/// The median and p99 of the time from the leader's crash until the next leader serves.
fn failover_ms(voters: usize, is_silent: bool) -> (u64, u64) {
    let mut times = (0..200)
        .map(|seed| {
            let mut sim = running(voters, 1_000 + seed);
            let (leader, crashed_at) = (sim.leader(), sim.now);
            sim.crash(leader, is_silent);
            sim.expect_within(60_000, |sim| sim.current_leader().is_some());
            sim.led_since - crashed_at
        })
        .collect::<Vec<_>>();
    times.sort_unstable();
    (times[100], times[198])
}

#[test]
fn a_crashed_leader_is_replaced_as_soon_as_its_followers_notice() {
    for voters in [3, 5] {
        let (median, p99) = failover_ms(voters, false);
        println!("{voters} members, process crash: median {median} ms, p99 {p99} ms");
        // The election does not wait for the crashed leader's vote.
        assert!(median < 60 && p99 < 120);
        let (median, p99) = failover_ms(voters, true);
        println!("{voters} members, machine crash: median {median} ms, p99 {p99} ms");
        // The followers notice after syncLimit.
        assert!(p99 < 10_000 + 500);
    }
}

#[test]
fn a_late_member_replaces_a_voter_that_hangs_after_its_vote() {
    // With the longer log, the late member can't follow the elected one.
    for late_len in [3, 5] {
        let log = txns(1, 5);
        let mut sim =
            with_disks(30, &log, [late_len, 4, 4].map(|n| Disk::with_log(1, 1, &log[..n])));
        sim.start(1);
        sim.start(2);
        sim.expect_within(1_000, |sim| sim.zab(2).accepted_epoch() == Epoch(2));
        sim.members[1].paused_until = u64::MAX;
        sim.start(0);
        sim.expect_within(2_000, |sim| sim.current_leader().is_some());
    }
}
