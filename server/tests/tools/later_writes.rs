//! An undo brings back what an accident took, and touches nothing else.

use crate::tools::kubectl::Cluster;
use crate::tools::run;
use crate::tools::undo::{advised, assert_has, command, connect, delete, exit_with, last_change};
use crate::tools::undo::{create, log_in, script, set, start_with, succeed, zk, zk_json};
use harness::wire::{create_mode, op};
use harness::{Client, Connect, Encoder, Ensemble};
use serde_json::{Value, json};
use socket2::{Domain, Socket, Type};
use std::net::{SocketAddr, TcpStream};

const ACCIDENTS: &str = "Likely accidents";

fn application(ensemble: &Ensemble, name: &str) -> Client {
    let mut client = connect(&ensemble.members[0]);
    log_in(&mut client, name);
    client
}

/// A session of somebody who uses the superuser's login, but not these tools.
fn administrator(ensemble: &Ensemble, name: &str) -> Client {
    let mut client = application(ensemble, name);
    client.add_digest_auth("super:change-me").unwrap();
    client
}

fn suggestions(ensemble: &Ensemble, path: &str) -> Vec<String> {
    let summary = zk_json(ensemble, &format!("history {path}")).pop().unwrap();
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    let accidents = summary["summary"]["accidents"].as_array().unwrap().iter();
    accidents.map(|found| text(&found["operation"]) + " " + &text(&found["path"])).collect()
}

#[test]
fn a_moment_that_discards_later_writes_needs_a_second_consent() {
    let ensemble = start_with("S", "");
    script(&ensemble, "create -p /a/ids 1000; create /a/config good; create /a/same x");
    let restore = format!("restore --yes /a --at {}", last_change(&ensemble));
    let before = script(&ensemble, "export /a");
    let [mut broker, mut replica] = ["broker", "replica"].map(|name| application(&ensemble, name));
    set(&mut broker, "/a/ids", "2000");
    set(&mut broker, "/a/same", "x");
    broker.close().unwrap();
    create(&mut replica, "/a/state", "active");
    replica.ask(op::GET_DATA, &Encoder::default().string("/a/state").boolean(true).0).unwrap();
    // The person's own write hides no other.
    script(&ensemble, "set /a/config bad; set /a/ids 0");
    let after = script(&ensemble, "export /a");

    for restore in [restore.clone(), restore.replace("--yes", "--dry-run")] {
        let output = exit_with(1, &mut command(&ensemble, &restore));
        let listed = Vec::from_iter(output.lines().filter(|line| line.starts_with("discard")));
        assert_eq!(
            listed,
            [
                "discard /a/ids  written by digest:broker@127.0.0.1",
                "discard /a/state  written by digest:replica@127.0.0.1 (still connected); watched by digest:replica@127.0.0.1",
            ]
        );
        assert_eq!(script(&ensemble, "export /a"), after);
    }
    zk(&ensemble, &format!("{restore} --discard-later-writes"));
    assert_eq!(script(&ensemble, "export /a"), before);
}

#[test]
fn neither_another_person_nor_an_application_with_the_superusers_login_is_the_one_who_restores() {
    let ensemble = start_with("S", "");
    script(&ensemble, "create -p /a/1; create /a/2");
    let restore = format!("restore --yes /a --at {}", last_change(&ensemble));
    succeed(command(&ensemble, "shell set /a/1 hers").env("SUDO_USER", "jane"));
    let mut client = connect(&ensemble.members[0]);
    client.add_digest_auth("super:change-me").unwrap();
    set(&mut client, "/a/2", "its");

    let output = exit_with(1, command(&ensemble, &restore).env("SUDO_USER", "root"));
    assert_has(&output, "discard /a/1  written by jane as super\n");
    assert_has(&output, "discard /a/2  written by super@127.0.0.1");
    let output = exit_with(1, command(&ensemble, &restore).env("SUDO_USER", "jane"));
    assert_has(&output, "later writes to 1 node,");
}

#[test]
fn the_advice_brings_back_a_deletion_and_leaves_all_other_work() {
    let ensemble = start_with("S", "");
    script(&ensemble, "create -p /a/x/1; create /a/y old; create /a/ids 1; create -p /a/queue/job");
    let [mut job, mut other] = ["job", "other"].map(|name| application(&ensemble, name));
    delete(&mut job, "/a/x/1");
    // These are in the middle of the accident, and the accident then takes two of them.
    set(&mut job, "/a/ids", "2");
    set(&mut other, "/a/y", "new");
    create(&mut other, "/a/x/2", "late");
    for path in ["/a/x/2", "/a/x", "/a/y"] {
        delete(&mut job, path);
    }
    let history = zk(&ensemble, "history /a");
    create(&mut other, "/a/x", "");
    create(&mut other, "/a/x/3", "kept");
    delete(&mut other, "/a/queue/job");
    delete(&mut job, "/a/queue");

    let mut undo = advised(&history, ACCIDENTS);
    assert_has(&succeed(&mut undo), "To undo the accident");
    assert_eq!(script(&ensemble, "ls -R /a"), "/a\n/a/ids\n/a/x\n/a/x/1\n/a/x/2\n/a/x/3\n/a/y\n");
    assert_eq!(script(&ensemble, "get /a/ids; get /a/y; get /a/x/2"), "2\nnew\nlate\n");
    assert_eq!(zk_json(&ensemble, "shell get /a/y")[0]["stat"]["version"], 1);
    assert_has(&succeed(&mut undo), "nothing to restore");
}

#[test]
fn the_advice_for_an_overwrite_leaves_what_its_session_created_and_deleted() {
    let ensemble = start_with("S", "");
    script(&ensemble, "create -p /a/1 good; create /a/2 good; create /a/done; create /a/ids 1");
    let (mut job, mut other) = (administrator(&ensemble, "job"), application(&ensemble, "other"));
    set(&mut job, "/a/1", "bad");
    create(&mut job, "/a/new", "");
    delete(&mut job, "/a/done");
    set(&mut other, "/a/ids", "2");
    set(&mut job, "/a/2", "bad");
    succeed(&mut advised(&zk(&ensemble, "history /a"), "made 2 changes"));
    assert_eq!(
        script(&ensemble, "ls /a; get /a/1; get /a/2; get /a/ids"),
        "[1, 2, ids, new]\ngood\ngood\n2\n"
    );
}

#[test]
fn a_deletion_is_offered_before_an_earlier_edit_whose_undo_is_refused() {
    let ensemble = start_with("S", "");
    script(&ensemble, "create -p /t/x/metadata 1; create /t/x/columns c; create /t/y");
    script(&ensemble, "set /t/x/metadata 2");
    let before = script(&ensemble, "export /t");
    let mut client = application(&ensemble, "server");
    for path in ["/t/x/columns", "/t/x/metadata", "/t/x"] {
        delete(&mut client, path);
    }

    for path in ["/", "/t", "/t/x", "/t/x/metadata"] {
        let summary = zk_json(&ensemble, &format!("history {path}")).pop().unwrap();
        let first = &summary["summary"]["accidents"][0];
        assert_eq!(json!([first["operation"], first["path"]]), json!(["delete", "/t/x"]), "{path}");
    }
    let history = zk(&ensemble, "history /t/x/metadata");
    let refused = exit_with(1, &mut advised(&history, "changed /t/x/metadata"));
    assert_has(&refused, "discard /t/x  deleted by digest:server@");
    assert_eq!(script(&ensemble, "ls /t"), "[y]\n");
    succeed(&mut advised(&history, ACCIDENTS));
    assert_eq!(script(&ensemble, "export /t"), before);
}

#[test]
fn no_advice_winds_back_an_applications_counter_unless_a_person_overwrote_it() {
    let ensemble = start_with("S", "");
    script(&ensemble, "create -p /a/next-invoice 0");
    let offers = || zk_json(&ensemble, "history /a").pop().unwrap()["summary"]["accidents"].clone();
    let [mut first, mut restarted] = [(); 2].map(|()| application(&ensemble, "ledger"));
    ["1", "2", "3"].into_iter().for_each(|number| set(&mut first, "/a/next-invoice", number));
    set(&mut restarted, "/a/next-invoice", "4");
    assert_eq!(offers(), json!([]));

    script(&ensemble, "set /a/next-invoice 0");
    succeed(&mut advised(&zk(&ensemble, "history /a"), ACCIDENTS));
    assert_eq!(script(&ensemble, "get /a/next-invoice"), "4\n");
}

#[test]
fn an_applications_overwrite_needs_consent_although_the_command_names_it() {
    let ensemble = start_with("S", "");
    script(&ensemble, "create -p /kafka/producer-ids 1000");
    set(&mut application(&ensemble, "broker"), "/kafka/producer-ids", "2000");
    let history = zk(&ensemble, "history /kafka");
    let refused = exit_with(1, &mut advised(&history, ACCIDENTS));
    assert_has(&refused, "discard /kafka/producer-ids  written by digest:broker@");
    assert_eq!(script(&ensemble, "get /kafka/producer-ids"), "2000\n");
}

#[test]
fn a_queues_consumed_items_are_no_accident_but_the_deletion_of_the_queue_is_one() {
    let ensemble = start_with("S", "");
    script(&ensemble, "create /q; create -s /q/job- 1; create -s /q/job- 2; create -s /q/job- 3");
    let at = last_change(&ensemble);
    let [mut consumer, mut job] = ["consumer", "job"].map(|name| application(&ensemble, name));
    delete(&mut consumer, "/q/job-0000000000");
    assert_eq!(suggestions(&ensemble, "/q"), [""; 0]);
    for culprit in [String::new(), format!("--deleted-by {:#x}", consumer.session.id)] {
        let mut restore = command(&ensemble, &format!("restore --yes /q --at {at} {culprit}"));
        assert_has(&exit_with(1, &mut restore), "discard /q/job-0000000000  deleted by digest:");
    }

    for path in ["/q/job-0000000001", "/q/job-0000000002", "/q"] {
        delete(&mut job, path);
    }
    succeed(&mut advised(&zk(&ensemble, "history /"), ACCIDENTS));
    assert_eq!(script(&ensemble, "ls /q"), "[job-0000000001, job-0000000002]\n");
}

#[test]
fn the_deletion_of_an_old_subtree_is_offered_before_an_earlier_edit_beside_it() {
    let ensemble = start_with("S", "");
    script(&ensemble, "create -p /t/x/columns; create /t/config 1");
    script(&ensemble, "set /t/config 2");
    let mut client = application(&ensemble, "server");
    ["/t/temporary", "/t/temporary/1"].into_iter().for_each(|path| create(&mut client, path, ""));
    delete(&mut client, "/t/temporary/1");
    delete(&mut client, "/t/temporary");
    assert_eq!(suggestions(&ensemble, "/t")[0], "change /t/config");

    let mut client = application(&ensemble, "server");
    delete(&mut client, "/t/x/columns");
    delete(&mut client, "/t/x");
    assert_eq!(suggestions(&ensemble, "/t")[..2], ["delete /t/x", "change /t/config"]);
}

#[test]
fn a_node_that_an_undo_brought_back_is_still_its_applications_write() {
    let ensemble = start_with("S", "");
    script(&ensemble, "create /a");
    let restore = format!("restore --yes /a --at {}", last_change(&ensemble));
    create(&mut application(&ensemble, "solr"), "/a/state", "active");
    script(&ensemble, "deleteall /a");
    succeed(&mut advised(&zk(&ensemble, "history /a"), ACCIDENTS));
    let refused = exit_with(1, &mut command(&ensemble, &restore));
    assert_has(&refused, "discard /a/state  written by digest:solr@");
}

#[test]
fn a_resumed_undo_finishes_a_half_written_node_and_keeps_a_repair_by_hand() {
    let ensemble = start_with("S", "");
    script(&ensemble, "create -p /a/half good; create /a/repaired good");
    let before = script(&ensemble, "export /a/half");
    script(&ensemble, "set /a/half bad; setAcl /a/half world:anyone:r; set /a/repaired bad");
    let undo = |path: &str| {
        let summary = zk_json(&ensemble, &format!("history {path}")).pop().unwrap();
        format!("{} --resume 0x1:/a", summary["summary"]["accidents"][0]["undo"].as_str().unwrap())
    };
    let [half, repaired] = ["/a/half", "/a/repaired"].map(undo);
    script(&ensemble, "set /a/half good; set /a/repaired better");
    assert_has(&exit_with(1, &mut advised(&repaired, "")), "discard /a/repaired");
    succeed(&mut advised(&half, ""));
    assert_eq!(script(&ensemble, "export /a/half"), before);
}

#[test]
fn a_path_that_is_gone_was_deleted_whatever_people_deleted_before() {
    let ensemble = start_with("S", "");
    script(&ensemble, "create -p /x/obsolete; create /x/config; delete /x/obsolete");
    let mut client = application(&ensemble, "server");
    delete(&mut client, "/x/config");
    delete(&mut client, "/x");
    succeed(&mut advised(&zk(&ensemble, "history /x"), ACCIDENTS));
    assert_eq!(script(&ensemble, "ls /x"), "[config]\n");
}

#[test]
fn an_undo_does_not_overwrite_a_node_that_was_created_again() {
    let ensemble = start_with("S", "");
    script(&ensemble, "create -p /a/ids 1000; create /a/config good");
    let undo = zk_json(&ensemble, "shell deleteall /a")[0]["undo"].to_string();
    let undo = undo.trim_matches('"');
    let mut client = application(&ensemble, "broker");
    create(&mut client, "/a", "");
    create(&mut client, "/a/ids", "0");
    assert_has(&exit_with(1, &mut advised(undo, "")), "later writes to 1 node,");
    assert_eq!(script(&ensemble, "ls /a"), "[ids]\n");
    succeed(&mut advised(&format!("{undo} --discard-later-writes"), ""));
    assert_eq!(script(&ensemble, "get /a/ids; get /a/config"), "1000\ngood\n");
}

#[test]
fn an_undo_brings_back_a_container_that_the_accident_emptied() {
    let ensemble = crate::tools::start(
        "S",
        &format!("{}\nznode.container.checkIntervalMs=50", crate::tools::SUPERUSER_CONFIG),
    );
    script(&ensemble, "create -c /box; create /box/1 x; delete /box/1");
    let is_gone = || script(&ensemble, "ls /") == "[zookeeper]\n";
    harness::wait_until("the container's end", harness::PATIENCE, is_gone).unwrap();
    succeed(&mut advised(&zk(&ensemble, "history /box"), ACCIDENTS));
    assert_eq!(script(&ensemble, "get /box/1"), "x\n");
}

#[test]
fn what_the_deleting_session_wrote_too_needs_consent() {
    let ensemble = start_with("S", "");
    script(&ensemble, "create -p /a/again 1000; create /a/gone 1000");
    let at = last_change(&ensemble);
    let mut client = application(&ensemble, "broker");
    set(&mut client, "/a/gone", "2000");
    delete(&mut client, "/a/gone");
    delete(&mut client, "/a/again");
    create(&mut client, "/a/again", "2000");
    let culprit = format!("--deleted-by {:#x}", client.session.id);
    let restore = |options| command(&ensemble, &format!("restore --yes --at {at} {options}"));
    assert_has(&exit_with(1, &mut restore("/a/gone".to_owned())), "discard /a/gone");
    assert_has(&exit_with(1, &mut restore(format!("/a {culprit}"))), "discard /a/again");
    succeed(&mut restore(format!("/a/gone {culprit}")));
    assert_eq!(script(&ensemble, "get /a/gone; get /a/again"), "2000\n2000\n");
}

#[test]
fn overwrites_by_several_sessions_are_undone_the_latest_first() {
    let ensemble = start_with("S", "");
    script(&ensemble, "create /a good");
    let [mut first, mut second] = ["first", "second"].map(|name| administrator(&ensemble, name));
    set(&mut first, "/a", "bad");
    set(&mut first, "/a", "worse");
    set(&mut second, "/a", "worst");
    let history = zk(&ensemble, "history /a");
    let accidents = history.split_once(ACCIDENTS).unwrap().1;
    let undo = |name| advised(accidents, name);
    exit_with(1, &mut undo("digest:first"));
    succeed(&mut undo("digest:second"));
    succeed(&mut undo("digest:first"));
    assert_eq!(script(&ensemble, "get /a"), "good\n");
}

#[test]
fn an_applications_later_write_of_the_accidents_value_needs_consent() {
    let ensemble = start_with("S", "");
    script(&ensemble, "create /a active; set /a down");
    let history = zk(&ensemble, "history /a");
    let mut client = application(&ensemble, "server");
    set(&mut client, "/a", "recovering");
    set(&mut client, "/a", "down");
    assert_has(&exit_with(1, &mut advised(&history, ACCIDENTS)), "discard /a ");
}

#[test]
fn parents_that_a_lock_has_created_again_do_not_stop_an_undo() {
    let ensemble = start_with("S", "");
    script(&ensemble, "create -p /a/locks; create /a/config good; deleteall /a");
    script(&ensemble, "create -c /a; create -c /a/locks");
    let mut client = application(&ensemble, "server");
    client.create("/a/locks/1", b"", create_mode::EPHEMERAL).unwrap();
    assert_has(
        &exit_with(3, &mut advised(&zk(&ensemble, "history /a"), ACCIDENTS)),
        "keep 2 nodes",
    );
    assert_eq!(script(&ensemble, "get /a/config"), "good\n");
}

#[test]
fn only_the_ephemeral_nodes_that_the_accident_took_are_reported() {
    let ensemble = start_with("S", "");
    script(&ensemble, "create -p /a/config");
    let [mut owner, mut job, mut other] =
        ["owner", "job", "other"].map(|name| application(&ensemble, name));
    owner.create("/a/lock", b"", create_mode::EPHEMERAL).unwrap();
    let at = last_change(&ensemble);
    delete(&mut job, "/a/config");
    delete(&mut other, "/a/lock");
    let undo = |client: &Client| {
        command(
            &ensemble,
            &format!("restore --yes /a --at {at} --deleted-by {:#x}", client.session.id),
        )
    };
    succeed(&mut undo(&job));
    assert_has(&exit_with(3, &mut undo(&other)), "omit    /a/lock  ephemeral, of digest:owner");
}

#[test]
fn a_session_that_has_taken_nothing_is_a_mistake() {
    let ensemble = start_with("S", "");
    script(&ensemble, "create /a");
    let at = last_change(&ensemble);
    script(&ensemble, "delete /a");
    for (options, code, reason) in [
        ("--deleted-by 0xff00000000000001", 4, "has lost nothing"),
        ("--deleted-by jane", 2, "not a session id"),
        ("--until latest", 2, "--deleted-by"),
    ] {
        let mut restore = command(&ensemble, &format!("restore --yes /a --at {at} {options}"));
        assert_has(&exit_with(code, &mut restore), reason);
    }
}

#[test]
fn history_names_the_pod_that_had_the_address_then() {
    let cluster = Cluster::start();
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
    socket.bind(&SocketAddr::from(([127, 0, 0, 9], 0)).into()).unwrap();
    socket.connect(&cluster.ensemble.members[0].client.into()).unwrap();
    let mut client = Client::open(TcpStream::from(socket), &Connect::default()).unwrap();
    create(&mut client, "/a", "");

    let time =
        |hours: i64| (jiff::Timestamp::now() + jiff::SignedDuration::from_hours(hours)).to_string();
    let pod = |name: &str, state| json!({"metadata": {"namespace": "jobs", "name": name}, "status": {"containerStatuses": [{"state": state}]}});
    let ended =
        |start, end| json!({"terminated": {"startedAt": time(start), "finishedAt": time(end)}});
    let mut pods = vec![
        pod("earlier", ended(-3, -2)),
        pod("later", json!({"running": {"startedAt": time(2)}})),
    ];
    let history = |pods: &[_]| {
        cluster.write("pods", json!({"items": pods}));
        run(&mut cluster.zk("history", "/a")).1
    };
    assert_has(&history(&pods), "anonymous@127.0.0.9  create");
    pods.push(pod("cleanup", ended(-1, 1)));
    assert_has(&history(&pods), "anonymous@127.0.0.9 (pod jobs/cleanup)  create");
    assert_has(&cluster.read("calls"), "status.podIP=127.0.0.9 ");
}

#[test]
fn consumed_items_need_consent_although_the_ensemble_has_removed_their_empty_container() {
    let config = format!("{}\nznode.container.checkIntervalMs=50", crate::tools::SUPERUSER_CONFIG);
    let ensemble = crate::tools::start("S", &config);
    script(&ensemble, "create -c /q; create -s /q/job- 1");
    let restore = format!("restore --yes /q --at {}", last_change(&ensemble));
    delete(&mut application(&ensemble, "consumer"), "/q/job-0000000000");
    let is_gone = || script(&ensemble, "ls /") == "[zookeeper]\n";
    harness::wait_until("the container's end", harness::PATIENCE, is_gone).unwrap();
    assert_has(&exit_with(1, &mut command(&ensemble, &restore)), "discard /q/job-0000000000");
}
