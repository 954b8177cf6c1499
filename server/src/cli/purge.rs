//! `zabra purge`: deletes old snapshots and logs, like Java's zkCleanup. A server may be
//! running in the same directories. Logs that it has not archived yet stay.

use super::disk::DataDirs;
use super::{Exit, fail};
use clap::Args;
use serde_json::json;
use std::process::ExitCode;
use zk_commands::arguments::{Output, Printing};
use zk_storage::retention::read_archived_zxid;
use zk_storage::{StorageError, VERSION_DIR, check_log_dir, delete_quarantined, purge};

#[derive(Args)]
pub(super) struct Purge {
    #[command(flatten)]
    data_dirs: DataDirs,
    /// Number of snapshots to keep, at least 3. Default: autopurge.snapRetainCount, or 3.
    #[arg(short = 'n', long, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(3..))]
    retain: Option<u32>,
    #[command(flatten)]
    printing: Printing,
}

impl Purge {
    pub(super) fn execute(self) -> ExitCode {
        let disk = match self.data_dirs.read() {
            Ok(disk) => disk,
            Err(error) => return fail(Exit::Usage, error),
        };
        match check_log_dir(&disk.data_dir, &disk.log_dir) {
            Ok(()) => {}
            Err(error @ StorageError::LogDirChanged { .. }) => {
                return fail(
                    Exit::Usage,
                    format!("{error}; name the directory with --data-log-dir"),
                );
            }
            Err(error) => return fail(Exit::Failed, error),
        }
        let [snapshots, logs] = [disk.data_dir, disk.log_dir].map(|root| root.join(VERSION_DIR));
        let retain = self.retain.map_or(disk.purge.snap_retain_count, |count| {
            usize::try_from(count).unwrap_or(usize::MAX)
        });
        let purged = read_archived_zxid(&snapshots)
            .and_then(|archived| purge(&snapshots, &logs, retain, archived));
        let purged = purged.and_then(|mut purged| {
            if purged.oldest_kept.is_some() {
                purged.files.extend(delete_quarantined(&snapshots)?);
                purged.files.extend(delete_quarantined(&logs)?);
            }
            Ok(purged)
        });
        match purged {
            Ok(purged) => {
                let files = purged.files.iter().map(|file| file.display().to_string());
                match self.printing.output {
                    Output::Json => {
                        let oldest = purged.oldest_kept.map(|zxid| zxid.to_string());
                        let files: Vec<String> = files.collect();
                        println!("{}", json!({"deleted": files, "oldestKept": oldest}));
                    }
                    Output::Text if purged.files.is_empty() => println!("nothing to delete"),
                    Output::Text => files.for_each(|file| println!("deleted {file}")),
                }
                ExitCode::SUCCESS
            }
            Err(error) => fail(Exit::Failed, error),
        }
    }
}
