//! The resources: `ZooKeeperCluster` with its [`spec`] and [`status`], [`user`] with
//! `ZooKeeperUser`, and [`backup`] with `ZooKeeperBackup`; the API server's validation [`rules`],
//! [`protections`] that `spec.config` cannot disable, [`names`] of labels and annotations, and
//! the [`reference`](fn@reference) of its fields. `rights` has what the author of each field needs.
//! [`reasons`] has those of conditions and Events. [`effects`] says which changes restart members.
//! [`settings`] checks `spec.config`, and [`survey`] derives the plan of an adoption.
//! [`migration`] reads what earlier releases have stored.
//!
//! The operator and the plugin share this crate. It does no I/O.

#![warn(clippy::disallowed_methods, clippy::disallowed_types)]

pub mod adoption;
pub mod backup;
pub mod common;
pub mod compatibility;
mod conventions;
pub mod effects;
pub mod kerberos;
mod lockouts;
pub mod migration;
pub mod names;
mod policy;
pub mod protections;
pub mod quantity;
pub mod reasons;
mod reference;
mod rights;
pub mod rules;
pub mod settings;
pub mod spec;
pub mod status;
pub mod survey;
pub mod user;

pub use backup::{ZooKeeperBackup, ZooKeeperBackupStatus};
pub use reference::reference;
pub use spec::{ZooKeeperCluster, ZooKeeperClusterSpec};
pub use status::ZooKeeperClusterStatus;
pub use user::{ZooKeeperUser, ZooKeeperUserStatus};

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::CustomResourceExt;
use serde_json::{Value, json};

/// The operator's release.
pub const RELEASE: &str = env!("CARGO_PKG_VERSION");

/// The CustomResourceDefinition of a resource.
pub fn definition<K: CustomResourceExt>() -> CustomResourceDefinition {
    let mut definition = K::crd();
    let versions = definition.spec.versions.iter_mut();
    for schema in
        versions.filter_map(|version| version.schema.as_mut()?.open_api_v3_schema.as_mut())
    {
        migration::keep_former_fields(schema);
        conventions::apply("", schema);
    }
    definition
}

/// An object that no tool may prune: that would delete all ensembles and logins.
fn protected_yaml(mut object: Value) -> Result<String, serde_norway::Error> {
    let annotations = &mut object["metadata"]["annotations"];
    *annotations = names::KEEP_ANNOTATIONS.into_iter().collect();
    // Argo CD's default apply copies an object into an annotation, which is limited to 256 KiB.
    annotations["argocd.argoproj.io/sync-options"] =
        json!("Prune=false,Delete=false,ServerSideApply=true");
    serde_norway::to_string(&object)
}

/// The files that define the resources, by name: YAML with a header comment.
pub fn definitions_yaml() -> Result<[(&'static str, String); 4], serde_norway::Error> {
    const HEADER: &str =
        "# Printed by `zabra-operator crd` from the types in api/src; do not edit.\n";
    let yaml = |definition| protected_yaml(json!(definition));
    let policies = policy::config_policy()
        .into_iter()
        .chain(policy::objects_policy())
        .chain(policy::deletion_policy())
        .chain(rights::policies());
    let policies: Result<Vec<_>, _> = policies.map(protected_yaml).collect();
    let files = [
        ("zookeeperclusters", yaml(definition::<ZooKeeperCluster>())?),
        ("zookeeperusers", yaml(definition::<ZooKeeperUser>())?),
        ("zookeeperbackups", yaml(definition::<ZooKeeperBackup>())?),
        ("validation", policies?.join("---\n")),
    ];
    Ok(files.map(|(name, yaml)| (name, format!("{HEADER}{yaml}"))))
}
