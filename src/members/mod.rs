//! The operator's connections to the members of an ensemble.

pub(crate) mod http;
pub mod tls;
pub mod zookeeper;
