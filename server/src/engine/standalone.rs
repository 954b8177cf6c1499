//! Replaces the consensus on a standalone server: a transaction is committed once it is durable.
//! The epoch files stay as they are. Source: `ZooKeeperServer.java` setupRequestProcessors.

use std::collections::VecDeque;
use zk_protocol::ids::Zxid;
use zk_zab::{Batch, Output};

/// Numbers a standalone server's transactions and commits them in order.
pub(super) struct Standalone {
    last_proposed: Zxid,
    pending: VecDeque<Batch>,
    /// The last proposal before each pending sync.
    syncs: VecDeque<Zxid>,
}

impl Standalone {
    /// Continues after `last_logged`.
    pub(super) fn new(last_logged: Zxid) -> Self {
        Standalone { last_proposed: last_logged, pending: VecDeque::new(), syncs: VecDeque::new() }
    }

    pub(super) fn next_zxid(&self, prepared: usize) -> Zxid {
        self.last_proposed.plus(prepared + 1)
    }

    pub(super) fn last_proposed(&self) -> Zxid {
        self.last_proposed
    }

    pub(super) fn sync(&mut self, out: &mut Vec<Output>) {
        match self.pending.back() {
            Some(batch) => self.syncs.push_back(batch.last()),
            None => out.push(Output::SyncsComplete { count: 1 }),
        }
    }

    pub(super) fn propose(&mut self, batch: Batch, out: &mut Vec<Output>) {
        self.last_proposed = batch.last();
        self.pending.push_back(batch.clone());
        out.push(Output::Append(batch));
    }

    pub(super) fn persisted(&mut self, zxid: Zxid, out: &mut Vec<Output>) {
        while let Some(batch) = Batch::pop_up_to(&mut self.pending, zxid) {
            let count = self.syncs.partition_point(|after| *after <= batch.last());
            self.syncs.drain(..count);
            out.push(Output::Deliver(batch));
            out.extend((count > 0).then_some(Output::SyncsComplete { count }));
        }
    }
}
