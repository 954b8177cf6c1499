//! An access list, shared by its nodes. Every read, write and watch event checks one, so the cost
//! of a check must not grow with the length that a client chose.

use super::acl::{Address, Network, is_super, matches};
use crate::hash::RandomState;
use hashbrown::HashTable;
use std::hash::BuildHasher as _;
use std::ops::Deref;
use zk_protocol::client::{Acl, Id, Perms};

/// Longer lists are indexed. Nearly all have one or two entries.
const SCANNED_MAX: usize = 4;
/// A list with a longer `ip` entry is indexed too, because a scan parses the entry each time. Leading
/// zeros can make it a megabyte long.
const SCANNED_NETWORK_BYTES_MAX: usize = 64;

/// An access list, with an index where it is long.
#[derive(Debug)]
pub struct AccessList {
    entries: Box<[Acl]>,
    index: Option<Box<Index>>,
    is_open: bool,
    memory_bytes: usize,
}

impl AccessList {
    /// Whether its only entry gives everyone all permissions.
    pub(crate) fn is_open(&self) -> bool {
        self.is_open
    }

    /// Its estimated memory, which is the same on all members.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.memory_bytes
    }

    /// Whether the identities `ids` have any of the permissions `wanted`. An empty list allows
    /// everyone; identities of the scheme `super` are always allowed.
    /// Source: `ZooKeeperServer.java` checkACL.
    #[must_use]
    pub fn allows(&self, wanted: Perms, ids: &[Id]) -> bool {
        match &self.index {
            None => scan(&self.entries, wanted, ids),
            Some(index) => {
                index.everyone.allows(wanted)
                    || ids.iter().any(|id| is_super(id) || index.allows(&self.entries, wanted, id))
            }
        }
    }
}

impl From<&[Acl]> for AccessList {
    fn from(entries: &[Acl]) -> Self {
        const OVERHEAD_BYTES: usize = 100;
        let entry_bytes = |acl: &Acl| OVERHEAD_BYTES + acl.id.scheme.len() + acl.id.id.len();
        let is_long_network =
            |acl: &Acl| acl.id.scheme == "ip" && acl.id.id.len() > SCANNED_NETWORK_BYTES_MAX;
        let index = entries.len() > SCANNED_MAX || entries.iter().any(is_long_network);
        AccessList {
            index: index.then(|| Box::new(Index::of(entries))),
            is_open: matches!(entries, [only] if only.perms == Perms::ALL && is_open(only)),
            memory_bytes: OVERHEAD_BYTES + entries.iter().map(entry_bytes).sum::<usize>(),
            entries: entries.into(),
        }
    }
}

impl Deref for AccessList {
    type Target = [Acl];

    fn deref(&self) -> &[Acl] {
        &self.entries
    }
}

fn is_open(acl: &Acl) -> bool {
    acl.id.scheme == "world" && acl.id.id == "anyone"
}

/// [`AccessList::allows`] for a list without an index.
fn scan(list: &[Acl], wanted: Perms, ids: &[Id]) -> bool {
    if list.is_empty() {
        return true;
    }
    // First, because nearly every node's list allows everyone.
    let lets_all_in = |acl: &Acl| acl.perms.allows(wanted) && is_open(acl);
    if list.iter().any(lets_all_in) || ids.iter().any(is_super) {
        return true;
    }
    list.iter()
        .filter(|acl| acl.perms.allows(wanted))
        .any(|acl| ids.iter().any(|id| matches(id, &acl.id)))
}

/// Permissions by identity. One of several wanted permissions is enough, so those of all entries
/// for an identity can be merged.
#[derive(Debug)]
struct Index {
    everyone: Perms,
    /// Permissions of the SASL user `super`, whom every SASL entry matches.
    sasl_super: Perms,
    /// For each identity, the index of its first entry and its permissions.
    named: HashTable<(u32, Perms)>,
    hasher: RandomState,
    /// For each single permission, the networks that have it. They are sorted, and none contains another.
    networks: [(Perms, Box<[Network]>); 5],
}

/// For each permission, the sorted networks of the `ip` entries that give it. Leaves out those that
/// another one contains, so that a binary search finds an address.
fn networks_by_permission(entries: &[Acl]) -> [(Perms, Box<[Network]>); 5] {
    let of_ip = entries.iter().filter(|acl| acl.id.scheme == "ip");
    let mut all: Vec<_> =
        of_ip.filter_map(|acl| Some((Network::parse(&acl.id.id)?, acl.perms))).collect();
    all.sort_unstable_by_key(|(network, _)| network.sort_key());

    [Perms::READ, Perms::WRITE, Perms::CREATE, Perms::DELETE, Perms::ADMIN].map(|perm| {
        let granted = all.iter().filter(|(_, perms)| perms.allows(perm));
        let mut networks: Vec<_> = granted.map(|(network, _)| *network).collect();
        networks.dedup_by(|later, kept| kept.contains(later.first_address()));
        (perm, networks.into())
    })
}

impl Index {
    fn of(entries: &[Acl]) -> Self {
        let mut index = Index {
            everyone: Perms(0),
            sasl_super: Perms(0),
            named: HashTable::new(),
            hasher: RandomState::default(),
            networks: networks_by_permission(entries),
        };
        // 32 bits are enough: a list has fewer entries than a request has bytes.
        for (place, acl) in (0_u32..).zip(entries) {
            match acl.id.scheme.as_str() {
                _ if is_open(acl) => index.everyone.add(acl.perms),
                "sasl" => {
                    index.sasl_super.add(acl.perms);
                    index.add_named(entries, place, acl);
                }
                "digest" | "x509" => index.add_named(entries, place, acl),
                // A network, or a scheme that matches nobody.
                _ => {}
            }
        }
        index
    }

    /// Adds the permissions of `acl`, the entry at index `place`, to those of its identity.
    fn add_named(&mut self, entries: &[Acl], place: u32, acl: &Acl) {
        let hasher = &self.hasher;
        let id_at = |place: u32| &entries[place as usize].id;
        let entry = self.named.entry(
            hasher.hash_one(&acl.id),
            |(place, _)| *id_at(*place) == acl.id,
            |(place, _)| hasher.hash_one(id_at(*place)),
        );
        let mut named = entry.or_insert((place, Perms(0)));
        named.get_mut().1.add(acl.perms);
    }

    /// Whether an entry that matches `id` gives any of the `wanted` permissions. The caller checks
    /// `world:anyone` and the superuser.
    fn allows(&self, entries: &[Acl], wanted: Perms, id: &Id) -> bool {
        match id.scheme.as_str() {
            "ip" => Address::parse(&id.id).is_some_and(|address| {
                let mut granted = self.networks.iter().filter(|(perm, _)| perm.allows(wanted));
                granted.any(|(_, networks)| {
                    let begun =
                        networks.partition_point(|network| network.first_address() <= address);
                    networks[..begun].last().is_some_and(|network| network.contains(address))
                })
            }),
            "sasl" if id.id == "super" => self.sasl_super.allows(wanted),
            "sasl" | "digest" | "x509" => {
                let hash = self.hasher.hash_one(id);
                let is_wanted = |(place, _): &(u32, Perms)| entries[*place as usize].id == *id;
                let named = self.named.find(hash, is_wanted);
                named.is_some_and(|(_, perms)| perms.allows(wanted))
            }
            _ => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn list(entries: &[(i32, &str, &str)]) -> AccessList {
        let acl = |(perms, scheme, id): &(i32, &str, &str)| Acl {
            perms: Perms(*perms),
            id: Id::new(*scheme, *id),
        };
        entries.iter().map(acl).collect::<Vec<_>>()[..].into()
    }

    #[test]
    fn super_is_always_allowed_and_an_empty_list_allows_everyone() {
        let nobody = list(&[(0, "digest", "a:b")]);
        assert!(nobody.allows(Perms::ADMIN, &[Id::new("super", "")]));
        assert!(!nobody.allows(Perms::ADMIN, &[Id::new("digest", "a:b")]));
        assert!(list(&[]).allows(Perms::ADMIN, &[]));
    }

    #[test]
    fn one_of_the_wanted_permissions_is_enough() {
        let admin = list(&[(16, "digest", "a:b")]);
        let me = [Id::new("digest", "a:b")];
        assert!(admin.allows(Perms(Perms::READ.0 | Perms::ADMIN.0), &me));
        assert!(!admin.allows(Perms::READ, &me));
    }

    /// This would take minutes if each entry were compared with each identity.
    #[test]
    fn a_permission_check_is_fast_for_a_list_of_a_megabyte() {
        let entries = (0..50_000)
            .map(|n| Acl { perms: Perms::ALL, id: Id::new("digest", format!("u{n}:x")) });
        let long = AccessList::from(&entries.collect::<Vec<_>>()[..]);
        let others: Vec<Id> = (0..1_000).map(|n| Id::new("digest", format!("v{n}:x"))).collect();
        for _ in 0..100 {
            assert!(!long.allows(Perms::READ, &others));
        }
    }

    fn identity() -> impl Strategy<Value = (&'static str, &'static str)> {
        prop_oneof![
            Just(("world", "anyone")),
            Just(("world", "else")),
            Just(("digest", "a:b")),
            Just(("digest", "c:d")),
            Just(("sasl", "a:b")),
            Just(("sasl", "super")),
            Just(("x509", "CN=a")),
            Just(("super", "")),
            Just(("ip", "10.1.2.3")),
            Just(("ip", "10.1.2.3/31")),
            Just(("ip", "10.1.0.0/16")),
            Just(("ip", "0.0.0.0/0")),
            Just(("ip", "::1")),
            Just(("ip", "::/0")),
            Just(("ip", "nothing")),
            Just(("other", "a")),
        ]
    }

    proptest! {
        #[test]
        fn an_indexed_list_allows_the_same_as_a_scan(
            entries in proptest::collection::vec((0..32_i32, identity()), 17..24),
            ids in proptest::collection::vec(identity(), 0..4),
            wanted in 1..32_i32,
        ) {
            let entries: Vec<_> = entries.iter().map(|(p, (s, i))| (p & 3, *s, *i)).collect();
            let long = list(&entries);
            prop_assert!(long.index.is_some());
            let ids: Vec<Id> = ids.iter().map(|(scheme, id)| Id::new(*scheme, *id)).collect();
            let expected = scan(&long, Perms(wanted), &ids);
            prop_assert_eq!(long.allows(Perms(wanted), &ids), expected);
        }
    }

    #[test]
    fn a_long_network_is_parsed_only_once() {
        let id = Id::new("ip", format!("{}10.0.0.1", "0".repeat(100_000)));
        let list = AccessList::from(&[Acl { perms: Perms::READ, id }][..]);
        assert!(list.index.is_some());
        assert!(list.allows(Perms::READ, &[Id::new("ip", "10.0.0.1")]));
    }
}
