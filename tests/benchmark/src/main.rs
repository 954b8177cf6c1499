//! Measures this project's server beside Apache ZooKeeper's: in turns, on the same machine and with the
//! same configuration. `cargo xtask bench` builds and starts this program.
//!
//! Reading order: [`topics`] lists what is measured, and [`mod@plan`] orders it. [`load`] has the
//! clients, [`ensemble`] the servers, [`results`] and [`report`] the output.

mod backup;
mod client;
mod ensemble;
mod failover;
mod figures;
mod floor;
mod hostile;
mod load;
mod operator;
mod options;
mod plan;
mod plot;
mod report;
mod results;
mod sessions;
mod topics;
mod tree;
mod writers;

use clap::Parser;
use ensemble::Servers;
use figures::Figures;
use harness::{Context, Outcome, Programs};
use options::{Options, no_match};
use plan::{Run, candidates, plan};
use results::Sample;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};
use topics::{Step, Topic, Work};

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
    let results = options.root.join(report::RESULTS);
    if options.report {
        return report::write(&options.root, &results::read(&results)?);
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
    let is_experiment = options.baseline.is_some() || !options.jvm.is_empty();
    if is_experiment && topics.iter().any(|topic| topic.setups().is_empty()) {
        return Err("hostile and backup measure only this build: omit --baseline and --jvm".into());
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
        let labels = Vec::from_iter(labels.collect::<BTreeSet<_>>());
        if labels.is_empty() {
            return Ok(());
        }
        return Err(no_match(&labels));
    }
    let save = |samples: &[Sample]| {
        if is_experiment {
            return Ok(());
        }
        report::write(&options.root, &results::merge(&results, samples)?)
    };
    println!("{}", report::tables(&measure(options, &runs, save)?));
    Ok(())
}

/// Calls `save` with all samples so far whenever a comparison is complete, so that an aborted
/// benchmark keeps them.
fn measure(
    options: &Options,
    runs: &[Run<'_>],
    save: impl Fn(&[Sample]) -> Outcome,
) -> Outcome<Vec<Sample>> {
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
        seconds: options.length(topic).as_secs(),
        figures,
    };
    let expected_lengths = runs.iter().flat_map(|run| {
        run.turns.iter().map(|turn| turn.expected_length(options.length(run.topic)))
    });
    let count = expected_lengths.clone().count();
    let total: Duration = expected_lengths.sum();
    let (begun, mut past) = (Instant::now(), Duration::ZERO);
    let mut samples = Vec::new();
    for (index, run) in runs.iter().enumerate() {
        let length = options.length(run.topic);
        let mut running = BTreeMap::new();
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
                Entry::Vacant(entry) => entry.insert(turn.candidate.start(&run.setup)?),
            };
            let figures = turn.step.work.run(servers, turn.warm_up, length)?;
            eprintln!("  {}", figures::line(&figures));
            samples.push(sample(run.topic, &turn.step, name, figures));
            past += turn.expected_length(length);
        }
        if runs.get(index + 1).is_none_or(|next| next.setup != run.setup) {
            save(&samples)?;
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
            Work::Disk => floor::measure_disk(length).context("write to a file"),
            Work::Watches { watches } => sessions::measure_watches(&servers.targets()?, watches),
            Work::Sessions { clients } => {
                let targets = servers.targets()?;
                sessions::measure_idle(servers.ensemble()?, &targets, clients)
            }
        }
    }
}
