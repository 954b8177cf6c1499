//! The admission policies that check the rights of a resource's author.

use crate::kube::{Kube, OPERATOR_NAMESPACE, manifest};
use crate::operator::RELEASE;
use crate::suite::Suite;
use crate::wait::{ensure, wait_until};
use harness::{Context, Outcome};
use serde_json::{Value, json};
use std::time::Duration;

const NAME: &str = "guarded";
const TIMEOUT: Duration = Duration::from_secs(30);

const PODS: &str = "create statefulsets.apps";
const SECRETS: &str = "get secrets";
const SERVICES: &str = "create services";
const ACCOUNTS: &str = "create serviceaccounts";
const CERTIFICATES: &str = "create certificates.cert-manager.io";
const DATA: &str = "delete persistentvolumeclaims";
const NETWORK: &str = "create networkpolicies.networking.k8s.io";
const DELETE: &str = "delete zookeeperclusters.zookeeper.ensemble.dev";
/// Each of these rights has a group of its name.
const RIGHTS: [&str; 10] = [
    DELETE,
    PODS,
    SECRETS,
    SERVICES,
    ACCOUNTS,
    CERTIFICATES,
    DATA,
    NETWORK,
    "create secrets",
    "create configmaps",
];

const SPEC: &str = "
    replicas: 1
    paused: true
    pod: {serviceAccountName: archiver}
    networkPolicy: {clients: []}
    tls: {clients: {issuerRef: {name: company}}}
    backup: {destination: {url: 's3://bucket/path', credentialsSecretRef: {name: storage}}}";

/// Fields of the spec, each with a change and a right that it needs.
const CHANGES: [(&str, &str, &str); 14] = [
    ("pod", "{overrides: {spec: {volumes: [{name: v, secret: {secretName: other}}]}}}", PODS),
    ("pod", "{serviceAccountName: admin}", PODS),
    ("observers", "{replicas: 1, pod: {serviceAccountName: admin}}", PODS),
    ("image", "other", PODS),
    ("config", "{java.security.krb5.conf: /auth/users}", PODS),
    ("backup", "{destination: {endpoint: 'https://other.test'}}", SECRETS),
    ("auth", "{superuser: {passwordSecretRef: {name: other}}}", SECRETS),
    ("metadata", "{annotations: {eks.amazonaws.com/role-arn: admin}}", ACCOUNTS),
    ("overrides", "{clientService: {spec: {externalIPs: [192.0.2.1]}}}", SERVICES),
    ("services", "{members: {host: bank.test}}", SECRETS),
    ("services", "{members: {host: bank.test}}", CERTIFICATES),
    ("tls", "{clients: {issuerRef: {kind: ClusterIssuer}}}", CERTIFICATES),
    ("storage", "{mismatchPolicy: Replace}", DATA),
    ("networkPolicy", "null", NETWORK),
];

pub(super) fn run(suite: &mut Suite) -> Outcome {
    suite.run_in_own_namespace("rights", &[], |suite| {
        create_roles(&suite.kube)?;
        check_creations(&suite.kube)?;
        check_changes(&suite.kube)
    })
}

/// Needs an operator that serves pravega's resource, and that resource's definition.
pub(super) fn check_pravega(kube: &Kube) -> Outcome {
    create_roles(kube)?;
    let resource = yaml(include_str!("../../solr-zookeeper.yaml"))?;
    ensure_refused(create(kube, &all_but(PODS), &resource), "spec", PODS)?;
    // Rights that the Solr operator has. Source: its config/rbac/role.yaml.
    let solr = author(&[PODS, SECRETS, SERVICES, "create secrets", "create configmaps"]);
    create(kube, &solr, &resource)
}

fn check_creations(kube: &Kube) -> Outcome {
    let smallest = manifest(NAME, &json!({"replicas": 1, "pod": null, "tls": null}));
    ensure_refused(create(kube, &all_but(SECRETS), &smallest), "metadata.name", SECRETS)?;
    create(kube, &author(&[SECRETS]), &smallest)?;

    // It needs every right, so that it costs the API server the most.
    let mut largest = manifest(NAME, &yaml(SPEC)?);
    largest["spec"]["adopt"] = json!({"statefulSetRef": {"name": NAME}});
    let refused = create(kube, &author(&RIGHTS), &largest);
    ensure_refused(refused, "spec.adopt", "delete statefulsets.apps")?;
    largest["spec"]["metadata"] = json!({"labels": {"team": "a"}});
    largest["spec"]["storage"] = json!({"retention": {"whenDeleted": "Delete"}});
    largest["spec"]["overrides"] = json!({"podDisruptionBudget": {}});
    create(kube, &author(&["edit", CERTIFICATES]), &largest)?;
    let operator = format!("--as=system:serviceaccount:{OPERATOR_NAMESPACE}:{RELEASE}");
    create(kube, &[operator], &largest)?;

    let mut other = manifest(NAME, &json!({"clusterRef": {"name": NAME}}));
    for kind in ["ZooKeeperBackup", "ZooKeeperUser"] {
        other["kind"] = json!(kind);
        create(kube, &author(&[]), &other)?;
    }
    other["spec"]["metadata"] = json!({"annotations": {"replicate-to": "other"}});
    ensure_refused(create(kube, &all_but(SECRETS), &other), "spec.metadata", SECRETS)
}

fn check_changes(kube: &Kube) -> Outcome {
    kube.create(&manifest(NAME, &yaml(SPEC)?))?;
    let patch = |author: &[String], patch: &Value| {
        let arguments = ["patch", "zk", NAME, "--type=merge", "--patch", &patch.to_string()];
        dry_run(kube, author, &arguments, "")
    };
    for (field, value, right) in CHANGES {
        let change = json!({"spec": {field: yaml(value)?}});
        ensure_refused(patch(&all_but(right), &change), &format!("spec.{field}"), right)?;
        patch(&author(&RIGHTS), &change)?;
    }
    let consent = "zookeeper.ensemble.dev/recover-quorum";
    let change = json!({"metadata": {"annotations": {consent: "accept-loss-of"}}});
    ensure_refused(patch(&all_but(DATA), &change), consent, DATA)?;

    let nobody = json!({"apiVersion": "v1", "kind": "ConfigMap", "name": "gone", "uid": "0"});
    let change = json!({"metadata": {"ownerReferences": [nobody]}});
    ensure_refused(patch(&all_but(DELETE), &change), "metadata.ownerReferences", DELETE)?;
    patch(&author(&[DELETE]), &change)?;

    let unrelated = json!({
        "metadata": {"finalizers": ["example.com/keep"], "annotations": {"team": "a"}},
        "spec": {"replicas": 3, "restartedAt": "now", "backup": {"schedule": "0 4 * * *"}},
    });
    patch(&author(&[]), &unrelated)
}

/// Lets everybody write the resources, and creates the groups.
fn create_roles(kube: &Kube) -> Outcome {
    let grant = |group: &str, rule: Value| {
        let (version, name) = ("rbac.authorization.k8s.io/v1", json!({"name": group}));
        [
            json!({"apiVersion": version, "kind": "Role", "metadata": name, "rules": [rule]}),
            json!({
                "apiVersion": version, "kind": "RoleBinding", "metadata": name,
                "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": group},
                "subjects": [{"kind": "Group", "name": group}],
            }),
        ]
    };
    kube.run(&["create", "rolebinding", "edit", "--clusterrole=edit", "--group=edit"])?;
    let mut items = Vec::new();
    for right in RIGHTS {
        let (verb, resource) = right.split_once(' ').unwrap_or_default();
        let (resource, group) = resource.split_once('.').unwrap_or((resource, ""));
        let rule = json!({"apiGroups": [group], "resources": [resource], "verbs": [verb]});
        items.extend(grant(right, rule));
    }
    let groups = ["zookeeper.ensemble.dev", "zookeeper.pravega.io"];
    let rule = json!({"apiGroups": groups, "resources": ["*"], "verbs": ["get", "list", "create", "patch"]});
    items.extend(grant("system:authenticated", rule));
    kube.create(&json!({"apiVersion": "v1", "kind": "List", "items": items}))?;
    wait_until("the last binding is in effect", TIMEOUT, || {
        kube.run(&["get", "zk", "--as=author"]).map(drop)
    })
}

/// The options of kubectl for a member of these groups.
fn author(groups: &[&str]) -> Vec<String> {
    let groups = groups.iter().map(|group| format!("--as-group={group}"));
    groups.chain(["--as=author".to_owned()]).collect()
}

fn all_but(right: &str) -> Vec<String> {
    author(&RIGHTS.into_iter().filter(|other| *other != right).collect::<Vec<_>>())
}

fn create(kube: &Kube, author: &[String], resource: &Value) -> Outcome {
    dry_run(kube, author, &["create", "--filename=-"], &resource.to_string())
}

fn dry_run(kube: &Kube, author: &[String], arguments: &[&str], input: &str) -> Outcome {
    let author: Vec<&str> = author.iter().map(String::as_str).collect();
    kube.run_with_input(&[arguments, &author, &["--dry-run=server"]].concat(), input).map(drop)
}

fn ensure_refused(outcome: Outcome, field: &str, right: &str) -> Outcome {
    let error =
        outcome.err().ok_or_else(|| format!("{field} is accepted without the right to {right}"))?;
    // The text before the policy's message repeats the command.
    let message = error.split_once("denied request: ").unwrap_or_default().1;
    ensure(message.contains(field) && message.contains(right), || error.clone())
}

fn yaml(text: &str) -> Outcome<Value> {
    serde_norway::from_str(text).context("parse YAML")
}
