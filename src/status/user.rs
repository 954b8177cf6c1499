//! The status of a ZooKeeperUser.

use super::whole_seconds;
use crate::crd::status::Binding;
use crate::crd::{ZooKeeperUser, ZooKeeperUserStatus};
use crate::plan::shared_users::{Grant, UserProblem};
use crate::reasons::UserReason;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use k8s_openapi::jiff::Timestamp;

/// Derives the new status from the previous one and the result of a reconciliation.
pub(crate) fn user_status(
    resource: &ZooKeeperUser,
    now: Timestamp,
    result: &Result<Grant<'_>, UserProblem>,
) -> ZooKeeperUserStatus {
    let mut status = resource.status.clone().unwrap_or_default();
    let (state, reason, message) = match result {
        Ok(grant) => {
            status.path = Some(grant.nodes.path());
            let name = grant.user.secret.clone();
            let mut message = format!("clients connect with the files in the Secret {name}");
            for (limit, unit) in
                [(grant.nodes.nodes_max, "nodes"), (grant.nodes.bytes_max, "bytes")]
            {
                message.extend(limit.map(|limit| format!("; the quota allows {limit} {unit}")));
            }
            status.binding = Some(Binding { name });
            ("True", UserReason::LoginAvailable, message)
        }
        Err(problem) => ("False", problem.reason, problem.message.clone()),
    };
    if reason == UserReason::NotAllowed {
        // `check_members` does not check the members' settings while `path` is set.
        status.path = None;
    }
    let old = status.conditions.iter().flatten().find(|condition| condition.status == state);
    let since = old.map_or_else(
        || Time(whole_seconds(now)),
        |condition| condition.last_transition_time.clone(),
    );
    status.observed_generation = resource.metadata.generation;
    status.conditions = Some(vec![Condition {
        type_: "Ready".to_owned(),
        status: state.to_owned(),
        reason: reason.name().to_owned(),
        message,
        observed_generation: resource.metadata.generation,
        last_transition_time: since,
    }]);
    status
}
