//! Requests that create nodes. Source: `zookeeper.jute` CreateRequest, CreateTTLRequest.

use super::Acl;
use crate::jute::{JuteError, Reader, Record, Writer};
use bytes::Bytes;

/// A node's kind. Source: `CreateMode.java`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(i32)]
#[allow(missing_docs)] // The protocol's own names.
pub enum CreateMode {
    Persistent = 0,
    Ephemeral = 1,
    PersistentSequential = 2,
    EphemeralSequential = 3,
    Container = 4,
    PersistentWithTtl = 5,
    PersistentSequentialWithTtl = 6,
}

impl CreateMode {
    /// Converts a request's flags; `None` if they are unknown. The reply to those is BAD_ARGUMENTS,
    /// or MARSHALLING_ERROR in a multi.
    #[must_use]
    pub fn from_flags(flags: i32) -> Option<Self> {
        Some(match flags {
            0 => CreateMode::Persistent,
            1 => CreateMode::Ephemeral,
            2 => CreateMode::PersistentSequential,
            3 => CreateMode::EphemeralSequential,
            4 => CreateMode::Container,
            5 => CreateMode::PersistentWithTtl,
            6 => CreateMode::PersistentSequentialWithTtl,
            _ => return None,
        })
    }

    /// Whether the node is deleted with its session.
    #[must_use]
    pub fn is_ephemeral(self) -> bool {
        matches!(self, CreateMode::Ephemeral | CreateMode::EphemeralSequential)
    }

    /// Whether a number is appended to the node's name.
    #[must_use]
    pub fn is_sequential(self) -> bool {
        matches!(
            self,
            CreateMode::PersistentSequential
                | CreateMode::EphemeralSequential
                | CreateMode::PersistentSequentialWithTtl
        )
    }

    /// Whether the node has a time to live.
    #[must_use]
    pub fn is_ttl(self) -> bool {
        matches!(self, CreateMode::PersistentWithTtl | CreateMode::PersistentSequentialWithTtl)
    }
}

/// create, create2 and createContainer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CreateRequest {
    /// The node's path.
    pub path: String,
    /// The node's data; null and empty differ.
    pub data: Option<Bytes>,
    /// The access list, as the client sent it.
    pub acl: Vec<Acl>,
    /// A [`CreateMode`].
    pub flags: i32,
}

impl Record for CreateRequest {
    fn read(input: &mut Reader<'_>) -> Result<Self, JuteError> {
        Ok(CreateRequest {
            path: input.string()?,
            data: input.bytes_or_null()?,
            acl: input.vector()?,
            flags: input.int()?,
        })
    }

    fn write(&self, out: &mut Writer) {
        out.string(&self.path);
        out.buffer_or_null(self.data.as_deref());
        out.vector(&self.acl);
        out.int(self.flags);
    }
}

/// createTTL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CreateTtlRequest {
    /// The fields of the other create requests.
    pub create: CreateRequest,
    /// Milliseconds without a change after which the node may be deleted.
    pub ttl_ms: i64,
}

impl Record for CreateTtlRequest {
    fn read(input: &mut Reader<'_>) -> Result<Self, JuteError> {
        Ok(CreateTtlRequest { create: CreateRequest::read(input)?, ttl_ms: input.long()? })
    }

    fn write(&self, out: &mut Writer) {
        self.create.write(out);
        out.long(self.ttl_ms);
    }
}
