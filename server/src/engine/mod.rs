//! Runs a server: takes events in order, steps the consensus, and carries out its outputs in order.
//! One thread owns the engine. Other threads and the sockets' tasks send it events.
//!
//! ```text
//!  client connections ──Submit──┐              ┌──> log thread ──Persisted──┐
//!  peer connections ──PeerEvent─┼─> engine ────┼──> peers' queues           │
//!  log thread ──────────────────┘   (Zab)      └──> Frontend::apply         │
//!        ^──────────────────────────────────────────────────────────────────┘
//! ```
//!
//! The engine owns the parts below. Each part has its own state and never calls the engine.
//!
//! | part | state | work that it returns |
//! | --- | --- | --- |
//! | `consensus` | Zab, the connection to the leader | outputs to carry out |
//! | `sessions` | expiry, revalidations, passwords, leases | requests to propose |
//! | [`zk_storage::Disk`] | the log, snapshots, epoch files | durable zxids |
//! | `held_messages` | messages that wait for a file | messages to send, whether a leader must step down |
//! | `shortages` | the disk space and memory of the voters | whether writes are refused |
//! | `dialects` | what the other members can do | which writes and features are allowed |
//! | `membership` | configurations, the connections to other members | a connection to the leader |
//! | `containers` | unused nodes | deletions to propose |
//!
//! These modules connect the parts. Read them in this order:
//!
//! 1. `events` and `run_loop`: the events, and which goes where.
//! 2. `writes` and `syncs`: from the client's request to its reply.
//! 3. `outputs`: passes each output of the consensus to the disk, the peers or the tree.
//! 4. `hold`: the clients' connections during an election.
//! 5. `replace`: truncations, and snapshots that replace the tree.
//! 6. `recovery`: a full or damaged disk.
//! 7. `digests`: a tree that differs from the other members'.
//!
//! `live_settings` and `memory_monitor` are tasks beside the engine, which makes no file calls.

mod clock;
mod consensus;
mod containers;
mod dialects;
mod digests;
mod error;
mod events;
mod held_messages;
mod hold;
#[cfg(test)]
mod learning_tests;
mod live_settings;
mod maintenance;
mod measurements;
mod membership;
mod memory_monitor;
mod outputs;
#[cfg(test)]
mod peer_tests;
mod read_only;
mod recovery;
mod replace;
mod run_loop;
mod sessions;
mod settings;
mod shortages;
mod standalone;
mod start;
mod status;
mod syncs;
#[cfg(test)]
mod tests;
mod writes;

pub use error::EngineError;
use events::EngineEvent;
pub use start::{StopHandle, run};
