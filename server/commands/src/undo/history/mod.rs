//! `history`: who changed a subtree, when, and from what to what.

mod changes;
mod print;

pub use print::HistoryCommand;

use super::accidents::{Change, Series};
use super::authors::{Author, Authors};
use super::sources::Sources;
use super::{Outcome, UndoError, parse_path};
use crate::arguments::moment;
use crate::process::Failure;
use crate::target::Target;
use crate::text::{as_strs, printable};
use changes::{Changes, Reach};
use clap::Args;
use serde_json::Value;
use zk_protocol::client::describe::cut;
use zk_protocol::moment::{Moment, Position, Range};

/// By this factor, a period grows while its likeliest accident may begin before it.
const GROWTH: usize = 8;

/// The changes to list.
#[derive(Args)]
pub struct HistoryQuery {
    /// The root of the subtree. It need not exist any more.
    #[arg(value_parser = parse_path)]
    pub path: String,
    /// Leave out the nodes below it.
    #[arg(long)]
    pub node_only: bool,
    /// Only changes after this moment: 1h, 2026-12-17T10:00:00Z, or a zxid. Default: as far back as
    /// --limit needs, and the members' disks reach.
    #[arg(long, value_name = "MOMENT", value_parser = moment)]
    pub since: Option<Moment>,
    /// Only changes up to this moment.
    #[arg(long, value_name = "MOMENT", default_value = "latest", value_parser = moment)]
    pub until: Moment,
    /// List only the newest changes; 0 lists all.
    #[arg(long, value_name = "COUNT", default_value_t = 100)]
    pub limit: usize,
}

/// The client behind a session.
pub struct Client {
    /// As escaped text, such as `LOGIN@ADDRESS (pod NAMESPACE/NAME)`.
    pub name: String,
    json: Value,
}

/// A series of changes that was probably a mistake.
pub struct Accident {
    /// Its first change, or the start of its gap.
    pub start: Position,
    /// `None` if it is in a gap.
    pub client: Option<Client>,
    /// Whether it has deleted nodes, or else overwritten them.
    pub is_deletion: bool,
    /// The smallest subtree that has all of its nodes.
    pub root: String,
    /// The number of its changes.
    pub count: usize,
    /// Why the user may not want to undo it.
    pub doubt: Option<String>,
    /// The arguments of the `restore` that undoes it.
    pub arguments: Vec<String>,
    /// That whole command.
    pub undo: String,
}

impl Accident {
    /// What happened, as an escaped phrase.
    pub fn what(&self) -> String {
        let root = printable(&cut(&self.root));
        match (self.is_deletion, self.count) {
            (true, 1) => format!("deleted {root}"),
            (true, count) => format!("deleted {count} nodes of {root}"),
            (false, 1) => format!("changed {root}"),
            (false, count) => format!("made {count} changes in {root}"),
        }
    }
}

/// The answer to a [`HistoryQuery`].
pub struct History {
    /// The newest changes, oldest first. One in a gap has no client.
    pub changes: Vec<(Change, Option<Client>)>,
    /// The number of all changes in the period.
    pub total: usize,
    /// Where the replay began.
    pub start: Position,
    /// "since …" or "between … and …".
    pub period: String,
    /// Whether the period has only the newest of the changes that the members' disks have.
    pub is_recent: bool,
    /// The start of the archive, if that has older changes.
    pub archive_start: Option<Position>,
    /// The parts of the period that no source has.
    pub gaps: Vec<Range>,
    /// The likeliest first.
    pub accidents: Vec<Accident>,
    /// The highest ancestor of the path that was deleted.
    pub deleted_ancestor: Option<String>,
    /// Why sources can't be read.
    pub unavailable: Vec<String>,
    /// Set if the list does not cover the period, or if the path did not exist in it.
    pub failure: Option<Failure>,
    has_no_trace: bool,
}

impl HistoryQuery {
    /// Reads the changes from the members. Needs the superuser.
    pub async fn read(&self, target: Target) -> Result<History, Failure> {
        let sources = &Sources::find(target).await?;
        let mut reach = match (self.since, self.limit) {
            (None, limit @ 1..) => Reach::Newest(limit),
            (since, _) => Reach::Since(since),
        };
        loop {
            match self.read_from(sources, reach).await? {
                Ok(history) => return Ok(history),
                Err(further) => reach = further,
            }
        }
    }

    /// Reads the changes within `reach`. The inner error is a further reach, if the answer needs that.
    async fn read_from(&self, sources: &Sources, reach: Reach) -> Outcome<Result<History, Reach>> {
        let changes = Changes::read(sources, self, &self.path, reach).await?;
        // An archive can have months of transactions. Without --since, it is the last resort.
        let may_use_archive = !matches!(reach, Reach::Since(Some(_))) && !changes.is_recent;
        let archive_start = sources
            .archive_start()
            .filter(|start| may_use_archive && start.zxid < changes.start.zxid);
        let is_too_early = !self.until.includes(changes.start);
        match archive_start {
            Some(start) if is_too_early || changes.has_no_trace() => {
                return Ok(Err(Reach::Since(Some(Moment::Zxid(start.zxid)))));
            }
            _ if is_too_early => {
                return Err(UndoError::TooEarly(changes.start, sources.errors.clone()));
            }
            _ => {}
        }

        // If the path went with an ancestor, undoing only its own deletion would leave the rest broken.
        let wider = match (&changes.removal, &changes.deleted_ancestor) {
            (Some(_), Some(ancestor)) if !self.node_only => {
                Some(Changes::read(sources, self, ancestor, reach).await?)
            }
            _ => None,
        };
        let searched = wider.as_ref().unwrap_or(&changes);
        let listed = changes.newest.iter().rev().filter_map(Change::author);
        let candidates = searched.accidents.candidates();
        let candidates = candidates.into_iter().filter_map(|series| series.author);
        let wanted = Vec::from_iter(listed.clone().chain(candidates));
        let mut authors = Authors::read(sources, &wanted).await?;
        let Some(likely) = whole_accidents(searched, changes.removal.as_ref(), &authors) else {
            let asked = if let Reach::Newest(count) = reach { count } else { 0 };
            let count = searched.total.max(asked).saturating_mul(GROWTH);
            return Ok(Err(Reach::Newest(count)));
        };

        let target = &sources.target;
        let shown = likely.iter().filter_map(|series| series.author).chain(listed);
        authors.find_pods(target, shown).await;
        let describe = |series| describe_accident(series, searched, &authors, target);
        let accidents = Vec::from_iter(likely.into_iter().map(describe));
        let with_client = |change: Change| {
            let client = change.author().map(|author| client(author, &authors));
            (change, client)
        };
        Ok(Ok(History {
            failure: changes.check(sources).err().map(Failure::from),
            has_no_trace: changes.has_no_trace(),
            period: changes.period(),
            total: changes.total,
            start: changes.start,
            is_recent: changes.is_recent,
            archive_start,
            gaps: changes.gaps.iter().map(|(gap, _)| *gap).collect(),
            accidents,
            deleted_ancestor: changes.deleted_ancestor,
            changes: changes.newest.into_iter().map(with_client).collect(),
            unavailable: authors.errors.clone(),
        }))
    }
}

/// The likely accidents, without those that may begin before the period that was `searched`: their undo
/// would bring back only a part. `None` if the period is too short for the deletion `removal`, or for the
/// likeliest accident.
fn whole_accidents<'a>(
    searched: &'a Changes<'_>,
    removal: Option<&Change>,
    authors: &Authors,
) -> Option<Vec<&'a Series>> {
    let is_person = |author| authors.is_person(author);
    let mut likely = searched.accidents.likely(&searched.nodes, removal, is_person);
    if !searched.is_recent {
        return Some(likely);
    }

    let may_be_cut = |series: &Series| {
        let is_new =
            series.author.is_some_and(|author| authors.begins_after(author, searched.start.zxid));
        !is_new && series.may_precede(searched.start)
    };
    // An application's other series are mostly its normal work, which may never pause.
    likely.retain(|series| {
        let is_asked = removal.is_some_and(|removal| series.has(removal));
        let by_person = series.author.is_some_and(is_person);
        is_asked || by_person || series.is_pure_deletion() || !may_be_cut(series)
    });
    if removal.is_some_and(|removal| removal.at.zxid <= searched.start.zxid)
        || likely.first().is_some_and(|first| may_be_cut(first))
    {
        return None;
    }
    likely.retain(|series| !may_be_cut(series));
    Some(likely)
}

fn client(author: Author, authors: &Authors) -> Client {
    Client { name: authors.name(author), json: authors.json(author) }
}

fn describe_accident(
    series: &Series,
    searched: &Changes<'_>,
    authors: &Authors,
    target: &Target,
) -> Accident {
    let doubt = match (series.restored_node(&searched.nodes), series.author) {
        (Some(path), _) => {
            let state = if series.is_deletion { "exists" } else { "has its earlier value" };
            Some(format!("already undone: {} {state} again", printable(&cut(path))))
        }
        (None, Some(author)) if !authors.is_person(author) => {
            Some("an application's normal work".to_owned())
        }
        _ if series.has_unread_past && searched.is_recent => {
            Some("a repair of an earlier change, which --since would show".to_owned())
        }
        _ => None,
    };
    let arguments = series.undo_arguments(Some(Moment::Zxid(series.last.zxid)));
    Accident {
        start: series.start,
        client: series.author.map(|author| client(author, authors)),
        is_deletion: series.is_deletion,
        root: series.root.clone(),
        count: series.count,
        doubt,
        undo: target.command("restore", &as_strs(&arguments)),
        arguments,
    }
}
