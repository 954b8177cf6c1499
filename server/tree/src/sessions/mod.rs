//! Sessions: their ids and passwords, when they expire, and what members report about them.
//!
//! Source: `SessionTrackerImpl.java`.

mod drift;
mod passwords;
mod tracker;

pub use drift::{CLOCK_DRIFT_PERCENT_MAX, at_least_ms, at_most_ms};
pub use passwords::{
    Key, KeyingMode, Password, PasswordSupport, SessionPasswords, apache_password,
};
pub use tracker::{Active, FormerConnection, Report, Reporter, SessionTracker};

use zk_protocol::ephemeral::CONTAINER_OWNER;
use zk_protocol::ids::{ServerId, SessionId};

/// The first session id of a server that starts at `now_ms`: the server's id in the top byte, then
/// 40 bits of time. Source: `SessionTrackerImpl.java` initializeNextSessionId.
#[must_use]
pub fn first_session_id(server: ServerId, now_ms: i64) -> SessionId {
    let time = ((now_ms << 24) as u64 >> 8) as i64;
    let id = time | (server.0 << 56);
    // No session may have the id that marks containers.
    SessionId(if id == CONTAINER_OWNER.0 { id + 1 } else { id })
}

#[cfg(test)]
mod tests;
