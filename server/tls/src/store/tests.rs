use super::*;
use rustls::pki_types::pem::PemObject as _;
use zk_config::StoreKind::{JksOrPkcs12, Pem};

/// Stores with one key, its certificate and its issuer's, written by Java 17's `keytool` and by
/// OpenSSL 3.0. The password is `changeit`.
macro_rules! golden {
    ($name:literal) => {
        include_bytes!(concat!("../../../tests/golden/stores/", $name)).as_slice()
    };
}

fn issuer() -> CertificateDer<'static> {
    CertificateDer::from_pem_slice(golden!("ca.pem")).unwrap()
}

fn own() -> CertificateDer<'static> {
    CertificateDer::from_pem_slice(golden!("server.pem")).unwrap()
}

fn key() -> PrivateKeyDer<'static> {
    PrivateKeyDer::from_pem_slice(golden!("server.key.pem")).unwrap()
}

#[test]
fn keys_are_read_from_every_store_format() {
    for (name, bytes, kind) in [
        ("keystore.jks", golden!("keystore.jks"), JksOrPkcs12),
        ("keystore.p12", golden!("keystore.p12"), JksOrPkcs12),
        ("keystore-legacy.p12", golden!("keystore-legacy.p12"), JksOrPkcs12),
        ("openssl.p12", golden!("openssl.p12"), JksOrPkcs12),
        ("openssl-legacy.p12", golden!("openssl-legacy.p12"), JksOrPkcs12),
        ("keystore-encrypted.pem", golden!("keystore-encrypted.pem"), Pem),
        ("keystore.pem", golden!("keystore.pem"), Pem),
    ] {
        let store =
            parse(bytes, kind, "changeit").unwrap_or_else(|error| panic!("{name}: {error}"));
        assert_eq!(store.identities.len(), 1, "{name}");
        let identity = &store.identities[0];
        assert_eq!(identity.key.secret_der(), key().secret_der(), "{name}");
        assert_eq!(identity.chain, [own(), issuer()], "{name}");
        if kind == JksOrPkcs12 {
            // As in Java, certificates of a key's chain are not trusted.
            assert_eq!((store.trusted, store.skipped.len()), (vec![], 2), "{name}");
        }
    }
}

#[test]
fn sec1_keys_in_pem_are_read() {
    let store = parse(golden!("keystore-sec1.pem"), Pem, "").unwrap();
    assert_eq!(store.identities[0].chain, [own()]);
    assert!(matches!(store.identities[0].key, PrivateKeyDer::Sec1(_)));
}

#[test]
fn trusted_certificates_are_read_from_every_store_format() {
    for (name, bytes, kind) in [
        ("truststore.jks", golden!("truststore.jks"), JksOrPkcs12),
        ("truststore.p12", golden!("truststore.p12"), JksOrPkcs12),
        ("ca.pem", golden!("ca.pem"), Pem),
    ] {
        let store =
            parse(bytes, kind, "changeit").unwrap_or_else(|error| panic!("{name}: {error}"));
        assert_eq!(store.trusted, [issuer()], "{name}");
        assert!(store.identities.is_empty(), "{name}");
    }
}

#[test]
fn a_wrong_password_opens_nothing() {
    for (name, bytes, kind) in [
        ("keystore.jks", golden!("keystore.jks"), JksOrPkcs12),
        ("truststore.jks", golden!("truststore.jks"), JksOrPkcs12),
        ("keystore.p12", golden!("keystore.p12"), JksOrPkcs12),
        ("openssl-legacy.p12", golden!("openssl-legacy.p12"), JksOrPkcs12),
        ("keystore-encrypted.pem", golden!("keystore-encrypted.pem"), Pem),
    ] {
        for password in ["wrong", ""] {
            let refused = parse(bytes, kind, password);
            assert!(matches!(refused, Err(StoreError::Password)), "{name}: {refused:?}");
        }
    }
}

#[test]
fn every_changed_byte_of_a_jks_store_is_noticed() {
    let whole = golden!("keystore.jks");
    for at in 0..whole.len() {
        let mut changed = whole.to_vec();
        changed[at] ^= 1;
        assert!(parse(&changed, JksOrPkcs12, "changeit").is_err(), "byte {at}");
        assert!(parse(&whole[..at], JksOrPkcs12, "changeit").is_err(), "cut at {at}");
    }
}

#[test]
fn malformed_stores_are_reported() {
    for (bytes, kind) in [
        (&b"hello"[..], JksOrPkcs12),
        (b"", JksOrPkcs12),
        (b"", Pem),
        (b"-----BEGIN CERTIFICATE-----\n!\n-----END CERTIFICATE-----\n", Pem),
        (b"-----BEGIN ENCRYPTED PRIVATE KEY-----\nAAAA\n", Pem),
    ] {
        let refused = parse(bytes, kind, "");
        assert!(matches!(refused, Err(StoreError::Malformed(_))), "{refused:?}");
    }
}

#[test]
fn a_password_file_takes_precedence_and_may_end_in_a_newline() {
    let dir = tempfile::tempdir().unwrap();
    let (path, password_path) = (dir.path().join("k.jks"), dir.path().join("password"));
    std::fs::write(&path, golden!("keystore.jks")).unwrap();
    std::fs::write(&password_path, "\u{feff}changeit\r\n").unwrap();
    let mut file = StoreFile {
        path,
        kind: JksOrPkcs12,
        password: "wrong".into(),
        password_path: Some(password_path.clone()),
    };
    assert_eq!(read(&file).unwrap().identities.len(), 1);
    std::fs::write(&password_path, "changeit \n").unwrap();
    let error = read(&file).unwrap_err().to_string();
    assert!(
        error.contains(&format!("the password in {} is wrong", password_path.display())),
        "{error}"
    );
    file.password_path = None;
    let error = read(&file).unwrap_err().to_string();
    assert!(error.ends_with("k.jks: the password is wrong, or the file was changed"), "{error}");
    file.path = dir.path().join("missing");
    let error = read(&file).unwrap_err().to_string();
    assert!(error.contains("missing: can't be read: No such file"), "{error}");
}

proptest::proptest! {
    #[test]
    fn no_bytes_make_it_panic(
        bytes in proptest::collection::vec(proptest::num::u8::ANY, 0..200),
        password in "[a-z]{0,3}",
    ) {
        let _ = parse(&bytes, JksOrPkcs12, &password);
        let _ = parse(&bytes, Pem, &password);
        // The same with a valid digest, which requires the password.
        let mut store = jks::MAGIC.to_vec();
        store.extend(&bytes);
        let _ = jks::parse(&jks::sealed(&store, &password), &password);
    }
}

#[test]
fn a_pem_key_with_triple_des_is_read_and_one_with_single_des_gets_advice() {
    // Written by `openssl pkcs8 -topk8 -v1`, with PBE-SHA1-3DES and PBE-MD5-DES.
    let store = parse(golden!("key-3des.pem"), Pem, "changeit").unwrap();
    assert_eq!(store.identities[0].key.secret_der(), key().secret_der());
    assert!(matches!(parse(golden!("key-3des.pem"), Pem, "wrong"), Err(StoreError::Password)));
    let error = parse(golden!("key-des.pem"), Pem, "changeit").unwrap_err().to_string();
    assert!(error.contains("openssl pkcs8"), "{error}");
}

proptest::proptest! {
    #[test]
    fn no_text_around_or_white_space_inside_hides_a_certificate(
        between in "[\u{feff}a-z: \r\n]{0,8}",
        line_end in "[ \t\r\n]{0,3}",
    ) {
        let [first, second] = [golden!("server.pem"), golden!("ca.pem")]
            .map(|pem| str::from_utf8(pem).unwrap().replace('\n', &line_end));
        let store = parse(format!("{between}{first}{between}{second}").as_bytes(), Pem, "");
        proptest::prop_assert_eq!(store.unwrap().trusted, [own(), issuer()]);
    }
}

/// The operator opens the stores of all namespaces, so none may use up its memory or its time.
#[test]
fn a_pem_key_whose_password_costs_too_much_is_refused() {
    for (name, bytes) in
        [("pbkdf2", golden!("key-costly-pbkdf2.pem")), ("scrypt", golden!("key-costly-scrypt.pem"))]
    {
        let error = parse_any(bytes, "changeit").unwrap_err().to_string();
        assert!(error.contains("too much time or memory"), "{name}: {error}");
    }
}
