//! A follower gets random pipelines with Keeper's extensions. A twin gets the [`plain`] operations that
//! they stand for, one by one. Replies, events and trees must be equal. `TWIN_SEED` repeats one seed.

mod generate;
mod plain;
mod session;

use harness::keeper::{self, CHECK_STAT, CREATE_IF_NOT_EXISTS, FILTERED_LIST, LIST_WITH_DATA};
use harness::random::Rng;
use harness::wire::code::{
    BAD_ARGUMENTS, BAD_VERSION, NO_AUTH, NO_CHILDREN_FOR_EPHEMERALS, NO_NODE, NODE_EXISTS, OK,
    RUNTIME_INCONSISTENCY,
};
use harness::wire::op;
use harness::{Ensemble, PATIENCE, Programs, wait_until};
use session::{Session, Side};
use std::collections::BTreeSet;

const SEEDS: u64 = 3;
const PIPELINES: usize = 400;
/// No timer may change a tree or end a connection.
const CONFIG: &str = "znode.container.checkIntervalMs=100000000\nmaxSessionTimeout=600000\n\
    syncLimit=240\nleaderTimeoutMs=120000\n";

/// The type of a request, the type of one of its operations, and that operation's error code.
/// [`NODE_EXISTS`] stands for a success without a change.
type Outcomes = BTreeSet<(i32, i32, i32)>;

/// Returns the number of watch events.
fn compare(seed: u64, outcomes: &mut Outcomes) -> usize {
    let programs = Programs::ours(env!("CARGO_BIN_EXE_zabra"));
    let [ensemble, standalone] =
        ["SSS", "S"].map(|layout| Ensemble::start(&programs, layout, CONFIG).unwrap());
    let follower = &ensemble.members[ensemble.followers()[0]];
    let [mut tested, mut twin] = [follower, &standalone.members[0]].map(Side::connect);
    let is_announced = || keeper::announces_writes(&mut tested.user.client).unwrap();
    wait_until("the writing flags", PATIENCE, is_announced).unwrap();
    let (mut rng, mut events) = (Rng::with_seed(seed), 0);
    for number in 0..PIPELINES {
        // The same requests, except for the zxids, times and session ids in their stats.
        let own_seed = rng.u64(..);
        let [requests, twin_requests] =
            [&mut tested, &mut twin].map(|side| generate::pipeline(own_seed, &mut side.owner));
        let context = format!("seed {seed}, pipeline {number}: {requests:?}");
        requests.iter().for_each(|request| tested.user.send(request));
        for request in &twin_requests {
            let found = tested.user.receive(request);
            let expected = plain::execute(&mut twin, request, outcomes);
            assert_eq!(
                tested.normalize(found),
                twin.normalize(expected),
                "{request:?} of {context}"
            );
        }
        let [found, expected] = [&mut tested.user, &mut twin.user].map(Session::take_events);
        assert_eq!(found, expected, "the events of {context}");
        events += found.len();
        assert_eq!(tested.read_tree(), twin.read_tree(), "the trees after {context}");
    }
    for side in [&mut tested, &mut twin] {
        side.user.client.close().unwrap();
    }
    for member in &ensemble.members {
        tested.owner = Side::connect(member).owner;
        assert_eq!(tested.read_tree(), twin.read_tree(), "seed {seed}: the last tree of {member}");
        assert_eq!(member.metric("zk_digest_mismatches_count"), Ok(0), "seed {seed}");
    }
    events
}

#[test]
fn each_extension_has_the_effect_of_the_plain_operations_that_it_stands_for() {
    let mut outcomes = Outcomes::new();
    if let Ok(seed) = std::env::var("TWIN_SEED") {
        compare(seed.parse().unwrap(), &mut outcomes);
        return;
    }
    let events: usize = (0..SEEDS).map(|seed| compare(seed, &mut outcomes)).sum();
    assert!(events > 100, "{events} events");

    let mut expected = Outcomes::new();
    let mut expect = |multi, op, errors: &[i32]| {
        for error in errors.iter().chain(&[OK, NO_NODE, NO_AUTH]) {
            expected.extend([(op, op, *error), (multi, op, *error)]);
        }
    };
    expect(
        op::MULTI,
        CREATE_IF_NOT_EXISTS,
        &[NODE_EXISTS, NO_CHILDREN_FOR_EPHEMERALS, BAD_ARGUMENTS],
    );
    expect(op::MULTI, CHECK_STAT, &[BAD_VERSION]);
    for op in generate::READS.into_iter().chain([FILTERED_LIST, LIST_WITH_DATA]) {
        expect(op::MULTI_READ, op, &[]);
    }
    expected.extend(
        [CREATE_IF_NOT_EXISTS, CHECK_STAT].map(|op| (op::MULTI, op, RUNTIME_INCONSISTENCY)),
    );
    assert_eq!(&expected - &outcomes, Outcomes::new(), "these outcomes never occurred");
}
