//! A client that makes random changes, and computes what the tree must be after each of them.

use harness::random::{Rng, RngExt as _};
use harness::wire::{ALL, code, op};
use harness::{Client, Connect, Decoder, Encoder, PATIENCE, Server, wait_for};
use std::collections::BTreeMap;
use zk_os::now;
use zk_protocol::moment::format_time;

/// The subtree that the workload changes.
pub(crate) const ROOT: &str = "/app";

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Node {
    pub(crate) data: String,
    /// The address in the second entry of its ACL. The first one allows everything.
    pub(crate) reader: String,
    pub(crate) is_ephemeral: bool,
    version: i32,
    /// The number of its next sequential child.
    counter: i32,
}

pub(crate) type Tree = BTreeMap<String, Node>;

/// The tree after a transaction.
pub(crate) struct State {
    pub(crate) zxid: i64,
    /// A time before the next transaction.
    pub(crate) time: String,
    /// The versions that the transaction gave to paths.
    writes: Vec<(String, i32)>,
    tree: Tree,
}

pub(crate) struct Workload {
    pub(crate) client: Client,
    pub(crate) random: Rng,
    pub(crate) states: Vec<State>,
    writes: Vec<(String, i32)>,
    tree: Tree,
}

type Request = (i32, Encoder);

pub(crate) fn connect(server: &Server, request: Connect) -> Client {
    let request = Connect { timeout_ms: 600_000, ..request };
    let client = wait_for("a session", PATIENCE, || Client::connect(server.client, &request).ok());
    client.unwrap()
}

impl Workload {
    pub(crate) fn new(server: &Server) -> Self {
        let seed = std::env::var("ZABRA_RESTORE_SEED").map_or(1, |seed| seed.parse().unwrap());
        Workload {
            client: connect(server, Connect::default()),
            random: Rng::with_seed(seed),
            states: Vec::new(),
            writes: Vec::new(),
            tree: Tree::new(),
        }
    }

    pub(crate) fn run(&mut self, transactions: usize) {
        for _ in 0..transactions {
            let before = self.tree.clone();
            if before.is_empty() || self.random.chance(75) {
                let request = self.change(false);
                self.send(request);
                continue;
            }
            let mut multi = Encoder::default();
            for _ in 0..3 {
                let (op, body) = self.change(true);
                multi.multi_header(op).0.extend(body.0);
            }
            if self.random.chance(25) {
                multi.multi_header(op::CHECK).string("/missing").int(0);
                self.tree = before;
                self.writes.clear();
            }
            multi.multi_end();
            self.send((op::MULTI, multi));
        }
    }

    pub(crate) fn delete_everything(&mut self) {
        while let Some((path, _)) = self.tree.pop_last() {
            self.send((op::DELETE, Encoder::default().string(&path).int(-1).clone()));
        }
    }

    /// Changes the model, and returns the request that does the same.
    fn change(&mut self, is_in_multi: bool) -> Request {
        let data = self.random.u64(..).to_string();
        let reader = format!("10.0.0.{}", self.random.usize(..5));
        let acl = [(ALL, "world", "anyone"), (1, "ip", &reader.clone())];
        let mut body = Encoder::default();
        let mut new = Node { data, reader, ..Node::default() };
        if self.tree.is_empty() {
            body.string(ROOT).string(&new.data).acl(&acl).int(0);
            self.writes.push((ROOT.to_owned(), 0));
            self.tree.insert(ROOT.to_owned(), new);
            return (op::CREATE, body);
        }
        let paths: Vec<_> = self.tree.keys().cloned().collect();
        let path = &paths[self.random.usize(..paths.len())];
        let is_leaf = !paths.iter().any(|other| other.starts_with(&format!("{path}/")));
        let node = self.tree.get_mut(path).unwrap();
        let op = match self.random.usize(..10) {
            0..4 if !node.is_ephemeral => {
                let mut child = format!("{path}/{}", self.random.pick(&["a", "b"]));
                let is_sequential = paths.contains(&child) || self.random.chance(30);
                new.is_ephemeral = self.random.chance(25);
                let mode = 2 * i32::from(is_sequential) + i32::from(new.is_ephemeral);
                body.string(&child).string(&new.data).acl(&acl).int(mode);
                if is_sequential {
                    child += &format!("{:010}", node.counter);
                }
                node.counter += 1;
                self.writes.push((child.clone(), 0));
                self.tree.insert(child, new);
                op::CREATE
            }
            4..6 if is_leaf && path != ROOT => {
                body.string(path).int(-1);
                self.tree.remove(path);
                op::DELETE
            }
            6..8 if !is_in_multi => {
                body.string(path).acl(&acl).int(-1);
                node.reader = new.reader;
                op::SET_ACL
            }
            _ => {
                body.string(path).string(&new.data).int(-1);
                node.data = new.data;
                node.version += 1;
                self.writes.push((path.clone(), node.version));
                op::SET_DATA
            }
        };
        (op, body)
    }

    fn send(&mut self, (op, body): Request) {
        let reply = self.client.ask(op, &body.0).unwrap();
        assert_eq!(reply.error, code::OK);
        let time = now();
        while now() == time {
            std::hint::spin_loop();
        }
        self.states.push(State {
            zxid: reply.zxid,
            time: format_time(time),
            writes: std::mem::take(&mut self.writes),
            tree: self.tree.clone(),
        });
    }

    pub(crate) fn last_zxid(&self) -> i64 {
        self.states.last().unwrap().zxid
    }

    /// What an ensemble has that was restored to a state.
    pub(crate) fn restored(&self, index: usize) -> Tree {
        let mut tree = self.states[index].tree.clone();
        tree.retain(|_, node| !node.is_ephemeral);
        for (path, node) in &mut tree {
            let later = self.states[index..].iter().filter_map(|state| state.tree.get(path));
            node.counter = later.map(|later_node| later_node.counter).max().unwrap();
            let writes = self.states[index + 1..].iter().flat_map(|state| &state.writes);
            let above =
                writes.filter(|(written, _)| written == path).map(|(_, version)| version + 1);
            node.version = above.fold(node.version, i32::max);
        }
        tree
    }
}

/// Reads [`ROOT`] as a client that has seen `last_zxid`.
pub(crate) fn read_tree(server: &Server, last_zxid: i64) -> Tree {
    let mut client = connect(server, Connect { last_zxid, ..Connect::default() });
    let (mut tree, mut open) = (Tree::new(), vec![ROOT.to_owned()]);
    while let Some(path) = open.pop() {
        let mut body = Encoder::default();
        let acl = client.ask(op::GET_ACL, &body.string(&path).0).unwrap();
        if acl.error == code::NO_NODE {
            continue;
        }
        let data = client.ask(op::GET_DATA, &body.boolean(false).0).unwrap();
        let children = client.ask(op::GET_CHILDREN, &body.0).unwrap();
        let children = Decoder(&children.body).strings().unwrap();
        open.extend(children.iter().map(|name| format!("{path}/{name}")));
        let mut data = Decoder(&data.body);
        let (data, stat) = (data.string().unwrap(), data.stat().unwrap());
        let node = Node {
            data,
            reader: Decoder(&acl.body).acl().unwrap().remove(1).2,
            is_ephemeral: stat.ephemeral_owner != 0,
            version: stat.version,
            // Clients see the number of creates and deletes.
            counter: (stat.cversion + stat.num_children) / 2,
        };
        tree.insert(path, node);
    }
    tree
}
