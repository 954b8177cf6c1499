//! Types that several resources use. The doc comments are what `kubectl explain` prints.

use crate::rules;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Reference to an object in the same namespace.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema, PartialEq, Serialize)]
pub struct NameRef {
    /// Name of the object.
    #[schemars(length(min = 1, max = 253), pattern(rules::OBJECT_NAME_PATTERN))]
    pub name: String,
}

/// Reference to an entry of a Secret in the same namespace.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema, PartialEq, Serialize)]
pub struct SecretKeyRef {
    /// Name of the Secret.
    #[schemars(length(min = 1, max = 253), pattern(rules::OBJECT_NAME_PATTERN))]
    pub name: String,
    /// Key of the entry.
    #[schemars(length(min = 1, max = 253))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
}

/// Labels and annotations of generated objects.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema, PartialEq, Serialize)]
pub struct Metadata {
    /// Additional labels.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub labels: Option<BTreeMap<String, String>>,
    /// Additional annotations.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub annotations: Option<BTreeMap<String, String>>,
}

/// The items of a list as Bitnami's image reads it.
pub fn list_items(list: &str) -> impl Iterator<Item = &str> {
    list.split([',', ';', ' ', '\n']).filter(|item| !item.is_empty())
}

/// The item at `index` (a user's `passwordIndex`) among the [`list_items`]. None if out of range.
pub fn list_item(list: &str, index: i32) -> Option<&str> {
    list_items(list).nth(index.try_into().ok()?)
}

/// An object of any content, which the API server stores unchanged.
pub(crate) fn any_object(_: &mut SchemaGenerator) -> Schema {
    json_schema!({"type": "object", "x-kubernetes-preserve-unknown-fields": true})
}

/// Conditions, with their type as the key.
pub(crate) fn conditions(generator: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "array",
        "items": generator.subschema_for::<Condition>(),
        "x-kubernetes-list-type": "map",
        "x-kubernetes-list-map-keys": ["type"]
    })
}
