//! Lists the snapshots, segments and heartbeats at a URL.

use crate::first_layout::{Histories, find_histories};
use crate::names::{HEARTBEATS, Kind, LOGS, Object, SNAPSHOTS, Writer};
use crate::objects::{Objects, is_encrypted};
use crate::records::{RECORDS, RecordName};
use crate::store::Listed;
use crate::{ArchiveError, Result};
use std::collections::{BTreeMap, BTreeSet};
use zk_os::now;
use zk_protocol::ids::Zxid;

/// No listing takes as long.
const LISTING_MS_MAX: i64 = 600_000;

/// The objects that can be read with a key.
#[derive(Default)]
pub(crate) struct Listing {
    /// Of a writer's heartbeats, it has only the last.
    pub(crate) by_writer: BTreeMap<Writer, Vec<Object>>,
    /// The names that describe no object, or one with another key.
    pub(crate) unknown: BTreeSet<String>,
}

impl Objects {
    /// Fails if all of the archive has another key. Returns the histories in the first layout.
    pub(crate) fn check_key(&self) -> Result<Histories> {
        Ok(self.find_writers()?.1)
    }

    /// As [`Objects::check_key`]. Also fails if uploads would begin an archive that nobody has chosen
    /// to leave unencrypted.
    pub(crate) fn check_key_for_uploads(&self) -> Result<Histories> {
        let (writers, histories) = self.find_writers()?;
        if !self.may_begin && writers.is_empty() && histories.readable.is_empty() {
            return Err(ArchiveError::InvalidSettings(format!(
                "whoever reads {} could read all znodes; give the archive an encryption key, or set \
                 archive.allowUnencrypted=true (spec.backup.allowUnencrypted, --allow-unencrypted)",
                self.store.url
            )));
        }
        Ok(histories)
    }

    fn find_writers(&self) -> Result<(BTreeSet<Writer>, Histories)> {
        let histories = find_histories(self)?;
        let mut writers = BTreeSet::new();
        self.store.list(RECORDS, None, |listed| {
            writers.extend(RecordName::parse(listed).map(|name| name.writer));
        })?;
        self.store.list(SNAPSHOTS, None, |listed| {
            writers.extend(Object::parse(&listed.name, 0).map(|snapshot| snapshot.writer));
        })?;

        if histories.readable.is_empty() && !writers.iter().any(|writer| self.has_key_of(*writer)) {
            let wrong_key = writers.first().map(|writer| self.key_error(is_encrypted(*writer)));
            wrong_key.or(histories.wrong_key.clone()).map_or(Ok(()), Err)?;
        }
        Ok((writers, histories))
    }

    /// The snapshots and segments that end at `first` or later.
    pub(crate) fn list_from(&self, first: Zxid, histories: &mut Histories) -> Result<Listing> {
        let mut listing = Listing::default();
        let offset = (first > Zxid::ZERO).then(|| format!("{:016x}", first.0));
        // In the opposite order of uploads, so that a concurrent upload does not look like a gap.
        for dir in [SNAPSHOTS, LOGS] {
            self.store.list(dir, offset.as_deref(), |listed| listing.add(self, listed))?;
        }
        for history in &mut histories.readable {
            let listed = history.list(self, offset.as_deref(), &mut listing.unknown)?;
            listing.by_writer.insert(history.writer, listed);
        }
        Ok(listing)
    }

    /// All objects, while archivers may add more.
    pub(crate) fn list_all(&self, histories: &mut Histories) -> Result<Listing> {
        let mut heartbeats = BTreeMap::new();
        self.store.list(HEARTBEATS, None, |listed| {
            if let Some(next) =
                Object::parse(&listed.name, 0).filter(|next| self.has_key_of(next.writer))
            {
                heartbeats
                    .entry(next.writer)
                    .and_modify(|last| *last = next.max(*last))
                    .or_insert(next);
            }
        })?;
        let mut listing = self.list_from(Zxid::ZERO, histories)?;

        // The listing of a directory has no order: it can miss a new segment and have a newer one.
        if let Some((start, end)) = listing.recent_holes() {
            let again = self.list_from(start, &mut Histories::default())?;
            for missed in
                again.by_writer.into_values().flatten().filter(|missed| missed.last <= end)
            {
                listing.by_writer.entry(missed.writer).or_default().push(missed);
            }
        }
        for (writer, heartbeat) in heartbeats {
            listing.by_writer.entry(writer).or_default().push(heartbeat);
        }
        Ok(listing)
    }
}

impl Listing {
    fn add(&mut self, objects: &Objects, Listed { name, bytes, .. }: Listed) {
        match Object::parse(&name, bytes).filter(|object| objects.has_key_of(object.writer)) {
            Some(object) => self.by_writer.entry(object.writer).or_default().push(object),
            None => _ = self.unknown.insert(name),
        }
    }

    /// The first and the last zxid around the holes that writers have before new segments.
    fn recent_holes(&mut self) -> Option<(Zxid, Zxid)> {
        let mut holes = Vec::new();
        for objects in self.by_writer.values_mut() {
            objects.sort_unstable();
            let mut end = None;
            for object in objects.iter() {
                if let Some(end) = end
                    && end < object.after
                    && object.kind == Kind::Segment
                    && object.time.0 > now().0 - LISTING_MS_MAX
                {
                    holes.push((end, object.after));
                }
                end = end.max(Some(object.last));
            }
        }
        holes.into_iter().reduce(|all, hole| (all.0.min(hole.0), all.1.max(hole.1)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Origin;
    use crate::catalog::Catalog;
    use crate::download::tests::{KEY, connect};
    use crate::names::{Mark, Point};
    use std::fs;

    #[test]
    fn a_wrong_missing_or_needless_key_is_named() {
        for (written, read, expected) in [
            (KEY, Some("another key with at least 32 bytes"), "with another key"),
            (KEY, None, "add its encryption key"),
            (None, KEY, "is not encrypted"),
        ] {
            let dir = tempfile::tempdir().unwrap();
            connect(dir.path(), written).announce_writer(&Origin::default()).unwrap();
            assert!(connect(dir.path(), written).check_key().is_ok());
            let error = connect(dir.path(), read).check_key().err().unwrap();
            assert!(error.to_string().contains(expected), "{error}");
        }
    }

    #[test]
    fn a_directory_that_grows_during_its_listing_has_no_gap() {
        let dir = tempfile::tempdir().unwrap();
        let objects = connect(dir.path(), None);
        let writer = objects.new_writer().unwrap();
        let add = |kind, after, last| {
            let point = |zxid| Point { zxid: Zxid(zxid), mark: Mark::default() };
            let object = Object::at(kind, writer, point(last), now()).following(point(after));
            let path = dir.path().join(object.name());
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, "").unwrap();
        };
        let list = || {
            let (listing, mut catalog) =
                (objects.list_all(&mut Histories::default()), Catalog::default());
            listing.unwrap().by_writer[&writer].iter().for_each(|object| catalog.insert(*object));
            catalog
        };
        add(Kind::Snapshot, 0, 0);
        std::thread::scope(|scope| {
            let uploads =
                scope.spawn(|| (1..5_000).for_each(|last| add(Kind::Segment, last - 1, last)));
            while !uploads.is_finished() {
                assert_eq!(list().gaps(), []);
            }
        });
        assert_eq!(list().highest_zxid(), Zxid(4_999));
    }
}
