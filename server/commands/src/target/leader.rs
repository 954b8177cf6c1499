//! Finds the leader, or another member, by the members' own reports.

use super::{MemberAddress, Target, TargetError};
use crate::process::{Exit, Failure};
use futures::stream::{FuturesUnordered, StreamExt as _};
use zk_admin_api::member::{MemberReport, MemberState};

impl Target {
    /// Returns the first member that says that it leads or runs standalone, with its report. Asks the
    /// members, because a resource's status may be stale.
    pub(crate) async fn find_leader(&self) -> Result<(MemberAddress, MemberReport), Failure> {
        let objection = |report: &MemberReport| match report.state.known() {
            Some(MemberState::Leading | MemberState::Standalone) => None,
            _ => Some(format!("is {}", report.state)),
        };
        let none = |reasons| Failure::new(Exit::Unavailable, format!("found no leader: {reasons}"));
        self.find_member(objection).await?.map_err(none)
    }

    /// Asks all members at once, and returns the first one whose report meets no `objection`. The inner
    /// error says why none does.
    pub(super) async fn find_member(
        &self,
        objection: impl Fn(&MemberReport) -> Option<String>,
    ) -> Result<Result<(MemberAddress, MemberReport), String>, TargetError> {
        let ask = |member| async move { (self.member_report(&member).await, member) };
        let mut answers = FuturesUnordered::from_iter(self.members().await?.into_iter().map(ask));
        let mut reasons = Vec::new();
        while let Some((answer, member)) = answers.next().await {
            match answer {
                Ok(report) => match objection(&report) {
                    None => return Ok(Ok((member, report))),
                    Some(phrase) => reasons.push(format!("{} {phrase}", member.name)),
                },
                Err(error) if error.exit() == Exit::Denied => return Err(error),
                Err(error) => reasons.push(error.to_string()),
            }
        }
        Ok(Err(reasons.join("; ")))
    }
}
