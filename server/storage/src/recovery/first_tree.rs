//! The tree of a disk that has never had a transaction.

use super::{RecoverOptions, Recovered};
use crate::error::StorageError;
use crate::files::directories::Directories;
use crate::files::{self, epochs};
use crate::log::watermark;
use crate::snapshot::list_snapshots;
use zk_protocol::client::{Acl, Id, OpCode, Perms};
use zk_protocol::ids::{Epoch, SessionId, WallMs, Xid, Zxid};
use zk_protocol::txn::{Txn, TxnEntry, TxnHeader};
use zk_tree::{Database, Tree, Watches};

/// Only `root_users` may use its first nodes, as after the first start of Bitnami's image. All members
/// create the same tree.
pub(super) fn create(options: &RecoverOptions) -> Database {
    let mut database = Database::with_extended_types(options.extended_types);
    let entry = |user: &String| Acl { perms: Perms::ALL, id: Id::new("sasl", user) };
    let acl = Vec::from_iter(options.root_users.iter().map(entry));
    if acl.is_empty() {
        return database;
    }
    for path in ["/", "/zookeeper", "/zookeeper/quota"] {
        let header = TxnHeader {
            client_id: SessionId(0),
            cxid: Xid(0),
            zxid: Zxid::ZERO,
            time: WallMs(0),
            op: OpCode::SET_ACL,
        };
        // Digests cover the version and not the list, so they reveal a member whose root is open.
        let txn = Txn::SetAcl { path: path.into(), acl: acl.as_slice().into(), version: 1 };
        let entry = TxnEntry { header, txn, digest: None };
        database.apply(&entry, &mut Vec::new(), &mut Watches::default());
    }
    database
}

/// Whether this is the history of a standalone server in which no client has changed a node. A package
/// starts such a server on a member's new disk, which must still count as empty.
pub(crate) fn is_unused(
    directories: &Directories,
    recovered: &Recovered,
) -> Result<bool, StorageError> {
    let (found, new) = (&recovered.database.tree, Database::new().tree);
    let versions = |tree: &Tree| {
        let root = tree.get("/").map(|root| root.stat_persisted());
        root.map(|root| (root.version, root.cversion, root.aversion))
    };
    Ok(recovered.initialized
        && recovered.last_logged.epoch() == Epoch(0)
        && (found.node_count(), versions(found)) == (new.node_count(), versions(&new))
        && !epochs::exist(&directories.snapshots())?)
}

/// Deletes such a history. After each step, the rest is a shorter one.
pub(crate) fn remove(directories: &Directories) -> Result<(), StorageError> {
    files::remove(&directories.logs().join(watermark::WATERMARK_FILE))?;
    let logs = files::list_logs(&directories.logs())?.into_iter().rev().map(|(_, path)| path);
    let snapshots = list_snapshots(&directories.snapshots())?.into_iter().map(|file| file.path);
    logs.chain(snapshots).try_for_each(|path| files::remove(&path).map(drop))
}
