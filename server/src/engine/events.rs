//! The events that other threads send to the engine, and their queue.

use super::maintenance::{Query, RestoreRequest};
use crate::peers::PeerEvent;
use std::collections::VecDeque;
use std::sync::mpsc;
use std::time::Duration;
use zk_frontend::{Activity, Consensus, WriteRequest};
use zk_metrics::{Sample, Site, sample};
use zk_protocol::ids::{ConnId, SessionId};
use zk_storage::DiskEvent;
use zk_storage::retention::WantedFiles;
use zk_tree::sessions::Password;
use zk_zab::wire::FromLearner;

/// An event for the engine. With a [`Sample`], its time in the queue is measured.
pub(super) enum EngineEvent {
    /// Writes and syncs of this server's clients.
    Submit(Vec<WriteRequest>, Option<Sample>),
    /// A client has connected to this server and wants to resume its session.
    Revalidate { conn: ConnId, session: SessionId, timeout_ms: i32, unchecked: Option<Password> },
    /// A connection to this server waits for a lease.
    RequestLease(Activity),
    /// An event on a connection to another member.
    Peer(PeerEvent, Option<Sample>),
    /// A result of one of the disk's threads.
    Disk(DiskEvent),
    /// Sent once a tick by the disk's monitor.
    DiskMeasured { is_low: bool, wanted: WantedFiles },
    /// Sent twice a second by the memory's monitor, while this member serves.
    MemoryMeasured { capacity_bytes: Option<u64> },
    /// An administrator sent a snapshot that is to replace the tree.
    Restore(RestoreRequest),
    /// An admin command reads the engine's state.
    Query(Query),
    /// The archiver waits until this member has applied what the leader has committed.
    Sync(mpsc::Sender<()>),
    /// Hand over leadership if another member can lead.
    HandOver,
    /// Propose a new key for session passwords.
    ChangeSessionKey,
    /// Complete the writes in progress, then stop.
    Shutdown,
}

impl From<Vec<WriteRequest>> for EngineEvent {
    fn from(requests: Vec<WriteRequest>) -> Self {
        EngineEvent::Submit(requests, sample(Site::Submit))
    }
}

impl From<PeerEvent> for EngineEvent {
    fn from(event: PeerEvent) -> Self {
        let is_request = |message| matches!(message, &FromLearner::Request { .. });
        let has_requests = matches!(&event, PeerEvent::FromLearner { messages, .. } if messages.iter().any(is_request));
        let queue_sample = if has_requests { sample(Site::Submit) } else { None };
        EngineEvent::Peer(event, queue_sample)
    }
}

/// Sends events without blocking.
#[derive(Clone)]
pub(super) struct EventSender(mpsc::Sender<EngineEvent>);

impl EventSender {
    /// Returns false if the engine has ended.
    pub(super) fn send(&self, event: impl Into<EngineEvent>) -> bool {
        self.0.send(event.into()).is_ok()
    }
}

impl Consensus for EventSender {
    fn submit(&self, requests: Vec<WriteRequest>) {
        self.send(requests);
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

    fn request_lease(&self, activity: Activity) {
        self.send(EngineEvent::RequestLease(activity));
    }
}

/// The events that wait for the engine, in order.
pub(super) struct EventQueue {
    sender: EventSender,
    receiver: mpsc::Receiver<EngineEvent>,
    /// Taken from `receiver` to be counted or filtered.
    counted: VecDeque<EngineEvent>,
}

impl EventQueue {
    pub(super) fn new() -> Self {
        let (sender, receiver) = mpsc::channel();
        EventQueue { sender: EventSender(sender), receiver, counted: VecDeque::new() }
    }

    pub(super) fn sender(&self) -> EventSender {
        self.sender.clone()
    }

    /// The next event, unless none arrives in time.
    pub(super) fn wait(&mut self, timeout: Duration) -> Option<EngineEvent> {
        self.counted.pop_front().or_else(|| self.receiver.recv_timeout(timeout).ok())
    }

    pub(super) fn try_next(&mut self) -> Option<EngineEvent> {
        self.counted.pop_front().or_else(|| self.receiver.try_recv().ok())
    }

    /// Removes the waiting requests of clients for which `keep` is false.
    pub(super) fn retain_writes(&mut self, keep: impl Fn(&WriteRequest) -> bool) {
        self.counted.extend(self.receiver.try_iter());
        for event in &mut self.counted {
            if let EngineEvent::Submit(requests, _) = event {
                requests.retain(&keep);
            }
        }
    }

    /// The number of waiting events. A channel does not know it.
    pub(super) fn count(&mut self) -> usize {
        self.counted.extend(self.receiver.try_iter());
        self.counted.len()
    }
}
