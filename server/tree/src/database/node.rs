//! A node in few bytes, because nodes take most of the server's memory.

use super::joined::with_joined;
use triomphe::ThinArc;
use zk_protocol::client::Stat;
use zk_protocol::ids::{SessionId, WallMs, Zxid};

/// A node's index in the slab: fixed for the node's life, reused afterwards.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Slot(pub u32);

impl Slot {
    pub(super) const ROOT: Slot = Slot(0);
    pub(super) const NONE: Slot = Slot(u32::MAX);

    pub(super) fn to_option(self) -> Option<Slot> {
        (self != Slot::NONE).then_some(self)
    }
}

/// The encoded length of a [`StatPersisted`]: six longs and three ints.
pub(super) const STAT_BYTES: usize = 60;

/// The part of a stat that is stored on disk. Source: `zookeeper.jute` StatPersisted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StatPersisted {
    /// The transaction that created the node.
    pub czxid: Zxid,
    /// The last transaction that set its data.
    pub mzxid: Zxid,
    /// When it was created.
    pub ctime: WallMs,
    /// When its data was last set.
    pub mtime: WallMs,
    /// How often its data was set.
    pub version: i32,
    /// Counts only creations of children. Clients see `2 * cversion - num_children`, creations and
    /// deletions (`DataNode.java` copyStat).
    pub cversion: i32,
    /// How often its access list was set.
    pub aversion: i32,
    /// The owning session, or the marker of a container or TTL node (`EphemeralType.java`).
    pub ephemeral_owner: SessionId,
    /// The last transaction that created or deleted a child.
    pub pzxid: Zxid,
}

impl StatPersisted {
    /// The stat of a node that has just been created. Source: `DataTree.java` createStat.
    #[must_use]
    pub(crate) fn created(zxid: Zxid, time: WallMs, ephemeral_owner: SessionId) -> Self {
        StatPersisted {
            czxid: zxid,
            mzxid: zxid,
            pzxid: zxid,
            ctime: time,
            mtime: time,
            ephemeral_owner,
            ..StatPersisted::default()
        }
    }

    /// The stat that clients see. `owned` says whether the owner is a session: clients do not see
    /// the markers of containers and TTL nodes. Source: `DataNode.java` copyStat.
    #[must_use]
    pub(crate) fn to_client(self, owned: bool, data_length: usize, num_children: u32) -> Stat {
        let num_children = num_children.cast_signed();
        Stat {
            czxid: self.czxid,
            mzxid: self.mzxid,
            ctime: self.ctime,
            mtime: self.mtime,
            version: self.version,
            cversion: self.cversion.wrapping_mul(2).wrapping_sub(num_children),
            aversion: self.aversion,
            ephemeral_owner: if owned { self.ephemeral_owner } else { SessionId(0) },
            // Data is bounded by jute.maxbuffer, so the cap is never reached.
            data_length: i32::try_from(data_length).unwrap_or(i32::MAX),
            num_children,
            pzxid: self.pzxid,
        }
    }
}

/// The name followed by the data, in one allocation that frozen views share: they keep it when the
/// tree replaces it. A thin pointer: the length is in the allocation.
type Body = ThinArc<(), u8>;

/// All nodes of one session, all containers or all TTL nodes, as a linked list through the nodes,
/// so that frozen views include it.
#[derive(Clone, Copy, Debug)]
pub(super) struct OwnedList {
    pub first: Slot,
    pub count: u32,
}

impl Default for OwnedList {
    fn default() -> Self {
        OwnedList { first: Slot::NONE, count: 0 }
    }
}

/// What a plain leaf does not need: children, an owner, a changed access list.
#[derive(Clone, Copy, Debug)]
pub(super) struct Extra {
    pub(crate) pzxid: Zxid,
    pub(crate) ephemeral_owner: SessionId,
    pub(crate) cversion: i32,
    pub(crate) aversion: i32,
    pub(crate) first_child: Slot,
    pub(crate) num_children: u32,
    /// Neighbours in the [`OwnedList`].
    pub(crate) next_owned: Slot,
    pub(crate) previous_owned: Slot,
}

/// Set in `name_length_and_flags` where the data is null rather than empty.
const NULL_DATA: u32 = 1 << 31;
/// Set in `name_length_and_flags` for nodes below `/zookeeper`, which no digest covers.
const OUTSIDE_DIGEST: u32 = 1 << 30;
/// The longest name: its length is stored in 30 bits. Requests are limited to far less.
pub(super) const NAME_BYTES_MAX: usize = (1 << 30) - 1;

/// A node or a free slot. Takes 80 bytes, plus the allocations of the body and, where needed, of
/// [`Extra`].
#[derive(Clone, Debug)]
pub(super) struct Node {
    pub(crate) czxid: Zxid,
    pub(crate) mzxid: Zxid,
    pub(crate) ctime: WallMs,
    pub(crate) mtime: WallMs,
    pub version: i32,
    /// Index in the tree's table of access lists.
    pub(crate) acl: u32,
    /// CRC-32 of path, data and stat; 0 if digests exclude the node.
    pub(crate) digest: u32,
    /// Lets the index grow without rebuilding paths.
    pub(crate) path_hash: u32,
    pub(crate) parent: Slot,
    /// Siblings form a linked list. A parent needs no set of children: the index finds them.
    pub next: Slot,
    pub(crate) previous: Slot,
    name_length_and_flags: u32,
    /// `None` marks a free slot.
    body: Option<Body>,
    extra: Option<Box<Extra>>,
}

impl Node {
    /// A free slot; `next` is the next free one.
    pub(super) fn vacant(next: Slot) -> Self {
        Node {
            czxid: Zxid::ZERO,
            mzxid: Zxid::ZERO,
            ctime: WallMs(0),
            mtime: WallMs(0),
            version: 0,
            acl: 0,
            digest: 0,
            path_hash: 0,
            parent: Slot::NONE,
            next,
            previous: Slot::NONE,
            name_length_and_flags: 0,
            body: None,
            extra: None,
        }
    }

    /// `name` must not exceed [`NAME_BYTES_MAX`].
    pub(super) fn new(
        name: &str,
        data: Option<&[u8]>,
        stat: &StatPersisted,
        acl: u32,
        outside_digest: bool,
    ) -> Self {
        let mut node = Node::vacant(Slot::NONE);
        node.acl = acl;
        if outside_digest {
            node.name_length_and_flags |= OUTSIDE_DIGEST;
        }
        node.set_body(name.as_bytes(), data);
        node.set_stat(stat);
        node
    }

    pub(super) fn is_vacant(&self) -> bool {
        self.body.is_none()
    }

    fn set_body(&mut self, name: &[u8], data: Option<&[u8]>) {
        debug_assert!(name.len() <= NAME_BYTES_MAX);
        let bytes = data.unwrap_or_default();
        let new_body = |joined: &[u8]| Body::from_header_and_slice((), joined);
        let body = with_joined([name, bytes], new_body)
            .unwrap_or_else(|| new_body(&[name, bytes].concat()));
        let null = if data.is_none() { NULL_DATA } else { 0 };
        #[allow(clippy::cast_possible_truncation)] // Bounded by NAME_BYTES_MAX.
        let length = name.len() as u32;
        self.name_length_and_flags = (self.name_length_and_flags & OUTSIDE_DIGEST) | null | length;
        self.body = Some(body);
    }

    pub(super) fn set_data(&mut self, data: Option<&[u8]>) {
        if data.is_some_and(|data| self.overwrite_data(data)) {
            self.name_length_and_flags &= !NULL_DATA;
            return;
        }
        let old = self.body.take();
        let name = old.as_ref().map_or(&[][..], |body| &body.slice);
        let name = name.get(..self.name_length()).unwrap_or_default();
        self.set_body(name, data);
    }

    /// Replaces the data in place, without an allocation. Returns false and changes nothing if the
    /// length differs, or if a frozen view shares the old data.
    fn overwrite_data(&mut self, data: &[u8]) -> bool {
        let start = self.name_length();
        let overwritten = self.body.as_mut().and_then(|body| {
            body.with_arc_mut(|body| {
                let old = triomphe::Arc::get_mut(body)?.slice_mut().get_mut(start..)?;
                (old.len() == data.len()).then(|| old.copy_from_slice(data))
            })
        });
        overwritten.is_some()
    }

    fn bytes(&self) -> &[u8] {
        self.body.as_ref().map_or(&[], |body| &body.slice)
    }

    fn name_length(&self) -> usize {
        (self.name_length_and_flags & !(NULL_DATA | OUTSIDE_DIGEST)) as usize
    }

    pub(super) fn name_bytes(&self) -> &[u8] {
        let body = self.bytes();
        body.get(..self.name_length()).unwrap_or_default()
    }

    /// Always valid UTF-8: names are created from strings.
    pub(super) fn name(&self) -> &str {
        std::str::from_utf8(self.name_bytes()).unwrap_or_default()
    }

    /// `None` is Java's null.
    pub(super) fn data(&self) -> Option<&[u8]> {
        if self.name_length_and_flags & NULL_DATA != 0 {
            return None;
        }
        let body = self.bytes();
        Some(body.get(self.name_length()..).unwrap_or_default())
    }

    pub(super) fn data_length(&self) -> usize {
        self.data().map_or(0, <[u8]>::len)
    }

    pub(super) fn outside_digest(&self) -> bool {
        self.name_length_and_flags & OUTSIDE_DIGEST != 0
    }

    /// The stored [`Extra`], or the values of a plain leaf.
    pub(super) fn extra(&self) -> Extra {
        match &self.extra {
            Some(extra) => **extra,
            None => self.default_extra(),
        }
    }

    fn default_extra(&self) -> Extra {
        Extra {
            pzxid: self.czxid,
            ephemeral_owner: SessionId(0),
            cversion: 0,
            aversion: 0,
            first_child: Slot::NONE,
            num_children: 0,
            next_owned: Slot::NONE,
            previous_owned: Slot::NONE,
        }
    }

    /// The node's [`Extra`], which is allocated on first use.
    pub(super) fn extra_mut(&mut self) -> &mut Extra {
        let none = self.default_extra();
        self.extra.get_or_insert_with(|| Box::new(none))
    }

    pub(super) fn num_children(&self) -> u32 {
        self.extra.as_ref().map_or(0, |extra| extra.num_children)
    }

    pub(super) fn first_child(&self) -> Slot {
        self.extra.as_ref().map_or(Slot::NONE, |extra| extra.first_child)
    }

    pub(super) fn stat(&self) -> StatPersisted {
        let extra = self.extra();
        StatPersisted {
            czxid: self.czxid,
            mzxid: self.mzxid,
            ctime: self.ctime,
            mtime: self.mtime,
            version: self.version,
            cversion: extra.cversion,
            aversion: extra.aversion,
            ephemeral_owner: extra.ephemeral_owner,
            pzxid: extra.pzxid,
        }
    }

    fn set_stat(&mut self, stat: &StatPersisted) {
        let StatPersisted {
            czxid,
            mzxid,
            ctime,
            mtime,
            version,
            cversion,
            aversion,
            ephemeral_owner,
            pzxid,
        } = *stat;
        self.czxid = czxid;
        self.mzxid = mzxid;
        self.ctime = ctime;
        self.mtime = mtime;
        self.version = version;
        let plain =
            pzxid == czxid && ephemeral_owner == SessionId(0) && cversion == 0 && aversion == 0;
        if !plain {
            let extra = self.extra_mut();
            extra.pzxid = pzxid;
            extra.ephemeral_owner = ephemeral_owner;
            extra.cversion = cversion;
            extra.aversion = aversion;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_takes_at_most_80_bytes() {
        assert!(size_of::<Node>() <= 80, "{}", size_of::<Node>());
    }

    #[test]
    fn a_plain_leaf_has_no_extra_and_stats_are_stored_unchanged() {
        let plain = StatPersisted::created(Zxid(7), WallMs(9), SessionId(0));
        let node = Node::new("a", Some(b"x"), &plain, 0, false);
        assert!(node.extra.is_none());
        assert_eq!(node.stat(), plain);
        let owned = StatPersisted {
            cversion: 3,
            aversion: 4,
            pzxid: Zxid(12),
            ..StatPersisted::created(Zxid(7), WallMs(9), SessionId(5))
        };
        assert_eq!(Node::new("a", None, &owned, 0, false).stat(), owned);
    }

    #[test]
    fn null_and_empty_data_are_distinct() {
        let stat = StatPersisted::default();
        let mut node = Node::new("name", None, &stat, 0, true);
        assert_eq!((node.name(), node.data()), ("name", None));
        node.set_data(Some(b""));
        assert_eq!((node.name(), node.data()), ("name", Some(&b""[..])));
        node.set_data(Some(b"data"));
        assert_eq!((node.name(), node.data()), ("name", Some(&b"data"[..])));
        assert!(node.outside_digest());
    }
}
