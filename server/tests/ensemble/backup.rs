//! Snapshots taken and restored over HTTP.

use crate::ensemble::clients::{PERSISTENT, connect, create};
use crate::ensemble::{ENSEMBLE_OF_ONE, configure, start};
use harness::http::{Response, SUPER_DIGEST, SUPERUSER};
use harness::{Ensemble, PATIENCE, Server, wait_for};
use std::fs;
use zk_protocol::ids::Zxid;
use zk_storage::{SnapshotFile, open_snapshot};
use zookeeper_client::Error;

fn take_snapshot(member: &Server, credentials: Option<&str>) -> Response {
    member.admin_request("GET", "/commands/snapshot").authorization(credentials).send().unwrap()
}

fn restore(
    member: &Server,
    credentials: Option<&str>,
    snapshot: &[u8],
) -> (u16, serde_json::Value) {
    let response = member
        .admin_request("POST", "/commands/restore")
        .authorization(credentials)
        .body(snapshot)
        .send()
        .unwrap();
    (response.status, response.json())
}

/// Starts a standalone server without a limit on the rate of snapshots.
fn start_standalone() -> Ensemble {
    start("S", &format!("admin.rateLimiterIntervalInMS=0\n{SUPER_DIGEST}"))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_fetched_over_http_can_be_restored_and_survives_a_restart() {
    let mut ensemble = start_standalone();
    let member = &ensemble.members[0];
    let client = connect(member.client).await;
    create(&client, "/kept", b"old").await;
    let response = take_snapshot(member, Some(SUPERUSER));
    assert_eq!(response.status, 200, "{}", response.text());
    let snapshot = &response.body;
    assert_eq!(response.header("snapshot_size"), Some(snapshot.len().to_string().as_str()));
    let zxid = response.header("last_zxid").unwrap().strip_prefix("0x").unwrap();
    let file = member.dir.join(format!("snapshot.{zxid}"));
    fs::write(&file, snapshot).unwrap();
    let (database, info) = open_snapshot(&SnapshotFile::at(&file).unwrap()).unwrap();
    let data = database.tree.get("/kept").and_then(|node| node.data());
    assert_eq!(data, Some(&b"old"[..]));

    client.set_data("/kept", b"new", None).await.unwrap();
    let (later, _) = client.create("/later", b"", &PERSISTENT).await.unwrap();
    drop(client);
    let (status, page) = restore(member, Some(SUPERUSER), snapshot);
    assert_eq!(status, 200, "{page}");
    let restored = Zxid(page["last_zxid"].as_i64().unwrap());
    assert!(restored > info.zxid && restored.0 > later.czxid, "the server reuses a zxid");

    for restart in [false, true] {
        if restart {
            ensemble.members[0].kill();
            ensemble.start_all().unwrap();
        }
        let client = connect(ensemble.members[0].client).await;
        let (data, _) = client.get_data("/kept").await.unwrap();
        assert_eq!(data, b"old");
        let later = client.get_data("/later").await;
        assert!(matches!(later, Err(Error::NoNode)), "{later:?}");
        let path = format!("/new-{restart}");
        let (stat, _) = client.create(&path, b"", &PERSISTENT).await.unwrap();
        assert!(stat.czxid > restored.0);
    }
    let client = connect(ensemble.members[0].client).await;
    let after_restoration = client.get_data("/new-false").await;
    after_restoration.expect("writes after the restoration survive the restart");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_invalid_snapshot_changes_nothing() {
    let ensemble = start_standalone();
    let member = &ensemble.members[0];
    let client = connect(member.client).await;
    create(&client, "/kept", b"").await;
    let snapshot = take_snapshot(member, Some(SUPERUSER)).body;
    let truncated = &snapshot[..snapshot.len() - 1];
    let mut damaged = snapshot.clone();
    damaged[100] ^= 1;
    for invalid in [&b""[..], b"nonsense", truncated, &damaged] {
        let (status, page) = restore(member, Some(SUPERUSER), invalid);
        assert_eq!(status, 500, "{page}");
        let error = page["error"].as_str().unwrap();
        let expected = "the request's body is not a valid snapshot: ";
        assert!(error.starts_with(expected), "{error}");
    }
    client.get_data("/kept").await.expect("the session continues");
}

#[test]
fn only_the_superuser_takes_or_restores_snapshots_whatever_the_acl_of_the_root_node() {
    let ensemble = start_standalone();
    let member = &ensemble.members[0];
    let response = take_snapshot(member, None);
    assert_eq!(response.status, 401);
    let text = response.text();
    assert!(text.contains("Auth info is missing for the command"));
    for (credentials, expected) in [
        ("none x", 401),
        ("world anyone", 401),
        ("super test", 401),
        ("ip", 403),
        ("ip x", 403),
        ("digest", 403),
        ("digest somebody:secret", 403),
        ("digest super:wrong", 403),
        ("digest super:test", 200),
    ] {
        let status = take_snapshot(member, Some(credentials)).status;
        assert_eq!(status, expected, "{credentials}");
        if expected != 200 {
            let (status, _) = restore(member, Some(credentials), b"");
            assert_eq!(status, expected, "{credentials}");
        }
    }
}

#[test]
fn a_member_of_an_ensemble_serves_snapshots_restores_none_and_limits_their_rate() {
    let ensemble = start("S", &format!("{ENSEMBLE_OF_ONE}{SUPER_DIGEST}"));
    let member = &ensemble.members[0];
    let response = take_snapshot(member, Some(SUPERUSER));
    assert_eq!(response.status, 200);
    for expected in [409, 429] {
        let (status, page) = restore(member, Some(SUPERUSER), &response.body);
        assert_eq!(status, expected, "{page}");
    }
}

#[test]
fn a_member_that_does_not_serve_answers_a_backup_with_an_error_status() {
    let mut ensemble = configure("SS", SUPER_DIGEST);
    ensemble.members[0].start().unwrap();
    let member = &ensemble.members[0];
    let response = wait_for("the AdminServer", PATIENCE, || {
        member.admin_request("GET", "/commands/snapshot").authorization(SUPERUSER).send().ok()
    });
    assert_eq!(response.unwrap().status, 503);
}
