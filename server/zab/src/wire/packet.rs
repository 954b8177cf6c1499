//! The packets between a leader and its learners. Source: `zookeeper.jute` QuorumPacket,
//! `Leader.java` packet types.

use bytes::{Buf, Bytes};
use std::sync::Arc;
use zk_protocol::client::Id;
use zk_protocol::jute::{JuteError, Reader, Record, Writer};

/// A packet's type, as the number on the wire.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct PacketType(pub i32);

#[allow(missing_docs)] // The protocol's own names; `consensus::message` and `messages` explain them.
impl PacketType {
    pub const REQUEST: PacketType = PacketType(1);
    pub const PROPOSAL: PacketType = PacketType(2);
    pub const ACK: PacketType = PacketType(3);
    pub const COMMIT: PacketType = PacketType(4);
    pub const PING: PacketType = PacketType(5);
    pub const REVALIDATE: PacketType = PacketType(6);
    pub const SYNC: PacketType = PacketType(7);
    pub const INFORM: PacketType = PacketType(8);
    pub const COMMIT_AND_ACTIVATE: PacketType = PacketType(9);
    pub const NEW_LEADER: PacketType = PacketType(10);
    pub const FOLLOWER_INFO: PacketType = PacketType(11);
    pub const UP_TO_DATE: PacketType = PacketType(12);
    pub const DIFF: PacketType = PacketType(13);
    pub const TRUNC: PacketType = PacketType(14);
    pub const SNAP: PacketType = PacketType(15);
    pub const OBSERVER_INFO: PacketType = PacketType(16);
    pub const LEADER_INFO: PacketType = PacketType(17);
    pub const ACK_EPOCH: PacketType = PacketType(18);
    pub const INFORM_AND_ACTIVATE: PacketType = PacketType(19);
    // Zabra's extensions. Each belongs to a capability, and its number is never given another meaning.
    pub const HEARTBEAT: PacketType = PacketType(100);
    pub const FRAGMENT: PacketType = PacketType(101);
    pub const LEASE_TABLE: PacketType = PacketType(102);
    pub const SESSION_MOVED: PacketType = PacketType(103);
    pub const DIGEST: PacketType = PacketType(104);
    pub const DIGEST_REQUEST: PacketType = PacketType(105);
    pub const DIGEST_RESULT: PacketType = PacketType(106);

    /// Whether Apache's server lacks this type.
    #[must_use]
    pub fn is_extension(self) -> bool {
        self.0 >= PacketType::HEARTBEAT.0
    }
}

/// A packet. It has no length prefix: its end follows from its fields.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuorumPacket {
    /// The type.
    pub kind: PacketType,
    /// A position, or a ping's number. Some types don't use it.
    pub zxid: i64,
    /// The content; null and empty differ.
    pub data: Option<Bytes>,
    /// The client's identities in a forwarded request, else null.
    pub auth: Option<Arc<[Id]>>,
}

impl QuorumPacket {
    /// The length of the complete packets at the start of `bytes`. They end after SNAP, and before a
    /// packet that is invalid or has more than `data_max` bytes of data.
    #[must_use]
    pub fn complete_len(bytes: &[u8], data_max: usize) -> usize {
        let (mut input, mut len) = (Reader::new(bytes), 0);
        while let Some((kind, _)) = skip_packet(&mut input, data_max) {
            len = bytes.len() - input.rest().len();
            if kind == PacketType::SNAP {
                break;
            }
        }
        len
    }

    /// The total length of the data of the complete packets at the start of `bytes`.
    #[must_use]
    pub fn data_len(bytes: &[u8]) -> usize {
        let mut input = Reader::new(bytes);
        std::iter::from_fn(|| skip_packet(&mut input, usize::MAX))
            .map(|(_, data_len)| data_len)
            .sum()
    }

    /// The packet's bytes, without a copy of its data.
    #[must_use]
    pub fn into_buf(mut self) -> impl Buf {
        /// The type and the zxid precede the data's length.
        const LENGTH_AT: usize = 4 + 8;
        let data = self.data.take();
        let mut fields = Writer::append_to(self.to_vec());
        if let Some(data) = &data {
            fields.set_length(LENGTH_AT, data.len());
        }
        let mut header = Bytes::from(fields.into_vec());
        let identities = header.split_off(LENGTH_AT + 4);
        header.chain(data.unwrap_or_default()).chain(identities)
    }

    /// Reads a packet. It shares the `previous` identities if it has the same ones, as in
    /// consecutive requests of one client.
    ///
    /// # Errors
    /// As [`Record::read`].
    #[inline]
    pub fn read_after(
        previous: Option<&Arc<[Id]>>,
        input: &mut Reader<'_>,
    ) -> Result<Self, JuteError> {
        let kind = PacketType(input.int()?);
        let zxid = input.long()?;
        let data = input.bytes_or_null()?;
        let count = input.int()?;
        let auth = match previous {
            _ if count == -1 => None,
            Some(ids) if usize::try_from(count) == Ok(ids.len()) && skip_identities(input, ids) => {
                Some(Arc::clone(ids))
            }
            _ => {
                let count = usize::try_from(count).map_err(|_| JuteError::BadLength(count))?;
                let mut ids = Vec::new();
                for _ in 0..count {
                    ids.push(Id::read(input)?);
                }
                Some(ids.into())
            }
        };
        Ok(QuorumPacket { kind, zxid, data, auth })
    }
}

/// Moves past a complete and valid packet, and returns its type and the length of its data.
#[inline]
fn skip_packet(input: &mut Reader<'_>, data_max: usize) -> Option<(PacketType, usize)> {
    let (kind, _zxid) = (PacketType(input.int().ok()?), input.long().ok()?);
    let (data, identities) = (input.buffer().ok()?, input.int().ok()?);
    for _ in 0..identities {
        let (_scheme, _id) = (input.buffer().ok()?, input.buffer().ok()?);
    }
    (data.len() <= data_max && identities >= -1).then_some((kind, data.len()))
}

/// Moves past `ids` if `input` begins with exactly these. Returns whether it did.
fn skip_identities(input: &mut Reader<'_>, ids: &[Id]) -> bool {
    let mut rest = input.clone();
    let mut fields = ids.iter().flat_map(|id| [&id.scheme, &id.id]);
    let is_same = fields.all(|field| rest.buffer() == Ok(field.as_bytes()));
    if is_same {
        *input = rest;
    }
    is_same
}

impl Record for QuorumPacket {
    fn read(input: &mut Reader<'_>) -> Result<Self, JuteError> {
        Self::read_after(None, input)
    }

    fn size_hint(&self) -> usize {
        size_of::<Self>() + self.data.as_ref().map_or(0, Bytes::len)
    }

    #[inline]
    fn write(&self, out: &mut Writer) {
        out.int(self.kind.0);
        out.long(self.zxid);
        out.buffer_or_null(self.data.as_deref());
        match &self.auth {
            None => out.int(-1),
            Some(ids) => out.vector(ids),
        }
    }
}
