//! The open connections of a member that opens no more sessions: it has lost its leader, or it stops.
//!
//! After [`Frontend::stop_accepting`], the open connections continue under their leases. The tree must
//! have only committed transactions for as long as they exist.

use crate::connection::{Barrier, CloseReason, Connection, Lease, Phase};
use crate::consensus::WriteRequest;
use crate::frontend::Frontend;
use crate::serve::answer_queued_pings;
use std::collections::HashMap;
use std::sync::Arc;
use zk_protocol::ids::{ConnId, SessionId};

/// The requests that the open connections wait for.
#[derive(Default)]
pub struct Unanswered {
    /// In the order of each connection.
    pub requests: Vec<WriteRequest>,
    /// For each open connection, a number between those of its collected and its later requests.
    last_numbers: HashMap<ConnId, u64>,
}

impl Unanswered {
    /// Whether one of the open connections has submitted this request after the others were collected.
    #[must_use]
    pub fn is_later_request(&self, request: &WriteRequest) -> bool {
        self.last_numbers.get(&request.conn).is_some_and(|last| *last < request.number)
    }
}

impl Frontend {
    /// Opens no more sessions. Connections whose session is not open yet repeat their connect request.
    /// Returns the open connections.
    pub fn stop_accepting(&self) -> Vec<Arc<Connection>> {
        self.clear_serving();
        let mut connections = self.connections.all();
        connections.retain(|connection| {
            let mut registry = self.connections.lock();
            let mut state = connection.lock();
            if state.phase == Phase::Opening {
                state.phase = Phase::New;
                registry.unbind(state.session.id, connection);
                connection.wake();
            }
            state.is_open()
        });
        connections
    }

    /// Keeps the open connections until [`Frontend::continue_connections`]. Returns their number. The last
    /// leader must have logged each resumed session (`TxnEntry::session_resumed`).
    pub fn hold_connections(&self) -> usize {
        let connections = self.stop_accepting();
        for connection in &connections {
            let mut state = connection.lock();
            // The marker may be lost, and the session's former connection be held too.
            if state.queue.barrier == Barrier::Marker {
                state.close(CloseReason::NotServing);
                drop(state);
                connection.wake();
                continue;
            }
            // A resumed connection waits for its `barrier_sync`, which the old leader may never answer. It
            // needs none: the leader has opened it when no former connection's result could follow.
            state.queue.barrier = Barrier::Passed;
            answer_queued_pings(self, connection, &mut state);
            drop(state);
            connection.wake();
        }
        connections.len()
    }

    /// Collects what has to be submitted again, and repeats the requests for leases. Closes the
    /// connections of sessions that are neither in the tree nor local: their upgrade was lost.
    pub fn continue_connections(&self, is_local: impl Fn(SessionId) -> bool) -> Unanswered {
        let mut unanswered = Unanswered::default();
        let db = self.replica.read();
        for connection in self.connections.all() {
            let mut state = connection.lock();
            let session = state.session.id;
            if !state.is_open() {
                continue;
            }
            if !db.sessions().contains_key(&session) && !is_local(session) {
                state.close(CloseReason::NotServing);
                connection.wake();
                continue;
            }
            if let Lease::Until { end, is_requested: true } = state.session.lease {
                self.request_lease(&connection, &mut state, end);
            }
            let conn = connection.id;
            unanswered.last_numbers.insert(conn, state.queue.next_number());
            unanswered.requests.extend(state.queue.submitted().map(|(number, request)| {
                WriteRequest { conn, number, request: request.clone(), permit: None }
            }));
        }
        unanswered
    }

    /// Makes the connection accept no more requests, and closes it once its accepted requests are
    /// answered. Returns whether the connection has ended. Call it again until it returns true.
    pub fn drain(&self, connection: &Connection) -> bool {
        let mut state = connection.lock();
        state.session.is_draining = true;
        if state.is_open() && state.queue.is_empty() {
            state.close(CloseReason::NotServing);
            connection.wake();
        }
        drop(state);
        !self.connections.contains(connection.id)
    }
}
