//! Carries out the outputs of the consensus.

use super::NodeError;
use super::disk::run_with_heartbeat;
use super::engine::{Engine, Mode};
use super::measurements::record_applied_batch;
use super::requests::wall_now;
use crate::ids::{ServerId, Zxid};
use crate::jute::{Reader, Record};
use crate::metrics::{Site, sample};
use crate::net::peer::{LeaderLink, LeaderSnapshot, ToLearner};
use crate::quorum_proto::{FromLeader, FromLearner};
use crate::service::Serving;
use crate::storage::{Damage, StorageError};
use crate::tree::Database;
use crate::txn::TxnEntry;
use crate::zab::{Entry, Input, Output, Role, ZabState};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tracing::{error, info, warn};

/// The reason of [`NodeError::ReloadDisk`] when the tree is needed but was freed.
pub(super) const TREE_RELEASED: &str =
    "the leader's snapshot did not arrive, and this member has already freed its own tree";

impl Engine {
    pub(super) fn perform(&mut self, output: Output) -> Result<(), NodeError> {
        if self.must_hold(&output) {
            self.hold(output);
            return Ok(());
        }
        let needs_tree = matches!(output, Output::Deliver(_) | Output::Lead | Output::Serve);
        if needs_tree && self.storage.tree_released {
            return Err(NodeError::ReloadDisk(TREE_RELEASED));
        }
        self.measure_output(&output);
        match output {
            Output::Append(entry) => self.storage.to_log.push(entry),
            Output::Deliver(entry) => self.deliver(entry)?,
            Output::ToLearner { conn, message } => {
                if let Some(peers) = self.peers() {
                    let message = ToLearner::Message(FromLeader::Zab(message));
                    peers.learners.queue(conn, message);
                }
            }
            Output::ToLeader(message) => {
                if let Some(link) = self.link() {
                    link.queue(FromLearner::Zab(message));
                }
            }
            Output::AnswerPing { stamp } => self.answer_ping(stamp),
            // A member that is shutting down must not vote: if its vote completed a quorum, the new
            // leader would wait for this member until initLimit.
            Output::Notify { .. } if self.is_shutting_down => {}
            Output::Notify { to, notification } => {
                if let Some(peers) = self.peers() {
                    peers.election.send(to, &notification);
                }
            }
            Output::Looking { reason } => {
                warn!(reason, "looking for a leader");
                self.stop_serving()?;
                if let Some(member) = self.member_mut() {
                    member.read_only.start_timer(Instant::now());
                }
                if self.storage.counts_as_empty && !self.is_shutting_down {
                    let reason = "the leader was lost before its snapshot arrived";
                    return Err(NodeError::ReloadDisk(reason));
                }
            }
            Output::Lead => {
                self.stop_read_only();
                info!("elected; waiting for a quorum to synchronise");
                self.status_is_stale = true;
                if let Some(peers) = self.peers() {
                    peers.learners.set_leading(true);
                }
            }
            Output::ConnectToLeader { leader } => {
                self.stop_read_only();
                if let Some(peers) = self.peers() {
                    peers.learners.set_following();
                }
                self.connect_to_leader(leader);
            }
            Output::SnapshotToLearner { conn, zxid } => self.send_snapshot(conn, zxid)?,
            Output::SearchLog {
                conn,
                end,
                log_from,
            } => self.search_log(conn, end, log_from),
            Output::LogToLearner {
                conn,
                role,
                after,
                log_from,
            } => self.send_log(conn, role, after, log_from),
            Output::CloseLearner { conn, reason } => {
                self.status_is_stale = true;
                self.remove_learner(conn);
                if let Some(peers) = self.peers() {
                    peers.learners.close(conn, reason);
                }
            }
            Output::WriteAcceptedEpoch(epoch) => {
                if let Some(peers) = self.peers() {
                    let epochs = peers.epochs.clone();
                    self.write_before_messages(move || epochs.set_accepted(epoch))?;
                }
                self.status_is_stale = true;
            }
            Output::WriteCurrentEpoch(epoch) => {
                if let Some(peers) = self.peers() {
                    let epochs = peers.epochs.clone();
                    self.write_before_messages(move || epochs.set_current(epoch))?;
                }
                self.status_is_stale = true;
            }
            Output::Truncate { to, reload } => self.truncate(to, reload)?,
            Output::InstallSnapshot { zxid } => self.install_snapshot(zxid)?,
            Output::ConfigProposed(config) => self.store_proposed_config(config.as_deref())?,
            Output::ConfigReported(config) => self.note_reported_config(config.as_deref()),
            Output::ConfigActivated(config) => self.activate_config(&config)?,
            Output::Serve => self.start_serving()?,
        }
        Ok(())
    }

    fn deliver(&mut self, entry: Entry) -> Result<(), NodeError> {
        let parsed = match self.writes.proposed.front() {
            Some(first) if first.header.zxid == entry.zxid => self.writes.proposed.pop_front(),
            _ => None,
        };
        let parsed = match parsed {
            Some(parsed) => parsed,
            None => {
                let mut input = Reader::sharing(&entry.payload);
                TxnEntry::read(&mut input).map_err(|source| NodeError::Undecodable {
                    zxid: entry.zxid,
                    source,
                })?
            }
        };
        self.measure_commit(&parsed.header);
        self.writes.deliveries.push(parsed);
        if self.has_sync_after(entry.zxid) {
            // Answer the sync before later transactions are applied.
            self.flush()?;
        }
        Ok(())
    }

    /// Sends queued messages to other members, passes appended transactions to the log thread and
    /// applies committed ones.
    pub(super) fn flush(&mut self) -> Result<(), NodeError> {
        self.send_queued();
        let read_ahead = self
            .member_mut()
            .map(|member| std::mem::take(&mut member.read_ahead));
        let read_ahead = read_ahead.unwrap_or_default();
        if !self.storage.to_log.is_empty() {
            let entries = std::mem::take(&mut self.storage.to_log);
            self.storage.snapshots.count_logged(&entries);
            self.measure_logged(entries.len());
            self.storage.log.append(entries, read_ahead)?;
        }
        self.apply_committed();
        Ok(())
    }

    fn send_queued(&self) {
        if let Some(peers) = self.peers() {
            peers.learners.flush();
        }
        if let Some(link) = self.link() {
            link.flush();
        }
    }

    /// Writes a few appended transactions to the log on this thread, if the log thread is idle. A
    /// leader always uses the log thread, because a quorum may be faster than its own disk.
    pub(super) fn append_if_idle(&mut self) -> Result<(), NodeError> {
        /// With more transactions, further ones are likely to arrive during the write.
        const ENTRIES_MAX: usize = 4;
        const BYTES_MAX: usize = 64 << 10;
        /// Messages that arrived during a longer write may be old.
        const WRITE_MAX: Duration = Duration::from_secs(1);
        let leads = self
            .zab()
            .is_some_and(|zab| matches!(zab.state(), ZabState::Leading { .. }));
        let bytes = self.storage.to_log.iter().map(|entry| entry.payload.len());
        let is_small =
            (1..=ENTRIES_MAX).contains(&bytes.len()) && bytes.sum::<usize>() <= BYTES_MAX;
        if leads || !is_small || !self.serving {
            return Ok(());
        }
        // Messages and replies must not wait for this disk.
        self.send_queued();
        self.apply_committed();
        let Some(mut log) = self.storage.log.lock_if_idle() else {
            return Ok(());
        };
        for entry in &self.storage.to_log {
            log.append(entry.zxid, &entry.payload)?;
        }
        let begun = Instant::now();
        self.service.set_writing_log(true);
        let written = log.commit();
        self.service.set_writing_log(false);
        written?;
        let zxid = log.last_durable();
        drop(log);
        self.storage.snapshots.count_logged(&self.storage.to_log);
        self.measure_logged(self.storage.to_log.len());
        self.measure_durable(zxid);
        self.storage.to_log.clear();
        if let Some(member) = self.member_mut() {
            member.read_ahead.clear();
        }
        if begun.elapsed() > WRITE_MAX && self.link().is_some() {
            self.suspend_lease_renewal()?;
        }
        self.step(Input::Persisted { zxid })
    }

    fn apply_committed(&mut self) {
        let Some(last) = self.writes.deliveries.last().map(|entry| entry.header.zxid) else {
            return;
        };
        self.update_sessions();
        self.measure_committed(last);
        let sample = sample(Site::ApplyBatch);
        self.service.apply(&self.writes.deliveries);
        if let Some(sample) = sample {
            record_applied_batch(sample, self.writes.deliveries.len());
        }
        self.writes.deliveries.clear();
        self.writes.preparer.mark_applied(last);
        self.answer_syncs(last);
        self.answer_held_revalidations();
        self.send_queued();
    }

    fn connect_to_leader(&mut self, leader: ServerId) {
        let Mode::Member(member) = &mut self.mode else {
            return;
        };
        self.status_is_stale = true;
        self.service.status.write().leader_ip = None;
        member.last_link += 1;
        let observes = member.zab.role() == Role::Observer;
        let peers = &mut member.peers;
        let destinations = peers.next_destinations(leader, observes);
        let sink = Arc::clone(&peers.sink);
        member.link = Some(if let Some(first) = destinations.first() {
            info!(%leader, at = %first.address, "following");
            let settings = peers.link_settings.clone();
            LeaderLink::start(
                &peers.runtime,
                member.last_link,
                destinations,
                settings,
                sink,
            )
        } else {
            error!(%leader, "the elected leader has no address in this member's configuration");
            LeaderLink::without_address(&peers.runtime, member.last_link, sink)
        });
    }

    pub(super) fn start_serving(&mut self) -> Result<(), NodeError> {
        self.flush()?;
        let serving = match &self.mode {
            Mode::Standalone(_) => Serving::Standalone,
            Mode::Member(member) => match member.zab.state() {
                ZabState::Leading { .. } => Serving::Leader,
                _ => match member.zab.role() {
                    Role::Participant => Serving::Follower,
                    Role::Observer => Serving::Observer,
                },
            },
        };
        self.writes.preparer.reset();
        self.write_config_node();
        if matches!(serving, Serving::Leader | Serving::Standalone) {
            self.track_all_sessions();
            self.load_password_mode();
        }
        let link = self.link();
        self.service
            .set_leader_checks_keyed(link.is_none_or(LeaderLink::leader_checks_keyed));
        self.resume_session_closes()?;
        let now_ms = self.now_ms();
        self.sessions.lease.start(now_ms);
        info!(role = serving.as_str(), "serving clients");
        self.serving = true;
        self.measurements.note_serving(serving);
        self.service.status.write().serving_since = Instant::now();
        self.status_is_stale = true;
        self.update_status();
        self.service.start_serving(serving);
        self.renew_lease();
        if let (Serving::Follower, Some(peers)) = (serving, self.peers()) {
            peers.start_observer_master();
        }
        Ok(())
    }

    /// Writes the active configuration to its node. The tree from a leader or the disk may have
    /// another one. Source: `Leader.java` startZkServer, `Learner.java` syncWithLeader
    /// (ZOOKEEPER-2819).
    fn write_config_node(&self) {
        if let Mode::Member(_) = &self.mode {
            let (text, version) = {
                let status = self.service.status.read();
                (status.config_text.clone(), Zxid(status.config_version))
            };
            let mut database = self.service.database.write();
            database.set_config(text.as_bytes(), version, wall_now());
        }
    }

    pub(super) fn stop_serving(&mut self) -> Result<(), NodeError> {
        self.flush()?;
        self.serving = false;
        self.measurements.note_not_serving();
        self.status_is_stale = true;
        self.service.stop_serving();
        if let Some(peers) = self.peers() {
            peers.learners.set_leading(false);
        }
        self.close_link();
        self.writes.proposed.clear();
        self.writes.postponed.clear();
        self.writes.preparer.reset();
        self.clear_sessions();
        self.update_write_refusal();
        self.update_status();
        Ok(())
    }

    fn truncate(&mut self, to: Zxid, reload: bool) -> Result<(), NodeError> {
        self.flush()?;
        warn!(%to, reload, "truncating the log: the leader does not have the later transactions");
        let (snapshots, log) = (&self.storage.snapshots, &mut self.storage.log);
        let truncated = run_with_heartbeat(&self.service, || {
            snapshots.prepare_truncation(to)?;
            log.truncate(to)
        });
        match truncated {
            Ok(()) => {}
            Err(NodeError::Storage(problem))
                if problem.is_damage() || matches!(problem, StorageError::CantTruncate { .. }) =>
            {
                warn!(%to, %problem, "can't truncate the log; requesting a snapshot from the leader");
                if problem.is_damage() {
                    self.storage.damage = Some(Damage::new(problem, to));
                }
                self.storage.counts_as_empty = true;
                return self.step(Input::HistoryUnusable);
            }
            Err(error) => return Err(error),
        }
        if reload || self.storage.tree_released {
            self.drop_tree();
            let recovered = run_with_heartbeat(&self.service, || self.storage.disk.recover())?;
            let database = recovered.ensure_undamaged()?.database;
            if database.last_processed() > to {
                return Err(NodeError::TruncationFailed {
                    to,
                    at: database.last_processed(),
                });
            }
            self.service.replace_database(database);
            self.storage.tree_released = false;
        }
        Ok(())
    }

    /// Frees this member's tree while the leader's snapshot arrives, so that memory holds only one
    /// of them. If the snapshot does not arrive, the member reads its own tree from the disk again.
    pub(super) fn release_tree(&mut self) -> Result<(), NodeError> {
        if self.serving {
            let reason = "the leader sent a snapshot, but this member is already synchronised";
            return self.step(Input::StepDown { reason });
        }
        self.flush()?;
        self.drop_tree();
        Ok(())
    }

    /// Frees the tree before another one is read, because there may not be enough memory for both.
    /// Call it only while not serving.
    pub(super) fn drop_tree(&mut self) {
        let last = self.service.database.read().last_processed();
        let mut empty = Database::new();
        // Keep a negative zxid: it marks a disk without a usable history.
        empty.set_last_processed(last.min(Zxid::ZERO));
        self.service.replace_database(empty);
        self.storage.tree_released = true;
    }

    fn install_snapshot(&mut self, zxid: Zxid) -> Result<(), NodeError> {
        self.flush()?;
        let received = self
            .member_mut()
            .and_then(|member| member.received_snapshot.take());
        let Some(LeaderSnapshot { database, file, .. }) = received else {
            return Err(NodeError::MissingSnapshot { zxid });
        };
        info!(%zxid, nodes = database.tree.node_count(), "installing the leader's snapshot");
        let damaged = self
            .storage
            .damage
            .as_ref()
            .map(|_| self.storage.disk.shared_directories());
        self.storage
            .log
            .install(zxid, file, self.storage.snapshots.dir(), damaged)?;
        self.note_write_started();
        self.service.replace_database(*database);
        self.storage.tree_released = false;
        self.storage.counts_as_empty = false;
        if self.storage.damage.take().is_some() {
            self.report_damage();
        }
        Ok(())
    }
}
