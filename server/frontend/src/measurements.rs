//! Records the metrics of clients' requests.

use crate::connection::RequestQueue;
use std::time::Instant;
use zk_metrics::{METRICS, Sample, age_ms, ms, namespace};
use zk_protocol::client::OpCode;
use zk_protocol::client::watches::read_path;
use zk_protocol::jute::Reader;
use zk_protocol::txn::{Txn, TxnEntry};

/// A reply's xid, zxid and error.
const REPLY_HEADER_BYTES: usize = 16;

/// Records the latencies of a sampled read, and its bytes for the namespace of its path.
#[cold]
pub(crate) fn record_read(
    sample: Sample,
    op: OpCode,
    body: &[u8],
    arrived: Instant,
    reply_bytes: usize,
) {
    let now = Instant::now();
    METRICS.read_final_proc_time_ms.add_sample(sample, ms(now - sample.at));
    METRICS.read_commitproc_time_ms.add_sample(sample, ms(sample.at - arrived));
    METRICS.readlatency.add_sample(sample, ms(now - arrived));
    // A refused read has no result. It must not add a label for a node that does not exist.
    if let result_bytes @ 1.. = reply_bytes.saturating_sub(REPLY_HEADER_BYTES)
        && op.is_node_read()
        && let Ok(path) = read_path(&mut Reader::new(body))
        && let Some(label) = namespace(&path)
    {
        let bytes = (path.len() + result_bytes) as f64;
        METRICS.read_per_namespace.add_labelled(label, sample.weight, bytes);
    }
}

/// Records the latencies and the written bytes of a sampled transaction.
#[cold]
pub(crate) fn record_applied(sample: Sample, entry: &TxnEntry) {
    METRICS.write_final_proc_time_ms.add_elapsed_ms(sample);
    METRICS.propagation_latency.add_sample(sample, age_ms(entry.header.time));
    record_written_bytes(sample, &entry.txn);
}

/// Adds the bytes of a change's path and data to its namespace. A failed multi counts nothing.
fn record_written_bytes(sample: Sample, txn: &Txn) {
    let (path, data) = match txn {
        Txn::Create { path, data, .. }
        | Txn::CreateContainer { path, data, .. }
        | Txn::CreateTtl { path, data, .. }
        | Txn::SetData { path, data, .. } => (path, data.as_ref()),
        Txn::Delete { path } => (path, None),
        Txn::Multi { txns } if !txns.iter().any(|(op, _)| *op == OpCode::ERROR) => {
            return txns.iter().for_each(|(_, txn)| record_written_bytes(sample, txn));
        }
        _ => return,
    };
    if let Some(label) = namespace(path) {
        let bytes = (path.len() + data.map_or(0, |data| data.len())) as f64;
        METRICS.write_per_namespace.add_labelled(label, sample.weight, bytes);
    }
}

/// Counts the requests of a connection that has ended.
pub(crate) fn record_stale(queue: &RequestQueue) {
    let reads = queue.count_reads();
    METRICS.stale_requests.add(queue.len());
    METRICS.stale_requests_dropped.add(reads);
    METRICS.stale_replies.add(queue.len() - reads);
}
