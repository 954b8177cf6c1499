//! Users whose password and certificate the operator issues.

use crate::reconcile::fake_api::path;
use crate::reconcile::test_cluster::TestCluster;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use k8s_openapi::jiff::SignedDuration;
use serde_json::{Value, json};
use zabra_operator::certificates::{CertificateFacts, CertificateUse};
use zk_auth::serial;

const SECRET: &str = "demo-user-alice";

async fn with_alice() -> TestCluster {
    TestCluster::ready(json!({"replicas": 3, "auth": {"users": [{"name": "alice"}]}})).await
}

fn certificate(cluster: &TestCluster) -> CertificateFacts {
    CertificateFacts::of(&cluster.secret(SECRET, "tls.crt")).expect("a certificate")
}

fn issuer(cluster: &TestCluster) -> CertificateFacts {
    let files = cluster.state().certificate_files();
    let issuer = files.issuer(CertificateUse::Clients).expect("an authority");
    CertificateFacts::of(issuer).expect("a certificate")
}

#[tokio::test]
async fn a_user_needs_only_a_name_and_finds_everything_in_one_secret() {
    let cluster = with_alice().await;
    let secret = |key: &str| cluster.secret(SECRET, key);
    let password = secret("password");
    assert_eq!(secret("username"), "alice");
    let users = cluster.secret("demo-auth", "users");
    assert!(users.ends_with(&format!("\nalice={password}\n")), "{users}");
    assert!(secret("jaas.conf").contains(&format!("password=\"{password}\";")));
    let certificate = certificate(&cluster);
    assert_eq!(certificate.subject, "CN=alice");
    assert_eq!(certificate.issuer, issuer(&cluster).subject);
    assert_eq!(secret("keystore.pem"), secret("tls.key") + &secret("tls.crt"));
    let binding = cluster.object(&path("secrets", "demo-binding"));
    let of_alice = cluster.object(&path("secrets", SECRET));
    for (file, value) in binding["data"].as_object().expect("files") {
        assert_eq!(of_alice["data"][file], *value, "{file}");
    }
    let store = binding["data"]["truststore.jks"].as_str().expect("a store");
    let store = STANDARD.decode(store).expect("base64");
    assert!(store.starts_with(&[0xfe, 0xed, 0xfe, 0xed]));
    cluster.assert_restarts(0);
}

#[tokio::test]
async fn credentials_are_renewed_and_replaced_without_a_restart() {
    let mut cluster = with_alice().await;
    let (password, first) = (cluster.secret(SECRET, "password"), certificate(&cluster));
    let writes = cluster.state().writes.len();
    cluster.touch();
    cluster.run(1).await;
    cluster.assert_only_status_written_since(writes);
    cluster.state().now += SignedDuration::from_hours(61 * 24);
    cluster.touch();
    cluster.settle_ready().await;
    let renewed = certificate(&cluster);
    assert_ne!(renewed.fingerprint, first.fingerprint);
    assert_eq!(cluster.secret(SECRET, "password"), password);
    let now = cluster.state().now + SignedDuration::from_mins(5);
    cluster.state().now = now;
    cluster.annotate("rotate-authorities", &now.to_string());
    cluster.settle_ready().await;
    assert_ne!(certificate(&cluster).issuer, renewed.issuer);
    assert_eq!(certificate(&cluster).issuer, issuer(&cluster).subject);
    // Who deletes the Secret gets a new password.
    cluster.state().objects.remove(&path("secrets", SECRET));
    cluster.settle_ready().await;
    let replaced = cluster.secret(SECRET, "password");
    assert!(!replaced.is_empty() && replaced != password);
    let users = cluster.secret("demo-auth", "users");
    assert!(users.contains(&replaced) && !users.contains(&password));
    for old in [first, renewed] {
        assert_eq!(serial::matches(&old.serial, &password), Some(true));
        assert_eq!(serial::matches(&old.serial, &replaced), Some(false));
    }
    assert_eq!(serial::matches(&certificate(&cluster).serial, &replaced), Some(true));
    cluster.assert_restarts(0);
}

#[tokio::test]
async fn an_edited_password_gets_a_new_certificate() {
    let mut cluster = with_alice().await;
    cluster.edit_object(&path("secrets", SECRET), |secret| {
        secret["data"]["password"] = json!(STANDARD.encode("edited"));
    });
    cluster.settle_ready().await;
    assert_eq!(serial::matches(&certificate(&cluster).serial, "edited"), Some(true));
}

#[tokio::test]
async fn a_removed_user_loses_the_login_and_the_secret() {
    let mut cluster = with_alice().await;
    // A Secret of the spec's own replaces the generated one.
    cluster.put_secret("mine", "password", "her own");
    let named = json!([{"name": "alice", "passwordSecretRef": {"name": "mine"}}, {"name": "bob"}]);
    cluster.set("auth", json!({"users": named}));
    cluster.settle_ready().await;
    assert!(cluster.object(&path("secrets", SECRET)).is_null());
    assert!(cluster.secret("demo-auth", "users").contains("\nalice=her own\nbob="));
    cluster.set("auth", Value::Null);
    cluster.settle_ready().await;
    assert!(cluster.object(&path("secrets", "demo-user-bob")).is_null());
    assert_eq!(cluster.secret("demo-auth", "users"), "");
    assert_eq!(cluster.secret("mine", "password"), "her own");
}

#[tokio::test]
async fn a_foreign_secret_with_the_name_of_a_users_is_reported_and_never_used() {
    let mut cluster = TestCluster::new(json!({"replicas": 3}));
    cluster.put_secret(SECRET, "password", "foreign");
    let before = cluster.object(&path("secrets", SECRET));
    cluster.set("auth", json!({"users": [{"name": "alice"}, {"name": "bob"}]}));
    cluster.run(8).await;
    let message = cluster.assert_degraded("PasswordUnavailable");
    assert!(message.contains("the operator did not create this Secret"), "{message}");
    assert!(cluster.is_true("QuorumAvailable"));
    assert_eq!(cluster.object(&path("secrets", SECRET)), before);
    let users = cluster.secret("demo-auth", "users");
    assert!(!users.contains("alice") && users.contains("bob="), "{users}");
    // The owner removes it.
    cluster.state().objects.remove(&path("secrets", SECRET));
    cluster.settle_ready().await;
    assert_ne!(cluster.secret(SECRET, "keystore.pem"), "");
}
