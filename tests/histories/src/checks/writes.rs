//! All writes to registers and what their responses and later reads reveal about them.

use crate::history::{
    History, MicroOp, Nanos, OpResult, Operation, Register, Request, Response, Violation,
};
use std::collections::{BTreeMap, HashMap};

/// The state of a register after a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// It has this value.
    Value(u64),
    /// There is no node.
    Deleted,
}

/// The writes to registers.
#[derive(Debug, Default)]
pub struct Writes<'a> {
    /// The operation that wrote each value.
    pub writers: HashMap<u64, &'a Operation>,
    /// The zxid of the transaction that wrote each value, where it is known.
    pub zxids: HashMap<u64, i64>,
    /// The known changes of each register, by zxid.
    pub changes: HashMap<Register, BTreeMap<i64, Effect>>,
    /// The invocation times of each register's indeterminate deletes.
    pub indeterminate_deletes: HashMap<Register, Vec<Nanos>>,
    /// Values that two transactions seem to have written.
    pub contradictions: Vec<Violation>,
}

impl<'a> Writes<'a> {
    /// Collects the writes of a history.
    pub fn of(history: &'a History) -> Self {
        let mut writes = Writes::default();
        for operation in history.operations() {
            writes.add_writes(operation);
        }
        for operation in history.operations() {
            writes.add_reads(operation);
        }
        writes
    }

    fn add_writes(&mut self, operation: &'a Operation) {
        let Request::Registers { group, ops, .. } = &operation.request else {
            return;
        };
        for op in ops {
            let register = Register { group: *group, node: op.node() };
            let effect = match op {
                MicroOp::Create { value, .. } | MicroOp::Set { value, .. } => {
                    self.writers.insert(*value, operation);
                    Effect::Value(*value)
                }
                MicroOp::Delete { .. } => Effect::Deleted,
                // Only a read reveals whether it has created the node.
                MicroOp::CreateIfNotExists { value, .. } => {
                    self.writers.insert(*value, operation);
                    self.zxids.extend(operation.response().map(|(zxid, _)| (*value, zxid)));
                    continue;
                }
                MicroOp::Check { .. } | MicroOp::CheckStat { .. } | MicroOp::Get { .. } => continue,
            };
            match operation.response() {
                Some((zxid, Response::Results(_))) => {
                    if let Effect::Value(value) = effect {
                        self.zxids.insert(value, zxid);
                    }
                    let changes = self.changes.entry(register).or_default();
                    changes.insert(zxid, effect);
                }
                None if effect == Effect::Deleted => {
                    let deletes = self.indeterminate_deletes.entry(register).or_default();
                    deletes.push(operation.invoked_at);
                }
                _ => {}
            }
        }
    }

    /// The stat in a read's response has the zxid of the transaction that wrote the value.
    fn add_reads(&mut self, operation: &Operation) {
        for (register, result) in operation.reads() {
            let OpResult::Value(value, stat) = result else {
                continue;
            };
            let known = *self.zxids.entry(value).or_insert(stat.mzxid);
            if known != stat.mzxid {
                let (read, writer) = (stat.mzxid, self.writers.get(&value));
                self.contradictions.push(operation.violation(&format!(
                    "{writer:?} wrote {value} at {known:x}, but a read has {read:x}"
                )));
            }
            let changes = self.changes.entry(register).or_default();
            changes.insert(stat.mzxid, Effect::Value(value));
        }
    }

    /// The last known change of a register up to `zxid`.
    pub fn last_change(&self, register: Register, zxid: i64) -> Option<(i64, Effect)> {
        let changes = self.changes.get(&register)?;
        let (zxid, effect) = changes.range(..=zxid).next_back()?;
        Some((*zxid, *effect))
    }

    /// The zxid of the first known change of a register after `zxid`.
    pub fn next_change(&self, register: Register, zxid: i64) -> Option<i64> {
        let changes = self.changes.get(&register)?;
        let (zxid, _) = changes.range(zxid.saturating_add(1)..).next()?;
        Some(*zxid)
    }
}
