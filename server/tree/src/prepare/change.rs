//! Prepares setData, setACL, delete and check. Source: `PrepRequestProcessor.java` pRequest2Txn.

use super::changes::NodeState;
use super::{PrepareContext, Prepared, marshalling_error, to_i64};
use std::borrow::Cow;
use zk_protocol::client::borrowed::SetData;
use zk_protocol::client::restore::RestoreOptions;
use zk_protocol::client::watches::read_path;
use zk_protocol::client::{AclBytes, ErrorCode, Perms, Stat, keeper};
use zk_protocol::ephemeral::EphemeralKind;
use zk_protocol::ids::SessionId;
use zk_protocol::jute::Reader;
use zk_protocol::paths;
use zk_protocol::paths::CONFIG_NODE;
use zk_protocol::quota;
use zk_protocol::tenant::{Access, Usage};
use zk_protocol::txn::Txn;

/// The version after a change. Fails unless `expected` is the current version, or -1 for any.
/// Source: checkAndIncVersion; 3.9.5 wraps from the largest number to the smallest. Later releases
/// skip -1, as this function does (ZOOKEEPER-4743).
fn next_version(current: i32, expected: i32) -> Result<i32, ErrorCode> {
    if expected != -1 && expected != current {
        return Err(ErrorCode::BAD_VERSION);
    }
    Ok(match current.wrapping_add(1) {
        -1 => 0,
        next => next,
    })
}

/// Raises `version` to the one that a restore asks for. Java, too, stores any version that a
/// transaction has. Source: `DataTree.java` setData, setACL.
fn raise(version: i32, options: Option<&RestoreOptions>) -> i32 {
    match options {
        Some(options) if options.version > 0 => options.version.max(version),
        _ => version,
    }
}

/// The parent of a node that may be deleted. Source: getParentPathAndValidate, `DataTree.java`
/// isSpecialPath.
fn parent_of_deletable(path: &str) -> Result<&str, ErrorCode> {
    let special = ["/", "/zookeeper", quota::QUOTA_ROOT, CONFIG_NODE];
    if path.contains('\0') || special.contains(&path) {
        return Err(ErrorCode::BAD_ARGUMENTS);
    }
    let (parent, _) = paths::split(path).ok_or(ErrorCode::BAD_ARGUMENTS)?;
    Ok(parent)
}

fn validate_path(path: &str) -> Result<(), ErrorCode> {
    paths::validate(path).map_err(|_| ErrorCode::BAD_ARGUMENTS)
}

impl<'r> PrepareContext<'_, 'r> {
    pub(super) fn delete_request(&mut self) -> Prepared<'r> {
        let mut input = Reader::new(&self.request.body);
        let path = read_path(&mut input).map_err(marshalling_error)?;
        let version = input.int().map_err(marshalling_error)?;
        self.delete(path, version)
    }

    /// Prepares the deletion of a node without children. A `version` of -1 matches any.
    pub(super) fn delete(&mut self, path: Cow<'r, str>, version: i32) -> Prepared<'r> {
        self.check_session()?;
        let parent_path = parent_of_deletable(&path)?;
        let parent = self.state_for(parent_path, Access::ReadWrite)?;
        self.check_acl(&parent, Perms::DELETE)?;
        let node = self.state_for(&path, Access::ReadWrite)?;
        next_version(node.stat().version, version)?;
        if node.num_children > 0 {
            return Err(ErrorCode::NOT_EMPTY);
        }
        self.push_deletion(parent_path, parent, &path, &node)?;
        Ok(Txn::Delete { path })
    }

    /// Prepares the deletion of an unused container or TTL node, which only the leader may request
    /// (as session 0). Java lets clients delete any empty node this way, without permission.
    pub(super) fn delete_container(&mut self) -> Prepared<'r> {
        if self.request.session != SessionId(0) {
            return Err(ErrorCode::UNIMPLEMENTED);
        }
        let mut body = Reader::new(&self.request.body);
        let path = body.text().map_err(marshalling_error)?;
        parent_of_deletable(&path)?;
        let node = self.state(&path)?;
        if node.num_children > 0 {
            return Err(ErrorCode::NOT_EMPTY);
        }
        let extended = self.settings.extended_types;
        // The cleanup sees only applied transactions. A proposed one may renew or replace the node.
        if EphemeralKind::of(node.stat().ephemeral_owner, extended).is_session()
            || self.changes.contains(&path)
        {
            return Err(ErrorCode::BAD_VERSION);
        }
        self.delete_unchecked(&path)?;
        Ok(Txn::Delete { path })
    }

    /// Deletes a node without checking permissions, version or children.
    pub(super) fn delete_unchecked(&mut self, path: &str) -> Result<(), ErrorCode> {
        let parent_path = parent_of_deletable(path)?;
        let parent = self.state(parent_path)?;
        let node = self.state(path)?;
        self.push_deletion(parent_path, parent, path, &node)
    }

    /// Adds the changes to a deleted node and to its parent.
    fn push_deletion(
        &mut self,
        parent_path: &str,
        mut parent: NodeState,
        path: &str,
        node: &NodeState,
    ) -> Result<(), ErrorCode> {
        self.charge(path, || -node.usage(path))?;
        parent.change_stat(|stat| stat.pzxid = self.zxid);
        parent.num_children = parent.num_children.saturating_sub(1);
        self.push(parent_path, parent);
        self.changes.push_deletion(&self.db.tree, self.zxid, path, node);
        Ok(())
    }

    pub(super) fn set_data_request(&mut self) -> Prepared<'r> {
        let mut input = Reader::new(&self.request.body);
        let request = SetData::read(&mut input).map_err(marshalling_error)?;
        self.set_data(request, None)
    }

    /// Prepares a setData. Only a restore has `options`, which can raise the new version.
    #[inline(always)]
    pub(super) fn set_data(
        &mut self,
        request: SetData<'r>,
        options: Option<&RestoreOptions>,
    ) -> Prepared<'r> {
        self.check_session()?;
        let SetData { path, data, version } = request;
        validate_path(&path)?;
        let mut node = self.state_for(&path, Access::ReadWrite)?;
        self.check_acl(&node, Perms::WRITE)?;
        self.check_settings(&path, data)?;
        let length = data.map_or(0, <[u8]>::len);
        let bytes = to_i64(length) - to_i64(node.data_length);
        self.check_quota(&path, 0, bytes)?;
        let version = raise(next_version(node.stat().version, version)?, options);
        self.charge(&path, || Usage { nodes: 0, bytes })?;
        if bytes >= 0
            && let Some(cost) = &mut self.cost
        {
            cost.add_written(&path, length, &[]);
        }
        node.set_data(&path, data, version, self.zxid, self.now);
        self.push(&path, node);
        Ok(Txn::SetData { path, data: data.map(Cow::Borrowed), version })
    }

    pub(super) fn set_acl(&mut self) -> Prepared<'r> {
        let request = self.request;
        let mut input = Reader::new(&request.body);
        let path = input.text().map_err(marshalling_error)?;
        let acl = AclBytes::read(&mut input).map_err(marshalling_error)?;
        let version = input.int().map_err(marshalling_error)?;

        self.check_session()?;
        validate_path(&path)?;
        let options = self.restore_options(input.rest())?;
        self.check_list(&acl, options.first())?;
        let mut node = self.state_for(&path, Access::ReadWrite)?;
        self.check_acl(&node, Perms::ADMIN)?;
        self.check_expected(&path, options.first())?;
        let acl = self.fix_up(&acl)?;
        let version = raise(next_version(node.stat().aversion, version)?, options.first());

        node.change_stat(|stat| stat.aversion = version);
        let released = -node.usage(&path);
        // Later requests are checked against the new list, as the order of transactions demands.
        // Java uses the old one until the change is applied.
        node.acl = Some(self.db.tree.shared_list(&acl));
        self.charge(&path, || node.usage(&path) + released)?;
        if let Some(cost) = &mut self.cost {
            cost.add_written(&path, 0, &acl);
        }
        self.push(&path, node);
        Ok(Txn::SetAcl { path, acl, version })
    }

    /// Prepares a check of a node's version, and with `stat` also Keeper's check of its stat. As in
    /// Java, the transaction has the node's version plus one, although the node does not change.
    pub(super) fn check(
        &mut self,
        path: Cow<'r, str>,
        version: i32,
        stat: Option<&Stat>,
    ) -> Prepared<'r> {
        self.check_session()?;
        validate_path(&path)?;
        let node = self.state_for(&path, Access::Read)?;
        self.check_acl(&node, Perms::READ)?;
        let version = next_version(node.stat().version, version)?;
        if let Some(expected) = stat {
            let kind = EphemeralKind::of(node.stat().ephemeral_owner, self.settings.extended_types);
            let actual =
                node.stat().to_client(kind.is_session(), node.data_length, node.num_children);
            if !keeper::stat_matches(expected, &actual) {
                return Err(ErrorCode::BAD_VERSION);
            }
        }
        Ok(Txn::Check { path, version })
    }
}

#[cfg(test)]
mod tests {
    use super::next_version;

    #[test]
    fn versions_wrap_and_skip_the_one_that_matches_any() {
        for (current, next) in [(i32::MAX, i32::MIN), (-3, -2), (-2, 0), (-1, 0)] {
            assert_eq!(next_version(current, current), Ok(next));
        }
    }
}
