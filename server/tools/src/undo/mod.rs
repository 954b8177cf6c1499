//! The tools `history` and `restore`. A member streams a subtree of an old snapshot and the changes
//! since then (`server/src/admin/history.rs`); the tools replay them.

mod apply;
mod history;
mod nodes;
mod plan;
mod restore;

pub(crate) use history::HistoryCommand;
pub(crate) use restore::RestoreCommand;

use crate::process::{Exit, Failure};
use crate::target::{Location, MemberAddress, Target, TargetError, TargetOptions};
use crate::text::{explain, printable, shell_quoted};
use futures::future::join_all;
use std::collections::VecDeque;
use std::io;
use std::time::Duration;
use url::form_urlencoded::byte_serialize;
use zk_admin_api::archive::ArchiveReport;
use zk_admin_api::commands::HasSession;
use zk_admin_api::history::Item;
use zk_admin_api::member::MemberReport;
use zk_client::RequestError;
use zk_os::Progress;
use zk_protocol::ids::{SessionId, Zxid};
use zk_protocol::paths;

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
    #[error("the restore is incomplete: {}. To finish it, run restore with {}", explain(.0), .1)]
    Interrupted(RequestError, String),
    #[error(
        "the restore is incomplete: {}. Raise the quota with the shell's setquota. To finish it, run restore with {}",
        explain(.0), .1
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

fn execute(tool: impl Future<Output = Outcome>) -> Result<(), Failure> {
    // The worker reads kubectl's output while this thread waits for an answer or a full pipe.
    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    let runtime = runtime.worker_threads(1).enable_all().build();
    let result = runtime.map_err(UndoError::Io).and_then(|it| it.block_on(tool));
    result.map_err(|error| Failure::new(Exit::Failed, error))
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
struct ReachableMembers {
    target: Target,
    /// With their pages `/member`. The member whose disk reaches back furthest is first.
    members: Vec<(MemberAddress, MemberReport)>,
    /// Why the other members are missing.
    errors: Vec<String>,
}

impl ReachableMembers {
    async fn find(options: TargetOptions<impl Location>) -> Outcome<Self> {
        let target = options.resolve().await?;
        if target.has_chroot() {
            return Err(UndoError::Chroot);
        }
        let all = target.members().await?;
        let pages = join_all(all.iter().map(|it| target.member_report(it))).await;
        let (mut members, mut errors) = (Vec::new(), Vec::new());
        for (member, page) in all.into_iter().zip(pages) {
            match page {
                Ok(page) => members.push((member, page)),
                Err(error) => errors.push(error.to_string()),
            }
        }
        members.sort_by_key(|(_, page)| {
            let oldest = page.disk.as_ref().and_then(|disk| disk.undo_from);
            oldest.map_or(Zxid(i64::MAX), |oldest| oldest.zxid)
        });
        Ok(ReachableMembers { target, members, errors })
    }

    /// Fails unless the session belongs to these members' ensemble.
    async fn confirm_session(&self, session: SessionId) -> Outcome {
        /// The member that has the connection knows the session at once, but it may not be listed.
        const DELAYS_MS: [u64; 3] = [0, 200, 2000];
        let url = format!("/commands/has_session?id={}", session.0);
        for delay_ms in DELAYS_MS {
            tokio::time::sleep(Duration::from_millis(delay_ms)).await;
            for (member, _) in &self.members {
                let page = self.target.get_protected::<HasSession>(member, &url).await;
                if page.is_ok_and(|page| page.exists) {
                    return Ok(());
                }
            }
        }
        Err(UndoError::OtherEnsemble(self.target.name()))
    }

    fn has_reached_epoch_of(&self, zxid: Zxid) -> bool {
        let mut pages = self.members.iter().map(|(_, page)| page);
        pages.any(|page| page.current_epoch >= zxid.epoch())
    }

    fn archives(&self) -> impl Iterator<Item = &ArchiveReport> {
        self.members.iter().filter_map(|(_, page)| page.archive.as_ref())
    }

    /// From where the archive has no gap.
    fn archive_start(&self) -> Option<Zxid> {
        self.archives().find_map(|archive| match archive.gaps.last() {
            Some(gap) => Some(gap.until.zxid),
            None => Some(archive.restorable?.from.zxid),
        })
    }

    /// All disks, and then the archive. True stands for the member's archive.
    fn sources(&self) -> impl Iterator<Item = (&MemberAddress, bool)> {
        let disks = self.members.iter().map(|(member, _)| (member, false));
        // Without `canContinue`, the archive may be another ensemble's.
        let mut members = self.members.iter();
        let archive = members.find(|(_, page)| {
            page.serving && page.archive.as_ref().is_some_and(|it| it.can_continue)
        });
        disks.chain(archive.map(|(member, _)| (member, true)))
    }

    /// Reads from the first source that has the whole history, or else from one with a gap after the
    /// moment. Each attempt begins with [`Item::Snapshot`].
    async fn read_history(&self, path: &str, query: &str, mut visit: impl FnMut(Item)) -> Outcome {
        let serving = self.members.iter().filter(|(_, page)| page.serving);
        let zxids = serving.map(|(_, page)| page.last_zxid);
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
        let failure = self.archives().find_map(|archive| Some(&archive.error.as_ref()?.message));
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
