//! A client reads its credentials once, and writes while the ensemble gets other volumes and a new
//! limit, is stopped and started, and is deleted and created again.

use super::encryption::save_authorities;
use super::users;
use crate::ensemble::{Ensemble, NAME, READY_TIMEOUT, ensure_ready, wait_until_replaced};
use crate::kube::{Kube, condition, manifest};
use crate::network::{connect, exchange, in_cluster_network};
use crate::suite::Suite;
use crate::wait::{ensure, wait_until};
use crate::writer::Writer;
use harness::Outcome;
use serde_json::{Value, json};

const CONNECTIONS_MAX: usize = 20;

/// Changes a Ready ensemble, and waits until it is Ready again.
type Step = fn(&Suite, &Ensemble) -> Outcome<Ensemble>;

const STEPS: [(&str, Step); 5] = [
    ("a log volume", add_log_volume),
    ("another class", move_to_other_class),
    ("a new limit", change_limit),
    ("a stop and a start", stop_and_start),
    ("a new resource", delete_and_apply),
];

pub(super) fn run(suite: &mut Suite) -> Outcome {
    suite.run_in_own_namespace("life-cycle", &["storageclass"], check)
}

fn check(suite: &Suite) -> Outcome {
    let (kube, environment) = (&suite.kube, &suite.environment);
    let spec = json!({
        "replicas": 3,
        "storage": {"data": {"size": "1Gi"}},
        "auth": {"users": [{"name": "alice"}]},
        "pod": {"resources": {"requests": {"cpu": "10m", "memory": "32Mi"}}},
    });
    kube.apply(&manifest(NAME, &spec))?;
    let service = create_lasting_service(kube)?;
    let mut ensemble = Ensemble { service: service.clone(), ..suite.wait_until_ready(NAME)? };
    let password = kube.read_secret("demo-user-alice", "password")?;
    let authorities = save_authorities(suite)?;
    let mut writer =
        Writer::start(environment, &ensemble, suite.directory(), "life", 50, Some(&authorities))?;
    for (name, step) in STEPS {
        let outcome = step(suite, &ensemble).and_then(|after| {
            writer.wait_for_writes(50)?;
            let login = users::connect(suite, &service, &["alice", &password])?;
            ensure(login == "served", || format!("the first password is {login}"))?;
            Ok(after)
        });
        ensemble = outcome.map_err(|error| format!("{name}: {error}"))?;
    }
    suite.stop_and_verify(writer, &ensemble).map(drop)
}

/// A Service that outlasts the resource. The writer needs one, because it uses an address, not a name.
fn create_lasting_service(kube: &Kube) -> Outcome<String> {
    kube.create(&json!({
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": "lasting"},
        "spec": {
            "selector": {"zookeeper.ensemble.dev/cluster": NAME},
            "ports": [{"name": "plain", "port": 2181}, {"name": "tls", "port": 2281}],
        },
    }))?;
    kube.run(&["get", "service", "lasting", "--output=jsonpath={.spec.clusterIP}:2181"])
}

fn add_log_volume(suite: &Suite, before: &Ensemble) -> Outcome<Ensemble> {
    let kube = &suite.kube;
    kube.patch_spec(NAME, &json!({"storage": {"log": {"size": "1Gi"}}}))?;
    let after = wait_until_replaced(kube, &before.uids())?;
    after.ensure_same_volumes(before)?;
    let claims = kube.list(&["pvc"])?.len();
    ensure(claims == 6, || format!("there are {claims} claims"))?;
    Ok(after)
}

fn move_to_other_class(suite: &Suite, before: &Ensemble) -> Outcome<Ensemble> {
    let (kube, class) = (&suite.kube, suite.kube.namespace.as_str());
    kube.create(&json!({
        "apiVersion": "storage.k8s.io/v1",
        "kind": "StorageClass",
        "metadata": {"name": class},
        "provisioner": kube.get(&["storageclass", "standard"])?["provisioner"],
    }))?;
    let old = kube.list(&["pvc"])?;
    let volume = json!({"size": "512Mi", "storageClassName": class});
    let storage = json!({"data": volume, "log": volume, "mismatchPolicy": "Replace"});
    kube.patch_spec(NAME, &json!({"storage": storage}))?;
    let after = wait_until_replaced(kube, &before.uids())?;
    let new = kube.list(&["pvc"])?;
    let is_moved = |claim: &Value| {
        claim["spec"]["storageClassName"] == class
            && claim["status"]["capacity"]["storage"] == "512Mi"
            && old.iter().all(|old| old["metadata"]["uid"] != claim["metadata"]["uid"])
    };
    ensure(new.len() == old.len() && new.iter().all(is_moved), || {
        format!("the claims are {}", json!(new))
    })?;
    Ok(after)
}

fn change_limit(suite: &Suite, before: &Ensemble) -> Outcome<Ensemble> {
    ensure(!has_limit(suite, &before.members[0].address)?, || {
        "it is in effect already".to_owned()
    })?;
    suite.kube.patch_spec(NAME, &json!({"config": {"maxClientCnxns": CONNECTIONS_MAX}}))?;
    let after = suite.wait_until_ready(NAME)?;
    after.ensure_same_members(before)?;
    for member in &after.members {
        ensure(has_limit(suite, &member.address)?, || format!("{} ignores it", member.pod))?;
    }
    Ok(after)
}

/// Whether the member refuses a connection while [`CONNECTIONS_MAX`] from the same address are open.
fn has_limit(suite: &Suite, host: &str) -> Outcome<bool> {
    let address = format!("{host}:2181");
    let to = address.clone();
    let _open: Vec<_> = in_cluster_network(&suite.environment, move || {
        (0..CONNECTIONS_MAX).map(|_| connect(&to)).collect()
    })?;
    // A refused connection may be reset.
    Ok(exchange(&suite.environment, &address, b"srvr").unwrap_or_default().is_empty())
}

fn stop_and_start(suite: &Suite, before: &Ensemble) -> Outcome<Ensemble> {
    let kube = &suite.kube;
    let columns = "--output=custom-columns=NAME:.metadata.name,ADDRESS:.spec.clusterIP";
    let addresses = kube.run(&["get", "services", columns])?;
    kube.scale(NAME, 0)?;
    let resource = wait_until("the ensemble is Ready without members", READY_TIMEOUT, || {
        let resource = kube.get(&["zk", NAME])?;
        ensure_ready(&resource).map(|()| resource)
    })?;
    let (ready, pods) = (condition(&resource, "Ready"), kube.list(&["pods"])?.len());
    ensure(pods == 0 && ready.as_ref().is_some_and(|ready| ready.reason == "Stopped"), || {
        format!("there are {pods} pods, and Ready is {ready:?}")
    })?;
    kube.scale(NAME, 3)?;
    let after = suite.wait_until_ready(NAME)?;
    after.ensure_same_volumes(before)?;
    let now = kube.run(&["get", "services", columns])?;
    ensure(now == addresses, || format!("the Services changed from\n{addresses}to\n{now}"))?;
    Ok(after)
}

fn delete_and_apply(suite: &Suite, before: &Ensemble) -> Outcome<Ensemble> {
    let kube = &suite.kube;
    let spec = kube.get(&["zk", NAME])?["spec"].take();
    kube.run(&["delete", "zk", NAME, "--timeout=60s"])?;
    kube.apply(&manifest(NAME, &spec))?;
    let after = wait_until_replaced(kube, &before.uids())?;
    after.ensure_same_volumes(before)?;
    Ok(after)
}
