//! The nodes of ZooKeeperUsers in a real ensemble. Needs this project's server in
//! `ZABRA_SERVER`.

use crate::session::{log_in, log_in_as_superuser};
use harness::{Ensemble, Programs};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::process::Command;
use std::time::Duration;
use tokio::time::timeout;
use zabra_operator::members::zookeeper::{read_nodes, read_settings, write_nodes};
use zabra_operator::plan::shared_nodes::Difference;
use zabra_operator::plan::tenants::UserNodes;
use zk_auth::Credentials;
use zk_client::{Login, Session};
use zk_protocol::client::create::CreateMode;
use zk_protocol::client::{Acl, ErrorCode, Id, OPEN_ACL, Perms};
use zk_protocol::ids::Zxid;
use zk_protocol::tenant::{ROOT, SETTINGS_ROOT, USAGE_NODE, Usage};

/// All passwords are `test`. Strangers are admitted, so that only the nodes' access lists stop them.
const CONFIG: &str = "sasl.user.a.app=test\nsasl.user.b.app=test\npreAllocSize=64\n\
    enforce.auth.enabled=false\n\
    DigestAuthenticationProvider.superDigest=super:D/InIHSb7yEEbrWz8b9l71RjZJU=\n\
    authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider\n\
    authProvider.2=org.apache.zookeeper.server.auth.X509AuthenticationProvider\n";
const OWN: &str = "/namespaces/a/app";
const ITEM: &str = "/namespaces/a/app/item";

fn program() -> String {
    std::env::var("ZABRA_SERVER").expect("ZABRA_SERVER is set")
}

/// Also returns the sessions of the operator, of a stranger, and of the users `a.app` and `b.app`.
async fn start() -> (Ensemble, [Session; 4]) {
    let ensemble = Ensemble::start(&Programs::ours(program()), "S", CONFIG).expect("a server");
    let address = ensemble.members[0].client;
    let sasl =
        |name: &str| Some(Login::Sasl(Credentials { name: name.into(), password: "test".into() }));
    let sessions = [
        log_in_as_superuser(address, "test").await,
        log_in(address, None).await,
        log_in(address, sasl("a.app")).await,
        log_in(address, sasl("b.app")).await,
    ];
    (ensemble, sessions)
}

fn user(namespace: &str, settings: Value) -> UserNodes {
    let settings = serde_json::from_value(settings).expect("settings");
    UserNodes { namespace: namespace.to_owned(), name: "app".to_owned(), settings }
}

/// Reads, compares and writes as the operator's passes do, until nothing is left to write.
async fn maintain_nodes(operator: &Session, users: Option<&[UserNodes]>) -> Result<(), String> {
    for _pass in 0..4 {
        let nodes =
            read_nodes(operator, users.unwrap_or_default(), &[].into()).await.expect("the nodes");
        let Difference { writes, obstacle } = Difference::new(&nodes, users);
        if writes.is_empty() {
            return obstacle.map_or(Ok(()), Err);
        }
        write_nodes(operator, &writes).await.map_err(|error| error.to_string())?;
    }
    panic!("the nodes still differ after three rounds of writes");
}

/// Shares the ensemble with `a.app`.
async fn share(operator: &Session) -> Result<(), String> {
    maintain_nodes(operator, Some(&[user("a", json!({}))])).await
}

/// Creates a node that everybody may change. Returns its transaction.
async fn create(session: &Session, path: &str) -> Result<Zxid, ErrorCode> {
    session.create(path, None, &*OPEN_ACL).await.map_err(|error| error.code)?;
    Ok(session.stat(path).await.expect("a stat").czxid)
}

async fn read(session: &Session, path: &str) -> Result<(), ErrorCode> {
    session.data(path).await.map(drop).map_err(|error| error.code)
}

async fn restore(ensemble: &Ensemble, moment: Zxid) {
    let mut command = Command::new(program());
    command
        .args(["restore", "--yes", "/", "--user=super", "--timeout=60", "--discard-later-writes"])
        .args([format!("--at={moment}"), format!("--server={}", ensemble.connect_string())])
        .arg(format!("--admin=127.0.0.1:{}", ensemble.members[0].admin_port))
        .env("ZOOKEEPER_PASSWORD", "test");
    let output = tokio::task::spawn_blocking(move || command.output().expect("the tool runs"));
    let output = output.await.expect("no panic");
    assert!(output.status.success(), "{output:?}");
}

#[tokio::test]
#[ignore = "needs the server's program: cargo xtask test"]
async fn limits_and_grants_apply_until_their_user_is_removed_and_unchanged_nodes_are_not_written() {
    let (_ensemble, [operator, stranger, a, b]) = start().await;
    maintain_nodes(&operator, None).await.expect("nothing to remove");
    assert_eq!(read(&operator, SETTINGS_ROOT).await, Err(ErrorCode::NO_NODE));
    share(&operator).await.expect("nodes");
    create(&a, ITEM).await.expect("a node");
    for other in [&stranger, &b] {
        assert_eq!(read(other, ITEM).await, Err(ErrorCode::NO_AUTH));
    }

    let grants = ["b.app", "b.app", "a.app", "Odd_-.@"]
        .map(|user| json!({"user": user, "path": "/", "access": "Read"}));
    let users = [user("a", json!({"nodes": 2, "grants": grants})), user("b", json!({}))];
    maintain_nodes(&operator, Some(&users)).await.expect("nodes");
    let tenant = users[0].tenant();
    let stored = read_settings(&operator, tenant).await.expect("the settings");
    assert_eq!(stored.settings, Some(users[0].settings.clone()));
    let counts = |all: BTreeMap<String, Usage>| {
        json!(BTreeMap::from_iter(all.into_iter().map(|(name, usage)| (name, usage.nodes))))
    };
    assert_eq!(counts(stored.usage.tenants), json!({"a.app": 2, "b.app": 1}));
    assert_eq!(counts(stored.usage.namespaces), json!({"a": 2, "b": 1}));
    let nodes = read_nodes(&operator, &users, &[].into()).await.expect("the nodes");
    assert!(nodes[USAGE_NODE].data.starts_with(b"{\"namespaces\":{\"a\":"));
    for other in [&stranger, &a] {
        assert_eq!(read(other, USAGE_NODE).await, Err(ErrorCode::NO_AUTH));
    }
    assert_eq!(read(&a, &tenant.settings_path()).await, Ok(()));
    assert_eq!(read(&b, &tenant.settings_path()).await, Err(ErrorCode::NO_AUTH));
    assert_eq!(read(&b, OWN).await, Ok(()));
    assert_eq!(create(&b, &format!("{ITEM}/new")).await, Err(ErrorCode::NO_AUTH));
    assert_eq!(create(&a, &format!("{OWN}/new")).await, Err(ErrorCode::QUOTA_EXCEEDED));

    let before = create(&operator, "/before").await.expect("a node");
    maintain_nodes(&operator, Some(&users)).await.expect("nodes");
    assert_eq!(create(&operator, "/after").await, Ok(Zxid(before.0 + 1)));

    maintain_nodes(&operator, None).await.expect("removed");
    assert_eq!(read(&b, ITEM).await, Err(ErrorCode::NO_AUTH));
    assert_eq!(read(&operator, ITEM).await, Ok(()));
    assert_eq!(read(&operator, &users[1].path()).await, Err(ErrorCode::NO_NODE));
}

#[tokio::test]
#[ignore = "needs the server's program: cargo xtask test"]
async fn a_restore_to_a_moment_before_sharing_is_repaired_and_can_be_undone() {
    let (ensemble, [operator, stranger, a, _]) = start().await;
    let unshared = create(&stranger, "/old").await.expect("a node");
    share(&operator).await.expect("nodes");
    let shared = create(&a, ITEM).await.expect("a node");
    restore(&ensemble, unshared).await;
    assert_eq!(read(&a, OWN).await, Err(ErrorCode::NO_NODE));
    assert_eq!(create(&stranger, ROOT).await, Err(ErrorCode::NO_AUTH));
    share(&operator).await.expect("repaired");
    assert_eq!(read(&a, OWN).await, Ok(()));
    restore(&ensemble, shared).await;
    share(&operator).await.expect("the operator's own nodes");
    assert_eq!(read(&a, ITEM).await, Ok(()));
}

#[tokio::test]
#[ignore = "needs the server's program: cargo xtask test"]
async fn a_strangers_nodes_are_refused_also_if_a_restore_brings_them_back() {
    let (ensemble, [operator, stranger, a, _]) = start().await;
    let paths = [ROOT, "/namespaces/a", OWN];
    for path in paths {
        let created = stranger.create_as(CreateMode::Container, None, path, None, &*OPEN_ACL);
        created.await.expect("a node");
    }
    let closed = [Acl { perms: Perms(0), id: Id::new("world", "anyone") }];
    stranger.set_acl(ROOT, &closed, -1).await.expect("the operator's access list");
    let prepared = create(&stranger, "/prepared").await.expect("a node");
    let assert_refused = async || {
        assert!(share(&operator).await.is_err_and(|error| error.contains("did not create")));
        assert_eq!(create(&a, ITEM).await, Err(ErrorCode::QUOTA_EXCEEDED));
        assert_eq!(read(&stranger, OWN).await, Err(ErrorCode::NO_AUTH));
    };
    assert_refused().await;
    for path in paths.iter().rev() {
        operator.delete(path, -1).await.expect("deleted");
    }
    share(&operator).await.expect("nodes");
    create(&a, ITEM).await.expect("a node");
    restore(&ensemble, prepared).await;
    assert_refused().await;
}

#[tokio::test]
#[ignore = "needs the server's program: cargo xtask test"]
async fn access_lists_are_corrected_and_apaches_quotas_and_ephemeral_nodes_are_reported() {
    let (_ensemble, [operator, stranger, ..]) = start().await;
    let quota = "/zookeeper/quota/namespaces";
    create(&stranger, quota).await.expect("a node");
    assert!(share(&operator).await.is_err_and(|error| error.contains(quota)));
    operator.delete(quota, -1).await.expect("deleted");
    for path in [SETTINGS_ROOT, "/zookeeper/config/tenants/a.app", ROOT, "/namespaces/a", OWN] {
        let (before, _) = operator.acl(path).await.expect("a list");
        operator.set_acl(path, &*OPEN_ACL, -1).await.expect("opened");
        share(&operator).await.expect("nodes");
        assert_eq!(operator.acl(path).await.expect("a list").0, before, "{path}");
    }
    operator.delete(OWN, -1).await.expect("deleted");
    operator.create_as(CreateMode::Ephemeral, None, OWN, None, &*OPEN_ACL).await.expect("a node");
    assert!(share(&operator).await.is_err_and(|error| error.contains("ephemeral")));
}

#[tokio::test]
#[ignore = "needs the server's program: cargo xtask test"]
async fn a_user_that_keeps_writing_its_empty_root_is_removed() {
    let (_ensemble, [operator, _, a, _]) = start().await;
    for _ in 0..20 {
        share(&operator).await.expect("nodes");
        let write = async |_| while a.set_data(OWN, Some(b""), -1).await.is_ok() {};
        let remove = async {
            maintain_nodes(&operator, Some(&[])).await.expect("removed");
            assert_eq!(read(&operator, OWN).await, Err(ErrorCode::NO_NODE));
        };
        futures::join!(futures::future::join_all((0..8).map(write)), remove);
    }
}

#[tokio::test]
#[ignore = "needs the server's program: cargo xtask test"]
async fn a_dropped_session_ends_before_its_timeout() {
    let (ensemble, [operator, ..]) = start().await;
    operator
        .create_as(CreateMode::Ephemeral, None, "/lock", None, &*OPEN_ACL)
        .await
        .expect("a node");
    let other = zookeeper_client::Client::connect(&ensemble.connect_string()).await;
    let other = other.expect("a session");
    let (_, deleted) = other.check_and_watch_stat("/lock").await.expect("a watch");
    drop(operator);
    timeout(Duration::from_secs(20), deleted.changed()).await.expect("an event");
}
