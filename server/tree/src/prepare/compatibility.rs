//! What Apache's members can read and apply. They log a proposal before they apply it, so anything
//! else stops them, also after a restart.

use super::OwnLimit;
use zk_protocol::client::OpCode;
use zk_protocol::client::borrowed::Operation;
use zk_protocol::dialect::{Capability, Dialect};
use zk_protocol::jute::Reader;
use zk_protocol::txn::{Request, TxnEntry};

/// The xid and the type, which count as part of a request.
const REQUEST_HEADER_BYTES: usize = 8;

/// The limits of the least capable member. The default has none.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Compatibility {
    /// What that member can do.
    pub dialect: Dialect,
    /// `jute.maxbuffer` of Apache's members.
    pub request_bytes_max: usize,
}

impl Default for Compatibility {
    fn default() -> Self {
        Compatibility { dialect: Dialect::OWN, request_bytes_max: 0 }
    }
}

impl Compatibility {
    /// Checks that the member would accept the request from a client of its own.
    ///
    /// # Errors
    /// The limit that the request exceeds.
    #[inline]
    pub fn check_request(&self, request: &Request) -> Result<(), OwnLimit> {
        if !self.dialect.has(Capability::LongTransactions)
            && REQUEST_HEADER_BYTES + request.body.len() > self.request_bytes_max
        {
            return Err(OwnLimit::ApacheLength);
        }
        if !self.dialect.has(Capability::Operations35) && needs_3_5(request) {
            return Err(OwnLimit::ApacheOperation);
        }
        Ok(())
    }

    /// The longest transaction that all members can read, or `None` without a limit. For Apache's
    /// members, it is `jute.maxbuffer` plus 1024 bytes. Later releases read more, but their
    /// messages don't show the release. Source: `BinaryInputArchive.java` checkLength, of
    /// 3.5.6.
    pub(super) fn txn_bytes_max(&self) -> Option<usize> {
        let has_limit = !self.dialect.has(Capability::LongTransactions);
        has_limit.then_some(self.request_bytes_max + 1024)
    }

    /// Whether all members can read the transaction. A check of the request is not enough.
    /// Sequence numbers and the scheme `auth` make a transaction longer than its request.
    #[inline]
    pub(super) fn is_readable(&self, entry: &TxnEntry) -> bool {
        self.txn_bytes_max().is_none_or(|max| entry.encoded_len() <= max)
    }
}

/// Whether the request, or a part of a multi, has a type that Apache ZooKeeper 3.4 does not know.
/// Source: `SerializeUtils.java` deserializeTxn and `DataTree.java` processTxn, of 3.4.14.
fn needs_3_5(request: &Request) -> bool {
    const ADDED: [OpCode; 5] = [
        OpCode::CREATE2,
        OpCode::CREATE_CONTAINER,
        OpCode::CREATE_TTL,
        OpCode::DELETE_CONTAINER,
        OpCode::RECONFIG,
    ];
    if request.op != OpCode::MULTI {
        return ADDED.contains(&request.op);
    }
    let parts = Operation::read_all(&mut Reader::new(&request.body));
    parts.is_ok_and(|parts| parts.iter().any(|part| ADDED.contains(&part.op())))
}
