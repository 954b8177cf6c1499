//! Edge cases in which the server replies as Java does. Random requests to both servers found them.

use super::*;

#[test]
fn sync_returns_its_path_as_decoded_text() {
    with_server(config(), |server| {
        let mut client = connect(server);
        let mut body = Encoder::default();
        body.buffer(b"/\xf0\x9f\x98\xed\xa0\x80");
        let reply = client.exchange_ok(&request(1, op::SYNC, &body.0));
        assert_eq!(Decoder(&reply.body).string().unwrap(), "/\u{fffd}\u{fffd}");
        let null = request(2, op::SYNC, &Encoder::default().null().0);
        assert_eq!(client.exchange_ok(&null).body, (-1_i32).to_be_bytes());
    });
}

#[test]
fn a_reply_to_a_ping_has_the_xid_of_pings_whatever_the_request_had() {
    with_server(config(), |server| {
        let mut client = connect(server);
        assert_eq!(client.exchange_ok(&request(7, op::PING, &[])).xid, xid::PING);
    });
}

#[test]
fn a_write_with_an_invalid_body_uses_no_zxid_and_is_answered_in_order() {
    with_server(config(), |server| {
        let mut client = connect(server);
        let requests = [
            create(1, "/a", b"", 0),
            request(2, op::SET_DATA, &Encoder::default().string("/a").0),
            create(3, "/b", b"", 0),
        ];
        client.write(&requests.concat());
        let [first, second, third] = std::array::from_fn(|_| client.next_reply());
        assert_eq!((second.xid, second.error), (2, code::MARSHALLING_ERROR));
        assert_eq!(second.zxid, first.zxid);
        assert_eq!(third.zxid, first.zxid + 1);
    });
}

#[test]
fn a_null_list_in_set_watches_stops_restoring_watches() {
    with_server(config(), |server| {
        let mut client = connect(server);
        let mut body = Encoder::default();
        body.long(0).strings(&["/gone"]).null();
        body.strings(&["/ignored"]);
        client.write(&request(xid::SET_WATCHES, op::SET_WATCHES, &body.0));
        assert_eq!(client.next_event(), (2, "/gone".to_owned(), -1));
        assert_eq!(client.next_reply().error, code::MARSHALLING_ERROR);
    });
}

#[test]
fn a_persistent_watch_may_have_a_null_path_and_can_be_removed() {
    with_server(config(), |server| {
        let mut client = connect(server);
        let without_path = |xid, op, kind| request(xid, op, &Encoder::default().null().int(kind).0);
        client.exchange_ok(&without_path(1, op::ADD_WATCH, 1));
        client.exchange_ok(&without_path(2, op::REMOVE_WATCHES, 5));
        let again = client.exchange(&without_path(3, op::REMOVE_WATCHES, 5));
        assert_eq!(again.error, code::NO_WATCHER);
    });
}

#[test]
fn a_multi_read_with_an_invalid_operation_returns_the_results_before_it() {
    with_server(config(), |server| {
        let mut client = connect(server);
        let mut end = Encoder::default();
        end.int(op::ERROR).boolean(true).int(-1);
        let mut body = Encoder::default();
        body.int(op::GET_DATA).boolean(false).int(-1);
        body.string("/none").boolean(false);
        body.int(op::GET_DATA).boolean(false).int(-1);
        body.null().boolean(false);
        body.0.extend(&end.0);
        let reply = client.exchange(&request(1, op::MULTI_READ, &body.0));
        assert_eq!(reply.error, code::MARSHALLING_ERROR);
        let mut expected = Encoder::default();
        expected.int(op::ERROR).boolean(false).int(code::NO_NODE);
        expected.int(code::NO_NODE);
        expected.0.extend(&end.0);
        assert_eq!(reply.body, expected.0);
        // A write among the reads: there is no result before it.
        let mut body = Encoder::default();
        body.int(op::DELETE).boolean(false).int(-1);
        body.string("/none").int(-1);
        body.0.extend(&end.0);
        let reply = client.exchange(&request(2, op::MULTI_READ, &body.0));
        assert_eq!(reply.error, code::MARSHALLING_ERROR);
        assert_eq!(reply.body, end.0);
    });
}
