//! The leases under which connections answer their clients.
//!
//! After an answer, a client relies on its session for another timeout. So a member of an ensemble
//! answers only what the leader knows that it may. The engine reports active sessions, and passes each
//! answer of the leader to [`Connections::grant_leases`].
//!
//! Requests never wait for a lease, only their answers do. So a write's commit and its lease are
//! under way together. That closes no connection.

use crate::connection::{CloseReason, ConnState, Connection, Lease};
use crate::connections::Connections;
use crate::consensus::Activity;
use crate::frontend::Frontend;
use std::time::Instant;
use zk_protocol::ids::ConnId;

impl Frontend {
    /// Makes the next output wait for a lease, unless one covers all that the client has sent.
    #[inline]
    pub(crate) fn cover_requests(&self, connection: &Connection, state: &mut ConnState) {
        if let Lease::Until { .. } = state.session.lease {
            let at = connection.active_at();
            state.session.uncovered = (!self.check_lease(connection, state, at)).then_some(at);
        }
    }

    /// Whether the connection may answer the client's activity up to `at`. If not, asks for a lease.
    pub(crate) fn check_lease(
        &self,
        connection: &Connection,
        state: &mut ConnState,
        at: Instant,
    ) -> bool {
        // Nobody relies on a session that they have closed, and it gets no lease.
        if self.has_lease(state, at) || state.close_reason() == Some(CloseReason::SessionClosed) {
            return true;
        }
        if let Lease::Until { end, is_requested: false } = state.session.lease {
            connection.mark_active(at);
            self.request_lease(connection, state, end);
        }
        false
    }

    /// Whether both the session's lease and the member's cover this time.
    #[inline]
    pub(crate) fn has_lease(&self, state: &ConnState, at: Instant) -> bool {
        match state.session.lease {
            Lease::Unlimited => true,
            Lease::Until { end, .. } => at < end.min(self.lease_end.get()),
        }
    }

    /// Lets the leases of all connections end with the member's present one, and reports them again. The next
    /// leader renews the member's lease, although it may not know theirs.
    pub fn end_leases_with_own(&self) {
        for connection in self.connections.all() {
            if let Lease::Until { end, .. } = &mut connection.lock().session.lease {
                *end = self.lease_end.get().min(*end);
                connection.report_again();
            }
        }
    }

    /// Asks the leader for a lease beyond `end`.
    #[cold]
    pub(crate) fn request_lease(
        &self,
        connection: &Connection,
        state: &mut ConnState,
        end: Instant,
    ) {
        state.session.lease = Lease::Until { end, is_requested: true };
        self.consensus.request_lease(Activity::of(connection, state));
    }
}

impl ConnState {
    /// Whether a closed connection's last output is worth waiting for a lease. Otherwise the leader grants
    /// none, and the client should move at once.
    pub(crate) fn expects_lease(&self) -> bool {
        match self.close_reason() {
            Some(CloseReason::NotServing) => self.session.is_draining,
            Some(CloseReason::SessionExpired | CloseReason::SessionMoved) => false,
            _ => true,
        }
    }
}

impl Connections {
    /// Lets each of these connections answer the requests that it reads before the given time.
    /// Wakes the connections that have asked for a lease. A lease is never shortened.
    pub fn grant_leases(&self, leases: impl IntoIterator<Item = (ConnId, Instant)>) {
        for (conn, granted_end) in leases {
            let Some(connection) = self.get(conn) else {
                continue;
            };
            let mut state = connection.lock();
            if let Lease::Until { end, is_requested } = state.session.lease {
                state.session.lease =
                    Lease::Until { end: end.max(granted_end), is_requested: false };
                drop(state);
                // If the lease is too short for its output, the connection asks again.
                if is_requested {
                    connection.wake();
                }
            }
        }
    }

    /// Puts the connection's session into the next regular report, because it has got no lease.
    pub fn report_again(&self, conn: ConnId) {
        if let Some(connection) = self.get(conn) {
            connection.report_again();
        }
    }

    /// Makes the connection ask for a new lease before it answers input that it reads later.
    pub fn end_lease(&self, conn: ConnId) {
        if let Some(connection) = self.get(conn)
            && let Lease::Until { end, .. } = &mut connection.lock().session.lease
        {
            *end = Instant::now().min(*end);
        }
    }
}

#[cfg(test)]
#[path = "lease_tests.rs"]
mod tests;
