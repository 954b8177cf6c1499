//! What the other members can do, also those that have no link to this one.
//!
//! The consensus knows the [`Dialect`] of each link. Two more questions concern the whole ensemble:
//!
//! - **What can every member apply?** A member that is down counts too, because it gets the
//!   transactions later. A member that starts or loses its leader sends notifications to all voters,
//!   and these announce its dialect. So a later leader also knows the members that are down by then.
//! - **What can every voter do?** Any of them may be the next leader. The leader decides, and sends
//!   the result with each heartbeat. A feature that needs all voters follows that result: it starts once
//!   the last voter has it, and ends when an older one announces itself.

use super::EngineError;
use super::consensus::{MemberRole, Mode, ZabMember};
use super::run_loop::Engine;
use std::collections::{BTreeMap, BTreeSet};
use tracing::info;
use zk_config::ServerConfig;
use zk_leases::Leases;
use zk_protocol::dialect::{Capability, Dialect};
use zk_protocol::ids::ServerId;
use zk_protocol::server_list::Role;
use zk_tree::prepare::Compatibility;
use zk_zab::{Input, ZabState};

/// The dialects of the other members.
pub(super) struct Dialects {
    /// From each member's last notification or handshake.
    announced: BTreeMap<ServerId, Dialect>,
    /// What all voters can do, as this or the last leader has decided.
    voters: Dialect,
    /// See [`ServerConfig::apache_request_bytes_max`].
    request_bytes_max: usize,
}

impl Dialects {
    pub(super) fn new(config: &ServerConfig) -> Self {
        Dialects {
            announced: BTreeMap::new(),
            voters: Dialect::Apache34,
            request_bytes_max: config.apache_request_bytes_max(),
        }
    }

    pub(super) fn record_notification(&mut self, member: ServerId, dialect: Dialect) {
        self.announced.insert(member, dialect);
    }

    /// Records the dialect that a member announced in the handshake between leader and learner. A
    /// handshake does not tell Apache's releases apart, so it does not replace a known Apache
    /// release.
    pub(super) fn record_handshake(&mut self, member: ServerId, dialect: Dialect) {
        let known = self.announced.entry(member).or_insert(dialect);
        if !(known.is_apache() && dialect.is_apache()) {
            *known = dialect;
        }
    }

    /// `None` if the member has sent nothing since this server started.
    pub(super) fn of_member(&self, member: ServerId) -> Option<Dialect> {
        self.announced.get(&member).copied()
    }

    /// Whether any member has announced that it runs Apache's server.
    pub(super) fn has_apache_member(&self) -> bool {
        self.announced.values().any(|dialect| Dialect::OWN.common(*dialect).is_apache())
    }

    pub(super) fn of_voters(&self) -> Dialect {
        self.voters
    }
}

impl ZabMember {
    /// The dialect that both the leader and this member's link support. A member that is not a
    /// learner gets its own dialect.
    pub(super) fn dialect_of_leader(&self) -> Dialect {
        let ZabState::Learning { leader, .. } = self.zab.state() else {
            return self.zab.dialect();
        };
        // An observer's link may end at a follower, which relays its requests.
        let link = self.zab.leader_dialect().unwrap_or(Dialect::Apache35);
        self.dialects.of_member(leader).map_or(link, |leader| link.common(leader))
    }

    /// What all voters have announced. One that has sent nothing counts as `presumed`.
    pub(super) fn common_dialect_of_voters(&self, presumed: Dialect) -> Dialect {
        self.common_dialect(self.zab.config().membership.voters(), presumed)
    }

    fn common_dialect(&self, members: &BTreeSet<ServerId>, presumed: Dialect) -> Dialect {
        let others = members.iter().filter(|id| **id != self.zab.id());
        let dialects = others.map(|id| self.dialects.of_member(*id).unwrap_or(presumed));
        dialects.fold(self.zab.dialect(), Dialect::common)
    }

    fn compatibility(&self, dialect: Dialect) -> Compatibility {
        Compatibility { dialect, request_bytes_max: self.dialects.request_bytes_max }
    }
}

impl Mode {
    /// What this server may forward or propose for its leader.
    pub(super) fn compatibility_of_leader(&self) -> Compatibility {
        self.member().map_or_else(Compatibility::default, |member| {
            member.compatibility(member.dialect_of_leader())
        })
    }
}

impl Engine {
    /// Processes LEADERINFO, with the dialect that its sender announces.
    pub(super) fn receive_leader_info(
        &mut self,
        dialect: Dialect,
        info: Input,
    ) -> Result<(), EngineError> {
        if let Some(member) = self.mode.member_mut()
            && let ZabState::Learning { leader, .. } = member.zab.state()
        {
            let link = member.zab.dialect().common(dialect);
            info!(dialect = %link, "connected to the leader");
            if member.zab.role() == Role::Participant {
                member.dialects.record_handshake(leader, dialect);
            }
            self.request_snapshot_if_wanted(link)?;
        }
        self.step(info)?;
        self.sessions.step(&self.mode, Leases::send_table);
        Ok(())
    }

    /// Derives what this server may propose, and what all voters can do. Call it when a member has
    /// announced its dialect, and when members may have left.
    pub(super) fn update_dialects(&mut self) {
        let presumed = self.sessions.presumed_dialect();
        let (is_leading, is_synchronised) = (self.may_propose(), self.state.is_synchronised());
        let Some(member) = self.mode.member_mut() else {
            return self.set_dialect_of_voters(Dialect::OWN);
        };

        let learners = member.zab.learners().map(|learner| learner.id);
        let ids: BTreeSet<_> = member.peers.member_ids().chain(learners).collect();
        member.dialects.announced.retain(|id, _| ids.contains(id));
        // The last leader may have known a member that is down.
        let had_digest_logins = member.dialects.voters.has(Capability::DigestLogins);
        let of_all =
            member.common_dialect(&ids, presumed.with(Capability::DigestLogins, had_digest_logins));
        self.writes.preparer.set_compatibility(member.compatibility(of_all));

        if is_leading {
            // The last leader may have known a voter that is down.
            let last = member.dialects.voters;
            let presumed = if last.is_apache() { presumed } else { last };
            let voters = member.common_dialect_of_voters(presumed);
            self.set_dialect_of_voters(voters);
        } else if is_synchronised
            && matches!(member.role, MemberRole::Learner(_))
            && !member.dialect_of_leader().has(Capability::Heartbeats)
        {
            // No heartbeat will tell. A role under Apache's leader begins without open connections, and
            // this runs before the first one. So no write of Keeper's reaches that leader.
            self.set_dialect_of_voters(Dialect::Apache34);
        }
    }

    /// Starts or ends the features that need all voters.
    pub(super) fn set_dialect_of_voters(&mut self, voters: Dialect) {
        if let Some(member) = self.mode.member_mut() {
            member.dialects.voters = member.zab.dialect().common(voters);
        }
        self.frontend.announce_keeper_writes(voters.has(Capability::KeeperWrites));
    }
}
