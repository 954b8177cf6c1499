//! Reads a server's whole tree, without values that may differ between servers.

use crate::request::quote;
use harness::wire::op;
use harness::{Client, Connect, Decoder, Encoder};
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;

/// Paths whose requests are sent together.
const BATCH: usize = 200;

/// Data, ACL, versions and sizes of each node as text, by path.
pub(crate) type Tree = BTreeMap<String, String>;

/// Reads the tree as the super user.
pub(crate) fn read(server: SocketAddr) -> io::Result<Tree> {
    let mut client = Client::connect(server, &Connect::default())?;
    let mut body = Encoder::default();
    body.int(0).string("digest").string("super:admin");
    client.ask(op::AUTH, &body.0)?;
    let mut body = Encoder::default();
    client.ask(op::SYNC, &body.string("/").0)?;
    let mut tree = Tree::new();
    let mut paths = vec![b"/".to_vec()];
    while !paths.is_empty() {
        let batch = paths.split_off(paths.len().saturating_sub(BATCH));
        for path in &batch {
            let mut body = Encoder::default();
            client.send(op::GET_ACL, &body.buffer(path).0)?;
            body.boolean(false);
            client.send(op::GET_DATA, &body.0)?;
            client.send(op::GET_CHILDREN2, &body.0)?;
        }
        for path in batch {
            let acl = read_acl(&client.receive()?.body)?;
            let data = client.receive()?.body;
            let data = quote(Decoder(&data).nullable_buffer()?);
            let children = client.receive()?.body;
            let mut input = Decoder(&children);
            let parent = path.strip_suffix(b"/").unwrap_or(&path);
            for _ in 0..input.int()? {
                paths.push([parent, b"/", input.buffer()?].concat());
            }
            let stat = input.stat()?;
            // Each server has its own configuration.
            if !path.starts_with(b"/zookeeper/config") {
                let versions = [stat.version, stat.cversion, stat.aversion];
                let sizes = [stat.data_length, stat.num_children];
                let node = format!("{data} {acl:?} versions {versions:?} sizes {sizes:?}");
                tree.insert(quote(Some(&path)), node);
            }
        }
    }
    Ok(tree)
}

/// Reads an access list and sorts it: Java expands the scheme `auth` in the order of a hash table.
fn read_acl(body: &[u8]) -> io::Result<Vec<String>> {
    let mut input = Decoder(body);
    let mut entries = Vec::new();
    for _ in 0..input.int()? {
        let permissions = input.int()?;
        let (scheme, id) = (quote(Some(input.buffer()?)), quote(Some(input.buffer()?)));
        entries.push(format!("{permissions}:{scheme}:{id}"));
    }
    entries.sort_unstable();
    Ok(entries)
}

/// The first node in which two trees differ.
pub(crate) fn difference(one: &Tree, other: &Tree) -> Option<String> {
    let paths = one.keys().chain(other.keys());
    let path = paths.filter(|path| one.get(*path) != other.get(*path)).min()?;
    let (one, other) = (one.get(path), other.get(path));
    Some(format!("{path}: {one:?} and {other:?}"))
}
