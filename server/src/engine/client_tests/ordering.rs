//! The order of replies, reads and events.

use super::*;
use std::io::{ErrorKind, Read as _};

#[test]
fn reads_and_pings_wait_for_the_writes_before_them() {
    with_server(config(), |server| {
        let mut client = connect(server);
        let paused = server.pause_engine();
        client.write(&create(1, "/w", b"", 0));
        client.write(&read(2, op::GET_DATA, "/w", false));
        client.write(&ping());
        let short = Some(Duration::from_millis(200));
        client.stream.set_read_timeout(short).unwrap();
        let early = client.stream.read(&mut [0]).unwrap_err();
        assert!(matches!(early.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut));
        client.stream.set_read_timeout(Some(PATIENCE)).unwrap();
        drop(paused);
        for expected in [1, 2, xid::PING] {
            let reply = client.next_reply();
            assert_eq!((reply.xid, reply.error), (expected, 0));
        }
    });
}

#[test]
fn a_ping_overtakes_a_slow_write() {
    with_server(config(), |server| {
        let mut client = connect_for(server, 3_000);
        let _paused = server.pause_engine();
        client.write(&create(1, "/w", b"", 0));
        limits::wait_for_outstanding(server, 1);
        std::thread::sleep(Duration::from_millis(600));
        assert_eq!(client.exchange_ok(&ping()).xid, xid::PING);
    });
}

#[test]
fn events_carry_the_zxid_of_their_transaction() {
    with_server(config(), |server| {
        let mut client = connect(server);
        let missing = client.exchange(&read(1, op::EXISTS, "/x", true));
        assert_eq!(missing.error, code::NO_NODE);
        client.exchange_ok(&read(2, op::GET_CHILDREN2, "/", true));
        client.write(&create(3, "/x", b"", 0));
        let events = [client.next_event(), client.next_event()];
        let created = client.next_reply();
        assert_eq!(created.xid, 3);
        let expected = [(1, "/x"), (4, "/")];
        let expected = expected.map(|(kind, path)| (kind, path.to_owned(), created.zxid));
        assert_eq!(events, expected);
    });
}

#[test]
fn set_watches_sends_missed_events_before_its_reply() {
    with_server(config(), |server| {
        let mut client = connect(server);
        client.exchange_ok(&create(1, "/m", b"", 0));
        let changed = client.exchange_ok(&set_data(2, "/m", b"1"));
        let set_watches = |last_zxid: i64| {
            let mut body = Encoder::default();
            body.long(last_zxid).strings(&["/m", "/gone"]);
            body.strings(&["/m"]).strings(&[]);
            request(xid::SET_WATCHES, op::SET_WATCHES, &body.0)
        };
        client.write(&set_watches(changed.zxid - 1));
        assert_eq!(client.next_event(), (3, "/m".to_owned(), -1));
        assert_eq!(client.next_event(), (2, "/gone".to_owned(), -1));
        assert_eq!(client.next_event(), (1, "/m".to_owned(), -1));
        let reply = client.next_reply();
        let expected = (xid::SET_WATCHES, 0, 0);
        assert_eq!((reply.xid, reply.error, reply.body.len()), expected);
        client.write(&set_watches(changed.zxid));
        assert_eq!(client.next_event(), (2, "/gone".to_owned(), -1));
        assert_eq!(client.next_event(), (1, "/m".to_owned(), -1));
        assert_eq!(client.next_reply().xid, xid::SET_WATCHES);
        client.write(&set_data(3, "/m", b"2"));
        assert_eq!(client.next_event().1, "/m");
        assert_eq!(client.next_reply().xid, 3);
    });
}

#[test]
fn sync_returns_its_path_in_order() {
    with_server(config(), |server| {
        let mut client = connect(server);
        client.write(&create(1, "/s", b"", 0));
        client.write(&request(2, op::SYNC, &Encoder::default().string("/s").0));
        client.write(&read(3, op::GET_DATA, "/s", false));
        assert_eq!(client.next_reply().xid, 1);
        let synced = client.next_reply();
        assert_eq!((synced.xid, synced.error), (2, 0));
        assert_eq!(Decoder(&synced.body).string().unwrap(), "/s");
        assert_eq!(client.next_reply().xid, 3);
    });
}
