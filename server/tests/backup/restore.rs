//! Restores of what real servers have archived, compared with a model.

use crate::backup::model::{ROOT, Tree, Workload, connect, read_tree};
use harness::http::{SUPER_DIGEST, SUPERUSER};
use harness::wire::{code, op};
use harness::{Connect, Decoder, Encoder, Ensemble, PATIENCE, Programs, S3, Server, wait_until};
use std::fs;
use std::path::Path;
use std::process::{Command, Output};
use zk_archive::{Archive, Location};
use zk_config::{IdNeed, read_config};
use zk_storage::timeline::Source;

pub(crate) const PROGRAM: &str = env!("CARGO_BIN_EXE_zabra");

/// No timeout ends a session or a leadership, and members catch up from logs.
const CONFIG: &str = "initLimit=240\nsyncLimit=240\nmaxSessionTimeout=600000\nsnapCount=40\npreAllocSize=16\nsnapshotSizeFactor=0\n";

pub(crate) fn run(dir: &Path, line: &str) -> Output {
    let mut command = Command::new(PROGRAM);
    command.args(line.split(' ')).env("ZOOKEEPER_PASSWORD", "test");
    command.current_dir(dir).output().unwrap()
}

/// Runs the program in `dir`, and returns its output.
pub(crate) fn succeeds(dir: &Path, line: &str) -> String {
    let output = run(dir, line);
    assert!(output.status.success(), "{line}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// Returns standard output, followed by standard error.
#[track_caller]
pub(crate) fn exits(dir: &Path, line: &str, code: i32) -> String {
    let output = run(dir, line);
    assert_eq!(output.status.code(), Some(code), "{line}: {output:?}");
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

pub(crate) fn fails(dir: &Path, line: &str, reason: &str) {
    let error = exits(dir, line, 1);
    assert!(error.lines().last().unwrap().contains(reason), "{line}: {error}");
}

/// The exit code must be 3 if the command prints a warning or a gap, and otherwise 0.
pub(crate) fn completes(dir: &Path, line: &str) {
    let output = run(dir, line);
    let has_gap = String::from_utf8_lossy(&output.stdout).contains("\ngap ");
    let code = if has_gap || !output.stderr.is_empty() { 3 } else { 0 };
    assert_eq!(output.status.code(), Some(code), "{line}: {output:?}");
}

pub(crate) fn configure(layout: &str, config: &str) -> Ensemble {
    let programs =
        Programs { server: PROGRAM.into(), classpath: std::env::var("ZOOKEEPER_CLASSPATH").ok() };
    Ensemble::configure(&programs, layout, &format!("{CONFIG}{SUPER_DIGEST}{config}")).unwrap()
}

/// Adds an archive to a server's zoo.cfg.
fn add_archive(server: &Server, s3: &S3) -> Location {
    server.edit_config(|text| text + &s3.config("demo") + "archive.intervalMs=100\n").unwrap();
    let config = read_config(&server.dir.join("zoo.cfg"), &[], IdNeed::Ignored).unwrap();
    Location::of(&config.archive).unwrap()
}

/// The URL, and the options that reach it.
fn arguments(archive: &Location, prefix: &str) -> String {
    let endpoint = archive.endpoint.as_ref().unwrap();
    let credentials = archive.credentials_dir.as_ref().unwrap().display();
    format!("{} {prefix}endpoint {endpoint} {prefix}credentials-dir {credentials}", archive.url)
}

fn wait_until_archived(archive: &Location, zxid: i64) {
    let end = || Some(Archive::open(archive).ok()?.ranges().ok()?.last()?.to.zxid.0);
    wait_until("the archive", PATIENCE, || end() >= Some(zxid)).unwrap();
}

/// Starts an ensemble whose first member archives.
fn start_archived(layout: &str, s3: &S3) -> (Ensemble, Location, Workload) {
    let mut ensemble = configure(layout, "");
    let archive = add_archive(&ensemble.members[0], s3);
    ensemble.start_all().unwrap();
    let workload = Workload::new(&ensemble.members[0]);
    wait_until_archived(&archive, 0);
    (ensemble, archive, workload)
}

/// Follows `docs/operate/backup.md`.
fn start_restored(layout: &str, archive: &Location, at: &str) -> Ensemble {
    let mut ensemble = configure(layout, "");
    let (first, from) = (&ensemble.members[0].dir, arguments(archive, "--"));
    let output = run(first, &format!("archive restore {from} --at {at} --data-dir data"));
    assert!(output.status.success() && output.stderr.is_empty(), "{output:?}");
    for member in &ensemble.members[1..] {
        let copy = member.dir.join("data/version-2");
        fs::create_dir(&copy).unwrap();
        for file in fs::read_dir(first.join("data/version-2")).unwrap().flatten() {
            fs::copy(file.path(), copy.join(file.file_name())).unwrap();
        }
    }
    ensemble.start_all().unwrap();
    ensemble
}

/// Reads each member as a client that has seen ten more leaders than the archive.
fn assert_restored(ensemble: &Ensemble, workload: &Workload, index: usize) {
    for member in &ensemble.members {
        let tree = read_tree(member, workload.last_zxid() + (10 << 32));
        assert_eq!(tree, workload.restored(index), "state {index} on {member}");
        assert_eq!(member.metric("zk_digest_mismatches_count"), Ok(0));
    }
}

fn read_members(server: &Server) -> String {
    let mut request = Encoder::default();
    request.string("/zookeeper/config").boolean(false);
    let reply = connect(server, Connect::default()).ask(op::GET_DATA, &request.0);
    Decoder(&reply.unwrap().body).string().unwrap()
}

#[test]
#[ignore = "needs an S3 server: cargo xtask test full"]
fn an_ensemble_and_a_subtree_are_restored_to_twenty_random_moments() {
    let s3 = S3::start().unwrap();
    let (mut old, archive, mut workload) = start_archived("SSS", &s3);
    let mut indexes = Vec::new();
    for round in 0..2 {
        workload.run(40);
        let backup = format!("/commands/backup?name={round}");
        assert_eq!(
            old.members[0]
                .admin_request("POST", &backup)
                .authorization(SUPERUSER)
                .send()
                .unwrap()
                .status,
            200
        );
        let newest = || Some(Archive::open(&archive).ok()?.snapshots().ok()?.last()?.zxid.0);
        wait_until("the backup", PATIENCE, || newest() >= Some(workload.last_zxid())).unwrap();
        let leader = old.leader().unwrap();
        old.members[leader].stop().unwrap();
        old.start_all().unwrap();
        workload.client = connect(&old.members[0], Connect::resume(&workload.client.session));
        workload.run(40);
        indexes.push(workload.states.len() - 1);
        workload.delete_everything();
    }
    indexes.resize_with(20, || workload.random.usize(..workload.states.len()));
    let moment = |index: usize| match index % 2 {
        0 => format!("{:#x}", workload.states[index].zxid),
        _ => workload.states[index].time.clone(),
    };
    wait_until_archived(&archive, workload.client.ask(op::CLOSE_SESSION, &[]).unwrap().zxid);
    for &index in &indexes {
        let new = start_restored("S", &archive, &moment(index));
        assert_restored(&new, &workload, index);
        assert_eq!(read_members(&new.members[0]), "");
    }
    // Each restore raises the versions for the next one.
    let content = |tree: Tree| {
        Vec::from_iter(tree.into_iter().map(|(path, node)| (path, node.data, node.reader)))
    };
    let member = &old.members[0];
    let target =
        format!("--server {} --admin 127.0.0.1:{} --user super", member.client, member.admin_port);
    for index in indexes {
        let at = moment(index);
        let output = run(
            old.dir(),
            &format!("restore {target} --timeout 60 {ROOT} --at {at} --yes --discard-later-writes"),
        );
        // A random zxid may be that of a deletion, which the tool takes for the user's mistake.
        let is_deletion = String::from_utf8_lossy(&output.stderr).contains("series of deletions");
        assert_eq!(output.status.code(), Some(if is_deletion { 3 } else { 0 }), "{output:?}");
        assert_eq!(
            content(read_tree(member, 0)),
            content(workload.restored(index)),
            "state {index}"
        );
    }
}

#[test]
#[ignore = "needs an S3 server: cargo xtask test full"]
fn a_restored_member_has_no_old_sessions_and_grows_to_three_new_members() {
    let s3 = S3::start().unwrap();
    let (old, archive, mut workload) = start_archived("SS", &s3);
    let new_key = ["new sessions get keyed passwords"];
    wait_until("a key", PATIENCE, || {
        old.members.iter().any(|member| member.log().contains(new_key[0]))
    })
    .unwrap();
    workload.run(30);
    wait_until_archived(&archive, workload.last_zxid());
    let mut new = configure(
        "SSS",
        "reconfigEnabled=true\nskipACL=yes\nstandaloneEnabled=false\ndb.autocreate=false\n",
    );
    let line = |server: &Server| {
        format!(
            "server.{}=127.0.0.1:{}:{}:participant;{}",
            server.id, server.quorum_port, server.election_port, server.client
        )
    };
    let lines: Vec<_> = new.members.iter().map(line).collect();
    for (index, member) in new.members.iter().enumerate() {
        let servers = lines[..=index].join("\n");
        member.edit_config(|text| text.replace("\nserver.", "\n#") + &servers).unwrap();
    }
    let from = arguments(&archive, "--restore-");
    succeeds(
        &new.members[0].dir,
        &format!("init zoo.cfg --id 1 --bootstrap true --restore-at latest --restore-from {from}"),
    );
    for (index, line) in lines.iter().enumerate() {
        new.members[index].start().unwrap();
        new.wait_until_all_serve().unwrap();
        let mut request = Encoder::default();
        request.string(line).null().null().long(-1);
        let mut client = connect(&new.members[0], Connect::default());
        assert_eq!(client.ask(op::RECONFIG, &request.0).unwrap().error, code::OK);
    }
    assert_restored(&new, &workload, 29);
    let members = read_members(&new.members[2]);
    assert_eq!(members.rsplit_once('\n').unwrap().0, lines.join("\n"));
    let resumed = connect(&new.members[0], Connect::resume(&workload.client.session));
    assert_eq!(resumed.session.id, 0);
    new.members[0].wait_for_line(&new_key).unwrap();
}

#[test]
#[ignore = "needs an S3 server: cargo xtask test full"]
fn apaches_server_starts_from_a_restored_archive() {
    let s3 = S3::start().unwrap();
    let (_old, archive, mut workload) = start_archived("S", &s3);
    workload.run(80);
    workload.delete_everything();
    wait_until_archived(&archive, workload.last_zxid());
    // Apache's member leads, so ours checks the digest that it computes.
    for layout in ["J", "SJ"] {
        let new = start_restored(layout, &archive, &workload.states[60].time);
        assert_restored(&new, &workload, 60);
    }
}

#[test]
#[ignore = "needs an S3 server: cargo xtask test full"]
fn a_data_directory_of_apaches_server_is_archived_and_restored() {
    let s3 = S3::start().unwrap();
    let mut old = configure("J", "dataLogDir=DIR/logs\nsnapshot.compression.method=gz\n");
    old.start_all().unwrap();
    let java = &mut old.members[0];
    let mut workload = Workload::new(java);
    workload.run(100);
    workload.delete_everything();
    java.kill();
    let archive = add_archive(java, &s3);
    completes(
        &java.dir,
        &format!(
            "archive import data {} --from-log-dir logs --allow-unencrypted",
            arguments(&archive, "--")
        ),
    );
    for index in [10, 50, 99] {
        let new = start_restored("S", &archive, &workload.states[index].time);
        assert_restored(&new, &workload, index);
    }
}
