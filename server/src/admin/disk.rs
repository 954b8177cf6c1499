//! The state of the disks as metrics.

use crate::status::MemberStatus;
use zk_metrics::{METRICS, Report};
use zk_os::now;
use zk_protocol::ids::WallMs;

pub(super) fn report(status: &MemberStatus, report: &mut Report) {
    let disk = status.disk.clone().unwrap_or_default();
    report.set(&METRICS.disk_low, u8::from(disk.is_low));
    report.set(&METRICS.disk_refusing_writes, u8::from(status.refusal.is_for_disks));
    report.set(&METRICS.undo_shortened, u8::from(disk.is_undo_shortened));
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
