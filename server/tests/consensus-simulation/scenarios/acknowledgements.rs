//! Members acknowledge only what is durable, and in order.

use super::*;
use zk_zab::Output;

#[test]
fn nothing_is_acknowledged_while_a_quorum_of_disks_is_stuck() {
    let mut sim = running(3, 3);
    let followers = sim.followers();
    sim.stuck_disks.extend(&followers);
    sim.propose(1);
    sim.run_for(5_000);
    assert_eq!(sim.acknowledged(), 10);
    sim.release_disk(followers[0]);
    sim.run_for(100);
    assert_eq!(sim.acknowledged(), 11);
}

#[test]
fn a_member_does_not_acknowledge_a_new_leader_before_its_log_is_synced() {
    let mut sim = running(3, 4);
    let late = sim.crash_follower();
    sim.propose(20);
    sim.run_for(1_000);
    sim.stuck_disks.insert(late);
    sim.start(late);
    sim.run_for(5_000);
    assert!(!sim.members[late].acked_newleader && !sim.members[late].serving);
    // It loses everything that it received, and continues at the end of its disk.
    sim.crash_machine(late);
    sim.release_disk(late);
    sim.start(late);
    sim.converge();
    sim.assert_len(30);
}

#[test]
fn a_leader_with_a_stuck_disk_commits_with_a_quorum_of_followers() {
    let mut sim = running(3, 5);
    let leader = sim.leader();
    sim.stuck_disks.insert(leader);
    sim.propose(1);
    sim.run_for(100);
    assert_eq!(sim.acknowledged(), 11);
    // The others send it what its own disk has lost.
    sim.crash_process(leader);
    sim.release_disk(leader);
    sim.start(leader);
    sim.converge();
    sim.assert_len(11);
}

#[test]
fn a_follower_that_never_acknowledges_is_disconnected_while_the_others_continue() {
    let mut sim = running(3, 6);
    let stuck = sim.followers()[0];
    sim.stuck_disks.insert(stuck);
    sim.write_steadily(20_000, 1_000);
    assert_eq!(sim.acknowledged(), 30);
    assert!(!sim.members[stuck].serving);
    sim.release_disk(stuck);
    sim.converge();
    assert_eq!(sim.counters.elections, 1);
}

#[test]
fn a_leader_does_not_serve_before_a_quorum_has_synced_its_history() {
    // ZOOKEEPER-3911, 4646, 3023: the follower acknowledged the leader's tail before the tail was
    // durable. The leader served the tail, and a crash of both lost it.
    let log = txns(1, 10);
    let disk = |len| Disk::with_log(1, 1, &log[..len]);
    let mut sim = with_disks(40, &log, [disk(3), disk(3), disk(10)]);
    sim.stuck_disks.insert(1);
    sim.start(1);
    sim.start(2);
    sim.expect_within(10_000, |sim| sim.members[1].disk.end() == log[9].zxid);
    sim.run_for(1_000);
    assert!(sim.current_leader().is_none() && !sim.members[1].acked_newleader);
    sim.crash_machine(1);
    sim.crash_machine(2);
    sim.release_disk(1);
    sim.start(0);
    sim.start(1);
    sim.converge();
    assert!(sim.members[0].tree.len() >= 3);
}

#[test]
fn the_epoch_file_is_written_after_the_log_is_durable() {
    // ZOOKEEPER-4643: in the other order, a member that crashes between the two votes with the new
    // epoch but without its initial history.
    let mut sim = running(3, 41);
    let late = sim.crash_follower();
    sim.propose(20);
    sim.run_for(1_000);
    sim.restart_leader();
    let epoch = sim.members[late].disk.current_epoch;
    sim.stuck_disks.insert(late);
    sim.start(late);
    sim.run_for(5_000);
    let disk = &sim.members[late].disk;
    assert!(disk.end() > disk.synced_end());
    assert_eq!(disk.current_epoch, epoch);
    sim.release_disk(late);
    sim.converge();
    assert!(sim.members[late].disk.current_epoch > epoch);
}

#[test]
fn a_member_that_cannot_write_its_epoch_file_does_not_acknowledge_new_leader() {
    let mut sim = running(3, 42);
    let late = sim.crash_follower();
    sim.restart_leader();
    sim.members[late].crash_during = Some(|output| matches!(output, Output::WriteCurrentEpoch(_)));
    sim.start(late);
    sim.expect_within(30_000, |sim| !sim.members[late].is_up());
    assert!(!sim.members[late].acked_newleader);
    // The others are still a quorum.
    let crashed_at = sim.now;
    sim.converge();
    sim.write(1);
    assert!(sim.now > crashed_at);
}

#[test]
fn new_leader_is_acknowledged_before_any_proposal() {
    // ZOOKEEPER-4685: if the acknowledgement of a proposal came first, the leader closed the
    // connection and could lose its quorum.
    let mut sim = running(3, 43);
    let late = sim.crash_follower();
    sim.propose(50);
    sim.run_for(1_000);
    sim.members[late].fsync_ms = (20, 60);
    sim.start(late);
    let ended_roles = sim.members[late].ended_roles;
    for _ in 0..200 {
        sim.run_for(5);
        sim.propose(1);
    }
    sim.converge();
    assert_eq!(sim.counters.elections, 1);
    assert_eq!(sim.members[late].ended_roles, ended_roles);
}

#[test]
fn proposals_from_before_a_member_joined_count_only_once_they_are_durable_on_its_disk() {
    // ZOOKEEPER-4785.
    let mut sim = running(3, 44);
    let late = sim.crash_follower();
    sim.run_for(100);
    // Without fsyncs nothing can be committed.
    sim.stuck_disks.extend([0, 1, 2]);
    sim.propose(5);
    sim.start(late);
    sim.run_for(3_000);
    let member = &sim.members[late];
    assert!(member.serving && member.disk.end() > member.disk.synced_end());
    assert_eq!(sim.acknowledged(), 10);
    for id in 0..3 {
        sim.release_disk(id);
    }
    sim.converge();
    sim.assert_len(15);
}

#[test]
fn commits_between_new_leader_and_up_to_date_are_kept() {
    // ZOOKEEPER-4394.
    let mut sim = running(3, 45);
    let late = sim.crash_follower();
    sim.write(3);
    sim.start(late);
    let mut proposed = 0;
    while !sim.members[late].serving {
        sim.write_steadily(1, 1);
        proposed += 1;
        assert!(proposed < 5_000, "the follower never serves");
    }
    let ended_roles = sim.members[late].ended_roles;
    sim.converge();
    assert_eq!(sim.members[late].ended_roles, ended_roles);
    assert_eq!(sim.counters.elections, 1);
    sim.assert_len(13 + proposed);
}
