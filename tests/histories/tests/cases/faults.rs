//! Random faults under a random workload.

use super::run::finish;
use harness::Outcome;
use histories::ensemble::Ensemble;
use histories::environment::Environment;
use histories::history::{History, Operation, Request, SessionState, unix_ms};
use histories::nemesis::{Nemesis, Summary};
use histories::workload::{Settings, Workload};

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
    let workload = Workload::start(ensemble.client_addresses(), Settings::new(CLIENTS, seed))?;
    let nemesis = Nemesis::new(seed, reconfigs);
    let summary = nemesis.run(ensemble, &workload, environment.length)?;
    let (history, report) = finish(environment, ensemble, workload)?;
    Ok(format!(
        "seed {seed}; {}; {report}; {}",
        describe_history(&history),
        describe_faults(&summary)
    ))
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
