//! Digests of nodes and of the tree. Source: `DigestCalculator.java`, `AdHash.java`.
//!
//! A node's digest is the CRC-32 of its path, data and stat. The tree's digest is the wrapping sum
//! of its nodes' digests. Each node stores its digest, so that a change computes only the new one.

use super::joined::with_joined;
use super::node::{STAT_BYTES, StatPersisted};
use crc32fast::Hasher;
use std::sync::LazyLock;

/// The version of the algorithm. Source: `DigestCalculator.java` DIGEST_VERSION.
pub const DIGEST_VERSION: i32 = 2;

/// Digests exclude the nodes below this path, because each member counts quotas on its own.
/// Source: `ZooDefs.java` ZOOKEEPER_NODE_SUBTREE.
const OUTSIDE_DIGEST_PREFIX: &str = "/zookeeper/";

#[must_use]
pub(crate) fn is_outside_digest(path: &str) -> bool {
    path.starts_with(OUTSIDE_DIGEST_PREFIX)
}

/// 0 for a node that digests exclude. `path` is "" for the root.
#[must_use]
pub(crate) fn node_digest(path: &str, data: Option<&[u8]>, stat: &StatPersisted) -> u32 {
    if is_outside_digest(path) {
        return 0;
    }
    let parts = [path.as_bytes(), data.unwrap_or_default(), &encode(stat)];
    // `Hasher::new` checks the CPU's features each time.
    static EMPTY: LazyLock<Hasher> = LazyLock::new(Hasher::new);
    let mut crc = EMPTY.clone();
    // Copying short parts together is faster than hashing each of them.
    if with_joined(parts, |joined| crc.update(joined)).is_none() {
        parts.iter().for_each(|part| crc.update(part));
    }
    crc.finalize()
}

/// A node's digest after only its stat has changed. Needs neither path nor data: the CRCs of two
/// inputs of equal length differ by the CRC of their difference.
#[must_use]
pub(crate) fn digest_with_stat(digest: u32, before: &StatPersisted, after: &StatPersisted) -> u32 {
    let (before, after) = (encode(before), encode(after));
    let difference: [u8; STAT_BYTES] = std::array::from_fn(|at| before[at] ^ after[at]);
    // That rule holds without CRC-32's inversions at the start and at the end, so undo both.
    let mut crc = Hasher::new_with_initial(!0);
    crc.update(&difference);
    digest ^ !crc.finalize()
}

/// A tree's digest after one node's digest has changed. A missing node has the digest 0.
#[must_use]
pub(crate) fn replace_in_sum(sum: i64, before: u32, after: u32) -> i64 {
    sum.wrapping_add(i64::from(after) - i64::from(before))
}

fn encode(stat: &StatPersisted) -> [u8; STAT_BYTES] {
    let mut bytes = [0; STAT_BYTES];
    let mut at = 0;
    let mut put = |field: &[u8]| {
        bytes[at..at + field.len()].copy_from_slice(field);
        at += field.len();
    };
    put(&stat.czxid.0.to_be_bytes());
    put(&stat.mzxid.0.to_be_bytes());
    put(&stat.pzxid.0.to_be_bytes());
    put(&stat.ctime.0.to_be_bytes());
    put(&stat.mtime.0.to_be_bytes());
    put(&stat.version.to_be_bytes());
    put(&stat.cversion.to_be_bytes());
    put(&stat.aversion.to_be_bytes());
    put(&stat.ephemeral_owner.0.to_be_bytes());
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;
    use zk_protocol::ids::{SessionId, WallMs, Zxid};

    #[test]
    fn digests_are_the_crc_of_path_data_and_stat_at_every_length() {
        let before = StatPersisted::created(Zxid(7), WallMs(1_000), SessionId(0));
        let after = StatPersisted::created(Zxid(-2), WallMs(77), SessionId(5));
        for length in 0..500 {
            let data = vec![3; length];
            let crc = |stat| crc32fast::hash(&[b"/a", &data[..], &encode(stat)].concat());
            assert_eq!(node_digest("/a", Some(&data), &before), crc(&before));
            assert_eq!(digest_with_stat(crc(&before), &before, &after), crc(&after));
        }
    }
}
