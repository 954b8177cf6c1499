//! Gives a member intact files with a wrong tree, as faulty memory would. The member must notice that
//! by the digests, and take the leader's tree.

use super::ensemble::Ensemble;
use super::plan::{DATA_DIR, Plan};
use super::timeline;
use harness::wire::{Decoder, Encoder, code, op};
use harness::{Context as _, Outcome};
use std::path::Path;
use zk_protocol::client::OpCode;
use zk_protocol::ids::{SessionId, WallMs, Xid};
use zk_protocol::txn::{Txn, TxnEntry, TxnHeader};
use zk_storage::{SnapshotOptions, VERSION_DIR, inspect, save_snapshot};
use zk_tree::Watches;

/// The node that is wrong. It has no data in the right tree, and no client uses it.
pub(super) const CANARY: &str = "/canary";

/// The member must have ended.
pub(super) fn start_with_wrong_tree(
    plan: &Plan,
    ensemble: &mut Ensemble,
    member: usize,
) -> Outcome {
    let (host, log_dir) = (ensemble.members[member].host, plan.log_dir());
    timeline::record(format_args!("ROUND in which {} has a wrong tree", host.name()));

    // The snapshot must not be ahead of the durable log.
    host.sync();
    let written = host.call(move || write_wrong_snapshot(Path::new(log_dir)));
    written.ok_or("the writer of the wrong snapshot has crashed")??;
    ensemble.members[member].ensure_running();
    Ok(())
}

/// Runs on the member's host.
fn write_wrong_snapshot(log_dir: &Path) -> Outcome {
    let data_dir = Path::new(DATA_DIR);
    let database = inspect(data_dir, log_dir).context("read the member's files")?;
    let mut database = database.ok_or("the member has no data")?;

    let zxid = database.last_processed();
    let header = TxnHeader {
        client_id: SessionId(1),
        cxid: Xid(1),
        zxid,
        time: WallMs(0),
        op: OpCode::SET_DATA,
    };
    let txn =
        Txn::SetData { path: CANARY.into(), data: Some(b"wrong".as_slice().into()), version: 1 };
    database.apply(&TxnEntry { header, txn, digest: None }, &mut Vec::new(), &mut Watches::new());

    let (dir, options) = (data_dir.join(VERSION_DIR), SnapshotOptions::default());
    save_snapshot(&dir, zxid, &database.freeze(), options).context("write the wrong snapshot")?;
    Ok(())
}

pub(super) fn wait_for_right_tree(ensemble: &Ensemble, member: usize) -> Outcome {
    ensemble.wait_for(|| {
        let mut client = ensemble.connect_as_superuser(member).context("connect")?;
        let reply = client.ask(op::GET_DATA, &Encoder::default().string(CANARY).boolean(false).0);
        let reply = reply.context("read the canary")?;

        let is_right = reply.error == code::OK
            && Decoder(&reply.body).buffer().context("decode the canary")?.is_empty();
        if is_right { Ok(()) } else { Err(format!("member{} keeps its wrong tree", member + 1)) }
    })
}
