//! Reads and writes the messages of an election connection.

use super::{ElectionNet, Peer};
use crate::peers::PeerEvent;
use crate::peers::stream::{PeerReadHalf, PeerWriteHalf};
use std::io;
use std::sync::Arc;
use std::time::Instant;
use tokio::io::{AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::sync::Semaphore;
use tracing::{debug, warn};
use zk_zab::wire::{ELECTION_FRAME_MAX, Hello, decode_notification};

/// The longest frame from a peer in no configuration: enough for an ensemble of a hundred.
pub(super) const NON_MEMBER_FRAME_MAX: usize = 32 << 10;

/// Unprocessed notifications of a peer at which reading from it pauses.
const PENDING_NOTIFICATIONS_MAX: usize = 4;

impl ElectionNet {
    /// Passes the notifications on the connection `number` to the engine, until the connection ends.
    /// Pauses while [`PENDING_NOTIFICATIONS_MAX`] of them are unprocessed. If `used_recent_ip` is set
    /// and the peer has sent nothing, it then dials again by name.
    pub(super) async fn read_frames(
        self,
        peer: Arc<Peer>,
        number: u64,
        read: PeerReadHalf,
        used_recent_ip: bool,
    ) {
        let mut has_answered = false;
        let mut input = BufReader::new(read);
        let waiting = Arc::new(Semaphore::new(PENDING_NOTIFICATIONS_MAX));
        let error = loop {
            let permit = Arc::clone(&waiting).acquire_owned().await.ok();
            match read_frame(&peer, &mut input).await {
                Ok(body) => match decode_notification(&body) {
                    Ok((notification, dialect)) => (self.shared.sink)(PeerEvent::Notification {
                        from: peer.id,
                        dialect,
                        notification,
                        permit,
                    }),
                    Err(error) => warn!(peer = %peer.id, %error, "notification ignored"),
                },
                Err(error) => break error,
            }
            has_answered = true;
        };
        debug!(peer = %peer.id, %error, "election connection ended");
        mark_disconnected(&peer, number, &error);
        let mut state = peer.state.lock();
        if used_recent_ip && !has_answered && state.connection == 0 {
            // The address may be that of a proxy, so the next attempt resolves the peer's name.
            state.last_ip = None;
            state.sent = false;
            self.start_dialer(&peer, &mut state);
        }
    }
}

/// Records that the connection `number` has ended with `error`. Does nothing if it was already
/// replaced.
fn mark_disconnected(peer: &Peer, number: u64, error: &io::Error) {
    use io::ErrorKind::{HostUnreachable, NetworkUnreachable, TimedOut};
    let mut state = peer.state.lock();
    if state.connection == number {
        state.connection = 0;
        state.became_unreachable =
            matches!(error.kind(), TimedOut | HostUnreachable | NetworkUnreachable);
        if let Some((_, until)) = &mut state.last_ip {
            *until = Instant::now();
        }
        peer.wake_writer.notify_one();
    }
}

/// Sends the newest message for the peer whenever there is an unsent one, until the connection `number`
/// fails or is replaced.
pub(super) async fn write_latest(peer: Arc<Peer>, number: u64, mut write: PeerWriteHalf) {
    loop {
        let message = {
            let mut state = peer.state.lock();
            if state.connection != number {
                return;
            }
            if state.sent {
                None
            } else {
                state.sent = true;
                state.latest.clone()
            }
        };
        let Some(body) = message else {
            peer.wake_writer.notified().await;
            continue;
        };
        let len = u32::try_from(body.len()).expect("a notification is far shorter than 4 GiB");
        let mut frame = len.to_be_bytes().to_vec();
        frame.extend(body);
        let sent = async {
            write.write_all(&frame).await?;
            write.flush().await
        };
        if let Err(error) = sent.await {
            mark_disconnected(&peer, number, &error);
            return;
        }
    }
}

/// Reads the peer's [`Hello`] byte by byte, so that nothing behind it is consumed.
pub(super) async fn read_hello(stream: &mut PeerReadHalf) -> io::Result<Hello> {
    let mut bytes = Vec::new();
    loop {
        match Hello::decode(&bytes) {
            Ok(Some((hello, _))) => return Ok(hello),
            Ok(None) => bytes.push(stream.read_u8().await?),
            Err(error) => return Err(io::Error::new(io::ErrorKind::InvalidData, error)),
        }
    }
}

/// Reads a length and that many bytes. A peer that is no member has a lower limit on the length.
async fn read_frame(peer: &Peer, input: &mut BufReader<PeerReadHalf>) -> io::Result<Vec<u8>> {
    let len = input.read_i32().await?;
    let size = usize::try_from(len).unwrap_or(usize::MAX);
    let size_max =
        if peer.state.lock().is_member { ELECTION_FRAME_MAX } else { NON_MEMBER_FRAME_MAX };
    if size == 0 || size > size_max {
        return Err(io::Error::new(
            io::ErrorKind::InvalidData,
            format!("invalid election frame length: {len} bytes"),
        ));
    }
    let mut body = vec![0; size];
    input.read_exact(&mut body).await?;
    Ok(body)
}
