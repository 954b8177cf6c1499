//! `doctor` names the cause: what fills the memory, and why a member is slow.

use crate::tools::doctor::{connect, doctor, findings, name, start, start_on_own_machines};
use harness::wire::code;
use harness::{Ensemble, PATIENCE, wait_for};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

#[test]
fn a_leak_that_fills_the_memory_is_named_with_its_client() {
    let ensemble = start("S", "memoryLimitBytes=100000000\ncommitLogMaxBytes=1000000");
    let member = &ensemble.members[0];
    let [mut other, mut leaker] = [(); 2].map(|()| connect(member));
    for path in ["/apps", "/apps/shop", "/apps/jobs"] {
        other.create(path, b"", 0).unwrap();
    }
    other.create("/apps/shop/catalog", &vec![1; 400 << 10], 0).unwrap();
    assert_eq!(findings(&mut doctor(&ensemble), "large-nodes"), "");

    // No single node is large, and no parent has much data in its own children.
    leaker.add_digest_auth("worker:secret").unwrap();
    let is_refused = (0..2000).any(|job| {
        let mut create = |path: String, bytes| leaker.create(&path, &vec![1; bytes], 0).unwrap();
        create(format!("/apps/jobs/{job}"), 0) != code::OK
            || create(format!("/apps/jobs/{job}/result"), 200 << 10) != code::OK
    });
    assert!(is_refused);
    let overwrite = harness::Encoder::default().string("/apps/jobs/0").string("").int(-1).0.clone();
    assert_eq!(other.ask(harness::wire::op::SET_DATA, &overwrite).unwrap().error, code::OK);
    let found = findings(&mut doctor(&ensemble), "large-nodes");
    assert_eq!(found.lines().count(), 1, "{found}");
    assert!(found.contains(": /apps/jobs takes "), "{found}");
    assert!(found.contains("Newest write by digest:worker@127.0.0.1: /apps/jobs/"), "{found}");
}

/// Repeats `disturb` while a client writes, until `doctor` says `expected` of the last member.
fn wait_for_cause(ensemble: &Ensemble, expected: &str, disturb: impl Fn() + Sync) {
    let (slow, is_done) = (name(&ensemble.members[2]), AtomicBool::new(false));
    let mut client = connect(&ensemble.members[0]);
    let found = thread::scope(|scope| {
        scope.spawn(|| {
            while !is_done.load(Ordering::Relaxed) {
                disturb();
            }
        });
        scope.spawn(|| {
            while !is_done.load(Ordering::Relaxed) {
                client.create("/", b"", harness::wire::create_mode::PERSISTENT_SEQUENTIAL).unwrap();
                thread::sleep(Duration::from_millis(20));
            }
        });
        let found = wait_for(expected, PATIENCE, || {
            let found =
                ["fsync", "lag"].map(|check| findings(&mut doctor(ensemble), check)).concat();
            let is_blamed = found.contains(&format!("{slow} has a slow disk"));
            (is_blamed || found.contains(&format!("{slow} {expected}"))).then_some(found)
        });
        is_done.store(true, Ordering::Relaxed);
        found
    });
    let found = found.unwrap();
    assert!(found.contains(&format!("{slow} {expected}")), "{found}");
}

#[test]
fn the_disk_is_not_blamed_for_the_fsyncs_of_a_member_that_is_paused() {
    let ensemble = start_on_own_machines(&[("FSYNC_MS", "20")]);
    let member = &ensemble.members[2];
    wait_for_cause(&ensemble, "is paused again and again", || {
        member.pause().unwrap();
        thread::sleep(Duration::from_millis(400));
        member.resume().unwrap();
        thread::sleep(Duration::from_millis(50));
    });
}
