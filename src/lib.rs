//! The ZooKeeper operator: `observe` the cluster, `plan` one step, `apply` it, report `status`.
//!
//! The first two groups of modules are in reading order: each uses only those above it. They are pure,
//! except that `certificates` generates keys.
//! The third group does the I/O.

// Forbids I/O, clocks and randomness, except in the modules that allow them below.
#![warn(clippy::disallowed_methods, clippy::disallowed_types)]

pub mod crd;
mod error_text;
pub mod reasons;
pub mod spec;

#[allow(clippy::disallowed_methods, clippy::disallowed_types)]
pub mod certificates;
pub mod objects;
pub mod plan;
pub mod status;

#[allow(clippy::disallowed_methods, clippy::disallowed_types)]
pub mod apply;
#[allow(clippy::disallowed_methods, clippy::disallowed_types)]
pub mod controller;
#[allow(clippy::disallowed_methods, clippy::disallowed_types)]
pub mod health;
#[allow(clippy::disallowed_methods, clippy::disallowed_types)]
pub mod lease;
#[allow(clippy::disallowed_methods, clippy::disallowed_types)]
pub mod members;
pub mod metrics;
#[allow(clippy::disallowed_methods, clippy::disallowed_types)]
pub mod observe;
pub mod other_operators;
#[allow(clippy::disallowed_methods, clippy::disallowed_types)]
pub mod platform;
