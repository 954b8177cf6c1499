//! TLS for connections of clients and members.
//!
//! [`store`] reads keys and certificates from PEM, PKCS#12 and JKS files, [`material`] reloads them,
//! and [`trust`] verifies certificates. [`TlsServer`] performs handshakes with clients, [`PeerTls`]
//! with other members. It uses rustls with ring, not OpenSSL, so
//! only TLS 1.2 and 1.3 with secure cipher suites are supported.

mod certificate;
mod client;
mod error;
mod material;
mod peers;
mod refusal;
mod server;
pub mod store;
mod suites;
mod trust;

#[cfg(test)]
mod tests;

pub use client::TlsClient;
pub use error::{HandshakeError, TlsError};
pub use material::CertificateReport;
pub use peers::PeerTls;
pub use server::TlsServer;
pub use server::begins_with_handshake;
