//! `adopt`, and the other tools beside Apache's pods. Files stand in for Kubernetes; `tests/e2e` runs
//! whole adoptions.

use crate::tools::kubectl::{Cluster, member};
use crate::tools::run;
use crate::tools::shell::assert_exits;
use serde_json::{Value, json};

const KUBECTL: &str = r#"
case "$1 $2" in
"get zookeeperclusters.zookeeper.ensemble.dev/demo") [ -e adopts ] && exec cat cluster ;;
"get statefulset/demo") exec cat set ;;
"get services" | "get networkpolicies"*) exec echo '{"items": []}' ;;
api-versions*) exec cat versions ;;
create*) exec cat > created ;;
esac"#;

/// One standalone member on the official image, which starts as root.
fn start_source() -> Cluster {
    let container = json!({
        "name": "zookeeper",
        "command": ["bash", "-c", "ZOO_MY_ID=1 exec /docker-entrypoint.sh zkServer.sh start-foreground"],
        "env": [{"name": "ZOO_DATA_LOG_DIR", "value": "/data"}],
        "volumeMounts": [{"name": "data", "mountPath": "/data"}],
    });
    let claim = json!({"metadata": {"name": "data"}, "spec": {"resources": {"requests": {"storage": "1Gi"}}}});
    let set = json!({
        "apiVersion": "apps/v1",
        "kind": "StatefulSet",
        "metadata": {"name": "demo", "namespace": "shop"},
        "spec": {
            "replicas": 1,
            "serviceName": "demo-headless",
            "selector": {"matchLabels": {"app": "demo"}},
            "template": {"spec": {"containers": [container]}},
            "volumeClaimTemplates": [claim],
        },
    });

    let cluster = Cluster::start();
    cluster.write("more", KUBECTL);
    cluster.write("versions", "apps/v1\n");
    cluster.write("set", set);
    cluster
}

/// The same once the operator has published the plan `p-00000001`.
fn start_planned_adoption() -> Cluster {
    let adoption = json!({
        "phase": "AwaitingApproval",
        "planId": "p-00000001",
        "plan": "",
        "movedMembers": 0,
        "apachePods": ["demo-0"],
    });
    let resource = json!({
        "metadata": {"name": "demo", "namespace": "shop"},
        "spec": {"replicas": 1, "adopt": {"statefulSetRef": {"name": "demo"}}},
        "status": {"members": [member("demo-0")], "adoption": adoption},
    });

    let cluster = start_source();
    cluster.write("adopts", "");
    cluster.write("cluster", resource);
    cluster
}

/// The plan's text, and its id.
fn preview(cluster: &Cluster) -> (String, String) {
    let (code, plan, errors) = run(&mut cluster.zk("adopt", "demo"));
    assert_eq!(code, 0, "{plan}{errors}");
    let id = plan.split_whitespace().find(|word| word.starts_with("p-")).unwrap().to_owned();
    (plan, id)
}

fn assert_nothing_was_written(cluster: &Cluster) {
    let calls = cluster.read("calls");
    let is_write = |call: &str| call.starts_with("create") || call.starts_with("patch");
    assert!(!calls.lines().any(is_write), "{calls}");
}

#[test]
fn only_the_id_of_the_plan_creates_the_resource() {
    let cluster = start_source();
    let (_, id) = preview(&cluster);
    let approve = |id| run(&mut cluster.zk("adopt", &format!("demo --no-wait --approve {id}")));
    assert_exits(1, approve("p-00000000"), "not the id of the current plan");
    assert_nothing_was_written(&cluster);

    assert_eq!(approve(&id).0, 0);
    let created: Value = serde_json::from_str(&cluster.read("created")).unwrap();
    assert_eq!(created["spec"]["adopt"]["approvedPlan"], id);
}

#[test]
fn a_wrong_id_does_not_replace_an_approval() {
    let cluster = start_planned_adoption();
    let approval = run(&mut cluster.zk("adopt", "demo --no-wait --approve p-00000002"));
    assert_exits(1, approval, "not the id of the current plan");
    assert_nothing_was_written(&cluster);
}

/// The operator asks for the same API group, and would refuse the id of another plan.
#[test]
fn on_openshift_the_plan_runs_nothing_as_root() {
    let cluster = start_source();
    let (plan, id) = preview(&cluster);
    assert!(plan.contains("runs as root"), "{plan}");

    cluster.write("versions", "apps/v1\nsecurity.openshift.io/v1\n");
    let (plan, other_id) = preview(&cluster);
    assert!(!plan.contains("runs as root") && other_id != id, "{plan}");
}

#[test]
fn no_tool_reports_apaches_pods_as_failed() {
    let cluster = start_planned_adoption();
    let output_of = |tool, arguments| {
        let (_, output, errors) = run(&mut cluster.zk(tool, arguments));
        output + &errors
    };

    let status = output_of("status", "demo");
    assert!(status.contains("AwaitingApproval") && status.contains("p-00000001"), "{status}");
    assert!(!status.contains("does not exist") && !status.contains("not running"), "{status}");
    for (tool, arguments) in [("doctor", "demo"), ("top", "demo --once")] {
        let output = output_of(tool, arguments);
        assert!(output.contains("Apache's server") && !output.contains("not running"), "{output}");
    }
}
