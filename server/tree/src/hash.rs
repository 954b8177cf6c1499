//! Hash tables with a fast hash function whose keys are secret, so that a client can't choose paths
//! that collide.
//!
//! The keys come from the system's random numbers. Those of hashbrown's own hasher come from memory
//! addresses, so the simulation could not repeat the order of a table's entries.

use foldhash::SharedSeed;
use foldhash::fast::FoldHasher;
use std::hash::BuildHasher;
use std::sync::LazyLock;

/// A map with [`RandomState`].
pub type HashMap<K, V> = hashbrown::HashMap<K, V, RandomState>;
pub(crate) type HashSet<T> = hashbrown::HashSet<T, RandomState>;

static SHARED_KEY: LazyLock<SharedSeed> = LazyLock::new(|| SharedSeed::from_u64(random_key()));

fn random_key() -> u64 {
    std::hash::RandomState::new().hash_one(())
}

/// The key of one table.
#[derive(Clone, Debug)]
pub struct RandomState(u64);

impl Default for RandomState {
    fn default() -> Self {
        RandomState(random_key())
    }
}

impl BuildHasher for RandomState {
    type Hasher = FoldHasher<'static>;

    #[inline]
    fn build_hasher(&self) -> Self::Hasher {
        FoldHasher::with_seed(self.0, &SHARED_KEY)
    }
}
