//! The settings without which stored nodes change their meaning. Snapshots and archives have no
//! settings, so a restored or copied ensemble can lack them.

use std::collections::BTreeSet;
use zk_config::ServerConfig;
use zk_protocol::ephemeral::EphemeralKind;
use zk_protocol::quota::{LIMIT_NODE, QUOTA_ROOT, StatsTrack};
use zk_protocol::tenant::SETTINGS_ROOT;
use zk_tree::{FrozenDatabase, NodeRef};

/// Each setting that the tree needs and `config` lacks, with the consequence. The texts name no
/// paths or users, because anybody may read `/member`.
pub(crate) fn missing_settings(
    tree: &FrozenDatabase,
    largest_bytes: usize,
    config: &ServerConfig,
) -> Vec<String> {
    let ServerConfig { auth, client, container, .. } = config;
    let uses = |scheme: &str| tree.acl_identities().any(|id| id.scheme == scheme);
    // Without extended types, the marker of a TTL node counts as a session.
    let has_ttls = || {
        tree.ttls().next().is_some()
            || tree.sessions_with_ephemerals().any(|owner| {
                !EphemeralKind::of(owner, true).is_session()
                    && !tree.sessions().contains_key(&owner)
            })
    };
    let lacks_x509_users = auth.x509_users_only && !auth.sasl_enabled;
    let buffer = format!(
        "jute.maxbuffer={}, also for Java clients: otherwise the largest node can't be written",
        (largest_bytes + 1024).next_multiple_of(1 << 20)
    );
    let needs = [
        (
            !container.extended_types_enabled && has_ttls(),
            "extendedTypesEnabled=true: otherwise its TTL nodes never expire",
        ),
        (
            !client.enforce_quota && has_hard_quota(tree),
            "enforceQuota=true: otherwise its hard quotas refuse no write",
        ),
        (
            !auth.sasl_enabled && uses("sasl"),
            "SASL users (sasl.usersFile) or Kerberos: otherwise its sasl: access lists admit nobody",
        ),
        (
            !auth.x509_enabled && uses("x509"),
            "TLS for clients (secureClientPort): otherwise its x509: access lists admit nobody",
        ),
        (
            lacks_x509_users && uses("x509"),
            "users for its certificates (sasl.usersFile, or ZooKeeperUsers): otherwise its x509: access lists admit nobody",
        ),
        (
            !auth.digest_enabled && uses("digest"),
            "DigestAuthenticationProvider.enabled=true: otherwise its digest: access lists admit nobody",
        ),
        (
            !auth.sasl_enabled
                && (!auth.x509_enabled || lacks_x509_users)
                && find(tree, SETTINGS_ROOT).is_some(),
            "logins for its tenants (sasl.usersFile, or ZooKeeperUsers): otherwise no tenant reaches its nodes",
        ),
        (largest_bytes > client.jute_buffer_bytes_max, &buffer),
    ];
    let missing = needs.into_iter().filter(|(is_missing, _)| *is_missing);
    missing.map(|(_, text)| text.to_owned()).collect()
}

/// The schemes in ACLs that no setting provides. Their entries admit nobody.
pub(crate) fn unknown_schemes(tree: &FrozenDatabase) -> BTreeSet<String> {
    const KNOWN: [&str; 7] = ["world", "auth", "ip", "digest", "sasl", "x509", "super"];
    const SCHEMES_MAX: usize = 10;
    let schemes = BTreeSet::from_iter(tree.acl_identities().map(|id| id.scheme.to_string()));
    let unknown = schemes.into_iter().filter(|scheme| !KNOWN.contains(&scheme.as_str()));
    unknown.take(SCHEMES_MAX).collect()
}

/// The tenants, and the identities in access lists whose passwords or certificates are not in the tree.
pub(crate) fn logins(tree: &FrozenDatabase) -> BTreeSet<String> {
    let named = tree.acl_identities().filter(|id| id.scheme == "sasl" || id.scheme == "x509");
    let named = named.filter(|id| id.id != "super").map(|id| format!("{}:{}", id.scheme, id.id));
    let tenants = find(tree, SETTINGS_ROOT).into_iter().flat_map(|root| root.children());
    named.chain(tenants.map(|node| format!("sasl:{}", node.name()))).collect()
}

/// Whether any quota in the tree has a hard limit on nodes or bytes.
fn has_hard_quota(tree: &FrozenDatabase) -> bool {
    let nodes = find(tree, QUOTA_ROOT).into_iter().flat_map(|root| root.subtree());
    let mut limits = nodes
        .filter(|node| node.name() == LIMIT_NODE)
        .filter_map(|node| StatsTrack::parse(node.data()?));
    limits.any(|limit| limit.count_hard_limit() >= 0 || limit.byte_hard_limit() >= 0)
}

/// The node at `path`. Searches the children at each level, because a frozen tree has no index.
fn find<'a>(tree: &'a FrozenDatabase, path: &str) -> Option<NodeRef<'a>> {
    let mut names = path.split('/').skip(1);
    names.try_fold(tree.root(), |node, name| node.children().find(|child| child.name() == name))
}
