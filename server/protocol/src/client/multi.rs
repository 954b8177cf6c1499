//! Requests with several operations. Source: `MultiOperationRecord.java`, `zookeeper.jute`
//! MultiHeader.

use super::borrowed::Operation;
use super::change::{PathVersion, SetDataRequest};
use super::create::{CreateRequest, CreateTtlRequest};
use super::read::NodeRead;
use super::record;
use super::watches::read_path;
use super::{OpCode, Stat};
use crate::jute::{JuteError, Reader, Record, Writer};
use bytes::Bytes;
use std::borrow::Cow;

/// A multiRead request. Source: `MultiOperationRecord.java` deserialize.
#[derive(Debug, PartialEq, Eq)]
pub enum MultiRead<'a> {
    /// `None` for a null path. Apache's server takes only getData and getChildren, without watches.
    Reads(Vec<Option<NodeRead<'a>>>),
    /// A well-formed request with writes only.
    Writes,
}

impl<'a> MultiRead<'a> {
    /// Reads a request's body.
    ///
    /// # Errors
    /// [`JuteError`] if the request is malformed, or mixes reads and writes.
    pub fn read(input: &mut Reader<'a>) -> Result<Self, JuteError> {
        let mut reads = Vec::new();
        let mut writes = false;
        loop {
            let header = MultiHeader::read(input)?;
            if header.done {
                break;
            }
            if header.op.is_node_read() {
                reads.push(NodeRead::read_or_null(header.op, input)?);
            } else {
                if read_path(&mut input.clone()).is_ok() {
                    Operation::read(header.op, input)?;
                } else {
                    // These writes are not carried out, so their paths may be null.
                    record::skip_multi_op(header.op, input)?;
                }
                writes = true;
            }
        }
        if !writes {
            return Ok(MultiRead::Reads(reads));
        }
        if reads.is_empty() {
            return Ok(MultiRead::Writes);
        }
        Err(JuteError::BadValue {
            what: "the number of reads among writes",
            value: i64::try_from(reads.len()).unwrap_or(i64::MAX),
        })
    }
}

/// Precedes every operation and result, and follows the last one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MultiHeader {
    /// The type of the next operation.
    pub op: OpCode,
    /// Whether there is no next one.
    pub done: bool,
    /// A result's error, -1 in requests.
    pub err: i32,
}

impl MultiHeader {
    /// The header after the last operation or result.
    pub const END: MultiHeader = MultiHeader { op: OpCode(-1), done: true, err: -1 };
}

impl Record for MultiHeader {
    fn read(input: &mut Reader<'_>) -> Result<Self, JuteError> {
        Ok(MultiHeader { op: OpCode(input.int()?), done: input.boolean()?, err: input.int()? })
    }

    fn write(&self, out: &mut Writer) {
        out.int(self.op.0);
        out.boolean(self.done);
        out.int(self.err);
    }
}

/// One write of a multi.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WriteOp {
    /// create, create2, createContainer or createIfNotExists.
    Create(OpCode, CreateRequest),
    /// createTTL.
    CreateTtl(CreateTtlRequest),
    /// delete.
    Delete(PathVersion),
    /// setData.
    SetData(SetDataRequest),
    /// check.
    Check(PathVersion),
    /// checkStat.
    CheckStat(PathVersion, Stat),
}

impl WriteOp {
    /// The operation's type.
    #[must_use]
    pub fn op(&self) -> OpCode {
        match self {
            WriteOp::Create(op, _) => *op,
            WriteOp::CreateTtl(_) => OpCode::CREATE_TTL,
            WriteOp::Delete(_) => OpCode::DELETE,
            WriteOp::SetData(_) => OpCode::SET_DATA,
            WriteOp::Check(_) => OpCode::CHECK,
            WriteOp::CheckStat(..) => OpCode::CHECK_STAT,
        }
    }
}

/// A multi request. It has only writes: Java refuses a mixture, and reads have a type of their own,
/// `multiRead`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MultiRequest {
    /// The operations, in the client's order.
    pub ops: Vec<WriteOp>,
}

impl Record for MultiRequest {
    fn read(input: &mut Reader<'_>) -> Result<Self, JuteError> {
        let ops = Operation::read_all(input)?.into_iter().map(WriteOp::from);
        Ok(MultiRequest { ops: ops.collect() })
    }

    fn write(&self, out: &mut Writer) {
        for op in &self.ops {
            let header = MultiHeader { op: op.op(), done: false, err: -1 };
            header.write(out);
            match op {
                WriteOp::Create(_, create) => create.write(out),
                WriteOp::CreateTtl(create) => create.write(out),
                WriteOp::Delete(request) | WriteOp::Check(request) => request.write(out),
                WriteOp::SetData(set) => set.write(out),
                WriteOp::CheckStat(check, stat) => {
                    check.write(out);
                    stat.write(out);
                }
            }
        }
        MultiHeader::END.write(out);
    }
}

/// Copies a borrowed operation. The server itself uses only [`Operation`]. This conversion lets
/// tests and the fuzzer check its decoder.
impl From<Operation<'_>> for WriteOp {
    fn from(operation: Operation<'_>) -> Self {
        let path_version =
            |path: Cow<'_, str>, version| PathVersion { path: path.into_owned(), version };
        match operation {
            Operation::Create(OpCode::CREATE_TTL, create) => WriteOp::CreateTtl(CreateTtlRequest {
                ttl_ms: create.ttl_ms,
                create: create.into_request(),
            }),
            Operation::Create(op, create) => WriteOp::Create(op, create.into_request()),
            Operation::Delete(path, version) => WriteOp::Delete(path_version(path, version)),
            Operation::SetData(set) => WriteOp::SetData(SetDataRequest {
                path: set.path.into_owned(),
                data: set.data.map(Bytes::copy_from_slice),
                version: set.version,
            }),
            Operation::Check(path, version) => WriteOp::Check(path_version(path, version)),
            Operation::CheckStat(path, version, stat) => {
                WriteOp::CheckStat(path_version(path, version), *stat)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_multi_comes_back_as_it_was_written() {
        let multi = MultiRequest {
            ops: vec![
                WriteOp::Delete(PathVersion { path: "/a".to_owned(), version: 3 }),
                WriteOp::Check(PathVersion { path: "/b".to_owned(), version: -1 }),
                WriteOp::Create(
                    OpCode::CREATE2,
                    CreateRequest { path: "/c".to_owned(), data: None, acl: Vec::new(), flags: 2 },
                ),
            ],
        };
        assert_eq!(MultiRequest::from_slice(&multi.to_vec()), Ok(multi));
    }

    #[test]
    fn a_create_without_a_time_to_live_can_t_have_the_flags_of_one() {
        for flags in [5, 6, 7, -1] {
            let create =
                CreateRequest { path: "/c".to_owned(), data: None, acl: Vec::new(), flags };
            let multi = MultiRequest { ops: vec![WriteOp::Create(OpCode::CREATE, create)] };
            assert!(MultiRequest::from_slice(&multi.to_vec()).is_err(), "{flags}");
        }
    }

    #[test]
    fn a_multi_read_of_writes_only_is_accepted_but_not_a_mixture() {
        let header = |op, done| MultiHeader { op, done, err: -1 };
        let mut write = Writer::new();
        header(OpCode::DELETE, false).write(&mut write);
        write.string("/a");
        write.int(-1);
        let mut read = Writer::new();
        header(OpCode::GET_DATA, false).write(&mut read);
        read.string_or_null(None);
        read.boolean(true);
        let whole = |parts: &[&Writer]| {
            let mut out = Writer::new();
            for part in parts {
                out.raw(part.as_slice());
            }
            MultiHeader::END.write(&mut out);
            out.as_slice().to_vec()
        };
        let reads = MultiRead::Reads(vec![None]);
        assert_eq!(MultiRead::read(&mut Reader::new(&whole(&[&read]))), Ok(reads));
        let writes = whole(&[&write]);
        assert_eq!(MultiRead::read(&mut Reader::new(&writes)), Ok(MultiRead::Writes));
        let mixed = whole(&[&write, &read]);
        assert!(MultiRead::read(&mut Reader::new(&mixed)).is_err());
    }

    #[test]
    fn a_multi_with_a_null_path_is_refused() {
        let mut out = Writer::new();
        let header = MultiHeader { op: OpCode::SET_DATA, done: false, err: -1 };
        header.write(&mut out);
        out.string_or_null(None);
        out.buffer(b"data");
        out.int(-1);
        MultiHeader::END.write(&mut out);
        assert!(MultiRequest::from_slice(out.as_slice()).is_err());
    }

    #[test]
    fn a_multi_without_an_end_or_with_a_read_in_it_is_refused() {
        let mut out = Writer::new();
        let read = MultiHeader { op: OpCode::GET_DATA, done: false, err: -1 };
        read.write(&mut out);
        assert!(MultiRequest::from_slice(out.as_slice()).is_err());
        assert!(MultiRequest::from_slice(&[]).is_err());
    }
}
