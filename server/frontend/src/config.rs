//! Options and limits for clients.

use std::time::Duration;
use zk_config::{AuthConfig, ClientConfig};
use zk_protocol::ids::ServerId;

/// The sections of zoo.cfg that concern clients, and the limits that have no key.
#[derive(Clone, Debug)]
pub struct FrontendConfig {
    /// This member's id, the top byte of the session ids that it creates.
    pub server_id: ServerId,
    /// Connections, sessions and requests.
    pub client: ClientConfig,
    /// Authentication and authorisation.
    pub auth: AuthConfig,
    /// A connection with this many outstanding requests is not read from. Java has no such limit;
    /// its clients stay far below this one.
    pub connection_outstanding_limit: usize,
    /// The same in bytes; one request is always allowed. Java has no such limit.
    pub connection_outstanding_bytes: usize,
    /// How long a client may take to open its session.
    pub handshake_timeout: Duration,
}

impl FrontendConfig {
    /// Derives the limits that have no key.
    #[must_use]
    pub fn new(server_id: ServerId, client: ClientConfig, auth: AuthConfig) -> Self {
        FrontendConfig {
            server_id,
            connection_outstanding_limit: 4096,
            // This many bytes of small operations keep the leader's engine busy for 25 ms.
            connection_outstanding_bytes: (client.connection_bytes_max / 4).min(512 << 10),
            handshake_timeout: Duration::from_secs(10),
            client,
            auth,
        }
    }
}

impl Default for FrontendConfig {
    fn default() -> Self {
        const TICK_TIME_MS: i32 = 3000;
        let client = ClientConfig::default().with_tick(TICK_TIME_MS);
        Self::new(ServerId(0), client, AuthConfig::default())
    }
}
