//! The results of reads of nodes, from the locked tree or from a frozen view.

use std::sync::Arc;
use zk_protocol::client::multi::MultiHeader;
use zk_protocol::client::read::{Filter, NodeRead, Query};
use zk_protocol::client::{ErrorCode, OpCode, Stat, keeper};
use zk_protocol::jute::{Record, Writer};
use zk_tree::NodeRef;

/// A node that a member computes for a read. It is in no tree.
#[derive(Default)]
pub(super) struct VirtualNode {
    name: &'static str,
    data: Vec<u8>,
    children: Vec<VirtualNode>,
}

impl VirtualNode {
    pub(super) fn with_data(data: String) -> Self {
        VirtualNode { data: data.into(), ..Self::default() }
    }

    /// The system node at or below [`keeper::ROOT`]; `None` if there is none at `path`.
    /// `with_writes` is whether the feature flags announce Keeper's writes.
    pub(super) fn of_keeper(
        path: &str,
        with_writes: bool,
        request_bytes_max: usize,
    ) -> Option<Self> {
        let children = [
            // Clients from before the flags take it for filtered_list and multi_read.
            ("api_version", "2".into()),
            ("feature_flags", keeper::feature_flags(with_writes).into()),
            ("max_request_size", request_bytes_max.to_string().into()),
        ];
        let children =
            children.map(|(name, data)| VirtualNode { name, data, children: Vec::new() });
        match path.strip_prefix(keeper::ROOT)?.strip_prefix('/') {
            Some(name) => children.into_iter().find(|child| child.name == name),
            None => Some(VirtualNode { children: children.into(), ..Self::default() }),
        }
    }
}

/// The node of a read. `N` refers to a node of the tree.
#[derive(Clone)]
pub(super) enum Found<N> {
    Real(N),
    Virtual(Arc<VirtualNode>),
}

/// A read with its node or error.
pub(super) struct Lookup<'p, N> {
    pub(super) read: NodeRead<'p>,
    pub(super) found: Result<Found<N>, ErrorCode>,
}

impl<N: Copy> Lookup<'_, N> {
    /// The node, if the read has found one in the tree. `None` for an error or a virtual node.
    pub(super) fn real_node(&self) -> Option<N> {
        if let Ok(Found::Real(node)) = self.found { Some(node) } else { None }
    }

    /// A copy that owns its path, and whose reference to a real node is converted by `convert`.
    pub(super) fn map<M>(&self, convert: impl FnOnce(N) -> M) -> Lookup<'static, M> {
        let NodeRead { ref path, watch, query } = self.read;
        let found = self.found.clone().map(|found| match found {
            Found::Real(node) => Found::Real(convert(node)),
            Found::Virtual(node) => Found::Virtual(node),
        });
        Lookup { read: NodeRead { path: path.to_string().into(), watch, query }, found }
    }
}

impl<'n> Lookup<'_, NodeRef<'n>> {
    /// The node, if the result has the names of all its children, and nothing else about them.
    pub(super) fn listed_node(&self) -> Option<NodeRef<'n>> {
        let query = self.read.query;
        let has_only_names = query.is_list()
            && !query.reads_children()
            && query.op != OpCode::LIST_WITH_STATS_AND_DATA;
        if has_only_names { self.real_node() } else { None }
    }

    /// Like [`Self::write`], but `write_names` writes the names of all children.
    pub(super) fn write_from(
        &self,
        write_names: impl FnOnce(&NodeRef<'n>, &mut Writer),
        out: &mut Writer,
    ) -> Result<(), ErrorCode> {
        let Some(node) = self.listed_node() else { return self.write(out) };
        write_names(&node, out);
        if self.read.query.op != OpCode::GET_CHILDREN {
            node.stat().write(out);
        }
        Ok(())
    }

    /// Writes the result, or returns the error.
    #[inline(always)]
    pub(super) fn write(&self, out: &mut Writer) -> Result<(), ErrorCode> {
        match &self.found {
            Ok(Found::Real(node)) => write_result(self.read.query, node, out),
            Ok(Found::Virtual(node)) => write_result(self.read.query, &&**node, out),
            Err(err) => return Err(*err),
        }
        Ok(())
    }

    /// Writes a part of a multiRead's reply. Java's client needs an error to have its own type and a
    /// body. ClickHouse 26.11 fails on that with `std::bad_cast`.
    pub(super) fn write_part(&self, is_for_keeper_client: bool, out: &mut Writer) {
        let err = self.found.as_ref().err().map_or(0, |err| err.0);
        let op = if err == 0 || is_for_keeper_client { self.read.query.op } else { OpCode::ERROR };
        MultiHeader { op, done: false, err }.write(out);
        if self.write(out).is_err() && op == OpCode::ERROR {
            out.int(err);
        }
    }
}

/// What a result can show of a node.
trait Node: Sized {
    fn name(&self) -> &str;
    fn data(&self) -> Option<&[u8]>;
    fn stat(&self) -> Stat;
    fn children(&self, filter: Filter) -> impl Iterator<Item = Self>;
}

impl Node for NodeRef<'_> {
    fn name(&self) -> &str {
        NodeRef::name(self)
    }

    fn data(&self) -> Option<&[u8]> {
        NodeRef::data(self)
    }

    fn stat(&self) -> Stat {
        NodeRef::stat(self)
    }

    fn children(&self, filter: Filter) -> impl Iterator<Item = Self> {
        self.filtered_children(filter)
    }
}

impl Node for &VirtualNode {
    fn name(&self) -> &str {
        self.name
    }

    fn data(&self) -> Option<&[u8]> {
        Some(&self.data)
    }

    fn stat(&self) -> Stat {
        let (data_length, num_children) = (self.data.len() as i32, self.children.len() as i32);
        Stat { data_length, num_children, ..Stat::default() }
    }

    fn children(&self, filter: Filter) -> impl Iterator<Item = Self> {
        self.children.iter().filter(move |_| filter != Filter::Ephemeral)
    }
}

/// Writes the body of the reply to a read of `node`: its stat, its data and stat, or its children.
#[inline(always)]
fn write_result(query: Query, node: &impl Node, out: &mut Writer) {
    match query.op {
        OpCode::EXISTS => {}
        OpCode::GET_DATA => out.buffer_or_null(node.data()),
        _ => return write_list(query, node, out),
    }
    node.stat().write(out);
}

/// Writes the names of the children that pass the query's filter. The node's stat and the
/// children's stats and data follow, as far as the operation has them.
fn write_list(query: Query, node: &impl Node, out: &mut Writer) {
    let children = || node.children(query.filter);
    let (count_at, mut count) = (out.len(), 0);
    out.int(count);
    for child in children() {
        out.string(child.name());
        count += 1;
    }
    out.set_int(count_at, count);
    if query.op != OpCode::GET_CHILDREN {
        node.stat().write(out);
    }
    if query.op == OpCode::LIST_WITH_STATS_AND_DATA {
        // A vector that was not requested is present and empty.
        out.int(if query.with_stats { count } else { 0 });
        if query.with_stats {
            children().for_each(|child| child.stat().write(out));
        }
        out.int(if query.with_data { count } else { 0 });
        if query.with_data {
            children().for_each(|child| out.buffer_or_null(child.data()));
        }
    }
}
