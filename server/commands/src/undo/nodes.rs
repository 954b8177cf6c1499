//! Replays changes on a subtree, and describes how two states of a node differ.

use crate::gzip::{Packing, unpack_within};
use crate::text::format_bytes;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use zk_admin_api::history::{Item, Node};
use zk_protocol::client::describe::acl_texts;
use zk_protocol::ephemeral::EphemeralKind;
use zk_protocol::paths;
use zk_protocol::txn::{Txn, TxnEntry};

/// Characters of a node's data in a line of text.
const PREVIEW_CHARS: usize = 48;
/// A list has a preview in each of its lines.
const PREVIEW_UNPACKED_BYTES_MAX: usize = 1 << 20;

/// By path.
pub(super) type Nodes = BTreeMap<String, Node>;

/// The paths that are in `first` or in `second`, each once, in depth-first order.
pub(super) fn paths_of_both<'a>(first: &'a Nodes, second: &'a Nodes) -> Vec<&'a str> {
    let added = second.keys().filter(|path| !first.contains_key(*path));
    let mut paths: Vec<&str> = first.keys().chain(added).map(String::as_str).collect();
    paths.sort_by(|a, b| a.split('/').cmp(b.split('/')));
    paths
}

/// Whether the name ends with the ten digits that a sequential create appends, as a queue's items do.
pub(super) fn is_sequential(path: &str) -> bool {
    path.as_bytes().last_chunk::<10>().is_some_and(|end| end.iter().all(u8::is_ascii_digit))
}

/// Raises the sequence counter of the node at `path` to at least `counter`, if the node exists.
pub(super) fn raise_counter(nodes: &mut Nodes, path: &str, counter: i32) {
    if let Some(node) = nodes.get_mut(path) {
        node.counter = node.counter.max(counter);
    }
}

/// Applies an item of a snapshot or a log to `nodes`. Ignores items that describe no node.
pub(super) fn replay(nodes: &mut Nodes, item: Item) {
    match item {
        Item::Node(path, node) => drop(nodes.insert(path, node)),
        Item::Change(entry) => apply(nodes, entry),
        Item::Counter(path, counter) => raise_counter(nodes, &path, counter),
        _ => {}
    }
}

/// Applies a transaction to `nodes`. After a fuzzy snapshot, a change may be applied already, or
/// its node may be missing.
fn apply(nodes: &mut Nodes, TxnEntry { header, txn, .. }: TxnEntry) {
    let kind = match txn {
        Txn::Create { ephemeral: true, .. } => EphemeralKind::Session(header.client_id),
        Txn::CreateContainer { .. } => EphemeralKind::Container,
        Txn::CreateTtl { ttl_ms, .. } => EphemeralKind::Ttl(ttl_ms),
        _ => EphemeralKind::Persistent,
    };
    match txn {
        Txn::Create { path, data, acl, parent_cversion, .. }
        | Txn::CreateContainer { path, data, acl, parent_cversion }
        | Txn::CreateTtl { path, data, acl, parent_cversion, .. } => {
            raise_counter(nodes, paths::parent(&path), parent_cversion);
            let node = Node {
                data: data.map(|data| data.into_owned().into()),
                acl: acl.into_owned(),
                kind,
                counter: 0,
                czxid: header.zxid,
                version: 0,
                aversion: 0,
            };
            nodes.insert(path.into_owned(), node);
        }
        Txn::Delete { path } => drop(nodes.remove(&*path)),
        Txn::SetData { path, data, version } => {
            if let Some(node) = nodes.get_mut(&*path) {
                (node.data, node.version) = (data.map(|data| data.into_owned().into()), version);
            }
        }
        Txn::SetAcl { path, acl, version } => {
            if let Some(node) = nodes.get_mut(&*path) {
                (node.acl, node.aversion) = (acl.into_owned(), version);
            }
        }
        _ => {}
    }
}

/// `persistent`, `ephemeral`, `container` or `ttl`.
pub fn kind_name(node: &Node) -> &'static str {
    match node.kind {
        EphemeralKind::Persistent => "persistent",
        EphemeralKind::Session(_) => "ephemeral",
        EphemeralKind::Container => "container",
        EphemeralKind::Ttl(_) => "ttl",
    }
}

/// A node's kind, ACL, version and data as JSON. The ACL has no password hashes.
pub(super) fn node_json(node: &Node) -> Value {
    let mut json =
        json!({"kind": kind_name(node), "acl": acl_texts(&node.acl), "version": node.version});
    match node.data.as_deref().map(str::from_utf8).transpose() {
        Ok(text) => json["data"] = text.into(),
        Err(_) => json["dataBase64"] = BASE64_STANDARD.encode(data(node)).into(),
    }
    json
}

/// The node's data. Null data counts as empty.
pub fn data(node: &Node) -> &[u8] {
    node.data.as_deref().unwrap_or_default()
}

/// Whether two states of a node differ at most in their numbers.
pub(super) fn has_same_content(one: &Node, other: &Node) -> bool {
    data(one) == data(other) && one.acl == other.acl && one.kind == other.kind
}

/// Shows short data completely, and long data around the byte `focus`.
fn preview(data: &[u8], focus: usize) -> String {
    let size = format_bytes(data.len() as u64);
    match str::from_utf8(data) {
        Err(_) => format!("({size}, binary)"),
        Ok(text) if text.chars().nth(PREVIEW_CHARS).is_none() => format!("'{text}'"),
        Ok(text) => {
            let start = text.floor_char_boundary(focus.saturating_sub(PREVIEW_CHARS / 3));
            let part: String = text[start..].chars().take(PREVIEW_CHARS).collect();
            let cut = [start > 0, start + part.len() < text.len()];
            let [left, right] = cut.map(|is_cut| if is_cut { "…" } else { "" });
            format!("'{left}{part}{right}' ({size})")
        }
    }
}

/// A [`preview`] of the content of each state, around their first difference.
fn previews<const N: usize>(nodes: [&Node; N]) -> String {
    let contents = nodes.map(|node| unpack_within(data(node), PREVIEW_UNPACKED_BYTES_MAX));
    let same = match &contents[..] {
        [(from, _), (to, _)] => from.iter().zip(to.iter()).take_while(|(a, b)| a == b).count(),
        _ => 0,
    };
    let texts = contents.map(|(content, packing)| match packing {
        Packing::Gzip => format!("gzip {}", preview(&content, same)),
        _ => preview(&content, same),
    });
    texts.join(" -> ")
}

/// Describes how a node changes, such as `'a' -> 'b'`. If only one state exists, describes that
/// state. The caller escapes the text.
pub(super) fn describe(from: Option<&Node>, to: Option<&Node>) -> String {
    let mut parts = Vec::new();
    if let (Some(from), Some(to)) = (from, to) {
        let both = [from, to];
        if from.data != to.data {
            parts.push(previews(both));
        }
        if from.acl != to.acl {
            parts.push(both.map(|node| acl_texts(&node.acl).join(",")).join(" -> "));
        }
        if from.kind != to.kind {
            parts.push(both.map(kind_name).join(" -> "));
        }
        // A change of the data or the list implies that of its version.
        if parts.is_empty() {
            parts.push("same data".to_owned());
            let numbers = [
                ("version", both.map(|node| node.version)),
                ("version of the list", both.map(|node| node.aversion)),
                ("sequence counter", both.map(|node| node.counter)),
            ];
            let raised = numbers.into_iter().filter(|(_, [from, to])| from < to);
            parts.extend(raised.map(|(name, [from, to])| format!("{name} {from} -> {to}")));
        }
    } else if let Some(node) = from.or(to) {
        parts.extend((!data(node).is_empty()).then(|| previews([node])));
        parts.extend((node.kind != EphemeralKind::Persistent).then(|| kind_name(node).to_owned()));
    }
    parts.join("; ")
}
