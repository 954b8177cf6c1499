//! Writes and reads the content of snapshots. Source: `SerializeUtils.java` serializeSnapshot and
//! deserializeSnapshot, `DataTree.java` serialize and deserialize.
//!
//! Format: sessions: count, (id, timeout)*; access lists: count, (id, list)*; nodes: (path, node)*,
//! parents first, the root as ""; "/" at the end.

use super::Database;
use super::frozen::FrozenDatabase;
use super::node::{STAT_BYTES, Slot, StatPersisted};
use super::secret::{SECRET_ACL_ID, SECRET_NODE, access_list, is_reserved};
use super::store::Tree;
use std::io::{self, Read, Write};
use zk_protocol::client::{Acl, Id, Perms};
use zk_protocol::ids::{SessionId, WallMs, Zxid};
use zk_protocol::jute::{JuteError, Reader, Writer};

/// Snapshots are written, and long fields read, in pieces of about this many bytes.
const PIECE_BYTES: usize = 64 * 1024;
/// The longest string or buffer that is read. Java's limit depends on `jute.maxbuffer` and is 2 MiB
/// by default. This is the maximum of that setting, since the snapshot's writer may have used it.
const FIELD_BYTES_MAX: usize = 1 << 30;

impl FrozenDatabase {
    /// Writes sessions, access lists and nodes. The caller adds the header, digest and checksum of
    /// a snapshot file.
    ///
    /// # Errors
    /// As `out`.
    pub fn write_snapshot(&self, out: &mut dyn Write) -> io::Result<()> {
        let mut piece = Writer::new();
        let mut sessions: Vec<_> = self.sessions.iter().collect();
        // Sorted, so that the same state gives the same bytes.
        sessions.sort_unstable();
        piece.count(sessions.len());
        for (session, timeout_ms) in sessions {
            piece.long(session.0);
            piece.int(*timeout_ms);
        }
        // The open list has a fixed id and is never written.
        let lists = || {
            let entries = self.lists.iter();
            entries.filter(|e| !e.missing && e.id != super::acl_table::OPEN_UNSAFE_ID)
        };
        piece.count(lists().count() + usize::from(self.secret.is_some()));
        for entry in lists() {
            piece.long(entry.id);
            piece.vector(&entry.list);
            piece = flush_if_full(piece, out)?;
        }
        if self.secret.is_some() {
            piece.long(SECRET_ACL_ID);
            piece.vector(&access_list());
        }
        let mut path = String::new();
        let mut ends = Vec::new();
        for (slot, step) in self.nodes().walk(Slot::ROOT) {
            let node = self.slab.get(slot);
            // A sibling replaces the last name; each level up removes one more.
            if step <= 0 {
                for _ in step..=0 {
                    path.truncate(ends.pop().unwrap_or(0));
                }
            }
            ends.push(path.len());
            if slot != Slot::ROOT {
                path.push('/');
                path.push_str(node.name());
            }
            piece.string(&path);
            piece.buffer_or_null(node.data());
            piece.long(self.lists.id(node.acl));
            write_stat(&node.stat(), &mut piece);
            piece = flush_if_full(piece, out)?;
        }
        if let Some(secret) = &self.secret {
            piece.string(SECRET_NODE);
            piece.buffer_or_null(Some(&secret.data));
            piece.long(SECRET_ACL_ID);
            write_stat(&secret.stat, &mut piece);
        }
        piece.string("/");
        out.write_all(piece.as_slice())
    }
}

/// Writes the piece once it is large enough, and returns its memory for the next.
fn flush_if_full(piece: Writer, out: &mut dyn Write) -> io::Result<Writer> {
    if piece.len() < PIECE_BYTES {
        return Ok(piece);
    }
    let mut bytes = piece.into_vec();
    out.write_all(&bytes)?;
    bytes.clear();
    Ok(Writer::append_to(bytes))
}

fn write_stat(stat: &StatPersisted, out: &mut Writer) {
    out.long(stat.czxid.0);
    out.long(stat.mzxid.0);
    out.long(stat.ctime.0);
    out.long(stat.mtime.0);
    out.int(stat.version);
    out.int(stat.cversion);
    out.int(stat.aversion);
    out.long(stat.ephemeral_owner.0);
    out.long(stat.pzxid.0);
}

fn read_stat(input: &mut Reader<'_>) -> Result<StatPersisted, JuteError> {
    Ok(StatPersisted {
        czxid: Zxid(input.long()?),
        mzxid: Zxid(input.long()?),
        ctime: WallMs(input.long()?),
        mtime: WallMs(input.long()?),
        version: input.int()?,
        cversion: input.int()?,
        aversion: input.int()?,
        ephemeral_owner: SessionId(input.long()?),
        pzxid: Zxid(input.long()?),
    })
}

/// Why a snapshot could not be read.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotError {
    /// The input failed or ended early.
    #[error("reading the snapshot failed after {nodes} nodes: {source}")]
    Io {
        /// Nodes that were read before.
        nodes: usize,
        /// The cause.
        source: io::Error,
    },
    /// A length or value is invalid.
    #[error("the snapshot is damaged after {nodes} nodes: {source}")]
    Field {
        /// Nodes that were read before.
        nodes: usize,
        /// The cause.
        source: JuteError,
    },
    /// A node is duplicated or precedes its parent.
    #[error("the snapshot is damaged: node {path:?} is duplicated or has no parent")]
    Misplaced {
        /// The node.
        path: String,
    },
    /// It contains no nodes.
    #[error("the snapshot has no root node")]
    NoRoot,
}

/// Reads what [`FrozenDatabase::write_snapshot`] or Java wrote, and no byte beyond it. `input` is
/// read in small pieces: put a buffer around a file or socket. `extended_types` as in
/// [`Database::with_extended_types`].
///
/// # Errors
/// [`SnapshotError`]. A false length allocates no memory.
pub fn read_snapshot_with(
    input: &mut dyn Read,
    extended_types: bool,
) -> Result<Database, SnapshotError> {
    read_database(input, extended_types, |_| {})
}

/// Reads a snapshot that a leader has announced with `zxid`. Java's can contain later transactions
/// and does not say which, so the nodes' zxids have to show it. Source: `LearnerHandler.java` run.
pub fn read_leader_snapshot(
    input: &mut dyn Read,
    extended_types: bool,
    zxid: Zxid,
) -> Result<Database, SnapshotError> {
    let mut newest = zxid;
    let mut database = read_database(input, extended_types, |stat| {
        let changed = stat.mzxid.max(stat.pzxid);
        // A restored node can have a zxid of another ensemble.
        if changed.epoch() == zxid.epoch() {
            newest = newest.max(changed);
        }
    })?;
    database.set_last_processed(zxid);
    database.set_fuzzy_until(newest, None);
    Ok(database)
}

/// Builds a database from a snapshot. Calls `visit` with the stat of each node of the tree.
fn read_database(
    input: &mut dyn Read,
    extended_types: bool,
    mut visit: impl FnMut(&StatPersisted),
) -> Result<Database, SnapshotError> {
    let mut source = StreamReader { input, nodes: 0 };
    let mut database = Database::with_tree(Tree::empty(extended_types));
    let count = source.count()?;
    for _ in 0..count {
        let session = SessionId(source.long()?);
        let timeout_ms = source.int()?;
        database.sessions.insert(session, timeout_ms);
    }
    let count = source.count()?;
    for _ in 0..count {
        let id = source.long()?;
        let entries = source.count()?;
        let mut list = Vec::new();
        for _ in 0..entries {
            list.push(Acl {
                perms: Perms(source.int()?),
                id: Id::new(source.string()?, source.string()?),
            });
        }
        database.tree.acls.load(id, &list);
    }
    let tree = &mut database.tree;
    loop {
        let path = source.string()?;
        if path == "/" {
            break;
        }
        let data = source.bytes()?;
        let acl = source.long()?;
        let stat = source.stat()?;
        if is_reserved(&path) {
            tree.load_reserved(&path, data, stat, acl);
            source.nodes += 1;
            continue;
        }
        visit(&stat);
        let place = tree.acls.use_id(acl);
        if !tree.put_loaded(&path, data.as_deref(), &stat, place) {
            return Err(SnapshotError::Misplaced { path });
        }
        source.nodes += 1;
    }
    if tree.node_count() == 0 {
        return Err(SnapshotError::NoRoot);
    }
    tree.set_up_quotas();
    tree.acls.purge_unused();
    Ok(database)
}

/// The size of a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SnapshotCounts {
    /// Sessions in it.
    pub sessions: usize,
    /// Nodes in it.
    pub nodes: usize,
}

/// What [`scan_snapshot`] reports, in the order of the file.
pub enum SnapshotPart<'a> {
    /// An entry of the access list with this id. All lists precede the nodes.
    Acl(i64, Acl),
    /// A node. Its parent precedes it.
    Node {
        /// The full path; empty for the root.
        path: &'a [u8],
        /// `None` is null.
        data: Option<&'a [u8]>,
        /// The id of its access list.
        acl: i64,
        /// Its stat.
        stat: &'a StatPersisted,
    },
}

/// Reads the same bytes as [`read_snapshot_with`] without building a tree, so that a check does not
/// need the memory of a second one. Calls `visit` with each part. The caller compares the
/// checksum.
///
/// # Errors
/// [`SnapshotError`], all but `Misplaced`.
pub fn scan_snapshot(
    input: &mut dyn Read,
    visit: &mut dyn FnMut(SnapshotPart<'_>),
) -> Result<SnapshotCounts, SnapshotError> {
    let mut source = StreamReader { input, nodes: 0 };
    let sessions = source.count()?;
    for _ in 0..sessions {
        source.long()?;
        source.int()?;
    }
    for _ in 0..source.count()? {
        let list = source.long()?;
        for _ in 0..source.count()? {
            let perms = Perms(source.int()?);
            let id = Id::new(source.string()?, source.string()?);
            visit(SnapshotPart::Acl(list, Acl { perms, id }));
        }
    }
    loop {
        let path = source.bytes()?.unwrap_or_default();
        if path == b"/" {
            break;
        }
        visit(SnapshotPart::Node {
            path: &path,
            data: source.bytes()?.as_deref(),
            acl: source.long()?,
            stat: &source.stat()?,
        });
        source.nodes += 1;
    }
    match source.nodes {
        0 => Err(SnapshotError::NoRoot),
        nodes => Ok(SnapshotCounts { sessions, nodes }),
    }
}

/// [`read_snapshot_with`] without extended types, as is Java's default.
///
/// # Errors
/// As [`read_snapshot_with`].
pub fn read_snapshot(input: &mut dyn Read) -> Result<Database, SnapshotError> {
    read_snapshot_with(input, false)
}

/// Reads jute from a stream, because [`Reader`] needs all bytes in memory.
struct StreamReader<'a> {
    input: &'a mut dyn Read,
    nodes: usize,
}

impl StreamReader<'_> {
    fn array<const N: usize>(&mut self) -> Result<[u8; N], SnapshotError> {
        let mut bytes = [0; N];
        let nodes = self.nodes;
        self.input.read_exact(&mut bytes).map_err(|source| SnapshotError::Io { nodes, source })?;
        Ok(bytes)
    }

    fn int(&mut self) -> Result<i32, SnapshotError> {
        self.array().map(i32::from_be_bytes)
    }

    fn long(&mut self) -> Result<i64, SnapshotError> {
        self.array().map(i64::from_be_bytes)
    }

    fn damaged(&self, source: JuteError) -> SnapshotError {
        SnapshotError::Field { nodes: self.nodes, source }
    }

    /// Reads the length of a list. -1 is Java's null, which counts as empty.
    fn count(&mut self) -> Result<usize, SnapshotError> {
        match self.int()? {
            -1 => Ok(0),
            count => usize::try_from(count).map_err(|_| self.damaged(JuteError::BadLength(count))),
        }
    }

    /// Reads a buffer. `None` is Java's null, which has the length -1.
    fn bytes(&mut self) -> Result<Option<Vec<u8>>, SnapshotError> {
        let length = self.int()?;
        if length == -1 {
            return Ok(None);
        }
        let wanted = usize::try_from(length)
            .ok()
            .filter(|length| *length <= FIELD_BYTES_MAX)
            .ok_or_else(|| self.damaged(JuteError::BadLength(length)))?;
        // The length may be false, so memory grows only with the bytes that arrive.
        let mut bytes = Vec::with_capacity(wanted.min(PIECE_BYTES));
        let mut left = wanted;
        let nodes = self.nodes;
        while left > 0 {
            let start = bytes.len();
            let step = left.min(PIECE_BYTES);
            bytes.resize(start + step, 0);
            self.input
                .read_exact(&mut bytes[start..])
                .map_err(|source| SnapshotError::Io { nodes, source })?;
            left -= step;
        }
        Ok(Some(bytes))
    }

    fn string(&mut self) -> Result<String, SnapshotError> {
        let bytes = self.bytes()?.unwrap_or_default();
        Ok(String::from_utf8(bytes)
            .unwrap_or_else(|error| String::from_utf8_lossy(error.as_bytes()).into_owned()))
    }

    fn stat(&mut self) -> Result<StatPersisted, SnapshotError> {
        // One read, because each passes through several layers.
        let bytes = self.array::<STAT_BYTES>()?;
        read_stat(&mut Reader::new(&bytes)).map_err(|error| self.damaged(error))
    }
}
