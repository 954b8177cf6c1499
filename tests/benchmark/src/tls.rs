//! Connections with TLS.

use harness::{Context, Outcome, Server, connect_tcp};
use rcgen::{CertificateParams, KeyPair, SanType};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};
use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::sync::Arc;

/// A configuration with TLS between members.
pub(crate) const MEMBERS_CONFIG: &str = "sslQuorum=true\n\
    ssl.quorum.keyStore.location=DIR/key.pem\nssl.quorum.trustStore.location=DIR/trust.pem\n";

/// A configuration with a port for clients with TLS.
pub(crate) fn clients_config(port: u16, is_apache: bool) -> String {
    // Apache's default can't do TLS.
    let factory = if is_apache {
        "serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory\n"
    } else {
        ""
    };
    format!(
        "{factory}secureClientPort={port}\nsecureClientPortAddress=127.0.0.1\n\
         ssl.keyStore.location=DIR/key.pem\nssl.trustStore.location=DIR/trust.pem\n\
         ssl.clientAuth=none\n"
    )
}

/// What clients need to trust a server.
#[derive(Clone, Debug)]
pub(crate) struct Authority(Arc<ClientConfig>);

impl Authority {
    /// Creates a key and a certificate, and writes the stores to each member's directory.
    pub(crate) fn new(members: &[Server]) -> Outcome<Self> {
        let key = KeyPair::generate().context("create a key")?;
        let mut params = CertificateParams::default();
        params.subject_alt_names = vec![SanType::IpAddress(Ipv4Addr::LOCALHOST.into())];
        let certificate = params.self_signed(&key).context("create a certificate")?;
        let store = format!("{}{}", key.serialize_pem(), certificate.pem());
        for Server { dir, .. } in members {
            std::fs::write(dir.join("key.pem"), &store).context("write key.pem")?;
            std::fs::write(dir.join("trust.pem"), certificate.pem()).context("write trust.pem")?;
        }
        let mut roots = RootCertStore::empty();
        let trusted = CertificateDer::from_pem_slice(certificate.pem().as_bytes());
        let trusted = trusted.context("read the certificate")?;
        roots.add(trusted).context("trust the certificate")?;
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let config = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .context("configure TLS")?
            .with_root_certificates(roots)
            .with_no_client_auth();
        Ok(Authority(Arc::new(config)))
    }

    pub(crate) fn connect(
        &self,
        server: SocketAddr,
    ) -> io::Result<StreamOwned<ClientConnection, TcpStream>> {
        let name = ServerName::from(server.ip());
        let connection = ClientConnection::new(Arc::clone(&self.0), name);
        let connection = connection.map_err(io::Error::other)?;
        Ok(StreamOwned::new(connection, connect_tcp(server)?))
    }
}
