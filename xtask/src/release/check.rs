//! Tests a release: pushes it to a registry and installs it on a local cluster.

use std::path::Path;
use std::process::{Child, Command, Stdio};

use anyhow::{Context, Result, ensure};
use fs_err as fs;
use local_cluster::progress::Progress;
use local_cluster::project::{Project, create_empty_dir};
use local_cluster::{Cluster, NODES, command, sha256};

use super::{debian_package, plugin};
use crate::image::{self, Platform};
use crate::names::{OPERATOR, OPERATOR_NAMESPACE, VERSION};
use crate::pages;

/// Container runtimes use plain HTTP only for registries on the same machine. So every node runs a registry with this
/// address. All of them use the same directory.
const REGISTRY: &str = "127.0.0.1:5000";

/// Only written to the plugin's manifest.
const DOWNLOAD_URL: &str = "https://example.com/files";

/// The registries, which end when this is dropped.
struct Registries(Vec<Child>);

impl Registries {
    fn start(cluster: &Cluster, dir: &Path, log: &Path) -> Result<Self> {
        let config = dir.join("config.yml");
        let text = format!(
            "version: 0.1\nlog: {{level: warn}}\nstorage: {{filesystem: {{rootdirectory: '{}'}}}}\n\
             http: {{addr: '{REGISTRY}'}}\n",
            dir.join("files").display()
        );
        fs::write(&config, text)?;
        let mut registries = Registries(Vec::new());
        for node in 1..=NODES {
            let mut registry = on_node(cluster, node, "docker-registry");
            registry.arg("serve").arg(&config).stdin(Stdio::null());
            let log = command::open_log(log)?;
            registry.stdout(log.try_clone()?).stderr(log);
            let child = registry.spawn().context("start docker-registry")?;
            registries.0.push(child);
        }
        Ok(registries)
    }
}

impl Drop for Registries {
    fn drop(&mut self) {
        for registry in &mut self.0 {
            // Fails if the registry has already ended.
            let _ = registry.kill();
            let _ = registry.wait();
        }
    }
}

/// The command to run a program in the network of a node.
fn on_node(cluster: &Cluster, node: u8, program: &str) -> Command {
    let mut command = Command::new("nsenter");
    let netns = cluster.node_netns(node);
    command.arg(format!("--net={}", netns.display())).arg(program);
    command
}

/// Pushes a release to the registries, installs the operator with Helm and with the manifest, and creates an ensemble
/// with each. Then runs the pages about the Debian package. `xtask` is the path of this program.
pub(crate) fn check(project: &Project, cluster: &Cluster, xtask: &Path, log: &Path) -> Result<()> {
    let dir = project.target.join("release-test");
    create_empty_dir(&dir)?;
    let _registries = Registries::start(cluster, &dir, log)?;
    let run = |program: &Path, arguments: &[&str]| {
        let mut command = on_node(cluster, 1, &program.to_string_lossy());
        command
            .args(arguments)
            .env("KUBECONFIG", cluster.kubeconfig())
            .env("CARGO_MANIFEST_DIR", project.root.join("xtask"))
            .env("CARGO_TARGET_DIR", &project.target);
        command::run_logged(&mut command, log)
    };
    let (helm, kubectl) = (cluster.tool("helm"), cluster.tool("kubectl"));
    let platform = "--platforms=amd64";
    let output = format!("--output={}", dir.display());
    run(
        xtask,
        &[
            "release",
            "--registry",
            REGISTRY,
            "--plain-http",
            platform,
            &output,
            "--download-url",
            DOWNLOAD_URL,
        ],
    )?;
    let files = dir.join(VERSION);
    check_plugin(&files, &dir)?;

    let example = project.root.join("deploy/examples/small.yaml");
    let example = example.to_string_lossy();
    let create_ensemble = || {
        run(&kubectl, &["apply", "--filename", &example])?;
        let ready = "--for=condition=Ready";
        run(&kubectl, &["wait", ready, "zk/demo", "--timeout=180s"])?;
        run(&kubectl, &["delete", "--filename", &example])
    };
    let chart = format!("oci://{REGISTRY}/charts/zabra-operator");
    let namespace = format!("--namespace={OPERATOR_NAMESPACE}");
    run(
        &helm,
        &[
            "install",
            OPERATOR,
            &chart,
            "--version",
            VERSION,
            &namespace,
            "--create-namespace",
            "--plain-http",
            "--wait",
        ],
    )?;
    create_ensemble()?;
    let uninstall = ["uninstall", OPERATOR, &namespace, "--wait"];
    run(&helm, &uninstall)?;

    let manifest = files.join("operator.yaml");
    let apply = ["apply", "--server-side", "--filename"];
    run(&kubectl, &[apply.as_slice(), &[&manifest.to_string_lossy()]].concat())?;
    create_ensemble()?;

    let mut debian = Command::new("unshare");
    debian
        .args(["--mount", "--net", "--pid", "--fork", "--kill-child", "sh"])
        .arg(project.root.join("tests/packages/debian.sh"))
        .arg(files.join(debian_package::file_name(Platform::Amd64)))
        .args(pages::commands(project, pages::DEBIAN)?);
    command::run_logged(&mut debian, log)
}

/// Installs the plugin from a release's `files` as krew does, and runs it.
fn check_plugin(files: &Path, to: &Path) -> Result<()> {
    let name = plugin::file_name(plugin::LINUX, Platform::Amd64);
    let checksum = sha256::hex(&fs::read(files.join(&name))?);
    let manifest = fs::read_to_string(files.join(plugin::MANIFEST))?;
    ensure!(
        manifest.contains(&format!("{DOWNLOAD_URL}/{name}\n      sha256: {checksum}\n")),
        "the manifest lacks {name} with the checksum {checksum}:\n{manifest}"
    );
    let mut tar = Command::new("tar");
    command::run(tar.arg("-xzf").arg(files.join(&name)).arg("-C").arg(to))?;
    let licenses = fs::read_to_string(to.join("LICENSES"))?;
    ensure!(licenses.contains("Tokio"), "{name} lacks licences");
    let version = command::output(Command::new(to.join(plugin::PROGRAM)).arg("--version"))?;
    ensure!(
        version.starts_with("kubectl") && version.contains(VERSION),
        "{name} does not contain the plugin {VERSION}, but {version}"
    );
    Ok(())
}

/// Builds the server for 64-bit ARM and runs it under emulation with a client.
pub(crate) fn check_arm64(
    project: &Project,
    progress: &Progress,
    python: &Path,
    log: &Path,
) -> Result<()> {
    image::build_pair(project, progress, Platform::Arm64)?;
    let mut emulated = Command::new("unshare");
    emulated
        .args(["--net", "--pid", "--fork", "--kill-child", "sh"])
        .arg(project.root.join("tests/packages/arm64.sh"))
        .arg(Platform::Arm64.programs(project).join("zabra"))
        .arg(python);
    command::run_logged(&mut emulated, log)
}
