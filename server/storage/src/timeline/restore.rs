//! Creates the disk of a new ensemble from a moment of an old one's history. The disk gets one
//! snapshot and no log, so it has either all of the data or none.

use super::raise::Raiser;
use super::unfinished::{begin_restore, finish_restore};
use super::{HistoryError, Snapshot, Source, Transactions, bases, transactions_until};
use crate::files::epochs::Epochs;
use crate::snapshot;
use crate::snapshot::{LoadedSnapshot, UnpublishedSnapshot};
use crate::{Directories, SnapshotOptions, SnapshotWriter, StorageError};
use std::collections::BTreeMap;
use std::io::{self, Read};
use std::path::PathBuf;
use std::{fmt, fs};
use zk_os::Progress;
use zk_os::now;
use zk_protocol::ids::{Epoch, WallMs, Zxid};
use zk_protocol::moment::{Moment, Position};
use zk_protocol::paths;
use zk_tree::sessions::SessionPasswords;
use zk_tree::{Database, DigestCheck, FrozenDatabase, Watches};
use zk_zab::FORGOTTEN_EPOCHS_MAX;

/// The old ensemble may have had elections that the source does not know. A server refuses clients
/// that have seen a higher zxid than its own. Each recovery of its quorum has also skipped epochs.
const SKIPPED_EPOCHS: i64 = 20 * FORGOTTEN_EPOCHS_MAX;

/// How to restore.
#[derive(Clone, Copy, Debug, Default)]
pub struct RestoreSettings {
    /// A digest that differs from the leader's is only a warning.
    pub ignores_digest: bool,
    /// Nodes keep their versions of the moment, even if they were written later.
    pub keeps_versions: bool,
}

/// The result of a restore.
#[derive(Debug)]
pub struct Restored {
    /// The last restored transaction.
    pub position: Position,
    /// Where the new ensemble starts.
    pub start: Zxid,
    /// The nodes on the new disk.
    pub tree: FrozenDatabase,
    /// The sessions that were open at the moment.
    pub closed_sessions: usize,
    /// The numbers of their ephemeral nodes, by the first two levels of the parents' paths.
    pub ephemerals: BTreeMap<String, usize>,
    /// The number of nodes that have a higher version than at the moment.
    pub raised_versions: usize,
}

impl fmt::Display for Restored {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "restored {} nodes as of {}; sessions closed: {}; the new history starts at {}",
            self.tree.node_count(),
            self.position,
            self.closed_sessions,
            self.start
        )
    }
}

/// Why nothing was restored.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    /// The source does not have the moment.
    #[error(transparent)]
    History(#[from] HistoryError),
    /// The new disk can't be written.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// The new disk has this file.
    #[error("{0} exists, and a restore never overwrites data; choose an empty directory")]
    NotEmpty(PathBuf),
    /// Java wrote the snapshot while it applied transactions after the moment.
    #[error(
        "{name} has parts of transactions up to {until}, so it can't restore an earlier moment"
    )]
    Fuzzy {
        /// The snapshot.
        name: String,
        /// Its first consistent state.
        until: Zxid,
    },
    /// The zxid is above the last one of its epoch.
    #[error("the history has no transaction {0}; the last one before it is {1}")]
    NoTransaction(Zxid, Zxid),
    /// The digests matched up to this transaction, and not at the moment.
    #[error(
        "the tree's digest differs from the leader's after {0}, so later data may be wrong, unless Apache's server computed the digest; restore with `archive restore --ignore-digest` and check the data, or restore that zxid"
    )]
    WrongDigest(Zxid),
    /// A rehearsal has given a tree, but not without a doubt.
    #[error("the restore gives a tree, with a problem: {0}")]
    Unproved(String),
    /// A zxid has no bits for a higher epoch.
    #[error("the history ends at {0}, which leaves no epoch for a new ensemble")]
    NoEpochLeft(Zxid),
}

/// Restores `moment` into empty directories. Calls `warn` for each problem that does not prevent it.
pub fn restore(
    source: &dyn Source,
    moment: Moment,
    target: &Directories,
    settings: RestoreSettings,
    warn: &dyn Fn(String),
) -> Result<Restored, RestoreError> {
    Ok(prepare_restore(source, moment, target, settings, warn)?.publish()?)
}

/// A restored snapshot that no server reads yet. The restore stays unfinished if it is dropped.
pub struct PreparedRestore {
    /// What the disk will have.
    pub restored: Restored,
    snapshot: UnpublishedSnapshot,
    dir: PathBuf,
}

impl PreparedRestore {
    /// Opens the snapshot for reading.
    pub fn open_snapshot(&self) -> Result<fs::File, StorageError> {
        self.snapshot.open()
    }

    /// Gives the disk the data; durable on return.
    pub fn publish(self) -> Result<Restored, StorageError> {
        self.snapshot.publish()?;
        Epochs::open(&self.dir, self.restored.start)?;
        finish_restore(&self.dir)?;
        Ok(self.restored)
    }
}

/// As [`restore`], but stops before the disk has the data.
pub fn prepare_restore(
    source: &dyn Source,
    moment: Moment,
    target: &Directories,
    settings: RestoreSettings,
    warn: &dyn Fn(String),
) -> Result<PreparedRestore, RestoreError> {
    let dir = target.snapshots();
    begin_restore(target)?;

    let snapshots = source.snapshots()?;
    let restore = Restore { source, snapshots, settings, warn };
    let (mut database, position, _) = restore.rebuild(moment)?;
    // The counter 0 is the start of an epoch, not a transaction.
    if let Moment::Zxid(zxid) = moment
        && zxid != position.zxid
        && zxid.counter() > 0
    {
        return Err(RestoreError::NoTransaction(zxid, position.zxid));
    }

    let mut raiser = Raiser::new(&mut database);
    let end = restore.raise_counters(&mut raiser, position)?;
    if !source.reaches_end() {
        raiser.add_unknown_history();
    }
    let raised_versions = if settings.keeps_versions { 0 } else { raiser.raise_versions() };

    let epoch = i32::try_from(end.epoch().0 + SKIPPED_EPOCHS)
        .map_err(|_| RestoreError::NoEpochLeft(end))?;
    let start = Epoch(epoch.into()).start();
    let closed_sessions = database.sessions().len();
    let mut ephemerals = BTreeMap::new();
    // Readers of the archive know the old key of session passwords. The first leader creates a new one.
    database.start_new_ensemble(start, SessionPasswords::waiting().encode(), &mut |path| {
        // Counted by the first two components of the parent's path.
        let top =
            path.match_indices('/').nth(2).map_or(paths::parent(path), |(end, _)| &path[..end]);
        *ephemerals.entry(top.to_owned()).or_default() += 1;
    });

    let frozen = database.freeze();
    let progress = Progress::new("writing the snapshot", frozen.snapshot_bytes());
    let mut file = SnapshotWriter::create(&dir, start, SnapshotOptions::default())?;
    let written = frozen.write_snapshot(&mut progress.writer(&mut file));
    written.map_err(|error| file.wrap_error(error))?;
    let snapshot = file.complete(frozen.digest())?;
    let restored =
        Restored { position, start, tree: frozen, closed_sessions, ephemerals, raised_versions };
    Ok(PreparedRestore { restored, snapshot, dir })
}

/// A restore that was kept only in memory.
#[derive(Debug)]
pub struct Rehearsal {
    /// The last restored transaction.
    pub position: Position,
    /// The last zxid for which the ensemble has recorded a digest.
    pub compared_at: Zxid,
    /// The size of the tree.
    pub nodes: usize,
}

/// Builds the newest tree as a restore does. Fails unless its digest is the one that the ensemble has
/// recorded, and for each problem of which a restore would only warn.
pub fn rehearse(source: &dyn Source) -> Result<Rehearsal, RestoreError> {
    let first_warning = std::cell::OnceCell::new();
    let warn = |warning| _ = first_warning.set(warning);
    let settings = RestoreSettings::default();
    let restore = Restore { source, snapshots: source.snapshots()?, settings, warn: &warn };
    let (database, position, last_match) = restore.rebuild(Moment::Latest)?;

    let unproved = |problem: &str| RestoreError::Unproved(problem.to_owned());
    first_warning.get().map_or(Ok(()), |warning| Err(unproved(warning)))?;
    // A failed request may have no digest, but it changes no node.
    let Some((compared_at, _)) = last_match.filter(|(_, digest)| *digest == database.digest())
    else {
        return Err(unproved("its last writes have no digest to compare; check digest.enabled"));
    };
    if database.tree.digest_recomputed() != database.digest() {
        return Err(unproved("its nodes do not add up to its digest"));
    }
    Ok(Rehearsal { position, compared_at, nodes: database.tree.node_count() })
}

/// A zxid at which the tree had the ensemble's digest, and that digest.
type Match = (Zxid, i64);

struct Restore<'a> {
    source: &'a dyn Source,
    snapshots: Vec<Snapshot>,
    settings: RestoreSettings,
    warn: &'a dyn Fn(String),
}

impl Restore<'_> {
    /// The database at `moment`, from the newest snapshot that can be used, and the last zxid at which
    /// its digest matched.
    fn rebuild(&self, moment: Moment) -> Result<(Database, Position, Option<Match>), RestoreError> {
        let mut unusable = None;
        for base in bases(self.source, moment)? {
            let mut loaded = match self.load(&base) {
                Err(error) if error.is_loss() => {
                    (self.warn)(format!("{error}; looking for an older snapshot"));
                    unusable = Some(error.into());
                    continue;
                }
                loaded => loaded?,
            };
            let (position, last_match) = match self.replay(&mut loaded, &base, moment) {
                // The cause is the unusable snapshot, not the gap before it.
                Err(RestoreError::History(HistoryError::NotCovered { ranges, .. }))
                    if unusable.is_some() && ranges.iter().any(|range| range.contains(moment)) =>
                {
                    break;
                }
                replayed => replayed?,
            };

            let until = loaded.info.fuzzy_until;
            if until <= position.zxid {
                return Ok((loaded.database, position, last_match));
            }
            unusable = Some(RestoreError::Fuzzy { name: base.name, until });
        }
        Err(unusable.unwrap_or_else(|| super::not_covered(self.source, moment).into()))
    }

    fn load(&self, base: &Snapshot) -> Result<LoadedSnapshot, HistoryError> {
        self.read(base, |input| {
            snapshot::read_stream(snapshot::decompress(input)?, base.zxid, false)
        })
    }

    /// Parses a snapshot, and distinguishes its damage from a download that fails.
    fn read<T>(
        &self,
        file: &Snapshot,
        parse: impl FnOnce(&mut dyn Read) -> Result<T, snapshot::InvalidSnapshot>,
    ) -> Result<T, HistoryError> {
        let progress = Progress::new(format!("reading snapshot {}", file.zxid), file.bytes);
        let mut download = Download { input: self.source.open_snapshot(file)?, failure: None };
        let parsed = parse(&mut progress.reader(&mut download));
        parsed.map_err(|problem| {
            download.failure.unwrap_or_else(|| HistoryError::damaged(&file.name, problem))
        })
    }

    /// Applies the transactions after `base` up to `moment`, and returns the last position and the
    /// last match of the digest. Fails
    /// if the tree's digest matched earlier but does not match at the end, unless the settings
    /// ignore digests.
    fn replay(
        &self,
        loaded: &mut LoadedSnapshot,
        base: &Snapshot,
        moment: Moment,
    ) -> Result<(Position, Option<Match>), RestoreError> {
        let (mut last, mut matched) = (base.position(), loaded.digest_matches());
        let mut last_match = matched.then(|| (last.zxid, loaded.database.digest()));
        let (mut fired, mut watches) = (Vec::new(), Watches::new());
        let transactions = transactions_until(self.source, base, moment)?;
        for transaction in self.show("applying transactions", last.time, moment, transactions) {
            let transaction = transaction?;
            let applied = loaded.database.apply(&transaction.decode()?, &mut fired, &mut watches);
            match applied.digest {
                DigestCheck::NotCompared => {}
                DigestCheck::Match => {
                    (matched, last_match) =
                        (true, Some((transaction.zxid, loaded.database.digest())))
                }
                DigestCheck::Mismatch { .. } => matched = false,
            }
            last = transaction.position();
        }
        if !matched
            && !self.settings.ignores_digest
            && let Some((zxid, _)) = last_match
        {
            return Err(RestoreError::WrongDigest(zxid));
        }
        if !matched && loaded.database.digest_mismatches() > 0 {
            (self.warn)(format!(
                "the tree's digest at {} differs from the leader's; check the restored data",
                last.zxid
            ));
        }
        Ok((last, last_match))
    }

    /// Passes the rest of the history to `raiser`, and returns its end.
    fn raise_counters(
        &self,
        raiser: &mut Raiser<'_>,
        mut last: Position,
    ) -> Result<Zxid, HistoryError> {
        let tolerate = |error: HistoryError| {
            if !error.is_loss() {
                return Err(error);
            }
            (self.warn)(format!(
                "{error}; the restored data is complete, but sequence numbers and versions from that later part may repeat"
            ));
            Ok(())
        };
        loop {
            match self.raise_from_log(raiser, &mut last) {
                Ok(()) => return Ok(last.zxid),
                Err(error) => tolerate(error)?,
            }
            let Some(next) = self.snapshots.iter().find(|snapshot| snapshot.zxid > last.zxid)
            else {
                return Ok(last.zxid);
            };
            self.raise_from_snapshot(raiser, next).or_else(tolerate)?;
            last = next.position();
        }
    }

    fn raise_from_log(
        &self,
        raiser: &mut Raiser<'_>,
        last: &mut Position,
    ) -> Result<(), HistoryError> {
        let transactions = self.source.transactions(last.zxid)?;
        for transaction in
            self.show("reading later versions", last.time, Moment::Latest, transactions)
        {
            let transaction = transaction?;
            raiser.add_transaction(&transaction.decode()?.txn);
            *last = transaction.position();
        }
        Ok(())
    }

    fn raise_from_snapshot(
        &self,
        raiser: &mut Raiser<'_>,
        file: &Snapshot,
    ) -> Result<(), HistoryError> {
        // Collected first, because the checksum is at the end.
        let mut higher = Vec::new();
        self.read(file, |input| {
            snapshot::scan(input, file.zxid, &mut |path, stat| {
                if let Ok(path) = str::from_utf8(path)
                    && let Some(later) = raiser.compare(path, stat)
                {
                    higher.push((path.to_owned(), later));
                }
            })
        })?;
        for (path, later) in higher {
            raiser.add(&path, later);
        }
        Ok(())
    }

    /// Shows progress by the transactions' times, because their number is unknown.
    fn show<'a>(
        &self,
        label: &str,
        mut from: WallMs,
        to: Moment,
        transactions: Transactions<'a>,
    ) -> Transactions<'a> {
        let later = self.snapshots.iter().find(|snapshot| !to.includes(snapshot.position()));
        let end = match (to, later) {
            (Moment::Time(time), _) => time,
            (_, Some(later)) => later.time,
            (_, None) => self.source.complete_until().unwrap_or_else(now),
        };
        let progress = Progress::new(label, end.0.abs_diff(from.0));
        Box::new(transactions.inspect(move |transaction| {
            if let Ok(transaction) = transaction
                && transaction.time > from
            {
                progress.advance(transaction.time.0.abs_diff(from.0));
                from = transaction.time;
            }
        }))
    }
}

/// Keeps the source's own error, which the snapshot's parser would turn into text.
struct Download<'a> {
    input: Box<dyn Read + 'a>,
    failure: Option<HistoryError>,
}

impl Read for Download<'_> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        self.input.read(out).map_err(|error| match error.downcast() {
            Ok(failure) => {
                self.failure = Some(failure);
                io::ErrorKind::Other.into()
            }
            Err(error) => error,
        })
    }
}
