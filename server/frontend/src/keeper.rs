//! Whether this member announces the writes among [Keeper's extensions](zk_protocol::client::keeper).

use crate::connection::CloseReason;
use crate::frontend::Frontend;
use std::sync::atomic::Ordering::SeqCst;
use tracing::{info, warn};

impl Frontend {
    /// Whether Keeper's writes are announced and accepted. At first they are not.
    pub fn announces_keeper_writes(&self) -> bool {
        self.keeper_writes.load(SeqCst)
    }

    /// Sets whether Keeper's writes are announced and accepted. Clients read the flags once for
    /// each connection. So a withdrawal closes the connections to which the writes were announced.
    /// An announcement closes none, because ClickHouse would give up its session.
    pub fn announce_keeper_writes(&self, are_announced: bool) {
        if self.keeper_writes.swap(are_announced, SeqCst) == are_announced {
            return;
        }
        // A read holds its connection's lock. So it gets the new flags, or this finds its mark.
        let mut outdated = self.connections.all();
        outdated.retain(|connection| {
            let client = &connection.lock().keeper;
            client.has_read_flags && client.knows_writes != are_announced
        });
        let connections = outdated.len();
        if connections == 0 {
            let action = if are_announced { "announcing" } else { "withdrawing" };
            info!("{action} the writing flags for ClickHouse's clients");
        } else if are_announced {
            warn!(
                connections,
                "announcing ClickHouse Keeper's writing flags: connected clients get them only after a reconnect"
            );
        } else {
            warn!(
                connections,
                "closing the connections that have read ClickHouse Keeper's writing flags: a voter runs Apache's server, or is down and may run it"
            );
            outdated.iter().for_each(|connection| connection.close(CloseReason::NotServing));
        }
    }
}
