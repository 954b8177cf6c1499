//! The engine's loop: it takes events in order, steps the consensus and carries out its outputs.

use super::clock::Clock;
use super::consensus::Mode;
use super::containers::Containers;
use super::inbox::{Inbox, Queued};
use super::measurements::{Measurements, record_queue};
use super::membership::read_config_node;
use super::recovery::WaitResult;
use super::sessions::{Revalidation, Sessions, SyncOrigin};
use super::status::publish_role;
use super::storage::{HEARTBEAT, Storage};
use super::writes::Writes;
use super::{EngineError, EngineEvent};
use crate::net::peer::PeerEvent;
use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use std::collections::VecDeque;
use std::mem;
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};
use tokio::sync::watch;
use tracing::{info, warn};
use zk_frontend::{Service, WriteRequest};
use zk_metrics::{METRICS, Sample, set_clock};
use zk_protocol::client::OpCode;
use zk_protocol::ids::ServerId;
use zk_protocol::server_list::HostPort;
use zk_protocol::txn::Request;
use zk_tree::sessions::Password;
use zk_zab::wire::{FromLeader, FromLearner};
use zk_zab::{Input, LeaderMessage, LearnerConn, LearnerMessage, Output, ZabState};

/// Events that are processed before their outputs are flushed: enough for large batches, and few
/// enough for short response times.
const EVENTS_MAX: usize = 4_096;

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

/// The state of a server. Only one thread at a time runs the engine.
pub(super) struct Engine {
    pub(super) me: ServerId,
    pub(super) service: Arc<Service>,
    pub(super) mode: Mode,
    pub(super) storage: Storage,
    pub(super) writes: Writes,
    /// Requests that arrived during a handover of leadership, in order. If the handover fails, this
    /// member processes them. Otherwise [`Service::stop_serving`] interrupts their connections.
    pub(super) postponed: VecDeque<LeaderRequest>,
    pub(super) sessions: Sessions,
    pub(super) containers: Containers,
    pub(super) measurements: Measurements,
    /// The address of the client port. A reconfiguration can change it.
    pub(super) client_address: watch::Sender<Option<HostPort>>,
    /// Cloned for threads that send events to the engine.
    pub(super) events: mpsc::Sender<EngineEvent>,
    pub(super) inbox: Arc<Inbox>,
    pub(super) clock: Clock,
    /// Outputs of the consensus that are not carried out yet.
    pub(super) outputs: Vec<Output>,
    /// Whether clients are served as part of the ensemble, or by a standalone server. False in
    /// read-only mode.
    pub(super) serving: bool,
    pub(super) is_shutting_down: bool,
    pub(super) status_is_stale: bool,
    /// The engine's thread waits for events, so another thread may run the engine.
    pub(super) is_waiting: bool,
    /// When the engine's thread stops waiting at the latest.
    pub(super) wait_deadline: Instant,
    /// An error that occurred while another thread ran the engine.
    pub(super) failure: Option<EngineError>,
}

impl Engine {
    /// Runs until [`EngineEvent::Shutdown`] or an unrecoverable error. A full disk, damaged files and
    /// [`EngineError::ReloadDisk`] are recoverable.
    pub(super) fn run(self, events: &mpsc::Receiver<EngineEvent>) -> Result<(), EngineError> {
        let engine = Arc::new(Mutex::new(self));
        let mut this = engine.lock();
        this.inbox.set_engine(&engine);
        this.storage.report_damage();
        let result = loop {
            let error = match Engine::run_loop(&mut this, events) {
                Err(error) if !this.is_shutting_down => error,
                // Even if the disk failed: nobody would ask this server to stop a second time.
                ended => break ended,
            };
            match this.recover(error, events) {
                Ok(WaitResult::Resume) => {}
                // There is no unfinished work: it was discarded when the disk became full.
                Ok(WaitResult::Shutdown) => return Ok(()),
                Err(error) => break Err(error),
            }
        };
        this.service.stop_serving();
        if let Some(peers) = this.mode.peers() {
            peers.learners.set_leading(false);
        }
        this.mode.close_link();
        // Keep all appended transactions, even unacknowledged ones.
        let flushed = this.flush().and_then(|()| Ok(this.storage.log.flush()?));
        result.and(flushed)
    }

    fn run_loop(
        this: &mut MutexGuard<'_, Engine>,
        events: &mpsc::Receiver<EngineEvent>,
    ) -> Result<(), EngineError> {
        if this.wait_until_loss_accepted(events)? == WaitResult::Shutdown {
            return Ok(());
        }
        // The consensus starts an election when it is created, so it already has outputs.
        if this.mode.member().is_some() {
            this.measurements.note_looking();
        }
        this.carry_out()?;
        match &mut this.mode {
            Mode::Standalone(_) => this.start_serving()?,
            Mode::Member(member) => member.read_only.start_timer(Instant::now()),
        }
        this.flush()?;
        loop {
            let first = match Engine::wait(this, events)? {
                Ok(event) => Some(event),
                Err(mpsc::RecvTimeoutError::Timeout) => None,
                Err(mpsc::RecvTimeoutError::Disconnected) => return Ok(()),
            };
            this.step_down_if_lease_expired()?;
            let batch = first.into_iter().chain(events.try_iter());
            for event in batch.take(EVENTS_MAX) {
                if matches!(event, EngineEvent::Shutdown) {
                    return this.shut_down(events);
                }
                this.handle(event)?;
            }
            this.complete_batch()?;
        }
    }

    /// Completes a batch of events: runs periodic work that is due, then sends, logs and applies
    /// the results.
    fn complete_batch(&mut self) -> Result<(), EngineError> {
        self.step(Input::Tick)?;
        self.process_postponed()?;
        self.expire_sessions()?;
        self.serve_read_only_if_due()?;
        self.reload_if_loss_accepted()?;
        self.delete_unused_nodes()?;
        self.update_password_mode()?;
        self.append_if_idle()?;
        self.flush()?;
        self.storage.log.sync_watermark_if_due()?;
        self.storage.update_sendable_end(&self.mode);
        self.sessions.renew_lease(&self.mode, self.serving);
        if self.serving {
            self.storage.start_snapshot_if_due()?;
        }
        self.update_status();
        Ok(())
    }

    pub(super) fn handle(&mut self, event: EngineEvent) -> Result<(), EngineError> {
        if let EngineEvent::Submit(Queued { sample, .. }) | EngineEvent::Peer(Queued { sample, .. }) =
            event
            && let Some(sample) = sample
        {
            self.measure_queue(sample, sample.at.elapsed());
        }
        if !matches!(event, EngineEvent::Submit(_)) {
            self.propose_prepared()?;
        }
        match event {
            EngineEvent::Submit(queued) => {
                self.prefetch(queued.content.iter().map(|it| &it.request.body));
                let mut requests = queued.content.into_iter();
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
            EngineEvent::Peer(queued) => self.handle_peer_event(queued.content),
            EngineEvent::Wake => Ok(()),
            EngineEvent::Persisted { generation, zxid } => self.note_persisted(generation, zxid),
            EngineEvent::Written { generation }
                if self.storage.log.is_from_this_thread(generation) =>
            {
                self.note_file_durable()
            }
            EngineEvent::Written { .. } => Ok(()),
            EngineEvent::LogFailed { generation }
                if self.storage.log.is_from_this_thread(generation) =>
            {
                Err(self.storage.log.failure().into())
            }
            EngineEvent::LogFailed { .. } => Ok(()),
            EngineEvent::LogSearched { conn, found } => {
                self.step(Input::LogSearched { conn, found })
            }
            EngineEvent::SnapshotDone(result) => {
                self.storage.snapshots.finish(result);
                Ok(())
            }
            EngineEvent::DiskMeasured { is_low, wanted } => {
                self.storage.low_disks.set_own_disk_low(is_low);
                self.storage.publish_syncing_from(&self.mode);
                self.update_write_refusal();
                if wanted.new_log && self.serving {
                    self.storage.log.roll()?;
                }
                if wanted.snapshot && self.serving {
                    self.storage.snapshots.request();
                }
                Ok(())
            }
            EngineEvent::Restore(restore) => self.restore(restore),
            EngineEvent::Query(query) => {
                query.0(self);
                Ok(())
            }
            EngineEvent::Sync(done) => self.sync_without_session(SyncOrigin::Archiver(done)),
            EngineEvent::HandOver => self.step(Input::HandOver),
            // Handled by `run_loop`.
            EngineEvent::Shutdown => Ok(()),
        }
    }

    fn handle_peer_event(&mut self, event: PeerEvent) -> Result<(), EngineError> {
        if matches!(&event, PeerEvent::FromLeader { link, .. } if self.mode.is_current_link(*link))
        {
            self.sessions.note_leader_contact();
        }
        match event {
            PeerEvent::Notification { from, notification, permit: _held_until_processed } => {
                self.step(Input::Notification { from, notification })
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
            PeerEvent::TransferSent { conn, zxid } => self.step(Input::TransferSent { conn, zxid }),
            PeerEvent::LearnerDisconnected { conn, is_lagging } => {
                self.status_is_stale = true;
                self.remove_learner(conn, is_lagging);
                self.step(Input::LearnerDisconnected { conn })
            }
            PeerEvent::LeaderConnected { link, ip } if self.mode.is_current_link(link) => {
                self.service.status.write().leader_ip = ip;
                self.step(Input::LeaderConnected)
            }
            PeerEvent::FromLeader { link, messages, read_ahead }
                if self.mode.is_current_link(link) =>
            {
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
                Ok(())
            }
            PeerEvent::LeaderActive { link } if self.mode.is_current_link(link) => {
                self.step(Input::LeaderActive)
            }
            PeerEvent::ReadDelayed { link } if self.mode.is_current_link(link) => {
                self.suspend_lease_renewal()
            }
            PeerEvent::SnapshotStarted { link } if self.mode.is_current_link(link) => {
                self.release_tree()
            }
            PeerEvent::SnapshotReceived { link, snapshot } if self.mode.is_current_link(link) => {
                let zxid = snapshot.zxid;
                let config = read_config_node(&snapshot.database).map(Box::new);
                if let Some(member) = self.mode.member_mut() {
                    member.received_snapshot = Some(snapshot);
                }
                let stepped = self.step(Input::Snapshot { zxid, config });
                // Free a snapshot that the consensus did not install.
                if let Some(member) = self.mode.member_mut() {
                    member.received_snapshot = None;
                }
                stepped
            }
            PeerEvent::SnapshotWriteFailed { link, error } if self.mode.is_current_link(link) => {
                Err(error.into())
            }
            PeerEvent::LeaderDisconnected { link, reason } if self.mode.is_current_link(link) => {
                warn!(reason, "the connection to the leader ended");
                self.step(Input::LeaderDisconnected)
            }
            PeerEvent::LeaderConnected { .. }
            | PeerEvent::FromLeader { .. }
            | PeerEvent::LeaderActive { .. }
            | PeerEvent::ReadDelayed { .. }
            | PeerEvent::SnapshotStarted { .. }
            | PeerEvent::SnapshotReceived { .. }
            | PeerEvent::SnapshotWriteFailed { .. }
            | PeerEvent::LeaderDisconnected { .. } => Ok(()),
        }
    }

    fn receive_from_learner(
        &mut self,
        conn: LearnerConn,
        message: FromLearner,
    ) -> Result<(), EngineError> {
        self.measurements.note_learner_message(conn, &message);
        match message {
            FromLearner::Zab(message) => {
                // This acknowledges NEWLEADER or UPTODATE: the learner is synchronised now.
                self.status_is_stale |=
                    matches!(message, LearnerMessage::Ack { zxid } if zxid.counter() == 0);
                self.step(Input::FromLearner { conn, message })
            }
            FromLearner::Request { .. } | FromLearner::Revalidate { .. } => {
                self.receive_request(LeaderRequest::FromLearner { conn, message })
            }
            FromLearner::Ping { .. } => self.process_learner_message(conn, message),
        }
    }

    fn receive_from_leader(&mut self, message: FromLeader) -> Result<(), EngineError> {
        match message {
            FromLeader::Zab(message) => {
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
            FromLeader::Sync => {
                // Everything that was committed before the sync must be applied before the answer.
                self.flush()?;
                self.sessions.finish_forwarded_sync(&self.mode);
            }
            FromLeader::SessionMoved { session } => {
                self.sessions.disconnect_moved_session(&self.mode, session)
            }
            FromLeader::Zab(_) => {}
        }
        Ok(())
    }

    /// Processes a request, or postpones it until a handover has ended.
    fn receive_request(&mut self, request: LeaderRequest) -> Result<(), EngineError> {
        self.process_postponed()?;
        if self.is_handing_over() {
            self.postponed.push_back(request);
            return Ok(());
        }
        self.process_request(request)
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
            LeaderRequest::Revalidate(request, None) => {
                self.sessions.revalidate(&self.mode, request);
                Ok(())
            }
            LeaderRequest::Revalidate(request, _) if !self.service.is_connected(request.conn) => {
                Ok(())
            }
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

    /// Waits for the next event or deadline. Other threads may run the engine meanwhile.
    fn wait(
        this: &mut MutexGuard<'_, Engine>,
        events: &mpsc::Receiver<EngineEvent>,
    ) -> Result<Result<EngineEvent, mpsc::RecvTimeoutError>, EngineError> {
        let now = Instant::now();
        let wait = this.next_deadline().saturating_duration_since(now);
        let wait = wait.min(HEARTBEAT);
        this.wait_deadline = now + wait;
        this.is_waiting = true;
        let received = MutexGuard::unlocked(this, || events.recv_timeout(wait));
        if let Some(failure) = this.failure.take() {
            if let Ok(event) = received {
                // Can't fail: the caller has the receiver.
                let _sent = this.events.send(event);
            }
            return Err(failure);
        }
        if !mem::take(&mut this.is_waiting) {
            // Another thread has panicked while it ran the engine.
            return Err(EngineError::EngineStopped);
        }
        Ok(received)
    }

    fn next_deadline(&self) -> Instant {
        let consensus = match &self.mode {
            Mode::Member(member) => self.clock.instant_at(member.zab.next_deadline().0),
            Mode::Standalone(_) => Instant::now() + HEARTBEAT,
        };
        let containers = self.containers.next_deadline().unwrap_or(consensus);
        let read_only = self.mode.member().and_then(|member| member.read_only.next_deadline());
        let read_only = read_only.unwrap_or(consensus);
        let closes_sessions = self.may_propose() && !self.is_shutting_down;
        let sessions = self.sessions.next_deadline(closes_sessions);
        consensus.min(sessions).min(containers).min(read_only)
    }

    /// Processes an event while the engine's thread waits.
    pub(super) fn process_peer_event(&mut self, event: PeerEvent) -> Result<(), PeerEvent> {
        self.run_while_waiting(|this| {
            this.step_down_if_lease_expired()?;
            this.handle_peer_event(event)?;
            this.complete_batch()
        });
        Ok(())
    }

    /// Forwards clients' requests to the leader while the engine's thread waits. Returns the
    /// requests if this member must do more than forward them: the caller holds its connection's
    /// lock, which any other processing may need.
    pub(super) fn forward_requests(
        &mut self,
        requests: Vec<WriteRequest>,
    ) -> Result<(), Vec<WriteRequest>> {
        if !self.serving || self.mode.link().is_none() || self.sessions.has_local_sessions() {
            return Err(requests);
        }
        self.run_while_waiting(|this| {
            for request in requests {
                this.submit(request)?;
            }
            if let Some(link) = this.mode.link() {
                link.flush_soon();
            }
            Ok(())
        });
        Ok(())
    }

    fn run_while_waiting(&mut self, run: impl FnOnce(&mut Self) -> Result<(), EngineError>) {
        self.is_waiting = false;
        match run(self) {
            Ok(()) => self.is_waiting = true,
            Err(error) => self.failure = Some(error),
        }
    }

    /// Whether another thread that has run the engine must wake the engine's thread.
    pub(super) fn must_wake(&self) -> bool {
        self.failure.is_some() || self.next_deadline() < self.wait_deadline
    }

    /// Makes a learner step down if its lease has expired. Call this before processing events:
    /// after a pause of this process, messages that arrived during the pause must not renew the
    /// lease.
    fn step_down_if_lease_expired(&mut self) -> Result<(), EngineError> {
        let follows = self.serving && self.mode.link().is_some();
        if follows && self.sessions.is_lease_expired() {
            let reason = "the leader was silent or this member lagged for syncLimit: check the network, and whether this member was paused or its disk is slow";
            return self.step(Input::StepDown { reason });
        }
        Ok(())
    }

    /// See [`Sessions::suspend_lease_renewal`].
    pub(super) fn suspend_lease_renewal(&mut self) -> Result<(), EngineError> {
        let origin = self.sessions.suspend_lease_renewal();
        self.sync_without_session(origin)
    }

    /// Completes pending writes, so that clients get their results, for at most `PATIENCE`. A
    /// leader hands over leadership, so that the other members need not wait for a timeout.
    fn shut_down(&mut self, events: &mpsc::Receiver<EngineEvent>) -> Result<(), EngineError> {
        const PATIENCE: Duration = Duration::from_secs(2);
        self.is_shutting_down = true;
        if let Some(peers) = self.mode.peers() {
            // After an old vote on a new connection, the next election would wait for this member.
            peers.election.discard_notifications();
        }
        self.step(Input::HandOver)?;
        self.flush()?;
        let deadline = Instant::now() + PATIENCE;
        while !self.is_idle() && Instant::now() < deadline {
            let until = deadline.min(self.next_deadline());
            let event = match events.recv_timeout(until.saturating_duration_since(Instant::now())) {
                Ok(event) => event,
                Err(mpsc::RecvTimeoutError::Timeout) => {
                    self.step(Input::Tick)?;
                    self.flush()?;
                    continue;
                }
                Err(mpsc::RecvTimeoutError::Disconnected) => break,
            };
            // Accept no new work, only events that complete pending work.
            let completes = matches!(
                event,
                EngineEvent::Persisted { .. } | EngineEvent::Written { .. } | EngineEvent::Peer(_)
            );
            if completes {
                self.handle(event)?;
                self.flush()?;
            }
        }
        info!("stopped");
        Ok(())
    }

    fn is_idle(&self) -> bool {
        match &self.mode {
            Mode::Member(member) => {
                !self.serving
                    || (member.zab.history().pending().is_empty() && !self.is_handing_over())
            }
            Mode::Standalone(standalone) => standalone.is_idle(),
        }
    }

    /// Whether this leader is handing over leadership. It proposes nothing new until that has
    /// ended.
    fn is_handing_over(&self) -> bool {
        let Some(zab) = self.mode.zab() else {
            return false;
        };
        self.serving && zab.state() == (ZabState::Leading { serving: false })
    }

    /// Updates the heartbeat, and the rest of the status if it may have changed.
    pub(super) fn update_status(&mut self) {
        let mut status = self.service.status.write();
        status.heartbeat = Instant::now();
        set_clock(status.heartbeat - self.clock.started);
        if let Some(zab) = self.mode.zab() {
            status.commit_log_bytes = zab.history().recent_bytes();
        }
        if !self.status_is_stale {
            return;
        }
        self.status_is_stale = false;
        let (queued, removed) = self.writes.preparer.change_counts();
        METRICS.outstanding_changes_queued.set(queued);
        METRICS.outstanding_changes_removed.set(removed);
        self.measurements.record_learner_writes();
        status.pending_syncs = self.sessions.held_sync_count();
        publish_role(&mut status, self.me, &self.mode, &mut self.measurements);
    }

    pub(super) fn measure_queue(&self, sample: Sample, waited: Duration) {
        record_queue(&self.mode, self.inbox.len(), sample, waited);
    }
}
