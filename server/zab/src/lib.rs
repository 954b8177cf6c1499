//! The consensus.

// No I/O, clock or randomness: see `clippy.toml`.
#![warn(clippy::disallowed_methods, clippy::disallowed_types)]

mod consensus;
pub mod shutdown_permission;
pub mod wire;

pub use consensus::*;
