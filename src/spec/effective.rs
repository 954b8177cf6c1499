//! The settings that are in effect, from which the objects are built.

use super::{ClusterMember, RequestedCluster, SafeDefaults, ValidCluster, ValidRestore};
use crate::crd::ZooKeeperClusterSpec;
use crate::crd::names::{PORT_CLIENT, PORT_ELECTION, PORT_QUORUM};
use std::ops::Deref;
use zk_admin_api::member::ProtectionLevel;
use zk_protocol::server_list::Role;

/// A cluster as the planner lets it take effect now.
#[derive(Clone, Debug)]
pub struct EffectiveCluster {
    /// The other settings. The planner may keep a log volume, `restartedAt` and the bootstrap flag.
    pub valid: ValidCluster,
    /// The spec without a refused image or a released archive. `objects::rendered` stores it.
    pub spec: ZooKeeperClusterSpec,
    /// The server's image. The running one stays if the requested version may not follow it.
    pub image: String,
    /// How far members use TLS with each other, in the current step towards the requested level.
    pub peer_tls: ProtectionLevel,
    /// How far members log in to each other, in the current step towards the requested level.
    pub peer_login: ProtectionLevel,
    /// The archive that new pods get access to.
    pub restore_from: Option<ValidRestore>,
    /// The DNS domain of the members' names. A new one takes effect once its names resolve.
    pub domain: String,
    /// The safe defaults that are filled in.
    pub defaults: SafeDefaults,
    /// The fields of `spec.services` whose type is refused, because it would admit everybody.
    pub unexposed: Vec<&'static str>,
}

impl Deref for EffectiveCluster {
    type Target = ValidCluster;

    fn deref(&self) -> &ValidCluster {
        &self.valid
    }
}

impl EffectiveCluster {
    /// The cluster once everything that it asks for is in effect, without safe defaults.
    pub fn as_requested(requested: RequestedCluster) -> Self {
        let RequestedCluster { valid, spec, image, peer_tls, peer_login, restore_from } = requested;
        let domain = valid.settings.cluster_domain.clone();
        let (defaults, unexposed) = Default::default();
        Self { valid, spec, image, peer_tls, peer_login, restore_from, domain, defaults, unexposed }
    }

    /// Address of the client service, as host:port.
    pub fn client_endpoint(&self) -> String {
        let (service, port) = (self.client_service(), self.client_port());
        format!("{service}.{}.svc.{}:{port}", self.namespace, self.domain)
    }

    /// The stable DNS name of a member's pod.
    pub fn host(&self, member: &ClusterMember) -> String {
        self.host_in(&self.domain, member)
    }

    /// The DNS name of a member's Service. Unlike the pod, it keeps its address.
    pub fn service_host(&self, member: &ClusterMember) -> String {
        format!("{}.{}.svc.{}", member.pod, self.namespace, self.domain)
    }

    /// The value of `server.N` for a member at this host.
    ///
    /// It has no client port. Curator would replace its connect string by these hosts and that port: it
    /// would lose TLS, a chroot or a load balancer, and keep the addresses of deleted pods. Source:
    /// `EnsembleTracker.java`. Only Apache's server may need the port there, after an adoption's revert.
    pub fn server_entry(&self, host: &str, role: Role) -> String {
        let entry = format!("{host}:{PORT_QUORUM}:{PORT_ELECTION}:{role}");
        if self.constraints.may_run_apache {
            format!("{entry};0.0.0.0:{PORT_CLIENT}")
        } else {
            entry
        }
    }
}
