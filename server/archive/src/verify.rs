//! Finds all damage of a branch.

use crate::catalog::total_bytes;
use crate::names::{Layout, Object};
use crate::records::{Inventory, RECORDS};
use crate::{Archive, ArchiveError, Result};
use std::sync::Arc;
use zk_protocol::ids::Zxid;
use zk_storage::timeline::Transaction;

/// What a verification reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// The newest snapshot and the log after it.
    Newest,
    /// All objects that are not marked as damaged.
    All,
}

impl Archive {
    /// The damage that shows without downloads, except gaps. Unless the scope is [`Scope::All`], only
    /// the damage that concerns every restore.
    #[must_use]
    pub fn listed_damage(&self, scope: Scope) -> Vec<ArchiveError> {
        let mut all = self.survey.damage.clone();
        if scope != Scope::All {
            return all;
        }
        let tip = &self.survey.runs[self.branch().tip];
        if self.inventory.origin.is_none()
            && tip.objects.iter().all(|own| own.layout == Layout::Current)
        {
            let problem = "have no intact inventory, so a loss of snapshots would not show";
            all.push(ArchiveError::Lost { name: RECORDS.to_owned(), problem });
        }
        // The transactions of a damaged segment may have been uploaded again.
        let gaps = self.catalog.gaps();
        let matters = |object: &&Object| {
            object.is_snapshot()
                || gaps.iter().any(|gap| gap.from.zxid < object.last && object.after < gap.to.zxid)
        };
        for object in self.catalog.damaged.iter().filter(matters) {
            let problem = match self.missing.contains(object) {
                true => "was deleted before its expiry; check the bucket's lifecycle rules",
                false => "is damaged, as an earlier verification has found",
            };
            all.push(ArchiveError::Lost { name: object.name(), problem });
        }
        all
    }

    /// A warning for each object among the snapshots and logs whose name this release can't read.
    pub fn unknown_objects(&self) -> impl Iterator<Item = String> {
        let problem = "has an unknown name or key, so it is not verified, restored or deleted";
        let names = self.survey.unknown.iter().map(|name| name.escape_debug().to_string());
        names.map(|name| ArchiveError::Lost { name, problem }.to_string())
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
        let catalog = &self.catalog;
        let objects = match (scope, catalog.snapshots.last()) {
            (Scope::All, _) => catalog.objects().copied().collect(),
            (_, Some(newest)) => {
                [newest].into_iter().chain(catalog.chain(newest.last)).copied().collect()
            }
            (_, None) => Vec::new(),
        };
        let mut errors = Vec::new();
        let mut result = self.check(&objects, progress, &mut errors);
        if scope == Scope::All {
            result = result.and_then(|()| self.verify_journals(&mut errors));
            result = result.and_then(|()| self.backups(&mut errors).map(drop));
        }
        errors.extend(result.err());
        if self.catalog.snapshots.is_empty() {
            let name = "snapshots".to_owned();
            errors.push(ArchiveError::Lost { name, problem: "has no intact snapshot" });
        }
        errors
    }

    /// Checks snapshots and segments, and adds the error of each bad one to `errors`. Fails only if
    /// the records can't be listed either.
    pub(crate) fn check(
        &mut self,
        checked: &[Object],
        progress: &mut dyn FnMut(u64, u64),
        errors: &mut Vec<ArchiveError>,
    ) -> Result<()> {
        let survey = Arc::clone(&self.survey);
        let objects = &survey.objects;
        let decode = |segment: &Object, transactions: Vec<Transaction>| {
            let decoded = transactions.iter().try_for_each(|next| next.decode().map(drop));
            decoded.map_err(|error| ArchiveError::damaged(&segment.name(), error))
        };
        let check_one = |object: &Object| match object.is_snapshot() {
            true => objects.check_snapshot(object).map(drop),
            false => decode(object, objects.read_segment(object)?),
        };
        let of_kind = |is_snapshot| {
            checked.iter().copied().filter(move |one| one.is_snapshot() == is_snapshot)
        };
        let snapshots = of_kind(true).map(|snapshot| (snapshot, check_one(&snapshot)));
        let segments = objects
            .read_segments(of_kind(false))
            .map(|(segment, read)| (segment, read.and_then(|all| decode(&segment, all))));

        let (mut done, total) = (0_u64, total_bytes(checked.iter()));
        let mut expired_before = Zxid::ZERO;
        for (object, result) in snapshots.chain(segments) {
            // One bad download says nothing about the object.
            match result.or_else(|_| check_one(&object)) {
                Ok(()) => {}
                Err(error @ ArchiveError::Damaged { .. }) => {
                    self.catalog.mark_damaged(object);
                    errors.push(error);
                }
                Err(error) => {
                    // An archiver may have deleted the object since the listing.
                    if object.last >= expired_before {
                        expired_before = self.expired_since_listing()?.unwrap_or_default();
                    }
                    if error.is_not_found() && object.last <= expired_before {
                        self.catalog.remove(&object);
                        self.catalog.expired_before =
                            self.catalog.expired_before.max(expired_before);
                    } else {
                        errors.push(error);
                    }
                }
            }
            done = done.saturating_add(object.bytes);
            progress(done, total);
        }
        Ok(())
    }

    /// The highest `expired_before` of the inventories that were written since the listing.
    fn expired_since_listing(&self) -> Result<Option<Zxid>> {
        let names = self.objects().list_records(RECORDS)?;
        let newer = names.iter().filter(|name| name.time > self.survey.last_record_time());
        let inventories = self.objects().read_records::<Inventory>(newer, &mut Vec::new())?;
        Ok(inventories.iter().map(|(_, inventory)| inventory.expired_before).max())
    }

    /// Whether an archiver may have deleted expired objects since the listing.
    pub(crate) fn has_expiry_begun(&self) -> Result<bool> {
        Ok(self.expired_since_listing()? > Some(self.catalog.expired_before))
    }
}
