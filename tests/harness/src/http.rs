//! HTTP requests without TLS, each on a connection of its own.

use crate::{Context as _, Outcome, PATIENCE};
use std::io::Read as _;
use std::net::SocketAddr;
use std::time::Duration;
use ureq::Agent;
use ureq::http::{HeaderMap, header, request};

/// The line of `zoo.cfg` that makes `super:test` the superuser.
pub const SUPER_DIGEST: &str =
    "DigestAuthenticationProvider.superDigest=super:D/InIHSb7yEEbrWz8b9l71RjZJU=\n";
/// That superuser's credentials, for [`Request::authorization`].
pub const SUPERUSER: &str = "digest super:test";

/// A request that is not sent yet.
#[derive(Debug)]
#[must_use]
pub struct Request {
    head: request::Builder,
    body: Vec<u8>,
    timeout: Duration,
}

impl Request {
    /// A request without a body, which may take [`PATIENCE`].
    pub fn new(server: SocketAddr, method: &str, path: &str) -> Self {
        let head = request::Builder::new().method(method).uri(format!("http://{server}{path}"));
        let head = head.header(header::CONNECTION, "close");
        Request { head, body: Vec::new(), timeout: PATIENCE }
    }

    /// Adds the header `Accept`.
    pub fn accept(self, media_types: &str) -> Self {
        Request { head: self.head.header(header::ACCEPT, media_types), ..self }
    }

    /// Adds the header `Authorization`, unless the credentials are `None`.
    pub fn authorization<'a>(mut self, credentials: impl Into<Option<&'a str>>) -> Self {
        if let Some(credentials) = credentials.into() {
            self.head = self.head.header(header::AUTHORIZATION, credentials);
        }
        self
    }

    /// Sets the body.
    pub fn body(self, body: &[u8]) -> Self {
        Request { body: body.to_vec(), ..self }
    }

    /// Sets how long the request and its response may take.
    pub fn timeout(self, timeout: Duration) -> Self {
        Request { timeout, ..self }
    }

    /// Sends the request and reads the whole response, whatever its status.
    ///
    /// # Errors
    /// The server does not answer with HTTP in time.
    pub fn send(self) -> Outcome<Response> {
        let request = self.head.body(self.body).context("invalid HTTP request")?;
        let name = format!("{} {}", request.method(), request.uri());
        let config = Agent::config_builder()
            .proxy(None)
            .max_redirects(0)
            .http_status_as_error(false)
            .timeout_global(Some(self.timeout));
        let agent = config.build().new_agent();
        // ureq refuses a GET with a body, even an empty one.
        let response = if request.body().is_empty() && request.method() != "POST" {
            agent.run(request.map(drop))
        } else {
            agent.run(request)
        };
        let (head, content) = response.context(&name)?.into_parts();
        let mut body = Vec::new();
        content.into_reader().read_to_end(&mut body).context(&name)?;
        Ok(Response { status: head.status.as_u16(), headers: head.headers, body })
    }

    /// Sends the request and returns the body of the response as text.
    ///
    /// # Errors
    /// There is no response, or its status is not 200.
    pub fn fetch(self) -> Outcome<String> {
        let uri = self.head.uri_ref().cloned().unwrap_or_default();
        let response = self.send()?;
        match response.status {
            200 => Ok(response.text()),
            status => Err(format!("{uri} has the status {status}: {}", response.text())),
        }
    }
}

/// A complete response.
#[derive(Debug)]
pub struct Response {
    /// The status code.
    pub status: u16,
    /// The body.
    pub body: Vec<u8>,
    headers: HeaderMap,
}

impl Response {
    /// The value of a header.
    #[must_use]
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }

    /// The body as text.
    #[must_use]
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    /// The body as JSON.
    ///
    /// # Panics
    /// The body is not JSON.
    #[must_use]
    pub fn json(&self) -> serde_json::Value {
        let parsed = serde_json::from_slice(&self.body);
        parsed.unwrap_or_else(|error| panic!("{error}: {}", self.text()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{BufRead as _, BufReader, Write as _};
    use std::net::TcpListener;

    /// Pods may have only IPv6 addresses, and Apache's server sends its pages in chunks.
    #[test]
    fn a_chunked_response_arrives_from_any_loopback_address() {
        // A machine may have no IPv6.
        for listener in ["127.0.0.1:0", "[::1]:0"].into_iter().flat_map(TcpListener::bind) {
            let address = listener.local_addr().expect("an address");
            let client = std::thread::spawn(move || Request::new(address, "GET", "/").fetch());
            let (mut stream, _) = listener.accept().expect("a connection");
            let lines = BufReader::new(&stream).lines().map_while(Result::ok);
            lines.take_while(|line| !line.is_empty()).for_each(drop);
            let response =
                b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n";
            stream.write_all(response).expect("a response");
            assert_eq!(client.join().expect("no panic"), Ok("ok".to_owned()));
        }
    }
}
