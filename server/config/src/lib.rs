//! The configuration of one server: zoo.cfg as Java reads it, its dynamic part, `myid` and `-D`
//! options.
//!
//! Each key is defined once, as a field of a section (see [`key::section`]): its name, type,
//! default, range and documentation. Other modules use the sections directly. Source of the keys:
//! `QuorumPeerConfig.java`, and for those that Java reads as system properties, the class named at
//! the section.

mod admin;
mod archive;
mod audit;
mod auth;
mod client;
mod credentials;
mod dynamic;
mod error;
mod ignored;
mod key;
mod limits;
mod memory;
mod peer_auth;
mod quorum;
mod reference;
mod server;
mod settings;
mod storage;
mod tls;
mod variables;

pub use admin::{AdminConfig, MetricsConfig};
pub use archive::ArchiveConfig;
pub use audit::{AuditConfig, JOURNAL_RENEWAL_INTERVAL};
pub use auth::AuthConfig;
pub use client::{ClientConfig, ConnectionThrottleConfig};
pub use credentials::read_users;
pub use dynamic::DynamicConfig;
pub use error::ConfigError;
pub use ignored::IgnoredKey;
pub use key::KeyInfo;
pub use memory::usable_bytes;
pub use peer_auth::PeerAuthConfig;
pub use quorum::QuorumConfig;
pub use reference::reference;
pub use server::{IdNeed, ServerConfig, read_config};
pub use settings::{is_secret, without_prefix};
pub use storage::{Compression, ContainerConfig, PurgeConfig, StorageConfig};
pub use tls::{ClientAuth, PeerTlsConfig, StoreFile, StoreKind, TlsConfig, TlsFiles};
pub use variables::{Generated, generate, script_properties, system_properties};

#[cfg(test)]
mod tests;
