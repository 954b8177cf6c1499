//! Verification of the certificates of clients and members.
//!
//! Nearly all of it is rustls's own (webpki). Java accepts two kinds of certificates that webpki
//! refuses. They are accepted here too, since existing ensembles rely on them:
//! - a certificate in the trust store, whatever its extensions; `openssl req -x509` and `keytool
//!   -genkeypair` create such certificates;
//! - a version 1 certificate that a trusted CA signed directly; kazoo's tests use these.
//!
//! A certificate in the trust store may issue others only if it is a CA certificate. webpki does
//! not check that of its trust anchors, so only CA certificates become anchors: otherwise the owner
//! of a pinned client certificate could issue certificates for any identity.

use crate::certificate::Certificate;
use crate::refusal::set_handshake_error;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::crypto::{
    CryptoProvider, WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature,
    verify_tls13_signature_with_raw_key,
};
use rustls::pki_types::{CertificateDer, ServerName, SignatureVerificationAlgorithm, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, PeerMisbehaved,
    RootCertStore, SignatureScheme,
};
use std::sync::Arc;

/// The certificates of a trust store.
#[derive(Clone, Debug)]
pub(crate) struct TrustStore {
    /// All of them.
    certificates: Vec<CertificateDer<'static>>,
    /// The CA certificates among them, which may issue others.
    authorities: RootCertStore,
    /// The subjects of all of them, by which clients choose the certificate to send.
    subjects: Vec<DistinguishedName>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl TrustStore {
    /// `None` if no certificate is usable.
    pub(crate) fn new(
        certificates: Vec<CertificateDer<'static>>,
        provider: &CryptoProvider,
    ) -> Option<Self> {
        let anchors_of = |certificates: &mut dyn Iterator<Item = &CertificateDer<'static>>| {
            let mut anchors = RootCertStore::empty();
            anchors.add_parsable_certificates(certificates.cloned());
            anchors
        };
        let subjects = anchors_of(&mut certificates.iter()).subjects();
        let mut authorities = certificates.iter().filter(|certificate| {
            Certificate::parse(certificate).is_some_and(|parts| parts.may_issue_certificates())
        });
        let authorities = anchors_of(&mut authorities);
        (!subjects.is_empty()).then_some(TrustStore {
            certificates,
            authorities,
            subjects,
            algorithms: provider.signature_verification_algorithms,
        })
    }

    /// All certificates.
    pub(crate) fn certificates(&self) -> &[CertificateDer<'static>] {
        &self.certificates
    }

    /// Verifies the two kinds of certificates that webpki refuses; `None` if webpki has to decide.
    fn verify_without_webpki(
        &self,
        certificate: &CertificateDer<'_>,
        now: UnixTime,
    ) -> Option<Result<(), Error>> {
        let Some(parts) = Certificate::parse(certificate) else {
            return Some(Err(CertificateError::BadEncoding.into()));
        };
        let trusted = self.certificates.iter().any(|known| known == certificate);
        if !trusted && !parts.is_version_1() {
            return None;
        }
        if let Err(error) = parts.check_validity(now) {
            return Some(Err(error.into()));
        }
        if trusted || self.is_signed_by_ca(certificate, &parts) {
            return Some(Ok(()));
        }
        Some(Err(CertificateError::UnknownIssuer.into()))
    }

    /// Whether a trusted CA signed the certificate.
    fn is_signed_by_ca(&self, certificate: &CertificateDer<'_>, parts: &Certificate<'_>) -> bool {
        let Some(signature_algorithm) = Certificate::signature_algorithm(certificate) else {
            return false;
        };
        self.certificates.iter().filter_map(Certificate::parse).any(|issuer| {
            issuer.may_issue_certificates()
                && issuer.subject_der() == parts.issuer_der()
                && self.algorithms.all.iter().any(|algorithm| {
                    algorithm.signature_alg_id().as_ref() == signature_algorithm
                        && is_valid_signature(
                            *algorithm,
                            &issuer,
                            parts.signed_bytes(),
                            parts.signature(),
                        )
                })
        })
    }

    /// Verifies a TLS 1.2 handshake's signature by the key of a version 1 certificate.
    fn check_version_1_signature(
        &self,
        message: &[u8],
        parts: &Certificate<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let known = self.algorithms.mapping.iter();
        let mut known = known.filter(|(scheme, _)| *scheme == signed.scheme);
        let Some((_, algorithms)) = known.next() else {
            return Err(PeerMisbehaved::SignedHandshakeWithUnadvertisedSigScheme.into());
        };
        let mut algorithms = algorithms.iter();
        let is_valid = algorithms
            .any(|algorithm| is_valid_signature(*algorithm, parts, message, signed.signature()));
        if is_valid {
            Ok(HandshakeSignatureValid::assertion())
        } else {
            Err(CertificateError::BadSignature.into())
        }
    }

    fn check_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        match Certificate::parse(certificate) {
            Some(parts) if parts.is_version_1() => {
                self.check_version_1_signature(message, &parts, signed)
            }
            _ => verify_tls12_signature(message, certificate, signed, &self.algorithms),
        }
    }

    fn check_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        match Certificate::parse(certificate) {
            Some(parts) if parts.is_version_1() => verify_tls13_signature_with_raw_key(
                message,
                &parts.public_key_info(),
                signed,
                &self.algorithms,
            ),
            _ => verify_tls13_signature(message, certificate, signed, &self.algorithms),
        }
    }
}

/// Whether the signer's key signed the message with this algorithm.
fn is_valid_signature(
    algorithm: &dyn SignatureVerificationAlgorithm,
    signer: &Certificate<'_>,
    message: &[u8],
    signature: &[u8],
) -> bool {
    Some(algorithm.public_key_alg_id().as_ref()) == signer.key_algorithm()
        && algorithm.verify_signature(signer.public_key(), message, signature).is_ok()
}

#[derive(Debug)]
pub(crate) struct ClientVerifier {
    trust: TrustStore,
    /// `None` if the trust store has no CA certificate.
    webpki: Option<Arc<dyn ClientCertVerifier>>,
    required: bool,
}

impl ClientVerifier {
    pub(crate) fn new(
        trust: TrustStore,
        required: bool,
        provider: Arc<CryptoProvider>,
    ) -> Result<Self, Error> {
        let webpki = if trust.authorities.is_empty() {
            None
        } else {
            let authorities = Arc::new(trust.authorities.clone());
            let verifier = WebPkiClientVerifier::builder_with_provider(authorities, provider)
                .build()
                .map_err(|error| Error::General(error.to_string()))?;
            Some(verifier)
        };
        Ok(ClientVerifier { trust, webpki, required })
    }
}

impl ClientCertVerifier for ClientVerifier {
    fn client_auth_mandatory(&self) -> bool {
        self.required
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.trust.subjects
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let verified = match (self.trust.verify_without_webpki(end_entity, now), &self.webpki) {
            (Some(decided), _) => decided.map(|()| ClientCertVerified::assertion()),
            (None, Some(webpki)) => webpki.verify_client_cert(end_entity, intermediates, now),
            (None, None) => Err(CertificateError::UnknownIssuer.into()),
        };
        verified.inspect_err(|error| set_handshake_error(end_entity, error))
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.trust.check_tls12_signature(message, cert, dss)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.trust.check_tls13_signature(message, cert, dss)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.trust.algorithms.supported_schemes()
    }
}

/// Verifies the certificate of a member that this one connects to, except for its host names.
#[derive(Debug)]
pub(crate) struct PeerVerifier(pub(crate) TrustStore);

impl ServerCertVerifier for PeerVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let Self(trust) = self;
        let verified = trust.verify_without_webpki(end_entity, now).unwrap_or_else(|| {
            verify_server_cert_signed_by_trust_anchor(
                &ParsedCertificate::try_from(end_entity)?,
                &trust.authorities,
                intermediates,
                now,
                trust.algorithms.all,
            )
        });
        verified.inspect_err(|error| set_handshake_error(end_entity, error))?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0.check_tls12_signature(message, cert, dss)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0.check_tls13_signature(message, cert, dss)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.algorithms.supported_schemes()
    }
}
