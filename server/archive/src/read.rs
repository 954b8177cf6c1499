//! Reads an archive.

use crate::catalog::{Catalog, Object, total_bytes};
use crate::inventory::Inventory;
use crate::objects::{Connection, Objects, unless_damaged};
use crate::{ArchiveError, Location, Origin, Result};
use bytes::Bytes;
use std::collections::{BTreeSet, VecDeque};
use std::fmt::Display;
use std::io::Read;
use std::iter;
use zk_config::JOURNAL_RENEWAL_INTERVAL;
use zk_os::now;
use zk_protocol::ids::{WallMs, Zxid};
use zk_protocol::moment::Range;
use zk_storage::follows;
use zk_storage::log::format::{FILE_HEADER_LEN, Parsed, check_file_header, parse_record};
use zk_storage::snapshot::scan_parts;
use zk_storage::timeline::{HistoryError, Snapshot, Source, Transaction, Transactions};
use zk_tree::{SECRET_NODE, SnapshotPart};

/// Limits for segments that are downloaded ahead of the reader.
const PREFETCH_SEGMENTS_MAX: usize = 32;
const PREFETCH_BYTES_MAX: u64 = 12 << 20;

/// The key of session passwords and the time of its last change, if the tree has one.
pub type Secret = Option<(Bytes, WallMs)>;

/// An archive as it was when it was opened.
pub struct Archive {
    pub(crate) objects: Objects,
    pub(crate) catalog: Catalog,
    pub(crate) has_manifest: bool,
    /// As it was before the listing.
    pub(crate) inventory: Option<Inventory>,
    /// The snapshots of the inventory that do not exist. The catalog has them as damaged.
    pub(crate) missing: BTreeSet<Object>,
}

impl Archive {
    /// Checks the key, and lists the objects. Needs no intact manifest.
    ///
    /// # Errors
    /// [`ArchiveError`], also if there is no archive.
    pub fn open(location: &Location) -> Result<Self> {
        let connection = Connection::new(location, None)?;
        let not_found = || ArchiveError::NotFound(location.url.clone());
        let named =
            connection.open().and_then(|objects| Self::list(objects.ok_or_else(not_found)?));

        // A damaged manifest can be valid JSON that names another history or key.
        let discovered = match &named {
            Ok(archive) if archive.catalog.end().is_none() => connection.discover(None)?,
            Err(ArchiveError::NotFound(_) | ArchiveError::Damaged { .. }) => {
                connection.discover(None)?
            }
            Err(ArchiveError::WrongKey { .. }) => connection.discover(None).unwrap_or_default(),
            _ => None,
        };
        match discovered {
            Some(objects) => Ok(Archive { has_manifest: false, ..Self::list(objects)? }),
            None => named,
        }
    }

    /// Whether there is an archive with transactions.
    pub fn is_used(location: &Location) -> Result<bool> {
        let connection = Connection::new(location, None)?;
        match connection.open()? {
            Some(objects) => Ok(objects.list_since(now())?.highest_zxid() > Zxid::ZERO),
            None => Ok(!connection.find_histories()?.is_empty()),
        }
    }

    /// Lists the objects of a history. A snapshot that the inventory names and the storage lacks
    /// counts as damaged.
    pub(crate) fn list(objects: Objects) -> Result<Self> {
        let inventory = unless_damaged(objects.get_inventory())?;
        let mut catalog = objects.list_all()?;

        let mut missing = BTreeSet::from_iter(inventory.iter().flat_map(Inventory::snapshots));
        for listed in catalog.snapshots.iter().chain(&catalog.damaged) {
            missing.remove(&Object { bytes: 0, ..*listed });
        }
        // An archiver may have deleted expired ones during the listing.
        if !missing.is_empty()
            && let Some(current) = unless_damaged(objects.get_inventory())?
        {
            missing.retain(|snapshot| !current.has_expired(snapshot));
        }
        catalog.damaged.extend(&missing);
        Ok(Archive { objects, catalog, has_manifest: true, inventory, missing })
    }

    /// The ensemble that has written it. `None` if no intact inventory names it.
    #[must_use]
    pub fn origin(&self) -> Option<&Origin> {
        self.inventory.as_ref()?.origin.as_ref()
    }

    /// Why it may be another archive than its URL suggests.
    #[must_use]
    pub fn doubt_about_origin(&self) -> Option<String> {
        match &self.inventory {
            Some(inventory) => inventory.origin.as_ref()?.doubt_about(&self.objects.store.url),
            None => Some(
                "the archive's ensemble is unknown, because its inventory.json is missing or damaged"
                    .to_owned(),
            ),
        }
    }

    /// Its objects.
    #[must_use]
    pub fn catalog(&self) -> &Catalog {
        &self.catalog
    }

    /// The session journals that can name the authors of the transactions between two times, with
    /// their names. Each is downloaded when the iterator reaches it.
    ///
    /// # Errors
    /// [`ArchiveError::Storage`].
    pub fn read_sessions(
        &self,
        since: WallMs,
        until: WallMs,
    ) -> Result<impl ExactSizeIterator<Item = Result<(String, Vec<u8>)>>> {
        const CLOCK_MARGIN_MS: i64 = 3_600_000;
        let entry_age_max_ms = JOURNAL_RENEWAL_INTERVAL.as_millis() as i64 + CLOCK_MARGIN_MS;
        let mut journals = self.objects.list_journals()?;
        journals.retain(|name, journal| {
            // The name is `sessions/START-SERVER.jsonl`.
            let start = name.split(['/', '-']).nth(1).and_then(|millis| millis.parse().ok());
            start <= Some(until.0.saturating_add(CLOCK_MARGIN_MS))
                && journal.uploaded.0 >= since.0.saturating_sub(entry_age_max_ms)
        });
        let names = journals.into_keys();
        Ok(names.map(|name| {
            let lines = unless_damaged(self.objects.get_small(&name))?;
            Ok((name, lines.unwrap_or_default()))
        }))
    }
}

impl Objects {
    /// Downloads a snapshot and checks its structure and checksums. Returns the tree's digest, if
    /// the snapshot has one for its zxid, and the tree's secret.
    pub(crate) fn check_snapshot(&self, snapshot: &Object) -> Result<(Option<i64>, Secret)> {
        let mut download = self.get(snapshot)?;
        let mut secret = None;
        let checked = scan_parts(&mut download, snapshot.last, &mut |part| {
            if let SnapshotPart::Node { path, data, stat, .. } = part
                && path == SECRET_NODE.as_bytes()
            {
                secret = data.map(|data| (Bytes::copy_from_slice(data), stat.mtime));
            }
        });
        let digest = checked.map_err(|problem| download.error(&problem.to_string()))?.digest;
        let digest = digest.and_then(|(zxid, digest)| (zxid == snapshot.last).then_some(digest));
        Ok((digest, secret))
    }

    /// Downloads a segment and returns its transactions. The segment counts as damaged unless they
    /// cover the range in its name without a gap.
    pub(crate) fn read_segment(&self, segment: &Object) -> Result<Vec<Transaction>> {
        let file: Bytes = self.get(segment)?.into_vec()?.into();
        let damaged =
            |problem: &dyn Display| ArchiveError::damaged(&self.path(&segment.name()), problem);
        check_file_header(&file).map_err(|problem| damaged(&problem))?;

        let mut rest = &file[FILE_HEADER_LEN..];
        let mut last = segment.after;
        let mut transactions = Vec::new();
        loop {
            match parse_record(rest) {
                Parsed::Record { zxid, payload, len, .. } if follows(last, zxid) => {
                    let transaction = Transaction::new(file.slice_ref(payload));
                    transactions.push(transaction.map_err(|error| damaged(&error))?);
                    (rest, last) = (&rest[len..], zxid);
                }
                Parsed::End if last == segment.last => return Ok(transactions),
                Parsed::Bad(problem) => return Err(damaged(&problem)),
                _ => return Err(damaged(&format!("transactions are missing after {last}"))),
            }
        }
    }

    /// Reads segments concurrently, and returns them in order.
    pub(crate) fn prefetch<'a>(
        &self,
        mut segments: impl Iterator<Item = &'a Object>,
    ) -> impl Iterator<Item = (&'a Object, Result<Vec<Transaction>>)> {
        let runtime = self.store.runtime;
        let mut started: VecDeque<(&Object, _)> = VecDeque::new();
        iter::from_fn(move || {
            while started.len() < PREFETCH_SEGMENTS_MAX
                && total_bytes(started.iter().map(|(segment, _)| *segment)) < PREFETCH_BYTES_MAX
                && let Some(segment) = segments.next()
            {
                let (objects, owned) = (self.clone(), *segment);
                started.push_back((
                    segment,
                    runtime.spawn_blocking(move || objects.read_segment(&owned)),
                ));
            }
            let (segment, task) = started.pop_front()?;
            let result = runtime.block_on(task);
            Some((segment, result.unwrap_or_else(|error| Err(ArchiveError::local(error)))))
        })
    }
}

type HistoryResult<T> = std::result::Result<T, HistoryError>;

impl Source for Archive {
    fn snapshots(&self) -> HistoryResult<Vec<Snapshot>> {
        let describe = |object: &Object| Snapshot {
            zxid: object.last,
            time: object.time,
            bytes: object.bytes,
            name: object.name(),
        };
        Ok(self.catalog.snapshots.iter().map(describe).collect())
    }

    fn open_snapshot(&self, snapshot: &Snapshot) -> HistoryResult<Box<dyn Read + '_>> {
        let object = Object::parse(&snapshot.name, snapshot.bytes);
        let object =
            object.ok_or_else(|| ArchiveError::damaged(&snapshot.name, "its name is invalid"))?;
        Ok(Box::new(self.objects.get(&object)?))
    }

    fn transactions(&self, mut after: Zxid) -> HistoryResult<Transactions<'_>> {
        let mut segments = self.objects.prefetch(self.catalog.chain(after));
        let mut current = Vec::<Transaction>::new().into_iter();
        let mut end = self.catalog.highest_zxid();
        Ok(Box::new(iter::from_fn(move || {
            while after < end {
                if let Some(next) = current.find(|next| next.zxid > after) {
                    after = next.zxid;
                    return Some(Ok(next));
                }
                let next = segments.next().ok_or(HistoryError::Gap { after });
                match next.and_then(|(_, transactions)| Ok(transactions?)) {
                    Ok(transactions) => current = transactions.into_iter(),
                    Err(error) => {
                        // Nothing follows an error.
                        end = after;
                        return Some(Err(error));
                    }
                }
            }
            None
        })))
    }

    fn ranges(&self) -> HistoryResult<Vec<Range>> {
        Ok(self.catalog.ranges())
    }

    fn lost_end(&self) -> Option<Range> {
        self.catalog.lost_end()
    }

    fn complete_until(&self) -> Option<WallMs> {
        self.catalog.ranges().last().map(|range| range.to.time)
    }
}
