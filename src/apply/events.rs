//! Records Events.

use super::Writer;
use crate::crd::ZooKeeperCluster;
use crate::error_text::describe;
use crate::reasons::EventReason;
use k8s_openapi::api::core::v1::ObjectReference;
use kube::Resource;
use kube::runtime::events::{Event, EventType, Recorder};

impl Writer {
    /// A writer that records its next Event as a new object. kube's recorder merges an Event into a recent
    /// one with the same reason, which would lose the new note.
    pub(crate) fn without_recent_events(&self) -> Self {
        Self { recorder: Recorder::new(self.client.clone(), self.reporter.clone()), ..self.clone() }
    }

    pub(crate) async fn record_normal_event(
        &self,
        resource: &ZooKeeperCluster,
        reason: EventReason,
        action: &'static str,
        note: String,
    ) {
        self.record_event(resource, EventType::Normal, reason.name(), action, note, None).await;
    }

    /// Records a warning about a cluster.
    pub(crate) async fn record_warning(
        &self,
        resource: &ZooKeeperCluster,
        reason: &str,
        note: String,
    ) {
        self.record_event(resource, EventType::Warning, reason, "Reconcile", note, None).await;
    }

    /// Records an Event. A failure is only logged.
    pub(crate) async fn record_event(
        &self,
        resource: &ZooKeeperCluster,
        type_: EventType,
        reason: &str,
        action: &str,
        note: String,
        secondary: Option<ObjectReference>,
    ) {
        let event = Event {
            type_,
            reason: reason.to_owned(),
            note: Some(shorten_note(note)),
            action: action.to_owned(),
            secondary,
        };
        self.publish(&event, &resource.object_ref(&())).await;
    }

    /// Records a warning Event on an object that is not a ZooKeeperCluster.
    pub(crate) async fn warn_about(
        &self,
        object: &ObjectReference,
        reason: &str,
        action: &str,
        note: String,
    ) {
        let event = Event {
            type_: EventType::Warning,
            reason: reason.to_owned(),
            note: Some(shorten_note(note)),
            action: action.to_owned(),
            secondary: None,
        };
        self.publish(&event, object).await;
    }

    async fn publish(&self, event: &Event, object: &ObjectReference) {
        if let Err(error) = self.recorder.publish(event, object).await {
            tracing::warn!(
                error = describe(&error),
                reason = event.reason,
                "cannot record an Event"
            );
        }
    }
}

/// The API server rejects longer notes.
const NOTE_BYTES_MAX: usize = 1024;

/// Cuts out the middle of a note that is too long: its end says what to do.
fn shorten_note(note: String) -> String {
    const GAP: &str = " … ";
    if note.len() <= NOTE_BYTES_MAX {
        return note;
    }
    let half = (NOTE_BYTES_MAX - GAP.len()) / 2;
    let head = &note[..note.floor_char_boundary(half)];
    let tail = &note[note.ceil_char_boundary(note.len() - half)..];
    [head, GAP, tail].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_note_keeps_its_beginning_and_its_end() {
        let note = |count| format!("lost: {}; run: kubectl", "ü".repeat(count));
        assert_eq!(shorten_note(note(10)), note(10));
        let short = shorten_note(note(2000));
        assert!(short.len() <= NOTE_BYTES_MAX);
        assert!(short.starts_with("lost: ü") && short.ends_with("ü; run: kubectl"));
    }
}
