//! Messages that must not be sent before a file is durable. The engine continues meanwhile, and the
//! messages wait here in order.

use std::collections::VecDeque;
use zk_zab::Output;

/// Messages to other members that wait for files.
#[derive(Default)]
pub(super) struct HeldMessages {
    /// Writes of files that are not durable yet.
    pending_writes: usize,
    /// Each with the number of the connection to the leader at that time.
    messages: VecDeque<(u64, Output)>,
}

impl HeldMessages {
    /// Holds later messages until [`HeldMessages::remove_pending_file`].
    pub(super) fn add_pending_file(&mut self) {
        self.pending_writes += 1;
    }

    pub(super) fn remove_pending_file(&mut self) {
        self.pending_writes = self.pending_writes.saturating_sub(1);
    }

    /// Whether the output is a message that has to wait for files.
    pub(super) fn must_hold(&self, output: &Output) -> bool {
        self.pending_writes > 0 && is_message(output)
    }

    pub(super) fn hold(&mut self, last_link: u64, output: Output) {
        self.messages.push_back((last_link, output));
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
