//! Groups destructive changes into series, and chooses those that were probably mistakes. No I/O.

use super::authors::{Author, ENSEMBLE};
use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};
use zk_admin_api::history::Node;
use zk_protocol::ephemeral::EphemeralKind;
use zk_protocol::ids::{SessionId, WallMs, Zxid};
use zk_protocol::moment::Position;
use zk_protocol::paths::{is_same_or_below, parent};

/// Changes of one session with shorter pauses than this count as one series.
const PAUSE_MS: i64 = 60_000;
/// A busy application must not displace the series of other sessions.
const SERIES_PER_SESSION: usize = 3;
const OFFERS_MAX: usize = 5;

/// A change of one node.
pub(super) struct Change {
    /// `None` if the change is in a gap.
    pub(super) session: Option<SessionId>,
    /// Its transaction, or the last one before its gap.
    pub(super) at: Position,
    pub(super) operation: &'static str,
    pub(super) path: String,
    pub(super) before: Option<Node>,
    pub(super) after: Option<Node>,
}

impl Change {
    pub(super) fn author(&self) -> Option<Author> {
        self.session.map(|session| Author { session, at: self.at })
    }

    /// The node whose state is lost, unless that is routine.
    fn victim(&self) -> Option<&Node> {
        let node = self.before.as_ref()?;
        let is_routine = match (self.session, node.kind) {
            (None, kind) => kind.is_session(),
            (Some(session), EphemeralKind::Session(owner)) => session == owner,
            (Some(session), _) => session == ENSEMBLE || node.czxid == self.at.zxid,
        };
        let is_same =
            self.after.as_ref().is_some_and(|it| it.data == node.data && it.acl == node.acl);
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
    pub(super) is_deletion: bool,
    /// The smallest subtree that has all of its nodes.
    pub(super) root: String,
    pub(super) count: usize,
    /// Its first node that a restore can bring back.
    pub(super) sample: Option<String>,
    /// The creation of its oldest node.
    oldest: Zxid,
    /// The session's first create since the series began.
    first_create: Option<Zxid>,
    /// Whether a create follows its last change.
    is_interrupted: bool,
    last_time: WallMs,
    /// Whether any of its changes is in the requested period.
    is_listed: bool,
}

#[derive(Default)]
pub(super) struct Accidents {
    /// The last series by session and `is_deletion`.
    recent: HashMap<(Option<SessionId>, bool), Vec<Series>>,
    largest_deletion: Option<Series>,
    /// A node that has existed for long seldom is deleted by routine.
    oldest_node_deletion: Option<Series>,
}

impl Accidents {
    pub(super) fn add(&mut self, change: &Change, is_listed: bool) {
        let Change { session, at, .. } = *change;
        if change.before.is_none()
            && session.is_some()
            && let Some(series) = self.recent.get_mut(&(session, true)).and_then(|it| it.last_mut())
        {
            series.first_create.get_or_insert(at.zxid);
            series.is_interrupted = true;
        }
        let Some(victim) = change.victim() else { return };
        let is_deletion = change.after.is_none();
        let recent = self.recent.entry((session, is_deletion)).or_default();
        let continued = recent.pop_if(|it| match session {
            // A session that keeps creating and deleting nodes does not form one long series.
            Some(_) => {
                at.time.0.saturating_sub(it.last_time.0) < PAUSE_MS
                    && (!it.is_interrupted || Some(victim.czxid) < it.first_create)
            }
            // In a gap, only the nodes of one subtree are known to belong together.
            None => it.start == at && is_same_or_below(&change.path, &it.root),
        });
        let mut series = continued.unwrap_or_else(|| Series {
            author: change.author(),
            start: at,
            is_deletion,
            root: change.path.clone(),
            count: 0,
            sample: None,
            oldest: victim.czxid,
            first_create: None,
            is_interrupted: false,
            last_time: at.time,
            is_listed,
        });
        (series.last_time, series.count) = (at.time, series.count + 1);
        series.is_interrupted = false;
        if !victim.kind.is_session() {
            series.sample.get_or_insert_with(|| change.path.clone());
        }
        (series.oldest, series.is_listed) = (series.oldest.min(victim.czxid), is_listed);
        while series.root.len() > 1 && !is_same_or_below(&change.path, &series.root) {
            series.root = parent(&series.root).to_owned();
        }
        if is_listed && is_deletion {
            if self.largest_deletion.iter().all(|it| series.count >= it.count) {
                self.largest_deletion = Some(series.clone());
            }
            if self.oldest_node_deletion.iter().all(|it| series.oldest <= it.oldest) {
                self.oldest_node_deletion = Some(series.clone());
            }
        }
        if recent.len() == SERIES_PER_SESSION {
            recent.remove(0);
        }
        recent.push(series);
    }

    /// The series that [`Accidents::likely`] chooses from, newest first.
    pub(super) fn candidates(&self) -> Vec<&Series> {
        /// Limits the requests for their authors.
        const RECENT_MAX: usize = 5000;
        let mut all = Vec::from_iter(self.recent.values().flatten().filter(|it| it.is_listed));
        all.sort_by_key(|it| (Reverse(it.start.zxid), &it.root));
        all.truncate(RECENT_MAX);
        all.extend(self.largest_deletion.iter().chain(&self.oldest_node_deletion));
        all
    }

    /// What people did last, the two unusual deletions, and other sessions' last deletions, in this order.
    pub(super) fn likely(&self, is_person: impl Fn(Author) -> bool) -> Vec<&Series> {
        let (mut by_people, others): (Vec<_>, Vec<_>) =
            self.candidates().into_iter().partition(|it| it.author.is_some_and(&is_person));
        let (mut sessions, mut offered) = (HashSet::new(), HashSet::new());
        by_people.truncate(OFFERS_MAX - 2);
        let unusual = self.oldest_node_deletion.iter().chain(&self.largest_deletion);
        let others = others
            .into_iter()
            .filter(|it| it.is_deletion && sessions.insert(it.author.map(|it| it.session)));
        let all = by_people.into_iter().chain(unusual).chain(others);
        all.filter(|it| offered.insert((it.start.zxid, &it.root))).take(OFFERS_MAX).collect()
    }
}
