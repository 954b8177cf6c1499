//! Asks a member what fills a subtree.

use super::{Target, TargetError};
use crate::process::Exit;
use futures::stream::{FuturesUnordered, StreamExt as _};
use url::form_urlencoded::Serializer;
use zk_admin_api::commands::Survey;

impl Target {
    /// The sizes of the subtree `path`, and its nodes whose names contain `search`. Asks the first member
    /// that reports that it serves. Needs the superuser.
    pub async fn survey(&self, path: &str, search: &str) -> Result<Survey, TargetError> {
        let query = [("path", path), ("search", search)];
        let query = Serializer::new(String::new()).extend_pairs(query).finish();
        let ask = |member| async move { (self.member_report(&member).await, member) };
        let mut answers = FuturesUnordered::from_iter(self.members().await?.into_iter().map(ask));

        let mut reasons = Vec::new();
        while let Some((answer, member)) = answers.next().await {
            match answer {
                Ok(report) if report.serving || report.observation.is_some() => {
                    return self.get_protected(&member, &format!("/commands/survey?{query}")).await;
                }
                Ok(_) => reasons.push(format!("{} does not serve", member.name)),
                Err(error) if error.exit() == Exit::Denied => return Err(error),
                Err(error) => reasons.push(error.to_string()),
            }
        }
        Err(TargetError::Stream("no member can tell".to_owned(), reasons.join("; ")))
    }
}
