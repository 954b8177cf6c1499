//! Reads and verifies an archive.

use crate::catalog::{Catalog, Object, total_bytes};
use crate::objects::{Connection, Objects};
use crate::{ArchiveError, Location, Result};
use bytes::Bytes;
use std::collections::VecDeque;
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
}

/// What a verification reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// The newest snapshot and the log after it.
    Newest,
    /// The newest snapshot and all segments after this transaction.
    After(Zxid),
    /// All snapshots and segments that are not marked as damaged.
    All,
}

impl Archive {
    /// Checks the manifest and the key, and lists the objects.
    ///
    /// # Errors
    /// [`ArchiveError`], also if there is no archive.
    pub fn open(location: &Location) -> Result<Self> {
        let objects = Connection::new(location, None)?.open()?;
        Self::list(objects.ok_or_else(|| {
            let url = &location.url;
            ArchiveError::InvalidSettings(format!(
                "there is no archive at {url}: manifest.json is missing; check the URL"
            ))
        })?)
    }

    /// Whether there is an archive with transactions.
    pub fn is_used(location: &Location) -> Result<bool> {
        let Some(objects) = Connection::new(location, None)?.open()? else {
            return Ok(false);
        };
        Ok(objects.list_since(now())?.highest_zxid() > Zxid::ZERO)
    }

    pub(crate) fn list(objects: Objects) -> Result<Self> {
        let catalog = objects.list_all()?;
        Ok(Archive { objects, catalog })
    }

    /// Its objects.
    #[must_use]
    pub fn catalog(&self) -> &Catalog {
        &self.catalog
    }

    /// Reports the losses that [`Archive::verify`] skips.
    ///
    /// # Errors
    /// [`ArchiveError::Damaged`] if `latest` can't be restored; for [`Scope::All`], also if an object
    /// is marked as damaged.
    pub fn check_listing(&self, scope: Scope) -> Result<()> {
        let damaged = |name: &str, problem: &str| {
            Err(ArchiveError::damaged(&self.objects.path(name), problem))
        };
        if let Some(gap) = self.lost_end() {
            let last = gap.from.zxid;
            return damaged(
                "logs",
                &format!(
                    "transactions are missing after {last}, so restore that zxid instead of `latest`"
                ),
            );
        }
        match self.catalog.damaged.last() {
            Some(marked) if scope == Scope::All => damaged(
                &marked.name(),
                "an earlier verification marked it; `archive list` shows what can be restored",
            ),
            _ => Ok(()),
        }
    }

    /// Downloads and decodes objects without building a tree. `progress` gets the bytes that are
    /// done, and their total.
    ///
    /// # Errors
    /// [`ArchiveError::Damaged`] for the first damaged object. A gap is no error.
    pub fn verify(&self, scope: Scope, progress: &mut dyn FnMut(u64, u64)) -> Result<()> {
        let Archive { objects, catalog } = self;
        let Some(newest) = catalog.snapshots.last() else {
            return Err(ArchiveError::damaged(
                &objects.path("snapshots"),
                "it has no intact snapshot",
            ));
        };
        let (snapshots, segments): (Vec<_>, Vec<_>) = match scope {
            Scope::Newest => (vec![newest], catalog.chain(newest.last).collect()),
            Scope::After(zxid) => {
                (vec![newest], catalog.segments.iter().filter(|it| it.last > zxid).collect())
            }
            Scope::All => (catalog.snapshots.iter().collect(), catalog.segments.iter().collect()),
        };
        let total = total_bytes(snapshots.iter().chain(&segments).copied());
        let mut done = 0_u64;
        let mut advance = |object: &Object| {
            done = done.saturating_add(object.bytes);
            progress(done, total);
        };
        for snapshot in snapshots {
            objects.check_snapshot(snapshot)?;
            advance(snapshot);
        }
        for (segment, transactions) in objects.prefetch(segments.into_iter()) {
            for transaction in transactions? {
                let damaged = |error| ArchiveError::damaged(&objects.path(&segment.name()), error);
                transaction.decode().map_err(damaged)?;
            }
            advance(segment);
        }
        Ok(())
    }

    /// The session journals that can name the authors of the transactions between two times. Each
    /// is downloaded when the iterator reaches it.
    ///
    /// # Errors
    /// [`ArchiveError::Storage`].
    pub fn read_sessions(
        &self,
        since: WallMs,
        until: WallMs,
    ) -> Result<impl ExactSizeIterator<Item = Result<Vec<u8>>>> {
        const CLOCK_MARGIN_MS: i64 = 3_600_000;
        let entry_age_max_ms = JOURNAL_RENEWAL_INTERVAL.as_millis() as i64 + CLOCK_MARGIN_MS;
        let mut journals = self.objects.list_journals()?;
        journals.retain(|(name, uploaded)| {
            let start = name.split(['/', '-']).nth(1).and_then(|it| it.parse().ok());
            start <= Some(until.0.saturating_add(CLOCK_MARGIN_MS))
                && uploaded.0 >= since.0.saturating_sub(entry_age_max_ms)
        });
        let names = journals.into_iter().map(|(name, _)| name);
        Ok(names.map(|name| Ok(self.objects.get_optional(&name)?.unwrap_or_default())))
    }
}

impl Objects {
    /// Returns the digest of the tree, if the snapshot has one for its zxid, and its secret.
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

    pub(crate) fn read_segment(&self, segment: &Object) -> Result<Vec<Transaction>> {
        let file: Bytes = self.get(segment)?.into_vec()?.into();
        let damaged =
            |problem: &dyn Display| ArchiveError::damaged(&self.path(&segment.name()), problem);
        check_file_header(&file).map_err(|problem| damaged(&problem))?;
        let (mut rest, mut last, mut transactions) =
            (&file[FILE_HEADER_LEN..], segment.after, Vec::new());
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
    fn prefetch<'a>(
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
        let (mut current, mut end) =
            (Vec::<Transaction>::new().into_iter(), self.catalog.highest_zxid());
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
