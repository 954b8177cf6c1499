//! What the members of an ensemble can do beyond Apache ZooKeeper 3.4.
//!
//! Each member of Zabra announces its [`Dialect`] in its election notifications, and in the first
//! packet between a leader and a learner. Both ends of a link then use [`Dialect::common`]. Code asks
//! for a [`Capability`], never for a version. `docs/inside/formats.md` has the rule for changes.
//!
//! ```
//! use zk_protocol::dialect::{Capability, Dialect};
//!
//! assert!(Dialect::OWN.has(Capability::Heartbeats));
//! let link = Dialect::OWN.common(Dialect::Apache35);
//! assert!(link.has(Capability::Operations35) && !link.has(Capability::Heartbeats));
//! ```

use crate::jute::{Reader, Writer};
use std::fmt;

/// Begins an announcement.
const MAGIC: &[u8] = b"ZABR";

/// The version of this build, and the oldest one that it still speaks.
const VERSION: i32 = 1;
const OLDEST_VERSION: i32 = 1;

/// Something that not every member can do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Capability {
    /// Applies the transactions that Apache ZooKeeper 3.5 has added, such as containers.
    Operations35,
    /// Reads transactions that are longer than its own `jute.maxbuffer`.
    LongTransactions,
    /// Parses a `server.N` line with a secure client address.
    SecureClientAddress,
    /// Accepts one ACK or COMMIT for several proposals.
    CumulativeAcks,
    /// Knows HEARTBEAT, FRAGMENT and `LEASE_TABLE`, and answers its clients only while it has a lease.
    Heartbeats,
    /// Knows DIGEST, `DIGEST_REQUEST` and `DIGEST_RESULT`.
    DigestComparison,
    /// Logs a transaction for each resumed session while it leads, and knows `SESSION_MOVED`.
    SessionMoves,
    /// Prepares the writes of ClickHouse Keeper while it leads.
    KeeperWrites,
    /// Checks keyed session passwords. Settings can turn this off.
    KeyedPasswords,
    /// Disconnects its clients after a change of the key of session passwords.
    KeyChanges,
    /// Opens a resumed session before its former connection is known to be closed.
    EarlyResumes,
    /// Logs a client in as a user if its `digest` login has that user's password.
    DigestLogins,
}

/// What a dialect needs for a [`Capability`].
enum Requirement {
    Apache35,
    /// This version of Zabra's dialect, or a later one.
    Version(i32),
    /// This bit of [`ZabraDialect::flags`]. A bit is never given another meaning.
    Flag(u32),
}

impl Capability {
    const fn requirement(self) -> Requirement {
        match self {
            Capability::Operations35 => Requirement::Apache35,
            Capability::LongTransactions
            | Capability::SecureClientAddress
            | Capability::CumulativeAcks
            | Capability::Heartbeats
            | Capability::DigestComparison
            | Capability::SessionMoves
            | Capability::KeeperWrites => Requirement::Version(1),
            Capability::KeyedPasswords => Requirement::Flag(1 << 0),
            Capability::KeyChanges => Requirement::Flag(1 << 1),
            Capability::EarlyResumes => Requirement::Flag(1 << 2),
            Capability::DigestLogins => Requirement::Flag(1 << 3),
        }
    }
}

/// What one member can do, or what several members have in common.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dialect {
    /// Apache ZooKeeper 3.4. Only its election notifications tell it from later releases.
    Apache34,
    /// Apache ZooKeeper 3.5 or later. Its messages don't show the release.
    Apache35,
    /// Zabra.
    Zabra(ZabraDialect),
}

/// The versions and the optional capabilities of Zabra's members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ZabraDialect {
    version: i32,
    oldest_version: i32,
    flags: u32,
}

impl Dialect {
    /// What this build can do.
    pub const OWN: Dialect =
        Dialect::Zabra(ZabraDialect { version: VERSION, oldest_version: OLDEST_VERSION, flags: 0 })
            .with(Capability::KeyedPasswords, true)
            .with(Capability::KeyChanges, true)
            .with(Capability::EarlyResumes, true)
            .with(Capability::DigestLogins, true);

    /// The least that a member can do if it runs Zabra, and shares a version with this build.
    pub const OLDEST_ZABRA: Dialect = Dialect::Zabra(ZabraDialect {
        version: OLDEST_VERSION,
        oldest_version: OLDEST_VERSION,
        flags: 0,
    });

    /// Whether the dialect includes the capability.
    #[inline]
    #[must_use]
    pub fn has(self, capability: Capability) -> bool {
        match (self, capability.requirement()) {
            (Dialect::Apache34, _) => false,
            (_, Requirement::Apache35) => true,
            (Dialect::Apache35, _) => false,
            (Dialect::Zabra(zabra), Requirement::Version(first)) => zabra.version >= first,
            (Dialect::Zabra(zabra), Requirement::Flag(flag)) => zabra.flags & flag != 0,
        }
    }

    /// Whether the workarounds for the habits and defects of Apache's server apply.
    #[inline]
    #[must_use]
    pub fn is_apache(self) -> bool {
        !matches!(self, Dialect::Zabra(_))
    }

    /// Turns an optional capability on or off. Others are part of a version, and stay as they are.
    #[must_use]
    pub const fn with(self, capability: Capability, is_on: bool) -> Dialect {
        let (Dialect::Zabra(zabra), Requirement::Flag(flag)) = (self, capability.requirement())
        else {
            return self;
        };
        let flags = if is_on { zabra.flags | flag } else { zabra.flags & !flag };
        Dialect::Zabra(ZabraDialect { flags, ..zabra })
    }

    /// What both can do. Two builds of Zabra without a common version still share Apache's protocol.
    #[must_use]
    pub fn common(self, other: Dialect) -> Dialect {
        match (self, other) {
            (Dialect::Apache34, _) | (_, Dialect::Apache34) => Dialect::Apache34,
            (Dialect::Apache35, _) | (_, Dialect::Apache35) => Dialect::Apache35,
            (Dialect::Zabra(one), Dialect::Zabra(other)) => {
                let version = one.version.min(other.version);
                let oldest_version = one.oldest_version.max(other.oldest_version);
                if version < oldest_version {
                    return Dialect::Apache35;
                }
                let flags = one.flags & other.flags;
                Dialect::Zabra(ZabraDialect { version, oldest_version, flags })
            }
        }
    }

    /// Appends the announcement. Apache's server has none.
    pub fn write_announcement(self, out: &mut Writer) {
        if let Dialect::Zabra(ZabraDialect { version, oldest_version, flags }) = self {
            out.raw(MAGIC);
            out.int(version);
            out.int(oldest_version);
            out.int(flags.cast_signed());
        }
    }

    /// Reads the bytes that follow Apache's fields. `None` if they are no announcement. Fields that a
    /// later version has appended are ignored.
    #[must_use]
    pub fn read_announcement(bytes: &[u8]) -> Option<Dialect> {
        let mut input = Reader::new(bytes.strip_prefix(MAGIC)?);
        Some(Dialect::Zabra(ZabraDialect {
            version: input.int().ok()?,
            oldest_version: input.int().ok()?,
            flags: input.int().ok()?.cast_unsigned(),
        }))
    }
}

impl fmt::Display for Dialect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Dialect::Apache34 => f.write_str("apache-3.4"),
            Dialect::Apache35 => f.write_str("apache"),
            Dialect::Zabra(ZabraDialect { version, flags, .. }) => {
                write!(f, "zabra-{version}+{flags:#x}")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn zabra(oldest_version: i32, version: i32, flags: u32) -> Dialect {
        Dialect::Zabra(ZabraDialect { version, oldest_version, flags })
    }

    #[test]
    fn both_ends_of_a_link_get_the_newest_version_and_the_flags_that_they_share() {
        for (one, other, common) in [
            (zabra(1, 1, 0b01), zabra(1, 3, 0b11), zabra(1, 1, 0b01)),
            (zabra(1, 2, 0b10), zabra(2, 3, 0b01), zabra(2, 2, 0)),
            (zabra(1, 1, 0b01), zabra(2, 3, 0b01), Dialect::Apache35),
            (Dialect::OWN, Dialect::Apache35, Dialect::Apache35),
            (Dialect::Apache35, Dialect::Apache34, Dialect::Apache34),
        ] {
            assert_eq!([one.common(other), other.common(one)], [common; 2], "{one} and {other}");
        }
    }

    #[test]
    fn each_server_has_the_capabilities_of_those_before_it() {
        let asked = [Capability::Operations35, Capability::Heartbeats, Capability::KeyedPasswords];
        for (dialect, answers) in [
            (Dialect::Apache34, [false, false, false]),
            (Dialect::Apache35, [true, false, false]),
            (Dialect::OLDEST_ZABRA, [true, true, false]),
            (Dialect::OWN.with(Capability::KeyedPasswords, false), [true, true, false]),
            (Dialect::OWN, [true, true, true]),
        ] {
            assert_eq!(asked.map(|capability| dialect.has(capability)), answers, "{dialect}");
        }
    }

    #[test]
    fn an_announcement_has_the_specified_bytes_and_may_have_more() {
        let bytes = b"ZABR\0\0\0\x03\0\0\0\x02\x80\0\0\x01";
        let dialect = zabra(2, 3, 0x8000_0001);
        let mut out = Writer::new();
        dialect.write_announcement(&mut out);
        assert_eq!(out.as_slice(), bytes);

        out.raw(b"a later field");
        assert_eq!(Dialect::read_announcement(out.as_slice()), Some(dialect));
        for end in 0..bytes.len() {
            assert_eq!(Dialect::read_announcement(&bytes[..end]), None);
        }
    }
}
