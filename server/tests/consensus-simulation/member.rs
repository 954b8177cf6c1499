//! One member: its process, clock and disk.

use super::disk::{Disk, Tree};
use super::sessions::Frontend;
use std::rc::Rc;
use zk_protocol::ids::{Epoch, Zxid};
use zk_zab::{LearnerConn, NowMs, Output, Zab};

/// A monotonic clock that can run fast or slow and jump forward.
pub(crate) struct Clock {
    /// The simulation's time at the last jump, and what the clock showed then.
    jumped_at: u64,
    jumped_to: u64,
    /// Its speed in thousandths.
    rate: u64,
}

impl Default for Clock {
    fn default() -> Self {
        Clock { jumped_at: 0, jumped_to: 0, rate: 1000 }
    }
}

impl Clock {
    /// What the clock shows at `time` of the simulation.
    pub(crate) fn at(&self, time: u64) -> NowMs {
        NowMs(self.jumped_to + (time - self.jumped_at) * self.rate / 1000)
    }

    /// The first time of the simulation at which the clock shows `local`.
    pub(crate) fn time_of(&self, local: NowMs) -> u64 {
        let ahead = local.0.saturating_sub(self.jumped_to);
        self.jumped_at.saturating_add(ahead.saturating_mul(1000).div_ceil(self.rate))
    }

    pub(crate) fn jump(&mut self, now: u64, ms: u64, rate: u64) {
        self.jumped_to = self.at(now).0 + ms;
        self.jumped_at = now;
        self.rate = rate;
    }
}

#[derive(Default)]
pub(crate) struct Member {
    /// The running process.
    pub(crate) zab: Option<Zab>,
    /// Only in a simulation with sessions.
    pub(crate) frontend: Option<Frontend>,
    /// Incremented by every start and crash: events of an earlier incarnation are ignored.
    pub(crate) incarnation: u64,
    pub(crate) disk: Disk,
    pub(crate) clock: Clock,
    /// All transactions applied to the data tree, and the position of the last one.
    pub(crate) tree: Tree,
    pub(crate) last_applied: Zxid,
    /// The tree that arrived with the last SNAP.
    pub(crate) received_tree: Option<Rc<Tree>>,
    /// Set once it is elected, before a quorum has synchronised.
    pub(crate) accepts_learners: bool,
    pub(crate) serving: bool,
    /// The epoch in which it leads and serves.
    pub(crate) leading_epoch: Option<Epoch>,
    /// For each pending sync, the last transaction that this leader had proposed or any had committed.
    pub(crate) syncs: Vec<Zxid>,
    /// The leader that it follows or tries to follow, and the connection.
    pub(crate) leader: Option<usize>,
    pub(crate) leader_conn: Option<LearnerConn>,
    /// Incremented whenever a role ends.
    pub(crate) ended_roles: u64,
    /// The last role ended because of a configuration.
    pub(crate) reconfigured: bool,
    /// Truncation was impossible. The consensus treats the disk as empty until a snapshot arrives,
    /// while disk and tree still contain the old history.
    pub(crate) history_unusable: bool,
    pub(crate) next_truncation_fails: bool,
    /// Crashes after it has executed this many outputs.
    pub(crate) crash_after: Option<u64>,
    /// Crashes while it executes the first matching output.
    pub(crate) crash_during: Option<fn(&Output) -> bool>,
    /// Incremented by every connection to a leader and every end of a role: earlier attempts to
    /// connect are ignored.
    pub(crate) connect_attempt: u64,
    /// Whether it has acknowledged NEWLEADER to its current leader.
    pub(crate) acked_newleader: bool,
    /// The end of the log when NEWLEADER arrived: the acknowledgement confirms that it is durable.
    pub(crate) newleader_end: Zxid,
    pub(crate) next_tick: Option<u64>,
    pub(crate) paused_until: u64,
    /// The shortest and the longest fsync.
    pub(crate) fsync_ms: (u64, u64),
}

impl Member {
    pub(crate) fn is_up(&self) -> bool {
        self.zab.is_some()
    }

    /// Whether a crash is due while this output is executed.
    pub(crate) fn crashes_during(&mut self, output: &Output) -> bool {
        if self.crash_during.is_some_and(|matches| matches(output)) {
            self.crash_during = None;
            return true;
        }
        match self.crash_after {
            Some(outputs) => {
                self.crash_after = outputs.checked_sub(1);
                outputs == 0
            }
            None => false,
        }
    }

    /// Resets the state of a role that ended, or of a process that crashed.
    pub(crate) fn end_role(&mut self) {
        self.accepts_learners = false;
        self.serving = false;
        self.leading_epoch = None;
        self.syncs.clear();
        self.leader_conn = None;
        self.leader = None;
        self.ended_roles += 1;
        self.received_tree = None;
        self.newleader_end = Zxid::ZERO;
        self.connect_attempt += 1;
    }
}
