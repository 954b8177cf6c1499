//! Passes events to the engine.
//!
//! While the engine's thread waits, a thread with a small batch runs the engine itself, which saves
//! waking that thread and moving the data to its CPU. That applies to messages of other members,
//! and to requests that a learner only forwards. All other events are queued.

use super::EngineEvent;
use crate::engine::run_loop::Engine;
use crate::net::peer::PeerEvent;
use parking_lot::{Mutex, MutexGuard};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock, Weak, mpsc};
use zk_frontend::{Consensus, WriteRequest};
use zk_metrics::{Sample, Site, sample};
use zk_protocol::client::OpCode;
use zk_protocol::ids::{ConnId, SessionId};
use zk_tree::sessions::Password;
use zk_zab::wire::{FromLeader, FromLearner};
use zk_zab::{LeaderMessage, LearnerMessage};

/// More requests or messages than this are queued, so that the engine's thread processes them while
/// this thread receives the next ones.
const DIRECT_MAX: usize = 256;
/// The same for a leader's proposals and commits. They take much less work than requests.
const DIRECT_PROPOSALS_MAX: usize = 1_024;

/// Receives events from the connections of clients and other members.
pub(super) struct Inbox {
    events: mpsc::Sender<EngineEvent>,
    /// Number of [`Queued`] events. While there are any, later events must be queued behind them.
    queued: Arc<AtomicUsize>,
    /// Set once the engine runs.
    engine: OnceLock<Weak<Mutex<Engine>>>,
}

/// An event in the engine's queue. Until it is dropped, later events are queued behind it.
pub(crate) struct Queued<T> {
    pub(super) content: T,
    /// Set if its time in the queue is measured.
    pub(super) sample: Option<Sample>,
    /// `None` in tests.
    _slot: Option<QueueSlot>,
}

#[cfg(test)]
impl<T> From<T> for Queued<T> {
    fn from(content: T) -> Self {
        Queued { content, sample: None, _slot: None }
    }
}

/// Counts an event in [`Inbox::queued`].
struct QueueSlot(Arc<AtomicUsize>);

impl Drop for QueueSlot {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Release);
    }
}

impl Inbox {
    pub(super) fn new(events: mpsc::Sender<EngineEvent>) -> Self {
        Inbox { events, queued: Arc::default(), engine: OnceLock::new() }
    }

    pub(super) fn set_engine(&self, engine: &Arc<Mutex<Engine>>) {
        let _already_set = self.engine.set(Arc::downgrade(engine));
    }

    /// Passes an event of a connection to another member.
    pub(super) fn send_peer_event(&self, event: PeerEvent) {
        let sample = has_requests(&event).then(|| sample(Site::Submit)).flatten();
        let unprocessed = if is_small(&event) {
            self.run_engine(event, sample, |engine, event| engine.process_peer_event(event))
        } else {
            Some(event)
        };
        if let Some(event) = unprocessed {
            self.send(EngineEvent::Peer(self.queue(event, sample)));
        }
    }

    pub(super) fn len(&self) -> usize {
        self.queued.load(Ordering::Relaxed)
    }

    fn queue<T>(&self, content: T, sample: Option<Sample>) -> Queued<T> {
        self.queued.fetch_add(1, Ordering::AcqRel);
        Queued { content, sample, _slot: Some(QueueSlot(Arc::clone(&self.queued))) }
    }

    fn send(&self, event: EngineEvent) {
        // Once the engine has ended, no client is served.
        let _ended = self.events.send(event);
    }

    /// Runs the engine on this thread. Returns the event if the engine is busy or `process` refuses
    /// it.
    fn run_engine<T>(
        &self,
        event: T,
        sample: Option<Sample>,
        process: impl FnOnce(&mut Engine, T) -> Result<(), T>,
    ) -> Option<T> {
        if self.queued.load(Ordering::Acquire) > 0 {
            return Some(event);
        }
        let Some(engine) = self.engine.get().and_then(Weak::upgrade) else {
            return Some(event);
        };
        let Some(mut engine) = engine.try_lock() else {
            return Some(event);
        };
        if !engine.is_waiting {
            return Some(event);
        }
        let waited = sample.map(|sample| (sample, sample.at.elapsed()));
        let unprocessed = process(&mut engine, event).err();
        if let (None, Some((sample, waited))) = (&unprocessed, waited) {
            engine.measure_queue(sample, waited);
        }
        let must_wake = engine.must_wake();
        MutexGuard::unlock_fair(engine);
        if must_wake {
            self.send(EngineEvent::Wake);
        }
        unprocessed
    }
}

impl Consensus for Inbox {
    fn submit(&self, requests: Vec<WriteRequest>) {
        let sample = sample(Site::Submit);
        let unprocessed = if requests.len() <= DIRECT_MAX {
            self.run_engine(requests, sample, Engine::forward_requests)
        } else {
            Some(requests)
        };
        if let Some(requests) = unprocessed {
            self.send(EngineEvent::Submit(self.queue(requests, sample)));
        }
    }

    fn revalidate(
        &self,
        conn: ConnId,
        session: SessionId,
        timeout_ms: i32,
        unchecked: Option<Password>,
    ) {
        self.send(EngineEvent::Revalidate { conn, session, timeout_ms, unchecked });
    }

    fn hand_over(&self) {
        self.send(EngineEvent::HandOver);
    }
}

fn has_requests(event: &PeerEvent) -> bool {
    let is_request = |message| matches!(message, &FromLearner::Request { .. });
    matches!(event, PeerEvent::FromLearner { messages, .. } if messages.iter().any(is_request))
}

/// Whether the event has only a few messages of the broadcast. Other events can take long, and some
/// are sent while the sender holds locks that the engine needs.
fn is_small(event: &PeerEvent) -> bool {
    match event {
        PeerEvent::FromLearner { messages, .. } => {
            messages.len() <= DIRECT_MAX
                && messages.iter().all(|message| match message {
                    FromLearner::Zab(LearnerMessage::Ack { zxid }) => zxid.counter() > 0,
                    FromLearner::Request { op, .. } => *op != OpCode::CLOSE_SESSION,
                    _ => false,
                })
        }
        PeerEvent::FromLeader { messages, .. } => {
            let counts = messages.iter().map(|message| match message {
                FromLeader::Zab(LeaderMessage::Proposals(batch)) => Some(batch.count()),
                FromLeader::Zab(LeaderMessage::Commit { .. }) => Some(1),
                _ => None,
            });
            let count = counts.sum::<Option<usize>>();
            count.is_some_and(|count| count <= DIRECT_PROPOSALS_MAX)
        }
        _ => false,
    }
}
