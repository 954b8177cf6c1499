//! HTTP requests to the AdminServers of this ensemble.

use super::connection::AdminSecurity;
use std::io::{self, ErrorKind};
use std::time::Duration;
use zk_client::http::{Method, Request, Response};
use zk_protocol::server_list::HostPort;

pub(crate) const TIMEOUT: Duration = Duration::from_secs(2);
/// The longest response that is read. `/member` has about 200 bytes for each member.
const RESPONSE_BYTES_MAX: usize = 1 << 20;

/// Sends a request without a body.
///
/// # Errors
/// Any I/O error, [`ErrorKind::TimedOut`] after two seconds, and [`ErrorKind::InvalidData`] for a
/// response that is not HTTP, not UTF-8 or longer than 1 MiB.
pub(crate) async fn request(
    security: &AdminSecurity,
    at: &HostPort,
    method: Method,
    path: &str,
) -> io::Result<Response> {
    let exchange = async {
        let stream = security.connect(at).await.map_err(io::Error::other)?;
        let request = Request { method, host: &at.to_string(), path, digest: None };
        request.fetch(stream, RESPONSE_BYTES_MAX).await
    };
    match tokio::time::timeout(TIMEOUT, exchange).await {
        Ok(response) => response,
        Err(_) => Err(ErrorKind::TimedOut.into()),
    }
}
