//! A server that only replicates: the work of a write that no ZooKeeper server can avoid.
//!
//! Followers forward requests. The leader sends them to all followers, every member writes them to
//! a file and syncs it, and the client gets its reply once a quorum has done so. The messages and
//! files have about the real sizes. But a batch is one block of bytes: there is no tree, session,
//! checksum or election. Each member has one thread for all sockets, and one for its file.

use crate::floor::{BareLog, Replies};
use nix::sys::epoll::{Epoll, EpollCreateFlags, EpollEvent, EpollFlags, EpollTimeout};
use std::collections::VecDeque;
use std::io::{self, Read, Write};
use std::mem;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::unix::net::UnixStream;
use std::sync::{Arc, Mutex, PoisonError, mpsc};

/// A transaction in the log is this much longer than its request.
const TRANSACTION_EXTRA_BYTES: usize = 45;
/// A follower writes up to this many bytes without its log thread, as the real server does.
const DIRECT_BYTES_MAX: usize = 1 << 10;

/// A message is its kind, a number, and bytes after their length.
const HEADER_BYTES: usize = 1 + 8 + 4;
/// The number counts the requests in the message.
const REQUESTS: u8 = 1;
/// The number is the batch's.
const PROPOSAL: u8 = 2;
const ACK: u8 = 3;
/// The number counts all committed requests of the receiver's clients.
const COMMIT: u8 = 4;

/// Keys of events. The others are indexes of connections.
const LISTENER: u64 = u64::MAX;
const SYNCED: u64 = u64::MAX - 1;

/// A member's role.
#[derive(Clone, Copy, Debug, serde::Serialize, serde::Deserialize)]
pub(crate) enum Role {
    /// The first connections to it are those of its followers.
    Leader {
        followers: usize,
    },
    Follower {
        leader: SocketAddr,
    },
}

struct Connection {
    socket: TcpStream,
    /// Received bytes that are not processed yet.
    input: Vec<u8>,
    output: Vec<u8>,
    replies: Replies,
}

/// A member. The arrays of the leader have an item for each follower, and its own last.
pub(crate) struct Member {
    is_leader: bool,
    epoll: Epoll,
    /// Those to other members come first.
    connections: Vec<Connection>,
    peer_count: usize,
    /// Requests that are not forwarded or proposed yet, and their number.
    batch: (Vec<u8>, u64),
    /// The last batch that a follower has received, and the bytes that are not logged yet.
    to_log: (u64, Vec<u8>),
    /// Replies that wait for a commit: the number of requests up to them, and their connection.
    waiting: VecDeque<(u64, usize, Vec<u8>)>,
    /// Requests so far from the clients of each member.
    received: Vec<u64>,
    /// The last batch that each member has synced.
    durable: Vec<u64>,
    /// `received` after each batch that is not committed yet.
    proposals: VecDeque<Vec<u64>>,
    committed: u64,
    log: Log,
}

impl Member {
    /// Creates the log, and connects a follower to its leader.
    pub(crate) fn new(role: Role) -> io::Result<Self> {
        let (is_leader, peer_count) = match role {
            Role::Leader { followers } => (true, followers),
            Role::Follower { .. } => (false, 1),
        };
        let mut member = Member {
            is_leader,
            epoll: Epoll::new(EpollCreateFlags::empty())?,
            connections: Vec::new(),
            peer_count,
            batch: Default::default(),
            to_log: Default::default(),
            waiting: VecDeque::new(),
            received: vec![0; peer_count + 1],
            durable: vec![0; peer_count + 1],
            proposals: VecDeque::new(),
            committed: 0,
            log: Log::start()?,
        };
        member.epoll.add(&member.log.synced, readable(SYNCED))?;
        if let Role::Follower { leader } = role {
            member.add(TcpStream::connect(leader)?)?;
        }
        Ok(member)
    }

    /// Serves clients until the process is killed.
    pub(crate) fn serve(mut self, listener: &TcpListener) -> io::Result<()> {
        self.epoll.add(listener, readable(LISTENER))?;
        let (mut events, mut buffer) = ([EpollEvent::empty(); 256], vec![0; 256 << 10]);
        loop {
            let count = self.epoll.wait(&mut events, EpollTimeout::NONE)?;
            for event in &events[..count] {
                match event.data() {
                    LISTENER => self.add(listener.accept()?.0)?,
                    SYNCED => {
                        let batch = self.log.next_synced()?;
                        self.note_synced(batch);
                    }
                    index => self.receive(index as usize, &mut buffer)?,
                }
            }
            self.submit_batch()?;
            self.commit();
            self.flush()?;
            self.log_proposals()?;
        }
    }

    fn add(&mut self, socket: TcpStream) -> io::Result<()> {
        socket.set_nodelay(true)?;
        self.epoll.add(&socket, readable(self.connections.len() as u64))?;
        self.connections.push(Connection {
            socket,
            input: Vec::new(),
            output: Vec::new(),
            replies: Replies::default(),
        });
        Ok(())
    }

    fn receive(&mut self, index: usize, buffer: &mut [u8]) -> io::Result<()> {
        let connection = &mut self.connections[index];
        let Ok(length @ 1..) = connection.socket.read(buffer) else {
            return Ok(self.epoll.delete(&connection.socket)?);
        };
        let mut input = mem::take(&mut connection.input);
        input.extend_from_slice(&buffer[..length]);
        let consumed = if index < self.peer_count {
            self.process_messages(index, &input)
        } else {
            let mut replies = Vec::new();
            let (consumed, count) = connection.replies.write(&input, &mut replies)?;
            if count > 0 {
                self.add_requests(self.peer_count, count, &input[..consumed]);
                let received = self.received[self.peer_count];
                self.waiting.push_back((received, index, replies));
            }
            consumed
        };
        input.drain(..consumed);
        self.connections[index].input = input;
        Ok(())
    }

    /// Returns the length of the complete messages.
    fn process_messages(&mut self, peer: usize, input: &[u8]) -> usize {
        let mut rest = input;
        while let Some((kind, number, bytes)) = parse_message(rest) {
            match kind {
                REQUESTS => self.add_requests(peer, number, bytes),
                PROPOSAL => {
                    self.to_log.0 = number;
                    self.to_log.1.extend_from_slice(bytes);
                }
                ACK => self.durable[peer] = number,
                _ => self.answer(number),
            }
            rest = &rest[HEADER_BYTES + bytes.len()..];
        }
        input.len() - rest.len()
    }

    fn add_requests(&mut self, member: usize, count: u64, bytes: &[u8]) {
        self.received[member] += count;
        self.batch.0.extend_from_slice(bytes);
        self.batch.1 += count;
    }

    /// Forwards or proposes the requests that have arrived.
    fn submit_batch(&mut self) -> io::Result<()> {
        let (mut bytes, count @ 1..) = mem::take(&mut self.batch) else {
            return Ok(());
        };
        if !self.is_leader {
            self.queue(0, REQUESTS, count, &bytes);
            return Ok(());
        }
        bytes.resize(bytes.len() + count as usize * TRANSACTION_EXTRA_BYTES, 1);
        self.proposals.push_back(self.received.clone());
        let batch = self.committed + self.proposals.len() as u64;
        for peer in 0..self.peer_count {
            self.queue(peer, PROPOSAL, batch, &bytes);
        }
        self.flush()?;
        self.log.write(batch, bytes)
    }

    fn log_proposals(&mut self) -> io::Result<()> {
        let (batch, bytes) = mem::take(&mut self.to_log);
        if bytes.is_empty() {
            return Ok(());
        }
        if bytes.len() > DIRECT_BYTES_MAX || !self.log.is_idle() {
            return self.log.write(batch, bytes);
        }
        self.log.write_directly(&bytes)?;
        self.note_synced(batch);
        self.flush()
    }

    fn note_synced(&mut self, batch: u64) {
        if self.is_leader {
            self.durable[self.peer_count] = batch;
        } else {
            self.queue(0, ACK, batch, &[]);
        }
    }

    /// Commits the batches that a quorum has synced.
    fn commit(&mut self) {
        let mut durable = self.durable.clone();
        durable.sort_unstable();
        let last = durable[(durable.len() - 1) / 2];
        let count = last - mem::replace(&mut self.committed, last);
        let Some(received) = self.proposals.drain(..count as usize).next_back() else {
            return;
        };
        for (peer, requests) in received[..self.peer_count].iter().enumerate() {
            self.queue(peer, COMMIT, *requests, &[]);
        }
        self.answer(received[self.peer_count]);
    }

    fn answer(&mut self, committed_requests: u64) {
        while let Some((_, index, replies)) =
            self.waiting.pop_front_if(|it| it.0 <= committed_requests)
        {
            // The client may have disconnected.
            let _ = self.connections[index].socket.write_all(&replies);
        }
    }

    fn queue(&mut self, peer: usize, kind: u8, number: u64, bytes: &[u8]) {
        let output = &mut self.connections[peer].output;
        output.push(kind);
        output.extend_from_slice(&number.to_be_bytes());
        output.extend_from_slice(&(bytes.len() as u32).to_be_bytes());
        output.extend_from_slice(bytes);
    }

    /// Never blocks for long: the clients' outstanding requests fit into the sockets' buffers.
    fn flush(&mut self) -> io::Result<()> {
        for peer in self.connections.iter_mut().take(self.peer_count) {
            peer.socket.write_all(&peer.output)?;
            peer.output.clear();
        }
        Ok(())
    }
}

fn readable(key: u64) -> EpollEvent {
    EpollEvent::new(EpollFlags::EPOLLIN, key)
}

fn parse_message(input: &[u8]) -> Option<(u8, u64, &[u8])> {
    let (kind, rest) = input.split_first()?;
    let (number, rest) = rest.split_first_chunk()?;
    let (length, rest) = rest.split_first_chunk()?;
    let bytes = rest.get(..u32::from_be_bytes(*length) as usize)?;
    Some((*kind, u64::from_be_bytes(*number), bytes))
}

/// A file and its thread. Batches that arrive during a sync share the next one.
struct Log {
    file: Arc<Mutex<BareLog>>,
    batches: mpsc::Sender<(u64, Vec<u8>)>,
    /// Receives the number of the last batch after each sync, and ends if the thread fails.
    synced: UnixStream,
    /// The last batch that was passed to the thread, until it is synced.
    unsynced: Option<u64>,
}

impl Log {
    fn start() -> io::Result<Self> {
        let file = Arc::new(Mutex::new(BareLog::new()?));
        let (batches, received) = mpsc::channel::<(u64, Vec<u8>)>();
        let (synced, mut report) = UnixStream::pair()?;
        let shared = Arc::clone(&file);
        std::thread::spawn(move || -> io::Result<()> {
            while let Ok((mut last, mut bytes)) = received.recv() {
                for (batch, more) in received.try_iter() {
                    last = batch;
                    bytes.extend_from_slice(&more);
                }
                append(&shared, &bytes)?;
                report.write_all(&last.to_be_bytes())?;
            }
            Ok(())
        });
        Ok(Log { file, batches, synced, unsynced: None })
    }

    fn is_idle(&self) -> bool {
        self.unsynced.is_none()
    }

    fn write_directly(&self, bytes: &[u8]) -> io::Result<()> {
        append(&self.file, bytes)
    }

    fn write(&mut self, batch: u64, bytes: Vec<u8>) -> io::Result<()> {
        self.unsynced = Some(batch);
        self.batches.send((batch, bytes)).map_err(io::Error::other)
    }

    fn next_synced(&mut self) -> io::Result<u64> {
        let mut batch = [0; 8];
        self.synced.read_exact(&mut batch)?;
        let batch = u64::from_be_bytes(batch);
        self.unsynced.take_if(|last| *last == batch);
        Ok(batch)
    }
}

fn append(file: &Mutex<BareLog>, bytes: &[u8]) -> io::Result<()> {
    let mut file = file.lock().unwrap_or_else(PoisonError::into_inner);
    file.append(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use harness::wire::create_mode;
    use harness::{Client, Connect, connect_tcp};
    use std::time::Duration;

    fn listen() -> (TcpListener, SocketAddr) {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let address = listener.local_addr().expect("an address");
        (listener, address)
    }

    #[test]
    fn a_write_is_answered_only_once_a_quorum_has_synced_it() {
        let ((for_leader, leader), (for_follower, address)) = (listen(), listen());
        let first = Member::new(Role::Leader { followers: 2 }).expect("a leader");
        let second = Member::new(Role::Follower { leader }).expect("a follower");
        let _silent_follower = TcpStream::connect(leader).expect("a connection");
        let logs = [&first, &second].map(|member| Arc::clone(&member.log.file));
        std::thread::spawn(move || first.serve(&for_leader));
        std::thread::spawn(move || second.serve(&for_follower));
        for (address, log) in [address, leader].into_iter().zip(logs) {
            let socket = connect_tcp(address).expect("a connection");
            let mut client = Client::open(socket, &Connect::default()).expect("a session");
            let stalled_disk = log.lock().expect("the log");
            let (done, answer) = mpsc::channel();
            std::thread::spawn(move || {
                done.send(client.create("/a", b"", create_mode::PERSISTENT).ok())
            });
            assert!(answer.recv_timeout(Duration::from_millis(100)).is_err());
            drop(stalled_disk);
            assert_eq!(answer.recv(), Ok(Some(0)));
        }
    }
}
