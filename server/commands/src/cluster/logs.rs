//! `logs`: runs `kubectl logs` for each container, and keeps one line of each in memory.

use super::overview::{containers, pod_problem};
use super::{POLL_INTERVAL, Selection};
use crate::arguments::{Output, Printing, moment};
use crate::process::{Exit, Failure, print_part};
use crate::target::{Kubectl, Kubernetes, kubectl_failure, name, text};
use crate::terminal::paint;
use crate::text::{printable, printable_json};
use clap::{Args, ValueEnum};
use crossterm::style::Color;
use futures::StreamExt;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use jiff::Timestamp;
use serde_json::{Map, Value, json};
use std::collections::BTreeSet;
use std::io;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, BufReader};
use tokio::process::{Child, ChildStdout};
use zk_client::within;
use zk_protocol::moment::{Moment, format_time};

/// Longer lines are cut.
const LINE_BYTES_MAX: u64 = 16 << 10;

#[derive(Args)]
pub struct Logs {
    #[command(flatten)]
    selection: Selection,
    /// Begin at this age or time, such as 1h or 2026-12-17T10:00:00Z.
    #[arg(long, value_name = "TIME", value_parser = time)]
    since: Option<String>,
    /// Keep printing new lines, also those of new pods.
    #[arg(short, long, conflicts_with = "previous")]
    follow: bool,
    /// Read only the last lines of each container, of any level.
    #[arg(long, value_name = "N")]
    tail: Option<u32>,
    /// Leave out lower levels. Lines without a level, such as panics, are always printed.
    #[arg(long, value_enum, ignore_case = true)]
    level: Option<Level>,
    /// Read only this member.
    #[arg(long, value_name = "POD")]
    member: Option<String>,
    /// Read what the containers logged before their last restart.
    #[arg(short, long)]
    previous: bool,
    #[command(flatten)]
    printing: Printing,
}

/// Parses the value of `--since` into a time for kubectl's `--since-time`.
fn time(text: &str) -> Result<String, &'static str> {
    match moment(text) {
        Ok(Moment::Time(time)) => Ok(format_time(time)),
        _ => Err("expected an age (1h), or a time with its zone (2026-12-17T10:00:00Z)"),
    }
}

#[derive(Clone, Copy, PartialEq, PartialOrd, ValueEnum)]
pub(super) enum Level {
    Error,
    #[value(alias = "warning")]
    Warn,
    Info,
    Debug,
    Trace,
}

impl Logs {
    /// Prints the merged logs. Returns [`Exit::Partial`] if some logs are missing, and `None` for
    /// success. Fails if no log can be read.
    pub(super) async fn execute(self) -> Result<Option<Exit>, Failure> {
        let target = self.selection.resolve().await?;
        let cluster = target.cluster();
        let pods = self.pods(cluster).await?;
        let expected = cluster.resource.expected_members().iter().map(|member| member.pod.as_str());
        let expected = expected.filter(|pod| self.selects(pod)).chain(pods.iter().map(name));
        let expected = BTreeSet::from_iter(expected);
        let since = self.since.iter().map(|time| format!("--since-time={time}"));
        let options = Vec::from_iter(since.chain(self.tail.map(|lines| format!("--tail={lines}"))));
        let mut logs = Log::all_of(&pods, self.previous, &options);
        let mut is_partial = false;
        for member in &expected {
            let why = match pods.iter().find(|pod| name(pod) == *member) {
                None => "the pod does not exist".to_owned(),
                Some(_) if self.previous || logs.iter().any(|log| log.pod == *member) => continue,
                Some(pod) => pod_problem(pod).unwrap_or("no container has started".to_owned()),
            };
            warn(&format!("no log of {member}: {why}"));
            is_partial = true;
        }
        if logs.is_empty() && (!self.follow || (self.member.is_some() && expected.is_empty())) {
            let subject = self.member.clone().unwrap_or(target.name());
            let verb = if self.previous { "restarted" } else { "started" };
            let status = target.command("status", &[]);
            let message = format!("no container of {subject} has {verb}; see `{status}`");
            return Err(Failure::new(Exit::NotFound, message));
        }
        if !merge(&mut logs, &cluster.kubectl, |log, line| self.print(log, &line)).await? {
            return Ok(None);
        }
        let mut failures = Vec::from_iter(logs.iter().filter_map(Log::failure));
        let last = if failures.len() == logs.len() { failures.pop() } else { None };
        failures.iter().for_each(|failure| warn(&failure.message));
        match last {
            Some(failure) => Err(failure),
            None if self.follow => self.follow_all(cluster, logs).await.map(|()| None),
            None => Ok((is_partial || !failures.is_empty()).then_some(Exit::Partial)),
        }
    }

    /// Whether `--member` names this pod, or is not given.
    fn selects(&self, pod: &str) -> bool {
        self.member.as_ref().is_none_or(|member| member.trim_start_matches("pod/") == pod)
    }

    async fn pods(&self, cluster: &Kubernetes) -> Result<Vec<Value>, Failure> {
        Ok(cluster.pods().await?.into_iter().filter(|pod| self.selects(name(pod))).collect())
    }

    /// Prints a line, unless `--level` excludes it. Returns whether to continue: `false` once
    /// standard output is closed.
    fn print(&self, log: &Log, line: &Line) -> Result<bool, Failure> {
        if self.level.is_some() && line.level() > self.level {
            return Ok(true);
        }
        let Line { time, fields } = line;
        let text = match (self.printing.output, line.level()) {
            (Output::Json, _) => {
                let (time, pod, container) = (time.to_string(), &log.pod, &log.container);
                let line =
                    json!({"time": time, "pod": pod, "container": container, "line": fields});
                printable_json(&line.to_string())
            }
            (_, Some(Level::Error)) => paint(&line.text(log), Color::Red),
            (_, Some(Level::Warn)) => paint(&line.text(log), Color::Yellow),
            _ => line.text(log),
        };
        print_part(text + "\n")
    }

    /// Follows all containers, also those of new pods. `ended` has the logs that were read so far.
    /// Prints lines as they arrive, until standard output is closed.
    async fn follow_all(&self, cluster: &Kubernetes, mut ended: Vec<Log>) -> Result<(), Failure> {
        let list_after = async |pause| {
            tokio::time::sleep(pause).await;
            self.pods(cluster).await
        };
        let mut listing = Box::pin(list_after(Duration::ZERO));
        let (mut streams, mut open) = (FuturesUnordered::new(), BTreeSet::new());
        loop {
            let pods = tokio::select! {
                pods = &mut listing => pods,
                Some(log) = streams.next() => {
                    let Some(log): Option<Log> = log? else { return Ok(()) };
                    open.remove(&log.id);
                    ended.push(log);
                    continue;
                }
            };
            listing.set(list_after(POLL_INTERVAL));
            let Ok(pods) =
                pods.inspect_err(|failure| warn(&format!("{}; retrying", failure.message)))
            else {
                continue;
            };
            let mut known = std::mem::take(&mut ended);
            for current in Log::all_of(&pods, false, &[]) {
                let earlier = known.extract_if(.., |log| log.id == current.id).next();
                let log = match earlier {
                    Some(log) if !log.is_running && log.error.is_none() => {
                        ended.push(log);
                        continue;
                    }
                    Some(log) => Log { is_running: current.is_running, ..log },
                    None => current,
                };
                if open.insert(log.id.clone()) {
                    streams.push(self.follow_one(&cluster.kubectl, log));
                }
            }
        }
    }

    /// Prints the lines after the log's last one, until the stream ends. Returns the log, so that
    /// it can be continued, or `None` if standard output is closed.
    async fn follow_one(&self, kubectl: &Kubectl, mut log: Log) -> Result<Option<Log>, Failure> {
        let (printed, had_failed) = (log.last_time, log.error.is_some());
        if let Some(time) = printed {
            log.options = vec![format!("--since-time={time:.0}")];
        }
        log.open(kubectl, &["--follow"]);
        while let Some(line) = log.next(None).await {
            if Some(line.time) > printed && !self.print(&log, &line)? {
                return Ok(None);
            }
        }
        if let Some(failure) = log.failure()
            && !had_failed
        {
            warn(&failure.message);
        }
        Ok(Some(log))
    }
}

fn warn(message: &str) {
    eprintln!("kubectl zk: {}", printable(message));
}

/// Opens the logs, and visits their lines in the order of their times. Returns `true` after the
/// last line, or `false` as soon as `visit` returns `false`.
pub(super) async fn merge(
    logs: &mut [Log],
    kubectl: &Kubectl,
    mut visit: impl FnMut(&Log, Line) -> Result<bool, Failure>,
) -> Result<bool, Failure> {
    logs.iter_mut().for_each(|log| log.open(kubectl, &[]));
    let mut heads = join_all(logs.iter_mut().map(|log| log.next(kubectl.timeout))).await;
    loop {
        let times =
            heads.iter().enumerate().filter_map(|(at, head)| Some((head.as_ref()?.time, at)));
        let Some((at, line)) = times.min().and_then(|(_, at)| Some((at, heads[at].take()?))) else {
            return Ok(true);
        };
        if !visit(&logs[at], line)? {
            return Ok(false);
        }
        heads[at] = logs[at].next(kubectl.timeout).await;
    }
}

/// The log of one run of a container.
#[derive(Default)]
pub(super) struct Log {
    id: String,
    pod: String,
    pub(super) container: String,
    is_running: bool,
    options: Vec<String>,
    process: Option<(BufReader<ChildStdout>, Child)>,
    last_time: Option<Timestamp>,
    error: Option<io::Error>,
}

impl Log {
    /// One unopened log for each container of `pods` that has run. With `previous`, the logs of the
    /// runs before the last restart. `options` are those of `kubectl logs`.
    pub(super) fn all_of(pods: &[Value], previous: bool, options: &[String]) -> Vec<Log> {
        let all =
            pods.iter().flat_map(|pod| containers(pod).map(move |container| (pod, container)));
        let existing = all.filter(|(_, container)| {
            container["lastState"]["terminated"].is_object()
                || (!previous && container["state"]["waiting"].is_null())
        });
        Vec::from_iter(existing.map(|(pod, container)| {
            Log {
                id: json!([pod["metadata"]["uid"], container["name"], container["restartCount"]])
                    .to_string(),
                pod: name(pod).to_owned(),
                container: text(&container["name"]).to_owned(),
                is_running: container["state"]["running"].is_object(),
                options: options
                    .iter()
                    .cloned()
                    .chain(previous.then(|| "--previous".into()))
                    .collect(),
                ..Log::default()
            }
        }))
    }

    /// The pod's name, followed by the container's unless that is the server's container.
    pub(super) fn name(&self) -> String {
        match self.container.as_str() {
            "zookeeper" => self.pod.clone(),
            container => format!("{}/{container}", self.pod),
        }
    }

    /// Why the log could not be read to its end, if there was an error.
    pub(super) fn failure(&self) -> Option<Failure> {
        let error = self.error.as_ref()?;
        let is_denied = error.kind() == io::ErrorKind::PermissionDenied;
        let exit = if is_denied { Exit::Denied } else { Exit::Unavailable };
        Some(Failure::new(exit, format!("can't read the log of {}: {error}", self.name())))
    }

    /// Starts `kubectl logs` with the log's options and `more`. An error is kept for
    /// [`Log::failure`].
    fn open(&mut self, kubectl: &Kubectl, more: &[&str]) {
        let container = format!("--container={}", self.container);
        let mut command = kubectl.command(&["logs", &self.pod, &container, "--timestamps"]);
        (self.process, self.error) = match command.args(&self.options).args(more).spawn() {
            Ok(mut child) => (child.stdout.take().map(|out| (BufReader::new(out), child)), None),
            Err(error) => (None, Some(error)),
        };
    }

    /// The next line. `None` at the end, or after an error, which [`Log::failure`] then returns.
    async fn next(&mut self, timeout: Option<Duration>) -> Option<Line> {
        let line = within(timeout.unwrap_or(Duration::MAX), self.read_line()).await;
        let line = line.map_err(|error| self.error = Some(error)).ok()??;
        self.last_time = self.last_time.max(Some(line.time));
        Some(line)
    }

    /// Reads a line, and drops its part beyond [`LINE_BYTES_MAX`]. `None` once kubectl has ended
    /// without an error.
    async fn read_line(&mut self) -> io::Result<Option<Line>> {
        let Some((mut output, child)) = self.process.take() else {
            return Ok(None);
        };
        let mut read_piece = async || {
            let mut piece = Vec::new();
            (&mut output).take(LINE_BYTES_MAX).read_until(b'\n', &mut piece).await.map(|_| piece)
        };
        let line = read_piece().await?;
        if line.is_empty() {
            let end = child.wait_with_output().await?;
            return if end.status.success() { Ok(None) } else { Err(kubectl_failure(&end)) };
        }
        let mut last = line.last().copied();
        while last.is_some_and(|byte| byte != b'\n') {
            last = read_piece().await?.pop();
        }
        self.process = Some((output, child));
        Ok(Some(Line::parse(&String::from_utf8_lossy(&line), self.last_time.unwrap_or_default())))
    }
}

pub(super) struct Line {
    /// When the node received the line.
    time: Timestamp,
    /// An object. A line that is not JSON has only `message`.
    pub(super) fields: Value,
}

impl Line {
    /// Parses a line of `kubectl logs --timestamps`. A line without a time gets `default_time`.
    fn parse(line: &str, default_time: Timestamp) -> Self {
        let timed = line.split_once(' ').and_then(|(time, rest)| Some((time.parse().ok()?, rest)));
        let (time, rest) = timed.unwrap_or((default_time, line));
        let fields = serde_json::from_str::<Map<_, _>>(rest).map(Value::Object);
        Line { time, fields: fields.unwrap_or_else(|_| json!({"message": rest.trim_end()})) }
    }

    pub(super) fn is_audit(&self) -> bool {
        self.fields["target"] == "audit"
    }

    /// The line's level. An audit line without one counts as `Info`.
    pub(super) fn level(&self) -> Option<Level> {
        let level = Level::from_str(text(&self.fields["level"]), true);
        level.ok().or(self.is_audit().then_some(Level::Info))
    }

    /// The line as escaped text: time, log name, level, message, and the other fields as
    /// `key=value`.
    pub(super) fn text(&self, log: &Log) -> String {
        let Line { time, fields } = self;
        let level = if self.is_audit() { "AUDIT" } else { text(&fields["level"]) };
        let mut line = format!("{time:.3} {} {level:5}", log.name());
        line.extend(fields["message"].as_str().map(|message| format!(" {message}")));
        for (key, value) in fields.as_object().into_iter().flatten() {
            match (key.as_str(), value.as_str()) {
                ("timestamp" | "level" | "target" | "message", Some(_)) => {}
                (_, Some(word)) if !word.contains([' ', '"']) => line += &format!(" {key}={word}"),
                _ => line += &format!(" {key}={value}"),
            }
        }
        printable(&line)
    }
}
