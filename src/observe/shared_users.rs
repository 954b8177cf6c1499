//! Reads what the operator needs to serve a ZooKeeperUser.

use super::own_objects::split_by_owner;
use super::secrets::check_shared_password;
use super::{
    Guarded, ObserveError, get_existing, label_selection, list, operator_tls, read_error,
    read_object, read_secrets,
};
use crate::crd::names::ANNOTATION_CONFIG_HASH;
use crate::crd::{ZooKeeperBackup, ZooKeeperCluster, ZooKeeperUser};
use crate::members::tls::OperatorTls;
use crate::objects::{Kind, known_users};
use crate::plan::observed::{SuperuserPassword, UserPassword};
use crate::plan::shared_users::{ObservedAccess, SharedUsers, requested_cluster};
use crate::spec::{ValidCluster, ValidUser, is_object_name};
use futures::TryFutureExt;
use futures::future::try_join_all;
use k8s_openapi::api::core::v1::{Pod, Secret};
use k8s_openapi::jiff::Timestamp;
use kube::api::{Api, ListParams};
use kube::{Client, ResourceExt};

/// Reads the ZooKeeperUsers of each namespace that the cluster's spec allows, and the logins that the
/// members know.
pub(crate) async fn read_shared_users(
    client: &Client,
    cluster: &ValidCluster,
) -> Result<SharedUsers, ObserveError> {
    if cluster.user_namespaces.is_empty() {
        return Ok(SharedUsers::default());
    }
    let list =
        async |namespace: &String| Ok((namespace.clone(), list_users(client, namespace).await?));
    let names = [Kind::AuthSecret.name(&cluster.name)];
    let (auth_secret, resources) = futures::try_join!(
        get_existing(client, cluster, &names, "Secret"),
        try_join_all(cluster.user_namespaces.iter().map(list)),
    )?;
    let known = auth_secret.first().map(known_users);
    Ok(SharedUsers { resources: resources.into_iter().collect(), known: known.unwrap_or_default() })
}

/// The ZooKeeperUsers that this release can read. None if the operator does not watch the namespace.
async fn list_users(
    client: &Client,
    namespace: &str,
) -> Result<Option<Vec<ZooKeeperUser>>, ObserveError> {
    let users: Api<Guarded<ZooKeeperUser>> = Api::namespaced(client.clone(), namespace);
    match users.list(&ListParams::default()).await {
        Ok(users) => Ok(Some(users.into_iter().filter_map(|user| user.0.ok()).collect())),
        // Without the resource's definition, there are none.
        Err(kube::Error::Api(status)) if status.code == 404 => Ok(Some(Vec::new())),
        Err(kube::Error::Api(status)) if status.code == 403 => Ok(None),
        Err(error) => Err(read_error(format!("the ZooKeeperUsers in {namespace}"))(error)),
    }
}

/// Reads the cluster that a ZooKeeperUser asks for. None if there is none.
pub(crate) async fn read_requested_cluster(
    client: &Client,
    resource: &ZooKeeperUser,
) -> Result<Option<ZooKeeperCluster>, ObserveError> {
    let (namespace, name) = requested_cluster(resource);
    read_cluster(client, &namespace, &name).await
}

/// Reads a cluster. None if there is none.
pub(crate) async fn read_cluster(
    client: &Client,
    namespace: &str,
    name: &str,
) -> Result<Option<ZooKeeperCluster>, ObserveError> {
    if !is_object_name(namespace) || !is_object_name(name) {
        return Ok(None);
    }
    let clusters: Api<ZooKeeperCluster> = Api::namespaced(client.clone(), namespace);
    let what = format!("the ZooKeeperCluster {namespace}/{name}");
    clusters.get_opt(name).map_err(read_error(what)).await
}

/// Reads a backup. None if there is none.
pub(crate) async fn read_backup(
    client: &Client,
    namespace: &str,
    name: &str,
) -> Result<Option<ZooKeeperBackup>, ObserveError> {
    if !is_object_name(name) {
        return Ok(None);
    }
    let backups: Api<ZooKeeperBackup> = Api::namespaced(client.clone(), namespace);
    backups
        .get_opt(name)
        .map_err(read_error(format!("the ZooKeeperBackup {namespace}/{name}")))
        .await
}

/// How to connect to the leader as the superuser.
pub(crate) struct LeaderAccess {
    /// Its IP address.
    pub ip: String,
    /// How to connect to it.
    pub tls: OperatorTls,
    /// The superuser's password.
    pub superuser: SuperuserPassword,
}

/// Reads the objects of the cluster and of the user. `leader` is the name of the leader's pod.
pub(crate) async fn observe_access(
    client: &Client,
    cluster: &ValidCluster,
    leader: &str,
    user: &ValidUser,
    now: Timestamp,
) -> Result<(ObservedAccess, Option<LeaderAccess>), ObserveError> {
    const KINDS: [Kind; 5] = [
        Kind::AuthSecret,
        Kind::AuthoritySecret,
        Kind::CertificateSecret,
        Kind::ConfigMap,
        Kind::BindingSecret,
    ];
    let selection = label_selection(cluster);
    let secrets: Api<Guarded<Secret>> = Api::namespaced(client.clone(), &user.namespace);
    let own = ValidCluster { users: Vec::new(), ..cluster.clone() };
    let (objects, passwords, pods, secret) = futures::try_join!(
        try_join_all(KINDS.map(|kind| read_object(client, cluster, kind))),
        read_secrets(client, &own),
        list::<Pod>(client, cluster, &selection, "pods"),
        secrets
            .get_opt(&user.secret)
            .map_err(read_error(format!("the Secret {}/{}", user.namespace, user.secret))),
    )?;
    // An unreadable Secret counts as a foreign one, so that the user's quota still applies.
    let secret = secret.map(|secret| secret.0.unwrap_or_default());
    let (objects, _) = split_by_owner(cluster, objects.into_iter().flatten())?;
    let tls = operator_tls(&objects, now);
    let password = secret
        .as_ref()
        .and_then(|secret| Some(check_shared_password(&secret.data.as_ref()?.get(&user.key)?.0)));
    let access = ObservedAccess {
        now,
        objects,
        secret,
        password: password.unwrap_or(UserPassword::Missing),
        config_hashes: pods
            .iter()
            .map(|pod| pod.annotations().get(ANNOTATION_CONFIG_HASH).cloned())
            .collect(),
        addresses: pods
            .into_iter()
            .filter_map(|pod| Some((pod.name_any(), pod.status?.pod_ip?)))
            .collect(),
    };
    let ip = access.addresses.get(leader).cloned();
    let leader = ip.map(|ip| LeaderAccess { ip, tls, superuser: passwords.superuser });
    Ok((access, leader))
}
