//! One run, on the simulation's first host.

use super::checks::{check_errors, check_locks, check_replies, check_service, true_time};
use super::clients::Clients;
use super::ensemble::Ensemble;
use super::nemesis::Nemesis;
use super::plan::{DATA_DIR, Plan};
use super::timeline;
use harness::{Context as _, Outcome};
use histories::checks::{self, expiry, final_tree};
use histories::history::{History, Request};
use histories::reconfigurer::Members as _;
use histories::workload::Workload;
use serde::{Deserialize, Serialize};
use simulated_linux::Host;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::mpsc;
use std::thread::{park, sleep};
use std::time::Duration;

/// What happened in one run or in several.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Summary {
    /// Simulated time.
    pub(super) seconds: u64,
    pub(super) operations: u64,
    /// Those after which a write succeeded.
    pub(super) elections: u64,
    /// See [`History::count_replies_across_epochs`].
    pub(super) across_epochs: usize,
    /// Answered requests that were waiting when their member began to serve again.
    pub(super) held: usize,
    /// See [`History::count_extended_writes`].
    pub(super) extended_writes: usize,
    pub(super) expiries: u64,
    pub(super) faults: BTreeMap<String, u64>,
    /// Of the last run: see [`simulated_linux::Run::digest`].
    pub(super) digest: u64,
}

impl Summary {
    pub(super) fn add(&mut self, other: Summary) {
        self.seconds += other.seconds;
        self.operations += other.operations;
        self.elections += other.elections;
        self.across_epochs += other.across_epochs;
        self.held += other.held;
        self.extended_writes += other.extended_writes;
        self.expiries += other.expiries;
        for (fault, count) in other.faults {
            *self.faults.entry(fault).or_default() += count;
        }
    }
}

/// Returns the workload's history, or the violations.
pub(super) fn run(plan: &Plan) -> Outcome<(History, Summary)> {
    let mut ensemble = Ensemble::start(plan)?;
    ensemble.wait_until_all_serve()?;
    let workload = start_workload(plan, &ensemble)?;
    let clients = Clients::start(plan, &ensemble);
    let mut nemesis = Nemesis::new(plan);
    nemesis.run(&mut ensemble, &workload)?;

    timeline::record("the clients end");
    clients.kill();
    let open_sessions = workload.stop_operations()?;
    // The longest timeout, and more than a session may outlast it.
    sleep(plan.tick * 24 + plan.lease() * 2);
    let addresses = ensemble.client_addresses();
    let tree = ensemble.wait_for(|| final_tree::read_common_tree(&addresses, &open_sessions));
    let history = workload.end()?;

    let (records, mut expiries) = (clients.records.lock(), timeline::expiries());
    // A leader that was cut off proposes in vain to close sessions that continue elsewhere.
    let closes = history.operations().filter(|it| it.request == Request::CloseSession);
    for session in closes.map(|close| close.session).chain(open_sessions) {
        expiries.remove(&session);
    }
    let mut violations = checks::check(&history);
    violations.extend(tree.map_or_else(|error| vec![error], |it| final_tree::check(&history, &it)));
    violations.extend(expiry::check(&history, &expiries, plan.workload.session_timeout(), None));
    violations.extend(check_locks(plan, &records, &expiries));
    violations.extend(check_service(plan, &nemesis, &records.writes));
    violations.extend(check_replies(&history, &nemesis, &records.writes));
    let fragile = plan.fragile.map(|member| ensemble.members[member].host);
    violations.extend(check_errors(&timeline::errors(), fragile));
    violations.extend(compare_disks(plan, &ensemble, fragile).err());
    if !violations.is_empty() {
        return Err(violations.join("\n"));
    }

    let epochs = records.writes.iter().filter_map(|write| Some(write.zxid? >> 32));
    let mut summary = Summary {
        operations: (history.operations().count() + records.writes.len()) as u64,
        elections: epochs.collect::<BTreeSet<_>>().len() as u64,
        across_epochs: history.count_replies_across_epochs(),
        held: count_held(&history, &ensemble),
        extended_writes: history.count_extended_writes(),
        expiries: expiries.len() as u64,
        faults: [("Reconfig".to_owned(), nemesis.reconfigs.into())].into(),
        ..Summary::default()
    };
    for injection in &nemesis.injections {
        *summary.faults.entry(format!("{:?}", injection.fault)).or_default() += 1;
    }
    Ok((history, summary))
}

fn count_held(history: &History, ensemble: &Ensemble) -> usize {
    let ends = timeline::hold_ends();
    let answered = history.operations().filter(|it| it.completion.is_some());
    let held = answered.filter(|it| {
        // The history's start is rounded down by up to this time.
        let [from, to] = [it.invoked_at, it.completed_at()]
            .map(|at| true_time(history, at) + Duration::from_millis(1));
        let host = ensemble.members[it.member].host;
        ends.iter().any(|end| end.0 == host && (from..to).contains(&end.1))
    });
    held.count()
}

/// Its threads belong to a process on the clients' host.
fn start_workload(plan: &Plan, ensemble: &Ensemble) -> Outcome<Workload> {
    let (addresses, settings) = (ensemble.client_addresses(), plan.workload);
    let (sender, started) = mpsc::channel();
    ensemble.clients.spawn(move || {
        let _run_ended = sender.send(Workload::start(addresses, settings));
        loop {
            park();
        }
    });
    started.recv().context("start the workload")?
}

/// After a power cut, all disks have the same sessions and nodes.
fn compare_disks(plan: &Plan, ensemble: &Ensemble, fragile: Option<Host>) -> Outcome {
    sleep(plan.tick);
    ensemble.members.iter().for_each(|member| member.host.cut_power());
    let (mut first, log_dir) = (None, plan.log_dir());
    for host in ensemble.members.iter().map(|member| member.host) {
        let read = host.call(move || zk_storage::inspect(Path::new(DATA_DIR), Path::new(log_dir)));
        let database = match read.ok_or("the disk's reader has crashed")? {
            // The member has not needed the damaged file yet.
            Err(error) if error.is_damage() && fragile == Some(host) => continue,
            read => read.context(host.name())?.ok_or(format!("{} has no data", host.name()))?,
        };
        let sessions: BTreeMap<_, _> =
            database.sessions().iter().map(|(id, ms)| (*id, *ms)).collect();
        let content = (database.last_processed(), database.tree.digest_recomputed(), sessions);
        let (name, expected) = first.get_or_insert_with(|| (host.name(), content.clone()));
        if *expected != content {
            return Err(format!(
                "{name} has {expected:x?} on its disk, but {} has {content:x?}",
                host.name()
            ));
        }
    }
    Ok(())
}
