//! What the tool `restore` appends to a multi or a setACL. Not in Java, which ignores the bytes after
//! a request's record. Only the superuser's are read.

use crate::ids::Zxid;
use crate::jute::{JuteError, Reader, Record, Writer};

/// Distinguishes the options from other bytes after a record.
const MAGIC: &[u8] = b"restore1";

/// What a node must still have. An operation itself checks only one version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Expected {
    /// The transaction that created it.
    pub czxid: Zxid,
    /// The version of its data.
    pub version: i32,
    /// The version of its access list.
    pub aversion: i32,
    /// The highest allowed sequence counter.
    pub counter_max: i32,
}

/// Extends one operation. Its access list is stored as it is, also if its scheme is turned off.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RestoreOptions {
    /// The operation fails unless its node is still like this.
    pub expected: Option<Expected>,
    /// A create raises its parent's sequence counter to at least this, if it is positive.
    pub parent_counter: i32,
    /// A setData or setACL raises its version to at least this, if it is positive.
    pub version: i32,
}

impl RestoreOptions {
    /// Appends the options of all operations to a request.
    pub fn append(all: &[Self], out: &mut Writer) {
        out.raw(MAGIC);
        out.vector(all);
    }

    /// Reads the options of all operations from the bytes after a request's record. The list is
    /// empty if those bytes don't start with `MAGIC`.
    pub fn parse(rest: &[u8]) -> Result<Vec<Self>, JuteError> {
        let options = rest.strip_prefix(MAGIC);
        options.map_or(Ok(Vec::new()), |bytes| Reader::new(bytes).vector())
    }
}

impl Record for RestoreOptions {
    fn read(input: &mut Reader<'_>) -> Result<Self, JuteError> {
        Ok(RestoreOptions {
            expected: match input.boolean()? {
                true => Some(Expected {
                    czxid: Zxid(input.long()?),
                    version: input.int()?,
                    aversion: input.int()?,
                    counter_max: input.int()?,
                }),
                false => None,
            },
            parent_counter: input.int()?,
            version: input.int()?,
        })
    }

    fn write(&self, out: &mut Writer) {
        out.boolean(self.expected.is_some());
        if let Some(expected) = self.expected {
            out.long(expected.czxid.0);
            out.int(expected.version);
            out.int(expected.aversion);
            out.int(expected.counter_max);
        }
        out.int(self.parent_counter);
        out.int(self.version);
    }
}
