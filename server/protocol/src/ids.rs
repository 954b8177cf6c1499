//! The protocol's numbers, each with a type of its own.
//!
//! Those on the wire are signed, so that they sort as in Java.

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use std::fmt;

/// A transaction's position in the ensemble's history: the epoch in the high 32 bits, a counter
/// in the low 32. Source: `ZxidUtils.java`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Zxid(pub i64);

impl Zxid {
    /// The position before any transaction.
    pub const ZERO: Zxid = Zxid(0);
    /// The largest counter of an epoch. The leader steps down once it is used.
    /// Source: `Leader.java` propose, ZOOKEEPER-1277.
    pub const COUNTER_MAX: i64 = 0xffff_ffff;

    /// The position `counter` of the epoch `epoch`.
    #[must_use]
    pub fn new(epoch: Epoch, counter: u32) -> Self {
        Zxid((epoch.0 << 32) | i64::from(counter))
    }

    /// The epoch of the leader that proposed this transaction.
    #[must_use]
    pub fn epoch(self) -> Epoch {
        Epoch(self.0 >> 32)
    }

    /// The position inside its epoch, 0 for the epoch's start (NEWLEADER).
    #[must_use]
    pub fn counter(self) -> i64 {
        self.0 & Self::COUNTER_MAX
    }

    /// The next position in the same epoch.
    #[must_use]
    pub fn next(self) -> Self {
        self.plus(1)
    }

    /// The position `count` transactions later.
    #[must_use]
    pub fn plus(self, count: usize) -> Self {
        Zxid(self.0.wrapping_add_unsigned(count as u64))
    }
}

/// Hexadecimal with `0x`, as Java prints zxids everywhere.
impl fmt::Display for Zxid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:#x}", self.0)
    }
}

/// The same text as `Display`.
impl Serialize for Zxid {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Zxid {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        // Unsigned, because -1 is written as 0xffffffffffffffff.
        let bits = text.strip_prefix("0x").and_then(|digits| u64::from_str_radix(digits, 16).ok());
        let bits = bits.ok_or_else(|| de::Error::custom("a zxid must be hexadecimal, with 0x"))?;
        Ok(Zxid(bits.cast_signed()))
    }
}

/// The number of a leader's term; each new leader has a higher one. 32 bits on the wire inside a
/// [`Zxid`], a Java `long` in the epoch files.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Epoch(pub i64);

impl Epoch {
    /// The epoch after this one.
    #[must_use]
    pub fn next(self) -> Self {
        Epoch(self.0 + 1)
    }

    /// The zxid that stands for the start of this epoch.
    #[must_use]
    pub fn start(self) -> Zxid {
        Zxid::new(self, 0)
    }
}

impl fmt::Display for Epoch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

/// A member's number, `N` of `server.N` and the content of `myid`: 1 to 255 in practice, a Java
/// `long` on the wire.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct ServerId(pub i64);

impl ServerId {
    /// The highest id in a list of members.
    pub const LISTED_MAX: ServerId = ServerId(u32::MAX as i64);

    /// Whether this is the id of an *unlisted observer*, which learns from an ensemble that does not
    /// know it. No list can give it a vote. And since the member with the higher id opens an election
    /// connection, it needs no port of its own. Source: `QuorumCnxManager.java` handleConnection.
    #[must_use]
    pub fn is_unlisted(self) -> bool {
        self > Self::LISTED_MAX
    }
}

impl fmt::Display for ServerId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

/// A client's session. The top byte is the server that created it, the rest a time and a counter.
/// Source: `SessionTrackerImpl.java` initializeNextSessionId.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SessionId(pub i64);

impl fmt::Display for SessionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:#x}", self.0)
    }
}

/// The number that a client gives to a request. Negative ones are special: see
/// [`crate::client::reply`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Xid(pub i32);

/// Milliseconds since 1970: the time of a transaction on its leader's wall clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct WallMs(pub i64);

/// A server's internal number for a client connection, never on the wire.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConnId(pub u64);
