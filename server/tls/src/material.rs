//! Keys and certificates in use. They are read again when their files change.

use crate::certificate::{Certificate, fingerprint, timestamp};
use crate::error::TlsError;
use crate::store;
use crate::store::Identity;
use crate::suites;
use crate::trust::TrustStore;
use jiff::Timestamp;
use parking_lot::{Mutex, RwLock};
use rustls::SupportedProtocolVersion;
use rustls::crypto::CryptoProvider;
use rustls::sign::CertifiedKey;
use std::fmt;
use std::fs;
use std::mem;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::spawn_blocking;
use tracing::{info, warn};
use zk_admin_api::member::CertificateReport;
use zk_config::{StoreFile, TlsFiles};

/// How often the files are checked for changes.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// What [`TlsFiles`] contain, ready for handshakes.
#[derive(Clone)]
pub(crate) struct Material {
    pub(crate) provider: Arc<CryptoProvider>,
    pub(crate) versions: Vec<&'static SupportedProtocolVersion>,
    pub(crate) keys: Vec<Arc<CertifiedKey>>,
    /// `None` if no trust store is configured.
    pub(crate) trust: Option<TrustStore>,
}

impl Material {
    pub(crate) fn read(files: &TlsFiles) -> Result<Self, TlsError> {
        let provider = Arc::new(suites::provider(files)?);
        let file = files.key_store.as_ref().ok_or(TlsError::NoKeyStore)?;
        let keys = read_keys(file, &provider)?;
        let trust =
            match &files.trust_store {
                None => None,
                Some(file) => {
                    let trusted = store::read(file)?.trusted;
                    let trust = TrustStore::new(trusted, &provider);
                    Some(trust.ok_or_else(|| TlsError::NoTrustedCertificate {
                        path: file.path.clone(),
                    })?)
                }
            };
        Ok(Material { versions: suites::versions(files, &provider), provider, keys, trust })
    }

    /// Describes the first key's certificate and the trusted certificates.
    fn report(&self) -> CertificateReport {
        let own = self.keys.first().and_then(|key| key.cert.first());
        let parts = own.and_then(Certificate::parse);
        let trusted = self.trust.iter().flat_map(TrustStore::certificates);
        CertificateReport {
            subject: parts.as_ref().map(Certificate::subject).unwrap_or_default(),
            fingerprint: own.map(|own| fingerprint(own)).unwrap_or_default(),
            starts: parts.as_ref().map_or(0, Certificate::not_before),
            expires: parts.map_or(0, |parts| parts.not_after()),
            trusted: trusted.map(|trusted| fingerprint(trusted)).collect(),
            problem: None,
        }
    }
}

/// Settings for handshakes that are made from files, and made again when the files change.
pub(crate) struct Reloaded<T> {
    files: TlsFiles,
    build: Box<dyn Fn(Material) -> Result<T, TlsError> + Send + Sync>,
    current: RwLock<(Arc<T>, CertificateReport)>,
    /// The files that were read last.
    seen: Mutex<FileVersions>,
}

/// Inode, size and modification time (seconds, nanoseconds) of each file; `None` for one that is
/// missing or inaccessible. Kubernetes replaces the files of a Secret together.
type FileVersions = Vec<Option<(u64, u64, i64, i64)>>;

impl<T> fmt::Debug for Reloaded<T> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.report().fmt(formatter)
    }
}

impl<T> Reloaded<T> {
    pub(crate) fn new(
        files: TlsFiles,
        build: impl Fn(Material) -> Result<T, TlsError> + Send + Sync + 'static,
    ) -> Result<Self, TlsError> {
        let seen = Mutex::new(file_versions(&files));
        let material = Material::read(&files)?;
        let report = material.report();
        let current = RwLock::new((Arc::new(build(material)?), report));
        Ok(Reloaded { files, build: Box::new(build), current, seen })
    }

    pub(crate) fn current(&self) -> Arc<T> {
        Arc::clone(&self.current.read().0)
    }

    pub(crate) fn report(&self) -> CertificateReport {
        self.current.read().1.clone()
    }

    /// Reads the files again, for new connections. After an error, the previous certificates stay in
    /// use.
    pub(crate) fn reload(&self) -> Result<(), TlsError> {
        let fresh = Material::read(&self.files).and_then(|material| {
            let report = material.report();
            let now = Timestamp::now().as_second();
            if report.expires < now && now <= self.report().expires {
                return Err(TlsError::Expired {
                    subject: report.subject,
                    fingerprint: report.fingerprint,
                    expired: timestamp(report.expires),
                });
            }
            Ok((Arc::new((self.build)(material)?), report))
        });
        match fresh {
            Ok(fresh) => {
                *self.current.write() = fresh;
                Ok(())
            }
            Err(error) => {
                self.current.write().1.problem = Some(error.to_string());
                Err(error)
            }
        }
    }

    /// Reloads the files whenever they change. A blocking thread reads them, because their disk can
    /// hang.
    pub(crate) async fn watch(self: &Arc<Self>, port: &'static str)
    where
        T: Send + Sync + 'static,
    {
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            let this = Arc::clone(self);
            let _panic_is_logged = spawn_blocking(move || this.reload_if_changed(port)).await;
        }
    }

    /// Reloads the files if any has changed since the last check, and logs the result for `port`.
    fn reload_if_changed(&self, port: &'static str) {
        let versions = file_versions(&self.files);
        if mem::replace(&mut *self.seen.lock(), versions.clone()) == versions {
            return;
        }
        let reloaded = self.reload();
        let CertificateReport { subject, fingerprint, expires, .. } = self.report();
        let expires = timestamp(expires);
        match reloaded {
            Ok(()) => info!(port, %subject, fingerprint, %expires, "new certificates are in use"),
            Err(error) => {
                warn!(port, %error, %subject, fingerprint, %expires,
                    "new certificates can't be used; the previous ones stay in use");
            }
        }
    }
}

fn file_versions(files: &TlsFiles) -> FileVersions {
    let stores = [&files.key_store, &files.trust_store];
    let paths = stores.into_iter().flatten().flat_map(|store| {
        let password = store.password_path.as_deref();
        [Some(store.path.as_path()), password].into_iter().flatten()
    });
    let version = |path: &Path| {
        let found = fs::metadata(path).ok()?;
        Some((found.ino(), found.size(), found.mtime(), found.mtime_nsec()))
    };
    paths.map(version).collect()
}

/// All private keys of a store, each with its certificates.
fn read_keys(
    file: &StoreFile,
    provider: &CryptoProvider,
) -> Result<Vec<Arc<CertifiedKey>>, TlsError> {
    let identities = store::read(file)?.identities;
    if identities.is_empty() {
        return Err(TlsError::NoKey { path: file.path.clone() });
    }
    let certified = |identity| certified_key(&file.path, identity, provider).map(Arc::new);
    identities.into_iter().map(certified).collect()
}

/// Loads a private key, and checks that it belongs to the first certificate of its chain.
fn certified_key(
    path: &Path,
    Identity { key, chain }: Identity,
    provider: &CryptoProvider,
) -> Result<CertifiedKey, TlsError> {
    let unusable = |problem| TlsError::BadKey { path: path.to_owned(), problem };
    let key = provider.key_provider.load_private_key(key);
    let key = key.map_err(|error| unusable(error.to_string()))?;
    // rustls compares key and certificate only for version 3.
    let certificate = chain.first().and_then(Certificate::parse);
    let certificate = certificate.ok_or_else(|| unusable("its certificate is malformed".into()))?;
    if key.public_key().is_some_and(|own| own != certificate.public_key_info()) {
        let subject = certificate.subject();
        return Err(unusable(format!("it does not belong to the certificate of `{subject}`")));
    }
    Ok(CertifiedKey::new(chain, key))
}
