//! Reads the streams of the AdminServer's commands `history` and `session_journal`.

use super::{MemberAddress, Target, TargetError};
use crate::text::printable;
use futures::TryStreamExt;
use http_body_util::BodyExt;
use std::io;
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio_util::io::StreamReader;
use zk_admin_api::history::{ITEMS_TYPE, Item};
use zk_client::http::{Method, Request};
use zk_client::{RESPONSE_BYTES_MAX, within};
use zk_protocol::jute::Record;

impl Target {
    /// Requests a stream from a member as the superuser, and passes each item to `visit`. Succeeds
    /// only if the stream is complete. The timeout applies to each item.
    pub(crate) async fn read_items(
        &self,
        member: &MemberAddress,
        path: &str,
        mut visit: impl FnMut(Item),
    ) -> Result<(), TargetError> {
        self.check_member(member).await?;
        let name = || member.name.clone();
        let unreachable = |source| TargetError::Unreachable { member: name(), source };
        let host = self.host_header(member);
        let proof = self.proof_for(member);
        let request = Request { method: Method::GET, host: &host, path, digest: proof.as_deref() };
        let response = self.connect(&member.endpoint, |stream| request.send(stream));
        let response = response.await.map_err(unreachable)?;
        if let 401 | 403 = response.status().as_u16() {
            return Err(self.login_error(member));
        }
        if response.headers().get("content-type").is_none_or(|kind| kind != ITEMS_TYPE) {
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

/// Reads one frame: a 4-byte length and an item. `None` for an empty frame, which does not end the
/// stream.
async fn read_item(input: &mut (impl AsyncRead + Unpin)) -> io::Result<Option<Item>> {
    let mut bytes = match input.read_u32().await? as usize {
        0 => return Ok(None),
        length @ 1..=RESPONSE_BYTES_MAX => vec![0; length],
        _ => return Err(io::ErrorKind::InvalidData.into()),
    };
    input.read_exact(&mut bytes).await?;
    Item::from_slice(&bytes).map(Some).map_err(io::Error::other)
}
