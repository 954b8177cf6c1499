//! A client's credentials. Source: `zookeeper.jute` AuthPacket.

use crate::jute::{JuteError, Reader, Record, Writer};

/// An authentication request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuthPacket {
    /// Always 0, and ignored.
    pub kind: i32,
    /// The scheme, for example `digest`.
    pub scheme: String,
    /// The credentials, in the scheme's format.
    pub auth: Vec<u8>,
}

impl Record for AuthPacket {
    fn read(input: &mut Reader<'_>) -> Result<Self, JuteError> {
        Ok(AuthPacket {
            kind: input.int()?,
            scheme: input.string()?,
            auth: input.buffer()?.to_vec(),
        })
    }

    fn write(&self, out: &mut Writer) {
        out.int(self.kind);
        out.string(&self.scheme);
        out.buffer(&self.auth);
    }
}
