//! The list of the snapshots and session journals that an archive must have. An expiry removes
//! objects from the list before it deletes them, so any other deletion is a loss. Segments need no
//! list, because each names its predecessor.

use crate::catalog::Object;
use crate::origin::Origin;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use zk_protocol::ids::WallMs;

pub(crate) const INVENTORY: &str = "inventory.json";

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Inventory {
    /// Format 1 has none. The next verification adds it.
    pub(crate) origin: Option<Origin>,
    snapshots: Vec<String>,
    /// The snapshots whose loss an archiver has reported.
    pub(crate) lost: BTreeSet<String>,
    pub(crate) journals: BTreeMap<String, Journal>,
}

/// A session journal. It only grows.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Journal {
    pub(crate) bytes: u64,
    pub(crate) uploaded: WallMs,
}

impl Inventory {
    pub(crate) fn of<'a>(origin: Origin, objects: impl IntoIterator<Item = &'a Object>) -> Self {
        let snapshots = objects.into_iter().filter(|object| object.is_snapshot());
        Inventory {
            origin: Some(origin),
            snapshots: snapshots.map(Object::name).collect(),
            ..Inventory::default()
        }
    }

    /// The snapshots that must exist. The inventory has no sizes, so `bytes` is 0.
    pub(crate) fn snapshots(&self) -> impl Iterator<Item = Object> {
        self.snapshots.iter().filter_map(|name| Object::parse(name, 0))
    }

    /// Whether `object` is older than the oldest snapshot of the inventory, and so may be deleted.
    pub(crate) fn has_expired(&self, object: &Object) -> bool {
        self.snapshots().min().is_some_and(|base| object.precedes(&base))
    }
}
