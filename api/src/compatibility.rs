//! `spec.compatibility`. The doc comments are what `kubectl explain` prints.

// The derive macros generate private copies of these public types.
#![allow(unreachable_pub)]

use crate::adoption::AccessLists;
use crate::rules;
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// What the volumes and the clients of an adopted ensemble rely on.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Compatibility {
    /// Where the files are on the volumes, and who owns them. Immutable.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub volumes: Option<VolumeLayout>,
    /// Labels by which other objects select the pods. Unlike `pod.labels`, they replace the operator's
    /// labels of app.kubernetes.io.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pod_labels: Option<BTreeMap<String, String>>,
    /// Port of the members' metrics, at which existing monitors scrape them. Defaults to 7000.
    #[schemars(range(min = 1024, max = 65535))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metrics_port: Option<i32>,
    /// Whether the members check access lists.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub access_lists: Option<AccessLists>,
}

/// Where the files are on the volumes, and who owns them.
#[derive(Clone, Debug, Default, Deserialize, KubeSchema, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct VolumeLayout {
    /// Path of the data on the data volume. Defaults to the volume's top.
    #[schemars(length(min = 1, max = 253))]
    #[x_kube(validation = rules::path_stays_on_the_volume())]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub data_sub_path: Option<String>,
    /// How the names of the voters' claims for `storage.log` begin: `data-log` or `datalog`. Defaults to
    /// `data-log`.
    #[schemars(length(max = 8), pattern("^data-?log$"))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub log_claim_prefix: Option<String>,
    /// Ids with which the server runs, unless Kubernetes assigns them. Defaults to 10001 for each.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub owner: Option<FileOwner>,
}

/// Ids in a pod's security context.
#[derive(Clone, Copy, Debug, Deserialize, JsonSchema, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct FileOwner {
    /// The pods' `runAsUser`.
    #[schemars(range(min = 1))]
    pub user: i64,
    /// The pods' `runAsGroup`.
    #[schemars(range(min = 0))]
    pub group: i64,
    /// The pods' `fsGroup`.
    #[schemars(range(min = 0))]
    pub fs_group: i64,
}
