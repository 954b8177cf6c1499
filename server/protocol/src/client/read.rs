//! Reads of one node, alone or in a multiRead. Source: `zookeeper.jute` ExistsRequest, GetDataRequest
//! and GetChildrenRequest; [`keeper`](super::keeper) for the filtered lists.

use super::OpCode;
use crate::jute::{JuteError, Reader, text};
use std::borrow::Cow;

/// Which children a list has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Filter {
    /// Every child.
    All,
    /// Those that no session owns, containers and TTL nodes included.
    Persistent,
    /// Those that a session owns.
    Ephemeral,
}

/// What a read asks about its node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Query {
    /// An [`OpCode::is_node_read`].
    pub op: OpCode,
    /// For a list.
    pub filter: Filter,
    /// Whether a list has each child's stat.
    pub with_stats: bool,
    /// Whether a list has each child's data.
    pub with_data: bool,
}

impl Query {
    /// Whether it lists the node's children.
    #[must_use]
    pub fn is_list(self) -> bool {
        !matches!(self.op, OpCode::EXISTS | OpCode::GET_DATA)
    }

    /// Whether the result shows more about the children than their names.
    #[must_use]
    pub fn reads_children(self) -> bool {
        self.filter != Filter::All || self.with_stats || self.with_data
    }
}

/// The record of an [`OpCode::is_node_read`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeRead<'a> {
    /// The node's path.
    pub path: Cow<'a, str>,
    /// Whether to set a watch.
    pub watch: bool,
    /// The other fields.
    pub query: Query,
}

impl<'a> NodeRead<'a> {
    /// Reads the record of a request of type `op`.
    ///
    /// # Errors
    /// [`JuteError`] if it is malformed, or its path is null.
    #[inline(always)]
    pub fn read(op: OpCode, input: &mut Reader<'a>) -> Result<Self, JuteError> {
        Self::read_or_null(op, input)?.ok_or(JuteError::BadLength(-1))
    }

    /// Reads the whole record of a request of type `op`. Returns `None` if its path is null.
    #[inline(always)]
    pub(super) fn read_or_null(
        op: OpCode,
        input: &mut Reader<'a>,
    ) -> Result<Option<Self>, JuteError> {
        let (path, watch) = (input.buffer_or_null()?, input.boolean()?);
        let mut query = Query { op, filter: Filter::All, with_stats: false, with_data: false };
        if matches!(op, OpCode::FILTERED_LIST | OpCode::LIST_WITH_STATS_AND_DATA) {
            query.filter = match input.byte()? {
                0 => Filter::All,
                1 => Filter::Persistent,
                2 => Filter::Ephemeral,
                unknown => {
                    return Err(JuteError::BadValue {
                        what: "a list's filter",
                        value: unknown.into(),
                    });
                }
            };
        }
        if op == OpCode::LIST_WITH_STATS_AND_DATA {
            (query.with_stats, query.with_data) = (input.boolean()?, input.boolean()?);
        }
        Ok(path.map(|path| NodeRead { path: text(path), watch, query }))
    }
}
