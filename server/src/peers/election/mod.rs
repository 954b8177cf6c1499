//! Election connections: one to each peer, opened by the member with the larger id. Only the newest
//! message to a peer is sent. Source: `QuorumCnxManager.java`.

mod dial;
mod frames;

use self::frames::{read_hello, write_latest};
use super::BoundedTasks;
use super::acceptor::Acceptor;
use super::stream::PeerStream;
use super::{BindAddress, PeerSecurity, PeerSink};
use parking_lot::Mutex;
use socket2::{SockRef, TcpKeepalive};
use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};
use tracing::warn;
use zk_protocol::dialect::Dialect;
use zk_protocol::ids::ServerId;
use zk_protocol::server_list::{HostPort, HostScope};
use zk_tls::HandshakeError;
use zk_zab::Notification;
use zk_zab::wire::encode_notification;

/// Once this many peers are known, others, like observers and joining members, are refused.
const KNOWN_PEERS_MAX: usize = 256;
/// Concurrent connections that have not sent their `Hello`.
const UNIDENTIFIED_MAX: usize = 64;
/// The longest pause between attempts to connect or to accept.
const RETRY_MAX: Duration = Duration::from_secs(1);

/// How long a peer's IP address is used after its connection ended.
const RECENT_IP_LIFETIME: Duration = Duration::from_secs(5);

/// Idle time before a TCP keepalive probe, and time between probes.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(1);

/// When an election connection counts as failed.
#[derive(Clone, Copy, Debug)]
pub struct ElectionTimeouts {
    /// For each step of a new connection.
    pub dial: Duration,
    /// The kernel ends a connection whose probes or messages stay unacknowledged for this long.
    pub unacknowledged: Duration,
}

/// Another server, and the state that the tasks of its connection share.
struct Peer {
    id: ServerId,
    state: Mutex<PeerState>,
    /// There is a message to send, or the connection has ended.
    wake_writer: Notify,
    wake_dialer: Notify,
    /// The peer has asked this member to dial it.
    requested_dial: Notify,
}

#[derive(Default)]
struct PeerState {
    address: Option<HostPort>,
    /// Whether a configuration contains the peer.
    is_member: bool,
    /// The peer's IP address on the last connection, and when that began or ended.
    last_ip: Option<(IpAddr, Instant)>,
    /// The address from which the peer has asked to be dialled since its last connection began.
    hello_ip: Option<IpAddr>,
    /// Whether the last connection ended without a packet from the peer.
    became_unreachable: bool,
    /// The newest message, and whether the current connection has sent it.
    latest: Option<Vec<u8>>,
    sent: bool,
    /// The current connection's number, 0 for none. Tasks of older ones end at their next step.
    connection: u64,
    connections_made: u64,
    tasks: Vec<JoinHandle<()>>,
    dialing: bool,
}

impl PeerState {
    /// The peer's IP address while connected and shortly after; later, another machine may have it.
    fn recent_ip(&self) -> Option<IpAddr> {
        self.last_ip
            .filter(|(_, until)| self.connection != 0 || until.elapsed() < RECENT_IP_LIFETIME)
            .map(|(address, _)| address)
    }
}

struct Shared {
    me: ServerId,
    my_address: Mutex<String>,
    acceptor: Acceptor,
    timeouts: ElectionTimeouts,
    security: PeerSecurity,
    peers: Mutex<BTreeMap<ServerId, Arc<Peer>>>,
    sink: PeerSink,
}

/// This member's election connections.
#[derive(Clone)]
pub struct ElectionNet {
    shared: Arc<Shared>,
    runtime: tokio::runtime::Handle,
}

impl ElectionNet {
    /// Listens on `bind`, if there is one. Connects to `peers` only when there is a message for them.
    ///
    /// # Errors
    /// If it can't listen on `bind`.
    pub async fn start(
        me: ServerId,
        my_address: String,
        bind: Option<&BindAddress>,
        peers: impl IntoIterator<Item = (ServerId, HostPort)>,
        timeouts: ElectionTimeouts,
        security: PeerSecurity,
        sink: PeerSink,
    ) -> io::Result<Self> {
        let net = ElectionNet {
            shared: Arc::new(Shared {
                me,
                my_address: Mutex::new(my_address),
                acceptor: Acceptor::default(),
                timeouts,
                security,
                peers: Mutex::default(),
                sink,
            }),
            runtime: tokio::runtime::Handle::current(),
        };
        for (id, address) in peers {
            if id != me {
                net.get_or_add_peer(id, Some(address));
            }
        }
        if let Some(bind) = bind {
            let accepting = tokio::spawn(net.clone().accept(super::listen(bind).await?));
            net.shared.acceptor.replace_task(accepting);
        }
        Ok(net)
    }

    /// The IP address of a peer's current or recent connection.
    #[must_use]
    pub fn recent_ip(&self, id: ServerId) -> Option<IpAddr> {
        let peer = self.shared.peers.lock().get(&id).cloned()?;
        let state = peer.state.lock();
        state.recent_ip()
    }

    /// Sends a notification, replacing an older one that has not been sent.
    pub fn send(&self, to: ServerId, notification: &Notification, dialect: Dialect) {
        let Some(peer) = self.shared.peers.lock().get(&to).cloned() else {
            return;
        };
        let mut state = peer.state.lock();
        state.latest = Some(encode_notification(notification, dialect));
        state.sent = false;
        if state.connection == 0 {
            self.start_dialer(&peer, &mut state);
        } else {
            peer.wake_writer.notify_one();
        }
    }

    /// Discards all notifications, so that new connections don't repeat them. For a member that
    /// takes no part in elections for a while.
    pub fn discard_notifications(&self) {
        for peer in self.shared.peers.lock().values() {
            peer.state.lock().latest = None;
        }
    }

    /// Announces `my_address` to peers from now on, and listens on `bind`.
    pub fn rebind(&self, my_address: String, bind: BindAddress) {
        *self.shared.my_address.lock() = my_address;
        let net = self.clone();
        self.shared
            .acceptor
            .rebind(&self.runtime, "for elections", bind, |listener| net.accept(listener));
    }

    /// Sets the ensemble's members. Peers that are no longer members are not dialled any more.
    pub fn set_peers(&self, addresses: &BTreeMap<ServerId, HostPort>) {
        for (id, address) in addresses {
            if *id != self.shared.me {
                self.get_or_add_peer(*id, Some(address.clone()));
            }
        }
        for (id, peer) in self.shared.peers.lock().iter() {
            if !addresses.contains_key(id) {
                let mut state = peer.state.lock();
                state.address = None;
                state.is_member = false;
            }
        }
    }

    /// Returns the peer `id`, which is added if it is unknown. `address` is its address in a
    /// configuration: passing one also marks the peer as a member.
    fn get_or_add_peer(&self, id: ServerId, address: Option<HostPort>) -> Arc<Peer> {
        let mut peers = self.shared.peers.lock();
        let peer = peers.entry(id).or_insert_with(|| {
            Arc::new(Peer {
                id,
                state: Mutex::default(),
                wake_writer: Notify::new(),
                wake_dialer: Notify::new(),
                requested_dial: Notify::new(),
            })
        });
        if address.is_some() {
            let mut state = peer.state.lock();
            state.address = address;
            state.is_member = true;
        }
        Arc::clone(peer)
    }

    /// Accepts connections until dropped, and performs each handshake in a task of its own.
    async fn accept(self, listener: TcpListener) {
        let mut unidentified = BoundedTasks::new(UNIDENTIFIED_MAX);
        loop {
            match listener.accept().await {
                Ok((stream, from)) => {
                    let net = self.clone();
                    unidentified
                        .spawn(from.ip(), async move {
                            if let Err(error) = net.receive_connection(stream, from).await {
                                let refusals = &net.shared.security.refusals;
                                refusals.report("an election connection", from, &error);
                            }
                        })
                        .await;
                }
                Err(error) => {
                    // Most likely out of file descriptors.
                    warn!(%error, "can't accept an election connection; retrying");
                    sleep(RETRY_MAX).await;
                }
            }
        }
    }

    /// Performs the handshake on an accepted connection, and reads the peer's id. Keeps the connection
    /// if that id is larger than this member's. If it is smaller, closes the connection and dials back.
    /// An error is a failed handshake, which the caller reports.
    async fn receive_connection(
        &self,
        stream: TcpStream,
        from: SocketAddr,
    ) -> Result<(), HandshakeError> {
        let limit = self.shared.timeouts.dial;
        enable_keepalive(&stream, self.shared.timeouts.unacknowledged);
        let own_ip = stream.local_addr()?.ip();
        let mut stream = self.shared.security.accept(stream, from, limit).await?;
        // A service mesh's proxy connects from such an address, which leads back to this member.
        stream.remote.take_if(|ip| *ip == own_ip || ip.to_canonical().is_loopback());
        let hello = timeout(limit, read_hello(&mut stream.read))
            .await
            .map_err(|_| io::Error::from(io::ErrorKind::TimedOut))??;
        let security = &self.shared.security;
        let proof = security.check_login(&mut stream, limit).await?;
        security
            .check_source(proof, (hello.id, from.ip()), self.recent_ip(hello.id), limit)
            .await?;

        if hello.id == self.shared.me {
            warn!(
                %from,
                address = hello.addresses,
                "an election connection has this member's id; if this repeats, check the myid files and the members' addresses"
            );
            return Ok(());
        }
        if !self.make_space_for(hello.id) {
            return Ok(());
        }

        let peer = self.get_or_add_peer(hello.id, None);
        // A peer in no configuration is dialled at the address that it announces.
        if !hello.id.is_unlisted()
            && let Some(mut announced) = parse_address(&hello.addresses)
        {
            let source = from.ip().to_canonical().to_string();
            if HostScope::of(&announced.host) < HostScope::of(&source) {
                announced.host = source;
            }
            peer.state.lock().address.get_or_insert(announced);
        }

        if hello.id < self.shared.me {
            // This member has the larger id: it closes the connection and dials back. The peer
            // only dials without a connection, so an older one is dead.
            let remote = stream.remote;
            drop(stream);
            let mut state = peer.state.lock();
            state.last_ip = remote.map(|address| (address, Instant::now()));
            state.hello_ip = remote;
            state.connection = 0;
            state.sent = false;
            abort_tasks(&mut state);
            peer.requested_dial.notify_waiters();
            self.start_dialer(&peer, &mut state);
        } else {
            self.replace_connection(&peer, stream, false);
        }
        Ok(())
    }

    /// Forgets unknown peers without a connection if there are too many peers. Returns whether `id`
    /// may connect.
    fn make_space_for(&self, id: ServerId) -> bool {
        let mut peers = self.shared.peers.lock();
        if peers.len() >= KNOWN_PEERS_MAX && !peers.contains_key(&id) {
            peers.retain(|_, peer| {
                let mut state = peer.state.lock();
                let is_needed = state.is_member || state.connection != 0;
                if !is_needed {
                    // Ends its dialer.
                    state.address = None;
                    abort_tasks(&mut state);
                }
                is_needed
            });
        }
        peers.len() < KNOWN_PEERS_MAX || peers.contains_key(&id)
    }

    /// Makes `stream` the connection to the peer, replacing any older one. `used_recent_ip` means that
    /// this member has dialled, and tried the peer's recent IP address before its name.
    fn replace_connection(&self, peer: &Arc<Peer>, stream: PeerStream, used_recent_ip: bool) {
        let PeerStream { read, write, remote } = stream;
        let mut state = peer.state.lock();
        state.last_ip = remote.map(|address| (address, Instant::now()));
        abort_tasks(&mut state);
        state.connections_made += 1;
        let number = state.connections_made;
        state.connection = number;
        // Sends the last message again: the peer may have restarted.
        state.sent = false;

        let reader = self.clone().read_frames(Arc::clone(peer), number, read, used_recent_ip);
        let writer = write_latest(Arc::clone(peer), number, write);
        let is_identified = self.shared.me < peer.id
            || state.hello_ip.take().map(|ip| ip.to_canonical())
                == remote.map(|ip| ip.to_canonical());
        let check = self.clone().check_ip(Arc::clone(peer), number, remote, is_identified);
        state.tasks =
            vec![self.runtime.spawn(reader), self.runtime.spawn(writer), self.runtime.spawn(check)];
    }
}

/// Makes the kernel probe an idle connection, and end it after `unacknowledged_timeout` without an
/// answer. Election connections are idle while there is a leader, so a firewall may expire them without
/// a reset. The next election would then wait a quarter of an hour for TCP's retransmissions
/// (ZOOKEEPER-1748).
fn enable_keepalive(stream: &TcpStream, unacknowledged_timeout: Duration) {
    let socket = SockRef::from(stream);
    let probes =
        TcpKeepalive::new().with_time(KEEPALIVE_INTERVAL).with_interval(KEEPALIVE_INTERVAL);
    let enabled = socket
        .set_tcp_keepalive(&probes)
        .and_then(|()| zk_os::set_tcp_user_timeout(stream, unacknowledged_timeout));
    if let Err(error) = enabled {
        warn!(%error, "can't enable TCP keepalive on an election connection");
    }
}

fn abort_tasks(state: &mut PeerState) {
    for task in state.tasks.drain(..) {
        task.abort();
    }
}

/// The first of the announced addresses.
fn parse_address(text: &str) -> Option<HostPort> {
    let first = text.split('|').next()?;
    let (host, port) = first.rsplit_once(':')?;
    Some(HostPort { host: host.trim_matches(['[', ']']).to_owned(), port: port.parse().ok()? })
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use zk_zab::wire::{ELECTION_FRAME_MAX, Hello};

    #[test]
    fn announced_addresses_are_read_in_all_their_forms() {
        let parsed = |text| parse_address(text).map(|address| address.to_string());
        assert_eq!(parsed("zk-0.zk:3888").as_deref(), Some("zk-0.zk:3888"));
        assert_eq!(parsed("[::1]:3888").as_deref(), Some("[::1]:3888"));
        assert_eq!(parsed("a:1|b:2").as_deref(), Some("a:1"));
        assert_eq!(parsed("nothing"), None);
    }

    /// The election connections of member 1, which knows member 8, and their port.
    async fn start() -> (ElectionNet, u16) {
        let port = harness::free_ports(1)[0];
        let address = HostPort::new("127.0.0.1", port);
        let bind = BindAddress::Named(address.clone());
        let net = ElectionNet::start(
            ServerId(1),
            address.to_string(),
            Some(&bind),
            [(ServerId(8), HostPort::new("127.0.0.1", 1))],
            ElectionTimeouts {
                dial: Duration::from_secs(60),
                unacknowledged: Duration::from_secs(60),
            },
            PeerSecurity::plain(),
            Arc::new(|_| ()),
        );
        (net.await.unwrap(), port)
    }

    /// Connects as `id`.
    async fn announce(port: u16, id: i64) -> TcpStream {
        let mut stream = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
        let hello = Hello { id: ServerId(id), addresses: "127.0.0.1:1".into() };
        stream.write_all(&hello.encode()).await.unwrap();
        stream
    }

    #[tokio::test]
    async fn a_member_that_is_removed_and_added_again_is_dialled() {
        let (net, _) = start().await;
        let peer = net.get_or_add_peer(ServerId(8), None);
        net.start_dialer(&peer, &mut peer.state.lock());
        net.set_peers(&BTreeMap::new());
        let dialer_ends = async {
            while peer.state.lock().dialing {
                sleep(Duration::from_millis(5)).await;
            }
        };
        timeout(Duration::from_secs(30), dialer_ends).await.unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = HostPort::new("127.0.0.1", listener.local_addr().unwrap().port());
        net.set_peers(&BTreeMap::from([(ServerId(8), address)]));
        net.start_dialer(&peer, &mut peer.state.lock());
        let dialled = timeout(Duration::from_secs(30), listener.accept()).await;
        dialled.unwrap().unwrap();
    }

    #[tokio::test]
    async fn unknown_peers_that_have_left_make_space_for_others() {
        let (net, port) = start().await;
        for id in 100..100 + i64::try_from(KNOWN_PEERS_MAX).unwrap() {
            net.get_or_add_peer(ServerId(id), None);
        }
        let _stream = announce(port, 99).await;
        let connected = async {
            while !net.shared.peers.lock().contains_key(&ServerId(99)) {
                sleep(Duration::from_millis(5)).await;
            }
        };
        timeout(Duration::from_secs(30), connected).await.unwrap();
        let peers = net.shared.peers.lock();
        assert!(peers.len() == 2 && peers.contains_key(&ServerId(8)));
    }

    #[tokio::test]
    async fn frames_from_non_members_have_a_lower_size_limit() {
        let (_net, port) = start().await;
        let send_length = async |id| {
            let mut stream = announce(port, id).await;
            let length = i32::try_from(ELECTION_FRAME_MAX).unwrap();
            stream.write_all(&length.to_be_bytes()).await.unwrap();
            stream
        };
        let mut member = send_length(8).await;
        let mut stranger = send_length(9).await;
        assert_eq!(stranger.read(&mut [0]).await.unwrap(), 0, "it is closed");
        let sent = member.write_all(&[0; frames::NON_MEMBER_FRAME_MAX + 1]).await;
        assert!(sent.is_ok() && member.try_read(&mut [0]).is_err());
    }

    #[tokio::test(start_paused = true)]
    async fn an_address_that_dns_does_not_confirm_is_forgotten() {
        let (net, _) = start().await;
        let peer = net.get_or_add_peer(ServerId(8), None);
        peer.state.lock().connection = 1;
        for (ip, is_kept) in [("::ffff:127.0.0.1", true), ("10.0.0.1", false)] {
            peer.state.lock().last_ip = Some((ip.parse().unwrap(), Instant::now()));
            net.clone().check_ip(Arc::clone(&peer), 1, ip.parse().ok(), true).await;
            assert_eq!(net.recent_ip(ServerId(8)).is_some(), is_kept);
        }
    }

    #[tokio::test]
    async fn the_address_of_a_sidecar_is_not_remembered() {
        let (net, _) = start().await;
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let _sidecar = announce(listener.local_addr().unwrap().port(), 8).await;
        let (stream, from) = listener.accept().await.unwrap();
        net.receive_connection(stream, from).await.unwrap();
        assert_eq!(net.recent_ip(ServerId(8)), None);
    }

    #[tokio::test]
    async fn a_former_address_is_no_fallback_once_another_peer_has_it() {
        let (net, _) = start().await;
        let [lost, other] = [8, 9].map(|id| net.get_or_add_peer(ServerId(id), None));
        let ip = IpAddr::from([10, 0, 0, 1]);
        lost.state.lock().last_ip = Some((ip, Instant::now() - RECENT_IP_LIFETIME));
        assert_eq!(net.fallback_ip(&lost), None);
        lost.state.lock().became_unreachable = true;
        assert_eq!(net.fallback_ip(&lost), Some(ip));
        other.state.lock().last_ip = Some((ip, Instant::now()));
        other.state.lock().connection = 1;
        assert_eq!(net.fallback_ip(&lost), None);
    }

    #[tokio::test]
    async fn a_former_address_is_not_dialled_without_tls_or_a_login() {
        let (net, _) = start().await;
        let port = harness::free_ports(1)[0];
        let former_ip = IpAddr::from([127, 0, 0, 2]);
        let stranger = TcpListener::bind((former_ip, port)).await.unwrap();
        let peer = net.get_or_add_peer(ServerId(0), Some(HostPort::new("localhost", port)));
        peer.state.lock().last_ip = Some((former_ip, Instant::now() - RECENT_IP_LIFETIME));
        peer.state.lock().became_unreachable = true;
        net.start_dialer(&peer, &mut peer.state.lock());
        assert!(timeout(RETRY_MAX, stranger.accept()).await.is_err());
    }

    #[tokio::test]
    async fn a_peer_that_returns_does_not_wait_for_a_dial_to_its_former_address() {
        let (net, port) = start().await;
        let move_to = |listener: &TcpListener| {
            let address = HostPort::new("127.0.0.1", listener.local_addr().unwrap().port());
            net.get_or_add_peer(ServerId(0), Some(address))
        };
        // The kernel ignores connection requests while the backlog is full.
        let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
        SockRef::from(&silent).listen(0).unwrap();
        let _queued = TcpStream::connect(silent.local_addr().unwrap()).await;
        let peer = move_to(&silent);
        net.start_dialer(&peer, &mut peer.state.lock());
        tokio::task::yield_now().await;
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        move_to(&listener);
        let _stream = announce(port, 0).await;
        let dialled = timeout(Duration::from_secs(30), listener.accept()).await;
        dialled.unwrap().unwrap();
    }

    #[tokio::test]
    async fn a_connection_to_an_address_that_dns_does_not_confirm_is_replaced() {
        let (net, _) = start().await;
        let port = harness::free_ports(1)[0];
        let [right_ip, wrong_ip] = [1, 2].map(|last| IpAddr::from([127, 0, 0, last]));
        let right = TcpListener::bind((right_ip, port)).await.unwrap();
        let _wrong = TcpListener::bind((wrong_ip, port)).await.unwrap();
        let address = HostPort::new("localhost", port);
        let peer = net.get_or_add_peer(ServerId(0), Some(address));
        let other = net.get_or_add_peer(ServerId(8), None);
        other.state.lock().last_ip = Some((right_ip, Instant::now()));
        let former = HostPort::new(wrong_ip.to_string(), port);
        net.dial(&peer, &former, Some(wrong_ip)).await.unwrap();
        tokio::time::pause();
        sleep(dial::STALE_DNS_MAX).await;
        tokio::time::resume();
        let dialled = timeout(Duration::from_secs(30), right.accept()).await;
        dialled.unwrap().unwrap();
        assert_eq!(other.state.lock().last_ip, None);
    }
}
