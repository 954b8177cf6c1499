//! The operator processes, one after the other.

use crate::environment::Environment;
use crate::kube::OPERATOR_NAMESPACE;
use crate::processes;
use crate::wait::{ensure, wait_until};
use harness::Outcome;
use std::fs::{self, File, OpenOptions};
use std::io::Write;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};
use std::time::Duration;

/// How many lines of the log an error message contains.
const LOG_LINES: usize = 30;

/// The running operator, and what the next one needs.
pub(super) struct Operators {
    environment: Environment,
    program: PathBuf,
    variables: Vec<(&'static str, String)>,
    log: PathBuf,
    count: usize,
    process: Option<Child>,
}

impl Operators {
    /// Operators that watch `namespace` and use an API server at `address`.
    pub(super) fn new(
        environment: &Environment,
        namespace: &str,
        program: &Path,
        directory: &Path,
        address: SocketAddr,
    ) -> Outcome<Self> {
        let kubeconfig = directory.join("crash-proxy.kubeconfig");
        let text = format!(
            "{{apiVersion: v1, kind: Config, current-context: proxy, \
             clusters: [{{name: proxy, cluster: {{server: 'http://{address}'}}}}], \
             contexts: [{{name: proxy, context: {{cluster: proxy, user: proxy}}}}], \
             users: [{{name: proxy, user: {{}}}}]}}\n"
        );
        fs::write(&kubeconfig, text)
            .map_err(|error| format!("write {}: {error}", kubeconfig.display()))?;
        Ok(Self {
            environment: environment.clone(),
            program: program.to_owned(),
            variables: vec![
                ("KUBECONFIG", kubeconfig.to_string_lossy().into_owned()),
                ("WATCH_NAMESPACE", namespace.to_owned()),
                ("POD_NAMESPACE", OPERATOR_NAMESPACE.to_owned()),
                ("POD_NAME", "operator-crashes".to_owned()),
                ("DEFAULT_SERVER_IMAGE", environment.image.clone()),
                ("LISTEN", "127.0.0.1:0".to_owned()),
                ("LOG_FORMAT", "text".to_owned()),
            ],
            log: directory.join("operators.log"),
            count: 0,
            process: None,
        })
    }

    /// The number of the running operator, counted from 1.
    pub(super) fn current(&self) -> usize {
        self.count
    }

    pub(super) fn start_next(&mut self) -> Outcome {
        self.count += 1;
        // nsenter executes the program in its own process, so a signal reaches the operator.
        let process = self
            .environment
            .command(&self.program)
            .arg("run")
            .env_clear()
            .envs(self.variables.iter().map(|(name, value)| (name, value)))
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(self.open_log()?)
            .spawn()
            .map_err(|error| format!("start an operator: {error}"))?;
        self.process = Some(process);
        Ok(())
    }

    /// Kills the operator and starts the next one. The log gets a line with the reason.
    pub(super) fn kill_and_start_next(&mut self, reason: &str) -> Outcome {
        let mut process = self.take_process()?;
        let killed = process.kill().and_then(|()| process.wait());
        killed.map_err(|error| format!("kill operator {}: {error}", self.count))?;
        let _ = writeln!(self.open_log()?, "-- operator {}: {reason}", self.count);
        self.start_next()
    }

    /// Fails if the operator ended by itself.
    pub(super) fn ensure_running(&mut self) -> Outcome {
        let process = self.process.as_mut().ok_or("no operator runs")?;
        let ended = process
            .try_wait()
            .map_err(|error| format!("check operator {}: {error}", self.count))?;
        ensure(ended.is_none(), || {
            format!("operator {} ended by itself: {}", self.count, self.log_tail())
        })
    }

    /// Hands the process over to the caller, who has to stop it.
    pub(super) fn take_process(&mut self) -> Outcome<Child> {
        let process = self.process.take();
        process.ok_or_else(|| "no operator runs".to_owned())
    }

    /// The end of the log.
    pub(super) fn log_tail(&self) -> String {
        harness::log_tail(&self.log, LOG_LINES)
    }

    fn open_log(&self) -> Outcome<File> {
        OpenOptions::new()
            .create(true)
            .append(true)
            .open(&self.log)
            .map_err(|error| format!("open {}: {error}", self.log.display()))
    }
}

/// Stops an operator with SIGTERM, and kills it if that takes too long.
pub(super) fn stop(mut process: Child) -> Outcome {
    processes::signal("-TERM", &[process.id()])?;
    let stopped =
        wait_until("the operator stops", Duration::from_secs(20), || match process.try_wait() {
            Ok(Some(status)) => ensure(status.success(), || format!("it ended with {status}")),
            Ok(None) => Err("it still runs".to_owned()),
            Err(error) => Err(error.to_string()),
        });
    if stopped.is_err() {
        let _ = process.kill();
        let _ = process.wait();
    }
    stopped
}

impl Drop for Operators {
    fn drop(&mut self) {
        if let Some(process) = &mut self.process {
            let _ = process.kill();
            let _ = process.wait();
        }
    }
}
