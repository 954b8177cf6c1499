//! Carries out the outputs of the consensus. Changes of the role continue in [`super::lifecycle`],
//! transactions in [`super::writes`], truncations and snapshots in [`super::replace`].

use super::EngineError;
use super::consensus::Mode;
use super::lifecycle::State;
use super::membership::Peers;
use super::membership::read_config_node;
use crate::engine::run_loop::Engine;
use crate::peers::{Transfer, write_snapshot};
use tracing::{info, warn};
use zk_protocol::ids::Zxid;
use zk_storage::LogRange;
use zk_zab::wire::{FromLeader, FromLearner, Ping};
use zk_zab::{Config, LeaderMessage, LearnerConn, Output};

impl Engine {
    /// Carries out an output.
    pub(super) fn perform(&mut self, output: Output) -> Result<(), EngineError> {
        if let State::Stopped = self.state {
            return Ok(());
        }
        if self.delayed_messages.must_delay(&output) {
            let link = self.mode.last_link();
            self.delayed_messages.delay(link, output);
            return Ok(());
        }
        if matches!(output, Output::Lead | Output::Serve | Output::Deliver(_)) {
            self.require_tree()?;
        }
        self.measurements.record_output(&output, &self.mode);
        match output {
            Output::Append(batch) => {
                if self.state.is_synchronised() {
                    self.measurements.record_append(&self.mode, &self.frontend, &batch);
                }
                self.disk.append(batch);
            }
            Output::Deliver(batch) => self.deliver(batch),
            Output::SyncsComplete { count } => self.complete_syncs(count)?,
            Output::ToLearner { conn, message: LeaderMessage::Ping { round, wants_report } } => {
                let ping = Ping { round, wants_report };
                self.sessions.step(&self.mode, |leases, cx| leases.send_ping(cx, conn, ping));
            }
            Output::ToLearner { conn, message } => {
                if matches!(message, LeaderMessage::UpToDate) {
                    self.sessions.step(&self.mode, |leases, cx| leases.send_first_ping(cx, conn));
                }
                self.mode.send_to_learner(conn, FromLeader::Zab(message));
            }
            Output::ToLeader(message) => self.mode.send_to_leader(FromLearner::Zab(message)),
            Output::AnswerPing { round, wants_report } => {
                self.sessions.answer_ping(
                    &self.mode,
                    Ping { round, wants_report },
                    self.shortages.own,
                );
            }
            // A member that is shutting down must not vote: if its vote completed a quorum, the new
            // leader would wait for this member until initLimit.
            Output::Notify { .. } if self.state.is_stopping() => {}
            Output::Notify { to, notification } => {
                if let Some(member) = self.mode.member() {
                    member.peers.election.send(to, &notification, member.zab.dialect());
                }
            }
            Output::Looking { reason } => self.start_election(&reason)?,
            Output::Lead => self.start_leading(),
            Output::ConnectToLeader { leader } => self.start_learning(leader),
            Output::Serve => self.start_serving()?,
            Output::HandOverStarted => self.start_hand_over(),
            Output::SnapshotToLearner { conn, zxid } => self.send_snapshot(conn, zxid)?,
            Output::SearchLog { conn, end, log_from, dialect } => {
                let snapshot_bytes = self.frontend.replica.read().freeze().snapshot_bytes();
                self.disk.search_log(conn, self.log_range(end, log_from), snapshot_bytes, dialect);
            }
            Output::LogToLearner { conn, role, after, log_from } => {
                info!(conn = conn.0, %after, "sending transactions from the log to a learner");
                let transfer = self.disk.log_transfer(role, self.log_range(after, log_from));
                self.queue_transfer(conn, Box::new(transfer));
            }
            Output::CloseLearner { conn, reason } => {
                self.remove_learner(conn);
                if let Some(peers) = self.mode.peers() {
                    peers.learners.close(conn, &reason.to_string());
                }
            }
            Output::WriteAcceptedEpoch(epoch) => {
                self.delayed_messages.add_pending_file();
                self.disk.write_accepted_epoch(epoch)?;
            }
            Output::WriteCurrentEpoch(epoch) => {
                self.delayed_messages.add_pending_file();
                self.disk.write_current_epoch(epoch)?;
            }
            Output::Truncate { to, reload } => self.truncate(to, reload)?,
            Output::InstallSnapshot { zxid } => self.install_snapshot(zxid)?,
            Output::ConfigsProposed(configs) => {
                if let Some(peers) = self.mode.peers_mut() {
                    peers.store_proposed_configs(configs, &self.disk)?;
                }
            }
            Output::ConfigReported(config) => {
                if let Some(peers) = self.mode.peers_mut() {
                    peers.set_reported_config(config.as_deref());
                }
            }
            Output::ConfigActivated(config) => {
                if let Some(peers) = self.mode.peers_mut() {
                    let (address, disk) = (&self.client_address, &self.disk);
                    peers.activate_config(&config, &self.status, address, disk)?;
                }
            }
        }
        Ok(())
    }

    /// To be called when a file is durable. After the last one, sends the messages that were delayed.
    pub(super) fn release_delayed_messages(&mut self) -> Result<(), EngineError> {
        self.delayed_messages.remove_pending_file();
        let last_link = self.mode.last_link();
        while let Some(output) = self.delayed_messages.release_next(last_link) {
            self.perform(output)?;
        }
        Ok(())
    }

    /// Sends a learner a snapshot with all delivered transactions.
    fn send_snapshot(&mut self, conn: LearnerConn, zxid: Zxid) -> Result<(), EngineError> {
        if self.state.is_synchronised() {
            self.flush()?;
        } else {
            // The learner stores this configuration with the snapshot.
            let proposed = self.mode.peers().and_then(Peers::proposed);
            if proposed.is_some() || !self.writes.deliveries.is_empty() {
                // The tree gets changes that no quorum has yet.
                self.give_up_hold("a learner needs a snapshot before there is a quorum");
            }
            self.flush()?;
            self.write_config_node(proposed);
        }
        assert!(self.writes.deliveries.is_empty(), "the snapshot at {zxid} lacks transactions");

        let member = self.mode.zab().and_then(|zab| zab.learner_id(conn));
        self.digests.copies.extend(member);
        let frozen = self.frontend.replica.read().freeze();
        let (member, nodes) = (member.map(|id| id.0), frozen.node_count());
        info!(member, conn = conn.0, %zxid, nodes, "sending a snapshot to a learner");
        self.queue_transfer(conn, Box::new(move |out| write_snapshot(out, zxid, &frozen)));
        Ok(())
    }

    fn queue_transfer(&self, conn: LearnerConn, transfer: Transfer) {
        self.publish_syncing_from();
        if let Some(peers) = self.mode.peers() {
            peers.learners.queue_transfer(conn, transfer);
        }
    }

    /// The log from `after` up to what is committed and durable now.
    fn log_range(&self, after: Zxid, log_from: Zxid) -> LogRange {
        self.update_sendable_end();
        LogRange { after, log_from }
    }

    pub(super) fn update_sendable_end(&self) {
        if let Some(zab) = self.mode.zab() {
            self.disk.set_sendable_end(zab.history().committed().min(zab.history().durable()));
        }
    }

    pub(super) fn remove_learner(&mut self, conn: LearnerConn) {
        self.measurements.remove_learner(conn);
        self.shortages.remove_learner(conn);
        self.sessions.leases.remove_learner(conn);
    }

    /// Takes no part in the election until the disk has finished its writes. A member whose disk
    /// hangs could otherwise win, or complete a quorum that then waits for it.
    pub(super) fn delay_votes_until_durable(&mut self) -> Result<(), EngineError> {
        if let Some(peers) = self.mode.peers() {
            peers.election.discard_notifications();
        }
        self.delayed_messages.end_role();
        self.delayed_messages.add_pending_file();
        Ok(self.disk.report_when_durable()?)
    }

    /// Passes this member's contact to the frontend, and lets that open sessions if it may.
    pub(super) fn publish_contact(&mut self) {
        if !self.state.is_synchronised() {
            return;
        }
        self.sessions.publish_contact(&self.mode);
        if !matches!(self.state, State::Serving(_)) {
            return;
        }

        match self.frontend.serving() {
            None if self.may_open_sessions() => {
                self.frontend.start_serving(self.mode.serving_role())
            }
            Some(_) if self.sessions.is_behind() => {
                warn!(
                    "closing the clients' connections: this member is more than syncLimit behind its leader; check its disk and the network"
                );
                self.close_connections();
            }
            _ => {}
        }
    }

    /// Whether a synchronised server has contact, and recent data.
    pub(super) fn may_open_sessions(&self) -> bool {
        let has_contact = self.mode.member().is_none() || !self.sessions.has_lost_contact();
        has_contact && !self.sessions.is_behind()
    }

    /// After an accepted loss, the data may lack the transaction of the active configuration. A snapshot
    /// then has to confirm that configuration for the next start.
    pub(super) fn record_lost_reconfiguration(&mut self) {
        let version = Zxid(self.status.read().config_version);
        let in_data = read_config_node(&self.frontend.replica.read());
        if version.counter() > 0 && in_data.is_some_and(|in_data| in_data.version < version) {
            self.disk.request_snapshot();
        }
    }

    /// Writes the `proposed`, or else the active configuration to its node. The tree from a leader
    /// or the disk may have another one. Source: `Leader.java` startZkServer, `Learner.java`
    /// syncWithLeader (ZOOKEEPER-2819).
    pub(super) fn write_config_node(&self, proposed: Option<Config>) {
        if let Mode::Member(_) = &self.mode {
            let (text, version) = match proposed {
                Some(config) => (config.text, config.version),
                None => {
                    let status = self.status.read();
                    (status.config_text.clone(), Zxid(status.config_version))
                }
            };
            let mut database = self.frontend.replica.write();
            database.set_config(text.as_bytes(), version, zk_os::now());
        }
    }

    pub(super) fn update_write_refusal(&mut self) {
        self.shortages.update(&self.mode, self.me, self.state.is_synchronised(), &self.status);
        self.check_tree_size();
    }

    /// Compares the tree's size with the voters' memory, and starts or ends the refusal of writes
    /// that add data. The caller must not hold the tree's lock.
    pub(super) fn check_tree_size(&mut self) {
        self.shortages
            .check_tree(|| self.frontend.replica.read().tree.memory_bytes(), &self.status);
        self.writes.preparer.set_refuses_data(self.shortages.refuses_writes());
    }
}
