//! Records of the client protocol, written independently of the server: a test that shared the
//! server's codec could not see it fail. Source: `zookeeper.jute`, `BinaryOutputArchive.java`.

use std::io;

/// Request types. Source: `ZooDefs.java` OpCode.
#[allow(missing_docs)]
pub mod op {
    pub const CREATE: i32 = 1;
    pub const DELETE: i32 = 2;
    pub const EXISTS: i32 = 3;
    pub const GET_DATA: i32 = 4;
    pub const SET_DATA: i32 = 5;
    pub const GET_ACL: i32 = 6;
    pub const SET_ACL: i32 = 7;
    pub const GET_CHILDREN: i32 = 8;
    pub const SYNC: i32 = 9;
    pub const PING: i32 = 11;
    pub const GET_CHILDREN2: i32 = 12;
    /// Only within a multi.
    pub const CHECK: i32 = 13;
    pub const MULTI: i32 = 14;
    pub const CREATE2: i32 = 15;
    pub const RECONFIG: i32 = 16;
    pub const CHECK_WATCHES: i32 = 17;
    pub const REMOVE_WATCHES: i32 = 18;
    pub const CREATE_CONTAINER: i32 = 19;
    pub const CREATE_TTL: i32 = 21;
    pub const MULTI_READ: i32 = 22;
    pub const AUTH: i32 = 100;
    pub const SET_WATCHES: i32 = 101;
    pub const SASL: i32 = 102;
    pub const GET_EPHEMERALS: i32 = 103;
    pub const GET_ALL_CHILDREN_NUMBER: i32 = 104;
    pub const SET_WATCHES2: i32 = 105;
    pub const ADD_WATCH: i32 = 106;
    pub const WHO_AM_I: i32 = 107;
    pub const CLOSE_SESSION: i32 = -11;
    /// The type of a failed operation's result within a multi.
    pub const ERROR: i32 = -1;
}

/// Error codes of replies. Source: `KeeperException.java` Code.
#[allow(missing_docs)]
pub mod code {
    pub const OK: i32 = 0;
    pub const SYSTEM_ERROR: i32 = -1;
    /// An operation of a multi after the one that failed.
    pub const RUNTIME_INCONSISTENCY: i32 = -2;
    pub const MARSHALLING_ERROR: i32 = -5;
    pub const UNIMPLEMENTED: i32 = -6;
    pub const BAD_ARGUMENTS: i32 = -8;
    pub const NO_NODE: i32 = -101;
    pub const NO_AUTH: i32 = -102;
    pub const BAD_VERSION: i32 = -103;
    pub const NO_CHILDREN_FOR_EPHEMERALS: i32 = -108;
    pub const NODE_EXISTS: i32 = -110;
    pub const SESSION_EXPIRED: i32 = -112;
    pub const INVALID_ACL: i32 = -114;
    pub const AUTH_FAILED: i32 = -115;
    pub const SESSION_MOVED: i32 = -118;
    pub const NOT_READ_ONLY: i32 = -119;
    pub const EPHEMERAL_ON_LOCAL_SESSION: i32 = -120;
    pub const NO_WATCHER: i32 = -121;
    pub const SASL_REQUIRED: i32 = -124;
    pub const QUOTA_EXCEEDED: i32 = -125;
    pub const THROTTLED_OP: i32 = -127;
}

/// How long a node lives and how it is named. Source: `CreateMode.java`.
#[allow(missing_docs)]
pub mod create_mode {
    pub const PERSISTENT: i32 = 0;
    pub const EPHEMERAL: i32 = 1;
    pub const PERSISTENT_SEQUENTIAL: i32 = 2;
    pub const EPHEMERAL_SEQUENTIAL: i32 = 3;
    pub const CONTAINER: i32 = 4;
    pub const PERSISTENT_WITH_TTL: i32 = 5;
}

/// Which changes an addWatch reports. Source: `AddWatchMode.java`.
#[allow(missing_docs)]
pub mod watch_mode {
    pub const PERSISTENT: i32 = 0;
    pub const PERSISTENT_RECURSIVE: i32 = 1;
}

/// What a watch event reports. Source: `Watcher.java` EventType.
#[allow(missing_docs)]
pub mod event_type {
    pub const NODE_CREATED: i32 = 1;
    pub const NODE_DELETED: i32 = 2;
    pub const NODE_CHILDREN_CHANGED: i32 = 4;
}

/// Request numbers with a meaning of their own. Source: `ClientCnxn.java`.
#[allow(missing_docs)]
pub mod xid {
    /// A watch event.
    pub const EVENT: i32 = -1;
    pub const PING: i32 = -2;
    pub const AUTH: i32 = -4;
    pub const SET_WATCHES: i32 = -8;
}

/// The permission to read a node. Source: `ZooDefs.java` Perms.
pub const READ: i32 = 1;
/// The permission to set a node's data.
pub const WRITE: i32 = 2;
/// All permissions of an access list's entry.
pub const ALL: i32 = 31;

/// Writes a record.
#[derive(Clone, Debug, Default)]
pub struct Encoder(pub Vec<u8>);

impl Encoder {
    /// Writes a byte.
    pub fn byte(&mut self, value: u8) -> &mut Self {
        self.0.push(value);
        self
    }

    /// Writes an int.
    pub fn int(&mut self, value: i32) -> &mut Self {
        self.0.extend(value.to_be_bytes());
        self
    }

    /// Writes a long.
    pub fn long(&mut self, value: i64) -> &mut Self {
        self.0.extend(value.to_be_bytes());
        self
    }

    /// Writes a boolean.
    pub fn boolean(&mut self, value: bool) -> &mut Self {
        self.byte(u8::from(value))
    }

    /// Writes a buffer.
    pub fn buffer(&mut self, bytes: &[u8]) -> &mut Self {
        self.int(i32::try_from(bytes.len()).unwrap_or(i32::MAX));
        self.0.extend(bytes);
        self
    }

    /// Writes a string.
    pub fn string(&mut self, text: &str) -> &mut Self {
        self.buffer(text.as_bytes())
    }

    /// Writes a list of strings.
    pub fn strings(&mut self, list: &[&str]) -> &mut Self {
        self.int(i32::try_from(list.len()).unwrap_or(i32::MAX));
        list.iter().fold(self, |out, text| out.string(text))
    }

    /// Writes the null buffer or string.
    pub fn null(&mut self) -> &mut Self {
        self.int(-1)
    }

    /// Writes an access list of `(permissions, scheme, id)`.
    pub fn acl(&mut self, entries: &[(i32, &str, &str)]) -> &mut Self {
        self.int(i32::try_from(entries.len()).unwrap_or(i32::MAX));
        for (permissions, scheme, id) in entries {
            self.int(*permissions).string(scheme).string(id);
        }
        self
    }

    /// Writes the access list that lets everybody do everything.
    pub fn open_acl(&mut self) -> &mut Self {
        self.acl(&[(ALL, "world", "anyone")])
    }

    /// Writes a node's stat.
    pub fn stat(&mut self, stat: Stat) -> &mut Self {
        self.long(stat.czxid).long(stat.mzxid).long(stat.ctime).long(stat.mtime);
        self.int(stat.version).int(stat.cversion).int(stat.aversion).long(stat.ephemeral_owner);
        self.int(stat.data_length).int(stat.num_children).long(stat.pzxid)
    }

    /// Writes the header in front of an operation of a multi.
    pub fn multi_header(&mut self, op: i32) -> &mut Self {
        self.int(op).boolean(false).int(-1)
    }

    /// Writes the header that ends a multi.
    pub fn multi_end(&mut self) -> &mut Self {
        self.int(op::ERROR).boolean(true).int(-1)
    }
}

/// Reads a record. Every method fails if the bytes end too soon.
#[derive(Clone, Copy, Debug)]
pub struct Decoder<'a>(pub &'a [u8]);

#[allow(clippy::missing_errors_doc)]
impl<'a> Decoder<'a> {
    /// Reads `count` bytes.
    pub fn take(&mut self, count: usize) -> io::Result<&'a [u8]> {
        let too_short = || io::Error::new(io::ErrorKind::UnexpectedEof, "a reply is too short");
        let (taken, rest) = self.0.split_at_checked(count).ok_or_else(too_short)?;
        self.0 = rest;
        Ok(taken)
    }

    fn array<const N: usize>(&mut self) -> io::Result<[u8; N]> {
        self.take(N)?.try_into().map_err(io::Error::other)
    }

    /// Reads a byte.
    pub fn byte(&mut self) -> io::Result<u8> {
        self.array::<1>().map(|[byte]| byte)
    }

    /// Reads an int.
    pub fn int(&mut self) -> io::Result<i32> {
        self.array().map(i32::from_be_bytes)
    }

    /// Reads a long.
    pub fn long(&mut self) -> io::Result<i64> {
        self.array().map(i64::from_be_bytes)
    }

    /// Reads a boolean.
    pub fn boolean(&mut self) -> io::Result<bool> {
        self.byte().map(|byte| byte != 0)
    }

    /// Reads a buffer, which may be null.
    pub fn nullable_buffer(&mut self) -> io::Result<Option<&'a [u8]>> {
        match self.int()? {
            -1 => Ok(None),
            length => {
                let length = usize::try_from(length).map_err(io::Error::other)?;
                self.take(length).map(Some)
            }
        }
    }

    /// Reads a buffer. The null buffer counts as empty.
    pub fn buffer(&mut self) -> io::Result<&'a [u8]> {
        self.nullable_buffer().map(Option::unwrap_or_default)
    }

    /// Reads a string.
    pub fn string(&mut self) -> io::Result<String> {
        String::from_utf8(self.buffer()?.to_vec()).map_err(io::Error::other)
    }

    /// Reads a list of strings.
    pub fn strings(&mut self) -> io::Result<Vec<String>> {
        (0..self.int()?).map(|_| self.string()).collect()
    }

    /// Reads an access list of `(permissions, scheme, id)`.
    pub fn acl(&mut self) -> io::Result<Vec<(i32, String, String)>> {
        (0..self.int()?).map(|_| Ok((self.int()?, self.string()?, self.string()?))).collect()
    }

    /// Reads a header in the reply to a multi. Returns the next result's type or error code, if there
    /// is a result. Apache's form of an error repeats the code, and Keeper's form does not.
    pub fn multi_header(&mut self) -> io::Result<Option<Result<i32, i32>>> {
        let (op, is_end, error) = (self.int()?, self.boolean()?, self.int()?);
        Ok(match (op, error) {
            _ if is_end => None,
            (op::ERROR, _) => Some(Err(self.int()?)),
            (_, code::OK) => Some(Ok(op)),
            _ => Some(Err(error)),
        })
    }

    /// Reads a node's stat.
    pub fn stat(&mut self) -> io::Result<Stat> {
        Ok(Stat {
            czxid: self.long()?,
            mzxid: self.long()?,
            ctime: self.long()?,
            mtime: self.long()?,
            version: self.int()?,
            cversion: self.int()?,
            aversion: self.int()?,
            ephemeral_owner: self.long()?,
            data_length: self.int()?,
            num_children: self.int()?,
            pzxid: self.long()?,
        })
    }
}

/// A node's stat. Source: `zookeeper.jute`.
#[allow(missing_docs)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stat {
    pub czxid: i64,
    pub mzxid: i64,
    pub ctime: i64,
    pub mtime: i64,
    pub version: i32,
    pub cversion: i32,
    pub aversion: i32,
    pub ephemeral_owner: i64,
    pub data_length: i32,
    pub num_children: i32,
    pub pzxid: i64,
}

impl Stat {
    /// Matches every node in a [`crate::keeper::CHECK_STAT`].
    pub const ANY: Stat = Stat {
        czxid: -1,
        mzxid: -1,
        ctime: -1,
        mtime: -1,
        version: -1,
        cversion: -1,
        aversion: -1,
        ephemeral_owner: -1,
        data_length: -1,
        num_children: -1,
        pzxid: -1,
    };
}

/// The password of a session at Apache's server: what `java.util.Random` returns, seeded with the
/// session id. Source: `ZooKeeperServer.java` generatePasswd, the documentation of
/// `java.util.Random`.
#[must_use]
pub fn password(session: i64) -> [u8; 16] {
    const MULTIPLIER: i64 = 0x5_DEEC_E66D;
    const MASK: i64 = (1 << 48) - 1;
    let mut seed = (session ^ 0xB341_5C00 ^ MULTIPLIER) & MASK;
    let mut bytes = [0; 16];
    for chunk in bytes.chunks_mut(4) {
        seed = seed.wrapping_mul(MULTIPLIER).wrapping_add(0xB) & MASK;
        let next = (seed >> 16).to_le_bytes();
        chunk.copy_from_slice(&next[..4]);
    }
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_are_read_as_they_were_written() {
        let mut out = Encoder::default();
        out.int(-2).long(3).boolean(true).string("ä").null();
        let mut input = Decoder(&out.0);
        assert_eq!(input.int().expect("an int"), -2);
        assert_eq!(input.long().expect("a long"), 3);
        assert!(input.boolean().expect("a boolean"));
        assert_eq!(input.string().expect("a string"), "ä");
        assert_eq!(input.nullable_buffer().expect("a buffer"), None);
        assert!(input.byte().is_err() && input.0.is_empty());
    }
}
