//! Several ensembles at once, for the console and `doctor -A`.

use super::kubernetes::LoginOptions;
use super::{Kubectl, Target, TargetError};
use crate::process::Exit;
use std::time::Duration;
use zk_admin_api::api_group::CLUSTERS;

/// The ensembles that a program's options reach.
pub enum Fleet {
    /// One ensemble, by its addresses.
    One(Box<Target>),
    /// The ZooKeeperClusters of a Kubernetes.
    Clusters(Clusters),
}

/// The ZooKeeperClusters of a Kubernetes, and how to log in to each.
pub struct Clusters {
    pub(super) kubectl: Kubectl,
    pub(super) login: LoginOptions,
    pub(super) timeout: Duration,
    /// The cluster that the command line names, as `namespace/name`.
    pub named: Option<String>,
}

impl Clusters {
    /// The clusters of all namespaces, without logins.
    pub(crate) async fn list_all(&self) -> Result<Vec<Target>, TargetError> {
        self.kubectl.list_clusters(true, self.timeout).await
    }

    /// The clusters of the namespace that the options name. Without one, those of all namespaces, or of the
    /// context's if the person may not list all. They have no logins.
    pub async fn list(&self) -> Result<Vec<Target>, TargetError> {
        if self.kubectl.namespace.is_none() {
            match self.list_all().await {
                Err(error) if error.exit() == Exit::Denied => {}
                all => return all,
            }
        }
        self.kubectl.list_clusters(false, self.timeout).await
    }

    /// Gives a listed cluster the login that the options select.
    pub(crate) async fn log_in(&self, target: Target) -> Result<Target, TargetError> {
        self.login.apply(target).await
    }

    /// The cluster `namespace/name`, with its login. The name may come from anybody.
    pub async fn find(&self, full_name: &str) -> Result<Target, TargetError> {
        // kubectl must not take a name for an option.
        let is_name = |name: &str| {
            name.starts_with(|c: char| c.is_ascii_alphanumeric())
                && name.chars().all(|c| c.is_ascii_alphanumeric() || ".-".contains(c))
        };
        match full_name.split_once('/') {
            Some((namespace, name)) if is_name(namespace) && is_name(name) => {
                let kubectl = self.kubectl.in_namespace(namespace);
                let resource = kubectl.get(&[CLUSTERS, name]).await?;
                self.log_in(kubectl.into_target(resource.into(), self.timeout)).await
            }
            _ => {
                let text = "expected a ZooKeeperCluster as NAMESPACE/NAME".to_owned();
                Err(TargetError::Kubernetes(Exit::Usage, text))
            }
        }
    }
}
