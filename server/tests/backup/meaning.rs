//! What a restore changes, and what it says about that.

use crate::backup::archiver::assert_doctor_finds;
use crate::backup::model::connect;
use crate::backup::restore::{configure, exits, succeeds};
use harness::http::SUPERUSER;
use harness::wire::{ALL, code, op};
use harness::{Client, Connect, Encoder, PATIENCE, wait_until};
use std::fs;
use zk_storage::{list_snapshots, open_snapshot};

const OPEN: [(i32, &str, &str); 1] = [(ALL, "world", "anyone")];

fn write(client: &mut Client, op: i32, body: &Encoder) -> i64 {
    let reply = client.ask(op, &body.0).unwrap();
    assert_eq!(reply.error, code::OK);
    reply.zxid
}

fn set(client: &mut Client, path: &str) -> i64 {
    write(client, op::SET_DATA, Encoder::default().string(path).string("").int(-1))
}

#[test]
fn a_restored_node_has_no_version_that_a_later_write_gave_it() {
    let mut old = configure("S", "");
    old.start_all().unwrap();
    let member = &mut old.members[0];
    let client = &mut connect(member, Connect::default());
    let (paths, mut at) = (["/same", "/deleted", "/changed", "/acl", "/again"], 0);
    for path in paths {
        assert_eq!(client.create(path, b"", 0).unwrap(), code::OK);
        at = set(client, path);
    }
    for path in ["/deleted", "/again"] {
        write(client, op::DELETE, Encoder::default().string(path).int(-1));
    }
    assert_eq!(client.create("/again", b"", 0).unwrap(), code::OK);
    set(client, "/again");
    set(client, "/changed");
    write(client, op::SET_ACL, Encoder::default().string("/acl").acl(&OPEN).int(-1));
    let snapshot = member.admin_request("GET", "/commands/snapshot").authorization(SUPERUSER);
    assert_eq!(snapshot.send().unwrap().status, 200);
    member.kill();
    let dir = &member.dir;
    let restore = |options, code| {
        let text =
            exits(dir, &format!("archive restore data --at {at:#x} --data-dir new{options}"), code);
        let new = dir.join("new/version-2");
        let (database, info) = open_snapshot(&list_snapshots(&new).unwrap()[0]).unwrap();
        assert_eq!(info.digest, Some((info.zxid, database.digest())));
        fs::remove_dir_all(new).unwrap();
        let stats = paths.map(|path| database.tree.get(path).unwrap().stat());
        (
            stats.map(|stat| (stat.version, stat.aversion)),
            text.contains("raised the versions of 3 nodes"),
        )
    };
    let raised = ([(1, 0), (1, 0), (3, 0), (1, 2), (2, 0)], true);
    assert_eq!(restore("", 0), raised);
    assert_eq!(restore(" --keep-versions", 0), ([(1, 0); 5], false));

    let url = format!("file://{}/archive", dir.display());
    succeeds(dir, &format!("archive import data {url}"));
    fs::write(dir.join("kept.cfg"), "dataDir=kept\nclientPort=1\n").unwrap();
    let init =
        format!("init kept.cfg --id 1 --bootstrap true --restore-from {url} --restore-at {at:#x}");
    succeeds(dir, &format!("{init} --restore-keep-versions"));
    let (kept, _) =
        open_snapshot(&list_snapshots(&dir.join("kept/version-2")).unwrap()[0]).unwrap();
    assert_eq!(kept.tree.get("/changed").unwrap().stat().version, 1);
    assert!(exits(dir, &init, 1).contains("already restored with other settings (versions"));

    // Only the snapshot has the later writes.
    succeeds(dir, &format!("txnlog trim --to {at:#x} data/version-2/log.1"));
    let log = dir.join("data/version-2/log.1");
    fs::rename(log.with_extension("1.trimmed"), log).unwrap();
    assert_eq!(restore("", 3), raised);
}

#[test]
fn a_restore_and_its_ensemble_name_what_did_not_come_back() {
    let mut old =
        configure("S", "extendedTypesEnabled=true\nsasl.user.bob=secret\njute.maxbuffer=3000000\n");
    old.start_all().unwrap();
    let client = &mut connect(&old.members[0], Connect::default());
    for (path, data, flags) in [
        ("/kafka", &b""[..], 0),
        ("/kafka/ids", &vec![0; 1 << 20][..], 0),
        ("/kafka/ids/1", b"", 1),
        ("/kafka/ids/2", b"", 1),
        ("/lock", b"", 1),
        ("/zookeeper/quota/kafka", b"", 0),
        ("/zookeeper/quota/kafka/zookeeper_limits", b"count=-1,bytes=-1=;countHardLimit=9", 0),
    ] {
        assert_eq!(client.create(path, data, flags).unwrap(), code::OK);
    }
    let mut ttl = Encoder::default();
    ttl.string("/ttl").string("").acl(&[(ALL, "sasl", "bob")]).int(5).long(3_600_000);
    write(client, op::CREATE_TTL, &ttl);
    old.members[0].kill();

    let mut new = configure("S", "");
    let from = old.members[0].dir.display();
    let text = succeeds(
        &new.members[0].dir,
        &format!("archive restore {from}/data --at latest --data-dir data"),
    );
    for part in ["3 ephemeral nodes did not", "under /kafka/ids (2), / (1)", "sasl:bob"] {
        assert!(text.contains(part), "{text}");
    }
    new.start_all().unwrap();
    let member = &new.members[0];
    let missing =
        || Some(member.admin_page("/member")?.json()["settings"]["missing"].as_array()?.len());
    wait_until("the report", PATIENCE, || missing() == Some(4)).unwrap();
    for setting in ["extendedTypesEnabled", "enforceQuota", "SASL", "jute.maxbuffer=2097152"] {
        let need = format!("data needs {setting}");
        assert!(text.contains(&need), "{text}");
        member.wait_for_line(&[&need]).unwrap();
    }
    assert_doctor_finds(member, "data needs enforceQuota");
    member.edit_config(|text| text + "enforceQuota=true\n").unwrap();
    wait_until("the live setting", PATIENCE, || missing() == Some(3)).unwrap();
}

#[test]
fn a_member_that_joins_with_an_empty_disk_reports_that_certificates_need_users() {
    let config = "authProvider.1=org.apache.zookeeper.server.auth.X509AuthenticationProvider\n\
                  X509AuthenticationProvider.usersOnly=true\n";
    let mut ensemble = configure("SSS", config);
    ensemble.start_all().unwrap();
    let mut create = Encoder::default();
    create.string("/a").string("").acl(&[(ALL, "x509", "CN=bob")]).int(0);
    write(&mut connect(&ensemble.members[1], Connect::default()), op::CREATE, &create);
    let member = &mut ensemble.members[0];
    member.kill();
    fs::remove_dir_all(member.dir.join("data/version-2")).unwrap();
    member.start().unwrap();
    wait_until("the report", PATIENCE, || {
        member
            .admin_page("/member")
            .is_some_and(|page| page.json().to_string().contains("users for its certificates"))
    })
    .unwrap();
}
