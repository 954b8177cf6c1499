//! TCP over IPv4. A connection delivers its bytes in order or ends. A lost packet is sent again with
//! a doubling delay, and holds up those behind it. Source of the times: tcp(7).

use crate::descriptors::{Fd, Kind, Result};
use crate::scheduler::{Event, HostId, Kernel, ProcessId};
use libc::{EAGAIN, EBADF, EPOLLERR, EPOLLHUP, EPOLLIN, EPOLLOUT, EPOLLRDHUP, c_int};
use std::collections::{BTreeMap, VecDeque};
use std::hash::Hash;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::time::Duration;

const RETRANSMIT_MIN: Duration = Duration::from_millis(200);
const RETRANSMIT_SYN_MIN: Duration = Duration::from_secs(1);
const RETRANSMIT_MAX: Duration = Duration::from_mins(2);
const UNACKNOWLEDGED_MAX: Duration = Duration::from_mins(15);
const FIRST_IP: Ipv4Addr = Ipv4Addr::new(10, 0, 0, 0);

/// On a link with a bandwidth, connections take turns with packets of this length.
const PACKET_BYTES_MAX: usize = 8 << 10;
/// What TCP has sent without an acknowledgement, besides the bytes that fill a long link.
/// `TCP_NOTSENT_LOWAT` limits only the bytes behind these.
const IN_FLIGHT_BYTES: usize = 32 << 10;
/// How fast TCP fills a link that has no bandwidth of its own: 1 Gbit/s.
const BYTES_PER_SECOND: u32 = 125_000_000;

/// The faults of the packets from one host to another.
#[derive(Clone, Copy, Debug, Default)]
pub struct Link {
    /// The share that is lost; 100 for a partition.
    pub loss_percent: u8,
    /// The longest additional delay.
    pub delay: Duration,
    /// All connections share this bandwidth. `None` for no limit.
    pub bytes_per_second: Option<u32>,
    /// A firewall answers each packet with a reset.
    pub is_refused: bool,
    /// If set, the faults hit only connections to this port, of either host.
    pub port: Option<u16>,
}

impl Link {
    /// A link without faults.
    pub const HEALTHY: Link = Link {
        loss_percent: 0,
        delay: Duration::ZERO,
        bytes_per_second: None,
        is_refused: false,
        port: None,
    };
    /// A link that loses every packet.
    pub const CUT: Link = Link { loss_percent: 100, ..Link::HEALTHY };
}

#[derive(Default)]
pub(crate) struct Network {
    pub(crate) sockets: BTreeMap<Fd, Socket>,
    pub(crate) links: BTreeMap<(HostId, HostId), Link>,
    /// When each link with a bandwidth has carried the packets that wait for it.
    busy_until: BTreeMap<(HostId, HostId), Duration>,
}

/// The way of a connection's packets in one direction.
#[derive(Clone, Copy)]
struct Path {
    from: HostId,
    to: HostId,
    ports: [u16; 2],
}

impl Path {
    fn reversed(self) -> Path {
        Path { from: self.to, to: self.from, ..self }
    }
}

pub(crate) struct Socket {
    pub(crate) host: HostId,
    /// The process that opened it or its listener.
    process: ProcessId,
    pub(crate) local: SocketAddrV4,
    pub(crate) remote: SocketAddrV4,
    pub(crate) state: State,
    /// The socket at the other end, which may no longer exist, and its process.
    peer: Option<(Fd, ProcessId)>,
    received: VecDeque<u8>,
    has_received_fin: bool,
    /// Each with the earliest time of its arrival.
    unsent: VecDeque<(Duration, Packet)>,
    unsent_bytes: usize,
    /// The first of the unsent packets has had its turn on a link with a bandwidth.
    has_had_turn: bool,
    has_sent_fin: bool,
    /// A write was refused or cut short, so free space is an event.
    wants_space: bool,
    /// When the first of the unsent packets was first lost.
    lost_since: Option<Duration>,
    lacks_acknowledgement: bool,
    /// A proxy acknowledges its packets, so it keeps sending in a partition of the other direction.
    has_proxy: bool,
    /// A firewall drops all its packets.
    is_firewalled: bool,
    /// It has no descriptor any more, and ends when its packets are sent.
    is_closed: bool,
    pub(crate) error: Option<c_int>,
    pub(crate) options: Options,
}

#[derive(Clone, Copy, Default)]
pub(crate) struct Options {
    pub(crate) read_timeout: Option<Duration>,
    pub(crate) write_timeout: Option<Duration>,
    pub(crate) user_timeout: Option<Duration>,
    pub(crate) keepalive_interval: Option<Duration>,
    pub(crate) unsent_bytes_max: Option<usize>,
}

#[derive(PartialEq, Eq)]
pub(crate) enum State {
    New,
    /// With the connections that wait to be accepted.
    Listening(VecDeque<Fd>),
    Connecting,
    Connected,
    Broken,
}

enum Packet {
    Syn,
    SynAck,
    Data(Vec<u8>),
    Keepalive,
    Fin,
    Reset,
}

pub(crate) fn ip_of(host: HostId) -> Ipv4Addr {
    Ipv4Addr::from_bits(FIRST_IP.to_bits() + 1 + host as u32)
}

impl Socket {
    fn new(host: HostId, process: ProcessId, local: SocketAddrV4, has_proxy: bool) -> Self {
        Socket {
            host,
            process,
            local,
            remote: local,
            state: State::New,
            peer: None,
            received: VecDeque::new(),
            has_received_fin: false,
            unsent: VecDeque::new(),
            unsent_bytes: 0,
            has_had_turn: false,
            has_sent_fin: false,
            wants_space: false,
            lost_since: None,
            lacks_acknowledgement: false,
            has_proxy,
            is_firewalled: false,
            is_closed: false,
            error: None,
            options: Options::default(),
        }
    }

    fn remote_host(&self) -> HostId {
        let ip = self.remote.ip();
        let index = ip.to_bits().wrapping_sub(ip_of(0).to_bits());
        if ip.is_loopback() { self.host } else { index as HostId }
    }

    fn path(&self) -> Path {
        let ports = [self.local.port(), self.remote.port()];
        Path { from: self.host, to: self.remote_host(), ports }
    }
}

impl Kernel {
    pub(crate) fn socket(&mut self, fd: Fd) -> Result<&mut Socket> {
        self.network.sockets.get_mut(&fd).ok_or(EBADF)
    }

    pub(crate) fn open_socket(&mut self) -> Fd {
        let (fd, host) = (self.open(Kind::Socket), self.host());
        let local = SocketAddrV4::new(ip_of(host), 32_768 + (fd % 28_000) as u16);
        let socket = Socket::new(host, self.process(), local, self.random.bool());
        self.network.sockets.insert(fd, socket);
        fd
    }

    fn listener(&self, host: HostId, port: u16) -> Option<Fd> {
        let listens = |socket: &Socket| matches!(socket.state, State::Listening(_));
        let mut sockets = self.network.sockets.iter();
        let found = sockets.find(|(_, socket)| {
            socket.host == host && socket.local.port() == port && listens(socket)
        });
        found.map(|(fd, _)| *fd)
    }

    pub(crate) fn bind(&mut self, fd: Fd, address: SocketAddrV4) -> Result {
        if self.listener(self.host(), address.port()).is_some() {
            return Err(libc::EADDRINUSE);
        }
        self.socket(fd)?.local = address;
        Ok(())
    }

    pub(crate) fn connect(&mut self, fd: Fd, address: SocketAddrV4) -> Result {
        let socket = self.socket(fd)?;
        (socket.remote, socket.state) = (address, State::Connecting);
        self.queue(fd, Packet::Syn);
        Ok(())
    }

    pub(crate) fn accept(&mut self, listener: Fd) -> Result<Fd> {
        let State::Listening(waiting) = &mut self.socket(listener)?.state else {
            return Err(libc::EINVAL);
        };
        let fd = waiting.pop_front().ok_or(EAGAIN)?;
        self.open_as(fd, Kind::Socket);
        Ok(fd)
    }

    fn free_bytes(&self, socket: &Socket) -> usize {
        let peer = socket.peer.and_then(|(peer, _)| self.network.sockets.get(&peer));
        let unread = socket.unsent_bytes + peer.map_or(0, |peer| peer.received.len());
        let free = self.hosts[socket.host].hardware.socket_bytes.saturating_sub(unread);
        match socket.options.unsent_bytes_max {
            Some(max) => {
                let Link { delay, bytes_per_second, .. } = self.link(socket.path());
                let on_link =
                    (delay * bytes_per_second.unwrap_or(BYTES_PER_SECOND)).as_secs() as usize;
                free.min((IN_FLIGHT_BYTES + on_link + max).saturating_sub(socket.unsent_bytes))
            }
            None => free,
        }
    }

    pub(crate) fn send(&mut self, fd: Fd, bytes: &[u8]) -> Result<usize> {
        let count = self.free_bytes(self.network.sockets.get(&fd).ok_or(EBADF)?).min(bytes.len());
        let socket = self.socket(fd)?;
        if socket.state != State::Connected || socket.has_sent_fin {
            return Err(socket.error.take().unwrap_or(libc::EPIPE));
        }
        socket.wants_space |= count < bytes.len();
        if count == 0 && !bytes.is_empty() {
            return Err(EAGAIN);
        }
        socket.unsent_bytes += count;
        bytes[..count].hash(&mut self.digest);
        // A reader must not rely on the boundaries of writes.
        let first = if self.random.u8(..16) == 0 { self.random.usize(..=count) } else { count };
        for part in [&bytes[..first], &bytes[first..count]] {
            if !part.is_empty() {
                self.queue(fd, Packet::Data(part.to_vec()));
            }
        }
        Ok(count)
    }

    /// Returns up to `count` bytes; none at the end of the stream.
    pub(crate) fn receive(&mut self, fd: Fd, count: usize, peeks: bool) -> Result<Vec<u8>> {
        let socket = self.socket(fd)?;
        if socket.received.is_empty() {
            let has_ended = socket.has_received_fin || socket.state == State::Broken;
            return match socket.error.take() {
                None if has_ended => Ok(Vec::new()),
                error => Err(error.unwrap_or(EAGAIN)),
            };
        }
        let count = count.min(socket.received.len());
        let bytes = socket.received.make_contiguous()[..count].to_vec();
        if !peeks && let Some((peer, process)) = socket.peer {
            socket.received.drain(..count);
            self.processes[process].last_read_at = self.now;
            self.announce_space(peer);
        }
        Ok(bytes)
    }

    /// Wakes a writer that waits for space, if there is some.
    fn announce_space(&mut self, fd: Fd) {
        let has_space =
            self.network.sockets.get(&fd).is_some_and(|socket| self.free_bytes(socket) > 0);
        if has_space && self.socket(fd).is_ok_and(|socket| std::mem::take(&mut socket.wants_space))
        {
            self.notify(fd);
        }
    }

    pub(crate) fn shut_down(&mut self, fd: Fd) -> Result {
        let socket = self.socket(fd)?;
        if socket.state != State::Connected {
            return Err(libc::ENOTCONN);
        }
        if !std::mem::replace(&mut socket.has_sent_fin, true) {
            self.queue(fd, Packet::Fin);
        }
        Ok(())
    }

    pub(crate) fn close_socket(&mut self, fd: Fd) {
        let Ok(socket) = self.socket(fd) else { return };
        socket.is_closed = true;
        match &mut socket.state {
            State::Connected if socket.received.is_empty() && !socket.has_sent_fin => {
                self.queue(fd, Packet::Fin);
            }
            State::Connected if !socket.received.is_empty() => {
                // The kernel discards what has not left the host.
                socket.unsent.truncate(1);
                self.queue(fd, Packet::Reset);
            }
            State::Connected if !socket.unsent.is_empty() => {}
            State::Listening(waiting) => {
                let waiting = std::mem::take(waiting);
                self.network.sockets.remove(&fd);
                waiting.into_iter().for_each(|fd| self.close_socket(fd));
            }
            _ => drop(self.network.sockets.remove(&fd)),
        }
    }

    pub(crate) fn socket_readiness(&self, fd: Fd) -> c_int {
        let Some(socket) = self.network.sockets.get(&fd) else { return 0 };
        let flag = |holds: bool, flag: c_int| if holds { flag } else { 0 };
        match &socket.state {
            State::New | State::Connecting => 0,
            State::Listening(waiting) => flag(!waiting.is_empty(), EPOLLIN),
            State::Connected => {
                flag(!socket.received.is_empty(), EPOLLIN)
                    | flag(socket.has_received_fin, EPOLLIN | EPOLLRDHUP)
                    | flag(self.free_bytes(socket) > 0, EPOLLOUT)
            }
            State::Broken => {
                EPOLLIN | EPOLLOUT | EPOLLRDHUP | EPOLLHUP | flag(socket.error.is_some(), EPOLLERR)
            }
        }
    }

    fn link(&self, path: Path) -> Link {
        match self.network.links.get(&(path.from, path.to)) {
            Some(link) if link.port.is_none_or(|port| path.ports.contains(&port)) => *link,
            _ => Link::HEALTHY,
        }
    }

    fn arrival(&mut self, path: Path) -> Duration {
        self.now + self.delay(self.hosts[path.from].hardware.packet_delay + self.link(path).delay)
    }

    fn is_lost(&mut self, path: Path) -> bool {
        let loss_percent = self.link(path).loss_percent;
        let has_power = self.hosts.get(path.to).is_some_and(|host| host.has_power);
        !has_power || (loss_percent > 0 && self.random.u8(..100) < loss_percent)
    }

    /// Reserves the link for the socket's first packet, if that has to wait for the bandwidth. Returns
    /// when it has passed.
    fn take_turn(&mut self, fd: Fd, path: Path) -> Option<Duration> {
        let bytes_per_second = self.link(path).bytes_per_second?;
        let socket = self.network.sockets.get_mut(&fd)?;
        let (at, Packet::Data(bytes)) = socket.unsent.front_mut()? else {
            return None;
        };
        if std::mem::replace(&mut socket.has_had_turn, true) {
            return None;
        }

        let length = bytes.len().min(PACKET_BYTES_MAX);
        if length < bytes.len() {
            let rest = (*at, Packet::Data(bytes.split_off(length)));
            socket.unsent.insert(1, rest);
        }
        let busy_until = self.network.busy_until.entry((path.from, path.to)).or_default();
        *busy_until =
            self.now.max(*busy_until) + Duration::from_secs(length as u64) / bytes_per_second;
        Some(*busy_until)
    }

    fn queue(&mut self, fd: Fd, packet: Packet) {
        let at = self.arrival(self.network.sockets[&fd].path());
        let Ok(socket) = self.socket(fd) else { return };
        socket.unsent.pop_front_if(|(_, packet)| matches!(packet, Packet::Keepalive));
        socket.unsent.push_back((at, packet));
        if socket.unsent.len() == 1 {
            self.schedule(at, Event::Transmit(fd));
        }
    }

    /// Delivers the socket's packets that are due, up to the first that is lost.
    pub(crate) fn transmit(&mut self, fd: Fd) {
        while let Some(socket) = self.network.sockets.get(&fd) {
            let Some((at, packet)) = socket.unsent.front() else {
                if socket.is_closed {
                    self.network.sockets.remove(&fd);
                }
                return;
            };
            if *at > self.now {
                return self.schedule(*at, Event::Transmit(fd));
            }
            let (path, is_firewalled) = (socket.path(), socket.is_firewalled);
            if self.link(path).is_refused {
                return self.break_connection(fd, libc::ECONNRESET);
            }
            let is_open = |fd: &Fd| {
                let peer = self.network.sockets.get(fd);
                peer.is_some_and(|peer| peer.state != State::Broken && !peer.is_closed)
            };
            let receiver = match packet {
                Packet::Syn => self.listener(path.to, socket.remote.port()),
                _ => socket.peer.map(|(peer, _)| peer).filter(is_open),
            };
            // Data arrives even if its acknowledgement is lost, but further data waits.
            let needs_answer = receiver.is_none()
                || socket.lacks_acknowledgement
                || matches!(packet, Packet::Syn | Packet::Keepalive);
            if let Some(passed_at) = self.take_turn(fd, path) {
                return self.schedule(passed_at, Event::Transmit(fd));
            }
            let is_answer_lost = self.is_lost(path.reversed());
            if is_firewalled || self.is_lost(path) || (needs_answer && is_answer_lost) {
                return self.retransmit_later(fd);
            }
            let Ok(socket) = self.socket(fd) else { return };
            socket.lost_since = None;
            socket.has_had_turn = false;
            socket.lacks_acknowledgement = is_answer_lost && !socket.has_proxy;
            match (socket.unsent.pop_front(), receiver) {
                (Some((_, packet)), Some(receiver)) => self.deliver(fd, packet, receiver),
                // Both sides have closed the connection.
                (Some((_, Packet::Fin)), None) if socket.has_received_fin => {}
                _ => {
                    let at = self.arrival(path.reversed());
                    self.schedule(at, Event::Reset(fd));
                }
            }
        }
    }

    fn retransmit_later(&mut self, fd: Fd) {
        let now = self.now;
        let Ok(socket) = self.socket(fd) else { return };
        let since = *socket.lost_since.get_or_insert(now);
        let end = since + socket.options.user_timeout.unwrap_or(UNACKNOWLEDGED_MAX);
        if now >= end {
            return self.break_connection(fd, libc::ETIMEDOUT);
        }
        let is_syn = socket.state == State::Connecting;
        let shortest = if is_syn { RETRANSMIT_SYN_MIN } else { RETRANSMIT_MIN };
        let at = now + (now - since + shortest).min(RETRANSMIT_MAX);
        self.schedule(at.min(end), Event::Transmit(fd));
    }

    fn deliver(&mut self, from: Fd, packet: Packet, to: Fd) {
        if let Packet::Data(bytes) = &packet
            && let Ok(sender) = self.socket(from)
        {
            sender.unsent_bytes -= bytes.len();
        }
        let sender = (from, self.network.sockets[&from].process);
        let Ok(socket) = self.socket(to) else { return };
        match packet {
            Packet::Syn => self.add_connection(from, to),
            Packet::SynAck => (socket.state, socket.peer) = (State::Connected, Some(sender)),
            Packet::Data(bytes) => {
                socket.received.extend(bytes);
                self.announce_space(from);
            }
            Packet::Keepalive => return,
            Packet::Fin => socket.has_received_fin = true,
            Packet::Reset => self.break_connection(to, libc::ECONNRESET),
        }
        self.notify(to);
    }

    fn add_connection(&mut self, client: Fd, listener: Fd) {
        let fd = self.next_fd();
        let (from, to) = (&self.network.sockets[&client], &self.network.sockets[&listener]);
        let socket = Socket {
            remote: from.local,
            state: State::Connected,
            peer: Some((client, from.process)),
            ..Socket::new(to.host, to.process, from.remote, from.has_proxy)
        };
        self.network.sockets.insert(fd, socket);
        self.queue(fd, Packet::SynAck);
        if let Ok(Socket { state: State::Listening(waiting), .. }) = self.socket(listener) {
            waiting.push_back(fd);
        }
    }

    pub(crate) fn send_keepalive(&mut self, fd: Fd) {
        if let Ok(socket) = self.socket(fd)
            && let (State::Connected, Some(interval)) =
                (&socket.state, socket.options.keepalive_interval)
        {
            if socket.unsent.is_empty() {
                self.queue(fd, Packet::Keepalive);
            }
            self.schedule(self.now + interval, Event::Keepalive(fd));
        }
    }

    pub(crate) fn break_connection(&mut self, fd: Fd, error: c_int) {
        let Ok(socket) = self.socket(fd) else { return };
        socket.error = match std::mem::replace(&mut socket.state, State::Broken) {
            State::Broken => return,
            State::Connecting if error == libc::ECONNRESET => Some(libc::ECONNREFUSED),
            _ => Some(error),
        };
        socket.unsent.clear();
        if socket.is_closed {
            self.network.sockets.remove(&fd);
        }
        self.notify(fd);
    }

    pub(crate) fn reset_connections(&mut self, host: HostId, other: HostId) {
        let between = |socket: &Socket| socket.host == host && socket.remote_host() == other;
        let sockets = self.network.sockets.iter().filter(|(_, socket)| between(socket));
        let pairs: Vec<_> =
            sockets.filter_map(|(fd, socket)| Some((*fd, socket.peer?.0))).collect();
        for (fd, peer) in pairs {
            self.break_connection(fd, libc::ECONNRESET);
            if let Ok(peer) = self.socket(peer) {
                peer.is_firewalled = true;
            }
        }
    }
}
