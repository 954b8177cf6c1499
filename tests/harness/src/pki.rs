//! Certificates for tests, and connections with TLS.

use crate::connect_tcp;
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, SanType};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};
use std::error::Error;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpStream};
use std::path::Path;
use std::sync::Arc;

/// A connection with TLS.
pub type TlsStream = StreamOwned<ClientConnection, TcpStream>;

/// A certificate authority.
#[derive(Debug)]
pub struct Authority {
    /// Its own certificate, in PEM.
    pub certificate: String,
    issuer: Issuer<'static, KeyPair>,
}

/// A key and its certificate, in PEM.
#[derive(Debug)]
pub struct Holder {
    /// The private key.
    pub key: String,
    /// The certificate.
    pub certificate: String,
}

fn with_common_name(name: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, name);
    params
}

impl Authority {
    /// Creates an authority.
    #[must_use]
    pub fn new(name: &str) -> Self {
        let key = KeyPair::generate().expect("a key");
        let mut params = with_common_name(name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let certificate = params.self_signed(&key).expect("a certificate").pem();
        Authority { certificate, issuer: Issuer::new(params, key) }
    }

    /// Issues a certificate for a common name and 127.0.0.1.
    #[must_use]
    pub fn issue(&self, name: &str) -> Holder {
        self.issue_for(name, &[Ipv4Addr::LOCALHOST.into()])
    }

    /// Issues a certificate for a common name and these addresses.
    #[must_use]
    pub fn issue_for(&self, name: &str, addresses: &[IpAddr]) -> Holder {
        let mut params = with_common_name(name);
        params.subject_alt_names = addresses.iter().copied().map(SanType::IpAddress).collect();
        self.sign(&params)
    }

    /// Issues a certificate for a host name.
    #[must_use]
    pub fn issue_for_host(&self, host: &str) -> Holder {
        let mut params = with_common_name(host);
        params.subject_alt_names = vec![SanType::DnsName(host.try_into().expect("an ASCII name"))];
        self.sign(&params)
    }

    /// Issues a certificate with this serial number.
    #[must_use]
    pub fn issue_with_serial(&self, name: &str, serial: Vec<u8>) -> Holder {
        let mut params = with_common_name(name);
        params.serial_number = Some(serial.into());
        self.sign(&params)
    }

    /// Issues a certificate that expired in 2001.
    #[must_use]
    pub fn issue_expired(&self, name: &str) -> Holder {
        self.issue_until(name, (2001, 1, 1))
    }

    /// Issues a certificate that expires at midnight before this day, in UTC.
    #[must_use]
    pub fn issue_until(&self, name: &str, (year, month, day): (i32, u8, u8)) -> Holder {
        let mut params = with_common_name(name);
        params.not_after = rcgen::date_time_ymd(year, month, day);
        self.sign(&params)
    }

    fn sign(&self, params: &CertificateParams) -> Holder {
        let key = KeyPair::generate().expect("a key");
        let certificate = params.signed_by(&key, &self.issuer);
        Holder { certificate: certificate.expect("a certificate").pem(), key: key.serialize_pem() }
    }

    /// Writes a server's stores, `key.pem` and `trust.pem`.
    ///
    /// # Errors
    /// The files can't be written.
    pub fn write_stores(&self, dir: &Path) -> io::Result<()> {
        self.issue("server").write(&dir.join("key.pem"))?;
        std::fs::write(dir.join("trust.pem"), &self.certificate)
    }

    /// Connects as a client that trusts this authority and has the certificate of `holder`.
    ///
    /// # Errors
    /// The server can't be reached. The handshake follows with the first read or write.
    pub fn connect(&self, server: SocketAddr, holder: Option<&Holder>) -> io::Result<TlsStream> {
        let config = Arc::new(self.client_config(holder).expect("valid keys and certificates"));
        let connection = ClientConnection::new(config, ServerName::from(server.ip()));
        Ok(StreamOwned::new(connection.map_err(io::Error::other)?, connect_tcp(server)?))
    }

    fn client_config(&self, holder: Option<&Holder>) -> Result<ClientConfig, Box<dyn Error>> {
        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_slice(self.certificate.as_bytes())?)?;
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let builder = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()?
            .with_root_certificates(roots);
        let Some(holder) = holder else {
            return Ok(builder.with_no_client_auth());
        };
        let certificate = CertificateDer::from_pem_slice(holder.certificate.as_bytes())?;
        let key = PrivateKeyDer::from_pem_slice(holder.key.as_bytes())?;
        Ok(builder.with_client_auth_cert(vec![certificate], key)?)
    }
}

impl Holder {
    /// Writes the key and its certificate to one file.
    ///
    /// # Errors
    /// The file can't be written.
    pub fn write(&self, file: &Path) -> io::Result<()> {
        std::fs::write(file, format!("{}{}", self.key, self.certificate))
    }
}
