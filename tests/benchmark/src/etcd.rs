//! A cluster of etcd on the loopback interface.

use crate::load::{Target, leader_last};
use harness::http::Request;
use harness::{Context, Outcome, free_ports};
use std::fs::File;
use std::net::{Ipv4Addr, SocketAddr};
use std::process::{Child, Command};
use tempfile::TempDir;

/// `docs/inside/performance.md` gives the reason for each.
const SETTINGS: [(&str, &str); 5] = [
    ("ETCD_LOG_LEVEL", "error"),
    ("ETCD_BACKEND_BATCH_INTERVAL", "2s"),
    ("ETCD_BACKEND_BATCH_LIMIT", "100000"),
    ("ETCD_SNAPSHOT_COUNT", "100000"),
    ("GOGC", "400"),
];

pub(crate) struct Cluster {
    members: Vec<Member>,
    _dir: TempDir,
}

/// It is killed when it is dropped.
struct Member {
    client: SocketAddr,
    process: Child,
}

impl Cluster {
    pub(crate) fn start(size: usize) -> Outcome<Self> {
        let dir = TempDir::new().context("create a directory")?;
        let ports = free_ports(2 * size);
        let (client_ports, peer_ports) = ports.split_at(size);
        let peer_url = |index: usize| format!("http://127.0.0.1:{}", peer_ports[index]);
        let all = Vec::from_iter((0..size).map(|index| format!("{index}={}", peer_url(index))));
        let cpus = std::thread::available_parallelism().map_or(1, usize::from);

        let mut members = Vec::new();
        for (index, port) in client_ports.iter().enumerate() {
            let client = SocketAddr::from((Ipv4Addr::LOCALHOST, *port));
            let log = File::create(dir.path().join(format!("{index}.log")));
            let mut command = Command::new(crate::variable("BENCHMARK_ETCD")?);
            command.current_dir(&dir).stderr(log.context("create etcd's log")?).args([
                format!("--name={index}"),
                format!("--listen-client-urls=http://{client}"),
                format!("--advertise-client-urls=http://{client}"),
                format!("--listen-peer-urls={}", peer_url(index)),
                format!("--initial-advertise-peer-urls={}", peer_url(index)),
                format!("--initial-cluster={}", all.join(",")),
            ]);
            command.envs(SETTINGS).env("GOMAXPROCS", cpus.div_ceil(size).to_string());
            let process = command.spawn().context("start etcd")?;
            members.push(Member { client, process });
        }
        Ok(Cluster { members, _dir: dir })
    }

    /// Waits until all members serve, and returns them. The leader is the last one.
    pub(crate) fn targets(&self) -> Outcome<Vec<Target>> {
        leader_last(&self.members, |member| {
            let page = |path| Request::new(member.client, "GET", path).fetch().ok();
            let _ready = page("/readyz")?;
            let is_leader = page("/metrics")?.contains("\netcd_server_is_leader 1\n");
            Some((Target::plain(member.client, member.process.id()), is_leader))
        })
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        crate::kill(&mut self.process);
    }
}
