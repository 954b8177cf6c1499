//! Runs a workload on an ensemble and checks its history.

use harness::{Context, Outcome, PATIENCE, wait_for};
use histories::checks::{self, Findings, expiry, final_tree, linearizability};
use histories::ensemble::{Ensemble, SESSION_TIMEOUT};
use histories::environment::Environment;
use histories::history::History;
use histories::workload::{Settings, Workload};
use std::fs;

const CLIENTS: usize = 6;
/// The seed of the requests.
const SEED: u64 = 4;
/// The file in the ensemble's directory that lists all violations.
const VIOLATIONS_FILE: &str = "violations.txt";
/// The most violations that the error of a test shows.
const VIOLATIONS_SHOWN_MAX: usize = 50;

/// An ensemble of three members with a running workload.
pub(super) struct Run {
    pub(super) ensemble: Ensemble,
    pub(super) workload: Workload,
}

impl Run {
    pub(super) fn start(environment: &Environment) -> Outcome<Self> {
        let ensemble = Ensemble::start(environment, "SSS")?;
        let workload = Workload::start(ensemble.client_addresses(), Settings::new(CLIENTS, SEED))?;
        workload.wait_for_write()?;
        Ok(Run { ensemble, workload })
    }

    pub(super) fn wait_until_it_follows(&self, member: usize) -> Outcome {
        wait_for("the member to follow", PATIENCE, || {
            let mode = self.ensemble.mode(member)?;
            (mode == "follower").then_some(())
        })
    }

    /// Ends the workload and checks its history. `name` names the files of a failed run.
    pub(super) fn finish(mut self, environment: &Environment, name: &str) -> Outcome<String> {
        match finish(environment, &mut self.ensemble, self.workload) {
            Ok((_history, report)) => Ok(report),
            Err(error) => Err(format!("{error}\n{}", self.ensemble.explain(name))),
        }
    }
}

/// Ends a workload and runs all checks. Returns the history and a report.
pub(super) fn finish(
    environment: &Environment,
    ensemble: &mut Ensemble,
    workload: Workload,
) -> Outcome<(History, String)> {
    ensemble.wait_until_all_serve()?;
    let open_sessions = workload.stop_operations()?;
    let mut difference = String::new();
    let tree = wait_for("all members to have the same tree", PATIENCE, || {
        let started = ensemble.start_all();
        started
            .and_then(|()| {
                final_tree::read_common_tree(&ensemble.client_addresses(), &open_sessions)
            })
            .map_err(|error| difference = error)
            .ok()
    });
    let history = workload.end()?;
    let tree = tree.map_err(|error| format!("{error}: {difference}"))?;
    let members = &ensemble.members;
    let apache = Vec::from_iter((0..members.len()).filter(|member| members[*member].is_java()));
    let mut findings = checks::check_beside(&history, &apache);
    final_tree::check_beside(&history, &tree, &apache, &mut findings);
    let Findings { mut violations, explained } = findings;
    // After a pause, Java's leader expires sessions before it reads their pings.
    if !history.has_apache {
        let expiries = expiry::read_expiries(&environment.programs.server, ensemble)?;
        violations.extend(expiry::check(&history, &expiries, SESSION_TIMEOUT, None));
    }
    let file = ensemble.dir().join("history.json");
    match linearizability::check(&environment.checker, &history, &file)? {
        Ok(report) if violations.is_empty() => {
            let (nodes, across) = (tree.len(), history.count_replies_across_epochs());
            let mut report = format!(
                "linearizable: {report}; {nodes} nodes at all members; \
                 {across} replies across epochs"
            );
            if !apache.is_empty() {
                report += &format!("; defects of Apache's members: {explained:?}");
            }
            return Ok((history, report));
        }
        Ok(_) => {}
        Err(report) => violations.extend(report.lines().map(str::to_owned)),
    }

    // A broken server can cause a violation for each operation.
    let file = ensemble.dir().join(VIOLATIONS_FILE);
    fs::write(file, violations.join("\n") + "\n").context(VIOLATIONS_FILE)?;
    let (count, shown) = (violations.len(), violations.len().min(VIOLATIONS_SHOWN_MAX));
    Err(format!(
        "{shown} of {count} violations; with HISTORIES_KEEP, {VIOLATIONS_FILE} has all:\n{}",
        violations[..shown].join("\n")
    ))
}
