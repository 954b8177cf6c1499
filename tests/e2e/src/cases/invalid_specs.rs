//! The API server rejects invalid resources with a message that says what to change.

use crate::ensemble::NAME;
use crate::kube::{Kube, degraded, manifest};
use crate::suite::Suite;
use crate::wait::{ensure, wait_until};
use harness::Outcome;
use serde_json::{Value, json};
use std::time::Duration;

/// Each line has an invalid spec and a part of the error message.
const INVALID: &str = r#"
{"replicas": 0} => set replicas to a number from 1 to
{"replicas": -3} => set replicas to a number from 1 to
{"replicas": 1000} => set replicas to a number from 1 to
{"replicas": 3, "firstServerId": 0} => lower firstServerId
{"replicas": 3, "firstServerId": 254} => lower firstServerId
{"replicas": 3, "observers": 3, "firstServerId": 251} => lower firstServerId
{"replicas": 3, "observers": -1} => set observers to a number from 0 to
{"replicas": 3, "storage": {"data": {"size": "lots"}}} => write the size as a Kubernetes quantity above zero
{"replicas": 3, "storage": {"data": {"size": "0"}}} => write the size as a Kubernetes quantity above zero
{"replicas": 3, "storage": {"data": {"size": "-1Gi"}}} => write the size as a Kubernetes quantity above zero
{"replicas": 3, "storage": {"ephemeral": true, "data": {"size": "1Gi"}}} => data kept in the pods has no volumes
{"replicas": 3, "config": {"clientPort": 2182}} => remove this key from config
{"replicas": 3, "config": {"dataDir": "/tmp"}} => remove this key from config
{"replicas": 3, "config": {"DATADIR": "/tmp"}} => remove this key from config
{"replicas": 3, "config": {"server.4": "elsewhere:2888:3888"}} => remove server.N
{"replicas": 3, "config": {"skipACL": "Yes"}} => remove skipACL from config
{"replicas": 3, "config": {"forceSync": 0}} => remove forceSync from config
{"replicas": 3, "config": {"zookeeper.snapCount": 5}} => write the key without 'zookeeper.'
{"replicas": 3, "config": {"tickTime": 2000, "ticktime": 3000}} => zoo.cfg keys are case-sensitive
{"replicas": 3, "config": {"tickTime": 5}} => config.tickTime must be a whole number from 100
{"replicas": 3, "config": {"tickTime": "soon"}} => config.tickTime must be a whole number from 100
{"replicas": 3, "config": {"initLimit": 0}} => config.initLimit must be a whole number from 1
{"replicas": 3, "config": {"maxClientCnxns": "60\ndataDir=/tmp"}} => is one line without a backslash
{"replicas": 3, "config": {"secureClientPort": 2281}} => remove this TLS key from config
{"replicas": 3, "config": {"sasl.user.alice": "secret"}} => remove the password from config
{"replicas": 3, "tls": {"members": "Never"}} => spec.tls.members: Unsupported value
{"replicas": 3, "tls": {"secretName": "mine", "issuerRef": {"name": "corp"}}} => remove tls.issuerRef or tls.secretName
{"replicas": 3, "tls": {"issuerRef": {"name": "corp", "kind": "issuer"}}} => set issuerRef.kind to Issuer or ClusterIssuer
{"replicas": 3, "auth": {"requireAuthentication": true}} => add users to auth.users
{"replicas": 3, "auth": {"users": [{"name": "super", "secretName": "x"}]}} => choose a user name of letters
{"replicas": 3, "auth": {"users": [{"name": "Alice"}]}} => set secretName, or choose a name of lower-case letters
{"replicas": 3, "auth": {"users": [{"name": "alice", "key": "x"}]}} => remove key, or set secretName
{"replicas": 3, "backup": {"destination": {}}} => set either url or volumeClaim
{"replicas": 3, "backup": {"destination": {"url": "bucket/demo"}}} => write url as s3://bucket/path
{"replicas": 3, "backup": {"destination": {"url": "s3://a"}}, "tls": {"members": "Disabled"}} => remove backup, or tls.members
{"replicas": 3, "backup": {"destination": {"url": "s3://a"}}, "restoreFrom": {"archive": {"url": "s3://a"}}} => choose a backup.destination other than
{"replicas": 3, "restoreFrom": {"archive": {"url": "s3://a"}, "at": "yesterday"}} => set restoreFrom.at to latest
{"replicas": 3, "replcias": 5} => unknown field "spec.replcias"
{} => spec.replicas: Required value
"#;

/// Each line has an invalid change of the small example's spec and a part of the error message.
const INVALID_CHANGES: &str = r#"
{"storage": {"ephemeral": true}} => storage.ephemeral is immutable
{"storage": {"data": {"size": "512Mi"}}} => storage.data.size cannot shrink
{"storage": {"data": {"storageClassName": "other"}}} => storage.data.storageClassName is immutable
{"storage": {"log": {"size": "1Gi"}}} => storage.log cannot be added or removed
{"restoreFrom": {"archive": {"url": "s3://a"}}} => restoreFrom cannot be added
{"firstServerId": 10} => firstServerId is immutable
"#;

const CREATE: [&str; 3] = ["create", "--dry-run=server", "--filename=-"];
const PATCH: [&str; 6] = ["patch", "zk", NAME, "--type=merge", "--dry-run=server", "--patch"];

pub(super) fn run(suite: &mut Suite) -> Outcome {
    suite.apply_example()?;
    let kube = &suite.kube;
    create_invalid(kube)?;
    create_duplicate_key(kube)?;
    make_invalid_changes(kube)?;
    set_refused_size_back(kube)?;
    create_two_spellings(kube)
}

/// The specs and messages of a table.
fn parse(table: &str) -> Outcome<Vec<(Value, &str)>> {
    let lines = table.trim().lines();
    lines
        .map(|line| {
            let (spec, message) = line.split_once(" => ").ok_or(line)?;
            let spec = serde_json::from_str(spec).map_err(|error| format!("{error}: {spec}"))?;
            Ok((spec, message))
        })
        .collect()
}

fn create_invalid(kube: &Kube) -> Outcome {
    let (long_name, valid) = ("n".repeat(41), json!({"replicas": 3}));
    let mut cases: Vec<_> = parse(INVALID)?
        .into_iter()
        .map(|(spec, message)| (manifest("invalid", &spec), message))
        .collect();
    cases.push((manifest(&long_name, &valid), "choose a name of at most 40"));
    cases.push((manifest("7", &valid), "begins with a letter"));
    for (resource, message) in cases {
        let error = kube.expect_rejection(&CREATE, &resource.to_string())?;
        ensure(error.contains(message), || {
            format!("the error for {resource} does not contain '{message}': {error}")
        })?;
    }
    let config = json!({"tickTime": "3000", "snapCount": 5, "skipACL": "No"});
    let valid = manifest("valid", &json!({"replicas": 3, "config": config}));
    kube.run_with_input(&CREATE, &valid.to_string()).map(drop)
}

/// kubectl would drop the first of two equal keys, so the request contains the text as it is.
fn create_duplicate_key(kube: &Kube) -> Outcome {
    let text = r#"{"apiVersion": "zookeeper.ensemble.dev/v1alpha1", "kind": "ZooKeeperCluster",
        "metadata": {"name": "twice"},
        "spec": {"replicas": 3, "config": {"tickTime": 2000, "tickTime": 3000}}}"#;
    let path = format!(
        "/apis/zookeeper.ensemble.dev/v1alpha1/namespaces/{}/zookeeperclusters?fieldValidation=Strict&dryRun=All",
        kube.namespace
    );
    let error = kube.expect_rejection(&["create", "--raw", &path, "--filename=-"], text)?;
    ensure(error.contains("duplicate field \"spec.config.tickTime\""), || {
        format!("the error does not name the duplicate key: {error}")
    })
}

fn make_invalid_changes(kube: &Kube) -> Outcome {
    for (spec, message) in parse(INVALID_CHANGES)? {
        let patch = json!({"spec": spec}).to_string();
        let error = kube.expect_rejection(&[&PATCH[..], &[&patch]].concat(), "")?;
        ensure(error.contains(message), || {
            format!("the error for {spec} does not contain '{message}': {error}")
        })?;
    }
    let valid = r#"{"spec": {"storage": {"data": {"size": "2Gi"}}}}"#;
    kube.run(&[&PATCH[..], &[valid]].concat()).map(drop)
}

/// The operator expands a claim once it is bound. Kubernetes refuses that without a storage class.
fn set_refused_size_back(kube: &Kube) -> Outcome {
    let (name, claim, limit) = ("unbound", "data-unbound-0", Duration::from_secs(120));
    let spec = json!({"replicas": 1, "storage": {"data": {"storageClassName": "missing"}},
        "pod": {"nodeSelector": {"matches": "no-node"}}});
    kube.create(&manifest(name, &spec))?;
    wait_until("the claim exists", limit, || kube.get(&["pvc", claim]))?;
    let set_size = |size: &str| {
        let patch = json!({"spec": {"storage": {"data": {"size": size}}}}).to_string();
        kube.run(&["patch", "zk", name, "--type=merge", "--patch", &patch])
    };
    set_size("1000Gi")?;
    let volume = format!("{}-{claim}", kube.namespace);
    kube.create(&json!({
        "apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": volume},
        "spec": {
            "storageClassName": "missing", "capacity": {"storage": "100Gi"},
            "accessModes": ["ReadWriteOnce"], "hostPath": {"path": "/never-mounted"},
            "claimRef": {"namespace": kube.namespace, "name": claim}
        }
    }))?;
    wait_until("the expansion is refused", limit, || {
        degraded(&kube.get(&["zk", name])?, "ReconcileFailed", &[claim])
    })?;
    set_size("1Gi")?;
    kube.run(&["delete", "zk", name, "--cascade=foreground", "--timeout=120s"])?;
    kube.run(&["delete", "pvc", claim, "--ignore-not-found", "--timeout=120s"])?;
    kube.run(&["delete", "pv", &volume, "--timeout=120s"]).map(drop)
}

/// Rules of the API server cannot find two unusual spellings of one key, so the operator does.
fn create_two_spellings(kube: &Kube) -> Outcome {
    let name = "spelling";
    let spec = json!({"replicas": 3, "config": {"snapCount": 5, "snapcOunt": 6}});
    kube.create(&manifest(name, &spec))?;
    let state = "the operator rejects two spellings of one key";
    wait_until(state, Duration::from_secs(30), || {
        let resource = kube.get(&["zk", name])?;
        degraded(&resource, "InvalidSpec", &["twice, in two spellings"])
    })?;
    let objects = kube.list_of_cluster("statefulset,configmap,service", name)?;
    ensure(objects.is_empty(), || {
        format!("the operator created objects for an invalid spec: {objects:?}")
    })?;
    kube.run(&["delete", "zk", name, "--timeout=30s"]).map(drop)
}
