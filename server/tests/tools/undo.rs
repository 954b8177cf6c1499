//! `history`, `restore` and `get`.

use crate::tools::terminal::Terminal;
use crate::tools::{PROGRAM, SUPERUSER_CONFIG, run, start, tool};
use harness::http::Response;
use harness::keeper::{CREATE_IF_NOT_EXISTS, Operation};
use harness::wire::{ALL, code, create_mode, op};
use harness::{Client, Connect, Encoder, Ensemble, PATIENCE, Server, wait_for, wait_until};
use harness::{frame, read_frame};
use serde_json::{Value, json};
use std::fs;
use std::io::{Seek, Write};
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::UNIX_EPOCH;
use zk_archive::{Archive, Location};
use zk_os::now;
use zk_protocol::ids::WallMs;
use zk_protocol::moment::format_time;

pub(super) fn start_with(layout: &str, config: &str) -> Ensemble {
    let common = "extendedTypesEnabled=true\nznode.container.checkIntervalMs=3600000\ndiskCheckIntervalSeconds=0";
    start(layout, &format!("{SUPERUSER_CONFIG}\n{common}\n{config}"))
}

/// A tool and its arguments, as the superuser.
pub(super) fn command(ensemble: &Ensemble, line: &str) -> Command {
    let mut words = line.split_whitespace();
    let mut command = tool(words.next().unwrap(), ensemble);
    command.arg("--user=super").args(words).env("ZOOKEEPER_PASSWORD", "change-me");
    command
}

#[track_caller]
pub(super) fn zk(ensemble: &Ensemble, line: &str) -> String {
    succeed(&mut command(ensemble, line))
}

#[track_caller]
pub(super) fn zk_json(ensemble: &Ensemble, line: &str) -> Vec<Value> {
    let (code, output, errors) = run(command(ensemble, line).arg("--output=json"));
    assert_eq!(code, 0, "{errors}");
    output.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

/// Runs commands of the shell, separated by semicolons.
#[track_caller]
pub(super) fn script(ensemble: &Ensemble, commands: &str) -> String {
    let mut input = tempfile::tempfile().unwrap();
    input.write_all(commands.replace(';', "\n").as_bytes()).unwrap();
    input.rewind().unwrap();
    succeed(command(ensemble, "shell").stdin(input))
}

pub(super) fn last_change(ensemble: &Ensemble) -> String {
    zk_json(ensemble, "history / --limit=1")[0]["zxid"].as_str().unwrap().to_owned()
}

fn preceding(zxid: &str) -> String {
    format!("{:#x}", zk_commands::arguments::zxid(zxid).unwrap().0 - 1)
}

/// The first restore that follows `advice` in a tool's output, as a person would paste it.
#[track_caller]
pub(super) fn advised(output: &str, advice: &str) -> Command {
    let (_, rest) = output.split_once(advice).expect(output);
    let line = rest[rest.find(PROGRAM).expect(output)..].lines().next().unwrap();
    let mut command = Command::new("sh");
    command
        .args(["-c", &format!("{line} --yes --timeout=60")])
        .env("ZOOKEEPER_PASSWORD", "change-me");
    command
}

/// Standard output, followed by standard error.
#[track_caller]
pub(super) fn exit_with(expected: i32, command: &mut Command) -> String {
    let (code, output, errors) = run(command);
    assert_eq!(code, expected, "{output}{errors}");
    output + &errors
}

#[track_caller]
pub(super) fn succeed(command: &mut Command) -> String {
    exit_with(0, command)
}

#[track_caller]
pub(super) fn assert_has(output: &str, text: &str) {
    assert!(output.contains(text), "`{text}` is not in:\n{output}");
}

pub(super) fn connect(member: &Server) -> Client {
    Client::connect(member.client, &Connect { timeout_ms: 180_000, ..Connect::default() }).unwrap()
}

pub(super) fn create(client: &mut Client, path: &str, data: impl AsRef<[u8]>) {
    assert_eq!(client.create(path, data.as_ref(), create_mode::PERSISTENT).unwrap(), code::OK);
}

pub(super) fn set(client: &mut Client, path: &str, data: impl AsRef<[u8]>) {
    let request = Encoder::default().string(path).buffer(data.as_ref()).int(-1).0.clone();
    assert_eq!(client.ask(op::SET_DATA, &request).unwrap().error, code::OK);
}

pub(super) fn log_in(client: &mut Client, name: &str) {
    let mut body = Encoder::default();
    body.int(0).string("digest").string(&format!("{name}:pw"));
    client.ask(op::AUTH, &body.0).unwrap();
}

/// Runs both scripts. Returns the command that restores `/a` to its state between them.
fn make_mistake(ensemble: &Ensemble, good: &str, bad: &str) -> Command {
    script(ensemble, good);
    let moment = last_change(ensemble);
    script(ensemble, bad);
    command(ensemble, &format!("restore /a --at {moment}"))
}

/// Runs a script during the question, and returns the exit code.
fn confirm_after(ensemble: &Ensemble, restore: Command, meanwhile: &str) -> Option<i32> {
    let mut terminal = Terminal::start(restore, 200, 30);
    terminal.wait_for("[y/N]");
    script(ensemble, meanwhile);
    terminal.send("y\r");
    terminal.wait_for_exit().code()
}

fn get(member: &Server, page: &str, password: &str) -> Response {
    let credentials = format!("digest super:{password}");
    member.admin_request("GET", page).authorization(credentials.as_str()).send().unwrap()
}

fn take_snapshot(member: &Server) -> PathBuf {
    let response = get(member, "/commands/snapshot?streaming=false", "change-me");
    assert_eq!(response.status, 200, "{}", response.text());
    let zxid = response.header("last_zxid").and_then(|zxid| zxid.strip_prefix("0x"));
    member.dir.join(format!("data/version-2/snapshot.{}", zxid.unwrap()))
}

/// Leaves only a snapshot of the present.
fn delete_history(member: &Server) {
    let newest = take_snapshot(member);
    for entry in fs::read_dir(newest.parent().unwrap()).unwrap() {
        let path = entry.unwrap().path();
        if path.file_stem().unwrap() == "snapshot" && path != newest {
            fs::remove_file(path).unwrap();
        }
    }
}

#[test]
fn a_deleteall_is_found_and_undone_and_so_is_the_restore() {
    let ensemble = start_with("S", "");
    script(
        &ensemble,
        "create /app old digest:a:hash:ra; create -c /app/box; create /app/box/a ''; create /app-2",
    );
    take_snapshot(&ensemble.members[0]);
    script(
        &ensemble,
        "create -t 9000000 /app/ttl; set -b /app/ttl /0E=; setAcl /app-2 ip:10.0.0.1:r",
    );
    let before = script(&ensemble, "export /");
    script(
        &ensemble,
        "deleteall /app; create -p /new/a; set /app-2 x; setAcl /app-2 world:anyone:r; set / x",
    );
    script(&ensemble, "create -c /app; create /app/ttl; setquota -n 100 /app-2");
    let after = script(&ensemble, "export /");

    let history = zk(&ensemble, "history /");
    assert_has(&history, "deleted 4 nodes of /app");
    let (_, advice) = history.split_once(" /app --deleted-by ").unwrap();
    let (_, zxid) = advice.split_once(" --at ").unwrap();
    let restore = format!("restore --yes / --at {}", zxid.lines().next().unwrap());
    let dry_run = zk(&ensemble, &restore.replace("--yes", "--dry-run"));
    assert_has(&dry_run, "create 2 nodes, change 2 nodes, delete 2 nodes");
    assert_has(&exit_with(2, &mut command(&ensemble, &restore.replace("--yes", ""))), "add --yes");
    assert_eq!(script(&ensemble, "export /"), after);

    let restored = zk(&ensemble, &restore);
    assert_eq!(script(&ensemble, "export /"), before);
    assert_eq!(script(&ensemble, "ls /zookeeper/quota"), "[app-2]\n");
    for (path, kind) in [("/app", "persistent"), ("/app/box", "container"), ("/app/ttl", "ttl")] {
        assert_eq!(
            zk_json(&ensemble, &format!("history {path} --node-only --limit=1"))[0]["after"]["kind"],
            kind
        );
    }
    assert_has(&zk(&ensemble, &restore), "nothing to restore");
    succeed(&mut advised(&restored, "To undo it"));
    assert_eq!(script(&ensemble, "export /"), after);
}

#[test]
fn a_restore_into_the_middle_of_a_deleteall_fails_and_names_the_zxid_that_undoes_all_of_it() {
    let ensemble = start_with("S", "");
    script(&ensemble, "create /a; create /a/1; create /a/2 old; set /a/2 new");
    let overwrite = last_change(&ensemble);
    let before = script(&ensemble, "export /a");
    let deleted = zk_json(&ensemble, "shell deleteall /a");
    let changes = zk_json(&ensemble, "history /a --limit=3");
    let [first, second, last] =
        [0, 1, 2].map(|index: usize| changes[index]["zxid"].as_str().unwrap());
    let restore = |zxid: &str| command(&ensemble, &format!("restore --yes /a --at {zxid}"));

    // Both tools print the same option with the same zxid.
    let right = format!("--at {}", preceding(first));
    for undo in [&deleted[0]["undo"], &changes[3]["summary"]["accidents"][0]["undo"]] {
        assert!(undo.as_str().unwrap().ends_with(&right), "{undo} lacks {right}");
    }

    let advice = format!(" {right}\n");
    assert_has(&exit_with(4, &mut restore(last)), &advice);
    for zxid in [second, first] {
        let output = exit_with(3, &mut restore(zxid));
        assert_has(&output, "in the middle of a series of deletions in /a,");
        assert_has(&output, &advice);
    }
    let deleted_second = changes[1]["path"].as_str().unwrap();
    assert_eq!(script(&ensemble, "ls -R /a"), format!("/a\n{deleted_second}\n"));

    let output = succeed(&mut restore(&preceding(first)));
    assert!(!output.contains("a mistake too"), "{output}");
    assert_eq!(script(&ensemble, "export /a"), before);

    // The last good transaction often is an overwrite, so that is only a note.
    let output = succeed(&mut restore(&overwrite));
    assert_has(&output, &format!("note: transaction {overwrite} itself changed /a/2"));
    assert_has(&output, "see where the mistake began");
}

/// Deletes a node in the client's session. Returns the zxid of the deletion.
pub(super) fn delete(client: &mut Client, path: &str) -> String {
    let mut body = Encoder::default();
    body.string(path).int(-1);
    let reply = client.ask(op::DELETE, &body.0).unwrap();
    assert_eq!(reply.error, code::OK);
    format!("{:#x}", reply.zxid)
}

#[test]
fn a_split_series_is_noticed_across_a_snapshot_and_between_other_transactions() {
    let ensemble = start_with("S", "");
    script(&ensemble, "create /a; create /a/1; create /a/2; create /a/3");
    let before = script(&ensemble, "export /a");
    let mut client = connect(&ensemble.members[0]);
    delete(&mut client, "/a/1");
    take_snapshot(&ensemble.members[0]);
    script(&ensemble, "create /other");
    let between = last_change(&ensemble);
    delete(&mut client, "/a/2");
    let last = delete(&mut client, "/a/3");

    // The last row of `history` is the easiest one to copy, and it undoes nothing.
    let output = exit_with(3, &mut command(&ensemble, &format!("restore --yes /a --at {last}")));
    assert_has(&output, "at the end of a series of deletions in /a,");

    let output = zk(&ensemble, &format!("restore --yes /a --at {between}"));
    assert_has(&output, "note: that moment is in the middle of a series of deletions in /a,");
    succeed(&mut advised(&output, "undo the whole series"));
    assert_eq!(script(&ensemble, "export /a"), before);
}

#[test]
fn a_moment_between_two_clients_deletions_is_refused_and_its_advice_keeps_to_the_queue() {
    let ensemble = start_with("S", "");
    script(&ensemble, "create -p /a/queue/1; create /a/queue/2; create /a/queue/3");
    script(&ensemble, "create /a/config");
    let [mut consumer, mut person] = [(); 2].map(|()| connect(&ensemble.members[0]));
    delete(&mut consumer, "/a/queue/1");
    script(&ensemble, "create /a/order");
    let consumed = delete(&mut consumer, "/a/queue/2");
    let accident = delete(&mut person, "/a/config");
    delete(&mut consumer, "/a/queue/3");
    assert_eq!(preceding(&accident), consumed);

    let restore = format!("restore --yes /a --at {consumed}");
    let output = exit_with(1, &mut command(&ensemble, &restore));
    assert_has(&output, "discard /a/queue/3");
    succeed(&mut advised(&output, "undo the whole series"));
    assert_eq!(script(&ensemble, "ls /a; ls /a/queue"), "[order, queue]\n[1, 2, 3]\n");
}

#[test]
fn sequence_numbers_never_repeat_and_ancestors_return_with_their_lists() {
    let mut ensemble = start_with("S", "");
    script(
        &ensemble,
        "create /a x ip:10.0.0.1:r; create /a/other; create -p /a/b/queue; create /a/b/lock",
    );
    script(&ensemble, "create -s /a/b/queue/; create -s /a/b/queue/; delete /a/b/queue/0000000000");
    let moment = now();
    wait_until("a later time", PATIENCE, || now() > moment).unwrap();
    script(&ensemble, &"create -s /a/b/queue/; create -s -e /a/b/lock/;".repeat(3));
    script(&ensemble, "deleteall /a");
    let restored = zk(&ensemble, &format!("restore --yes /a/b --at {}", format_time(moment)));
    assert_eq!(ensemble.members[0].metric("zk_digest_mismatches_count"), Ok(0));
    ensemble.members[0].kill();
    ensemble.start_all().unwrap();
    assert_eq!(
        script(
            &ensemble,
            "ls /a; ls /a/b/lock; create -s /a/; create -s /a/b/queue/; create -s /a/b/lock/"
        ),
        "[b]\n[]\nCreated /a/0000000002\nCreated /a/b/queue/0000000005\nCreated /a/b/lock/0000000003\n"
    );
    assert_has(&script(&ensemble, "getAcl /a"), "ip:10.0.0.1:r");
    succeed(&mut advised(&restored, "To undo it"));
    assert_eq!(script(&ensemble, "ls /"), "[zookeeper]\n");
}

#[test]
fn live_ephemeral_nodes_stay_and_dead_ones_do_not_return() {
    let ensemble = start_with("S", "");
    let [mut dead, mut live] = [(); 2].map(|()| connect(&ensemble.members[0]));
    script(&ensemble, "create -p /a/taken/child");
    dead.create("/a/dead", b"", create_mode::EPHEMERAL).unwrap();
    let moment = last_change(&ensemble);
    dead.close().unwrap();
    script(&ensemble, "deleteall /a/taken; create -p /a/new/plain");
    for path in ["/a/taken", "/a/new/live"] {
        live.create(path, b"", create_mode::EPHEMERAL).unwrap();
    }
    let (code, output, errors) =
        run(&mut command(&ensemble, &format!("restore --yes /a --at {moment}")));
    assert_eq!(code, 3);
    assert_has(&output, "keep 3 nodes");
    assert_has(&output, "/a/dead: ephemeral, and not restored");
    assert_has(&errors, &format!("session {:#x} has the ephemeral node /a/taken", live.session.id));
    assert_eq!(script(&ensemble, "ls -R /a"), "/a\n/a/new\n/a/new/live\n/a/taken\n");
    assert_eq!(zk_json(&ensemble, "history /a/dead")[1]["operation"], "delete");
}

#[test]
fn a_terminal_is_asked_and_writes_during_the_question_are_not_overwritten() {
    let ensemble = start_with("S", "");
    script(&ensemble, "create /a old; create /a/set old; create /a/gone old; create /a/acl old");
    let before = script(&ensemble, "export /a");
    let restore = format!("restore /a --at {}", last_change(&ensemble));
    script(
        &ensemble,
        "set /a bad; set /a/set bad; delete /a/gone; create /a/new; delete /a/acl; create /a/acl old world:anyone:r",
    );
    let answer = |keys: &str, meanwhile: &str, code| {
        let mut terminal = Terminal::start(command(&ensemble, &restore), 200, 30);
        assert_has(&terminal.wait_for("[y/N]"), "change  /a  'bad' -> 'old'");
        script(&ensemble, meanwhile);
        terminal.send(keys);
        assert_eq!(terminal.wait_for_exit().code(), Some(code));
        terminal.text()
    };
    assert_has(&answer("\r", "", 1), "nothing was changed");
    // The last two nodes have the same versions as before.
    let screen = answer(
        "y\r",
        "set /a/set 1; create /a/gone 2; delete /a/new; create /a/new 3; delete /a/acl; create /a/acl",
        3,
    );
    assert_has(&screen, "skipped 4 nodes");
    assert_eq!(script(&ensemble, "get /a; get /a/set; get /a/gone; get /a/new"), "old\n1\n2\n3\n");
    succeed(&mut advised(&screen, "To try again"));
    assert_eq!(script(&ensemble, "export /a"), before);
}

#[test]
fn a_restore_can_be_finished_after_a_failure_and_one_undo_reverts_both_runs() {
    let ensemble = start_with("S", "jute.maxbuffer=2000\nenforceQuota=true");
    let creates: String = (0..40).map(|n| format!("create /a/{n} {n:0200};")).collect();
    script(&ensemble, &format!("create /a; {creates} set /a {0:01970}; set /a/1 {0:01970}", 1));
    let before = script(&ensemble, "export /a");
    let restore = format!("restore --yes /a --at {}", last_change(&ensemble));
    script(&ensemble, "deleteall /a; create /a; setquota -N 10 /a");
    let after = script(&ensemble, "export /a");
    let failed = exit_with(3, &mut command(&ensemble, &restore));
    assert_has(&failed, "quota");
    script(&ensemble, "stat /a/0; delquota /a");
    let finished = succeed(&mut advised(&failed, "To try again"));
    assert_eq!(script(&ensemble, "export /a"), before);
    succeed(&mut advised(&finished, "To undo it"));
    assert_eq!(script(&ensemble, "export /a"), after);
}

#[test]
fn history_names_the_clients_of_all_members_and_any_disk_can_restore() {
    let ensemble = start_with("SSS", "");
    let mut client = connect(&ensemble.members[2]);
    client.create("/a", b"one", create_mode::PERSISTENT).unwrap();
    log_in(&mut client, "bob\x1b");
    for (data, version) in [("refused", 7), ("two\x1b", 1)] {
        let mut multi = Encoder::default();
        multi.multi_header(op::SET_DATA).string("/a").string(data).int(-1);
        multi.multi_header(op::CHECK).string("/a").int(version).multi_end();
        client.ask(op::MULTI, &multi.0).unwrap();
    }
    client.create("/a/child", b"", create_mode::PERSISTENT).unwrap();
    let lines = zk_json(&ensemble, "history /a --node-only");
    let summary = |line: &Value| {
        json!([line["client"]["identities"], line["before"]["data"], line["after"]["data"]])
    };
    assert_eq!(
        Value::from_iter(lines[..lines.len() - 1].iter().map(summary)),
        json!([[[], null, "one"], [["digest:bob\x1b"], "one", "two\x1b"]])
    );
    assert_eq!(lines[1]["client"]["session"], format!("{:#x}", client.session.id));
    let created = lines[0]["zxid"].as_str().unwrap();
    let text = zk(&ensemble, &format!("history /a --node-only --since {created}"));
    assert_has(&text, r"digest:bob\u{1b}@127.0.0.1  setData    /a  'one' -> 'two\u{1b}'");
    assert!(!text.contains("create"), "{text}");

    script(&ensemble, "deleteall /a");
    delete_history(&ensemble.members[0]);
    zk(&ensemble, &format!("restore --yes /a --at {created} --discard-later-writes"));
    assert_eq!(script(&ensemble, "get /a; create -s /a/"), "one\nCreated /a/0000000001\n");
}

#[test]
fn the_archive_has_the_changes_and_clients_that_the_disk_lacks() {
    let dir = harness::scratch().unwrap();
    let url = format!("file://{}", dir.path().display());
    let ensemble = start_with("S", &format!("archive.url={url}\narchive.intervalMs=100"));
    let (member, location) = (&ensemble.members[0], Location { url, ..Location::default() });
    let mut client = connect(member);
    let has_begun = || {
        let page = member.admin_page("/member").unwrap().text();
        page.contains(r#""restorable":{"#)
    };
    wait_until("the first snapshot", PATIENCE, has_begun).unwrap();
    client.create("/a", b"old", create_mode::PERSISTENT).unwrap();
    let moment = last_change(&ensemble);
    let deleted = client.ask(op::DELETE, &Encoder::default().string("/a").int(-1).0).unwrap();
    let is_archived = || {
        let archive = Archive::open(&location).unwrap();
        let (_, mut files) = archive.read_sessions(now(), now()).unwrap();
        let has_client = files.any(|file| file.unwrap().1.ends_with(b"\n"));
        has_client && archive.catalog().highest_zxid().0 >= deleted.zxid
    };
    wait_until("the uploads", PATIENCE, is_archived).unwrap();
    let archive = Archive::open(&location).unwrap();
    for time in [0, i64::MAX].map(WallMs) {
        assert_eq!(archive.read_sessions(time, time).unwrap().0, 0);
    }
    delete_history(member);
    fs::remove_dir_all(member.dir.join("data/sessions")).unwrap();
    assert_has(&zk(&ensemble, "history /a"), "'old'");
    assert_has(&zk(&ensemble, "history /"), "The archive reaches back");
    assert_has(&run(&mut command(&ensemble, "history /a --since 1h")).1, "'old'");
    let history = zk(&ensemble, &format!("history /a --since {moment}"));
    assert_has(&history, "anonymous@127.0.0.1");
    succeed(&mut advised(&history, "Likely accidents"));
    assert_eq!(script(&ensemble, "get /a"), "old\n");
}

#[test]
fn a_damaged_snapshot_is_replaced_by_an_older_one() {
    let ensemble = start_with("S", "");
    script(&ensemble, "create /a-node");
    let snapshot = take_snapshot(&ensemble.members[0]);
    let mut bytes = fs::read(&snapshot).unwrap();
    let name = bytes.windows(6).position(|window| window == b"a-node").unwrap();
    bytes[name] = b'b';
    fs::write(snapshot, bytes).unwrap();
    script(&ensemble, "delete /a-node");
    zk(&ensemble, &format!("restore --yes / --at {}", preceding(&last_change(&ensemble))));
    assert_eq!(script(&ensemble, "ls /"), "[a-node, zookeeper]\n");
}

#[test]
fn only_the_superuser_reads_the_history_or_raises_a_counter() {
    let ensemble = start_with("S", "audit.enable=true");
    let member = &ensemble.members[0];
    zk(&ensemble, "history /");
    member.wait_for_line(&["GET /commands/history", "success"]).unwrap();
    assert_has(&exit_with(5, tool("history", &ensemble).arg("/")), "--user super");
    for page in ["/commands/session_journal", "/commands/has_session"] {
        assert_eq!(get(member, page, "guess").status, 403, "{page}");
    }
    let mut multi = Encoder::default();
    multi.multi_header(op::CREATE).string("/a").null().open_acl().int(0).multi_end();
    multi.0.extend(b"restore1");
    multi.int(1).boolean(false).int(1000).int(0);
    assert_eq!(connect(member).ask(op::MULTI, &multi.0).unwrap().error, code::OK);
    assert_eq!(script(&ensemble, "create -s /"), "Created /0000000001\n");
}

#[test]
fn mistakes_are_explained() {
    let mut ensemble = start_with("S", "");
    script(&ensemble, "create /a");
    for (options, code, reason) in [
        ("/a --at 2001-01-01T00:00:00Z", 4, "begins only at"),
        ("/a --at 2999-01-01T00:00:00Z", 2, "in the future"),
        ("/a --at 0x7700000007", 4, "no transaction"),
        ("/a --at 0x7700000001", 4, "no transaction"),
        ("/a --at 0x7700000000", 4, "no transaction"),
        ("/typo --at latest", 4, "check the path"),
        ("/a", 2, "--at"),
    ] {
        assert_has(
            &exit_with(code, &mut command(&ensemble, &format!("restore --yes {options}"))),
            reason,
        );
    }
    assert_has(&exit_with(4, &mut command(&ensemble, "history /typo")), "has not existed");
    zk(&ensemble, "history /a --since 1h");
    delete_history(&ensemble.members[0]);
    assert_has(
        &exit_with(3, &mut command(&ensemble, "history /a --since 1h")),
        "later than --since",
    );
    ensemble.members[0].kill();
    assert_has(&exit_with(6, &mut command(&ensemble, "history /a")), "can't reach");
}

#[test]
fn an_old_list_does_not_publish_newer_data() {
    let ensemble = start_with("S", "");
    let restore = make_mistake(&ensemble, "create /a", "setAcl /a ip:10.0.0.1:r");
    assert_eq!(confirm_after(&ensemble, restore, "set /a secret"), Some(3));
    assert_has(&script(&ensemble, "getAcl /a"), "ip:10.0.0.1:r");
}

#[test]
fn a_replacement_is_announced_and_its_failure_deletes_nothing() {
    let ensemble = start_with("S", "enforceQuota=true");
    let children = format!("create /a/1 {0:040000}; create /a/2 {0:040000}; create /a/3", 0);
    let good = format!("create /a; {children}; create /a/4 {:050000}", 0);
    let bad = format!("deleteall /a; create -c /a; {children}; create /a/4; setquota -B 125000 /a");
    let (code, output, _) = run(make_mistake(&ensemble, &good, &bad).arg("--yes"));
    assert_eq!(code, 3);
    assert_eq!(script(&ensemble, "ls /a"), "[1, 2, 3, 4]\n");
    assert_has(&output, "replace 5 nodes");
}

#[test]
fn a_replacement_does_not_lower_a_counter() {
    let ensemble = start_with("S", "");
    let restore = make_mistake(&ensemble, "create /a", "delete /a; create -c /a");
    confirm_after(&ensemble, restore, "create -s /a/; delete /a/0000000000");
    assert_has(&script(&ensemble, "create -s /a/"), "/a/0000000001");
}

#[test]
fn a_replacement_does_not_bring_back_a_node_deleted_during_the_question() {
    let ensemble = start_with("S", "");
    let bad = "deleteall /a; create -c /a; create /a/job";
    let restore = make_mistake(&ensemble, "create /a; create /a/job", bad);
    assert_eq!(confirm_after(&ensemble, restore, "delete /a/job"), Some(3));
    assert!(!script(&ensemble, "ls /a").contains("job"));
    assert!(!script(&ensemble, "create -s /a/").contains("/a/0000000000"));
}

#[test]
fn a_gap_is_what_no_disk_has_and_shows_the_result_of_its_changes() {
    const NAME: &[u8] = b"/a/lost-";
    let ensemble = start_with("SSS", "");
    let bad = "create -s /a/lost-; deleteall /a";
    let mut restore = make_mistake(&ensemble, "create /a", bad);
    restore.arg("--dry-run");
    let mut records = Vec::new();
    for member in &ensemble.members {
        // After a new session, the snapshot contains all earlier writes.
        connect(member);
        take_snapshot(member);
        let path = wait_for("the log", PATIENCE, || member.find_log_with(NAME)).unwrap();
        let bytes = fs::read(&path).unwrap();
        let at = bytes.windows(NAME.len()).position(|window| window == NAME).unwrap() as u64;
        let log = fs::File::options().write(true).open(path).unwrap();
        log.write_all_at(b"?", at).unwrap();
        records.push((log, at));
    }
    assert_has(&exit_with(3, &mut restore), "may be used again");
    let history = exit_with(3, &mut command(&ensemble, "history /a"));
    assert_has(&history, "the history has a gap from");
    assert_has(&history, "an unknown client deleted /a");
    for (log, at) in records {
        log.write_all_at(NAME, at).unwrap();
        succeed(&mut restore);
        assert_has(&zk(&ensemble, "history /a"), "/a/lost-");
        log.write_all_at(b"?", at).unwrap();
    }
    exit_with(3, &mut advised(&history, "an unknown client"));
    script(&ensemble, "sync /; stat /a");
}

#[test]
fn a_write_in_a_gap_needs_consent_although_the_node_was_deleted_later() {
    const VALUE: &[u8] = b"two-thousand";
    let ensemble = start_with("S", "");
    let mut restore = make_mistake(&ensemble, "create /a 1000", "set /a two-thousand");
    let member = &ensemble.members[0];
    let path = wait_for("the log", PATIENCE, || member.find_log_with(VALUE)).unwrap();
    take_snapshot(member);
    let bytes = fs::read(&path).unwrap();
    let at = bytes.windows(VALUE.len()).position(|window| window == VALUE).unwrap() as u64;
    fs::File::options().write(true).open(path).unwrap().write_all_at(b"?", at).unwrap();
    script(&ensemble, "delete /a");
    assert_has(&exit_with(1, restore.arg("--yes")), "written by a client in a gap");
}

#[test]
fn a_kind_that_an_ephemeral_child_preserves_is_a_failure() {
    let ensemble = start_with("S", "");
    let mut restore = make_mistake(&ensemble, "create /a old", "delete /a; create -c /a");
    let mut client = connect(&ensemble.members[0]);
    client.create("/a/live", b"", create_mode::EPHEMERAL).unwrap();
    assert_has(&exit_with(3, restore.arg("--yes")), "ephemeral node /a/live");
    assert_eq!(script(&ensemble, "get /a"), "old\n");
}

#[test]
fn a_restore_does_not_write_to_another_ensemble() {
    let [ensemble, other] = [(); 2].map(|()| start_with("S", ""));
    let right = make_mistake(&ensemble, "create /a", "delete /a");
    let [from, to] = [&ensemble, &other].map(|ensemble| ensemble.members[0].client.to_string());
    let mut wrong = Command::new(right.get_program());
    wrong.args(right.get_args().map(|argument| argument.to_str().unwrap().replace(&from, &to)));
    wrong.arg("--yes").env("ZOOKEEPER_PASSWORD", "change-me");
    assert_has(&exit_with(2, &mut wrong), "the same ensemble");
    assert_eq!(script(&other, "ls /"), "[zookeeper]\n");
}

#[test]
fn nodes_too_large_for_a_multi_do_not_stop_a_restore() {
    let ensemble = start_with("S", "jute.maxbuffer=2000");
    let [old, new] = [1, 2].map(|n| format!("/a/{n:01950}"));
    let good = format!("create /a; create {old}; create /a/b");
    let bad = format!("delete {old}; delete /a/b; create {new}");
    assert_has(&exit_with(3, make_mistake(&ensemble, &good, &bad).arg("--yes")), "skipped 1 node");
    assert_eq!(script(&ensemble, "ls /a"), "[b]\n");
}

#[test]
fn nodes_shrink_before_others_grow() {
    let ensemble = start_with("S", "enforceQuota=true");
    let good = "create -p /a/1 12345678; create /a/2; setquota -B 10 /a";
    succeed(make_mistake(&ensemble, good, "set /a/1 1; set /a/2 12345678").arg("--yes"));
}

#[test]
fn many_conflicts_do_not_flood_the_log() {
    let ensemble = start_with("S", "preAllocSize=1\nforceSync=no");
    let restore = make_mistake(&ensemble, "create /a", &"create -s /a/;".repeat(200));
    assert_eq!(confirm_after(&ensemble, restore, "deleteall /a"), Some(0));
    let files = fs::read_dir(ensemble.members[0].dir.join("data/version-2")).unwrap();
    let bytes: u64 = files.map(|file| file.unwrap().metadata().unwrap().len()).sum();
    // Sending all remaining steps after each conflict takes 240 KB alone.
    assert!(bytes < 200_000, "{bytes}");
}

#[test]
fn a_snapshot_with_a_wrong_file_time_does_not_hide_the_mistake() {
    let ensemble = start_with("S", "");
    script(&ensemble, "create /a good");
    let moment = now();
    wait_until("a later time", PATIENCE, || now() > moment).unwrap();
    script(&ensemble, "set /a bad");
    let snapshot = fs::File::open(take_snapshot(&ensemble.members[0])).unwrap();
    snapshot.set_modified(UNIX_EPOCH).unwrap();
    zk(&ensemble, &format!("restore --yes /a --at {}", format_time(moment)));
    assert_eq!(script(&ensemble, "get /a"), "good\n");
}

#[test]
fn a_deletion_continues_across_other_writes_and_the_start_of_the_list() {
    let ensemble = start_with("S", "");
    script(
        &ensemble,
        "create /x; delete /x; create -p /a/1; create /a/2; delete /a/1; set /a x; create /b; delete /a/2",
    );
    let changes = zk_json(&ensemble, "history /a/1");
    let first = changes[1]["zxid"].as_str().unwrap();
    for since in ["0x0", first] {
        let history = zk(&ensemble, &format!("history / --since {since}"));
        let (_, advice) = history.split_once(" /a --deleted-by ").expect(&history);
        assert!(advice.lines().next().unwrap().ends_with(&preceding(first)), "{history}");
    }
    assert_has(
        &exit_with(4, &mut command(&ensemble, &format!("history /b --until {first}"))),
        "not existed between",
    );
}

#[test]
fn digest_names_neither_forge_columns_nor_fill_the_journal() {
    let ensemble = start_with("S", "");
    let mut client = connect(&ensemble.members[0]);
    for n in 0..10 {
        log_in(&mut client, &format!("{n}@b c,{}", "\x01".repeat(200)));
        client.create(&format!("/{n}"), b"", create_mode::PERSISTENT).unwrap();
    }
    let history = zk(&ensemble, "history /9");
    let files = fs::read_dir(ensemble.members[0].dir.join("data/sessions")).unwrap();
    let bytes: u64 = files.map(|file| file.unwrap().metadata().unwrap().len()).sum();
    assert!(bytes < 1500, "{bytes}");
    assert_has(&history, r"digest:0\u{40}b\u{20}c\u{2c}");
}

#[test]
fn a_dry_run_into_a_closed_pipe_succeeds() {
    let ensemble = start_with("S", "");
    let mut restore = make_mistake(&ensemble, "create /a", "delete /a");
    let (_, closed) = std::io::pipe().unwrap();
    assert!(restore.arg("--dry-run").stdout(closed).status().unwrap().success());
}

#[test]
fn a_deletion_is_found_after_each_member_has_received_a_snapshot() {
    let mut ensemble = start_with("SSS", "commitLogCount=0\nsnapshotSizeFactor=-1");
    script(&ensemble, "create -p /billing/config EUR; deleteall /billing; create /load");
    let leader = ensemble.leader().unwrap();
    for index in ensemble.followers().into_iter().chain([leader]) {
        ensemble.members[index].stop().unwrap();
        ensemble.leader_except(Some(index)).unwrap();
        ensemble.wait_until_all_serve().unwrap();
        script(&ensemble, &"create -s /load/;".repeat(5));
        ensemble.start_all().unwrap();
    }
    let history = zk(&ensemble, "history /billing");
    assert_has(&history, "'EUR'");
    assert_has(&zk(&ensemble, "history /billing/config"), "/billing was deleted, too");
    assert_has(&zk(&ensemble, "history /load"), "16 changes");
    succeed(&mut advised(&history, "deleted 2 nodes of /billing"));
    assert_eq!(script(&ensemble, "sync /; get /billing/config").lines().last(), Some("EUR"));

    // No disk has all of it.
    for member in &ensemble.members {
        let mut alone = Command::new(PROGRAM);
        alone
            .args(["history", "/load", "--user=super", "--timeout=60"])
            .env("ZOOKEEPER_PASSWORD", "change-me");
        assert_has(
            &exit_with(3, alone.arg(format!("--admin=127.0.0.1:{}", member.admin_port))),
            "in the gap",
        );
    }
}

#[test]
fn a_node_that_the_settings_no_longer_allow_blocks_no_other() {
    let dir = harness::scratch().unwrap();
    fs::write(dir.path().join("users"), "alice=hers").unwrap();
    let sasl = format!("sasl.usersFile={}/users", dir.path().display());
    let mut ensemble = start_with("S", &sasl);
    let good = "create /a; create /a/1 x sasl:alice:r; create /a/1/child; create -t 9000000 /a/2; create /a/3";
    let mut restore = make_mistake(&ensemble, good, "deleteall /a");
    ensemble.restart_each_with(&sasl, "").unwrap();
    ensemble.restart_each_with("extendedTypesEnabled=true", "").unwrap();
    let (code, output, errors) = run(restore.arg("--yes"));
    assert_eq!(script(&ensemble, "ls -R /a"), "/a\n/a/1\n/a/1/child\n/a/3\n", "{errors}");
    assert_eq!(code, 3);
    assert_has(&output, "skip    /a/2  not supported; nodes with a TTL need extendedTypesEnabled");
    assert_has(&script(&ensemble, "getAcl /a/1"), "sasl:alice:r");
}

#[test]
fn lost_replies_and_a_killed_leader_neither_end_a_restore_nor_repeat_a_write() {
    let mut ensemble = start_with("SSS", "");
    let jobs: String = (0..5).map(|n| format!("create /a/{n} {n:040000};")).collect();
    let direct = make_mistake(&ensemble, &format!("create /a; {jobs}"), "deleteall /a");
    let (leader, follower) =
        (ensemble.leader().unwrap(), ensemble.members[ensemble.followers()[0]].client);
    let proxy = TcpListener::bind("127.0.0.1:0").unwrap();
    proxy.set_nonblocking(true).unwrap();
    let (servers, address) = (ensemble.connect_string(), proxy.local_addr().unwrap().to_string());
    let mut restore = Command::new(PROGRAM);
    restore.args(
        direct.get_args().map(|argument| argument.to_str().unwrap().replace(&servers, &address)),
    );
    restore.arg("--yes").env("ZOOKEEPER_PASSWORD", "change-me").stdout(Stdio::piped());
    let (mut restore, mut multis) = (restore.spawn().unwrap(), 0);
    let mut relay = |mut tool: TcpStream| -> Option<()> {
        let mut server = TcpStream::connect(follower).unwrap();
        for index in 0.. {
            let request = read_frame(&mut tool).ok()??;
            let is_multi = index > 0 && request[4..8] == op::MULTI.to_be_bytes();
            multis += usize::from(is_multi);
            if is_multi && multis == 3 {
                ensemble.members[leader].kill();
                break;
            }
            server.write_all(&frame(&request)).ok()?;
            let reply = read_frame(&mut server).ok()??;
            if is_multi && multis == 2 {
                // A consumer takes the job whose reply is lost.
                script(&ensemble, "delete /a/1");
                break;
            }
            tool.write_all(&frame(&reply)).ok()?;
        }
        None
    };
    let has_ended = || {
        proxy.accept().ok().and_then(|(tool, _)| relay(tool));
        restore.try_wait().unwrap().is_some()
    };
    wait_until("the end of the restore", PATIENCE, has_ended).unwrap();
    let output = restore.wait_with_output().unwrap();
    assert!(output.status.success() && multis == 6, "{multis} {output:?}");
    assert_has(&script(&ensemble, "sync /; ls /a"), "[0, 2, 3, 4]");
}

#[test]
fn versions_return_unless_later_writes_have_used_them() {
    let mut ensemble = start_with("S", "");
    let names = ["deleted", "overwritten", "recreated"];
    let good = names.map(|name| {
        format!(
            "create -p /a/{name}; setAcl /a/{name} world:anyone:rwa; {}",
            format!("set /a/{name} good;").repeat(3)
        )
    });
    let bad = "set /a/overwritten 4; set /a/overwritten 5; setAcl /a/overwritten world:anyone:ra; deleteall /a; create /a; create /a/recreated good world:anyone:rwa";
    let mut restore = make_mistake(&ensemble, &good.concat(), bad);
    let output = succeed(restore.arg("--yes"));
    assert_eq!(ensemble.members[0].metric("zk_digest_mismatches_count"), Ok(0));
    ensemble.members[0].kill();
    ensemble.start_all().unwrap();
    let found = names.map(|name| {
        let node = &zk_json(&ensemble, &format!("shell get /a/{name}"))[0];
        json!([node["data"], node["stat"]["version"], node["stat"]["aversion"]])
    });
    assert_eq!(json!(found), json!([["good", 3, 1], ["good", 6, 3], ["good", 3, 1]]));
    assert_has(
        &run(&mut command(&ensemble, "shell set -v 0 /a/deleted stale")).2,
        "version does not match",
    );
    assert_has(&output, "note: /a/overwritten: the version is higher");
    assert_has(&succeed(&mut restore), "nothing to restore");
}

#[test]
fn the_clients_whose_ephemeral_nodes_were_deleted_are_named() {
    let ensemble = start_with("S", "");
    script(&ensemble, "create -p /kafka/ids");
    let register = |name: &str| {
        let mut broker = connect(&ensemble.members[0]);
        log_in(&mut broker, name);
        broker.create(&format!("/kafka/ids/{name}"), b"", create_mode::EPHEMERAL).unwrap();
        broker
    };
    let (mut early, mut stopped) = (register("early"), register("stopped"));
    let restore = format!("restore --yes /kafka --at {}", last_change(&ensemble));
    let mut late = register("late");
    script(&ensemble, "deleteall /kafka");
    stopped.close().unwrap();
    let output = exit_with(3, &mut command(&ensemble, &restore));
    assert_has(&output, "omit    /kafka/ids/early  ephemeral");
    assert_has(&output, "again: digest:early@127.0.0.1, digest:late@127.0.0.1\n");
    assert_has(&output, "note: /kafka/ids/stopped: ephemeral");
    early.close().unwrap();
    late.create("/kafka/ids/late", b"", create_mode::EPHEMERAL).unwrap();
    zk(&ensemble, &restore);
}

#[test]
fn a_small_accident_is_offered_before_the_work_of_jobs() {
    let ensemble = start_with("S", "");
    let logs: String = (0..58).map(|n| format!("create -p /app/logs/{n};")).collect();
    script(&ensemble, &format!("create -p /app/schema; create /app/config good; {logs}"));
    let delete = |name: &str, paths: &[String]| {
        let mut client = connect(&ensemble.members[0]);
        log_in(&mut client, name);
        for path in paths {
            client.ask(op::DELETE, &Encoder::default().string(path).int(-1).0).unwrap();
        }
    };
    let logs = Vec::from_iter((0..58).map(|n| format!("/app/logs/{n}")));
    delete("job", &logs[..51]);
    delete("bob", &["/app/schema".to_owned()]);
    script(&ensemble, "set /app/config bad");
    logs[51..].chunks(1).for_each(|path| delete("cron", path));
    let history = zk(&ensemble, "history /app");
    assert_has(&history, "/app/schema --deleted-by");
    let summary = zk_json(&ensemble, "history /app").pop().unwrap();
    let offers = summary["summary"]["accidents"]
        .as_array()
        .unwrap()
        .iter()
        .map(|accident| accident["path"].clone());
    assert_eq!(
        Value::from_iter(offers),
        json!(["/app/config", "/app/schema", "/app/logs", "/app/logs/57", "/app/logs/56"])
    );
    succeed(&mut advised(&history, "digest:bob@127.0.0.1 deleted /app/schema"));
    assert_eq!(script(&ensemble, "ls -R /app"), "/app\n/app/config\n/app/logs\n/app/schema\n");
    assert_has(&history, "of /app/logs (perhaps an application's normal work)");
    assert_has(
        &zk(&ensemble, "history /app"),
        "(perhaps already undone: /app/schema exists again)",
    );
}

#[test]
fn an_applications_overwrite_is_offered_and_its_repair_is_not() {
    let ensemble = start_with("S", "");
    script(&ensemble, "create -p /app/config good");
    let mut client = connect(&ensemble.members[0]);
    log_in(&mut client, "job");
    let overwrite = Encoder::default().string("/app/config").buffer(b"bad").int(-1).0.clone();
    assert_eq!(client.ask(op::SET_DATA, &overwrite).unwrap().error, code::OK);

    let history = zk(&ensemble, "history /app");
    let offer = "digest:job@127.0.0.1 changed /app/config (perhaps an application's normal work)";
    succeed(&mut advised(&history.replace(" --at ", " --discard-later-writes --at "), offer));
    assert_eq!(script(&ensemble, "get /app/config"), "good\n");

    let history = zk(&ensemble, "history /app");
    assert_eq!(history.matches(" restore ").count(), 1, "{history}");
    assert_has(&history, "(perhaps already undone: /app/config has its earlier value again)");
    assert_has(&zk(&ensemble, "history /app/config --node-only"), "Without --node-only");
}

#[test]
fn get_reads_an_old_value() {
    let ensemble = start_with("S", "");
    script(&ensemble, "create /a one; set /a two");
    let second = last_change(&ensemble);
    script(&ensemble, "delete /a");
    assert_eq!(zk(&ensemble, &format!("get /a --at {}", preceding(&second))), "one");
    let node = &zk_json(&ensemble, &format!("get /a --at {second}"))[0];
    assert_eq!(json!([node["data"], node["version"]]), json!(["two", 1]));
    assert_has(&exit_with(4, &mut command(&ensemble, "get /a")), "did not exist at");
}

#[test]
fn refused_nodes_cost_neither_existing_nodes_nor_their_parents_counter() {
    let mut ensemble = start_with("S", "");
    let children =
        |options| String::from_iter((0..20).map(|n| format!("create {options} /a/box/{n};")));
    let good = format!(
        "create -p /a/queue; create -s -t 9000000 /a/queue/; create -c /a/box; {}",
        children("-t 9000000")
    );
    let mut restore = make_mistake(
        &ensemble,
        &good,
        &format!("deleteall /a; create -p /a/box; {}", children("")),
    );
    ensemble.restart_each_with("extendedTypesEnabled=true", "").unwrap();
    exit_with(3, restore.arg("--yes"));
    assert_eq!(
        script(&ensemble, "getAllChildrenNumber /a/box; create -s /a/queue/"),
        "20\nCreated /a/queue/0000000001\n"
    );
}

#[test]
fn a_deleteall_is_one_accident_although_it_includes_a_new_node() {
    let ensemble = start_with("S", "");
    script(
        &ensemble,
        "create -p /a/b; create /a/old; create /a/z; delete /a/old; create /a/m; deleteall /a",
    );
    succeed(&mut advised(&zk(&ensemble, "history /a"), "Likely accidents"));
    script(&ensemble, "stat /a/b; stat /a/z");
}

#[test]
fn an_unreadable_beginning_of_the_history_is_reported() {
    let ensemble = start_with("S", "");
    script(&ensemble, "create /a; delete /a; create /a");
    fs::write(take_snapshot(&ensemble.members[0]).with_extension("0"), "damaged").unwrap();
    assert_has(&exit_with(3, &mut command(&ensemble, "history /a")), "snapshot.0 is damaged");
}

#[test]
fn a_create_if_not_exists_is_a_change_only_if_it_creates() {
    let ensemble = start_with("S", "");
    script(&ensemble, "create /a");
    let moment = last_change(&ensemble);
    let (op, mode) = (CREATE_IF_NOT_EXISTS, create_mode::PERSISTENT);
    let ensure = Operation::Create { op, data: "", permissions: ALL, mode };
    let mut client = connect(&ensemble.members[0]);
    for path in ["/a", "/a/new", "/a/new"] {
        assert_eq!(ensure.ask(&mut client, path).unwrap().error, code::OK);
    }
    assert_eq!(zk_json(&ensemble, "history /a").last().unwrap()["summary"]["changes"], 2);
    zk(&ensemble, &format!("restore /a --at {moment} --yes --discard-later-writes"));
    assert_eq!(client.create("/a/new", b"", mode).unwrap(), code::OK);
}
