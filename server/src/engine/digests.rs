//! Finds out whose tree is wrong after a digest mismatch, and replaces that tree.
//!
//! A mismatch alone proves nothing: the leader may be wrong, or Apache's server may have computed the
//! digest. So the learner reports it, and the leader asks all learners that run Zabra for their
//! digests. The request follows the same commit on every connection, so the answers are comparable.
//! A member that differs from a quorum takes its leader's snapshot. A leader first hands over.
//!
//! The leader does not reach an observer that learns from a follower. So that follower first has its own
//! digest confirmed in the same way, and then compares it with those of its observers.

use super::EngineError;
use super::run_loop::Engine;
use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use tracing::{debug, error, info};
use zk_metrics::METRICS;
use zk_protocol::dialect::{Capability, Dialect};
use zk_protocol::ids::{ServerId, Zxid};
use zk_zab::wire::{FromLeader, FromLearner};
use zk_zab::{Input, LearnerConn, NowMs};

/// The shortest time between two reports of a learner, or two comparisons of a leader.
const INTERVAL_TICKS: u64 = 5;

/// Whether this process has replaced a wrong tree. It does so once: a tree that goes wrong again has
/// a cause that no snapshot removes.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Repair {
    #[default]
    Unused,
    Requested,
    Done,
}

/// The digests of the members at one transaction.
struct Comparison {
    zxid: Zxid,
    own: i64,
    digests: BTreeMap<ServerId, i64>,
    /// Learners that wait for the result, with their digests.
    waiting: BTreeMap<LearnerConn, i64>,
}

/// The state of the comparisons.
#[derive(Default)]
pub(super) struct Digests {
    repair: Repair,
    /// The tree's count of mismatches at this learner's last report.
    reported_mismatches: u64,
    /// The same for the last report that got a result.
    settled_mismatches: u64,
    /// A learner has asked this member for a comparison.
    is_requested: bool,
    /// Since that request, a quorum has confirmed this follower's digest.
    is_confirmed: bool,
    comparison: Option<Comparison>,
    /// Learners that got this leader's snapshot. They share its faults, so they can't confirm its digest.
    pub(super) copies: BTreeSet<ServerId>,
    next_start: NowMs,
}

impl Digests {
    pub(super) fn end_role(&mut self) {
        *self = Digests { repair: self.repair, ..Digests::default() };
    }

    pub(super) fn record_installed_snapshot(&mut self) {
        if self.repair == Repair::Requested {
            self.repair = Repair::Done;
            METRICS.wrong_trees_replaced.add(1);
        }
    }
}

impl Engine {
    /// Requests the snapshot that replaces a wrong or adopted tree. An adopted tree that matches its log
    /// may be better than the leader's, so it stays if that leader can compare digests.
    pub(super) fn request_snapshot_if_wanted(&mut self, link: Dialect) -> Result<(), EngineError> {
        let is_verified = link.has(Capability::DigestComparison)
            && self.frontend.replica.read().matches_last_digest();
        if self.disk.wants_snapshot(is_verified) {
            self.step(Input::SnapshotWanted)?;
        }
        Ok(())
    }

    /// Reports a learner's new mismatches, or starts a comparison with this member's learners. All commits
    /// must be applied.
    pub(super) fn compare_digests_if_due(&mut self) {
        let now = self.clock.now();
        if !self.state.is_synchronised() || now < self.digests.next_start {
            return;
        }
        let Some(zab) = self.mode.zab() else {
            return;
        };
        let next_start = NowMs(now.0 + INTERVAL_TICKS * zab.tick_ms());
        let database = self.frontend.replica.read();
        let (zxid, own) = (database.last_processed(), database.digest());
        let has_new_mismatch = database.digest_mismatches() > self.digests.settled_mismatches;
        drop(database);

        let Digests { is_requested, is_confirmed, .. } = self.digests;
        let needs_result = has_new_mismatch || is_requested;
        if is_requested && (self.mode.leads() || is_confirmed) {
            (self.digests.is_requested, self.digests.is_confirmed) = (false, false);
            let (digests, waiting) = (BTreeMap::from([(self.me, own)]), BTreeMap::new());
            self.digests.comparison = Some(Comparison { zxid, own, digests, waiting });
            for learner in zab.learners().filter(|learner| learner.synced) {
                self.mode.send_to_learner(learner.conn, FromLeader::DigestRequest);
            }
        } else if needs_result && self.mode.leader_link_has(Capability::DigestComparison) {
            self.report_digest();
        } else {
            return;
        }
        self.digests.next_start = next_start;
        self.mode.send_queued();
    }

    /// Sends this learner's digest to the leader.
    pub(super) fn report_digest(&mut self) {
        let database = self.frontend.replica.read();
        if database.fuzzy_until().is_none() {
            self.digests.reported_mismatches = database.digest_mismatches();
            let (zxid, digest) = (database.last_processed(), database.digest());
            self.mode.send_to_leader(FromLearner::Digest { zxid, digest });
        }
    }

    /// Adds a learner's digest to this member's comparison. A leader acts once a quorum agrees, and a
    /// follower at once.
    pub(super) fn receive_digest(
        &mut self,
        conn: LearnerConn,
        from: ServerId,
        zxid: Zxid,
        digest: i64,
    ) -> Result<(), EngineError> {
        let comparison =
            self.digests.comparison.as_mut().filter(|comparison| comparison.zxid == zxid);
        let (Some(zab), Some(Comparison { own, digests, waiting, .. })) =
            (self.mode.zab(), comparison)
        else {
            self.digests.is_requested = true;
            return Ok(());
        };
        if self.mode.is_learner() {
            self.mode.send_to_learner(conn, FromLeader::DigestResult { differs: digest != *own });
            return Ok(());
        }
        let is_repeated = digests.insert(from, digest).is_some();
        waiting.insert(conn, digest);

        let membership = &zab.config().membership;
        let confirms = |id: ServerId, digest: i64| {
            let is_copy_of_own = digest == *own && self.digests.copies.contains(&id);
            digests.get(&id) == Some(&digest) && !is_copy_of_own
        };
        let has_quorum = |digest| membership.is_quorum_of(|id| confirms(id, digest));
        // A member can win an election before it has replaced its tree.
        let is_wrong = self.digests.repair == Repair::Requested;
        if !is_wrong && has_quorum(*own) {
            for (conn, digest) in mem::take(waiting) {
                let differs = digest != *own;
                self.mode.send_to_learner(conn, FromLeader::DigestResult { differs });
            }
        } else if is_wrong || has_quorum(digest) {
            return self.replace_wrong_tree(Input::HandOver);
        } else {
            debug!(%zxid, members = digests.len(), ?digests, "no quorum agrees on a digest yet");
            // Other learners may have joined since.
            self.digests.is_requested |= is_repeated;
        }
        Ok(())
    }

    /// Processes the result for this learner's last report.
    pub(super) fn receive_digest_result(&mut self, differs: bool) -> Result<(), EngineError> {
        self.digests.settled_mismatches = self.digests.reported_mismatches;
        self.digests.is_confirmed = self.digests.is_requested && !differs;
        if !differs {
            info!("compared digests after a mismatch: this member's tree equals that of a quorum");
            return Ok(());
        }
        self.replace_wrong_tree(Input::StepDown { reason: "this member's tree is wrong" })
    }

    /// Marks this member's tree as wrong and ends its role with `end_role`, so that the member
    /// rejoins with a leader's snapshot. If this process has already replaced its tree once, only
    /// logs an error.
    fn replace_wrong_tree(&mut self, end_role: Input) -> Result<(), EngineError> {
        if self.digests.repair == Repair::Done {
            error!(
                "this member's tree differs from that of a quorum again, after it was already replaced once; the member keeps serving the wrong tree: check the member's memory and disk, then restart the member to replace the tree"
            );
            return Ok(());
        }
        error!(
            "this member's tree differs from that of a quorum: the member sets its data files aside and replaces the tree with a snapshot from the leader"
        );
        self.digests.repair = Repair::Requested;
        self.disk.distrust_tree();
        self.step(end_role)
    }
}
