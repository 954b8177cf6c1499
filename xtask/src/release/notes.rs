//! Release notes: installation, images and changes.

use super::Pushed;
use crate::names::{OPERATOR_NAMESPACE, VERSION};

/// The release notes as Markdown.
pub(super) fn notes(registry: &str, plain_http: bool, images: &[Pushed], changes: &str) -> String {
    let options = if plain_http { " --plain-http" } else { "" };
    let rows: String = images
        .iter()
        .map(|image| {
            let megabytes = image.download_bytes_max as f64 / 1e6;
            format!("| `{}` | `{}` | {megabytes:.1} MB |\n", image.reference, image.digest)
        })
        .collect();
    format!(
        "# Zabra {VERSION}\n\n\
         ## Install\n\n\
         With Helm:\n\n\
         ```console\n\
         helm install zabra-operator oci://{registry}/charts/zabra-operator --version {VERSION} \
         --namespace {OPERATOR_NAMESPACE} --create-namespace{options}\n\
         ```\n\n\
         Without Helm, with the file of this release: `kubectl apply --server-side -f operator.yaml`. \
         With Docker Compose: `docker compose --project-name zabra --file compose.yaml up --detach`. \
         On Debian: `apt install ./zabra_{VERSION}_amd64.deb`. \
         The archives `kubectl-zk_*.tar.gz` contain the plugin for kubectl.\n\n\
         ## Images\n\n\
         | image | digest | download |\n| --- | --- | --- |\n{rows}\n\
         Each image contains its bill of materials (CycloneDX) in `/*.cdx.json`.\n\n\
         ## Changes\n\n{changes}\n"
    )
}

/// The section of a changelog about a version.
pub(super) fn changes<'a>(changelog: &'a str, version: &str) -> Option<&'a str> {
    let heading = format!("## {version}");
    let (_, rest) = changelog.split_once(&heading)?;
    let (_, section) = rest.split_once('\n')?;
    Some(section.split("\n## ").next().unwrap_or(section).trim())
}

/// Makes relative links start at `source_url`. Without it, they become text.
pub(super) fn resolve_links(markdown: &str, source_url: Option<&str>) -> String {
    let mut parts = markdown.split("](");
    let mut text = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        if part.starts_with("https://") {
            text += "](";
        } else if let Some(url) = source_url {
            text += &format!("]({}/", url.trim_end_matches('/'));
        } else if let Some(bracket) = text.rfind('[') {
            text.remove(bracket);
            text += " (";
        }
        text += part;
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_changes_of_a_version_end_before_the_next_version() {
        let changelog = "# Changelog\n\n## 0.2.0, May\n\nNew.\n\n## 0.1.0\n\nOld.\n";
        assert_eq!(changes(changelog, "0.2.0"), Some("New."));
        assert_eq!(changes(changelog, "0.1.0"), Some("Old."));
        assert_eq!(changes(changelog, "0.3.0"), None);
    }

    #[test]
    fn the_notes_have_no_relative_links() {
        let text = "[a](docs/a.md#b), [c](https://c)";
        let resolved = resolve_links(text, Some("https://source/"));
        assert_eq!(resolved, "[a](https://source/docs/a.md#b), [c](https://c)");
        assert_eq!(resolve_links(text, None), "a (docs/a.md#b), [c](https://c)");
    }
}
