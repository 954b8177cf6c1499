//! Hierarchical quorums: voters with groups and weights.

use super::*;

fn grouped(groups: &[&[(usize, i64)]]) -> Params {
    let voters = groups.iter().map(|group| group.len()).sum();
    Params {
        groups: groups.iter().map(|group| group.to_vec()).collect(),
        ..Params::reliable(voters, 0)
    }
}

/// Seven voters in three groups. The last voter has no weight.
fn three_groups(seed: u64) -> Simulation {
    let params = grouped(&[&[(0, 1), (1, 1), (2, 1)], &[(3, 1), (4, 1)], &[(5, 1), (6, 0)]]);
    started(params, seed)
}

#[test]
fn majorities_in_most_groups_are_a_quorum_without_a_majority_of_the_voters() {
    let mut sim = three_groups(70);
    // Voters 0 and 1 of the first group and 5 of the third remain.
    for id in [2, 3, 4, 6] {
        sim.crash_process(id);
    }
    sim.converge();
    sim.write(3);
    assert_eq!(sim.acknowledged(), 3);
}

#[test]
fn a_majority_of_the_voters_without_majorities_in_most_groups_is_no_quorum() {
    let mut sim = three_groups(71);
    // Five of seven voters remain: the whole first group, half of the second, and no weight of the
    // third.
    for id in [4, 5] {
        sim.crash_process(id);
    }
    sim.run_for(60_000);
    assert_eq!(sim.current_leader(), None);
    sim.start(5);
    sim.converge();
    sim.write(1);
}

#[test]
fn a_voter_without_weight_never_leads_but_follows() {
    let mut sim = Simulation::new(grouped(&[&[(0, 1), (1, 1), (2, 0)]]), 72);
    // It has the highest id, and the longest log, which no other member has.
    let log = txns(1, 5);
    sim.checker.add_past_proposals(&log);
    for (id, len) in [(0, 0), (1, 0), (2, 5)] {
        sim.members[id].disk = Disk::with_log(1, 1, &log[..len]);
    }
    sim.start_all_and_converge();
    assert_ne!(sim.leader(), 2);
    sim.write(3);
    sim.assert_len(3);
}
