//! Zabra's operator: `observe` the cluster, `plan` one step, `apply` it, report `status`.
//!
//! The groups of modules are in reading order: each uses only its own group and those above it.

// Forbids I/O, clocks and randomness, except in the modules that allow them below.
#![warn(clippy::disallowed_methods, clippy::disallowed_types)]

// The resources and their meaning.
pub use zabra_api as crd;
use zabra_api::reasons;
mod error_text;
mod hex;
mod sealing;
pub mod spec;

// Decisions. They are pure, except that `certificates` generates keys.
#[allow(clippy::disallowed_methods, clippy::disallowed_types)]
pub mod certificates;
pub mod objects;
pub mod plan;
mod pravega;
mod status;

// Reads and writes.
#[allow(clippy::disallowed_methods, clippy::disallowed_types)]
mod apply;
#[allow(clippy::disallowed_methods, clippy::disallowed_types)]
pub mod members;
#[allow(clippy::disallowed_methods, clippy::disallowed_types)]
pub mod observe;

// The running program.
pub mod clients;
#[allow(clippy::disallowed_methods, clippy::disallowed_types)]
pub mod controller;
#[allow(clippy::disallowed_methods, clippy::disallowed_types)]
pub mod health;
#[allow(clippy::disallowed_methods, clippy::disallowed_types)]
pub mod lease;
pub mod metrics;
mod other_operators;
#[allow(clippy::disallowed_methods, clippy::disallowed_types)]
pub mod platform;
