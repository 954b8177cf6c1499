//! Messages that must not be sent before a file is durable. The engine continues meanwhile, and the
//! messages wait here in order.

use super::NodeError;
use super::engine::Engine;
use crate::storage::StorageError;
use crate::zab::Output;
use std::collections::VecDeque;

/// Messages to other members that wait for files.
#[derive(Default)]
pub(super) struct HeldMessages {
    /// Writes of files that are not durable yet.
    pending_writes: usize,
    /// Each with the number of the connection to the leader at that time.
    messages: VecDeque<(u64, Output)>,
}

impl HeldMessages {
    /// Discards the messages after a failure of the disk.
    pub(super) fn clear(&mut self) {
        *self = HeldMessages::default();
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

impl Engine {
    /// Writes a file on the log thread, after all earlier appends. Later messages are held until it
    /// is durable.
    pub(super) fn write_before_messages(
        &mut self,
        write: impl FnOnce() -> Result<(), StorageError> + Send + 'static,
    ) -> Result<(), NodeError> {
        self.storage.held_messages.pending_writes += 1;
        Ok(self.storage.log.write_and_notify(write)?)
    }

    /// Holds later messages until the leader's snapshot is durable.
    pub(super) fn note_write_started(&mut self) {
        self.storage.held_messages.pending_writes += 1;
    }

    /// Whether the output is a message that has to wait for files.
    pub(super) fn must_hold(&self, output: &Output) -> bool {
        self.storage.held_messages.pending_writes > 0 && is_message(output)
    }

    pub(super) fn hold(&mut self, output: Output) {
        let link = self.last_link();
        let messages = &mut self.storage.held_messages.messages;
        messages.push_back((link, output));
    }

    /// Notes that a file is durable. After the last one, sends the messages that were held.
    pub(super) fn note_write_finished(&mut self) -> Result<(), NodeError> {
        let held = &mut self.storage.held_messages;
        held.pending_writes = held.pending_writes.saturating_sub(1);
        while self.storage.held_messages.pending_writes == 0
            && let Some((link, output)) = self.storage.held_messages.messages.pop_front()
        {
            let to_leader = matches!(output, Output::ToLeader(_) | Output::AnswerPing { .. });
            if !to_leader || link == self.last_link() {
                self.perform(output)?;
            }
        }
        Ok(())
    }
}
