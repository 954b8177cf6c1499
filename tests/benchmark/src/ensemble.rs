//! The servers that are measured. They run on the loopback interface and on a real disk.

use crate::floor::ReferenceServer;
use crate::library::{self, Protocol};
use crate::load::{Target, leader_last};
use crate::topics::{Config, Setup, Variant};
use crate::{apache, distance, etcd, operator, tree};
use harness::http::SUPER_DIGEST;
use harness::pki::Authority;
use harness::{Context, Delay, Ensemble, Outcome, Programs, free_ports};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use tempfile::TempDir;

/// Members of most ensembles.
pub(crate) const MEMBERS: usize = 3;
/// Lines of every `zoo.cfg` but the operator's. A benchmark's own lines take their place.
const CONFIG: [&str; 8] = [
    // As in Apache's sample configuration.
    "tickTime=2000",
    "initLimit=10",
    "syncLimit=5",
    "preAllocSize=65536",
    // With the default, the servers write snapshots all the time under these loads.
    "snapCount=1000000000",
    "snapSizeLimitInKb=-1",
    // The check of old files would run during another server's turn.
    "diskCheckIntervalSeconds=0",
    // The default would throttle some of these loads.
    "globalOutstandingLimit=10000",
];
const MEMBER_TLS_CONFIG: &str = "sslQuorum=true\n\
    ssl.quorum.keyStore.location=DIR/key.pem\nssl.quorum.trustStore.location=DIR/trust.pem\n";

/// A server that is measured.
#[derive(Clone, Debug)]
pub(crate) struct Candidate {
    pub(crate) name: &'static str,
    pub(crate) kind: Kind,
    /// Otherwise a peer has its defaults in the comparison.
    pub(crate) is_tuned: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// A build of this project's server.
    Zabra(PathBuf),
    Apache {
        jvm_options: Vec<String>,
    },
    Etcd,
    /// A [`ReferenceServer`].
    Reference,
}

impl Candidate {
    pub(crate) fn is_apache(&self) -> bool {
        matches!(self.kind, Kind::Apache { .. })
    }

    fn has_netty(&self) -> bool {
        matches!(&self.kind, Kind::Apache { jvm_options } if jvm_options.iter().any(|option| option == apache::NETTY))
    }

    fn is_apache_with_defaults(&self, setup: &Setup) -> bool {
        self.is_apache()
            && matches!(setup.config, Config::Comparison(variant) if !self.is_tuned || variant == Variant::Idle)
    }

    /// Starts an ensemble, and creates the keys that its measurements need. Distant members have `delay`
    /// between them.
    pub(crate) fn start(&self, setup: &Setup, delay: &Delay) -> Outcome<Servers> {
        let delay = (setup.config == Config::Comparison(Variant::Distant)).then_some(delay);
        let servers = match &self.kind {
            Kind::Zabra(server) => self.start_zookeeper(&Programs::ours(server), setup, delay)?,
            Kind::Apache { .. } => self.start_zookeeper(&Programs::from_env()?, setup, delay)?,
            Kind::Etcd => {
                Servers::Etcd(etcd::Cluster::start(setup.layout.len(), self.is_tuned, delay)?)
            }
            Kind::Reference => {
                let references = setup.layout.chars().map(|_| ReferenceServer::start());
                Servers::References(references.collect::<Outcome<_>>()?)
            }
        };
        if matches!(setup.config, Config::Comparison(variant) if variant != Variant::Idle) {
            library::fill(servers.protocol(), &servers.targets()?)?;
        }
        Ok(servers)
    }

    /// Those of Apache's server, after [`apache::JVM_OPTIONS`].
    fn jvm_options(&self, setup: &Setup) -> Vec<String> {
        let Kind::Apache { jvm_options } = &self.kind else { return Vec::new() };
        let of_setup = match setup.config {
            _ if self.is_apache_with_defaults(setup) => {
                return apache::DEFAULT_OPTIONS.iter().map(ToString::to_string).collect();
            }
            Config::Comparison(_) if self.has_netty() => {
                [apache::COMPARISON_OPTIONS, apache::BATCH_AND_FAIL_OVER_OPTIONS].concat()
            }
            Config::Comparison(_) => apache::COMPARISON_OPTIONS.into(),
            _ if setup.layout.contains('o') => tree::JVM_OPTIONS.into(),
            _ => Vec::new(),
        };
        of_setup.into_iter().map(str::to_owned).chain(jvm_options.clone()).collect()
    }

    fn start_zookeeper(
        &self,
        programs: &Programs,
        setup: &Setup,
        delay: Option<&Delay>,
    ) -> Outcome<Servers> {
        let (voter, observer) = if self.is_apache() { ("J", "j") } else { ("S", "s") };
        let layout = setup.layout.replace('x', voter).replace('o', observer);
        let secure_port = free_ports(1)[0];
        let mut config = match setup.config {
            _ if self.is_apache_with_defaults(setup) => apache::DEFAULT_CONFIG.into(),
            Config::Comparison(_) if self.has_netty() => {
                format!("{}preAllocSize=4096\n", apache::COMPARISON_CONFIG)
            }
            Config::Comparison(_) if self.is_apache() => apache::COMPARISON_CONFIG.into(),
            Config::Plain | Config::Comparison(_) => String::new(),
            Config::ClientTls => client_tls_config(secure_port, self.is_apache()),
            Config::MemberTls => MEMBER_TLS_CONFIG.into(),
        };
        if setup.layout.contains('o') {
            config += tree::CONFIG;
            config += SUPER_DIGEST;
        }
        let mut ensemble = configure(programs, &layout, &config)?;

        let mut secure = None;
        if matches!(setup.config, Config::ClientTls | Config::MemberTls) {
            let authority = Arc::new(Authority::new("benchmark"));
            for member in &ensemble.members {
                authority.write_stores(&member.dir).context("write the certificates")?;
            }
            let address = SocketAddr::from((Ipv4Addr::LOCALHOST, secure_port));
            secure = (setup.config == Config::ClientTls).then_some((address, authority));
        }

        if !self.is_apache() && matches!(setup.config, Config::Comparison(_)) {
            operator::configure(&mut ensemble)?;
        }
        for member in &mut ensemble.members {
            member.options.extend(self.jvm_options(setup));
        }
        if let Some(delay) = delay {
            distance::insert_relays(&ensemble, delay)?;
        }
        ensemble.start_all()?;
        Ok(Servers::ZooKeeper { ensemble, secure })
    }
}

/// A configuration with a port for clients with TLS.
fn client_tls_config(port: u16, is_apache: bool) -> String {
    // Apache's default can't do TLS.
    let netty = "serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory\n";
    let factory = if is_apache { netty } else { "" };
    format!(
        "{factory}secureClientPort={port}\nsecureClientPortAddress=127.0.0.1\n\
         ssl.keyStore.location=DIR/key.pem\nssl.trustStore.location=DIR/trust.pem\n\
         ssl.clientAuth=none\n"
    )
}

/// Starts an ensemble of this project's servers.
pub(crate) fn start(programs: &Programs, layout: &str, config: &str) -> Outcome<Ensemble> {
    let mut ensemble = configure(programs, layout, config)?;
    ensemble.start_all()?;
    Ok(ensemble)
}

pub(crate) fn configure(programs: &Programs, layout: &str, config: &str) -> Outcome<Ensemble> {
    let dir = TempDir::new().map_err(|error| format!("can't create a directory: {error}"))?;
    let key = |line: &str| line.split('=').next().map(|key| format!("{key}="));
    let defaults = CONFIG.into_iter().filter(|line| {
        let key = key(line).unwrap_or_default();
        !config.lines().any(|line| line.starts_with(&key))
    });
    let config = defaults.chain(config.lines()).collect::<Vec<_>>();
    let mut ensemble = Ensemble::configure_in(dir, programs, layout, &config.join("\n"))?;
    for member in &mut ensemble.members {
        let options: &[&str] =
            if member.is_java() { &apache::JVM_OPTIONS } else { &["--log-level", "warn"] };
        member.options = options.iter().map(ToString::to_string).collect();
    }
    Ok(ensemble)
}

/// Running servers. They are killed when this is dropped.
pub(crate) enum Servers {
    /// Zabra's or Apache's.
    ZooKeeper {
        ensemble: Ensemble,
        /// Where clients connect with TLS.
        secure: Option<(SocketAddr, Arc<Authority>)>,
    },
    Etcd(etcd::Cluster),
    References(Vec<ReferenceServer>),
}

impl Servers {
    pub(crate) fn protocol(&self) -> Protocol {
        match self {
            Servers::ZooKeeper { .. } | Servers::References(_) => Protocol::ZooKeeper,
            Servers::Etcd(_) => Protocol::Etcd,
        }
    }

    pub(crate) fn ensemble(&mut self) -> Outcome<&mut Ensemble> {
        match self {
            Servers::ZooKeeper { ensemble, .. } => Ok(ensemble),
            _ => Err("this measurement needs Zabra or Apache's server".into()),
        }
    }

    /// Waits until all members serve, and returns where clients connect without TLS. The leader
    /// comes last, so that a single client always has the longer way.
    pub(crate) fn targets(&self) -> Outcome<Vec<Target>> {
        match self {
            Servers::ZooKeeper { ensemble, .. } => leader_last(&ensemble.members, |member| {
                let is_leader = matches!(member.mode()?.as_str(), "leader" | "standalone");
                Some((Target::plain(member.client, member.pid().ok()?), is_leader))
            }),
            Servers::Etcd(cluster) => cluster.targets(),
            Servers::References(servers) => {
                let target =
                    |server: &ReferenceServer| Target::plain(server.client, server.process.id());
                Ok(servers.iter().map(target).collect())
            }
        }
    }

    /// Where clients connect with TLS.
    pub(crate) fn secure_targets(&self) -> Outcome<Vec<Target>> {
        let Servers::ZooKeeper { secure: Some((client, authority)), .. } = self else {
            return Err("the servers have no TLS".into());
        };
        let mut targets = self.targets()?;
        for target in &mut targets {
            (target.client, target.authority) = (*client, Some(authority.clone()));
        }
        Ok(targets)
    }
}

/// Where clients connect to all members but one.
pub(crate) fn clients_except(ensemble: &Ensemble, except: Option<usize>) -> Vec<SocketAddr> {
    let members = ensemble.members.iter().enumerate();
    members.filter(|(index, _)| Some(*index) != except).map(|(_, member)| member.client).collect()
}
