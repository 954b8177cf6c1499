//! Runs one step of one kind of request a number of times: `instruction-counts REQUEST STEP COUNT`.
//! Writes a transaction log to the current directory. Without arguments, prints all requests with
//! their steps. `cargo xtask instructions` counts its instructions.

// A benchmark fails where it unwraps an error.
#![allow(clippy::unwrap_used)]

use std::net::{Ipv4Addr, SocketAddr};
use std::num::NonZeroU64;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use zk_frontend::ClientPort;
use zk_frontend::{
    Activity, Backends, Connection, Consensus, Frontend, FrontendConfig, Serving, WaitState,
    WriteRequest,
};
use zk_protocol::client::OpCode;
use zk_protocol::client::change::SetDataRequest;
use zk_protocol::client::connect::ConnectRequest;
use zk_protocol::client::create::CreateRequest;
use zk_protocol::client::multi::MultiHeader;
use zk_protocol::ids::{ConnId, Epoch, ServerId, SessionId, WallMs, Zxid};
use zk_protocol::jute::{Reader, Record, Writer};
use zk_protocol::txn::{SessionCheck, TxnEntry};
use zk_storage::{LogOptions, TxnLog};
use zk_tree::prepare::{PrepareSettings, Preparer};
use zk_tree::sessions::Password;
use zk_tree::{Database, Limit, open_unsafe};
use zk_zab::Batch;
use zk_zab::wire::BatchEncoder;

/// The server's allocator.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Requests of which `COUNT` go through the step. The server stops reading from a client with 1,000
/// outstanding requests or 256 KiB of unread replies.
const REQUESTS: usize = 800;
const DATA: [u8; 100] = [7; 100];
const PARENT: &str = "/application";
const NODE: &str = "/application/node";
/// A setData that fires a recursive watch.
const WATCHED: &str = "watched";
/// A long multi that waits for a rate.
const DELAYED: &str = "delayed";
/// Steps of a write in their order. A read has only the first one.
const STEPS: [&str; 5] = ["serve", "prepare", "codec", "log", "apply"];

/// Keeps what the frontend submits.
#[derive(Default)]
struct Submitted(Mutex<Vec<WriteRequest>>);

impl Consensus for Submitted {
    fn submit(&self, requests: Vec<WriteRequest>) {
        self.0.lock().unwrap().extend(requests);
    }
    fn revalidate(&self, _: ConnId, _: SessionId, _: i32, _: Option<Password>) {}
    fn request_lease(&self, _: Activity) {}
}

/// A server's parts, run one after the other on one thread.
struct Server {
    frontend: Arc<Frontend>,
    submitted: Arc<Submitted>,
    preparer: Preparer,
    last: Zxid,
}

impl Server {
    fn new(limits: &[Limit]) -> Self {
        let mut config = FrontendConfig { server_id: ServerId(1), ..FrontendConfig::default() };
        config.client.limits = limits.into();
        let submitted = Arc::new(Submitted::default());
        let backends = Backends::new(submitted.clone());
        let frontend = Frontend::new(config, Database::new(), backends, WallMs(0));
        frontend.start_serving(Serving::Standalone);
        Server {
            frontend,
            submitted,
            preparer: Preparer::new(PrepareSettings::default()),
            last: Zxid::new(Epoch(1), 0),
        }
    }

    fn connect(&mut self, host: u8) -> Arc<Connection> {
        let peer = SocketAddr::from((Ipv4Addr::new(127, 0, 0, host), 1));
        let connection = self.frontend.accept(peer, ClientPort::Plain).unwrap();
        let request = ConnectRequest {
            protocol_version: 0,
            last_zxid_seen: Zxid::ZERO,
            timeout_ms: 30_000,
            session: SessionId(0),
            passwd: vec![0; 16],
            read_only: Some(false),
        };
        self.frontend.connect(&connection, &request.to_vec());
        self.finish_writes();
        connection
    }

    /// Gives [`PARENT`] one recursive watcher, and many ordinary ones. Those must add nothing to the cost
    /// of an event further down, because no budget counts them.
    fn watch_parent(&mut self) {
        // Source: `ZooDefs.java` AddWatchModes.
        const PERSISTENT: i32 = 0;
        const PERSISTENT_RECURSIVE: i32 = 1;
        for host in 1..=250 {
            let mut body = Writer::new();
            body.string(PARENT);
            body.int(if host == 1 { PERSISTENT_RECURSIVE } else { PERSISTENT });
            let request = frame(OpCode::ADD_WATCH, body.as_slice());
            let connection = self.connect(host);
            let served = self.frontend.serve(&connection, &request, &mut WaitState::default());
            assert_eq!(served.consumed, request.len());
        }
    }

    fn submitted(&self) -> Vec<WriteRequest> {
        std::mem::take(&mut self.submitted.0.lock().unwrap())
    }

    fn prepare<'a>(&mut self, write: &'a WriteRequest) -> TxnEntry<'a> {
        self.last = self.last.next();
        let db = self.frontend.replica.read();
        let (check, now) = (SessionCheck::Ok, WallMs(1));
        let entry = self.preparer.prepare(&db, &write.request, check, self.last, now);
        assert_eq!(entry.header.op, write.request.op, "a refused request");
        entry
    }

    fn finish_writes(&mut self) {
        for write in self.submitted() {
            let entry = self.prepare(&write);
            self.frontend.apply(&[entry]);
        }
    }
}

/// The frame of a request.
fn frame(op: OpCode, body: &[u8]) -> Vec<u8> {
    let mut request = Writer::new();
    request.int(1);
    request.int(op.0);
    request.raw(body);
    let mut frame = Writer::new();
    frame.buffer(request.as_slice());
    frame.into_vec()
}

fn create(path: String) -> Vec<u8> {
    let request =
        CreateRequest { path, data: Some(DATA.to_vec().into()), acl: open_unsafe(), flags: 0 };
    frame(OpCode::CREATE, &request.to_vec())
}

fn request(kind: &str, number: usize) -> Vec<u8> {
    match kind {
        "create" => create(format!("{NODE}-{number:04}")),
        "setData" | WATCHED => {
            let request =
                SetDataRequest { path: NODE.into(), data: Some(DATA.to_vec().into()), version: -1 };
            frame(OpCode::SET_DATA, &request.to_vec())
        }
        "getData" => {
            let mut body = Writer::new();
            body.string(NODE);
            body.boolean(false);
            frame(OpCode::GET_DATA, body.as_slice())
        }
        _ => panic!("unknown request {kind}"),
    }
}

/// A retry must not cost more for a longer request: the client can cause one with each byte that it sends.
fn retry_delayed_multi(count: usize) {
    let header = MultiHeader { op: OpCode::SET_DATA, done: false, err: -1 };
    let set_data = SetDataRequest { path: NODE.into(), data: None, version: -1 };
    let operations = [header.to_vec(), set_data.to_vec()].concat().repeat(100);
    let multi = frame(OpCode::MULTI, &[operations, MultiHeader::END.to_vec()].concat());

    let bytes_per_second = Some(NonZeroU64::MIN);
    let mut server =
        Server::new(&[Limit { path: PARENT.into(), bytes_per_second, ..Limit::default() }]);
    let (connection, mut waiting) = (server.connect(1), WaitState::default());
    let mut serve = || server.frontend.serve(&connection, &multi, &mut waiting).consumed;
    // This one uses up the rate for an hour.
    assert_eq!(serve(), multi.len());
    for _ in 0..begin_measured_step(count) {
        assert_eq!(serve(), 0);
    }
}

/// Valgrind resets its counters at this function. The cost of the earlier steps varies between runs by
/// more than the tolerance of a cheap step.
#[inline(never)]
fn begin_measured_step(count: usize) -> usize {
    std::hint::black_box(count)
}

fn main() {
    let arguments = std::env::args().skip(1).collect::<Vec<_>>();
    let [kind, step, count] = arguments.as_slice() else {
        for step in STEPS {
            println!("setData {step}\ncreate {step}");
        }
        println!("getData {}", STEPS[0]);
        println!("{WATCHED} apply\n{DELAYED} serve");
        return;
    };
    let count = count.parse::<usize>().unwrap();
    if kind == DELAYED {
        return retry_delayed_multi(count);
    }
    let step = STEPS.iter().position(|name| name == step).unwrap();
    // All requests go through the steps before the measured one, and none through those after it.
    let count_at = |at: usize| match at.cmp(&step) {
        std::cmp::Ordering::Less => REQUESTS,
        std::cmp::Ordering::Equal => begin_measured_step(count),
        std::cmp::Ordering::Greater => 0,
    };
    let mut server = Server::new(&[]);
    let (connection, mut waiting) = (server.connect(1), WaitState::default());
    for path in [PARENT, NODE] {
        server.frontend.serve(&connection, &create(path.into()), &mut waiting);
        server.finish_writes();
    }
    if kind == WATCHED {
        server.watch_parent();
    }
    let requests = (0..REQUESTS).map(|number| request(kind, number));
    let requests = requests.collect::<Vec<_>>();
    let options = LogOptions {
        pre_alloc_bytes: 64 << 20,
        force_sync: false,
        size_limit_bytes: None,
        fsync_warning_threshold: Duration::MAX,
    };
    let mut log = TxnLog::open(Path::new("."), options, server.last, &[]).unwrap();

    for request in &requests[..count_at(0)] {
        let served = server.frontend.serve(&connection, request, &mut waiting);
        assert_eq!(served.consumed, request.len());
    }
    let writes = server.submitted();
    let mut entries = Vec::with_capacity(REQUESTS);
    for write in writes.iter().take(count_at(1)) {
        entries.push(server.prepare(write));
    }
    let mut batches = Vec::with_capacity(REQUESTS);
    let mut encoder = BatchEncoder::default();
    for entry in entries.iter().take(count_at(2)) {
        encoder.push(entry.header.zxid, entry);
        let batch = encoder.take().unwrap();
        for (_, payload) in batch.payloads() {
            let decoded = TxnEntry::read_borrowed(&mut Reader::new(payload)).unwrap();
            assert_eq!(&decoded, entry);
        }
        batches.push(batch);
    }
    for (zxid, payload) in batches.iter().flat_map(Batch::payloads).take(count_at(3)) {
        log.append(zxid, payload).unwrap();
        log.commit().unwrap();
    }
    for entry in entries.iter().take(count_at(4)) {
        server.frontend.apply(std::slice::from_ref(entry));
    }
    // Not freed: the time for that does not belong to any step.
    std::process::exit(0);
}
