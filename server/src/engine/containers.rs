//! Deletes unused nodes: empty containers, and TTL nodes that have expired. Only the leader or a
//! standalone server does this. Source: `ContainerManager.java`.

use super::sessions::IN_FLIGHT_MAX;
use bytes::Bytes;
use std::collections::{BTreeMap, BinaryHeap, VecDeque};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};
use tracing::{debug, warn};
use zk_config::ContainerConfig;
use zk_frontend::Frontend;
use zk_os::low_priority;
use zk_protocol::client::OpCode;
use zk_protocol::ephemeral::EphemeralKind;
use zk_protocol::ids::{SessionId, WallMs, Zxid};
use zk_protocol::jute::Writer;
use zk_protocol::tenant::Tenant;
use zk_protocol::txn::Request;
use zk_tree::{Database, FrozenDatabase, NodeRef};

/// Deletions that a slow commit has delayed by up to this time are made up for.
const DELAY_MAX: Duration = Duration::from_secs(1);
/// The search's thread sends no event when it ends, so it is polled: this often, or at each check if
/// checks are more frequent.
const SEARCH_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// When to search for unused nodes, and which nodes the last search has found.
pub(super) struct Containers {
    check_interval: Duration,
    /// Time between two deletions, so that clients don't wait for a burst of them.
    pause: Duration,
    /// The most nodes that one search returns. The next search follows their deletion at once.
    candidates_max: usize,
    never_used_max_ms: i64,
    /// `None` while another member leads.
    next_check: Option<Instant>,
    next_delete: Instant,
    /// The last proposed deletion. The next ones wait until it is applied.
    last_proposed: Zxid,
    /// The thread that searches: there may be millions of containers and TTL nodes.
    search: Option<JoinHandle<Vec<String>>>,
    candidates: VecDeque<String>,
    /// The namespace of the last deletion. A new search continues after it.
    last_namespace: String,
    /// Whether the last search has reached its limit.
    has_more: bool,
}

impl Containers {
    pub(super) fn new(config: &ContainerConfig, now: Instant) -> Self {
        let per_minute = config.max_per_minute.max(1);
        Containers {
            check_interval: Duration::from_millis(config.check_interval_ms.max(1).into()),
            pause: Duration::from_secs(60) / per_minute,
            candidates_max: usize::try_from(per_minute).unwrap_or(usize::MAX),
            never_used_max_ms: config.never_used_interval_max_ms,
            next_check: None,
            next_delete: now,
            last_proposed: Zxid::ZERO,
            search: None,
            candidates: VecDeque::new(),
            last_namespace: String::new(),
            has_more: false,
        }
    }

    /// When to call [`Containers::due_deletions`] next, besides after each commit.
    pub(super) fn next_deadline(&self, applied: Zxid) -> Option<Instant> {
        let search = match self.search {
            Some(_) => Some(Instant::now() + SEARCH_POLL_INTERVAL.min(self.check_interval)),
            None if self.has_more && self.candidates.is_empty() => Some(Instant::now()),
            None => self.next_check,
        };
        let delete = (!self.candidates.is_empty()).then_some(self.next_delete);
        if applied < self.last_proposed { None } else { search.into_iter().chain(delete).min() }
    }

    /// Starts a search for unused nodes when one is due, and returns the requests that delete the
    /// next found nodes. Call [`Containers::set_last_proposed`] after proposing them.
    pub(super) fn due_deletions(&mut self, frontend: &Frontend) -> Vec<Request> {
        let now = Instant::now();
        self.next_check.get_or_insert(now + self.check_interval);
        self.collect_candidates(now);
        if frontend.replica.applied() < self.last_proposed {
            return Vec::new();
        }
        // Also during a backlog, which may be another namespace's.
        if self.search.is_none() && self.is_search_due(now) {
            (self.next_check, self.has_more) = (Some(now + self.check_interval), false);
            self.start_search(frontend.replica.read().freeze(), zk_os::now());
        }
        if self.candidates.is_empty() {
            return Vec::new();
        }
        let paths = self.take_due(&frontend.replica.read(), now, zk_os::now());
        paths.iter().map(|path| delete_request(path)).collect()
    }

    fn is_search_due(&self, now: Instant) -> bool {
        self.next_check.is_some_and(|due| due <= now)
            || (self.has_more && self.candidates.is_empty())
    }

    pub(super) fn set_last_proposed(&mut self, zxid: Zxid) {
        self.last_proposed = zxid;
    }

    pub(super) fn stop(&mut self) {
        self.next_check = None;
        self.last_proposed = Zxid::ZERO;
        self.search = None;
        self.candidates.clear();
        self.has_more = false;
    }

    /// Removes the candidates whose time has come, and returns those that are still unused.
    fn take_due(&mut self, database: &Database, now: Instant, wall_now: WallMs) -> Vec<String> {
        self.next_delete = self.next_delete.max(now.checked_sub(DELAY_MAX).unwrap_or(now));
        let mut due = Vec::new();
        for _ in 0..IN_FLIGHT_MAX {
            if now < self.next_delete {
                break;
            }
            let Some(path) = self.candidates.pop_front() else { break };
            if self.is_still_unused(database, &path, wall_now) {
                self.next_delete += self.pause;
                namespace_of(&path).clone_into(&mut self.last_namespace);
                due.push(path);
            }
        }
        due
    }

    /// Starts a thread that searches for nodes that are unused at `now`.
    fn start_search(&mut self, frozen: FrozenDatabase, now: WallMs) {
        let (never_used_max_ms, candidates_max) = (self.never_used_max_ms, self.candidates_max);
        let last = self.last_namespace.clone();
        let search = move || find_unused(&frozen, now, never_used_max_ms, candidates_max, &last);
        match low_priority::spawn("containers", search) {
            Ok(search) => self.search = Some(search),
            Err(error) => {
                warn!(%error, "can't start a thread to delete unused containers; the next run retries")
            }
        }
    }

    /// Checks a candidate again: since the search, a client may have changed the node, or created
    /// another one at its path.
    fn is_still_unused(&self, database: &Database, path: &str, now: WallMs) -> bool {
        let node = database.tree.get(path);
        node.is_some_and(|node| is_unused(&node, now, self.never_used_max_ms))
    }

    /// Replaces the candidates by those that a finished search has found.
    fn collect_candidates(&mut self, now: Instant) {
        let Some(search) = self.search.take_if(|search| search.is_finished()) else {
            return;
        };
        self.candidates = search.join().unwrap_or_default().into();
        self.has_more = self.candidates.len() == self.candidates_max;
        self.next_delete = self.next_delete.max(now);
    }
}

/// Builds the request that deletes an unused node. The request fails if a change of the node or of
/// its children is already proposed.
fn delete_request(path: &str) -> Request {
    debug!(path, "deleting an unused container or TTL node");
    let mut body = Writer::new();
    body.string(path);
    Request::internal(SessionId(0), OpCode::DELETE_CONTAINER, Bytes::from(body.into_vec()))
}

/// All nodes outside of the namespaces count as one more.
fn namespace_of(path: &str) -> &str {
    Tenant::of_path(path).map_or("", |(tenant, _)| tenant.namespace)
}

/// Returns the paths of at most `candidates_max` unused nodes. Namespaces take turns, beginning after
/// `last_namespace`, so that the backlog of one delays no other.
fn find_unused(
    frozen: &FrozenDatabase,
    now: WallMs,
    never_used_max_ms: i64,
    candidates_max: usize,
    last_namespace: &str,
) -> Vec<String> {
    let nodes = frozen.containers().chain(frozen.ttls());
    let unused = nodes.filter(|node| is_unused(node, now, never_used_max_ms));
    let mut counts = BTreeMap::<String, usize>::new();
    let mut by_turn = BinaryHeap::new();
    for path in unused.map(|node| node.path()) {
        let namespace = namespace_of(&path);
        let turn = counts.entry(namespace.to_owned()).or_default();
        *turn += 1;
        by_turn.push((*turn, namespace <= last_namespace, path));
        if by_turn.len() > candidates_max {
            by_turn.pop();
        }
    }

    let nodes: usize = counts.values().sum();
    if nodes > candidates_max
        && let Some((namespace, _)) = counts.iter().max_by_key(|(_, count)| **count)
    {
        warn!(
            nodes,
            namespace,
            "unused containers and TTL nodes are deleted late: they exceed znode.container.maxPerMinute"
        );
    }
    by_turn.into_sorted_vec().into_iter().map(|(.., path)| path).collect()
}

/// Whether the node is to be deleted. A container that never had a child stays for
/// `never_used_max_ms` after its last change (0: for ever), because its first child may still be
/// created.
fn is_unused(node: &NodeRef<'_>, now: WallMs, never_used_max_ms: i64) -> bool {
    if node.num_children() > 0 {
        return false;
    }
    let stat = node.stat_persisted();
    let unchanged_ms = now.0.saturating_sub(stat.mtime.0);
    match node.kind() {
        EphemeralKind::Container => {
            stat.cversion > 0 || (never_used_max_ms != 0 && unchanged_ms > never_used_max_ms)
        }
        EphemeralKind::Ttl(ttl_ms) => ttl_ms != 0 && unchanged_ms > ttl_ms,
        EphemeralKind::Persistent | EphemeralKind::Session(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zk_protocol::ids::Xid;
    use zk_protocol::txn::{Txn, TxnEntry, TxnHeader};
    use zk_tree::{Watches, open_unsafe};

    fn config() -> ContainerConfig {
        ContainerConfig {
            check_interval_ms: 60_000,
            max_per_minute: 10_000,
            never_used_interval_max_ms: 0,
            extended_types_enabled: true,
        }
    }

    /// A database with these transactions, whose times are 1 ms, 2 ms and so on.
    fn database_with(txns: Vec<(OpCode, Txn)>) -> Database {
        let mut database = Database::with_extended_types(true);
        for ((op, txn), zxid) in txns.into_iter().zip(1..) {
            let header = TxnHeader {
                client_id: SessionId(1),
                cxid: Xid(1),
                zxid: Zxid(zxid),
                time: WallMs(zxid),
                op,
            };
            let entry = TxnEntry { header, txn, digest: None };
            database.apply(&entry, &mut Vec::new(), &mut Watches::default());
        }
        database
    }

    fn container(path: &str) -> (OpCode, Txn<'static>) {
        let txn = Txn::CreateContainer {
            path: path.to_owned().into(),
            data: None,
            acl: open_unsafe().into(),
            parent_cversion: 1,
        };
        (OpCode::CREATE_CONTAINER, txn)
    }

    fn ttl_node(path: &str, ttl_ms: i64) -> (OpCode, Txn<'static>) {
        let txn = Txn::CreateTtl {
            path: path.to_owned().into(),
            data: None,
            acl: open_unsafe().into(),
            parent_cversion: 1,
            ttl_ms,
        };
        (OpCode::CREATE_TTL, txn)
    }

    fn delete(path: &str) -> (OpCode, Txn<'static>) {
        let path = path.to_owned().into();
        (OpCode::DELETE, Txn::Delete { path })
    }

    #[test]
    fn a_running_search_is_polled_as_often_as_checks_are_due() {
        let config = ContainerConfig { check_interval_ms: 1, ..config() };
        let mut containers = Containers::new(&config, Instant::now());
        containers.start_search(database_with(Vec::new()).freeze(), WallMs(0));

        let deadline = containers.next_deadline(Zxid::ZERO).unwrap();
        assert!(deadline <= Instant::now() + Duration::from_millis(1));
    }

    fn search(config: &ContainerConfig, database: &Database, now: i64) -> Vec<String> {
        let mut containers = Containers::new(config, Instant::now());
        containers.start_search(database.freeze(), WallMs(now));
        let search = containers.search.take().expect("the search has started");
        search.join().expect("the search has succeeded")
    }

    #[test]
    fn a_container_is_deleted_after_its_last_child_but_not_before_its_first() {
        let used = database_with(vec![
            container("/used"),
            container("/in-use"),
            container("/never-used"),
            ttl_node("/used/child", 1_000_000),
            ttl_node("/in-use/child", 1_000_000),
            delete("/used/child"),
        ]);
        assert_eq!(search(&config(), &used, 10_000), ["/used"]);
    }

    #[test]
    fn a_container_that_never_had_a_child_is_deleted_after_the_configured_time() {
        let database = database_with(vec![container("/never-used")]);
        let config = ContainerConfig { never_used_interval_max_ms: 100, ..config() };
        assert!(search(&config, &database, 101).is_empty());
        assert_eq!(search(&config, &database, 102), ["/never-used"]);
    }

    #[test]
    fn a_ttl_node_without_children_is_deleted_when_it_was_unchanged_for_its_ttl() {
        let database = database_with(vec![
            ttl_node("/short", 10),
            ttl_node("/parent", 10),
            ttl_node("/parent/child", 1_000),
        ]);
        assert!(search(&config(), &database, 11).is_empty());
        assert_eq!(search(&config(), &database, 100), ["/short"]);
    }

    #[test]
    fn a_node_that_replaced_an_unused_container_is_kept() {
        let containers = Containers::new(&config(), Instant::now());
        let mut txns = vec![container("/a"), ttl_node("/a/child", 1), delete("/a/child")];
        let is_unused =
            |txns: Vec<_>| containers.is_still_unused(&database_with(txns), "/a", WallMs(50));
        assert!(is_unused(txns.clone()));
        txns.extend([delete("/a"), ttl_node("/a", 1_000)]);
        assert!(!is_unused(txns));
    }

    #[test]
    fn a_search_finds_at_most_the_nodes_that_may_be_deleted_in_a_minute() {
        let database = database_with((0..5).map(|n| ttl_node(&format!("/{n}"), 1)).collect());
        let config = ContainerConfig { max_per_minute: 3, ..config() };
        assert_eq!(search(&config, &database, 1_000).len(), 3);
    }

    #[test]
    fn deletions_follow_the_configured_rate_however_seldom_the_engine_runs() {
        let database = database_with((0..700).map(|n| ttl_node(&format!("/{n}"), 1)).collect());
        for (max_per_minute, expected) in [(600, 2), (120_000, 201), (u32::MAX, IN_FLIGHT_MAX)] {
            let (config, begun) = (ContainerConfig { max_per_minute, ..config() }, Instant::now());
            let mut containers = Containers::new(&config, begun);
            containers.candidates = search(&config, &database, 1_000).into();
            let now = begun + Duration::from_millis(100);
            assert_eq!(containers.take_due(&database, now, WallMs(1_000)).len(), expected);
        }
    }

    #[test]
    fn a_search_that_left_nodes_out_is_repeated_before_the_interval_has_passed() {
        let database = database_with((0..5).map(|n| ttl_node(&format!("/{n}"), 1)).collect());
        for (max_per_minute, is_repeated) in [(3, true), (6, false)] {
            let now = Instant::now();
            let mut containers =
                Containers::new(&ContainerConfig { max_per_minute, ..config() }, now);
            containers.start_search(database.freeze(), WallMs(1_000));
            while containers.search.is_some() {
                std::thread::yield_now();
                containers.collect_candidates(now);
            }
            assert!(!containers.is_search_due(now));
            containers.candidates.clear();
            assert_eq!(containers.is_search_due(now), is_repeated);
        }
    }

    #[test]
    fn the_backlog_of_one_namespace_delays_no_other() {
        let mut txns = vec![container("/namespaces")];
        for (namespace, nodes) in [("a", 100), ("b", 1), ("c", 100)] {
            txns.push(container(&format!("/namespaces/{namespace}")));
            txns.extend((0..nodes).map(|n| ttl_node(&format!("/namespaces/{namespace}/{n}"), 1)));
        }
        let found =
            search(&ContainerConfig { max_per_minute: 3, ..config() }, &database_with(txns), 1000);
        assert_eq!((found.len(), found[1].as_str()), (3, "/namespaces/b/0"));
    }
}
