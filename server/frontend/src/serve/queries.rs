//! Writes the bodies of replies from this member's tree. Source: `FinalRequestProcessor.java`.

use crate::admission::watches::WatchLimits;
use crate::admission::{MemoryLimit, RESULTS_BYTES_MAX, ReadBudget, is_isolated, subtract_result};
use crate::connection::{Budget, ConnState, Share, Wait, user_name};
use crate::replica::{LazyWatches, WATCHES_AT_ONCE};
use std::sync::Arc;
use zk_metrics::METRICS;
use zk_protocol::client::describe::cut;
use zk_protocol::client::multi::{MultiHeader, MultiRead};
use zk_protocol::client::record;
use zk_protocol::client::watches::{SetWatches, WatchedRead, read_path, read_watched_path};
use zk_protocol::client::{Acl, ErrorCode, Id, OpCode, Perms, Stat};
use zk_protocol::ids::{ConnId, SessionId};
use zk_protocol::jute::{JuteError, Reader, Record, Writer};
use zk_protocol::paths::is_same_or_below;
use zk_protocol::tenant::{Access, Principal, SETTINGS_ROOT, Tenant, Usage};
use zk_tree::{
    Database, FrozenDatabase, NodeRef, PreviousWatches, WatchEvent, WatchMode, WatcherType,
    Watches, WatchesFull, session_cost,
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

impl From<WatchesFull> for ReadError {
    fn from(_: WatchesFull) -> Self {
        ReadError::OverLimit("its watch exceeds watchMaxBytes or sessionWatchMaxBytes")
    }
}

/// Building such a reply takes so long that its lines need no limit.
#[cold]
fn refuse_long_reply() -> ReadError {
    METRICS.requests_over_limit.add(1);
    tracing::warn!(
        bytes_max = RESULTS_BYTES_MAX,
        "refusing a multiRead or getEphemerals: its reply is too long"
    );
    ReadError::Bare(ErrorCode::MARSHALLING_ERROR)
}

const REPLY_EXCEEDS_SHARE: ReadError =
    ReadError::OverLimit("its reply exceeds its login's share of connectionMemoryMaxBytes");

/// Subtracts a node's result from the bytes that a reply may still have, if they are limited.
#[inline]
fn spend_bytes(
    left: Option<usize>,
    op: OpCode,
    node: &NodeRef<'_>,
) -> Result<Option<usize>, ReadError> {
    left.map(|left| subtract_result(left, op, node).ok_or(REPLY_EXCEEDS_SHARE)).transpose()
}

/// Writes a reply's body from a frozen view, without a lock.
pub(super) type WriteBody =
    Box<dyn FnOnce(&FrozenDatabase, &mut Writer) -> Result<(), ReadError> + Send>;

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
        write: impl FnOnce(&FrozenDatabase, &mut Writer) -> Result<(), ReadError> + Send + 'static,
    ) -> Result<Self, ReadError> {
        Ok(Answer::Long(Box::new(write)))
    }
}

/// Reading this many bytes of data or of a path costs as much as reading a node.
const BYTES_PER_NODE: usize = 256;

/// What one client's reads need while the database is locked.
pub(super) struct ReadContext<'a, 'w, 't> {
    pub(super) db: &'a Database,
    pub(super) watches: &'a mut LazyWatches<'w>,
    pub(super) budget: &'a mut ReadBudget<'t>,
    pub(super) conn: ConnId,
    pub(super) session: SessionId,
    pub(super) auth: &'a [Id],
    pub(super) share: Option<&'a Arc<Share>>,
    pub(super) memory: &'a MemoryLimit,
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
            // Writes get here if their bytes can't be decoded.
            op if !record::is_well_formed(op, body) => {
                return Err(ReadError::Bare(ErrorCode::MARSHALLING_ERROR));
            }
            OpCode::EXISTS => self.exists(&WatchedRead::read(&mut input)?, out)?,
            OpCode::GET_DATA => {
                let request = WatchedRead::read(&mut input)?;
                self.get_data(&request.path, request.watch, out)?;
            }
            OpCode::GET_CHILDREN | OpCode::GET_CHILDREN2 => {
                let request = WatchedRead::read(&mut input)?;
                let with_stat = op == OpCode::GET_CHILDREN2;
                return self.get_children(&request.path, request.watch, with_stat, out);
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

    fn add_watch(&mut self, path: &str, kind: WatcherType) -> Result<(), ReadError> {
        let (watches, conn) = (self.watches.lock(), self.conn);
        let limits = WatchLimits { conn, auth: self.auth };
        if !limits.allow(watches, path, kind) {
            return Err(ReadError::OverLimit(
                "its watch exceeds a key limit.NAME.watchesPerSession",
            ));
        }
        if let Some(share) = self.share {
            let tables = if kind == WatcherType::Persistent { 2 } else { 1 };
            if !allows_watches(share, watches, conn, tables * session_cost(path))
                && !watches.contains(path, conn, kind)
            {
                return Err(ReadError::OverLimit(
                    "its watch exceeds its login's share of watchMaxBytes",
                ));
            }
        }
        let before = watches.len();
        match kind {
            WatcherType::Data | WatcherType::Any => watches.add_data(path, conn),
            WatcherType::Children => watches.add_child(path, conn),
            WatcherType::Persistent => watches.add(path, conn, WatchMode::Persistent),
            WatcherType::PersistentRecursive => {
                watches.add(path, conn, WatchMode::PersistentRecursive)
            }
        }?;
        // This also moves the watches from before a login, which a full share must not take.
        if let Some(share) = self.share.filter(|_| watches.len() > before) {
            watches.charge(conn, share);
        }
        self.has_set_watch = true;
        Ok(())
    }

    fn reply_bytes_max(&self) -> Option<usize> {
        self.share.map(|_| self.memory.share_reply_bytes_max())
    }

    fn allows(&self, node: &NodeRef<'_>, wanted: Perms) -> bool {
        self.skip_acl || node.access_list().allows(wanted, self.auth)
    }

    fn check(&mut self, path: &str, node: &NodeRef<'_>, wanted: Perms) -> Result<(), ErrorCode> {
        if self.allows(node, wanted) {
            return Ok(());
        }
        self.refused.get_or_insert_with(|| cut(path));
        Err(ErrorCode::NO_AUTH)
    }

    #[inline]
    fn check_isolation(&mut self, path: &str) -> Result<(), ErrorCode> {
        if is_isolated(self.db, self.auth, path) {
            self.refused.get_or_insert_with(|| cut(path));
            return Err(ErrorCode::NO_AUTH);
        }
        Ok(())
    }

    /// Every read finds its node here, so that no error reveals another tenant's nodes.
    #[inline]
    fn find(&mut self, path: &str) -> Result<Option<NodeRef<'a>>, ErrorCode> {
        self.check_isolation(path)?;
        Ok(self.db.tree.get(path))
    }

    /// Whether the client knows anyway that the node exists.
    fn is_known_ancestor(&self, path: &str) -> bool {
        match Principal::of(self.auth) {
            Principal::Tenant(tenant) => is_same_or_below(&tenant.path(), path),
            _ => path == "/",
        }
    }

    fn readable(&mut self, path: &str) -> Result<NodeRef<'a>, ReadError> {
        self.find_readable(path).map_err(ReadError::Bare)
    }

    fn find_readable(&mut self, path: &str) -> Result<NodeRef<'a>, ErrorCode> {
        let node = self.find(path)?.ok_or(ErrorCode::NO_NODE)?;
        self.check(path, &node, Perms::READ)?;
        Ok(node)
    }

    fn exists(&mut self, request: &WatchedRead<'_>, out: &mut Writer) -> Result<(), ReadError> {
        if request.path.contains('\0') {
            return Err(ReadError::Bare(ErrorCode::BAD_ARGUMENTS));
        }
        // Health checks ask for `/`, and clients without a chroot for each parent of a new node. The
        // real stat would count other tenants.
        if is_isolated(self.db, self.auth, &request.path) && self.is_known_ancestor(&request.path) {
            Stat::default().write(out);
            return Ok(());
        }
        let node = self.find(&request.path)?;
        if let Some(node) = &node {
            self.check(&request.path, node, Perms::READ)?;
        }
        // The watch is set even if there is no node: some clients wait for its creation.
        if request.watch {
            self.add_watch(&request.path, WatcherType::Data)?;
        }
        let node = node.ok_or(ReadError::Bare(ErrorCode::NO_NODE))?;
        node.stat().write(out);
        Ok(())
    }

    fn get_data(&mut self, path: &str, watch: bool, out: &mut Writer) -> Result<(), ReadError> {
        let node = match self.find_readable(path) {
            Ok(node) => node,
            Err(ErrorCode::NO_NODE) => return self.get_usage(path, out),
            Err(err) => return Err(err.into()),
        };
        if watch {
            self.add_watch(path, WatcherType::Data)?;
        }
        write_data(&node, out);
        Ok(())
    }

    /// Answers the getData of a missing node, which may be a [`Tenant::usage_path`].
    fn get_usage(&self, path: &str, out: &mut Writer) -> Result<(), ReadError> {
        let tenant = self.db.tree.tenants().and_then(|_| Tenant::of_usage_path(path));
        let Usage { nodes, bytes } = self.db.tree.usage(&tenant.ok_or(ErrorCode::NO_NODE)?.path());
        out.string(&format!(r#"{{"nodes":{nodes},"bytes":{bytes}}}"#));
        Stat::default().write(out);
        Ok(())
    }

    fn get_children(
        &mut self,
        path: &str,
        watch: bool,
        with_stat: bool,
        out: &mut Writer,
    ) -> Result<Answer, ReadError> {
        let node = self.readable(path)?;
        let is_short = self.budget.try_spend(node.num_children(), self.share)?;
        let bytes_max = self.reply_bytes_max();
        if watch {
            self.add_watch(path, WatcherType::Children)?;
        }
        if is_short {
            spend_bytes(bytes_max, OpCode::GET_CHILDREN, &node)?;
            write_children(&node, with_stat, out);
            return Ok(Answer::Written);
        }
        let slot = node.slot();
        Answer::in_background(move |view, out| {
            spend_bytes(bytes_max, OpCode::GET_CHILDREN, &view.at(slot))?;
            write_children(&view.at(slot), with_stat, out);
            Ok(())
        })
    }

    fn count_descendants(&mut self, path: &str, out: &mut Writer) -> Result<Answer, ReadError> {
        let node = self.readable(path)?;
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
                let few = node.subtree().take(ReadBudget::NODES + 1).count();
                if !self.budget.try_spend(few, self.share)? {
                    let slot = node.slot();
                    return Answer::in_background(move |view, out| {
                        write_count(view.at(slot).subtree().count() - 1, out);
                        Ok(())
                    });
                }
                few - 1
            }
        };
        write_count(count, out);
        Ok(Answer::Written)
    }

    fn get_acl(&mut self, path: &str, out: &mut Writer) -> Result<(), ReadError> {
        let node = self.find(path)?.ok_or(ErrorCode::NO_NODE)?;
        self.check(path, &node, Perms(Perms::READ.0 | Perms::ADMIN.0))?;
        // Only clients that may change the list see the hashes in it.
        let whole = self.allows(&node, Perms::ADMIN);
        out.count(node.acl().len());
        for acl in node.acl() {
            if !whole && acl.id.scheme == "digest" {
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

    fn get_ephemerals(
        &mut self,
        input: &mut Reader<'_>,
        out: &mut Writer,
    ) -> Result<Answer, ReadError> {
        let (session, bytes_max) = (self.session, self.reply_bytes_max());
        // A session can be resumed without its login.
        let isolation = self.db.tree.tenants().map(|it| (it.clone(), self.auth.to_vec()));
        let prefix = input.string_or_null()?.unwrap_or_default();
        let write = move |view: &FrozenDatabase, out: &mut Writer| {
            let all = matches!(prefix.trim(), "" | "/");
            let (count_at, mut count) = (out.len(), 0);
            out.int(count);
            for node in view.ephemerals(session) {
                let path = node.path();
                let is_visible =
                    isolation.as_ref().is_none_or(|(it, ids)| it.allows(ids, &path, Access::Read));
                if is_visible && (all || path.starts_with(&prefix)) {
                    out.string(&path);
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
        // Stops at the budget, because computing the cost builds the paths too.
        let mut cost = 0;
        for node in self.db.tree.ephemeral_nodes(session) {
            cost += 1 + node.path().len() / BYTES_PER_NODE;
            if cost > ReadBudget::NODES {
                break;
            }
        }
        if self.budget.try_spend(cost, self.share)? {
            write(&self.db.freeze(), out)?;
            return Ok(Answer::Written);
        }
        Answer::in_background(write)
    }

    /// Java fails at a null path, and if a request has only writes. The reply then has an error and
    /// the results so far, as here.
    fn multi_read(
        &mut self,
        input: &mut Reader<'_>,
        out: &mut Writer,
    ) -> Result<Answer, ReadError> {
        let invalid = ErrorCode::MARSHALLING_ERROR;
        let MultiRead::Reads(reads) = MultiRead::read(input)? else {
            MultiHeader::END.write(out);
            return Err(ReadError::WithBody(invalid));
        };
        let whole = reads.iter().all(|(_, path)| path.is_some());
        let mut found = Vec::with_capacity(reads.len());
        let mut cost = 0;
        for (op, path) in reads {
            let Some(path) = path else { break };
            let node = self.find_readable(&path);
            cost += cost_of_node(op, node.as_ref().ok());
            found.push((op, node));
        }
        let bytes_max = self.reply_bytes_max();
        let end = move || match whole {
            true => Ok(()),
            false => Err(ReadError::WithBody(invalid)),
        };
        if self.budget.try_spend(cost, self.share)? {
            write_results(found.iter().copied(), bytes_max, out)?;
            return end().map(|()| Answer::Written);
        }
        let found: Vec<_> =
            found.into_iter().map(|(op, node)| (op, node.map(|node| node.slot()))).collect();
        Answer::in_background(move |view, out| {
            let nodes = found.iter().copied();
            let nodes = nodes.map(|(op, node)| (op, node.map(|slot| view.at(slot))));
            write_results(nodes, bytes_max, out)?;
            end()
        })
    }
}

/// What a read would cost now, in nodes. Access lists are ignored, because they may still change. But
/// a wait must not reveal another tenant's node.
pub(super) fn estimate_cost(db: &Database, auth: &[Id], op: OpCode, body: &[u8]) -> usize {
    let cost = |op, path: &str| {
        cost_of_node(op, db.tree.get(path).filter(|_| !is_isolated(db, auth, path)).as_ref())
    };
    let mut input = Reader::new(body);
    match op {
        OpCode::GET_DATA | OpCode::GET_CHILDREN | OpCode::GET_CHILDREN2 | OpCode::GET_ACL => {
            read_path(&mut input).map_or(1, |path| cost(op, &path))
        }
        OpCode::MULTI_READ => match MultiRead::read(&mut input) {
            Ok(MultiRead::Reads(reads)) => (reads.iter().take(ReadBudget::NODES))
                .map(|(op, path)| path.as_ref().map_or(1, |path| cost(*op, path)))
                .sum(),
            _ => 1,
        },
        // An estimate would take as long as these rare reads themselves.
        OpCode::GET_ALL_CHILDREN_NUMBER | OpCode::GET_EPHEMERALS => ReadBudget::NODES,
        _ => 1,
    }
}

fn cost_of_node(op: OpCode, node: Option<&NodeRef<'_>>) -> usize {
    1 + node.map_or(0, |node| match op {
        OpCode::GET_CHILDREN | OpCode::GET_CHILDREN2 => node.num_children(),
        OpCode::GET_ACL => node.acl().len(),
        _ => node.data().map_or(0, <[u8]>::len) / BYTES_PER_NODE,
    })
}

/// Restores the first watches of a request and removes them from it. Returns the events
/// that the client has missed.
///
/// # Errors
/// [`WatchesFull`]: the client must not rely on any of its watches.
pub(super) fn restore_watches(
    db: &Database,
    watches: &mut Watches,
    conn: ConnId,
    state: &ConnState,
    skip_acl: bool,
    request: &mut SetWatches,
) -> Result<Vec<WatchEvent>, WatchesFull> {
    let auth = state.identities.all();
    let mut part = request.take(WATCHES_AT_ONCE);
    let SetWatches { data, exist, child, persistent, persistent_recursive, .. } = &mut part;
    for paths in [data, exist, child, persistent, persistent_recursive] {
        paths.retain(|path| !is_isolated(db, auth, path));
    }
    if let Some(share) = state.share() {
        // A persistent watch is in two tables.
        let lists = [&part.data, &part.exist, &part.child, &part.persistent_recursive];
        let paths = lists.into_iter().chain([&part.persistent; 2]).flatten();
        let bytes = paths.map(|path| session_cost(path)).sum();
        if bytes == 0 {
            return Ok(Vec::new());
        }
        if !allows_watches(share, watches, conn, bytes) {
            return Err(WatchesFull);
        }
    }
    let lost = PreviousWatches {
        data: &part.data,
        exist: &part.exist,
        child: &part.child,
        persistent: &part.persistent,
        persistent_recursive: &part.persistent_recursive,
    };
    let missed = watches.restore(&db.tree, conn, request.relative_zxid, lost, |list| {
        skip_acl || list.allows(Perms::READ, auth)
    });
    if let Some(share) = state.share() {
        watches.charge(conn, share);
    }
    missed
}

fn allows_watches(share: &Share, watches: &Watches, conn: ConnId, bytes: usize) -> bool {
    share.allows(Budget::Watches, bytes + watches.uncharged_bytes(conn, share), watches.bytes_max())
}

fn write_count(count: usize, out: &mut Writer) {
    out.int(i32::try_from(count).unwrap_or(i32::MAX));
}

fn write_data(node: &NodeRef<'_>, out: &mut Writer) {
    out.buffer_or_null(node.data());
    node.stat().write(out);
}

fn write_children(node: &NodeRef<'_>, with_stat: bool, out: &mut Writer) {
    out.count(node.num_children());
    for child in node.children() {
        out.string(child.name());
    }
    if with_stat {
        node.stat().write(out);
    }
}

/// Writes the results of a multiRead, up to a limit: a request of a megabyte can name a large node
/// tens of thousands of times. Java runs out of memory then.
fn write_results<'n>(
    nodes: impl Iterator<Item = (OpCode, Result<NodeRef<'n>, ErrorCode>)> + Clone,
    bytes_max: Option<usize>,
    out: &mut Writer,
) -> Result<(), ReadError> {
    let mut found = nodes.clone().filter_map(|(op, node)| Some((op, node.ok()?)));
    found.try_fold(bytes_max, |left, (op, node)| spend_bytes(left, op, &node))?;
    for (op, node) in nodes {
        let (op, err) = match &node {
            Ok(_) => (op, ErrorCode::OK),
            Err(err) => (OpCode::ERROR, *err),
        };
        let (done, err) = (false, err.0);
        MultiHeader { op, done, err }.write(out);
        match node {
            Ok(node) if op == OpCode::GET_CHILDREN => write_children(&node, false, out),
            Ok(node) => write_data(&node, out),
            Err(err) => out.int(err.0),
        }
        if out.len() > RESULTS_BYTES_MAX {
            return Err(refuse_long_reply());
        }
    }
    MultiHeader::END.write(out);
    Ok(())
}
