//! Who changed a subtree and when, and the likely accidents among those changes.

use super::changes::{axis, list};
use super::widgets::{command, ensemble_field, grouped, moment, notice, slot, time};
use super::{Context, Outcome};
use crate::address::{Address, Page, Part};
use maud::{Html, html};
use zk_commands::process::{Exit, Failure};
use zk_commands::text::printable;
use zk_commands::undo::{Accident, History, HistoryQuery, parse_path};
use zk_protocol::ids::Zxid;
use zk_protocol::moment::Moment;

const CHANGES_MAX: usize = 50;

pub(super) fn frame(address: &Address) -> Html {
    let path = address.path();
    html! {
        div.heading {
            h1 { "History of " span.path { (printable(path)) } }
            a.button href=(address.about(Page::Tree, path)) { "Show in the tree" }
        }
        form action=(Page::History.path()) {
            (ensemble_field(address))
            label.grow { "Path, which need not exist any more" input.shortcut name="path" value=(path) spellcheck="false"; }
            label { "Since" input name="since" value=[&address.since] placeholder="1h, a time or a zxid"; }
            label { "Until" input name="until" value=[&address.until] placeholder="now"; }
            label.check { input type="checkbox" name="alone" value="true" checked[address.alone == Some(true)]; "Only this node" }
            button { "Show" }
        }
        (slot(address, Part::Changes, None))
    }
}

pub(super) async fn changes(context: &Context<'_>) -> Outcome {
    let address = context.address;
    let query = HistoryQuery {
        path: parse_path(address.path()).map_err(|error| Failure::new(Exit::Usage, error))?,
        node_only: address.alone == Some(true),
        since: moment(address.since.as_deref())?,
        until: moment(address.until.as_deref())?.unwrap_or(Moment::Latest),
        limit: CHANGES_MAX,
    };
    let history = query.read(context.target.clone()).await?;

    Ok(html! {
        @if let Some(failure) = &history.failure { (notice("warning", &failure.message)) }
        @if !history.unavailable.is_empty() {
            (notice("warning", &format!(
                "Some sources can't be read, so older changes and the names of clients may be missing:\n{}",
                history.unavailable.join("\n")
            )))
        }
        @if let Some(ancestor) = &history.deleted_ancestor {
            p.notice.info {
                "The ancestor " a href=(address.about(Page::History, ancestor)) { (printable(ancestor)) } " was deleted, too."
            }
        }
        @if !history.accidents.is_empty() {
            section.card {
                h2 { "Likely accidents" span.muted { "the likeliest first" } }
                @for (rank, found) in history.accidents.iter().enumerate() { (accident(address, found, rank == 0)) }
            }
        }
        section.card {
            h2 {
                "Changes"
                span.muted {
                    @if history.total > history.changes.len() { "the last " (history.changes.len()) " of " }
                    (grouped(history.total)) " " (history.period)
                }
            }
            @if history.changes.is_empty() {
                p.empty { "Nothing has changed here in this period." }
            } @else {
                (axis(&history.changes))
                (list(address, &history.changes))
            }
            (further(address, &history))
        }
    })
}

fn accident(address: &Address, accident: &Accident, is_first: bool) -> Html {
    // The first argument is the path.
    let options = accident.arguments.get(1..).unwrap_or_default().join(" ");
    let plan = Address { restore: Some(options), ..address.about(Page::Plan, &accident.root) };
    let before = accident.arguments.last().map(|at| address.tree_at(&accident.root, at));
    html! { div.finding {
        p {
            span.state.warning[accident.doubt.is_none()] {
                strong { (accident.client.as_ref().map_or("An unknown client", |client| &client.name)) } " " (accident.what())
            }
            span.muted { " " (time(accident.start.time)) @if let Some(doubt) = &accident.doubt { ", perhaps " (doubt) } }
            span.links {
                @if let Some(before) = before { a href=(before) { "As it was before" } }
                a href=(plan) { "Plan the undo" }
            }
        }
        @if is_first && accident.doubt.is_none() { (command(&accident.undo)) }
    } }
}

/// Links to earlier changes.
fn further(address: &Address, history: &History) -> Html {
    let zxids = || history.changes.iter().map(|(change, _)| change.at.zxid);
    let has_more = history.is_recent || history.total > history.changes.len();
    // The list may begin in the middle of a transaction, which the next one then repeats.
    let until = match (zxids().next(), zxids().next_back()) {
        (Some(oldest), Some(newest)) if has_more => {
            Some(Zxid(oldest.0 - i64::from(oldest == newest)))
        }
        _ => None,
    };
    html! { nav.pages aria-label="Pages of changes" {
        @if address.until.is_some() { a href=(Address { until: None, ..address.clone() }) { "Newest" } }
        @if let Some(until) = until { a href=(Address { until: Some(until.to_string()), ..address.clone() }) { "Older" } }
        @if let Some(start) = history.archive_start {
            a href=(Address { since: Some(start.zxid.to_string()), ..address.clone() }) {
                "Read the archive, back to " (time(start.time))
            }
        }
    } }
}
