//! The operations of a session are ordered, also across its connections.

use super::writes::Writes;
use crate::history::{
    ApacheDefect, ClientHistory, Completion, History, Operation, Request, Response, SessionState,
    Violation,
};
use std::collections::BTreeMap;

/// Checks every session.
pub fn check(history: &History, writes: &Writes<'_>) -> Vec<Violation> {
    let mut violations = Vec::new();
    for client in &history.clients {
        let mut sessions: BTreeMap<i64, Vec<&Operation>> = BTreeMap::new();
        for operation in &client.operations {
            let session = sessions.entry(operation.session).or_default();
            session.push(operation);
            check_response(operation, client, &mut violations);
        }
        for operations in sessions.values() {
            check_zxids(operations, &mut violations);
            check_indeterminate_writes(operations, writes, &mut violations);
        }
    }
    violations
}

/// Replies arrive in the order of the requests. Their zxids never decrease, and each write has a
/// greater one than all replies before it.
fn check_zxids(operations: &[&Operation], violations: &mut Vec<Violation>) {
    let mut last: Option<&Completion> = None;
    for operation in operations {
        let Some(completion) = &operation.completion else {
            continue;
        };
        if let Some(last) = last {
            if completion.position <= last.position {
                violations.push(
                    operation.violation("completed before an operation that was invoked earlier"),
                );
            }
            let is_write = operation.request.is_write();
            if completion.zxid < last.zxid || (is_write && completion.zxid == last.zxid) {
                violations.push(
                    operation.violation(&format!("the session had already seen {:x}", last.zxid)),
                );
            }
        }
        last = Some(completion);
    }
}

/// An indeterminate write whose value was read has a smaller zxid than every later write of its
/// session.
fn check_indeterminate_writes(
    operations: &[&Operation],
    writes: &Writes<'_>,
    violations: &mut Vec<Violation>,
) {
    let mut next: Option<(i64, &Operation)> = None;
    for operation in operations.iter().rev() {
        if !operation.request.is_write() {
            continue;
        }
        if let Some((zxid, _)) = operation.response() {
            next = Some((zxid, operation));
            continue;
        }
        let Request::Registers { ops, .. } = &operation.request else {
            continue;
        };
        let mut values = ops.iter().filter_map(|op| op.written_value());
        if let Some(zxid) = values.find_map(|value| writes.zxids.get(&value))
            && let Some((next_zxid, next)) = next
            && *zxid > next_zxid
        {
            let what = format!("took effect at {zxid:x}, after the later write {next:?}");
            violations.push(operation.violation(&what).like(ApacheDefect::ReorderedWrite));
        }
    }
}

/// Each permanent node and each session's ephemeral node is created once, and the ephemeral node of
/// an ended session is deleted.
fn check_response(operation: &Operation, client: &ClientHistory, violations: &mut Vec<Violation>) {
    match (&operation.request, operation.response()) {
        (
            Request::CreatePermanent { .. } | Request::CreateEphemeral,
            Some((_, Response::Failed { .. })),
        ) => {
            violations.push(operation.violation("only this operation creates the node"));
        }
        (Request::EphemeralExists { fence, session }, Some((_, Response::Exists(true))))
            if client.operations[*fence].succeeded() =>
        {
            let violation = operation.violation("the node's session has ended");
            let is_expired = client.sessions.contains(&(*session, SessionState::Expired));
            violations.push(if is_expired {
                violation.like(ApacheDefect::FalseExpiry)
            } else {
                violation
            });
        }
        _ => {}
    }
}
