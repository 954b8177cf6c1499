//! `cargo xtask test`: chooses the stages of a form, and runs them in parallel lanes.

mod next_dialect;
mod nextest;
mod report;
mod stages;
mod upgrades;

use std::thread;
use std::time::Instant;

use anyhow::{Result, bail, ensure};
use clap::{Args, ValueEnum};
use fs_err as fs;
use local_cluster::Cluster;
use local_cluster::progress::Progress;
use local_cluster::project::Project;

use crate::names::DEFAULT_INSTANCE;
use crate::simulate;
use report::{Outcome, Verdict};
use stages::Session;

/// The local cluster of the tests, unless `--instance` names another one.
const TEST_INSTANCE: &str = "test";

/// The options of `test`.
#[derive(Debug, Clone, Args)]
pub(crate) struct TestOptions {
    /// How much to test
    #[arg(default_value = "short")]
    form: Form,
    /// Run only these stages, even if the form does not include them
    #[arg(long, value_delimiter = ',')]
    only: Vec<Stage>,
    /// Skip these stages
    #[arg(long, value_delimiter = ',', hide_possible_values = true)]
    skip: Vec<Stage>,
    /// In stages with single tests, run only those that have this in their names
    #[arg(long, value_name = "TEXT", requires = "only")]
    name: Option<String>,
    /// Keep the local cluster after the tests
    #[arg(long)]
    keep: bool,
}

/// Each form includes the stages of those before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
enum Form {
    /// Lints, and the tests that need only Rust
    Fast,
    /// Also short forms of the tests with Java, network faults and Kubernetes
    Short,
    /// Every test
    Full,
    /// Every test, and the random ones for hours
    Long,
}

/// A part of the tests.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Stage {
    /// Check the formatting
    Fmt,
    /// Build the programs and all tests
    Build,
    /// Download Kubernetes and Apache ZooKeeper during the build
    Download,
    /// Check the lints
    Clippy,
    /// Check the links and the markup in the code's documentation
    Docs,
    /// Lint the fuzz targets, the examples, and the code in other languages
    Lints,
    /// Check that no documented name of the last release has vanished without a word in the changelog
    Surface,
    /// The tests of `cargo test`, with the simulated consensus and real ensembles
    Unit,
    /// Random seeds in the simulation of the whole server
    Simulation,
    /// Members on file systems without free space
    Disks,
    /// Ensembles of Zabra and Apache ZooKeeper, and each on the other's files
    Interop,
    /// Check the histories of ensembles with faults for linearizability
    Histories,
    /// Compare the replies to random requests with those of Apache ZooKeeper
    Conformance,
    /// Compare the operator's merge of random patches with that of kubectl
    Merge,
    /// Check the chart, its alerts and the health checks for Argo CD
    Helm,
    /// `cargo xtask up`, which creates the cluster of the end-to-end tests
    Up,
    /// End-to-end tests of the operator
    E2e,
    /// Plain `cargo test`, in which tests share a process, with the examples in the documentation
    CargoTest,
    /// An ensemble with 20,000 sessions, half of which expire
    Sessions,
    /// Archives on an S3 server, restored into Zabra and into Apache ZooKeeper
    Backup,
    /// Roll an ensemble to a build with one more capability, and back
    Dialect,
    /// Roll an ensemble from the last release to this build, and back
    Upgrade,
    /// Upgrade the last release's chart under running ensembles, and roll it back
    OperatorUpgrade,
    /// The test suites of the clients kazoo, go-zookeeper and Curator
    Suites,
    /// Curator's recipes, the C client, ClickHouse and the examples, while leaders are killed
    Applications,
    /// The console in Chromium, and beside Apache's server
    Console,
    /// Compare the CPU instructions of each step of a request with the recorded ones
    Instructions,
    /// The figures that the benchmark's clients compute
    Benchmark,
    /// Run each fuzz target
    Fuzz,
    /// Check that the workspace compiles for macOS
    Macos,
    /// Build the book
    Book,
    /// Check the licences and sources of all dependencies
    Dependencies,
    /// Check the workflows for GitHub
    Workflows,
    /// The commands of the book's pages about Kubernetes
    Pages,
    /// The Dockerfile, and ensembles in Docker Compose
    Compose,
    /// Push a release to a registry and install it on a new cluster
    Release,
    /// Delete the cluster of the other stages
    Down,
}

/// A nice value, and stages that run one after the other.
type Lane = (i32, &'static [Stage]);

/// The phases run one after the other. The lanes of a phase run in parallel, because most tests wait most of the
/// time: for elections, timeouts and pods.
const PHASES: [&[Lane]; 3] = {
    use Stage::*;
    [
        &[(0, &[Fmt, Build]), (0, &[Download])],
        // These need the machine to themselves. With a third of two CPUs, 20,000 clients and their servers miss their
        // session timeouts, and the simulation has few seeds. Curator's tests run twelve JVMs at a time, and some of
        // their timeouts are below a second.
        &[(0, &[Sessions, Simulation, Suites])],
        &[
            // Kubernetes has the shortest timeouts.
            (0, &[Pages, Compose, Release, OperatorUpgrade, Up, E2e, Down]),
            (
                5,
                &[
                    Unit,
                    Disks,
                    Histories,
                    Interop,
                    Backup,
                    Dialect,
                    Upgrade,
                    Applications,
                    Console,
                    CargoTest,
                ],
            ),
            // These use the CPU all the time.
            (
                10,
                &[
                    Surface,
                    Clippy,
                    Docs,
                    Lints,
                    Helm,
                    Merge,
                    Conformance,
                    Book,
                    Dependencies,
                    Workflows,
                    Instructions,
                    Benchmark,
                    Fuzz,
                    Macos,
                ],
            ),
        ],
    ]
};

impl Stage {
    /// The first form that includes the stage.
    fn form(self) -> Form {
        use Stage::*;
        match self {
            Fmt | Build | Clippy | Surface | Unit => Form::Fast,
            Download | Simulation | Disks | Interop | Histories | Conformance | Merge | Helm
            | Up | E2e | Docs | Lints => Form::Short,
            _ => Form::Full,
        }
    }

    /// The stages that must pass before this one.
    fn needs(self) -> &'static [Stage] {
        use Stage::*;
        match self {
            E2e => &[Build, Up],
            Unit | Simulation | Disks | Interop | Histories | Conformance | Merge | Up
            | Sessions | Backup | Dialect | Applications | Console | Surface | Upgrade
            | OperatorUpgrade => &[Build],
            _ => &[],
        }
    }

    /// Whether nextest runs all of it, so that `--name` can select a test.
    fn has_single_tests(self) -> bool {
        use Stage::*;
        [
            Unit,
            Disks,
            Sessions,
            Interop,
            Histories,
            Conformance,
            Merge,
            Backup,
            Dialect,
            Upgrade,
            Console,
        ]
        .contains(&self)
    }

    fn needs_root(self) -> bool {
        use Stage::*;
        matches!(
            self,
            Disks | Histories | Up | E2e | Pages | Compose | Release | OperatorUpgrade | Down
        )
    }

    fn name(self) -> String {
        self.to_possible_value().map_or_else(String::new, |value| value.get_name().to_owned())
    }
}

impl TestOptions {
    fn selects(&self, stage: Stage) -> bool {
        let is_needed = |by: &Stage| *by == stage || by.needs().contains(&stage);
        let is_included = match (stage, self.only.is_empty()) {
            (Stage::Down, _) if !self.only.contains(&stage) => {
                let with_cluster =
                    [Stage::Pages, Stage::Release, Stage::OperatorUpgrade, Stage::Up, Stage::E2e];
                !self.keep && with_cluster.into_iter().any(|other| self.selects(other))
            }
            (_, true) => stage.form() <= self.form,
            (_, false) => self.only.iter().any(is_needed),
        };
        is_included && !self.skip.contains(&stage)
    }
}

/// Runs the stages. A failed stage stops only those that need it.
pub(crate) fn test(
    project: &Project,
    progress: &Progress,
    instance: &str,
    options: &TestOptions,
) -> Result<()> {
    ensure!(
        Stage::value_variants().iter().any(|stage| options.selects(*stage)),
        "the options select no stage: see `cargo xtask test --help`"
    );
    if let Some(stage) = options.only.iter().find(|stage| !stage.has_single_tests()) {
        ensure!(options.name.is_none(), "--name can't select tests of {}", stage.name());
    }
    let instance = match instance {
        DEFAULT_INSTANCE => TEST_INSTANCE,
        other => other,
    };
    let session =
        Session { project, progress, instance, form: options.form, name: options.name.as_deref() };
    let started = Instant::now();
    let mut outcomes = Vec::new();
    for phase in PHASES {
        let finished: Vec<Vec<Outcome>> = thread::scope(|scope| {
            let (session, earlier) = (&session, &outcomes);
            let run = |lane| scope.spawn(move || run_lane(session, options, lane, earlier));
            let lanes: Vec<_> = phase.iter().map(run).collect();
            let results = lanes.into_iter().map(|lane| lane.join());
            results.map(|result| result.expect("stages do not panic")).collect()
        });
        outcomes.extend(finished.into_iter().flatten());
    }
    let report = report::report(&outcomes, started.elapsed());
    print!("\n{report}");
    fs::create_dir_all(project.logs())?;
    fs::write(project.logs().join("times.txt"), report)?;
    if outcomes.iter().any(|outcome| outcome.verdict == Verdict::Failed) {
        let (logs, commands) = (project.logs(), report::repetitions(&outcomes, options.form));
        bail!("stages failed; the logs are in {}\n{commands}", logs.display());
    }
    let has_tests = outcomes.iter().any(|outcome| !outcome.tests.is_empty());
    ensure!(options.name.is_none() || has_tests, "no test of these stages has that in its name");
    Ok(())
}

fn run_lane(
    session: &Session,
    options: &TestOptions,
    (nice, stages): &Lane,
    earlier: &[Outcome],
) -> Vec<Outcome> {
    // On Linux, this applies to the current thread and the processes that it starts.
    let _ = rustix::process::setpriority_process(None, *nice);
    // Continuous integration must not pass without a stage, and neither must a user who names it.
    let skips_root = Cluster::check_platform().is_err()
        && options.only.is_empty()
        && std::env::var_os("CI").is_none();
    let mut outcomes: Vec<Outcome> = Vec::new();
    for &stage in stages.iter().filter(|stage| options.selects(**stage)) {
        let mut before = earlier.iter().chain(&outcomes);
        let is_blocked = before.any(|outcome| {
            outcome.verdict == Verdict::Failed && stage.needs().contains(&outcome.stage)
        });
        outcomes.push(if skips_root && stage.needs_root() {
            Outcome::skipped(stage, "it needs Linux and root")
        } else if stage == Stage::Simulation && !simulate::IS_SUPPORTED {
            Outcome::skipped(stage, "it needs Linux with glibc")
        } else if is_blocked {
            Outcome::skipped(stage, "a stage that it needs failed")
        } else {
            measure(session, stage)
        });
    }
    outcomes
}

fn measure(session: &Session, stage: Stage) -> Outcome {
    let started = Instant::now();
    let log = session.project.logs().join(format!("{}.log", stage.name()));
    let result = session.progress.step(&stage.name(), |step| {
        if log.exists() {
            fs::remove_file(&log)?;
        }
        session.run(stage, &log, step)
    });
    if let Err(error) = &result {
        eprintln!("{error:#}");
    }
    let output = fs::read_to_string(log).unwrap_or_default();
    Outcome {
        stage,
        verdict: result.map_or(Verdict::Failed, |()| Verdict::Passed),
        duration: started.elapsed(),
        tests: nextest::durations(&output),
        failed_tests: nextest::failures(&output),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn selected(form: Form, only: &[Stage], skip: &[Stage]) -> Vec<Stage> {
        let options =
            TestOptions { form, only: only.to_vec(), skip: skip.to_vec(), name: None, keep: false };
        let lanes = PHASES.iter().copied().flatten();
        let stages = lanes.flat_map(|(_, stages)| *stages).copied();
        stages.filter(|stage| options.selects(*stage)).collect()
    }

    #[test]
    fn the_fast_form_needs_no_root() {
        let stages = selected(Form::Fast, &[], &[]);
        assert!(stages.contains(&Stage::Unit) && !stages.into_iter().any(Stage::needs_root));
    }

    #[test]
    fn the_full_form_runs_every_stage_once() {
        let (stages, all) = (selected(Form::Full, &[], &[]), Stage::value_variants());
        assert!(stages.len() == all.len() && all.iter().all(|stage| stages.contains(stage)));
    }

    #[test]
    fn a_selected_stage_runs_after_those_that_it_needs_unless_they_are_skipped() {
        use Stage::*;
        assert_eq!(selected(Form::Short, &[E2e], &[]), [Build, Up, E2e, Down]);
        assert_eq!(selected(Form::Short, &[E2e], &[Up]), [Build, E2e, Down]);
        assert_eq!(selected(Form::Short, &[Down], &[]), [Down]);
    }
}
