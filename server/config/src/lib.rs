//! The configuration of one server: zoo.cfg as Java reads it, its dynamic part, `myid` and `-D`
//! options. This crate reads files. It writes none, opens no socket and resolves no host name.
//!
//! | module | content |
//! | --- | --- |
//! | `settings` | keys and values as text, each with its file and line |
//! | `key` | the types of values, and the macro `section!` |
//! | `client`, `quorum`, `storage`, `tls`, … | the sections. A field defines its key's name, type, default, range and documentation |
//! | `dynamic` | the files that list the members |
//! | `apache` | how Apache's server reads odd values |
//! | `ignored` | Apache's keys without effect, and unknown keys |
//! | `server` | [`ServerConfig`]: all sections, and the checks across them. `dormant` warns of settings that Apache's server ignores |
//! | `reload` | what a running server takes from a changed zoo.cfg |
//! | `reference` | generates `docs/reference/zoo-cfg.md` |
//! | `variables` | generates a zoo.cfg from a container's environment, as three images do |
//! | `java_options` | finds system properties in variables and scripts |
//!
//! To add a key, add a field to its section. Source of the keys: `QuorumPeerConfig.java`, and for
//! those that Java reads as system properties, the class named at the section.
//!
//! ```
//! use zk_config::ServerConfig;
//!
//! let read = |key: &str, value: &str| ServerConfig::without_file(&[(key.into(), value.into())]);
//! assert_eq!(read("tickTime", "500")?.tick_time_ms, 500);
//! assert_eq!(
//!     read("tickTime", "fast").unwrap_err().to_string(),
//!     "command line: tickTime: `fast` must be a whole number from 1 to 3600000",
//! );
//! # Ok::<(), zk_config::ConfigError>(())
//! ```

mod admin;
mod apache;
mod archive;
mod audit;
mod auth;
mod client;
mod dynamic;
mod error;
mod ignored;
mod jaas_file;
mod java_options;
mod kerberos;
mod key;
mod limits;
mod memory;
mod peer_auth;
mod quorum;
mod reference;
mod reload;
mod server;
mod settings;
mod storage;
mod tls;
mod variables;

pub use admin::{AdminConfig, MetricsConfig};
pub use archive::ArchiveConfig;
pub use audit::{AuditConfig, JOURNAL_RENEWAL_INTERVAL};
pub use auth::AuthConfig;
pub use client::ClientConfig;
pub use dynamic::DynamicConfig;
pub use error::ConfigError;
pub use ignored::IgnoredKey;
pub use java_options::{check_scripts, inherited_settings};
pub use kerberos::KerberosConfig;
pub use key::KeyInfo;
pub use memory::{Cgroup, cgroup_dirs, cgroup_limit_bytes, usable_bytes};
pub use peer_auth::PeerAuthConfig;
pub use quorum::{AllowedAddress, QuorumConfig};
pub use reference::reference;
pub use reload::Reloaded;
pub use server::{EmptyDisk, IdNeed, ServerConfig, read_config};
pub use settings::ConfigSource;
pub use settings::{is_secret, masked, without_prefix};
pub use storage::{Compression, ContainerConfig, PurgeConfig, StorageConfig};
pub use tls::{ClientAuth, PeerTlsConfig, StoreFile, StoreKind, TlsConfig, TlsFiles};
pub use variables::{
    CONFLUENT_DATA_DIR, Environment, FirstStart, Generated, Image, LOGIN_MODULE, VariableError,
    generate,
};

#[cfg(test)]
mod apache_tests;
#[cfg(test)]
mod tests;
