//! `zabra txnlog compare`: compares two transaction logs.

use super::compare::DifferenceCounts;
use super::disk::PrintError;
use super::txnlog::open_log;
use bytes::Bytes;
use clap::Args;
use serde_json::json;
use std::cmp::Ordering;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use zk_commands::arguments::{Output, Printing};
use zk_protocol::ids::Zxid;
use zk_protocol::jute::Record;
use zk_protocol::txn::TxnEntry;
use zk_storage::{LogReader, StorageError};

#[derive(Args)]
pub(super) struct CompareLogs {
    /// A log file, or a directory with log files.
    left: PathBuf,
    /// The log to compare it with, for example of another member or from a backup.
    right: PathBuf,
    #[command(flatten)]
    printing: Printing,
}

/// One of the two logs, read one transaction ahead.
struct Side {
    reader: LogReader,
    next: Option<(Zxid, Bytes)>,
    first: Option<Zxid>,
    last: Option<Zxid>,
}

impl Side {
    fn open(path: &Path) -> Result<Self, StorageError> {
        let mut side =
            Side { reader: open_log(path, Zxid(i64::MIN))?, next: None, first: None, last: None };
        side.advance()?;
        side.first = side.next_zxid();
        Ok(side)
    }

    /// The next transaction, or `None` at the end of the log.
    fn next_zxid(&self) -> Option<Zxid> {
        self.next.as_ref().map(|(zxid, _)| *zxid)
    }

    fn advance(&mut self) -> Result<(), StorageError> {
        self.last = self.next_zxid().or(self.last);
        self.next = self.reader.next().transpose()?;
        Ok(())
    }

    /// The zxids of the first transaction and of the last one that was passed. Zero for an empty log.
    fn range(&self) -> (Zxid, Zxid) {
        (self.first.unwrap_or_default(), self.last.unwrap_or_default())
    }
}

impl CompareLogs {
    /// Prints the differences and a summary. Returns whether the logs agree where they overlap. One may
    /// begin later because of a purge, and one may lag behind the other.
    pub(super) fn write(&self, out: &mut dyn Write) -> Result<bool, PrintError> {
        let (mut left, mut right) = (Side::open(&self.left)?, Side::open(&self.right)?);
        let from = left.first.max(right.first);
        for side in [&mut left, &mut right] {
            while side.next_zxid().is_some_and(|zxid| Some(zxid) < from) {
                side.advance()?;
            }
        }

        let mut same = 0_u64;
        let mut counts = DifferenceCounts::default();
        while let (Some((left_zxid, left_bytes)), Some((right_zxid, right_bytes))) =
            (&left.next, &right.next)
        {
            match left_zxid.cmp(right_zxid) {
                Ordering::Equal => {
                    if left_bytes == right_bytes {
                        same += 1;
                    } else {
                        counts.changed += 1;
                        let parts = changed_parts(left_bytes, right_bytes);
                        self.write_line(*left_zxid, "both", &parts, out)?;
                    }
                    left.advance()?;
                    right.advance()?;
                }
                Ordering::Less => {
                    counts.only_left += 1;
                    self.write_line(*left_zxid, "left", &[], out)?;
                    left.advance()?;
                }
                Ordering::Greater => {
                    counts.only_right += 1;
                    self.write_line(*right_zxid, "right", &[], out)?;
                    right.advance()?;
                }
            }
        }

        // The summary names the last transaction of each log.
        for side in [&mut left, &mut right] {
            while side.next.is_some() {
                side.advance()?;
            }
        }
        self.write_summary(same, counts, [left.range(), right.range()], out)?;
        Ok(counts.are_all_zero())
    }

    /// Prints one difference. `place` is the log that has the transaction: `left`, `right` or `both`.
    /// `parts` names what differs if both have it.
    fn write_line(
        &self,
        zxid: Zxid,
        place: &str,
        parts: &[&str],
        out: &mut dyn Write,
    ) -> io::Result<()> {
        match self.printing.output {
            Output::Text => {
                let mark = match place {
                    "left" => '-',
                    "right" => '+',
                    _ => '~',
                };
                let space = if parts.is_empty() { "" } else { " " };
                writeln!(out, "{mark} {zxid}{space}{}", parts.join(" "))
            }
            Output::Json => writeln!(
                out,
                "{}",
                json!({"zxid": zxid.to_string(), "in": place, "changed": parts})
            ),
        }
    }

    fn write_summary(
        &self,
        same: u64,
        DifferenceCounts { only_left, only_right, changed }: DifferenceCounts,
        [left, right]: [(Zxid, Zxid); 2],
        out: &mut dyn Write,
    ) -> io::Result<()> {
        match self.printing.output {
            Output::Text => writeln!(
                out,
                "{} to {}, {} to {}: {same} the same, {only_left} only left, {only_right} only right, {changed} changed",
                left.0, left.1, right.0, right.1
            ),
            Output::Json => {
                let range = |(first, last): (Zxid, Zxid)| json!({"first": first.to_string(), "last": last.to_string()});
                let line = json!({
                    "left": range(left),
                    "right": range(right),
                    "same": same,
                    "onlyLeft": only_left,
                    "onlyRight": only_right,
                    "changed": changed,
                });
                writeln!(out, "{line}")
            }
        }
    }
}

/// The parts that differ between two transactions with the same zxid.
fn changed_parts(left: &[u8], right: &[u8]) -> Vec<&'static str> {
    let (Ok(left), Ok(right)) = (TxnEntry::from_slice(left), TxnEntry::from_slice(right)) else {
        return vec!["bytes"];
    };
    let differs = [
        ("header", left.header != right.header),
        ("transaction", left.txn != right.txn),
        ("digest", left.digest != right.digest),
    ];
    let differs = differs.into_iter().filter(|(_, differs)| *differs);
    differs.map(|(part, _)| part).collect()
}
