//! Deterministic simulation tests of the consensus: `zab::Zab` as the server runs it, on a
//! simulated network, disks and clocks. A seed determines the whole run.
//!
//! The package compiles the server's own sources of the consensus, and those that distinguish a
//! torn log from a damaged one. It needs nothing else of the server, so it builds within seconds,
//! with optimisations and debug assertions.
//!
//! `SIMULATION_SEEDS=N` runs N seeds, and `SIMULATION_FIRST=N` starts at seed N.
//! `SIMULATION_SEED=N` replays one seed and prints its trace.

#![cfg(test)]

#[path = "../../src/ids.rs"]
pub mod ids;
// Only the server reads the values for metrics.
#[allow(dead_code)]
#[path = "../../src/zab/mod.rs"]
pub mod zab;

// Only the server reads and writes whole files.
#[allow(dead_code)]
#[path = "../../src/storage/log/format.rs"]
mod format;
#[path = "../../src/storage/log/tail.rs"]
mod tail;

mod checker;
mod counters;
mod disk;
mod engine;
mod ensemble;
mod faults;
mod log_bytes;
mod member;
mod network;
mod network_events;
mod protocol_checks;
mod queue;
mod random;
mod reconfiguration;
mod scenarios;
mod seeds;
mod simulation;
mod spec;
