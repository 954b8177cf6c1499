//! Prepares reconfig. Source: `PrepRequestProcessor.java` pRequest2Txn, reconfig.

use super::{OwnLimit, PrepareContext, Prepared, marshalling_error};
use std::collections::{BTreeMap, BTreeSet};
use zk_protocol::client::change::ReconfigRequest;
use zk_protocol::client::{ErrorCode, OpCode, Perms, record};
use zk_protocol::dialect::{Capability, Dialect};
use zk_protocol::ids::ServerId;
use zk_protocol::jute::Record;
use zk_protocol::paths::CONFIG_NODE;
use zk_protocol::server_list::{Ensemble, HostPort, HostScope, Member};
use zk_protocol::tenant::Access;
use zk_protocol::txn::Txn;

/// The longest request. Java has no limit; a thousand members with long names fit.
const REQUEST_BYTES_MAX: usize = 128 << 10;
/// The longest request that is parsed without permission.
const UNAUTHORIZED_BYTES_MAX: usize = 4 << 10;

/// The state of the ensemble that a reconfig is checked against.
#[derive(Clone, Debug)]
pub struct EnsembleView {
    /// The proposed configuration, or else the active one.
    pub ensemble: Ensemble,
    /// Whether `ensemble` is only proposed.
    pub in_progress: bool,
    /// The leader and all synced participants.
    pub synced: BTreeSet<ServerId>,
    /// `standaloneEnabled`: the ensemble may not shrink to one voter.
    pub standalone_enabled: bool,
}

impl EnsembleView {
    /// Whether the synced voters are a quorum of `next`.
    ///
    /// Java also counts synced observers. They never acknowledge, so a reconfig that needs one for
    /// its quorum blocks all writes for ever; here it is refused. A new voter counts if it has
    /// synced as a participant, even if the current configuration does not list it.
    fn is_quorum_synced(&self, next: &Ensemble) -> bool {
        next.membership().is_quorum(self.synced.iter().copied())
    }
}

impl<'r> PrepareContext<'_, 'r> {
    /// Prepares a reconfig, as a setData of the configuration's node.
    /// Java checks the permission last, and clients' tests rely on the order of errors, so short
    /// requests are checked in that order. A long one without permission is refused before it is
    /// parsed: otherwise anybody could have the leader parse a megabyte of members.
    pub(super) fn reconfig(&mut self) -> Prepared<'r> {
        if !record::is_well_formed(OpCode::RECONFIG, &self.request.body) {
            return Err(ErrorCode::MARSHALLING_ERROR);
        }
        if !self.settings.reconfig_enabled {
            return Err(ErrorCode::RECONFIG_DISABLED);
        }
        self.check_session()?;
        // A standalone server has no ensemble to change.
        let view = self.ensemble.ok_or(ErrorCode::UNIMPLEMENTED)?;
        let mut node = self.state_for(CONFIG_NODE, Access::ReadWrite)?;
        let permission = self.check_acl(&node, Perms::WRITE);
        let bytes = self.request.body.len();
        if bytes > UNAUTHORIZED_BYTES_MAX {
            permission?;
        }
        if bytes > REQUEST_BYTES_MAX {
            return Err(self.refuse(OwnLimit::ReconfigLength));
        }
        let request = ReconfigRequest::from_slice(&self.request.body).map_err(marshalling_error)?;
        if view.in_progress {
            return Err(ErrorCode::RECONFIG_IN_PROGRESS);
        }
        let expected = request.current_config_id;
        // -1 matches any version.
        if expected != -1 && expected != view.ensemble.version {
            return Err(ErrorCode::BAD_VERSION);
        }
        let mut next = match &request.new_members {
            Some(members) => Ensemble::parse_strictly(&members.replace(',', "\n"))
                .map_err(|_| ErrorCode::BAD_ARGUMENTS)?,
            None => apply_incremental(&view.ensemble, &request)?,
        };
        next.version = self.zxid.0;
        let voters = next.voters().count();
        let voters_min = if view.standalone_enabled { 2 } else { 1 };
        if voters < voters_min {
            return Err(ErrorCode::BAD_ARGUMENTS);
        }
        if !view.is_quorum_synced(&next) {
            return Err(ErrorCode::NEW_CONFIG_NO_QUORUM);
        }
        // Voters on one machine reach each other at `0.0.0.0` as well as at `localhost`.
        let is_remote = |voter: &Member| HostScope::of(&voter.address().host) == HostScope::Network;
        if next.voter_with_local_host().is_some() && next.voters().any(is_remote) {
            return Err(ErrorCode::BAD_ARGUMENTS);
        }
        if !are_secure_ports_usable(&view.ensemble, &next, self.compatibility.dialect) {
            return Err(self.refuse(OwnLimit::ReconfigSecurePort));
        }
        permission?;
        let data = next.to_string().into_bytes();
        node.set_data(CONFIG_NODE, Some(&data), -1, self.zxid, self.now);
        self.push(CONFIG_NODE, node);
        Ok(Txn::SetData { path: CONFIG_NODE.into(), data: Some(data.into()), version: -1 })
    }
}

/// Whether every secure port in `next` is unchanged from `last`, and all members can parse it.
/// A member without a key store would not start again with a new secure port, and Apache's server
/// before 3.10 can't parse any.
fn are_secure_ports_usable(last: &Ensemble, next: &Ensemble, least_capable: Dialect) -> bool {
    next.members.values().filter(|member| member.secure_client.is_some()).all(|member| {
        let before = last.members.get(&member.id);
        least_capable.has(Capability::SecureClientAddress)
            && before.is_some_and(|before| before.secure_client == member.secure_client)
    })
}

/// Splits at commas, without blanks and empty parts. Source: `StringUtils.java` split.
fn split_list(list: Option<&str>) -> impl Iterator<Item = &str> {
    let parts = list.unwrap_or_default().split(',').map(str::trim);
    parts.filter(|part| !part.is_empty())
}

/// Removes the leaving members, then adds or changes the joining ones.
fn apply_incremental(last: &Ensemble, request: &ReconfigRequest) -> Result<Ensemble, ErrorCode> {
    if last.is_hierarchical() {
        // The request does not say to which group a joiner belongs.
        return Err(ErrorCode::BAD_ARGUMENTS);
    }
    let mut next = last.clone();
    let mut addresses = Addresses::of(last.members.values());
    for leaving in split_list(request.leaving_servers.as_deref()) {
        // Java throws an unexpected exception if this is not a number.
        let id = leaving.parse().map_err(|_| ErrorCode::MARSHALLING_ERROR)?;
        if let Some(member) = next.members.remove(&ServerId(id)) {
            addresses.remove(&member);
        }
    }
    for joining in split_list(request.joining_servers.as_deref()) {
        let member = parse_joiner(joining)?;
        if addresses.conflicts_with(&member) {
            return Err(ErrorCode::BAD_ARGUMENTS);
        }
        addresses.add(&member);
        if let Some(before) = next.members.insert(member.id, member) {
            addresses.remove(&before);
        }
    }
    Ok(next)
}

/// `server.N=host:2888:3888[:role];[host:]2181`, where a client port is required.
fn parse_joiner(text: &str) -> Result<Member, ErrorCode> {
    let mut halves = text.split('=').filter(|half| !half.is_empty());
    let (Some(key), Some(value), None) = (halves.next(), halves.next(), halves.next()) else {
        return Err(ErrorCode::BAD_ARGUMENTS);
    };
    let id = key.rsplit('.').next().unwrap_or_default().trim();
    let id = id.parse().map_err(|_| ErrorCode::MARSHALLING_ERROR)?;
    let member = Member::parse(ServerId(id), value.trim(), true);
    let has_client_port =
        |member: &Member| member.client.is_some() || member.secure_client.is_some();
    member.ok().filter(has_client_port).ok_or(ErrorCode::BAD_ARGUMENTS)
}

/// The members' addresses, except those that every machine has. Source: `QuorumPeer.java`
/// checkAddressDuplicate.
#[derive(Default)]
struct Addresses {
    /// How often each member has each address.
    claims: BTreeMap<(HostPort, ServerId), usize>,
}

impl Addresses {
    fn of<'a>(members: impl Iterator<Item = &'a Member>) -> Self {
        let mut addresses = Addresses::default();
        members.for_each(|member| addresses.add(member));
        addresses
    }

    fn add(&mut self, member: &Member) {
        for address in addresses_of(member) {
            *self.claims.entry((address, member.id)).or_default() += 1;
        }
    }

    fn remove(&mut self, member: &Member) {
        for address in addresses_of(member) {
            let claim = (address, member.id);
            if let Some(count) = self.claims.get_mut(&claim) {
                *count -= 1;
                if *count == 0 {
                    self.claims.remove(&claim);
                }
            }
        }
    }

    /// Whether a member with another id has one of this member's addresses.
    fn conflicts_with(&self, member: &Member) -> bool {
        addresses_of(member).any(|address| {
            let (first, last) = (ServerId(i64::MIN), ServerId(i64::MAX));
            let mut claims = self.claims.range((address.clone(), first)..=(address, last));
            claims.any(|((_, id), _)| *id != member.id)
        })
    }
}

/// A member's quorum, election and client addresses, except those that every machine has.
fn addresses_of(member: &Member) -> impl Iterator<Item = HostPort> {
    let peers = member.addresses.iter();
    let peers = peers.flat_map(|address| [address.quorum(), address.election()]);
    let all = peers.chain(member.client.clone()).chain(member.secure_client.clone());
    all.filter(|address| HostScope::of(&address.host) == HostScope::Network)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ensemble() -> Ensemble {
        Ensemble::parse(
            "server.1=a:2888:3888:participant;0.0.0.0:2181\n\
             server.2=b:2888:3888:participant;0.0.0.0:2181\n\
             server.3=c:2888:3888:observer;0.0.0.0:2181\nversion=100000000",
        )
        .expect("an ensemble")
    }

    fn change(joining: &str, leaving: &str) -> Result<String, ErrorCode> {
        let request = ReconfigRequest {
            joining_servers: Some(joining.to_owned()),
            leaving_servers: Some(leaving.to_owned()),
            new_members: None,
            current_config_id: -1,
        };
        apply_incremental(&ensemble(), &request).map(|next| next.to_string())
    }

    #[test]
    fn members_leave_join_and_change_in_one_request() {
        let next = change("server.4=d:2888:3888;2181, server.3=c:2888:3888:participant;2181", "1");
        assert_eq!(
            next.expect("a change"),
            "server.2=b:2888:3888:participant;0.0.0.0:2181\n\
             server.3=c:2888:3888:participant;0.0.0.0:2181\n\
             server.4=d:2888:3888:participant;0.0.0.0:2181\nversion=100000000"
        );
    }

    #[test]
    fn a_joiner_without_client_port_or_with_anothers_address_is_refused() {
        let refused = Err(ErrorCode::BAD_ARGUMENTS);
        assert_eq!(change("server.4=d:2888:3888", ""), refused);
        assert_eq!(change("server.4=a:2888:3999;2181", ""), refused);
        assert_eq!(change("server.4", ""), refused);
        assert_eq!(change("", "x"), Err(ErrorCode::MARSHALLING_ERROR));
        assert!(change("server.4=a:2889:3889;2181", "").is_ok());
        assert!(change("server.1=a:2888:3888:observer;2181", "").is_ok());
    }

    #[test]
    fn a_secure_port_can_be_removed_or_stay_among_our_members() {
        let list = |ports| Ensemble::parse(&format!("server.1=a:1:2;{ports}")).expect("a list");
        for (last, next, dialect, is_usable) in [
            ("3", "3;4", Dialect::OWN, false),
            ("3;4", "3;5", Dialect::OWN, false),
            ("3;4", "5;4", Dialect::OWN, true),
            ("3;4", "3;4", Dialect::Apache35, false),
            ("3;4", "3", Dialect::Apache35, true),
        ] {
            let found = are_secure_ports_usable(&list(last), &list(next), dialect);
            assert_eq!(found, is_usable, "{last} to {next}");
        }
    }

    /// This would take minutes if members were compared in pairs.
    #[test]
    fn thousands_of_members_join_in_one_fast_request() {
        let joining = |host: &str| {
            let joiners = (10..15_010).map(|id| format!("server.{id}={host}{id}:1:2;3"));
            change(&joiners.collect::<Vec<_>>().join(","), "")
        };
        assert!(joining("h").is_ok());
        let next = change("server.1=x:1:2;3,server.4=a:2888:3888;2181", "");
        assert!(next.is_ok(), "an address is free once its member has another");
    }

    #[test]
    fn a_synced_observer_does_not_count_towards_the_quorum() {
        let next = Ensemble::parse("server.1=a:1:2;3\nserver.3=c:1:2;3").expect("an ensemble");
        let mut view = EnsembleView {
            ensemble: ensemble(),
            in_progress: false,
            synced: BTreeSet::from([ServerId(1)]),
            standalone_enabled: false,
        };
        assert!(!view.is_quorum_synced(&next));
        view.synced.insert(ServerId(3));
        assert!(view.is_quorum_synced(&next));
    }
}
