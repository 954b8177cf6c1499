//! Carries out the outputs of the consensus, and changes this server's role. Transactions continue
//! in [`super::writes`], truncations and snapshots in [`super::replace`].

use super::EngineError;
use super::consensus::Mode;
use super::membership::Peers;
use crate::engine::run_loop::Engine;
use crate::peers::{Transfer, write_snapshot};
use std::time::Instant;
use tracing::{info, warn};
use zk_frontend::Serving;
use zk_protocol::dialect::Capability;
use zk_protocol::ids::{ServerId, Zxid};
use zk_protocol::server_list::Role;
use zk_storage::LogRange;
use zk_zab::wire::{BatchEncoder, FromLeader, FromLearner};
use zk_zab::{Config, LeaderMessage, LearnerConn, Output, ZabState};

impl Engine {
    /// Carries out an output.
    pub(super) fn perform(&mut self, output: Output) -> Result<(), EngineError> {
        if self.held_messages.must_hold(&output) {
            let link = self.mode.last_link();
            self.held_messages.hold(link, output);
            return Ok(());
        }
        if matches!(output, Output::Lead | Output::Serve | Output::Deliver(_)) {
            self.fail_if_tree_released()?;
        }
        self.measurements.record_output(&output, &self.mode);
        match output {
            Output::Append(batch) => {
                if self.serving {
                    self.measurements.record_append(&self.mode, &self.frontend, &batch);
                }
                self.disk.append(batch);
            }
            Output::Deliver(batch) => self.deliver(batch),
            Output::SyncsComplete { count } => self.complete_syncs(count)?,
            Output::ToLearner { conn, message } => {
                if matches!(message, LeaderMessage::UpToDate) {
                    self.sessions.send_first_ping(&self.mode, conn);
                }
                self.mode.send_to_learner(conn, FromLeader::Zab(message));
            }
            Output::ToLeader(message) => self.mode.send_to_leader(FromLearner::Zab(message)),
            Output::AnswerPing { stamp } => {
                self.sessions.answer_ping(&self.mode, stamp, self.shortages.own);
            }
            // A member that is shutting down must not vote: if its vote completed a quorum, the new
            // leader would wait for this member until initLimit.
            Output::Notify { .. } if self.is_shutting_down => {}
            Output::Notify { to, notification } => {
                if let Some(member) = self.mode.member() {
                    member.peers.election.send(to, &notification, member.zab.dialect());
                }
            }
            Output::Looking { reason } => self.start_looking(&reason)?,
            Output::Lead => {
                self.stop_read_only();
                self.sessions.start_leader_lease();
                info!("elected; waiting for a quorum to synchronise");
                if let Some(peers) = self.mode.peers() {
                    peers.learners.set_leading(true);
                }
            }
            Output::ConnectToLeader { leader } => self.connect_to_leader(leader),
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
                self.held_messages.add_pending_file();
                self.disk.write_accepted_epoch(epoch)?;
            }
            Output::WriteCurrentEpoch(epoch) => {
                self.held_messages.add_pending_file();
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
                    peers.activate_config(&config, self.me, &self.status, address, disk)?;
                }
            }
            Output::Serve => self.start_serving()?,
        }
        Ok(())
    }

    /// To be called when a file is durable. After the last one, sends the messages that were held.
    pub(super) fn release_held_messages(&mut self) -> Result<(), EngineError> {
        self.held_messages.remove_pending_file();
        let last_link = self.mode.last_link();
        while let Some(output) = self.held_messages.release_next(last_link) {
            self.perform(output)?;
        }
        Ok(())
    }

    /// Sends a learner a snapshot with all committed transactions.
    fn send_snapshot(&mut self, conn: LearnerConn, zxid: Zxid) -> Result<(), EngineError> {
        let proposed = self.mode.peers().and_then(Peers::proposed);
        if !self.serving && (proposed.is_some() || !self.writes.deliveries.is_empty()) {
            self.close_held_connections("a learner needs a snapshot before there is a quorum");
        }
        self.flush()?;
        if !self.serving {
            // The learner stores this configuration with the snapshot.
            self.write_config_node(proposed);
        }
        self.digests.copies.extend(self.mode.zab().and_then(|zab| zab.learner_id(conn)));
        let frozen = self.frontend.replica.read().freeze();
        info!(conn = conn.0, %zxid, nodes = frozen.node_count(), "sending a snapshot to a learner");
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
    }

    fn start_looking(&mut self, reason: &str) -> Result<(), EngineError> {
        warn!(reason, "looking for a leader");
        self.stop_serving()?;
        if let Some(member) = self.mode.member_mut() {
            member.read_only.start_timer(Instant::now());
        }
        if self.counts_as_empty && !self.is_shutting_down {
            return Err(EngineError::ReloadDisk("the leader was lost before its snapshot arrived"));
        }
        self.hold_votes_until_durable()
    }

    /// Takes no part in the election until the disk has finished its writes. A member whose disk
    /// hangs could otherwise win, or complete a quorum that then waits for it.
    fn hold_votes_until_durable(&mut self) -> Result<(), EngineError> {
        if let Some(peers) = self.mode.peers() {
            peers.election.discard_notifications();
        }
        self.held_messages.end_role();
        self.held_messages.add_pending_file();
        Ok(self.disk.report_when_durable()?)
    }

    fn connect_to_leader(&mut self, leader: ServerId) {
        self.stop_read_only();
        let Mode::Member(member) = &mut self.mode else {
            return;
        };
        self.status.write().leader_ip = None;
        member.last_link += 1;
        let observes = member.zab.role() == Role::Observer;
        let (peers, link) = (&mut member.peers, member.last_link);
        member.link = Some(peers.connect_to_leader(
            leader,
            member.dialects.of_member(leader),
            observes,
            link,
        ));
    }

    pub(super) fn start_serving(&mut self) -> Result<(), EngineError> {
        self.check_new_route();
        self.route = self.current_route();
        self.flush()?;
        self.apply_committed()?;
        let serving = self.mode.serving_role();
        self.writes.preparer.reset();
        self.write_config_node(None);
        self.disk.end_adoption()?;
        if matches!(serving, Serving::Leader | Serving::Standalone) {
            self.sessions.track_all(&self.mode);
            self.sessions.load_password_mode();
        }
        let leads = self.mode.link().is_none();
        self.frontend.session_ids.set_leader_checks_keyed(
            leads || self.mode.leader_link_has(Capability::KeyedPasswords),
        );
        self.resume_session_closes()?;
        info!(role = serving.as_str(), "serving clients");
        self.serving = true;
        self.update_dialects();
        self.fence_held_writes()?;
        self.update_write_refusal();
        self.held_messages.reset_timeout();
        self.measurements.record_serving(serving);
        self.status.write().serving_since = Instant::now();
        self.publish_status(true);
        self.publish_lease();
        if let (Serving::Follower, Some(peers)) = (serving, self.mode.peers()) {
            peers.start_observer_master();
        }
        Ok(())
    }

    /// Passes this member's lease to the frontend, and starts that. A learner's frontend starts only
    /// with a lease, because it would refuse all clients until then.
    pub(super) fn publish_lease(&mut self) {
        if !self.serving {
            return;
        }
        self.sessions.publish_lease(&self.mode);
        if self.frontend.serving().is_none()
            && self.hold.is_none()
            && !self.is_shutting_down
            && (self.mode.link().is_none() || !self.sessions.is_lease_expired())
        {
            self.frontend.start_serving(self.mode.serving_role());
        }
    }

    /// Writes the `proposed`, or else the active configuration to its node. The tree from a leader
    /// or the disk may have another one. Source: `Leader.java` startZkServer, `Learner.java`
    /// syncWithLeader (ZOOKEEPER-2819).
    fn write_config_node(&self, proposed: Option<Config>) {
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

    pub(super) fn stop_serving(&mut self) -> Result<(), EngineError> {
        self.flush()?;
        self.serving = false;
        self.measurements.end_role();
        self.disconnect_members();
        self.hold_connections();
        self.discard_requests();
        self.publish_status(true);
        Ok(())
    }

    /// Closes the connections to clients, learners and the leader.
    pub(super) fn disconnect_all(&mut self) {
        self.route = None;
        self.close_connections();
        self.disconnect_members();
    }

    fn disconnect_members(&mut self) {
        if let Some(member) = self.mode.member_mut() {
            member.peers.learners.set_leading(false);
            member.link = None;
            member.received_snapshot = None;
        }
    }

    /// Discards the requests and sessions of a role that has ended.
    pub(super) fn discard_requests(&mut self) {
        self.postponed.clear();
        self.syncs.clear();
        self.writes.prepared = BatchEncoder::default();
        self.writes.preparer.reset();
        self.sessions.clear();
        self.shortages.end_role();
        self.digests.end_role();
        self.update_write_refusal();
    }

    pub(super) fn update_write_refusal(&mut self) {
        self.shortages.update(&self.mode, self.me, self.serving, &self.status);
        self.check_tree_size();
    }

    /// The tree must not be locked.
    pub(super) fn check_tree_size(&mut self) {
        self.shortages
            .check_tree(|| self.frontend.replica.read().tree.memory_bytes(), &self.status);
        self.writes.preparer.set_refuses_data(self.shortages.refuses_writes());
    }

    /// Starts read-only mode if the election takes too long.
    pub(super) fn serve_read_only_if_due(&mut self) -> Result<(), EngineError> {
        let Some(member) = self.mode.member_mut() else {
            return Ok(());
        };
        if !member.read_only.take_due() {
            return Ok(());
        }
        let zab = &member.zab;
        // A member without a history has no data to serve.
        if zab.state() != ZabState::Looking || zab.history().last_logged().is_none() {
            return Ok(());
        }
        self.fail_if_tree_released()?;
        self.close_held_connections("read-only mode begins");
        self.flush()?;
        info!("no leader found: serving reads to clients that asked for a read-only server");
        // `serving` stays false, because it means serving as part of the ensemble.
        self.frontend.start_serving(Serving::ReadOnly);
        Ok(())
    }

    /// Ends read-only mode when the election ends. Clients must reconnect, because the ensemble
    /// does not know their sessions.
    fn stop_read_only(&mut self) {
        if let Some(member) = self.mode.member_mut() {
            member.read_only.cancel_timer();
        }
        if self.frontend.serving() == Some(Serving::ReadOnly) {
            self.frontend.stop_serving();
        }
    }
}
