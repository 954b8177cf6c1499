//! The rule by which every restore keeps versions from going back.
//!
//! A client may still know a version that a node got after the moment to which it is restored. Its
//! conditional write must then fail. So the node gets a version above all that its path has had since.
//!
//! One version may repeat: version 0 of an ACL. Every created node begins with it, also without a restore.
//! To avoid it, a restore into a running ensemble would need one more transaction for each such node.
//!
//! ```
//! use zk_protocol::used_versions::{UsedVersions, Versions};
//!
//! let used = UsedVersions { data: Some(7), acl: None };
//! assert_eq!(used.raise(Versions { data: 2, acl: 1 }), Versions { data: 8, acl: 1 });
//! ```

use crate::ids::Zxid;
use crate::txn::Txn;

/// The versions of a node's data and ACL.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Versions {
    /// `version` in its stat.
    pub data: i32,
    /// `aversion` in its stat.
    pub acl: i32,
}

/// A node in one state of the tree.
#[derive(Clone, Copy, Debug)]
pub struct VersionedNode {
    /// Tells it from other nodes that have had its path.
    pub czxid: Zxid,
    /// Its versions in that state.
    pub versions: Versions,
}

/// The highest versions that a path got after the moment. `None` if it got none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct UsedVersions {
    /// Of the data.
    pub data: Option<i32>,
    /// Of the ACL.
    pub acl: Option<i32>,
}

impl UsedVersions {
    /// The path to which an operation gives a version, and that version. Call it for each part of a multi.
    #[must_use]
    pub fn of_operation<'a>(txn: &'a Txn<'_>) -> Option<(&'a str, UsedVersions)> {
        let (path, data, acl) = match txn {
            Txn::SetData { path, version, .. } => (&**path, Some(*version), None),
            Txn::SetAcl { path, version, .. } => (&**path, None, Some(*version)),
            other => (other.created()?.0, Some(0), None),
        };
        Some((path, UsedVersions { data, acl }))
    }

    /// Infers the used versions by comparing a node at the moment with a `later` node at its path.
    /// This is for a restore that does not know the transactions between them.
    #[must_use]
    pub fn of_later_node(at_moment: VersionedNode, later: VersionedNode) -> UsedVersions {
        let is_same_node = at_moment.czxid == later.czxid;
        let (old, new) = (at_moment.versions, later.versions);
        let has_new_data = !is_same_node || new.data != old.data;
        let has_new_acl = new.acl != 0 && (!is_same_node || new.acl != old.acl);
        UsedVersions { data: has_new_data.then_some(new.data), acl: has_new_acl.then_some(new.acl) }
    }

    /// Whether no version was used.
    #[must_use]
    pub fn is_empty(self) -> bool {
        self == UsedVersions::default()
    }

    /// Keeps the higher of each version.
    pub fn add(&mut self, other: UsedVersions) {
        self.data = self.data.max(other.data);
        self.acl = self.acl.max(other.acl);
    }

    /// The versions of the restored node. It keeps those of the moment where it can, because
    /// applications store them.
    #[must_use]
    pub fn raise(self, at_moment: Versions) -> Versions {
        let above =
            |old: i32, used: Option<i32>| used.map_or(old, |used| old.max(used.saturating_add(1)));
        Versions { data: above(at_moment.data, self.data), acl: above(at_moment.acl, self.acl) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restored_node_avoids_the_versions_of_a_later_state() {
        let node = |czxid, data, acl| VersionedNode {
            czxid: Zxid(czxid),
            versions: Versions { data, acl },
        };
        for (at_moment, later, (data, acl)) in [
            (node(1, 2, 1), node(1, 2, 1), (2, 1)),
            (node(1, 2, 1), node(1, 5, 1), (6, 1)),
            (node(1, 2, 1), node(1, 2, 3), (2, 4)),
            (node(1, 2, 1), node(9, 2, 1), (3, 2)),
            (node(1, 2, 1), node(9, 0, 0), (2, 1)),
            (node(1, 0, 0), node(9, 0, 0), (1, 0)),
            (node(1, 2, 0), node(1, i32::MAX, 0), (i32::MAX, 0)),
        ] {
            let restored = UsedVersions::of_later_node(at_moment, later).raise(at_moment.versions);
            assert_eq!(restored, Versions { data, acl }, "{at_moment:?}, then {later:?}");
        }
    }
}
