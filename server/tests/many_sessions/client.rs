//! The clients of one worker: a task and a connection for each session.

use crate::many_sessions::workers::{COUNTERS, Counter};
use crate::many_sessions::{EXPIRING_TIMEOUT, SURVIVING_TIMEOUT};
use harness::wire::{code, create_mode, op, xid};
use harness::{Client, Connect, Decoder, Encoder, Reply, frame};
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpSocket, TcpStream};
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;

/// Event types. Source: `Watcher.java`.
const NODE_DELETED: i32 = 2;
const CHILDREN_CHANGED: i32 = 4;
const PARENTS_MAX: usize = 200;
/// Sessions that a worker opens at the same time.
const OPENING_MAX: usize = 64;
/// Source addresses of the connections: a single one has too few ports.
const SOURCE_ADDRESSES: usize = 8;

/// What the sessions do.
#[derive(Clone, Copy, Debug)]
enum Phase {
    Idle,
    /// All set watches.
    Watch,
    /// Every other session stops sending; see [`DisconnectBehavior`].
    Disconnect,
    /// The surviving sessions close.
    Close,
}

/// What a session does in [`Phase::Disconnect`].
#[derive(Clone, Copy)]
enum DisconnectBehavior {
    /// Continues to ping.
    Survivor,
    /// Closes its connection.
    Disconnecting,
    /// Keeps its connection and sends nothing.
    Silent,
}

impl DisconnectBehavior {
    fn of(number: usize) -> DisconnectBehavior {
        match number % 4 {
            0 | 2 => DisconnectBehavior::Survivor,
            1 => DisconnectBehavior::Disconnecting,
            _ => DisconnectBehavior::Silent,
        }
    }

    fn timeout(self) -> Duration {
        match self {
            DisconnectBehavior::Survivor => SURVIVING_TIMEOUT,
            DisconnectBehavior::Disconnecting | DisconnectBehavior::Silent => EXPIRING_TIMEOUT,
        }
    }
}

/// What the sessions of a worker share.
struct Shared {
    members: Vec<SocketAddr>,
    parents: usize,
    phase: watch::Sender<Phase>,
    counters: [AtomicUsize; COUNTERS],
    ping_us: Mutex<Vec<u128>>,
}

/// Runs this worker's share of the sessions until the command `close`.
pub(crate) fn run_worker(task: &str) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(execute_commands(task));
}

async fn execute_commands(task: &str) {
    let words = task.split(' ').collect::<Vec<_>>();
    let [control, worker, workers, sessions, members] = words[..] else {
        panic!("a worker's task has five words: {task}");
    };
    let [worker, workers, sessions] =
        [worker, workers, sessions].map(|number| number.parse::<usize>().unwrap());
    let members = members.split(',').map(|address| address.parse().unwrap());
    let shared = Arc::new(Shared {
        members: members.collect(),
        parents: PARENTS_MAX.min(sessions / 4),
        phase: watch::Sender::new(Phase::Idle),
        counters: Default::default(),
        ping_us: Mutex::default(),
    });
    let mut control = BufReader::new(TcpStream::connect(control).await.unwrap());
    let mut tasks = JoinSet::new();
    // Two neighbours, an even number and the next, belong to the same worker.
    let mut open_sessions = |offset: usize| {
        for pair in (worker..sessions / 2).step_by(workers) {
            tasks.spawn(run_session(Arc::clone(&shared), pair * 2 + offset));
        }
    };
    let mut command = String::new();
    loop {
        command.clear();
        if control.read_line(&mut command).await.unwrap() == 0 {
            return;
        }
        match command.trim_end() {
            "create-parents" if worker == 0 => shared.create_parents().unwrap(),
            "create-parents" => {}
            "open-surviving" => open_sessions(0),
            "open-expiring" => open_sessions(1),
            "watch" => drop(shared.phase.send_replace(Phase::Watch)),
            "disconnect" => drop(shared.phase.send_replace(Phase::Disconnect)),
            "close" => break,
            "count" => {
                let counts = shared.counters.iter().map(|counter| counter.load(Relaxed));
                send_numbers(&mut control, counts).await;
            }
            other => panic!("unknown command {other}"),
        }
    }
    shared.phase.send_replace(Phase::Close);
    while let Some(ended) = tasks.join_next().await {
        ended.unwrap();
    }
    let pings = std::mem::take(&mut *shared.ping_us.lock().unwrap());
    send_numbers(&mut control, pings).await;
}

async fn send_numbers(
    control: &mut BufReader<TcpStream>,
    numbers: impl IntoIterator<Item = impl ToString>,
) {
    let words = numbers.into_iter().map(|number| number.to_string());
    let line = words.collect::<Vec<_>>().join(" ") + "\n";
    control.write_all(line.as_bytes()).await.unwrap();
}

async fn run_session(shared: Arc<Shared>, number: usize) {
    static OPENING: Semaphore = Semaphore::const_new(OPENING_MAX);
    let result = async {
        let permit = OPENING.acquire().await.unwrap();
        let session = Session::open(&shared, number).await?;
        drop(permit);
        session.run().await
    };
    if let Err(error) = result.await
        && shared.increment(Counter::Failed) == 0
    {
        eprintln!("session {number}: {error}");
    }
}

impl Shared {
    /// Returns the count before.
    fn increment(&self, counter: Counter) -> usize {
        self.counters[counter as usize].fetch_add(1, Relaxed)
    }

    fn create_parents(&self) -> io::Result<()> {
        let mut client = Client::connect(self.members[0], &Connect::default())?;
        for parent in 0..self.parents {
            let path = format!("/p{parent}");
            let error = client.create(&path, b"", create_mode::PERSISTENT)?;
            let exists = [code::OK, code::NODE_EXISTS].contains(&error);
            assert!(exists, "create {path}: error {error}");
        }
        client.close()?;
        self.increment(Counter::ParentsCreated);
        Ok(())
    }

    /// The parent of a session's node, which two neighbours share.
    fn parent_of(&self, number: usize) -> String {
        format!("/p{}", number / 2 % self.parents)
    }

    fn node_of(&self, number: usize) -> String {
        format!("{}/s{number}", self.parent_of(number))
    }
}

/// A connection with its session.
struct Connection {
    stream: TcpStream,
    input: Vec<u8>,
    last_xid: i32,
}

impl Connection {
    async fn open(shared: &Shared, number: usize) -> io::Result<Connection> {
        let socket = TcpSocket::new_v4()?;
        let source = Ipv4Addr::new(127, 0, 1, 1 + (number / 2 % SOURCE_ADDRESSES) as u8);
        socket.bind(SocketAddr::from((source, 0)))?;
        // Neighbours connect to different members.
        let member = shared.members[number % shared.members.len()];
        let mut stream = socket.connect(member).await?;
        stream.set_nodelay(true)?;
        let request = Connect {
            timeout_ms: DisconnectBehavior::of(number).timeout().as_millis() as i32,
            ..Connect::default()
        };
        stream.write_all(&request.frame()).await?;
        let mut connection = Connection { stream, input: Vec::new(), last_xid: 0 };
        let response = connection.read_frame().await?;
        let mut response = Decoder(&response);
        let (_protocol_version, timeout_ms) = (response.int()?, response.int()?);
        if timeout_ms != request.timeout_ms {
            let text = format!("the server granted a timeout of {timeout_ms} ms");
            return Err(io::Error::other(text));
        }
        Ok(connection)
    }

    /// Sends a request with the next number, and returns that number.
    async fn send(&mut self, op: i32, body: &Encoder) -> io::Result<i32> {
        self.last_xid += 1;
        self.send_as(self.last_xid, op, body).await?;
        Ok(self.last_xid)
    }

    async fn send_as(&mut self, xid: i32, op: i32, body: &Encoder) -> io::Result<()> {
        let mut request = Encoder::default();
        request.int(xid).int(op);
        request.0.extend(&body.0);
        self.stream.write_all(&frame(&request.0)).await
    }

    /// Reads the content of the next frame. Cancellation loses no data.
    async fn read_frame(&mut self) -> io::Result<Vec<u8>> {
        loop {
            if let Some((length, rest)) = self.input.split_first_chunk::<4>() {
                let length = u32::from_be_bytes(*length) as usize;
                if let Some(content) = rest.get(..length) {
                    let content = content.to_vec();
                    self.input.drain(..4 + length);
                    return Ok(content);
                }
            }
            if self.stream.read_buf(&mut self.input).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
    }

    /// Reads the next reply or event. Fails if it has an error. Cancellation loses no data.
    async fn receive(&mut self) -> io::Result<Reply> {
        let content = self.read_frame().await?;
        let mut input = Decoder(&content);
        let reply = Reply {
            xid: input.int()?,
            zxid: input.long()?,
            error: input.int()?,
            body: input.0.to_vec(),
        };
        if reply.error == code::OK {
            Ok(reply)
        } else {
            let text = format!("request {}: error {}", reply.xid, reply.error);
            Err(io::Error::other(text))
        }
    }
}

struct Session<'a> {
    shared: &'a Shared,
    number: usize,
    connection: Connection,
    /// The number of the last request that sets a watch.
    watch_xid: Option<i32>,
    ping_sent: Option<Instant>,
    ping_us: Vec<u128>,
}

impl Session<'_> {
    async fn open(shared: &Shared, number: usize) -> io::Result<Session<'_>> {
        let mut connection = Connection::open(shared, number).await?;
        let mut node = Encoder::default();
        node.string(&shared.node_of(number)).buffer(b"here");
        node.open_acl().int(create_mode::EPHEMERAL);
        connection.send(op::CREATE, &node).await?;
        connection.receive().await?;
        shared.increment(Counter::Opened);
        Ok(Session {
            shared,
            number,
            connection,
            watch_xid: None,
            ping_sent: None,
            ping_us: Vec::new(),
        })
    }

    /// Follows the phases, pings, and handles events until the session ends.
    async fn run(mut self) -> io::Result<()> {
        let mut phase = self.shared.phase.subscribe();
        let role = DisconnectBehavior::of(self.number);
        // Clients ping after a third of the timeout.
        let mut pings = tokio::time::interval(role.timeout() / 3);
        loop {
            tokio::select! {
                _ = phase.changed() => {
                    let now = *phase.borrow_and_update();
                    match (now, role) {
                        (Phase::Idle, _) => {}
                        (Phase::Watch, _) => self.watch().await?,
                        (Phase::Disconnect, DisconnectBehavior::Disconnecting) => return Ok(()),
                        (Phase::Disconnect, DisconnectBehavior::Silent) => {
                            // Events can arrive before the server closes the connection.
                            while self.connection.receive().await.is_ok() {}
                            self.shared.increment(Counter::ClosedByServer);
                            return Ok(());
                        }
                        (Phase::Disconnect, DisconnectBehavior::Survivor) => {
                            self.ping_us.clear();
                            // More pings find more delays.
                            pings = tokio::time::interval(EXPIRING_TIMEOUT / 3);
                        }
                        (Phase::Close, _) => return self.close().await,
                    }
                }
                reply = self.connection.receive() => self.handle(&reply?)?,
                _ = pings.tick() => self.ping().await?,
            }
        }
    }

    /// Sends a ping, unless one is outstanding: the test measures how long each takes.
    async fn ping(&mut self) -> io::Result<()> {
        if self.ping_sent.is_none() {
            self.ping_sent = Some(Instant::now());
            let body = Encoder::default();
            self.connection.send_as(xid::PING, op::PING, &body).await?;
        }
        Ok(())
    }

    fn handle(&mut self, reply: &Reply) -> io::Result<()> {
        match reply.xid {
            xid::PING => {
                let sent = self.ping_sent.take();
                let elapsed = sent.map_or(Duration::ZERO, |sent| sent.elapsed());
                self.ping_us.push(elapsed.as_micros());
            }
            xid::EVENT => {
                let mut event = Decoder(&reply.body);
                let (kind, _state, path) = (event.int()?, event.int()?, event.string()?);
                let neighbour = self.shared.node_of(self.number ^ 1);
                let counter = match kind {
                    NODE_DELETED if path == neighbour => Counter::DeletedEvents,
                    CHILDREN_CHANGED if path == self.shared.parent_of(self.number) => {
                        Counter::ChildrenEvents
                    }
                    _ => {
                        let text = format!("unexpected event of type {kind} for {path}");
                        return Err(io::Error::other(text));
                    }
                };
                self.shared.increment(counter);
            }
            other if Some(other) == self.watch_xid => {
                self.shared.increment(Counter::Watching);
            }
            _ => {}
        }
        Ok(())
    }

    /// Watches the neighbour's node and its parent.
    async fn watch(&mut self) -> io::Result<()> {
        let mut node = Encoder::default();
        node.string(&self.shared.node_of(self.number ^ 1));
        node.boolean(true);
        let mut parent = Encoder::default();
        parent.string(&self.shared.parent_of(self.number));
        parent.boolean(true);
        self.connection.send(op::GET_DATA, &node).await?;
        let xid = self.connection.send(op::GET_CHILDREN, &parent).await?;
        self.watch_xid = Some(xid);
        Ok(())
    }

    async fn close(mut self) -> io::Result<()> {
        let body = Encoder::default();
        self.connection.send(op::CLOSE_SESSION, &body).await?;
        while let Ok(reply) = self.connection.receive().await {
            self.handle(&reply)?;
        }
        let mut all = self.shared.ping_us.lock().unwrap();
        all.append(&mut self.ping_us);
        Ok(())
    }
}
