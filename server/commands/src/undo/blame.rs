//! For `doctor`: finds the client behind a known write.

use super::Outcome;
use super::accidents::preceding;
use super::authors::{Author, Authors};
use super::sources::Sources;
use super::timeline::Timeline;
use crate::target::Target;
use std::collections::BTreeMap;
use zk_admin_api::history::{Item, Selection};
use zk_protocol::ids::{WallMs, Zxid};
use zk_protocol::moment::{Moment, Position};

/// By path, the name of the client that made each of the `writes`. Lacks those that the history no
/// longer has.
pub(crate) async fn find_writers(
    target: &Target,
    writes: &[&(String, Zxid)],
) -> BTreeMap<String, String> {
    read(target, writes).await.unwrap_or_default()
}

async fn read(target: &Target, writes: &[&(String, Zxid)]) -> Outcome<BTreeMap<String, String>> {
    let sources = &Sources::find(target.clone()).await?;
    let mut found = BTreeMap::new();
    for (path, zxid) in writes {
        let selection = Selection { path: path.clone(), brief: true, ..Selection::default() };
        let mut before = Position { zxid: preceding(*zxid), time: WallMs(0) };
        let visit = |item| {
            if let Item::Change(entry) = item {
                let at = Position { zxid: *zxid, time: entry.header.time };
                found.insert(path, Author { session: entry.header.client_id, at });
            }
        };
        let timeline = Timeline { sources, selection };
        let _gap_has_no_author = timeline.follow(&mut before, Moment::Zxid(*zxid), visit).await;
    }
    let mut authors = Authors::read(sources, &Vec::from_iter(found.values().copied())).await?;
    authors.find_pods(target, found.values().copied()).await;
    Ok(found.into_iter().map(|(path, author)| (path.clone(), authors.name(author))).collect())
}
