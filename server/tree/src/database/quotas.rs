//! Finds the quota that applies to a path. Source: `PathTrie.java`.

use super::path_set::PathSet;

/// The subtrees with a limit.
#[derive(Debug, Default)]
pub(super) struct Quotas {
    paths: PathSet,
}

impl Quotas {
    pub(super) fn add(&mut self, path: &str) {
        self.paths.add(path);
    }

    pub(super) fn remove(&mut self, path: &str) {
        self.paths.remove(path);
    }

    /// The deepest subtree with a limit that contains `path`. Source: `PathTrie.java`
    /// findMaxPrefix.
    pub(super) fn deepest<'a>(&self, path: &'a str) -> Option<&'a str> {
        self.paths.prefixes_of(path).last()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_deepest_quota_applies() {
        let mut quotas = Quotas::default();
        quotas.add("/a");
        quotas.add("/a/b");
        assert_eq!(quotas.deepest("/a/b/c"), Some("/a/b"));
        assert_eq!(quotas.deepest("/a/bc"), Some("/a"));
        assert_eq!(quotas.deepest("/ab"), None);
        quotas.remove("/a");
        assert_eq!(quotas.deepest("/a/x"), None);
    }
}
