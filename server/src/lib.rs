//! Zabra's server, with Apache ZooKeeper 3.9's client protocol, quorum protocol and disk formats.
//!
//! This crate connects the crates `zk-*` beside it. Reading order: [`status`], [`peers`] (connections between
//! members), [`admin`], [`engine`], which owns and runs everything, and [`cli`].

pub mod admin;
pub mod cli;
mod data_needs;
pub mod engine;
mod memory;
pub mod peers;
pub mod status;
