//! `hand-over`.

use crate::arguments::Printing;
use crate::process::{Exit, Failure, print_line};
use crate::target::{ClusterOptions, TargetError, TargetOptions};
use crate::text::printable;
use clap::Args;
use serde_json::json;
use zk_admin_api::commands;

#[derive(Args)]
pub struct HandOver {
    #[command(flatten)]
    printing: Printing,
    #[command(flatten)]
    target: TargetOptions<ClusterOptions>,
}

impl HandOver {
    pub(super) async fn run(self) -> Result<(), Failure> {
        let target = self.target.resolve().await?;
        let (former, report) = target.find_leader().await?;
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
