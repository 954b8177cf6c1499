//! Joins the sources into one history. It begins with any source's snapshot. Where one source's log
//! ends, another one's continues. A gap is what none of them has.

use super::nodes::{Nodes, replay};
use super::sources::{Source, Sources};
use super::{Outcome, UndoError};
use zk_admin_api::history::{Item, Selection};
use zk_os::now;
use zk_protocol::ids::Zxid;
use zk_protocol::moment::{Moment, Position};

/// The selected nodes after a transaction.
pub(super) struct State {
    pub(super) nodes: Nodes,
    pub(super) position: Position,
}

/// Transactions that no source has.
pub(super) struct Gap {
    /// The last transaction before them.
    pub(super) from: Position,
    /// The first known state after them.
    pub(super) to: State,
    /// Why each source lacks them.
    pub(super) reasons: Vec<String>,
}

/// What replays a history.
pub(super) trait Visitor {
    fn visit(&mut self, item: Item);
    fn skip(&mut self, gap: Gap);
}

/// A snapshot's position, and the source that has the snapshot.
type Snapshot<'a> = (Position, &'a Source);

/// The history of the selected nodes, joined from all sources.
pub(super) struct Timeline<'a> {
    pub(super) sources: &'a Sources,
    pub(super) selection: Selection,
}

impl<'a> Timeline<'a> {
    /// The exact state at a moment. For a zxid, that is the state after its transaction.
    pub(super) async fn state(&self, moment: Moment) -> Outcome<State> {
        if matches!(moment, Moment::Time(time) if time > now()) {
            return Err(UndoError::Future(moment));
        }
        let state = self.replay_to(moment).await?;
        if let Moment::Zxid(zxid) = moment
            && zxid != state.position.zxid
            && !self.sources.starts_epoch(zxid)
        {
            return Err(UndoError::NoTransaction(zxid));
        }
        Ok(state)
    }

    /// Loads the best snapshot up to the moment, and replays the transactions after that snapshot.
    async fn replay_to(&self, moment: Moment) -> Outcome<State> {
        let (mut errors, mut oldest, mut gap) = (self.sources.errors.clone(), Vec::new(), None);
        // Listing an archive can take long.
        for is_archive in [false, true] {
            let snapshots = self.list(&[is_archive], &mut errors).await?;
            oldest.extend(snapshots.first().map(|(position, _)| *position));
            for base in self.bases(snapshots, moment).await? {
                if gap.is_some_and(|gap: Position| base.0.zxid <= gap.zxid) {
                    continue;
                }
                let Some((mut state, fuzzy_until)) = self.load(base, &mut errors).await? else {
                    continue;
                };
                let visit = |item| replay(&mut state.nodes, item);
                match self.follow(&mut state.position, moment, visit).await {
                    Err(UndoError::Gap(from, reasons)) => {
                        (gap, errors) = (Some(from), reasons);
                        continue;
                    }
                    end => end?,
                }
                if state.position.zxid >= fuzzy_until {
                    return Ok(state);
                }
                errors.push(format!("a snapshot has parts of transactions up to {fuzzy_until}; choose a later moment"));
            }
        }
        Err(match (gap, oldest.into_iter().min_by_key(|position| position.zxid)) {
            (Some(gap), _) => UndoError::Gap(gap, errors),
            (_, Some(oldest)) if !moment.includes(oldest) => UndoError::TooEarly(oldest, errors),
            _ => UndoError::Unavailable(errors),
        })
    }

    /// Loads the state at which a replay begins: the newest snapshot up to `since`, or else the
    /// oldest snapshot. Without `since`, prefers the oldest snapshot on a disk. The returned errors
    /// are those of sources that may have an older snapshot than the loaded one.
    pub(super) async fn start(&self, since: Option<Moment>) -> Outcome<(State, Vec<String>)> {
        let (mut errors, mut all) = (Vec::new(), Vec::new());
        for is_archive in [false, true] {
            let snapshots = self.list(&[is_archive], &mut errors).await?;
            all.extend(&snapshots);
            let bases = match since {
                Some(since) => self.bases(snapshots, since).await?,
                None => snapshots,
            };
            if let Some(state) = self.load_first(bases, &mut errors).await? {
                return Ok((state, if since.is_some() { Vec::new() } else { errors }));
            }
        }
        all.sort_by_key(|(position, _): &Snapshot<'_>| position.zxid);
        match self.load_first(all, &mut errors).await? {
            Some(state) => Ok((state, errors)),
            None => Err(UndoError::Unavailable([self.sources.errors.clone(), errors].concat())),
        }
    }

    /// The state before the newest `count` changes up to `until`, or before more, and the last transaction of
    /// that period. The state has only the selection's own path, its ancestors and the nodes that change in
    /// the period. `None` if the history has hardly more changes, or if no single disk has them all.
    pub(super) async fn start_of_recent(
        &self,
        until: Moment,
        count: usize,
    ) -> Outcome<Option<(State, Position)>> {
        let query =
            self.sources.query(&self.selection, &format!("recent&until={until}&count={count}"));
        for source in self.sources.disks() {
            let (mut nodes, mut period, mut fuzzy_until) = (Nodes::new(), None, Zxid::ZERO);
            let read = |item| match item {
                Item::Period(range) => period = Some(range),
                Item::Fuzzy(zxid) => fuzzy_until = zxid,
                item => replay(&mut nodes, item),
            };
            if self.sources.read(source, &query, &mut Vec::new(), read).await? {
                // A snapshot of Apache's server may have parts of the period's first changes.
                let period = period.filter(|range| range.from.zxid >= fuzzy_until);
                return Ok(period.map(|range| (State { nodes, position: range.from }, range.to)));
            }
        }
        Ok(None)
    }

    /// Visits everything after `last` up to `until`, across gaps. Returns where it has ended.
    pub(super) async fn walk(
        &self,
        mut last: Position,
        until: Moment,
        visitor: &mut impl Visitor,
    ) -> Outcome<Position> {
        while until.includes(last) {
            let (from, mut reasons) =
                match self.follow(&mut last, until, |item| visitor.visit(item)).await {
                    Err(UndoError::Gap(from, reasons)) => (from, reasons),
                    end => return end.map(|()| last),
                };
            let mut later = self.list(&[false, true], &mut reasons).await?;
            later.retain(|(position, _)| position.zxid > from.zxid);
            let Some(to) = self.load_first(later, &mut reasons).await? else {
                let current = self.sources.read_current(&self.selection).await?;
                let position = Position { zxid: current.zxid, time: now() };
                visitor.skip(Gap { from, to: State { nodes: current.nodes, position }, reasons });
                return Ok(position);
            };
            last = to.position;
            visitor.skip(Gap { from, to, reasons });
        }
        Ok(last)
    }

    /// Visits the transactions after `last` up to `until`, and advances `last`. Where one source's
    /// log ends, continues with another source. Fails with [`UndoError::Gap`] if no source has the
    /// next transaction.
    pub(super) async fn follow(
        &self,
        last: &mut Position,
        until: Moment,
        mut visit: impl FnMut(Item),
    ) -> Outcome {
        let (mut errors, mut index) = (self.sources.errors.clone(), 0);
        // The source whose log has ended at `last`.
        let mut exhausted = None;
        while let Some(source) = self.sources.all.get(index) {
            let (start, mut has_next, mut items) = (last.zxid, false, Vec::new());
            let query =
                self.sources.query(&self.selection, &format!("log&zxid={start}&until={until}"));
            let mut failure = Vec::new();
            // A stream can break within a transaction, which the next source then repeats.
            let read = self.sources.read(source, &query, &mut failure, |item| match item {
                Item::Reached(position) => {
                    items.drain(..).chain([item]).for_each(&mut visit);
                    *last = position;
                }
                Item::Next(_) => has_next = true,
                item => items.push(item),
            });
            // Only a disk's log ends with the present.
            if read.await? && (has_next || !source.is_archive) {
                return Ok(());
            }
            // Without progress, try the next source. After progress, try all other sources again.
            if last.zxid == start {
                index += 1;
            } else {
                (exhausted, index) = (Some(index), 0);
                errors.clone_from(&self.sources.errors);
            }
            index += usize::from(exhausted == Some(index));
            errors.extend(failure);
        }
        if until == Moment::Zxid(last.zxid) { Ok(()) } else { Err(UndoError::Gap(*last, errors)) }
    }

    /// The snapshots of the sources whose `is_archive` is among `kinds`, oldest first.
    async fn list(&self, kinds: &[bool], errors: &mut Vec<String>) -> Outcome<Vec<Snapshot<'a>>> {
        let (query, mut snapshots) = (self.sources.query(&self.selection, "snapshots"), Vec::new());
        for source in self.sources.all.iter().filter(|source| kinds.contains(&source.is_archive)) {
            let add = |item| {
                if let Item::Snapshot(position) = item {
                    snapshots.push((position, source));
                }
            };
            self.sources.read(source, &query, errors, add).await?;
        }
        snapshots.sort_by_key(|(position, _)| position.zxid);
        Ok(snapshots)
    }

    /// The snapshots from which a replay can reach `moment`, the best first. `snapshots` must be
    /// sorted oldest first.
    async fn bases(
        &self,
        mut snapshots: Vec<Snapshot<'a>>,
        moment: Moment,
    ) -> Outcome<Vec<Snapshot<'a>>> {
        snapshots.retain(|(position, _)| moment.includes(*position));
        snapshots.reverse();
        // A file's time is not from the leader's clock, so a snapshot may be later than it seems.
        // Prefer one whose next transaction shows that it is not.
        for (index, (Position { zxid, .. }, source)) in snapshots.iter().enumerate() {
            let mut is_proven = source.is_archive || !matches!(moment, Moment::Time(_));
            if !is_proven {
                let query =
                    self.sources.query(&self.selection, &format!("log&zxid={zxid}&until={zxid}"));
                let check =
                    |item| is_proven |= matches!(item, Item::Next(next) if moment.includes(next));
                self.sources.read(source, &query, &mut Vec::new(), check).await?;
            }
            if is_proven {
                snapshots.rotate_left(index);
                break;
            }
        }
        Ok(snapshots)
    }

    /// Loads the first of `snapshots` that can be read. `None` if none can; `errors` gets the
    /// reasons.
    async fn load_first(
        &self,
        snapshots: Vec<Snapshot<'_>>,
        errors: &mut Vec<String>,
    ) -> Outcome<Option<State>> {
        for snapshot in snapshots {
            if let Some((state, _)) = self.load(snapshot, errors).await? {
                return Ok(Some(state));
            }
        }
        Ok(None)
    }

    /// Reads the selected nodes of a snapshot. Returns them with the last transaction of which the
    /// snapshot may have parts. `None` if the source fails; `errors` gets the reason.
    async fn load(
        &self,
        (position, source): Snapshot<'_>,
        errors: &mut Vec<String>,
    ) -> Outcome<Option<(State, Zxid)>> {
        let query =
            self.sources.query(&self.selection, &format!("snapshot&zxid={}", position.zxid));
        let (mut nodes, mut fuzzy_until) = (Nodes::new(), position.zxid);
        let read = self.sources.read(source, &query, errors, |item| match item {
            Item::Fuzzy(zxid) => fuzzy_until = zxid,
            item => replay(&mut nodes, item),
        });
        Ok(read.await?.then_some((State { nodes, position }, fuzzy_until)))
    }
}
