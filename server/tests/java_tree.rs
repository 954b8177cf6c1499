//! Compares the tree and the preparer with Apache ZooKeeper 3.9.5: the same requests have to give the
//! same transactions byte for byte, the same results, stats, digests and watch events, and finally the
//! same snapshot. `golden/java` has the program that recorded the runs.

use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::Arc;
use zk_protocol::client::{ErrorCode, Id, OpCode, Perms, Stat};
use zk_protocol::ids::{ConnId, SessionId, WallMs, Xid, Zxid};
use zk_protocol::jute::{Reader, Record, Writer};
use zk_protocol::txn::{Request, SessionCheck, Txn, TxnEntry};
use zk_tree::acl::Schemes;
use zk_tree::prepare::{PrepareSettings, Preparer};
use zk_tree::{
    Database, DigestCheck, FiredEvent, Outcome, WatchMode, WatcherType, Watches, read_snapshot_with,
};

fn unhex(text: &str) -> Vec<u8> {
    let digits = text.strip_prefix('.').expect("a dot before the digits");
    let pairs = digits.as_bytes().chunks(2);
    pairs
        .map(|pair| {
            let pair = std::str::from_utf8(pair).expect("hex is ASCII");
            u8::from_str_radix(pair, 16).expect("two digits")
        })
        .collect()
}

fn text(hex: &str) -> String {
    // The recordings have no lone surrogates, which Java writes as "?".
    String::from_utf8(unhex(hex)).expect("paths are UTF-8")
}

/// A snapshot's records, sorted: in Java their order is that of hash tables.
#[derive(Debug, PartialEq)]
struct Contents {
    sessions: BTreeMap<i64, i32>,
    lists: BTreeMap<i64, Vec<u8>>,
    nodes: BTreeMap<String, Vec<u8>>,
}

fn contents(snapshot: &[u8]) -> Contents {
    let mut input = Reader::new(snapshot);
    let mut read =
        Contents { sessions: BTreeMap::new(), lists: BTreeMap::new(), nodes: BTreeMap::new() };
    for _ in 0..input.count().expect("sessions") {
        let id = input.long().expect("session");
        read.sessions.insert(id, input.int().expect("timeout"));
    }
    for _ in 0..input.count().expect("lists") {
        let id = input.long().expect("number");
        let list: Vec<zk_protocol::client::Acl> = input.vector().expect("list");
        let mut out = Writer::new();
        out.vector(&list);
        read.lists.insert(id, out.into_vec());
    }
    loop {
        let path = input.string().expect("path");
        if path == "/" {
            assert!(input.is_empty(), "no data after the end");
            return read;
        }
        let mut node = Writer::new();
        node.buffer_or_null(input.buffer_or_null().expect("data"));
        node.raw(input.take(8 + 6 * 8 + 3 * 4).expect("list and stat"));
        assert!(read.nodes.insert(path, node.into_vec()).is_none());
    }
}

struct Run {
    db: Database,
    preparer: Preparer,
    watches: Watches,
    queue: std::collections::VecDeque<(TxnEntry<'static>, OpCode)>,
    counts: BTreeMap<&'static str, usize>,
}

fn run(golden: &str) -> BTreeMap<&'static str, usize> {
    let mut lines = golden.lines().enumerate().peekable();
    let (_, first) = lines.next().expect("settings");
    let flags: Vec<bool> = first.split(' ').skip(1).map(|flag| flag == "true").collect();
    let settings = PrepareSettings {
        extended_types: flags[0],
        enforce_quota: flags[1],
        schemes: Schemes::default(),
        ..PrepareSettings::default()
    };
    let mut run = Run {
        db: Database::with_extended_types(flags[0]),
        preparer: Preparer::new(settings),
        watches: Watches::new(),
        queue: std::collections::VecDeque::new(),
        counts: BTreeMap::new(),
    };
    while let Some((number, line)) = lines.next() {
        let fields: Vec<&str> = line.split(' ').collect();
        let at = format!("line {}: {line}", number + 1);
        match fields[0] {
            "R" => {
                let (_, expected) = lines.next().expect("a transaction");
                run.request(&fields, &expected[2..], &at);
            }
            "W" => run.watch(&fields),
            "A" => {
                let mut events = Vec::new();
                while let Some((_, event)) = lines.next_if(|(_, line)| line.starts_with('E')) {
                    events.push(event.to_owned());
                }
                run.apply(&fields, &events, &at);
            }
            "P" => run.finish(&fields),
            other => panic!("{other}"),
        }
    }
    run.counts
}

impl Run {
    fn request(&mut self, fields: &[&str], expected: &str, at: &str) {
        let number = |at: usize| fields[at].parse::<i64>().expect("a number");
        let auth: Vec<Id> = fields[7..]
            .iter()
            .map(|id| {
                let (scheme, id) = id.split_once('|').expect("scheme and id");
                Id::new(scheme, id)
            })
            .collect();
        let request = Request {
            session: SessionId(number(1)),
            xid: Xid(i32::try_from(number(2)).expect("an int")),
            op: OpCode(i32::try_from(number(3)).expect("an int")),
            body: Bytes::from(unhex(fields[6])),
            auth: Arc::from(auth),
        };
        let check = match number(1) & 0xff {
            4 => SessionCheck::Expired,
            5 => SessionCheck::Moved,
            _ => SessionCheck::Ok,
        };
        let zxid = Zxid(number(4));
        let time = WallMs(number(5));
        let entry = self.preparer.prepare(&self.db, &request, check, zxid, time);
        let java = unhex(expected);
        let theirs = TxnEntry::from_slice(&java).expect("Java's transaction is readable");
        assert_eq!(theirs.to_vec(), java, "{at}: read and written again");
        assert_eq!(theirs.encoded_len(), java.len(), "{at}");
        let is_sessions_own = [OpCode::CREATE_SESSION, OpCode::CLOSE_SESSION].contains(&request.op);
        if check == SessionCheck::Moved && !is_sessions_own {
            // Java may report another error first, or one for each operation of a multi. Ours always
            // uses this code: by it, the session's new server knows that this is no reply for its client.
            let moved = Txn::Error { err: ErrorCode::SESSION_MOVED };
            assert_eq!(entry.txn, moved, "{at}");
            self.queue.push_back((theirs, request.op));
            return;
        }
        let mut ours = entry.clone();
        if let (
            Txn::CloseSession { paths_to_delete: Some(ours) },
            Txn::CloseSession { paths_to_delete: Some(theirs) },
        ) = (&mut ours.txn, &theirs.txn)
        {
            // In Java, the order of a closed session's nodes is that of a hash set.
            let mut sorted = theirs.clone();
            sorted.sort();
            assert_eq!(*ours, sorted, "{at}");
            ours.clone_from(theirs);
        }
        assert_eq!(ours, theirs, "{at}");
        assert_eq!(ours.to_vec(), java, "{at}");
        *self.counts.entry("transactions").or_default() += 1;
        // Applies Java's transaction, so that a closed session's nodes are deleted in Java's order.
        self.queue.push_back((theirs, request.op));
    }

    fn watch(&mut self, fields: &[&str]) {
        let conn = ConnId(fields[1].parse().expect("a number"));
        let path = text(fields[3]);
        match fields[2] {
            "0" => self.watches.add_data(&path, conn),
            "1" if self.db.tree.get(&path).is_some() => self.watches.add_child(&path, conn),
            "1" => {}
            "2" => self.watches.add(&path, conn, WatchMode::Persistent),
            "3" => self.watches.add(&path, conn, WatchMode::PersistentRecursive),
            _ => {
                self.watches.remove(&path, conn, WatcherType::Any);
            }
        }
    }

    fn apply(&mut self, fields: &[&str], events: &[String], at: &str) {
        let (entry, op) = self.queue.pop_front().expect("a prepared transaction");
        let mut fired: Vec<FiredEvent> = Vec::new();
        let applied = self.db.apply(&entry, &mut fired, &mut self.watches);
        assert_eq!(fields[1], entry.header.zxid.0.to_string(), "{at}");
        let digest = self.db.digest();
        assert_eq!(fields[3], digest.to_string(), "{at}: digest");
        assert_eq!(self.db.tree.digest_recomputed(), digest, "{at}");
        assert!(!matches!(applied.digest, DigestCheck::Mismatch { .. }), "{at}");
        if applied.digest == DigestCheck::Match {
            *self.counts.entry("digests").or_default() += 1;
        }
        let (mut stat, mut path) = (None, None);
        let mut parts = Vec::new();
        match &applied.outcome {
            Outcome::Created { path: p, stat: s } => {
                path = Some(p.clone());
                stat = (op != OpCode::CREATE).then_some(*s);
            }
            Outcome::SetData(s) | Outcome::SetAcl(s) => stat = Some(*s),
            Outcome::Multi(results) => parts.clone_from(results),
            _ => {}
        }
        if let Outcome::Multi(_) = applied.outcome {
            // In Java the result has the first failed operation's error, but the reply's header has OK.
            assert_eq!(applied.err, ErrorCode::OK);
            let theirs: Vec<String> = fields[6..].iter().map(|s| (*s).to_owned()).collect();
            let ours: Vec<String> =
                parts.iter().map(|part| format!("{},{}", part.op.0, part.err.0)).collect();
            assert_eq!(ours, theirs, "{at}");
            *self.counts.entry("multis").or_default() += 1;
        } else {
            assert_eq!(fields[2], applied.err.0.to_string(), "{at}");
            if applied.err != ErrorCode::OK {
                *self.counts.entry("refused").or_default() += 1;
            }
        }
        if fields[4] != "-" {
            let theirs = Stat::from_slice(&unhex(fields[4])).expect("a stat");
            assert_eq!(stat, Some(theirs), "{at}");
            *self.counts.entry("stats").or_default() += 1;
        }
        if let Some(path) = path {
            assert_eq!(path, text(fields[5]), "{at}");
        }
        let mut ours: Vec<String> = fired.iter().map(event).collect();
        ours.sort();
        assert_eq!(ours, events, "{at}");
        *self.counts.entry("events").or_default() += ours.len();
    }

    fn finish(&mut self, fields: &[&str]) {
        assert!(self.queue.is_empty());
        let size = self.db.tree.approximate_data_size();
        assert_eq!(size.to_string(), fields[1], "data size");
        let count = self.db.tree.node_count() + 1;
        assert_eq!(count.to_string(), fields[2], "nodes; Java counts the root twice");
        let java = unhex(fields[3]);
        let mut ours = Vec::new();
        self.db.freeze().write_snapshot(&mut ours).expect("writing to a vector");
        assert_eq!(contents(&ours), contents(&java));
        let extended = self.db.tree.extended_types();
        let read = read_snapshot_with(&mut &java[..], extended).expect("Java's snapshot is read");
        assert_eq!(read.digest(), self.db.digest());
        let mut again = Vec::new();
        read.freeze().write_snapshot(&mut again).expect("writing to a vector");
        assert_eq!(contents(&again), contents(&java));
        *self.counts.entry("nodes").or_default() += read.tree.node_count();
    }
}

fn event(fired: &FiredEvent) -> String {
    let path: String =
        fired.event.path.bytes().fold(".".to_owned(), |text, byte| format!("{text}{byte:02x}"));
    // The recording has events that a connection would drop, because its client may not read the node.
    let acl = fired.acl.as_deref();
    assert!(acl.is_some_and(|list| list.allows(Perms::ALL, &[Id::new("super", "")])));
    format!("E {} {} {path} {}", fired.conn.0, fired.event.kind as i32, fired.event.zxid.0)
}

/// Checks that a recording has enough cases of a kind.
fn assert_at_least(counts: &BTreeMap<&'static str, usize>, what: &str, least: usize) {
    let count = counts.get(what).copied().unwrap_or_default();
    assert!(count >= least, "{what}: {count}, at least {least} expected");
}

#[test]
fn a_run_with_extended_types_and_quotas_matches_java_byte_for_byte() {
    let counts = run(include_str!("golden/tree-extended.txt"));
    for (what, least) in [
        ("transactions", 300),
        ("digests", 120),
        ("multis", 15),
        ("refused", 80),
        ("stats", 30),
        ("events", 30),
        ("nodes", 8),
    ] {
        assert_at_least(&counts, what, least);
    }
}

#[test]
fn a_run_with_the_defaults_matches_java_byte_for_byte() {
    let counts = run(include_str!("golden/tree-default.txt"));
    assert_at_least(&counts, "transactions", 300);
    assert_at_least(&counts, "digests", 120);
}

/// Compares recordings that are not in the repository:
/// `TREE_GOLDEN=file:file cargo test … -- --ignored`.
#[test]
#[ignore = "needs recordings, see golden/java"]
fn other_recordings_match_java_byte_for_byte() {
    let files = std::env::var("TREE_GOLDEN").expect("TREE_GOLDEN");
    for file in files.split(':') {
        let golden = std::fs::read_to_string(file).expect("a recording");
        println!("{file}: {:?}", run(&golden));
    }
}
