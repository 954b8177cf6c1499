//! Frames of the client protocol.

use std::io;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use zk_protocol::client::{ErrorCode, OpCode};
use zk_protocol::ids::{Xid, Zxid};
use zk_protocol::jute::{JuteError, Reader, Writer};

/// The longest page or reply that is read: 100,000 connections, or millions of children.
pub const RESPONSE_BYTES_MAX: usize = 256 << 20;
/// Marks auth requests and their replies. Source: `ClientCnxn.java` AUTHPACKET_XID.
pub(crate) const AUTH_XID: Xid = Xid(-4);

/// Fails with [`io::ErrorKind::TimedOut`] if `work` takes longer than `limit`.
pub async fn within<T>(
    limit: Duration,
    work: impl Future<Output = io::Result<T>>,
) -> io::Result<T> {
    tokio::time::timeout(limit, work).await.map_err(|_| {
        let text = format!("no reply within {} s", limit.as_secs());
        io::Error::new(io::ErrorKind::TimedOut, text)
    })?
}

/// A request with its header, without the length prefix.
pub(crate) fn encode(xid: Xid, op: OpCode, body: &[u8]) -> Vec<u8> {
    [&xid.0.to_be_bytes(), &op.0.to_be_bytes(), body].concat()
}

/// Splits a reply into the three fields of its header and a reader of its body.
pub(crate) fn decode(frame: &[u8]) -> Result<(Xid, Zxid, ErrorCode, Reader<'_>), JuteError> {
    let mut reply = Reader::new(frame);
    let (xid, zxid, code) = (reply.int()?, reply.long()?, reply.int()?);
    Ok((Xid(xid), Zxid(zxid), ErrorCode(code), reply))
}

pub(crate) fn with_length(bytes: &[u8]) -> Vec<u8> {
    let mut out = Writer::new();
    out.buffer(bytes);
    out.into_vec()
}

pub(crate) async fn write_frame(
    output: &mut (impl AsyncWrite + Unpin),
    content: &[u8],
) -> io::Result<()> {
    output.write_all(&with_length(content)).await?;
    output.flush().await
}

/// Reads one frame, and returns it without its length prefix.
pub(crate) async fn read_frame(input: &mut (impl AsyncRead + Unpin)) -> io::Result<Vec<u8>> {
    let length = input.read_u32().await? as usize;
    if length > RESPONSE_BYTES_MAX {
        let text = "the reply is not ZooKeeper's; the port may be wrong, or expect TLS";
        return Err(io::Error::other(text));
    }
    let mut frame = vec![0; length];
    input.read_exact(&mut frame).await?;
    Ok(frame)
}
