//! Refuses writes that add data while voters are short of disk space or memory.
//!
//! Disks differ, so they count only if the quorum depends on them. For memory, one voter is enough:
//! all hold the same tree. Each voter reports the size of the tree that it can hold, and the leader
//! compares the smallest with every batch. So a fast writer can't outrun the measurements.

use crate::engine::consensus::Mode;
use crate::status::{Refusal, SharedStatus};
use std::collections::BTreeMap;
use tracing::{error, info};
use zk_protocol::ids::ServerId;
use zk_zab::wire::Resources;
use zk_zab::{Batch, LearnerConn};

/// Whether a tree fills at least 31/32 of a capacity. Writes stay refused until the tree is smaller
/// than that, so that a single delete does not end the refusal.
pub(super) fn is_near(tree_bytes: u64, capacity_bytes: u64) -> bool {
    tree_bytes >= capacity_bytes - capacity_bytes / 32
}

/// The resources of this member and its learners, and the refusal that follows from them.
#[derive(Default)]
pub(super) struct Shortages {
    pub(super) own: Resources,
    learners: BTreeMap<LearnerConn, Resources>,
    /// On the leader: the smallest capacity of a voter, and that voter.
    capacity: Option<(u64, ServerId)>,
    /// On the leader: transactions that are proposed but not applied. They may all add to the tree.
    unapplied_bytes: usize,
    refusal: Refusal,
}

impl Shortages {
    /// Returns whether the learner's resources have changed.
    pub(super) fn update_learner(&mut self, conn: LearnerConn, resources: Resources) -> bool {
        self.learners.insert(conn, resources).unwrap_or_default() != resources
    }

    pub(super) fn remove_learner(&mut self, conn: LearnerConn) {
        self.learners.remove(&conn);
    }

    pub(super) fn end_role(&mut self) {
        self.learners.clear();
        self.unapplied_bytes = 0;
    }

    pub(super) fn add_proposed(&mut self, batch: &Batch) {
        self.unapplied_bytes += batch.payload_bytes();
    }

    pub(super) fn remove_applied(&mut self, batches: &[Batch]) {
        if self.unapplied_bytes > 0 {
            let bytes = batches.iter().map(Batch::payload_bytes).sum();
            self.unapplied_bytes = self.unapplied_bytes.saturating_sub(bytes);
        }
    }

    pub(super) fn refuses_writes(&self) -> bool {
        self.refusal != Refusal::default()
    }

    /// The voters that are in sync, including this member.
    fn voters(&self, mode: &Mode, me: ServerId) -> BTreeMap<ServerId, Resources> {
        let Some(zab) = mode.zab() else {
            return BTreeMap::from([(me, self.own)]);
        };
        let resources = |&id: &ServerId| {
            if id == me {
                return Some((id, self.own));
            }
            let conn = zab.synced_learner(id)?;
            Some((id, self.learners.get(&conn).copied().unwrap_or_default()))
        };
        zab.config().membership.voters().iter().filter_map(resources).collect()
    }

    /// Evaluates the resources of the voters. Call [`Shortages::check_tree`] afterwards.
    pub(super) fn update(
        &mut self,
        mode: &Mode,
        me: ServerId,
        is_synchronised: bool,
        status: &SharedStatus,
    ) {
        if !is_synchronised || !mode.leads() {
            (self.capacity, self.refusal) = (None, Refusal::default());
            status.write().refusal = self.refusal;
            return;
        }
        let voters = self.voters(mode, me);
        self.capacity =
            voters.iter().filter_map(|(id, voter)| Some((voter.capacity_bytes?, *id))).min();

        let has_space = |id| voters.get(&id).is_some_and(|voter| !voter.is_disk_low);
        let has_quorum =
            mode.zab().is_some_and(|zab| zab.config().membership.is_quorum_of(has_space));
        let members: Vec<_> =
            voters.iter().filter(|(_, voter)| voter.is_disk_low).map(|(id, _)| id.0).collect();
        let refuses = !has_quorum && !members.is_empty();
        match (self.refusal.is_for_disks, refuses) {
            (false, true) => error!(
                ?members,
                "disks that the quorum needs are almost full: writes that add data fail with NotReadOnly; enlarge the disks or delete nodes"
            ),
            (true, false) => info!("a quorum has free disk space again"),
            _ => return,
        }
        self.refusal.is_for_disks = refuses;
        status.write().refusal = self.refusal;
    }

    /// Compares the tree with the smallest capacity, if there is one.
    pub(super) fn check_tree(&mut self, tree_bytes: impl FnOnce() -> u64, status: &SharedStatus) {
        let refused = self.refusal.is_for_memory;
        let short = self.capacity.filter(|(capacity_bytes, _)| {
            let bytes = tree_bytes() + self.unapplied_bytes as u64;
            bytes >= *capacity_bytes || (refused && is_near(bytes, *capacity_bytes))
        });
        match (refused, short) {
            (false, Some((capacity_bytes, member))) => error!(
                member = member.0,
                capacity_bytes,
                "a voter is near its memory limit: writes that add data fail with NotReadOnly; raise the limit or delete nodes"
            ),
            (true, None) => info!("all voters have free memory again"),
            _ => return,
        }
        self.refusal.is_for_memory = short.is_some();
        status.write().refusal = self.refusal;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_begins_at_the_capacity_and_ends_well_below_it() {
        let mut shortages =
            Shortages { capacity: Some((3200, ServerId(2))), ..Shortages::default() };
        let refusals = [3199, 3200, 3100, 3099, 3199].map(|tree_bytes| {
            shortages.check_tree(|| tree_bytes, &SharedStatus::default());
            shortages.refuses_writes()
        });
        assert_eq!(refusals, [false, true, true, false, false]);
    }
}
