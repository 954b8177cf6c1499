//! The manifests in `tests/e2e/sources`, which the operator's tests and the end-to-end tests share.

/// Bitnami's manifest with TLS for clients and members, and with logins between members.
#[must_use]
pub fn secured(manifest: &str) -> String {
    let kept = manifest.lines().filter(|line| !line.ends_with("#unsecured"));
    kept.map(|line| format!("{}\n", line.trim_start_matches("#secured "))).collect()
}
