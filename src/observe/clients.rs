//! The namespaces of an ensemble's clients.

use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube::api::{Api, ListParams};
use kube::{Client, ResourceExt};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// Kubernetes has no index of addresses, so each lookup costs it a search of all pods.
const AGE_MAX: SignedDuration = SignedDuration::from_mins(30);
/// The pass may have a repair to make. A later one looks up the rest.
const TIMEOUT: Duration = Duration::from_secs(2);

/// When each address was looked up, and the result. Only status uses it, never a decision.
#[derive(Default)]
pub(crate) struct NamespaceCache(Mutex<BTreeMap<IpAddr, (Timestamp, Option<String>)>>);

impl NamespaceCache {
    /// The namespaces of the pods with these addresses. An operator that may not list all pods finds only
    /// those of the namespace `own`.
    pub(crate) async fn get(
        &self,
        client: &Client,
        own: &str,
        addresses: BTreeSet<IpAddr>,
        now: Timestamp,
    ) -> BTreeMap<IpAddr, String> {
        let cache = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        cache().retain(|_, (at, _)| now.duration_since(*at) < AGE_MAX);
        let deadline = Instant::now() + TIMEOUT;
        for address in &addresses {
            if cache().contains_key(address) {
                continue;
            }
            let Ok(Ok(namespace)) = timeout_at(deadline, look_up(client, own, *address)).await
            else {
                break;
            };
            cache().insert(*address, (now, namespace));
        }
        let cache = cache();
        let found = |address| Some((address, cache.get(&address)?.1.clone()?));
        addresses.into_iter().filter_map(found).collect()
    }
}

async fn look_up(client: &Client, own: &str, address: IpAddr) -> kube::Result<Option<String>> {
    // Ended pods keep their addresses, and those in a node's network share one with clients outside.
    let fields = format!("status.podIP={address},status.phase=Running,spec.hostNetwork=false");
    let params = ListParams::default().match_any().fields(&fields);
    let pods = match Api::<Pod>::all(client.clone()).list_metadata(&params).await {
        Err(kube::Error::Api(status)) if status.code == 403 => {
            Api::<Pod>::namespaced(client.clone(), own).list_metadata(&params).await
        }
        pods => pods,
    };
    Ok(pods?.items.first().and_then(ResourceExt::namespace))
}
