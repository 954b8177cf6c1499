//! The cluster's own objects as the planner reads them. `observe::own_objects` parses them.

use crate::crd::names::is_log_volume;
pub(crate) use crate::crd::survey::LiveObject;

use super::membership::Membership;
use super::recovery::Recovery;
use crate::certificates::CertificateFiles;
use crate::objects::{Kind, ObjectVersion, RenderedConfig};
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, PodSpec, Secret};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::jiff::Timestamp;
use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeMap;
use zk_admin_api::member::ProtectionLevel;
use zk_protocol::server_list::Role;

/// The cluster's own objects that exist.
#[derive(Clone, Debug, Default)]
pub(crate) struct OwnObjects {
    /// All of them, for the comparison with their desired state. Decisions use the other fields.
    pub live: BTreeMap<Kind, LiveObject>,
    /// The StatefulSets.
    pub stateful_sets: BTreeMap<Role, StatefulSetView>,
    /// The Secrets whose content is random.
    pub generated_secrets: BTreeMap<Kind, Secret>,
    /// The content of the ConfigMap. Empty if there is none.
    pub config: StoredConfig,
    /// The content of the Secrets with the authorities and the members' certificates.
    pub certificates: CertificateFiles,
    /// The Secret with the passwords that the members know.
    pub auth_secret: Option<Secret>,
    /// The Secret with the connection details.
    pub binding_secret: Option<Secret>,
    /// The Services for clients.
    pub services: BTreeMap<Kind, ServiceView>,
    /// The request to cert-manager.
    pub certificate_request: Option<CertificateView>,
}

impl OwnObjects {
    /// The voters' StatefulSet. Restarts of all members are announced on it.
    pub(crate) fn voter_set(&self) -> Option<&StatefulSetView> {
        self.stateful_sets.get(&Role::Participant)
    }

    /// The number of pods that a role's StatefulSet asks for.
    pub(crate) fn pod_count(&self, role: Role) -> Option<u8> {
        self.stateful_sets.get(&role)?.replicas
    }

    /// Whether the object exists.
    pub(crate) fn contains(&self, kind: Kind) -> bool {
        self.live.contains_key(&kind)
    }

    /// The version that a write of the object has to name.
    pub(crate) fn version(&self, kind: Kind) -> Option<ObjectVersion> {
        Some(ObjectVersion::of(&self.live.get(&kind)?.metadata))
    }
}

/// The properties of the StatefulSet that the planner uses.
#[derive(Clone, Debug)]
pub(crate) struct StatefulSetView {
    /// metadata.uid.
    pub uid: String,
    /// metadata.resourceVersion.
    pub resource_version: String,
    /// The last change of anything but the status.
    pub changed: Option<Timestamp>,
    /// The number of pods that it asks for.
    pub replicas: Option<u8>,
    /// Whether the StatefulSet controller has processed this generation.
    pub is_observed: bool,
    /// The revision of new pods. None while the controller has not processed this generation.
    pub update_revision: Option<String>,
    /// The hash of zoo.cfg in the pod template.
    pub config_hash: Option<String>,
    /// The hash of the pod template.
    pub template_hash: Option<String>,
    /// The server's image in the pod template. None for Apache's server.
    pub image: Option<String>,
    /// Whether the readiness probe is the operator's. One from an override may pass without a quorum.
    pub has_operator_probe: bool,
    /// The template of the pods.
    pub pod_template: PodTemplate,
    /// The templates of the volume claims.
    pub claim_templates: Vec<PersistentVolumeClaim>,
    /// Whether its pods were stopped because they could not form their first quorum.
    pub is_rebootstrapping: bool,
    /// The last restart that an operator announced.
    pub last_restart: Option<Announcement>,
    /// The last request to a leader to hand over.
    pub last_hand_over: Option<Announcement>,
}

impl StatefulSetView {
    /// Whether it is that of an adoption's source.
    pub(crate) fn runs_apache(&self) -> bool {
        self.template_hash.is_none()
    }

    /// Whether new pods have a separate volume for the transaction log.
    pub(crate) fn has_log_volume(&self) -> bool {
        self.claim_templates
            .iter()
            .any(|template| template.metadata.name.as_deref().is_some_and(is_log_volume))
    }
}

/// What an operator wrote on the StatefulSet before it acted on a pod.
#[derive(Clone, Debug)]
pub(crate) struct Announcement {
    /// The pod's UID.
    pub pod_uid: String,
    /// The time of the announcement.
    pub at: Timestamp,
}

/// What the operator wrote last to the ConfigMap, which members start with.
#[derive(Clone, Debug, Default)]
pub(crate) struct StoredConfig {
    /// The server list for members whose disks have no configuration.
    pub membership: Option<Membership>,
    /// How far members use TLS with each other.
    pub peer_tls: Option<ProtectionLevel>,
    /// How far members log in to each other.
    pub peer_login: Option<ProtectionLevel>,
    /// Whether a quorum has ever served.
    pub had_quorum: bool,
    /// All files, until they record the first quorum.
    pub unformed_files: Option<BTreeMap<String, String>>,
    /// The last change of the ConfigMap.
    pub changed: Option<Timestamp>,
    /// zoo.cfg and the pod template.
    pub rendered: Option<RenderedConfig>,
    /// The last recovery of the quorum, running or complete.
    pub recovery: Option<Recovery>,
    /// The credentials for the archive, sealed.
    pub sealed_credentials: Option<String>,
}

/// The addresses that Kubernetes assigned to a Service.
#[derive(Clone, Debug)]
pub(crate) struct ServiceView {
    /// The primary address inside Kubernetes.
    pub cluster_ip: Option<String>,
    /// The node port of the first port.
    pub node_port: Option<i32>,
    /// The first name or address of the load balancer.
    pub load_balancer: Option<String>,
    /// All names and addresses.
    pub hosts: Vec<String>,
}

/// The state of a Certificate of cert-manager.
#[derive(Clone, Debug)]
pub(crate) struct CertificateView {
    /// Whether cert-manager has issued the certificate for this generation.
    pub is_ready: bool,
    /// The last change of the request or of its readiness.
    pub changed: Option<Timestamp>,
    /// What cert-manager reports, preferably about a failure.
    pub message: Option<String>,
}

/// A pod template as Kubernetes has stored it.
#[derive(Clone, Debug, Default, Deserialize, PartialEq)]
#[serde(default)]
pub(crate) struct PodTemplate {
    pub metadata: ObjectMeta,
    /// It may have fields that are newer than [`PodSpec`], so only this form is compared or sent.
    pub spec: Value,
}

impl PodTemplate {
    /// The fields of the spec that the operator knows.
    pub(crate) fn known_spec(&self) -> PodSpec {
        PodSpec::deserialize(&self.spec).unwrap_or_default()
    }
}
