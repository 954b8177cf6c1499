//! This operator takes over the objects that each release has stored: `tests/releases/*/kubernetes`.

use crate::reconcile::fake_api::{CONFIG_MAP, STATEFUL_SET, path};
use crate::reconcile::test_cluster::{CLUSTER, TestCluster};
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use zabra_operator::crd::adoption::AdoptionPhase;
use zabra_operator::crd::spec::VolumeMismatchPolicy;
use zabra_operator::crd::{RELEASE, ZooKeeperUser};
use zabra_operator::plan::membership::Membership;
use zk_protocol::tenant::Tenant;

const USER: &str = "/apis/zookeeper.ensemble.dev/v1beta1/namespaces/team-a/zookeeperusers/orders";

/// This sample of each release, the oldest first.
fn samples(name: &str) -> Vec<PathBuf> {
    // At compile time, the variable can be that of another checkout.
    let root =
        Path::new(&std::env::var_os("CARGO_MANIFEST_DIR").expect("Cargo")).join("tests/releases");
    let dirs =
        (1..).map(|format| root.join(format!("format-{format}"))).take_while(|dir| dir.exists());
    let files = Vec::from_iter(dirs.map(|dir| dir.join(format!("kubernetes/{name}.jsonl"))));
    assert!(files.len() >= 2, "{files:?}");
    files
}

/// The objects of a sample, whose members serve. The operator updates no pod without consent.
fn open(sample: &Path) -> TestCluster {
    println!("{}", sample.display());
    let mut cluster = TestCluster::new(json!({}));
    let mut created = Timestamp::UNIX_EPOCH;
    for line in fs::read_to_string(sample).expect("a sample").lines() {
        let object: Value = serde_json::from_str(line).expect("JSON");
        let text = |field: &Value| field.as_str().expect("a text").to_owned();
        let (version, kind) = (text(&object["apiVersion"]), text(&object["kind"]).to_lowercase());
        let root = if version == "v1" { "api" } else { "apis" };
        let plural = format!("{kind}s").replace("ys", "ies");
        let [namespace, name, time] = ["namespace", "name", "creationTimestamp"]
            .map(|field| text(&object["metadata"][field]));
        created = created.max(time.parse().expect("a time"));
        cluster
            .state()
            .objects
            .insert(format!("/{root}/{version}/namespaces/{namespace}/{plural}/{name}"), object);
    }

    let members = Membership::parse(&cluster.config_file("zoo.cfg")).expect("a list of servers");
    {
        let mut state = cluster.state();
        // Kubernetes gives it to each namespace.
        state.insert(&path("serviceaccounts", "default"), json!({"metadata": {"name": "default"}}));
        state.now = created + SignedDuration::from_mins(10);
        state.ensemble.roles = members.roles.into_iter().map(|(id, role)| (id.0, role)).collect();
        state.ensemble.hosts = members.hosts.into_iter().map(|(id, host)| (id.0, host)).collect();
        state.ensemble.lists_client_ports = members.lists_client_ports;
    }
    cluster.tick();
    cluster.settings.operator_namespace = cluster.status().operator;
    cluster.settings.default_image = format!("ensemble.dev/zabra:{RELEASE}");
    cluster.settings.max_concurrent_updates = 0;
    cluster.replace_operator();
    cluster
}

/// What must outlast an update: the keys and passwords, the volumes, and where the members find their files.
fn lasting(cluster: &TestCluster) -> BTreeMap<String, Value> {
    let mut found = BTreeMap::from([("id".to_owned(), json!(cluster.status().cluster_id))]);
    for name in ["demo-superuser", "demo-authorities", "demo-user-alice"] {
        let data = cluster.object(&path("secrets", name))["data"].take();
        for key in ["password", "tls.key", "members.pem", "clients.pem"] {
            found.insert(format!("{name} {key}"), data[key].clone());
        }
    }
    for (path, claim) in cluster.state().objects.iter().filter(|(path, _)| path.contains("claims/"))
    {
        found.insert(path.clone(), claim["metadata"]["uid"].clone());
    }

    let template = cluster.object(STATEFUL_SET)["spec"]["template"].take();
    let mounts = template["spec"]["containers"][0]["volumeMounts"].as_array().expect("mounts");
    let of_data = mounts
        .iter()
        .filter(|mount| mount["mountPath"].as_str().is_some_and(|path| path.starts_with("/data")));
    found.insert("mounts".to_owned(), of_data.cloned().collect());
    found.insert("user".to_owned(), template["spec"]["securityContext"]["runAsUser"].clone());
    found.insert("label".to_owned(), template["metadata"]["labels"]["app"].clone());
    found.insert(
        "skipACL".to_owned(),
        cluster.config_file("zoo.cfg").contains("skipACL=yes").into(),
    );
    found
}

/// Checks that the pods stay as they are without consent, and that their update loses nothing.
async fn update(cluster: &mut TestCluster) {
    let server = |cluster: &TestCluster| {
        let server =
            cluster.object(STATEFUL_SET)["spec"]["template"]["spec"]["containers"][0].take();
        (server["image"].clone(), server["command"].clone())
    };
    let (before, earlier_server) = (lasting(cluster), server(cluster));
    cluster.settle_ready().await;
    assert_eq!(cluster.object(CLUSTER)["status"]["update"]["state"], "Held");
    assert_eq!(server(cluster), earlier_server);
    assert!(cluster.config_file("zoo.cfg").contains("\nclientPort=2181\n"));
    cluster.assert_restarts(0);

    cluster.annotate("update", RELEASE);
    cluster.settle_ready().await;
    cluster.assert_restarts(3);
    assert_eq!(server(cluster).0, cluster.settings.default_image);
    assert_eq!(lasting(cluster), before);
}

#[tokio::test]
async fn a_shared_ensemble_of_each_release_keeps_its_credentials_its_limits_and_its_policy() {
    for sample in samples("shared") {
        let mut cluster = open(&sample);
        let password = cluster.object("/api/v1/namespaces/team-a/secrets/orders-zookeeper")["data"]
            ["password"]
            .take();
        update(&mut cluster).await;

        let user: ZooKeeperUser = serde_json::from_value(cluster.object(USER)).expect("a user");
        cluster.operator.reconcile_user(&user).await.expect("the pass succeeds");
        assert_eq!(cluster.object(USER)["status"]["conditions"][0]["reason"], "LoginAvailable");
        assert_eq!(
            cluster.object("/api/v1/namespaces/team-a/secrets/orders-zookeeper")["data"]["password"],
            password
        );

        let limits = cluster
            .state()
            .settings_of(Tenant { namespace: "team-a", name: "orders" })
            .expect("settings");
        let rate = limits.requests_per_second.map(u64::from);
        assert_eq!(
            (limits.nodes, limits.bytes, rate, limits.namespace.bytes),
            (Some(2), Some(1 << 20), Some(100), Some(5 << 20))
        );
        let storage = cluster.resource().spec.storage.expect("storage");
        assert_eq!(storage.mismatch_policy, Some(VolumeMismatchPolicy::Replace));
    }
}

#[tokio::test]
async fn an_adoption_that_any_release_has_finished_keeps_the_layout_of_its_source() {
    for sample in samples("adoption-finished") {
        let mut cluster = open(&sample);
        update(&mut cluster).await;
        assert_eq!(
            cluster.status().adoption.map(|adoption| adoption.phase),
            Some(AdoptionPhase::Finished)
        );
    }
}

#[tokio::test]
async fn an_adoption_that_any_release_holds_can_still_be_reverted() {
    for sample in samples("adoption-held") {
        let mut cluster = open(&sample);
        update(&mut cluster).await;
        let phase =
            |cluster: &TestCluster| cluster.status().adoption.map(|adoption| adoption.phase);
        assert_eq!(phase(&cluster), Some(AdoptionPhase::Holding));

        cluster.edit(|resource| resource["spec"]["adopt"]["goal"] = json!("Revert"));
        cluster.run(100).await;
        assert_eq!(phase(&cluster), Some(AdoptionPhase::Reverted), "{:?}", cluster.status());
        let image =
            cluster.object(STATEFUL_SET)["spec"]["template"]["spec"]["containers"][0]["image"]
                .take();
        assert_eq!(image, "localhost/apache-zookeeper:3.7.1");
    }
}

/// Gives an entry of an object a value that no release writes. The operator has to name it, and to change nothing.
async fn assert_is_reported(
    cluster: &TestCluster,
    object: &str,
    field: &[&str],
    value: &str,
) -> TestCluster {
    let damaged = cluster.fork();
    let key = field.last().expect("a key");
    damaged.edit_object(object, |object| {
        *field.iter().fold(object, |inner, name| &mut inner[name]) = json!(value)
    });
    damaged.touch();
    let writes = damaged.state().writes.len();
    damaged.run(3).await;

    let message = damaged.assert_degraded("StoredDataUnreadable");
    let name = object.rsplit('/').next().expect("a name");
    assert!(message.contains(&format!("`{key}`")) && message.contains(name), "{message}");
    assert!(damaged.is_true("Stalled"));
    damaged.assert_only_status_written_since(writes);
    damaged
}

#[tokio::test]
async fn an_entry_that_cannot_be_read_is_named_and_stays_until_a_person_removes_it() {
    // "garbage", and bytes that are not UTF-8.
    const IN_SECRET: &[&str] = &["Z2FyYmFnZQ==", "//4="];
    let mut cluster = open(samples("shared").last().expect("a sample"));
    update(&mut cluster).await;

    let secret = |name| path("secrets", name);
    for (object, field, values) in [
        (CONFIG_MAP, &["data", "rendered.json"][..], &["", "{}", "garbage"][..]),
        (CONFIG_MAP, &["data", "zoo.cfg"], &["", "server.1=:"]),
        (CONFIG_MAP, &["data", "recovery"], &["garbage"]),
        (
            STATEFUL_SET,
            &["metadata", "annotations", "zookeeper.ensemble.dev/restarting"],
            &["garbage"],
        ),
        (&secret("demo-authorities"), &["data", "clients.pem"], IN_SECRET),
        (&secret("demo-certificates"), &["data", "members-ca.pem"], IN_SECRET),
        (&secret("demo-auth"), &["data", "users"], IN_SECRET),
        (&secret("demo-auth"), &["data", "loginVersions"], IN_SECRET),
    ] {
        for value in values {
            let mut damaged = assert_is_reported(&cluster, object, field, value).await;
            let removal = field.iter().rev().fold(Value::Null, |inner, name| json!({*name: inner}));
            damaged.edit_object(object, |object| super::fake_api::merge(object, &removal));
            damaged.touch();
            damaged.settle_ready().await;
        }
    }
}

#[tokio::test]
async fn the_record_of_an_adoption_with_a_field_of_a_later_release_is_not_rewritten() {
    use base64::Engine;
    let cluster = open(samples("adoption-held").last().expect("a sample"));
    let later = cluster.secret("demo-adoption", "adoption.json").replacen(
        "\"wayBack\":{",
        "\"wayBack\":{\"later\":1,",
        1,
    );
    for record in [later.as_str(), "{}"] {
        let value = base64::engine::general_purpose::STANDARD.encode(record);
        assert_is_reported(
            &cluster,
            &path("secrets", "demo-adoption"),
            &["data", "adoption.json"],
            &value,
        )
        .await;
    }
}

#[tokio::test]
async fn the_release_changes_no_pod_without_consent_if_it_refuses_the_stored_spec() {
    let mut cluster = open(samples("shared").last().expect("a sample"));
    let rendered =
        cluster.config_file("rendered.json").replacen("\"maxClientCnxns\"", "\"dataDir\"", 1);
    cluster.edit_object(CONFIG_MAP, |config_map| {
        config_map["data"]["rendered.json"] = json!(rendered)
    });
    update(&mut cluster).await;
}

#[tokio::test]
async fn a_setting_that_is_named_like_the_memberships_version_is_not_taken_for_damage() {
    let mut cluster = TestCluster::ready(json!({"replicas": 3})).await;
    cluster.set("config", json!({"version": "3.9"}));
    cluster.settle_ready().await;
    assert!(cluster.config_file("zoo.cfg").contains("version=3.9"));
}

#[tokio::test]
async fn a_new_image_in_the_spec_closes_no_shared_ensemble_whose_update_is_held() {
    for sample in samples("shared") {
        let mut cluster = open(&sample);
        cluster.settle_ready().await;
        cluster.set("image", json!(format!("example.com/zabra:{RELEASE}")));
        cluster.settle_ready().await;
        cluster.assert_restarts(3);
        assert!(cluster.config_file("zoo.cfg").contains("\nenforce.auth.enabled=false\n"));
        assert!(cluster.assert_degraded("AccessUndecided").contains("requireAuthentication"));
    }
}
