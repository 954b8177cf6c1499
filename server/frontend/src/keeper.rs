//! Which of [Keeper's extensions](zk_protocol::client::keeper) this member announces.

use crate::connection::CloseReason;
use crate::connections::Connections;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use tracing::{info, warn};

/// Whether Keeper's writes are announced and accepted. At first they are not.
#[derive(Debug, Default)]
pub struct KeeperWrites(AtomicBool);

impl KeeperWrites {
    /// The current state.
    pub fn are_announced(&self) -> bool {
        self.0.load(SeqCst)
    }

    /// Clients read the flags once for each connection. So a withdrawal closes the connections that
    /// have read them.
    pub fn set_announced(&self, are_announced: bool, connections: &Connections) {
        match (self.0.swap(are_announced, SeqCst), are_announced) {
            (false, true) => info!("announcing ClickHouse Keeper's writing flags"),
            (true, false) => {
                // A read holds its connection's lock. So it gets the new flags, or this finds its mark.
                let mut readers = connections.all();
                readers.retain(|connection| connection.lock().keeper.knows_writes);
                readers.iter().for_each(|connection| connection.close(CloseReason::NotServing));
                warn!(
                    closed_connections = readers.len(),
                    "withdrawing ClickHouse Keeper's writing flags: a voter runs Apache's server, or is down and may run it"
                );
            }
            _ => {}
        }
    }
}
