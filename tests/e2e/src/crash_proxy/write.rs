//! Recognises repeated writes by their content.

use http::{Method, Uri};
use serde_json::Value;

/// Fields that differ when an operator repeats a write.
const VARIABLE_FIELDS: [&str; 5] =
    ["resourceVersion", "lastTransitionTime", "eventTime", "zxid", "managedFields"];

/// A write to the API server.
#[derive(Debug)]
pub(super) struct Write {
    /// The method and the object, for people.
    pub(super) name: String,
    /// The name and the body, without times, versions and generated passwords.
    pub(super) content: String,
    deleted_pod: Option<String>,
}

impl Write {
    /// Returns None for reads, dry runs, and renewals of the Lease, which do not belong to any change.
    pub(super) fn from_request(method: &Method, uri: &Uri, body: &[u8]) -> Option<Self> {
        let path = uri.path();
        let is_dry_run = uri.query().is_some_and(|query| query.contains("dryRun=All"));
        if method == Method::GET || is_dry_run || path.contains("/leases") {
            return None;
        }
        let (_, object) = path.split_once("/namespaces/")?;
        let object = object.split_once('/').map_or(object, |(_, object)| object);
        let mut body: Value = serde_json::from_slice(body).unwrap_or_default();
        if object.starts_with("events") {
            // An Event's name contains the time.
            body["metadata"] = Value::Null;
        }
        if object.starts_with("secrets") {
            for generated in ["data", "stringData"] {
                body[generated] = Value::Null;
            }
            // One annotation is a hash of the generated data.
            body["metadata"]["annotations"] = Value::Null;
        }
        remove_variable_parts(&mut body);
        let name = format!("{method} {object}");
        let deleted_pod =
            if method == Method::DELETE { object.strip_prefix("pods/") } else { None };
        Some(Self {
            content: format!("{name} {body}"),
            deleted_pod: deleted_pod.map(str::to_owned),
            name,
        })
    }

    /// The pod that the write deletes.
    pub(super) fn deleted_pod(&self) -> Option<&str> {
        self.deleted_pod.as_deref()
    }
}

fn remove_variable_parts(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.retain(|name, _| !VARIABLE_FIELDS.contains(&name.as_str()));
            fields.values_mut().for_each(remove_variable_parts);
        }
        Value::Array(items) => items.iter_mut().for_each(remove_variable_parts),
        Value::String(text) if text.split(' ').any(is_timestamp) => {
            let words: Vec<&str> = text.split(' ').filter(|word| !is_timestamp(word)).collect();
            *text = words.join(" ");
        }
        _ => {}
    }
}

/// Whether a word looks like `2026-01-31T12:00:00Z`.
fn is_timestamp(word: &str) -> bool {
    let bytes = word.as_bytes();
    bytes.len() > 10
        && bytes.ends_with(b"Z")
        && bytes[10] == b'T'
        && bytes[..4].iter().all(u8::is_ascii_digit)
}
