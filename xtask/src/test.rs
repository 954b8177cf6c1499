//! `cargo xtask test`: all checks and tests, in stages.

use std::collections::BTreeMap;
use std::env;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use clap::{Args, ValueEnum};
use fs_err as fs;
use local_cluster::prerequisites::{self, GO, Prerequisite, debian};
use local_cluster::progress::Progress;
use local_cluster::project::Project;
use local_cluster::tools::Tools;
use local_cluster::{Cluster, command};

use crate::names::{CHART, SERVER_IMAGE, VERSION};
use crate::programs::{CARGO_DENY, MDBOOK, S3_SERVER};
use crate::{DEFAULT_INSTANCE, cert_manager, chart, fuzz, image, java, pages, python, release};

/// Stages that run one after the other. Lanes run in parallel, because most stages wait most of the time: for
/// elections, timeouts and pods.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Lane {
    /// Quick checks, and a test that needs the whole machine. They run before all other lanes.
    First,
    /// Tests on Kubernetes, which have the shortest timeouts.
    Cluster,
    /// Tests of the server.
    Server,
    /// Tests that use the processor all the time.
    Compute,
}

impl Lane {
    /// The nice value of the lane's processes.
    fn nice(self) -> i32 {
        match self {
            Lane::First | Lane::Cluster => 0,
            Lane::Server => 5,
            Lane::Compute => 10,
        }
    }
}

/// The local cluster of the tests, unless `--instance` names another one.
const TEST_INSTANCE: &str = "test";

/// The options of `test`.
#[derive(Debug, Clone, Args)]
pub(crate) struct TestOptions {
    /// The set of stages
    #[arg(default_value = "all")]
    set: Set,
    /// Run only these stages
    #[arg(long, value_delimiter = ',')]
    only: Vec<Stage>,
    /// Skip these stages
    #[arg(long, value_delimiter = ',')]
    skip: Vec<Stage>,
    /// Keep the local cluster after the tests
    #[arg(long)]
    keep: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Set {
    /// Stages that need neither Kubernetes nor Java
    Fast,
    /// All stages
    All,
}

/// A part of the tests.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
enum Stage {
    /// Check the formatting
    Fmt,
    /// Check the lints
    Clippy,
    /// An ensemble with 20,000 sessions, half of which expire
    Sessions,
    /// Tests that need neither Kubernetes nor Java, and no ensemble of processes
    Unit,
    /// Ensembles of this server's processes
    Ensembles,
    /// Ensembles of this server and Apache ZooKeeper
    Interop,
    /// Archives on an S3 server, restored into this server and into Apache ZooKeeper
    Backup,
    /// Check the histories of ensembles with faults for linearizability
    Histories,
    /// Compare the replies to random requests with those of Apache ZooKeeper
    Conformance,
    /// The test suites of the clients kazoo and go-zookeeper
    Suites,
    /// Curator's recipes, the C client and the examples, while leaders are killed
    Applications,
    /// Compare the CPU instructions of each step of a request with the recorded ones
    Instructions,
    /// Run each fuzz target for a short time
    Fuzz,
    /// Build cert-manager for the end-to-end tests
    CertManager,
    /// Build the book
    Book,
    /// Check the licences and sources of all dependencies
    Dependencies,
    /// Check the chart and its alerts
    Helm,
    /// `cargo xtask up` on a new cluster, and the commands of the book
    Up,
    /// Ensembles in Docker Compose
    Compose,
    /// Push a release to a registry and install it on a new cluster
    Release,
    /// Create the cluster of the end-to-end tests
    Cluster,
    /// End-to-end tests of the operator
    E2e,
}

impl Stage {
    const ALL: [Stage; 22] = [
        Stage::Fmt,
        Stage::Clippy,
        Stage::Sessions,
        Stage::Unit,
        Stage::Ensembles,
        Stage::CertManager,
        // It has its own build directory, so it need not wait for the build of `Unit`.
        Stage::Fuzz,
        Stage::Conformance,
        Stage::Instructions,
        Stage::Book,
        Stage::Dependencies,
        Stage::Interop,
        Stage::Backup,
        Stage::Histories,
        Stage::Suites,
        Stage::Applications,
        Stage::Helm,
        Stage::Up,
        Stage::Compose,
        Stage::Release,
        Stage::Cluster,
        Stage::E2e,
    ];

    fn lane(self) -> Lane {
        match self {
            // With a third of two CPUs, 20,000 clients and their servers miss their session timeouts.
            Stage::Fmt | Stage::Clippy | Stage::Sessions => Lane::First,
            Stage::Up | Stage::Compose | Stage::Release | Stage::Cluster | Stage::E2e => {
                Lane::Cluster
            }
            Stage::CertManager
            | Stage::Conformance
            | Stage::Instructions
            | Stage::Fuzz
            | Stage::Book
            | Stage::Dependencies => Lane::Compute,
            Stage::Unit
            | Stage::Ensembles
            | Stage::Interop
            | Stage::Backup
            | Stage::Histories
            | Stage::Suites
            | Stage::Applications
            | Stage::Helm => Lane::Server,
        }
    }

    fn is_fast(self) -> bool {
        matches!(self, Stage::Fmt | Stage::Clippy | Stage::Unit)
    }

    fn name(self) -> String {
        self.to_possible_value()
            .map_or_else(String::new, |value| value.get_name().to_owned())
    }
}

/// The result of a stage.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Outcome {
    stage: String,
    passed: bool,
    duration: Duration,
}

/// The stages that the options select. [`Stage::E2e`] includes what it needs.
fn selected(options: &TestOptions) -> Vec<Stage> {
    let is_selected = |stage: &Stage| match (options.only.is_empty(), options.set) {
        (false, _) => {
            options.only.contains(stage)
                || (matches!(stage, Stage::CertManager | Stage::Cluster)
                    && options.only.contains(&Stage::E2e))
        }
        (true, Set::Fast) => stage.is_fast(),
        (true, Set::All) => true,
    };
    Stage::ALL
        .into_iter()
        .filter(|stage| is_selected(stage) && !options.skip.contains(stage))
        .collect()
}

/// Runs the stages. A failed stage does not stop the others.
pub(crate) fn test(
    project: &Project,
    progress: &Progress,
    instance: &str,
    options: &TestOptions,
) -> Result<()> {
    let instance = if instance == DEFAULT_INSTANCE {
        TEST_INSTANCE
    } else {
        instance
    };
    let stages = selected(options);
    if stages.is_empty() {
        bail!("the options select no stage: see `cargo xtask test --help`");
    }
    let session = Session {
        project,
        progress,
        instance,
        keep_cluster: options.keep,
        is_fast: options.set == Set::Fast,
    };
    let started = Instant::now();
    let outcomes = session.run_all(&stages);
    let failed = outcomes.iter().filter(|outcome| !outcome.passed).count();
    print!("{}", summary(&outcomes, started.elapsed()));
    if failed > 0 {
        bail!(
            "{failed} of {} stages failed; the logs are in {}",
            outcomes.len(),
            project.logs().display()
        );
    }
    Ok(())
}

/// A table of the results. `total` is less than the sum of the durations if stages ran in parallel.
fn summary(outcomes: &[Outcome], total: Duration) -> String {
    let mut text = String::from("\n");
    for outcome in outcomes {
        let result = if outcome.passed { "passed" } else { "FAILED" };
        text.push_str(&format!(
            "{:<13}{result:<8}{:>7.1} s\n",
            outcome.stage,
            outcome.duration.as_secs_f32()
        ));
    }
    let passed = outcomes.iter().filter(|outcome| outcome.passed).count();
    text.push_str(&format!(
        "{:<21}{:>7.1} s\n\n",
        "total",
        total.as_secs_f32()
    ));
    text.push_str(&format!(
        "{passed} passed, {} failed\n",
        outcomes.len() - passed
    ));
    text
}

struct Session<'a> {
    project: &'a Project,
    progress: &'a Progress,
    instance: &'a str,
    keep_cluster: bool,
    /// Runs fewer random cases.
    is_fast: bool,
}

impl Session<'_> {
    fn run_all(&self, stages: &[Stage]) -> Vec<Outcome> {
        let of = |lane: Lane| -> Vec<Stage> {
            let stages = stages.iter().copied();
            stages.filter(|stage| stage.lane() == lane).collect()
        };
        let mut outcomes = self.run_in_order(&of(Lane::First));
        std::thread::scope(|scope| {
            let lanes = [Lane::Server, Lane::Cluster, Lane::Compute].map(|lane| {
                let stages = of(lane);
                scope.spawn(move || {
                    // On Linux, this applies to the current thread and the processes that it starts.
                    let _ = rustix::process::setpriority_process(None, lane.nice());
                    let mut outcomes = self.run_in_order(&stages);
                    // The other lanes may still run. An idle cluster would slow them down.
                    if lane == Lane::Cluster && !stages.is_empty() && !self.keep_cluster {
                        outcomes.push(self.measure("down", |log| {
                            command::run_logged(&mut self.xtask(&["down"])?, log)
                        }));
                    }
                    outcomes
                })
            });
            for lane in lanes {
                outcomes.extend(lane.join().expect("stages do not panic"));
            }
        });
        outcomes
    }

    fn run_in_order(&self, stages: &[Stage]) -> Vec<Outcome> {
        let mut outcomes = Vec::new();
        let mut cluster_failed = false;
        for stage in stages {
            if *stage == Stage::E2e && cluster_failed {
                // The tests can't run without their cluster.
                outcomes.push(Outcome {
                    stage: "e2e".into(),
                    passed: false,
                    duration: Duration::ZERO,
                });
                continue;
            }
            let outcome = self.measure(&stage.name(), |log| self.run(*stage, log));
            cluster_failed |= *stage == Stage::Cluster && !outcome.passed;
            outcomes.push(outcome);
        }
        outcomes
    }

    fn measure(&self, name: &str, work: impl FnOnce(&Path) -> Result<()>) -> Outcome {
        let started = Instant::now();
        let log = self.project.logs().join(format!("{name}.log"));
        let result = self.progress.step(name, |_| {
            if log.exists() {
                fs::remove_file(&log)?;
            }
            work(&log)
        });
        if let Err(error) = &result {
            eprintln!("{error:#}");
        }
        Outcome {
            stage: name.to_owned(),
            passed: result.is_ok(),
            duration: started.elapsed(),
        }
    }

    fn run(&self, stage: Stage, log: &Path) -> Result<()> {
        let cargo = |arguments: &[&str]| command::run_logged(&mut self.cargo(arguments), log);
        let server_test = |name| command::run_logged(&mut self.cargo_test(&[name]), log);
        match stage {
            Stage::Fmt => cargo(&["fmt", "--all", "--check", "--", "--color=never"]),
            // `--all-targets` skips the tests that only their own stages run.
            Stage::Clippy => ["--all-targets", "--test=*"]
                .iter()
                .try_for_each(|targets| {
                    cargo(&[
                        "clippy",
                        "--workspace",
                        targets,
                        "--locked",
                        "--",
                        "-D",
                        "warnings",
                    ])
                }),
            Stage::Unit => self.unit(log),
            Stage::Sessions => server_test("many_sessions"),
            Stage::Ensembles => server_test("ensemble"),
            Stage::Interop => self.interop(log),
            Stage::Backup => self.backup(log),
            Stage::Histories => self.histories(log),
            Stage::Conformance => self.conformance(log),
            Stage::Suites => self.suites(log),
            Stage::Applications => self.applications(log),
            Stage::Instructions => {
                command::run_logged(&mut self.xtask(&["instructions", "--check"])?, log)
            }
            Stage::Fuzz => fuzz::check(self.project, self.progress, log),
            Stage::CertManager => cert_manager::build(self.project, self.progress, log).map(drop),
            Stage::Book => self.book(log),
            Stage::Dependencies => self.dependencies(log),
            Stage::Up => self.up(log),
            Stage::Compose => self.compose(log),
            Stage::Release => self.release(log),
            Stage::Helm => self.helm(log),
            Stage::Cluster => {
                command::run_logged(&mut self.xtask(&["down"])?, log)?;
                command::run_logged(&mut self.xtask(&["up", "--memory", "--no-example"])?, log)
            }
            Stage::E2e => self.e2e(log),
        }
    }

    fn cargo(&self, arguments: &[&str]) -> Command {
        crate::bench::cargo(self.project, arguments)
    }

    /// Runs these test programs, or without any, those that need no stage of their own.
    ///
    /// With `--package`, Cargo selects other features of the dependencies for each package, and builds the
    /// dependencies and the server again for each.
    fn cargo_test(&self, programs: &[&str]) -> Command {
        let mut cargo = self.cargo(&["test", "--workspace", "--locked"]);
        cargo.args(programs.iter().map(|name| format!("--test={name}")));
        cargo
    }

    /// Another task in a new process, so that its output goes to the log of the stage.
    fn xtask(&self, arguments: &[&str]) -> Result<Command> {
        let program = env::current_exe().context("find this program")?;
        let mut command = Command::new(program);
        command
            .args(["--instance", self.instance])
            .args(arguments)
            .env("CARGO_MANIFEST_DIR", self.project.root.join("xtask"))
            .env("CARGO_TARGET_DIR", &self.project.target);
        Ok(command)
    }

    fn unit(&self, log: &Path) -> Result<()> {
        let mut tests = self.cargo_test(&[]);
        tests.arg("--no-fail-fast");
        if self.is_fast {
            // The simulation requires every rare event, and the first 1,000 seeds have no failed truncation.
            tests.envs([("SIMULATION_SEEDS", "2000"), ("PROPTEST_CASES", "10")]);
            // Without examples in the documentation. To look for them takes 18 s.
            tests.arg("--tests");
        }
        command::run_logged(&mut tests, log)
    }

    fn book(&self, log: &Path) -> Result<()> {
        let mut mdbook = Command::new(MDBOOK.install(self.project, log)?);
        command::run_logged(mdbook.arg("build").arg(self.project.root.join("docs")), log)
    }

    fn dependencies(&self, log: &Path) -> Result<()> {
        let mut deny = Command::new(CARGO_DENY.install(self.project, log)?);
        deny.args(["check", "licenses", "bans", "sources"]);
        command::run_logged(deny.current_dir(&self.project.root), log)
    }

    fn helm(&self, log: &Path) -> Result<()> {
        let helm = Tools::build(self.project, self.progress)?.path("helm");
        chart::check(&helm, &self.project.root.join(CHART), log)?;
        self.ensure_installed(&[debian("promtool", "prometheus")])?;
        let alerts = self.project.root.join("tests/alerts.yaml");
        command::run_logged(
            Command::new("promtool").args(["test", "rules"]).arg(alerts),
            log,
        )?;
        release::manifest::generate(self.project, &helm, true)
    }

    fn ensure_installed(&self, prerequisites: &[Prerequisite]) -> Result<()> {
        prerequisites::ensure_installed(self.project, self.progress, prerequisites)
    }

    /// Builds the server and returns its path.
    fn build_server(&self, log: &Path) -> Result<PathBuf> {
        // Cargo builds a package's programs with any of its integration tests.
        command::run_logged(self.cargo_test(&["decoders"]).arg("--no-run"), log)?;
        Ok(self.project.target.join("debug/zookeeper-server"))
    }

    fn interop(&self, log: &Path) -> Result<()> {
        let classpath = java::classpath(self.project, self.progress)?;
        let server = self.build_server(log)?;
        // The other stages ignore these tests, because they need Java.
        let mut ignored = self.cargo_test(&[
            "java_reads_ours",
            "java_swaps_disks",
            "java_client",
            "shared_nodes",
            "member_report",
        ]);
        ignored
            .args(["--", "--ignored"])
            .env("ZOOKEEPER_CLASSPATH", &classpath)
            .env("ZOOKEEPER_SERVER", &server);
        command::run_logged(&mut ignored, log)?;
        let mut cargo = self.cargo_test(&["interop"]);
        cargo
            .env("INTEROP_JAVA_CLASSPATH", classpath)
            .env("INTEROP_SERVER", server);
        command::run_logged(&mut cargo, log)
    }

    fn backup(&self, log: &Path) -> Result<()> {
        let classpath = java::classpath(self.project, self.progress)?;
        let mut cargo = self.cargo_test(&["backup"]);
        cargo
            .env("S3_SERVER", S3_SERVER.install(self.project, log)?)
            .env("ZOOKEEPER_CLASSPATH", classpath);
        command::run_logged(&mut cargo, log)
    }

    fn histories(&self, log: &Path) -> Result<()> {
        self.ensure_installed(&[
            GO,
            debian("ip", "iproute2"),
            debian("iptables-restore", "iptables"),
            debian("nsenter", "util-linux"),
            debian("setpriv", "util-linux"),
        ])?;
        let server = self.build_server(log)?;
        let checker = self.project.target.join("debug/histories-checker");
        let module = self.project.root.join("tests/histories/checker");
        command::run_logged(command::go(&module, &["build", "-o"]).arg(&checker), log)?;
        let slow_disk = ["build", "--package", "slow-disk", "--locked"];
        command::run_logged(&mut self.cargo(&slow_disk), log)?;
        let mut cargo = self.cargo_test(&["histories"]);
        cargo
            .env("HISTORIES_SERVER", server)
            .env(
                "HISTORIES_SLOW_DISK",
                self.project.target.join("debug/libslow_disk.so"),
            )
            .env("HISTORIES_CHECKER", checker);
        // Ensembles with Apache's servers, which take long.
        if env::var_os("HISTORIES_MIXED").is_some() {
            let classpath = java::classpath(self.project, self.progress)?;
            cargo.env("HISTORIES_JAVA_CLASSPATH", classpath);
        }
        command::run_logged(&mut cargo, log)
    }

    fn conformance(&self, log: &Path) -> Result<()> {
        let classpath = java::classpath(self.project, self.progress)?;
        let server = self.build_server(log)?;
        let mut cargo = self.cargo_test(&["conformance"]);
        cargo
            .env("CONFORMANCE_JAVA_CLASSPATH", classpath)
            .env("CONFORMANCE_SERVER", server);
        command::run_logged(&mut cargo, log)
    }

    fn suites(&self, log: &Path) -> Result<()> {
        // This installs Python's module venv, with which run.py creates the environments of the suites.
        let python = python::create_environment(self.project, self.progress)?;
        self.ensure_installed(&[GO])?;
        // The suites have time limits for bulk work, which a debug build misses on a busy machine.
        let server = image::build_server(self.project, self.progress)?;
        let mut suites = Command::new(python);
        suites
            .arg(self.project.root.join("tests/suites/run.py"))
            .arg("--cache")
            .arg(self.project.cache.join("suites"))
            .arg(server);
        command::run_logged(&mut suites, log)
    }

    fn applications(&self, log: &Path) -> Result<()> {
        self.ensure_installed(&[
            debian("javac", "default-jdk-headless"),
            debian("mvn", "maven"),
            debian("cc", "gcc"),
            debian("/usr/include/zookeeper/zookeeper.h", "libzookeeper-mt-dev"),
        ])?;
        let python = python::create_environment(self.project, self.progress)?;
        let jars = java::curator_jars(self.project, self.progress)?;
        let server = self.build_server(log)?;
        let target = pages::build_directory(self.project);
        let mut examples = self.cargo(&["build", "--package", "examples", "--locked"]);
        command::run_logged(examples.env("CARGO_TARGET_DIR", &target), log)?;
        let commands = pages::commands(self.project, pages::EXAMPLES)?;
        let mut programs = Command::new(python);
        programs
            .arg(self.project.root.join("tests/applications/run.py"))
            .arg("--jars")
            .arg(jars)
            .arg(server)
            .env("EXAMPLE_COMMANDS", commands.join("\n"))
            .env("CARGO_TARGET_DIR", target);
        command::run_logged(&mut programs, log)
    }

    /// Tests the first commands of the README.
    fn up(&self, log: &Path) -> Result<()> {
        command::run_logged(&mut self.xtask(&["down"])?, log)?;
        command::run_logged(&mut self.xtask(&["up", "--memory"])?, log)?;
        let table = ["kubectl", "get", "zk", "demo", "--no-headers"];
        let row = command::output(&mut self.xtask(&table)?)?;
        let columns: Vec<&str> = row.split_whitespace().collect();
        match columns.get(1..3) {
            Some(["3/3", leader]) if leader.starts_with("demo-") => {}
            _ => bail!("`kubectl get zk` does not show 3/3 and a leader: {row}"),
        }
        let cluster = Cluster::find(self.project, self.instance)?;
        pages::run_on_kubernetes(self.project, &cluster, log)
    }

    fn compose(&self, log: &Path) -> Result<()> {
        self.ensure_installed(&[
            debian("dockerd", "docker.io"),
            debian("docker-compose", "docker-compose"),
            debian("iptables", "iptables"),
            debian("ip", "iproute2"),
            debian("unshare", "util-linux"),
        ])?;
        let python = python::create_environment(self.project, self.progress)?;
        let images = image::build(self.project, self.progress)?;
        let [server, _] = images.references();
        let mut compose = Command::new(python);
        compose
            .arg(self.project.root.join("tests/compose/run.py"))
            .arg(images.tar)
            .arg(server)
            .args(pages::commands(self.project, pages::COMPOSE)?)
            .env("CARGO_TARGET_DIR", pages::build_directory(self.project));
        command::run_logged(&mut compose, log)
    }

    fn release(&self, log: &Path) -> Result<()> {
        // The release runs in a network from which apt-get can't download packages.
        self.ensure_installed(&release::PREREQUISITES)?;
        self.ensure_installed(&[debian("docker-registry", "docker-registry")])?;
        command::run_logged(&mut self.xtask(&["down"])?, log)?;
        let up = ["up", "--memory", "--cluster-only", "--no-image"];
        command::run_logged(&mut self.xtask(&up)?, log)?;
        let cluster = Cluster::find(self.project, self.instance)?;
        let xtask = env::current_exe().context("find this program")?;
        release::check::check(self.project, &cluster, &xtask, log)?;
        if env::var_os("RELEASE_ARM64").is_some() {
            self.ensure_installed(&[debian("qemu-aarch64-static", "qemu-user-static")])?;
            let python = python::create_environment(self.project, self.progress)?;
            release::check::check_arm64(self.project, self.progress, &python, log)?;
        }
        Ok(())
    }

    fn e2e(&self, log: &Path) -> Result<()> {
        self.ensure_installed(&[
            debian("tcpdump", "tcpdump"),
            debian("prometheus", "prometheus"),
        ])?;
        let python = python::create_environment(self.project, self.progress)?;
        let cluster = Cluster::find(self.project, self.instance)?;
        let cert_manager = cert_manager::build(self.project, self.progress, log)?;
        let mut cargo = self.cargo(&["test", "--package=e2e", "--test=e2e", "--locked"]);
        cargo.args(["--", "--nocapture"]);
        // With its own build directory, it does not wait for the builds of other stages.
        cargo.env("CARGO_TARGET_DIR", self.project.target.join("e2e"));
        cargo.envs(environment(&cluster, self.instance, python)?);
        cargo.env("E2E_CERT_MANAGER", cert_manager);
        cargo.env("E2E_S3_SERVER", S3_SERVER.install(self.project, log)?);
        cargo.env(
            "E2E_SERVER",
            image::build_server(self.project, self.progress)?,
        );
        cargo.args(env::var_os("E2E_ONLY"));
        if let Ok(revision) = env::var("E2E_PREVIOUS") {
            let previous = self.check_out(&revision)?;
            let images = image::build(&previous, self.progress)?;
            cluster.import_images(&images.tar)?;
            // Both archives have the version as a tag, and the last import gets it.
            cluster.import_images(&image::build(self.project, self.progress)?.tar)?;
            let [server, _] = images.references();
            cargo
                .env("E2E_PREVIOUS_IMAGE", server)
                .env("E2E_PREVIOUS_PROJECT", previous.root);
        }
        command::run_logged(&mut cargo, log)
    }

    /// Copies a revision of this repository into the build directory.
    fn check_out(&self, revision: &str) -> Result<Project> {
        let git = |arguments: &[&str]| {
            command::output(
                Command::new("git")
                    .args(arguments)
                    .current_dir(&self.project.root),
            )
        };
        let commit = git(&["rev-parse", "--verify", revision])?;
        let root = self.project.target.join("previous").join(commit.trim());
        fs::create_dir_all(&root)?;
        let archive = root.with_extension("tar");
        git(&[
            "archive",
            &format!("--output={}", archive.display()),
            revision,
        ])?;
        tar::Archive::new(fs::File::open(archive)?).unpack(&root)?;
        Ok(Project {
            target: root.join("target"),
            root,
            ..self.project.clone()
        })
    }
}

/// The environment variables of the end-to-end tests.
fn environment(
    cluster: &Cluster,
    instance: &str,
    python: PathBuf,
) -> Result<BTreeMap<&'static str, OsString>> {
    let xtask = env::current_exe().context("find this program")?;
    Ok(BTreeMap::from([
        ("E2E_KUBECONFIG", cluster.kubeconfig().into()),
        ("E2E_KUBECTL", cluster.tool("kubectl").into()),
        ("E2E_HELM", cluster.tool("helm").into()),
        ("E2E_NETNS", cluster.control_netns().into()),
        ("E2E_PYTHON", python.into()),
        ("E2E_IMAGE", format!("{SERVER_IMAGE}:{VERSION}").into()),
        ("E2E_NODE_DIR", cluster.dir().into()),
        // For `$E2E_XTASK --instance $E2E_INSTANCE node stop 2`.
        ("E2E_XTASK", xtask.into()),
        ("E2E_INSTANCE", instance.into()),
    ]))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn options(set: Set, only: &[Stage], skip: &[Stage]) -> TestOptions {
        TestOptions {
            set,
            only: only.to_vec(),
            skip: skip.to_vec(),
            keep: false,
        }
    }

    #[test]
    fn the_fast_set_starts_no_cluster() {
        let stages = selected(&options(Set::Fast, &[], &[]));
        assert!(!stages.contains(&Stage::Up) && !stages.contains(&Stage::Cluster));
        assert!(!stages.contains(&Stage::E2e) && !stages.contains(&Stage::Interop));
        assert!(stages.contains(&Stage::Unit));
    }

    #[test]
    fn selecting_the_end_to_end_tests_selects_what_they_need() {
        assert_eq!(
            selected(&options(Set::All, &[Stage::E2e], &[])),
            [Stage::CertManager, Stage::Cluster, Stage::E2e]
        );
        assert_eq!(selected(&options(Set::All, &[], &[])), Stage::ALL);
        assert!(!selected(&options(Set::All, &[], &[Stage::Fmt])).contains(&Stage::Fmt));
    }

    #[test]
    fn the_last_line_counts_the_stages() {
        let outcome = |stage: &str, passed| Outcome {
            stage: stage.into(),
            passed,
            duration: Duration::from_secs(1),
        };
        let total = Duration::from_secs(2);
        let text = summary(&[outcome("fmt", true), outcome("unit", false)], total);
        assert_eq!(text.lines().last(), Some("1 passed, 1 failed"));
    }
}
