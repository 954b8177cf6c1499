//! The server's own parser accepts and understands the files that the operator writes.

use crate::reconcile::fake_api::path;
use crate::reconcile::test_cluster::TestCluster;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fs;
use tempfile::TempDir;
use zabra_operator::crd::rules::KNOWN_KEYS;
use zk_auth::Users;
use zk_auth::password_hash::PasswordHash;
use zk_config::{IdNeed, ServerConfig, read_config};
use zk_protocol::server_list::Role;

/// A directory with the volumes of a pod, which the server's configuration refers to.
pub(super) fn pod_volumes(cluster: &TestCluster, id: i64) -> TempDir {
    let volumes = tempfile::tempdir().expect("a directory");
    let root = volumes.path().display();
    let write = |file: &str, content: &str| {
        let path = volumes.path().join(file);
        fs::create_dir_all(path.parent().expect("a directory")).expect("a new directory");
        fs::write(path, content).expect("a new file");
    };
    let config = cluster
        .config_file("zoo.cfg")
        .replace("=/data", &format!("={root}/data"))
        .replace("=/conf", &format!("={root}/conf"))
        .replace("=/auth", &format!("={root}/auth"));
    write("conf/zoo.cfg", &config);
    if config.contains("/conf/jaas.conf") {
        write("conf/jaas.conf", &cluster.config_file("jaas.conf"));
    }
    write("data/myid", &id.to_string());
    for file in ["superDigest", "users", "members-jaas.conf"] {
        if cluster.object(&path("secrets", "demo-auth"))["data"][file].is_string() {
            write(&format!("auth/{file}"), &cluster.secret("demo-auth", file));
        }
    }
    volumes
}

pub(super) fn parse_config(volumes: &TempDir) -> ServerConfig {
    let file = volumes.path().join("conf/zoo.cfg");
    read_config(&file, &[], IdNeed::Required).expect("a valid configuration")
}

/// A cluster whose configuration is complete.
async fn configured_cluster(spec: &Value) -> TestCluster {
    let cluster = TestCluster::new(spec.clone());
    cluster.put_secret("alice-zk", "password", r"back\slash = #sharp");
    cluster.run(8).await;
    cluster
}

/// Every key whose spelling the operator checks, and two more.
fn config_with_all_known_keys() -> Value {
    let mut config = json!({"observerMasterPort": 2191, "commitLogCount": 1000});
    for key in KNOWN_KEYS {
        config[key] = match key {
            "4lw.commands.whitelist" => json!("*"),
            "autopurge.purgeInterval" => json!(1),
            "forceSync" => json!("yes"),
            "leaderServes" | "syncEnabled" => json!("true"),
            "localSessionsEnabled" | "localSessionsUpgradingEnabled" | "skipACL" => json!("false"),
            "maxClientCnxns" => json!(0),
            "maxSessionTimeout" => json!(40000),
            "minSessionTimeout" => json!(4000),
            "preAllocSize" => json!(65536),
            "snapCount" => json!(5000),
            "tickTime" => json!(500),
            _ => json!(10),
        };
    }
    config
}

#[tokio::test]
async fn the_server_accepts_every_configuration_that_the_operator_writes_without_a_warning() {
    for spec in [
        json!({"replicas": 1}),
        json!({"replicas": 3}),
        json!({"replicas": 5, "observers": {"replicas": 2}, "firstServerId": 10}),
        json!({"replicas": 3, "logLevel": "Debug", "config": {"skipACL": false, "forceSync": true, "audit.enable": false}}),
        json!({"replicas": 3, "storage": {"type": "Ephemeral"}, "services": {"members": {"type": "NodePort"}}}),
        json!({"replicas": 3, "config": config_with_all_known_keys()}),
        json!({"replicas": 1, "backup": {"destination": {"volumeClaimRef": {"name": "archive"}}}, "config": {
            "autopurge.retainHours": 72, "diskReserveMaxBytes": 1000, "diskCheckIntervalSeconds": 60,
        }}),
        json!({"replicas": 1, "backup": {"retention": {"days": 36500, "count": 36500}, "destination": {
            "url": "s3://bucket/demo/", "endpoint": "http://[::1]:9000", "region": "eu-1",
            "credentialsSecretRef": {"name": "s3"}, "encryptionKeySecretRef": {"name": "key"},
        }}}),
        json!({"replicas": 1, "config": {
            "limit.jobs.user": "x509:CN=batch",
            "limit.jobs.path": "/jobs",
            "limit.jobs.requestsPerSecond": 500,
        }}),
        json!({"replicas": 3, "auth": {
            "users": [{"name": "alice", "passwordSecretRef": {"name": "alice-zk"}}, {"name": "bob"}],
            "requireAuthentication": true,
        }}),
    ] {
        let cluster = configured_cluster(&spec).await;
        let number = |path: &str| spec.pointer(path).and_then(Value::as_i64).unwrap_or(0);
        let first = number("/firstServerId").max(1);
        let first_observer = first + 100;
        let observers = first_observer..first_observer + number("/observers/replicas");
        let ids = (first..first + number("/replicas")).chain(observers);
        let roles: BTreeMap<i64, Role> = ids
            .clone()
            .map(|id| match id < first_observer {
                true => (id, Role::Participant),
                false => (id, Role::Observer),
            })
            .collect();
        for id in ids {
            let volumes = pod_volumes(&cluster, id);
            let config = parse_config(&volumes);
            // An unknown key would cause a warning.
            assert!(config.warnings.is_empty(), "{spec}: {:?}", config.warnings);
            assert!(config.is_distributed() && config.reconfig_enabled, "{spec}");
            let members = config.ensemble.members.iter();
            let parsed = members.map(|(id, member)| (id.0, member.role));
            assert_eq!(parsed.collect::<BTreeMap<_, _>>(), roles, "{spec}");
            assert_eq!(config.server_id.map(|own| own.0), Some(id), "{spec}");
            assert_eq!(config.data_dir, volumes.path().join("data"), "{spec}");
        }
    }
}

#[tokio::test]
async fn the_server_reads_the_passwords_that_the_operator_wrote() {
    let users = json!([{"name": "alice", "passwordSecretRef": {"name": "alice-zk"}}]);
    let spec = json!({"replicas": 3, "auth": {"users": users, "requireAuthentication": true}});
    let cluster = configured_cluster(&spec).await;
    let volumes = pod_volumes(&cluster, 1);
    let auth = parse_config(&volumes).auth;
    let schemes = auth.enforced_schemes.expect("required authentication");
    assert_eq!(schemes, ["sasl", "x509", "super"]);
    let file = auth.sasl_users_file.expect("a file of users");
    let users = Users::parse(&fs::read(file).expect("the file exists"));
    assert_eq!(users.password("alice"), Some(r"back\slash = #sharp"));
    assert_eq!(users.len(), 1);
    let credentials = format!("super:{}", cluster.secret("demo-superuser", "password"));
    let file = auth.super_digest_file.expect("a file of the digest");
    let digest = fs::read_to_string(file).expect("the file exists");
    assert_eq!(digest.trim(), PasswordHash::Sha1.id_of(&credentials));
}
