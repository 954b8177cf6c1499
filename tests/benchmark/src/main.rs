//! Measures this project's server beside Apache ZooKeeper's: in turns, on the same machine and with the
//! same configuration. `cargo xtask bench` builds and starts this program.
//!
//! Reading order: [`topics`] lists what is measured, [`load`] has the clients, [`ensemble`] the servers,
//! [`results`] and [`report`] what comes of it.

mod backup;
mod client;
mod ensemble;
mod failover;
mod floor;
mod hostile;
mod load;
mod plot;
mod replication;
mod report;
mod results;
mod sessions;
mod tls;
mod topics;
mod tree;
mod writers;

use clap::Parser;
use ensemble::{Candidate, Servers};
use harness::{Context, Outcome, Programs};
use load::Requests;
use results::{Figures, Sample};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};
use topics::{Setup, Step, Topic, Work};

/// How long a load runs before it is measured.
const WARM_UP: Duration = Duration::from_millis(1_500);
const NETTY: &str = "Apache, Netty";
const NETTY_OPTION: &str =
    "-Dzookeeper.serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory";

/// Measure the server beside Apache ZooKeeper, and write the results to the documentation
#[derive(Debug, Parser)]
#[command(bin_name = "cargo xtask bench")]
struct Options {
    /// What to measure [default: throughput failover]
    topics: Vec<Topic>,
    /// Measure only what has this in its name, such as `reads` or `one client`,
    /// or `1,000,000 nodes`
    #[arg(long, value_name = "TEXT")]
    only: Option<String>,
    /// Compare with this build of the server instead of Apache's; the results are only printed
    #[arg(long, value_name = "FILE")]
    baseline: Option<PathBuf>,
    /// Seconds of each measurement
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..))]
    seconds: u64,
    /// How often each is repeated; the tables have the medians
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..))]
    rounds: u32,
    /// A further option of Apache's JVM; the results are only printed
    #[arg(long, value_name = "OPTION", allow_hyphen_values = true)]
    jvm: Vec<String>,
    /// Measure nothing, and generate the tables and plots from the last results
    #[arg(long)]
    report: bool,
    /// The page for the tables; plots and results.json are in the directory of the same name
    #[arg(
        long,
        value_name = "FILE",
        default_value = "docs/inside/performance.md"
    )]
    page: PathBuf,
}

fn main() -> ExitCode {
    let outcome = if let Ok(role) = std::env::var(floor::REFERENCE_SERVER) {
        floor::serve(&role)
    } else {
        run(&Options::parse())
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::FAILURE
        }
    }
}

fn run(options: &Options) -> Outcome {
    let results = options.page.with_extension("").join("results.json");
    if options.report {
        return report::write(&options.page, &results::read(&results)?);
    }
    sessions::raise_descriptor_limit()?;
    let server = std::env::var("BENCHMARK_SERVER");
    let server = server.context("BENCHMARK_SERVER, which `cargo xtask bench` sets")?;
    let is_server =
        |file: &PathBuf| file.canonicalize().ok() == Path::new(&server).canonicalize().ok();
    if options.baseline.as_ref().is_some_and(is_server) {
        let problem =
            "--baseline names the build that is measured: copy the earlier build to another file";
        return Err(problem.into());
    }
    let mut topics = options.topics.clone();
    if topics.is_empty() {
        topics = Topic::DEFAULT.into();
    }
    if topics.contains(&Topic::Hostile) {
        hostile::run(&Programs::ours(&server), options.only.as_deref())?;
    }
    if topics.contains(&Topic::Backup) {
        backup::run(&Programs::ours(&server), options)?;
    }
    let candidates = candidates(options, server);
    let runs = plan(options, &topics, &candidates);
    if runs.is_empty() {
        let labels = topics.iter().flat_map(|topic| {
            let steps = topic.setups().into_iter().flat_map(|setup| setup.steps);
            steps.map(|step| step.label(*topic))
        });
        let labels = Vec::from_iter(labels.collect::<BTreeSet<_>>()).join("\n  ");
        if labels.is_empty() {
            return Ok(());
        }
        return Err(format!(
            "--only matches none of these measurements:\n  {labels}"
        ));
    }
    let samples = measure(options, &runs)?;
    println!("{}", report::tables(&samples));
    if options.baseline.is_none() && options.jvm.is_empty() {
        report::write(&options.page, &results::merge(&results, &samples)?)?;
    }
    Ok(())
}

/// This project's server is the last one.
fn candidates(options: &Options, server: String) -> Vec<Candidate> {
    let candidate = |name, programs| Candidate {
        name,
        programs,
        is_apache: false,
        jvm_options: Vec::new(),
    };
    let other = match &options.baseline {
        Some(baseline) => candidate("baseline", Some(Programs::ours(baseline))),
        None => Candidate {
            is_apache: true,
            jvm_options: options.jvm.clone(),
            ..candidate(
                "Apache",
                Some(Programs {
                    server: server.clone().into(),
                    classpath: std::env::var("BENCHMARK_JAVA_CLASSPATH").ok(),
                }),
            )
        },
    };
    let mut candidates = vec![
        candidate(report::NOTHING, None),
        candidate(report::REPLICATES, None),
        other.clone(),
    ];
    if other.is_apache {
        // Each of Apache's two network layers is the faster one under some loads.
        let mut netty = Candidate {
            name: NETTY,
            ..other
        };
        netty.jvm_options.push(NETTY_OPTION.into());
        candidates.push(netty);
    }
    candidates.push(candidate(report::THIS, Some(Programs::ours(server))));
    candidates
}

/// An ensemble of one server in one round.
struct Run<'a> {
    topic: Topic,
    candidate: &'a Candidate,
    setup: Setup,
}

impl Run<'_> {
    /// A rough estimate, for the time left.
    fn expected_length(&self, length: Duration) -> Duration {
        let is_apache = self.candidate.is_apache;
        let start = Duration::from_secs(if is_apache { 6 } else { 2 });
        let steps = self
            .setup
            .steps
            .iter()
            .enumerate()
            .map(|(number, step)| match step.work {
                Work::Load(_) | Work::SecureLoad(_) | Work::Disk => {
                    self.candidate.warm_up(number) + length
                }
                Work::FailOver(_) => Duration::from_secs(if is_apache { 8 } else { 5 }),
                Work::Tree { nodes } => {
                    let nodes_per_second = if is_apache { 30_000.0 } else { 100_000.0 };
                    Duration::from_secs_f64(10.0 + nodes as f64 / nodes_per_second)
                }
                Work::Watches { watches } => Duration::from_millis(watches as u64 / 2),
                Work::Sessions { clients } => Duration::from_millis(10_000 + clients as u64),
            });
        start + steps.sum::<Duration>()
    }
}

/// All runs in their order: the servers take turns, so that a slow minute of the machine affects all.
fn plan<'a>(options: &Options, topics: &[Topic], candidates: &'a [Candidate]) -> Vec<Run<'a>> {
    let mut runs = Vec::new();
    for topic in topics {
        for _ in 0..options.rounds {
            for candidate in candidates {
                let is_reference = candidate.programs.is_none();
                if (is_reference && *topic != Topic::Throughput)
                    || (candidate.name == NETTY && !topic.compares_network_layers())
                {
                    continue;
                }
                for mut setup in topic.setups() {
                    let only = options.only.as_deref().unwrap_or_default();
                    setup.steps.retain(|step| {
                        let is_for_candidate = match (candidate.name, step.work) {
                            (name, Work::Disk) => name == report::NOTHING,
                            (report::NOTHING, Work::Load(load)) => load.requests == Requests::Reads,
                            (report::REPLICATES, Work::Load(load)) => {
                                load.requests == Requests::Writes
                            }
                            _ => true,
                        };
                        let label = step.label(*topic);
                        // The deletes need the nodes of the creates.
                        (label.contains(only) || label.replace("creates", "deletes").contains(only))
                            && is_for_candidate
                    });
                    if !setup.steps.is_empty() {
                        runs.push(Run {
                            topic: *topic,
                            candidate,
                            setup,
                        });
                    }
                }
            }
        }
    }
    runs
}

fn measure(options: &Options, runs: &[Run<'_>]) -> Outcome<Vec<Sample>> {
    let length = Duration::from_secs(options.seconds);
    let expected =
        |runs: &[Run<'_>]| -> Duration { runs.iter().map(|run| run.expected_length(length)).sum() };
    let date = jiff::Timestamp::now().to_string();
    let date = date.get(..10).unwrap_or_default();
    let cpus = std::thread::available_parallelism().map_or(1, usize::from);
    let sample = |topic, step: &Step, server: &str, figures| Sample {
        topic,
        name: step.name.clone(),
        size: step.size,
        server: match step.work {
            Work::Disk => "none",
            _ => server,
        }
        .into(),
        date: date.into(),
        cpus,
        seconds: options.seconds,
        figures,
    };
    let (begun, total) = (Instant::now(), expected(runs));
    let mut samples = Vec::new();
    for (done, run) in runs.iter().enumerate() {
        let left = expected(&runs[done..]);
        // Corrected by how wrong the estimate has been so far.
        let speed = match total.saturating_sub(left) {
            Duration::ZERO => 1.0,
            past => begun.elapsed().as_secs_f64() / past.as_secs_f64(),
        };
        let minutes = (left.as_secs_f64() * speed / 60.0).ceil();
        let (name, members) = (run.candidate.name, run.setup.layout.len());
        eprintln!(
            "[{} of {}, {minutes} min left] {:?}: {name}, members: {members}",
            done + 1,
            runs.len(),
            run.topic
        );
        let mut servers = run.candidate.start(&run.setup)?;
        for (number, step) in run.setup.steps.iter().enumerate() {
            let warm_up = run.candidate.warm_up(number);
            let figures = step.work.run(&mut servers, warm_up, length)?;
            eprintln!("  {}: {}", step.label(run.topic), report::line(&figures));
            samples.push(sample(run.topic, step, name, figures));
        }
    }
    Ok(samples)
}

impl Work {
    fn run(self, servers: &mut Servers, warm_up: Duration, length: Duration) -> Outcome<Figures> {
        match self {
            Work::Load(load) => load.run(&servers.targets()?, warm_up, length),
            Work::SecureLoad(load) => load.run(&servers.secure_targets()?, warm_up, length),
            Work::FailOver(signal) => failover::measure(servers.ensemble()?, signal),
            Work::Tree { nodes } => tree::measure(servers.ensemble()?, nodes, warm_up, length),
            Work::Disk => floor::measure_disk(length),
            Work::Watches { watches } => sessions::measure_watches(&servers.targets()?, watches),
            Work::Sessions { clients } => {
                let targets = servers.targets()?;
                sessions::measure_idle(servers.ensemble()?, &targets, clients)
            }
        }
    }
}
