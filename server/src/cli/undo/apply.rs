//! Carries out a plan with one multi at a time, so that other clients wait only briefly.

use super::plan::Step;
use crate::cli::target::{RequestError, Session};
use crate::history::Progress;
use crate::history::items::Node;
use crate::jute::{JuteError, Reader, Record, Writer};
use crate::proto::change::{PathVersion, SetDataRequest};
use crate::proto::create::{CreateMode, CreateRequest, CreateTtlRequest};
use crate::proto::multi::{MultiHeader, MultiRequest, WriteOp};
use crate::proto::reply::REQUEST_HEADER;
use crate::proto::restore::RestoreOptions;
use crate::proto::{ErrorCode, OpCode};
use crate::tree::EphemeralKind;
use crate::tree::paths::parent;
use std::collections::BTreeSet;

/// A multi ends after about this many bytes: a few hundred small nodes.
const BATCH_BYTES: usize = 32 << 10;
/// Only a create changes a counter. This child is created and deleted in one transaction.
const TEMPORARY_CHILD: &str = "zookeeper-restore-counter";

type PathStep<'a> = (&'a str, Step<'a>);

/// Returns the paths that were skipped, because other clients have changed them.
pub(super) async fn apply<'a>(
    session: &Session,
    steps: &[PathStep<'a>],
    request_bytes_max: usize,
) -> Result<BTreeSet<&'a str>, RequestError> {
    let bytes_max = request_bytes_max.saturating_sub(REQUEST_HEADER);
    let progress = Progress::new("restoring", steps.len() as u64);
    let mut batch = Batch {
        session,
        steps: Vec::new(),
        bytes: 0,
        conflicts: BTreeSet::new(),
    };
    for &(path, step) in steps {
        let bytes = encode(&[(path, step)]).len();
        let is_separate = bytes > bytes_max || matches!(step, Step::SetAcl { .. });
        // No client may see a new parent without its counter.
        let sets_counter = batch
            .steps
            .last()
            .is_some_and(|(last, _)| [path, parent(path)].contains(last));
        if is_separate
            || batch.bytes + bytes > bytes_max
            || (batch.bytes >= BATCH_BYTES && !sets_counter)
        {
            batch.send().await?;
        }
        if !is_separate {
            batch.steps.push((path, step));
            batch.bytes += bytes;
        } else if !batch.conflicts.contains(path)
            && let Err(error) = send_separately(session, path, step).await
        {
            batch.note_failure(path, error.code)?;
        }
        progress.advance(1);
    }
    batch.send().await?;
    Ok(batch.conflicts)
}

struct Batch<'s, 'a> {
    session: &'s Session,
    steps: Vec<PathStep<'a>>,
    bytes: usize,
    conflicts: BTreeSet<&'a str>,
}

impl<'a> Batch<'_, 'a> {
    async fn send(&mut self) -> Result<(), RequestError> {
        loop {
            self.steps
                .retain(|(path, _)| !self.conflicts.contains(path));
            let Some((index, code)) = send_multi(self.session, &self.steps).await? else {
                self.steps.clear();
                self.bytes = 0;
                return Ok(());
            };
            match (self.steps.remove(index), code) {
                ((_, Step::Delete { .. }), ErrorCode::NO_NODE) => {}
                ((path, _), code) => self.note_failure(path, code)?,
            }
        }
    }

    /// Fails unless another client's write is the cause.
    fn note_failure(&mut self, path: &'a str, code: ErrorCode) -> Result<(), RequestError> {
        match code {
            ErrorCode::BAD_VERSION
            | ErrorCode::NO_NODE
            | ErrorCode::NODE_EXISTS
            | ErrorCode::NOT_EMPTY
            | ErrorCode::NO_CHILDREN_FOR_EPHEMERALS => {
                self.conflicts.insert(path);
                Ok(())
            }
            code => Err(RequestError {
                code,
                path: path.to_owned(),
            }),
        }
    }
}

/// A multi can contain neither a setACL nor data that nearly fills a request.
async fn send_separately(
    session: &Session,
    path: &str,
    step: Step<'_>,
) -> Result<(), RequestError> {
    let send = async |step: Step<'_>| match send_multi(session, &[(path, step)]).await? {
        Some((_, code)) => Err(RequestError {
            code,
            path: path.to_owned(),
        }),
        None => Ok(()),
    };
    let (then, version) = match step {
        Step::SetAcl { then, now } => {
            let write = |body: &mut Writer| {
                body.vector(&then.acl);
                body.int(now.aversion);
                RestoreOptions::append(&[expect(now, now.aversion)], body);
            };
            return session
                .request_on(OpCode::SET_ACL, path, write, |_| Ok(()))
                .await;
        }
        Step::Create {
            then,
            parent_counter,
        } => {
            let empty = Node {
                data: None,
                ..then.clone()
            };
            send(Step::Create {
                then: &empty,
                parent_counter,
            })
            .await?;
            (then, 0)
        }
        Step::SetData {
            then,
            now,
            aversion,
        } => {
            let stat = session.stat(path).await?;
            if (stat.czxid, stat.aversion) != (now.czxid, aversion) {
                return Err(RequestError {
                    code: ErrorCode::BAD_VERSION,
                    path: path.to_owned(),
                });
            }
            (then, now.version)
        }
        step => return send(step).await,
    };
    session
        .set_data(path, then.data.as_deref(), version)
        .await
        .map(drop)
}

/// Returns the index and the error of the step that failed. No step was applied then.
async fn send_multi(
    session: &Session,
    steps: &[PathStep<'_>],
) -> Result<Option<(usize, ErrorCode)>, RequestError> {
    let Some((first, _)) = steps.first() else {
        return Ok(None);
    };
    let find_error = |reply: &mut Reader<'_>| -> Result<_, JuteError> {
        for (index, step) in steps.iter().enumerate() {
            for _ in operations(step) {
                // In a refused multi, all results have this type.
                if MultiHeader::read(reply)?.op != OpCode::ERROR {
                    return Ok(None);
                }
                match ErrorCode(reply.int()?) {
                    ErrorCode::OK => {}
                    code => return Ok(Some((index, code))),
                }
            }
        }
        Ok(Some((0, ErrorCode::MARSHALLING_ERROR)))
    };
    session
        .request(OpCode::MULTI, first, encode(steps), find_error)
        .await
}

fn encode(steps: &[PathStep<'_>]) -> Vec<u8> {
    let (ops, options): (_, Vec<_>) = steps.iter().flat_map(operations).unzip();
    let mut body = Writer::new();
    MultiRequest { ops }.write(&mut body);
    RestoreOptions::append(&options, &mut body);
    body.into_vec()
}

fn expect(now: &Node, aversion: i32) -> RestoreOptions {
    RestoreOptions {
        expected: Some((now.czxid, aversion)),
        parent_counter: 0,
    }
}

fn operations(&(path, step): &PathStep<'_>) -> Vec<(WriteOp, RestoreOptions)> {
    let delete = |path, version| WriteOp::Delete(PathVersion { path, version });
    let path = path.to_owned();
    match step {
        Step::Delete { now } => vec![(delete(path, now.version), expect(now, now.aversion))],
        Step::Create {
            then,
            parent_counter,
        } => vec![create(path, then, parent_counter)],
        Step::SetData {
            then,
            now,
            aversion,
        } => {
            let request = SetDataRequest {
                path,
                data: then.data.clone(),
                version: now.version,
            };
            vec![(WriteOp::SetData(request), expect(now, aversion))]
        }
        Step::RaiseCounter { then } => {
            let path = format!("{}/{TEMPORARY_CHILD}", path.trim_end_matches('/'));
            let child = Node {
                data: None,
                kind: EphemeralKind::Persistent,
                ..then.clone()
            };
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
    (
        op,
        RestoreOptions {
            expected: None,
            parent_counter,
        },
    )
}
