//! HTTP requests to a member's AdminServer, each over its own connection.

use crate::crd::names::PORT_ADMIN;
use crate::error_text::describe;
use crate::members::tls::OperatorTls;
use futures::FutureExt;
use futures::future::{Either, select};
use http::{Request, StatusCode};
use http_body_util::{BodyExt, Empty, Limited};
use hyper::body::Bytes;
use hyper_util::rt::TokioIo;
use std::error::Error;
use std::net::{IpAddr, SocketAddr};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;

pub(crate) fn socket_address(ip: &str, port: u16) -> Result<SocketAddr, String> {
    let ip: IpAddr = ip.parse().map_err(|_| format!("'{ip}' is not an IP address"))?;
    Ok(SocketAddr::new(ip, port))
}

pub(crate) struct Response {
    pub(crate) status: StatusCode,
    /// The error says why the body could not be read.
    pub(crate) body: Result<Bytes, String>,
}

fn to_message(error: impl Into<Box<dyn Error + Send + Sync>>) -> String {
    describe(&*error.into())
}

/// Sends a request to the member at `ip`, and reads at most `bytes_max` of the response's body. The
/// request is sent in plaintext if the ensemble may have members without TLS. So it must not contain
/// a password.
pub(crate) async fn send_request(
    ip: &str,
    tls: &OperatorTls,
    request: Result<Request<Empty<Bytes>>, http::Error>,
    bytes_max: usize,
) -> Result<Response, String> {
    let request = request.map_err(to_message)?;
    let address = socket_address(ip, PORT_ADMIN)?;
    let connect = || async { TcpStream::connect(address).await.map_err(to_message) };
    let stream = connect().await?;
    if !tls.is_used_by_admin_server() {
        return exchange(stream, request, bytes_max).await;
    }
    match tls.connect(stream).await {
        Ok(stream) => exchange(stream, request, bytes_max).await,
        Err(_) if tls.allows_plaintext() => exchange(connect().await?, request, bytes_max).await,
        Err(error) => Err(format!("TLS: {error}")),
    }
}

async fn exchange(
    stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
    request: Request<Empty<Bytes>>,
    bytes_max: usize,
) -> Result<Response, String> {
    let (mut sender, connection) =
        hyper::client::conn::http1::handshake(TokioIo::new(stream)).await.map_err(to_message)?;
    let exchange = async {
        let response = sender.send_request(request).await.map_err(to_message)?;
        let status = response.status();
        let body = Limited::new(response.into_body(), bytes_max);
        let body = body.collect().await.map_err(to_message);
        let body = body.map(http_body_util::Collected::to_bytes);
        Ok(Response { status, body })
    };
    // Polling the connection moves the bytes.
    futures::pin_mut!(exchange, connection);
    match select(exchange, connection).await {
        Either::Left((answer, _)) => answer,
        Either::Right((end, exchange)) => exchange.now_or_never().unwrap_or_else(|| {
            Err(end.err().map_or_else(|| "connection closed".to_owned(), to_message))
        }),
    }
}
