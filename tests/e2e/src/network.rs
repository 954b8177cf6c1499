//! Connections from within the networks of the cluster.

use crate::environment::Environment;
use crate::processes::server_pid;
use harness::Outcome;
use harness::http::Request;
use serde_json::Value;
use std::fs::File;
use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::path::PathBuf;
use std::thread;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(10);
const RESPONSE_BYTES_MAX: u64 = 4 << 20;

/// Runs `work` on a thread in the cluster's network namespace.
pub(crate) fn in_cluster_network<T: Send + 'static>(
    environment: &Environment,
    work: impl FnOnce() -> Outcome<T> + Send + 'static,
) -> Outcome<T> {
    in_network(environment.netns.clone(), work)
}

/// Runs `work` on a thread in a node's network namespace.
pub(crate) fn in_node_network<T: Send + 'static>(
    environment: &Environment,
    node: u8,
    work: impl FnOnce() -> Outcome<T> + Send + 'static,
) -> Outcome<T> {
    let process = environment.node_process_id(node)?;
    in_network(format!("/proc/{process}/ns/net").into(), work)
}

/// Runs `work` on a thread in the network namespace of a member's pod.
pub(crate) fn in_pod_network<T: Send + 'static>(
    pod_uid: &str,
    work: impl FnOnce() -> Outcome<T> + Send + 'static,
) -> Outcome<T> {
    let process = server_pid(pod_uid)?;
    in_network(format!("/proc/{process}/ns/net").into(), work)
}

fn in_network<T: Send + 'static>(
    path: PathBuf,
    work: impl FnOnce() -> Outcome<T> + Send + 'static,
) -> Outcome<T> {
    let thread = thread::spawn(move || {
        let namespace =
            File::open(&path).map_err(|error| format!("open {}: {error}", path.display()))?;
        enter_network(&namespace).map_err(|error| format!("enter {}: {error}", path.display()))?;
        work()
    });
    thread.join().unwrap_or_else(|_| Err("the thread in another network panicked".to_owned()))
}

#[cfg(target_os = "linux")]
fn enter_network(namespace: &File) -> std::io::Result<()> {
    use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
    use std::os::fd::AsFd;
    let kind = Some(LinkNameSpaceType::Network);
    Ok(move_into_link_name_space(namespace.as_fd(), kind)?)
}

#[cfg(not(target_os = "linux"))]
fn enter_network(_: &File) -> std::io::Result<()> {
    Err(std::io::ErrorKind::Unsupported.into())
}

fn parse_address(address: &str) -> Outcome<SocketAddr> {
    address.parse().map_err(|error| format!("{address} is not an address: {error}"))
}

/// Connects from the network of the current thread.
pub(crate) fn connect(address: &str) -> Outcome<TcpStream> {
    let address = parse_address(address)?;
    let stream = TcpStream::connect_timeout(&address, TIMEOUT)
        .map_err(|error| format!("connect to {address}: {error}"))?;
    stream
        .set_read_timeout(Some(TIMEOUT))
        .and(stream.set_write_timeout(Some(TIMEOUT)))
        .map_err(|error| format!("set the timeouts for {address}: {error}"))?;
    Ok(stream)
}

/// Sends `request` and reads the response until the server closes the connection.
pub(crate) fn exchange(
    environment: &Environment,
    address: &str,
    request: &[u8],
) -> Outcome<String> {
    let (address, request) = (address.to_owned(), request.to_vec());
    in_cluster_network(environment, move || exchange_from_here(&address, &request))
}

/// The same from within a member's pod.
pub(crate) fn exchange_in_pod(pod_uid: &str, address: &str, request: &[u8]) -> Outcome<String> {
    let (address, request) = (address.to_owned(), request.to_vec());
    in_pod_network(pod_uid, move || exchange_from_here(&address, &request))
}

fn exchange_from_here(address: &str, request: &[u8]) -> Outcome<String> {
    let mut stream = connect(address)?;
    let mut response = Vec::new();
    stream
        .write_all(request)
        .and_then(|()| (&stream).take(RESPONSE_BYTES_MAX).read_to_end(&mut response))
        .map_err(|error| format!("send a request to {address}: {error}"))?;
    // The server may have closed the connection already.
    let _ = stream.shutdown(Shutdown::Both);
    Ok(String::from_utf8_lossy(&response).into_owned())
}

/// The body of `GET path`. Any status but 200 is an error.
pub(crate) fn get(environment: &Environment, address: &str, path: &str) -> Outcome<String> {
    let (address, path) = (address.to_owned(), path.to_owned());
    in_cluster_network(environment, move || get_from_here(&address, &path))
}

fn get_from_here(address: &str, path: &str) -> Outcome<String> {
    Request::new(parse_address(address)?, "GET", path).timeout(TIMEOUT).fetch()
}

/// A page of the AdminServer of the member in a pod. Only the pod itself gets it without a
/// certificate.
pub(crate) fn get_admin_page(pod_uid: &str, path: &str) -> Outcome<Value> {
    let request = path.to_owned();
    let body = in_pod_network(pod_uid, move || get_from_here("127.0.0.1:8080", &request))?;
    serde_json::from_str(&body)
        .map_err(|error| format!("{path} of the pod {pod_uid} is not JSON: {error}: {body}"))
}
