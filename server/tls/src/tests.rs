//! Handshakes in memory, with certificates made for each.

use crate::*;
use rcgen::{
    BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, SanType, date_time_ymd,
};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::{ClientConfig, DigitallySignedStruct, SignatureScheme};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream, duplex};
use tokio_rustls::TlsConnector;
use zk_config::{ClientAuth, PeerTlsConfig, StoreFile, StoreKind, TlsConfig, TlsFiles};

const PEER: ([u8; 4], u16) = ([127, 0, 0, 1], 40_000);

struct Authority {
    certificate: String,
    issuer: Issuer<'static, KeyPair>,
}

/// A key with its certificates, in PEM.
struct PemIdentity {
    key: String,
    chain: String,
}

fn named(name: &str) -> CertificateParams {
    let mut params = CertificateParams::new(Vec::new()).unwrap();
    params.distinguished_name.push(DnType::CommonName, name);
    params
}

impl Authority {
    fn new(name: &str) -> Self {
        let key = KeyPair::generate().unwrap();
        let mut params = named(name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let certificate = params.self_signed(&key).unwrap().pem();
        Authority { certificate, issuer: Issuer::new(params, key) }
    }

    fn sign(&self, params: &CertificateParams) -> PemIdentity {
        let key = KeyPair::generate().unwrap();
        PemIdentity {
            chain: params.signed_by(&key, &self.issuer).unwrap().pem(),
            key: key.serialize_pem(),
        }
    }
}

fn self_signed(params: &CertificateParams) -> PemIdentity {
    let key = KeyPair::generate().unwrap();
    PemIdentity { chain: params.self_signed(&key).unwrap().pem(), key: key.serialize_pem() }
}

/// A server's stores on disk.
struct ServerFiles {
    dir: TempDir,
    ca: Authority,
}

impl ServerFiles {
    fn new() -> Self {
        let files =
            ServerFiles { dir: tempfile::tempdir().unwrap(), ca: Authority::new("our authority") };
        files.write("key.pem", &files.ca.sign(&named("server")));
        files.trust(&files.ca.certificate);
        files
    }

    fn write(&self, name: &str, holder: &PemIdentity) {
        let text = format!("{}{}", holder.key, holder.chain);
        std::fs::write(self.dir.path().join(name), text).unwrap();
    }

    fn trust(&self, certificates: &str) {
        std::fs::write(self.dir.path().join("trust.pem"), certificates).unwrap();
    }

    fn store(&self, name: &str) -> Option<StoreFile> {
        Some(StoreFile {
            path: self.dir.path().join(name),
            kind: StoreKind::Pem,
            password: String::new(),
            password_path: None,
        })
    }

    fn files(&self) -> TlsFiles {
        TlsFiles {
            key_store: self.store("key.pem"),
            trust_store: self.store("trust.pem"),
            tls12: true,
            tls13: true,
            cipher_suites: None,
        }
    }

    fn side(&self) -> TlsConfig {
        TlsConfig { files: self.files(), handshakes_max: 10, ..TlsConfig::default() }
    }

    fn server(&self) -> TlsServer {
        TlsServer::new(self.side()).unwrap()
    }
}

/// Accepts any server certificate: only the server is tested.
#[derive(Debug)]
struct AcceptAnyServer;

impl ServerCertVerifier for AcceptAnyServer {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        crate::cryptography().signature_verification_algorithms.supported_schemes()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Protocol {
    Tls12,
    Tls13,
}

const BOTH: [Protocol; 2] = [Protocol::Tls12, Protocol::Tls13];

fn client(protocol: Protocol, holder: Option<&PemIdentity>) -> ClientConfig {
    let version = match protocol {
        Protocol::Tls12 => &rustls::version::TLS12,
        Protocol::Tls13 => &rustls::version::TLS13,
    };
    let builder = ClientConfig::builder_with_provider(Arc::new(crate::cryptography()))
        .with_protocol_versions(&[version])
        .unwrap()
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(AcceptAnyServer));
    let Some(holder) = holder else {
        return builder.with_no_client_auth();
    };
    let chain: Result<Vec<_>, _> =
        CertificateDer::pem_slice_iter(holder.chain.as_bytes()).collect();
    let key = PrivateKeyDer::from_pem_slice(holder.key.as_bytes()).unwrap();
    // rustls's own check of key and certificate refuses version 1.
    let key = crate::cryptography().key_provider.load_private_key(key).unwrap();
    let certified = rustls::sign::CertifiedKey::new(chain.unwrap(), key);
    builder.with_client_cert_resolver(Arc::new(rustls::sign::SingleCertAndKey::from(certified)))
}

/// The handshake's outcome on the server; if it succeeds, a byte is sent and echoed. The client's
/// outcome would not do: in TLS 1.3 its handshake ends before its certificate is verified.
async fn connect(server: &TlsServer, config: ClientConfig) -> Result<Option<String>, String> {
    let (near, far) = duplex(64 << 10);
    let name = ServerName::try_from("server").unwrap();
    let client = async {
        let mut stream = TlsConnector::from(Arc::new(config)).connect(name, near).await?;
        stream.write_all(b"?").await?;
        stream.flush().await?;
        stream.read_u8().await
    };
    let served = async {
        let secured =
            server.accept(far, SocketAddr::from(PEER)).await.map_err(|error| error.to_string())?;
        let mut stream = secured.stream;
        let asked = stream.read_u8().await.map_err(|error| error.to_string())?;
        stream.write_u8(asked).await.map_err(|error| error.to_string())?;
        stream.flush().await.map_err(|error| error.to_string())?;
        Ok(secured.subject)
    };
    let (client, served) = tokio::join!(client, served);
    if served.is_ok() {
        assert_eq!(client.unwrap(), b'?');
    } else {
        assert!(client.is_err(), "a refused client gets no reply");
    }
    served
}

/// The outcome for a client with this certificate, which must be the same with both protocols.
async fn connect_with_each_protocol(
    server: &TlsServer,
    holder: Option<&PemIdentity>,
) -> Result<Option<String>, String> {
    let mut outcomes = Vec::new();
    for protocol in BOTH {
        outcomes.push(connect(server, client(protocol, holder)).await);
    }
    // An error may name the second in which the certificate was checked.
    let without_time = |outcome: &Result<Option<String>, String>| {
        let words = |error: String| error.replace(|c: char| c.is_ascii_digit(), "");
        outcome.clone().map_err(words)
    };
    assert_eq!(without_time(&outcomes[0]), without_time(&outcomes[1]));
    outcomes.remove(0)
}

fn assert_refused(outcome: Result<Option<String>, String>, why: &str) {
    let error = outcome.expect_err(why);
    let said = error.to_ascii_lowercase();
    assert!(said.contains(&why.to_ascii_lowercase()), "`{error}` does not contain `{why}`");
}

#[tokio::test]
async fn a_trusted_client_is_accepted_with_its_subject() {
    let files = ServerFiles::new();
    let mut params = named("client, one");
    params.distinguished_name.push(DnType::OrganizationName, "us");
    let alice = files.ca.sign(&params);
    let subject = connect_with_each_protocol(&files.server(), Some(&alice)).await.unwrap();
    assert_eq!(subject.as_deref(), Some("O=us,CN=client\\, one"));
}

#[tokio::test]
async fn clients_without_a_trusted_certificate_are_refused() {
    let files = ServerFiles::new();
    let server = files.server();
    assert_refused(connect_with_each_protocol(&server, None).await, "sent no certificates");
    let stranger = Authority::new("another authority").sign(&named("alice"));
    assert_refused(connect_with_each_protocol(&server, Some(&stranger)).await, "UnknownIssuer");
    // An issuer with the CA's name but another key.
    let impostor = Authority::new("our authority").sign(&named("alice"));
    let error = connect_with_each_protocol(&server, Some(&impostor)).await.unwrap_err();
    assert!(error.contains("BadSignature") || error.contains("UnknownIssuer"), "{error}");
    assert_refused(
        connect_with_each_protocol(&server, Some(&self_signed(&named("alice")))).await,
        "UnknownIssuer",
    );
}

#[tokio::test]
async fn certificates_are_refused_outside_their_validity_period() {
    let files = ServerFiles::new();
    let mut old = named("old");
    old.not_before = date_time_ymd(2000, 1, 1);
    old.not_after = date_time_ymd(2001, 1, 1);
    assert_refused(
        connect_with_each_protocol(&files.server(), Some(&files.ca.sign(&old))).await,
        "expired",
    );
    let mut early = named("early");
    early.not_before = date_time_ymd(3000, 1, 1);
    early.not_after = date_time_ymd(3001, 1, 1);
    assert_refused(
        connect_with_each_protocol(&files.server(), Some(&files.ca.sign(&early))).await,
        "not valid yet",
    );
    // Certificates in the trust store expire too.
    let old = self_signed(&old);
    files.trust(&old.chain);
    assert_refused(connect_with_each_protocol(&files.server(), Some(&old)).await, "expired");
}

#[tokio::test]
async fn client_auth_want_accepts_clients_without_a_certificate_but_no_untrusted_one() {
    let files = ServerFiles::new();
    let mut side = files.side();
    side.client_auth = ClientAuth::Want;
    let server = TlsServer::new(side).unwrap();
    assert_eq!(connect_with_each_protocol(&server, None).await, Ok(None));
    let alice = files.ca.sign(&named("alice"));
    assert_eq!(
        connect_with_each_protocol(&server, Some(&alice)).await,
        Ok(Some("CN=alice".into()))
    );
    let stranger = Authority::new("another authority").sign(&named("alice"));
    assert_refused(connect_with_each_protocol(&server, Some(&stranger)).await, "UnknownIssuer");
}

#[tokio::test]
async fn client_auth_none_ignores_certificates() {
    let files = ServerFiles::new();
    let mut side = files.side();
    side.client_auth = ClientAuth::None;
    side.files.trust_store = None;
    let server = TlsServer::new(side).unwrap();
    assert_eq!(connect_with_each_protocol(&server, None).await, Ok(None));
    let alice = files.ca.sign(&named("alice"));
    assert_eq!(connect_with_each_protocol(&server, Some(&alice)).await, Ok(None));
}

#[tokio::test]
async fn a_certificate_in_the_trust_store_is_accepted_whatever_its_extensions() {
    let files = ServerFiles::new();
    let plain = self_signed(&named("plain"));
    let mut params = named("authority");
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    // As `openssl req -x509` creates it by default.
    let authority = self_signed(&params);
    files.trust(&format!("{}{}", plain.chain, authority.chain));
    let server = files.server();
    assert_eq!(
        connect_with_each_protocol(&server, Some(&plain)).await,
        Ok(Some("CN=plain".into()))
    );
    assert_eq!(
        connect_with_each_protocol(&server, Some(&authority)).await,
        Ok(Some("CN=authority".into()))
    );
    let other = files.ca.sign(&named("other"));
    assert!(connect_with_each_protocol(&server, Some(&other)).await.is_err());
}

#[tokio::test]
async fn a_trusted_certificate_that_is_not_a_ca_cannot_issue_others() {
    let files = ServerFiles::new();
    let key = KeyPair::generate().unwrap();
    let pinned = named("pinned client");
    let certificate = pinned.self_signed(&key).unwrap().pem();
    let pinned = Authority { certificate, issuer: Issuer::new(pinned, key) };
    let forged = pinned.sign(&named("superuser"));
    // Next to a CA certificate, and as the only certificate of the trust store.
    for others in [files.ca.certificate.as_str(), ""] {
        files.trust(&format!("{}{others}", pinned.certificate));
        assert_refused(
            connect_with_each_protocol(&files.server(), Some(&forged)).await,
            "is no CA",
        );
    }
}

/// OpenSSL 3.0 creates version 1 if there are no extensions.
#[tokio::test]
async fn certificates_of_version_1_are_checked_too() {
    const DIR: &str = "../tests/golden/stores/";
    let read = |name: &str| std::fs::read_to_string(format!("{DIR}{name}")).unwrap();
    let old = PemIdentity { key: read("server.key.pem"), chain: read("server.pem") };
    let files = ServerFiles::new();
    assert_refused(connect_with_each_protocol(&files.server(), Some(&old)).await, "UnknownIssuer");
    files.trust(&read("ca.pem"));
    let server = files.server();
    let subject = Some("CN=server,O=golden".to_owned());
    assert_eq!(connect_with_each_protocol(&server, Some(&old)).await, Ok(subject));
    // Refused with a key that is not the certificate's.
    let thief = PemIdentity {
        key: KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap().serialize_pem(),
        chain: old.chain.clone(),
    };
    for protocol in BOTH {
        let error = connect(&server, client(protocol, Some(&thief))).await.unwrap_err();
        assert!(error.contains("BadSignature"), "{error}");
    }
    // Refused if its content was changed.
    let mut der = CertificateDer::from_pem_slice(old.chain.as_bytes()).unwrap().to_vec();
    let at = der.windows(6).position(|part| part == b"golden").unwrap();
    der[at] = b'G';
    let trusted = vec![CertificateDer::from_pem_slice(read("ca.pem").as_bytes()).unwrap()];
    let trust = trust::TrustStore::new(trusted, &mut Vec::new()).unwrap();
    let verdict = trust.verify(&der.into(), &[], certificate::Purpose::Client, UnixTime::now());
    assert!(verdict.is_err(), "{verdict:?}");
}

#[tokio::test]
async fn host_verification_requires_a_certificate_for_the_clients_address() {
    let files = ServerFiles::new();
    let mut side = files.side();
    side.verify_client_host = true;
    let server = TlsServer::new(side).unwrap();
    let mut params = named("here");
    params.subject_alt_names = vec![SanType::IpAddress("127.0.0.1".parse().unwrap())];
    let here = files.ca.sign(&params);
    assert_eq!(connect_with_each_protocol(&server, Some(&here)).await, Ok(Some("CN=here".into())));
    // A reverse lookup of the client's address would return this name.
    let name = SanType::DnsName("localhost".try_into().unwrap());
    params.subject_alt_names = vec![SanType::IpAddress("127.0.0.2".parse().unwrap()), name];
    let elsewhere = files.ca.sign(&params);
    for protocol in BOTH {
        let (near, far) = duplex(64 << 10);
        let config = client(protocol, Some(&elsewhere));
        let name = ServerName::try_from("server").unwrap();
        let (_, accepted) = tokio::join!(
            TlsConnector::from(Arc::new(config)).connect(name, near),
            server.accept(far, SocketAddr::from(PEER))
        );
        let error = accepted.unwrap_err().to_string();
        assert_eq!(error, "the certificate of `CN=here` is not for 127.0.0.1");
    }
}

#[tokio::test]
async fn only_enabled_protocols_and_cipher_suites_are_accepted() {
    let files = ServerFiles::new();
    let alice = files.ca.sign(&named("alice"));
    for only in BOTH {
        let mut side = files.side();
        side.files.tls12 = only == Protocol::Tls12;
        side.files.tls13 = only == Protocol::Tls13;
        let server = TlsServer::new(side).unwrap();
        for protocol in BOTH {
            let stands = connect(&server, client(protocol, Some(&alice))).await.is_ok();
            assert_eq!(stands, protocol == only);
        }
    }
    let with = |suites: &[&str]| {
        let mut side = files.side();
        side.files.cipher_suites = Some(suites.iter().map(|suite| (*suite).to_owned()).collect());
        TlsServer::new(side)
    };
    let only = with(&["TLS_AES_128_GCM_SHA256", "TLS_RSA_WITH_RC4_128_MD5"]).unwrap();
    assert!(connect(&only, client(Protocol::Tls13, Some(&alice))).await.is_ok());
    assert!(connect(&only, client(Protocol::Tls12, Some(&alice))).await.is_err());
    let old = with(&["TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256"]).unwrap();
    assert!(connect(&old, client(Protocol::Tls12, Some(&alice))).await.is_ok());
    let error = with(&["TLS_RSA_WITH_RC4_128_MD5"]).unwrap_err().to_string();
    assert!(error.contains("TLS_RSA_WITH_RC4_128_MD5"), "{error}");
}

#[tokio::test]
async fn handshakes_beyond_the_limit_are_refused() {
    let files = ServerFiles::new();
    let mut side = files.side();
    side.handshakes_max = 2;
    let server = TlsServer::new(side).unwrap();
    let peer = SocketAddr::from(PEER);
    let silent: Vec<DuplexStream> = {
        let mut near_ends = Vec::new();
        let mut accepts = Vec::new();
        for _ in 0..2 {
            let (near, far) = duplex(1024);
            near_ends.push(near);
            accepts.push(Box::pin(server.accept(far, peer)));
        }
        for accept in &mut accepts {
            // It waits for the silent client.
            let waits = tokio::time::timeout(Duration::from_millis(1), accept.as_mut()).await;
            assert!(waits.is_err());
        }
        let (_near, far) = duplex(1024);
        let third = server.accept(far, peer).await;
        assert!(matches!(third, Err(HandshakeError::TooMany)));
        near_ends
    };
    // Aborted handshakes free their permits.
    drop(silent);
    let alice = files.ca.sign(&named("alice"));
    assert!(connect_with_each_protocol(&server, Some(&alice)).await.is_ok());
}

#[tokio::test]
async fn reload_reads_the_stores_again_and_ignores_a_malformed_one() {
    let files = ServerFiles::new();
    let server = files.server();
    let alice = files.ca.sign(&named("alice"));
    let next = Authority::new("the next authority");
    let bob = next.sign(&named("bob"));
    assert!(connect_with_each_protocol(&server, Some(&bob)).await.is_err());
    files.trust(&format!("{}{}", files.ca.certificate, next.certificate));
    server.config.reload().unwrap();
    assert!(connect_with_each_protocol(&server, Some(&bob)).await.is_ok());
    assert!(connect_with_each_protocol(&server, Some(&alice)).await.is_ok());
    files.trust("nothing");
    assert!(server.config.reload().is_err());
    assert!(connect_with_each_protocol(&server, Some(&bob)).await.is_ok());
}

#[test]
fn errors_about_unusable_stores_name_the_file() {
    let files = ServerFiles::new();
    let one = files.ca.sign(&named("one"));
    let other = files.ca.sign(&named("other"));
    files.write("key.pem", &PemIdentity { key: one.key, chain: other.chain.clone() });
    let error = TlsServer::new(files.side()).unwrap_err().to_string();
    assert!(error.contains("key.pem"), "{error}");
    assert!(error.contains("does not belong to the certificate of `CN=other`"), "{error}");
    files.write("key.pem", &PemIdentity { key: String::new(), chain: other.chain });
    let error = TlsServer::new(files.side()).unwrap_err().to_string();
    assert!(error.contains("key.pem: the file has no private key"), "{error}");
}

/// A member's handshakes, with a certificate that `issue` makes from the authority.
fn member(ca: &Authority, holder: &PemIdentity, trusted: &str) -> (ServerFiles, PeerTls) {
    let files = ServerFiles::new();
    files.write("key.pem", holder);
    files.trust(&format!("{}{trusted}", ca.certificate));
    let settings = PeerTlsConfig {
        ssl_quorum: true,
        files: files.files(),
        verify_hosts: true,
        ..PeerTlsConfig::default()
    };
    let tls = PeerTls::new(&settings).unwrap();
    tls.set_hosts(["zk-1.app.example".to_owned(), "zk-2.app.example".to_owned()].into());
    (files, tls)
}

/// What the accepting and the connecting member say about the other one's certificate.
async fn connect_members(accepting: &PeerTls, connecting: &PeerTls) -> [Result<(), String>; 2] {
    let (near, far) = duplex(1 << 16);
    let address = std::net::IpAddr::from([10, 0, 0, 7]);
    let accept = accepting.accept(near, address);
    let (accepted, connected) = tokio::join!(accept, connecting.connect(far, address));
    [accepted, connected].map(|side| side.map(drop).map_err(|error| error.to_string()))
}

#[tokio::test]
async fn a_member_is_accepted_by_the_host_in_its_certificate() {
    let ca = Authority::new("members");
    let certificate_for = |host: &str| {
        let mut params = CertificateParams::new(vec![host.to_owned()]).unwrap();
        params.distinguished_name.push(DnType::CommonName, host);
        params
    };
    let (_files, zk1) = member(&ca, &ca.sign(&certificate_for("zk-1.app.example")), "");
    // A common name alone is enough without alternative names, as `keytool -genkeypair` writes it.
    let alone = self_signed(&named("ZK-2.app.example"));
    let (_files, zk2) = member(&ca, &alone, "");
    let (_files, trusting) = member(&ca, &ca.sign(&certificate_for("*.app.example")), &alone.chain);
    for (accepting, connecting) in [(&zk1, &trusting), (&trusting, &zk1), (&trusting, &zk2)] {
        let sides = connect_members(accepting, connecting).await;
        assert_eq!(sides, [Ok(()), Ok(())]);
    }
    let (_files, other) = member(&ca, &ca.sign(&certificate_for("web.example")), "");
    for (accepting, connecting) in [(&zk1, &other), (&other, &zk1)] {
        let sides = connect_members(accepting, connecting).await;
        let refusal = "the certificate of `CN=web.example` names neither the host of a member nor 10.0.0.7; \
                       issue one that does, or set ssl.quorum.hostnameVerification=false";
        assert!(sides.contains(&Err(refusal.to_owned())), "{sides:?}");
    }
    let (_files, by_address) = member(&ca, &ca.sign(&certificate_for("10.0.0.7")), "");
    assert_eq!(connect_members(&zk1, &by_address).await, [Ok(()), Ok(())]);
}

#[tokio::test]
async fn the_accepting_and_the_connecting_member_name_an_expired_certificate() {
    let ca = Authority::new("members");
    let (_files, valid) = member(&ca, &ca.sign(&named("zk-1.app.example")), "");
    let mut old = named("o\u{1b}ld");
    old.not_after = date_time_ymd(2001, 1, 1);
    let (_files, old) = member(&ca, &ca.sign(&old), "");
    let refusal = Err(format!(
        "the certificate of `CN=old` (issuer `CN=members`, valid until 2001-01-01T00:00:00Z, \
         fingerprint {}) is refused: it or its issuer has expired",
        old.certificates().fingerprint
    ));
    assert_eq!(connect_members(&valid, &old).await[0], refusal);
    assert_eq!(connect_members(&old, &valid).await[1], refusal);
}
