//! Passwords of the superuser and of users, which Secrets contain.

use crate::reconcile::fake_api::path;
use crate::reconcile::test_cluster::{TestCluster, size};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

/// The file of users in the Secret that the members mount, without comments.
pub(super) fn users(cluster: &TestCluster) -> Vec<String> {
    let text = cluster.secret("demo-auth", "users");
    let lines = text.lines().filter(|line| !line.starts_with('#'));
    lines.map(str::to_owned).collect()
}

/// A cluster with two users, of which only alice has a password yet.
fn without_bobs_password() -> TestCluster {
    let cluster = TestCluster::new(json!({"replicas": 3, "auth": {"users": [
        {"name": "bob@EXAMPLE", "passwordSecretRef": {"name": "others", "key": "bob"}},
        {"name": "alice", "passwordSecretRef": {"name": "alice-zk"}},
    ]}}));
    cluster.put_secret("alice-zk", "password", r"her \ secret");
    cluster
}

async fn with_users() -> TestCluster {
    let mut cluster = without_bobs_password();
    cluster.put_secret("others", "bob", "=his:secret #1");
    cluster.settle_ready().await;
    cluster
}

#[tokio::test]
async fn members_get_users_and_new_passwords_without_a_restart() {
    let mut cluster = with_users().await;
    assert_eq!(users(&cluster), [r"alice=her \\ secret", "bob@EXAMPLE==his:secret #1"]);
    let config = cluster.config_file("zoo.cfg");
    assert!(config.contains("\nsasl.usersFile=/auth/users\n"), "{config}");
    assert!(config.contains("enforce.auth.enabled=false"), "{config}");
    // The operator does not watch Secrets, but reads them in each pass.
    cluster.put_secret("alice-zk", "password", "another");
    cluster.settle().await;
    assert_eq!(users(&cluster)[0], "alice=another");
    cluster.assert_restarts(0);
    // The order of users in the spec has no effect.
    cluster.edit(|resource| {
        let users = resource["spec"]["auth"]["users"].as_array_mut();
        users.expect("a list").reverse();
    });
    let writes = cluster.state().writes.len();
    cluster.run(1).await;
    cluster.assert_only_status_written_since(writes);
}

#[tokio::test]
async fn passwords_are_written_only_to_secrets() {
    let passwords = ["her-own-password", "his-own-password"];
    let mut cluster = without_bobs_password();
    cluster.put_secret("alice-zk", "password", passwords[0]);
    cluster.put_secret("others", "bob", passwords[1]);
    cluster.settle().await;
    // An invalid password is reported, but not its value.
    cluster.put_secret("others", "bob", &format!("{}\n", passwords[1]));
    cluster.run(2).await;
    cluster.assert_degraded("PasswordUnavailable");
    let state = cluster.state();
    let objects = state
        .objects
        .iter()
        .filter(|(path, _)| !path.contains("/secrets/"))
        .map(|(_, object)| object.to_string());
    for text in objects.chain(state.events.iter().map(|event| format!("{event:?}"))) {
        for password in passwords {
            assert!(!text.contains(password), "{text}");
            assert!(!text.contains(&STANDARD.encode(password)), "{text}");
        }
    }
}

#[tokio::test]
async fn a_missing_password_of_a_user_is_reported_and_used_once_it_exists() {
    let mut cluster = without_bobs_password();
    cluster.run(8).await;
    let message = cluster.assert_degraded("PasswordUnavailable");
    assert!(cluster.is_true("QuorumAvailable"));
    let start = "the Secret others with a key `bob` for the user bob@EXAMPLE is missing";
    assert!(message.starts_with(start), "{message}");
    assert!(!message.contains("alice"), "{message}");
    assert_eq!(users(&cluster), [r"alice=her \\ secret"]);
    // The Secret has another key only.
    cluster.put_secret("others", "carol", "x");
    cluster.run(2).await;
    assert_eq!(cluster.assert_degraded("PasswordUnavailable"), message);
    cluster.put_secret("others", "bob", "his secret");
    cluster.run(1).await;
    assert_eq!(users(&cluster).len(), 2);
    cluster.settle_ready().await;
    cluster.assert_restarts(0);
    assert_eq!(cluster.events("PasswordUnavailable").len(), 1);
}

#[tokio::test]
async fn a_missing_or_invalid_password_of_the_superuser_is_reported_and_used_once_it_is_valid() {
    let mut cluster = TestCluster::new(size(3, 0));
    cluster.set("auth", json!({"superuser": {"passwordSecretRef": {"name": "mine"}}}));
    cluster.run(8).await;
    cluster.assert_degraded("PasswordUnavailable");
    assert!(cluster.is_true("QuorumAvailable"));
    // As from `echo secret | base64`.
    cluster.put_secret("mine", "password", "secret\n");
    cluster.run(2).await;
    let message = cluster.assert_degraded("PasswordUnavailable");
    assert!(message.contains("line break"), "{message}");
    cluster.put_secret("mine", "password", "secret");
    cluster.settle_ready().await;
    assert!(cluster.secret("demo-auth", "superDigest").starts_with("super:"));
    assert!(cluster.object(&path("secrets", "demo-superuser")).is_null());
}

#[tokio::test]
async fn an_invalid_or_deleted_password_is_reported_and_the_last_valid_one_is_kept() {
    let mut cluster = with_users().await;
    let digest = cluster.secret("demo-auth", "superDigest");
    for invalid in ["", "two\nlines", " blank", "ends in a newline\n"] {
        cluster.put_secret("alice-zk", "password", invalid);
        cluster.run(3).await;
        cluster.assert_degraded("PasswordUnavailable");
        assert_eq!(users(&cluster)[0], r"alice=her \\ secret", "{invalid:?}");
    }
    cluster.state().objects.remove(&path("secrets", "alice-zk"));
    cluster.edit(|resource| {
        resource["spec"]["auth"]["superuser"] = json!({"passwordSecretRef": {"name": "missing"}});
    });
    cluster.run(3).await;
    assert_eq!(users(&cluster)[0], r"alice=her \\ secret");
    assert_eq!(cluster.secret("demo-auth", "superDigest"), digest);
    cluster.put_secret("alice-zk", "password", "new");
    cluster.edit(|resource| resource["spec"]["auth"]["superuser"] = Value::Null);
    cluster.settle_ready().await;
    assert_eq!(users(&cluster)[0], "alice=new");
}

#[tokio::test]
async fn required_authentication_admits_the_superuser_and_is_refused_without_users() {
    let mut cluster = with_users().await;
    cluster.edit(|resource| resource["spec"]["auth"]["requireAuthentication"] = json!(true));
    cluster.settle().await;
    cluster.assert_restarts(3);
    let config = cluster.config_file("zoo.cfg");
    let lines = "enforce.auth.enabled=true\nenforce.auth.schemes=sasl,x509,super\n";
    assert!(config.contains(lines), "{config}");
    // The operator changes the membership as the superuser.
    cluster.set("replicas", json!(5));
    cluster.settle().await;
    assert_eq!(cluster.pod_count(), 5);
    // Without users, no client could log in.
    cluster.edit(|resource| resource["spec"]["auth"]["users"] = json!([]));
    cluster.run(2).await;
    cluster.assert_degraded("InvalidSpec");
    cluster.set("auth", json!({}));
    cluster.settle().await;
    let config = cluster.config_file("zoo.cfg");
    assert!(!config.contains("sasl") && config.contains("enforce.auth.enabled=false"), "{config}");
    assert_eq!(cluster.secret("demo-auth", "users"), "");
}

#[tokio::test]
async fn a_shared_ensemble_has_a_file_of_users_even_without_any() {
    let spec = json!({"replicas": 1, "auth": {"userNamespaces": ["team-a"]}});
    let cluster = TestCluster::ready(spec).await;
    assert!(cluster.secret("demo-auth", "users").starts_with('#'));
}
