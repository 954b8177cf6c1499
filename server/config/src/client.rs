//! Clients: ports, connections, sessions, requests and the memory that they may take.

use crate::error::ConfigError;
use crate::key::{
    COUNT_MAX, Key, computed, eighth_of_memory, flag, number, protection, section, text, words,
};
use crate::settings::RawSettings;
use zk_admin_api::memory::{CONNECTION_BYTES_MIN, WATCH_BYTES_MIN};
use zk_protocol::server_list::HostPort;
use zk_tree::Limit;
use zk_tree::WatchLimits;

section! {
    /// Ports for clients.
    pub(crate) struct ClientPorts {
        /// TCP port for clients without TLS. It can also stand in this server's `server.N`.
        port: Option<u16> = number("clientPort", 0, u16::MAX, 0).optional();
        /// Address on which `clientPort` listens.
        address: Option<String> = listen_address("clientPortAddress");
        /// TCP port for clients with TLS.
        secure_port: Option<u16> = number("secureClientPort", 0, u16::MAX, 0).optional();
        /// Address on which `secureClientPort` listens.
        secure_address: Option<String> = listen_address("secureClientPortAddress");
    }
}

/// An empty address is the loopback address. Source: `InetAddress.getByName`.
fn listen_address(name: &'static str) -> Key<Option<String>> {
    text(name, "").with_synonyms(&[""], "127.0.0.1").optional().default_text("all")
}

section! {
    /// Client connections, sessions and requests.
    pub struct ClientConfig {
        /// Where clients connect without TLS. The host `0.0.0.0` means all addresses.
        address: Option<HostPort> = computed(None);
        /// Where clients connect with TLS.
        secure_address: Option<HostPort> = computed(None);
        /// Connections that the kernel queues until the server accepts them. -1 means 1024.
        listen_backlog: i32 = number("clientPortListenBacklog", -1, 65_535, -1);
        /// Connections from one address to each client port. 0 sets no limit.
        max_client_cnxns: u32 = number("maxClientCnxns", 0, COUNT_MAX, 60);
        /// Connections to each client port. 0: as many as the limit of open files allows.
        max_cnxns: u32 = number("maxCnxns", 0, COUNT_MAX, 0);
        /// The connections that the limit of open files allows, if it is known.
        cnxns_ceiling: Option<u32> = computed(None);
        /// Shortest session timeout in milliseconds that a client can get.
        min_session_timeout_ms: i32 =
            number("minSessionTimeout", -1, i32::MAX, -1).default_text("2 ticks");
        /// Longest session timeout in milliseconds that a client can get.
        max_session_timeout_ms: i32 =
            number("maxSessionTimeout", -1, i32::MAX, -1).default_text("20 ticks");
        /// Creates sessions that only their own server knows. They cannot own ephemeral nodes.
        local_sessions_enabled: bool = flag("localSessionsEnabled", false);
        /// Turns a local session into a global one when its client creates an ephemeral node.
        local_sessions_upgrading_enabled: bool = flag("localSessionsUpgradingEnabled", false);
        /// Milliseconds from the end of an upgrade until new sessions get passwords that only Zabra
        /// can check. -1: never, so that all members can be replaced by Apache's servers.
        keyed_passwords_delay_ms: i64 =
            number("keyedPasswordsDelayMs", -1, i64::MAX, 86_400_000).only_here();
        /// Serves reads without a quorum to clients that ask for it.
        read_only_mode: bool = flag("readonlymode.enabled", false);
        /// Writes in progress on all connections. Above it, the server reads no further request
        /// from a connection that has one in progress.
        global_outstanding_limit: u32 = number("globalOutstandingLimit", 1, COUNT_MAX, 1000);
        /// Longest request in bytes.
        jute_buffer_bytes_max: usize = number("jute.maxbuffer", 1024, 1 << 30, 0xf_ffff);
        /// Four-letter words that the server answers. `*` allows all; `srvr` is always allowed.
        four_letter_words: Vec<String> = words("4lw.commands.whitelist", &["srvr"]);
        /// Bytes of unanswered requests and unread replies of all connections. Above it, the server
        /// closes the connections that hold most.
        connection_bytes_max: usize =
            number("connectionMemoryMaxBytes", 1 << 20, usize::MAX, eighth_of_memory(CONNECTION_BYTES_MIN))
                .default_text("an eighth of the memory").only_here();
        /// Bytes of all watches. A member takes twice as many for the clients of a failed member.
        watch_bytes_max: usize =
            number("watchMaxBytes", 1 << 10, usize::MAX, eighth_of_memory(WATCH_BYTES_MIN))
                .default_text("an eighth of the memory").only_here();
        /// Bytes of the watches of one session.
        session_watch_bytes_max: Option<usize> =
            number("sessionWatchMaxBytes", 1 << 10, usize::MAX, 0).optional()
                .default_text("a quarter of `watchMaxBytes`").only_here();
        /// Limits for users and subtrees.
        limits: Vec<Limit> = computed(Vec::new());
        /// Refuses writes above a quota, instead of logging a warning.
        enforce_quota: bool = protection("enforceQuota", false);
        /// Refuses clients without TLS, unless they connect over the loopback interface, as
        /// `kubectl port-forward` does.
        require_tls: bool = flag("client.requireTls", false).only_here();
        /// Lets the kernel detect clients whose machine is gone.
        tcp_keep_alive: bool = flag("clientTcpKeepAlive", false);
    }
}

type Result<T> = std::result::Result<T, ConfigError>;

/// Reads the client sections. Session timeouts depend on the length of a tick.
pub(crate) fn read(settings: &mut RawSettings, tick_time_ms: i32) -> Result<ClientConfig> {
    let ports = ClientPorts::read(settings)?;
    let mut client = ClientConfig::read(settings)?.with_tick(tick_time_ms);
    if client.min_session_timeout_ms > client.max_session_timeout_ms {
        return Err(settings.wrong(
            "minSessionTimeout",
            format!(
                "{} ms must not be more than maxSessionTimeout, {} ms",
                client.min_session_timeout_ms, client.max_session_timeout_ms
            ),
        ));
    }
    client.limits = crate::limits::read(settings)?;
    for (port, port_key, address, address_key) in [
        (ports.port, "clientPort", &ports.address, "clientPortAddress"),
        (ports.secure_port, "secureClientPort", &ports.secure_address, "secureClientPortAddress"),
    ] {
        if port.is_none() && address.is_some() {
            return Err(settings.wrong(address_key, format!("is set but {port_key} is not")));
        }
    }
    let listen = |port: Option<u16>, address: Option<String>| {
        let address = address.unwrap_or_else(|| "0.0.0.0".to_owned());
        let host = address.trim_start_matches('[').trim_end_matches(']');
        port.map(|port| HostPort::new(host, port))
    };
    client.address = listen(ports.port, ports.address);
    client.secure_address = listen(ports.secure_port, ports.secure_address);
    Ok(client)
}

/// Documents the keys of clients and sessions.
pub(crate) fn keys() -> Vec<crate::KeyInfo> {
    [ClientPorts::keys(), ClientConfig::keys()].concat()
}

impl ClientConfig {
    /// Sets the session timeouts that the configuration does not set: to 2 and 20 ticks.
    #[must_use]
    pub fn with_tick(mut self, tick_time_ms: i32) -> Self {
        for (timeout_ms, ticks) in
            [(&mut self.min_session_timeout_ms, 2), (&mut self.max_session_timeout_ms, 20)]
        {
            if *timeout_ms == -1 {
                *timeout_ms = tick_time_ms * ticks;
            }
        }
        self
    }

    /// `maxCnxns`, lowered to what the limit of open files allows. 0 sets no limit.
    #[must_use]
    pub fn connections_max(&self) -> u32 {
        let configured = Some(self.max_cnxns).filter(|max| *max > 0);
        configured.into_iter().chain(self.cnxns_ceiling).min().unwrap_or(0)
    }

    /// The limits on watches.
    #[must_use]
    pub fn watches(&self) -> WatchLimits {
        let bytes_max = self.watch_bytes_max;
        WatchLimits {
            bytes_max,
            session_bytes_max: self.session_watch_bytes_max.unwrap_or(bytes_max / 4),
        }
    }

    /// Whether the server answers a four-letter word. It always answers `srvr`, on which scripts
    /// and clients depend. Source: `FourLetterCommands.java` isEnabled.
    #[must_use]
    pub fn allows_word(&self, word: &str) -> bool {
        let mut allowed = self.four_letter_words.iter();
        // Java's read-only clients look for a writable server with it.
        let is_implied = word == "srvr" || (word == "isro" && self.read_only_mode);
        is_implied || allowed.any(|allowed| allowed == "*" || allowed == word)
    }
}
