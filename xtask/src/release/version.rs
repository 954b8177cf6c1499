//! Copies the version from `Cargo.toml` to the files that must contain it.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use fs_err as fs;
use local_cluster::command;

use crate::names::VERSION;

/// Each file, and the text before the version in it. Cargo updates the workspace's `Cargo.lock` itself.
const COPIES: [(&str, &str); 6] = [
    ("charts/zabra-operator/Chart.yaml", "\nversion: "),
    ("charts/zabra-operator/Chart.yaml", "\nappVersion: \""),
    ("deploy/Dockerfile", ".image.version=\""),
    ("deploy/compose/compose.yaml", "/zabra:"),
    ("deploy/observer.yaml", "/zabra:"),
    ("docs/start/compose.md", "/zabra:"),
];

/// Updates the copies. With `check`, only fails if one is stale.
pub(super) fn update_copies(root: &Path, check: bool) -> Result<()> {
    for (file, prefix) in COPIES {
        let old = fs::read_to_string(root.join(file))?;
        let new = with_version(&old, prefix, VERSION)
            .with_context(|| format!("{file} does not contain {prefix:?}"))?;
        if new != old {
            ensure!(!check, "{file} is stale: run `cargo xtask manifest`");
            fs::write(root.join(file), new)?;
        }
    }
    if !check {
        // Its lock file has the versions of our crates. Its build checks that it is current.
        let mut update = Command::new("cargo");
        update.args(["update", "--workspace"]).current_dir(root.join("server/fuzz"));
        command::output(&mut update)?;
    }
    Ok(())
}

/// Replaces the version after each `prefix`. None if the text has no such prefix.
fn with_version(text: &str, prefix: &str, version: &str) -> Option<String> {
    let is_in_version = |c: char| c.is_ascii_alphanumeric() || ".-+".contains(c);
    let (start, rest) = text.split_once(prefix)?;
    let parts = rest.split(prefix).map(|part| {
        let after = part.trim_start_matches(is_in_version);
        format!("{prefix}{version}{after}")
    });
    Some(start.to_owned() + &parts.collect::<String>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_versions_after_the_prefix_change() {
        let text = "${A:-zk:1.0.0-rc.1} zk:2.0.0\nother:1.0.0";
        let expected = "${A:-zk:3.0.0} zk:3.0.0\nother:1.0.0";
        assert_eq!(with_version(text, "zk:", "3.0.0").unwrap(), expected);
        assert_eq!(with_version(text, "absent:", "3.0.0"), None);
    }

    #[test]
    fn every_copy_has_the_version_of_the_workspace() {
        update_copies(Path::new(".."), true).unwrap();
    }
}
