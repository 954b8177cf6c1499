//! An ensemble of a release without TLS is upgraded to this one, and downgraded again.
//! One session lives through all of it.

use super::encryption::is_write_readable;
use crate::Outcome;
use crate::ensemble::{Ensemble, NAME, READY_TIMEOUT, member_report};
use crate::environment::Environment;
use crate::operator;
use crate::suite::Suite;
use crate::wait::{ensure, wait_until};
use crate::writer::now;
use serde_json::json;
use std::env;

/// The longest time without an acknowledged write, in seconds.
const GAP_MAX: f64 = 3.0;

pub(super) fn run(shared: &mut Suite) -> Outcome {
    let variable = |name| env::var(name).map_err(|error| format!("{name}: {error}"));
    let current = shared.environment.clone();
    let previous = Environment {
        image: variable("E2E_PREVIOUS_IMAGE")?,
        project: variable("E2E_PREVIOUS_PROJECT")?.into(),
        ..current.clone()
    };
    let mut suite = Suite::new(&current, "-upgrade")?;
    suite.create_namespace()?;
    // The previous release must not manage the ensembles of other cases.
    let install = |suite: &Suite, release| {
        operator::install_for(&suite.kube, release, &[&suite.kube.namespace])
    };
    install(&suite, &previous)?;
    let before = suite.ensemble()?;
    let mut writer = suite.start_writer(&before, "upgrade", 50)?;

    let since = now();
    install(&suite, &current)?;
    let upgraded = wait_for_peer_tls(&suite, Some("required"))?;
    note!("  upgraded in {:.0} s", now() - since);
    writer.check_longest_gap(since, GAP_MAX)?;
    ensure(!is_write_readable(&suite, &upgraded, "/upgraded")?, || {
        "a value crossed the network in plaintext".to_owned()
    })?;

    let since = now();
    let spec = json!({"tls": {"members": "Disabled"}, "config": {"keyedPasswordsDelayMs": "-1"}});
    suite.kube.patch_spec(NAME, &spec)?;
    let prepared = wait_for_peer_tls(&suite, Some("off"))?;
    ensure(is_write_readable(&suite, &prepared, "/prepared")?, || {
        "the capture misses plaintext between members".to_owned()
    })?;
    install(&suite, &previous)?;
    wait_until("the newer operator has stopped", READY_TIMEOUT, || operator::pod(&suite.kube))?;
    suite.kube.patch_spec(NAME, &json!({"tls": null}))?;
    let downgraded = wait_for_peer_tls(&suite, None)?;
    note!("  downgraded in {:.0} s", now() - since);
    writer.wait_for_writes(50)?;
    writer.check_longest_gap(since, GAP_MAX)?;
    downgraded.ensure_same_volumes(&before)?;
    suite.stop_and_verify(writer, &downgraded)?;
    suite.delete_namespace();
    operator::install(&suite.kube, &current)
}

/// Waits until the ensemble is Ready and all members report this use of TLS. The previous release reports none.
fn wait_for_peer_tls(suite: &Suite, wanted: Option<&str>) -> Outcome<Ensemble> {
    wait_until("all members are replaced", 3 * READY_TIMEOUT, || {
        let ensemble = Ensemble::read(&suite.kube, NAME)?;
        for member in &ensemble.members {
            let found = &member_report(&member.uid)?["peerTls"];
            ensure(found.as_str() == wanted, || format!("{} has {found}", member.pod))?;
        }
        Ok(ensemble)
    })
}
