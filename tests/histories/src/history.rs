//! Histories: each client's operations with their invocations and completions.

use harness::Stat;
use serde::Serialize;
use std::collections::BTreeMap;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Time since the start of the workload, in nanoseconds.
pub type Nanos = u64;

/// A duration as [`Nanos`].
pub fn nanos(duration: Duration) -> Nanos {
    Nanos::try_from(duration.as_nanos()).unwrap_or(Nanos::MAX)
}

/// The wall clock's time, in milliseconds since 1970.
pub fn unix_ms() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    since.map_or(0, |since| u64::try_from(since.as_millis()).unwrap_or(0))
}

/// A register: a node whose data is a number. A multi uses registers of one group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Register {
    /// Its group.
    pub group: u64,
    /// Its number in the group.
    pub node: u8,
}

impl Register {
    /// The node's path.
    pub fn path(self) -> String {
        format!("/registers/{}-{}", self.group, self.node)
    }

    /// The register with this path.
    pub fn from_path(path: &str) -> Option<Self> {
        let (group, node) = path.strip_prefix("/registers/")?.split_once('-')?;
        Some(Register { group: group.parse().ok()?, node: node.parse().ok()? })
    }
}

/// The version that matches every version.
pub const ANY_VERSION: i32 = -1;
/// A version that no register reaches.
pub const WRONG_VERSION: i32 = i32::MAX;

/// An operation on one register: a request, or a part of a multi. No two of them write the same
/// value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "kind", rename_all = "lowercase")]
#[allow(missing_docs)]
pub enum MicroOp {
    Create {
        node: u8,
        value: u64,
    },
    Set {
        node: u8,
        value: u64,
        version: i32,
    },
    Delete {
        node: u8,
        version: i32,
    },
    Check {
        node: u8,
        version: i32,
    },
    Get {
        node: u8,
    },
    CreateIfNotExists {
        node: u8,
        value: u64,
    },
    /// Expects the stat that the register had with this value.
    CheckStat {
        node: u8,
        value: u64,
        #[serde(skip)]
        stat: Stat,
    },
}

impl MicroOp {
    /// The register's number in the group.
    pub fn node(self) -> u8 {
        match self {
            MicroOp::Create { node, .. }
            | MicroOp::Set { node, .. }
            | MicroOp::Delete { node, .. }
            | MicroOp::Check { node, .. }
            | MicroOp::CreateIfNotExists { node, .. }
            | MicroOp::CheckStat { node, .. }
            | MicroOp::Get { node } => node,
        }
    }

    /// The value that it may write.
    pub fn written_value(self) -> Option<u64> {
        match self {
            MicroOp::Create { value, .. }
            | MicroOp::CreateIfNotExists { value, .. }
            | MicroOp::Set { value, .. } => Some(value),
            _ => None,
        }
    }

    /// Whether it is a read.
    pub fn is_read(self) -> bool {
        matches!(self, MicroOp::Get { .. })
    }
}

/// What an operation requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    /// Reads or changes registers of one group; several micro-operations are a multi or a
    /// multiRead.
    Registers {
        /// The group.
        group: u64,
        /// Either reads alone or no reads.
        ops: Vec<MicroOp>,
        /// Whether the reads set watches.
        watch: bool,
        /// The index, among the client's operations, of a write or sync that the same session sent
        /// right before this read. If that one completes, the read is linearizable.
        fence: Option<usize>,
    },
    /// setData of the client's own node, as the fence of the reads that follow.
    Fence,
    /// sync
    Sync,
    /// create of a node that no client changes or deletes.
    CreatePermanent {
        /// Its name below `/permanent`.
        name: String,
    },
    /// create of a sequential node, whose data identifies the operation.
    CreateSequential {
        /// Whether it is ephemeral.
        ephemeral: bool,
    },
    /// create of the session's ephemeral node.
    CreateEphemeral,
    /// exists of the ephemeral node of a session that has ended.
    EphemeralExists {
        /// The session.
        session: i64,
        /// As in `Registers`.
        fence: usize,
    },
    /// setWatches, after a connection was lost.
    SetWatches,
    /// closeSession
    CloseSession,
}

impl Request {
    /// Whether it becomes a transaction.
    pub fn is_write(&self) -> bool {
        match self {
            Request::Registers { ops, .. } => !ops.iter().all(|op| op.is_read()),
            Request::Fence
            | Request::CreatePermanent { .. }
            | Request::CreateSequential { .. }
            | Request::CreateEphemeral
            | Request::CloseSession => true,
            Request::Sync | Request::EphemeralExists { .. } | Request::SetWatches => false,
        }
    }
}

/// The result of a micro-operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OpResult {
    /// A create, delete or check succeeded.
    Done,
    /// A set succeeded.
    Set(Stat),
    /// A read returned this value.
    Value(u64, Stat),
    /// A read found no node.
    Missing,
}

/// A server's response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Response {
    /// The result of each micro-operation.
    Results(Vec<OpResult>),
    /// The request failed and changed nothing.
    Failed {
        /// The index of the first micro-operation that failed.
        at: usize,
        /// Its error code.
        error: i32,
    },
    /// The created node's path.
    Created(String),
    /// Whether the node exists.
    Exists(bool),
    /// Any other request succeeded.
    Done,
}

/// The completion of an operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Completion {
    /// When the client received the response.
    pub at: Nanos,
    /// The response's position among all replies and events that the client received.
    pub position: u64,
    /// The reply's zxid.
    pub zxid: i64,
    /// The response.
    pub response: Response,
}

/// An operation of a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Operation {
    /// The client.
    pub client: usize,
    /// Its session.
    pub session: i64,
    /// The number of its connection.
    pub connection: u64,
    /// The index of the member that it was connected to.
    pub member: usize,
    /// When the client sent the request.
    pub invoked_at: Nanos,
    /// The request.
    pub request: Request,
    /// `None` if the outcome is indeterminate: the request may take effect at any later time.
    pub completion: Option<Completion>,
}

impl Operation {
    /// The reply's zxid and response, if the operation completed.
    pub fn response(&self) -> Option<(i64, &Response)> {
        let completion = self.completion.as_ref()?;
        Some((completion.zxid, &completion.response))
    }

    /// The results of its reads of registers, if the operation completed.
    pub fn reads(&self) -> Vec<(Register, OpResult)> {
        let Request::Registers { group, ops, .. } = &self.request else {
            return Vec::new();
        };
        let Some((_, Response::Results(results))) = self.response() else {
            return Vec::new();
        };
        let register = |op: &MicroOp| Register { group: *group, node: op.node() };
        let results = ops.iter().zip(results);
        results.filter(|(op, _)| op.is_read()).map(|(op, result)| (register(op), *result)).collect()
    }

    /// When the operation completed. An indeterminate one never does.
    pub fn completed_at(&self) -> Nanos {
        let completion = self.completion.as_ref();
        completion.map_or(Nanos::MAX, |completion| completion.at)
    }

    /// Whether the operation completed without an error.
    pub fn succeeded(&self) -> bool {
        self.response().is_some_and(|(_, response)| !matches!(response, Response::Failed { .. }))
    }

    /// A violation by this operation. Its text is `what`, followed by the operation.
    pub fn violation(&self, what: &str) -> Violation {
        Violation::new(self.member, format!("{what}: {self:?}"))
    }
}

/// A watch event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// The session that received it.
    pub session: i64,
    /// The index of the member that sent it.
    pub member: usize,
    /// As in [`Completion`].
    pub position: u64,
    /// The transaction that triggered the watch. Events that setWatches triggers have none.
    pub zxid: i64,
    /// The node.
    pub path: String,
}

/// An operation or an event that violates a guarantee.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The index of the member to which the client was connected. The cause may be at another member.
    pub member: usize,
    /// What is wrong.
    pub text: String,
    /// The defect of Apache's server that has this effect, if there is one.
    pub like: Option<ApacheDefect>,
}

impl Violation {
    /// One that no server is known for.
    pub fn new(member: usize, text: String) -> Self {
        Violation { member, text, like: None }
    }

    /// One that Apache's server is known for.
    pub fn like(self, defect: ApacheDefect) -> Self {
        Violation { like: Some(defect), ..self }
    }
}

/// What Apache's 3.9.5 also does without any member of ours. `docs/reference/known-defects.md` lists them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ApacheDefect {
    /// After a sync, the member lacks a write that was completed under the same leader.
    StaleSync,
    /// The member leaves a reply out.
    SkippedReply,
    /// As a leader, it applies a delayed write after a later one of the same session.
    ReorderedWrite,
    /// As a leader without a quorum, it says that a session has expired.
    FalseExpiry,
}

/// What a client knows of one of its sessions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SessionState {
    /// It was open when the workload ended.
    Open,
    /// closeSession completed.
    Closed,
    /// A member refused to resume it.
    Expired,
    /// The client left it to expire, or does not know whether closeSession took effect.
    Abandoned,
}

/// What one client recorded.
#[derive(Clone, Debug, Default)]
pub struct ClientHistory {
    /// In the order of their invocations.
    pub operations: Vec<Operation>,
    /// In the order in which they arrived.
    pub events: Vec<Event>,
    /// The client's sessions, oldest first.
    pub sessions: Vec<(i64, SessionState)>,
    /// For each session, when the client sent the last packet that a server responded to.
    pub renewed_at: BTreeMap<i64, Nanos>,
    /// For each connection that ended during a request: the index of the first operation without a
    /// reply, and the time.
    pub disconnected_at: BTreeMap<usize, Nanos>,
    /// Violations of the protocol.
    pub violations: Vec<Violation>,
    /// The number of connections.
    pub connections: u64,
}

/// What all clients recorded.
#[derive(Clone, Debug, Default)]
pub struct History {
    /// By client.
    pub clients: Vec<ClientHistory>,
    /// When the workload started, in milliseconds since 1970.
    pub started_ms: u64,
    /// Whether a member was Apache's. Then a deposed leader may answer a sync.
    pub has_apache: bool,
}

impl History {
    /// The operations of all clients.
    pub fn operations(&self) -> impl Iterator<Item = &Operation> {
        self.clients.iter().flat_map(|client| &client.operations)
    }

    /// Counts the successful requests with one of Keeper's writing extensions.
    pub fn count_extended_writes(&self) -> usize {
        let is_extension = |op: &MicroOp| {
            matches!(op, MicroOp::CreateIfNotExists { .. } | MicroOp::CheckStat { .. })
        };
        let requests = self
            .operations()
            .filter(|operation| operation.succeeded())
            .map(|operation| &operation.request);
        let has_extension = |request: &&Request| match request {
            Request::Registers { ops, .. } => ops.iter().any(is_extension),
            _ => false,
        };
        requests.filter(has_extension).count()
    }

    /// Counts the replies whose epoch is later than that of the last write on their connection, and
    /// the rest of their pipelines. Without any, no connection has outlasted an election.
    pub fn count_replies_across_epochs(&self) -> usize {
        let (mut epochs, mut pipeline) = (BTreeMap::new(), None);
        let crosses = |operation: &&Operation| {
            let Some((zxid, _)) = operation.response() else { return false };
            let connection = (operation.client, operation.connection);
            if epochs.get(&connection).is_some_and(|epoch| *epoch < zxid >> 32) {
                pipeline = Some((connection, operation.invoked_at));
            }
            if operation.request.is_write() {
                epochs.insert(connection, zxid >> 32);
            }
            pipeline == Some((connection, operation.invoked_at))
        };
        self.operations().filter(crosses).count()
    }
}
