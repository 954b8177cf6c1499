//! A cluster of etcd on the loopback interface.

use crate::distance::relay_to;
use crate::load::{Target, leader_last};
use harness::http::Request;
use harness::{Context, Delay, Outcome, free_ports};
use std::fs::File;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::process::{Child, Command};
use tempfile::TempDir;

/// `docs/inside/performance.md` gives the reason for each.
const SETTINGS: [(&str, &str); 4] = [
    ("ETCD_BACKEND_BATCH_INTERVAL", "2s"),
    ("ETCD_BACKEND_BATCH_LIMIT", "100000"),
    ("ETCD_SNAPSHOT_COUNT", "100000"),
    ("GOGC", "400"),
];

/// The number of lines of each member's log that an error shows.
const LOG_TAIL_LINES: usize = 10;

pub(crate) struct Cluster {
    members: Vec<Member>,
    _dir: TempDir,
}

/// It is killed when it is dropped.
struct Member {
    client: SocketAddr,
    process: Child,
    log: PathBuf,
}

impl Cluster {
    pub(crate) fn start(size: usize, is_tuned: bool, delay: Option<&Delay>) -> Outcome<Self> {
        let dir = TempDir::new().context("create a directory")?;
        let ports = free_ports(2 * size);
        let (client_ports, peer_ports) = ports.split_at(size);
        let advertise = |&port: &u16| delay.map_or(Ok(port), |delay| relay_to(port, delay));
        let advertised = peer_ports.iter().map(advertise).collect::<Outcome<Vec<_>>>()?;
        let peer_url = |index: usize| format!("http://127.0.0.1:{}", advertised[index]);
        let all = Vec::from_iter((0..size).map(|index| format!("{index}={}", peer_url(index))));
        let cpus = std::thread::available_parallelism().map_or(1, usize::from);

        let mut members = Vec::new();
        for (index, port) in client_ports.iter().enumerate() {
            let client = SocketAddr::from((Ipv4Addr::LOCALHOST, *port));
            let log = dir.path().join(format!("{index}.log"));
            let stderr = File::create(&log).context("create etcd's log")?;
            let mut command = Command::new(crate::variable("BENCHMARK_ETCD")?);
            command.current_dir(&dir).stderr(stderr).args([
                format!("--name={index}"),
                format!("--listen-client-urls=http://{client}"),
                format!("--advertise-client-urls=http://{client}"),
                format!("--listen-peer-urls=http://127.0.0.1:{}", peer_ports[index]),
                format!("--initial-advertise-peer-urls={}", peer_url(index)),
                format!("--initial-cluster={}", all.join(",")),
            ]);
            command.arg("--log-level=error");
            if is_tuned {
                command.envs(SETTINGS).env("GOMAXPROCS", cpus.div_ceil(size).to_string());
            }
            let process = command.spawn().context("start etcd")?;
            members.push(Member { client, process, log });
        }
        Ok(Cluster { members, _dir: dir })
    }

    /// Waits until all members serve, and returns them. The leader is the last one.
    pub(crate) fn targets(&self) -> Outcome<Vec<Target>> {
        let targets = leader_last(&self.members, |member| {
            let page = |path| Request::new(member.client, "GET", path).fetch().ok();
            let _ready = page("/readyz")?;
            let is_leader = page("/metrics")?.contains("\netcd_server_is_leader 1\n");
            Some((Target::plain(member.client, member.process.id()), is_leader))
        });

        // The logs are deleted with the cluster, so the error has to show them.
        targets.map_err(|error| {
            let logs = Vec::from_iter(self.members.iter().map(Member::log_tail));
            format!("{error}\n{}", logs.join("\n"))
        })
    }
}

impl Member {
    fn log_tail(&self) -> String {
        let tail = harness::log_tail(&self.log, LOG_TAIL_LINES);
        format!("the log of etcd at {} ends with:\n{tail}", self.client)
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        crate::kill(&mut self.process);
    }
}
