//! The engine's loop: it takes events in order, steps the consensus and carries out its outputs.

use super::clock::Clock;
use super::consensus::Mode;
use super::containers::Containers;
use super::digests::Digests;
use super::events::EventQueue;
use super::held_messages::HeldMessages;
use super::hold::{Hold, Route};
use super::measurements::{Measurements, record_queue};
use super::membership::read_config_node;
use super::recovery::{FullDiskBackoff, WaitResult};
use super::sessions::{Revalidation, Sessions};
use super::shortages::Shortages;
use super::syncs::SyncOrigin;
use super::writes::Writes;
use super::{EngineError, EngineEvent, settings};
use crate::peers::PeerEvent;
use crate::status::SharedStatus;
use bytes::Bytes;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::watch;
use tracing::{info, warn};
use zk_config::ServerConfig;
use zk_frontend::{Frontend, WriteRequest};
use zk_metrics::METRICS;
use zk_protocol::client::OpCode;
use zk_protocol::dialect::Capability;
use zk_protocol::ids::{ServerId, Zxid};
use zk_protocol::server_list::HostPort;
use zk_protocol::txn::Request;
use zk_storage::{Disk, DiskEvent};
use zk_tree::sessions::Password;
use zk_zab::wire::{FromLeader, FromLearner, Lease};
use zk_zab::{Input, LeaderMessage, LearnerConn, LearnerMessage, Output, ZabState};

/// Events that are processed before their outputs are flushed: enough for large batches, and few
/// enough for short response times.
const EVENTS_MAX: usize = 4_096;

/// How often a waiting engine updates its heartbeat, which `/live` checks.
pub(super) const HEARTBEAT: Duration = Duration::from_millis(500);

/// A request that must wait while this leader hands over leadership.
pub(super) enum LeaderRequest {
    Submit(WriteRequest),
    /// With a password, if this member must check it after a sync.
    Revalidate(Revalidation, Option<Password>),
    FromLearner {
        conn: LearnerConn,
        message: FromLearner,
    },
}

/// The state of a server.
pub(super) struct Engine {
    pub(super) me: ServerId,
    pub(super) frontend: Arc<Frontend>,
    pub(super) status: Arc<SharedStatus>,
    pub(super) mode: Mode,
    pub(super) disk: Disk,
    pub(super) held_messages: HeldMessages,
    pub(super) shortages: Shortages,
    /// The configuration in effect.
    pub(super) config: watch::Sender<ServerConfig>,
    pub(super) config_changes: watch::Receiver<ServerConfig>,
    pub(super) full_disk_backoff: FullDiskBackoff,
    /// The tree in memory was freed before a leader's snapshot was installed. The disk still has
    /// it.
    pub(super) is_tree_released: bool,
    /// The consensus treats the disk as empty until it installs the leader's snapshot, although the
    /// disk has data.
    pub(super) counts_as_empty: bool,
    pub(super) digests: Digests,
    pub(super) writes: Writes,
    /// Requests that arrived during a handover of leadership, in order. If the handover fails, this
    /// member processes them. Otherwise they go to the next leader: see [`super::hold`].
    pub(super) postponed: VecDeque<LeaderRequest>,
    /// Syncs that the consensus or the leader has not completed, oldest first.
    pub(super) syncs: VecDeque<SyncOrigin>,
    /// Set while this member serves and could hold its connections.
    pub(super) route: Option<Route>,
    pub(super) hold: Option<Hold>,
    /// The last durable transaction, and since when the next one has waited for the disk.
    pub(super) log_stall: Option<(Zxid, Instant)>,
    pub(super) sessions: Sessions,
    pub(super) containers: Containers,
    pub(super) measurements: Measurements,
    /// The address of the client port. A reconfiguration can change it.
    pub(super) client_address: watch::Sender<Option<HostPort>>,
    pub(super) events: EventQueue,
    pub(super) clock: Clock,
    /// Outputs of the consensus that are not carried out yet.
    pub(super) outputs: Vec<Output>,
    /// Whether clients are served as part of the ensemble, or by a standalone server. False in
    /// read-only mode.
    pub(super) serving: bool,
    pub(super) is_shutting_down: bool,
}

impl Engine {
    /// Runs until [`EngineEvent::Shutdown`] or an unrecoverable error. A full disk, damaged files and
    /// [`EngineError::ReloadDisk`] are recoverable.
    pub(super) fn run(mut self) -> Result<(), EngineError> {
        self.report_damage();
        let result = loop {
            let error = match self.run_loop() {
                Err(error) if !self.is_shutting_down => error,
                // Even if the disk failed: nobody would ask this server to stop a second time.
                ended => break ended,
            };
            match self.recover(error) {
                Ok(WaitResult::Resume) => {}
                // There is no unfinished work: it was discarded when the disk became full.
                Ok(WaitResult::Shutdown) => return Ok(()),
                Err(error) => break Err(error),
            }
        };
        self.disconnect_all();
        result.and(self.flush_before_exit())
    }

    /// Keeps all appended transactions, even unacknowledged ones, unless the disk hangs.
    fn flush_before_exit(&mut self) -> Result<(), EngineError> {
        const TIMEOUT: Duration = Duration::from_secs(2);
        self.flush()?;
        if !self.disk.flush_log_within(TIMEOUT)? {
            warn!(
                "the disk is slow or hangs: stopping without its unfinished writes, which this member has not acknowledged"
            );
        }
        Ok(())
    }

    fn run_loop(&mut self) -> Result<(), EngineError> {
        if self.wait_until_loss_accepted()? == WaitResult::Shutdown {
            return Ok(());
        }
        // The consensus starts an election when it is created, so it already has outputs.
        if self.mode.member().is_some() {
            self.measurements.start_election();
        }
        self.carry_out()?;
        match &mut self.mode {
            Mode::Standalone(_) => self.start_serving()?,
            Mode::Member(member) => member.read_only.start_timer(Instant::now()),
        }
        self.flush()?;
        while !self.is_shutting_down {
            self.run_batch(HEARTBEAT)?;
        }
        self.shut_down()
    }

    /// Waits for events or periodic work, but no longer than `wait_max`, and processes them.
    fn run_batch(&mut self, wait_max: Duration) -> Result<(), EngineError> {
        let wait = self.next_deadline().saturating_duration_since(Instant::now());
        let mut first = self.events.wait(wait.min(wait_max));
        self.step_down_if_lease_expired()?;
        if self.config_changes.has_changed().unwrap_or(false) {
            let settings = settings::preparer_settings(&self.config_changes.borrow_and_update());
            self.writes.preparer.set_settings(settings);
        }
        for _ in 0..EVENTS_MAX {
            match first.take().or_else(|| self.events.try_next()) {
                Some(event) => self.handle(event)?,
                None => break,
            }
        }
        self.complete_batch()
    }

    /// Completes a batch of events: runs periodic work that is due, then sends, logs and applies
    /// the results.
    fn complete_batch(&mut self) -> Result<(), EngineError> {
        self.step(Input::Tick)?;
        self.step_down_if_disk_stalls()?;
        self.continue_hold()?;
        self.process_postponed()?;
        self.sessions.report_waiting(&self.mode, self.shortages.own);
        let has_half_tick_passed = self.expire_sessions()?;
        if has_half_tick_passed {
            // For members that have left.
            self.update_dialects();
        }
        self.serve_read_only_if_due()?;
        self.reload_if_loss_accepted()?;
        self.delete_unused_nodes()?;
        self.update_password_mode()?;
        self.flush()?;
        if has_half_tick_passed {
            self.compare_digests_if_due();
        }
        self.update_sendable_end();
        self.publish_lease();
        if self.serving {
            self.disk.start_snapshot_if_due(|| self.frontend.replica.read().freeze())?;
        }
        self.publish_status(has_half_tick_passed);
        Ok(())
    }

    pub(super) fn handle(&mut self, event: EngineEvent) -> Result<(), EngineError> {
        if let EngineEvent::Submit(_, Some(sample)) | EngineEvent::Peer(_, Some(sample)) = event {
            record_queue(&self.mode, 1 + self.events.count(), sample);
        }
        if !matches!(event, EngineEvent::Submit(..)) {
            self.propose_prepared()?;
        }
        match event {
            EngineEvent::Submit(requests, _) => {
                self.prefetch(requests.iter().map(|it| &it.request.body));
                let mut requests = requests.into_iter();
                loop {
                    let prepared = self.prepare_ordinary(requests.as_slice())?;
                    let Some(request) = requests.nth(prepared) else {
                        return Ok(());
                    };
                    self.receive_request(LeaderRequest::Submit(request))?;
                }
            }
            EngineEvent::Revalidate { conn, session, timeout_ms, unchecked } => {
                let request = Revalidation { conn, session, timeout_ms };
                self.receive_request(LeaderRequest::Revalidate(request, unchecked))
            }
            // Repeated at the end of the hold.
            EngineEvent::RequestLease(_) if self.hold.is_some() => Ok(()),
            EngineEvent::RequestLease(activity) => {
                self.sessions.request_lease(activity);
                Ok(())
            }
            EngineEvent::Peer(event, _) => self.handle_peer_event(event),
            EngineEvent::Disk(event) => self.handle_disk_event(event),
            EngineEvent::DiskMeasured { is_low, wanted } => {
                self.shortages.own.is_disk_low = is_low;
                self.publish_syncing_from();
                self.update_write_refusal();
                if wanted.new_log && self.serving {
                    self.disk.roll_log()?;
                }
                if wanted.snapshot && self.serving {
                    self.disk.request_snapshot();
                }
                Ok(())
            }
            EngineEvent::MemoryMeasured { capacity_bytes } => {
                self.shortages.own.capacity_bytes = capacity_bytes;
                self.update_write_refusal();
                Ok(())
            }
            EngineEvent::Restore(restore) => self.restore(restore),
            EngineEvent::Query(query) => {
                query.0(self);
                Ok(())
            }
            EngineEvent::Sync(done) => self.sync_without_session(SyncOrigin::Archiver(done)),
            EngineEvent::HandOver => self.step(Input::HandOver),
            EngineEvent::Shutdown => {
                self.is_shutting_down = true;
                Ok(())
            }
        }
    }

    fn handle_disk_event(&mut self, event: DiskEvent) -> Result<(), EngineError> {
        if self.disk.is_obsolete(&event) {
            return Ok(());
        }
        match event {
            DiskEvent::Persisted { zxid, .. } => self.acknowledge(zxid),
            DiskEvent::Written { .. } => self.release_held_messages(),
            DiskEvent::LogFailed { .. } => Err(self.disk.log_failure().into()),
            DiskEvent::LogSearched { conn, found } => self.step(Input::LogSearched { conn, found }),
            DiskEvent::SnapshotDone(result) => {
                self.disk.finish_snapshot(result);
                Ok(())
            }
        }
    }

    fn handle_peer_event(&mut self, event: PeerEvent) -> Result<(), EngineError> {
        if event.link().is_some_and(|link| !self.mode.is_current_link(link)) {
            return Ok(());
        }
        match event {
            PeerEvent::Notification {
                from,
                dialect,
                notification,
                permit: _held_until_processed,
            } => {
                if let Some(member) = self.mode.member_mut() {
                    member.dialects.record_notification(from, dialect);
                }
                self.step(Input::Notification { from, notification })?;
                self.update_dialects();
                Ok(())
            }
            PeerEvent::FromLearner { conn, messages } => {
                // The consensus sees only its own messages.
                if !messages.iter().all(|it| matches!(it, FromLearner::Zab(_))) {
                    self.step(Input::LearnerActive { conn })?;
                    self.prefetch(messages.iter().filter_map(|message| match message {
                        FromLearner::Request { body, .. } => Some(body),
                        _ => None,
                    }));
                }
                messages
                    .into_iter()
                    .try_for_each(|message| self.receive_from_learner(conn, message))
            }
            PeerEvent::LearnerActive { conn } => self.step(Input::LearnerActive { conn }),
            PeerEvent::LearnerSilent { conn } => self.step(Input::LearnerSilent { conn }),
            PeerEvent::TransferSent { conn, zxid } => self.step(Input::TransferSent { conn, zxid }),
            PeerEvent::LearnerDisconnected { conn } => {
                self.remove_learner(conn);
                self.step(Input::LearnerDisconnected { conn })
            }
            PeerEvent::LeaderConnected { ip, .. } => {
                self.status.write().leader_ip = ip;
                // The leader's tree may be much larger than the one that was measured.
                self.shortages.own.capacity_bytes = None;
                self.step(Input::LeaderConnected)
            }
            PeerEvent::FromLeader { link, messages, read_ahead } => {
                if let Some(member) = self.mode.member_mut() {
                    member.read_ahead.push(read_ahead);
                    member.peers.unanswered_links.reset();
                }
                for message in messages {
                    // The previous message may have closed the connection.
                    if self.mode.is_current_link(link) {
                        self.receive_from_leader(message)?;
                    }
                }
                if self.serves_under_apache() {
                    self.sessions.renew_lease_without_grant();
                }
                Ok(())
            }
            PeerEvent::LeaderActive { .. } => self.step(Input::LeaderActive),
            PeerEvent::SnapshotStarted { .. } => self.release_tree(),
            PeerEvent::SnapshotReceived { snapshot, .. } => {
                let zxid = snapshot.zxid;
                let config = read_config_node(&snapshot.database).map(Box::new);
                if let Some(member) = self.mode.member_mut() {
                    member.received_snapshot = Some(snapshot);
                }
                self.step(Input::Snapshot { zxid, config })
            }
            PeerEvent::SnapshotWriteFailed { error, .. } => Err(error.into()),
            PeerEvent::LeaderDisconnected { reason, .. } => {
                warn!(reason, "the connection to the leader ended");
                self.step(Input::LeaderDisconnected)
            }
        }
    }

    fn receive_from_learner(
        &mut self,
        conn: LearnerConn,
        message: FromLearner,
    ) -> Result<(), EngineError> {
        self.measurements.record_learner_message(conn, &message);
        match message {
            FromLearner::Zab(message @ LearnerMessage::Info { id, dialect, .. }) => {
                if let Some(member) = self.mode.member_mut() {
                    member.dialects.record_handshake(id, dialect);
                }
                self.step(Input::FromLearner { conn, message })?;
                self.update_dialects();
                Ok(())
            }
            FromLearner::Zab(message) => self.step(Input::FromLearner { conn, message }),
            FromLearner::Request { .. } | FromLearner::Revalidate { .. } => {
                self.receive_request(LeaderRequest::FromLearner { conn, message })
            }
            FromLearner::Ping { .. } | FromLearner::Report(_) | FromLearner::Digest { .. } => {
                self.process_learner_message(conn, message)
            }
        }
    }

    fn receive_from_leader(&mut self, message: FromLeader) -> Result<(), EngineError> {
        match message {
            FromLeader::Zab(message) => {
                if let LeaderMessage::Info { dialect, .. } = message {
                    self.receive_leader_info(dialect, Input::FromLeader { message })?;
                    if self.mode.link().is_some() {
                        self.check_new_route();
                    }
                    return Ok(());
                }
                if let LeaderMessage::Diff { zxid } = message {
                    info!(leader_at = %zxid, "synchronising with the leader");
                }
                let metric = match message {
                    LeaderMessage::Proposals(_) => &METRICS.om_proposal_process_time_ms,
                    LeaderMessage::Commit { .. } => &METRICS.om_commit_process_time_ms,
                    _ => return self.step(Input::FromLeader { message }),
                };
                let sample = self.measurements.sample_as_observer_master();
                self.step(Input::FromLeader { message })?;
                if let Some(sample) = sample {
                    metric.add_elapsed_ms(sample);
                }
                Ok(())
            }
            other => {
                self.step(Input::LeaderActive)?;
                self.process_leader_message(other)
            }
        }
    }

    /// Processes a message of the leader that does not concern the consensus.
    fn process_leader_message(&mut self, message: FromLeader) -> Result<(), EngineError> {
        match message {
            FromLeader::Revalidated { session, valid } => {
                // The transaction that created the session may be committed, but not applied yet.
                self.flush()?;
                self.sessions.finish_forwarded_revalidation(&self.mode, session, valid);
            }
            FromLeader::Sync => self.complete_syncs(1)?,
            FromLeader::SessionMoved { session } => {
                self.sessions.disconnect_moved_session(&self.mode, session)
            }
            FromLeader::Lease(Lease { length_ms, voters, refused }) => {
                // A leader that does not serve yet has not decided.
                if !voters.is_apache() || self.serving {
                    self.set_dialect_of_voters(voters);
                }
                self.sessions.receive_lease(&self.mode, length_ms, refused);
            }
            FromLeader::DigestRequest => {
                self.flush()?;
                self.report_digest();
            }
            FromLeader::DigestResult { differs } => self.receive_digest_result(differs)?,
            FromLeader::Zab(_) => {}
        }
        Ok(())
    }

    /// Processes a request, or postpones it until a handover has ended.
    pub(super) fn receive_request(&mut self, request: LeaderRequest) -> Result<(), EngineError> {
        self.process_postponed()?;
        match (request, self.is_handing_over(), &mut self.hold) {
            // Its connection still has it.
            (LeaderRequest::Submit(request), _, Some(hold)) => hold.permits.extend(request.permit),
            // The connection's task repeats its request.
            (LeaderRequest::Revalidate(..), _, Some(_)) => {}
            (request, true, _) => self.postponed.push_back(request),
            (request, false, _) => self.process_request(request)?,
        }
        Ok(())
    }

    fn process_postponed(&mut self) -> Result<(), EngineError> {
        while !self.postponed.is_empty()
            && !self.is_handing_over()
            && let Some(request) = self.postponed.pop_front()
        {
            self.process_request(request)?;
        }
        Ok(())
    }

    fn process_request(&mut self, request: LeaderRequest) -> Result<(), EngineError> {
        match request {
            LeaderRequest::Submit(request) => self.submit(request),
            // A leader accepts revalidations only once this member follows it. The connection's
            // task repeats its request then.
            LeaderRequest::Revalidate(..) if !self.serving => Ok(()),
            // The client may have resumed its session at another member. It must not move back.
            LeaderRequest::Revalidate(request, _)
                if !self.frontend.connections.contains(request.conn) =>
            {
                Ok(())
            }
            LeaderRequest::Revalidate(request, None) => self.revalidate(request),
            LeaderRequest::Revalidate(request, Some(password)) => {
                let sync = Request::internal(request.session, OpCode::SYNC, Bytes::new());
                self.sync(&sync, SyncOrigin::Password(request, password))
            }
            LeaderRequest::FromLearner { conn, message } => {
                self.process_learner_message(conn, message)
            }
        }
    }

    /// Steps the consensus and carries out its outputs.
    pub(super) fn step(&mut self, input: Input) -> Result<(), EngineError> {
        self.propose_prepared()?;
        self.mode.step(self.clock.now(), input, &mut self.outputs);
        self.carry_out()
    }

    /// Carries out the outputs of the consensus, strictly in order.
    fn carry_out(&mut self) -> Result<(), EngineError> {
        let mut outputs = std::mem::take(&mut self.outputs);
        for output in outputs.drain(..) {
            self.perform(output)?;
        }
        // Reuse the allocation, unless a nested step has made another one.
        if self.outputs.is_empty() {
            self.outputs = outputs;
        }
        Ok(())
    }

    /// When [`Engine::complete_batch`] next has periodic work.
    fn next_deadline(&self) -> Instant {
        let consensus = match &self.mode {
            Mode::Member(member) => self.clock.instant_at(member.zab.next_deadline().0),
            Mode::Standalone(_) => Instant::now() + HEARTBEAT,
        };
        let containers = self.containers.next_deadline().unwrap_or(consensus);
        let read_only = self.mode.member().and_then(|member| member.read_only.next_deadline());
        let read_only = read_only.unwrap_or(consensus);
        let sessions = self.sessions.next_deadline(self.may_propose());
        let disk =
            self.held_messages.deadline().map_or(consensus, |at| self.clock.instant_at(at.0));
        let hold = self.hold.as_ref().map_or(consensus, Hold::next_deadline);
        consensus.min(sessions).min(containers).min(read_only).min(disk).min(hold)
    }

    /// Makes a leader step down if its messages wait too long for its disk, and the other voters
    /// could elect one of them.
    fn step_down_if_disk_stalls(&mut self) -> Result<(), EngineError> {
        if self.held_messages.is_holding()
            && let Some(zab) = self.mode.zab()
            && matches!(zab.state(), ZabState::Leading { .. })
            && self.held_messages.take_timeout(self.clock.now(), zab.tick_ms())
            && zab.config().membership.is_quorum_of(|id| id != self.me)
        {
            let reason = "this member was elected, but its disk is slow or hangs: it votes again when the disk has finished its writes";
            return self.step(Input::StepDown { reason });
        }
        Ok(())
    }

    fn serves_under_apache(&self) -> bool {
        self.serving && self.mode.link().is_some() && !self.mode.leader_link_has(Capability::Leases)
    }

    /// Under Apache's leader, every message renews the lease. Call this before processing events:
    /// messages that arrived during a pause of this process must not renew an expired one.
    fn step_down_if_lease_expired(&mut self) -> Result<(), EngineError> {
        if self.serves_under_apache() && self.sessions.is_lease_expired() {
            let reason = "the leader was silent for syncLimit: check the network, and whether this member was paused";
            return self.step(Input::StepDown { reason });
        }
        Ok(())
    }

    /// Closes the clients' connections one after the other, so that they don't all reconnect at once.
    /// Each first gets the results of its submitted writes. Then a leader hands over leadership.
    fn shut_down(&mut self) -> Result<(), EngineError> {
        /// For each of the two parts.
        const PATIENCE: Duration = Duration::from_secs(2);
        const STEP: Duration = Duration::from_millis(2);
        const STEPS_MAX: usize = 500;
        if let Some(peers) = self.mode.peers() {
            // After an old vote on a new connection, the next election would wait for this member.
            peers.election.discard_notifications();
        }
        self.status.write().is_stopping = self.serving;
        let (mut open, mut draining) = (self.frontend.stop_accepting(), Vec::new());
        let (count, started) = (open.len(), Instant::now());
        while self.serving && open.len() + draining.len() > 0 && started.elapsed() < PATIENCE {
            let steps = 1 + started.elapsed().div_duration_f32(STEP) as usize;
            draining.extend(open.drain(count.saturating_sub(steps * count.div_ceil(STEPS_MAX))..));
            draining.retain(|connection| !self.frontend.drain(connection));
            self.run_batch(STEP)?;
        }
        self.step(Input::HandOver)?;
        let started = Instant::now();
        while self.is_handing_over() && started.elapsed() < PATIENCE {
            self.run_batch(STEP)?;
        }
        info!("stopped");
        Ok(())
    }

    /// Whether this leader is handing over leadership. It proposes nothing new until that has
    /// ended.
    fn is_handing_over(&self) -> bool {
        let Some(zab) = self.mode.zab() else {
            return false;
        };
        self.serving && zab.state() == (ZabState::Leading { serving: false })
    }
}
