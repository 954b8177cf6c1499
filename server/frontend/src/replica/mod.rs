//! This member's copy of the data, and its clients' watches.

mod quota_counts;

use crossbeam_utils::CachePadded;
use parking_lot::{Mutex, MutexGuard, RwLock, RwLockReadGuard, RwLockWriteGuard};
use std::mem;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::Instant;
use zk_config::ClientConfig;
use zk_metrics::METRICS;
use zk_os::low_priority::drop_on_thread;
use zk_protocol::ids::{ConnId, Zxid};
use zk_tree::{Database, Watches};

/// Watches that are restored or removed while the locks are held once.
pub(crate) const WATCHES_AT_ONCE: usize = 1_000;

/// Sessions, nodes and watches. Every request waits for these locks, so hold them only briefly.
/// Fields that change with every write have their own cache lines.
pub struct Replica {
    database: CachePadded<RwLock<Database>>,
    /// The database's last processed zxid, for pings, which must not wait for the database's lock.
    applied: CachePadded<AtomicI64>,
    watches: Mutex<Watches>,
    is_counting_quotas: AtomicBool,
}

impl Replica {
    pub(crate) fn new(database: Database, config: &ClientConfig) -> Self {
        Replica {
            applied: CachePadded::new(database.last_processed().0.into()),
            database: RwLock::new(database).into(),
            watches: Mutex::new(empty_watches(config)),
            is_counting_quotas: AtomicBool::new(false),
        }
    }

    /// Locks the database for reading.
    #[inline]
    pub fn read(&self) -> RwLockReadGuard<'_, Database> {
        self.database.read()
    }

    /// Locks the database for a change that is no transaction.
    #[inline]
    pub fn write(&self) -> RwLockWriteGuard<'_, Database> {
        self.database.write()
    }

    /// Replaces the database, for instance by the leader's snapshot. Only while not serving.
    pub fn replace(&self, database: Database) {
        self.publish_applied(&database);
        let old = mem::replace(&mut *self.write(), database);
        drop_on_thread(old);
    }

    /// The last processed zxid, read without a lock.
    #[inline]
    pub fn applied(&self) -> Zxid {
        Zxid(self.applied.load(Ordering::Acquire))
    }

    /// Updates [`Replica::applied`] from the locked database.
    pub(crate) fn publish_applied(&self, db: &Database) {
        self.applied.store(db.last_processed().0, Ordering::Release);
    }

    /// Locks the watches.
    pub fn watches(&self) -> MutexGuard<'_, Watches> {
        self.watches.lock()
    }

    /// The watches, for reads that may not need them.
    pub(crate) fn lazy_watches(&self) -> LazyWatches<'_> {
        LazyWatches { watches: &self.watches, guard: None }
    }

    /// Removes all watches. Another thread frees their memory.
    pub(crate) fn clear_watches(&self, config: &ClientConfig) {
        let old = mem::replace(&mut *self.watches(), empty_watches(config));
        drop_on_thread(old);
    }

    /// Removes the watches of a connection that has ended. A million take about a second, so it yields
    /// between batches, as a connection does that restores them.
    pub(crate) async fn remove_watches(&self, conn: ConnId) {
        let started = Instant::now();
        let has_watches = self.watches().has_any(conn);
        METRICS.add_dead_watcher_stall_time.add_ms_since(started);
        if !has_watches {
            return;
        }
        METRICS.dead_watchers_queued.add(1);
        let remove_batch = || {
            let mut watches = self.watches();
            let has_more = watches.remove_some(conn, WATCHES_AT_ONCE);
            // A thread that applies transactions may wait for this lock while it holds the
            // database's write lock, so it gets the lock first.
            MutexGuard::unlock_fair(watches);
            has_more
        };
        while remove_batch() {
            tokio::task::yield_now().await;
        }
        METRICS.dead_watchers_cleared.add(1);
        METRICS.dead_watchers_cleaner_latency.add_ms_since(started);
    }
}

fn empty_watches(config: &ClientConfig) -> Watches {
    let mut watches = Watches::new();
    watches.set_limits(config.watches(), &config.limits);
    watches
}

/// The watches, locked from their first use until this is dropped.
pub(crate) struct LazyWatches<'a> {
    watches: &'a Mutex<Watches>,
    guard: Option<MutexGuard<'a, Watches>>,
}

impl LazyWatches<'_> {
    pub(crate) fn lock(&mut self) -> &mut Watches {
        self.guard.get_or_insert_with(|| self.watches.lock())
    }

    pub(crate) fn unlock(&mut self) {
        self.guard = None;
    }
}
