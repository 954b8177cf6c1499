//! Reads the streams of the AdminServer's commands `history` and `session_journal`.

use super::{Member, RESPONSE_BYTES_MAX, Target, TargetError, page_request, within};
use crate::admin::history_items::{ITEMS_TYPE, Item};
use crate::cli::text::printable;
use futures::TryStreamExt;
use http_body_util::BodyExt;
use hyper::client::conn::http1;
use hyper::header::CONTENT_TYPE;
use hyper_util::rt::TokioIo;
use std::io;
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio_util::io::StreamReader;
use zk_protocol::jute::Record;

impl Target {
    /// Succeeds only if the stream is complete. The timeout applies to each item.
    pub(in crate::cli) async fn read_items(
        &self,
        member: &Member,
        path: &str,
        mut visit: impl FnMut(Item),
    ) -> Result<(), TargetError> {
        let name = || member.name.clone();
        let unreachable = |source| TargetError::Unreachable { member: name(), source };
        let proof = self.proof_for(member);
        let response = self.connect(&member.endpoint, |stream| async {
            let handshake = http1::handshake(TokioIo::new(stream)).await;
            let (mut sender, connection) = handshake.map_err(io::Error::other)?;
            tokio::spawn(connection);
            let response = sender.send_request(page_request(member, path, proof)?);
            response.await.map_err(io::Error::other)
        });
        let response = response.await.map_err(unreachable)?;
        if let 401 | 403 = response.status().as_u16() {
            return Err(self.login_error(member));
        }
        if response.headers().get(CONTENT_TYPE).is_none_or(|it| it != ITEMS_TYPE) {
            let text = "the server has no history for this tool; use the same release for both";
            return Err(TargetError::Stream(name(), text.to_owned()));
        }
        let pieces = response.into_body().into_data_stream();
        let mut input = StreamReader::new(pieces.map_err(io::Error::other));
        loop {
            let item = within(self.timeout, read_item(&mut input)).await;
            match item.map_err(unreachable)? {
                Some(Item::End(None)) => return Ok(()),
                Some(Item::End(Some(error))) => {
                    return Err(TargetError::Stream(name(), printable(&error)));
                }
                Some(item) => visit(item),
                None => {}
            }
        }
    }
}

async fn read_item(input: &mut (impl AsyncRead + Unpin)) -> io::Result<Option<Item>> {
    let mut bytes = match input.read_u32().await? as usize {
        0 => return Ok(None),
        length @ 1..=RESPONSE_BYTES_MAX => vec![0; length],
        _ => return Err(io::ErrorKind::InvalidData.into()),
    };
    input.read_exact(&mut bytes).await?;
    Item::from_slice(&bytes).map(Some).map_err(io::Error::other)
}
