//! The packets that Apache's server does not have. `docs/inside/formats.md` specifies them.
//!
//! All fields are in a packet's data. A reader ignores the bytes after the fields that it knows, so a
//! later version can append more.

use super::packet::{PacketType, QuorumPacket};
use crate::consensus::LearnerConn;
use std::time::Duration;
use zk_protocol::dialect::Dialect;
use zk_protocol::ids::SessionId;
use zk_protocol::jute::{JuteError, Reader, Writer};

/// Stands for a number that is absent.
const NONE: i64 = -1;

/// A session, and its timeout in milliseconds.
pub type ActiveSession = (SessionId, i32);

/// REPORT: a learner's active sessions. It answers each PING with one, and sends more in between if
/// connections wait for a [`Lease`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// The number of the leader's newest ping that the learner has received.
    pub stamp: i64,
    /// Set if a follower relays the report of this observer.
    pub observer: Option<LearnerConn>,
    /// Those of the member that the report is from.
    pub resources: Resources,
    /// The sessions.
    pub sessions: Vec<ActiveSession>,
}

/// The disk space and memory of one member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Resources {
    /// It has less free space than its reserve.
    pub is_disk_low: bool,
    /// The largest tree that its memory can hold. `None`: it has no limit, or is not measured yet.
    pub capacity_bytes: Option<u64>,
}

/// LEASE: the answer to the oldest [`Report`] that has none yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lease {
    /// For how long the reported sessions may be answered, from when the report was sent.
    pub length_ms: i64,
    /// What all voters can do. Any dialect of Apache's arrives as [`Dialect::Apache34`].
    pub voters: Dialect,
    /// The reported sessions that get no lease.
    pub refused: Vec<SessionId>,
}

/// HEARTBEAT. The connections' tasks exchange it, and the engine never sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Heartbeat {
    /// The sender's next bytes follow within this time, so members may have different settings. `None`
    /// withdraws the last announcement.
    pub timeout: Option<Duration>,
}

/// A packet with the fields that `write` appends.
pub(super) fn packet(kind: PacketType, write: impl FnOnce(&mut Writer)) -> QuorumPacket {
    let mut data = Writer::new();
    write(&mut data);
    QuorumPacket { kind, zxid: 0, data: Some(data.into_vec().into()), auth: None }
}

fn write_optional(value: Option<u64>, out: &mut Writer) {
    out.long(value.map_or(NONE, |value| i64::try_from(value).unwrap_or(i64::MAX)));
}

fn read_optional(input: &mut Reader<'_>) -> Result<Option<u64>, JuteError> {
    Ok(u64::try_from(input.long()?).ok())
}

impl Report {
    pub(super) fn write(&self, out: &mut Writer) {
        out.long(self.stamp);
        write_optional(self.observer.map(|conn| conn.0), out);
        out.boolean(self.resources.is_disk_low);
        write_optional(self.resources.capacity_bytes, out);

        out.count(self.sessions.len());
        for (session, timeout_ms) in &self.sessions {
            out.long(session.0);
            out.int(*timeout_ms);
        }
    }

    pub(super) fn read(input: &mut Reader<'_>) -> Result<Self, JuteError> {
        let stamp = input.long()?;
        let observer = read_optional(input)?.map(LearnerConn);
        let resources =
            Resources { is_disk_low: input.boolean()?, capacity_bytes: read_optional(input)? };

        let mut sessions = Vec::new();
        for _ in 0..input.count()? {
            sessions.push((SessionId(input.long()?), input.int()?));
        }
        Ok(Report { stamp, observer, resources, sessions })
    }
}

impl Lease {
    pub(super) fn write(&self, out: &mut Writer) {
        out.long(self.length_ms);
        out.nested(|announcement| self.voters.write_announcement(announcement));

        out.count(self.refused.len());
        for session in &self.refused {
            out.long(session.0);
        }
    }

    pub(super) fn read(input: &mut Reader<'_>) -> Result<Self, JuteError> {
        let length_ms = input.long()?;
        let voters = Dialect::read_announcement(input.buffer()?).unwrap_or(Dialect::Apache34);

        let mut refused = Vec::new();
        for _ in 0..input.count()? {
            refused.push(SessionId(input.long()?));
        }
        Ok(Lease { length_ms, voters, refused })
    }
}

impl Heartbeat {
    /// Encodes the heartbeat.
    #[must_use]
    pub fn encode(self) -> QuorumPacket {
        let timeout_ms = self.timeout.map_or(0, |timeout| timeout.as_millis());
        packet(PacketType::HEARTBEAT, |out| out.int(i32::try_from(timeout_ms).unwrap_or(i32::MAX)))
    }

    /// Decodes a packet of the type HEARTBEAT.
    ///
    /// # Errors
    /// Its data is too short.
    pub fn decode(packet: &QuorumPacket) -> Result<Self, JuteError> {
        let timeout_ms = Reader::new(packet.data.as_deref().unwrap_or_default()).int()?;
        let timeout =
            (timeout_ms > 0).then(|| Duration::from_millis(timeout_ms.unsigned_abs().into()));
        Ok(Heartbeat { timeout })
    }
}
