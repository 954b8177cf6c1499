//! A limit for a user or a subtree, and what it applies to.

use super::acl;
use std::num::NonZeroU64;
use zk_protocol::client::Id;
use zk_protocol::paths;

/// The keys `limit.NAME.*` of zoo.cfg.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Limit {
    /// `NAME`.
    pub name: String,
    /// It applies to clients with one of these identities; to all if there is none.
    pub identities: Vec<Id>,
    /// The subtree's root.
    pub path: String,
    /// On each member.
    pub requests_per_second: Option<NonZeroU64>,
    /// Of requests and of replies to reads, on each member.
    pub bytes_per_second: Option<NonZeroU64>,
    /// Each connection has the rates for itself.
    pub is_per_session: bool,
    /// Watches in the subtree.
    pub watches_per_session: Option<NonZeroU64>,
    /// Children of each node in the subtree.
    pub children: Option<NonZeroU64>,
}

impl Limit {
    /// Whether it limits a client with these identities.
    pub fn applies_to(&self, client: &[Id]) -> bool {
        let is_named = |id: &Id| self.identities.iter().any(|named| matches(id, named));
        (self.identities.is_empty() || client.iter().any(is_named))
            && !client.iter().any(acl::is_super)
    }

    /// Whether the path is in the limited subtree.
    pub fn covers(&self, path: &str) -> bool {
        paths::is_same_or_below(path, &self.path)
    }
}

/// Whether a client's identity matches one that a limit names. The rules are those of an access
/// list, but `digest:NAME` without a hash matches too.
fn matches(id: &Id, named: &Id) -> bool {
    let is_digest = id.scheme == "digest" && named.scheme == "digest";
    acl::matches(id, named) || (is_digest && id.id.split(':').next() == Some(&named.id))
}
