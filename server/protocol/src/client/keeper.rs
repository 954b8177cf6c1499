//! ClickHouse Keeper's extensions of the protocol. Clients find them by the flags in a system node.
//! Source: `KeeperFeatureFlags.h` and `ZooKeeperCommon.cpp` of ClickHouse 26.11.

use super::borrowed::Operation;
use super::{OpCode, Stat};
use crate::jute::Reader;

/// The parent of the system nodes.
pub const ROOT: &str = "/keeper";

/// Whether ClickHouse's client reads this node to find the extensions.
#[must_use]
pub fn is_discovery(path: &str) -> bool {
    matches!(path, "/keeper/feature_flags" | "/keeper/api_version")
}

/// An extension that Zabra has.
#[derive(Clone, Copy, Debug)]
pub struct Feature {
    bit: u8,
    /// As the four-letter word `ftfl` prints it.
    pub name: &'static str,
    /// Whether it needs the leader's support.
    writes: bool,
}

/// All that can be announced.
pub const FEATURES: [Feature; 10] = [
    Feature { bit: 0, name: "filtered_list", writes: false },
    Feature { bit: 1, name: "multi_read", writes: false },
    Feature { bit: 3, name: "create_if_not_exists", writes: true },
    Feature { bit: 5, name: "multi_watches", writes: false },
    Feature { bit: 6, name: "check_stat", writes: true },
    Feature { bit: 7, name: "persistent_watches", writes: false },
    Feature { bit: 8, name: "create_with_stats", writes: true },
    Feature { bit: 10, name: "list_with_stat_and_data", writes: false },
    Feature { bit: 13, name: "create_container", writes: true },
    Feature { bit: 14, name: "max_request_size", writes: false },
];

impl Feature {
    /// Whether a member announces this extension. `with_writes` says whether those that need the
    /// leader's support are available.
    #[must_use]
    pub fn is_announced(self, with_writes: bool) -> bool {
        with_writes || !self.writes
    }
}

/// The data of `/keeper/feature_flags`. Flag 0 is the highest bit of the first byte.
#[must_use]
pub fn feature_flags(with_writes: bool) -> [u8; 2] {
    let announced = FEATURES.iter().filter(|feature| feature.is_announced(with_writes));
    announced.map(|feature| 0x8000 >> feature.bit).sum::<u16>().to_be_bytes()
}

/// Whether the request is or contains a write that Apache's leader does not know.
#[must_use]
pub fn has_write(op: OpCode, body: &[u8]) -> bool {
    match op {
        OpCode::MULTI => Operation::read_all(&mut Reader::new(body))
            .is_ok_and(|parts| parts.iter().any(|part| part.op().is_keeper_write())),
        op => op.is_keeper_write(),
    }
}

/// The comparison of checkStat: each expected field is -1, or equals the actual one.
#[must_use]
pub fn stat_matches(expected: &Stat, actual: &Stat) -> bool {
    let fields = |stat: &Stat| {
        let ints =
            [stat.version, stat.cversion, stat.aversion, stat.data_length, stat.num_children];
        let longs = [
            stat.czxid.0,
            stat.mzxid.0,
            stat.pzxid.0,
            stat.ctime.0,
            stat.mtime.0,
            stat.ephemeral_owner.0,
        ];
        ints.map(i64::from).into_iter().chain(longs)
    };
    fields(expected).zip(fields(actual)).all(|(expected, actual)| [-1, actual].contains(&expected))
}
