//! Connects to a peer, and chooses between its name and the address at which it was last seen.

use super::{ElectionNet, Peer, PeerState, RETRY_MAX, Shared, enable_keepalive};
use crate::peers::PeerEvent;
use crate::peers::address::{DialLimits, is_refusal};
use futures::future::join;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};
use tracing::{debug, warn};
use zk_frontend::listen::resolve_all;
use zk_protocol::server_list::HostPort;
use zk_tls::HandshakeError;
use zk_zab::wire::Hello;

/// Delay between attempts to connect to a peer, doubling.
const RETRY_MIN: Duration = Duration::from_millis(50);

/// How long the address of a peer that became unreachable is a fallback for its name. After a
/// partition, the peer probably has the same address, and DNS may still be down. But a member of another
/// ensemble may have it by then, so the fallback needs TLS or a login.
const UNREACHABLE_IP_LIFETIME: Duration = Duration::from_mins(15);

/// How long DNS may return a peer's former address. CoreDNS and a node's cache each keep it for 30 s.
pub(super) const STALE_DNS_MAX: Duration = Duration::from_secs(60);

impl ElectionNet {
    /// Starts the peer's dialer, or has it retry at once.
    pub(super) fn start_dialer(&self, peer: &Arc<Peer>, state: &mut PeerState) {
        if state.address.is_none() {
            return;
        }
        if state.dialing {
            peer.wake_dialer.notify_one();
        } else {
            state.dialing = true;
            self.runtime.spawn(self.clone().dial_until_connected(Arc::clone(peer)));
        }
    }

    /// The peer's dialer: retries with growing pauses. Ends once there is a connection, the newest
    /// message has been sent, or the peer has no address any more.
    async fn dial_until_connected(self, peer: Arc<Peer>) {
        let mut pause = RETRY_MIN;
        let mut is_reported = false;
        let mut was_interrupted = false;
        loop {
            let requested = peer.requested_dial.notified();
            let (address, seen) = {
                let mut state = peer.state.lock();
                let needs_connection = state.connection == 0 && !state.sent;
                match state.address.clone() {
                    Some(address) if needs_connection => (address, state.recent_ip()),
                    _ => {
                        state.dialing = false;
                        return;
                    }
                }
            };
            // A slow attempt may go to the former address of a peer that has returned. The next one
            // is not interrupted, because the network may just be slow.
            let mut dialled = tokio::select! {
                dialled = self.dial(&peer, &address, seen) => dialled,
                _ = join(requested, sleep(RETRY_MAX)), if !was_interrupted => {
                    was_interrupted = true;
                    continue;
                }
            };
            was_interrupted = false;

            if dialled.is_err()
                && address.host.parse::<IpAddr>().is_err()
                && self.shared.security.verifies_destinations()
                && let Some(ip) = self.fallback_ip(&peer)
            {
                let former = HostPort::new(ip.to_string(), address.port);
                let attempt = timeout(RETRY_MAX, self.dial(&peer, &former, Some(ip)));
                if let Ok(Ok(())) = attempt.await {
                    dialled = Ok(());
                }
            }

            if dialled.as_ref().is_err_and(is_refusal) {
                (self.shared.sink)(PeerEvent::ElectionRefused { by: peer.id });
            }
            match dialled {
                Ok(()) => {}
                Err(error) if pause == RETRY_MAX && !is_reported => {
                    is_reported = true;
                    warn!(member = %peer.id, %address, %error, "can't connect to a member for elections; retrying");
                }
                Err(error) => debug!(peer = %peer.id, %address, %error, "election dial failed"),
            }
            // With the smaller id, this member waits for the peer to dial back.
            let _woken = timeout(pause, peer.wake_dialer.notified()).await;
            pause = (pause * 2).min(RETRY_MAX);
        }
    }

    /// The address at which a peer became unreachable, unless any peer has recently used it.
    pub(super) fn fallback_ip(&self, peer: &Peer) -> Option<IpAddr> {
        let (ip, _) = {
            let state = peer.state.lock();
            state.last_ip.filter(|(_, at)| {
                state.became_unreachable && at.elapsed() < UNREACHABLE_IP_LIFETIME
            })?
        };
        let ip = ip.to_canonical();
        let peers = self.shared.peers.lock();
        let mut used = peers.values().filter_map(|peer| peer.state.lock().recent_ip());
        used.all(|used| used.to_canonical() != ip).then_some(ip)
    }

    /// Makes one attempt to connect, first at `seen`, the peer's recent IP address. Only the member
    /// with the larger id keeps the connection. If that is the peer, `Ok` means that the peer was asked
    /// to dial back.
    pub(super) async fn dial(
        &self,
        peer: &Arc<Peer>,
        address: &HostPort,
        seen: Option<IpAddr>,
    ) -> Result<(), HandshakeError> {
        let Shared { security, timeouts, .. } = &*self.shared;
        let limits = DialLimits { connect: timeouts.dial, other_steps: timeouts.dial };
        let configure = |stream: &TcpStream| enable_keepalive(stream, timeouts.unacknowledged);
        let mut stream = security.connect(address, seen, limits, configure).await?;
        if peer.state.lock().address.is_none() {
            // The peer was forgotten meanwhile, so it would get no answers.
            return Ok(());
        }
        let hello = Hello { id: self.shared.me, addresses: self.shared.my_address.lock().clone() };
        stream.write.write_all(&hello.encode()).await?;
        stream.write.flush().await?;
        security.log_in(&mut stream, timeouts.dial).await?;
        if self.shared.me > peer.id {
            self.replace_connection(peer, stream, seen.is_some());
        } else {
            // The peer has the larger id: it closes this connection and dials back.
            stream.write.shutdown().await?;
        }
        Ok(())
    }

    /// Forgets a connection's IP address if DNS still disagrees after [`STALE_DNS_MAX`]. It may belong
    /// to a proxy or NAT gateway, and trying it would delay the next fail-over.
    ///
    /// Also replaces the connection, unless the peer has sent its id from that address. The accepting
    /// side sends no id, so it may be another member that has got the address.
    pub(super) async fn check_ip(
        self,
        peer: Arc<Peer>,
        number: u64,
        ip: Option<IpAddr>,
        is_identified: bool,
    ) {
        let Some(ip) = ip else { return };
        loop {
            sleep(STALE_DNS_MAX).await;
            let Some(address) = peer.state.lock().address.clone() else {
                return;
            };
            let resolved = resolve_all(&address).await;
            if peer.state.lock().connection != number {
                return;
            }
            let Ok(resolved) = resolved else { continue };
            let resolved: Vec<_> =
                resolved.iter().map(|socket| socket.ip().to_canonical()).collect();
            if resolved.contains(&ip.to_canonical()) {
                return;
            }
            peer.state.lock().last_ip = None;
            if is_identified {
                return;
            }
            // After a swap of addresses, another peer's dialer would displace the new connection.
            for other in self.shared.peers.lock().values() {
                let last_ip = &mut other.state.lock().last_ip;
                last_ip.take_if(|(ip, _)| resolved.contains(&ip.to_canonical()));
            }
            match self.dial(&peer, &address, None).await {
                Ok(()) => return,
                Err(error) => debug!(peer = %peer.id, %address, %error, "election dial failed"),
            }
        }
    }
}
