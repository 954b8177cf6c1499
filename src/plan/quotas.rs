//! Compares what the teams of a shared ensemble store with their quotas.

use super::tenants::UserNodes;
use std::collections::{BTreeMap, BTreeSet};
use zk_protocol::tenant::{ROOT, SharedUsage, Tenant, Usage};

/// From this share on, a quota is almost used. Which write fails first depends on its size.
const NEAR_PERCENT: i64 = 90;
/// It then stays so down to this share, so that a queue near the limit causes no flood of Events.
const RELIEVED_PERCENT: i64 = 75;
/// The most namespaces that a warning names.
const NAMED_MAX: usize = 10;

/// What a user stores, and its fullest quota.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct QuotaUse {
    pub own: Usage,
    pub namespace_bytes: i64,
    pub percent: i64,
    /// Such as "95 of 100 nodes". Empty without a limit.
    pub fullest: String,
}

impl QuotaUse {
    /// `None` until the ensemble has the user's settings.
    pub(crate) fn of(user: &UserNodes, usage: &SharedUsage) -> Option<Self> {
        let own = *usage.tenants.get(&user.tenant().to_string())?;
        let namespace_bytes = usage.namespaces.get(&user.namespace).map_or(0, |all| all.bytes);
        let quotas = [
            (own.nodes, user.settings.nodes, "nodes"),
            (own.bytes, user.settings.bytes, "bytes"),
            (namespace_bytes, user.settings.namespace.bytes, "bytes of its namespace"),
        ];
        let shares = quotas.into_iter().filter_map(|(used, limit, unit)| {
            let percent = used.saturating_mul(100).checked_div(limit?).unwrap_or(100);
            Some((percent, format!("{used} of {} {unit}", limit?)))
        });
        let (percent, fullest) = shares.max().unwrap_or_default();
        Some(QuotaUse { own, namespace_bytes, percent, fullest })
    }

    /// `was_near` is the last result.
    pub(crate) fn is_near(&self, was_near: bool) -> bool {
        self.percent >= if was_near { RELIEVED_PERCENT } else { NEAR_PERCENT }
    }
}

/// What the owner of an ensemble should know about the teams' data.
#[derive(Clone, Debug, Default)]
pub(crate) struct Quotas {
    /// By user, the share of its fullest quota. `None` if the usage was not read.
    pub percents: Option<BTreeMap<String, i64>>,
    /// The message of the warning `UsersNearQuota`. It has no figures, which would change in each pass.
    pub near: Option<String>,
    /// The message of the warning `FormerTeamsHaveData`.
    pub left_behind: Option<String>,
}

impl Quotas {
    /// Replaces the last result. `namespaces` are those that may share the ensemble.
    pub(super) fn update(
        &mut self,
        users: &[UserNodes],
        namespaces: &BTreeSet<String>,
        usage: &SharedUsage,
    ) {
        let uses = users
            .iter()
            .filter_map(|user| Some((user.tenant().to_string(), QuotaUse::of(user, usage)?)));
        let uses = BTreeMap::from_iter(uses);
        let last = self.near.take().unwrap_or_default();
        let was_near = |user: &str| last.split([' ', ',']).any(|word| word == user);
        let near = uses.iter().filter(|(user, used)| used.is_near(was_near(user)));
        let near = Vec::from_iter(near.map(|(user, _)| user.as_str()));
        self.near = (!near.is_empty()).then(|| {
            format!(
                "these ZooKeeperUsers have used most or all of a quota, at which writes fail; see `kubectl get zkuser -A`: {}",
                near.join(", ")
            )
        });
        self.percents = Some(uses.into_iter().map(|(user, used)| (user, used.percent)).collect());

        // The empty roots of tenants that are being removed go with them.
        let roots = |name: &str| {
            let tenants = usage.tenants.keys().filter_map(|user| Tenant::of_user(user));
            tenants.filter(|tenant| tenant.namespace == name).count() as i64
        };
        let former = usage
            .namespaces
            .iter()
            .filter(|(name, used)| !namespaces.contains(*name) && used.nodes > roots(name));
        let former = former.take(NAMED_MAX);
        let former = former.map(|(name, Usage { nodes, bytes })| {
            format!("{ROOT}/{name} ({nodes} nodes, {bytes} bytes)")
        });
        let former = Vec::from_iter(former);
        self.left_behind = (!former.is_empty()).then(|| {
            format!(
                "teams that are not in auth.userNamespaces still take memory: {}. If they will not \
                 return, delete their nodes with `kubectl zk shell CLUSTER deleteall PATH`",
                former.join(", ")
            )
        });
    }
}
