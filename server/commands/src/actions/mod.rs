//! The plugin's commands that act on a cluster. `restart`, `backup` and `adopt` ask the operator, and `wait`
//! for it. `hand-over` asks the leader, so it needs no operator.

mod adopt;
mod annotate;
mod archive;
mod backup;
mod diff;
mod hand_over;
mod restart;
mod wait;

pub(crate) use adopt::open_decision;

use crate::arguments::Printing;
use crate::process::{Exit, Failure, run};
use crate::target::{ClusterResource, KubectlOptions, Target};
use crate::text::printable;
use clap::{Args, Subcommand, value_parser};
use std::time::Duration;
use zabra_api::reasons::Reason;

/// For one run of kubectl.
const KUBECTL_TIMEOUT: Duration = Duration::from_secs(60);

/// The commands of this module.
#[derive(Subcommand)]
pub enum Action {
    /// Restart all members, one at a time and the leader last, without losing the quorum.
    ///
    /// The operator does the work, and continues if you end this command.
    Restart(Request),
    /// Make the leader step down for a follower. Clients stay connected. Needs the superuser.
    ///
    /// The members elect the follower with the most transactions, or else with the highest id.
    HandOver(hand_over::HandOver),
    /// Write a snapshot to the cluster's archive now, and show how to restore it.
    Backup(backup::Backup),
    /// List, verify or drill the cluster's archive, with the credentials that the cluster has.
    #[command(subcommand)]
    Archive(archive::Archive),
    /// Give the operator a consent or an order that does not belong in a manifest.
    ///
    /// Each option sets the cluster's annotation of the same name.
    Annotate(annotate::Annotate),
    /// Say whether a change of the spec would restart members. Changes nothing.
    ///
    /// The exit code is 3 if members would restart or be removed.
    Diff(diff::Diff),
    /// Take over a running ensemble of Apache ZooKeeper, or give it back.
    ///
    /// Without an option, this shows the plan and changes nothing. Approve it, watch your
    /// applications, and then finish or revert.
    Adopt(adopt::Adopt),
}

impl Action {
    /// Runs the command.
    pub fn execute(self) -> Result<(), Failure> {
        match self {
            Action::Restart(request) => run(restart::run(request)),
            Action::HandOver(hand_over) => run(hand_over.run()),
            Action::Backup(backup) => run(backup.run()),
            Action::Archive(archive) => run(archive.run()),
            Action::Annotate(annotate) => run(annotate.run()),
            Action::Diff(diff) => run(diff.run()),
            Action::Adopt(adopt) => run(adopt.run()),
        }
    }
}

/// The options of a request to the operator.
#[derive(Args)]
pub struct Request {
    /// The ZooKeeperCluster, as NAME or zk/NAME. Default: the only one in the namespace.
    cluster: Option<String>,
    /// Exit once the request is stored.
    #[arg(long)]
    no_wait: bool,
    /// How long to wait without progress. The request stays in effect afterwards.
    #[arg(long, value_name = "SECONDS", default_value_t = 600, value_parser = value_parser!(u64).range(1..))]
    timeout: u64,
    #[command(flatten)]
    printing: Printing,
    #[command(flatten)]
    kubectl: KubectlOptions,
}

/// Fails for a cluster in which the operator carries out no request.
fn require_running(target: &Target, cluster: &ClusterResource) -> Result<(), Failure> {
    target.cluster().require_started(cluster)?;
    let degraded = cluster.condition("Degraded");
    let Some(invalid) = degraded.filter(|degraded| degraded.reason == Reason::InvalidSpec.name())
    else {
        return Ok(());
    };
    let (name, error) = (cluster.name(), printable(&invalid.message));
    let edit = target.cluster().command("edit", &[]);
    let problem = format!("the spec of {name} is invalid: {error}. To correct it:\n  {edit}");
    Err(Failure::new(Exit::Failed, problem))
}
