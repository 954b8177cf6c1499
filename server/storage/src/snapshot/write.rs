//! Writes snapshots atomically, while the server runs.

use super::name::snapshot_name;
use super::seal::SealedWriter;
use super::snappy::SnappyWriter;
use super::{DB_ID, MAGIC, VERSION};
use crate::error::StorageError;
use crate::files;
use flate2::write::GzEncoder;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use zk_config::{Compression, StorageConfig};
use zk_protocol::ids::Zxid;
use zk_tree::{DIGEST_VERSION, FrozenDatabase};

/// Bytes between two syncs. A single sync at the end could exceed the leader's timeout.
const SYNC_BYTES: usize = 64 << 20;
/// The same while the member serves. The log's sync waits for these bytes: 8 ms on a disk that
/// writes 125 MB/s.
const SERVING_SYNC_BYTES: usize = 1 << 20;

/// How a snapshot is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SnapshotOptions {
    /// The compression.
    pub compression: Compression,
    /// Whether to add the tree's digest (`digest.enabled`).
    pub digest: bool,
    /// Whether to add the last zxid (`serializeLastProcessedZxid.enabled`).
    pub last_processed: bool,
}

impl SnapshotOptions {
    /// The configured options.
    #[must_use]
    pub fn of(config: &StorageConfig) -> Self {
        SnapshotOptions {
            compression: config.compression,
            digest: config.digest_enabled,
            last_processed: config.serialize_last_processed_zxid,
        }
    }
}

impl Default for SnapshotOptions {
    fn default() -> Self {
        SnapshotOptions { compression: Compression::None, digest: true, last_processed: true }
    }
}

/// Writes a frozen database into a `version-2` directory. `zxid` is its last transaction, or the
/// start of a later epoch. Durable on return; a failure leaves no file.
///
/// # Errors
/// [`StorageError::Io`].
pub fn save_snapshot(
    dir: &Path,
    zxid: Zxid,
    frozen: &FrozenDatabase,
    options: SnapshotOptions,
) -> Result<PathBuf, StorageError> {
    SnapshotWriter::create(dir, zxid, options)?.save(frozen)
}

/// An unfinished snapshot file, written through [`Write`] in the format of
/// [`FrozenDatabase::write_snapshot`]. Recovery ignores it until it is published. Dropping it
/// deletes it.
pub struct SnapshotWriter {
    out: SealedWriter<Compressor>,
    zxid: Zxid,
    options: SnapshotOptions,
    /// Bytes since the last sync, before compression.
    unsynced_bytes: usize,
    unsynced_bytes_max: usize,
    cancel: Arc<AtomicBool>,
    file: UnpublishedSnapshot,
}

impl std::fmt::Debug for SnapshotWriter {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("SnapshotWriter").field(&self.file).finish()
    }
}

/// A complete, durable snapshot under a temporary name, which recovery ignores. Dropping it deletes
/// it.
#[derive(Debug)]
pub struct UnpublishedSnapshot {
    temp: PathBuf,
    path: PathBuf,
}

impl SnapshotWriter {
    /// Creates the file of a snapshot at `zxid` in a `version-2` directory.
    ///
    /// # Errors
    /// [`StorageError::Io`].
    pub(crate) fn create(
        dir: &Path,
        zxid: Zxid,
        options: SnapshotOptions,
    ) -> Result<Self, StorageError> {
        /// Makes names unique: an aborted transfer may still be ending when the next one starts.
        static WRITTEN: AtomicU64 = AtomicU64::new(0);
        let name = snapshot_name(zxid, options.compression);
        let number = WRITTEN.fetch_add(1, Ordering::Relaxed);
        // Java ignores this name too, so a leftover after a crash is harmless.
        let file = UnpublishedSnapshot {
            temp: dir.join(format!("tmp.{name}.{number}")),
            path: dir.join(name),
        };
        let begun = File::create(&file.temp)
            .and_then(|created| Compressor::new(created, options.compression))
            .and_then(|packer| {
                let mut out = SealedWriter::new(packer);
                out.write_all(&MAGIC)?;
                out.write_all(&VERSION.to_be_bytes())?;
                out.write_all(&DB_ID.to_be_bytes())?;
                Ok(out)
            });
        Ok(SnapshotWriter {
            out: begun.map_err(StorageError::io("write the snapshot", &file.path))?,
            zxid,
            options,
            unsynced_bytes: 0,
            unsynced_bytes_max: SYNC_BYTES,
            cancel: Arc::default(),
            file,
        })
    }

    /// Makes the snapshot slower, but keeps it from delaying the log's syncs for long.
    /// Once `cancel` is set, the next step fails.
    pub(crate) fn sync_in_small_steps(self, cancel: Arc<AtomicBool>) -> Self {
        SnapshotWriter { unsynced_bytes_max: SERVING_SYNC_BYTES, cancel, ..self }
    }

    /// Writes the whole content, and publishes the file.
    pub(crate) fn save(mut self, frozen: &FrozenDatabase) -> Result<PathBuf, StorageError> {
        let written = frozen.write_snapshot(&mut self);
        written.map_err(|error| self.wrap_error(error))?;
        self.complete(frozen.digest())?.publish()
    }

    /// Wraps an error of a write to this file.
    #[must_use]
    pub fn wrap_error(&self, source: io::Error) -> StorageError {
        StorageError::io("write the snapshot", &self.file.path)(source)
    }

    /// Writes what follows the tree: the seals, the tree's `digest` and the last zxid. The file is
    /// durable on return, but keeps its temporary name.
    ///
    /// # Errors
    /// [`StorageError::Io`].
    pub fn complete(self, digest: i64) -> Result<UnpublishedSnapshot, StorageError> {
        let zxid = self.zxid;
        self.complete_with(zxid, Some(digest))
    }

    /// Like [`Self::complete`], for a tree with parts of the transactions up to `until`. The digest
    /// at that zxid is not known yet.
    pub fn complete_fuzzy(self, until: Zxid) -> Result<UnpublishedSnapshot, StorageError> {
        self.complete_with(until, None)
    }

    /// Writes the trailer, which records `zxid` and `digest`, and syncs the file. Without a digest,
    /// the trailer tells Java to compare none up to `zxid`.
    fn complete_with(
        self,
        zxid: Zxid,
        digest: Option<i64>,
    ) -> Result<UnpublishedSnapshot, StorageError> {
        let SnapshotWriter { out, options, file, .. } = self;
        let completed = write_trailer(out, zxid, digest, options)
            .and_then(Compressor::finish)
            .and_then(|written| written.sync_all());
        completed.map_err(StorageError::io("write the snapshot", &file.path))?;
        Ok(file)
    }
}

impl Write for SnapshotWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.out.write(bytes)?;
        self.unsynced_bytes += written;
        if self.unsynced_bytes >= self.unsynced_bytes_max {
            if self.cancel.load(Ordering::Relaxed) {
                return Err(io::Error::other("the snapshot was cancelled"));
            }
            self.unsynced_bytes = 0;
            self.out.get_ref().file().sync_data()?;
        }
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}

impl UnpublishedSnapshot {
    /// The file's final path.
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Opens the file for reading.
    pub(crate) fn open(&self) -> Result<File, StorageError> {
        File::open(&self.temp).map_err(StorageError::io("open", &self.temp))
    }

    /// Renames the file to its final name; durable on return.
    ///
    /// # Errors
    /// [`StorageError::Io`].
    pub fn publish(self) -> Result<PathBuf, StorageError> {
        let path = self.path.clone();
        fs::rename(&self.temp, &path).map_err(StorageError::io("rename the snapshot", &path))?;
        if let Some(dir) = path.parent() {
            files::sync_dir(dir)?;
        }
        Ok(path)
    }
}

impl Drop for UnpublishedSnapshot {
    fn drop(&mut self) {
        // After publishing, the temporary name no longer exists.
        let _ = fs::remove_file(&self.temp);
    }
}

/// Deletes the files of interrupted snapshots.
pub(crate) fn remove_leftovers(dir: &Path) -> Result<(), StorageError> {
    for path in files::list_with_prefix(dir, "tmp.snapshot.")? {
        files::remove(&path)?;
    }
    Ok(())
}

enum Compressor {
    None(File),
    Gzip(GzEncoder<File>),
    Snappy(Box<SnappyWriter<io::BufWriter<File>>>),
}

impl Compressor {
    fn new(file: File, compression: Compression) -> io::Result<Self> {
        Ok(match compression {
            Compression::None => Compressor::None(file),
            Compression::Gzip => {
                Compressor::Gzip(GzEncoder::new(file, flate2::Compression::default()))
            }
            Compression::Snappy => {
                Compressor::Snappy(Box::new(SnappyWriter::new(io::BufWriter::new(file))?))
            }
        })
    }

    fn file(&self) -> &File {
        match self {
            Compressor::None(file) => file,
            Compressor::Gzip(packer) => packer.get_ref(),
            Compressor::Snappy(packer) => packer.get_ref().get_ref(),
        }
    }

    fn finish(self) -> io::Result<File> {
        match self {
            Compressor::None(file) => Ok(file),
            Compressor::Gzip(packer) => packer.finish(),
            Compressor::Snappy(packer) => {
                packer.finish()?.into_inner().map_err(io::IntoInnerError::into_error)
            }
        }
    }
}

impl Write for Compressor {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Compressor::None(file) => file.write(bytes),
            Compressor::Gzip(packer) => packer.write(bytes),
            Compressor::Snappy(packer) => packer.write(bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        match self {
            Compressor::None(file) => file.flush(),
            Compressor::Gzip(packer) => packer.flush(),
            Compressor::Snappy(packer) => packer.flush(),
        }
    }
}

/// Writes what follows the tree, and flushes the buffer.
/// Source: `FileSnap.java` serialize.
fn write_trailer<W: Write>(
    mut out: SealedWriter<W>,
    zxid: Zxid,
    digest: Option<i64>,
    options: SnapshotOptions,
) -> io::Result<W> {
    out.seal()?;
    if options.digest {
        out.write_all(&zxid.0.to_be_bytes())?;
        if let Some(digest) = digest {
            // Before the first transaction Java has no digest to write and writes zeros.
            let digest = if zxid > Zxid::ZERO { digest } else { 0 };
            out.write_all(&DIGEST_VERSION.to_be_bytes())?;
            out.write_all(&digest.to_be_bytes())?;
        } else {
            // Version 1 with a null string. Java then compares no digest up to `zxid`.
            // Source: `DataTree.java` ZxidDigest and compareSnapshotDigests.
            out.write_all(&1_i32.to_be_bytes())?;
            out.write_all(&(-1_i32).to_be_bytes())?;
        }
        out.seal()?;
    }
    if options.last_processed {
        out.write_all(&zxid.0.to_be_bytes())?;
        out.seal()?;
    }
    out.into_inner()
}
