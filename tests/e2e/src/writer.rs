//! A client of the ensemble that records every acknowledged write: `writer.py`.

use crate::ensemble::{Ensemble, MemberPod};
use crate::environment::Environment;
use crate::kube::run_command;
use crate::processes;
use crate::wait::{adjust_for_load, ensure, wait_until};
use harness::Outcome;
use rustix::time::{ClockId, clock_gettime};
use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};
use std::time::Duration;

/// Seconds on the journal's monotonic clock. A step of the wall clock would look like an outage.
pub(crate) fn now() -> f64 {
    Duration::try_from(clock_gettime(ClockId::Monotonic)).unwrap_or_default().as_secs_f64()
}

/// A running writer.
#[derive(Debug)]
pub(crate) struct Writer {
    process: Child,
    environment: Environment,
    pub(crate) journal: PathBuf,
}

/// The result of a successful verification.
#[derive(Debug)]
pub(crate) struct Verified {
    /// The number of acknowledged writes. All of them were found.
    pub(crate) acknowledged: u64,
    /// The number of writes with unknown outcome.
    pub(crate) unknown: u64,
}

impl Writer {
    /// Starts a client that writes below `/root` through the client Service, at `rate` operations per
    /// second (0: unlimited). A second session keeps one ephemeral node. Returns when both work.
    /// With a file of `authorities`, they use TLS.
    pub(crate) fn start(
        environment: &Environment,
        ensemble: &Ensemble,
        directory: &Path,
        root: &str,
        rate: u32,
        authorities: Option<&Path>,
    ) -> Outcome<Self> {
        let hosts = match authorities {
            Some(_) => ensemble.service.replace(":2181", ":2281"),
            None => ensemble.service.clone(),
        };
        let journal = directory.join(format!("{root}.jsonl"));
        // kazoo's messages about the connection help to explain a failure.
        let log = fs::File::create(directory.join(format!("{root}.log")))
            .map_err(|error| error.to_string())?;
        let process = environment
            .script("writer.py")
            .args(["write", "--hosts", &hosts])
            .args(authorities.map(|file| format!("--authorities={}", file.display())))
            .args(["--root", &format!("/{root}"), "--rate", &rate.to_string()])
            .arg("--journal")
            .arg(&journal)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(log)
            .spawn()
            .map_err(|error| format!("start writer.py: {error}"))?;
        let mut writer = Self { process, environment: environment.clone(), journal };
        writer.wait_for_writes(50)?;
        Ok(writer)
    }

    /// The journal's events so far.
    fn events(&self) -> Vec<Value> {
        let text = fs::read_to_string(&self.journal).unwrap_or_default();
        text.lines().filter_map(|line| serde_json::from_str(line).ok()).collect()
    }

    /// The times of all acknowledgements.
    fn acknowledgements(&self) -> Vec<f64> {
        self.events()
            .iter()
            .filter(|event| event["e"] == "ack")
            .filter_map(|event| event["t"].as_f64())
            .collect()
    }

    fn ensure_running(&mut self) -> Outcome {
        match self.process.try_wait() {
            Ok(Some(status)) => Err(format!("writer.py ended with {status}: see its log")),
            _ => Ok(()),
        }
    }

    /// Waits for `count` more acknowledged writes.
    pub(crate) fn wait_for_writes(&mut self, count: usize) -> Outcome {
        let wanted = self.acknowledgements().len() + count;
        wait_until("writes are acknowledged", Duration::from_secs(60), || {
            self.ensure_running()?;
            let found = self.acknowledgements().len();
            ensure(found >= wanted, || format!("{found} of {wanted}"))
        })
    }

    /// The time of the first acknowledgement after the client has lost its connection, at `since` or
    /// later, and has connected again. Earlier ones may be responses that were still on their way.
    pub(crate) fn first_write_after_reconnect(
        &self,
        since: f64,
        timeout: Duration,
    ) -> Outcome<f64> {
        wait_until("a write is acknowledged again", timeout, || {
            let events = self.events();
            let time = |event: &Value| event["t"].as_f64().unwrap_or(0.0);
            let mut events = events.iter().skip_while(|event| time(event) < since);
            for state in ["SUSPENDED", "CONNECTED"] {
                if !events.any(|event| event["e"] == "state" && event["state"] == state) {
                    return Err(format!("the client was not {state} yet"));
                }
            }
            let first = events.find(|event| event["e"] == "ack");
            first.map(time).ok_or_else(|| "none yet".to_owned())
        })
    }

    /// The longest time without an acknowledgement between `since` and now, in seconds.
    pub(crate) fn longest_gap(&self, since: f64) -> f64 {
        let mut longest = 0.0_f64;
        let mut last = since;
        let times = self.acknowledgements().into_iter();
        for time in times.filter(|time| *time >= since).chain([now()]) {
            longest = longest.max(time - last);
            last = last.max(time);
        }
        longest
    }

    /// Fails if no write was acknowledged for `limit` seconds, adjusted for the machine's load.
    pub(crate) fn check_longest_gap(&self, since: f64, limit: f64) -> Outcome {
        let gap = self.longest_gap(since);
        note!("  longest gap between two writes: {gap:.2} s");
        ensure(gap < adjust_for_load(limit), || format!("no write was acknowledged for {gap:.2} s"))
    }

    /// Verifies on every member that all acknowledged writes exist; see [`verify`].
    pub(crate) fn verify(&self, members: &[MemberPod], tail: Option<u32>) -> Outcome<Verified> {
        verify(&self.environment, &self.journal, members, tail)
    }

    /// Stops writing, then verifies the data of all nodes on every member, and that all members agree.
    pub(crate) fn stop_and_verify(mut self, ensemble: &Ensemble) -> Outcome<Verified> {
        processes::signal("-TERM", &[self.process.id()])?;
        wait_until("the writer stops", Duration::from_secs(40), || {
            // The process keeps the session of the ephemeral node.
            self.ensure_running()?;
            let stopped = self.events().iter().any(|event| event["e"] == "stopped");
            ensure(stopped, || "it still writes".to_owned())
        })?;
        self.verify(&ensemble.members, None)
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        // The process may have ended already.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// Verifies on every member that all writes of a journal exist. Reads the data of the `tail` newest
/// nodes, or of all.
pub(crate) fn verify(
    environment: &Environment,
    journal: &Path,
    members: &[MemberPod],
    tail: Option<u32>,
) -> Outcome<Verified> {
    let mut command = environment.script("writer.py");
    command.args(["verify", "--journal"]).arg(journal);
    for member in members {
        let member = format!("{}={}:2181", member.pod, member.address);
        command.args(["--member", &member]);
    }
    if let Some(tail) = tail {
        command.args(["--tail", &tail.to_string()]);
    }
    let output = run_command(&mut command)?;
    let result: Value =
        serde_json::from_str(&output).map_err(|error| format!("{error}: {output}"))?;
    let count = |field: &str| {
        result[field].as_u64().ok_or_else(|| format!("the verification has no {field}: {result}"))
    };
    ensure(count("members")? == members.len() as u64, || {
        format!("not every member was verified: {result}")
    })?;
    Ok(Verified { acknowledged: count("acknowledged")?, unknown: count("unknown")? })
}
