//! The discovery ConfigMap, for applications that need no Secret to connect.

use super::{BuildContext, Kind, connect_string, metadata};
use crate::spec::EffectiveCluster;
use k8s_openapi::api::core::v1::ConfigMap;

/// The keys are names of environment variables for `envFrom`. They are those of Stackable's
/// ZooKeeper operator ("Service discovery ConfigMap" in its documentation).
pub(super) fn discovery(cluster: &EffectiveCluster, context: &BuildContext<'_>) -> ConfigMap {
    let hosts = connect_string(cluster, context, cluster.client_port());
    let entries = [
        // The connect string of `new ZooKeeper(…)`. It needs no chroot, which is `/`.
        ("ZOOKEEPER", hosts.clone()),
        ("ZOOKEEPER_HOSTS", hosts),
        ("ZOOKEEPER_CLIENT_PORT", cluster.client_port().to_string()),
        ("ZOOKEEPER_CHROOT", "/".to_owned()),
    ];
    ConfigMap {
        metadata: metadata(cluster, Kind::DiscoveryConfigMap),
        data: Some(entries.map(|(key, value)| (key.to_owned(), value)).into_iter().collect()),
        ..Default::default()
    }
}
