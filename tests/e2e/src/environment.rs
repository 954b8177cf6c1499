//! The cluster and the programs under test, from environment variables that `cargo xtask test` sets.

use harness::Outcome;
use std::env;
use std::ffi::{OsStr, OsString};
use std::path::PathBuf;
use std::process::Command;

/// The number of nodes of the local cluster: `node1`, `node2` and so on.
pub(crate) const NODES: u8 = 3;

/// The values of the variables. The main cases need none of those that may be errors.
#[derive(Clone, Debug)]
pub(crate) struct Environment {
    /// A kubeconfig with an administrator's rights.
    pub(crate) kubeconfig: PathBuf,
    pub(crate) kubectl: PathBuf,
    pub(crate) helm: PathBuf,
    /// A network namespace from which pods and Services are reachable.
    pub(crate) netns: PathBuf,
    /// Python with kazoo.
    pub(crate) python: PathBuf,
    /// The class path of Apache's Java client.
    pub(crate) classpath: Outcome<String>,
    /// The class path of Curator.
    pub(crate) curator_classpath: Outcome<String>,
    /// The class path of the Curator that Hadoop has.
    pub(crate) old_curator_classpath: Outcome<String>,
    /// The directory with the Go programs of `sessions/`.
    pub(crate) go_clients: Outcome<PathBuf>,
    /// The directory with cert-manager's program and its resource definitions.
    pub(crate) cert_manager: Outcome<PathBuf>,
    /// The program that enforces NetworkPolicies.
    pub(crate) kube_router: Outcome<PathBuf>,
    /// The class path of Solr.
    pub(crate) solr_classpath: Outcome<String>,
    /// The program `s3s-fs`.
    pub(crate) s3_server: Outcome<PathBuf>,
    /// The program `kubectl-zk`, which is built beside the server.
    pub(crate) plugin: PathBuf,
    /// The server's image. The operator's has the same name with `-operator`. Every node has both.
    pub(crate) image: String,
    /// The program behind `cargo xtask`, which stops and isolates nodes.
    pub(crate) xtask: PathBuf,
    /// The cluster's name for xtask.
    pub(crate) instance: String,
    /// The directory of the local cluster.
    pub(crate) cluster: PathBuf,
    /// The directory of the project.
    pub(crate) project: PathBuf,
}

impl Environment {
    /// Reads the variables. The tests fail without them, because a skipped test is not a success.
    pub(crate) fn read() -> Outcome<Self> {
        let variable = |name: &str| {
            env::var(name).ok().filter(|value| !value.is_empty()).ok_or_else(|| {
                format!("{name} is not set: these tests need a cluster; run `cargo xtask test --only e2e`")
            })
        };
        // Cargo sets this variable, too. At compile time, it can be that of another checkout.
        let project = PathBuf::from(variable("CARGO_MANIFEST_DIR")?).join("../..");
        Ok(Self {
            kubeconfig: variable("E2E_KUBECONFIG")?.into(),
            kubectl: variable("E2E_KUBECTL")?.into(),
            helm: variable("E2E_HELM")?.into(),
            netns: variable("E2E_NETNS")?.into(),
            python: variable("E2E_PYTHON")?.into(),
            classpath: variable("ZOOKEEPER_CLASSPATH"),
            curator_classpath: variable("E2E_CURATOR_CLASSPATH"),
            old_curator_classpath: variable("E2E_OLD_CURATOR_CLASSPATH"),
            go_clients: variable("E2E_GO_CLIENTS").map(PathBuf::from),
            cert_manager: variable("E2E_CERT_MANAGER").map(PathBuf::from),
            kube_router: variable("E2E_KUBE_ROUTER").map(PathBuf::from),
            solr_classpath: variable("E2E_SOLR_CLASSPATH"),
            s3_server: variable("S3_SERVER").map(PathBuf::from),
            plugin: PathBuf::from(variable("ZABRA_SERVER")?).with_file_name("kubectl-zk"),
            image: variable("E2E_IMAGE")?,
            xtask: variable("E2E_XTASK")?.into(),
            instance: variable("E2E_INSTANCE")?,
            cluster: variable("E2E_NODE_DIR")?.into(),
            project: project
                .canonicalize()
                .map_err(|error| format!("find {}: {error}", project.display()))?,
        })
    }

    /// Whether the cases that take many minutes run, too.
    pub(crate) fn includes_long_cases() -> bool {
        env::var_os("E2E_LONG").is_some()
    }

    /// A command that runs `program` in the cluster's network.
    pub(crate) fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let [nsenter, netns] = self.wrapper();
        let mut command = Command::new(nsenter);
        command.arg(netns).arg(program);
        command
    }

    /// The words before a program that is to run in the cluster's network.
    pub(crate) fn wrapper(&self) -> [OsString; 2] {
        let mut netns = OsString::from("--net=");
        netns.push(&self.netns);
        ["nsenter".into(), netns]
    }

    /// A command that runs a Python script of this directory in the cluster's network.
    pub(crate) fn script(&self, name: &str) -> Command {
        let mut command = self.command(&self.python);
        command.arg(self.project.join("tests/e2e").join(name));
        command
    }

    /// The id of a process of the cluster, such as `kube-apiserver`.
    pub(crate) fn process_id(&self, name: &str) -> Outcome<u32> {
        let path = self.cluster.join("pids").join(name);
        let record = std::fs::read_to_string(&path)
            .map_err(|error| format!("read {}: {error}", path.display()))?;
        let id = record.split_whitespace().next().unwrap_or_default();
        id.parse().map_err(|_| format!("{} contains no process id: {record}", path.display()))
    }

    /// The id of the process that holds the namespaces of a node.
    pub(crate) fn node_process_id(&self, node: u8) -> Outcome<u32> {
        self.process_id(&format!("node{node}-holder"))
    }
}
