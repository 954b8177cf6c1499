//! Faults under a random workload.

use super::run::finish;
use harness::wire::{Encoder, code, op};
use harness::{Client, Connect, Context as _, Outcome, Server};
use histories::ensemble::Ensemble;
use histories::environment::Environment;
use histories::history::{History, Operation, Request, SessionState, unix_ms};
use histories::nemesis::{Nemesis, Summary};
use histories::workload::{Settings, Workload};
use std::time::Duration;

const CLIENTS: usize = 8;

/// Runs an ensemble under faults, and under reconfigs if they are wanted. For `layout` see
/// [`Ensemble::start`].
pub(crate) fn run(environment: &Environment, layout: &str, reconfigs: bool) -> Outcome<String> {
    let seed = environment.seed.unwrap_or_else(unix_ms);
    let name =
        if reconfigs { format!("{layout}-reconfigs-{seed}") } else { format!("{layout}-{seed}") };
    println!("{name}: started");
    let mut ensemble = Ensemble::start(environment, layout)?;
    let report = run_workload(environment, &mut ensemble, seed, reconfigs);
    report.map_err(|error| {
        let files = ensemble.explain(&name);
        format!("{error}\nrepeat it with HISTORIES_SEED={seed}\n{files}")
    })
}

fn run_workload(
    environment: &Environment,
    ensemble: &mut Ensemble,
    seed: u64,
    reconfigs: bool,
) -> Outcome<String> {
    let has_apache = ensemble.members.iter().any(Server::is_java);
    let settings = Settings { has_apache, ..Settings::new(CLIENTS, seed) };
    let workload = Workload::start(ensemble.client_addresses(), settings)?;
    let nemesis = Nemesis::new(seed, reconfigs);
    let summary = nemesis.run(ensemble, &workload, environment.length)?;
    ensemble.recover()?;
    let (history, report) = finish(environment, ensemble, workload)?;
    Ok(format!(
        "seed {seed}; {}; {report}; {}",
        describe_history(&history),
        describe_faults(&summary)
    ))
}

/// With the default timing, leaders are cut off: an idle one, and then two under the workload.
pub(crate) fn cut_off_leaders(environment: &Environment) -> Outcome<String> {
    let mut ensemble = Ensemble::start_with_tick(environment, "SSS", Duration::from_secs(2))?;
    // Under load, a sync waits for earlier proposals, so it could not be stale.
    sync_at_deposed_leader(&ensemble, true)?;
    let workload = Workload::start(ensemble.client_addresses(), Settings::new(CLIENTS, 1))?;
    for resets in [false, true] {
        (0..50).try_for_each(|_| workload.wait_for_write().map(drop))?;
        workload.request_pipelines();
        sync_at_deposed_leader(&ensemble, resets)?;
    }
    let (history, report) = finish(environment, &mut ensemble, workload)?;
    if history.count_replies_across_epochs() == 0 { Err(report) } else { Ok(report) }
}

/// With `resets`, the followers notice the cut before the leader does.
fn sync_at_deposed_leader(ensemble: &Ensemble, resets: bool) -> Outcome {
    let connect =
        |member: usize| Client::connect(ensemble.members[member].client, &Connect::default());
    let old = ensemble.leader()?;
    let mut client = connect(old).context("connect")?;
    if resets {
        ensemble.network.reset_one_side(&ensemble.partition(|_, to| to == old))?;
    } else {
        ensemble.network.set_faults(&ensemble.partition(|from, to| from == old || to == old), 0)?;
    }
    let written = connect(ensemble.leader_except(old)?)
        .and_then(|mut client| client.ask(op::CLOSE_SESSION, &[]))
        .context("write at the new leader")?;
    let sent = client.send(op::SYNC, &Encoder::default().string("/").0);
    ensemble.network.heal()?;
    match sent.and_then(|_| client.receive()) {
        Ok(synced) if synced.error == code::OK && synced.zxid < written.zxid => {
            Err(format!("the old leader's {synced:x?} lacks the write {written:x?}"))
        }
        _ => ensemble.wait_until_all_serve(),
    }
}

fn describe_history(history: &History) -> String {
    let count = |matches: fn(&Operation) -> bool| {
        let operations = history.operations();
        operations.filter(|operation| matches(operation)).count()
    };
    let clients = history.clients.iter();
    let connections: u64 = clients.clone().map(|client| client.connections).sum();
    let events: usize = clients.clone().map(|client| client.events.len()).sum();
    let sessions = |wanted| {
        let sessions = history.clients.iter().flat_map(|client| &client.sessions);
        sessions.filter(|(_, state)| *state == wanted).count()
    };
    format!(
        "{} operations, {} successful writes, {} indeterminate; {connections} connections, \
         sessions: {} closed, {} expired, {} abandoned; {events} watch events, watches restored {} \
         times",
        history.operations().count(),
        count(|operation| operation.request.is_write() && operation.succeeded()),
        count(|operation| operation.completion.is_none()),
        sessions(SessionState::Closed),
        sessions(SessionState::Expired),
        sessions(SessionState::Abandoned),
        count(|operation| operation.request == Request::SetWatches && operation.succeeded()),
    )
}

fn describe_faults(summary: &Summary) -> String {
    let total: u32 = summary.faults.values().sum();
    let reconfigs = summary.reconfigs.map_or_else(String::new, |counts| {
        format!(
            "reconfigs: {} done, {} refused, {} indeterminate; ",
            counts.succeeded, counts.failed, counts.indeterminate
        )
    });
    format!(
        "{total} faults {:?}; {reconfigs}slowest recovery {:.1?}",
        summary.faults, summary.slowest_recovery
    )
}
