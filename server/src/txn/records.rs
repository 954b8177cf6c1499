//! Transactions as encoded in proposals and logs. Source: `zookeeper.jute` module `txn` and
//! `SerializeUtils.java` deserializeTxn.

use crate::ids::{SessionId, WallMs, Xid, Zxid};
use crate::jute::{JuteError, Reader, Record, Writer};
use crate::proto::{Acl, ErrorCode, OpCode};
use bytes::Bytes;

/// The header of every transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TxnHeader {
    /// The session that sent the request.
    pub client_id: SessionId,
    /// The client's number for the request.
    pub cxid: Xid,
    /// The transaction's zxid.
    pub zxid: Zxid,
    /// When the leader prepared it.
    pub time: WallMs,
    /// The transaction's type.
    pub op: OpCode,
}

impl Record for TxnHeader {
    fn read(input: &mut Reader<'_>) -> Result<Self, JuteError> {
        Ok(TxnHeader {
            client_id: SessionId(input.long()?),
            cxid: Xid(input.int()?),
            zxid: Zxid(input.long()?),
            time: WallMs(input.long()?),
            op: OpCode(input.int()?),
        })
    }

    fn write(&self, out: &mut Writer) {
        out.long(self.client_id.0);
        out.int(self.cxid.0);
        out.long(self.zxid.0);
        out.long(self.time.0);
        out.int(self.op.0);
    }
}

/// The tree's digest after a transaction. Source: `DigestCalculator.java`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TxnDigest {
    /// The version of the algorithm; 2 today.
    pub version: i32,
    /// The wrapping sum over all nodes.
    pub tree_digest: i64,
}

impl Record for TxnDigest {
    fn read(input: &mut Reader<'_>) -> Result<Self, JuteError> {
        Ok(TxnDigest {
            version: input.int()?,
            tree_digest: input.long()?,
        })
    }

    fn write(&self, out: &mut Writer) {
        out.int(self.version);
        out.long(self.tree_digest);
    }
}

/// A change to the tree or the sessions, as decided by the leader: members never refuse it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Txn {
    /// An ordinary node (create and create2).
    Create {
        /// Its path, with the sequence number.
        path: String,
        /// Its data; null and empty are different.
        data: Option<Bytes>,
        /// Its access list.
        acl: Vec<Acl>,
        /// Whether it is deleted with its session.
        ephemeral: bool,
        /// The parent's stored cversion after the transaction. In logs from before 3.4 it is -1,
        /// which means "add one".
        parent_cversion: i32,
    },
    /// A node that is deleted a while after its last child.
    CreateContainer {
        /// As in `Create`.
        path: String,
        /// As in `Create`.
        data: Option<Bytes>,
        /// As in `Create`.
        acl: Vec<Acl>,
        /// As in `Create`.
        parent_cversion: i32,
    },
    /// A node that is deleted when it has not changed for a while.
    CreateTtl {
        /// As in `Create`.
        path: String,
        /// As in `Create`.
        data: Option<Bytes>,
        /// As in `Create`.
        acl: Vec<Acl>,
        /// As in `Create`.
        parent_cversion: i32,
        /// The time to live in milliseconds.
        ttl_ms: i64,
    },
    /// Deletes a node (delete and deleteContainer).
    Delete {
        /// The node's path.
        path: String,
    },
    /// Sets a node's data (setData and reconfig).
    SetData {
        /// The node's path.
        path: String,
        /// The data.
        data: Option<Bytes>,
        /// The node's version after the transaction.
        version: i32,
    },
    /// Sets a node's access list.
    SetAcl {
        /// The node's path.
        path: String,
        /// The list.
        acl: Vec<Acl>,
        /// The node's aversion after the transaction.
        version: i32,
    },
    /// A successful version check inside a multi.
    Check {
        /// The node's path.
        path: String,
        /// The node's version plus one, as in Java.
        version: i32,
    },
    /// A session begins.
    CreateSession {
        /// Its timeout in milliseconds.
        timeout_ms: i32,
    },
    /// A session ends.
    CloseSession {
        /// The ephemeral nodes to delete. `None`, in logs from before 3.6, deletes all.
        paths_to_delete: Option<Vec<String>>,
    },
    /// A refused request. It has a zxid, so that every member replies in order.
    Error {
        /// The error.
        err: ErrorCode,
    },
    /// Several transactions with one zxid, all or none: a single `Error` refuses all.
    Multi {
        /// Each with its own type.
        txns: Vec<(OpCode, Txn)>,
    },
}

impl Txn {
    /// Reads the body of a transaction of type `op`.
    ///
    /// # Errors
    /// [`JuteError`] where the bytes are not such a transaction.
    pub fn read(op: OpCode, input: &mut Reader<'_>) -> Result<Self, JuteError> {
        Self::read_at_depth(op, input, 0)
    }

    fn read_at_depth(op: OpCode, input: &mut Reader<'_>, depth: u8) -> Result<Self, JuteError> {
        Ok(match op {
            OpCode::CREATE | OpCode::CREATE2 => {
                let path = input.string()?;
                let data = input.bytes_or_null()?;
                let acl = input.vector()?;
                let ephemeral = input.boolean()?;
                // CreateTxnV0, written before 3.4, ends here.
                let parent_cversion = if input.is_empty() { -1 } else { input.int()? };
                Txn::Create {
                    path,
                    data,
                    acl,
                    ephemeral,
                    parent_cversion,
                }
            }
            OpCode::CREATE_CONTAINER => Txn::CreateContainer {
                path: input.string()?,
                data: input.bytes_or_null()?,
                acl: input.vector()?,
                parent_cversion: input.int()?,
            },
            OpCode::CREATE_TTL => Txn::CreateTtl {
                path: input.string()?,
                data: input.bytes_or_null()?,
                acl: input.vector()?,
                parent_cversion: input.int()?,
                ttl_ms: input.long()?,
            },
            OpCode::DELETE | OpCode::DELETE_CONTAINER => Txn::Delete {
                path: input.string()?,
            },
            OpCode::SET_DATA | OpCode::RECONFIG => Txn::SetData {
                path: input.string()?,
                data: input.bytes_or_null()?,
                version: input.int()?,
            },
            OpCode::SET_ACL => Txn::SetAcl {
                path: input.string()?,
                acl: input.vector()?,
                version: input.int()?,
            },
            OpCode::CHECK => Txn::Check {
                path: input.string()?,
                version: input.int()?,
            },
            OpCode::CREATE_SESSION => Txn::CreateSession {
                timeout_ms: input.int()?,
            },
            OpCode::CLOSE_SESSION => Txn::CloseSession {
                paths_to_delete: if input.is_empty() {
                    None
                } else {
                    Some(input.strings()?)
                },
            },
            OpCode::ERROR => Txn::Error {
                err: ErrorCode(input.int()?),
            },
            OpCode::MULTI if depth == 0 => {
                let count = input.count()?;
                let mut txns = Vec::new();
                for _ in 0..count {
                    let op = OpCode(input.int()?);
                    let mut body = input.nested()?;
                    txns.push((op, Self::read_at_depth(op, &mut body, depth + 1)?));
                }
                Txn::Multi { txns }
            }
            OpCode(other) => {
                return Err(JuteError::BadValue {
                    what: "a transaction's type",
                    value: i64::from(other),
                });
            }
        })
    }

    /// The node that the transaction creates, changes or checks. `None` if it concerns no single
    /// node.
    #[must_use]
    pub fn path(&self) -> Option<&str> {
        match self {
            Txn::Create { path, .. }
            | Txn::CreateContainer { path, .. }
            | Txn::CreateTtl { path, .. }
            | Txn::Delete { path }
            | Txn::SetData { path, .. }
            | Txn::SetAcl { path, .. }
            | Txn::Check { path, .. } => Some(path),
            Txn::CreateSession { .. }
            | Txn::CloseSession { .. }
            | Txn::Error { .. }
            | Txn::Multi { .. } => None,
        }
    }

    /// The path and `parent_cversion` of any kind of create.
    pub(crate) fn created(&self) -> Option<(&str, i32)> {
        match self {
            Txn::Create {
                path,
                parent_cversion,
                ..
            }
            | Txn::CreateContainer {
                path,
                parent_cversion,
                ..
            }
            | Txn::CreateTtl {
                path,
                parent_cversion,
                ..
            } => Some((path.as_str(), *parent_cversion)),
            _ => None,
        }
    }

    /// The encoded length of a usual transaction at most.
    fn size_hint(&self) -> usize {
        /// Lengths, numbers and the open access list.
        const OTHER_BYTES: usize = 56;
        let content = match self {
            Txn::Create { data, .. }
            | Txn::CreateContainer { data, .. }
            | Txn::CreateTtl { data, .. }
            | Txn::SetData { data, .. } => data.as_ref().map_or(0, Bytes::len),
            Txn::Multi { txns } => txns.iter().map(|(_, txn)| txn.size_hint()).sum(),
            _ => 0,
        };
        content + self.path().map_or(0, |path| path.len() + OTHER_BYTES)
    }

    /// Appends the body. The type is in the header.
    pub fn write(&self, out: &mut Writer) {
        match self {
            Txn::Create {
                path,
                data,
                acl,
                ephemeral,
                parent_cversion,
            } => {
                out.string(path);
                out.buffer_or_null(data.as_deref());
                out.vector(acl);
                out.boolean(*ephemeral);
                out.int(*parent_cversion);
            }
            Txn::CreateContainer {
                path,
                data,
                acl,
                parent_cversion,
            } => {
                out.string(path);
                out.buffer_or_null(data.as_deref());
                out.vector(acl);
                out.int(*parent_cversion);
            }
            Txn::CreateTtl {
                path,
                data,
                acl,
                parent_cversion,
                ttl_ms,
            } => {
                out.string(path);
                out.buffer_or_null(data.as_deref());
                out.vector(acl);
                out.int(*parent_cversion);
                out.long(*ttl_ms);
            }
            Txn::Delete { path } => out.string(path),
            Txn::SetData {
                path,
                data,
                version,
            } => {
                out.string(path);
                out.buffer_or_null(data.as_deref());
                out.int(*version);
            }
            Txn::SetAcl { path, acl, version } => {
                out.string(path);
                out.vector(acl);
                out.int(*version);
            }
            Txn::Check { path, version } => {
                out.string(path);
                out.int(*version);
            }
            Txn::CreateSession { timeout_ms } => out.int(*timeout_ms),
            Txn::CloseSession { paths_to_delete } => {
                if let Some(paths) = paths_to_delete {
                    out.strings(paths);
                }
            }
            Txn::Error { err } => out.int(err.0),
            Txn::Multi { txns } => {
                out.count(txns.len());
                for (op, txn) in txns {
                    out.int(op.0);
                    out.nested(|body| txn.write(body));
                }
            }
        }
    }
}

/// A whole transaction: a proposal's data, a log record's payload.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TxnEntry {
    /// Position, time, type and origin.
    pub header: TxnHeader,
    /// The change.
    pub txn: Txn,
    /// The tree's digest after the transaction, if the leader computed one.
    pub digest: Option<TxnDigest>,
}

impl Record for TxnEntry {
    fn read(input: &mut Reader<'_>) -> Result<Self, JuteError> {
        let header = TxnHeader::read(input)?;
        let txn = Txn::read(header.op, input)?;
        let digest = if input.is_empty() {
            None
        } else {
            Some(TxnDigest::read(input)?)
        };
        Ok(TxnEntry {
            header,
            txn,
            digest,
        })
    }

    fn size_hint(&self) -> usize {
        size_of::<TxnHeader>() + self.txn.size_hint() + size_of::<TxnDigest>()
    }

    fn write(&self, out: &mut Writer) {
        self.header.write(out);
        self.txn.write(out);
        if let Some(digest) = &self.digest {
            digest.write(out);
        }
    }
}
