//! Linearizability of the registers. `checker` decides it with porcupine and without zxids.

use crate::history::{History, MicroOp, OpResult, Operation, Request, Response, WRONG_VERSION};
use harness::Outcome;
use serde_json::{Value, json};
use std::fs;
use std::path::Path;
use std::process::Command;

/// Checks a history, which is written to `file`. Returns the checker's output: `Ok` if the history
/// is linearizable, `Err` if it is not or the check took too long.
pub fn check(checker: &Path, history: &History, file: &Path) -> Outcome<Result<String, String>> {
    let lines = history.clients.iter().flat_map(|client| {
        let operations = client.operations.iter();
        operations.filter_map(|operation| line(operation, &client.operations, history.has_apache))
    });
    fs::write(file, lines.collect::<String>())
        .map_err(|error| format!("{}: {error}", file.display()))?;
    let output = Command::new(checker)
        .arg(file)
        .output()
        .map_err(|error| format!("{}: {error}", checker.display()))?;
    let report = String::from_utf8_lossy(&output.stdout).trim().to_owned();
    match output.status.code() {
        Some(0) => Ok(Ok(report)),
        Some(1) => Ok(Err(report)),
        _ => {
            let stderr = String::from_utf8_lossy(&output.stderr);
            Err(format!("{}: {}: {stderr}", checker.display(), output.status))
        }
    }
}

/// An operation for the checker. Only writes, and reads with a completed fence, are linearizable.
fn line(operation: &Operation, all: &[Operation], has_apache: bool) -> Option<String> {
    let Request::Registers { group, ops, fence, .. } = &operation.request else {
        return None;
    };
    // A failed fence is as good as a successful one: the leader has ordered both.
    let is_fenced = fence.is_some_and(|fence| {
        all[fence].completion.is_some() && !(has_apache && all[fence].request == Request::Sync)
    });
    let is_linearizable =
        operation.request.is_write() || (is_fenced && operation.completion.is_some());
    if !is_linearizable {
        return None;
    }
    let outcome = match operation.response() {
        // A pipeline has many of these. They have no effect, and each would double the search.
        None | Some((_, Response::Failed { .. }))
            if matches!(ops[..], [MicroOp::Set { version: WRONG_VERSION, .. }]) =>
        {
            return None;
        }
        None => json!({"kind": "indeterminate"}),
        Some((_, Response::Failed { at, error })) => {
            json!({"kind": "failed", "at": at, "error": error})
        }
        Some((_, Response::Results(results))) => {
            json!({"kind": "ok", "results": results.iter().map(result).collect::<Vec<_>>()})
        }
        Some(_) => return None,
    };
    let line = json!({
        "client": operation.client,
        "group": group,
        "call": operation.invoked_at,
        "return": operation.completion.as_ref().map(|completion| completion.at),
        "ops": ops,
        "outcome": outcome,
    });
    Some(format!("{line}\n"))
}

fn result(result: &OpResult) -> Value {
    match result {
        OpResult::Done => json!({"kind": "done"}),
        OpResult::Set(stat) => json!({"kind": "set", "version": stat.version}),
        OpResult::Value(value, stat) => {
            json!({"kind": "value", "value": value, "version": stat.version})
        }
        OpResult::Missing => json!({"kind": "missing"}),
    }
}
