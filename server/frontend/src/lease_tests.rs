use super::*;
use crate::testing::{new_frontend, open_connection};
use crate::{FrontendConfig, WaitState};
use std::time::Duration;
use zk_protocol::client::OpCode;
use zk_protocol::ids::SessionId;

#[test]
fn an_answered_packet_is_reported_although_the_member_has_closed_its_connections() {
    let frontend = new_frontend(FrontendConfig::default());
    open_connection(&frontend, SessionId(1)).mark_active(Instant::now());
    frontend.stop_serving();
    let reported = frontend.connections.drain_touched();
    assert_eq!(Vec::from_iter(reported.iter().map(|activity| activity.session)), [SessionId(1)]);
}

#[test]
fn a_sessions_lease_holds_only_within_that_of_its_member_under_the_same_leader() {
    let (frontend, late) =
        (new_frontend(FrontendConfig::default()), Instant::now() + Duration::from_secs(600));
    let ping = [8, -2, OpCode::PING.0].map(i32::to_be_bytes);
    for (has_new_leader, is_renewed, is_covered) in
        [(false, false, false), (false, true, true), (true, true, false)]
    {
        let connection = open_connection(&frontend, SessionId(1));
        connection.lock().session.lease = Lease::Until { end: late, is_requested: false };
        frontend.answer_until(Instant::now());
        if has_new_leader {
            frontend.end_leases_with_own();
        }
        if is_renewed {
            frontend.answer_until(late);
        }

        connection.mark_active(Instant::now() + Duration::from_secs(1));
        frontend.serve(&connection, ping.as_flattened(), &mut WaitState::default());
        assert_eq!(connection.lock().session.uncovered.is_none(), is_covered);
    }
}

#[test]
fn without_a_lease_a_write_is_submitted_at_once_and_no_ping_is_answered_in_advance() {
    let frontend = new_frontend(FrontendConfig::default());
    let mut write = Vec::new();
    write.extend([700_022, 1, OpCode::SET_DATA.0, 2].map(i32::to_be_bytes).as_flattened());
    write.extend([&b"/a"[..], &700_000_i32.to_be_bytes(), &vec![0; 700_000], &[0; 4]].concat());
    let lease = Lease::Until { end: Instant::now(), is_requested: false };
    let [first, second] = [1, 2].map(|id| open_connection(&frontend, SessionId(id)));
    (first.lock().session.lease, second.lock().session.lease) = (lease, lease);
    assert_eq!(frontend.serve(&first, &write, &mut WaitState::default()).consumed, write.len());

    let mut waiting = WaitState::default();
    for _ in 0..2 {
        let served = frontend.serve(&second, &write, &mut waiting);
        assert_eq!(served.wait, Some(crate::Wait::Semaphore));
        waiting.next.ping_due = Some(Instant::now());
    }
    assert_eq!(second.lock().output.unsent_bytes(), 0);
}
