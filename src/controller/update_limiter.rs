//! Limits how many clusters are updated at the same time after an upgrade of the operator.
//!
//! The status of each cluster shows whether it is being updated. So the limit also counts updates
//! that another operator started.

use super::lock;
use super::watch::WatchedCluster;
use crate::crd::ZooKeeperCluster;
use crate::plan::update::{has_free_slot, is_updating};
use futures::FutureExt;
use kube::runtime::reflector::{ObjectRef, Store};
use std::collections::HashSet;
use std::sync::{Arc, Mutex};

pub(super) struct UpdateLimiter {
    own_namespace: Option<String>,
    max_concurrent_updates: usize,
    /// One cache for each watched namespace, or one for all namespaces.
    caches: Mutex<Vec<Store<WatchedCluster>>>,
    /// Clusters whose update has started, though the caches may not show it yet.
    started: Mutex<HashSet<ObjectRef<ZooKeeperCluster>>>,
}

impl UpdateLimiter {
    pub(super) fn new(own_namespace: Option<String>, max_concurrent_updates: usize) -> Self {
        Self {
            own_namespace,
            max_concurrent_updates,
            caches: Mutex::default(),
            started: Mutex::default(),
        }
    }

    pub(super) fn set_caches(&self, caches: Vec<Store<WatchedCluster>>) {
        *lock(&self.caches) = caches;
    }

    /// Whether a slot is free for the update of this cluster.
    pub(super) fn has_free_slot(&self, key: &ObjectRef<ZooKeeperCluster>) -> bool {
        self.has_free_slot_besides(&lock(&self.started), key)
    }

    /// Reserves a slot for the update of this cluster. Returns false if none is free.
    pub(super) fn try_reserve_slot(&self, key: &ObjectRef<ZooKeeperCluster>) -> bool {
        let mut begun = lock(&self.started);
        self.has_free_slot_besides(&begun, key) && {
            begun.insert(key.clone());
            true
        }
    }

    /// Frees the slot of a cluster that is not being updated.
    pub(super) fn release_slot(&self, key: &ObjectRef<ZooKeeperCluster>) {
        lock(&self.started).remove(key);
    }

    /// Whether this operator's other clusters leave a slot for the update of `key`. Those in
    /// `begun` count as being updated, even if their status does not show that yet.
    fn has_free_slot_besides(
        &self,
        begun: &HashSet<ObjectRef<ZooKeeperCluster>>,
        key: &ObjectRef<ZooKeeperCluster>,
    ) -> bool {
        let caches = lock(&self.caches);
        // Until a cache is filled, it may lack clusters that are being updated.
        let is_read =
            |cache: &Store<_>| matches!(cache.wait_until_ready().now_or_never(), Some(Ok(())));
        if !caches.iter().all(is_read) {
            return false;
        }
        let clusters: Vec<Arc<WatchedCluster>> = caches.iter().flat_map(Store::state).collect();
        let others = clusters.iter().filter_map(|cluster| cluster.0.as_ref().ok());
        let others = others.filter(|cluster| {
            let operator = cluster.status.as_ref().and_then(|status| status.operator.as_ref());
            ObjectRef::from_obj(*cluster) != *key
                && operator.is_none_or(|operator| Some(operator) == self.own_namespace.as_ref())
        });
        let is_updating = |cluster: &ZooKeeperCluster| {
            is_updating(cluster) || begun.contains(&ObjectRef::from_obj(cluster))
        };
        has_free_slot(others, is_updating, self.max_concurrent_updates)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::observe::Guarded;
    use kube::runtime::reflector::store;
    use kube::runtime::watcher::Event;

    #[test]
    fn one_of_two_clusters_gets_the_last_slot_and_none_does_before_all_caches_are_filled() {
        let limiter = UpdateLimiter::new(None, 1);
        let clusters = ["one", "two"].map(|namespace| {
            let mut cluster = ZooKeeperCluster::new("demo", Default::default());
            cluster.metadata.namespace = Some(namespace.to_owned());
            cluster
        });
        let keys = clusters.each_ref().map(ObjectRef::from_obj);
        let mut caches = clusters.map(|cluster| (store::<WatchedCluster>().1, cluster));
        limiter.set_caches(caches.iter().map(|(cache, _)| cache.as_reader()).collect());
        for (cache, cluster) in &mut caches {
            assert!(!limiter.try_reserve_slot(&keys[0]));
            cache.apply_watcher_event(&Event::Init);
            cache.apply_watcher_event(&Event::InitApply(Guarded(Ok(cluster.clone()))));
            cache.apply_watcher_event(&Event::InitDone);
        }
        assert!(limiter.try_reserve_slot(&keys[0]) && !limiter.try_reserve_slot(&keys[1]));
        limiter.release_slot(&keys[0]);
        assert!(limiter.try_reserve_slot(&keys[1]));
    }
}
