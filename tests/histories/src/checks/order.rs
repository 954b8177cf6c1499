//! Transactions have one order, which agrees with real time, and reads show states of that order.
//! The zxids of the replies define it; [`super::linearizability`] does not rely on them.

use super::writes::{Effect, Writes};
use crate::history::{
    ApacheDefect, History, Nanos, OpResult, Operation, Register, Request, Response, Violation,
};
use std::collections::BTreeMap;

/// No two writes have the same zxid, and a write that completed before the invocation of another
/// one has the smaller zxid.
pub fn check_writes(history: &History) -> Vec<Violation> {
    let mut violations = Vec::new();
    let mut by_zxid: BTreeMap<i64, &Operation> = BTreeMap::new();
    let operations = history.operations();
    for operation in operations.filter(|operation| operation.request.is_write()) {
        if let Some((zxid, _)) = operation.response()
            && let Some(other) = by_zxid.insert(zxid, operation)
        {
            violations.push(operation.violation(&format!("{other:?} also has the zxid {zxid:x}")));
        }
    }
    // From the last write to the first: of the writes with greater zxids, the one that completed
    // first.
    let mut earliest: Option<&Operation> = None;
    for operation in by_zxid.into_values().rev() {
        if let Some(later) = earliest
            && later.completed_at() < operation.invoked_at
        {
            violations.push(operation.violation(&format!(
                "{later:?} completed before this write was invoked, but has a greater zxid"
            )));
        }
        if earliest.is_none_or(|later| operation.completed_at() < later.completed_at()) {
            earliest = Some(operation);
        }
    }
    violations
}

/// After a sync, a member has every write that completed before. Beside Apache's members, that holds
/// only within an epoch.
pub fn check_syncs(history: &History) -> Vec<Violation> {
    let writes = history.operations().filter(|operation| operation.request.is_write());
    let by_zxid: BTreeMap<_, _> =
        writes.filter_map(|write| Some((write.response()?.0, write))).collect();
    let missed_by = |sync: &Operation| {
        let (zxid, _) = sync.response()?;
        let later = by_zxid
            .range(zxid + 1..)
            .take_while(|(later, _)| !history.has_apache || *later >> 32 == zxid >> 32);
        // Writes complete in about the order of their zxids.
        let (_, write) =
            later.take(100).find(|(_, write)| write.completed_at() < sync.invoked_at)?;
        Some(
            sync.violation(&format!("a sync does not reflect the earlier write {write:?}"))
                .like(ApacheDefect::StaleSync),
        )
    };
    history
        .operations()
        .filter(|operation| operation.request == Request::Sync)
        .filter_map(missed_by)
        .collect()
}

/// Every read, at any member, shows each register as the transactions up to the reply's zxid left
/// it.
pub fn check_reads(history: &History, writes: &Writes<'_>) -> Vec<Violation> {
    let mut violations = Vec::new();
    for operation in history.operations() {
        let zxid = operation.response().map_or(0, |(zxid, _)| zxid);
        for (register, result) in operation.reads() {
            let violation = check_read(register, zxid, operation.completed_at(), result, writes);
            violations.extend(violation.map(|what| operation.violation(&what)));
        }
    }
    violations
}

/// Checks a read that a member responded to at `zxid`, and that completed at `completed_at`.
pub(super) fn check_read(
    register: Register,
    zxid: i64,
    completed_at: Nanos,
    result: OpResult,
    writes: &Writes<'_>,
) -> Option<String> {
    let last = writes.last_change(register, zxid);
    match result {
        OpResult::Value(value, stat) => {
            let mzxid = stat.mzxid;
            let Some(writer) = writes.writers.get(&value) else {
                return Some(format!("no client wrote {value}"));
            };
            if writer.completion.is_some() && !writer.succeeded() {
                return Some(format!("the write of {value} failed, but a read returned it"));
            }
            if writer.invoked_at > completed_at {
                return Some(format!("a read returned {value} before it was written"));
            }
            if mzxid > zxid {
                return Some(format!("a member at {zxid:x} returned a node of {mzxid:x}"));
            }
            let (changed, effect) = last?;
            (changed > mzxid).then(|| {
                format!("a stale read: {changed:x} replaced {value} of {mzxid:x} by {effect:?}")
            })
        }
        OpResult::Missing => {
            let (changed, Effect::Value(value)) = last? else {
                return None;
            };
            let deletes = writes.indeterminate_deletes.get(&register);
            let may_be_deleted =
                deletes.is_some_and(|deletes| deletes.iter().any(|at| *at < completed_at));
            (!may_be_deleted).then(|| format!("{value} of {changed:x} is lost"))
        }
        _ => None,
    }
}

/// The names of sequential nodes are unique and grow in the order of the transactions.
pub fn check_sequential_names(history: &History) -> Vec<Violation> {
    let mut by_zxid = BTreeMap::new();
    for operation in history.operations() {
        if let Request::CreateSequential { .. } = operation.request
            && let Some((zxid, Response::Created(path))) = operation.response()
        {
            by_zxid.insert(zxid, (path, operation));
        }
    }
    let mut violations = Vec::new();
    let mut last = None;
    for (path, operation) in by_zxid.into_values() {
        let digits = path.strip_prefix("/sequence/n-").unwrap_or_default();
        let number = digits.parse::<u64>().ok();
        if digits.len() != 10 || number.is_none() {
            violations.push(operation.violation("this is not the name of a sequential node"));
        } else if number <= last {
            violations.push(operation.violation(&format!("the name follows number {last:?}")));
        } else {
            last = number;
        }
    }
    violations
}
