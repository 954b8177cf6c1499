//! Four-letter words arrive on the client ports, but the server's administration answers them.

use futures::future::BoxFuture;
use std::sync::Arc;
use tokio::sync::OwnedSemaphorePermit;

/// Gets the first input of a connection. Returns `None` unless that begins with a four-letter word.
pub type WordHandler = Arc<dyn Fn(&[u8]) -> Option<WordAnswer> + Send + Sync>;

/// An answer, and a permit that the connection holds until the answer is sent.
pub(super) type SlowAnswer = BoxFuture<'static, (String, Option<OwnedSemaphorePermit>)>;

/// The answer to a four-letter word.
pub enum WordAnswer {
    /// Its text.
    Ready(String),
    /// It may wait for the disk or the engine, or is long.
    Slow(SlowAnswer),
}

#[cfg(test)]
pub(super) fn no_words() -> WordHandler {
    Arc::new(|_| None)
}
