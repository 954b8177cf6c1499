//! `history`: who changed a node, when, and from what to what.

use super::nodes::{Nodes, describe, node_json, replay};
use super::{
    Outcome, ReachableMembers, UndoError, count_nodes, execute, parse_path, path_option,
    show_progress,
};
use crate::arguments::Output;
use crate::process::Failure;
use crate::target::{Location, TargetOptions};
use crate::text::{printable, printable_json};
use clap::Args;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::io::{self, Write};
use zk_admin_api::history::JournalEntry;
use zk_admin_api::history::{Item, Node};
use zk_protocol::client::describe::{cut, operation_name};
use zk_protocol::ids::{SessionId, WallMs, Zxid};
use zk_protocol::moment::{Moment, Position, format_time};
use zk_protocol::paths::{is_same_or_below, parent};
use zk_protocol::txn::{TxnEntry, TxnHeader};

/// Deletions of one session with shorter pauses than this count as one series.
const SERIES_PAUSE_MS: i64 = 60_000;
/// Session ids that fit into a request's URL.
const SESSIONS_PER_REQUEST: usize = 1000;
/// The author of what the ensemble does itself.
const ENSEMBLE: SessionId = SessionId(0);

#[derive(Args)]
#[command(allow_missing_positional = true)]
pub struct HistoryCommand<L: Location> {
    #[command(flatten)]
    target: TargetOptions<L>,
    #[command(flatten)]
    options: HistoryArguments,
}

#[derive(Args)]
struct HistoryArguments {
    /// The node. It need not exist any more.
    #[arg(value_parser = parse_path)]
    path: String,
    /// Also list the changes of all nodes below it.
    #[arg(short = 'R', long)]
    recursive: bool,
    /// Only changes after this moment: "10 minutes ago", 2026-12-17T10:00:00Z, or a zxid. Default:
    /// all that a member's disk has.
    #[arg(long, value_name = "MOMENT", value_parser = crate::arguments::moment)]
    since: Option<Moment>,
    /// Only changes up to this moment.
    #[arg(long, value_name = "MOMENT", default_value = "latest", value_parser = crate::arguments::moment)]
    until: Moment,
    /// List only the newest changes; 0 lists all.
    #[arg(long, value_name = "COUNT", default_value_t = 100)]
    limit: usize,
    /// Output format. JSON has the complete data.
    #[arg(short, long, value_enum, default_value = "text")]
    output: Output,
}

struct Change {
    header: TxnHeader,
    path: String,
    before: Option<Node>,
    after: Option<Node>,
}

/// Deletions by one session, such as those of a `deleteall`.
#[derive(Clone)]
struct Series {
    /// The smallest subtree that has all deleted nodes.
    root: String,
    /// The session's first create since the series began.
    first_create: Option<Zxid>,
    first: TxnHeader,
    last_time: WallMs,
    count: usize,
}

#[derive(Default)]
struct Changes {
    start: Option<Position>,
    nodes: Nodes,
    newest: VecDeque<Change>,
    total: usize,
    series: HashMap<SessionId, Series>,
    longest_series: Option<Series>,
}

impl Changes {
    fn add(&mut self, item: Item, options: &HistoryArguments) {
        match item {
            Item::Snapshot(start) => *self = Changes { start: Some(start), ..Changes::default() },
            Item::Node(path, node) => drop(self.nodes.insert(path, node)),
            Item::Change(entry) => {
                let TxnHeader { zxid, time, .. } = entry.header;
                let is_listed =
                    !options.since.is_some_and(|since| since.includes(Position { zxid, time }));
                let change = self.apply(entry);
                // A deletion may have begun before --since.
                self.update_series(&change, is_listed);
                if is_listed {
                    self.list(change, options.limit);
                }
            }
            _ => {}
        }
    }

    fn apply(&mut self, entry: TxnEntry) -> Change {
        let (header, path) = (entry.header, entry.txn.path().unwrap_or_default().to_owned());
        let before = self.nodes.get(&path).cloned();
        replay(&mut self.nodes, entry);
        let after = self.nodes.get(&path).cloned();
        Change { header, path, before, after }
    }

    fn list(&mut self, change: Change, limit: usize) {
        self.newest.push_back(change);
        self.total += 1;
        if limit > 0 && self.total > limit {
            self.newest.pop_front();
        }
    }

    fn update_series(&mut self, change: &Change, is_listed: bool) {
        let (header, session) = (change.header, change.header.client_id);
        if change.before.is_none()
            && let Some(series) = self.series.get_mut(&session)
        {
            series.first_create.get_or_insert(header.zxid);
        }
        let deleted = match (&change.before, &change.after) {
            (Some(node), None) if session != ENSEMBLE && !node.kind.is_session() => node,
            _ => return,
        };
        // A session that keeps creating and deleting nodes does not form one long series.
        let series = self.series.remove(&session).filter(|it| {
            header.time.0.saturating_sub(it.last_time.0) < SERIES_PAUSE_MS
                && it.first_create.is_none_or(|zxid| deleted.czxid < zxid)
        });
        let mut series = series.unwrap_or_else(|| Series {
            root: change.path.clone(),
            first_create: None,
            first: header,
            last_time: header.time,
            count: 0,
        });
        (series.last_time, series.count) = (header.time, series.count + 1);
        while series.root.len() > 1 && !is_same_or_below(&change.path, &series.root) {
            series.root = parent(&series.root).to_owned();
        }
        if is_listed && self.longest_series.iter().all(|it| series.count >= it.count) {
            self.longest_series = Some(series.clone());
        }
        self.series.insert(session, series);
    }
}

/// Entries of the session journals, by session and zxid.
#[derive(Default)]
struct Authors(BTreeMap<(String, Zxid), JournalEntry>);

impl Authors {
    /// Asks all members, because a session may have been connected to any of them.
    async fn read(members: &ReachableMembers, headers: &[TxnHeader]) -> Self {
        let (mut authors, mut errors) = (Authors::default(), members.errors.clone());
        let headers = headers.iter().filter(|it| it.client_id != ENSEMBLE);
        for (member, archive) in members.sources() {
            let wanted = headers.clone().filter(|it| !archive || authors.of(it).is_none());
            let times = wanted.clone().map(|it| it.time.0);
            let Some((since, until)) = times.clone().min().zip(times.max()) else {
                continue;
            };
            let sessions: BTreeSet<_> = wanted.map(|it| it.client_id.to_string()).collect();
            for sessions in Vec::from_iter(sessions).chunks(SESSIONS_PER_REQUEST) {
                let sessions = sessions.join(",");
                let url = format!(
                    "/commands/session_journal?archive={archive}&since={since}&until={until}&sessions={sessions}"
                );
                let mut stage = None;
                let read = members.target.read_items(member, &url, |item| match item {
                    Item::Progress(label, done) => show_progress(&mut stage, label, done),
                    item => authors.add(item),
                });
                if let Err(error) = read.await {
                    errors.push(error.to_string());
                    break;
                }
            }
        }
        for error in errors {
            eprintln!("warning: some clients may be unknown: {error}");
        }
        authors
    }

    fn add(&mut self, item: Item) {
        if let Item::Session(line) = item
            && let Ok(entry) = serde_json::from_str::<JournalEntry>(&line)
        {
            self.0.insert((entry.session.clone(), entry.after), entry);
        }
    }

    fn of(&self, header: &TxnHeader) -> Option<&JournalEntry> {
        let session = header.client_id.to_string();
        let (_, entry) = self.0.range(..(session.clone(), header.zxid)).next_back()?;
        (entry.session == session).then_some(entry)
    }

    fn name(&self, header: &TxnHeader) -> String {
        match self.of(header) {
            Some(entry) if entry.identities.is_empty() => format!("anonymous@{}", entry.address),
            Some(entry) => {
                let names = Vec::from_iter(entry.identities.iter().map(|it| escape_identity(it)));
                printable(&format!("{}@{}", names.join(","), entry.address))
            }
            None if header.client_id == ENSEMBLE => "ensemble".to_owned(),
            None => "unknown".to_owned(),
        }
    }
}

/// Anybody can choose a `digest` name. It must not look like a column, an identity or an address.
fn escape_identity(identity: &str) -> String {
    let escape = |c: char| {
        if identity.starts_with("digest:") && (c.is_whitespace() || ",@".contains(c)) {
            c.escape_unicode().to_string()
        } else {
            c.to_string()
        }
    };
    identity.chars().map(escape).collect()
}

impl<L: Location> HistoryCommand<L> {
    pub(crate) fn execute(self) -> Result<(), Failure> {
        execute(async { self.options.run(ReachableMembers::find(self.target).await?).await })
    }
}

impl HistoryArguments {
    async fn run(&self, members: ReachableMembers) -> Outcome {
        let changes = match self.read(&members, self.since).await {
            Err(error @ UndoError::Unavailable(_)) if self.since.is_some() => {
                let mut changes = self.read(&members, None).await;
                let disk_start = changes.as_ref().ok().and_then(|it| it.start);
                if let Some(start) = members.archive_start()
                    && disk_start.is_none_or(|it| start < it.zxid)
                {
                    changes = self.read(&members, Some(Moment::Zxid(start))).await.or(changes);
                }
                let changes = changes?;
                eprintln!("warning: the list begins later than --since, because {error}");
                changes
            }
            changes => changes?,
        };
        let listed = changes.newest.iter().map(|change| change.header);
        let headers: Vec<_> =
            listed.chain(changes.longest_series.as_ref().map(|it| it.first)).collect();
        let authors = Authors::read(&members, &headers).await;
        let printed = match self.output {
            Output::Text if changes.total > 0 => print_table(&changes, &authors),
            Output::Text => Ok(()),
            Output::Json => print_json(&changes, &authors),
        };
        self.print_summary(&changes, &authors);
        match printed {
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(()),
            printed => Ok(printed?),
        }
    }

    async fn read(&self, members: &ReachableMembers, since: Option<Moment>) -> Outcome<Changes> {
        let mut query = format!("recursive={}&until={}", self.recursive, self.until);
        query.extend(since.map(|since| format!("&since={since}")));
        let mut changes = Changes::default();
        members.read_history(&self.path, &query, |item| changes.add(item, self)).await?;
        Ok(changes)
    }

    fn print_summary(&self, changes: &Changes, authors: &Authors) {
        let since = match (self.since, changes.start) {
            (Some(since), Some(start)) if since.includes(start) => since.to_string(),
            (_, start) => start.map(|it| format_time(it.time)).unwrap_or_default(),
        };
        let period = match self.until {
            Moment::Latest => format!("since {since}"),
            until => format!("between {since} and {until}"),
        };
        match (changes.newest.len(), changes.total) {
            (_, 0) if changes.nodes.is_empty() => {
                eprintln!("{} has not existed {period}.", printable(&self.path))
            }
            (_, 0) => eprintln!("No changes {period}."),
            (listed, total) if listed == total => eprintln!("These are all changes {period}."),
            (listed, total) => eprintln!(
                "These are the last {listed} of {total} changes {period}; --limit 0 lists all."
            ),
        }
        match &changes.longest_series {
            Some(Series { root, first, count, .. }) if self.recursive => eprintln!(
                "The largest deletion began at {}: {} by {}.\nTo undo it, run restore with {} --before {}",
                format_time(first.time),
                count_nodes(*count),
                authors.name(first),
                path_option(root),
                first.zxid
            ),
            Some(_) => eprintln!(
                "Children are deleted before their parent; --recursive shows where a deletion began."
            ),
            None => {}
        }
    }
}

fn print_table(changes: &Changes, authors: &Authors) -> io::Result<()> {
    let mut rows =
        vec![["TIME", "ZXID", "SESSION", "CLIENT", "OPERATION", "NODE"].map(String::from)];
    for Change { header, path, before, after } in &changes.newest {
        rows.push([
            format_time(header.time),
            header.zxid.to_string(),
            header.client_id.to_string(),
            authors.name(header),
            operation_name(header.op).to_owned(),
            printable(&format!("{}  {}", cut(path), describe(before.as_ref(), after.as_ref()))),
        ]);
    }
    // One client's long name must not widen all rows.
    let width = |column: usize| rows.iter().map(|row| row[column].len().min(48)).max().unwrap_or(0);
    let widths: [usize; 6] = std::array::from_fn(width);
    rows.iter().try_for_each(|row| {
        let cells = row.iter().zip(widths).map(|(cell, width)| format!("{cell:width$}"));
        writeln!(io::stdout(), "{}", Vec::from_iter(cells).join("  ").trim_end())
    })
}

fn print_json(changes: &Changes, authors: &Authors) -> io::Result<()> {
    for Change { header, path, before, after } in &changes.newest {
        let author = authors.of(header);
        let line = json!({
            "time": format_time(header.time),
            "zxid": header.zxid.to_string(),
            "session": header.client_id.to_string(),
            "address": author.map(|it| &it.address),
            "identities": author.map(|it| &it.identities),
            "operation": operation_name(header.op),
            "path": path,
            "before": before.as_ref().map(node_json),
            "after": after.as_ref().map(node_json),
        });
        writeln!(io::stdout(), "{}", printable_json(&line.to_string()))?;
    }
    Ok(())
}
