//! Requests that the API server refuses.

use crate::reconcile::fake_api::pod_path;
use crate::reconcile::test_cluster::{CLUSTER, TestCluster, new_operator, size};
use http::Method;
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use zabra_operator::clients::Clients;
use zabra_operator::metrics::Metrics;

#[tokio::test]
async fn in_a_terminating_namespace_the_operator_tries_only_once_to_recreate_objects() {
    let mut cluster = TestCluster::ready(size(3, 0)).await;
    // The namespace controller deletes one kind after the other.
    cluster.state().remove_objects("/services/");
    cluster.state().namespace_terminating = true;
    cluster.state().writes.clear();
    cluster.touch();
    let requests = |cluster: &TestCluster| {
        let state = cluster.state();
        (state.writes.len(), state.reads)
    };
    let mut first = None;
    // The deletion of each pod triggers another pass.
    for ordinal in 0..4 {
        let delay = cluster.reconcile().await.expect("the pass succeeds");
        assert_eq!(delay.as_secs(), 30);
        let now = requests(&cluster);
        assert_eq!(*first.get_or_insert(now), now, "only the first pass sends requests");
        cluster.state().objects.remove(&pod_path(ordinal));
    }
    let writes = cluster.state().writes.clone();
    let refused = writes.iter().filter(|write| write.starts_with("refused "));
    assert_eq!(refused.count(), 1, "{writes:?}");
    assert_ne!(cluster.status().observed_generation, None);
    // A resource of the same name in a new namespace of the same name is another cluster.
    cluster.state().namespace_terminating = false;
    cluster.state().objects.retain(|path, _| path == CLUSTER);
    cluster.state().ensemble.roles.clear();
    cluster.edit(|resource| {
        resource["metadata"]["uid"] = json!("another");
        resource["status"] = Value::Null;
    });
    cluster.settle_ready().await;
}

#[tokio::test]
async fn a_request_that_keeps_failing_is_reported_once_and_the_operator_recovers() {
    let mut cluster = TestCluster::ready(size(3, 0)).await;
    cluster.state().creation_forbidden = true;
    cluster.state().remove_objects("/services/");
    cluster.touch();
    let mut status_writes = None;
    for _ in 0..5 {
        assert!(cluster.reconcile().await.is_err());
        let message = cluster.assert_degraded("ReconcileFailed");
        let ready = cluster.condition("Ready");
        assert_eq!((ready.status.as_str(), ready.message), ("Unknown", message));
        // Each write of the status would trigger the next pass at once.
        let mut writes = cluster.state().writes.clone();
        writes.retain(|write| write.ends_with("/status"));
        assert_eq!(*status_writes.get_or_insert(writes.len()), writes.len());
        assert_eq!(cluster.events("ReconcileFailed").len(), 1);
    }
    // Now every request fails, as if the API server were down.
    cluster.set("config", json!({"snapCount": 5000}));
    cluster.state().writes_left = Some(0);
    for _ in 0..5 {
        assert!(cluster.reconcile().await.is_err());
    }
    cluster.assert_restarts(0);
    cluster.state().writes_left = None;
    cluster.state().creation_forbidden = false;
    cluster.settle_ready().await;
    assert!(!cluster.is_true("Degraded"));
}

#[tokio::test]
async fn an_older_crd_is_reported_with_its_remedy() {
    let mut cluster = TestCluster::new(size(1, 0));
    cluster.state().has_older_crd = true;
    cluster.run(3).await;
    assert!(cluster.reconcile().await.is_err());
    let message = cluster.assert_degraded("ReconcileFailed");
    assert!(message.contains("apply the CRDs"), "{message}");
    cluster.state().has_older_crd = false;
    cluster.settle_ready().await;
}

#[tokio::test]
async fn the_quorum_is_unknown_while_the_operator_does_not_check_the_members() {
    let mut cluster = TestCluster::ready(size(3, 0)).await;
    let metrics = Arc::new(Metrics::default());
    cluster.operator = new_operator(&cluster.api, cluster.settings.clone(), metrics.clone());
    for (replicas, quorum) in [(3, "True"), (-1, "Unknown"), (3, "True")] {
        cluster.set("replicas", json!(replicas));
        cluster.run(1).await;
        assert_eq!(cluster.condition("QuorumAvailable").status, quorum);
        let has_gauge = metrics.encode().contains("quorum_available{");
        assert_eq!(has_gauge, quorum == "True");
    }
}

#[tokio::test]
async fn a_slow_operator_does_not_blame_kubernetes_for_pods_that_it_has_not_asked_for() {
    // The resource is ten minutes old at the first pass.
    let mut cluster = TestCluster::new(size(3, 1));
    cluster.settle_ready().await;
    assert_eq!(cluster.events("MemberCannotRun"), [""; 0]);
}

/// A cluster whose next pass deletes demo-1.
async fn before_a_restart() -> TestCluster {
    let cluster = TestCluster::ready(size(3, 0)).await;
    cluster.set("restartedAt", json!("now"));
    loop {
        let next = cluster.fork();
        next.run(1).await;
        if !next.restarts().is_empty() {
            return cluster;
        }
        cluster.run(1).await;
    }
}

fn deletions(cluster: &TestCluster) -> usize {
    cluster.state().writes.iter().filter(|write| write.starts_with("delete ")).count()
}

#[tokio::test(start_paused = true)]
async fn a_throttled_deletion_is_repeated_only_after_a_new_check_of_the_quorum() {
    let mut cluster = before_a_restart().await;
    cluster.state().throttled_deletions = 3;
    cluster.run(1).await;
    assert_eq!(cluster.state().throttled_deletions, 2);
    assert!(!cluster.is_true("Degraded"));
    assert!(cluster.events("StepPostponed")[0].contains("delete pod default/demo-1"));

    cluster.state().unreachable.insert(1);
    cluster.run(5).await;
    assert_eq!(deletions(&cluster), 0);
    cluster.state().unreachable.clear();
    cluster.settle_ready().await;
    cluster.assert_restarts(3);
}

#[tokio::test(start_paused = true)]
async fn a_permit_expires_while_the_api_server_is_slow() {
    let before = before_a_restart().await;
    for (method, path) in
        [(Method::POST, "/pods"), (Method::PATCH, "/statefulsets/demo"), (Method::DELETE, "")]
    {
        for (seconds, expected) in [(9, 1), (11, 0)] {
            let cluster = before.fork();
            cluster.state().slow_requests =
                Some((method.clone(), path, Duration::from_secs(seconds)));
            cluster.run(1).await;
            assert_eq!(deletions(&cluster), expected, "{method} {path} takes {seconds} s");
        }
    }
}

#[tokio::test]
async fn only_the_patient_client_repeats_a_throttled_request() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let clients =
        Clients::new(&kube::Config::new(url.parse().unwrap()), Duration::from_secs(60)).unwrap();
    tokio::spawn(async move {
        for status in [429, 429, 200] {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut request = Vec::new();
            while !request.ends_with(b"\r\n\r\n") {
                request.push(stream.read_u8().await.unwrap());
            }
            let response =
                format!("HTTP/1.1 {status} -\r\nconnection: close\r\ncontent-length: 0\r\n\r\n");
            stream.write_all(response.as_bytes()).await.unwrap();
        }
    });

    let request = || http::Request::get("/").body(Vec::new()).unwrap();
    assert!(clients.once.request_text(request()).await.is_err());
    clients.patient.request_text(request()).await.unwrap();
}
