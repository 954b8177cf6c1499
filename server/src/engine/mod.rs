//! Runs a server: takes events in order, steps the consensus, and carries out its outputs in order.
//! One thread at a time does this. Disk writes have a thread of their own, and sockets have tasks.
//!
//! ```text
//!  client connections ──submit──┐              ┌──> log thread ──Persisted──┐
//!  peer connections ──PeerEvent─┼─> engine ────┼──> peers' queues           │
//!  log thread ──────────────────┘   (Zab)      └──> Service::apply          │
//!        ^──────────────────────────────────────────────────────────────────┘
//! ```
//!
//! The engine owns the parts below. Each part has its own state and never calls the engine.
//!
//! | part | state | work that it returns |
//! | --- | --- | --- |
//! | [`consensus`] | Zab, the connection to the leader | outputs to carry out |
//! | [`sessions`] | expiry, revalidations, syncs, passwords, the lease | requests to propose, reports to send |
//! | [`storage`] | the log, snapshots, held messages, damage, free space | durable zxids, messages to send |
//! | [`membership`] | configurations, the connections to other members | a connection to the leader |
//! | [`containers`] | unused nodes | deletions to propose |
//!
//! Four modules connect the parts. Read them in this order:
//!
//! 1. [`run_loop`]: the run loop, and which event goes where.
//! 2. [`writes`]: one write from the client's request to its reply.
//! 3. [`outputs`]: the other outputs of the consensus, and changes of the role.
//! 4. [`recovery`]: a full or damaged disk, truncations, and snapshots that replace the tree.

mod clock;
mod consensus;
mod containers;
mod error;
mod inbox;
#[cfg(test)]
mod learning_tests;
mod maintenance;
mod measurements;
mod membership;
mod outputs;
#[cfg(test)]
mod peer_tests;
mod read_only;
mod recovery;
mod run_loop;
mod sessions;
mod settings;
mod standalone;
mod start;
mod status;
mod storage;
#[cfg(test)]
mod tests;
mod writes;

pub use error::EngineError;
use inbox::Queued;
pub use start::run;

use crate::net::peer::PeerEvent;
use zk_frontend::WriteRequest;
use zk_protocol::ids::{ConnId, SessionId, Zxid};
use zk_storage::StorageError;
use zk_tree::sessions::Password;
use zk_zab::LearnerConn;

/// An event for the engine.
pub(crate) enum EngineEvent {
    /// Writes and syncs of this server's clients.
    Submit(Queued<Vec<WriteRequest>>),
    /// A client has connected to this server and wants to resume its session.
    Revalidate { conn: ConnId, session: SessionId, timeout_ms: i32, unchecked: Option<Password> },
    /// An event on a connection to another member.
    Peer(Queued<PeerEvent>),
    /// Another thread has run the engine, which failed or has an earlier deadline now.
    Wake,
    /// The log is durable up to `zxid`.
    Persisted { generation: u64, zxid: Zxid },
    /// A file is durable, so messages that were held back until then may be sent. `generation` is
    /// the first one of the log thread that wrote the file.
    Written { generation: u64 },
    /// The log thread whose first generation is `generation` has failed. `LogThread::failure`
    /// returns the reason.
    LogFailed { generation: u64 },
    /// See [`zk_zab::Input::LogSearched`].
    LogSearched { conn: LearnerConn, found: Option<Zxid> },
    /// A snapshot was written, failed or was cancelled.
    SnapshotDone(Result<Zxid, StorageError>),
    /// Sent once a tick by [`storage::disk_monitor`].
    DiskMeasured { is_low: bool, wanted: storage::disk_monitor::Wanted },
    /// An administrator sent a snapshot that is to replace the tree.
    Restore(maintenance::RestoreRequest),
    /// An admin command reads the engine's state.
    Query(maintenance::Query),
    /// The archiver waits until this member has applied what the leader has committed.
    Sync(std::sync::mpsc::Sender<()>),
    /// Hand over leadership if another member can lead.
    HandOver,
    /// Complete the writes in progress, then stop.
    Shutdown,
}
