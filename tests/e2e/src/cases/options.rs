//! The optional parts of a spec, tested with a small ensemble.

use crate::ensemble::ensure_ready;
use crate::kube::{Kube, degraded, manifest};
use crate::network::exchange;
use crate::suite::Suite;
use crate::wait::{ensure, wait_until};
use harness::Outcome;
use serde_json::{Value, json};
use std::time::Duration;

const NAME: &str = "options";
const POD: [&str; 2] = ["pod", "options-0"];
const CLAIM: [&str; 2] = ["pvc", "data-options-0"];
const STATEFUL_SET: [&str; 2] = ["statefulset", NAME];
const HEADLESS_SERVICE: &str = "options-headless";
/// The sidecar is another ZooKeeper server. Its ports differ, because the containers share a network.
const SIDECAR_CONFIG: &str = "clientPort=2191\nclientPortAddress=127.0.0.1\ndataDir=/scratch/data\nadmin.enableServer=false\n";
const MINUTE: Duration = Duration::from_secs(60);

pub(super) fn run(suite: &mut Suite) -> Outcome {
    suite.apply_example()?;
    let kube = &suite.kube;
    let resource = resource(&suite.environment.image);
    kube.apply(&json!({
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": "sidecar"},
        "data": {"zoo.cfg": SIDECAR_CONFIG}
    }))?;
    let outcome = check_name_conflict(kube, &resource)
        .and_then(|()| check_deleted_stateful_set(kube))
        .and_then(|()| check_pod(kube))
        .and_then(|()| check_addresses(suite))
        .and_then(|()| check_volume_expansion(kube, resource))
        .and_then(|()| check_version_change(suite));
    kube.run(&["delete", "zk", NAME, "--timeout=60s"])?;
    outcome?;
    wait_until("the volumes are deleted as well", MINUTE, || {
        let claims = kube.list_of_cluster("pvc", NAME)?.len();
        ensure(claims == 0, || format!("{claims} claims"))
    })
}

fn resource(image: &str) -> Value {
    let sidecar = json!({
        "name": "sidecar",
        "image": image,
        "imagePullPolicy": "IfNotPresent",
        "command": ["/zabra", "run", "/sidecar/zoo.cfg"],
        "volumeMounts": [
            {"name": "scratch", "mountPath": "/scratch"},
            {"name": "sidecar", "mountPath": "/sidecar"}
        ],
        "securityContext": {
            "allowPrivilegeEscalation": false,
            "readOnlyRootFilesystem": true,
            "capabilities": {"drop": ["ALL"]}
        }
    });
    // The API server drops the zero, so the StatefulSet never equals what the operator writes.
    let server = json!({
        "name": "zookeeper",
        "env": [{"name": "E2E", "value": "yes"}],
        "readinessProbe": {"initialDelaySeconds": 0}
    });
    let overrides = json!({
        "containers": [server, sidecar],
        "volumes": [
            {"name": "scratch", "emptyDir": {"sizeLimit": "1024Mi"}},
            {"name": "sidecar", "configMap": {"name": "sidecar"}}
        ]
    });
    manifest(
        NAME,
        &json!({
            "replicas": 1,
            "storage": {"data": {"size": "1Gi"}, "retention": {"whenDeleted": "Delete"}},
            "services": {"members": {"type": "NodePort", "annotations": {"e2e.ensemble.dev/of": "{pod}"}}},
            "auth": {"requireAuthentication": false},
            "pod": {
                "resources": {"requests": {"cpu": "10m", "memory": "32Mi"}},
                "terminationGracePeriodSeconds": 20,
                "overrides": {"spec": overrides}
            }
        }),
    )
}

/// A foreign Service has a name that the ensemble needs. The operator must report it and leave it
/// unchanged.
fn check_name_conflict(kube: &Kube, resource: &Value) -> Outcome {
    kube.apply(&json!({
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": HEADLESS_SERVICE},
        "spec": {"clusterIP": "None", "selector": {"app": "foreign"}}
    }))?;
    let before = kube.get(&["service", HEADLESS_SERVICE])?;
    kube.apply(resource)?;
    wait_until("the conflict is reported", Duration::from_secs(30), || {
        let resource = kube.get(&["zk", NAME])?;
        degraded(&resource, "NameConflict", &["Service options-headless"])
    })?;
    let after = kube.get(&["service", HEADLESS_SERVICE])?;
    ensure(after == before, || format!("the foreign Service was changed: {after}"))?;
    kube.run(&["delete", "service", HEADLESS_SERVICE]).map(drop)
}

/// The operator must recreate a deleted StatefulSet and keep the volume, although the volume is to be
/// deleted together with the resource.
fn check_deleted_stateful_set(kube: &Kube) -> Outcome {
    wait_until_ready(kube)?;
    let uid = |object: &[&str]| Ok::<_, String>(kube.get(object)?["metadata"]["uid"].take());
    let (old_set, old_claim) = (uid(&STATEFUL_SET)?, uid(&CLAIM)?);
    kube.run(&["delete", "statefulset", NAME, "--timeout=60s"])?;
    wait_until("a new StatefulSet is ready", MINUTE * 2, || {
        let set = kube.get(&STATEFUL_SET)?;
        ensure(set["metadata"]["uid"] != old_set && set["status"]["readyReplicas"] == 1, || {
            format!("{}", set["status"])
        })
    })?;
    ensure(uid(&CLAIM)? == old_claim, || "the volume was replaced".to_owned())
}

fn check_pod(kube: &Kube) -> Outcome {
    wait_until_ready(kube)?;
    let pod = kube.get(&POD)?;
    let (spec, status) = (&pod["spec"], &pod["status"]);
    let count = spec["containers"].as_array().map(Vec::len);
    ensure(
        count == Some(2)
            && spec["containers"][0]["env"][0]["value"] == "yes"
            && spec["terminationGracePeriodSeconds"] == 20,
        || format!("the pod does not have the overrides: {spec}"),
    )?;
    let containers = status["containerStatuses"].as_array();
    ensure(containers.is_some_and(|all| all.iter().all(|one| one["restartCount"] == 0)), || {
        format!("a container was restarted: {status}")
    })
}

/// The addresses for clients inside and outside of Kubernetes, and the objects that contain them.
fn check_addresses(suite: &Suite) -> Outcome {
    let kube = &suite.kube;
    let service = kube.get(&["service", "options-0"])?;
    ensure(service["metadata"]["annotations"]["e2e.ensemble.dev/of"] == "options-0", || {
        format!("the Service lacks the annotation: {service}")
    })?;
    let host = &kube.get(&POD)?["status"]["hostIP"];
    let port = &service["spec"]["ports"][0]["nodePort"];
    let address = format!("{}:{port}", host.as_str().unwrap_or_default());
    let status = &kube.get(&["zk", NAME])?["status"];
    ensure(status["members"][0]["clientAddress"] == address, || {
        format!("the client address is not {address}: {status}")
    })?;
    // kube-proxy may not have processed the new Service yet.
    wait_until("the node port leads to the member", MINUTE, || {
        let response = exchange(&suite.environment, &address, b"srvr")?;
        ensure(response.contains("Mode:") || response.contains("whitelist"), || {
            format!("{address} answers {response}")
        })
    })?;

    let binding = status["binding"]["name"].as_str().ok_or("no binding")?;
    let secret = kube.get(&["secret", binding])?;
    let keys = "type host port uri connectString externalConnectString";
    let mut keys = keys.split(' ');
    ensure(
        secret["type"] == "servicebinding.io/zookeeper"
            && keys.all(|key| secret["data"][key].is_string()),
        || format!("the Secret {binding} is incomplete: {secret}"),
    )?;
    let discovery = kube.get(&["configmap", NAME])?;
    let hosts = discovery["data"]["ZOOKEEPER_HOSTS"].as_str().unwrap_or_default();
    ensure(hosts == format!("options-0.{}.svc.cluster.local:2181", kube.namespace), || {
        format!("the ConfigMap lacks the hosts: {discovery}")
    })
}

/// The claim and the StatefulSet's template get the new size, and the pod keeps running.
fn check_volume_expansion(kube: &Kube, mut resource: Value) -> Outcome {
    let pod = kube.get(&POD)?;
    resource["spec"]["storage"]["data"]["size"] = json!("2Gi");
    kube.apply(&resource)?;
    wait_until("the new size is requested", MINUTE, || {
        let set = kube.get(&STATEFUL_SET)?;
        let claim = kube.get(&CLAIM)?;
        let size = |claim: &Value| claim["spec"]["resources"]["requests"]["storage"].clone();
        let sizes = [size(&set["spec"]["volumeClaimTemplates"][0]), size(&claim)];
        ensure(sizes == ["2Gi", "2Gi"], || format!("the template and the claim have {sizes:?}"))
    })?;
    wait_until_ready(kube)?;
    ensure(kube.get(&POD)?["metadata"]["uid"] == pod["metadata"]["uid"], || {
        "the pod was replaced".to_owned()
    })
}

/// Only the next minor version is supported.
fn check_version_change(suite: &Suite) -> Outcome {
    let kube = &suite.kube;
    let image = suite.environment.image.rsplit_once(':').ok_or("no tag")?.0;
    kube.patch_spec(NAME, &json!({"image": format!("{image}:99.0.0")}))?;
    let state = "the unsupported version is reported";
    wait_until(state, Duration::from_secs(30), || {
        degraded(&kube.get(&["zk", NAME])?, "UnsupportedVersionChange", &[]).map(drop)
    })
}

fn wait_until_ready(kube: &Kube) -> Outcome {
    wait_until("the ensemble is Ready", MINUTE * 2, || ensure_ready(&kube.get(&["zk", NAME])?))
}
