//! The answers of Zabra's own commands below `/commands`.

use serde::{Deserialize, Serialize};
use zk_protocol::ids::{ServerId, Zxid};

/// What the answer of every command has, beside its own fields.
#[derive(Debug, Deserialize)]
pub struct CommandStatus {
    /// Why the command failed. An unknown command has an error and the status 200, as in Java.
    pub error: Option<String>,
}

/// `POST /commands/hand_over`.
#[derive(Debug, Serialize, Deserialize)]
pub struct HandOver {
    /// The member that leads now.
    pub leader: ServerId,
}

/// `GET /commands/has_session?id=N`.
#[derive(Debug, Serialize, Deserialize)]
pub struct HasSession {
    /// Whether the member knows the session.
    pub exists: bool,
}

/// `GET /commands/diagnostics`: facts for `doctor` that only a member can gather.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Diagnostics {
    /// The member's clock when the request arrived, since 1970.
    pub received_ms: i64,
    /// The same clock when the member answered.
    pub answered_ms: i64,
    /// The same for all processes and containers of one running kernel.
    pub boot_id: Option<String>,
    /// One for each host name in the configuration.
    pub lookups: Vec<Lookup>,
    /// The time since `snapshot` last sent a backup, or else since the member's start.
    pub without_backup_ms: u64,
    /// Whether a client without credentials may replace the access list of `/`.
    pub is_root_unprotected: bool,
    /// The allowed four-letter words that list paths or sessions. Empty unless the ensemble is shared.
    pub revealing_words: Vec<String>,
    /// `None` if every connected client got the session timeout that it asked for, or more.
    pub cut_timeouts: Option<CutTimeouts>,
    /// Only with `?scheduling=true`, which takes a second.
    pub scheduling: Option<Scheduling>,
}

/// How a member's threads got the CPU during one second, in which a thread slept many times.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Scheduling {
    /// By how much that thread woke too late, in all.
    pub late_ms: u64,
    /// The longest of those delays.
    pub longest_ms: u64,
    /// How long it was ready to run, and waited for a CPU. `None` if the kernel does not say.
    pub waited_ms: Option<u64>,
    /// How often the CPU limit of its cgroup has stopped the member.
    pub throttled: u64,
    /// The largest share of the time for which one of the member's threads ran.
    pub busiest_percent: u64,
}

/// The clients whose session timeout `maxSessionTimeout` has shortened.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct CutTimeouts {
    /// Their number.
    pub clients: usize,
    /// The longest timeout that one of them asked for.
    pub requested_ms: i32,
    /// The timeout that this client got.
    pub granted_ms: i32,
}

/// The result of resolving a member's host name.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Lookup {
    /// The name.
    pub host: String,
    /// Why it does not resolve.
    pub problem: Option<String>,
}

/// `GET /commands/largest_nodes`: the nodes with the longest replies, longest first.
#[derive(Debug, Serialize, Deserialize)]
pub struct LargestNodes {
    /// By the length of their data.
    pub by_data: Vec<NodeSize>,
    /// By the length of the list of their children's names.
    pub by_children: Vec<NodeSize>,
    /// `jute.maxbuffer`.
    pub limit_bytes: usize,
    /// The subtrees that take a tenth of the tree's memory or more, largest first. Each counts
    /// without those of them that are below it.
    #[serde(default)]
    pub subtrees: Vec<SubtreeSize>,
}

/// A subtree that takes much memory.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct SubtreeSize {
    /// Its root, which may be cut.
    pub path: String,
    /// The number of its nodes.
    pub nodes: u64,
    /// About how much memory they take.
    pub bytes: u64,
    /// The part of that in nodes that were created in the last hour.
    pub new_bytes: u64,
    /// The path and the zxid of the last create in that hour, or else of the last write.
    pub newest: (String, Zxid),
}

/// `GET /commands/survey?path=PATH&search=TEXT`: what a subtree contains. All is empty if it does not exist.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Survey {
    /// The subtree with its root.
    pub total: BranchSize,
    /// The children with the largest subtrees, largest first.
    pub largest: Vec<BranchSize>,
    /// The first paths below the root whose last name contains the text, in any ASCII case.
    pub found: Vec<String>,
    /// The number of all such paths.
    pub found_count: usize,
}

/// A node together with all below it.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct BranchSize {
    /// The last name of its path.
    pub name: String,
    /// The number of the nodes.
    pub nodes: u64,
    /// About how much memory they take.
    pub bytes: u64,
}

/// A large node.
#[derive(Debug, Serialize, Deserialize)]
pub struct NodeSize {
    /// Its path, which may be cut.
    pub path: String,
    /// The length of its data, or of the list of its children.
    pub bytes: usize,
    /// The number of its children.
    pub children: usize,
}

/// The query of `GET /proof`, with the tool's proof, and its response, with the member's.
/// `zk_auth::member_proof` computes both.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Proof {
    /// The tool's random number.
    pub nonce: u64,
    /// The sender's proof.
    pub proof: String,
}
