//! Compares the objects of an ensemble at two times.

use crate::kube::Kube;
use harness::Outcome;
use serde_json::Value;
use std::collections::BTreeMap;

/// Objects by kind and name.
pub(crate) type Objects = BTreeMap<String, Value>;

/// The most differences that are listed for one object.
const DIFFERENCES_MAX: usize = 8;

/// A ZooKeeperCluster and all the objects that belong to it.
pub(crate) fn read(kube: &Kube, cluster: &str) -> Outcome<Objects> {
    let selector = crate::kube::selector(cluster);
    let kinds =
        "statefulset,configmap,service,serviceaccount,poddisruptionbudget,networkpolicy,pod,pvc";
    let mut objects = kube.list(&[kinds, "--selector", &selector, "--show-managed-fields"])?;
    objects.push(kube.get(&["zk", cluster, "--show-managed-fields"])?);
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    Ok(objects
        .into_iter()
        .map(|object| {
            let (kind, name) = (&object["kind"], &object["metadata"]["name"]);
            (format!("{} {}", text(kind), text(name)), object)
        })
        .collect())
}

/// Describes every object that was written, created or deleted in between.
pub(crate) fn changes(before: &Objects, after: &Objects) -> Vec<String> {
    let version = |object: &Value| object["metadata"]["resourceVersion"].clone();
    let mut changes = Vec::new();
    for (name, old) in before {
        match after.get(name) {
            None => changes.push(format!("{name} was deleted")),
            Some(new) if version(old) != version(new) => {
                let mut found = Vec::new();
                differences("", old, new, &mut found);
                found.truncate(DIFFERENCES_MAX);
                changes.push(format!("{name}: {}", found.join("; ")));
            }
            Some(_) => {}
        }
    }
    let new = after.keys().filter(|name| !before.contains_key(*name));
    changes.extend(new.map(|name| format!("{name} was created")));
    changes
}

fn differences(path: &str, old: &Value, new: &Value, found: &mut Vec<String>) {
    if old == new || path == ".metadata.resourceVersion" {
        return;
    }
    match (old, new) {
        (Value::Object(left), Value::Object(right)) => {
            for key in left.keys() {
                differences(&format!("{path}.{key}"), &old[key], &new[key], found);
            }
            for key in right.keys().filter(|key| !left.contains_key(*key)) {
                found.push(format!("{path}.{key} was added: {}", new[key]));
            }
        }
        (Value::Array(left), Value::Array(right)) if left.len() == right.len() => {
            for index in 0..left.len() {
                let path = format!("{path}[{index}]");
                differences(&path, &old[index], &new[index], found);
            }
        }
        _ => found.push(format!("{path} changed from {old} to {new}")),
    }
}
