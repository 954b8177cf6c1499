//! Lets pods take time to start and to stop, and members to elect a leader and to synchronise. All
//! times are in ticks, which are seconds.

use super::{OBSERVERS, STATEFUL_SET, State, pod_path, server_id};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

const PODS_MAX: u64 = 10;
const CONTAINER_CREATION_TICKS: u16 = 3;
const DISK_READ_TICKS: u16 = 4;
const ELECTION_TICKS: u16 = 3;

/// What is in progress. Members are named by server id.
#[derive(Clone, Default)]
pub(crate) struct Delays {
    /// The time until a server has started and read its disk.
    starting: BTreeMap<u8, u16>,
    /// The time until a deleted pod disappears.
    stopping: BTreeMap<u8, u16>,
    /// The members that have synchronised with the leader since their start.
    pub(super) synced: BTreeSet<u8>,
    /// For how long a majority has been electing a leader.
    election: u16,
    /// The time for which the StatefulSet controller does nothing.
    pub(crate) controller_stall: u8,
}

impl Delays {
    pub(super) fn start_pod(&mut self, ordinal: u64) {
        self.restart_server(ordinal, CONTAINER_CREATION_TICKS + DISK_READ_TICKS);
    }

    fn restart_server(&mut self, ordinal: u64, ticks: u16) {
        self.synced.remove(&server_id(ordinal));
        self.starting.insert(server_id(ordinal), ticks);
    }

    pub(super) fn is_pending(&self, ordinal: u64) -> bool {
        self.starting.get(&server_id(ordinal)).is_some_and(|left| *left > DISK_READ_TICKS)
    }

    pub(super) fn is_starting(&self, id: u8) -> bool {
        self.starting.contains_key(&id)
    }
}

/// Counts the times down. Returns the members whose time has passed.
fn count_down(times: &mut BTreeMap<u8, u16>) -> Vec<u8> {
    times.values_mut().for_each(|left| *left -= 1);
    times.extract_if(.., |_, left| *left == 0).map(|(id, _)| id).collect()
}

impl State {
    pub(crate) fn delays(&mut self) -> &mut Delays {
        self.delays.get_or_insert_default()
    }

    /// Changes an object, if it exists, and gives it a new version.
    pub(crate) fn update(&mut self, path: &str, edit: impl FnOnce(&mut Value)) {
        let version = self.next_resource_version();
        if let Some(object) = self.objects.get_mut(path) {
            edit(object);
            object["metadata"]["resourceVersion"] = json!(version);
        }
    }

    /// Deletes a pod, which with delays remains for this time. Returns whether it existed.
    pub(crate) fn delete_pod(&mut self, ordinal: u64, ticks: u16) -> bool {
        let (path, id) = (pod_path(ordinal), server_id(ordinal));
        let exists = self.objects.contains_key(&path);
        match &mut self.delays {
            None => drop(self.objects.remove(&path)),
            Some(delays) if exists && !delays.stopping.contains_key(&id) => {
                delays.stopping.insert(id, ticks + 1);
                let now = json!(self.now.to_string());
                self.update(&path, |pod| pod["metadata"]["deletionTimestamp"] = now);
            }
            Some(_) => {}
        }
        exists
    }

    /// Crashes a server that has started. The kubelet restarts it at once.
    pub(crate) fn crash_server(&mut self, ordinal: u64) {
        if self.started().contains(&server_id(ordinal)) {
            self.delays().restart_server(ordinal, DISK_READ_TICKS);
            self.update(&pod_path(ordinal), |_| {});
            self.faults += 1;
        }
    }

    /// Stops a server, and keeps its pod pending until it is deleted.
    pub(crate) fn keep_pending(&mut self, ordinal: u64) {
        self.delays().restart_server(ordinal, u16::MAX);
        self.report_pods();
    }

    /// The members that run and have read their disks.
    fn started(&mut self) -> BTreeSet<u8> {
        let mut running = self.running();
        running.retain(|id| !self.delays().is_starting(*id));
        // The kubelet may not have reported the crash yet.
        running.retain(|id| {
            let ordinal = u64::from(*id) - 1;
            !self.server_crashes(ordinal, &self.objects[&pod_path(ordinal)])
        });
        running
    }

    /// Runs the StatefulSet controller, the kubelets and the members for a tick.
    pub(super) fn advance_delays(&mut self) {
        let before = self.summary();
        match self.delays().controller_stall.checked_sub(1) {
            Some(left) => self.delays().controller_stall = left,
            None => self.run_stateful_set_controller(),
        }
        count_down(&mut self.delays().starting);
        for id in count_down(&mut self.delays().stopping) {
            self.objects.remove(&pod_path(u64::from(id) - 1));
        }
        self.elect_or_synchronise();
        self.report_pods();
        if self.summary() != before {
            self.update(STATEFUL_SET, |_| {});
        }
    }

    /// What the StatefulSet's status is derived from: it changes with each pod's existence and readiness.
    fn summary(&self) -> Vec<Option<Value>> {
        let status = |path: &str| Some(&self.objects.get(path)?["status"]);
        let pods = (0..PODS_MAX)
            .map(|ordinal| status(&pod_path(ordinal)).map(|pod_status| &pod_status["conditions"]));
        pods.chain([status(STATEFUL_SET)]).map(Option::<&Value>::cloned).collect()
    }

    fn elect_or_synchronise(&mut self) {
        let started = self.started();
        if self.serving().1.is_some() {
            // One member synchronises in each tick.
            let next = started.into_iter().find(|id| self.delays().synced.insert(*id));
            self.ensemble.empty_disks.retain(|id| Some(*id) != next);
            return;
        }
        self.form_ensemble(&started);
        self.delays().synced.clear();
        let voters = self.ensemble.voters();
        let can_vote = |id: &u8| started.contains(id) && !self.ensemble.empty_disks.contains(id);
        let electing: Vec<u8> = voters.iter().copied().filter(can_vote).collect();
        let election = &mut self.delays().election;
        *election = if electing.len() > voters.len() / 2 { *election + 1 } else { 0 };
        if *election > ELECTION_TICKS {
            *election = 0;
            let chosen = usize::try_from(self.last_version).expect("few versions") % electing.len();
            self.ensemble.leader = Some(electing[chosen]);
            self.delays().synced.extend(electing);
        }
    }

    /// The kubelets' reports. Between two ticks, they are outdated after a fault.
    fn report_pods(&mut self) {
        let (serving, _) = self.serving();
        for ordinal in (0..PODS_MAX).chain(OBSERVERS..OBSERVERS + PODS_MAX) {
            let path = pod_path(ordinal);
            let Some(pod) = self.objects.get(&path) else { continue };
            let status = self.pod_status(ordinal, pod, serving.contains(&server_id(ordinal)));
            if pod["status"] != status {
                self.update(&path, |pod| pod["status"] = status);
            }
        }
    }
}
