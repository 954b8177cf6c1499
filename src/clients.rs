//! The clients of the API server.

use kube::{Client, Config};
use std::time::Duration;

/// Two clients of one API server.
#[derive(Clone)]
pub struct Clients {
    /// It repeats a request for minutes while the API server is overloaded.
    pub patient: Client,
    /// It sends each request once. An action that is repeated needs a new decision.
    pub once: Client,
}

impl Clients {
    /// Clients with a read timeout. Without one, a request would wait forever for an API server that has
    /// lost power.
    pub fn new(config: &Config, read_timeout: Duration) -> Result<Self, kube::Error> {
        let client = |retries| {
            let mut config = config.clone();
            (config.read_timeout, config.reset_reader_on_write) = (Some(read_timeout), true);
            config.default_retry = retries;
            Client::try_from(config)
        };
        Ok(Self { patient: client(true)?, once: client(false)? })
    }
}
