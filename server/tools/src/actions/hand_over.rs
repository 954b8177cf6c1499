//! `hand-over`.

use crate::arguments::Printing;
use crate::process::{Exit, Failure, print_line};
use crate::target::{ClusterOptions, MemberAddress, Target, TargetError, TargetOptions};
use crate::text::printable;
use clap::Args;
use futures::stream::{FuturesUnordered, StreamExt as _};
use serde_json::json;
use zk_admin_api::commands;
use zk_admin_api::member::{MemberReport, MemberState};

#[derive(Args)]
pub(crate) struct HandOver {
    #[command(flatten)]
    printing: Printing,
    #[command(flatten)]
    target: TargetOptions<ClusterOptions>,
}

impl HandOver {
    pub(super) async fn run(self) -> Result<(), Failure> {
        let target = self.target.resolve().await?;
        let (former, report) = find_leader(&target).await?;
        if report.voters.len() < 3 {
            return Err(Failure::new(Exit::Failed, "a handover needs at least three voters"));
        }
        let answer = target.post(&former, "/commands/hand_over").await;
        let commands::HandOver { leader } = answer.map_err(|error| match error {
            TargetError::Page { member, text, .. } => {
                let status = target.command("status", &[]);
                Failure::new(Exit::Failed, format!("{member}: {text}. See:\n  {status}"))
            }
            error => error.into(),
        })?;
        let members = target.cluster().resource.members();
        let member = members.iter().find(|member| i64::from(member.id) == leader.0);
        let leader =
            member.map_or_else(|| format!("member {leader}"), |member| printable(&member.pod));
        print_line(
            self.printing.output,
            &json!({"cluster": target.name(), "formerLeader": former.name, "leader": leader}),
            &format!("{} has handed over. {leader} leads.", former.name),
        )
    }
}

/// Returns the first member that says that it leads, with its report. Asks the members, because the
/// resource's status may be stale.
async fn find_leader(target: &Target) -> Result<(MemberAddress, MemberReport), Failure> {
    let ask = |member| async move { (target.member_report(&member).await, member) };
    let mut answers = FuturesUnordered::from_iter(target.members().await?.into_iter().map(ask));
    let mut states = Vec::new();
    while let Some((answer, member)) = answers.next().await {
        match answer {
            Ok(report) if report.state == MemberState::Leading => return Ok((member, report)),
            Ok(report) => states.push(format!("{} is {}", member.name, report.state)),
            Err(error) if error.exit() == Exit::Denied => return Err(error.into()),
            Err(error) => states.push(error.to_string()),
        }
    }
    Err(Failure::new(Exit::Unavailable, format!("found no leader: {}", states.join("; "))))
}
