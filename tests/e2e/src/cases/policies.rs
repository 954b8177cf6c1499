//! Ensembles in a namespace with a ResourceQuota, and with a policy that demands a label.

use crate::ensemble::{Ensemble, NAME, READY_TIMEOUT, wait_until_replaced};
use crate::kube::{Kube, condition, degraded, manifest};
use crate::suite::Suite;
use crate::wait::{ensure, wait_until};
use harness::Outcome;
use serde_json::{Value, json};

const POLICY_KINDS: [&str; 2] = ["ValidatingAdmissionPolicy", "ValidatingAdmissionPolicyBinding"];

pub(super) fn run(suite: &mut Suite) -> Outcome {
    suite.run_in_own_namespace("policies", &POLICY_KINDS, check)
}

fn check(suite: &Suite) -> Outcome {
    let kube = &suite.kube;
    demand_label(kube)?;
    // Exactly enough for two members.
    let limits = json!({"pods": "2", "requests.memory": "64Mi", "requests.storage": "2Gi"});
    kube.create(&json!({
        "apiVersion": "v1",
        "kind": "ResourceQuota",
        "metadata": {"name": "budget"},
        "spec": {"hard": limits},
    }))?;
    let spec = spec(&suite.environment.image);
    correct_class(suite, &spec)?;

    let mut with_default_size = spec.clone();
    with_default_size["storage"] = json!({});
    kube.apply(&manifest(NAME, &with_default_size))?;
    wait_for_refusal(kube, &["requests.storage of the ResourceQuota budget"])?;
    kube.apply(&manifest(NAME, &spec))?;
    let first = suite.wait_until_ready(NAME)?;
    let order = "--output=jsonpath={.spec.initContainers[*].name}";
    let order = kube.run(&["get", "pod", "demo-0", order])?;
    ensure(order == "prepare init", || format!("the init containers are {order}"))?;

    wait_until("the quota is used up", READY_TIMEOUT, || {
        let used = &kube.get(&["resourcequota", "budget"])?["status"]["used"];
        ensure(*used == limits, || used.to_string())
    })?;
    kube.restart_members(NAME, "policies")?;
    let restarted = wait_until_replaced(kube, &first.uids())?;
    make_refused_changes(suite, &spec, &restarted)
}

/// A single member, with every optional kind of object.
fn spec(image: &str) -> Value {
    let resources = json!({"requests": {"cpu": "10m", "memory": "32Mi"}});
    let init = json!({
        "name": "prepare",
        "image": image,
        "command": ["/zabra", "--version"],
        "resources": resources,
        "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}},
    });
    json!({
        "replicas": 1,
        "metadata": {"labels": {"team": "orders"}},
        "storage": {"data": {"size": "1Gi"}},
        "auth": {"users": [{"name": "alice"}]},
        "networkPolicy": {"metrics": []},
        "pod": {"resources": resources, "overrides": {"spec": {"initContainers": [init]}}},
    })
}

/// Makes the API server refuse objects without the label `team` in this namespace.
fn demand_label(kube: &Kube) -> Outcome {
    let name = &kube.namespace;
    let resources = "pods persistentvolumeclaims services secrets configmaps serviceaccounts \
                     statefulsets poddisruptionbudgets networkpolicies";
    let policy = json!({
        "matchConstraints": {
            "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": name}},
            "resourceRules": [{
                "apiGroups": ["*"],
                "apiVersions": ["*"],
                "resources": resources.split(' ').collect::<Vec<_>>(),
                "operations": ["CREATE", "UPDATE"],
            }],
        },
        "validations": [{
            // Kubernetes creates these two in every namespace.
            "expression": "object.metadata.name in ['default', 'kube-root-ca.crt'] || \
                           (has(object.metadata.labels) && 'team' in object.metadata.labels)",
            "message": "the label team is missing",
        }],
    });
    let binding = json!({"policyName": name, "validationActions": ["Deny"]});
    for (kind, spec) in POLICY_KINDS.into_iter().zip([policy, binding]) {
        kube.create(&json!({
            "apiVersion": "admissionregistration.k8s.io/v1",
            "kind": kind,
            "metadata": {"name": name},
            "spec": spec,
        }))?;
    }
    wait_until("the policy is active", READY_TIMEOUT, || {
        let create = ["create", "configmap", "unlabelled", "--dry-run=server"];
        let error = kube.expect_rejection(&create, "")?;
        ensure(error.contains("the label team is missing"), || error)
    })
}

/// Creates an ensemble with a storage class that does not exist. It starts after the correction.
fn correct_class(suite: &Suite, spec: &Value) -> Outcome {
    let (kube, name) = (&suite.kube, "misspelt");
    let mut spec = spec.clone();
    spec["storage"]["data"]["storageClassName"] = json!("standrad");
    kube.apply(&manifest(name, &spec))?;
    wait_until("the status names the class", READY_TIMEOUT, || {
        match condition(&kube.get(&["zk", name])?, "Ready") {
            Some(ready) if ready.message.contains("the class standrad, and is not bound") => Ok(()),
            other => Err(format!("Ready is {other:?}")),
        }
    })?;
    kube.patch_spec(name, &json!({"storage": {"data": {"storageClassName": "standard"}}}))?;
    suite.wait_until_ready(name).map(drop)
}

/// Makes changes with which the member could not return. Its pod has to stay.
fn make_refused_changes(suite: &Suite, spec: &Value, before: &Ensemble) -> Outcome {
    let kube = &suite.kube;
    let too_much = json!({"requests": {"memory": "33Mi"}});
    for (field, value, cause) in [
        ("priorityClassName", json!("none-such"), "none-such"),
        ("resources", too_much, "requests.memory of the ResourceQuota budget"),
    ] {
        let mut refused = spec.clone();
        refused["pod"][field] = value;
        kube.apply(&manifest(NAME, &refused))?;
        wait_for_refusal(kube, &["demo-0 is not restarted", cause])?;
        kube.apply(&manifest(NAME, spec))?;
        suite.wait_until_ready(NAME)?.ensure_same_members(before)?;
    }
    Ok(())
}

fn wait_for_refusal(kube: &Kube, words: &[&str]) -> Outcome {
    let message = wait_until("the refusal is reported", READY_TIMEOUT, || {
        degraded(&kube.get(&["zk", NAME])?, "PodRefused", words)
    })?;
    note!("  {message}");
    Ok(())
}
