//! A learner accepts the leader's epoch, synchronises its history, then follows. Source:
//! `Learner.java` registerWithLeader and syncWithLeader, `Follower.java`, `Observer.java`.

use super::batch::{Batch, Entry};
use super::config::Config;
use super::message::{LeaderMessage, LearnerMessage};
use super::observer_master::ObserverMaster;
use super::{Core, DisconnectReason, LearnerConn, Next, NowMs, Output};
use std::collections::VecDeque;
use std::sync::Arc;
use zk_protocol::dialect::{Capability, Dialect};
use zk_protocol::ids::{Epoch, ServerId, Zxid};
use zk_protocol::server_list::Role;

const ROLE_CHANGED: &str = "the reconfiguration changes this member's role";
/// The most memory for the messages after a held snapshot.
pub(super) const HELD_BYTES_MAX: usize = 64 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Connecting,
    /// FOLLOWERINFO or OBSERVERINFO was sent.
    AwaitingEpoch,
    /// ACKEPOCH was sent.
    AwaitingSync,
    /// DIFF, TRUNC or SNAP has arrived; transactions follow.
    Syncing,
    /// NEWLEADER has arrived, but the log up to `end` is not durable yet. Later proposals have
    /// their own acknowledgements: under steady writes, waiting for them too would never end.
    Persisting {
        end: Zxid,
    },
    /// NEWLEADER has been acknowledged.
    AwaitingUpToDate,
    Serving,
}

/// A snapshot whose configuration only NEWLEADER can tell. If the leader is lost before, the member
/// keeps its old history, as Apache's server does.
struct HeldSnapshot {
    zxid: Zxid,
    /// The version of the configuration in its tree.
    config_version: Option<Zxid>,
    /// The leader's messages since.
    messages: Vec<LeaderMessage>,
    /// Their memory.
    bytes: usize,
}

pub(super) struct Learner {
    leader: ServerId,
    /// Where the leader's history ended when it was elected.
    elected_at: Zxid,
    role: Role,
    stage: Stage,
    epoch: Epoch,
    /// The dialect of the link. `None` until LEADERINFO arrives.
    dialect: Option<Dialect>,
    /// Proposals to acknowledge, oldest first. Committed ones are acknowledged too: the leader
    /// disconnects a member that owes acknowledgements for too long.
    unacked: VecDeque<Zxid>,
    /// The position of the leader's snapshot. A Java leader queues proposals before it takes the
    /// snapshot, so the first ones may be in it.
    snapshot_end: Option<Zxid>,
    held_snapshot: Option<HeldSnapshot>,
    /// Neither DIFF nor TRUNC can continue this member's history.
    pub(super) wants_snapshot: bool,
    /// The configuration that NEWLEADER contained. UPTODATE activates it.
    new_leader_config: Option<Arc<Config>>,
    observer_master: ObserverMaster,
    last_activity: NowMs,
}

impl Learner {
    pub(super) fn new(core: &Core, leader: ServerId, elected_at: Zxid, now: NowMs) -> Self {
        Learner {
            leader,
            elected_at,
            role: core.configs.role(core.settings.me),
            stage: Stage::Connecting,
            epoch: core.accepted_epoch,
            dialect: None,
            unacked: VecDeque::new(),
            snapshot_end: None,
            held_snapshot: None,
            wants_snapshot: false,
            new_leader_config: None,
            observer_master: ObserverMaster::new(leader),
            last_activity: now,
        }
    }

    pub(super) fn leader(&self) -> ServerId {
        self.leader
    }

    pub(super) fn dialect(&self) -> Option<Dialect> {
        self.dialect
    }

    fn is_leader_apache(&self) -> bool {
        self.dialect.is_none_or(Dialect::is_apache)
    }

    pub(super) fn is_connecting(&self) -> bool {
        self.stage == Stage::Connecting
    }

    /// Whether half of `leaderTimeoutMs` has passed without a connection.
    pub(super) fn is_long_connecting(&self, core: &Core, now: NowMs) -> bool {
        self.is_connecting() && now >= self.last_activity.plus(core.settings.leader_timeout_ms / 2)
    }

    /// Whether this participant has waited long for LEADERINFO. An attempt to connect may end
    /// before initLimit, so half of that counts.
    pub(super) fn is_leader_stalled(&self, core: &Core, now: NowMs) -> bool {
        self.role == Role::Participant
            && matches!(self.stage, Stage::Connecting | Stage::AwaitingEpoch)
            && now > self.last_activity.plus(core.settings.init_limit_ms() / 2)
    }

    pub(super) fn is_serving(&self) -> bool {
        self.stage == Stage::Serving
    }

    pub(super) fn restart_timeout(&mut self, now: NowMs) {
        self.last_activity = now;
    }

    pub(super) fn observer_master(&self) -> &ObserverMaster {
        &self.observer_master
    }

    pub(super) fn observer_master_mut(&mut self) -> &mut ObserverMaster {
        &mut self.observer_master
    }

    /// Processes an observer's message. Only a follower that serves accepts observers.
    pub(super) fn receive_from_observer(
        &mut self,
        core: &Core,
        now: NowMs,
        conn: LearnerConn,
        message: LearnerMessage,
        out: &mut Vec<Output>,
    ) {
        if self.is_serving() && self.role == Role::Participant {
            self.observer_master.receive(core, now, conn, message, out);
        } else {
            out.push(Output::CloseLearner { conn, reason: DisconnectReason::NotLeading });
        }
    }

    /// How long the leader may be silent: initLimit until NEWLEADER is acknowledged, then
    /// syncLimit.
    fn timeout_ms(&self, core: &Core) -> u64 {
        match self.stage {
            Stage::Serving | Stage::AwaitingUpToDate => core.settings.sync_limit_ms(),
            _ => core.settings.init_limit_ms(),
        }
    }

    pub(super) fn next_deadline(&self, core: &Core) -> NowMs {
        let leader_timeout = self.last_activity.plus(self.timeout_ms(core) + 1);
        self.observer_master
            .next_deadline()
            .map_or(leader_timeout, |check| check.min(leader_timeout))
    }

    pub(super) fn tick(&mut self, core: &Core, now: NowMs, out: &mut Vec<Output>) -> Next {
        self.observer_master.tick(core, now, out);
        let limit_ms = self.timeout_ms(core);
        if now > self.last_activity.plus(limit_ms) {
            Next::Look(format!(
                "leader {} sent nothing for {limit_ms} ms ({:?})",
                self.leader, self.stage
            ))
        } else {
            Next::Stay
        }
    }

    /// Registers with the leader on a new connection: sends FOLLOWERINFO or OBSERVERINFO.
    pub(super) fn connected(&mut self, core: &Core, now: NowMs, out: &mut Vec<Output>) -> Next {
        if self.stage != Stage::Connecting {
            return Next::Stay;
        }
        self.last_activity = now;
        self.stage = Stage::AwaitingEpoch;
        // A new leader derives its epoch from those of all learners. An unlisted observer must have no
        // influence, whatever is on its disk.
        let (accepted_epoch, config_version) = if core.settings.me.is_unlisted() {
            (Epoch(0), 0)
        } else {
            (core.accepted_epoch, core.configs.active().version.0)
        };
        out.push(Output::ToLeader(LearnerMessage::Info {
            id: core.settings.me,
            role: self.role,
            accepted_epoch,
            config_version,
            dialect: core.settings.dialect,
        }));
        Next::Stay
    }

    /// Processes a message from the leader. One that does not fit the stage starts an election. The
    /// order of the arms matters: a guarded arm is an exception to the general one below it.
    pub(super) fn receive(
        &mut self,
        core: &mut Core,
        now: NowMs,
        message: LeaderMessage,
        out: &mut Vec<Output>,
    ) -> Next {
        self.last_activity = now;
        if self.may_skip_history(core, &message) {
            self.request_snapshot(out);
            return Next::Stay;
        }
        match (self.stage, message) {
            (Stage::AwaitingEpoch, LeaderMessage::Info { epoch, dialect }) => {
                self.dialect = Some(core.settings.dialect.common(dialect));
                self.acknowledge_epoch(core, epoch, out)
            }
            (Stage::AwaitingSync, LeaderMessage::Diff { .. } | LeaderMessage::Trunc { .. })
                if self.wants_snapshot =>
            {
                self.request_snapshot(out);
                Next::Stay
            }
            (Stage::AwaitingSync, LeaderMessage::Diff { .. }) => {
                // The leader has found the end of our log in its own history, so all of our log is
                // committed.
                core.deliver_pending(out);
                self.stage = Stage::Syncing;
                Next::Stay
            }
            (Stage::AwaitingSync, LeaderMessage::Trunc { zxid })
                if zxid < core.history.log_from() =>
            {
                self.request_snapshot(out);
                Next::Stay
            }
            (Stage::AwaitingSync, LeaderMessage::Trunc { zxid }) => {
                let reload = core.history.truncate(zxid);
                out.push(Output::Truncate { to: zxid, reload });
                self.stage = Stage::Syncing;
                Next::Stay
            }
            (Stage::Syncing, message) if self.held_snapshot.is_some() => {
                self.hold_until_new_leader(core, message, out)
            }
            (
                Stage::Syncing
                | Stage::Persisting { .. }
                | Stage::AwaitingUpToDate
                | Stage::Serving,
                message,
            ) => self.follow(core, message, out),
            // Without the payload, which may be a megabyte of a client's data.
            (
                stage,
                LeaderMessage::Inform { zxid, payload }
                | LeaderMessage::InformAndActivate { zxid, payload, .. },
            ) => Next::Look(format!(
                "leader {} sent transaction {zxid} of {} bytes while {stage:?}",
                self.leader,
                payload.len()
            )),
            (stage, message) => {
                Next::Look(format!("leader {} sent {message:?} while {stage:?}", self.leader))
            }
        }
    }

    /// Whether the message may skip transactions that the leader had at its election. Apache's 3.9.3
    /// synchronises learners without those that it received in a DIFF itself (ZOOKEEPER-4925), and
    /// zxids don't show a gap at the end of an epoch. Its snapshot is complete.
    fn may_skip_history(&self, core: &Core, message: &LeaderMessage) -> bool {
        if !self.is_leader_apache() || self.snapshot_end.is_some() {
            return false;
        }
        let end = core.history.end();
        match (self.stage, message) {
            (Stage::AwaitingSync, LeaderMessage::Trunc { zxid }) => *zxid < self.elected_at,
            _ if end >= self.elected_at => false,
            (Stage::Syncing, LeaderMessage::Proposals(batch)) => batch.first() != end.next(),
            (Stage::Syncing, LeaderMessage::Inform { zxid, .. }) => *zxid != end.next(),
            (Stage::Syncing, LeaderMessage::NewLeader { .. }) => true,
            _ => false,
        }
    }

    /// Installs the leader's snapshot once the last configuration in it is known. Otherwise a
    /// member that loses its leader could lead that history with the wrong quorums.
    pub(super) fn receive_snapshot(
        &mut self,
        core: &mut Core,
        now: NowMs,
        zxid: Zxid,
        config: Option<Config>,
        out: &mut Vec<Output>,
    ) -> Next {
        if self.stage != Stage::AwaitingSync {
            let (leader, stage) = (self.leader, self.stage);
            return Next::Look(format!("leader {leader} sent a snapshot while {stage:?}"));
        }
        self.last_activity = now;
        self.snapshot_end = Some(zxid);
        self.stage = Stage::Syncing;
        let active = Arc::clone(core.configs.active());
        // A Java leader's tree may be a copy of another ensemble's. The leader writes its own
        // configuration there only when it starts to serve, and only with reconfigEnabled. The
        // election has then usually given us that configuration.
        let is_reliable = |config: &Config| {
            !self.is_leader_apache()
                || (zxid > self.epoch.start() && config.version <= active.version)
        };
        // An unlisted observer never leads, so it need not know the configuration of its history.
        let needs_config = core.settings.reconfig_enabled && !core.settings.me.is_unlisted();
        match config {
            _ if !needs_config => core.install_snapshot(zxid, &active, out),
            Some(config) if is_reliable(&config) => {
                core.install_snapshot(zxid, &Arc::new(config), out);
            }
            config => {
                let config_version = config.map(|config| config.version);
                self.held_snapshot =
                    Some(HeldSnapshot { zxid, config_version, messages: Vec::new(), bytes: 0 });
            }
        }
        Next::Stay
    }

    /// Keeps a message that follows the held snapshot. With NEWLEADER, installs the snapshot and
    /// processes the messages. Waits no longer than for [`HELD_BYTES_MAX`].
    fn hold_until_new_leader(
        &mut self,
        core: &mut Core,
        message: LeaderMessage,
        out: &mut Vec<Output>,
    ) -> Next {
        let Some(mut held) = self.held_snapshot.take() else {
            return Next::Stay;
        };
        held.bytes += memory_of(&message);
        let active = Arc::clone(core.configs.active());
        let config = match &message {
            LeaderMessage::NewLeader { config_text, .. } => match core.newer_config_of(config_text)
            {
                Some(config) if !config.is_after(held.zxid) => Arc::new(config),
                // If the snapshot's configuration is this ensemble's, it is committed, and the
                // election gives it to us.
                Some(_) if held.config_version > Some(active.version) => {
                    return Next::Look(
                        "the configuration changed while the leader sent its snapshot".into(),
                    );
                }
                _ => active,
            },
            _ if held.bytes <= HELD_BYTES_MAX => {
                held.messages.push(message);
                self.held_snapshot = Some(held);
                return Next::Stay;
            }
            // A client has overwritten the configuration's node, so the next snapshot would be held
            // too. A leader writes that node whenever it activates a configuration, so the last
            // activation came before the client's write, and almost surely before our election.
            _ if held.config_version.is_none() && held.zxid > self.epoch.start() => active,
            // The leader serves by now. So the election gives us its configuration, and its next
            // snapshot has the same one.
            _ => {
                return Next::Look(
                    "too many writes were proposed while the leader sent its snapshot".into(),
                );
            }
        };
        core.install_snapshot(held.zxid, &config, out);
        for message in held.messages.into_iter().chain([message]) {
            let next = self.follow(core, message, out);
            if !matches!(next, Next::Stay) {
                return next;
            }
        }
        Next::Stay
    }

    /// Reconnects to the same leader to receive a snapshot. An election instead would discard our
    /// first ACKEPOCH, which the leader may need for its quorum.
    pub(super) fn request_snapshot(&mut self, out: &mut Vec<Output>) {
        self.wants_snapshot = true;
        self.unacked.clear();
        self.stage = Stage::Connecting;
        out.push(Output::ConnectToLeader { leader: self.leader });
    }

    /// Answers LEADERINFO with ACKEPOCH. Starts an election instead if this member has accepted a
    /// later epoch.
    fn acknowledge_epoch(&mut self, core: &mut Core, epoch: Epoch, out: &mut Vec<Output>) -> Next {
        if epoch < core.accepted_epoch {
            return Next::Look(format!(
                "leader {} proposes epoch {epoch}, but this member accepted epoch {}",
                self.leader, core.accepted_epoch
            ));
        }
        // A second answer for an accepted epoch must not count as a second vote.
        let current_epoch = (epoch > core.accepted_epoch).then_some(core.history_epoch());
        if epoch > core.accepted_epoch {
            core.accept_epoch(epoch, out);
        }
        self.epoch = epoch;
        self.stage = Stage::AwaitingSync;
        // A learner without a log gets a snapshot. Pretend to have none only after the leader has
        // counted our true answer.
        let pretends_no_log = self.wants_snapshot && current_epoch.is_none();
        let last_logged = if pretends_no_log { None } else { core.history.last_logged() };
        out.push(Output::ToLeader(LearnerMessage::AckEpoch { last_logged, current_epoch }));
        Next::Stay
    }

    /// Processes a message that comes after DIFF, TRUNC or SNAP: a transaction, a commit,
    /// NEWLEADER, UPTODATE or a ping.
    fn follow(&mut self, core: &mut Core, message: LeaderMessage, out: &mut Vec<Output>) -> Next {
        match message {
            LeaderMessage::Proposals(batch) => self.append(core, batch, out),
            LeaderMessage::Inform { zxid, payload } => {
                let next = self.append(core, Entry { zxid, payload }.into(), out);
                if matches!(next, Next::Stay) {
                    core.deliver_pending(out);
                }
                next
            }
            LeaderMessage::Commit { zxid } => match self.commit(core, zxid, out) {
                Ok(Some(entry)) => {
                    self.observer_master.send_committed(
                        core,
                        self.last_activity,
                        &entry,
                        None,
                        out,
                    );
                    Next::Stay
                }
                Ok(None) => Next::Stay,
                Err(next) => next,
            },
            LeaderMessage::CommitAndActivate { zxid, leader } => {
                self.commit_and_activate(core, zxid, leader, out)
            }
            LeaderMessage::InformAndActivate { zxid, payload, leader } => {
                match self.append(core, Entry { zxid, payload }.into(), out) {
                    Next::Stay => self.commit_and_activate(core, zxid, leader, out),
                    next => next,
                }
            }
            LeaderMessage::NewLeader { zxid, config_text } if self.stage == Stage::Syncing => {
                if zxid.epoch() != self.epoch {
                    return Next::Look(format!(
                        "leader {} proposed epoch {}, but sent NEWLEADER for epoch {}",
                        self.leader,
                        self.epoch,
                        zxid.epoch()
                    ));
                }
                self.apply_new_leader_config(core, &config_text, out);
                // The acknowledgement of NEWLEADER covers what is committed by now; the rest is
                // acknowledged after UPTODATE.
                let committed = core.history.committed();
                self.unacked.retain(|zxid| *zxid > committed);
                let end = core.history.end();
                self.stage = Stage::Persisting { end };
                self.persisted(core, out);
                Next::Stay
            }
            LeaderMessage::UpToDate if self.stage == Stage::AwaitingUpToDate => {
                if let Some(config) = self.new_leader_config.take()
                    && config.version > core.configs.active().version
                    && core.activate(config, out).role_changed
                {
                    return Next::Follow(self.leader, ROLE_CHANGED);
                }
                self.stage = Stage::Serving;
                out.push(Output::ToLeader(LearnerMessage::Ack { zxid: self.epoch.start() }));
                out.push(Output::Serve);
                self.persisted(core, out);
                Next::Stay
            }
            LeaderMessage::Ping { round, wants_report } => {
                // A Java leader also pings earlier, but closes the connection if it gets anything
                // except the acknowledgement of NEWLEADER. Source: `LearnerHandler.java` run.
                if matches!(self.stage, Stage::AwaitingUpToDate | Stage::Serving) {
                    out.push(Output::AnswerPing { round, wants_report });
                    if wants_report {
                        self.observer_master.ping(round, out);
                    }
                }
                Next::Stay
            }
            other => {
                Next::Look(format!("leader {} sent {other:?} while {:?}", self.leader, self.stage))
            }
        }
    }

    /// Applies the configuration of NEWLEADER: it is committed, or will be with our
    /// acknowledgement. Drops a proposed configuration that is not in the leader's log: it came
    /// from an earlier leader and is lost.
    fn apply_new_leader_config(&mut self, core: &mut Core, text: &str, out: &mut Vec<Output>) {
        let pending = |version| core.history.is_pending(version);
        let proposed = core.configs.proposed();
        let is_proposed = proposed.is_some_and(|proposed| pending(proposed.version));
        match core.newer_config_of(text) {
            // A Java leader also sends one that is only proposed, and its commit will activate it.
            // An observer receives the transaction only then.
            Some(config) if pending(config.version) || config.is_after(core.history.end()) => {}
            Some(config) => {
                self.new_leader_config = Some(Arc::new(config.clone()));
                if !is_proposed {
                    core.set_proposed_config(config, out);
                }
            }
            None if is_proposed => {}
            None => core.set_proposed_configs(Vec::new(), out),
        }
    }

    /// Makes the configurations in a batch the proposed ones. Each proves that the one before it in
    /// the history is committed, so that becomes active first: otherwise a crash that loses the new
    /// transaction would leave neither on disk.
    fn propose_configs(&mut self, core: &mut Core, batch: &Batch, out: &mut Vec<Output>) -> Next {
        for config in core.configs_of_batch(batch) {
            // An initial configuration is in no history, and may be that of a leader that failed.
            let logged = core.configs.proposed().filter(|proposed| proposed.version.counter() > 0);
            if let Some(previous) = logged.or(self.new_leader_config.as_ref()).cloned()
                && previous.version < config.version
                && previous.version > core.configs.active().version
                && core.activate(previous, out).role_changed
            {
                return Next::Follow(self.leader, ROLE_CHANGED);
            }
            core.set_proposed_config(config, out);
        }
        Next::Stay
    }

    /// Appends proposals that directly follow the log, or begin a later epoch. A gap would be lost
    /// committed data (ZOOKEEPER-4925).
    fn append(&mut self, core: &mut Core, batch: Batch, out: &mut Vec<Output>) -> Next {
        let after_snapshot = match self.snapshot_end {
            Some(end) => batch.split_after(end).1,
            None => Some(batch),
        };
        let Some(batch) = after_snapshot else {
            return Next::Stay;
        };
        let (first, end) = (batch.first(), core.history.end());
        let begins_epoch = first.epoch() > end.epoch() && first.counter() == 1;
        if first != end.next() && !begins_epoch {
            return Next::Look(format!(
                "leader {} sent proposal {first}, but our log ends at {end}",
                self.leader
            ));
        }
        if let next @ Next::Follow(..) = self.propose_configs(core, &batch, out) {
            return next;
        }
        let zxids = (0..batch.count()).map(|at| first.plus(at));
        self.unacked.extend(zxids);
        core.history.append(batch.clone());
        out.push(Output::Append(batch));
        Next::Stay
    }

    fn is_in_snapshot(&self, zxid: Zxid) -> bool {
        self.snapshot_end.is_some_and(|end| zxid <= end)
    }

    /// Commits the proposals up to `zxid`. Returns the last one, which the caller sends to the
    /// observers, or `None` if the leader's snapshot contains it. If `zxid` is not pending, the
    /// error starts an election.
    fn commit(
        &mut self,
        core: &mut Core,
        zxid: Zxid,
        out: &mut Vec<Output>,
    ) -> Result<Option<Entry>, Next> {
        if self.is_in_snapshot(zxid) {
            return Ok(None);
        }
        if !core.history.is_pending(zxid) {
            let next = core.history.pending().front().map(Batch::first);
            return Err(Next::Look(format!(
                "leader {} committed {zxid}, which we lack: our next proposal is {next:?}",
                self.leader
            )));
        }
        // An observer that is ahead is synchronised exactly when its last transaction is committed,
        // so observers need one transaction at a time.
        let has_observers = !self.observer_master.observers().is_empty();
        while let Some(next) = core.history.pending().front().map(Batch::first)
            && let Some(batch) = core.history.commit_next(if has_observers { next } else { zxid })
        {
            let last = batch.entries().next_back();
            out.push(Output::Deliver(batch));
            match last {
                Some(entry) if entry.zxid != zxid => {
                    let now = self.last_activity;
                    self.observer_master.send_committed(core, now, &entry, None, out);
                }
                last => return Ok(last),
            }
        }
        Ok(None)
    }

    /// Commits and activates a reconfiguration. Switches to another leader if it names one. Source:
    /// `Follower.java` processPacket, COMMITANDACTIVATE.
    fn commit_and_activate(
        &mut self,
        core: &mut Core,
        zxid: Zxid,
        leader: ServerId,
        out: &mut Vec<Output>,
    ) -> Next {
        let entry = match self.commit(core, zxid, out) {
            Ok(Some(entry)) => entry,
            Ok(None) => return Next::Stay,
            Err(next) => return next,
        };
        let config = core.config_of_proposal(&entry.payload);
        let activated = config.map(|config| core.activate(Arc::new(config), out));
        self.observer_master.send_committed(core, self.last_activity, &entry, Some(leader), out);
        match activated {
            Some(_) if leader != self.leader => {
                Next::Follow(leader, "the reconfiguration names another leader")
            }
            Some(activated) if activated.role_changed => Next::Follow(leader, ROLE_CHANGED),
            _ => Next::Stay,
        }
    }

    /// Acknowledges NEWLEADER or proposals that are durable now. A learner acknowledges them
    /// nowhere else (ZOOKEEPER-3911, 4643, 4646, 4785).
    pub(super) fn persisted(&mut self, core: &mut Core, out: &mut Vec<Output>) {
        if let Stage::Persisting { end } = self.stage
            && core.history.durable() >= end
        {
            core.enter_epoch(self.epoch, out);
            out.push(Output::ToLeader(LearnerMessage::Ack { zxid: self.epoch.start() }));
            self.stage = Stage::AwaitingUpToDate;
        }
        if self.stage == Stage::Serving {
            let durable = core.history.durable();
            let count = self.unacked.partition_point(|zxid| *zxid <= durable);
            let is_cumulative =
                self.dialect.is_some_and(|link| link.has(Capability::CumulativeAcks));
            // An observer acknowledges nothing, and a cumulative ACK covers all earlier proposals.
            let skipped = match self.role {
                Role::Observer => count,
                Role::Participant if is_cumulative => count.saturating_sub(1),
                Role::Participant => 0,
            };
            let acks = self.unacked.drain(..count).skip(skipped);
            out.extend(acks.map(|zxid| Output::ToLeader(LearnerMessage::Ack { zxid })));
        }
    }
}

/// The bytes that a held message takes, for the limit [`HELD_BYTES_MAX`].
fn memory_of(message: &LeaderMessage) -> usize {
    let payload_bytes = match message {
        LeaderMessage::Proposals(batch) => batch.payload_bytes(),
        LeaderMessage::Inform { payload, .. }
        | LeaderMessage::InformAndActivate { payload, .. } => payload.len(),
        _ => 0,
    };
    size_of::<LeaderMessage>() + payload_bytes
}
