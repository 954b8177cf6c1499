//! `doctor` with real problems. The test with a small disk needs root, and is in
//! `ensemble/full_disk.rs`.

use crate::tools::terminal::Terminal;
use crate::tools::{PROGRAM, SUPERUSER_CONFIG, run, tool};
use harness::pki::Authority;
use harness::wire::op;
use harness::{
    Client, Connect, Encoder, Ensemble, PATIENCE, Programs, Server, free_ports, wait_for,
    wait_until,
};
use serde_json::Value;
use std::fs;
use std::io::{BufRead as _, BufReader};
use std::net::TcpListener;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::Command;

/// Timeouts that survive a machine that stalls.
const CONFIG: &str = "maxSessionTimeout=600000\nsyncLimit=600\npreAllocSize=64\n";
/// Options against findings about the machine that runs the tests.
const ANY_FSYNC: &str = "--max-fsync-ms=600000";
const ANY_DISK: &str = "--skip=disk-space";

fn configure(layout: &str, config: &str) -> Ensemble {
    Ensemble::configure(
        &Programs::ours(PROGRAM),
        layout,
        &format!("{SUPERUSER_CONFIG}\nadmin.trustLoopback=true\n{CONFIG}{config}"),
    )
    .unwrap()
}

pub(super) fn start(layout: &str, config: &str) -> Ensemble {
    let mut ensemble = configure(layout, config);
    ensemble.start_all().unwrap();
    ensemble
}

/// Starts three members with `machine.c`, the last one with these variables.
pub(super) fn start_on_own_machines(variables: &[(&str, &str)]) -> Ensemble {
    let mut ensemble = configure("SSS", "");
    // Not in the ensemble's directory, which may forbid executable files.
    let library = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let library = library.path().join("machine.so");
    let arguments = ["-shared", "-fPIC", "tests/tools/machine.c", "-o"];
    let (code, _, errors) = run(Command::new("cc").args(arguments).arg(&library));
    assert_eq!(code, 0, "{errors}");
    for member in &mut ensemble.members {
        member.variables.push(("LD_PRELOAD".into(), library.clone().into()));
    }
    let variables = variables.iter().map(|(name, value)| (name.into(), value.into()));
    ensemble.members[2].variables.extend(variables);
    ensemble.start_all().unwrap();
    ensemble
}

pub(super) fn connect(server: &Server) -> Client {
    Client::connect(server.client, &Connect { timeout_ms: 600_000, ..Connect::default() }).unwrap()
}

fn exists(path: &str, watch: bool) -> Vec<u8> {
    Encoder::default().string(path).boolean(watch).0.clone()
}

pub(super) fn name(server: &Server) -> String {
    format!("127.0.0.1:{}", server.admin_port)
}

pub(super) fn doctor(ensemble: &Ensemble) -> Command {
    let mut command = tool("doctor", ensemble);
    command.arg("--user=super").env("ZOOKEEPER_PASSWORD", "change-me");
    command
}

fn doctor_of(option: &str, subject: impl AsRef<Path>) -> Command {
    let mut command = Command::new(PROGRAM);
    command.args(["doctor", "--timeout=60", ANY_DISK, option]).arg(subject.as_ref());
    command
}

/// The findings of one check, a line `severity: problem` for each.
pub(super) fn findings(command: &mut Command, check: &str) -> String {
    let (_, out, errors) = run(command.arg("--output=json"));
    let report: Value = serde_json::from_str(&out).expect(&errors);
    let all = report["findings"].as_array().unwrap().iter();
    let line = |finding: &Value| {
        ["severity", "problem"].map(|key| finding[key].as_str().unwrap()).join(": ") + "\n"
    };
    all.filter(|finding| finding["check"] == check).map(line).collect()
}

#[track_caller]
fn assert_finds(command: &mut Command, check: &str, text: &str) {
    let found = findings(command, check);
    assert!(found.contains(text), "{check} lacks {text:?}: {found}");
}

pub(super) fn wait_for_finding(command: impl Fn() -> Command, check: &str, text: &str) {
    wait_until(text, PATIENCE, || findings(&mut command(), check).contains(text)).unwrap();
}

#[track_caller]
fn assert_silent(command: &mut Command) {
    let (code, out, errors) = run(command);
    assert!(out.ends_with(": no problems found\n"), "{out}{errors}");
    assert_eq!((code, out.lines().count()), (0, 1), "{out}");
}

#[test]
fn a_healthy_ensemble_has_no_findings_and_checks_without_permission_are_named() {
    let ensemble = start_on_own_machines(&[]);
    let mut client = connect(&ensemble.members[0]);
    assert_eq!(client.create("/app", b"data", 0).unwrap(), 0);
    client.ask(op::EXISTS, &exists("/app", true)).unwrap();
    assert_finds(&mut doctor(&ensemble), "access", "may replace the access list of /");
    assert_eq!(run(tool("shell", &ensemble).args(["setAcl", "/", "world:anyone:cdrw"])).0, 0);
    wait_until("a protected root", PATIENCE, || {
        findings(&mut doctor(&ensemble), "access").is_empty()
    })
    .unwrap();
    // On a busy machine, a follower may lag for a moment.
    wait_until("no findings", PATIENCE, || {
        let (code, out, errors) = run(doctor(&ensemble).args([ANY_FSYNC, ANY_DISK]));
        let is_silent = code == 0 && out.ends_with(": no problems found\n");
        assert!(is_silent || out.contains("[lag]"), "{out}{errors}");
        is_silent
    })
    .unwrap();

    let (code, out, _) = run(tool("doctor", &ensemble).args([ANY_FSYNC, ANY_DISK, "--skip=lag"]));
    assert!(out.starts_with("skipped  This check needs the superuser"), "{out}");
    assert!(out.ends_with("no problems found, 1 check skipped\n"), "{out}");
    assert_eq!(code, 0);
}

#[test]
fn the_tools_work_on_a_shared_ensemble_and_words_that_list_its_paths_are_found() {
    let ensemble = start("S", "4lw.commands.whitelist=srvr,mntr,ruok,wchp,dump\n");
    assert!(!findings(&mut doctor(&ensemble), "access").contains("wchp"));
    let zk = |name, line: &str| {
        run(tool(name, &ensemble).args(line.split(' ')).env("ZOOKEEPER_PASSWORD", "change-me"))
    };
    for (name, line) in [
        ("shell", "--user=super create /zookeeper/config/tenants"),
        ("shell", "--user=super ls -R /"),
        ("history", "--user=super /"),
        ("top", "--once"),
    ] {
        let (code, _, errors) = zk(name, line);
        assert_eq!(code, 0, "{name} {line}: {errors}");
    }
    assert!(zk("shell", "ls /").2.contains("requires a login"));
    let found = findings(&mut tool("doctor", &ensemble), "access");
    assert!(found.ends_with(": dump, wchp.\n") && found.lines().count() == 1, "{found}");
}

#[test]
fn a_wrong_password_is_reported_and_a_tls_option_keeps_it_from_plain_http() {
    let ensemble = start("S", "");
    let (code, out, errors) = run(doctor(&ensemble).env("ZOOKEEPER_PASSWORD", "wrong"));
    assert_eq!(code, 5, "{out}{errors}");
    assert!(errors.contains("refuses the superuser's login"), "{errors}");
    assert!(out.contains("[access]"), "{out}");
    let trusted = ensemble.dir().join("ca.crt");
    fs::write(&trusted, &Authority::new("ca").certificate).unwrap();
    let (_, out, errors) = run(doctor(&ensemble).arg("--cacert").arg(trusted));
    assert!(out.contains("use --admin https://"), "{out}{errors}");
}

#[test]
fn a_public_page_is_requested_without_the_password() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let mut command = doctor_of("--admin", listener.local_addr().unwrap().to_string());
    let head = std::thread::spawn(move || {
        let lines = BufReader::new(listener.accept().unwrap().0).lines();
        lines.map(Result::unwrap).take_while(|line| !line.is_empty()).collect::<String>()
    });
    assert_eq!(run(command.arg("--user=super").env("ZOOKEEPER_PASSWORD", "hunter2")).0, 1);
    let head = head.join().unwrap();
    assert!(head.starts_with("GET /member") && !head.contains("hunter2"), "{head}");
}

#[test]
fn a_slow_disk_a_wrong_clock_and_a_stopped_member_are_shown_in_a_terminal() {
    let mut ensemble = start_on_own_machines(&[("FSYNC_MS", "200"), ("CLOCK_AHEAD_S", "3600")]);
    let slow = name(&ensemble.members[2]);
    let mut client = connect(&ensemble.members[2]);
    assert_eq!(client.create("/catalog", &vec![0; 900 << 10], 0).unwrap(), 0);
    wait_for_finding(|| doctor(&ensemble), "fsync", &format!("{slow} has a slow disk"));
    let follower = usize::from(ensemble.leader().unwrap() == 0);
    ensemble.members[follower].kill();

    // The advice repeats the name of the program, and the book shows it.
    let mut command = doctor(&ensemble);
    command.arg0("zabra");
    let mut terminal = Terminal::start(command, 100, 60);
    let screen = terminal.wait_for(" warnings");
    terminal.record("doctor");
    assert!(screen.starts_with("error    A member does not answer"), "{screen}");
    assert!(screen.contains(&format!("The clock of {slow} is at least 3")), "{screen}");
    assert!(screen.contains("\n         "), "long lines are wrapped: {screen}");
    assert_eq!(terminal.wait_for_exit().code(), Some(1));
}

#[test]
fn a_member_that_lags_then_stops_and_then_a_lost_quorum_are_found() {
    let mut ensemble = start("SSS", "");
    let leader = ensemble.leader().unwrap();
    let (first, second) = ((leader + 1) % 3, (leader + 2) % 3);
    let address = name(&ensemble.members[leader]);
    let ask_leader = || doctor_of("--admin", &address);
    ensemble.members[first].pause().unwrap();
    let _session_is_a_write = connect(&ensemble.members[leader]);
    wait_for_finding(ask_leader, "lag", &format!("server.{} is ", first + 1));

    ensemble.members[first].kill();
    wait_for_finding(
        ask_leader,
        "members",
        &format!("error: server.{} is not connected", first + 1),
    );
    let found = findings(&mut doctor(&ensemble), "members");
    assert!(found.contains(&name(&ensemble.members[first])), "{found}");
    assert_eq!(found.lines().count(), 1, "{found}");
    assert_eq!(findings(&mut doctor(&ensemble), "quorum"), "");
    let (_, out, _) = run(&mut doctor_of("--admin", name(&ensemble.members[second])));
    assert!(out.contains("list all of them in --admin"), "{out}");

    ensemble.members[leader].kill();
    wait_for_finding(|| doctor(&ensemble), "quorum", "error: No member");
    assert_finds(&mut doctor(&ensemble), "members", "it has no leader");
    ensemble.members[second].kill();
    assert_eq!(run(&mut doctor(&ensemble)).0, 1);
}

#[test]
fn standalone_servers_that_should_be_an_ensemble_are_found() {
    let ensembles = [start("S", ""), start("S", "")];
    let names = ensembles.each_ref().map(|ensemble| name(&ensemble.members[0]));
    let mut command = doctor_of("--admin", names.join(","));
    assert_finds(&mut command, "quorum", "error: Several servers lead");
}

#[test]
fn two_voters_on_one_machine_an_unknown_host_and_missing_backups_are_found() {
    let ensemble = start("SS", "server.3=missing.invalid:1:2:observer\n");
    assert_finds(&mut doctor(&ensemble), "size", "has 2 voters");
    assert_finds(&mut doctor(&ensemble), "placement", "2 of 2 voters run on one machine");
    assert_finds(&mut doctor(&ensemble), "dns", "can't resolve missing.invalid");
    assert_finds(doctor(&ensemble).arg("--max-backup-age-hours=0"), "backups", "No backup");
    assert_eq!(findings(doctor(&ensemble).arg("--skip=dns,size"), "size"), "");
}

#[test]
fn large_nodes_and_too_many_watches_are_found() {
    let ensemble =
        start("S", "jute.maxbuffer=8192\nwatchMaxBytes=20000\nsessionWatchMaxBytes=20000\n");
    let mut client = connect(&ensemble.members[0]);
    assert_eq!(client.create("/queue", &[0; 5000], 0).unwrap(), 0);
    for number in 0..10 {
        assert_eq!(client.create(&format!("/queue/{number:01000}"), b"x", 0).unwrap(), 0);
    }
    assert_finds(&mut doctor(&ensemble), "large-nodes", "warning: /queue has 4.9 KiB of data");
    assert_finds(&mut doctor(&ensemble), "large-nodes", "error: /queue has 10 children");

    for number in 0..90 {
        client.ask(op::EXISTS, &exists(&format!("/{number}"), true)).unwrap();
    }
    assert_finds(&mut doctor(&ensemble), "watches", "has 90 watches");
}

#[test]
fn the_client_that_causes_most_requests_and_one_that_exceeds_a_limit_are_named() {
    let ensemble = start("S", "limit.a.path=/limited\nlimit.a.children=1\n");
    let mut clients: Vec<_> = (0..6).map(|_| connect(&ensemble.members[0])).collect();
    for client in &mut clients {
        client.ask(op::EXISTS, &exists("/", false)).unwrap();
    }
    assert_eq!(findings(&mut doctor(&ensemble), "load"), "");
    let found = wait_for("the busy client", PATIENCE, || {
        for _ in 0..2000 {
            clients[0].send(op::EXISTS, &exists("/", false)).unwrap();
        }
        for _ in 0..2000 {
            clients[0].receive().unwrap();
        }
        Some(findings(&mut doctor(&ensemble), "load")).filter(|found| !found.is_empty())
    })
    .unwrap();
    let describe =
        |client: &Client, verb| format!("(session {:#x}, ip:127.0.0.1) {verb}", client.session.id);
    assert!(found.contains(&describe(&clients[0], "causes")), "{found}");
    assert_eq!(found.lines().count(), 1, "{found}");

    for path in ["/limited", "/limited/a"] {
        assert_eq!(clients[1].create(path, b"", 0).unwrap(), 0);
    }
    wait_until("the limited client", PATIENCE, || {
        assert_ne!(clients[1].create("/limited/b", b"", 0).unwrap(), 0);
        findings(&mut doctor(&ensemble), "load").contains(&describe(&clients[1], "exceeds"))
    })
    .unwrap();
}

#[test]
fn a_certificate_is_reported_two_weeks_before_it_expires_and_when_its_file_is_broken() {
    let start_with_days_left = |days: i64| {
        let config = format!(
            "secureClientPort={}\nsecureClientPortAddress=127.0.0.1\nssl.clientAuth=none\n\
             ssl.keyStore.location=DIR/key.pem\n",
            free_ports(1)[0]
        );
        let mut ensemble = configure("S", &config);
        let key = rcgen::KeyPair::generate().unwrap();
        let mut params = rcgen::CertificateParams::default();
        let end = jiff::Timestamp::now() + jiff::SignedDuration::from_hours(24 * days);
        params.not_after = std::time::SystemTime::try_from(end).unwrap().into();
        let pem = key.serialize_pem() + &params.self_signed(&key).unwrap().pem();
        fs::write(ensemble.members[0].dir.join("key.pem"), pem).unwrap();
        ensemble.start_all().unwrap();
        ensemble
    };
    assert_finds(&mut doctor(&start_with_days_left(13)), "certificates", "for clients expires on");
    assert_finds(&mut doctor(&start_with_days_left(-1)), "certificates", "error: The certificate");
    let ensemble = start_with_days_left(15);
    assert_eq!(findings(&mut doctor(&ensemble), "certificates"), "");
    fs::write(ensemble.members[0].dir.join("key.pem"), "broken").unwrap();
    wait_for_finding(|| doctor(&ensemble), "certificates", "can't be reloaded");
}

#[test]
fn a_data_directory_is_examined_while_it_is_in_use_and_damage_is_found() {
    let mut ensemble = start("S", "");
    let server = &mut ensemble.members[0];
    let data = server.dir.join("data");
    let examine = || doctor_of("--data-dir", &data);
    let mut client = connect(server);
    assert_silent(&mut examine());
    assert_eq!(client.create("/large", &vec![7; 600 << 10], 0).unwrap(), 0);
    assert_eq!(client.create("/later", b"", 0).unwrap(), 0);
    assert_finds(&mut examine(), "large-nodes", "/large has 600");
    server.stop().unwrap();

    // The first record follows the file's header, its checksum and its length. It ends with a digest.
    let log = data.join("version-2/log.1");
    let mut bytes = fs::read(&log).unwrap();
    let end = 28 + u32::from_be_bytes(bytes[24..28].try_into().unwrap()) as usize;
    bytes[end - 1] ^= 1;
    let checksum = simd_adler32::adler32(&&bytes[28..end]);
    bytes[20..24].copy_from_slice(&checksum.to_be_bytes());
    fs::write(log, bytes).unwrap();
    assert_finds(&mut examine(), "damage", "another digest: 1");

    for (file, at, text) in [
        ("log.1", 10_000, "error: A server can't load"),
        ("snapshot.0", 100, "warning: A snapshot is damaged"),
    ] {
        let file = data.join("version-2").join(file);
        let mut bytes = fs::read(&file).unwrap();
        bytes[at] ^= 1;
        fs::write(&file, &bytes).unwrap();
        assert_finds(&mut examine(), "damage", text);
        assert!(fs::read(&file).unwrap() == bytes);
    }

    fs::remove_file(data.join("version-2/snapshot.0")).unwrap();
    let (_, out, _) = run(examine().arg("--output=json"));
    assert!(out.contains(r#""advice":"If the server has a dataLogDir"#), "{out}");

    let empty = server.dir.join("version-2");
    fs::create_dir(&empty).unwrap();
    assert_eq!(run(&mut doctor_of("--data-dir", &server.dir)).0, 4);
    assert_eq!(fs::read_dir(empty).unwrap().count(), 0);
}

#[test]
fn risky_manifests_are_reported_and_the_examples_are_not() {
    let example = |name| doctor_of("-f", format!("../deploy/examples/{name}.yaml"));
    assert_silent(&mut example("production"));
    assert_finds(&mut example("small"), "access", "may replace the access list of /");
    for name in ["small", "observers", "external"] {
        assert_silent(example(name).arg("--skip=access"));
    }
    let file = tempfile::NamedTempFile::new().unwrap();
    let examine = |text: &str| {
        fs::write(&file, text).unwrap();
        run(doctor_of("--manifest", &file).arg("--skip=access"))
    };
    for (spec, check, expected) in [
        ("1", "size", 3),
        ("4", "size", 3),
        ("three", "size", 1),
        ("3, pod: {nodeSelector: {kubernetes.io/hostname: a}}", "placement", 3),
        ("3, pod: {affinity: {podAntiAffinity: {}}}", "placement", 3),
        ("3, storage: {type: Ephemeral}", "storage", 3),
        ("3, config: {autopurge.purgeInterval: 0}", "storage", 3),
        ("3, pod: {resources: {limits: {cpu: 1}}}", "cpu-limit", 3),
    ] {
        let head = "kind: Secret\n---\n---\nkind: ZooKeeperCluster\nmetadata: {name: \"a\\e\"}";
        let (code, out, errors) = examine(&format!("{head}\nspec: {{replicas: {spec}}}"));
        assert_eq!(code, expected, "{spec}: {out}{errors}");
        assert!(out.contains(&format!("[{check}]")) && !out.contains('\x1b'), "{out}");
    }
    for spec in ["0", "3, pod: {affinity: {nodeAffinity: {}}}"] {
        assert_eq!(
            examine(&format!("{{kind: ZooKeeperCluster, spec: {{replicas: {spec}}}}}")).0,
            0
        );
    }
    examine(r#"{kind: ZooKeeperCluster, metadata: {name: "\x9b"}, spec: {replicas: 1}}"#);
    let (_, out, _) = run(doctor_of("--manifest", &file).arg("--output=json"));
    assert!(out.contains(r"\u009b"), "{out}");
    assert_eq!([examine("kind: Secret").0, examine("a: [").0], [4, 2]);
}

#[test]
fn a_client_whose_timeout_was_cut_is_reported() {
    let ensemble = start("S", "");
    let _within_the_limit = connect(&ensemble.members[0]);
    assert_eq!(findings(&mut doctor(&ensemble), "timeouts"), "");
    let request = Connect { timeout_ms: 900_000, ..Connect::default() };
    let _beyond = Client::connect(ensemble.members[0].client, &request).unwrap();
    assert_finds(
        &mut doctor(&ensemble),
        "timeouts",
        "1 of its clients, such as from 900000 ms to 600000 ms",
    );
}
