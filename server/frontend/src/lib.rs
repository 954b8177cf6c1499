//! Serves a member's clients: their connections and sessions, the limits on them, and the member's
//! copy of the tree. This crate does not talk to other members, and does not write transactions to
//! disk. It passes writes to a [`Consensus`], and applies the transactions that come back.
//!
//! # The path of a request
//!
//! 1. The connection's task reads the socket (`ports/task.rs`), and calls [`Frontend::serve`].
//! 2. `Admission::admit` (`admission/mod.rs`) gives each request a permit, or a reason to [`Wait`].
//! 3. `dispatch` (`serve/mod.rs`) processes a request that has a permit. A `Turn` (`serve/turn.rs`)
//!    is the work on one connection while its lock is held.
//!    - A **read** is answered from the tree (`serve/read.rs`). If a write of its connection is
//!      outstanding, the read joins the connection's queue, and is answered after that write.
//!    - A **write** joins that queue, and goes to [`Consensus::submit`]. Once it is committed, the
//!      engine calls [`Frontend::apply`] or [`Frontend::apply_part`] (`apply`), which changes the
//!      tree and writes the reply.
//! 4. Replies and events are appended to the connection's one buffer (`connection/output.rs`) while
//!    the tree is locked. So no client sees a state before the event that announces it.
//! 5. The task sends that buffer. For a small batch, [`Frontend::apply`] sends it directly if the
//!    connection is otherwise idle and has no TLS.
//!
//! # Modules
//!
//! Each module uses only modules below it.
//!
//! | module | content |
//! | --- | --- |
//! | [`ports`], [`listen`] | sockets, TLS, and the task of each connection |
//! | `invariants` | what must hold for the connections |
//! | `hold` | open connections during an election or a stop |
//! | `handshake`, `apply`, `serve` | what a [`Frontend`] does: opens sessions, applies transactions, serves requests |
//! | `keeper` | whether ClickHouse Keeper's writes are announced |
//! | `lease` | until when each connection may answer its client |
//! | `sasl` | DIGEST-MD5 and Kerberos side by side |
//! | `revocation` | applies changed passwords, and disconnects the clients of the old ones |
//! | `frontend` | [`Frontend`], which holds the parts below and knows whether the member serves |
//! | `admission` | [`Admission`]: **all limits for clients**, with a list and how to add one |
//! | `login`, `journal` | authentication; the record of which client each session is |
//! | `credentials`, `login_limit` | the passwords in effect; the limit on failed logins |
//! | `measurements` | the metrics of requests |
//! | `replica` | [`Replica`]: the tree and the watches |
//! | `connections`, `connection` | [`Connections`], by id and session; one [`Connection`] and its state |
//! | `stats`, [`load`], [`audit`] | what the member reports: counters, the heaviest clients, the audit log |
//! | `config`, `serving`, `request`, `consensus`, `session_ids` | [`FrontendConfig`]; [`Serving`]; the framing of requests; the link to the ensemble; new ids |
//!
//! # Locks
//!
//! Locks are taken in this order: database, watches, registry, connection. Only under the database's
//! read lock may a connection be locked before the watches. No thread locks two connections.
//!
//! # Example
//!
//! A client's session opens once the ensemble has committed it.
//!
//! ```
//! use std::sync::{Arc, mpsc};
//! use zk_frontend::{Activity, Backends, Consensus, Frontend, FrontendConfig, Serving, WriteRequest};
//! use zk_protocol::client::connect::ConnectRequest;
//! use zk_protocol::ids::{ConnId, SessionId, WallMs, Zxid};
//! use zk_protocol::jute::Record;
//! use zk_protocol::txn::SessionCheck;
//! use zk_tree::prepare::{PrepareSettings, Preparer};
//! use zk_tree::{Database, sessions::Password};
//!
//! struct Engine(mpsc::Sender<Vec<WriteRequest>>);
//!
//! impl Consensus for Engine {
//!     fn submit(&self, requests: Vec<WriteRequest>) {
//!         self.0.send(requests).unwrap();
//!     }
//!     fn revalidate(&self, _: ConnId, _: SessionId, _: i32, _: Option<Password>) {}
//!     fn request_lease(&self, _: Activity) {}
//! }
//!
//! let (sender, submitted) = mpsc::channel();
//! let backends = Backends::new(Arc::new(Engine(sender)));
//! let frontend = Frontend::new(FrontendConfig::default(), Database::new(), backends, WallMs(1));
//! frontend.start_serving(Serving::Standalone);
//!
//! let peer = "127.0.0.1:50000".parse().unwrap();
//! let connection = frontend.accept(peer, zk_frontend::ClientPort::Plain).unwrap();
//! let request = ConnectRequest {
//!     protocol_version: 0,
//!     last_zxid_seen: Zxid::ZERO,
//!     timeout_ms: 30_000,
//!     session: SessionId(0),
//!     passwd: Vec::new(),
//!     read_only: None,
//! };
//! frontend.connect(&connection, &request.to_vec());
//! assert!(!connection.summary().is_open);
//!
//! let write = submitted.recv().unwrap().remove(0).request;
//! let mut preparer = Preparer::new(PrepareSettings::default());
//! let txn = preparer.prepare(&frontend.replica.read(), &write, SessionCheck::Ok, Zxid(1), WallMs(1));
//! frontend.apply(&[txn]);
//! assert!(connection.summary().is_open);
//! ```

mod admission;
mod apply;
pub mod audit;
mod config;
mod connection;
mod connections;
mod consensus;
mod credentials;
mod frontend;
mod handshake;
mod hold;
mod invariants;
mod journal;
mod keeper;
mod lease;
pub mod listen;
pub mod load;
mod login;
mod login_limit;
mod measurements;
pub mod ports;
mod replica;
mod request;
mod revocation;
mod sasl;
mod serve;
mod serving;
mod session_ids;
mod stats;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
#[cfg(test)]
mod tests;

pub use admission::{Admission, MemoryLimit, WaitState, WritePool};
pub use apply::OPERATIONS_PER_LOCK;
pub use config::FrontendConfig;
pub use connection::{
    ClientPort, CloseReason, Connection, ConnectionStats, ConnectionSummary, Wait,
};
pub use connections::Connections;
pub use consensus::{Activity, Consensus, WriteRequest};
pub use credentials::Credentials;
pub use frontend::{Backends, Frontend};
pub use hold::Unanswered;
pub use invariants::ExpectedConnections;
pub use journal::{Journal, JournalWriter};
pub use login::{Logins, identities};
pub use login_limit::LoginLimit;
pub use replica::Replica;
pub use revocation::watch_credentials;
pub use serve::Served;
pub use serving::Serving;
pub use session_ids::SessionIds;
pub use stats::{Latency, Stats};
