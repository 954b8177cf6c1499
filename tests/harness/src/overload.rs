//! Offers an ensemble ten times the writes that it can take, and measures what clients notice. The
//! benchmark and the simulation both run it.
//!
//! *Writers* first find the peak, with a few requests in progress each. Then their requests become due at
//! ten times that rate, whether or not the earlier ones are answered. As a real application, a writer has a
//! queue of limited length, and drops what does not fit. *Bystanders* write ten times a second all the while.

use crate::wire::{Encoder, code, create_mode, op};
use crate::{
    Client, Connect, Context as _, Outcome, PATIENCE, Session, read_frame, request, wait_for,
};
use std::fmt;
use std::io::{self, BufReader, Write as _};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::mpsc;
use std::thread::{self, sleep};
use std::time::{Duration, Instant};

const FACTOR: f64 = 10.0;
const OVERLOAD_TIME: Duration = Duration::from_secs(60);
const PEAK_TIME: Duration = Duration::from_secs(10);
/// Latency should be normal this long after the overload.
const RECOVERY_TIME: Duration = Duration::from_secs(10);
/// How long latency is measured before and after it.
const CALM_TIME: Duration = Duration::from_secs(5);
const BYSTANDER_PAUSE: Duration = Duration::from_millis(100);
const SESSION_TIMEOUT: Duration = Duration::from_secs(10);
const PASSWORD: &str = "secret";

/// The keys of zoo.cfg that a shared ensemble needs, besides the superuser.
pub const USERS: [(&str, &str); 2] =
    [("sasl.user.writers.app", PASSWORD), ("sasl.user.bystanders.app", PASSWORD)];

/// The clients, and the members that they are spread over.
#[derive(Clone, Debug)]
pub struct Overload {
    /// The members' client ports.
    pub members: Vec<SocketAddr>,
    /// Whether writers and bystanders are tenants of two namespaces.
    pub is_shared: bool,
    /// The number of writers.
    pub writers: usize,
    /// The requests that each has in progress while the peak is measured.
    pub peak_queue: usize,
    /// The same during the overload.
    pub queue_max: usize,
    /// The data of each write.
    pub value_bytes: usize,
    /// How long the writers run before the peak is measured.
    pub warm_up: Duration,
}

/// What the clients have noticed.
#[derive(Clone, Debug)]
pub struct Effects {
    /// Successful writes per second, without overload.
    pub peak_rate: f64,
    /// The same during the overload.
    pub overloaded_rate: f64,
    /// The bystanders' median latency before any load.
    pub latency_before: Duration,
    /// Their longest write during the overload.
    pub longest_write: Duration,
    /// Their median latency from 10 s after the overload.
    pub latency_after: Duration,
    /// Connections that failed, or were silent for two thirds of the session's timeout.
    pub lost_connections: u64,
    /// Sessions that had expired when their clients came back.
    pub lost_sessions: u64,
}

impl fmt::Display for Effects {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{:.0} writes/s at the peak, {:.0} under overload; ",
            self.peak_rate, self.overloaded_rate
        )?;
        write!(
            f,
            "a bystander's write took {:.1?} before, up to {:.1?} meanwhile, {:.1?} after; ",
            self.latency_before, self.longest_write, self.latency_after
        )?;
        write!(f, "lost {} connections and {} sessions", self.lost_connections, self.lost_sessions)
    }
}

#[derive(Default)]
struct Losses {
    connections: AtomicU64,
    sessions: AtomicU64,
}

impl Overload {
    /// Takes about a minute and a half.
    ///
    /// # Errors
    /// If the nodes can't be created, or a client gets no connection for a minute.
    pub fn run(&self) -> Outcome<Effects> {
        self.create_nodes()?;
        let losses = Losses::default();
        let latency_before = median(self.watch_latency(CALM_TIME, &losses)?);
        self.write_for(self.warm_up, self.peak_queue, f64::INFINITY, &losses)?;
        let peak_rate = self.write_for(PEAK_TIME, self.peak_queue, f64::INFINITY, &losses)?;

        thread::scope(|scope| {
            let writers = scope.spawn(|| {
                self.write_for(OVERLOAD_TIME, self.queue_max, FACTOR * peak_rate, &losses)
            });
            let meanwhile = self.watch_latency(OVERLOAD_TIME + RECOVERY_TIME, &losses)?;
            let latency_after = median(self.watch_latency(CALM_TIME, &losses)?);
            Ok(Effects {
                peak_rate,
                overloaded_rate: writers.join().map_err(|_| "a writer has panicked")??,
                latency_before,
                longest_write: meanwhile.into_iter().max().unwrap_or(Duration::MAX),
                latency_after,
                lost_connections: losses.connections.load(Relaxed),
                lost_sessions: losses.sessions.load(Relaxed),
            })
        })
    }

    fn create_nodes(&self) -> Outcome {
        let mut owner = Client::connect(self.members[0], &Connect::default()).context("connect")?;
        let mut paths = vec!["/namespaces".to_owned()];
        for namespace in ["writers", "bystanders"] {
            paths.extend([
                format!("/namespaces/{namespace}"),
                format!("/namespaces/{namespace}/app"),
            ]);
            paths.extend(
                self.is_shared.then(|| format!("/zookeeper/config/tenants/{namespace}.app")),
            );
        }
        if self.is_shared {
            owner.log_in_as_superuser().context("log in")?;
            owner.share_ensemble()?;
        }
        for path in paths {
            match owner.create(&path, b"{}", create_mode::PERSISTENT).context(&path)? {
                code::OK => {}
                error => return Err(format!("creating {path} failed with the error {error}")),
            }
        }
        owner.close().map(drop).context("close the session")
    }

    /// Offers writes at a total rate. Returns the rate of those that succeeded within `time`.
    fn write_for(
        &self,
        time: Duration,
        queue_max: usize,
        per_second: f64,
        losses: &Losses,
    ) -> Outcome<f64> {
        let frame = request(1, op::SET_DATA, &self.write_of("writers"));
        let (end, succeeded) = (Instant::now() + time, AtomicU64::new(0));
        let write = |stream: &TcpStream, batches: mpsc::Sender<Vec<u8>>| {
            let mut replies = BufReader::new(stream);
            let (mut in_progress, mut offered_until) = (0, Instant::now());
            loop {
                let now = Instant::now();
                let due =
                    ((now - offered_until).as_secs_f64() * per_second) as usize / self.writers;
                if now < end && due > 0 && replies.buffer().is_empty() {
                    let count = due.min(queue_max - in_progress);
                    batches.send(frame.repeat(count)).map_err(io::Error::other)?;
                    (in_progress, offered_until) = (in_progress + count, now);
                }
                if in_progress > 0 {
                    let reply = read_frame(&mut replies)?.ok_or(io::ErrorKind::ConnectionReset)?;
                    // The error code follows the xid and the zxid.
                    succeeded.fetch_add(
                        (now < end && reply.get(12..16) == Some(&[0; 4])).into(),
                        Relaxed,
                    );
                    in_progress -= 1;
                } else if now < end {
                    sleep(Duration::from_millis(1));
                } else {
                    return Ok(());
                }
            }
        };
        self.run_clients("writers", self.writers, losses, |client| {
            with_sender(&client.stream, write)
        })?;
        Ok(succeeded.into_inner() as f64 / time.as_secs_f64())
    }

    /// Runs a bystander at each member. Returns the latencies, also of writes whose connection was lost.
    fn watch_latency(&self, time: Duration, losses: &Losses) -> Outcome<Vec<Duration>> {
        let (end, body) = (Instant::now() + time, self.write_of("bystanders"));
        let (sender, latencies) = mpsc::channel();
        self.run_clients("bystanders", self.members.len(), losses, move |client| {
            while Instant::now() < end {
                let sent_at = Instant::now();
                let reply = client.ask(op::SET_DATA, &body);
                sender.send(sent_at.elapsed()).map_err(io::Error::other)?;
                if reply?.error != code::OK {
                    return Err(io::Error::other("a bystander's write was refused"));
                }
                sleep(BYSTANDER_PAUSE);
            }
            Ok(())
        })?;
        Ok(latencies.into_iter().collect())
    }

    fn write_of(&self, namespace: &str) -> Vec<u8> {
        let mut body = Encoder::default();
        body.string(&format!("/namespaces/{namespace}/app"))
            .buffer(&vec![1; self.value_bytes])
            .int(-1);
        body.0
    }

    /// Runs `work` for each client on a thread, and again whenever its connection is lost.
    fn run_clients(
        &self,
        namespace: &str,
        count: usize,
        losses: &Losses,
        work: impl Fn(&mut Client) -> io::Result<()> + Sync,
    ) -> Outcome {
        let run = |member: SocketAddr| {
            let mut client = self.connect(member, namespace, None)?;
            while work(&mut client).is_err() {
                losses.connections.fetch_add(1, Relaxed);
                client = self.connect(member, namespace, Some(&client.session))?;
                if client.session.id == 0 {
                    losses.sessions.fetch_add(1, Relaxed);
                    client = self.connect(member, namespace, None)?;
                }
            }
            let _expires_otherwise = client.close();
            Ok(())
        };
        thread::scope(|scope| {
            let members = self.members.iter().cycle().take(count);
            let threads: Vec<_> = members.map(|member| scope.spawn(|| run(*member))).collect();
            threads
                .into_iter()
                .try_for_each(|thread| thread.join().map_err(|_| "a client has panicked")?)
        })
    }

    fn connect(
        &self,
        member: SocketAddr,
        namespace: &str,
        session: Option<&Session>,
    ) -> Outcome<Client> {
        let connect = session.map_or(Connect::new_session(SESSION_TIMEOUT), Connect::resume);
        wait_for("a connection", PATIENCE, || {
            // Source: `ClientCnxn.java` readTimeout.
            let mut client =
                Client::connect_timeout(member, &connect, SESSION_TIMEOUT * 2 / 3).ok()?;
            if self.is_shared && client.session.id != 0 {
                client.log_in_by_sasl(&format!("{namespace}.app"), PASSWORD).ok()?;
            }
            Some(client)
        })
    }
}

/// Sends the batches of `work` on another thread, because a client goes on reading while the server slows
/// its requests down.
fn with_sender(
    mut stream: &TcpStream,
    work: impl FnOnce(&TcpStream, mpsc::Sender<Vec<u8>>) -> io::Result<()>,
) -> io::Result<()> {
    stream.set_write_timeout(None)?;
    let (sender, batches) = mpsc::channel::<Vec<u8>>();
    thread::scope(|scope| {
        scope.spawn(move || batches.into_iter().try_for_each(|batch| stream.write_all(&batch)));
        work(stream, sender).inspect_err(|_| {
            // Ends a write that is blocked.
            let _already_closed = stream.shutdown(Shutdown::Both);
        })
    })
}

fn median(mut times: Vec<Duration>) -> Duration {
    times.sort_unstable();
    times.get(times.len() / 2).copied().unwrap_or(Duration::MAX)
}
