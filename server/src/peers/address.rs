//! Connecting to members and listening for them. Host names are resolved at every attempt, since in
//! Kubernetes a name's address changes (ZOOKEEPER-2184, 3991, 4728).

use futures::{FutureExt, TryFutureExt};
use std::fmt;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::panic::AssertUnwindSafe;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};
use tracing::debug;
use zk_frontend::listen::{BACKLOG, listen_on, resolve, resolve_all};
use zk_protocol::server_list::{HostPort, HostScope};
use zk_tls::HandshakeError;

/// Timeout for a peer's recent IP address, before its name is resolved.
const RECENT_IP_TIMEOUT: Duration = Duration::from_millis(300);
/// The time between attempts to connect to an address that does not answer. Source: RFC 8305, section 5.
const ATTEMPT_DELAY: Duration = Duration::from_millis(250);

/// How long the steps of an attempt to connect may take.
#[derive(Clone, Copy)]
pub(super) struct DialLimits {
    /// TCP's handshake, which the other kernel answers even if the member is busy.
    pub(super) connect: Duration,
    /// Each of the others: resolving the name, and the handshake of TLS.
    pub(super) other_steps: Duration,
}

/// Whether the other machine or a firewall has answered that there will be no connection.
pub(super) fn is_refusal(error: &HandshakeError) -> bool {
    use io::ErrorKind::{ConnectionRefused, ConnectionReset};
    matches!(error, HandshakeError::Failed(error) if matches!(error.kind(), ConnectionRefused | ConnectionReset))
}

/// Connects to `to`: first at `seen`, the peer's recent IP address, then at those its name resolves
/// to. So a DNS server that is stale or down does not delay the connection.
pub(super) async fn connect(
    to: &HostPort,
    seen: Option<IpAddr>,
    limits: DialLimits,
) -> io::Result<TcpStream> {
    // A configured IP address is never stale, while `seen` may be that of a NAT gateway.
    let is_fixed =
        to.host.parse::<IpAddr>().is_ok() && HostScope::of(&to.host) != HostScope::Wildcard;
    if !is_fixed
        && let Some(address) = seen
        && let Ok(stream) =
            connect_to_any(&[(address, to.port).into()], RECENT_IP_TIMEOUT.min(limits.connect))
                .await
    {
        return Ok(stream);
    }
    connect_to_any(&resolve_within(to, limits.other_steps).await?, limits.connect).await
}

/// The addresses that a name has now.
pub(super) async fn resolve_within(
    name: &HostPort,
    limit: Duration,
) -> io::Result<Vec<SocketAddr>> {
    // Tokio panics if it can't start a thread for the lookup. That must not end the caller's retries.
    let lookup = AssertUnwindSafe(resolve_all(name)).catch_unwind();
    let lookup = lookup.unwrap_or_else(|_| Err(io::Error::other("can't start a thread")));
    within(limit, "resolve the name", lookup).await
}

/// Tries the addresses in order. Each gets a share of `limit`, because a firewall may drop the packets
/// to the first one. The error for an address that does not answer is `HostUnreachable`.
async fn connect_to_any(addresses: &[SocketAddr], limit: Duration) -> io::Result<TcpStream> {
    let mut last = io::Error::new(io::ErrorKind::NotFound, "the host has no address");
    for address in addresses {
        let share = limit / u32::try_from(addresses.len()).unwrap_or(u32::MAX);
        match within(share, "connect", repeat_until_answered(|| TcpStream::connect(address))).await
        {
            Ok(stream) => return reduce_latency(&stream).map(|()| stream),
            Err(error) if error.kind() == io::ErrorKind::TimedOut => {
                last = io::Error::new(io::ErrorKind::HostUnreachable, error);
            }
            Err(error) => last = error,
        }
    }
    Err(last)
}

/// Makes either end of a connection between members send at once, and retransmit without backoff.
pub(super) fn reduce_latency(stream: &TcpStream) -> io::Result<()> {
    // With TCP's usual backoff, a heartbeat that is lost three times would already end a leadership.
    if let Err(error) = zk_os::set_tcp_linear_timeouts(stream) {
        debug!(%error, "can't shorten the retransmissions of a connection between members");
    }
    stream.set_nodelay(true)
}

/// Returns the first result of any attempt.
///
/// TCP repeats a lost SYN only after a second, so two lost packets would make a leader count as unreachable. The
/// first attempt continues beside the later ones, because the round trip may just be long.
async fn repeat_until_answered<F: Future>(attempt: impl Fn() -> F) -> F::Output {
    let later_attempts = async {
        sleep(ATTEMPT_DELAY).await;
        loop {
            if let Ok(result) = timeout(ATTEMPT_DELAY, attempt()).await {
                return result;
            }
        }
    };
    tokio::select! {
        biased;
        result = attempt() => result,
        result = later_attempts => result,
    }
}

/// Runs `work` for at most `limit`. `action` is a verb phrase for the text of the timeout error.
async fn within<T>(
    limit: Duration,
    action: &str,
    work: impl Future<Output = io::Result<T>>,
) -> io::Result<T> {
    timeout(limit, work).await.unwrap_or_else(|_| {
        let problem = format!("can't {action} within {} ms", limit.as_millis());
        Err(io::Error::new(io::ErrorKind::TimedOut, problem))
    })
}

/// An address to listen on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BindAddress {
    /// This port on all addresses of the machine.
    AllAddresses(u16),
    /// The address of this name that Java prefers.
    Named(HostPort),
}

impl fmt::Display for BindAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            BindAddress::AllAddresses(port) => write!(f, "*:{port}"),
            BindAddress::Named(address) => address.fmt(f),
        }
    }
}

/// Opens a listening socket. Listens on all addresses if the name does not resolve yet, like that
/// of a pod that is not ready: peers identify members by id, not by address.
///
/// # Errors
/// If the port is in use or can't be bound.
pub async fn listen(bind: &BindAddress) -> io::Result<TcpListener> {
    let port = match bind {
        BindAddress::AllAddresses(port) => *port,
        BindAddress::Named(name) => match resolve(name).await {
            Ok(address) => return listen_on(address, BACKLOG),
            Err(_) => name.port,
        },
    };
    listen_on((Ipv4Addr::UNSPECIFIED, port).into(), BACKLOG)
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::Instant;

    #[tokio::test(start_paused = true)]
    async fn a_connection_is_made_soon_after_packets_pass_again() {
        let healed_at = Instant::now() + Duration::from_millis(1_100);
        let attempt = || async {
            while Instant::now() < healed_at {
                sleep(Duration::from_secs(1)).await;
            }
        };
        repeat_until_answered(attempt).await;
        assert!(healed_at.elapsed() <= Duration::from_millis(250), "{:?}", healed_at.elapsed());
    }

    #[tokio::test(start_paused = true)]
    async fn a_round_trip_may_take_longer_than_the_time_between_attempts() {
        let connected = repeat_until_answered(|| sleep(ATTEMPT_DELAY * 3));
        assert!(timeout(ATTEMPT_DELAY * 4, connected).await.is_ok());
    }

    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn a_peer_with_a_wildcard_is_dialled_at_its_recent_ip() {
        let listener = listen_on(([127, 0, 0, 2], 0).into(), BACKLOG).unwrap();
        let peer = listener.local_addr().unwrap();
        let listed = HostPort::new("0.0.0.0", peer.port());
        let limits =
            DialLimits { connect: Duration::from_secs(4), other_steps: Duration::from_secs(4) };
        let stream = connect(&listed, Some(peer.ip()), limits).await;
        assert_eq!(stream.unwrap().peer_addr().unwrap(), peer);
    }

    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn a_connection_repeats_a_lost_heartbeat_without_backoff() {
        let listener = listen_on((Ipv4Addr::LOCALHOST, 0).into(), BACKLOG).unwrap();
        let addresses = [listener.local_addr().unwrap()];
        let stream = connect_to_any(&addresses, Duration::from_secs(30)).await.unwrap();
        assert!(socket2::SockRef::from(&stream).tcp_thin_linear_timeouts().unwrap());
    }

    #[tokio::test]
    async fn an_address_that_does_not_answer_leaves_time_for_the_next_one() {
        let listeners = [0, BACKLOG]
            .map(|backlog| listen_on((Ipv4Addr::LOCALHOST, 0).into(), backlog).unwrap());
        let addresses = listeners.each_ref().map(|listener| listener.local_addr().unwrap());
        // The kernel drops further attempts while this one fills the backlog.
        let _waiting = TcpStream::connect(addresses[0]).await.unwrap();
        let stream = connect_to_any(&addresses, Duration::from_secs(4)).await;
        assert_eq!(stream.unwrap().peer_addr().unwrap(), addresses[1]);
    }
}
