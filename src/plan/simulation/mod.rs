//! Runs the planner against a simulated ensemble. Generated histories contain faults, stale
//! observations, crashes between two writes, membership changes and a second operator.
//!
//! Safety:
//! - No restart whose preconditions hold loses the quorum, and the leader restarts last.
//! - No membership change loses the quorum or changes two votes.
//! - No pod is deleted for good while its member is in the ensemble.
//!
//! Liveness: once faults stop and the spec can be satisfied, exactly the spec's members serve, each
//! with its role and the newest template.

mod world;

use super::observed::Observed;
use super::{Action, Plan, Predicate, plan};
use crate::spec::ValidCluster;
use proptest::prelude::*;
use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use world::{CHECKED, Event, ProcessState, World, events};

/// Plans from an up-to-date observation, carries out the action and advances time by a tick.
fn operate_once(world: &mut World) -> Result<Plan, String> {
    let decided = plan(&world.spec, &world.observe());
    world.carry_out(&decided.action, false, world.faults)?;
    world.tick();
    Ok(decided)
}

fn operate(world: &mut World, turns: usize) -> Vec<Plan> {
    (0..turns).map(|_| operate_once(world).expect("safe")).collect()
}

/// Runs a history, then repairs all faults and waits until the cluster is as the spec asks.
fn run_history(voters: usize, observers: usize, turns: &[Event]) -> Result<(), String> {
    let mut world = World::new(voters, observers);
    // Each observation, with the number of faults and the spec at that time.
    let mut seen: Vec<(Observed, u64, ValidCluster)> = Vec::new();
    for turn in turns {
        seen.push((world.observe(), world.faults, world.spec.clone()));
        if let Event::Operate { age, crash } = turn {
            let (observed, faults, spec) =
                &seen[seen.len() - 1 - usize::from(*age).min(seen.len() - 1)];
            let decided = plan(spec, observed);
            world.carry_out(&decided.action, *crash, *faults)?;
        } else {
            world.apply_event(turn);
        }
    }
    world.heal();
    for _ in 0..3000 {
        if world.is_done() {
            return Ok(());
        }
        operate_once(&mut world)?;
    }
    let last = plan(&world.spec, &world.observe());
    Err(format!(
        "the cluster never settles: {:?}, {:?}, {:?}\n{world:#?}",
        last.action, last.refusals, last.stale
    ))
}

/// The number of generated histories: 60, or PROPTEST_CASES. 1,500 and more have passed.
fn history_count() -> u32 {
    std::env::var("PROPTEST_CASES").ok().and_then(|cases| cases.parse().ok()).unwrap_or(60)
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, cases: history_count(), ..ProptestConfig::default() })]

    #[test]
    fn no_history_of_faults_makes_the_planner_take_the_quorum_away_and_every_one_ends_well(
        voters in 1_usize..8,
        observers in 0_usize..3,
        turns in events(),
    ) {
        if let Err(fault) = run_history(voters, observers, &turns) {
            return Err(TestCaseError::fail(fault));
        }
    }
}

#[test]
fn a_roll_without_faults_restarts_each_member_once_and_the_leader_last() {
    for replicas in 1..8 {
        let mut world = World::new(replicas, 0);
        let settle = |world: &mut World| {
            let mut restarted = Vec::new();
            for _ in 0..3000 {
                if world.is_done() {
                    return restarted;
                }
                if let Action::Restart(restart) = operate_once(world).expect("safe").action {
                    restarted.push((restart.permit.target().pod.clone(), restart.role));
                }
            }
            panic!("{replicas} members never settled");
        };
        assert_eq!(settle(&mut world), Vec::new(), "a fresh ensemble restarts nobody");
        world.change_config(true);
        let restarted = settle(&mut world);
        assert_eq!(restarted.len(), replicas, "{restarted:?}");
        let pods: BTreeSet<&String> = restarted.iter().map(|(pod, _)| pod).collect();
        assert_eq!(pods.len(), replicas);
        // The leader has handed over before its restart, so it restarts as a follower.
        assert!(
            restarted[..replicas - 1].iter().all(|(_, role)| *role == "follower"),
            "{restarted:?}"
        );
    }
}

#[test]
fn a_bad_configuration_costs_one_member_and_its_correction_brings_it_back() {
    let mut world = World::new(3, 0);
    operate(&mut world, 60);
    assert!(world.is_done());
    world.change_config(false);
    operate(&mut world, 600);
    let crashing =
        world.pods.iter().flatten().filter(|pod| pod.state == ProcessState::Crashing).count();
    assert_eq!(crashing, 1, "the rollout stops at the first member that does not serve again");
    assert_eq!(world.synced_voters().len(), 2);
    let stopped = plan(&world.spec, &world.observe());
    assert!(
        stopped
            .refusals
            .iter()
            .any(|refusal| { refusal.predicate == Predicate::RestartedMembersAreBack }),
        "{:?}",
        stopped.refusals
    );
    world.change_config(true);
    operate(&mut world, 200);
    assert!(world.is_done());
}

#[test]
fn a_roll_restarts_every_member_despite_crashing_sidecars() {
    let mut world = World::new(3, 0);
    operate(&mut world, 60);
    assert!(world.is_done());
    // They crash in every pod, before its restart and afterwards.
    world.failing_sidecars = [0, 1, 2].into();
    world.change_config(true);
    let plans = operate(&mut world, 200);
    let restarts = plans.iter().filter(|plan| matches!(plan.action, Action::Restart(_)));
    assert_eq!(restarts.count(), 3);
    assert!(world.is_done(), "{world:#?}");
}

#[test]
fn a_roll_that_breaks_a_sidecar_stops_after_one_pod() {
    let mut world = World::new(3, 0);
    operate(&mut world, 60);
    world.change_config(true);
    let mut restarted = 0;
    for _ in 0..200 {
        let plan = operate_once(&mut world).expect("safe");
        if let Action::Restart(restart) = plan.action {
            world.failing_sidecars.insert(usize::from(restart.id.0) - 1);
            restarted += 1;
        }
    }
    assert_eq!(restarted, 1);
    world.failing_sidecars.clear();
    operate(&mut world, 200);
    assert!(world.is_done());
}

#[test]
fn the_simulation_checks_most_restarts() {
    // If no restart were checked, the property test would pass with any planner.
    let before = CHECKED.load(Ordering::Relaxed);
    let mut turns = Vec::new();
    for round in 0..40 {
        turns.push(Event::Operate { age: 0, crash: false });
        turns.push(Event::Tick(5));
        if round == 20 {
            turns.push(Event::ChangeConfig { good: true });
        }
    }
    run_history(5, 0, &turns).expect("safe");
    assert!(CHECKED.load(Ordering::Relaxed) >= before + 5);
}

#[test]
fn one_becomes_three_becomes_five_and_one_again_one_vote_at_a_time() {
    let mut world = World::new(1, 0);
    for (voters, observers) in [(1, 0), (3, 0), (5, 0), (3, 2), (5, 1), (3, 0), (1, 0)] {
        world.scale(voters, observers);
        let mut ticks = 0;
        while !world.is_done() {
            let decided = operate_once(&mut world).expect("safe");
            ticks += 1;
            assert!(
                ticks < 500,
                "{voters} voters and {observers} observers: {:?} {:?}\n{world:#?}",
                decided.action,
                decided.refusals
            );
        }
        assert_eq!(world.synced_voters().len(), voters);
        assert_eq!(world.roles.len(), voters + observers);
    }
}

#[test]
fn a_lost_member_can_be_removed_while_a_roll_waits_for_it() {
    let mut world = World::new(5, 0);
    operate(&mut world, 400);
    assert!(world.is_done());
    // Its pod stays pending.
    if let Some(pod) = world.pods[4].as_mut() {
        pod.state = ProcessState::Pending(u8::MAX);
    }
    if world.leader == Some(4) {
        world.leader = None;
    }
    world.change_config(true);
    world.scale(4, 0);
    operate(&mut world, 400);
    assert!(world.is_done(), "{world:#?}");
}

#[test]
fn scale_in_removes_lost_voters_first_and_the_leader_last() {
    let mut world = World::new(5, 0);
    operate(&mut world, 200);
    assert!(world.is_done());
    // The node of two members is down. If 4 were removed first, two of four voters would serve.
    for lost in [2, 3] {
        if let Some(pod) = world.pods[lost].as_mut() {
            pod.state = ProcessState::Pending(u8::MAX);
        }
    }
    world.leader = Some(4);
    world.scale(3, 0);
    let plans = operate(&mut world, 200);
    let left = plans.iter().filter_map(|plan| match &plan.action {
        Action::Reconfig(reconfig) => Some(reconfig.member.ordinal),
        _ => None,
    });
    assert_eq!(left.collect::<Vec<_>>(), [3, 4]);
    assert_eq!(world.synced_voters().len(), 2);
}

#[test]
fn a_newcomer_that_cannot_run_from_the_newest_template_holds_a_roll_up() {
    let mut world = World::new(3, 0);
    operate(&mut world, 60);
    world.scale(4, 0);
    while world.pods[3].is_none() {
        operate(&mut world, 1);
    }
    world.change_config(false);
    operate(&mut world, 300);
    let crashing = |world: &World| {
        let pods = world.pods.iter().enumerate();
        pods.filter(|(_, pod)| pod.as_ref().is_some_and(|pod| pod.state == ProcessState::Crashing))
            .map(|(index, _)| index)
            .collect::<Vec<_>>()
    };
    assert_eq!(crashing(&world), [3], "no voter was restarted");
    let stopped = plan(&world.spec, &world.observe());
    let blocked = stopped.refusals.iter();
    assert!(
        blocked.map(|r| r.predicate).any(|p| p == Predicate::RestartedMembersAreBack),
        "{:?}",
        stopped.refusals
    );
    world.change_config(true);
    operate(&mut world, 300);
    assert!(world.is_done());
}

#[test]
fn a_roll_that_waits_for_a_terminating_pod_reports_it() {
    let mut world = World::new(1, 0);
    operate(&mut world, 60);
    assert!(world.is_done());
    world.change_config(true);
    let leaves = |world: &World| {
        let pod = world.pods[0].as_ref();
        pod.is_some_and(|pod| pod.terminating.is_some())
    };
    while !leaves(&world) {
        operate(&mut world, 1);
    }
    let waiting = plan(&world.spec, &world.observe());
    let blocked: Vec<Predicate> = waiting.refusals.iter().map(|r| r.predicate).collect();
    assert_eq!(blocked, [Predicate::EveryPodIsThere]);
}
