//! A connection's unanswered requests. Replies leave in the order of this queue.

use bytes::Bytes;
use std::collections::VecDeque;
use std::mem;
use std::time::Instant;
use tokio::sync::OwnedSemaphorePermit;
use zk_protocol::client::{ErrorCode, OpCode};
use zk_protocol::ids::Xid;
use zk_protocol::txn::{Request, TxnHeader};

/// A request that waits for its turn.
#[derive(Debug)]
pub(crate) enum Queued {
    /// A write or sync that the ensemble processes.
    Write {
        xid: Xid,
        op: OpCode,
        /// See `WriteRequest::number`. 0 for a refused request, which counts as outstanding only
        /// for its connection.
        number: u64,
        at: Instant,
        /// The connection's identities, which a follower copies into every write that it forwards.
        identity_bytes: usize,
        /// The result of a request that the ensemble does not process.
        known: Option<ErrorCode>,
        /// Kept for the reply, the audit log and the next leader. `None` if it was not submitted.
        request: Option<Request>,
        /// A large write's parts of the pool.
        parts: Option<OwnedSemaphorePermit>,
    },
    /// A read behind a write.
    Read {
        xid: Xid,
        op: OpCode,
        body: Bytes,
        at: Instant,
        /// In nodes, as estimated when the read arrived.
        cost: usize,
    },
}

impl Queued {
    /// The length of the request's body.
    pub(crate) fn len_bytes(&self) -> usize {
        self.body().len()
    }

    pub(crate) fn xid_op_and_arrival(&self) -> (Xid, OpCode, Instant) {
        let (Queued::Write { xid, op, at, .. } | Queued::Read { xid, op, at, .. }) = *self;
        (xid, op, at)
    }

    /// Bytes that count towards the limits on memory.
    pub(crate) fn held_bytes(&self) -> usize {
        match self {
            Queued::Write { identity_bytes, .. } => self.len_bytes() + identity_bytes,
            Queued::Read { .. } => self.len_bytes(),
        }
    }

    fn read_cost(&self) -> usize {
        match self {
            Queued::Write { .. } => 0,
            Queued::Read { cost, .. } => *cost,
        }
    }

    /// The request's body.
    pub(crate) fn body(&self) -> &[u8] {
        match self {
            Queued::Write { request, .. } => request.as_ref().map_or(&[], |request| &request.body),
            Queued::Read { body, .. } => body,
        }
    }

    /// The request for the audit log. `None` for a read, a sync, and a write that was not
    /// submitted.
    pub(crate) fn into_audited(self) -> Option<Request> {
        match self {
            Queued::Write { request, .. } => request.filter(|request| request.op != OpCode::SYNC),
            Queued::Read { .. } => None,
        }
    }
}

/// What ends the results of a session's former connection. Until then, no transaction answers a request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Barrier {
    #[default]
    Passed,
    /// The session's marker. Reads wait for it too.
    Marker,
    /// The return of a sync, because the leader has named no marker.
    Sync,
}

#[derive(Debug, Default)]
pub(crate) struct RequestQueue {
    requests: VecDeque<Queued>,
    held_bytes: usize,
    read_cost: usize,
    /// Writes and syncs submitted so far.
    submitted: u64,
    pub(crate) barrier: Barrier,
}

impl RequestQueue {
    pub(crate) fn len(&self) -> usize {
        self.requests.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.requests.is_empty()
    }

    /// The sum of [`Queued::held_bytes`].
    pub(crate) fn held_bytes(&self) -> usize {
        self.held_bytes
    }

    /// The sum of the costs of the reads, in nodes.
    pub(crate) fn read_cost(&self) -> usize {
        self.read_cost
    }

    pub(crate) fn count_reads(&self) -> usize {
        self.iter().filter(|queued| matches!(queued, Queued::Read { .. })).count()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Queued> {
        self.requests.iter()
    }

    pub(crate) fn first(&self) -> Option<&Queued> {
        self.requests.front()
    }

    /// Whether the first request can be answered now.
    pub(crate) fn is_first_ready(&self) -> bool {
        matches!(self.first(), Some(Queued::Read { .. } | Queued::Write { known: Some(_), .. }))
            && self.barrier != Barrier::Marker
    }

    /// Whether the first request is a sync that still waits for the ensemble.
    pub(crate) fn is_first_sync(&self) -> bool {
        matches!(self.first(), Some(Queued::Write { op: OpCode::SYNC, known: None, .. }))
    }

    /// Whether the transaction can be the result of the first request.
    pub(crate) fn expects(&self, header: &TxnHeader) -> bool {
        let Some(Queued::Write { xid, op, known: None, .. }) = self.first() else {
            return false;
        };
        match header.op {
            // The session ended as requested, by this or another request.
            OpCode::CLOSE_SESSION => *op == OpCode::CLOSE_SESSION,
            // A closeSession is never refused, and a sync has no transaction.
            OpCode::ERROR if matches!(*op, OpCode::CLOSE_SESSION | OpCode::SYNC) => false,
            OpCode::ERROR => header.cxid == *xid,
            made => {
                let stands_for_op = made == *op
                    || (op.is_keeper_write() && matches!(made, OpCode::CREATE | OpCode::MULTI));
                header.cxid == *xid && stands_for_op
            }
        }
    }

    /// The requests whose results have to come from the ensemble, with their numbers.
    pub(crate) fn submitted(&self) -> impl Iterator<Item = (u64, &Request)> {
        self.iter().filter_map(|queued| match queued {
            Queued::Write { number, known: None, request, .. } => {
                Some((*number, request.as_ref()?))
            }
            _ => None,
        })
    }

    /// Takes the parts of the pool away from all large writes.
    pub(crate) fn take_parts(&mut self) -> Option<OwnedSemaphorePermit> {
        let all = self.requests.iter_mut().filter_map(|queued| match queued {
            Queued::Write { parts, .. } => parts.take(),
            Queued::Read { .. } => None,
        });
        all.reduce(|mut sum, parts| {
            sum.merge(parts);
            sum
        })
    }

    /// Removes the pings, and returns their number.
    pub(crate) fn remove_pings(&mut self) -> usize {
        let before = self.len();
        self.requests.retain(|queued| !matches!(queued, Queued::Read { op: OpCode::PING, .. }));
        before - self.len()
    }

    /// Whether a sync has to be submitted before the next write.
    pub(crate) fn needs_barrier(&self) -> bool {
        self.barrier == Barrier::Sync && self.submitted == 0
    }

    /// Counts a submitted write or sync, and returns its number on this connection. The first is 1.
    pub(crate) fn next_number(&mut self) -> u64 {
        self.submitted += 1;
        self.submitted
    }

    pub(crate) fn push(&mut self, queued: Queued) {
        self.held_bytes += queued.held_bytes();
        self.read_cost += queued.read_cost();
        self.requests.push_back(queued);
    }

    /// Removes the first request. Pass it to `Admission::release` or put it back.
    pub(crate) fn pop(&mut self) -> Option<Queued> {
        let queued = self.requests.pop_front()?;
        self.held_bytes -= queued.held_bytes();
        self.read_cost -= queued.read_cost();
        Some(queued)
    }

    /// Removes the first request if `wanted` is true. See [`RequestQueue::pop`].
    pub(crate) fn pop_if(&mut self, wanted: bool) -> Option<Queued> {
        if wanted { self.pop() } else { None }
    }

    /// Returns a request that [`RequestQueue::pop`] has removed to the front of the queue.
    pub(crate) fn put_back(&mut self, queued: Queued) {
        self.held_bytes += queued.held_bytes();
        self.read_cost += queued.read_cost();
        self.requests.push_front(queued);
    }

    /// Removes all requests. Pass them to `Admission::release`.
    pub(crate) fn take_all(&mut self) -> Vec<Queued> {
        (self.held_bytes, self.read_cost) = (0, 0);
        mem::take(&mut self.requests).into()
    }

    /// Sets the result of a write that the ensemble does not process. False if it is not queued.
    pub(crate) fn set_result(&mut self, number: u64, err: ErrorCode) -> bool {
        for queued in &mut self.requests {
            if let Queued::Write { number: submitted, known, .. } = queued
                && *submitted == number
            {
                *known = Some(err);
                return true;
            }
        }
        false
    }

    /// Counts memory as that of outstanding writes.
    #[cfg(test)]
    pub(crate) fn pretend_to_hold(&mut self, bytes: usize) {
        self.held_bytes += bytes;
    }
}
