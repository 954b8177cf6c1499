//! The rule for a slow disk: a leader that waits for one gives way if a quorum is known to be alive and
//! much faster. Otherwise it keeps its role, and the ensemble serves at the speed of that disk.
//!
//! That quorum consists of members that have written what the leader waits for, and of voters that miss this
//! leader and could follow one of those members. A voter that nobody hears may be dead, and does not count.

use super::{Leader, Progress};
use crate::consensus::learners::LearnerState;
use crate::consensus::{Core, Next, NowMs};
use std::collections::BTreeSet;
use zk_protocol::ids::{ServerId, Zxid};
use zk_protocol::server_list::Role;

const GIVES_WAY: &str = "this leader waits for a slow disk, and a quorum of members with faster disks can elect another one";

/// A disk is slow if the leader waits this many times as long as the followers took. A new leader
/// writes two files while it compares them with one of theirs.
const SLOWER_TIMES: u64 = 3;
/// How many times as long a member waits that has given way in vain. That ends any series of elections.
const PATIENCE_TIMES: u64 = 8;

/// What a leader needs disks for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Write {
    Epoch,
    /// The oldest pending one.
    Proposal(Zxid),
}

/// A leader's wait for a [`Write`].
#[derive(Clone, Copy)]
pub(super) struct DiskWait {
    write: Write,
    began: NowMs,
    /// How many followers have written it, and how long the last one took.
    followers: usize,
    took_ms: u64,
    /// Since when there is a faster quorum.
    bettered_since: Option<NowMs>,
}

impl Leader {
    /// Ends the role if the rule says so.
    pub(super) fn give_way_to_faster_quorum(&mut self, core: &mut Core, now: NowMs) -> Next {
        if core.has_given_way && self.leads_all_voters(core) {
            core.has_given_way = false;
        }
        let Some(write) = self.awaited_write(core) else {
            self.disk_wait = None;
            return Next::Stay;
        };

        let followers = self.followers_with(write).count();
        let is_bettered = self.has_faster_quorum(core, now, write);
        let new = DiskWait { write, began: now, followers, took_ms: 0, bettered_since: None };
        let wait = self.disk_wait.take().filter(|wait| wait.write == write).unwrap_or(new);
        let wait = self.disk_wait.insert(wait);
        if followers > wait.followers {
            (wait.followers, wait.took_ms) = (followers, now.0.saturating_sub(wait.began.0));
        }
        wait.bettered_since = is_bettered.then(|| wait.bettered_since.unwrap_or(now));

        let is_slow = now >= wait.began.plus(SLOWER_TIMES * wait.took_ms);
        if is_slow && wait.bettered_since.is_some_and(|since| now >= since.plus(limit_ms(core))) {
            core.has_given_way = true;
            return Next::Look(GIVES_WAY.into());
        }
        Next::Stay
    }

    fn awaited_write(&self, core: &Core) -> Option<Write> {
        match self.progress {
            Progress::EpochProposed | Progress::Synchronization => Some(Write::Epoch),
            Progress::Broadcast if self.is_serving() => {
                core.history.pending().front().map(|oldest| Write::Proposal(oldest.first()))
            }
            Progress::Discovery | Progress::Broadcast => None,
        }
    }

    fn followers_with(&self, write: Write) -> impl Iterator<Item = ServerId> {
        let has_written = move |learner: &&LearnerState| match write {
            Write::Epoch => self.answering.contains(&learner.id),
            Write::Proposal(zxid) => learner.acked >= zxid,
        };
        let alive =
            self.learners.values().filter(|one| one.role == Role::Participant && !one.is_silent);
        alive.filter(has_written).map(|learner| learner.id)
    }

    fn has_faster_quorum(&self, core: &Core, now: NowMs, write: Write) -> bool {
        let has_own = match write {
            Write::Epoch => !core.waits_for_file && core.history.is_durable(),
            Write::Proposal(zxid) => core.history.durable() >= zxid,
        };
        // It then waits for its followers' synchronisation, which an election would only begin again.
        if has_own && write == Write::Epoch {
            return false;
        }

        let is_fast = |id| {
            (has_own && id == core.settings.me) || self.followers_with(write).any(|one| one == id)
        };
        let is_connected = |id| self.learners.values().any(|one| one.id == id && !one.is_silent);
        self.followers_with(write).any(|follower| {
            let strays = self.strays.get(&follower).filter(|strays| now <= strays.until);
            let is_stray =
                |id| strays.is_some_and(|strays| strays.voters.contains(&id)) && !is_connected(id);
            core.configs.is_quorum_of(|id| is_fast(id) || is_stray(id))
        })
    }

    fn leads_all_voters(&self, core: &Core) -> bool {
        let is_synced = |id| self.synced_followers().any(|(synced, _)| synced == id);
        let voters = core.configs.active().membership.voters();
        voters.iter().all(|id| *id == core.settings.me || is_synced(*id))
    }

    /// Notes which voters look for a leader, and could follow `follower`.
    pub(in crate::consensus) fn record_strays(
        &mut self,
        follower: ServerId,
        voters: BTreeSet<ServerId>,
        until: NowMs,
    ) {
        self.strays.insert(follower, Strays { voters, until });
    }
}

/// The voters that a follower hears, and that look for a leader.
pub(super) struct Strays {
    voters: BTreeSet<ServerId>,
    until: NowMs,
}

/// A disk may be silent for as long as a leader.
fn limit_ms(core: &Core) -> u64 {
    let limit_ms = core.settings.leader_timeout_ms.min(core.settings.sync_limit_ms());
    if core.has_given_way { limit_ms.saturating_mul(PATIENCE_TIMES) } else { limit_ms }
}
