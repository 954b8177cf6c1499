//! The watches of this server's clients. Source: `WatchManager.java`, `WatchStats.java`,
//! `DataTree.java`.
//!
//! Two tables, as in Java: data watches (also for exists, persistent and recursive watches) and
//! child watches (also for persistent ones). A connection has a set of modes per path.

use super::access_list::AccessList;
use super::limit::Limit;
use super::path_set::PathSet;
use super::sharded::ShardedTable;
use super::store::Tree;
use super::watch_memory::{PATH_BYTES, WATCHER_BYTES, WatchAccount, WatchLimits, session_cost};
use super::watchers::{Recipients, Watchers};
use crate::hash::{HashMap, HashSet, RandomState};
use crate::sparse_tables::{ShrinkIfSparse as _, shrunk_capacity};
use std::hash::BuildHasher as _;
use std::sync::Arc;
use zk_protocol::ids::{ConnId, Zxid};
use zk_protocol::paths::is_same_or_below;

/// What happened. Source: `Watcher.java` Event.EventType.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(i32)]
pub enum EventKind {
    /// The node was created.
    NodeCreated = 1,
    /// The node was deleted.
    NodeDeleted = 2,
    /// Its data was set.
    NodeDataChanged = 3,
    /// A child was created or deleted.
    NodeChildrenChanged = 4,
}

/// What a client receives. On the wire: kind, state SyncConnected (3), path; the zxid goes into the
/// reply header.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WatchEvent {
    /// What happened.
    pub kind: EventKind,
    /// The node's path.
    pub path: Arc<str>,
    /// The transaction that caused it; -1 for events missed while disconnected (`WatchedEvent.java`
    /// NO_ZXID).
    pub zxid: Zxid,
}

/// An event and its recipient.
#[derive(Clone, Debug)]
pub struct FiredEvent {
    /// The connection that set the watch.
    pub conn: ConnId,
    /// How many of its watches match.
    pub watches: usize,
    /// The event.
    pub event: WatchEvent,
    /// The event is sent only if this list lets the connection read (`NIOServerCnxn.java` process).
    /// `None` allows every connection.
    pub acl: Option<Arc<AccessList>>,
}

/// The state of the connection that an event was for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Recipient {
    /// It gets further events.
    Open,
    /// The watches that fired are removed, because one transaction may fire them thousands of times.
    Closed,
}

/// Receives events one by one: a transaction may fire more than fit into memory.
pub trait EventSink {
    /// Announces the events of one change.
    fn begin(&mut self, _kind: EventKind, _watchers: usize) {}

    /// Receives one event.
    fn fire(&mut self, event: FiredEvent) -> Recipient;
}

impl EventSink for Vec<FiredEvent> {
    fn fire(&mut self, event: FiredEvent) -> Recipient {
        self.push(event);
        Recipient::Open
    }
}

/// How a watch behaves. Source: `WatcherMode.java`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WatchMode {
    /// Fires once.
    Standard,
    /// Fires until it is removed.
    Persistent,
    /// Fires until it is removed, for every node below as well, but never NodeChildrenChanged.
    PersistentRecursive,
}

impl WatchMode {
    /// The mode of an addWatch request: 0 persistent, 1 recursive. Source: `ZooDefs.java`
    /// AddWatchModes; Java answers others with MARSHALLING_ERROR.
    #[must_use]
    pub fn from_request(mode: i32) -> Option<Self> {
        match mode {
            0 => Some(WatchMode::Persistent),
            1 => Some(WatchMode::PersistentRecursive),
            _ => None,
        }
    }

    fn bit(self) -> u8 {
        match self {
            WatchMode::Standard => 1,
            WatchMode::Persistent => 2,
            WatchMode::PersistentRecursive => 4,
        }
    }
}

/// The watches that a check or removal selects. Source: `Watcher.java` WatcherType.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WatcherType {
    /// One-shot child watches.
    Children,
    /// One-shot watches on data or existence.
    Data,
    /// All.
    Any,
    /// Persistent ones.
    Persistent,
    /// Recursive ones.
    PersistentRecursive,
}

impl WatcherType {
    /// From a request's number; Java answers others with MARSHALLING_ERROR.
    #[must_use]
    pub fn from_request(value: i32) -> Option<Self> {
        Some(match value {
            1 => WatcherType::Children,
            2 => WatcherType::Data,
            3 => WatcherType::Any,
            4 => WatcherType::Persistent,
            5 => WatcherType::PersistentRecursive,
            _ => return None,
        })
    }
}

/// The data watches or the child watches.
#[derive(Debug, Default)]
struct Table {
    by_path: ShardedTable<PathWatches>,
    hasher: RandomState,
    by_conn: HashMap<ConnId, ConnWatches>,
    /// Paths with recursive watches.
    recursive: PathSet,
    /// Their connections, apart from the other watchers, which an event further down must not visit.
    recursive_watchers: HashMap<Arc<str>, Watchers>,
    /// See [`Watches::subtree_limits`].
    subtrees: Vec<SubtreeCounts>,
    total: usize,
    /// Estimated memory.
    bytes: usize,
}

#[derive(Debug, Default)]
struct ConnWatches {
    paths: HashSet<Arc<str>>,
    /// Their [`session_cost`].
    bytes: usize,
    account: Option<Arc<dyn WatchAccount>>,
}

impl ConnWatches {
    fn set_bytes(&mut self, bytes: usize) {
        if let Some(account) = &self.account {
            account.replace_bytes(self.bytes, bytes);
        }
        self.bytes = bytes;
    }
}

impl Drop for ConnWatches {
    fn drop(&mut self) {
        self.set_bytes(0);
    }
}

#[derive(Debug)]
struct SubtreeCounts {
    root: String,
    by_conn: HashMap<ConnId, u64>,
}

#[derive(Debug)]
struct PathWatches {
    path: Arc<str>,
    watchers: Watchers,
}

impl Table {
    fn hash(&self, path: &str) -> u64 {
        self.hasher.hash_one(path)
    }

    fn watched(&self, path: &str) -> Option<&PathWatches> {
        let is_wanted = |watched: &PathWatches| *watched.path == *path;
        self.by_path.find(self.hash(path), is_wanted)
    }

    fn watched_mut(&mut self, path: &str) -> Option<&mut PathWatches> {
        let is_wanted = |watched: &PathWatches| *watched.path == *path;
        self.by_path.find_mut(self.hash(path), is_wanted)
    }

    fn add(&mut self, path: &Arc<str>, conn: ConnId, mode: WatchMode) {
        if self.watched(path).is_none() {
            self.bytes += path.len() + PATH_BYTES;
            let (hash, hasher) = (self.hash(path), &self.hasher);
            let watched = PathWatches { path: Arc::clone(path), watchers: Watchers::default() };
            let hash_of = |watched: &PathWatches| hasher.hash_one(&*watched.path);
            self.by_path.insert(hash, watched, hash_of);
        }
        let Some(watched) = self.watched_mut(path) else {
            return;
        };
        let before = watched.watchers.modes(conn);
        watched.watchers.set(conn, before | mode.bit());
        if before == 0 {
            let owned = self.by_conn.entry(conn).or_default();
            owned.paths.insert(Arc::clone(path));
            owned.set_bytes(owned.bytes + session_cost(path));
            self.update_subtrees(conn, path, 1);
            self.total += 1;
            self.bytes += WATCHER_BYTES;
        }
        let added_modes = mode.bit() & !before;
        if added_modes & WatchMode::PersistentRecursive.bit() != 0 {
            self.recursive.add(path);
            self.recursive_watchers.entry(Arc::clone(path)).or_default().set(conn, mode.bit());
        }
    }

    /// Makes `subtrees` match `limits`. Visits all watches for each subtree that was not counted
    /// before.
    fn count_subtrees(&mut self, limits: &[Limit]) {
        self.subtrees.retain(|subtree| limits.iter().any(|limit| limit.path == subtree.root));
        for limit in limits {
            if self.subtrees.iter().all(|subtree| subtree.root != limit.path) {
                let counts = self.by_conn.iter().map(|(conn, owned)| {
                    (*conn, owned.paths.iter().filter(|path| limit.covers(path)).count() as u64)
                });
                let by_conn = counts.filter(|(_, count)| *count > 0).collect();
                self.subtrees.push(SubtreeCounts { root: limit.path.clone(), by_conn });
            }
        }
    }

    /// Adds `change` to the connection's number of watches in each limited subtree that contains
    /// `path`.
    fn update_subtrees(&mut self, conn: ConnId, path: &str, change: i64) {
        let all = self.subtrees.iter_mut();
        for subtree in all.filter(|subtree| is_same_or_below(path, &subtree.root)) {
            let count = subtree.by_conn.entry(conn).or_default();
            *count = count.saturating_add_signed(change);
            if *count == 0 {
                subtree.by_conn.remove(&conn);
            }
        }
    }

    fn modes(&self, path: &str, conn: ConnId) -> u8 {
        let watched = self.watched(path);
        watched.map_or(0, |watched| watched.watchers.modes(conn))
    }

    /// Removes the modes `bits`; returns whether the connection had any of them.
    fn remove(&mut self, path: &str, conn: ConnId, bits: u8) -> bool {
        let before = self.modes(path, conn);
        let after = before & !bits;
        if before == after {
            return false;
        }
        self.reduce_modes(path, conn, before, after);
        if after == 0 {
            self.remove_from_conn(conn, path);
        }
        true
    }

    /// Lowers a connection's modes at `path` from `before` to `after`. Does not update `by_conn`.
    fn reduce_modes(&mut self, path: &str, conn: ConnId, before: u8, after: u8) {
        if let Some(watched) = self.watched_mut(path) {
            watched.watchers.set(conn, after);
            if watched.watchers.is_empty() {
                self.drop_path(path);
            }
        }
        let removed_modes = before & !after;
        if removed_modes & WatchMode::PersistentRecursive.bit() != 0 {
            self.recursive.remove(path);
            if let Some(watchers) = self.recursive_watchers.get_mut(path) {
                watchers.set(conn, 0);
                if watchers.is_empty() {
                    self.recursive_watchers.remove(path);
                    self.recursive_watchers.shrink_if_sparse();
                }
            }
        }
    }

    fn drop_path(&mut self, path: &str) {
        let (hash, hasher) = (self.hash(path), &self.hasher);
        let is_wanted = |watched: &PathWatches| *watched.path == *path;
        let hash_of = |watched: &PathWatches| hasher.hash_one(&*watched.path);
        if self.by_path.remove(hash, is_wanted, hash_of).is_some() {
            self.bytes -= path.len() + PATH_BYTES;
        }
    }

    /// Updates `by_conn` and all counts after a connection has lost its last mode at `path`.
    fn remove_from_conn(&mut self, conn: ConnId, path: &str) {
        self.update_subtrees(conn, path, -1);
        self.total -= 1;
        self.bytes -= WATCHER_BYTES;
        if let Some(owned) = self.by_conn.get_mut(&conn) {
            owned.paths.remove(path);
            owned.set_bytes(owned.bytes - session_cost(path));
            if owned.paths.is_empty() {
                self.by_conn.remove(&conn);
                self.by_conn.shrink_if_sparse();
            } else if owned.account.is_some()
                && let Some(capacity) = shrunk_capacity(owned.paths.len(), owned.paths.capacity())
            {
                // Otherwise each connection could keep a table for all that the account allows.
                owned.paths.shrink_to(capacity);
            }
        }
    }

    /// Removes up to `count` paths of a connection; returns whether it has more.
    fn remove_some(&mut self, conn: ConnId, count: usize) -> bool {
        let Some(owned) = self.by_conn.get(&conn) else {
            return false;
        };
        let paths: Vec<_> = owned.paths.iter().take(count).cloned().collect();
        for path in &paths {
            self.remove(path, conn, u8::MAX);
        }
        self.by_conn.contains_key(&conn)
    }

    /// Adds the recipients of an event at `path`: its watchers, then the recursive watchers of its
    /// ancestors. Removes one-shot watches.
    fn trigger(&mut self, path: &str, recipients: &mut Recipients) {
        let mut done = Vec::new();
        if let Some(watched) = self.watched_mut(path) {
            watched.watchers.retain(|conn, modes| {
                recipients.add(conn);
                *modes &= !WatchMode::Standard.bit();
                if *modes == 0 {
                    done.push(conn);
                }
                *modes != 0
            });
            if watched.watchers.is_empty() {
                self.drop_path(path);
            }
        }
        for conn in done {
            self.remove_from_conn(conn, path);
        }
        for parent in self.recursive.prefixes_of(path) {
            // Watches name the root "/".
            let parent = if parent.is_empty() { "/" } else { parent };
            for (conn, _) in
                self.recursive_watchers.get(parent).into_iter().flat_map(Watchers::iter)
            {
                recipients.add(conn);
            }
        }
    }
}

/// All watches of a server's connections.
#[derive(Debug, Default)]
pub struct Watches {
    data: Table,
    child: Table,
    limits: WatchLimits,
    subtree_limits: Vec<Limit>,
}

/// The paths that a client watched before it reconnected. Source: `zookeeper.jute` SetWatches2;
/// SetWatches lacks the last two.
#[derive(Clone, Copy, Debug, Default)]
pub struct PreviousWatches<'a> {
    /// Watches of getData.
    pub data: &'a [String],
    /// Watches of exists on missing nodes.
    pub exist: &'a [String],
    /// Watches of getChildren.
    pub child: &'a [String],
    /// Persistent ones.
    pub persistent: &'a [String],
    /// Recursive ones.
    pub persistent_recursive: &'a [String],
}

impl Watches {
    /// No watches, without limits.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Replaces the limits. Existing watches stay, and count against the new ones.
    pub fn set_limits(&mut self, memory: WatchLimits, limits: &[Limit]) {
        self.limits = memory;
        let limits = limits.iter().filter(|limit| limit.watches_per_session.is_some());
        self.subtree_limits = limits.cloned().collect();
        for table in [&mut self.data, &mut self.child] {
            table.count_subtrees(&self.subtree_limits);
        }
    }

    /// The limits of [`Watches::bytes`] and [`Watches::bytes_of`].
    #[must_use]
    pub fn limits(&self) -> WatchLimits {
        self.limits
    }

    /// The bytes that [`Watches::charge`] would move to `account`, as after a login.
    pub fn uncharged_bytes(&self, conn: ConnId, account: &impl WatchAccount) -> usize {
        let is_other =
            |charged: &Arc<dyn WatchAccount>| !std::ptr::addr_eq(Arc::as_ptr(charged), account);
        [&self.data, &self.child]
            .into_iter()
            .filter_map(|table| table.by_conn.get(&conn))
            .filter(|owned| owned.account.as_ref().is_none_or(is_other))
            .map(|owned| owned.bytes)
            .sum()
    }

    /// Counts the connection's present watches in `account` until they end.
    pub fn charge(&mut self, conn: ConnId, account: &Arc<impl WatchAccount + 'static>) {
        for table in [&mut self.data, &mut self.child] {
            if let Some(owned) = table.by_conn.get_mut(&conn) {
                let bytes = owned.bytes;
                owned.set_bytes(0);
                owned.account = Some(Arc::clone(account) as _);
                owned.set_bytes(bytes);
            }
        }
    }

    /// The limits with `watchesPerSession`. [`Watches::len_in_subtree`] knows only their subtrees.
    #[must_use]
    pub fn subtree_limits(&self) -> &[Limit] {
        &self.subtree_limits
    }

    /// Like [`Watches::len`], for one connection and subtree.
    pub fn len_in_subtree(&self, conn: ConnId, root: &str) -> u64 {
        let count = |table: &Table| {
            let subtree = table.subtrees.iter().find(|subtree| subtree.root == root)?;
            subtree.by_conn.get(&conn).copied()
        };
        count(&self.data).unwrap_or(0) + count(&self.child).unwrap_or(0)
    }

    /// Adds a one-shot watch of getData, or of exists (where the node may be missing).
    pub fn add_data(&mut self, path: &str, conn: ConnId) {
        let path = self.shared_path(path);
        self.data.add(&path, conn, WatchMode::Standard);
    }

    /// Adds a one-shot watch of getChildren.
    pub fn add_child(&mut self, path: &str, conn: ConnId) {
        let path = self.shared_path(path);
        self.child.add(&path, conn, WatchMode::Standard);
    }

    /// Adds a persistent or recursive watch, for addWatch. Source: `DataTree.java` addWatch.
    pub fn add(&mut self, path: &str, conn: ConnId, mode: WatchMode) {
        let is_recursive = mode == WatchMode::PersistentRecursive;
        let path = self.shared_path(path);
        self.data.add(&path, conn, mode);
        if !is_recursive {
            self.child.add(&path, conn, mode);
        }
    }

    /// The [`session_cost`] that a watch would add. It takes no more memory in a table in which the
    /// connection already watches the path.
    #[must_use]
    pub fn cost_of(&self, path: &str, conn: ConnId, kind: WatcherType) -> usize {
        let cost =
            |table: &Table| if table.modes(path, conn) == 0 { session_cost(path) } else { 0 };
        match kind {
            WatcherType::Children => cost(&self.child),
            WatcherType::Persistent => cost(&self.data) + cost(&self.child),
            WatcherType::Data | WatcherType::Any | WatcherType::PersistentRecursive => {
                cost(&self.data)
            }
        }
    }

    /// The [`session_cost`] of all watches of a connection.
    #[must_use]
    pub fn bytes_of(&self, conn: ConnId) -> usize {
        let bytes = |table: &Table| table.by_conn.get(&conn).map_or(0, |owned| owned.bytes);
        bytes(&self.data) + bytes(&self.child)
    }

    /// The tables' copy of the path, or a new one.
    fn shared_path(&self, path: &str) -> Arc<str> {
        let known = self.data.watched(path).or_else(|| self.child.watched(path));
        known.map_or_else(|| path.into(), |watched| Arc::clone(&watched.path))
    }

    /// Estimated memory of all watches. A path in both tables counts twice.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.data.bytes + self.child.bytes
    }

    /// Whether the connection has such a watch. Source: `DataTree.java` containsWatcher.
    #[must_use]
    pub fn contains(&self, path: &str, conn: ConnId, kind: WatcherType) -> bool {
        let (data, child) = (self.data.modes(path, conn), self.child.modes(path, conn));
        match kind {
            WatcherType::Children => child & WatchMode::Standard.bit() != 0,
            WatcherType::Data => data & WatchMode::Standard.bit() != 0,
            WatcherType::Persistent => data & WatchMode::Persistent.bit() != 0,
            WatcherType::PersistentRecursive => data & WatchMode::PersistentRecursive.bit() != 0,
            WatcherType::Any => data | child != 0,
        }
    }

    /// Removes watches; false (NO_WATCHER) where there was none.
    /// Source: `DataTree.java` removeWatch.
    pub fn remove(&mut self, path: &str, conn: ConnId, kind: WatcherType) -> bool {
        let (data, child) = (&mut self.data, &mut self.child);
        match kind {
            WatcherType::Children => child.remove(path, conn, WatchMode::Standard.bit()),
            WatcherType::Data => data.remove(path, conn, WatchMode::Standard.bit()),
            WatcherType::Persistent => {
                let bit = WatchMode::Persistent.bit();
                // Both have to run: `|` does not short-circuit.
                child.remove(path, conn, bit) | data.remove(path, conn, bit)
            }
            WatcherType::PersistentRecursive => {
                data.remove(path, conn, WatchMode::PersistentRecursive.bit())
            }
            WatcherType::Any => {
                child.remove(path, conn, u8::MAX) | data.remove(path, conn, u8::MAX)
            }
        }
    }

    /// Removes a closed connection's watches on up to `count` paths of each table; returns whether
    /// it has more.
    pub fn remove_some(&mut self, conn: ConnId, count: usize) -> bool {
        // Both have to run: `|` does not short-circuit.
        self.data.remove_some(conn, count) | self.child.remove_some(conn, count)
    }

    /// The number of watches; a persistent one counts in both tables. Source: `DataTree.java`
    /// getWatchCount.
    #[must_use]
    pub fn len(&self) -> usize {
        self.data.total + self.child.total
    }

    /// Whether the connection has a watch.
    #[must_use]
    pub fn has_any(&self, conn: ConnId) -> bool {
        self.data.by_conn.contains_key(&conn) || self.child.by_conn.contains_key(&conn)
    }

    /// Whether there are no watches.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The connections, paths and total of the data watches, for `wchs`.
    #[must_use]
    pub fn data_summary(&self) -> (usize, usize, usize) {
        (self.data.by_conn.len(), self.data.by_path.len(), self.data.total)
    }

    /// The number of shards of [`Watches::data_by_path`].
    #[must_use]
    pub fn data_shard_count(&self) -> usize {
        self.data.by_path.shard_count()
    }

    /// A shard of the data watches by path, for listings: callers release the lock between shards.
    pub fn data_by_path(
        &self,
        part: usize,
    ) -> impl Iterator<Item = (&str, impl Iterator<Item = ConnId>)> {
        let part = self.data.by_path.iter_shard(part);
        part.map(|watched| {
            let conns = watched.watchers.iter().map(|(conn, _)| conn);
            (&*watched.path, conns)
        })
    }

    /// Restores the watches of a reconnected client. Returns the events that it missed since
    /// `relative_zxid`; their watches are not set again. As in Java, the events have no zxid.
    /// Source: `DataTree.java` setWatches.
    ///
    /// A node whose access list fails `may_read` counts as unchanged (CVE-2026-59739). Only dropping its
    /// event would not be enough: checkWatches would show whether the watch was set.
    pub fn restore(
        &mut self,
        tree: &Tree,
        conn: ConnId,
        relative_zxid: Zxid,
        lost: PreviousWatches<'_>,
        may_read: impl Fn(&AccessList) -> bool,
    ) -> Vec<WatchEvent> {
        let mut missed = Vec::new();
        let mut add_missed = |kind, path: &str| {
            missed.push(WatchEvent { kind, path: path.into(), zxid: Zxid(-1) });
        };
        for path in lost.data {
            match tree.get(path) {
                None => add_missed(EventKind::NodeDeleted, path),
                Some(node)
                    if node.stat_persisted().mzxid > relative_zxid
                        && may_read(node.access_list()) =>
                {
                    add_missed(EventKind::NodeDataChanged, path)
                }
                Some(_) => self.add_data(path, conn),
            }
        }
        for path in lost.exist {
            match tree.get(path) {
                Some(node) if may_read(node.access_list()) => {
                    add_missed(EventKind::NodeCreated, path)
                }
                _ => self.add_data(path, conn),
            }
        }
        for path in lost.child {
            match tree.get(path) {
                None => add_missed(EventKind::NodeDeleted, path),
                Some(node)
                    if node.stat_persisted().pzxid > relative_zxid
                        && may_read(node.access_list()) =>
                {
                    add_missed(EventKind::NodeChildrenChanged, path)
                }
                Some(_) => self.add_child(path, conn),
            }
        }
        for path in lost.persistent {
            self.add(path, conn, WatchMode::Persistent);
        }
        for path in lost.persistent_recursive {
            self.add(path, conn, WatchMode::PersistentRecursive);
        }
        missed
    }

    pub(super) fn trigger_created(&mut self, at: &Change<'_>, fired: &mut dyn EventSink) {
        let mut recipients = Recipients::default();
        self.data.trigger(at.path, &mut recipients);
        self.fire(at.zxid, EventKind::NodeCreated, at.path, &recipients, at.acl, fired);
        self.trigger_children_changed(at, fired);
    }

    /// Fires the events for a deleted node and for its parent. A connection that watches both the
    /// node's data and its children gets one event.
    pub(super) fn trigger_deleted(&mut self, at: &Change<'_>, fired: &mut dyn EventSink) {
        let mut recipients = Recipients::default();
        self.data.trigger(at.path, &mut recipients);
        self.child.trigger(at.path, &mut recipients);
        self.fire(at.zxid, EventKind::NodeDeleted, at.path, &recipients, at.acl, fired);
        self.trigger_children_changed(at, fired);
    }

    pub(super) fn trigger_data_changed(&mut self, at: &Change<'_>, fired: &mut dyn EventSink) {
        let mut recipients = Recipients::default();
        self.data.trigger(at.path, &mut recipients);
        self.fire(at.zxid, EventKind::NodeDataChanged, at.path, &recipients, at.acl, fired);
    }

    /// Passes one event for each recipient to `fired`. Removes the matching watches of closed
    /// connections.
    fn fire(
        &mut self,
        zxid: Zxid,
        kind: EventKind,
        path: &str,
        recipients: &Recipients,
        acl: &Arc<AccessList>,
        fired: &mut dyn EventSink,
    ) {
        if recipients.conns.is_empty() {
            return;
        }
        let path: Arc<str> = path.into();
        fired.begin(kind, recipients.conns.len());
        for &(conn, watches) in &recipients.conns {
            let event = WatchEvent { kind, path: Arc::clone(&path), zxid };
            if fired.fire(FiredEvent { conn, watches, event, acl: Some(Arc::clone(acl)) })
                == Recipient::Closed
            {
                self.remove_matching(&path, conn);
            }
        }
    }

    /// Removes the watches of a connection that an event at `path` fires.
    #[cold]
    fn remove_matching(&mut self, path: &str, conn: ConnId) {
        let lengths: Vec<_> = self.data.recursive.prefixes_of(path).map(str::len).collect();
        for length in lengths {
            // Watches name the root "/".
            self.data.remove(path.get(..length.max(1)).unwrap_or("/"), conn, u8::MAX);
        }
        self.remove(path, conn, WatcherType::Any);
    }

    fn trigger_children_changed(&mut self, at: &Change<'_>, fired: &mut dyn EventSink) {
        let parent = match at.path.rsplit_once('/') {
            Some(("", _)) | None => "/",
            Some((parent, _)) => parent,
        };
        let mut recipients = Recipients::default();
        self.child.trigger(parent, &mut recipients);
        let kind = EventKind::NodeChildrenChanged;
        self.fire(at.zxid, kind, parent, &recipients, at.parent_acl, fired);
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Change<'a> {
    pub path: &'a str,
    pub zxid: Zxid,
    pub acl: &'a Arc<AccessList>,
    pub parent_acl: &'a Arc<AccessList>,
}
