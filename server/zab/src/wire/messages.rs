//! The messages between a leader and its learners.

use super::ZAB_PROTOCOL_VERSION;
use super::extensions::{self, ActiveSession, Lease, Report};
use super::packet::{PacketType, QuorumPacket};
use crate::consensus::{Entry, LeaderMessage, LearnerMessage};
use bytes::{Buf as _, Bytes};
use std::sync::Arc;
use zk_protocol::client::{Id, OpCode};
use zk_protocol::dialect::{Capability, Dialect};
use zk_protocol::ids::{Epoch, ServerId, SessionId, Xid, Zxid};
use zk_protocol::jute::{JuteError, Reader, Writer};
use zk_protocol::server_list::Role;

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
    /// The reply to PING on a link without leases.
    Ping {
        /// The ping's number (`Learner.java` ping returns its zxid).
        stamp: i64,
        /// The sessions that were active since the last ping.
        sessions: Vec<ActiveSession>,
    },
    /// REPORT: replaces [`FromLearner::Ping`] on a link with leases. Boxed to keep all messages small.
    Report(Box<Report>),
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
        /// Whether it is alive.
        valid: bool,
    },
    /// SYNC: the leader has sent everything that was committed before the learner's sync request.
    Sync,
    /// `SESSION_MOVED`: the session has left this observer of a follower.
    SessionMoved {
        /// The session.
        session: SessionId,
    },
    /// `DIGEST_REQUEST`: asks for the digest after all earlier commits.
    DigestRequest,
    /// `DIGEST_RESULT`: a quorum has the leader's digest. Sent only after a [`FromLearner::Digest`].
    DigestResult {
        /// Whether the learner had another one.
        differs: bool,
    },
    /// LEASE.
    Lease(Lease),
}

fn write_sessions(sessions: &[ActiveSession]) -> Vec<u8> {
    let mut data = Writer::new();
    for (session, timeout_ms) in sessions {
        data.long(session.0);
        data.int(*timeout_ms);
    }
    data.into_vec()
}

fn read_sessions(input: &mut Reader<'_>) -> Result<Vec<ActiveSession>, JuteError> {
    let mut sessions = Vec::new();
    while !input.is_empty() {
        sessions.push((SessionId(input.long()?), input.int()?));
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
            FromLearner::Zab(LearnerMessage::Confirmed { .. }) => Some(Capability::Confirmations),
            FromLearner::Report(_) => Some(Capability::Leases),
            FromLearner::Digest { .. } => Some(Capability::DigestComparison),
            FromLearner::Zab(
                LearnerMessage::Info { .. }
                | LearnerMessage::AckEpoch { .. }
                | LearnerMessage::Ack { .. },
            )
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
            FromLearner::Zab(LearnerMessage::Confirmed { round }) => {
                extensions::packet(PacketType::CONFIRMED, |out| out.long(round))
            }
            FromLearner::Ping { stamp, sessions } => {
                packet(PacketType::PING, stamp, Some(write_sessions(&sessions)))
            }
            FromLearner::Report(report) => {
                extensions::packet(PacketType::REPORT, |out| report.write(out))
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
            PacketType::CONFIRMED => {
                FromLearner::Zab(LearnerMessage::Confirmed { round: input.long()? })
            }
            PacketType::PING => {
                FromLearner::Ping { stamp: packet.zxid, sessions: read_sessions(&mut input)? }
            }
            PacketType::REPORT => FromLearner::Report(Box::new(Report::read(&mut input)?)),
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
            FromLeader::Zab(LeaderMessage::Confirm { .. }) => Some(Capability::Confirmations),
            FromLeader::Lease(_) => Some(Capability::Leases),
            FromLeader::SessionMoved { .. } => Some(Capability::SessionMoves),
            FromLeader::DigestRequest | FromLeader::DigestResult { .. } => {
                Some(Capability::DigestComparison)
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
            FromLeader::Revalidated { session, valid } => {
                let mut data = Writer::new();
                data.long(session.0);
                data.boolean(valid);
                packet(PacketType::REVALIDATE, -1, Some(data.into_vec()))
            }
            FromLeader::Sync => packet(PacketType::SYNC, 0, None),
            FromLeader::SessionMoved { session } => {
                extensions::packet(PacketType::SESSION_MOVED, |out| out.long(session.0))
            }
            FromLeader::DigestRequest => extensions::packet(PacketType::DIGEST_REQUEST, |_| {}),
            FromLeader::DigestResult { differs } => {
                extensions::packet(PacketType::DIGEST_RESULT, |out| out.boolean(differs))
            }
            FromLeader::Lease(lease) => {
                extensions::packet(PacketType::LEASE, |out| lease.write(out))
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
            PacketType::CONFIRM => LeaderMessage::Confirm { round: input.long()? },
            PacketType::PING => LeaderMessage::Ping { stamp: zxid.0 },
            PacketType::SESSION_MOVED => {
                let session = SessionId(input.long()?);
                return Ok(Some(FromLeader::SessionMoved { session }));
            }
            PacketType::REVALIDATE => {
                return Ok(Some(FromLeader::Revalidated {
                    session: SessionId(input.long()?),
                    valid: input.boolean()?,
                }));
            }
            PacketType::SYNC => return Ok(Some(FromLeader::Sync)),
            PacketType::DIGEST_REQUEST => return Ok(Some(FromLeader::DigestRequest)),
            PacketType::DIGEST_RESULT => {
                return Ok(Some(FromLeader::DigestResult { differs: input.boolean()? }));
            }
            PacketType::LEASE => return Ok(Some(FromLeader::Lease(Lease::read(&mut input)?))),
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
        LeaderMessage::Confirm { round } => {
            extensions::packet(PacketType::CONFIRM, |out| out.long(round))
        }
        LeaderMessage::Ping { stamp } => packet(PacketType::PING, stamp, None),
    };
    send(packet);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::consensus::LearnerConn;
    use crate::wire::{Heartbeat, Resources};
    use std::time::Duration;
    use zk_protocol::jute::Record;

    /// The packet as a later version may send it.
    fn with_more_fields(packet: QuorumPacket) -> QuorumPacket {
        let data = [packet.data.as_deref().unwrap_or_default(), b"a later field"].concat();
        QuorumPacket { data: Some(data.into()), ..packet }
    }

    fn report() -> FromLearner {
        FromLearner::Report(Box::new(Report {
            stamp: 9,
            observer: Some(LearnerConn(7)),
            resources: Resources { is_disk_low: true, capacity_bytes: None },
            sessions: vec![(SessionId(1), 2)],
        }))
    }

    /// These bytes are frozen: see `docs/inside/formats.md`.
    #[test]
    fn extensions_have_the_specified_fields() {
        let (int, long) = (i32::to_be_bytes, i64::to_be_bytes);
        let fields = |packet: QuorumPacket| (packet.kind.0, packet.data.unwrap().to_vec());
        let of_leader = |message: FromLeader| {
            fields(QuorumPacket::from_slice(&message.into_vec()).expect("a packet"))
        };

        let heartbeat = Heartbeat { timeout: Some(Duration::from_millis(1_250)) };
        assert_eq!(fields(heartbeat.encode()), (100, int(1_250).into()));
        assert_eq!(Heartbeat::decode(&with_more_fields(heartbeat.encode())), Ok(heartbeat));

        let expected = [&long(9)[..], &long(7), &[1], &long(-1), &int(1), &long(1), &int(2)];
        assert_eq!(fields(report().encode()), (101, expected.concat()));

        let lease = Lease { length_ms: 9, voters: Dialect::Apache35, refused: vec![SessionId(5)] };
        let expected = [&long(9)[..], &int(0), &int(1), &long(5)];
        assert_eq!(of_leader(FromLeader::Lease(lease)), (102, expected.concat()));

        let confirm = FromLeader::Zab(LeaderMessage::Confirm { round: 3 });
        assert_eq!(of_leader(confirm), (103, long(3).into()));
        let confirmed = FromLearner::Zab(LearnerMessage::Confirmed { round: 3 });
        assert_eq!(fields(confirmed.encode()), (104, long(3).into()));
        let moved = FromLeader::SessionMoved { session: SessionId(5) };
        assert_eq!(of_leader(moved), (105, long(5).into()));

        let digest = FromLearner::Digest { zxid: Zxid(4), digest: -6 };
        assert_eq!(fields(digest.encode()), (106, [long(4), long(-6)].concat()));
        assert_eq!(of_leader(FromLeader::DigestRequest), (107, Vec::new()));
        assert_eq!(of_leader(FromLeader::DigestResult { differs: true }), (108, vec![1]));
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
            FromLearner::Zab(LearnerMessage::Confirmed { round: 9 }),
            FromLearner::Ping { stamp: 9, sessions: vec![(SessionId(1), 2), (SessionId(-3), 4)] },
            report(),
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
            FromLeader::Zab(LeaderMessage::Ping { stamp: 9 }),
            FromLeader::Revalidated { session: SessionId(5), valid: true },
            FromLeader::Sync,
            FromLeader::DigestRequest,
            FromLeader::DigestResult { differs: true },
            FromLeader::Zab(LeaderMessage::Confirm { round: 9 }),
            FromLeader::Lease(Lease { length_ms: 9, voters: Dialect::OWN, refused: Vec::new() }),
            FromLeader::Lease(Lease {
                length_ms: 0,
                voters: Dialect::Apache34,
                refused: vec![SessionId(5), SessionId(-6)],
            }),
            FromLeader::SessionMoved { session: SessionId(5) },
        ];
        for said in all {
            let bytes = said.clone().into_vec();
            let packet = QuorumPacket::from_slice(&bytes).expect("a packet");
            assert_eq!(said.capability().is_some(), packet.kind.is_extension(), "{said:?}");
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
