//! Derives what `status` shows, and its text.

use crate::actions::open_decision;
use crate::doctor::{CERTIFICATE_DAYS_MIN, Condition, LAG_MS_MAX, Severity, staleness};
use crate::target::{ClusterResource, Target, elements, name, text};
use crate::terminal::paint;
use crate::text::{format_bytes, format_duration, printable, table};
use crossterm::style::Color;
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde::Serialize;
use serde_json::Value;
use std::collections::BTreeMap;
use std::fmt;
use zabra_api::backup::ArchiveStatus;
use zabra_api::reasons::Reason;
use zabra_api::status::{BlockedBy, MemberStatus, UpdateStatus, Warning};
use zk_admin_api::member::MemberReport;
use zk_admin_api::memory::MemoryReport;

/// What `status` has read about one cluster.
#[derive(Default)]
pub(super) struct Facts {
    pub(super) resource: ClusterResource,
    pub(super) pods: Option<Vec<Value>>,
    pub(super) lease: Value,
    /// By pod.
    pub(super) reports: BTreeMap<String, MemberReport>,
    /// The errors of members, by pod.
    pub(super) unreachable: BTreeMap<String, String>,
    /// The metrics of the members that have learners.
    pub(super) monitors: Vec<Value>,
    /// The errors of other requests.
    pub(super) not_read: BTreeMap<String, String>,
    pub(super) now: Timestamp,
}

/// What `status` shows of one cluster. Also its JSON output.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
#[allow(missing_docs)] // As in the JSON output.
pub struct Overview {
    pub namespace: String,
    pub name: String,
    /// `None` if all is well.
    pub severity: Option<Severity>,
    pub stale: Option<String>,
    pub conditions: Vec<Condition>,
    pub members: Vec<Member>,
    /// The phase of an adoption, and what a person has to decide.
    pub adoption: Option<String>,
    pub undo_from: Option<String>,
    /// The first expiry of the certificates for `clients` and for `members`.
    pub certificates_expire: BTreeMap<&'static str, String>,
    pub not_read: BTreeMap<String, String>,
    /// Commands to run next.
    pub next: Vec<String>,
    #[serde(flatten)]
    pub status: Copied,
    /// When the facts were read.
    #[serde(skip)]
    pub now: Timestamp,
}

/// How recent the newest moment is that an archive can restore.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Backup {
    /// There is no such moment.
    None,
    /// The archive follows the ensemble.
    Current,
    /// It has stopped, and that moment has this age in milliseconds.
    Behind(u64),
}

impl fmt::Display for Backup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Backup::None => f.write_str("none"),
            Backup::Current => f.write_str("current"),
            Backup::Behind(ms) => write!(f, "{} old", format_duration(*ms)),
        }
    }
}

/// The fields of the resource's status that are shown as they are.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
#[allow(missing_docs)] // As in the JSON output.
pub struct Copied {
    pub replicas: Option<i32>,
    pub ready_replicas: Option<i32>,
    pub version: Option<String>,
    pub client_endpoint: Option<String>,
    pub blocked_by: Option<Vec<BlockedBy>>,
    pub update: Option<UpdateStatus>,
    pub backup: Option<ArchiveStatus>,
    pub disk_full_at: Option<Time>,
    pub warnings: Option<Vec<Warning>>,
}

/// A member, as its pod, its own report and the status describe it.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
#[allow(missing_docs)] // As in the JSON output.
pub struct Member {
    pub pod: String,
    pub role: String,
    pub state: String,
    pub node: Option<String>,
    pub zone: Option<String>,
    pub lag_ms: Option<u64>,
    pub connections: Option<usize>,
    pub disk_free_bytes: Option<u64>,
    pub disk_size_bytes: Option<u64>,
    pub memory: Option<MemoryReport>,
    pub restarts: Option<u64>,
    pub problem: Option<String>,
    /// False if only this program fails to reach the member.
    #[serde(skip)]
    pub is_down: bool,
}

impl Member {
    /// Describes a member from its pod, its own report, and `known`, its entry in the status. The
    /// member's own report takes precedence over `known`.
    fn new(known: &MemberStatus, facts: &Facts) -> Self {
        let member = known.pod.as_str();
        let pod = facts.pods.iter().flatten().find(|pod| name(pod) == member);
        let report = facts.reports.get(member);
        let unreachable = facts.unreachable.get(member).cloned();
        // Apache's pods lack the cluster's label until their adoption has begun.
        let runs_apache = facts.resource.apache_pods().contains(&known.pod);
        let is_missing = facts.pods.is_some() && pod.is_none() && report.is_none() && !runs_apache;
        let idle = report.filter(|report| !report.serving);
        let problem = (pod.and_then(pod_problem))
            .or(is_missing.then(|| "the pod does not exist".to_owned()))
            .or(idle
                .map(|report| report.fault.clone().unwrap_or("does not serve clients".to_owned())))
            .or(pod
                .and_then(|pod| false_condition(pod, "Ready"))
                .map(|_| "the pod is not ready".to_owned()));
        let (is_down, problem) = (problem.is_some(), problem.or(unreachable));

        let state = match report {
            Some(report) => report.state.to_string(),
            None if problem.is_some() => "unknown".to_owned(),
            None => format!("{:?}", known.mode).to_lowercase(),
        };
        let disk = report.and_then(|report| report.disk.as_ref());
        let lag = format!("{}_learner_lag_ms", known.id);
        let restarts =
            |pod| containers(pod).filter_map(|container| container["restartCount"].as_u64()).max();
        Member {
            pod: member.to_owned(),
            role: format!("{:?}", known.role).to_lowercase(),
            state,
            node: pod
                .map_or(known.node.as_deref(), |pod| pod["spec"]["nodeName"].as_str())
                .map(Into::into),
            zone: known.zone.clone(),
            lag_ms: facts
                .monitors
                .iter()
                .find_map(|monitor| monitor[&lag].as_f64())
                .map(|ms| ms as u64),
            connections: report.map(|report| report.connections),
            disk_free_bytes: disk.map(|disk| disk.free_bytes),
            disk_size_bytes: disk.map(|disk| disk.size_bytes),
            memory: report.and_then(|report| report.memory.clone()),
            restarts: pod.and_then(restarts),
            problem,
            is_down,
        }
    }

    fn row(&self) -> [String; 9] {
        [
            self.pod.clone(),
            self.role.clone(),
            self.state.clone(),
            cell(self.lag_ms.map(|ms| format!("{:.1} s", ms as f64 / 1000.0))),
            cell(self.connections),
            cell(self.disk_free_bytes.map(format_bytes)),
            cell(self.restarts),
            cell(self.node.as_ref()),
            cell(self.zone.as_ref()),
        ]
    }
}

/// The statuses of a pod's containers.
pub(super) fn containers(pod: &Value) -> impl Iterator<Item = &Value> {
    ["initContainerStatuses", "containerStatuses"]
        .into_iter()
        .flat_map(|key| elements(&pod["status"][key]))
}

/// The pod's condition of the type `kind`, if its status is `False`.
fn false_condition<'a>(pod: &'a Value, kind: &str) -> Option<&'a Value> {
    elements(&pod["status"]["conditions"])
        .iter()
        .find(|condition| condition["type"] == kind && condition["status"] == "False")
}

/// Why a pod does not run, according to Kubernetes.
pub(super) fn pod_problem(pod: &Value) -> Option<String> {
    if !pod["metadata"]["deletionTimestamp"].is_null() {
        return Some("the pod is being deleted".to_owned());
    }
    if let Some(condition) = false_condition(pod, "PodScheduled") {
        let (spec, why) = (&pod["spec"], text(&condition["message"]));
        let rules = [(spec, "nodeSelector"), (&spec["affinity"], "nodeAffinity")]
            .map(|(parent, key)| Some(format!(" with the {key} {}", parent.get(key)?)));
        let rules = String::from_iter(rules.into_iter().flatten());
        return Some(format!("the pod{rules} can't be scheduled: {why}"));
    }
    let container = containers(pod).find(|container| container["state"]["waiting"].is_object())?;
    let (waiting, last) = (&container["state"]["waiting"], &container["lastState"]["terminated"]);
    let why = [&waiting["reason"], &last["reason"], &waiting["message"]];
    let why = Vec::from_iter(why.into_iter().filter_map(Value::as_str)).join(", ");
    Some(format!("the container {} waits: {why}", text(&container["name"])))
}

/// The earliest moment that any member or the archive has.
fn undo_from(facts: &Facts) -> Option<Timestamp> {
    let status = &facts.resource.status;
    let recorded = |time: &Option<Time>| Timestamp::from_second(time.as_ref()?.0.as_second()).ok();
    // Rounded up, so that the printed second can be restored.
    let on_disks = facts.reports.values().filter_map(|report| {
        Timestamp::from_millisecond(report.disk.as_ref()?.undo_from?.time.0.saturating_add(999))
            .ok()
    });
    let on_disks = on_disks.min().or(recorded(&status.undo_from));
    on_disks
        .into_iter()
        .chain(status.backup.as_ref().and_then(|archive| recorded(&archive.restorable_from)))
        .min()
}

impl Overview {
    pub(super) fn new(facts: &Facts, target: &Target) -> Self {
        let (resource, status) = (&facts.resource, facts.resource.status.clone());
        let conditions = Condition::all_of(resource);
        let stale = staleness(resource, &facts.lease, facts.now);
        let members = Vec::from_iter(
            resource.expected_members().iter().map(|known| Member::new(known, facts)),
        );
        let certificates = || facts.reports.values().map(|report| &report.certificates);
        let expiries = [
            (
                "clients",
                certificates()
                    .flat_map(|all| &all.clients)
                    .map(|certificate| certificate.expires)
                    .min(),
            ),
            (
                "members",
                certificates()
                    .flat_map(|all| &all.members)
                    .map(|certificate| certificate.expires)
                    .min(),
            ),
        ];

        let soon = facts.now.as_second() + CERTIFICATE_DAYS_MIN * 86_400;
        let has_warning = stale.is_some()
            || status.warnings.as_ref().is_some_and(|warnings| !warnings.is_empty())
            || expiries.iter().filter_map(|(_, end)| *end).any(|end| end < soon)
            || members
                .iter()
                .any(|member| member.problem.is_some() || member.lag_ms > Some(LAG_MS_MAX));
        // Without a running operator, the conditions do not show this.
        let voters = || members.iter().filter(|member| member.role == "voter");
        let down = voters().filter(|member| member.is_down).count();
        let lacks_quorum = down > 0 && 2 * down >= voters().count();
        let severity = conditions
            .first()
            .and_then(Condition::severity)
            .or(lacks_quorum.then_some(Severity::Error))
            .or(has_warning.then_some(Severity::Warning));

        let expiries = expiries.into_iter().filter_map(|(peers, end)| {
            Some((peers, Timestamp::from_second(end?).ok()?.to_string()))
        });
        let (adoption, choices) = open_decision(resource, target).unzip();
        let mut next = choices.unwrap_or_default();
        next.extend(next_commands(facts, &members, &conditions, target));
        Overview {
            adoption,
            namespace: resource.namespace().to_owned(),
            name: resource.name().to_owned(),
            severity,
            next,
            stale,
            conditions,
            members,
            undo_from: undo_from(facts).map(|time| format!("{time:.0}")),
            certificates_expire: expiries.collect(),
            not_read: facts.not_read.clone(),
            now: facts.now,
            status: Copied {
                replicas: status.replicas,
                ready_replicas: status.ready_replicas,
                version: status.version,
                client_endpoint: status.client_endpoint,
                blocked_by: status.blocked_by,
                update: status.update,
                backup: status.backup,
                disk_full_at: status.disk_full_at,
                warnings: status.warnings,
            },
        }
    }

    /// The cluster's state in a few words: the reason of the worst condition, if any shows a
    /// problem.
    pub fn summary(&self) -> &str {
        match self.conditions.first().filter(|condition| condition.severity().is_some()) {
            Some(worst) => &worst.reason,
            None if self.members.iter().any(|member| member.is_down) => "NotReady",
            None if self.stale.is_some() => "Unknown",
            None if self.severity.is_some() => "Ready, with warnings",
            None => "Ready",
        }
    }

    fn age_ms(&self, time: &Time) -> u64 {
        let seconds = self.now.as_second().saturating_sub(time.0.as_second());
        u64::try_from(seconds).unwrap_or(0).saturating_mul(1000)
    }

    /// The age of the backup.
    pub fn backup(&self) -> Backup {
        let is_archiving = |condition: &Condition| {
            condition.name == "ContinuousArchiving" && condition.status == "True"
        };
        match self.status.backup.as_ref().and_then(|archive| archive.restorable_to.as_ref()) {
            None => Backup::None,
            Some(_) if self.stale.is_none() && self.conditions.iter().any(is_archiving) => {
                Backup::Current
            }
            Some(end) => Backup::Behind(self.age_ms(end)),
        }
    }

    /// The time since a drill last restored the backup, in milliseconds.
    pub fn drill_age_ms(&self) -> Option<u64> {
        Some(self.age_ms(&self.status.backup.as_ref()?.last_drill.as_ref()?.time))
    }

    pub(super) fn text(&self) -> String {
        let title = printable(&format!("{}/{}: {}", self.namespace, self.name, self.summary()));
        let mut head = vec![paint(&title, self.severity.map_or(Color::Green, Severity::colour))];
        let stale = self.stale.iter().map(|why| printable(&format!("The status is stale: {why}.")));
        head.extend(stale.map(|line| paint(&line, Color::Yellow)));

        let rows = self.conditions.iter().map(|condition| {
            [&condition.name, &condition.status, &condition.reason, &condition.last_transition_time]
                .map(String::clone)
        });
        let mut conditions = titled(["CONDITION", "STATUS", "REASON", "SINCE"], rows);
        let mut messages = Vec::new();
        for (line, condition) in conditions.iter_mut().skip(1).zip(&self.conditions) {
            if let Some(severity) = condition.severity() {
                *line = paint(line, severity.colour());
                if !messages.contains(&&condition.message) {
                    *line += &format!("\n  {}", printable(&condition.message));
                    messages.push(&condition.message);
                }
            }
        }

        let titles =
            ["MEMBER", "ROLE", "STATE", "LAG", "CLIENTS", "DISK FREE", "RESTARTS", "NODE", "ZONE"];
        let mut members = titled(titles, self.members.iter().map(Member::row));
        for (line, member) in members.iter_mut().skip(1).zip(&self.members) {
            if let Some(problem) = &member.problem {
                *line = format!("{}\n  {}", paint(line, Color::Red), printable(problem));
            }
        }
        paragraphs([head, conditions, members, table(&self.details()), advice(&self.next)])
    }

    /// The labels and values below the tables. A label without a value is left out.
    pub fn details(&self) -> Vec<[String; 2]> {
        let (status, archive, mut rows) =
            (&self.status, self.status.backup.clone().unwrap_or_default(), Vec::new());
        let mut add = |label: &str, value: Option<String>| {
            rows.extend(value.map(|value| [format!("{label}:"), value]));
        };
        let time = |time: &Time| time.0.to_string();
        add("Adoption", self.adoption.clone());
        for check in status.blocked_by.iter().flatten() {
            add("Waits for", Some(format!("{}: {}", check.predicate, check.message)));
        }
        add(
            "Update",
            status.update.as_ref().map(|update| format!("{:?}: {}", update.state, update.message)),
        );
        for warning in status.warnings.iter().flatten() {
            add("Warning", Some(format!("{}: {}", warning.reason, warning.message)));
        }
        add("Disk full at", status.disk_full_at.as_ref().map(time));
        add("Version", status.version.clone());
        add("Address", status.client_endpoint.clone());
        add("Undo", self.undo_from.as_ref().map(|time| format!("back to {time}")));

        add("Archive", archive.destination.or(Some("none".to_owned())));
        add("  written by", archive.member);
        add("  begins", archive.restorable_from.as_ref().map(time));
        add("  last snapshot", archive.last_snapshot.as_ref().map(time));
        add(
            "  verification",
            archive.verification.map(|check| check.error.unwrap_or(time(&check.time))),
        );
        add("  last drill", archive.last_drill.as_ref().map(|drill| time(&drill.time)));
        for gap in archive.gaps.iter().flatten() {
            add("  gap", Some(format!("{} to {}", gap.from.0, gap.to.0)));
        }

        for (peers, end) in &self.certificates_expire {
            add("Certificate", Some(format!("for {peers}, valid until {end}")));
        }
        for (what, error) in &self.not_read {
            add("Not read", Some(format!("{what}: {error}")));
        }
        rows
    }
}

/// The commands that a person should run next. Those for a stale status or a member's problem come
/// first.
fn next_commands(
    facts: &Facts,
    members: &[Member],
    conditions: &[Condition],
    target: &Target,
) -> Vec<String> {
    let (resource, kubectl) = (&facts.resource, &target.cluster().kubectl);
    let edit = target.cluster().command("edit", &[]);
    let mut next = Vec::new();
    if let Some(operator) = &resource.status.operator
        && staleness(resource, &facts.lease, facts.now).is_some()
    {
        next.push(kubectl.in_namespace(operator).advice(&["get", "deployments,pods"]));
    }
    if let Some(Member { pod, node, restarts, .. }) =
        members.iter().find(|member| member.problem.is_some())
    {
        next.push(kubectl.advice(&["events", "--for", &format!("pod/{pod}")]));
        next.push(match (node, restarts) {
            (None, _) => edit.clone(),
            (_, Some(1..)) => target.command("logs", &["--member", pod, "--previous"]),
            _ => target.command("logs", &["--member", pod, "--tail", "100"]),
        });
    }
    let needs_edit = [
        Reason::InvalidSpec,
        Reason::MemberCannotRun,
        Reason::SettingsRejected,
        Reason::PausedBySpec,
        Reason::Stopped,
    ]
    .map(Reason::name);
    if conditions.iter().any(|condition| needs_edit.contains(&condition.reason.as_str())) {
        next.push(edit);
    }
    if !members.is_empty() && resource.apache_pods().is_empty() {
        next.extend(["doctor", "top"].map(|tool| target.command(tool, &[])));
    }
    next.dedup();
    next
}

/// One line for each cluster.
pub(super) fn list(all: &[Overview]) -> String {
    if all.is_empty() {
        return "No namespace has a ZooKeeperCluster.\n".to_owned();
    }
    let rows = all.iter().map(|overview| {
        let leader = overview.members.iter().find(|member| member.state == "leading");
        let [ready, voters] = [overview.status.ready_replicas, overview.status.replicas].map(cell);
        [
            overview.namespace.clone(),
            overview.name.clone(),
            format!("{ready}/{voters}"),
            cell(leader.map(|member| &member.pod)),
            cell(overview.status.version.as_ref()),
            cell(overview.undo_from.as_ref()),
            overview.backup().to_string(),
            cell(overview.drill_age_ms().map(|ms| format_duration(ms) + " ago")),
            overview.summary().to_owned() + if overview.stale.is_some() { " (stale)" } else { "" },
        ]
    });
    let titles = [
        "NAMESPACE",
        "NAME",
        "VOTERS",
        "LEADER",
        "VERSION",
        "UNDO FROM",
        "BACKUP",
        "DRILL",
        "STATUS",
    ];
    let next = all
        .iter()
        .filter(|overview| overview.severity.is_some())
        .flat_map(|overview| overview.next.clone());
    paragraphs([titled(titles, rows), advice(&Vec::from_iter(next))])
}

fn cell(value: Option<impl ToString>) -> String {
    value.map_or("-".to_owned(), |value| value.to_string())
}

/// A table, or nothing if it has no rows.
fn titled<const N: usize>(
    titles: [&str; N],
    rows: impl Iterator<Item = [String; N]>,
) -> Vec<String> {
    let rows = Vec::from_iter([titles.map(str::to_owned)].into_iter().chain(rows));
    if rows.len() > 1 { table(&rows) } else { Vec::new() }
}

fn advice(commands: &[String]) -> Vec<String> {
    titled(["Next:"], commands.iter().map(|command| [format!("  {command}")]))
}

/// Joins groups of lines with a blank line between them, and leaves out empty groups.
fn paragraphs<const N: usize>(all: [Vec<String>; N]) -> String {
    let filled = all.iter().filter(|lines| !lines.is_empty());
    Vec::from_iter(filled.map(|lines| lines.join("\n") + "\n")).join("\n")
}
