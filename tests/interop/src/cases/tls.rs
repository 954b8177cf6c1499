//! TLS between members of both programs.

use super::Case;
use crate::load::LongSession;
use crate::tree::assert_equal_trees;
use harness::pki::Authority;
use harness::{Context as _, Ensemble, Outcome, Writers};
use std::time::Duration;

const CONFIG: &str =
    "ssl.quorum.keyStore.location=DIR/key.pem\nssl.quorum.trustStore.location=DIR/trust.pem\n";

pub(super) fn cases() -> Vec<Case> {
    ["JSJ", "SJSjs"]
        .map(|layout| {
            let name = format!("plaintext to TLS between members in {layout}");
            Case::new(name, layout, test).with_config(CONFIG)
        })
        .into()
}

/// Changes a running ensemble to TLS in the three steps of Apache's manual.
async fn test(ensemble: &mut Ensemble) -> Outcome<String> {
    let authority = Authority::new("members");
    for member in &ensemble.members {
        let written = authority.write_stores(&member.dir);
        written.context("can't write certificates")?;
    }
    let steps =
        [("", "portUnification=true\n"), ("", "sslQuorum=true\n"), ("portUnification=true\n", "")];
    change_under_load(ensemble, steps).await
}

/// Restarts every server of a running ensemble at each step, with the first text removed from its
/// `zoo.cfg` and the second one added. Then every server has to join with the last settings, as a
/// learner and as a leader of both programs.
pub(super) async fn change_under_load(
    ensemble: &mut Ensemble,
    steps: [(&str, &str); 3],
) -> Outcome<String> {
    ensemble.start_led_by_the_last_voter()?;
    let sessions = LongSession::open(ensemble, 0..4).await?;
    let writers = Writers::on(ensemble, 2, Duration::from_millis(2))?;
    for (remove, add) in steps {
        ensemble.restart_each_with(remove, add)?;
        LongSession::assert_alive(&sessions).await?;
    }
    let mut leaders = Vec::new();
    for _ in 0..2 {
        let leader = ensemble.leader()?;
        leaders.push(ensemble.members[leader].to_string());
        ensemble.members[leader].kill();
        ensemble.leader_except(Some(leader))?;
        ensemble.start_all()?;
    }
    LongSession::assert_alive(&sessions).await?;
    let report = writers.stop()?;
    report.check_all(ensemble)?;
    let nodes = assert_equal_trees(ensemble).await?;
    Ok(format!("led by {leaders:?}; {report}; {nodes} nodes equal"))
}
