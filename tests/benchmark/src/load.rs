//! Clients that each keep a number of requests in progress.

use crate::figures::{Figure, Figures};
use harness::pki::Authority;
use harness::random::Rng;
use harness::wire::{Decoder, Encoder, create_mode, op};
use harness::{
    Client, Connect, Context, Memory, Outcome, PATIENCE, connect_tcp, request, wait_for,
};
use nix::time::{ClockId, clock_getcpuclockid};
use nix::unistd::Pid;
use std::fmt;
use std::io::{self, BufReader, Read, Write};
use std::net::SocketAddr;
use std::ops::Range;
use std::sync::{Arc, Barrier, OnceLock};
use std::time::{Duration, Instant};

/// The usual length of a node's data.
pub(crate) const DATA_BYTES: usize = 100;
/// Children of each parent in a large tree.
pub(crate) const TREE_CHILDREN: usize = 10_000;
/// How long a load runs before it is measured.
pub(crate) const WARM_UP: Duration = Duration::from_millis(1_500);
/// Writes in a multi.
const MULTI_OPERATIONS: usize = 10;
/// One request in this many is a write in a mix.
const MIX_READS_PER_WRITE: usize = 10;
/// Ticks per second in `/proc/PID/stat`. Source: proc_pid_stat(5); 100 on all current machines.
const CPU_TICKS_PER_SECOND: f64 = 100.0;
/// A JVM is warm once its compilers have had less than this share of its CPU time for a period.
const COMPILING_SHARE_MAX: f64 = 0.1;
const COMPILING_PERIOD: Duration = Duration::from_secs(3);
/// The benchmark fails if a JVM is not warm after this time.
const WARM_UP_MAX: Duration = Duration::from_secs(300);

/// A server under load.
#[derive(Clone, Debug)]
pub(crate) struct Target {
    pub(crate) client: SocketAddr,
    pub(crate) pid: u32,
    /// Clients use TLS if this is set.
    pub(crate) authority: Option<Arc<Authority>>,
}

impl Target {
    /// For clients without TLS.
    pub(crate) fn plain(client: SocketAddr, pid: u32) -> Self {
        Target { client, pid, authority: None }
    }
}

/// Waits until all members serve and exactly one leads. Returns them with the leader last. `ask`
/// returns a member that serves, and whether it leads.
pub(crate) fn leader_last<M>(
    members: &[M],
    ask: impl Fn(&M) -> Option<(Target, bool)>,
) -> Outcome<Vec<Target>> {
    wait_for("all members to serve under one leader", PATIENCE, || {
        let (mut followers, mut leaders) = (Vec::new(), Vec::new());
        for member in members {
            match ask(member)? {
                (target, true) => leaders.push(target),
                (target, false) => followers.push(target),
            }
        }
        (leaders.len() == 1).then(|| [followers, leaders].concat())
    })
}

/// What clients request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Requests {
    /// setData
    Writes,
    /// getData and setData all over a tree with [`TREE_CHILDREN`] numbered nodes below each
    /// numbered parent.
    Scattered {
        nodes: usize,
        read_percent: u8,
    },
    /// getData
    Reads,
    /// setData and getData
    Mix,
    Creates,
    /// Deletes what the clients of [`Requests::Creates`] have created, and ends early when one client
    /// has nothing left.
    Deletes,
    Multis,
}

/// Clients, spread over all members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Load {
    pub(crate) requests: Requests,
    pub(crate) clients: usize,
    /// Requests that each client sends together. It sends the next ones after the last reply.
    pub(crate) outstanding: usize,
    pub(crate) data_bytes: usize,
}

impl fmt::Display for Load {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self.requests {
            Requests::Writes => "writes",
            Requests::Scattered { .. } => "requests for random nodes",
            Requests::Reads => "reads",
            Requests::Mix => "90 % reads, 10 % writes",
            Requests::Creates => "creates",
            Requests::Deletes => "deletes",
            Requests::Multis => "multis of ten writes",
        })?;
        match self.clients {
            1 => write!(f, ", one client with ")?,
            clients => write!(f, ", {clients} clients with ")?,
        }
        match self.outstanding {
            1 => write!(f, "one request")?,
            outstanding => write!(f, "{outstanding} requests")?,
        }
        f.write_str(if self.clients > 1 { " each" } else { "" })
    }
}

trait Stream: Read + Write + Send {}
impl<S: Read + Write + Send> Stream for S {}

/// The period in which replies are measured.
#[derive(Default)]
struct Window {
    /// Set after the warm-up.
    planned: OnceLock<Range<Instant>>,
    /// When the first client had nothing left to delete, or the measurement failed.
    early_end: OnceLock<Instant>,
}

impl Window {
    /// `None` until an end is known.
    fn end(&self) -> Option<Instant> {
        let planned = self.planned.get().map(|planned| planned.end);
        let early = self.early_end.get().copied();
        early.into_iter().chain(planned).min()
    }

    fn has_ended(&self, now: Instant) -> bool {
        self.end().is_some_and(|end| end <= now)
    }

    fn contains(&self, now: Instant) -> bool {
        let planned = self.planned.get();
        planned.is_some_and(|planned| planned.start <= now) && !self.has_ended(now)
    }
}

impl Load {
    /// `clients` clients that each send `outstanding` requests with the usual data.
    pub(crate) const fn new(requests: Requests, clients: usize, outstanding: usize) -> Self {
        Load { requests, clients, outstanding, data_bytes: DATA_BYTES }
    }

    /// Runs the load, and measures it for `length` after at least `warm_up`. There are no figures if
    /// the nodes to delete did not outlast the warm-up.
    pub(crate) fn run(
        self,
        members: &[Target],
        warm_up: Duration,
        length: Duration,
    ) -> Outcome<Figures> {
        let (connected, window) = (Barrier::new(self.clients + 1), Window::default());
        let measuring = std::thread::current();
        std::thread::scope(|scope| {
            let clients = (0..self.clients).map(|number| {
                let server = &members[number % members.len()];
                let (connected, window, measuring) = (&connected, &window, &measuring);
                scope.spawn(move || {
                    let client = self.connect(number, server);
                    // Before any error, or the others would wait for ever.
                    connected.wait();
                    let finished = client.and_then(|mut client| {
                        let latencies_us = self.run_client(&mut client, window)?;
                        Ok((client, latencies_us))
                    });
                    measuring.unpark();
                    finished.map_err(|error| format!("client {number}: {error}"))
                })
            });
            let clients = clients.collect::<Vec<_>>();
            connected.wait();
            let warmed_up = self.warm_up(members, warm_up);
            let cpu_before = warmed_up.and_then(|()| cpu_time(members));
            let cpu_before = cpu_before.inspect_err(|_| {
                window.early_end.get_or_init(Instant::now);
            })?;
            let start = Instant::now();
            window.planned.get_or_init(|| start..start + length);
            let end = || window.end().unwrap_or(start);
            while let Some(left) = end().checked_duration_since(Instant::now()) {
                std::thread::park_timeout(left);
            }
            let cpu = cpu_time(members)?.saturating_sub(cpu_before);
            let mut latencies_us = Vec::new();
            for client in clients {
                let (client, latencies) = client.join().map_err(|_| "a client panicked")??;
                latencies_us.extend(latencies);
                // Otherwise the session would expire during another measurement.
                client.close().context("close a session")?;
            }
            if end() <= start {
                return Ok(Figures::new());
            }
            let mut figures = latency_figures(&mut latencies_us);
            let count = latencies_us.len() as f64;
            let seconds = (end() - start).as_secs_f64();
            figures.insert(Figure::PerSecond, count / seconds);
            figures.insert(Figure::CpuUs, cpu.as_secs_f64() * 1e6 / count.max(1.0));
            Ok(figures)
        })
    }

    fn warm_up(self, members: &[Target], least: Duration) -> Outcome {
        if self.requests == Requests::Deletes {
            // Deleting is faster than creating, so the nodes last only about half as long.
            std::thread::sleep(least / 2);
            return Ok(());
        }
        wait_until_warm(members, least)
    }

    /// Returns the latencies of the replies in the window, in microseconds.
    fn run_client(self, client: &mut Requester, window: &Window) -> io::Result<Vec<u32>> {
        let mut latencies_us = Vec::new();
        let mut body = Vec::new();
        let mut batch = Vec::new();
        let paths_vary = matches!(
            self.requests,
            Requests::Creates | Requests::Deletes | Requests::Scattered { .. }
        );
        loop {
            if batch.is_empty() || paths_vary {
                batch = client.next_batch();
            }
            if batch.is_empty() {
                window.early_end.get_or_init(Instant::now);
            }
            let sent = Instant::now();
            if window.has_ended(sent) {
                return Ok(latencies_us);
            }
            client.stream.get_mut().write_all(&batch)?;
            client.stream.get_mut().flush()?;
            for _ in 0..self.outstanding {
                read_reply(&mut client.stream, &mut body)?;
                let now = Instant::now();
                if window.contains(now) {
                    let micros = now.duration_since(sent).as_micros();
                    latencies_us.push(u32::try_from(micros).unwrap_or(u32::MAX));
                }
            }
        }
    }

    /// Opens a client's session, and creates its node.
    fn connect(self, number: usize, server: &Target) -> io::Result<Requester> {
        let stream: Box<dyn Stream> = match &server.authority {
            None => Box::new(connect_tcp(server.client)?),
            Some(authority) => Box::new(authority.connect(server.client, None)?),
        };
        let session = Connect { timeout_ms: 40_000, ..Connect::default() };
        let mut client = Client::open(stream, &session)?;
        // Creates and deletes share their nodes, and no other loads.
        let kind = match self.requests {
            Requests::Deletes => Requests::Creates,
            other => other,
        };
        let path = format!("/{kind:?}-{}-{}-{number}", self.clients, self.data_bytes);
        let data = vec![7; self.data_bytes];
        client.create(&path, &data, create_mode::PERSISTENT)?;
        let numbers = match self.requests {
            Requests::Creates => existing_children(&mut client, &path)?.end..usize::MAX,
            Requests::Deletes => existing_children(&mut client, &path)?,
            Requests::Scattered { .. } => number << 32..usize::MAX,
            _ => 0..usize::MAX,
        };
        Ok(Requester {
            load: self,
            path,
            data,
            numbers,
            stream: BufReader::with_capacity(64 << 10, client.stream),
        })
    }
}

/// The numbers of the children that earlier loads have left. Clients create and delete them in
/// ascending order, and the parent's `cversion` counts both.
fn existing_children(client: &mut Client<impl Stream>, path: &str) -> io::Result<Range<usize>> {
    let mut body = Encoder::default();
    let reply = client.ask(op::EXISTS, &body.string(path).boolean(false).0)?;
    let stat = Decoder(&reply.body).stat()?;
    let deleted = (stat.cversion - stat.num_children) / 2;
    Ok(deleted as usize..(deleted + stat.num_children) as usize)
}

/// A client with a session.
struct Requester {
    load: Load,
    path: String,
    data: Vec<u8>,
    /// The numbers of the remaining requests, which are also the names of nodes to create or delete.
    numbers: Range<usize>,
    stream: BufReader<Box<dyn Stream>>,
}

impl Requester {
    fn close(mut self) -> io::Result<()> {
        let stream = self.stream.get_mut();
        stream.write_all(&request(1, op::CLOSE_SESSION, &[]))?;
        stream.flush()?;
        read_reply(&mut self.stream, &mut Vec::new())
    }

    /// The frames of the next requests; none if there is nothing left to do.
    fn next_batch(&mut self) -> Vec<u8> {
        let outstanding = self.load.outstanding;
        if self.numbers.len() < outstanding {
            return Vec::new();
        }
        let first = self.numbers.start;
        self.numbers.start += outstanding;
        (first..self.numbers.start).flat_map(|number| self.request(number)).collect()
    }

    /// The frame of a request. All have the same xid: the server returns it without a look.
    fn request(&self, number: usize) -> Vec<u8> {
        let mut body = Encoder::default();
        let kind = match self.load.requests {
            Requests::Mix if number.is_multiple_of(MIX_READS_PER_WRITE) => Requests::Writes,
            Requests::Mix => Requests::Reads,
            other => other,
        };
        let op = match kind {
            Requests::Reads | Requests::Mix => {
                body.string(&self.path).boolean(false);
                op::GET_DATA
            }
            Requests::Writes => {
                body.string(&self.path).buffer(&self.data).int(-1);
                op::SET_DATA
            }
            Requests::Scattered { nodes, read_percent } => {
                let mut random = Rng::with_seed(number as u64);
                let node = random.usize(..nodes);
                body.string(&format!("/{}/{}", node / TREE_CHILDREN, node % TREE_CHILDREN));
                if random.u8(..100) < read_percent {
                    body.boolean(false);
                    op::GET_DATA
                } else {
                    body.buffer(&self.data).int(-1);
                    op::SET_DATA
                }
            }
            Requests::Creates => {
                let path = format!("{}/{number}", self.path);
                body.string(&path).buffer(&self.data).open_acl();
                body.int(create_mode::PERSISTENT);
                op::CREATE
            }
            Requests::Deletes => {
                body.string(&format!("{}/{number}", self.path)).int(-1);
                op::DELETE
            }
            Requests::Multis => {
                for _ in 0..MULTI_OPERATIONS {
                    body.multi_header(op::SET_DATA).string(&self.path);
                    body.buffer(&self.data).int(-1);
                }
                body.multi_end();
                op::MULTI
            }
        };
        request(1, op, &body.0)
    }
}

/// Reads a reply, and fails if it has an error code.
fn read_reply(input: &mut impl Read, body: &mut Vec<u8>) -> io::Result<()> {
    let mut length = [0; 4];
    input.read_exact(&mut length)?;
    body.resize(u32::from_be_bytes(length) as usize, 0);
    input.read_exact(body)?;
    match body.get(12..16) {
        Some([0, 0, 0, 0]) => Ok(()),
        code => Err(io::Error::other(format!("error {code:?}"))),
    }
}

/// The median, and the 99th and 99.9th percentile.
pub(crate) fn latency_figures(latencies_us: &mut [u32]) -> Figures {
    latencies_us.sort_unstable();
    let ms = |share: f64| {
        let index = (latencies_us.len() as f64 * share) as usize;
        f64::from(latencies_us.get(index).copied().unwrap_or_default()) / 1e3
    };
    Figures::from([
        (Figure::MedianMs, ms(0.5)),
        (Figure::P99Ms, ms(0.99)),
        (Figure::P999Ms, ms(0.999)),
    ])
}

/// Waits for `least`, and then as long as the members compile. On a slow machine, three JVMs
/// need a minute for that.
pub(crate) fn wait_until_warm(members: &[Target], least: Duration) -> Outcome {
    let (started, period) = (Instant::now(), least.min(COMPILING_PERIOD));
    std::thread::sleep(least.saturating_sub(period));
    while started.elapsed() < WARM_UP_MAX {
        let before = (cpu_time(members)?, compiler_time(members));
        std::thread::sleep(period);
        let total = cpu_time(members)?.saturating_sub(before.0);
        let compiling = compiler_time(members).saturating_sub(before.1);
        if compiling <= total.mul_f64(COMPILING_SHARE_MAX) {
            return Ok(());
        }
    }
    Err(format!("the JVMs still compile after {WARM_UP_MAX:?}"))
}

/// The mean memory of the members, without mapped files such as their programs or etcd's database.
pub(crate) fn memory_mib(members: &[Target]) -> Outcome<f64> {
    let bytes = members.iter().map(|member| Memory::Anonymous.bytes_of(member.pid));
    Ok(bytes.sum::<Outcome<u64>>()? as f64 / members.len() as f64 / f64::from(1 << 20))
}

/// The CPU time that the members have used.
pub(crate) fn cpu_time(members: &[Target]) -> Outcome<Duration> {
    let times = members.iter().map(|member| {
        let clock = clock_getcpuclockid(Pid::from_raw(member.pid.cast_signed()));
        clock.and_then(ClockId::now).map(Duration::from).context("a member's CPU time")
    });
    times.sum()
}

/// The CPU time of the JVMs' compiler threads.
fn compiler_time(members: &[Target]) -> Duration {
    let tasks = |member: &Target| std::fs::read_dir(format!("/proc/{}/task", member.pid));
    let threads = members.iter().flat_map(tasks).flatten().flatten();
    let times = threads.filter_map(|thread| {
        let stat = std::fs::read_to_string(thread.path().join("stat")).ok()?;
        // Linux shortens "C2 CompilerThread0".
        let is_compiler = stat.contains(" CompilerThre)");
        is_compiler.then(|| parse_cpu_time(&stat))
    });
    times.sum()
}

/// Adds utime and stime, the 14th and 15th field of a process's or thread's `stat`.
fn parse_cpu_time(stat: &str) -> Duration {
    // The name may contain spaces.
    let fields = stat.rsplit_once(')').map_or("", |(_, fields)| fields);
    let times = fields.split_whitespace().skip(11).take(2);
    let ticks = times.filter_map(|time| time.parse::<f64>().ok());
    Duration::from_secs_f64(ticks.sum::<f64>() / CPU_TICKS_PER_SECOND)
}
