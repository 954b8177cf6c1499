//! Certificate fields that rustls does not expose.

use jiff::Timestamp;
use rustls::CertificateError;
use rustls::pki_types::{CertificateDer, SubjectPublicKeyInfoDer, UnixTime};
use sha2::{Digest as _, Sha256};
use x509_parser::certificate::X509Certificate;
use x509_parser::prelude::FromDer as _;
use x509_parser::x509::X509Version;
use zk_auth::digest_md5::hash::hex;
use zk_auth::x509::rfc2253;

#[derive(Debug)]
pub(crate) struct Certificate<'a> {
    parsed: X509Certificate<'a>,
}

impl<'a> Certificate<'a> {
    /// `None` if the certificate is malformed.
    pub(crate) fn parse(certificate: &'a CertificateDer<'_>) -> Option<Self> {
        let (rest, parsed) = X509Certificate::from_der(certificate).ok()?;
        rest.is_empty().then_some(Certificate { parsed })
    }

    /// The subject in Java's notation.
    pub(crate) fn subject(&self) -> String {
        rfc2253(self.parsed.subject())
    }

    pub(crate) fn serial(&self) -> &[u8] {
        self.parsed.raw_serial()
    }

    pub(crate) fn issuer(&self) -> String {
        rfc2253(self.parsed.issuer())
    }

    pub(crate) fn subject_der(&self) -> &[u8] {
        self.parsed.subject().as_raw()
    }

    pub(crate) fn issuer_der(&self) -> &[u8] {
        self.parsed.issuer().as_raw()
    }

    /// Version 1 has no extensions. Java accepts such certificates; rustls does not.
    pub(crate) fn is_version_1(&self) -> bool {
        self.parsed.version() == X509Version::V1
    }

    /// Whether it is a CA certificate (RFC 5280, 4.2.1.3 and 4.2.1.9). One of version 1 never is:
    /// it has no extension to state that.
    pub(crate) fn may_issue_certificates(&self) -> bool {
        let may_sign = match self.parsed.key_usage() {
            Ok(Some(usage)) => usage.value.key_cert_sign(),
            Ok(None) => true,
            Err(_) => false,
        };
        self.parsed.is_ca() && may_sign
    }

    /// When it becomes valid, in seconds since 1970.
    pub(crate) fn not_before(&self) -> i64 {
        self.parsed.validity().not_before.timestamp()
    }

    /// When it expires, in seconds since 1970.
    pub(crate) fn not_after(&self) -> i64 {
        self.parsed.validity().not_after.timestamp()
    }

    /// The subject's common name, if the certificate has no alternative names. Only then it names
    /// the host (RFC 2818, 3.1; `ZKHostnameVerifier.java`).
    pub(crate) fn common_name_of_host(&self) -> Option<&str> {
        let alternative = self.parsed.subject_alternative_name().ok()?;
        let names = self.parsed.subject().iter_common_name();
        match alternative {
            Some(_) => None,
            None => names.last()?.as_str().ok(),
        }
    }

    pub(crate) fn check_validity(&self, now: UnixTime) -> Result<(), CertificateError> {
        let now = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
        let validity = self.parsed.validity();
        if now > validity.not_after.timestamp() {
            Err(CertificateError::Expired)
        } else if now < validity.not_before.timestamp() {
            Err(CertificateError::NotValidYet)
        } else {
            Ok(())
        }
    }

    pub(crate) fn public_key_info(&self) -> SubjectPublicKeyInfoDer<'_> {
        SubjectPublicKeyInfoDer::from(self.parsed.public_key().raw)
    }

    /// The public key without its algorithm.
    pub(crate) fn public_key(&self) -> &[u8] {
        &self.parsed.public_key().subject_public_key.data
    }

    /// The content of the key's AlgorithmIdentifier.
    pub(crate) fn key_algorithm(&self) -> Option<&[u8]> {
        let (info, _) = split_der_value(self.parsed.public_key().raw)?;
        Some(split_der_value(info)?.0)
    }

    /// The bytes that the issuer signed.
    pub(crate) fn signed_bytes(&self) -> &[u8] {
        self.parsed.tbs_certificate.as_ref()
    }

    pub(crate) fn signature(&self) -> &[u8] {
        &self.parsed.signature_value.data
    }

    /// The content of the signature's AlgorithmIdentifier.
    pub(crate) fn signature_algorithm<'c>(certificate: &'c CertificateDer<'_>) -> Option<&'c [u8]> {
        let (outer, _) = split_der_value(certificate)?;
        let (_, behind_signed) = split_der_value(outer)?;
        Some(split_der_value(behind_signed)?.0)
    }
}

pub(crate) fn timestamp(seconds: i64) -> Timestamp {
    // Certificates without an expiry name the last second of the year 9999, which is out of range.
    Timestamp::from_second(seconds).unwrap_or(Timestamp::MAX)
}

pub(crate) fn fingerprint(certificate: &[u8]) -> String {
    hex(&Sha256::digest(certificate))
}

/// The content of the first DER value, and the bytes after it.
fn split_der_value(der: &[u8]) -> Option<(&[u8], &[u8])> {
    let (_tag, rest) = der.split_first()?;
    let (first, rest) = rest.split_first()?;
    // A byte below 0x80 is the length. Otherwise its low bits count the bytes that contain the
    // length.
    if *first < 0x80 {
        return rest.split_at_checked(usize::from(*first));
    }
    let count = usize::from(*first & 0x7f);
    if count > 4 {
        return None;
    }
    let (digits, rest) = rest.split_at_checked(count)?;
    let len = digits.iter().fold(0, |len, digit| len << 8 | usize::from(*digit));
    rest.split_at_checked(len)
}
