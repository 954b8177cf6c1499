//! `zabra txnlog trim`: cuts off the end of a transaction log.
//! Source: `TxnLogToolkit.java` `chop` and `recover`. Unlike `recover`, it never corrects the
//! checksum of a damaged record.

use super::disk::PrintError;
use clap::Args;
use serde_json::json;
use std::io::Write;
use std::path::{Path, PathBuf};
use zk_commands::arguments::{Output, Printing};
use zk_protocol::ids::Zxid;
use zk_storage::{
    StorageError, copy_log_start, lock_directory_of, read_log_file, truncate_log_file,
};

#[derive(Args)]
pub(super) struct Trim {
    /// The log file. Stop its server first.
    file: PathBuf,
    /// The last transaction to keep, as a hexadecimal zxid. Default: the last one before the first
    /// damaged record.
    #[arg(long, value_name = "ZXID", value_parser = zk_commands::arguments::zxid)]
    to: Option<Zxid>,
    /// The file for the trimmed log. Default: the name of the log file with .trimmed appended.
    #[arg(long, value_name = "FILE", conflicts_with = "in_place")]
    into: Option<PathBuf>,
    /// Trim the log file itself instead of writing a copy.
    #[arg(long)]
    in_place: bool,
    #[command(flatten)]
    printing: Printing,
}

/// The part of a log to keep.
struct KeptPart {
    first: Zxid,
    last: Zxid,
    transactions: u64,
    bytes: u64,
    /// The damage after it, if any.
    problem: Option<String>,
}

impl Trim {
    /// Trims the log or writes a trimmed copy, and prints what was kept. Always returns true: a log
    /// that can't be trimmed is an error.
    pub(super) fn write(&self, out: &mut dyn Write) -> Result<bool, PrintError> {
        let _lock = self.in_place.then(|| lock_directory_of(&self.file)).transpose()?;
        let kept = find_kept_part(&self.file, self.to)?;
        if let Some(to) = self.to
            && kept.last != to
        {
            let found = match (&kept.problem, kept.transactions) {
                (Some(problem), _) => {
                    format!("the log is damaged before that transaction: {problem}")
                }
                (None, 0) => "the log has no earlier transactions".into(),
                (None, _) => format!("the log has {} to {}", kept.first, kept.last),
            };
            return Err(PrintError::Usage(format!(
                "{}: transaction {to} is not in this log; {found}",
                self.file.display()
            )));
        }
        let target = if self.in_place {
            truncate_log_file(&self.file, kept.bytes)?;
            self.file.clone()
        } else {
            let target = self.into.clone().unwrap_or_else(|| {
                let mut name = self.file.as_os_str().to_owned();
                name.push(".trimmed");
                name.into()
            });
            copy_log_start(&self.file, kept.bytes, &target)?;
            target
        };
        let is_deleted = self.in_place && kept.transactions == 0;
        match self.printing.output {
            Output::Text => {
                writeln!(
                    out,
                    "{}: {} transactions, {} to {}",
                    target.display(),
                    kept.transactions,
                    kept.first,
                    kept.last
                )?;
                if let Some(problem) = kept.problem {
                    writeln!(out, "left out: {problem}")?;
                }
                if is_deleted {
                    writeln!(out, "deleted the file, because it has no transaction left")?;
                }
            }
            Output::Json => {
                let line = json!({
                    "file": target.display().to_string(),
                    "transactions": kept.transactions,
                    "first": kept.first.to_string(),
                    "last": kept.last.to_string(),
                    "bytes": kept.bytes,
                    "leftOut": kept.problem,
                    "deleted": is_deleted,
                });
                writeln!(out, "{line}")?;
            }
        }
        Ok(true)
    }
}

/// Reads the log up to the transaction `to`, the first damaged record or its end, whichever comes
/// first.
fn find_kept_part(file: &Path, to: Option<Zxid>) -> Result<KeptPart, StorageError> {
    let mut reader = read_log_file(file);
    let mut kept = KeptPart {
        first: Zxid::ZERO,
        last: Zxid::ZERO,
        transactions: 0,
        // The length of the header.
        bytes: 16,
        problem: None,
    };
    while let Some(entry) = reader.next() {
        match entry {
            Ok((zxid, _)) => {
                if to.is_some_and(|to| zxid > to) {
                    return Ok(kept);
                }
                if kept.transactions == 0 {
                    kept.first = zxid;
                }
                kept.last = zxid;
                kept.transactions += 1;
                kept.bytes = reader.position().map_or(kept.bytes, |(_, end)| end);
            }
            Err(StorageError::LogDamaged { offset, problem, .. }) => {
                kept.problem = Some(format!("from byte {offset} on: {problem}"));
                return Ok(kept);
            }
            Err(other) => return Err(other),
        }
    }
    if let Some(tail) = reader.torn().last() {
        kept.problem = Some(format!("from byte {} on: {}", tail.offset, tail.reason));
    }
    Ok(kept)
}
