//! `POST /leave`: a member that is about to be stopped asks for permission.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// Whether a member may stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LeavePermission {
    /// It may stop, whatever happens to the others.
    Free,
    /// It may stop now. A later answer can revoke this.
    Go,
    /// It must keep running: the quorum needs it.
    Hold,
    /// No leader has decided.
    Unknown,
}

/// The response of `/leave`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaveResponse {
    /// The decision.
    pub answer: LeavePermission,
    /// The reason, as a sentence for people.
    pub because: String,
    /// Members that were asked to stop, and how many milliseconds ago each last requested
    /// permission. After an election, members pass these requests on to the new leader.
    #[serde(default)]
    pub leaving: BTreeMap<i64, u64>,
    /// The member still follows a leader, but its request to that leader failed.
    #[serde(default, rename = "leaderUnreachable")]
    pub is_leader_unreachable: bool,
}

impl LeaveResponse {
    /// A response that lists no stopping members.
    pub fn new(answer: LeavePermission, because: impl fmt::Display) -> Self {
        LeaveResponse {
            answer,
            because: because.to_string(),
            leaving: BTreeMap::new(),
            is_leader_unreachable: false,
        }
    }

    /// A response without a decision.
    pub fn unknown(because: impl fmt::Display) -> Self {
        LeaveResponse::new(LeavePermission::Unknown, because)
    }
}
