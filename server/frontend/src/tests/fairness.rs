//! One client's requests must not delay others: work that holds the database's lock is limited, and
//! the rest is done without the lock and still in order.

use crate::admission::ReadBudget;
use crate::connection::{Barrier, Namespace, Queued, Share};
use crate::serve::LOGINS_AT_ONCE;
use crate::testing::{self, frontend_with, new_frontend, open_connection};
use crate::{Connection, Frontend, FrontendConfig, Served, Wait, WaitState};
use std::sync::Arc;
use std::task::{Context, Waker};
use std::time::{Duration, Instant};
use zk_protocol::client::OpCode;
use zk_protocol::client::multi::MultiHeader;
use zk_protocol::ids::{SessionId, WallMs, Xid, Zxid};
use zk_protocol::jute::{Reader, Record, Writer};
use zk_protocol::txn::{Txn, TxnEntry, TxnHeader};
use zk_tree::{Database, Watches, open_unsafe};

const SESSION: SessionId = SessionId(7);
/// More than one budget allows.
const CHILDREN: i64 = ReadBudget::NODES as i64 + 1;

fn create(zxid: i64, path: &str) -> TxnEntry<'static> {
    let header = TxnHeader {
        client_id: SESSION,
        cxid: Xid(1),
        zxid: Zxid(zxid),
        time: WallMs(1),
        op: OpCode::CREATE,
    };
    let txn = Txn::Create {
        path: path.to_owned().into(),
        data: None,
        acl: open_unsafe().into(),
        ephemeral: false,
        parent_cversion: -1,
    };
    let digest = None;
    TxnEntry { header, txn, digest }
}

/// A frontend with a node `/p` of many children, and a client. The last zxid is [`CHILDREN`] + 1.
fn frontend() -> (Arc<Frontend>, Arc<Connection>) {
    let mut database = Database::new();
    let children = (0..CHILDREN).map(|n| format!("/p/{n}"));
    for (path, zxid) in std::iter::once("/p".to_owned()).chain(children).zip(1..) {
        database.apply(&create(zxid, &path), &mut Vec::new(), &mut Watches::new());
    }
    let (frontend, _) = frontend_with(FrontendConfig::default(), database);
    let connection = open_connection(&frontend, SESSION);
    // The transactions of the tests have its session, and answer no request.
    connection.lock().queue.barrier = Barrier::Sync;
    (frontend, connection)
}

fn watched_read(path: &str) -> Vec<u8> {
    let mut body = Writer::new();
    body.string(path);
    body.boolean(true);
    body.into_vec()
}

fn request(xid: i32, op: OpCode, body: &[u8]) -> Vec<u8> {
    let mut request = Writer::new();
    request.int(xid);
    request.int(op.0);
    request.raw(body);
    let mut frame = Writer::new();
    frame.buffer(request.as_slice());
    frame.into_vec()
}

fn serve(frontend: &Frontend, connection: &Arc<Connection>, input: &[u8]) -> Served {
    frontend.serve(connection, input, &mut WaitState::default())
}

/// Returns whether the permit that the connection has requested is granted.
fn poll_permit(waiting: &mut WaitState) -> bool {
    waiting.poll_permits(&mut Context::from_waker(Waker::noop()))
}

/// Queues a read whose node was small when the read arrived.
fn enqueue_read(connection: &Connection, xid: i32, op: OpCode, path: &str) {
    connection.lock().queue.push(Queued::Read {
        xid: Xid(xid),
        op,
        body: watched_read(path).into(),
        at: Instant::now(),
        cost: 1,
    });
}

/// All packets, including long reads: xid, zxid and the first int after the header.
fn packets(connection: &Connection) -> Vec<(i32, i64, i32)> {
    let mut bytes = Vec::new();
    loop {
        let mut state = connection.lock();
        match state.take_output(Vec::new()) {
            Some(output) => bytes.extend(output),
            None if state.output.pending_replies.is_empty() => break,
            None => {
                drop(state);
                std::thread::yield_now();
            }
        }
    }
    let mut all = Reader::new(&bytes);
    let mut packets = Vec::new();
    while !all.is_empty() {
        let mut packet = Reader::new(all.buffer().unwrap());
        let (xid, zxid) = (packet.int().unwrap(), packet.long().unwrap());
        assert_eq!(packet.int(), Ok(0), "the reply to {xid} has an error");
        packets.push((xid, zxid, packet.int().unwrap_or(-1)));
    }
    packets
}

#[test]
fn a_long_list_shows_the_state_at_its_request_and_its_watch_fires_after_it() {
    let (frontend, connection) = frontend();
    let list = request(1, OpCode::GET_CHILDREN, &watched_read("/p"));
    let served = serve(&frontend, &connection, &list);
    assert_eq!(served.consumed, list.len());
    assert_eq!(connection.lock().output.pending_replies.len(), 1);
    // The long read holds no lock that a write needs.
    let last = CHILDREN + 1;
    frontend.apply(&[create(last + 1, "/p/new")]);
    let children = i32::try_from(CHILDREN).unwrap();
    let child_changed = 4;
    let expected = [(1, last, children), (-1, last + 1, child_changed)];
    assert_eq!(packets(&connection), expected);
}

#[test]
fn a_few_ephemeral_nodes_with_very_long_paths_are_a_long_read() {
    let (frontend, connection) = frontend();
    let parent = format!("/{}", "p".repeat(100_000));
    let last = CHILDREN + 1;
    frontend.apply(&[create(last + 1, &parent)]);
    for number in 1..=15 {
        let mut entry = create(last + 1 + number, &format!("{parent}/{number}"));
        if let Txn::Create { ephemeral, .. } = &mut entry.txn {
            *ephemeral = true;
        }
        frontend.apply(&[entry]);
    }
    let mut prefix = Writer::new();
    prefix.string("/");
    let list = request(1, OpCode::GET_EPHEMERALS, prefix.as_slice());
    assert_eq!(serve(&frontend, &connection, &list).consumed, list.len());
    assert_eq!(connection.lock().output.pending_replies.len(), 1);
    assert_eq!(packets(&connection), [(1, last + 16, 15)]);
}

#[test]
fn a_long_read_that_is_queued_before_a_write_does_not_see_it() {
    let (frontend, connection) = frontend();
    enqueue_read(&connection, 1, OpCode::GET_ALL_CHILDREN_NUMBER, "/p");
    enqueue_read(&connection, 2, OpCode::GET_CHILDREN, "/p");
    let last = CHILDREN + 1;
    frontend.apply(&[create(last + 1, "/p/new")]);
    let children = i32::try_from(CHILDREN).unwrap();
    let packets = packets(&connection);
    assert_eq!(packets[..2], [(1, last, children), (2, last, children)]);
}

#[test]
fn a_write_waits_for_expensive_reads_before_it_but_not_for_cheap_ones() {
    let (xid, op, body) = testing::create(1, "/a");
    let write = request(xid, op, &body);
    let multi_read = |path| {
        let mut body = Writer::new();
        let (op, done, err) = (OpCode::GET_CHILDREN, false, -1);
        MultiHeader { op, done, err }.write(&mut body);
        body.raw(&watched_read(path));
        MultiHeader::END.write(&mut body);
        body.into_vec()
    };
    for (op, body, is_expensive) in [
        (OpCode::GET_CHILDREN, watched_read("/p"), true),
        (OpCode::GET_CHILDREN, watched_read("/"), false),
        (OpCode::GET_DATA, watched_read("/large"), true),
        (OpCode::GET_DATA, watched_read("/p"), false),
        (OpCode::MULTI_READ, multi_read("/p"), true),
        (OpCode::MULTI_READ, multi_read("/"), false),
    ] {
        let (frontend, connection) = frontend();
        let mut large = create(CHILDREN + 2, "/large");
        if let Txn::Create { data, .. } = &mut large.txn {
            *data = Some(vec![0; 1 << 20].into());
        }
        frontend.apply(&[large]);
        connection.lock().queue.barrier = Barrier::Passed;
        let ping = request(-2, OpCode::PING, &[]);
        let input = [&write[..], &request(2, op, &body), &ping, &write].concat();
        let rest = &input[serve(&frontend, &connection, &input).consumed..];
        assert_eq!(rest, if is_expensive { &write[..] } else { &[] }, "{op:?}");

        frontend.apply(&[create(CHILDREN + 3, "/a")]);
        // The ping is answered once a long reply was sent.
        let replies = [(); 2].map(|()| {
            serve(&frontend, &connection, &[]);
            packets(&connection)
        });
        assert_eq!(replies.concat().len(), 3);
        assert_eq!(serve(&frontend, &connection, rest).consumed, rest.len());
    }
}

#[test]
fn many_short_lists_before_a_write_start_no_threads() {
    let (frontend, connection) = frontend();
    for _ in 0..ReadBudget::NODES {
        enqueue_read(&connection, 1, OpCode::GET_CHILDREN, "/");
    }
    frontend.apply(&[create(CHILDREN + 2, "/p/new")]);
    assert!(connection.lock().output.pending_replies.is_empty());
    assert_eq!(packets(&connection).len(), ReadBudget::NODES);
}

#[test]
fn a_burst_of_logins_takes_several_turns() {
    let (frontend, connection) = frontend();
    let mut body = Writer::new();
    body.int(0);
    body.string("digest");
    body.string("alice:secret");
    let login = request(-4, OpCode::AUTH, body.as_slice());
    let served = serve(&frontend, &connection, &login.repeat(100));
    assert_eq!(served.consumed, LOGINS_AT_ONCE * login.len());
    assert!(connection.take_wake_up());
}

#[test]
fn a_client_gets_no_newer_zxid_until_all_its_watches_are_restored() {
    let (frontend, connection) = frontend();
    for (path_bytes, zxid) in [(128 << 10, 1), (10, CHILDREN + 1)] {
        let mut body = Writer::new();
        body.long(1);
        body.count(0);
        body.strings(&[format!("/{}", "x".repeat(path_bytes))]);
        body.count(0);
        let input = request(2, OpCode::SET_WATCHES, body.as_slice());
        serve(&frontend, &connection, &input);
        assert_eq!(packets(&connection), [(2, zxid, -1)]);
    }
}

#[test]
fn a_long_reply_before_a_write_closes_its_connection_if_the_memory_limit_is_exceeded() {
    let (frontend, connection) = frontend();
    let other = frontend.accept(connection.peer, crate::ClientPort::Plain).unwrap();
    other.lock().queue.pretend_to_hold(frontend.config.client.connection_bytes_max + 1);
    enqueue_read(&connection, 1, OpCode::GET_CHILDREN, "/p");
    frontend.apply(&[create(CHILDREN + 2, "/p/new")]);
    assert!(connection.lock().close_reason().is_some());
    assert_eq!(packets(&connection), []);
}

#[test]
fn few_long_reads_run_at_a_time_and_a_waiting_one_has_no_effect() {
    let (frontend, connection) = frontend();
    let list = request(1, OpCode::GET_CHILDREN, &watched_read("/p"));
    let long_reads = &frontend.admission.long_reads;
    // Other reads take all permits.
    let others = std::iter::repeat_with(|| ReadBudget::new(long_reads, None));
    let mut others: Vec<_> = others
        .map_while(|mut other| other.try_spend(CHILDREN as usize, None).is_ok().then_some(other))
        .collect();
    assert_eq!(others.len(), 4);
    let waiting = &mut WaitState::default();
    let served = frontend.serve(&connection, &list, waiting);
    assert_eq!(served, Served { consumed: 0, wait: Some(Wait::Semaphore) });
    assert!(frontend.replica.watches().is_empty());
    assert!(packets(&connection).is_empty());
    assert!(!poll_permit(waiting));
    others.pop();
    assert!(poll_permit(waiting));
    assert_eq!(frontend.serve(&connection, &list, waiting).consumed, list.len());
    assert_eq!(packets(&connection).len(), 1);
}

#[test]
fn a_burst_of_reads_and_the_watches_of_a_reconnected_client_take_several_turns() {
    let (frontend, connection) = frontend();
    let one = request(1, OpCode::GET_ALL_CHILDREN_NUMBER, &watched_read("/"));
    let burst = one.repeat(ReadBudget::NODES + 1);
    let served = serve(&frontend, &connection, &burst);
    assert_eq!((served.consumed, served.wait), (burst.len() - one.len(), Some(Wait::NextTurn)));
    packets(&connection);

    let paths: Vec<String> = (0..2_500).map(|n| format!("/none/{n}")).collect();
    let mut body = Writer::new();
    body.long(0);
    body.count(0);
    body.strings(&paths);
    body.count(0);
    let mut input = request(2, OpCode::SET_WATCHES, body.as_slice());
    input.extend(one);
    let mut set = Vec::new();
    while !input.is_empty() {
        let served = serve(&frontend, &connection, &input);
        input.drain(..served.consumed);
        set.push(frontend.replica.watches().len());
    }
    assert_eq!(set[..3], [1_000, 2_000, 2_500]);
    let replies: Vec<i32> = packets(&connection).iter().map(|packet| packet.0).collect();
    assert_eq!(replies, [2, 1]);
}

#[test]
fn a_large_subtree_is_counted_after_the_transaction_that_sets_its_quota() {
    let (frontend, _connection) = frontend();
    let stats = "/zookeeper/quota/p/zookeeper_stats";
    let nodes = ["/zookeeper/quota/p", stats];
    let entries = nodes.into_iter().zip(CHILDREN + 2..);
    let entries: Vec<_> = entries.map(|(path, zxid)| create(zxid, path)).collect();
    frontend.apply(&entries);
    let expected = format!("count={},bytes=0", CHILDREN + 1);
    let deadline = Instant::now() + Duration::from_secs(30);
    loop {
        let db = frontend.replica.read();
        let counts = db.tree.get(stats).and_then(|node| node.data());
        if counts == Some(expected.as_bytes()) {
            return;
        }
        assert!(Instant::now() < deadline, "{counts:?}");
        drop(db);
        std::thread::yield_now();
    }
}

#[test]
fn large_writes_are_limited_to_a_megabyte_and_small_ones_of_other_clients_pass() {
    let (frontend, submitted) = frontend_with(FrontendConfig::default(), Database::new());
    let [hostile, other, third] = [(); 3].map(|()| open_connection(&frontend, SessionId(0)));
    let multi = |bytes| request(1, OpCode::MULTI, &vec![0; bytes]);
    let (large, medium, small) = (multi(1_000_000), multi(100_000), multi(60_000));

    let served = serve(&frontend, &hostile, &[&large[..], &large].concat());
    // The first write is outstanding.
    assert_eq!((served.consumed, served.wait), (large.len(), Some(Wait::Backlog)));
    let waiting = &mut WaitState::default();
    let served = frontend.serve(&other, &medium, waiting);
    assert_eq!((served.consumed, served.wait), (0, Some(Wait::Semaphore)));
    assert!(!poll_permit(waiting));
    assert_eq!(serve(&frontend, &other, &small).consumed, small.len());

    frontend.remove_connection(&hostile);
    assert!(!poll_permit(waiting), "the write outlasts its connection");
    submitted.0.lock().clear();
    assert!(poll_permit(waiting));
    for _ in 0..2 {
        assert_eq!(frontend.serve(&other, &medium, waiting).consumed, medium.len());
    }
    assert_eq!(serve(&frontend, &third, &large).wait, Some(Wait::Semaphore));
}

#[test]
fn writes_wait_while_closed_connections_have_too_many_outstanding() {
    let mut config = FrontendConfig::default();
    config.client.connection_bytes_max = 1 << 20;
    let (frontend, pending) = frontend_with(config, Database::new());
    let send_and_close = |input: &[u8]| {
        let connection = open_connection(&frontend, SessionId(0));
        let served = serve(&frontend, &connection, input);
        frontend.remove_connection(&connection);
        (served.consumed, served.wait == Some(Wait::Pause))
    };
    let write = request(1, OpCode::MULTI, &vec![0; 60_000]);
    for _ in 0..5 {
        assert_eq!(send_and_close(&write), (write.len(), false));
    }
    let submitted = pending.0.lock().len();
    assert_eq!(send_and_close(&write), (0, true));
    let read = request(1, OpCode::EXISTS, &watched_read("/"));
    assert_eq!(send_and_close(&read), (read.len(), false));
    assert_eq!(pending.0.lock().len(), submitted);

    let last = pending.0.lock().pop().unwrap();
    assert_eq!(last.request.op, OpCode::SYNC);
    drop(last);
    assert_eq!(send_and_close(&write), (write.len(), false));
}

#[test]
fn a_ping_does_not_wait_for_the_limits_on_outstanding_writes() {
    let mut config = FrontendConfig::default();
    config.client.global_outstanding_limit = 1;
    let large = config.connection_outstanding_bytes;
    let frontend = new_frontend(config);
    // The first write fills its connection's queue, and the second one exceeds the member's limit.
    for bytes in [large, 100] {
        let connection = open_connection(&frontend, SessionId(bytes as i64));
        let input = [request(1, OpCode::MULTI, &vec![0; bytes]), request(-2, OpCode::PING, &[])];
        assert_eq!(serve(&frontend, &connection, &input.concat()).wait, None, "{bytes} bytes");
    }
}

#[test]
fn each_outstanding_write_counts_with_the_identities_of_its_connection() {
    let mut config = FrontendConfig::default();
    config.client.connection_bytes_max = 1 << 20;
    let bytes_max = config.connection_outstanding_bytes;
    let frontend = new_frontend(config);
    let connection = open_connection(&frontend, SessionId(0));
    connection.lock().identities.bytes = bytes_max / 32;
    let write = request(1, OpCode::MULTI, &[0; 100]);
    let served = serve(&frontend, &connection, &write.repeat(100));
    assert_eq!(served.consumed, 32 * write.len());
    let held_bytes = frontend.admission.memory.held_bytes();
    assert!(held_bytes >= bytes_max);
    // A later login does not change what earlier requests hold.
    connection.lock().identities.bytes *= 2;
    assert_eq!(frontend.admission.memory.held_bytes(), held_bytes);
    frontend.remove_connection(&connection);
    assert!(
        frontend
            .admission
            .orphaned_writes
            .exceeds(frontend.admission.memory.connection_bytes_max(), &connection.lock())
    );
}

#[test]
fn requests_that_hold_the_memory_that_they_wait_for_do_not_block_it_forever() {
    let mut config = FrontendConfig::default();
    config.client.connection_bytes_max = 1 << 20;
    let frontend = new_frontend(config);
    let connect = || open_connection(&frontend, SessionId(0));
    let long_read = request(1, OpCode::GET_ACL, &watched_read("/"));
    let (slow, small) = (connect(), connect());
    slow.lock().output.buffer.raw(&[0; 1 << 20]);
    assert_eq!(serve(&frontend, &small, &long_read).wait, Some(Wait::Memory));
    let hostile: Vec<_> = (0..14).map(|_| connect()).collect();
    for connection in &hostile {
        let input = long_read.repeat(60_000 / long_read.len());
        assert_eq!(serve(&frontend, connection, &input).wait, Some(Wait::Memory));
    }
    frontend.remove_connection(&slow);
    assert_eq!(serve(&frontend, &small, &long_read).wait, Some(Wait::Memory));

    let deadline = Instant::now() + Duration::from_secs(30);
    while frontend.admission.memory.closed_connections() == 0 {
        assert!(Instant::now() < deadline, "no connection is closed");
        frontend.admission.memory.free(&frontend.connections);
    }
    assert_eq!(frontend.admission.memory.closed_connections(), 6);
    assert_eq!(serve(&frontend, &small, &long_read).consumed, long_read.len());
}

/// Connections of one login.
fn of_namespace<const N: usize>(frontend: &Frontend, name: &str) -> [Arc<Connection>; N] {
    let share = Arc::new(Share::new(Arc::new(Namespace::new(name)), Arc::default()));
    std::array::from_fn(|_| {
        let connection = open_connection(frontend, SessionId(0));
        connection.lock().account.set_share(Some(Arc::clone(&share)));
        connection
    })
}

#[test]
fn a_long_read_is_not_tried_again_before_its_permit_is_granted() {
    let list = request(1, OpCode::GET_CHILDREN, &watched_read("/p"));
    for (is_queued, input) in [(false, &list[..]), (true, &[])] {
        let (frontend, _connection) = frontend();
        let [reader] = of_namespace::<1>(&frontend, "a");
        let mut running = ReadBudget::new(&frontend.admission.long_reads, None);
        assert_eq!(running.try_spend(CHILDREN as usize, reader.lock().share()), Ok(false));
        if is_queued {
            enqueue_read(&reader, 1, OpCode::GET_CHILDREN, "/p");
        }
        let waiting = &mut WaitState::default();
        frontend.serve(&reader, input, waiting);

        // Another try would succeed now.
        drop(running);
        frontend.serve(&reader, input, waiting);
        assert_eq!(packets(&reader), []);

        assert!(poll_permit(waiting));
        frontend.serve(&reader, input, waiting);
        assert_eq!(packets(&reader).len(), 1);
    }
}

#[test]
fn a_namespace_runs_one_long_read_at_a_time() {
    let (frontend, _connection) = frontend();
    let ([a], [b]) = (of_namespace::<1>(&frontend, "a"), of_namespace::<1>(&frontend, "b"));
    let mut running = ReadBudget::new(&frontend.admission.long_reads, None);
    assert_eq!(running.try_spend(CHILDREN as usize, a.lock().share()), Ok(false));
    let list = request(1, OpCode::GET_CHILDREN, &watched_read("/p"));
    assert_eq!(serve(&frontend, &a, &list).wait, Some(Wait::Semaphore));
    assert_eq!(serve(&frontend, &b, &list).consumed, list.len());
}

#[test]
fn outstanding_and_orphaned_writes_delay_only_their_own_namespace() {
    let mut config = FrontendConfig::default();
    config.client.connection_bytes_max = 1 << 20;
    let frontend = new_frontend(config);
    let ([a, a2], [b]) = (of_namespace::<2>(&frontend, "a"), of_namespace::<1>(&frontend, "b"));
    let write = request(1, OpCode::MULTI, &[0; 100]);
    let accepted = |connection: &Arc<Connection>| {
        serve(&frontend, connection, &write.repeat(1000)).consumed / write.len()
    };
    assert_eq!(accepted(&a), 251);
    frontend.remove_connection(&a);
    assert_eq!([accepted(&a2), accepted(&b)], [0, 251]);
}
