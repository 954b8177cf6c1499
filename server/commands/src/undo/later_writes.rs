//! Who has written to the nodes after a restore's moment, and which of those writes the restore
//! would discard. No I/O.

use super::authors::{Author, Authors, join_first};
use super::nodes::{Nodes, data, has_same_content, is_sequential};
use super::plan::{Action, Difference};
use serde_json::{Value, json};
use std::collections::{BTreeMap, HashSet};
use zk_protocol::ids::SessionId;
use zk_protocol::paths::parent;

/// Clients in a line of text.
const NAMES_MAX: usize = 3;

/// The writes after the moment.
#[derive(Default)]
pub(super) struct LaterWrites {
    by_path: BTreeMap<String, Writes>,
    closed: HashSet<SessionId>,
}

/// The writes to one node.
#[derive(Default)]
struct Writes {
    /// The last one of each session, sorted by session.
    writers: Vec<Author>,
    /// Whether any of them is no deletion.
    has_content: bool,
    /// Whether one of them may be in a gap of the history.
    has_unknown_writer: bool,
    /// Whether the node has nothing but what the accident has left, and what a restore writes.
    is_as_left: bool,
    /// The last overwrite that belongs to the accident.
    overwrite: Option<Author>,
    /// The last deletion that belongs to the accident.
    deletion: Option<Author>,
}

/// A node whose content a restore replaces, with the later writes that this discards.
pub(super) struct Loss<'a> {
    pub(super) path: &'a str,
    /// Whether the restore only brings the node back, and those writes are only deletions.
    is_deletion: bool,
    pub(super) writers: Vec<Author>,
    has_unknown_writer: bool,
    is_as_left: bool,
    /// Whether the node was taken from a queue that no client has deleted.
    is_consumed: bool,
    /// A write of the accident that may be an application's normal work, unless a person made it.
    pub(super) doubtful: Option<Author>,
}

impl LaterWrites {
    /// Records a write. It has no `writer` if it belongs to the accident, or if the ensemble itself
    /// has made it, for example by deleting an empty container.
    pub(super) fn add(&mut self, path: &str, writer: Option<Author>, is_deletion: bool) {
        let Writes { writers, has_content, .. } = self.by_path.entry(path.to_owned()).or_default();
        *has_content |= !is_deletion;
        let Some(writer) = writer else { return };
        match writers.binary_search_by_key(&writer.session, |other| other.session) {
            Ok(index) => writers[index] = writer,
            Err(index) => writers.insert(index, writer),
        }
    }

    /// Records who has made a write that belongs to the accident.
    pub(super) fn blame(&mut self, path: &str, culprit: Author, is_deletion: bool) {
        let writes = self.by_path.entry(path.to_owned()).or_default();
        match is_deletion {
            true => writes.deletion = Some(culprit),
            false => writes.overwrite = Some(culprit),
        }
    }

    /// Records that a node differs after a gap. A missing node is news only if no write explains it.
    pub(super) fn add_in_gap(&mut self, path: &str, is_deletion: bool) {
        if !is_deletion || !self.by_path.contains_key(path) {
            let writes = self.by_path.entry(path.to_owned()).or_default();
            writes.has_unknown_writer = true;
            writes.has_content |= !is_deletion;
        }
    }

    pub(super) fn mark_as_left(&mut self, path: &str) {
        self.by_path.entry(path.to_owned()).or_default().is_as_left = true;
    }

    pub(super) fn has_writers(&self, path: &str) -> bool {
        self.by_path.get(path).is_some_and(|writes| !writes.writers.is_empty())
    }

    /// Forgets the writes to a node that have left no trace.
    pub(super) fn forget(&mut self, path: &str) {
        self.by_path.remove(path);
    }

    pub(super) fn close(&mut self, session: SessionId) {
        self.closed.insert(session);
    }

    fn is_open(&self, session: SessionId) -> bool {
        !self.closed.contains(&session)
    }

    /// What the `differences` of a plan discard from the nodes `current`.
    pub(super) fn losses<'a>(
        &self,
        differences: &[Difference<'a>],
        current: &Nodes,
    ) -> Vec<Loss<'a>> {
        let losses = differences.iter().filter(|difference| replaces_content(difference));
        let losses = losses.filter_map(|&Difference { path, now, .. }| {
            let writes = self.by_path.get(path)?;
            // The ensemble deletes an empty container, and is no writer.
            let is_emptied = |queue: &Writes| queue.writers.is_empty() && queue.deletion.is_none();
            let has_queue = current.contains_key(parent(path))
                || self.by_path.get(parent(path)).is_some_and(is_emptied);
            let is_consumed = now.is_none() && is_sequential(path) && has_queue;
            let consumer = if is_consumed { writes.deletion } else { None };
            Some(Loss {
                path,
                is_deletion: now.is_none() && !writes.has_content,
                is_consumed,
                doubtful: writes.overwrite.or(consumer),
                writers: writes.writers.clone(),
                has_unknown_writer: writes.has_unknown_writer,
                is_as_left: writes.is_as_left,
            })
        });
        losses.collect()
    }
}

impl Loss<'_> {
    /// Who has written the node, and who still uses it, as JSON and as text.
    pub(super) fn describe(
        &self,
        watchers: &[Author],
        authors: &Authors,
        writes: &LaterWrites,
    ) -> (Value, String) {
        let names = self.writers.iter().map(|&writer| match writes.is_open(writer.session) {
            true => format!("{} (still connected)", authors.name(writer)),
            false => authors.name(writer),
        });
        let unknown =
            self.has_unknown_writer.then(|| "a client in a gap of the history".to_owned());
        let verb = if self.is_deletion { "deleted" } else { "written" };
        let mut text = format!("{verb} by {}", join_first(names.chain(unknown), NAMES_MAX));
        if !watchers.is_empty() {
            let names = watchers.iter().map(|&watcher| authors.name(watcher));
            text += &format!("; watched by {}", join_first(names, NAMES_MAX));
        }
        let writers = self.writers.iter().map(|&writer| {
            json!({"client": authors.json(writer), "connected": writes.is_open(writer.session)})
        });
        let json = json!({
            "writers": Value::from_iter(writers),
            "inGap": self.has_unknown_writer,
            "watchers": Value::from_iter(watchers.iter().map(|&watcher| authors.json(watcher))),
        });
        (json, text)
    }
}

/// Whether a restore changes more of a node than its versions and its counter.
fn replaces_content(difference: &Difference<'_>) -> bool {
    match (difference.then, difference.now) {
        // A kept node keeps its kind.
        (Some(then), Some(now)) if difference.action == Action::Keep => {
            !now.kind.is_session() && (data(then) != data(now) || then.acl != now.acl)
        }
        (Some(then), Some(now)) => !has_same_content(then, now),
        _ => difference.action != Action::Keep,
    }
}

/// Whether one session's deletions are all that a restore undoes. Then they are the accident, even if
/// no option names them. A queue's consumer makes no accident.
pub(super) fn is_one_deletion(losses: &[Loss<'_>]) -> bool {
    let sessions = losses.iter().flat_map(|loss| {
        let known = loss.writers.iter().map(|writer| Some(writer.session));
        known.chain(loss.has_unknown_writer.then_some(None))
    });
    losses.iter().all(|loss| loss.is_deletion && !loss.is_consumed)
        && HashSet::<_>::from_iter(sessions).len() <= 1
}

/// Leaves only the writes that need consent. With `excuses_own`, those that are `is_own` need none.
/// Nor do writes that an own one has undone already. The accident's own overwrites, and the items that
/// it took from a queue, need consent unless their author `is_person`.
pub(super) fn keep_foreign(
    losses: &mut Vec<Loss<'_>>,
    is_own: impl Fn(Author) -> bool,
    is_person: impl Fn(Author) -> bool,
    excuses_own: bool,
) {
    losses.retain_mut(|loss| {
        let last = loss.writers.iter().max_by_key(|writer| writer.at.zxid);
        if loss.is_as_left && last.is_some_and(|last| is_own(*last)) {
            (loss.writers, loss.has_unknown_writer) = (Vec::new(), false);
        }
        loss.writers.retain(|writer| !(excuses_own && is_own(*writer)));
        loss.writers.extend(loss.doubtful.filter(|culprit| !is_person(*culprit)));
        loss.has_unknown_writer || !loss.writers.is_empty()
    });
}
