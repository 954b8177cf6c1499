//! Replaces the consensus on a standalone server: a transaction is committed once it is durable.
//! The epoch files stay as they are. Source: `ZooKeeperServer.java` setupRequestProcessors.

use std::collections::VecDeque;
use zk_protocol::ids::Zxid;
use zk_zab::{Batch, Output};

/// Numbers a standalone server's transactions and commits them in order.
pub(super) struct Standalone {
    last_proposed: Zxid,
    pending: VecDeque<Batch>,
}

impl Standalone {
    /// Continues after `last_logged`.
    pub(super) fn new(last_logged: Zxid) -> Self {
        Standalone { last_proposed: last_logged, pending: VecDeque::new() }
    }

    pub(super) fn next_zxid(&self, prepared: usize) -> Zxid {
        self.last_proposed.plus(prepared + 1)
    }

    pub(super) fn last_proposed(&self) -> Zxid {
        self.last_proposed
    }

    pub(super) fn is_idle(&self) -> bool {
        self.pending.is_empty()
    }

    pub(super) fn propose(&mut self, batch: Batch, out: &mut Vec<Output>) {
        self.last_proposed = batch.last();
        self.pending.push_back(batch.clone());
        out.push(Output::Append(batch));
    }

    pub(super) fn persisted(&mut self, zxid: Zxid, out: &mut Vec<Output>) {
        while let Some(batch) = Batch::pop_up_to(&mut self.pending, zxid) {
            out.push(Output::Deliver(batch));
        }
    }
}
