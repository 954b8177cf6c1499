//! The status of a ZooKeeperUser.

use super::{single_condition, stalled};
use crate::crd::status::Binding;
use crate::crd::user::UserUsage;
use crate::crd::{ZooKeeperUser, ZooKeeperUserStatus};
use crate::plan::quotas::QuotaUse;
use crate::plan::shared_users::{Grant, UserProblem};
use crate::reasons::UserReason;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use k8s_openapi::jiff::{SignedDuration, Timestamp};

const DEGRADED: &str = "Degraded";
/// Each write of the status causes another reconciliation, so new figures wait this long, unless they
/// raise the warning.
const USAGE_AGE_MIN: SignedDuration = SignedDuration::from_mins(5);

/// The condition that says that a quota is almost used.
pub(crate) fn quota_warning(status: &ZooKeeperUserStatus) -> Option<&Condition> {
    status.conditions.iter().flatten().find(|condition| condition.type_ == DEGRADED)
}

/// Updates the usage in `status` if that is due. Returns the message of the condition `Degraded`.
fn update_usage(
    status: &mut ZooKeeperUserStatus,
    used: Option<&QuotaUse>,
    now: Timestamp,
) -> Option<String> {
    let last = quota_warning(status).map(|condition| condition.message.clone());
    let Some(used) = used else { return last };
    let is_near = used.is_near(last.is_some());
    let is_recent = |usage: &UserUsage| now.duration_since(usage.time.0) < USAGE_AGE_MIN;
    if (last.is_some() || !is_near) && status.usage.as_ref().is_some_and(is_recent) {
        return last;
    }
    status.usage = Some(UserUsage {
        nodes: used.own.nodes,
        bytes: used.own.bytes,
        namespace_bytes: used.namespace_bytes,
        quota_percent: used.percent,
        time: Time(now),
    });
    is_near.then(|| {
        format!(
            "the user stores {}. Beyond that, writes fail with QuotaExceeded: delete nodes, raise \
             spec.quota, or ask the ensemble's owner for more",
            used.fullest
        )
    })
}

/// Derives the new status from the previous one and the result of a reconciliation.
pub(crate) fn user_status(
    resource: &ZooKeeperUser,
    now: Timestamp,
    result: &Result<Grant<'_>, UserProblem>,
    used: Option<&QuotaUse>,
) -> ZooKeeperUserStatus {
    let mut status = resource.status.clone().unwrap_or_default();
    let (reason, message) = match result {
        Ok(grant) => {
            status.path = Some(grant.nodes.path());
            let name = grant.user.secret.clone();
            let mut message = format!("clients connect with the files in the Secret {name}");
            let quota = &grant.nodes.settings;
            let all = quota.namespace;
            let limits = [
                quota.nodes.map(|max| format!("{max} nodes")),
                quota.bytes.map(|max| format!("{max} bytes")),
                quota.requests_per_second.map(|max| format!("{max} requests per second")),
                quota.bytes_per_second.map(|max| format!("{max} bytes per second")),
                all.bytes.map(|max| format!("{max} bytes in the namespace")),
                all.requests_per_second
                    .map(|max| format!("{max} requests per second in the namespace")),
                all.bytes_per_second.map(|max| format!("{max} bytes per second in the namespace")),
                all.log_bytes_per_day
                    .map(|max| format!("{max} bytes of writes per day in the namespace")),
            ];
            message.extend(limits.iter().flatten().map(|limit| format!("; at most {limit}")));
            status.binding = Some(Binding { name });
            (UserReason::LoginAvailable, message)
        }
        Err(problem) => (problem.reason, problem.message.clone()),
    };
    // A new spec may have another quota.
    if resource
        .status
        .as_ref()
        .is_some_and(|old| old.observed_generation != resource.metadata.generation)
    {
        status.usage = None;
    }
    let mut near_quota = update_usage(&mut status, used, now);
    if reason == UserReason::NotAllowed {
        // `check_members` takes a set `path` as proof that the members accept tenants. That has to be checked
        // again once the user is allowed again.
        status.path = None;
        (status.usage, near_quota) = (None, None);
    }
    let (old, generation) = (status.conditions.as_deref(), resource.metadata.generation);
    let condition = |type_, is_true| {
        single_condition(old, type_, is_true, (reason.name(), &message), generation, now)
    };
    let mut conditions = vec![condition("Ready", result.is_ok())];
    // With the other reasons, the cluster or a change of its spec may still be on its way.
    if matches!(
        reason,
        UserReason::InvalidField | UserReason::SecretExists | UserReason::TooManyUsers
    ) {
        conditions.push(condition(stalled::CONDITION, true));
    }
    conditions.extend(near_quota.map(|message| {
        let why = (UserReason::QuotaAlmostUsed.name(), message.as_str());
        single_condition(old, DEGRADED, true, why, generation, now)
    }));
    (status.observed_generation, status.conditions) = (generation, Some(conditions));
    status
}
