//! An image registry without images, on every node. It answers at once that an image does not exist.

use crate::environment::{Environment, NODES};
use crate::network::in_node_network;
use harness::Outcome;
use std::io::{ErrorKind, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

/// A container runtime uses plain HTTP only for registries on the node's loopback address.
const ADDRESS: &str = "127.0.0.1:5000";
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Source: the error codes of the OCI distribution specification.
const RESPONSE: &str = "HTTP/1.1 404 Not Found\r\nContent-Type: application/json\r\nContent-Length: 69\r\n\
    Connection: close\r\n\r\n{\"errors\":[{\"code\":\"MANIFEST_UNKNOWN\",\"message\":\"manifest unknown\"}]}";

/// Serves until it is dropped.
#[derive(Debug)]
pub(crate) struct EmptyRegistry {
    stop: Arc<AtomicBool>,
    threads: Vec<JoinHandle<()>>,
}

impl EmptyRegistry {
    pub(crate) fn start(environment: &Environment) -> Outcome<Self> {
        let stop = Arc::new(AtomicBool::new(false));
        let mut threads = Vec::new();
        for node in 1..=NODES {
            // A socket stays in the network in which it was created.
            let listener = in_node_network(environment, node, || {
                TcpListener::bind(ADDRESS)
                    .and_then(|listener| listener.set_nonblocking(true).map(|()| listener))
                    .map_err(|error| format!("listen on {ADDRESS}: {error}"))
            })?;
            let stop = Arc::clone(&stop);
            threads.push(thread::spawn(move || serve(&listener, &stop)));
        }
        Ok(Self { stop, threads })
    }

    /// The name of an image that the registry does not have.
    pub(crate) fn missing_image() -> String {
        format!("{ADDRESS}/zabra:does-not-exist")
    }
}

impl Drop for EmptyRegistry {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        for thread in self.threads.drain(..) {
            // A panic of the thread no longer matters.
            let _ = thread.join();
        }
    }
}

fn serve(listener: &TcpListener, stop: &AtomicBool) {
    while !stop.load(Ordering::Relaxed) {
        match listener.accept() {
            // A failed connection does not affect the next one.
            Ok((stream, _)) => drop(respond(stream)),
            Err(error) if error.kind() == ErrorKind::WouldBlock => {
                thread::sleep(Duration::from_millis(20));
            }
            Err(_) => return,
        }
    }
}

fn respond(mut stream: TcpStream) -> std::io::Result<()> {
    stream.set_nonblocking(false)?;
    stream.set_read_timeout(Some(REQUEST_TIMEOUT))?;
    let mut request = [0_u8; 4096];
    let _ = stream.read(&mut request)?;
    stream.write_all(RESPONSE.as_bytes())
}
