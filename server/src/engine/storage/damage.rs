//! A disk that may lack transactions that its server has acknowledged. A member of an ensemble does
//! not vote until a leader has synced it. A standalone server has no leader, so it waits until an
//! administrator accepts the loss. The reported fault names the possible loss and the command that
//! accepts it.

use super::Storage;
use std::path::Path;
use tracing::error;
use zk_metrics::METRICS;
use zk_storage::{Damage, has_initialize_marker};

impl Storage {
    /// Updates the fault in the status, and logs and counts it.
    pub(crate) fn report_damage(&self) {
        let is_member = self.disk.is_in_ensemble();
        let data_dir = self.disk.directories().data_dir();
        let damage = self.damage.as_ref();
        let fault = damage.map(|damage| fault(damage, is_member, data_dir));
        if let Some(fault) = &fault {
            error!("{fault}");
            METRICS.disk_damaged_files.add(1);
        }
        self.service.status.write().fault = fault;
    }

    pub(crate) fn is_damaged(&self) -> bool {
        self.damage.is_some()
    }

    /// Whether an administrator has accepted the loss. The server must then read its disk again.
    pub(crate) fn is_loss_accepted(&self) -> bool {
        self.is_damaged() && has_initialize_marker(self.disk.directories())
    }
}

/// Describes the damage, the possible loss and what to do.
fn fault(damage: &Damage, is_member: bool, data_dir: &Path) -> String {
    let Damage { problem, last_intact, last_durable } = damage;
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
