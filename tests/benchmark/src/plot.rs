//! Plots as SVG. The colors follow the reader's preference for light or dark pages, which crates for plots
//! don't support.

use crate::figures::number;
use crate::results::THIS;
use std::collections::BTreeSet;
use std::fmt::Write as _;

/// One coordinate system.
pub(crate) struct Panel {
    pub(crate) title: String,
    pub(crate) unit: &'static str,
    /// Server, size and value.
    pub(crate) points: Vec<(String, f64, f64)>,
}

const WIDTH: f64 = 760.0;
const PANEL_HEIGHT: f64 = 230.0;
const BAR_HEIGHT: f64 = 16.0;
/// The background belongs to the plot: a page may be dark where the reader's system is light.
const STYLE: &str = "<style>
text { font: 12px sans-serif; fill: #1f2328; }
.title { font-weight: bold; }
.background { fill: #ffffff; }
.grid { stroke: #d1d9e0; }
.line { fill: none; stroke-width: 2; }
.this { fill: #0969da; stroke: #0969da; }
.other { fill: #bc4c00; stroke: #bc4c00; }
text, rect { stroke: none !important; }
path { fill: none !important; }
@media (prefers-color-scheme: dark) {
  text { fill: #e6edf3; }
  .background { fill: #0d1117; }
  .grid { stroke: #3d444d; }
  .this { fill: #58a6ff; stroke: #58a6ff; }
  .other { fill: #f0883e; stroke: #f0883e; }
}
</style>
";

fn class(server: &str) -> &'static str {
    if server == THIS { "this" } else { "other" }
}

fn document(height: f64, content: &str) -> String {
    format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {WIDTH} {height}\">\n{STYLE}\
         <rect class=\"background\" width=\"{WIDTH}\" height=\"{height}\"/>\n{content}</svg>\n"
    )
}

fn text(out: &mut String, (x, y): (f64, f64), attributes: &str, text: &str) {
    let _ = writeln!(out, "<text x=\"{x:.0}\" y=\"{y:.0}\" {attributes}>{text}</text>");
}

/// A group of horizontal bars for each panel, relative to its longest.
pub(crate) fn bars(panels: &[Panel]) -> String {
    const LEFT: f64 = 110.0;
    let (mut out, mut y) = (String::new(), 10.0);
    for panel in panels {
        text(&mut out, (10.0, y + 12.0), "class=\"title\"", &panel.title);
        y += 20.0;
        let values = panel.points.iter().map(|(_, _, value)| *value);
        let longest = values.fold(f64::MIN_POSITIVE, f64::max);
        for (server, _, value) in &panel.points {
            let width = (WIDTH - LEFT - 120.0) * value / longest;
            let class = class(server);
            text(&mut out, (10.0, y + 12.0), "", server);
            let _ = writeln!(
                out,
                "<rect class=\"{class}\" x=\"{LEFT}\" y=\"{y:.0}\" width=\"{width:.1}\" height=\"{}\"/>",
                BAR_HEIGHT - 3.0
            );
            let value = format!("{}{}", number(*value), panel.unit);
            text(&mut out, (LEFT + width + 6.0, y + 11.0), "", &value);
            y += BAR_HEIGHT;
        }
        y += 10.0;
    }
    document(y, &out)
}

/// The powers of ten around all values, as exponents.
fn decades(values: impl Iterator<Item = f64> + Clone) -> (f64, f64) {
    let logs = values.map(|value| value.max(1e-3).log10());
    let first = logs.clone().fold(f64::MAX, f64::min).floor();
    let last = logs.fold(f64::MIN, f64::max).ceil();
    (first, last.max(first + 1.0))
}

/// Two panels in a row, each with a curve for each server. Both axes are logarithmic.
pub(crate) fn curves(panels: &[Panel], size_unit: &str) -> String {
    let mut out = String::new();
    for (at, panel) in panels.iter().enumerate() {
        let left = if at % 2 == 0 { 60.0 } else { 60.0 + WIDTH / 2.0 };
        let top = 40.0 + PANEL_HEIGHT * (at / 2) as f64;
        curve_panel(&mut out, panel, size_unit, (left, top));
    }
    document(PANEL_HEIGHT * panels.len().div_ceil(2) as f64 + 10.0, &out)
}

fn curve_panel(out: &mut String, panel: &Panel, size_unit: &str, (left, top): (f64, f64)) {
    let (width, height) = (WIDTH / 2.0 - 130.0, PANEL_HEIGHT - 80.0);
    let (first_x, last_x) = decades(panel.points.iter().map(|(_, size, _)| *size));
    let (first_y, last_y) = decades(panel.points.iter().map(|(_, _, value)| *value));
    let x = |size: f64| left + width * (size.log10() - first_x) / (last_x - first_x);
    let y = |value: f64| {
        let share = (value.max(1e-3).log10() - first_y) / (last_y - first_y);
        top + height * (1.0 - share)
    };
    text(out, (left - 50.0, top - 16.0), "class=\"title\"", &panel.title);
    let ticks = |first: f64, last: f64| (first as i32..=last as i32).map(|it| 10_f64.powi(it));
    for tick in ticks(first_y, last_y) {
        let at = y(tick);
        let right = left + width;
        let _ = writeln!(out, "<path class=\"grid\" d=\"M{left:.0} {at:.1}H{right:.0}\"/>");
        let label = if tick < 1.0 { format!("{tick}") } else { short(tick) };
        text(out, (left - 6.0, at + 4.0), "text-anchor=\"end\"", &label);
    }
    for tick in ticks(first_x, last_x) {
        let label = short(tick);
        text(out, (x(tick), top + height + 16.0), "text-anchor=\"middle\"", &label);
    }
    let middle = (left + width / 2.0, top + height + 31.0);
    text(out, middle, "text-anchor=\"middle\"", size_unit);
    let servers = panel.points.iter().map(|(server, ..)| server);
    let mut labels = Vec::new();
    for server in servers.collect::<BTreeSet<_>>() {
        let points = panel.points.iter().filter(|(of, ..)| of == server);
        let points = points.map(|(_, size, value)| (x(*size), y(*value)));
        let points = points.collect::<Vec<_>>();
        let class = class(server);
        let path = points.iter().map(|(x, y)| format!("{x:.1} {y:.1}"));
        let path = path.collect::<Vec<_>>().join("L");
        let _ = writeln!(out, "<path class=\"line {class}\" d=\"M{path}\"/>");
        for (x, y) in &points {
            let _ =
                writeln!(out, "<circle class=\"{class}\" cx=\"{x:.1}\" cy=\"{y:.1}\" r=\"3\"/>");
        }
        if let Some((x, y)) = points.last() {
            let mut y = *y;
            while labels.iter().any(|label: &f64| (label - y).abs() < 12.0) {
                y -= 12.0;
            }
            labels.push(y);
            let attributes = format!("class=\"{class}\"");
            text(out, (x + 8.0, y + 4.0), &attributes, server);
        }
    }
}

/// A power of ten from one on.
fn short(value: f64) -> String {
    match value {
        1e6.. => format!("{} M", value / 1e6),
        1e3.. => format!("{} k", value / 1e3),
        _ => format!("{value}"),
    }
}
