//! Turns a resource into a [`RequestedCluster`]: parsed and checked once, with all defaults filled in.
//!
//! Most settings take effect as they are. They are in [`ValidCluster`]. The planner may refuse or
//! delay the others, so objects are built from an [`EffectiveCluster`], which lacks the requested values.
//!
//! The API server already rejects most invalid specs by the rules in `crd::rules`. What they cannot
//! express, or an older CRD lets through, is an [`InvalidSpec`] here and becomes a condition.

mod backup;
mod effective;
mod schedule;

pub use backup::ValidBackup;
pub(crate) use backup::parse_zxid;
pub use effective::EffectiveCluster;
pub use schedule::Schedule;

use crate::crd::ZooKeeperCluster;
use crate::crd::backup::RestoreFrom;
use crate::crd::names::{
    ANNOTATION_ALLOW_VERSION, ANNOTATION_BOOTSTRAP, ANNOTATION_RECOVER, ANNOTATION_RESTART,
    ANNOTATION_ROTATE_AUTHORITIES, ANNOTATION_UPDATE, LABEL_CLUSTER, PORT_CLIENT,
    PORT_SECURE_CLIENT, SERVER_CONTAINER,
};
use crate::crd::protections::{disabled_protection, disabled_protection_in_overrides};
use crate::crd::rules::{
    CERT_MANAGER, CONFIG_KEYS_MAX, CONFIG_VALUE_LENGTH_MAX, DEFAULT_VOLUME_SIZE, LIFETIME_DAYS_MAX,
    NAME_LENGTH_MAX, OBSERVERS_MAX, REPLICAS_MAX, RESERVED_KEYS, RESERVED_PREFIXES,
    SECRET_PREFIXES, TLS_KEYS, TLS_PREFIXES, USER_NAME_LENGTH_MAX, USERS_MAX,
};
use crate::crd::spec::{
    Auth, ImagePullPolicy, IpFamilyPolicy, MemberServices, MemberTls, NetworkPolicyOptions,
    Plaintext, PodOptions, Retention, ServiceType, Tls, Updates, Volume, ZooKeeperClusterSpec,
};
use crate::crd::user::UserQuota;
use crate::hex::hexadecimal;
use k8s_openapi::api::core::v1::{LocalObjectReference, PodTemplateSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube::{Resource, ResourceExt};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Deref;

/// The operator's settings, the same for all clusters.
#[derive(Clone, Debug)]
pub struct OperatorSettings {
    /// The server's image for clusters that do not set one.
    pub default_image: String,
    /// The DNS domain of the Kubernetes cluster.
    pub cluster_domain: String,
    /// The operator's own namespace, if known. The NetworkPolicy lets it reach the AdminServer.
    pub operator_namespace: Option<String>,
    /// The label `app.kubernetes.io/name` of its pods. With it, the NetworkPolicy admits only them.
    pub operator_app_name: Option<String>,
    /// How many clusters are updated at the same time after an upgrade of the operator.
    pub max_concurrent_updates: usize,
    /// Whether Kubernetes assigns the pods' user ids: see [`platform`](crate::platform).
    pub assigns_user_ids: bool,
}

/// A ZooKeeper server id (`myid`), from 1 to 255. `QuorumPeerConfig.java` accepts any number, but a
/// session id has one byte for it (`SessionTrackerImpl.java`, `initializeNextSessionId`).
#[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd)]
pub struct ServerId(pub u8);

impl fmt::Display for ServerId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(formatter)
    }
}

/// Whether a member votes.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// A member that votes.
    Participant,
    /// A member that does not vote.
    Observer,
}

impl Role {
    /// The role as written in a server list.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Participant => "participant",
            Self::Observer => "observer",
        }
    }
}

/// How members connect to each other. Members with neighbouring values understand each other.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, Ord, PartialEq, PartialOrd, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum PeerTls {
    /// Without TLS.
    #[default]
    Off,
    /// Without TLS, but they accept connections with TLS.
    Accepted,
    /// With TLS, but they accept connections without it.
    Used,
    /// With TLS only.
    Required,
}

impl PeerTls {
    /// The next value on the way to another one.
    pub fn next(self, wanted: Self) -> Self {
        use PeerTls::{Accepted, Off, Required, Used};
        match (self, wanted) {
            (now, wanted) if now == wanted => now,
            (Off, _) | (Used, Off) => Accepted,
            (Accepted, Off) => Off,
            (Accepted, _) | (Required, _) => Used,
            (Used, _) => wanted,
        }
    }
}

/// A member of the ensemble, whether or not the spec still asks for it.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct ClusterMember {
    /// The pod's ordinal in the StatefulSet.
    pub ordinal: u8,
    /// The server id: `firstServerId` + ordinal.
    pub id: ServerId,
    /// The pod's name.
    pub pod: String,
    /// The role that the spec gives to this ordinal: voters come first.
    pub role: Role,
}

/// One volume of each member.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct ValidVolume {
    /// The requested size, a Kubernetes quantity.
    pub size: String,
    /// The storage class. None: the default class.
    pub storage_class: Option<String>,
}

/// Where a user's password is.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum PasswordSource {
    /// In a Secret that the spec names.
    Named,
    /// In a Secret that the operator creates for the spec's user.
    Generated,
    /// In a Secret that the ZooKeeperUser with this UID owns. None: the operator may not read the
    /// namespace, so the user keeps its last password.
    Shared(Option<String>),
}

/// A user who logs in by SASL.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct ValidUser {
    /// The name. None of its characters needs an escape in a configuration file.
    pub name: String,
    /// The Secret with the password.
    pub secret: String,
    /// The Secret's namespace.
    pub namespace: String,
    /// The password's key in the Secret.
    pub key: String,
    /// Who wrote it there.
    pub source: PasswordSource,
}

impl ValidUser {
    /// The namespace and the name of the Secret.
    pub fn secret(&self) -> (&str, &str) {
        (&self.namespace, &self.secret)
    }
}

/// Where the members' certificate for connections of clients comes from.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum ClientCertificateSource {
    /// The operator issues it.
    Operator,
    /// An issuer of cert-manager issues it.
    Issuer {
        /// The issuer's name.
        name: String,
        /// The issuer's kind.
        kind: String,
        /// The issuer's API group.
        group: String,
    },
    /// Somebody maintains it in the Secret with this name.
    Secret(String),
}

/// A cluster as its resource asks for it.
#[derive(Clone, Debug)]
pub struct RequestedCluster {
    /// The settings that take effect as they are.
    pub valid: ValidCluster,
    /// The original spec.
    pub spec: ZooKeeperClusterSpec,
    /// The server's image.
    pub image: String,
    /// How members are to connect to each other in the end.
    pub peer_tls: PeerTls,
    /// The data that the ensemble starts with.
    pub restore_from: Option<RestoreFrom>,
}

impl Deref for RequestedCluster {
    type Target = ValidCluster;

    fn deref(&self) -> &ValidCluster {
        &self.valid
    }
}

/// The settings of a cluster that take effect as they are, checked and with all defaults filled in.
#[derive(Clone, Debug)]
pub struct ValidCluster {
    /// metadata.name.
    pub name: String,
    /// metadata.namespace.
    pub namespace: String,
    /// The owner reference for the cluster's objects.
    pub owner: OwnerReference,
    /// When the resource was created. Older volumes belonged to an earlier cluster of this name.
    pub created: Option<Timestamp>,
    /// The members that the spec asks for, by ordinal: voters first, then observers.
    pub members: Vec<ClusterMember>,
    /// The number of voting members.
    pub voter_count: u8,
    /// The server id of ordinal 0.
    pub first_server_id: ServerId,
    /// When the image is pulled.
    pub image_pull_policy: ImagePullPolicy,
    /// Secrets for pulling the image.
    pub image_pull_secrets: Vec<LocalObjectReference>,
    /// Settings for zoo.cfg: the spec's, and defaults for the others.
    pub config: BTreeMap<String, String>,
    /// Whether data is kept in the pods instead of in volumes.
    pub ephemeral: bool,
    /// The data volume.
    pub data: ValidVolume,
    /// The volume for the transaction log, if it is separate.
    pub log: Option<ValidVolume>,
    /// Whether volumes are kept or deleted.
    pub retention: Retention,
    /// The continuous archive.
    pub backup: Option<ValidBackup>,
    /// Options for the pods.
    pub pod: PodOptions,
    /// The client service's type.
    pub client_service_type: ServiceType,
    /// The client service's address families. None: Kubernetes' default.
    pub client_service_ip_families: Option<IpFamilyPolicy>,
    /// The client service's annotations.
    pub client_service_annotations: BTreeMap<String, String>,
    /// Options of the members' own services. None: no such services.
    pub member_services: Option<MemberServices>,
    /// The Secret with the superuser's password. None: the operator generates the password.
    pub superuser_secret: Option<String>,
    /// Users who log in by SASL, sorted by name. Those of ZooKeeperUsers follow.
    pub users: Vec<ValidUser>,
    /// The namespaces whose ZooKeeperUsers get a login.
    pub user_namespaces: BTreeSet<String>,
    /// The largest quota of a ZooKeeperUser.
    pub max_user_quota: UserQuota,
    /// How long the certificates of members and users are valid.
    pub certificate_lifetime: SignedDuration,
    /// Where the members' certificate for connections of clients comes from.
    pub client_certificate: ClientCertificateSource,
    /// Whether clients may connect without TLS.
    pub plaintext: Plaintext,
    /// Authorities that are older than this are replaced.
    pub authorities_since: Option<Result<Timestamp, InvalidTime>>,
    /// Whether clients have to log in.
    pub authentication_required: bool,
    /// Options of the NetworkPolicy. None: the operator writes none.
    pub network_policy: Option<NetworkPolicyOptions>,
    /// Whether the operator may write nothing but status.
    pub paused: bool,
    /// Whether the cluster is updated automatically after an upgrade of the operator.
    pub updates: Updates,
    /// The value of the annotation `update`: the operator's release that the cluster may update to.
    pub allowed_update: Option<String>,
    /// The value of the annotation `restart`.
    pub restart_annotation: Option<String>,
    /// Whether the annotation `bootstrap` is `"true"`.
    pub bootstrap_allowed: bool,
    /// The value of the annotation `recover-quorum`: consent to the loss of specific disks.
    pub recovery_consent: Option<String>,
    /// Whether the annotation `allow-version-change` is `"true"`.
    pub any_version_allowed: bool,
    /// The ensemble's identity, the same for every cluster of this namespace and name.
    pub cluster_id: String,
    /// The operator's settings.
    pub settings: OperatorSettings,
}

/// The value of an annotation that should be a time.
#[derive(Clone, Debug)]
pub struct InvalidTime(pub String);

/// An invalid spec. The message tells the resource's author what to change.
#[derive(Clone, Debug, Eq, PartialEq, thiserror::Error)]
#[error("{sentence}")]
pub struct InvalidSpec {
    sentence: String,
}

fn invalid(sentence: impl Into<String>) -> InvalidSpec {
    InvalidSpec { sentence: sentence.into() }
}

impl RequestedCluster {
    /// Parses and checks a resource.
    pub fn parse(
        resource: &ZooKeeperCluster,
        settings: &OperatorSettings,
    ) -> Result<Self, InvalidSpec> {
        let spec = &resource.spec;
        Ok(Self {
            valid: ValidCluster::parse(resource, settings)?,
            spec: spec.clone(),
            image: spec.image.clone().unwrap_or_else(|| settings.default_image.clone()),
            peer_tls: match spec.tls.as_ref().and_then(|tls| tls.members) {
                Some(MemberTls::Disabled) => PeerTls::Off,
                Some(MemberTls::Required) | None => PeerTls::Required,
            },
            restore_from: backup::parse_restore(spec)?,
        })
    }
}

impl ValidCluster {
    fn parse(cluster: &ZooKeeperCluster, settings: &OperatorSettings) -> Result<Self, InvalidSpec> {
        let name = cluster.name_any();
        if name.len() > NAME_LENGTH_MAX
            || !name.starts_with(|c: char| c.is_ascii_lowercase())
            || !name.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-')
        {
            return Err(invalid(format!(
                "the name '{name}' is invalid: use at most {NAME_LENGTH_MAX} lower-case letters, \
                 digits and '-', beginning with a letter. Create the cluster under another name"
            )));
        }
        let namespace = cluster
            .namespace()
            .ok_or_else(|| invalid("the resource has no namespace: create it in one"))?;
        let owner = cluster.controller_owner_ref(&()).ok_or_else(|| {
            invalid("the resource has no UID: it was never stored by an API server")
        })?;
        let spec = &cluster.spec;
        let first_server_id = spec.first_server_id.unwrap_or(1);
        let observers = spec.observers.unwrap_or(0);
        let members = members(&name, spec.replicas, observers, first_server_id)?;
        let storage = spec.storage.clone().unwrap_or_default();
        let services = spec.services.clone().unwrap_or_default();
        let client_service = services.client.unwrap_or_default();
        let auth = spec.auth.clone().unwrap_or_default();
        let users = users(&namespace, &name, &auth)?;
        check_references(&auth, spec.tls.as_ref())?;
        let annotation = |key: &str| cluster.annotations().get(key).cloned();
        Ok(Self {
            owner,
            created: cluster.meta().creation_timestamp.as_ref().map(|time| time.0),
            first_server_id: members[0].id,
            // `members` has checked that replicas is at most 15.
            voter_count: spec.replicas as u8,
            members,
            image_pull_policy: spec.image_pull_policy.unwrap_or(ImagePullPolicy::IfNotPresent),
            image_pull_secrets: spec.image_pull_secrets.clone().unwrap_or_default(),
            config: config(spec.config.as_ref())?,
            ephemeral: storage.ephemeral.unwrap_or(false),
            data: volume(storage.data),
            log: storage.log.map(|log| volume(Some(log))),
            retention: storage.retention.unwrap_or_default(),
            backup: backup::parse_backup(spec)?,
            pod: pod_options(spec.pod.as_ref())?,
            client_service_type: client_service.type_.unwrap_or_default(),
            client_service_ip_families: client_service.ip_family_policy,
            client_service_annotations: client_service.annotations.unwrap_or_default(),
            member_services: services.members,
            superuser_secret: auth.superuser.map(|secret| secret.secret_name),
            users,
            user_namespaces: auth.user_namespaces.into_iter().flatten().collect(),
            max_user_quota: auth.max_user_quota.unwrap_or_default(),
            certificate_lifetime: certificate_lifetime(spec.tls.as_ref())?,
            client_certificate: client_certificate(spec.tls.as_ref())?,
            plaintext: spec.tls.as_ref().and_then(|tls| tls.plaintext).unwrap_or_default(),
            authorities_since: annotation(ANNOTATION_ROTATE_AUTHORITIES)
                .map(|time| time.parse().map_err(|_| InvalidTime(time))),
            authentication_required: auth.require_authentication.unwrap_or(false),
            network_policy: Some(spec.network_policy.clone().unwrap_or_default())
                .filter(|options| options.enabled != Some(false)),
            paused: spec.paused.unwrap_or(false),
            updates: spec.updates.unwrap_or_default(),
            allowed_update: annotation(ANNOTATION_UPDATE),
            restart_annotation: annotation(ANNOTATION_RESTART),
            bootstrap_allowed: annotation(ANNOTATION_BOOTSTRAP).as_deref() == Some("true"),
            recovery_consent: annotation(ANNOTATION_RECOVER),
            any_version_allowed: annotation(ANNOTATION_ALLOW_VERSION).as_deref() == Some("true"),
            cluster_id: cluster_id(&namespace, &name),
            settings: settings.clone(),
            name,
            namespace,
        })
    }

    /// The same cluster with another spec, and without annotations.
    pub fn with_spec(&self, spec: ZooKeeperClusterSpec) -> Result<RequestedCluster, InvalidSpec> {
        let mut resource = ZooKeeperCluster::new(&self.name, spec);
        resource.metadata.namespace = Some(self.namespace.clone());
        resource.metadata.uid = Some(self.owner.uid.clone());
        RequestedCluster::parse(&resource, &self.settings)
    }

    /// The member at an ordinal, even if the spec does not ask for it. None if its server id would
    /// exceed 255.
    pub fn member(&self, ordinal: u8) -> Option<ClusterMember> {
        Some(ClusterMember {
            ordinal,
            id: ServerId(self.first_server_id.0.checked_add(ordinal)?),
            pod: format!("{}-{ordinal}", self.name),
            role: if ordinal < self.voter_count { Role::Participant } else { Role::Observer },
        })
    }

    /// The member with this id, even if the spec does not ask for it. None below the first id.
    pub fn member_with_id(&self, id: ServerId) -> Option<ClusterMember> {
        self.member(id.0.checked_sub(self.first_server_id.0)?)
    }

    /// The member whose pod has this name.
    pub fn member_of_pod(&self, pod: &str) -> Option<ClusterMember> {
        let ordinal = pod.strip_prefix(self.name.as_str())?.strip_prefix('-')?;
        self.member(ordinal.parse().ok()?).filter(|member| member.pod == pod)
    }

    /// `<name>-headless`.
    pub fn headless_service(&self) -> String {
        format!("{}-headless", self.name)
    }

    /// `<name>-client`.
    pub fn client_service(&self) -> String {
        format!("{}-client", self.name)
    }

    /// Whether the members read users and their passwords from a file.
    pub fn has_users_file(&self) -> bool {
        !self.users.is_empty() || !self.user_namespaces.is_empty()
    }

    /// The ports that clients may use.
    pub fn client_ports(&self) -> &'static [i32] {
        match self.plaintext {
            Plaintext::Allowed => &[PORT_CLIENT, PORT_SECURE_CLIENT],
            Plaintext::Denied => &[PORT_SECURE_CLIENT],
        }
    }

    /// The port in the addresses for clients.
    pub fn client_port(&self) -> i32 {
        self.client_ports()[0]
    }

    /// The DNS name of a member's pod in the given domain.
    pub fn host_in(&self, domain: &str, member: &ClusterMember) -> String {
        let (pod, service) = (&member.pod, self.headless_service());
        format!("{pod}.{service}.{}.svc.{domain}", self.namespace)
    }

    /// Whether the spec names Secrets. The operator cannot watch those.
    pub fn names_secrets(&self) -> bool {
        self.superuser_secret.is_some()
            || !self.users.is_empty()
            || self.client_certificate_secret().is_some()
    }

    /// The Secret with the certificate for connections of clients. None: the operator issues it.
    pub fn client_certificate_secret(&self) -> Option<String> {
        match &self.client_certificate {
            ClientCertificateSource::Operator => None,
            ClientCertificateSource::Issuer { .. } => Some(format!("{}-tls", self.name)),
            ClientCertificateSource::Secret(name) => Some(name.clone()),
        }
    }

    /// The label selector for the members' pods and volumes.
    pub fn selector(&self) -> String {
        format!("{LABEL_CLUSTER}={}", self.name)
    }
}

fn client_certificate(tls: Option<&Tls>) -> Result<ClientCertificateSource, InvalidSpec> {
    let (issuer, secret) =
        tls.map_or((None, None), |tls| (tls.issuer_ref.as_ref(), tls.secret_name.as_ref()));
    Ok(match (issuer, secret) {
        (None, None) => ClientCertificateSource::Operator,
        (None, Some(secret)) => ClientCertificateSource::Secret(secret.clone()),
        (Some(issuer), None) => ClientCertificateSource::Issuer {
            name: issuer.name.clone(),
            kind: issuer.kind.clone().unwrap_or_else(|| "Issuer".to_owned()),
            group: issuer.group.clone().unwrap_or_else(|| CERT_MANAGER.to_owned()),
        },
        (Some(_), Some(_)) => {
            return Err(invalid(
                "remove tls.issuerRef or tls.secretName: the secure client port has one certificate",
            ));
        }
    })
}

fn members(
    name: &str,
    replicas: i32,
    observers: i32,
    first: i32,
) -> Result<Vec<ClusterMember>, InvalidSpec> {
    if !(1..=REPLICAS_MAX).contains(&replicas) {
        return Err(invalid(format!("set replicas to a number from 1 to {REPLICAS_MAX}")));
    }
    if !(0..=OBSERVERS_MAX).contains(&observers) {
        return Err(invalid(format!("set observers to a number from 0 to {OBSERVERS_MAX}")));
    }
    let count = replicas + observers;
    if !(1..=255).contains(&first) || first + count - 1 > 255 {
        return Err(invalid(
            "server ids run from 1 to 255: lower firstServerId so that firstServerId + replicas + \
             observers - 1 is at most 255",
        ));
    }
    Ok((0..count)
        .map(|ordinal| ClusterMember {
            // Both fit: there are at most 65 members, and the last id is at most 255.
            ordinal: ordinal as u8,
            id: ServerId((first + ordinal) as u8),
            pod: format!("{name}-{ordinal}"),
            role: if ordinal < replicas { Role::Participant } else { Role::Observer },
        })
        .collect())
}

/// The overrides have to be a valid pod template, so that the merged template is one, too.
fn pod_options(given: Option<&PodOptions>) -> Result<PodOptions, InvalidSpec> {
    let options = given.cloned().unwrap_or_default();
    if let Some(overrides) = &options.overrides
        && let Err(error) = serde_json::from_value::<PodTemplateSpec>(overrides.clone())
    {
        return Err(invalid(format!(
            "pod.overrides is not a pod template (`metadata` and `spec`): {error}"
        )));
    }
    if let Some(overrides) = &options.overrides
        && let Some(sentence) = disabled_protection_in_overrides(overrides, SERVER_CONTAINER)
    {
        return Err(invalid(format!("pod.overrides: {sentence}")));
    }
    Ok(options)
}

fn certificate_lifetime(tls: Option<&Tls>) -> Result<SignedDuration, InvalidSpec> {
    let days = tls.and_then(|tls| tls.certificate_lifetime_days);
    match days.unwrap_or(LIFETIME_DAYS_MAX) {
        days @ 1..=LIFETIME_DAYS_MAX => Ok(SignedDuration::from_hours(24) * days),
        _ => Err(invalid(format!(
            "set tls.certificateLifetimeDays to a number from 1 to {LIFETIME_DAYS_MAX}"
        ))),
    }
}

/// Checks the names of the Secrets and namespaces that the operator reads.
fn check_references(auth: &Auth, tls: Option<&Tls>) -> Result<(), InvalidSpec> {
    let mut names = auth
        .users
        .iter()
        .flatten()
        .filter_map(|user| user.secret_name.as_ref())
        .chain(auth.superuser.iter().map(|secret| &secret.secret_name))
        .chain(auth.user_namespaces.iter().flatten())
        .chain(tls.and_then(|tls| tls.secret_name.as_ref()));
    match names.find(|name| !is_object_name(name)) {
        None => Ok(()),
        Some(name) => Err(invalid(format!(
            "correct '{}' in auth or tls: no Secret or namespace can have this name",
            name.escape_default()
        ))),
    }
}

/// Sorted by name, so that their order in the spec does not matter.
fn users(namespace: &str, cluster: &str, auth: &Auth) -> Result<Vec<ValidUser>, InvalidSpec> {
    let given = auth.users.as_deref().unwrap_or_default();
    if given.len() > USERS_MAX {
        return Err(invalid(format!("auth.users has more than {USERS_MAX} users: remove some")));
    }
    let is_shared = auth.user_namespaces.iter().any(|namespaces| !namespaces.is_empty());
    if given.is_empty() && !is_shared && auth.require_authentication == Some(true) {
        return Err(invalid(
            "add users to auth.users, or remove auth.requireAuthentication: without users no \
             client can log in",
        ));
    }
    let mut users = BTreeMap::new();
    for user in given {
        let name = &user.name;
        if name == "super"
            || name.len() > USER_NAME_LENGTH_MAX
            || !name.starts_with(|c: char| c.is_ascii_alphanumeric())
            || !name.chars().all(|c| c.is_ascii_alphanumeric() || "._@-".contains(c))
        {
            return Err(invalid(format!(
                "auth.users has the invalid name '{}': use letters, digits, '.', '_', '@' and '-', \
                 beginning with a letter or a digit. The name super is reserved",
                name.escape_default()
            )));
        }
        let generated = user_secret_name(cluster, name);
        let Some(secret) = user.secret_name.clone().or(generated) else {
            return Err(invalid(format!(
                "set secretName for {name} in auth.users: the Secret that the operator would create \
                 cannot have this name in its own. Or use lower-case letters, digits, '-' and '.' only"
            )));
        };
        if user.secret_name.is_none() && user.key.is_some() {
            return Err(invalid(format!(
                "remove key for {name} in auth.users, or set secretName: without it, the operator \
                 generates the password"
            )));
        }
        let valid = ValidUser {
            name: name.clone(),
            secret,
            key: user.key.clone().unwrap_or_else(|| "password".to_owned()),
            namespace: namespace.to_owned(),
            source: match user.secret_name {
                Some(_) => PasswordSource::Named,
                None => PasswordSource::Generated,
            },
        };
        if users.insert(name, valid).is_some() {
            return Err(invalid(format!("auth.users has {name} twice: remove one")));
        }
    }
    Ok(users.into_values().collect())
}

/// The beginning of the names of the Secrets that the operator creates for users.
pub(crate) fn user_secret_prefix(cluster: &str) -> String {
    format!("{cluster}-user-")
}

/// The Secret that the operator creates for a user. None if its name would be invalid.
pub(crate) fn user_secret_name(cluster: &str, user: &str) -> Option<String> {
    is_object_name(user).then(|| user_secret_prefix(cluster) + user)
}

/// Whether an object can have this name (RFC 1123, subdomain). Other text must not reach the client
/// of the API server, which puts names into URLs without escaping them.
pub(crate) fn is_object_name(name: &str) -> bool {
    let is_inner = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    name.split('.').all(|label| {
        !label.is_empty() && label.trim_matches('-') == label && label.chars().all(is_inner)
    })
}

fn volume(given: Option<Volume>) -> ValidVolume {
    let given = given.unwrap_or_default();
    ValidVolume {
        size: given.size.unwrap_or_else(|| DEFAULT_VOLUME_SIZE.to_owned()),
        storage_class: given.storage_class_name,
    }
}

/// Values of keys that the spec does not set.
const DEFAULT_CONFIG: [(&str, &str); 6] = [
    ("audit.enable", "true"),
    ("autopurge.purgeInterval", "24"),
    ("autopurge.snapRetainCount", "3"),
    ("initLimit", "10"),
    ("syncLimit", "5"),
    ("tickTime", "2000"),
];

fn config(
    given: Option<&BTreeMap<String, IntOrString>>,
) -> Result<BTreeMap<String, String>, InvalidSpec> {
    let mut config: BTreeMap<String, String> =
        DEFAULT_CONFIG.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
    let mut spellings = BTreeSet::new();
    let given = given.into_iter().flatten();
    for (count, (key, value)) in given.enumerate() {
        if count >= CONFIG_KEYS_MAX as usize {
            return Err(invalid(format!(
                "config has more than {CONFIG_KEYS_MAX} keys: remove some"
            )));
        }
        let lower = key.to_ascii_lowercase();
        if key.is_empty() || !key.chars().all(|c| c.is_ascii_alphanumeric() || ".-_".contains(c)) {
            return Err(invalid(format!(
                "config has the invalid key '{}': use letters, digits, '.', '_' and '-' only",
                key.escape_default()
            )));
        }
        if RESERVED_KEYS.iter().any(|reserved| reserved.eq_ignore_ascii_case(key))
            || RESERVED_PREFIXES.iter().any(|prefix| lower.starts_with(prefix))
        {
            return Err(invalid(format!("remove {key} from config: the operator sets it")));
        }
        if TLS_KEYS.iter().any(|tls| tls.eq_ignore_ascii_case(key))
            || TLS_PREFIXES.iter().any(|prefix| lower.starts_with(prefix))
        {
            return Err(invalid(format!(
                "remove {key} from config: the operator sets up TLS; spec.tls has its options"
            )));
        }
        if SECRET_PREFIXES.iter().any(|prefix| lower.starts_with(&prefix.to_ascii_lowercase())) {
            return Err(invalid(format!(
                "remove {key} from config, where everyone can read it: name a Secret in auth.users"
            )));
        }
        if lower.starts_with("zookeeper.") {
            return Err(invalid(format!("write {key} in config without its prefix 'zookeeper.'")));
        }
        if let Some((exact, _)) =
            DEFAULT_CONFIG.iter().find(|(known, _)| known.eq_ignore_ascii_case(key))
            && exact != key
        {
            return Err(invalid(format!(
                "write {exact} instead of {key} in config: keys are case-sensitive"
            )));
        }
        if !spellings.insert(lower) {
            return Err(invalid(format!(
                "config has {key} twice, in two spellings of upper and lower case: keep one"
            )));
        }
        let value = match value {
            IntOrString::Int(number) => number.to_string(),
            IntOrString::String(text) => text.clone(),
        };
        if value.len() > CONFIG_VALUE_LENGTH_MAX as usize || value.contains(['\n', '\r', '\\']) {
            return Err(invalid(format!(
                "config.{key} must be one line of at most {CONFIG_VALUE_LENGTH_MAX} bytes without a backslash"
            )));
        }
        if let Some(sentence) = disabled_protection(key, &value) {
            return Err(invalid(sentence));
        }
        config.insert(key.clone(), value);
    }
    Ok(config)
}

/// The ensemble's identity: a UUID (version 8, RFC 9562) derived from namespace and name.
///
/// So a cluster that is created again accepts its own retained volumes and no other cluster's.
fn cluster_id(namespace: &str, name: &str) -> String {
    let mut hash = Sha256::new();
    hash.update(b"zookeeper.ensemble.dev/v1 cluster ");
    hash.update(namespace.as_bytes());
    hash.update(b"/");
    hash.update(name.as_bytes());
    let digest = hash.finalize();
    let mut bytes = [0_u8; 16];
    bytes.copy_from_slice(&digest[..16]);
    bytes[6] = (bytes[6] & 0x0f) | 0x80;
    bytes[8] = (bytes[8] & 0x3f) | 0x80;
    let hex = hexadecimal(&bytes);
    format!("{}-{}-{}-{}-{}", &hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..])
}
