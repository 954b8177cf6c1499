//! The ensemble's active configuration, and a newer one that is proposed but not committed.
//! Sources: `QuorumPeer.java` quorumVerifier and lastSeenQuorumVerifier, `Leader.java`
//! getDesignatedLeader.

use super::batch::Batch;
use super::{Core, Output};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use zk_protocol::ids::{ServerId, Zxid};
use zk_protocol::server_list::{Membership, Role};

/// The ensemble's members, as set by one reconfiguration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// The zxid of the reconfiguration. An initial configuration has 0 until a leader gives it the
    /// first zxid of its epoch. The highest version is the newest.
    pub version: Zxid,
    /// Voters and observers.
    pub membership: Membership,
    /// The text form, as sent in notifications and NEWLEADER. Source: `QuorumMaj.java` toString.
    pub text: String,
    /// Each member's quorum address, opaque. A leader whose address changes hands over.
    pub leader_addresses: BTreeMap<ServerId, String>,
    /// Whether an address in it, such as `0.0.0.0`, is wrong for other members.
    pub has_local_address: bool,
}

impl Config {
    /// A configuration that never changes, without version and addresses.
    #[must_use]
    pub fn fixed(membership: Membership) -> Self {
        Config {
            version: Zxid::ZERO,
            membership,
            text: String::new(),
            leader_addresses: BTreeMap::new(),
            has_local_address: false,
        }
    }

    fn with_version(&self, version: Zxid) -> Self {
        // The version is the text's last line.
        let members = self.text.rsplit_once("version=").map_or("", |(members, _)| members);
        Config { version, text: format!("{members}version={:x}", version.0), ..self.clone() }
    }

    /// Whether this is a reconfiguration that a history which ends at `end` does not have yet. The
    /// initial configuration has no transaction.
    #[must_use]
    pub fn is_after(&self, end: Zxid) -> bool {
        self.version.counter() > 0 && self.version > end
    }

    /// Whether `id` votes in `next` and keeps its address. A member that `next` adds has no old
    /// address.
    fn keeps_leader(&self, id: ServerId, next: &Config) -> bool {
        let is_new = !self.membership.is_member(id);
        next.membership.is_voter(id)
            && (is_new || self.leader_addresses.get(&id) == next.leader_addresses.get(&id))
    }
}

/// Parses configurations; transactions and texts are opaque to this module.
#[derive(Clone, Copy, Debug)]
pub struct Codec {
    /// Parses a text; `None` if it is invalid.
    pub parse_text: fn(&str) -> Option<Config>,
    /// The configuration that a transaction proposes, if any. Called for every proposal, so it must
    /// be fast.
    pub parse_proposal: fn(&[u8]) -> Option<Config>,
}

impl Codec {
    /// For an ensemble that never changes.
    pub const NONE: Codec = Codec { parse_text: |_| None, parse_proposal: |_| None };
}

/// The configurations that a member knows. Most decisions need a quorum of the active and a quorum
/// of the proposed one: see [`Configs::is_quorum_of`].
pub(super) struct Configs {
    active: Arc<Config>,
    /// Newer than `active`, and not known to be committed; oldest first. Only the last one counts.
    /// There are several only while a snapshot replaces the history, or while there is no history.
    proposed: Vec<Arc<Config>>,
    /// Newer than both, and known only from a voter's notification. That voter may need our vote to
    /// elect a member that votes only in this configuration. The configuration has no other effect.
    reported: Option<Arc<Config>>,
}

impl Configs {
    pub(super) fn new(active: Config, proposed: Vec<Arc<Config>>) -> Self {
        Configs { active: Arc::new(active), proposed, reported: None }
    }

    pub(super) fn active(&self) -> &Arc<Config> {
        &self.active
    }

    pub(super) fn proposed(&self) -> Option<&Arc<Config>> {
        self.proposed.last()
    }

    /// The proposed configuration, otherwise the active one. An elected leader activates it before
    /// it serves.
    pub(super) fn newest(&self) -> &Arc<Config> {
        self.proposed().unwrap_or(&self.active)
    }

    /// Whether a learner's active `version` is that of a later reconfiguration. The version of an
    /// initial configuration says nothing: while `reconfigEnabled` differs between members, only some
    /// of them store it. Java refuses such a learner, too. Source: `LearnerHandler.java` run.
    pub(super) fn lacks_reconfiguration(&self, version: Zxid) -> bool {
        version.counter() > 0 && version > self.active.version
    }

    /// Whether the servers selected by `counts` are a quorum of the active and of the proposed
    /// configuration. Java requires both for votes, NEWLEADER and proposals. We do for epochs too:
    /// otherwise two leaders could establish the same epoch with disjoint quorums.
    pub(super) fn is_quorum_of(&self, counts: impl Fn(ServerId) -> bool) -> bool {
        let of = |config: &Arc<Config>| config.membership.is_quorum_of(&counts);
        of(&self.active) && self.proposed().is_none_or(of)
    }

    /// Voters of either configuration. Source: `QuorumPeer.java` getCurrentAndNextConfigVoters.
    pub(super) fn voters(&self) -> BTreeSet<ServerId> {
        let mut voters = self.active.membership.voters().clone();
        if let Some(proposed) = self.proposed() {
            voters.extend(proposed.membership.voters());
        }
        voters
    }

    pub(super) fn is_voter(&self, id: ServerId) -> bool {
        self.active.membership.is_voter(id)
            || self.proposed().is_some_and(|proposed| proposed.membership.is_voter(id))
    }

    pub(super) fn is_member(&self, id: ServerId) -> bool {
        self.active.membership.is_member(id)
            || self.proposed().is_some_and(|proposed| proposed.membership.is_member(id))
    }

    /// Whether `id` may be elected. The active configuration decides if `id` is a voter in it,
    /// otherwise the proposed one.
    pub(super) fn may_lead(&self, id: ServerId) -> bool {
        if self.active.membership.is_voter(id) {
            return self.active.membership.may_lead(id);
        }
        self.proposed().is_some_and(|proposed| proposed.membership.may_lead(id))
    }

    /// Whether only the reported configuration lets `id` lead.
    pub(super) fn may_lead_as_reported(&self, id: ServerId) -> bool {
        let reported = self.reported.as_ref();
        !self.is_voter(id) && reported.is_some_and(|reported| reported.membership.may_lead(id))
    }

    /// Voters of all known configurations, since an election may need any of them.
    pub(super) fn election_peers(&self) -> BTreeSet<ServerId> {
        let mut electors = self.voters();
        if let Some(reported) = &self.reported {
            electors.extend(reported.membership.voters());
        }
        electors
    }

    /// The role in which `id` learns. A server that a configuration may still add is a participant
    /// without a vote. Source: `QuorumPeer.java` updateLearnerType.
    pub(super) fn role(&self, id: ServerId) -> Role {
        let observes = id.is_unlisted() || self.active.membership.is_observer(id);
        if observes { Role::Observer } else { Role::Participant }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Activated {
    pub(crate) role_changed: bool,
}

impl Core {
    /// The configuration that a proposal contains, if reconfiguration is enabled.
    pub(super) fn config_of_proposal(&self, payload: &[u8]) -> Option<Config> {
        if self.settings.reconfig_enabled {
            (self.settings.codec.parse_proposal)(payload)
        } else {
            None
        }
    }

    /// The configurations that a batch proposes, oldest first.
    pub(super) fn configs_of_batch(&self, batch: &Batch) -> Vec<Config> {
        let payloads = batch.payloads();
        let configs = payloads.filter_map(|(_, payload)| self.config_of_proposal(payload));
        configs.collect()
    }

    /// Parses the configuration of a leader or peer. `None` unless reconfiguration is enabled and
    /// it is newer than the active one.
    pub(super) fn newer_config_of(&self, text: &str) -> Option<Config> {
        let is_other = self.settings.reconfig_enabled && text != self.configs.active.text;
        let config = is_other.then(|| (self.settings.codec.parse_text)(text))?;
        config.filter(|config| config.version > self.configs.active.version)
    }

    /// Replaces the proposed configurations, and stores them if they change. Leaves out those that
    /// are not newer than the active one.
    pub(super) fn set_proposed_configs(
        &mut self,
        mut configs: Vec<Arc<Config>>,
        out: &mut Vec<Output>,
    ) {
        configs.retain(|config| config.version > self.configs.active.version);
        configs.sort_by_key(|config| config.version);
        configs.dedup_by_key(|config| config.version);
        if configs != self.configs.proposed {
            self.configs.proposed.clone_from(&configs);
            self.clear_reported_config_up_to(self.configs.newest().version, out);
            out.push(Output::ConfigsProposed(configs));
        }
    }

    /// Ignores a configuration that is not newer than the active one: a lagging member may activate
    /// a configuration before it receives the proposal.
    pub(super) fn set_proposed_config(&mut self, config: Config, out: &mut Vec<Output>) {
        if config.version > self.configs.active.version {
            self.set_proposed_configs(vec![Arc::new(config)], out);
        }
    }

    /// Keeps only the newest proposed configuration that the history has reached. The transactions
    /// of later ones were truncated, or lost in a crash before they were acknowledged.
    pub(super) fn match_proposed_config_to_history(&mut self, out: &mut Vec<Output>) {
        // A damaged history returns if an administrator accepts the loss of its end.
        if let Some(end) = self.history.last_logged() {
            let reached = self.configs.proposed.iter().rfind(|config| !config.is_after(end));
            self.set_proposed_configs(reached.cloned().into_iter().collect(), out);
        }
    }

    /// Replaces the history by a snapshot at `zxid`, in which `config` is the last configuration.
    pub(super) fn install_snapshot(
        &mut self,
        zxid: Zxid,
        config: &Arc<Config>,
        out: &mut Vec<Output>,
    ) {
        // A crash leaves the old or the new history, so the configurations of both are stored. One
        // that the snapshot has passed without containing it can never be committed.
        let is_lost = |old: &Config| config.version < old.version && old.version <= zxid;
        let old = self.configs.proposed.iter().filter(|old| !is_lost(old));
        self.set_proposed_configs(old.chain([config]).cloned().collect(), out);
        self.history.reset(zxid);
        out.push(Output::InstallSnapshot { zxid });
        self.set_proposed_configs(vec![Arc::clone(config)], out);
    }

    /// Stores a configuration that an active voter reports as proposed. It only decides who may be
    /// elected, and at which address: a leader still needs quorums of the configurations in its own
    /// log.
    pub(super) fn set_reported_config(
        &mut self,
        from: ServerId,
        text: &str,
        out: &mut Vec<Output>,
    ) {
        let configs = &self.configs;
        let known = configs.reported.iter().chain(configs.proposed());
        if text.is_empty()
            || !self.settings.reconfig_enabled
            || !configs.active.membership.is_voter(from)
            || known.into_iter().any(|known| known.text == text)
        {
            return;
        }
        let newest = configs.reported.as_ref().unwrap_or(configs.newest()).version;
        if let Some(config) = (self.settings.codec.parse_text)(text)
            && config.version > newest
        {
            let config = Arc::new(config);
            self.configs.reported = Some(Arc::clone(&config));
            out.push(Output::ConfigReported(Some(config)));
        }
    }

    /// The reported configuration is obsolete once this member has it, a newer one or a leader.
    pub(super) fn clear_reported_config(&mut self, out: &mut Vec<Output>) {
        if self.configs.reported.take().is_some() {
            out.push(Output::ConfigReported(None));
        }
    }

    fn clear_reported_config_up_to(&mut self, version: Zxid, out: &mut Vec<Output>) {
        let reported = self.configs.reported.as_ref();
        if reported.is_some_and(|reported| reported.version <= version) {
            self.clear_reported_config(out);
        }
    }

    /// Gives a configuration without a version the first zxid of the epoch, so that it is newer
    /// than those of joining members (ZOOKEEPER-1783). Apache's learners would store a local address
    /// in it as it is, so such a configuration waits for an epoch that begins without them.
    pub(super) fn set_initial_config_version(
        &mut self,
        version: Zxid,
        has_apache_learner: bool,
        out: &mut Vec<Output>,
    ) {
        let newest = self.configs.newest();
        if self.settings.reconfig_enabled
            && newest.version == Zxid::ZERO
            && !(has_apache_learner && newest.has_local_address)
        {
            let established = self.configs.active.with_version(version);
            self.set_proposed_config(established, out);
        }
    }

    /// Makes `config` the active configuration, and drops the proposed and reported ones that are
    /// not newer. Returns whether that changes this member's role.
    pub(super) fn activate(&mut self, config: Arc<Config>, out: &mut Vec<Output>) -> Activated {
        let me = self.settings.me;
        let role = self.configs.role(me);
        self.configs.proposed.retain(|proposed| proposed.version > config.version);
        self.clear_reported_config_up_to(config.version, out);
        self.configs.active = Arc::clone(&config);
        out.push(Output::ConfigActivated(config));
        Activated { role_changed: self.configs.role(me) != role }
    }

    /// The leader once `next` is active: this member if it keeps its vote and address, otherwise
    /// the learner in `acked` with the highest acknowledged zxid.
    pub(super) fn designated_leader(
        &self,
        next: &Config,
        acked: impl IntoIterator<Item = (ServerId, Zxid)>,
    ) -> ServerId {
        let me = self.settings.me;
        if self.configs.active.keeps_leader(me, next) {
            return me;
        }
        acked
            .into_iter()
            .filter(|(id, _)| *id != me && next.membership.may_lead(*id))
            .max_by_key(|(id, zxid)| (*zxid, *id))
            .map_or(me, |(id, _)| id)
    }
}
