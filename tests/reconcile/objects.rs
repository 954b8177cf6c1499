//! The objects that the operator creates, and the status that it reports.

use crate::reconcile::fake_api::{STATEFUL_SET, path};
use crate::reconcile::test_cluster::{CLUSTER, TestCluster, size};
use serde_json::{Value, json};
use zabra_operator::certificates::{CertificateFacts, CertificateUse};
use zabra_operator::crd::status::MemberRole;
use zabra_operator::platform::assigns_user_ids;

#[tokio::test]
async fn a_new_cluster_becomes_ready_and_reports_its_leader_and_its_address() {
    let cluster = TestCluster::new(size(3, 0));
    cluster.run(6).await;
    let ready = cluster.condition("Ready");
    assert_eq!((ready.status.as_str(), ready.reason.as_str()), ("True", "AllMembersServing"));
    assert!(cluster.is_true("QuorumAvailable"));
    let status = cluster.status();
    assert_eq!([status.replicas, status.ready_replicas, status.updated_replicas], [Some(3); 3]);
    assert_eq!(status.leader.as_deref(), Some("demo-2"));
    let endpoint = "demo-client.default.svc.cluster.local:2181";
    assert_eq!(status.client_endpoint.as_deref(), Some(endpoint));
    assert!(status.cluster_id.is_some());
}

#[tokio::test]
async fn the_objects_are_as_recorded() {
    let cluster = TestCluster::new(json!({"replicas": 3, "storage": {"log": {"size": "1Gi"}}}));
    cluster.run(3).await;
    let mut owned = cluster.state().objects.clone();
    owned.retain(|path, _| {
        path != CLUSTER
            && !path.contains("/pods/")
            && !path.contains("/controllerrevisions/")
            && !path.contains("/persistentvolumeclaims/")
            // They contain random values.
            && !path.ends_with("-superuser")
            && !path.ends_with("-auth")
            && !path.ends_with("-authorities")
            && !path.ends_with("-certificates")
    });
    for object in owned.values_mut() {
        let metadata = object["metadata"].as_object_mut().expect("metadata");
        for field in ["creationTimestamp", "generation", "managedFields", "resourceVersion", "uid"]
        {
            metadata.remove(field);
        }
        // A new certificate each time.
        if object["data"]["ca.crt"].is_string() {
            object["data"]["ca.crt"] = json!("…");
            object["data"]["truststore.jks"] = json!("…");
            object["metadata"]["annotations"] = Value::Null;
        }
    }
    let owned: Vec<Value> = owned.into_values().collect();
    assert_eq!(owned.len(), 12);
    insta::assert_snapshot!(serde_norway::to_string(&owned).expect("YAML"));
}

#[tokio::test]
async fn overrides_add_a_sidecar_and_members_get_services_of_their_own() {
    let mut cluster = TestCluster::ready(json!({
        "replicas": 2, "observers": {"replicas": 1},
        "services": {"members": {"type": "LoadBalancer", "host": "{pod}.example.com", "annotations": {"dns": "{ordinal}"}}},
        "auth": {"requireAuthentication": false},
        "pod": {
            "priorityClassName": "high",
            "overrides": {"metadata": {"labels": {"zookeeper.ensemble.dev/cluster": "other"}},
                "spec": {"containers": [{"name": "exporter", "image": "x"}]}}
        }
    }))
    .await;
    let template = cluster.object(STATEFUL_SET)["spec"]["template"].clone();
    let containers = template["spec"]["containers"].as_array().expect("containers");
    let names: Vec<&Value> = containers.iter().map(|container| &container["name"]).collect();
    assert_eq!(names, ["exporter", "zookeeper"]);
    let labels = &template["metadata"]["labels"];
    assert_eq!(labels["zookeeper.ensemble.dev/cluster"], "demo");
    assert_eq!(template["spec"]["priorityClassName"], "high");
    let service = |name: &str| cluster.object(&path("services", name));
    let selector = &service("demo-observer-0")["spec"]["selector"];
    assert_eq!(selector["statefulset.kubernetes.io/pod-name"], "demo-observer-0");
    assert_eq!(service("demo-1")["metadata"]["annotations"]["dns"], "1");
    let observer = cluster.status().members.expect("members").remove(2);
    assert_eq!(observer.client_address.as_deref(), Some("demo-observer-0.example.com:2181"));
    assert_eq!(observer.role, MemberRole::Observer);
    assert_ne!(cluster.secret("demo-binding", "externalConnectString"), "");
    cluster.set("services", Value::Null);
    cluster.settle().await;
    assert_eq!(cluster.object(&path("services", "demo-0"))["spec"]["type"], "ClusterIP");
    assert_eq!(cluster.secret("demo-binding", "externalConnectString"), "");
}

#[tokio::test]
async fn addresses_for_clients_outside_of_kubernetes_can_be_ipv6() {
    let mut cluster = TestCluster::ready(
        json!({"replicas": 3, "auth": {"requireAuthentication": false}, "services": {
            "client": {"ipFamilyPolicy": "PreferDualStack"},
            "members": {"type": "LoadBalancer", "ipFamilyPolicy": "RequireDualStack"},
        }}),
    )
    .await;
    for ordinal in 0..3 {
        let service = path("services", &format!("demo-{ordinal}"));
        cluster.edit_object(&service, |service| {
            assert_eq!(service["spec"]["ipFamilyPolicy"], "RequireDualStack");
            let ip = format!("2001:db8::{ordinal}");
            service["status"]["loadBalancer"]["ingress"] = json!([{"ip": ip}]);
        });
    }
    let client = cluster.object(&path("services", "demo-client"));
    assert_eq!(client["spec"]["ipFamilyPolicy"], "PreferDualStack");
    cluster.touch();
    cluster.settle_ready().await;
    assert_eq!(
        cluster.secret("demo-binding", "externalConnectString"),
        "[2001:db8::]:2181,[2001:db8::1]:2181,[2001:db8::2]:2181"
    );
    let files = cluster.state().certificate_files();
    let certificate = files.certificate(CertificateUse::Clients);
    let facts = certificate.and_then(CertificateFacts::of).expect("a certificate");
    assert!(facts.hosts.contains("2001:db8::2"), "{:?}", facts.hosts);
}

/// The rules of OpenShift's `restricted-v2` that a pod template can break.
#[tokio::test]
async fn on_openshift_the_pods_comply_with_its_default_constraints() {
    let mut cluster = TestCluster::new(json!({"replicas": 3, "storage": {"log": {}}}));
    for (group, expected) in [("apps", false), ("security.openshift.io", true)] {
        let groups = json!({"groups": [{"name": group, "versions": []}]});
        cluster.state().insert("/apis", groups);
        cluster.settings.assigns_user_ids = assigns_user_ids(&cluster.api.clients().patient).await;
        assert_eq!(cluster.settings.assigns_user_ids, expected);
    }
    cluster.replace_operator();
    cluster.settle_ready().await;

    let pod = cluster.object(STATEFUL_SET)["spec"]["template"]["spec"].clone();
    let text = pod.to_string();
    for refused in [
        "runAsUser",
        "runAsGroup",
        "fsGroup\"",
        "supplementalGroups",
        "seLinuxOptions",
        "hostNetwork",
        "hostPID",
        "hostIPC",
        "hostPort",
        "hostPath",
        "privileged",
        "sysctls",
    ] {
        assert!(!text.contains(refused), "{refused}: {text}");
    }
    assert_eq!(pod["securityContext"]["seccompProfile"]["type"], "RuntimeDefault");
    for list in ["initContainers", "containers"] {
        for container in pod[list].as_array().expect("containers") {
            let context = &container["securityContext"];
            assert_eq!(context["allowPrivilegeEscalation"], false);
            assert_eq!(context["capabilities"], json!({"drop": ["ALL"]}));
        }
    }
}

#[tokio::test]
async fn applications_find_all_members_by_a_secret_and_a_config_map_also_after_scaling() {
    let mut cluster = TestCluster::ready(size(3, 0)).await;
    let binding = cluster.status().binding.expect("a binding");
    assert_eq!(binding.name, "demo-binding");
    let secret = cluster.object(&path("secrets", &binding.name));
    assert_eq!(secret["type"], "servicebinding.io/zookeeper");
    let host = "demo-client.default.svc.cluster.local";
    for (key, value) in [
        ("type", "zookeeper"),
        ("provider", "zabra-operator"),
        ("host", host),
        ("port", "2181"),
        ("uri", &format!("zookeeper://{host}:2181")),
    ] {
        assert_eq!(cluster.secret(&binding.name, key), value, "{key}");
    }
    for (voters, observers) in [(3, 0), (3, 1), (5, 1)] {
        cluster.set_spec(size(voters, observers));
        cluster.settle().await;
        let observers = (0..observers).map(|n| format!("demo-observer-{n}"));
        let services: Vec<String> =
            (0..voters).map(|n| format!("demo-{n}")).chain(observers).collect();
        let files = cluster.state().certificate_files();
        let facts = files.certificate(CertificateUse::Clients).and_then(CertificateFacts::of);
        let mut hosts = Vec::new();
        for service in services {
            assert!(cluster.object(&path("services", &service)).is_object(), "{service}");
            let host = format!("{service}.default.svc.cluster.local");
            assert!(facts.iter().any(|facts| facts.hosts.contains(&host)), "{host}");
            hosts.push(host + ":2181");
        }
        let hosts = hosts.join(",");
        assert_eq!(cluster.secret(&binding.name, "connectString"), hosts);
        let variables = json!({"ZOOKEEPER": hosts, "ZOOKEEPER_HOSTS": hosts,
            "ZOOKEEPER_CLIENT_PORT": "2181", "ZOOKEEPER_CHROOT": "/"});
        assert_eq!(cluster.object(&path("configmaps", "demo"))["data"], variables);
    }
}

#[tokio::test]
async fn an_annotation_that_an_object_was_created_with_is_removed_once_the_spec_lacks_it() {
    let services = |annotations: Value| json!({"client": {"annotations": annotations}});
    let spec = json!({"replicas": 3, "services": services(json!({"a": "b"}))});
    let mut cluster = TestCluster::ready(spec).await;
    let annotations = |cluster: &TestCluster| {
        let service = cluster.object(&path("services", "demo-client"));
        service["metadata"]["annotations"].clone()
    };
    assert_eq!(annotations(&cluster)["a"], "b");
    cluster.set("services", services(json!({"c": "d"})));
    cluster.settle().await;
    assert_eq!(annotations(&cluster)["a"], Value::Null);
    assert_eq!(annotations(&cluster)["c"], "d");
}

#[tokio::test]
async fn changes_of_a_mutating_webhook_stay_and_block_nothing() {
    let mut cluster = TestCluster::new(size(3, 0));
    cluster.state().webhook = Some(("StatefulSet", |set| {
        let server = &mut set["spec"]["template"]["spec"]["containers"][0];
        server["image"] = json!("mirror.example.com/zookeeper");
        server["resources"]["requests"]["ephemeral-storage"] = json!("1Gi");
    }));
    cluster.settle_ready().await;
    cluster.set_spec(size(5, 0));
    cluster.settle_ready().await;
    cluster.set("config", json!({"snapCount": 5000}));
    cluster.settle_ready().await;
    // A refused version restarts nothing.
    cluster.set("image", json!("zookeeper:9.0.0"));
    cluster.run(10).await;
    cluster.assert_degraded("UnsupportedVersionChange");
    cluster.set("image", Value::Null);
    cluster.settle_ready().await;
    cluster.assert_restarts(5);
    cluster.replace_operator();
    assert_eq!(cluster.settle().await, 0);
    // The operator still reverts other changes.
    cluster.edit_object(STATEFUL_SET, |set| {
        set["spec"]["updateStrategy"]["type"] = json!("RollingUpdate");
    });
    cluster.touch();
    cluster.settle_ready().await;
    let set = cluster.object(STATEFUL_SET);
    assert_eq!(set["spec"]["updateStrategy"]["type"], "OnDelete");
}

#[tokio::test]
async fn a_webhook_may_overwrite_the_labels_of_secrets() {
    let mut cluster =
        TestCluster::new(json!({"replicas": 3, "auth": {"users": [{"name": "kafka"}]}}));
    cluster.state().webhook = Some(("Secret", |secret| {
        secret["metadata"]["labels"]["app.kubernetes.io/part-of"] = json!("shop");
    }));
    cluster.settle_ready().await;
    cluster.replace_operator();
    assert_eq!(cluster.settle().await, 0);
}

#[tokio::test]
async fn labels_and_annotations_of_the_spec_reach_every_object_also_later() {
    let metadata = |team: &str| json!({"labels": {"team": team}, "annotations": {"owner": team}});
    let mut cluster = TestCluster::new(json!({"replicas": 3, "observers": {"replicas": 1},
        "storage": {"log": {}}, "auth": {"users": [{"name": "app"}]}, "networkPolicy": {"clients": []}}));
    for team in ["orders", "search"] {
        cluster.set("metadata", metadata(team));
        cluster.settle_ready().await;
        let mut objects = cluster.state().objects.clone();
        objects.retain(|path, _| path != CLUSTER && !path.contains("/controllerrevisions/"));
        assert_eq!(objects.len(), 33);
        for (path, object) in objects {
            let metadata = &object["metadata"];
            assert_eq!(
                [&metadata["labels"]["team"], &metadata["annotations"]["owner"]],
                [team; 2],
                "{path}"
            );
        }
    }
}

#[tokio::test]
async fn each_kind_can_be_patched_except_in_what_the_operator_relies_on() {
    let marked = json!({"metadata": {"labels": {"patched": "yes"}}});
    let port = json!({"spec": {"ports": [{"port": 2181, "appProtocol": "tcp"}]}});
    let mut cluster = TestCluster::ready(json!({"replicas": 1,
        "services": {"client": {"type": "LoadBalancer", "loadBalancerSourceRanges": ["10.0.0.0/8"]}},
        "overrides": {"statefulSet": marked, "headlessService": marked, "clientService": port,
            "memberService": marked, "volumeClaim": marked, "serviceAccount": marked, "podDisruptionBudget": marked}}))
    .await;
    let objects = cluster.state().objects.clone().into_values();
    assert_eq!(
        objects.filter(|object| object["metadata"]["labels"]["patched"] == "yes").count(),
        6
    );
    let service = cluster.object(&path("services", "demo-client"))["spec"].take();
    assert_eq!(
        [&service["ports"][0]["name"], &service["ports"][0]["appProtocol"]],
        ["client", "tcp"]
    );
    assert_eq!(service["loadBalancerSourceRanges"], json!(["10.0.0.0/8"]));
    cluster.set("pod", json!({"serviceAccountName": "ours"}));
    cluster.settle_ready().await;
    assert!(cluster.object(&path("serviceaccounts", "demo")).is_null());
    for (overrides, named) in [
        (
            json!({"statefulSet": {"spec": {"updateStrategy": {"type": "RollingUpdate"}}}}),
            "spec.updateStrategy",
        ),
        (json!({"statefulSet": {"spec": {"$patch": "replace"}}}), "spec.$patch"),
        (json!({"clientService": {"metadata": {"name": "other"}}}), "metadata.name"),
        (json!({"serviceAccount": {"metadata": null}}), "metadata"),
        (
            json!({"volumeClaim": {"metadata": {"labels": {"zookeeper.ensemble.dev/cluster": "x"}}}}),
            "dev/cluster",
        ),
    ] {
        cluster.set("overrides", overrides);
        cluster.run(1).await;
        let message = cluster.assert_degraded("InvalidSpec");
        assert!(message.contains(&format!("{named} from overrides.")), "{message}");
    }
}
