//! Prepares creates. Source: `PrepRequestProcessor.java` pRequest2TxnCreate.

use super::changes::NodeState;
use super::{OwnLimit, PrepareContext, Prepared, marshalling_error, to_i64};
use crate::database::{StatPersisted, is_reserved};
use std::borrow::Cow;
use zk_protocol::client::borrowed::Create;
use zk_protocol::client::create::CreateMode;
use zk_protocol::client::restore::RestoreOptions;
use zk_protocol::client::{ErrorCode, OpCode, Perms};
use zk_protocol::ephemeral::{CONTAINER_OWNER, EphemeralKind, ttl_owner};
use zk_protocol::ids::SessionId;
use zk_protocol::jute::Reader;
use zk_protocol::paths;
use zk_protocol::tenant::{Access, Principal, SETTINGS_ROOT};
use zk_protocol::txn::{SessionCheck, Txn};

impl<'r> PrepareContext<'_, 'r> {
    pub(super) fn create_request(&mut self, op: OpCode) -> Prepared<'r> {
        let mut input = Reader::new(&self.request.body);
        let request = Create::read(op, &mut input).map_err(marshalling_error)?;
        self.create(op, request, None)
    }

    /// Prepares Keeper's createIfNotExists. If the node exists, the transaction is a check: it
    /// changes nothing, but orders the reply with the session's other writes.
    pub(super) fn create_if_not_exists(&mut self, request: Create<'r>) -> Prepared<'r> {
        let mode = CreateMode::from_flags(request.flags);
        if !matches!(mode, Some(CreateMode::Persistent | CreateMode::Ephemeral)) {
            return Err(ErrorCode::BAD_ARGUMENTS);
        }
        let path = request.path.clone();
        let result = self.create(OpCode::CREATE, request, None);
        let node = match result {
            Err(ErrorCode::NODE_EXISTS) => self.state(&path).ok(),
            // Keeper refuses this. But ClickHouse sends a multi for all ancestors of a table, whereas
            // without the flag it needs no permission for existing ones.
            Err(ErrorCode::NO_AUTH) if self.request.op == OpCode::MULTI => self.find_visible(&path),
            _ => None,
        };
        match node {
            Some(node) => Ok(Txn::Check { path, version: node.stat().version.wrapping_add(1) }),
            None => result,
        }
    }

    /// The node, if the client's exists would succeed.
    fn find_visible(&self, path: &str) -> Option<NodeState> {
        let node = self.state(path).ok()?;
        let is_visible = match self.check_isolation(path, Access::Read) {
            Ok(()) => self.check_acl(&node, Perms::READ).is_ok(),
            Err(_) => Principal::of(&self.request.auth).has_ancestor(path),
        };
        is_visible.then_some(node)
    }

    /// Prepares a create of any kind.
    /// Only a multi has `options`, which can raise the parent's counter: Java, too, stores
    /// any higher one that a transaction has. Source: `DataTree.java` createNode.
    ///
    /// The order of the checks is Java's, so that clients get the same error where several apply.
    pub(super) fn create(
        &mut self,
        op: OpCode,
        request: Create<'r>,
        options: Option<&RestoreOptions>,
    ) -> Prepared<'r> {
        let Create { mut path, data, acl, flags, ttl_ms } = request;
        let mode = CreateMode::from_flags(flags).ok_or(ErrorCode::BAD_ARGUMENTS)?;
        self.validate(op, mode, ttl_ms)?;
        if self.is_path_null() {
            return Err(ErrorCode::MARSHALLING_ERROR);
        }
        let (parent_path, _) = paths::split(&path).ok_or(ErrorCode::BAD_ARGUMENTS)?;
        if path.contains('\0') {
            return Err(ErrorCode::BAD_ARGUMENTS);
        }
        self.check_list(&acl, options)?;
        let mut parent = self.state_for(parent_path, Access::ReadWrite)?;
        self.check_acl(&parent, Perms::CREATE)?;
        let acl = self.fix_up(&acl)?;

        let (parent_length, counter) = (parent_path.len(), parent.stat().cversion);
        if mode.is_sequential() {
            path = format!("{path}{counter:010}").into();
        }
        let parent_path = &path[..parent_length];
        let counter_min = options.map_or(0, |options| options.parent_counter);
        let parent_cversion =
            if counter_min > counter.max(0) { counter_min } else { counter.wrapping_add(1) };

        paths::validate(&path).map_err(|_| ErrorCode::BAD_ARGUMENTS)?;
        if is_reserved(&path) {
            return Err(ErrorCode::NO_AUTH);
        }
        self.check_isolation(&path, Access::ReadWrite)?;
        self.check_settings(&path, data)?;
        if self.changes.exists(&self.db.tree, &path) {
            return Err(ErrorCode::NODE_EXISTS);
        }
        if path == SETTINGS_ROOT {
            self.check_sharing_may_begin()?;
        }
        let extended = self.settings.extended_types;
        if EphemeralKind::of(parent.stat().ephemeral_owner, extended).is_session() {
            return Err(ErrorCode::NO_CHILDREN_FOR_EPHEMERALS);
        }
        let length = data.map_or(0, <[u8]>::len);
        self.check_quota(&path, 1, to_i64(length))?;
        self.check_children(parent_path, parent.num_children)?;

        // As when the transaction is applied, the operation decides, not the flags.
        let owner = match op {
            OpCode::CREATE_CONTAINER => CONTAINER_OWNER,
            OpCode::CREATE_TTL => ttl_owner(ttl_ms).ok_or(ErrorCode::BAD_ARGUMENTS)?,
            _ if mode.is_ephemeral() => self.request.session,
            _ => SessionId(0),
        };
        let stat = StatPersisted::created(self.zxid, self.now, owner);
        let shared = self.db.tree.shared_list(&acl);
        let node = NodeState::created(&path, data, stat, shared);
        self.charge(&path, || node.usage(&path))?;
        if let Some(cost) = &mut self.cost {
            cost.add_written(&path, length, &acl);
            if op == OpCode::CREATE_CONTAINER {
                cost.container_bytes += node.usage(&path).bytes - to_i64(length);
            } else if mode.is_ephemeral() {
                cost.ephemeral_bytes += node.usage(&path).bytes;
            }
        }

        // Applying never lowers the counter, so it stays at its maximum.
        if parent_cversion > counter {
            parent.change_stat(|stat| {
                stat.cversion = parent_cversion;
                stat.pzxid = self.zxid;
            });
        }
        parent.num_children = parent.num_children.saturating_add(1);
        self.push(parent_path, parent);
        self.push(&path, node);

        let data = data.map(Cow::Borrowed);
        Ok(match op {
            OpCode::CREATE_CONTAINER => Txn::CreateContainer { path, data, acl, parent_cversion },
            OpCode::CREATE_TTL => Txn::CreateTtl { path, data, acl, parent_cversion, ttl_ms },
            _ => Txn::Create { path, data, acl, ephemeral: mode.is_ephemeral(), parent_cversion },
        })
    }

    /// Checks whether a node with this many children may get another one.
    fn check_children(&mut self, parent: &str, children: u32) -> Result<(), ErrorCode> {
        for limit in &self.settings.limits {
            let is_full = limit.children.is_some_and(|max| u64::from(children) >= max.get());
            if is_full && limit.covers(parent) && limit.applies_to(&self.request.auth) {
                return Err(self.refuse(OwnLimit::Children));
            }
        }
        Ok(())
    }

    /// Whether the path is null and not just empty: Java answers these with different errors. In a
    /// multi, a null path makes the whole request malformed, so none gets here.
    fn is_path_null(&self) -> bool {
        self.request.op != OpCode::MULTI && self.request.body.starts_with(&(-1_i32).to_be_bytes())
    }

    /// Checks that a create's mode and TTL fit together, and that its session may create such a
    /// node.
    /// Source: validateCreateRequest, `EphemeralType.java` validateTTL.
    fn validate(&self, op: OpCode, mode: CreateMode, ttl_ms: i64) -> Result<(), ErrorCode> {
        if mode.is_ttl() && !self.settings.extended_types {
            return Err(ErrorCode::UNIMPLEMENTED);
        }
        let has_ttl = ttl_owner(ttl_ms).is_some();
        // Java accepts a createTTL whose mode and number both say "no TTL", and throws when it
        // applies the transaction.
        let is_invalid = if mode.is_ttl() || op == OpCode::CREATE_TTL {
            !has_ttl || !mode.is_ttl()
        } else {
            ttl_ms >= 0
        };
        if is_invalid {
            return Err(ErrorCode::BAD_ARGUMENTS);
        }
        if mode.is_ephemeral() && self.session == SessionCheck::Local {
            return Err(ErrorCode::EPHEMERAL_ON_LOCAL_SESSION);
        }
        self.check_session()
    }
}
