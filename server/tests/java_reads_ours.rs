//! Apache's tools and server read files that ours has written. Needs Java, and Apache ZooKeeper
//! 3.9.5 with its dependencies in `ZOOKEEPER_CLASSPATH`.

use harness::{Ensemble, PATIENCE, Programs, wait_until};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use zk_config::Compression;
use zk_protocol::ids::Zxid;
use zk_storage::{
    LogOptions, SnapshotFile, SnapshotOptions, TxnLog, open_snapshot, read_log, save_snapshot,
    verify_snapshot,
};
use zk_tree::Database;

fn golden(name: &str) -> PathBuf {
    Path::new("tests/golden/java-3.9.5/version-2").join(name)
}

fn classpath() -> String {
    std::env::var("ZOOKEEPER_CLASSPATH")
        .expect("ZOOKEEPER_CLASSPATH must name Apache ZooKeeper's jars")
}

/// Runs a Java program, and returns its output.
fn run_java(main: &str, file: &Path) -> String {
    let output = Command::new("java")
        .args(["-Dzookeeper.extendedTypesEnabled=true", "-cp", &classpath(), main])
        .arg(file)
        .output()
        .expect("java is installed");
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(output.status.success(), "{text}{}", String::from_utf8_lossy(&output.stderr));
    text
}

/// Sorts the lines of a listing, which Java prints in the order of a hash map.
fn sorted(text: &str) -> Vec<String> {
    let mut lines: Vec<String> = text.lines().map(str::to_owned).collect();
    lines.sort();
    lines
}

#[test]
#[ignore = "needs Java: cargo xtask test"]
fn java_reads_our_snapshots_as_its_own() {
    const FORMATTER: &str = "org.apache.zookeeper.server.SnapshotFormatter";
    let theirs = sorted(&run_java(FORMATTER, &golden("snapshot.17")));
    assert!(theirs.len() > 100);
    let file = SnapshotFile::at(&golden("snapshot.17")).unwrap();
    let (database, _) = open_snapshot(&file).unwrap();
    for compression in [Compression::None, Compression::Gzip, Compression::Snappy] {
        let temp = tempfile::tempdir().unwrap();
        let options = SnapshotOptions { compression, ..SnapshotOptions::default() };
        let ours = save_snapshot(temp.path(), Zxid(0x17), &database.freeze(), options).unwrap();
        assert_eq!(sorted(&run_java(FORMATTER, &ours)), theirs, "{compression:?}");
    }
}

/// Java applies our log to our first snapshot, and writes a snapshot of its own at once.
#[test]
#[ignore = "needs Java: cargo xtask test"]
fn a_java_server_starts_on_our_disk_and_builds_the_same_tree() {
    let programs = Programs { server: PathBuf::new(), classpath: Some(classpath()) };
    let config = "extendedTypesEnabled=true\n";
    let mut ensemble = Ensemble::configure(&programs, "J", config).unwrap();
    let server = &mut ensemble.members[0];
    let dir = server.dir.join("data/version-2");
    fs::create_dir(&dir).unwrap();
    let options = LogOptions {
        pre_alloc_bytes: 64 << 20,
        force_sync: true,
        size_limit_bytes: None,
        fsync_warning_threshold: Duration::from_secs(60),
    };
    let source = server.dir.join("source");
    fs::create_dir(&source).unwrap();
    fs::copy(golden("log.1"), source.join("log.1")).unwrap();
    let mut log = TxnLog::open(&dir, options, Zxid::ZERO, &[]).unwrap();
    for entry in read_log(&source, Zxid::ZERO).unwrap() {
        let (zxid, payload) = entry.unwrap();
        log.append(zxid, &payload).unwrap();
        if zxid.0 % 5 == 0 {
            log.roll().unwrap();
        }
    }
    log.commit().unwrap();
    let empty = Database::with_extended_types(true).freeze();
    save_snapshot(&dir, Zxid::ZERO, &empty, SnapshotOptions::default()).unwrap();

    server.start().unwrap();
    let file = SnapshotFile::at(&dir.join("snapshot.17")).unwrap();
    wait_until("Java's snapshot", PATIENCE, || {
        server.check().unwrap();
        verify_snapshot(&file).is_ok()
    })
    .unwrap();
    let theirs = fs::read(&file.path).unwrap();
    assert_eq!(theirs, fs::read(golden("snapshot.17")).unwrap());
}
