//! Requests to the AdminServer.

use harness::{PATIENCE, Server};
use std::io::{Read, Write};
use std::net::TcpStream;

/// Makes `super:test` the superuser.
pub(crate) const SUPER_DIGEST: &str =
    "DigestAuthenticationProvider.superDigest=super:D/InIHSb7yEEbrWz8b9l71RjZJU=\n";
/// The superuser's header.
pub(crate) const SUPERUSER: &str = "Authorization: digest super:test\r\n";

pub(crate) struct Response {
    pub(crate) status: u16,
    /// The status line and the headers.
    pub(crate) head: String,
    pub(crate) body: Vec<u8>,
}

impl Response {
    pub(crate) fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    pub(crate) fn json(&self) -> serde_json::Value {
        serde_json::from_slice(&self.body).unwrap()
    }
}

/// Returns a page, or `None` if the member does not answer.
pub(crate) fn get(member: &Server, path: &str) -> Option<Response> {
    request(member, "GET", path, "", b"")
}

/// Sends a request with additional header lines. Returns `None` if the member does not answer.
pub(crate) fn request(
    member: &Server,
    method: &str,
    path: &str,
    headers: &str,
    body: &[u8],
) -> Option<Response> {
    let mut stream = TcpStream::connect(("127.0.0.1", member.admin_port)).ok()?;
    stream.set_read_timeout(Some(PATIENCE)).ok()?;
    let head = format!(
        "{method} {path} HTTP/1.1\r\nHost: member\r\nConnection: close\r\n\
         Content-Length: {}\r\n{headers}\r\n",
        body.len()
    );
    stream.write_all(head.as_bytes()).ok()?;
    // The server can refuse a request before it has read the body.
    let _refused = stream.write_all(body);
    let mut response = Vec::new();
    stream.read_to_end(&mut response).ok()?;
    let end = response.windows(4).position(|four| four == b"\r\n\r\n")?;
    let body = response.split_off(end + 4);
    let head = String::from_utf8_lossy(&response).into_owned();
    Some(Response { status: head.split(' ').nth(1)?.parse().ok()?, head, body })
}
