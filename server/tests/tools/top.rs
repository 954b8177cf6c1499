//! `top`, and the way from a misbehaving client to its name.

use crate::tools::limits::{ask, create_all, log_in, read, write};
use crate::tools::terminal::Terminal;
use crate::tools::{run, start, tool};
use harness::wire::{code, op};
use harness::{Client, Ensemble, PATIENCE, request, wait_until};
use serde_json::Value;
use std::io::{BufRead as _, BufReader, Write as _};
use std::process::Stdio;
use std::sync::mpsc::{self, Receiver, TryRecvError};
use std::thread;
use std::time::{Duration, Instant};

fn json_view(ensemble: &Ensemble, exit: i32) -> Value {
    let (code, out, error) =
        run(tool("top", ensemble).args(["--once", "--output=json", "--window=hour"]));
    assert_eq!(code, exit, "{error}");
    assert!(!out.contains('\u{9b}'), "{out}");
    serde_json::from_str(&out).unwrap()
}

fn first_row<'a>(screen: &'a str, heading: &str) -> &'a str {
    let mut rows = screen.lines().skip_while(|line| !line.starts_with(heading));
    rows.nth(1).unwrap_or_default()
}

/// Reads as fast as possible until `stop` is closed. No read may fail. Returns their rate.
pub(super) fn flood(mut client: Client, stop: &Receiver<()>) -> f64 {
    let body = read("/jobs/queue", false);
    let frames: Vec<_> = (0..1000).flat_map(|xid| request(xid, op::GET_CHILDREN, &body)).collect();
    let (started, mut count) = (Instant::now(), 0);
    while stop.try_recv() == Err(TryRecvError::Empty) {
        if count % 1000 == 0 {
            client.stream.write_all(&frames).unwrap();
        }
        let reply = client.receive().unwrap();
        assert_eq!((reply.xid, reply.error), (count % 1000, code::OK));
        count += 1;
    }
    // A limit starts with the tokens of one second.
    f64::from(count) / (started.elapsed().as_secs_f64() + 1.0)
}

/// Lets the clients work in turn, each at least once, until `stop` is closed. No request may fail.
fn work(clients: &mut [Client], stop: &Receiver<()>) {
    let mut turn = 0;
    while turn < clients.len() || stop.try_recv() == Err(TryRecvError::Empty) {
        let client = &mut clients[turn % clients.len()];
        assert_eq!(ask(client, op::GET_DATA, &read("/jobs", true)), code::OK);
        if turn % 4 == 0 {
            assert_eq!(ask(client, op::SET_DATA, &write("/status")), code::OK);
        }
        turn += 1;
        thread::sleep(Duration::from_millis(5));
    }
}

/// Runs 500 clients, of which one floods, until the tools name it. Returns the result of [`flood`].
fn name_one_among_500(limit: &str, inspect: impl FnOnce(&mut Terminal)) -> f64 {
    let ensemble = start("SSS", limit);
    let connect =
        |number: usize| log_in(&ensemble.members[number % 3], ["batch", "web"][number % 2]);
    let mut culprit = connect(0);
    let mut others: Vec<_> = thread::scope(|scope| {
        let logins = Vec::from_iter((1..500).map(|number| scope.spawn(move || connect(number))));
        logins.into_iter().map(|login| login.join().unwrap()).collect()
    });
    create_all(&mut culprit, &["/jobs", "/jobs/queue", "/status"]);
    // After a write of its own, each member has these nodes.
    for client in &mut others[..3] {
        assert_eq!(ask(client, op::SET_DATA, &write("/status")), code::OK);
    }
    let session = format!("{:#x}", culprit.session.id);
    let name = format!("{} {session} digest:batch", culprit.stream.local_addr().unwrap());
    let mut top = Terminal::start(tool("top", &ensemble), 100, 30);
    top.wait_for("leader");
    thread::scope(|scope| {
        let ((flooding, stop_flood), (working, stop_work)) = (mpsc::channel(), mpsc::channel());
        let started = Instant::now();
        let rates = scope.spawn(move || flood(culprit, &stop_flood));
        let worker = scope.spawn(move || work(&mut others, &stop_work));
        top.wait_until(&name, |screen| {
            first_row(screen, "CLIENT").starts_with(&name)
                // Under the limit, its operation is no longer the most frequent one.
&& (!limit.is_empty() || first_row(screen, "OPERATION").starts_with("getChildren"))
        });
        println!("top named the client after {:.1?}", started.elapsed());
        let names_it = || run(&mut tool("doctor", &ensemble)).1.contains(&session);
        wait_until("doctor's finding", PATIENCE, names_it).unwrap();
        println!("doctor named the client after {:.1?}", started.elapsed());
        inspect(&mut top);
        drop(working);
        worker.join().unwrap();
        drop(flooding);
        rates.join().unwrap()
    })
}

#[test]
fn one_misbehaving_client_among_500_is_named_and_a_limit_holds_back_only_that_client() {
    name_one_among_500("", |_| {});

    let limit = "limit.each.perSession=true\nlimit.each.requestsPerSecond=20";
    let answered = name_one_among_500(limit, |top| {
        top.wait_until("delays and latencies", |screen| {
            let limited = first_row(screen, "CLIENT").split_whitespace().last();
            // Only the leader's lag has no value.
            let is_complete = screen.matches(" - ").count() == 1;
            limited != Some("0") && is_complete
        });
        top.record("top");
    });
    // A slow machine only lowers this rate.
    assert!(answered > 0.0 && answered <= 21.0, "{answered}");
}

#[test]
fn json_has_each_measure_for_clients_users_paths_and_operations() {
    let ensemble = start("S", "limit.a.path=/a\nlimit.a.children=1");
    let [mut alice, mut bob] =
        ["alice", "bob\u{9b}"].map(|user| log_in(&ensemble.members[0], user));
    create_all(&mut bob, &["/a", "/a/b"]);
    for watch in [true, false, false, false, false] {
        ask(&mut alice, op::GET_DATA, &read("/a/b", watch));
    }
    ask(&mut bob, op::SET_DATA, &write("/a/b"));
    bob.create("/a/c", b"", 0).unwrap();
    let view = json_view(&ensemble, 0);
    let seconds = 9.0 / view["total"]["requestsPerSecond"].as_f64().unwrap();
    let count = |list: &str, key: &str, measure: &str| {
        let mut rows = view[list].as_array().unwrap().iter();
        let rate = &rows.find(|row| row["key"] == key).unwrap()[format!("{measure}PerSecond")];
        rate.as_f64().unwrap() * seconds
    };
    for (list, key, measure, expected) in [
        ("users", "digest:alice", "requests", 5),
        ("users", "digest:alice", "watches", 1),
        ("users", "digest:bob\u{9b}", "limited", 1),
        ("paths", "/a", "requests", 9),
        ("paths", "/a/b", "requests", 7),
        ("operations", "getData", "bytes", 5 * (21 + 1092)),
        ("operations", "notification", "bytes", 36),
    ] {
        assert_eq!(count(list, key, measure).round(), f64::from(expected), "{key} {measure}");
        assert!(count(list, key, "timeMs") > 0.0);
    }
    assert_eq!(view["clients"][0]["key"]["session"], format!("{:#x}", alice.session.id));
    assert_eq!(view["members"][0]["role"], "standalone");
    assert!(view["members"][0]["diskFreeBytes"].as_u64() > Some(0));
}

#[test]
fn the_live_view_follows_keys_escapes_names_and_shows_a_member_that_hangs() {
    let ensemble = start("S", "");
    let server = &ensemble.members[0];
    let [mut large, mut frequent] = ["large", "\x1b[2Jfrequent"].map(|user| log_in(server, user));
    create_all(&mut large, &["/a"]);
    for _ in 0..2 {
        ask(&mut frequent, op::EXISTS, &read("/x/y", false));
    }
    let mut top = Terminal::start(tool("top", &ensemble), 80, 24);
    top.wait_for("last minute");
    top.send("w");
    top.wait_until("the frequent user in the last hour", |screen| {
        screen.contains("last hour")
            && first_row(screen, "USER").contains("[2Jfrequent")
            && first_row(screen, "PATH").starts_with("/x/y")
    });
    top.send("s");
    top.wait_until("the large user", |screen| first_row(screen, "USER").contains("large"));
    server.pause().unwrap();
    top.wait_for("has not answered for");
    server.resume().unwrap();
    top.wait_for("standalone");
    top.send("q");
    assert!(top.wait_for_exit().success());
    assert_eq!(top.text(), "", "the former screen is restored");
}

#[test]
fn a_pipe_gets_plain_text_until_it_is_closed() {
    let ensemble = start("S", "");
    let mut top = tool("top", &ensemble).stdout(Stdio::piped()).spawn().unwrap();
    let lines = BufReader::new(top.stdout.take().unwrap()).lines().map(Result::unwrap);
    assert_eq!(lines.filter(|line| line.starts_with("MEMBER")).take(2).count(), 2);
    assert!(top.wait().unwrap().success());
}

#[test]
fn members_that_are_down_are_listed_and_the_exit_code_tells_some_from_all() {
    let mut ensemble = start("SS", "");
    ensemble.members[0].kill();
    wait_until("both roles", PATIENCE, || {
        let members = json_view(&ensemble, 3)["members"].to_string();
        members.contains(r#""role":"unreachable""#) && members.contains(r#""role":"looking""#)
    })
    .unwrap();
    ensemble.members[1].kill();
    let (code, out, error) = run(tool("top", &ensemble).arg("--once"));
    assert_eq!((code, out.as_str()), (6, ""));
    assert!(error.contains("no member answers"), "{error}");
}
