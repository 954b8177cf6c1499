//! Runs a server: takes events in order, steps the consensus, and carries out its outputs in order.
//! One thread at a time does this. Disk writes have a thread of their own, and sockets have tasks.
//!
//! ```text
//!  client connections ──submit──┐              ┌──> log thread ──Persisted──┐
//!  peer connections ──PeerEvent─┼─> engine ────┼──> peers' queues           │
//!  log thread ──────────────────┘   (Zab)      └──> Service::apply          │
//!        ^──────────────────────────────────────────────────────────────────┘
//! ```

mod clock;
mod containers;
#[path = "storage/damage.rs"]
mod damage;
#[path = "storage/disk.rs"]
mod disk;
#[path = "storage/disk_check.rs"]
mod disk_check;
#[path = "storage/disk_monitor.rs"]
mod disk_monitor;
mod engine;
mod error;
#[path = "recovery.rs"]
mod full_disk;
#[path = "storage/held.rs"]
mod held;
mod inbox;
#[cfg(test)]
mod learning_tests;
#[path = "sessions/lease.rs"]
mod lease;
#[path = "sessions/local_sessions.rs"]
mod local_sessions;
#[path = "storage/log_thread.rs"]
mod log_thread;
#[path = "storage/low_disks.rs"]
mod low_disks;
mod maintenance;
mod measurements;
#[path = "membership/mod.rs"]
mod membership;
#[path = "membership/observer_masters.rs"]
mod observer_masters;
mod outputs;
#[path = "sessions/passwords.rs"]
mod passwords;
#[cfg(test)]
mod peer_tests;
mod read_only;
#[path = "writes.rs"]
mod requests;
#[path = "sessions/revalidation.rs"]
mod revalidation;
#[path = "sessions/closes.rs"]
mod session_closes;
mod settings;
#[path = "storage/snapshots.rs"]
mod snapshots;
mod standalone;
mod start;
mod status;
#[cfg(test)]
mod tests;
#[path = "storage/transfers.rs"]
mod transfers;

pub use error::NodeError;
use inbox::Queued;
pub use start::run;

use crate::ids::{ConnId, SessionId, Zxid};
use crate::net::peer::PeerEvent;
use crate::service::WriteRequest;
use crate::sessions::Password;
use crate::storage::StorageError;
use crate::zab::LearnerConn;

/// An event for the engine.
pub(crate) enum NodeEvent {
    /// Writes and syncs of this server's clients.
    Submit(Queued<Vec<WriteRequest>>),
    /// A client has connected to this server and wants to resume its session.
    Revalidate {
        conn: ConnId,
        session: SessionId,
        timeout_ms: i32,
        unchecked: Option<Password>,
    },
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
    /// See [`crate::zab::Input::LogSearched`].
    LogSearched {
        conn: LearnerConn,
        found: Option<Zxid>,
    },
    /// A snapshot was written, or writing it failed.
    SnapshotDone(Result<Zxid, StorageError>),
    /// Sent once a tick by [`disk_monitor`].
    DiskMeasured {
        is_low: bool,
        wanted: disk_monitor::Wanted,
    },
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
