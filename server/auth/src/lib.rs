//! Authentication of clients and members. This crate does no I/O: callers provide messages, nonces
//! and the text of files. Kerberos (GSSAPI), the other SASL mechanism of Java's server, is in
//! `zk-kerberos`.
//!
//! | module | content |
//! | --- | --- |
//! | [`users`], [`jaas`] | names and passwords; the configuration files of Java's login modules |
//! | [`digest_md5`] | the SASL mechanism, for both sides |
//! | [`password_hash`] | the scheme `digest` |
//! | [`person`] | the person who uses a login |
//! | [`serial`] | certificates that are valid only with one password |
//! | [`x509`] | the names in certificates, as Java writes them |
//!
//! ```
//! use zk_auth::digest_md5::{CLIENT_REALM, Exchange, Reply, Response};
//! use zk_auth::{Credentials, Users};
//!
//! let users = Users::parse(b"alice=secret");
//! let mut server = Exchange::new(CLIENT_REALM, "the server's nonce".into());
//! let Reply::Challenge(challenge) = server.respond(&users, b"")? else { panic!() };
//!
//! let alice = Credentials { name: "alice".into(), password: "secret".into() };
//! let client = Response::new(CLIENT_REALM, &alice, "the client's nonce", &challenge)?;
//! let reply = server.respond(&users, &client.message)?;
//! assert!(matches!(reply, Reply::Authenticated { user, .. } if user == "alice"));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

// No I/O, clock or randomness: see `clippy.toml`.
#![warn(clippy::disallowed_methods, clippy::disallowed_types)]

pub mod digest_md5;
pub mod jaas;
pub mod member_proof;
pub mod password_hash;
pub mod person;
pub mod serial;
pub mod users;
pub mod x509;

pub use users::{Credentials, Users};
