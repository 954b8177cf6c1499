//! Runs kubectl and Helm, as a user does.

use crate::environment::Environment;
use harness::Outcome;
use serde_json::{Value, json};
use std::fs;
use std::io::Write;
use std::process::{Child, Command, ExitStatus, Output, Stdio};
use tempfile::NamedTempFile;

/// Where the operator is installed.
pub(crate) const OPERATOR_NAMESPACE: &str = "zabra-system";

/// kubectl and Helm for one namespace of the cluster.
#[derive(Clone, Debug)]
pub(crate) struct Kube {
    environment: Environment,
    pub(crate) namespace: String,
}

impl Kube {
    pub(crate) fn new(environment: &Environment, namespace: &str) -> Self {
        Self { environment: environment.clone(), namespace: namespace.to_owned() }
    }

    fn kubectl(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(&self.environment.kubectl);
        command
            .arg("--kubeconfig")
            .arg(&self.environment.kubeconfig)
            .args(["--namespace", &self.namespace, "--request-timeout=60s"])
            .args(arguments);
        command
    }

    /// Runs kubectl and returns its standard output.
    pub(crate) fn run(&self, arguments: &[&str]) -> Outcome<String> {
        run_command(&mut self.kubectl(arguments))
    }

    /// Runs kubectl with `input` as its standard input.
    pub(crate) fn run_with_input(&self, arguments: &[&str], input: &str) -> Outcome<String> {
        run_command_with_input(&mut self.kubectl(arguments), input)
    }

    /// Starts kubectl in the background.
    pub(crate) fn start(&self, arguments: &[&str]) -> Outcome<Background> {
        Background::start(&mut self.kubectl(arguments))
    }

    /// Runs `kubectl zk`.
    pub(crate) fn plugin(&self, arguments: &[&str]) -> Outcome<String> {
        run_command(&mut self.plugin_command(arguments))
    }

    pub(crate) fn plugin_command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(&self.environment.plugin);
        command
            .args(arguments)
            .args(["--namespace", &self.namespace])
            .env("KUBECONFIG", &self.environment.kubeconfig)
            .env("PATH", self.environment.kubectl.with_file_name(""));
        command
    }

    /// Runs Helm in the operator's namespace, unless the arguments name another one.
    pub(crate) fn helm(&self, arguments: &[&str]) -> Outcome<String> {
        let mut command = Command::new(&self.environment.helm);
        command
            .arg("--kubeconfig")
            .arg(&self.environment.kubeconfig)
            .args(["--namespace", OPERATOR_NAMESPACE])
            .args(arguments);
        run_command(&mut command)
    }

    /// `kubectl get`, as JSON.
    pub(crate) fn get(&self, arguments: &[&str]) -> Outcome<Value> {
        let text = self.run(&[&["get", "--output=json"][..], arguments].concat())?;
        serde_json::from_str(&text)
            .map_err(|error| format!("kubectl get {arguments:?} did not print JSON: {error}"))
    }

    /// The items of `kubectl get`.
    pub(crate) fn list(&self, arguments: &[&str]) -> Outcome<Vec<Value>> {
        match self.get(arguments)?["items"].take() {
            Value::Array(items) => Ok(items),
            _ => Ok(Vec::new()),
        }
    }

    /// The decoded value of a Secret's key.
    pub(crate) fn read_secret(&self, name: &str, key: &str) -> Outcome<String> {
        let template = format!("--output=go-template={{{{index .data {key:?} | base64decode}}}}");
        self.run(&["get", "secret", name, &template])
    }

    /// The objects of these kinds that belong to a ZooKeeperCluster.
    pub(crate) fn list_of_cluster(&self, kinds: &str, cluster: &str) -> Outcome<Vec<Value>> {
        self.list(&[kinds, "--selector", &selector(cluster)])
    }

    /// Runs kubectl with a request that the API server has to reject. Returns the error message.
    pub(crate) fn expect_rejection(&self, arguments: &[&str], input: &str) -> Outcome<String> {
        let output = output(&mut self.kubectl(arguments), input)?;
        if output.status.success() {
            return Err(format!("kubectl {arguments:?} succeeded with invalid input:\n{input}"));
        }
        Ok(String::from_utf8_lossy(&output.stderr).into_owned())
    }

    /// Creates the namespace. It enforces the Pod Security Standard `restricted`.
    pub(crate) fn create_namespace(&self) -> Outcome {
        let namespace = json!({
            "apiVersion": "v1",
            "kind": "Namespace",
            "metadata": {
                "name": self.namespace,
                "labels": {"pod-security.kubernetes.io/enforce": "restricted"},
            },
        });
        self.create(&namespace)
    }

    /// Requests the deletion of a namespace.
    pub(crate) fn delete_namespace(&self, name: &str) -> Outcome {
        self.run(&["delete", "namespace", name, "--wait=false"]).map(drop)
    }

    /// `kubectl create` of any object.
    pub(crate) fn create(&self, object: &Value) -> Outcome {
        self.run_with_input(&["create", "--filename=-"], &object.to_string()).map(drop)
    }

    /// `kubectl apply` of any object.
    pub(crate) fn apply(&self, object: &Value) -> Outcome {
        self.run_with_input(&["apply", "--filename=-"], &object.to_string()).map(drop)
    }

    /// Merges `patch` into an object.
    pub(crate) fn patch(&self, kind: &str, name: &str, patch: &Value) -> Outcome {
        let patch = patch.to_string();
        self.run(&["patch", kind, name, "--type=merge", "--patch", &patch]).map(drop)
    }

    /// Merges `spec` into the spec of a ZooKeeperCluster.
    pub(crate) fn patch_spec(&self, cluster: &str, spec: &Value) -> Outcome {
        self.patch("zk", cluster, &json!({"spec": spec}))
    }

    /// `kubectl scale`.
    pub(crate) fn scale(&self, cluster: &str, voters: usize) -> Outcome {
        let replicas = format!("--replicas={voters}");
        self.run(&["scale", &format!("zk/{cluster}"), &replicas]).map(drop)
    }

    /// Requests a restart of every member. `id` is unique among the cases.
    pub(crate) fn restart_members(&self, cluster: &str, id: &str) -> Outcome {
        self.patch_spec(cluster, &json!({"restartedAt": id}))
    }
}

/// A program that runs in the background until it ends or this is dropped.
pub(crate) struct Background {
    process: Child,
    output: NamedTempFile,
}

impl Background {
    pub(crate) fn start(command: &mut Command) -> Outcome<Self> {
        let program = command.get_program().to_string_lossy().into_owned();
        let describe = |error: std::io::Error| format!("start {program}: {error}");
        let output = NamedTempFile::new().map_err(describe)?;
        let file = || output.as_file().try_clone().map_err(describe);
        let process = command
            .stdin(Stdio::null())
            .stdout(file()?)
            .stderr(file()?)
            .spawn()
            .map_err(describe)?;
        Ok(Background { process, output })
    }

    pub(crate) fn pid(&self) -> u32 {
        self.process.id()
    }

    /// Everything that the program has printed so far, including errors.
    pub(crate) fn output(&self) -> Outcome<String> {
        fs::read_to_string(self.output.path())
            .map_err(|error| format!("read the output of a program: {error}"))
    }

    /// The program's exit status, once it has ended.
    pub(crate) fn status(&mut self) -> Outcome<Option<ExitStatus>> {
        let status = self.process.try_wait();
        status.map_err(|error| format!("wait for a program: {error}"))
    }
}

impl Drop for Background {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// Runs a program to its end and returns its standard output. Any exit status but 0 is an error.
pub(crate) fn run_command(command: &mut Command) -> Outcome<String> {
    run_command_with_input(command, "")
}

fn run_command_with_input(command: &mut Command, input: &str) -> Outcome<String> {
    let output = output(command, input)?;
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
    }
    let arguments: Vec<_> = command.get_args().map(|argument| argument.to_string_lossy()).collect();
    Err(format!(
        "{} {}: {}: {}",
        command.get_program().to_string_lossy(),
        arguments.join(" "),
        output.status,
        String::from_utf8_lossy(&output.stderr)
    ))
}

/// Has no timeout: every program used here limits its own time.
fn output(command: &mut Command, input: &str) -> Outcome<Output> {
    let name = command.get_program().to_string_lossy().into_owned();
    let mut child = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .map_err(|error| format!("start {name}: {error}"))?;
    let mut stdin = child.stdin.take().ok_or("standard input is not a pipe")?;
    // A program that ends early closes the pipe. Its own error message says more.
    let _ = stdin.write_all(input.as_bytes());
    drop(stdin);
    child.wait_with_output().map_err(|error| format!("wait for {name}: {error}"))
}

/// A ZooKeeperCluster.
pub(crate) fn manifest(name: &str, spec: &Value) -> Value {
    json!({
        "apiVersion": "zookeeper.ensemble.dev/v1beta1",
        "kind": "ZooKeeperCluster",
        "metadata": {"name": name},
        "spec": spec,
    })
}

/// Selects the objects of a ZooKeeperCluster.
pub(crate) fn selector(cluster: &str) -> String {
    format!("zookeeper.ensemble.dev/cluster={cluster}")
}

/// A condition in the status of an object.
#[derive(Debug)]
pub(crate) struct Condition {
    pub(crate) status: String,
    pub(crate) reason: String,
    pub(crate) message: String,
}

/// The condition of this type, if the object has it.
pub(crate) fn condition(object: &Value, type_: &str) -> Option<Condition> {
    let conditions = object["status"]["conditions"].as_array()?;
    let found = conditions.iter().find(|found| found["type"] == type_)?;
    let text = |field: &str| found[field].as_str().unwrap_or_default().to_owned();
    Some(Condition { status: text("status"), reason: text("reason"), message: text("message") })
}

/// Whether the condition of this type is True.
pub(crate) fn is_true(object: &Value, type_: &str) -> bool {
    condition(object, type_).is_some_and(|condition| condition.status == "True")
}

/// The message of the condition `Degraded`, if it is True for this reason and contains all `words`.
pub(crate) fn degraded(resource: &Value, reason: &str, words: &[&str]) -> Outcome<String> {
    match condition(resource, "Degraded") {
        Some(found)
            if found.status == "True"
                && found.reason == reason
                && words.iter().all(|word| found.message.contains(word)) =>
        {
            Ok(found.message)
        }
        other => Err(format!("Degraded is {other:?}")),
    }
}
