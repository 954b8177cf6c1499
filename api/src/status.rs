//! The `status` of a ZooKeeperCluster. The doc comments are what `kubectl explain` prints.

use crate::adoption::AdoptionStatus;
use crate::backup::{ArchiveStatus, RestoredFrom};
use crate::common::conditions;
use crate::reasons::Reason;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use k8s_openapi::jiff::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Observed state of the ensemble.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ZooKeeperClusterStatus {
    /// Generation of the resource that this status describes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// Namespace of the operator that is responsible for this cluster. Operators of other
    /// namespaces change nothing while it runs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub operator: Option<String>,
    /// Ready: every member serves and is up to date, or none runs as `replicas: 0` asks. QuorumAvailable: a quorum serves clients.
    /// Progressing: a change is in progress. Degraded: a person has to act. Paused: spec.paused is
    /// set. ContinuousArchiving, only with spec.backup: the archive is up to date.
    /// Stalled, only while it is True: waiting for Ready is in vain.
    #[schemars(schema_with = "conditions")]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub conditions: Option<Vec<Condition>>,
    /// Number of voting members that serve clients.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ready_replicas: Option<i32>,
    /// Number of voting members. Without a quorum, number of their pods.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replicas: Option<i32>,
    /// Number of voting members whose pods need no restart.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub updated_replicas: Option<i32>,
    /// Number of observers' pods.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub observers: Option<i32>,
    /// Number of observers that serve clients.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ready_observers: Option<i32>,
    /// Number of observers whose pods need no restart.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub updated_observers: Option<i32>,
    /// Label selector of the voters' pods, for the scale subresource.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub selector: Option<String>,
    /// Name of the leader's pod.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub leader: Option<String>,
    /// Version of the server. During an upgrade, the oldest version that serves.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// State of each member.
    #[schemars(extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["pod"]))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub members: Option<Vec<MemberStatus>>,
    /// Address for clients in Kubernetes, as host:port.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_endpoint: Option<String>,
    /// Principals that clients ask for, one for each DNS name of the ensemble. The keytab of
    /// `auth.kerberos` needs their keys.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kerberos_principals: Option<Vec<String>>,
    /// Number of clients that are connected without TLS. `tls.clients.plaintext: Denied` would refuse them.
    /// The operator reads it about every ten minutes, and writes it when it changes from or to 0, or
    /// by a factor of two.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub plaintext_clients: Option<i32>,
    /// Secret with the connection details, as defined by the Service Binding Specification.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub binding: Option<Binding>,
    /// Version of the committed membership, in hexadecimal.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub config_version: Option<String>,
    /// Identity of the ensemble. It is set once a quorum has served. From then on, members with an
    /// empty disk have no vote.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cluster_id: Option<String>,
    /// Earliest time to which `kubectl zk restore` can go back with the members' own logs. Changes of
    /// less than an hour are written only together with other fields of the status.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub undo_from: Option<Time>,
    /// Forecast of when the first member's disk is full. Unset if that is more than a week away.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disk_full_at: Option<Time>,
    /// State of the archive of `spec.backup`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backup: Option<ArchiveStatus>,
    /// Result of `spec.restoreFrom` or `spec.backup.restorePolicy`. It stays if these are removed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restored_from: Option<RestoredFrom>,
    /// Plan and progress of `spec.adopt`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub adoption: Option<AdoptionStatus>,
    /// Update of the members' pods that an upgrade of the operator brings. Unset if there is none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub update: Option<UpdateStatus>,
    /// Risks that do not keep the ensemble from serving.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warnings: Option<Vec<Warning>>,
    /// Safety checks that block the next step.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub blocked_by: Option<Vec<BlockedBy>>,
}

impl ZooKeeperClusterStatus {
    /// The time since which a condition has been False.
    pub fn false_since(&self, condition: &str) -> Option<Timestamp> {
        self.since(condition, "False")
    }

    /// Whether it is `Degraded` by a fault. An ensemble that is merely open to everybody works as before, so
    /// it holds up nothing.
    pub fn has_fault(&self) -> bool {
        self.conditions.iter().flatten().any(|condition| {
            (condition.type_.as_str(), condition.status.as_str()) == ("Degraded", "True")
                && condition.reason != Reason::AccessUndecided.name()
        })
    }

    /// The time since which a condition has been True.
    pub fn true_since(&self, condition: &str) -> Option<Timestamp> {
        self.since(condition, "True")
    }

    fn since(&self, type_: &str, status: &str) -> Option<Timestamp> {
        let mut conditions = self.conditions.iter().flatten();
        let found =
            conditions.find(|condition| condition.type_ == type_ && condition.status == status)?;
        Some(found.last_transition_time.0)
    }
}

/// Risk that does not keep the ensemble from serving.
#[derive(Clone, Debug, Deserialize, JsonSchema, PartialEq, Serialize)]
pub struct Warning {
    /// Kind of the risk, such as SingleFailureDomain.
    pub reason: String,
    /// What is at risk, and what to do.
    pub message: String,
    /// Time at which a warning about a past event is removed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub until: Option<Time>,
}

/// Secret for applications, with the keys `type`, `provider`, `host`, `port` and `uri`.
#[derive(Clone, Debug, Deserialize, JsonSchema, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Binding {
    /// Name of the Secret.
    pub name: String,
}

/// Update of the members' pods to the operator's release.
#[derive(Clone, Debug, Deserialize, JsonSchema, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct UpdateStatus {
    /// Progress of the update. Waiting: it starts automatically. Held: a person has to allow it.
    /// RollingOut: members are being restarted.
    pub state: UpdateState,
    /// Release of the operator.
    pub release: String,
    /// What changes, and what the update waits for.
    pub message: String,
}

/// Progress of an update.
#[derive(Clone, Copy, Debug, Deserialize, Eq, JsonSchema, PartialEq, Serialize)]
pub enum UpdateState {
    /// The update starts automatically.
    Waiting,
    /// A person has to allow the update.
    Held,
    /// Members are being restarted.
    RollingOut,
}

/// Safety check that fails.
#[derive(Clone, Debug, Deserialize, JsonSchema, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct BlockedBy {
    /// Name of the check, such as OthersAreQuorum.
    pub predicate: String,
    /// Why the check fails.
    pub message: String,
}

/// State of a member.
#[derive(Clone, Debug, Deserialize, JsonSchema, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct MemberStatus {
    /// Name of the pod.
    pub pod: String,
    /// Server id (myid).
    pub id: i32,
    /// Voter, Observer, or Joining if the member is not in the committed membership.
    pub role: MemberRole,
    /// Leading, Following, Observing, Looking (for a leader), Starting (it reads its disk), or
    /// Unknown (it does not answer).
    pub mode: MemberMode,
    /// Node that the pod is scheduled to.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// Zone of that node, if the operator may list nodes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    /// Last transaction that the member is known to have applied. It is updated only together with
    /// other fields of the status, so a running member may be ahead.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub zxid: Option<String>,
    /// Time at which the member reported `zxid`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_seen: Option<Time>,
    /// Version of the server.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// Address for clients outside of Kubernetes, as host:port.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_address: Option<String>,
}

/// Place of a member in the committed membership.
#[derive(Clone, Copy, Debug, Deserialize, Eq, JsonSchema, PartialEq, Serialize)]
pub enum MemberRole {
    /// It votes.
    Voter,
    /// It follows the leader without a vote.
    Observer,
    /// It is not in the committed membership.
    Joining,
}

/// State that a member reports.
#[derive(Clone, Copy, Debug, Deserialize, Eq, JsonSchema, PartialEq, Serialize)]
pub enum MemberMode {
    /// It leads.
    Leading,
    /// It follows with a vote.
    Following,
    /// It follows without a vote.
    Observing,
    /// It looks for a leader.
    Looking,
    /// It reads its disk.
    Starting,
    /// It does not answer.
    #[serde(other)]
    Unknown,
}
