//! `history` reads a long history from its newest end, and gives the same answers as from its start.

use crate::tools::undo::{advised, assert_has, connect, script, start_with, succeed, zk, zk_json};
use harness::wire::{code, create_mode, op};
use harness::{Client, Encoder, Ensemble};
use serde_json::Value;

/// More than a member sends without being asked for more.
const MANY: usize = 12_000;

/// Sends `count` operations in multis. `write` appends each one.
fn send_all(client: &mut Client, count: usize, write: impl Fn(&mut Encoder, usize)) {
    for first in (0..count).step_by(300) {
        let mut multi = Encoder::default();
        (first..count.min(first + 300)).for_each(|number| write(&mut multi, number));
        assert_eq!(client.ask(op::MULTI, &multi.multi_end().0).unwrap().error, code::OK);
    }
}

fn fill(client: &mut Client, parent: &str) {
    send_all(client, MANY, |multi, number| {
        let path = format!("{parent}/n{number}");
        multi
            .multi_header(op::CREATE)
            .string(&path)
            .string("old")
            .open_acl()
            .int(create_mode::PERSISTENT);
    });
}

/// The changes, and the number of those that were read.
fn history(ensemble: &Ensemble, options: &str) -> (Vec<Value>, usize) {
    let mut lines = zk_json(ensemble, &format!("history {options}"));
    let read = lines.pop().unwrap()["summary"]["changes"].as_u64().unwrap();
    (lines, read as usize)
}

#[test]
fn the_newest_changes_have_their_earlier_values_from_a_snapshot_and_from_the_log() {
    let mut ensemble = start_with("S", "");
    script(&ensemble, "create -p /a/in-snapshot first; create /a/in-log first; create /a/many");
    let snapshot = ensemble.members[0].admin_request("GET", "/commands/snapshot?streaming=false");
    snapshot.authorization("digest super:change-me").fetch().unwrap();
    script(&ensemble, "set /a/in-log second");
    fill(&mut connect(&ensemble.members[0]), "/a/many");
    ensemble.members[0].stop().unwrap();
    ensemble.start_all().unwrap();
    script(
        &ensemble,
        "set /a/in-snapshot last; delete /a/in-log; setAcl /a/many/n7 world:anyone:r",
    );

    let ((newest, read), (all, total)) =
        (history(&ensemble, "/a --limit 3"), history(&ensemble, "/a --limit 0"));
    assert_eq!(newest, all[total - 3..]);
    let earlier =
        Vec::from_iter(newest.iter().map(|change| change["before"]["data"].as_str().unwrap()));
    assert_eq!(earlier, ["first", "second", "old"]);
    assert!(read < MANY && total > MANY, "{read} of {total}");

    let until = all[total - 4]["zxid"].as_str().unwrap();
    assert_eq!(
        history(&ensemble, &format!("/a --limit 11000 --until {until}")).0,
        all[total - 11_003..total - 3]
    );
}

#[test]
fn a_deletion_that_is_longer_than_the_newest_changes_is_undone_whole() {
    let ensemble = start_with("S", "");
    script(&ensemble, "create -p /a/many");
    let mut client = connect(&ensemble.members[0]);
    fill(&mut client, "/a/many");
    send_all(&mut client, MANY, |multi, number| {
        multi.multi_header(op::DELETE).string(&format!("/a/many/n{number}")).int(-1);
    });
    succeed(&mut advised(&zk(&ensemble, "history /a --limit 1"), "Likely accidents"));
    assert_eq!(script(&ensemble, "getAllChildrenNumber /a/many").trim(), MANY.to_string());
}

#[test]
fn a_busy_ancestor_hides_no_deletion() {
    let ensemble = start_with("S", "");
    script(&ensemble, "create -p /a/x; delete /a/x");
    send_all(&mut connect(&ensemble.members[0]), MANY, |multi, _| {
        multi.multi_header(op::SET_DATA).string("/a").string("busy").int(-1);
    });
    assert_has(&zk(&ensemble, "history /a/x"), "deleted /a/x");
}

#[test]
fn an_application_that_keeps_deleting_its_oldest_nodes_does_not_make_the_period_grow() {
    let ensemble = start_with("S", "");
    script(&ensemble, "create -p /a/parts");
    let mut client = connect(&ensemble.members[0]);
    fill(&mut client, "/a/parts");
    send_all(&mut client, MANY, |multi, number| {
        multi.multi_header(op::DELETE).string(&format!("/a/parts/n{number}")).int(-1);
        let path = format!("/a/parts/m{number}");
        multi
            .multi_header(op::CREATE)
            .string(&path)
            .string("")
            .open_acl()
            .int(create_mode::PERSISTENT);
    });
    let (_, read) = history(&ensemble, "/a --limit 1");
    assert!(read < MANY, "{read}");
}

#[test]
fn an_overwrite_whose_predecessor_was_not_read_may_be_a_repair() {
    let ensemble = start_with("S", "");
    script(&ensemble, "create -p /a/config good; create /a/many; set /a/config bad");
    fill(&mut connect(&ensemble.members[0]), "/a/many");
    script(&ensemble, "set /a/config good");
    assert_has(&zk(&ensemble, "history /a --limit 1"), "changed /a/config (perhaps a repair");
}

#[test]
fn the_end_of_a_session_is_marked_in_each_of_its_transactions() {
    let ensemble = start_with("S", "");
    let mut client = connect(&ensemble.members[0]);
    send_all(&mut client, 600, |multi, number| {
        let path = format!("/n{number}");
        multi.multi_header(op::CREATE).string(&path).string("").open_acl();
        multi.int(create_mode::EPHEMERAL);
    });
    client.ask(op::CLOSE_SESSION, &[]).unwrap();
    let (changes, _) = history(&ensemble, "/ --limit 0");
    let marks = Vec::from_iter(changes.iter().map(|change| change["endsSession"] == true));
    assert_eq!(marks, [[false; 600], [true; 600]].concat());
}
