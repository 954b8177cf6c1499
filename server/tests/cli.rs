//! The commands of `zabra`, run as processes.

use std::fs;
use std::io::{Read, Write};
use std::net::TcpListener;
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::path::Path;
use std::process::{Command, Output};
use zk_protocol::ids::Zxid;
use zk_storage::{Directories, LogOptions, TxnLog, read_log_file};

fn server(args: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_zabra")).args(args).output().unwrap()
}

fn stdout(output: &Output) -> String {
    String::from_utf8_lossy(&output.stdout).into_owned()
}

fn stderr(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

fn golden(name: &str) -> String {
    format!("{}/tests/golden/java-3.9.5/{name}", std::env::current_dir().unwrap().display())
}

/// Creates a directory with a `zoo.cfg`, and returns the file's path with it.
fn member(config: &str) -> (tempfile::TempDir, String) {
    let dir = tempfile::tempdir().unwrap();
    let cfg = dir.path().join("zoo.cfg");
    let text = format!(
        "dataDir={0}/data\ndataLogDir={0}/log\nclientPort=2181\n{config}",
        dir.path().display()
    );
    fs::write(&cfg, text).unwrap();
    (dir, cfg.display().to_string())
}

#[test]
fn the_version_begins_with_that_of_apache_zookeeper() {
    let output = server(&["--version"]);
    assert_eq!(stdout(&output).trim(), format!("zabra {}", zk_admin_api::member::VERSION));
}

#[test]
fn an_invalid_configuration_gives_one_line_and_exit_code_2() {
    let (dir, cfg) = member("tickTime=soon\n");
    let output = server(&["run", &cfg]);
    assert_eq!(output.status.code(), Some(2));
    assert_eq!(
        stderr(&output),
        format!("zabra: {cfg}:4: tickTime: `soon` must be a whole number from 1 to 3600000\n")
    );
    let output = server(&["run", &format!("{}/none.cfg", dir.path().display())]);
    assert_eq!(output.status.code(), Some(2));
    assert_eq!(stderr(&output).lines().count(), 1);
    assert_eq!(server(&["walk"]).status.code(), Some(2));
}

#[test]
fn init_does_not_call_a_volume_empty_that_has_data_in_a_subdirectory() {
    for nested in ["data/data", "data/zookeeper/data", "log/old"] {
        let (dir, cfg) = member("");
        let files = dir.path().join(nested).join("version-2");
        fs::create_dir_all(&files).unwrap();
        fs::write(files.join("log.1"), "").unwrap();
        let output = server(&["init", &cfg, "--id=1", "--bootstrap=true"]);
        assert!(stderr(&output).contains(&format!("{nested} has;")), "{output:?}");
        assert!(!dir.path().join("data/version-2").exists());
    }
}

#[test]
fn only_a_later_adoption_of_the_same_member_discards_the_stored_membership() {
    let line = "server.1=127.0.0.1:2888:3888\n";
    let (dir, cfg) = member(&format!("initLimit=5\nsyncLimit=5\nstandaloneEnabled=false\n{line}"));
    let dynamic = format!("-DdynamicConfigFile={}/data/members", dir.path().display());
    let init = |cluster, adoption| {
        let file = dir.path().join("adoption").display().to_string();
        fs::write(&file, adoption).unwrap();
        let arguments =
            ["init", &cfg, &dynamic, "--id=1", "--cluster-id", cluster, "--adopt-file", &file];
        server(&arguments).status.success()
    };
    assert!(init("a", "first"));
    let stored = dir.path().join("data/members.100000000");
    fs::write(&stored, line).unwrap();
    assert!(init("a", "first") && !init("b", "first") && stored.exists());
    assert!(!server(&["init", &cfg, &dynamic, "--id=2", "--adopt=second"]).status.success());
    assert!(!init("b", "second") && stored.exists());
    assert!(init("a", "second") && !stored.exists());
    assert!(!dir.path().join("data/version-2/adopted").exists());
}

#[test]
#[ignore = "needs root: cargo xtask test"]
fn init_gives_the_files_to_an_owner_and_follows_no_link() {
    let (dir, cfg) = member("");
    let at = |path: &str| dir.path().join(path);
    // Other users may have no access to the build directory.
    let built = env!("CARGO_BIN_EXE_zabra");
    assert!(Command::new("cp").arg(built).arg(at("server")).status().unwrap().success());
    let init = |id: u32| {
        let mut init = Command::new("setpriv");
        init.arg("--bounding-set=-all,+chown,+dac_override,+setgid,+setuid").arg(at("server"));
        init.args(["init", &cfg, "--id=1", &format!("--owner={id}:7")]).output().unwrap()
    };
    fs::create_dir_all(at("data/.snapshot")).unwrap();
    symlink(dir.path(), at("data/link")).unwrap();
    for id in [1000, 1001] {
        let output = init(id);
        assert!(output.status.success(), "{output:?}");
        for path in ["data", "data/myid", "log/version-2", "log/zabra.lock"] {
            let meta = fs::metadata(at(path)).unwrap();
            assert_eq!((meta.uid(), meta.gid()), (id, 7), "{path}");
        }
    }
    fs::write(at("private"), "password").unwrap();
    fs::set_permissions(at("private"), fs::Permissions::from_mode(0o600)).unwrap();
    for (link, target) in [("data/myid", "private"), ("data/zabra.lock", "private"), ("log", ".")] {
        fs::rename(at(link), at("original")).unwrap();
        symlink(at(target), at(link)).unwrap();
        let output = init(1001);
        assert!(!output.status.success() && !stderr(&output).contains("password"), "{output:?}");
        fs::remove_file(at(link)).unwrap();
        fs::rename(at("original"), at(link)).unwrap();
    }
    assert_eq!(fs::read(at("private")).unwrap(), b"password");
    for path in ["private", "data/.snapshot"] {
        assert_eq!(fs::metadata(at(path)).unwrap().uid(), 0);
    }
}

#[test]
fn init_can_run_again_and_refuses_the_disk_of_another_member() {
    let (dir, cfg) = member("");
    let data = dir.path().join("data");
    let init = |args: &[&str]| {
        let all = [&["init", cfg.as_str()][..], args].concat();
        server(&all)
    };
    let output = init(&["--id", "3", "--cluster-id", "c-1", "--bootstrap", "true"]);
    assert!(output.status.success(), "{output:?}");
    assert_eq!(fs::read_to_string(data.join("myid")).unwrap(), "3\n");
    assert_eq!(fs::read_to_string(data.join("cluster-id")).unwrap(), "c-1\n");
    assert!(data.join("version-2").is_dir() && dir.path().join("log/version-2").is_dir());
    // Java's script writes the marker to dataDir, Java's server looks for it in dataLogDir.
    assert!(data.join("initialize").exists() && dir.path().join("log/initialize").exists());

    // A pod that joins later must not bootstrap: the marker is deleted.
    assert!(init(&["--id", "3", "--cluster-id", "c-1"]).status.success());
    assert!(!data.join("initialize").exists() && !dir.path().join("log/initialize").exists());

    let other = init(&["--id", "4"]);
    assert_eq!(other.status.code(), Some(1));
    assert!(stderr(&other).contains("says 3, not 4"), "{}", stderr(&other));
    let other = init(&["--id", "3", "--cluster-id", "c-2"]);
    assert_eq!(other.status.code(), Some(1));
    assert!(stderr(&other).contains("says c-1, not c-2"), "{}", stderr(&other));
}

#[test]
fn init_writes_no_marker_to_a_disk_with_data() {
    let (dir, cfg) = member("");
    let version = dir.path().join("data/version-2");
    fs::create_dir_all(&version).unwrap();
    fs::copy(golden("version-2/snapshot.0"), version.join("snapshot.0")).unwrap();
    let output = server(&["init", &cfg, "--id", "1", "--bootstrap", "true"]);
    assert!(output.status.success(), "{output:?}");
    assert!(!dir.path().join("data/initialize").exists());
}

#[test]
fn init_reads_from_a_file_whether_to_bootstrap() {
    let (dir, cfg) = member("");
    let file = dir.path().join("bootstrap").display().to_string();
    let marker = dir.path().join("data/initialize");
    let init = || server(&["init", &cfg, "--id", "1", "--bootstrap-file", &file]);
    assert!(init().status.success());
    assert!(!marker.exists());
    fs::write(&file, "true\n").unwrap();
    assert!(init().status.success());
    assert!(marker.exists());
    fs::write(&file, "perhaps").unwrap();
    assert_eq!(init().status.code(), Some(1));
}

#[test]
fn ready_finds_a_moved_admin_server_and_rejects_that_of_another_server() {
    let (_dir, cfg) = member("");
    let socket = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = socket.local_addr().unwrap().port();
    std::thread::spawn(move || {
        let (mut stream, _) = socket.accept().unwrap();
        let _request = stream.read(&mut [0; 1024]).unwrap();
        let page = b"HTTP/1.1 200 OK\r\n\r\n{\"client_port\":2182}";
        stream.write_all(page).unwrap();
    });
    let output = server(&["ready", &format!("-Dadmin.serverPort={port}"), &cfg]);
    assert_eq!(output.status.code(), Some(1));
    let expected = "client_port is 2182, not 2181\n";
    assert!(stderr(&output).ends_with(expected), "{output:?}");
}

#[test]
fn snapshot_verify_finds_damage() {
    let output = server(&["snapshot", "verify", &golden("")]);
    assert!(output.status.success(), "{output:?}");
    assert_eq!(stdout(&output).lines().count(), 4);
    assert!(stdout(&output).lines().all(|line| line.contains(": ok, zxid ")));

    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("snapshot.17");
    let mut bytes = fs::read(golden("version-2/snapshot.17")).unwrap();
    bytes[900] ^= 4;
    fs::write(&file, bytes).unwrap();
    let output = server(&["snapshot", "verify", &file.display().to_string()]);
    assert_eq!(output.status.code(), Some(1));
    assert!(stdout(&output).contains(": damaged: "), "{output:?}");
}

#[test]
fn snapshot_dump_writes_text_or_json_lines() {
    let file = golden("version-2/snapshot.17.snappy");
    let text = stdout(&server(&["snapshot", "dump", "--data", &file]));
    assert!(
        text.starts_with("zxid 0x17, 17 nodes\nsession 0x100002e5c280000 timeout 30000 ms\n/\n"),
        "{text}"
    );
    assert!(text.contains("\n/ünïcödé\n"), "{text}");
    assert!(text.contains("\n  data count=100,bytes=-1\n"), "{text}");
    let json = stdout(&server(&["snapshot", "dump", "-o", "json", &file]));
    let lines: Vec<serde_json::Value> =
        json.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert_eq!(lines.len(), 1 + 17);
    let plain = lines.iter().find(|line| line["path"] == "/plain").unwrap();
    assert_eq!((&plain["version"], &plain["mzxid"]), (&1.into(), &"0xb".into()));
}

#[test]
fn txnlog_dump_and_verify_read_a_log() {
    let log = golden("version-2/log.1");
    let text = stdout(&server(&["txnlog", "dump", &log]));
    assert_eq!(text.lines().count(), 23);
    assert!(text.lines().next().unwrap().ends_with("createSession timeout 30000 ms"), "{text}");
    assert!(text.contains(" multi [create /m; setData /m; check /m]\n"), "{text}");
    assert!(text.contains(" error -110\n"), "{text}");
    let json = stdout(&server(&["txnlog", "dump", "-o", "json", "--from", "0x17", &log]));
    let line: serde_json::Value = serde_json::from_str(json.trim()).unwrap();
    assert_eq!(line["zxid"], "0x17");
    assert_eq!(line["path"], "/zookeeper/quota/plain/zookeeper_stats");

    let output = server(&["txnlog", "verify", &golden("")]);
    assert!(output.status.success(), "{output:?}");
    assert!(stdout(&output).ends_with("23 transactions, 0x1 to 0x17\n"), "{output:?}");
    let dir = tempfile::tempdir().unwrap();
    let mut bytes = fs::read(&log).unwrap();
    // A transaction of an unknown type.
    let unknown = dir.path().join("log.1").display().to_string();
    let changed = |number| (number == 2).then_some(TYPE);
    fs::write(&unknown, copy_log(&bytes, |_| true, changed)).unwrap();
    let json = stdout(&server(&["txnlog", "dump", "-o", "json", &unknown]));
    let line: serde_json::Value = serde_json::from_str(json.lines().nth(1).unwrap()).unwrap();
    assert_eq!(line["zxid"], "0x2");
    assert!(line["problem"].is_string(), "{line}");
    bytes[200] ^= 1;
    fs::write(dir.path().join("log.1"), bytes).unwrap();
    let output = server(&["txnlog", "verify", "-o", "json", &dir.path().display().to_string()]);
    assert_eq!(output.status.code(), Some(1));
    assert!(stdout(&output).contains(r#""whole":false"#), "{output:?}");
}

#[test]
fn txnlog_verify_accepts_a_gap_that_a_leaders_snapshot_has_left() {
    let (data, logs) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let (_, payload) = read_log_file(golden("version-2/log.1").as_ref()).next().unwrap().unwrap();
    for (previous, zxid) in [(0, 1), (9, 0x2_0000_0001_i64)] {
        let options = LogOptions::of(&zk_config::StorageConfig::default());
        let options = LogOptions { pre_alloc_bytes: 4096, ..options };
        let mut log = TxnLog::open(logs.path(), options, Zxid(previous), &[]).unwrap();
        let payload = [&payload[..12], &zxid.to_be_bytes(), &payload[20..]].concat();
        log.append(Zxid(zxid), &payload).unwrap();
        log.commit().unwrap();
    }
    let [data_dir, log_dir] = [&data, &logs].map(|dir| dir.path().to_str().unwrap());
    let output = server(&["txnlog", "verify", log_dir]);
    assert!(output.status.code() == Some(3) && stdout(&output).contains("note: "), "{output:?}");
    let is_whole =
        || server(&["txnlog", "verify", log_dir, "--data-dir", data_dir]).status.success();
    fs::write(data.path().join("snapshot.9"), "").unwrap();
    assert!(!is_whole(), "the member took that snapshot itself");
    // The marks of Zabra, and an epoch file of Apache's.
    for name in ["gap.9", "apache.9", "acceptedEpoch"] {
        fs::write(data.path().join(name), "1").unwrap();
        assert!(is_whole(), "{name}");
        fs::remove_file(data.path().join(name)).unwrap();
    }
}

#[test]
fn txnlog_trim_ends_a_log_after_a_transaction_or_before_damage() {
    let dir = tempfile::tempdir().unwrap();
    let log = dir.path().join("log.1");
    let path = log.display().to_string();
    let bytes = fs::read(golden("version-2/log.1")).unwrap();
    fs::write(&log, &bytes).unwrap();

    let output = server(&["txnlog", "trim", "--to", "0x10", &path]);
    assert!(output.status.success(), "{output:?}");
    assert_eq!(stdout(&output), format!("{path}.trimmed: 16 transactions, 0x1 to 0x10\n"));
    assert_eq!(fs::read(&log).unwrap(), bytes, "the log does not change");
    let trimmed = fs::read(dir.path().join("log.1.trimmed")).unwrap();
    assert_eq!(bytes[..trimmed.len()], trimmed);
    let output = server(&["txnlog", "verify", &format!("{path}.trimmed")]);
    assert!(stdout(&output).ends_with("16 transactions, 0x1 to 0x10\n"));
    // An existing file is not overwritten.
    let output = server(&["txnlog", "trim", "--to", "0x10", &path]);
    assert_eq!(output.status.code(), Some(1));
    assert!(stderr(&output).contains(".trimmed: File exists"), "{output:?}");
    let output = server(&["txnlog", "trim", "--to", "0x99", &path]);
    assert_eq!(output.status.code(), Some(2));
    assert!(
        stderr(&output).ends_with("transaction 0x99 is not in this log; the log has 0x1 to 0x17\n"),
        "{output:?}"
    );

    // Damage with intact transactions after it.
    let mut damaged = bytes.clone();
    damaged[trimmed.len() + 30] ^= 1;
    fs::write(&log, &damaged).unwrap();
    let output = server(&["txnlog", "trim", "--in-place", "-o", "json", &path]);
    assert!(output.status.success(), "{output:?}");
    let line: serde_json::Value = serde_json::from_str(stdout(&output).trim()).unwrap();
    assert_eq!((&line["transactions"], &line["last"]), (&16.into(), &"0x10".into()));
    assert!(line["leftOut"].as_str().unwrap().contains("transaction 0x12 is intact"), "{line}");
    assert_eq!(fs::read(&log).unwrap(), trimmed);
}

/// A byte of a transaction's time.
const TIME: usize = 27;
/// A byte of its type.
const TYPE: usize = 31;

/// Copies some records of a log, and changes a byte of some of them. Source of the format:
/// `FileTxnLog.java`.
fn copy_log(
    bytes: &[u8],
    is_copied: impl Fn(usize) -> bool,
    changed_byte: impl Fn(usize) -> Option<usize>,
) -> Vec<u8> {
    let (mut log, mut at) = (bytes[..16].to_vec(), 16);
    for number in 1.. {
        let len = u32::from_be_bytes(bytes[at + 8..at + 12].try_into().unwrap());
        let (payload, end) = (at + 12, at + 12 + len as usize + 1);
        if len == 0 {
            break;
        }
        if is_copied(number) {
            let mut payload = bytes[payload..end - 1].to_vec();
            if let Some(changed) = changed_byte(number) {
                payload[changed] ^= 1;
            }
            let (a, b) = payload.iter().fold((1_u64, 0_u64), |(a, b), byte| {
                let a = (a + u64::from(*byte)) % 65_521;
                (a, (b + a) % 65_521)
            });
            log.extend((b << 16 | a).to_be_bytes());
            log.extend(len.to_be_bytes());
            log.extend(payload);
            log.push(0x42);
        }
        at = end;
    }
    log.extend([0; 64]);
    log
}

#[test]
fn txnlog_compare_compares_the_zxids_that_both_logs_cover() {
    let dir = tempfile::tempdir().unwrap();
    let whole = golden("version-2/log.1");
    let bytes = fs::read(&whole).unwrap();
    let copy = |name: &str, is_copied: fn(usize) -> bool, changed: fn(usize) -> Option<usize>| {
        let path = dir.path().join(name);
        fs::write(&path, copy_log(&bytes, is_copied, changed)).unwrap();
        path.display().to_string()
    };
    let part = copy("log.5", |number| (5..=16).contains(&number), |_| None);
    let output = server(&["txnlog", "compare", &whole, &part]);
    assert!(output.status.success(), "{output:?}");
    assert_eq!(
        stdout(&output),
        "0x1 to 0x17, 0x5 to 0x10: 12 the same, 0 only left, 0 only right, 0 changed\n"
    );
    let other = copy("log.1", |number| number != 7, |number| (number == 9).then_some(TIME));
    let output = server(&["txnlog", "compare", &whole, &other]);
    assert_eq!(output.status.code(), Some(1));
    assert_eq!(
        stdout(&output),
        "- 0x7\n~ 0x9 header\n0x1 to 0x17, 0x1 to 0x17: 21 the same, 1 only left, 0 only right, 1 changed\n"
    );
    let output = server(&["txnlog", "compare", "-o", "json", &other, &whole]);
    let text = stdout(&output);
    let first: serde_json::Value = serde_json::from_str(text.lines().next().unwrap()).unwrap();
    assert_eq!((&first["zxid"], &first["in"]), (&"0x7".into(), &"right".into()));
    assert!(text.ends_with("\"same\":21}\n"), "{text}");
}

#[test]
fn snapshot_compare_lists_differences_by_node_or_by_subtree() {
    let (old, new) = (golden("version-2/snapshot.0"), golden("version-2/snapshot.17"));
    let packed = golden("version-2/snapshot.17.gz");
    let output = server(&["snapshot", "compare", &new, &packed]);
    assert!(output.status.success(), "{output:?}");
    assert_eq!(
        stdout(&output),
        "0x17 with 17 nodes, 0x17 with 17: 0 only left, 0 only right, 0 changed\n"
    );

    let output = server(&["snapshot", "compare", &old, &new]);
    assert_eq!(output.status.code(), Some(1));
    let text = stdout(&output);
    assert!(text.contains("\n+ /plain\n"), "{text}");
    assert!(text.contains("+ session 0x100002e5c280000\n"), "{text}");
    assert!(text.contains("~ / pzxid cversion\n"), "{text}");
    assert!(
        text.ends_with("0x0 with 4 nodes, 0x17 with 17: 0 only left, 14 only right, 2 changed\n"),
        "{text}"
    );

    let output = server(&["snapshot", "compare", "--nodes", "12", "-o", "json", &old, &new]);
    let lines: Vec<serde_json::Value> =
        stdout(&output).lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert_eq!(lines.len(), 2, "{lines:?}");
    assert_eq!(lines[0]["path"], "/");
    assert_eq!(lines[0]["right"]["nodes"], 16);
    assert_eq!(lines[1]["onlyRight"], 14);
    assert_eq!(server(&["snapshot", "compare", &old, "zoo.cfg"]).status.code(), Some(2));
}

#[test]
fn directories_without_access_give_one_line_and_exit_code_1() {
    let (dir, cfg) = member("admin.enableServer=false\n");
    // Root may access everything. Another user needs access to the program, too.
    let program = dir.path().join("zabra");
    fs::copy(env!("CARGO_BIN_EXE_zabra"), &program).unwrap();
    let allow = |path: &Path, mode| {
        fs::set_permissions(path, fs::Permissions::from_mode(mode)).unwrap();
    };
    allow(dir.path(), 0o755);
    let is_root = rustix::process::geteuid().is_root();
    let run_without_root = || {
        let mut command = Command::new(if is_root { "setpriv" } else { "env" });
        if is_root {
            command.args(["--reuid=65534", "--regid=65534", "--clear-groups"]);
        }
        let output = command.arg(&program).args(["run", &cfg]).output().unwrap();
        let last = stderr(&output).lines().last().unwrap_or_default().to_owned();
        (output.status.code(), last)
    };
    let data = dir.path().join("data");
    let advice =
        "Permission denied (os error 13); the user that runs the server needs to read and write it";
    if is_root {
        assert_eq!(
            run_without_root(),
            (Some(1), format!("zabra: can't create {}/version-2: {advice}", data.display()))
        );
    }
    fs::create_dir_all(data.join("version-2")).unwrap();
    fs::create_dir_all(dir.path().join("log/version-2")).unwrap();
    allow(&data, 0o777);
    allow(&dir.path().join("log"), 0o777);
    allow(&data.join("version-2"), 0o555);
    let (code, line) = run_without_root();
    assert_eq!(code, Some(1));
    assert!(
        line.starts_with(&format!("zabra: can't write {}/version-2/", data.display()))
            && line.ends_with(advice),
        "{line}"
    );
    allow(&data.join("version-2"), 0o777);
    let logs = dir.path().join("log/version-2");
    allow(&logs, 0o777);
    fs::copy(golden("version-2/log.1"), logs.join("log.1")).unwrap();
    allow(&logs.join("log.1"), 0o000);
    assert_eq!(
        run_without_root(),
        (Some(1), format!("zabra: can't sync {}/log.1: {advice}", logs.display()))
    );
}

#[test]
fn purge_deletes_files_that_the_latest_snapshots_do_not_need() {
    let (dir, cfg) = member("");
    let (data, log) = (dir.path().join("data/version-2"), dir.path().join("log/version-2"));
    fs::create_dir_all(&data).unwrap();
    fs::create_dir_all(&log).unwrap();
    for zxid in ["0", "4", "9", "17"] {
        fs::copy(golden("version-2/snapshot.17"), data.join(format!("snapshot.{zxid}"))).unwrap();
    }
    for zxid in ["1", "5", "a"] {
        fs::copy(golden("version-2/log.1"), log.join(format!("log.{zxid}"))).unwrap();
    }
    let output = server(&["purge", "-n", "2", &cfg]);
    assert_eq!(output.status.code(), Some(2), "fewer than 3 are refused, as in Java");
    let config = fs::read_to_string(&cfg).unwrap();
    fs::write(&cfg, format!("{config}autopurge.snapRetainCount=4\n")).unwrap();
    assert_eq!(stdout(&server(&["purge", &cfg])), "nothing to delete\n");
    let output = server(&["purge", "-n", "3", &cfg]);
    fs::write(&cfg, config).unwrap();
    assert!(output.status.success(), "{output:?}");
    assert_eq!(stdout(&output), format!("deleted {}\n", data.join("snapshot.0").display()));
    fs::copy(golden("version-2/snapshot.17"), data.join("snapshot.18")).unwrap();
    let output = server(&["purge", "--data-dir", &parent(&data), "--data-log-dir", &parent(&log)]);
    assert_eq!(
        stdout(&output),
        format!(
            "deleted {}\ndeleted {}\n",
            data.join("snapshot.4").display(),
            log.join("log.1").display()
        )
    );
    assert_eq!(stdout(&server(&["purge", &cfg])), "nothing to delete\n");
    let aside = log.join("damaged");
    fs::create_dir(&aside).unwrap();
    assert_eq!(stdout(&server(&["purge", "-n", "4", &cfg])), "nothing to delete\n");
    assert_eq!(stdout(&server(&["purge", &cfg])), format!("deleted {}\n", aside.display()));
    assert_eq!(
        stdout(&server(&["purge", "-o", "json", &cfg])),
        "{\"deleted\":[],\"oldestKept\":\"0x9\"}\n"
    );
}

#[test]
fn purge_and_accept_loss_refuse_a_directory_that_is_no_data_dir() {
    let dir = tempfile::tempdir().unwrap();
    let option = format!("--data-dir={}", dir.path().display());
    for output in [server(&["purge", &option]), server(&["accept-loss", "--after=1", &option])] {
        assert_eq!(output.status.code(), Some(2), "{output:?}");
        assert!(stderr(&output).contains("version-2"), "{output:?}");
    }
}

#[test]
fn txnlog_trim_changes_no_log_that_a_server_uses_and_reports_a_deleted_one() {
    let dir = tempfile::tempdir().unwrap();
    let running = Directories::open(dir.path(), dir.path(), true).unwrap();
    let log = running.logs().join("log.1");
    // The file ends within its first record.
    fs::write(&log, &fs::read(golden("version-2/log.1")).unwrap()[..40]).unwrap();
    let trim = |log: &Path| server(&["txnlog", "trim", "--in-place", log.to_str().unwrap()]);
    assert!(stderr(&trim(&log)).contains("is in use by process"));
    let unused = dir.path().join("log.1");
    fs::rename(log, &unused).unwrap();
    assert!(stdout(&trim(&unused)).contains("deleted"));
    assert!(!unused.exists());
}

#[test]
fn a_container_refuses_options_that_only_a_script_has_and_prefers_jvmflags() {
    let (dir, _) = member("");
    let script =
        "# -Dzookeeper.old=1\nJVMFLAGS=\"-Dzookeeper.tickTime=5 -Da -Dzookeeper.log.dir=/\"";
    fs::write(dir.path().join("java.env"), script).unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_zabra"));
    command.arg("container").env("ZOO_CONF_DIR", dir.path());
    // The invalid id ends the program if nothing else does.
    let error = stderr(&command.env("ZOO_MY_ID", "-1").output().unwrap());
    assert!(error.contains("sets zookeeper.tickTime, but"), "{error}");
    command.env("SERVER_JVMFLAGS", "-Dzookeeper.tickTime=5");
    command.env("JVMFLAGS", "-Dzookeeper.tickTime=many");
    let error = stderr(&command.output().unwrap());
    assert!(error.contains("`many`"), "{error}");
}

#[test]
fn a_server_refuses_options_that_only_a_script_beside_its_configuration_has() {
    // The invalid value ends the program if nothing else does.
    let (dir, config) = member("syncLimit=many\n");
    let script = "SERVER_JVMFLAGS=-Dzookeeper.sessionRequireClientSASLAuth=true";
    fs::write(dir.path().join("zookeeper-env.sh"), script).unwrap();
    let error = stderr(&server(&["run", &config]));
    assert!(error.contains("sets zookeeper.sessionRequireClientSASLAuth, but"), "{error}");
    let error = stderr(&server(&["run", "-DsessionRequireClientSASLAuth=true", &config]));
    assert!(error.contains("`many`"), "{error}");
}

#[test]
fn a_server_refuses_a_port_for_metrics_with_tls_and_an_option_in_debians_environment() {
    // The second key ends the program if nothing else does.
    let (dir, config) = member("metricsProvider.httpsPort=7001\nssl.ocsp=true\n");
    assert!(stderr(&server(&["run", &config])).contains("httpsPort"));
    let script = "JAVA_OPTS=\"-Dzookeeper.sessionRequireClientSASLAuth=true\"";
    fs::write(dir.path().join("environment"), script).unwrap();
    assert!(stderr(&server(&["run", &config])).contains("sessionRequireClientSASLAuth"));
}

fn parent(path: &Path) -> String {
    path.parent().unwrap().display().to_string()
}
