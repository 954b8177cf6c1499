//! Connections to clients and to other members.

mod bounded_tasks;
pub mod client;
mod listen;
pub mod peer;
mod refusals;
pub mod tls;

pub(crate) use bounded_tasks::BoundedTasks;
pub(crate) use listen::{BACKLOG, listen_on};
pub(crate) use refusals::Refusals;

use tokio::net::TcpStream;

/// Whether a connection was made over the loopback interface. Both ends count: a service mesh's proxy
/// passes on others' connections from a loopback address, but to the pod's own address.
pub(crate) fn is_over_loopback(stream: &TcpStream) -> bool {
    [stream.peer_addr(), stream.local_addr()]
        .into_iter()
        .all(|end| end.is_ok_and(|end| end.ip().to_canonical().is_loopback()))
}
