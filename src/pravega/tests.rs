use super::*;
use crate::crd::survey::{SourceKind, SourceRef};
use crate::observe::live_object;
use k8s_openapi::api::core::v1::ConfigMap;
use k8s_openapi::jiff::Timestamp;
use serde_json::from_value;

const NEW: Surroundings<'_> = Surroundings {
    adopts: false,
    lacks_account: false,
    domain: "cluster.local",
    config_maps: &SourceObjects::new(),
    is_ephemeral: None,
};

fn resource(spec: &Value) -> PravegaCluster {
    let owner = json!({"apiVersion": "solr.apache.org/v1beta1", "kind": "SolrCloud", "name": "a", "uid": "cloud"});
    let metadata = json!({"name": "demo", "uid": "resource", "ownerReferences": [owner]});
    from_value(json!({"metadata": metadata, "spec": spec})).unwrap()
}

/// The ZooKeeperCluster that is written, if any.
fn written(
    resource: &PravegaCluster,
    cluster: Option<&ZooKeeperCluster>,
    adopts: bool,
) -> Option<ZooKeeperCluster> {
    Some(
        from_value(translate(resource, cluster, Surroundings { adopts, ..NEW }).unwrap().cluster?)
            .unwrap(),
    )
}

fn set_adoption(cluster: &mut ZooKeeperCluster, phase: &str, moved: i32) {
    let adoption = json!({"phase": phase, "plan": "", "movedMembers": moved});
    cluster.status = from_value(json!({"adoption": adoption, "readyReplicas": 2})).unwrap();
}

#[test]
fn of_the_solr_operators_resource_nothing_is_reported() {
    let text = include_str!("../../tests/e2e/solr-zookeeper.yaml");
    let resource = serde_norway::from_str(text).unwrap();
    let cluster = written(&resource, None, false).unwrap();
    assert_eq!(json!(cluster.spec.config)["autopurge.purgeInterval"], 1);
    let second = translate(&resource, Some(&cluster), NEW).unwrap();
    assert_eq!(second.ignored, [""; 0]);
    assert_eq!(second.cluster, None);
}

#[test]
fn each_field_is_used_or_named() {
    let additional = json!({"maxCnxns": "9", "skipACL": "yes", "tickTime": "500"});
    let claim = json!({"storageClassName": "", "volumeName": "a"});
    let given = json!({
        "config": {"additionalConfig": additional, "initLimit": 0, "tickTime": 1000},
        "kubernetesClusterDomain": "other.local",
        "labels": {"app.kubernetes.io/name": "solr", "team": "a"},
        "newField": 1,
        "persistence": {"spec": claim},
        "pod": {"nodeSelector": {"ssd": ""}, "securityContext": {"runAsUser": 0}},
        "ports": [{"name": "client", "containerPort": 2182}],
        "triggerRollingRestart": false,
    });
    let (spec, ignored) = spec::translate(&given, "demo", NEW);
    let expected = [
        "spec.config.additionalConfig.skipACL",
        "spec.config.additionalConfig.tickTime",
        "spec.kubernetesClusterDomain",
        "spec.labels.app.kubernetes.io/name",
        "spec.newField",
        "spec.persistence.spec.volumeName",
        "spec.pod.securityContext",
        "spec.ports",
    ];
    assert_eq!(ignored, expected);
    let config = ["maxCnxns", "tickTime", "initLimit"].map(|key| &spec["config"][key]);
    assert_eq!(json!(config), json!(["9", 1000, null]));
    assert_eq!(spec["metadata"]["labels"], json!({"app": "demo", "release": "demo", "team": "a"}));
    assert_eq!(spec["storage"], json!({"data": {"size": "20Gi", "storageClassName": ""}}));
    assert_eq!(spec["pod"]["nodeSelector"], json!({"ssd": ""}));
}

#[test]
fn a_missing_account_is_replaced_by_the_clusters_own() {
    for (account, lacks_account, used) in
        [("a", false, Some("a")), ("a", true, None), ("demo", false, None)]
    {
        let given = json!({"pod": {"serviceAccountName": account}});
        let (spec, ignored) =
            spec::translate(&given, "demo", Surroundings { lacks_account, ..NEW });
        assert_eq!(spec["pod"]["serviceAccountName"].as_str(), used);
        assert_eq!(ignored.len(), usize::from(lacks_account));
    }
}

#[test]
fn a_cluster_without_the_label_is_neither_written_nor_reported() {
    let (resource, mut cluster) =
        (resource(&Value::Null), ZooKeeperCluster::new("demo", Default::default()));
    set_adoption(&mut cluster, "Holding", 3);
    let outcome = translate(&resource, Some(&cluster), NEW).map(|translation| translation.ignored);
    let status = json!(status(&resource.status, Some(&cluster), &outcome, Timestamp::UNIX_EPOCH));
    assert_eq!(status["conditions"][0]["reason"], "NameTaken");
    assert_eq!(status["readyReplicas"], 0);
}

#[test]
fn the_cluster_gets_the_owners_of_the_resource_and_stays_orphaned() {
    let resource = resource(&Value::Null);
    let mut cluster = written(&resource, None, false).unwrap();
    assert_eq!(cluster.metadata.owner_references.take(), resource.metadata.owner_references);
    assert_eq!(written(&resource, Some(&cluster), false), None);
}

#[test]
fn a_new_cluster_adopts_a_foreign_stateful_set_or_continues_a_recorded_adoption() {
    let own = || from_value(json!({"labels": {LABEL_CLUSTER: "demo"}})).unwrap();
    assert!(needs_adoption(Some(ObjectMeta::default()), None));
    assert!(needs_adoption(own(), own()));
    assert!(!needs_adoption(own(), None));
    let with_owner = resource(&Value::Null).metadata;
    assert!(!needs_adoption(None, Some(with_owner)));
}

#[test]
fn an_adoption_leaves_the_approval_to_a_person() {
    let mut resource = resource(&Value::Null);
    let mut cluster = written(&resource, None, true).unwrap();
    assert_eq!(cluster.spec.storage.as_ref().unwrap().data, None);
    cluster.spec.adopt.as_mut().unwrap().approved_plan = Some("p-1".to_owned());
    assert_eq!(written(&resource, Some(&cluster), true), None);

    resource.spec = json!({"persistence": {"reclaimPolicy": "Delete"}});
    let spec = json!(written(&resource, Some(&cluster), true).unwrap().spec);
    assert_eq!(spec["adopt"], json!({"statefulSetRef": {"name": "demo"}}));
    assert_eq!(spec["storage"]["retention"]["whenDeleted"], "Delete");

    resource.spec = json!({"storageType": "ephemeral"});
    assert_eq!(written(&resource, None, true).unwrap().spec.storage.unwrap().type_, None);
}

#[test]
fn the_status_of_pravegas_operator_stays_until_a_member_has_moved() {
    let mut cluster = written(&resource(&Value::Null), None, true).unwrap();
    let old = from_value(json!({"readyReplicas": 3, "members": {"unready": null}})).unwrap();
    for (moved, ready) in [(0, 3), (1, 2)] {
        set_adoption(&mut cluster, "MovingIn", moved);
        let new = status(&old, Some(&cluster), &Ok(Vec::new()), Timestamp::UNIX_EPOCH);
        assert_eq!(json!(new)["readyReplicas"], ready);
        assert_eq!(status(&new, Some(&cluster), &Ok(Vec::new()), Timestamp::MAX), new);
    }
}

#[test]
fn options_of_the_jvm_and_a_mounted_zoo_cfg_become_settings() {
    let flags = "-Xmx1g -Djute.maxbuffer=8000000 -Dzookeeper.skipACL=yes -Dzookeeper.snapCount=4M";
    let env = json!([{"name": "SERVER_JVMFLAGS", "value": flags}, {"name": "ZK_SERVER_HEAP", "value": "1"}]);
    let given = json!({
        "config": {"maxClientCnxns": 60},
        "pod": {"env": env, "labels": {"app": "other"}, "securityContext": {"runAsUser": 7}},
        "volumes": [{"name": "own", "configMap": {"name": "own"}}],
        "volumeMounts": [{"name": "own", "mountPath": "/conf/zoo.cfg", "subPath": "zoo.cfg"}],
    });
    let file: ConfigMap =
        from_value(json!({"data": {"zoo.cfg": "dataDir=/data\nmaxClientCnxns=2000"}})).unwrap();
    let config_maps =
        &[(SourceRef(SourceKind::ConfigMap, "own".to_owned()), live_object(&file))].into();

    let (spec, ignored) = spec::translate(&given, "demo", Surroundings { config_maps, ..NEW });
    assert_eq!(spec["config"], json!({"jute.maxbuffer": "8000000", "maxClientCnxns": "2000"}));
    assert_eq!(ignored, ["the setting skipACL", "the setting snapCount"]);
    assert_eq!(spec["pod"]["labels"]["app"], "demo");
    assert_eq!(spec["pod"]["overrides"]["spec"]["securityContext"]["runAsUser"], 7);

    assert!(matches!(translate(&resource(&given), None, NEW), Err(Refusal::ConfigMapMissing(_))));
}

#[test]
fn another_storage_type_is_reported_and_does_not_block_other_changes() {
    let ephemeral = Surroundings { is_ephemeral: Some(true), ..NEW };
    let (spec, ignored) = spec::translate(&json!({"replicas": 5}), "demo", ephemeral);
    assert_eq!(json!([spec["replicas"], spec["storage"]]), json!([5, {"type": "Ephemeral"}]));
    assert_eq!(ignored, ["spec.storageType"]);
}

#[test]
fn a_refused_write_sets_pravegas_own_condition_error() {
    let mut cluster = written(&resource(&Value::Null), None, false).unwrap();
    cluster.status = Some(Default::default());
    let refused = Err(Refusal::WriteFailed("no".to_owned()));
    let new = status(&Default::default(), Some(&cluster), &refused, Timestamp::UNIX_EPOCH);
    let error = &json!(new)["conditions"][0];
    assert_eq!([&error["type"], &error["status"]], ["Error", "True"]);
}
