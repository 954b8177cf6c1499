//! `spec.adopt` and `status.adoption`. The doc comments are what `kubectl explain` prints.

use crate::common::{NameRef, any_object};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// A running ensemble of Apache ZooKeeper to take over.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Adopt {
    /// The ensemble's StatefulSet. It has the name of this resource, because the pods keep theirs.
    pub stateful_set_ref: NameRef,
    /// The value of `status.adoption.planId`, as your consent to that plan. Removing it stops the
    /// adoption where it is. Defaults to none.
    #[schemars(length(max = 64))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub approved_plan: Option<String>,
    /// How far the adoption goes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub goal: Option<AdoptionGoal>,
    /// What becomes of the source's `skipACL=yes`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub access_lists: Option<AccessLists>,
}

/// How far the adoption goes. Hold: all members run Zabra, and can return. Revert: they return
/// to Apache's server. Finish: reconfiguration and TLS are turned on, and there is no way back.
/// Defaults to Hold.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, JsonSchema, PartialEq, Serialize)]
pub enum AdoptionGoal {
    /// Replace all members, and keep the way back.
    #[default]
    Hold,
    /// Return to Apache's server.
    Revert,
    /// Replace all members, and give up the way back.
    Finish,
}

/// Enforce: members check access lists. Ignore: every client can read and change every node, and the
/// membership. The adoption of a source with `skipACL=yes` requires a choice, which applies once it is
/// finished. Defaults to Enforce otherwise.
#[derive(Clone, Copy, Debug, Deserialize, Eq, JsonSchema, PartialEq, Serialize)]
pub enum AccessLists {
    /// Check them.
    Enforce,
    /// Keep `skipACL=yes`.
    Ignore,
}

/// The state of `spec.adopt`.
#[derive(Clone, Debug, Deserialize, JsonSchema, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct AdoptionStatus {
    /// Refused: the plan lists obstacles. AwaitingApproval: `spec.adopt.approvedPlan` is not the
    /// plan's id. MovingIn and Reverting: members are being replaced. Holding, Reverted and
    /// Finished: the goal is reached.
    pub phase: AdoptionPhase,
    /// Id of the plan, for `spec.adopt.approvedPlan`. Unset while the plan lists obstacles.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub plan_id: Option<String>,
    /// What the operator has found, and what it will change.
    pub plan: String,
    /// Number of members whose pods run Zabra.
    pub moved_members: i32,
    /// Pods that run Apache's server.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub apache_pods: Option<Vec<String>>,
    /// Why the goal cannot be reached. The plan repeats their messages.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub obstacles: Option<Vec<Obstacle>>,
    /// Once the adoption is finished: the spec without `adopt` that describes the same ensemble.
    /// `kubectl zk adopt --manifest` prints it.
    #[schemars(schema_with = "any_object")]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plain_spec: Option<Value>,
}

/// Why an adoption cannot reach its goal.
#[derive(Clone, Debug, Deserialize, JsonSchema, PartialEq, Serialize)]
pub struct Obstacle {
    /// Kind of the obstacle, such as SourceUnsupported.
    pub reason: String,
    /// What is in the way, and what to do.
    pub message: String,
}

/// The phase of an adoption.
#[derive(Clone, Copy, Debug, Deserialize, Eq, JsonSchema, PartialEq, Serialize)]
pub enum AdoptionPhase {
    /// The plan lists obstacles.
    Refused,
    /// A person has to approve the plan.
    AwaitingApproval,
    /// Apache's members are being replaced.
    MovingIn,
    /// All members run Zabra, and can return.
    Holding,
    /// The members return to Apache's server.
    Reverting,
    /// The source's StatefulSet runs Apache's server again.
    Reverted,
    /// The members can no longer return.
    Finished,
}
