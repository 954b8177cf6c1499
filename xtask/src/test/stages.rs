//! What each stage of the tests does.

use std::env;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, bail};
use local_cluster::prerequisites::{self, GO, Prerequisite, debian};
use local_cluster::progress::{Progress, Step};
use local_cluster::project::Project;
use local_cluster::tools::Tools;
use local_cluster::{Cluster, command, conda};

use super::{Form, Stage, next_dialect, nextest, upgrades};
use crate::names::{VERSION, server_image};
use crate::programs::{
    ACTIONLINT, CARGO_DENY, COSIGN, KUBE_ROUTER, MDBOOK, Program, S3_SERVER, ZIZMOR, minio,
};
use crate::up::EXAMPLE;
use crate::upgrades::surface;
use crate::{
    argocd, bench, cargo, cert_manager, chart, fuzz, image, java, macos, pages, python, release,
    simulate,
};

// The filtersets of the stages that run ignored tests. `Stage::Interop` runs all other ignored tests.
const DISKS: &str = "test(/^ensemble::full_disk::|^cli::init_gives_the_files/)";
const SESSIONS: &str = "test(/^many_sessions::/)";
const BACKUP: &str = "binary(server) & test(/^backup::/)";
const DIALECT: &str = "test(/^ensemble::next_dialect::/)";
const HISTORIES: &str = "package(histories)";
const CONFORMANCE: &str = "package(conformance)";
const MERGE: &str = "test(/^objects::merge::kubectl_tests::/)";
/// Its cases share a cluster, so one process runs all of them.
const E2E: &str = "package(e2e)";
/// Its cases run Cargo, which must not inherit the variables that nextest sets.
const APPLICATIONS: &str = "package(applications)";
const LOGINS: &str = "test(/^example_logins::/)";
const CONSOLE: &str = "test(/^tools::console::full::/)";
/// The first reads files that the repository does not have, and the second is a benchmark.
const BY_HAND: &str = "test(=java_tree::other_recordings_match_java_byte_for_byte) | test(=reconcile::fleet::benchmark)";

const CHROMIUM: Prerequisite = debian("chromedriver", "chromium-driver");

/// The variables that set the length of tests in a form.
fn lengths(form: Form) -> &'static [(&'static str, &'static str)] {
    match form {
        Form::Fast | Form::Short => &[
            // The simulation requires every rare event, and the first 1,000 seeds have no failed truncation.
            ("SIMULATION_SEEDS", "2000"),
            ("PROPTEST_CASES", "10"),
            ("ZABRA_DISK_CASES", "24"),
            ("CONFORMANCE_SEQUENCES", "150"),
            ("MERGE_SEEDS", "50"),
            ("E2E_SHORT", "1"),
        ],
        Form::Full => &[],
        Form::Long => &[
            ("SIMULATION_SEEDS", "1000000"),
            ("HISTORIES_SECONDS", "900"),
            ("CONFORMANCE_SECONDS", "300"),
            ("MERGE_SEEDS", "5000"),
            ("BACKUP_OUTAGE_SECONDS", "600"),
            ("BACKUP_SEEDS", "0..60"),
            ("E2E_LONG", "1"),
        ],
    }
}

/// A run of the tests.
pub(super) struct Session<'a> {
    pub project: &'a Project,
    pub progress: &'a Progress,
    /// The name of the local cluster.
    pub instance: &'a str,
    pub form: Form,
    /// A part of the names of the only tests to run.
    pub name: Option<&'a str>,
}

impl Session<'_> {
    /// Runs a stage, and appends the output of its programs to `log`.
    pub(super) fn run(&self, stage: Stage, log: &Path, step: &Step) -> Result<()> {
        let Session { project, progress, .. } = *self;
        let run = |mut tests: Command| nextest::run(&mut tests, log, step);
        let tool = |program: &Program, arguments: &[&str]| {
            let mut tool = Command::new(program.install(project, progress)?);
            command::run_logged(tool.args(arguments).current_dir(&project.root), log)
        };
        match stage {
            Stage::Fmt => {
                let fmt = ["fmt", "--all", "--check", "--", "--color=never"];
                command::run_logged(&mut self.cargo(&fmt), log)
            }
            Stage::Build => nextest::build(project, progress, log, step),
            Stage::Download => self.download(),
            Stage::Clippy => self.clippy(".", log, step),
            Stage::Docs => self.document(log, step),
            Stage::Lints => self.lint_the_rest(log, step),
            Stage::Surface => surface::check(&project.root, &self.built("")),
            Stage::Unit => run(self.tests("all()")?),
            Stage::CargoTest => {
                let mut tests = self.cargo(&["test", "--locked"]);
                command::run_logged(tests.envs(lengths(Form::Fast).iter().copied()), log)
            }
            Stage::Simulation => self.simulation(log),
            Stage::Disks => run(self.ignored_tests(DISKS)?),
            Stage::Sessions => run(self.ignored_tests(SESSIONS)?),
            Stage::Interop => run(self.interop()?),
            Stage::Conformance => run(self.java_tests(CONFORMANCE)?),
            Stage::Merge => {
                let mut tests = self.ignored_tests(MERGE)?;
                tests.env("KUBECTL", Tools::install(project, progress)?.path("kubectl"));
                run(tests)
            }
            Stage::Backup => {
                let mut tests = self.java_tests(BACKUP)?;
                tests.env("MINIO", minio(project, progress)?);
                tests.env("S3_SERVER", S3_SERVER.install(project, progress)?);
                run(tests)
            }
            Stage::Dialect => {
                let mut tests = self.ignored_tests(DIALECT)?;
                tests.env("ZABRA_NEXT_SERVER", next_dialect::build(project, progress, log, step)?);
                run(tests)
            }
            Stage::Upgrade => self.upgrade_on_machines(log, step),
            Stage::OperatorUpgrade => self.upgrade_on_kubernetes(log),
            Stage::Histories => self.histories(log)?.into_iter().try_for_each(run),
            Stage::Suites => self.suites(log, step),
            Stage::Applications => {
                self.applications(log)?;
                run(self.example_logins(log)?)
            }
            Stage::Console => {
                self.ensure_installed(&[CHROMIUM])?;
                run(self.java_tests(CONSOLE)?)
            }
            Stage::Instructions => self.run_xtask(&["instructions", "--check"], log),
            Stage::Fuzz if self.form == Form::Long => {
                self.run_xtask(&["fuzz", "--seconds=300"], log)
            }
            Stage::Fuzz => fuzz::check(project, progress, log),
            Stage::Benchmark => bench::test_clients(project, progress, log),
            Stage::Macos => macos::check(project, progress, log),
            Stage::Book => tool(&MDBOOK, &["build", "docs"]),
            Stage::Dependencies => tool(&CARGO_DENY, &["check", "licenses", "bans", "sources"]),
            Stage::Workflows => {
                tool(&ACTIONLINT, &[])?;
                tool(&ZIZMOR, &["--offline", "--no-progress", ".github"])
            }
            Stage::Helm => self.helm(log),
            Stage::Pages => {
                let mut up = self.xtask(&["up", "--memory"])?;
                self.up(up.env("CARGO_TARGET_DIR", pages::build_directory(project)), log)?;
                pages::run_on_kubernetes(project, &Cluster::find(project, self.instance)?, log)
            }
            Stage::Compose => self.compose(log),
            Stage::Release => self.release(log),
            Stage::Up => {
                let mut up = self.xtask(&["up", "--memory"])?;
                match self.form {
                    Form::Fast | Form::Short => up.arg("--programs").arg(self.built("")),
                    Form::Full | Form::Long => up.arg("--release"),
                };
                self.up(&mut up, log)?;
                let example = project.root.join(EXAMPLE);
                let mut delete = self.xtask(&["kubectl", "delete", "--filename"])?;
                command::run_logged(delete.arg(example), log)
            }
            Stage::E2e => self.e2e(log),
            Stage::Down => self.run_xtask(&["down"], log),
        }
    }

    fn cargo(&self, arguments: &[&str]) -> Command {
        cargo::command(self.project, arguments)
    }

    /// Lints the workspace in a directory.
    fn clippy(&self, directory: &str, log: &Path, step: &Step) -> Result<()> {
        let mut clippy = self.cargo(&["clippy", "--workspace", "--all-targets", "--locked"]);
        clippy.args(["--", "-D", "warnings"]).current_dir(self.project.root.join(directory));
        cargo::build(&mut clippy, log, step)
    }

    fn simulation(&self, log: &Path) -> Result<()> {
        let seconds = match self.form {
            Form::Fast | Form::Short => "--seconds=90",
            Form::Full => "--seconds=300",
            Form::Long => {
                let first = format!("--first={}", simulate::first_new_seed());
                return self.run_xtask(&["simulate", "--seconds=3600", &first], log);
            }
        };
        let checker = simulate::build_checker(self.project, self.progress, "simulation", log)?;
        let mut simulation = Command::new(self.built(simulate::PROGRAM));
        command::run_logged(simulation.args([seconds, "--checker"]).arg(checker), log)
    }

    fn document(&self, log: &Path, step: &Step) -> Result<()> {
        let mut doc = self.cargo(&["doc", "--workspace", "--no-deps", "--locked"]);
        doc.arg("--document-private-items").env("RUSTDOCFLAGS", "-D warnings");
        cargo::build(&mut doc, log, step)
    }

    /// Another task in a new process, so that its output goes to the log of the stage.
    pub(super) fn xtask(&self, arguments: &[&str]) -> Result<Command> {
        let program = env::current_exe().context("find this program")?;
        let mut command = Command::new(program);
        command
            .args(["--instance", self.instance])
            .args(arguments)
            .env("CARGO_MANIFEST_DIR", self.project.root.join("xtask"))
            .env("CARGO_TARGET_DIR", &self.project.target);
        Ok(command)
    }

    pub(super) fn run_xtask(&self, arguments: &[&str], log: &Path) -> Result<()> {
        command::run_logged(&mut self.xtask(arguments)?, log)
    }

    fn ensure_installed(&self, prerequisites: &[Prerequisite]) -> Result<()> {
        prerequisites::ensure_installed(self.project, self.progress, prerequisites)
    }

    /// A file that [`Stage::Build`] has built.
    pub(super) fn built(&self, name: &str) -> PathBuf {
        self.project.target.join("debug").join(name)
    }

    /// Sets the variables of all test programs. Those that the user has set take precedence.
    fn configure(&self, tests: &mut Command) {
        let lengths = lengths(self.form).iter().copied();
        tests.envs(lengths.filter(|(name, _)| env::var_os(name).is_none()));
        if self.form == Form::Long && env::var_os("SIMULATION_FIRST").is_none() {
            tests.env("SIMULATION_FIRST", simulate::first_new_seed().to_string());
        }
        tests.env("ZABRA_SERVER", self.built("zabra"));
    }

    /// The command that runs the tests of a filterset.
    fn tests(&self, filter: &str) -> Result<Command> {
        let profile = match self.form {
            Form::Fast | Form::Short => "short",
            Form::Full => "default",
            Form::Long => "long",
        };
        let mut tests = nextest::command(self.project, self.progress, profile, filter)?;
        if let Some(name) = self.name {
            // A stage may have several commands, of which one has the test.
            tests.args(["--no-tests=pass", name]);
        }
        self.configure(&mut tests);
        Ok(tests)
    }

    pub(super) fn ignored_tests(&self, filter: &str) -> Result<Command> {
        let mut tests = self.tests(filter)?;
        tests.arg("--run-ignored=only");
        Ok(tests)
    }

    fn java_tests(&self, filter: &str) -> Result<Command> {
        let classpath = java::classpath(self.project, self.progress)?;
        let mut tests = self.ignored_tests(filter)?;
        tests.env("ZOOKEEPER_CLASSPATH", classpath);
        Ok(tests)
    }

    /// Gets what later stages would download, while the CPU is busy with the build.
    fn download(&self) -> Result<()> {
        if Cluster::check_platform().is_ok() {
            self.ensure_installed(&[GO])?;
            Cluster::install(self.project, self.progress)?;
        }
        java::classpath(self.project, self.progress).map(drop)
    }

    /// Lints what is outside of the workspace. Only these checks need Node. The console's files are part of the programs as they are.
    fn lint_the_rest(&self, log: &Path, step: &Step) -> Result<()> {
        const CHECKS: [&str; 2] = [
            "--package=@biomejs/biome@2.6.13 biome lint --error-on-warnings .",
            "--package=typescript@7.1.2 tsc --noEmit --allowJs --checkJs --strict --target esnext console.js",
        ];
        self.ensure_installed(&[debian("c++", "g++")])?;
        self.clippy("server/fuzz", log, step)?;
        self.clippy("examples/logins/rust", log, step)?;
        bench::vet_clients(self.project, self.progress, log)?;
        python::lint(self.project, self.progress, log)?;
        self.ensure_installed(&[debian("npx", "npm")])?;
        CHECKS.into_iter().try_for_each(|check| {
            let mut npx = Command::new("npx");
            npx.arg("--yes")
                .args(check.split(' '))
                .current_dir(self.project.root.join("server/console/assets"));
            command::run_logged(&mut npx, log)
        })
    }

    fn helm(&self, log: &Path) -> Result<()> {
        self.ensure_installed(&[
            debian("promtool", "prometheus"),
            debian(argocd::LUA, argocd::LUA),
        ])?;
        let helm = Tools::install(self.project, self.progress)?.path("helm");
        chart::check(&helm, &self.project.root, log)?;
        argocd::check(&self.project.root)?;
        let alerts = self.project.root.join("tests/alerts.yaml");
        command::run_logged(Command::new("promtool").args(["test", "rules"]).arg(alerts), log)?;
        release::manifest::generate(self.project, &helm, true)
    }

    /// Installs what `harness::Kdc` runs.
    fn install_kerberos(&self) -> Result<()> {
        self.ensure_installed(&[
            debian("/usr/sbin/krb5kdc", "krb5-kdc"),
            debian("/usr/sbin/kadmin.local", "krb5-admin-server"),
            debian("kinit", "krb5-user"),
            debian("/usr/share/doc/python3-kerberos", "python3-kerberos"),
            debian("/usr/lib/python3/dist-packages/puresasl", "python3-pure-sasl"),
            debian("/usr/lib/python3/dist-packages/kazoo", "python3-kazoo"),
        ])
    }

    fn interop(&self) -> Result<Command> {
        self.ensure_installed(&[debian("openssl", "openssl"), debian("unshare", "util-linux")])?;
        if self.form >= Form::Full {
            self.install_kerberos()?;
            self.ensure_installed(&[
                debian("faketime", "faketime"),
                debian("/usr/sbin/collectd", "collectd-core"),
            ])?;
        }
        let others = [
            DISKS,
            SESSIONS,
            BACKUP,
            DIALECT,
            upgrades::TESTS,
            HISTORIES,
            CONFORMANCE,
            MERGE,
            E2E,
            APPLICATIONS,
            LOGINS,
            CONSOLE,
            BY_HAND,
        ];
        let mut tests = self.java_tests(&format!("not ({})", others.join(" | ")))?;
        if self.form >= Form::Full {
            for release in include_str!("../../../tests/interop/releases.txt").lines() {
                let name = format!("ZOOKEEPER_CLASSPATH_{}", release.replace('.', "_"));
                tests.env(name, java::release_classpath(self.project, self.progress, release)?);
            }
        }
        Ok(tests)
    }

    fn histories(&self, log: &Path) -> Result<Vec<Command>> {
        /// Slow disks beside a missing member, a burst between distant ones, and one during an election.
        const GENERATED_DAYS: &str = "0,28,44,76";
        self.ensure_installed(&[
            debian("ip", "iproute2"),
            debian("iptables-restore", "iptables"),
            debian("nsenter", "util-linux"),
            debian("setpriv", "util-linux"),
        ])?;
        let checker = simulate::build_checker(self.project, self.progress, "histories", log)?;
        // With a class path, it runs the cases with Apache's servers instead.
        let variables = ["HISTORIES_MIXED", "HISTORIES_BAD_DAYS", "HISTORIES_SEARCH"];
        let mut runs = if variables.into_iter().find_map(env::var_os).is_some() {
            vec![self.java_tests(HISTORIES)?]
        } else if self.form >= Form::Full {
            let (mut cases, mut days) =
                (self.ignored_tests(HISTORIES)?, self.java_tests(HISTORIES)?);
            cases.env("HISTORIES_LAST_RELEASE", self.last_release()?.1.programs.join("zabra"));
            days.env("HISTORIES_SEARCH", GENERATED_DAYS);
            vec![cases, days]
        } else {
            vec![self.ignored_tests(HISTORIES)?]
        };
        for tests in &mut runs {
            tests
                .env("HISTORIES_SLOW_DISK", self.built("libslow_disk.so"))
                .env("HISTORIES_CHECKER", &checker);
            if self.form == Form::Long {
                // The static program of a release would not load the library that stalls its disk.
                let server = simulate::build(self.project, self.progress, "zabra", log)?;
                // On a disk, and open to the members that run as other users.
                tests.env("ZABRA_SERVER", server).env("TMPDIR", "/var/tmp");
            }
        }
        Ok(runs)
    }

    fn suites(&self, log: &Path, step: &Step) -> Result<()> {
        // This installs Python's module venv, with which run.py creates the environments of the suites.
        let python = python::create_environment(self.project, self.progress)?;
        self.ensure_installed(&[GO, debian("javac", "default-jdk-headless")])?;
        // The suites have time limits for bulk work, which a debug build misses on a busy machine.
        let server = image::build_server(self.project, self.progress)?;
        let mut suites = Command::new(python);
        suites
            .arg(self.project.root.join("tests/suites/run.py"))
            .arg("--cache")
            .arg(self.project.cache.join("suites"))
            .arg("--curator-jars")
            .arg(java::curator_test_jars(self.project, self.progress)?)
            // A race may not happen again, so the clients' and servers' logs are kept.
            .arg("--logs")
            .arg(log.with_extension(""))
            .arg(server);
        command::run_observed(&mut suites, log, |line| {
            let (done, total) = line.trim().split_once('/').unwrap_or_default();
            if let (Ok(done), Ok(total)) = (done.parse(), total.parse()) {
                step.count(done, total, "test classes of Curator");
            }
        })
    }

    fn applications(&self, log: &Path) -> Result<()> {
        self.ensure_installed(&[
            debian("javac", "default-jdk-headless"),
            debian("mvn", "maven"),
            debian("cc", "gcc"),
            debian("/usr/include/zookeeper/zookeeper.h", "libzookeeper-mt-dev"),
            GO,
        ])?;
        // This installs Python's module venv, which the commands of the examples use.
        let python = python::create_environment(self.project, self.progress)?;
        let jars = java::curator_jars(self.project, self.progress)?;
        let target = pages::examples_build_directory(self.project);
        let mut examples = self.cargo(&["build", "--package", "examples", "--locked"]);
        command::run_logged(examples.env("CARGO_TARGET_DIR", &target), log)?;
        let commands = pages::commands(self.project, pages::EXAMPLES)?;
        let mut tests = Command::new(nextest::program(self.project, "applications::applications")?);
        self.configure(&mut tests);
        tests
            .arg("--ignored")
            .current_dir(self.project.root.join("tests/applications"))
            .env("RECIPES_JARS", jars)
            .env("KAZOO_PYTHON", python)
            .env("CLICKHOUSE_PYTHON", python::install_clickhouse(self.project, self.progress)?)
            .env("S3_SERVER", S3_SERVER.install(self.project, self.progress)?)
            .env("ZOOKEEPER_CLASSPATH", java::classpath(self.project, self.progress)?)
            .env("EXAMPLE_COMMANDS", commands.join("\n"))
            .env("CARGO_TARGET_DIR", target);
        self.install_kerberos()?;
        self.ensure_installed(&[debian("/usr/sbin/clickhouse-server", "clickhouse-server")])?;
        // Pinot 0.11 predates Java 17.
        let old_java = conda::download(self.project, self.progress, "Java 11", &["openjdk=11"])?;
        tests.env("PINOT_JDK", old_java);
        let mut names = vec!["hbase", "kafka", "pinot", "solr"];
        if self.form == Form::Long {
            names.extend(["bookkeeper", "flink", "hadoop"]);
        } else {
            tests.arg("--skip=long::");
        }
        for name in names {
            let jars = java::application_jars(self.project, self.progress, name)?;
            tests.env(format!("{}_JARS", name.to_uppercase()), jars);
        }
        command::run_logged(&mut tests, log)
    }

    fn example_logins(&self, log: &Path) -> Result<Command> {
        self.ensure_installed(&[GO])?;
        let sources = self.project.root.join("examples/logins");
        let target = pages::examples_build_directory(self.project);
        let mut go = command::go(&sources.join("go"), &["build", "-o"]);
        command::run_logged(go.arg(target.join("go-login")), log)?;
        let mut rust = self.cargo(&["build", "--locked", "--manifest-path"]);
        rust.arg(sources.join("rust/Cargo.toml")).env("CARGO_TARGET_DIR", &target);
        command::run_logged(&mut rust, log)?;
        let mut tests = self.ignored_tests(LOGINS)?;
        tests
            .env("LOGIN_PYTHON", python::create_environment(self.project, self.progress)?)
            .env("LOGIN_GO", target.join("go-login"))
            .env("LOGIN_RUST", target.join("debug/login"));
        Ok(tests)
    }

    /// Runs a command `up` for a new cluster, and checks the ensemble as the README does.
    fn up(&self, up: &mut Command, log: &Path) -> Result<()> {
        self.run_xtask(&["down"], log)?;
        command::run_logged(up, log)?;
        let table = ["kubectl", "get", "zk", "demo", "--no-headers"];
        let row = command::output(&mut self.xtask(&table)?)?;
        let columns: Vec<&str> = row.split_whitespace().collect();
        match columns.get(1..4) {
            Some(["3", "3", leader]) if leader.starts_with("demo-") => Ok(()),
            _ => bail!("`kubectl get zk` does not show three ready voters and a leader: {row}"),
        }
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
        // Both archives have this tag. That of the image with a shell adds a suffix.
        let server = format!("{}:{VERSION}", server_image());
        let mut compose = Command::new(python);
        compose
            .arg(self.project.root.join("tests/compose/run.py"))
            .arg(images.tar)
            .arg(image::build_with_shell(self.project, self.progress)?)
            .arg(server)
            .args(pages::commands(self.project, pages::COMPOSE)?)
            .env("CARGO_TARGET_DIR", pages::build_directory(self.project));
        command::run_logged(&mut compose, log)
    }

    fn release(&self, log: &Path) -> Result<()> {
        // The release runs in a network from which apt-get can't download packages.
        self.ensure_installed(&release::PREREQUISITES)?;
        self.ensure_installed(&[debian("docker-registry", "docker-registry")])?;
        image::build_with_shell(self.project, self.progress)?;
        self.run_xtask(&["down"], log)?;
        self.run_xtask(&["up", "--memory", "--cluster-only", "--no-image"], log)?;
        let cluster = Cluster::find(self.project, self.instance)?;
        let xtask = env::current_exe().context("find this program")?;
        let cosign = COSIGN.install(self.project, self.progress)?;
        release::check::check(self.project, &cluster, &xtask, &cosign, log)?;
        if self.form == Form::Long {
            self.ensure_installed(&[debian("qemu-aarch64-static", "qemu-user-static")])?;
            let python = python::create_environment(self.project, self.progress)?;
            release::check::check_arm64(self.project, self.progress, &python, log)?;
        }
        Ok(())
    }

    /// The command that runs the end-to-end cases on the cluster.
    pub(super) fn e2e_command(&self) -> Result<Command> {
        let Session { project, progress, .. } = *self;
        let cluster = Cluster::find(project, self.instance)?;
        let mut tests = Command::new(nextest::program(project, "e2e::e2e")?);
        self.configure(&mut tests);
        tests
            .args(["--ignored", "--nocapture"])
            .env("CARGO_MANIFEST_DIR", project.root.join("tests/e2e"))
            .env("E2E_KUBECONFIG", cluster.kubeconfig())
            .env("E2E_KUBECTL", cluster.tool("kubectl"))
            .env("E2E_HELM", cluster.tool("helm"))
            .env("E2E_NETNS", cluster.control_netns())
            .env("E2E_PYTHON", python::create_environment(project, progress)?)
            .env("ZOOKEEPER_CLASSPATH", java::classpath(project, progress)?)
            .env("E2E_IMAGE", format!("{}:{VERSION}", server_image()))
            .env("E2E_NODE_DIR", cluster.dir())
            // For `$E2E_XTASK --instance $E2E_INSTANCE node stop 2`.
            .env("E2E_XTASK", env::current_exe().context("find this program")?)
            .env("E2E_INSTANCE", self.instance);
        Ok(tests)
    }

    fn e2e(&self, log: &Path) -> Result<()> {
        let Session { project, progress, .. } = *self;
        let mut tests = self.e2e_command()?;
        if self.form >= Form::Full {
            self.ensure_installed(&[
                debian("tcpdump", "tcpdump"),
                debian("ipset", "ipset"),
                CHROMIUM,
                debian("prometheus", "prometheus"),
                debian("javac", "default-jdk-headless"),
                GO,
            ])?;
            self.install_kerberos()?;
            let go_clients = self.built("go-clients/");
            let module = project.root.join("tests/e2e/sessions");
            let mut build = command::go(&module, &["build", "-o"]);
            command::run_logged(build.arg(&go_clients).arg("./..."), log)?;
            tests
                .env("E2E_GO_CLIENTS", go_clients)
                .env("E2E_CURATOR_CLASSPATH", java::curator_jars(project, progress)?.join("*"))
                .env(
                    "E2E_SOLR_CLASSPATH",
                    java::application_jars(project, progress, "solr")?.join("*"),
                )
                .env(
                    "E2E_OLD_CURATOR_CLASSPATH",
                    java::old_curator_jars(project, progress)?.join("*"),
                )
                .env("E2E_KUBE_ROUTER", KUBE_ROUTER.install(project, progress)?)
                .env("MINIO", minio(project, progress)?)
                .env("E2E_CERT_MANAGER", cert_manager::build(project, progress, log)?)
                .env("S3_SERVER", S3_SERVER.install(project, progress)?)
                .env("ZABRA_SERVER", image::build_server(project, progress)?);
        }
        command::run_logged(&mut tests, log)
    }
}
