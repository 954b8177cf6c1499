//! Finds the leader.

use super::{MemberAddress, Target};
use crate::process::{Exit, Failure};
use futures::stream::{FuturesUnordered, StreamExt as _};
use zk_admin_api::member::{MemberReport, MemberState};

impl Target {
    /// Returns the first member that says that it leads or runs standalone, with its report. Asks the
    /// members, because a resource's status may be stale.
    pub(crate) async fn find_leader(&self) -> Result<(MemberAddress, MemberReport), Failure> {
        let ask = |member| async move { (self.member_report(&member).await, member) };
        let mut answers = FuturesUnordered::from_iter(self.members().await?.into_iter().map(ask));
        let mut states = Vec::new();
        while let Some((answer, member)) = answers.next().await {
            match answer {
                Ok(report)
                    if matches!(
                        report.state.known(),
                        Some(MemberState::Leading | MemberState::Standalone)
                    ) =>
                {
                    return Ok((member, report));
                }
                Ok(report) => states.push(format!("{} is {}", member.name, report.state)),
                Err(error) if error.exit() == Exit::Denied => return Err(error.into()),
                Err(error) => states.push(error.to_string()),
            }
        }
        Err(Failure::new(Exit::Unavailable, format!("found no leader: {}", states.join("; "))))
    }
}
