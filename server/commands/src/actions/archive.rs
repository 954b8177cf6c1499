//! `archive`: runs the server's commands of that name inside Kubernetes, where the storage's address,
//! its credentials and the key are.

use super::KUBECTL_TIMEOUT;
use crate::arguments::{Output, Printing};
use crate::process::{Exit, Failure, print};
use crate::target::{KubectlOptions, Target, elements, name, text};
use crate::text::printable;
use clap::{Args, Subcommand};
use jiff::Timestamp;
use std::process::Stdio;
use std::time::Duration;
use zabra_api::names::{LABEL_CLUSTER, SERVER_CONTAINER};
use zk_admin_api::api_group::BACKUPS;

#[derive(Subcommand)]
pub enum Archive {
    /// Print the moments that can be restored, the snapshots, the named backups, and any branches.
    List(Place),
    /// Download the archive in a member's pod, and list all damage.
    Verify {
        /// Check only what a restore of `latest` needs.
        #[arg(long)]
        latest: bool,
        #[command(flatten)]
        place: Place,
    },
    /// Run the daily drill now: restore the newest moment in a pod of its own, and compare the digest.
    Drill {
        /// The ZooKeeperCluster, as NAME or zk/NAME. Default: the only one in the namespace.
        cluster: Option<String>,
        #[command(flatten)]
        kubectl: KubectlOptions,
    },
    /// End a fork: make one branch the one that `latest` and a rebuild restore.
    ///
    /// The other branches are deleted once the retention has passed since their ends.
    Choose {
        /// The branch to keep, by the id that `list` prints.
        #[arg(long, value_name = "ID")]
        branch: String,
        #[command(flatten)]
        place: Place,
    },
    /// Delete the name of a backup and its ZooKeeperBackup, so that its snapshot expires.
    DeleteBackup {
        /// The backup.
        #[arg(long)]
        name: String,
        #[command(flatten)]
        place: Place,
    },
}

#[derive(Args)]
pub struct Place {
    /// The ZooKeeperCluster, as NAME or zk/NAME. Default: the only one in the namespace.
    cluster: Option<String>,
    #[command(flatten)]
    printing: Printing,
    #[command(flatten)]
    kubectl: KubectlOptions,
}

impl Archive {
    pub(super) async fn run(self) -> Result<(), Failure> {
        match self {
            Archive::List(place) => place.run_in_member(&["list"]).await.map(drop),
            Archive::Verify { latest, place } => {
                let words: &[&str] = if latest { &["verify", "--latest"] } else { &["verify"] };
                place.run_in_member(words).await.map(drop)
            }
            Archive::Drill { cluster, kubectl } => {
                drill(&find(&kubectl, cluster.as_deref()).await?).await
            }
            Archive::Choose { branch, place } => {
                place.run_in_member(&["choose", &format!("--branch={branch}")]).await.map(drop)
            }
            Archive::DeleteBackup { name, place } => {
                let target =
                    place.run_in_member(&["delete-backup", &format!("--name={name}")]).await?;
                let (cluster, object) = (target.cluster(), format!("{BACKUPS}/{name}"));
                // One of this name may be another cluster's.
                let of = [
                    "get",
                    &object,
                    "--ignore-not-found",
                    "--output=jsonpath={.spec.clusterRef.name}",
                ];
                if cluster.kubectl.run(&of).await? == cluster.name() {
                    cluster.kubectl.run(&["delete", &object]).await?;
                }
                Ok(())
            }
        }
    }
}

async fn find(kubectl: &KubectlOptions, cluster: Option<&str>) -> Result<Target, Failure> {
    let target = kubectl.find(cluster, KUBECTL_TIMEOUT).await?;
    match &target.cluster().resource.spec.backup {
        Some(_) => Ok(target),
        None => Err(super::backup::no_archive(&target, target.cluster().name())),
    }
}

impl Place {
    /// Runs `zabra archive` beside a server, and passes its output and its exit code on.
    async fn run_in_member(self, words: &[&str]) -> Result<Target, Failure> {
        let target = find(&self.kubectl, self.cluster.as_deref()).await?;
        let cluster = target.cluster();
        cluster.require_started(&cluster.resource)?;
        let (pods, status) = (cluster.pods().await?, &cluster.resource.json["status"]);
        let running = pods.iter().filter(|pod| pod["status"]["phase"] == "Running").map(name);
        let pod = running
            .min_by_key(|pod| (status["backup"]["member"] != *pod, status["leader"] == *pod));
        let pod = pod.ok_or_else(|| Failure::new(Exit::Unavailable, "no member's pod runs"))?;

        let (pod, container) = (format!("pod/{pod}"), format!("--container={SERVER_CONTAINER}"));
        let mut exec = cluster.kubectl.command(&["exec", &pod, &container]);
        exec.args(["--", "/zabra", "archive"]).args(words).arg("--config=/conf/zoo.cfg");
        exec.args((self.printing.output == Output::Json).then_some("--output=json"));
        let ended = exec.stdout(Stdio::inherit()).stderr(Stdio::inherit()).status().await;
        let ended = ended.map_err(|error| {
            Failure::new(Exit::Unavailable, format!("can't run kubectl: {error}"))
        })?;
        if !ended.success() {
            // The command has said why.
            std::process::exit(ended.code().unwrap_or(1));
        }
        Ok(target)
    }
}

/// Starts a Job from the cluster's CronJob, waits for it, and prints its output.
async fn drill(target: &Target) -> Result<(), Failure> {
    const POLL_INTERVAL: Duration = Duration::from_secs(1);
    let (cluster, kubectl) = (target.cluster(), &target.cluster().kubectl);
    let selector = format!("--selector={LABEL_CLUSTER}={}", cluster.name());
    let schedules = kubectl.get(&["cronjobs", &selector]).await?;
    let schedule =
        elements(&schedules["items"]).iter().map(name).find(|name| name.ends_with("-drill"));
    let missing =
        "there is no CronJob for the drill: the operator creates it once a member archives";
    let schedule = schedule.ok_or_else(|| Failure::new(Exit::NotFound, missing))?;

    let job = format!("{schedule}-{:x}", Timestamp::now().as_second());
    kubectl.run(&["create", "job", &job, &format!("--from=cronjob/{schedule}")]).await?;
    let job = format!("job/{job}");
    eprintln!(
        "Started the drill. It continues if you end this command. To see its state:\n  {}",
        kubectl.advice(&["describe", &job])
    );
    let failure = loop {
        let current = kubectl.get(&[&job]).await?;
        let mut conditions = elements(&current["status"]["conditions"]).iter();
        let has_ended = |condition: &&serde_json::Value| {
            condition["status"] == "True"
                && matches!(text(&condition["type"]), "Complete" | "Failed")
        };
        match conditions.find(has_ended) {
            Some(end) => break (end["type"] == "Failed").then(|| printable(text(&end["message"]))),
            None => tokio::time::sleep(POLL_INTERVAL).await,
        }
    };

    // A Job that was never scheduled has no log.
    let log = kubectl.run(&["logs", &job, "--container=drill"]).await.unwrap_or_default();
    log.lines().try_for_each(|line| print(&format!("{}\n", printable(line))))?;
    failure.map_or(Ok(()), |cause| {
        Err(Failure::new(Exit::Failed, format!("the drill has failed: {cause}")))
    })
}
