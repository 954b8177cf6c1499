//! Single rules of Java's tree. `tests/java_tree.rs` replays recorded runs;
//! `tests/tree_properties.rs` checks invariants.

use super::*;
use zk_protocol::client::{ErrorCode, OpCode};
use zk_protocol::ids::{ConnId, SessionId, Xid};
use zk_protocol::jute::Writer;
use zk_protocol::txn::{Txn, TxnDigest, TxnEntry, TxnHeader};

const OWNER: SessionId = SessionId(0x100_0000_0000_0001);

fn entry(zxid: i64, op: OpCode, txn: Txn<'static>) -> TxnEntry<'static> {
    TxnEntry {
        header: TxnHeader {
            client_id: OWNER,
            cxid: Xid(1),
            zxid: Zxid(zxid),
            time: WallMs(1000 + zxid),
            op,
        },
        txn,
        digest: None,
    }
}

fn create(zxid: i64, path: &str, ephemeral: bool, parent_cversion: i32) -> TxnEntry<'static> {
    let txn = Txn::Create {
        path: path.to_owned().into(),
        data: Some(b"x".into()),
        acl: open_unsafe().into(),
        ephemeral,
        parent_cversion,
    };
    entry(zxid, OpCode::CREATE, txn)
}

fn delete(zxid: i64, path: &str) -> TxnEntry<'static> {
    let path = path.to_owned().into();
    entry(zxid, OpCode::DELETE, Txn::Delete { path })
}

fn set_data(zxid: i64, path: &str, version: i32) -> TxnEntry<'static> {
    let txn = Txn::SetData { path: path.to_owned().into(), data: None, version };
    entry(zxid, OpCode::SET_DATA, txn)
}

/// A database with watches and what they fired.
#[derive(Default)]
struct World {
    db: Database,
    watches: Watches,
    fired: Vec<FiredEvent>,
}

impl World {
    fn apply(&mut self, entry: &TxnEntry) -> Applied {
        self.db.apply(entry, &mut self.fired, &mut self.watches)
    }

    /// The events since the last call: connection, kind, path.
    fn events(&mut self) -> Vec<(u64, EventKind, String)> {
        let fired = self.fired.drain(..);
        fired.map(|f| (f.conn.0, f.event.kind, f.event.path.to_string())).collect()
    }
}

#[test]
fn a_clients_cversion_counts_creates_and_deletes_and_the_stored_one_only_creates() {
    let mut world = World::default();
    world.apply(&create(1, "/a", false, 1));
    world.apply(&create(2, "/a/x", false, 1));
    world.apply(&create(3, "/a/y", false, 2));
    world.apply(&delete(4, "/a/x"));
    let node = world.db.tree.get("/a").expect("it was made");
    assert_eq!(node.stat_persisted().cversion, 2);
    assert_eq!(node.stat().cversion, 3);
    assert_eq!(node.stat().num_children, 1);
    assert_eq!(node.stat().pzxid, Zxid(4));
}

#[test]
fn a_connection_that_watches_data_and_children_gets_one_deletion_event() {
    let mut world = World::default();
    world.apply(&create(1, "/a", false, 1));
    world.watches.add_data("/a", ConnId(1));
    world.watches.add_child("/a", ConnId(1));
    world.watches.add_child("/", ConnId(2));
    world.apply(&delete(2, "/a"));
    assert_eq!(
        world.events(),
        [
            (1, EventKind::NodeDeleted, "/a".to_owned()),
            (2, EventKind::NodeChildrenChanged, "/".to_owned()),
        ]
    );
    assert!(world.watches.is_empty());
}

/// This would take a minute if each watcher were searched for among all others.
#[test]
fn watchers_are_added_and_removed_fast_among_many_others() {
    const WATCHERS: u64 = 50_000;
    let mut world = World::default();
    world.apply(&create(1, "/a", false, 1));
    for conn in 0..WATCHERS {
        world.watches.add_data("/a", ConnId(conn));
        world.watches.add_child("/a", ConnId(WATCHERS + conn));
    }
    for conn in 0..WATCHERS / 2 {
        world.watches.remove_some(ConnId(conn), usize::MAX);
    }
    world.apply(&delete(2, "/a"));
    assert_eq!(world.fired.len() as u64, WATCHERS / 2 + WATCHERS);
    assert!(world.watches.is_empty());
}

#[test]
fn the_watches_of_a_closed_connection_are_removed_in_parts() {
    let mut watches = Watches::new();
    for number in 0..5 {
        let path = format!("/{number}");
        watches.add(&path, ConnId(1), WatchMode::Persistent);
    }
    watches.add_data("/0", ConnId(2));
    let mut left = Vec::new();
    while watches.remove_some(ConnId(1), 2) {
        left.push(watches.len());
    }
    // Each path is in both tables.
    assert_eq!(left, [7, 3]);
    assert_eq!(watches.len(), 1);
}

#[test]
fn a_one_shot_watch_fires_once_and_a_persistent_one_every_time() {
    let mut world = World::default();
    world.apply(&create(1, "/a", false, 1));
    world.watches.add_data("/a", ConnId(1));
    world.watches.add("/a", ConnId(2), WatchMode::Persistent);
    world.apply(&set_data(2, "/a", 1));
    assert_eq!(world.events().len(), 2);
    world.apply(&set_data(3, "/a", 2));
    assert_eq!(world.events(), [(2, EventKind::NodeDataChanged, "/a".to_owned())]);
    world.apply(&create(4, "/a/b", false, 1));
    assert_eq!(world.events(), [(2, EventKind::NodeChildrenChanged, "/a".to_owned())]);
    assert!(world.watches.remove("/a", ConnId(2), WatcherType::Any));
    assert!(!world.watches.remove("/a", ConnId(2), WatcherType::Any));
}

#[test]
fn a_recursive_watch_fires_for_nodes_below_but_never_for_changed_children() {
    let mut world = World::default();
    let mode = WatchMode::PersistentRecursive;
    world.watches.add("/", ConnId(1), mode);
    world.watches.add("/a", ConnId(1), mode);
    world.apply(&create(1, "/a", false, 1));
    world.apply(&create(2, "/a/b", false, 1));
    world.apply(&delete(3, "/a/b"));
    assert_eq!(
        world.events(),
        [
            (1, EventKind::NodeCreated, "/a".to_owned()),
            (1, EventKind::NodeCreated, "/a/b".to_owned()),
            (1, EventKind::NodeDeleted, "/a/b".to_owned()),
        ]
    );
    world.watches.remove_some(ConnId(1), usize::MAX);
    world.apply(&create(4, "/a/c", false, 2));
    assert!(world.events().is_empty() && world.watches.is_empty());
}

#[test]
fn a_reconnected_client_gets_missed_events_and_its_other_watches_are_restored() {
    let mut world = World::default();
    for (zxid, path) in [(1, "/same"), (2, "/set"), (3, "/child")] {
        let cversion = i32::try_from(zxid).expect("small");
        world.apply(&create(zxid, path, false, cversion));
    }
    world.apply(&set_data(10, "/set", 1));
    world.apply(&create(11, "/child/x", false, 1));
    let own = |paths: &[&str]| -> Vec<String> { paths.iter().map(|p| (*p).into()).collect() };
    let (data, exist) = (own(&["/same", "/set", "/gone"]), own(&["/child", "/none"]));
    let (child, persistent) = (own(&["/child", "/same", "/gone"]), own(&["/p"]));
    let lost = PreviousWatches {
        data: &data,
        exist: &exist,
        child: &child,
        persistent: &persistent,
        persistent_recursive: &[],
    };
    let missed = world.watches.restore(&world.db.tree, ConnId(1), Zxid(9), lost, |_| true);
    let missed: Vec<(EventKind, &str)> = missed.iter().map(|e| (e.kind, &*e.path)).collect();
    assert_eq!(
        missed,
        [
            (EventKind::NodeDataChanged, "/set"),
            (EventKind::NodeDeleted, "/gone"),
            (EventKind::NodeCreated, "/child"),
            (EventKind::NodeChildrenChanged, "/child"),
            (EventKind::NodeDeleted, "/gone"),
        ]
    );
    let has = |path, kind| world.watches.contains(path, ConnId(1), kind);
    assert!(has("/same", WatcherType::Data) && has("/same", WatcherType::Children));
    assert!(has("/none", WatcherType::Data) && !has("/none", WatcherType::Children));
    assert!(has("/p", WatcherType::Persistent));
    assert!(!has("/set", WatcherType::Any) && !has("/gone", WatcherType::Any));
    assert_eq!(world.watches.len(), 5);
}

#[test]
fn closing_a_session_deletes_its_nodes_whether_or_not_they_are_listed() {
    for named in [None, Some(vec!["/b".to_owned(), "/missing".to_owned()])] {
        let mut world = World::default();
        let begin = Txn::CreateSession { timeout_ms: 4000 };
        world.apply(&entry(1, OpCode::CREATE_SESSION, begin));
        world.apply(&create(2, "/a", true, 1));
        world.apply(&create(3, "/b", true, 2));
        world.apply(&create(4, "/c", false, 3));
        assert_eq!(world.db.sessions().get(&OWNER), Some(&4000));
        assert_eq!(world.db.tree.ephemerals(OWNER).len(), 2);
        let end = Txn::CloseSession { paths_to_delete: named };
        world.apply(&entry(5, OpCode::CLOSE_SESSION, end));
        assert!(world.db.sessions().is_empty());
        assert!(world.db.tree.get("/a").is_none() && world.db.tree.get("/b").is_none());
        assert!(world.db.tree.get("/c").is_some());
        assert_eq!(world.db.tree.ephemerals_count(), 0);
    }
}

#[test]
fn a_replayed_create_raises_the_parents_cversion_and_never_lowers_it() {
    let mut world = World::default();
    world.apply(&create(1, "/a", false, 5));
    let again = world.apply(&create(1, "/a", false, 3));
    assert_eq!(again.err, ErrorCode::NODE_EXISTS);
    let cversion = |world: &World| {
        let root = world.db.tree.get("/").expect("always there");
        root.stat_persisted().cversion
    };
    assert_eq!(cversion(&world), 5);
    world.apply(&create(9, "/a", false, 8));
    assert_eq!(cversion(&world), 8);
    // Logs from before 3.4 have no cversion.
    world.apply(&create(10, "/b", false, -1));
    assert_eq!(cversion(&world), 9);
    assert_eq!(world.db.digest(), world.db.tree.digest_recomputed());
}

#[test]
fn a_digest_mismatch_is_counted_and_has_no_other_effect() {
    let mut world = World::default();
    let mut first = create(1, "/a", false, 1);
    first.digest = Some(TxnDigest { version: DIGEST_VERSION, tree_digest: 1 });
    let applied = world.apply(&first);
    assert!(matches!(applied.digest, DigestCheck::Mismatch { expected: 1, .. }));
    assert_eq!(applied.err, ErrorCode::OK);
    assert_eq!(world.db.digest_mismatches(), 1);
    let mut second = set_data(2, "/a", 1);
    second.digest = Some(TxnDigest { version: 1, tree_digest: 1 });
    assert_eq!(world.apply(&second).digest, DigestCheck::NotCompared);
}

#[test]
fn after_a_fuzzy_snapshot_digests_are_compared_only_once_the_tree_is_consistent() {
    let mut world = World::default();
    let wrong = Some(TxnDigest { version: DIGEST_VERSION, tree_digest: 1 });
    world.db.set_fuzzy_until(Zxid(2), Some(7));
    let mut txn = create(1, "/a", false, 1);
    txn.digest = wrong;
    assert_eq!(world.apply(&txn).digest, DigestCheck::NotCompared);
    let whole = world.apply(&create(2, "/b", false, 2)).digest;
    assert!(matches!(whole, DigestCheck::Mismatch { expected: 7, .. }));
    let mut txn = create(3, "/c", false, 3);
    txn.digest = wrong;
    let compared = world.apply(&txn).digest;
    assert!(matches!(compared, DigestCheck::Mismatch { expected: 1, .. }));
}

#[test]
fn quotas_count_nodes_and_bytes_below_them() {
    let mut world = World::default();
    let limit = "/zookeeper/quota/a/zookeeper_limits";
    let stats = "/zookeeper/quota/a/zookeeper_stats";
    for (zxid, path) in [(1, "/a"), (2, "/zookeeper/quota/a"), (3, limit), (4, stats)] {
        world.apply(&create(zxid, path, false, -1));
    }
    let count = |world: &World| {
        let node = world.db.tree.get(stats).expect("it was made");
        String::from_utf8_lossy(node.data().unwrap_or_default()).into_owned()
    };
    assert_eq!(count(&world), "count=1,bytes=1");
    world.apply(&create(5, "/a/b", false, -1));
    assert_eq!(count(&world), "count=2,bytes=2");
    world.apply(&set_data(6, "/a", 1));
    assert_eq!(count(&world), "count=2,bytes=1");
    world.apply(&delete(7, "/a/b"));
    assert_eq!(count(&world), "count=1,bytes=0");
    world.apply(&delete(8, limit));
    assert_eq!(world.db.tree.quota_prefix("/a/b"), None);
    assert_eq!(world.db.digest(), world.db.tree.digest_recomputed());
}

#[test]
fn a_refused_multi_changes_nothing_and_returns_an_error_for_every_part() {
    let mut world = World::default();
    let made = create(1, "/a", false, 1);
    let error = |err| (OpCode::ERROR, Txn::Error { err });
    let txns = vec![
        (OpCode::CREATE, made.txn.clone()),
        error(ErrorCode::NO_NODE),
        error(ErrorCode::RUNTIME_INCONSISTENCY),
    ];
    let applied = world.apply(&entry(1, OpCode::MULTI, Txn::Multi { txns }));
    assert!(world.db.tree.get("/a").is_none());
    let mut out = Writer::new();
    write_reply(OpCode::MULTI, &[], &applied, &mut out);
    let mut expected = Writer::new();
    for err in [0, ErrorCode::NO_NODE.0, ErrorCode::RUNTIME_INCONSISTENCY.0] {
        expected.int(-1);
        expected.boolean(false);
        expected.int(err);
        expected.int(err);
    }
    expected.int(-1);
    expected.boolean(true);
    expected.int(-1);
    assert_eq!(out.as_slice(), expected.as_slice());
}

#[test]
fn only_create_returns_no_stat() {
    for (op, stat_bytes) in [(OpCode::CREATE, 0), (OpCode::CREATE2, 68)] {
        let mut world = World::default();
        let mut txn = create(1, "/a", false, 1);
        txn.header.op = op;
        let applied = world.apply(&txn);
        let mut out = Writer::new();
        write_reply(op, &[], &applied, &mut out);
        assert_eq!(out.len(), 4 + 2 + stat_bytes);
    }
}

#[test]
fn the_configuration_is_readable_by_all_and_in_no_digest() {
    let mut db = Database::new();
    let before = db.digest();
    db.set_config(b"server.1=a:1:2", Zxid(0x10), WallMs(5));
    let node = db.tree.get(CONFIG_NODE).expect("always there");
    assert_eq!(node.data(), Some(&b"server.1=a:1:2"[..]));
    assert_eq!(node.acl(), read_unsafe());
    assert_eq!(node.stat_persisted().version, -1);
    assert_eq!(db.digest(), before);
}

#[test]
fn freezing_copies_no_nodes_and_a_later_change_copies_few() {
    let mut world = World::default();
    for zxid in 1..=10_000 {
        world.apply(&create(zxid, &format!("/{zxid}"), false, 1));
    }
    let frozen = world.db.freeze();
    let (shared, leaves) = frozen.slab.leaves_shared_with(&world.db.tree.slab);
    assert_eq!(shared, leaves);
    assert!(leaves > 100, "{leaves}");
    world.apply(&set_data(10_001, "/5000", 1));
    let (shared, _) = frozen.slab.leaves_shared_with(&world.db.tree.slab);
    assert_eq!(shared, leaves - 1);
}

/// Asserts that the cache writes the node's present children, the first time and again.
#[track_caller]
fn assert_listed(lists: &ChildLists, parent: &NodeRef<'_>) {
    let mut expected = Writer::new();
    expected.count(parent.num_children());
    parent.children().for_each(|child| expected.string(child.name()));
    for _ in 0..2 {
        let mut written = Writer::new();
        lists.write(parent, &mut written);
        assert!(written.as_slice() == expected.as_slice());
    }
}

#[test]
fn a_kept_list_of_children_is_never_outdated() {
    let (mut db, mut zxid) = (Database::new(), 0);
    let mut next = || {
        zxid += 1;
        zxid
    };
    let apply = |db: &mut Database, entry| {
        drop(db.apply(&entry, &mut Vec::<FiredEvent>::new(), &mut Watches::new()))
    };
    let check = |db: &Database| assert_listed(&db.child_lists, &db.tree.get("/a").unwrap());

    // The second parent has the first one's slot. Its counter has overflowed, so creates leave its pzxid.
    for (prefix, counter) in [("first", -1), ("other", i32::MIN)] {
        apply(&mut db, create(next(), "/a", false, -1));
        let path = |number| format!("/a/{prefix}-{number}");
        for number in 0..70 {
            apply(&mut db, create(next(), &path(number), false, counter));
            check(&db);
        }
        let view = db.freeze();
        let slot = db.tree.get("/a").unwrap().slot();
        assert!(db.child_lists.get(&view.at(slot)).is_some());

        apply(&mut db, delete(next(), &path(0)));
        apply(&mut db, create(next(), &path(70), false, counter));
        check(&db);
        assert_listed(&db.child_lists, &view.at(slot));
        check(&db);
        (1..=70).for_each(|number| apply(&mut db, delete(next(), &path(number))));
        apply(&mut db, delete(next(), "/a"));
    }
}

#[test]
fn the_kept_lists_stay_within_their_budget() {
    let (mut db, mut zxids, name) = (Database::new(), 1.., "n".repeat(16_000));
    for parent in (0..12).map(|number| format!("/{number}")) {
        let children = (0..64).map(|number| format!("{parent}/{number}{name}"));
        for path in [parent.clone()].into_iter().chain(children) {
            let entry = create(zxids.next().unwrap(), &path, false, -1);
            drop(db.apply(&entry, &mut Vec::<FiredEvent>::new(), &mut Watches::new()));
        }
        assert_listed(&db.child_lists, &db.tree.get(&parent).unwrap());
        assert!((1_000_000..=8 << 20).contains(&db.child_lists.bytes()));
    }
}

#[test]
fn a_prefix_selects_the_nodes_whose_paths_begin_with_it() {
    let mut world = World::default();
    let all = ["/a", "/a/long", "/a/x", "/a/é", "/ab", "/ab/x", "/bb", "/bb/x"];
    for (zxid, path) in (1..).zip(all) {
        world.apply(&create(zxid, path, false, 1));
    }
    let partial = ["/", "/a/", "/a/l", "/a/longer", "/a/x/", "/b", "/é", "/a/è", "/none/x"];
    let odd = ["a", "a/x", "//", "//a", "//a/x", "/a//", "/a//x", "/a/./x"];
    for prefix in all.into_iter().chain(partial).chain(odd) {
        let selector = PathPrefix::new(&world.db.tree, prefix);
        for path in all {
            let node = world.db.tree.get(path).unwrap();
            assert_eq!(selector.selects(&node), path.starts_with(prefix), "{prefix} {path}");
        }
    }
    for path in all.into_iter().chain(["/"]) {
        let node = world.db.tree.get(path).unwrap();
        assert_eq!((&*node.path(), node.path_bytes()), (path, path.len()));
    }
}
