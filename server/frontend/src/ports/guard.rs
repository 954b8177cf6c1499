//! Owns an accepted connection until its task ends.

use super::words::WordHandler;
use crate::connection::Connection;
use crate::frontend::Frontend;
use futures::FutureExt as _;
use std::sync::Arc;
use tokio::runtime::Handle;

/// Removes the connection from the frontend when its task ends or is dropped.
pub(super) struct ConnectionGuard {
    pub(super) frontend: Arc<Frontend>,
    pub(super) words: WordHandler,
    pub(super) connection: Arc<Connection>,
    is_counted_as_plaintext: bool,
}

impl ConnectionGuard {
    pub(super) fn new(
        frontend: Arc<Frontend>,
        words: WordHandler,
        connection: Arc<Connection>,
    ) -> Self {
        ConnectionGuard { frontend, words, connection, is_counted_as_plaintext: false }
    }

    /// Counts the client as one without TLS until this is dropped.
    pub(super) fn count_as_plaintext(&mut self) {
        self.frontend.stats.add_plaintext_clients(1);
        self.is_counted_as_plaintext = true;
    }

    /// Removes the connection's watches: the first batch at once, any others in a new task.
    fn remove_watches(&self) {
        let (frontend, conn) = (Arc::clone(&self.frontend), self.connection.id);
        let mut removal = Box::pin(async move { frontend.replica.remove_watches(conn).await });
        // Without a runtime, the process is ending.
        if removal.as_mut().now_or_never().is_none()
            && let Ok(runtime) = Handle::try_current()
        {
            runtime.spawn(removal);
        }
    }
}

impl Drop for ConnectionGuard {
    fn drop(&mut self) {
        self.frontend.remove_connection(&self.connection);
        self.remove_watches();
        if self.is_counted_as_plaintext {
            self.frontend.stats.add_plaintext_clients(-1);
        }
    }
}
