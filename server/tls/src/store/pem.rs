//! PEM stores: a private key and its certificates in one file, or certificates to trust.
//! Source: `PEMFileLoader.java`, `PemReader.java`.

use super::{Identity, Store, StoreError};
use pkcs8::EncryptedPrivateKeyInfoRef;
use pkcs8::der::SecretDocument;
use pkcs8::pkcs5::pbes2::Kdf;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};

const BEGIN_ENCRYPTED: &str = "-----BEGIN ENCRYPTED PRIVATE KEY-----";
const END_ENCRYPTED: &str = "-----END ENCRYPTED PRIVATE KEY-----";

/// A file says itself what its password costs to check. OWASP recommends 600,000 iterations.
const PBKDF2_ITERATIONS_MAX: u32 = 2_000_000;
/// scrypt's N × r × p. That is 32 MiB, and twice OpenSSL's default.
const SCRYPT_BLOCKS_MAX: u128 = 1 << 18;

/// Returns all certificates twice, as trusted ones and as the key's chain. The caller uses either.
pub(super) fn parse(bytes: &[u8], password: &str) -> Result<Store, StoreError> {
    let certificates: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(bytes).collect();
    let certificates = certificates.map_err(|_| StoreError::Malformed("PEM"))?;
    let mut store = Store { trusted: certificates.clone(), ..Store::default() };
    let text = String::from_utf8_lossy(bytes);
    let key = match text.find(BEGIN_ENCRYPTED) {
        Some(start) => Some(decrypt(&text[start..], password)?),
        None => match PrivateKeyDer::pem_slice_iter(bytes).next() {
            Some(Ok(key)) => Some(key),
            Some(Err(_)) => return Err(StoreError::Malformed("PEM")),
            None => None,
        },
    };
    if let Some(key) = key {
        store.identities.push(Identity { key, chain: certificates });
    }
    if store.identities.is_empty() && store.trusted.is_empty() {
        return Err(StoreError::Malformed("PEM"));
    }
    Ok(store)
}

/// Decrypts the PKCS#8 key at the start of `text`. Only PBES2 of a bounded cost is accepted.
fn decrypt(text: &str, password: &str) -> Result<PrivateKeyDer<'static>, StoreError> {
    let malformed = || StoreError::Malformed("PEM");
    let end = text.find(END_ENCRYPTED).ok_or_else(malformed)? + END_ENCRYPTED.len();
    let (_, sealed) = SecretDocument::from_pem(&text[..end]).map_err(|_| malformed())?;
    let sealed = EncryptedPrivateKeyInfoRef::try_from(sealed.as_bytes()).ok();
    let Some(sealed) = sealed.filter(|key| key.encryption_algorithm.pbes2().is_some()) else {
        return Err(StoreError::Unusable(
            "its private key is damaged, or has an old kind of encryption; convert such a key with \
             `openssl pkcs8 -topk8 -v2 aes-256-cbc`".to_owned(),
        ));
    };
    if sealed.encryption_algorithm.pbes2().is_some_and(|scheme| is_too_costly(&scheme.kdf)) {
        return Err(StoreError::Unusable(
            "decrypting its private key would take too much time or memory; encrypt it again with \
             `openssl pkcs8 -topk8 -v2 aes-256-cbc`"
                .to_owned(),
        ));
    }

    let key = sealed.decrypt(password).map_err(|error| match error {
        pkcs8::Error::EncryptedPrivateKey(_) => StoreError::Password,
        other => StoreError::Unusable(format!("its private key can't be decrypted: {other}")),
    })?;
    Ok(PrivateKeyDer::Pkcs8(PrivatePkcs8KeyDer::from(key.as_bytes().to_vec())))
}

/// Whether deriving the key would take too much time or memory. True for an unknown function.
fn is_too_costly(kdf: &Kdf) -> bool {
    match kdf {
        Kdf::Pbkdf2(params) => params.iteration_count > PBKDF2_ITERATIONS_MAX,
        Kdf::Scrypt(params) => {
            let blocks = u128::from(params.cost_parameter) * u128::from(params.block_size);
            blocks * u128::from(params.parallelization) > SCRYPT_BLOCKS_MAX
        }
        _ => true,
    }
}
