//! Shrinks hash tables that are mostly empty, for example after thousands of sessions have closed.

use std::hash::{BuildHasher, Hash};

/// Tables up to this capacity are never shrunk.
const CAPACITY_MIN: usize = 512;

/// The capacity to shrink a table to, or `None` if it is not mostly empty. A shrunk table is half
/// full, so that it neither grows nor shrinks again soon.
pub(crate) fn shrunk_capacity(used: usize, capacity: usize) -> Option<usize> {
    (capacity > CAPACITY_MIN && used < capacity / 8).then_some(used * 2)
}

/// A table that can return memory.
pub trait ShrinkIfSparse {
    /// Call this after removing entries. It costs little per entry, since a table must lose most of
    /// its entries before it shrinks again.
    fn shrink_if_sparse(&mut self);
}

impl<K: Eq + Hash, V, S: BuildHasher> ShrinkIfSparse for std::collections::HashMap<K, V, S> {
    fn shrink_if_sparse(&mut self) {
        if let Some(capacity) = shrunk_capacity(self.len(), self.capacity()) {
            self.shrink_to(capacity);
        }
    }
}

impl<K: Eq + Hash, V, S: BuildHasher> ShrinkIfSparse for hashbrown::HashMap<K, V, S> {
    fn shrink_if_sparse(&mut self) {
        if let Some(capacity) = shrunk_capacity(self.len(), self.capacity()) {
            self.shrink_to(capacity);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::HashMap;

    #[test]
    fn a_table_that_empties_shrinks_in_few_steps() {
        let mut table: HashMap<u32, u32> = (0..100_000).map(|n| (n, n)).collect();
        let mut shrunk = 0;
        for n in 0..100_000 {
            table.remove(&n);
            let before = table.capacity();
            table.shrink_if_sparse();
            shrunk += usize::from(table.capacity() < before);
        }
        let capacity = table.capacity();
        assert!(capacity <= CAPACITY_MIN && (1..=6).contains(&shrunk), "{shrunk} times");
    }
}
