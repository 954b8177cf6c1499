//! Starts the archiver's three low-priority threads. One ships the log. The others upload snapshots
//! and verify, so that neither delays the log.

use crate::archiver::{ArchivedMember, Archiver};
use crate::{Location, shipping, store, upkeep};
use std::io;
use std::sync::Arc;
use zk_config::ServerConfig;
use zk_os::low_priority;

impl Archiver {
    /// `None` without `archive.url`. Problems with the archive show only in the status.
    ///
    /// Each thread calls `release_memory` before it sleeps, to return its free memory to the system.
    pub fn start(
        config: &ServerConfig,
        member: Arc<dyn ArchivedMember>,
        release_memory: fn(),
    ) -> io::Result<Option<Arc<Self>>> {
        let Some(location) = Location::of(&config.archive) else {
            return Ok(None);
        };
        store::RELEASE_MEMORY.get_or_init(|| release_memory);
        let archiver = Arc::new(Archiver::new(config, location, member));
        for (name, run) in [
            ("archive-log", shipping::run as fn(&Archiver)),
            ("archive-snap", upkeep::run_snapshots),
            ("archive-verify", upkeep::run_verification),
        ] {
            let archiver = Arc::clone(&archiver);
            low_priority::spawn(name, move || run(&archiver))?;
        }
        Ok(Some(archiver))
    }
}
