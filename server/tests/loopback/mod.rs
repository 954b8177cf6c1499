//! A standalone server without a disk: it prepares and applies each write at once. Clients reach it
//! through a real [`Frontend`] and real sockets, so that everything between clients and consensus can
//! be tested and measured alone.
#![allow(dead_code, unreachable_pub)] // Each program that includes this file uses a part of it.

use bytes::Bytes;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use zabra::admin::{AdminContext, four_letter};
use zk_frontend::ports::Listener;
use zk_frontend::{Activity, Backends, Consensus, Frontend, FrontendConfig, Serving, WriteRequest};
use zk_protocol::client::OpCode;
use zk_protocol::ids::{ConnId, Epoch, ServerId, SessionId, WallMs, Xid, Zxid};
use zk_protocol::txn::{Request, SessionCheck, TxnEntry};
use zk_tree::Database;
use zk_tree::prepare::{PrepareSettings, Preparer};
use zk_tree::sessions::{Password, Report, SessionTracker};

const OWN_ID: ServerId = ServerId(1);
const TICK: Duration = Duration::from_millis(100);
const BATCH: usize = 1000;

enum Task {
    Write(WriteRequest),
    Revalidate(ConnId, SessionId, i32, Option<Password>),
    /// Does nothing until the other end of the channel is dropped.
    Pause(Receiver<()>),
}

struct Loopback(Sender<Task>);

impl Consensus for Loopback {
    fn submit(&self, requests: Vec<WriteRequest>) {
        for request in requests {
            // The engine may have ended.
            let _ = self.0.send(Task::Write(request));
        }
    }

    fn revalidate(
        &self,
        conn: ConnId,
        session: SessionId,
        timeout_ms: i32,
        unchecked: Option<Password>,
    ) {
        let task = Task::Revalidate(conn, session, timeout_ms, unchecked);
        let _ = self.0.send(task);
    }

    fn request_lease(&self, _: Activity) {}
}

struct Engine {
    frontend: Arc<Frontend>,
    preparer: Preparer,
    tracker: SessionTracker,
    zxid: Zxid,
    started: Instant,
    batch: Vec<TxnEntry<'static>>,
    removed: Vec<SessionId>,
}

pub fn wall_ms() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    since.map_or(0, |since| since.as_millis() as i64)
}

impl Engine {
    fn now_ms(&self) -> i64 {
        self.started.elapsed().as_millis() as i64
    }

    fn run(mut self, tasks: &Receiver<Task>) {
        loop {
            match tasks.recv_timeout(TICK) {
                Ok(task) => self.step(task),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return,
            }
            while self.batch.len() < BATCH
                && let Ok(task) = tasks.try_recv()
            {
                self.step(task);
            }
            self.flush();
            let now = self.now_ms();
            let touched = self.frontend.connections.drain_touched();
            self.tracker.report(
                Report::own(now),
                touched.iter().map(Activity::touched),
                self.now_ms(),
            );
            for session in self.tracker.expired(now) {
                if !self.tracker.close_if_expired(session, now) {
                    continue;
                }
                self.propose(
                    &Request {
                        session,
                        xid: Xid(0),
                        op: OpCode::CLOSE_SESSION,
                        body: Bytes::new(),
                        auth: Arc::from([]),
                    },
                    SessionCheck::Ok,
                );
                self.removed.push(session);
            }
            self.flush();
        }
    }

    fn step(&mut self, task: Task) {
        let now = self.now_ms();
        match task {
            Task::Pause(end) => {
                self.flush();
                let _ = end.recv();
            }
            Task::Revalidate(conn, session, timeout_ms, unchecked) => {
                self.flush();
                if let Some(given) = unchecked {
                    return self.frontend.check_password(conn, session, &given);
                }
                let valid = self.tracker.touch(session, timeout_ms, now);
                self.frontend.complete_revalidation(conn, session, valid);
            }
            Task::Write(WriteRequest { conn, number, request, .. }) => match request.op {
                OpCode::SYNC => {
                    self.flush();
                    self.frontend.complete_sync(conn, number);
                }
                OpCode::CREATE_SESSION => {
                    let mut timeout = [0; 4];
                    timeout.copy_from_slice(&request.body[..4]);
                    self.tracker.add(request.session, i32::from_be_bytes(timeout), now);
                    self.propose(&request, SessionCheck::Ok);
                }
                _ => {
                    let check = self.tracker.check(request.session, OWN_ID);
                    if request.op == OpCode::CLOSE_SESSION && check == SessionCheck::Ok {
                        self.tracker.set_closing(request.session);
                        self.removed.push(request.session);
                    }
                    self.propose(&request, check);
                }
            },
        }
    }

    fn propose(&mut self, request: &Request, check: SessionCheck) {
        self.zxid = self.zxid.next();
        let db = self.frontend.replica.read();
        let now = WallMs(wall_ms());
        let entry = self.preparer.prepare(&db, request, check, self.zxid, now);
        self.batch.push(entry.into_owned());
    }

    fn flush(&mut self) {
        self.frontend.apply(&self.batch);
        self.batch.clear();
        for session in self.removed.drain(..) {
            self.tracker.remove(session);
        }
    }
}

/// A running server.
pub struct Server {
    pub frontend: Arc<Frontend>,
    pub address: SocketAddr,
    tasks: Sender<Task>,
    listener: tokio::task::JoinHandle<()>,
}

impl Drop for Server {
    fn drop(&mut self) {
        self.listener.abort();
    }
}

impl Server {
    /// Starts a server that ends when it is dropped.
    pub fn start(
        config: FrontendConfig,
        tick_ms: i32,
        address: SocketAddr,
    ) -> std::io::Result<Server> {
        let listener = Listener::bind(address, config.client.listen_backlog)?;
        let address = listener.local_address()?;
        let (tasks, inbox) = channel();
        let backends = Backends::new(Arc::new(Loopback(tasks.clone())));
        let frontend = Frontend::new(config, Database::new(), backends, WallMs(wall_ms()));
        frontend.start_serving(Serving::Standalone);
        let engine = Engine {
            frontend: Arc::clone(&frontend),
            preparer: Preparer::new(PrepareSettings::default()),
            tracker: SessionTracker::new(tick_ms),
            zxid: Zxid::new(Epoch(1), 0),
            started: Instant::now(),
            batch: Vec::new(),
            removed: Vec::new(),
        };
        // The thread ends when the frontend and the server are dropped, which hold its channel.
        std::thread::spawn(move || engine.run(&inbox));
        let words = four_letter::handler(Arc::new(AdminContext::new(Arc::clone(&frontend))));
        let listener = tokio::spawn(listener.run(Arc::clone(&frontend), words));
        Ok(Server { frontend, address, tasks, listener })
    }

    /// Stops processing writes until the returned value is dropped.
    pub fn pause_writes(&self) -> Sender<()> {
        let (paused, end) = channel();
        let _ = self.tasks.send(Task::Pause(end));
        paused
    }
}
