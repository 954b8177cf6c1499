//! Divides a batch into pieces, between which the locks are released.

use super::OPERATIONS_PER_LOCK;
use zk_protocol::txn::{Txn, TxnEntry};

/// This many bytes of data, or entries of an access list, take as long as one more operation.
const DATA_BYTES_PER_OPERATION: usize = 16 << 10;
const ACL_ENTRIES_PER_OPERATION: usize = 256;

/// The first transactions of a batch, up to [`OPERATIONS_PER_LOCK`], but at least one. Each comes
/// with its number of operations.
pub(super) fn first_piece<'a>(
    batch: &'a [TxnEntry],
) -> impl Iterator<Item = (&'a TxnEntry<'a>, usize)> {
    let mut total = 0;
    batch.iter().map_while(move |entry| {
        let is_first = total == 0;
        let operations = operations_of(&entry.txn).max(1);
        total += operations;
        (is_first || total <= OPERATIONS_PER_LOCK).then_some((entry, operations))
    })
}

/// How long a transaction takes to apply, as a number of ordinary operations.
fn operations_of(txn: &Txn) -> usize {
    match txn {
        Txn::Multi { txns } => {
            txns.iter().map(|(_, operation)| operations_of_single(operation)).sum()
        }
        txn => operations_of_single(txn),
    }
}

/// [`operations_of`] for a transaction that is not a multi.
#[inline]
fn operations_of_single(txn: &Txn) -> usize {
    let (data, acl) = match txn {
        Txn::CloseSession { paths_to_delete } => {
            // Apache's leader may omit the list (`closeSessionTxn.enabled`).
            return paths_to_delete.as_ref().map_or(OPERATIONS_PER_LOCK, |paths| 1 + paths.len());
        }
        Txn::Create { data, acl, .. }
        | Txn::CreateContainer { data, acl, .. }
        | Txn::CreateTtl { data, acl, .. } => (data.as_ref(), &acl[..]),
        Txn::SetData { data, .. } => (data.as_ref(), &[][..]),
        Txn::SetAcl { acl, .. } => (None, &acl[..]),
        _ => (None, &[][..]),
    };
    let data_bytes = data.map_or(0, |data| data.len());
    1 + data_bytes / DATA_BYTES_PER_OPERATION + acl.len() / ACL_ENTRIES_PER_OPERATION
}

#[cfg(test)]
mod tests {
    use super::*;
    use zk_protocol::client::OpCode;
    use zk_protocol::ids::{SessionId, WallMs, Xid, Zxid};
    use zk_protocol::txn::TxnHeader;

    #[test]
    fn locks_are_released_between_large_transactions_and_after_every_few_small_ones() {
        let entry = |txn| TxnEntry {
            header: TxnHeader {
                client_id: SessionId(7),
                cxid: Xid(1),
                zxid: Zxid(1),
                time: WallMs(1),
                op: OpCode::MULTI,
            },
            txn,
            digest: None,
        };
        let small = || Txn::Delete { path: "/a".into() };
        let multi = Txn::Multi { txns: vec![(OpCode::DELETE, small()); 45_000] };
        let set_data =
            Txn::SetData { path: "/a".into(), data: Some(vec![0; 1_000_000].into()), version: 1 };
        let mut batch = vec![entry(small()); 100];
        batch.extend([&multi, &multi, &set_data, &set_data].map(|txn| entry(txn.clone())));
        batch.push(entry(small()));
        let mut lengths = Vec::new();
        while !batch.is_empty() {
            let length = first_piece(&batch).count();
            batch.drain(..length);
            lengths.push(length);
        }
        assert_eq!(lengths, [64, 36, 1, 1, 1, 2]);
    }
}
