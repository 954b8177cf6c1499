//! Changes of nodes: as marks on a time axis, and as a list with the difference of each.

use super::widgets::time;
use crate::address::{Address, Page};
use crate::difference::difference;
use maud::{Html, html};
use zk_commands::gzip::{Packing, UNPACKED_BYTES_MAX, unpack};
use zk_commands::text::printable;
use zk_commands::undo::{Change, Client, data};
use zk_protocol::client::describe::{acl_texts, cut};
use zk_protocol::ids::Zxid;
use zk_protocol::moment::format_time;

/// Once the newer changes of a page have this much content, the others only link to their differences.
const COMPARED_BYTES_MAX: usize = 4 << 20;

/// Oldest first.
type Changes = [(Change, Option<Client>)];

fn kind(change: &Change) -> &'static str {
    match (&change.before, &change.after) {
        (None, _) => "created",
        (_, None) => "deleted",
        _ => "changed",
    }
}

/// A lane for each kind of change. Each mark leads to its row in the [`list`].
pub(super) fn axis(changes: &Changes) -> Html {
    const LANES: [&str; 3] = ["created", "changed", "deleted"];
    let times = || changes.iter().map(|(change, _)| change.at.time);
    let Some((first, last)) = times().min().zip(times().max()) else { return html! {} };
    let x = |change: &Change| {
        let part =
            change.at.time.0.abs_diff(first.0) as f64 / last.0.abs_diff(first.0).max(1) as f64;
        format!("{:.2}%", 1.0 + 98.0 * part)
    };
    html! { div.axis {
        @for lane in LANES {
            span.muted { (lane) }
            svg.(lane) aria-hidden="true" {
                line x1="0" x2="100%" y1="50%" y2="50%" {}
                @for (index, (change, _)) in changes.iter().enumerate().filter(|(_, (change, _))| kind(change) == lane) {
                    a href=(format!("#change-{index}")) tabindex="-1" {
                        circle cx=(x(change)) cy="50%" r="5" { title { (printable(&cut(&change.path))) } }
                    }
                }
            }
        }
        div.ends.muted { span { (format_time(first)) } span { "the changes listed below" } span { (format_time(last)) } }
    } }
}

/// The newest change first.
pub(super) fn list(address: &Address, changes: &Changes) -> Html {
    let mut compared_bytes = 0;
    html! { div.changes { @for (index, (change, client)) in changes.iter().enumerate().rev() {
        @let Change { at, path, .. } = change;
        // A gap's position is before its changes.
        @let earlier = Zxid(at.zxid.0.saturating_sub(client.is_some().into()));
        details id=(format!("change-{index}")) open[address.alone == Some(true) && index + 1 == changes.len()] {
            summary {
                @if client.is_some() { (time(at.time)) } @else { span { "in a gap" } }
                span.tag.(kind(change)) { (kind(change)) }
                span.what { code { (printable(&cut(path))) } " " span.muted { (printable(&change.describe())) } }
                span.who { (client.as_ref().map_or("unknown", |client| &client.name)) }
            }
            @let alone = Address { alone: Some(true), ..address.about(Page::History, path) };
            @if compared_bytes < COMPARED_BYTES_MAX {
                (compare(change, &mut compared_bytes))
            } @else {
                p { a href=(Address { until: Some(at.zxid.to_string()), ..alone.clone() }) { "Show the difference" } }
            }
            p.links {
                span.muted { (change.operation) " " code { (at.zxid) } @if let Some(session) = change.session { ", session " code { (session) } } }
                a href=(address.tree_at(path, earlier)) { "The tree before" }
                @if client.is_some() { a href=(address.tree_at(path, at.zxid)) { "The tree after" } }
                a href=(alone) { "All changes of this node" }
            }
        }
    } } }
}

/// How the data and the ACL differ. Adds the size of the contents to `compared_bytes`.
fn compare(change: &Change, compared_bytes: &mut usize) -> Html {
    let states = [&change.before, &change.after].map(Option::as_ref);
    let stored = states.map(|node| node.map_or(&[][..], data));
    let [(before, before_packing), (after, after_packing)] = stored.map(unpack);
    for (content, packing) in [(&before, before_packing), (&after, after_packing)] {
        let is_whole = matches!(packing, Packing::Plain | Packing::Gzip);
        *compared_bytes += if is_whole { content.len() } else { UNPACKED_BYTES_MAX };
    }
    let lists = states.map(|node| node.map(|node| acl_texts(&node.acl).join("\n")));
    html! {
        @if stored[0] != stored[1] {
            @if let Some(remark) = after_packing.remark().or(before_packing.remark()) { p.muted { "Data: " (remark) } }
            (difference(&before, &after))
        }
        @if let [Some(before), Some(after)] = &lists && before != after {
            p.muted { "ACL" }
            (difference(before.as_bytes(), after.as_bytes()))
        }
    }
}
