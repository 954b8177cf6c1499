//! Client ports with TLS.

use crate::security::access::{Access, OPEN};
use crate::security::server::{connect, refusal, start_with_files};
use harness::pki::{Authority, Holder, TlsStream};
use harness::wire::{ALL, code, op};
use harness::{
    Client, Connect, Encoder, Ensemble, PATIENCE, connect_tcp, four_letter_word, free_ports,
    scratch,
};
use std::io;
use std::net::{Ipv4Addr, SocketAddr};

/// Starts a server with the authority's stores.
fn start(authority: &Authority, config: &str) -> Ensemble {
    // Ours ignores the last key; Java has no TLS without it.
    let stores = "ssl.keyStore.location=DIR/key.pem\nssl.trustStore.location=DIR/trust.pem\n\
        serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory\n";
    start_with_files(&format!("{stores}{config}"), |dir| {
        authority.write_stores(dir).unwrap();
    })
}

/// The same with a port that accepts only TLS. Returns its address.
pub(crate) fn start_secure(authority: &Authority, config: &str) -> (Ensemble, SocketAddr) {
    let port = free_ports(1)[0];
    let ports = format!("secureClientPort={port}\nsecureClientPortAddress=127.0.0.1\n");
    let server = start(authority, &format!("{ports}{config}"));
    (server, SocketAddr::from((Ipv4Addr::LOCALHOST, port)))
}

/// Opens a session. Without a holder, the client sends no certificate.
pub(crate) fn open(
    authority: &Authority,
    address: SocketAddr,
    holder: Option<&Holder>,
) -> io::Result<Client<TlsStream>> {
    Client::open(authority.connect(address, holder)?, &Connect::default())
}

#[test]
fn a_certificate_is_an_identity_for_access_lists() {
    let ours = Authority::new("ours");
    let (server, secure) = start_secure(&ours, "");
    let mut alice = open(&ours, secure, Some(&ours.issue("alice"))).unwrap();
    assert_eq!(alice.who_am_i(), ["x509:CN=alice"]);
    assert_eq!(alice.create_with_acl("/mine", &[(ALL, "auth", "")]), 0);
    assert_eq!(alice.create_with_acl("/bobs", &[(ALL, "x509", "CN=bob")]), 0);
    assert_eq!(alice.acl("/mine"), Ok(vec!["x509:CN=alice".to_owned()]));
    assert_eq!(alice.read("/bobs"), code::NO_AUTH);
    let error = alice.create_with_acl("/none", &[(ALL, "x509", "alice")]);
    assert_eq!(error, code::INVALID_ACL);
    // Authentication by the scheme adds nothing.
    assert_eq!(alice.auth("x509", ""), 0);
    assert_eq!(alice.who_am_i(), ["x509:CN=alice"]);
    let mut bob = open(&ours, secure, Some(&ours.issue("bob"))).unwrap();
    assert_eq!(bob.read("/bobs"), 0);
    assert_eq!(bob.read("/mine"), code::NO_AUTH);
    // Without TLS there is no such identity.
    let mut plain = connect(&server);
    assert_eq!(plain.who_am_i(), Vec::<String>::new());
    assert_eq!(plain.read("/mine"), code::NO_AUTH);
    assert_eq!(plain.auth("x509", "CN=alice"), code::AUTH_FAILED);
}

#[test]
fn the_superuser_by_certificate_may_read_any_node() {
    let ours = Authority::new("ours");
    let config = "X509AuthenticationProvider.superUser=CN=root";
    let (_server, secure) = start_secure(&ours, config);
    let open = |name| open(&ours, secure, Some(&ours.issue(name))).unwrap();
    assert_eq!(open("alice").create_with_acl("/mine", &[(ALL, "auth", "")]), 0);
    assert_eq!(open("root").read("/mine"), 0);
    assert_eq!(open("bob").read("/mine"), code::NO_AUTH);
}

#[test]
fn without_a_trusted_certificate_there_is_no_session() {
    let ours = Authority::new("ours");
    let (_server, secure) = start_secure(&ours, "");
    let stranger = Authority::new("theirs").issue("alice");
    for holder in [None, Some(&stranger)] {
        assert!(open(&ours, secure, holder).is_err());
    }
    open(&ours, secure, Some(&ours.issue("alice"))).unwrap();
}

#[test]
fn client_certificates_may_be_optional_or_ignored() {
    let ours = Authority::new("ours");
    for (mode, expected) in [("none", &[][..]), ("want", &["x509:CN=alice"])] {
        let (_server, secure) = start_secure(&ours, &format!("ssl.clientAuth={mode}"));
        let mut anonymous = open(&ours, secure, None).unwrap();
        assert_eq!(anonymous.who_am_i(), Vec::<String>::new(), "{mode}");
        let mut alice = open(&ours, secure, Some(&ours.issue("alice"))).unwrap();
        assert_eq!(alice.who_am_i(), expected, "{mode}");
    }
}

#[test]
fn a_client_without_tls_is_disconnected_and_others_are_served() {
    let ours = Authority::new("ours");
    let (_server, secure) = start_secure(&ours, "");
    let mut alice = open(&ours, secure, Some(&ours.issue("alice"))).unwrap();
    let plain = connect_tcp(secure).unwrap();
    assert!(Client::open(plain, &Connect::default()).is_err());
    // The server may send a TLS alert.
    let response = four_letter_word(secure, "ruok", PATIENCE);
    assert!(response.is_none_or(|response| !response.starts_with("imok")));
    assert_eq!(alice.create_with_acl("/still", &OPEN), 0);
}

#[test]
fn one_port_may_serve_clients_with_and_without_tls() {
    let ours = Authority::new("ours");
    let server = start(&ours, "client.portUnification=true");
    let address = server.members[0].client;
    let mut alice = open(&ours, address, Some(&ours.issue("alice"))).unwrap();
    assert_eq!(alice.who_am_i(), ["x509:CN=alice"]);
    assert_eq!(connect(&server).who_am_i(), Vec::<String>::new());
    assert_eq!(server.members[0].ask("ruok").as_deref(), Some("imok"));
}

#[test]
fn large_requests_and_replies_pass_through_tls() {
    let ours = Authority::new("ours");
    let (_server, secure) = start_secure(&ours, "");
    let mut alice = open(&ours, secure, Some(&ours.issue("alice"))).unwrap();
    // More than a record of TLS, and more than TLS buffers for a full socket.
    let data = vec![7; 900_000];
    assert_eq!(alice.create("/big", &data, 0).unwrap(), 0);
    for _ in 0..5 {
        let reply = alice.request(op::GET_DATA, Encoder::default().string("/big").boolean(false));
        assert_eq!(reply.error, code::OK);
        assert!(reply.body.starts_with(&Encoder::default().buffer(&data).0));
    }
}

#[test]
fn a_configuration_with_missing_or_invalid_stores_is_refused_in_one_line() {
    let dir = scratch().unwrap();
    Authority::new("ours").write_stores(dir.path()).unwrap();
    let stores = "ssl.trustStore.location=DIR/trust.pem\nsecureClientPort=1\n";
    for (config, expected) in [
        (
            "secureClientPort=1",
            "DIR/zoo.cfg:3: secureClientPort: needs ssl.keyStore.location, the server's own key",
        ),
        (
            "secureClientPort=1\nssl.keyStore.location=DIR/key.pem",
            "needs ssl.trustStore.location, by which clients' certificates are trusted, or ssl.clientAuth=none",
        ),
        (
            &format!("{stores}ssl.keyStore.location=DIR/missing.pem"),
            "DIR/missing.pem: can't be read: No such file or directory",
        ),
        (
            &format!("{stores}ssl.keyStore.location=DIR/trust.pem"),
            "DIR/trust.pem: the file has no private key with a certificate",
        ),
        (
            &format!("{stores}ssl.keyStore.location=DIR/key.bin"),
            "ssl.keyStore.location: `bin` is not a format that Zabra reads: PEM, JKS or PKCS12",
        ),
        (
            &format!("{stores}ssl.keyStore.location=DIR/key.pem\nssl.clientAuth=maybe"),
            "ssl.clientAuth: `maybe` must be need or want or none",
        ),
        (
            &format!("{stores}ssl.keyStore.location=DIR/key.pem\nssl.crl=true"),
            "ssl.crl: asks for a check of revoked certificates, which Zabra cannot do",
        ),
        (
            &format!("{stores}ssl.keyStore.location=DIR/key.pem\nssl.enabledProtocols=TLSv1.1"),
            "must contain TLSv1.2 or TLSv1.3",
        ),
    ] {
        let (line, code) = refusal(dir.path(), config);
        assert!(line.contains(expected), "{line}\ndoes not contain\n{expected}");
        assert_eq!(code, Some(2), "{line}");
    }
}
