//! What a whole transaction adds to the tree and to the log.

use zk_protocol::client::Acl;

/// A transaction's header and checksum in the log.
pub(super) const RECORD_BYTES: usize = 80;

/// The sums over the operations of a transaction. They are counted only while a budget needs them.
#[derive(Debug, Default)]
pub(super) struct WriteCost {
    /// Negative if the tree shrinks.
    pub(super) grown_bytes: i64,
    /// The part of that which new containers take, without their data.
    pub(super) container_bytes: i64,
    /// The part that new ephemeral nodes take.
    pub(super) ephemeral_bytes: i64,
    /// The length of a failed multi's operations, which the log gets all the same.
    pub(super) failed_bytes: i64,
    /// The length in the log of all operations but checks, deletions, and data that gets shorter.
    pub(super) written_bytes: i64,
    /// That of the first changed node of a tenant, while writes are refused.
    pub(super) namespace: Option<String>,
}

impl WriteCost {
    pub(super) fn add_written(&mut self, path: &str, data_bytes: usize, list: &[Acl]) {
        const ENTRY_BYTES: usize = 12;
        let entry = |acl: &Acl| ENTRY_BYTES + acl.id.scheme.len() + acl.id.id.len();
        let bytes = RECORD_BYTES + path.len() + data_bytes + list.iter().map(entry).sum::<usize>();
        self.written_bytes += bytes as i64;
    }
}
