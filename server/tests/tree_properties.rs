//! Properties of the tree for any sequence of requests.

use bytes::Bytes;
use proptest::prelude::*;
use std::collections::BTreeMap;
use std::sync::Arc;
use zk_protocol::client::change::{PathVersion, SetAclRequest, SetDataRequest};
use zk_protocol::client::create::CreateRequest;
use zk_protocol::client::multi::{MultiRequest, WriteOp};
use zk_protocol::client::{Acl, Id, OpCode, Perms};
use zk_protocol::ids::{SessionId, WallMs, Xid, Zxid};
use zk_protocol::jute::{Record, Writer};
use zk_protocol::txn::{Request, SessionCheck, TxnEntry};
use zk_tree::prepare::{PrepareSettings, Preparer};
use zk_tree::{
    Database, DigestCheck, FrozenDatabase, StatPersisted, Watches, open_unsafe, read_snapshot,
    read_unsafe,
};

/// The inputs of one request.
#[derive(Clone, Debug)]
struct Input {
    kind: u8,
    path: usize,
    session: i64,
    version: i32,
    flags: i32,
    data: Option<Vec<u8>>,
    acl: u8,
    /// How many transactions stay unapplied after it.
    lag: usize,
}

const PATHS: [&str; 14] = [
    "/a",
    "/b",
    "/a/x",
    "/a/y",
    "/b/x",
    "/a/x/k",
    "/a/x/l",
    "/b/x/k",
    "/",
    "/zookeeper/q",
    "/zookeeper/quota/a",
    "/zookeeper/quota/a/zookeeper_limits",
    "/zookeeper/quota/a/zookeeper_stats",
    "/a/é",
];

fn input() -> impl Strategy<Value = Input> {
    let data = proptest::option::of(proptest::collection::vec(any::<u8>(), 0..6));
    (
        0..16_u8,
        0..PATHS.len(),
        1..4_i64,
        prop_oneof![4 => Just(-1), 1 => 0..3_i32],
        0..4_i32,
        data,
        0..4_u8,
        0..6_usize,
    )
        .prop_map(|(kind, path, session, version, flags, data, acl, lag)| Input {
            kind,
            path,
            session,
            version,
            flags,
            data,
            acl,
            lag,
        })
}

impl Input {
    fn acl(&self) -> Vec<Acl> {
        match self.acl {
            0 => read_unsafe(),
            1 => vec![Acl { perms: Perms::ALL, id: Id::new("digest", "me:x") }],
            _ => open_unsafe(),
        }
    }

    fn path(&self) -> String {
        PATHS[self.path].to_owned()
    }

    fn create(&self) -> CreateRequest {
        CreateRequest {
            path: self.path(),
            data: self.data.clone().map(Bytes::from),
            acl: self.acl(),
            flags: self.flags,
        }
    }

    fn path_version(&self) -> PathVersion {
        PathVersion { path: self.path(), version: self.version }
    }

    fn set_data(&self) -> SetDataRequest {
        SetDataRequest {
            path: self.path(),
            data: self.data.clone().map(Bytes::from),
            version: self.version,
        }
    }

    fn operation(&self) -> WriteOp {
        match self.kind % 4 {
            0 => WriteOp::Create(OpCode::CREATE2, self.create()),
            1 => WriteOp::Delete(self.path_version()),
            2 => WriteOp::SetData(self.set_data()),
            _ => WriteOp::Check(self.path_version()),
        }
    }

    /// Builds the request. A multi uses the next inputs as its operations.
    fn request(&self, number: usize, next: &[Input]) -> Request {
        let (op, body) = match self.kind {
            0..=5 => (OpCode::CREATE, self.create().to_vec()),
            6 => {
                let create = CreateRequest { flags: 4, ..self.create() };
                (OpCode::CREATE_CONTAINER, create.to_vec())
            }
            7 | 8 => (OpCode::DELETE, self.path_version().to_vec()),
            9 | 10 => (OpCode::SET_DATA, self.set_data().to_vec()),
            11 => {
                let set =
                    SetAclRequest { path: self.path(), acl: self.acl(), version: self.version };
                (OpCode::SET_ACL, set.to_vec())
            }
            12 | 13 => {
                let ops = next.iter().take(4).map(Input::operation).collect();
                (OpCode::MULTI, MultiRequest { ops }.to_vec())
            }
            14 => (OpCode::CREATE_SESSION, 4000_i32.to_be_bytes().to_vec()),
            _ => (OpCode::CLOSE_SESSION, Vec::new()),
        };
        Request {
            session: SessionId(self.session),
            xid: Xid(i32::try_from(number).expect("runs are short")),
            op,
            body: Bytes::from(body),
            auth: Arc::from([Id::new("digest", "me:x")]),
        }
    }
}

/// A node's data, stat, access list and number of children.
type Node = (Option<Vec<u8>>, StatPersisted, Vec<Acl>, usize);

/// The contents of a database, without the order of siblings.
#[derive(Debug, PartialEq)]
struct Contents {
    digest: i64,
    sessions: BTreeMap<SessionId, i32>,
    nodes: BTreeMap<String, Node>,
    ephemerals: BTreeMap<SessionId, Vec<String>>,
    containers: Vec<String>,
}

fn contents(db: &Database) -> Contents {
    let mut nodes = BTreeMap::new();
    let mut open = vec![db.tree.get("/").expect("a root")];
    while let Some(node) = open.pop() {
        // Members can have different quota counts: Java 3.9.5 recounts them when it starts, which
        // gives another result if the count is older than the limit.
        let data = if node.name() == "zookeeper_stats" { None } else { node.data() };
        let data = data.map(<[u8]>::to_vec);
        let entry = (data, node.stat_persisted(), node.acl().to_vec(), node.num_children());
        assert!(nodes.insert(node.path(), entry).is_none());
        assert!(db.tree.get(&node.path()).is_some(), "it is in the index");
        let children: Vec<_> = node.children().collect();
        assert_eq!(children.len(), node.num_children());
        open.extend(children);
    }
    assert_eq!(nodes.len(), db.tree.node_count());
    let frozen = db.freeze();
    let owners = frozen.sessions_with_ephemerals();
    let mut containers: Vec<String> = frozen.containers().map(|node| node.path()).collect();
    containers.sort();
    Contents {
        digest: db.digest(),
        sessions: db.sessions().iter().map(|(id, ms)| (*id, *ms)).collect(),
        nodes,
        ephemerals: owners
            .map(|session| {
                let mut paths = db.tree.ephemerals(session);
                paths.sort();
                (session, paths)
            })
            .collect(),
        containers,
    }
}

fn bytes(frozen: &FrozenDatabase) -> Vec<u8> {
    let mut out = Vec::new();
    frozen.write_snapshot(&mut out).expect("writing to a vector");
    out
}

fn apply(db: &mut Database, entry: &TxnEntry) -> DigestCheck {
    db.apply(entry, &mut Vec::new(), &mut Watches::new()).digest
}

/// Runs the requests. Calls `after` with each transaction and the database after it.
fn run(inputs: &[Input], mut after: impl FnMut(&TxnEntry, &Database)) -> Database {
    let mut db = Database::new();
    let mut preparer = Preparer::new(PrepareSettings::default());
    let mut waiting = std::collections::VecDeque::new();
    for (number, input) in inputs.iter().enumerate() {
        let request = input.request(number, &inputs[number + 1..]);
        let zxid = Zxid(i64::try_from(number).expect("runs are short") + 1);
        let now = WallMs(1000 + zxid.0);
        waiting
            .push_back(preparer.prepare(&db, &request, SessionCheck::Ok, zxid, now).into_owned());
        while waiting.len() > input.lag {
            let entry = waiting.pop_front().expect("more than the lag");
            let check = apply(&mut db, &entry);
            assert!(!matches!(check, DigestCheck::Mismatch { .. }), "{entry:?}");
            preparer.mark_applied(entry.header.zxid);
            after(&entry, &db);
        }
    }
    for entry in waiting {
        let check = apply(&mut db, &entry);
        assert!(!matches!(check, DigestCheck::Mismatch { .. }), "{entry:?}");
        after(&entry, &db);
    }
    preparer.mark_applied(db.last_processed());
    assert_eq!(preparer.outstanding(), 0);
    db
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 400, ..ProptestConfig::default() })]

    #[test]
    fn the_digest_matches_the_leaders_and_a_recomputed_one(
        inputs in proptest::collection::vec(input(), 1..80),
    ) {
        run(&inputs, |_, db| assert_eq!(db.digest(), db.tree.digest_recomputed()));
    }

    #[test]
    fn reading_a_snapshot_gives_the_database_that_was_written(
        inputs in proptest::collection::vec(input(), 1..80),
    ) {
        let db = run(&inputs, |_, _| ());
        let snapshot = bytes(&db.freeze());
        let read = read_snapshot(&mut &snapshot[..]).expect("it was just written");
        prop_assert_eq!(contents(&read), contents(&db));
        // Reading reverses siblings; reading twice restores their order.
        let first = bytes(&read.freeze());
        let second = read_snapshot(&mut &first[..]).expect("it was just written");
        let third = read_snapshot(&mut &bytes(&second.freeze())[..]).expect("it was just written");
        prop_assert_eq!(bytes(&third.freeze()), first);
    }

    #[test]
    fn a_frozen_view_does_not_change_with_the_tree(
        inputs in proptest::collection::vec(input(), 1..80),
        at in 0..80_usize,
    ) {
        let mut view = None;
        let mut number = 0;
        run(&inputs, |_, db| {
            if number == at % inputs.len() {
                let frozen = db.freeze();
                view = Some((bytes(&frozen), frozen));
            }
            number += 1;
        });
        let (before, frozen) = view.expect("the run reaches this transaction");
        prop_assert_eq!(bytes(&frozen), before);
    }

    #[test]
    fn replaying_transactions_that_a_snapshot_contains_changes_nothing(
        inputs in proptest::collection::vec(input(), 1..80),
        at in 0..80_usize,
        back in 0..40_usize,
    ) {
        let mut log: Vec<TxnEntry> = Vec::new();
        let at = at % inputs.len();
        let mut snapshot = Vec::new();
        let db = run(&inputs, |entry, db| {
            if log.len() == at {
                snapshot = bytes(&db.freeze());
            }
            log.push(entry.clone().into_owned());
        });
        let mut replayed = read_snapshot(&mut &snapshot[..]).expect("it was just written");
        for entry in &log[at.saturating_sub(back)..] {
            apply(&mut replayed, entry);
        }
        prop_assert_eq!(replayed.digest(), replayed.tree.digest_recomputed());
        prop_assert_eq!(contents(&replayed), contents(&db));
    }

    #[test]
    fn damaged_snapshots_are_refused_and_never_panic(
        inputs in proptest::collection::vec(input(), 1..40),
        at in any::<prop::sample::Index>(),
        value in any::<u8>(),
        cut in any::<prop::sample::Index>(),
    ) {
        let mut snapshot = bytes(&run(&inputs, |_, _| ()).freeze());
        let end = cut.index(snapshot.len());
        prop_assert!(read_snapshot(&mut &snapshot[..end]).is_err());
        let at = at.index(snapshot.len());
        snapshot[at] = value;
        if let Ok(db) = read_snapshot(&mut &snapshot[..]) {
            contents(&db);
        }
    }

    #[test]
    fn requests_with_random_bodies_become_transactions(
        op in prop_oneof![-12..25_i32],
        body in proptest::collection::vec(any::<u8>(), 0..60),
    ) {
        let request = Request {
            session: SessionId(1),
            xid: Xid(1),
            op: OpCode(op),
            body: Bytes::from(body),
            auth: Arc::from([]),
        };
        let mut db = Database::new();
        let mut preparer = Preparer::new(PrepareSettings::default());
        let entry = preparer.prepare(&db, &request, SessionCheck::Ok, Zxid(1), WallMs(1));
        let read = TxnEntry::from_slice(&entry.to_vec());
        prop_assert_eq!(read.as_ref(), Ok(&entry));
        let applied = db.apply(&entry, &mut Vec::new(), &mut Watches::new());
        let mut out = Writer::new();
        zk_tree::write_reply(request.op, &request.body, &applied, &mut out);
    }
}
