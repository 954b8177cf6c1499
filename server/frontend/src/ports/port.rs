//! The client port, which a reconfiguration can move.
//! Source: `QuorumPeer.java` processReconfig, `NIOServerCnxnFactory.java` reconfigure.

use super::{ConnectionTasks, Listener, Security, WordHandler};
use crate::frontend::Frontend;
use crate::listen::resolve;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::sleep;
use tracing::{info, warn};
use zk_protocol::server_list::HostPort;

/// Delay between attempts to listen on a new address, doubling. Java tries once, and accepts no new
/// client if that fails.
const RETRY_MIN: Duration = Duration::from_millis(20);
const RETRY_MAX: Duration = Duration::from_secs(2);

/// Accepts clients on `first`, and whenever `configured` changes, on the new address. Established
/// connections stay open. Dropping this future closes them all.
pub async fn accept_clients(
    first: Option<Listener>,
    frontend: Arc<Frontend>,
    words: WordHandler,
    security: Security,
    mut configured: watch::Receiver<Option<HostPort>>,
) {
    let backlog = frontend.config.client.listen_backlog;
    let mut connections = ConnectionTasks::new(frontend, words, security);
    let mut listener = first;
    loop {
        let moved = tokio::select! {
            moved = configured.changed() => moved,
            () = connections.accept_from(listener.as_ref()) => return,
        };
        if moved.is_err() {
            // The sender is gone, so the address can't change any more.
            connections.accept_from(listener.as_ref()).await;
            return;
        }
        // Both addresses may use the same port, so the old socket is closed first.
        drop(listener.take());
        listener = listen(&mut configured, backlog).await;
    }
}

/// Listens on the address in `configured`, retrying until that succeeds; `None` if there is no address.
async fn listen(
    configured: &mut watch::Receiver<Option<HostPort>>,
    backlog: i32,
) -> Option<Listener> {
    let mut pause = RETRY_MIN;
    loop {
        let address = configured.borrow_and_update().clone()?;
        // Listening on all addresses instead could open the port to networks that the name excludes.
        let listener = resolve(&address).await;
        match listener.and_then(|address| Listener::bind(address, backlog)) {
            Ok(listener) => {
                info!(%address, "listening for clients");
                return Some(listener);
            }
            Err(error) => {
                warn!(%address, %error, "can't listen for clients on the new address; retrying");
            }
        }
        sleep(pause).await;
        pause = (pause * 2).min(RETRY_MAX);
    }
}
