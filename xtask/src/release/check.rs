//! Tests a release: pushes it to a registry and installs it on a local cluster.

use std::path::Path;
use std::process::{Child, Command, Stdio};

use anyhow::{Context, Result, bail, ensure};
use fs_err as fs;
use local_cluster::progress::Progress;
use local_cluster::project::{Project, create_empty_dir};
use local_cluster::{Cluster, NODES, command, sha256};

use super::archives::{DOWNLOADS, LINUX, MANIFEST, PLUGIN};
use super::{debian_package, path_with};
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

/// Pushes a signed release to the registries, and verifies and installs it as its notes say. Then installs it with
/// the manifest, and runs the pages about the Debian package. `xtask` is the path of this program.
pub(crate) fn check(
    project: &Project,
    cluster: &Cluster,
    xtask: &Path,
    cosign: &Path,
    log: &Path,
) -> Result<()> {
    let dir = project.target.join("release-test");
    create_empty_dir(&dir)?;
    let _registries = Registries::start(cluster, &dir, log)?;
    let (helm, kubectl) = (cluster.tool("helm"), cluster.tool("kubectl"));
    let path = path_with(&[helm.clone(), kubectl.clone(), cosign.to_owned()])?;
    let files = dir.join(VERSION);
    let run_in = |directory: &Path, program: &Path, arguments: &[&str]| {
        let mut command = on_node(cluster, 1, &program.to_string_lossy());
        command
            .args(arguments)
            .current_dir(directory)
            .env("PATH", &path)
            .env("COSIGN_PASSWORD", "")
            .env("KUBECONFIG", cluster.kubeconfig())
            .env("CARGO_MANIFEST_DIR", project.root.join("xtask"))
            .env("CARGO_TARGET_DIR", &project.target);
        command::run_logged(&mut command, log)
    };
    let run = |program: &Path, arguments: &[&str]| run_in(&dir, program, arguments);
    let run_block =
        |block: &str| run_in(&files, Path::new("bash"), &["-euo", "pipefail", "-c", block]);

    for owner in ["publisher", "stranger"] {
        run(cosign, &["generate-key-pair", "--output-key-prefix", owner])?;
    }
    let output = format!("--output={}", dir.display());
    let (registry, download_url) =
        (format!("--registry={REGISTRY}"), format!("--download-url={DOWNLOAD_URL}"));
    run(
        xtask,
        &[
            "release",
            &registry,
            "--plain-http",
            "--platforms=amd64",
            "--key=publisher.key",
            &output,
            &download_url,
        ],
    )?;
    check_archives(&files, &dir)?;

    // The tests of upgrades run the changelog's commands.
    let notes = fs::read_to_string(files.join("RELEASE.md"))?;
    let blocks = pages::console_blocks(notes.split("\n## Changes\n").next().unwrap_or_default());
    let [verify, install] = &blocks[..] else {
        bail!("RELEASE.md has other commands than those that verify and install: {blocks:?}");
    };
    check_verification(&files, &dir, verify, run_block)?;
    run_block(install)?;
    run(&kubectl, &["delete", "zk/demo"])?;
    run(&helm, &["uninstall", OPERATOR, "--namespace", OPERATOR_NAMESPACE, "--wait"])?;

    let [crds, manifest] = ["crds.yaml", "operator.yaml"]
        .map(|name| format!("--filename={}", files.join(name).display()));
    run(&kubectl, &["apply", "--server-side", &crds, &manifest])?;
    let example = project.root.join("deploy/examples/small.yaml");
    run(&kubectl, &["apply", "--filename", &example.to_string_lossy()])?;
    run(&kubectl, &["wait", "--for=condition=Ready", "zk/demo", "--timeout=180s"])?;
    run(&kubectl, &["delete", &manifest])?;
    run(&kubectl, &["wait", "--for=condition=Ready", "pod/demo-0", "--timeout=10s"])?;
    run(&kubectl, &["delete", "zk/demo"])?;

    let mut debian = Command::new("unshare");
    debian
        .args(["--mount", "--net", "--pid", "--fork", "--kill-child", "sh"])
        .arg(project.root.join("tests/packages/debian.sh"))
        .arg(files.join(debian_package::file_name(Platform::Amd64)))
        .args(pages::commands(project, pages::DEBIAN)?);
    command::run_logged(&mut debian, log)
}

/// The commands `verify` of the release notes must accept the release, but not with a changed file. Each of cosign's
/// commands must fail with another key. `keys` is the directory with both public keys.
fn check_verification(
    files: &Path,
    keys: &Path,
    verify: &str,
    run_block: impl Fn(&str) -> Result<()>,
) -> Result<()> {
    fs::copy(keys.join("stranger.pub"), files.join("cosign.pub"))?;
    let without_files = verify.replace("cosign verify-blob", ":");
    for block in [verify, &without_files] {
        ensure!(run_block(block).is_err(), "these commands accept a stranger's key:\n{block}");
    }

    fs::copy(keys.join("publisher.pub"), files.join("cosign.pub"))?;
    let manifest = files.join("operator.yaml");
    let original = fs::read_to_string(&manifest)?;
    fs::write(&manifest, format!("{original}# changed\n"))?;
    ensure!(run_block(verify).is_err(), "the verification accepts a changed operator.yaml");
    fs::write(&manifest, original)?;
    run_block(verify)
}

/// Unpacks the archives in a release's `files`, and runs their programs.
fn check_archives(files: &Path, to: &Path) -> Result<()> {
    let plugin = PLUGIN.file_name(LINUX, Platform::Amd64);
    let checksum = sha256::hex(&fs::read(files.join(&plugin))?);
    let manifest = fs::read_to_string(files.join(MANIFEST))?;
    ensure!(
        manifest.contains(&format!("{DOWNLOAD_URL}/{plugin}\n      sha256: {checksum}\n")),
        "krew's manifest lacks {plugin} with the checksum {checksum}:\n{manifest}"
    );

    for download in DOWNLOADS {
        let name = download.file_name(LINUX, Platform::Amd64);
        command::run(Command::new("tar").arg("-xzf").arg(files.join(&name)).arg("-C").arg(to))?;
        let licenses = fs::read_to_string(to.join("LICENSES"))?;
        ensure!(licenses.contains("Tokio"), "{name} lacks licences");
        let version = command::output(Command::new(to.join(download.program)).arg("--version"))?;
        // The plugin calls itself `kubectl zk`.
        let program = download.program.trim_end_matches("-zk");
        ensure!(
            version.starts_with(program) && version.contains(VERSION),
            "{name} does not contain {program} {VERSION}, but {version}"
        );
    }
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
