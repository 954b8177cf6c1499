//! Finds the heaviest keys in a fixed amount of memory: the algorithm of Misra and Gries, with
//! weights, for all measures in one table.
//!
//! A key's counts are never too high. Each is too low by at most the sum over all keys divided by
//! [`KEPT`] + 1, because every reduction takes the same amount from that many keys.

use std::borrow::Borrow;
use std::cmp::Reverse;
use std::hash::Hash;
use zk_admin_api::usage::{Counts, Entry, Measure};
use zk_tree::hash::HashMap;

/// Keys that remain after a reduction, for each measure.
const KEPT: usize = 64;
/// What a hash table of 512 buckets holds.
const CAPACITY: usize = 448;
/// Entries of a report, for each measure.
const REPORTED: usize = 32;

#[derive(Clone, Debug)]
pub(super) struct Sketch<K>(HashMap<K, Counter>);

#[derive(Clone, Copy, Debug, Default)]
struct Counter {
    /// Since the key was inserted.
    counts: Counts,
    /// `counts` less all reductions. The key is dropped once this is 0 in every measure.
    reduced: Counts,
}

impl<K> Default for Sketch<K> {
    fn default() -> Self {
        Sketch(HashMap::default())
    }
}

impl<K: Hash + Eq> Sketch<K> {
    /// Adds `counts` to a key. If the key is new and the table is full, drops the lightest keys
    /// first.
    pub(super) fn add<Q>(&mut self, key: &Q, counts: Counts)
    where
        K: Borrow<Q>,
        Q: Hash + Eq + ToOwned<Owned = K> + ?Sized,
    {
        if let Some(counter) = self.0.get_mut(key) {
            counter.counts.add(counts, 1);
            counter.reduced.add(counts, 1);
            return;
        }
        if self.0.len() == CAPACITY {
            self.reduce();
        }
        let reduced = counts;
        self.0.insert(key.to_owned(), Counter { counts, reduced });
    }

    /// Frees entries of the full table. For each measure, subtracts from all keys the value of the
    /// heaviest key after the first [`KEPT`]. Then drops the keys that have reached 0 in every
    /// measure.
    fn reduce(&mut self) {
        // Removing keys in place would leave tombstones, which make the table grow.
        let mut all: Vec<_> = self.0.drain().collect();
        for measure in Measure::ALL {
            let (_, (_, first_dropped), _) = all
                .select_nth_unstable_by_key(KEPT, |(_, counter)| {
                    Reverse(counter.reduced.get(measure))
                });
            let amount = first_dropped.reduced.get(measure);
            for (_, counter) in &mut all {
                let value = counter.reduced.get_mut(measure);
                *value = value.saturating_sub(amount);
            }
        }
        all.retain(|(_, counter)| counter.reduced != Counts::default());
        self.0.extend(all);
    }
}

/// The heaviest keys of all sketches together, by each measure, sorted by requests.
pub(super) fn heaviest<'a, K: Hash + Ord + Clone + 'a>(
    sketches: impl Iterator<Item = &'a Sketch<K>>,
) -> Vec<Entry<K>> {
    let mut sums = HashMap::<_, Counts>::default();
    for (key, counter) in sketches.flat_map(|sketch| &sketch.0) {
        sums.entry(key).or_default().add(counter.counts, 1);
    }
    let mut all = Vec::from_iter(sums);
    let mut chosen = Vec::new();
    for measure in Measure::ALL {
        all.sort_unstable_by_key(|&(key, counts)| (Reverse(counts.get(measure)), key));
        let first = all.iter().copied().take(REPORTED);
        chosen.extend(first.filter(|(_, counts)| counts.get(measure) > 0));
    }
    chosen.sort_unstable_by_key(|&(key, counts)| (Reverse(counts.requests), key));
    chosen.dedup();
    let entry = |(key, counts): (&K, _)| Entry { key: key.clone(), counts };
    chosen.into_iter().map(entry).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_that_start_late_are_found_by_each_measure_among_any_number_of_others() {
        let counts = |requests, bytes| Counts { requests, bytes, ..Counts::default() };
        let mut sketch = Sketch::default();
        // Between two reductions, the late keys gain less than these have.
        for key in 100..200 {
            sketch.add(&key, counts(100, 100));
        }
        for key in 1000..51_000 {
            sketch.add(&key, counts(1, 1));
            if key % 10 == 0 {
                sketch.add(&1, counts(1, 0));
                sketch.add(&2, counts(0, 1));
            }
            assert!(sketch.0.capacity() <= CAPACITY);
        }
        let found = heaviest([&sketch].into_iter());
        let error_max = (10_000 + 50_000 + 5000) / (KEPT as u64 + 1);
        for (key, measure) in [(1, Measure::Requests), (2, Measure::Bytes)] {
            let entry = found.iter().find(|entry| entry.key == key).unwrap();
            assert!((5000 - error_max..=5000).contains(&entry.counts.get(measure)));
        }
    }
}
