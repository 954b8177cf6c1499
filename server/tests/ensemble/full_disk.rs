//! Members whose disk is full: small file systems in memory, in mount namespaces of their own.

use crate::ensemble::clients::{PARENT, PERSISTENT, assert_has_writes, connect, create};
use crate::ensemble::configure;
use crate::ensemble::old_files::{doctor, wait_for_disk};
use harness::{Ensemble, PATIENCE, Server, wait_until};
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use tokio::time::sleep;
use zookeeper_client::{Client, Error};

/// The log grows in small steps, so that a small disk is full soon.
const SMALL_LOGS: &str = "preAllocSize=64\n";
const DISK_BYTES: u64 = 16 << 20;
const DATA_BYTES: usize = 4096;

/// A small file system with a member's files. The kernel removes it with the last process of its
/// namespace, even if the test is killed.
struct SmallDisk {
    /// Keeps the namespace while the member does not run.
    holder: Child,
    mount_point: PathBuf,
}

impl SmallDisk {
    /// Mounts a file system at the member's data directory, and makes the member use it.
    fn mount(member: &mut Server) -> Self {
        let disk = Self::mount_at(member, "data");
        fs::copy(member.dir.join("data/myid"), disk.path().join("myid")).unwrap();
        disk
    }

    fn mount_at(member: &mut Server, directory: &str) -> Self {
        let disk = Self::new(member.dir.join(directory), DISK_BYTES);
        member.wrapper = disk.wrapper();
        disk
    }

    fn wrapper(&self) -> Vec<std::ffi::OsString> {
        let pid = self.holder.id().to_string();
        ["nsenter", "--mount", "--target", &pid, "--"].map(Into::into).to_vec()
    }

    fn new(mount_point: PathBuf, bytes: u64) -> Self {
        let mut holder = Command::new("unshare")
            .args(["--mount", "--propagation", "private", "sh", "-c"])
            .arg(
                "mount -t tmpfs -o size=$1,mode=755 tmpfs \"$2\" && echo mounted && exec sleep 600",
            )
            .args(["sh", &bytes.to_string()])
            .arg(&mount_point)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .spawn()
            .expect("unshare, of util-linux, is installed");
        let mut line = String::new();
        let output = holder.stdout.as_mut().unwrap();
        BufReader::new(output).read_line(&mut line).unwrap();
        assert_eq!(
            line, "mounted\n",
            "this test mounts a file system, so it needs root and CAP_SYS_ADMIN"
        );
        SmallDisk { holder, mount_point }
    }

    /// Its directory, as seen from outside the namespace.
    fn path(&self) -> PathBuf {
        let root = format!("/proc/{}/root", self.holder.id());
        Path::new(&root).join(self.mount_point.strip_prefix("/").unwrap())
    }

    /// Writes a file that uses every free byte.
    fn fill(&self) {
        let mut ballast = File::create(self.path().join("ballast")).unwrap();
        let mut step = 1 << 20;
        let zeros = vec![0; step];
        while step > 0 {
            if ballast.write_all(&zeros[..step]).is_err() {
                step /= 2;
            }
        }
    }

    /// Leaves less free space than the reserve, which is a tenth.
    fn fill_into_reserve(&self) {
        fs::write(self.path().join("ballast"), vec![0; 15 << 20]).unwrap();
    }

    fn free_space(&self) {
        fs::remove_file(self.path().join("ballast")).unwrap();
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        let _ = self.holder.kill();
        let _ = self.holder.wait();
    }
}

/// Starts an ensemble with each member on a small disk.
fn start_on_small_disks(layout: &str, config: &str) -> (Ensemble, Vec<SmallDisk>) {
    let mut ensemble = configure(layout, &format!("{SMALL_LOGS}{config}"));
    let disks = ensemble.members.iter_mut().map(SmallDisk::mount).collect();
    ensemble.start_all().unwrap();
    (ensemble, disks)
}

fn is_live(member: &Server) -> bool {
    member.admin_page("/live").is_some_and(|response| response.status == 200)
}

fn reports_a_full_disk(member: &Server) -> bool {
    member.admin_page("/ready").is_some_and(|response| {
        response.status == 503 && response.text().starts_with("the disk is full: ")
    })
}

/// A client that writes, and the writes that were acknowledged.
struct Load {
    client: Client,
    servers: String,
    attempts: u64,
    acknowledged: BTreeSet<String>,
}

impl Load {
    async fn start(ensemble: &Ensemble) -> Self {
        let servers = ensemble.connect_string();
        let client = connect(&servers).await;
        create(&client, PARENT, b"").await;
        let mut load = Load { client, servers, attempts: 0, acknowledged: BTreeSet::new() };
        load.write_until_acknowledged().await;
        load
    }

    /// Tries one write.
    async fn write(&mut self) {
        self.attempts += 1;
        let name = format!("{:010}", self.attempts);
        let path = format!("{PARENT}/{name}");
        let data = [b'x'; DATA_BYTES];
        if self.client.create(&path, &data, &PERSISTENT).await.is_ok() {
            self.acknowledged.insert(name);
            return;
        }
        sleep(Duration::from_millis(10)).await;
        if self.client.state().is_terminated() {
            self.client = connect(&self.servers).await;
        }
    }

    async fn write_until_disk_is_full(&mut self, member: &Server) {
        let deadline = Instant::now() + PATIENCE;
        while !reports_a_full_disk(member) {
            assert!(Instant::now() < deadline, "{member} reports no full disk");
            self.write().await;
        }
    }

    async fn write_until_acknowledged(&mut self) {
        let before = self.acknowledged.len();
        let deadline = Instant::now() + PATIENCE;
        while self.acknowledged.len() == before {
            assert!(Instant::now() < deadline, "no write is acknowledged");
            self.write().await;
        }
    }
}

#[test]
#[ignore = "needs root: cargo xtask test"]
fn a_member_waits_for_free_space_on_the_disk_of_its_configuration() {
    let mut ensemble = configure("SSS", "reconfigEnabled=true\n");
    let member = &mut ensemble.members[0];
    fs::create_dir(member.dir.join("conf")).unwrap();
    let disk = SmallDisk::mount_at(member, "conf");
    let zoo_cfg = fs::read_to_string(member.dir.join("zoo.cfg")).unwrap();
    let (servers, others): (Vec<_>, Vec<_>) =
        zoo_cfg.lines().partition(|line| line.starts_with("server."));
    fs::write(disk.path().join("members"), servers.join("\n")).unwrap();
    let dynamic = disk.mount_point.join("members");
    let zoo_cfg = format!("{}\ndynamicConfigFile={}\n", others.join("\n"), dynamic.display());
    fs::write(member.dir.join("zoo.cfg"), zoo_cfg).unwrap();
    disk.fill();
    for member in &mut ensemble.members {
        member.start().unwrap();
    }

    // The first leader gives the configuration a version, which every member stores.
    let member = &ensemble.members[0];
    wait_until("a full disk", PATIENCE, || reports_a_full_disk(member)).unwrap();
    // Time for two checks, which must find no free space.
    std::thread::sleep(Duration::from_millis(2_500));
    assert!(!member.log().contains("free space again"));
    disk.free_space();
    member.wait_for_mode("follower").unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root: cargo xtask test"]
async fn a_standalone_server_on_a_full_disk_refuses_writes_and_resumes_when_space_is_free() {
    let (mut ensemble, disks) = start_on_small_disks("S", "diskReserveMaxBytes=0\n");
    let mut load = Load::start(&ensemble).await;
    let server = &mut ensemble.members[0];
    disks[0].fill();
    // The server first uses the space that it has allocated in advance.
    load.write_until_disk_is_full(server).await;
    // Long enough for several checks of the free space.
    let end = Instant::now() + Duration::from_millis(2_500);
    while Instant::now() < end {
        assert!(is_live(server));
        assert!(reports_a_full_disk(server));
        assert_eq!(server.mode(), None);
        sleep(Duration::from_millis(100)).await;
    }
    disks[0].free_space();
    server.wait_until_it_serves().unwrap();
    assert!(load.acknowledged.len() > 1);
    assert_has_writes(server, &load.acknowledged).await;
    load.client = connect(server.client).await;
    load.write_until_acknowledged().await;

    server.check().unwrap();
    server.kill();
    server.start().unwrap();
    server.wait_until_it_serves().unwrap();
    assert_has_writes(server, &load.acknowledged).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root: cargo xtask test"]
async fn a_leader_on_a_full_disk_hands_over_leadership_and_follows_when_space_is_free() {
    let (mut ensemble, disks) = start_on_small_disks("SSS", "");
    let leader = ensemble.leader().unwrap();
    let mut load = Load::start(&ensemble).await;
    disks[leader].fill();
    let full = &ensemble.members[leader];
    load.write_until_disk_is_full(full).await;
    load.write_until_acknowledged().await;
    assert_ne!(ensemble.leader().unwrap(), leader);
    disks[leader].free_space();
    full.wait_for_mode("follower").unwrap();
    load.write_until_acknowledged().await;
    for member in &ensemble.members {
        assert_has_writes(member, &load.acknowledged).await;
    }
    ensemble.members[leader].check().unwrap();
}

#[test]
#[ignore = "needs root: cargo xtask test"]
fn doctor_reports_a_disk_that_is_nearly_full() {
    let (ensemble, disks) = start_on_small_disks("S", "");
    let subjects = [
        format!("--admin=127.0.0.1:{}", ensemble.members[0].admin_port),
        format!("--data-dir={}", disks[0].path().display()),
    ];
    let is_reported = |subject: &String| {
        let mut doctor = Command::new(env!("CARGO_BIN_EXE_zabra"));
        let output = doctor.args(["doctor", "--timeout=60", subject]).output().unwrap();
        String::from_utf8_lossy(&output.stdout).contains("stops serving. [disk-space]")
    };
    assert!(!subjects.iter().any(is_reported));
    fs::write(disks[0].path().join("ballast"), vec![0; 14 << 20]).unwrap();
    harness::wait_until("the warning", PATIENCE, || subjects.iter().all(is_reported)).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root: cargo xtask test"]
async fn writes_that_add_data_are_refused_only_while_the_quorum_needs_a_low_disk() {
    let (ensemble, disks) = start_on_small_disks("SSS", "");
    let index = ensemble.leader().unwrap();
    let (leader, first, second) = (&ensemble.members[index], (index + 1) % 3, (index + 2) % 3);
    create(&connect(leader.client).await, "/old", b"data").await;
    disks[first].fill_into_reserve();
    disks[second].fill_into_reserve();
    wait_for_disk(leader, |disk| disk["refusingWrites"] == true);
    assert!(doctor(leader).contains("refuses writes"));

    let client = connect(ensemble.members[first].client).await;
    let created = client.create("/new", &[0; 5000], &PERSISTENT).await;
    assert_eq!(created.unwrap_err(), Error::NotReadOnly);
    let changed = client.set_data("/old", &[0; 5000], None).await;
    assert_eq!(changed.unwrap_err(), Error::NotReadOnly);
    let mut multi = client.new_multi_writer();
    multi.add_create("/new", &[0; 5000], &PERSISTENT).unwrap();
    let error = Error::from(multi.commit().await.unwrap_err());
    assert_eq!(error, Error::NotReadOnly);
    client.set_data("/old", b"", None).await.unwrap();
    client.delete("/old", None).await.unwrap();

    disks[second].free_space();
    wait_for_disk(leader, |disk| disk["refusingWrites"] == false);
    wait_for_disk(&ensemble.members[first], |disk| disk["low"] == true);
    create(&connect(leader.client).await, "/new", b"").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root: cargo xtask test"]
async fn a_server_with_autopurge_logs_more_than_its_disk_holds() {
    // The default preAllocSize is larger than this disk.
    let mut ensemble = configure("S", "preAllocSize=65536\nautopurge.purgeInterval=24\n");
    let disk = SmallDisk::mount(&mut ensemble.members[0]);
    ensemble.start_all().unwrap();
    let server = &mut ensemble.members[0];
    let client = connect(server.client).await;
    create(&client, "/n", b"").await;
    for round in 0..18 {
        for _ in 0..8 {
            client.set_data("/n", &vec![round; 128 << 10], None).await.unwrap();
        }
        // The writer must not outrun the deletions on a busy machine.
        let has_space = || {
            let stat = rustix::fs::statvfs(disk.path()).unwrap();
            stat.f_bavail * stat.f_frsize > DISK_BYTES / 5
        };
        let deadline = Instant::now() + PATIENCE;
        while !has_space() {
            assert!(Instant::now() < deadline, "{}", server.log_tail(30));
            // A log can be deleted once the next one has begun.
            client.set_data("/", b"", None).await.unwrap();
            sleep(Duration::from_millis(50)).await;
        }
    }
    wait_for_disk(server, |disk| disk["undoFrom"]["zxid"] != "0x0");
    wait_for_disk(server, |disk| disk["undoShortened"] == true);
    assert!(doctor(server).contains("undo reaches less far"));
    server.kill();
    server.start().unwrap();
    let (_, stat) = connect(server.client).await.get_data("/n").await.unwrap();
    assert_eq!(stat.version, 144);
}

#[test]
#[ignore = "needs root: cargo xtask test"]
fn an_unfinished_snapshot_that_exceeds_its_estimate_makes_the_disk_low() {
    let (ensemble, disks) = start_on_small_disks("S", "");
    let path = disks[0].path().join("version-2/tmp.snapshot.1");
    fs::write(path, vec![0; 15 << 20]).unwrap();
    wait_for_disk(&ensemble.members[0], |disk| disk["low"] == true);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root: cargo xtask test"]
async fn a_server_deletes_no_more_history_while_its_file_system_has_not_freed_the_space() {
    let (ensemble, disks) = start_on_small_disks("S", "autopurge.purgeInterval=24\nsnapCount=4\n");
    let server = &ensemble.members[0];
    let client = connect(server.client).await;
    // The reserve includes a snapshot once the purge of the start is over.
    wait_for_disk(server, |disk| disk["reserveBytes"].as_u64() > Some(DISK_BYTES / 10));
    for _ in 0..64 {
        client.set_data("/", &vec![1; 64 << 10], None).await.unwrap();
    }
    // Open files keep their space, as all deleted files do for a while on btrfs.
    let entries = fs::read_dir(disks[0].path().join("version-2")).unwrap();
    let _open: Vec<_> = entries.map(|entry| File::open(entry.unwrap().path())).collect();
    let stat = rustix::fs::statvfs(disks[0].path()).unwrap();
    let ballast = vec![0; (stat.f_bavail * stat.f_frsize - DISK_BYTES * 18 / 100) as usize];
    fs::write(disks[0].path().join("ballast"), ballast).unwrap();
    let deletions = || server.log().matches("reason=\"free disk space\"").count();
    wait_until("a deletion", PATIENCE, || deletions() > 0).unwrap();
    // Four measurements of the disk.
    sleep(Duration::from_secs(2)).await;
    assert_eq!(deletions(), 1);
}

#[test]
#[ignore = "needs root: cargo xtask test"]
fn a_server_handles_signals_while_it_waits_to_start() {
    let mut ensemble = configure("S", SMALL_LOGS);
    let server = &mut ensemble.members[0];
    let disk = SmallDisk::mount(server);
    disk.fill();
    server.start().unwrap();
    server.wait_for_line(&["before starting"]).unwrap();
    server.signal("SIGQUIT".parse().unwrap()).unwrap();
    server.wait_for_line(&["ignoring SIGQUIT"]).unwrap();
    assert!(server.terminate().unwrap().success());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root: cargo xtask test"]
async fn autopurge_frees_a_disk_that_is_too_full_for_a_start() {
    let config = "autopurge.purgeInterval=24\nsnapCount=4\n";
    let (mut ensemble, disks) = start_on_small_disks("S", config);
    let server = &mut ensemble.members[0];
    let client = connect(server.client).await;
    for _ in 0..64 {
        client.set_data("/", &[1; 64 << 10], None).await.unwrap();
    }
    server.stop().unwrap();
    // A disk of Apache's server lacks these files.
    for entry in fs::read_dir(disks[0].path().join("version-2")).unwrap() {
        let entry = entry.unwrap();
        let name = entry.file_name().into_string().unwrap();
        if name == "durableZxid" || name.starts_with("tmp.") {
            fs::remove_file(entry.path()).unwrap();
        }
    }
    disks[0].fill();
    server.start().unwrap();
    server.wait_for_line(&["before starting"]).unwrap();
    let (_, stat) = connect(server.client).await.get_data("/").await.unwrap();
    assert_eq!(stat.version, 64);
}

#[test]
#[ignore = "needs root: cargo xtask test"]
fn a_log_that_is_too_large_for_its_new_volume_moves_only_with_autopurge() {
    let mut ensemble = configure("S", "");
    let member = &mut ensemble.members[0];
    fs::create_dir(member.dir.join("logs")).unwrap();
    let disk = SmallDisk::mount_at(member, "logs");
    let golden = std::path::absolute("tests/golden/java-3.9.5/version-2").unwrap();
    let data = member.dir.join("data/version-2");
    fs::create_dir_all(&data).unwrap();
    fs::copy(golden.join("snapshot.17"), data.join("snapshot.17")).unwrap();
    fs::write(data.join("log.1"), vec![1; 2 * DISK_BYTES as usize]).unwrap();
    fs::write(data.join("log.9"), b"needed").unwrap();
    let init = |purge_hours: u8| {
        Command::new(env!("CARGO_BIN_EXE_zabra"))
            .args(["init", "--id=1", &format!("-Dautopurge.purgeInterval={purge_hours}")])
            .args(["-D", &format!("dataLogDir={}", disk.path().display())])
            .arg(member.dir.join("zoo.cfg"))
            .output()
            .unwrap()
    };
    let refused = init(0);
    assert!(String::from_utf8_lossy(&refused.stderr).contains("enlarge the volume"), "{refused:?}");
    assert!(data.join("log.1").exists() && data.join("log.9").exists());
    assert!(init(1).status.success());
    assert_eq!(fs::read(disk.path().join("version-2/log.9")).unwrap(), b"needed");
}

#[test]
#[ignore = "needs root: cargo xtask test"]
fn an_observers_own_archive_gives_up_its_oldest_part_before_the_disk_is_full() {
    let config = format!("standaloneEnabled=false\n{}", harness::ADMITS_OBSERVER);
    let mut ensemble = configure("S", &config);
    ensemble.start_all().unwrap();
    let mut observer = harness::Observer::new(Path::new(env!("CARGO_BIN_EXE_zabra")), &ensemble);
    fs::create_dir(&observer.dir).unwrap();
    let disk = SmallDisk::new(observer.dir.clone(), 150 << 20);
    observer.wrapper = disk.wrapper();
    observer.start().unwrap();
    observer.wait_until_it_follows().unwrap();

    let mut value = vec![0; 100_000];
    harness::random::for_part(1, 0).fill(&mut value);
    let request = harness::Encoder::default().string("/large").buffer(&value).int(-1).0.clone();
    let mut client =
        crate::backup::model::connect(&ensemble.members[0], harness::Connect::default());
    assert_eq!(client.create("/large", b"", 0).unwrap(), harness::wire::code::OK);
    let mut report = serde_json::Value::Null;
    // 260 MB, in steps that the archive can follow.
    for _ in 0..52 {
        let zxids =
            (0..50).map(|_| client.ask(harness::wire::op::SET_DATA, &request).unwrap().zxid);
        let last = zxids.max().map(zk_protocol::ids::Zxid);
        let end = |report: &serde_json::Value| {
            crate::backup::archiver::zxid_of(&report["archive"]["restorable"]["until"])
        };
        report = observer.wait_until("to archive", |report| end(report) >= last).unwrap();
        assert_eq!(report["archive"]["gaps"], serde_json::json!([]), "{report}");
    }
    assert!(report["archive"]["sizeBytes"].as_u64() < Some(100 << 20), "{report}");
    assert!(!observer.log().contains("No space left"), "{}", observer.log());
}
