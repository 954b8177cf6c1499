//! What only an [unlisted observer](zk_protocol::ids::ServerId::is_unlisted) does. It is a guest of an
//! ensemble that nobody has prepared for it, so it limits what it costs the leader (`pacing`). And it keeps
//! the evidence of whether its tree agrees with the leader's (`evidence`), and
//! notices an ensemble that has lost writes (`lost_writes`).

mod evidence;
mod lost_writes;
mod pacing;

pub(super) use evidence::EvidenceFile;
pub(crate) use evidence::forget_recent_snapshots;

use super::EngineError;
use super::recovery::WaitResult;
use super::run_loop::Engine;
use lost_writes::LastWrites;
use pacing::Pacing;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Notify;
use tracing::warn;
use zk_admin_api::observation::Observation;
use zk_config::ServerConfig;
use zk_protocol::ids::{Epoch, WallMs, Zxid};
use zk_protocol::moment::format_time;
use zk_tree::{Database, DigestChecks};
use zk_zab::{Input, LeaderMessage};

/// The state of an unlisted observer.
pub(super) struct Unlisted {
    pub(super) pacing: Pacing,
    /// The status gets a copy after each batch of events.
    observation: Observation,
    /// The time up to here is part of `observation.agreed_ms`, if it counts.
    counted_until: Instant,
    /// Whether the status has the fault of [`Engine::refuse_older_history`].
    has_refused_leader: bool,
    /// Of the leader that it is connected to.
    leader_epoch: Epoch,
    /// Of the tree that it has freed for a leader's snapshot.
    last_writes: LastWrites,
    /// Has the observation stored at once, because a crash must not lose its last change.
    pub(super) urgent_change: Arc<Notify>,
}

impl Unlisted {
    pub(super) fn new(config: &ServerConfig, observation: Observation) -> Self {
        let sync_limit_ms =
            i64::from(config.tick_time_ms) * i64::from(config.quorum.sync_limit_ticks);
        Unlisted {
            pacing: Pacing::new(observation.recent_snapshots, sync_limit_ms),
            observation,
            counted_until: Instant::now(),
            has_refused_leader: false,
            leader_epoch: Epoch(0),
            last_writes: LastWrites::default(),
            urgent_change: Arc::default(),
        }
    }

    /// Records `count` applied transactions, the last of which has the leader's time `time`.
    pub(super) fn record_applied(
        &mut self,
        count: usize,
        time: WallMs,
        before: DigestChecks,
        after: DigestChecks,
    ) {
        self.pacing.record_transaction(time, zk_os::now());
        evidence::add_transactions(&mut self.observation, count, time, before, after);
    }
}

impl Engine {
    /// The leader has begun to send its snapshot of `zxid`. Returns whether this server takes it.
    pub(super) fn accept_snapshot(&mut self, zxid: Zxid) -> Result<bool, EngineError> {
        if let Some(unlisted) = &mut self.unlisted {
            unlisted.pacing.begin_snapshot(Instant::now());
            unlisted.observation.snapshots += 1;
            unlisted.observation.is_fuzzy = true;
            let database = self.frontend.replica.read();
            unlisted.last_writes = LastWrites::of(&database.tree, unlisted.observation.committed);
        }
        self.publish_observation();
        Ok(!self.refuse_older_history(zxid)?)
    }

    /// Returns whether this server installs the leader's snapshot. Its zxid can be higher than the
    /// observer's although the ensemble has lost writes.
    pub(super) fn accept_tree(&mut self, leaders: &Database) -> Result<bool, EngineError> {
        let Some(unlisted) = &mut self.unlisted else {
            return Ok(true);
        };
        if let Some(path) = std::mem::take(&mut unlisted.last_writes).find_lost_in(&leaders.tree) {
            warn!(path, "the leader's tree lacks a committed write");
            unlisted.observation.has_outlived_history = true;
        }
        Ok(!self.refuse_older_history(Zxid(i64::MAX))?)
    }

    /// Returns whether this server processes the leader's message.
    pub(super) fn accept_message(&mut self, message: &LeaderMessage) -> Result<bool, EngineError> {
        let Some(unlisted) = &mut self.unlisted else {
            return Ok(true);
        };
        let leader_at = match *message {
            LeaderMessage::Info { epoch, .. } => {
                unlisted.pacing.record_answer();
                unlisted.leader_epoch = epoch;
                let is_earlier = epoch < unlisted.observation.committed.epoch();
                if is_earlier { epoch.start() } else { Zxid(i64::MAX) }
            }
            LeaderMessage::Trunc { zxid } => zxid,
            _ => return Ok(true),
        };
        Ok(!self.refuse_older_history(leader_at)?)
    }

    /// Leaves the leader if its history, which ends at `leader_at`, lacks a committed transaction.
    /// Returns true if the leader was refused.
    ///
    /// The observer may have the last copy of that transaction. If the leader has that transaction's
    /// epoch, it tries again later, because Apache's leader sends a transaction to observers before
    /// applying it. A later leader has all that is committed, so the loss is final.
    fn refuse_older_history(&mut self, leader_at: Zxid) -> Result<bool, EngineError> {
        let Some(unlisted) = &mut self.unlisted else {
            return Ok(false);
        };
        let committed = unlisted.observation.committed;
        let is_final = leader_at < committed && unlisted.leader_epoch > committed.epoch();
        unlisted.observation.has_outlived_history |= is_final;
        if leader_at >= committed && !unlisted.observation.has_outlived_history {
            return Ok(false);
        }

        let fault = describe_lost_history(committed);
        if !std::mem::replace(&mut unlisted.has_refused_leader, true) {
            warn!("{fault}");
        }
        self.status.write().fault = Some(fault);
        self.publish_observation();
        self.step(Input::StepDown { reason: "the leader lacks committed transactions" })?;
        Ok(true)
    }

    /// Updates the evidence, and leaves a leader that this observer can't keep up with.
    pub(super) fn update_observation(&mut self) -> Result<(), EngineError> {
        let Some(unlisted) = &mut self.unlisted else {
            return Ok(());
        };
        let elapsed_ms = unlisted.counted_until.elapsed().as_millis() as u64;
        unlisted.counted_until += Duration::from_millis(elapsed_ms);
        if self.state.is_synchronised() {
            unlisted.pacing.record_in_sync(Instant::now());
            if std::mem::take(&mut unlisted.has_refused_leader) {
                self.status.write().fault = None;
            }
            let observation = &mut unlisted.observation;
            observation.committed = self.frontend.replica.applied();
            observation.is_fuzzy = false;
            observation.has_apache_leader =
                self.mode.member().is_some_and(|member| member.dialect_of_leader().is_apache());
            if observation.first_difference.is_none()
                && self.frontend.replica.read().matches_last_digest()
            {
                observation.agreed_ms += elapsed_ms;
            }
        }

        let is_behind = unlisted.pacing.is_behind();
        self.publish_observation();
        if is_behind {
            let reason = "this observer has fallen syncLimit behind, and the leader would keep the backlog in \
                          its memory: check the observer's disk, CPU and network";
            return self.step(Input::StepDown { reason });
        }
        Ok(())
    }

    fn publish_observation(&mut self) {
        let Some(Unlisted { pacing, observation, urgent_change, .. }) = &mut self.unlisted else {
            return;
        };
        observation.recent_snapshots = pacing.recent_snapshots();
        let mut status = self.status.write();
        let published = status.observation.get_or_insert_default();
        let is_urgent = published.snapshots != observation.snapshots
            || published.has_outlived_history != observation.has_outlived_history
            || published.first_difference != observation.first_difference;

        // The task that stores the observation measures this.
        observation.peak_memory_bytes = published.peak_memory_bytes;
        published.clone_from(observation);
        if is_urgent {
            urgent_change.notify_one();
        }
    }

    /// Stays away from the ensemble if this observer has needed several snapshots in a short time.
    pub(super) fn pause_after_snapshots(&mut self) -> WaitResult {
        let Some(unlisted) = &mut self.unlisted else {
            return WaitResult::Resume;
        };
        let Some(pause) = unlisted.pacing.take_pause() else {
            return WaitResult::Resume;
        };
        let until = format_time(WallMs(zk_os::now().0 + pause.as_millis() as i64));
        let fault = if unlisted.has_refused_leader {
            describe_lost_history(unlisted.observation.committed)
        } else {
            format!(
                "this observer has needed {} snapshots in a short time. To limit the load on the leader, the \
                 observer stays disconnected until {until}. Check the observer's disk, memory and network. \
                 To reconnect at once, restart the observer with `zabra observe --now`",
                unlisted.pacing.recent_snapshots(),
            )
        };
        warn!("{fault}");
        let earlier_fault = self.status.write().fault.replace(fault);
        let result = self.discard_events_for(pause);
        self.status.write().fault = earlier_fault;
        result
    }
}

fn describe_lost_history(committed: Zxid) -> String {
    format!(
        "the leader lacks the committed transaction {committed}, so the ensemble has lost data or was restored. \
         The observer keeps its copy. To follow the new data, start an observer in another directory"
    )
}
