//! `shell` as one command, as a script and in a terminal.

use crate::tools::terminal::Terminal;
use crate::tools::{PROGRAM, SUPERUSER_CONFIG, run, start, tool};
use harness::pki::Authority;
use harness::{Ensemble, PATIENCE, free_ports, scratch, wait_until};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use std::fs;
use std::io::{Seek, Write};
use std::net::Shutdown;
use std::os::fd::OwnedFd;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixStream;
use std::process::{Command, Stdio};

fn shell(ensemble: &Ensemble, arguments: &str) -> Command {
    let mut command = tool("shell", ensemble);
    command.args(arguments.split_whitespace()).current_dir(ensemble.dir());
    command
}

fn script(ensemble: &Ensemble, lines: &str) -> (i32, String, String) {
    let mut input = tempfile::tempfile().unwrap();
    input.write_all(lines.as_bytes()).unwrap();
    input.rewind().unwrap();
    run(shell(ensemble, "").stdin(input))
}

/// Runs the lines that begin with `> ` in one session. The other lines are the expected output.
#[track_caller]
fn check(ensemble: &Ensemble, transcript: &str) {
    let lines = transcript.trim().lines().map(str::trim);
    let (commands, expected): (Vec<_>, Vec<_>) = lines.partition(|line| line.starts_with("> "));
    let (code, output, errors) = script(ensemble, &commands.join("\n").replace("> ", ""));
    assert_eq!((code, errors.as_str()), (0, ""));
    assert_eq!(output.lines().map(str::trim).collect::<Vec<_>>(), expected);
}

#[track_caller]
pub(crate) fn assert_fails(result: (i32, String, String), reason: &str) {
    assert_exits(1, result, reason);
}

#[track_caller]
pub(crate) fn assert_exits(expected: i32, (code, _, errors): (i32, String, String), reason: &str) {
    assert!(code == expected && errors.contains(reason), "{code}: {errors}");
}

/// Types a line, and waits until it has run. Keys that arrive earlier may be echoed twice.
pub(crate) fn enter(terminal: &mut Terminal, keys: &str) -> String {
    let is_ready = |screen: &str| screen.trim_end().ends_with('>');
    let prompts = |screen: &str| screen.matches("> ").count();
    let before = terminal.wait_until("a prompt", |screen| screen.ends_with("> "));
    terminal.send(&format!("{keys}\r"));
    terminal.wait_until("the next prompt", |screen| {
        is_ready(screen) && prompts(screen) > prompts(&before)
    })
}

#[test]
fn zkcli_commands_read_and_change_nodes() {
    let ensemble = start("S", "extendedTypesEnabled=true");
    check(
        &ensemble,
        r#"
        > create /a {"k":"\n"}
        Created /a
        > get /a
        {"k":"\n"}
        > create -s -e /a/ 'two words'
        Created /a/0000000000
        > create -c /a/box
        Created /a/box
        > create -p -t 9000000 /a/b/ttl
        Created /a/b/ttl
        > getEphemerals
        [/a/0000000000]
        > getAllChildrenNumber /a
        4
        > close
        > connect
        > ls /a
        [b, box]
        > set -v 0 -b /a /0E=
        > get -x /a
        00000000  ff 41                                            |.A|
        > delete -v 0 /a/box
        > ls -R /a
        /a
        /a/b
        /a/b/ttl
        > addauth digest bob:pw
        > whoami
        ip:127.0.0.1
        digest:bob
        > setAcl -R /a ip:127.0.0.1:dr,world:anyone:c
        > getAcl /a/b/ttl
        ip:127.0.0.1:dr
        world:anyone:c
        > deleteall /a -b 2
        > sync /
        Sync is OK
        > redo 0
        Created /a
        > quit
        > ls /never"#,
    );
    assert!(script(&ensemble, "stat /a").1.contains("\ndataLength = 10\n"));
    assert!(script(&ensemble, "version").1.contains(zk_admin_api::member::VERSION));
    assert_fails(script(&ensemble, "\nset -v 7 /a x\ndelete /a"), "line 2: /a: the version");
    assert_fails(script(&ensemble, "deleteall /"), "can't be deleted");
    assert_fails(script(&ensemble, "close\nls /"), "the session is closed");
    assert_fails(script(&ensemble, "redo 0"), "no command 0");
    let (code, _, errors) = script(&ensemble, "addauth digest bob hunter2");
    assert!(code == 2 && !errors.contains("hunter2"), "{errors}");
    let (code, _, errors) = script(&ensemble, "craete /b");
    assert!(code == 2 && errors.contains("'create'"), "{errors}");
    check(&ensemble, "> ls /\n[a, zookeeper]\n> history\n0 - ls /\n1 - history");
}

#[test]
fn watches_print_events_with_paths_below_the_connect_strings_root() {
    let ensemble = start("S", "");
    let transcript = "
        > create /team
        Created /team
        > connect SERVER/team
        > create -s /
        Created /0000000000
        > stat -w /a
        /a does not exist yet
        > create /a 1
        Created /a
        NodeCreated /a
        > ls -w /a
        []
        > get -w /a
        1
        > removewatches /a -d
        > set /a 2
        > create /a/b
        Created /a/b
        NodeChildrenChanged /a
        > addWatch /a
        > set /a/b 1
        NodeDataChanged /a/b
        > printwatches off
        > set /a/b 2
        > printwatches on
        > removewatches /a
        > addWatch -m PERSISTENT /a
        > set /a/b 3";
    check(&ensemble, &transcript.replace("SERVER", &ensemble.connect_string()));
    let mut waiting = Terminal::start(shell(&ensemble, "ls -w /team/a"), 80, 24);
    waiting.wait_for("[b]");
    check(&ensemble, "> delete /team/a/b");
    assert!(waiting.wait_for_exit().success());
    waiting.wait_for("NodeChildrenChanged /team/a");
}

#[test]
fn a_quota_is_enforced_and_leaves_no_nodes_when_deleted() {
    let ensemble = start("S", "enforceQuota=true");
    check(
        &ensemble,
        "
        > create -p /a/b/c 123
        Created /a/b/c
        > setquota -N 2 /a/b
        > setquota -b 9 /a/b
        > listquota /a/b
        nodes: 2, soft limit none, hard limit 2
        bytes: 3, soft limit 9, hard limit none",
    );
    assert_fails(script(&ensemble, "deleteall /zookeeper/quota"), "can't be deleted");
    assert_fails(script(&ensemble, "create /a/b/d"), "QuotaExceeded");
    assert_fails(script(&ensemble, "setquota -n 1 /a"), "/a/b has a quota");
    assert_fails(script(&ensemble, "setquota -n 1 /a/b/c"), "/a/b has a quota");
    check(
        &ensemble,
        "
        > delquota -N /a/b
        > create /a/b/d
        Created /a/b/d
        > delquota /a/b
        > ls /zookeeper/quota
        []",
    );
    for node in ["zookeeper_limits", "zookeeper_stats"] {
        let damage = format!("setquota -N 9 /a/b\nset /zookeeper/quota/a/b/{node} garbage");
        assert_fails(script(&ensemble, &format!("{damage}\ncreate /a/b/e")), "MarshallingError");
        assert_fails(script(&ensemble, "listquota /a/b"), node);
        check(&ensemble, "> delquota /a/b");
    }
    let masked = "addauth digest a:b\nsetAcl /zookeeper/quota auth::cdrw\nsetquota -n 1 /a";
    assert_exits(5, script(&ensemble, masked), "needs the permission `a`");
}

#[test]
fn a_hard_limit_that_the_server_would_not_enforce_is_refused() {
    let ensemble = start("S", "");
    check(&ensemble, "> create /q\nCreated /q");
    for limit in ["-N 3", "-B 3", "-n 2 -N 3"] {
        assert_fails(script(&ensemble, &format!("setquota {limit} /q")), "enforceQuota=true");
    }
    check(&ensemble, "> ls /zookeeper/quota\n[]\n> setquota -n 3 /q");
}

#[test]
fn reconfig_takes_zkclis_options() {
    let config = format!("standaloneEnabled=false\nreconfigEnabled=true\n{SUPERUSER_CONFIG}");
    let ensemble = start("S", &config);
    let as_super =
        |line: &str| script(&ensemble, &format!("addauth digest super:change-me\n{line}"));
    let ports = free_ports(2);
    let observer = format!("server.2=127.0.0.1:{}:{}:observer;7", ports[0], ports[1]);
    let (_, added, errors) = as_super(&format!("reconfig -add {observer}"));
    assert!(added.contains("server.2="), "{errors}");
    fs::write(ensemble.dir().join("members"), as_super("config").1).unwrap();
    assert_fails(as_super("reconfig -v ff -remove 2"), "BadVersion");
    assert_eq!(as_super("reconfig -remove 2").1.matches("server.").count(), 1);
    let (_, output, errors) = as_super("reconfig -file members\nconfig -c");
    assert!(output.ends_with("127.0.0.1:7\n"), "{output}{errors}");
}

#[test]
fn a_pipe_gets_exact_data_or_json_and_a_terminal_no_control_characters() {
    let ensemble = start("S", "");
    let data = "\x1b[2J\u{9b}ä";
    fs::write(ensemble.dir().join("file"), data).unwrap();
    check(&ensemble, "> create /a\nCreated /a\n> set /a --file file");
    assert_eq!(run(&mut shell(&ensemble, "get /a")).1, data);
    let output = run(&mut shell(&ensemble, "get /a --output json")).1;
    let node: Value = serde_json::from_str(&output).unwrap();
    assert_eq!((&node["data"], &node["stat"]["version"]), (&json!(data), &json!(1)));
    assert!(!output.contains('\u{9b}'));
    Terminal::start(shell(&ensemble, "get /a"), 80, 24).wait_for(r"\u{1b}[2J\u{9b}ä");
    // Unlike a pipe, a socket stays closed while another test's child holds a copy of its other end.
    let into_closed = |line| {
        let (closed, _reader) = UnixStream::pair().unwrap();
        closed.shutdown(Shutdown::Write).unwrap();
        run(shell(&ensemble, line).stdout(OwnedFd::from(closed)))
    };
    assert_fails(into_closed("diff / /a"), "the subtrees differ");
    assert_fails(into_closed("export /a"), "the export is incomplete");
    let (code, _, errors) = into_closed("tree");
    assert_eq!((code, errors.as_str()), (0, ""));
}

#[test]
fn subtrees_are_searched_and_measured_as_far_as_they_are_readable() {
    let ensemble = start("S", "");
    check(
        &ensemble,
        "
        > create -p /a/b/lock-1 x
        Created /a/b/lock-1
        > create -e /a/c hello
        Created /a/c
        > tree /a
        /a
        ├── b
        │   └── lock-1  1 B
        └── c  5 B  ephemeral
        > tree /a --depth 0
        /a  children: 2
        > du /a
        6 B        4 nodes  /a
        5 B        1 node   /a/c
        1 B        2 nodes  /a/b
        > find --name lock-*
        /a/b/lock-1
        > find --data ell
        /a/c
        > find --ephemeral
        /a/c
        > find --min-bytes 5
        /a/c
        > find /a --min-children 2
        /a
        > create /a/a x ip:10.0.0.1:r
        Created /a/a",
    );
    let result = script(&ensemble, "find /a");
    assert_eq!(result.1, "/a\n/a/b\n/a/b/lock-1\n");
    assert_exits(3, result, "/a/a: permission denied");
    assert_exits(5, script(&ensemble, "export /a file"), "/a/a: permission denied");
    assert!(!ensemble.dir().join("file").exists());
}

#[test]
fn an_import_reproduces_an_export_and_overwrites_only_on_request() {
    let ensemble = start("S", "");
    let creates = (0..100).map(|n| format!("create -p /a/{n}/x {n}"));
    assert_eq!(script(&ensemble, &creates.collect::<Vec<_>>().join("\n")).0, 0);
    check(
        &ensemble,
        "
        > set -b /a/1 /wA=
        > setAcl /a/2 ip:127.0.0.1:cdrwa
        > create -e /a/ephemeral
        Created /a/ephemeral
        > export / all
        202 exported
        > export /a file
        201 exported
        > import /b file
        201 created, 0 changed, 0 unchanged
        > diff /a /b
        > get -b /b/1
        /wA=
        > set /b/1 new
        > setAcl /b/2 world:anyone:cdrwa
        > delete /b/3/x
        > create /b/extra
        Created /b/extra",
    );
    assert_fails(script(&ensemble, "export /b file"), "File exists");
    assert_fails(script(&ensemble, "import /b file"), "/b/1 exists and differs (2 in");
    let (code, output, _) = script(&ensemble, "diff /b --file file");
    assert_eq!((code, &*output), (1, "~ /1 data\n~ /2 acl\n+ /3/x\n- /extra\n"));
    check(
        &ensemble,
        "
        > import /b file --overwrite
        1 created, 2 changed, 198 unchanged
        > delete /b/extra
        > diff /a /b
        > deleteall /b
        > setAcl /a digest:bob:hash:a,world:anyone:r",
    );
    assert_exits(5, script(&ensemble, "export /a"), "--no-acl");
    assert_eq!(script(&ensemble, "export /a --no-acl").0, 0);
}

#[test]
fn import_and_deleteall_report_nodes_that_they_cannot_change() {
    let ensemble = start("S", "");
    let import = |create: &str, path: &str, acl: &str| {
        let export = json!([{"path": "/", "data": "new", "acl": [acl]}]);
        fs::write(ensemble.dir().join("file"), export.to_string()).unwrap();
        script(
            &ensemble,
            &format!("create {path} {create}\nimport {path} file --overwrite\nget {path}"),
        )
    };
    assert_fails(import("new -e", "/e", "world:anyone:cdrwa"), "/e is ephemeral");
    for (_, output, errors) in [
        import("old", "/a", "world:anyone:r"),
        import("old world:anyone:ra", "/b", "world:anyone:rw"),
    ] {
        assert!(output.ends_with("\nnew\n"), "{errors}");
    }
    assert_exits(3, import("old", "/c", "ip:127.0.0.1:r"), "as the superuser");
    check(&ensemble, "> get /c\nold");

    let lines = "create -p /d/a/b\nsetAcl /d world:anyone:r\ndeleteall /d";
    assert_exits(3, script(&ensemble, lines), "1 of 3 nodes are already deleted: /d/a: permission");
}

#[test]
fn the_shell_verifies_the_server_and_logs_in_with_a_certificate_or_a_password() {
    let (dir, authority, port) = (scratch().unwrap(), Authority::new("ca"), free_ports(1)[0]);
    authority.write_stores(dir.path()).unwrap();
    let alice = authority.issue("alice");
    for (file, content) in [
        ("tls.crt", alice.certificate.as_str()),
        ("tls.key", &alice.key),
        ("other.crt", &Authority::new("other").certificate),
        ("users", "bob=pw\n"),
        ("password", "pw\n"),
    ] {
        fs::write(dir.path().join(file), content).unwrap();
    }
    let config = format!(
        "secureClientPort={port}\nsecureClientPortAddress=127.0.0.1\nssl.clientAuth=want\n\
         ssl.keyStore.location={0}/key.pem\nssl.trustStore.location={0}/trust.pem\n\
         sasl.usersFile={0}/users",
        dir.path().display()
    );
    let _ensemble = start("S", &config);
    let whoami = |host: &str, options: &str| {
        let line = format!("shell --timeout=60 -server {host}:{port} {options} whoami");
        let mut command = Command::new(PROGRAM);
        command.current_dir(&dir).env("ZOOKEEPER_PASSWORD", "wrong");
        run(command.args(line.split_whitespace()))
    };
    for (login, identity) in [
        ("--cert=tls.crt --key=tls.key", "x509:CN=alice"),
        ("--user=bob --password-file=password", "sasl:bob"),
        ("--user=eve --digest", "digest:eve"),
    ] {
        let (_, output, errors) = whoami("127.0.0.1", &format!("--cacert=trust.pem {login}"));
        assert!(output.contains(identity), "{output}{errors}");
    }
    for (host, options, reason, code) in [
        ("127.0.0.1", "--cacert=trust.pem --user=bob", "login failed", 5),
        ("127.0.0.1", "--cacert=trust.pem --user=super", "refuses the superuser's login", 5),
        ("127.0.0.1", "--cacert=other.crt", "UnknownIssuer", 6),
        ("localhost", "--cacert=trust.pem", "is not for localhost", 6),
        ("127.0.0.1", "", "TLS", 6),
    ] {
        assert_exits(code, whoami(host, options), reason);
    }
}

#[test]
fn a_terminal_has_completion_and_a_history_without_passwords() {
    let ensemble = start("S", "");
    script(
        &ensemble,
        "create -p /shop/config {\"currency\":\"EUR\"}\ncreate -p /shop/locks/orders",
    );
    let mut terminal = Terminal::start(shell(&ensemble, ""), 84, 60);
    enter(&mut terminal, "cr\t-p -e -s /sh\t/workers/w- 10.0.0.7:9000");
    assert!(enter(&mut terminal, "tr\t/sh\t").contains("└── w-0000000000"));
    enter(&mut terminal, "du /shop");
    assert!(enter(&mut terminal, "get -w /shop/c\t").contains("EUR"));
    check(&ensemble, "> set /shop/config changed");
    terminal.wait_for("NodeDataChanged /shop/config\nzk> ");
    assert!(enter(&mut terminal, "delete /shop").contains("has children"));
    terminal.send("ls /shop/\t\t");
    terminal.wait_for("workers\nzk> ls /shop/");
    terminal.record("shell");
    // Ctrl-U empties the line.
    terminal.send("\x15");
    enter(&mut terminal, "create '/a b' blank");
    assert!(enter(&mut terminal, "get /a\t").contains("\nblank"));
    for line in ["addauth digest a:hunter2", "adauth digest a:hunter2", " set /shop hunter2"] {
        enter(&mut terminal, line);
    }
    drop(terminal);

    let history = ensemble.dir().join("zabra/history");
    assert!(!fs::read_to_string(&history).unwrap().contains("hunter2"));
    assert_eq!(history.metadata().unwrap().permissions().mode() & 0o77, 0);
    let mut terminal = Terminal::start(shell(&ensemble, ""), 84, 60);
    assert!(enter(&mut terminal, "\x1b[A").contains("\nblank"));
    terminal.send("sync\rversion\rquit\r");
    terminal.wait_for("CLI version");
    assert!(terminal.wait_for_exit().success());

    fs::write(&history, b"\xff\n").unwrap();
    Terminal::start(shell(&ensemble, ""), 200, 60).wait_for("zabra/history");
}

#[test]
fn the_session_its_logins_and_its_watches_survive_a_killed_server() {
    let mut ensemble = start("S", "");
    let mut terminal = Terminal::start(shell(&ensemble, ""), 100, 40);
    for line in ["addauth digest a:b", "create -e /e mine auth::r", "stat -w /new", "addWatch /all"]
    {
        enter(&mut terminal, line);
    }
    ensemble.members[0].kill();
    terminal.wait_for("the connection was lost");
    assert_exits(6, script(&ensemble, "ls /"), "can't open a session");
    ensemble.start_all().unwrap();
    terminal.wait_for("reconnected with the same session");
    assert!(enter(&mut terminal, "get /e").contains("\nmine"));
    script(&ensemble, "create /new\ncreate -p /all/a");
    terminal.wait_for("NodeCreated /new");
    terminal.wait_for("NodeCreated /all/a\nzk> ");
    terminal.send("\x04");
    assert!(terminal.wait_for_exit().success());
}

#[test]
fn data_that_looks_like_the_help_option_is_an_error() {
    let ensemble = start("S", "");
    for command in ["create", "set"] {
        assert_eq!(script(&ensemble, &format!("{command} /a '-host db'")).0, 2);
        let code = |words| run(&mut shell(&ensemble, &format!("{command} {words}"))).0;
        assert_eq!(["/a -host", "/a -- -host", "--help"].map(code), [2, 0, 0]);
    }
}

#[test]
fn a_script_writes_nothing_after_its_session_has_expired() {
    let ensemble = start("S", "maxSessionTimeout=5000");
    let mut command = shell(&ensemble, "");
    command.stdin(Stdio::piped()).stderr(Stdio::piped());
    let mut process = command.stdout(Stdio::null()).spawn().unwrap();
    let (pid, mut input) = (Pid::from_child(&process), process.stdin.take().unwrap());
    let exists = |name| script(&ensemble, "ls /").1.contains(name);
    writeln!(input, "create -e /lock").unwrap();
    wait_until("the lock", PATIENCE, || exists("lock")).unwrap();
    kill_process(pid, Signal::STOP).unwrap();
    let expired = wait_until("the expiry", PATIENCE, || !exists("lock"));
    kill_process(pid, Signal::CONT).unwrap();
    expired.unwrap();
    // Meanwhile, the shell notices that it is disconnected.
    assert!(!exists("late"));
    writeln!(input, "create /late").unwrap();
    drop(input);
    assert_eq!(process.wait_with_output().unwrap().status.code(), Some(6));
    assert!(!exists("late"));
}

#[test]
fn deleteall_asks_a_person_and_prints_the_restore_of_the_moment_after_the_answer() {
    let ensemble = start("S", "");
    script(&ensemble, "create -p /team/a/b");
    let mut command = shell(&ensemble, "--user alice --digest");
    command.env("ZOOKEEPER_PASSWORD", "hers");
    let mut terminal = Terminal::start(command, 250, 40);
    let server = format!("localhost:{}", ensemble.members[0].client.port());
    enter(&mut terminal, &format!("connect {server}/team"));
    terminal.send("deleteall /a\r");
    terminal.wait_for("Delete /team/a: 2 nodes? [y/N]");
    terminal.send("\x03");
    terminal.wait_for("nothing was deleted");
    enter(&mut terminal, "create -e /a/lock");
    terminal.send("deleteall /a\r");
    terminal.wait_for("3 nodes (1 ephemeral");
    let written = run(&mut shell(&ensemble, "set /team/a/b late -o json")).1;
    let written: Value = serde_json::from_str(&written).unwrap();
    let written = zk_commands::arguments::zxid(written["stat"]["mzxid"].as_str().unwrap()).unwrap();
    terminal.send("y\r");
    let screen = terminal.wait_for("Deleted 3 nodes.");
    // The last transaction closed the writer's session.
    let undo = format!("{PROGRAM} restore --server {server} --user super /team/a --deleted-by 0x");
    let (_, rest) = screen.split_once(&undo).expect(&screen);
    assert!(
        rest.lines().next().unwrap().ends_with(&format!(" --at {:#x}", written.0 + 1)),
        "{screen}"
    );

    let mut declined = Terminal::start(shell(&ensemble, "deleteall /team"), 250, 24);
    declined.wait_for("1 node? [y/N]");
    declined.send("\r");
    assert_eq!(declined.wait_for_exit().code(), Some(1));
    Terminal::start(shell(&ensemble, "deleteall /team --yes"), 250, 24).wait_for("Deleted 1 node.");
}

#[test]
fn a_recursive_set_acl_that_fails_says_how_many_nodes_it_has_changed() {
    let ensemble = start("S", "");
    let lines =
        "create /a\ncreate /a/b x world:anyone:r\ncreate /a/c\nsetAcl -R /a world:anyone:rw";
    assert_exits(
        3,
        script(&ensemble, lines),
        "2 of 3 nodes already have the new list: /a/b: permission",
    );
}
