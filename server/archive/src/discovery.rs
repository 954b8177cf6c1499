//! Finds the history of an archive whose manifest is missing or damaged.

use crate::catalog::Catalog;
use crate::inventory::INVENTORY;
use crate::objects::{Connection, HEARTBEAT, Objects, unless_damaged};
use crate::{ArchiveError, Result};
use zk_os::now;
use zk_protocol::ids::Zxid;

impl Connection {
    /// The histories with transactions, each with its newest objects. Works with any key.
    pub(crate) fn find_histories(&self) -> Result<Vec<(Objects, Catalog)>> {
        let mut found = Vec::new();
        let is_history = |name: &String| name.len() == 16 && u64::from_str_radix(name, 16).is_ok();
        for history in self.store.list_directories()?.into_iter().filter(is_history) {
            let objects = self.objects(history);
            let exists = |name| self.store.get(&objects.path(name)).map(|body| body.is_some());
            // An unfinished import has neither.
            if exists(INVENTORY)? || exists(HEARTBEAT)? {
                let newest = objects.list_since(now())?;
                if newest.head().is_some_and(|head| head.last > Zxid::ZERO) {
                    found.push((objects, newest));
                }
            }
        }
        Ok(found)
    }

    /// The history `own`, or else the only one, if the key fits its objects.
    pub(crate) fn discover(&self, own: Option<&str>) -> Result<Option<Objects>> {
        let (mut found, url) = (self.find_histories()?, self.store.url.clone());
        if let Some(index) = found.iter().position(|(objects, _)| Some(&*objects.history) == own) {
            found = vec![found.swap_remove(index)];
        }

        let (objects, newest) = match &found[..] {
            [] => return Ok(None),
            [only] => only,
            several => {
                let ends = several.iter().filter_map(|(objects, newest)| {
                    Some(format!("{} ends at {}", objects.history, newest.end()?))
                });
                let problem = format!(
                    "has no intact manifest, and several histories: {}; copy the right directory, \
                     with its name, to another URL",
                    Vec::from_iter(ends).join(", ")
                );
                return Err(ArchiveError::Changed { url, problem });
            }
        };

        if can_read(objects, newest)? {
            return Ok(Some(objects.clone()));
        }
        let is_plain = can_read(&Objects { key: None, ..objects.clone() }, newest)?;
        Err(objects.key_error(!is_plain))
    }
}

/// Whether the key of `objects` fits. Tries several objects, because damage of one looks like a wrong key.
fn can_read(objects: &Objects, newest: &Catalog) -> Result<bool> {
    if unless_damaged(objects.get_heartbeat())?.is_some()
        || unless_damaged(objects.get_inventory())?.is_some()
    {
        return Ok(true);
    }

    let segment =
        newest.segments.last().into_iter().map(|segment| objects.read_segment(segment).map(drop));
    let snapshots =
        newest.snapshots.iter().map(|snapshot| objects.check_snapshot(snapshot).map(drop));
    let mut results = segment.chain(snapshots);
    let decisive = results.find(|result| !matches!(result, Err(ArchiveError::Damaged { .. })));
    Ok(decisive.transpose()?.is_some())
}
