//! `archive restore`.

use super::input::{Input, Opened, Warnings, warn_about};
use super::list::write_origin;
use crate::cli::disk::{PrintError, Verdict};
use crate::data_needs::{logins, missing_settings};
use clap::Args;
use serde_json::json;
use std::cmp::Reverse;
use std::io::Write;
use std::path::PathBuf;
use zk_archive::Scope;
use zk_commands::arguments::{Output, Printing};
use zk_commands::text::{count, printable};
use zk_config::ServerConfig;
use zk_protocol::moment::Moment;
use zk_storage::Directories;
use zk_storage::timeline::{self, RestoreSettings, Restored, Source};

#[derive(Args)]
pub(in crate::cli) struct Restore {
    /// A time (2026-12-17T10:00:00Z), an age ("10 minutes ago"), the zxid of the last transaction
    /// to keep (0x100000a2f), or `latest`.
    #[arg(long, value_name = "MOMENT", value_parser = zk_commands::arguments::moment)]
    at: Moment,
    /// The new dataDir. Its version-2 must be missing or empty.
    #[arg(long, value_name = "DIR")]
    data_dir: PathBuf,
    /// The new dataLogDir, whose version-2 must be missing or empty, too. Default: the dataDir.
    #[arg(long, value_name = "DIR")]
    data_log_dir: Option<PathBuf>,
    /// Only warn if the tree's digest differs from the one that the leader recorded.
    #[arg(long)]
    ignore_digest: bool,
    /// Give all nodes their versions of the moment. By default, a node that was written later gets a
    /// higher version than any that it had, so that stale conditional writes fail. Use this option if
    /// the applications are restored to the same moment.
    #[arg(long)]
    keep_versions: bool,
    #[command(flatten)]
    input: Input,
    #[command(flatten)]
    printing: Printing,
}

/// Describes how the restored tree differs from the original, and what the user has to do about it.
pub(in crate::cli) fn describe_changes(restored: &Restored, names_logins: bool) -> Vec<String> {
    let mut changes = Vec::new();
    let mut tops = Vec::from_iter(&restored.ephemerals);
    tops.sort_by_key(|(_, nodes)| Reverse(**nodes));
    if !tops.is_empty() {
        changes.push(format!(
            "{} did not come back; restart the clients that had them under {}",
            count(restored.ephemerals.values().sum(), "ephemeral node"),
            list_first(tops.iter().map(|(top, nodes)| format!("{top} ({nodes})")))
        ));
    }
    if restored.raised_versions > 0 {
        changes.push(format!(
            "raised the versions of {} with later writes, so that stale conditional writes fail; \
             if an application stores versions in its data, as ClickHouse does, restore again with \
             --keep-versions (on Kubernetes, restoreFrom.versions: Keep)",
            count(restored.raised_versions, "node")
        ));
    }
    let logins = logins(&restored.tree);
    if names_logins && !logins.is_empty() {
        changes.push(format!(
            "passwords and certificates are not restored; check that these users can log in: {}",
            list_first(logins.into_iter())
        ));
    }
    changes
}

/// Joins the first few items with commas, and says how many more there are.
fn list_first(items: impl ExactSizeIterator<Item = String>) -> String {
    const SHOWN: usize = 8;
    let rest = (items.len() > SHOWN).then(|| format!("and {} more", items.len() - SHOWN));
    printable(&Vec::from_iter(items.take(SHOWN).chain(rest)).join(", "))
}

impl Restore {
    pub(super) fn run(
        self,
        warnings: &Warnings,
        out: &mut dyn Write,
    ) -> Result<Verdict, PrintError> {
        let defaults = ServerConfig::without_file(&[])
            .map_err(|error| PrintError::Usage(error.to_string()))?;
        let logs = self.data_log_dir.as_ref().unwrap_or(&self.data_dir);
        let target = Directories::open(&self.data_dir, logs, true)?;
        // Before the archive is listed, which can take long.
        timeline::begin_restore(&target)?;
        let (source, origin): (Box<dyn Source>, _) = match self.input.open(warnings)? {
            Opened::Files(source) => (source, None),
            Opened::Archive(survey, branch, expectation) => {
                let archive = branch.at(&survey, self.at)?;
                warn_about(&archive, Scope::Newest, &expectation, warnings)?;
                let origin = archive.origin().cloned();
                (Box::new(archive), origin)
            }
        };
        let settings = RestoreSettings {
            ignores_digest: self.ignore_digest,
            keeps_versions: self.keep_versions,
        };
        let restored = timeline::restore(&*source, self.at, &target, settings, &|warning| {
            warnings.add(warning)
        })?;
        let needed =
            missing_settings(&restored.tree, restored.tree.largest_data_bytes(), &defaults);
        match self.printing.output {
            Output::Text => {
                writeln!(out, "{restored}")?;
                write_origin(origin.as_ref(), &source.ranges()?, out)?;
                for change in describe_changes(&restored, true) {
                    writeln!(out, "{change}")?;
                }
                for setting in &needed {
                    writeln!(out, "the data needs {setting}")?;
                }
            }
            Output::Json => {
                let line = json!({
                    "origin": origin,
                    "at": restored.position,
                    "startZxid": restored.start.to_string(),
                    "nodes": restored.tree.node_count(),
                    "closedSessions": restored.closed_sessions,
                    "missingEphemerals": restored.ephemerals,
                    "raisedVersions": restored.raised_versions,
                    "neededLogins": logins(&restored.tree),
                    "neededSettings": needed,
                    "warnings": warnings.0,
                });
                writeln!(out, "{line}")?;
            }
        }
        Ok(warnings.verdict())
    }
}
