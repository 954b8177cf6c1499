//! The server's side of SASL GSSAPI with Kerberos. It never contacts a KDC. Callers provide the
//! time and the content of files.
//!
//! | module | content |
//! | --- | --- |
//! | `exchange` | the messages of one login (RFC 4752 and 4121) |
//! | `acceptor` | verifies a ticket and its authenticator (RFC 4120) |
//! | `replay` | the authenticators that were used |
//! | `transited` | the realms that a ticket may pass through |
//! | `keytab`, `key`, `cipher`, `aes_sha2` | the service's keys, and their ciphers |
//! | `principal`, `rules` | names, and the identities that `auth_to_local` makes of them |
//! | `asn1` | the fields of messages |
//! | `refusal` | why a login fails |

#![warn(clippy::disallowed_methods, clippy::disallowed_types)]

mod acceptor;
mod aes_sha2;
mod asn1;
mod cipher;
mod exchange;
mod key;
mod keytab;
mod principal;
mod refusal;
mod replay;
mod rules;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
#[cfg(test)]
mod tests;
mod transited;

pub use acceptor::{Acceptor, Randomness};
pub use cipher::Cipher;
pub use exchange::{Exchange, Reply, is_initial_token};
pub use keytab::{Keytab, KeytabEntry, KeytabError};
pub use principal::Principal;
pub use refusal::Refusal;
pub use replay::{MemberNames, ReplayCache};
pub use rules::{Naming, Rules};
pub use transited::Capaths;
