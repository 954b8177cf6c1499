//! Transactions: the leader proposes them, the log stores them and every tree applies them.

mod records;
mod request;

pub use records::{Txn, TxnDigest, TxnEntry, TxnHeader};
pub use request::{Request, Resumption, SessionCheck};
