//! Two of three disks are lost. The operator reports the loss and recovers the quorum only with
//! consent.

use crate::ensemble::{NAME, READY_TIMEOUT};
use crate::kube::degraded;
use crate::suite::Suite;
use crate::wait::{ensure, wait_until};
use crate::writer::verify;
use harness::Outcome;

const CONSENT: &str = "zookeeper.ensemble.dev/recover-quorum";

pub(super) fn run(suite: &mut Suite) -> Outcome {
    let before = suite.ensemble()?;
    suite.end_idle_period();
    let writer = suite.start_writer(&before, "recovery", 100)?;
    // The writer stops before the disks are lost, so the remaining member has all writes.
    let journal = writer.journal.clone();
    suite.stop_and_verify(writer, &before)?;
    let kube = &suite.kube;
    let claims = ["data-demo-0", "data-demo-1"];
    kube.run(&[&["delete", "pvc", "--wait=false"][..], &claims].concat())?;
    // With a longer grace period, the second member would wait with its shutdown until the first one
    // has copied the data from the others. Machines that fail do not wait either.
    let delete = ["delete", "pod", "--grace-period=1", "--wait=false"];
    kube.run(&[&delete[..], &["demo-0", "demo-1"]].concat())?;
    let message = wait_until("the loss is reported", READY_TIMEOUT, || {
        degraded(&kube.get(&["zk", NAME])?, "QuorumLost", &[CONSENT])
    })?;
    note!("  {message}");
    // The message ends with the annotation that gives the consent.
    let consent = message.split(' ').next_back().unwrap_or_default();
    kube.run(&["annotate", "zk", NAME, consent])?;
    let after = suite.wait_until_ready(NAME)?;
    ensure(after.member("demo-2")?.uid == before.member("demo-2")?.uid, || {
        "the remaining member was restarted".to_owned()
    })?;
    verify(&suite.environment, &journal, &after.members, None)?;
    // The consent is valid for this loss only: members with empty disks may no longer vote.
    let config = kube.get(&["configmap", &format!("{NAME}-config")])?;
    ensure(config["data"]["bootstrap"] == "false\n", || {
        format!("members with empty disks may vote: {config}")
    })?;
    kube.run(&["annotate", "zk", NAME, &format!("{CONSENT}-")]).map(drop)
}
