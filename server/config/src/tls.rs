//! TLS for clients, `ssl.…`, and between members, `ssl.quorum.…`.
//! Source: `X509Util.java`, `ClientX509Util.java`, `QuorumX509Util.java`.

use crate::admin::AdminConfig;
use crate::error::ConfigError;
use crate::key::{choice, computed, flag, number, path, protection, section, text, words};
use crate::settings::RawSettings;
use std::path::PathBuf;

/// The format of a key store or trust store. Source: `KeyStoreFileType.java`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoreKind {
    /// PEM blocks.
    Pem,
    /// JKS or PKCS#12. As in Java, a store of either format is read under both names.
    JksOrPkcs12,
}

/// A store on disk and its password.
#[derive(Clone, PartialEq, Eq)]
pub struct StoreFile {
    /// The file.
    pub path: PathBuf,
    /// Its format.
    pub kind: StoreKind,
    /// The password; empty for none.
    pub password: String,
    /// A file that contains the password. It takes precedence.
    pub password_path: Option<PathBuf>,
}

impl std::fmt::Debug for StoreFile {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("StoreFile")
            .field("path", &self.path)
            .field("kind", &self.kind)
            .finish_non_exhaustive()
    }
}

/// Whether clients must present a certificate.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ClientAuth {
    /// The server does not ask for one.
    None,
    /// They may. The server refuses one that it does not trust.
    Want,
    /// They must.
    #[default]
    Need,
}

/// A side's own certificate, the certificates that it trusts, and what a connection may use.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TlsFiles {
    /// The private key and its certificates.
    pub key_store: Option<StoreFile>,
    /// The trusted certificates.
    pub trust_store: Option<StoreFile>,
    /// Whether connections may use TLS 1.2.
    pub tls12: bool,
    /// Whether connections may use TLS 1.3.
    pub tls13: bool,
    /// The accepted cipher suites by their Java names; `None` for all.
    pub cipher_suites: Option<Vec<String>>,
}

section! {
    /// TLS for clients.
    pub struct TlsConfig {
        /// Accepts connections with and without TLS on `clientPort`.
        client_port_unification: bool = protection("client.portUnification", false);
        /// Keys and certificates.
        files: TlsFiles = computed(TlsFiles::default());
        /// Whether clients must present a certificate.
        client_auth: ClientAuth = choice(
            "ssl.clientAuth",
            &[
                ("need", ClientAuth::Need),
                ("want", ClientAuth::Want),
                ("none", ClientAuth::None),
                ("", ClientAuth::Need),
            ],
        );
        /// Accepts a client only from the host that its certificate names.
        verify_client_host: bool = protection("ssl.clientHostnameVerification", false);
        /// TLS handshakes in progress. A handshake takes about 50 kB of memory and 1 ms of CPU time.
        handshakes_max: i32 =
            number("netty.server.outstandingHandshake.limit", -1, i32::MAX, HANDSHAKES_MAX);
    }
}

section! {
    /// TLS between members. Source: `QuorumPeerConfig.java`, `QuorumX509Util.java`.
    pub struct PeerTlsConfig {
        /// Uses TLS for connections to other members, and accepts no others.
        ssl_quorum: bool = flag("sslQuorum", false);
        /// Accepts connections of members with and without TLS, to change a running ensemble.
        port_unification: bool = flag("portUnification", false);
        /// Keys and certificates.
        files: TlsFiles = computed(TlsFiles::default());
        /// Accepts another member only if its certificate names a member's host, or its address.
        verify_hosts: bool = computed(true);
    }
}

/// Java sets no limit by default. One member can't handle more handshakes at the same time.
const HANDSHAKES_MAX: i32 = 1000;

/// Defines the keys below a prefix that name certificates and protocols.
macro_rules! tls_keys {
    ($(#[doc = $about:literal])+ $Section:ident, $prefix:literal) => {
        section! {
            $(#[doc = $about])+
            struct $Section {
                /// File with this server's private key and certificates.
                key_store: PathBuf = path(concat!($prefix, ".keyStore.location"));
                /// Its format: `PEM`, `JKS` or `PKCS12`.
                key_store_type: String =
                    text(concat!($prefix, ".keyStore.type"), "").default_text("by the file's suffix");
                /// Its password.
                key_store_password: String = text(concat!($prefix, ".keyStore.password"), "");
                /// File that contains its password.
                key_store_password_path: Option<PathBuf> =
                    path(concat!($prefix, ".keyStore.passwordPath")).optional();
                /// File with the certificates that this server trusts.
                trust_store: PathBuf = path(concat!($prefix, ".trustStore.location"));
                /// Its format: `PEM`, `JKS` or `PKCS12`.
                trust_store_type: String =
                    text(concat!($prefix, ".trustStore.type"), "").default_text("by the file's suffix");
                /// Its password.
                trust_store_password: String = text(concat!($prefix, ".trustStore.password"), "");
                /// File that contains its password.
                trust_store_password_path: Option<PathBuf> =
                    path(concat!($prefix, ".trustStore.passwordPath")).optional();
                /// Cipher suites that this server uses, by their Java names.
                cipher_suites: Option<Vec<String>> =
                    words(concat!($prefix, ".ciphersuites"), &[]).optional().default_text("all");
                /// Protocol versions that this server uses: `TLSv1.2`, `TLSv1.3`.
                enabled_protocols: Option<Vec<String>> =
                    words(concat!($prefix, ".enabledProtocols"), &[]).optional().default_text("both");
                /// The same, where `enabledProtocols` is not set.
                protocol: Option<Vec<String>> = words(concat!($prefix, ".protocol"), &[]).optional();
                /// Turns off the comparison of certificates with hosts if false.
                verify_hosts: bool = protection(concat!($prefix, ".hostnameVerification"), true);
            }
        }

        impl $Section {
            /// Reads the keys. Returns the files, and whether certificates are compared with hosts.
            fn read_files(settings: &mut RawSettings) -> Result<(TlsFiles, bool)> {
                let keys = Self::read(settings)?;
                let (tls12, tls13) =
                    protocols(settings, $prefix, keys.enabled_protocols, keys.protocol)?;
                let key_store = StoreFile {
                    path: keys.key_store,
                    kind: StoreKind::Pem,
                    password: keys.key_store_password,
                    password_path: keys.key_store_password_path,
                };
                let trust_store = StoreFile {
                    path: keys.trust_store,
                    kind: StoreKind::Pem,
                    password: keys.trust_store_password,
                    password_path: keys.trust_store_password_path,
                };
                let files = TlsFiles {
                    key_store: store(
                        settings,
                        concat!($prefix, ".keyStore"),
                        &keys.key_store_type,
                        key_store,
                    )?,
                    trust_store: store(
                        settings,
                        concat!($prefix, ".trustStore"),
                        &keys.trust_store_type,
                        trust_store,
                    )?,
                    tls12,
                    tls13,
                    cipher_suites: keys.cipher_suites,
                };
                Ok((files, keys.verify_hosts))
            }
        }
    };
}

tls_keys! {
    /// Certificates and protocols of TLS for clients.
    ClientKeys, "ssl"
}

tls_keys! {
    /// Certificates and protocols of TLS between members.
    PeerKeys, "ssl.quorum"
}

type Result<T> = std::result::Result<T, ConfigError>;

/// Reads the section. `has_secure_port` says whether there is a port for TLS alone.
pub(crate) fn read(settings: &mut RawSettings, has_secure_port: bool) -> Result<TlsConfig> {
    let mut tls = TlsConfig::read(settings)?;
    let is_used = has_secure_port || tls.client_port_unification;
    let (files, verify_hosts) =
        tolerate_if_unused(ClientKeys::read_files(settings), is_used, settings)?;
    tls.files = files;
    tls.verify_client_host &= verify_hosts;
    if tls.handshakes_max <= 0 {
        tls.handshakes_max = HANDSHAKES_MAX;
    }
    for (is_wanted, key) in [
        (has_secure_port, "secureClientPort"),
        (tls.client_port_unification, "client.portUnification"),
    ] {
        if is_wanted && tls.files.key_store.is_none() {
            return Err(settings.wrong(key, "needs ssl.keyStore.location, the server's own key"));
        }
        if is_wanted && tls.files.trust_store.is_none() && tls.client_auth == ClientAuth::Need {
            return Err(settings.wrong(
                key,
                "needs ssl.trustStore.location, by which clients' certificates are trusted, or ssl.clientAuth=none",
            ));
        }
    }
    Ok(tls)
}

/// Reads the section about TLS between members. The AdminServer uses the same certificates.
pub(crate) fn read_peers(settings: &mut RawSettings, admin: &AdminConfig) -> Result<PeerTlsConfig> {
    let mut tls = PeerTlsConfig::read(settings)?;
    let is_used = tls.ssl_quorum || tls.port_unification || admin.uses_tls();
    (tls.files, tls.verify_hosts) =
        tolerate_if_unused(PeerKeys::read_files(settings), is_used, settings)?;
    for (is_wanted, key) in [
        (tls.ssl_quorum, "sslQuorum"),
        (tls.port_unification, "portUnification"),
        (admin.uses_tls() && admin.force_https, "admin.forceHttps"),
        (admin.uses_tls(), "admin.portUnification"),
    ] {
        for (store, name) in [
            (&tls.files.key_store, "ssl.quorum.keyStore.location"),
            (&tls.files.trust_store, "ssl.quorum.trustStore.location"),
        ] {
            if is_wanted && store.is_none() {
                let problem = format!("needs {name}: members identify each other by certificates");
                return Err(settings.wrong(key, problem));
            }
        }
    }
    Ok(tls)
}

/// Turns an error into a warning if no port uses the files. Apache's server does not read them then.
fn tolerate_if_unused(
    read: Result<(TlsFiles, bool)>,
    is_used: bool,
    settings: &mut RawSettings,
) -> Result<(TlsFiles, bool)> {
    match read {
        Err(error) if !is_used => {
            settings.warnings.push(format!("{error}; ignored, because no port uses it"));
            Ok((TlsFiles::default(), true))
        }
        read => read,
    }
}

/// Documents the keys about clients.
pub(crate) fn keys() -> Vec<crate::KeyInfo> {
    [TlsConfig::keys(), ClientKeys::keys()].concat()
}

/// Documents the keys about other members.
pub(crate) fn peer_keys() -> Vec<crate::KeyInfo> {
    [PeerTlsConfig::keys(), PeerKeys::keys()].concat()
}

/// Whether connections may use TLS 1.2, and whether they may use TLS 1.3. `enabled` and `protocol`
/// are the values of the keys `enabledProtocols` and `protocol` below `prefix`. By default, Java
/// accepts only the newest version. Zabra accepts both, for clients without TLS 1.3.
fn protocols(
    settings: &RawSettings,
    prefix: &str,
    enabled: Option<Vec<String>>,
    protocol: Option<Vec<String>>,
) -> Result<(bool, bool)> {
    let (key, names) = match (enabled, protocol) {
        (Some(names), _) => ("enabledProtocols", names),
        (None, Some(names)) => ("protocol", names),
        (None, None) => return Ok((true, true)),
    };
    let key = format!("{prefix}.{key}");
    let has = |name: &str| names.iter().any(|known| known == name);
    match (has("TLSv1.2"), has("TLSv1.3")) {
        (false, false) if *names == ["TLS"] => Ok((true, true)),
        (false, false) => {
            Err(settings
                .wrong(&key, format!("`{}` must contain TLSv1.2 or TLSv1.3", names.join(","))))
        }
        versions => Ok(versions),
    }
}

/// Returns `store` with its format, which follows from `store_type` or else from the file's suffix.
/// `None` if no file is configured. `key` is the prefix of its keys, such as `ssl.keyStore`.
fn store(
    settings: &RawSettings,
    key: &str,
    store_type: &str,
    mut store: StoreFile,
) -> Result<Option<StoreFile>> {
    if store.path.as_os_str().is_empty() {
        return Ok(None);
    }
    let suffix = store.path.extension().unwrap_or_default().to_string_lossy();
    let (key, name) = match store_type {
        "" => (format!("{key}.location"), suffix.as_ref()),
        name => (format!("{key}.type"), name),
    };
    store.kind = match name.to_ascii_uppercase().as_str() {
        "PEM" => StoreKind::Pem,
        "JKS" | "PKCS12" | "P12" | "PFX" => StoreKind::JksOrPkcs12,
        _ => {
            let problem = format!("`{name}` is not a format that Zabra reads: PEM, JKS or PKCS12");
            return Err(settings.wrong(&key, problem));
        }
    };
    Ok(Some(store))
}
