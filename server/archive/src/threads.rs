//! Starts the archiver's three low-priority threads, and ends its work. One thread ships the log. The
//! others upload snapshots and verify, so that neither delays the log.

use crate::archiver::{ArchivedMember, Archiver};
use crate::{Location, shipping, snapshots, upkeep};
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};
use std::{io, thread};
use tracing::{debug, info, warn};
use zk_config::ServerConfig;
use zk_os::low_priority;
use zk_protocol::ids::Zxid;
use zk_storage::VERSION_DIR;
use zk_storage::retention::write_archived_zxid;

/// How long a member that stops waits for its last uploads. Docker kills it after 10 s.
const LAST_UPLOAD_TIMEOUT: Duration = Duration::from_secs(8);

impl Archiver {
    /// `None` without `archive.url`. Problems with the archive show only in the status.
    pub fn start(
        config: &ServerConfig,
        member: Arc<dyn ArchivedMember>,
    ) -> io::Result<Option<Arc<Self>>> {
        let Some(location) = Location::of(&config.archive) else {
            if let Err(error) = write_archived_zxid(&config.data_dir.join(VERSION_DIR), false, None)
            {
                debug!(%error, "can't tell `purge` that this member has no archive");
            }
            return Ok(None);
        };
        let archiver = Arc::new(Archiver::new(config, location, member));
        for (name, run) in [
            ("archive-log", shipping::run as fn(&Archiver)),
            ("archive-snap", snapshots::run),
            ("archive-verify", upkeep::run),
        ] {
            let archiver = Arc::clone(&archiver);
            low_priority::spawn(name, move || run(&archiver))?;
        }
        Ok(Some(archiver))
    }

    /// Uploads what the archive lacks up to `committed`, the last transaction that the stopped member
    /// has applied while it served. A standby does so too: the archiver may have stopped before it.
    /// Blocks for a few seconds at most, and logs what is missing then.
    pub fn finish(self: Arc<Self>, committed: Zxid) {
        self.stop();
        let (deadline, (sender, events)) = (Instant::now() + LAST_UPLOAD_TIMEOUT, mpsc::channel());
        let mut archived = self.status.lock().archived;
        // The thread that ships the log may be waiting for a request that hangs.
        let started = thread::Builder::new().name("archive-last".into()).spawn(move || {
            let result = shipping::ship_rest(&self, committed, &|zxid| _ = sender.send(Ok(zxid)));
            result.err().into_iter().for_each(|error| _ = sender.send(Err(error.to_string())));
        });

        let mut problem = started.err().map(|error| error.to_string());
        loop {
            match events.recv_timeout(deadline.saturating_duration_since(Instant::now())) {
                Ok(Ok(zxid)) => archived = Some(zxid),
                Ok(Err(error)) => problem = Some(error),
                Err(_) => break,
            }
        }
        let problem = problem.unwrap_or_else(|| "the storage is too slow".to_owned());
        match archived {
            Some(archived) if archived >= committed => {
                info!(zxid = %committed, "the archive has all of this member's transactions")
            }
            Some(after) => {
                warn!(%after, until = %committed, problem, "the archive lacks the last transactions, unless another member has uploaded them; keep this member's disk")
            }
            None => {
                warn!(until = %committed, problem, "the archive may lack the last transactions; keep this member's disk")
            }
        }
    }
}
