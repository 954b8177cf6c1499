//! Prepares multis. Source: `PrepRequestProcessor.java` pRequestHelper, case multi.

use super::cost::WriteCost;
use super::small_writes::SESSION_BYTES;
use super::{PrepareContext, Prepared, marshalling_error, to_i64};
use zk_protocol::client::borrowed::Operation;
use zk_protocol::client::restore::RestoreOptions;
use zk_protocol::client::{ErrorCode, OpCode};
use zk_protocol::jute::Reader;
use zk_protocol::txn::Txn;

/// The type of the transaction for an operation of a multi, or for a write of Keeper.
pub(super) fn stored_op(requested: OpCode, txn: &Txn) -> OpCode {
    match txn {
        // Apache's releases before 3.7.2 and 3.8.2 silently drop the rest of a multi at a create2,
        // and one of them may read this log later. Source: `DataTree.java` processTxn, of 3.6.3.
        Txn::Create { .. } => OpCode::CREATE,
        Txn::Check { .. } => OpCode::CHECK,
        Txn::Multi { .. } => OpCode::MULTI,
        _ => requested,
    }
}

impl<'r> PrepareContext<'_, 'r> {
    /// Prepares a multi.
    /// Each operation sees the changes of those before it. If one fails, all changes are rolled
    /// back, and it and all later ones become errors. Those before it stay in the transaction, but
    /// members do not apply them.
    pub(super) fn prepare_multi(&mut self) -> Prepared<'r> {
        let mut input = Reader::new(&self.request.body);
        let parts = Operation::read_all(&mut input).map_err(marshalling_error)?;
        let options = self.restore_options(input.rest())?;
        let paths = parts.iter().map(|part| part.path().as_bytes());
        self.db.tree.prefetch(paths);
        let mut txns = Vec::with_capacity(parts.len());
        let mut failed = false;
        for part in parts {
            let op = part.op();
            let error = |err| (OpCode::ERROR, Txn::Error { err });
            if failed {
                txns.push(error(ErrorCode::RUNTIME_INCONSISTENCY));
                continue;
            }
            match self.prepare_part(part, options.get(txns.len())) {
                Ok(txn) => txns.push((stored_op(op, &txn), txn)),
                // Java throws here, which refuses the whole multi.
                Err(ErrorCode::MARSHALLING_ERROR) => {
                    self.roll_back();
                    return Err(ErrorCode::MARSHALLING_ERROR);
                }
                Err(err) => {
                    failed = true;
                    // With the scheme `auth`, the parts can be larger than the request.
                    let bytes = self.roll_back().max(to_i64(self.request.body.len()));
                    // Logging the parts would use up the disks' reserve.
                    if self.small_writes.is_some() && bytes > SESSION_BYTES {
                        return Err(err);
                    }
                    txns.push(error(err));
                }
            }
        }
        Ok(Txn::Multi { txns })
    }

    /// Prepares a createIfNotExists or checkStat outside a multi.
    pub(super) fn prepare_keeper_write(&mut self, op: OpCode) -> Prepared<'r> {
        let part = Operation::read(op, &mut Reader::new(&self.request.body));
        Ok(match self.prepare_part(part.map_err(marshalling_error)?, None)? {
            // Java reads a check only inside a multi.
            check @ Txn::Check { .. } => Txn::Multi { txns: vec![(OpCode::CHECK, check)] },
            create => create,
        })
    }

    /// Undoes the parts so far and their cost. Returns the bytes that they would have written.
    fn roll_back(&mut self) -> i64 {
        self.changes.roll_back(self.zxid);
        let Some(cost) = &mut self.cost else {
            return 0;
        };
        *cost = WriteCost { failed_bytes: cost.written_bytes, ..WriteCost::default() };
        cost.failed_bytes
    }

    #[inline(always)]
    fn prepare_part(
        &mut self,
        part: Operation<'r>,
        options: Option<&RestoreOptions>,
    ) -> Prepared<'r> {
        match part {
            Operation::Create(OpCode::CREATE_IF_NOT_EXISTS, request) => {
                self.create_if_not_exists(request)
            }
            Operation::Create(op, request) => self.create(op, request, options),
            Operation::Delete(path, version) => {
                self.check_expected(&path, options)?;
                self.delete(path, version)
            }
            Operation::SetData(request) => {
                self.check_expected(&request.path, options)?;
                self.set_data(request, options)
            }
            Operation::Check(path, version) => self.check(path, version, None),
            Operation::CheckStat(path, version, stat) => self.check(path, version, Some(&stat)),
        }
    }
}
