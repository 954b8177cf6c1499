//! Configurations of the simulation. The consensus treats them as opaque, as text and in proposals.

use super::simulation::{member_of, server_id};
use std::collections::{BTreeMap, BTreeSet};
use zk_protocol::ids::{ServerId, Zxid};
use zk_protocol::server_list::Membership;
use zk_zab::{Codec, Config};

/// An ensemble's voters and observers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Ensemble {
    pub(crate) voters: BTreeSet<usize>,
    pub(crate) observers: BTreeSet<usize>,
    /// The number of times that each member's address has changed.
    pub(crate) address_changes: BTreeMap<usize, u64>,
}

/// A proposal has the text after the transaction's value.
pub(crate) const CODEC: Codec = Codec {
    parse_text: Ensemble::parse,
    parse_proposal: |payload| {
        let text = payload.get(8..).filter(|text| !text.is_empty())?;
        Ensemble::parse(std::str::from_utf8(text).ok()?)
    },
};

fn parse_list<T>(list: &str, parse: fn(&str) -> Option<T>) -> Option<Vec<T>> {
    let items = list.split(',').filter(|item| !item.is_empty());
    items.map(parse).collect()
}

fn list(items: impl Iterator<Item = String>) -> String {
    items.collect::<Vec<_>>().join(",")
}

impl Ensemble {
    pub(crate) fn new(voters: &[usize], observers: &[usize]) -> Self {
        Ensemble {
            voters: voters.iter().copied().collect(),
            observers: observers.iter().copied().collect(),
            address_changes: BTreeMap::new(),
        }
    }

    pub(crate) fn of(config: &Config) -> Self {
        let members = |ids: &BTreeSet<ServerId>| ids.iter().map(|id| member_of(*id)).collect();
        let changes = config.leader_addresses.iter();
        Ensemble {
            voters: members(config.membership.voters()),
            observers: members(config.membership.observers()),
            address_changes: changes
                .map(|(id, changes)| (member_of(*id), changes.parse().expect("a number")))
                .collect(),
        }
    }

    /// For example `0,1,2|3|1:2` and the version.
    fn text(&self, version: Zxid) -> String {
        let changes = self.address_changes.iter();
        format!(
            "{}|{}|{}\nversion={:x}",
            list(self.voters.iter().map(usize::to_string)),
            list(self.observers.iter().map(usize::to_string)),
            list(changes.map(|(id, changes)| format!("{id}:{changes}"))),
            version.0
        )
    }

    fn parse(text: &str) -> Option<Config> {
        let (members, version) = text.split_once("\nversion=")?;
        let mut lists = members.split('|');
        let mut members = || parse_list(lists.next()?, |id| id.parse().ok());
        let (voters, observers) = (members()?, members()?);
        let address_changes = parse_list(lists.next()?, |change| {
            let (id, changes) = change.split_once(':')?;
            Some((id.parse().ok()?, changes.parse().ok()?))
        })?;
        let ensemble = Ensemble {
            address_changes: address_changes.into_iter().collect(),
            ..Ensemble::new(&voters, &observers)
        };
        Some(ensemble.config(Zxid(i64::from_str_radix(version, 16).ok()?)))
    }

    pub(crate) fn config(&self, version: Zxid) -> Config {
        let ids = |members: &BTreeSet<usize>| members.iter().copied().map(server_id).collect();
        let (voters, observers): (Vec<_>, Vec<_>) = (ids(&self.voters), ids(&self.observers));
        let changes = self.address_changes.iter();
        Config {
            version,
            membership: Membership::new(voters, observers),
            text: self.text(version),
            has_local_address: false,
            leader_addresses: changes
                .map(|(id, changes)| (server_id(*id), changes.to_string()))
                .collect(),
        }
    }

    pub(crate) fn remove(&mut self, id: usize) {
        self.voters.remove(&id);
        self.observers.remove(&id);
    }

    pub(crate) fn set_voter(&mut self, id: usize) {
        self.remove(id);
        self.voters.insert(id);
    }

    pub(crate) fn set_observer(&mut self, id: usize) {
        self.remove(id);
        self.observers.insert(id);
    }
}

#[test]
fn a_configuration_is_parsed_as_it_was_written() {
    let mut ensemble = Ensemble::new(&[0, 2], &[1]);
    ensemble.address_changes.insert(2, 7);
    for ensemble in [ensemble, Ensemble::default()] {
        let config = ensemble.config(Zxid(0x1_0000_000a));
        let parsed = (CODEC.parse_text)(&config.text);
        assert_eq!(parsed.as_ref(), Some(&config));
        assert_eq!(Ensemble::of(&config), ensemble);
    }
}
