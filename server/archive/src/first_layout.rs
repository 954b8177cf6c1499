//! Reads what formats 1 and 2 have archived. Each had one directory for an ensemble's history, which
//! counts as the run of one writer, and replaced three small objects. Nothing writes this layout.

use crate::download::checksum;
use crate::names::{Kind, LOGS, Layout, Mark, Object, Point, SNAPSHOTS, Writer};
use crate::objects::Objects;
use crate::records::{Inventory, parse_json};
use crate::store::Listed;
use crate::{ArchiveError, Result};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use sha2::Digest;
use std::collections::BTreeSet;
use zk_protocol::ids::{WallMs, Zxid};

const MANIFEST: &str = "manifest.json";
const HEARTBEAT: &str = "heartbeat.json";
const INVENTORY: &str = "inventory.json";
/// An empty object with this suffix marks the object without it as damaged.
const DAMAGED_SUFFIX: &str = ".damaged";

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Manifest {
    history: String,
    key_check: Option<String>,
    /// The last rebuild.
    takeover: Option<Takeover>,
}

#[derive(Deserialize)]
struct Takeover {
    start: Zxid,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Heartbeat {
    zxid: i64,
    time_ms: i64,
}

/// A directory with a history.
pub(crate) struct History {
    pub(crate) writer: Writer,
    heartbeat: Option<Heartbeat>,
    /// With full names.
    pub(crate) inventory: Inventory,
    rebuilt_at: Option<Zxid>,
}

/// The histories at a URL.
#[derive(Default)]
pub(crate) struct Histories {
    pub(crate) readable: Vec<History>,
    /// The error for a history with another key.
    pub(crate) wrong_key: Option<ArchiveError>,
    pub(crate) damage: Vec<ArchiveError>,
}

/// `None` if the object is missing, or is added to `damage`.
fn read_json<T: DeserializeOwned>(
    objects: &Objects,
    name: &str,
    damage: &mut Vec<ArchiveError>,
) -> Result<Option<T>> {
    let text = objects.get_unlisted(name);
    match text.and_then(|text| text.map(|text| parse_json(name, &text)).transpose()) {
        Err(error @ ArchiveError::Damaged { .. }) => {
            damage.push(error);
            Ok(None)
        }
        read => read,
    }
}

/// The history that the manifest names, or else all.
pub(crate) fn find_histories(objects: &Objects) -> Result<Histories> {
    let mut found = Histories::default();
    let dirs = objects.store.list_directories()?;
    let mut writers = Vec::from_iter(dirs.iter().filter_map(|dir| Writer::parse(dir)));
    if writers.is_empty() {
        return Ok(found);
    }
    let plain = objects.without_key();
    let manifest = read_json::<Manifest>(&plain, MANIFEST, &mut found.damage)?
        .filter(|manifest| dirs.contains(&manifest.history));
    writers.retain(|dir| manifest.as_ref().is_none_or(|named| named.history == dir.to_string()));

    for writer in writers {
        let (mut damage, name) = (Vec::new(), |file| format!("{writer}/{file}"));
        let heartbeat: Option<Heartbeat> = read_json(objects, &name(HEARTBEAT), &mut damage)?;
        let inventory: Option<Inventory> = read_json(objects, &name(INVENTORY), &mut damage)?;
        let hash = checksum(objects.hasher().chain_update(writer.to_string()));
        let key_check = objects.key.as_ref().map(|_| format!("{hash:016x}"));

        let is_named = manifest.as_ref().is_some_and(|manifest| manifest.key_check == key_check);
        if is_named || heartbeat.is_some() || inventory.is_some() {
            let mut inventory = inventory.unwrap_or_default();
            for names in [&mut inventory.snapshots, &mut inventory.lost] {
                *names = names.iter().map(|file| format!("{writer}/{file}")).collect();
            }
            let rebuilt_at =
                manifest.as_ref().and_then(|named| Some(named.takeover.as_ref()?.start));
            found.readable.push(History { writer, heartbeat, inventory, rebuilt_at });
            found.damage.extend(damage);
        } else if !damage.is_empty() {
            // An unfinished import has neither object.
            let in_plain = read_json::<Inventory>(&plain, &name(INVENTORY), &mut damage)?;
            found.wrong_key = Some(objects.key_error(in_plain.is_none()));
        }
    }
    Ok(found)
}

impl History {
    pub(crate) fn dir(&self, name: &str) -> String {
        format!("{}/{name}", self.writer)
    }

    /// Its objects from the name `offset` on. Adds marks of damage to the inventory, and other names to
    /// `unknown`.
    pub(crate) fn list(
        &mut self,
        objects: &Objects,
        offset: Option<&str>,
        unknown: &mut BTreeSet<String>,
    ) -> Result<Vec<Object>> {
        let mut listed = Vec::new();
        for dir in [SNAPSHOTS, LOGS].map(|dir| self.dir(dir)) {
            objects.store.list(&dir, offset, |Listed { name, bytes, .. }| {
                match (Object::parse(&name, bytes), name.strip_suffix(DAMAGED_SUFFIX)) {
                    (Some(object), _) => listed.push(object),
                    (_, Some(marked)) => _ = self.inventory.damaged.insert(marked.to_owned()),
                    _ => _ = unknown.insert(name),
                }
            })?;
        }

        let ends = listed.iter().map(|object| object.last);
        let before_rebuild = ends.filter(|end| Some(*end) < self.rebuilt_at).max();
        for first in listed.iter_mut().filter(|object| Some(object.last) == self.rebuilt_at) {
            first.after = before_rebuild.unwrap_or(first.after);
        }
        listed.extend(self.heartbeat.as_ref().map(|heartbeat| {
            let at = Point { zxid: Zxid(heartbeat.zxid), mark: Mark::default() };
            let object = Object::at(Kind::Heartbeat, self.writer, at, WallMs(heartbeat.time_ms));
            Object { layout: Layout::First, ..object }
        }));
        Ok(listed)
    }

    /// Whether its own release has let this snapshot expire.
    pub(crate) fn has_expired(&self, snapshot: &Object) -> bool {
        let listed = &self.inventory.snapshots;
        snapshot.writer == self.writer && !listed.is_empty() && !listed.contains(&snapshot.name())
    }

    /// Its named backups, each with the name of its object.
    pub(crate) fn read_backups<T: DeserializeOwned>(
        &self,
        objects: &Objects,
        damage: &mut Vec<ArchiveError>,
    ) -> Result<Vec<(String, T)>> {
        let listed = objects.store.list_all(&self.dir("backups"))?;
        let mut backups = Vec::new();
        for ((), Listed { name, .. }, text) in
            objects.read_all(listed.into_iter().map(|one| ((), one)))
        {
            match text.and_then(|text| parse_json(&name, &text)) {
                Ok(record) => backups.push((name, record)),
                Err(error @ ArchiveError::Damaged { .. }) => damage.push(error),
                Err(error) => return Err(error),
            }
        }
        Ok(backups)
    }

    /// Deletes what remains once all its snapshots and segments have expired.
    pub(crate) fn delete_rest(&self, objects: &Objects) -> Result<()> {
        for dir in [SNAPSHOTS, LOGS, "sessions", "backups"] {
            let listed = objects.store.list_all(&self.dir(dir))?;
            objects.store.delete(listed.into_iter().map(|listed| listed.name))?;
        }
        let rest = [MANIFEST.to_owned(), self.dir(HEARTBEAT), self.dir(INVENTORY)];
        objects.store.delete(rest.into_iter())
    }
}
