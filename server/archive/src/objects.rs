//! An archive's storage with its key: the hashes in names, and uploads. Each upload has a new name.

use crate::encryption::{Encrypted, random, read_key};
use crate::location::{Credentials, Location};
use crate::names::{Compression, Kind, Mark, Object, Point, Writer};
use crate::store::Store;
use crate::{ArchiveError, Result};
use bytes::Buf;
use sha2::{Digest, Sha256};
use std::io::{self, BufRead, BufReader, Read, Write};
use zk_protocol::ids::WallMs;
use zk_protocol::jute::Reader;
use zk_protocol::txn::TxnEntry;
use zk_storage::log::format::{file_header, write_record};
use zk_storage::timeline::Transaction;

/// A segment ends with the transaction that makes it larger, before its compression.
const SEGMENT_BYTES: usize = 4 << 20;
/// Higher levels save a few percent, and take several times as long.
pub(crate) const GZIP_LEVEL: flate2::Compression = flate2::Compression::new(2);

/// A store with the user's encryption key.
#[derive(Clone)]
pub(crate) struct Objects {
    pub(crate) store: Store,
    credentials: Credentials,
    pub(crate) key: Option<Vec<u8>>,
    /// A directory is protected like a member's disk. A bucket needs a key, or a person's choice.
    pub(crate) may_begin: bool,
}

impl Objects {
    /// Reads the credentials and the key. Reuses `previous` if the credentials are the same.
    pub(crate) fn connect(location: &Location, previous: Option<&Self>) -> Result<Self> {
        let key = location.encryption_key_file.as_deref().map(read_key).transpose()?;
        let credentials = location.read_credentials()?;
        let store = match previous {
            Some(previous) if previous.credentials == credentials => previous.store.clone(),
            _ => Store::new(location, &credentials)?,
        };
        let may_begin =
            key.is_some() || location.allows_unencrypted || location.url.starts_with("file:");
        Ok(Objects { store, credentials, key, may_begin })
    }

    pub(crate) fn without_key(&self) -> Self {
        Objects { key: None, ..self.clone() }
    }

    /// Starts with the key, so that a name can't confirm a guess of encrypted content.
    pub(crate) fn hasher(&self) -> Sha256 {
        Sha256::new_with_prefix(self.key.as_deref().unwrap_or_default())
    }

    /// Never 0.
    fn hash(&self, content: &[u8]) -> u32 {
        (&self.hasher().chain_update(content).finalize()[..]).get_u32().max(1)
    }

    /// The lower half of a writer's id tells a wrong key from damage. It is 0 without a key.
    fn writer_with(&self, random: u32) -> Writer {
        let check = self.key.as_ref().map_or(0, |_| self.hash(&random.to_be_bytes()));
        Writer(u64::from(random) << 32 | u64::from(check))
    }

    pub(crate) fn new_writer(&self) -> Result<Writer> {
        Ok(self.writer_with(u32::from_be_bytes(random()?)))
    }

    pub(crate) fn has_key_of(&self, writer: Writer) -> bool {
        self.writer_with((writer.0 >> 32) as u32) == writer
    }

    /// The error for a key that does not fit the archive.
    pub(crate) fn key_error(&self, is_archive_encrypted: bool) -> ArchiveError {
        let problem = match (is_archive_encrypted, &self.key) {
            (false, _) => "is not encrypted; remove the key, or use another URL",
            (true, None) => "is encrypted; add its encryption key",
            (true, Some(_)) => "is encrypted with another key; use that key, or another URL",
        };
        ArchiveError::WrongKey { url: self.store.url.clone(), problem }
    }

    pub(crate) fn mark_of_tree(&self, digest: Option<i64>) -> Mark {
        Mark { tree: digest.map_or(0, |digest| self.hash(&digest.to_be_bytes())), transaction: 0 }
    }

    pub(crate) fn mark_of(&self, transaction: &[u8]) -> Mark {
        let entry = TxnEntry::read_borrowed(&mut Reader::new(transaction)).ok();
        let digest = entry.and_then(|entry| Some(entry.digest?.tree_digest));
        Mark { transaction: self.hash(transaction), ..self.mark_of_tree(digest) }
    }

    /// Uploads an object, encrypted if there is a key. Returns its size in the storage.
    pub(crate) fn put(&self, name: &str, content: impl Read) -> Result<u64> {
        match &self.key {
            Some(key) => self.store.put(name, Encrypted::new(key, name, content)?),
            None => self.store.put(name, content),
        }
    }

    fn put_object(&self, mut object: Object, content: impl Read) -> Result<Object> {
        object.nonce = new_nonce()?.into();
        object.bytes = self.put(&object.name(), content)?;
        Ok(object)
    }

    pub(crate) fn put_heartbeat(&self, writer: Writer, at: Point, time: WallMs) -> Result<Object> {
        self.put_object(Object::at(Kind::Heartbeat, writer, at, time), io::empty())
    }

    /// Uploads a snapshot's file, and compresses it unless it is compressed.
    pub(crate) fn put_snapshot(&self, snapshot: Object, file: impl Read) -> Result<Object> {
        let mut file = BufReader::new(file);
        let with = |compression| Object { compression, ..snapshot };
        match file.fill_buf().map_err(ArchiveError::local)?.first() {
            Some(0x1f) => self.put_object(with(Compression::Gzip), file),
            Some(0x82) => self.put_object(with(Compression::Snappy), file),
            _ => {
                let compressed = flate2::bufread::GzEncoder::new(file, GZIP_LEVEL);
                self.put_object(with(Compression::Gzip), compressed)
            }
        }
    }

    /// Uploads as many of the transactions that follow `start` as fit; `None` if there are none.
    pub(crate) fn put_segment(
        &self,
        writer: Writer,
        start: Point,
        transactions: impl Iterator<Item = Result<Transaction>>,
    ) -> Result<Option<Object>> {
        /// The compressor is slow for small pieces.
        const PIECE_BYTES: usize = 64 << 10;
        let mut transactions = transactions.peekable();
        if transactions.peek().is_none() {
            return Ok(None);
        }
        let mut file = flate2::write::GzEncoder::new(Vec::new(), GZIP_LEVEL);
        let (mut piece, mut bytes, mut last) = (file_header().to_vec(), 0, None);
        for transaction in transactions {
            let payload = &last.insert(transaction?).payload;
            write_record(
                &mut piece,
                payload,
                payload.len().try_into().map_err(ArchiveError::local)?,
            );
            if piece.len() >= PIECE_BYTES {
                file.write_all(&piece).map_err(ArchiveError::local)?;
                bytes += piece.len();
                piece.clear();
            }
            if bytes >= SEGMENT_BYTES {
                break;
            }
        }
        let file =
            file.write_all(&piece).and_then(|()| file.finish()).map_err(ArchiveError::local)?;

        let upload = |last: Transaction| {
            let end = Point { zxid: last.zxid, mark: self.mark_of(&last.payload) };
            let segment = Object::at(Kind::Segment, writer, end, last.time).following(start);
            self.put_object(Object { compression: Compression::Gzip, ..segment }, &file[..])
        };
        last.map(upload).transpose()
    }
}

pub(crate) fn new_nonce() -> Result<u32> {
    Ok(u32::from_be_bytes(random()?))
}

pub(crate) fn is_encrypted(writer: Writer) -> bool {
    writer.0 as u32 != 0
}
