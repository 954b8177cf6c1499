//! Starts the programs of the control plane and of the nodes, and waits until they are ready.

use std::os::unix::fs::{PermissionsExt, chown};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use fs_err as fs;

use crate::addresses::NODES;
use crate::cluster::Cluster;
use crate::config::{self, CONTROLLER_USER, NodePaths, VOLUMES};
use crate::process::{self, Process};
use crate::progress::Step;
use crate::{cgroups, command, pause_image};

/// The time in which a program must be ready. It usually takes 5 s.
const PROGRAM_TIMEOUT: Duration = Duration::from_secs(120);

/// The time in which all nodes must be Ready. It usually takes 10 s.
const NODES_TIMEOUT: Duration = Duration::from_secs(180);

/// Kernel settings that kubelet changes, with the values that it requires (setupKernelTunables in kubelet's
/// `container_manager_linux.go`). Each node has its own files in their place, so the host's settings do not change.
const KERNEL_SETTINGS: [(&str, &str); 6] = [
    ("vm/overcommit_memory", "1"),
    ("vm/panic_on_oom", "0"),
    ("kernel/panic", "10"),
    ("kernel/panic_on_oops", "1"),
    ("kernel/keys/root_maxkeys", "1000000"),
    ("kernel/keys/root_maxbytes", "25000000"),
];

/// Directories that kubelet and containerd use whatever their settings say. Each node has its own in their place.
/// Otherwise the kubelets would compete for the socket in `device-plugins`, and one of them could fail to start.
const FIXED_DIRECTORIES: [&str; 3] =
    ["var/lib/kubelet/device-plugins", "var/lib/cni", "var/log/containers"];

impl Cluster {
    /// Starts all programs of the control plane that do not run, and the nodes' container runtimes. Waits until the
    /// API server is ready.
    pub(crate) fn start_control(&self) -> Result<()> {
        if !self.network.exists() {
            self.network.create()?;
        }
        self.pki.create(self.addresses)?;
        let volumes = self.dir.join("volumes");
        fs::create_dir_all(&volumes)?;
        chown(&volumes, Some(CONTROLLER_USER), Some(CONTROLLER_USER))
            .with_context(|| format!("change the owner of {}", volumes.display()))?;
        fs::set_permissions(&volumes, PermissionsExt::from_mode(0o755))?;
        let holder = self.start_holder("control", &self.network.control(), Vec::new())?;
        let etcd = command::find("etcd").context("etcd is missing: install etcd-server")?;
        self.ensure_running(&holder, "etcd", etcd, config::etcd())?;
        let flags = config::apiserver(self.addresses, &self.pki);
        self.ensure_tool_running(&holder, "kube-apiserver", flags)?;
        for node in 1..=NODES {
            self.start_containerd(node)?;
        }
        self.wait_for_api_server()?;
        let setpriv = command::find("setpriv").context("setpriv is missing: install util-linux")?;
        let mut arguments = config::as_controller_user(&self.tool("kube-controller-manager"));
        arguments.extend(config::controller_manager(&self.pki));
        self.ensure_running(&holder, "kube-controller-manager", setpriv, arguments)?;
        self.ensure_tool_running(&holder, "kube-scheduler", config::scheduler(&self.pki))?;
        let corefile = self.dir.join("Corefile");
        fs::write(&corefile, config::corefile(self.addresses, &self.pki))?;
        let flags = vec![format!("-conf={}", corefile.display())];
        self.ensure_tool_running(&holder, "coredns", flags)?;
        // The API server's webhooks and the tests use services from here. The name of the node does not matter.
        let flags = config::proxy(self.addresses, &self.pki, 1);
        self.ensure_tool_running(&holder, "kube-proxy", flags)
    }

    /// Starts all nodes and creates the objects that every cluster needs.
    pub(crate) fn start_nodes(&self) -> Result<()> {
        let manifests = config::manifests(self.addresses);
        thread::scope(|scope| {
            let applied = scope.spawn(|| {
                let mut kubectl = self.kubectl();
                command::run_with_input(kubectl.args(["apply", "--filename=-"]), &manifests)
            });
            (1..=NODES).try_for_each(|node| self.start_node(node))?;
            applied.join().unwrap_or_else(|_| bail!("the thread that applies manifests panicked"))
        })
    }

    /// Starts all programs of a node that do not run.
    pub fn start_node(&self, node: u8) -> Result<()> {
        let holder = self.start_containerd(node)?;
        let paths = self.node_paths(node);
        self.wait_for_containerd(node, &holder)?;
        let imported = Path::new(&paths.dir).join("pause-imported");
        if !imported.exists() {
            let image = self.dir.join("pause.tar");
            if !image.exists() {
                pause_image::write(&image)?;
            }
            self.import_images_on(node, &image)?;
            fs::write(&imported, "")?;
        }
        for (program, flags) in [
            ("kubelet", config::kubelet_flags(self.addresses, &self.pki, node, &paths)),
            ("kube-proxy", config::proxy(self.addresses, &self.pki, node)),
        ] {
            let name = format!("node{node}-{program}");
            self.ensure_running(&holder, &name, self.tool(program), flags)?;
        }
        Ok(())
    }

    fn start_containerd(&self, node: u8) -> Result<Process> {
        let machine = format!("node{node}");
        let paths = self.node_paths(node);
        let dir = PathBuf::from(&paths.dir);
        cgroups::create(&paths.cgroup)?;
        for name in ["containerd", "kubelet", "kubelet-pki", "pod-logs", "volume-plugins"] {
            fs::create_dir_all(dir.join(name))?;
        }
        for (name, text) in [
            ("containerd.toml", config::containerd(&paths)),
            ("kubelet.json", config::kubelet(self.addresses, &self.pki, &paths)),
            ("cni/net.d/10-pods.conflist", config::cni(self.addresses, node, &paths)),
            ("resolv.conf", String::new()),
        ] {
            write(&dir.join(name), &text)?;
        }
        let mut binds = Vec::new();
        for (name, value) in KERNEL_SETTINGS {
            let file = dir.join("sysctl").join(name);
            let setting = Path::new("/proc/sys").join(name);
            if setting.exists() {
                write(&file, &format!("{value}\n"))?;
                binds.push((file, setting));
            }
        }
        for name in FIXED_DIRECTORIES {
            let (own, fixed) = (dir.join(name), Path::new("/").join(name));
            fs::create_dir_all(&own)?;
            fs::create_dir_all(&fixed)?;
            binds.push((own, fixed));
        }
        let holder = self.start_holder(&machine, &self.network.node(node), binds)?;
        let containerd =
            command::find("containerd").context("containerd is missing: install containerd")?;
        let flags = vec![format!("--config={}/containerd.toml", paths.dir)];
        self.ensure_running(&holder, &format!("{machine}-containerd"), containerd, flags)?;
        Ok(holder)
    }

    fn start_holder(
        &self,
        machine: &str,
        netns: &Path,
        mut binds: Vec<(PathBuf, PathBuf)>,
    ) -> Result<Process> {
        let name = format!("{machine}-holder");
        if let Some(holder) = self.records.running(&name) {
            return Ok(holder);
        }
        // The pods that had these addresses ended with the previous holder.
        let pod_addresses = self.dir.join(machine).join("cni/addresses");
        if pod_addresses.exists() {
            fs::remove_dir_all(&pod_addresses)?;
        }
        fs::create_dir_all(VOLUMES)?;
        binds.push((self.dir.join("volumes"), PathBuf::from(VOLUMES)));
        process::start_holder(&self.records, &name, netns, &binds)
            .with_context(|| format!("start {machine}"))
    }

    fn ensure_tool_running(&self, holder: &Process, name: &str, flags: Vec<String>) -> Result<()> {
        self.ensure_running(holder, name, self.tool(name), flags)
    }

    fn ensure_running(
        &self,
        holder: &Process,
        name: &str,
        program: PathBuf,
        arguments: Vec<String>,
    ) -> Result<()> {
        if self.records.running(name).is_none() {
            let mut command = Command::new(program);
            command.args(arguments);
            process::start(&self.records, holder, name, command, &self.log(name))?;
        }
        Ok(())
    }

    fn log(&self, name: &str) -> PathBuf {
        self.dir.join("logs").join(format!("{name}.log"))
    }

    fn node_paths(&self, node: u8) -> NodePaths {
        let dir = self.dir.join(format!("node{node}"));
        NodePaths {
            dir: dir.to_string_lossy().into_owned(),
            cgroup: cgroups::of_node(&self.instance, node),
        }
    }

    fn wait_for_api_server(&self) -> Result<()> {
        let get = ["get", "--raw=/readyz", "--request-timeout=5s"];
        self.wait("kube-apiserver", &["etcd", "kube-apiserver"], || {
            command::succeeds(self.kubectl().args(get))
        })
    }

    fn wait_for_containerd(&self, node: u8, holder: &Process) -> Result<()> {
        let name = format!("node{node}-containerd");
        let socket = format!("/proc/{}/root/run/containerd/containerd.sock", holder.pid());
        self.wait(&name, &[&name], || UnixStream::connect(&socket).is_ok())
    }

    /// Waits until `name` is ready. Fails if one of the `required` programs ends.
    fn wait(&self, name: &str, required: &[&str], is_ready: impl Fn() -> bool) -> Result<()> {
        let deadline = Instant::now() + PROGRAM_TIMEOUT;
        while !is_ready() {
            required.iter().try_for_each(|program| self.check_running(program))?;
            if Instant::now() > deadline {
                let seconds = PROGRAM_TIMEOUT.as_secs();
                let log = self.log_tail(name);
                bail!("{name} is not ready after {seconds} s; {log}");
            }
            thread::sleep(Duration::from_millis(100));
        }
        Ok(())
    }

    fn check_running(&self, name: &str) -> Result<()> {
        match self.records.running(name) {
            Some(_) => Ok(()),
            None => bail!("{name} has ended; {}", self.log_tail(name)),
        }
    }

    fn log_tail(&self, name: &str) -> String {
        let path = self.log(name);
        let text = fs::read(&path).unwrap_or_default();
        let tail = command::tail(&String::from_utf8_lossy(&text), 15);
        format!("the end of {}:\n{tail}", path.display())
    }

    /// Waits until all nodes are Ready.
    pub(crate) fn wait_for_nodes(&self, step: &Step) -> Result<()> {
        let deadline = Instant::now() + NODES_TIMEOUT;
        loop {
            let ready = self.count_ready_nodes()?;
            if ready == usize::from(NODES) {
                return Ok(());
            }
            step.detail(&format!("{ready} of {NODES}"));
            (1..=NODES).try_for_each(|node| self.check_running(&format!("node{node}-kubelet")))?;
            if Instant::now() > deadline {
                let log = self.log_tail("node1-kubelet");
                bail!("only {ready} of {NODES} nodes are Ready; {log}");
            }
            thread::sleep(Duration::from_millis(300));
        }
    }

    fn count_ready_nodes(&self) -> Result<usize> {
        let template = r#"--output=jsonpath={range .items[*]}{.status.conditions[?(@.type=="Ready")].status}{"\n"}{end}"#;
        let text = command::output(self.kubectl().args(["get", "nodes", template]))?;
        Ok(text.lines().filter(|line| line.trim() == "True").count())
    }
}

/// Writes a file and creates its directory.
fn write(path: &Path, text: &str) -> Result<()> {
    if let Some(parent) = path.parent() {
        fs::create_dir_all(parent)?;
    }
    Ok(fs::write(path, text)?)
}
