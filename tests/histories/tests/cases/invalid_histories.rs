//! Tests the checks themselves: each history but the first violates a guarantee, and exactly the
//! checks for that guarantee must find it.

use harness::Outcome;
use harness::wire::{Stat, code};
use histories::checks::{Findings, check, check_beside, expiry, final_tree, linearizability};
use histories::codec::sequential_data;
use histories::environment::Environment;
use histories::history::{
    ANY_VERSION, ApacheDefect, ClientHistory, Completion, Event, History, MicroOp, OpResult,
    Operation, Register, Request, Response, SessionState,
};
use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

/// The session of client 0. Client 1 has the next one.
const SESSION: i64 = 7;
const GROUP: u64 = 0;

/// Whether porcupine and whether the other checks find a violation.
type Found = (bool, bool);
const NONE: Found = (false, false);
const BOTH: Found = (true, true);
const PORCUPINE: Found = (true, false);
const OTHERS: Found = (false, true);

/// A history's name, which checks find a violation, and the function that builds it.
type Case = (&'static str, Found, fn(&mut Builder));

const HISTORIES: [Case; 19] = [
    ("a valid history", NONE, |history| {
        history.complete(1, get(true, None), 1, read(1, 1, 0));
        history.complete(0, set(2, ANY_VERSION), 2, written(2, 1));
        history.event(1, 2);
        history.add(0, set(3, ANY_VERSION), None);
        let fence = history.complete(1, Request::Fence, 4, Response::Done);
        history.complete(1, get(false, Some(fence)), 4, read(3, 3, 2));
        history.complete(0, set(4, 0), 5, bad_version());
    }),
    ("a stale read after a write", BOTH, |history| {
        history.complete(0, set(2, ANY_VERSION), 2, written(2, 1));
        let fence = history.complete(1, Request::Fence, 3, Response::Done);
        history.complete(1, get(false, Some(fence)), 3, read(1, 1, 0));
    }),
    ("a stale read after a sync at a deposed leader", BOTH, |history| {
        history.complete(0, set(2, ANY_VERSION), 1 << 32, written(1 << 32, 1));
        let fence = history.complete(1, Request::Sync, 1, Response::Done);
        history.complete(1, get(false, Some(fence)), 1, read(1, 1, 0));
    }),
    ("watch events in the wrong order", OTHERS, |history| {
        history.event(1, 3);
        history.event(1, 2);
    }),
    ("a lost write", BOTH, |history| {
        history.complete(0, set(2, ANY_VERSION), 2, written(2, 1));
        history.complete(0, set(3, ANY_VERSION), 3, written(3, 1));
        let fence = history.complete(1, Request::Fence, 4, Response::Done);
        history.complete(1, get(false, Some(fence)), 4, read(1, 1, 0));
    }),
    ("two writes that replace the same version", PORCUPINE, |history| {
        history.complete(0, set(2, 0), 2, written(2, 1));
        history.complete(1, set(3, 0), 3, written(3, 1));
    }),
    ("a failed write that took effect", BOTH, |history| {
        history.complete(0, set(9, 5), 2, bad_version());
        let fence = history.complete(1, Request::Fence, 3, Response::Done);
        history.complete(1, get(false, Some(fence)), 3, read(9, 2, 1));
    }),
    ("half of a multi", BOTH, |history| {
        let set = MicroOp::Set { node: 0, value: 20, version: ANY_VERSION };
        let create = MicroOp::Create { node: 1, value: 21 };
        let results = vec![OpResult::Set(stat(2, 1)), OpResult::Done];
        let multi = registers(vec![set, create], false, None);
        history.complete(0, multi, 2, Response::Results(results));
        let fence = history.complete(1, Request::Fence, 3, Response::Done);
        let gets = vec![MicroOp::Get { node: 0 }, MicroOp::Get { node: 1 }];
        let results = vec![OpResult::Value(20, stat(2, 1)), OpResult::Missing];
        let multi_read = registers(gets, false, Some(fence));
        history.complete(1, multi_read, 3, Response::Results(results));
    }),
    ("a createIfNotExists that replaces a node", PORCUPINE, |history| {
        let create = registers(vec![MicroOp::CreateIfNotExists { node: 0, value: 2 }], false, None);
        let fence = history.complete(1, create, 2, Response::Results(vec![OpResult::Done]));
        history.complete(1, get(false, Some(fence)), 2, read(2, 2, 0));
    }),
    ("a checkStat that accepts an old stat", PORCUPINE, |history| {
        history.complete(0, set(2, ANY_VERSION), 2, written(2, 1));
        let check = vec![MicroOp::CheckStat { node: 0, value: 1, stat: stat(1, 0) }];
        let done = Response::Results(vec![OpResult::Done]);
        history.complete(1, registers(check, false, None), 3, done);
    }),
    ("a lost node", BOTH, |history| {
        let fence = history.complete(1, Request::Fence, 3, Response::Done);
        let missing = Response::Results(vec![OpResult::Missing]);
        history.complete(1, get(false, Some(fence)), 3, missing);
    }),
    ("zxids against real time", OTHERS, |history| {
        history.complete(0, set(2, ANY_VERSION), 9, written(9, 1));
        history.complete(1, Request::Fence, 5, Response::Done);
    }),
    ("two transactions with one zxid", OTHERS, |history| {
        history.complete(0, set(2, ANY_VERSION), 2, written(2, 1));
        history.complete(1, Request::Fence, 2, Response::Done);
    }),
    ("a session whose zxid decreases", OTHERS, |history| {
        history.complete(1, get(false, None), 8, read(1, 1, 0));
        history.complete(1, get(false, None), 7, read(1, 1, 0));
    }),
    ("a session that does not see its own write", OTHERS, |history| {
        history.complete(0, set(2, ANY_VERSION), 2, written(2, 1));
        history.complete(0, get(false, None), 2, read(1, 1, 0));
    }),
    ("two writes of a session in the wrong order", OTHERS, |history| {
        history.add(0, set(2, ANY_VERSION), None);
        history.complete(0, Request::Fence, 2, Response::Done);
        history.complete(1, get(false, None), 3, read(2, 3, 1));
    }),
    ("a watch event after the change was read", OTHERS, |history| {
        history.complete(1, get(true, None), 1, read(1, 1, 0));
        history.complete(0, set(2, ANY_VERSION), 2, written(2, 1));
        history.complete(1, get(false, None), 2, read(2, 2, 1));
        history.event(1, 2);
    }),
    ("two sequential nodes with one name", OTHERS, |history| {
        for (client, zxid) in [(0, 2), (1, 3)] {
            let create = Request::CreateSequential { ephemeral: false };
            let created = Response::Created("/sequence/n-0000000004".into());
            history.complete(client, create, zxid, created);
        }
    }),
    ("an ephemeral node of an ended session", OTHERS, |history| {
        let fence = history.complete(1, Request::Fence, 2, Response::Done);
        let exists = Request::EphemeralExists { session: 5, fence };
        history.complete(1, exists, 2, Response::Exists(true));
    }),
];

/// Builds the history of two clients, one operation after the other. Client 0 has created node 0
/// with the value 1. Each client is connected to its own member.
struct Builder {
    history: History,
    time: u64,
}

impl Builder {
    fn new() -> Self {
        let mut builder = Builder {
            history: History {
                clients: vec![ClientHistory::default(), ClientHistory::default()],
                started_ms: 1_000_000,
                has_apache: false,
            },
            time: 0,
        };
        let create = registers(vec![MicroOp::Create { node: 0, value: 1 }], false, None);
        builder.complete(0, create, 1, Response::Results(vec![OpResult::Done]));
        builder
    }

    /// Adds an operation that completes; returns its index among the client's.
    fn complete(
        &mut self,
        client: usize,
        request: Request,
        zxid: i64,
        response: Response,
    ) -> usize {
        let completion = Completion { at: self.time + 5, position: self.time + 1, zxid, response };
        self.add(client, request, Some(completion))
    }

    fn add(&mut self, client: usize, request: Request, completion: Option<Completion>) -> usize {
        let operations = &mut self.history.clients[client].operations;
        operations.push(Operation {
            client,
            session: SESSION + client as i64,
            connection: 1,
            member: client,
            invoked_at: self.time,
            request,
            completion,
        });
        self.time += 10;
        operations.len() - 1
    }

    /// Adds an event of a watch on node 0.
    fn event(&mut self, client: usize, zxid: i64) {
        let (group, node) = (GROUP, 0);
        self.history.clients[client].events.push(Event {
            session: SESSION + client as i64,
            member: client,
            position: self.time + 1,
            zxid,
            path: Register { group, node }.path(),
        });
        self.time += 10;
    }
}

fn registers(ops: Vec<MicroOp>, watch: bool, fence: Option<usize>) -> Request {
    Request::Registers { group: GROUP, ops, watch, fence }
}

fn get(watch: bool, fence: Option<usize>) -> Request {
    registers(vec![MicroOp::Get { node: 0 }], watch, fence)
}

fn set(value: u64, version: i32) -> Request {
    let node = 0;
    let set = MicroOp::Set { node, value, version };
    registers(vec![set], false, None)
}

fn stat(mzxid: i64, version: i32) -> Stat {
    Stat { czxid: 1, mzxid, version, ..Stat::default() }
}

fn written(zxid: i64, version: i32) -> Response {
    Response::Results(vec![OpResult::Set(stat(zxid, version))])
}

fn read(value: u64, mzxid: i64, version: i32) -> Response {
    Response::Results(vec![OpResult::Value(value, stat(mzxid, version))])
}

fn bad_version() -> Response {
    let (at, error) = (0, code::BAD_VERSION);
    Response::Failed { at, error }
}

pub(crate) fn run(environment: &Environment) -> Outcome<String> {
    let dir = harness::scratch().map_err(|error| error.to_string())?;
    let file = dir.path().join("history.json");
    for (name, expected, build) in HISTORIES {
        let mut builder = Builder::new();
        build(&mut builder);
        let violations = check(&builder.history);
        let verdict = linearizability::check(&environment.checker, &builder.history, &file)?;
        if (verdict.is_err(), !violations.is_empty()) != expected {
            return Err(format!(
                "{name}: expected {expected:?}, found {verdict:?} and {violations:#?}"
            ));
        }
    }
    check_only_apache_explains_stale_syncs()?;
    check_all_groups_are_reported(&environment.checker, &file)?;
    check_final_tree()?;
    check_sequential_nodes()?;
    check_reordered_creations()?;
    check_expiry()?;
    Ok(format!("{} histories", HISTORIES.len()))
}

/// A check reports each of its violations, so that the known ones of Apache's server hide none of ours.
fn check_only_apache_explains_stale_syncs() -> Outcome {
    let mut builder = Builder::new();
    builder.complete(0, Request::Fence, 2, Response::Done);
    for _ in 0..7 {
        builder.complete(1, Request::Sync, 1, Response::Done);
    }

    builder.complete(0, Request::Sync, 1, Response::Done);

    let found = check_beside(&builder.history, &[0]);
    let ours = found.violations.iter().filter(|line| line.starts_with("at member 2: a sync"));
    if ours.count() == 7 && found.explained == BTreeMap::from([(ApacheDefect::StaleSync, 1)]) {
        Ok(())
    } else {
        Err(format!("expected 7 stale syncs at member 2, and one of Apache's, found {found:#?}"))
    }
}

/// The same for porcupine, which checks one group of registers after the other.
fn check_all_groups_are_reported(checker: &Path, file: &Path) -> Outcome {
    let mut builder = Builder::new();
    for group in [1, 2] {
        // Nobody has created this register.
        let ops = vec![MicroOp::Set { node: 0, value: 2, version: ANY_VERSION }];
        let set = Request::Registers { group, ops, watch: false, fence: None };
        builder.complete(0, set, 2, written(2, 1));
    }

    match linearizability::check(checker, &builder.history, file)? {
        Err(report) if report.contains("group 1 ") && report.contains("group 2 ") => Ok(()),
        verdict => Err(format!("expected violations in the groups 1 and 2, found {verdict:?}")),
    }
}

/// An empty tree lacks a register, a permanent node and the ephemeral node of an open session.
fn check_final_tree() -> Outcome {
    let mut builder = Builder::new();
    let create = Request::CreatePermanent { name: "n".into() };
    builder.complete(0, create, 2, Response::Created("/permanent/n".into()));
    let created = Response::Created("/ephemerals/7".into());
    builder.complete(0, Request::CreateEphemeral, 3, created);
    let sessions = &mut builder.history.clients[0].sessions;
    sessions.push((SESSION, SessionState::Open));
    let violations = final_tree::check(&builder.history, &BTreeMap::new());
    if violations.len() == 3 {
        Ok(())
    } else {
        Err(format!("expected 3 lost nodes, found {violations:?}"))
    }
}

/// An acknowledged create has made two nodes, or its reply names the node of another operation.
fn check_sequential_nodes() -> Outcome {
    let (mut builder, paths) = (Builder::new(), ["/sequence/n-1", "/sequence/n-2"]);
    let create = Request::CreateSequential { ephemeral: false };
    builder.complete(1, create, 1, Response::Created(paths[0].into()));
    for (indexes, expected) in [([0, 0], "applied twice"), ([1, 0], "another request")] {
        let nodes = indexes
            .map(|index| final_tree::Node { data: sequential_data(1, index), stat: stat(1, 0) });
        let tree = paths.map(String::from).into_iter().zip(nodes).collect();
        let violations = final_tree::check(&builder.history, &tree);
        if !violations.concat().contains(expected) {
            return Err(format!("expected {expected:?}, found {violations:?}"));
        }
    }
    Ok(())
}

/// Apache's leader explains only a late write that got no reply.
fn check_reordered_creations() -> Outcome {
    for (has_reply, apache, expected) in [(false, &[][..], 1), (false, &[0], 0), (true, &[0], 1)] {
        let (mut builder, mut tree) = (Builder::new(), BTreeMap::new());
        for (name, czxid) in [("first", 2), ("second", 1)] {
            let (path, request) =
                (format!("/permanent/{name}"), Request::CreatePermanent { name: name.into() });
            if has_reply || name == "second" {
                builder.complete(1, request, czxid, Response::Created(path.clone()));
            } else {
                builder.add(1, request, None);
            }
            tree.insert(
                path,
                final_tree::Node { data: Vec::new(), stat: Stat { czxid, ..stat(1, 0) } },
            );
        }

        let mut findings = Findings::default();
        final_tree::check_beside(&builder.history, &tree, apache, &mut findings);
        if findings.violations.iter().filter(|text| text.contains("after the later")).count()
            != expected
        {
            return Err(format!("with a reply: {has_reply}; beside {apache:?}: {findings:?}"));
        }
    }
    Ok(())
}

/// Sessions that expire too early or too late.
fn check_expiry() -> Outcome {
    let mut history = Builder::new().history;
    let renewed_at = 500 * 1_000_000;
    history.clients[0].renewed_at.insert(SESSION, renewed_at);
    let (timeout, delay_max) = (Duration::from_secs(3), Duration::from_secs(1));
    for (expired_ms, delay_max, expected) in [
        (1_003_400, None, 1),
        (1_003_500, Some(delay_max), 0),
        (1_004_500, Some(delay_max), 0),
        (1_004_600, Some(delay_max), 1),
        (1_004_600, None, 0),
    ] {
        let expiries = BTreeMap::from([(SESSION, expired_ms)]);
        let violations = expiry::check(&history, &expiries, timeout, delay_max);
        if violations.len() != expected {
            return Err(format!(
                "expected {expected} violations at {expired_ms} ms, found {violations:?}"
            ));
        }
    }
    Ok(())
}
