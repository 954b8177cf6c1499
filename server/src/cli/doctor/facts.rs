//! What the checks know. A `Result` has the reason why a fact is missing.

use crate::admin::diagnostics::{Diagnostics, LargestNodes};
use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeMap;

pub(super) struct EnsembleFacts {
    pub(super) name: String,
    pub(super) members: Vec<MemberFacts>,
    /// The error of each member that did not answer.
    pub(super) unreachable: Vec<String>,
    pub(super) largest_nodes: Result<LargestNodes, String>,
    /// The ZooKeeperCluster, on Kubernetes.
    pub(super) resource: Option<Value>,
    pub(super) now: jiff::Timestamp,
}

pub(super) struct MemberFacts {
    pub(super) name: String,
    /// The Kubernetes node of its pod.
    pub(super) node: Option<String>,
    pub(super) status: Status,
    pub(super) monitor: Result<Value, String>,
    pub(super) usage: Result<zk_frontend::load::Report, String>,
    pub(super) diagnostics: Result<Diagnostics, String>,
    /// This machine's clock before and after the request for `diagnostics`, since 1970.
    pub(super) request_ms: (i64, i64),
}

/// The page `/member`.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Status {
    pub(super) server_id: i64,
    pub(super) state: String,
    pub(super) serving: bool,
    pub(super) fault: Option<String>,
    /// Null for an earlier release.
    #[serde(default)]
    pub(super) disk: Value,
    pub(super) voters: Vec<i64>,
    pub(super) learners: Vec<Learner>,
    pub(super) connections: u32,
    /// `None` without `archive.url`.
    pub(super) archive: Option<Value>,
    /// For `clients` and for `members`.
    pub(super) certificates: BTreeMap<String, Option<Certificate>>,
}

#[derive(Deserialize)]
pub(super) struct Learner {
    pub(super) id: i64,
}

#[derive(Deserialize)]
pub(super) struct Certificate {
    /// Seconds since 1970.
    pub(super) expires: i64,
    pub(super) problem: Option<String>,
}

pub(super) struct DirectoryFacts {
    /// The tree's largest nodes, or the damage that keeps a server from loading it.
    pub(super) tree: Result<LargestNodes, String>,
    /// Replayed transactions whose digest differs from that of the tree.
    pub(super) digest_mismatches: u64,
    pub(super) damaged_snapshots: Vec<String>,
    pub(super) disks: Vec<Disk>,
    pub(super) has_log: bool,
}

pub(super) struct Disk {
    pub(super) name: String,
    pub(super) free_bytes: u64,
    pub(super) size_bytes: u64,
}
