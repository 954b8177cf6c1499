//! The enabled protocol versions and cipher suites.

use crate::error::TlsError;
use rustls::crypto::{CryptoProvider, ring};
use rustls::{SupportedProtocolVersion, version};
use zk_config::TlsFiles;

/// The cryptography of all TLS connections.
#[must_use]
#[expect(deprecated, reason = "it has no post-quantum algorithms, but needs only a C compiler")]
pub fn cryptography() -> CryptoProvider {
    ring::default_provider()
}

/// The provider with the configured cipher suites only.
pub(crate) fn provider(files: &TlsFiles) -> Result<CryptoProvider, TlsError> {
    let mut provider = cryptography();
    if let Some(wanted) = &files.cipher_suites {
        provider.cipher_suites.retain(|suite| {
            // Java names the suites of TLS 1.3 as the standard does.
            let name = format!("{:?}", suite.suite()).replace("TLS13_", "TLS_");
            wanted.contains(&name)
        });
        let enabled = |suite: &rustls::SupportedCipherSuite| match suite.tls13() {
            Some(_) => files.tls13,
            None => files.tls12,
        };
        if !provider.cipher_suites.iter().any(enabled) {
            return Err(TlsError::CipherSuites(wanted.join(",")));
        }
    }
    Ok(provider)
}

/// The enabled protocol versions for which there is a cipher suite.
pub(crate) fn versions(
    files: &TlsFiles,
    provider: &CryptoProvider,
) -> Vec<&'static SupportedProtocolVersion> {
    let has = |tls13: bool| {
        let mut suites = provider.cipher_suites.iter();
        suites.any(|suite| suite.tls13().is_some() == tls13)
    };
    let mut versions = Vec::new();
    if files.tls13 && has(true) {
        versions.push(&version::TLS13);
    }
    if files.tls12 && has(false) {
        versions.push(&version::TLS12);
    }
    versions
}
