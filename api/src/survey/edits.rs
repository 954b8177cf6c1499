//! The changes to the source's objects, each with its inverse.

use super::objects::{LiveObject, SourceKind, SourceObjects, SourceRef};
use crate::names::{
    ANNOTATION_FROZEN_AT, KEEP_ANNOTATIONS, LABEL_CLUSTER, LABEL_NEEDED_BY, PORT_METRICS,
    PORT_SECURE_CLIENT, ports,
};
use k8s_openapi::api::core::v1::Container;
use k8s_openapi::jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// With it, deleting pravega's resource deletes the claims whose label `uid` names the resource.
/// Source: `reconcileFinalizers` in pravega's controller.
const PRAVEGA_FINALIZER: &str = "cleanUpZookeeperPVC";

/// The merge patches that prepare one object for the adoption, and that undo this.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct Edit {
    /// The object.
    pub object: SourceRef,
    /// The patch for the way in.
    pub prepare: Value,
    /// The patch for the way back.
    pub undo: Value,
}

/// The current values of the fields that `patch` sets.
pub fn inverse(live: &Value, patch: &Value) -> Value {
    match patch.as_object() {
        Some(fields) => {
            fields.iter().map(|(key, value)| (key, inverse(&live[key], value))).collect()
        }
        None => live.clone(),
    }
}

/// The patch that keeps a StatefulSet from restarting pods. A manager that still runs sets it back.
pub fn freeze(now: Timestamp) -> Value {
    json!({
        "metadata": {"annotations": {ANNOTATION_FROZEN_AT: now.to_string()}},
        "spec": {"updateStrategy": {"type": "OnDelete", "rollingUpdate": null}},
    })
}

/// The edits for the source of the cluster `name`, whose server runs in `container`.
pub(super) fn edits(name: &str, objects: &SourceObjects, container: &Container) -> Vec<Edit> {
    let pravega = objects.get(&SourceRef(SourceKind::ZookeeperCluster, name.to_owned()));
    let pravega_uid = pravega.and_then(|resource| resource.metadata.uid.as_deref());

    let mut edits = Vec::new();
    for (object, LiveObject { json: live, .. }) in objects {
        let mut prepare = json!({});
        // A patch replaces a whole list, and the API server omits an empty one.
        let mut remove_from = |list: &str, is_removed: &dyn Fn(&Value) -> bool| {
            let all = live["metadata"][list].as_array().into_iter().flatten();
            let (removed, kept): (Vec<_>, Vec<_>) = all.partition(|entry| is_removed(entry));
            if !removed.is_empty() {
                prepare["metadata"][list] = json!((!kept.is_empty()).then_some(kept));
            }
        };
        remove_from("ownerReferences", &|owner| owner["uid"].as_str() == pravega_uid);
        remove_from("finalizers", &|finalizer| finalizer == PRAVEGA_FINALIZER);
        if pravega_uid.is_none() {
            prepare["metadata"]["annotations"] = KEEP_ANNOTATIONS.into_iter().collect();
        }
        // `helm uninstall` reads those annotations only in its own copy of the objects.
        if live["metadata"]["annotations"]["meta.helm.sh/release-name"].is_string() {
            prepare["metadata"]["labels"][LABEL_NEEDED_BY] = json!(name);
        }

        match object.0 {
            SourceKind::Pod => continue,
            SourceKind::PersistentVolumeClaim => {
                prepare["metadata"]["labels"][LABEL_CLUSTER] = json!(name);
                // pravega's operator adds its finalizer again if somebody starts it.
                if pravega_uid.is_some() {
                    prepare["metadata"]["labels"]["uid"] = Value::Null;
                }
            }
            SourceKind::Service => {
                // Members need each other's names before they are ready.
                if object.1 == format!("{name}-headless") {
                    prepare["spec"]["publishNotReadyAddresses"] = json!(true);
                }
                let ports = with_known_targets(&live["spec"]["ports"], container);
                if ports != live["spec"]["ports"] {
                    prepare["spec"]["ports"] = ports;
                }
            }
            // It excludes the field that the operator writes in the end.
            SourceKind::PodDisruptionBudget if !live["spec"]["minAvailable"].is_null() => {
                prepare["spec"] = json!({"minAvailable": null, "maxUnavailable": 1});
            }
            SourceKind::StatefulSet => {
                let undo = inverse(live, &freeze(Timestamp::UNIX_EPOCH));
                edits.push(Edit { object: object.clone(), prepare: json!({}), undo });
            }
            _ => {}
        }
        edits.push(Edit { object: object.clone(), undo: inverse(live, &prepare), prepare });
    }
    edits
}

/// A Service's ports, with numbers in place of the names that only Apache's pods have.
fn with_known_targets(service_ports: &Value, container: &Container) -> Value {
    let own_names = ports(PORT_SECURE_CLIENT, PORT_METRICS).map(|(name, _)| name);
    let mut ports = service_ports.clone();
    for port in ports.as_array_mut().into_iter().flatten() {
        let Some(name) = port["targetPort"].as_str().filter(|name| !own_names.contains(name))
        else {
            continue;
        };
        let mut declared = container.ports.iter().flatten();
        if let Some(target) = declared.find(|target| target.name.as_deref() == Some(name)) {
            port["targetPort"] = json!(target.container_port);
        }
    }
    ports
}
