//! Messages that must not be sent before a file is durable. The engine continues meanwhile, and the
//! messages wait here in order.
//!
//! This also keeps a slow or hung disk from delaying the other members:
//!
//! - A member's votes wait until its disk has finished all earlier writes. Meanwhile the others
//!   elect a leader as if that member had crashed.
//! - An elected member steps down if its messages wait too long for one file. Its next vote waits
//!   for that file.

use std::collections::VecDeque;
use zk_zab::{NowMs, Output};

/// A leader's messages may at first wait a quarter of a tick for one file, and at least this long.
const TIMEOUT_MIN_MS: u64 = 500;
/// Each timeout multiplies the next one by this, until the member serves. So an ensemble elects a
/// leader even if all of its disks are slow.
const TIMEOUT_FACTOR: u64 = 4;

/// Messages to other members that wait for files.
#[derive(Default)]
pub(super) struct HeldMessages {
    /// Writes of files that are not durable yet.
    pending_writes: usize,
    /// Each with the number of the connection to the leader at that time.
    messages: VecDeque<(u64, Output)>,
    /// When this leader's wait for the next file times out.
    deadline: Option<NowMs>,
    /// Timeouts since this member last started to serve.
    timeouts: u32,
}

impl HeldMessages {
    /// Holds later messages until [`HeldMessages::remove_pending_file`].
    pub(super) fn add_pending_file(&mut self) {
        self.pending_writes += 1;
    }

    pub(super) fn remove_pending_file(&mut self) {
        self.pending_writes = self.pending_writes.saturating_sub(1);
        self.deadline = None;
    }

    pub(super) fn is_holding(&self) -> bool {
        self.pending_writes > 0
    }

    /// Whether the output is a message that has to wait for files.
    pub(super) fn must_hold(&self, output: &Output) -> bool {
        self.is_holding() && is_message(output)
    }

    /// A notification replaces the one before it, because a disk can hang for good.
    pub(super) fn hold(&mut self, last_link: u64, output: Output) {
        if let Output::Notify { to, .. } = output {
            self.messages
                .retain(|(_, it)| !matches!(it, Output::Notify { to: id, .. } if *id == to));
        }
        self.messages.push_back((last_link, output));
    }

    /// Discards the messages and the deadline of a role that has ended.
    pub(super) fn end_role(&mut self) {
        self.messages.clear();
        self.deadline = None;
    }

    /// Whether the wait for the next file has timed out. The first call for a file starts the timer.
    pub(super) fn take_timeout(&mut self, now: NowMs, tick_ms: u64) -> bool {
        let first_ms = TIMEOUT_MIN_MS.max(tick_ms / 4);
        let timeout_ms = first_ms.saturating_mul(TIMEOUT_FACTOR.saturating_pow(self.timeouts));
        self.deadline.get_or_insert(NowMs(now.0.saturating_add(timeout_ms)));
        let is_over = self.deadline.take_if(|at| *at <= now).is_some();
        self.timeouts += u32::from(is_over);
        is_over
    }

    pub(super) fn deadline(&self) -> Option<NowMs> {
        self.deadline
    }

    pub(super) fn reset_timeout(&mut self) {
        self.timeouts = 0;
    }

    /// The next message to send once all files are durable. Discards the messages for earlier
    /// connections to a leader.
    pub(super) fn release_next(&mut self, last_link: u64) -> Option<Output> {
        while self.pending_writes == 0 {
            let (link, output) = self.messages.pop_front()?;
            let to_leader = matches!(output, Output::ToLeader(_) | Output::AnswerPing { .. });
            if !to_leader || link == last_link {
                return Some(output);
            }
        }
        None
    }
}

/// Whether the output sends something to another member.
fn is_message(output: &Output) -> bool {
    matches!(
        output,
        Output::Notify { .. }
            | Output::ToLeader(_)
            | Output::AnswerPing { .. }
            | Output::ToLearner { .. }
            | Output::SnapshotToLearner { .. }
            | Output::LogToLearner { .. }
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_timeout_lengthens_the_next_one_until_the_member_serves() {
        let mut held = HeldMessages::default();
        let mut expect_timeout = |after_ms: u64, serves| {
            assert!(
                !held.take_timeout(NowMs(0), 2_000)
                    && !held.take_timeout(NowMs(after_ms - 1), 2_000)
            );
            assert!(held.take_timeout(NowMs(after_ms), 2_000));
            if serves {
                held.reset_timeout();
            }
        };
        expect_timeout(500, false);
        expect_timeout(2_000, false);
        expect_timeout(8_000, true);
        expect_timeout(500, false);
    }

    #[test]
    fn each_file_has_the_whole_timeout() {
        let mut held = HeldMessages::default();
        held.add_pending_file();
        held.add_pending_file();
        assert!(!held.take_timeout(NowMs(0), 2_000));
        held.remove_pending_file();
        assert!(!held.take_timeout(NowMs(500), 2_000));
        assert_eq!(held.deadline(), Some(NowMs(1_000)));
    }
}
