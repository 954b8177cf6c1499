//! What can be measured. The comparison is published; the other topics help to find costs.

use crate::figures::count;
use crate::floor::RECORD_BYTES;
use crate::library::{KEYS, Requests, Workers};
use crate::load::Load;
use crate::load::Requests::{Creates, Deletes, Mix, Multis, Reads, Scattered, Writes};
use clap::ValueEnum;
use nix::sys::signal::Signal;
use std::time::Duration;

// The measurements that the README shows.
pub(crate) const MANY_WRITERS: &str = "512 writers";
pub(crate) const ONE_WRITER: &str = "one writer";
pub(crate) const MOSTLY_READS: &str = "95 % reads, 512 workers";
pub(crate) const LISTS: &str = "lists of 10,000 children";
pub(crate) const CLICKHOUSE: &str = "ClickHouse's mix of lists and multis";
pub(crate) const PINOT: &str = "24 watchers read a new value of up to 1 MB";
pub(crate) const REGISTRY: &str = "1,000 of 10,000 sessions list a changed service";
pub(crate) const IDLE: &str = "no clients";
pub(crate) const SILENT_LEADER: &str = "the leader goes silent";
pub(crate) const KILLED_LEADER: &str = "the leader is killed";

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Topic {
    /// Loads and fail-overs through ordinary client libraries, beside Apache's server and etcd
    Comparison,
    /// Each kind of request, with few nodes and without snapshots or TLS
    Throughput,
    /// Values of 100 bytes to 100 KB
    Values,
    /// Ensembles of one, three and five members
    Members,
    /// TLS for clients, and between members
    Tls,
    /// 10 to 1,000 connections
    Connections,
    /// Trees of 100,000 to 10 million nodes: memory, snapshots, restart and catch-up
    Tree,
    /// Up to 100,000 watches of up to 10,000 clients
    Watches,
    /// Up to 10,000 idle sessions
    Sessions,
    /// What one hostile client costs all others, without Apache's server
    Hostile,
    /// Ten times the writes that an ensemble can take, for a minute
    Overload,
    /// The cost and lag of an archive, and the time of a restore, without Apache's server
    Backup,
    /// The members' memory during hours of mixed load, without Apache's server
    Soak,
}

/// What runs on one ensemble.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Work {
    /// Requests through an ordinary client library.
    Library(Workers),
    /// The same, with this time for a round trip between two members.
    Distant(Workers, Duration),
    /// A session asks for a few of its many ephemeral nodes.
    Ephemerals,
    /// No client is connected.
    Idle,
    /// Requests from the benchmark's own client.
    Load(Load),
    /// The same with TLS.
    SecureLoad(Load),
    /// Ends the leader with a signal.
    FailOver(Signal),
    Tree {
        nodes: usize,
    },
    Watches {
        watches: usize,
    },
    Sessions {
        clients: usize,
    },
    /// Writes to a file, without a server.
    Disk,
}

/// A measurement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Step {
    pub(crate) name: String,
    pub(crate) size: Option<u64>,
    pub(crate) work: Work,
}

impl Step {
    /// Its name, with its size if it has one.
    pub(crate) fn label(&self, topic: Topic) -> String {
        match self.size {
            None => self.name.clone(),
            Some(size) => format!("{}, {} {}", self.name, count(size), topic.size_unit()),
        }
    }
}

/// How an ensemble is configured.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Config {
    /// Without snapshots or TLS.
    Plain,
    /// With TLS on a second port of a single server.
    ClientTls,
    MemberTls,
    /// Zabra has the operator's settings, and its peers have their best ones.
    Comparison(Variant),
}

/// How an ensemble of the comparison differs from the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Variant {
    Usual,
    /// The members talk through relays.
    Distant,
    /// The only one without [`KEYS`]. Apache's server has its defaults, with which it wakes least often.
    Idle,
}

/// An ensemble and the measurements that run on it one after the other.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Setup {
    /// A letter for each member: `x` is a voter, `o` an observer.
    pub(crate) layout: &'static str,
    pub(crate) config: Config,
    pub(crate) steps: Vec<Step>,
}

impl Setup {
    fn new(layout: &'static str, steps: Vec<Step>) -> Self {
        Setup { layout, config: Config::Plain, steps }
    }
}

fn loads(layout: &'static str, loads: &[Load]) -> Setup {
    let step = |load: &Load| Step {
        name: match layout.len() {
            1 => format!("{load}, one member"),
            _ => load.to_string(),
        },
        size: None,
        work: Work::Load(*load),
    };
    Setup::new(layout, loads.iter().map(step).collect())
}

fn sized(layout: &'static str, steps: impl IntoIterator<Item = (String, usize, Work)>) -> Setup {
    let steps =
        steps.into_iter().map(|(name, size, work)| Step { name, size: Some(size as u64), work });
    Setup::new(layout, steps.collect())
}

impl Topic {
    /// What [`Step::size`] counts.
    pub(crate) fn size_unit(self) -> &'static str {
        match self {
            Topic::Values => "bytes",
            Topic::Members => "members",
            Topic::Connections => "connections",
            Topic::Tree => "nodes",
            Topic::Watches => "watches",
            Topic::Sessions => "sessions",
            Topic::Comparison
            | Topic::Throughput
            | Topic::Tls
            | Topic::Hostile
            | Topic::Overload
            | Topic::Backup
            | Topic::Soak => "",
        }
    }

    /// Whether all runs use the same ensembles. The other topics measure the memory or the start
    /// of new servers, or leave sessions or snapshots that would disturb another server's turn.
    pub(crate) fn shares_ensembles(self) -> bool {
        matches!(
            self,
            Topic::Throughput | Topic::Values | Topic::Members | Topic::Tls | Topic::Connections
        )
    }

    pub(crate) fn setups(self) -> Vec<Setup> {
        match self {
            Topic::Throughput => throughput_setups(),
            Topic::Comparison => comparison_setups(),
            Topic::Values => {
                let sizes = [100, 1_000, 10_000, 100_000].into_iter();
                let steps = sizes.flat_map(|data_bytes| {
                    writes_and_reads(30, 1).map(|load| {
                        let load = Load { data_bytes, ..load };
                        (load.to_string(), data_bytes, Work::Load(load))
                    })
                });
                vec![sized("xxx", steps)]
            }
            Topic::Members => {
                let layouts = ["x", "xxx", "xxxxx"].into_iter();
                let setup = |layout: &'static str| {
                    let load = Load::new(Writes, 30, 32);
                    let step = (load.to_string(), layout.len(), Work::Load(load));
                    sized(layout, [step])
                };
                layouts.map(setup).collect()
            }
            Topic::Tls => tls_setups(),
            Topic::Connections => {
                let counts = [10, 100, 1_000].into_iter();
                let steps = counts.flat_map(|clients| {
                    writes_and_reads(clients, 1).map(|load| {
                        let name = if load.requests == Writes { "writes" } else { "reads" };
                        let name = format!("{name}, one request on each connection");
                        (name, clients, Work::Load(load))
                    })
                });
                vec![sized("xxx", steps)]
            }
            Topic::Tree => {
                let sizes = [100_000, 1_000_000, 10_000_000].into_iter();
                let setup = |nodes| {
                    sized(
                        "xo",
                        [("all nodes without data".to_owned(), nodes, Work::Tree { nodes })],
                    )
                };
                sizes.map(setup).collect()
            }
            Topic::Watches => {
                let sizes = [100, 1_000, 10_000, 100_000].into_iter();
                let step = |watches| {
                    (
                        "one transaction fires all watches".to_owned(),
                        watches,
                        Work::Watches { watches },
                    )
                };
                vec![sized("xxx", sizes.map(step))]
            }
            Topic::Sessions => {
                let sizes = [1_000, 10_000].into_iter();
                let step = |clients| {
                    ("clients that only send pings".to_owned(), clients, Work::Sessions { clients })
                };
                vec![sized("xxx", sizes.map(step))]
            }
            Topic::Hostile | Topic::Overload | Topic::Backup | Topic::Soak => Vec::new(),
        }
    }
}

fn writes_and_reads(clients: usize, outstanding: usize) -> [Load; 2] {
    [Writes, Reads].map(|requests| Load::new(requests, clients, outstanding))
}

fn comparison_setups() -> Vec<Setup> {
    let keys = |count, read_percent| Workers { count, requests: Requests::Keys { read_percent } };
    let workers = |count, read_percent| Work::Library(keys(count, read_percent));
    let distant = |count, ms| Work::Distant(keys(count, 0), Duration::from_millis(ms));
    let application = |count, application| {
        Work::Library(Workers { count, requests: Requests::Application(application) })
    };
    let setup = |variant, steps: &[(&str, Work)]| {
        let step = |&(name, work): &(&str, Work)| Step { name: name.into(), size: None, work };
        let steps = steps.iter().map(step).collect();
        Setup { config: Config::Comparison(variant), ..Setup::new("xxx", steps) }
    };
    let batches = Load::new(Scattered { nodes: KEYS, read_percent: 0 }, 16, 32);
    let loads = [
        (MANY_WRITERS, workers(512, 0)),
        ("64 writers", workers(64, 0)),
        (ONE_WRITER, workers(1, 0)),
        (MOSTLY_READS, workers(512, 95)),
        (LISTS, application(8, "lists")),
        (CLICKHOUSE, application(64, "clickhouse")),
        ("getEphemerals finds 10 of 10,000", Work::Ephemerals),
        (PINOT, application(1, "pinot")),
        ("writes in batches of 32, which common libraries do not send", Work::Load(batches)),
        // In this order no member restarts. A JVM that has just started would be slow in an election.
        (SILENT_LEADER, Work::FailOver(Signal::SIGSTOP)),
        (KILLED_LEADER, Work::FailOver(Signal::SIGKILL)),
    ];
    let distances = [
        ("512 writers, members 25 ms apart", distant(512, 25)),
        ("one writer, members 2 ms apart", distant(1, 2)),
    ];
    vec![
        setup(Variant::Usual, &loads),
        setup(Variant::Distant, &distances),
        setup(Variant::Idle, &[(IDLE, Work::Idle)]),
        // Last, because a virtual machine can stall for a while after its clients have freed their memory.
        setup(Variant::Usual, &[(REGISTRY, application(1, "registry"))]),
    ]
}

fn throughput_setups() -> Vec<Setup> {
    vec![
        Setup::new(
            "x",
            vec![Step {
                name: format!("writes to a file with fdatasync, {RECORD_BYTES} bytes each"),
                size: None,
                work: Work::Disk,
            }],
        ),
        loads("x", &[Load::new(Writes, 32, 32)]),
        loads(
            "xxx",
            &[
                Load::new(Writes, 30, 32),
                Load::new(Writes, 99, 1),
                Load::new(Writes, 1, 1),
                Load::new(Reads, 30, 64),
                Load::new(Reads, 99, 1),
                Load::new(Mix, 30, 30),
                Load::new(Multis, 30, 32),
                Load::new(Creates, 30, 32),
                Load::new(Deletes, 30, 32),
            ],
        ),
    ]
}

fn tls_setups() -> Vec<Setup> {
    let step = |name, work| Step { name, size: None, work };
    let steps = writes_and_reads(30, 32).into_iter().flat_map(|load| {
        [
            step(load.to_string(), Work::Load(load)),
            step(format!("{load}, TLS"), Work::SecureLoad(load)),
        ]
    });
    let between_members = [(30, 32), (1, 1)].map(|(clients, outstanding)| {
        let load = Load::new(Writes, clients, outstanding);
        step(format!("{load}, TLS between three members"), Work::Load(load))
    });
    vec![
        Setup { config: Config::ClientTls, ..Setup::new("x", steps.collect()) },
        Setup { config: Config::MemberTls, ..Setup::new("xxx", between_members.into()) },
    ]
}
