//! Finds all damage of an archive.

use crate::catalog::{Object, total_bytes};
use crate::inventory::INVENTORY;
use crate::objects::{HEARTBEAT, MANIFEST, unless_damaged};
use crate::{Archive, ArchiveError, Result};
use zk_admin_api::history::JournalEntry;
use zk_protocol::ids::Zxid;

/// What a verification reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// The newest snapshot and the log after it.
    Newest,
    /// The newest snapshot and all segments after this transaction.
    After(Zxid),
    /// All objects that are not marked as damaged.
    All,
}

impl Archive {
    fn lost(&self, name: &str, problem: &'static str) -> ArchiveError {
        ArchiveError::Lost { name: self.objects.path(name), problem }
    }

    /// The damage that shows without downloads, except gaps. Unless the scope is [`Scope::All`], only
    /// the damage that concerns every restore.
    #[must_use]
    pub fn listed_damage(&self, scope: Scope) -> Vec<ArchiveError> {
        let mut all = Vec::new();
        if !self.has_manifest {
            let problem = "is missing or damaged; the archive can be read without it";
            all.push(ArchiveError::Lost { name: MANIFEST.into(), problem });
        }
        if self.catalog.heartbeat.is_none() {
            let problem = "is missing or damaged, so a loss of the last segments would not show";
            all.push(self.lost(HEARTBEAT, problem));
        }
        if scope != Scope::All {
            return all;
        }
        if self.inventory.is_none() {
            let problem = "is missing or damaged, so a loss of snapshots would not show";
            all.push(self.lost(INVENTORY, problem));
        }
        for object in &self.catalog.damaged {
            let problem = match self.missing.contains(object) {
                true => "was deleted before its expiry; check the bucket's lifecycle rules",
                false => "is damaged, as an earlier verification has found",
            };
            all.push(self.lost(&object.name(), problem));
        }
        all
    }

    /// A warning for each object among the snapshots and logs whose name this release can't read.
    pub fn unknown_objects(&self) -> impl Iterator<Item = String> {
        let problem = "has an unknown name, so it is not verified, restored or deleted";
        self.catalog
            .unknown
            .iter()
            .map(|name| self.lost(&name.escape_debug().to_string(), problem).to_string())
    }

    /// Downloads and decodes objects without building a tree, and returns the error of each bad one.
    /// Damaged objects then count as missing in the catalog. Ends early only if the storage stops
    /// answering. `progress` gets the bytes that are done, and their total.
    #[must_use]
    pub fn verify(
        &mut self,
        scope: Scope,
        progress: &mut dyn FnMut(u64, u64),
    ) -> Vec<ArchiveError> {
        let mut errors = Vec::new();
        let mut result = self.verify_history(scope, progress, &mut errors);
        if scope == Scope::All {
            result = result.and_then(|()| self.verify_journals(&mut errors));
            result = result.and_then(|()| self.backups(|error| errors.push(error)).map(drop));
        }
        errors.extend(result.err());
        if self.catalog.snapshots.is_empty() {
            errors.push(self.lost("snapshots", "has no intact snapshot"));
        }
        errors
    }

    /// Checks the snapshots and segments in `scope`, and adds the error of each bad one to
    /// `errors`. Fails only if the inventory can't be downloaded either.
    fn verify_history(
        &mut self,
        scope: Scope,
        progress: &mut dyn FnMut(u64, u64),
        errors: &mut Vec<ArchiveError>,
    ) -> Result<()> {
        let Archive { objects, catalog, .. } = self;
        let snapshots: Vec<Object> = match scope {
            Scope::All => catalog.snapshots.iter().copied().collect(),
            _ => catalog.snapshots.last().into_iter().copied().collect(),
        };
        let segments = catalog.segments.iter().copied();
        let segments: Vec<Object> = match scope {
            Scope::Newest => snapshots
                .iter()
                .flat_map(|snapshot| catalog.chain(snapshot.last))
                .copied()
                .collect(),
            Scope::After(zxid) => segments.filter(|segment| segment.last > zxid).collect(),
            Scope::All => segments.collect(),
        };

        let (mut done, total) = (0_u64, total_bytes(snapshots.iter().chain(&segments)));
        let snapshots =
            snapshots.iter().map(|snapshot| (snapshot, objects.check_snapshot(snapshot).map(drop)));
        let segments = objects.prefetch(segments.iter()).map(|(segment, transactions)| {
            let damaged = |error| ArchiveError::damaged(&objects.path(&segment.name()), error);
            let decoded = transactions.and_then(|all| {
                all.iter()
                    .try_for_each(|transaction| transaction.decode().map(drop))
                    .map_err(damaged)
            });
            (segment, decoded)
        });

        for (object, result) in snapshots.chain(segments) {
            match result {
                Ok(()) => {}
                Err(error @ ArchiveError::Damaged { .. }) => {
                    catalog.mark_damaged(*object);
                    errors.push(error);
                }
                // An archiver may have deleted the object since the listing, because it has expired.
                Err(error) => match unless_damaged(objects.get_inventory())? {
                    Some(current) if current.has_expired(object) => {
                        catalog.snapshots.retain(|snapshot| !current.has_expired(snapshot));
                    }
                    _ => errors.push(error.naming(&objects.path(&object.name()))),
                },
            }
            done = done.saturating_add(object.bytes);
            progress(done, total);
        }
        Ok(())
    }

    /// Adds an error to `errors` for each session journal that was deleted, truncated or damaged.
    fn verify_journals(&self, errors: &mut Vec<ArchiveError>) -> Result<()> {
        let listed = self.objects.list_journals()?;
        let current = unless_damaged(self.objects.get_inventory())?.unwrap_or_default();
        for (name, expected) in self.inventory.iter().flat_map(|inventory| &inventory.journals) {
            if current.journals.contains_key(name)
                && listed.get(name).is_none_or(|journal| journal.bytes < expected.bytes)
            {
                let problem = "was deleted or truncated, so `history` can't name some clients";
                errors.push(self.lost(name, problem));
            }
        }

        for name in listed.keys() {
            let content = match self.objects.get_small(name) {
                Err(error @ ArchiveError::Damaged { .. }) => {
                    errors.push(error);
                    continue;
                }
                content => content?.unwrap_or_default(),
            };
            // The member may have been writing the last line.
            let mut lines = content.rsplit(|byte| *byte == b'\n').skip(1);
            if lines.any(|line| serde_json::from_slice::<JournalEntry>(line).is_err()) {
                errors.push(ArchiveError::damaged(&self.objects.path(name), "a line is invalid"));
            }
        }
        Ok(())
    }
}
