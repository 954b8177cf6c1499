//! A hash table for millions of entries that grows without long pauses.

use crate::sparse_tables::shrunk_capacity;
use hashbrown::HashTable;

const SHARD_BITS: u32 = 10;

/// A hash table in shards that grow one at a time, so that clients never wait for millions of
/// entries to move.
#[derive(Clone, Debug)]
pub(super) struct ShardedTable<T> {
    /// Empty before the first insert.
    shards: Vec<HashTable<T>>,
    len: usize,
}

/// The shard for a hash. Uses the middle bits, because the shard's own table uses those at both
/// ends.
fn shard_index(hash: u64) -> usize {
    #[allow(clippy::cast_possible_truncation)] // Ten bits are left.
    let shard = (hash >> 32) as usize % (1 << SHARD_BITS);
    shard
}

impl<T> Default for ShardedTable<T> {
    fn default() -> Self {
        ShardedTable { shards: Vec::new(), len: 0 }
    }
}

impl<T> ShardedTable<T> {
    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn find(&self, hash: u64, is_wanted: impl FnMut(&T) -> bool) -> Option<&T> {
        self.shards.get(shard_index(hash))?.find(hash, is_wanted)
    }

    pub(super) fn find_mut(
        &mut self,
        hash: u64,
        is_wanted: impl FnMut(&T) -> bool,
    ) -> Option<&mut T> {
        self.shards.get_mut(shard_index(hash))?.find_mut(hash, is_wanted)
    }

    /// `entry` must not be in the table. `hash_of` rehashes entries that move.
    pub(super) fn insert(&mut self, hash: u64, entry: T, hash_of: impl Fn(&T) -> u64) -> &mut T {
        if self.shards.is_empty() {
            self.shards.resize_with(1 << SHARD_BITS, HashTable::new);
        }
        self.len += 1;
        let shard = &mut self.shards[shard_index(hash)];
        shard.insert_unique(hash, entry, hash_of).into_mut()
    }

    /// Removes and returns the entry that `is_wanted` selects. Shrinks its shard if that is mostly
    /// empty.
    pub(super) fn remove(
        &mut self,
        hash: u64,
        is_wanted: impl FnMut(&T) -> bool,
        hash_of: impl Fn(&T) -> u64,
    ) -> Option<T> {
        let shard = self.shards.get_mut(shard_index(hash))?;
        let (removed, _) = shard.find_entry(hash, is_wanted).ok()?.remove();
        self.len -= 1;
        if let Some(capacity) = shrunk_capacity(shard.len(), shard.capacity()) {
            shard.shrink_to(capacity, hash_of);
        }
        Some(removed)
    }

    /// The number of shards, for callers that release a lock between shards while they read all
    /// entries.
    pub(super) fn shard_count(&self) -> usize {
        self.shards.len()
    }

    pub(super) fn iter_shard(&self, part: usize) -> impl Iterator<Item = &T> {
        self.shards.get(part).into_iter().flatten()
    }
}
