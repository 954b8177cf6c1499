//! The NetworkPolicy: it opens nothing that the namespace has closed, and closes nothing that is open.

use crate::reconcile::test_cluster::{TestCluster, size};
use serde_json::{Value, json};

fn path(name: &str) -> String {
    format!("/apis/networking.k8s.io/v1/namespaces/default/networkpolicies/{name}")
}

/// Another policy, which isolates the pods with these labels.
fn isolate(cluster: &TestCluster, labels: &Value) {
    let spec = json!({"podSelector": {"matchLabels": labels}, "policyTypes": ["Ingress"]});
    let policy = json!({"metadata": {"name": "default-deny"}, "spec": spec});
    cluster.state().insert(&path("default-deny"), policy);
    cluster.touch();
}

/// The ports that the operator's policy opens, and for whom. None: there is no policy.
fn opened(cluster: &TestCluster) -> Option<Vec<(String, Vec<i64>)>> {
    let state = cluster.state();
    let policy = state.objects.get(&path("demo-members"))?;
    let rules = policy["spec"]["ingress"].as_array().expect("rules").iter();
    let opened = rules.map(|rule| {
        let from = &rule["from"][0];
        let who = match (&from["podSelector"], &from["namespaceSelector"]) {
            _ if rule["from"].is_null() => "everybody",
            (Value::Null, Value::Null) => "listed",
            (Value::Null, _) => "a whole namespace",
            (_, Value::Null) => "members",
            _ => "operator",
        };
        let ports = rule["ports"].as_array().expect("ports").iter();
        let ports = ports.filter_map(|port| port["port"].as_i64());
        (who.to_owned(), ports.collect())
    });
    Some(opened.collect())
}

fn rules(rules: &[(&str, &[i64])]) -> Option<Vec<(String, Vec<i64>)>> {
    let rules = rules.iter().map(|(who, ports)| ((*who).to_owned(), ports.to_vec()));
    Some(rules.collect())
}

const MEMBERS: (&str, &[i64]) = ("members", &[2888, 3888, 8080]);
const OPERATOR: (&str, &[i64]) = ("operator", &[8080, 2281]);

#[tokio::test]
async fn a_policy_exists_only_while_others_isolate_the_members() {
    let mut cluster = TestCluster::ready(size(3, 0)).await;
    assert_eq!(opened(&cluster), None);
    isolate(&cluster, &json!({"app": "another"}));
    cluster.settle_ready().await;
    assert_eq!(opened(&cluster), None);
    for labels in [json!({}), json!({"statefulset.kubernetes.io/pod-name": "demo-1"})] {
        isolate(&cluster, &labels);
        cluster.settle_ready().await;
        assert_eq!(opened(&cluster), rules(&[MEMBERS, OPERATOR]));
    }
    cluster.state().remove_objects("default-deny");
    cluster.touch();
    cluster.settle_ready().await;
    assert_eq!(opened(&cluster), None);
    cluster.set("networkPolicy", json!({"mode": "Disabled"}));
    isolate(&cluster, &json!({}));
    cluster.settle_ready().await;
    assert_eq!(opened(&cluster), None);
    cluster.assert_restarts(0);
}

#[tokio::test]
async fn a_list_restricts_clients_and_an_empty_one_excludes_them() {
    let mut cluster = TestCluster::ready(size(3, 0)).await;
    let network = json!([{"ipBlock": {"cidr": "10.0.0.0/8"}}]);
    cluster.set("networkPolicy", json!({"clients": network}));
    cluster.settle_ready().await;
    let clients = ("listed", &[2181, 2281][..]);
    let metrics = ("everybody", &[7000][..]);
    assert_eq!(opened(&cluster), rules(&[MEMBERS, OPERATOR, clients, metrics]));
    isolate(&cluster, &json!({}));
    cluster.settle_ready().await;
    assert_eq!(opened(&cluster), rules(&[MEMBERS, OPERATOR, clients]));
    cluster.set("networkPolicy", json!({"clients": [], "metrics": network}));
    cluster.settle_ready().await;
    let metrics = ("listed", &[7000][..]);
    assert_eq!(opened(&cluster), rules(&[MEMBERS, OPERATOR, metrics]));
}

#[tokio::test]
async fn the_ports_of_members_without_certificates_are_always_protected() {
    let mut cluster = TestCluster::ready(size(3, 0)).await;
    let open = [("everybody", &[2181, 2281][..]), ("everybody", &[7000])];
    cluster.set("tls", json!({"members": {"mode": "Disabled"}}));
    while cluster.restarts().is_empty() {
        cluster.run(1).await;
    }
    let policy = rules(&[MEMBERS, OPERATOR, open[0], open[1]]);
    assert_eq!(opened(&cluster), policy);
    cluster.settle_ready().await;
    assert_eq!(opened(&cluster), policy);
    isolate(&cluster, &json!({}));
    cluster.settle_ready().await;
    assert_eq!(opened(&cluster), rules(&[MEMBERS, OPERATOR]));
    cluster.state().remove_objects("default-deny");
    cluster.set("tls", Value::Null);
    while cluster.restarts().len() < 9 + 8 {
        cluster.run(1).await;
        assert!(opened(&cluster).is_some());
    }
    cluster.settle_ready().await;
    assert_eq!(opened(&cluster), None);
}

#[tokio::test]
async fn the_policy_follows_the_spec_while_an_update_is_held() {
    let spec = json!({"replicas": 3, "updatePolicy": "Manual", "networkPolicy": {"clients": []}});
    let mut cluster = TestCluster::ready(spec).await;
    cluster.settings.default_image = "ensemble.dev/zabra:next".to_owned();
    cluster.replace_operator();
    assert!(opened(&cluster).is_some());
    cluster.set("networkPolicy", Value::Null);
    cluster.settle_ready().await;
    assert_eq!(opened(&cluster), None);
    cluster.assert_restarts(0);
}
