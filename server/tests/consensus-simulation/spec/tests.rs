//! Every invariant can fail under its own name, and incremental checks are as strict as a full
//! evaluation.

use super::super::random::Random;
use super::*;
use zk_protocol::ids::Zxid;

fn txn(epoch: i64, counter: u32, value: u64) -> Txn {
    let zxid = Zxid::new(Epoch(epoch), counter);
    Txn { zxid, value }
}

/// Server 0 leads epoch 1 and has proposed transactions 1 to 3 with the values 1 to 3.
fn leading() -> Spec {
    let mut spec = Spec::new(3);
    spec.start_synchronization(0, Epoch(1)).expect("a leader");
    let empty = spec.start_broadcast(0, None, Epoch(1), &Tree::new());
    empty.expect("an empty history");
    for value in 1..=3u32 {
        let txn = txn(1, value, u64::from(value));
        spec.propose(0, txn).expect("a proposal");
    }
    spec
}

/// As [`leading`]; server 1 has proposed transaction 1 of epoch 2, and committed `tree`.
fn with_another_primary(tree: &[Txn]) -> Spec {
    let mut spec = leading();
    spec.propose(1, txn(2, 1, 4)).expect("a proposal");
    follow(&mut spec, 1, tree).expect("a valid history");
    spec
}

fn follow(spec: &mut Spec, id: usize, tree: &[Txn]) -> Result<(), Violations> {
    spec.start_broadcast(id, Some(0), Epoch(1), &tree.to_vec())
}

fn names(outcome: Result<(), Violations>) -> Vec<&'static str> {
    outcome.expect_err("a violation").0
}

#[test]
fn two_leaders_of_an_epoch_violate_leadership() {
    let again = |spec: &mut Spec| names(spec.start_synchronization(1, Epoch(1)));
    assert_eq!(again(&mut leading()), ["Leadership1"]);
    let mut spec = leading();
    spec.end_role(0);
    assert_eq!(again(&mut spec), ["Leadership2"]);
    assert_eq!(leading().start_synchronization(1, Epoch(2)), Ok(()));
}

#[test]
fn a_transaction_that_was_never_proposed_violates_integrity() {
    let violated = names(follow(&mut leading(), 1, &[txn(1, 1, 9)]));
    assert_eq!(violated, ["Integrity"]);
}

#[test]
fn different_histories_violate_agreement_and_prefix_consistency() {
    let mut spec = with_another_primary(&[txn(1, 1, 1)]);
    let violated = names(follow(&mut spec, 2, &[txn(2, 1, 4)]));
    assert_eq!(violated, ["PrefixConsistency", "Agreement"]);
}

#[test]
fn a_different_order_violates_total_order() {
    let mut spec = with_another_primary(&[txn(1, 1, 1), txn(2, 1, 4)]);
    let violated = names(follow(&mut spec, 2, &[txn(2, 1, 4), txn(1, 1, 1)]));
    let expected = ["PrefixConsistency", "TotalOrder", "GlobalPrimaryOrder"];
    assert_eq!(violated, expected);
}

#[test]
fn a_gap_in_a_primarys_proposals_violates_local_primary_order() {
    let violated = names(follow(&mut leading(), 1, &[txn(1, 2, 2)]));
    assert_eq!(violated, ["LocalPrimaryOrder"]);
    let mut spec = leading();
    follow(&mut spec, 1, &[txn(1, 1, 1)]).expect("a valid history");
    assert_eq!(names(spec.commit(1, txn(1, 3, 3))), ["LocalPrimaryOrder"]);
}

#[test]
fn an_older_epoch_after_a_newer_one_violates_global_primary_order() {
    let mut spec = with_another_primary(&[txn(2, 1, 4)]);
    assert_eq!(names(spec.commit(1, txn(1, 1, 1))), ["GlobalPrimaryOrder"]);
}

#[test]
fn a_primary_that_lacks_a_transaction_of_its_follower_violates_primary_integrity() {
    let mut spec = Spec::new(2);
    spec.propose(1, txn(1, 1, 1)).expect("a proposal");
    spec.start_synchronization(0, Epoch(2)).expect("a leader");
    let empty = spec.start_broadcast(0, None, Epoch(2), &Tree::new());
    empty.expect("an empty history");
    let violated = spec.start_broadcast(1, Some(0), Epoch(2), &vec![txn(1, 1, 1)]);
    assert_eq!(names(violated), ["PrimaryIntegrity"]);
}

#[test]
fn an_illegal_step_violates_should_not_be_triggered() {
    let violations = leading().trigger(IllegalStep::AckInconsistent);
    assert_eq!(violations.0, ["ShouldNotBeTriggered"]);
}

#[test]
fn histories_committed_before_a_crash_still_count() {
    let mut spec = with_another_primary(&[txn(1, 1, 1)]);
    spec.restart(1);
    let violated = names(follow(&mut spec, 2, &[txn(2, 1, 4)]));
    assert_eq!(violated, [PREFIX_CONSISTENCY_OVER_TIME]);
}

/// Runs a random trace with a few illegal steps until the first violation. Returns what the
/// incremental check and a full evaluation find.
fn random_trace(seed: u64) -> (Option<Violations>, Vec<&'static str>) {
    let mut random = Random::new(seed);
    let mut spec = Spec::new(3);
    let mut value = 0;
    let mut history = Tree::new();
    for _ in 0..random.between(4, 30) {
        let id = random.below(3);
        let is_illegal = random.chance(4);
        let outcome = match random.below(4) {
            0 => {
                value += 1;
                let zxid = match history.last() {
                    Some(last) if random.chance(80) => last.zxid.next(),
                    last => Zxid::new(last.map_or(Epoch(1), |last| last.zxid.epoch().next()), 1),
                };
                let txn = Txn { zxid, value };
                history.push(txn);
                spec.propose(0, txn)
            }
            1 => {
                let len = random.below(history.len() + 1);
                let mut tree = history[..len].to_vec();
                if is_illegal && len > 1 {
                    let index = random.below(len);
                    match random.below(3) {
                        0 => tree.swap(index, len - 1),
                        1 => drop(tree.remove(index)),
                        _ => tree[index].value = 99,
                    }
                }
                let leader = (id > 0).then_some(0);
                spec.start_broadcast(id, leader, Epoch(9), &tree)
            }
            2 => {
                let next = spec.servers[id].committed.len() + usize::from(is_illegal);
                let txn = history.get(next);
                txn.map_or(Ok(()), |txn| spec.commit(id, *txn))
            }
            _ => {
                if is_illegal {
                    spec.restart(id);
                } else {
                    spec.end_role(id);
                }
                Ok(())
            }
        };
        let all = spec.violations();
        if outcome.is_err() || !all.is_empty() {
            return (outcome.err(), all);
        }
    }
    (None, Vec::new())
}

#[test]
fn incremental_checks_find_what_a_full_evaluation_finds() {
    let (mut with_violation, mut without) = (0, 0);
    for seed in 0..20_000 {
        let (incremental, full) = random_trace(seed);
        match &incremental {
            None => {
                assert_eq!(full, [""; 0], "seed {seed}: not found incrementally");
                without += 1;
            }
            Some(Violations(names)) if *names == [PREFIX_CONSISTENCY_OVER_TIME] => {}
            Some(Violations(names)) => {
                assert!(!full.is_empty(), "seed {seed}: {names:?} is wrong");
                assert!(names.iter().all(|name| full.contains(name)), "seed {seed}");
                with_violation += 1;
            }
        }
    }
    assert!(with_violation > 1000 && without > 1000);
}
