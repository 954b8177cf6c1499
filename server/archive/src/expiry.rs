//! Records what a branch must have, and deletes the rest.

use crate::catalog::{DAY_MS, Retention};
use crate::credentials::SealedCredentials;
use crate::journals::lengths;
use crate::names::{HEARTBEATS, Kind, Object, Writer};
use crate::records::{Inventory, Origin, RecordName};
use crate::{Archive, ArchiveError, Result};
use std::collections::{BTreeMap, BTreeSet};
use tracing::info;
use zk_protocol::ids::WallMs;

/// Journals are kept longer than transactions, because a session starts before its writes.
const JOURNAL_MARGIN_MS: i64 = 2 * DAY_MS;

/// What the retention no longer needs.
pub(crate) struct Expiry {
    /// The oldest snapshot that stays with all later objects.
    pub(crate) base: Object,
    /// In the order of their deletion.
    pub(crate) objects: Vec<Object>,
}

impl Archive {
    /// `None` if nothing expires. That is so at a fork, because another branch may need any part of
    /// this one. An ensemble runs if it has uploaded since `recently`. The caller must have verified
    /// the newest snapshot.
    pub(crate) fn find_expired(
        &self,
        retention: Retention,
        recently: WallMs,
    ) -> Result<Option<Expiry>> {
        let (survey, own) = (&self.survey, self.branch());
        if survey.fork_beside(own).is_some() {
            return Ok(None);
        }
        let others = survey.branches.iter().filter(|other| other.tip != own.tip);
        match others.map(|other| survey.summarize(other)).max_by_key(|other| other.end.time) {
            Some(other) if other.end.time > retention.since.max(recently) => {
                let problem = format!(
                    "has an abandoned branch whose ensemble still uploads ({other}); stop that ensemble, or give it another URL"
                );
                return Err(ArchiveError::Changed { url: survey.url(), problem });
            }
            Some(other) if other.end.time > retention.since => return Ok(None),
            _ => {}
        }
        let verified = self.catalog.snapshots.last();
        let Some(base) = verified.and_then(|verified| self.catalog.base(verified, retention))
        else {
            return Ok(None);
        };

        let mut damage = Vec::new();
        let backups = self.objects().read_backups(&survey.histories, &mut damage)?;
        // A record that can't be read may name any snapshot.
        damage.pop().map_or(Ok(()), Err)?;
        let named = BTreeSet::from_iter(backups.iter().map(|stored| stored.record.at.zxid));

        let all = survey.runs.iter().enumerate();
        let abandoned = all.flat_map(|(index, run)| {
            run.objects.iter().filter(move |object| !own.contains(index, object))
        });
        let is_named = |object: &Object| object.is_snapshot() && named.contains(&object.last);
        let mut objects = Vec::from_iter(
            abandoned.filter(|object| object.kind != Kind::Heartbeat && !is_named(object)).copied(),
        );
        objects.sort_by_key(|object| !object.is_snapshot());
        objects.extend(self.catalog.expired(&base, &named));
        Ok((!objects.is_empty()).then_some(Expiry { base, objects }))
    }

    /// Uploads an inventory of what stays, unless the writer's last one says the same. Then deletes
    /// what has expired.
    pub(crate) fn record_and_expire(
        &mut self,
        writer: Writer,
        origin: &Origin,
        expiry: Option<&Expiry>,
    ) -> Result<()> {
        if let Some(Expiry { base, objects }) = expiry {
            objects.iter().for_each(|object| self.catalog.remove(object));
            self.catalog.expired_before = self.catalog.expired_before.max(base.last);
        }
        let since = expiry.map_or(WallMs(0), |expiry| expiry.base.time);

        let pieces = self.list_journals()?;
        let recent =
            pieces.iter().filter(|piece| piece.listed.uploaded.0 >= since.0 - JOURNAL_MARGIN_MS);
        let kept = BTreeSet::from_iter(recent.map(|piece| piece.journal.clone()));
        let (kept_pieces, expired_pieces): (Vec<_>, Vec<_>) =
            pieces.into_iter().partition(|piece| kept.contains(&piece.journal));

        let inventory = self.inventory_of(origin, lengths(kept_pieces.iter()));
        let (survey, objects) = (&self.survey, self.objects());
        if survey.inventories.get(&writer).is_none_or(|(_, last)| *last != inventory) {
            objects.put_record(writer, &inventory, survey.last_record_time())?;
        }
        let Some(expiry) = expiry else {
            return Ok(());
        };

        // One call deletes concurrently, in any order.
        for group in expiry.objects.chunk_by(|a, b| a.kind == b.kind) {
            objects.store.delete(group.iter().map(Object::name))?;
        }
        info!(objects = expiry.objects.len(), "deleted expired objects from the archive");
        objects.store.delete(expired_pieces.into_iter().map(|piece| piece.listed.name))?;
        self.delete_small_objects(writer, expiry)
    }

    fn inventory_of(&self, origin: &Origin, journal_bytes: BTreeMap<String, u64>) -> Inventory {
        let catalog = &self.catalog;
        let (missing, damaged): (Vec<&Object>, Vec<_>) =
            catalog.damaged.iter().partition(|object| self.missing.contains(object));
        let snapshots = catalog.snapshots.iter().chain(missing.iter().copied());
        Inventory {
            origin: Some(origin.clone()),
            snapshots: snapshots.map(Object::name).collect(),
            lost: missing.into_iter().map(Object::name).collect(),
            damaged: damaged.into_iter().map(Object::name).collect(),
            journal_bytes,
            expired_before: catalog.expired_before,
        }
    }

    /// Deletes the heartbeats and records from before the base, except those that still count.
    fn delete_small_objects(
        &self,
        own: Writer,
        Expiry { base, objects: expired }: &Expiry,
    ) -> Result<()> {
        let (survey, objects) = (&self.survey, self.objects());
        let mut names = Vec::new();
        objects.store.list(HEARTBEATS, None, |listed| {
            let heartbeat = Object::parse(&listed.name, 0);
            if heartbeat.is_some_and(|old| old.time < base.time && objects.has_key_of(old.writer)) {
                names.push(listed.name);
            }
        })?;
        objects.store.delete(names.into_iter())?;

        let expired = BTreeSet::from_iter(expired);
        let has_data = |writer| {
            let mut listed =
                survey.run_of(writer).into_iter().flat_map(|run| &survey.runs[run].objects);
            listed.any(|object| match object.kind {
                Kind::Heartbeat => object.time >= base.time,
                _ => !expired.contains(object),
            })
        };
        // The newest of each kind counts: of a writer's own records, for as long as it has objects.
        let owner = |name: &RecordName| {
            (name.is::<Inventory>() || name.is::<SealedCredentials>()).then_some(name.writer)
        };
        let key = |name: &RecordName| (name.kind.clone(), owner(name));
        let newest = BTreeMap::from_iter(survey.records.iter().map(|name| (key(name), name.time)));
        let counts = |name: &RecordName| {
            newest.get(&key(name)) == Some(&name.time)
                && owner(name).is_none_or(|writer| writer == own || has_data(writer))
        };
        let old = survey.records.iter().filter(|name| name.time < base.time && !counts(name));
        objects.store.delete(old.map(|name| name.listed.name.clone()))?;

        let mut ended = survey.histories.iter().filter(|history| !has_data(history.writer));
        ended.try_for_each(|history| history.delete_rest(objects))
    }
}
