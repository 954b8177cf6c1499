//! Writes that are decoded without copying them, so that a refused request costs little.

use super::create::{CreateMode, CreateRequest};
use super::multi::MultiHeader;
use super::watches::read_path;
use super::{AclBytes, OpCode, Stat};
use crate::jute::{JuteError, Reader, Record as _};
use bytes::Bytes;
use std::borrow::Cow;

/// Any kind of create.
pub struct Create<'a> {
    /// The node's path; for a sequential node, its prefix.
    pub path: Cow<'a, str>,
    /// `None` is null, which differs from empty data.
    pub data: Option<&'a [u8]>,
    /// The new node's access list.
    pub acl: AclBytes<'a>,
    /// The number of a [`CreateMode`], not checked yet.
    pub flags: i32,
    /// -1 unless the operation is a createTTL. In a multi, the flags decide that.
    pub ttl_ms: i64,
}

impl<'a> Create<'a> {
    /// Reads the record of a request of type `op`.
    pub fn read(op: OpCode, input: &mut Reader<'a>) -> Result<Self, JuteError> {
        Ok(Create {
            path: input.text()?,
            data: input.buffer_or_null()?,
            acl: AclBytes::read(input)?,
            flags: input.int()?,
            ttl_ms: match op {
                OpCode::CREATE_TTL => input.long()?,
                _ => -1,
            },
        })
    }

    pub(super) fn into_request(self) -> CreateRequest {
        CreateRequest {
            path: self.path.into_owned(),
            data: self.data.map(Bytes::copy_from_slice),
            acl: self.acl.decode().into_owned(),
            flags: self.flags,
        }
    }
}

/// A setData.
pub struct SetData<'a> {
    /// The node's path.
    pub path: Cow<'a, str>,
    /// `None` is null, which differs from empty data.
    pub data: Option<&'a [u8]>,
    /// The expected version, -1 for any.
    pub version: i32,
}

impl<'a> SetData<'a> {
    /// Reads the request's record.
    #[inline(always)]
    pub fn read(input: &mut Reader<'a>) -> Result<Self, JuteError> {
        Ok(SetData { path: input.text()?, data: input.buffer_or_null()?, version: input.int()? })
    }
}

/// One write of a multi. Delete and check have a path and an expected version.
pub enum Operation<'a> {
    /// A create of this type.
    Create(OpCode, Create<'a>),
    /// A delete.
    Delete(Cow<'a, str>, i32),
    /// A setData.
    SetData(SetData<'a>),
    /// A check.
    Check(Cow<'a, str>, i32),
    /// A check that also compares the stat.
    CheckStat(Cow<'a, str>, i32, Box<Stat>),
}

impl<'a> Operation<'a> {
    /// Reads all operations of a multi. Source: `MultiOperationRecord.java` deserialize.
    pub fn read_all(input: &mut Reader<'a>) -> Result<Vec<Self>, JuteError> {
        let mut operations = Vec::new();
        loop {
            let header = MultiHeader::read(input)?;
            if header.done {
                return Ok(operations);
            }
            operations.push(Self::read(header.op, input)?);
        }
    }

    /// Reads the record of an operation of type `op`.
    pub fn read(op: OpCode, input: &mut Reader<'a>) -> Result<Self, JuteError> {
        // Every operation starts with its path. Outside a multi, Java refuses the null path of a
        // setData as an invalid path. In a multi, a null path makes the whole request malformed.
        if input.clone().buffer_or_null()?.is_none() {
            return Err(JuteError::BadLength(-1));
        }
        Ok(match op {
            OpCode::CREATE | OpCode::CREATE2 | OpCode::CREATE_CONTAINER | OpCode::CREATE_TTL => {
                let mut create = Create::read(op, input)?;
                let op = create_op(op, create.flags)?;
                if op != OpCode::CREATE_TTL {
                    create.ttl_ms = -1;
                }
                Operation::Create(op, create)
            }
            OpCode::DELETE => Operation::Delete(read_path(input)?, input.int()?),
            OpCode::SET_DATA => Operation::SetData(SetData::read(input)?),
            OpCode::CHECK => Operation::Check(read_path(input)?, input.int()?),
            OpCode::CREATE_IF_NOT_EXISTS => Operation::Create(op, Create::read(op, input)?),
            OpCode::CHECK_STAT => {
                Operation::CheckStat(read_path(input)?, input.int()?, Box::new(Stat::read(input)?))
            }
            OpCode(other) => {
                return Err(JuteError::BadValue {
                    what: "an operation of a multi",
                    value: i64::from(other),
                });
            }
        })
    }

    /// The path that the operation names.
    pub fn path(&self) -> &str {
        match self {
            Operation::Create(_, Create { path, .. })
            | Operation::SetData(SetData { path, .. })
            | Operation::Delete(path, _)
            | Operation::Check(path, _)
            | Operation::CheckStat(path, ..) => path,
        }
    }

    /// The operation's type.
    pub fn op(&self) -> OpCode {
        match self {
            Operation::Create(op, _) => *op,
            Operation::Delete(..) => OpCode::DELETE,
            Operation::SetData(_) => OpCode::SET_DATA,
            Operation::Check(..) => OpCode::CHECK,
            Operation::CheckStat(..) => OpCode::CHECK_STAT,
        }
    }
}

/// The type of a create in a multi, which its flags determine. Source: `Op.java` Create getOpcode.
fn create_op(sent: OpCode, flags: i32) -> Result<OpCode, JuteError> {
    let has_ttl_field = sent == OpCode::CREATE_TTL;
    match CreateMode::from_flags(flags) {
        Some(CreateMode::Container) => Ok(OpCode::CREATE_CONTAINER),
        Some(mode) if mode.is_ttl() == has_ttl_field => Ok(sent),
        // A createTTL with another mode is an ordinary create.
        _ if has_ttl_field => Ok(OpCode::CREATE),
        // The other records have no field for a time to live. Source: `CreateOptions.java`.
        _ => Err(JuteError::BadValue { what: "a create's flags", value: i64::from(flags) }),
    }
}
