//! Turns requests into transactions, on the leader. Source: `PrepRequestProcessor.java`.
//!
//! Requests are checked against the tree as it will be once all earlier proposals are
//! applied, so they need not wait for those. A refused request becomes a transaction too: it has a
//! zxid, so that every member replies in order.

mod budgets;
mod change;
mod changes;
mod compatibility;
mod cost;
mod create;
mod log_shares;
mod multi;
mod own_limit;
mod reconfig;
mod session;
mod small_writes;
mod tenants;
#[cfg(test)]
mod tests;

pub use compatibility::Compatibility;
pub use own_limit::OwnLimit;
pub use reconfig::EnsembleView;
pub use session::ENDING_TIMEOUT_MS;

use crate::database::Limit;
use crate::database::acl;
use crate::database::acl::{AuthExpansionLimit, Schemes};
use crate::database::{DIGEST_VERSION, Database, SECRET_NODE, secret_access_list};
use changes::{Changes, NodeState};
use cost::WriteCost;
use log_shares::LogShares;
use small_writes::SmallWriteBudget;
use std::borrow::Cow;
use zk_protocol::client::restore::RestoreOptions;
use zk_protocol::client::{Acl, AclBytes, ErrorCode, OpCode, Perms};
use zk_protocol::dialect::Capability;
use zk_protocol::ids::{SessionId, WallMs, Xid, Zxid};
use zk_protocol::jute::JuteError;
use zk_protocol::quota;
use zk_protocol::quota::StatsTrack;
use zk_protocol::txn::{Request, SessionCheck, Txn, TxnDigest, TxnEntry, TxnHeader};

/// The settings in `zoo.cfg` that affect the preparation of requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PrepareSettings {
    /// Permissions are not checked (`skipACL`, off by default).
    pub skip_acl: bool,
    /// Hard limits in `/zookeeper/quota` are enforced (`enforceQuota`, off by default).
    pub enforce_quota: bool,
    /// Of these, only the limits on children concern transactions.
    pub limits: Vec<Limit>,
    /// TTL nodes may be created (`extendedTypesEnabled`, off by default).
    pub extended_types: bool,
    /// The ensemble may be changed (`reconfigEnabled`, off by default).
    pub reconfig_enabled: bool,
    /// Transactions carry the tree's digest (`digest.enabled`, on by default).
    pub digest: bool,
    /// Schemes that access lists may name.
    pub schemes: Schemes,
}

impl Default for PrepareSettings {
    fn default() -> Self {
        PrepareSettings {
            skip_acl: false,
            enforce_quota: false,
            limits: Vec::new(),
            extended_types: false,
            reconfig_enabled: false,
            digest: true,
            schemes: Schemes::default(),
        }
    }
}

/// Prepares requests, and keeps the changes that are proposed but not applied.
#[derive(Debug)]
pub struct Preparer {
    settings: PrepareSettings,
    ensemble: Option<EnsembleView>,
    changes: Changes,
    /// `Some` while writes that add data are refused.
    small_writes: Option<SmallWriteBudget>,
    log_shares: LogShares,
    compatibility: Compatibility,
    exceeded: Option<OwnLimit>,
}

impl Preparer {
    /// A preparer without proposed changes.
    #[must_use]
    pub fn new(settings: PrepareSettings) -> Self {
        Preparer {
            settings,
            ensemble: None,
            changes: Changes::default(),
            small_writes: None,
            log_shares: LogShares::default(),
            compatibility: Compatibility::default(),
            exceeded: None,
        }
    }

    /// Turns a request into the transaction at `zxid`; a refused request into an error transaction.
    /// `db` must have applied everything that [`Preparer::mark_applied`] was called with.
    pub fn prepare<'r>(
        &mut self,
        db: &Database,
        request: &'r Request,
        session: SessionCheck,
        zxid: Zxid,
        now: WallMs,
    ) -> TxnEntry<'r> {
        self.changes.remove_applied(db.last_processed());
        let has_budgets = self.small_writes.is_some() || db.tree.tenants().is_some();
        let mut context = PrepareContext {
            settings: &self.settings,
            ensemble: self.ensemble.as_ref(),
            changes: &mut self.changes,
            small_writes: &mut self.small_writes,
            log_shares: &mut self.log_shares,
            cost: has_budgets.then(WriteCost::default),
            compatibility: &self.compatibility,
            exceeded: &mut self.exceeded,
            db,
            request,
            session,
            zxid,
            now,
            auth_expansion_limit: AuthExpansionLimit::for_request(
                request.body.len(),
                db.tree.tenants().is_some(),
            ),
        };
        let mut prepared = match request.op {
            // Checked first: this error shows the member that now has the session that the
            // transaction does not answer a request of its own client.
            _ if session == SessionCheck::Moved && needs_session(request.op) => {
                Err(ErrorCode::SESSION_MOVED)
            }
            // Valid only inside a multi: Java cannot read it from a log otherwise.
            // Source: `Request.java` isValid.
            OpCode::CHECK => Err(ErrorCode::UNIMPLEMENTED),
            // A session must always be able to end. Its transactions adapt their length.
            OpCode::CLOSE_SESSION => context.close_session(),
            op => match self.compatibility.check_request(request) {
                Err(limit) => Err(context.refuse(limit)),
                Ok(()) if op == OpCode::MULTI => context.prepare_multi(),
                Ok(()) => context.prepare_single(op),
            },
        };
        if prepared.is_ok()
            && let Err(err) = context.spend_budgets()
        {
            prepared = Err(err);
        }
        let mut header = TxnHeader {
            client_id: request.session,
            cxid: request.xid,
            zxid,
            time: now,
            op: request.op,
        };
        let err = match prepared {
            Ok(txn) => {
                session::set_step_header(&mut header, &txn);
                if request.op.is_keeper_write() {
                    header.op = multi::stored_op(request.op, &txn);
                }
                let entry = TxnEntry { header, txn, digest: self.digest(db) };
                if request.op == OpCode::CLOSE_SESSION || self.compatibility.is_readable(&entry) {
                    return entry;
                }
                self.changes.roll_back(zxid);
                self.exceeded.insert(OwnLimit::ApacheLength).code()
            }
            Err(err) => err,
        };
        header.op = OpCode::ERROR;
        // Without a digest, as in Java, which adds it after the checks.
        TxnEntry { header, txn: Txn::Error { err }, digest: None }
    }

    /// The limit that has refused a request since the last call.
    pub fn take_exceeded_limit(&mut self) -> Option<OwnLimit> {
        self.exceeded.take()
    }

    /// The transaction at `zxid` that stores `data` as the ensemble's secret, or deletes the secret
    /// if there is no data. See [`SECRET_NODE`].
    pub fn prepare_secret(
        &mut self,
        db: &Database,
        data: Option<Vec<u8>>,
        zxid: Zxid,
        now: WallMs,
    ) -> TxnEntry<'static> {
        const PARENT: &str = "/zookeeper";
        self.changes.remove_applied(db.last_processed());
        let (path, data) = (SECRET_NODE.into(), data.map(Cow::Owned));
        let (op, txn) = match db.tree.secret_version() {
            _ if data.is_none() => {
                if let Some(mut parent) = self.changes.state(&db.tree, PARENT) {
                    parent.change_stat(|stat| stat.pzxid = stat.pzxid.max(zxid));
                    self.changes.push(&db.tree, zxid, PARENT, parent);
                }
                (OpCode::DELETE, Txn::Delete { path })
            }
            None => {
                let txn = Txn::Create {
                    path,
                    data,
                    acl: secret_access_list().into(),
                    ephemeral: false,
                    // Not above the stored one, so the parent stays as it is, at Apache's servers too.
                    parent_cversion: 0,
                };
                (OpCode::CREATE, txn)
            }
            Some(version) => {
                let version = version.wrapping_add(1);
                let txn = Txn::SetData { path, data, version };
                (OpCode::SET_DATA, txn)
            }
        };
        let header = TxnHeader { client_id: SessionId(0), cxid: Xid(0), zxid, time: now, op };
        TxnEntry { header, txn, digest: self.digest(db) }
    }

    /// The tree's digest after all proposed changes.
    #[must_use]
    pub fn digest(&self, db: &Database) -> Option<TxnDigest> {
        self.settings.digest.then(|| TxnDigest {
            version: DIGEST_VERSION,
            tree_digest: self.changes.digest(&db.tree),
        })
    }

    /// Sets the ensemble that reconfigs are checked against. Must be called before each reconfig is
    /// prepared, except on a standalone server, which has no ensemble.
    pub fn set_ensemble(&mut self, view: EnsembleView) {
        self.ensemble = Some(view);
    }

    /// Sets what the other members can apply.
    pub fn set_compatibility(&mut self, compatibility: Compatibility) {
        self.compatibility = compatibility;
    }

    /// Replaces the settings.
    pub fn set_settings(&mut self, settings: PrepareSettings) {
        self.settings = settings;
    }

    /// Sets whether writes that add data are refused.
    pub fn set_refuses_data(&mut self, refuses: bool) {
        self.small_writes = refuses.then(|| self.small_writes.take().unwrap_or_default());
    }

    /// Removes the changes up to `zxid`, which the database has applied.
    pub fn mark_applied(&mut self, zxid: Zxid) {
        self.changes.remove_applied(zxid);
    }

    /// How many changes of nodes were added so far, and how many of them were removed.
    #[must_use]
    pub fn change_counts(&self) -> (u64, u64) {
        let removed = self.changes.removed();
        (removed + self.changes.len() as u64, removed)
    }

    /// Removes all changes, which may never be applied, when the leadership ends.
    pub fn reset(&mut self) {
        self.changes.clear();
    }

    /// The number of node changes that are proposed but not applied.
    #[must_use]
    pub fn outstanding(&self) -> usize {
        self.changes.len()
    }
}

type Prepared<'r> = Result<Txn<'r>, ErrorCode>;

/// The transaction borrows from the request, which lives for `'r`.
struct PrepareContext<'a, 'r> {
    settings: &'a PrepareSettings,
    ensemble: Option<&'a EnsembleView>,
    changes: &'a mut Changes,
    small_writes: &'a mut Option<SmallWriteBudget>,
    log_shares: &'a mut LogShares,
    /// `None` if no budget applies.
    cost: Option<WriteCost>,
    compatibility: &'a Compatibility,
    exceeded: &'a mut Option<OwnLimit>,
    db: &'a Database,
    request: &'r Request,
    session: SessionCheck,
    zxid: Zxid,
    now: WallMs,
    auth_expansion_limit: AuthExpansionLimit,
}

/// Whether a request is refused if its session has moved. All are, except those that begin or end a
/// session and the ensemble's own. Source: `PrepRequestProcessor.java` pRequest.
fn needs_session(op: OpCode) -> bool {
    !matches!(op, OpCode::CREATE_SESSION | OpCode::CLOSE_SESSION | OpCode::DELETE_CONTAINER)
}

fn marshalling_error(_: JuteError) -> ErrorCode {
    ErrorCode::MARSHALLING_ERROR
}

impl<'r> PrepareContext<'_, 'r> {
    fn prepare_single(&mut self, op: OpCode) -> Prepared<'r> {
        match op {
            OpCode::CREATE | OpCode::CREATE2 | OpCode::CREATE_CONTAINER | OpCode::CREATE_TTL => {
                self.create_request(op)
            }
            OpCode::DELETE => self.delete_request(),
            OpCode::DELETE_CONTAINER => self.delete_container(),
            OpCode::SET_DATA => self.set_data_request(),
            OpCode::SET_ACL => self.set_acl(),
            OpCode::RECONFIG => self.reconfig(),
            OpCode::CREATE_SESSION => self.create_session(),
            op if op.is_keeper_write() => self.prepare_keeper_write(op),
            _ => Err(ErrorCode::UNIMPLEMENTED),
        }
    }

    /// Records the exceeded limit for the log, and returns the client's error.
    fn refuse(&mut self, limit: OwnLimit) -> ErrorCode {
        self.exceeded.insert(limit).code()
    }

    /// Fails if the request's session has expired, or has moved to another member.
    /// Source: `SessionTrackerImpl.java` checkSession.
    fn check_session(&self) -> Result<(), ErrorCode> {
        match self.session {
            SessionCheck::Ok | SessionCheck::Local => Ok(()),
            SessionCheck::Expired => Err(ErrorCode::SESSION_EXPIRED),
            SessionCheck::Moved => Err(ErrorCode::SESSION_MOVED),
        }
    }

    /// Fails unless the node's ACL gives the client one of the `wanted` permissions, or `skipACL`
    /// is on.
    /// Source: `ZooKeeperServer.java` checkACL.
    fn check_acl(&self, state: &NodeState, wanted: Perms) -> Result<(), ErrorCode> {
        let acl = state.acl.as_ref();
        if self.settings.skip_acl || acl.is_none_or(|acl| acl.allows(wanted, &self.request.auth)) {
            Ok(())
        } else {
            Err(ErrorCode::NO_AUTH)
        }
    }

    /// The options in the bytes after the request's record, if the superuser sent it.
    fn restore_options(&self, rest: &[u8]) -> Result<Vec<RestoreOptions>, ErrorCode> {
        if rest.is_empty() || !self.request.auth.iter().any(acl::is_super) {
            return Ok(Vec::new());
        }
        RestoreOptions::parse(rest).map_err(marshalling_error)
    }

    /// Fails with `BAD_VERSION` if the node is no longer in the state that a restore expects. Does
    /// nothing for other requests.
    fn check_expected(
        &self,
        path: &str,
        options: Option<&RestoreOptions>,
    ) -> Result<(), ErrorCode> {
        if let Some(expected) = options.and_then(|options| options.expected) {
            let stat = *self.state(path)?.stat();
            if (stat.czxid, stat.version, stat.aversion)
                != (expected.czxid, expected.version, expected.aversion)
                || stat.cversion > expected.counter_max
            {
                return Err(ErrorCode::BAD_VERSION);
            }
        }
        Ok(())
    }

    /// Refuses an invalid list. As in Java, this comes before the permission check.
    fn check_list(
        &self,
        list: &AclBytes<'_>,
        options: Option<&RestoreOptions>,
    ) -> Result<(), ErrorCode> {
        // A restored list was valid once. Its node would still have it, had it not been deleted.
        let is_restored = options.is_some() && list.identities().next().is_some();
        if is_restored
            || acl::is_valid(list.identities(), &self.request.auth, self.settings.schemes)
        {
            Ok(())
        } else {
            Err(ErrorCode::INVALID_ACL)
        }
    }

    /// The ACL to store: without duplicates, and with the client's identities in place of `auth`.
    /// It can allocate much, so call it after the permission check. Source: fixupACL.
    fn fix_up(&mut self, list: &AclBytes<'_>) -> Result<Cow<'r, [Acl]>, ErrorCode> {
        let (list, schemes) = (list.decode(), self.settings.schemes);
        // On a member without that capability, the client has only its `digest` identity.
        let omits_user_digests = list.iter().any(|acl| acl.id.scheme == "auth")
            && schemes.sasl
            && self.compatibility.dialect.has(Capability::DigestLogins);
        let ids = &self.request.auth[..];
        let ids = if omits_user_digests { acl::without_user_digests(ids) } else { ids.into() };
        acl::fix_up(list, &ids, schemes, &mut self.auth_expansion_limit)
            .ok_or_else(|| self.refuse(OwnLimit::AuthExpansion))
    }

    /// The node after all proposed changes. Source: getRecordForPath.
    #[inline(always)]
    fn state(&self, path: &str) -> Result<NodeState, ErrorCode> {
        let state = self.changes.state(&self.db.tree, path);
        state.ok_or(ErrorCode::NO_NODE)
    }

    #[inline(always)]
    fn push(&mut self, path: &str, node: NodeState) {
        self.changes.push(&self.db.tree, self.zxid, path, node);
    }

    /// Fails if `count` more nodes and `bytes` more data at `path` exceed a hard limit in
    /// `/zookeeper/quota`. As in Java, only applied transactions count as used. Source:
    /// `ZooKeeperServer.java` checkQuota.
    fn check_quota(&self, path: &str, count: i64, bytes: i64) -> Result<(), ErrorCode> {
        if !self.settings.enforce_quota {
            return Ok(());
        }
        let tree = &self.db.tree;
        let Some(subject) = tree.quota_prefix(path) else {
            return Ok(());
        };
        // Java throws here if the node's data cannot be parsed.
        let stats = |path: String| {
            let node = tree.get(&path)?;
            let stats = node.data().and_then(StatsTrack::parse);
            Some(stats.ok_or(ErrorCode::MARSHALLING_ERROR))
        };
        let Some(limits) = stats(quota::limit_path(subject)).transpose()? else {
            return Ok(());
        };
        if !limits.applies_to(count, bytes) {
            return Ok(());
        }
        match stats(quota::stat_path(subject)).transpose()? {
            Some(used) if limits.is_exceeded(&used, count, bytes) => Err(ErrorCode::QUOTA_EXCEEDED),
            _ => Ok(()),
        }
    }
}

fn to_i64(length: usize) -> i64 {
    i64::try_from(length).unwrap_or(i64::MAX)
}
