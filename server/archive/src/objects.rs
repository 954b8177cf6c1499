//! Uploads and downloads the objects of an archive, with checksums and encryption.

use crate::catalog::{Catalog, DAMAGED_SUFFIX, Kind, Object};
use crate::encryption::{CHUNK_BYTES, Cipher, SALT_BYTES, TAG_BYTES, random, read_key};
use crate::inventory::{INVENTORY, Inventory, Journal};
use crate::origin::Origin;
use crate::store::{Body, Credentials, Location, Store};
use crate::{ArchiveError, Result, StorageFault};
use bytes::{Buf, BytesMut};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read};
use zk_protocol::ids::{WallMs, Zxid};
use zk_protocol::moment::Position;
use zk_storage::ARCHIVE_ID_FILE;
use zk_storage::log::format::{file_header, write_record};
use zk_storage::timeline::{HistoryError, Transaction};

pub(crate) const MANIFEST: &str = "manifest.json";
pub(crate) const HEARTBEAT: &str = "heartbeat.json";
const FORMAT: u32 = 1;
/// A segment ends with the transaction that makes it larger.
const SEGMENT_BYTES: usize = 4 << 20;
/// The limit for objects that are read into memory: all but snapshots.
const OBJECT_BYTES_MAX: u64 = 256 << 20;

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Manifest {
    format: u32,
    /// The directory of all other objects.
    history: String,
    /// Tells a wrong key from damage. `None` without encryption.
    key_check: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    takeover: Option<Takeover>,
}

/// Names the rebuilt ensemble that continues a history. No other ensemble may write to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Takeover {
    /// The ensemble's first zxid. Its predecessors have only lower ones.
    pub(crate) start: Zxid,
    /// Random. It distinguishes two ensembles that were rebuilt from the same transaction.
    pub(crate) token: u32,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Heartbeat {
    zxid: i64,
    time_ms: i64,
}

/// A store with the user's encryption key.
#[derive(Clone)]
pub(crate) struct Connection {
    pub(crate) store: Store,
    credentials: Credentials,
    key: Option<Vec<u8>>,
}

impl Connection {
    /// Reads the credentials and the key. Reuses `previous` if the credentials are the same.
    pub(crate) fn new(location: &Location, previous: Option<Self>) -> Result<Self> {
        let key = location.encryption_key_file.as_deref().map(read_key).transpose()?;
        let credentials = location.read_credentials()?;
        let store = match previous {
            Some(previous) if previous.credentials == credentials => previous.store,
            _ => Store::new(location, &credentials)?,
        };
        Ok(Connection { store, credentials, key })
    }

    /// The objects that the manifest names; `None` if there is no manifest.
    pub(crate) fn open(&self) -> Result<Option<Objects>> {
        let Some(download) = Download::start(&self.store, MANIFEST.into(), None)? else {
            return Ok(None);
        };
        let json: serde_json::Value =
            serde_json::from_slice(&download.into_vec()?).unwrap_or_default();
        if let Some(format) = json["format"].as_u64().filter(|format| *format > u64::from(FORMAT)) {
            let problem = format!("has the format {format}; use a later release");
            return Err(ArchiveError::Changed { url: self.store.url.clone(), problem });
        }

        let manifest = Manifest::deserialize(json).ok().filter(|manifest| {
            manifest.format == FORMAT && u64::from_str_radix(&manifest.history, 16).is_ok()
        });
        let invalid = || {
            ArchiveError::damaged(
                MANIFEST,
                "the content is invalid; delete this object, and the archiver writes it again",
            )
        };
        let Manifest { history, key_check, takeover, .. } = manifest.ok_or_else(invalid)?;

        let objects = Objects { takeover, ..self.objects(history) };
        if key_check != objects.key_check() {
            return Err(objects.key_error(key_check.is_some()));
        }
        Ok(Some(objects))
    }

    /// A new history, which readers see after [`Objects::publish`]. Two ensembles that start
    /// at the same time write to different directories, and the later manifest wins.
    pub(crate) fn create(&self) -> Result<Objects> {
        Ok(self.objects(format!("{:016x}", u64::from_be_bytes(random()?))))
    }

    pub(crate) fn objects(&self, history: String) -> Objects {
        Objects { store: self.store.clone(), key: self.key.clone(), history, takeover: None }
    }

    /// The objects that [`Objects::id`] has named.
    pub(crate) fn objects_with_id(&self, id: &str) -> Result<Objects> {
        let (history, takeover) = Objects::parse_id(id)?;
        Ok(Objects { takeover, ..self.objects(history.to_owned()) })
    }
}

/// The objects of one history.
#[derive(Clone)]
pub(crate) struct Objects {
    pub(crate) store: Store,
    pub(crate) history: String,
    pub(crate) key: Option<Vec<u8>>,
    /// The last one, according to the manifest.
    pub(crate) takeover: Option<Takeover>,
}

impl Objects {
    /// The history and the takeover in an [`Objects::id`].
    pub(crate) fn parse_id(id: &str) -> Result<(&str, Option<Takeover>)> {
        let (history, takeover) = id.split_once(' ').unwrap_or((id, "null"));
        let takeover =
            u64::from_str_radix(history, 16).ok().and(serde_json::from_str(takeover).ok());
        let damaged = || format!("this member's file {ARCHIVE_ID_FILE} is damaged; delete it");
        Ok((history, takeover.ok_or_else(|| ArchiveError::Local(damaged()))?))
    }

    /// What a member stores once it has proved that the history is its own. A takeover changes it.
    pub(crate) fn id(&self) -> String {
        match self.takeover {
            Some(takeover) => format!("{} {}", self.history, serde_json::json!(takeover)),
            None => self.history.clone(),
        }
    }

    pub(crate) fn path(&self, name: &str) -> String {
        format!("{}/{name}", self.history)
    }

    /// Starts with the key, so that a name can't confirm a guess of encrypted content.
    fn hasher(&self) -> Sha256 {
        Sha256::new_with_prefix(self.key.as_deref().unwrap_or_default())
    }

    /// Sixteen hexadecimal digits that depend on the text and the key.
    pub(crate) fn hash(&self, text: &str) -> String {
        format!("{:016x}", checksum(self.hasher().chain_update(text)))
    }

    fn key_check(&self) -> Option<String> {
        self.key.is_some().then(|| self.hash(&self.history))
    }

    /// The error for a key that does not fit the archive. `is_encrypted` says whether the archive
    /// is encrypted.
    pub(crate) fn key_error(&self, is_encrypted: bool) -> ArchiveError {
        let problem = match (is_encrypted, &self.key) {
            (false, _) => "is not encrypted; remove the key, or use another URL",
            (true, None) => "is encrypted; add its encryption key",
            (true, Some(_)) => "is encrypted with another key; use that key, or another URL",
        };
        ArchiveError::WrongKey { url: self.store.url.clone(), problem }
    }

    /// Makes a new history the archive of its URL.
    pub(crate) fn publish(
        &self,
        origin: Origin,
        snapshots: &[Object],
        end: Position,
    ) -> Result<()> {
        self.put_inventory(&Inventory::of(origin, snapshots))?;
        self.put_heartbeat(end)?;
        self.put_manifest()
    }

    pub(crate) fn put_inventory(&self, inventory: &Inventory) -> Result<()> {
        let text = serde_json::to_vec(inventory).map_err(ArchiveError::local)?;
        self.put(INVENTORY, &text[..]).map(drop)
    }

    /// Fails if it is damaged. Readers that can do without it call [`unless_damaged`].
    pub(crate) fn get_inventory(&self) -> Result<Option<Inventory>> {
        self.get_json(INVENTORY)
    }

    /// Fails if it is damaged.
    pub(crate) fn get_heartbeat(&self) -> Result<Option<Position>> {
        let heartbeat = self.get_json::<Heartbeat>(HEARTBEAT)?;
        Ok(heartbeat.map(|at| Position { zxid: Zxid(at.zxid), time: WallMs(at.time_ms) }))
    }

    /// Downloads and parses a small object. `None` if the object is missing.
    pub(crate) fn get_json<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>> {
        let parsed = self.get_small(name)?.map(|text| serde_json::from_slice(&text));
        parsed.transpose().map_err(|error| ArchiveError::damaged(&self.path(name), error))
    }

    pub(crate) fn put_manifest(&self) -> Result<()> {
        let manifest = Manifest {
            format: FORMAT,
            history: self.history.clone(),
            key_check: self.key_check(),
            takeover: self.takeover,
        };
        self.store.put(MANIFEST, |out| {
            serde_json::to_writer(out, &manifest).map_err(ArchiveError::local)?;
            Ok(false)
        })?;
        Ok(())
    }

    /// Uploads an object, encrypted if there is a key. Returns its size in the storage.
    pub(crate) fn put(&self, name: &str, mut content: impl Read) -> Result<u64> {
        let name = self.path(name);
        let mut cipher = None;
        self.store.put(&name, |out| {
            if let (Some(key), None) = (&self.key, &cipher) {
                let salt: [u8; SALT_BYTES] = random()?;
                out.extend_from_slice(&salt);
                cipher = Some(Cipher::new(key, &salt, &name)?);
            }
            let mut chunk = read_chunk(&mut content)?;
            let has_more = chunk.len() == CHUNK_BYTES;
            if let Some(cipher) = &mut cipher {
                cipher.encrypt(&mut chunk)?;
            }
            out.extend_from_slice(&chunk);
            Ok(has_more)
        })
    }

    pub(crate) fn put_heartbeat(&self, at: Position) -> Result<()> {
        let heartbeat = Heartbeat { zxid: at.zxid.0, time_ms: at.time.0 };
        let text = serde_json::to_vec(&heartbeat).map_err(ArchiveError::local)?;
        self.put(HEARTBEAT, &text[..]).map(drop)
    }

    /// Uploads the snapshot of position `at`. Calls `open` twice and reads the file each time,
    /// because the checksum is part of the object's name.
    pub(crate) fn put_snapshot<R: Read>(
        &self,
        at: Position,
        open: impl Fn() -> Result<R>,
    ) -> Result<Object> {
        let (mut file, mut hasher) = (open()?, self.hasher());
        let mut chunk = read_chunk(&mut file)?;
        // The first byte of a file tells its compression.
        let kind = match chunk.first() {
            Some(0x1f) => Kind::GzipSnapshot,
            Some(0x82) => Kind::SnappySnapshot,
            _ => Kind::Snapshot,
        };
        while !chunk.is_empty() {
            hasher.update(&chunk);
            chunk = read_chunk(&mut file)?;
        }
        self.put_object(kind, at.zxid, at, hasher, open()?)
    }

    /// Uploads as many of the transactions that follow `after` as fit; `None` if there are none.
    pub(crate) fn put_segment(
        &self,
        after: Zxid,
        transactions: impl Iterator<Item = Result<Transaction>>,
    ) -> Result<Option<Object>> {
        let (mut file, mut end) = (file_header().to_vec(), None);
        for transaction in transactions {
            let transaction = transaction?;
            let len = i32::try_from(transaction.payload.len()).map_err(ArchiveError::local)?;
            write_record(&mut file, &transaction.payload, len);
            end = Some(transaction.position());
            if file.len() >= SEGMENT_BYTES {
                break;
            }
        }
        let hasher = self.hasher().chain_update(&file);
        end.map(|end| self.put_object(Kind::Segment, after, end, hasher, &file[..])).transpose()
    }

    fn put_object(
        &self,
        kind: Kind,
        after: Zxid,
        end: Position,
        hasher: Sha256,
        content: impl Read,
    ) -> Result<Object> {
        let mut object = Object {
            after,
            last: end.zxid,
            time: end.time,
            bytes: 0,
            checksum: checksum(hasher),
            kind,
        };
        object.bytes = self.put(&object.name(), content)?;
        Ok(object)
    }

    pub(crate) fn delete(&self, names: impl IntoIterator<Item = String>) -> Result<()> {
        self.store.delete(names.into_iter().map(|name| self.path(&name)))
    }

    /// Downloads and decrypts a small object into memory. `None` if the object is missing.
    pub(crate) fn get_small(&self, name: &str) -> Result<Option<Vec<u8>>> {
        let download = Download::start(&self.store, self.path(name), self.key.as_deref())?;
        download.map(Download::into_vec).transpose()
    }

    /// Starts the download of a snapshot or segment, which fails unless the checksum matches.
    pub(crate) fn get(&self, object: &Object) -> Result<Download> {
        let name = self.path(&object.name());
        let missing = self.store.error(
            "read",
            format!("{name} was deleted meanwhile"),
            StorageFault::NotFound,
        );
        let mut download =
            Download::start(&self.store.patient(), name, self.key.as_deref())?.ok_or(missing)?;
        download.expected = Some((self.hasher(), object.checksum));
        Ok(download)
    }

    /// Adds the objects that end at the catalog's head or later.
    pub(crate) fn list(&self, catalog: Catalog) -> Result<Catalog> {
        self.list_from(catalog.head().map(|head| head.last), catalog)
    }

    /// Lists all objects while an archiver may add more.
    pub(crate) fn list_all(&self) -> Result<Catalog> {
        let mut catalog = self.list(Catalog::default())?;
        // The listing of a directory has no order: it can miss a new segment and have a newer one.
        if let Some(gap) = catalog.lost_end() {
            let again = self.list_from(Some(gap.from.zxid), Catalog::default())?;
            let missed = again.segments.into_iter().filter(|segment| segment.after < gap.to.zxid);
            catalog.segments.extend(missed);
        }
        Ok(catalog)
    }

    /// The last snapshot before `time` and all later objects; all objects if there is none.
    pub(crate) fn list_since(&self, time: WallMs) -> Result<Catalog> {
        let mut base = None;
        self.store.list(&self.path("snapshots"), None, |file, _| {
            let snapshot = Object::parse(&format!("snapshots/{file}"), 0);
            if let Some(snapshot) = snapshot
                && snapshot.time < time
            {
                base = base.max(Some(snapshot.last));
            }
        })?;

        let recent = self.list_from(base, Catalog::default())?;
        if recent.snapshots.is_empty() {
            // The base is marked as damaged.
            return self.list(Catalog::default());
        }
        Ok(recent)
    }

    /// Adds the objects that end at `first` or later to `catalog`, and reads the heartbeat again.
    fn list_from(&self, first: Option<Zxid>, mut catalog: Catalog) -> Result<Catalog> {
        // In the opposite order of uploads, so that a concurrent upload does not look like a gap.
        catalog.heartbeat = unless_damaged(self.get_heartbeat())?;
        let offset = first.map(|zxid| format!("{:016x}", zxid.0));
        let mut markers = BTreeSet::new();
        for dir in ["snapshots", "logs"] {
            self.store.list(&self.path(dir), offset.as_deref(), |file, meta| {
                let name = format!("{dir}/{file}");
                if let Some(name) = name.strip_suffix(DAMAGED_SUFFIX) {
                    markers.extend(Object::parse(name, 0));
                } else if let Some(object) = Object::parse(&name, meta.size) {
                    catalog.insert(object);
                } else {
                    catalog.unknown.insert(name);
                }
            })?;
        }

        let is_marked = |object: &Object| markers.contains(&Object { bytes: 0, ..*object });
        for object in catalog.objects().copied().filter(is_marked).collect::<Vec<_>>() {
            catalog.mark_damaged(object);
        }
        Ok(catalog)
    }

    /// The session journals, by their names.
    pub(crate) fn list_journals(&self) -> Result<BTreeMap<String, Journal>> {
        let mut journals = BTreeMap::new();
        self.store.list(&self.path("sessions"), None, |file, meta| {
            let uploaded = WallMs(meta.last_modified.timestamp_millis());
            journals.insert(format!("sessions/{file}"), Journal { bytes: meta.size, uploaded });
        })?;
        Ok(journals)
    }
}

/// For an object that a restore does not need: logs its damage, and goes on without it.
pub(crate) fn unless_damaged<T>(read: Result<Option<T>>) -> Result<Option<T>> {
    match read {
        Err(error @ ArchiveError::Damaged { .. }) => {
            tracing::warn!(%error, "ignoring an object that a restore does not need");
            Ok(None)
        }
        other => other,
    }
}

/// The first 64 bits of the hash.
fn checksum(hasher: Sha256) -> u64 {
    (&hasher.finalize()[..]).get_u64()
}

fn read_chunk(file: impl Read) -> Result<Vec<u8>> {
    let mut chunk = Vec::with_capacity(CHUNK_BYTES + TAG_BYTES);
    match file.take(CHUNK_BYTES as u64).read_to_end(&mut chunk) {
        Ok(_) => Ok(chunk),
        Err(error) => {
            Err(ArchiveError::Local(format!("can't read a file for the archive: {error}")))
        }
    }
}

/// The decrypted content of an object. The last chunk is returned only if the checksum matches.
pub(crate) struct Download {
    store: Store,
    name: String,
    body: Body,
    received: BytesMut,
    cipher: Option<Cipher>,
    expected: Option<(Sha256, u64)>,
    chunk: BytesMut,
    is_last_chunk: bool,
    failure: Option<ArchiveError>,
}

impl Download {
    fn start(store: &Store, name: String, key: Option<&[u8]>) -> Result<Option<Self>> {
        let Some(body) = store.get(&name)? else {
            return Ok(None);
        };
        let mut download = Download {
            store: store.clone(),
            name,
            body,
            received: BytesMut::new(),
            cipher: None,
            expected: None,
            chunk: BytesMut::new(),
            is_last_chunk: false,
            failure: None,
        };
        if let Some(key) = key {
            let salt = download.receive(SALT_BYTES)?;
            download.cipher = Some(Cipher::new(key, &salt, &download.name)?);
        }
        Ok(Some(download))
    }

    /// Returns fewer bytes only at the end.
    fn receive(&mut self, len: usize) -> Result<BytesMut> {
        while self.received.len() < len
            && let Some(bytes) = self.store.receive(&mut self.body)?
        {
            self.received.extend_from_slice(&bytes);
        }
        Ok(self.received.split_to(len.min(self.received.len())))
    }

    /// Downloads and decrypts the next chunk into `self.chunk`. At the last chunk, also checks the
    /// object's checksum, if one is expected.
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
    pub(crate) fn error(&self, problem: &str) -> ArchiveError {
        self.failure.clone().unwrap_or_else(|| ArchiveError::damaged(&self.name, problem))
    }

    pub(crate) fn into_vec(mut self) -> Result<Vec<u8>> {
        let mut content = Vec::new();
        match self.by_ref().take(OBJECT_BYTES_MAX).read_to_end(&mut content) {
            Ok(_) if self.is_last_chunk => Ok(content),
            _ => Err(self.error("it is too large")),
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
mod tests {
    use super::*;
    use std::fs;
    use std::path::Path;

    const KEY: Option<&str> = Some("a key that has thirty-two bytes.");

    fn connect(dir: &Path, key: Option<&str>) -> Connection {
        fs::write(dir.join("key"), key.unwrap_or_default()).unwrap();
        let location = Location {
            url: format!("file://{}", dir.display()),
            encryption_key_file: key.map(|_| dir.join("key")),
            ..Location::default()
        };
        Connection::new(&location, None).unwrap()
    }

    #[test]
    fn objects_of_any_size_are_read_back_unless_they_were_changed() {
        let dir = tempfile::tempdir().unwrap();
        for key in [None, KEY] {
            let objects = connect(dir.path(), key).create().unwrap();
            for len in [1, CHUNK_BYTES, CHUNK_BYTES + 1, 8 << 20] {
                let (content, at) = (vec![7; len], Position { zxid: Zxid(1), time: WallMs(1) });
                let object = objects.put_snapshot(at, || Ok(&content[..])).unwrap();
                let read = || objects.get(&object).unwrap().into_vec();
                assert!(read().unwrap() == content);
                let path = dir.path().join(objects.path(&object.name()));
                let mut stored = fs::read(&path).unwrap();
                assert_eq!(stored.len() as u64, object.bytes);
                assert_eq!(stored == content, key.is_none());
                stored[len - 1] ^= 1;
                fs::write(path, stored).unwrap();
                assert!(matches!(read(), Err(ArchiveError::Damaged { .. })));
            }
        }
    }

    #[test]
    fn an_encrypted_object_can_be_neither_renamed_nor_truncated() {
        let dir = tempfile::tempdir().unwrap();
        let objects = connect(dir.path(), KEY).create().unwrap();
        objects.put("a", &vec![7; 2 * CHUNK_BYTES][..]).unwrap();
        let stored = fs::read(dir.path().join(objects.path("a"))).unwrap();
        let is_accepted = |name, len| {
            fs::write(dir.path().join(objects.path(name)), &stored[..len]).unwrap();
            unless_damaged(objects.get_small(name)).unwrap().is_some()
        };
        assert!(is_accepted("a", stored.len()));
        assert!(!is_accepted("b", stored.len()));
        for chunks in 0..=2 {
            assert!(!is_accepted("a", SALT_BYTES + chunks * (CHUNK_BYTES + TAG_BYTES)));
        }
    }

    #[test]
    fn a_wrong_missing_or_needless_key_is_named() {
        let dir = tempfile::tempdir().unwrap();
        for (written, read, expected) in [
            (KEY, Some("another key with at least 32 bytes"), "with another key"),
            (KEY, None, "add its encryption key"),
            (None, KEY, "is not encrypted"),
        ] {
            connect(dir.path(), written).create().unwrap().put_manifest().unwrap();
            let error = connect(dir.path(), read).open().err().unwrap();
            assert!(error.to_string().contains(expected), "{error}");
        }
    }

    #[test]
    fn a_recent_listing_starts_at_the_last_snapshot_before_its_time() {
        let dir = tempfile::tempdir().unwrap();
        let objects = connect(dir.path(), None).create().unwrap();
        for at in 1..=3 {
            let at = Position { zxid: Zxid(at), time: WallMs(at) };
            objects.put_snapshot(at, || Ok(io::empty())).unwrap();
        }
        let listed = |time| objects.list_since(WallMs(time)).unwrap().snapshots.len();
        assert_eq!([1, 3, 9].map(listed), [3, 2, 1]);
    }

    #[test]
    fn a_directory_that_grows_during_its_listing_has_no_gap() {
        let dir = tempfile::tempdir().unwrap();
        let objects = connect(dir.path(), None).create().unwrap();
        let add = |name: String| {
            let path = dir.path().join(objects.path(&format!("{name}-0-{:016x}", 0)));
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, "").unwrap();
        };
        add(format!("snapshots/{:016x}", 0));
        std::thread::scope(|scope| {
            let segment = |last: i64| add(format!("logs/{last:016x}-{:016x}", last - 1));
            let uploads = scope.spawn(move || (1..5_000).for_each(segment));
            while !uploads.is_finished() {
                assert_eq!(objects.list_all().unwrap().gaps(), []);
            }
        });
        assert_eq!(objects.list_all().unwrap().highest_zxid(), Zxid(4_999));
    }
}
