//! Measures Zabra beside Apache ZooKeeper and etcd, in turns and on the same machine.
//! `cargo xtask bench` builds and starts this program.
//!
//! Reading order: [`topics`] lists what is measured, and [`mod@plan`] orders it. [`library`] and
//! [`load`] have the clients. [`ensemble`] starts the servers, with the settings of [`operator`],
//! [`apache`] and [`etcd`]. [`results`] and [`report`] are the output.

mod apache;
mod archive_day;
mod backup;
mod client;
mod distance;
mod ensemble;
mod ephemerals;
mod etcd;
mod failover;
mod figures;
mod floor;
mod hostile;
mod library;
mod load;
mod operator;
mod options;
mod overload;
mod plan;
mod plot;
mod report;
mod results;
mod sessions;
mod soak;
mod topics;
mod tree;

use clap::Parser;
use ensemble::Servers;
use figures::Figures;
use harness::{Context, Delay, Outcome, Programs};
use harness::{WriteKind, Writers};
use options::{Options, no_match};
use plan::{Run, candidates, plan};
use results::{Conditions, Results, Sample};
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, ExitCode};
use std::time::{Duration, Instant};
use topics::{Topic, Work};

fn main() -> ExitCode {
    let outcome = if std::env::var_os(floor::REFERENCE_SERVER).is_some() {
        floor::serve()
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
    if options.report {
        return report::publish(&options.root);
    }
    sessions::raise_descriptor_limit()?;
    let server = variable("ZABRA_SERVER")?;
    let is_server =
        |file: &PathBuf| file.canonicalize().ok() == Path::new(&server).canonicalize().ok();
    if options.baseline.as_ref().is_some_and(is_server) {
        let problem =
            "--baseline names the build that is measured: copy the earlier build to another file";
        return Err(problem.into());
    }
    let topics = &options.topics;
    if options.is_experiment() && topics.iter().any(|topic| topic.setups().is_empty()) {
        return Err(
            "hostile, overload, backup and soak have fixed servers: omit --baseline, --server and --jvm"
                .into(),
        );
    }
    if topics.contains(&Topic::Hostile) {
        hostile::run(&Programs::ours(&server), options.only.as_deref())?;
    }
    if topics.contains(&Topic::Overload) {
        overload::run(&Programs::from_env()?, options)?;
    }
    if topics.contains(&Topic::Backup) {
        backup::run(&Programs::ours(&server), options)?;
    }
    if topics.contains(&Topic::Soak) {
        soak::run(&Programs::ours(&server), options)?;
    }
    let candidates = candidates(options, server);
    let runs = plan(options, topics, &candidates);
    if runs.is_empty() {
        let labels = topics.iter().flat_map(|topic| {
            let steps = topic.setups().into_iter().flat_map(|setup| setup.steps);
            steps.map(|step| step.label(*topic))
        });
        let labels = Vec::from_iter(labels.collect::<BTreeSet<_>>());
        if labels.is_empty() {
            return Ok(());
        }
        return Err(no_match(&labels));
    }

    let conditions = Conditions::now(options.length());
    let samples = measure(&runs, options.length())?;
    println!("{}", report::tables(&samples));
    println!("{} measurements in {} runs", samples.len(), options.runs);
    if options.publishes() {
        let results = Results { conditions, samples }.to_json()?;
        std::fs::write(options.root.join(report::RESULTS), results).context(report::RESULTS)?;
        report::publish(&options.root)?;
    }
    Ok(())
}

/// The path of a program, from the environment.
fn variable(name: &str) -> Outcome<String> {
    std::env::var(name).context(format!("{name}, which `cargo xtask bench` sets"))
}

/// Starts a writer at each server, at a steady rate. Returns after `warm_up`, once each has another write.
fn start_writers(servers: &[SocketAddr], warm_up: Duration) -> Outcome<Writers> {
    const PAUSE: Duration = Duration::from_millis(3);
    let servers = Vec::from_iter(servers.iter().map(|server| vec![*server]));
    let writers = Writers::start(WriteKind::SetData, PAUSE, &servers);
    std::thread::sleep(warm_up);
    writers.wait_for_writes(1)?;
    Ok(writers)
}

/// Kills a process unless it has ended, and waits for its end.
fn kill(process: &mut Child) {
    let _ended = process.kill();
    let _status = process.wait();
}

fn measure(runs: &[Run<'_>], length: Duration) -> Outcome<Vec<Sample>> {
    let turns = runs.iter().flat_map(|run| &run.turns);
    let expected_lengths = turns.map(|turn| turn.expected_length(length));
    let count = expected_lengths.clone().count();
    let total: Duration = expected_lengths.sum();
    let (begun, mut past) = (Instant::now(), Duration::ZERO);
    let mut samples = Vec::new();
    for run in runs {
        let (mut running, delay) = (BTreeMap::new(), Delay::default());
        for turn in &run.turns {
            // Corrects the estimate by how wrong it has been so far. The added minute keeps a short
            // first turn, which also starts its ensemble, from distorting that.
            let minute = Duration::from_secs(60);
            let speed = (begun.elapsed() + minute).div_duration_f64(past + minute);
            let minutes = (total.saturating_sub(past).as_secs_f64() * speed / 60.0).ceil();
            let (name, label) = (turn.candidate.name, turn.step.label(run.topic));
            let number = samples.len() + 1;
            eprintln!("[{number} of {count}, {minutes} min left] {label}: {name}");
            let servers = match running.entry(name) {
                Entry::Occupied(started) => started.into_mut(),
                Entry::Vacant(entry) => entry.insert(turn.candidate.start(&run.setup, &delay)?),
            };
            let figures = turn.step.work.run(servers, &delay, turn.warm_up, length)?;
            eprintln!("  {}", figures::line(&figures));
            samples.push(Sample {
                measurement: label,
                server: turn.column(run.topic).into(),
                figures,
            });
            past += turn.expected_length(length);
        }
    }
    Ok(samples)
}

impl Work {
    fn run(
        self,
        servers: &mut Servers,
        delay: &Delay,
        warm_up: Duration,
        length: Duration,
    ) -> Outcome<Figures> {
        match self {
            Work::Library(workers) => {
                workers.run(servers.protocol(), &servers.targets()?, warm_up, length)
            }
            Work::Distant(workers, round_trip) => {
                delay.set(round_trip / 2);
                Work::Library(workers).run(servers, delay, warm_up, length)
            }
            Work::Ephemerals => ephemerals::measure(&servers.targets()?, warm_up, length),
            Work::Idle => sessions::measure_none(&servers.targets()?, warm_up, length),
            Work::Load(load) => load.run(&servers.targets()?, warm_up, length),
            Work::SecureLoad(load) => load.run(&servers.secure_targets()?, warm_up, length),
            Work::FailOver(signal) => failover::measure(servers, signal),
            Work::Tree { nodes } => tree::measure(servers.ensemble()?, nodes, warm_up, length),
            Work::Disk => floor::measure_disk(length).context("write to a file"),
            Work::Watches { watches } => sessions::measure_watches(&servers.targets()?, watches),
            Work::Sessions { clients } => {
                let targets = servers.targets()?;
                sessions::measure_idle(servers.ensemble()?, &targets, clients)
            }
        }
    }
}
