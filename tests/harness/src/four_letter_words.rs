//! Four-letter words.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

/// A server's response to a four-letter word; `None` if there is none within `limit`.
#[must_use]
pub fn four_letter_word(server: SocketAddr, word: &str, limit: Duration) -> Option<String> {
    let mut stream = TcpStream::connect_timeout(&server, limit).ok()?;
    stream.set_read_timeout(Some(limit)).ok()?;
    stream.write_all(word.as_bytes()).ok()?;
    let mut response = String::new();
    stream.read_to_string(&mut response).ok()?;
    Some(response)
}

/// `leader`, `follower`, `observer` or `standalone`; `None` if the server does not serve.
#[must_use]
pub fn mode(server: SocketAddr, limit: Duration) -> Option<String> {
    let response = four_letter_word(server, "srvr", limit)?;
    let mode = response.lines().find_map(|line| line.strip_prefix("Mode: "))?;
    Some(mode.to_owned())
}
