//! The resources: `ZooKeeperCluster` with its [`spec`] and [`status`], [`user`] with
//! `ZooKeeperUser`, and [`backup`] with `ZooKeeperBackup`; the API server's validation [`rules`],
//! [`protections`] that `spec.config` cannot disable, [`names`] of labels and annotations, and
//! the [`reference`](fn@reference) of its fields.

pub mod backup;
pub mod names;
pub mod protections;
mod reference;
pub mod rules;
pub mod spec;
pub mod status;
pub mod user;

pub use backup::{ZooKeeperBackup, ZooKeeperBackupStatus};
pub use reference::reference;
pub use spec::{ZooKeeperCluster, ZooKeeperClusterSpec};
pub use status::ZooKeeperClusterStatus;
pub use user::{ZooKeeperUser, ZooKeeperUserStatus};

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::CustomResourceExt;

/// The operator's release.
pub const RELEASE: &str = env!("CARGO_PKG_VERSION");

/// The CustomResourceDefinition of ZooKeeperCluster.
pub fn definition() -> CustomResourceDefinition {
    ZooKeeperCluster::crd()
}

/// The CustomResourceDefinitions by plural name, as YAML with a header comment.
pub fn definitions_yaml() -> Result<[(&'static str, String); 3], serde_norway::Error> {
    let yaml = |definition: &CustomResourceDefinition| {
        let yaml = serde_norway::to_string(definition)?;
        Ok::<_, serde_norway::Error>(format!(
            "# Printed by `zookeeper-operator crd` from the types in src/crd; do not edit.\n{yaml}"
        ))
    };
    Ok([
        ("zookeeperclusters", yaml(&definition())?),
        ("zookeeperusers", yaml(&ZooKeeperUser::crd())?),
        ("zookeeperbackups", yaml(&ZooKeeperBackup::crd())?),
    ])
}
