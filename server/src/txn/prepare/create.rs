//! Prepares creates. Source: `PrepRequestProcessor.java` pRequest2TxnCreate.

use super::changes::NodeState;
use super::refusal::REFUSED;
use super::{PrepareContext, Prepared, marshalling_error, to_i64};
use crate::ids::SessionId;
use crate::jute::{JuteError, Reader};
use crate::proto::create::{CreateMode, CreateRequest};
use crate::proto::{AclBytes, ErrorCode, OpCode, Perms};
use crate::tree::{CONTAINER_OWNER, EphemeralKind, StatPersisted, is_reserved, paths, ttl_owner};
use crate::txn::{SessionCheck, Txn};

/// A create whose data and access list are copied only once it is permitted.
struct BorrowedCreate<'a> {
    path: String,
    data: Option<&'a [u8]>,
    acl: AclBytes<'a>,
    flags: i32,
    ttl_ms: i64,
}

impl<'a> BorrowedCreate<'a> {
    fn read(op: OpCode, input: &mut Reader<'a>) -> Result<Self, JuteError> {
        Ok(BorrowedCreate {
            path: input.string()?,
            data: input.buffer_or_null()?,
            acl: AclBytes::read(input)?,
            flags: input.int()?,
            ttl_ms: if op == OpCode::CREATE_TTL {
                input.long()?
            } else {
                -1
            },
        })
    }
}

struct Parent {
    path: String,
    state: NodeState,
    mode: CreateMode,
    /// Its sequence counter after the create.
    next_cversion: i32,
}

impl PrepareContext<'_> {
    pub(super) fn create_request(&mut self, op: OpCode) -> Prepared {
        let request = self.request;
        let unread =
            BorrowedCreate::read(op, &mut Reader::new(&request.body)).map_err(marshalling_error)?;
        let BorrowedCreate {
            path,
            data,
            acl,
            flags,
            ttl_ms,
        } = unread;
        let parent = self.check_create(op, &path, flags, ttl_ms, acl.identities())?;
        let request = CreateRequest {
            path,
            data: data.map(|data| request.body.slice_ref(data)),
            acl: acl.to_vec(),
            flags,
        };
        self.create_below(parent, op, request, ttl_ms)
    }

    /// For a part of a multi. A positive `counter_min` raises the parent's counter: Java, too, stores
    /// any higher one that a transaction has. Source: `DataTree.java` createNode.
    pub(super) fn create(
        &mut self,
        op: OpCode,
        request: CreateRequest,
        ttl_ms: i64,
        counter_min: i32,
    ) -> Prepared {
        let list = request.acl.iter().map(|acl| (&acl.id.scheme, &acl.id.id));
        let mut parent = self.check_create(op, &request.path, request.flags, ttl_ms, list)?;
        if counter_min > parent.state.stat().cversion.max(0) {
            parent.next_cversion = counter_min;
        }
        self.create_below(parent, op, request, ttl_ms)
    }

    /// The order of the checks is Java's, so that clients get the same error where several apply.
    fn check_create<S: AsRef<str>>(
        &self,
        op: OpCode,
        path: &str,
        flags: i32,
        ttl_ms: i64,
        list: impl IntoIterator<Item = (S, S)>,
    ) -> Result<Parent, ErrorCode> {
        let mode = CreateMode::from_flags(flags).ok_or(ErrorCode::BAD_ARGUMENTS)?;
        self.validate(op, mode, ttl_ms)?;
        if self.is_path_null() {
            return Err(ErrorCode::MARSHALLING_ERROR);
        }
        let (parent_path, _) = paths::split(path)
            .filter(|_| !path.contains('\0'))
            .ok_or(ErrorCode::BAD_ARGUMENTS)?;
        self.check_list(list)?;
        let state = self.state(parent_path)?;
        self.check_acl(&state, Perms::CREATE)?;
        Ok(Parent {
            path: parent_path.to_owned(),
            next_cversion: state.stat().cversion.wrapping_add(1),
            state,
            mode,
        })
    }

    fn create_below(
        &mut self,
        parent: Parent,
        op: OpCode,
        request: CreateRequest,
        ttl_ms: i64,
    ) -> Prepared {
        let CreateRequest {
            mut path,
            data,
            acl,
            flags: _,
        } = request;
        let Parent {
            path: parent_path,
            state: parent,
            next_cversion: parent_cversion,
            mode,
        } = parent;
        let list = self.fix_up(&acl)?;
        if mode.is_sequential() {
            // Signed, as Java's `%010d`: the counter may have wrapped.
            path.push_str(&format!("{:010}", parent.stat().cversion));
        }
        paths::validate(&path).map_err(|_| ErrorCode::BAD_ARGUMENTS)?;
        if is_reserved(&path) {
            return Err(ErrorCode::NO_AUTH);
        }
        if self.changes.exists(&self.db.tree, &path) {
            return Err(ErrorCode::NODE_EXISTS);
        }
        let extended = self.settings.extended_types;
        if EphemeralKind::of(parent.stat().ephemeral_owner, extended).is_session() {
            return Err(ErrorCode::NO_CHILDREN_FOR_EPHEMERALS);
        }
        let length = data.as_ref().map_or(0, |data| data.len());
        if let Some(refusal) = self.refusal {
            // Curator's LeaderLatch does not retry a refused create of its node or the parents.
            if !mode.is_ephemeral() && op != OpCode::CREATE_CONTAINER {
                return Err(REFUSED);
            }
            refusal.spend(&path, length, &list)?;
        }
        self.check_quota(&path, 1, to_i64(length))?;
        self.check_children(&parent_path, parent.num_children)?;

        // As when the transaction is applied, the operation decides, not the flags.
        let owner = match op {
            OpCode::CREATE_CONTAINER => CONTAINER_OWNER,
            OpCode::CREATE_TTL => ttl_owner(ttl_ms).ok_or(ErrorCode::BAD_ARGUMENTS)?,
            _ if mode.is_ephemeral() => self.request.session,
            _ => SessionId(0),
        };
        let stat = StatPersisted::created(self.zxid, self.now, owner);
        let shared = self.db.tree.shared_list(&list);
        let node = NodeState::created(&path, data.as_deref(), stat, shared);
        let mut parent_after = parent.with_stat(|stat| {
            stat.cversion = parent_cversion;
            stat.pzxid = self.zxid;
        });
        parent_after.num_children = parent.num_children.saturating_add(1);
        self.push(&parent_path, Some(&parent), Some(parent_after));
        self.push(&path, None, Some(node));
        let acl = list;
        Ok(match op {
            OpCode::CREATE_CONTAINER => Txn::CreateContainer {
                path,
                data,
                acl,
                parent_cversion,
            },
            OpCode::CREATE_TTL => Txn::CreateTtl {
                path,
                data,
                acl,
                parent_cversion,
                ttl_ms,
            },
            _ => Txn::Create {
                path,
                data,
                acl,
                ephemeral: mode.is_ephemeral(),
                parent_cversion,
            },
        })
    }

    /// Checks whether a node with this many children may get another one.
    fn check_children(&self, parent: &str, children: u32) -> Result<(), ErrorCode> {
        for limit in &self.settings.limits {
            let is_full = limit
                .children
                .is_some_and(|max| u64::from(children) >= max.get());
            if is_full && limit.covers(parent) && limit.applies_to(&self.request.auth) {
                return Err(ErrorCode::QUOTA_EXCEEDED);
            }
        }
        Ok(())
    }

    /// Whether the path is null and not just empty: Java answers these with different errors. In a
    /// multi, a null path makes the whole request malformed, so none gets here.
    fn is_path_null(&self) -> bool {
        self.request.op != OpCode::MULTI && self.request.body.starts_with(&(-1_i32).to_be_bytes())
    }

    /// Source: validateCreateRequest, `EphemeralType.java` validateTTL.
    fn validate(&self, op: OpCode, mode: CreateMode, ttl_ms: i64) -> Result<(), ErrorCode> {
        if mode.is_ttl() && !self.settings.extended_types {
            return Err(ErrorCode::UNIMPLEMENTED);
        }
        let has_ttl = ttl_owner(ttl_ms).is_some();
        // Java accepts a createTTL whose mode and number both say "no TTL", and throws when it
        // applies the transaction.
        let wrong = if mode.is_ttl() || op == OpCode::CREATE_TTL {
            !has_ttl || !mode.is_ttl()
        } else {
            ttl_ms >= 0
        };
        if wrong {
            return Err(ErrorCode::BAD_ARGUMENTS);
        }
        if mode.is_ephemeral() && self.session == SessionCheck::Local {
            return Err(ErrorCode::EPHEMERAL_ON_LOCAL_SESSION);
        }
        self.check_session()
    }
}
