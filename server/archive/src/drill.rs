//! Restores the newest moment for a test, and records the result in the archive. Archivers report it
//! from there, so a drill needs no connection to the ensemble.

use crate::records::FailedDrill;
use crate::{Archive, Result, Survey};
use std::time::Instant;
use zk_admin_api::archive::DrillReport;
use zk_os::now;
use zk_storage::timeline::{RestoreError, rehearse};

impl Archive {
    /// Builds the tree of `latest` in memory, and compares its digest with the one that the ensemble
    /// recorded. That takes as much memory as a member's tree.
    pub fn drill(&self, started: Instant) -> std::result::Result<DrillReport, RestoreError> {
        let rehearsal = rehearse(self)?;
        Ok(DrillReport {
            time: now(),
            duration_seconds: started.elapsed().as_secs_f64(),
            at: rehearsal.position,
            compared_at: rehearsal.compared_at,
            nodes: rehearsal.nodes as u64,
        })
    }
}

impl Survey {
    /// Records the result of a drill, or the text of its error.
    pub fn record_drill(&self, result: std::result::Result<&DrillReport, String>) -> Result<()> {
        let (writer, after) = (self.objects.new_writer()?, self.last_record_time());
        match result {
            Ok(report) => self.objects.put_record(writer, report, after),
            Err(error) => self.objects.put_record(writer, &FailedDrill { error }, after),
        }
    }

    /// The last drill that has passed, and the error of a later one.
    pub fn last_drills(&self) -> Result<(Option<DrillReport>, Option<String>)> {
        let passed = self.records.iter().rfind(|name| name.is::<DrillReport>());
        let failed = self.records.iter().rfind(|name| name.is::<FailedDrill>());
        let failed = failed.filter(|failed| passed.is_none_or(|passed| passed.time < failed.time));

        let mut damage = Vec::new();
        let passed = self.objects.read_records(passed.into_iter(), &mut damage)?.pop();
        let failed =
            self.objects.read_records::<FailedDrill>(failed.into_iter(), &mut damage)?.pop();
        let error = failed.map(|(_, failed)| failed.error);
        Ok((passed.map(|(_, report)| report), error.or(damage.first().map(ToString::to_string))))
    }
}
