//! Invalid specs that the API server did not reject: the operator reports them in a condition.

use crate::reconcile::test_cluster::{TestCluster, size};
use serde_json::{Value, json};
use zabra_operator::spec::RequestedCluster;

/// Reconciles a cluster of three whose spec has this field. Returns why the spec is invalid.
async fn validation_error(field: &str, value: &Value) -> Option<String> {
    let cluster = TestCluster::new(size(3, 0));
    cluster.set(field, value.clone());
    cluster.run(2).await;
    let ready = cluster.condition("Ready");
    (ready.reason == "InvalidSpec").then(|| {
        assert_eq!(ready.status, "False");
        ready.message
    })
}

#[tokio::test]
async fn user_names_that_need_an_escape_or_occur_twice_are_refused() {
    let user = |name: &&str| json!({"name": name, "passwordSecretRef": {"name": "alice-zk"}});
    for names in [
        ["al ice"].as_slice(),
        &["a=b"],
        &["\"alice\""],
        &["super"],
        &[""],
        &["-a"],
        &["alice", "alice"],
    ] {
        let users: Vec<Value> = names.iter().map(user).collect();
        let error = validation_error("auth", &json!({"users": users})).await;
        assert!(error.is_some(), "{names:?}");
    }
}

#[tokio::test]
async fn the_members_host_is_one_name_and_not_that_of_a_service() {
    for (host, is_valid) in [
        ("{pod}.zk.example.com", true),
        ("2001:db8::{ordinal}", true),
        ("kubernetes.default.svc", false),
        ("vault.bank.SVC.cluster.local", false),
        ("vault.bank.svc.cluster.local.", false),
        ("[vault.bank.svc]", false),
        ("one.test:2181,other.test", false),
    ] {
        let error = validation_error("services", &json!({"members": {"host": host}})).await;
        assert_eq!(error.is_none(), is_valid, "{host}: {error:?}");
    }
}

#[tokio::test]
async fn a_user_without_a_secret_needs_a_name_that_a_secret_can_have() {
    for (user, setting) in [
        (json!({"name": "Alice"}), "passwordSecretRef"),
        (json!({"name": "alice@EXAMPLE"}), "passwordSecretRef"),
        (json!({"name": "alice."}), "passwordSecretRef"),
    ] {
        let error = validation_error("auth", &json!({"users": [user]})).await;
        let is_explained = error.as_ref().is_some_and(|text| text.contains(setting));
        assert!(is_explained, "{user}: {error:?}");
    }
    let valid = json!({"users": [{"name": "team-a.alice-2"}]});
    assert_eq!(validation_error("auth", &valid).await, None);
}

#[tokio::test]
async fn keys_in_config_that_another_field_or_the_operator_sets_are_refused() {
    for (key, place) in [
        ("secureClientPort", "spec.tls"),
        ("ssl.keyStore.location", "spec.tls"),
        ("SSLQuorum", "spec.tls"),
        ("sasl.user.alice", "auth.users"),
        ("SASLAuthenticationProvider.superPassword", "auth.users"),
        ("Server.1", "the operator"),
    ] {
        let error = validation_error("config", &json!({key: "1"})).await;
        assert!(error.as_ref().is_some_and(|text| text.contains(place)), "{key}: {error:?}");
    }
}

#[tokio::test]
async fn a_setting_that_disables_a_protection_is_refused_in_every_spelling() {
    let config = |key: &str, value: &str| ("config", json!({key: value}));
    let command_line = |part: &str, words: &[&str]| {
        let server = json!({"name": "zookeeper", part: words});
        ("pod", json!({"overrides": {"spec": {"containers": [server]}}}))
    };
    for ((field, value), setting) in [
        (config("skipACL", "yes"), "skipACL"),
        (config("skipACL", "TRUE"), "skipACL"),
        (config("skipacl", "yes"), "skipACL"),
        (config("forceSync", "no"), "forceSync"),
        (config("allowSaslFailedClients", "true"), "Sasl"),
        (config("zookeeper.skipACL", "yes"), "skipACL"),
        (command_line("args", &["-DskipACL=yes"]), "skipACL"),
        (command_line("args", &["-D", "zookeeper.skipACL=yes"]), "skipACL"),
        (command_line("command", &["/zabra", "run", "-D=forceSync=no"]), "forceSync"),
    ] {
        let error = validation_error(field, &value).await;
        assert!(error.as_ref().is_some_and(|text| text.contains(setting)), "{value}: {error:?}");
    }
    for (field, value) in [
        config("skipACL", "no"),
        config("forceSync", "yes"),
        command_line("args", &["-DsnapCount=5000"]),
    ] {
        assert_eq!(validation_error(field, &value).await, None, "{value}");
    }
}

#[tokio::test]
async fn a_name_that_would_change_the_url_of_a_request_is_refused() {
    let name = "x/pods?watch=1&a=";
    for (field, value) in [
        ("auth", json!({"userNamespaces": [name]})),
        ("auth", json!({"superuser": {"passwordSecretRef": {"name": name}}})),
        ("auth", json!({"users": [{"name": "a", "passwordSecretRef": {"name": name}}]})),
        ("tls", json!({"clients": {"secretRef": {"name": name}}})),
    ] {
        let error = validation_error(field, &value).await;
        assert!(error.is_some_and(|text| text.contains(name)), "{value}");
    }
}

#[tokio::test]
async fn a_shared_ensemble_refuses_users_with_a_tenants_name_and_invalid_limits() {
    let users = json!([{"name": "john.doe"}]);
    assert_eq!(validation_error("auth", &json!({"users": users})).await, None);
    for (field, value) in [
        ("users", users),
        ("namespaceQuota", json!({"bytesPerSecond": "1m"})),
        ("namespaceQuota", json!({"logBytesPerDay": "much"})),
    ] {
        let auth = json!({"userNamespaces": ["team-a"], field: value});
        let error = validation_error("auth", &auth).await;
        assert!(error.is_some_and(|text| text.contains(field)), "{auth}");
    }
}

#[tokio::test]
async fn the_production_example_is_valid_and_has_no_unknown_field() {
    let example = include_str!("../../deploy/examples/production.yaml");
    let example: Value = serde_norway::from_str(example).expect("YAML");
    let cluster = TestCluster::ready(example["spec"].clone()).await;
    assert_eq!(json!(cluster.resource().spec), example["spec"]);
    let config = cluster.config_file("zoo.cfg");
    for key in ["enforce.auth.enabled", "client.requireTls", "sslQuorum", "audit.writes"] {
        assert!(config.contains(&format!("\n{key}=true\n")), "{key}: {config}");
    }
}

#[tokio::test]
async fn archives_that_cannot_work_or_would_inject_settings_are_refused() {
    for (field, value, advice) in [
        ("/backup/destination/url", "s3://b\nskipACL=yes", "write url"),
        ("/backup/destination/url", "file:///data", "write url"),
        ("/backup/destination/url", "s3://b/./old", "write url"),
        ("/backup/destination/url", "s3://b/old/", "other than"),
        ("/backup/destination/endpoint", "http://a:pw@s3", "write endpoint"),
        ("/backup/destination/region", "eu\\", "write region"),
        ("/backup/destination/volumeClaimRef/name", "too", "either url or"),
        ("/backup/schedule", "* * * * * *", "backup.schedule"),
        ("/backup/schedule", "0 0 30 2 *", "backup.schedule"),
        ("/restoreFrom/archive/credentialsSecretRef/name", "A", "names of Secrets"),
        ("/restoreFrom/at", "2026-12-17T10:00:00", "with its zone"),
        ("/tls/members/mode", "Disabled", "only with TLS"),
        ("/config/archive.standby", "false", "the operator sets it"),
    ] {
        let mut spec = json!({"replicas": 3, "backup": {"destination": {"url": "s3://b/new"}},
            "restoreFrom": {"archive": {"url": "s3://b/old"}}});
        let keys = field.split('/').skip(1);
        *keys.fold(&mut spec, |object, key| &mut object[key]) = json!(value);
        let cluster = TestCluster::new(spec);
        cluster.run(1).await;
        let message = cluster.assert_degraded("InvalidSpec");
        assert!(message.contains(advice), "{value}: {message}");
    }
}

#[tokio::test]
async fn a_name_may_be_as_long_as_its_stateful_sets_allow() {
    for (observers, longest) in [(0, 52), (1, 43)] {
        let cluster = TestCluster::new(size(3, observers));
        let is_valid = [longest, longest + 1].map(|length| {
            let mut resource = cluster.resource();
            resource.metadata.name = Some("n".repeat(length));
            RequestedCluster::parse(&resource, &cluster.settings).is_ok()
        });
        assert_eq!(is_valid, [true, false], "{observers} observers");
    }
}
