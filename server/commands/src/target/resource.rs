//! A resource of the operator, in the operator's own types.

use crate::text::printable;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use zabra_api::backup::ZooKeeperBackupSpec;
use zabra_api::status::MemberStatus;
use zabra_api::{ZooKeeperBackupStatus, ZooKeeperClusterSpec, ZooKeeperClusterStatus};

pub(crate) type ClusterResource = Resource<ZooKeeperClusterSpec, ZooKeeperClusterStatus>;
pub(crate) type BackupResource = Resource<ZooKeeperBackupSpec, ZooKeeperBackupStatus>;

#[derive(Clone, Default)]
pub(crate) struct Resource<Spec, Status> {
    pub(crate) metadata: ObjectMeta,
    pub(crate) spec: Spec,
    pub(crate) status: Status,
    /// As kubectl has printed it, with the fields of later releases.
    pub(crate) json: Value,
}

impl<Spec, Status> From<Value> for Resource<Spec, Status>
where
    Spec: Default + DeserializeOwned + Serialize,
    Status: Default + DeserializeOwned + Serialize,
{
    fn from(json: Value) -> Self {
        Self {
            metadata: parse_part(&json, "metadata"),
            spec: parse_part(&json, "spec"),
            status: parse_part(&json, "status"),
            json,
        }
    }
}

/// Parses the `metadata`, `spec` or `status` of an object. Warns about a field that can't be
/// parsed, such as one with a value of a later release, and skips it. So an outdated plugin still
/// helps in an outage.
fn parse_part<T: Default + DeserializeOwned + Serialize>(object: &Value, part: &str) -> T {
    if let Ok(parsed) = T::deserialize(&object[part]) {
        return parsed;
    }
    let mut parsed = T::default();
    for (field, value) in object[part].as_object().into_iter().flatten() {
        let mut extended = json!(parsed);
        extended[field] = value.clone();
        match T::deserialize(&extended) {
            Ok(extended) => parsed = extended,
            Err(error) => {
                let problem = printable(&format!("{part}.{field}: {error}"));
                eprintln!(
                    "kubectl zk: ignoring {problem}; use the plugin of the operator's release"
                );
            }
        }
    }
    parsed
}

impl<Spec, Status> Resource<Spec, Status> {
    pub(crate) fn name(&self) -> &str {
        self.metadata.name.as_deref().unwrap_or_default()
    }

    pub(crate) fn namespace(&self) -> &str {
        self.metadata.namespace.as_deref().unwrap_or_default()
    }

    /// The condition of this type. `None` if the condition is missing, or describes an earlier
    /// generation.
    fn current<'a>(
        &self,
        conditions: Option<&'a [Condition]>,
        type_: &str,
    ) -> Option<&'a Condition> {
        let found = conditions?.iter().find(|condition| condition.type_ == type_)?;
        (found.observed_generation == self.metadata.generation).then_some(found)
    }
}

impl ClusterResource {
    /// The condition of this type. `None` if it is missing, or describes an earlier generation.
    pub(crate) fn condition(&self, type_: &str) -> Option<&Condition> {
        self.current(self.status.conditions.as_deref(), type_)
    }

    pub(crate) fn members(&self) -> &[MemberStatus] {
        self.status.members.as_deref().unwrap_or_default()
    }

    /// The pods that run Apache's server during an adoption.
    pub(crate) fn apache_pods(&self) -> &[String] {
        let pods =
            self.status.adoption.as_ref().and_then(|adoption| adoption.apache_pods.as_deref());
        pods.unwrap_or_default()
    }

    /// The members that should run.
    pub(crate) fn expected_members(&self) -> &[MemberStatus] {
        if self.spec.replicas == 0 { &[] } else { self.members() }
    }
}

impl BackupResource {
    /// The condition `Ready`. `None` if it is missing, or describes an earlier generation.
    pub(crate) fn ready(&self) -> Option<&Condition> {
        self.current(self.status.conditions.as_deref(), "Ready")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_of_a_later_release_costs_only_its_own_field() {
        let spec = json!({"logLevel": "Whisper", "paused": true, "replicas": 3});
        let cluster = ClusterResource::from(json!({"spec": spec}));
        assert_eq!(json!(cluster.spec), json!({"paused": true, "replicas": 3}));
    }
}
