//! The order of replies, reads and events.

use super::*;
use std::io::{ErrorKind, Read as _};

/// The data in a reply to getData.
fn data(reply: &Reply) -> Vec<u8> {
    Decoder(&reply.body).buffer().unwrap().to_vec()
}

#[test]
fn replies_come_in_the_order_of_requests_and_reads_see_the_writes_before_them() {
    with_server(config(), |server| {
        let mut client = connect(server);
        client.exchange_ok(&create(1, "/n", b"0", 0));
        let mut bytes = Vec::new();
        for round in 0..500 {
            let xid = 10 + round * 3;
            bytes.extend(set_data(xid, "/n", round.to_string().as_bytes()));
            bytes.extend(read(xid + 1, op::GET_DATA, "/n", false));
            bytes.extend(read(xid + 2, op::EXISTS, "/none", false));
        }
        client.write(&bytes);
        let mut last_zxid = 0;
        for round in 0..500 {
            let xid = 10 + round * 3;
            let set = client.next_reply();
            assert_eq!((set.xid, set.error), (xid, 0));
            let get = client.next_reply();
            assert_eq!((get.xid, get.error), (xid + 1, 0));
            let own_write = round.to_string();
            assert_eq!(data(&get), own_write.as_bytes(), "and no later write");
            let exists = client.next_reply();
            assert_eq!((exists.xid, exists.error), (xid + 2, code::NO_NODE));
            assert!(exists.body.is_empty());
            assert!(set.zxid > last_zxid && get.zxid >= set.zxid && exists.zxid >= get.zxid);
            last_zxid = set.zxid;
        }
    });
}

#[test]
fn reads_and_pings_wait_for_the_writes_before_them() {
    with_server(config(), |server| {
        let mut client = connect(server);
        let paused = server.pause_writes();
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
fn an_event_comes_before_any_read_that_sees_its_change() {
    with_server(config(), |server| {
        let mut watcher = connect(server);
        let mut writer = connect(server);
        writer.exchange_ok(&create(1, "/e", b"0", 0));
        for round in 1..200 {
            let get = |xid, watch| read(round * 100 + xid, op::GET_DATA, "/e", watch);
            let before = data(&watcher.exchange_ok(&get(0, true)));
            writer.write(&set_data(round, "/e", round.to_string().as_bytes()));
            let mut has_event = false;
            for xid in 1.. {
                let mut reply = watcher.exchange(&get(xid, false));
                if reply.xid == xid::EVENT {
                    has_event = true;
                    reply = watcher.next_reply();
                }
                if data(&reply) != before {
                    assert!(has_event, "round {round}: a read saw the change first");
                    break;
                }
            }
            assert_eq!(writer.next_reply().error, 0);
        }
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
