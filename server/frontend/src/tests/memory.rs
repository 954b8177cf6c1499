//! The limit on the memory of all connections, whatever their clients do.

use crate::apply::EVENTS_PER_LOCK;
use crate::testing::{new_frontend, open_connection};
use crate::{CloseReason, Connection, Frontend, FrontendConfig, Serving, Wait, WaitState};
use std::sync::Arc;
use std::time::{Duration, Instant};
use zk_protocol::client::OpCode;
use zk_protocol::ids::{SessionId, WallMs, Xid, Zxid};
use zk_protocol::txn::{Txn, TxnEntry, TxnHeader};
use zk_tree::{WatchMode, open_unsafe};

const CONNECTION_BYTES_MAX: usize = 1 << 20;
const LONG: usize = 1_000;

fn frontend() -> Arc<Frontend> {
    let mut config = FrontendConfig::default();
    config.client.connection_bytes_max = CONNECTION_BYTES_MAX;
    config.client.max_client_cnxns = 0;
    let frontend = new_frontend(config);
    frontend.start_serving(Serving::Follower);
    frontend
}

/// A client that watches `path` and never reads.
fn watcher(frontend: &Frontend, path: &str) -> Arc<Connection> {
    let connection = open_connection(frontend, SessionId(0));
    let mut watches = frontend.replica.watches();
    watches.add(path, connection.id, WatchMode::Persistent);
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
    let frontend = frontend();
    let long = format!("/{}", "x".repeat(LONG));
    let watchers: Vec<_> = (0..100).map(|_| watcher(&frontend, &long)).collect();
    let bystander = watcher(&frontend, "/short");
    let mut parts = vec![create(&long)];
    parts.extend((0..200).map(|_| set(&long)));
    parts.push(create("/short"));
    frontend.apply(&[multi(parts)]);
    let held = frontend.admission.memory.held_bytes();
    assert!(held <= 2 * CONNECTION_BYTES_MAX, "{held} bytes");
    let slow = watchers
        .iter()
        .filter(|watcher| watcher.lock().close_reason() == Some(CloseReason::SlowReader));
    assert!(slow.count() > 0);
    let bystander = bystander.lock();
    assert_eq!((bystander.close_reason(), bystander.output.packets), (None, 1));
}

#[test]
fn a_long_event_counts_once_until_its_last_recipient_has_read_it() {
    let frontend = frontend();
    let long = format!("/{}", "é".repeat(100_000));
    let watchers: Vec<_> = (0..100).map(|_| watcher(&frontend, &long)).collect();
    frontend.apply(&[multi(vec![create(&long)])]);
    for watcher in &watchers {
        let held = frontend.admission.memory.held_bytes();
        assert!((long.len()..2 * long.len()).contains(&held), "{held} bytes");
        let output: Vec<_> =
            std::iter::from_fn(|| watcher.lock().take_output(Vec::new())).collect();
        assert!(output.concat().ends_with(long.as_bytes()));
    }
    assert_eq!(frontend.admission.memory.held_bytes(), 0);
}

#[test]
fn the_locks_are_released_between_small_transactions_that_fire_many_events() {
    let frontend = frontend();
    let _watchers: Vec<_> = (0..50).map(|_| watcher(&frontend, "/")).collect();
    let piece_length = || {
        let batch = vec![multi(vec![set("/")]); 64];
        let (count, _) = frontend.apply_piece(&batch, &mut Vec::new(), &mut Vec::new());
        count
    };
    assert_eq!(piece_length(), 64);
    let _more: Vec<_> = (0..50).map(|_| watcher(&frontend, "/")).collect();
    assert_eq!(piece_length(), EVENTS_PER_LOCK.div_ceil(100));
}

#[test]
fn a_client_that_reads_a_few_bytes_now_and_then_is_slow() {
    let frontend = frontend();
    let connection = watcher(&frontend, "/a");
    let long_ago = Instant::now() - Duration::from_secs(5);
    connection.lock().output.buffer.raw(&[0; 100_000]);
    let has_moved = |bytes| {
        let mut state = connection.lock();
        state.account.stalled_since = long_ago;
        state.add_progress(bytes);
        state.account.stalled_since > long_ago
    };
    assert!(!has_moved(100));
    assert!(!has_moved(4_800));
    assert!(has_moved(100));
    assert!(!has_moved(100));
}

#[test]
fn a_client_whose_long_request_waits_for_memory_is_not_slow() {
    let frontend = frontend();
    let holder = watcher(&frontend, "/a");
    holder.lock().output.buffer.raw(&[0; CONNECTION_BYTES_MAX]);
    let connection = watcher(&frontend, "/a");
    let mut request = vec![0; 50_000];
    request[..4].copy_from_slice(&100_000_u32.to_be_bytes());
    for _ in 0..2 {
        let mut state = connection.lock();
        let wait = frontend.admission.memory.keep_input(&mut state, &request, 0, None);
        assert_eq!(wait, Some(Wait::Memory));
        assert!(!state.input.is_partial);
    }
}

#[test]
fn a_long_request_waits_for_memory_although_it_arrives_with_the_end_of_another() {
    let frontend = frontend();
    let connection = watcher(&frontend, "/a");
    let mut ping = [50_000, -2, OpCode::PING.0].map(i32::to_be_bytes).concat();
    ping.resize(50_004, 0);
    let serve = |input: &[u8]| frontend.serve(&connection, input, &mut WaitState::default());
    assert_eq!(serve(&ping[..50_000]).wait, None);
    let holder = watcher(&frontend, "/a");
    holder.lock().output.buffer.raw(&[0; CONNECTION_BYTES_MAX]);
    let served = serve(&[&ping, &ping[..100]].concat());
    assert_eq!((served.consumed, served.wait), (ping.len(), Some(Wait::Memory)));
}

#[test]
fn an_invalid_length_holds_no_memory_while_its_connection_ends() {
    let frontend = frontend();
    let connection = watcher(&frontend, "/a");
    frontend.serve(&connection, &i32::MAX.to_be_bytes(), &mut WaitState::default());
    assert!(!connection.summary().is_open);
    assert!(!frontend.admission.memory.is_scarce(&connection.lock()));
}

#[test]
fn of_slow_clients_the_one_that_holds_most_is_disconnected_first() {
    let frontend = frontend();
    let holding = |bytes| {
        let connection = watcher(&frontend, "/a");
        connection.lock().output.buffer.raw(&vec![0; bytes]);
        connection.lock().account.stalled_since = Instant::now() - Duration::from_secs(5);
        connection
    };
    let (less, most) = (holding(100_000), holding(800_000));
    while frontend.admission.memory.closed_connections() == 0 {
        frontend.admission.memory.free(&frontend.connections);
    }
    assert_eq!(most.lock().close_reason(), Some(CloseReason::SlowReader));
    assert_eq!(less.lock().close_reason(), None);
}
