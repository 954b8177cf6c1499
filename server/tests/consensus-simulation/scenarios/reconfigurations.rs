//! Ensembles that are reconfigured while they serve.

use super::super::ensemble::{CODEC, Ensemble};
use super::*;
use std::collections::BTreeSet;
use zk_zab::{Input, Output, ZabState};

/// An ensemble of voters, with spare members on empty disks.
fn with_spares(voters: usize, spares: usize, seed: u64) -> Simulation {
    let params = Params { spares: Some(spares), ..Params::reliable(voters, 0) };
    let mut sim = started(params, seed);
    // Spare members learn before a reconfiguration adds them.
    sim.run_for(5_000);
    sim
}

/// An ensemble that crashed during the reconfiguration from `active` to `proposed`. That is
/// transaction `position` of the log, of which each member has `log_lens`.
fn crashed_during_reconfiguration<const N: usize>(
    seed: u64,
    active: &Ensemble,
    proposed: &Ensemble,
    position: usize,
    log_lens: [usize; N],
) -> Simulation {
    let (voters, observers) = (active.voters.len(), active.observers.len());
    let log = txns(1, 5);
    let disks = log_lens.map(|len| {
        let mut disk = Disk::with_log(1, 1, &log[..len]);
        disk.active_config = Some(active.config(Epoch(1).start()).into());
        if len >= position {
            let version = log[position - 1].zxid;
            disk.proposed_configs = vec![proposed.config(version).into()];
        }
        disk
    });
    let mut sim = with_disks(seed, &log, disks);
    sim.checker.reconfigurations.insert(log[position - 1].zxid);
    sim.params.spares = Some(N - voters - observers);
    (sim.params.voters, sim.params.observers) = (voters, observers);
    sim
}

fn voters(ids: &[usize]) -> Ensemble {
    Ensemble::new(ids, &[])
}

impl Simulation {
    fn request(&mut self, ensemble: &Ensemble) {
        let is_accepted = self.propose_ensemble(self.leader(), ensemble, 1);
        assert!(is_accepted, "refused: {}", self.describe());
    }

    /// Reconfigures the ensemble, and waits until one of its voters leads it.
    fn reconfigure_to(&mut self, ensemble: &Ensemble) {
        self.request(ensemble);
        self.expect_within(60_000, |sim| {
            sim.current_leader().is_some_and(|leader| {
                let is_active = sim.active_voters(leader) == ensemble.voters;
                is_active && ensemble.voters.contains(&leader)
            }) && sim.has_converged()
        });
    }

    /// The voters of a member's active configuration.
    fn active_voters(&self, id: usize) -> BTreeSet<usize> {
        Ensemble::of(self.zab(id).config()).voters
    }

    fn assert_active(&self, id: usize, voters: &[usize]) {
        let voters = voters.iter().copied().collect();
        assert_eq!(self.active_voters(id), voters, "{}", self.describe());
    }
}

#[test]
fn an_ensemble_grows_from_one_to_five_and_back_under_writes() {
    let mut sim = with_spares(1, 4, 80);
    for size in [2, 3, 4, 5, 4, 3, 2, 1] {
        let members = (0..size).collect::<Vec<_>>();
        sim.reconfigure_to(&voters(&members));
        sim.write(3);
        sim.run_for(2_000);
    }
    assert!(sim.members[0].tree.len() >= 24 + 8);
    assert_eq!(sim.leader(), 0);
}

#[test]
fn a_removed_leader_hands_over_leadership_and_stops_serving() {
    let mut sim = with_spares(3, 0, 81);
    let old = sim.leader();
    sim.write(3);
    sim.reconfigure_to(&voters(&sim.followers()));
    assert_ne!(sim.leader(), old);
    sim.write(3);
    assert_eq!(sim.members[old].leading_epoch, None);
}

#[test]
fn a_leader_that_becomes_an_observer_learns_from_the_next_leader() {
    let mut sim = with_spares(3, 0, 82);
    let old = sim.leader();
    sim.reconfigure_to(&Ensemble::new(&sim.followers(), &[old]));
    sim.write(3);
    let state = sim.zab(old).state();
    assert!(matches!(state, ZabState::Learning { serving: true, .. }));
    sim.assert_equal_trees();
}

#[test]
fn one_reconfiguration_can_replace_all_members() {
    let mut sim = with_spares(3, 3, 83);
    sim.write(3);
    sim.reconfigure_to(&voters(&[3, 4, 5]));
    for removed in 0..3 {
        sim.crash_machine(removed);
    }
    sim.write(3);
    assert!(sim.leader() >= 3);
}

#[test]
fn a_reconfiguration_needs_quorums_of_the_old_and_of_the_new_configuration() {
    let mut sim = with_spares(3, 2, 84);
    let leader = sim.leader();
    // Two of five disks work. They are a quorum of the old configuration only.
    let follower = sim.followers()[0];
    sim.stuck_disks.extend([3, 4, follower]);
    let before = sim.acknowledged();
    sim.request(&voters(&[0, 1, 2, 3, 4]));
    sim.propose(1);
    sim.run_for(3_000);
    sim.assert_active(leader, &[0, 1, 2]);
    assert_eq!(sim.acknowledged(), before);
    sim.release_disk(3);
    sim.run_for(200);
    sim.assert_active(leader, &[0, 1, 2, 3, 4]);
    assert_eq!(sim.acknowledged(), before + 2);
    sim.release_disk(4);
    sim.release_disk(follower);
    sim.converge();
}

#[test]
fn a_learner_that_joins_during_a_reconfiguration_does_not_activate_the_proposed_configuration() {
    // Java sends the proposed configuration with NEWLEADER, and activates it with UPTODATE. Looking
    // members adopt it from the learner, and its quorum alone can elect a leader.
    let params = Params { spares: Some(3), ..Params::reliable(3, 1) };
    let mut sim = started(params, 85);
    sim.run_for(5_000);
    let leader = sim.leader();
    let (observer, spare) = (3, 6);
    sim.crash_process(observer);
    sim.crash_process(spare);
    sim.run_for(100);
    // Without fsyncs the reconfiguration can't be committed.
    sim.stuck_disks.extend([0, 1, 2, 4, 5]);
    sim.request(&voters(&[leader, 4, 5]));
    sim.run_for(500);
    sim.start(observer);
    sim.start(spare);
    sim.run_for(3_000);
    for learner in [observer, spare] {
        assert!(sim.members[learner].serving, "{}", sim.describe());
        sim.assert_active(learner, &[0, 1, 2]);
    }
    for id in 0..7 {
        sim.release_disk(id);
    }
    sim.converge();
    sim.assert_active(leader, &[leader, 4, 5]);
}

#[test]
fn a_learner_that_knows_the_active_configuration_catches_up_past_its_transaction() {
    let mut sim = with_spares(3, 1, 89);
    sim.write(2);
    sim.crash_process(3);
    let mut ensemble = voters(&[0, 1, 2]);
    ensemble.address_changes.insert(sim.followers()[0], 1);
    sim.reconfigure_to(&ensemble);
    sim.write(2);
    // It receives the configuration before the transaction that proposed it.
    sim.start(3);
    sim.run_for(5_000);
    sim.assert_equal_trees();
    assert!(sim.zab(3).proposed_config().is_none());
    assert_eq!(sim.zab(3).config().version, Zxid::new(Epoch(1), 3));
}

#[test]
fn members_that_proposed_a_lost_reconfiguration_rejoin_the_ensemble() {
    // The minority side of a partition can't commit a reconfiguration to its own members. After the
    // partition they must follow a leader that has no quorum of the proposed configuration.
    let mut sim = with_spares(7, 0, 86);
    let old = sim.leader();
    let followers = sim.followers();
    let minority = [old, followers[0], followers[1]];
    for id in minority {
        for other in &followers[2..] {
            sim.network.block_both_ways(id, *other);
        }
    }
    sim.request(&voters(&minority));
    sim.expect_within(60_000, |sim| {
        let leader = sim.current_leader();
        leader.is_some_and(|leader| !minority.contains(&leader))
    });
    sim.propose(1);
    sim.run_for(1_000);
    sim.network.heal();
    sim.converge();
    assert_eq!(sim.active_voters(old).len(), 7);
    sim.assert_equal_trees();
}

#[test]
fn a_removed_member_that_still_sends_notifications_causes_no_election() {
    let mut sim = with_spares(5, 0, 87);
    let removed = sim.followers()[0];
    let others = (0..5).filter(|id| *id != removed).collect::<Vec<_>>();
    // It does not receive the new configuration.
    sim.isolate(removed);
    sim.reconfigure_to(&voters(&others));
    sim.run_for(30_000);
    let elections = sim.counters.elections;
    sim.network.heal();
    sim.write(5);
    sim.run_for(60_000);
    assert_eq!(sim.counters.elections, elections);
}

#[test]
fn a_leader_crash_during_a_reconfiguration_leaves_one_ensemble() {
    for seed in 0..40 {
        let mut sim = with_spares(3, 2, 500 + seed);
        let old = sim.leader();
        sim.write(2);
        sim.request(&voters(&[old, 3, 4]));
        sim.run_for(seed % 12);
        sim.crash(old, seed % 2 == 0);
        sim.run_for(15_000);
        sim.start(old);
        sim.converge();
        sim.write(2);
        let active = sim.active_voters(sim.leader());
        assert!(
            active == BTreeSet::from([0, 1, 2]) || active == BTreeSet::from([old, 3, 4]),
            "{active:?}"
        );
    }
}

/// An ensemble grows from one voter to two. The first voter crashes before the configuration is
/// active, but after the second has it on its disk. `request` proposes the configuration.
fn crash_while_growing_to_two(seed: u64, request: fn(&mut Simulation, &Ensemble)) {
    let mut sim = with_spares(1, 1, seed);
    sim.write(2);
    request(&mut sim, &voters(&[0, 1]));
    sim.expect_within(1_000, |sim| {
        let disk = &sim.members[1].disk;
        !disk.proposed_configs.is_empty() && disk.synced_end() == disk.end()
    });
    sim.run_for(100);
    sim.network.heal();
    sim.crash_machine(0);
    sim.run_for(seed % 3_000);
    sim.release_disk(0);
    sim.start(0);
    sim.converge();
    sim.write(2);
    assert!(sim.acknowledged() >= 4);
}

#[test]
fn a_voter_of_the_proposed_configuration_votes_if_its_quorum_needs_it() {
    for seed in 0..20 {
        crash_while_growing_to_two(700 + seed, |sim, ensemble| {
            // The acknowledgement does not arrive.
            sim.network.block(1, 0);
            sim.request(ensemble);
        });
    }
}

#[test]
fn a_proposed_configuration_whose_transaction_was_lost_does_not_block_the_election() {
    for seed in 0..20 {
        crash_while_growing_to_two(740 + seed, |sim, ensemble| {
            sim.stuck_disks.insert(0);
            sim.propose(1);
            sim.request(ensemble);
        });
    }
}

#[test]
fn an_observer_that_becomes_a_voter_counts_for_the_quorum_that_completes_the_reconfiguration() {
    let (active, proposed) = (Ensemble::new(&[0], &[1]), voters(&[0, 1]));
    let mut sim = crashed_during_reconfiguration(90, &active, &proposed, 3, [3, 3]);
    sim.start_all_and_converge();
    sim.assert_active(0, &[0, 1]);
    sim.write(2);
    sim.assert_len(5);
}

#[test]
fn the_last_voter_elects_its_replacement_after_losing_the_end_of_its_log() {
    for (proposed, seed) in [([1, 2], 91), ([0, 1], 92)] {
        // Only members without a vote have the last transactions.
        let (active, ensemble) = (voters(&[0]), voters(&proposed));
        let mut sim = crashed_during_reconfiguration(seed, &active, &ensemble, 3, [3, 5, 5]);
        sim.start_all_and_converge();
        sim.assert_active(proposed[1], &proposed);
        sim.write(2);
        for id in proposed {
            assert_eq!(sim.members[id].tree.len(), 7);
        }
    }
}

#[test]
fn observers_that_replace_the_last_voter_lead_once_the_configuration_is_active() {
    let (active, proposed) = (Ensemble::new(&[0], &[1, 2]), voters(&[1, 2]));
    let mut sim = crashed_during_reconfiguration(93, &active, &proposed, 3, [3, 3, 3]);
    sim.start_all();
    sim.expect_within(10_000, |sim| {
        sim.current_leader().is_some_and(|leader| leader > 0) && sim.has_converged()
    });
    sim.assert_active(1, &[1, 2]);
    sim.write(2);
}

#[test]
fn the_vote_of_a_member_that_already_follows_counts_for_a_member_that_still_looks() {
    for seed in 800..840 {
        // The quorum needs member 2. Member 0 does not know the proposed configuration.
        let (active, proposed) = (voters(&[0, 1]), Ensemble::new(&[1, 2], &[0]));
        let mut sim = crashed_during_reconfiguration(seed, &active, &proposed, 2, [1, 3, 3]);
        // Member 2 receives the votes after the others have elected member 1.
        sim.network.block(0, 2);
        sim.network.block(1, 2);
        sim.start_all();
        sim.run_for(50 + seed % 200);
        sim.network.heal();
        let healed_at = sim.now;
        sim.converge();
        // Another notification would come too late: the leader may have given up by then.
        let ms = sim.now - healed_at;
        assert!(ms < 300, "converged after {ms} ms");
        sim.assert_active(1, &[1, 2]);
        sim.write(2);
        sim.assert_len(5);
    }
}

#[test]
fn a_voter_elects_a_member_that_votes_only_in_a_reported_configuration() {
    for seed in 840..860 {
        // The quorum needs member 0, which does not know the proposed configuration. Only member 2,
        // which has no vote yet, has the last transactions.
        let (active, proposed) = (voters(&[0, 1]), voters(&[1, 2]));
        let mut sim = crashed_during_reconfiguration(seed, &active, &proposed, 2, [1, 3, 5]);
        sim.start_all_and_converge();
        sim.assert_active(1, &[1, 2]);
        sim.write(2);
        for id in [1, 2] {
            assert_eq!(sim.members[id].tree.len(), 7);
        }
    }
}

/// Member 0 has a proposed configuration, and pauses before its leader synchronises it. The others
/// activate that configuration and a second one. `save` decides what is left of the leader's log.
fn crash_while_receiving_a_second_reconfiguration(
    seed: u64,
    save: fn(&mut Simulation, usize),
    crash_during: fn(&Output) -> bool,
) {
    let moved = |changes| Ensemble { address_changes: [(0, changes)].into(), ..voters(&[0, 1, 2]) };
    let mut sim = crashed_during_reconfiguration(seed, &moved(0), &moved(1), 3, [3, 5, 5]);
    sim.params.recent_max = 0;
    sim.start_all();
    sim.expect_within(5_000, |sim| sim.zab(0).state() != ZabState::Looking);
    sim.members[0].paused_until = sim.now + 1_500;
    sim.members[0].crash_during = Some(crash_during);
    sim.run_for(500);
    sim.request(&moved(2));
    for _ in 0..2 {
        sim.propose(1);
        sim.run_for(100);
        let leader = sim.leader();
        save(&mut sim, leader);
    }
    sim.expect_within(5_000, |sim| !sim.members[0].is_up());
    sim.start_all_and_converge();
    sim.assert_equal_trees();
}

#[test]
fn a_member_that_loses_a_second_reconfiguration_in_a_crash_knows_the_first() {
    fn has_config(output: &Output) -> bool {
        let is_config = |(_, payload): (_, &[u8])| (CODEC.parse_proposal)(payload).is_some();
        matches!(output, Output::Append(batch) if batch.payloads().any(is_config))
    }
    for seed in 860..880 {
        crash_while_receiving_a_second_reconfiguration(seed, |_, _| {}, has_config);
    }
}

#[test]
fn a_member_that_loses_a_snapshot_in_a_crash_knows_the_reconfiguration_in_its_log() {
    for seed in 880..900 {
        crash_while_receiving_a_second_reconfiguration(seed, Simulation::save_snapshot, |output| {
            matches!(output, Output::InstallSnapshot { .. })
        });
    }
}

#[test]
fn a_member_that_loses_its_leader_after_a_snapshot_knows_the_reconfiguration_in_its_history() {
    for seed in 900..960 {
        // The leader needs member 0, whose log ends before the reconfiguration, for its quorum.
        let (active, proposed) = (voters(&[0, 1, 2]), voters(&[0, 2]));
        let mut sim = crashed_during_reconfiguration(seed, &active, &proposed, 3, [1, 1, 5]);
        let disk = &mut sim.members[2].disk;
        disk.save_snapshot(disk.end(), disk.tree().into());
        // Every third connection is like one to an Apache server.
        for _ in 0..seed % 3 {
            sim.network.open(1, 1);
        }
        sim.start(0);
        sim.start(2);
        let has_snapshot = |sim: &Simulation| {
            sim.members[0].received_tree.is_some() || sim.members[0].tree.len() == 5
        };
        sim.expect_within(5_000, has_snapshot);
        sim.input(0, Input::StepDown { reason: "the leader is lost" });
        sim.start_all_and_converge();
        sim.assert_active(0, &[0, 2]);
    }
}

#[test]
fn a_leader_hands_over_to_the_follower_with_the_longest_log() {
    for seed in 0..20 {
        let mut sim = with_spares(5, 0, 600 + seed);
        let old = sim.leader();
        sim.propose(10);
        sim.input(old, Input::HandOver);
        sim.expect_successor_of(old, 3_000);
        sim.converge();
        assert_eq!((sim.counters.handovers, sim.acknowledged()), (1, 10));
        sim.write(1);
    }
}

#[test]
fn a_leader_without_a_possible_successor_does_not_hand_over() {
    let mut sim = with_spares(3, 0, 88);
    let leader = sim.leader();
    for follower in sim.followers() {
        sim.crash_process(follower);
    }
    sim.run_for(100);
    sim.input(leader, Input::HandOver);
    assert_eq!(sim.counters.handovers, 0);
}
