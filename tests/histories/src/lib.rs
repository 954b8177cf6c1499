//! Runs real ensembles under faults and checks what their clients saw, as Jepsen does.
//!
//! Reading order: an [`ensemble`] runs each member in its own [`network`] namespace, the
//! [`workload`]'s clients record a [`history`] of their operations while the [`nemesis`] injects
//! faults, and the [`checks`] look for violations in that history. `docs/use/clients.md` lists
//! the guarantees that are checked.

pub mod checks;
pub mod codec;
pub mod days;
pub mod ensemble;
pub mod environment;
pub mod history;
pub mod nemesis;
pub mod network;
pub mod reconfigurer;
pub mod workload;
