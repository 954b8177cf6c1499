//! Writes the bodies of replies from this member's tree. Source: `FinalRequestProcessor.java`.

use super::results::{Found, Lookup, VirtualNode};
use crate::admission::watches::{WatchLimits, WatchesFull};
use crate::admission::{
    RESULTS_BYTES_MAX, ReadBudget, is_isolated, list_base_bytes, subtract_result,
};
use crate::connection::{ConnState, KeeperClient, Share, Wait, WatchRestore, user_name};
use crate::frontend::Frontend;
use crate::replica::{LazyWatches, WATCHES_AT_ONCE};
use std::sync::Arc;
use zk_metrics::METRICS;
use zk_protocol::client::describe::cut;
use zk_protocol::client::multi::{MultiHeader, MultiRead};
use zk_protocol::client::read::{NodeRead, Query};
use zk_protocol::client::watches::{SetWatches, read_path, read_watched_path};
use zk_protocol::client::{Acl, ErrorCode, Id, OpCode, Perms, keeper, record};
use zk_protocol::ids::{ConnId, SessionId};
use zk_protocol::jute::{JuteError, Reader, Record, Writer};
use zk_protocol::paths::{canonical, is_same_or_below};
use zk_protocol::quota::UNENFORCED_NODE;
use zk_protocol::tenant::{Access, Principal, SETTINGS_ROOT, Tenant, USAGE_NODE};
use zk_tree::{
    Database, FrozenDatabase, NodeRef, PathPrefix, PreviousWatches, Tenants, WatchEvent, WatchMode,
    WatcherType, Watches, session_cost,
};

/// Why a read is refused or postponed.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum ReadError {
    /// The reply has no body.
    Bare(ErrorCode),
    /// The reply has the body that was written so far.
    WithBody(ErrorCode),
    /// A limit refuses the read, for this reason.
    OverLimit(&'static str),
    /// The connection must be closed.
    WatchesFull(WatchesFull),
    /// Nothing was done. The read must be retried later.
    Postponed(Wait),
}

impl From<ErrorCode> for ReadError {
    fn from(err: ErrorCode) -> Self {
        ReadError::Bare(err)
    }
}

impl From<Wait> for ReadError {
    fn from(wait: Wait) -> Self {
        ReadError::Postponed(wait)
    }
}

impl From<JuteError> for ReadError {
    fn from(_: JuteError) -> Self {
        ReadError::Bare(ErrorCode::MARSHALLING_ERROR)
    }
}

/// Counts and logs a read whose reply exceeds [`RESULTS_BYTES_MAX`], and returns its error.
#[cold]
fn refuse_long_reply() -> ReadError {
    METRICS.requests_over_limit.add(1);
    tracing::warn!(
        bytes_max = RESULTS_BYTES_MAX,
        "refusing a multiRead or getEphemerals: its reply is too long"
    );
    ReadError::Bare(ErrorCode::MARSHALLING_ERROR)
}

const REPLY_EXCEEDS_SHARE: ReadError = ReadError::OverLimit(
    "the reply exceeds the share of connectionMemoryMaxBytes that one login may use",
);

/// The layout of a reply to reads of nodes.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Layout {
    Single,
    Multi,
    KeeperMulti,
    /// Java fails at a null path, and if a multiRead has only writes. The reply then has an error
    /// and the results so far.
    MalformedMulti,
}

impl Layout {
    fn write(
        self,
        lookups: &[Lookup<'_, NodeRef<'_>>],
        write_names: impl FnOnce(&NodeRef<'_>, &mut Writer),
        out: &mut Writer,
    ) -> Result<(), ReadError> {
        if let (Layout::Single, [only]) = (self, lookups) {
            return Ok(only.write_from(write_names, out)?);
        }
        lookups.iter().for_each(|lookup| lookup.write_part(self == Layout::KeeperMulti, out));
        MultiHeader::END.write(out);
        match self {
            Layout::MalformedMulti => Err(ReadError::WithBody(ErrorCode::MARSHALLING_ERROR)),
            _ => Ok(()),
        }
    }
}

/// The checks that visit a node's children. A long read makes them without a lock.
struct ResultChecks<'a> {
    auth: &'a [Id],
    tenants: Option<&'a Arc<Tenants>>,
    skip_acl: bool,
    share_bytes_max: Option<usize>,
}

impl ResultChecks<'_> {
    /// Refuses the lists that would show a child that the client may not read, and returns the first
    /// such child's path.
    ///
    /// # Errors
    /// If the reply is too long: a request of a megabyte can name a large node tens of thousands of
    /// times. Java runs out of memory then.
    fn apply(
        &self,
        layout: Layout,
        lookups: &mut [Lookup<'_, NodeRef<'_>>],
    ) -> Result<Option<String>, ReadError> {
        // A getChildren must work for any node, or nobody could delete the children.
        let is_get_children = layout == Layout::Single
            && !lookups.iter().any(|lookup| lookup.read.query.reads_children());
        let (mut bytes_left, too_long): (_, fn() -> ReadError) = match self.share_bytes_max {
            Some(max) if is_get_children || max <= RESULTS_BYTES_MAX => {
                (max, || REPLY_EXCEEDS_SHARE)
            }
            None if is_get_children => return Ok(None),
            // ClickHouse would end its session after MARSHALLING_ERROR.
            _ if matches!(layout, Layout::Single | Layout::KeeperMulti) => {
                (RESULTS_BYTES_MAX, || ReadError::OverLimit("the reply exceeds 64 MiB"))
            }
            _ => (RESULTS_BYTES_MAX, refuse_long_reply),
        };

        let mut refused = None;
        for lookup in lookups {
            let Some(node) = lookup.real_node() else { continue };
            let rest = match self.find_unreadable_child(&lookup.read, &node) {
                None => subtract_result(bytes_left, lookup.read.query, &node),
                Some(child) => {
                    refused.get_or_insert(child);
                    lookup.found = Err(ErrorCode::NO_AUTH);
                    bytes_left.checked_sub(list_base_bytes(lookup.read.query, &node))
                }
            };
            bytes_left = rest.ok_or_else(too_long)?;
        }
        Ok(refused)
    }

    /// The path of the first child that the client may not read, cut for the audit log. `None` if
    /// there is none, or if the query does not read the children themselves.
    fn find_unreadable_child(&self, read: &NodeRead<'_>, node: &NodeRef<'_>) -> Option<String> {
        if !read.query.reads_children() {
            return None;
        }
        let mut path = format!("{}/", canonical(&read.path));
        let prefix_bytes = path.len();
        node.children().find_map(|child| {
            path.truncate(prefix_bytes);
            // No rule for tenants depends on the end of a longer name.
            path.push_str(&child.name()[..child.name().floor_char_boundary(NAME_BYTES_MAX)]);
            let is_readable = (self.skip_acl || child.access_list().allows(Perms::READ, self.auth))
                && self
                    .tenants
                    .is_none_or(|tenants| tenants.allows(self.auth, &path, Access::Read));
            (!is_readable).then(|| cut(&path))
        })
    }
}

/// Writes a reply's body from a frozen view, without a lock. The last argument gets the first path
/// that the client may not read.
pub(super) type WriteBody = Box<
    dyn FnOnce(&FrozenDatabase, &mut Writer, &mut Option<String>) -> Result<(), ReadError> + Send,
>;

pub(super) enum Answer {
    /// The reply's body is written.
    Written,
    /// The body takes long: it must be written from a frozen view of the current database.
    Long(WriteBody),
    /// These watches must be restored. The events that the client missed are sent before the reply,
    /// which has no body.
    Restore(SetWatches),
}

impl Answer {
    /// An answer that a background thread reads from a frozen view of the tree.
    fn in_background(
        write: impl FnOnce(&FrozenDatabase, &mut Writer, &mut Option<String>) -> Result<(), ReadError>
        + Send
        + 'static,
    ) -> Result<Self, ReadError> {
        Ok(Answer::Long(Box::new(write)))
    }
}

/// Reading this many bytes of data or of a path costs as much as reading a node.
const BYTES_PER_NODE: usize = 256;
/// How much of a child's name a permission check copies.
const NAME_BYTES_MAX: usize = 256;
/// A multiRead sets all its watches while the locks are held once.
const MULTI_WATCHES_MAX: usize = 10_000;

/// What one client's reads need while the database is locked.
pub(super) struct ReadContext<'a, 'w, 't> {
    pub(super) db: &'a Database,
    pub(super) watches: &'a mut LazyWatches<'w>,
    pub(super) budget: &'a mut ReadBudget<'t>,
    pub(super) conn: ConnId,
    pub(super) session: SessionId,
    pub(super) auth: &'a [Id],
    pub(super) share: Option<&'a Arc<Share>>,
    pub(super) frontend: &'a Frontend,
    pub(super) keeper: &'a mut KeeperClient,
    pub(super) watch_peak_bytes: &'a mut usize,
    pub(super) skip_acl: bool,
    pub(super) has_set_watch: bool,
    /// The first path that the client may not read, for the audit log.
    pub(super) refused: Option<String>,
}

impl<'a> ReadContext<'a, '_, '_> {
    /// Answers `op`: appends the reply's body to `out`, unless the answer says otherwise.
    ///
    /// # Errors
    /// The code for the reply's header. Only [`ReadError::WithBody`] keeps what `out` got.
    pub(super) fn answer(
        &mut self,
        op: OpCode,
        body: &[u8],
        out: &mut Writer,
    ) -> Result<Answer, ReadError> {
        let mut input = Reader::new(body);
        match op {
            OpCode::PING => {}
            op if op.is_node_read() => {
                let lookup = self.look_up(NodeRead::read(op, &mut input)?);
                if lookup.read.query.is_list() {
                    return self.answer_lookups(Layout::Single, &mut [lookup], out);
                }
                self.keeper.has_read_flags |= keeper::is_discovery(&lookup.read.path);
                self.watch(&lookup)?;
                lookup.write(out)?;
            }
            // Writes get here if their bytes can't be decoded.
            op if !record::is_well_formed(op, body) => {
                return Err(ReadError::Bare(ErrorCode::MARSHALLING_ERROR));
            }
            OpCode::GET_ACL => self.get_acl(&read_path(&mut input)?, out)?,
            OpCode::GET_ALL_CHILDREN_NUMBER => {
                return self.count_descendants(&read_path(&mut input)?, out);
            }
            OpCode::GET_EPHEMERALS => return self.get_ephemerals(&mut input, out),
            OpCode::WHO_AM_I => {
                out.count(self.auth.len());
                for id in self.auth {
                    out.string(&id.scheme);
                    out.string(user_name(id));
                }
            }
            OpCode::MULTI_READ => return self.multi_read(&mut input, out),
            OpCode::ADD_WATCH => {
                let path = read_watched_path(&mut input)?;
                let mode = WatchMode::from_request(input.int()?)
                    .ok_or(ReadError::Bare(ErrorCode::MARSHALLING_ERROR))?;
                let kind = match mode {
                    WatchMode::PersistentRecursive => WatcherType::PersistentRecursive,
                    _ => WatcherType::Persistent,
                };
                self.check_isolation(&path)?;
                self.add_watch(&path, kind)?;
                out.int(0);
            }
            OpCode::SET_WATCHES | OpCode::SET_WATCHES2 => {
                let request = SetWatches::read(&mut input, op == OpCode::SET_WATCHES2)?;
                return Ok(Answer::Restore(request));
            }
            OpCode::CHECK_WATCHES | OpCode::REMOVE_WATCHES => {
                let path = read_watched_path(&mut input)?;
                let kind = WatcherType::from_request(input.int()?)
                    .ok_or(ReadError::Bare(ErrorCode::MARSHALLING_ERROR))?;
                // The end of a one-time watch would reveal a change of the node.
                self.check_isolation(&path)?;
                let watches = self.watches.lock();
                let found = if op == OpCode::CHECK_WATCHES {
                    watches.contains(&path, self.conn, kind)
                } else {
                    watches.remove(&path, self.conn, kind)
                };
                if !found {
                    return Err(ReadError::Bare(ErrorCode::NO_WATCHER));
                }
            }
            _ => return Err(ReadError::Bare(ErrorCode::UNIMPLEMENTED)),
        }
        Ok(Answer::Written)
    }

    /// Sets a watch for this connection, unless that exceeds a limit on watches.
    fn add_watch(&mut self, path: &str, kind: WatcherType) -> Result<(), ReadError> {
        let (watches, conn) = (self.watches.lock(), self.conn);
        let mut limits = WatchLimits {
            conn,
            auth: self.auth,
            share: self.share,
            peak_bytes: self.watch_peak_bytes,
            is_member_missing: self.frontend.admission.is_member_missing(),
        };
        limits.admit(watches, path, kind).map_err(ReadError::WatchesFull)?;

        let before = watches.len();
        match kind {
            WatcherType::Data | WatcherType::Any => watches.add_data(path, conn),
            WatcherType::Children => watches.add_child(path, conn),
            WatcherType::Persistent => watches.add(path, conn, WatchMode::Persistent),
            WatcherType::PersistentRecursive => {
                watches.add(path, conn, WatchMode::PersistentRecursive)
            }
        }
        // This also moves the watches from before a login, which a full share must not take.
        if let Some(share) = self.share
            && watches.len() > before
        {
            watches.charge(conn, share);
        }
        self.has_set_watch = true;
        Ok(())
    }

    /// The longest reply that the client's share allows; `None` if the client has no share.
    fn reply_bytes_max(&self) -> Option<usize> {
        self.share.map(|_| self.frontend.admission.memory.share_reply_bytes_max())
    }

    fn allows(&self, node: &NodeRef<'_>, wanted: Perms) -> bool {
        self.skip_acl || node.access_list().allows(wanted, self.auth)
    }

    /// Keeps the path for the audit log, if the error is a missing permission.
    fn record_error(&mut self, path: &str, err: ErrorCode) -> ErrorCode {
        if err == ErrorCode::NO_AUTH {
            self.refused.get_or_insert_with(|| cut(path));
        }
        err
    }

    /// Fails with `NO_AUTH` if the isolation of tenants hides `path` from this client.
    #[inline]
    fn check_isolation(&mut self, path: &str) -> Result<(), ErrorCode> {
        if is_isolated(self.db, self.auth, path) {
            return Err(self.record_error(path, ErrorCode::NO_AUTH));
        }
        Ok(())
    }

    /// Returns the node if the client has the `wanted` permission. Isolation is checked before
    /// existence, so that no error reveals another tenant's nodes. Every read finds its node here.
    #[inline(always)]
    fn find(&self, path: &str, wanted: Perms) -> Result<NodeRef<'a>, ErrorCode> {
        if is_isolated(self.db, self.auth, path) {
            return Err(ErrorCode::NO_AUTH);
        }
        let node = self.db.tree.get(path).ok_or(ErrorCode::NO_NODE)?;
        if self.allows(&node, wanted) { Ok(node) } else { Err(ErrorCode::NO_AUTH) }
    }

    /// Finds the real or virtual node of a read, or the error that the read gets.
    #[inline(always)]
    fn look_up<'p>(&mut self, read: NodeRead<'p>) -> Lookup<'p, NodeRef<'a>> {
        let found = match self.find(&read.path, Perms::READ) {
            Ok(node) => Ok(Found::Real(node)),
            Err(err) => match self.find_virtual(read.query.op, &read.path, err) {
                Ok(node) => Ok(Found::Virtual(Arc::new(node))),
                Err(err) => Err(self.record_error(&read.path, err)),
            },
        };
        Lookup { read, found }
    }

    /// Returns the virtual node that answers a read for which the tree has the error `err`, or else
    /// the error for the client. The first matching case counts.
    #[inline(never)]
    fn find_virtual(
        &mut self,
        op: OpCode,
        path: &str,
        err: ErrorCode,
    ) -> Result<VirtualNode, ErrorCode> {
        let (tree, is_isolated) = (&self.db.tree, is_isolated(self.db, self.auth, path));
        match op {
            OpCode::EXISTS if path.contains('\0') => Err(ErrorCode::BAD_ARGUMENTS),
            // Health checks ask for `/`, and clients without a chroot for each parent of a new node. The
            // real stat would count other tenants.
            OpCode::EXISTS if is_isolated && Principal::of(self.auth).has_ancestor(path) => {
                Ok(VirtualNode::default())
            }
            // An application that wants this name creates the node only if it is missing.
            OpCode::EXISTS if path == keeper::ROOT && !is_isolated => Err(err),
            // A real node replaces the system nodes, except for clients that must not know about it.
            _ if is_same_or_below(path, keeper::ROOT)
                && (is_isolated || tree.get(keeper::ROOT).is_none()) =>
            {
                let with_writes = self.frontend.announces_keeper_writes();
                self.keeper.knows_writes |= with_writes;
                let bytes_max = self.frontend.config.client.jute_buffer_bytes_max;
                VirtualNode::of_keeper(path, with_writes, bytes_max).ok_or(ErrorCode::NO_NODE)
            }
            OpCode::GET_DATA if path == UNENFORCED_NODE && !is_isolated => {
                let is_enforced = self.frontend.client_config().enforce_quota;
                if is_enforced { Err(err) } else { Ok(VirtualNode::default()) }
            }
            OpCode::GET_DATA if err == ErrorCode::NO_NODE && tree.tenants().is_some() => {
                let json = match Tenant::of_usage_path(path) {
                    Some(tenant) => serde_json::to_string(&tree.usage(&tenant.path())),
                    None if path == USAGE_NODE => serde_json::to_string(&tree.shared_usage()),
                    None => return Err(err),
                };
                json.map(VirtualNode::with_data).map_err(|_| err)
            }
            _ => Err(err),
        }
    }

    /// Sets the watch that a read asks for.
    #[inline(always)]
    fn watch(&mut self, lookup: &Lookup<'_, NodeRef<'_>>) -> Result<(), ReadError> {
        let NodeRead { path, watch: true, query } = &lookup.read else {
            return Ok(());
        };
        let is_watched = match lookup.found {
            Ok(Found::Real(_)) => true,
            _ if is_isolated(self.db, self.auth, path) => false,
            // These watches fire when a real node is created.
            Ok(Found::Virtual(_)) => true,
            Err(err) => (query.op, err) == (OpCode::EXISTS, ErrorCode::NO_NODE),
        };
        let kind = if query.is_list() { WatcherType::Children } else { WatcherType::Data };
        if is_watched { self.add_watch(path, kind) } else { Ok(()) }
    }

    /// Answers a list or a multiRead, either of which may be a long read.
    fn answer_lookups(
        &mut self,
        layout: Layout,
        lookups: &mut [Lookup<'_, NodeRef<'a>>],
        out: &mut Writer,
    ) -> Result<Answer, ReadError> {
        let lists = &self.db.child_lists;
        // The check of a share visits each child.
        let kept = match (layout, &*lookups, self.share) {
            (Layout::Single, [only], None) => only.listed_node().and_then(|node| lists.get(&node)),
            _ => None,
        };
        let costs =
            lookups.iter().map(|lookup| cost_of_node(lookup.read.query, lookup.real_node()));
        let cost =
            kept.as_ref().map_or_else(|| sum_costs(costs), |list| 1 + list.len() / BYTES_PER_NODE);
        // The caller counts one node for every request.
        let is_short = self.budget.try_spend(cost.saturating_sub(1), self.share)?;
        let (auth, tenants) = (self.auth, self.db.tree.tenants());
        let (skip_acl, share_bytes_max) = (self.skip_acl, self.reply_bytes_max());
        let checks = ResultChecks { auth, tenants, skip_acl, share_bytes_max };
        if is_short && let Some(child) = checks.apply(layout, lookups)? {
            self.refused.get_or_insert(child);
        }
        lookups.iter().try_for_each(|lookup| self.watch(lookup))?;
        if is_short {
            let write_names = |node: &NodeRef<'_>, out: &mut Writer| match kept {
                Some(list) => out.raw(&list),
                None => lists.write(node, out),
            };
            return layout.write(lookups, write_names, out).map(|()| Answer::Written);
        }

        // A long read finds its nodes again in the frozen view, by their slots.
        let slots: Vec<_> = lookups.iter().map(|lookup| lookup.map(|node| node.slot())).collect();
        let (auth, tenants, lists) =
            (auth.to_vec(), tenants.cloned(), Arc::clone(&self.db.child_lists));
        Answer::in_background(move |view, out, refused| {
            let mut lookups: Vec<_> =
                slots.into_iter().map(|lookup| lookup.map(|slot| view.at(slot))).collect();
            let checks =
                ResultChecks { auth: &auth, tenants: tenants.as_ref(), skip_acl, share_bytes_max };
            *refused = checks.apply(layout, &mut lookups)?;
            layout.write(&lookups, |node, out| lists.write(node, out), out)
        })
    }

    /// Answers getAllChildrenNumber. A subtree that exceeds the turn's budget is counted in the
    /// background.
    fn count_descendants(&mut self, path: &str, out: &mut Writer) -> Result<Answer, ReadError> {
        let node = self.find(path, Perms::READ).map_err(|err| self.record_error(path, err))?;
        if is_same_or_below(SETTINGS_ROOT, path) {
            // The count includes other tenants.
            self.check_isolation(SETTINGS_ROOT)?;
        }
        let count = match path {
            "/" => self.db.tree.node_count() - 1,
            // Java's table has the root as "" and as "/", and the former counts the latter.
            "" => self.db.tree.node_count(),
            _ => {
                // Stops one node past the budget.
                let counted = node.subtree().take(ReadBudget::NODES + 1).count();
                if !self.budget.try_spend(counted, self.share)? {
                    let slot = node.slot();
                    return Answer::in_background(move |view, out, _| {
                        write_count(view.at(slot).subtree().count() - 1, out);
                        Ok(())
                    });
                }
                counted - 1
            }
        };
        write_count(count, out);
        Ok(Answer::Written)
    }

    /// Writes the node's ACL and stat. Hides the hashes of `digest` entries unless the client has
    /// `ADMIN`.
    fn get_acl(&mut self, path: &str, out: &mut Writer) -> Result<(), ReadError> {
        let wanted = Perms(Perms::READ.0 | Perms::ADMIN.0);
        let node = self.find(path, wanted).map_err(|err| self.record_error(path, err))?;
        // Only clients that may change the list see the hashes in it.
        let shows_hashes = self.allows(&node, Perms::ADMIN);
        out.count(node.acl().len());
        for acl in node.acl() {
            if !shows_hashes && acl.id.scheme == "digest" {
                let user = acl.id.id.split(':').next().unwrap_or_default();
                let masked = if user.len() < acl.id.id.len() {
                    format!("{user}:x")
                } else {
                    user.to_owned()
                };
                Acl { perms: acl.perms, id: Id::new("digest", masked) }.write(out);
            } else {
                acl.write(out);
            }
        }
        node.stat().write(out);
        Ok(())
    }

    /// Answers getEphemerals: the paths of the session's ephemeral nodes that have the requested
    /// prefix.
    fn get_ephemerals(
        &mut self,
        input: &mut Reader<'_>,
        out: &mut Writer,
    ) -> Result<Answer, ReadError> {
        let (session, bytes_max) = (self.session, self.reply_bytes_max());
        // A session can be resumed without its login.
        let isolation = self.db.tree.tenants().map(|tenants| (tenants.clone(), self.auth.to_vec()));
        let prefix = input.string_or_null()?.filter(|text| !matches!(text.trim(), "" | "/"));
        let prefix = PathPrefix::new(&self.db.tree, prefix.as_deref().unwrap_or("/"));
        let write = move |view: &FrozenDatabase, out: &mut Writer| {
            let (count_at, mut count) = (out.len(), 0);
            out.int(count);
            for node in view.ephemerals(session).filter(|node| prefix.selects(node)) {
                let path = &node.path();
                let is_visible = isolation
                    .as_ref()
                    .is_none_or(|(tenants, ids)| tenants.allows(ids, path, Access::Read));
                if is_visible {
                    out.string(path);
                    count += 1;
                }
                if bytes_max.is_some_and(|max| out.len() - count_at > max) {
                    return Err(REPLY_EXCEEDS_SHARE);
                }
                if out.len() > RESULTS_BYTES_MAX {
                    return Err(refuse_long_reply());
                }
            }
            out.set_int(count_at, count);
            Ok(())
        };

        // Stops at the budget, because computing the cost visits the nodes too.
        let mut cost = 0;
        for node in self.db.tree.ephemeral_nodes(session) {
            cost += 1 + node.path_bytes() / BYTES_PER_NODE;
            if cost > ReadBudget::NODES {
                break;
            }
        }
        if self.budget.try_spend(cost, self.share)? {
            write(&self.db.freeze(), out)?;
            return Ok(Answer::Written);
        }
        Answer::in_background(move |view, out, _| write(view, out))
    }

    /// Decodes a multiRead, looks up its nodes, and answers in the layout that this client expects.
    fn multi_read(
        &mut self,
        input: &mut Reader<'_>,
        out: &mut Writer,
    ) -> Result<Answer, ReadError> {
        let MultiRead::Reads(reads) = MultiRead::read(input)? else {
            return self.answer_lookups(Layout::MalformedMulti, &mut [], out);
        };
        if reads.iter().flatten().filter(|read| read.watch).count() > MULTI_WATCHES_MAX {
            return Err(ReadError::OverLimit("a multiRead may set at most 10,000 watches"));
        }
        let layout = if reads.contains(&None) {
            Layout::MalformedMulti
        } else if self.keeper.has_read_flags {
            Layout::KeeperMulti
        } else {
            Layout::Multi
        };
        let mut lookups = Vec::with_capacity(reads.len());
        lookups.extend(reads.into_iter().map_while(|read| Some(self.look_up(read?))));
        self.answer_lookups(layout, &mut lookups, out)
    }
}

/// What a read would cost now, in nodes. Access lists are ignored, because they may still change. But
/// a wait must not reveal another tenant's node.
pub(super) fn estimate_cost(db: &Database, auth: &[Id], op: OpCode, body: &[u8]) -> usize {
    let find = |path: &str| {
        let node = db.tree.get(path)?;
        if is_isolated(db, auth, path) { None } else { Some(node) }
    };
    let cost = |read: NodeRead<'_>| cost_of_node(read.query, find(&read.path));
    let mut input = Reader::new(body);
    match op {
        OpCode::EXISTS => 1,
        op if op.is_node_read() => NodeRead::read(op, &mut input).map_or(1, cost),
        OpCode::GET_ACL => {
            let node = read_path(&mut input).ok().and_then(|path| find(&path));
            1 + node.map_or(0, |node| node.acl().len())
        }
        OpCode::MULTI_READ => match MultiRead::read(&mut input) {
            Ok(MultiRead::Reads(reads)) => sum_costs(reads.into_iter().flatten().map(cost)),
            _ => 1,
        },
        // An estimate would take as long as these rare reads themselves.
        OpCode::GET_ALL_CHILDREN_NUMBER | OpCode::GET_EPHEMERALS => ReadBudget::NODES,
        _ => 1,
    }
}

/// What a query of one node costs, in the units of [`ReadBudget`].
fn cost_of_node(query: Query, node: Option<NodeRef<'_>>) -> usize {
    let of_data = |node: NodeRef<'_>| node.data().map_or(0, <[u8]>::len) / BYTES_PER_NODE;
    1 + node.map_or(0, |node| match query.op {
        OpCode::EXISTS => 0,
        OpCode::GET_DATA => of_data(node),
        _ if query.with_data => sum_costs(node.children().map(|child| 1 + of_data(child))),
        _ => node.num_children(),
    })
}

/// Adds up costs, but stops at twice the budget of a turn, so that the sum itself is cheap.
fn sum_costs(mut costs: impl Iterator<Item = usize>) -> usize {
    let mut sum = 0;
    while sum < 2 * ReadBudget::NODES
        && let Some(cost) = costs.next()
    {
        sum += cost;
    }
    sum
}

/// Restores the first watches of a request and removes them from it. Returns the events
/// that the client has missed.
///
/// # Errors
/// [`WatchesFull`]: the client must not rely on any of its watches.
pub(super) fn restore_watches(
    frontend: &Frontend,
    db: &Database,
    watches: &mut Watches,
    conn: ConnId,
    state: &mut ConnState,
    WatchRestore { watches: request, at, .. }: &mut WatchRestore,
) -> Result<Vec<WatchEvent>, WatchesFull> {
    let (auth, share) = (state.identities.all(), state.account.share());
    let mut part = request.take(WATCHES_AT_ONCE);
    let SetWatches { data, exist, child, persistent, persistent_recursive, .. } = &mut part;
    for paths in [data, exist, child, persistent, persistent_recursive] {
        paths.retain(|path| !is_isolated(db, auth, path));
    }

    // A persistent watch is in two tables.
    let lists = [&part.data, &part.exist, &part.child, &part.persistent_recursive];
    let paths = lists.into_iter().chain([&part.persistent; 2]).flatten();
    let bytes = paths.map(|path| session_cost(path)).sum();
    if bytes == 0 {
        return Ok(Vec::new());
    }

    let is_member_missing = frontend.admission.is_member_missing();
    let peak_bytes = &mut state.watch_peak_bytes;
    let mut limits = WatchLimits { conn, auth, share, peak_bytes, is_member_missing };
    let is_reconnecting = state.session.is_reconnecting(*at);
    if is_reconnecting {
        limits.expect_restored(bytes);
    }
    limits.admit_bytes(watches, bytes)?;

    let lost = PreviousWatches {
        data: &part.data,
        exist: &part.exist,
        child: &part.child,
        persistent: &part.persistent,
        persistent_recursive: &part.persistent_recursive,
    };
    let missed = watches.restore(&db.tree, conn, request.relative_zxid, lost, |list| {
        frontend.config.auth.skip_acl || list.allows(Perms::READ, auth)
    });
    if let Some(share) = share {
        watches.charge(conn, share);
    }
    if !is_reconnecting {
        limits.check_subtrees(watches)?;
    }
    Ok(missed)
}

fn write_count(count: usize, out: &mut Writer) {
    out.int(i32::try_from(count).unwrap_or(i32::MAX));
}
