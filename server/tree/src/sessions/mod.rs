//! Sessions: their ids and passwords.
//!
//! Source: `SessionTrackerImpl.java`.

mod passwords;

pub use passwords::{
    Key, KeyingMode, Password, PasswordSupport, SessionPasswords, apache_password,
};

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
mod tests {
    use super::*;

    #[test]
    fn a_server_id_is_the_top_byte_of_its_session_ids() {
        let first = first_session_id(ServerId(3), 1_700_000_000_123);
        assert_eq!(first.0 >> 56, 3);
        assert_eq!(first.0 & 0xffff, 0);
        let later = first_session_id(ServerId(3), 1_700_000_000_124);
        assert_eq!(later.0 - first.0, 1 << 16);
        assert_eq!(first_session_id(ServerId(-128), 0).0, CONTAINER_OWNER.0 + 1);
    }
}
