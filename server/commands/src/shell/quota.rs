//! Quotas, which clients manage as nodes below `/zookeeper/quota`.
//! Source: `SetQuotaCommand.java`, `DelQuotaCommand.java`.

use super::acl::is_masked;
use super::commands::{Executor, ancestors, unless};
use super::print::Printout;
use super::syntax::{DelQuota, SetQuota};
use super::{Outcome, refuse, refuse_as};
use crate::process::Exit;
use serde_json::json;
use zk_protocol::client::ErrorCode;
use zk_protocol::paths::is_same_or_below;
use zk_protocol::quota::{
    LIMIT_NODE, QUOTA_ROOT, StatsTrack, UNENFORCED_NODE, limit_path, stat_path,
};

const LIMIT_KEYS: [&str; 4] = ["count", "bytes", "countHardLimit", "byteHardLimit"];
const NO_LIMIT: i64 = -1;

/// The data of a limits node: `limits` with `changes` applied. The changes are in the order of
/// [`LIMIT_KEYS`], and `None` keeps a limit.
fn changed(mut limits: StatsTrack, changes: [Option<i64>; 4]) -> Vec<u8> {
    for (key, change) in LIMIT_KEYS.into_iter().zip(changes) {
        if let Some(limit) = change {
            limits.set(key, limit);
        }
    }
    limits.to_data().into_bytes()
}

fn no_quota<T>(path: &str) -> Outcome<T> {
    refuse_as(Exit::NotFound, format!("{path} has no quota"))
}

impl Executor<'_> {
    /// The content and the version of a node with limits or counts. `None` if the node does not
    /// exist.
    async fn read_counts(self, node: &str) -> Outcome<Option<(StatsTrack, i32)>> {
        let Some((data, stat)) = unless(ErrorCode::NO_NODE, self.session.data(node).await)? else {
            return Ok(None);
        };
        match StatsTrack::parse(&data.unwrap_or_default()) {
            Some(counts) => Ok(Some((counts, stat.version))),
            None => refuse(format!("can't read {node}: delete the quota, and set it again")),
        }
    }

    /// The limits of the quota on `path`, and the version of their node. Fails if there is no
    /// quota.
    async fn read_limits(self, path: &str) -> Outcome<(StatsTrack, i32)> {
        self.read_counts(&limit_path(path)).await?.map_or_else(|| no_quota(path), Ok)
    }

    /// Changes the limits of a quota, or creates the quota's nodes. Refuses nested quotas.
    pub(super) async fn set_quota(self, quota: SetQuota) -> Outcome {
        let (path, session) = (&quota.node.path, self.session);
        if path == "/" || is_same_or_below(path, "/zookeeper") {
            return refuse(format!("{path} can't have a quota"));
        }
        session.stat(path).await?;
        if quota.hard_nodes.or(quota.hard_bytes).is_some()
            && unless(ErrorCode::NO_NODE, session.data(UNENFORCED_NODE).await)?.is_some()
        {
            return refuse(
                "a hard limit would limit nothing: set enforceQuota=true on all members first. \
                 That also enforces the hard limits that exist already"
                    .to_owned(),
            );
        }
        // Whoever protects the root of the quotas wants each quota protected.
        let (acl, _) = session.acl(QUOTA_ROOT).await?;
        let changes = [quota.nodes, quota.bytes, quota.hard_nodes, quota.hard_bytes];
        let node = limit_path(path);
        if let Some((limits, version)) = self.read_counts(&node).await? {
            session.set_data(&node, Some(&changed(limits, changes)), version).await?;
        } else {
            if let Some(other) = self.nested_quota(path).await? {
                return refuse(format!("{other} has a quota, and quotas can't be nested"));
            }
            if acl.iter().any(is_masked) {
                return refuse_as(
                    Exit::Denied,
                    format!(
                        "{QUOTA_ROOT}: copying its access control list needs the permission `a`"
                    ),
                );
            }
            self.create_parents(&node, &acl).await?;
            let limits = changed(StatsTrack::default(), changes);
            session.create(&node, Some(&limits), &acl).await?;
        }
        // The server counts the subtree when this node is created.
        let counts = StatsTrack::from_counts(0, 0).to_data();
        let created = session.create(&stat_path(path), Some(counts.as_bytes()), &acl).await;
        unless(ErrorCode::NODE_EXISTS, created)?;
        Ok(())
    }

    /// A node above or below `path` that has a quota.
    async fn nested_quota(self, path: &str) -> Outcome<Option<String>> {
        for parent in ancestors(path) {
            if self.read_counts(&limit_path(parent)).await?.is_some() {
                return Ok(Some(parent.to_owned()));
            }
        }
        let below = unless(ErrorCode::NO_NODE, self.paths(&format!("{QUOTA_ROOT}{path}")).await)?;
        Ok(below.iter().flatten().find_map(|node| {
            let subject = node.strip_prefix(QUOTA_ROOT)?.strip_suffix(LIMIT_NODE)?;
            subject.strip_suffix('/').map(str::to_owned)
        }))
    }

    pub(super) async fn list_quota(self, path: &str) -> Outcome {
        let (limits, _) = self.read_limits(path).await?;
        let (used, _) = self.read_counts(&stat_path(path)).await?.unwrap_or_default();
        let (mut json, mut lines) = (json!({"path": path}), Vec::new());
        for (name, used, limits) in [
            ("nodes", used.count(), [limits.count(), limits.count_hard_limit()]),
            ("bytes", used.bytes(), [limits.bytes(), limits.byte_hard_limit()]),
        ] {
            let limits = limits.map(|limit| (limit > NO_LIMIT).then_some(limit));
            json[name] = json!({"used": used, "softLimit": limits[0], "hardLimit": limits[1]});
            let [soft, hard] = limits.map(|limit| limit.map_or("none".into(), |n| n.to_string()));
            lines.push(format!("{name}: {used}, soft limit {soft}, hard limit {hard}"));
        }
        self.out.print(Printout::new(json, lines))
    }

    /// Removes the selected limits. If none is selected, deletes the quota's nodes and their empty
    /// ancestors.
    pub(super) async fn delete_quota(self, quota: DelQuota) -> Outcome {
        let (path, session) = (&quota.node.path, self.session);
        let node = limit_path(path);
        let selected = [quota.nodes, quota.bytes, quota.hard_nodes, quota.hard_bytes];
        if selected.contains(&true) {
            let (limits, version) = self.read_limits(path).await?;
            let changes = selected.map(|is_removed| is_removed.then_some(NO_LIMIT));
            session.set_data(&node, Some(&changed(limits, changes)), version).await?;
            return Ok(());
        }
        if unless(ErrorCode::NO_NODE, session.delete(&node, -1).await)?.is_none() {
            return no_quota(path);
        }
        unless(ErrorCode::NO_NODE, session.delete(&stat_path(path), -1).await)?;
        for parent in ancestors(&node).rev().take_while(|node| *node != QUOTA_ROOT) {
            unless(ErrorCode::NOT_EMPTY, session.delete(parent, -1).await)?;
        }
        Ok(())
    }
}
