//! Requests that change, delete or check nodes. Source: `zookeeper.jute` SetDataRequest,
//! SetACLRequest, DeleteRequest, CheckVersionRequest, ReconfigRequest.

use super::Acl;
use super::watches::read_path;
use crate::jute::{JuteError, Reader, Record, Writer};
use bytes::Bytes;

/// setData.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SetDataRequest {
    /// The node's path.
    pub path: String,
    /// The data; null and empty differ.
    pub data: Option<Bytes>,
    /// The expected version, -1 for any.
    pub version: i32,
}

impl Record for SetDataRequest {
    fn read(input: &mut Reader<'_>) -> Result<Self, JuteError> {
        Ok(SetDataRequest {
            path: input.string()?,
            data: input.bytes_or_null()?,
            version: input.int()?,
        })
    }

    fn write(&self, out: &mut Writer) {
        out.string(&self.path);
        out.buffer_or_null(self.data.as_deref());
        out.int(self.version);
    }
}

/// setACL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SetAclRequest {
    /// The node's path.
    pub path: String,
    /// The access list, as the client sent it.
    pub acl: Vec<Acl>,
    /// The expected `aversion`, -1 for any.
    pub version: i32,
}

impl Record for SetAclRequest {
    fn read(input: &mut Reader<'_>) -> Result<Self, JuteError> {
        Ok(SetAclRequest { path: input.string()?, acl: input.vector()?, version: input.int()? })
    }

    fn write(&self, out: &mut Writer) {
        out.string(&self.path);
        out.vector(&self.acl);
        out.int(self.version);
    }
}

/// The body of delete and check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PathVersion {
    /// The node's path.
    pub path: String,
    /// The expected version, -1 for any.
    pub version: i32,
}

impl Record for PathVersion {
    fn read(input: &mut Reader<'_>) -> Result<Self, JuteError> {
        Ok(PathVersion { path: read_path(input)?.into_owned(), version: input.int()? })
    }

    fn write(&self, out: &mut Writer) {
        out.string(&self.path);
        out.int(self.version);
    }
}

/// reconfig: either the members to add and remove, or the complete new membership.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReconfigRequest {
    /// `server.N=…` lines, separated by commas; null for none.
    pub joining_servers: Option<String>,
    /// Server ids, separated by commas; null for none.
    pub leaving_servers: Option<String>,
    /// The complete new membership; null if the other fields are used.
    pub new_members: Option<String>,
    /// The expected version of the current configuration, -1 for any.
    pub current_config_id: i64,
}

impl Record for ReconfigRequest {
    fn read(input: &mut Reader<'_>) -> Result<Self, JuteError> {
        Ok(ReconfigRequest {
            joining_servers: input.string_or_null()?,
            leaving_servers: input.string_or_null()?,
            new_members: input.string_or_null()?,
            current_config_id: input.long()?,
        })
    }

    fn write(&self, out: &mut Writer) {
        out.string_or_null(self.joining_servers.as_deref());
        out.string_or_null(self.leaving_servers.as_deref());
        out.string_or_null(self.new_members.as_deref());
        out.long(self.current_config_id);
    }
}
