//! The client protocol: the records of `zookeeper.jute` (modules `data` and `proto`) that clients
//! send or receive.

mod acl_bytes;
pub mod auth;
pub mod borrowed;
pub mod change;
pub mod connect;
pub mod create;
pub mod data;
pub mod describe;
mod error_code;
pub mod keeper;
pub mod multi;
mod op_code;
pub mod read;
pub mod record;
pub mod reply;
pub mod restore;
pub mod watches;

pub use acl_bytes::AclBytes;
pub use acl_bytes::OPEN as OPEN_ACL;
pub use data::{Acl, Id, Perms, Stat};
pub use error_code::ErrorCode;
pub use op_code::OpCode;
