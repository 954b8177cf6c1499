//! Generates the tables of `docs/operate/status.md`.

use super::{
    BackupReason, EventReason, ObstacleReason, Predicate, Reason, UserReason, WarningReason,
};
use std::{env, fs};

const PAGE: &str = "../docs/operate/status.md";
const MARKER: &str = "<!-- The rest is generated from api/src/reasons/mod.rs. -->\n";

/// A part of the page. Its texts are comments, so each begins with a space.
#[derive(Clone, Copy)]
pub(super) struct Section {
    pub heading: &'static str,
    pub introduction: &'static str,
    /// Each name with its text.
    pub rows: &'static [(&'static str, &'static str)],
}

fn markdown(Section { heading, introduction, rows }: Section) -> String {
    let rows: String = rows.iter().map(|(name, text)| format!("| `{name}` |{text} |\n")).collect();
    format!(
        "\n## {heading}\n\n{}\n\n| name | meaning |\n| --- | --- |\n{rows}",
        introduction.trim()
    )
}

#[test]
#[expect(clippy::disallowed_methods, reason = "a test")]
fn the_page_is_current() {
    let sections = [
        Reason::SECTIONS,
        WarningReason::SECTIONS,
        Predicate::SECTIONS,
        UserReason::SECTIONS,
        BackupReason::SECTIONS,
        ObstacleReason::SECTIONS,
        EventReason::SECTIONS,
    ];
    let tables: String = sections.concat().into_iter().map(markdown).collect();
    let page = fs::read_to_string(PAGE).unwrap();
    let (written, generated) = page.split_once(MARKER).unwrap();

    if env::var_os("RECORD_PAGES").is_some() {
        fs::write(PAGE, [written, MARKER, &tables].concat()).unwrap();
    } else {
        assert!(generated == tables, "run: RECORD_PAGES=1 cargo test -p zabra-api");
    }
}
