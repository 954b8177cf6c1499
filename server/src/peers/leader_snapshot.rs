//! The snapshot that follows SNAP. A learner builds the tree and writes it to disk while bytes
//! arrive, so they are not buffered, and the member can use the snapshot soon after the last one.
//! Source: `Learner.java` syncWithLeader.

use super::liveness::MonitoredReader;
use super::packets::invalid_data;
use super::stream::PeerReadHalf;
use std::io::{self, Read, Write};
use std::pin::Pin;
use tokio::io::{AsyncBufRead, AsyncBufReadExt, BufReader};
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use zk_protocol::ids::Zxid;
use zk_protocol::jute::{Record, Writer};
use zk_storage::{SnapshotDir, SnapshotWriter, StorageError, UnpublishedSnapshot};
use zk_tree::{Database, FrozenDatabase, read_leader_snapshot};
use zk_zab::LeaderMessage;
use zk_zab::wire::{FromLeader, SNAPSHOT_SIGNATURE};

pub(super) type Input = BufReader<MonitoredReader<PeerReadHalf>>;

/// A snapshot received from the leader.
#[derive(Debug)]
pub struct LeaderSnapshot {
    /// The zxid that the leader sent in SNAP.
    pub zxid: Zxid,
    /// The snapshot's tree.
    pub database: Box<Database>,
    /// The snapshot's file: durable, but ignored at a restart until it is published.
    pub file: UnpublishedSnapshot,
}

#[derive(Debug)]
pub(super) enum ReceiveError {
    /// The connection ended, or the snapshot is malformed.
    Connection(io::Error),
    Disk(StorageError),
}

impl From<io::Error> for ReceiveError {
    fn from(error: io::Error) -> Self {
        ReceiveError::Connection(error)
    }
}

/// Writes SNAP, the tree and the signature that ends it.
pub(crate) fn write_snapshot(
    out: &mut dyn Write,
    zxid: Zxid,
    frozen: &FrozenDatabase,
) -> io::Result<Zxid> {
    let mut packet = Writer::new();
    FromLeader::Zab(LeaderMessage::Snap { zxid }).encode(|snap| snap.write(&mut packet));
    out.write_all(packet.as_slice())?;
    frozen.write_snapshot(out)?;
    let mut signature = Writer::new();
    signature.string(SNAPSHOT_SIGNATURE);
    out.write_all(signature.as_slice())?;
    Ok(zxid)
}

/// Receives the snapshot on a blocking thread, which ends if this future is dropped.
pub(super) async fn receive(
    input: Input,
    zxid: Zxid,
    snapshots: &SnapshotDir,
    extended_types: bool,
) -> Result<(Input, LeaderSnapshot), ReceiveError> {
    let (_wanted, cancelled) = oneshot::channel();
    let snapshots = snapshots.clone();
    let receiving = tokio::task::spawn_blocking(move || {
        let mut stream = BlockingReader { input, runtime: Handle::current(), cancelled };
        let tree = read_snapshot(&mut stream, zxid, &snapshots, extended_types)?;
        Ok((stream.input, tree))
    });
    receiving.await.map_err(io::Error::other)?
}

fn read_snapshot(
    stream: &mut BlockingReader,
    zxid: Zxid,
    snapshots: &SnapshotDir,
    extended_types: bool,
) -> Result<LeaderSnapshot, ReceiveError> {
    let mut copied = TeeReader {
        stream,
        file: snapshots.create(zxid).map_err(ReceiveError::Disk)?,
        failure: None,
    };
    let read = read_leader_snapshot(&mut copied, extended_types, zxid);
    let TeeReader { file, failure, .. } = copied;
    if let Some(source) = failure {
        return Err(ReceiveError::Disk(file.wrap_error(source)));
    }
    let database = read.map_err(invalid_data)?;
    let mut signature = [0; 4 + SNAPSHOT_SIGNATURE.len()];
    stream.read_exact(&mut signature)?;
    if &signature[4..] != SNAPSHOT_SIGNATURE.as_bytes() {
        return Err(invalid_data("the leader's snapshot does not end with its signature").into());
    }
    let file = match database.fuzzy_until() {
        Some(until) => file.complete_fuzzy(until),
        None => file.complete(database.digest()),
    };
    Ok(LeaderSnapshot {
        zxid,
        database: Box::new(database),
        file: file.map_err(ReceiveError::Disk)?,
    })
}

/// Blocking reads from a link, until the future that awaits the snapshot is dropped.
struct BlockingReader {
    input: Input,
    runtime: Handle,
    cancelled: oneshot::Receiver<()>,
}

impl Read for BlockingReader {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        if self.input.buffer().is_empty() {
            let (input, given_up) = (&mut self.input, &mut self.cancelled);
            self.runtime.block_on(async {
                tokio::select! {
                    filled = input.fill_buf() => filled.map(drop),
                    _ = given_up => Err(io::Error::other("the transfer was cancelled")),
                }
            })?;
        }
        let taken = self.input.buffer().read(out)?;
        Pin::new(&mut self.input).consume(taken);
        Ok(taken)
    }
}

/// Copies everything that is read to a file.
struct TeeReader<'a> {
    stream: &'a mut BlockingReader,
    file: SnapshotWriter,
    /// The file's error, as opposed to the stream's.
    failure: Option<io::Error>,
}

impl Read for TeeReader<'_> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let read = self.stream.read(out)?;
        if let Err(error) = self.file.write_all(&out[..read]) {
            self.failure = Some(error);
            return Err(io::Error::other("the snapshot could not be written"));
        }
        Ok(read)
    }
}
