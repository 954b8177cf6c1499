//! The watches of a session, which it sets again on each new connection.

use std::collections::BTreeSet;
use zk_protocol::client::{ErrorCode, OpCode};
use zk_protocol::ids::Zxid;
use zk_protocol::jute::{JuteError, Reader, Writer};

/// The watches that `removeWatches` removes. Source of the numbers: `Watcher.java` WatcherType.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum WatchKind {
    /// On the children.
    Children = 1,
    /// On the data or the existence.
    Data = 2,
    /// All kinds.
    Any = 3,
    /// A persistent watch on one node.
    Persistent = 4,
    /// A persistent watch on a subtree.
    Recursive = 5,
}

#[derive(Default)]
pub(super) struct Watches {
    data: BTreeSet<String>,
    /// Nodes that did not exist.
    missing: BTreeSet<String>,
    children: BTreeSet<String>,
    persistent: BTreeSet<String>,
    recursive: BTreeSet<String>,
}

impl Watches {
    /// All sets of watched paths with their kinds, in the order of the lists in `SetWatches2`.
    fn lists(&mut self) -> [(WatchKind, &mut BTreeSet<String>); 5] {
        [
            (WatchKind::Data, &mut self.data),
            (WatchKind::Data, &mut self.missing),
            (WatchKind::Children, &mut self.children),
            (WatchKind::Persistent, &mut self.persistent),
            (WatchKind::Recursive, &mut self.recursive),
        ]
    }

    /// Adds or removes the watch of a request that the server has answered with `code`. `body` is
    /// the body of the request. Other requests change nothing.
    pub(super) fn record(
        &mut self,
        op: OpCode,
        body: &[u8],
        code: ErrorCode,
    ) -> Result<(), JuteError> {
        let mut body = Reader::new(body);
        let Ok(path) = body.string() else {
            return Ok(());
        };
        let list = match (op, code) {
            (OpCode::GET_DATA | OpCode::EXISTS, ErrorCode::OK) if body.boolean()? => &mut self.data,
            (OpCode::EXISTS, ErrorCode::NO_NODE) if body.boolean()? => &mut self.missing,
            (OpCode::GET_CHILDREN2, ErrorCode::OK) if body.boolean()? => &mut self.children,
            // Mode 0 is a persistent watch, and 1 a recursive one. Source: `AddWatchMode.java`.
            (OpCode::ADD_WATCH, ErrorCode::OK) if body.int()? == 0 => &mut self.persistent,
            (OpCode::ADD_WATCH, ErrorCode::OK) => &mut self.recursive,
            (OpCode::REMOVE_WATCHES, ErrorCode::OK) => {
                let removed = body.int()?;
                self.remove(&path, |kind| {
                    removed == kind as i32 || removed == WatchKind::Any as i32
                });
                return Ok(());
            }
            _ => return Ok(()),
        };
        list.insert(path);
        Ok(())
    }

    /// Removes the watches that an event ends, and returns the event's name.
    /// Source: `Watcher.java` EventType.
    pub(super) fn fire(&mut self, event: i32, path: &str) -> &'static str {
        let (name, ended): (_, &[_]) = match event {
            1 => ("NodeCreated", &[WatchKind::Data]),
            2 => ("NodeDeleted", &[WatchKind::Data, WatchKind::Children]),
            3 => ("NodeDataChanged", &[WatchKind::Data]),
            4 => ("NodeChildrenChanged", &[WatchKind::Children]),
            _ => ("None", &[]),
        };
        self.remove(path, |kind| ended.contains(&kind));
        name
    }

    fn remove(&mut self, path: &str, is_removed: impl Fn(WatchKind) -> bool) {
        for (kind, list) in self.lists() {
            if is_removed(kind) {
                list.remove(path);
            }
        }
    }

    /// The bodies of the `SetWatches2` requests that restore all watches. Each has only one watch,
    /// so that no request exceeds the server's limit.
    pub(super) fn requests(&mut self, last_zxid: Zxid) -> Vec<Vec<u8>> {
        let lists = self.lists();
        let mut requests = Vec::new();
        for (position, (_, paths)) in lists.iter().enumerate() {
            for path in paths.iter() {
                let mut body = Writer::new();
                body.long(last_zxid.0);
                for list in 0..lists.len() {
                    body.strings((list == position).then_some(path).as_slice());
                }
                requests.push(body.into_vec());
            }
        }
        requests
    }
}
