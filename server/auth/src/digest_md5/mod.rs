//! The SASL mechanism DIGEST-MD5 (RFC 2831), without security layers (qop `auth`). [`Exchange`]
//! is the server's side, [`Response`] the client's.
//!
//! ```text
//! client                                   server
//!    |  (nothing)                             |
//!    |--------------------------------------->|  Exchange::respond
//!    |            realm, nonce                |
//!    |<---------------------------------------|
//!    |  name, nonce, own nonce, response      |
//!    |--------------------------------------->|  the response proves the password
//!    |            rspauth                     |
//!    |<---------------------------------------|  rspauth proves that the server knows it too
//! ```
//!
//! RFC 6331 declares the mechanism historic. ZooKeeper's clients need it; use it only over TLS. It
//! accepts the same deviations from the RFC as the JDK's server (measured, Java 17).

mod client;
mod directives;
pub mod hash;
mod server;

#[cfg(test)]
mod tests;

pub use client::{ChallengeError, Response};
pub use server::{Exchange, LoginError, Reply};

/// The service and host that ZooKeeper's clients and servers agree on.
/// Source: `ZooKeeperSaslServer.java`, `SecurityUtils.java` of Apache ZooKeeper.
pub const CLIENT_REALM: Realm = Realm { service: "zookeeper", host: "zk-sasl-md5" };

/// The service and host that members agree on. Source: `QuorumAuth.java` of Apache ZooKeeper.
pub const MEMBER_REALM: Realm = Realm { service: "zookeeper-quorum", host: "zk-quorum-sasl-md5" };

/// The service that a client logs in to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Realm {
    /// The protocol's name.
    pub service: &'static str,
    /// The server's name, which is also the realm.
    pub host: &'static str,
}

impl Realm {
    fn digest_uri(self) -> String {
        format!("{}/{}", self.service, self.host)
    }
}
