//! `cargo xtask`: the tasks of the project's developers.

mod argocd;
mod bench;
mod cargo;
mod cert_manager;
mod chart;
mod crds;
mod evidence;
mod fuzz;
mod image;
mod instructions;
mod java;
mod kubectl;
mod macos;
mod names;
mod pages;
mod programs;
mod python;
mod release;
mod simulate;
mod test;
mod up;
mod upgrades;

use std::env;
use std::ffi::OsString;
use std::path::PathBuf;
use std::process::{Command, ExitCode};

use anyhow::{Context, Result, ensure};
use clap::{Parser, Subcommand, ValueEnum};
use local_cluster::progress::Progress;
use local_cluster::project::Project;
use local_cluster::tools::Tools;
use local_cluster::{Cluster, NODES, parse_instance_name};

use kubectl::Target;
use names::DEFAULT_INSTANCE;

#[derive(Debug, Parser)]
#[command(bin_name = "cargo xtask", about = "Build, run and test the project")]
struct Cli {
    /// The name of the local cluster; several clusters can run side by side
    #[arg(long, global = true, default_value = DEFAULT_INSTANCE, value_parser = parse_instance_name)]
    instance: String,
    #[command(subcommand)]
    task: Task,
}

#[derive(Debug, Subcommand)]
enum Task {
    /// Create a Kubernetes cluster with the operator and an ensemble of three members
    Up(up::UpOptions),
    /// Delete everything that `up` created, except caches
    Down,
    /// Run kubectl on the cluster
    Kubectl {
        /// The arguments of kubectl
        #[arg(trailing_var_arg = true, allow_hyphen_values = true, num_args = 0..)]
        arguments: Vec<OsString>,
    },
    /// Run Helm on the cluster
    Helm {
        /// The arguments of Helm
        #[arg(trailing_var_arg = true, allow_hyphen_values = true, num_args = 0..)]
        arguments: Vec<OsString>,
    },
    /// Build the optimised images of the server and the operator without a container engine
    Image {
        /// Build the server's image with a shell instead; it needs Debian's packages
        #[arg(long)]
        shell: bool,
        /// Use the debug programs in this directory
        #[arg(long, value_name = "DIR")]
        programs: Option<PathBuf>,
    },
    /// Import images into the local cluster
    Load {
        /// A file in the format of `docker save`
        tar: PathBuf,
    },
    /// Import an image of Apache's server for the manifests in tests/e2e/sources
    LoadApache {
        /// The release, such as 3.9.3
        release: String,
    },
    /// Stop or disconnect a node of the local cluster, or repair it
    Node {
        /// The action
        action: NodeAction,
        /// The number of the node
        #[arg(value_parser = clap::value_parser!(u8).range(1..=i64::from(NODES)))]
        node: u8,
    },
    /// Generate the CustomResourceDefinition from the operator's types
    Crds,
    /// Copy the version to the files that contain it, and generate deploy/crds.yaml and deploy/operator.yaml from the chart
    Manifest {
        /// Change nothing and fail if a committed file is stale
        #[arg(long)]
        check: bool,
    },
    /// Build a release, push its images and its chart to a registry, and sign it
    Release(release::ReleaseOptions),
    /// Build the archives of the server and of the kubectl plugin for this machine, in target/archives
    Archives,
    /// Check the dependencies for known vulnerabilities; it needs the internet
    Advisories,
    /// Write each program's licences and bill of materials to target/licenses
    Licenses,
    /// Run checks and tests
    Test(test::TestOptions),
    /// Run ensembles on simulated machines: see `cargo xtask simulate --help`
    #[command(disable_help_flag = true)]
    Simulate {
        /// The arguments of the simulation
        #[arg(trailing_var_arg = true, allow_hyphen_values = true, num_args = 0..)]
        arguments: Vec<OsString>,
    },
    /// Make long runs and record them in the book, or say which ones are older than the code
    Evidence(evidence::EvidenceOptions),
    /// Run the fuzz targets
    Fuzz(fuzz::FuzzOptions),
    /// Record how many CPU instructions each step of a request takes
    Instructions {
        /// Change nothing and fail if a step takes more than recorded
        #[arg(long)]
        check: bool,
    },
    /// Measure Zabra beside Apache ZooKeeper and etcd: see `cargo xtask bench --help`
    #[command(disable_help_flag = true)]
    Bench {
        /// The arguments of the benchmark
        #[arg(trailing_var_arg = true, allow_hyphen_values = true, num_args = 0..)]
        arguments: Vec<OsString>,
    },
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum NodeAction {
    /// Kill all processes at once, like a power failure
    Stop,
    /// Start the node again
    Start,
    /// Disconnect the node from the network
    Isolate,
    /// Connect the node to the network again
    Join,
}

fn main() -> ExitCode {
    match run(Cli::parse()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn run(Cli { instance, task }: Cli) -> Result<()> {
    let project = Project::new(repository()?)?;
    let progress = Progress::detect();
    match task {
        Task::Up(options) => up::up(&project, &progress, &instance, &options),
        Task::Down => up::down(&project, &progress, &instance),
        Task::Kubectl { arguments } => {
            let target = Target::current(&project, &progress, &instance)?;
            kubectl::exec(target.kubectl(), &arguments)
        }
        Task::Helm { arguments } => {
            let target = Target::current(&project, &progress, &instance)?;
            kubectl::exec(target.helm(), &arguments)
        }
        Task::Image { shell, programs } => match (shell, programs) {
            (false, None) => image::build(&project, &progress).map(drop),
            (true, None) => image::build_with_shell(&project, &progress).map(drop),
            (false, Some(dir)) => image::debug::build(&project, &progress, &dir).map(drop),
            (true, Some(dir)) => {
                image::debug::build_with_shell(&project, &progress, &dir).map(drop)
            }
        },
        Task::Load { tar } => Cluster::find(&project, &instance)?.import_images(&tar),
        Task::LoadApache { release } => {
            image::apache::load(&project, &progress, &Cluster::find(&project, &instance)?, &release)
        }
        Task::Node { action, node } => {
            let cluster = Cluster::find(&project, &instance)?;
            match action {
                NodeAction::Stop => cluster.stop_node(node),
                NodeAction::Start => cluster.start_node(node),
                NodeAction::Isolate => cluster.set_node_connected(node, false),
                NodeAction::Join => cluster.set_node_connected(node, true),
            }
        }
        Task::Crds => crds::generate(&project),
        Task::Manifest { check } => {
            let helm = Tools::install(&project, &progress)?.path("helm");
            release::manifest::generate(&project, &helm, check)
        }
        Task::Release(options) => release::release(&project, &progress, &options),
        Task::Advisories => {
            let mut deny = Command::new(programs::CARGO_DENY.install(&project, &progress)?);
            let status = deny.args(["check", "advisories"]).current_dir(&project.root).status()?;
            ensure!(status.success(), "cargo-deny has found advisories, or could not read them");
            Ok(())
        }
        Task::Archives => release::archives::build(&project, &progress),
        Task::Licenses => image::sbom::write_documents(&project),
        Task::Simulate { arguments } => simulate::simulate(&project, &progress, &arguments),
        Task::Evidence(options) => evidence::evidence(&project, &progress, &options),
        Task::Fuzz(options) => fuzz::fuzz(&project, &progress, &options),
        Task::Instructions { check } => instructions::instructions(&project, &progress, check),
        Task::Test(options) => test::test(&project, &progress, &instance, &options),
        Task::Bench { arguments } => bench::bench(&project, &progress, &arguments),
    }
}

/// The root of the repository.
fn repository() -> Result<PathBuf> {
    // Clones can share a build directory, so this program may have been built in another one. Cargo sets the
    // variable at run time to the directory of xtask in the current clone, or to that of a package under test.
    let xtask = env::var_os("CARGO_MANIFEST_DIR")
        .map(PathBuf::from)
        .filter(|dir| dir.ends_with("xtask"))
        .unwrap_or_else(|| env!("CARGO_MANIFEST_DIR").into());
    let root = xtask.parent().context("xtask is not in a repository")?;
    Ok(root.to_path_buf())
}
