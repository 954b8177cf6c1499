//! Prepares createSession and closeSession. Source: `PrepRequestProcessor.java` pRequest2Txn.

use super::{PrepareContext, Prepared, marshalling_error};
use std::collections::BTreeSet;
use zk_protocol::client::OpCode;
use zk_protocol::ids::{SessionId, Xid};
use zk_protocol::jute::Reader;
use zk_protocol::txn::{Txn, TxnHeader};

/// Marks a session that is ending in several transactions. Every member stores it as the session's
/// timeout, so that a new leader knows that the session may lack nodes and must not continue.
pub const ENDING_TIMEOUT_MS: i32 = 0;

/// The most nodes that one transaction deletes: applying it blocks all reads and writes.
pub(super) const DELETED_NODES_MAX: usize = 512;

/// The most bytes of paths in one such transaction, unless a single path has more. Apache's members
/// can neither receive a proposal that exceeds their limit (`jute.maxbuffer`) nor read it from
/// their log (ZOOKEEPER-4306).
const LISTED_BYTES_MAX: usize = 512 << 10;

impl<'r> PrepareContext<'_, 'r> {
    pub(super) fn create_session(&mut self) -> Prepared<'r> {
        let mut body = Reader::new(&self.request.body);
        let timeout_ms = body.int().map_err(marshalling_error)?;
        Ok(Txn::CreateSession { timeout_ms })
    }

    /// Prepares the end of a session and the deletion of its nodes, even those whose creation is
    /// not applied yet. Does not check the session: the leader sends this request too, when a
    /// session expires. A session with very many nodes needs several transactions: `createSession`
    /// with [`ENDING_TIMEOUT_MS`], deletions, and `closeSession` for the last nodes. The caller
    /// repeats the request until it gets the `closeSession`.
    pub(super) fn close_session(&mut self) -> Prepared<'r> {
        let session = self.request.session;
        if session == SessionId(0) {
            // As an owner, 0 means that a node has none.
            let paths_to_delete = Some(Vec::new());
            return Ok(Txn::CloseSession { paths_to_delete });
        }
        let (mut paths, are_all) = self.nodes_to_delete(session);
        let timeout_ms = self.db.sessions().get(&session);
        if !are_all && timeout_ms != Some(&ENDING_TIMEOUT_MS) {
            let timeout_ms = ENDING_TIMEOUT_MS;
            return Ok(Txn::CreateSession { timeout_ms });
        }
        // All of them exist; a missing one would need no deletion.
        paths.retain(|path| self.delete_unchecked(path).is_ok());
        let paths = paths.into_iter();
        Ok(if are_all {
            let paths_to_delete = Some(paths.collect());
            Txn::CloseSession { paths_to_delete }
        } else {
            let deletions = paths.map(|path| (OpCode::DELETE, Txn::Delete { path: path.into() }));
            let txns = deletions.collect();
            Txn::Multi { txns }
        })
    }

    /// As many of the session's nodes as one transaction may delete, and whether these are all.
    fn nodes_to_delete(&self, session: SessionId) -> (BTreeSet<String>, bool) {
        let applied = self.db.tree.ephemeral_nodes(session);
        let applied = applied.map(|node| node.path());
        let proposed = self.changes.owned_by(session).map(str::to_owned);
        let mut paths = BTreeSet::new();
        let mut bytes = 0;
        // In a multi, the deletion of a short path takes up to three times the bytes counted here.
        let readable = self.compatibility.txn_bytes_max();
        let bytes_max = readable.map_or(LISTED_BYTES_MAX, |max| LISTED_BYTES_MAX.min(max / 3));
        for path in applied.chain(proposed) {
            let node = self.changes.state(&self.db.tree, &path);
            let is_owned = node.is_some_and(|node| node.stat().ephemeral_owner == session);
            if !is_owned || paths.contains(&path) {
                continue;
            }
            // Each path is preceded by its length.
            bytes += 4 + path.len();
            let is_full = paths.len() == DELETED_NODES_MAX || bytes > bytes_max;
            if is_full && !paths.is_empty() {
                return (paths, false);
            }
            paths.insert(path);
        }
        (paths, true)
    }
}

/// Sets the header of a transaction that only prepares a session's end. Deletions get no session:
/// the client's member would take them for the reply to an unknown request and close the
/// connection.
pub(super) fn set_step_header(header: &mut TxnHeader, txn: &Txn) {
    if header.op != OpCode::CLOSE_SESSION {
        return;
    }
    match txn {
        Txn::CreateSession { .. } => header.op = OpCode::CREATE_SESSION,
        Txn::Multi { .. } => {
            header.op = OpCode::MULTI;
            header.client_id = SessionId(0);
        }
        _ => return,
    }
    header.cxid = Xid(0);
}
