//! The network between members. Learners' connections keep the order of messages but can break.
//! Election notifications can be lost and duplicated.

use super::disk::Tree;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::{Index, IndexMut};
use std::rc::Rc;
use zk_protocol::ids::Zxid;
use zk_zab::wire::{FromLearner, LeaderHeartbeat};
use zk_zab::{Batch, Config, Entry, LeaderMessage, LearnerConn, LearnerMessage, Notification};

/// A message on a learner's connection.
pub(crate) enum Packet {
    FromLearner(LearnerMessage),
    FromLeader(LeaderMessage),
    /// SNAP, the tree, and the configuration in it.
    Snapshot(Zxid, Rc<Tree>, Option<Box<Config>>),
    PingAnswer {
        round: i64,
    },
    Heartbeat(Box<LeaderHeartbeat>),
    ForLeases(FromLearner),
    /// The other end has closed the connection.
    Fin,
}

/// Joins consecutive transactions. `None` if there is none.
pub(crate) fn batch_of(entries: &[Entry]) -> Option<Batch> {
    let (mut buffer, mut ranges) = (Vec::new(), Vec::new());
    for entry in entries {
        ranges.push(buffer.len()..buffer.len() + entry.payload.len());
        buffer.extend_from_slice(&entry.payload);
    }
    Batch::new(entries.first()?.zxid, buffer.into(), ranges)
}

/// One end of a learner's connection. The leader's end can also be at an observer master.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum End {
    Learner,
    Leader,
}

impl End {
    pub(crate) fn other(self) -> End {
        match self {
            End::Learner => End::Leader,
            End::Leader => End::Learner,
        }
    }
}

/// The state of one end, with the packets that are in flight to it.
pub(crate) struct Endpoint {
    pub(crate) member: usize,
    pub(crate) is_open: bool,
    /// With arrival times.
    pub(crate) incoming: VecDeque<(u64, Packet)>,
    last_arrival: u64,
    /// Whether the arrival of the first packet is in the event queue.
    pub(crate) is_scheduled: bool,
}

impl Endpoint {
    fn new(member: usize) -> Self {
        Endpoint {
            member,
            is_open: true,
            incoming: VecDeque::new(),
            last_arrival: 0,
            is_scheduled: false,
        }
    }

    /// Removes the first packet if it has arrived. Consecutive proposals that have arrived become
    /// one batch, as in one read of a socket.
    pub(crate) fn pop(&mut self, now: u64) -> Option<Packet> {
        let mut entries = Vec::<Entry>::new();
        while let Some((at, Packet::FromLeader(LeaderMessage::Proposals(next)))) =
            self.incoming.front()
            && *at <= now
            && entries.last().is_none_or(|last| last.zxid.next() == next.first())
        {
            entries.extend(next.entries());
            self.incoming.pop_front();
        }
        match batch_of(&entries) {
            Some(batch) => Some(Packet::FromLeader(LeaderMessage::Proposals(batch))),
            None => Some(self.incoming.pop_front_if(|(at, _)| *at <= now)?.1),
        }
    }

    /// Appends a packet. Returns its arrival time if the caller must schedule it.
    pub(crate) fn push(&mut self, at: u64, packet: Packet) -> Option<u64> {
        self.last_arrival = self.last_arrival.max(at);
        self.incoming.push_back((self.last_arrival, packet));
        (!std::mem::replace(&mut self.is_scheduled, true)).then_some(self.last_arrival)
    }
}

/// A learner's connection to its leader.
pub(crate) struct Connection {
    ends: [Endpoint; 2],
    /// Nothing arrives any more, although neither end has closed it.
    pub(crate) is_broken: bool,
    /// A fault has removed a message.
    pub(crate) is_tampered: bool,
}

impl Index<End> for Connection {
    type Output = Endpoint;

    fn index(&self, end: End) -> &Endpoint {
        &self.ends[end as usize]
    }
}

impl IndexMut<End> for Connection {
    fn index_mut(&mut self, end: End) -> &mut Endpoint {
        &mut self.ends[end as usize]
    }
}

#[derive(Default)]
pub(crate) struct Network {
    pub(crate) connections: BTreeMap<LearnerConn, Connection>,
    opened: u64,
    /// Pairs of sender and receiver between which nothing arrives.
    pub(crate) blocked: BTreeSet<(usize, usize)>,
    /// The latest notification of each sender to each receiver that has not arrived yet.
    pub(crate) notifications: BTreeMap<(usize, usize), Notification>,
}

impl Network {
    pub(crate) fn open(&mut self, learner: usize, leader: usize) -> LearnerConn {
        self.opened += 1;
        let conn = LearnerConn(self.opened);
        let connection = Connection {
            ends: [Endpoint::new(learner), Endpoint::new(leader)],
            is_broken: false,
            is_tampered: false,
        };
        self.connections.insert(conn, connection);
        conn
    }

    pub(crate) fn is_blocked(&self, from: usize, to: usize) -> bool {
        self.blocked.contains(&(from, to))
    }

    pub(crate) fn block(&mut self, from: usize, to: usize) {
        self.blocked.insert((from, to));
    }

    pub(crate) fn block_both_ways(&mut self, one: usize, other: usize) {
        self.block(one, other);
        self.block(other, one);
    }

    pub(crate) fn heal(&mut self) {
        self.blocked.clear();
    }

    /// Removes a proposal that is in flight. False if there is none.
    pub(crate) fn skip_proposal(&mut self) -> bool {
        let is_proposal = |packet: &(u64, Packet)| {
            matches!(packet.1, Packet::FromLeader(LeaderMessage::Proposals(_)))
        };
        self.connections.values_mut().any(|connection| {
            let packets = &mut connection[End::Learner].incoming;
            let found = packets.iter().position(is_proposal);
            let is_removed = found.is_some_and(|index| packets.remove(index).is_some());
            connection.is_tampered |= is_removed;
            is_removed
        })
    }
}
