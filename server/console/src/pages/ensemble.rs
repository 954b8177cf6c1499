//! One ensemble: what the operator does, the members and their load, and `doctor`'s findings.

use super::widgets::{command, notice, or_dash, slot, time, tone};
use super::{Context, Outcome};
use crate::address::{Address, Part};
use crate::ensembles::SAMPLE_INTERVAL;
use crate::plot::plot;
use crate::samples::{Event, Samples};
use maud::{Html, html};
use zk_commands::cluster::read_overview;
use zk_commands::doctor::examine;
use zk_commands::process::{Exit, Failure};
use zk_commands::text::{format_bytes, printable};
use zk_commands::top::{MemberRow, number};

const STATUS_SECONDS: u64 = 5;
const EVENTS_MAX: usize = 6;

pub(super) fn frame(address: &Address, has_operator: bool) -> Html {
    html! {
        @if has_operator { (slot(address, Part::Status, Some(STATUS_SECONDS))) }
        (slot(address, Part::Members, Some(SAMPLE_INTERVAL.as_secs())))
        section.card { h2 { "Findings" } (slot(address, Part::Findings, None)) }
    }
}

/// What `status` shows, except for the members' load.
pub(super) async fn status(context: &Context<'_>) -> Outcome {
    let Some(overview) = read_overview(&context.target.refreshed().await?).await else {
        return Ok(notice("info", "This ensemble has no operator."));
    };
    let problems =
        overview.members.iter().filter_map(|member| Some((&member.pod, member.problem.as_ref()?)));
    Ok(html! {
        h1 { span.state.(tone(overview.severity)) { (printable(overview.summary())) } }
        @if let Some(why) = &overview.stale { (notice("warning", &format!("The status is stale: {why}."))) }
        @for (pod, problem) in problems { (notice("error", &format!("Member {pod}: {problem}"))) }
        div.columns {
            section.card {
                h2 { "Conditions" }
                table { tbody { @for condition in &overview.conditions { tr {
                    th scope="row" { span.state.(tone(condition.severity())) { (printable(&condition.name)) } }
                    td { (printable(&condition.status)) }
                    td.wide {
                        (printable(&condition.reason))
                        @if condition.severity().is_some() {
                            small { (printable(&condition.message)) " (since " (condition.last_transition_time) ")" }
                        }
                    }
                } } } }
            }
            section.card {
                h2 { "Operator" }
                dl { @for [label, value] in overview.details() {
                    dt { (label.trim_end_matches(':')) } dd { (printable(&value)) }
                } }
                @if overview.severity.is_some() && let Some(next) = overview.next.first() { (command(next)) }
            }
        }
    })
}

pub(super) async fn members(context: &Context<'_>) -> Outcome {
    let view = context.ensemble.view().await?;
    let samples = context.ensemble.samples.borrow();
    Ok(html! {
        section.card {
            h2 { "Members" }
            table {
                thead { tr {
                    th { "Member" } th { "Role" }
                    @for title in ["Lag", "Requests/s", "Read", "Write", "Fsync", "Clients", "Memory", "Disk free"] {
                        th.number { (title) }
                    }
                } }
                tbody { @for member in &view.members { (row(member)) } }
            }
        }
        (plots(&samples))
    })
}

fn row(member: &MemberRow) -> Html {
    let ms = |value: Option<f64>| value.map(|ms| number(ms) + " ms");
    let cells = [
        member.lag_transactions.map(|lag| format!("{lag} txn")),
        member.requests_per_second.map(number),
        ms(member.read_ms),
        ms(member.write_ms),
        ms(member.fsync_ms),
        member.connections.map(|count| count.to_string()),
        member.memory_bytes.map(format_bytes),
        member.disk_free_bytes.map(format_bytes),
    ];
    let problem = if member.lacks_only_load { None } else { member.problem.as_ref() };
    let tone = match (problem, member.epoch) {
        (Some(_), _) => "error",
        (None, Some(_)) => "good",
        (None, None) => "warning",
    };
    html! { tr {
        th scope="row" { (printable(&member.name)) }
        td.wide {
            span.state.(tone).strong[member.role == "leader"] { (printable(&member.role)) }
            @if let Some(problem) = problem { small { (printable(problem)) } }
        }
        @for cell in cells { td.number { (or_dash(cell)) } }
    } }
}

fn plots(samples: &Samples) -> Html {
    let requests = plot(samples, &[|sample| sample.requests_per_second]);
    let latency = plot(samples, &[|sample| sample.read_ms, |sample| sample.write_ms]);
    html! {
        div.columns {
            figure.card {
                h2 { "Requests per second" }
                @match requests {
                    Some(plot) => (plot),
                    None => p.empty { "Measuring… The plot begins when the console first looks at the ensemble." },
                }
            }
            figure.card {
                h2 { "Latency in ms" span.legend { span.first { "reads" } span.second { "writes" } } }
                @match latency {
                    Some(plot) => (plot),
                    None if samples.all.len() < 2 => p.empty { "Measuring…" },
                    None => p.empty { "No latency was measured yet. That needs requests, and Zabra's server." },
                }
            }
        }
        @if !samples.events.is_empty() {
            ul.events { @for (seen, event) in samples.events.iter().rev().take(EVENTS_MAX) {
                @match event {
                    Event::Election => li.election { (time(*seen)) " a leader was elected" },
                    Event::Restart(name) => li.restart { (time(*seen)) " " (printable(name)) " restarted" },
                }
            } }
        }
    }
}

pub(super) async fn findings(context: &Context<'_>) -> Outcome {
    let target = &context.target.refreshed().await?;
    if !target.has_observer() && target.is_apache().await {
        return Err(Failure::new(Exit::Unavailable, "doctor can't examine Apache's server"));
    }
    let (report, examined) = examine(target).await;
    Ok(html! {
        @match &examined {
            Err(failure) => (notice("error", &failure.message)),
            Ok(()) if report.findings.is_empty() => p { span.state.good { "Nothing is wrong." } },
            Ok(()) => {}
        }
        @for group in report.findings.chunk_by(|a, b| a.advice == b.advice) {
            div.finding {
                @for finding in group { p { span.state.(tone(Some(finding.severity))) { (printable(&finding.problem)) } } }
                p.muted { (group[0].advice) }
                @if let Some(line) = &group[0].command { (command(line)) }
            }
        }
        @for (check, reason) in &report.not_checked { p.muted { "Not checked (" (check.name()) "): " (printable(reason)) } }
        p.muted { "Examined at " (time(zk_os::now())) ". Reload the page to examine again." }
    })
}
