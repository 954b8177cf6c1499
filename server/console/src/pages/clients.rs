//! Who causes the load, and what each tenant stores beside its quota.

use super::node::refused;
use super::widgets::{bar, command, grouped, notice, slot};
use super::{Context, Outcome};
use crate::address::{Address, Page, Part};
use crate::ensembles::SAMPLE_INTERVAL;
use futures::StreamExt as _;
use maud::{Html, html};
use std::cmp::Reverse;
use std::rc::Rc;
use zk_admin_api::usage::{Measure, Window};
use zk_commands::process::{Exit, Failure};
use zk_commands::text::{format_bytes, printable};
use zk_commands::top::{LoadRow, Monitor, View, number};
use zk_protocol::client::ErrorCode;
use zk_protocol::tenant::{SETTINGS_ROOT, SharedUsage, Tenant, TenantSettings, USAGE_NODE};

const ROWS_MAX: usize = 10;
const READS_AT_ONCE: usize = 64;
const COLUMNS: [(Measure, &str); 5] = [
    (Measure::Requests, "Requests/s"),
    (Measure::Bytes, "Bytes/s"),
    (Measure::Watches, "Watches/s"),
    (Measure::Time, "CPU ms/s"),
    (Measure::Limited, "Limited/s"),
];

pub(super) fn frame(address: &Address) -> Html {
    let current = address.window.unwrap_or(Window::Minute);
    html! {
        div.heading {
            h1 { "Who causes the load" }
            nav.switch aria-label="Period" { @for window in [Window::Minute, Window::Hour] {
                @let link = Address { window: Some(window), ..address.clone() };
                a href=(link) aria-current=[(window == current).then_some("true")] { "Last " (window) }
            } }
        }
        (slot(address, Part::Load, (current == Window::Minute).then_some(SAMPLE_INTERVAL.as_secs())))
        section.card { h2 { "Tenants" } (slot(address, Part::Tenants, None)) }
    }
}

pub(super) async fn load(context: &Context<'_>) -> Outcome {
    let address = context.address;
    let sort = Measure::ALL.into_iter().find(|measure| address.sort == Some(measure.to_string()));
    let sort = sort.unwrap_or(Measure::Requests);
    let view = match address.window {
        Some(Window::Hour) => {
            Rc::new(Monitor::new(&context.target).await?.read_once(Window::Hour, sort).await)
        }
        _ => context.ensemble.view().await?,
    };
    if context.target.has_observer() {
        return Ok(notice(
            "info",
            "Only the members see their clients, and an observer can't ask Apache's for them.",
        ));
    }
    if let Some(error) = &view.load_error {
        let is_denied = view.members.iter().any(|member| member.lacks_only_load);
        return Err(Failure::new(if is_denied { Exit::Denied } else { Exit::Unavailable }, error));
    }

    let table = Table { address, view: &view, sort };
    let missing = view.members.iter().filter_map(|member| member.problem.as_ref());
    Ok(html! {
        @for problem in missing { (notice("warning", &format!("The load of a member may be missing: {problem}"))) }
        @for advice in &view.advice {
            section.card {
                p { span.state.warning { (advice.finding) } }
                @for step in &advice.steps { p.muted { (step.purpose) ":" } (command(&step.command)) }
            }
        }
        div.card.flush { table.load {
            (table.group("Client", &view.clients, |client| html! {
                (printable(&client.user)) span.muted { " from " (client.address) ", session " (printable(&client.session)) }
            }))
            (table.group("User", &view.users, |user| html! { (printable(user)) }))
            (table.group("Path, with all below it", &view.paths, |path| html! {
                a href=(address.about(Page::Tree, path)) { (printable(path)) }
                @if path == "/" { span.muted { " (the root alone)" } }
            }))
            (table.group("Operation", &view.operations, |operation| html! { (printable(operation)) }))
        } }
    })
}

struct Table<'a> {
    address: &'a Address,
    view: &'a View,
    sort: Measure,
}

impl Table<'_> {
    /// A heading, and the heaviest of the `rows`.
    fn group<K>(&self, title: &str, rows: &[LoadRow<K>], label: impl Fn(&K) -> Html) -> Html {
        let mut rows = Vec::from_iter(rows);
        rows.sort_by(|a, b| b.rates.get(self.sort).total_cmp(&a.rates.get(self.sort)));
        html! { tbody {
            tr.titles {
                th { (title) } th { "Share of " (self.sort) }
                @for (measure, title) in COLUMNS {
                    th.number aria-sort=[(measure == self.sort).then_some("descending")] {
                        a href=(Address { sort: Some(measure.to_string()), ..self.address.clone() }) { (title) }
                    }
                }
            }
            @if rows.is_empty() { tr { td.muted colspan="7" { "No requests in this period." } } }
            @for row in rows.into_iter().take(ROWS_MAX) { tr {
                th.wide scope="row" { @if let Some(pod) = &row.pod { strong { "pod " (printable(pod)) } " " } (label(&row.key)) }
                td { (bar(row.rates.get(self.sort), self.view.total.get(self.sort), false)) }
                @for (measure, _) in COLUMNS {
                    @let rate = row.rates.get(measure);
                    td.number { @if measure == Measure::Bytes { (format_bytes(rate as u64)) } @else { (number(rate)) } }
                }
            } }
        } }
    }
}

/// Each tenant's usage beside its quota, the fullest first.
pub(super) async fn tenants(context: &Context<'_>) -> Outcome {
    let session = context.ensemble.session().await?;
    if session.stat(SETTINGS_ROOT).await.is_err_and(|error| error.code == ErrorCode::NO_NODE) {
        return Ok(html! { p.muted { "This ensemble is not shared, so it has no tenants." } });
    }
    let usage = match session.data(USAGE_NODE).await {
        Err(error) if [ErrorCode::NO_AUTH, ErrorCode::NO_NODE].contains(&error.code) => {
            return Ok(html! { p.muted { "Only the superuser may see what the tenants store." } });
        }
        usage => usage.map_err(refused)?.0.unwrap_or_default(),
    };
    let usage: SharedUsage =
        serde_json::from_slice(&usage).map_err(|error| Failure::new(Exit::Failed, error))?;

    let tenants =
        usage.tenants.iter().filter_map(|(user, used)| Some((Tenant::of_user(user)?, *used)));
    let read = futures::stream::iter(tenants).map(|(tenant, used)| async move {
        let stored = session.data(&tenant.settings_path()).await.ok().and_then(|(data, _)| data);
        (tenant, used, stored.and_then(|data| TenantSettings::parse_stored(&data).ok()))
    });
    let mut rows: Vec<_> = read.buffered(READS_AT_ONCE).collect().await;
    let permille = |used: i64, quota: Option<i64>| used.saturating_mul(1000).checked_div(quota?);
    rows.sort_by_key(|(_, used, quota)| {
        Reverse(
            quota.as_ref().map(|quota| {
                permille(used.nodes, quota.nodes).max(permille(used.bytes, quota.bytes))
            }),
        )
    });
    let bytes = |bytes: i64| format_bytes(bytes.try_into().unwrap_or(0));

    Ok(html! { table {
        thead { tr { th { "Tenant" } th { "Nodes" } th { "Bytes" } th { "Bytes of its namespace" } } }
        tbody {
            @if rows.is_empty() { tr { td.muted colspan="4" { "There is no tenant yet." } } }
            @for (tenant, used, quota) in rows { tr {
                th scope="row" { a href=(context.address.about(Page::Tree, &tenant.path())) { (tenant) } }
                @if let Some(quota) = quota {
                    (beside(used.nodes, quota.nodes, grouped))
                    (beside(used.bytes, quota.bytes, bytes))
                    (beside(usage.namespaces.get(tenant.namespace).map_or(0, |all| all.bytes), quota.namespace.bytes, bytes))
                } @else {
                    td.muted colspan="3" { "Its settings can't be read." }
                }
            } }
        }
    } })
}

fn beside(used: i64, quota: Option<i64>, format: impl Fn(i64) -> String) -> Html {
    html! { td {
        (format(used))
        @match quota {
            Some(quota) => { span.muted { " of " (format(quota)) } (bar(used as f64, quota as f64, true)) }
            None => span.muted { ", no quota" },
        }
    } }
}
