//! The leases under which connections answer their clients.
//!
//! After an answer, a client relies on its session for another timeout. So a member of an ensemble
//! accepts a request only while the leader knows that it may. The engine reports active sessions,
//! and passes each answer of the leader to [`Connections::grant_leases`]. Requests wait if the
//! session's lease has ended, or the member's own ([`Frontend::answer_until`]). That closes no connection.

use crate::connection::{ConnState, Connection, Lease, Wait};
use crate::connections::Connections;
use crate::consensus::Activity;
use crate::frontend::Frontend;
use std::time::Instant;
use zk_protocol::ids::ConnId;

impl Frontend {
    /// Whether the connection may accept a request that it had read by `read_at`. Asks for a lease
    /// if it had none then.
    ///
    /// A client relies on an answer from when it sent the request, however long that has waited.
    #[inline]
    pub(crate) fn check_lease(
        &self,
        connection: &Connection,
        state: &mut ConnState,
        read_at: Instant,
    ) -> Result<(), Wait> {
        if self.has_lease(state, read_at) {
            return Ok(());
        }

        if let Lease::Until(_) = state.session.lease {
            connection.mark_active(read_at);
            self.request_lease(connection, state);
        }
        Err(Wait::Lease)
    }

    /// Whether both the session's lease and the member's cover this time.
    #[inline]
    pub(crate) fn has_lease(&self, state: &ConnState, at: Instant) -> bool {
        match state.session.lease {
            Lease::Unlimited => true,
            Lease::Until(end) => at < end.min(self.lease_end.get()),
            Lease::Requested | Lease::Revoked => false,
        }
    }

    /// Lets the leases of all connections end with the member's present one, and reports them again. The next
    /// leader renews the member's lease, although it may not know theirs.
    pub fn end_leases_with_own(&self) {
        for connection in self.connections.all() {
            let mut state = connection.lock();
            if state.is_open()
                && let Lease::Until(end) = &mut state.session.lease
            {
                *end = self.lease_end.get().min(*end);
                connection.report_again();
            }
        }
    }

    /// Asks the leader for a lease. The connection's requests wait until it is granted.
    #[cold]
    pub(crate) fn request_lease(&self, connection: &Connection, state: &mut ConnState) {
        state.session.lease = Lease::Requested;
        self.consensus.request_lease(Activity::of(connection, state));
    }
}

impl Connections {
    /// Lets each of these connections accept the requests that it reads before the given time.
    /// Wakes the connections that wait for a lease. A lease is never shortened, and a revoked one
    /// stays revoked.
    pub fn grant_leases(&self, leases: impl IntoIterator<Item = (ConnId, Instant)>) {
        for (conn, end) in leases {
            let Some(connection) = self.get(conn) else {
                continue;
            };
            let mut state = connection.lock();
            match state.session.lease {
                Lease::Unlimited | Lease::Revoked => {}
                Lease::Until(earlier) => state.session.lease = Lease::Until(end.max(earlier)),
                Lease::Requested => {
                    // If the lease is too short for its request, the connection asks again.
                    state.session.lease = Lease::Until(end);
                    drop(state);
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

    /// Makes the connection ask for a new lease before it accepts input that it reads later.
    pub fn end_lease(&self, conn: ConnId) {
        if let Some(connection) = self.get(conn)
            && let Lease::Until(end) = &mut connection.lock().session.lease
        {
            *end = Instant::now().min(*end);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{new_frontend, open_connection};
    use crate::{FrontendConfig, Served, WaitState};
    use std::task::{Context, Waker};
    use std::time::Duration;
    use zk_protocol::client::OpCode;
    use zk_protocol::ids::SessionId;

    #[test]
    fn an_answered_packet_is_reported_although_the_member_has_closed_its_connections() {
        let frontend = new_frontend(FrontendConfig::default());
        open_connection(&frontend, SessionId(1)).mark_active(Instant::now());
        frontend.stop_serving();
        let reported = frontend.connections.drain_touched();
        assert_eq!(
            Vec::from_iter(reported.iter().map(|activity| activity.session)),
            [SessionId(1)]
        );
    }

    #[test]
    fn a_sessions_lease_holds_only_within_that_of_its_member_under_the_same_leader() {
        let (frontend, late) =
            (new_frontend(FrontendConfig::default()), Instant::now() + Duration::from_secs(600));
        let ping = [8, -2, OpCode::PING.0].map(i32::to_be_bytes);
        for (has_new_leader, is_renewed, wait) in [
            (false, false, Some(Wait::Lease)),
            (false, true, None),
            (true, true, Some(Wait::Lease)),
        ] {
            let connection = open_connection(&frontend, SessionId(1));
            connection.lock().session.lease = Lease::Until(late);
            frontend.answer_until(Instant::now());
            if has_new_leader {
                frontend.end_leases_with_own();
            }
            if is_renewed {
                frontend.answer_until(late);
            }
            let served =
                frontend.serve(&connection, ping.as_flattened(), &mut WaitState::default());
            assert_eq!(served.wait, wait);
        }
    }

    #[test]
    fn a_write_that_waits_for_the_pool_keeps_the_lease_that_covered_it() {
        let frontend = new_frontend(FrontendConfig::default());
        let (mut write, read_at) = (Vec::new(), Instant::now());
        write.extend([700_022, 1, OpCode::SET_DATA.0, 2].map(i32::to_be_bytes).as_flattened());
        write.extend([&b"/a"[..], &700_000_i32.to_be_bytes(), &vec![0; 700_000], &[0; 4]].concat());
        let [first, second, third] = [1, 2, 3].map(|id| open_connection(&frontend, SessionId(id)));
        second.lock().session.timeout_ms = 600_000;
        third.lock().session.timeout_ms = 3;
        assert_eq!(frontend.serve(&first, &write, &mut WaitState::default()).wait, None);

        // As with a distant leader, the leases have ended by the time that the write is tried.
        let end = read_at + Duration::from_millis(5);
        std::thread::sleep(Duration::from_millis(10));
        second.lock().session.lease = Lease::Until(end);
        third.lock().session.lease = Lease::Until(end);
        frontend.answer_until(end);
        let mut waiting = WaitState { read_at: Some(read_at), ..WaitState::default() };
        for _ in 0..2 {
            assert_eq!(frontend.serve(&second, &write, &mut waiting).wait, Some(Wait::Semaphore));
            waiting.next.ping_due = Some(read_at);
        }
        assert_eq!(second.lock().output.unsent_bytes(), 0, "a ping's reply needs a lease");

        let mut outdated = WaitState { read_at: Some(read_at), ..WaitState::default() };
        let waits = [(); 2].map(|()| frontend.serve(&third, &write, &mut outdated).wait);
        assert_eq!(waits, [Wait::Semaphore, Wait::Lease].map(Some), "after a third of the timeout");

        drop(first.lock().queue.take_all());
        assert!(waiting.poll_permits(&mut Context::from_waker(Waker::noop())));
        let served = frontend.serve(&second, &write, &mut waiting);
        assert_eq!(served, Served { consumed: write.len(), wait: None });
    }

    #[test]
    fn a_request_waits_for_a_lease_and_asks_again_if_that_has_ended_before_it_was_read() {
        let frontend = new_frontend(FrontendConfig::default());
        let connection = open_connection(&frontend, SessionId(1));
        let ping = [8, -2, OpCode::PING.0].map(i32::to_be_bytes);
        let serve = || frontend.serve(&connection, ping.as_flattened(), &mut WaitState::default());
        let grant =
            |length| frontend.connections.grant_leases([(connection.id, Instant::now() + length)]);
        let waits = Served { consumed: 0, wait: Some(Wait::Lease) };
        connection.lock().session.lease = Lease::Until(Instant::now());
        assert_eq!(serve(), waits);
        grant(Duration::from_secs(600));
        assert!(connection.take_wake_up());
        assert_eq!(serve(), Served { consumed: 12, wait: None });
        frontend.connections.end_lease(connection.id);
        assert_eq!(serve(), waits);
        grant(Duration::ZERO);
        assert_eq!(serve(), waits);
        assert!(matches!(connection.lock().session.lease, Lease::Requested));
        assert!(connection.lock().is_open());
    }
}
