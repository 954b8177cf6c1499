//! Four-letter words, such as `srvr`.

use std::io;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

/// `mntr` has several lines for each top-level node.
const ANSWER_BYTES_MAX: u64 = 4 << 20;

/// Sends a word on a new connection to a client port, and returns the first 4 MiB of the answer.
///
/// # Errors
/// Those of the stream. A word that the server does not allow is answered with a sentence, which is no error.
pub async fn four_letter_word(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    word: &str,
) -> io::Result<String> {
    stream.write_all(word.as_bytes()).await?;
    stream.flush().await?;

    let mut answer = Vec::new();
    match stream.take(ANSWER_BYTES_MAX).read_to_end(&mut answer).await {
        // With TLS, a server may close the connection without announcing it.
        Err(error) if error.kind() != io::ErrorKind::UnexpectedEof => Err(error),
        _ => Ok(String::from_utf8_lossy(&answer).into_owned()),
    }
}
