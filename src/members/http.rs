//! HTTP requests to a member's AdminServer, each over its own connection.

use crate::crd::names::PORT_ADMIN;
use crate::error_text::describe;
use crate::members::tls::OperatorTls;
use std::io;
use std::net::{IpAddr, SocketAddr};
use tokio::net::TcpStream;
use zk_client::http::{Method, Request, Response};

/// Why a member's port gave no answer.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ConnectionError {
    #[error("'{0}' is not an IP address")]
    Address(String),
    #[error("TLS: {0}")]
    Tls(io::Error),
    #[error("{}", describe(.0))]
    Io(#[from] io::Error),
}

pub(super) fn socket_address(ip: &str, port: u16) -> Result<SocketAddr, ConnectionError> {
    let ip: IpAddr = ip.parse().map_err(|_| ConnectionError::Address(ip.to_owned()))?;
    Ok(SocketAddr::new(ip, port))
}

/// Sends a request to the AdminServer at `ip`, and reads at most `bytes_max` of the response's
/// body. If the TLS handshake fails and the ensemble may have members without TLS, the request is
/// sent in plaintext. That is why it never carries a password.
pub(crate) async fn send_request(
    ip: &str,
    tls: &OperatorTls,
    method: Method,
    path: &str,
    bytes_max: usize,
) -> Result<Response, ConnectionError> {
    let request = Request { method, host: "member", path, digest: None };
    let address = socket_address(ip, PORT_ADMIN)?;
    if tls.is_used_by_admin_server() {
        match tls.connect_admin(TcpStream::connect(address).await?).await {
            Ok(stream) => return Ok(request.fetch(stream, bytes_max).await?),
            Err(_) if tls.allows_plaintext() => {}
            Err(error) => return Err(ConnectionError::Tls(error)),
        }
    }
    Ok(request.fetch(TcpStream::connect(address).await?, bytes_max).await?)
}
