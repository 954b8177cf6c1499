//! Authentication and authorisation: a real server, configured by its `zoo.cfg` alone, and raw
//! clients.
//!
//! With `SECURITY_JAVA_CLASSPATH` the same tests run against Apache ZooKeeper's server, to check that
//! they expect what Java does. They leave out what only ours supports.

// A test fails where it unwraps an error.
#![allow(clippy::unwrap_used)]

mod access;
mod admin;
mod audit;
mod certificates;
#[path = "../digest_md5/mod.rs"]
mod digest_md5;
mod sasl;
mod schemes;
mod server;
mod tls;
mod tls_client;
