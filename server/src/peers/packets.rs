//! Reads [`QuorumPacket`]s from a stream, field by field, as they have no length prefix. Every
//! length is checked before memory is allocated.

use super::liveness::MonitoredReader;
use bytes::Bytes;
use std::io;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, BufReader};
use zk_protocol::client::Id;
use zk_protocol::jute::Reader;
use zk_zab::wire::{Heartbeat, PacketError, PacketType, QuorumPacket, USUAL_PACKET_BYTES};

/// Memory for the identities of a forwarded request; the rest is skipped. Our members send far less
/// (`identityMaxBytes`), but Apache's followers have no limit.
const IDENTITY_BYTES_MAX: usize = 1 << 20;

fn invalid_length(what: &str, len: i32) -> io::Error {
    invalid_data(format!("invalid quorum packet: {what} of length {len}"))
}

pub(super) fn invalid_data(
    error: impl Into<Box<dyn std::error::Error + Send + Sync>>,
) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error)
}

async fn read_bytes<R: AsyncRead + Unpin>(
    input: &mut R,
    what: &str,
    max: usize,
) -> io::Result<Option<Vec<u8>>> {
    let len = input.read_i32().await?;
    if len == -1 {
        return Ok(None);
    }
    let size = usize::try_from(len).map_err(|_| invalid_length(what, len))?;
    if size > max {
        return Err(invalid_length(what, len));
    }
    // Unlike `read_exact`, this does not need memory that is filled with zeros.
    let (mut data, mut rest) = (Vec::with_capacity(size), input.take(size as u64));
    while data.len() < size {
        if rest.read_buf(&mut data).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
    Ok(Some(data))
}

/// Reads identities up to the limit. Skipping some is safe: identities only grant permissions.
async fn read_identities<R: AsyncRead + Unpin>(input: &mut R, count: i32) -> io::Result<Vec<Id>> {
    let mut ids = Vec::new();
    let mut bytes_left = IDENTITY_BYTES_MAX;
    for _ in 0..count {
        let scheme = read_string(input, &mut bytes_left).await?;
        let id = read_string(input, &mut bytes_left).await?;
        if let (Some(scheme), Some(id)) = (scheme, id) {
            ids.push(Id { scheme, id });
        }
    }
    Ok(ids)
}

/// Reads a string; skips it and returns `None` if it exceeds `bytes_left`.
async fn read_string<R: AsyncRead + Unpin>(
    input: &mut R,
    bytes_left: &mut usize,
) -> io::Result<Option<String>> {
    let len = input.read_i32().await?.max(0);
    let size = usize::try_from(len).map_err(|_| invalid_length("an identity", len))?;
    let Some(left) = bytes_left.checked_sub(size + size_of::<String>()) else {
        *bytes_left = 0;
        let wanted = u64::from(len.unsigned_abs());
        let skipped = tokio::io::copy(&mut input.take(wanted), &mut tokio::io::sink()).await?;
        return if skipped == wanted { Ok(None) } else { Err(io::ErrorKind::UnexpectedEof.into()) };
    };
    *bytes_left = left;
    // The buffer grows with what arrives, so that a limit on the input also limits memory.
    let mut bytes = Vec::new();
    if input.take(size as u64).read_to_end(&mut bytes).await? < size {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(Some(String::from_utf8_lossy(&bytes).into_owned()))
}

/// Waits for a packet, and reads all others that have arrived with it, so that they are processed
/// together. Returns the decoded messages, without heartbeats. After SNAP, the stream
/// continues with the snapshot.
///
/// `read_batch` may read the next packets as one message. Otherwise `decode` gets the next one.
pub(super) async fn read_packets<R: AsyncRead + Unpin, M>(
    input: &mut BufReader<MonitoredReader<R>>,
    data_max: usize,
    mut decode: impl FnMut(QuorumPacket) -> Result<M, PacketError>,
    mut read_batch: impl FnMut(&mut Reader<'_>) -> Option<M>,
) -> io::Result<Vec<M>> {
    let mut messages = Vec::new();
    let mut add = |packet: QuorumPacket, reader: &mut MonitoredReader<R>, messages: &mut Vec<M>| {
        match packet.kind {
            PacketType::HEARTBEAT => {
                reader.record_heartbeat(Heartbeat::decode(&packet).map_err(invalid_data)?)
            }
            _ => messages.push(decode(packet).map_err(invalid_data)?),
        }
        io::Result::Ok(())
    };
    input.get_mut().begin_packet();
    let mut len = QuorumPacket::complete_len(input.fill_buf().await?, data_max);
    if len == 0 {
        // This waits for the rest of the packet, or reports why it is invalid.
        let packet = read_packet(input, data_max).await?;
        if packet.kind != PacketType::SNAP {
            len = QuorumPacket::complete_len(input.buffer(), data_max);
        }
        add(packet, input.get_mut(), &mut messages)?;
    }
    // The packets, and later the log's queue and the transactions, all use slices of this copy.
    let packets = Bytes::copy_from_slice(&input.buffer()[..len]);
    input.consume(len);
    let (mut rest, mut auth) = (Reader::sharing(&packets), None);
    while !rest.is_empty() {
        if let Some(batch) = read_batch(&mut rest) {
            messages.push(batch);
            continue;
        }
        let packet = QuorumPacket::read_after(auth.as_ref(), &mut rest).map_err(invalid_data)?;
        if packet.kind == PacketType::REQUEST && auth.is_none() {
            // The other packets are probably requests, too.
            messages.reserve(1 + rest.rest().len() / USUAL_PACKET_BYTES);
        }
        if packet.auth.is_some() {
            auth.clone_from(&packet.auth);
        }
        add(packet, input.get_mut(), &mut messages)?;
    }
    Ok(messages)
}

/// Reads a packet. More than `data_max` bytes of data are an error.
pub(super) async fn read_packet<R: AsyncRead + Unpin>(
    input: &mut R,
    data_max: usize,
) -> io::Result<QuorumPacket> {
    let kind = PacketType(input.read_i32().await?);
    let zxid = input.read_i64().await?;
    let data = read_bytes(input, "data", data_max).await?.map(Bytes::from);
    let count = input.read_i32().await?;
    let auth = match count {
        -1 => None,
        0.. => Some(read_identities(input, count).await?.into()),
        other => return Err(invalid_length("identities", other)),
    };
    Ok(QuorumPacket { kind, zxid, data, auth })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::peers::liveness::{ProgressReporter, heartbeat};
    use bytes::BufMut as _;
    use tokio::io::AsyncWriteExt;
    use tokio::time::{Duration, Instant, sleep, timeout};
    use zk_protocol::jute::Record as _;

    fn monitored<R>(inner: R) -> MonitoredReader<R> {
        MonitoredReader::new(inner, ProgressReporter::new(|| {}), drop)
    }

    #[tokio::test(start_paused = true)]
    async fn silence_counts_only_while_a_heartbeat_is_announced_and_awaited() {
        let (started, second) = (Instant::now(), Duration::from_secs(1));
        let (sender, reports) = std::sync::mpsc::channel();
        let report = move |what| sender.send((started.elapsed().as_secs(), what)).unwrap();
        let progress = report.clone();
        let progress = ProgressReporter::new(move || progress("active"));
        let (mut socket, read) = tokio::io::duplex(64);
        let read = MonitoredReader::new(read, progress, move |_| report("silent"));
        let mut input = BufReader::new(read);
        for announced in [Some(60 * second), Some(second), None] {
            socket.write_all(&heartbeat(announced).to_vec()).await.unwrap();
            assert_eq!(read_packets(&mut input, 4, Ok, |_| None).await.unwrap(), []);
            // As if this member waited for its disk.
            sleep(5 * second).await;
            timeout(5 * second, read_packets(&mut input, 4, Ok, |_| None)).await.unwrap_err();
        }
        assert_eq!(Vec::from_iter(reports.try_iter()), [(16, "silent"), (20, "active")]);
    }

    #[tokio::test]
    async fn each_request_of_a_batch_keeps_its_own_identities() {
        let names: [&[&str]; 8] =
            [&["a"], &["a"], &["b"], &["b", "c"], &["b", "d"], &["b"], &[], &["b"]];
        let sent = names.map(|names| {
            let id = |name: &&str| Id { scheme: "sasl".into(), id: (*name).into() };
            QuorumPacket {
                kind: PacketType::REQUEST,
                zxid: -1,
                data: Some(names.concat().into()),
                auth: Some(names.iter().map(id).collect()),
            }
        });
        let bytes: Vec<u8> = sent.iter().flat_map(QuorumPacket::to_vec).collect();
        let mut input = BufReader::new(monitored(&bytes[..]));
        assert_eq!(read_packets(&mut input, 100, Ok, |_| None).await.unwrap(), sent);
    }

    #[tokio::test]
    async fn packets_that_arrive_together_are_read_together_up_to_a_snapshot() {
        let packet = |kind| QuorumPacket {
            kind,
            zxid: 7,
            data: Some(Bytes::from_static(b"data")),
            auth: None,
        };
        let [proposal, commit] = [PacketType::PROPOSAL, PacketType::COMMIT].map(packet);
        let snap = packet(PacketType::SNAP);
        let all = [&proposal, &commit, &snap, &proposal].map(QuorumPacket::to_vec);
        let bytes = all.concat();
        let mut input = BufReader::new(monitored(&bytes[..bytes.len() - 1]));
        let mut batch_starts = Vec::new();
        let read_batch = |rest: &mut Reader<'_>| {
            batch_starts.push(PacketType(rest.clone().int().unwrap()));
            None
        };
        let read = read_packets(&mut input, 10, Ok, read_batch).await.unwrap();
        assert_eq!(batch_starts, [proposal.kind, commit.kind, snap.kind]);
        assert_eq!(read, [proposal, commit, snap]);
        assert!(read_packets(&mut input, 10, Ok, |_| None).await.is_err(), "it is incomplete");
    }

    #[tokio::test]
    async fn packets_are_the_same_wherever_a_read_ends() {
        let packet = |kind, data: Option<&'static str>| QuorumPacket {
            kind,
            zxid: 7,
            data: data.map(Bytes::from),
            auth: (kind == PacketType::REQUEST).then(|| [Id::new("ip", "::1")].into()),
        };
        let sent = [
            packet(PacketType::REQUEST, Some("data")),
            packet(PacketType::ACK, None),
            packet(PacketType::REQUEST, Some("")),
            packet(PacketType::SNAP, None),
        ];
        let mut bytes = Vec::new();
        for packet in &sent {
            bytes.put(packet.clone().into_buf());
        }
        // A snapshot that looks like a packet.
        let snapshot = sent[1].to_vec();
        bytes.extend(&snapshot);
        for capacity in 1..=bytes.len() {
            let mut input = BufReader::with_capacity(capacity, monitored(&bytes[..]));
            let (mut read, mut rest) = (Vec::new(), Vec::new());
            while read.len() < sent.len() {
                read.extend(read_packets(&mut input, 4, Ok, |_| None).await.unwrap());
            }
            input.read_to_end(&mut rest).await.unwrap();
            assert_eq!((&read[..], &rest), (&sent[..], &snapshot));

            let mut input = BufReader::with_capacity(capacity, monitored(&bytes[..]));
            let too_long = read_packets(&mut input, 3, Ok, |_| None).await;
            assert_eq!(too_long.unwrap_err().kind(), io::ErrorKind::InvalidData);
        }
    }

    #[tokio::test]
    async fn identities_beyond_the_limit_are_skipped() {
        let long = "x".repeat(100_000);
        let ids = (0..100).map(|n| Id::new("digest", format!("{long}{n}")));
        let sent = QuorumPacket {
            kind: PacketType::REQUEST,
            zxid: -1,
            data: Some(Bytes::from_static(b"body")),
            auth: Some(ids.collect()),
        };
        let next = QuorumPacket { auth: Some([Id::new("ip", "127.0.0.1")].into()), ..sent.clone() };
        let bytes = [sent.to_vec(), next.to_vec()].concat();
        let mut input = bytes.as_slice();
        let read = read_packet(&mut input, 10).await.unwrap();
        let ids = read.auth.unwrap();
        let held: usize = ids.iter().map(|id| id.id.len()).sum();
        assert!((1..IDENTITY_BYTES_MAX).contains(&held), "{held} bytes");
        assert_eq!(read_packet(&mut input, 10).await.unwrap(), next);
    }
}
