//! Small logs for tests.

use super::{LogOptions, TxnLog, read_log};
use std::path::Path;
use std::time::Duration;
use zk_protocol::client::OpCode;
use zk_protocol::ids::{SessionId, WallMs, Xid, Zxid};
use zk_protocol::jute::Record;
use zk_protocol::txn::{Txn, TxnEntry, TxnHeader};

pub(crate) const OPTIONS: LogOptions = LogOptions {
    pre_alloc_bytes: 8192,
    force_sync: true,
    size_limit_bytes: None,
    fsync_warning_threshold: Duration::from_secs(60),
};

pub(super) fn payload(zxid: Zxid, data_len: usize) -> Vec<u8> {
    TxnEntry {
        header: TxnHeader {
            client_id: SessionId(7),
            cxid: Xid(1),
            zxid,
            time: WallMs(1_000),
            op: OpCode::SET_DATA,
        },
        txn: Txn::SetData {
            path: "/a".into(),
            data: Some(vec![0x42; data_len].into()),
            version: 1,
        },
        digest: None,
    }
    .to_vec()
}

pub(crate) fn append(log: &mut TxnLog, zxids: impl IntoIterator<Item = i64>) {
    for zxid in zxids {
        let zxid = Zxid(zxid);
        log.append(zxid, &payload(zxid, (zxid.0 % 40) as usize)).unwrap();
    }
    log.commit().unwrap();
}

pub(crate) fn open(dir: &Path) -> TxnLog {
    open_with(dir, OPTIONS)
}

pub(super) fn open_with(dir: &Path, options: LogOptions) -> TxnLog {
    let mut reader = read_log(dir, Zxid::ZERO).unwrap();
    let last = reader.by_ref().last().map_or(Zxid::ZERO, |entry| entry.unwrap().0);
    TxnLog::open(dir, options, last, reader.torn()).unwrap()
}
