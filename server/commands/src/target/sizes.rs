//! Asks a member what fills a subtree.

use super::{Target, TargetError};
use url::form_urlencoded::Serializer;
use zk_admin_api::commands::Survey;
use zk_admin_api::member::MemberReport;

impl Target {
    /// The sizes of the subtree `path`, and its nodes whose names contain `search`. Asks the first member
    /// that reports that it serves. Needs the superuser.
    pub async fn survey(&self, path: &str, search: &str) -> Result<Survey, TargetError> {
        let query = [("path", path), ("search", search)];
        let query = Serializer::new(String::new()).extend_pairs(query).finish();
        let objection = |report: &MemberReport| {
            (!report.serving && report.observation.is_none()).then(|| "does not serve".to_owned())
        };
        let none = |reasons| TargetError::Stream("no member can tell".to_owned(), reasons);
        let (member, _) = self.find_member(objection).await?.map_err(none)?;
        self.get_protected(&member, &format!("/commands/survey?{query}")).await
    }
}
