//! The pages. Each has a `frame` without data, and the parts that fill it.
//!
//! `html!` escapes all text. Names and values also pass through `printable`, which shows control characters.

mod changes;
mod clients;
mod ensemble;
mod fleet;
mod history;
mod node;
mod plan;
mod tree;
mod widgets;

use crate::address::{Address, Page, Part};
use crate::ensembles::{Ensemble, Ensembles};
use maud::{DOCTYPE, Html, html};
use std::rc::Rc;
use tokio::sync::watch;
use widgets::notice;
use zk_commands::process::{Exit, Failure};
use zk_commands::target::{Step, Target};
use zk_commands::text::printable;

type Outcome = Result<Html, Failure>;

/// What a part about one ensemble is made from.
struct Context<'a> {
    address: &'a Address,
    ensemble: &'a Ensemble,
    /// Reports the progress of long reads to this part.
    target: Target,
}

const TABS: [(Page, &str); 4] = [
    (Page::Ensemble, "Ensemble"),
    (Page::Tree, "Tree"),
    (Page::History, "History"),
    (Page::Clients, "Clients"),
];

/// A whole page, which shows nothing but what its address says.
pub(crate) fn frame(mut address: Address, has_fleet: bool) -> Html {
    match (has_fleet, address.page) {
        (false, Page::Fleet) => address.page = Page::Ensemble,
        (true, _) if address.ensemble.is_none() => address.page = Page::Fleet,
        _ => {}
    }
    let path = printable(address.path());
    let (title, content) = match address.page {
        Page::Fleet => ("Fleet".to_owned(), fleet::frame(&address)),
        Page::Ensemble => ("Ensemble".to_owned(), ensemble::frame(&address, has_fleet)),
        Page::Tree => (path, tree::frame(&address)),
        Page::History => (format!("History of {path}"), history::frame(&address)),
        Page::Plan => (format!("Plan for {path}"), plan::frame(&address)),
        Page::Clients => ("Clients".to_owned(), clients::frame(&address)),
    };
    let name = address.ensemble.as_deref().map(printable);
    let current = if address.page == Page::Plan { Page::History } else { address.page };

    html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { (title) @if let Some(name) = &name { " · " (name) } " · Zabra" }
                link rel="icon" href="/icon.svg";
                link rel="stylesheet" href="/console.css";
                script type="module" src="/console.js" {}
            }
            body {
                header {
                    a.brand href="/" { img src="/icon.svg" alt=""; "Zabra" }
                    @if has_fleet { a href="/" { "Fleet" } }
                    @if address.page != Page::Fleet {
                        @if let Some(name) = &name { strong.name { (name) } }
                        nav.tabs aria-label="Pages" {
                            @for (page, label) in TABS {
                                a href=(address.to(page)) aria-current=[(page == current).then_some("page")] {
                                    (label)
                                }
                            }
                        }
                    }
                    span.muted.end { "Read-only · times in UTC" }
                }
                main {
                    noscript { (notice("error", "The console needs JavaScript.")) }
                    (content)
                }
            }
        }
    }
}

/// The part that `address` names, or else why it can't be shown.
pub(crate) async fn part(
    mut address: Address,
    ensembles: &Rc<Ensembles>,
    progress: watch::Sender<Step>,
) -> Html {
    let failed = |failure: Failure| notice("error", &failure.message);
    let part = address.part.take().unwrap_or(Part::Fleet);
    if part == Part::Fleet {
        return fleet::table(&address, ensembles).await.unwrap_or_else(failed);
    }
    let ensemble = match ensembles.get(address.ensemble.as_deref()).await {
        Ok(ensemble) => ensemble,
        Err(failure) => return failed(failure),
    };

    let target = ensemble.target().reporting_to(progress);
    let context = &Context { address: &address, ensemble: &ensemble, target };
    // With what the part shows, if that needs Zabra's server.
    let (outcome, subject) = match part {
        Part::Fleet | Part::Status => (ensemble::status(context).await, None),
        Part::Members => (ensemble::members(context).await, None),
        Part::Findings => (ensemble::findings(context).await, Some("A diagnosis")),
        Part::Node => (node::present(context).await, None),
        Part::Owner => (node::owner(context).await, Some("The name of its client")),
        Part::Children => (tree::children(context).await, None),
        Part::Sizes => {
            (tree::sizes(context).await, Some("Measuring and searching a whole subtree"))
        }
        Part::Past => (tree::past(context).await, Some("The past")),
        Part::Changes => (history::changes(context).await, Some("The history")),
        Part::Plan => (plan::preview(context).await, Some("An undo")),
        Part::Load => (clients::load(context).await, Some("The load of each client")),
        Part::Tenants => (clients::tenants(context).await, None),
    };
    match (outcome, subject) {
        (Ok(html), _) => html,
        (Err(failure), Some(subject)) => explain(failure, subject, &context.target).await,
        (Err(failure), None) => failed(failure),
    }
}

/// Says what `subject` needs, if that is the cause of the failure.
async fn explain(failure: Failure, subject: &str, target: &Target) -> Html {
    if failure.exit == Exit::Usage {
        notice("error", &failure.message)
    } else if !target.has_observer() && target.is_apache().await {
        let text = format!(
            "{subject} needs Zabra's server, and this ensemble runs Apache's. `zabra observe` adds the history \
             and undo to it, and changes no member."
        );
        notice("info", &text)
    } else if failure.exit == Exit::Denied {
        let text = format!(
            "{subject} needs the superuser. Start the console with --user super. `kubectl zk ui` needs the \
             permission to read the superuser's Secret instead.\n({})",
            failure.message
        );
        notice("info", &text)
    } else {
        notice("error", &failure.message)
    }
}
