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
    /// Which ones may be open.
    pub open: OpenConnections,
    /// Whether the ensemble knows every session. It does not know local or read-only ones.
    pub are_sessions_global: bool,
    /// The end of this member's lease. `None` for a standalone server.
    pub lease_end: Option<Instant>,
}

/// The connections that may have an open session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OpenConnections {
    /// There are none.
    None,
    /// All of them wait for the next leader.
    Held,
    /// None of them does.
    Served,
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

fn assert_open_connection(state: &ConnState, database: &Database, expected: ExpectedConnections) {
    let session = state.session.id;
    let is_held = state.session.held_until.is_some();
    let actual = if is_held { OpenConnections::Held } else { OpenConnections::Served };
    assert_eq!(actual, expected.open, "the connection of session {session} is open");

    if !expected.are_sessions_global {
        return;
    }
    let exists = database.sessions().contains_key(&session);
    assert!(exists, "session {session} has ended, but its connection is open");

    match (state.session.lease, expected.lease_end) {
        (Lease::Unlimited, Some(_)) => panic!("session {session} is answered without a lease"),
        (Lease::Until(end), Some(lease_end)) => assert!(
            end <= lease_end.max(Instant::now()),
            "the lease of session {session} outlasts this member's by {:?}",
            end - lease_end
        ),
        _ => {}
    }
}
