//! Carries out a plan with one multi at a time, so that other clients wait only briefly.

use super::plan::{PathStep, Plan, Step};
use super::writer::{OnceWriter, is_unanswered};
use crate::text::explain_code;
use futures::future::join_all;
use std::collections::{BTreeMap, HashSet};
use zk_admin_api::history::Node;
use zk_client::{RequestError, Session};
use zk_os::Progress;
use zk_protocol::client::change::{PathVersion, SetDataRequest};
use zk_protocol::client::create::{CreateMode, CreateRequest, CreateTtlRequest};
use zk_protocol::client::describe::cut;
use zk_protocol::client::multi::{MultiRequest, WriteOp};
use zk_protocol::client::reply::REQUEST_HEADER;
use zk_protocol::client::restore::{Expected, RestoreOptions};
use zk_protocol::client::{Acl, ErrorCode, Id, OpCode, Perms, Stat};
use zk_protocol::ephemeral::EphemeralKind;
use zk_protocol::jute::{Record, Writer};
use zk_protocol::paths::parent;

/// A multi ends after about this many bytes: a few hundred small nodes.
const BATCH_BYTES: usize = 32 << 10;
/// Only a create changes a counter. This child is created and deleted in one transaction.
pub(super) const TEMPORARY_CHILD: &str = "zookeeper-restore-counter";
/// Each refused multi is a transaction. After this many, a batch continues with short multis.
const REFUSALS_MAX: usize = 8;
const SHORT_MULTI_STEPS: usize = 8;
/// Each setACL is a transaction, so this many are sent at once.
const LISTS_AT_ONCE: usize = 64;
/// Stands for a request that is not sent, because the server would close the connection.
const TOO_LARGE: ErrorCode = ErrorCode(i32::MIN);

/// Sends the writes of `plan`, and then raises the ACL versions of the nodes in `lists`. Returns
/// the paths that were skipped, with the reasons.
pub(super) async fn apply<'a>(
    writer: &mut OnceWriter<'_>,
    plan: &Plan<'a>,
    mut lists: Vec<(&'a str, &Node)>,
    request_bytes_max: usize,
) -> Result<BTreeMap<&'a str, &'static str>, RequestError> {
    let bytes_max = request_bytes_max.saturating_sub(REQUEST_HEADER);
    let steps: usize = plan.stages.iter().map(|stage| stage.steps.len()).sum();
    let progress = Progress::new("restoring", (steps + lists.len()) as u64);
    let mut batch = Batch {
        writer,
        steps: Vec::new(),
        bytes: 0,
        recreated: HashSet::new(),
        missing: HashSet::new(),
        skipped: BTreeMap::new(),
    };
    for stage in &plan.stages {
        // A node that can't be created again must not be deleted.
        for &(path, step) in &stage.steps {
            if let Step::Create { then, parent_counter } = step {
                batch.recreated.extend(stage.is_replacement.then_some(path));
                let then = &without_data(then);
                if encode(&[(path, Step::Create { then, parent_counter })]).len() > bytes_max {
                    batch.skip_or_fail(path, TOO_LARGE)?;
                }
            }
        }
        for &(path, step) in &stage.steps {
            let bytes = encode(&[(path, step)]).len();
            let is_separate = bytes > bytes_max || matches!(step, Step::SetAcl { .. });
            let is_full = batch.bytes >= BATCH_BYTES && !stage.is_replacement;
            if is_separate
                || batch.bytes + bytes > bytes_max
                || (is_full && can_split(&batch.steps, path))
            {
                batch.send().await?;
            }
            if !is_separate {
                batch.steps.push((path, step));
                batch.bytes += bytes;
            } else if !batch.skipped.contains_key(path)
                && let Err(error) = send_separately(batch.writer, path, step, bytes_max).await
            {
                batch.skip_or_fail(path, error.code)?;
            }
            progress.advance(1);
        }
        batch.send().await?;
    }
    // A skipped create has not raised its parent's counter.
    let mut parents = HashSet::new();
    for &(path, step) in plan.stages.iter().flat_map(|stage| &stage.steps) {
        if let Step::Create { parent_counter: counter @ 1.., .. } = step
            && batch.skipped.contains_key(path)
            && parents.insert(parent(path))
        {
            batch.steps.push((parent(path), Step::RaiseCounter { counter }));
            batch.send().await?;
        }
    }
    lists.retain(|(path, _)| !batch.skipped.contains_key(path));
    for lists in lists.chunks(LISTS_AT_ONCE) {
        batch.raise_list_versions(lists).await?;
        progress.advance(lists.len() as u64);
    }
    Ok(batch.skipped)
}

/// Whether a multi may end between the steps `before` and a step for the path `next`. It may not
/// end between a node's step and another step for that node or its child. No client may see a new
/// parent without its counter, which the next step sets.
fn can_split(before: &[PathStep<'_>], next: &str) -> bool {
    before.last().is_none_or(|(last, _)| ![next, parent(next)].contains(last))
}

/// The steps of the next multi, and what has failed so far.
struct Batch<'w, 't, 'a> {
    writer: &'w mut OnceWriter<'t>,
    steps: Vec<PathStep<'a>>,
    bytes: usize,
    /// Paths that replacements create. A replacement must not undo another client's delete.
    recreated: HashSet<&'a str>,
    /// Nodes that could not be created. The creates below them are not sent.
    missing: HashSet<&'a str>,
    skipped: BTreeMap<&'a str, &'static str>,
}

impl<'a> Batch<'_, '_, 'a> {
    /// Sends the collected steps. If the server refuses a multi, removes the step that failed and
    /// sends the others again. Records the nodes that it skips.
    async fn send(&mut self) -> Result<(), RequestError> {
        let mut refusals = 0;
        while !self.steps.is_empty() {
            let steps = &mut self.steps;
            for &(path, step) in &*steps {
                if self.missing.contains(parent(path)) {
                    self.missing.insert(path);
                    self.skipped.insert(path, "its parent is missing");
                } else if refusals >= REFUSALS_MAX
                    && matches!(step, Step::Delete { .. })
                    && self.recreated.contains(path)
                {
                    // Short multis would delete a node before they know that it can be created again.
                    self.skipped
                        .entry(path)
                        .or_insert("too many nodes of its subtree can't be replaced");
                }
            }
            steps.retain(|(path, _)| !self.skipped.contains_key(path));
            let end = (SHORT_MULTI_STEPS..steps.len())
                .find(|&end| refusals >= REFUSALS_MAX && can_split(&steps[..end], steps[end].0))
                .unwrap_or(steps.len());
            let Some((index, code)) = send_multi(self.writer, &steps[..end]).await? else {
                steps.drain(..end);
                continue;
            };
            refusals += 1;
            match (steps.remove(index), code) {
                ((path, Step::Delete { .. }), ErrorCode::NO_NODE)
                    if !self.recreated.contains(path) => {}
                ((path, step), code) => {
                    let exists = code == ErrorCode::NODE_EXISTS || self.recreated.contains(path);
                    self.missing
                        .extend((matches!(step, Step::Create { .. }) && !exists).then_some(path));
                    self.skip_or_fail(path, code)?;
                }
            }
        }
        self.bytes = 0;
        Ok(())
    }

    /// Raises the ACL versions of `nodes` to the wanted ones, by setting each ACL to its current
    /// entries. A multi can't contain a setACL, so this runs after the creates.
    async fn raise_list_versions(
        &mut self,
        nodes: &[(&'a str, &Node)],
    ) -> Result<(), RequestError> {
        let raise = async |session: &Session, path: &str, then: &Node| {
            let (acl, Stat { czxid, version, aversion, .. }) = session.acl(path).await?;
            if aversion >= then.aversion {
                return Ok(());
            }
            let expected = Expected { czxid, version, aversion, counter_max: i32::MAX };
            let body = encode_set_acl(path, &Node { acl, ..then.clone() }, expected);
            session.request(OpCode::SET_ACL, path, body, |_| Ok(())).await
        };
        let results = self.writer.repeat(async |session| {
            let all = join_all(nodes.iter().map(|(path, then)| raise(session, path, then))).await;
            Result::<Vec<_>, _>::from_iter(all.into_iter().map(|result| match result {
                Err(error) if is_unanswered(error.code) => Err(error),
                result => Ok(result),
            }))
        });
        for ((path, _), result) in nodes.iter().zip(results.await?) {
            match result {
                Err(error) if error.code != ErrorCode::NO_NODE => {
                    self.skip_or_fail(path, error.code)?
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Records that `path` is skipped because of `code`. Fails instead if no other node could be
    /// written either: the server is read-only or does not answer.
    fn skip_or_fail(&mut self, path: &'a str, code: ErrorCode) -> Result<(), RequestError> {
        let reason = match code {
            ErrorCode::BAD_VERSION
            | ErrorCode::NODE_EXISTS
            | ErrorCode::NO_CHILDREN_FOR_EPHEMERALS => "another client changed it",
            ErrorCode::NO_NODE => "it or its parent is missing",
            ErrorCode::NOT_EMPTY => "it has children",
            TOO_LARGE => "it is too large for jute.maxbuffer",
            code if code == ErrorCode::NOT_READ_ONLY || is_unanswered(code) => {
                return Err(request_error(path, code));
            }
            code => explain_code(code),
        };
        self.skipped.insert(path, reason);
        Ok(())
    }
}

/// The node as it is before the setData that completes it.
fn without_data(node: &Node) -> Node {
    Node { data: None, version: node.version.max(1) - 1, ..node.clone() }
}

fn request_error(path: &str, code: ErrorCode) -> RequestError {
    RequestError { code, path: cut(path) }
}

/// Sends one step outside a batch, because a multi can contain neither a setACL nor an operation
/// that nearly fills a request. A large create becomes a create without data and a setData.
async fn send_separately(
    writer: &mut OnceWriter<'_>,
    path: &str,
    step: Step<'_>,
    bytes_max: usize,
) -> Result<(), RequestError> {
    let fail = |code| Err(request_error(path, code));
    let mut check = async |now: &Node, aversion| {
        let stat = writer.repeat(async |session| session.stat(path).await).await?;
        if (stat.czxid, stat.aversion) == (now.czxid, aversion) {
            Ok(())
        } else {
            fail(ErrorCode::BAD_VERSION)
        }
    };
    let set_data = |then: &Node, version| {
        let request = SetDataRequest { path: path.to_owned(), data: then.data.clone(), version };
        (OpCode::SET_DATA, request.to_vec())
    };
    let (op, body) = match step {
        Step::SetAcl { then, now, version } => {
            (OpCode::SET_ACL, encode_set_acl(path, then, Expected { version, ..unchanged(now) }))
        }
        Step::Create { then, parent_counter } => {
            let empty = without_data(then);
            let steps = [(path, Step::Create { then: &empty, parent_counter })];
            if let Some((_, code)) = send_multi(writer, &steps).await? {
                return fail(code);
            }
            set_data(then, empty.version)
        }
        Step::SetData { then, now, aversion } => {
            check(now, aversion).await?;
            set_data(then, now.version)
        }
        Step::Delete { now } => {
            check(now, now.aversion).await?;
            (OpCode::DELETE, PathVersion { path: path.to_owned(), version: now.version }.to_vec())
        }
        Step::RaiseCounter { .. } => return fail(TOO_LARGE),
    };
    if body.len() > bytes_max {
        return fail(TOO_LARGE);
    }
    writer.write(op, path, body).await.map(drop)
}

/// The body of a setACL that sets the ACL and the ACL version of `then`, if the node is as
/// `expected`.
fn encode_set_acl(path: &str, then: &Node, expected: Expected) -> Vec<u8> {
    let mut body = Writer::new();
    body.string(path);
    body.vector(&then.acl);
    body.int(expected.aversion);
    RestoreOptions::append(
        &[RestoreOptions { version: then.aversion, ..expect(expected) }],
        &mut body,
    );
    body.into_vec()
}

/// Sends `steps` as one multi. Returns `None` if all were applied. Otherwise none was applied, and
/// the result has the index and the error of the step that failed.
async fn send_multi(
    writer: &mut OnceWriter<'_>,
    steps: &[PathStep<'_>],
) -> Result<Option<(usize, ErrorCode)>, RequestError> {
    let Some((first, _)) = steps.first() else {
        return Ok(None);
    };
    let failed = writer.write(OpCode::MULTI, first, encode(steps)).await?;
    Ok(failed.map(|(operation, code)| {
        // A step can have two operations.
        let mut owners =
            steps.iter().enumerate().flat_map(|(index, step)| vec![index; operations(step).len()]);
        (owners.nth(operation).unwrap_or_default(), code)
    }))
}

/// The body of a multi with the operations of `steps`, followed by their restore options.
fn encode(steps: &[PathStep<'_>]) -> Vec<u8> {
    let (ops, options): (_, Vec<_>) = steps.iter().flat_map(operations).unzip();
    let mut body = Writer::new();
    MultiRequest { ops }.write(&mut body);
    RestoreOptions::append(&options, &mut body);
    body.into_vec()
}

/// The condition that a node still has the creation zxid and the versions of `now`. Any sequence
/// counter is accepted.
fn unchanged(now: &Node) -> Expected {
    Expected {
        czxid: now.czxid,
        version: now.version,
        aversion: now.aversion,
        counter_max: i32::MAX,
    }
}

/// Options that only make an operation conditional, and raise no number.
fn expect(expected: Expected) -> RestoreOptions {
    RestoreOptions { expected: Some(expected), parent_counter: 0, version: 0 }
}

/// The operations of a multi that carry out one step. Empty for a setACL, which [`send_separately`]
/// sends.
fn operations(&(path, step): &PathStep<'_>) -> Vec<(WriteOp, RestoreOptions)> {
    let delete = |path, version| WriteOp::Delete(PathVersion { path, version });
    let path = path.to_owned();
    match step {
        Step::Delete { now } => {
            // A replaced node would lose a higher counter.
            let expected = Expected { counter_max: now.counter, ..unchanged(now) };
            vec![(delete(path, now.version), expect(expected))]
        }
        // Only a setData sets a version.
        Step::Create { then, parent_counter } if then.version > 0 => vec![
            create(path.clone(), &without_data(then), parent_counter),
            set_data(path, then, None),
        ],
        Step::Create { then, parent_counter } => vec![create(path, then, parent_counter)],
        Step::SetData { then, now, aversion } => {
            vec![set_data(path, then, Some(Expected { aversion, ..unchanged(now) }))]
        }
        Step::RaiseCounter { counter } => {
            let path = format!("{}/{TEMPORARY_CHILD}", path.trim_end_matches('/'));
            let flags = CreateMode::Persistent as i32;
            let id = Id { scheme: "world".into(), id: "anyone".into() };
            let child = CreateRequest {
                path: path.clone(),
                data: None,
                acl: vec![Acl { perms: Perms::READ, id }],
                flags,
            };
            vec![
                (
                    WriteOp::Create(OpCode::CREATE, child),
                    RestoreOptions { parent_counter: counter, ..RestoreOptions::default() },
                ),
                (delete(path, 0), RestoreOptions::default()),
            ]
        }
        Step::SetAcl { .. } => Vec::new(),
    }
}

/// A setData that writes the data and the version of `then`. Without `expected`, the node must be
/// new, with version 0.
fn set_data(path: String, then: &Node, expected: Option<Expected>) -> (WriteOp, RestoreOptions) {
    let version = expected.map_or(0, |expected| expected.version);
    let request = SetDataRequest { path, data: then.data.clone(), version };
    (
        WriteOp::SetData(request),
        RestoreOptions { expected, parent_counter: 0, version: then.version },
    )
}

/// A create of `node` with its kind, data and ACL, which also raises the parent's sequence counter
/// to `parent_counter`.
fn create(path: String, node: &Node, parent_counter: i32) -> (WriteOp, RestoreOptions) {
    let request = |mode: CreateMode| CreateRequest {
        path,
        data: node.data.clone(),
        acl: node.acl.clone(),
        flags: mode as i32,
    };
    let op = match node.kind {
        EphemeralKind::Container => {
            WriteOp::Create(OpCode::CREATE_CONTAINER, request(CreateMode::Container))
        }
        EphemeralKind::Ttl(ttl_ms) => {
            let create = request(CreateMode::PersistentWithTtl);
            WriteOp::CreateTtl(CreateTtlRequest { create, ttl_ms })
        }
        _ => WriteOp::Create(OpCode::CREATE, request(CreateMode::Persistent)),
    };
    (op, RestoreOptions { expected: None, parent_counter, version: 0 })
}
