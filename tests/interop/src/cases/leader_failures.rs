//! Leaders are killed one after the other under load.

use super::Case;
use crate::load::LongSession;
use crate::tree::assert_equal_trees;
use harness::{Ensemble, Outcome, Writers};
use std::collections::BTreeSet;
use std::time::Duration;

const KILLS: usize = 8;

pub(super) fn cases() -> Vec<Case> {
    ["JSJ", "SJS", "JSJSS"]
        .map(|layout| {
            let name = format!("{KILLS} leaders killed under load in {layout}");
            Case::new(name, layout, test)
        })
        .into()
}

async fn test(ensemble: &mut Ensemble) -> Outcome<String> {
    ensemble.start_led_by_the_last_voter()?;
    let sessions = LongSession::open(ensemble, 0..4).await?;
    let writers = Writers::on(ensemble, 2, Duration::from_millis(2))?;
    let mut leaders = BTreeSet::new();
    for number in 0..KILLS {
        tokio::time::sleep(Duration::from_millis(300)).await;
        let leader = ensemble.leader()?;
        leaders.insert(ensemble.members[leader].id);
        ensemble.members[leader].kill();
        // Every other time the server restarts during the election.
        if number % 2 == 0 {
            ensemble.leader()?;
        }
        ensemble.start_all()?;
        LongSession::assert_alive(&sessions).await?;
    }
    let report = writers.stop()?;
    report.check_all(ensemble)?;
    let nodes = assert_equal_trees(ensemble).await?;
    Ok(format!("servers {leaders:?} led; {report}; {nodes} nodes equal"))
}
