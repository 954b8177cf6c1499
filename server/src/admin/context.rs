//! The parts of a running member that the four-letter words, the AdminServer and the metrics port use.

use super::maintenance::Maintenance;
use std::sync::Arc;
use tokio::sync::Semaphore;
use zk_archive::Archiver;
use zk_frontend::Service;
use zk_metrics::{Report, ReportCache};

/// The number of [`AdminContext::slow_word_permits`].
const SLOW_WORDS_MAX: usize = 4;
/// The number of [`AdminContext::listing_word_permits`].
const LISTING_WORDS_MAX: usize = 2;

/// What the commands read and control.
pub struct AdminContext {
    pub(crate) service: Arc<Service>,
    pub(crate) maintenance: Option<Arc<dyn Maintenance>>,
    /// Set if this member has `archive.url`.
    pub(crate) archiver: Option<Arc<Archiver>>,
    /// Reads the metrics of the disk and the certificates. May block.
    pub(crate) engine_metrics: Box<dyn Fn() -> Report + Send + Sync>,
    pub(crate) slow_metrics: ReportCache,
    /// For four-letter words that wait for the disk or the engine.
    pub(crate) slow_word_permits: Arc<Semaphore>,
    /// For four-letter words with long answers.
    pub(crate) listing_word_permits: Arc<Semaphore>,
}

impl AdminContext {
    /// The context of a member without a disk.
    #[must_use]
    pub fn new(service: Arc<Service>) -> Self {
        AdminContext {
            service,
            maintenance: None,
            archiver: None,
            engine_metrics: Box::new(Report::default),
            slow_metrics: ReportCache::default(),
            slow_word_permits: Arc::new(Semaphore::new(SLOW_WORDS_MAX)),
            listing_word_permits: Arc::new(Semaphore::new(LISTING_WORDS_MAX)),
        }
    }
}

impl std::ops::Deref for AdminContext {
    type Target = Arc<Service>;

    fn deref(&self) -> &Arc<Service> {
        &self.service
    }
}
