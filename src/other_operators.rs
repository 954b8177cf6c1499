//! Decides which operator is responsible for a cluster that operators of several namespaces watch.
//!
//! The operators of one namespace elect a leader by a Lease. Leaders of two namespaces would undo
//! each other's writes. So `status.operator` names the namespace of the responsible operator, and
//! the others change nothing while that operator renews its Lease.

use crate::crd::ZooKeeperCluster;
use crate::crd::names::ANNOTATION_OPERATOR;
use crate::error_text::describe;
use crate::lease::LEASE;
use crate::observe::Clock;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube::api::Api;
use kube::{Client, ResourceExt};
use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};

/// How long a Lease has to be unchanged before its operator counts as gone. An upgrade, or a move
/// to another node, takes less. A Lease with a longer duration gets that time.
const TAKEOVER_DELAY: SignedDuration = SignedDuration::from_secs(60);
/// Limits reads of the Lease, however many clusters its operator is responsible for.
const READ_INTERVAL: SignedDuration = SignedDuration::from_secs(10);

/// Tells which clusters belong to operators of other namespaces.
pub(crate) struct OtherOperators {
    client: Client,
    own_namespace: Option<String>,
    clock: Clock,
    leases: Mutex<HashMap<String, ObservedLease>>,
}

/// A Lease as last read. `renewal` has another machine's time, which is never compared with the
/// local clock.
struct ObservedLease {
    renewal: Option<(Option<MicroTime>, Option<String>)>,
    unchanged_since: Timestamp,
    takeover_delay: SignedDuration,
    read_at: Timestamp,
}

impl OtherOperators {
    /// `own` is this operator's namespace.
    pub(crate) fn new(client: Client, own_namespace: Option<String>, clock: Clock) -> Self {
        Self { client, own_namespace, clock, leases: Mutex::default() }
    }

    /// The namespace of the operator that is responsible for a cluster. None: this operator is.
    pub(crate) async fn responsible_namespace(
        &self,
        resource: &ZooKeeperCluster,
    ) -> Option<String> {
        let own = self.own_namespace.as_ref();
        if let Some(chosen) = resource.annotations().get(ANNOTATION_OPERATOR) {
            return (Some(chosen) != own).then(|| chosen.clone());
        }
        let named = resource.status.as_ref()?.operator.as_ref()?;
        (Some(named) != own && self.is_running(named).await).then(|| named.clone())
    }

    /// Whether the Lease in this namespace is renewed. An unreadable Lease counts as renewed.
    async fn is_running(&self, namespace: &str) -> bool {
        let now = (self.clock)();
        let is_recent = |since: Timestamp, limit| now.duration_since(since) < limit;
        if let Some(seen) = self.lock_leases().get(namespace)
            && is_recent(seen.read_at, READ_INTERVAL)
        {
            return is_recent(seen.unchanged_since, seen.takeover_delay);
        }
        let leases: Api<Lease> = Api::namespaced(self.client.clone(), namespace);
        let read = leases.get_opt(LEASE).await.inspect_err(|error| {
            tracing::warn!(
                namespace,
                error = describe(error),
                "cannot read the lease of another operator, so this operator does not take over \
                 that operator's clusters"
            );
        });
        let mut leases = self.lock_leases();
        let Ok(lease) = read else {
            // While the API server does not answer, no operator can renew: start counting again.
            leases.remove(namespace);
            return true;
        };
        let spec = lease.and_then(|lease| lease.spec);
        let seconds = spec.as_ref().and_then(|spec| spec.lease_duration_seconds).unwrap_or(0);
        let takeover_delay = TAKEOVER_DELAY.max(SignedDuration::from_secs(seconds.into()));
        let renewal = spec.map(|spec| (spec.renew_time, spec.holder_identity));
        let unchanged_since = leases
            .get(namespace)
            .filter(|seen| seen.renewal == renewal)
            .map_or(now, |seen| seen.unchanged_since);
        let seen = ObservedLease { renewal, unchanged_since, takeover_delay, read_at: now };
        leases.insert(namespace.to_owned(), seen);
        is_recent(unchanged_since, takeover_delay)
    }

    fn lock_leases(&self) -> std::sync::MutexGuard<'_, HashMap<String, ObservedLease>> {
        self.leases.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
