//! Counts subtrees with a quota that are too large to be counted in a transaction.

use super::Replica;
use std::iter;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread;
use zk_os::low_priority;
use zk_tree::Database;

impl Replica {
    /// Starts a thread that counts the subtrees that wait in `db`, unless one is running.
    pub(crate) fn count_quotas(self: &Arc<Self>, db: &Database) {
        if !db.has_recounts() || self.is_counting_quotas.swap(true, Ordering::AcqRel) {
            return;
        }
        let replica = Arc::clone(self);
        let work = move || replica.count_subtrees();
        if let Err(error) = thread::Builder::new().name("quotas".into()).spawn(work) {
            // The next transaction retries.
            self.is_counting_quotas.store(false, Ordering::Release);
            tracing::warn!(%error, "can't start a thread to count the nodes below a quota; will retry");
        }
    }

    /// Counts each subtree in its own frozen view, to keep views short-lived: while one exists, the
    /// database copies what it changes.
    fn count_subtrees(&self) {
        loop {
            let subjects = {
                let mut db = self.database.write();
                let subjects = db.take_recounts();
                if subjects.is_empty() {
                    // Reset under the lock, so that the next transaction starts a new thread.
                    self.is_counting_quotas.store(false, Ordering::Release);
                    return;
                }
                subjects
            };
            let mut subjects = subjects.into_iter();
            while let Some(subject) = subjects.next() {
                let recount = self.database.write().begin_recount(subject.clone());
                let Some(recount) = recount else {
                    continue;
                };
                // The counting thread has a low priority, so only the current thread takes locks.
                let counted = low_priority::spawn("quota-count", || recount.run());
                match counted.map(thread::JoinHandle::join) {
                    Ok(Ok(counted)) => self.database.write().finish_recount(&counted),
                    Ok(Err(_)) => tracing::error!("counting the nodes below a quota failed"),
                    Err(error) => {
                        tracing::warn!(%error, "can't start a thread to count the nodes below a quota; will retry");
                        // The next transaction retries.
                        let mut db = self.database.write();
                        db.recount_later(iter::once(subject).chain(subjects));
                        self.is_counting_quotas.store(false, Ordering::Release);
                        return;
                    }
                }
            }
        }
    }
}
