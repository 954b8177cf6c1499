//! Generates `docs/reference/metrics.md`.

use crate::table::{EXCEPTIONS, METRICS};
use std::fmt::Write as _;

/// All metrics and exceptions as Markdown.
pub fn reference() -> String {
    let mut out = include_str!("introduction.txt").to_owned();
    for section in METRICS.definitions().chunk_by(|a, b| a.section == b.section) {
        let _ = writeln!(out, "\n## {}\n", section[0].section);
        out.push_str("| metric | type | value |\n| --- | --- | --- |\n");
        for metric in section {
            let name = match metric.label {
                "" => metric.name.to_owned(),
                label => format!("{}{{{label}}}", metric.name),
            };
            let _ = writeln!(out, "| `{name}` | {} | {} |", metric.kind.as_str(), metric.help);
        }
    }
    out.push_str("\n## Apache's metrics that do not exist here\n\n");
    out.push_str("| metric | reason |\n| --- | --- |\n");
    for (name, reason) in EXCEPTIONS {
        let _ = writeln!(out, "| `{name}` | {reason} |");
    }
    out
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_reference_page_is_current() {
        let path = "../../docs/reference/metrics.md";
        assert!(
            std::fs::read_to_string(path).unwrap() == super::reference(),
            "run: cargo run -p zabra -- metric-names > docs/reference/metrics.md"
        );
    }
}
