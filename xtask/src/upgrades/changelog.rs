//! Reads the section of `CHANGELOG.md` about this version.

use std::path::Path;

use anyhow::{Context, Result};
use fs_err as fs;

use crate::names::VERSION;
use crate::pages::console_blocks;

/// The text under this version's heading.
pub(crate) fn of_this_version(root: &Path) -> Result<String> {
    let changelog = fs::read_to_string(root.join("CHANGELOG.md"))?;
    let changes = section(&changelog, "##", VERSION);
    Ok(changes.with_context(|| format!("CHANGELOG.md has no section for {VERSION}"))?.to_owned())
}

/// The commands under one of this version's headings, as a script. It is empty if the steps need none.
pub(crate) fn steps(root: &Path, heading: &str) -> Result<String> {
    let changes = of_this_version(root)?;
    let steps = section(&changes, "###", heading)
        .with_context(|| format!("CHANGELOG.md has no heading \"{heading}\" under {VERSION}"))?;
    Ok(console_blocks(steps).join("\n"))
}

/// The text under the first heading that begins with `title`, up to the next heading of its `level`.
fn section<'a>(text: &'a str, level: &str, title: &str) -> Option<&'a str> {
    let (_, rest) = text.split_once(&format!("\n{level} {title}"))?;
    let (_, section) = rest.split_once('\n')?;
    section.split(&format!("\n{level} ")).next()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_section_has_its_subsections_and_ends_before_the_next_one() {
        let changelog = "# Changelog\n\n## 0.2.0, May\nNew.\n### Steps\nNone.\n## 0.1.0\nOld.";
        assert_eq!(section(changelog, "##", "0.2.0"), Some("New.\n### Steps\nNone."));
        assert_eq!(section(changelog, "##", "0.1.0"), Some("Old."));
        assert_eq!(section(changelog, "##", "0.3.0"), None);
    }
}
