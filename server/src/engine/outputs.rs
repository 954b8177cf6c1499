//! Carries out the outputs of the consensus, and changes this server's role. Transactions continue
//! in [`super::writes`], truncations and snapshots in [`super::recovery`].

use super::EngineError;
use super::clock::wall_now;
use super::consensus::Mode;
use super::membership::Peers;
use super::sessions::ActivityReport;
use crate::engine::run_loop::Engine;
use crate::net::peer::LeaderLink;
use std::time::Instant;
use tracing::{info, warn};
use zk_frontend::Serving;
use zk_protocol::ids::{ServerId, Zxid};
use zk_protocol::server_list::Role;
use zk_zab::wire::{BatchEncoder, FromLeader, FromLearner};
use zk_zab::{Config, DisconnectReason, LearnerConn, Output, ZabState};

impl Engine {
    /// Carries out an output.
    pub(super) fn perform(&mut self, output: Output) -> Result<(), EngineError> {
        if self.storage.held_messages.must_hold(&output) {
            let link = self.mode.last_link();
            self.storage.held_messages.hold(link, output);
            return Ok(());
        }
        if matches!(output, Output::Lead | Output::Serve | Output::Deliver(_)) {
            self.storage.fail_if_tree_released()?;
        }
        self.measurements.note_output(&output, &self.mode);
        match output {
            Output::Append(batch) => {
                if self.serving {
                    self.measurements.note_append(&self.mode, &self.service, &batch);
                }
                self.storage.append(batch);
            }
            Output::Deliver(batch) => self.deliver(batch)?,
            Output::ToLearner { conn, message } => {
                self.mode.send_to_learner(conn, FromLeader::Zab(message));
            }
            Output::ToLeader(message) => {
                if let Some(link) = self.mode.link() {
                    link.queue(FromLearner::Zab(message));
                }
            }
            Output::AnswerPing { stamp } => {
                let report = self.sessions.answer_ping(stamp);
                self.report_to_leader(report);
            }
            // A member that is shutting down must not vote: if its vote completed a quorum, the new
            // leader would wait for this member until initLimit.
            Output::Notify { .. } if self.is_shutting_down => {}
            Output::Notify { to, notification } => {
                if let Some(peers) = self.mode.peers() {
                    peers.election.send(to, &notification);
                }
            }
            Output::Looking { reason } => {
                warn!(reason, "looking for a leader");
                self.stop_serving()?;
                if let Some(member) = self.mode.member_mut() {
                    member.read_only.start_timer(Instant::now());
                }
                if self.storage.counts_as_empty() && !self.is_shutting_down {
                    let reason = "the leader was lost before its snapshot arrived";
                    return Err(EngineError::ReloadDisk(reason));
                }
            }
            Output::Lead => {
                self.stop_read_only();
                self.sessions.start_lease();
                info!("elected; waiting for a quorum to synchronise");
                self.status_is_stale = true;
                if let Some(peers) = self.mode.peers() {
                    peers.learners.set_leading(true);
                }
            }
            Output::ConnectToLeader { leader } => {
                self.stop_read_only();
                if let Some(peers) = self.mode.peers() {
                    peers.learners.set_following();
                }
                self.connect_to_leader(leader);
            }
            Output::SnapshotToLearner { conn, zxid } => {
                self.flush()?;
                if !self.serving {
                    // The learner stores this configuration with the snapshot.
                    self.write_config_node(self.mode.peers().and_then(Peers::proposed));
                }
                self.storage.send_snapshot(&self.mode, conn, zxid);
            }
            Output::SearchLog { conn, end, log_from } => {
                self.storage.search_log(&self.mode, conn, end, log_from)
            }
            Output::LogToLearner { conn, role, after, log_from } => {
                self.storage.send_log(&self.mode, conn, role, after, log_from)
            }
            Output::CloseLearner { conn, reason } => {
                self.status_is_stale = true;
                self.remove_learner(conn, reason == DisconnectReason::Lagging);
                if let Some(peers) = self.mode.peers() {
                    peers.learners.close(conn, &reason.to_string());
                }
            }
            Output::WriteAcceptedEpoch(epoch) => {
                if let Some(peers) = self.mode.peers() {
                    let epochs = peers.epochs.clone();
                    self.storage.write_before_messages(move || epochs.set_accepted(epoch))?;
                }
                self.status_is_stale = true;
            }
            Output::WriteCurrentEpoch(epoch) => {
                if let Some(peers) = self.mode.peers() {
                    let epochs = peers.epochs.clone();
                    self.storage.write_before_messages(move || epochs.set_current(epoch))?;
                }
                self.status_is_stale = true;
            }
            Output::Truncate { to, reload } => self.truncate(to, reload)?,
            Output::InstallSnapshot { zxid } => self.install_snapshot(zxid)?,
            Output::ConfigProposed(config) => {
                if let Some(peers) = self.mode.peers_mut() {
                    peers.store_proposed_config(config.as_deref(), &self.storage.log)?;
                }
            }
            Output::ConfigReported(config) => {
                if let Some(peers) = self.mode.peers_mut() {
                    peers.note_reported_config(config.as_deref());
                }
            }
            Output::ConfigActivated(config) => {
                self.status_is_stale = true;
                if let Some(peers) = self.mode.peers_mut() {
                    let (address, log) = (&self.client_address, &self.storage.log);
                    peers.activate_config(&config, self.me, &self.service, address, log)?;
                }
            }
            Output::Serve => self.start_serving()?,
        }
        Ok(())
    }

    /// Notes that a file is durable. After the last one, sends the messages that were held.
    pub(super) fn note_file_durable(&mut self) -> Result<(), EngineError> {
        self.storage.held_messages.note_file_durable();
        let last_link = self.mode.last_link();
        while let Some(output) = self.storage.held_messages.release_next(last_link) {
            self.perform(output)?;
        }
        Ok(())
    }

    pub(super) fn report_to_leader(&self, report: ActivityReport) {
        let ActivityReport { stamp, mut touched } = report;
        touched.extend(self.storage.low_disks.ping_mark(&self.mode));
        if let Some(link) = self.mode.link() {
            link.queue(FromLearner::Ping { stamp, touched });
        }
    }

    pub(super) fn remove_learner(&mut self, conn: LearnerConn, is_lagging: bool) {
        self.measurements.remove_learner(conn);
        self.storage.low_disks.remove_learner(conn);
        self.sessions.remove_learner(&self.mode, conn, is_lagging);
    }

    fn connect_to_leader(&mut self, leader: ServerId) {
        let Mode::Member(member) = &mut self.mode else {
            return;
        };
        self.status_is_stale = true;
        self.service.status.write().leader_ip = None;
        member.last_link += 1;
        let observes = member.zab.role() == Role::Observer;
        let (peers, link) = (&mut member.peers, member.last_link);
        member.link = Some(peers.connect_to_leader(leader, observes, link));
    }

    pub(super) fn start_serving(&mut self) -> Result<(), EngineError> {
        self.flush()?;
        let serving = self.mode.serving_role();
        self.writes.preparer.reset();
        self.write_config_node(None);
        if matches!(serving, Serving::Leader | Serving::Standalone) {
            self.sessions.track_all(&self.mode);
            self.sessions.load_password_mode();
        }
        let link = self.mode.link();
        self.service.set_leader_checks_keyed(link.is_none_or(LeaderLink::leader_checks_keyed));
        self.resume_session_closes()?;
        if serving != Serving::Leader {
            self.sessions.start_lease();
        }
        info!(role = serving.as_str(), "serving clients");
        self.serving = true;
        self.measurements.note_serving(serving);
        self.service.status.write().serving_since = Instant::now();
        self.status_is_stale = true;
        self.update_status();
        self.sessions.renew_lease(&self.mode, self.serving);
        self.service.start_serving(serving);
        if let (Serving::Follower, Some(peers)) = (serving, self.mode.peers()) {
            peers.start_observer_master();
        }
        Ok(())
    }

    /// Writes the `proposed`, or else the active configuration to its node. The tree from a leader
    /// or the disk may have another one. Source: `Leader.java` startZkServer, `Learner.java`
    /// syncWithLeader (ZOOKEEPER-2819).
    fn write_config_node(&self, proposed: Option<Config>) {
        if let Mode::Member(_) = &self.mode {
            let (text, version) = match proposed {
                Some(config) => (config.text, config.version),
                None => {
                    let status = self.service.status.read();
                    (status.config_text.clone(), Zxid(status.config_version))
                }
            };
            let mut database = self.service.database.write();
            database.set_config(text.as_bytes(), version, wall_now());
        }
    }

    pub(super) fn stop_serving(&mut self) -> Result<(), EngineError> {
        self.flush()?;
        self.serving = false;
        self.measurements.note_not_serving();
        self.status_is_stale = true;
        self.service.stop_serving();
        if let Some(peers) = self.mode.peers() {
            peers.learners.set_leading(false);
        }
        self.mode.close_link();
        self.discard_requests();
        self.update_status();
        Ok(())
    }

    /// Discards the requests and sessions of a role that has ended.
    pub(super) fn discard_requests(&mut self) {
        self.postponed.clear();
        self.writes.prepared = BatchEncoder::default();
        self.writes.preparer.reset();
        self.sessions.clear();
        self.storage.low_disks.clear_learners();
        self.update_write_refusal();
    }

    pub(super) fn update_write_refusal(&mut self) {
        let low_disks = &self.storage.low_disks;
        let refuses = low_disks.update_refusal(&self.mode, self.me, self.serving, &self.service);
        self.writes.preparer.set_refuses_data(refuses);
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
        self.storage.fail_if_tree_released()?;
        self.flush()?;
        info!("no leader found: serving reads to clients that asked for a read-only server");
        // `serving` stays false, because it means serving as part of the ensemble.
        self.service.start_serving(Serving::ReadOnly);
        self.status_is_stale = true;
        Ok(())
    }

    /// Ends read-only mode when the election ends. Clients must reconnect, because the ensemble
    /// does not know their sessions.
    fn stop_read_only(&mut self) {
        if let Some(member) = self.mode.member_mut() {
            member.read_only.cancel_timer();
        }
        if self.service.serving() == Some(Serving::ReadOnly) {
            self.service.stop_serving();
            self.status_is_stale = true;
        }
    }
}
