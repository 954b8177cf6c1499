//! A change of one of the source's objects.

use crate::crd::survey::{SourceObjects, SourceRef, inverse};
use serde_json::{Value, json};

/// A JSON merge patch (RFC 7386) that names the object's resourceVersion.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct SourcePatch {
    pub object: SourceRef,
    pub patch: Value,
}

impl SourcePatch {
    /// None if the object is missing, or the patch would not change it.
    pub(super) fn new(objects: &SourceObjects, object: &SourceRef, patch: &Value) -> Option<Self> {
        let live = objects.get(object).filter(|live| inverse(&live.json, patch) != *patch)?;
        let mut patch = patch.clone();
        patch["metadata"]["resourceVersion"] = json!(live.metadata.resource_version);
        Some(Self { object: object.clone(), patch })
    }
}
