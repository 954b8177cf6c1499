//! Messages that must not be sent before a file is durable. The engine continues meanwhile, and the
//! messages wait here in order.
//!
//! That includes a member's votes: they wait until its disk has finished all earlier writes. If the disk
//! hangs, the others elect a leader as if that member had crashed.

use std::collections::VecDeque;
use zk_zab::{LeaderMessage, Output};

/// Messages to other members that wait for files.
#[derive(Default)]
pub(super) struct DelayedMessages {
    /// Writes of files that are not durable yet.
    pending_writes: usize,
    /// Each with the number of the connection to the leader at that time.
    messages: VecDeque<(u64, Output)>,
}

impl DelayedMessages {
    /// Delays later messages until [`DelayedMessages::remove_pending_file`].
    pub(super) fn add_pending_file(&mut self) {
        self.pending_writes += 1;
    }

    pub(super) fn remove_pending_file(&mut self) {
        self.pending_writes = self.pending_writes.saturating_sub(1);
    }

    pub(super) fn waits_for_file(&self) -> bool {
        self.pending_writes > 0
    }

    /// Whether the output is a message that has to wait for files.
    pub(super) fn must_delay(&self, output: &Output) -> bool {
        // It promises nothing, and lets the followers' disks work at the same time as this one.
        let proposes_epoch =
            matches!(output, Output::ToLearner { message: LeaderMessage::Info { .. }, .. });
        self.waits_for_file() && is_message(output) && !proposes_epoch
    }

    /// Queues a message until the files are durable. An election notification replaces the queued
    /// one for the same member, so that notifications don't pile up while a disk hangs.
    pub(super) fn delay(&mut self, last_link: u64, output: Output) {
        if let Output::Notify { to, .. } = output {
            self.messages.retain(
                |(_, queued)| !matches!(queued, Output::Notify { to: id, .. } if *id == to),
            );
        }
        self.messages.push_back((last_link, output));
    }

    /// Discards the messages of a role that has ended.
    pub(super) fn end_role(&mut self) {
        self.messages.clear();
    }

    /// Discards the messages and stops waiting for the pending files. A recovery calls this,
    /// because it opens the log again.
    pub(super) fn clear(&mut self) {
        *self = DelayedMessages::default();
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
