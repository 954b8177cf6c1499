//! What the checks know.

use serde_json::Value;
use std::collections::BTreeMap;
use std::error::Error;
use zk_admin_api::commands::{Diagnostics, LargestNodes, Scheduling};
use zk_admin_api::member::MemberReport;
use zk_admin_api::observation::Observation;
use zk_admin_api::usage::UsageReport;

/// Why a fact is missing, as a sentence for people. The checks that need it are skipped.
pub(super) struct SkipReason(pub(super) String);

pub(super) struct EnsembleFacts {
    pub(super) members: Vec<MemberFacts>,
    /// The error of each member that did not answer.
    pub(super) unreachable: Vec<String>,
    pub(super) largest_nodes: Result<LargestNodes, SkipReason>,
    /// While memory is short: by path, the client that wrote the newest node of a large subtree.
    pub(super) writers: BTreeMap<String, String>,
    pub(super) now: jiff::Timestamp,
}

impl EnsembleFacts {
    /// The only server that has answered, if it is an unlisted observer.
    pub(super) fn observer(&self) -> Option<(&MemberFacts, &Observation)> {
        match self.members.as_slice() {
            [only] => Some((only, only.status.observation.as_ref()?)),
            _ => None,
        }
    }
}

pub(super) struct MemberFacts {
    pub(super) name: String,
    /// The Kubernetes node of its pod.
    pub(super) node: Option<String>,
    pub(super) status: MemberReport,
    pub(super) monitor: Result<Value, SkipReason>,
    pub(super) usage: Result<UsageReport, SkipReason>,
    pub(super) diagnostics: Result<Diagnostics, SkipReason>,
    /// This machine's clock before and after the request for `diagnostics`, since 1970.
    pub(super) request_ms: (i64, i64),
    /// Measured only to explain a slowness.
    pub(super) scheduling: Option<Scheduling>,
}

#[cfg(test)]
impl MemberFacts {
    pub(super) fn for_tests(id: i64) -> Self {
        MemberFacts {
            name: format!("demo-{id}"),
            node: None,
            status: MemberReport {
                server_id: zk_protocol::ids::ServerId(id),
                ..MemberReport::default()
            },
            monitor: Ok(serde_json::json!({})),
            usage: Ok(UsageReport::default()),
            diagnostics: Ok(Diagnostics::default()),
            request_ms: (0, 0),
            scheduling: None,
        }
    }
}

/// What the checks know about a server's data directory.
pub struct DirectoryFacts {
    /// Its path.
    pub name: String,
    /// The tree's largest nodes, or the damage that keeps a server from loading it.
    pub tree: Result<LargestNodes, Box<dyn Error>>,
    /// Replayed transactions whose digest differs from that of the tree.
    pub digest_mismatches: u64,
    /// The error of each damaged snapshot.
    pub damaged_snapshots: Vec<String>,
    /// The disks of the snapshots and of the log.
    pub disks: Vec<Disk>,
    /// Whether the log has a transaction.
    pub has_log: bool,
}

/// What Zabra would make of a member's zoo.cfg.
#[derive(Default)]
pub struct ConfigFacts {
    /// The file.
    pub name: String,
    /// Why a server would not start with it.
    pub refusal: Option<Box<dyn Error>>,
    /// What would differ from Apache's server, as far as the start has come.
    pub warnings: Vec<String>,
    /// Whether a client port has TLS.
    pub has_tls_clients: bool,
    /// The member's data, if that was examined.
    pub directory: Option<DirectoryFacts>,
}

/// A disk of a server.
pub struct Disk {
    /// How a finding begins, such as "The disk of /data".
    pub name: String,
    /// Its free space.
    pub free_bytes: u64,
    /// Its size.
    pub size_bytes: u64,
}
