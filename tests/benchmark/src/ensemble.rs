//! The servers that are measured. They run on the loopback interface and on a real disk.

use crate::floor::ReferenceServer;
use crate::load::{DATA_BYTES, Target};
use crate::topics::{Config, Setup};
use crate::{operator, tree};
use harness::http::SUPER_DIGEST;
use harness::pki::Authority;
use harness::{Context, Ensemble, Outcome, Programs, free_ports};
use std::net::{Ipv4Addr, SocketAddr};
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
/// Options of Apache's JVM, chosen by measurements. The harness chooses options for a quick start,
/// which the first ones revoke.
const JVM_OPTIONS: [&str; 6] = [
    "-XX:-UseSerialGC",
    "-XX:TieredStopAtLevel=4",
    "-XX:+UseParallelGC",
    "-Xmx2g",
    // The warm-up would miss the CPU time of a compiler thread that has ended.
    "-XX:-UseDynamicNumberOfCompilerThreads",
    "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
];

/// A server that is measured.
#[derive(Clone, Debug)]
pub(crate) struct Candidate {
    pub(crate) name: &'static str,
    /// `None` for a [`ReferenceServer`].
    pub(crate) programs: Option<Programs>,
    pub(crate) is_apache: bool,
    /// Further options of its JVM.
    pub(crate) jvm_options: Vec<String>,
}

impl Candidate {
    /// Starts an ensemble.
    pub(crate) fn start(&self, setup: &Setup) -> Outcome<Servers> {
        let mut servers = Servers::default();
        let Some(programs) = &self.programs else {
            let references = setup.layout.chars().map(|_| ReferenceServer::start());
            servers.references = references.collect::<Outcome<_>>()?;
            return Ok(servers);
        };
        let (voter, observer) = if self.is_apache { ("J", "j") } else { ("S", "s") };
        let layout = setup.layout.replace('x', voter).replace('o', observer);
        let secure_port = free_ports(1)[0];
        let mut config = match setup.config {
            Config::Plain | Config::Operator => String::new(),
            Config::ClientTls => client_tls_config(secure_port, self.is_apache),
            Config::MemberTls => MEMBER_TLS_CONFIG.into(),
        };
        if setup.layout.contains('o') {
            config += tree::CONFIG;
            config += SUPER_DIGEST;
        }
        let mut ensemble = configure(programs, &layout, &config)?;
        if setup.config == Config::Operator {
            operator::configure(&mut ensemble)?;
        } else if setup.config != Config::Plain {
            let authority = Arc::new(Authority::new("benchmark"));
            for member in &ensemble.members {
                authority.write_stores(&member.dir).context("write the certificates")?;
            }
            let address = SocketAddr::from((Ipv4Addr::LOCALHOST, secure_port));
            servers.secure = (setup.config == Config::ClientTls).then_some((address, authority));
        }
        if self.is_apache {
            for member in &mut ensemble.members {
                if setup.layout.contains('o') {
                    member.options.extend(tree::JVM_OPTIONS.map(String::from));
                }
                member.options.extend(self.jvm_options.iter().cloned());
            }
        }
        ensemble.start_all()?;
        if setup.config == Config::Operator {
            tree::fill(&ensemble.members[ensemble.leader()?], operator::NODES, &[7; DATA_BYTES])?;
        }
        servers.ensemble = Some(ensemble);
        Ok(servers)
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

fn configure(programs: &Programs, layout: &str, config: &str) -> Outcome<Ensemble> {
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
            if member.is_java() { &JVM_OPTIONS } else { &["--log-level", "warn"] };
        member.options = options.iter().map(ToString::to_string).collect();
    }
    Ok(ensemble)
}

/// Running servers.
#[derive(Default)]
pub(crate) struct Servers {
    references: Vec<ReferenceServer>,
    ensemble: Option<Ensemble>,
    /// Where clients connect with TLS.
    secure: Option<(SocketAddr, Arc<Authority>)>,
}

impl Servers {
    pub(crate) fn ensemble(&mut self) -> Outcome<&mut Ensemble> {
        let ensemble = self.ensemble.as_mut();
        ensemble.ok_or_else(|| "a reference server is no ensemble".into())
    }

    /// Where clients connect without TLS. Followers come first, so that a single client always has
    /// the longer way.
    pub(crate) fn targets(&self) -> Outcome<Vec<Target>> {
        let target = |client, pid| Target { client, pid, authority: None };
        let references = self.references.iter();
        let references = references.map(|server| Ok(target(server.client, server.process.id())));
        let members = self.ensemble.iter().flat_map(|ensemble| &ensemble.members);
        let mut members = members.collect::<Vec<_>>();
        members.sort_by_cached_key(|member| member.mode().as_deref() != Some("follower"));
        references
            .chain(members.into_iter().map(|member| Ok(target(member.client, member.pid()?))))
            .collect()
    }

    /// Where clients connect with TLS.
    pub(crate) fn secure_targets(&self) -> Outcome<Vec<Target>> {
        let (client, authority) = self.secure.clone().ok_or("the servers have no TLS")?;
        let mut targets = self.targets()?;
        for target in &mut targets {
            (target.client, target.authority) = (client, Some(authority.clone()));
        }
        Ok(targets)
    }
}

impl From<Ensemble> for Servers {
    fn from(ensemble: Ensemble) -> Self {
        Servers { references: Vec::new(), ensemble: Some(ensemble), secure: None }
    }
}

impl Drop for Servers {
    /// Frees the processors before the next servers start.
    fn drop(&mut self) {
        for member in self.ensemble.iter_mut().flat_map(|all| &mut all.members) {
            member.kill();
        }
    }
}

/// Where clients connect to all members but one.
pub(crate) fn clients_except(ensemble: &Ensemble, except: Option<usize>) -> Vec<SocketAddr> {
    let members = ensemble.members.iter().enumerate();
    members.filter(|(index, _)| Some(*index) != except).map(|(_, member)| member.client).collect()
}
