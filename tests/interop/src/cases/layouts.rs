//! Every kind of write and of session change through every server, then equal trees.

use super::Case;
use crate::sessions;
use crate::tree::assert_equal_trees;
use crate::workload::{expire_nodes, write_through};
use harness::{Ensemble, Outcome};

/// The last voter leads.
const LAYOUTS: [&str; 10] =
    ["JSJ", "JJS", "SJJ", "SSJ", "SJS", "JSS", "JSJsj", "SJSjs", "SJSJJ", "JSJSS"];

pub(super) fn cases() -> Vec<Case> {
    let case = |layout: &'static str| {
        let leader = match layout.chars().rfind(char::is_ascii_uppercase) {
            Some('J') => "Java",
            _ => "ours",
        };
        let name = format!("layout {layout}, {leader} leads");
        Case::new(name, layout, test).short_if(matches!(layout, "JSJ" | "JJS"))
    };
    let first_start = |layout: &'static str| {
        let name = format!("layout {layout}, first start with empty disks");
        Case::new(name, layout, form).short_if(layout == "SJ")
    };
    let first_starts = ["SJ", "JS", "SSJ", "JSS", "JSJSS"].map(first_start);
    LAYOUTS.map(case).into_iter().chain(first_starts).collect()
}

/// Our members vote only once they know that Apache's are empty, too.
async fn form(ensemble: &mut Ensemble) -> Outcome<String> {
    ensemble.remove_initialize_files()?;
    ensemble.start_all()?;
    let _sessions = write_through(ensemble, 0..ensemble.members.len(), "first").await?;
    Ok(format!("{} nodes equal", assert_equal_trees(ensemble).await?))
}

async fn test(ensemble: &mut Ensemble) -> Outcome<String> {
    ensemble.start_led_by_the_last_voter()?;
    let all = 0..ensemble.members.len();
    let mut clients = write_through(ensemble, all.clone(), "first").await?;
    let moves = sessions::move_through_all(ensemble).await?;
    sessions::check_old_connections(ensemble)?;
    sessions::expire_at_each(ensemble).await?;
    expire_nodes(ensemble).await?;
    let nodes = assert_equal_trees(ensemble).await?;

    // The next leader, and the former one after its restart, must have the same tree.
    let leader = ensemble.leader()?;
    ensemble.members[leader].stop()?;
    let next = ensemble.leader()?;
    ensemble.start_all()?;
    clients.extend(write_through(ensemble, all, "second").await?);
    let more = assert_equal_trees(ensemble).await?;
    Ok(format!(
        "{nodes} nodes equal, {more} after {} led; a session moved {moves} times",
        ensemble.members[next]
    ))
}
