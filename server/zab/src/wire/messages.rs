//! The messages between a leader and its learners.

use super::ZAB_PROTOCOL_VERSION;
use super::extensions::{self, ActiveSession, LeaderHeartbeat, LearnerHeartbeat, LeaseTable};
use super::packet::{PacketType, QuorumPacket};
use crate::consensus::{Entry, LeaderMessage, LearnerMessage};
use bytes::{Buf as _, Bytes};
use std::sync::Arc;
use zk_protocol::client::{Id, OpCode};
use zk_protocol::dialect::{Capability, Dialect};
use zk_protocol::ids::{Epoch, ServerId, SessionId, Xid, Zxid};
use zk_protocol::jute::{JuteError, Reader, Writer};
use zk_protocol::server_list::Role;
use zk_protocol::txn::Resumption;

/// Why a packet is invalid. The receiver closes the connection.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PacketError {
    /// The type is not allowed in this direction.
    #[error("unexpected packet of type {}", .0.0)]
    Type(PacketType),
    /// The content does not match the type.
    #[error("the content of a packet of type {} is malformed: {source}", kind.0)]
    Content {
        /// The packet's type.
        kind: PacketType,
        /// The problem.
        source: JuteError,
    },
}

/// A message from a learner to its leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FromLearner {
    /// For consensus.
    Zab(LearnerMessage),
    /// The reply to PING on a link without heartbeats.
    Ping {
        /// The ping's number (`Learner.java` ping returns its zxid).
        round: i64,
        /// The sessions that were active since the last ping.
        sessions: Vec<ActiveSession>,
    },
    /// HEARTBEAT: replaces [`FromLearner::Ping`] between Zabra's members. Boxed to keep all messages small.
    Heartbeat(Box<LearnerHeartbeat>),
    /// `LEASE_TABLE`.
    LeaseTable(Box<LeaseTable>),
    /// `SESSION_MOVED`: the learner has closed the connection that [`FromLeader::SessionMoved`] names.
    SessionMoved {
        /// From the leader's message.
        marker: Zxid,
    },
    /// DIGEST: the answer to [`FromLeader::DigestRequest`], or a request for a comparison.
    Digest {
        /// The last transaction in the tree.
        zxid: Zxid,
        /// The tree's digest.
        digest: i64,
    },
    /// REVALIDATE: asks whether a session is alive.
    Revalidate {
        /// The session.
        session: SessionId,
        /// Its timeout in milliseconds.
        timeout_ms: i32,
    },
    /// REQUEST: a client's request.
    Request {
        /// The client's session.
        session: SessionId,
        /// The request's number, set by the client.
        cxid: Xid,
        /// The operation.
        op: OpCode,
        /// The request's record.
        body: Bytes,
        /// The client's identities.
        auth: Arc<[Id]>,
    },
}

/// A message from a leader to a learner.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FromLeader {
    /// For consensus. After SNAP, the snapshot follows the packet.
    Zab(LeaderMessage),
    /// The reply to REVALIDATE.
    Revalidated {
        /// The session.
        session: SessionId,
        /// Whether and how its new connection opens.
        answer: Resumption,
    },
    /// SYNC: the leader has sent everything that was committed before the learner's sync request.
    Sync,
    /// `SESSION_MOVED`: the session has left this learner, which must close its connection.
    SessionMoved {
        /// The session.
        session: SessionId,
        /// The transaction of this move, if the leader waits for an answer. Otherwise [`Zxid::ZERO`].
        marker: Zxid,
    },
    /// `DIGEST_REQUEST`: asks for the digest after all earlier commits.
    DigestRequest,
    /// `DIGEST_RESULT`: a quorum has confirmed the sender's digest. Sent only after a
    /// [`FromLearner::Digest`].
    DigestResult {
        /// Whether the learner had another one.
        differs: bool,
    },
    /// HEARTBEAT: replaces PING between Zabra's members. Boxed to keep all messages small.
    Heartbeat(Box<LeaderHeartbeat>),
}

fn write_sessions(sessions: &[ActiveSession]) -> Vec<u8> {
    let mut data = Writer::new();
    for active in sessions {
        data.long(active.session.0);
        data.int(active.timeout_ms);
    }
    data.into_vec()
}

fn read_sessions(input: &mut Reader<'_>) -> Result<Vec<ActiveSession>, JuteError> {
    let mut sessions = Vec::new();
    while !input.is_empty() {
        let (session, timeout_ms) = (SessionId(input.long()?), input.int()?);
        sessions.push(ActiveSession { session, timeout_ms, silent_ms: 0 });
    }
    Ok(sessions)
}

fn packet(kind: PacketType, zxid: i64, data: Option<Vec<u8>>) -> QuorumPacket {
    QuorumPacket { kind, zxid, data: data.map(Bytes::from), auth: None }
}

/// The dialect that follows Apache's fields in the first packet of each side. Apache's members ignore it
/// (`LearnerHandler.java` run, `Learner.java` registerWithLeader).
fn read_dialect(rest: &[u8]) -> Dialect {
    Dialect::read_announcement(rest).unwrap_or(Dialect::Apache35)
}

fn write_request_data(session: SessionId, cxid: Xid, op: OpCode, body: &[u8], out: &mut Writer) {
    out.long(session.0);
    out.int(cxid.0);
    out.int(op.0);
    out.raw(body);
}

impl FromLearner {
    /// What a link needs for this message. `None` if Apache's server has it.
    #[must_use]
    pub fn capability(&self) -> Option<Capability> {
        match self {
            FromLearner::Heartbeat(_) | FromLearner::LeaseTable(_) => Some(Capability::Heartbeats),
            FromLearner::SessionMoved { .. } => Some(Capability::SessionMoves),
            FromLearner::Digest { .. } => Some(Capability::DigestComparison),
            FromLearner::Zab(_)
            | FromLearner::Ping { .. }
            | FromLearner::Revalidate { .. }
            | FromLearner::Request { .. } => None,
        }
    }

    /// Appends the packet of a [`FromLearner::Request`], without a copy in between.
    pub fn write_request(
        session: SessionId,
        cxid: Xid,
        op: OpCode,
        body: &[u8],
        auth: &[Id],
        out: &mut Writer,
    ) {
        /// The other fields, with the identities of a usual client.
        const OTHER_BYTES: usize = 256;
        // Otherwise the identities would double the buffer after a large body.
        out.reserve(body.len() + OTHER_BYTES);
        out.int(PacketType::REQUEST.0);
        out.long(-1);
        out.nested(|data| write_request_data(session, cxid, op, body, data));
        out.vector(auth);
    }

    /// Encodes the message.
    #[must_use]
    pub fn encode(self) -> QuorumPacket {
        match self {
            FromLearner::Zab(LearnerMessage::Info {
                id,
                role,
                accepted_epoch,
                config_version,
                dialect,
            }) => {
                let mut data = Writer::new();
                data.long(id.0);
                data.int(ZAB_PROTOCOL_VERSION);
                data.long(config_version);
                dialect.write_announcement(&mut data);
                let kind = match role {
                    Role::Participant => PacketType::FOLLOWER_INFO,
                    Role::Observer => PacketType::OBSERVER_INFO,
                };
                packet(kind, accepted_epoch.start().0, Some(data.into_vec()))
            }
            FromLearner::Zab(LearnerMessage::AckEpoch { last_logged, current_epoch }) => {
                // 32 bits on the wire, as in `Learner.java`; an epoch is half of a zxid.
                #[allow(clippy::cast_possible_truncation)]
                let epoch = current_epoch.map_or(-1, |epoch| epoch.0 as i32);
                // Only -1 keeps a first answer out of a Java leader's quorum. But a former observer
                // finds -1 among its cached transactions (`Learner.syncWithLeader` up to 3.9.3),
                // and would never send its snapshot.
                let no_log = if current_epoch.is_some() { -1 } else { -2 };
                packet(
                    PacketType::ACK_EPOCH,
                    last_logged.map_or(no_log, |zxid| zxid.0),
                    Some(epoch.to_be_bytes().to_vec()),
                )
            }
            FromLearner::Zab(LearnerMessage::Ack { zxid }) => packet(PacketType::ACK, zxid.0, None),
            FromLearner::Ping { round, sessions } => {
                packet(PacketType::PING, round, Some(write_sessions(&sessions)))
            }
            FromLearner::Heartbeat(heartbeat) => {
                extensions::packet(PacketType::HEARTBEAT, |out| heartbeat.write(out))
            }
            FromLearner::LeaseTable(table) => {
                extensions::packet(PacketType::LEASE_TABLE, |out| table.write(out))
            }
            FromLearner::SessionMoved { marker } => {
                extensions::packet(PacketType::SESSION_MOVED, |out| out.long(marker.0))
            }
            FromLearner::Digest { zxid, digest } => extensions::packet(PacketType::DIGEST, |out| {
                out.long(zxid.0);
                out.long(digest);
            }),
            FromLearner::Revalidate { session, timeout_ms } => {
                let mut data = Writer::new();
                data.long(session.0);
                data.int(timeout_ms);
                packet(PacketType::REVALIDATE, -1, Some(data.into_vec()))
            }
            FromLearner::Request { session, cxid, op, body, auth } => {
                let length = size_of_val(&(session, cxid, op)) + body.len();
                let mut data = Writer::append_to(Vec::with_capacity(length));
                write_request_data(session, cxid, op, &body, &mut data);
                QuorumPacket {
                    auth: Some(auth),
                    ..packet(PacketType::REQUEST, -1, Some(data.into_vec()))
                }
            }
        }
    }

    /// Decodes a learner's packet.
    ///
    /// # Errors
    /// [`PacketError`]; the connection must be closed.
    pub fn decode(packet: QuorumPacket) -> Result<Self, PacketError> {
        let kind = packet.kind;
        Self::decode_content(packet)
            .map_err(|source| PacketError::Content { kind, source })?
            .ok_or(PacketError::Type(kind))
    }

    /// Decodes a packet by its type. `None` if a learner may not send that type.
    fn decode_content(packet: QuorumPacket) -> Result<Option<Self>, JuteError> {
        let mut data = packet.data.unwrap_or_default();
        let mut input = Reader::new(&data);
        Ok(Some(match packet.kind {
            PacketType::FOLLOWER_INFO | PacketType::OBSERVER_INFO => {
                let id = ServerId(input.long()?);
                let version = input.int()?;
                if version < ZAB_PROTOCOL_VERSION {
                    return Err(JuteError::BadValue {
                        what: "the protocol version of a learner",
                        value: i64::from(version),
                    });
                }
                FromLearner::Zab(LearnerMessage::Info {
                    id,
                    role: if packet.kind == PacketType::OBSERVER_INFO {
                        Role::Observer
                    } else {
                        Role::Participant
                    },
                    accepted_epoch: Zxid(packet.zxid).epoch(),
                    config_version: if input.is_empty() { 0 } else { input.long()? },
                    dialect: read_dialect(input.rest()),
                })
            }
            PacketType::ACK_EPOCH => {
                let epoch = input.int()?;
                FromLearner::Zab(LearnerMessage::AckEpoch {
                    last_logged: (packet.zxid >= 0).then_some(Zxid(packet.zxid)),
                    current_epoch: (epoch != -1).then_some(Epoch(i64::from(epoch))),
                })
            }
            PacketType::ACK => FromLearner::Zab(LearnerMessage::Ack { zxid: Zxid(packet.zxid) }),
            PacketType::PING => {
                FromLearner::Ping { round: packet.zxid, sessions: read_sessions(&mut input)? }
            }
            PacketType::HEARTBEAT => {
                FromLearner::Heartbeat(Box::new(LearnerHeartbeat::read(&mut input)?))
            }
            PacketType::LEASE_TABLE => {
                FromLearner::LeaseTable(Box::new(LeaseTable::read(&mut input)?))
            }
            PacketType::SESSION_MOVED => FromLearner::SessionMoved { marker: Zxid(input.long()?) },
            PacketType::DIGEST => {
                FromLearner::Digest { zxid: Zxid(input.long()?), digest: input.long()? }
            }
            PacketType::REVALIDATE => FromLearner::Revalidate {
                session: SessionId(input.long()?),
                timeout_ms: input.int()?,
            },
            PacketType::REQUEST => {
                let session = SessionId(input.long()?);
                let cxid = Xid(input.int()?);
                let op = OpCode(input.int()?);
                data.advance(data.len() - input.rest().len());
                FromLearner::Request {
                    session,
                    cxid,
                    op,
                    body: data,
                    auth: packet.auth.unwrap_or_else(|| Arc::from([])),
                }
            }
            _ => return Ok(None),
        }))
    }
}

impl FromLeader {
    /// What a link needs for this message. `None` if Apache's server has it.
    #[must_use]
    pub fn capability(&self) -> Option<Capability> {
        match self {
            FromLeader::Heartbeat(_) => Some(Capability::Heartbeats),
            FromLeader::SessionMoved { .. } => Some(Capability::SessionMoves),
            FromLeader::DigestRequest | FromLeader::DigestResult { .. } => {
                Some(Capability::DigestComparison)
            }
            FromLeader::Revalidated { answer: Resumption::Behind(_), .. } => {
                Some(Capability::EarlyResumes)
            }
            FromLeader::Zab(_) | FromLeader::Revalidated { .. } | FromLeader::Sync => None,
        }
    }

    /// The bytes of the message's packets.
    #[must_use]
    pub fn into_vec(self) -> Vec<u8> {
        use zk_protocol::jute::Record as _;
        let mut out = Writer::new();
        self.encode(|packet| packet.write(&mut out));
        out.into_vec()
    }

    /// Passes the message's packets to `send`. Only proposals can have more than one.
    pub fn encode(self, mut send: impl FnMut(QuorumPacket)) {
        let packet = match self {
            FromLeader::Zab(message) => return encode_zab(message, send),
            FromLeader::Revalidated { session, answer } => {
                let mut data = Writer::new();
                data.long(session.0);
                data.boolean(answer != Resumption::Refused);
                if let Resumption::Fenced(marker) | Resumption::Behind(marker) = answer {
                    data.long(marker.0);
                    data.boolean(matches!(answer, Resumption::Behind(_)));
                }
                packet(PacketType::REVALIDATE, -1, Some(data.into_vec()))
            }
            FromLeader::Sync => packet(PacketType::SYNC, 0, None),
            FromLeader::SessionMoved { session, marker } => {
                extensions::packet(PacketType::SESSION_MOVED, |out| {
                    out.long(session.0);
                    out.long(marker.0);
                })
            }
            FromLeader::DigestRequest => extensions::packet(PacketType::DIGEST_REQUEST, |_| {}),
            FromLeader::DigestResult { differs } => {
                extensions::packet(PacketType::DIGEST_RESULT, |out| out.boolean(differs))
            }
            FromLeader::Heartbeat(heartbeat) => {
                extensions::packet(PacketType::HEARTBEAT, |out| heartbeat.write(out))
            }
        };
        send(packet);
    }

    /// Decodes a leader's packet.
    ///
    /// # Errors
    /// [`PacketError`]; the connection must be closed.
    pub fn decode(packet: QuorumPacket) -> Result<Self, PacketError> {
        let kind = packet.kind;
        Self::decode_content(packet)
            .map_err(|source| PacketError::Content { kind, source })?
            .ok_or(PacketError::Type(kind))
    }

    /// Decodes a packet by its type. `None` if a leader may not send that type.
    fn decode_content(packet: QuorumPacket) -> Result<Option<Self>, JuteError> {
        let zxid = Zxid(packet.zxid);
        let data = packet.data.unwrap_or_default();
        let mut input = Reader::new(&data);
        Ok(Some(FromLeader::Zab(match packet.kind {
            PacketType::LEADER_INFO => {
                let _protocol_version = input.int()?;
                LeaderMessage::Info { epoch: zxid.epoch(), dialect: read_dialect(input.rest()) }
            }
            PacketType::DIFF => LeaderMessage::Diff { zxid },
            PacketType::TRUNC => LeaderMessage::Trunc { zxid },
            PacketType::SNAP => LeaderMessage::Snap { zxid },
            PacketType::PROPOSAL => {
                let payload = data;
                LeaderMessage::Proposals(Entry { zxid, payload }.into())
            }
            PacketType::COMMIT => LeaderMessage::Commit { zxid },
            PacketType::INFORM => LeaderMessage::Inform { zxid, payload: data },
            PacketType::COMMIT_AND_ACTIVATE => {
                LeaderMessage::CommitAndActivate { zxid, leader: ServerId(input.long()?) }
            }
            PacketType::INFORM_AND_ACTIVATE => {
                let leader = ServerId(input.long()?);
                LeaderMessage::InformAndActivate {
                    zxid,
                    payload: data.slice(data.len() - input.rest().len()..),
                    leader,
                }
            }
            PacketType::NEW_LEADER => LeaderMessage::NewLeader {
                zxid,
                config_text: String::from_utf8_lossy(&data).into_owned(),
            },
            PacketType::UP_TO_DATE => LeaderMessage::UpToDate,
            PacketType::PING => LeaderMessage::Ping { round: zxid.0, wants_report: true },
            PacketType::SESSION_MOVED => {
                let (session, marker) = (SessionId(input.long()?), Zxid(input.long()?));
                return Ok(Some(FromLeader::SessionMoved { session, marker }));
            }
            PacketType::REVALIDATE => {
                let session = SessionId(input.long()?);
                let answer = read_resumption(&mut input)?;
                return Ok(Some(FromLeader::Revalidated { session, answer }));
            }
            PacketType::SYNC => return Ok(Some(FromLeader::Sync)),
            PacketType::DIGEST_REQUEST => return Ok(Some(FromLeader::DigestRequest)),
            PacketType::DIGEST_RESULT => {
                return Ok(Some(FromLeader::DigestResult { differs: input.boolean()? }));
            }
            PacketType::HEARTBEAT => {
                let heartbeat = LeaderHeartbeat::read(&mut input)?;
                return Ok(Some(FromLeader::Heartbeat(Box::new(heartbeat))));
            }
            _ => return Ok(None),
        })))
    }
}

fn encode_zab(message: LeaderMessage, mut send: impl FnMut(QuorumPacket)) {
    let packet = match message {
        LeaderMessage::Info { epoch, dialect } => {
            let mut data = Writer::new();
            data.int(ZAB_PROTOCOL_VERSION);
            dialect.write_announcement(&mut data);
            packet(PacketType::LEADER_INFO, epoch.start().0, Some(data.into_vec()))
        }
        LeaderMessage::Diff { zxid } => packet(PacketType::DIFF, zxid.0, None),
        LeaderMessage::Trunc { zxid } => packet(PacketType::TRUNC, zxid.0, None),
        LeaderMessage::Snap { zxid } => packet(PacketType::SNAP, zxid.0, None),
        LeaderMessage::Proposals(batch) => {
            let packets = batch.entries().map(|Entry { zxid, payload }| QuorumPacket {
                data: Some(payload),
                ..packet(PacketType::PROPOSAL, zxid.0, None)
            });
            return packets.for_each(send);
        }
        LeaderMessage::Commit { zxid } => packet(PacketType::COMMIT, zxid.0, None),
        LeaderMessage::Inform { zxid, payload } => {
            QuorumPacket { data: Some(payload), ..packet(PacketType::INFORM, zxid.0, None) }
        }
        LeaderMessage::CommitAndActivate { zxid, leader } => {
            packet(PacketType::COMMIT_AND_ACTIVATE, zxid.0, Some(leader.0.to_be_bytes().to_vec()))
        }
        LeaderMessage::InformAndActivate { zxid, payload, leader } => {
            let mut data = leader.0.to_be_bytes().to_vec();
            data.extend_from_slice(&payload);
            packet(PacketType::INFORM_AND_ACTIVATE, zxid.0, Some(data))
        }
        LeaderMessage::NewLeader { zxid, config_text } => {
            packet(PacketType::NEW_LEADER, zxid.0, Some(config_text.into_bytes()))
        }
        LeaderMessage::UpToDate => packet(PacketType::UP_TO_DATE, -1, None),
        LeaderMessage::Ping { round, .. } => packet(PacketType::PING, round, None),
    };
    send(packet);
}

fn read_resumption(input: &mut Reader<'_>) -> Result<Resumption, JuteError> {
    let is_open = input.boolean()?;
    if !is_open || input.is_empty() {
        return Ok(Resumption::unmarked(is_open));
    }
    let marker = Zxid(input.long()?);
    let is_behind = !input.is_empty() && input.boolean()?;
    Ok(if is_behind { Resumption::Behind(marker) } else { Resumption::Fenced(marker) })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::consensus::LearnerConn;
    use crate::wire::{Grant, Leases, Ping, ProcessId, Report, Resources, SessionLease};
    use zk_protocol::jute::Record;

    /// The packet as a later version may send it.
    fn with_more_fields(packet: QuorumPacket) -> QuorumPacket {
        let data = [packet.data.as_deref().unwrap_or_default(), b"a later field"].concat();
        QuorumPacket { data: Some(data.into()), ..packet }
    }

    const ACTIVE: ActiveSession =
        ActiveSession { session: SessionId(1), timeout_ms: 2, silent_ms: 3 };
    const PROCESS: ProcessId = ProcessId(std::num::NonZeroU64::new(11).unwrap());
    const LEASE: SessionLease =
        SessionLease { session: SessionId(5), end_ms: -6, holder: Some((PROCESS, -7)) };

    fn learner_heartbeat() -> FromLearner {
        let report = Report {
            stamp: 9,
            observer: Some(LearnerConn(7)),
            is_urgent: false,
            resources: Resources { is_disk_low: true, capacity_bytes: None },
            sessions: vec![ACTIVE],
            held: vec![SessionId(4)],
            process: Some(PROCESS),
        };
        FromLearner::Heartbeat(Box::new(LearnerHeartbeat {
            round: 8,
            committed: Zxid(6),
            report: Some(report),
        }))
    }

    fn leader_heartbeat() -> LeaderHeartbeat {
        LeaderHeartbeat {
            ping: Some(Ping { round: 8, wants_report: true }),
            stamp: 9,
            committed: Zxid(6),
            voters: Dialect::Apache34,
            leases: Leases::Renewed(vec![LEASE]),
            grants: vec![Grant { length_ms: 7, refused: vec![SessionId(4)], spans_ping: true }],
            is_member_missing: true,
        }
    }

    fn lease_table() -> FromLearner {
        let table =
            LeaseTable { epoch: Epoch(2), round: 8, config_version: Zxid(3), leases: vec![LEASE] };
        FromLearner::LeaseTable(Box::new(table))
    }

    /// These bytes are frozen: see `docs/inside/formats.md`.
    #[test]
    fn extensions_have_the_specified_fields() {
        let (int, long) = (i32::to_be_bytes, i64::to_be_bytes);
        let fields = |packet: QuorumPacket| (packet.kind.0, packet.data.unwrap().to_vec());
        let of_leader = |message: FromLeader| {
            fields(QuorumPacket::from_slice(&message.into_vec()).expect("a packet"))
        };

        let leases = [&int(1)[..], &long(5), &int(-6)].concat();
        let grants = [&int(1)[..], &long(7), &int(1), &long(4)].concat();
        let holders = [&long(11)[..], &int(-7)].concat();
        let first = [&long(8)[..], &[1], &long(9), &long(6), &int(0), &[0], &leases, &grants, &[1]];
        let expected = [&first.concat()[..], &holders, &[1]];
        let heartbeat = FromLeader::Heartbeat(Box::new(leader_heartbeat()));
        assert_eq!(of_leader(heartbeat), (100, expected.concat()));

        let sessions = [&int(1)[..], &long(1), &int(2), &int(3), &int(1), &long(4)].concat();
        let report = [&long(9)[..], &long(7), &[0], &[1], &long(-1), &sessions, &long(11)].concat();
        let expected = [&long(8)[..], &long(6), &int(report.len() as i32), &report];
        assert_eq!(fields(learner_heartbeat().encode()), (100, expected.concat()));

        let expected = [&long(2)[..], &long(8), &long(3), &leases, &holders];
        assert_eq!(fields(lease_table().encode()), (102, expected.concat()));

        let moved = FromLeader::SessionMoved { session: SessionId(5), marker: Zxid(6) };
        assert_eq!(of_leader(moved), (103, [long(5), long(6)].concat()));
        let closed = FromLearner::SessionMoved { marker: Zxid(6) };
        assert_eq!(fields(closed.encode()), (103, long(6).into()));

        let digest = FromLearner::Digest { zxid: Zxid(4), digest: -6 };
        assert_eq!(fields(digest.encode()), (104, [long(4), long(-6)].concat()));
        assert_eq!(of_leader(FromLeader::DigestRequest), (105, Vec::new()));
        assert_eq!(of_leader(FromLeader::DigestResult { differs: true }), (106, vec![1]));
    }

    #[test]
    fn every_learner_packet_is_read_back_as_written() {
        let all = [
            FromLearner::Zab(LearnerMessage::Info {
                id: ServerId(3),
                role: Role::Observer,
                accepted_epoch: Epoch(7),
                config_version: 0x1_0000_0000,
                dialect: Dialect::OWN,
            }),
            FromLearner::Zab(LearnerMessage::AckEpoch { last_logged: None, current_epoch: None }),
            FromLearner::Zab(LearnerMessage::AckEpoch {
                last_logged: Some(Zxid(0x2_0000_0001)),
                current_epoch: Some(Epoch(2)),
            }),
            FromLearner::Zab(LearnerMessage::Ack { zxid: Zxid(9) }),
            FromLearner::Ping {
                round: 9,
                sessions: vec![ActiveSession { silent_ms: 0, ..ACTIVE }],
            },
            learner_heartbeat(),
            FromLearner::Heartbeat(Box::new(LearnerHeartbeat {
                round: 8,
                committed: Zxid(6),
                report: None,
            })),
            lease_table(),
            FromLearner::SessionMoved { marker: Zxid(6) },
            FromLearner::Digest { zxid: Zxid(9), digest: -1 },
            FromLearner::Revalidate { session: SessionId(5), timeout_ms: 6 },
            FromLearner::Request {
                session: SessionId(5),
                cxid: Xid(6),
                op: OpCode::CREATE,
                body: Bytes::from_static(b"body"),
                auth: Arc::from([Id::new("ip", "127.0.0.1")]),
            },
        ];
        for said in all {
            let bytes = said.clone().encode().to_vec();
            let packet = QuorumPacket::from_slice(&bytes).expect("a packet");
            assert_eq!(said.capability().is_some(), packet.kind.is_extension(), "{said:?}");
            if packet.kind.is_extension() {
                assert_eq!(
                    FromLearner::decode(with_more_fields(packet.clone())).as_ref(),
                    Ok(&said)
                );
            }
            assert_eq!(FromLearner::decode(packet), Ok(said));
        }
    }

    #[test]
    fn a_request_that_is_written_directly_has_the_bytes_of_its_packet() {
        let (session, cxid, op) = (SessionId(5), Xid(6), OpCode::CREATE);
        let (body, auth) = (Bytes::from_static(b"body"), [Id::new("ip", "127.0.0.1")]);
        let mut out = Writer::new();
        FromLearner::write_request(session, cxid, op, &body, &auth, &mut out);
        let request = FromLearner::Request { session, cxid, op, body, auth: auth.into() };
        assert_eq!(out.into_vec(), request.encode().to_vec());
    }

    #[test]
    fn a_first_packet_without_an_announcement_is_apaches() {
        let info = [&[0; 8][..], &ZAB_PROTOCOL_VERSION.to_be_bytes(), &[0; 8]].concat();
        let leader = packet(PacketType::LEADER_INFO, 0, Some(info[8..12].to_vec()));
        let follower = packet(PacketType::FOLLOWER_INFO, 0, Some(info));
        assert!(matches!(
            FromLeader::decode(leader),
            Ok(FromLeader::Zab(LeaderMessage::Info { dialect: Dialect::Apache35, .. }))
        ));
        assert!(matches!(
            FromLearner::decode(follower),
            Ok(FromLearner::Zab(LearnerMessage::Info { dialect: Dialect::Apache35, .. }))
        ));
    }

    #[test]
    fn every_leader_packet_is_read_back_as_written() {
        let zxid = Zxid(0x2_0000_0001);
        let payload = Bytes::from_static(b"txn");
        let entry = Entry { zxid, payload: payload.clone() };
        let all = [
            FromLeader::Zab(LeaderMessage::Info { epoch: Epoch(2), dialect: Dialect::OWN }),
            FromLeader::Zab(LeaderMessage::Diff { zxid }),
            FromLeader::Zab(LeaderMessage::Trunc { zxid }),
            FromLeader::Zab(LeaderMessage::Snap { zxid }),
            FromLeader::Zab(LeaderMessage::Proposals(entry.into())),
            FromLeader::Zab(LeaderMessage::Commit { zxid }),
            FromLeader::Zab(LeaderMessage::Inform { zxid, payload: payload.clone() }),
            FromLeader::Zab(LeaderMessage::CommitAndActivate { zxid, leader: ServerId(3) }),
            FromLeader::Zab(LeaderMessage::InformAndActivate {
                zxid,
                payload,
                leader: ServerId(3),
            }),
            FromLeader::Zab(LeaderMessage::NewLeader { zxid, config_text: "version=0".into() }),
            FromLeader::Zab(LeaderMessage::UpToDate),
            FromLeader::Zab(LeaderMessage::Ping { round: 9, wants_report: true }),
            FromLeader::Revalidated { session: SessionId(5), answer: Resumption::Unmarked },
            FromLeader::Revalidated { session: SessionId(5), answer: Resumption::Refused },
            FromLeader::Revalidated { session: SessionId(5), answer: Resumption::Fenced(zxid) },
            FromLeader::Revalidated { session: SessionId(5), answer: Resumption::Behind(zxid) },
            FromLeader::Sync,
            FromLeader::DigestRequest,
            FromLeader::DigestResult { differs: true },
            FromLeader::Heartbeat(Box::new(leader_heartbeat())),
            FromLeader::Heartbeat(Box::new(LeaderHeartbeat {
                ping: None,
                voters: Dialect::OWN,
                leases: Leases::All(Vec::new()),
                ..leader_heartbeat()
            })),
            FromLeader::SessionMoved { session: SessionId(5), marker: zxid },
        ];
        for said in all {
            let bytes = said.clone().into_vec();
            let packet = QuorumPacket::from_slice(&bytes).expect("a packet");
            let is_early =
                matches!(said, FromLeader::Revalidated { answer: Resumption::Behind(_), .. });
            assert_eq!(
                said.capability().is_some(),
                packet.kind.is_extension() || is_early,
                "{said:?}"
            );
            if packet.kind.is_extension() {
                assert_eq!(
                    FromLeader::decode(with_more_fields(packet.clone())).as_ref(),
                    Ok(&said)
                );
            }
            assert_eq!(FromLeader::decode(packet), Ok(said));
        }
    }
}
