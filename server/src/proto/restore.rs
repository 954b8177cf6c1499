//! What the tool `restore` appends to a multi or a setACL. Not in Java, which ignores the bytes after
//! a request's record. Only the superuser's are read.

use crate::ids::Zxid;
use crate::jute::{JuteError, Reader, Record, Writer};

/// Distinguishes the options from other bytes after a record.
const MAGIC: &[u8] = b"restore1";

/// Extends one operation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct RestoreOptions {
    /// The czxid and the aversion that the node must have. The version alone does not show that a
    /// node was deleted and created again.
    pub(crate) expected: Option<(Zxid, i32)>,
    /// A create raises its parent's sequence counter to at least this, if it is positive.
    pub(crate) parent_counter: i32,
}

impl RestoreOptions {
    /// Appends the options of all operations to a request.
    pub(crate) fn append(all: &[Self], out: &mut Writer) {
        out.raw(MAGIC);
        out.vector(all);
    }

    /// Reads the bytes after a request's record.
    pub(crate) fn parse(rest: &[u8]) -> Result<Vec<Self>, JuteError> {
        let options = rest.strip_prefix(MAGIC);
        options.map_or(Ok(Vec::new()), |bytes| Reader::new(bytes).vector())
    }
}

impl Record for RestoreOptions {
    fn read(input: &mut Reader<'_>) -> Result<Self, JuteError> {
        Ok(RestoreOptions {
            expected: match input.boolean()? {
                true => Some((Zxid(input.long()?), input.int()?)),
                false => None,
            },
            parent_counter: input.int()?,
        })
    }

    fn write(&self, out: &mut Writer) {
        out.boolean(self.expected.is_some());
        if let Some((czxid, aversion)) = self.expected {
            out.long(czxid.0);
            out.int(aversion);
        }
        out.int(self.parent_counter);
    }
}
