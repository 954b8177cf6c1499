//! The objects that belong to a source.

use super::Adopter;
use super::settings::Server;
use crate::names::{LABEL_ACCEPTS_CLIENTS, SERVER_CONTAINER, claim_name};
use k8s_openapi::api::apps::v1::{StatefulSet, StatefulSetSpec};
use k8s_openapi::api::core::v1::{
    ConfigMap, PersistentVolumeClaim, Pod, Secret, Service, ServiceAccount,
};
use k8s_openapi::api::networking::v1::NetworkPolicy;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::ResourceExt;
use kube::core::{ApiResource, GroupVersionKind};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;
use std::fmt;

pub(super) const PRAVEGA_GROUP: &str = "zookeeper.pravega.io";

/// The kinds whose objects belong to a source if they [select its pods](selects_pods).
pub const LISTED_KINDS: [SourceKind; 2] = [SourceKind::Service, SourceKind::NetworkPolicy];

/// An object of any kind, as the API server has it.
#[derive(Clone, Debug)]
pub struct LiveObject {
    /// Its metadata.
    pub metadata: ObjectMeta,
    /// All its fields.
    pub json: Value,
}

/// The kinds of the source's objects, in the order of their changes. pravega's resource is last: if it
/// is being deleted, the end of its finalizer deletes all that it still owns.
#[derive(Clone, Copy, Debug, Deserialize, Eq, Ord, PartialEq, PartialOrd, Serialize)]
#[allow(missing_docs)]
pub enum SourceKind {
    PersistentVolumeClaim,
    StatefulSet,
    Service,
    ConfigMap,
    Secret,
    ServiceAccount,
    PodDisruptionBudget,
    NetworkPolicy,
    Pod,
    ZookeeperCluster,
}

impl SourceKind {
    /// The type in Kubernetes' API.
    pub fn resource(self) -> ApiResource {
        match self {
            Self::PersistentVolumeClaim => ApiResource::erase::<PersistentVolumeClaim>(&()),
            Self::StatefulSet => ApiResource::erase::<StatefulSet>(&()),
            Self::Service => ApiResource::erase::<Service>(&()),
            Self::ConfigMap => ApiResource::erase::<ConfigMap>(&()),
            Self::ServiceAccount => ApiResource::erase::<ServiceAccount>(&()),
            Self::PodDisruptionBudget => ApiResource::erase::<PodDisruptionBudget>(&()),
            Self::NetworkPolicy => ApiResource::erase::<NetworkPolicy>(&()),
            Self::Secret => ApiResource::erase::<Secret>(&()),
            Self::Pod => ApiResource::erase::<Pod>(&()),
            Self::ZookeeperCluster => {
                let kind = GroupVersionKind::gvk(PRAVEGA_GROUP, "v1beta1", "ZookeeperCluster");
                ApiResource::from_gvk(&kind)
            }
        }
    }
}

/// The kind and the name of an object.
#[derive(Clone, Debug, Deserialize, Eq, Ord, PartialEq, PartialOrd, Serialize)]
pub struct SourceRef(pub SourceKind, pub String);

impl fmt::Display for SourceRef {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{:?} {}", self.0, self.1)
    }
}

/// The source's objects that exist.
pub type SourceObjects = BTreeMap<SourceRef, LiveObject>;

/// The objects that the StatefulSet `set` names, or that have its name. Some may not exist.
pub fn named_objects(adopter: Adopter<'_>, set: &Value) -> Vec<SourceRef> {
    let spec = StatefulSetSpec::deserialize(&set["spec"]).unwrap_or_default();
    let pod = spec.template.spec.unwrap_or_default();
    let mut named: Vec<_> = [SourceKind::PodDisruptionBudget, SourceKind::ZookeeperCluster]
        .map(|kind| SourceRef(kind, adopter.name.to_owned()))
        .into();

    if let Some(container) = pod.containers.iter().find(|found| found.name == SERVER_CONTAINER) {
        let server = Server { pod: &pod, container, objects: &SourceObjects::new() };
        let secrets = server.secret_names().into_iter();
        named.extend(secrets.map(|name| SourceRef(SourceKind::Secret, name)));
    }
    named.extend(pod.service_account_name.map(|name| SourceRef(SourceKind::ServiceAccount, name)));
    let config_maps = pod.volumes.into_iter().flatten().filter_map(|volume| volume.config_map);
    named.extend(config_maps.map(|source| SourceRef(SourceKind::ConfigMap, source.name)));

    for pod in adopter.pods() {
        for template in spec.volume_claim_templates.iter().flatten() {
            let claim = claim_name(&template.name_any(), &pod);
            named.push(SourceRef(SourceKind::PersistentVolumeClaim, claim));
        }
        named.push(SourceRef(SourceKind::Pod, pod));
    }
    named
}

/// Whether a Service or a NetworkPolicy selects the pods of the StatefulSet `set`.
pub fn selects_pods(object: &Value, set: &Value) -> bool {
    let spec = &object["spec"];
    let selector = spec["selector"].as_object().or(spec["podSelector"]["matchLabels"].as_object());
    let labels = &set["spec"]["template"]["metadata"]["labels"];
    selector.is_some_and(|selector| {
        let matches =
            !selector.is_empty() && selector.iter().all(|(key, value)| labels[key] == *value);
        // Only the adoption adds its label to a selector, and has to find that Service even without a record.
        matches || selector.contains_key(LABEL_ACCEPTS_CLIENTS)
    })
}
