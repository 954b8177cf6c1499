//! What must hold for the connections whenever the engine has completed a batch of events.

use crate::connection::{ConnState, Lease};
use crate::frontend::Frontend;
use std::time::Instant;
use zk_tree::Database;

/// A check visits no more connections, because it runs very often.
const CHECKED_MAX: usize = 64;

/// What the engine's state implies for the connections.
#[derive(Clone, Copy, Debug)]
pub struct ExpectedConnections {
    /// Whether a connection may have an open session.
    pub allows_open: bool,
    /// Whether the ensemble knows every session. It does not know local or read-only ones.
    pub are_sessions_global: bool,
    /// No connection's lease may last longer, without a third of its timeout. `None` for a standalone server.
    pub lease_end_max: Option<Instant>,
}

impl Frontend {
    /// Checks the connections. Only the engine may call it, and it must hold no lock.
    ///
    /// # Panics
    /// If an invariant is violated.
    pub fn assert_invariants(&self, expected: ExpectedConnections) {
        let database = self.replica.read();
        let registry = self.connections.lock();
        for connection in registry.all().take(CHECKED_MAX) {
            let state = connection.lock();
            if state.is_open() {
                assert_open_connection(&state, &database, expected);
            }
        }
    }
}

/// Asserts that the connection may be open. If sessions are global, also asserts that its session
/// exists, and that its lease is within the expected end.
fn assert_open_connection(state: &ConnState, database: &Database, expected: ExpectedConnections) {
    let session = state.session.id;
    assert!(expected.allows_open, "the connection of session {session} is open");

    if !expected.are_sessions_global {
        return;
    }
    let exists = database.sessions().contains_key(&session);
    assert!(exists, "session {session} has ended, but its connection is open");

    match (state.session.lease, expected.lease_end_max) {
        (Lease::Unlimited, Some(_)) => panic!("session {session} is answered without a lease"),
        (Lease::Until { end, .. }, Some(end_max)) => {
            let end_max = end_max + state.session.timeout() / 3;
            assert!(
                end <= end_max,
                "the lease of session {session} is {:?} too long",
                end - end_max
            );
        }
        _ => {}
    }
}
