//! A set of paths that finds the prefixes of a path, for quotas and recursive watches.

use crate::hash::RandomState;
use hashbrown::HashTable;
use std::hash::BuildHasher as _;
use zk_protocol::paths::canonical;

/// Counts how often each path was added. Finds all prefixes of a path in one pass: hashing each
/// parent separately takes quadratic time, and clients choose the length.
#[derive(Debug, Default)]
pub(super) struct PathSet {
    table: HashTable<Entry>,
    hasher: RandomState,
}

#[derive(Debug)]
struct Entry {
    hash: u64,
    path: Box<str>,
    count: usize,
}

/// All ancestors of a path, from the root, and the path itself. Each has a hash, made of its
/// parent's hash and its name.
fn hashed_prefixes<'p>(
    hasher: &RandomState,
    path: &'p str,
) -> impl Iterator<Item = (u64, &'p str)> {
    let path = canonical(path);
    let (mut hash, mut end) = (0, 0);
    path.split('/').enumerate().map(move |(level, name)| {
        end += name.len() + usize::from(level > 0);
        hash = hasher.hash_one((hash, name));
        (hash, &path[..end])
    })
}

impl PathSet {
    fn hash(&self, path: &str) -> u64 {
        let whole = hashed_prefixes(&self.hasher, path).last();
        whole.map_or(0, |(hash, _)| hash)
    }

    pub(super) fn add(&mut self, path: &str) {
        let (hash, path) = (self.hash(path), canonical(path));
        match self.table.find_mut(hash, |entry| *entry.path == *path) {
            Some(entry) => entry.count += 1,
            None => {
                let (path, count) = (path.into(), 1);
                let entry = Entry { hash, path, count };
                self.table.insert_unique(hash, entry, |entry| entry.hash);
            }
        }
    }

    pub(super) fn remove(&mut self, path: &str) {
        let (hash, path) = (self.hash(path), canonical(path));
        if let Ok(mut entry) = self.table.find_entry(hash, |entry| *entry.path == *path) {
            entry.get_mut().count -= 1;
            if entry.get().count == 0 {
                entry.remove();
            }
        }
    }

    /// The paths in the set that are `path` or its ancestors, shortest first; the root as "".
    pub(super) fn prefixes_of<'p>(&self, path: &'p str) -> impl Iterator<Item = &'p str> {
        let path = (!self.table.is_empty()).then_some(path);
        let parts = path.into_iter().flat_map(|path| hashed_prefixes(&self.hasher, path));
        parts.filter_map(|(hash, part)| {
            let found = self.table.find(hash, |entry| *entry.path == *part);
            found.map(|_| part)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn prefixes_of<'p>(set: &PathSet, path: &'p str) -> Vec<&'p str> {
        set.prefixes_of(path).collect()
    }

    #[test]
    fn prefixes_end_at_whole_names_and_are_removed_as_often_as_added() {
        let mut set = PathSet::default();
        for path in ["/", "/a", "/a", "/a/b", "/a/b/c/d"] {
            set.add(path);
        }
        assert_eq!(prefixes_of(&set, "/a/b/c"), ["", "/a", "/a/b"]);
        assert_eq!(prefixes_of(&set, "/a/bc"), ["", "/a"]);
        assert_eq!(prefixes_of(&set, "/ab"), [""]);
        set.remove("/a");
        set.remove("/");
        set.remove("/none");
        assert_eq!(prefixes_of(&set, "/a/b/c/d"), ["/a", "/a/b", "/a/b/c/d"]);
        set.remove("/a");
        assert_eq!(prefixes_of(&set, "/a"), [""; 0]);
    }

    /// This would take minutes if each parent were hashed from its start.
    #[test]
    fn a_path_of_half_a_million_names_is_hashed_once() {
        let mut set = PathSet::default();
        set.add("/a");
        let deep = "/a".repeat(500_000);
        assert_eq!(prefixes_of(&set, &deep), ["/a"]);
    }
}
