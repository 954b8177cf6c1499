//! Sums up the comparisons of digests, and keeps the sums in a file.

use crate::engine::EngineError;
use crate::status::{SharedStatus, used_memory_bytes};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Notify;
use tokio::time::timeout;
use tracing::warn;
use zk_admin_api::observation::Observation;
use zk_protocol::ids::WallMs;
use zk_protocol::moment::Position;
use zk_storage::files;
use zk_tree::DigestChecks;

/// In dataDir.
const FILE: &str = "observation.json";
const MEMORY_INTERVAL: Duration = Duration::from_millis(500);
const STORE_INTERVAL: Duration = Duration::from_secs(10);

/// Adds `count` transactions, which have changed the tree's results from `before` to `after`.
pub(super) fn add_transactions(
    observation: &mut Observation,
    count: usize,
    time: WallMs,
    before: DigestChecks,
    after: DigestChecks,
) {
    observation.transactions += count as u64;
    // A tree that stays wrong after its synchronisation is noticed at the next transaction.
    if after.mismatches > before.mismatches
        && !observation.is_fuzzy
        && let Some(zxid) = after.differs_from
    {
        observation.first_difference.get_or_insert(Position { zxid, time });
    }
    // A wrong node may be deleted, and the digests are then equal again.
    if observation.first_difference.is_none() {
        observation.agreed_transactions += after.matches - before.matches;
    }
}

/// The file with an unlisted observer's [`Observation`].
#[derive(Clone)]
pub(in crate::engine) struct EvidenceFile(PathBuf);

impl EvidenceFile {
    pub(in crate::engine) fn new(data_dir: &Path) -> Self {
        EvidenceFile(data_dir.join(FILE))
    }

    /// A new observation if there is no file. A damaged file is an error, because it may have recorded a
    /// difference.
    pub(in crate::engine) fn read(&self) -> Result<Observation, EngineError> {
        match files::read_text(&self.0)? {
            Some(text) => serde_json::from_str(&text)
                .map_err(|source| EngineError::DamagedEvidence { file: self.0.clone(), source }),
            None => Ok(Observation { since: zk_os::now(), ..Observation::default() }),
        }
    }

    fn write(&self, observation: &Observation) -> Result<(), EngineError> {
        Ok(files::replace(&self.0, serde_json::json!(observation).to_string().as_bytes())?)
    }

    /// Stores the observation in the status. A failure is only logged.
    pub(in crate::engine) async fn store(&self, status: &SharedStatus) {
        let (file, Some(observation)) = (self.clone(), status.read().observation.clone()) else {
            return;
        };
        if let Ok(Err(error)) = tokio::task::spawn_blocking(move || file.write(&observation)).await
        {
            warn!(%error, "can't store the observer's evidence; a restart would lose its last part");
        }
    }

    /// Measures the memory and stores the observation, until it is dropped.
    pub(in crate::engine) async fn run(
        self,
        status: Arc<SharedStatus>,
        urgent_change: Arc<Notify>,
    ) {
        let mut stored_at = Instant::now();
        loop {
            let is_urgent = timeout(MEMORY_INTERVAL, urgent_change.notified()).await.is_ok();
            let used_bytes = used_memory_bytes().unwrap_or(0);
            if let Some(observation) = &mut status.write().observation {
                observation.peak_memory_bytes = observation.peak_memory_bytes.max(used_bytes);
            }
            if is_urgent || stored_at.elapsed() >= STORE_INTERVAL {
                self.store(&status).await;
                stored_at = Instant::now();
            }
        }
    }
}

/// Lets a stopped observer join without a pause at its next start.
pub(crate) fn forget_recent_snapshots(data_dir: &Path) -> Result<(), EngineError> {
    let file = EvidenceFile::new(data_dir);
    file.write(&Observation { recent_snapshots: 0, ..file.read()? })
}

#[cfg(test)]
mod tests {
    use super::*;
    use zk_protocol::ids::Zxid;

    fn checks(matches: u64, mismatches: u64) -> DigestChecks {
        let differs_from = (mismatches > 0).then_some(Zxid(25));
        DigestChecks { matches, mismatches, differs_from, differs_now: false }
    }

    #[test]
    fn after_a_difference_nothing_counts_as_agreement_even_on_a_new_tree() {
        let mut observation = Observation::default();
        for (before, after) in [
            (checks(0, 0), checks(10, 0)),
            (checks(10, 0), checks(19, 1)),
            (checks(0, 0), checks(10, 0)),
        ] {
            add_transactions(&mut observation, 10, WallMs(1), before, after);
        }
        assert_eq!((observation.transactions, observation.agreed_transactions), (30, 10));
        assert_eq!(observation.first_difference.map(|position| position.zxid), Some(Zxid(25)));
    }

    #[test]
    fn a_mismatch_after_a_snapshot_is_a_difference_only_if_it_outlasts_the_synchronisation() {
        let mut observation = Observation { is_fuzzy: true, ..Observation::default() };
        add_transactions(&mut observation, 10, WallMs(1), checks(0, 0), checks(7, 3));
        observation.is_fuzzy = false;
        add_transactions(&mut observation, 10, WallMs(1), checks(7, 3), checks(17, 3));
        assert_eq!((observation.agreed_transactions, observation.first_difference), (17, None));
        add_transactions(&mut observation, 1, WallMs(1), checks(17, 3), checks(17, 4));
        assert!(observation.first_difference.is_some());
    }

    #[test]
    fn a_damaged_file_is_not_taken_for_a_new_observation() {
        let dir = tempfile::tempdir().unwrap();
        let file = EvidenceFile::new(dir.path());
        assert_eq!(file.read().unwrap().transactions, 0);
        std::fs::write(dir.path().join(FILE), "{\"firstDiff").unwrap();
        assert!(matches!(file.read(), Err(EngineError::DamagedEvidence { .. })));
    }
}
