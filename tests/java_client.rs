//! Apache's client connects with the files that the operator issues. Needs Java, Apache ZooKeeper
//! 3.9.5 with its dependencies in `ZOOKEEPER_CLASSPATH`, and this project's server in
//! `ZABRA_SERVER`.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use harness::{Ensemble, Programs, free_ports};
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::process::Command;
use zabra_operator::certificates::{
    CertificateFiles, CertificateUse, Renewal, Subject, issue_for_user, renew,
};
use zabra_operator::crd::ZooKeeperCluster;
use zabra_operator::objects::{Credentials, Password, trust_store, user_secret, zoo_cfg};
use zabra_operator::spec::{EffectiveCluster, OperatorSettings, RequestedCluster};

pub(crate) fn cluster() -> EffectiveCluster {
    let resource: ZooKeeperCluster = serde_json::from_value(json!({
        "apiVersion": "zookeeper.ensemble.dev/v1beta1", "kind": "ZooKeeperCluster",
        "metadata": {"name": "demo", "namespace": "default", "uid": "1"},
        "spec": {"replicas": 1, "auth": {
            "users": [{"name": "alice"}, {"name": "bob"}], "requireAuthentication": true,
        }},
    }))
    .expect("a resource");
    let settings = OperatorSettings {
        default_image: "server".to_owned(),
        cluster_domain: "cluster.local".to_owned(),
        operator_namespace: None,
        operator_app_name: None,
        max_concurrent_updates: 1,
        assigns_user_ids: false,
        serves_pravega: false,
    };
    EffectiveCluster::as_requested(
        RequestedCluster::parse(&resource, &settings).expect("a valid spec"),
    )
}

/// The authority for clients, and the server's certificate for `host`.
pub(crate) fn certificates(host: &str, now: Timestamp) -> CertificateFiles {
    let usage = CertificateUse::Clients;
    let subject = Subject {
        lifetime: SignedDuration::from_hours(24),
        cluster: "default/demo".to_owned(),
        hosts: [(usage, BTreeSet::from([host.to_owned()]))].into(),
    };
    let steps = [Renewal::CreateAuthority(usage), Renewal::Issue(usage)];
    renew(&CertificateFiles::default(), &steps, &subject, now).expect("certificates")
}

/// The lines about clients in the operator's `zoo.cfg`, with other directories and another port.
pub(crate) fn client_settings(cluster: &EffectiveCluster, secure_port: u16) -> String {
    const PREFIXES: [&str; 6] =
        ["secureClientPort=", "ssl.", "sasl.", "enforce.", "X509", "Digest"];
    let is_wanted = |line: &&str| {
        let mut prefixes = PREFIXES.iter();
        prefixes.any(|prefix| line.starts_with(prefix)) && !line.starts_with("ssl.quorum")
    };
    let text = zoo_cfg(cluster).replace("=2281", &format!("={secure_port}"));
    let text = text.replace("/certificates/", "DIR/").replace("/auth/", "DIR/");
    let lines = text.lines().filter(is_wanted);
    lines.map(|line| format!("{line}\n")).collect()
}

/// Writes the Secrets of all users as the kubelet does, and the members' file of passwords.
pub(crate) fn write_users(
    cluster: &EffectiveCluster,
    files: &CertificateFiles,
    dir: &Path,
    now: Timestamp,
) {
    let authority = files.issuer(CertificateUse::Clients).expect("an authority");
    let trusted = files.trusted(CertificateUse::Clients).concat();
    let connection = vec![("truststore.jks", trust_store(&trusted))];
    let mut passwords = String::new();
    for user in &cluster.users {
        let password = format!("{}'s \\ \"secret\"", user.name);
        let identity =
            issue_for_user(authority, &user.name, &password, now, cluster.certificate_lifetime);
        let identity = Some(identity.expect("a certificate"));
        let credentials = Credentials { password: Password(password), identity };
        let password = credentials.password.0.replace('\\', r"\\");
        passwords += &format!("{}={password}\n", user.name);
        let secret = user_secret(cluster, user, &connection, &credentials);
        let data = secret.body.expect("a Secret")["data"].take();
        let data: BTreeMap<String, String> = serde_json::from_value(data).expect("files");
        fs::create_dir(dir.join(&user.name)).expect("a new directory");
        for (file, content) in data {
            let content = STANDARD.decode(content).expect("base64");
            fs::write(dir.join(&user.name).join(file), content).expect("a new file");
        }
    }
    fs::write(dir.join("users"), passwords).expect("a new file");
}

#[test]
#[ignore = "needs Java: cargo xtask test"]
fn apaches_client_logs_in_with_the_certificate_or_the_password_that_the_operator_issues() {
    let variable = |name| std::env::var(name).unwrap_or_else(|_| panic!("{name} is not set"));
    let (cluster, now) = (cluster(), Timestamp::now());
    let files = certificates("127.0.0.1", now);
    let port = free_ports(1)[0];
    let programs = Programs::ours(variable("ZABRA_SERVER"));
    let config = client_settings(&cluster, port);
    let mut ensemble = Ensemble::configure(&programs, "S", &config).expect("a configuration");
    let dir = ensemble.members[0].dir.clone();
    for (file, text) in &files.members {
        fs::write(dir.join(file), text).expect("a new file");
    }
    write_users(&cluster, &files, &dir, now);
    ensemble.start_all().expect("a server");
    let output = Command::new("java")
        .args(["-cp", &variable("ZOOKEEPER_CLASSPATH")])
        .arg(std::path::absolute("tests/java_client/Users.java").unwrap())
        .arg(format!("127.0.0.1:{port}"))
        .args([dir.join("alice"), dir.join("bob")])
        .output()
        .expect("java is installed");
    let printed = String::from_utf8_lossy(&output.stdout);
    let log = String::from_utf8_lossy(&output.stderr);
    let expected = ["[x509:CN=alice] reads", "[x509:CN=bob] may not read", "[sasl:alice] reads"];
    let lines: Vec<&str> = printed.lines().collect();
    assert_eq!(lines, expected, "{log}\n{}", ensemble.members[0].log_tail(30));
}
