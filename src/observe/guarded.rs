//! Keeps one unreadable object from failing a list or a watch that several teams share.
//!
//! The API server accepts objects that our libraries reject, such as deeply nested JSON or a time on
//! the last day of the year 9999. kube's `DeserializeGuard` fails for both.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::Resource;
use kube::core::error_boundary::InvalidObject;
use serde::de::{DeserializeOwned, Error};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;
use std::borrow::Cow;
use std::collections::BTreeMap;

/// An object, or the reason why this release cannot read it.
///
/// It needs the object's text. So `type` must precede `object` in a watch event, as the API server
/// writes it. Source: `WatchEvent` in Kubernetes' `meta/v1/watch.go`.
#[derive(Clone, Debug)]
pub struct Guarded<K>(pub Result<K, InvalidObject>);

#[derive(Deserialize)]
struct MinimalObject {
    metadata: MinimalMetadata,
}

/// The fields that a watch needs. They consist of strings, so every object's are readable.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct MinimalMetadata {
    name: Option<String>,
    namespace: Option<String>,
    uid: Option<String>,
    resource_version: Option<String>,
    labels: Option<BTreeMap<String, String>>,
}

impl<'de, K: DeserializeOwned> Deserialize<'de> for Guarded<K> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = Box::<RawValue>::deserialize(deserializer)?;
        let error = match serde_json::from_str(text.get()) {
            Ok(object) => return Ok(Self(Ok(object))),
            Err(error) => error.to_string(),
        };
        let MinimalObject { metadata } = serde_json::from_str(text.get()).map_err(Error::custom)?;
        let metadata = ObjectMeta {
            name: metadata.name,
            namespace: metadata.namespace,
            uid: metadata.uid,
            resource_version: metadata.resource_version,
            labels: metadata.labels,
            ..ObjectMeta::default()
        };
        Ok(Self(Err(InvalidObject { error, metadata })))
    }
}

impl<K: Resource<DynamicType = ()>> Resource for Guarded<K> {
    type DynamicType = ();
    type Scope = K::Scope;

    fn kind((): &()) -> Cow<'_, str> {
        K::kind(&())
    }

    fn group((): &()) -> Cow<'_, str> {
        K::group(&())
    }

    fn version((): &()) -> Cow<'_, str> {
        K::version(&())
    }

    fn plural((): &()) -> Cow<'_, str> {
        K::plural(&())
    }

    fn meta(&self) -> &ObjectMeta {
        match &self.0 {
            Ok(object) => object.meta(),
            Err(invalid) => &invalid.metadata,
        }
    }

    fn meta_mut(&mut self) -> &mut ObjectMeta {
        match &mut self.0 {
            Ok(object) => object.meta_mut(),
            Err(invalid) => &mut invalid.metadata,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::crd::ZooKeeperCluster;
    use kube::ResourceExt;
    use kube::core::{ObjectList, WatchEvent};
    use serde_json::json;

    #[test]
    fn an_unreadable_object_fails_neither_a_list_nor_a_watch() {
        type Cluster = Guarded<ZooKeeperCluster>;
        for (depth, year, is_readable) in [(1, 2026, true), (200, 2026, false), (1, 9999, false)] {
            let overrides = (0..depth).fold(json!({}), |inner, _| json!({"a": inner}));
            let fields = json!([{"time": format!("{year}-12-31T23:59:59Z")}]);
            let object = json!({
                "metadata": {"name": "demo", "resourceVersion": "7", "managedFields": fields},
                "spec": {"replicas": 3, "pod": {"overrides": overrides}},
            });
            let list = json!({"metadata": {}, "items": [object]}).to_string();
            let list: ObjectList<Cluster> = serde_json::from_str(&list).unwrap();
            let event = format!(r#"{{"type":"ADDED","object":{object}}}"#);
            let WatchEvent::Added(added) = serde_json::from_str(&event).unwrap() else {
                panic!("another event");
            };
            for cluster in [&list.items[0], &added] {
                assert_eq!(cluster.0.is_ok(), is_readable, "{depth}, {year}");
                assert_eq!(cluster.resource_version().as_deref(), Some("7"));
            }
        }
    }
}
