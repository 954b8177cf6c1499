//! `cargo xtask evidence`: makes the long runs, and records each with the code that it has tested.
//!
//! The records are committed, and the book's page of evidence is generated from them. A release compares them with
//! its own code, so that its notes can name the runs that are older.

use std::collections::BTreeMap;
use std::env;
use std::io::Write as _;
use std::path::Path;
use std::process::Command;
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use clap::{Args, ValueEnum};
use fs_err as fs;
use local_cluster::command::git;
use local_cluster::progress::Progress;
use local_cluster::project::Project;
use local_cluster::{command, sha256};
use serde::{Deserialize, Serialize};

use crate::simulate;

const RECORDS: &str = "docs/inside/evidence.json";
const PAGE: &str = "docs/inside/evidence.md";

/// The code of the server's program, as Git's pathspecs.
const SERVER: &[&str] = &["Cargo.toml", "Cargo.lock", "server", ":!server/tests", ":!server/fuzz"];
/// Leaves out the commands for people, such as `shell` and `history`. They have no part in serving clients.
const WITHOUT_TOOLS: &[&str] = &[":!server/commands", ":!server/console", ":!server/tools"];
/// What a release has besides the server.
const OPERATOR: &[&str] = &["api", "src", "crds", "charts", "deploy"];

/// The beginnings of the variables that shorten tests, or select other ones. A recorded run has none from the user.
const TEST_VARIABLES: &[&str] = &[
    "BACKUP_",
    "CONFORMANCE_",
    "E2E_",
    "HISTORIES_",
    "MERGE_",
    "NEXTEST_",
    "PROPTEST_",
    "RECORD_RELEASE",
    "SIMULATION_",
    "ZABRA_DISK_",
    "ZOOKEEPER_CLASSPATH",
];

/// The options of `evidence`.
#[derive(Debug, Clone, Args)]
pub(crate) struct EvidenceOptions {
    /// The runs to make. Without one, only say which runs are older than the code
    runs: Vec<Run>,
}

/// A long run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Run {
    /// Every test, in one run
    Full,
    /// An hour of new seeds in the simulation of the whole server
    Simulation,
    /// Real ensembles under random faults, for 15 minutes each
    Histories,
    /// The same with members that run Apache's server
    MixedHistories,
    /// Each scripted fault, three times with Zabra and with Apache's server
    BadDays,
    /// Each pair of bad conditions twice, compared with Apache's server
    GeneratedDays,
    /// The benchmark beside Apache's server and etcd
    Benchmark,
    /// Two hours of sessions, watches, tenants, snapshots and the archive
    Soak,
}

impl Run {
    fn name(self) -> String {
        self.to_possible_value().expect("no run is hidden").get_name().to_owned()
    }

    /// A few words about the run, and the page that explains it.
    fn title_and_page(self) -> (&'static str, &'static str) {
        match self {
            Run::Full => ("all tests", "testing.md"),
            Run::Simulation => ("simulated servers", "testing.md#simulation"),
            Run::Histories => ("histories under faults", "testing.md#histories"),
            Run::MixedHistories => ("histories with Apache's members", "testing.md#histories"),
            Run::BadDays => ("bad days beside Apache's server", "performance.md#bad-days"),
            Run::GeneratedDays => ("generated days", "performance.md#bad-days"),
            Run::Benchmark => ("the benchmark", "performance.md"),
            Run::Soak => ("hours of mixed load", "#hours-of-mixed-load"),
        }
    }

    /// The code about which the run says something.
    fn covered_paths(self) -> Vec<&'static str> {
        match self {
            Run::Full => [SERVER, OPERATOR].concat(),
            _ => [SERVER, WITHOUT_TOOLS].concat(),
        }
    }

    /// Adds the run's task to a command of xtask.
    fn configure(self, xtask: &mut Command) {
        let histories = ["test", "long", "--only=histories"];
        for (name, _) in env::vars_os() {
            if TEST_VARIABLES.iter().any(|prefix| name.to_string_lossy().starts_with(prefix)) {
                xtask.env_remove(name);
            }
        }
        // With this variable, a stage that can't run fails instead of being skipped.
        xtask.env("CI", "true");
        match self {
            Run::Full => xtask.args(["test", "full"]),
            Run::Simulation => {
                let first = format!("--first={}", simulate::first_new_seed());
                xtask.args(["simulate", "--seconds=3600", "--keep-going", &first])
            }
            Run::Histories => xtask.args(histories),
            Run::MixedHistories => xtask.args(histories).env("HISTORIES_MIXED", "1"),
            Run::BadDays => xtask.args(histories).env("HISTORIES_BAD_DAYS", "3"),
            Run::GeneratedDays => xtask.args(histories).env("HISTORIES_SEARCH", "0..156"),
            Run::Benchmark => xtask.arg("bench"),
            Run::Soak => xtask.args(["bench", "soak"]),
        };
    }

    fn is_stage_of_histories(self) -> bool {
        matches!(self, Run::Histories | Run::MixedHistories | Run::BadDays | Run::GeneratedDays)
    }

    /// How much the run has done, by its output.
    fn size(self, output: &str) -> Option<String> {
        let mark = match self {
            Run::Histories | Run::MixedHistories => return size_of_histories(output),
            Run::BadDays => {
                let days = output.lines().filter(|line| line.contains(" | Zabra | ")).count();
                return (days > 0).then(|| format!("{days} days, three times with each server"));
            }
            Run::GeneratedDays => {
                let (_, counts) =
                    output.lines().rev().find_map(|line| line.split_once(" tests run: "))?;
                return Some(counts.to_owned());
            }
            Run::Full => "tests passed; ",
            Run::Simulation => " simulated hours and ",
            Run::Benchmark => " measurements in ",
            Run::Soak => " requests in ",
        };
        output.lines().rfind(|line| line.contains(mark)).map(str::to_owned)
    }
}

/// Adds up the reports of the random histories that have passed, such as
/// `NAME: seed 7; 12989 operations, …; 7 faults {…}; …`.
fn size_of_histories(output: &str) -> Option<String> {
    let number_before = |report: &str, unit: &str| {
        let (before, _) = report.split_once(unit)?;
        before.rsplit(' ').next()?.parse::<u64>().ok()
    };
    let (mut histories, mut operations, mut faults) = (0, 0, 0);
    for report in output.lines().filter(|line| line.contains(": seed ")) {
        histories += 1;
        operations += number_before(report, " operations")?;
        faults += number_before(report, " faults {")?;
    }
    let mut size = format!("{histories} of 3 random histories passed");
    if histories > 0 {
        size += &format!(", with {operations} operations and {faults} faults");
    }
    Some(size)
}

/// What is known about the last run of a kind.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Record {
    commit: String,
    /// The [`checksum`] of the code that the run covers. Unlike a commit, it survives a rebase and a shallow clone.
    code: String,
    /// The day of its start, in UTC.
    date: String,
    /// With the time of its builds.
    minutes: u64,
    /// `None` if the run ended before it could say so.
    size: Option<String>,
    has_passed: bool,
}

type Records = BTreeMap<Run, Record>;

/// Makes the runs, one after the other, and records failures too. Then prints the state of all runs.
pub(crate) fn evidence(
    project: &Project,
    progress: &Progress,
    options: &EvidenceOptions,
) -> Result<()> {
    // Once Cargo has replaced this program's file, Linux no longer tells its path.
    let xtask = env::current_exe().context("find this program")?;
    let mut failed = Vec::new();
    for &run in &options.runs {
        let record = make(project, progress, &xtask, run)?;
        if !record.has_passed {
            failed.push(run.name());
        }
        let mut records = read(&project.root)?;
        records.insert(run, record);
        write(&project.root, &records)?;
    }
    if options.runs.is_empty() {
        // The page's template may have changed.
        write(&project.root, &read(&project.root)?)?;
    }
    print!("{}", summary(&project.root)?);
    ensure!(failed.is_empty(), "these runs failed: {}", failed.join(", "));
    Ok(())
}

fn make(project: &Project, progress: &Progress, xtask: &Path, run: Run) -> Result<Record> {
    let root = &project.root;
    // Runs write their results to these files.
    let changes = git(root, &["status", "--porcelain", "--", ":!docs", ":!README.md"])?;
    ensure!(changes.is_empty(), "a record names a commit, so commit these files first:\n{changes}");
    let commit = git(root, &["rev-parse", "--short=8", "HEAD"])?.trim().to_owned();
    let code = checksum(root, run)?;
    let date = jiff::Timestamp::now().strftime("%F").to_string();

    let log = project.logs().join(format!("evidence-{}.log", run.name()));
    if log.exists() {
        fs::remove_file(&log)?;
    }
    let mut xtask = Command::new(xtask);
    run.configure(&mut xtask);
    // A seed does not repeat the timing of a history, so a failure can only be explained from its files.
    let failed_histories = project.logs().join(format!("evidence-{}", run.name()));
    if failed_histories.exists() {
        fs::remove_dir_all(&failed_histories)?;
    }
    xtask.env("HISTORIES_KEEP", failed_histories);
    let started = Instant::now();
    let outcome = progress.step(&run.name(), |step| {
        command::run_observed(&mut xtask, &log, |line| step.detail(line.trim()))
    });
    if let Err(error) = &outcome {
        eprintln!("{error:#}");
    }

    ensure!(
        checksum(root, run)? == code,
        "the code has changed during the run: it is not recorded"
    );
    let histories_log = project.logs().join("histories.log");
    if run.is_stage_of_histories() && histories_log.exists() {
        // It has the figures, and the next run of that stage deletes it.
        command::open_log(&log)?.write_all(&fs::read(histories_log)?)?;
    }
    let output = fs::read(&log)?;
    Ok(Record {
        commit,
        code,
        date,
        minutes: started.elapsed().as_secs().div_ceil(60),
        size: run.size(&String::from_utf8_lossy(&output)),
        has_passed: outcome.is_ok(),
    })
}

/// A checksum of the names and contents of the files that a run covers, with their uncommitted changes.
fn checksum(root: &Path, run: Run) -> Result<String> {
    let names = git(root, &[&["ls-files", "-z", "--"], &run.covered_paths()[..]].concat())?;
    let mut listing = String::new();
    for name in names.split('\0').filter(|name| root.join(name).is_file()) {
        listing += &format!("{} {name}\n", sha256::hex(&fs::read(root.join(name))?));
    }
    Ok(sha256::hex(listing.as_bytes()))
}

fn read(root: &Path) -> Result<Records> {
    serde_json::from_slice(&fs::read(root.join(RECORDS))?).context(RECORDS)
}

/// Writes the records, and the page that shows them.
fn write(root: &Path, records: &Records) -> Result<()> {
    fs::write(root.join(RECORDS), serde_json::to_string_pretty(records)? + "\n")?;
    Ok(fs::write(root.join(PAGE), page(records))?)
}

/// A table in Markdown that says for each run whether it has tested the code in `root`.
pub(crate) fn summary(root: &Path) -> Result<String> {
    let records = read(root)?;
    let mut table =
        "| run | what it is | result | the code that it covers |\n| --- | --- | --- | --- |\n"
            .to_owned();
    for run in Run::value_variants() {
        let (result, code) = match records.get(run) {
            None => ("**never run**", String::new()),
            Some(record) => {
                let Record { commit, date, code, .. } = record;
                let is_current = *code == checksum(root, *run)?;
                let state = if is_current { "is unchanged" } else { "**has changed**" };
                (record.result(*run), format!("{state} since the run at `{commit}`, {date}"))
            }
        };
        let (title, _) = run.title_and_page();
        table += &format!("| {} | {title} | {result} | {code} |\n", run.name());
    }
    Ok(table)
}

impl Record {
    fn result(&self, run: Run) -> &'static str {
        match (self.has_passed, run) {
            (false, _) => "**failed**",
            // No figure makes it fail.
            (true, Run::Benchmark) => "measured",
            (true, _) => "passed",
        }
    }
}

fn page(records: &Records) -> String {
    let row = |run: &Run| {
        let cells = match records.get(run) {
            None => "| | | | **never run**".to_owned(),
            Some(record) => {
                let Record { commit, date, minutes, .. } = record;
                let size = record.size.as_deref().unwrap_or_default();
                format!("`{commit}` | {date} | {minutes} | {size} | {}", record.result(*run))
            }
        };
        let (title, page) = run.title_and_page();
        format!("| `{}`: [{title}]({page}) | {cells} |", run.name())
    };
    let rows = Vec::from_iter(Run::value_variants().iter().map(row));
    include_str!("evidence.md").replace("{rows}", &rows.join("\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_page_shows_the_records() {
        let root = Path::new("..");
        let committed = fs::read_to_string(root.join(PAGE)).unwrap();
        assert_eq!(committed, page(&read(root).unwrap()), "run `cargo xtask evidence`");
    }

    #[test]
    fn the_size_of_histories_is_the_sum_of_their_reports() {
        let output = "\
            three: seed 1; 100 operations, 60 successful writes; 7 faults {KillLeader: 7}; 9s\n\
            cut_off: 5 operations, 2 successful writes\n\
            five: seed 2; 200 operations, 90 successful writes; 4 faults {SlowDisk: 4}; 9s\n";
        assert_eq!(
            Run::Histories.size(output).unwrap(),
            "2 of 3 random histories passed, with 300 operations and 11 faults"
        );
    }

    #[test]
    fn a_run_gets_old_only_by_a_change_of_the_code_that_it_covers() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path();
        let write = |name: &str, content: &str| {
            fs::create_dir_all(root.join(name).parent().unwrap()).unwrap();
            fs::write(root.join(name), content).unwrap();
            git(root, &["add", name]).unwrap();
        };
        let changed_runs = || {
            let summary = summary(root).unwrap();
            let rows = summary.lines().filter(|row| row.contains("has changed"));
            Vec::from_iter(rows.map(|row| row.split(' ').nth(1).unwrap().to_owned()))
        };
        git(root, &["init"]).unwrap();
        write("server/src/main.rs", "old");
        let records = Records::from([Run::Full, Run::Soak].map(|run| {
            let record = Record {
                commit: "0123abcd".to_owned(),
                code: checksum(root, run).unwrap(),
                date: "2027-01-01".to_owned(),
                minutes: 1,
                size: None,
                has_passed: true,
            };
            (run, record)
        }));
        write(RECORDS, &serde_json::to_string(&records).unwrap());

        write("server/tests/main.rs", "new");
        assert!(changed_runs().is_empty());
        for name in ["server/tools/src/lib.rs", "src/main.rs"] {
            write(name, "new");
            assert_eq!(changed_runs(), ["full"]);
            git(root, &["rm", "--force", name]).unwrap();
        }
        write("server/src/main.rs", "new");
        assert_eq!(changed_runs(), ["full", "soak"]);
        assert!(
            summary(root).unwrap().contains("| simulation | simulated servers | **never run** |")
        );
    }
}
