//! Invalid and incomplete frames.

use super::*;
use std::net::Shutdown;

/// The default of `jute.maxbuffer`.
const MAX_BUFFER: u32 = 0xf_ffff;

#[test]
fn invalid_frames_close_only_their_own_connection() {
    with_server(config(), |server| {
        let mut bystander = connect(server);
        for length in [-1, i32::MIN, 0x10_0000, i32::MAX] {
            let mut stream = connect_tcp(server.address).unwrap();
            stream.write_all(&length.to_be_bytes()).unwrap();
            assert_closed(&mut stream);
            let mut client = connect(server);
            client.write(&length.to_be_bytes());
            assert_closed(&mut client.stream);
        }
        // Frames that are too short for a header.
        for length in 0..8 {
            let mut client = connect(server);
            client.write(&frame(&vec![0; length]));
            assert_closed(&mut client.stream);
        }
        // A connect request that ends early.
        let mut stream = connect_tcp(server.address).unwrap();
        stream.write_all(&frame(&[0; 20])).unwrap();
        assert_closed(&mut stream);
        // Every request type with an empty body, with all ones and with zeros.
        for op in (0..=23).chain(99..=108).chain([-1, -10, 1000, i32::MIN]) {
            for body in [vec![], vec![0xff; 64], vec![0; 64]] {
                let mut client = connect(server);
                client.write(&request(1, op, &body));
                client.write(&ping());
                read_frame(&mut client.stream).unwrap();
            }
        }
        bystander.exchange_ok(&ping());
    });
}

#[test]
fn an_invalid_body_is_a_marshalling_error_and_an_unknown_type_closes_the_connection() {
    with_server(config(), |server| {
        let mut client = connect(server);
        for op in [
            op::EXISTS,
            op::GET_DATA,
            op::GET_CHILDREN2,
            op::GET_ACL,
            op::ADD_WATCH,
            op::SET_WATCHES,
            op::CREATE,
            op::SET_DATA,
            op::DELETE,
        ] {
            let reply = client.exchange(&request(op, op, &[]));
            let expected = (op, code::MARSHALLING_ERROR);
            assert_eq!((reply.xid, reply.error), expected, "type {op}");
        }
        let reply = client.exchange(&request(9, 999, &[]));
        let expected = (9, -1, code::UNIMPLEMENTED);
        assert_eq!((reply.xid, reply.zxid, reply.error), expected);
        assert_closed(&mut client.stream);
    });
}

#[test]
fn requests_may_arrive_byte_by_byte_and_be_as_long_as_jute_maxbuffer() {
    with_server(config(), |server| {
        let mut client = connect(server);
        let create_and_read =
            [create(1, "/slow", b"data", 0), read(2, op::GET_DATA, "/slow", false)];
        for byte in create_and_read.concat() {
            client.write(&[byte]);
        }
        assert_eq!(client.next_reply().xid, 1);
        assert_eq!(client.next_reply().xid, 2);
        let overhead = create(3, "/big", b"", 0).len() - 4;
        let data = vec![7; MAX_BUFFER as usize - overhead];
        client.exchange_ok(&create(3, "/big", &data, 0));
        let reply = client.exchange_ok(&read(4, op::GET_DATA, "/big", false));
        assert_eq!(Decoder(&reply.body).buffer().unwrap(), data);
    });
}

#[test]
fn a_connection_without_a_connect_request_is_closed() {
    let mut config = config();
    config.handshake_timeout = Duration::from_millis(200);
    with_server(config, |server| {
        let mut stream = connect_tcp(server.address).unwrap();
        stream.write_all(&[0, 0]).unwrap();
        assert_closed(&mut stream);
    });
}

fn wait_for_connections(server: &Server, count: usize) {
    let what = format!("the server to hold at most {count} connections");
    wait_until(&what, PATIENCE, || server.frontend.connections.count() <= count).unwrap();
}

#[test]
fn a_request_before_the_connect_request_closes_the_connection() {
    with_server(config(), |server| {
        let mut bystander = connect(server);
        for early in [
            read(1, op::GET_DATA, "/", false),
            create(1, "/early", b"data", 0),
            ping(),
            request(1, op::CLOSE_SESSION, &[]),
            request(xid::SET_WATCHES, op::SET_WATCHES, &[]),
            frame(&[]),
        ] {
            let mut stream = connect_tcp(server.address).unwrap();
            stream.write_all(&early).unwrap();
            assert_closed(&mut stream);
        }
        let reply = bystander.exchange(&read(1, op::EXISTS, "/early", false));
        assert_eq!(reply.error, code::NO_NODE);
    });
}

#[test]
fn requests_sent_with_the_connect_request_are_served_after_it() {
    with_server(config(), |server| {
        let mut stream = connect_tcp(server.address).unwrap();
        let all = [
            Connect::default().frame(),
            create(1, "/along", b"data", 1),
            read(2, op::GET_DATA, "/along", false),
            request(3, op::CLOSE_SESSION, &[]),
        ];
        stream.write_all(&all.concat()).unwrap();
        let response = read_frame(&mut stream).unwrap().unwrap();
        assert_ne!(Decoder(&response[8..]).long().unwrap(), 0, "the session id");
        for xid in 1..=3 {
            let reply = read_frame(&mut stream).unwrap().unwrap();
            assert_eq!(Decoder(&reply).int().unwrap(), xid);
            assert_eq!(Decoder(&reply[12..]).int().unwrap(), 0, "xid {xid}");
        }
        assert_closed(&mut stream);
    });
}

#[test]
fn an_incomplete_request_ends_with_its_session() {
    with_server(config(), |server| {
        let mut incomplete: Vec<Client> = (0..50)
            .map(|_| {
                let mut client = connect_for(server, 600);
                client.write(&[&MAX_BUFFER.to_be_bytes()[..], b"abc"].concat());
                client
            })
            .collect();
        let mut bystander = connect(server);
        for client in &mut incomplete {
            bystander.exchange_ok(&ping());
            assert_closed(&mut client.stream);
        }
        wait_for_connections(server, 1);
    });
}

#[test]
fn a_half_closed_connection_is_closed_and_its_session_can_be_resumed() {
    with_server(config(), |server| {
        let mut client = connect(server);
        client.exchange_ok(&create(1, "/half", b"", 1));
        client.stream.shutdown(Shutdown::Write).unwrap();
        assert_closed(&mut client.stream);
        wait_for_connections(server, 0);
        let mut resumed = resume(server, &client.session);
        assert_eq!(resumed.session.id, client.session.id);
        resumed.exchange_ok(&read(1, op::EXISTS, "/half", false));
        // The server also forgets a connection that is reset within a request.
        let socket = socket2::SockRef::from(&resumed.stream);
        socket.set_linger(Some(Duration::ZERO)).unwrap();
        resumed.write(&MAX_BUFFER.to_be_bytes());
        drop(resumed);
        wait_for_connections(server, 0);
    });
}
