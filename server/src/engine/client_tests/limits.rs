//! Limits on the resources that a client can use.

use super::*;
use harness::{REQUEST_HEADER_BYTES, four_letter_word};
use zk_config::ConnectionThrottleConfig;

#[test]
fn a_client_that_does_not_read_its_events_is_disconnected() {
    let mut config = config();
    config.output_bytes_max = 1 << 20;
    with_server(config, |server| {
        let mut watcher = connect(server);
        let mut watch = Encoder::default();
        watch.string("/").int(1);
        watcher.exchange_ok(&request(1, op::ADD_WATCH, &watch.0));
        let mut writer = connect(server);
        let mut bystander = connect(server);
        let name = format!("/{}", "x".repeat(60_000));
        writer.exchange_ok(&create(1, &name, b"", 0));
        assert_eq!(server.frontend.connections.count(), 3);
        let mut xid = 2;
        // The events first fill the buffers of both sockets.
        wait_until("the watcher to be disconnected", PATIENCE, || {
            let burst = (xid..xid + 20).flat_map(|xid| set_data(xid, &name, b""));
            writer.write(&burst.collect::<Vec<_>>());
            for xid in xid..xid + 20 {
                assert_eq!(writer.next_reply().xid, xid);
            }
            xid += 20;
            bystander.exchange_ok(&ping());
            server.frontend.connections.count() == 2
        })
        .unwrap();
    });
}

#[test]
fn the_server_stops_reading_from_a_client_that_does_not_read_replies() {
    with_server(config(), |server| {
        let mut client = connect(server);
        client.exchange_ok(&create(1, "/d", &vec![1; 500_000], 0));
        let xids = 10..2010;
        let mut sender = client.stream.try_clone().unwrap();
        let frames = xids.clone().map(|xid| read(xid, op::GET_DATA, "/d", false));
        let send = std::thread::spawn(move || {
            for frame in frames {
                sender.write_all(&frame).unwrap();
            }
        });
        // The replies would take a gigabyte. The sockets' buffers hold a few megabytes, and the
        // server prepares only one batch more.
        std::thread::sleep(Duration::from_millis(300));
        let served = server.frontend.stats.packets_received();
        assert!(served < 100, "{served} requests were served");
        for xid in xids {
            assert_eq!(client.next_reply().xid, xid);
        }
        send.join().unwrap();
    });
}

/// The limit on the memory of all connections in the next two tests.
const CONNECTION_BYTES_MAX: usize = 8 << 20;

/// Lets 30 clients fill the memory by `fill`, and checks that another client is served.
fn is_served_beside(fill: impl Fn(&mut Client) + Send + 'static) {
    let mut config = config();
    config.client.connection_bytes_max = CONNECTION_BYTES_MAX;
    with_server(config, move |server| {
        let memory = &server.frontend.admission.memory;
        let data = [1; 900_000];
        let mut client = connect(server);
        client.exchange_ok(&create(1, "/d", &data, 0));
        let mut others: Vec<Client> = (0..30).map(|_| connect(server)).collect();
        others.iter_mut().for_each(fill);
        wait_until("the other clients to use the memory", PATIENCE, || {
            memory.held_bytes() >= CONNECTION_BYTES_MAX / 2
        })
        .unwrap();
        for xid in (2..40).step_by(2) {
            client.exchange_ok(&read(xid, op::GET_DATA, "/d", false));
            client.exchange_ok(&set_data(xid + 1, "/d", &data));
            // Each of the two threads may just have written a reply.
            let held = memory.held_bytes();
            assert!(held < CONNECTION_BYTES_MAX + 2_000_000, "{held} bytes");
        }
        assert!(memory.closed_connections() > 0);
        drop((client, others));
        wait_until("the memory to be released", PATIENCE, || memory.held_bytes() == 0).unwrap();
    });
}

#[test]
fn unread_replies_share_one_limit_and_other_clients_are_served() {
    is_served_beside(|client| {
        let burst = (1..=10).flat_map(|xid| read(xid, op::GET_DATA, "/d", false));
        client.write(&burst.collect::<Vec<_>>());
    });
}

#[test]
fn incomplete_requests_share_one_limit_and_other_clients_are_served() {
    is_served_beside(|client| {
        client.write(&1_000_000_u32.to_be_bytes());
        client.write(&[0; 100_000]);
    });
}

#[test]
fn watches_beyond_the_memory_limit_are_refused_and_the_connection_stays_open() {
    const MIB: usize = 1 << 20;
    let mut config = config();
    config.client.watch_bytes_max = 3 * MIB;
    config.client.session_watch_bytes_max = Some(2 * MIB);
    let limits = config.client.watches();
    with_server(config, move |server| {
        // Returns how many of ten watches on missing paths of nearly a megabyte are accepted.
        let watch = |client: &mut Client| {
            let session = client.session.id;
            let exists = |xid| {
                let path = format!("/{session}-{xid}-{}", "x".repeat(900_000));
                client.exchange(&read(xid, op::EXISTS, &path, true)).error
            };
            let accepted = (1..=10).map(exists).filter(|error| match *error {
                code::NO_NODE => true,
                code::SYSTEM_ERROR => false,
                other => panic!("{other}"),
            });
            accepted.count()
        };
        let bytes = || {
            let mntr = four_letter_word(server.address, "mntr", PATIENCE).unwrap();
            let line = mntr.lines().find_map(|line| line.strip_prefix("zk_watch_memory_bytes\t"));
            line.unwrap().parse::<usize>().unwrap()
        };
        let mut first = connect(server);
        let mut second = connect(server);
        assert_eq!(watch(&mut first), 2);
        assert!((1..=limits.session_bytes_max).contains(&bytes()));
        assert_eq!(watch(&mut second), 1);
        assert!((1..=limits.bytes_max).contains(&bytes()));
        first.exchange_ok(&ping());
        // A client that restores watches relies on all of them, so that it has to try another server.
        let mut body = Encoder::default();
        body.long(0).strings(&[]);
        body.strings(&[&"x".repeat(900_000)]).strings(&[]);
        let seen = second.exchange(&ping()).zxid;
        connect(server);
        let reply = second.exchange(&request(xid::SET_WATCHES, op::SET_WATCHES, &body.0));
        assert_eq!((reply.error, reply.zxid), (code::SYSTEM_ERROR, seen));
        assert_closed(&mut second.stream);
        drop(first);
        wait_until("the memory to be released", PATIENCE, || bytes() == 0).unwrap();
    });
}

#[test]
fn connections_of_one_address_are_limited() {
    let mut config = config();
    config.client.max_client_cnxns = 3;
    with_server(config, |server| {
        let clients = [connect(server), connect(server), connect(server)];
        assert_closed(&mut connect_tcp(server.address).unwrap());
        drop(clients);
        wait_until("the connections to end", PATIENCE, || server.frontend.connections.count() == 0)
            .unwrap();
        connect(server);
    });
}

#[test]
fn the_total_number_of_connections_is_limited() {
    let mut config = config();
    config.client.max_cnxns = 2;
    with_server(config, |server| {
        let mut clients = [connect(server), connect(server)];
        assert_closed(&mut connect_tcp(server.address).unwrap());
        for client in &mut clients {
            client.exchange_ok(&ping());
        }
    });
}

fn wait_for_outstanding(server: &Server, count: i64) {
    wait_until(&format!("{count} outstanding requests"), PATIENCE, || {
        server.frontend.admission.outstanding_writes() == count
    })
    .unwrap();
}

/// Frames of creates with the xids from 1 to `count`.
fn creates(count: i32, prefix: &str) -> Vec<u8> {
    let frames = (1..=count).flat_map(|xid| create(xid, &format!("/{prefix}-{xid}"), b"", 0));
    frames.collect()
}

#[test]
fn beyond_the_global_outstanding_limit_each_connection_has_one_write_and_reads_continue() {
    let mut config = config();
    config.client.global_outstanding_limit = 10;
    with_server(config, |server| {
        let mut first = connect(server);
        let mut second = connect(server);
        let mut reader = connect(server);
        let paused = server.pause_engine();
        first.write(&creates(100, "first"));
        wait_for_outstanding(server, 11);
        second.write(&creates(3, "second"));
        wait_for_outstanding(server, 12);
        reader.exchange_ok(&read(1, op::GET_DATA, "/", false));
        assert_eq!(server.frontend.admission.outstanding_writes(), 12);
        drop(paused);
        for xid in 1..=100 {
            assert_eq!(first.next_reply().xid, xid);
        }
        for xid in 1..=3 {
            assert_eq!(second.next_reply().xid, xid);
        }
        wait_for_outstanding(server, 0);
    });
}

#[test]
fn the_request_throttle_limits_outstanding_writes_and_keeps_their_order() {
    let mut config = config();
    config.client.request_throttle_max_requests = 2;
    with_server(config, |server| {
        let mut clients: Vec<Client> = (0..6).map(|_| connect(server)).collect();
        let mut reader = connect(server);
        let paused = server.pause_engine();
        for client in &mut clients {
            let prefix = client.session.id.to_string();
            client.write(&creates(20, &prefix));
        }
        wait_for_outstanding(server, 2);
        reader.exchange_ok(&read(1, op::GET_DATA, "/", false));
        assert_eq!(server.frontend.admission.outstanding_writes(), 2);
        drop(paused);
        for client in &mut clients {
            for xid in 1..=20 {
                let reply = client.next_reply();
                assert_eq!((reply.xid, reply.error), (xid, 0));
            }
        }
        wait_for_outstanding(server, 0);
    });
}

#[test]
fn requests_that_waited_too_long_at_the_throttle_are_refused_with_those_behind_them() {
    let mut config = config();
    config.client.request_throttle_max_requests = 1;
    config.client.throttled_op_wait_ms = 200;
    with_server(config, |server| {
        let mut first = connect(server);
        let mut late = connect(server);
        let paused = server.pause_engine();
        let submitted = create(1, "/first", b"", 0);
        first.write(&submitted);
        wait_for_outstanding(server, 1);
        // The server holds the body of a submitted request, and the whole frame of a waiting one.
        let mut held_bytes = submitted.len() - REQUEST_HEADER_BYTES;
        let writes = (1..=3).map(|xid| create(xid, "/late", b"", 0));
        // Sent one by one: the later ones arrive while the first one waits.
        for frame in writes.chain([read(4, op::EXISTS, "/first", false), ping()]) {
            late.write(&frame);
            held_bytes += frame.len();
            wait_until("the server to read the request", PATIENCE, || {
                server.frontend.admission.memory.held_bytes() == held_bytes
            })
            .unwrap();
        }
        // All have arrived, so after this sleep all have exceeded `throttled_op_wait_ms`.
        std::thread::sleep(Duration::from_millis(200));
        drop(paused);
        assert_eq!(first.next_reply().error, 0);
        for xid in 1..=4 {
            let reply = late.next_reply();
            assert_eq!((reply.xid, reply.error), (xid, code::THROTTLED_OP));
        }
        let pong = late.next_reply();
        assert_eq!((pong.xid, pong.error), (xid::PING, 0));
        // The throttle is free again.
        late.exchange_ok(&create(5, "/late", b"", 0));
        wait_for_outstanding(server, 0);
    });
}

#[test]
fn the_connection_throttle_limits_new_and_resumed_sessions() {
    let mut config = config();
    config.client.connection_throttle = ConnectionThrottleConfig {
        tokens_max: 4,
        // No token is added while the test runs.
        fill_time_ms: i32::MAX,
        new_session_weight: 2,
        ..ConnectionThrottleConfig::default()
    };
    with_server(config, |server| {
        let is_refused = |request: &Connect| {
            let mut stream = connect_tcp(server.address).unwrap();
            stream.write_all(&request.frame()).unwrap();
            is_closed(&mut stream).unwrap()
        };
        // A new session takes two tokens, a resumed one takes one.
        let mut first = connect(server);
        let second = resume(server, &first.session);
        assert_closed(&mut first.stream);
        assert!(is_refused(&Connect::default()));
        let mut last = resume(server, &second.session);
        assert!(is_refused(&Connect::resume(&last.session)));
        last.exchange_ok(&ping());
    });
}

#[test]
fn a_write_that_waits_at_the_throttle_until_its_session_expires_is_dropped() {
    let mut config = config();
    config.client.request_throttle_max_requests = 1;
    with_server(config, |server| {
        let mut first = connect(server);
        let mut expiring = connect_for(server, 600);
        let paused = server.pause_engine();
        first.write(&create(1, "/first", b"", 0));
        wait_for_outstanding(server, 1);
        expiring.write(&[create(1, "/expired", b"", 0), ping()].concat());
        assert_closed(&mut expiring.stream);
        drop(paused);
        assert_eq!(first.next_reply().error, 0);
        // Writes of other clients pass the throttle.
        first.exchange_ok(&create(2, "/second", b"", 0));
        let reply = first.exchange(&read(3, op::EXISTS, "/expired", false));
        assert_eq!(reply.error, code::NO_NODE);
    });
}

#[test]
fn large_requests_beyond_their_limit_close_the_connection_and_small_ones_pass() {
    let mut config = config();
    config.client.large_request_threshold_bytes = 10_000;
    config.client.large_request_bytes_max = 50_000;
    with_server(config, |server| {
        let [mut first, mut small, mut third, mut fourth] =
            std::array::from_fn(|_| connect(server));
        let paused = server.pause_engine();
        for xid in 1..=2 {
            first.write(&create(xid, &format!("/l{xid}"), &[1; 20_000], 0));
        }
        wait_for_outstanding(server, 2);
        // One complete request, and the length of another one.
        third.write(&create(1, "/l3", &[1; 20_000], 0));
        assert_closed(&mut third.stream);
        fourth.write(&20_000_u32.to_be_bytes());
        assert_closed(&mut fourth.stream);
        small.write(&create(1, "/small", &[1; 9_000], 0));
        drop(paused);
        assert_eq!(small.next_reply().error, 0);
        for xid in 1..=2 {
            assert_eq!(first.next_reply().xid, xid);
        }
        // Completed requests no longer count.
        first.exchange_ok(&create(3, "/l3", &[1; 40_000], 0));
    });
}

#[test]
fn the_bytes_of_outstanding_requests_are_limited_for_each_connection() {
    let mut config = config();
    config.connection_outstanding_bytes = 2 << 20;
    with_server(config, |server| {
        let mut client = connect(server);
        let paused = server.pause_engine();
        let mut sender = client.stream.try_clone().unwrap();
        let send = std::thread::spawn(move || {
            sender.write_all(&create(1, "/w", b"", 0)).unwrap();
            let path = format!("/{}", "r".repeat(900_000));
            for xid in 2..=40 {
                // The server keeps reads that wait for a write before them.
                let frame = read(xid, op::EXISTS, &path, false);
                sender.write_all(&frame).unwrap();
            }
        });
        let received = || server.frontend.stats.packets_received();
        wait_until("five requests to be read", PATIENCE, || received() >= 5).unwrap();
        std::thread::sleep(Duration::from_millis(100));
        assert_eq!(received(), 5);
        drop(paused);
        for xid in 1..=40 {
            assert_eq!(client.next_reply().xid, xid);
        }
        send.join().unwrap();
    });
}

#[test]
fn large_writes_of_several_clients_take_turns_and_small_writes_pass_them() {
    with_server(config(), |server| {
        let mut clients = [connect(server), connect(server)];
        let mut other = connect(server);
        let paused = server.pause_engine();
        let senders = clients.each_ref().map(|client| {
            let mut stream = client.stream.try_clone().unwrap();
            std::thread::spawn(move || {
                for xid in 1..=3 {
                    // The server refuses the second client's creates: the nodes exist. It replies all
                    // the same.
                    let frame = create(xid, &format!("/l{xid}"), &[0; 900_000], 0);
                    stream.write_all(&frame).unwrap();
                }
            })
        });
        wait_for_outstanding(server, 1);
        other.write(&create(1, "/small", b"", 0));
        wait_for_outstanding(server, 2);
        drop(paused);
        assert_eq!(other.next_reply().error, 0);
        for client in &mut clients {
            for xid in 1..=3 {
                assert_eq!(client.next_reply().xid, xid);
            }
        }
        for sender in senders {
            sender.join().unwrap();
        }
    });
}
