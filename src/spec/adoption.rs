//! What an adopted cluster keeps of its source.

use super::groups::{OFFICIAL_LOG_VOLUME, with_defaults};
use super::{InvalidSpec, OperatorSettings, RequestedCluster, ValidCluster, config, invalid};
use crate::crd::adoption::AccessLists;
use crate::crd::spec::{Retention, StorageType, VolumeUpdatePolicy};
use crate::crd::{ZooKeeperCluster, ZooKeeperClusterSpec};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use zk_admin_api::member::PeerTlsMode;

/// What an adopted cluster keeps of its source. It is stored, so every later release must parse it.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Inheritance {
    /// The values of the fields that the spec does not set.
    pub defaults: Box<ZooKeeperClusterSpec>,
    /// The path of `dataDir` on the data volume. None: its top.
    pub data_directory: Option<String>,
    /// Whether the log volume is called `datalog`.
    pub has_official_log_volume: bool,
    /// The owner of the files.
    pub owner: FileOwner,
    /// The pods' labels, by which the source's Services and other people's policies select them.
    pub labels: BTreeMap<String, String>,
    /// Whether access lists are not checked.
    pub skips_acl: bool,
    /// The source's objects, such as `Service demo-headless`.
    pub objects: BTreeSet<String>,
    /// What keeps the way back open. None: the adoption is finished.
    pub hold: Option<Hold>,
}

/// The ids in a pod's security context.
#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct FileOwner {
    /// `runAsUser`.
    pub user: i64,
    /// `runAsGroup`.
    pub group: i64,
    /// `fsGroup`.
    pub fs_group: i64,
}

/// The settings that members need as long as Apache's server may run beside or after them.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Hold {
    /// The id of the plan.
    pub plan_id: String,
    /// The selector of the source's StatefulSet.
    pub selector: BTreeMap<String, String>,
    /// The source's `reconfigEnabled`.
    pub reconfig_enabled: bool,
    /// The source's `jute.maxbuffer`.
    pub max_buffer: String,
    /// Whether files may belong to root.
    pub runs_as_root: bool,
}

impl ValidCluster {
    /// The settings of an adoption that is not finished.
    pub(crate) fn hold(&self) -> Option<&Hold> {
        self.inheritance.as_ref()?.hold.as_ref()
    }
}

impl RequestedCluster {
    /// Parses and checks a resource that has `spec.adopt`.
    pub(crate) fn parse_adopted(
        resource: &ZooKeeperCluster,
        settings: &OperatorSettings,
        mut inheritance: Inheritance,
    ) -> Result<Self, InvalidSpec> {
        let mut resource = resource.clone();
        fill_defaults(&mut resource.spec, *inheritance.defaults.clone());
        let mut cluster = Self::parse(&resource, settings)?;
        let valid = &mut cluster.valid;
        if inheritance.has_official_log_volume {
            valid.voters.log_name = OFFICIAL_LOG_VOLUME;
        }
        if inheritance.hold.is_some() {
            cluster.peer_tls = PeerTlsMode::Off;
            valid.when_deleted = Retention::Retain;
            valid.volume_updates = VolumeUpdatePolicy::Keep;
        } else {
            let mut choices = resource.spec.adopt.iter().chain(&inheritance.defaults.adopt);
            let choice = choices.find_map(|adopt| adopt.access_lists);
            inheritance.skips_acl &= choice == Some(AccessLists::Ignore);
            if inheritance.skips_acl && !valid.user_namespaces.is_empty() {
                return Err(invalid(
                    "set adopt.accessLists to Enforce, or remove auth.userNamespaces: a shared \
                     ensemble has to check access lists",
                ));
            }
        }
        valid.inheritance = Some(inheritance);
        Ok(cluster)
    }
}

fn fill_defaults(spec: &mut ZooKeeperClusterSpec, defaults: ZooKeeperClusterSpec) {
    let mut config = defaults.config.unwrap_or_default();
    config.extend(spec.config.take().unwrap_or_default());
    spec.config = Some(config);
    spec.pod =
        Some(with_defaults(spec.pod.take().unwrap_or_default(), defaults.pod.unwrap_or_default()));
    spec.image_pull_secrets = spec.image_pull_secrets.take().or(defaults.image_pull_secrets);
    if let Some(type_) = defaults.services.and_then(|services| services.client?.type_) {
        let client = spec.services.get_or_insert_default().client.get_or_insert_default();
        client.type_.get_or_insert(type_);
    }
    let (own, source) =
        (spec.storage.get_or_insert_default(), defaults.storage.unwrap_or_default());
    own.type_ = own.type_.or(source.type_);
    if own.type_ != Some(StorageType::Ephemeral) {
        for (own, source) in [(&mut own.data, source.data), (&mut own.log, source.log)] {
            if let Some(source) = source {
                let class = &mut own.get_or_insert_with(|| source.clone()).storage_class_name;
                *class = class.take().or(source.storage_class_name);
            }
        }
    }
}

/// Whether `spec.config` may have this setting.
pub(crate) fn accepts_setting(key: &str, value: &str) -> bool {
    let setting = Some([(key.to_owned(), value.into())].into());
    config(&ZooKeeperClusterSpec { config: setting, ..Default::default() }).is_ok()
}
