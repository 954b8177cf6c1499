//! `status.backup`, `status.restoredFrom`, the condition `ContinuousArchiving`, and the status of a
//! ZooKeeperBackup.

use super::{ConditionState, condition_state, earliest_time, stored_time};
use crate::crd::backup::{
    ArchiveGap, ArchiveStatus, BackupPhase, RestoredFrom, Verification, ZooKeeperBackupStatus,
};
use crate::plan::archive::CONDITION;
use crate::plan::observed::RestoreView;
use crate::plan::reports::{ArchiveReport, BackupReport, BackupState, LAG_SECONDS_MAX};
use crate::plan::{Observed, Plan};
use crate::reasons::Reason;
use crate::spec::ValidCluster;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

/// The chosen member's pod and report.
fn archiver<'a>(observed: &'a Observed, plan: &'a Plan) -> Option<(&'a String, &'a ArchiveReport)> {
    let member = plan.archiving.member.as_ref()?;
    Some((&member.pod, observed.archive(member.id)?))
}

/// While no member can read the archive, the last known range stays: it is needed most then.
pub(super) fn archive_status(
    cluster: &ValidCluster,
    observed: &Observed,
    plan: &Plan,
) -> ArchiveStatus {
    let destination = cluster.destination();
    let known = observed.archive_status().filter(|known| known.destination == destination);
    let mut status = ArchiveStatus { destination, ..known.cloned().unwrap_or_default() };
    let Some((pod, report)) = archiver(observed, plan) else {
        (status.member, status.member_since) = (None, None);
        return status;
    };
    if status.member.as_ref() != Some(pod) {
        status.member = Some(pod.clone());
        status.member_since = Some(stored_time(&Time(observed.now)));
    }
    let writes_destination = report.active && observed.has_destination(cluster, pod);
    let Some(range) = report.restorable.as_ref().filter(|_| writes_destination) else {
        return status;
    };
    let gaps = report.gaps.iter().map(|gap| ArchiveGap {
        from: stored_time(&gap.from.time),
        to: earliest_time(&gap.until.time),
    });
    let verification = report
        .verification
        .as_ref()
        .map(|check| Verification { time: stored_time(&check.time), error: check.error.clone() });
    ArchiveStatus {
        restorable_from: Some(earliest_time(&range.from.time)),
        restorable_to: Some(stored_time(&range.until.time)),
        last_zxid: Some(range.until.zxid.clone()),
        gaps: (!report.gaps.is_empty()).then(|| gaps.collect()),
        last_snapshot: report.newest_snapshot.as_ref().map(|newest| stored_time(&newest.time)),
        verification,
        ..status
    }
}

pub(super) fn warning(observed: &Observed, plan: &Plan) -> Option<String> {
    let error = archiver(observed, plan)?.1.expiry_error.as_ref()?;
    Some(format!("the archive keeps growing, because expired data cannot be deleted: {error}"))
}

/// The last known result stays, because later pods may not report it.
pub(super) fn restored_from(cluster: &ValidCluster, observed: &Observed) -> Option<RestoredFrom> {
    observed.cluster_id.as_ref()?;
    let pod = observed.pods.get(&cluster.members.first()?.pod);
    match pod.and_then(|pod| pod.restore.as_ref()) {
        Some(RestoreView::Finished(_, Some(result))) => {
            Some(RestoredFrom { time: result.time.as_ref().map(stored_time), ..result.clone() })
        }
        _ => observed.status.as_ref()?.restored_from.clone(),
    }
}

pub(super) fn condition(
    cluster: &ValidCluster,
    observed: &Observed,
    plan: &Plan,
) -> ConditionState {
    let Some((pod, report)) = archiver(observed, plan) else {
        let message = "no serving member archives. Members can do so after their restart with \
                       spec.backup, unless spec.paused is set";
        return condition_state(CONDITION, false, Reason::NoArchiver.with(message));
    };
    let failed_check = report.verification.as_ref().and_then(|check| check.error.as_ref());
    let explanation = if !observed.has_destination(cluster, pod) {
        Reason::ArchiverStarting
            .with(format!("{pod} keeps the previous destination until it restarts"))
    } else if let Some(error) = &report.error {
        Reason::ArchivingFailed.with(format!("{pod} cannot write the archive: {}", error.message))
    } else if !report.active || report.restorable.is_none() {
        Reason::ArchiverStarting.with(format!("waiting for {pod} to begin archiving"))
    } else if let Some(error) = failed_check {
        Reason::VerificationFailed.with(format!(
                "the check of the archive failed: {error}. If objects are damaged or missing, a restore \
                 would fail: create a ZooKeeperBackup"
            ),
        )
    } else if report.lags() {
        Reason::ArchiveLagging.with(format!(
                "{pod} has not archived the last {LAG_SECONDS_MAX} s: check its connection to the storage"
            ),
        )
    } else if report.gaps.is_empty() {
        Reason::Archiving.with(format!("{pod} writes the archive"))
    } else {
        Reason::Archiving.with(format!(
            "{pod} writes the archive; the periods in status.backup.gaps cannot be restored"
        ))
    };
    condition_state(CONDITION, explanation.reason == Reason::Archiving, explanation)
}

/// The status of a ZooKeeperBackup that the member in this pod reports.
pub(crate) fn backup_status(pod: &str, report: &BackupReport) -> ZooKeeperBackupStatus {
    let range = report.range.as_ref();
    ZooKeeperBackupStatus {
        phase: match report.state {
            BackupState::Running => BackupPhase::Running,
            BackupState::Completed => BackupPhase::Completed,
            BackupState::Failed => BackupPhase::Failed,
        },
        message: report.error.clone(),
        member: Some(pod.to_owned()),
        zxid: report.zxid.clone(),
        size_bytes: report.size_bytes,
        duration: report.duration_seconds.map(|seconds| format!("{seconds:.1}s")),
        restorable_from: range.map(|range| earliest_time(&range.from.time)),
        restorable_to: range.map(|range| stored_time(&range.until.time)),
    }
}
