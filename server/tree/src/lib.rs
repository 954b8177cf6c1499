//! The tree.

// No I/O, clock or randomness: see `clippy.toml`.
#![warn(clippy::disallowed_methods, clippy::disallowed_types)]

mod database;
mod limit;
pub mod prepare;
pub mod sessions;
pub mod sparse_tables;

pub use database::*;
pub use limit::Limit;
