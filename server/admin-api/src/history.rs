//! What a member streams to the tools `history`, `restore` and `get`. Each item is a jute buffer. An
//! empty buffer only shows that the member is still working.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use zk_protocol::client::Acl;
use zk_protocol::ephemeral::EphemeralKind;
use zk_protocol::ids::{SessionId, WallMs, Zxid};
use zk_protocol::jute::{JuteError, Reader, Record, Writer};
use zk_protocol::moment::{Position, Range};
use zk_protocol::txn::TxnEntry;

/// The content type of the stream. It changes with the format.
pub const ITEMS_TYPE: &str = "application/vnd.zookeeper.history.v2";

/// The nodes that a stream is about. The fields are parameters of its URL.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Selection {
    /// The node.
    pub path: String,
    /// Also the nodes below it.
    pub recursive: bool,
    /// With `recursive`, no deeper than its children. Earlier releases ignore this.
    pub children: bool,
    /// Also its ancestors, [`Item::Counter`] and [`Item::Closed`].
    pub context: bool,
    /// Leaves out the data of changes.
    pub brief: bool,
}

/// The state of a node.
#[derive(Clone, Debug)]
pub struct Node {
    /// Its data.
    pub data: Option<Bytes>,
    /// Its access control list.
    pub acl: Vec<Acl>,
    /// When it is deleted automatically.
    pub kind: EphemeralKind,
    /// The number of the next sequential child.
    pub counter: i32,
    /// The transaction that created it.
    pub czxid: Zxid,
    /// The version of its data.
    pub version: i32,
    /// The version of its access control list.
    pub aversion: i32,
}

/// An item of the stream.
#[derive(Debug)]
pub enum Item {
    /// A snapshot that can be read.
    Snapshot(Position),
    /// A node and its path.
    Node(String, Node),
    /// A committed change of one node.
    Change(TxnEntry<'static>),
    /// A node's sequence counter after a create that is not sent.
    Counter(String, i32),
    /// A session has ended.
    Closed(SessionId),
    /// All items up to this transaction have been sent.
    Reached(Position),
    /// The first transaction after the requested moment.
    Next(Position),
    /// The last transaction of which the snapshot may have parts.
    Fuzzy(Zxid),
    /// The nodes of the current tree follow. With its zxid and `jute.maxbuffer`.
    Current(Zxid, i64),
    /// The period of the newest changes. The items that follow lead to the state at its start.
    Period(Range),
    /// A line of the session journal: a [`JournalEntry`] as JSON.
    Session(String),
    /// What is being read, and how many thousandths of it are done.
    Progress(String, i32),
    /// The last item, with the error if there was one. A stream without it is incomplete.
    End(Option<String>),
}

/// One line of the session journal, which records the client behind each session that writes.
#[derive(Debug, Serialize, Deserialize)]
pub struct JournalEntry {
    /// When the member recorded it.
    pub time: WallMs,
    /// The entry applies to the session's transactions after this zxid.
    pub after: Zxid,
    /// The session id, such as `0x100000a`.
    pub session: String,
    /// The client's IP address.
    pub address: String,
    /// The client's identities, without secrets.
    pub identities: Vec<String>,
    /// The person that the holder of these identities has declared, as one printable word.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub person: Option<String>,
}

/// The error for a `tag` that this build does not know. `what` names the field.
fn unknown<T>(what: &'static str, tag: u8) -> Result<T, JuteError> {
    let value = tag.into();
    Err(JuteError::BadValue { what, value })
}

impl Record for Item {
    fn read(input: &mut Reader<'_>) -> Result<Self, JuteError> {
        Ok(match input.byte()? {
            0 => Item::Snapshot(Position::read(input)?),
            1 => Item::Node(input.string()?, Node::read(input)?),
            2 => Item::Change(TxnEntry::read(input)?),
            3 => Item::Counter(input.string()?, input.int()?),
            4 => Item::Reached(Position::read(input)?),
            5 => Item::Next(Position::read(input)?),
            6 => Item::Current(Zxid(input.long()?), input.long()?),
            7 => Item::Session(input.string()?),
            8 => Item::Progress(input.string()?, input.int()?),
            9 => Item::End(input.string_or_null()?),
            10 => Item::Closed(SessionId(input.long()?)),
            11 => Item::Fuzzy(Zxid(input.long()?)),
            12 => Item::Period(Range { from: Position::read(input)?, to: Position::read(input)? }),
            tag => return unknown("an item's type", tag),
        })
    }

    fn write(&self, out: &mut Writer) {
        match self {
            Item::Snapshot(position) => {
                out.byte(0);
                position.write(out);
            }
            Item::Node(path, node) => {
                out.byte(1);
                out.string(path);
                node.write(out);
            }
            Item::Change(entry) => {
                out.byte(2);
                entry.write(out);
            }
            Item::Counter(path, counter) => {
                out.byte(3);
                out.string(path);
                out.int(*counter);
            }
            Item::Reached(position) => {
                out.byte(4);
                position.write(out);
            }
            Item::Next(position) => {
                out.byte(5);
                position.write(out);
            }
            Item::Current(zxid, bytes_max) => {
                out.byte(6);
                out.long(zxid.0);
                out.long(*bytes_max);
            }
            Item::Session(line) => {
                out.byte(7);
                out.string(line);
            }
            Item::Progress(label, done) => {
                out.byte(8);
                out.string(label);
                out.int(*done);
            }
            Item::End(error) => {
                out.byte(9);
                out.string_or_null(error.as_deref());
            }
            Item::Closed(session) => {
                out.byte(10);
                out.long(session.0);
            }
            Item::Fuzzy(zxid) => {
                out.byte(11);
                out.long(zxid.0);
            }
            Item::Period(Range { from, to }) => {
                out.byte(12);
                from.write(out);
                to.write(out);
            }
        }
    }
}

impl Record for Node {
    fn read(input: &mut Reader<'_>) -> Result<Self, JuteError> {
        Ok(Node {
            data: input.buffer_or_null()?.map(Bytes::copy_from_slice),
            acl: input.vector()?,
            kind: match (input.byte()?, input.long()?) {
                (0, _) => EphemeralKind::Persistent,
                (1, session) => EphemeralKind::Session(SessionId(session)),
                (2, _) => EphemeralKind::Container,
                (3, ttl_ms) => EphemeralKind::Ttl(ttl_ms),
                (tag, _) => return unknown("a node's kind", tag),
            },
            counter: input.int()?,
            czxid: Zxid(input.long()?),
            version: input.int()?,
            aversion: input.int()?,
        })
    }

    fn write(&self, out: &mut Writer) {
        out.buffer_or_null(self.data.as_deref());
        out.vector(&self.acl);
        let (tag, value) = match self.kind {
            EphemeralKind::Persistent => (0, 0),
            EphemeralKind::Session(session) => (1, session.0),
            EphemeralKind::Container => (2, 0),
            EphemeralKind::Ttl(ttl_ms) => (3, ttl_ms),
        };
        out.byte(tag);
        out.long(value);
        out.int(self.counter);
        out.long(self.czxid.0);
        out.int(self.version);
        out.int(self.aversion);
    }
}
