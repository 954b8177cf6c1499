//! Changes of zoo.cfg while a server runs.

use crate::ensemble::start;
use harness::http::{SUPER_DIGEST, SUPERUSER};
use harness::wire::{code, create_mode, op};
use harness::{Client, Connect, Encoder, PATIENCE, Server, wait_for, wait_until};
use serde_json::{Value, json};
use std::fs;
use zk_admin_api::settings::live_settings;

/// Waits until a field of the page `/member` meets a condition.
#[track_caller]
pub(crate) fn wait_for_field(member: &Server, name: &str, holds: impl Fn(&Value) -> bool) -> Value {
    let field = || Some(member.admin_page("/member")?.json()[name].take());
    let found = wait_for(name, PATIENCE, || field().filter(&holds));
    assert!(found.is_ok(), "{name} is {:?}", field());
    found.unwrap()
}

/// Replaces zoo.cfg by a symbolic link to a new file, as Kubernetes does.
fn swap_config(member: &Server, text: &str) {
    let (_, target) = tempfile::NamedTempFile::new_in(&member.dir).unwrap().keep().unwrap();
    fs::write(&target, text).unwrap();
    let link = member.dir.join("link");
    std::os::unix::fs::symlink(target, &link).unwrap();
    fs::rename(link, member.dir.join("zoo.cfg")).unwrap();
}

/// Changes zoo.cfg, and waits until the member has applied it.
pub(crate) fn apply_config(member: &Server, text: &str) {
    swap_config(member, text);
    let applied = json!({"live": live_settings(text), "problem": null});
    wait_for_field(member, "settings", |settings| *settings == applied);
}

pub(crate) fn config_text(member: &Server) -> String {
    fs::read_to_string(member.dir.join("zoo.cfg")).unwrap()
}

fn connect(server: &Server) -> std::io::Result<Client> {
    Client::connect(server.client, &Connect { timeout_ms: 30_000, ..Connect::default() })
}

fn exists(client: &mut Client, path: &str, watch: bool) -> i32 {
    client.ask(op::EXISTS, &Encoder::default().string(path).boolean(watch).0).unwrap().error
}

#[test]
fn live_keys_apply_to_open_sessions_and_return_to_their_defaults() {
    const LIMITS: &str = "maxClientCnxns=1\n4lw.commands.whitelist=conf\nlogLevel=warn\n\
        audit.enable=true\naudit.writes=true\nlimit.a.path=/a\nlimit.a.children=1\n\
        limit.a.watchesPerSession=1\nlimit.b.path=/b\nlimit.b.bytesPerSecond=1\n\
        limit.b.perSession=true\nsnapCount=77\n";
    let mut ensemble = start("S", "");
    let server = &ensemble.members[0];
    let (original, mut client) = (config_text(server), connect(server).unwrap());
    let create = |client: &mut Client, path, bytes| {
        client.create(path, &vec![0; bytes], create_mode::PERSISTENT).unwrap()
    };
    let level = || server.admin_page("/commands/log_level").unwrap().json()["level"].take();
    assert_eq!([create(&mut client, "/a", 0), create(&mut client, "/a/1", 0)], [code::OK; 2]);
    assert_eq!(exists(&mut client, "/a/1", true), code::OK);

    apply_config(server, &format!("{original}\n{LIMITS}"));
    server.wait_for_line(&["only after a restart", r#"{"snapCount"}"#]).unwrap();
    assert_eq!(level(), "warn");
    assert!(connect(server).is_err());
    let shown = server.admin_page("/commands/configuration").unwrap().json();
    assert_eq!(shown["max_client_cnxns"], 1);
    assert_eq!(create(&mut client, "/b", 5000), code::OK);
    assert_eq!(create(&mut client, "/a/2", 0), code::SYSTEM_ERROR);
    server.wait_for_line(&["audit", r#""/b""#]).unwrap();
    client.send(op::SYNC, &Encoder::default().string("/b").0).unwrap();
    server.wait_for_line(&["exceed limit.b.bytesPerSecond"]).unwrap();

    swap_config(server, &format!("{original}\nlogLevel=loud\n"));
    let settings = wait_for_field(server, "settings", |settings| settings["problem"].is_string());
    assert!(settings["problem"].as_str().unwrap().contains("logLevel: `loud` must be"));
    assert_eq!(settings["live"]["maxClientCnxns"], "1");
    assert!(connect(server).is_err());

    apply_config(server, &original.replace("4lw.commands.whitelist=*", ""));
    assert_eq!(level(), "debug", "as by --log-level");
    assert!(connect(server).is_ok());
    assert!(server.ask("ruok").unwrap().contains("not in the whitelist"));
    while client.receive().unwrap().xid != client.last_xid {}
    assert_eq!([exists(&mut client, "/a", true), exists(&mut client, "/b", false)], [code::OK; 2]);
    assert_eq!(create(&mut client, "/a/unaudited", 0), code::OK);

    apply_config(server, &format!("{original}\nlimit.a.path=/a\nlimit.a.watchesPerSession=2\n"));
    let third = client.ask(op::EXISTS, &Encoder::default().string("/a/3").boolean(true).0);
    assert!(third.is_err(), "the earlier watches count");
    ensemble.members[0].stop().unwrap();
    let log = ensemble.members[0].log();
    assert_eq!(log.matches("can't apply zoo.cfg").count(), 1);
    assert!(!log.contains("/a/unaudited"));
}

#[test]
fn autopurge_starts_without_a_restart() {
    let ensemble = start("S", &format!("admin.rateLimiterIntervalInMS=0\n{SUPER_DIGEST}"));
    let server = &ensemble.members[0];
    let mut client = connect(server).unwrap();
    for path in ["/1", "/2", "/3", "/4", "/5"] {
        client.create(path, b"", create_mode::PERSISTENT).unwrap();
        let request = server.admin_request("GET", "/commands/snapshot");
        assert_eq!(request.authorization(SUPERUSER).send().unwrap().status, 200);
    }
    let snapshots = || {
        let files = fs::read_dir(server.dir.join("data/version-2")).unwrap().flatten();
        files.filter(|file| file.file_name().to_string_lossy().starts_with("snapshot.")).count()
    };
    assert!(snapshots() >= 5);
    let purge = "autopurge.purgeInterval=24\nautopurge.retainHours=0\n";
    apply_config(server, &format!("{}\n{purge}", config_text(server)));
    wait_until("the purge", PATIENCE, || snapshots() == 3).unwrap();
}
