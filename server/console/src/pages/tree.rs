//! The tree at one node: its children, what fills it, and a search. Now, or at an earlier moment.

use super::node::{self, refused, valid_path};
use super::widgets::{bar, ensemble_field, grouped, moment, slot, time};
use super::{Context, Outcome};
use crate::address::{Address, Page, Part};
use futures::future::join_all;
use maud::{Html, html};
use zk_commands::process::{Exit, Failure};
use zk_commands::text::{format_bytes, printable};
use zk_commands::undo::{data, kind_name, parse_path, read_past};
use zk_protocol::client::ErrorCode;
use zk_protocol::client::describe::cut;
use zk_protocol::moment::Moment;

const PAGE_ROWS: usize = 100;
const ANCESTORS_MAX: usize = 16;

pub(super) fn frame(address: &Address) -> Html {
    let path = address.path();
    let ancestors = Vec::from_iter(path.match_indices('/').skip(1).map(|(end, _)| &path[..end]));
    let (hidden, ancestors) = ancestors.split_at(ancestors.len().saturating_sub(ANCESTORS_MAX));
    html! {
        div.heading {
            h1.path {
                a href=(visit(address, "/")) aria-label="The root" { "/" }
                @if !hidden.is_empty() { "…/" }
                @for ancestor in ancestors { a href=(visit(address, ancestor)) { (shown_name(ancestor)) } "/" }
                (shown_name(path))
            }
            a.button href=(address.about(Page::History, path)) { "History of this subtree" }
        }
        form action=(Page::Tree.path()) {
            (ensemble_field(address))
            label.grow { "Path" input name="path" value=(path) spellcheck="false"; }
            label { "Search names" input.shortcut type="search" name="search" value=[&address.search] placeholder="Press /"; }
            label { "As it was at" input name="at" value=[&address.at] placeholder="10m, a time or a zxid"; }
            button { "Show" }
        }
        @if address.at.is_some() {
            (slot(address, Part::Past, None))
        } @else {
            div.columns {
                div { (slot(address, Part::Sizes, None)) (slot(address, Part::Children, None)) }
                (slot(address, Part::Node, None))
            }
        }
    }
}

/// Another node at the same moment.
fn visit(address: &Address, path: &str) -> Address {
    Address { at: address.at.clone(), ..address.about(Page::Tree, path) }
}

fn name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or_default()
}

fn shown_name(path: &str) -> String {
    printable(&cut(name(path)))
}

fn child_path(parent: &str, name: &str) -> String {
    format!("{}/{name}", parent.trim_end_matches('/'))
}

/// The children that the address's search and page select.
struct Listing {
    paths: Vec<String>,
    skipped: usize,
    /// On all pages.
    matching: usize,
    all: usize,
}

impl Listing {
    fn new<'a>(address: &Address, names: impl ExactSizeIterator<Item = &'a str>) -> Self {
        let (all, search) =
            (names.len(), address.search.as_deref().unwrap_or_default().to_ascii_lowercase());
        let mut names =
            Vec::from_iter(names.filter(|name| name.to_ascii_lowercase().contains(&search)));
        names.sort_unstable();
        let skipped = address.skip.unwrap_or(0).min(names.len().saturating_sub(1));
        let shown = names.iter().skip(skipped).take(PAGE_ROWS);
        let paths = shown.map(|name| child_path(address.path(), name)).collect();
        Listing { paths, skipped, matching: names.len(), all }
    }

    /// A card with a row for each path. `cells` has the rest of each row, under the `titles`.
    fn card(&self, address: &Address, titles: &[&str], cells: impl Iterator<Item = Html>) -> Html {
        let page = |skip| Address { skip: Some(skip), ..address.clone() };
        let end = self.skipped + self.paths.len();
        html! { section.card {
            h2 {
                "Children"
                span.muted { @if self.matching < self.all { (grouped(self.matching)) " match, of " } (grouped(self.all)) }
            }
            @if self.paths.is_empty() {
                p.muted { @if self.all == 0 { "This node has no children." } @else { "No child's name has this text." } }
            } @else {
                table {
                    thead { tr { th { "Name" } @for title in titles { th.number { (title) } } } }
                    tbody { @for (path, cells) in self.paths.iter().zip(cells) {
                        tr { th.wide scope="row" { a href=(visit(address, path)) { (shown_name(path)) } } (cells) }
                    } }
                }
            }
            @if self.matching > self.paths.len() {
                nav.pages aria-label="Pages of children" {
                    span.muted { (grouped(self.skipped + 1)) " to " (grouped(end)) }
                    @if self.skipped > 0 { a href=(page(self.skipped.saturating_sub(PAGE_ROWS))) { "Previous" } }
                    @if end < self.matching {
                        a href=(page(end)) { "Next" }
                        a href=(page(self.matching.saturating_sub(PAGE_ROWS))) { "Last" }
                    }
                }
            }
        } }
    }
}

pub(super) async fn children(context: &Context<'_>) -> Outcome {
    let (address, session) = (context.address, context.ensemble.session().await?);
    // The node's own part says what is wrong with the path.
    let Ok(path) = valid_path(address) else { return Ok(html! {}) };
    let names = match session.children(path).await {
        Err(error) if error.code == ErrorCode::NO_NODE => return Ok(html! {}),
        children => children.map_err(refused)?.0,
    };
    let listing = Listing::new(address, names.iter().map(String::as_str));
    let stats = join_all(listing.paths.iter().map(|path| session.stat(path))).await;

    let cells = stats.into_iter().map(|stat| html! { @match stat {
        Ok(stat) => {
            td.number { @if stat.ephemeral_owner.0 == 0 { (grouped(stat.num_children)) } @else { span.tag { "ephemeral" } } }
            td.number { (format_bytes(stat.data_length.try_into().unwrap_or(0))) }
            td.number { (time(stat.mtime)) }
        }
        Err(error) => td.number.muted colspan="3" { (error.code) },
    } });
    Ok(listing.card(address, &["Children", "Data", "Changed"], cells))
}

/// The matches of a search, or else the largest children.
pub(super) async fn sizes(context: &Context<'_>) -> Outcome {
    let (address, search) = (context.address, context.address.search.as_deref());
    let Ok(path) = valid_path(address) else { return Ok(html! {}) };
    let survey = context.target.survey(path, search.unwrap_or_default()).await?;
    let total = &survey.total;
    Ok(html! {
        @if search.is_some() {
            section.card {
                h2 { "Found at any depth" span.muted { (grouped(survey.found_count)) } }
                @if survey.found.is_empty() { p.muted { "No name below this node has this text. Values are not searched." } }
                ul.found { @for path in &survey.found { li { a href=(visit(address, path)) { (printable(&cut(path))) } } } }
                @if survey.found_count > survey.found.len() { p.muted { "Only " (survey.found.len()) " are listed." } }
            }
        } @else if !survey.largest.is_empty() {
            section.card {
                h2 { "What fills it" span.muted { (grouped(total.nodes)) " nodes, about " (format_bytes(total.bytes)) " of memory" } }
                table.sizes { tbody { @for child in &survey.largest { tr {
                    th scope="row" { a href=(visit(address, &child_path(path, &child.name))) { (shown_name(&child.name)) } }
                    td.wide { (bar(child.bytes as f64, total.bytes as f64, false)) }
                    td.number { (format_bytes(child.bytes)) }
                    td.number.muted { (grouped(child.nodes)) @if child.nodes == 1 { " node" } @else { " nodes" } }
                } } } }
            }
        }
    })
}

/// The node and its children at the address's moment.
pub(super) async fn past(context: &Context<'_>) -> Outcome {
    let address = context.address;
    let path = &parse_path(address.path()).map_err(|error| Failure::new(Exit::Usage, error))?;
    let at = moment(address.at.as_deref())?.unwrap_or(Moment::Latest);
    let past = read_past(context.target.clone(), path, at).await?;
    // An age such as 10m would name another moment at each click.
    let address = &Address { at: Some(past.position.zxid.to_string()), ..address.clone() };
    let listing = Listing::new(address, past.children.keys().map(|path| name(path)));
    let cells = listing.paths.iter().filter_map(|path| past.children.get(path)).map(|child| {
        html! {
            td.number { (kind_name(child)) }
            td.number { (format_bytes(data(child).len() as u64)) }
        }
    });
    let plan = Address {
        restore: Some(format!("--at {}", past.position.zxid)),
        ..address.about(Page::Plan, path)
    };

    Ok(html! {
        p.notice.warning {
            "This is the past: the tree after transaction " code { (past.position.zxid) } " of " (time(past.position.time)) ". "
            a href=(address.about(Page::Tree, path)) { "Show the present" } " · "
            a href=(plan) { "Plan a return to this moment" }
        }
        @match &past.node {
            Some(node) => div.columns { (listing.card(address, &["Kind", "Data"], cells)) div { (node::past(address, node)) } },
            None => section.card { p.empty { "This node did not exist then." } },
        }
    })
}
