//! The handshake of a client connection. Source: `zookeeper.jute` ConnectRequest and
//! ConnectResponse, `ProtocolManager.java`.

use crate::ids::{SessionId, Zxid};
use crate::jute::{JuteError, Reader, Record, Writer};

/// The first packet of a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConnectRequest {
    /// Always 0; Java ignores it.
    pub protocol_version: i32,
    /// The newest position that the client has seen. A server behind it must refuse the client.
    pub last_zxid_seen: Zxid,
    /// The requested session timeout, in milliseconds.
    pub timeout_ms: i32,
    /// The session to resume, 0 for a new one.
    pub session: SessionId,
    /// The session's password, 16 bytes.
    pub passwd: Vec<u8>,
    /// Whether the client accepts a read-only server. Clients before 3.4 don't send this field.
    pub read_only: Option<bool>,
}

impl Record for ConnectRequest {
    fn read(input: &mut Reader<'_>) -> Result<Self, JuteError> {
        Ok(ConnectRequest {
            protocol_version: input.int()?,
            last_zxid_seen: Zxid(input.long()?),
            timeout_ms: input.int()?,
            session: SessionId(input.long()?),
            passwd: input.buffer()?.to_vec(),
            read_only: if input.is_empty() { None } else { Some(input.boolean()?) },
        })
    }

    fn write(&self, out: &mut Writer) {
        out.int(self.protocol_version);
        out.long(self.last_zxid_seen.0);
        out.int(self.timeout_ms);
        out.long(self.session.0);
        out.buffer(&self.passwd);
        if let Some(read_only) = self.read_only {
            out.boolean(read_only);
        }
    }
}

/// The reply to a [`ConnectRequest`], all zeros if the session is refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConnectResponse {
    /// Always 0.
    pub protocol_version: i32,
    /// The granted session timeout, in milliseconds; 0 if the session does not exist.
    pub timeout_ms: i32,
    /// The session, or 0.
    pub session: SessionId,
    /// The session's password, or 16 zeros.
    pub passwd: [u8; 16],
    /// Whether this server is read-only. Sent only to clients whose request has `read_only`.
    pub read_only: Option<bool>,
}

impl ConnectResponse {
    /// Appends the packet's bytes.
    pub fn write(&self, out: &mut Writer) {
        out.int(self.protocol_version);
        out.int(self.timeout_ms);
        out.long(self.session.0);
        out.buffer(&self.passwd);
        if let Some(read_only) = self.read_only {
            out.boolean(read_only);
        }
    }
}
