//! Applies transactions. Source: `DataTree.java` processTxn, `FileTxnSnapLog.java`
//! processTransaction.

use super::Database;
use super::access_list::AccessList;
use super::digest::DIGEST_VERSION;
use super::node::Slot;
use super::secret::is_reserved;
use super::store::{NewNode, Tree};
use super::watches::{Change, EventSink, Watches};
use bytes::Bytes;
use std::sync::Arc;
use zk_protocol::client::{Acl, ErrorCode, OpCode, Stat};
use zk_protocol::ephemeral::{CONTAINER_OWNER, ttl_owner};
use zk_protocol::ids::{SessionId, Zxid};
use zk_protocol::paths::split;
use zk_protocol::txn::{Txn, TxnEntry, TxnHeader};

/// The result of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Applied {
    /// The error in the reply's header. A refused multi has OK there, and errors in its parts.
    pub err: ErrorCode,
    /// The content of the reply's body.
    pub outcome: Outcome,
    /// Whether the tree's digest is the leader's.
    pub digest: DigestCheck,
}

/// A transaction's effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// It was refused, or had no effect in a replay.
    Failed,
    /// A node was created.
    Created {
        /// Its path, with the sequence number.
        path: String,
        /// Its stat, which only the reply to `create` omits.
        stat: Stat,
    },
    /// A node was deleted.
    Deleted,
    /// Data was set.
    SetData(Stat),
    /// An access list was set.
    SetAcl(Stat),
    /// The configuration was set.
    Reconfigured {
        /// The configuration's text.
        config: Option<Bytes>,
        /// Its node's stat.
        stat: Stat,
    },
    /// A version was as expected.
    Checked,
    /// A session began.
    SessionCreated {
        /// Its timeout.
        timeout_ms: i32,
    },
    /// A session ended.
    SessionClosed,
    /// The result of each operation of a multi.
    Multi(Vec<OpResult>),
}

/// The result of one operation of a multi.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OpResult {
    /// Its type, or [`OpCode::ERROR`] in a refused multi.
    pub op: OpCode,
    /// Its error. In a refused multi, operations before the failed one have OK, those after it
    /// RUNTIME_INCONSISTENCY.
    pub err: ErrorCode,
    /// Its effect.
    pub outcome: Outcome,
}

/// The result of comparing the tree's digest with the transaction's. Source: `DataTree.java`
/// compareDigest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DigestCheck {
    /// The transaction has no digest of this version, or the tree is still fuzzy.
    NotCompared,
    /// They are equal.
    Match,
    /// This member's tree differs from the leader's. Counted, never fatal.
    Mismatch {
        /// The leader's digest.
        expected: i64,
        /// The tree's digest.
        actual: i64,
    },
}

/// The sum of many [`DigestCheck`]s.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DigestChecks {
    /// Transactions after which the tree had the leader's digest.
    pub matches: u64,
    /// Transactions after which it had another one.
    pub mismatches: u64,
    /// The first transaction of the last series of mismatches.
    pub differs_from: Option<Zxid>,
    /// Whether no match has ended that series.
    pub differs_now: bool,
}

impl DigestChecks {
    fn add(&mut self, zxid: Zxid, check: DigestCheck) {
        match check {
            DigestCheck::NotCompared => {}
            DigestCheck::Match => {
                self.matches += 1;
                self.differs_now = false;
            }
            DigestCheck::Mismatch { .. } => {
                self.mismatches += 1;
                if self.mismatches == 1 {
                    log_mismatch(zxid);
                }
                if !self.differs_now {
                    (self.differs_from, self.differs_now) = (Some(zxid), true);
                }
            }
        }
    }
}

impl Applied {
    /// Whether the session had moved to another server: the connection has to be closed then
    /// (ZOOKEEPER-710).
    #[must_use]
    pub fn session_moved(&self) -> bool {
        match &self.outcome {
            Outcome::Multi(parts) => parts.iter().any(|part| part.err == ErrorCode::SESSION_MOVED),
            _ => self.err == ErrorCode::SESSION_MOVED,
        }
    }
}

impl Database {
    /// Applies a transaction.
    ///
    /// Never refuses one. Replaying transactions that a snapshot already contains, in whole or in
    /// part, gives the same tree. Events go to `fired` in Java's order.
    #[inline]
    pub fn apply(
        &mut self,
        entry: &TxnEntry,
        fired: &mut dyn EventSink,
        watches: &mut Watches,
    ) -> Applied {
        let TxnEntry { header, txn, digest } = entry;
        self.tree.recounts.reset_visits();
        let mut context = ApplyContext { tree: &mut self.tree, header, fired, watches };
        let result = match txn {
            Txn::Multi { txns } => Ok(Outcome::Multi(context.apply_multi(txns))),
            Txn::CreateSession { timeout_ms } => {
                self.sessions.insert(header.client_id, *timeout_ms);
                let timeout_ms = *timeout_ms;
                Ok(Outcome::SessionCreated { timeout_ms })
            }
            Txn::CloseSession { paths_to_delete } => {
                context.kill_session(header.client_id, paths_to_delete.as_deref());
                self.sessions.remove(header.client_id);
                Ok(Outcome::SessionClosed)
            }
            // As in `apply_one`, whose call would copy the stat twice.
            Txn::SetData { path, data, version } if !is_reserved(path) => {
                context.set_data(path, data.as_deref(), *version, header.op)
            }
            txn => context.apply_one(header.op, txn),
        };
        self.last_processed = self.last_processed.max(header.zxid);
        let digest = self.check_digest(header.zxid, digest.as_ref());
        self.log_digest(header.zxid);
        self.digest_checks.add(header.zxid, digest);
        Applied {
            err: result.as_ref().err().copied().unwrap_or(ErrorCode::OK),
            outcome: result.unwrap_or(Outcome::Failed),
            digest,
        }
    }

    /// Compares the tree's digest with the one in the transaction that was just applied. A tree
    /// from a fuzzy snapshot is first compared when it becomes consistent, with the snapshot's
    /// digest.
    fn check_digest(
        &mut self,
        zxid: Zxid,
        digest: Option<&zk_protocol::txn::TxnDigest>,
    ) -> DigestCheck {
        let actual = self.tree.digest();
        let logged = digest
            .filter(|digest| digest.version == DIGEST_VERSION)
            .map(|digest| digest.tree_digest);
        self.matches_last_digest = logged == Some(actual);
        let expected = match self.fuzzy_until {
            // A fuzzy snapshot has parts of later transactions. The tree is consistent at `until`,
            // for which the snapshot has a digest.
            Some((until, _)) if zxid < until => return DigestCheck::NotCompared,
            Some((until, digest)) => {
                self.fuzzy_until = None;
                if zxid == until { digest } else { None }
            }
            None => logged,
        };
        match expected {
            None => DigestCheck::NotCompared,
            Some(expected) if expected == actual => DigestCheck::Match,
            Some(expected) => DigestCheck::Mismatch { expected, actual },
        }
    }
}

struct ApplyContext<'a> {
    tree: &'a mut Tree,
    header: &'a TxnHeader,
    fired: &'a mut dyn EventSink,
    watches: &'a mut Watches,
}

/// `Err(ErrorCode::OK)` means success without a changed node, as for the ensemble's secret.
type ApplyResult = Result<Outcome, ErrorCode>;

impl ApplyContext<'_> {
    /// Applies a transaction that concerns one node, alone or as a part of a multi, and fires its
    /// watches.
    fn apply_one(&mut self, op: OpCode, txn: &Txn) -> ApplyResult {
        if txn.path().is_some_and(is_reserved) {
            return Err(self.tree.apply_reserved(self.header, txn));
        }
        match txn {
            Txn::Create { path, data, acl, ephemeral, parent_cversion } => {
                let owner = if *ephemeral { self.header.client_id } else { SessionId(0) };
                self.create(path, data.as_deref(), acl, owner, *parent_cversion, op)
            }
            Txn::CreateContainer { path, data, acl, parent_cversion } => {
                self.create(path, data.as_deref(), acl, CONTAINER_OWNER, *parent_cversion, op)
            }
            Txn::CreateTtl { path, data, acl, parent_cversion, ttl_ms } => match ttl_owner(*ttl_ms)
            {
                Some(owner) => self.create(path, data.as_deref(), acl, owner, *parent_cversion, op),
                // Java throws here. No leader prepares such a transaction.
                None => Err(ErrorCode::BAD_ARGUMENTS),
            },
            Txn::Delete { path } => self.delete(path).map(|()| Outcome::Deleted),
            Txn::SetData { path, data, version } => {
                self.set_data(path, data.as_deref(), *version, op)
            }
            Txn::SetAcl { path, acl, version } => self
                .tree
                .set_acl(path, acl, *version)
                .map(|slot| Outcome::SetAcl(self.tree.at(slot).stat())),
            Txn::Check { .. } => Ok(Outcome::Checked),
            Txn::Error { err } => Err(*err),
            // [`Database::apply`] handles these, and a multi never contains them.
            Txn::CreateSession { .. } | Txn::CloseSession { .. } | Txn::Multi { .. } => {
                Err(ErrorCode::UNIMPLEMENTED)
            }
        }
    }

    fn create(
        &mut self,
        path: &str,
        data: Option<&[u8]>,
        acl: &[Acl],
        owner: SessionId,
        parent_cversion: i32,
        op: OpCode,
    ) -> ApplyResult {
        let TxnHeader { zxid, time, .. } = *self.header;
        let made =
            self.tree.create(NewNode { path, data, acl, owner, parent_cversion, zxid, time });
        let (slot, stat) = match made {
            Ok(made) => made,
            Err(ErrorCode::NODE_EXISTS) if op == OpCode::CREATE => {
                // Only in a replay: in a fuzzy snapshot, the parent may be older than the child.
                let parent = split(path).map_or("", |(parent, _)| parent);
                self.tree.set_cversion_pzxid(parent, parent_cversion, zxid)?;
                return Err(ErrorCode::NODE_EXISTS);
            }
            Err(err) => return Err(err),
        };
        if !self.watches.is_empty() {
            let (acl, parent_acl) = self.acls_of(slot);
            let at = Change { path, zxid, acl: &acl, parent_acl: &parent_acl };
            self.watches.trigger_created(&at, self.fired);
        }
        Ok(Outcome::Created { path: path.to_owned(), stat })
    }

    fn delete(&mut self, path: &str) -> Result<(), ErrorCode> {
        let zxid = self.header.zxid;
        let acls = self.tree.delete(path, zxid)?;
        let at = Change { path, zxid, acl: &acls.node, parent_acl: &acls.parent };
        self.watches.trigger_deleted(&at, self.fired);
        Ok(())
    }

    #[inline(always)]
    fn set_data(
        &mut self,
        path: &str,
        data: Option<&[u8]>,
        version: i32,
        op: OpCode,
    ) -> ApplyResult {
        let TxnHeader { zxid, time, .. } = *self.header;
        let (slot, stat) = self.tree.set_data(path, data, version, zxid, time)?;
        if !self.watches.is_empty() {
            let (acl, parent_acl) = self.acls_of(slot);
            let at = Change { path, zxid, acl: &acl, parent_acl: &parent_acl };
            self.watches.trigger_data_changed(&at, self.fired);
        }
        if op == OpCode::RECONFIG {
            let config = data.map(Bytes::copy_from_slice);
            return Ok(Outcome::Reconfigured { config, stat });
        }
        Ok(Outcome::SetData(stat))
    }

    /// The ACLs of a node and of its parent, which decide who gets its events. The root counts as
    /// its own parent.
    fn acls_of(&self, slot: Slot) -> (Arc<AccessList>, Arc<AccessList>) {
        let node = self.tree.slab.get(slot);
        let acl = self.tree.acls.list(node.acl);
        let parent = match node.parent.to_option() {
            Some(parent) => self.tree.acls.list(self.tree.slab.get(parent).acl),
            None => acl,
        };
        (Arc::clone(acl), Arc::clone(parent))
    }

    /// Applies a multi, and returns the result of each part. If any part is an error, applies none.
    fn apply_multi(&mut self, txns: &[(OpCode, Txn)]) -> Vec<OpResult> {
        let refused = txns.iter().any(|(op, _)| *op == OpCode::ERROR);
        let mut failed = false;
        let mut parts = Vec::with_capacity(txns.len());
        for (op, txn) in txns {
            let (op, err, outcome) = match txn {
                Txn::Error { err } => {
                    failed = true;
                    (OpCode::ERROR, *err, Outcome::Failed)
                }
                _ if refused => {
                    let err = if failed { ErrorCode::RUNTIME_INCONSISTENCY } else { ErrorCode::OK };
                    (OpCode::ERROR, err, Outcome::Failed)
                }
                txn => match self.apply_one(*op, txn) {
                    Ok(outcome) => (*op, ErrorCode::OK, outcome),
                    Err(err) => (*op, err, Outcome::Failed),
                },
            };
            parts.push(OpResult { op, err, outcome });
        }
        parts
    }

    /// Deletes the nodes that the leader listed, then any others that the session still has.
    /// Source: `DataTree.java` killSession.
    fn kill_session(&mut self, session: SessionId, named: Option<&[String]>) {
        for path in named.unwrap_or_default() {
            // In a replay, the node may be gone already.
            let _ = self.delete(path);
        }
        for path in self.tree.ephemerals(session) {
            let _ = self.delete(&path);
        }
    }
}

#[cold]
fn log_mismatch(zxid: Zxid) {
    tracing::error!(%zxid, "the tree's digest differs from the leader's; this member's data may differ from the others'");
}
