//! Transactions as encoded in proposals and logs. Source: `zookeeper.jute` module `txn` and
//! `SerializeUtils.java` deserializeTxn.

use crate::client::reply::NOTIFICATION_XID;
use crate::client::{Acl, AclBytes, ErrorCode, OpCode};
use crate::ids::{SessionId, WallMs, Xid, Zxid};
use crate::jute::{JuteError, Reader, Record, Writer};
use std::borrow::Cow;

/// Parts of a multi for which memory is allocated before they are read.
const RESERVED_PARTS_MAX: usize = 64;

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
    #[inline]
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
        out.fields([
            &self.client_id.0.to_be_bytes(),
            &self.cxid.0.to_be_bytes(),
            &self.zxid.0.to_be_bytes(),
            &self.time.0.to_be_bytes(),
            &self.op.0.to_be_bytes(),
        ]);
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
        Ok(TxnDigest { version: input.int()?, tree_digest: input.long()? })
    }

    fn write(&self, out: &mut Writer) {
        out.int(self.version);
        out.long(self.tree_digest);
    }
}

/// A change to the tree or the sessions, as decided by the leader: members never refuse it. It
/// borrows from the request or the payload that it was read from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Txn<'a> {
    /// An ordinary node (create and create2).
    Create {
        /// Its path, with the sequence number.
        path: Cow<'a, str>,
        /// Its data; null and empty are different.
        data: Option<Cow<'a, [u8]>>,
        /// Its access list.
        acl: Cow<'a, [Acl]>,
        /// Whether it is deleted with its session.
        ephemeral: bool,
        /// The parent's stored cversion after the transaction. In logs from before 3.4 it is -1,
        /// which means "add one".
        parent_cversion: i32,
    },
    /// A node that is deleted a while after its last child.
    CreateContainer {
        /// As in `Create`.
        path: Cow<'a, str>,
        /// As in `Create`.
        data: Option<Cow<'a, [u8]>>,
        /// As in `Create`.
        acl: Cow<'a, [Acl]>,
        /// As in `Create`.
        parent_cversion: i32,
    },
    /// A node that is deleted when it has not changed for a while.
    CreateTtl {
        /// As in `Create`.
        path: Cow<'a, str>,
        /// As in `Create`.
        data: Option<Cow<'a, [u8]>>,
        /// As in `Create`.
        acl: Cow<'a, [Acl]>,
        /// As in `Create`.
        parent_cversion: i32,
        /// The time to live in milliseconds.
        ttl_ms: i64,
    },
    /// Deletes a node (delete and deleteContainer).
    Delete {
        /// The node's path.
        path: Cow<'a, str>,
    },
    /// Sets a node's data (setData and reconfig).
    SetData {
        /// The node's path.
        path: Cow<'a, str>,
        /// The data.
        data: Option<Cow<'a, [u8]>>,
        /// The node's version after the transaction.
        version: i32,
    },
    /// Sets a node's access list.
    SetAcl {
        /// The node's path.
        path: Cow<'a, str>,
        /// The list.
        acl: Cow<'a, [Acl]>,
        /// The node's aversion after the transaction.
        version: i32,
    },
    /// A successful version check inside a multi.
    Check {
        /// The node's path.
        path: Cow<'a, str>,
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
        txns: Vec<(OpCode, Txn<'a>)>,
    },
}

impl<'a> Txn<'a> {
    /// Reads the body of a transaction of type `op`.
    ///
    /// # Errors
    /// [`JuteError`] where the bytes are not such a transaction.
    #[inline(always)]
    pub(crate) fn read(op: OpCode, input: &mut Reader<'a>) -> Result<Self, JuteError> {
        match op {
            OpCode::MULTI => Self::read_multi(input),
            _ => Self::read_single(op, input),
        }
    }

    /// Reads the parts of a multi. Each has its type, then its body in a buffer.
    fn read_multi(input: &mut Reader<'a>) -> Result<Self, JuteError> {
        let count = input.count()?;
        // A damaged count can be far higher than the number of parts in the input.
        let mut txns = Vec::with_capacity(count.min(RESERVED_PARTS_MAX));
        for _ in 0..count {
            let op = OpCode(input.int()?);
            txns.push((op, Self::read_single(op, &mut input.nested()?)?));
        }
        Ok(Txn::Multi { txns })
    }

    /// Reads the body of any transaction except a multi, so multis cannot be nested.
    // Inlined, because copying a transaction that was just written field by field stalls the CPU.
    #[inline(always)]
    fn read_single(op: OpCode, input: &mut Reader<'a>) -> Result<Self, JuteError> {
        Ok(match op {
            OpCode::CREATE | OpCode::CREATE2 => {
                let path = input.text()?;
                let data = input.buffer_or_null()?.map(Cow::Borrowed);
                let acl = AclBytes::read(input)?.decode();
                let ephemeral = input.boolean()?;
                // CreateTxnV0, written before 3.4, ends here.
                let parent_cversion = if input.is_empty() { -1 } else { input.int()? };
                Txn::Create { path, data, acl, ephemeral, parent_cversion }
            }
            OpCode::CREATE_CONTAINER => Txn::CreateContainer {
                path: input.text()?,
                data: input.buffer_or_null()?.map(Cow::Borrowed),
                acl: AclBytes::read(input)?.decode(),
                parent_cversion: input.int()?,
            },
            OpCode::CREATE_TTL => Txn::CreateTtl {
                path: input.text()?,
                data: input.buffer_or_null()?.map(Cow::Borrowed),
                acl: AclBytes::read(input)?.decode(),
                parent_cversion: input.int()?,
                ttl_ms: input.long()?,
            },
            OpCode::DELETE | OpCode::DELETE_CONTAINER => Txn::Delete { path: input.text()? },
            OpCode::SET_DATA | OpCode::RECONFIG => Txn::SetData {
                path: input.text()?,
                data: input.buffer_or_null()?.map(Cow::Borrowed),
                version: input.int()?,
            },
            OpCode::SET_ACL => Txn::SetAcl {
                path: input.text()?,
                acl: AclBytes::read(input)?.decode(),
                version: input.int()?,
            },
            OpCode::CHECK => Txn::Check { path: input.text()?, version: input.int()? },
            OpCode::CREATE_SESSION => Txn::CreateSession { timeout_ms: input.int()? },
            OpCode::CLOSE_SESSION => Txn::CloseSession {
                paths_to_delete: if input.is_empty() { None } else { Some(input.strings()?) },
            },
            OpCode::ERROR => Txn::Error { err: ErrorCode(input.int()?) },
            OpCode(other) => {
                return Err(JuteError::BadValue {
                    what: "a transaction's type",
                    value: i64::from(other),
                });
            }
        })
    }

    /// Copies everything that is borrowed.
    #[must_use]
    pub fn into_owned(self) -> Txn<'static> {
        fn own<T: ToOwned + ?Sized>(value: Cow<'_, T>) -> Cow<'static, T> {
            Cow::Owned(value.into_owned())
        }
        match self {
            Txn::Create { path, data, acl, ephemeral, parent_cversion } => Txn::Create {
                path: own(path),
                data: data.map(own),
                acl: own(acl),
                ephemeral,
                parent_cversion,
            },
            Txn::CreateContainer { path, data, acl, parent_cversion } => Txn::CreateContainer {
                path: own(path),
                data: data.map(own),
                acl: own(acl),
                parent_cversion,
            },
            Txn::CreateTtl { path, data, acl, parent_cversion, ttl_ms } => Txn::CreateTtl {
                path: own(path),
                data: data.map(own),
                acl: own(acl),
                parent_cversion,
                ttl_ms,
            },
            Txn::Delete { path } => Txn::Delete { path: own(path) },
            Txn::SetData { path, data, version } => {
                Txn::SetData { path: own(path), data: data.map(own), version }
            }
            Txn::SetAcl { path, acl, version } => {
                Txn::SetAcl { path: own(path), acl: own(acl), version }
            }
            Txn::Check { path, version } => Txn::Check { path: own(path), version },
            Txn::CreateSession { timeout_ms } => Txn::CreateSession { timeout_ms },
            Txn::CloseSession { paths_to_delete } => Txn::CloseSession { paths_to_delete },
            Txn::Error { err } => Txn::Error { err },
            Txn::Multi { txns } => {
                let txns = txns.into_iter().map(|(op, txn)| (op, txn.into_owned()));
                Txn::Multi { txns: txns.collect() }
            }
        }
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
    pub fn created(&self) -> Option<(&str, i32)> {
        match self {
            Txn::Create { path, parent_cversion, .. }
            | Txn::CreateContainer { path, parent_cversion, .. }
            | Txn::CreateTtl { path, parent_cversion, .. } => Some((path, *parent_cversion)),
            _ => None,
        }
    }

    /// The number of bytes that [`Txn::write`] appends.
    fn encoded_len(&self) -> usize {
        // An int takes 4 bytes, as does each length and count. A long takes 8, a boolean 1.
        let string = |text: &str| 4 + text.len();
        let buffer = |data: &Option<Cow<[u8]>>| 4 + data.as_deref().map_or(0, <[u8]>::len);
        let entry = |entry: &Acl| 4 + string(&entry.id.scheme) + string(&entry.id.id);
        let list = |acl: &[Acl]| 4 + acl.iter().map(entry).sum::<usize>();
        let after_path = match self {
            Txn::Create { data, acl, .. } => buffer(data) + list(acl) + 1 + 4,
            Txn::CreateContainer { data, acl, .. } => buffer(data) + list(acl) + 4,
            Txn::CreateTtl { data, acl, .. } => buffer(data) + list(acl) + 4 + 8,
            Txn::SetData { data, .. } => buffer(data) + 4,
            Txn::SetAcl { acl, .. } => list(acl) + 4,
            Txn::Check { .. } | Txn::CreateSession { .. } | Txn::Error { .. } => 4,
            Txn::Delete { .. } | Txn::CloseSession { paths_to_delete: None } => 0,
            Txn::CloseSession { paths_to_delete: Some(paths) } => {
                4 + paths.iter().map(|path| string(path)).sum::<usize>()
            }
            Txn::Multi { txns } => {
                4 + txns.iter().map(|(_, txn)| 4 + 4 + txn.encoded_len()).sum::<usize>()
            }
        };
        self.path().map_or(0, string) + after_path
    }

    /// Appends the body. The type is in the header.
    pub(crate) fn write(&self, out: &mut Writer) {
        match self {
            Txn::Create { path, data, acl, ephemeral, parent_cversion } => {
                out.string(path);
                out.buffer_or_null(data.as_deref());
                out.vector(acl);
                out.boolean(*ephemeral);
                out.int(*parent_cversion);
            }
            Txn::CreateContainer { path, data, acl, parent_cversion } => {
                out.string(path);
                out.buffer_or_null(data.as_deref());
                out.vector(acl);
                out.int(*parent_cversion);
            }
            Txn::CreateTtl { path, data, acl, parent_cversion, ttl_ms } => {
                out.string(path);
                out.buffer_or_null(data.as_deref());
                out.vector(acl);
                out.int(*parent_cversion);
                out.long(*ttl_ms);
            }
            Txn::Delete { path } => out.string(path),
            Txn::SetData { path, data, version } => {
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
pub struct TxnEntry<'a> {
    /// Position, time, type and origin.
    pub header: TxnHeader,
    /// The change.
    pub txn: Txn<'a>,
    /// The tree's digest after the transaction, if the leader computed one.
    pub digest: Option<TxnDigest>,
}

impl<'a> TxnEntry<'a> {
    /// Records that a client has resumed its session on another connection. Only Zabra's leader
    /// proposes it. For Apache's members it is a refused request, with an xid that no client sends.
    #[must_use]
    pub fn session_resumed(session: SessionId, zxid: Zxid, time: WallMs) -> Self {
        let (cxid, op) = (NOTIFICATION_XID, OpCode::ERROR);
        let header = TxnHeader { client_id: session, cxid, zxid, time, op };
        TxnEntry { header, txn: Txn::Error { err: ErrorCode::SESSION_MOVED }, digest: None }
    }

    /// Whether this is a [`TxnEntry::session_resumed`].
    #[inline]
    #[must_use]
    pub fn is_session_resumed(&self) -> bool {
        self.header.cxid == NOTIFICATION_XID
            && matches!(self.txn, Txn::Error { err: ErrorCode::SESSION_MOVED })
    }

    /// Reads a transaction without copying its paths and data, unlike [`Record::read`].
    ///
    /// # Errors
    /// [`JuteError`] if the bytes are not a transaction.
    #[inline(always)]
    pub fn read_borrowed(input: &mut Reader<'a>) -> Result<Self, JuteError> {
        let header = TxnHeader::read(input)?;
        let txn = Txn::read(header.op, input)?;
        let digest = if input.is_empty() { None } else { Some(TxnDigest::read(input)?) };
        Ok(TxnEntry { header, txn, digest })
    }

    /// The number of bytes that [`Record::write`] appends.
    #[must_use]
    pub fn encoded_len(&self) -> usize {
        const HEADER_BYTES: usize = 32;
        const DIGEST_BYTES: usize = 12;
        HEADER_BYTES + self.txn.encoded_len() + self.digest.map_or(0, |_| DIGEST_BYTES)
    }

    /// Copies everything that is borrowed.
    #[must_use]
    pub fn into_owned(self) -> TxnEntry<'static> {
        TxnEntry { header: self.header, txn: self.txn.into_owned(), digest: self.digest }
    }
}

impl Record for TxnEntry<'_> {
    fn read(input: &mut Reader<'_>) -> Result<Self, JuteError> {
        TxnEntry::read_borrowed(input).map(TxnEntry::into_owned)
    }

    fn size_hint(&self) -> usize {
        self.encoded_len()
    }

    fn write(&self, out: &mut Writer) {
        self.header.write(out);
        self.txn.write(out);
        if let Some(digest) = &self.digest {
            digest.write(out);
        }
    }
}
