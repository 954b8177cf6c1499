//! The parts of a running member that the four-letter words, the AdminServer and the metrics port use.

use super::configuration::ShownConfiguration;
use super::maintenance::Maintenance;
use crate::status::{MemberStatus, SharedStatus};
use parking_lot::{Mutex, RwLock};
use std::sync::Arc;
use std::time::Instant;
use tokio::sync::Semaphore;
use zk_archive::Archiver;
use zk_frontend::Frontend;
use zk_metrics::{Report, ReportCache};

/// The number of [`AdminContext::slow_word_permits`].
const SLOW_WORDS_MAX: usize = 4;
/// The number of [`AdminContext::listing_word_permits`].
const LISTING_WORDS_MAX: usize = 2;

/// What the commands read and control.
pub struct AdminContext {
    pub(crate) frontend: Arc<Frontend>,
    /// What the engine publishes.
    pub status: Arc<SharedStatus>,
    pub(crate) configuration: RwLock<ShownConfiguration>,
    pub(crate) maintenance: Option<Arc<dyn Maintenance>>,
    /// Set if this member has `archive.url`.
    pub(crate) archiver: Option<Arc<Archiver>>,
    /// Reads the metrics of the disk and the certificates. May block.
    pub(crate) engine_metrics: Box<dyn Fn() -> Report + Send + Sync>,
    pub(crate) slow_metrics: ReportCache,
    /// When the AdminServer last read the end of a snapshot that it sent.
    pub(crate) last_backup: Mutex<Option<Instant>>,
    /// `/ready` fails until then, because `zabra leave` has announced a stop.
    pub(crate) stop_expected_until: Mutex<Option<Instant>>,
    /// The value of `gtmk` and `stmk`. It has no effect: it selects what Java logs.
    pub(crate) trace_mask: Mutex<i64>,
    /// For four-letter words that wait for the disk or the engine.
    pub(crate) slow_word_permits: Arc<Semaphore>,
    /// For four-letter words with long answers.
    pub(crate) listing_word_permits: Arc<Semaphore>,
}

impl AdminContext {
    /// The context of a member without a disk.
    #[must_use]
    pub fn new(frontend: Arc<Frontend>) -> Self {
        let server_id = frontend.config.server_id;
        AdminContext {
            frontend,
            status: SharedStatus::new(MemberStatus { server_id, ..MemberStatus::default() }),
            configuration: RwLock::default(),
            maintenance: None,
            archiver: None,
            engine_metrics: Box::new(Report::default),
            slow_metrics: ReportCache::default(),
            last_backup: Mutex::new(None),
            stop_expected_until: Mutex::new(None),
            // Source: `ZooTrace.java` traceMask.
            trace_mask: Mutex::new(306),
            slow_word_permits: Arc::new(Semaphore::new(SLOW_WORDS_MAX)),
            listing_word_permits: Arc::new(Semaphore::new(LISTING_WORDS_MAX)),
        }
    }

    /// What `conf` prints, line by line.
    pub(super) fn configuration_lines(&self) -> Vec<(String, String)> {
        let client_port = self.status.read().client_port;
        self.configuration.read().lines(client_port)
    }
}
