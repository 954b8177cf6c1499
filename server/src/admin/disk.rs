//! The state of the disks, for `/member` and as metrics.

use serde_json::{Value, json};
use zk_frontend::MemberStatus;
use zk_metrics::{METRICS, Report};
use zk_os::now;
use zk_protocol::ids::WallMs;
use zk_protocol::moment::format_time;

pub(super) fn page(status: &MemberStatus) -> Option<Value> {
    let disk = status.disk.as_ref()?;
    let damage = disk.last_damage.as_ref().map(|damage| {
        json!({
            "time": format_time(damage.time),
            "problem": damage.problem,
            "repaired": damage.is_repaired,
        })
    });
    Some(json!({
        "undoFrom": disk.undo_from,
        "freeBytes": disk.free_bytes,
        "sizeBytes": disk.size_bytes,
        "reserveBytes": disk.reserve_bytes,
        "low": disk.is_low,
        "fullAt": disk.full_at.map(format_time),
        "refusingWrites": status.refuses_writes,
        "lastCheck": disk.last_check.map(format_time),
        "lastDamage": damage,
    }))
}

pub(super) fn report(status: &MemberStatus, report: &mut Report) {
    let disk = status.disk.clone().unwrap_or_default();
    report.set(&METRICS.disk_low, u8::from(disk.is_low));
    report.set(&METRICS.disk_refusing_writes, u8::from(status.refuses_writes));
    let seconds = |from: WallMs, to: WallMs| (to.0 - from.0).max(0) / 1000;
    if let Some(from) = disk.undo_from {
        report.set(&METRICS.undo_range_seconds, seconds(from.time, now()));
    }
    if let Some(at) = disk.full_at {
        report.set(&METRICS.disk_full_in_seconds, seconds(now(), at));
    }
    if let Some(at) = disk.last_check {
        report.set(&METRICS.disk_check_age_seconds, seconds(at, now()));
    }
}
