//! Options and limits for clients, from zoo.cfg.

use zk_config::{AuthConfig, ClientConfig};
use zk_protocol::ids::ServerId;
use zk_tree::Watches;

/// The sections of zoo.cfg that concern clients, and limits that have no key.
#[derive(Clone, Debug)]
pub struct Settings {
    /// This member's id, the top byte of the session ids that it creates.
    pub server_id: ServerId,
    /// tickTime, in milliseconds.
    pub tick_time_ms: i32,
    /// Connections, sessions and requests.
    pub client: ClientConfig,
    /// Authentication and authorisation.
    pub auth: AuthConfig,
    /// A connection with this many outstanding requests is not read from. Java has no such limit;
    /// its clients stay far below this one.
    pub connection_outstanding_limit: usize,
    /// The same in bytes; one request is always allowed. Java has no such limit.
    pub connection_outstanding_bytes: usize,
    /// A client is disconnected if more bytes of replies and events wait for it.
    pub output_bytes_max: usize,
    /// How long a client may take to open its session, in milliseconds.
    pub handshake_timeout_ms: u64,
    /// What `conf` prints, line by line: Java's key and the value.
    pub configuration: Vec<(String, String)>,
    /// zoo.cfg as it was at the start, without secrets.
    pub initial_configuration: String,
    /// The keys of zoo.cfg and of the command line with their values, without secrets.
    pub properties: Vec<(String, String)>,
    /// `metricsProvider.showNamespaces`.
    pub show_namespaces: Option<bool>,
}

impl Settings {
    /// The settings of a member. `conf` and the initial configuration are empty.
    #[must_use]
    pub fn new(
        server_id: ServerId,
        tick_time_ms: i32,
        client: ClientConfig,
        auth: AuthConfig,
    ) -> Self {
        Settings {
            server_id,
            tick_time_ms,
            connection_outstanding_limit: 4096,
            // This many bytes of small operations keep the leader's engine busy for 25 ms.
            connection_outstanding_bytes: (client.connection_bytes_max / 4).min(512 << 10),
            output_bytes_max: client.connection_bytes_max / 4,
            handshake_timeout_ms: 10_000,
            configuration: Vec::new(),
            initial_configuration: String::new(),
            properties: Vec::new(),
            show_namespaces: None,
            client,
            auth,
        }
    }

    pub(super) fn empty_watches(&self) -> Watches {
        let mut watches = Watches::with_limits(self.client.watches());
        let limits = self.client.limits.iter();
        for limit in limits.filter(|limit| limit.watches_per_session.is_some()) {
            watches.count_subtree(&limit.path);
        }
        watches
    }
}

impl Default for Settings {
    fn default() -> Self {
        const TICK_TIME_MS: i32 = 3000;
        let client = ClientConfig::default().with_tick(TICK_TIME_MS);
        Self::new(ServerId(0), TICK_TIME_MS, client, AuthConfig::default())
    }
}
