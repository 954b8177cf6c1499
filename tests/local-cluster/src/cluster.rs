//! Creates, finds and deletes instances of the local cluster.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, bail, ensure};
use fs_err as fs;

use crate::addresses::{Addresses, INSTANCES_MAX, NODES};
use crate::config::VOLUMES;
use crate::network::{self, Network};
use crate::pki::Pki;
use crate::prerequisites::{self, Prerequisite, debian};
use crate::process::{self, Process, Records};
use crate::progress::Progress;
use crate::project::Project;
use crate::tools::Tools;
use crate::{cgroups, command, pause_image};

const PREREQUISITES: [Prerequisite; 11] = [
    debian(pause_image::PROGRAM, "catatonit"),
    debian("containerd", "containerd"),
    debian("ctr", "containerd"),
    debian("runc", "runc"),
    debian("/usr/lib/cni/bridge", "containernetworking-plugins"),
    debian("iptables", "iptables"),
    debian("ip", "iproute2"),
    debian("etcd", "etcd-server"),
    debian("conntrack", "conntrack"),
    debian("openssl", "openssl"),
    debian("mount", "mount"),
];

/// The parent of the data directories of instances in memory.
const MEMORY: &str = "/dev/shm/zabra";

/// An instance of the local cluster.
#[derive(Debug)]
pub struct Cluster {
    pub(crate) instance: String,
    pub(crate) dir: PathBuf,
    pub(crate) addresses: Addresses,
    pub(crate) network: Network,
    pub(crate) pki: Pki,
    pub(crate) records: Records,
    tools: Tools,
}

/// Validates the name of an instance, which becomes a part of file, namespace and cgroup names.
pub fn parse_instance_name(name: &str) -> Result<String, String> {
    let is_valid = name.len() <= 20
        && name.starts_with(|first: char| first.is_ascii_lowercase())
        && name
            .bytes()
            .all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-');
    match is_valid {
        true => Ok(name.to_owned()),
        false => Err("must be 1 to 20 of a–z, 0–9 and -, and start with a letter".to_owned()),
    }
}

impl Cluster {
    /// Installs the programs of a cluster, unless they are installed.
    pub fn install(project: &Project, progress: &Progress) -> Result<Tools> {
        Cluster::check_platform()?;
        prerequisites::ensure_installed(project, progress, &PREREQUISITES)?;
        Tools::install(project, progress)
    }

    /// Fails unless this user can run a cluster on this machine.
    pub fn check_platform() -> Result<()> {
        if !cfg!(target_os = "linux") || !nix::unistd::geteuid().is_root() {
            bail!(
                "a local cluster needs Linux and root. Without root:\n  \
                 use an existing cluster:         cargo xtask up --context NAME\n  \
                 run members without Kubernetes:  cargo run -p zabra -- dev"
            );
        }
        Ok(())
    }

    /// Starts everything of the cluster that does not run, and waits until all nodes are Ready.
    pub fn start(
        project: &Project,
        progress: &Progress,
        instance: &str,
        in_memory: bool,
    ) -> Result<Cluster> {
        let tools = Cluster::install(project, progress)?;
        let _lock = project.lock(instance)?;
        let link = project.state.join(instance);
        // After a reboot, the link of an instance in memory is broken.
        if fs::symlink_metadata(&link).is_ok() && !is_intact(&link, instance) {
            progress.note("the cluster is incomplete, perhaps after a reboot: creating a new one");
            delete(project, instance)?;
        }
        create_dir(&link, instance, in_memory)?;
        // The programs run in another mount namespace, so their paths must not contain links.
        let dir = fs::canonicalize(&link)?;
        let index = allocate_index(project, instance)?;
        let cluster = Cluster::new(dir, instance, tools, index)?;
        let started = std::time::Instant::now();
        progress.step("Start the control plane", |_| cluster.start_control())?;
        progress.step(&format!("Start {NODES} nodes"), |_| cluster.start_nodes())?;
        progress.step("Wait until all nodes are Ready", |step| cluster.wait_for_nodes(step))?;
        let seconds = started.elapsed().as_secs_f32();
        progress.note(&format!("the cluster was ready after {seconds:.1} s"));
        Ok(cluster)
    }

    /// Finds a running instance.
    pub fn find(project: &Project, instance: &str) -> Result<Cluster> {
        let link = project.state.join(instance);
        let (Ok(dir), Some(index)) = (link.canonicalize(), read_index(&link)) else {
            bail!("there is no local cluster {instance}: create it with `cargo xtask up`");
        };
        let incomplete =
            || format!("the local cluster {instance} is incomplete: run `cargo xtask up` again");
        let tools = Tools::in_cache(project)?.with_context(incomplete)?;
        let cluster = Cluster::new(dir, instance, tools, index)?;
        ensure!(cluster.kubeconfig().exists(), incomplete());
        Ok(cluster)
    }

    fn new(dir: PathBuf, instance: &str, tools: Tools, index: u8) -> Result<Cluster> {
        let addresses = Addresses::new(index).context("the instance's index is out of range")?;
        Ok(Cluster {
            instance: instance.to_owned(),
            network: Network::new(instance, addresses),
            pki: Pki::new(dir.join("pki")),
            records: Records::new(dir.join("pids")),
            dir,
            addresses,
            tools,
        })
    }

    /// Deletes the instance, also an incomplete one. The cache stays.
    pub fn delete(project: &Project, progress: &Progress, instance: &str) -> Result<()> {
        if !nix::unistd::geteuid().is_root() {
            bail!("only root can delete a local cluster");
        }
        let _lock = project.lock(instance)?;
        progress
            .step(&format!("Delete the local cluster {instance}"), |_| delete(project, instance))?;
        // These fail if there are other instances.
        let _ = fs::remove_dir(&project.state);
        let _ = fs::remove_dir(MEMORY);
        Ok(())
    }

    /// The administrator's kubeconfig.
    pub fn kubeconfig(&self) -> PathBuf {
        self.pki.kubeconfig("admin").into()
    }

    /// The path of one of the programs in [`Tools`].
    pub fn tool(&self, name: &str) -> PathBuf {
        self.tools.path(name)
    }

    /// The network namespace of the control plane, from which all pods and services are reachable.
    pub fn control_netns(&self) -> PathBuf {
        self.network.control()
    }

    /// The network namespace of a node.
    pub fn node_netns(&self, node: u8) -> PathBuf {
        self.network.node(node)
    }

    /// The directory that contains `volumes/`, `logs/` and `pids/`.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    pub(crate) fn kubectl(&self) -> Command {
        let mut kubectl = Command::new(self.tool("kubectl"));
        kubectl.arg("--kubeconfig").arg(self.kubeconfig());
        kubectl
    }

    /// Imports the images of a docker-archive on all nodes.
    pub fn import_images(&self, tar: &Path) -> Result<()> {
        std::thread::scope(|scope| {
            let imports: Vec<_> = (1..=NODES)
                .map(|node| scope.spawn(move || self.import_images_on(node, tar)))
                .collect();
            imports.into_iter().try_for_each(|import| {
                import.join().unwrap_or_else(|_| bail!("an import thread panicked"))
            })
        })
    }

    pub(crate) fn import_images_on(&self, node: u8, tar: &Path) -> Result<()> {
        let tar = std::path::absolute(tar)?;
        let ctr = command::find("ctr").context("ctr is missing: install containerd")?;
        process::run_on(
            &self.holder(node)?,
            Command::new(ctr).args(["--namespace=k8s.io", "images", "import"]).arg(&tar),
        )
        .with_context(|| format!("import {} on node{node}", tar.display()))
    }

    fn holder(&self, node: u8) -> Result<Process> {
        self.records.running(&format!("node{node}-holder")).with_context(|| {
            format!("node{node} is stopped: start it with `cargo xtask node start {node}`")
        })
    }

    /// Kills all processes of a node at once, like a power failure.
    pub fn stop_node(&self, node: u8) -> Result<()> {
        process::kill_all(&[self.holder(node)?])
    }

    /// Connects a node to the other machines, or disconnects it.
    pub fn set_node_connected(&self, node: u8, connected: bool) -> Result<()> {
        self.network.set_connected(node, connected)
    }
}

/// Returns whether the network and the control plane exist. After a reboot they do not.
fn is_intact(link: &Path, instance: &str) -> bool {
    let Some(addresses) = read_index(link).and_then(Addresses::new) else {
        return false;
    };
    Network::new(instance, addresses).exists()
        && Records::new(link.join("pids")).running("control-holder").is_some()
}

/// Creates the data directory of an instance. For an instance in memory, `link` becomes a symbolic link.
fn create_dir(link: &Path, instance: &str, in_memory: bool) -> Result<()> {
    if link.exists() {
        return Ok(());
    }
    if !in_memory {
        return Ok(fs::create_dir_all(link)?);
    }
    let dir = Path::new(MEMORY).join(instance);
    fs::create_dir_all(&dir)?;
    if let Some(parent) = link.parent() {
        fs::create_dir_all(parent)?;
    }
    Ok(fs::os::unix::fs::symlink(dir, link)?)
}

fn read_index(dir: &Path) -> Option<u8> {
    let text = fs::read_to_string(dir.join("index")).ok()?;
    text.trim().parse().ok()
}

/// The instance's index. A new instance gets the lowest one that no other instance uses.
fn allocate_index(project: &Project, instance: &str) -> Result<u8> {
    let dir = project.state.join(instance);
    if let Some(index) = read_index(&dir) {
        return Ok(index);
    }
    let used: Vec<u8> = fs::read_dir(&project.state)?
        .flatten()
        .filter_map(|entry| read_index(&entry.path()))
        .collect();
    let free = (0..INSTANCES_MAX)
        .find(|index| !used.contains(index) && !host_link_exists(*index))
        .with_context(|| {
            format!("there are {INSTANCES_MAX} local clusters: delete one with `cargo xtask down`")
        })?;
    fs::write(dir.join("index"), format!("{free}\n"))?;
    Ok(free)
}

/// Returns whether any instance has this index, including the instances of other users.
fn host_link_exists(index: u8) -> bool {
    Addresses::new(index)
        .is_some_and(|addresses| Path::new("/sys/class/net").join(addresses.host_link()).exists())
}

fn delete(project: &Project, instance: &str) -> Result<()> {
    let link = project.state.join(instance);
    process::kill_all(&Records::new(link.join("pids")).all_running())?;
    // After a crash, some processes may have no record.
    for netns in network::existing(instance) {
        process::kill_all(&process::in_netns(&netns)?)?;
    }
    network::delete(instance, read_index(&link).and_then(Addresses::new))?;
    cgroups::delete_instance(instance)?;
    for dir in [link, Path::new(MEMORY).join(instance)] {
        match fs::symlink_metadata(&dir) {
            Err(_) => {}
            Ok(meta) if meta.is_symlink() => fs::remove_file(&dir)?,
            Ok(_) => fs::remove_dir_all(&dir)?,
        }
    }
    // Deleting this mount point would also unmount the volumes of other instances.
    if !(0..INSTANCES_MAX).any(host_link_exists) {
        let _ = fs::remove_dir(VOLUMES);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn instance_names_are_safe_in_paths() {
        for valid in ["main", "test", "a-1"] {
            assert!(parse_instance_name(valid).is_ok(), "{valid}");
        }
        for invalid in ["", "..", "a/b", "A", "1a", "-a", "a-very-long-name-of-an-instance"] {
            assert!(parse_instance_name(invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn a_new_instance_gets_an_unused_index() {
        let dir = tempfile::tempdir().expect("a directory");
        let project = Project {
            root: dir.path().into(),
            target: dir.path().into(),
            cache: dir.path().into(),
            state: dir.path().into(),
        };
        for name in ["a", "b"] {
            fs::create_dir(dir.path().join(name)).expect("created");
        }
        let first = allocate_index(&project, "a").expect("an index");
        let second = allocate_index(&project, "b").expect("an index");
        assert_ne!(first, second);
        assert_eq!(allocate_index(&project, "a").expect("an index"), first);
    }
}
