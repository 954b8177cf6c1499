//! Predicts what a change of a cluster's spec does to its running members.
//!
//! The operator decides by the rendered pods, and `tests/reconcile/in_place.rs` compares the two. A field
//! that is not listed here counts as a restart.

use crate::lockouts::locks_out;
use crate::names::{ANNOTATION_TEMPLATE_HASH, GROUP, LABEL_ACCEPTS_CLIENTS};
use crate::quantity::parse_quantity;
use k8s_openapi::api::core::v1::ResourceRequirements;
use serde::Serialize;
use serde_json::Value;
use std::collections::BTreeSet;
use zk_admin_api::settings::is_live_key;

/// Domains of labels and annotations that a webhook, the runtime or a network plugin reads when a pod is
/// created. `checksum` is Helm's convention for asking for a restart.
const READ_AT_CREATION: [&str; 16] = [
    GROUP,
    "checksum",
    "istio.io",
    "linkerd.io",
    "kuma.io",
    "dapr.io",
    "hashicorp.com",
    "opentelemetry.io",
    "admission.datadoghq.com",
    "azure.workload.identity",
    "eks.amazonaws.com",
    "cni.cncf.io",
    "cni.projectcalico.org",
    "openshift.io",
    "security.beta.kubernetes.io",
    "reloader.stakater.com",
];

/// The keys of the operator's domain that a running pod does not depend on.
const OWN_LIVE_KEYS: [&str; 2] = [ANNOTATION_TEMPLATE_HASH, LABEL_ACCEPTS_CLIENTS];

/// Whether a pod's label or annotation is known to take effect only in a new pod.
#[must_use]
pub fn needs_new_pod(key: &str) -> bool {
    if OWN_LIVE_KEYS.contains(&key) {
        return false;
    }

    let (domain, name) = key.split_once('/').unwrap_or((key, key));
    let is_within = |known: &&str| {
        domain.strip_suffix(known).is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
    };
    name == "restartedAt"
        || name.ends_with("gress-bandwidth")
        || READ_AT_CREATION.iter().any(is_within)
}

/// What happens to running members, from the mildest to the most disruptive.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd, Serialize)]
pub enum Effect {
    /// They keep running.
    Live,
    /// They are resized in place if Kubernetes can, and restart otherwise.
    Resize,
    /// Some are removed, and their clients reconnect.
    Removal,
    /// They restart one at a time.
    Restart,
}

/// A field that differs.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct FieldChange {
    /// Such as `spec.pod.labels.team`.
    pub field: String,
    /// Null if it was unset.
    pub before: Value,
    /// Null if it is removed.
    pub after: Value,
    /// What the change does.
    pub effect: Effect,
    /// Who may lose access by it, as a phrase.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub locks_out: Option<String>,
}

/// Whether a pod with these resources has the QoS class Guaranteed. A running pod keeps its class.
#[must_use]
pub fn is_guaranteed(resources: &ResourceRequirements) -> bool {
    ["cpu", "memory"].into_iter().all(|name| {
        let [request, limit] = [&resources.requests, &resources.limits]
            .map(|amounts| parse_quantity(&amounts.as_ref()?.get(name)?.0));
        // A limit without a request is also the request.
        limit.is_some() && request.or(limit) == limit
    })
}

/// Returns each field that differs between two specs, with its effect on running members. The specs
/// are as the API server has them. `has_pending_work` says that the cluster is not ready, or waits
/// for an update: a change of a field such as `paused` may then allow a pending restart.
#[must_use]
pub fn changes(before: &Value, after: &Value, has_pending_work: bool) -> Vec<FieldChange> {
    let mut specs = [before.clone(), after.clone()];
    // An observer's field that only one spec has replaces the voters' field as a whole.
    let own_fields =
        [before, after].into_iter().filter_map(|spec| spec["observers"]["pod"].as_object());
    for (field, _) in own_fields.flatten() {
        for spec in specs.iter_mut().filter(|spec| spec["observers"]["pod"][field].is_null()) {
            spec["observers"]["pod"][field] = spec["pod"][field].clone();
        }
    }

    let [before, after] = &specs;
    let mut found = Vec::new();
    Specs { before, after, has_pending_work }.compare(&[], &mut found);
    found
}

struct Specs<'a> {
    before: &'a Value,
    after: &'a Value,
    has_pending_work: bool,
}

impl Specs<'_> {
    /// The old and the new value of the field at `path`. An unset field is null.
    fn at(&self, path: &[&str]) -> [&Value; 2] {
        [self.before, self.after].map(|spec| path.iter().fold(spec, |value, key| &value[key]))
    }

    /// Adds to `found` the innermost fields at or below `path` that differ. A list counts as one
    /// field.
    fn compare(&self, path: &[&str], found: &mut Vec<FieldChange>) {
        let [before, after] = self.at(path);
        if before == after {
            return;
        }
        let has_fields = |value: &Value| value.as_object().is_some_and(|fields| !fields.is_empty());
        if has_fields(before) || has_fields(after) {
            let objects = [before, after].into_iter().filter_map(Value::as_object);
            for key in objects.flat_map(|object| object.keys()).collect::<BTreeSet<_>>() {
                self.compare(&[path, &[key]].concat(), found);
            }
            return;
        }
        found.push(FieldChange {
            field: format!("spec.{}", path.join(".")),
            before: before.clone(),
            after: after.clone(),
            effect: self.effect(path),
            locks_out: locks_out(path, [self.before, self.after]),
        });
    }

    /// What the change of the field at `path` does to running members.
    fn effect(&self, path: &[&str]) -> Effect {
        let [before, after] = self.at(path);
        let is_empty = |list: &Value| list.as_array().is_none_or(Vec::is_empty);
        let is_new = |path| matches!(self.at(path), [Value::Null, _]);
        let has_no_observers = self.before["observers"]["replicas"].as_i64().unwrap_or(0) == 0;
        let is_adopting = self.after["adopt"].is_object();
        let is_in_environment = |key| self.after.to_string().contains(&format!("['{key}']"));

        // The first arm that matches decides, so exceptions precede the general rules.
        let needs_restart = match path.strip_prefix(&["observers"]).unwrap_or(path) {
            ["replicas"] if after.as_i64().unwrap_or(0) < before.as_i64().unwrap_or(0) => {
                return Effect::Removal;
            }
            _ if path.starts_with(&["observers"]) && has_no_observers => false,
            ["pod" | "metadata", ..] if is_adopting => true,
            ["updatePolicy" | "updateWave" | "maintenanceWindows" | "dryRunPolicy" | "paused"] => {
                self.has_pending_work && after != true && after != "Manual" && after != "Always"
            }
            // Kubernetes can't remove a limit from a running pod.
            ["pod", "resources", "limits", _] if after.is_null() => true,
            ["pod", "resources", _, "cpu" | "memory"] => {
                let [was_guaranteed, stays_guaranteed] =
                    self.at(&path[..path.len() - 2]).map(|resources| {
                        is_guaranteed(
                            &serde_json::from_value(resources.clone()).unwrap_or_default(),
                        )
                    });
                return if was_guaranteed == stays_guaranteed {
                    Effect::Resize
                } else {
                    Effect::Restart
                };
            }
            ["pod" | "metadata", "labels" | "annotations", key] => {
                needs_new_pod(key) || is_in_environment(key)
            }
            ["config", key] => !is_live_key(key),
            ["restartedAt"] => !after.is_null(),
            ["auth", "users" | "userNamespaces"] => is_empty(before) != is_empty(after),
            ["storage", "retention", ..] => false,
            ["storage", "log", within @ ..] if is_new(&path[..path.len() - within.len()]) => true,
            // An empty object in place of none.
            [_] | [_, "labels" | "annotations" | "resources"]
                if before.is_object() || after.is_object() =>
            {
                false
            }
            ["storage", "data" | "log" | "mismatchPolicy", ..] => {
                self.after["storage"]["mismatchPolicy"] == "Replace"
            }
            ["compatibility", "clientTls", "keyStore", ..] => false,
            ["compatibility", "clientTls", "trustStore", ..] => {
                self.at(&path[..3]).iter().any(|store| store.is_null())
            }
            ["tls", "members", ..] | ["tls", "clients", "plaintext"] => true,
            ["replicas" | "logLevel" | "overrides" | "services" | "networkPolicy" | "tls", ..]
            | ["auth", "superuser" | "namespaceQuota" | "maxUserQuota", ..]
            | ["auth", "kerberos", "keytabRef" | "serviceName" | "namespacePrincipals", ..]
            | ["backup", "schedule" | "retention", ..] => false,
            _ => true,
        };
        if needs_restart { Effect::Restart } else { Effect::Live }
    }
}
