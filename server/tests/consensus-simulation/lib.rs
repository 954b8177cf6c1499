//! Deterministic simulation tests of the consensus: [`zk_zab::Zab`] as the server runs it, on a
//! simulated network, disks and clocks. A seed determines the whole run.
//!
//! It uses the server's own consensus and leases, and its functions that distinguish a torn log from a damaged
//! one. This package and `zk-zab` are optimised in development builds, and keep their assertions.
//!
//! `SIMULATION_SEEDS=N` runs N seeds, and `SIMULATION_FIRST=N` starts at seed N.
//! `SIMULATION_SEED=N` replays one seed and prints its trace.

#![cfg(test)]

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
mod sessions;
mod simulation;
mod spec;
