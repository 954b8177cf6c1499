//! HTTP requests to the AdminServers of this ensemble.

use super::connection::{AdminSecurity, Stream};
use axum::body::Bytes;
use http_body_util::{BodyExt, Empty, Limited};
use hyper::client::conn::http1;
use hyper::{Request, header};
use hyper_util::rt::TokioIo;
use std::io::{self, ErrorKind};
use std::time::Duration;
use zk_protocol::server_list::HostPort;

pub(crate) const TIMEOUT: Duration = Duration::from_secs(2);
/// The longest response that is read. `/member` has about 200 bytes for each member.
const RESPONSE_BYTES_MAX: usize = 1 << 20;

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Response {
    pub(crate) status: u16,
    pub(crate) body: String,
}

/// Sends a request without a body.
///
/// # Errors
/// Any I/O error, [`ErrorKind::TimedOut`] after two seconds, and [`ErrorKind::InvalidData`] for a
/// response that is not HTTP, not UTF-8 or longer than 1 MiB.
pub(crate) async fn request(
    security: &AdminSecurity,
    at: &HostPort,
    method: &str,
    path: &str,
) -> io::Result<Response> {
    let exchange = async {
        let request = Request::builder()
            .method(method)
            .uri(path)
            .header(header::HOST, at.to_string())
            .header(header::CONNECTION, "close")
            .body(Empty::<Bytes>::new())
            .map_err(io::Error::other)?;
        let stream = security.connect(at).await.map_err(io::Error::other)?;
        send(stream, request, RESPONSE_BYTES_MAX).await
    };
    match tokio::time::timeout(TIMEOUT, exchange).await {
        Ok(response) => response,
        Err(_) => Err(ErrorKind::TimedOut.into()),
    }
}

/// Sends the only request of a connection. The caller sets a timeout.
pub(crate) async fn send(
    stream: Stream,
    request: Request<Empty<Bytes>>,
    bytes_max: usize,
) -> io::Result<Response> {
    let invalid = |error| io::Error::new(ErrorKind::InvalidData, error);
    let (mut sender, connection) =
        http1::handshake(TokioIo::new(stream)).await.map_err(io::Error::other)?;
    let response = async move {
        let response = sender.send_request(request).await.map_err(invalid)?;
        let status = response.status().as_u16();
        let body = Limited::new(response.into_body(), bytes_max);
        let body = body.collect().await;
        let body = body.map_err(|error| io::Error::new(ErrorKind::InvalidData, error))?;
        let body = String::from_utf8(body.to_bytes().into())
            .map_err(|error| io::Error::new(ErrorKind::InvalidData, error))?;
        Ok(Response { status, body })
    };
    // `connection` does the I/O while it is polled. The request returns its errors, too.
    let (response, _) = tokio::join!(response, connection);
    response
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    /// The result of a request to a server that sends `response` and closes the connection.
    async fn exchange(response: Vec<u8>) -> io::Result<Response> {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let at =
            HostPort { host: "127.0.0.1".to_owned(), port: listener.local_addr().unwrap().port() };
        let server = async {
            let (mut stream, _) = listener.accept().await.unwrap();
            let _request = stream.read(&mut [0; 1024]).await.unwrap();
            // A client that has seen enough may close the connection early.
            let _sent = stream.write_all(&response).await;
        };
        let security = AdminSecurity::default();
        tokio::join!(request(&security, &at, "GET", "/ready"), server).0
    }

    #[tokio::test]
    async fn a_long_response_is_read_and_an_endless_or_invalid_one_is_an_error() {
        let page = |length| [b"HTTP/1.1 503 x\r\n\r\n".as_slice(), &vec![b'a'; length]].concat();
        let response = exchange(page(100_000)).await.unwrap();
        assert_eq!((response.status, response.body.len()), (503, 100_000));
        for bad in [page((1 << 20) + 1), b"hello\r\n\r\n".to_vec(), Vec::new()] {
            assert_eq!(exchange(bad).await.unwrap_err().kind(), ErrorKind::InvalidData);
        }
    }
}
