//! The snapshot that follows SNAP. A learner builds the tree and writes it to disk while bytes
//! arrive, so they are not buffered, and the member can use the snapshot soon after the last one.
//! Source: `Learner.java` syncWithLeader.

use super::liveness::MonitoredReader;
use super::packets::invalid_data;
use super::stream::PeerReadHalf;
use parking_lot::Mutex;
use std::io::{self, Read, Write};
use std::pin::Pin;
use std::sync::{Arc, Weak};
use tokio::io::{AsyncBufRead, AsyncBufReadExt, AsyncRead, BufReader};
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
    let snapshots = snapshots.clone();
    let read = move |stream: &mut _| read_snapshot(stream, zxid, &snapshots, extended_types);
    let (input, snapshot) = lend_to_thread(input, read).await?;
    Ok((input, snapshot?))
}

/// Runs `read` on a blocking thread. Dropping the future closes `input`, even while that thread waits for a
/// disk: Apache's leader queues all new transactions for as long as the connection is open.
async fn lend_to_thread<I: AsyncRead + Send + Unpin + 'static, T: Send + 'static>(
    input: BufReader<I>,
    read: impl FnOnce(&mut BlockingReader<I>) -> T + Send + 'static,
) -> io::Result<(BufReader<I>, T)> {
    let (_wanted, cancelled) = oneshot::channel();
    let input = Arc::new(Mutex::new(input));
    let mut stream =
        BlockingReader { input: Arc::downgrade(&input), runtime: Handle::current(), cancelled };
    let result = tokio::task::spawn_blocking(move || read(&mut stream)).await;
    let result = result.map_err(io::Error::other)?;
    let input = Arc::into_inner(input).ok_or_else(cancelled_error)?;
    Ok((input.into_inner(), result))
}

fn cancelled_error() -> io::Error {
    io::Error::other("the transfer was cancelled")
}

/// Builds the tree from `stream` while copying its bytes to a snapshot file. Then checks the signature
/// that ends the transfer, and completes the file. Blocks.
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
struct BlockingReader<I = MonitoredReader<PeerReadHalf>> {
    /// That future owns it.
    input: Weak<Mutex<BufReader<I>>>,
    runtime: Handle,
    cancelled: oneshot::Receiver<()>,
}

impl<I: AsyncRead + Unpin> Read for BlockingReader<I> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let input = self.input.upgrade().ok_or_else(cancelled_error)?;
        let input = &mut *input.lock();
        if input.buffer().is_empty() {
            let given_up = &mut self.cancelled;
            self.runtime.block_on(async {
                tokio::select! {
                    filled = input.fill_buf() => filled.map(drop),
                    _ = given_up => Err(cancelled_error()),
                }
            })?;
        }
        let taken = input.buffer().read(out)?;
        Pin::new(input).consume(taken);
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

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;
    use tokio::io::AsyncReadExt as _;

    #[tokio::test]
    async fn a_thread_that_waits_for_its_disk_does_not_keep_the_connection_open() {
        let (mut leader, learner) = tokio::io::duplex(16);
        let (has_begun, begun) = oneshot::channel();
        let (_disk, hung_disk) = std::sync::mpsc::channel::<()>();
        let receiving = tokio::spawn(lend_to_thread(BufReader::new(learner), move |_stream| {
            has_begun.send(()).unwrap();
            hung_disk.recv()
        }));
        begun.await.unwrap();

        receiving.abort();
        let end = tokio::time::timeout(Duration::from_secs(10), leader.read(&mut [0])).await;
        assert!(matches!(end, Ok(Ok(0))), "{end:?}");
    }
}
