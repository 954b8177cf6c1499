//! Generates random sequences.

mod requests;
mod values;

use crate::execution::SLOTS;
use crate::request::{Connect, Password, Request, RequestedSession, Step, Zxid};
use fastrand::Rng;
use harness::wire::op;

/// What most requests of a sequence are about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Focus {
    Nodes,
    Watches,
    Access,
    Multis,
    Quotas,
    Sessions,
    Malformed,
}

const FOCUSES: [Focus; 8] = [
    Focus::Nodes,
    Focus::Nodes,
    Focus::Watches,
    Focus::Access,
    Focus::Multis,
    Focus::Quotas,
    Focus::Sessions,
    Focus::Malformed,
];

/// The steps for a seed. Nodes that all sequences share are used only if no other sequence runs at
/// the same time (`is_exclusive`).
///
/// In an ensemble some requests are left out. Java's followers never answer some malformed ones, and
/// its leader checks quotas and ACLs against a tree that may be stale.
pub(crate) fn sequence(seed: u64, is_exclusive: bool, is_ensemble: bool) -> Vec<Step> {
    Generator {
        rng: Rng::with_seed(seed),
        focus: Focus::Nodes,
        restores_watches: false,
        is_exclusive,
        is_ensemble,
        connected: [false; SLOTS],
        had_session: [false; SLOTS],
    }
    .steps()
}

struct Generator {
    rng: Rng,
    focus: Focus,
    /// A sequence has either setWatches or nodes that not everybody may read: Apache's server 3.9.5
    /// reports their changes (CVE-2026-59739).
    restores_watches: bool,
    is_exclusive: bool,
    is_ensemble: bool,
    /// Whether each slot is likely to have a connection.
    connected: [bool; SLOTS],
    /// Whether each slot has had a session.
    had_session: [bool; SLOTS],
}

impl Generator {
    /// One of the values, with equal probability.
    fn any<T: Clone>(&mut self, values: &[T]) -> T {
        values[self.rng.usize(..values.len())].clone()
    }

    /// True with a probability of 1 in `times`.
    fn once_in(&mut self, times: u32) -> bool {
        self.rng.u32(..times) == 0
    }

    fn steps(mut self) -> Vec<Step> {
        self.focus = self.any(&FOCUSES);
        if self.is_ensemble && matches!(self.focus, Focus::Quotas | Focus::Malformed) {
            self.focus = Focus::Sessions;
        }
        self.restores_watches = self.focus != Focus::Access && self.once_in(2);
        let mut steps = vec![self.open_session(0), self.create_root()];
        if !self.once_in(4) {
            steps.push(self.create_nodes());
        }
        if self.focus == Focus::Quotas {
            steps.extend(self.create_quota());
        }
        for _ in 0..self.rng.usize(6..22) {
            steps.push(self.step());
        }
        if self.once_in(3) {
            steps.push(read_all(self.slot()));
        }
        steps
    }

    fn open_session(&mut self, slot: usize) -> Step {
        self.connected[slot] = true;
        self.had_session[slot] = true;
        let mut connect = Connect::new(RequestedSession::New);
        if self.once_in(8) {
            connect.timeout_ms = self.any(&[i32::MIN, -1, 0, 1, 20_000, 300_000, i32::MAX]);
        }
        if self.once_in(8) {
            connect.read_only = self.any(&[None, Some(0), Some(1), Some(2)]);
        }
        Step::Connect(slot, connect)
    }

    fn create_root(&mut self) -> Step {
        Step::send(0, requests::create_open(op::CREATE2, "~", self.data()))
    }

    /// Creates some nodes, without which most requests would fail.
    fn create_nodes(&mut self) -> Step {
        let mut requests = Vec::new();
        for path in ["~/a", "~/a/b", "~/b", "~/e"] {
            if !self.once_in(4) {
                requests.push(requests::create_open(op::CREATE, path, self.data()));
            }
        }
        Step::Send { slot: 0, requests, ping: false }
    }

    /// A slot that probably has a connection.
    fn slot(&mut self) -> usize {
        let connected: Vec<usize> = (0..SLOTS).filter(|slot| self.connected[*slot]).collect();
        if connected.is_empty() { 0 } else { self.any(&connected) }
    }

    fn step(&mut self) -> Step {
        let sessions = if self.focus == Focus::Sessions { 3 } else { 12 };
        if self.once_in(sessions) || !self.connected.contains(&true) {
            return self.change_connection();
        }
        let slot = self.slot();
        let malformed = if self.focus == Focus::Malformed { 2 } else { 40 };
        if !self.is_ensemble && self.once_in(malformed) {
            return Step::Send { slot, requests: vec![self.malformed()], ping: true };
        }
        if self.focus != Focus::Quotas && self.once_in(8) {
            let count = self.rng.usize(2..6);
            return Step::Send {
                slot,
                requests: (0..count).map(|_| self.batchable()).collect(),
                ping: false,
            };
        }
        let request = self.request();
        if request.op == op::CLOSE_SESSION {
            self.connected[slot] = false;
        }
        Step::Send {
            slot,
            // The server may close the connection without a reply.
            ping: matches!(request.op, op::AUTH | op::SASL),
            requests: vec![request],
        }
    }

    /// Closes a connection, or opens one for a new, an existing or an unknown session.
    fn change_connection(&mut self) -> Step {
        let slot = self.rng.usize(..SLOTS);
        if self.connected[slot] && self.once_in(3) {
            self.connected[slot] = false;
            return Step::Disconnect(slot);
        }
        let session = if self.once_in(12) {
            RequestedSession::Unknown(self.any(&[1, -1, i64::MAX, i64::MIN, 0x0123_4567_89ab_cdef]))
        } else if self.once_in(2) {
            RequestedSession::OfSlot(self.rng.usize(..SLOTS))
        } else {
            RequestedSession::New
        };
        if session == RequestedSession::New {
            return self.open_session(slot);
        }
        let mut connect = Connect::new(session);
        if self.once_in(4) {
            connect.password = self.any(&[Password::Wrong, Password::Short, Password::Null]);
        }
        if self.once_in(3) {
            connect.last_zxid = self.any(&[
                Zxid::WritesAgo(0),
                Zxid::WritesAgo(1),
                Zxid::Exactly(-1),
                Zxid::Exactly(i64::MAX),
            ]);
            if self.is_ensemble && matches!(connect.last_zxid, Zxid::WritesAgo(_)) {
                // The server may not have applied it yet.
                connect.last_zxid = Zxid::Exactly(0);
            }
        }
        if self.once_in(6) {
            connect.read_only = self.any(&[None, Some(1)]);
        }
        if self.once_in(8) {
            connect.protocol = self.any(&[1, -1, i32::MAX]);
        }
        if self.once_in(6) {
            connect.timeout_ms = self.any(&[i32::MIN, -1, 0, 1]);
        }
        if let RequestedSession::OfSlot(other) = session {
            self.connected[other] = false;
            self.connected[slot] = self.had_session[other];
        }
        Step::Connect(slot, connect)
    }
}

/// Reads all nodes that a sequence can create with ordinary names.
fn read_all(slot: usize) -> Step {
    let read = |op, path: &str| Request::new(op, vec![path.into()]);
    let read_unwatched = |op, path: &str| requests::read(op, path.into(), 0);
    let mut requests = Vec::new();
    for path in values::NAMES {
        requests.push(read_unwatched(op::GET_DATA, path));
        requests.push(read(op::GET_ACL, path));
    }
    requests.push(read_unwatched(op::GET_CHILDREN2, "~"));
    requests.push(read(op::GET_ALL_CHILDREN_NUMBER, "~"));
    Step::Send { slot, requests, ping: false }
}
