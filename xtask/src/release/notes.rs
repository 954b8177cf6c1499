//! Release notes: verification, installation, images and changes. `notes.md` has their text.

use super::ReleasedImage;
use crate::names::{OPERATOR_NAMESPACE, VERSION};

/// Who signs a release.
#[derive(Clone, Copy)]
pub(super) enum Signer<'a> {
    Nobody,
    /// The owner of a key.
    Key,
    /// The workflow on GitHub with this URL, which includes the tag.
    Workflow(&'a str),
}

/// The release notes as Markdown.
pub(super) fn notes(
    registry: &str,
    plain_http: bool,
    signer: Signer<'_>,
    images: &[ReleasedImage],
    evidence: &str,
    changes: &str,
) -> String {
    let row = |image: &ReleasedImage| {
        let megabytes = image.download_bytes_max as f64 / 1e6;
        format!("| `{}` | `{}` | {megabytes:.1} MB |\n", image.reference, image.digest)
    };
    include_str!("notes.md")
        .replace("{verification}", &verification(signer, plain_http, images))
        .replace("{images}", &images.iter().map(row).collect::<String>())
        .replace("{helm_options}", if plain_http { " --plain-http" } else { "" })
        .replace("{namespace}", OPERATOR_NAMESPACE)
        .replace("{registry}", registry)
        .replace("{version}", VERSION)
        .replace("{evidence}", evidence)
        .replace("{changes}", changes)
}

/// How a user checks that the files, the images and the chart come from the signer.
fn verification(signer: Signer<'_>, plain_http: bool, images: &[ReleasedImage]) -> String {
    let (introduction, options) = match signer {
        Signer::Nobody => {
            return "This release is not signed. `sha256sum --check --ignore-missing SHA256SUMS` finds damaged files, \
                    but does not show who has made them."
                .to_owned();
        }
        Signer::Key => (
            "Get the publisher's public key `cosign.pub` from the publisher, and not from the place of these files. \
             Signatures with a key are in no public log, so cosign warns that it has not checked one.",
            "--key=cosign.pub --insecure-ignore-tlog".to_owned(),
        ),
        Signer::Workflow(url) => (
            "A workflow on GitHub has signed this release. Check that the URL below names the repository that you expect.",
            format!(
                "--certificate-identity={url} --certificate-oidc-issuer=https://token.actions.githubusercontent.com"
            ),
        ),
    };
    let references =
        Vec::from_iter(images.iter().map(|image| image.reference.as_str())).join(" \\\n  ");
    let registry_options = if plain_http { " --allow-http-registry" } else { "" };
    format!(
        "{introduction} You need cosign 3 and Bash. Download `SHA256SUMS`, `SHA256SUMS.sigstore.json` and the files \
         that you want, and run these commands beside them. **If one fails, install nothing.**\n\n\
         ```console\n\
         signer=({options})\n\
         cosign verify-blob \"${{signer[@]}}\" --bundle SHA256SUMS.sigstore.json SHA256SUMS\n\
         sha256sum --check --ignore-missing SHA256SUMS\n\
         cosign verify \"${{signer[@]}}\"{registry_options} \\\n  \
         {{registry}}/charts/zabra-operator:{{version}} \\\n  {references}\n\
         ```"
    )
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
    fn the_notes_have_no_relative_links() {
        let text = "[a](docs/a.md#b), [c](https://c)";
        let resolved = resolve_links(text, Some("https://source/"));
        assert_eq!(resolved, "[a](https://source/docs/a.md#b), [c](https://c)");
        assert_eq!(resolve_links(text, None), "a (docs/a.md#b), [c](https://c)");
    }
}
