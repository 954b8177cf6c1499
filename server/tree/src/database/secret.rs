//! A node with a secret of the ensemble. Members replicate it like any other node, and no client can
//! see it: it is not part of the [`Tree`]'s nodes, so it has no reads, watches or counts.
//!
//! In logs and snapshots, it is an ordinary node below `/zookeeper`. So Apache's servers keep it, too.
//! There, its access list allows nobody but the superuser to read it. That disturbs tools which
//! walk the tree, so the leader deletes the node once no session needs it.

use super::node::StatPersisted;
use super::store::Tree;
use bytes::Bytes;
use std::fmt;
use zk_protocol::client::{Acl, ErrorCode, Id, OpCode, Perms};
use zk_protocol::ids::{SessionId, WallMs, Zxid};
use zk_protocol::paths::split;
use zk_protocol::txn::{Txn, TxnHeader};

/// The path in logs and snapshots. Clients can neither use it nor paths below it.
pub const SECRET_NODE: &str = "/zookeeper/session-passwords";

/// The id of [`access_list`] in snapshots. Lists of other nodes have positive ids.
pub(super) const SECRET_ACL_ID: i64 = -2;

/// The node's content and stat.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Secret {
    pub(super) data: Bytes,
    pub(super) stat: StatPersisted,
}

/// Without the data.
impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Secret").field("stat", &self.stat).finish()
    }
}

/// The node's access list. Servers refuse lists with an unknown scheme, so no client can create a
/// node that has this one.
#[must_use]
pub(crate) fn access_list() -> Vec<Acl> {
    vec![Acl { perms: Perms(0), id: Id::new("ensemble-secret", "") }]
}

/// Whether clients cannot use the path.
pub(crate) fn is_reserved(path: &str) -> bool {
    let rest = path.strip_prefix(SECRET_NODE);
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

impl Tree {
    /// The secret's data, and when it was last changed.
    #[must_use]
    pub fn secret(&self) -> Option<(&Bytes, WallMs)> {
        let secret = self.secret.as_ref()?;
        Some((&secret.data, secret.stat.mtime))
    }

    /// The secret's version; `None` if there is no secret.
    #[must_use]
    pub(crate) fn secret_version(&self) -> Option<i32> {
        self.secret.as_ref().map(|secret| secret.stat.version)
    }

    /// Applies a transaction for a reserved path. The ensemble's own transactions (session 0) set
    /// or delete the secret, and return `OK`. Clients of Apache's servers can cause others, which
    /// change only the parent and return `NO_AUTH`.
    pub(super) fn apply_reserved(&mut self, header: &TxnHeader, txn: &Txn) -> ErrorCode {
        let data = match txn {
            Txn::Create { data, .. } | Txn::SetData { data, .. }
                if header.client_id == SessionId(0) =>
            {
                data.as_deref()
            }
            Txn::Delete { .. }
                if header.client_id == SessionId(0) && header.op == OpCode::DELETE =>
            {
                self.secret = None;
                self.update_parent_of_reserved(header.zxid, txn);
                return ErrorCode::OK;
            }
            _ => {
                self.update_parent_of_reserved(header.zxid, txn);
                return ErrorCode::NO_AUTH;
            }
        };
        let created = || StatPersisted::created(header.zxid, header.time, SessionId(0));
        let mut stat = self.secret.as_ref().map_or_else(created, |old| old.stat);
        stat.mzxid = header.zxid;
        stat.mtime = header.time;
        if let Txn::SetData { version, .. } = txn {
            stat.version = *version;
        }
        let data = Bytes::copy_from_slice(data.unwrap_or_default());
        self.secret = Some(Secret { data, stat });
        ErrorCode::OK
    }

    /// Changes the parent's stat as Apache's servers do, because it is part of the tree's digest.
    fn update_parent_of_reserved(&mut self, zxid: Zxid, txn: &Txn) {
        // Both fail where the parent is itself reserved. Then it is not part of the digest.
        if let Some((path, cversion)) = txn.created() {
            let parent = split(path).map_or("", |(parent, _)| parent);
            let _ = self.set_cversion_pzxid(parent, cversion, zxid);
        } else if let Txn::Delete { path } = txn {
            let _ = self.delete(path, zxid);
        }
    }

    /// Loads a node with a reserved path from a snapshot. Ignores it unless the ensemble has created
    /// it.
    pub(super) fn load_reserved(
        &mut self,
        path: &str,
        data: Option<Vec<u8>>,
        stat: StatPersisted,
        acl: i64,
    ) {
        let list = self.acls.list_with_id(acl);
        let is_genuine = list.is_some_and(|list| list[..] == access_list()[..]);
        if path == SECRET_NODE && is_genuine {
            let data = data.unwrap_or_default().into();
            self.secret = Some(Secret { data, stat });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::database::{Database, Watches, read_snapshot};
    use zk_protocol::ids::Xid;
    use zk_protocol::txn::TxnEntry;

    const DATA: &[u8] = b"hidden";

    fn apply(database: &mut Database, client_id: i64, txn: Txn) {
        let zxid = database.last_processed().next();
        let header = TxnHeader {
            client_id: SessionId(client_id),
            cxid: Xid(0),
            zxid,
            time: WallMs(zxid.0),
            op: OpCode::CREATE,
        };
        let entry = TxnEntry { header, txn, digest: None };
        let mut events = Vec::new();
        database.apply(&entry, &mut events, &mut Watches::default());
        assert!(events.is_empty());
    }

    fn create(path: &str, data: &'static [u8]) -> Txn<'static> {
        Txn::Create {
            path: path.to_owned().into(),
            data: Some(data.into()),
            acl: access_list().into(),
            ephemeral: false,
            parent_cversion: 0,
        }
    }

    fn with_secret() -> Database {
        let mut database = Database::new();
        apply(&mut database, 0, create(SECRET_NODE, DATA));
        database
    }

    fn snapshot(database: &Database) -> Vec<u8> {
        let mut bytes = Vec::new();
        database.freeze().write_snapshot(&mut bytes).unwrap();
        bytes
    }

    #[test]
    fn a_secret_is_in_snapshots_but_not_in_the_tree() {
        let mut database = with_secret();
        let path = SECRET_NODE.into();
        let change = Txn::SetData { path, data: Some(b"changed".into()), version: 1 };
        apply(&mut database, 0, change);
        let loaded = read_snapshot(&mut &snapshot(&database)[..]).unwrap();
        for database in [&database, &loaded] {
            let secret = database.tree.secret().unwrap();
            assert_eq!(secret, (&Bytes::from_static(b"changed"), WallMs(2)));
            assert_eq!(database.tree.secret_version(), Some(1));
            assert!(database.tree.get(SECRET_NODE).is_none());
            assert_eq!(database.digest(), Database::new().digest());
            let parent = database.tree.get("/zookeeper").unwrap().stat();
            let unchanged = Database::new().tree.get("/zookeeper").unwrap().stat();
            assert_eq!(parent, unchanged);
        }
        assert!(!format!("{database:?}").contains("changed"));
    }

    #[test]
    fn clients_of_apaches_servers_can_neither_change_nor_replace_a_secret() {
        let mut database = with_secret();
        let nodes = database.tree.node_count();
        let path = SECRET_NODE.into();
        apply(&mut database, 7, Txn::Delete { path });
        apply(&mut database, 7, create(SECRET_NODE, b"known"));
        let child = format!("{SECRET_NODE}/child");
        apply(&mut database, 7, create(&child, b""));
        assert_eq!(database.tree.secret().unwrap().0, DATA);
        assert_eq!(database.tree.node_count(), nodes);
        // A snapshot of Apache's server with a node that a client has created.
        let mut bytes = snapshot(&database);
        let scheme = b"ensemble-secret";
        let at = bytes.windows(scheme.len()).position(|window| window == scheme);
        bytes[at.unwrap()] = b'E';
        let loaded = read_snapshot(&mut &bytes[..]).unwrap();
        assert_eq!(loaded.tree.secret(), None);
        assert_eq!(loaded.tree.node_count(), nodes);
    }

    #[test]
    fn clients_of_apaches_servers_change_the_digest_as_they_do_there() {
        // Only the parent is part of the digest, so that an ordinary node gives the same one.
        let [reserved, ordinary] = [SECRET_NODE, "/zookeeper/ordinary"].map(|path| {
            let mut database = Database::new();
            apply(&mut database, 0, create(path, DATA));
            let created = database.digest();
            apply(&mut database, 7, Txn::Delete { path: path.into() });
            let deleted = database.digest();
            let create_again = Txn::CreateContainer {
                path: path.into(),
                data: None,
                acl: access_list().into(),
                parent_cversion: 2,
            };
            apply(&mut database, 7, create_again);
            [created, deleted, database.digest()]
        });
        assert_eq!(reserved, ordinary);
    }

    #[test]
    fn a_list_of_another_node_that_the_secrets_node_has_in_a_snapshot_stays() {
        let list = vec![Acl { perms: Perms::ALL, id: Id::new("sasl", "alice") }];
        let mut database = Database::new();
        // Snapshots begin with the newest child, so that this server loads the other node last.
        let replaced = SECRET_NODE.replace('s', "S");
        for path in ["/zookeeper/other", &replaced] {
            let txn = Txn::Create {
                path: path.to_owned().into(),
                data: None,
                acl: list.clone().into(),
                ephemeral: false,
                parent_cversion: 0,
            };
            apply(&mut database, 7, txn);
        }
        let mut bytes = snapshot(&database);
        let at = bytes.windows(replaced.len()).position(|window| window == replaced.as_bytes());
        let at = at.unwrap();
        bytes[at..at + replaced.len()].copy_from_slice(SECRET_NODE.as_bytes());
        let loaded = read_snapshot(&mut &bytes[..]).unwrap();
        assert_eq!(loaded.tree.get("/zookeeper/other").unwrap().acl()[..], list[..]);
    }
}
