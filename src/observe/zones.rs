//! The zones of the Kubernetes cluster's nodes.

use crate::crd::names::LABEL_ZONE;
use crate::error_text::describe;
use crate::plan::observed::{PodView, Zones};
use k8s_openapi::api::core::v1::Node;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube::api::{Api, ListParams};
use kube::{Client, ResourceExt};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;

/// Nodes rarely change their zone.
const AGE_MAX: SignedDuration = SignedDuration::from_mins(30);
/// The same after an error, or if a pod runs on a node that the list lacks.
const INCOMPLETE_AGE_MAX: SignedDuration = SignedDuration::from_secs(30);
/// All clusters wait for the list.
const LIST_TIMEOUT: Duration = Duration::from_secs(5);

/// The last list of nodes, which all clusters share. Only status uses it, never a decision.
#[derive(Default)]
pub(crate) struct ZoneCache(Mutex<Option<NodeList>>);

struct NodeList {
    at: Timestamp,
    zones: Arc<Zones>,
    /// False if the last request failed, and `zones` are from before.
    is_final: bool,
}

impl ZoneCache {
    /// The zones, read again if they are too old for the observed pods.
    pub(crate) async fn get(
        &self,
        client: &Client,
        pods: &BTreeMap<String, PodView>,
        now: Timestamp,
    ) -> Arc<Zones> {
        let nodes = || pods.values().filter_map(|pod| pod.node.as_ref());
        let mut cached = self.0.lock().await;
        let is_complete = cached.as_ref().is_some_and(|NodeList { zones, is_final, .. }| {
            *is_final && (zones.is_empty() || nodes().all(|node| zones.contains_key(node)))
        });
        let age_max = if is_complete { AGE_MAX } else { INCOMPLETE_AGE_MAX };
        let is_fresh = cached.as_ref().is_some_and(|list| now.duration_since(list.at) <= age_max);
        let mut zones = cached.as_ref().map(|list| Arc::clone(&list.zones)).unwrap_or_default();
        if nodes().next().is_some() && !is_fresh {
            let listed = list_zones(client).await;
            let is_final = listed.is_some();
            zones = listed.map_or(zones, Arc::new);
            *cached = Some(NodeList { at: now, zones: Arc::clone(&zones), is_final });
        }
        zones
    }
}

/// Lists the zone of each node. None after a timeout or an error that may pass. Empty if the
/// operator may not list nodes (403), as with a Role only.
async fn list_zones(client: &Client) -> Option<Zones> {
    let nodes: Api<Node> = Api::all(client.clone());
    let any_version = ListParams::default().match_any();
    let zone = |node: kube::core::PartialObjectMeta<Node>| {
        (node.name_any(), node.labels().get(LABEL_ZONE).cloned())
    };
    match tokio::time::timeout(LIST_TIMEOUT, nodes.list_metadata(&any_version)).await.ok()? {
        Ok(listed) => Some(listed.into_iter().map(zone).collect()),
        Err(kube::Error::Api(status)) if status.code == 403 => Some(Zones::new()),
        Err(error) => {
            tracing::debug!(error = describe(&error), "cannot list nodes");
            None
        }
    }
}
