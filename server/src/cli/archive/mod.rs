//! `zabra archive`: lists, verifies, restores and creates archives.

mod change;
mod check;
mod input;
mod list;
mod restore;

pub(super) use input::warn;
pub(super) use restore::describe_changes;

use super::disk::run_listing;
use clap::Subcommand;
use input::Warnings;
use std::process::ExitCode;

#[derive(Subcommand)]
pub(super) enum ArchiveCommand {
    /// Print the moments that can be restored, the gaps between them, and the snapshots.
    ///
    /// Exits with 3 if anything is missing, or if the archive has a fork. Only `verify` checks the
    /// content of snapshots.
    List(list::List),
    /// Download an archive, and list all damage and what can still be restored.
    ///
    /// Exits with 1 if anything is damaged or missing, unless it has expired, and at a fork. Exits
    /// with 3 if the archive may be another ensemble's.
    Verify(check::Verify),
    /// Restore the newest moment in memory, and compare its digest with the ensemble's.
    ///
    /// It needs as much memory as a member's tree. It records the result in the archive, from where
    /// the archiving member reports it within a minute.
    Drill(check::Drill),
    /// Create the data directory of a new ensemble from a moment of the past.
    ///
    /// Zabra and Apache ZooKeeper 3.9 can start from the result. For several members, restore
    /// once and copy the directory version-2 to each of them. Exits with 3 if it has restored the
    /// data with warnings.
    Restore(restore::Restore),
    /// Create an archive from the data directory of a stopped server, this one or Apache's.
    Import(change::Import),
    /// End a fork: make one branch the one that `latest` and a rebuild restore.
    ///
    /// The other branches can still be restored with --branch, until the retention has passed since
    /// their ends. Then they are deleted.
    Choose(change::Choose),
    /// Delete the name of a backup, so that its snapshot expires like any other.
    DeleteBackup(change::DeleteBackup),
}

impl ArchiveCommand {
    pub(super) fn execute(self) -> ExitCode {
        super::create_private_files();
        let warnings = &Warnings::default();
        run_listing(|out| match self {
            Self::List(list) => list.run(warnings, out),
            Self::Verify(verify) => verify.run(out),
            Self::Drill(drill) => drill.run(out),
            Self::Restore(restore) => restore.run(warnings, out),
            Self::Import(import) => import.run(warnings, out),
            Self::Choose(choose) => choose.run(out),
            Self::DeleteBackup(delete) => delete.run(out),
        })
    }
}
