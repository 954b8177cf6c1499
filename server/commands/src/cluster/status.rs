//! `status`: reads the facts of an `Overview`, once or repeatedly.

use super::overview::{self, Facts, Overview};
use super::{POLL_INTERVAL, Selection};
use crate::arguments::{Output, Printing};
use crate::doctor::{Severity, operator_lease};
use crate::process::{Exit, Failure, print, print_part};
use crate::target::{ClusterResource, Kubectl, MemberAddress, Target, TargetError};
use crate::text::{json_line, printable};
use clap::Args;
use crossterm::cursor::MoveTo;
use crossterm::terminal::{Clear, ClearType};
use futures::future::join_all;
use jiff::Timestamp;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::io::{self, IsTerminal};

#[derive(Args)]
pub struct Status {
    #[command(flatten)]
    selection: Selection,
    /// Show one line for each cluster of all namespaces.
    #[arg(short = 'A', long, conflicts_with = "cluster")]
    all_namespaces: bool,
    /// Show the status again whenever it changes.
    #[arg(short, long)]
    watch: bool,
    #[command(flatten)]
    printing: Printing,
}

impl Status {
    /// Prints the status. Returns the exit code for the worst problem, or `None` if all is well.
    pub(super) async fn execute(self) -> Result<Option<Exit>, Failure> {
        if self.all_namespaces {
            let mut kubectl = self.selection.kubectl.resolve().await;
            // The first read has no timeout, because kubectl may ask a person to log in.
            let first = self.read_all(&kubectl).await?;
            kubectl.timeout = Some(self.selection.timeout());
            return self.show(first, async || self.read_all(&kubectl).await).await;
        }
        let target = self.selection.resolve().await?;
        let cluster = target.cluster();
        let read = async |resource| vec![Overview::new(&gather(&target, resource).await, &target)];
        let read_again = async || Ok(read(cluster.read_again().await?).await);
        self.show(read(cluster.resource.clone()).await, read_again).await
    }

    async fn read_all(&self, kubectl: &Kubectl) -> Result<Vec<Overview>, TargetError> {
        Ok(summarize(&kubectl.list_clusters(true, self.selection.timeout()).await?).await)
    }

    fn render(&self, all: &[Overview]) -> String {
        match self.printing.output {
            Output::Json => all.iter().map(|overview| json_line(&json!(overview))).collect(),
            Output::Text if self.all_namespaces => overview::list(all),
            Output::Text => all.iter().map(Overview::text).collect(),
        }
    }

    /// Prints `first`, and returns the exit code for its worst problem. With `--watch`, instead
    /// keeps calling `read` and prints each change, until standard output is closed.
    async fn show(
        &self,
        first: Vec<Overview>,
        read: impl AsyncFn() -> Result<Vec<Overview>, TargetError>,
    ) -> Result<Option<Exit>, Failure> {
        let (mut shown, mut current) = (String::new(), self.render(&first));
        if !self.watch {
            print(&current)?;
            return Ok(first
                .iter()
                .filter_map(|overview| overview.severity)
                .min()
                .map(Severity::exit));
        }
        loop {
            let heading = match self.printing.output {
                Output::Json => String::new(),
                _ if io::stdout().is_terminal() => {
                    format!("{}{}", MoveTo(0, 0), Clear(ClearType::FromCursorDown))
                }
                Output::Text => format!("--- {:.0}\n", Timestamp::now()),
            };
            if current != shown && !print_part(heading + &current)? {
                return Ok(None);
            }
            shown = current;
            tokio::time::sleep(POLL_INTERVAL).await;
            current = match read().await {
                Ok(all) => self.render(&all),
                Err(error) => {
                    eprintln!("kubectl zk: {}; retrying", printable(&error.to_string()));
                    shown.clear();
                    String::new()
                }
            };
        }
    }
}

/// An overview of each of the `clusters`, from its status alone. Contacts no member, so that the number of
/// requests does not grow with the clusters.
pub async fn summarize(clusters: &[Target]) -> Vec<Overview> {
    let (mut leases, mut all) = (BTreeMap::<_, Value>::new(), Vec::new());
    let now = Timestamp::now();
    for target in clusters {
        let resource = target.cluster().resource.clone();
        let operator = resource.status.operator.clone();
        let lease = match leases.get(&operator) {
            Some(lease) => lease.clone(),
            None => operator_lease(target.cluster(), &resource).await.unwrap_or_default(),
        };
        leases.insert(operator, lease.clone());
        let facts = Facts { resource, lease, now, ..Facts::default() };
        let next = vec![target.command("status", &[])];
        all.push(Overview { next, ..Overview::new(&facts, target) });
    }
    all
}

/// The overview of one cluster, with what its members report. `None` without Kubernetes.
pub async fn read_overview(target: &Target) -> Option<Overview> {
    let resource = target.kubernetes()?.resource.clone();
    Some(Overview::new(&gather(target, resource).await, target))
}

/// Reads the cluster's pods, the operator's Lease and the members' reports. What can't be read is
/// recorded in the facts, with the reason.
pub(super) async fn gather(target: &Target, resource: ClusterResource) -> Facts {
    let (cluster, now) = (target.cluster(), Timestamp::now());
    let pods = resource.expected_members().iter().map(|member| member.pod.as_str());
    // The operator's status describes Apache's members.
    let pods = pods.filter(|pod| !resource.apache_pods().iter().any(|apache| apache == pod));
    let members = Vec::from_iter(pods.map(MemberAddress::of_pod));
    let answers = join_all(members.iter().map(async |at| {
        let report = target.member_report(at).await?;
        if report.learners.is_empty() {
            return Ok::<_, TargetError>((report, Value::Null));
        }
        Ok((report, target.get(at, "/commands/monitor").await.unwrap_or_default()))
    }));
    let (pods, lease, answers) =
        tokio::join!(cluster.pods(), operator_lease(cluster, &resource), answers);
    let mut facts = Facts { resource, now, ..Facts::default() };
    let mut note = |what: &str, error: TargetError| {
        facts.not_read.insert(what.to_owned(), error.to_string());
    };
    facts.pods = pods.map_err(|error| note("pods", error)).ok();
    match lease {
        Ok(lease) => facts.lease = lease,
        // Few users may read the operator's namespace.
        Err(error) if error.exit() == Exit::Denied => {
            note("operator", TargetError::Kubernetes(Exit::Denied, "no permission".to_owned()))
        }
        Err(error) => note("operator", error),
    }
    for (at, answer) in members.into_iter().zip(answers) {
        match answer {
            Ok((report, monitor)) => {
                facts.reports.insert(at.name, report);
                facts.monitors.push(monitor);
            }
            // A missing permission says nothing about the member.
            Err(error) if error.exit() == Exit::Denied => note("members", error),
            Err(error) => drop(facts.unreachable.insert(at.name, error.to_string())),
        }
    }
    facts
}
