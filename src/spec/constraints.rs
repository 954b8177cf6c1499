//! How an adopted cluster differs from one that the operator has created.
//!
//! The builders and the planner read these values. Only this file and `plan::adoption` know in which step
//! of an adoption each applies.

use super::{InvalidSpec, WayBack, invalid};
use crate::crd::ZooKeeperClusterSpec;
use crate::crd::adoption::AccessLists;
use crate::crd::compatibility::FileOwner;
use crate::crd::names::{
    LABEL_ACCEPTS_CLIENTS, LOG_VOLUME, OFFICIAL_LOG_VOLUME, PORT_METRICS, is_free_for_metrics,
};
use std::collections::{BTreeMap, BTreeSet};

const DEFAULT_OWNER: FileOwner = FileOwner { user: 10001, group: 10001, fs_group: 10001 };

/// What the cluster's past requires of its objects.
#[derive(Clone, Debug)]
pub struct Constraints {
    /// The path of `dataDir` on the data volume. None: its top.
    pub data_sub_path: Option<String>,
    /// The name of the voters' log volume.
    pub log_volume: &'static str,
    /// The server's ids, unless Kubernetes assigns them.
    pub file_owner: FileOwner,
    /// Labels by which other objects select the pods.
    pub pod_labels: BTreeMap<String, String>,
    /// The port of the metrics.
    pub metrics_port: i32,
    /// Whether access lists are not checked.
    pub skips_acl: bool,
    /// Whether another tool may still list a StatefulSet of this name, and prune it.
    pub protects_stateful_set: bool,
    /// Objects without an owner that may serve as the cluster's, such as `Service demo-headless`.
    pub inherited_objects: BTreeSet<String>,

    /// Whether Apache's server may run beside the members, or after them.
    pub may_run_apache: bool,
    /// Whether the resource owns objects, so that Kubernetes deletes them with it.
    pub owns_objects: bool,
    /// `reconfigEnabled`.
    pub reconfig_enabled: bool,
    /// The `jute.maxbuffer` of Apache's members.
    pub apache_max_buffer: Option<String>,
    /// The id with which `init` marks Apache's files.
    pub adoption_id: Option<String>,
    /// Whether `init` runs as root, to give the files to their owner.
    pub changes_file_owner: bool,
    /// The labels that all members' pods have. None: the cluster's own.
    pub member_selector: Option<BTreeMap<String, String>>,
}

impl Constraints {
    /// Those of `spec.compatibility`, which last.
    pub(super) fn parse(spec: &ZooKeeperClusterSpec) -> Result<Self, InvalidSpec> {
        let compatibility = spec.compatibility.clone().unwrap_or_default();
        let skips_acl = compatibility.access_lists == Some(AccessLists::Ignore);
        let namespaces = spec.auth.as_ref().and_then(|auth| auth.user_namespaces.as_ref());
        if skips_acl && namespaces.is_some_and(|namespaces| !namespaces.is_empty()) {
            return Err(invalid(
                "set accessLists to Enforce, or remove auth.userNamespaces: a shared ensemble has to \
                 check access lists",
            ));
        }

        let metrics_port = compatibility.metrics_port.unwrap_or(PORT_METRICS);
        if !is_free_for_metrics(metrics_port) {
            return Err(invalid(format!(
                "change compatibility.metricsPort: the members use the port {metrics_port} for something else"
            )));
        }

        let volumes = compatibility.volumes.unwrap_or_default();
        Ok(Self {
            data_sub_path: volumes.data_sub_path,
            log_volume: match volumes.log_claim_prefix.as_deref() {
                Some(OFFICIAL_LOG_VOLUME) => OFFICIAL_LOG_VOLUME,
                _ => LOG_VOLUME,
            },
            file_owner: volumes.owner.unwrap_or(DEFAULT_OWNER),
            pod_labels: compatibility.pod_labels.unwrap_or_default(),
            metrics_port,
            skips_acl,
            protects_stateful_set: spec.compatibility.is_some(),
            inherited_objects: BTreeSet::new(),
            may_run_apache: false,
            owns_objects: true,
            reconfig_enabled: true,
            apache_max_buffer: None,
            adoption_id: None,
            changes_file_owner: false,
            member_selector: None,
        })
    }

    /// Adds those that let Apache's server return.
    pub(super) fn keep_open(&mut self, way_back: &WayBack, is_alone: bool) {
        self.may_run_apache = true;
        // A person who deletes the resource to cancel an adoption does not mean to stop the ensemble.
        self.owns_objects = false;
        self.skips_acl = way_back.skips_acl;
        self.changes_file_owner = way_back.runs_as_root;
        self.member_selector = Some(way_back.selector.clone());
        self.adoption_id = Some(way_back.plan_id.clone());
        // Without access lists, any client could reconfigure.
        self.reconfig_enabled = way_back.reconfig_enabled || (is_alone && !way_back.skips_acl);
        // An only member never runs beside Apache's. It starts as it will stay, so that the end of the
        // adoption need not restart it.
        if !is_alone {
            self.apache_max_buffer = Some(way_back.max_buffer.clone());
        }
        self.pod_labels.insert(LABEL_ACCEPTS_CLIENTS.to_owned(), "true".to_owned());
    }
}
