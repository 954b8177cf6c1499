//! The plugin's commands that read a ZooKeeperCluster: `status`, `logs` and `report`. They read no
//! Secret and change nothing. `overview` and `redact` are pure.

mod logs;
#[warn(clippy::disallowed_methods, clippy::disallowed_types)]
mod overview;
#[warn(clippy::disallowed_methods, clippy::disallowed_types)]
mod redact;
mod report;
mod status;

pub use overview::{Backup, Copied, Member, Overview};
pub use status::{read_overview, summarize};

use crate::process::{Failure, run};
use crate::target::{KubectlOptions, Target};
use clap::{Args, Subcommand, value_parser};
use std::process::ExitCode;
use std::time::Duration;

/// The pause between the requests of `status --watch` and `logs --follow`.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// The commands of this module.
#[derive(Subcommand)]
pub enum Inspection {
    /// Show whether a cluster is healthy, and why not: conditions, members, archive, certificates.
    ///
    /// Exits with 0 if all is well, 1 if something fails, and 3 for warnings or a change in progress.
    Status(status::Status),
    /// Print the logs of all members, merged by time.
    Logs(logs::Logs),
    /// Write one file for a bug report, without secrets or the data of nodes.
    Report(report::Report),
}

impl Inspection {
    /// Runs the command.
    pub fn execute(self) -> Result<ExitCode, Failure> {
        let exit = match self {
            Self::Status(status) => run(status.execute()),
            Self::Logs(logs) => run(logs.execute()),
            Self::Report(report) => run(report.execute()),
        };
        Ok(exit?.map_or(ExitCode::SUCCESS, ExitCode::from))
    }
}

/// Selects a ZooKeeperCluster, without a login.
#[derive(Args)]
struct Selection {
    /// The ZooKeeperCluster, as NAME or zk/NAME. Default: the only one in the namespace.
    cluster: Option<String>,
    #[command(flatten)]
    kubectl: KubectlOptions,
    /// How long to wait for a connection or a reply.
    #[arg(long, value_name = "SECONDS", default_value_t = 10, value_parser = value_parser!(u16).range(1..))]
    timeout: u16,
}

impl Selection {
    fn timeout(&self) -> Duration {
        Duration::from_secs(self.timeout.into())
    }

    async fn resolve(&self) -> Result<Target, Failure> {
        Ok(self.kubectl.find(self.cluster.as_deref(), self.timeout()).await?)
    }
}
