//! Groups destructive changes into series, and chooses those that were probably mistakes. No I/O.

use super::authors::{Author, ENSEMBLE};
use super::culprit::Culprit;
use super::nodes::{Nodes, describe, is_sequential, replay};
use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use zk_admin_api::history::{Item, Node};
use zk_protocol::client::describe::operation_name;
use zk_protocol::ephemeral::EphemeralKind;
use zk_protocol::ids::{SessionId, Zxid};
use zk_protocol::moment::{Moment, Position};
use zk_protocol::paths::{is_same_or_below, parent};

/// Changes of one session with shorter pauses than this count as one series.
pub(super) const PAUSE_MS: i64 = 60_000;
/// A busy application must not displace the series of other sessions.
const SERIES_PER_SESSION: usize = 3;
const OFFERS_MAX: usize = 5;
/// A node that one session overwrites this often in a row holds an application's state, such as a counter.
const LIVE_OVERWRITES: usize = 3;

/// The zxid that names the state just before a transaction. For the first transaction of an epoch,
/// that is the epoch's start, which `--at` accepts too.
pub(super) fn preceding(zxid: Zxid) -> Zxid {
    Zxid(zxid.0.max(1) - 1)
}

/// A hash of a node's data and ACL. It only chooses what to suggest, so a collision does no harm.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Content(u64);

impl Content {
    fn of(node: &Node) -> Self {
        let mut hasher = DefaultHasher::new();
        (&node.data, &node.acl).hash(&mut hasher);
        Content(hasher.finish())
    }
}

/// A change of one node.
#[derive(Clone)]
pub struct Change {
    /// `None` if the change is in a gap.
    pub session: Option<SessionId>,
    /// Its transaction, or the last one before its gap.
    pub at: Position,
    /// Such as `setData`.
    pub operation: &'static str,
    /// The node.
    pub path: String,
    /// `None` for a create.
    pub before: Option<Node>,
    /// `None` for a deletion.
    pub after: Option<Node>,
    /// Whether an ephemeral node was deleted because its session has expired or was closed.
    pub ends_session: bool,
}

impl Change {
    /// If the item is a change, applies it to `nodes` and returns it with the node's two states.
    pub(super) fn replay(nodes: &mut Nodes, item: Item) -> Option<Self> {
        let Item::Change(entry) = &item else { return None };
        let (header, path) = (entry.header, entry.txn.path().unwrap_or_default().to_owned());
        let before = nodes.get(&path).cloned();
        replay(nodes, item);
        let after = nodes.get(&path).cloned();
        // A session with many nodes ends in several transactions. Only the last one names it.
        let is_ephemeral = before.as_ref().is_some_and(|node| node.kind.is_session());
        let ends_session = header.client_id == ENSEMBLE && is_ephemeral && after.is_none();
        Some(Change {
            session: Some(header.client_id),
            at: Position { zxid: header.zxid, time: header.time },
            operation: operation_name(header.op),
            path,
            before,
            after,
            ends_session,
        })
    }

    /// What has changed, in one line.
    pub fn describe(&self) -> String {
        let cause = if self.ends_session { ", its session has ended" } else { "" };
        describe(self.before.as_ref(), self.after.as_ref()) + cause
    }

    /// The session that made the change. `None` if the change is in a gap.
    pub(super) fn author(&self) -> Option<Author> {
        self.session.map(|session| Author { session, at: self.at })
    }

    /// The node's earlier state, if the change destroyed it. `None` for a create, for a write of
    /// the same content, and for routine changes, such as a session's deletion of its own ephemeral
    /// node.
    pub(super) fn victim(&self) -> Option<&Node> {
        let node = self.before.as_ref()?;
        let is_routine = match (self.session, node.kind) {
            (None, kind) => kind.is_session(),
            (Some(session), EphemeralKind::Session(owner)) => session == owner,
            (Some(session), _) => session == ENSEMBLE || node.czxid == self.at.zxid,
        };
        let is_same = self
            .after
            .as_ref()
            .is_some_and(|after| after.data == node.data && after.acl == node.acl);
        (!is_routine && !is_same).then_some(node)
    }
}

/// Deletions by one session, such as those of a `deleteall`, or its overwrites.
#[derive(Clone)]
pub(super) struct Series {
    /// `None` if the series is in a gap.
    pub(super) author: Option<Author>,
    /// Its first change.
    pub(super) start: Position,
    /// Its latest change.
    pub(super) last: Position,
    pub(super) is_deletion: bool,
    /// The smallest subtree that has all of its nodes.
    pub(super) root: String,
    pub(super) count: usize,
    /// Its first node that a restore can bring back, with the content that the series destroyed.
    sample: Option<(String, Content)>,
    /// Whether each of its changes has reverted the node's previous overwrite, as a restore does.
    is_reversal: bool,
    /// Whether each of its nodes had been overwritten before the replay began, and not since.
    pub(super) has_unread_past: bool,
    /// Whether it overwrote an application's state, which an undo would wind back.
    has_live_node: bool,
    /// Whether it has only deleted sequential nodes, as a queue's consumer does.
    is_consumption: bool,
    /// Whether it has deleted `root`, and nodes below it.
    is_whole_subtree: bool,
    /// The creation of its oldest node.
    oldest: Zxid,
    /// The session's first create since the series began.
    first_create: Option<Zxid>,
    /// Whether a create follows its last change.
    is_interrupted: bool,
    /// Whether any of its changes is in the requested period.
    is_listed: bool,
}

impl Series {
    /// The value for `restore --at` that undoes the whole series.
    pub(super) fn undo_zxid(&self) -> Zxid {
        match self.author {
            Some(_) => preceding(self.start.zxid),
            // `start` already is the last transaction before the gap.
            None => self.start.zxid,
        }
    }

    /// The arguments of the `restore` that undoes the series up to `until`, and nothing else. In a
    /// gap, only the whole moment can return.
    pub(super) fn undo_arguments(&self, until: Option<Moment>) -> Vec<String> {
        let culprit =
            self.author.map(|author| Culprit::new(author.session, self.is_deletion, until));
        culprit.unwrap_or_default().arguments(&self.root, Moment::Zxid(self.undo_zxid()))
    }

    /// Whether the series is so near to `start`, the first moment that was read, that it may be older.
    pub(super) fn may_precede(&self, start: Position) -> bool {
        self.start.time.0.saturating_sub(start.time.0) < PAUSE_MS
    }

    /// Whether it only deletes, and its session has created nothing since it began.
    pub(super) fn is_pure_deletion(&self) -> bool {
        self.is_deletion && self.first_create.is_none()
    }

    /// Whether the series has this deletion.
    pub(super) fn has(&self, deletion: &Change) -> bool {
        self.is_deletion
            && self.author.map(|author| author.session) == deletion.session
            && (self.start.zxid..=self.last.zxid).contains(&deletion.at.zxid)
            && is_same_or_below(&deletion.path, &self.root)
    }

    /// Whether the series overwrote a node that is gone in the current `nodes`. The later deletion is
    /// then the likelier accident.
    fn is_outdated(&self, nodes: &Nodes) -> bool {
        !self.is_deletion && self.sample.as_ref().is_some_and(|(path, _)| !nodes.contains_key(path))
    }

    /// A node of the series that is back in the current `nodes`: a deleted one that exists, or an
    /// overwritten one that has its earlier content.
    pub(super) fn restored_node(&self, nodes: &Nodes) -> Option<&str> {
        let (path, destroyed) = self.sample.as_ref()?;
        let node = nodes.get(path)?;
        (self.is_deletion || Content::of(node) == *destroyed).then_some(path)
    }
}

/// Collects the series of destructive changes, from which `history` chooses what to offer for undo.
#[derive(Default)]
pub(super) struct Accidents {
    /// The last series by session and `is_deletion`.
    recent: HashMap<(Option<SessionId>, bool), Vec<Series>>,
    largest_deletion: Option<Series>,
    /// A node that has existed for long seldom is deleted by routine.
    oldest_node_deletion: Option<Series>,
    /// By path, for each existing node that was overwritten.
    overwritten: HashMap<String, Overwrites>,
}

/// The overwrites of one node.
#[derive(Default)]
struct Overwrites {
    /// What the last one has destroyed.
    destroyed: Option<Content>,
    /// Its session, and how many that has made in a row. The count stays once the node is live.
    session: Option<SessionId>,
    count: usize,
}

impl Overwrites {
    /// Records an overwrite. Returns whether it has reverted the one before.
    fn add(&mut self, session: Option<SessionId>, destroyed: Content, written: Content) -> bool {
        if self.session != session && !self.is_live() {
            (self.session, self.count) = (session, 0);
        }
        self.count += 1;
        self.destroyed.replace(destroyed) == Some(written)
    }

    fn is_live(&self) -> bool {
        self.count >= LIVE_OVERWRITES
    }
}

impl Accidents {
    /// Records a change. Returns the series that the change begins or continues, or `None` if the
    /// change destroys nothing. `is_listed` says whether the change is in the requested period.
    pub(super) fn add(&mut self, change: &Change, is_listed: bool) -> Option<&Series> {
        let Change { session, at, .. } = *change;
        if change.before.is_none()
            && session.is_some()
            && let Some(series) =
                self.recent.get_mut(&(session, true)).and_then(|all| all.last_mut())
        {
            series.first_create.get_or_insert(at.zxid);
            series.is_interrupted = true;
        }

        let is_deletion = change.after.is_none();
        if is_deletion {
            self.overwritten.remove(&change.path);
        }

        let victim = change.victim()?;
        let destroyed = Content::of(victim);
        let has_unread_past = !is_deletion
            && (victim.version, victim.aversion) != (0, 0)
            && !self.overwritten.contains_key(&change.path);
        let (is_reversal, is_live) = change.after.as_ref().map_or((false, false), |after| {
            let overwrites = self.overwritten.entry(change.path.clone()).or_default();
            (overwrites.add(session, destroyed, Content::of(after)), overwrites.is_live())
        });
        let recent = self.recent.entry((session, is_deletion)).or_default();
        let continued = recent.pop_if(|series| match session {
            // A session that keeps creating and deleting nodes does not form one long series.
            Some(_) => {
                at.time.0.saturating_sub(series.last.time.0) < PAUSE_MS
                    && (!series.is_interrupted || Some(victim.czxid) < series.first_create)
            }
            // In a gap, only the nodes of one subtree are known to belong together.
            None => series.start == at && is_same_or_below(&change.path, &series.root),
        });
        let mut series = continued.unwrap_or_else(|| Series {
            author: change.author(),
            start: at,
            last: at,
            is_deletion,
            root: change.path.clone(),
            count: 0,
            sample: None,
            is_reversal,
            has_unread_past,
            has_live_node: false,
            is_consumption: is_deletion,
            is_whole_subtree: false,
            oldest: victim.czxid,
            first_create: None,
            is_interrupted: false,
            is_listed,
        });

        series.last = at;
        series.count += 1;
        series.is_interrupted = false;
        series.is_reversal &= is_reversal;
        series.has_unread_past &= has_unread_past;
        series.has_live_node |= is_live;
        series.is_consumption &= is_sequential(&change.path);
        if !victim.kind.is_session() {
            series.sample.get_or_insert_with(|| (change.path.clone(), destroyed));
        }
        series.oldest = series.oldest.min(victim.czxid);
        series.is_listed = is_listed;
        while series.root.len() > 1 && !is_same_or_below(&change.path, &series.root) {
            series.root = parent(&series.root).to_owned();
        }
        series.is_whole_subtree = is_deletion && series.count > 1 && series.root == change.path;

        if is_listed && is_deletion && !series.is_consumption {
            if self.largest_deletion.iter().all(|largest| series.count >= largest.count) {
                self.largest_deletion = Some(series.clone());
            }
            if self.oldest_node_deletion.iter().all(|other| series.oldest <= other.oldest) {
                self.oldest_node_deletion = Some(series.clone());
            }
        }
        if recent.len() == SERIES_PER_SESSION {
            recent.remove(0);
        }
        recent.push(series);
        recent.last()
    }

    /// The series that [`Accidents::likely`] chooses from, newest first.
    pub(super) fn candidates(&self) -> Vec<&Series> {
        /// Limits the requests for their authors.
        const RECENT_MAX: usize = 5000;
        let mut all =
            Vec::from_iter(self.recent.values().flatten().filter(|series| series.is_listed));
        all.sort_by_key(|series| (Reverse(series.start.zxid), &series.root));
        all.truncate(RECENT_MAX);
        all.extend(self.largest_deletion.iter().chain(&self.oldest_node_deletion));
        all
    }

    /// The series that were most likely mistakes, at most [`OFFERS_MAX`], in this order:
    ///
    /// 1. The series with the deletion `removal`.
    /// 2. If people's last series is an edit, a later deletion of a subtree that is older than the edit.
    /// 3. People's last series.
    /// 4. The deletion of the oldest node, and the largest deletion.
    /// 5. The last deletion of each other session, and then its last overwrites.
    /// 6. Series that are outdated in the current `nodes`.
    ///
    /// Repairs are left out, and so is an application's work on its own state or queue.
    pub(super) fn likely(
        &self,
        nodes: &Nodes,
        removal: Option<&Change>,
        is_person: impl Fn(Author) -> bool,
    ) -> Vec<&Series> {
        let mut candidates = self.candidates();
        candidates.retain(|series| !series.is_reversal);
        candidates.sort_by_key(|series| series.is_outdated(nodes));
        let asked =
            removal.and_then(|removal| candidates.iter().find(|series| series.has(removal)));
        let asked = asked.copied();
        let (mut by_people, mut others): (Vec<_>, Vec<_>) =
            candidates.into_iter().partition(|series| series.author.is_some_and(&is_person));
        let (mut sessions, mut offered) = (HashSet::new(), HashSet::new());
        by_people.truncate(OFFERS_MAX - 2);
        if let Some(edit) = by_people.first().filter(|series| !series.is_deletion)
            && let Some(deletion) = others.iter().find(|series| {
                series.is_whole_subtree
                    && (series.oldest..series.start.zxid).contains(&edit.start.zxid)
            })
        {
            by_people.insert(0, deletion);
        }
        let unusual = self.oldest_node_deletion.iter().chain(&self.largest_deletion);
        others.retain(|series| !series.has_live_node && !series.is_consumption);
        others.sort_by_key(|series| Reverse(series.is_deletion));
        let others = others.into_iter().filter(|series| {
            sessions.insert((series.author.map(|author| author.session), series.is_deletion))
        });
        let mut all = Vec::from_iter(by_people.into_iter().chain(unusual).chain(others));
        all.sort_by_key(|series| series.is_outdated(nodes));
        let all = asked.into_iter().chain(all);
        all.filter(|series| offered.insert((series.start.zxid, &series.root)))
            .take(OFFERS_MAX)
            .collect()
    }
}
