//! One run, on the simulation's first host.

use super::applications::Application;
use super::checks::{
    check_bursts, check_errors, check_locks, check_replies, check_service, true_time,
};
use super::clients::{self, Clients};
use super::coverage::{self, Coverage, Feature};
use super::ensemble::Ensemble;
use super::nemesis::Nemesis;
use super::plan::{DATA_DIR, Plan};
use super::{applications, promises, timeline, wrong_tree};
use harness::wire::{Encoder, code, create_mode, op};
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
    pub(super) coverage: Coverage,
    /// Of the last run: see [`simulated_linux::Run::digest`].
    pub(super) digest: u64,
}

impl Summary {
    pub(super) fn add(&mut self, other: Summary) {
        self.seconds += other.seconds;
        self.operations += other.operations;
        self.coverage.add(other.coverage);
    }
}

/// Returns the workload's history, or the violations.
pub(super) fn run(plan: &Plan) -> Outcome<(History, Summary)> {
    let mut ensemble = Ensemble::start(plan)?;
    ensemble.wait_until_all_serve()?;
    if plan.applications.contains(&Application::Tenants) {
        use_keyed_passwords(&ensemble)?;
    }
    let workload = start_workload(plan, &ensemble)?;
    create_nodes(plan, &ensemble)?;
    let clients = Clients::start(plan, &ensemble);
    let mut nemesis = Nemesis::new(plan);
    nemesis.run(&mut ensemble, &workload)?;

    timeline::record("the clients end");
    clients.kill();
    let open_sessions = workload.stop_operations()?;
    // The longest timeout, and more than a session may outlast it.
    sleep(promises::expiry(plan.tick * 20) + plan.tick * 4);
    let addresses = ensemble.client_addresses();
    let tree = ensemble.wait_for(|| final_tree::read_common_tree(&addresses, &open_sessions));
    let history = workload.end()?;

    let (records, mut expiries) = (clients.records.lock(), timeline::expiries());
    // A leader that was cut off proposes in vain to close sessions that continue elsewhere.
    let closes =
        history.operations().filter(|operation| operation.request == Request::CloseSession);
    for session in closes.map(|close| close.session).chain(open_sessions) {
        expiries.remove(&session);
    }
    let mut violations = checks::check(&history);
    violations.extend(applications::violations());
    match tree {
        Ok(tree) => {
            violations.extend(final_tree::check(&history, &tree));
            violations.extend(applications::check_final_tree(&tree));
        }
        Err(error) => violations.push(error),
    }
    violations.extend(expiry::check(&history, &expiries, plan.workload.session_timeout(), None));
    violations.extend(check_locks(plan, &ensemble, &nemesis, &records, &expiries));
    violations.extend(check_bursts(&nemesis, &records.writes));
    violations.extend(check_service(plan, &nemesis, &records.writes));
    violations.extend(check_replies(&history, &nemesis, &records.writes));
    let fragile = plan.fragile.map(|member| ensemble.members[member].host);
    violations.extend(check_errors(&timeline::errors(), fragile, &nemesis.wrong_trees));
    violations.extend(compare_disks(plan, &ensemble, fragile).err());
    if !violations.is_empty() {
        return Err(violations.join("\n"));
    }

    let epochs = records.writes.iter().filter_map(|write| Some(write.zxid? >> 32));
    coverage::add(Feature::Election, epochs.collect::<BTreeSet<_>>().len());
    coverage::add(Feature::ReplyAcrossEpochs, history.count_replies_across_epochs());
    coverage::add(Feature::HeldRequest, count_held(&history, &ensemble));
    coverage::add(Feature::KeeperWrite, history.count_extended_writes());
    coverage::add(Feature::SessionExpired, expiries.len());
    let summary = Summary {
        operations: (history.operations().count() + records.writes.len()) as u64,
        coverage: coverage::of_this_run(),
        ..Summary::default()
    };
    Ok((history, summary))
}

/// Shares the ensemble for a moment. Later sessions then get keyed passwords, and don't delay the sharing.
fn use_keyed_passwords(ensemble: &Ensemble) -> Outcome {
    let mut superuser = ensemble.connect_as_superuser(0).context("connect to share")?;
    superuser.share_ensemble()?;
    let mut delete = Encoder::default();
    delete.string("/zookeeper/config/tenants").int(-1);
    superuser
        .ask(op::DELETE, &delete.0)
        .and_then(|_| superuser.close())
        .context("end the sharing")?;
    // Until every member has applied that.
    sleep(Duration::from_secs(1));
    Ok(())
}

/// Creates the nodes of all clients but the workload's. Those must exist already, because a shared
/// ensemble closes `/`.
fn create_nodes(plan: &Plan, ensemble: &Ensemble) -> Outcome {
    let mut superuser = ensemble.connect_as_superuser(0).context("connect to create the nodes")?;
    for path in [clients::WRITTEN, clients::LOCKS, wrong_tree::CANARY] {
        let error = superuser.create(path, b"", create_mode::PERSISTENT).context(path)?;
        if error != code::OK {
            return Err(format!("the creation of {path} failed with the error {error}"));
        }
    }
    applications::create_nodes(&plan.applications, superuser)
}

fn count_held(history: &History, ensemble: &Ensemble) -> usize {
    let ends = timeline::hold_ends();
    let answered = history.operations().filter(|operation| operation.completion.is_some());
    let held = answered.filter(|operation| {
        // The history's start is rounded down by up to this time.
        let [from, to] = [operation.invoked_at, operation.completed_at()]
            .map(|at| true_time(history, at) + Duration::from_millis(1));
        let host = ensemble.members[operation.member].host;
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
