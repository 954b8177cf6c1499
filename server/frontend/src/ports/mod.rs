//! Client connections. Source: `NIOServerCnxnFactory.java`, `NIOServerCnxn.java`.

mod guard;
mod port;
mod read_ahead;
mod secure;
mod task;
#[cfg(test)]
mod timeout_tests;
mod turns;
mod words;
mod writer;

pub use port::accept_clients;
pub use secure::Security;
pub use words::{WordAnswer, WordHandler};

use crate::connection::ClientPort;
use crate::frontend::Frontend;
use crate::listen::{BACKLOG, listen_on};
use guard::ConnectionGuard;
use socket2::SockRef;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

/// Delay after a failed accept: file descriptors or memory may be exhausted.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(10);

/// A port that clients connect to.
#[derive(Debug)]
pub struct Listener {
    socket: TcpListener,
    security: Security,
}

impl Listener {
    /// Listens on `address`. `backlog` is clientPortListenBacklog, -1 for the default. Must be
    /// called on a Tokio runtime.
    ///
    /// # Errors
    /// The system's error, for example if the port is in use.
    pub fn bind(address: SocketAddr, backlog: i32) -> io::Result<Self> {
        let backlog = if backlog > 0 { backlog } else { BACKLOG };
        Ok(Listener { socket: listen_on(address, backlog)?, security: Security::Plain })
    }

    /// Sets whether connections use TLS.
    #[must_use]
    pub fn with_security(mut self, security: Security) -> Self {
        self.security = security;
        self
    }

    /// The address that it listens on.
    ///
    /// # Errors
    /// The system's error.
    pub fn local_address(&self) -> io::Result<SocketAddr> {
        self.socket.local_addr()
    }

    /// Accepts connections, each served by its own task. Dropping this future closes them all.
    pub async fn run(self, frontend: Arc<Frontend>, words: WordHandler) {
        let mut connections = ConnectionTasks::new(frontend, words, self.security.clone());
        connections.accept_from(Some(&self)).await;
    }
}

/// The connections of a port, each served by its own task. Dropping this closes them all.
struct ConnectionTasks {
    frontend: Arc<Frontend>,
    words: WordHandler,
    security: Security,
    tasks: JoinSet<()>,
}

impl ConnectionTasks {
    fn new(frontend: Arc<Frontend>, words: WordHandler, security: Security) -> Self {
        ConnectionTasks { frontend, words, security, tasks: JoinSet::new() }
    }

    /// Accepts connections forever. Without a listener, only waits forever. Cancel safe: accepted
    /// connections are kept.
    async fn accept_from(&mut self, listener: Option<&Listener>) {
        let Some(listener) = listener else {
            return std::future::pending().await;
        };
        let port = match self.security {
            Security::Plain | Security::Either(_) => ClientPort::Plain,
            Security::Tls(_) => ClientPort::Secure,
        };
        loop {
            tokio::select! {
                accepted = listener.socket.accept() => match accepted {
                    Ok((stream, peer)) => {
                        // On an IPv6 socket, IPv4 clients have IPv4-mapped addresses.
                        let peer = SocketAddr::new(peer.ip().to_canonical(), peer.port());
                        let Ok(connection) = self.frontend.accept(peer, port) else {
                            continue;
                        };
                        set_options(&stream, peer, &self.frontend);
                        let (frontend, words) = (Arc::clone(&self.frontend), Arc::clone(&self.words));
                        let guard = ConnectionGuard::new(frontend, words, Arc::clone(&connection));
                        let task = self.tasks.spawn(secure::serve(stream, self.security.clone(), guard));
                        connection.limits.task.get_or_init(|| task);
                    }
                    Err(error) => {
                        tracing::warn!(%error, "can't accept a client's connection; retrying");
                        tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
                    }
                },
                // Frees ended tasks even while no connection arrives.
                Some(_) = self.tasks.join_next() => {}
            }
        }
    }
}

/// Sets `TCP_NODELAY`, and `SO_KEEPALIVE` if it is configured. A failure is only logged.
fn set_options(stream: &TcpStream, peer: SocketAddr, frontend: &Frontend) {
    if let Err(error) = stream.set_nodelay(true) {
        tracing::debug!(%peer, %error, "can't set TCP_NODELAY");
    }
    if frontend.config.client.tcp_keep_alive
        && let Err(error) = SockRef::from(stream).set_keepalive(true)
    {
        tracing::debug!(%peer, %error, "can't set SO_KEEPALIVE");
    }
}
