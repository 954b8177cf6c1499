//! Keeps others from waiting for this member's slow or hung disk.
//!
//! The log reports when it began its oldest unfinished write. What that write delays decides how long it
//! may take:
//!
//! | what waits | for at most | then this member |
//! | --- | --- | --- |
//! | held connections: the member can't vote or join | half of `syncLimit` | closes them, because others may well serve |
//! | an elected member's messages | three times what its followers' disks took, and at least a quarter of a tick | steps down |
//!
//! If a leader's commits wait for its disk, the consensus notices that itself.
//!
//! A member that has stepped down votes again once its disk has finished: see [`super::delayed_messages`].

use super::EngineError;
use super::run_loop::Engine;
use std::time::{Duration, Instant};
use zk_zab::{Input, Zab};

/// The first limit of an elected member is at least this long.
const ELECTED_LIMIT_MIN: Duration = Duration::from_millis(500);
/// Each step-down multiplies that limit by this, until the member serves. So a member with a slow
/// disk leads if no other one can.
const ELECTED_LIMIT_FACTOR: u32 = 4;

/// How many times as long as its followers' disks an elected member's disk may take.
const FOLLOWERS_FACTOR: u32 = 3;

/// What an elected member knows about the speed of the disks.
#[derive(Default)]
pub(super) struct SlowDisk {
    /// How often it has stepped down for its disk since it last served.
    step_downs: u32,
    followers: Followers,
}

/// The followers' write of the new epoch, which runs at the same time as the leader's.
#[derive(Clone, Copy, Default)]
enum Followers {
    #[default]
    Unknown,
    WritingSince(Instant),
    /// Enough of them for a quorum have taken this long.
    Took(Duration),
}

impl SlowDisk {
    pub(super) fn reset(&mut self) {
        self.step_downs = 0;
    }

    pub(super) fn end_role(&mut self) {
        self.followers = Followers::Unknown;
    }

    /// The followers were sent the new epoch.
    pub(super) fn begin_epoch(&mut self) {
        self.followers = Followers::WritingSince(Instant::now());
    }

    /// A quorum has acknowledged it.
    pub(super) fn record_quorum(&mut self) {
        if let Followers::WritingSince(since) = self.followers {
            self.followers = Followers::Took(since.elapsed());
        }
    }

    /// How long an elected member's disk may take for a write before the member steps down. Until
    /// the followers have answered, their disks may be just as slow, so the limit is then at least
    /// `sync_limit`.
    fn elected_limit(&self, tick: Duration, sync_limit: Duration) -> Duration {
        let first = match self.followers {
            Followers::Took(took) => ELECTED_LIMIT_MIN.max(tick / 4).max(took * FOLLOWERS_FACTOR),
            Followers::Unknown | Followers::WritingSince(_) => ELECTED_LIMIT_MIN.max(sync_limit),
        };
        first.saturating_mul(ELECTED_LIMIT_FACTOR.saturating_pow(self.step_downs))
    }
}

impl Engine {
    /// Closes held connections or steps down if the oldest unfinished write has exceeded a limit in
    /// the module's table. Runs after each batch of events.
    pub(super) fn react_to_slow_disk(&mut self) -> Result<(), EngineError> {
        let Some(age) = self.disk.writing_since().map(|since| since.elapsed()) else {
            return Ok(());
        };

        if age > self.sessions.sync_limit() / 2 {
            self.give_up_hold("this member's disk is slow or hangs");
        }
        if self.limit_of_elected_member().is_some_and(|limit| age >= limit) {
            self.slow_disk.step_downs += 1;
            let reason = "this member was elected, but its disk is slow or hangs: the member steps down, and votes again when the disk has finished its writes";
            return self.step(Input::StepDown { reason });
        }
        Ok(())
    }

    /// When an elected member has to step down. The other limit is much longer than a wait for events.
    pub(super) fn slow_disk_deadline(&self) -> Option<Instant> {
        let limit = self.limit_of_elected_member()?;
        self.disk.writing_since()?.checked_add(limit)
    }

    fn limit_of_elected_member(&self) -> Option<Duration> {
        if !self.delayed_messages.waits_for_file() {
            return None;
        }
        let zab = self.replaceable_leader()?;
        Some(
            self.slow_disk
                .elected_limit(Duration::from_millis(zab.tick_ms()), self.sessions.sync_limit()),
        )
    }

    /// The consensus, if this member leads and the other voters could elect one of them. They may be a
    /// quorum although this leader does not reach enough of them.
    fn replaceable_leader(&self) -> Option<&Zab> {
        let zab = self.mode.zab()?;
        let are_others_a_quorum = zab.config().membership.is_quorum_of(|id| id != self.me);
        (self.mode.leads() && are_others_a_quorum).then_some(zab)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limit_ms(step_downs: u32, followers: Followers, tick_ms: u64) -> u128 {
        let tick = Duration::from_millis(tick_ms);
        SlowDisk { step_downs, followers }.elected_limit(tick, tick * 5).as_millis()
    }

    #[test]
    fn each_step_down_lengthens_the_limit_of_an_elected_member() {
        let fast = Followers::Took(Duration::ZERO);
        assert_eq!(
            [0, 1, 2].map(|step_downs| limit_ms(step_downs, fast, 100)),
            [500, 2_000, 8_000]
        );
        assert_eq!(limit_ms(0, fast, 10_000), 2_500);
        assert!(limit_ms(u32::MAX, fast, 2_000) > limit_ms(10, fast, 2_000));
    }

    #[test]
    fn an_elected_member_may_be_as_slow_as_its_followers() {
        assert_eq!(limit_ms(0, Followers::Took(Duration::from_millis(600)), 2_000), 1_800);
        assert_eq!(limit_ms(0, Followers::WritingSince(Instant::now()), 2_000), 10_000);
    }
}
