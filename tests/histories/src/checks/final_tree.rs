//! After the workload all members have the same tree, which contains everything that was
//! acknowledged, and no ephemeral nodes but those of open sessions.

use super::Findings;
use super::order::check_read;
use super::writes::Writes;
use crate::codec::{ephemeral_path, sequential_data};
use crate::history::{
    ApacheDefect, History, Nanos, OpResult, Register, Request, Response, SessionState,
};
use harness::wire::{Decoder, Encoder, Stat, code, op};
use harness::{Client, Connect, Outcome};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

/// Nodes that are requested before the first reply is read.
const WINDOW: usize = 200;

/// A node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Node {
    /// Its data.
    pub data: Vec<u8>,
    /// Its stat.
    pub stat: Stat,
}

/// A member's nodes by path, without `/zookeeper`.
pub type Tree = BTreeMap<String, Node>;

/// Reads a member's tree after a sync.
fn read_tree(member: SocketAddr) -> io::Result<Tree> {
    let mut client = Client::connect_timeout(member, &Connect::default(), Duration::from_secs(10))?;
    client.log_in_as_superuser()?;
    let synced = client.ask(op::SYNC, &Encoder::default().string("/").0)?;
    if synced.error != code::OK {
        return Err(io::Error::other(format!("sync: error {}", synced.error)));
    }
    let mut tree = Tree::new();
    let mut paths = vec!["/".to_owned()];
    while !paths.is_empty() {
        let window = paths.split_off(paths.len().saturating_sub(WINDOW));
        for path in &window {
            let mut body = Encoder::default();
            body.string(path).boolean(false);
            client.send(op::GET_DATA, &body.0)?;
            client.send(op::GET_CHILDREN, &body.0)?;
        }
        for path in window {
            let (data, children) = (client.receive()?, client.receive()?);
            if data.error != code::OK || children.error != code::OK {
                return Err(io::Error::other(format!("{path} was deleted")));
            }
            let mut names = Decoder(&children.body);
            for _ in 0..names.int()? {
                let child = format!("{}/{}", path.trim_end_matches('/'), names.string()?);
                if child != "/zookeeper" {
                    paths.push(child);
                }
            }
            let mut body = Decoder(&data.body);
            let data = body.buffer()?.to_vec();
            let stat = body.stat()?;
            tree.insert(path, Node { data, stat });
        }
    }
    client.close()?;
    Ok(tree)
}

/// Reads the tree that all members have. Fails if they differ, or still have ephemeral nodes of
/// other sessions than `open_sessions`.
pub fn read_common_tree(members: &[SocketAddr], open_sessions: &BTreeSet<i64>) -> Outcome<Tree> {
    let mut common: Option<Tree> = None;
    for (id, address) in (1..).zip(members) {
        let tree = read_tree(*address).map_err(|error| format!("member {id}: {error}"))?;
        for (path, node) in &tree {
            let owner = node.stat.ephemeral_owner;
            if owner != 0 && !open_sessions.contains(&owner) {
                return Err(format!("member {id} has {path}, whose session has ended"));
            }
        }
        let common = common.get_or_insert_with(|| tree.clone());
        if let Some(difference) = difference(common, &tree) {
            return Err(format!("members 1 and {id} differ: {difference}"));
        }
    }
    common.ok_or_else(|| "the ensemble has no members".to_owned())
}

fn difference(one: &Tree, other: &Tree) -> Option<String> {
    let mut paths = one.keys().chain(other.keys());
    let path = paths.find(|path| one.get(*path) != other.get(*path))?;
    let (one, other) = (one.get(path), other.get(path));
    Some(format!("{path}: {one:?} and {other:?}"))
}

/// Each request created at most one node, and a session's nodes were created in the order of its
/// requests. That includes requests without a reply.
fn check_creations(history: &History, tree: &Tree, apache: &[usize], findings: &mut Findings) {
    let mut sequential = BTreeMap::new();
    for (path, node) in tree.iter().filter(|(path, _)| path.starts_with("/sequence/")) {
        if let Some(other) = sequential.insert(&node.data, path) {
            findings
                .violations
                .push(format!("a write was applied twice: it created {other} and {path}"));
        }
    }

    let mut last_zxids = BTreeMap::new();
    let operations = history.clients.iter().flat_map(|client| client.operations.iter().enumerate());
    let violations = operations.filter_map(|(index, operation)| {
        let own_path = || sequential.get(&sequential_data(operation.client, index)).copied();
        let zxid = match (&operation.request, operation.response()) {
            (Request::CreatePermanent { name }, _) => {
                tree.get(&format!("/permanent/{name}"))?.stat.czxid
            }
            (Request::CreateSequential { .. }, None) => tree[own_path()?].stat.czxid,
            (Request::CreateSequential { .. }, Some((_, Response::Created(path))))
                if tree.contains_key(path) && own_path() != Some(path) =>
            {
                return Some(operation.violation("the reply belongs to another request"));
            }
            (request, Some((zxid, _))) if request.is_write() => zxid,
            _ => return None,
        };
        let earlier = last_zxids.insert(operation.session, (zxid, operation));
        let (last, earlier) = earlier.filter(|(last, _)| *last > zxid)?;
        let violation = earlier.violation(&format!(
            "took effect at {last:x}, after the later {operation:?} at {zxid:x}"
        ));
        Some(match earlier.response() {
            None => violation.like(ApacheDefect::ReorderedWrite),
            Some(_) => violation,
        })
    });
    findings.add(violations.collect(), apache);
}

/// Checks that the tree contains everything that was acknowledged.
pub fn check(history: &History, tree: &Tree) -> Vec<String> {
    let mut findings = Findings::default();
    check_beside(history, tree, &[], &mut findings);
    findings.violations
}

/// The same, if the members with the indexes `apache` run Apache's server.
pub fn check_beside(history: &History, tree: &Tree, apache: &[usize], findings: &mut Findings) {
    check_creations(history, tree, apache, findings);

    let violations = &mut findings.violations;
    let clients = history.clients.iter();
    let open_sessions = clients
        .flat_map(|client| &client.sessions)
        .filter(|(_, state)| *state == SessionState::Open)
        .map(|(session, _)| *session)
        .collect::<BTreeSet<_>>();
    for operation in history.operations() {
        let Some((zxid, Response::Created(created))) = operation.response() else {
            continue;
        };
        let (path, is_ephemeral) = match &operation.request {
            Request::CreatePermanent { name } => (format!("/permanent/{name}"), false),
            Request::CreateSequential { ephemeral } => (created.clone(), *ephemeral),
            _ => (ephemeral_path(operation.session), true),
        };
        if is_ephemeral && !open_sessions.contains(&operation.session) {
            continue;
        }
        match tree.get(&path).map(|node| node.stat.czxid) {
            None => violations.push(format!("an acknowledged node is lost: {operation:?}")),
            Some(czxid) if czxid != zxid => violations
                .push(format!("{path} has the czxid {czxid:x} instead of {zxid:x}: {operation:?}")),
            Some(_) => {}
        }
    }

    let writes = Writes::of(history);
    let in_tree = tree.keys().filter_map(|path| Register::from_path(path));
    let registers = writes.changes.keys().copied().chain(in_tree);
    for register in registers.collect::<BTreeSet<_>>() {
        let result = match tree.get(&register.path()) {
            None => OpResult::Missing,
            Some(node) => match String::from_utf8_lossy(&node.data).parse() {
                Ok(value) => OpResult::Value(value, node.stat),
                Err(_) => {
                    violations.push(format!("{register:?} is not a number: {node:?}"));
                    continue;
                }
            },
        };
        let violation = check_read(register, i64::MAX, Nanos::MAX, result, &writes);
        violations.extend(violation.map(|violation| format!("{register:?}: {violation}")));
    }
}
