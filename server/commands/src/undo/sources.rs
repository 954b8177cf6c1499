//! The members' disks and the archive, and the requests that read a part of one of them.

use super::nodes::Nodes;
use super::{Outcome, UndoError};
use crate::process::Exit;
use crate::target::{MemberAddress, Target, TargetError};
use crate::text::printable;
use futures::future::join_all;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::time::Duration;
use url::form_urlencoded::byte_serialize;
use zk_admin_api::commands::HasSession;
use zk_admin_api::history::{Item, Selection};
use zk_admin_api::member::MemberReport;
use zk_os::Progress;
use zk_protocol::ids::{SessionId, Zxid};
use zk_protocol::moment::Position;

/// A member's disk, or the archive as that member reads it.
pub(super) struct Source {
    member: MemberAddress,
    pub(super) is_archive: bool,
}

/// The nodes that a member has now.
#[derive(Default)]
pub(super) struct Current {
    pub(super) nodes: Nodes,
    pub(super) zxid: Zxid,
    pub(super) request_bytes_max: usize,
}

/// The disks and the archive from which an ensemble's history can be read.
pub(super) struct Sources {
    pub(super) target: Target,
    /// The disks, and then the archive.
    pub(super) all: Vec<Source>,
    /// Why other sources are missing.
    pub(super) errors: Vec<String>,
    reports: Vec<MemberReport>,
    /// A transaction that a member must have applied before it is read.
    seen: Zxid,
}

impl Sources {
    /// Asks each member for its report, and lists the usable sources. While any member serves,
    /// members that do not serve are left out.
    pub(super) async fn find(target: Target) -> Outcome<Self> {
        if target.has_chroot() {
            return Err(UndoError::Chroot);
        }
        let members = target.members().await?;
        let pages = join_all(members.iter().map(|member| target.member_report(member))).await;
        // Otherwise there may be an election, which the members wait for.
        let has_quorum = pages.iter().flatten().any(|page| page.serving);
        let (mut all, mut errors, mut reports) = (Vec::new(), Vec::new(), Vec::new());
        let (mut archive, mut archive_error) = (None, None);
        for (member, page) in members.into_iter().zip(pages) {
            match page {
                Err(error) => keep_reason(error, "", &mut errors)?,
                Ok(page) if has_quorum && !page.serving => {
                    errors.push(format!("{} is not part of the quorum", member.name))
                }
                Ok(page) => {
                    match &page.archive {
                        // Only a member that writes the archive knows which branch is its own.
                        // Without a quorum, it may not have begun.
                        Some(status)
                            if status.restorable.is_some()
                                || (status.active && !has_quorum && archive.is_none()) =>
                        {
                            archive = Some(member.clone());
                        }
                        Some(status) => archive_error = status.error.clone().or(archive_error),
                        None => {}
                    }
                    all.push(Source { member, is_archive: false });
                    reports.push(page);
                }
            }
        }
        errors.extend(
            archive_error.map(|error| format!("the archive: {}", printable(&error.message))),
        );
        all.extend(archive.map(|member| Source { member, is_archive: true }));

        let serving = reports.iter().filter(|report| report.serving);
        let applied = Vec::from_iter(serving.map(|report| report.last_zxid));
        let mut sources = Sources { target, all, errors, reports, seen: Zxid::ZERO };
        applied.into_iter().for_each(|zxid| sources.require_applied(zxid));
        Ok(sources)
    }

    /// Makes later reads wait until their member has applied this transaction.
    pub(super) fn require_applied(&mut self, zxid: Zxid) {
        // A zxid with the counter 0 is the start of an epoch, not a transaction.
        if zxid.counter() > 0 {
            self.seen = self.seen.max(zxid);
        }
    }

    pub(super) fn disks(&self) -> impl Iterator<Item = &Source> {
        self.all.iter().filter(|source| !source.is_archive)
    }

    /// Fails unless the session belongs to these members' ensemble.
    pub(super) async fn confirm_session(&self, session: SessionId) -> Outcome {
        /// The member that has the connection knows the session at once, but it may not be listed.
        const DELAYS_MS: [u64; 3] = [0, 200, 2000];
        let url = format!("/commands/has_session?id={}", session.0);
        for delay_ms in DELAYS_MS {
            tokio::time::sleep(Duration::from_millis(delay_ms)).await;
            for Source { member, .. } in self.disks() {
                let page = self.target.get_protected::<HasSession>(member, &url).await;
                if page.is_ok_and(|page| page.exists) {
                    return Ok(());
                }
            }
        }
        Err(UndoError::OtherEnsemble(self.target.name()))
    }

    /// The sessions that watch each node's data. Lacks those of a member that does not answer, or
    /// whose list is too long.
    pub(super) async fn read_watchers(&self) -> BTreeMap<String, Vec<SessionId>> {
        #[derive(Deserialize)]
        struct Page {
            path_to_session_ids: BTreeMap<String, Vec<i64>>,
        }
        let read = |source| self.target.get_protected::<Page>(source, "/commands/watches_by_path");
        let pages = join_all(self.disks().map(|source| read(&source.member))).await;
        let mut watchers = BTreeMap::<_, Vec<_>>::new();
        for (path, sessions) in
            pages.into_iter().flatten().flat_map(|page| page.path_to_session_ids)
        {
            watchers.entry(path).or_default().extend(sessions.into_iter().map(SessionId));
        }
        watchers
    }

    /// Whether an observer reports that Apache's server leads.
    pub(super) fn has_apache_leader(&self) -> bool {
        let mut observations = self.reports.iter().flat_map(|report| &report.observation);
        observations.any(|observation| observation.has_apache_leader)
    }

    /// Whether the zxid is the start of the current epoch or an earlier one.
    pub(super) fn starts_epoch(&self, zxid: Zxid) -> bool {
        let has_reached = |report: &MemberReport| {
            report.current_epoch >= zxid.epoch() || report.last_zxid >= zxid
        };
        zxid.counter() == 0 && self.reports.iter().any(has_reached)
    }

    /// The earliest moment that the archive can restore, if a member reports one.
    pub(super) fn archive_start(&self) -> Option<Position> {
        self.reports.iter().find_map(|report| Some(report.archive.as_ref()?.restorable?.from))
    }

    /// Runs an AdminServer command on `source`, passes each item to `visit`, and shows the
    /// progress. Returns `true` if the stream was complete. If only this source is at fault, adds
    /// the reason to `errors` and returns `false`, so that the caller can try another source.
    pub(super) async fn read(
        &self,
        source: &Source,
        command: &str,
        errors: &mut Vec<String>,
        mut visit: impl FnMut(Item),
    ) -> Outcome<bool> {
        let (url, mut stage) = (format!("/commands/{command}&archive={}", source.is_archive), None);
        let read = self.target.read_items(&source.member, &url, |item| match item {
            Item::Progress(label, done) => match &self.target.progress {
                Some(progress) => drop(progress.send_replace((label, done))),
                None => show_progress(&mut stage, label, done),
            },
            item => visit(item),
        });
        let Err(error) = read.await else { return Ok(true) };
        keep_reason(error, if source.is_archive { "the archive, through " } else { "" }, errors)?;
        Ok(false)
    }

    /// The command that reads a part of the history.
    pub(super) fn query(&self, selection: &Selection, part: &str) -> String {
        let seen = self.seen;
        let Selection { path, recursive, children, context, brief } = selection;
        let path: String = byte_serialize(path.as_bytes()).collect();
        format!(
            "history?part={part}&path={path}&recursive={recursive}&children={children}&context={context}&brief={brief}&seen={seen}"
        )
    }

    /// Reads the selected nodes as they are now, from the first member that can provide them.
    pub(super) async fn read_current(&self, selection: &Selection) -> Outcome<Current> {
        let (query, mut errors) = (self.query(selection, "tree"), self.errors.clone());
        for source in self.disks() {
            let mut current = Current::default();
            let read = self.read(source, &query, &mut errors, |item| match item {
                Item::Node(path, node) => drop(current.nodes.insert(path, node)),
                Item::Current(zxid, bytes_max) => {
                    current.zxid = zxid;
                    current.request_bytes_max = bytes_max.try_into().unwrap_or_default();
                }
                _ => {}
            });
            if read.await? {
                return Ok(current);
            }
        }
        Err(UndoError::Unavailable(errors))
    }
}

/// Adds a source's error to `errors`, unless it is there already. Fails instead for a refused login
/// or a wrong option, because all members would repeat that error.
fn keep_reason(error: TargetError, prefix: &str, errors: &mut Vec<String>) -> Outcome {
    if let Exit::Denied | Exit::Usage = error.exit() {
        return Err(error.into());
    }
    let reason = format!("{prefix}{error}");
    if !errors.contains(&reason) {
        errors.push(reason);
    }
    Ok(())
}

/// Shows that `done` thousandths of the step `label` are complete. `stage` has the current progress
/// bar, its label and its value. Another label or a lower value starts a new bar.
fn show_progress(stage: &mut Option<(Progress, String, i32)>, label: String, done: i32) {
    stage.take_if(|(_, current, shown)| *current != label || *shown > done);
    let (progress, _, shown) = stage.get_or_insert_with(|| (Progress::new(&label, 1000), label, 0));
    progress.advance(done.abs_diff(*shown).into());
    *shown = done;
}
