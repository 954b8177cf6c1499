//! One client's requests must not delay others: work that holds the database's lock is limited, and
//! the rest is done without the lock and still in order.

use super::connection::{Connection, Phase, Queued};
use super::long_reads::ReadBudget;
use super::serve::{LOGINS_AT_ONCE, ServeOutcome};
use super::test_client;
use super::{Consensus, Service, Settings, WriteRequest};
use parking_lot::Mutex;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use zk_protocol::client::OpCode;
use zk_protocol::client::multi::MultiHeader;
use zk_protocol::ids::{ConnId, SessionId, WallMs, Xid, Zxid};
use zk_protocol::jute::{Reader, Record, Writer};
use zk_protocol::txn::{Txn, TxnEntry, TxnHeader};
use zk_tree::Limit;
use zk_tree::sessions::Password;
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

/// A service with a node `/p` of many children, and a client. The last zxid is [`CHILDREN`] + 1.
fn service() -> (Arc<Service>, Arc<Connection>) {
    let mut database = Database::new();
    let children = (0..CHILDREN).map(|n| format!("/p/{n}"));
    for (path, zxid) in std::iter::once("/p".to_owned()).chain(children).zip(1..) {
        database.apply(&create(zxid, &path), &mut Vec::new(), &mut Watches::new());
    }
    let service = Service::new(Settings::default(), database, 0);
    let peer = SocketAddr::from((Ipv4Addr::LOCALHOST, 1));
    let connection = service.accept(peer).unwrap();
    {
        let mut state = connection.state.lock();
        state.phase = Phase::Open;
        state.session = SESSION;
    }
    service.registry.lock().bind(SESSION, &connection);
    (service, connection)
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

fn serve(service: &Service, connection: &Arc<Connection>, input: &[u8]) -> ServeOutcome {
    service.serve(connection, input)
}

/// Queues a read whose node was small when the read arrived.
fn enqueue_read(connection: &Connection, xid: i32, op: OpCode, path: &str) {
    connection.state.lock().enqueue(Queued::Read {
        xid: Xid(xid),
        op,
        body: watched_read(path).into(),
        at: Instant::now(),
        cost: 1,
    });
}

/// All packets, including long reads: xid, zxid and the first int after the header.
fn packets(connection: &Connection) -> Vec<(i32, i64, i32)> {
    let mut state = connection.state.lock();
    let mut bytes = Vec::new();
    for unfinished in std::mem::take(&mut state.pending_replies) {
        bytes.extend(unfinished.preceding_output.into_vec());
        bytes.extend(unfinished.reply.recv().unwrap());
    }
    bytes.extend(std::mem::take(&mut state.out).into_vec());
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
    let (service, connection) = service();
    let list = request(1, OpCode::GET_CHILDREN, &watched_read("/p"));
    let served = serve(&service, &connection, &list);
    assert_eq!(served.consumed, list.len());
    assert_eq!(connection.state.lock().pending_replies.len(), 1);
    // The long read holds no lock that a write needs.
    let last = CHILDREN + 1;
    service.apply(&[create(last + 1, "/p/new")]);
    let children = i32::try_from(CHILDREN).unwrap();
    let child_changed = 4;
    let expected = [(1, last, children), (-1, last + 1, child_changed)];
    assert_eq!(packets(&connection), expected);
}

#[test]
fn a_few_ephemeral_nodes_with_very_long_paths_are_a_long_read() {
    let (service, connection) = service();
    let parent = format!("/{}", "p".repeat(100_000));
    let last = CHILDREN + 1;
    service.apply(&[create(last + 1, &parent)]);
    for number in 1..=15 {
        let mut entry = create(last + 1 + number, &format!("{parent}/{number}"));
        if let Txn::Create { ephemeral, .. } = &mut entry.txn {
            *ephemeral = true;
        }
        service.apply(&[entry]);
    }
    let mut prefix = Writer::new();
    prefix.string("/");
    let list = request(1, OpCode::GET_EPHEMERALS, prefix.as_slice());
    assert_eq!(serve(&service, &connection, &list).consumed, list.len());
    assert_eq!(connection.state.lock().pending_replies.len(), 1);
    assert_eq!(packets(&connection), [(1, last + 16, 15)]);
}

#[test]
fn a_long_read_that_is_queued_before_a_write_does_not_see_it() {
    let (service, connection) = service();
    enqueue_read(&connection, 1, OpCode::GET_ALL_CHILDREN_NUMBER, "/p");
    enqueue_read(&connection, 2, OpCode::GET_CHILDREN, "/p");
    let last = CHILDREN + 1;
    service.apply(&[create(last + 1, "/p/new")]);
    let children = i32::try_from(CHILDREN).unwrap();
    let packets = packets(&connection);
    assert_eq!(packets[..2], [(1, last, children), (2, last, children)]);
}

#[test]
fn a_write_waits_for_expensive_reads_before_it_but_not_for_cheap_ones() {
    let (xid, op, body) = test_client::create(1, "/a");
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
        let (service, connection) = service();
        let mut large = create(CHILDREN + 2, "/large");
        if let Txn::Create { data, .. } = &mut large.txn {
            *data = Some(vec![0; 1 << 20].into());
        }
        service.apply(&[large]);
        connection.state.lock().has_passed_barrier = true;
        let ping = request(-2, OpCode::PING, &[]);
        let input = [&write[..], &request(2, op, &body), &ping, &write].concat();
        let rest = &input[serve(&service, &connection, &input).consumed..];
        assert_eq!(rest, if is_expensive { &write[..] } else { &[] }, "{op:?}");

        service.apply(&[create(CHILDREN + 3, "/a")]);
        // The ping is answered once a long reply was sent.
        let replies = [(); 2].map(|()| {
            serve(&service, &connection, &[]);
            packets(&connection)
        });
        assert_eq!(replies.concat().len(), 3);
        assert_eq!(serve(&service, &connection, rest).consumed, rest.len());
    }
}

#[test]
fn many_short_lists_before_a_write_start_no_threads() {
    let (service, connection) = service();
    for _ in 0..ReadBudget::NODES {
        enqueue_read(&connection, 1, OpCode::GET_CHILDREN, "/");
    }
    service.apply(&[create(CHILDREN + 2, "/p/new")]);
    assert!(connection.state.lock().pending_replies.is_empty());
    assert_eq!(packets(&connection).len(), ReadBudget::NODES);
}

#[test]
fn a_burst_of_logins_takes_several_turns() {
    let (service, connection) = service();
    let mut body = Writer::new();
    body.int(0);
    body.string("digest");
    body.string("alice:secret");
    let login = request(-4, OpCode::AUTH, body.as_slice());
    let served = serve(&service, &connection, &login.repeat(100));
    assert_eq!(served.consumed, LOGINS_AT_ONCE * login.len());
    assert!(connection.signalled.load(Ordering::Acquire));
}

#[test]
fn a_client_gets_no_newer_zxid_until_all_its_watches_are_restored() {
    let (service, connection) = service();
    for (path_bytes, zxid) in [(128 << 10, 1), (10, CHILDREN + 1)] {
        let mut body = Writer::new();
        body.long(1);
        body.count(0);
        body.strings(&[format!("/{}", "x".repeat(path_bytes))]);
        body.count(0);
        let input = request(2, OpCode::SET_WATCHES, body.as_slice());
        serve(&service, &connection, &input);
        assert_eq!(packets(&connection), [(2, zxid, -1)]);
    }
}

#[test]
fn a_long_reply_before_a_write_closes_its_connection_if_the_memory_limit_is_exceeded() {
    let (service, connection) = service();
    let other = service.accept(connection.peer).unwrap();
    other.state.lock().queued_bytes = service.settings.client.connection_bytes_max + 1;
    enqueue_read(&connection, 1, OpCode::GET_CHILDREN, "/p");
    service.apply(&[create(CHILDREN + 2, "/p/new")]);
    assert_eq!(connection.state.lock().phase, Phase::Closed);
    assert_eq!(packets(&connection), []);
}

#[test]
fn few_long_reads_run_at_a_time_and_a_waiting_one_has_no_effect() {
    let (service, connection) = service();
    let list = request(1, OpCode::GET_CHILDREN, &watched_read("/p"));
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    let mut places = Vec::new();
    loop {
        let served = serve(&service, &connection, &list);
        if served.needs_read_permit {
            assert_eq!((served.consumed, served.held_back), (0, true));
            break;
        }
        // Another read takes its permit.
        packets(&connection);
        places.push(runtime.block_on(service.long_reads.acquire()));
        service.watches.lock().remove_some(connection.id, usize::MAX);
    }
    assert!(service.watches.lock().is_empty());
    assert!(packets(&connection).is_empty());
    connection.state.lock().long_read_permit = places.pop().unwrap();
    assert_eq!(serve(&service, &connection, &list).consumed, list.len());
    assert_eq!(packets(&connection).len(), 1);
}

#[test]
fn a_burst_of_reads_and_the_watches_of_a_reconnected_client_take_several_turns() {
    let (service, connection) = service();
    let one = request(1, OpCode::GET_ALL_CHILDREN_NUMBER, &watched_read("/"));
    let burst = one.repeat(ReadBudget::NODES + 1);
    let served = serve(&service, &connection, &burst);
    assert_eq!((served.consumed, served.held_back), (burst.len() - one.len(), true));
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
        let served = serve(&service, &connection, &input);
        input.drain(..served.consumed);
        set.push(service.watches.lock().len());
    }
    assert_eq!(set[..3], [1_000, 2_000, 2_500]);
    let replies: Vec<i32> = packets(&connection).iter().map(|packet| packet.0).collect();
    assert_eq!(replies, [2, 1]);
}

#[test]
fn a_large_subtree_is_counted_after_the_transaction_that_sets_its_quota() {
    let (service, _connection) = service();
    let stats = "/zookeeper/quota/p/zookeeper_stats";
    let nodes = ["/zookeeper/quota/p", stats];
    let entries = nodes.into_iter().zip(CHILDREN + 2..);
    let entries: Vec<_> = entries.map(|(path, zxid)| create(zxid, path)).collect();
    service.apply(&entries);
    let expected = format!("count={},bytes=0", CHILDREN + 1);
    let deadline = Instant::now() + Duration::from_secs(30);
    loop {
        let db = service.database.read();
        let counts = db.tree.get(stats).and_then(|node| node.data());
        if counts == Some(expected.as_bytes()) {
            return;
        }
        assert!(Instant::now() < deadline, "{counts:?}");
        drop(db);
        std::thread::yield_now();
    }
}

/// Keeps all writes outstanding.
#[derive(Default)]
struct PendingWrites(Mutex<Vec<WriteRequest>>);

impl Consensus for PendingWrites {
    fn submit(&self, requests: Vec<WriteRequest>) {
        self.0.lock().extend(requests);
    }

    fn revalidate(&self, _: ConnId, _: SessionId, _: i32, _: Option<Password>) {}

    fn hand_over(&self) {}
}

#[test]
fn large_writes_are_limited_to_a_megabyte_and_small_ones_of_other_clients_pass() {
    let (service, hostile) = service();
    let other = service.accept(hostile.peer).unwrap();
    for connection in [&hostile, &other] {
        let mut state = connection.state.lock();
        state.phase = Phase::Open;
        state.has_passed_barrier = true;
    }
    let under_way = Arc::new(PendingWrites::default());
    service.set_consensus(Arc::clone(&under_way) as Arc<dyn Consensus>);
    let multi = |bytes| request(1, OpCode::MULTI, &vec![0; bytes]);
    let (large, medium, small) = (multi(1_000_000), multi(100_000), multi(60_000));

    let served = serve(&service, &hostile, &[&large[..], &large].concat());
    assert_eq!((served.consumed, served.held_back), (large.len(), true));
    let served = serve(&service, &other, &medium);
    assert_eq!((served.consumed, served.held_back), (0, true));
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    let place = service.large_writes.acquire(served.needs_write_kilobytes.unwrap());
    assert_eq!(serve(&service, &other, &small).consumed, small.len());

    under_way.0.lock().clear();
    other.state.lock().large_write_permit = runtime.block_on(place);
    assert_eq!(serve(&service, &other, &medium).consumed, medium.len());
    assert_eq!(serve(&service, &other, &medium).consumed, medium.len());
    assert_eq!(serve(&service, &hostile, &large).consumed, 0);
}

#[test]
fn writes_wait_while_closed_connections_have_too_many_outstanding() {
    let mut settings = Settings::default();
    settings.client.connection_bytes_max = 1 << 20;
    let service = Service::new(settings, Database::new(), 0);
    let pending = Arc::new(PendingWrites::default());
    service.set_consensus(Arc::clone(&pending) as Arc<dyn Consensus>);
    let send_and_close = |input: &[u8]| {
        let connection = service.accept((Ipv4Addr::LOCALHOST, 1).into()).unwrap();
        connection.state.lock().phase = Phase::Open;
        let served = serve(&service, &connection, input);
        service.remove_connection(&connection);
        (served.consumed, served.is_paused)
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
fn each_outstanding_write_counts_with_the_identities_of_its_connection() {
    let mut settings = Settings::default();
    settings.client.connection_bytes_max = 1 << 20;
    let bytes_max = settings.connection_outstanding_bytes;
    let service = Service::new(settings, Database::new(), 0);
    service.set_consensus(Arc::new(PendingWrites::default()));
    let connection = service.accept((Ipv4Addr::LOCALHOST, 1).into()).unwrap();
    {
        let mut state = connection.state.lock();
        (state.phase, state.identity_bytes) = (Phase::Open, bytes_max / 32);
    }
    let write = request(1, OpCode::MULTI, &[0; 100]);
    let served = serve(&service, &connection, &write.repeat(100));
    assert_eq!(served.consumed, 32 * write.len());
    let held_bytes = service.memory.held_bytes();
    assert!(held_bytes >= bytes_max);
    // A later login does not change what earlier requests hold.
    connection.state.lock().identity_bytes *= 2;
    assert_eq!(service.memory.held_bytes(), held_bytes);
    service.remove_connection(&connection);
    assert!(service.orphaned_writes.exceeds_limit());
}

#[test]
fn requests_that_hold_the_memory_that_they_wait_for_do_not_block_it_forever() {
    let mut settings = Settings::default();
    settings.client.connection_bytes_max = 1 << 20;
    let service = Service::new(settings, Database::new(), 0);
    let connect = || {
        let connection = service.accept((Ipv4Addr::LOCALHOST, 1).into()).unwrap();
        connection.state.lock().phase = Phase::Open;
        connection
    };
    let long_read = request(1, OpCode::GET_ACL, &watched_read("/"));
    let (slow, small) = (connect(), connect());
    slow.state.lock().out.raw(&[0; 1 << 20]);
    assert!(serve(&service, &small, &long_read).lacks_memory);
    let hostile: Vec<_> = (0..14).map(|_| connect()).collect();
    for connection in &hostile {
        let input = long_read.repeat(60_000 / long_read.len());
        assert!(serve(&service, connection, &input).lacks_memory);
    }
    service.remove_connection(&slow);
    assert!(serve(&service, &small, &long_read).lacks_memory);

    let deadline = Instant::now() + Duration::from_secs(30);
    while service.memory.closed_connections() == 0 {
        assert!(Instant::now() < deadline, "no connection is closed");
        service.free_memory();
    }
    assert_eq!(service.memory.closed_connections(), 6);
    assert_eq!(serve(&service, &small, &long_read).consumed, long_read.len());
}

#[test]
fn a_connection_that_does_not_use_the_capacity_of_the_throttle_wakes_the_next() {
    let mut settings = Settings::default();
    settings.client.request_throttle_max_requests = 1;
    settings.client.throttled_op_wait_ms = 1;
    let service = Service::new(settings, Database::new(), 0);
    let (xid, op, body) = test_client::create(1, "/a");
    let write = request(xid, op, &body);
    let connections = [(); 4].map(|()| {
        let peer = SocketAddr::from((Ipv4Addr::LOCALHOST, 1));
        let connection = service.accept(peer).unwrap();
        connection.state.lock().phase = Phase::Open;
        serve(&service, &connection, &write);
        connection
    });
    let is_woken = |connection: &Connection| connection.signalled.load(Ordering::Acquire);
    let [first, late, closed, last] = &connections;
    std::thread::sleep(Duration::from_millis(5));
    service.remove_connection(first);
    assert!(is_woken(late) && !is_woken(closed));
    // Its write has waited too long and is refused.
    assert_eq!(serve(&service, late, &write).consumed, write.len());
    assert!(is_woken(closed) && !is_woken(last));
    service.remove_connection(closed);
    assert!(is_woken(last));
}

#[test]
fn a_connection_that_is_overtaken_at_the_throttle_stays_first() {
    let mut settings = Settings::default();
    settings.client.request_throttle_max_requests = 1;
    let service = Service::new(settings, Database::new(), 0);
    let write = request(1, OpCode::MULTI, &[0; 100]);
    let connect_and_write = || {
        let connection = service.accept((Ipv4Addr::LOCALHOST, 1).into()).unwrap();
        connection.state.lock().phase = Phase::Open;
        serve(&service, &connection, &write);
        connection
    };
    let [outstanding, overtaken, _later] = [(); 3].map(|()| connect_and_write());
    service.remove_connection(&outstanding);
    let newcomer = connect_and_write();
    assert_eq!(serve(&service, &overtaken, &write).consumed, 0);
    service.remove_connection(&newcomer);
    assert!(overtaken.is_admitted.load(Ordering::Acquire));
}

#[test]
fn refused_writes_count_as_outstanding_only_for_their_connection() {
    let mut settings = Settings::default();
    let limit =
        Limit { path: "/".to_owned(), bytes_per_second: 1.try_into().ok(), ..Limit::default() };
    settings.client.limits = [limit].into();
    let service = Service::new(settings, Database::new(), 0);
    let connection = service.accept((Ipv4Addr::LOCALHOST, 1).into()).unwrap();
    connection.state.lock().phase = Phase::Open;
    let (xid, op, body) = test_client::create(1, &"/a".repeat(1000));
    serve(&service, &connection, &request(xid, op, &body).repeat(10));
    assert_eq!(connection.state.lock().outstanding(), 10);
    assert_eq!(service.stats.outstanding(), 1);
    service.remove_connection(&connection);
    assert_eq!(service.stats.outstanding(), 0);
}
