//! How sessions open, resume and end.

use super::*;
use harness::{four_letter_word, wire::password};

#[test]
fn the_first_session_gets_a_keyed_password_and_a_timeout_within_bounds() {
    with_server(config(), |server| {
        let client = connect_for(server, 1);
        assert_eq!(client.session.timeout_ms, 400);
        assert_eq!(client.session.id >> 56, 1, "the server's id");
        assert_ne!(client.session.password, password(client.session.id));
        let request = Connect { timeout_ms: i32::MAX, password: Vec::new(), ..Connect::default() };
        let client = Client::connect(server.address, &request).unwrap();
        assert_eq!(client.session.timeout_ms, 40_000);
    });
}

#[test]
fn clients_older_than_read_only_mode_get_a_response_without_its_field() {
    with_server(config(), |server| {
        for (read_only, length) in [(None, 36), (Some(false), 37)] {
            let mut stream = connect_tcp(server.address).unwrap();
            let request = Connect { read_only, ..Connect::default() };
            stream.write_all(&request.frame()).unwrap();
            let response = read_frame(&mut stream).unwrap().unwrap();
            assert_eq!(response.len(), length);
            assert_eq!(response[..4], [0; 4], "the protocol version");
            assert_eq!(response.get(36), read_only.map(|_| &0));
        }
    });
}

#[test]
fn a_session_resumes_with_its_password_and_its_older_connection_is_closed() {
    with_server(config(), |server| {
        let mut first = connect(server);
        let mut second = resume(server, &first.session);
        assert_eq!(second.session.id, first.session.id);
        assert_closed(&mut first.stream);
        second.exchange_ok(&ping());
    });
}

#[test]
fn a_wrong_password_or_an_unknown_session_is_answered_with_zeros_and_closed() {
    with_server(config(), |server| {
        let mut open = connect(server);
        let unknown = 0x0100_0000_0000_0077;
        for (id, password) in [(open.session.id, [1; 16]), (unknown, password(unknown))] {
            let session = Session { id, password: password.to_vec(), timeout_ms: 10_000 };
            let mut refused = resume(server, &session);
            let zeros = Session { id: 0, password: vec![0; 16], timeout_ms: 0 };
            assert_eq!(refused.session, zeros);
            assert_closed(&mut refused.stream);
        }
        // A wrong password does not close the session's own connection.
        open.exchange_ok(&ping());
    });
}

#[test]
fn a_client_that_has_seen_a_later_zxid_is_disconnected_without_a_response() {
    with_server(config(), |server| {
        let mut stream = connect_tcp(server.address).unwrap();
        let request = Connect { last_zxid: i64::MAX, ..Connect::default() };
        stream.write_all(&request.frame()).unwrap();
        assert_closed(&mut stream);
    });
}

#[test]
fn a_member_that_stops_serving_closes_connections_and_opens_no_session() {
    with_server(config(), |server| {
        let mut client = connect(server);
        // Otherwise the engine would start the frontend again.
        let _paused = server.pause_engine();
        server.frontend.stop_serving();
        assert_closed(&mut client.stream);
        let mut stream = connect_tcp(server.address).unwrap();
        stream.write_all(&Connect::default().frame()).unwrap();
        assert_closed(&mut stream);
        assert_eq!(
            four_letter_word(server.address, "srvr", PATIENCE).unwrap(),
            "This ZooKeeper instance is not currently serving requests\n"
        );
    });
}

#[test]
fn closing_a_session_replies_then_closes_the_connection_and_deletes_ephemeral_nodes() {
    with_server(config(), |server| {
        let mut client = connect(server);
        client.exchange_ok(&create(1, "/eph", b"", 1));
        let mut other = connect(server);
        other.exchange_ok(&read(1, op::EXISTS, "/eph", true));
        let reply = client.exchange(&request(2, op::CLOSE_SESSION, &[]));
        assert_eq!((reply.xid, reply.error), (2, 0));
        assert_closed(&mut client.stream);
        assert_eq!(other.next_event().0, 2);
        let refused = resume(server, &client.session);
        assert_eq!(refused.session.id, 0, "the session has ended");
    });
}

#[test]
fn a_silent_session_expires_and_its_connection_is_closed() {
    with_server(config(), |server| {
        let mut owner = connect(server);
        owner.exchange_ok(&create(1, "/quiet", b"", 1));
        let mut watcher = connect(server);
        watcher.exchange_ok(&read(1, op::EXISTS, "/quiet", true));
        // A later report of this activity would renew the long timeout.
        server.frontend.connections.drain_touched();
        // The timeout becomes short only now, so that the session can't expire before the watch.
        let mut silent = resume(server, &owner.session.with_timeout(600));
        assert_eq!(watcher.next_event().0, 2);
        assert_closed(&mut silent.stream);
        assert_eq!(resume(server, &silent.session).session.id, 0);
    });
}
