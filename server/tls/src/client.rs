//! TLS handshakes with a server: of the command-line tools, and of the archive with its storage.

use crate::error::{HandshakeError, TlsError};
use crate::peers::names_host;
use crate::server::subject;
use crate::store;
use crate::store::{Store, StoreError};
use crate::trust::{PeerVerifier, TrustStore};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::verify_server_name;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{ClientConfig, DigitallySignedStruct, Error, SignatureScheme};
use std::io;
use std::path::Path;
use std::sync::Arc;
use tokio::net::TcpStream;
use tokio_rustls::{TlsConnector, TlsStream};
use zk_config::{StoreFile, StoreKind};

/// Accepts the same certificates as members do, if they name the host that it connects to.
pub struct TlsClient(TlsConnector);

impl TlsClient {
    /// Reads the stores. Without `key`, the private key is in the file of the certificate.
    pub fn new(
        trusted: &Path,
        certificate: Option<&Path>,
        key: Option<&Path>,
        password: &str,
    ) -> Result<Self, TlsError> {
        let provider = Arc::new(crate::cryptography());
        let trust = TrustStore::new(read(trusted, password)?.trusted, &provider)
            .ok_or_else(|| TlsError::NoTrustedCertificate { path: trusted.to_owned() })?;
        let config = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(PeerVerifier(trust)));
        let Some(certificate) = certificate else {
            return Ok(TlsClient(Arc::new(config.with_no_client_auth()).into()));
        };
        let key = key.unwrap_or(certificate);
        let identity = read(key, password)?.identities.pop();
        let mut identity = identity.ok_or_else(|| TlsError::Store {
            path: key.to_owned(),
            source: StoreError::Unusable("it has no private key; name one with --key".into()),
        })?;
        if key != certificate {
            identity.chain = read(certificate, password)?.trusted;
        }
        let config = config.with_client_auth_cert(identity.chain, identity.key)?;
        Ok(TlsClient(Arc::new(config).into()))
    }

    /// Performs the handshake. The caller sets a timeout.
    pub async fn connect(&self, stream: TcpStream, host: &str) -> io::Result<TlsStream<TcpStream>> {
        let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
        let stream = self.0.connect(name, stream).await?;
        let shown = stream.get_ref().1.peer_certificates();
        match shown.and_then(<[_]>::first) {
            Some(certificate) if names_host(certificate, host) => Ok(stream.into()),
            other => Err(io::Error::other(HandshakeError::HostMismatch {
                subject: other.and_then(subject).unwrap_or_default(),
                host: host.to_owned(),
            })),
        }
    }
}

/// The settings for another library's connections. They trust the same certificates as [`TlsClient`],
/// but look for the host only among the alternative names.
pub fn config_for_hosts(trusted: Vec<CertificateDer<'static>>) -> Result<ClientConfig, TlsError> {
    let provider = Arc::new(crate::cryptography());
    let trust = TrustStore::new(trusted, &provider).ok_or(TlsError::NoTrustStore)?;
    Ok(ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(HostVerifier(PeerVerifier(trust))))
        .with_no_client_auth())
}

/// Also checks that the certificate names the host.
#[derive(Debug)]
struct HostVerifier(PeerVerifier);

impl ServerCertVerifier for HostVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let verified =
            self.0.verify_server_cert(end_entity, intermediates, name, ocsp_response, now)?;
        verify_server_name(&ParsedCertificate::try_from(end_entity)?, name)?;
        Ok(verified)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0.verify_tls12_signature(message, cert, dss)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0.verify_tls13_signature(message, cert, dss)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_verify_schemes()
    }
}

/// Reads a store. It is PEM unless the file's suffix is `jks`, `p12` or `pfx`.
fn read(path: &Path, password: &str) -> Result<Store, TlsError> {
    let kind = match path.extension().and_then(|extension| extension.to_str()) {
        Some("jks" | "p12" | "pfx") => StoreKind::JksOrPkcs12,
        _ => StoreKind::Pem,
    };
    store::read(&StoreFile {
        path: path.to_owned(),
        kind,
        password: password.to_owned(),
        password_path: None,
    })
}
