//! No session expires before its timeout has passed since its client sent the last packet that a
//! server responded to. Without faults, none expires much later.
//!
//! The members' transaction logs contain the times. Members and clients have the same clock, since
//! they run on the same machine.

use crate::ensemble::Ensemble;
use crate::history::History;
use crate::nemesis::list_logs;
use harness::Outcome;
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

/// When sessions expired, in milliseconds since 1970.
pub type Expiries = BTreeMap<i64, u64>;

/// Reads when sessions expired from the members' logs with `server`, this project's program. Counts
/// transactions that a majority of the members has; others may never have been committed.
pub fn read_expiries(server: &Path, ensemble: &Ensemble) -> Outcome<Expiries> {
    let mut copies = BTreeMap::<_, usize>::new();
    for (index, member) in ensemble.members.iter().enumerate() {
        // A dump ends at the first damage, so such a member's files are read one by one.
        let is_zeroed = ensemble.zeroed.contains(&index);
        let paths =
            if is_zeroed { list_logs(&member.dir) } else { Ok(vec![member.dir.join("data")]) };
        for path in paths.map_err(|error| format!("can't list the logs of {member}: {error}"))? {
            let output = Command::new(server)
                .args(["txnlog", "dump", "--output", "json"])
                .arg(path)
                .output()
                .map_err(|error| format!("{}: {error}", server.display()))?;
            if !output.status.success() && !is_zeroed {
                let stderr = String::from_utf8_lossy(&output.stderr);
                return Err(format!("can't read the log of {member}: {stderr}"));
            }
            let lines = String::from_utf8_lossy(&output.stdout);
            for expiry in lines.lines().filter_map(parse_expiry) {
                *copies.entry(expiry).or_default() += 1;
            }
        }
    }
    let majority = ensemble.members.len() / 2 + 1;
    let committed = copies.into_iter().filter(|(_, copies)| *copies >= majority);
    Ok(committed.map(|(expiry, _)| (expiry.session, expiry.time_ms)).collect())
}

/// A closeSession that no client requested.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Expiry {
    zxid: String,
    session: i64,
    time_ms: u64,
}

/// Returns `None` if this line of a dump is not an expiry.
fn parse_expiry(line: &str) -> Option<Expiry> {
    let entry: Value = serde_json::from_str(line).ok()?;
    if entry["type"] != "closeSession" || entry["cxid"] != 0 {
        return None;
    }
    let session = entry["session"].as_str()?.strip_prefix("0x")?;
    let session = u64::from_str_radix(session, 16).ok()?.cast_signed();
    let zxid = entry["zxid"].as_str()?.to_owned();
    Some(Expiry { zxid, session, time_ms: entry["time"].as_u64()? })
}

/// Checks when sessions expired. Without faults, `delay_max` is how long after its timeout a
/// session may expire.
pub fn check(
    history: &History,
    expiries: &Expiries,
    timeout: Duration,
    delay_max: Option<Duration>,
) -> Vec<String> {
    let millis = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
    let mut violations = Vec::new();
    for (session, renewed_at) in history.clients.iter().flat_map(|client| &client.renewed_at) {
        let Some(expired_ms) = expiries.get(session) else {
            continue;
        };
        let renewed_at = Duration::from_nanos(*renewed_at);
        let due_ms = history.started_ms + millis(renewed_at) + millis(timeout);
        // Both times are rounded down.
        if expired_ms + 1 < due_ms {
            let early = due_ms - expired_ms;
            violations.push(format!("session {session:#x} expired {early} ms before its timeout"));
        }
        if delay_max.is_some_and(|delay_max| *expired_ms > due_ms + millis(delay_max)) {
            let late = expired_ms - due_ms;
            violations.push(format!("session {session:#x} expired {late} ms after its timeout"));
        }
    }
    violations
}
