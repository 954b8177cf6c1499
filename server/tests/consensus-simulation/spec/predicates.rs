//! The specification's invariants as predicates over one state, under their names there.

use super::{Server, Spec};
use std::collections::BTreeMap;
use zk_protocol::ids::Zxid;

type Predicate = fn(&Spec) -> bool;

impl Spec {
    /// The names of all invariants that this state violates.
    pub(super) fn violations(&self) -> Vec<&'static str> {
        let predicates: [(&'static str, Predicate); 10] = [
            ("ShouldNotBeTriggered", Spec::should_not_be_triggered),
            ("Leadership1", Spec::leadership1),
            ("Leadership2", Spec::leadership2),
            ("PrefixConsistency", Spec::prefix_consistency),
            ("Integrity", Spec::integrity),
            ("Agreement", Spec::agreement),
            ("TotalOrder", Spec::total_order),
            ("LocalPrimaryOrder", Spec::local_primary_order),
            ("GlobalPrimaryOrder", Spec::global_primary_order),
            ("PrimaryIntegrity", Spec::primary_integrity),
        ];
        predicates.into_iter().filter(|(_, holds)| !holds(self)).map(|(name, _)| name).collect()
    }

    /// All pairs of different servers, in both orders.
    fn pairs(&self) -> impl Iterator<Item = (&Server, &Server)> {
        let servers = || self.servers.iter().enumerate();
        servers().flat_map(move |(i, one)| {
            let others = servers().filter(move |(j, _)| i != *j);
            others.map(move |(_, other)| (one, other))
        })
    }

    /// CheckDuringAction in the system specification.
    pub(super) fn should_not_be_triggered(&self) -> bool {
        self.illegal_step.is_none()
    }

    /// An epoch has at most one leader in SYNCHRONIZATION or BROADCAST at a time.
    pub(super) fn leadership1(&self) -> bool {
        self.pairs()
            .all(|(one, other)| !(one.is_leader && other.is_leader && one.epoch == other.epoch))
    }

    /// An epoch never has two leaders.
    pub(super) fn leadership2(&self) -> bool {
        self.epoch_leader.values().all(|leaders| leaders.len() <= 1)
    }

    /// Of two committed histories, one is a prefix of the other.
    pub(super) fn prefix_consistency(&self) -> bool {
        self.diverging_pairs().next().is_none()
    }

    /// Every committed transaction was proposed by a primary.
    pub(super) fn integrity(&self) -> bool {
        self.new_parts().all(|(server, from)| {
            server.committed[from..].iter().all(|txn| {
                let proposal = self.proposals.get(&txn.value);
                proposal.is_some_and(|proposal| proposal.txn == *txn)
            })
        })
    }

    /// If one server commits `a` and another commits `b`, then the first commits `b` or the second
    /// commits `a`.
    pub(super) fn agreement(&self) -> bool {
        self.diverging_pairs().all(|(one, other)| {
            let lacks_any = |server: &Server, from: &Server| {
                let positions = positions(server);
                let mut txns = from.committed.iter();
                txns.any(|txn| !positions.contains_key(&(txn.zxid, txn.value)))
            };
            !(lacks_any(one, other) && lacks_any(other, one))
        })
    }

    /// If a server commits `a` before `b`, every server that commits `b` commits `a` before it. The
    /// specification requires this only of servers with at least two transactions.
    pub(super) fn total_order(&self) -> bool {
        self.diverging_pairs().all(|(one, other)| {
            let positions = positions(other);
            // The length of the other history that contains everything this server has committed so
            // far; `None` if the other server lacks some of it.
            let mut containing = Some(0);
            one.committed.iter().all(|txn| {
                let position = positions.get(&(txn.zxid, txn.value)).copied();
                let is_ordered =
                    position.is_none_or(|position| containing.is_some_and(|len| len <= position));
                containing = containing.zip(position).map(|(len, position)| len.max(position + 1));
                is_ordered
            })
        })
    }

    /// A server that commits a proposal has committed the same primary's earlier proposals of that
    /// epoch.
    pub(super) fn local_primary_order(&self) -> bool {
        self.new_parts().all(|(server, from)| {
            (from..server.committed.len()).all(|index| {
                let proposal = self.proposals.get(&server.committed[index].value);
                let previous = proposal.and_then(|proposal| proposal.previous);
                // Searched backwards, because it is usually the last one.
                let mut before = server.committed[..index].iter().rev();
                previous.is_none_or(|previous| before.any(|txn| *txn == previous))
            })
        })
    }

    /// Transactions are committed in the order of their epochs.
    pub(super) fn global_primary_order(&self) -> bool {
        self.servers.iter().all(|server| {
            let epochs = server.committed.iter().map(|txn| txn.zxid.epoch());
            epochs.is_sorted()
        })
    }

    /// A primary has committed everything that its followers have committed of earlier epochs.
    pub(super) fn primary_integrity(&self) -> bool {
        self.servers.iter().all(|follower| {
            let Some(leader) = follower.leader.map(|leader| &self.servers[leader]) else {
                return true;
            };
            if !(leader.is_leader && leader.in_broadcast && follower.in_broadcast) {
                return true;
            }
            follower.committed[common_len(follower, leader)..]
                .iter()
                .all(|txn| txn.zxid.epoch() >= leader.epoch || leader.committed.contains(txn))
        })
    }

    /// Each server with the length of the prefix that it shares with the server before it, which
    /// needs no second check.
    fn new_parts(&self) -> impl Iterator<Item = (&Server, usize)> {
        self.servers.iter().enumerate().map(|(index, server)| {
            let before = self.servers[..index].last();
            (server, before.map_or(0, |before| common_len(server, before)))
        })
    }

    /// Pairs of servers whose histories differ. The others satisfy every invariant about pairs.
    fn diverging_pairs(&self) -> impl Iterator<Item = (&Server, &Server)> {
        self.pairs().filter(|(one, other)| {
            let shorter = one.committed.len().min(other.committed.len());
            one.committed[..shorter] != other.committed[..shorter]
        })
    }
}

/// The length of the common prefix of two committed histories.
fn common_len(one: &Server, other: &Server) -> usize {
    let both = one.committed.iter().zip(&other.committed);
    both.take_while(|(one, other)| one == other).count()
}

/// The index of each committed transaction.
fn positions(server: &Server) -> BTreeMap<(Zxid, u64), usize> {
    let txns = server.committed.iter().enumerate();
    txns.map(|(index, txn)| ((txn.zxid, txn.value), index)).collect()
}
