//! Reconfigurations, and what members know of the configuration.

use super::disk::Txn;
use super::ensemble::{CODEC, Ensemble};
use super::member::Member;
use super::simulation::{Simulation, member_of, server_id, trace};
use std::collections::BTreeMap;
use std::sync::Arc;
use zk_protocol::ids::{ServerId, Zxid};
use zk_protocol::server_list::{Membership, Role};
use zk_zab::{Batch, Codec, Config, LearnerConn, Zab};

impl Simulation {
    fn initial_config(&self) -> Config {
        let voters = 0..self.params.voters;
        let observers = voters.end..voters.end + self.params.observers;
        if self.params.spares.is_some() {
            let ensemble = Ensemble {
                voters: voters.collect(),
                observers: observers.collect(),
                ..Ensemble::default()
            };
            return ensemble.config(Zxid::ZERO);
        }
        let weight = |(id, weight): &(usize, i64)| (server_id(*id), *weight);
        let groups = self.params.groups.iter();
        let groups = groups.map(|group| group.iter().map(weight).collect::<BTreeMap<_, _>>());
        let membership = Membership::new(voters.map(server_id), observers.map(server_id));
        Config::fixed(membership.with_groups(groups.collect()))
    }

    pub(crate) fn codec(&self) -> Codec {
        match self.params.spares {
            Some(_) => CODEC,
            None => Codec::NONE,
        }
    }

    /// The newest configuration that is active on any disk, except for the disk of `excluded`.
    fn newest_config(&self, excluded: Option<usize>) -> Config {
        let members = self.members.iter().enumerate();
        let members = members.filter(|(id, _)| Some(*id) != excluded);
        let configs = members.filter_map(|(_, member)| member.disk.active_config.as_ref());
        let newest = configs.max_by_key(|config| config.version);
        newest.map_or_else(|| self.initial_config(), |newest| Config::clone(newest))
    }

    /// A member's active configuration. On an empty disk, an administrator has written the newest.
    pub(crate) fn config_on_disk(&self, id: usize) -> Config {
        match &self.members[id].disk.active_config {
            Some(config) => Config::clone(config),
            None if self.params.spares.is_some() => {
                Ensemble::of(&self.newest_config(None)).config(Zxid::ZERO)
            }
            None => self.initial_config(),
        }
    }

    /// The configuration in the snapshot at `zxid` that member `id` sends.
    pub(crate) fn config_in_snapshot(
        &self,
        id: usize,
        conn: LearnerConn,
        zxid: Zxid,
    ) -> Option<Config> {
        let Member { disk, serving, .. } = &self.members[id];
        let active = self.config_on_disk(id);
        let proposed = if *serving { None } else { disk.proposed_configs.last() };
        // Until it serves, an Apache leader's tree may have an older configuration, or that of the
        // ensemble from which its data was copied.
        let is_unreliable = self.is_like_apache(conn) && !serving;
        match self.now % 8 {
            // A client has overwritten the node.
            0 => None,
            1 | 2 if is_unreliable => Some(active),
            3 | 4 if is_unreliable => Some(Ensemble::new(&[id], &[]).config(zxid)),
            _ => Some(proposed.map_or(active, |proposed| Config::clone(proposed))),
        }
    }

    /// Members with an initialised disk.
    fn initialized(&self) -> impl Iterator<Item = usize> {
        (0..self.members.len()).filter(|id| self.members[*id].disk.is_initialized())
    }

    /// Whether the other initialised disks are a quorum of the active and of every proposed
    /// configuration, so that this disk can be lost.
    pub(crate) fn has_quorum_without(&self, id: usize) -> bool {
        // Only this disk may have the newest active configuration.
        let (remaining, newest) = (self.newest_config(Some(id)), self.newest_config(None));
        let disks = self.members.iter().map(|member| &member.disk);
        let proposed = disks.flat_map(|disk| &disk.proposed_configs).map(Arc::as_ref);
        let proposed = proposed.filter(|config| config.version > remaining.version);
        let mut configs = [&remaining, &newest].into_iter().chain(proposed);
        configs.all(|Config { membership, .. }| {
            let others = self.initialized().filter(|other| *other != id);
            !membership.is_voter(server_id(id)) || membership.is_quorum(others.map(server_id))
        })
    }

    /// Whether the disks with a history are no quorum of the active or of a proposed configuration.
    /// [`Simulation::has_quorum_without`] can't always prevent that: a later crash may undo the
    /// unsynced changes that it has counted.
    pub(crate) fn has_lost_quorum_of_disks(&self) -> bool {
        let active = Arc::new(self.newest_config(None));
        let proposed = |id: usize| self.members[id].zab.as_ref()?.proposed_config();
        let proposed = self.initialized().filter_map(proposed);
        let proposed = proposed.filter(|config| config.version > active.version);
        let mut configs = proposed.chain([&active]);
        configs.any(|config| !config.membership.is_quorum(self.initialized().map(server_id)))
    }

    /// Whether the ensemble can't elect a leader although all members run:
    /// - The members that know the newest proposed configuration are no quorum of the active one.
    /// - Members without a vote in the active configuration have longer logs than these voters. The
    ///   voters that do not know the proposed configuration can't elect them.
    /// - The members without such a longer log are no quorum of the proposed configuration.
    pub(crate) fn is_deadlocked(&self) -> bool {
        let proposed = |id: usize| self.members[id].zab.as_ref()?.proposed_config();
        let newest =
            (0..self.members.len()).filter_map(proposed).max_by_key(|config| config.version);
        let Some(newest) = newest else {
            return false;
        };
        let active = self.newest_config(None).membership;
        let history = |id: usize| {
            let disk = &self.members[id].disk;
            (disk.current_epoch.max(disk.end().epoch()), disk.end())
        };
        let knows_newest =
            |id: &usize| proposed(*id).is_some_and(|config| config.version == newest.version);
        let is_voter = |id: &usize| active.is_voter(server_id(*id));
        let informed = || self.initialized().filter(knows_newest);
        let Some(longest) = informed().filter(is_voter).map(history).max() else {
            return false;
        };
        let mut others = self.initialized().filter(|id| !is_voter(id));
        let not_ahead = self.initialized().filter(|id| history(*id) <= longest);
        !active.is_quorum(informed().map(server_id))
            && others.any(|id| history(id) > longest)
            && !newest.membership.is_quorum(not_ahead.map(server_id))
    }

    /// Requests a random reconfiguration. False if the leader refuses it.
    pub(crate) fn reconfigure(&mut self) -> bool {
        let Some(leader) = self.current_leader() else {
            return false;
        };
        let Some(zab) = &self.members[leader].zab else {
            return false;
        };
        if self.params.spares.is_none() {
            return false;
        }
        let mut ensemble = Ensemble::of(zab.config());
        for _ in 0..self.random.pick(&[1, 1, 1, 1, 2, 3, 6]) {
            self.change_one_member(leader, &mut ensemble);
        }
        let count = 1 + self.random.below(3);
        self.propose_ensemble(leader, &ensemble, count)
    }

    /// Changes the role or the address of any member, including the leader.
    fn change_one_member(&mut self, leader: usize, ensemble: &mut Ensemble) {
        let id =
            if self.random.chance(20) { leader } else { self.random.below(self.members.len()) };
        match self.random.below(7) {
            0..3 => ensemble.set_voter(id),
            3 => ensemble.set_observer(id),
            4 | 5 => ensemble.remove(id),
            _ => *ensemble.address_changes.entry(id).or_default() += 1,
        }
    }

    /// Proposes a configuration if the leader may, anywhere in a batch of `count` transactions. Source:
    /// `PrepRequestProcessor.java`, reconfig.
    pub(crate) fn propose_ensemble(
        &mut self,
        leader: usize,
        ensemble: &Ensemble,
        count: usize,
    ) -> bool {
        let Some(zab) = &self.members[leader].zab else {
            return false;
        };
        let zxids = self.next_zxids(leader, count);
        let position = self.random.below(zxids.len().max(1));
        let Some(&zxid) = zxids.get(position) else {
            return false;
        };
        if zab.proposed_config().is_some() {
            return false;
        }
        let is_config = |(_, payload): (_, &[u8])| (CODEC.parse_proposal)(payload).is_some();
        let pending = zab.history().pending().iter();
        assert!(
            !pending.flat_map(Batch::payloads).any(is_config),
            "leader {leader} accepts a second reconfiguration while one is in flight"
        );
        let learners = zab.learners();
        let synced = learners
            .filter(|learner| learner.synced && learner.role == Role::Participant)
            .map(|learner| learner.id)
            .chain([server_id(leader)]);
        // The leader may not have noticed yet that a member has crashed. The administrator ensures
        // that members with a history are a quorum of the next ensemble.
        let has_history = |id: &ServerId| {
            let member = &self.members[member_of(*id)];
            member.is_up() && member.disk.is_initialized() && !member.history_unusable
        };
        let config = ensemble.config(zxid);
        if !config.membership.is_quorum(synced.filter(has_history)) {
            return false;
        }
        trace!(self, "{leader} reconfigures to {:?}", config.text);
        let entries = zxids.iter().map(|zxid| self.new_txn(leader, *zxid).entry());
        let mut entries = entries.collect::<Vec<_>>();
        let entry = &mut entries[position];
        entry.payload = [&entry.payload[..], config.text.as_bytes()].concat().into();
        self.counters.proposed_configs += 1;
        self.checker.reconfigurations.insert(zxid);
        self.propose_entries(leader, &entries)
    }

    /// A transaction with a new value.
    pub(crate) fn new_txn(&mut self, leader: usize, zxid: Zxid) -> Txn {
        assert!(
            zxid.counter() <= self.params.counter_max,
            "member {leader} proposes {zxid} after the last counter of the epoch"
        );
        self.counters.proposals += 1;
        let value = self.counters.proposals;
        let txn = Txn { zxid, value };
        self.checker.propose(leader, txn);
        txn
    }

    /// A member activates a configuration.
    pub(crate) fn activate_config(&mut self, id: usize, config: Arc<Config>) {
        let members = config.text.split("\nversion=").next().unwrap_or_default();
        let is_new = self.checker.activate_config(config.version, members);
        // The initial configuration gets a version in the first epoch, with counter 0.
        let is_change = is_new && config.version.counter() > 0;
        self.counters.activated_configs += u64::from(is_change);
        let last = self.config_on_disk(id);
        assert!(
            config.version >= last.version,
            "member {id} returns from configuration {} to {}",
            last.version,
            config.version
        );
        let member = &self.members[id];
        if member.accepts_learners && !member.serving {
            // A new leader completes its predecessor's reconfiguration.
            let epoch = member.disk.current_epoch;
            self.check_epoch_quorum(id, epoch, &last);
            self.check_epoch_quorum(id, epoch, &config);
        }
        self.members[id].disk.write_active_config(config);
    }

    /// A member that starts an election knows the last reconfiguration in its history, and has no
    /// proposed configuration from another history. Otherwise it could lead with the wrong quorums.
    pub(crate) fn check_config_matches_history(&self, id: usize) {
        let member = &self.members[id];
        let Some(zab) = &member.zab else { return };
        let reconfigurations = &self.checker.reconfigurations;
        // A member without a history does not vote.
        if reconfigurations.is_empty() || zab.history().last_logged().is_none() {
            return;
        }
        let history = member.disk.tree();
        let known = zab.proposed_config().unwrap_or(zab.config()).version;
        if let Some(last) = self.checker.last_reconfiguration_in(&history) {
            assert!(
                known >= last,
                "member {id} has reconfiguration {last}, but knows only {known}"
            );
        }
        // The initial configuration has a version without a transaction.
        if zab.proposed_config().is_some() && known.counter() > 0 {
            assert!(
                reconfigurations.contains(&known) && history.iter().any(|txn| txn.zxid == known),
                "member {id} has the proposed configuration {known} without its transaction"
            );
        }
    }

    /// Whether a member belongs to the ensemble according to the leader.
    pub(crate) fn is_in_ensemble_of(&self, leader: usize, id: usize) -> bool {
        let zab = self.members[leader].zab.as_ref();
        let includes = |zab: &Zab| zab.config().membership.is_member(server_id(id));
        zab.is_some_and(|zab| self.params.spares.is_none() || includes(zab))
    }

    /// An administrator writes the newest configuration to members that know none of its other
    /// voters.
    pub(crate) fn update_outdated_configs(&mut self) {
        if self.params.spares.is_none() {
            return;
        }
        let newest = self.newest_config(None);
        for id in 0..self.members.len() {
            let known = self.config_on_disk(id);
            let mut voters = known.membership.voters().iter();
            let knows_voter =
                voters.any(|voter| newest.membership.is_voter(*voter) && *voter != server_id(id));
            let is_outdated = known.version < newest.version;
            if !knows_voter && is_outdated && newest.membership.is_member(server_id(id)) {
                self.crash_process(id);
                let disk = &mut self.members[id].disk;
                disk.active_config = Some(Arc::new(newest.clone()));
                disk.proposed_configs.clear();
                self.start(id);
            }
        }
    }
}
