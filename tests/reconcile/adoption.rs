//! The adoption of the ensembles in `tests/e2e/sources`, and their way back.

mod kerberos;
mod secured;

use crate::reconcile::fake_api::{STATEFUL_SET, claim_path, path, pod_path};
use crate::reconcile::server_config::{parse_config, pod_volumes};
use crate::reconcile::test_cluster::{CLUSTER, TestCluster, new_operator};
use k8s_openapi::jiff::SignedDuration;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;
use zabra_operator::crd::adoption::AdoptionPhase::*;
use zabra_operator::crd::adoption::{AdoptionPhase, AdoptionStatus};
use zabra_operator::metrics::Metrics;
use zk_admin_api::member::LoginOutcome;
use zk_protocol::server_list::Role;

/// The name of a StatefulSet, and the manifest with it.
type Source = (&'static str, &'static str);

const BITNAMI: Source = ("zookeeper", include_str!("../e2e/sources/bitnami.yaml"));
const PRAVEGA: Source = ("events", include_str!("../e2e/sources/pravega.yaml"));
const PINOT: Source = ("pinot-zookeeper", include_str!("../e2e/sources/pinot.yaml"));
const PRAVEGA_RESOURCE: &str =
    "/apis/zookeeper.pravega.io/v1beta1/namespaces/default/zookeeperclusters/demo";

/// The source under the name `demo`, with a changed spec of its StatefulSet, and a planned adoption.
async fn planned_with(
    (name, manifest): (&str, &str),
    change: impl FnOnce(&mut Value),
) -> TestCluster {
    let adopt = json!({"statefulSetRef": {"name": "demo"}, "accessLists": "Enforce"});
    let cluster = TestCluster::new(json!({"replicas": 3, "adopt": adopt}));
    let manifest = manifest
        .replace(&format!("{name}-"), "demo-")
        .replace(&format!("\n  name: {name}\n"), "\n  name: demo\n")
        .replace(&format!("serviceAccountName: {name}\n"), "serviceAccountName: demo\n")
        .replace("NAMESPACE", "default");
    for document in manifest.split("\n---\n") {
        let owner = cluster.object(PRAVEGA_RESOURCE)["metadata"]["uid"].to_string();
        let mut object: Value =
            serde_norway::from_str(&document.replace("OWNER_UID", &owner)).expect("YAML");
        object["metadata"]["generation"] = json!(1);
        let [version, kind, name] =
            [&object["apiVersion"], &object["kind"], &object["metadata"]["name"]]
                .map(|field| field.as_str().expect("a text").to_lowercase());
        let root = if version == "v1" { "api" } else { "apis" };
        let plural = format!("{kind}s").replace("ys", "ies");
        cluster
            .state()
            .insert(&format!("/{root}/{version}/namespaces/default/{plural}/{name}"), object);
    }
    cluster.edit_object(STATEFUL_SET, |set| change(&mut set["spec"]));
    cluster.set("replicas", json!(cluster.pod_count()));
    cluster.tick();
    for id in 1..=cluster.pod_count() as u8 {
        let ensemble = &mut cluster.state().ensemble;
        ensemble.roles.insert(id, Role::Participant);
        ensemble.lists_client_ports = true;
        ensemble
            .hosts
            .insert(id, format!("demo-{}.demo-headless.default.svc.cluster.local", id - 1));
    }
    cluster.tick();
    cluster.run(2).await;
    cluster.assert_only_status_written_since(0);
    cluster
}

async fn planned(source: Source) -> TestCluster {
    planned_with(source, |_| {}).await
}

fn runs_apache(pod: &Value) -> bool {
    pod["spec"]["containers"][0]["image"]
        .as_str()
        .is_some_and(|image| image.contains("apache-zookeeper"))
}

fn set_variable(spec: &mut Value, name: &str, value: &str) {
    let variables = spec["template"]["spec"]["containers"][0]["env"].as_array_mut();
    variables.expect("variables").push(json!({"name": name, "value": value}));
}

fn remove_volumes(spec: &mut Value) {
    spec["volumeClaimTemplates"] = json!([]);
    let volumes = spec["template"]["spec"]["volumes"].as_array_mut();
    volumes.expect("volumes").push(json!({"name": "data", "emptyDir": {}}));
}

fn use_existing_claim(spec: &mut Value) {
    spec["volumeClaimTemplates"] = json!([]);
    let volume = json!({"name": "data", "persistentVolumeClaim": {"claimName": "kept"}});
    spec["template"]["spec"]["volumes"].as_array_mut().expect("volumes").push(volume);
}

impl TestCluster {
    fn adoption(&self) -> AdoptionStatus {
        self.status().adoption.expect("the state of the adoption")
    }

    fn set_adopt(&self, field: &str, value: impl Into<Value>) {
        self.edit(|resource| resource["spec"]["adopt"][field] = value.into());
    }

    fn approve(&self) {
        let AdoptionStatus { phase, plan_id, plan, .. } = self.adoption();
        assert_eq!(phase, AwaitingApproval, "{plan}");
        self.set_adopt("approvedPlan", plan_id);
    }

    /// One pass, in which the operator may crash. The StatefulSet and the headless Service keep all pods.
    /// The clients' Service may lack one of Apache's.
    async fn step(&self) {
        let result = self.reconcile().await;
        assert!(result.is_ok() || self.state().writes_left == Some(0), "{result:?}");
        self.state().now += SignedDuration::from_secs(9);
        self.tick();
        let set = self.object(STATEFUL_SET);
        assert_eq!(self.pods_without(&set["spec"]["selector"]["matchLabels"]), [""; 0]);
        assert_eq!(self.pods_outside_of("demo-headless"), [""; 0]);
        match &self.pods_outside_of("demo")[..] {
            [] => {}
            [pod] if runs_apache(&self.object(pod)) => {}
            pods => panic!("clients cannot reach {pods:?}"),
        }
    }

    /// The paths of the pods that lack one of these labels.
    fn pods_without(&self, labels: &Value) -> Vec<String> {
        let state = self.state();
        let pods = state.objects.iter().filter(|(path, _)| path.contains("/pods/"));
        let lacking = pods.filter(|(_, pod)| {
            let mut labels = labels.as_object().into_iter().flatten();
            labels.any(|(key, value)| pod["metadata"]["labels"][key] != *value)
        });
        lacking.map(|(path, _)| path.clone()).collect()
    }

    fn selector_of(&self, service: &str) -> Value {
        self.object(&path("services", service))["spec"]["selector"].take()
    }

    fn pods_outside_of(&self, service: &str) -> Vec<String> {
        self.pods_without(&self.selector_of(service))
    }

    async fn step_until(&self, is_reached: impl Fn(AdoptionStatus) -> bool) {
        for _ in 0..60 {
            self.step().await;
            if is_reached(self.adoption()) {
                return;
            }
        }
        panic!("the adoption is stuck: {:#?}", self.status());
    }

    async fn reach(&self, goal: &str, phase: AdoptionPhase) {
        self.set_adopt("goal", goal);
        self.step_until(|status| status.phase == phase).await;
    }

    /// What people have written of all objects but the resource.
    fn manifests(&self) -> BTreeMap<String, Value> {
        let state = self.state();
        // Kubernetes keeps the history of a StatefulSet's templates.
        let is_manifest = |path: &str| path != CLUSTER && !path.contains("/controllerrevisions/");
        let objects = state.objects.iter().filter(|(path, _)| is_manifest(path));
        let written = |(path, object): (&String, &Value)| {
            let metadata = ["labels", "annotations", "finalizers", "ownerReferences"].map(|key| {
                let is_generated = key == "ownerReferences" && path.contains("/pods/");
                object["metadata"].get(key).filter(|value| **value != json!({}) && !is_generated)
            });
            (path.clone(), json!([metadata, object["spec"], object["data"]]))
        };
        objects.map(written).collect()
    }

    #[track_caller]
    fn assert_manifests(&self, before: &BTreeMap<String, Value>) {
        let now = self.manifests();
        for path in before.keys().chain(now.keys()) {
            assert_eq!(
                json!(now.get(path)).to_string(),
                json!(before.get(path)).to_string(),
                "{path}"
            );
        }
    }
}

#[tokio::test]
async fn the_plans_are_as_recorded() {
    let mut plans = Vec::new();
    for source in [BITNAMI, PRAVEGA, PINOT] {
        plans.push(planned(source).await.adoption().plan);
    }
    insta::assert_snapshot!(plans.join("\n"));
}

#[tokio::test]
async fn each_source_moves_in_on_its_own_volumes_and_finishes_as_an_ordinary_cluster() {
    for (source, user, directory) in
        [(BITNAMI, 1001, Some("data")), (PRAVEGA, 1000, None), (PINOT, 1000, None)]
    {
        let mut cluster = planned(source).await;
        let claims = |cluster: &TestCluster| {
            cluster
                .manifests()
                .into_keys()
                .filter(|path| path.contains("claims/"))
                .collect::<Vec<_>>()
        };
        let before = claims(&cluster);
        cluster.approve();
        cluster.reach("Hold", Holding).await;
        cluster.settle_ready().await;
        cluster.assert_restarts(3);
        assert_eq!((cluster.warnings(), cluster.empty_disk_voters()), (vec![], "false".to_owned()));
        let config = cluster.config_file("zoo.cfg");
        for line in ["reconfigEnabled=true", "skipACL=yes"] {
            assert_eq!(config.contains(line), source == PRAVEGA, "{config}");
        }
        parse_config(&pod_volumes(&cluster, 1));
        let set = cluster.object(STATEFUL_SET);
        let limit = if source == PINOT { 4_000_000 } else { 1_048_575 };
        assert!(set.to_string().contains(&format!("jute.maxbuffer={limit}")));
        assert_eq!(set["metadata"]["ownerReferences"], Value::Null);

        cluster.reach("Finish", Finished).await;
        cluster.settle_ready().await;
        assert_eq!(claims(&cluster), before);
        let config = cluster.config_file("zoo.cfg");
        assert!(config.contains("reconfigEnabled=true") && config.contains("sslQuorum=true"));
        assert!(!config.contains("skipACL") && !config.contains("keyedPasswords"), "{config}");
        let pod = &cluster.object(&pod_path(0))["spec"];
        assert_eq!(pod["securityContext"]["runAsUser"], user);
        assert_eq!(pod["initContainers"][0]["securityContext"]["runAsNonRoot"], true);
        assert_eq!(pod["containers"][0]["volumeMounts"][3]["subPath"], json!(directory));
        let headless = cluster.object(&path("services", "demo-headless"));
        assert_eq!(headless["metadata"]["ownerReferences"][0]["kind"], "ZooKeeperCluster");

        let restarts = cluster.restarts().len();
        cluster.state().remove_objects("secrets/demo-adoption");
        cluster.set("replicas", json!(5));
        cluster.settle_ready().await;
        cluster.set_adopt("goal", "Revert");
        cluster.run(3).await;
        assert!(cluster.assert_degraded("AdoptionRefused").contains("no way back"));
        cluster.assert_restarts(restarts);
    }
}

#[tokio::test]
async fn each_of_apaches_pods_leaves_the_clients_service_ten_seconds_before_it_stops() {
    for (source, service) in [(BITNAMI, "demo"), (PRAVEGA, "demo-client"), (PINOT, "demo")] {
        let cluster = planned(source).await;
        let selector = cluster.selector_of(service);
        cluster.approve();
        for restarts in 0..3 {
            cluster.step_until(|_| !cluster.pods_outside_of(service).is_empty()).await;
            let outside = cluster.pods_outside_of(service);
            assert_eq!(outside.len(), 1);
            let uid = || cluster.object(&outside[0])["metadata"]["uid"].take();
            let old_uid = uid();
            // A step takes ten seconds. The next pass is to come after nine.
            cluster.state().now -= SignedDuration::from_secs(1);
            cluster.step().await;
            cluster.assert_restarts(restarts);
            assert_eq!(cluster.pods_outside_of(service), outside);
            cluster.step_until(|_| uid() != old_uid).await;
            cluster.assert_restarts(restarts + 1);
        }
        cluster.reach("Hold", Holding).await;
        assert_eq!(cluster.selector_of(service), selector);
    }
}

/// The seconds between the restarts of a rollout that replaces all three pods.
async fn gaps_between_restarts(cluster: &TestCluster) -> Vec<i64> {
    let (before, mut times) = (cluster.restarts().len(), Vec::new());
    for _ in 0..300 {
        cluster.run(1).await;
        if cluster.restarts().len() > before + times.len() {
            times.push(cluster.state().now.as_second());
        }
        if let [first, second, third] = times[..] {
            return vec![second - first, third - second];
        }
    }
    panic!("the rollout is stuck: {:#?}", cluster.status());
}

#[tokio::test]
async fn a_pod_returns_to_the_clients_service_if_its_restart_is_called_off() {
    let draining = planned(BITNAMI).await;
    draining.approve();
    draining.step_until(|_| !draining.pods_outside_of("demo").is_empty()).await;
    let reasons: [fn(&TestCluster); 3] = [
        |cluster| cluster.set_adopt("approvedPlan", Value::Null),
        |cluster| cluster.set_adopt("goal", "Revert"),
        |cluster| cluster.state().ensemble.lagging.extend([1]),
    ];
    for call_off in reasons {
        let cluster = draining.fork();
        call_off(&cluster);
        cluster.step().await;
        assert_eq!(cluster.pods_outside_of("demo"), [""; 0]);
        cluster.assert_restarts(0);
    }
}

#[tokio::test]
async fn a_pod_whose_successor_would_be_refused_stays_in_the_clients_service() {
    let cluster = planned(BITNAMI).await;
    cluster.state().admission = Some(|_, object| {
        (object["kind"] == "Pod").then(|| "the label team is required".to_owned())
    });
    cluster.approve();
    for _ in 0..20 {
        cluster.step().await;
        assert_eq!(cluster.pods_outside_of("demo"), [""; 0]);
    }
    cluster.assert_degraded("PodRefused");
}

async fn planned_alone() -> TestCluster {
    planned_with(BITNAMI, |set| {
        set["replicas"] = json!(1);
        set_variable(set, "ZOO_SERVERS", "demo-0.demo-headless:2888:3888::1");
    })
    .await
}

#[tokio::test]
async fn the_only_member_restarts_once_as_the_plan_says() {
    let mut cluster = planned_alone().await;
    let plan = cluster.adoption().plan;
    assert!(
        plan.contains("That is one outage") && plan.contains("Finish does not restart"),
        "{plan}"
    );
    cluster.approve();
    cluster.reach("Hold", Holding).await;
    // With it, a later adoption discards the membership that this one has stored.
    assert_eq!(Some(cluster.config_file("adoption")), cluster.adoption().plan_id);
    cluster.reach("Finish", Finished).await;
    cluster.settle_ready().await;
    cluster.set_spec(cluster.adoption().plain_spec.unwrap());
    cluster.settle_ready().await;
    cluster.assert_restarts(1);
    assert!(!cluster.config_file("zoo.cfg").contains("keyedPasswords"));
}

#[tokio::test]
async fn each_user_gets_its_password_from_the_sources_list_and_no_other() {
    let cluster = planned(BITNAMI).await;
    let whole_list = json!({"name": "demo-client-auth", "key": "server-password"});
    cluster.set("auth", json!({"users": [{"name": "solr", "passwordSecretRef": whole_list}]}));
    cluster.run(1).await;
    assert!(
        cluster.assert_degraded("AdoptionRefused").contains("remove solr from spec.auth.users")
    );

    cluster.set("auth", Value::Null);
    cluster.run(1).await;
    assert!(!cluster.adoption().plan.contains("one,two"));
    cluster.approve();
    cluster.reach("Hold", Holding).await;
    assert_eq!(super::authentication::users(&cluster), ["kafka=one", "solr=two"]);
}

#[tokio::test]
async fn a_source_that_requires_logins_keeps_requiring_them() {
    let option = "-Dzookeeper.sessionRequireClientSASLAuth=true";
    let cluster = planned_with(BITNAMI, |set| set_variable(set, "JVMFLAGS", option)).await;
    cluster.approve();
    cluster.reach("Hold", Holding).await;
    assert!(cluster.config_file("zoo.cfg").contains("enforce.auth.enabled=true"));
}

#[tokio::test]
async fn no_further_pod_is_replaced_while_all_logins_of_a_user_fail() {
    let cluster = planned(BITNAMI).await;
    let report = |outcome| cluster.state().ensemble.password_logins.insert("solr".into(), outcome);
    report(LoginOutcome::Refused);
    cluster.approve();
    for _ in 0..40 {
        cluster.step().await;
    }
    cluster.assert_restarts(1);
    assert_eq!(cluster.adoption().obstacles.unwrap()[0].reason, "LoginsFail");
    assert_eq!(cluster.pods_outside_of("demo"), [""; 0]);
    cluster.fork().reach("Revert", Reverted).await;

    report(LoginOutcome::Accepted);
    cluster.reach("Hold", Holding).await;
}

#[tokio::test]
async fn a_plan_raises_no_alert_even_if_it_is_refused() {
    let mut cluster = planned(BITNAMI).await;
    let metrics = Arc::new(Metrics::default());
    cluster.operator = new_operator(&cluster.api, cluster.settings.clone(), metrics.clone());
    cluster.state().lose_quorum(&[1, 2]);
    cluster.run(2).await;
    assert_eq!(cluster.adoption().phase, Refused);
    let text = metrics.encode();
    let is_degraded = |line: &str| line.contains("cluster_degraded{") && line.ends_with(" 1");
    assert!(!text.contains("quorum_available{") && !text.lines().any(is_degraded), "{text}");
}

#[tokio::test]
async fn the_only_pod_leaves_the_clients_service_before_it_stops_too() {
    let cluster = planned_alone().await;
    cluster.approve();
    cluster.step_until(|_| !cluster.pods_outside_of("demo").is_empty()).await;
    cluster.assert_restarts(0);

    cluster.reach("Hold", Holding).await;
    assert_eq!(cluster.pods_outside_of("demo"), [""; 0]);
}

#[tokio::test]
async fn the_selector_of_the_clients_service_is_restored_without_the_record() {
    let cluster = planned(BITNAMI).await;
    let selector = cluster.selector_of("demo");
    cluster.approve();
    cluster.step_until(|_| cluster.selector_of("demo") != selector).await;
    cluster.state().remove_objects("secrets/demo-adoption");
    cluster.reach("Revert", Refused).await;
    assert_eq!(cluster.selector_of("demo"), selector);
}

/// Crashes the operator before each write on the way to `phase`, and changes the goal there.
async fn turn_back_after_each_write(
    cluster: &TestCluster,
    phase: AdoptionPhase,
    check: impl AsyncFn(&TestCluster),
) {
    while cluster.adoption().phase != phase {
        for writes in 1.. {
            let crashed = cluster.fork();
            crashed.state().writes_left = Some(writes);
            crashed.step().await;
            if crashed.state().writes_left.take() != Some(0) {
                break;
            }
            check(&crashed.fork()).await;
        }
        cluster.step_until(|_| true).await;
        assert!(cluster.state().reads < 10_000, "{:#?}", cluster.status());
    }
}

async fn assert_revert_restores_all_objects(source: Source) {
    let cluster = planned(source).await;
    let before = cluster.manifests();
    cluster.approve();
    turn_back_after_each_write(&cluster, Holding, async |cluster| {
        cluster.reach("Revert", Reverted).await;
        cluster.assert_manifests(&before);
    })
    .await;
}

#[tokio::test]
async fn a_withdrawn_approval_stops_the_adoption() {
    let cluster = planned(BITNAMI).await;
    cluster.approve();
    cluster.step_until(|_| cluster.restarts().len() == 1).await;
    cluster.set_adopt("approvedPlan", Value::Null);
    let writes = cluster.state().writes.len();
    cluster.run(3).await;
    cluster.assert_only_status_written_since(writes);
    assert_eq!(cluster.adoption().moved_members, 1);
    assert_eq!(cluster.stalled().as_deref(), Some("AwaitingApproval"));
    cluster.approve();
    cluster.reach("Hold", Holding).await;
}

#[tokio::test]
async fn an_approval_does_not_cover_a_changed_source() {
    for (passes, is_recreated, phase) in
        [(0, false, AwaitingApproval), (1, false, Refused), (1, true, Refused)]
    {
        let cluster = planned(BITNAMI).await;
        cluster.approve();
        cluster.run(passes).await;
        let writes = cluster.state().writes.len();
        cluster.edit_object(STATEFUL_SET, |set| {
            set_variable(&mut set["spec"], "ZOO_TICK_TIME", "500");
            if is_recreated {
                set["metadata"]["uid"] = json!("another");
            }
        });
        cluster.run(3).await;
        assert_eq!(cluster.adoption().phase, phase);
        cluster.assert_only_status_written_since(writes);
    }
}

#[tokio::test]
async fn an_ensemble_is_not_shared_while_apache_may_return_or_access_lists_are_ignored() {
    let cluster = planned(PRAVEGA).await;
    super::shared_users::create_user(&cluster, "orders");
    cluster.set_adopt("accessLists", "Ignore");
    cluster.run(1).await;
    cluster.approve();
    for (goal, phase, reason) in
        [("Hold", Holding, "AdoptionRefused"), ("Finish", Finished, "InvalidSpec")]
    {
        cluster.set("auth", Value::Null);
        cluster.reach(goal, phase).await;
        cluster.set("auth", json!({"userNamespaces": ["team-a"]}));
        cluster.run(1).await;
        assert!(cluster.assert_degraded(reason).contains("auth.userNamespaces"));
        assert!(cluster.state().znodes.is_empty());
    }
}

#[tokio::test]
async fn no_member_is_replaced_while_apaches_leader_lacks_a_follower() {
    let cluster = planned(BITNAMI).await;
    cluster.approve();
    cluster.run(1).await;
    cluster.state().ensemble.lagging.insert(1);
    cluster.run(40).await;
    cluster.assert_restarts(0);
    assert_eq!(cluster.blocked_by(), ["OthersAreQuorum"]);
}

#[tokio::test]
async fn a_low_disk_does_not_delay_the_return_to_apaches_server() {
    let cluster = planned(BITNAMI).await;
    cluster.approve();
    cluster.reach("Hold", AdoptionPhase::Holding).await;
    cluster.state().disks.insert(3, json!({"low": true}));
    cluster.reach("Revert", AdoptionPhase::Reverted).await;
}

#[tokio::test]
async fn an_empty_pod_of_pravega_returns_only_501_transactions_after_a_reconfiguration() {
    let cluster = planned_with(PRAVEGA, remove_volumes).await;
    cluster.approve();
    cluster.reach("Hold", Holding).await;
    cluster.set_adopt("goal", "Revert");
    let returned = || {
        let pods = (0..3).map(|ordinal| cluster.object(&pod_path(ordinal)));
        pods.filter(runs_apache).count()
    };
    for (count, padding) in [(1, 500), (2, 1100), (3, 1700)] {
        cluster.step_until(|_| returned() == count).await;
        let ensemble = &mut cluster.state().ensemble;
        assert_eq!(ensemble.padding, padding);
        ensemble.version = 0x1_0000_0001 + padding;
    }
}

#[tokio::test]
async fn without_a_quorum_no_pod_with_the_only_data_is_replaced() {
    let cluster = planned_with(BITNAMI, remove_volumes).await;
    cluster.approve();
    cluster.run(1).await;
    cluster.state().lose_quorum(&[1, 2]);
    cluster.run(20).await;
    cluster.assert_restarts(0);
    assert_eq!(cluster.blocked_by(), ["DataSurvives"]);
    cluster.state().ensemble.empty_disks.clear();
    cluster.reach("Hold", Holding).await;

    cluster.state().lose_quorum(&[1, 2]);
    cluster.state().consents_to_data_loss = true;
    cluster.touch();
    cluster.step_until(|_| cluster.is_true("QuorumAvailable")).await;
}

#[tokio::test]
async fn an_abandoned_adoption_starts_no_pod_without_approval() {
    let cluster = planned(BITNAMI).await;
    cluster.approve();
    cluster.run(4).await;
    cluster.set_adopt("approvedPlan", Value::Null);
    cluster.state().delete_stateful_set();
    let writes = cluster.state().writes.len();
    cluster.run(3).await;
    cluster.assert_only_status_written_since(writes);
}

#[tokio::test]
async fn a_revert_does_not_begin_without_the_objects_that_apaches_pods_need() {
    let holding = planned(BITNAMI).await;
    holding.approve();
    holding.reach("Hold", Holding).await;
    for name in ["demo-headless", "demo-scripts", "demo-client-auth"] {
        let cluster = holding.fork();
        cluster.state().remove_objects(name);
        cluster.run(2).await;
        cluster.reach("Revert", Refused).await;
        assert!(cluster.assert_degraded("AdoptionRefused").contains(name));
    }
}

#[tokio::test]
async fn the_plan_names_what_cannot_be_taken_over() {
    type Change = fn(&mut Value);
    let cases: [(Source, Change, &str); 18] = [
        (
            BITNAMI,
            |set| {
                remove_volumes(set);
                set["replicas"] = json!(1);
            },
            "no volumes",
        ),
        (
            BITNAMI,
            |set| set_variable(set, "ZOO_TLS_QUORUM_ENABLE", "true"),
            "without ssl.quorum.keyStore.location",
        ),
        (
            BITNAMI,
            |set| set_variable(set, "ZOO_ENABLE_QUORUM_AUTH", "yes"),
            "ZOO_QUORUM_LEARNER_USER",
        ),
        (
            BITNAMI,
            |set| set_variable(set, "JVMFLAGS", "-Dzookeeper.ssl.crl=true"),
            "revoked certificates",
        ),
        (BITNAMI, use_existing_claim, "give the volume to a PVC data-demo-0"),
        (BITNAMI, |set| set_variable(set, "ZOO_DATA_LOG_DIR", "/tmp/log"), "dataLogDir"),
        (BITNAMI, |set| set_variable(set, "ZOO_SERVERS", "demo-0:2888:3888::5"), "firstServerId"),
        (BITNAMI, |set| set_variable(set, "ZOO_PORT_NUMBER", "2182"), "port 2182"),
        (
            BITNAMI,
            |set| {
                set_variable(set, "ZOO_SERVER_USERS", "kafka,solr,pinot");
            },
            "add the user pinot",
        ),
        (
            BITNAMI,
            |set| {
                let mounts =
                    set["template"]["spec"]["containers"][0]["volumeMounts"].as_array_mut();
                let path = "/opt/bitnami/zookeeper/conf/zoo_jaas.conf";
                mounts.expect("mounts").push(json!({"name": "jaas", "mountPath": path}));
            },
            "zoo_jaas.conf",
        ),
        (
            PINOT,
            |set| set_variable(set, "JVMFLAGS", "-Djava.security.auth.login.config=/j"),
            "Kerberos",
        ),
        (
            BITNAMI,
            |set| set_variable(set, "JVMFLAGS", "-Djava.security.auth.login.config=/j"),
            "ZOO_ENABLE_AUTH replaces",
        ),
        (BITNAMI, |set| set_variable(set, "ZOO_SERVER_USERS", "kafka,super"), "the user super"),
        (PRAVEGA, |set| set_variable(set, "SEED_NODE", "elsewhere"), "SEED_NODE"),
        (PINOT, |set| set_variable(set, "ZOO_CFG_EXTRA", "server.9=far:2888:3888"), "outside of"),
        (PINOT, |set| set_variable(set, "JVMFLAGS", "$(FLAGS)"), "JVMFLAGS"),
        (PINOT, |set| set["serviceName"] = json!("zk-hs"), "serviceName"),
        (
            PINOT,
            |set| set["template"]["spec"]["containers"][0]["command"] = json!(["bin/pulsar"]),
            "by a backup",
        ),
    ];
    for (source, change, obstacle) in cases {
        let cluster = planned_with(source, change).await;
        let message = cluster.assert_degraded("AdoptionRefused");
        assert!(message.contains(obstacle), "{message}");
        assert_eq!(cluster.adoption().plan_id, None);
        assert_eq!(cluster.adoption().obstacles.unwrap()[0].reason, "SourceUnsupported");
    }
}

#[tokio::test]
async fn without_the_source_no_empty_ensemble_starts() {
    let adopt = json!({"statefulSetRef": {"name": "demo"}, "approvedPlan": ""});
    let cluster = TestCluster::new(json!({"replicas": 3, "adopt": adopt}));
    cluster.run(3).await;
    assert!(cluster.assert_degraded("AdoptionRefused").contains("no StatefulSet demo"));
    cluster.assert_only_status_written_since(0);
}

/// `cargo xtask test` leaves these out.
mod full {
    use super::*;

    #[tokio::test]
    async fn the_metrics_stay_on_the_sources_port() {
        let mut cluster = planned(BITNAMI).await;
        cluster.approve();
        for (goal, phase) in [("Hold", Holding), ("Finish", Finished)] {
            cluster.reach(goal, phase).await;
            cluster.settle_ready().await;
            assert!(cluster.config_file("zoo.cfg").contains("metricsProvider.httpPort=9141\n"));
            let ports = cluster.object(&pod_path(0))["spec"]["containers"][0]["ports"].take();
            let metrics = ports.as_array().unwrap().iter().find(|port| port["name"] == "metrics");
            assert_eq!(metrics.unwrap()["containerPort"], 9141);
            assert_eq!(cluster.pods_outside_of("demo-metrics"), [""; 0]);
        }
    }

    #[tokio::test]
    async fn the_adoption_waits_for_pravegas_operator_and_then_protects_the_volumes_from_it() {
        let cluster = planned(PRAVEGA).await;
        cluster.set_adopt("accessLists", Value::Null);
        cluster.run(1).await;
        assert!(cluster.assert_degraded("AdoptionRefused").contains("skipACL"));
        cluster.set_adopt("accessLists", "Ignore");
        cluster.run(1).await;
        cluster.approve();
        for _ in 0..5 {
            for _ in 0..3 {
                cluster.step().await;
            }
            assert_eq!(cluster.condition("Progressing").reason, "WaitingForManager");
            cluster.edit_object(STATEFUL_SET, |set| {
                set["spec"]["updateStrategy"] = json!({"type": "RollingUpdate"})
            });
        }
        cluster.reach("Hold", Holding).await;
        let resource = &cluster.object(PRAVEGA_RESOURCE)["metadata"];
        assert_eq!(resource["finalizers"], Value::Null);
        assert_eq!(cluster.object(&claim_path(0))["metadata"]["labels"]["uid"], Value::Null);
        let is_owner = |cluster: &TestCluster| {
            let state = cluster.state();
            state
                .objects
                .values()
                .any(|object| object["metadata"]["ownerReferences"][0]["uid"] == resource["uid"])
        };
        assert!(!is_owner(&cluster));

        let mut finished = cluster.fork();
        finished.reach("Finish", Finished).await;
        finished.set_adopt("accessLists", Value::Null);
        finished.settle_ready().await;
        assert!(finished.config_file("zoo.cfg").contains("skipACL=yes"));

        cluster.state().remove_objects(PRAVEGA_RESOURCE);
        cluster.reach("Revert", Reverted).await;
        assert!(!is_owner(&cluster), "Kubernetes would delete the objects");
    }

    #[tokio::test]
    async fn a_revert_after_any_write_restores_the_objects_of_pravega() {
        assert_revert_restores_all_objects(PRAVEGA).await;
    }

    #[tokio::test]
    async fn restarts_outwait_the_cache_of_dns_only_where_clients_may_use_the_pods_names() {
        let mut adopted = planned(BITNAMI).await;
        adopted.approve();
        let moving_in = gaps_between_restarts(&adopted).await;
        adopted.reach("Finish", Finished).await;
        adopted.settle_ready().await;
        let mut plain = TestCluster::new(adopted.adoption().plain_spec.unwrap());
        plain.put_secret("demo-client-auth", "server-password", "one,two");
        plain.settle_ready().await;
        let of_pravega = TestCluster::ready(json!({"replicas": 3})).await;
        of_pravega.edit(|resource| {
            resource["metadata"]["labels"]["zookeeper.ensemble.dev/serves"] = json!("pravega");
        });
        let ordinary = TestCluster::ready(json!({"replicas": 3})).await;

        assert!(moving_in.iter().all(|gap| (30..60).contains(gap)), "{moving_in:?}");
        for (cluster, expected) in [(plain, 30..40), (of_pravega, 30..40), (ordinary, 0..10)] {
            cluster.set("restartedAt", json!("now"));
            let gaps = gaps_between_restarts(&cluster).await;
            assert!(gaps.iter().all(|gap| expected.contains(gap)), "{gaps:?} is not {expected:?}");
        }
    }

    #[tokio::test]
    async fn a_finished_adoption_leaves_a_plain_spec_for_the_same_ensemble_here_and_elsewhere() {
        for (source, service) in [(BITNAMI, "demo"), (PRAVEGA, "demo-client"), (PINOT, "demo")] {
            let mut cluster = planned(source).await;
            cluster.set_adopt("accessLists", "Ignore");
            cluster.approve();
            cluster.reach("Hold", Holding).await;
            assert_eq!(cluster.adoption().plain_spec, None);
            let unfinished = cluster.fork();
            cluster.reach("Finish", Finished).await;
            cluster.settle_ready().await;
            assert!(
                unfinished.state().ensemble.lists_client_ports
                    && !cluster.state().ensemble.lists_client_ports
            );
            assert!(!cluster.config_file("zoo.cfg").contains("maxSessionTimeout=120000"));
            let plain = cluster.adoption().plain_spec.unwrap();
            assert_eq!(plain["adopt"], Value::Null);

            let mut moved = plain.clone();
            moved["compatibility"]["volumes"]["dataSubPath"] = json!("elsewhere");
            let mut ephemeral = cluster.object(CLUSTER)["spec"].take();
            ephemeral["storage"] = json!({"type": "Ephemeral"});
            for (wrong, spec) in
                [(cluster.fork(), ephemeral), (unfinished, plain.clone()), (cluster.fork(), moved)]
            {
                wrong.set_spec(spec);
                wrong.run(1).await;
                assert!(wrong.assert_degraded("InvalidSpec").contains("add spec.adopt again"));
            }

            let writes = cluster.state().writes.len();
            cluster.set_spec(plain.clone());
            cluster.state().remove_objects("secrets/demo-adoption");
            cluster.settle_ready().await;
            cluster.assert_only_status_written_since(writes);

            let mut elsewhere = TestCluster::new(plain);
            elsewhere.put_secret("demo-client-auth", "server-password", "one,two");
            elsewhere.settle_ready().await;
            assert_eq!(
                elsewhere.object(STATEFUL_SET)["spec"],
                cluster.object(STATEFUL_SET)["spec"]
            );
            assert_eq!(elsewhere.config_file("zoo.cfg").contains("skipACL"), source == PRAVEGA);
            for cluster in [cluster, elsewhere] {
                let service = cluster.object(&path("services", service));
                assert_eq!(service["metadata"]["ownerReferences"][0]["kind"], "ZooKeeperCluster");
                assert_eq!(service["spec"]["ports"][0]["port"], 2181);
            }
        }
    }

    #[tokio::test]
    async fn a_revert_after_any_write_restores_the_objects_of_bitnami() {
        assert_revert_restores_all_objects(BITNAMI).await;
    }

    #[tokio::test]
    async fn a_revert_can_be_taken_back_after_any_write() {
        let cluster = planned(PINOT).await;
        cluster.approve();
        cluster.reach("Hold", Holding).await;
        cluster.reach("Revert", Reverting).await;
        turn_back_after_each_write(&cluster, Reverted, async |cluster| {
            cluster.set_adopt("goal", "Hold");
            cluster.step().await;
            if cluster.object(&path("secrets", "demo-adoption")).is_null() {
                return assert_eq!(cluster.adoption().phase, AwaitingApproval);
            }
            cluster.reach("Hold", Holding).await;
        })
        .await;
    }
}
