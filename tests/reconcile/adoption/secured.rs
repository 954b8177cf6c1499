//! The adoption of ensembles with TLS, and with logins between members.

use super::*;
use crate::reconcile::client_certificates::{Authority, put_tls_secret};
use crate::reconcile::fake_api::CONFIG_MAP;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use harness::sources::secured;
use zabra_operator::certificates::CertificateFacts;
use zk_admin_api::member::ProtectionLevel;

const YEAR: SignedDuration = SignedDuration::from_hours(365 * 24);
const MEMBERS: &str = "*.demo-headless.default.svc.cluster.local";

/// A key and its certificate that the source has, and the certificate of their CA. All are in PEM.
struct Issued {
    key: String,
    certificate: String,
    authority: String,
}

/// Puts a certificate of a new CA into one of the chart's Secrets.
fn issue(cluster: &TestCluster, secret: &str, host: &str) -> Issued {
    let authority = Authority::new();
    let now = cluster.state().now;
    let pair = authority.issue(&[host.to_owned()], now, YEAR);
    put_tls_secret(cluster, secret, &pair, &authority.0.pem());
    let [key, certificate] = pair;
    Issued { key, certificate, authority: authority.0.pem() }
}

struct SecuredSource {
    cluster: TestCluster,
    of_clients: Issued,
    of_members: Issued,
}

async fn planned_secured(change: impl FnOnce(&mut Value)) -> SecuredSource {
    let cluster = planned_with((BITNAMI.0, &secured(BITNAMI.1)), change).await;
    let of_clients = issue(&cluster, "demo-client-crt", "demo");
    let of_members = issue(&cluster, "demo-quorum-crt", MEMBERS);
    cluster.run(1).await;
    SecuredSource { cluster, of_clients, of_members }
}

impl TestCluster {
    /// A file that the members read their certificates from.
    fn tls_file(&self, name: &str) -> String {
        self.secret("demo-certificates", name)
    }

    /// The levels of TLS and of logins with which the members run.
    fn levels(&self) -> Vec<(ProtectionLevel, ProtectionLevel)> {
        let state = self.state();
        (1..=3).map(|id| (state.peer_tls(id), state.peer_login(id))).collect()
    }

    async fn hold(&mut self) {
        self.approve();
        self.reach("Hold", Holding).await;
        self.settle_ready().await;
    }
}

#[tokio::test]
async fn the_plan_is_as_recorded() {
    insta::assert_snapshot!(planned_secured(|_| {}).await.cluster.adoption().plan);
}

#[tokio::test]
async fn the_members_take_the_sources_certificates_port_and_passwords() {
    let SecuredSource { mut cluster, of_clients, of_members } = planned_secured(|_| {}).await;
    let before = cluster.manifests();
    cluster.hold().await;
    cluster.assert_restarts(3);
    assert_eq!(cluster.warnings(), [""; 0]);

    assert_eq!(cluster.tls_file("clients.pem"), of_clients.key + &of_clients.certificate);
    assert_eq!(cluster.secret("demo-binding", "ca.crt"), of_clients.authority);
    assert!(!cluster.tls_file("clients-ca.pem").contains(&of_clients.authority));
    assert_eq!(cluster.tls_file("members.pem"), of_members.key + &of_members.certificate);
    assert!(cluster.tls_file("members-ca.pem").contains(&of_members.authority));

    let config = parse_config(&pod_volumes(&cluster, 1));
    assert_eq!(config.tls.client_auth, zk_config::ClientAuth::None);
    assert!(cluster.config_file("zoo.cfg").contains("secureClientPort=3181\n"));
    assert!(config.peer_tls.ssl_quorum && config.peer_tls.verify_hosts);
    assert!(config.peer_auth.server_require_sasl);
    let accepted = ["former", "member"].map(|user| config.peer_auth.users.password(user));
    assert_eq!(accepted, [Some("three"), Some("four")]);
    assert!(
        cluster
            .secret("demo-auth", "members-jaas.conf")
            .contains(r#"username="member" password="four""#)
    );

    cluster.reach("Revert", Reverted).await;
    cluster.assert_manifests(&before);
}

#[tokio::test]
async fn after_finish_the_members_use_the_operators_certificates_and_clients_keep_theirs() {
    let SecuredSource { mut cluster, of_clients, of_members } = planned_secured(|_| {}).await;
    cluster.hold().await;
    cluster.set_adopt("goal", "Finish");
    cluster.step_until(|_| !cluster.tls_file("members.pem").contains(&of_members.key)).await;
    // Each member reads its new certificate at another time.
    assert!(cluster.tls_file("members-ca.pem").contains(&of_members.certificate));

    cluster.settle_ready().await;
    cluster.assert_restarts(3 + 9);
    assert_eq!(cluster.levels(), [(ProtectionLevel::Required, ProtectionLevel::Off); 3]);
    assert_eq!(cluster.secret("demo-auth", "members-jaas.conf"), "");
    assert_eq!(cluster.tls_file("members-ca.pem").matches("BEGIN").count(), 1);
    assert!(cluster.tls_file("clients.pem").contains(&of_clients.certificate));
    for service in ["demo", "demo-client", "demo-headless"] {
        let ports = cluster.object(&path("services", service))["spec"]["ports"].take();
        assert_eq!(
            (&ports[1]["port"], &ports[1]["targetPort"]),
            (&json!(3181), &json!("client-tls"))
        );
    }

    // The plain manifest needs none of the Secrets that were for members.
    let writes = cluster.state().writes.len();
    cluster.set_spec(cluster.adoption().plain_spec.unwrap());
    cluster.state().remove_objects("secrets/demo-quorum-");
    cluster.settle_ready().await;
    cluster.assert_only_status_written_since(writes);

    let renewed = issue(&cluster, "demo-client-crt", "demo");
    cluster.touch();
    cluster.settle_ready().await;
    assert!(cluster.tls_file("clients.pem").contains(&renewed.certificate));
    cluster.assert_restarts(3 + 9);
}

#[tokio::test]
async fn logins_between_members_end_only_after_tls_has_replaced_them() {
    let without_tls = |set: &mut Value| set_variable(set, "ZOO_TLS_QUORUM_ENABLE", "false");
    let mut cluster = planned_secured(without_tls).await.cluster;
    assert!(cluster.adoption().plan.contains("six rolling restarts"));
    cluster.hold().await;
    cluster.reach("Finish", Finished).await;
    // The members keep the passwords that they have.
    cluster.state().remove_objects("secrets/demo-quorum-auth");

    let end = [(ProtectionLevel::Required, ProtectionLevel::Off); 3];
    while cluster.levels() != end {
        cluster.step().await;
        for (tls, login) in cluster.levels() {
            assert_eq!(tls.max(login), ProtectionLevel::Required, "a stranger could join");
        }
        parse_config(&pod_volumes(&cluster, 1));
        assert!(cluster.state().reads < 20_000, "{:#?}", cluster.status());
    }
    cluster.assert_restarts(3 + 18);
}

#[tokio::test]
async fn a_certificate_that_is_renewed_during_the_adoption_is_presented_only_once_all_trust_it() {
    let SecuredSource { mut cluster, of_members: old, .. } = planned_secured(|_| {}).await;
    cluster.approve();
    cluster.step_until(|status| status.moved_members == 1).await;
    let new = issue(&cluster, "demo-quorum-crt", MEMBERS);
    cluster.step_until(|status| status.moved_members == 2).await;
    // Apache's last member knows only the old CA.
    assert!(cluster.tls_file("members.pem").contains(&old.certificate));
    for issued in [&old, &new] {
        assert!(cluster.tls_file("members-ca.pem").contains(&issued.authority));
    }

    cluster.reach("Hold", Holding).await;
    cluster.settle_ready().await;
    assert!(cluster.tls_file("members.pem").contains(&new.certificate));
    let trusted = cluster.tls_file("members-ca.pem");
    assert!(trusted.contains(&new.authority) && !trusted.contains(&old.authority));
}

#[tokio::test]
async fn a_store_that_the_members_could_not_use_is_an_obstacle() {
    let planned = planned_secured(|_| {}).await.cluster;
    type Change = fn(&TestCluster);
    let cases: [(Change, &str); 4] = [
        (
            |cluster| drop(issue(cluster, "demo-quorum-crt", "other.example")),
            "names no member's host",
        ),
        (|cluster| cluster.state().now += YEAR * 2, "expired"),
        (|cluster| cluster.state().remove_objects("demo-client-crt"), "comes from no Secret"),
        (
            |cluster| cluster.put_secret("demo-quorum-auth", "quorum-learner-password", "four"),
            "one password for each user",
        ),
    ];
    for (change, obstacle) in cases {
        let cluster = planned.fork();
        change(&cluster);
        cluster.run(1).await;
        let message = cluster.assert_degraded("AdoptionRefused");
        assert!(message.contains(obstacle), "{message}");
    }
}

#[tokio::test]
async fn a_secret_of_the_source_is_not_overwritten_if_the_cluster_needs_its_name() {
    let manifest = BITNAMI.1.replace("zookeeper-client-auth", "zookeeper-auth");
    let cluster = planned_with((BITNAMI.0, &manifest), |_| {}).await;
    assert!(cluster.assert_degraded("AdoptionRefused").contains("demo-auth"));
}

#[tokio::test]
async fn no_pod_is_replaced_if_the_certificate_for_clients_is_lost_before_it_was_copied() {
    let cluster = planned_secured(|_| {}).await.cluster;
    cluster.approve();
    cluster.run(1).await;
    cluster.state().remove_objects("demo-client-crt");
    for _ in 0..20 {
        cluster.step().await;
    }
    cluster.assert_restarts(0);
    assert_eq!(cluster.adoption().obstacles.unwrap()[0].reason, "CertificateUnavailable");
}

#[tokio::test]
async fn a_spec_without_tls_between_members_is_refused_for_a_source_that_protects_them() {
    let cluster = planned_secured(|_| {}).await.cluster;
    cluster.set("tls", json!({"members": {"mode": "Disabled"}}));
    cluster.run(1).await;
    assert!(cluster.assert_degraded("AdoptionRefused").contains("remove spec.tls.members.mode"));
}

#[tokio::test]
async fn a_certificate_admits_no_client_that_the_source_has_refused() {
    let SecuredSource { mut cluster, of_clients, .. } = planned_secured(|set| {
        set_variable(set, "ZOO_TLS_CLIENT_AUTH", "want");
        set_variable(set, "JVMFLAGS", "-Dzookeeper.sessionRequireClientSASLAuth=true");
    })
    .await;
    let root = Authority::new().0.pem();
    let bundle = of_clients.authority.clone() + &root;
    put_tls_secret(&cluster, "demo-client-crt", &[of_clients.key, of_clients.certificate], &bundle);
    cluster.hold().await;

    let trusted = cluster.tls_file("clients-ca.pem");
    assert!(trusted.contains(&of_clients.authority) && !trusted.contains(&root));
    assert!(cluster.config_file("zoo.cfg").contains("enforce.auth.schemes=sasl,super\n"));
}

/// `cargo xtask test` leaves these out.
mod full {
    use super::*;

    #[tokio::test]
    async fn a_service_with_another_port_for_tls_stays_the_users_own() {
        let mut cluster = planned_secured(|_| {}).await.cluster;
        cluster.edit_object(&path("services", "demo"), |service| {
            service["spec"]["ports"][1]["port"] = json!(443)
        });
        cluster.run(1).await;
        cluster.hold().await;
        cluster.reach("Finish", Finished).await;
        cluster.settle_ready().await;
        assert_eq!(cluster.object(&path("services", "demo"))["spec"]["ports"][1]["port"], 443);
    }

    #[tokio::test]
    async fn clients_keep_logging_in_by_certificates_of_the_cas_that_the_trust_store_has_now() {
        let need = |set: &mut Value| set_variable(set, "ZOO_TLS_CLIENT_AUTH", "need");
        let SecuredSource { mut cluster, of_clients, .. } = planned_secured(need).await;
        cluster.hold().await;
        cluster.reach("Finish", Finished).await;
        cluster.settle_ready().await;
        let config = parse_config(&pod_volumes(&cluster, 1));
        assert_eq!(config.tls.client_auth, zk_config::ClientAuth::Need);
        assert!(!config.auth.x509_users_only);
        assert!(cluster.tls_file("clients-ca.pem").contains(&of_clients.authority));

        let new = issue(&cluster, "demo-client-crt", "demo");
        cluster.touch();
        cluster.settle_ready().await;
        let trusted = cluster.tls_file("clients-ca.pem");
        assert!(trusted.contains(&new.authority) && !trusted.contains(&of_clients.authority));

        cluster.set("auth", json!({"userNamespaces": ["team-a"]}));
        cluster.run(1).await;
        assert!(cluster.assert_degraded("InvalidSpec").contains("remove trustStore"));
    }

    #[tokio::test]
    async fn javas_stores_are_opened_with_the_sources_passwords() {
        macro_rules! golden {
            ($name:literal) => {
                STANDARD
                    .encode(include_bytes!(concat!("../../../server/tests/golden/stores/", $name)))
            };
        }
        // The certificate in these stores has version 1, and names no host.
        let certificate = include_str!("../../../server/tests/golden/stores/server.pem");
        let mut cluster = planned_secured(|set| {
        let flags = "-Dzookeeper.ssl.quorum.hostnameVerification=false -Dzookeeper.plugin.password=changeit";
        set_variable(set, "JVMFLAGS", flags);
        for store in ["CLIENT_KEYSTORE", "QUORUM_TRUSTSTORE"] {
            let name = format!("ZOO_TLS_{store}_PASSWORD");
            let variables = set["template"]["spec"]["containers"][0]["env"].as_array_mut().unwrap();
            variables.retain(|variable| !variable["name"].as_str().unwrap().starts_with(&name));
            variables.push(json!({"name": name, "value": "changeit"}));
        }
    })
    .await
    .cluster;
        cluster.state().now = CertificateFacts::of(certificate).unwrap().issued;

        // With `existingSecret`, the chart's script copies the stores.
        let mut script = String::new();
        for (side, key_store, trust_store) in [
            ("client", golden!("keystore.p12"), golden!("truststore.p12")),
            ("quorum", golden!("keystore.jks"), golden!("truststore.jks")),
        ] {
            cluster.edit_object(&path("secrets", &format!("demo-{side}-crt")), |secret| {
                secret["data"] = json!({"keystore": key_store, "truststore": trust_store});
            });
            for store in ["keystore", "truststore"] {
                let to =
                    format!("/opt/bitnami/zookeeper/config/certs/{side}/zookeeper.{store}.jks");
                script += &format!("    cp \"/certs/{side}/{store}\" \"{to}\"\n");
            }
        }
        cluster.edit_object(&path("configmaps", "demo-scripts"), |scripts| {
            scripts["data"]["init-certs.sh"] = json!(script);
        });

        let wrong = cluster.fork();
        wrong.put_secret("demo-quorum-tls-pass", "keystore-password", "wrong");
        wrong.run(1).await;
        assert!(wrong.assert_degraded("AdoptionRefused").contains("the password is wrong"));

        cluster.run(1).await;
        cluster.hold().await;
        for file in ["clients.pem", "members.pem"] {
            assert!(cluster.tls_file(file).contains(certificate), "{file}");
        }
        assert!(!parse_config(&pod_volumes(&cluster, 1)).peer_tls.verify_hosts);

        // Two passwords are in no Secret of the source.
        let assert_hidden = |cluster: &TestCluster| {
            for path in [CLUSTER, CONFIG_MAP] {
                assert!(!cluster.object(path).to_string().contains("changeit"), "{path}");
            }
        };
        assert_hidden(&cluster);
        cluster.set_adopt("goal", "Finish");
        cluster.step_until(|status| status.plain_spec.is_some()).await;
        assert_hidden(&cluster);
        cluster.set_spec(cluster.status().adoption.unwrap().plain_spec.unwrap());
        cluster.settle_ready().await;
        assert_eq!(cluster.secret("demo-adoption", "client-key-store-password"), "changeit");
    }
}
