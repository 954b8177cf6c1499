//! Measures an operator with a thousand idle clusters.

use crate::environment::Environment;
use crate::kube::{is_true, manifest, run_command};
use crate::network::get;
use crate::operator;
use crate::processes;
use crate::suite::Suite;
use crate::wait::{ensure, wait_until};
use harness::Outcome;
use serde_json::json;
use std::fs;
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

const CLUSTERS: usize = 1000;
const NAMESPACES: usize = 100;
const MEMORY_BYTES_MAX: u64 = 150 << 20;
/// The most CPU time per second. It includes fixed costs, such as the renewal of the Lease.
const CPU_MAX: f64 = 0.005;
/// How many reconciliations of each cluster are measured. There is one every 100 s.
const ROUNDS: u64 = 4;
/// How long the operator may take to create all clusters, or to reconcile each of them once.
const TIMEOUT: Duration = Duration::from_secs(1200);

/// All objects are real, but `hollow.py` simulates the members: this machine cannot run 3000 servers.
pub(super) fn run(suite: &mut Suite) -> Outcome {
    suite.ensemble()?;
    operator::install(&suite.kube, &suite.environment)?;
    let node = HollowNode::start(suite)?;
    let namespace = |n: usize| format!("{}-idle-{}", suite.kube.namespace, n % NAMESPACES);
    let namespaces = (0..NAMESPACES).map(|n| {
        json!({
            "apiVersion": "v1",
            "kind": "Namespace",
            "metadata": {"name": namespace(n), "labels": {"e2e": "idle"}},
        })
    });
    let spec = json!({
        "replicas": 3,
        // `hollow.py` answers without TLS.
        "tls": {"members": "Disabled"},
        "storage": {"ephemeral": true},
        "pod": {"overrides": {"spec": {"nodeName": "hollow"}}},
    });
    let clusters = (0..CLUSTERS).map(|n| {
        let mut cluster = manifest(&format!("idle-{n}"), &spec);
        cluster["metadata"]["namespace"] = json!(namespace(n));
        cluster["metadata"]["labels"] = json!({"e2e": "idle"});
        cluster
    });
    let items: Vec<_> = namespaces.chain(clusters).collect();
    let list = json!({"apiVersion": "v1", "kind": "List", "items": items});
    // An empty --namespace lets each object choose its own.
    let create = ["create", "--filename=-", "--namespace="];
    suite.kube.run_with_input(&create, &list.to_string())?;
    let outcome = measure(suite);
    let delete = ["delete", "namespace", "--selector=e2e=idle", "--wait=false"];
    suite.kube.run(&delete)?;
    drop(node);
    // Kubernetes then deletes the pods of the missing node.
    let delete = ["delete", "node", "hollow", "--ignore-not-found"];
    suite.kube.run(&delete)?;
    outcome
}

fn measure(suite: &Suite) -> Outcome {
    let started = Instant::now();
    let versions = || {
        let clusters = ["zk", "--all-namespaces", "--selector=e2e=idle"];
        let clusters = suite.kube.list(&clusters)?;
        let ready = clusters.iter().filter(|one| is_true(one, "Ready")).count();
        ensure(ready == CLUSTERS, || format!("{ready} clusters are Ready"))?;
        let versions = clusters.iter();
        let versions = versions.map(|one| one["metadata"]["resourceVersion"].to_string());
        Ok::<_, String>(versions.collect::<Vec<_>>())
    };
    wait_until("every cluster is Ready", TIMEOUT, || {
        // Reading a thousand resources keeps the API server busy.
        versions().inspect_err(|_| thread::sleep(Duration::from_secs(5)))
    })?;
    let count = operator::reconcile_count(&suite.kube, &suite.environment)?;
    note!("  all Ready after {} s and {count} reconciliations", started.elapsed().as_secs());
    let round = CLUSTERS as u64;
    // The operator may still have work to do in the first round.
    let count = suite.wait_for_reconciles(count, round, TIMEOUT)?;
    let before = versions()?;
    let pod = operator::pod(&suite.kube)?;
    let uid = pod["metadata"]["uid"].as_str().ok_or("no UID")?;
    let pid = processes::operator_pid(uid)?;
    let (began, ticks) = (Instant::now(), cpu_ticks(pid)?);
    suite.wait_for_reconciles(count, ROUNDS * round, TIMEOUT * 2)?;
    let seconds = began.elapsed().as_secs_f64();
    let cpu = (cpu_ticks(pid)? - ticks) as f64 / 100.0 / seconds;
    let memory = memory_bytes(pid)?;
    note!(
        "  {CLUSTERS} clusters: {} MiB, {:.2} % of a CPU during {seconds:.0} s",
        memory >> 20,
        cpu * 100.0,
    );
    ensure(memory < MEMORY_BYTES_MAX, || format!("{memory} bytes"))?;
    ensure(cpu < CPU_MAX, || format!("{cpu} CPU seconds per second"))?;
    ensure(versions()? == before, || "the operator wrote the status of idle clusters".to_owned())
}

/// `hollow.py`, the proxy that it uses, and the route to its pods.
struct HollowNode {
    environment: Environment,
    /// The addresses of the pods.
    network: String,
    processes: Vec<Child>,
}

impl HollowNode {
    fn start(suite: &Suite) -> Outcome<Self> {
        let environment = &suite.environment;
        let pod = operator::pod(&suite.kube)?;
        let address = pod["status"]["podIP"].as_str().ok_or("no address")?;
        // No real node uses the upper half of the pod network.
        let prefix = address.split('.').take(2).collect::<Vec<_>>().join(".");
        let mut node = Self {
            environment: environment.clone(),
            network: format!("{prefix}.128.0"),
            processes: Vec::new(),
        };
        node.change_route("add")?;
        let mut proxy = environment.command(&environment.kubectl);
        proxy.arg("--kubeconfig").arg(&environment.kubeconfig).args(["proxy", "--port=8001"]);
        node.spawn(&mut proxy)?;
        wait_until("kubectl proxy answers", Duration::from_secs(30), || {
            get(environment, "127.0.0.1:8001", "/version")
        })?;
        let network = node.network.clone();
        let mut script = environment.script("hollow.py");
        script.args(["--api=http://127.0.0.1:8001", "--network", &network]);
        node.spawn(&mut script)?;
        Ok(node)
    }

    fn spawn(&mut self, command: &mut Command) -> Outcome {
        let process = command
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .spawn()
            .map_err(|error| format!("start {command:?}: {error}"))?;
        self.processes.push(process);
        Ok(())
    }

    /// Adds or deletes the route from the pods' addresses to the script.
    fn change_route(&self, action: &str) -> Outcome {
        let network = format!("{}/17", self.network);
        let mut ip = self.environment.command("ip");
        run_command(ip.args(["route", action, "local", &network, "dev", "lo"])).map(drop)
    }
}

impl Drop for HollowNode {
    fn drop(&mut self) {
        for process in &mut self.processes {
            // It may have ended already.
            let _ = process.kill();
            let _ = process.wait();
        }
        let _ = self.change_route("delete");
    }
}

/// The CPU time that a process has used, in hundredths of a second.
fn cpu_ticks(pid: u32) -> Outcome<u64> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).map_err(|e| e.to_string())?;
    let fields = stat.rsplit_once(')').map_or("", |(_, fields)| fields);
    // utime and stime are fields 14 and 15 in proc(5); these begin with field 3.
    let times = fields.split_whitespace().skip(11).take(2);
    let times: Vec<u64> = times.filter_map(|time| time.parse().ok()).collect();
    match times.as_slice() {
        [user, system] => Ok(user + system),
        _ => Err(format!("/proc/{pid}/stat has no CPU times: {stat}")),
    }
}

fn memory_bytes(pid: u32) -> Outcome<u64> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).map_err(|e| e.to_string())?;
    let kilobytes = status.lines().find_map(|line| {
        let value = line.strip_prefix("VmRSS:")?.trim().strip_suffix(" kB")?;
        value.parse::<u64>().ok()
    });
    let kilobytes = kilobytes.ok_or_else(|| format!("/proc/{pid}/status has no VmRSS"))?;
    Ok(kilobytes << 10)
}
