//! The limit on the memory of all connections, whatever their clients do.

use super::apply::EVENTS_PER_LOCK;
use super::connection::{Connection, Phase};
use super::{CloseReason, Service, Settings};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};
use zk_protocol::client::OpCode;
use zk_protocol::ids::{SessionId, WallMs, Xid, Zxid};
use zk_protocol::txn::{Txn, TxnEntry, TxnHeader};
use zk_tree::{Database, WatchMode, open_unsafe};

const CONNECTION_BYTES_MAX: usize = 1 << 20;
const LONG: usize = 10_000;

fn service() -> Arc<Service> {
    let mut settings = Settings::default();
    settings.client.connection_bytes_max = CONNECTION_BYTES_MAX;
    settings.output_bytes_max = CONNECTION_BYTES_MAX / 4;
    settings.client.max_client_cnxns = 0;
    let service = Service::new(settings, Database::new(), 0);
    service.start_serving(super::Serving::Follower);
    service
}

/// A client that watches `path` and never reads.
fn watcher(service: &Service, path: &str) -> Arc<Connection> {
    let connection = service.accept(SocketAddr::from((Ipv4Addr::LOCALHOST, 1))).unwrap();
    connection.state.lock().phase = Phase::Open;
    let mut watches = service.watches.lock();
    watches.add(path, connection.id, WatchMode::Persistent).unwrap();
    connection
}

fn create(path: &str) -> (OpCode, Txn<'static>) {
    let txn = Txn::Create {
        path: path.to_owned().into(),
        data: None,
        acl: open_unsafe().into(),
        ephemeral: false,
        parent_cversion: -1,
    };
    (OpCode::CREATE, txn)
}

fn set(path: &str) -> (OpCode, Txn<'static>) {
    let txn = Txn::SetData { path: path.to_owned().into(), data: None, version: 1 };
    (OpCode::SET_DATA, txn)
}

fn multi(txns: Vec<(OpCode, Txn<'static>)>) -> TxnEntry<'static> {
    let header = TxnHeader {
        client_id: SessionId(7),
        cxid: Xid(1),
        zxid: Zxid(1),
        time: WallMs(1),
        op: OpCode::MULTI,
    };
    let (txn, digest) = (Txn::Multi { txns }, None);
    TxnEntry { header, txn, digest }
}

#[test]
fn many_long_events_of_one_transaction_stay_within_the_memory_limit() {
    let service = service();
    let long = format!("/{}", "x".repeat(LONG));
    let watchers: Vec<_> = (0..100).map(|_| watcher(&service, &long)).collect();
    let bystander = watcher(&service, "/short");
    let mut parts = vec![create(&long)];
    parts.extend((0..20).map(|_| set(&long)));
    parts.push(create("/short"));
    service.apply(&[multi(parts)]);
    let held = service.memory.held_bytes();
    assert!(held <= 2 * CONNECTION_BYTES_MAX, "{held} bytes");
    let slow = watchers
        .iter()
        .filter(|watcher| watcher.state.lock().close == Some(CloseReason::SlowReader));
    assert!(slow.count() > 0);
    let bystander = bystander.state.lock();
    assert_eq!((bystander.close, bystander.out_packets), (None, 1));
}

#[test]
fn the_locks_are_released_between_small_transactions_that_fire_many_events() {
    let service = service();
    let _watchers: Vec<_> = (0..50).map(|_| watcher(&service, "/")).collect();
    let piece_length = || {
        let batch = vec![multi(vec![set("/")]); 64];
        let (count, _) = service.apply_piece(&batch, &mut Vec::new(), &mut Vec::new());
        count
    };
    assert_eq!(piece_length(), 64);
    let _more: Vec<_> = (0..50).map(|_| watcher(&service, "/")).collect();
    assert_eq!(piece_length(), EVENTS_PER_LOCK.div_ceil(100));
}

#[test]
fn a_client_that_reads_a_few_bytes_now_and_then_is_slow() {
    let service = service();
    let connection = watcher(&service, "/a");
    let long_ago = Instant::now() - Duration::from_secs(5);
    connection.state.lock().out.raw(&[0; 100_000]);
    let has_moved = |bytes| {
        let mut state = connection.state.lock();
        state.stall_timer_started = long_ago;
        state.note_progress(bytes);
        state.stall_timer_started > long_ago
    };
    assert!(!has_moved(100));
    assert!(!has_moved(4_800));
    assert!(has_moved(100));
    assert!(!has_moved(100));
}

#[test]
fn a_client_whose_long_request_waits_for_memory_is_not_slow() {
    let service = service();
    let holder = watcher(&service, "/a");
    holder.state.lock().out.raw(&[0; CONNECTION_BYTES_MAX]);
    let connection = watcher(&service, "/a");
    let mut request = vec![0; 50_000];
    request[..4].copy_from_slice(&100_000_u32.to_be_bytes());
    for _ in 0..2 {
        let mut state = connection.state.lock();
        assert!(!state.note_remaining_input(&request, false, &service.memory));
        assert!(!state.has_partial_request);
    }
}

#[test]
fn a_long_request_waits_for_memory_although_it_arrives_with_the_end_of_another() {
    let service = service();
    let connection = watcher(&service, "/a");
    let mut ping = [50_000, -2, OpCode::PING.0].map(i32::to_be_bytes).concat();
    ping.resize(50_004, 0);
    assert!(!service.serve(&connection, &ping[..50_000]).lacks_memory);
    let holder = watcher(&service, "/a");
    holder.state.lock().out.raw(&[0; CONNECTION_BYTES_MAX]);
    let served = service.serve(&connection, &[&ping, &ping[..100]].concat());
    assert_eq!((served.consumed, served.lacks_memory), (ping.len(), true));
}

#[test]
fn of_slow_clients_the_one_that_holds_most_is_disconnected_first() {
    let service = service();
    let holding = |bytes| {
        let connection = watcher(&service, "/a");
        connection.state.lock().out.raw(&vec![0; bytes]);
        connection.state.lock().stall_timer_started = Instant::now() - Duration::from_secs(5);
        connection
    };
    let (less, most) = (holding(100_000), holding(800_000));
    while service.memory.closed_connections() == 0 {
        service.free_memory();
    }
    assert_eq!(most.state.lock().close, Some(CloseReason::SlowReader));
    assert_eq!(less.state.lock().close, None);
}
