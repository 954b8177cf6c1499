//! `zabra txnlog`: prints and verifies transaction logs.

use super::Exit;
use super::compare_logs::CompareLogs;
use super::disk::{PrintError, Verdict, run_dump, run_listing, version_dir};
use super::trim::Trim;
use clap::{Args, Subcommand};
use serde_json::{Value, json};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use zk_commands::arguments::{Output, Printing};
use zk_protocol::client::OpCode;
use zk_protocol::ids::Zxid;
use zk_protocol::jute::Record;
use zk_protocol::moment::format_time;
use zk_protocol::txn::{Txn, TxnEntry};
use zk_storage::{
    LogReader, StorageError, gaps_marked_from, list_gaps, list_logs, list_snapshots, read_log,
    read_log_file,
};

#[derive(Subcommand)]
pub(super) enum TxnLog {
    /// Print all transactions with zxid, time, session, cxid, type and path.
    Dump(Dump),
    /// Check that all transactions have the right checksum and that none is missing in between.
    Verify(Verify),
    /// Compare two logs where they overlap. Exits with 1 if they differ.
    Compare(CompareLogs),
    /// Cut off a log after a given transaction, or before the first damaged record.
    Trim(Trim),
}

#[derive(Args)]
pub(super) struct Dump {
    /// A log file, or a directory with log files.
    path: PathBuf,
    /// The first transaction to print, as a hexadecimal zxid. Default: the first one in the log.
    #[arg(long, value_name = "ZXID", value_parser = zk_commands::arguments::zxid)]
    from: Option<Zxid>,
    #[command(flatten)]
    printing: Printing,
}

#[derive(Args)]
pub(super) struct Verify {
    /// A log file, or a directory with log files.
    path: PathBuf,
    /// The dataDir, if the logs are elsewhere. It shows which transactions a leader's snapshot has
    /// replaced.
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    #[command(flatten)]
    printing: Printing,
}

impl TxnLog {
    pub(super) fn execute(self) -> ExitCode {
        match self {
            TxnLog::Dump(dump) => run_dump(|out| dump.write(out)),
            TxnLog::Verify(verify) => run_listing(|out| verify.write(out)),
            TxnLog::Compare(compare) => run_listing(|out| compare.write(out)),
            TxnLog::Trim(trim) => run_listing(|out| trim.write(out)),
        }
    }
}

/// Opens a log file, or the logs in a directory. `from` applies only to a directory: a single file is
/// always read from its start.
pub(super) fn open_log(path: &Path, from: Zxid) -> Result<LogReader, StorageError> {
    if path.is_dir() { read_log(&version_dir(path), from) } else { Ok(read_log_file(path)) }
}

impl Dump {
    /// Prints the transactions and any torn records. Returns whether all printed transactions could be
    /// decoded.
    fn write(&self, out: &mut dyn Write) -> Result<bool, PrintError> {
        let from = self.from.unwrap_or(Zxid(i64::MIN));
        let mut reader = open_log(&self.path, from)?;
        let mut is_whole = true;
        for entry in &mut reader {
            let (zxid, payload) = entry?;
            if zxid < from {
                continue;
            }
            let decoded = TxnEntry::from_slice(&payload);
            is_whole &= decoded.is_ok();
            match decoded {
                Ok(entry) => self.write_entry(&entry, out)?,
                Err(error) => match self.printing.output {
                    Output::Text => writeln!(out, "{zxid} can't be read: {error}")?,
                    Output::Json => {
                        let problem = format!("can't be read: {error}");
                        let line = json!({"zxid": zxid.to_string(), "problem": problem});
                        writeln!(out, "{line}")?;
                    }
                },
            }
        }
        for tail in reader.torn() {
            let (file, at) = (tail.path.display(), tail.offset);
            match self.printing.output {
                Output::Text => writeln!(out, "{file}: torn record at byte {at}: {}", tail.reason)?,
                Output::Json => writeln!(
                    out,
                    "{}",
                    json!({"file": file.to_string(), "unfinishedAt": at, "reason": tail.reason})
                )?,
            }
        }
        Ok(is_whole)
    }

    fn write_entry(&self, entry: &TxnEntry, out: &mut dyn Write) -> std::io::Result<()> {
        let header = &entry.header;
        match self.printing.output {
            Output::Text => writeln!(
                out,
                "{} {} session {} cxid {:#x} {}",
                header.zxid,
                format_time(header.time),
                header.client_id,
                header.cxid.0,
                match entry.is_session_resumed() {
                    true => "resumed on another connection".to_owned(),
                    false => describe(header.op, &entry.txn),
                }
            ),
            Output::Json => {
                let mut line = json!({
                    "zxid": header.zxid.to_string(),
                    "time": header.time.0,
                    "session": header.client_id.to_string(),
                    "cxid": header.cxid.0,
                    "type": op_name(header.op),
                });
                add_details(&entry.txn, &mut line);
                if let Some(digest) = entry.digest {
                    line["digest"] = digest.tree_digest.into();
                }
                writeln!(out, "{line}")
            }
        }
    }
}

/// The type, the path and other short details.
fn describe(op: OpCode, txn: &Txn) -> String {
    let name = op_name(op);
    match txn {
        Txn::Multi { txns } => {
            let parts: Vec<String> = txns.iter().map(|(op, txn)| describe(*op, txn)).collect();
            format!("{name} [{}]", parts.join("; "))
        }
        Txn::CreateSession { timeout_ms } => format!("{name} timeout {timeout_ms} ms"),
        Txn::CloseSession { paths_to_delete } => match paths_to_delete {
            Some(paths) if !paths.is_empty() => format!("{name} deleting {}", paths.join(" ")),
            _ => name,
        },
        Txn::Error { err } => format!("{name} {}", err.0),
        txn => format!("{name} {}", txn.path().unwrap_or_default()),
    }
}

/// Adds a transaction's path and other short details to the JSON object `line`.
fn add_details(txn: &Txn, line: &mut Value) {
    if let Some(path) = txn.path() {
        line["path"] = path.into();
    }
    match txn {
        Txn::Create { data, ephemeral, .. } => {
            line["dataLength"] = data.as_ref().map(|data| data.len()).into();
            line["ephemeral"] = (*ephemeral).into();
        }
        Txn::CreateContainer { data, .. } | Txn::CreateTtl { data, .. } => {
            line["dataLength"] = data.as_ref().map(|data| data.len()).into();
        }
        Txn::SetData { data, version, .. } => {
            line["dataLength"] = data.as_ref().map(|data| data.len()).into();
            line["version"] = (*version).into();
        }
        Txn::SetAcl { version, .. } | Txn::Check { version, .. } => {
            line["version"] = (*version).into();
        }
        Txn::CreateSession { timeout_ms } => line["timeoutMs"] = (*timeout_ms).into(),
        Txn::CloseSession { paths_to_delete } => line["deleted"] = json!(paths_to_delete),
        Txn::Error { err } => line["error"] = err.0.into(),
        Txn::Multi { txns } => {
            let parts = txns.iter().map(|(op, txn)| {
                let mut part = json!({"type": op_name(*op)});
                add_details(txn, &mut part);
                part
            });
            line["parts"] = parts.collect();
        }
        Txn::Delete { .. } => {}
    }
}

/// The name of an operation, as Apache's tools print it. Source: `Request.java` op2String.
fn op_name(op: OpCode) -> String {
    let name = match op {
        OpCode::CREATE => "create",
        OpCode::CREATE2 => "create2",
        OpCode::CREATE_CONTAINER => "createContainer",
        OpCode::CREATE_TTL => "createTTL",
        OpCode::DELETE => "delete",
        OpCode::DELETE_CONTAINER => "deleteContainer",
        OpCode::SET_DATA => "setData",
        OpCode::RECONFIG => "reconfig",
        OpCode::SET_ACL => "setACL",
        OpCode::CHECK => "check",
        OpCode::MULTI => "multi",
        OpCode::CREATE_SESSION => "createSession",
        OpCode::CLOSE_SESSION => "closeSession",
        OpCode::ERROR => "error",
        OpCode(other) => return format!("type {other}"),
    };
    name.to_owned()
}

/// The positions of snapshots that a leader has sent, which replace the transactions before them.
/// `None` if the directory has no snapshots.
fn received_snapshots(dir: &Path) -> Result<Option<Vec<Zxid>>, StorageError> {
    let snapshots = if dir.is_dir() { list_snapshots(dir)? } else { Vec::new() };
    if snapshots.is_empty() {
        return Ok(None);
    }
    // Any snapshot of Apache's server may be one.
    let marked_from = gaps_marked_from(dir)?;
    let unmarked = snapshots.iter().map(|file| file.zxid).filter(|zxid| *zxid <= marked_from);
    Ok(Some(unmarked.chain(list_gaps(dir)?).collect()))
}

impl Verify {
    /// Checks the log, and prints a summary and each problem. The verdict is a failure for damage, and
    /// partial for a gap that a leader's snapshot may have replaced. A torn record at the end is no
    /// damage, because it was never acknowledged.
    fn write(&self, out: &mut dyn Write) -> Result<Verdict, PrintError> {
        let data_dir = version_dir(self.data_dir.as_ref().unwrap_or(&self.path));
        // A member has no log until the first write after its leader's snapshot.
        let is_empty = self.path.is_dir()
            && list_logs(&version_dir(&self.path))?.is_empty()
            && list_gaps(&data_dir)?.is_empty();
        if is_empty || matches!(self.path.try_exists(), Ok(false)) {
            let path = self.path.display();
            return Err(PrintError::NotFound(format!("{path}: found no transaction log")));
        }
        let mut reader = open_log(&self.path, Zxid(i64::MIN))?;
        let (mut first, mut last, mut count) = (None, None::<Zxid>, 0_u64);
        let (mut problems, mut notes) = (Vec::new(), Vec::new());
        let received = received_snapshots(&data_dir)?;
        while let Some(entry) = reader.next() {
            match entry {
                Err(error) => {
                    problems.push(error.to_string());
                    reader.skip_damaged_file();
                }
                Ok((zxid, payload)) => {
                    if let Some(last) = last
                        && reader
                            .previous()
                            .is_some_and(|previous| previous > last && previous.counter() > 0)
                        && !received.iter().flatten().any(|at| last < *at && *at < zxid)
                    {
                        let mut text =
                            format!("transactions between {last} and {zxid} are missing");
                        if received.is_none() {
                            text += "; use --data-dir to check whether a leader's snapshot has replaced them";
                        }
                        let may_be_replaced = received.is_none() && zxid.epoch() > last.epoch();
                        if may_be_replaced {
                            notes.push(text);
                        } else {
                            problems.push(text);
                        }
                    }
                    if let Err(error) = TxnEntry::from_slice(&payload) {
                        problems.push(format!("{zxid} can't be read: {error}"));
                    }
                    first = first.or(Some(zxid));
                    last = Some(zxid);
                    count += 1;
                }
            }
        }
        let torn = reader.torn().last();
        let (first, last) = (first.unwrap_or_default(), last.unwrap_or_default());
        let name = self.path.display();
        match self.printing.output {
            Output::Text => {
                writeln!(out, "{name}: {count} transactions, {first} to {last}")?;
                if let Some(tail) = torn {
                    let (file, at) = (tail.path.display(), tail.offset);
                    writeln!(out, "{file}: torn record at byte {at}: {}", tail.reason)?;
                }
                for note in &notes {
                    writeln!(out, "note: {note}")?;
                }
                for problem in &problems {
                    writeln!(out, "damaged: {problem}")?;
                }
            }
            Output::Json => {
                let line = json!({
                    "path": name.to_string(),
                    "whole": problems.is_empty(),
                    "transactions": count,
                    "first": first.to_string(),
                    "last": last.to_string(),
                    "unfinishedAt": torn.map(|tail| tail.offset),
                    "problems": problems,
                    "notes": notes,
                });
                writeln!(out, "{line}")?;
            }
        }
        let doubt = (!notes.is_empty()).then_some(Exit::Partial);
        Ok(Verdict(if problems.is_empty() { doubt } else { Some(Exit::Failed) }))
    }
}
