//! Authentication of clients and members, without I/O: callers provide messages, nonces
//! and the text of files.
//!
//! [`jaas`] parses the configuration files of Java's login modules, [`digest_md5`] is the SASL
//! mechanism, [`password_hash`] the scheme `digest`, and [`x509`] the names of certificates.
//! Kerberos (GSSAPI), the other mechanism of Java's server, is not supported.

// No I/O, clock or randomness: see `clippy.toml`.
#![warn(clippy::disallowed_methods, clippy::disallowed_types)]

pub mod digest_md5;
pub mod jaas;
pub mod password_hash;
pub mod users;
pub mod x509;

pub use users::{Credentials, Users};
