//! Reconciliations of an unchanged ensemble write nothing.

use crate::ensemble::NAME;
use crate::objects;
use crate::operator;
use crate::suite::Suite;
use crate::wait::{ensure, wait_until};
use harness::Outcome;
use std::time::Duration;

/// The operator reconciles every 30 s, so this contains at least two reconciliations.
const IDLE_TIME: Duration = Duration::from_secs(65);

pub(super) fn run(suite: &mut Suite) -> Outcome {
    suite.ensemble()?;
    suite.begin_idle_period()?;
    let idle = suite.idle.clone().ok_or("the idle period did not begin")?;
    let state = "the operator has reconciled twice in an idle period";
    wait_until(state, IDLE_TIME * 2, || {
        let count = operator::reconcile_count(&suite.kube, &suite.environment)?;
        let count = count.saturating_sub(idle.reconciles);
        let seconds = idle.since.elapsed().as_secs();
        ensure(count >= 2 && idle.since.elapsed() >= IDLE_TIME, || {
            format!("{count} reconciliations in {seconds} s")
        })?;
        note!("  {count} reconciliations in {seconds} s");
        Ok(())
    })?;
    let objects = objects::read(&suite.kube, NAME)?;
    ensure(objects.len() >= 10, || format!("only these objects were found: {:?}", objects.keys()))?;
    let changes = objects::changes(&idle.objects, &objects);
    ensure(changes.is_empty(), || format!("these objects changed in an idle period: {changes:?}"))
}
