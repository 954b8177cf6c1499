//! The state that members replicate, and the rules for changing it. This crate does no I/O and reads
//! no clock: the time is an argument, and snapshots go through the caller's reader or writer.
//!
//! A write takes two steps. The leader *prepares* the request: it makes all checks and decisions, and
//! the result is a transaction. Once that is committed, every member *applies* it, which never fails.
//!
//! | module | content |
//! | --- | --- |
//! | `database` | [`Database`]: nodes, access lists, quotas, [`Limit`]s, [`Tenants`], [`Watches`] and snapshots. Begin with `read` and `apply` |
//! | [`prepare`] | turns requests into transactions |
//! | [`sessions`] | the ids, passwords and timeouts of sessions |
//! | [`sparse_tables`] | shrinks hash tables that are mostly empty |
//!
//! ```
//! use zk_protocol::client::{OpCode, change::SetDataRequest};
//! use zk_protocol::ids::{SessionId, WallMs, Zxid};
//! use zk_protocol::jute::Record;
//! use zk_protocol::txn::{Request, SessionCheck};
//! use zk_tree::prepare::{PrepareSettings, Preparer};
//! use zk_tree::{Database, Watches};
//!
//! let set = SetDataRequest { path: "/".into(), data: Some("hello".into()), version: 0 };
//! let request = Request::internal(SessionId(1), OpCode::SET_DATA, set.to_vec().into());
//!
//! let mut database = Database::new();
//! let mut preparer = Preparer::new(PrepareSettings::default());
//! let first = preparer.prepare(&database, &request, SessionCheck::Ok, Zxid(1), WallMs(0));
//! // The version 0 is stale now, although the first transaction is not applied yet.
//! let second = preparer.prepare(&database, &request, SessionCheck::Ok, Zxid(2), WallMs(0));
//! assert_eq!(second.header.op, OpCode::ERROR);
//!
//! database.apply(&first, &mut Vec::new(), &mut Watches::default());
//! assert_eq!(database.tree.get("/").and_then(|node| node.data()), Some(&b"hello"[..]));
//! ```

// No I/O, clock or randomness: see `clippy.toml`.
#![warn(clippy::disallowed_methods, clippy::disallowed_types)]

mod database;
pub mod hash;
pub mod prepare;
pub mod sessions;
pub mod sparse_tables;

pub use database::*;
