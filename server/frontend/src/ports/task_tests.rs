//! A connection's task: connect requests, last output and four-letter words.

use super::super::words::{WordHandler, no_words};
use super::*;
use crate::ClientPort;
use crate::connection::Lease;
use crate::replica::WATCHES_AT_ONCE;
use crate::testing::{new_frontend, open_connection};
use crate::{FrontendConfig, Serving};
use futures::FutureExt as _;
use std::net::{Ipv4Addr, SocketAddr};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream};
use tokio::sync::Semaphore;
use tokio::time::sleep;
use zk_protocol::client::OpCode;
use zk_protocol::client::connect::ConnectRequest;
use zk_protocol::ids::{SessionId, Zxid};
use zk_protocol::jute::Record as _;
use zk_protocol::txn::Resumption;

/// Sends the connect request of a client that has seen `last_zxid_seen`.
async fn request_session(
    frontend: &Arc<Frontend>,
    last_zxid_seen: Zxid,
) -> (Arc<Connection>, DuplexStream) {
    let request = ConnectRequest {
        protocol_version: 0,
        last_zxid_seen,
        timeout_ms: 30_000,
        session: SessionId(0),
        passwd: Vec::new(),
        read_only: None,
    };
    let packet = request.to_vec();
    let (mut client, stream) = tokio::io::duplex(1000);
    client.write_u32(packet.len() as u32).await.unwrap();
    client.write_all(&packet).await.unwrap();
    let connection = frontend.accept(([127, 0, 0, 1], 1).into(), ClientPort::Plain).unwrap();
    let guard = ConnectionGuard::new(Arc::clone(frontend), no_words(), Arc::clone(&connection));
    tokio::spawn(Task::new(guard, stream).run());
    (connection, client)
}

#[tokio::test(start_paused = true)]
async fn a_connect_request_waits_for_the_clients_last_zxid_and_for_the_next_leader() {
    let frontend = new_frontend(FrontendConfig::default());
    frontend.start_serving(Serving::Follower);
    let (connection, _client) = request_session(&frontend, Zxid(1)).await;
    let phase = || connection.lock().phase;
    sleep(CONNECT_WAIT / 4).await;
    assert_eq!(phase(), Phase::New, "the member is behind");
    frontend.replica.write().set_last_processed(Zxid(1));
    frontend.replica.publish_applied(&frontend.replica.read());
    frontend.stop_serving();
    sleep(CONNECT_WAIT / 4).await;
    assert_eq!(phase(), Phase::New, "the member has no leader");
    frontend.start_serving(Serving::Follower);
    sleep(2 * CONNECT_RETRY_DELAY).await;
    assert_eq!(phase(), Phase::Opening);
    assert_eq!(frontend.connections.drain_touched(), []);
}

#[tokio::test(start_paused = true)]
async fn a_session_that_is_being_opened_is_opened_under_the_next_leader() {
    let frontend = new_frontend(FrontendConfig::default());
    frontend.start_serving(Serving::Follower);
    let (connection, _client) = request_session(&frontend, Zxid::ZERO).await;
    let session = || connection.lock().session.id;
    // The time in which the request was with the old leader does not count.
    sleep(2 * CONNECT_WAIT).await;
    let first = session();
    frontend.stop_serving();
    sleep(CONNECT_WAIT / 2).await;
    frontend.start_serving(Serving::Follower);
    sleep(2 * CONNECT_RETRY_DELAY).await;
    assert!(
        frontend.connections.has_session(session()) && !frontend.connections.has_session(first)
    );
    frontend.complete_revalidation(connection.id, first, Resumption::Unmarked);
    assert_eq!(connection.lock().phase, Phase::Opening);
    frontend.complete_revalidation(connection.id, session(), Resumption::Unmarked);
    assert_eq!(connection.lock().phase, Phase::Open);
}

/// Its request could otherwise take the session from the client's next connection.
#[tokio::test(start_paused = true)]
async fn a_connect_request_stops_waiting_when_its_client_disconnects() {
    let frontend = new_frontend(FrontendConfig::default());
    let (connection, client) = request_session(&frontend, Zxid::ZERO).await;
    sleep(CONNECT_WAIT / 4).await;
    drop(client);
    sleep(CONNECT_WAIT / 4).await;
    assert_eq!(connection.lock().close_reason(), Some(CloseReason::ClientGone));
}

#[tokio::test(start_paused = true)]
async fn a_connect_request_with_requests_behind_it_waits_but_is_not_repeated() {
    let frontend = new_frontend(FrontendConfig::default());
    let (connection, mut client) = request_session(&frontend, Zxid::ZERO).await;
    client.write_all(b"a request").await.unwrap();
    sleep(CONNECT_WAIT / 4).await;
    frontend.start_serving(Serving::Follower);
    sleep(CONNECT_WAIT / 4).await;
    assert_eq!(connection.lock().phase, Phase::Opening);
    frontend.stop_serving();
    frontend.start_serving(Serving::Follower);
    sleep(CONNECT_WAIT / 4).await;
    assert_eq!(connection.lock().close_reason(), Some(CloseReason::NotServing));
}

#[tokio::test(start_paused = true)]
async fn a_connect_request_is_refused_after_its_wait() {
    let frontend = new_frontend(FrontendConfig::default());
    for reason in [CloseReason::NotServing, CloseReason::ZxidAhead] {
        let started = Instant::now();
        let (connection, mut client) = request_session(&frontend, Zxid(1)).await;
        assert_eq!(client.read(&mut [0]).await.unwrap(), 0);
        assert!((CONNECT_WAIT..2 * CONNECT_WAIT).contains(&started.elapsed()));
        assert_eq!(connection.lock().close_reason(), Some(reason));
        frontend.start_serving(Serving::Follower);
    }
}

#[tokio::test]
async fn a_closed_connection_sends_its_last_output_although_its_idle_timer_has_expired() {
    let frontend = new_frontend(FrontendConfig::default());
    let peer = SocketAddr::from((Ipv4Addr::LOCALHOST, 1));
    let connection = frontend.accept(peer, ClientPort::Plain).unwrap();
    {
        let mut state = connection.lock();
        state.output.buffer.raw(b"the last reply");
        state.close(CloseReason::SessionClosed);
    }
    // Accepts less than the reply at once.
    let (mut client, stream) = tokio::io::duplex(4);
    let mut task = Task::new(ConnectionGuard::new(frontend, no_words(), connection), stream);
    let mut timer = Box::pin(tokio::time::sleep(Duration::ZERO));
    timer.as_mut().await;
    let mut reply = [0; 14];
    let end = poll_fn(|cx| task.poll(cx, timer.as_mut()));
    let (end, _) = tokio::join!(end, async {
        tokio::time::timeout(LINGER, client.read_exact(&mut reply)).await
    });
    assert!(matches!(end, End::Graceful));
    assert_eq!(&reply, b"the last reply");
}

/// A task without a lease, which has read a ping, and its client.
async fn pinged_without_lease(frontend: &Arc<Frontend>) -> (Task<DuplexStream>, DuplexStream) {
    frontend.start_serving(Serving::Follower);
    let connection = open_connection(frontend, SessionId(1));
    {
        let mut state = connection.lock();
        state.session.timeout_ms = 600_000;
        state.session.lease = Lease::Until { end: connection.accepted_at, is_requested: false };
    }
    let (mut client, stream) = tokio::io::duplex(1_000);
    client.write_all(PING.as_flattened()).await.unwrap();
    let guard = ConnectionGuard::new(Arc::clone(frontend), no_words(), connection);
    let mut task = Task::new(guard, stream);
    assert_eq!(exchange(&mut task, &mut client), (false, 0));
    (task, client)
}

/// Runs the task once. Returns whether it has ended, and the number of replies to pings.
fn exchange(task: &mut Task<DuplexStream>, client: &mut DuplexStream) -> (bool, usize) {
    let mut timer = Box::pin(sleep(LINGER));
    let end = poll_fn(|cx| task.poll(cx, timer.as_mut())).now_or_never();
    let bytes = client.read(&mut [0; 1_000]).now_or_never().map_or(0, Result::unwrap);
    (end.is_some(), bytes / 20)
}

const PING: [[u8; 4]; 3] =
    [8_i32.to_be_bytes(), (-2_i32).to_be_bytes(), OpCode::PING.0.to_be_bytes()];

#[tokio::test]
async fn a_reply_waits_for_a_lease_that_covers_its_request_but_not_for_that_of_a_later_one() {
    let frontend = new_frontend(FrontendConfig::default());
    let (mut task, mut client) = pinged_without_lease(&frontend).await;
    let (conn, first) = (task.connection.id, task.connection.active_at());
    sleep(Duration::from_millis(5)).await;
    client.write_all(PING.as_flattened()).await.unwrap();
    assert_eq!(exchange(&mut task, &mut client), (false, 0));

    let (second, tick) = (task.connection.active_at(), Duration::from_micros(1));
    for (end, replies) in [(first, 0), (first + tick, 1), (second, 0), (second + tick, 1)] {
        frontend.connections.grant_leases([(conn, end)]);
        assert!(task.connection.take_wake_up(), "it has asked again");
        assert_eq!(exchange(&mut task, &mut client), (false, replies));
    }
}

#[tokio::test]
async fn a_closed_connection_waits_for_a_lease_only_if_it_needs_one_and_may_get_it() {
    for (reason, is_draining, expected) in [
        (CloseReason::SessionClosed, false, (true, 1)),
        (CloseReason::AuthFailed, false, (false, 0)),
        (CloseReason::NotServing, true, (false, 0)),
        (CloseReason::NotServing, false, (true, 0)),
        (CloseReason::SessionExpired, false, (true, 0)),
    ] {
        let frontend = new_frontend(FrontendConfig::default());
        let (mut task, mut client) = pinged_without_lease(&frontend).await;
        if is_draining {
            frontend.stop_accepting();
            frontend.drain(&task.connection);
        }
        task.connection.close(reason);
        assert_eq!(exchange(&mut task, &mut client), expected, "{reason:?}");

        if expected == (false, 0) {
            let end = std::time::Instant::now() + LINGER;
            frontend.connections.grant_leases([(task.connection.id, end)]);
            assert_eq!(exchange(&mut task, &mut client), (true, 1));
        }
    }
}

#[tokio::test]
async fn output_that_waits_for_a_lease_does_not_make_its_client_a_slow_one() {
    let (task, _client) = pinged_without_lease(&new_frontend(FrontendConfig::default())).await;
    assert_eq!(task.connection.lock().stalled_bytes(), 0);
    assert!(!task.is_output_blocked());
}

#[tokio::test(start_paused = true)]
async fn the_connect_response_does_not_wait_with_the_requests_that_were_sent_behind_it() {
    let frontend = new_frontend(FrontendConfig::default());
    frontend.start_serving(Serving::Follower);
    frontend.open_sessions_until(std::time::Instant::now() + Duration::from_secs(600));
    let (connection, mut client) = request_session(&frontend, Zxid::ZERO).await;
    client.write_all(PING.as_flattened()).await.unwrap();
    sleep(CONNECT_WAIT).await;
    frontend.open_session(&connection, &mut connection.lock(), Default::default());
    connection.wake();
    sleep(CONNECT_WAIT).await;

    let response_bytes = client.read_u32().now_or_never().unwrap().unwrap();
    assert_eq!(client.read(&mut [0; 1_000]).await.unwrap(), response_bytes as usize);
}

const SLOW_ANSWER: &str = "more than four bytes";

fn slow_words(permits: &Arc<Semaphore>) -> WordHandler {
    let permits = Arc::clone(permits);
    Arc::new(move |_| {
        let permit = Arc::clone(&permits).acquire_owned();
        Some(WordAnswer::Slow(Box::pin(async { (SLOW_ANSWER.to_owned(), permit.await.ok()) })))
    })
}

#[tokio::test(start_paused = true)]
async fn a_listing_keeps_its_permit_until_it_is_sent() {
    let frontend = new_frontend(FrontendConfig::default());
    let permits = Arc::new(Semaphore::new(2));
    let all = permits.available_permits();
    let connection = frontend.accept(([127, 0, 0, 1], 1).into(), ClientPort::Plain).unwrap();
    let (mut client, stream) = tokio::io::duplex(4);
    client.write_all(b"cons").await.unwrap();
    let task =
        Task::new(ConnectionGuard::new(frontend, slow_words(&permits), connection), stream).run();
    tokio::join!(task, async {
        client.read_u8().await.unwrap();
        assert_eq!(permits.available_permits(), all - 1);
    });
    assert_eq!(permits.available_permits(), all);
}

#[tokio::test]
async fn a_slow_word_waits_for_a_permit_and_is_answered_after_a_half_close() {
    let frontend = new_frontend(FrontendConfig::default());
    let permits = Arc::new(Semaphore::new(0));
    let connection = frontend.accept(([127, 0, 0, 1], 1).into(), ClientPort::Plain).unwrap();
    let (mut client, stream) = tokio::io::duplex(1000);
    client.write_all(b"dirs\n").await.unwrap();
    client.shutdown().await.unwrap();
    let mut task = Box::pin(
        Task::new(ConnectionGuard::new(frontend, slow_words(&permits), connection), stream).run(),
    );
    assert!(task.as_mut().now_or_never().is_none());
    permits.add_permits(1);
    task.await;
    let mut answer = String::new();
    client.read_to_string(&mut answer).await.unwrap();
    assert_eq!(answer, SLOW_ANSWER);
}

#[tokio::test(start_paused = true)]
async fn other_tasks_run_while_the_watches_of_an_ended_connection_are_removed() {
    let frontend = new_frontend(FrontendConfig::default());
    let connection = frontend.accept(([127, 0, 0, 1], 1).into(), ClientPort::Plain).unwrap();
    for number in 0..10 * WATCHES_AT_ONCE {
        frontend.replica.watches().add_data(&format!("/{number}"), connection.id);
    }
    drop(ConnectionGuard::new(Arc::clone(&frontend), no_words(), connection));
    assert_eq!(frontend.replica.watches().len(), 9 * WATCHES_AT_ONCE);

    tokio::task::yield_now().await;
    assert!(!frontend.replica.watches().is_empty());
    sleep(Duration::from_millis(1)).await;
    assert!(frontend.replica.watches().is_empty());
}
