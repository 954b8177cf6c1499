//! The messages between a leader and its learners.

use super::ZAB_PROTOCOL_VERSION;
use super::packet::{CUMULATIVE_MARK, PacketType, QuorumPacket};
use crate::consensus::{Entry, LeaderMessage, LearnerConn, LearnerMessage};
use bytes::{Buf as _, Bytes};
use std::sync::Arc;
use zk_protocol::client::{Id, OpCode};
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
    /// The reply to PING: the active sessions with their timeouts in milliseconds. Between two
    /// pings, a learner may report more sessions with the number of the last one.
    Ping {
        /// The ping's number (`Learner.java` ping returns its zxid).
        stamp: i64,
        /// The sessions.
        touched: Vec<(SessionId, i32)>,
    },
    /// A [`FromLearner::Ping`] of an observer that learns from this follower. Apache has no such
    /// message, and is never sent one.
    RelayedPing {
        /// The observer's connection to the follower.
        observer: LearnerConn,
        /// The number of the leader's ping.
        stamp: i64,
        /// The sessions.
        touched: Vec<(SessionId, i32)>,
    },
    /// The digest of the learner's tree: the answer to [`FromLeader::DigestRequest`], or a request
    /// for a comparison. Apache has no such message, and is never sent one.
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
    /// The session has left this observer of a follower. Apache has no such message. It is sent as a PING
    /// with the session's id as data, so Apache's learners just reply to the ping. Real pings have
    /// no data (`Learner.java` ping, `LearnerHandler.java` ping).
    SessionMoved {
        /// The session.
        session: SessionId,
    },
    /// Asks for the digest after all earlier commits. Apache has no such message, and is never sent
    /// one.
    DigestRequest,
    /// A quorum has the leader's digest. Sent only after a [`FromLearner::Digest`].
    DigestResult {
        /// Whether the learner had another one.
        differs: bool,
    },
    /// The answer to the oldest unanswered [`FromLearner::Ping`] or [`FromLearner::RelayedPing`].
    /// Apache has no such message, and is never sent one.
    Lease {
        /// For how long the reported sessions may be answered, from when the report was sent.
        length_ms: i64,
        /// The reported sessions that get no lease.
        refused: Vec<SessionId>,
        /// Whether every voter runs Zabra.
        are_voters_ours: bool,
    },
}

fn write_touched(touched: &[(SessionId, i32)], mut data: Writer) -> Vec<u8> {
    for (session, timeout_ms) in touched {
        data.long(session.0);
        data.int(*timeout_ms);
    }
    data.into_vec()
}

fn read_touched(input: &mut Reader<'_>) -> Result<Vec<(SessionId, i32)>, JuteError> {
    let mut touched = Vec::new();
    while !input.is_empty() {
        touched.push((SessionId(input.long()?), input.int()?));
    }
    Ok(touched)
}

fn packet(kind: PacketType, zxid: i64, data: Option<Vec<u8>>) -> QuorumPacket {
    QuorumPacket { kind, zxid, data: data.map(Bytes::from), auth: None }
}

fn cumulative_mark(is_cumulative: bool) -> &'static [u8] {
    if is_cumulative { &[CUMULATIVE_MARK] } else { &[] }
}

fn write_request_data(session: SessionId, cxid: Xid, op: OpCode, body: &[u8], out: &mut Writer) {
    out.long(session.0);
    out.int(cxid.0);
    out.int(op.0);
    out.raw(body);
}

impl FromLearner {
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
                is_cumulative,
            }) => {
                let mut data = Writer::new();
                data.long(id.0);
                data.int(ZAB_PROTOCOL_VERSION);
                data.long(config_version);
                data.raw(cumulative_mark(is_cumulative));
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
                packet(PacketType::CONFIRM, round, None)
            }
            FromLearner::Ping { stamp, touched } => {
                packet(PacketType::PING, stamp, Some(write_touched(&touched, Writer::new())))
            }
            FromLearner::RelayedPing { observer, stamp, touched } => {
                let mut data = Writer::new();
                data.long(observer.0.cast_signed());
                packet(PacketType::RELAYED_PING, stamp, Some(write_touched(&touched, data)))
            }
            FromLearner::Digest { zxid, digest } => {
                packet(PacketType::DIGEST, zxid.0, Some(digest.to_be_bytes().to_vec()))
            }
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
        let is_cumulative = packet.is_marked_cumulative();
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
                    is_cumulative,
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
            PacketType::CONFIRM => {
                FromLearner::Zab(LearnerMessage::Confirmed { round: packet.zxid })
            }
            PacketType::PING => {
                FromLearner::Ping { stamp: packet.zxid, touched: read_touched(&mut input)? }
            }
            PacketType::DIGEST => {
                FromLearner::Digest { zxid: Zxid(packet.zxid), digest: input.long()? }
            }
            PacketType::RELAYED_PING => FromLearner::RelayedPing {
                observer: LearnerConn(input.long()?.cast_unsigned()),
                stamp: packet.zxid,
                touched: read_touched(&mut input)?,
            },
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
                let data = session.0.to_be_bytes().to_vec();
                packet(PacketType::PING, 0, Some(data))
            }
            FromLeader::DigestRequest => packet(PacketType::DIGEST, 0, None),
            FromLeader::DigestResult { differs } => {
                packet(PacketType::DIGEST_RESULT, differs.into(), None)
            }
            FromLeader::Lease { length_ms, refused, are_voters_ours } => {
                // Packets without data don't wait for a learner's log.
                let data = refused.iter().flat_map(|session| session.0.to_be_bytes());
                let kind =
                    if are_voters_ours { PacketType::LEASE } else { PacketType::MIXED_LEASE };
                packet(kind, length_ms, (!refused.is_empty()).then(|| data.collect()))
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
        let (zxid, is_cumulative) = (Zxid(packet.zxid), packet.is_marked_cumulative());
        let data = packet.data.unwrap_or_default();
        let mut input = Reader::new(&data);
        Ok(Some(FromLeader::Zab(match packet.kind {
            PacketType::LEADER_INFO => LeaderMessage::Info { epoch: zxid.epoch(), is_cumulative },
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
            PacketType::CONFIRM => LeaderMessage::Confirm { round: zxid.0 },
            PacketType::PING if data.is_empty() => LeaderMessage::Ping { stamp: zxid.0 },
            PacketType::PING => {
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
            PacketType::DIGEST => return Ok(Some(FromLeader::DigestRequest)),
            PacketType::DIGEST_RESULT => {
                return Ok(Some(FromLeader::DigestResult { differs: zxid.0 != 0 }));
            }
            kind @ (PacketType::LEASE | PacketType::MIXED_LEASE) => {
                let mut refused = Vec::new();
                while !input.is_empty() {
                    refused.push(SessionId(input.long()?));
                }
                return Ok(Some(FromLeader::Lease {
                    length_ms: zxid.0,
                    refused,
                    are_voters_ours: kind == PacketType::LEASE,
                }));
            }
            _ => return Ok(None),
        })))
    }
}

fn encode_zab(message: LeaderMessage, mut send: impl FnMut(QuorumPacket)) {
    let packet = match message {
        LeaderMessage::Info { epoch, is_cumulative } => {
            let version = ZAB_PROTOCOL_VERSION.to_be_bytes();
            let data = [&version[..], cumulative_mark(is_cumulative)].concat();
            packet(PacketType::LEADER_INFO, epoch.start().0, Some(data))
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
        LeaderMessage::Confirm { round } => packet(PacketType::CONFIRM, round, None),
        LeaderMessage::Ping { stamp } => packet(PacketType::PING, stamp, None),
    };
    send(packet);
}

#[cfg(test)]
mod tests {
    use super::*;
    use zk_protocol::jute::Record;

    #[test]
    fn every_learner_packet_is_read_back_as_written() {
        let all = [
            FromLearner::Zab(LearnerMessage::Info {
                id: ServerId(3),
                role: Role::Observer,
                accepted_epoch: Epoch(7),
                config_version: 0x1_0000_0000,
                is_cumulative: true,
            }),
            FromLearner::Zab(LearnerMessage::AckEpoch { last_logged: None, current_epoch: None }),
            FromLearner::Zab(LearnerMessage::AckEpoch {
                last_logged: Some(Zxid(0x2_0000_0001)),
                current_epoch: Some(Epoch(2)),
            }),
            FromLearner::Zab(LearnerMessage::Ack { zxid: Zxid(9) }),
            FromLearner::Ping { stamp: 9, touched: vec![(SessionId(1), 2), (SessionId(-3), 4)] },
            FromLearner::RelayedPing {
                observer: LearnerConn(7),
                stamp: 9,
                touched: vec![(SessionId(1), 2)],
            },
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
            let is_info = matches!(said, FromLearner::Zab(LearnerMessage::Info { .. }));
            assert_eq!(marks(packet.clone()), [is_info, false, is_info]);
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
    fn apaches_first_packets_are_not_cumulative() {
        let info = [&[0; 8][..], &ZAB_PROTOCOL_VERSION.to_be_bytes(), &[0; 8]].concat();
        let leader = packet(PacketType::LEADER_INFO, 0, Some(info[8..12].to_vec()));
        let follower = packet(PacketType::FOLLOWER_INFO, 0, Some(info));
        assert!(matches!(
            FromLeader::decode(leader),
            Ok(FromLeader::Zab(LeaderMessage::Info { is_cumulative: false, .. }))
        ));
        assert!(matches!(
            FromLearner::decode(follower),
            Ok(FromLearner::Zab(LearnerMessage::Info { is_cumulative: false, .. }))
        ));
    }

    /// The mark for cumulative messages, and that for keyed passwords before and after it is added.
    fn marks(mut packet: QuorumPacket) -> [bool; 3] {
        let before = packet.is_marked_keyed_passwords();
        packet.mark_keyed_passwords();
        let is_cumulative = packet.is_marked_cumulative();
        [is_cumulative, before, packet.is_marked_keyed_passwords()]
    }

    #[test]
    fn every_leader_packet_is_read_back_as_written() {
        let zxid = Zxid(0x2_0000_0001);
        let payload = Bytes::from_static(b"txn");
        let entry = Entry { zxid, payload: payload.clone() };
        let all = [
            FromLeader::Zab(LeaderMessage::Info { epoch: Epoch(2), is_cumulative: true }),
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
            FromLeader::Lease { length_ms: 9, refused: Vec::new(), are_voters_ours: true },
            FromLeader::Lease {
                length_ms: 0,
                refused: vec![SessionId(5), SessionId(-6)],
                are_voters_ours: false,
            },
            FromLeader::SessionMoved { session: SessionId(5) },
        ];
        for said in all {
            let bytes = said.clone().into_vec();
            let packet = QuorumPacket::from_slice(&bytes).expect("a packet");
            let is_info = matches!(said, FromLeader::Zab(LeaderMessage::Info { .. }));
            assert_eq!(marks(packet.clone()), [is_info, false, is_info]);
            assert_eq!(FromLeader::decode(packet), Ok(said));
        }
    }
}
