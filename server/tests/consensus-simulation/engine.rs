//! A member's engine. Like the server's, it passes inputs to the consensus one at a time and
//! executes all outputs in order.

use super::disk::Tree;
use super::member::Clock;
use super::network::{End, Packet};
use super::simulation::{Simulation, member_of, server_id, trace};
use std::rc::Rc;
use zk_protocol::dialect::Dialect;
use zk_protocol::ids::{Epoch, Zxid};
use zk_protocol::server_list::Role;
use zk_zab::wire::Ping;
use zk_zab::{Entry, Input, LeaderMessage, LearnerConn, Output, SyncSettings, Zab, ZabSettings};

/// A search of a hung disk ends after this time, or after half of initLimit.
const SEARCH_STALL_MS: u64 = 2_000;

impl Simulation {
    pub(crate) fn start_fsync(&mut self, id: usize) {
        let member = &mut self.members[id];
        if self.stuck_disks.contains(&id) || !member.disk.start_fsync() {
            return;
        }
        let (incarnation, generation) = (member.incarnation, member.disk.generation);
        let (low, high) = member.fsync_ms;
        let at = self.now + self.random.between(low, high);
        self.schedule(at, id, move |sim| sim.finish_fsync(id, incarnation, generation));
    }

    fn finish_fsync(&mut self, id: usize, incarnation: u64, generation: u64) {
        let is_current = move |sim: &Simulation| {
            let member = &sim.members[id];
            member.incarnation == incarnation && member.disk.generation == generation
        };
        if !is_current(self) {
            return;
        }
        if let Some(zxid) = self.members[id].disk.finish_fsync() {
            // The report passes through the engine's queues. It is dropped if the log has been
            // truncated since.
            let at = self.now + self.random.between(0, 2);
            self.schedule(at, id, move |sim| {
                if is_current(sim) {
                    sim.input(id, Input::Persisted { zxid });
                }
            });
        }
        self.start_fsync(id);
    }

    pub(crate) fn release_disk(&mut self, id: usize) {
        self.stuck_disks.remove(&id);
        self.start_fsync(id);
    }

    fn settings(&self, id: usize) -> ZabSettings {
        ZabSettings {
            me: server_id(id),
            dialect: Dialect::OWN,
            config: self.config_on_disk(id),
            proposed_configs: self.members[id].disk.proposed_configs.clone(),
            reconfig_enabled: self.params.spares.is_some(),
            codec: self.codec(),
            tick_ms: self.params.tick_ms,
            init_limit: self.params.init_limit,
            sync_limit: self.params.sync_limit,
            leader_timeout_ms: self.params.tick_ms * self.params.sync_limit,
            recent_max: self.params.recent_max,
            recent_bytes_max: usize::MAX,
            sync: SyncSettings::default(),
            counter_max: self.params.counter_max,
        }
    }

    /// Starts a member, unless it is running.
    pub(crate) fn start(&mut self, id: usize) {
        if self.members[id].is_up() {
            return;
        }
        trace!(self, "{id} starts");
        let settings = self.settings(id);
        let local_ms = self.random.between(0, 5000);
        let member = &mut self.members[id];
        let (durable, tree, is_torn) = member.disk.load(settings.recent_max);
        self.counters.torn_records += u64::from(is_torn);
        member.incarnation += 1;
        member.clock = Clock::default();
        member.clock.jump(self.now, local_ms, 1000);
        member.tree = tree;
        member.last_applied = member.disk.end();
        member.next_tick = None;
        member.history_unusable = false;
        member.end_role();
        let mut outputs = Vec::new();
        let zab = Zab::new(settings, durable, member.clock.at(self.now), &mut outputs);
        member.zab = Some(zab);
        if self.has_sessions() {
            self.start_frontend(id);
        }
        self.check_config_matches_history(id);
        self.execute(id, outputs);
    }

    pub(crate) fn start_all(&mut self) {
        for id in 0..self.members.len() {
            self.start(id);
        }
    }

    /// Starts a member after a random time, unless it has started before.
    pub(crate) fn start_within(&mut self, id: usize, ms: u64) {
        let at = self.now + self.random.between(1, ms);
        self.start_at(id, at);
    }

    fn start_at(&mut self, id: usize, at: u64) {
        let incarnation = self.members[id].incarnation;
        // Even a paused member can be started.
        self.schedule(at, None::<usize>, move |sim| {
            if sim.members[id].incarnation == incarnation {
                sim.start(id);
            }
        });
    }

    /// Crashes a member's process. Its peers notice that the connections are closed.
    pub(crate) fn crash_process(&mut self, id: usize) {
        self.crash(id, false);
    }

    /// Crashes a member's machine. Its peers notice only that it is silent.
    pub(crate) fn crash_machine(&mut self, id: usize) {
        self.crash(id, true);
    }

    pub(crate) fn crash(&mut self, id: usize, is_silent: bool) {
        if !self.members[id].is_up() {
            return;
        }
        trace!(self, "{id} crashes (silently: {is_silent})");
        let member = &mut self.members[id];
        (member.zab, member.frontend) = (None, None);
        member.incarnation += 1;
        member.paused_until = 0;
        let tears = self.random.chance(self.params.torn_writes);
        member.disk.crash(&mut self.random, tears);
        member.end_role();
        self.checker.spec.restart(id);
        self.network.notifications.retain(|(from, _), _| *from != id);
        self.close_all(id, is_silent);
    }

    fn close_all(&mut self, id: usize, is_silent: bool) {
        let connections = self.network.connections.iter();
        let ends = connections.flat_map(|(conn, connection)| {
            let ends = [End::Leader, End::Learner].into_iter();
            ends.filter(|end| connection[*end].member == id).map(|end| (*conn, end))
        });
        for (conn, end) in ends.collect::<Vec<_>>() {
            if !is_silent {
                self.close(conn, end);
            } else if let Some(connection) = self.network.connections.get_mut(&conn) {
                connection[end].is_open = false;
                connection[end.other()].incoming.clear();
            }
        }
    }

    /// A member's clock jumps forward and continues at another speed.
    pub(crate) fn jump_clock(&mut self, id: usize, ms: u64, rate: u64) {
        self.members[id].clock.jump(self.now, ms, rate);
        self.members[id].next_tick = None;
        self.schedule_tick(id);
    }

    /// Passes an input to a member's consensus, if it is running, and executes the outputs.
    pub(crate) fn input(&mut self, id: usize, input: Input) {
        let member = &mut self.members[id];
        let Some(zab) = &mut member.zab else {
            return;
        };
        self.counters.steps += 1;
        trace!(self, "{id} <- {input:?}");
        let mut outputs = Vec::new();
        let is_newleader =
            matches!(input, Input::FromLeader { message: LeaderMessage::NewLeader { .. } });
        zab.step(member.clock.at(self.now), input, &mut outputs);
        if is_newleader {
            member.newleader_end = zab.history().end();
        }
        self.execute(id, outputs);
    }

    fn execute(&mut self, id: usize, outputs: Vec<Output>) {
        self.check_commit_messages(id, &outputs);
        for output in outputs {
            if !self.members[id].is_up() {
                break;
            }
            trace!(self, "{id} -> {output:?}");
            if self.members[id].crashes_during(&output) {
                self.crash_during(id, &output);
                break;
            }
            let is_looking = matches!(output, Output::Looking { .. });
            self.execute_output(id, output);
            if is_looking && self.members[id].history_unusable {
                // It lost the leader before the snapshot arrived, and continues from its disk.
                self.crash_process(id);
                self.start_at(id, self.now + 1);
                break;
            }
        }
        self.check_positions(id);
        self.schedule_tick(id);
    }

    /// Crashes a member's machine before an output is executed, or in the middle of it.
    fn crash_during(&mut self, id: usize, output: &Output) {
        let member = &mut self.members[id];
        match output {
            Output::Truncate { to, .. } => {
                member.disk.truncate_partially(*to, &mut self.random);
                self.counters.interrupted_truncations += 1;
            }
            Output::InstallSnapshot { zxid } => {
                if let Some(tree) = member.received_tree.take()
                    && self.random.chance(50)
                {
                    member.disk.install_snapshot_partially(*zxid, tree);
                }
            }
            _ => {}
        }
        self.crash_machine(id);
        self.start_within(id, 10 * self.params.tick_ms);
    }

    fn execute_output(&mut self, id: usize, output: Output) {
        let member = &mut self.members[id];
        match output {
            Output::Notify { to, notification } => {
                self.send_notification(id, member_of(to), *notification);
            }
            Output::Looking { reason } => {
                self.counters.exhausted_epochs += u64::from(reason.contains("used up"));
                self.counters.handovers += u64::from(reason.contains("handing over"));
                member.reconfigured = reason.contains("configuration");
                member.end_role();
                self.end_leases(id);
                self.checker.spec.end_role(id);
                self.close_all(id, false);
                self.check_config_matches_history(id);
            }
            Output::HandOverStarted => {}
            Output::Lead => member.accepts_learners = true,
            Output::ConnectToLeader { leader } => self.start_connecting(id, member_of(leader)),
            Output::ToLeader(message) => {
                self.check_ack(id, &message);
                self.send_to_leader(id, Packet::FromLearner(message));
            }
            Output::AnswerPing { round, wants_report } if member.frontend.is_some() => {
                self.answer_ping(id, round, wants_report);
            }
            Output::AnswerPing { round, .. } => {
                self.send_to_leader(id, Packet::PingAnswer { round })
            }
            Output::ToLearner { conn, message } => self.send_to_learner(id, conn, message),
            Output::SnapshotToLearner { conn, zxid } => {
                assert_eq!(member.last_applied, zxid, "member {id}: snapshot's zxid");
                let tree = Rc::new(member.tree.clone());
                self.counters.snapshots += 1;
                let end = self.now + self.transfer_ms(&tree);
                let config = self.config_in_snapshot(id, conn, zxid).map(Box::new);
                self.send(conn, End::Learner, Packet::Snapshot(zxid, tree, config));
                self.start_transfer(id, conn, end, zxid);
            }
            Output::SearchLog { conn, end, log_from, .. } => {
                let found = member.disk.entries_after(end, log_from);
                let is_stuck = self.stuck_disks.contains(&id);
                let found = if is_stuck { None } else { found.map(|(before, _)| before) };
                let incarnation = member.incarnation;
                let stall_ms =
                    SEARCH_STALL_MS.min(self.params.init_limit * self.params.tick_ms / 2);
                let at = self.now + if is_stuck { stall_ms } else { self.random.between(1, 20) };
                self.schedule(at, id, move |sim| {
                    if sim.members[id].incarnation == incarnation {
                        sim.input(id, Input::LogSearched { conn, found });
                    }
                });
            }
            Output::LogToLearner { conn, role, after, log_from } => {
                self.send_log(id, conn, role, after, log_from)
            }
            Output::CloseLearner { conn, reason } => {
                self.check_close_reason(id, reason);
                self.close(conn, End::Leader);
            }
            Output::WriteAcceptedEpoch(epoch) => member.disk.write_accepted_epoch(epoch),
            Output::WriteCurrentEpoch(epoch) => self.enter_epoch(id, epoch),
            Output::Append(batch) => {
                batch.entries().for_each(|entry| member.disk.append(entry));
                self.start_fsync(id);
            }
            Output::Truncate { to, reload } => self.truncate(id, to, reload),
            Output::InstallSnapshot { zxid } => {
                let tree = member.received_tree.take().expect("a tree with SNAP");
                member.tree = Tree::clone(&tree);
                member.last_applied = zxid;
                member.history_unusable = false;
                member.disk.install_snapshot(zxid, tree);
            }
            Output::Deliver(batch) => batch.entries().for_each(|entry| self.deliver(id, &entry)),
            Output::ConfigsProposed(configs) => member.disk.write_proposed_configs(configs),
            // Members need no configuration to reach each other here.
            Output::ConfigReported(_) => {}
            Output::ConfigActivated(config) => self.activate_config(id, config),
            Output::Serve => self.serve(id),
            Output::SyncsComplete { count } => {
                for newest in member.syncs.drain(..count) {
                    assert_eq!(member.last_applied, newest, "member {id} completes a sync");
                }
            }
        }
    }

    fn start_connecting(&mut self, id: usize, leader: usize) {
        let member = &mut self.members[id];
        member.acked_newleader = false;
        member.connect_attempt += 1;
        member.leader = Some(leader);
        let attempt = member.connect_attempt;
        if let Some(old) = member.leader_conn.take() {
            self.close(old, End::Learner);
        }
        let at = self.now + self.delay();
        let deadline = self.now + self.params.connect_ms;
        self.schedule(at, id, move |sim| sim.connect(id, attempt, leader, deadline));
    }

    fn send_to_learner(&mut self, id: usize, conn: LearnerConn, message: LeaderMessage) {
        if message == LeaderMessage::UpToDate {
            self.step_leases(id, |leases, cx| leases.send_first_ping(cx, conn));
        }
        match message {
            // Each proposal is a packet of its own. The learner may group them differently.
            LeaderMessage::Proposals(batch) => {
                for entry in batch.entries() {
                    let message = LeaderMessage::Proposals(entry.into());
                    self.send(conn, End::Learner, Packet::FromLeader(message));
                }
            }
            LeaderMessage::Ping { round, wants_report } if self.has_sessions() => {
                self.step_leases(id, |leases, cx| {
                    leases.send_ping(cx, conn, Ping { round, wants_report })
                });
            }
            message => self.send(conn, End::Learner, Packet::FromLeader(message)),
        }
    }

    fn send_to_leader(&mut self, id: usize, packet: Packet) {
        if let Some(conn) = self.members[id].leader_conn {
            self.send(conn, End::Leader, packet);
        }
    }

    fn start_transfer(&mut self, id: usize, conn: LearnerConn, end: u64, zxid: Zxid) {
        let at = self.now + 1;
        self.schedule(at, id, move |sim| sim.continue_transfer(conn, end.max(at), zxid));
    }

    /// Sends the committed transactions of the log after `after`.
    fn send_log(&mut self, id: usize, conn: LearnerConn, role: Role, after: Zxid, log_from: Zxid) {
        self.counters.log_transfers += 1;
        let member = &self.members[id];
        let zab = member.zab.as_ref().expect("the member is running");
        let committed = zab.history().committed();
        let found = member.disk.entries_after(after, log_from);
        let entries = found.map_or(&[][..], |(_, entries)| entries);
        let entries = entries.iter().take_while(|entry| entry.zxid <= committed);
        let entries = entries.cloned().collect::<Vec<_>>();
        let Some(last) = entries.last().map(|entry| entry.zxid) else {
            // The log has been purged since the search.
            return self.disconnect_at(self.now + 1, conn, End::Leader);
        };
        for Entry { zxid, payload } in entries {
            let messages = match role {
                Role::Participant => vec![
                    LeaderMessage::Proposals(Entry { zxid, payload }.into()),
                    LeaderMessage::Commit { zxid },
                ],
                Role::Observer => vec![LeaderMessage::Inform { zxid, payload }],
            };
            for message in messages {
                self.send(conn, End::Learner, Packet::FromLeader(message));
            }
        }
        self.start_transfer(id, conn, self.now + 2, last);
    }

    fn enter_epoch(&mut self, id: usize, epoch: Epoch) {
        let member = &mut self.members[id];
        let is_leader = member.accepts_learners;
        let history_end = if is_leader { member.disk.end() } else { member.newleader_end };
        assert!(
            member.disk.synced_end() >= history_end,
            "member {id} enters epoch {epoch} before its log is synced"
        );
        member.disk.write_current_epoch(epoch);
        if is_leader {
            self.checker.start_synchronization(id, epoch);
        }
    }

    fn truncate(&mut self, id: usize, to: Zxid, reload: bool) {
        self.counters.truncations += 1;
        let member = &mut self.members[id];
        let fails = std::mem::take(&mut member.next_truncation_fails);
        if fails || !member.disk.truncate(to) {
            self.counters.failed_truncations += 1;
            member.history_unusable = true;
            return self.input(id, Input::HistoryUnusable);
        }
        if reload {
            member.tree = member.disk.tree();
            member.last_applied = member.disk.end();
        }
        self.input(id, Input::Truncated);
    }

    fn deliver(&mut self, id: usize, entry: &Entry) {
        let member = &mut self.members[id];
        let txn = self.checker.check_delivery(&member.tree, entry);
        let zxid = txn.zxid;
        member.tree.push(txn);
        member.last_applied = zxid;
        let (serving, is_own) = (member.serving, member.leading_epoch == Some(zxid.epoch()));
        if is_own {
            self.check_commit_quorum(id, zxid);
        }
        if serving {
            self.checker.commit(id, txn);
        }
        if is_own {
            self.checker.acknowledge(zxid);
            self.end_session(zxid);
        }
    }

    fn serve(&mut self, id: usize) {
        let member = &mut self.members[id];
        member.serving = true;
        let zab = member.zab.as_ref().expect("the member is running");
        let epoch = zab.current_epoch();
        let leader = if member.accepts_learners { None } else { member.leader };
        if leader.is_none() {
            member.leading_epoch = Some(epoch);
            self.counters.elections += 1;
            self.led_since = self.now;
            self.checker.establish_epoch(id, epoch, &member.tree);
            let config = self.config_on_disk(id);
            self.check_epoch_quorum(id, epoch, &config);
            if self.has_sessions() {
                self.start_term(id);
            }
        }
        let tree = &self.members[id].tree;
        self.checker.start_broadcast(id, leader, epoch, tree);
    }
}
