//! The bytes that members exchange: election notifications, and the packets between a leader and
//! its learners. Sources: `QuorumCnxManager.java`, `FastLeaderElection.java`, `Leader.java`,
//! `LearnerHandler.java`, `Learner.java`. `docs/inside/formats.md` lists what Zabra adds.

mod extensions;
mod hello;
mod messages;
mod notification;
mod packet;
mod proposals;

pub use extensions::{
    ActiveSession, Grant, LeaderHeartbeat, LearnerHeartbeat, LeaseTable, Leases, Ping, ProcessId,
    Report, Resources, SessionLease,
};
pub use hello::{Hello, HelloError};
pub use messages::{FromLeader, FromLearner, PacketError};
pub use notification::{NotificationError, decode_notification, encode_notification};
pub use packet::{PacketType, QuorumPacket};
pub use proposals::{BatchEncoder, read_proposals, write_proposal};

/// The longest election frame, in bytes. Source: `QuorumCnxManager.java` PACKETMAXSIZE.
pub const ELECTION_FRAME_MAX: usize = 512 * 1024;
/// The length of a packet with a small write, to estimate the number of packets in a buffer.
pub const USUAL_PACKET_BYTES: usize = 160;
/// The version of the leader-learner protocol since ZooKeeper 3.4.
/// Source: `Learner.java` registerWithLeader.
pub(crate) const ZAB_PROTOCOL_VERSION: i32 = 0x10000;
/// Ends the snapshot that follows SNAP. Source: `LearnerHandler.java` run.
pub const SNAPSHOT_SIGNATURE: &str = "BenWasHere";
