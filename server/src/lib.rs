//! A ZooKeeper server: Apache ZooKeeper 3.9's client protocol, quorum protocol and disk formats.
//!
//! Reading order: `ids` (numeric types), `jute` (encoding), `proto` and `quorum_proto` (records),
//! `auth`; the state machines without I/O, `tree`, `usage`, `txn`, `zab`, `sessions` and the one that grants
//! shutdown permissions; the modules with I/O, `os`, `config`, `metrics`, `audit`, `storage`, `service`,
//! `net` and `admin`; last `node`, which owns and runs everything, and `cli`.

// No I/O, clock or randomness, except in the modules that allow it below.
#![warn(clippy::disallowed_methods, clippy::disallowed_types)]

#[allow(clippy::disallowed_methods, clippy::disallowed_types)]
pub mod admin;
#[allow(clippy::disallowed_methods, clippy::disallowed_types)]
pub mod archive;
mod audit;
pub mod auth;
#[allow(clippy::disallowed_methods, clippy::disallowed_types)]
mod background;
#[allow(clippy::disallowed_methods, clippy::disallowed_types)]
pub mod cli;
#[allow(clippy::disallowed_methods, clippy::disallowed_types)]
pub mod config;
pub mod ensemble;
#[allow(clippy::disallowed_methods, clippy::disallowed_types)]
pub mod history;
pub mod ids;
pub mod jute;
#[allow(clippy::disallowed_methods, clippy::disallowed_types)]
mod metrics;
#[allow(clippy::disallowed_methods, clippy::disallowed_types)]
pub mod net;
#[allow(clippy::disallowed_methods, clippy::disallowed_types)]
pub mod node;
#[allow(clippy::disallowed_methods, clippy::disallowed_types)]
mod os;
pub mod properties;
pub mod proto;
pub mod quorum_proto;
mod retention;
#[allow(clippy::disallowed_methods, clippy::disallowed_types)]
pub mod service;
pub mod sessions;
mod shrink;
pub mod shutdown_permission;
#[allow(clippy::disallowed_methods, clippy::disallowed_types)]
mod stderr;
#[allow(clippy::disallowed_methods, clippy::disallowed_types)]
pub mod storage;
pub mod tree;
pub mod txn;
pub mod usage;
pub mod zab;
