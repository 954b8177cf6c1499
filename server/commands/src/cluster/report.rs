//! `report`: one JSON file for a bug report.

use super::logs::{Level, Line, Log, merge};
use super::overview::Overview;
use super::redact::{Redactor, is_server, redact_foreign_event};
use super::{Selection, status};
use crate::arguments::{Output, Printing};
use crate::doctor;
use crate::process::{Exit, Failure, print, print_json};
use crate::target::{Kubectl, Target, TargetError, elements, name, text};
use crate::text::{printable, printable_json};
use clap::Args;
use futures::future::join_all;
use jiff::Timestamp;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use zabra_api::names::LABEL_CLUSTER;
use zk_admin_api::member::VERSION;

/// The cluster's objects besides its pods. ConfigMaps and Secrets are never read.
const KINDS: [&str; 5] = [
    "statefulsets",
    "services",
    "persistentvolumeclaims",
    "poddisruptionbudgets",
    "networkpolicies",
];
/// For each container.
const LINES_MAX: usize = 5000;

#[derive(Args)]
pub struct Report {
    #[command(flatten)]
    selection: Selection,
    /// The file to write; - is standard output. Default: zk-report-CLUSTER-TIME.json.
    #[arg(long)]
    file: Option<String>,
    #[command(flatten)]
    printing: Printing,
}

impl Report {
    /// Writes the report. Returns [`Exit::Partial`] if a part could not be read, and otherwise
    /// `None`.
    pub(super) async fn execute(self) -> Result<Option<Exit>, Failure> {
        let target = self.selection.resolve().await?;
        let report = gather(&target).await?;
        let missing = Vec::from_iter(report["notRead"].as_object().into_iter().flatten());
        let exit = (!missing.is_empty()).then_some(Exit::Partial);
        let content: String =
            format!("{report:#}").lines().map(|line| printable_json(line) + "\n").collect();
        let file = self.file.unwrap_or_else(|| {
            let time = Timestamp::now().strftime("%Y%m%dT%H%M%SZ");
            format!("zk-report-{}-{time}.json", name(&report["resource"]))
        });
        if file == "-" {
            return print(&content).map(|()| exit);
        }
        (File::options().write(true).create(true).truncate(true).mode(0o600).open(&file))
            .and_then(|mut file| file.write_all(content.as_bytes()))
            .map_err(|error| Failure::new(Exit::Failed, format!("can't write {file}: {error}")))?;
        if self.printing.output == Output::Json {
            let result = json!({"file": file, "notRead": report["notRead"]});
            return print_json(&result).map(|()| exit);
        }
        for (what, error) in missing {
            print(&(printable(&format!("Not read: {what}: {}", text(error))) + "\n"))?;
        }
        print(&format!(
            "Wrote {file}. It has names and addresses: read it before you share it.\n"
        ))?;
        Ok(exit)
    }
}

/// What the report lacks, and why.
struct NotRead(BTreeMap<String, String>);

impl NotRead {
    /// The result's value. After an error, records that `what` was not read, and returns the
    /// default.
    fn value<T: Default>(&mut self, what: &str, result: Result<T, TargetError>) -> T {
        result.map_err(|error| self.0.insert(what.into(), error.to_string())).unwrap_or_default()
    }

    /// The items of a Kubernetes list. After an error, records that `what` was not read, and
    /// returns none.
    fn items(&mut self, what: &str, list: Result<Value, TargetError>) -> Vec<Value> {
        elements(&self.value(what, list)["items"]).to_vec()
    }
}

/// Collects the cluster's status, findings, objects, events and logs as redacted JSON. The field
/// `notRead` lists the parts that could not be read.
async fn gather(target: &Target) -> Result<Value, Failure> {
    let (kubectl, resource) = (&target.cluster().kubectl, &target.cluster().resource);
    let selector = format!("--selector={LABEL_CLUSTER}={}", resource.name());
    let (facts, doctor, lists, events, version) = tokio::join!(
        status::gather(target, resource.clone()),
        doctor::findings(target),
        join_all(KINDS.map(async |kind| kubectl.get(&[kind, &selector]).await)),
        kubectl.get(&["events", "--sort-by=.metadata.creationTimestamp"]),
        kubectl.run(&["version", "--output=json"]),
    );
    let overview = Overview { next: Vec::new(), ..Overview::new(&facts, target) };
    let mut not_read = NotRead(facts.not_read.into_iter().chain(facts.unreachable).collect());
    let pods = facts.pods.unwrap_or_default();
    let objects =
        Vec::from_iter(KINDS.iter().zip(lists).flat_map(|(kind, list)| not_read.items(kind, list)));
    let mut names =
        BTreeSet::from_iter(objects.iter().chain(&pods).chain([&resource.json]).map(name));
    names.extend(resource.expected_members().iter().map(|member| member.pod.as_str()));
    let mut events = not_read.items("events", events);
    events.retain(|event| names.contains(text(&event["involvedObject"]["name"])));
    events.iter_mut().for_each(|event| redact_foreign_event(event, &pods));
    let version: Value =
        serde_json::from_str(&not_read.value("version", version)).unwrap_or_default();
    let mut report = json!({
        "time": facts.now.to_string(), "status": overview, "doctor": doctor, "resource": resource.json,
        "pods": pods, "objects": objects, "events": events, "members": facts.reports,
    });
    let redactor = Redactor::new(&json!([resource.json, pods, objects]));
    redactor.redact("", &mut report);
    report["versions"] = json!({
        "plugin": VERSION, "server": resource.status.version,
        "kubectl": version["clientVersion"]["gitVersion"],
        "kubernetes": version["serverVersion"]["gitVersion"],
    });

    let mut read = async |kubectl: &Kubectl, mut logs: Vec<Log>, is_own: &dyn Fn(&Line) -> bool| {
        let mut lines = Vec::new();
        let visit = |log: &Log, mut line: Line| {
            // The audit log and debug lines describe the requests of clients.
            if is_own(&line) && !line.is_audit() && line.level() <= Some(Level::Info) {
                redactor.redact("", &mut line.fields);
                lines.push(line.text(log));
            }
            Ok(true)
        };
        merge(&mut logs, kubectl, visit).await?;
        let failed = |log: &Log| Some((format!("logs/{}", log.name()), log.failure()?.message));
        not_read.0.extend(logs.iter().filter_map(failed));
        Ok::<Value, Failure>(lines.into())
    };
    report["logs"] = read(kubectl, logs_of(&pods, is_server), &|_| true).await?;
    if let Some(namespace) = &resource.status.operator {
        let kubectl = kubectl.in_namespace(namespace);
        let list = kubectl.get(&["pods", "--selector=app.kubernetes.io/component=operator"]).await;
        let pods = list.as_ref().map_or(&[][..], |list| elements(&list["items"]));
        let own = pods.iter().flat_map(operators);
        report["versions"]["operator"] = own.map(|container| container["image"].clone()).collect();
        // Other lines may be about the clusters of other teams.
        let is_own = |line: &Line| {
            let suffix = text(&line.fields["name"]).strip_prefix(resource.name());
            line.fields["namespace"] == resource.namespace()
                && suffix.is_some_and(|suffix| suffix.is_empty() || suffix.starts_with('-'))
        };
        let is_operator =
            |pod: &Value, name: &str| operators(pod).any(|container| container["name"] == name);
        report["operatorLogs"] = read(&kubectl, logs_of(pods, is_operator), &is_own).await?;
        not_read.value("operatorLogs", list);
    }
    report["notRead"] = json!(not_read.0);
    redactor.redact("notRead", &mut report["notRead"]);
    Ok(report)
}

/// The containers of a pod that run the operator.
fn operators(pod: &Value) -> impl Iterator<Item = &Value> {
    elements(&pod["spec"]["containers"])
        .iter()
        .filter(|container| container["command"][0] == "/zabra-operator")
}

/// The previous and current logs of the containers for which `runs_program` holds, given the pod
/// and the container's name. Other programs may log anything, so a report leaves them out.
fn logs_of(pods: &[Value], runs_program: fn(&Value, &str) -> bool) -> Vec<Log> {
    let (options, mut logs) = ([format!("--tail={LINES_MAX}")], Vec::new());
    for pod in pods {
        let all = [true, false]
            .map(|previous| Log::all_of(std::slice::from_ref(pod), previous, &options));
        let is_own = |log: &Log| runs_program(pod, &log.container);
        logs.extend(all.into_iter().flatten().filter(is_own));
    }
    logs
}
