//! What a restore would write, and the command that does it.

use super::widgets::{command, grouped, notice, slot};
use super::{Context, Outcome};
use crate::address::{Address, Page, Part};
use maud::{Html, html};
use zk_commands::text::{count, printable};
use zk_commands::undo::preview_restore;
use zk_protocol::client::describe::cut;

pub(super) fn frame(address: &Address) -> Html {
    html! {
        div.heading {
            h1 { "Plan for " span.path { (printable(address.path())) } }
            a.button href=(address.about(Page::History, address.path())) { "History of this subtree" }
        }
        (slot(address, Part::Plan, None))
    }
}

pub(super) async fn preview(context: &Context<'_>) -> Outcome {
    let options = context.address.restore.as_deref().unwrap_or_default().split_whitespace();
    let arguments =
        Vec::from_iter(options.chain(["--", context.address.path()]).map(str::to_owned));
    let preview = preview_restore(context.target.clone(), &arguments).await?;
    let mut summary = preview.summary.lines();

    Ok(html! {
        section.card {
            p.lead { (summary.next().unwrap_or_default()) }
            @for note in summary { p.muted { (note) } }
            @if preview.discarded > 0 {
                (notice("error", &format!(
                    "The command will refuse: it would discard other clients' later writes to {}, which are listed \
                     under \"discard\". An application that relies on them can lose data. Undo only an accident \
                     from the history, or stop those clients and add --discard-later-writes.",
                    count(preview.discarded, "node")
                )))
            }
            @for problem in &preview.problems { (notice("warning", problem)) }
            @if let Some(line) = &preview.command {
                p { "The console writes nothing. Run this in a terminal; it asks before it writes." }
                (command(line))
            }
        }
        @for list in &preview.lists {
            section.card {
                h2 { (list.action) span.muted { (grouped(list.count)) } }
                table { tbody { @for (path, details) in &list.lines { tr {
                    th.wide scope="row" { code { (printable(&cut(path))) } }
                    td.wide { (printable(details)) }
                } } } }
                @if list.count > list.lines.len() { p.muted { "With --dry-run, the command lists all." } }
            }
        }
    })
}
