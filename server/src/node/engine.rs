//! The engine's loop: it takes events in order, steps the consensus and carries out its outputs.

use super::clock::ClockReading;
use super::containers::Containers;
use super::disk::{Disk, HEARTBEAT};
use super::full_disk::{FullDiskBackoff, WaitResult};
use super::held::HeldMessages;
use super::inbox::{Inbox, Queued};
use super::log_thread::LogThread;
use super::low_disks::LowDisks;
use super::measurements::Measurements;
use super::observer_masters::ObserverMasters;
use super::passwords::UncheckedPassword;
use super::read_only::ReadOnly;
use super::requests::{Sessions, SyncOrigin};
use super::snapshots::Snapshots;
use super::standalone::Standalone;
use super::transfers::LogSource;
use super::{NodeError, NodeEvent};
use crate::ensemble::{Ensemble, HostPort, PeerAddress};
use crate::ids::{ConnId, ServerId, SessionId};
use crate::jute::SharedEncoder;
use crate::metrics::METRICS;
use crate::net::peer::{
    ElectionNet, LeaderLink, LeaderSnapshot, LearnerNet, LinkSettings, PeerEvent, PeerSink,
    ReadAheadPermit,
};
use crate::quorum_proto::{FromLeader, FromLearner};
use crate::service::{Service, WriteRequest};
use crate::sessions::Password;
use crate::storage::{Damage, DynamicConfigFiles, EpochFiles};
use crate::txn::{Preparer, TxnEntry};
use crate::zab::{
    Entry, Input, LeaderMessage, LearnerConn, LearnerMessage, NowMs, Output, Zab, ZabState,
};
use parking_lot::{Mutex, MutexGuard};
use std::collections::{BTreeMap, VecDeque};
use std::mem;
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};
use tokio::sync::watch;
use tracing::{info, warn};

/// Events that are processed before their outputs are flushed: enough for large batches, and few
/// enough for short response times.
const EVENTS_MAX: usize = 4_096;

/// How transactions are ordered and committed.
pub(super) enum Mode {
    /// By this server, without an ensemble.
    Standalone(Standalone),
    /// By the consensus of an ensemble.
    Member(Box<Member>),
}

/// State that only a member of an ensemble has.
pub(super) struct Member {
    pub(super) zab: Zab,
    pub(super) peers: Peers,
    /// The connection to the leader.
    pub(super) link: Option<LeaderLink>,
    /// The number of the last connection to a leader.
    pub(super) last_link: u64,
    /// The leader's snapshot, until the consensus installs it.
    pub(super) received_snapshot: Option<LeaderSnapshot>,
    /// Permits of the leader's transactions that are not passed to the log yet.
    pub(super) read_ahead: Vec<ReadAheadPermit>,
    pub(super) read_only: ReadOnly,
}

/// A request that must wait while this leader hands over leadership.
pub(super) enum LeaderRequest {
    Submit(WriteRequest),
    Revalidate {
        conn: ConnId,
        session: SessionId,
        timeout_ms: i32,
        unchecked: Option<Password>,
    },
    FromLearner {
        conn: LearnerConn,
        message: FromLearner,
    },
}

/// The connections to other members, and what is known about the members.
pub(super) struct Peers {
    pub(super) election: ElectionNet,
    pub(super) learners: LearnerNet,
    /// Each member's quorum port, where learners connect to a leader.
    pub(super) quorum_addresses: BTreeMap<ServerId, HostPort>,
    /// Followers that serve observers.
    pub(super) observer_masters: ObserverMasters,
    /// The active configuration.
    pub(super) active: Ensemble,
    /// The proposed configuration.
    pub(super) proposed: Option<Ensemble>,
    /// A newer configuration that a peer reports as proposed.
    pub(super) reported: Option<Ensemble>,
    pub(super) files: DynamicConfigFiles,
    pub(super) standalone_enabled: bool,
    /// Where this member listens for other members.
    pub(super) own_address: PeerAddress,
    /// `quorumListenOnAllIPs`.
    pub(super) listen_on_all_ips: bool,
    pub(super) link_settings: LinkSettings,
    pub(super) sink: PeerSink,
    /// The runtime of the connections between members.
    pub(super) runtime: tokio::runtime::Handle,
    pub(super) epochs: EpochFiles,
}

/// This server's files, and how they differ from the state in memory.
pub(super) struct Storage {
    pub(super) disk: Disk,
    pub(super) log: LogThread,
    pub(super) log_source: LogSource,
    pub(super) snapshots: Snapshots,
    pub(super) full_disk_backoff: FullDiskBackoff,
    pub(super) low_disks: LowDisks,
    /// Why the disk may lack acknowledged transactions. Cleared when a leader's snapshot is
    /// installed, or when an administrator accepts the loss.
    pub(super) damage: Option<Damage>,
    /// Transactions that are not passed to the log thread yet.
    pub(super) to_log: Vec<Entry>,
    pub(super) held_messages: HeldMessages,
    /// The tree in memory was freed before a leader's snapshot was installed. The disk still has
    /// it.
    pub(super) tree_released: bool,
    /// The consensus treats the disk as empty until it installs the leader's snapshot, although the
    /// disk has data.
    pub(super) counts_as_empty: bool,
}

/// Writes between the client's request and the tree.
pub(super) struct Writes {
    pub(super) preparer: Preparer,
    pub(super) encoder: SharedEncoder,
    /// This leader's proposals, parsed, oldest first.
    pub(super) proposed: VecDeque<TxnEntry>,
    /// Committed transactions that are not applied yet.
    pub(super) deliveries: Vec<TxnEntry>,
    /// Requests that arrived during a handover of leadership, in order. If the handover fails, this
    /// member processes them. Otherwise it closes their connections.
    pub(super) postponed: VecDeque<LeaderRequest>,
}

/// The state of a server. Only one thread at a time runs the engine.
pub(super) struct Engine {
    pub(super) me: ServerId,
    pub(super) service: Arc<Service>,
    pub(super) mode: Mode,
    pub(super) storage: Storage,
    pub(super) writes: Writes,
    pub(super) sessions: Sessions,
    pub(super) containers: Containers,
    pub(super) measurements: Measurements,
    /// The address of the client port. A reconfiguration can change it.
    pub(super) client_address: watch::Sender<Option<HostPort>>,
    /// Cloned for threads that send events to the engine.
    pub(super) events: mpsc::Sender<NodeEvent>,
    pub(super) inbox: Arc<Inbox>,
    pub(super) started: Instant,
    pub(super) clock: ClockReading,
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
    pub(super) failure: Option<NodeError>,
}

impl Engine {
    pub(super) fn member(&self) -> Option<&Member> {
        match &self.mode {
            Mode::Standalone(_) => None,
            Mode::Member(member) => Some(member),
        }
    }

    pub(super) fn member_mut(&mut self) -> Option<&mut Member> {
        match &mut self.mode {
            Mode::Standalone(_) => None,
            Mode::Member(member) => Some(member),
        }
    }

    pub(super) fn zab(&self) -> Option<&Zab> {
        self.member().map(|member| &member.zab)
    }

    pub(super) fn peers(&self) -> Option<&Peers> {
        self.member().map(|member| &member.peers)
    }

    pub(super) fn peers_mut(&mut self) -> Option<&mut Peers> {
        self.member_mut().map(|member| &mut member.peers)
    }

    /// The connection to the leader.
    pub(super) fn link(&self) -> Option<&LeaderLink> {
        self.member()?.link.as_ref()
    }

    /// The number of the last connection to a leader.
    pub(super) fn last_link(&self) -> u64 {
        self.member().map_or(0, |member| member.last_link)
    }

    pub(super) fn close_link(&mut self) {
        if let Some(member) = self.member_mut() {
            member.link = None;
        }
    }

    /// Runs until [`NodeEvent::Shutdown`] or an unrecoverable error. A full disk, damaged files and
    /// [`NodeError::ReloadDisk`] are recoverable.
    pub(super) fn run(self, events: &mpsc::Receiver<NodeEvent>) -> Result<(), NodeError> {
        let engine = Arc::new(Mutex::new(self));
        let mut this = engine.lock();
        this.inbox.set_engine(&engine);
        this.report_damage();
        let result = loop {
            let mut ended = Engine::run_loop(&mut this, events);
            if this.is_shutting_down {
                // Even if the disk failed: nobody would ask this server to stop a second time.
                break ended;
            }
            if let Err(NodeError::Storage(_)) = ended {
                METRICS.unrecoverable_error_count.add(1);
            }
            let reason = match &ended {
                Err(NodeError::ReloadDisk(reason)) => Some((*reason).to_owned()),
                Err(NodeError::Storage(problem)) if problem.is_damage() => {
                    Some(problem.to_string())
                }
                _ => None,
            };
            if let Some(reason) = reason {
                ended = this.rejoin_from_disk(&reason);
                if ended.is_ok() {
                    continue;
                }
            }
            let problem = match ended {
                Err(NodeError::Storage(problem)) if problem.is_disk_full() => problem,
                result => break result,
            };
            match this.wait_for_disk_space(&problem, events) {
                Ok(WaitResult::Resume) => {}
                // There is no unfinished work: it was discarded when the disk became full.
                Ok(WaitResult::Shutdown) => return Ok(()),
                Err(error) => break Err(error),
            }
        };
        this.service.stop_serving();
        if let Some(peers) = this.peers() {
            peers.learners.set_leading(false);
        }
        this.close_link();
        // Keep all appended transactions, even unacknowledged ones.
        let flushed = this.flush().and_then(|()| Ok(this.storage.log.flush()?));
        result.and(flushed)
    }

    fn run_loop(
        this: &mut MutexGuard<'_, Engine>,
        events: &mpsc::Receiver<NodeEvent>,
    ) -> Result<(), NodeError> {
        if this.wait_until_loss_accepted(events)? == WaitResult::Shutdown {
            return Ok(());
        }
        // The consensus starts an election when it is created, so it already has outputs.
        if this.member().is_some() {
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
                if matches!(event, NodeEvent::Shutdown) {
                    return this.shut_down(events);
                }
                this.handle(event)?;
            }
            this.complete_batch()?;
        }
    }

    /// Waits for the next event or deadline. Other threads may run the engine meanwhile.
    fn wait(
        this: &mut MutexGuard<'_, Engine>,
        events: &mpsc::Receiver<NodeEvent>,
    ) -> Result<Result<NodeEvent, mpsc::RecvTimeoutError>, NodeError> {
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
            return Err(NodeError::EngineStopped);
        }
        Ok(received)
    }

    /// Processes an event while the engine's thread waits.
    pub(super) fn process_peer_event(&mut self, event: PeerEvent) -> Result<(), PeerEvent> {
        self.run_while_waiting(|this| {
            this.step_down_if_lease_expired()?;
            this.read_clock();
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
        if !self.serving || self.link().is_none() || self.sessions.local.is_some() {
            return Err(requests);
        }
        self.run_while_waiting(|this| {
            for request in requests {
                this.submit(request)?;
            }
            if let Some(link) = this.link() {
                link.flush_soon();
            }
            Ok(())
        });
        Ok(())
    }

    fn run_while_waiting(&mut self, run: impl FnOnce(&mut Self) -> Result<(), NodeError>) {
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

    /// Completes a batch of events: runs periodic work that is due, then sends, logs and applies
    /// the results.
    fn complete_batch(&mut self) -> Result<(), NodeError> {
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
        self.update_sendable_end();
        self.renew_lease();
        self.start_snapshot_if_due()?;
        self.update_status();
        Ok(())
    }

    /// Completes pending writes, so that clients get their results, for at most `PATIENCE`. A
    /// leader hands over leadership, so that the other members need not wait for a timeout.
    fn shut_down(&mut self, events: &mpsc::Receiver<NodeEvent>) -> Result<(), NodeError> {
        const PATIENCE: Duration = Duration::from_secs(2);
        self.is_shutting_down = true;
        self.step(Input::HandOver)?;
        self.flush()?;
        let deadline = Instant::now() + PATIENCE;
        while !self.is_idle() && Instant::now() < deadline {
            let until = deadline.min(self.next_deadline());
            let event = match events.recv_timeout(until.saturating_duration_since(Instant::now())) {
                Ok(event) => event,
                Err(mpsc::RecvTimeoutError::Timeout) => {
                    self.step(Input::Tick)?;
                    continue;
                }
                Err(mpsc::RecvTimeoutError::Disconnected) => break,
            };
            // Accept no new work, only events that complete pending work.
            let completes = matches!(
                event,
                NodeEvent::Persisted { .. } | NodeEvent::Written { .. } | NodeEvent::Peer(_)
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
        let Some(zab) = self.zab() else {
            return false;
        };
        self.serving && zab.state() == (ZabState::Leading { serving: false })
    }

    /// Processes a request, or postpones it until a handover has ended.
    fn receive_request(&mut self, request: LeaderRequest) -> Result<(), NodeError> {
        self.process_postponed()?;
        if self.is_handing_over() {
            self.writes.postponed.push_back(request);
            return Ok(());
        }
        self.process_request(request)
    }

    fn process_postponed(&mut self) -> Result<(), NodeError> {
        while !self.writes.postponed.is_empty()
            && !self.is_handing_over()
            && let Some(request) = self.writes.postponed.pop_front()
        {
            self.process_request(request)?;
        }
        Ok(())
    }

    fn process_request(&mut self, request: LeaderRequest) -> Result<(), NodeError> {
        match request {
            LeaderRequest::Submit(request) => self.submit(request),
            LeaderRequest::Revalidate {
                conn,
                session,
                timeout_ms,
                unchecked: None,
            } => {
                self.revalidate(conn, session, timeout_ms);
                Ok(())
            }
            LeaderRequest::Revalidate {
                conn,
                session,
                timeout_ms,
                unchecked: Some(password),
            } => self.check_password_after_sync(UncheckedPassword {
                conn,
                session,
                timeout_ms,
                password,
            }),
            LeaderRequest::FromLearner { conn, message } => {
                self.process_learner_message(conn, message)
            }
        }
    }

    pub(super) fn now(&self) -> NowMs {
        NowMs(u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX))
    }

    fn read_clock(&mut self) {
        self.clock = ClockReading::new(self.now());
    }

    /// The time of [`Engine::now`] in the type that sessions use.
    pub(super) fn now_ms(&self) -> i64 {
        i64::try_from(self.now().0).unwrap_or(i64::MAX)
    }

    fn next_deadline(&self) -> Instant {
        let consensus = match &self.mode {
            Mode::Member(member) => {
                self.started + Duration::from_millis(member.zab.next_deadline().0)
            }
            Mode::Standalone(_) => Instant::now() + HEARTBEAT,
        };
        let containers = self.containers.next_deadline().unwrap_or(consensus);
        let read_only = self
            .member()
            .and_then(|member| member.read_only.next_deadline());
        let read_only = read_only.unwrap_or(consensus);
        let sessions = self.next_session_deadline();
        consensus.min(sessions).min(containers).min(read_only)
    }

    pub(super) fn handle(&mut self, event: NodeEvent) -> Result<(), NodeError> {
        self.read_clock();
        if let NodeEvent::Submit(Queued { sample, .. }) | NodeEvent::Peer(Queued { sample, .. }) =
            event
            && let Some(sample) = sample
        {
            self.measure_queue(sample, sample.at.elapsed());
        }
        match event {
            NodeEvent::Submit(queued) => queued
                .content
                .into_iter()
                .try_for_each(|request| self.receive_request(LeaderRequest::Submit(request))),
            NodeEvent::Revalidate {
                conn,
                session,
                timeout_ms,
                unchecked,
            } => self.receive_request(LeaderRequest::Revalidate {
                conn,
                session,
                timeout_ms,
                unchecked,
            }),
            NodeEvent::Peer(queued) => self.handle_peer_event(queued.content),
            NodeEvent::Wake => Ok(()),
            NodeEvent::Persisted { generation, zxid } => {
                if generation == self.storage.log.generation() {
                    self.measure_durable(zxid);
                    self.step(Input::Persisted { zxid })
                } else {
                    Ok(())
                }
            }
            NodeEvent::Written { generation }
                if self.storage.log.is_from_this_thread(generation) =>
            {
                self.note_write_finished()
            }
            NodeEvent::Written { .. } => Ok(()),
            NodeEvent::LogFailed { generation }
                if self.storage.log.is_from_this_thread(generation) =>
            {
                Err(self.storage.log.failure().into())
            }
            NodeEvent::LogFailed { .. } => Ok(()),
            NodeEvent::LogSearched { conn, found } => self.step(Input::LogSearched { conn, found }),
            NodeEvent::SnapshotDone(result) => {
                self.storage.snapshots.finish(result);
                Ok(())
            }
            NodeEvent::DiskMeasured { is_low, wanted } => {
                self.storage.low_disks.includes_own = is_low;
                self.publish_syncing_from();
                self.update_write_refusal();
                if wanted.new_log && self.serving {
                    self.storage.log.roll()?;
                }
                if wanted.snapshot && self.serving {
                    self.storage.snapshots.request();
                }
                Ok(())
            }
            NodeEvent::Restore(restore) => self.restore(restore),
            NodeEvent::Query(query) => {
                query.0(self);
                Ok(())
            }
            NodeEvent::Sync(done) => self.sync_without_session(SyncOrigin::Archiver(done)),
            NodeEvent::HandOver => self.step(Input::HandOver),
            // Handled by `run_loop`.
            NodeEvent::Shutdown => Ok(()),
        }
    }

    fn handle_peer_event(&mut self, event: PeerEvent) -> Result<(), NodeError> {
        if matches!(&event, PeerEvent::FromLeader { link, .. } if self.is_current(*link)) {
            let now_ms = self.now_ms();
            self.sessions.lease.note_contact(now_ms);
        }
        match event {
            PeerEvent::Notification {
                from,
                notification,
                permit: _held_until_processed,
            } => self.step(Input::Notification { from, notification }),
            PeerEvent::FromLearner { conn, messages } => {
                // The consensus sees only its own messages.
                if !messages.iter().all(|it| matches!(it, FromLearner::Zab(_))) {
                    self.step(Input::LearnerActive { conn })?;
                }
                messages
                    .into_iter()
                    .try_for_each(|message| self.receive_from_learner(conn, message))
            }
            PeerEvent::LearnerActive { conn } => self.step(Input::LearnerActive { conn }),
            PeerEvent::TransferSent { conn, zxid } => self.step(Input::TransferSent { conn, zxid }),
            PeerEvent::LearnerDisconnected { conn } => {
                self.status_is_stale = true;
                self.remove_learner(conn);
                self.step(Input::LearnerDisconnected { conn })
            }
            PeerEvent::LeaderConnected { link, ip } if self.is_current(link) => {
                self.service.status.write().leader_ip = ip;
                self.step(Input::LeaderConnected)
            }
            PeerEvent::FromLeader {
                link,
                messages,
                read_ahead,
            } if self.is_current(link) => {
                if let Some(member) = self.member_mut() {
                    member.read_ahead.push(read_ahead);
                }
                for message in messages {
                    // The previous message may have closed the connection.
                    if self.is_current(link) {
                        self.receive_from_leader(message)?;
                    }
                }
                Ok(())
            }
            PeerEvent::LeaderActive { link } if self.is_current(link) => {
                self.step(Input::LeaderActive)
            }
            PeerEvent::SnapshotStarted { link } if self.is_current(link) => self.release_tree(),
            PeerEvent::SnapshotReceived { link, snapshot } if self.is_current(link) => {
                let zxid = snapshot.zxid;
                if let Some(member) = self.member_mut() {
                    member.received_snapshot = Some(snapshot);
                }
                let message = LeaderMessage::Snap { zxid };
                let stepped = self.step(Input::FromLeader { message });
                // Free a snapshot that the consensus did not install.
                if let Some(member) = self.member_mut() {
                    member.received_snapshot = None;
                }
                stepped
            }
            PeerEvent::SnapshotWriteFailed { link, error } if self.is_current(link) => {
                Err(error.into())
            }
            PeerEvent::LeaderDisconnected { link, reason } if self.is_current(link) => {
                warn!(reason, "the connection to the leader ended");
                self.step(Input::LeaderDisconnected)
            }
            PeerEvent::LeaderConnected { .. }
            | PeerEvent::FromLeader { .. }
            | PeerEvent::LeaderActive { .. }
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
    ) -> Result<(), NodeError> {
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

    fn receive_from_leader(&mut self, message: FromLeader) -> Result<(), NodeError> {
        match message {
            FromLeader::Zab(message) => {
                if let LeaderMessage::Diff { zxid } = message {
                    info!(leader_at = %zxid, "synchronising with the leader");
                }
                let metric = match message {
                    LeaderMessage::Proposal { .. } => &METRICS.om_proposal_process_time_ms,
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

    fn is_current(&self, link: u64) -> bool {
        let member = self.member();
        member.is_some_and(|member| member.link.is_some() && member.last_link == link)
    }

    /// Steps the consensus and carries out its outputs.
    pub(super) fn step(&mut self, input: Input) -> Result<(), NodeError> {
        match input {
            Input::Propose { .. }
            | Input::FromLeader {
                message: LeaderMessage::Proposal { .. },
            } => {}
            _ => self.read_clock(),
        }
        match &mut self.mode {
            Mode::Member(member) => member.zab.step(self.clock.now, input, &mut self.outputs),
            Mode::Standalone(standalone) => match input {
                Input::Propose { entry } => standalone.propose(entry, &mut self.outputs),
                Input::Persisted { zxid } => standalone.persisted(zxid, &mut self.outputs),
                _ => {}
            },
        }
        self.carry_out()
    }

    /// Carries out the outputs of the consensus, strictly in order.
    fn carry_out(&mut self) -> Result<(), NodeError> {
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
}
