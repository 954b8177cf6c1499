//! Compares the znodes of a shared ensemble with its ZooKeeperUsers: see [`zk_protocol::tenant`].
//!
//! A user's znodes are *verified* once a read has found them as they should be. Until then, a new login
//! might be neither isolated nor limited.

use super::Observed;
use super::quotas::Quotas;
use super::teams::Teams;
use super::tenants::UserNodes;
use crate::crd::ZooKeeperClusterStatus;
use crate::reasons::WarningReason;
use crate::spec::ValidCluster;
use std::collections::{BTreeMap, BTreeSet};
use zk_protocol::client::{Acl, Id, Perms, Stat};
use zk_protocol::quota::QUOTA_ROOT;
use zk_protocol::tenant::{ROOT, SETTINGS_ROOT, Tenant, USAGE_NODE};

/// A znode as the superuser has read it.
#[derive(Clone, Debug, Default)]
pub struct Znode {
    /// Its data. Empty for the root of a tenant, whose data is not read.
    pub data: Vec<u8>,
    /// Its ACL.
    pub acl: Vec<Acl>,
    /// Its metadata.
    pub stat: Stat,
}

/// The existing znodes that sharing depends on, and [`USAGE_NODE`], by path.
pub type Znodes = BTreeMap<String, Znode>;

/// A change of one znode.
#[derive(Clone, Debug, PartialEq)]
pub struct NodeWrite {
    /// The znode's path.
    pub path: String,
    /// The change.
    pub change: NodeChange,
}

/// How a znode changes. A version is the one that was read.
#[derive(Clone, Debug, PartialEq)]
#[allow(missing_docs, reason = "the fields are the arguments of ZooKeeper's requests")]
pub enum NodeChange {
    /// Create a persistent znode.
    Create { data: Vec<u8>, acl: Vec<Acl> },
    /// Replace the data.
    SetData { data: Vec<u8>, version: i32 },
    /// Replace the data by a new random token.
    SetToken { version: i32 },
    /// Replace the ACL.
    SetAcl { acl: Vec<Acl>, version: i32 },
    /// Delete the znode.
    Delete { version: i32 },
    /// Delete the znode if it has neither data nor children by then.
    DeleteIfEmpty,
}

/// How the znodes differ from what they should be.
#[derive(Clone, Debug, Default)]
pub struct Difference {
    /// The next writes, in order. More may follow once they are done.
    pub writes: Vec<NodeWrite>,
    /// What only a person can correct, and how.
    pub obstacle: Option<String>,
}

/// The path of Apache's quota for [`ROOT`].
pub(crate) fn quota_path() -> String {
    format!("{QUOTA_ROOT}{ROOT}")
}

impl Difference {
    /// What is missing to share the ensemble between exactly these users. `None` removes all users, and
    /// neither begins nor ends the sharing.
    pub fn new(nodes: &Znodes, users: Option<&[UserNodes]>) -> Self {
        let mut difference = Self::default();
        if let Some(users) = users {
            difference.share(nodes, users);
        }
        difference.remove_other_users(nodes, users.unwrap_or_default());
        difference
    }

    /// Adds the writes for the two roots and each user's znodes. Once [`SETTINGS_ROOT`] exists, only the
    /// superuser can change [`ROOT`], but a restore can bring back a stranger's znode there. So both roots
    /// hold a random token that only the superuser can read. It proves that the operator created them.
    fn share(&mut self, nodes: &Znodes, users: &[UserNodes]) {
        let closed = for_anyone(Perms(0));
        self.ensure_node(nodes, SETTINGS_ROOT, b"", &closed);
        let Some(Znode { data: token, stat, .. }) = nodes.get(SETTINGS_ROOT) else {
            return;
        };
        if token.is_empty() {
            return self.add(SETTINGS_ROOT, NodeChange::SetToken { version: stat.version });
        }

        let owns_root = owns_root(nodes);
        for user in users {
            self.ensure_settings(nodes, user, owns_root);
        }
        if !owns_root {
            self.obstacle.get_or_insert(format!(
                "the operator did not create the node {ROOT}, so no user may add data. As the \
                 superuser, move its data to another node, and delete {ROOT}"
            ));
            return;
        }

        self.ensure_node(nodes, ROOT, token, &closed);
        for parent in users.iter().map(UserNodes::parent_path).collect::<BTreeSet<_>>() {
            self.ensure_node(nodes, &parent, b"", &closed);
        }
        for user in users {
            self.ensure_node(nodes, &user.path(), b"", &user.root_acl());
        }

        let quota = quota_path();
        if nodes.contains_key(&quota) {
            self.obstacle.get_or_insert(format!(
                "a quota in {quota} could refuse the users' writes. As the superuser, delete that node"
            ));
        }
    }

    /// Creates or updates the znode with a user's limits and grants. `owns_root` is false if somebody else
    /// has created [`ROOT`]. The user then gets a quota of 0 bytes and no grants.
    fn ensure_settings(&mut self, nodes: &Znodes, user: &UserNodes, owns_root: bool) {
        let mut settings = user.settings.clone();
        if !owns_root {
            (settings.bytes, settings.grants) = (Some(0), Vec::new());
        }
        let data =
            serde_json::to_vec(&settings).expect("it has string keys only, so it serializes");
        let path = user.tenant().settings_path();
        // The server shows the znode only to its tenant.
        self.ensure_node(nodes, &path, &data, &for_anyone(Perms::READ));
        if let Some(node) = nodes.get(&path)
            && node.data != data
        {
            self.add(&path, NodeChange::SetData { data, version: node.stat.version });
        }
    }

    /// Deletes the settings of all tenants that are not in `users`, and their root znodes if these are empty.
    fn remove_other_users(&mut self, nodes: &Znodes, users: &[UserNodes]) {
        let mut roots = Vec::new();
        for (path, node) in nodes {
            if let Some(tenant) = Tenant::of_settings_path(path)
                && users.iter().all(|user| user.tenant() != tenant)
            {
                self.add(path, NodeChange::Delete { version: node.stat.version });
                roots.push(tenant.path());
            }
        }
        // No quota applies to the operator's writes. If empty roots stayed, a team could fill the memory by
        // creating and deleting ZooKeeperUsers.
        for root in roots {
            self.add(&root, NodeChange::DeleteIfEmpty);
        }
    }

    /// Creates a znode, or corrects its ACL.
    fn ensure_node(&mut self, nodes: &Znodes, path: &str, data: &[u8], acl: &[Acl]) {
        match nodes.get(path) {
            None => self.add(path, NodeChange::Create { data: data.to_vec(), acl: acl.to_vec() }),
            Some(node) if node.stat.ephemeral_owner.0 != 0 => {
                let obstacle = format!("the node {path} is ephemeral. As the superuser, delete it");
                self.obstacle.get_or_insert(obstacle);
            }
            Some(node) if node.acl != acl => {
                self.add(
                    path,
                    NodeChange::SetAcl { acl: acl.to_vec(), version: node.stat.aversion },
                );
            }
            Some(_) => {}
        }
    }

    fn add(&mut self, path: &str, change: NodeChange) {
        self.writes.push(NodeWrite { path: path.to_owned(), change });
    }

    /// Whether the user's znodes are as they should be: no obstacle exists, and none of them needs a write.
    /// The znodes of other users do not count, so that one user cannot delay the login of another.
    fn verifies(&self, user: &UserNodes) -> bool {
        let settings = user.tenant().settings_path();
        let needed = [SETTINGS_ROOT, &settings, ROOT, &user.parent_path(), &user.path()];
        self.obstacle.is_none()
            && self.writes.iter().all(|write| !needed.contains(&write.path.as_str()))
    }
}

/// Whether [`ROOT`] is missing, or has the operator's token.
fn owns_root(nodes: &Znodes) -> bool {
    let token = |path| nodes.get(path).map(|node: &Znode| &node.data);
    token(ROOT).is_none_or(|own| Some(own) == token(SETTINGS_ROOT))
}

fn for_anyone(perms: Perms) -> [Acl; 1] {
    [Acl { perms, id: Id::new("world", "anyone") }]
}

/// The result of reading the znodes.
#[derive(Clone, Debug)]
pub(crate) enum ObservedNodes {
    /// The ensemble is not shared, or the operator must not change its znodes now.
    NotRead,
    Failed(NodesFailure),
    Read {
        leader_ip: String,
        nodes: Znodes,
    },
}

/// Why the znodes could not be read or written.
#[derive(Clone, Debug)]
pub(crate) struct NodesFailure {
    pub message: String,
    /// Whether any change of the leader can cause it.
    pub is_transient: bool,
}

/// The decision about the znodes.
#[derive(Clone, Debug, Default)]
pub(crate) struct SharedNodes {
    /// The writes, in order.
    pub writes: Vec<NodeWrite>,
    /// The names of the users whose znodes are verified.
    pub verified: BTreeSet<String>,
    /// The namespaces that get no login, because they were created again.
    pub recreated: BTreeSet<String>,
    /// Whether the spec lets any namespace have users.
    pub is_shared: bool,
    /// The message of the warning `SharedNodesUnverified`.
    pub problem: Option<String>,
    /// What the teams store.
    pub quotas: Quotas,
    /// Whether that message is about something that only a person can correct.
    has_obstacle: bool,
}

impl SharedNodes {
    /// Decides which znodes to write and which users are verified, from the znodes that this pass has read.
    /// If it has read none, no user is verified.
    pub(super) fn plan(cluster: &ValidCluster, observed: &Observed) -> Self {
        let is_shared = !cluster.user_namespaces.is_empty();
        let problem = reported_problem(observed.status.as_ref()).cloned();
        let last = |reason| reported_warning(observed.status.as_ref(), reason).cloned();
        let quotas = Quotas {
            percents: None,
            near: last(WarningReason::UsersNearQuota),
            left_behind: last(WarningReason::FormerTeamsHaveData),
        };
        let mut plan = Self { is_shared, problem, quotas, ..Self::default() };
        match &observed.shared_nodes {
            ObservedNodes::NotRead => {}
            ObservedNodes::Failed(failure) => plan.record(Err(failure)),
            ObservedNodes::Read { nodes, .. } => {
                let mut users = observed.shared_users.nodes(cluster);
                // Without the node, sharing has ended, or the leader is of an earlier release. What is
                // below a stranger's root belongs to no team.
                let usage = nodes.get(USAGE_NODE).filter(|_| owns_root(nodes));
                let usage = usage.and_then(|node| serde_json::from_slice(&node.data).ok());
                plan.quotas.update(&users, &cluster.user_namespaces, &usage.unwrap_or_default());
                let teams = Teams::check(cluster, &observed.shared_users, &users, nodes);
                users.retain(|user| !teams.recreated.contains(&user.namespace));
                let mut difference = Difference::new(nodes, is_shared.then_some(&users));
                if difference.obstacle.is_none() {
                    difference.writes.extend(teams.writes.iter().cloned());
                }
                users.retain(|user| {
                    difference.verifies(user) && !teams.unknown.contains(&user.namespace)
                });
                plan.verified = users.iter().map(|user| user.tenant().to_string()).collect();
                let obstacle = difference.obstacle.or_else(|| teams.problem(cluster));
                plan.has_obstacle = obstacle.is_some();
                // While writes are pending and nothing blocks them, the last problem stays. `record` clears
                // it once they succeed.
                if plan.has_obstacle || difference.writes.is_empty() {
                    plan.problem = obstacle.as_deref().map(describe_problem);
                }
                (plan.writes, plan.recreated) = (difference.writes, teams.recreated);
            }
        }
        plan
    }

    /// Updates the problem after a request to the ensemble.
    pub(crate) fn record(&mut self, result: Result<(), &NodesFailure>) {
        match result {
            _ if self.has_obstacle => {}
            Ok(()) => self.problem = None,
            // A shared ensemble is checked again anyway, so a transient failure needs no warning. Once the
            // last namespace is removed, only the warning leads to a retry.
            Err(failure) if failure.is_transient && self.is_shared => {}
            Err(failure) => self.problem = Some(describe_problem(&failure.message)),
        }
    }
}

fn describe_problem(cause: &str) -> String {
    format!("cannot verify the nodes of ZooKeeperUsers: {cause}")
}

/// The problem that an earlier pass has found.
pub(crate) fn reported_problem(status: Option<&ZooKeeperClusterStatus>) -> Option<&String> {
    reported_warning(status, WarningReason::SharedNodesUnverified)
}

/// Whether an earlier pass has left a warning that only a read of the znodes can end.
pub(crate) fn has_open_warning(status: Option<&ZooKeeperClusterStatus>) -> bool {
    let reasons = [
        WarningReason::SharedNodesUnverified,
        WarningReason::UsersNearQuota,
        WarningReason::FormerTeamsHaveData,
    ];
    reasons.into_iter().any(|reason| reported_warning(status, reason).is_some())
}

fn reported_warning(
    status: Option<&ZooKeeperClusterStatus>,
    reason: WarningReason,
) -> Option<&String> {
    let reason = reason.name();
    Some(&status?.warnings.iter().flatten().find(|warning| warning.reason == reason)?.message)
}
