//! Empty, damaged and slow disks, and how members with outdated disks are synchronised.

use super::*;

#[test]
fn a_member_with_an_empty_disk_does_not_vote() {
    let log = txns(1, 5);
    let full = Disk::with_log(1, 1, &log);
    let mut sim = with_disks(12, &log, [Disk::empty(false), Disk::empty(false), full]);
    sim.start_all();
    sim.run_for(60_000);
    assert_eq!(sim.current_leader(), None);
}

#[test]
fn a_member_that_received_the_history_does_not_elect_one_without_it() {
    let log = txns(1, 11);
    // Its disk was replaced. It installed a snapshot from the leader of epoch 2, and crashed before
    // it acknowledged the epoch.
    let installed = Disk::with_snapshot(2, 0, &log);
    let shorter = Disk::with_log(1, 1, &log[..10]);
    let mut sim = with_disks(12, &log, [installed, shorter, Disk::empty(true)]);
    sim.start(0);
    sim.start(1);
    sim.converge();
    assert_eq!(sim.members[1].tree.len(), 11);
}

#[test]
fn a_member_that_accepted_a_later_epoch_joins_a_leader_with_a_newer_one() {
    let log = txns(1, 5);
    let mut sim = with_disks(13, &log, [9, 1, 1].map(|epoch| Disk::with_log(epoch, 1, &log)));
    sim.start(1);
    sim.start(2);
    sim.converge();
    sim.start(0);
    sim.converge();
    assert_eq!(sim.members[sim.leader()].leading_epoch, Some(Epoch(10)));
}

#[test]
fn a_snapshot_with_uncommitted_transactions_is_replaced() {
    let log = txns(1, 5);
    // Member 0 got it from a leader that crashed before a quorum followed it.
    let snapshot = Disk::with_snapshot(2, 1, &log);
    let disk = || Disk::with_log(2, 2, &log[..3]);
    let mut sim = with_disks(14, &log, [snapshot, disk(), disk()]);
    sim.start_all_and_converge();
    assert_eq!(sim.members[0].tree.len(), 3);
    // Now the quorum needs member 0.
    sim.crash_process(1);
    sim.converge();
}

#[test]
fn two_members_elect_a_leader_although_one_snapshot_cannot_be_truncated() {
    let log = txns(1, 5);
    let snapshot = Disk::with_snapshot(2, 1, &log);
    let mut sim = with_disks(15, &log, [snapshot, Disk::with_log(2, 2, &log[..3])]);
    sim.start_all_and_converge();
    assert_eq!(sim.members[0].tree.len(), 3);
}

#[test]
fn two_members_elect_a_leader_although_one_log_cannot_be_truncated() {
    let log = txns(1, 5);
    let (longer, shorter) = (Disk::with_log(2, 1, &log), Disk::with_log(2, 2, &log[..3]));
    let mut sim = with_disks(60, &log, [longer, shorter]);
    sim.members[0].next_truncation_fails = true;
    sim.start_all_and_converge();
    assert_eq!(sim.counters.failed_truncations, 1);
    sim.assert_len(3);
}

/// Member 0 has failed to truncate transactions that the others do not have.
fn with_failed_truncation(seed: u64) -> Simulation {
    let log = txns(1, 5);
    let shorter = || Disk::with_log(2, 2, &log[..3]);
    let disks = [Disk::with_log(2, 1, &log), shorter(), shorter()];
    let mut sim = with_disks(seed, &log, disks);
    sim.members[0].next_truncation_fails = true;
    sim.start_all();
    sim.expect_within(30_000, |sim| sim.members[0].history_unusable);
    sim
}

#[test]
fn a_log_that_could_not_be_truncated_is_loaded_again_after_a_restart() {
    let mut sim = with_failed_truncation(61);
    sim.crash_machine(0);
    sim.start(0);
    assert_eq!(sim.members[0].tree.len(), 5);
    sim.converge();
    sim.assert_len(3);
}

#[test]
fn a_member_that_loses_its_leader_before_the_snapshot_arrives_continues_from_its_disk() {
    let mut sim = with_failed_truncation(63);
    let leader = sim.members[0].leader.expect("a leader");
    // The quorum needs member 0.
    sim.crash_process(leader);
    sim.converge();
    sim.assert_len(3);
}

#[test]
fn a_member_with_a_damaged_log_does_not_elect_a_leader_without_acknowledged_transactions() {
    for seed in 0..40 {
        let log = txns(1, 5);
        let disks = [5, 5, 4].map(|len| Disk::with_log(1, 1, &log[..len]));
        let mut sim = with_acknowledged(80 + seed, &log, disks);
        assert!(sim.members[0].disk.corrupt(&mut sim.random));
        sim.start(0);
        sim.start(2);
        sim.run_for(60_000);
        assert_eq!(sim.current_leader(), None);
        // They need the member with the whole log until they have caught up.
        sim.start(1);
        sim.converge();
        sim.assert_len(5);
        sim.crash_machine(1);
        sim.converge();
        sim.assert_len(5);
    }
}

#[test]
fn a_torn_record_ends_the_log_even_if_intact_records_follow() {
    for seed in 0..20 {
        let mut sim = running(3, 400 + seed);
        sim.params.torn_writes = 100;
        sim.stuck_disks.extend([0, 1, 2]);
        sim.propose(20);
        sim.run_for(100);
        for id in 0..3 {
            sim.crash_machine(id);
            sim.release_disk(id);
        }
        sim.start_all();
        assert!(sim.counters.torn_records > 0);
        sim.converge();
        sim.write(1);
        sim.assert_equal_trees();
    }
}

#[test]
fn a_snapshot_and_the_purged_log_contain_the_whole_history() {
    let mut sim = running(3, 62);
    for _ in 0..4 {
        sim.write(5);
        for id in 0..3 {
            sim.save_snapshot(id);
        }
    }
    for id in 0..3 {
        sim.crash_machine(id);
    }
    sim.start_all_and_converge();
    sim.assert_len(30);
}

#[test]
fn a_follower_whose_disk_is_slow_rejoins_under_steady_writes() {
    for seed in 0..10 {
        let mut sim = running(3, 500 + seed);
        let slow = sim.crash_follower();
        sim.members[slow].fsync_ms = (200, 200);
        sim.write_steadily(1_000, 5);
        sim.start(slow);
        sim.write_steadily(2_000, 5);
        assert!(sim.members[slow].serving, "{}", sim.describe());
    }
}

#[test]
fn a_follower_that_was_slow_to_synchronise_is_not_disconnected_afterwards() {
    let mut sim = running(3, 510);
    let slow = sim.crash_follower();
    sim.write_steadily(1_000, 100);
    // Longer than syncLimit, shorter than initLimit.
    sim.members[slow].fsync_ms = (12_000, 12_000);
    sim.start(slow);
    sim.write_steadily(11_000, 100);
    assert!(!sim.members[slow].acked_newleader);
    sim.members[slow].fsync_ms = (200, 200);
    let ended_roles = sim.members[slow].ended_roles;
    sim.write_steadily(30_000, 100);
    assert!(sim.members[slow].serving, "{}", sim.describe());
    assert_eq!(sim.members[slow].ended_roles, ended_roles);
}

#[test]
fn a_snapshot_transfer_may_exceed_the_limits_while_it_progresses() {
    let mut sim = running(3, 520);
    let late = sim.followers()[0];
    sim.crash_machine(late);
    sim.members[late].disk = Disk::empty(false);
    sim.params.snapshot_ms = 10 * sim.params.tick_ms * sim.params.init_limit;
    sim.start(late);
    let ended_roles = sim.members[late].ended_roles;
    sim.write_steadily(sim.params.snapshot_ms + 5_000, 100);
    assert!(sim.members[late].serving, "{}", sim.describe());
    assert_eq!(sim.members[late].ended_roles, ended_roles);
    assert_eq!(sim.counters.snapshots, 1);
    sim.converge();
    sim.assert_equal_trees();
}

#[test]
fn a_new_leader_waits_for_a_snapshot_transfer_to_the_follower_that_it_needs() {
    let log = txns(1, 5);
    let snapshot = Disk::with_snapshot(1, 1, &log);
    let shorter = Disk::with_log(1, 1, &log[..1]);
    let mut sim = with_disks(521, &log, [snapshot, shorter, Disk::empty(true)]);
    sim.params.snapshot_ms = 3 * sim.params.tick_ms * sim.params.init_limit;
    sim.start(0);
    sim.start(1);
    let ms = sim.params.snapshot_ms + 5_000;
    sim.expect_within(ms, Simulation::has_converged);
    assert_eq!(sim.counters.snapshots, 1);
}

#[test]
fn transactions_that_are_no_longer_in_memory_are_sent_from_the_log_and_not_as_a_snapshot() {
    let mut sim = running(3, 522);
    sim.params.recent_max = 3;
    for id in 0..3 {
        sim.crash_process(id);
    }
    sim.start_all_and_converge();
    let late = sim.crash_follower();
    sim.propose(200);
    sim.run_for(100);
    sim.start(late);
    // The log grows while it is sent.
    sim.write_steadily(1_000, 1);
    sim.converge();
    sim.assert_len(1_210);
    assert!(sim.counters.log_transfers > 0);
    assert_eq!(sim.counters.snapshots, 0);
}

#[test]
fn a_leader_whose_disk_hangs_sends_a_snapshot_instead_of_its_log() {
    let mut sim = started(Params { recent_max: 3, ..Params::reliable(3, 0) }, 523);
    sim.write(5);
    let late = sim.crash_follower();
    sim.propose(20);
    sim.run_for(100);
    sim.stuck_disks.insert(sim.leader());
    sim.propose(1);
    sim.start(late);
    sim.expect_within(3_500, |sim| sim.acknowledged() == 26);
}
