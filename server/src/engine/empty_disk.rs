//! A voter with an empty disk may have acknowledged writes on a disk that it has lost. So it has no vote
//! until a leader has synced it, unless all voters are empty or an administrator asks for it.

use super::EngineError;
use super::replace::run_with_heartbeat;
use super::run_loop::Engine;
use std::path::Path;
use std::time::{Duration, Instant};
use tracing::warn;
use zk_config::EmptyDisk;
use zk_protocol::ids::ServerId;
use zk_zab::OtherVoters;

/// The members of a new ensemble start at different times, so a shorter wait is not logged.
const QUIET_WAIT: Duration = Duration::from_secs(3);

/// What a member has reported about its wait.
pub(super) struct EmptyDiskWait {
    reason: OtherVoters,
    /// `None` once it is logged.
    log_at: Option<Instant>,
}

impl Engine {
    /// Gives an empty disk its vote once that is safe or requested. Until then, says why the member waits.
    pub(super) fn check_empty_disk(&mut self) -> Result<(), EngineError> {
        if self.disk.damage().is_some() {
            // The damage has its own report.
            self.empty_disk_wait = None;
            return Ok(());
        }
        let Some(others) = self.mode.zab().and_then(|zab| zab.other_voters(self.clock.now()))
        else {
            if self.empty_disk_wait.take().is_some() {
                self.status.write().fault = None;
            }
            return Ok(());
        };
        if self.disk.is_loss_accepted() {
            return Err(EngineError::ReloadDisk("an administrator lets the empty disk vote"));
        }

        let (rule, is_default) = {
            let config = self.config.borrow();
            (config.empty_disk(), config.storage.db_autocreate.is_none())
        };
        if rule == EmptyDisk::VotesIfAllAreEmpty && others == OtherVoters::AreEmpty {
            let disk = &self.disk;
            run_with_heartbeat(&self.status, || disk.accept_empty())?;
            return Err(EngineError::ReloadDisk("all voters are empty, so the ensemble is new"));
        }

        let advice = |reason: &OtherVoters| advise(reason, self.disk.directories().data_dir());
        let wait = match &mut self.empty_disk_wait {
            Some(wait) if wait.reason == others => wait,
            wait => {
                // The operator sets the key. It takes a fault for damage, and gives its own advice.
                self.status.write().fault = is_default.then(|| advice(&others));
                let log_at = Some(Instant::now() + QUIET_WAIT);
                wait.insert(EmptyDiskWait { reason: others, log_at })
            }
        };
        if wait.log_at.take_if(|at| *at <= Instant::now()).is_some() {
            warn!("{}", advice(&wait.reason));
        }
        Ok(())
    }
}

/// Why the member waits, and what to do.
fn advise(others: &OtherVoters, data_dir: &Path) -> String {
    let list =
        |ids: &[ServerId]| Vec::from_iter(ids.iter().map(|id| format!("server.{id}"))).join(", ");
    let command = format!("`zabra accept-loss --after 0x0 --data-dir {}`", data_dir.display());
    let reason = match others {
        OtherVoters::HaveData(ids) => format!(
            "the ensemble has data ({}). Start a majority of members with data: their leader sends it here. \
             If too few have it, run {command} on as few empty members as a majority needs. That loses any \
             write which only the missing disks had",
            list(ids)
        ),
        OtherVoters::Unknown(ids) => format!(
            "other members may have data ({}). Start them: a new ensemble forms when all its voters run. \
             To form it without them, run {command} on a majority. That loses their data",
            list(ids)
        ),
        OtherVoters::AreEmpty => format!(
            "db.autocreate is false, or a file of a `reconfig` shows that the ensemble had data. All voters \
             are empty. To form a new ensemble, run {command} on a majority"
        ),
    };
    format!("this member does not vote with its empty disk, because {reason}")
}
