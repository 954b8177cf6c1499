//! Encodes requests and decodes responses. Source: `zookeeper.jute`, `MultiOperationRecord.java`,
//! `MultiResponse.java`.

use crate::history::{MicroOp, OpResult, Register, Request, Response};
use harness::keeper::{
    self, CHECK_STAT, CREATE_IF_NOT_EXISTS, FILTERED_LIST, LIST_WITH_DATA, Operation,
};
use harness::wire::{Decoder, Encoder, code, create_mode, op};
use std::collections::BTreeSet;
use std::io;

/// The node that a client's fences write to.
pub fn fence_path(client: usize) -> String {
    format!("/fences/{client}")
}

/// A session's ephemeral node.
pub fn ephemeral_path(session: i64) -> String {
    format!("/ephemerals/{session:x}")
}

/// The data of the sequential node that a client's operation with this index creates.
pub fn sequential_data(client: usize, index: usize) -> Vec<u8> {
    format!("{client}-{index}").into_bytes()
}

/// What requests contain of their client's state.
#[derive(Clone, Copy, Debug)]
pub struct Context<'a> {
    /// The client.
    pub client: usize,
    /// The index of the operation among the client's.
    pub index: usize,
    /// Its session.
    pub session: i64,
    /// The last zxid that it has seen.
    pub last_zxid: i64,
    /// The paths of its watches.
    pub watches: &'a BTreeSet<String>,
    /// Whether a multiRead also lists the registers, with Keeper's extensions.
    pub adds_lists: bool,
}

/// A request's type and body.
pub fn encode(request: &Request, context: Context<'_>) -> (i32, Vec<u8>) {
    let mut out = Encoder::default();
    let kind = match request {
        Request::Registers { group, ops, watch, .. } => match ops.as_slice() {
            [single] => {
                encode_op(&mut out, *group, *single, *watch);
                type_of(*single)
            }
            several => {
                for part in several {
                    out.multi_header(type_of(*part));
                    encode_op(&mut out, *group, *part, *watch);
                }
                if context.adds_lists && !request.is_write() {
                    for op in [FILTERED_LIST, LIST_WITH_DATA] {
                        let list = Operation::List {
                            op,
                            watch: false,
                            filter: 1,
                            with_stat: true,
                            with_data: true,
                        };
                        list.write("/registers", out.multi_header(op));
                    }
                }
                out.multi_end();
                if request.is_write() { op::MULTI } else { op::MULTI_READ }
            }
        },
        Request::Fence => {
            out.string(&fence_path(context.client)).buffer(b"").int(-1);
            op::SET_DATA
        }
        Request::Sync => {
            out.string("/");
            op::SYNC
        }
        Request::CreatePermanent { name } => {
            let path = format!("/permanent/{name}");
            out.string(&path).buffer(name.as_bytes());
            out.open_acl().int(create_mode::PERSISTENT);
            op::CREATE
        }
        Request::CreateSequential { ephemeral } => {
            let data = sequential_data(context.client, context.index);
            out.string("/sequence/n-").buffer(&data).open_acl();
            out.int(if *ephemeral {
                create_mode::EPHEMERAL_SEQUENTIAL
            } else {
                create_mode::PERSISTENT_SEQUENTIAL
            });
            op::CREATE
        }
        Request::CreateEphemeral => {
            out.string(&ephemeral_path(context.session)).buffer(b"");
            out.open_acl().int(create_mode::EPHEMERAL);
            op::CREATE
        }
        Request::EphemeralExists { session, .. } => {
            out.string(&ephemeral_path(*session)).boolean(false);
            op::EXISTS
        }
        Request::SetWatches => {
            out.long(context.last_zxid);
            out.int(i32::try_from(context.watches.len()).unwrap_or(0));
            for path in context.watches {
                out.string(path);
            }
            // No exists watches and no child watches.
            out.int(0).int(0);
            op::SET_WATCHES
        }
        Request::CloseSession => op::CLOSE_SESSION,
    };
    (kind, out.0)
}

fn type_of(part: MicroOp) -> i32 {
    match part {
        MicroOp::Create { .. } => op::CREATE,
        MicroOp::Set { .. } => op::SET_DATA,
        MicroOp::Delete { .. } => op::DELETE,
        MicroOp::Check { .. } => op::CHECK,
        MicroOp::Get { .. } => op::GET_DATA,
        MicroOp::CreateIfNotExists { .. } => CREATE_IF_NOT_EXISTS,
        MicroOp::CheckStat { .. } => CHECK_STAT,
    }
}

fn encode_op(out: &mut Encoder, group: u64, part: MicroOp, watch: bool) {
    let node = part.node();
    out.string(&Register { group, node }.path());
    match part {
        MicroOp::Create { value, .. } | MicroOp::CreateIfNotExists { value, .. } => {
            out.buffer(value.to_string().as_bytes());
            out.open_acl().int(create_mode::PERSISTENT)
        }
        MicroOp::Set { value, version, .. } => {
            out.buffer(value.to_string().as_bytes()).int(version)
        }
        MicroOp::Delete { version, .. } | MicroOp::Check { version, .. } => out.int(version),
        MicroOp::Get { .. } => out.boolean(watch),
        MicroOp::CheckStat { stat, .. } => out.int(-1).stat(stat),
    };
}

/// Decodes the response to `request`. Fails if the response is malformed, or has an error that this
/// request can't cause.
pub fn decode(request: &Request, error: i32, body: &[u8]) -> io::Result<Response> {
    let mut input = Decoder(body);
    let unexpected = || io::Error::other(format!("unexpected error {error} for {request:?}"));
    match request {
        Request::Registers { group, ops, .. } => match (ops.as_slice(), error) {
            ([single], code::OK) => Ok(Response::Results(vec![decode_op(*single, &mut input)?])),
            ([MicroOp::Get { .. }], code::NO_NODE) => {
                Ok(Response::Results(vec![OpResult::Missing]))
            }
            ([_], code::NO_NODE | code::BAD_VERSION | code::NODE_EXISTS) => {
                Ok(Response::Failed { at: 0, error })
            }
            ([_], _) => Err(unexpected()),
            (_, error) if error != code::OK && body.is_empty() => Err(unexpected()),
            (several, _) => decode_multi(*group, several, &mut input),
        },
        Request::EphemeralExists { .. } => match error {
            code::OK => Ok(Response::Exists(true)),
            code::NO_NODE => Ok(Response::Exists(false)),
            _ => Err(unexpected()),
        },
        Request::CreatePermanent { .. }
        | Request::CreateSequential { .. }
        | Request::CreateEphemeral => match error {
            code::OK => Ok(Response::Created(input.string()?)),
            code::NODE_EXISTS => Ok(Response::Failed { at: 0, error }),
            _ => Err(unexpected()),
        },
        Request::Fence | Request::Sync | Request::SetWatches | Request::CloseSession => match error
        {
            code::OK => Ok(Response::Done),
            _ => Err(unexpected()),
        },
    }
}

fn decode_op(part: MicroOp, input: &mut Decoder<'_>) -> io::Result<OpResult> {
    Ok(match part {
        MicroOp::Create { .. } | MicroOp::CreateIfNotExists { .. } => {
            let _path = input.string()?;
            OpResult::Done
        }
        MicroOp::Delete { .. } | MicroOp::Check { .. } | MicroOp::CheckStat { .. } => {
            OpResult::Done
        }
        MicroOp::Set { .. } => OpResult::Set(input.stat()?),
        MicroOp::Get { .. } => {
            let value = input.string()?.parse().map_err(io::Error::other)?;
            OpResult::Value(value, input.stat()?)
        }
    })
}

/// A multiRead is atomic, so the lists at its end must agree with its other results.
fn check_lists(
    group: u64,
    ops: &[MicroOp],
    results: &[OpResult],
    input: &mut Decoder<'_>,
) -> io::Result<()> {
    while let Some(kind) = input.multi_header()? {
        let kind = kind.map_err(|error| io::Error::other(format!("a list has error {error}")))?;
        let (children, _) = keeper::read_list(kind, input)?;
        for (part, result) in ops.iter().zip(results) {
            let path = Register { group, node: part.node() }.path();
            let child = children.iter().find(|child| path.rsplit('/').next() == Some(&child.name));
            let expected = match result {
                OpResult::Value(..) if kind == FILTERED_LIST => Some((None, None)),
                OpResult::Value(value, stat) => {
                    Some((Some(value.to_string().into_bytes()), Some(*stat)))
                }
                _ => None,
            };
            if child.map(|child| (child.data.clone(), child.stat)) != expected {
                return Err(io::Error::other(format!(
                    "{path} is {result:?}, but listed as {child:?}"
                )));
            }
        }
    }
    Ok(())
}

fn decode_multi(group: u64, ops: &[MicroOp], input: &mut Decoder<'_>) -> io::Result<Response> {
    let mut results = Vec::new();
    let mut errors = Vec::new();
    for part in ops {
        let Some(kind) = input.multi_header()? else {
            return Err(io::Error::other("the reply to a multi lacks results"));
        };
        match kind {
            Ok(_) => results.push(decode_op(*part, input)?),
            Err(code::NO_NODE) if part.is_read() => results.push(OpResult::Missing),
            Err(error) => errors.push(error),
        }
    }
    if errors.is_empty() {
        check_lists(group, ops, &results, input)?;
        return Ok(Response::Results(results));
    }
    // A multi fails as a whole: operations before the failed one have the error 0, those after it
    // RUNTIME_INCONSISTENCY.
    let has_failed = |error: &i32| !matches!(*error, code::OK | code::RUNTIME_INCONSISTENCY);
    if errors.len() == ops.len()
        && let Some(at) = errors.iter().position(has_failed)
        && errors[..at].iter().all(|error| *error == code::OK)
        && errors[at + 1..].iter().all(|error| *error == code::RUNTIME_INCONSISTENCY)
    {
        let error = errors[at];
        return Ok(Response::Failed { at, error });
    }
    Err(io::Error::other(format!("a multi has both errors {errors:?} and results {results:?}")))
}
