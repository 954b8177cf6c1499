//! Limits on the resources that a client can use.

use super::*;
use harness::four_letter_word;

#[test]
fn a_client_that_does_not_read_its_events_is_disconnected() {
    let mut config = config();
    config.client.connection_bytes_max = 4 << 20;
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
fn a_watch_beyond_the_memory_of_a_session_or_of_the_server_closes_its_connection() {
    let mut config = config();
    config.client.watch_bytes_max = 3 << 20;
    config.client.session_watch_bytes_max = Some(2 << 20);
    with_server(config, |server| {
        let long_watch =
            |xid| read(xid, op::EXISTS, &format!("/{xid}{}", "x".repeat(900_000)), true);
        let watch = |xids: &[i32]| {
            let mut client = connect(server);
            assert!(
                xids.iter().all(|xid| client.exchange(&long_watch(*xid)).error == code::NO_NODE)
            );
            client
        };
        let assert_refused = |mut client: Client| {
            client.write(&long_watch(9));
            assert_closed(&mut client.stream);
        };
        assert_refused(watch(&[1, 2, 2]));
        wait_until("the memory to be released", PATIENCE, || {
            four_letter_word(server.address, "mntr", PATIENCE)
                .unwrap()
                .contains("zk_watch_memory_bytes\t0")
        })
        .unwrap();
        let mut first = watch(&[1, 2]);
        assert_refused(watch(&[3]));
        first.exchange_ok(&ping());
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

pub(super) fn wait_for_outstanding(server: &Server, count: i64) {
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
fn a_client_whose_large_write_waits_for_its_turn_gets_replies_to_pings() {
    with_server(config(), |server| {
        let [mut first, mut second] = [connect(server), connect_for(server, 3_000)];
        let _paused = server.pause_engine();
        first.write(&create(1, "/first", &[0; 900_000], 0));
        wait_for_outstanding(server, 1);
        second.write(&create(1, "/second", &[0; 900_000], 0));
        assert_eq!(second.next_reply().xid, xid::PING);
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
