//! Ensembles of server processes, tested with the `zookeeper-client` crate.

mod backup;
pub(crate) mod clients;
mod commands;
mod damaged_disks;
mod empty_disks;
mod full_disk;
mod leave;
mod leftover_lists;
mod live_settings;
mod logins;
mod logs;
mod memory;
mod metrics;
mod next_dialect;
mod observers;
mod old_files;
pub(crate) mod passwords;
mod read_only;
mod reconfig;
mod restarts;
mod strangers;
mod tls;
mod unlisted_observer;
mod wrong_trees;

use clients::{PERSISTENT, SESSION_TIMEOUT, connect, create, has_node, start_writer};
use harness::wire::{code, create_mode};
use harness::{Connect, Ensemble, PATIENCE, Programs, Server, wait_for};
use std::fs;
use std::io::Write;
use std::net::TcpStream;
use std::time::{Duration, Instant};
use tokio::time::sleep;

/// Makes a single server an ensemble of one.
const ENSEMBLE_OF_ONE: &str = "standaloneEnabled=false\n";

/// Writes the configurations of an ensemble; see [`Ensemble::configure`].
fn configure(layout: &str, config: &str) -> Ensemble {
    let programs = Programs::ours(env!("CARGO_BIN_EXE_zabra"));
    let mut config = config.to_owned();
    if !config.contains("maxSessionTimeout=") {
        config.insert_str(0, &format!("maxSessionTimeout={}\n", SESSION_TIMEOUT.as_millis()));
    }
    let mut ensemble = Ensemble::configure(&programs, layout, &config).unwrap();
    for member in &mut ensemble.members {
        member.options = vec!["--log-level=debug".into()];
    }
    ensemble
}

/// The same, and starts the servers.
fn start(layout: &str, config: &str) -> Ensemble {
    let mut ensemble = configure(layout, config);
    ensemble.start_all().unwrap();
    ensemble
}

/// Gives each member an address of its own, as pods have, so that all can use the same port.
fn use_own_addresses(ensemble: &Ensemble) {
    for member in &ensemble.members {
        let edited = member.edit_config(|mut text| {
            for id in 1..=ensemble.members.len() {
                let shared = format!("server.{id}=127.0.0.1:");
                text = text.replace(&shared, &format!("server.{id}=127.0.0.{id}:"));
            }
            let own = format!("admin.serverAddress=127.0.0.{}", member.id);
            text.replace("admin.serverAddress=127.0.0.1", &own)
        });
        edited.unwrap();
    }
}

/// Deletes the logs and snapshots of a member that does not run.
fn delete_data(member: &Server) {
    fs::remove_dir_all(member.dir.join("data/version-2")).unwrap();
}

/// A quorum is enough to acknowledge a write, so a member may log it later.
fn wait_until_logged(member: &Server, bytes: &[u8]) {
    let what = format!("{member} to log the write");
    wait_for(&what, PATIENCE, || member.find_log_with(bytes)).unwrap();
}

#[test]
fn clients_can_exceed_the_soft_limit_of_open_files_but_leave_some_for_the_disk() {
    let mut ensemble = configure("S", "snapCount=10\nmaxClientCnxns=0\n");
    ensemble.members[0].wrapper = ["prlimit", "--nofile=64:1024"].map(Into::into).into();
    ensemble.start_all().unwrap();
    let server = &ensemble.members[0];
    let request = Connect { timeout_ms: 30_000, ..Connect::default() };
    let connect = |_| harness::Client::connect(server.client, &request).ok();
    let mut clients: Vec<_> = (0..1024).map_while(connect).collect();
    assert!(clients.len() > 64, "{} clients", clients.len());
    server.wait_for_line(&["too many connections"]).unwrap();
    // These writes begin new logs and snapshots.
    for number in 0..50 {
        let created = clients[0].create(&format!("/{number}"), b"", create_mode::PERSISTENT);
        assert_eq!(created.unwrap(), code::OK);
    }
    assert!(!server.log().contains("os error 24"));
}

#[test]
fn a_member_does_not_start_with_fewer_open_files_than_strangers_can_take() {
    let mut ensemble = configure("S", "");
    ensemble.members[0].wrapper = ["prlimit", "--nofile=256:256"].map(Into::into).into();
    assert!(ensemble.start_all().is_err());
    assert!(ensemble.members[0].log().contains("raise the limit to at least 1024"));
}

#[test]
fn a_flood_of_all_ports_leaves_open_files_for_the_disk() {
    use std::io::Write as _;
    let mut ensemble = configure("S", "standaloneEnabled=false\n");
    ensemble.members[0].wrapper = ["prlimit", "--nofile=1024:1024"].map(Into::into).into();
    ensemble.start_all().unwrap();
    let server = &ensemble.members[0];
    let mut limit = rustix::process::getrlimit(rustix::process::Resource::Nofile);
    limit.current = zk_os::open_files_max();
    rustix::process::setrlimit(rustix::process::Resource::Nofile, limit).unwrap();

    let connect = |port| harness::connect_tcp((server.client.ip(), port).into()).unwrap();
    let silent_ports = [server.quorum_port, server.election_port, server.admin_port];
    let mut held: Vec<_> = silent_ports.repeat(300).into_iter().map(connect).collect();
    // After its answer, the server waits for the client to close the connection.
    for _ in 0..1100 {
        let mut stream = connect(server.client.port());
        stream.write_all(b"ruok").unwrap();
        assert!(!harness::is_closed(&mut stream).unwrap());
        held.push(stream);
    }
    assert!(!server.log().contains("os error 24"));
}

/// On ext4 and XFS, these logs bypass the page cache. The other tests keep their files in memory.
#[tokio::test(flavor = "multi_thread")]
async fn logs_with_large_batches_on_a_real_disk_survive_kills_and_synchronise_a_follower() {
    let dir = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let programs = Programs::ours(env!("CARGO_BIN_EXE_zabra"));
    // A real disk can stall, so the timeouts are long.
    let config = "initLimit=240\nsyncLimit=240\nleaderTimeoutMs=120000\nmaxSessionTimeout=600000\n\
        commitLogCount=0\nsnapshotSizeFactor=0\n";
    let mut ensemble = Ensemble::configure_in(dir, &programs, "SSS", config).unwrap();
    ensemble.start_all().unwrap();
    let leader = ensemble.leader().unwrap();
    let client = connect(ensemble.members[leader].client).await;
    create(&client, "/large", &[7; 100_000]).await;
    let writer = start_writer(&ensemble);
    let follower = &mut ensemble.members[(leader + 1) % 3];
    // With an empty log, it would get a snapshot.
    wait_until_logged(follower, b"/large");
    follower.kill();
    writer.wait_for_writes(50).unwrap();
    ensemble.start_all().unwrap();
    let sent = ensemble.members[leader].wait_for_line(&["sending transactions from the log"]);
    sent.unwrap();
    ensemble.members.iter_mut().for_each(Server::kill);
    ensemble.start_all().unwrap();
    writer.stop_and_check(&ensemble).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_with_an_empty_disk_and_no_initialize_file_is_synced_and_does_not_vote() {
    let mut ensemble = configure("SSS", "db.autocreate=false\n");
    for member in &ensemble.members {
        fs::write(member.dir.join("data/initialize"), "").unwrap();
    }
    ensemble.start_all().unwrap();
    let client = connect(ensemble.connect_string()).await;
    create(&client, "/kept", b"").await;
    let emptied = (ensemble.leader().unwrap() + 1) % 3;
    ensemble.members[emptied].kill();
    delete_data(&ensemble.members[emptied]);
    ensemble.start_all().unwrap();
    assert!(has_node(&ensemble.members[emptied], "/kept").await);
    drop(client);
    // Two empty members must not outvote the one with the data.
    ensemble.members.iter_mut().for_each(Server::kill);
    ensemble.members[..2].iter().for_each(delete_data);
    for member in &mut ensemble.members {
        member.start().unwrap();
    }
    let end = Instant::now() + Duration::from_secs(5);
    while Instant::now() < end {
        for member in &ensemble.members {
            assert_eq!(member.mode(), None, "{member} serves without the data");
        }
        sleep(Duration::from_millis(100)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_synced_with_a_snapshot_knows_ttl_nodes_and_the_configuration() {
    let mut ensemble = start("SSS", "extendedTypesEnabled=true\n");
    let client = connect(ensemble.connect_string()).await;
    let with_ttl = PERSISTENT.with_ttl(Duration::from_secs(600));
    client.create("/ttl", b"", &with_ttl).await.unwrap();
    let emptied = (ensemble.leader().unwrap() + 1) % 3;
    ensemble.members[emptied].kill();
    delete_data(&ensemble.members[emptied]);
    ensemble.start_all().unwrap();
    for member in &ensemble.members {
        let reader = connect(member.client).await;
        reader.sync("/").await.unwrap();
        let stat = reader.check_stat("/ttl").await.unwrap();
        let owner = stat.map(|stat| stat.ephemeral_owner);
        assert_eq!(owner, Some(0), "{member}");
        let (config, _) = reader.get_config().await.unwrap();
        let config = String::from_utf8_lossy(&config);
        let is_initial = config.contains("server.1=") && config.ends_with("version=0");
        assert!(is_initial, "{member} has the configuration {config:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn garbage_on_any_port_leaves_an_ensemble_serving() {
    let ensemble = start("SSS", "");
    let leader = &ensemble.members[ensemble.leader().unwrap()];
    for port in [leader.client.port(), leader.quorum_port, leader.election_port, leader.admin_port]
    {
        for garbage in
            [&b"\xff\xff\xff\xff\xff\xff\xff\xff"[..], b"GET / HTTP/1.0\r\n\r\n", &[0x7f; 4096]]
        {
            let mut stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
            // The server may close the connection before it has read everything.
            let _closed = stream.write_all(garbage);
        }
    }
    let client = connect(ensemble.connect_string()).await;
    create(&client, "/still", b"").await;
    let mode = wait_for("the leader to serve", PATIENCE, || leader.mode());
    assert_eq!(mode.unwrap(), "leader");
}
