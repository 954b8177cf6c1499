//! Reads one branch of an archive.

use crate::branches::Branch;
use crate::catalog::Catalog;
use crate::names::{Kind, Object, Writer};
use crate::objects::Objects;
use crate::records::{Inventory, Origin};
use crate::survey::{BranchSummary, Survey};
use crate::{ArchiveError, Location, Result};
use std::collections::BTreeSet;
use std::io::Read;
use std::iter;
use std::sync::Arc;
use zk_protocol::ids::{WallMs, Zxid};
use zk_protocol::moment::{Moment, Range};
use zk_storage::timeline::{HistoryError, Snapshot, Source, Transaction, Transactions};

/// One history of an archive, as it was when it was listed.
pub struct Archive {
    /// All that is at its URL.
    pub survey: Arc<Survey>,
    index: usize,
    pub(crate) catalog: Catalog,
    /// What its writers have recorded, with the lists of the last verification.
    pub(crate) inventory: Inventory,
    /// The snapshots of the inventory that do not exist. The catalog has them as damaged.
    pub(crate) missing: BTreeSet<Object>,
}

impl Survey {
    /// Each branch, the one with the highest zxid first.
    pub fn archives(self: &Arc<Self>) -> impl Iterator<Item = Archive> {
        (0..self.branches.len()).map(|index| Archive::new(self, index))
    }

    /// The branch with this [`BranchSummary::id`].
    ///
    /// # Errors
    /// [`ArchiveError::Forked`] if it has forked again since.
    pub fn branch(self: &Arc<Self>, id: &str) -> Result<Archive> {
        match Writer::parse(id.trim()).map(|writer| self.branches_with(writer)).as_deref() {
            None | Some([]) => {
                let what = format!("branch {}", id.escape_debug());
                Err(ArchiveError::Unknown { url: self.url(), what })
            }
            Some([only]) => Ok(Archive::new(self, *only)),
            Some(_) => Err(self.fork_error()),
        }
    }

    /// The branch from which to restore a moment.
    ///
    /// # Errors
    /// [`ArchiveError::Forked`] if the moment has different trees on branches that count.
    pub fn branch_at(self: &Arc<Self>, moment: Moment) -> Result<Archive> {
        let mut candidates =
            Vec::from_iter(self.current().into_iter().map(|index| Archive::new(self, index)));
        if candidates.len() > 1 {
            candidates.retain(|archive| archive.object_with(moment).is_some());
            candidates.dedup_by_key(|archive| archive.object_with(moment));
        }
        match (candidates.pop(), candidates.is_empty()) {
            (Some(only), true) => Ok(only),
            _ => Err(self.fork_error()),
        }
    }
}

impl Archive {
    /// Opens the branch that counts.
    ///
    /// # Errors
    /// [`ArchiveError`], also if there is no archive, or if it has a fork.
    pub fn open(location: &Location) -> Result<Self> {
        Survey::take(location)?.branch_at(Moment::Latest)
    }

    pub(crate) fn new(survey: &Arc<Survey>, index: usize) -> Self {
        let branch = &survey.branches[index];
        let writers = branch.whole.iter().map(|run| survey.runs[*run].writer);
        let own = Vec::from_iter(writers.filter_map(|writer| survey.inventories.get(&writer)));
        let verified = own.iter().filter(|(_, inventory)| !inventory.snapshots.is_empty());
        let newest = verified.max_by_key(|(time, _)| *time).map(|(_, inventory)| inventory.clone());
        let all = survey.inventories.values();
        let inventory = Inventory {
            origin: survey.origin_of(branch).cloned(),
            damaged: all.flat_map(|(_, inventory)| inventory.damaged.clone()).collect(),
            expired_before: own.iter().map(|(_, own)| own.expired_before).max().unwrap_or_default(),
            ..newest.unwrap_or_default()
        };

        let (segments, others): (Vec<Object>, _) =
            branch.objects(&survey.runs).partition(|object| object.kind == Kind::Segment);
        let mut catalog = Catalog {
            segments: segments.into_iter().collect(),
            expired_before: inventory.expired_before,
            ..Catalog::default()
        };
        others.into_iter().for_each(|object| catalog.insert(object));
        for marked in inventory.damaged.iter().filter_map(|name| Object::parse(name, 0)) {
            let same =
                |object: &&Object| object.nonce == marked.nonce && object.name() == marked.name();
            let found = catalog.objects().find(same).copied();
            found.into_iter().for_each(|object| catalog.mark_damaged(object));
        }

        let absent = inventory.snapshots.difference(&survey.snapshot_names);
        let mut missing = BTreeSet::from_iter(absent.filter_map(|name| Object::parse(name, 0)));
        missing.retain(|snapshot| {
            snapshot.last >= inventory.expired_before
                && !survey.histories.iter().any(|history| history.has_expired(snapshot))
        });
        catalog.damaged.extend(&missing);
        Archive { survey: Arc::clone(survey), index, catalog, inventory, missing }
    }

    pub(crate) fn objects(&self) -> &Objects {
        &self.survey.objects
    }

    pub(crate) fn branch(&self) -> &Branch {
        &self.survey.branches[self.index]
    }

    /// Which branch it is.
    #[must_use]
    pub fn summary(&self) -> BranchSummary {
        self.survey.summarize(self.branch())
    }

    /// Makes this the branch that counts. The others can still be restored by their ids, until the
    /// retention has passed since their ends.
    pub fn choose(&self) -> Result<()> {
        self.survey.choose(self.branch())
    }

    /// The ensemble that has written it. `None` if no intact inventory names it.
    #[must_use]
    pub fn origin(&self) -> Option<&Origin> {
        self.inventory.origin.as_ref()
    }

    /// Why it may be another archive than its URL suggests.
    #[must_use]
    pub fn doubt_about_origin(&self) -> Option<String> {
        self.origin()?.doubt_about(&self.survey.url())
    }

    /// Its objects.
    #[must_use]
    pub fn catalog(&self) -> &Catalog {
        &self.catalog
    }

    /// The first object that reaches a moment, if that can be restored. Branches that have the same
    /// one have the same tree then.
    pub(crate) fn object_with(&self, moment: Moment) -> Option<Object> {
        let reaches = |object: &&Object| match moment {
            Moment::Zxid(zxid) => object.last >= zxid,
            // A snapshot's time says nothing about a branch that has left its writer's.
            _ => object.kind == Kind::Segment && !moment.includes(object.end()),
        };
        let first =
            self.catalog.objects().filter(reaches).min_by_key(|object| object.last).copied();
        let is_restorable = self.catalog.ranges().iter().any(|range| range.contains(moment));
        if is_restorable { first.or(self.catalog.head()) } else { None }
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
        Ok(Box::new(self.objects().get(&object)?))
    }

    fn transactions(&self, mut after: Zxid) -> HistoryResult<Transactions<'_>> {
        let mut segments = self.objects().read_segments(self.catalog.chain(after).copied());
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
