//! A disk that may lack transactions that its server has acknowledged. A member of an ensemble does
//! not vote until a leader has synced it. A standalone server has no leader, so it waits until an
//! administrator accepts the loss. The reported fault names the possible loss and the command that
//! accepts it.

use super::NodeError;
use super::engine::{Engine, Mode};
use super::full_disk::WaitResult;
use crate::storage::{Damage, has_initialize_marker};
use std::path::Path;
use std::sync::mpsc;
use std::time::Duration;
use tracing::error;

/// How often a standalone server checks whether the loss was accepted.
const PAUSE: Duration = Duration::from_secs(1);

impl Engine {
    /// Updates the fault in the status and logs it.
    pub(super) fn report_damage(&self) {
        let is_member = matches!(self.mode, Mode::Member(_));
        let data_dir = self.storage.disk.directories().data_dir();
        let damage = self.storage.damage.as_ref();
        let fault = damage.map(|damage| fault(damage, is_member, data_dir));
        if let Some(fault) = &fault {
            error!("{fault}");
        }
        self.service.status.write().fault = fault;
    }

    /// Keeps a damaged standalone server from serving until an administrator accepts the loss.
    /// Returns at once for an undamaged disk and for a member of an ensemble, which a leader can
    /// sync.
    pub(super) fn wait_until_loss_accepted(
        &mut self,
        events: &mpsc::Receiver<super::NodeEvent>,
    ) -> Result<WaitResult, NodeError> {
        while self.storage.damage.is_some() && matches!(self.mode, Mode::Standalone(_)) {
            self.update_status();
            if self.discard_events_for(PAUSE, events) == WaitResult::Shutdown {
                return Ok(WaitResult::Shutdown);
            }
            if has_initialize_marker(self.storage.disk.directories()) {
                self.reload_disk()?;
            }
        }
        Ok(WaitResult::Resume)
    }

    /// Lets a damaged member vote after an administrator accepted the loss. It must read its disk
    /// again for that.
    pub(super) fn reload_if_loss_accepted(&self) -> Result<(), NodeError> {
        if self.storage.damage.is_some() && has_initialize_marker(self.storage.disk.directories()) {
            let reason = "an administrator accepted the loss of damaged transactions";
            return Err(NodeError::ReloadDisk(reason));
        }
        Ok(())
    }
}

/// Describes the damage, the possible loss and what to do.
fn fault(damage: &Damage, is_member: bool, data_dir: &Path) -> String {
    let Damage {
        problem,
        last_intact,
        last_durable,
    } = damage;
    let lost = match last_durable {
        Some(lost_to) => format!("the transactions after {last_intact}, at least up to {lost_to}"),
        None => format!("any transactions after {last_intact}"),
    };
    let command = format!(
        "`zookeeper-server accept-loss --after {last_intact} --data-dir {}`",
        data_dir.display()
    );
    if is_member {
        format!(
            "{problem}. This member does not vote until a leader has synced it. If the other members can't \
             elect a leader, {command} lets this member vote with its intact transactions. That loses \
             {lost}, unless another voter has them"
        )
    } else {
        format!(
            "{problem}. This server does not serve, because that would lose {lost}. Restore a backup, or \
             accept the loss with {command}"
        )
    }
}
