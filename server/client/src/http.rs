//! HTTP requests to an AdminServer, each on a connection of its own. The caller sets the time limit.

use bytes::Bytes;
use http_body_util::{BodyExt, Empty, Limited};
use hyper::body::Incoming;
use hyper::client::conn::http1;
use hyper::header;
use hyper_util::rt::TokioIo;
use std::error::Error;
use std::io::{self, ErrorKind};
use tokio::io::{AsyncRead, AsyncWrite};

pub use hyper::{Method, StatusCode};

/// A request without a body.
pub struct Request<'a> {
    /// GET or POST.
    pub method: Method,
    /// The header `Host`.
    pub host: &'a str,
    /// The path and the query.
    pub path: &'a str,
    /// `name:password`, for the pages that need the superuser.
    pub digest: Option<&'a str>,
}

/// A complete response.
#[derive(Debug, PartialEq, Eq)]
pub struct Response {
    /// Its status.
    pub status: StatusCode,
    /// Its body.
    pub body: String,
}

impl Request<'_> {
    /// Sends the request, and reads the whole response.
    ///
    /// # Errors
    /// [`ErrorKind::InvalidData`] for a response that is missing, not HTTP, not UTF-8, or longer than
    /// `bytes_max`.
    pub async fn fetch(
        self,
        stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
        bytes_max: usize,
    ) -> io::Result<Response> {
        let (head, body) = self.send(stream).await?.into_parts();
        let body = Limited::new(body, bytes_max).collect().await.map_err(invalid)?;
        let body = String::from_utf8(body.to_bytes().into()).map_err(invalid)?;
        Ok(Response { status: head.status, body })
    }

    /// Sends the request, and returns once the response's head has arrived. The connection closes
    /// when the response or this future is dropped.
    ///
    /// # Errors
    /// [`ErrorKind::InvalidData`] for a response that is missing or not HTTP.
    pub async fn send(
        self,
        stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
    ) -> io::Result<hyper::Response<Incoming>> {
        let mut request = hyper::Request::builder()
            .uri(self.path)
            .header(header::HOST, self.host)
            .header(header::CONNECTION, "close");
        if self.method == Method::POST {
            request = request.header(header::CONTENT_LENGTH, 0);
        }
        if let Some(digest) = self.digest {
            request = request.header(header::AUTHORIZATION, format!("digest {digest}"));
        }
        let request =
            request.method(self.method).body(Empty::<Bytes>::new()).map_err(io::Error::other)?;
        let (mut sender, connection) =
            http1::handshake(TokioIo::new(stream)).await.map_err(io::Error::other)?;
        // The task does the I/O. The response returns its errors, too.
        tokio::spawn(connection);
        sender.send_request(request).await.map_err(invalid)
    }
}

fn invalid(error: impl Into<Box<dyn Error + Send + Sync>>) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, error)
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};

    const GET: Request<'_> =
        Request { method: Method::GET, host: "a", path: "/ready", digest: None };

    /// The result of a request to a server that sends `response` and closes the connection.
    async fn exchange(response: Vec<u8>) -> io::Result<Response> {
        let (client, mut server) = duplex(4096);
        let serve = async move {
            let _request = server.read(&mut [0; 1024]).await.unwrap();
            // A client that has seen enough may close the connection early.
            let _sent = server.write_all(&response).await;
        };
        tokio::join!(GET.fetch(client, 1 << 20), serve).0
    }

    #[tokio::test]
    async fn a_long_response_is_read_and_an_endless_or_invalid_one_is_an_error() {
        let page = |length| [b"HTTP/1.1 503 x\r\n\r\n".as_slice(), &vec![b'a'; length]].concat();
        let response = exchange(page(100_000)).await.unwrap();
        assert_eq!((response.status.as_u16(), response.body.len()), (503, 100_000));
        for bad in [page((1 << 20) + 1), b"hello\r\n\r\n".to_vec(), Vec::new()] {
            assert_eq!(exchange(bad).await.unwrap_err().kind(), ErrorKind::InvalidData);
        }
    }

    #[tokio::test]
    async fn a_cancelled_request_closes_its_connection_to_a_server_that_hangs() {
        for start in ["", "HTTP/1.1 200 OK\r\n\r\nhalf"] {
            let (client, mut server) = duplex(4096);
            let request = tokio::spawn(GET.fetch(client, 1 << 20));
            server.read_u8().await.unwrap();
            server.write_all(start.as_bytes()).await.unwrap();
            tokio::task::yield_now().await;
            request.abort();
            server.read_to_end(&mut Vec::new()).await.unwrap();
        }
    }
}
