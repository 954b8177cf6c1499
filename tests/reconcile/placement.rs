//! Failure domains: the spreading of voters, their disruption budget, and observers beside them.

use crate::reconcile::fake_api::{OBSERVER_SET, OBSERVERS, STATEFUL_SET, path, pod_path};
use crate::reconcile::test_cluster::{TestCluster, size};
use serde_json::{Value, json};

const BUDGET: &str = "/apis/policy/v1/namespaces/default/poddisruptionbudgets/demo";

fn selector(role: &str) -> Value {
    json!({"matchLabels": {"zookeeper.ensemble.dev/cluster": "demo", "zookeeper.ensemble.dev/role": role}})
}

fn pod_spec(cluster: &TestCluster, set: &str) -> Value {
    cluster.object(set)["spec"]["template"]["spec"].take()
}

#[tokio::test]
async fn spreading_counts_members_of_one_role_and_stays_unless_the_same_field_is_given() {
    let node_affinity = json!({"preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 1, "preference": {}}]});
    let by_rack =
        json!({"maxSkew": 1, "topologyKey": "rack", "whenUnsatisfiable": "DoNotSchedule"});
    let cluster = TestCluster::ready(json!({"replicas": 3,
        "pod": {"affinity": {"nodeAffinity": node_affinity}, "topologySpreadConstraints": [by_rack],
            "resources": {"limits": {"memory": "64Mi"}}},
        "observers": {"replicas": 1, "pod": {"affinity": {"podAntiAffinity": {}}}}}))
    .await;
    let (voter, observer) = (pod_spec(&cluster, STATEFUL_SET), pod_spec(&cluster, OBSERVER_SET));
    assert_eq!(voter["affinity"]["nodeAffinity"], node_affinity);
    let terms =
        &voter["affinity"]["podAntiAffinity"]["preferredDuringSchedulingIgnoredDuringExecution"];
    assert_eq!(terms[0]["podAffinityTerm"]["labelSelector"], selector("voter"));
    assert_eq!(observer["affinity"], json!({"podAntiAffinity": {}}));
    for (pod, role) in [(voter, "voter"), (observer, "observer")] {
        for (index, key) in ["rack", "topology.kubernetes.io/zone"].into_iter().enumerate() {
            let constraint = &pod["topologySpreadConstraints"][index];
            assert_eq!(
                (&constraint["topologyKey"], &constraint["labelSelector"]),
                (&json!(key), &selector(role))
            );
        }
        let resources = json!({"limits": {"memory": "64Mi"}, "requests": {"cpu": "100m"}});
        assert_eq!(pod["containers"][0]["resources"], resources);
    }
}

#[tokio::test]
async fn the_budget_covers_voters_only_and_never_allows_more_than_the_committed_size_tolerates() {
    let mut cluster = TestCluster::ready(size(3, 2)).await;
    for (voters, allowed) in [(3, 1), (7, 3), (4, 1), (5, 2), (1, 1)] {
        cluster.set_spec(size(voters, 2));
        while !cluster.run_once().await {
            let tolerated = (cluster.state().ensemble.voters().len() - 1) / 2;
            let budget = cluster.object(BUDGET)["spec"]["maxUnavailable"].as_u64().unwrap();
            assert!(budget <= tolerated.max(1) as u64, "{budget} on the way to {voters}");
        }
        let budget = cluster.object(BUDGET)["spec"].take();
        assert_eq!(
            (&budget["maxUnavailable"], &budget["selector"]),
            (&json!(allowed), &selector("voter"))
        );
    }
    assert_eq!(
        cluster.object(&format!("{BUDGET}-observer"))["spec"]["selector"],
        selector("observer")
    );
    cluster.set_spec(size(1, 0));
    cluster.settle_ready().await;
    let may_stay =
        |path: &str| path.contains("claims") || path.contains("/services/demo-observer-");
    assert!(
        cluster.state().objects.keys().all(|path| !path.contains("observer") || may_stay(path))
    );
}

#[tokio::test]
async fn an_observer_that_is_down_holds_up_neither_restarts_nor_new_voters() {
    let cluster = TestCluster::ready(size(3, 1)).await;
    cluster.state().failing_pods = [OBSERVERS].into();
    cluster.state().objects.remove(&pod_path(OBSERVERS));
    cluster.set("config", json!({"snapCount": 5000}));
    cluster.set("replicas", json!(5));
    cluster.run(40).await;
    assert_eq!(cluster.state().ensemble.voters(), [1, 2, 3, 4, 5]);
    assert!((1..=5).all(|id| cluster.state().is_up_to_date(id)));
    let status = cluster.status();
    assert_eq!(
        [status.ready_replicas, status.observers, status.ready_observers],
        [5, 1, 0].map(Some)
    );
}

#[tokio::test]
async fn a_change_of_the_observers_pods_restarts_no_voter() {
    let mut cluster = TestCluster::ready(size(3, 2)).await;
    cluster.set("observers", json!({"replicas": 2, "pod": {"nodeSelector": {"region": "far"}}}));
    cluster.settle_ready().await;
    cluster.assert_restarts(2);
    assert!(cluster.restarts().iter().all(|note| note.starts_with("demo-observer-")));
    let service = cluster.object(&path("services", "demo-observer"));
    assert_eq!(service["spec"]["selector"], selector("observer")["matchLabels"]);
}

#[tokio::test]
async fn a_node_or_one_of_several_zones_that_can_end_the_quorum_causes_a_warning() {
    let ready = TestCluster::ready(size(3, 1)).await;
    // The nodes of the three voters and the observer, and the zones of the nodes a to d.
    for (nodes, zones, expected) in [
        ("abca", "xyzx", None),
        ("abca", "xxxx", None),
        ("abac", "xyzx", Some("node a would end the quorum: that node runs demo-0, demo-2")),
        ("abcd", "xyyz", Some("zone y would end the quorum: that zone runs demo-1, demo-2")),
        ("abcd", "xxxy", Some("zone x")),
    ] {
        let cluster = ready.fork();
        for (node, zone) in "abcd".chars().zip(zones.chars()) {
            let object = json!({"metadata": {"name": node, "labels": {"topology.kubernetes.io/zone": zone}}});
            cluster.state().insert(&format!("/api/v1/nodes/{node}"), object);
        }
        for (index, node) in cluster.pod_indexes().into_iter().zip(nodes.chars()) {
            cluster.edit_object(&pod_path(index), |pod| pod["spec"]["nodeName"] = json!(node));
        }
        cluster.run(1).await;
        let warning = cluster.warning("SingleFailureDomain");
        let is_expected =
            warning.as_ref().zip(expected).is_some_and(|(text, part)| text.contains(part));
        assert!(
            is_expected || (warning.is_none() && expected.is_none()),
            "{nodes} in {zones}: {warning:?}"
        );
        let first = cluster.status().members.unwrap().remove(0);
        assert_eq!([first.node.unwrap(), first.zone.unwrap()], ["a", "x"]);
    }
}
