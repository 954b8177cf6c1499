//! Sockets that listen for connections.

use socket2::{Domain, Protocol, Socket, Type};
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use tokio::net::{TcpListener, TcpStream};

/// The number of connections that may wait to be accepted, unless the configuration sets one.
pub const BACKLOG: i32 = 1024;

/// Listens on an address. `0.0.0.0` and `::` both mean all addresses of the machine, IPv4 and IPv6,
/// as in Java: a pod may have only an IPv6 address. Must be called on a Tokio runtime.
///
/// # Errors
/// The system's error, for example if the port is in use.
pub fn listen_on(address: SocketAddr, backlog: i32) -> io::Result<TcpListener> {
    if address.ip() == Ipv4Addr::UNSPECIFIED {
        match bind((Ipv6Addr::UNSPECIFIED, address.port()).into(), backlog) {
            Ok(listener) => return Ok(listener),
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => return Err(error),
            // The machine has no IPv6.
            Err(_) => {}
        }
    }
    bind(address, backlog)
}

fn bind(address: SocketAddr, backlog: i32) -> io::Result<TcpListener> {
    let domain = Domain::for_address(address);
    let socket = Socket::new(domain, Type::STREAM, Some(Protocol::TCP))?;
    socket.set_reuse_address(true)?;
    if address.is_ipv6() {
        socket.set_only_v6(false)?;
    }
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    socket.listen(backlog)?;
    TcpListener::from_std(socket.into())
}

/// Whether a connection was made over the loopback interface. Both ends count: a service mesh's proxy
/// passes on others' connections from a loopback address, but to the pod's own address.
pub fn is_over_loopback(stream: &TcpStream) -> bool {
    [stream.peer_addr(), stream.local_addr()]
        .into_iter()
        .all(|end| end.is_ok_and(|end| end.ip().to_canonical().is_loopback()))
}
