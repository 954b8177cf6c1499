//! `history` and `restore`.

use crate::tools::shell::assert_fails;
use crate::tools::terminal::Terminal;
use crate::tools::{SUPERUSER_CONFIG, run, start, tool};
use harness::http::Response;
use harness::wire::{code, create_mode, op};
use harness::{Client, Connect, Encoder, Ensemble, PATIENCE, Server, wait_for, wait_until};
use serde_json::{Value, json};
use std::fs;
use std::io::{Seek, Write};
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::process::Command;
use std::time::UNIX_EPOCH;
use zk_archive::{Archive, Location};
use zk_os::now;
use zk_protocol::ids::WallMs;
use zk_protocol::moment::format_time;

fn start_with(layout: &str, config: &str) -> Ensemble {
    let common = "extendedTypesEnabled=true\nznode.container.checkIntervalMs=3600000\ndiskCheckIntervalSeconds=0";
    start(layout, &format!("{SUPERUSER_CONFIG}\n{common}\n{config}"))
}

/// A tool and its arguments, as the superuser.
fn command(ensemble: &Ensemble, line: &str) -> Command {
    let mut words = line.split_whitespace();
    let mut command = tool(words.next().unwrap(), ensemble);
    command.arg("--user=super").args(words).env("ZOOKEEPER_PASSWORD", "change-me");
    command
}

/// Standard output, followed by standard error.
#[track_caller]
fn succeed(command: &mut Command) -> String {
    let (code, output, errors) = run(command);
    assert_eq!(code, 0, "{output}{errors}");
    output + &errors
}

#[track_caller]
fn zk(ensemble: &Ensemble, line: &str) -> String {
    succeed(&mut command(ensemble, line))
}

#[track_caller]
fn zk_json(ensemble: &Ensemble, line: &str) -> Vec<Value> {
    let (code, output, errors) = run(command(ensemble, line).arg("--output=json"));
    assert_eq!(code, 0, "{errors}");
    output.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

/// Runs commands of the shell, separated by semicolons.
#[track_caller]
fn script(ensemble: &Ensemble, commands: &str) -> String {
    let mut input = tempfile::tempfile().unwrap();
    input.write_all(commands.replace(';', "\n").as_bytes()).unwrap();
    input.rewind().unwrap();
    succeed(command(ensemble, "shell").stdin(input))
}

fn last_change(ensemble: &Ensemble) -> String {
    zk_json(ensemble, "history / -R --limit=1")[0]["zxid"].as_str().unwrap().to_owned()
}

/// The command that follows `advice` in a tool's output.
#[track_caller]
fn advised(output: &str, advice: &str) -> String {
    let (_, rest) = output.split_once(&format!("{advice}, run restore with")).expect(output);
    format!("restore --yes {}", rest.lines().next().unwrap())
}

#[track_caller]
fn assert_has(output: &str, text: &str) {
    assert!(output.contains(text), "`{text}` is not in:\n{output}");
}

fn connect(member: &Server) -> Client {
    Client::connect(member.client, &Connect { timeout_ms: 180_000, ..Connect::default() }).unwrap()
}

fn log_in(client: &mut Client, name: &str) {
    let mut body = Encoder::default();
    body.int(0).string("digest").string(&format!("{name}:pw"));
    client.ask(op::AUTH, &body.0).unwrap();
}

/// Runs both scripts. Returns the command that restores `/a` to its state between them.
fn make_mistake(ensemble: &Ensemble, good: &str, bad: &str) -> Command {
    script(ensemble, good);
    let moment = last_change(ensemble);
    script(ensemble, bad);
    command(ensemble, &format!("restore --path /a --at {moment}"))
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

    let history = zk(&ensemble, "history / --recursive");
    assert_has(&history, "4 nodes by super,digest:super@127.0.0.1");
    assert_has(&history, "--path /app --before");
    let restore = advised(&history, "To undo it").replace("/app", "/");
    let dry_run = zk(&ensemble, &restore.replace("--yes", "--dry-run"));
    assert_has(&dry_run, "2 added, 2 changed, 2 deleted");
    assert_fails(run(&mut command(&ensemble, &restore.replace("--yes", ""))), "add --yes");
    assert_eq!(script(&ensemble, "export /"), after);

    let restored = zk(&ensemble, &restore);
    assert_eq!(script(&ensemble, "export /"), before);
    assert_eq!(script(&ensemble, "ls /zookeeper/quota"), "[app-2]\n");
    for (path, kind) in [("/app", "persistent"), ("/app/box", "container"), ("/app/ttl", "ttl")] {
        assert_eq!(
            zk_json(&ensemble, &format!("history {path} --limit=1"))[0]["after"]["kind"],
            kind
        );
    }
    assert_has(&zk(&ensemble, &restore), "nothing to restore");
    zk(&ensemble, &advised(&restored, "To undo it"));
    assert_eq!(script(&ensemble, "export /"), after);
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
    zk(&ensemble, &format!("restore --yes --path /a/b --at {}", format_time(moment)));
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
        run(&mut command(&ensemble, &format!("restore --yes --path /a --at {moment}")));
    assert_eq!(code, 1);
    assert_has(&output, "3 kept");
    assert_has(&errors, &format!("session {:#x} has the ephemeral node /a/taken", live.session.id));
    assert_eq!(script(&ensemble, "ls -R /a"), "/a\n/a/new\n/a/new/live\n/a/taken\n");
    assert_eq!(zk_json(&ensemble, "history /a/dead")[1]["operation"], "delete");
}

#[test]
fn a_terminal_is_asked_and_writes_during_the_question_are_not_overwritten() {
    let ensemble = start_with("S", "");
    script(&ensemble, "create /a old; create /a/set old; create /a/gone old; create /a/acl old");
    let before = script(&ensemble, "export /a");
    let restore = format!("restore --path /a --at {}", last_change(&ensemble));
    script(
        &ensemble,
        "set /a bad; set /a/set bad; delete /a/gone; create /a/new; delete /a/acl; create /a/acl old world:anyone:r",
    );
    let answer = |keys: &str, meanwhile: &str| {
        let mut terminal = Terminal::start(command(&ensemble, &restore), 200, 30);
        assert_has(&terminal.wait_for("[y/N]"), "changed  /a  'old' -> 'bad'");
        script(&ensemble, meanwhile);
        terminal.send(keys);
        assert_eq!(terminal.wait_for_exit().code(), Some(1));
        terminal.text()
    };
    assert_has(&answer("\r", ""), "nothing was changed");
    // The last two nodes have the same versions as before.
    let screen = answer(
        "y\r",
        "set /a/set 1; create /a/gone 2; delete /a/new; create /a/new 3; delete /a/acl; create /a/acl",
    );
    assert_has(&screen, "skipped 4 nodes");
    assert_eq!(script(&ensemble, "get /a; get /a/set; get /a/gone; get /a/new"), "old\n1\n2\n3\n");
    zk(&ensemble, &advised(&screen, "clients' changes"));
    assert_eq!(script(&ensemble, "export /a"), before);
}

#[test]
fn a_restore_larger_than_a_request_can_be_finished_after_a_failure() {
    let ensemble = start_with("S", "jute.maxbuffer=2000\nenforceQuota=true");
    let creates: String = (0..40).map(|n| format!("create /a/{n} {n:0200};")).collect();
    script(&ensemble, &format!("create /a; {creates} set /a {0:01970}; set /a/1 {0:01970}", 1));
    let before = script(&ensemble, "export /a");
    let restore = format!("restore --yes --path /a --at {}", last_change(&ensemble));
    script(&ensemble, "deleteall /a; create /a; setquota -N 10 /a");
    let failed = run(&mut command(&ensemble, &restore));
    assert_fails(failed.clone(), "Raise the quota");
    script(&ensemble, "stat /a/0; delquota /a");
    zk(&ensemble, &advised(&failed.2, "To finish it"));
    assert_eq!(script(&ensemble, "export /a"), before);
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
    let lines = zk_json(&ensemble, "history /a");
    let summary = |it: &Value| json!([it["identities"], it["before"]["data"], it["after"]["data"]]);
    assert_eq!(
        Value::from_iter(lines.iter().map(summary)),
        json!([[[], null, "one"], [["digest:bob\x1b"], "one", "two\x1b"]])
    );
    assert_eq!(lines[1]["session"], format!("{:#x}", client.session.id));
    let created = lines[0]["zxid"].as_str().unwrap();
    let text = zk(&ensemble, &format!("history /a --since {created}"));
    assert_has(&text, r"digest:bob\u{1b}@127.0.0.1  setData    /a  'one' -> 'two\u{1b}'");
    assert!(!text.contains("create"), "{text}");

    script(&ensemble, "deleteall /a");
    delete_history(&ensemble.members[0]);
    zk(&ensemble, &format!("restore --yes --path /a --at {created}"));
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
        page.contains(r#""restorable":{"#) && page.contains(r#""canContinue":true"#)
    };
    wait_until("the first snapshot", PATIENCE, has_begun).unwrap();
    client.create("/a", b"old", create_mode::PERSISTENT).unwrap();
    let moment = last_change(&ensemble);
    let deleted = client.ask(op::DELETE, &Encoder::default().string("/a").int(-1).0).unwrap();
    let is_archived = || {
        let archive = Archive::open(&location).unwrap();
        let mut files = archive.read_sessions(now(), now()).unwrap();
        let has_client = files.any(|file| file.unwrap().ends_with(b"\n"));
        has_client && archive.catalog().highest_zxid().0 >= deleted.zxid
    };
    wait_until("the uploads", PATIENCE, is_archived).unwrap();
    let archive = Archive::open(&location).unwrap();
    for time in [0, i64::MAX].map(WallMs) {
        assert_eq!(archive.read_sessions(time, time).unwrap().len(), 0);
    }
    delete_history(member);
    fs::remove_dir_all(member.dir.join("data/sessions")).unwrap();
    assert_has(&zk(&ensemble, "history /a"), "has not existed");
    assert_has(&zk(&ensemble, "history /a --since 2001-01-01T00:00:00Z"), "'old'");
    let history = zk(&ensemble, &format!("history /a -R --since {moment}"));
    assert_has(&history, "anonymous@127.0.0.1");
    zk(&ensemble, &advised(&history, "To undo it"));
    assert_eq!(script(&ensemble, "get /a"), "old\n");
}

#[test]
fn a_damaged_snapshot_is_replaced_by_an_older_one() {
    let ensemble = start_with("S", "");
    script(&ensemble, "create /a-node");
    let snapshot = take_snapshot(&ensemble.members[0]);
    let mut bytes = fs::read(&snapshot).unwrap();
    let name = bytes.windows(6).position(|it| it == b"a-node").unwrap();
    bytes[name] = b'b';
    fs::write(snapshot, bytes).unwrap();
    script(&ensemble, "delete /a-node");
    zk(&ensemble, &format!("restore --yes --path / --before {}", last_change(&ensemble)));
    assert_eq!(script(&ensemble, "ls /"), "[a-node, zookeeper]\n");
}

#[test]
fn only_the_superuser_reads_the_history_or_raises_a_counter() {
    let ensemble = start_with("S", "audit.enable=true");
    let member = &ensemble.members[0];
    zk(&ensemble, "history /");
    member.wait_for_line(&["GET /commands/history", "success"]).unwrap();
    assert_fails(run(tool("history", &ensemble).arg("/")), "--user super");
    for page in ["/commands/session_journal", "/commands/has_session"] {
        assert_eq!(get(member, page, "guess").status, 403, "{page}");
    }
    let mut multi = Encoder::default();
    multi.multi_header(op::CREATE).string("/a").null().open_acl().int(0).multi_end();
    multi.0.extend(b"restore1");
    multi.int(1).boolean(false).int(1000);
    assert_eq!(connect(member).ask(op::MULTI, &multi.0).unwrap().error, code::OK);
    assert_eq!(script(&ensemble, "create -s /"), "Created /0000000001\n");
}

#[test]
fn mistakes_are_explained() {
    let mut ensemble = start_with("S", "");
    script(&ensemble, "create /a");
    for (options, reason) in [
        ("--path /a --at 2001-01-01T00:00:00Z", "begins only at"),
        ("--path /a --at 2999-01-01T00:00:00Z", "in the future"),
        ("--path /a --at 0x7700000007", "ends with transaction"),
        ("--path /a --before 0x7700000001", "no transaction"),
        ("--path /a --at 0x7700000000", "no transaction"),
        ("--path /typo --at latest", "check the path"),
    ] {
        assert_fails(run(&mut command(&ensemble, &format!("restore --yes {options}"))), reason);
    }
    assert_has(&zk(&ensemble, "history /a --since 2001-01-01T00:00:00Z"), "later than --since");
    ensemble.members[0].kill();
    assert_fails(run(&mut command(&ensemble, "history /a")), "can't reach");
}

#[test]
fn an_old_list_does_not_publish_newer_data() {
    let ensemble = start_with("S", "");
    let restore = make_mistake(&ensemble, "create /a", "setAcl /a ip:10.0.0.1:r");
    assert_eq!(confirm_after(&ensemble, restore, "set /a secret"), Some(1));
    assert_has(&script(&ensemble, "getAcl /a"), "ip:10.0.0.1:r");
}

#[test]
fn a_replacement_is_announced_and_its_failure_deletes_nothing() {
    let ensemble = start_with("S", "enforceQuota=true");
    let children = format!("create /a/1 {0:040000}; create /a/2 {0:040000}; create /a/3", 0);
    let good = format!("create /a; {children}; create /a/4 {:050000}", 0);
    let bad = format!("deleteall /a; create -c /a; {children}; create /a/4; setquota -B 125000 /a");
    let (code, output, _) = run(make_mistake(&ensemble, &good, &bad).arg("--yes"));
    assert_eq!(code, 1);
    assert_eq!(script(&ensemble, "ls /a"), "[1, 2, 3, 4]\n");
    assert_has(&output, "deletes and recreates 5 nodes");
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
    assert_eq!(confirm_after(&ensemble, restore, "delete /a/job"), Some(1));
    assert!(!script(&ensemble, "ls /a").contains("job"));
    assert!(!script(&ensemble, "create -s /a/").contains("/a/0000000000"));
}

#[test]
fn a_disk_with_a_gap_after_the_moment_is_the_last_choice() {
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
        let at = bytes.windows(NAME.len()).position(|it| it == NAME).unwrap() as u64;
        let log = fs::File::options().write(true).open(path).unwrap();
        log.write_all_at(b"?", at).unwrap();
        records.push((log, at));
    }
    assert_has(&succeed(&mut restore), "may be used again");
    for (log, at) in records {
        log.write_all_at(NAME, at).unwrap();
        let output = succeed(&mut restore);
        assert!(!output.contains("warning"), "{output}");
        log.write_all_at(b"?", at).unwrap();
    }
}

#[test]
fn a_kind_that_an_ephemeral_child_preserves_is_a_failure() {
    let ensemble = start_with("S", "");
    let mut restore = make_mistake(&ensemble, "create /a old", "delete /a; create -c /a");
    let mut client = connect(&ensemble.members[0]);
    client.create("/a/live", b"", create_mode::EPHEMERAL).unwrap();
    assert_fails(run(restore.arg("--yes")), "ephemeral node /a/live");
    assert_eq!(script(&ensemble, "get /a"), "old\n");
}

#[test]
fn a_restore_does_not_write_to_another_ensemble() {
    let [ensemble, other] = [(); 2].map(|()| start_with("S", ""));
    let right = make_mistake(&ensemble, "create /a", "delete /a");
    let [from, to] = [&ensemble, &other].map(|it| it.members[0].client.to_string());
    let mut wrong = Command::new(right.get_program());
    wrong.args(right.get_args().map(|it| it.to_str().unwrap().replace(&from, &to)));
    wrong.arg("--yes").env("ZOOKEEPER_PASSWORD", "change-me");
    assert_fails(run(&mut wrong), "the same ensemble");
    assert_eq!(script(&other, "ls /"), "[zookeeper]\n");
}

#[test]
fn nodes_too_large_for_a_multi_do_not_stop_a_restore() {
    let ensemble = start_with("S", "jute.maxbuffer=2000");
    let [old, new] = [1, 2].map(|n| format!("/a/{n:01950}"));
    let good = format!("create /a; create {old}; create /a/b");
    let bad = format!("delete {old}; delete /a/b; create {new}");
    assert_fails(run(make_mistake(&ensemble, &good, &bad).arg("--yes")), "skipped 1 node");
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
    let bytes: u64 = files.map(|it| it.unwrap().metadata().unwrap().len()).sum();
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
    zk(&ensemble, &format!("restore --yes --path /a --at {}", format_time(moment)));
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
        let history = zk(&ensemble, &format!("history / -R --since {since}"));
        assert_has(&history, &format!("--path /a --before {first}\n"));
    }
    assert_has(&zk(&ensemble, &format!("history /b --until {first}")), "not existed between");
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
    let bytes: u64 = files.map(|it| it.unwrap().metadata().unwrap().len()).sum();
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
