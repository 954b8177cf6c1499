//! The ensemble's members: `server.N`, `group.N`, `weight.N` and `version` in zoo.cfg and its
//! dynamic part. Source: `QuorumPeer.java` QuorumServer, `QuorumMaj.java`,
//! `QuorumHierarchical.java`.

mod error;
mod member;
mod membership;

pub use error::ServerListError;
pub use member::{HostPort, HostScope, Member, PeerAddress, Role};
pub use membership::Membership;

use crate::ids::ServerId;
use crate::properties;
use std::collections::BTreeMap;
use std::fmt;

/// The highest weight of a voter. Java has no limit: there the sum of a group's weights can
/// overflow, and two halves can each be a quorum.
const WEIGHT_MAX: i64 = 0xffff_ffff;

/// The ensemble's members and how their votes count.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ensemble {
    /// All members by id, observers too. Empty for a standalone server.
    pub members: BTreeMap<ServerId, Member>,
    /// Groups of a hierarchical quorum by their number; empty for plain majorities.
    pub groups: BTreeMap<i64, Vec<ServerId>>,
    /// Weights that were set; a voter without one weighs 1.
    pub weights: BTreeMap<ServerId, i64>,
    /// The configuration's version: the zxid of the reconfig that made it.
    pub version: i64,
}

impl Ensemble {
    /// Members with a vote.
    pub fn voters(&self) -> impl Iterator<Item = &Member> {
        self.members.values().filter(|member| member.role == Role::Participant)
    }

    /// Members without a vote.
    pub fn observers(&self) -> impl Iterator<Item = &Member> {
        self.members.values().filter(|member| member.role == Role::Observer)
    }

    /// Finds a voter that other voters cannot reach, because its host, such as `0.0.0.0` or
    /// `localhost`, has a narrower [`HostScope`] than another voter's. `None` if all have the same
    /// scope, for example because they share a machine.
    #[must_use]
    pub fn voter_with_local_host(&self) -> Option<&Member> {
        let widest = self.voters().map(Member::scope).max()?;
        self.voters().find(|voter| voter.scope() < widest)
    }

    /// Replaces hosts with a local meaning by those in `known`, where these have a wider scope.
    pub fn replace_local_hosts(&mut self, known: &Ensemble) {
        for member in self.members.values_mut() {
            if let Some(known) = known.members.get(&member.id)
                && known.scope() > member.scope()
            {
                member.addresses[0].host.clone_from(&known.address().host);
            }
        }
    }

    /// Whether votes count by groups and weights.
    #[must_use]
    pub fn is_hierarchical(&self) -> bool {
        !self.groups.is_empty() || !self.weights.is_empty()
    }

    /// Parses the text that `Display` writes, which `/zookeeper/config`, NEWLEADER and
    /// notifications contain.
    pub fn parse(text: &str) -> Result<Self, ServerListError> {
        let mut ensemble = Ensemble::default();
        for property in properties::parse(text.as_bytes()) {
            // Several addresses are accepted: a sender of those has `multiAddress.enabled`.
            ensemble.add_property(&property.key, &property.value, true)?;
        }
        ensemble.check_groups()?;
        Ok(ensemble)
    }

    /// Like [`Ensemble::parse`], for text from clients: rejects lines that are not about members.
    /// Source: `QuorumPeerConfig.java` parseDynamicConfig.
    pub fn parse_strictly(text: &str) -> Result<Self, ServerListError> {
        for property in properties::parse(text.as_bytes()) {
            let key = property.key.as_str();
            let known = ["server.", "group", "weight"].iter().any(|prefix| key.starts_with(prefix));
            if !known && key != "version" {
                return Err(ServerListError::UnknownKey(property.key));
            }
        }
        Self::parse(text)
    }

    /// The voters, the observers, and how votes count.
    #[must_use]
    pub fn membership(&self) -> Membership {
        let membership = Membership::new(
            self.voters().map(|member| member.id),
            self.observers().map(|member| member.id),
        );
        let groups = self.groups.values();
        let groups = groups.map(|ids| {
            let weight = |id| self.weights.get(id).copied().unwrap_or(1);
            ids.iter().map(|id| (*id, weight(id))).collect()
        });
        membership.with_groups(groups.collect())
    }

    /// Adds one property, and ignores a key that is not about members. `multi_address` allows a
    /// member to have several addresses.
    pub fn add_property(
        &mut self,
        key: &str,
        value: &str,
        multi_address: bool,
    ) -> Result<(), ServerListError> {
        if let Some(id) = key.strip_prefix("server.") {
            let id = parse_id(key, id)?;
            let member = Member::parse(id, value, multi_address)?;
            self.members.insert(id, member);
        } else if key.starts_with("group") {
            let group = key.split_once('.').map_or("", |(_, number)| number);
            let group = group.parse().map_err(|_| ServerListError::InvalidGroup(key.into()))?;
            let mut ids = Vec::new();
            for text in value.split(':') {
                ids.push(parse_id(value, text)?);
            }
            self.groups.insert(group, ids);
        } else if key.starts_with("weight") {
            let id = parse_id(key, key.split_once('.').map_or("", |(_, number)| number))?;
            let weight = value.parse().ok().filter(|weight| (0..=WEIGHT_MAX).contains(weight));
            let weight = weight.ok_or_else(|| ServerListError::InvalidWeight(value.into()))?;
            self.weights.insert(id, weight);
        } else if key == "version" {
            self.version = i64::from_str_radix(value, 16)
                .map_err(|_| ServerListError::InvalidVersion(value.into()))?;
        }
        Ok(())
    }

    /// Checks that every voter is in exactly one group, if groups or weights are set. Source:
    /// `QuorumHierarchical.java` parse.
    pub fn check_groups(&self) -> Result<(), ServerListError> {
        if !self.is_hierarchical() {
            return Ok(());
        }
        let mut grouped = std::collections::BTreeSet::new();
        for id in self.groups.values().flatten() {
            if !grouped.insert(*id) {
                return Err(ServerListError::InSeveralGroups(*id));
            }
        }
        match self.voters().find(|member| !grouped.contains(&member.id)) {
            Some(member) => Err(ServerListError::InNoGroup(member.id)),
            None => Ok(()),
        }
    }
}

/// Parses a server id from 0 to [`ServerId::LISTED_MAX`]. `whole` is the key or value that contains
/// `text`, for the error.
fn parse_id(whole: &str, text: &str) -> Result<ServerId, ServerListError> {
    text.trim()
        .parse()
        .ok()
        .filter(|id| (0..=ServerId::LISTED_MAX.0).contains(id))
        .map(ServerId)
        .ok_or_else(|| ServerListError::InvalidId { whole: whole.into(), text: text.into() })
}

/// One `server.N=…` a line, groups and weights, then `version=` in hexadecimal without a newline.
/// Source: `QuorumMaj.java` toString; `QuorumHierarchical.java` toString ends in the same line.
impl fmt::Display for Ensemble {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for member in self.members.values() {
            writeln!(f, "server.{}={member}", member.id)?;
        }
        if self.is_hierarchical() {
            for (group, ids) in &self.groups {
                let ids: Vec<String> = ids.iter().map(ServerId::to_string).collect();
                writeln!(f, "group.{group}={}", ids.join(":"))?;
            }
            for voter in self.voters() {
                let weight = self.weights.get(&voter.id).copied().unwrap_or(1);
                writeln!(f, "weight.{}={weight}", voter.id)?;
            }
        }
        write!(f, "version={:x}", self.version)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_ensembles_text_reads_back_as_itself() {
        let plain = "server.1=a:2888:3888:participant;0.0.0.0:2181\nserver.2=b:2888:3888:observer\nversion=100000002";
        assert_eq!(Ensemble::parse(plain).unwrap().to_string(), plain);
        let groups = "server.1=a:1:2:participant\nserver.2=b:1:2:participant\ngroup.1=1:2\nweight.1=1\nweight.2=0\nversion=0";
        assert_eq!(Ensemble::parse(groups).unwrap().to_string(), groups);
    }

    #[test]
    fn a_host_is_local_unless_all_voters_share_a_machine() {
        let list = |one: &str, two: &str| {
            Ensemble::parse(&format!("server.1={one}:1:2\nserver.2={two}:3:4")).unwrap()
        };
        for host in ["0.0.0.0", "[::]", "[0:0:0:0:0:0:0:0]", "localhost", "127.0.0.1", "[::1]"] {
            assert_eq!(list(host, host).voter_with_local_host(), None);
            let mut received = list(host, "b");
            assert_eq!(received.voter_with_local_host().unwrap().id, ServerId(1));
            received.replace_local_hosts(&list("a", host));
            assert_eq!(received, list("a", "b"));
        }
    }

    #[test]
    fn a_weight_that_could_overflow_is_rejected() {
        let members = "server.1=a:1:2\nserver.2=b:1:2\ngroup.1=1:2\nweight.1=";
        assert!(Ensemble::parse(&format!("{members}4294967295")).is_ok());
        for weight in ["4294967296", "9223372036854775807", "-1"] {
            let refused = Ensemble::parse(&format!("{members}{weight}"));
            assert!(refused.is_err(), "{weight}");
        }
    }

    #[test]
    fn with_groups_every_voter_must_be_in_exactly_one() {
        let one_missing = "server.1=a:1:2\nserver.2=b:1:2\ngroup.1=1";
        assert_eq!(
            Ensemble::parse(one_missing).unwrap_err().to_string(),
            "server 2 is in no group"
        );
        let twice = "server.1=a:1:2\ngroup.1=1\ngroup.2=1";
        assert_eq!(
            Ensemble::parse(twice).unwrap_err().to_string(),
            "server 1 is in several groups"
        );
    }
}
