//! The server from outside: its library, its program, and ensembles of its processes.
//!
//! All tests are in one program, because linking takes seconds. A test that needs more than a user's
//! rights and this package is ignored, with the reason. `cargo xtask test` provides what it needs.

// A helper that fails has to fail the test.
#![allow(clippy::unwrap_used)]

mod backup;
mod cli;
mod ensemble;
mod golden_client;
mod java_disk;
mod java_reads_ours;
mod java_swaps_disks;
mod java_tree;
mod keeper_twin;
mod many_sessions;
mod releases;
mod security;
mod tools;
mod tree_properties;
