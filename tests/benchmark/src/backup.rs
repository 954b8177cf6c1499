//! What archiving to an S3 server costs, how far the archive lags, and how long a restore takes.

use crate::archive_day::DAYS;
use crate::ensemble::{self, Servers};
use crate::figures::{Figure, Figures, count, line};
use crate::load::{Load, Requests, WARM_UP};
use crate::options::{Options, no_match};
use crate::results::Sample;
use crate::{report, tree};
use harness::http::{SUPER_DIGEST, SUPERUSER};
use harness::{Context, Outcome, Programs, S3, Server, wait_until};
use serde_json::Value;
use std::process::{Command, Stdio};
use std::time::Duration;

const LOADS: [Load; 3] = [
    Load::new(Requests::Writes, 1, 1),
    Load::new(Requests::Writes, 30, 1),
    Load::new(Requests::Writes, 30, 32),
];
/// The shortest measurement. It includes two uploads.
const SECONDS_MIN: u64 = 10;
/// The archive's path in the bucket.
pub(crate) const PREFIX: &str = "demo";
const WITH_ARCHIVE: &str = "with an archive";
const LAG_INTERVAL: Duration = Duration::from_millis(200);

/// Measures and prints the results.
pub(crate) fn run(programs: &Programs, options: &Options) -> Outcome {
    let is_selected = |name: &str| name.contains(options.only.as_deref().unwrap_or_default());
    let length = options.length().max(Duration::from_secs(SECONDS_MIN));
    let trees =
        [1_000_000, 10_000_000].map(|nodes| (nodes, format!("{} nodes", count(nodes as u64))));
    let mut names = Vec::from(LOADS.map(|load| load.to_string()));
    names.extend(trees.iter().map(|(_, name)| name.clone()));
    names.extend(DAYS.map(|day| day.to_string()));
    if !names.iter().any(|name| is_selected(name)) {
        return Err(no_match(&names));
    }
    let mut samples = Vec::new();
    for run in 1..=options.runs {
        let mut record = |measurement: String, server: &str, figures| {
            eprintln!(
                "[run {run} of {}] {measurement}, {server}: {}",
                options.runs,
                line(&figures)
            );
            samples.push(Sample { measurement, server: server.into(), figures });
        };
        for load in LOADS.into_iter().filter(|load| is_selected(&load.to_string())) {
            for (server, archives) in [("without an archive", false), (WITH_ARCHIVE, true)] {
                record(load.to_string(), server, measure_load(programs, load, archives, length)?);
            }
        }
        for day in DAYS.into_iter().filter(|day| is_selected(&day.to_string())) {
            record(day.to_string(), WITH_ARCHIVE, day.measure(programs)?);
        }
        for (nodes, name) in trees.iter().filter(|(_, name)| is_selected(name)) {
            record(name.clone(), WITH_ARCHIVE, measure_restore(programs, *nodes)?);
        }
    }
    println!("{}", report::tables(&samples));
    Ok(())
}

pub(crate) fn config(s3: &S3) -> String {
    format!("{SUPER_DIGEST}{}{}\narchive.standby=true", tree::CONFIG, s3.config(PREFIX))
}

/// The `archive` of the member's report.
pub(crate) fn status(member: &Server) -> Outcome<Value> {
    let body = member.admin_request("GET", "/member").fetch()?;
    let mut report: Value = serde_json::from_str(&body).context("/member")?;
    Ok(report["archive"].take())
}

/// The time up to which the archive can be restored.
pub(crate) fn restorable_until(member: &Server) -> Outcome<jiff::Timestamp> {
    let status = status(member)?;
    let time = status["restorable"]["until"]["time"].as_str();
    time.unwrap_or_default().parse().context(&status)
}

pub(crate) fn start_archiving(member: &Server) -> Outcome {
    member
        .admin_request("POST", "/commands/archive?active=true")
        .authorization(SUPERUSER)
        .fetch()?;
    wait_until("a backup", tree::LIMIT, || restorable_until(member).is_ok())
}

fn measure_load(
    programs: &Programs,
    load: Load,
    archives: bool,
    length: Duration,
) -> Outcome<Figures> {
    let s3 = S3::start()?;
    let mut servers = Servers::ZooKeeper {
        ensemble: ensemble::start(programs, "SSS", &config(&s3))?,
        secure: None,
    };
    let targets = servers.targets()?;
    let ensemble = servers.ensemble()?;
    // The first client connects to the member that archives.
    let follower = *ensemble.followers().first().ok_or("there is no follower")?;
    if !archives {
        return load.run(&targets, WARM_UP, length);
    }
    let archiver = &ensemble.members[follower];
    start_archiving(archiver)?;
    let clients = std::thread::spawn(move || load.run(&targets, WARM_UP, length));
    let mut lag_max = 0.0_f64;
    while !clients.is_finished() {
        let lag = restorable_until(archiver)?.duration_until(jiff::Timestamp::now());
        lag_max = lag_max.max(lag.as_secs_f64());
        std::thread::sleep(LAG_INTERVAL);
    }
    let mut figures = clients.join().map_err(|_| "the clients panicked")??;
    figures.insert(Figure::LagS, lag_max);
    Ok(figures)
}

fn measure_restore(programs: &Programs, nodes: usize) -> Outcome<Figures> {
    let s3 = S3::start()?;
    let mut ensemble = ensemble::start(programs, "S", &config(&s3))?;
    let member = &mut ensemble.members[0];
    tree::fill(member, nodes)?;
    let nodes = member.metric("zk_znode_count")?;
    let backup = tree::time(|| {
        tree::take_snapshot(member)?;
        start_archiving(member)
    })?;
    let megabytes = status(member)?["sizeBytes"].as_f64().ok_or("the archive has no size")? / 1e6;
    member.kill();
    let data = member.dir.join("data");
    std::fs::remove_dir_all(data.join("version-2")).context("empty the disk")?;
    let restore = tree::time(|| {
        let mut command = Command::new(&programs.server);
        command.args(["archive", "restore"]).args(s3.arguments(PREFIX));
        command.args(["--at", "latest", "--data-dir"]).arg(&data);
        let status = command.stdout(Stdio::null()).status().context("restore")?;
        status.success().then_some(()).ok_or_else(|| format!("the restore failed with {status}"))
    })?;
    let start = tree::time(|| tree::start(member))?;
    let restored = member.metric("zk_znode_count")?;
    if restored != nodes {
        return Err(format!("{restored} of {nodes} nodes were restored"));
    }
    Ok(Figures::from([
        (Figure::ArchiveMb, megabytes),
        (Figure::BackupS, backup.as_secs_f64()),
        (Figure::RestoreS, restore.as_secs_f64()),
        (Figure::RestartS, start.as_secs_f64()),
    ]))
}
