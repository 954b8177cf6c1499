//! A standalone server is killed, and the other implementation continues on its disk: Apache's
//! server after ours and the reverse. Covers all three kinds of snapshot compression, several small
//! log files, every kind of node, an open session, several ACLs, and a log that ends in a multi.
//! Needs Java, and Apache ZooKeeper 3.9.5 with its dependencies in `ZOOKEEPER_CLASSPATH`.

use harness::{Ensemble, PATIENCE, Programs, Server, wait_until};
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::time::Duration;
use zk_config::Compression;
use zk_protocol::client::OpCode;
use zk_protocol::ids::Zxid;
use zk_protocol::jute::Record;
use zk_protocol::txn::TxnEntry;
use zk_storage::{
    Directories, RecoverOptions, SnapshotOptions, list_snapshots, read_log, recover_with,
    verify_snapshot,
};
use zookeeper_client::{Acl, Acls, AuthId, Client, CreateMode, Permission};

/// Long sessions with passwords that both servers know, and small files that follow each other soon.
const CONFIG: &str = "tickTime=3000\nkeyedPasswordsDelayMs=-1\nadmin.enableServer=false\nextendedTypesEnabled=true\n\
    snapCount=30\npreAllocSize=16\ntxnLogSizeLimitInKb=4\n";

async fn connect(server: &Server) -> Client {
    Client::connector()
        .with_session_timeout(Duration::from_secs(40))
        .with_auth("digest", b"owner:secret")
        // The session has to survive its client, which would close it at the next server.
        .with_detached()
        .connect(&server.client.to_string())
        .await
        .unwrap()
}

/// Makes every kind of change, enough of them for a snapshot, and a multi at the end.
async fn write(client: &Client) {
    let open = Acls::anyone_all();
    let persistent = CreateMode::Persistent.with_acls(open);
    let sequential = CreateMode::PersistentSequential.with_acls(open);
    client.create("/plain", "ünïcödé".as_bytes(), &persistent).await.unwrap();
    client.create("/empty", b"", &persistent).await.unwrap();
    for n in 0..25_u8 {
        let data = vec![n; 40 * usize::from(n)];
        client.create("/plain/s-", &data, &sequential).await.unwrap();
        client.set_data("/plain", &data, None).await.unwrap();
    }
    let container = CreateMode::Container.with_acls(open);
    client.create("/container", b"", &container).await.unwrap();
    client.create("/container/child", b"x", &persistent).await.unwrap();
    let with_ttl = persistent.clone().with_ttl(Duration::from_secs(1_000_000));
    client.create("/ttl", b"", &with_ttl).await.unwrap();
    let ephemeral = CreateMode::Ephemeral.with_acls(open);
    client.create("/plain/ephemeral", b"mine", &ephemeral).await.unwrap();
    let lists = [
        vec![Acl::new(Permission::ALL, AuthId::authed())],
        vec![
            Acl::new(Permission::ALL, AuthId::new("ip", "127.0.0.1")),
            Acl::new(Permission::READ, AuthId::anyone()),
        ],
    ];
    for (n, list) in lists.iter().enumerate() {
        let options = CreateMode::Persistent.with_acls(Acls::new(list));
        client.create(&format!("/acl-{n}"), b"", &options).await.unwrap();
        client.set_acl("/empty", list, None).await.unwrap();
    }
    client.create("/gone", b"", &persistent).await.unwrap();
    client.delete("/gone", None).await.unwrap();
    client.create("/plain", b"", &persistent).await.unwrap_err();
    let mut multi = client.new_multi_writer();
    multi.add_create("/m", b"1", &persistent).unwrap();
    multi.add_set_data("/m", b"2", Some(0)).unwrap();
    multi.add_delete("/plain/s-0000000000", None).unwrap();
    multi.commit().await.unwrap();
}

/// Reads the data, stat and ACL of every node.
async fn read_nodes(client: &Client) -> BTreeMap<String, String> {
    let mut found = BTreeMap::new();
    let mut open = vec!["/".to_owned()];
    while let Some(path) = open.pop() {
        let (data, stat) = client.get_data(&path).await.unwrap();
        let (acl, _) = client.get_acl(&path).await.unwrap();
        for child in client.list_children(&path).await.unwrap() {
            open.push(format!("{}/{child}", path.trim_end_matches('/')));
        }
        found.insert(path, format!("{data:?} {stat:?} {acl:?}"));
    }
    found
}

/// Whether there is a valid snapshot with this compression, other than the initial one.
fn has_snapshot(version_dir: &Path, compression: Compression) -> bool {
    list_snapshots(version_dir).is_ok_and(|snapshots| {
        snapshots.iter().any(|file| {
            file.zxid > Zxid::ZERO
                && file.compression == compression
                && verify_snapshot(file).is_ok()
        })
    })
}

/// Checks with our own reader that there are several log files, that the last record is a multi,
/// and that all digests are correct.
fn check_files(version_dir: &Path) {
    let names = fs::read_dir(version_dir)
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .collect::<Vec<_>>();
    let logs = names.iter().filter(|name| name.starts_with("log."));
    assert!(logs.count() >= 3, "{names:?}");
    let records = read_log(version_dir, Zxid::ZERO).unwrap();
    let (last_zxid, payload) = records.last().unwrap().unwrap();
    let entry = TxnEntry::from_slice(&payload).unwrap();
    assert_eq!(entry.header.op, OpCode::MULTI);
    assert!(entry.digest.is_some());
    // Recovery deletes unfinished files, so it works on a copy.
    let copy = tempfile::tempdir().unwrap();
    let directories = Directories::open(copy.path(), copy.path(), true).unwrap();
    for name in &names {
        fs::copy(version_dir.join(name), directories.logs().join(name)).unwrap();
    }
    let options = RecoverOptions {
        commit_log_count: 0,
        commit_log_bytes_max: usize::MAX,
        db_autocreate: false,
        root_users: Vec::new(),
        trust_empty_snapshot: false,
        extended_types: true,
        snapshot: SnapshotOptions::default(),
    };
    let recovered = recover_with(&directories, &options).unwrap();
    assert_eq!(recovered.last_logged, last_zxid);
    assert_eq!(recovered.database.digest_mismatches(), 0);
    let tree = &recovered.database.tree;
    assert_eq!(tree.digest(), tree.digest_recomputed());
}

/// Writes with one program and reads with the other. `S` is our server, `J` is Java's.
async fn swap(writer: char, reader: char, compression: Compression) {
    let method = match compression {
        Compression::None => "",
        Compression::Gzip => "gz",
        Compression::Snappy => "snappy",
    };
    let programs = Programs {
        server: env!("CARGO_BIN_EXE_zabra").into(),
        classpath: std::env::var("ZOOKEEPER_CLASSPATH").ok(),
    };
    let config = format!("{CONFIG}snapshot.compression.method={method}\n");
    let mut ensemble = Ensemble::start(&programs, &writer.to_string(), &config).unwrap();
    let server = &mut ensemble.members[0];
    let version_dir = server.dir.join("data/version-2");
    let client = connect(server).await;
    write(&client).await;
    wait_until("a snapshot", PATIENCE, || has_snapshot(&version_dir, compression)).unwrap();
    let before = read_nodes(&client).await;
    server.kill();
    drop(client);
    assert!(before.contains_key("/plain/ephemeral"));
    check_files(&version_dir);

    server.program = programs.by_letter(reader).unwrap();
    server.start().unwrap();
    server.wait_until_it_serves().unwrap();
    let client = connect(server).await;
    assert_eq!(read_nodes(&client).await, before);
    let persistent = CreateMode::Persistent.with_acls(Acls::anyone_all());
    let (stat, _) = client.create("/after", b"", &persistent).await.unwrap();
    let changes = i64::try_from(before.len()).unwrap();
    assert!(stat.czxid > changes, "the server reuses a zxid");
    let log = server.log();
    assert!(!log.contains("igests are not matching"), "{log}");
}

/// Apache's server must accept the links in our logs and the checksums in our epoch files.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Java: cargo xtask test"]
async fn a_member_alternates_between_both_servers_on_one_disk() {
    let programs = Programs {
        server: env!("CARGO_BIN_EXE_zabra").into(),
        classpath: std::env::var("ZOOKEEPER_CLASSPATH").ok(),
    };
    let mut ensemble = Ensemble::configure(&programs, "SS", CONFIG).unwrap();
    let persistent = CreateMode::Persistent.with_acls(Acls::anyone_all());
    for (round, letter) in "SSJS".chars().enumerate() {
        ensemble.members[0].program = programs.by_letter(letter).unwrap();
        ensemble.start_all().unwrap();
        let client = connect(&ensemble.members[0]).await;
        client.create(&format!("/{round}"), b"", &persistent).await.unwrap();
        assert_eq!(client.list_children("/").await.unwrap().len(), round + 2);
        ensemble.members.iter_mut().for_each(Server::kill);
    }
}

macro_rules! disks {
    ($($name:ident: $writer:literal to $reader:literal, $compression:ident;)*) => {
        $(
            #[tokio::test(flavor = "multi_thread")]
            #[ignore = "needs Java: cargo xtask test"]
            async fn $name() {
                let swap = swap($writer, $reader, Compression::$compression);
                tokio::time::timeout(3 * PATIENCE, swap).await.expect("the servers respond");
            }
        )*
    };
}

disks! {
    our_server_continues_on_javas_disk: 'J' to 'S', None;
    java_continues_on_our_disk: 'S' to 'J', None;
}

/// `cargo xtask test` leaves these out.
mod full {
    use super::*;

    disks! {
        our_server_continues_on_javas_disk_with_gzip: 'J' to 'S', Gzip;
        our_server_continues_on_javas_disk_with_snappy: 'J' to 'S', Snappy;
        java_continues_on_our_disk_with_gzip: 'S' to 'J', Gzip;
        java_continues_on_our_disk_with_snappy: 'S' to 'J', Snappy;
    }
}
