//! Pieces that several pages have.

use crate::address::{Address, Part};
use maud::{Html, html};
use zk_commands::doctor::Severity;
use zk_commands::process::{Exit, Failure};
use zk_commands::text::printable;
use zk_protocol::ids::WallMs;
use zk_protocol::moment::{Moment, format_time};

/// The place of a part. The script fills it, and again after each `refresh_seconds`.
pub(super) fn slot(address: &Address, part: Part, refresh_seconds: Option<u64>) -> Html {
    let source = Address { part: Some(part), ..address.clone() };
    html! {
        div.part data-source=(source) data-refresh=[refresh_seconds] aria-busy="true" {
            p.loading role="status" { progress max="1000" {} span { "Reading…" } }
        }
    }
}

/// A message of the `kind` `info`, `warning` or `error`, which may have several lines.
pub(super) fn notice(kind: &str, text: &str) -> Html {
    let mut text = Vec::from_iter(text.lines().map(printable)).join("\n");
    if let Some(first) = text.get_mut(..1) {
        first.make_ascii_uppercase();
    }
    html! { p.notice.(kind) role=[(kind == "error").then_some("alert")] { (text) } }
}

/// A command for the person to run.
pub(super) fn command(line: &str) -> Html {
    html! { div.command { code { (line) } button.copy type="button" { "Copy" } } }
}

/// The class that colours a severity. `None` means that all is well.
pub(super) fn tone(severity: Option<Severity>) -> &'static str {
    match severity {
        Some(Severity::Error) => "error",
        Some(Severity::Warning) => "warning",
        None => "good",
    }
}

/// A bar that is filled as far as `part` fills `whole`. It changes its colour near a limit.
pub(super) fn bar(part: f64, whole: f64, is_limit: bool) -> Html {
    let percent = if whole > 0.0 { (100.0 * part / whole).clamp(0.0, 100.0) } else { 0.0 };
    html! {
        svg.bar.warning[is_limit && percent >= 75.0] role="img" aria-label=(format!("{percent:.0} %")) {
            rect width=(format!("{percent:.1}%")) height="100%" {}
        }
    }
}

/// A value, or a dash.
pub(super) fn or_dash(value: Option<impl ToString>) -> String {
    value.map_or_else(|| "–".to_owned(), |value| printable(&value.to_string()))
}

/// A time as `2026-12-17 10:00:00`.
pub(super) fn time(time: WallMs) -> Html {
    // The nodes that every ensemble has.
    if time.0 == 0 {
        return html! { "–" };
    }
    let text = format_time(time);
    html! { time datetime=(text) title=(text) { (text.get(..19).unwrap_or(&text).replace('T', " ")) } }
}

/// A number with its thousands apart, such as `12,345`.
pub(super) fn grouped(number: impl ToString) -> String {
    let digits = number.to_string();
    let groups = digits.as_bytes().rchunks(3).rev().map(String::from_utf8_lossy);
    Vec::from_iter(groups).join(",")
}

/// The hidden field that keeps a form at its ensemble.
pub(super) fn ensemble_field(address: &Address) -> Html {
    html! { @if let Some(name) = &address.ensemble { input type="hidden" name="ensemble" value=(name); } }
}

/// Parses the field of a form that has a moment.
pub(super) fn moment(field: Option<&str>) -> Result<Option<Moment>, Failure> {
    let parse = |text| {
        let invalid =
            |error| Failure::new(Exit::Usage, format!("\"{text}\" is no moment: {error}"));
        zk_commands::arguments::moment(text).map_err(invalid)
    };
    field.map(parse).transpose()
}
