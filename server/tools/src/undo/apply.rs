//! Carries out a plan with one multi at a time, so that other clients wait only briefly.

use super::plan::{PathStep, Stage, Step};
use std::collections::{BTreeMap, HashSet};
use zk_admin_api::history::Node;
use zk_client::{RequestError, Session, read_multi_error};
use zk_os::Progress;
use zk_protocol::client::change::{PathVersion, SetDataRequest};
use zk_protocol::client::create::{CreateMode, CreateRequest, CreateTtlRequest};
use zk_protocol::client::describe::cut;
use zk_protocol::client::multi::{MultiRequest, WriteOp};
use zk_protocol::client::reply::REQUEST_HEADER;
use zk_protocol::client::restore::{Expected, RestoreOptions};
use zk_protocol::client::{ErrorCode, OpCode};
use zk_protocol::ephemeral::EphemeralKind;
use zk_protocol::jute::{Record, Writer};
use zk_protocol::paths::parent;

/// A multi ends after about this many bytes: a few hundred small nodes.
const BATCH_BYTES: usize = 32 << 10;
/// Only a create changes a counter. This child is created and deleted in one transaction.
const TEMPORARY_CHILD: &str = "zookeeper-restore-counter";
/// Each refused multi is a transaction. After this many, a batch continues with short multis.
const REFUSALS_MAX: usize = 8;
const SHORT_MULTI_STEPS: usize = 8;
/// Stands for a request that is not sent, because the server would close the connection.
const TOO_LARGE: ErrorCode = ErrorCode(i32::MIN);

/// Returns the paths that were skipped, with the reasons.
pub(super) async fn apply<'a>(
    session: &Session,
    stages: &[Stage<'a>],
    request_bytes_max: usize,
) -> Result<BTreeMap<&'a str, &'static str>, RequestError> {
    let bytes_max = request_bytes_max.saturating_sub(REQUEST_HEADER);
    let total = stages.iter().map(|stage| stage.steps.len() as u64).sum();
    let progress = Progress::new("restoring", total);
    let mut batch = Batch {
        session,
        steps: Vec::new(),
        bytes: 0,
        recreated: HashSet::new(),
        skipped: BTreeMap::new(),
    };
    for stage in stages {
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
                && let Err(error) = send_separately(session, path, step, bytes_max).await
            {
                batch.skip_or_fail(path, error.code)?;
            }
            progress.advance(1);
        }
        batch.send().await?;
    }
    Ok(batch.skipped)
}

/// No client may see a new parent without its counter, which the next step sets.
fn can_split(before: &[PathStep<'_>], next: &str) -> bool {
    before.last().is_none_or(|(last, _)| ![next, parent(next)].contains(last))
}

struct Batch<'s, 'a> {
    session: &'s Session,
    steps: Vec<PathStep<'a>>,
    bytes: usize,
    /// Paths that replacements create. A replacement must not undo another client's delete.
    recreated: HashSet<&'a str>,
    skipped: BTreeMap<&'a str, &'static str>,
}

impl<'a> Batch<'_, 'a> {
    async fn send(&mut self) -> Result<(), RequestError> {
        let mut refusals = 0;
        while !self.steps.is_empty() {
            let steps = &mut self.steps;
            steps.retain(|(path, _)| !self.skipped.contains_key(path));
            let end = (SHORT_MULTI_STEPS..steps.len())
                .find(|&end| refusals >= REFUSALS_MAX && can_split(&steps[..end], steps[end].0))
                .unwrap_or(steps.len());
            let Some((index, code)) = send_multi(self.session, &steps[..end]).await? else {
                steps.drain(..end);
                continue;
            };
            refusals += 1;
            match (steps.remove(index), code) {
                ((path, Step::Delete { .. }), ErrorCode::NO_NODE)
                    if !self.recreated.contains(path) => {}
                ((path, _), code) => self.skip_or_fail(path, code)?,
            }
        }
        self.bytes = 0;
        Ok(())
    }

    /// Fails unless the cause is limited to this node.
    fn skip_or_fail(&mut self, path: &'a str, code: ErrorCode) -> Result<(), RequestError> {
        let reason = match code {
            ErrorCode::BAD_VERSION
            | ErrorCode::NODE_EXISTS
            | ErrorCode::NO_CHILDREN_FOR_EPHEMERALS => "another client changed it",
            ErrorCode::NO_NODE => "it or its parent is missing",
            ErrorCode::NOT_EMPTY => "it has children",
            TOO_LARGE => "its path or list is too large for jute.maxbuffer",
            code => return Err(request_error(path, code)),
        };
        self.skipped.insert(path, reason);
        Ok(())
    }
}

fn without_data(node: &Node) -> Node {
    Node { data: None, ..node.clone() }
}

fn request_error(path: &str, code: ErrorCode) -> RequestError {
    RequestError { code, path: cut(path) }
}

/// A multi can contain neither a setACL nor an operation that nearly fills a request.
async fn send_separately(
    session: &Session,
    path: &str,
    step: Step<'_>,
    bytes_max: usize,
) -> Result<(), RequestError> {
    let fail = |code| Err(request_error(path, code));
    let check = async |now: &Node, aversion| match session.stat(path).await? {
        stat if (stat.czxid, stat.aversion) == (now.czxid, aversion) => Ok(()),
        _ => fail(ErrorCode::BAD_VERSION),
    };
    let send = async |op, body: Vec<u8>| {
        if body.len() > bytes_max {
            return fail(TOO_LARGE);
        }
        session.request(op, path, body, |_| Ok(())).await
    };
    let (then, version) = match step {
        Step::SetAcl { then, now, version } => {
            let mut body = Writer::new();
            body.string(path);
            body.vector(&then.acl);
            body.int(now.aversion);
            RestoreOptions::append(&[expect(Expected { version, ..unchanged(now) })], &mut body);
            return send(OpCode::SET_ACL, body.into_vec()).await;
        }
        Step::Create { then, parent_counter } => {
            let empty = without_data(then);
            let steps = [(path, Step::Create { then: &empty, parent_counter })];
            if let Some((_, code)) = send_multi(session, &steps).await? {
                return fail(code);
            }
            (then, 0)
        }
        Step::SetData { then, now, aversion } => {
            check(now, aversion).await?;
            (then, now.version)
        }
        Step::Delete { now } => {
            check(now, now.aversion).await?;
            return session.delete(path, now.version).await;
        }
        Step::RaiseCounter { .. } => return fail(TOO_LARGE),
    };
    let (path, data) = (path.to_owned(), then.data.clone());
    send(OpCode::SET_DATA, SetDataRequest { path, data, version }.to_vec()).await
}

/// Returns the index and the error of the step that failed. No step was applied then.
async fn send_multi(
    session: &Session,
    steps: &[PathStep<'_>],
) -> Result<Option<(usize, ErrorCode)>, RequestError> {
    let Some((first, _)) = steps.first() else {
        return Ok(None);
    };
    let failed = session.request(OpCode::MULTI, first, encode(steps), read_multi_error).await?;
    Ok(failed.map(|(operation, code)| {
        // A step can have two operations.
        let mut owners =
            steps.iter().enumerate().flat_map(|(index, step)| vec![index; operations(step).len()]);
        (owners.nth(operation).unwrap_or_default(), code)
    }))
}

fn encode(steps: &[PathStep<'_>]) -> Vec<u8> {
    let (ops, options): (_, Vec<_>) = steps.iter().flat_map(operations).unzip();
    let mut body = Writer::new();
    MultiRequest { ops }.write(&mut body);
    RestoreOptions::append(&options, &mut body);
    body.into_vec()
}

fn unchanged(now: &Node) -> Expected {
    Expected {
        czxid: now.czxid,
        version: now.version,
        aversion: now.aversion,
        counter_max: i32::MAX,
    }
}

fn expect(expected: Expected) -> RestoreOptions {
    RestoreOptions { expected: Some(expected), parent_counter: 0, version: 0 }
}

fn operations(&(path, step): &PathStep<'_>) -> Vec<(WriteOp, RestoreOptions)> {
    let delete = |path, version| WriteOp::Delete(PathVersion { path, version });
    let path = path.to_owned();
    match step {
        Step::Delete { now } => {
            // A replaced node would lose a higher counter.
            let expected = Expected { counter_max: now.counter, ..unchanged(now) };
            vec![(delete(path, now.version), expect(expected))]
        }
        Step::Create { then, parent_counter } => vec![create(path, then, parent_counter)],
        Step::SetData { then, now, aversion } => {
            let request = SetDataRequest { path, data: then.data.clone(), version: now.version };
            let expected = Expected { aversion, ..unchanged(now) };
            vec![(WriteOp::SetData(request), expect(expected))]
        }
        Step::RaiseCounter { then } => {
            let path = format!("{}/{TEMPORARY_CHILD}", path.trim_end_matches('/'));
            let child = Node { data: None, kind: EphemeralKind::Persistent, ..then.clone() };
            vec![
                create(path.clone(), &child, then.counter),
                (delete(path, 0), RestoreOptions::default()),
            ]
        }
        Step::SetAcl { .. } => Vec::new(),
    }
}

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
