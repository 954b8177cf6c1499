//! Certificates for connections of clients that the operator has not issued.

use crate::reconcile::fake_api::path;
use crate::reconcile::test_cluster::{TestCluster, size};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use rcgen::{CertificateParams, CertifiedIssuer, KeyPair};
use serde_json::{Value, json};
use x509_parser::time::ASN1Time;

const CERTIFICATE: &str = "/apis/cert-manager.io/v1/namespaces/default/certificates/demo-tls";
const DAY: SignedDuration = SignedDuration::from_hours(24);

/// The authority of a company.
pub(super) struct Authority(pub(super) CertifiedIssuer<'static, KeyPair>);

impl Authority {
    pub(super) fn new() -> Self {
        let mut params = CertificateParams::default();
        params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
        let name = &mut params.distinguished_name;
        name.push(rcgen::DnType::CommonName, "Company");
        let key = KeyPair::generate().expect("a key");
        Self(CertifiedIssuer::self_signed(params, key).expect("a certificate"))
    }

    /// Key and certificate for these hosts.
    pub(super) fn issue(
        &self,
        hosts: &[String],
        from: Timestamp,
        lifetime: SignedDuration,
    ) -> [String; 2] {
        let date = |time: Timestamp| {
            let time = ASN1Time::from_timestamp(time.as_second());
            time.expect("a time").to_datetime()
        };
        let mut params = CertificateParams::new(hosts).expect("hosts");
        params.not_before = date(from);
        params.not_after = date(from + lifetime);
        let key = KeyPair::generate().expect("a key");
        let certificate = params.signed_by(&key, &self.0).expect("a certificate");
        [key.serialize_pem(), certificate.pem()]
    }
}

pub(super) fn put_tls_secret(
    cluster: &TestCluster,
    name: &str,
    [key, certificate]: &[String; 2],
    ca: &str,
) {
    let data = [("tls.key", key.as_str()), ("tls.crt", certificate), ("ca.crt", ca)];
    let data = data.map(|(file, text)| (file.to_owned(), json!(STANDARD.encode(text))));
    let secret = json!({
        "metadata": {"name": name, "annotations": {"cert-manager.io/certificate-name": name}},
        "data": Value::Object(data.into_iter().collect()),
    });
    cluster.state().insert(&path("secrets", name), secret);
}

/// What cert-manager does once its issuer has signed the request.
fn issue_requested(cluster: &TestCluster, authority: &Authority) -> [String; 2] {
    let spec = cluster.object(CERTIFICATE)["spec"].clone();
    let hosts: Vec<String> = serde_json::from_value(spec["dnsNames"].clone()).expect("names");
    let now = cluster.state().now;
    let issued = authority.issue(&hosts, now, DAY * 90);
    put_tls_secret(cluster, "demo-tls", &issued, &authority.0.pem());
    cluster.edit_object(CERTIFICATE, |certificate| {
        let generation = certificate["metadata"]["generation"].clone();
        certificate["status"]["conditions"] =
            json!([{"type": "Ready", "status": "True", "observedGeneration": generation}]);
    });
    issued
}

/// The key and certificate that members present to clients.
fn in_use(cluster: &TestCluster) -> String {
    cluster.secret("demo-certificates", "clients.pem")
}

fn authority_in_binding(cluster: &TestCluster) -> String {
    cluster.secret("demo-binding", "ca.crt")
}

fn trusted_by_members(cluster: &TestCluster) -> String {
    cluster.secret("demo-certificates", "clients-ca.pem")
}

#[tokio::test]
async fn a_foreign_host_in_the_membership_gets_into_no_certificate() {
    let cluster = TestCluster::ready(size(3, 0)).await;
    let before = in_use(&cluster);
    cluster.state().ensemble.hosts.insert(1, "vault.bank.svc.cluster.local".to_owned());
    cluster.touch();
    cluster.run(3).await;
    assert!(in_use(&cluster) == before, "the certificate was issued again");
}

#[tokio::test]
async fn an_issuer_of_cert_manager_replaces_the_operators_certificate_and_back_without_a_restart() {
    let mut cluster = TestCluster::ready(size(3, 0)).await;
    let (own, own_authority) = (in_use(&cluster), authority_in_binding(&cluster));
    let trusted = trusted_by_members(&cluster);
    cluster.set("tls", json!({"clients": {"issuerRef": {"name": "corp"}}}));
    cluster.run(5).await;
    let ready = cluster.condition("Ready");
    assert_eq!((ready.status.as_str(), ready.reason.as_str()), ("False", "WaitingForSecret"));
    assert_eq!((in_use(&cluster), authority_in_binding(&cluster)), (own, own_authority));
    let spec = cluster.object(CERTIFICATE)["spec"].clone();
    let issuer = json!({"name": "corp", "kind": "Issuer", "group": "cert-manager.io"});
    assert_eq!(spec["issuerRef"], issuer);
    assert_eq!(spec["commonName"], "demo-client", "Vault's default role requires one");
    let names = spec["dnsNames"].to_string();
    assert!(names.contains("\"demo-client.default.svc.cluster.local\""), "{names}");
    assert!(!names.contains("\"member\""), "{names}");

    let authority = Authority::new();
    for _renewal in 0..2 {
        let issued = issue_requested(&cluster, &authority);
        cluster.settle_ready().await;
        assert_eq!(in_use(&cluster), issued.concat());
        assert_eq!(authority_in_binding(&cluster), authority.0.pem());
        assert_eq!(cluster.status().warnings, None);
    }
    // A client with a certificate of the company has no identity.
    assert_eq!(trusted_by_members(&cluster), trusted);
    let writes = cluster.state().writes.len();
    cluster.touch();
    cluster.run(3).await;
    cluster.assert_only_status_written_since(writes);

    cluster.set("tls", Value::Null);
    cluster.settle_ready().await;
    assert_eq!(authority_in_binding(&cluster), trusted);
    assert_eq!(cluster.object(CERTIFICATE), Value::Null);
    cluster.assert_restarts(0);
}

#[tokio::test]
async fn a_certificate_that_cert_manager_does_not_issue_is_reported_and_the_old_one_stays() {
    let cluster = TestCluster::new(size(3, 0));
    cluster
        .set("tls", json!({"clients": {"issuerRef": {"name": "corp", "kind": "ClusterIssuer"}}}));
    cluster.state().has_no_cert_manager = true;
    cluster.run(8).await;
    let message = cluster.assert_degraded("CertificateUnavailable");
    assert!(message.contains("install it"), "{message}");
    assert!(cluster.is_true("QuorumAvailable"));
    let own = in_use(&cluster);
    assert!(own.contains("PRIVATE KEY"));

    cluster.state().has_no_cert_manager = false;
    let foreign = json!({"metadata": {"name": "demo-tls"}});
    cluster.state().insert(&path("secrets", "demo-tls"), foreign);
    cluster.run(3).await;
    let message = cluster.assert_degraded("CertificateUnavailable");
    assert!(message.contains("delete or rename it"), "{message}");
    assert_eq!(cluster.object(CERTIFICATE), Value::Null);

    cluster.state().objects.remove(&path("secrets", "demo-tls"));
    cluster.run(3).await;
    assert!(!cluster.is_true("Degraded"), "it may take a minute");
    cluster.edit_object(CERTIFICATE, |certificate| {
        certificate["metadata"]["creationTimestamp"] = json!("2026-01-01T00:10:00Z");
        certificate["status"]["conditions"] =
            json!([{"type": "Issuing", "status": "False", "message": "the issuer says no."}]);
    });
    cluster.state().now += SignedDuration::from_mins(2);
    cluster.run(2).await;
    let message = cluster.assert_degraded("CertificateUnavailable");
    assert!(message.contains("(the issuer says no)"), "{message}");
    assert!(message.contains("`kubectl describe ClusterIssuer corp`"), "{message}");
    assert_eq!(in_use(&cluster), own);
    // The spec still takes effect.
    cluster.set("replicas", json!(5));
    cluster.run(60).await;
    assert_eq!(cluster.pod_count(), 5);
}

#[tokio::test]
async fn a_broken_certificate_of_ones_own_is_reported_and_the_last_valid_one_stays() {
    let mut cluster = TestCluster::ready(size(3, 0)).await;
    let own = in_use(&cluster);
    cluster.set("tls", json!({"clients": {"secretRef": {"name": "company"}}}));
    cluster.run(3).await;
    let message = cluster.assert_degraded("CertificateUnavailable");
    assert!(message.contains("Secret company does not exist"), "{message}");
    assert_eq!(in_use(&cluster), own);

    let (authority, now) = (Authority::new(), cluster.state().now);
    let hosts = [0, 1, 2].map(|ordinal| format!("demo-{ordinal}.default.svc.cluster.local"));
    let valid = authority.issue(&hosts, now - DAY, DAY * 60);
    put_tls_secret(&cluster, "company", &valid, "");
    cluster.settle_ready().await;
    assert_eq!(in_use(&cluster), valid.concat());
    // The authority is not in the Secret, and may be one that all systems know.
    assert_eq!(cluster.object(&path("secrets", "demo-binding"))["data"]["ca.crt"], Value::Null);
    let warnings = cluster.warnings();
    let start = "the certificate for clients does not name demo-client.default.svc.cluster.local:";
    assert!(matches!(&warnings[..], [one] if one.starts_with(start)), "{warnings:?}");

    let other = authority.issue(&hosts, now - DAY, DAY * 60);
    let [key, certificate] = valid.clone();
    for (broken, why) in [
        ([other[0].clone(), certificate.clone()], "does not belong"),
        (authority.issue(&hosts, now - DAY * 9, DAY * 8), "it expired at"),
        (authority.issue(&hosts, now + DAY, DAY * 8), "it is not valid before"),
        ([key.replace("BEGIN PRIVATE", "BEGIN ENCRYPTED PRIVATE"), certificate], "encrypted"),
        ([key, String::new()], "no valid certificate"),
    ] {
        put_tls_secret(&cluster, "company", &broken, "");
        cluster.run(2).await;
        let message = cluster.assert_degraded("CertificateUnavailable");
        assert!(message.contains(why), "{message}");
        assert_eq!(in_use(&cluster), valid.concat(), "{why}");
    }

    // Nobody replaces the last valid one.
    put_tls_secret(&cluster, "company", &valid, &authority.0.pem());
    cluster.settle_ready().await;
    assert_eq!(authority_in_binding(&cluster), authority.0.pem());
    cluster.state().now += DAY * 50;
    cluster.touch();
    cluster.settle_ready().await;
    let warnings = cluster.warnings();
    let end = "put a new one into the Secret company";
    assert!(warnings.iter().any(|warning| warning.ends_with(end)), "{warnings:?}");
    cluster.assert_restarts(0);
}
