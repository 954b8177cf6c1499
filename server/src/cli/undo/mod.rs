//! The tools `history` and `restore`. A member streams a subtree of an old snapshot and the changes
//! since then (`admin/history.rs`); the tools replay them.

mod apply;
mod history;
mod nodes;
mod plan;
mod restore;

pub(super) use history::History;
pub(super) use restore::Restore;

use super::disk::zxid;
use super::target::{Member, RequestError, Target, TargetError, TargetOptions};
use super::text::{printable, shell_quoted};
use super::{FAILED, fail};
use crate::admin::history_items::Item;
use futures::future::join_all;
use serde_json::Value;
use std::collections::VecDeque;
use std::io;
use std::process::ExitCode;
use std::time::Duration;
use url::form_urlencoded::byte_serialize;
use zk_protocol::ids::{SessionId, Zxid};
use zk_protocol::paths;
use zk_storage::timeline::Progress;

#[derive(Debug, thiserror::Error)]
enum UndoError {
    #[error(transparent)]
    Target(#[from] TargetError),
    #[error("--server must not end with a path here; name the node by its full path")]
    Chroot,
    /// One reason for each attempt.
    #[error("no member can provide this history:\n  {}", .0.join("\n  "))]
    Unavailable(Vec<String>),
    #[error("the history has no transaction {0}; `history` lists the zxids")]
    NoTransaction(Zxid),
    #[error("{0} is in the future")]
    Future(String),
    #[error("{} exists neither now nor at that moment; check the path", printable(.0))]
    NoNode(String),
    #[error(
        "nothing was changed: without a terminal, add --yes to restore or --dry-run to only compare"
    )]
    NeedsConsent,
    #[error("nothing was changed")]
    Declined,
    #[error("the restore is incomplete: {0}. To finish it, run restore with {1}")]
    Interrupted(RequestError, String),
    #[error(
        "the restore is incomplete: {0}. Raise the quota with the shell's setquota. To finish it, run restore with {1}"
    )]
    Quota(RequestError, String),
    #[error(
        "the restore skipped {0}. To try again and overwrite other clients' changes, run restore with {1}"
    )]
    Skipped(String, String),
    #[error(
        "the kept nodes are not restored: session {1} has the ephemeral node {0}. Stop its client. To finish it, run restore with {2}"
    )]
    Kept(String, SessionId, String),
    #[error(
        "nothing was changed: no member at {0} confirms the session that --server opened. --server and --admin must name the same ensemble"
    )]
    OtherEnsemble(String),
    #[error("input or output failed: {0}")]
    Io(#[from] io::Error),
}

type Outcome<T = ()> = Result<T, UndoError>;

fn execute(tool: impl Future<Output = Outcome>) -> ExitCode {
    // The worker reads kubectl's output while this thread waits for an answer or a full pipe.
    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    let runtime = runtime.worker_threads(1).enable_all().build();
    match runtime.map_err(UndoError::Io).and_then(|it| it.block_on(tool)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => fail(FAILED, error),
    }
}

fn parse_path(text: &str) -> Result<String, String> {
    paths::validate(text).map_err(|error| error.to_string())?;
    if paths::is_same_or_below(text, "/zookeeper") {
        return Err("/zookeeper belongs to the ensemble itself".to_owned());
    }
    Ok(text.to_owned())
}

/// `--path` with its value, for a person to copy into a shell.
fn path_option(path: &str) -> String {
    format!("--path {}", shell_quoted(path))
}

fn count_nodes(count: usize) -> String {
    format!("{count} node{}", if count == 1 { "" } else { "s" })
}

/// The members that answer.
struct Members {
    target: Target,
    /// With their pages `/member`. The member whose disk reaches back furthest is first.
    members: Vec<(Member, Value)>,
    /// Why the other members are missing.
    errors: Vec<String>,
}

impl Members {
    async fn find(options: TargetOptions) -> Outcome<Self> {
        let target = options.resolve().await?;
        if target.has_chroot() {
            return Err(UndoError::Chroot);
        }
        let all = target.members().await?;
        let pages = join_all(all.iter().map(|it| target.get::<Value>(it, "/member"))).await;
        let (mut members, mut errors) = (Vec::new(), Vec::new());
        for (member, page) in all.into_iter().zip(pages) {
            match page {
                Ok(page) => members.push((member, page)),
                Err(error) => errors.push(error.to_string()),
            }
        }
        members.sort_by_key(|(_, page)| {
            let oldest = page["disk"]["undoFrom"]["zxid"].as_str();
            oldest.and_then(|text| zxid(text).ok()).unwrap_or(Zxid(i64::MAX))
        });
        Ok(Members { target, members, errors })
    }

    /// Fails unless the session belongs to these members' ensemble.
    async fn confirm_session(&self, session: SessionId) -> Outcome {
        /// The member that has the connection knows the session at once, but it may not be listed.
        const DELAYS_MS: [u64; 3] = [0, 200, 2000];
        let url = format!("/commands/has_session?id={}", session.0);
        for delay_ms in DELAYS_MS {
            tokio::time::sleep(Duration::from_millis(delay_ms)).await;
            for (member, _) in &self.members {
                let page = self.target.get_protected::<Value>(member, &url).await;
                if page.is_ok_and(|page| page["exists"] == true) {
                    return Ok(());
                }
            }
        }
        Err(UndoError::OtherEnsemble(self.target.name()))
    }

    fn has_reached_epoch_of(&self, zxid: Zxid) -> bool {
        let mut pages = self.members.iter().map(|(_, page)| page);
        pages.any(|page| page["currentEpoch"].as_i64() >= Some(zxid.epoch().0))
    }

    /// From where the archive has no gap.
    fn archive_start(&self) -> Option<Zxid> {
        self.members.iter().find_map(|(_, page)| {
            let archive = &page["archive"];
            let gap = archive["gaps"].as_array()?.last();
            let start = gap.map_or(&archive["restorable"]["from"], |gap| &gap["until"]);
            zxid(start["zxid"].as_str()?).ok()
        })
    }

    /// All disks, and then the archive. True stands for the member's archive.
    fn sources(&self) -> impl Iterator<Item = (&Member, bool)> {
        let disks = self.members.iter().map(|(member, _)| (member, false));
        // Without `canContinue`, the archive may be another ensemble's.
        let mut members = self.members.iter();
        let archive = members
            .find(|(_, page)| page["serving"] == true && page["archive"]["canContinue"] == true);
        disks.chain(archive.map(|(member, _)| (member, true)))
    }

    /// Reads from the first source that has the whole history, or else from one with a gap after the
    /// moment. Each attempt begins with [`Item::Snapshot`].
    async fn read_history(&self, path: &str, query: &str, mut visit: impl FnMut(Item)) -> Outcome {
        let serving = self.members.iter().filter(|(_, page)| page["serving"] == true);
        let zxids = serving.filter_map(|(_, page)| zxid(page["lastZxid"].as_str()?).ok());
        // A zxid with the counter 0 is the start of an epoch, not a transaction.
        let seen = zxids.filter(|zxid| zxid.counter() > 0).max().unwrap_or_default().0;
        let path: String = byte_serialize(path.as_bytes()).collect();
        let mut errors = self.errors.clone();
        let mut attempts: VecDeque<_> = self.sources().map(|source| (source, false)).collect();
        while let Some((source @ (member, archive), accepts_gap)) = attempts.pop_front() {
            let url =
                format!("/commands/history?path={path}&seen={seen}&archive={archive}&{query}");
            let (mut stage, mut has_gap) = (None, false);
            let read = self.target.read_items(member, &url, |item| match item {
                Item::Progress(label, done) => show_progress(&mut stage, label, done),
                item => {
                    has_gap |= matches!(item, Item::Incomplete(_));
                    visit(item);
                }
            });
            match read.await {
                Ok(()) if has_gap && !accepts_gap && !attempts.is_empty() => {
                    attempts.push_back((source, true))
                }
                Ok(()) => return Ok(()),
                Err(error @ (TargetError::Stream(..) | TargetError::Unreachable { .. })) => {
                    let source = if archive { "the archive, through " } else { "" };
                    errors.push(format!("{source}{error}"));
                }
                Err(error) => return Err(error.into()),
            }
        }
        let mut pages = self.members.iter().map(|(_, page)| page);
        let failure = pages.find_map(|page| page["archive"]["error"]["message"].as_str());
        errors.extend(failure.map(|text| format!("the archive: {}", printable(text))));
        Err(UndoError::Unavailable(errors))
    }
}

fn show_progress(stage: &mut Option<(Progress, String, i32)>, label: String, done: i32) {
    stage.take_if(|(_, current, shown)| *current != label || *shown > done);
    let (progress, _, shown) = stage.get_or_insert_with(|| (Progress::new(&label, 1000), label, 0));
    progress.advance(done.abs_diff(*shown).into());
    *shown = done;
}
