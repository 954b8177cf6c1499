//! All that is at a URL: its branches, and which of them counts.

use crate::branches::{Branch, Evidence, Run, find_branches};
use crate::first_layout::History;
use crate::names::{Mark, Object, SNAPSHOTS, Writer};
use crate::objects::Objects;
use crate::records::{Choice, Inventory, Origin, RECORDS, RecordName};
use crate::{ArchiveError, Location, Result};
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use zk_protocol::ids::{WallMs, Zxid};
use zk_protocol::moment::Position;

/// The objects at a URL, as they were when they were listed.
pub struct Survey {
    pub(crate) objects: Objects,
    pub(crate) runs: Vec<Run>,
    pub(crate) branches: Vec<Branch>,
    pub(crate) histories: Vec<History>,
    pub(crate) records: Vec<RecordName>,
    /// The newest of each writer, with its time.
    pub(crate) inventories: BTreeMap<Writer, (WallMs, Inventory)>,
    choice: Choice,
    /// The snapshots that existed before or after the inventories were read.
    pub(crate) snapshot_names: BTreeSet<String>,
    /// The small objects that can't be read.
    pub(crate) damage: Vec<ArchiveError>,
    pub(crate) unknown: BTreeSet<String>,
}

/// A branch, for people.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct BranchSummary {
    /// Selects it, also after it has grown.
    pub id: String,
    /// Its last transaction, and the last time at which its ensemble ran.
    pub end: Position,
    /// Its ensemble.
    pub origin: Option<Origin>,
    /// Whether a person has chosen another one.
    pub abandoned: bool,
}

impl fmt::Display for BranchSummary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ends at {}", self.id, self.end)?;
        if let Some(host) = self.origin.as_ref().and_then(|origin| origin.hosts.first()) {
            write!(f, " on {}", host.escape_debug())?;
        }
        if self.abandoned { f.write_str(" and is abandoned") } else { Ok(()) }
    }
}

struct Downloads<'a> {
    objects: &'a Objects,
    inventories: &'a BTreeMap<Writer, (WallMs, Inventory)>,
    marks: BTreeMap<(Object, Zxid), Option<Mark>>,
}

impl Evidence for Downloads<'_> {
    fn mark_in(&mut self, segment: &Object, zxid: Zxid) -> Result<Option<Mark>> {
        if let Some(known) = self.marks.get(&(*segment, zxid)) {
            return Ok(*known);
        }
        let mark = match self.objects.read_segment(segment) {
            Ok(all) => {
                let found = all.iter().find(|transaction| transaction.zxid == zxid);
                found.map(|transaction| self.objects.mark_of(&transaction.payload))
            }
            // No restore can use it either.
            Err(ArchiveError::Damaged { .. }) => Some(Mark::default()),
            Err(error) if error.is_not_found() => Some(Mark::default()),
            Err(error) => return Err(error),
        };
        self.marks.insert((*segment, zxid), mark);
        Ok(mark)
    }

    fn may_continue(&self, earlier: &Run, later: Writer) -> bool {
        let origin = |writer| self.inventories.get(&writer)?.1.origin.as_ref();
        let origins = origin(earlier.writer).zip(origin(later));
        // An old named backup stays with its ensemble, though all hosts have changed since.
        let is_listed = |object: &Object| {
            let (name, mut all) = (object.name(), self.inventories.iter());
            all.any(|(writer, (_, inventory))| {
                origin(*writer) == origin(later) && inventory.snapshots.contains(&name)
            })
        };
        origins.is_none_or(|(earlier, later)| !earlier.is_foreign_to(later))
            || earlier.objects.iter().filter(|object| object.is_snapshot()).any(is_listed)
    }
}

impl Survey {
    /// Checks the key, lists the objects, and finds their branches.
    ///
    /// # Errors
    /// [`ArchiveError`], also if there is no archive.
    pub fn take(location: &Location) -> Result<Arc<Self>> {
        Self::of(Objects::connect(location, None)?)
    }

    pub(crate) fn of(objects: Objects) -> Result<Arc<Self>> {
        let mut histories = objects.check_key()?;
        let listing = objects.list_all(&mut histories)?;
        let runs = Vec::from_iter(listing.by_writer.into_values().filter_map(Run::new));
        if runs.is_empty() {
            return Err(ArchiveError::NotFound(objects.store.url));
        }

        // After the listing, so that they explain each new writer and each expiry that it has seen.
        let (records, mut damage) = (objects.list_records(RECORDS)?, histories.damage);
        let newest = records.iter().filter(|name| name.is::<Inventory>());
        let newest = BTreeMap::from_iter(newest.map(|name| (name.writer, name)));
        let read = objects.read_records(newest.into_values(), &mut damage)?.into_iter();
        let mut inventories =
            BTreeMap::from_iter(read.map(|(name, read)| (name.writer, (name.time, read))));
        for History { writer, inventory, .. } in &histories.readable {
            inventories.insert(*writer, (WallMs(0), inventory.clone()));
        }
        let choice = records.iter().rfind(|name| name.is::<Choice>()).into_iter();
        let choice = objects.read_records(choice, &mut damage)?.pop().map(|(_, choice)| choice);

        let listed = runs.iter().flat_map(|run| &run.objects).filter(|object| object.is_snapshot());
        let mut snapshot_names = BTreeSet::from_iter(listed.map(Object::name));
        objects.store.list(SNAPSHOTS, None, |listed| _ = snapshot_names.insert(listed.name))?;

        let mut downloads =
            Downloads { objects: &objects, inventories: &inventories, marks: BTreeMap::new() };
        let branches = find_branches(&runs, &mut downloads)?;
        Ok(Arc::new(Survey {
            objects,
            runs,
            branches,
            histories: histories.readable,
            records,
            inventories,
            choice: choice.unwrap_or_default(),
            snapshot_names,
            damage,
            unknown: listing.unknown,
        }))
    }

    /// Whether there is an archive with transactions.
    pub fn is_used(location: &Location) -> Result<bool> {
        let objects = Objects::connect(location, None)?;
        let listing = objects.list_from(Zxid(1), &mut objects.check_key()?)?;
        Ok(listing.by_writer.values().flatten().any(|object| object.last > Zxid::ZERO))
    }

    pub(crate) fn url(&self) -> String {
        self.objects.store.url.clone()
    }

    pub(crate) fn run_of(&self, writer: Writer) -> Option<usize> {
        self.runs.iter().position(|run| run.writer == writer)
    }

    pub(crate) fn is_abandoned(&self, branch: &Branch) -> bool {
        let tip = &self.runs[branch.tip];
        self.choice.abandoned.get(&tip.writer.to_string()) >= Some(&tip.end.zxid)
    }

    /// The newest origin that a writer of the branch has recorded.
    pub(crate) fn origin_of(&self, branch: &Branch) -> Option<&Origin> {
        let runs = branch.whole.iter().map(|run| &self.runs[*run]);
        let known = runs.filter_map(|run| {
            Some((run.end, self.inventories.get(&run.writer)?.1.origin.as_ref()?))
        });
        known.max_by_key(|(end, _)| (end.zxid, end.time)).map(|(_, origin)| origin)
    }

    pub(crate) fn summarize(&self, branch: &Branch) -> BranchSummary {
        let tip = &self.runs[branch.tip];
        BranchSummary {
            id: tip.writer.to_string(),
            end: tip.end,
            origin: self.origin_of(branch).cloned(),
            abandoned: self.is_abandoned(branch),
        }
    }

    /// The branches that nobody has abandoned.
    pub(crate) fn current(&self) -> Vec<usize> {
        let all = 0..self.branches.len();
        all.filter(|index| !self.is_abandoned(&self.branches[*index])).collect()
    }

    /// The error for `latest`, unless one branch counts.
    pub fn fork(&self) -> Option<ArchiveError> {
        (self.current().len() != 1).then(|| self.fork_error())
    }

    /// The same, unless the one branch that counts is `own`.
    pub(crate) fn fork_beside(&self, own: &Branch) -> Option<ArchiveError> {
        self.fork().or_else(|| self.is_abandoned(own).then(|| self.fork_error()))
    }

    pub(crate) fn fork_error(&self) -> ArchiveError {
        let summaries = self.branches.iter().map(|branch| self.summarize(branch).to_string());
        ArchiveError::Forked { url: self.url(), branches: Vec::from_iter(summaries).join(", ") }
    }

    /// The branches that have all of a writer's objects.
    pub(crate) fn branches_with(&self, writer: Writer) -> Vec<usize> {
        let (run, all) = (self.run_of(writer), 0..self.branches.len());
        all.filter(|index| run.is_some_and(|run| self.branches[*index].whole.contains(&run)))
            .collect()
    }

    /// Records that `chosen` counts, and that the other branches are abandoned.
    pub(crate) fn choose(&self, chosen: &Branch) -> Result<()> {
        let others = self.runs.iter().enumerate().filter(|(run, _)| !chosen.whole.contains(run));
        let abandoned = others.map(|(_, run)| (run.writer.to_string(), run.end.zxid)).collect();
        let writer = self.objects.new_writer()?;
        self.objects.put_record(writer, &Choice { abandoned }, self.last_record_time())
    }

    pub(crate) fn last_record_time(&self) -> WallMs {
        self.records.last().map_or(WallMs(0), |name| name.time)
    }
}
