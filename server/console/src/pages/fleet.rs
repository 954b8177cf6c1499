//! All ZooKeeperClusters, with those that need a person first.

use super::Outcome;
use super::widgets::{bar, notice, or_dash, slot, tone};
use crate::address::{Address, Page, Part};
use crate::ensembles::Ensembles;
use crate::vitals::AGE_MAX;
use jiff::Timestamp;
use maud::{Html, html};
use zabra_api::status::UpdateState;
use zk_commands::cluster::{Backup, Overview, summarize};
use zk_commands::doctor::{CERTIFICATE_DAYS_MIN, Severity};
use zk_commands::target::Fleet;
use zk_commands::text::{count, format_bytes, format_duration, printable};

const REFRESH_SECONDS: u64 = 5;
/// A drill runs daily.
const DRILL_AGE_MS_MAX: u64 = 2 * 86_400_000;

pub(super) fn frame(address: &Address) -> Html {
    html! { h1 { "Fleet" } (slot(address, Part::Fleet, Some(REFRESH_SECONDS))) }
}

pub(super) async fn table(address: &Address, ensembles: &Ensembles) -> Outcome {
    let Fleet::Clusters(clusters) = &ensembles.fleet else {
        return Ok(notice("info", "Only `kubectl zk ui` has a fleet."));
    };
    let targets = clusters.list().await?;
    if targets.is_empty() {
        return Ok(notice(
            "info",
            "There is no ZooKeeperCluster here. Create one with `kubectl apply`.",
        ));
    }

    let mut rows = Vec::new();
    for (status, target) in summarize(&targets).await.into_iter().zip(targets) {
        let vitals = ensembles.vitals.of(&target.name());
        let health = health(&status, vitals.as_deref());
        rows.push((health, status, vitals, target));
    }
    rows.sort_by_key(|((severity, _), .., target)| (severity.is_none(), *severity, target.name()));
    ensembles.vitals.refresh(rows.iter().map(|(.., target)| target.clone()).collect());
    let unwell = rows.iter().filter(|((severity, _), ..)| severity.is_some()).count();

    Ok(html! {
        p.lead {
            (count(rows.len(), "ensemble")) ". "
            @match unwell { 0 => "All is well.", 1 => "One needs attention.", _ => { (unwell) " need attention." } }
        }
        div.card.flush { table {
            thead { tr {
                th { "Ensemble" } th { "Health" } th.number { "Voters" } th { "Version" } th { "Memory" } th { "Disk" }
                th { "Backup" } th { "Last drill" } th { "Certificates" }
            } }
            tbody { @for ((severity, reason), status, vitals, target) in &rows {
                @let link = Address { ensemble: Some(target.name()), ..address.to(Page::Ensemble) };
                tr {
                    th scope="row" { a href=(link) { (printable(&target.name())) } }
                    td.wide {
                        span.state.(tone(*severity)) {
                            @match (status.severity, severity) {
                                (None, Some(_)) => "Needs attention",
                                _ => (printable(status.summary())),
                            }
                        }
                        @if let Some(reason) = reason { small { (printable(reason)) } }
                    }
                    td.number { (or_dash(status.status.ready_replicas)) " of " (or_dash(status.status.replicas)) }
                    (cells(status, vitals.as_deref()))
                }
            } }
        } }
        p.muted {
            "Memory and disk are those of the fullest member. They and the certificates are read from the members, \
             a few ensembles at a time, every " (format_duration(AGE_MAX.as_millis() as u64)) ". An ensemble's own page \
             also has the risks that doctor finds."
        }
    })
}

/// The severity, and the most important reason for it. The status is newer than the members' `vitals`, so
/// these add only what the status can't know.
fn health(status: &Overview, vitals: Option<&Overview>) -> (Option<Severity>, Option<String>) {
    let worst = status.conditions.first().filter(|condition| condition.severity().is_some());
    let warning = status.status.warnings.iter().flatten().next();
    let waits =
        status.status.blocked_by.iter().flatten().map(|check| format!("; {}", check.message));
    let is_held =
        status.status.update.as_ref().is_some_and(|update| update.state == UpdateState::Held);
    let reason = (worst.map(|condition| condition.message.clone() + &String::from_iter(waits)))
        .or(status.stale.as_ref().map(|why| format!("The status is stale: {why}")))
        .or(warning.map(|warning| warning.message.clone()));
    let (severity, problem) = match (status.severity, vitals.and_then(certificate_days)) {
        (Some(Severity::Error), _) => return (status.severity, reason),
        (_, Some(..0)) => (Severity::Error, "A certificate has expired"),
        (None, Some(..CERTIFICATE_DAYS_MIN)) => (Severity::Warning, "A certificate expires soon"),
        (None, _) if has_old_drill(status) => {
            (Severity::Warning, "No drill has restored the backup for days")
        }
        (None, _) if is_held => (Severity::Warning, "An update is held back"),
        _ => return (status.severity, reason),
    };
    (Some(severity), Some(problem.to_owned()))
}

fn has_old_drill(status: &Overview) -> bool {
    status.backup() != Backup::None && status.drill_age_ms() > Some(DRILL_AGE_MS_MAX)
}

/// The whole days until the first certificate expires.
fn certificate_days(vitals: &Overview) -> Option<i64> {
    let ends = vitals.certificates_expire.values().filter_map(|end| end.parse::<Timestamp>().ok());
    Some((ends.min()?.as_second() - vitals.now.as_second()).div_euclid(86_400))
}

fn cells(status: &Overview, vitals: Option<&Overview>) -> Html {
    let members = || vitals.into_iter().flat_map(|vitals| &vitals.members);
    let memory = members().filter_map(|member| member.memory.as_ref());
    let memory = memory.map(|memory| (memory.used_bytes, memory.limit_bytes));
    let disks = members().filter_map(|member| member.disk_size_bytes.zip(member.disk_free_bytes));
    let disks = disks.map(|(size, free)| (size.saturating_sub(free), size));
    let unread = vitals.and_then(|vitals| vitals.not_read.get("members"));
    let missing = html! {
        span.muted title=[unread] {
            @match (vitals, unread) { (None, _) => "reading…", (_, Some(_)) => "no access", _ => "–" }
        }
    };
    let (backup, drill) = (status.backup(), status.drill_age_ms());

    html! {
        td {
            (or_dash(status.status.version.as_ref()))
            @if let Some(update) = &status.status.update {
                small.warning title=(update.message) {
                    "Update to " (printable(&update.release)) ": " (format!("{:?}", update.state))
                }
            }
        }
        td { (fullest(memory).unwrap_or(missing.clone())) }
        td { (fullest(disks).unwrap_or(missing.clone())) }
        td.warning[matches!(backup, Backup::Behind(_))] { (backup) }
        td.warning[has_old_drill(status)] {
            @match (drill, backup) {
                (Some(age), _) => { (format_duration(age)) " ago" }
                (None, Backup::None) => "–",
                (None, _) => "none yet",
            }
        }
        @match vitals.and_then(certificate_days) {
            Some(..0) => td.error { "expired" },
            Some(days) => td.warning[days < CERTIFICATE_DAYS_MIN] { (count(days as usize, "day")) " left" },
            None if members().any(|member| member.connections.is_some()) => td.muted { "no TLS" },
            None => td { (missing) },
        }
    }
}

/// The used bytes and the size with the highest ratio.
fn fullest(all: impl Iterator<Item = (u64, u64)>) -> Option<Html> {
    let (used, size) =
        all.max_by_key(|(used, size)| used.saturating_mul(1000).checked_div(*size))?;
    Some(html! {
        (format_bytes(used))
        @if size > 0 { span.muted { " of " (format_bytes(size)) } (bar(used as f64, size as f64, true)) }
    })
}
