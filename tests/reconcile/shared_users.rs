//! ZooKeeperUsers: logins for other namespaces.

use crate::reconcile::fake_api::{CONFIG_MAP, pod_path};
use crate::reconcile::test_cluster::TestCluster;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use k8s_openapi::jiff::SignedDuration;
use serde_json::{Value, json};
use zabra_operator::crd::ZooKeeperUser;
use zk_auth::users::file_version;
use zk_protocol::tenant::{ROOT, Tenant, TenantSettings};

pub(super) const USER: &str =
    "/apis/zookeeper.ensemble.dev/v1beta1/namespaces/team-a/zookeeperusers/orders";
const SECRET: &str = "/api/v1/namespaces/team-a/secrets/orders-zookeeper";
pub(super) const PATH: &str = "/namespaces/team-a/orders";

/// An ensemble that `team-a` may use, and its ZooKeeperUser `orders`.
pub(super) async fn shared_cluster() -> TestCluster {
    let spec = json!({"replicas": 3, "auth": {"userNamespaces": ["team-a"]}});
    let cluster = TestCluster::ready(spec).await;
    create_user(&cluster, "orders");
    cluster
}

/// Creates a ZooKeeperUser in `team-a`. Returns its path.
pub(super) fn create_user(cluster: &TestCluster, name: &str) -> String {
    let path = USER.replace("orders", name);
    let resource = json!({
        "apiVersion": "zookeeper.ensemble.dev/v1beta1", "kind": "ZooKeeperUser",
        "metadata": {"name": name, "namespace": "team-a", "generation": 1},
        "spec": {
            "clusterRef": {"name": "demo", "namespace": "default"},
            "quota": {"nodes": 100, "bytes": "1Mi"},
        },
    });
    cluster.state().insert(&path, resource);
    path
}

pub(super) async fn reconcile_user(cluster: &TestCluster) -> (String, String) {
    reconcile(cluster, USER).await
}

/// Reconciles the user at this path. Returns the reason and the message of its condition.
async fn reconcile(cluster: &TestCluster, user: &str) -> (String, String) {
    let resource: ZooKeeperUser = serde_json::from_value(cluster.object(user)).expect("a user");
    let reconciled = cluster.operator.reconcile_user(&resource).await;
    reconciled.expect("the status is written");
    let condition = &cluster.object(user)["status"]["conditions"][0];
    let text = |key: &str| condition[key].as_str().unwrap_or_default().to_owned();
    (text("reason"), text("message"))
}

/// Reconciles the user and the cluster until the login is available.
pub(super) async fn provide_login(cluster: &mut TestCluster) {
    assert_eq!(reconcile_user(cluster).await.0, "WaitingForCluster");
    cluster.settle_ready().await;
    assert_eq!(reconcile_user(cluster).await.0, "LoginAvailable");
}

fn secret(cluster: &TestCluster, key: &str) -> String {
    let secret = cluster.object(SECRET);
    let text = secret["data"][key].as_str().unwrap_or_default();
    String::from_utf8(STANDARD.decode(text).expect("base64")).expect("UTF-8")
}

fn settings(cluster: &TestCluster) -> TenantSettings {
    cluster.state().settings_of(Tenant { namespace: "team-a", name: "orders" }).expect("settings")
}

fn has_login(cluster: &TestCluster) -> bool {
    let users = cluster.secret("demo-auth", "users");
    users.contains(&format!("\nteam-a.orders={}\n", secret(cluster, "password")))
}

#[tokio::test]
async fn another_namespace_gets_a_login_with_nodes_and_a_quota() {
    let mut cluster = shared_cluster().await;
    provide_login(&mut cluster).await;
    assert!(has_login(&cluster));
    for key in ["connectString", "secureConnectString", "uri"] {
        assert!(secret(&cluster, key).ends_with(&format!("1{PATH}")), "{key}");
    }
    assert_ne!(secret(&cluster, "keystore.pem"), "");
    assert_eq!(cluster.object(USER)["status"]["path"], PATH);
    let quota = settings(&cluster);
    assert_eq!((quota.nodes, quota.bytes), (Some(100), Some(1 << 20)));
    cluster.assert_restarts(0);
    let writes = cluster.state().writes.len();
    reconcile_user(&cluster).await;
    assert_eq!(cluster.state().writes.len(), writes);
    // The certificate is renewed like any other.
    let key = secret(&cluster, "tls.key");
    cluster.state().now += SignedDuration::from_hours(61 * 24);
    reconcile_user(&cluster).await;
    assert_ne!(secret(&cluster, "tls.key"), key);
    assert!(has_login(&cluster));
}

#[tokio::test]
async fn a_deleted_user_and_one_whose_namespace_is_no_longer_allowed_lose_the_login() {
    let mut cluster = shared_cluster().await;
    provide_login(&mut cluster).await;
    let resource = cluster.object(USER);
    cluster.state().objects.remove(USER);
    // The garbage collector deletes the Secret, which the operator notices by itself.
    cluster.state().objects.remove(SECRET);
    cluster.settle_ready().await;
    assert!(!cluster.secret("demo-auth", "users").contains("team-a"));
    assert_eq!(cluster.state().tenant_count(), 0);
    cluster.state().insert(USER, resource);
    provide_login(&mut cluster).await;
    cluster.set("auth", Value::Null);
    cluster.settle_ready().await;
    assert!(!cluster.secret("demo-auth", "users").contains("team-a"));
    assert_eq!(cluster.state().tenant_count(), 0);
    let (reason, message) = reconcile_user(&cluster).await;
    assert_eq!(reason, "NotAllowed");
    assert!(message.contains("add team-a to spec.auth.userNamespaces"), "{message}");
}

#[tokio::test]
async fn a_foreign_secret_is_not_changed() {
    let mut cluster = shared_cluster().await;
    let foreign = json!({"metadata": {"name": "orders-zookeeper"}, "data": {"password": "eA=="}});
    cluster.state().insert(SECRET, foreign);
    let before = cluster.object(SECRET);
    assert_eq!(reconcile_user(&cluster).await.0, "SecretExists");
    assert_eq!(cluster.object(USER)["status"]["conditions"][1]["type"], "Stalled");
    assert_eq!(cluster.object(SECRET), before);
    cluster.touch();
    cluster.settle_ready().await;
    assert!(
        !cluster.secret("demo-auth", "users").contains("team-a"),
        "the password of a foreign Secret is no login"
    );
    cluster.state().objects.remove(SECRET);
    provide_login(&mut cluster).await;
}

#[tokio::test]
async fn a_login_is_issued_only_once_all_members_can_end_it() {
    let mut cluster = TestCluster::ready(json!({"replicas": 3})).await;
    create_user(&cluster, "orders");
    cluster.set("auth", json!({"userNamespaces": ["team-a"]}));
    while cluster.restarts().len() < 3 {
        assert_eq!(reconcile_user(&cluster).await.0, "WaitingForCluster");
        assert_eq!(cluster.object(SECRET), Value::Null);
        cluster.run(1).await;
    }
    cluster.settle_ready().await;
    provide_login(&mut cluster).await;
    // A later restart of the members does not interrupt it.
    cluster.set("config", json!({"tickTime": 3000}));
    cluster.run(3).await;
    assert_eq!(reconcile_user(&cluster).await.0, "LoginAvailable");
    // Without shared users, the members lose the settings.
    cluster.set("auth", Value::Null);
    cluster.settle_ready().await;
    assert_eq!(reconcile_user(&cluster).await.0, "NotAllowed");
    cluster.set("auth", json!({"userNamespaces": ["team-a"]}));
    let (_, message) = reconcile_user(&cluster).await;
    assert!(message.contains("each has to restart"), "{message}");
}

#[tokio::test]
async fn a_namespace_that_the_operator_may_not_read_keeps_its_logins_and_stops_nothing() {
    let mut cluster = shared_cluster().await;
    provide_login(&mut cluster).await;
    let users = cluster.secret("demo-auth", "users");
    cluster.state().unwatched_namespace = Some("team-a".to_owned());
    cluster.replace_operator();
    cluster.settle_ready().await;
    assert_eq!(cluster.secret("demo-auth", "users"), users);
    let warnings = cluster.warnings();
    assert!(
        warnings.iter().any(|text| text.contains("the ZooKeeperUsers in team-a")),
        "{warnings:?}"
    );
}

#[tokio::test]
async fn sharing_with_more_namespaces_limits_new_logins_and_removes_none() {
    let mut cluster = shared_cluster().await;
    let mut users = vec![USER.to_owned()];
    users.extend(["a", "b", "c"].map(|name| create_user(&cluster, name)));
    for user in &users {
        assert_eq!(reconcile(&cluster, user).await.0, "WaitingForCluster");
    }
    cluster.touch();
    cluster.settle_ready().await;
    let before = cluster.secret("demo-auth", "users");
    assert_eq!(before.matches("team-a.").count(), users.len());
    // Each namespace may have 3 users now.
    let namespaces: Vec<String> = (0..99).map(|number| format!("team-{number}")).collect();
    let namespaces = [vec!["team-a".to_owned()], namespaces].concat();
    cluster.set("auth", json!({"userNamespaces": namespaces}));
    let late = create_user(&cluster, "0-late");
    cluster.settle_ready().await;
    assert_eq!(cluster.secret("demo-auth", "users"), before);
    assert_eq!(reconcile(&cluster, &late).await.0, "TooManyUsers");
    for user in &users {
        assert_eq!(reconcile(&cluster, user).await.0, "LoginAvailable");
    }
    // A user that revokes its password keeps its place.
    cluster.state().objects.remove(SECRET);
    cluster.settle_ready().await;
    assert!(!cluster.secret("demo-auth", "users").contains("team-a.orders"));
    assert_eq!(settings(&cluster).nodes, Some(100));
    provide_login(&mut cluster).await;
}

#[tokio::test]
async fn a_user_that_keeps_changing_its_password_delays_neither_the_cluster_nor_other_users() {
    let mut cluster = shared_cluster().await;
    provide_login(&mut cluster).await;
    let other = create_user(&cluster, "other");
    reconcile(&cluster, &other).await;
    cluster.set("config", json!({"tickTime": 3000}));
    cluster.set("replicas", json!(5));
    for pass in 0..100 {
        cluster.edit_object(SECRET, |secret| {
            secret["data"]["password"] = json!(STANDARD.encode(format!("password-{pass}")));
        });
        // No member ever has the newest file.
        let version = file_version(cluster.secret("demo-auth", "users").as_bytes());
        cluster.state().old_users_versions =
            (1..=5).map(|id| (id, version.map(|version| version - 1))).collect();
        cluster.run(1).await;
        assert!(has_login(&cluster));
    }
    cluster.assert_ready();
    cluster.assert_restarts(3);
    assert_eq!(cluster.pod_count(), 5);
    assert_eq!(reconcile(&cluster, &other).await.0, "LoginAvailable");
}

#[tokio::test]
async fn the_cluster_is_ready_once_the_members_that_report_a_version_have_the_owners_changes() {
    let mut cluster = shared_cluster().await;
    provide_login(&mut cluster).await;
    for (field, value) in [
        ("users", json!([{"name": "alice"}])),
        ("users", json!([])),
        ("userNamespaces", json!(["team-b"])),
    ] {
        let version = file_version(cluster.secret("demo-auth", "users").as_bytes());
        cluster.state().old_users_versions.insert(1, version);
        cluster.edit(|resource| resource["spec"]["auth"][field] = value);
        cluster.run(10).await;
        assert!(!cluster.is_true("Ready"), "{field}");
        cluster.state().old_users_versions.insert(1, None);
        cluster.settle_ready().await;
    }
    cluster.assert_restarts(0);
}

#[tokio::test]
async fn users_are_listed_in_pages() {
    let mut cluster = shared_cluster().await;
    for number in 0..24 {
        create_user(&cluster, &format!("app-{number}"));
    }
    provide_login(&mut cluster).await;
    assert_eq!(cluster.state().tenant_count(), 25);
}

#[tokio::test]
async fn a_recreated_user_waits_until_the_former_secret_is_deleted() {
    let mut cluster = shared_cluster().await;
    provide_login(&mut cluster).await;
    create_user(&cluster, "orders");
    assert_eq!(reconcile_user(&cluster).await.0, "WaitingForCluster");
    cluster.state().objects.remove(SECRET);
    provide_login(&mut cluster).await;
    assert!(has_login(&cluster));
}

#[tokio::test]
async fn a_deleted_secret_or_a_recreated_user_revokes_the_password_before_there_is_a_new_one() {
    for is_recreated in [false, true] {
        let mut cluster = shared_cluster().await;
        provide_login(&mut cluster).await;
        if is_recreated {
            create_user(&cluster, "orders");
        } else {
            cluster.state().objects.remove(SECRET);
        }
        let mut changed = cluster.operator.changed_tenants();
        cluster.settle_ready().await;
        assert!(!cluster.secret("demo-auth", "users").contains("team-a"));
        assert_eq!(changed.try_recv().as_deref(), Ok("team-a.orders"), "it triggers the user");
    }
}

#[tokio::test]
async fn a_user_becomes_ready_once_every_member_has_read_its_login() {
    let mut cluster = shared_cluster().await;
    cluster.state().old_users_versions.insert(1, Some(1));
    reconcile_user(&cluster).await;
    cluster.run(4).await;
    assert!(has_login(&cluster) && cluster.is_true("Ready"));
    assert_eq!(reconcile_user(&cluster).await.0, "WaitingForCluster");
    let annotations = &cluster.object(&pod_path(0))["metadata"]["annotations"];
    assert_eq!(annotations["zookeeper.ensemble.dev/users-version"], "2");
    cluster.state().old_users_versions.clear();
    cluster.settle_ready().await;
    assert_eq!(reconcile_user(&cluster).await.0, "LoginAvailable");
    // The logins of others do not interrupt it.
    cluster.state().old_users_versions.insert(1, Some(2));
    reconcile(&cluster, &create_user(&cluster, "other")).await;
    cluster.run(4).await;
    assert_eq!(reconcile_user(&cluster).await.0, "LoginAvailable");
    cluster.assert_restarts(0);
}

#[tokio::test]
async fn a_reference_that_is_no_name_never_reaches_the_api_server() {
    for field in ["name", "namespace"] {
        let cluster = shared_cluster().await;
        cluster.edit_object(USER, |user| {
            user["spec"]["clusterRef"][field] = json!("x/zookeeperclusters?watch=1&a=");
        });
        let reads = cluster.state().reads;
        assert_eq!(reconcile_user(&cluster).await.0, "NotAllowed");
        assert_eq!(cluster.state().reads, reads);
    }
}

#[tokio::test]
async fn a_user_gets_no_login_before_its_nodes_are_verified() {
    let mut cluster = shared_cluster().await;
    for is_refused in [true, false] {
        cluster.state().refuses_znode_writes = is_refused;
        assert_eq!(reconcile_user(&cluster).await.0, "WaitingForCluster");
        cluster.settle_ready().await;
        assert_eq!(cluster.warning("SharedNodesUnverified").is_some(), is_refused);
        assert_eq!(has_login(&cluster), !is_refused);
    }
}

#[tokio::test]
async fn a_user_gets_no_login_below_a_strangers_node() {
    let mut cluster = shared_cluster().await;
    cluster.state().znodes.get_mut(ROOT).expect("the root").data.clear();
    assert_eq!(reconcile_user(&cluster).await.0, "WaitingForCluster");
    cluster.settle_ready().await;
    let warning = cluster.warning("SharedNodesUnverified").expect("a warning");
    assert!(warning.contains("did not create") && !has_login(&cluster), "{warning}");
    assert_eq!(cluster.events("SharedNodesUnverified").len(), 1);
}

#[tokio::test]
async fn a_user_that_keeps_changing_its_quota_does_not_delay_the_login_of_another() {
    let cluster = shared_cluster().await;
    let restless = create_user(&cluster, "restless");
    reconcile_user(&cluster).await;
    for nodes in 1..5 {
        cluster.edit_object(&restless, |user| user["spec"]["quota"]["nodes"] = json!(nodes));
        cluster.run(1).await;
    }
    assert!(has_login(&cluster));
}

#[tokio::test]
async fn the_last_namespaces_settings_are_removed_although_the_operator_crashes() {
    let mut shared = shared_cluster().await;
    provide_login(&mut shared).await;
    shared.set("auth", Value::Null);
    for writes in 1..8 {
        let mut cluster = shared.fork();
        cluster.state().writes_left = Some(writes);
        let _crash = cluster.reconcile().await;
        cluster.state().writes_left = None;
        cluster.replace_operator();
        cluster.run(2).await;
        assert_eq!(cluster.state().tenant_count(), 0, "after {writes} writes");
    }
}

#[tokio::test]
async fn the_next_check_repairs_the_nodes_after_a_restore() {
    let mut cluster = shared_cluster().await;
    provide_login(&mut cluster).await;
    cluster.state().znodes.retain(|path, _| !path.starts_with(ROOT));
    assert_eq!(reconcile_user(&cluster).await.0, "WaitingForCluster");
    cluster.run(1).await;
    assert_eq!(reconcile_user(&cluster).await.0, "LoginAvailable");
}

#[tokio::test]
async fn the_removal_of_the_last_namespaces_settings_is_retried() {
    let mut cluster = shared_cluster().await;
    provide_login(&mut cluster).await;
    cluster.set("auth", Value::Null);
    for fails in [true, false] {
        cluster.state().refuses_znode_writes = fails;
        cluster.settle_ready().await;
        assert!(!has_login(&cluster));
        assert_eq!(cluster.state().tenant_count(), usize::from(fails));
    }
}

#[tokio::test]
async fn the_owners_limits_apply_to_the_namespace_whatever_a_user_asks_for() {
    let mut cluster = shared_cluster().await;
    let owners = json!({"bytes": "1Ki", "requestsPerSecond": 5, "bytesPerSecond": "1k", "logBytesPerDay": "1M"});
    cluster.edit(|resource| resource["spec"]["auth"]["namespaceQuota"] = owners);
    provide_login(&mut cluster).await;
    let expected = json!({"bytes": 1024, "requestsPerSecond": 5, "bytesPerSecond": 1000, "logBytesPerDay": 1_000_000});
    for (count, size, bytes, reason) in [
        (100, "1Mi", Some(1 << 20), "LoginAvailable"),
        (7, "1Ei", None, "InvalidField"),
        (8, "1m", None, "InvalidField"),
    ] {
        let quota = json!({"nodes": count, "requestsPerSecond": count, "bytes": size, "bytesPerSecond": size});
        cluster.edit_object(USER, |user| user["spec"]["quota"] = quota);
        assert_eq!(reconcile_user(&cluster).await.0, "WaitingForCluster");
        cluster.run(1).await;
        assert_eq!(reconcile_user(&cluster).await.0, reason);
        let own = settings(&cluster);
        let limits = json!([own.nodes, own.requests_per_second, own.bytes, own.bytes_per_second]);
        assert_eq!(limits, json!([count, count, bytes, bytes]));
        assert_eq!(json!(own.namespace), expected);
    }
    cluster.assert_restarts(0);
}

#[tokio::test]
async fn without_a_memory_limit_the_shares_follow_from_the_request() {
    let mut cluster = shared_cluster().await;
    for (kind, has_budgets) in [("requests", true), ("limits", false)] {
        cluster.set("pod", json!({"resources": {kind: {"memory": "1Gi"}}}));
        cluster.settle_ready().await;
        let config = cluster.object(CONFIG_MAP).to_string();
        for key in ["watchMaxBytes", "connectionMemoryMaxBytes", "commitLogMaxBytes"] {
            assert_eq!(config.contains(&format!("{key}={}", 128 << 20)), has_budgets, "{key}");
        }
    }
}

#[tokio::test]
async fn namespaces_share_half_of_the_logs_volume_for_the_time_of_undo() {
    let mut cluster = shared_cluster().await;
    cluster.set("auth", json!({"userNamespaces": ["team-a", "team-b"]}));
    cluster.set("storage", json!({"data": {"size": "40Gi"}}));
    for (hours, expected) in [("24", Some(10 << 30)), ("48", Some(5 << 30)), ("0", None)] {
        cluster.set("config", json!({"autopurge.retainHours": hours}));
        cluster.settle_ready().await;
        assert_eq!(settings(&cluster).namespace.log_bytes_per_day.map(u64::from), expected);
    }
}

#[tokio::test]
async fn valid_grants_apply_and_invalid_ones_are_reported() {
    let mut cluster = shared_cluster().await;
    provide_login(&mut cluster).await;
    let grants = [("b.c", "/a/.."), ("a@b@c", "/"), ("b.c", "/a")];
    let grants = grants.map(|(user, path)| json!({"user": user, "path": path}));
    cluster.edit_object(USER, |user| user["spec"]["grants"] = json!(grants));
    cluster.run(1).await;
    let valid = json!([{"user": "b.c", "path": "/a", "access": "Read"}]);
    assert_eq!(json!(settings(&cluster).grants), valid);
    let (_, message) = reconcile_user(&cluster).await;
    assert!(message.contains("grants[0]") && message.contains("grants[1]"), "{message}");
}

#[tokio::test]
async fn namespaces_share_a_quarter_of_the_memory_unless_the_owner_sets_their_size() {
    let mut cluster = shared_cluster().await;
    for (field, value, mebibytes) in [
        ("auth", json!({"userNamespaces": ["team-a", "team-b"]}), 32),
        ("pod", json!({"resources": {"limits": {"memory": "1Gi"}}}), 128),
        ("auth", json!({"userNamespaces": ["team-a"], "namespaceQuota": {"bytes": "5Mi"}}), 5),
    ] {
        cluster.set(field, value);
        cluster.settle_ready().await;
        assert_eq!(settings(&cluster).namespace.bytes, Some(mebibytes << 20));
    }
}

#[tokio::test]
async fn sharing_requires_a_login_unless_the_spec_or_an_upgrade_keeps_the_ensemble_open() {
    let requires_login = |cluster: &TestCluster| {
        let requires = cluster.config_file("zoo.cfg").contains("enforce.auth.enabled=true");
        assert_eq!(cluster.warning("SharedWithoutLogin").is_none(), requires);
        requires
    };
    let shared = json!({"userNamespaces": ["team-a"]});
    let mut cluster = shared_cluster().await;
    assert!(requires_login(&cluster));
    cluster.edit(|resource| resource["spec"]["auth"]["requireAuthentication"] = json!(false));
    cluster.settle_ready().await;
    assert!(!requires_login(&cluster) && !cluster.is_true("Degraded"));

    let mut cluster = TestCluster::upgraded(json!({"replicas": 3})).await;
    cluster.set("auth", shared.clone());
    cluster.settle_ready().await;
    assert!(requires_login(&cluster));
    cluster.state().remove_objects("demo-config");
    cluster.settle_ready().await;
    assert!(requires_login(&cluster));

    let spec = json!({"replicas": 3, "auth": shared, "networkPolicy": {"mode": "Disabled"}});
    let mut cluster = TestCluster::upgraded(spec).await;
    cluster.state().clients.anonymous = [[10, 9, 0, 1].into()].into();
    cluster.settle_ready().await;
    assert!(!requires_login(&cluster));
    assert!(cluster.assert_degraded("AccessUndecided").ends_with("access: the address 10.9.0.1"));
    cluster.edit(|resource| resource["spec"]["auth"]["requireAuthentication"] = json!(true));
    cluster.settle_ready().await;
    assert!(requires_login(&cluster) && !cluster.is_true("Degraded"));
}

#[tokio::test]
async fn a_namespace_that_is_created_again_inherits_nothing_without_the_owners_consent() {
    let mut cluster = shared_cluster().await;
    provide_login(&mut cluster).await;
    let create_again = async |cluster: &mut TestCluster, uid: Option<&str>, is_noticed| {
        cluster.state().remove_objects("/namespaces/team-a/");
        if is_noticed {
            cluster.settle_ready().await;
        }
        cluster.state().namespace_uids.insert("team-a".to_owned(), uid.map(str::to_owned));
        create_user(cluster, "orders");
        reconcile_user(cluster).await;
        cluster.settle_ready().await;
    };
    create_again(&mut cluster, Some("without-data"), true).await;
    assert!(has_login(&cluster));

    cluster.state().znodes.insert(format!("{PATH}/secret"), Default::default());
    for (uid, is_noticed, cause) in [
        (Some("another"), true, "team-a was created again"),
        (Some("another"), false, "team-a was created again"),
        (None, true, "the right to get that namespace"),
    ] {
        let mut cluster = cluster.fork();
        create_again(&mut cluster, uid, is_noticed).await;
        assert!(!has_login(&cluster));
        assert!(cluster.warning("SharedNodesUnverified").expect("a warning").contains(cause));
        assert!(reconcile_user(&cluster).await.1.contains("ask the ensemble's owner"));
        if uid.is_some() {
            assert_eq!(cluster.state().tenant_count(), 0);
            cluster.state().znodes.get_mut("/namespaces/team-a").expect("a znode").data.clear();
            cluster.settle_ready().await;
            assert!(has_login(&cluster) && cluster.warnings().is_empty());
        }
    }
}

#[tokio::test]
async fn a_user_that_takes_over_its_secret_escapes_neither_a_quota_nor_its_deletion() {
    for (field, value) in [
        ("ownerReferences", json!([])),
        ("managedFields", json!([{"time": "9999-12-31T23:59:59Z"}])),
    ] {
        let mut cluster = shared_cluster().await;
        provide_login(&mut cluster).await;
        cluster.edit_object(SECRET, |secret| {
            secret["metadata"][field] = value;
        });
        cluster.edit(|resource| resource["spec"]["auth"]["namespaceQuota"] = json!({"bytes": "5"}));
        cluster.settle_ready().await;
        assert_eq!(reconcile_user(&cluster).await.0, "SecretExists");
        let bytes_max = settings(&cluster).namespace.bytes;
        assert_eq!(has_login(&cluster), field == "managedFields");
        cluster.state().objects.remove(USER);
        cluster.settle_ready().await;
        assert_eq!((bytes_max, has_login(&cluster)), (Some(5), false));
    }
}

#[tokio::test]
async fn an_unreadable_user_does_not_stop_the_cluster_or_other_users() {
    let mut cluster = shared_cluster().await;
    cluster.edit_object(&create_user(&cluster, "odd"), |user| {
        user["metadata"]["managedFields"] = json!([{"time": "9999-12-31T23:59:59Z"}]);
    });
    provide_login(&mut cluster).await;
    assert!(has_login(&cluster));
}

#[tokio::test]
async fn a_user_stands_only_for_the_principals_that_the_owner_allows_its_namespace() {
    let mut cluster = shared_cluster().await;
    provide_login(&mut cluster).await;
    let allow = |team_a: &str, team_b: &str| {
        let teams = json!([
            {"namespace": "team-a", "principals": [team_a]},
            {"namespace": "team-b", "principals": [team_b]},
        ]);
        let kerberos =
            json!({"realm": "R", "keytabRef": {"name": "keys"}, "namespacePrincipals": teams});
        cluster.set("auth", json!({"userNamespaces": ["team-a"], "kerberos": kerberos}));
    };
    let claimed = json!(["hbase/a@R", "hbase/*@R", "hbase@R", "hbase/a@OTHER", "flink@R"]);
    cluster.edit_object(USER, |user| user["spec"]["kerberosPrincipals"] = claimed);

    allow("hbase/*@R", "flink@R");
    cluster.run(30).await;
    assert_eq!(settings(&cluster).principals, ["hbase/a@R", "hbase/*@R"]);
    let (reason, message) = reconcile_user(&cluster).await;
    assert!(reason == "InvalidField" && message.contains("remove flink@R"), "{message}");

    allow("hbase/a@R", "flink@R");
    cluster.run(10).await;
    assert_eq!(settings(&cluster).principals, ["hbase/a@R"]);
    cluster.assert_restarts(3);

    allow("hbase/a@R", "hbase/*@R");
    cluster.run(1).await;
    assert!(cluster.assert_degraded("InvalidSpec").contains("both team-a and team-b"));
}

#[tokio::test]
async fn a_user_that_becomes_unreadable_keeps_its_login_within_the_owners_limits() {
    let mut cluster = shared_cluster().await;
    cluster.edit(|resource| resource["spec"]["auth"]["maxUserQuota"] = json!({"nodes": 500}));
    provide_login(&mut cluster).await;
    assert_eq!(settings(&cluster).nodes, Some(100));

    cluster.edit_object(USER, |user| user["spec"]["quota"]["nodes"] = json!("of a later release"));
    cluster.touch();
    cluster.settle_ready().await;
    assert!(has_login(&cluster));
    assert_eq!(settings(&cluster).nodes, Some(500));
    assert!(cluster.warning("UserUnreadable").is_some_and(|text| text.contains("team-a.orders")));
}

#[tokio::test]
async fn an_unusable_password_is_reported_and_not_replaced() {
    let mut cluster = shared_cluster().await;
    provide_login(&mut cluster).await;
    cluster.edit_object(SECRET, |secret| {
        secret["data"]["password"] = json!(STANDARD.encode("typed\n"))
    });
    let (reason, message) = reconcile_user(&cluster).await;
    assert!(reason == "InvalidField" && message.contains("line break"), "{message}");
    assert_eq!(secret(&cluster, "password"), "typed\n");

    // The operator does not watch Secrets, so only its next pass sees a correction.
    let resource: ZooKeeperUser = serde_json::from_value(cluster.object(USER)).expect("a user");
    let delay = cluster.operator.reconcile_user(&resource).await.expect("a pass");
    assert!(delay.as_secs() <= 30, "{delay:?}");
}

#[tokio::test]
async fn members_restart_although_reading_the_znodes_takes_longer_than_a_permit_lasts() {
    let mut cluster = shared_cluster().await;
    provide_login(&mut cluster).await;
    cluster.state().znode_read_time = std::time::Duration::from_secs(10);
    cluster.set("restartedAt", json!("now"));
    cluster.settle_ready().await;
    assert_eq!(cluster.events("StepPostponed"), [""; 0]);
}
