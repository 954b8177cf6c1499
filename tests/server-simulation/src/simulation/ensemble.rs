//! The members: the server's own `engine::run` as a process on a simulated host.

use super::plan::{DATA_DIR, Plan};
use super::timeline;
use harness::http::SUPERUSER;
use harness::pki::Authority;
use harness::{Client, Connect, Context as _, Outcome};
use histories::reconfigurer::Members;
use simulated_linux::{Hardware, Host, Link, Process};
use std::fs;
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::thread::{sleep, spawn};
use std::time::Duration;
use tokio::runtime::Builder;
use zabra::engine::{self, StopHandle};
use zk_config::{IdNeed, read_config};

pub(super) const QUORUM_PORT: u16 = 2888;
pub(super) const ELECTION_PORT: u16 = 3888;

const ZOO_CFG: &str = "/zoo.cfg";
/// How long a member that is not paused takes to answer a four-letter word.
const RESPONSE_LIMIT: Duration = Duration::from_millis(50);
/// How long a request may take while no member has a fault.
const REQUEST_LIMIT: Duration = Duration::from_secs(5);

pub(super) struct Member {
    pub(super) host: Host,
    pub(super) process: Process,
    pub(super) is_paused: bool,
    /// When each of its processes was started.
    pub(super) starts: Vec<Duration>,
    zoo_cfg: String,
    stop: StopHandle,
    /// Whether the server was asked to stop.
    is_stopping: Arc<AtomicBool>,
    /// Whether its disk may have reported an error. That, too, lets the server end.
    pub(super) may_fail: Arc<AtomicBool>,
}

impl Member {
    fn start(host: Host, zoo_cfg: String, may_fail: Arc<AtomicBool>) -> Self {
        let (stop, is_stopping) = (StopHandle::default(), Arc::<AtomicBool>::default());
        let (handle, text) = (stop.clone(), zoo_cfg.clone());
        let excuses = [Arc::clone(&is_stopping), Arc::clone(&may_fail)];
        let process = host.spawn(move || {
            let end = format!("the server has ended: {:?}", serve(&text, handle));
            timeline::record(&end);
            assert!(excuses.iter().any(|excuse| excuse.load(Relaxed)), "{}: {end}", host.name());
        });
        let starts = vec![simulated_linux::now()];
        Member { host, process, is_paused: false, starts, zoo_cfg, stop, is_stopping, may_fail }
    }

    pub(super) fn address(&self) -> SocketAddr {
        (self.host.ip(), 2181).into()
    }

    /// Starts the server if it has ended, and resumes it if it is paused.
    pub(super) fn ensure_running(&mut self) {
        self.process.resume();
        self.is_paused = false;
        if !self.process.is_running() {
            let started =
                Member::start(self.host, self.zoo_cfg.clone(), Arc::clone(&self.may_fail));
            let starts = [self.starts.as_slice(), &started.starts].concat();
            *self = Member { starts, ..started };
        }
    }

    pub(super) fn is_stopping(&self) -> bool {
        self.is_stopping.load(Relaxed)
    }

    /// As by SIGTERM.
    pub(super) fn terminate(&self) {
        self.is_stopping.store(true, Relaxed);
        if !self.stop.request() {
            self.process.kill();
        }
    }

    /// Returns at once. A member that does not lead refuses the request.
    pub(super) fn request_hand_over(&self) {
        let admin = (self.host.ip(), 8080).into();
        let request = format!(
            "POST /commands/hand_over HTTP/1.0\r\nAuthorization: {SUPERUSER}\r\nContent-Length: 0\r\n\r\n"
        );
        spawn(move || harness::four_letter_word(admin, &request, REQUEST_LIMIT));
    }

    /// `None` if the member does not serve.
    fn mode(&self) -> Option<String> {
        let runs = self.process.is_running() && !self.is_paused;
        runs.then(|| harness::mode(self.address(), RESPONSE_LIMIT))?
    }
}

/// What `zabra run` does.
fn serve(zoo_cfg: &str, stop: StopHandle) -> Outcome {
    // A reconfig changes this file, but the operator's pods always start with the original.
    while fs::write(ZOO_CFG, zoo_cfg).is_err() {
        sleep(Duration::from_secs(1));
    }
    let config = read_config(Path::new(ZOO_CFG), &[], IdNeed::Required).context("read zoo.cfg")?;
    // The end of a process drops nothing.
    let runtime = |threads| {
        let built = Builder::new_multi_thread().enable_all().worker_threads(threads).build();
        built.map(std::mem::ManuallyDrop::new).context("start tokio")
    };
    let (clients, peers) = (runtime(2)?, runtime(1)?);
    clients.block_on(engine::run(config, peers.handle(), stop)).context("the server has failed")
}

pub(super) struct Ensemble {
    /// The first one has the id 1.
    pub(super) members: Vec<Member>,
    /// Faults can separate the members from this host, but not from the one that checks them.
    pub(super) clients: Host,
    /// How long the members may take to serve once all faults have ended. That includes TCP's wait
    /// before it repeats a packet.
    patience: Duration,
}

impl Ensemble {
    pub(super) fn start(plan: &Plan) -> Outcome<Self> {
        let (mut members, authority) = (Vec::new(), Authority::new("members"));
        for (id, hardware) in (1..).zip(&plan.machines) {
            let host = Host::new(&format!("member{id}"), *hardware);
            let key = authority.issue_for(&host.name(), &[host.ip().into()]);
            let trusted = authority.certificate.clone();
            let prepared = host.call(move || {
                key.write(Path::new("/key.pem"))?;
                fs::write("/trust.pem", trusted)?;
                let data = Path::new(DATA_DIR);
                fs::create_dir(data)?;
                fs::write(data.join("myid"), id.to_string())?;
                fs::write(data.join("initialize"), "")
            });
            prepared.transpose().context("prepare a disk")?;
            host.sync();
            members.push(Member::start(host, plan.zoo_cfg(), Arc::default()));
        }
        let clients = Host::new("clients", Hardware::default());
        let patience = plan.tick * plan.init_limit * 3 + Duration::from_secs(30);
        Ok(Ensemble { members, clients, patience })
    }

    /// Replaces every link between two members.
    pub(super) fn set_links(&self, link: Link) {
        for from in &self.members {
            let others = self.members.iter().filter(|to| to.host != from.host);
            others.for_each(|to| from.host.set_link(to.host, link));
        }
    }

    /// A new session of the superuser, from the host that faults do not separate from the members.
    pub(super) fn connect_as_superuser(&self, member: usize) -> io::Result<Client> {
        let address = self.members[member].address();
        let mut client = Client::connect_timeout(address, &Connect::default(), REQUEST_LIMIT)?;
        client.log_in_as_superuser()?;
        Ok(client)
    }

    /// The members that say that they order the writes. One of them may have been replaced.
    pub(super) fn leaders(&self) -> Vec<usize> {
        (0..self.members.len()).filter(|member| leads(&self.members[*member].mode())).collect()
    }

    /// Calls `ask` until it returns `Ok`, or returns its last error.
    pub(super) fn wait_for<T>(&self, mut ask: impl FnMut() -> Outcome<T>) -> Outcome<T> {
        let started = simulated_linux::now();
        loop {
            let answer = ask();
            let waited = simulated_linux::now() - started;
            if answer.is_ok() || waited > self.patience {
                return answer.context(format_args!("after {waited:.0?} without faults"));
            }
            sleep(waited / 2 + Duration::from_millis(100));
        }
    }

    /// Waits until all members serve, and exactly one of them orders the writes. Returns that one.
    pub(super) fn wait_until_all_serve(&self) -> Outcome<usize> {
        self.wait_for(|| {
            let modes: Vec<_> = self.members.iter().map(Member::mode).collect();
            let mut leaders = (0..modes.len()).filter(|member| leads(&modes[*member]));
            match (leaders.next(), leaders.next()) {
                (Some(leader), None) if !modes.contains(&None) && !is_read_only(&modes) => {
                    Ok(leader)
                }
                _ => Err(format!("the members' modes are {modes:?}")),
            }
        })
    }
}

fn leads(mode: &Option<String>) -> bool {
    matches!(mode.as_deref(), Some("leader" | "standalone"))
}

fn is_read_only(modes: &[Option<String>]) -> bool {
    modes.iter().flatten().any(|mode| mode == "read-only")
}

impl Members for Ensemble {
    fn client_addresses(&self) -> Vec<SocketAddr> {
        self.members.iter().map(Member::address).collect()
    }

    fn running(&self) -> Vec<usize> {
        let runs = |member: &Member| member.process.is_running() && !member.is_paused;
        (0..self.members.len()).filter(|member| runs(&self.members[*member])).collect()
    }

    fn current_leader(&self) -> Option<usize> {
        self.members.iter().position(|member| leads(&member.mode()))
    }
}
