//! Identities, access lists and stats of nodes. Source: `zookeeper.jute`, module `data`.

use crate::ids::{SessionId, WallMs, Zxid};
use crate::jute::{JuteError, Reader, Record, Writer};
use std::sync::Arc;

/// An identity of an authentication scheme (`world:anyone`, `digest:user:hash`, `ip:…`).
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Id {
    /// The scheme's name.
    pub scheme: String,
    /// The identity, in the scheme's format.
    pub id: String,
}

impl Id {
    /// The scheme of a marker among the identities of a write: the `digest` identity with the same
    /// `id` has a user's password. No ACL can name it.
    pub const USER_DIGEST: &str = "user-digest";

    /// `scheme:id`.
    #[must_use]
    pub fn new(scheme: impl Into<String>, id: impl Into<String>) -> Self {
        Id { scheme: scheme.into(), id: id.into() }
    }

    /// The identities of a write, without the markers of the scheme [`Id::USER_DIGEST`].
    #[must_use]
    pub fn without_markers(ids: &Arc<[Id]>) -> Arc<[Id]> {
        let is_identity = |id: &Id| id.scheme != Id::USER_DIGEST;
        if ids.iter().all(is_identity) {
            return Arc::clone(ids);
        }
        ids.iter().filter(|id| is_identity(id)).cloned().collect()
    }
}

impl Record for Id {
    fn read(input: &mut Reader<'_>) -> Result<Self, JuteError> {
        Ok(Id { scheme: input.string()?, id: input.string()? })
    }

    fn write(&self, out: &mut Writer) {
        out.string(&self.scheme);
        out.string(&self.id);
    }
}

/// Permissions, as bits. Source: `ZooDefs.java` Perms.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Perms(pub i32);

impl Perms {
    /// Read data and list children.
    pub const READ: Perms = Perms(1);
    /// Set data.
    pub const WRITE: Perms = Perms(2);
    /// Create children.
    pub const CREATE: Perms = Perms(4);
    /// Delete children.
    pub const DELETE: Perms = Perms(8);
    /// Set the access list.
    pub const ADMIN: Perms = Perms(16);
    /// All of them.
    pub const ALL: Perms = Perms(31);
    /// Each permission's letter, in the order in which Java prints them.
    pub const LETTERS: [(Perms, char); 5] = [
        (Perms::CREATE, 'c'),
        (Perms::DELETE, 'd'),
        (Perms::READ, 'r'),
        (Perms::WRITE, 'w'),
        (Perms::ADMIN, 'a'),
    ];

    /// `cdrwa`, or a part of it.
    pub fn letters(self) -> String {
        let granted = Self::LETTERS.iter().filter(|(one, _)| self.allows(*one));
        granted.map(|(_, letter)| letter).collect()
    }

    /// Whether any of `wanted` is granted.
    #[must_use]
    pub fn allows(self, wanted: Perms) -> bool {
        self.0 & wanted.0 != 0
    }

    /// Adds permissions.
    pub fn add(&mut self, more: Perms) {
        self.0 |= more.0;
    }
}

/// One entry of an access list.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Acl {
    /// The granted permissions.
    pub perms: Perms,
    /// The identity that they are granted to.
    pub id: Id,
}

impl Record for Acl {
    fn read(input: &mut Reader<'_>) -> Result<Self, JuteError> {
        Ok(Acl { perms: Perms(input.int()?), id: Id::read(input)? })
    }

    fn write(&self, out: &mut Writer) {
        out.int(self.perms.0);
        self.id.write(out);
    }
}

/// A node's stat as a client sees it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stat {
    /// The transaction that created the node.
    pub czxid: Zxid,
    /// The last transaction that set its data.
    pub mzxid: Zxid,
    /// When it was created.
    pub ctime: WallMs,
    /// When its data was last set.
    pub mtime: WallMs,
    /// The number of times its data was set.
    pub version: i32,
    /// The number of children created and deleted, as clients see it (`DataNode.java` copyStat).
    pub cversion: i32,
    /// The number of times its access list was set.
    pub aversion: i32,
    /// The session of an ephemeral node, else 0. Containers and TTL nodes have special values
    /// (`EphemeralType.java`).
    pub ephemeral_owner: SessionId,
    /// Bytes of data.
    pub data_length: i32,
    /// Number of children.
    pub num_children: i32,
    /// The last transaction that created or deleted a child.
    pub pzxid: Zxid,
}

impl Record for Stat {
    fn read(input: &mut Reader<'_>) -> Result<Self, JuteError> {
        Ok(Stat {
            czxid: Zxid(input.long()?),
            mzxid: Zxid(input.long()?),
            ctime: WallMs(input.long()?),
            mtime: WallMs(input.long()?),
            version: input.int()?,
            cversion: input.int()?,
            aversion: input.int()?,
            ephemeral_owner: SessionId(input.long()?),
            data_length: input.int()?,
            num_children: input.int()?,
            pzxid: Zxid(input.long()?),
        })
    }

    fn write(&self, out: &mut Writer) {
        out.fields([
            &self.czxid.0.to_be_bytes(),
            &self.mzxid.0.to_be_bytes(),
            &self.ctime.0.to_be_bytes(),
            &self.mtime.0.to_be_bytes(),
            &self.version.to_be_bytes(),
            &self.cversion.to_be_bytes(),
            &self.aversion.to_be_bytes(),
            &self.ephemeral_owner.0.to_be_bytes(),
            &self.data_length.to_be_bytes(),
            &self.num_children.to_be_bytes(),
            &self.pzxid.0.to_be_bytes(),
        ]);
    }
}
