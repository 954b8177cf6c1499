//! Java's trust stores, in the format JKS. Java's server and client read PEM files, too, but many
//! applications pass on only the location and the password of a store.
//!
//! ```text
//! magic FEEDFEED, version, count                  big-endian, 4 bytes each
//!   2, alias, time, type, certificate             a trusted certificate
//! SHA-1 over password, "Mighty Aphrodite", and all before it
//! ```
//!
//! Source: `JavaKeyStore.java` of the JDK, `engineStore`.

use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use sha1::{Digest, Sha1};
use x509_parser::certificate::X509Certificate;
use x509_parser::prelude::FromDer;

const MAGIC: u32 = 0xfeed_feed;
const VERSION: u32 = 2;
const TRUSTED_CERTIFICATE: u32 = 2;

/// The store with these certificates, which are in PEM. Its password is empty. The same certificates
/// always give the same bytes, so an unchanged store is not written again.
pub fn trust_store(certificates: &str) -> Vec<u8> {
    let certificates = CertificateDer::pem_slice_iter(certificates.as_bytes());
    let certificates: Vec<_> = certificates.filter_map(Result::ok).collect();
    let mut store = [MAGIC, VERSION].map(u32::to_be_bytes).concat();
    store.extend(length(certificates.len()));
    for (index, certificate) in certificates.iter().enumerate() {
        store.extend(TRUSTED_CERTIFICATE.to_be_bytes());
        store.extend(text(&format!("authority-{index}")));
        store.extend((valid_since(certificate) * 1000).to_be_bytes());
        store.extend(text("X.509"));
        store.extend(length(certificate.len()));
        store.extend_from_slice(certificate);
    }
    let digest = Sha1::new().chain_update(b"Mighty Aphrodite").chain_update(&store);
    store.extend(digest.finalize());
    store
}

fn length(length: usize) -> [u8; 4] {
    let length = u32::try_from(length).expect("a Secret is shorter than 4 GiB");
    length.to_be_bytes()
}

/// Java's `writeUTF`.
fn text(text: &str) -> Vec<u8> {
    let length = u16::try_from(text.len()).expect("a short text");
    [&length.to_be_bytes(), text.as_bytes()].concat()
}

/// The beginning of the validity, in seconds since 1970.
fn valid_since(certificate: &[u8]) -> i64 {
    X509Certificate::from_der(certificate)
        .map_or(0, |(_, certificate)| certificate.validity().not_before.timestamp())
}
