//! Downloads, decrypts and checks objects.

use crate::encryption::{CHUNK_BYTES, Cipher, SALT_BYTES, TAG_BYTES};
use crate::names::{Compression, Layout, Likeness, Mark, Object};
use crate::objects::Objects;
use crate::store::{Body, Listed, OBJECT_BYTES_MAX, Store};
use crate::{ArchiveError, Result};
use bytes::{Buf, Bytes, BytesMut};
use flate2::read::MultiGzDecoder;
use futures::{StreamExt, stream};
use sha2::{Digest, Sha256};
use std::fmt::Display;
use std::io::{self, Read};
use zk_storage::follows;
use zk_storage::log::format::{FILE_HEADER_LEN, Parsed, check_file_header, parse_record};
use zk_storage::snapshot::scan;
use zk_storage::timeline::{HistoryError, Transaction};

impl Objects {
    /// Starts the download of a snapshot.
    pub(crate) fn get(&self, object: &Object) -> Result<Download> {
        let name = object.name();
        let body = self.store.patient().get(&name)?.ok_or_else(|| self.store.deleted(&name))?;
        Ok(self.decrypt(name, body, Some(object.bytes))?.checking(self, object))
    }

    /// Downloads and decrypts a small object whose size is not known. `None` if it is missing.
    pub(crate) fn get_unlisted(&self, name: &str) -> Result<Option<Vec<u8>>> {
        let read = |body| self.decrypt(name.to_owned(), body, None)?.into_vec(Compression::None);
        self.store.get(name)?.map(read).transpose()
    }

    /// Downloads small objects concurrently, and returns their contents in order.
    pub(crate) fn read_all<T>(
        &self,
        objects: impl Iterator<Item = (T, Listed)>,
    ) -> impl Iterator<Item = (T, Listed, Result<Vec<u8>>)> {
        let named = objects.map(|(item, listed)| {
            let (name, bytes) = (listed.name.clone(), listed.bytes);
            ((item, listed), name, bytes)
        });
        self.store.prefetch(named).map(|((item, listed), stored)| {
            let is_compressed = listed.name.strip_suffix(".gz").is_some();
            let compression = if is_compressed { Compression::Gzip } else { Compression::None };
            let content = stored.and_then(|stored| {
                self.decrypt(listed.name.clone(), in_pieces(stored), None)?.into_vec(compression)
            });
            (item, listed, content)
        })
    }

    fn decrypt(&self, name: String, body: Body, listed_bytes: Option<u64>) -> Result<Download> {
        let mut download = Download {
            store: self.store.clone(),
            name,
            body,
            missing_bytes: listed_bytes,
            received: BytesMut::new(),
            cipher: None,
            expected: None,
            chunk: BytesMut::new(),
            is_last_chunk: false,
            failure: None,
        };
        if let Some(key) = &self.key {
            let salt = download.receive(SALT_BYTES)?;
            download.cipher = Some(Cipher::new(key, &salt, &download.name)?);
        }
        Ok(download)
    }

    /// Downloads a snapshot, checks its structure and checksums, and returns its mark.
    pub(crate) fn check_snapshot(&self, snapshot: &Object) -> Result<Mark> {
        let mut download = self.get(snapshot)?;
        let checked = scan(&mut download, snapshot.last, &mut |_, _| {});
        let digest = checked.map_err(|problem| download.error(&problem.to_string()))?.digest;
        // The last bytes decide whether the object is complete.
        io::copy(&mut download, &mut io::sink())
            .map_err(|error| download.error(&error.to_string()))?;
        let digest = digest.and_then(|(zxid, digest)| (zxid == snapshot.last).then_some(digest));
        match self.mark_of_tree(digest) {
            mark if mark.compare(snapshot.mark) == Likeness::Different => {
                Err(download.error("its digest does not match its name"))
            }
            mark => Ok(mark),
        }
    }

    /// Downloads segments concurrently, and returns their transactions in order. Only one segment at
    /// a time is in memory without its compression.
    pub(crate) fn read_segments(
        &self,
        segments: impl Iterator<Item = Object>,
    ) -> impl Iterator<Item = (Object, Result<Vec<Transaction>>)> {
        let named = segments.map(|segment| (segment, segment.name(), segment.bytes));
        self.store.prefetch(named).map(|(segment, stored)| {
            (segment, stored.and_then(|stored| self.unpack(&segment, stored)))
        })
    }

    pub(crate) fn read_segment(&self, segment: &Object) -> Result<Vec<Transaction>> {
        let read = self.read_segments([*segment].into_iter()).next();
        read.map_or(Ok(Vec::new()), |(_, transactions)| transactions)
    }

    /// A segment counts as damaged unless its transactions are those that its name describes.
    fn unpack(&self, segment: &Object, stored: Bytes) -> Result<Vec<Transaction>> {
        let download = self.decrypt(segment.name(), in_pieces(stored), None)?;
        let file: Bytes = download.checking(self, segment).into_vec(segment.compression)?.into();
        let damaged = |problem: &dyn Display| ArchiveError::damaged(&segment.name(), problem);
        check_file_header(&file).map_err(|problem| damaged(&problem))?;

        let mut rest = &file[FILE_HEADER_LEN..];
        let mut last = segment.after;
        let mut transactions = Vec::new();
        loop {
            match parse_record(rest) {
                Parsed::Record { zxid, payload, len, .. } if follows(last, zxid) => {
                    if zxid == segment.last
                        && self.mark_of(payload).compare(segment.mark) == Likeness::Different
                    {
                        return Err(damaged(&"its last transaction does not match its name"));
                    }
                    let transaction = Transaction::new(file.slice_ref(payload));
                    transactions.push(transaction.map_err(|error| damaged(&error))?);
                    (rest, last) = (&rest[len..], zxid);
                }
                Parsed::End if last == segment.last => return Ok(transactions),
                Parsed::Bad(problem) => return Err(damaged(&problem)),
                _ => return Err(damaged(&format!("transactions are missing after {last}"))),
            }
        }
    }
}

/// So that no second copy of all of it is made.
fn in_pieces(stored: Bytes) -> Body {
    let starts = (0..stored.len()).step_by(CHUNK_BYTES);
    let piece = move |start| Ok(stored.slice(start..stored.len().min(start + CHUNK_BYTES)));
    stream::iter(starts.map(piece)).fuse().boxed()
}

/// For an object that a restore does not need: logs its damage, and goes on without it.
pub(crate) fn unless_damaged<T>(read: Result<T>) -> Result<Option<T>> {
    match read {
        Err(error @ ArchiveError::Damaged { .. }) => {
            tracing::warn!(%error, "ignoring an object that a restore does not need");
            Ok(None)
        }
        other => other.map(Some),
    }
}

/// The first 64 bits of the hash.
pub(crate) fn checksum(hasher: Sha256) -> u64 {
    (&hasher.finalize()[..]).get_u64()
}

/// The decrypted content of an object.
pub(crate) struct Download {
    store: Store,
    name: String,
    body: Body,
    /// What the listing has promised and has not arrived yet.
    missing_bytes: Option<u64>,
    received: BytesMut,
    cipher: Option<Cipher>,
    /// The last chunk is returned only if this checksum matches.
    expected: Option<(Sha256, u64)>,
    chunk: BytesMut,
    is_last_chunk: bool,
    failure: Option<ArchiveError>,
}

impl Download {
    fn checking(self, objects: &Objects, object: &Object) -> Self {
        let expected = (object.layout == Layout::First).then(|| (objects.hasher(), object.nonce));
        Download { expected, ..self }
    }

    /// Returns fewer bytes only at the end.
    fn receive(&mut self, len: usize) -> Result<BytesMut> {
        while self.received.len() < len {
            match self.store.receive(&mut self.body)? {
                Some(bytes) => {
                    self.missing_bytes = self
                        .missing_bytes
                        .map(|missing| missing.saturating_sub(bytes.len() as u64));
                    self.received.extend_from_slice(&bytes);
                }
                None if self.missing_bytes > Some(0) => {
                    return Err(self.store.cut_short(&self.name));
                }
                None => break,
            }
        }
        Ok(self.received.split_to(len.min(self.received.len())))
    }

    /// Downloads and decrypts the next chunk into `self.chunk`.
    fn next_chunk(&mut self) -> Result<()> {
        let tag_bytes = self.cipher.as_ref().map_or(0, |_| TAG_BYTES);
        let mut chunk = self.receive(CHUNK_BYTES + tag_bytes)?;
        if let Some(cipher) = &mut self.cipher {
            let len = cipher.decrypt(&mut chunk);
            chunk.truncate(len.ok_or_else(|| self.error("it can't be decrypted"))?);
        }
        self.is_last_chunk = chunk.len() < CHUNK_BYTES;
        if let Some((hasher, expected)) = &mut self.expected {
            hasher.update(&chunk);
            if self.is_last_chunk && checksum(hasher.clone()) != *expected {
                return Err(self.error("its checksum does not match its name"));
            }
        }
        self.chunk = chunk;
        Ok(())
    }

    /// The error of a parser that has read from here: damage, unless the download itself failed.
    fn error(&self, problem: &str) -> ArchiveError {
        self.failure.clone().unwrap_or_else(|| ArchiveError::damaged(&self.name, problem))
    }

    fn into_vec(mut self, compression: Compression) -> Result<Vec<u8>> {
        let mut content = Vec::new();
        let read = match compression {
            Compression::Gzip => {
                MultiGzDecoder::new(&mut self).take(OBJECT_BYTES_MAX).read_to_end(&mut content)
            }
            _ => self.by_ref().take(OBJECT_BYTES_MAX).read_to_end(&mut content),
        };
        match read {
            Ok(len) if (len as u64) < OBJECT_BYTES_MAX => Ok(content),
            Ok(_) => Err(self.error("it is too large")),
            Err(error) => Err(self.error(&error.to_string())),
        }
    }
}

impl Read for Download {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        if self.chunk.is_empty() && !self.is_last_chunk && self.failure.is_none() {
            self.failure = self.next_chunk().err();
        }
        match &self.failure {
            Some(failure) => Err(io::Error::other(HistoryError::from(failure.clone()))),
            None => (&mut self.chunk).reader().read(out),
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::Location;
    use crate::names::{Kind, Point};
    use std::fs;
    use std::path::Path;
    use zk_protocol::ids::{WallMs, Zxid};

    pub(crate) const KEY: Option<&str> = Some("a key that has thirty-two bytes.");

    pub(crate) fn connect(dir: &Path, key: Option<&str>) -> Objects {
        fs::write(dir.join("key"), key.unwrap_or_default()).unwrap();
        let location = Location {
            url: format!("file://{}", dir.display()),
            encryption_key_file: key.map(|_| dir.join("key")),
            ..Location::default()
        };
        Objects::connect(&location, None).unwrap()
    }

    fn put(objects: &Objects, content: &[u8]) -> Object {
        let at = Point { zxid: Zxid(1), mark: Mark::default() };
        let snapshot = Object::at(Kind::Snapshot, objects.new_writer().unwrap(), at, WallMs(1));
        objects.put_snapshot(snapshot, content).unwrap()
    }

    #[test]
    fn objects_of_any_size_are_read_back_unless_they_were_changed() {
        let dir = tempfile::tempdir().unwrap();
        for len in [1, CHUNK_BYTES, CHUNK_BYTES + 1, 8 << 20] {
            let (objects, content) = (connect(dir.path(), KEY), vec![0x82; len]);
            let object = put(&objects, &content);
            let read = || objects.get(&object).unwrap().into_vec(Compression::None);
            assert!(read().unwrap() == content);
            let path = dir.path().join(object.name());
            let mut stored = fs::read(&path).unwrap();
            assert_eq!(stored.len() as u64, object.bytes);
            stored[len - 1] ^= 1;
            fs::write(path, stored).unwrap();
            assert!(matches!(read(), Err(ArchiveError::Damaged { .. })));
        }
    }

    #[test]
    fn content_is_compressed_before_it_is_encrypted() {
        let (dir, content) = (tempfile::tempdir().unwrap(), vec![7; 1 << 20]);
        let objects = connect(dir.path(), KEY);
        let object = put(&objects, &content);
        assert!(object.bytes < 20_000, "{}", object.bytes);
        assert!(objects.get(&object).unwrap().into_vec(object.compression).unwrap() == content);
    }

    #[test]
    fn a_download_that_is_shorter_than_its_listing_is_no_damage() {
        let dir = tempfile::tempdir().unwrap();
        let objects = connect(dir.path(), KEY);
        let object = put(&objects, b"content");
        fs::write(dir.path().join(object.name()), [0; 40]).unwrap();
        assert!(matches!(objects.check_snapshot(&object), Err(ArchiveError::Storage { .. })));
        assert!(matches!(objects.read_segment(&object), Err(ArchiveError::Storage { .. })));
    }

    #[test]
    fn an_encrypted_object_can_be_neither_renamed_nor_truncated() {
        let dir = tempfile::tempdir().unwrap();
        let objects = connect(dir.path(), KEY);
        objects.put("a", &vec![7; 2 * CHUNK_BYTES][..]).unwrap();
        let stored = fs::read(dir.path().join("a")).unwrap();
        let is_accepted = |name, len| {
            fs::write(dir.path().join(name), &stored[..len]).unwrap();
            unless_damaged(objects.get_unlisted(name)).unwrap().is_some()
        };
        assert!(is_accepted("a", stored.len()));
        assert!(!is_accepted("b", stored.len()));
        for chunks in 0..=2 {
            assert!(!is_accepted("a", SALT_BYTES + chunks * (CHUNK_BYTES + TAG_BYTES)));
        }
    }
}
