//! Plots as SVG. The colors follow the reader's preference for light or dark pages, which crates for plots
//! don't support.

use crate::figures::Spread;
use crate::plan::ZABRA;
use std::fmt::Write as _;

/// Bars with a common scale.
pub(crate) struct Panel<'a> {
    pub(crate) title: String,
    /// Each server's figure.
    pub(crate) bars: Vec<(&'a str, Spread)>,
}

const WIDTH: f64 = 760.0;
const BAR_HEIGHT: f64 = 16.0;
/// The background belongs to the plot: a page may be dark where the reader's system is light.
const STYLE: &str = "<style>
text { font: 12px sans-serif; fill: #1f2328; }
.title { font-weight: bold; }
.background { fill: #ffffff; }
.range { stroke: #1f2328; }
.zabra { fill: #0969da; }
.other { fill: #bc4c00; }
@media (prefers-color-scheme: dark) {
  text { fill: #e6edf3; }
  .background { fill: #0d1117; }
  .range { stroke: #e6edf3; }
  .zabra { fill: #58a6ff; }
  .other { fill: #f0883e; }
}
</style>
";

fn class(server: &str) -> &'static str {
    if server == ZABRA { "zabra" } else { "other" }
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

/// A horizontal bar for each median, and a line for the range of the runs.
pub(crate) fn bars(panels: &[Panel<'_>]) -> String {
    const LEFT: f64 = 70.0;
    const LABEL_WIDTH: f64 = 190.0;
    let (mut out, mut y) = (String::new(), 10.0);
    for panel in panels {
        text(&mut out, (10.0, y + 12.0), "class=\"title\"", &panel.title);
        y += 20.0;
        let highest = panel.bars.iter().map(|(_, spread)| spread.highest);
        let scale = (WIDTH - LEFT - LABEL_WIDTH) / highest.fold(f64::EPSILON, f64::max);
        for (server, spread) in &panel.bars {
            let (width, height) = (scale * spread.median, BAR_HEIGHT - 3.0);
            let (from, to) = (LEFT + scale * spread.lowest, LEFT + scale * spread.highest);
            let (class, middle) = (class(server), y + height / 2.0);
            text(&mut out, (10.0, y + 11.0), "", server);
            let _ = writeln!(
                out,
                "<rect class=\"{class}\" x=\"{LEFT}\" y=\"{y}\" width=\"{width:.1}\" height=\"{height}\"/>\n\
                 <path class=\"range\" d=\"M{from:.1} {middle}H{to:.1}\"/>"
            );
            text(&mut out, (to + 6.0, y + 11.0), "", &spread.to_string());
            y += BAR_HEIGHT;
        }
        y += 10.0;
    }
    document(y, &out)
}
