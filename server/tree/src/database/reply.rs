//! Bodies of the replies to writes. Source: `FinalRequestProcessor.java` processRequest,
//! `MultiResponse.java`.

use super::apply::{Applied, OpResult, Outcome};
use zk_protocol::client::borrowed::Operation;
use zk_protocol::client::multi::MultiHeader;
use zk_protocol::client::{ErrorCode, OpCode};
use zk_protocol::jute::{Reader, Record, Writer};

/// Appends the body of a reply: nothing where its header has an error. The body of the `request` is
/// needed where requests of several types have the same transaction.
pub fn write_reply(op: OpCode, request: &[u8], applied: &Applied, out: &mut Writer) {
    if applied.err != ErrorCode::OK {
        return;
    }
    match op {
        OpCode::CREATE_IF_NOT_EXISTS => {
            out.string(&Reader::new(request).text().unwrap_or_default())
        }
        OpCode::CHECK_STAT => {}
        _ => write_outcome(op, request, &applied.outcome, out),
    }
}

/// Appends the reply's record for an operation of type `op`. Only a multi reads `request`.
fn write_outcome(op: OpCode, request: &[u8], outcome: &Outcome, out: &mut Writer) {
    match outcome {
        Outcome::Created { path, stat } => {
            out.string(path);
            if op != OpCode::CREATE {
                stat.write(out);
            }
        }
        Outcome::SetData(stat) | Outcome::SetAcl(stat) => stat.write(out),
        Outcome::Reconfigured { config, stat } => {
            out.buffer_or_null(config.as_deref());
            stat.write(out);
        }
        Outcome::Multi(parts) => {
            let is_ambiguous = |part: &OpResult| matches!(part.op, OpCode::CREATE | OpCode::CHECK);
            let requested = match parts.iter().any(is_ambiguous) {
                true => Operation::read_all(&mut Reader::new(request)).unwrap_or_default(),
                false => Vec::new(),
            };
            for (index, part) in parts.iter().enumerate() {
                write_part(part, requested.get(index), out);
            }
            MultiHeader::END.write(out);
        }
        Outcome::Deleted
        | Outcome::Checked
        | Outcome::SessionCreated { .. }
        | Outcome::SessionClosed
        | Outcome::Failed => {}
    }
}

/// Appends one result of a multi, with its header. `requested` is the client's operation, which is
/// needed because several types of requests are stored as a create or a check.
fn write_part(part: &OpResult, requested: Option<&Operation<'_>>, out: &mut Writer) {
    // A part that is not an error transaction fails only in a replay, which sends no replies.
    if part.op == OpCode::ERROR || part.err != ErrorCode::OK {
        let header = MultiHeader { op: OpCode::ERROR, done: false, err: part.err.0 };
        header.write(out);
        out.int(part.err.0);
        return;
    }
    // Creates that return a stat have the type create2. Source: `OpResult.java` CreateResult.
    let op = match (part.op, requested) {
        (OpCode::CREATE | OpCode::CHECK, Some(requested)) => requested.op(),
        (OpCode::CREATE_TTL | OpCode::CREATE_CONTAINER, _) => OpCode::CREATE2,
        (OpCode::DELETE_CONTAINER, _) => OpCode::DELETE,
        (op, _) => op,
    };
    let header = MultiHeader { op, done: false, err: 0 };
    header.write(out);
    match requested {
        Some(create) if op == OpCode::CREATE_IF_NOT_EXISTS => out.string(create.path()),
        _ => write_outcome(op, &[], &part.outcome, out),
    }
}
