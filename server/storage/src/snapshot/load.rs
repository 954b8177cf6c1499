//! Reads snapshot files. Nothing is returned before its seal was checked.

use super::name::SnapshotFile;
use super::seal::{SealedReader, invalid};
use super::snappy::SnappyReader;
use super::{HEADER_LEN, MAGIC, VERSION};
use crate::error::StorageError;
use flate2::bufread::MultiGzDecoder;
use std::fs::File;
use std::io::{self, BufReader, Read};
use std::path::Path;
use zk_config::Compression;
use zk_protocol::ids::Zxid;
use zk_tree::{
    DIGEST_VERSION, Database, SnapshotError, SnapshotPart, StatPersisted, read_snapshot_with,
    scan_snapshot,
};

/// Why a stream is no valid snapshot.
#[derive(Debug, thiserror::Error)]
pub enum InvalidSnapshot {
    /// The stream can't be read, or its header, compression or seals are invalid.
    #[error(transparent)]
    Stream(#[from] io::Error),
    /// The sessions or nodes are invalid.
    #[error(transparent)]
    Tree(#[from] SnapshotError),
    /// Neither a file name nor the content tells the snapshot's position.
    #[error("it has no last zxid (serializeLastProcessedZxid.enabled was off when it was taken)")]
    NoLastZxid,
}

impl InvalidSnapshot {
    pub(crate) fn in_file(self, path: &Path) -> StorageError {
        let problem = self.to_string();
        StorageError::InvalidFile { path: path.to_owned(), expected: "snapshot", problem }
    }
}

/// An intact snapshot.
#[derive(Debug)]
pub struct LoadedSnapshot {
    /// Its sessions and nodes.
    pub database: Database,
    /// Facts about its file.
    pub info: SnapshotInfo,
}

impl LoadedSnapshot {
    /// Whether the tree matches the snapshot's digest. The empty tree has none.
    pub(crate) fn digest_matches(&self) -> bool {
        match self.info.digest {
            Some((zxid, digest)) => zxid == self.info.zxid && digest == self.database.digest(),
            None => self.info.zxid == Zxid::ZERO,
        }
    }
}

/// The metadata of a snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotInfo {
    /// From the file name: every transaction up to here is included.
    pub zxid: Zxid,
    /// Transactions up to here may be included in part, because Java writes snapshots while it
    /// applies transactions. In Zabra's snapshots, it equals `zxid`.
    pub fuzzy_until: Zxid,
    /// The last transaction as recorded in the file, which is optional.
    pub last_processed: Option<Zxid>,
    /// The digest as recorded in the file, with its zxid.
    pub digest: Option<(Zxid, i64)>,
    /// The number of nodes.
    pub nodes: usize,
    /// The number of sessions.
    pub sessions: usize,
    /// The uncompressed size.
    pub bytes: u64,
}

/// Checks a snapshot by loading it.
///
/// # Errors
/// [`StorageError::InvalidFile`] with the reason, [`StorageError::Io`].
pub fn verify_snapshot(file: &SnapshotFile) -> Result<SnapshotInfo, StorageError> {
    load(file, true).map(|loaded| loaded.info)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Checked {
    /// As in [`SnapshotInfo`].
    pub fuzzy_until: Zxid,
    /// As in [`SnapshotInfo`].
    pub digest: Option<(Zxid, i64)>,
}

/// Checks a snapshot's structure and seals without building the tree.
///
/// # Errors
/// As [`verify_snapshot`].
pub(crate) fn check(file: &SnapshotFile) -> Result<Checked, StorageError> {
    let open = File::open(&file.path).map_err(StorageError::io("read", &file.path))?;
    scan(open, file.zxid, &mut |_, _| {}).map_err(|problem| problem.in_file(&file.path))
}

/// Like `check`, for a stream of any compression. Calls `visit` with each node's path and stat,
/// before the seals are checked.
pub fn scan(
    input: impl Read,
    zxid: Zxid,
    visit: &mut dyn FnMut(&[u8], &StatPersisted),
) -> Result<Checked, InvalidSnapshot> {
    scan_parts(input, zxid, &mut |part| {
        if let SnapshotPart::Node { path, stat, .. } = part {
            visit(path, stat);
        }
    })
}

/// Like [`scan`], with data and access lists.
pub fn scan_parts(
    input: impl Read,
    zxid: Zxid,
    visit: &mut dyn FnMut(SnapshotPart<'_>),
) -> Result<Checked, InvalidSnapshot> {
    let input = decompress(input)?;
    let mut input = SealedReader::new(input);
    check_header(&mut input)?;
    scan_snapshot(&mut input, visit)?;
    let sections = read_sections(&mut input)?;
    Ok(Checked { fuzzy_until: sections.fuzzy_until(zxid), digest: sections.digest })
}

/// The content of a snapshot file, whose first bytes tell its compression.
pub(crate) fn decompress<'a>(mut input: impl Read + 'a) -> io::Result<Box<dyn Read + 'a>> {
    let mut first = [0; 7];
    input.read_exact(&mut first)?;
    let input = BufReader::with_capacity(64 * 1024, io::Cursor::new(first).chain(input));
    Ok(match &first {
        [0x1f, 0x8b, ..] => Box::new(MultiGzDecoder::new(input)),
        b"\x82SNAPPY" => Box::new(SnappyReader::new(input)?),
        _ => Box::new(input),
    })
}

/// Loads a snapshot, for tools.
///
/// # Errors
/// As [`verify_snapshot`].
pub fn open_snapshot(file: &SnapshotFile) -> Result<(Database, SnapshotInfo), StorageError> {
    load(file, true).map(|loaded| (loaded.database, loaded.info))
}

/// Reads a snapshot of any compression from a stream, and the last zxid as recorded in it.
pub fn read_snapshot_stream(
    input: &mut dyn Read,
    extended_types: bool,
) -> Result<(Database, Zxid), InvalidSnapshot> {
    let input = decompress(input)?;
    let loaded = read_stream(input, Zxid::ZERO, extended_types)?;
    let zxid = loaded.info.last_processed.ok_or(InvalidSnapshot::NoLastZxid)?;
    Ok((loaded.database, zxid))
}

pub(crate) fn load(
    file: &SnapshotFile,
    extended_types: bool,
) -> Result<LoadedSnapshot, StorageError> {
    let open = File::open(&file.path).map_err(StorageError::io("read", &file.path))?;
    let packed = BufReader::with_capacity(64 * 1024, open);
    let loaded = match file.compression {
        // The sealed reader has its own buffer.
        Compression::None => read_stream(packed.into_inner(), file.zxid, extended_types),
        Compression::Gzip => read_stream(MultiGzDecoder::new(packed), file.zxid, extended_types),
        Compression::Snappy => SnappyReader::new(packed)
            .map_err(InvalidSnapshot::from)
            .and_then(|packed| read_stream(packed, file.zxid, extended_types)),
    };
    loaded.map_err(|problem| problem.in_file(&file.path))
}

/// Builds the database from an uncompressed snapshot of position `zxid`, and checks the snapshot's
/// seals. Source: `FileSnap.java` deserialize.
pub(crate) fn read_stream<R: Read>(
    input: R,
    zxid: Zxid,
    extended_types: bool,
) -> Result<LoadedSnapshot, InvalidSnapshot> {
    let mut input = SealedReader::new(input);
    check_header(&mut input)?;
    let mut database = read_snapshot_with(&mut input, extended_types)?;
    let sections = read_sections(&mut input)?;
    database.set_last_processed(zxid);
    let fuzzy_until = sections.fuzzy_until(zxid);
    if let Some((at, digest)) = sections.digest {
        if at == zxid && digest != database.digest() {
            // Like Java, only report this: the transactions' own digests show whether the tree
            // differs from the ensemble's.
            tracing::warn!(%zxid, expected = digest, actual = database.digest(), "the snapshot's digest does not match its tree");
        }
        database.set_fuzzy_until(at, Some(digest));
    } else {
        database.set_fuzzy_until(fuzzy_until, None);
    }
    let info = SnapshotInfo {
        zxid,
        fuzzy_until,
        last_processed: sections.last_processed,
        digest: sections.digest,
        nodes: database.tree.node_count(),
        sessions: database.sessions().len(),
        bytes: input.bytes_read(),
    };
    Ok(LoadedSnapshot { database, info })
}

fn check_header<R: Read>(input: &mut SealedReader<R>) -> io::Result<()> {
    let mut header = [0; HEADER_LEN];
    input.read_exact(&mut header)?;
    if header[..4] != MAGIC {
        return Err(invalid("it does not start with ZKSN"));
    }
    if header[4..8] != VERSION.to_be_bytes() {
        return Err(invalid("its version is not 2"));
    }
    Ok(())
}

#[derive(Default)]
struct Sections {
    /// Also set if the digest has another version.
    digest_zxid: Option<Zxid>,
    digest: Option<(Zxid, i64)>,
    last_processed: Option<Zxid>,
}

impl Sections {
    fn fuzzy_until(&self, zxid: Zxid) -> Zxid {
        let recorded = [self.digest_zxid, self.last_processed].into_iter().flatten().max();
        recorded.map_or(zxid, |until| until.max(zxid))
    }
}

/// Reads what follows the tree: its seal, and two optional sections with their seals, the digest
/// (since 3.6) and the last zxid (since 3.9). Only the length tells which of them are there.
fn read_sections<R: Read>(input: &mut SealedReader<R>) -> io::Result<Sections> {
    const SECTIONS_BYTES_MAX: usize = 256;
    const ZXID_SECTION_LEN: usize = 8 + SEAL_LEN;
    input.check_seal()?;
    let mut rest =
        Trailer { sum: input.sum_so_far(), rest: input.read_rest(SECTIONS_BYTES_MAX)?, taken: 0 };
    let mut sections = Sections::default();
    if rest.remaining() > ZXID_SECTION_LEN {
        let zxid = Zxid(rest.read_long()?);
        sections.digest_zxid = Some(zxid);
        let version = rest.read_int()?;
        if version >= 2 {
            let digest = rest.read_long()?;
            if version == DIGEST_VERSION && zxid > Zxid::ZERO {
                sections.digest = Some((zxid, digest));
            }
        } else {
            // Before 3.7 the digest was a hexadecimal string, computed in an unknown way.
            let len = usize::try_from(rest.read_int()?).unwrap_or(0);
            rest.read_bytes(len)?;
        }
        rest.check_seal()?;
    }
    if rest.remaining() > 0 {
        sections.last_processed = Some(Zxid(rest.read_long()?));
        rest.check_seal()?;
    }
    if rest.remaining() > 0 {
        return Err(invalid("data follows its last seal"));
    }
    Ok(sections)
}

/// Bytes of a seal: a long, and the string "/" with its length.
const SEAL_LEN: usize = 13;

/// The last bytes of a snapshot, and the checksum of everything before the read position.
struct Trailer {
    sum: simd_adler32::Adler32,
    rest: Vec<u8>,
    taken: usize,
}

impl Trailer {
    fn remaining(&self) -> usize {
        self.rest.len() - self.taken
    }

    fn read_bytes(&mut self, len: usize) -> io::Result<&[u8]> {
        let end = self.taken.saturating_add(len);
        let bytes = self.rest.get(self.taken..end).ok_or(io::ErrorKind::UnexpectedEof)?;
        self.sum.write(bytes);
        self.taken = end;
        Ok(bytes)
    }

    fn read_long(&mut self) -> io::Result<i64> {
        let mut long = [0; 8];
        long.copy_from_slice(self.read_bytes(8)?);
        Ok(i64::from_be_bytes(long))
    }

    fn read_int(&mut self) -> io::Result<i32> {
        let mut int = [0; 4];
        int.copy_from_slice(self.read_bytes(4)?);
        Ok(i32::from_be_bytes(int))
    }

    fn check_seal(&mut self) -> io::Result<()> {
        let sum = self.sum.finish();
        if self.read_long()? != i64::from(sum) {
            return Err(invalid("a checksum after the tree does not match"));
        }
        self.read_bytes(SEAL_LEN - 8).map(drop)
    }
}
