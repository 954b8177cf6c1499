//! `kubectl zk status`, `logs` and `report`, and the conditions in `doctor`.

use crate::tools::kubectl::Cluster;
use crate::tools::terminal::Terminal;
use crate::tools::{run, start};
use serde_json::{Value, json};
use std::io::{BufRead, BufReader};
use std::net::TcpListener;
use std::process::{Command, Stdio};

const RUNNING: &str = "demo-observer-0";

/// `condition` is its type, status and reason.
fn resource(condition: &str, pods: &[&str]) -> Value {
    let words = Vec::from_iter(condition.split(' '));
    json!({
        "kind": "ZooKeeperCluster",
        "metadata": {"name": "demo", "namespace": "shop", "generation": 2},
        "spec": {"replicas": 3},
        "status": {
            "observedGeneration": 2,
            "conditions": [{"type": words[0], "status": words[1], "reason": words[2], "message": "the cause",
                "lastTransitionTime": "2026-01-01T00:00:00Z"}],
            "members": Vec::from_iter(pods.iter().copied().map(super::kubectl::member)),
        },
    })
}

fn pod(name: &str) -> Value {
    let container = |name| json!([{"name": name, "command": ["/zabra"]}]);
    json!({
        "metadata": {"name": name, "uid": name},
        "spec": {"nodeName": "node-a", "initContainers": container("init"), "containers": container("zookeeper")},
        "status": {
            "initContainerStatuses": [{"name": "init", "state": {"terminated": {}}}],
            "containerStatuses": [{"name": "zookeeper", "state": {"running": {}}}],
        },
    })
}

fn healthy() -> Cluster {
    let cluster = Cluster::start();
    cluster.write("cluster", resource("Ready True AllMembersServing", &[RUNNING]));
    cluster.write("pods", json!({"items": [pod(RUNNING)]}));
    write_log(&cluster, RUNNING, "init", &[(1, "wrote myid")]);
    cluster
}

fn write_log(cluster: &Cluster, pod: &str, container: &str, lines: &[(u8, &str)]) {
    let lines = lines.iter().map(|(second, line)| format!("2026-01-01T00:00:0{second}Z {line}\n"));
    cluster.write(&format!("{pod}.{container}.log"), lines.collect::<String>());
}

#[track_caller]
fn assert_prints(mut command: Command, exit: i32, texts: &[&str]) -> String {
    let (code, output, errors) = run(&mut command);
    let all = format!("{output}{errors}");
    println!("{all}");
    assert_eq!(code, exit);
    for text in texts {
        assert!(all.contains(text), "{text}");
    }
    output
}

#[test]
fn doctor_begins_with_the_conditions_also_without_members() {
    let cluster = healthy();
    for (condition, pods, exit) in [
        ("Degraded True InvalidSpec", &[RUNNING][..], 1),
        ("Degraded True InvalidSpec", &[], 1),
        ("QuorumAvailable False NoLeader", &[RUNNING], 1),
        ("QuorumAvailable Unknown NameConflict", &[RUNNING], 3),
        ("ContinuousArchiving False ArchivingFailed", &[RUNNING], 1),
        ("ContinuousArchiving False ArchiveLagging", &[RUNNING], 3),
        ("Progressing True RollingRestart", &[RUNNING], 3),
        ("Paused True PausedBySpec", &[RUNNING], 3),
        ("Ready False WaitingForMembers", &["demo-0"], 1),
    ] {
        cluster.write("cluster", resource(condition, pods));
        let doctor = cluster.zk("doctor", "demo --skip=access,disk-space,fsync");
        let output =
            assert_prints(doctor, exit, &[" kubectl zk status -n shop demo --context current\n"]);
        assert!(output.lines().next().unwrap().ends_with("the cause. [conditions]"));
    }
    assert_prints(cluster.zk("doctor", "-f cluster"), 3, &["WaitingForMembers"]);
}

#[test]
fn status_explains_a_member_that_cannot_be_scheduled_also_with_read_only_rights() {
    let cluster = healthy();
    assert_prints(cluster.zk("status", "demo"), 0, &["shop/demo: Ready\n", "standalone", "node-a"]);
    let mut resource = resource("Degraded True MemberCannotRun", &["demo-0", RUNNING]);
    resource["status"]["blockedBy"] = json!([{"predicate": "OthersAreQuorum", "message": "a\x1b"}]);
    resource["status"]["undoFrom"] = json!("2021-01-01T00:00:00Z");
    resource["status"]["backup"] =
        json!({"destination": "s3://b", "restorableFrom": "2020-01-01T00:00:00Z"});
    cluster.write("cluster", resource);
    let condition =
        json!({"type": "PodScheduled", "status": "False", "message": "3 Insufficient cpu"});
    let spec = json!({"nodeSelector": {"disk": "nvme"}});
    let pending = json!({"metadata": {"name": "demo-0"}, "spec": spec, "status": {"conditions": [condition]}});
    cluster.write("pods", json!({"items": [pending, pod(RUNNING)]}));
    let texts = [
        r#"nodeSelector {"disk":"nvme"} can't be scheduled: 3 Insufficient cpu"#,
        r"OthersAreQuorum: a\u{1b}",
        "back to 2020-01-01T00:00:00Z",
        "kubectl events --for pod/demo-0 -n shop --context c\n",
    ];
    assert_prints(cluster.zk("status", "demo --context=c"), 1, &texts);
    cluster.write("forbidden", "");
    let output = assert_prints(cluster.zk("status", "demo --context=c"), 1, &texts);
    assert!(output.contains("following") && output.matches("portforward").count() == 1);
    assert!(!cluster.read("calls").contains("secret"));
}

#[test]
fn status_believes_pods_that_are_not_ready_rather_than_the_conditions() {
    let (cluster, mut pod) = (healthy(), pod(RUNNING));
    pod["status"]["conditions"] = json!([{"type": "Ready", "status": "False"}]);
    cluster.write("pods", json!({"items": [pod]}));
    cluster.write("forbidden", "");
    assert_prints(cluster.zk("status", "demo"), 1, &["demo: NotReady", "the pod is not ready"]);
}

#[test]
fn status_has_the_lag_that_the_leader_measures() {
    let (cluster, ensemble) = (healthy(), start("SS", ""));
    let mut resource = resource("Ready True AllMembersServing", &["demo-0", "demo-1"]);
    for (at, member) in ensemble.members.iter().enumerate() {
        resource["status"]["members"][at]["id"] = json!(at + 1);
        cluster.write(&format!("demo-{at}:8080"), member.admin_port);
    }
    cluster.write("cluster", resource);
    let (_, output, errors) = run(&mut cluster.zk("status", "demo -o json"));
    let status: Value = serde_json::from_str(&output).expect(&errors);
    let follower = &status["members"][1 - ensemble.leader().unwrap()];
    assert!(follower["state"] == "following" && follower["lagMs"].is_u64(), "{output}");
}

#[test]
fn status_shows_stopped_new_and_unmanaged_clusters() {
    let cluster = healthy();
    let mut stopped = resource("QuorumAvailable False Stopped", &["demo-0"]);
    stopped["spec"]["replicas"] = json!(0);
    let new = json!({"metadata": {"name": "demo", "namespace": "new", "generation": 1}});
    let mut unmanaged = resource("Ready True AllMembersServing", &[RUNNING]);
    unmanaged["status"]["operator"] = json!("system");
    cluster.write("lease", json!({"spec": {"renewTime": "2020-01-01T00:00:00.000000Z"}}));
    for (resource, text) in
        [(&stopped, "demo: Stopped"), (&new, "generation 1"), (&unmanaged, "has not renewed")]
    {
        cluster.write("cluster", resource);
        assert_prints(cluster.zk("status", "demo"), 3, &[text]);
    }
    cluster.write("clusters", json!({"items": [stopped, new, unmanaged]}));
    let list = assert_prints(
        cluster.zk("status", "-A"),
        3,
        &["kubectl zk status -n new demo --context current\n"],
    );
    assert_eq!(list.matches("(stale)").count(), 2);
}

#[test]
fn status_does_not_hang_on_a_member_that_never_answers() {
    let cluster = healthy();
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    cluster.write("demo-observer-0:8080", silent.local_addr().unwrap().port());
    let mut status = cluster.plugin();
    status.args(["status", "demo", "--timeout=1"]);
    assert_prints(status, 3, &["can't reach demo-observer-0: no reply"]);
}

#[test]
fn a_watch_redraws_a_terminal_and_appends_to_a_pipe_until_it_is_closed() {
    let cluster = healthy();
    let mut terminal = Terminal::start(cluster.zk("status", "demo -w"), 120, 40);
    let mut piped = cluster.zk("status", "demo -w -o json").stdout(Stdio::piped()).spawn().unwrap();
    let lines = BufReader::new(piped.stdout.take().unwrap()).lines();
    let mut views = lines.map(|line| serde_json::from_str::<Value>(&line.unwrap()).unwrap());
    assert_eq!(views.next().unwrap()["members"][0]["state"], "standalone");
    terminal.wait_for("AllMembersServing");
    cluster.write("cluster", resource("Degraded True DiskLow", &[RUNNING]));
    assert!(!terminal.wait_for("DiskLow").contains("AllMembersServing"));
    assert!(views.any(|view| view["severity"] == "error"));
    drop(views);
    cluster.write("cluster", resource("Degraded True QuorumLost", &[]));
    assert!(piped.wait().unwrap().success());
}

#[test]
fn logs_are_merged_readable_and_partial_without_a_pod() {
    let cluster = healthy();
    cluster.write("pods", json!({"items": [pod("demo-0"), pod(RUNNING)]}));
    let warning = r#"{"level":"WARN","message":"slow\u001b","error":"a b","ms":7,"target":"x"}"#;
    write_log(&cluster, RUNNING, "zookeeper", &[(2, warning), (4, "panic")]);
    write_log(&cluster, "demo-0", "zookeeper", &[(3, r#"{"level":"INFO","message":"leading"}"#)]);
    assert_eq!(
        assert_prints(cluster.zk("logs", "demo"), 3, &["can't read the log of demo-0/init"]),
        r#"2026-01-01T00:00:01.000Z demo-observer-0/init       wrote myid
2026-01-01T00:00:02.000Z demo-observer-0 WARN  slow\u{1b} error="a b" ms=7
2026-01-01T00:00:03.000Z demo-0 INFO  leading
2026-01-01T00:00:04.000Z demo-observer-0       panic
"#
    );
    write_log(&cluster, "demo-0", "init", &[(0, &"x".repeat(100_000)), (1, "next")]);
    let output = assert_prints(cluster.zk("logs", "demo --level warn"), 0, &["slow", "next"]);
    assert!(output.len() < 20_000 && !output.contains("leading"));
    cluster.write("cluster", resource("Ready False WaitingForMembers", &["demo-1"]));
    assert_prints(cluster.zk("logs", "demo"), 3, &["demo-1: the pod does not exist", "leading"]);
    assert_prints(cluster.zk("logs", "demo --member demo-0"), 0, &["leading"]);
    assert_prints(cluster.zk("logs", "demo --member demo-9"), 4, &[]);
    assert_prints(cluster.zk("logs", "demo --previous"), 4, &["has restarted"]);
}

#[test]
fn logs_follow_a_broken_stream_and_a_replaced_pod_and_repeat_no_line() {
    let cluster = healthy();
    write_log(&cluster, RUNNING, "zookeeper", &[(2, "first")]);
    let mut terminal = Terminal::start(cluster.zk("logs", "demo -f"), 120, 40);
    terminal.wait_for("first");
    write_log(&cluster, RUNNING, "zookeeper", &[(2, "first"), (3, "second")]);
    assert_eq!(terminal.wait_for("second").trim().lines().count(), 3);
    write_log(&cluster, RUNNING, "init", &[(4, "new pod")]);
    let mut replacement = pod(RUNNING);
    replacement["metadata"]["uid"] = json!("other");
    cluster.write("pods", json!({"items": [replacement]}));
    terminal.wait_for("new pod");
}

#[test]
fn a_report_has_no_secrets_or_nodes_and_lists_what_it_could_not_read() {
    let cluster = healthy();
    assert_prints(cluster.zk("shell", "demo create /CANARY CANARY"), 0, &[]);
    cluster.write("calls", "");
    let audit = r#"{"target":"audit","error":"CANARY","znode":"/CANARY"}"#;
    let mut resource = resource("Degraded True InvalidSpec", &[RUNNING]);
    resource["metadata"]["annotations"] =
        json!({"kubectl.kubernetes.io/last-applied-configuration": "{CANARY}"});
    resource["spec"] = json!({
        "replicas": 3,
        "config": {"tickTime": "2345", "x": "CANARY-1", "ssl.keyStore.password": 9876543210_u64, "limit.a.path": "/CANARY"},
        "backup": {"destination": {"endpoint": "https://a:CANARY@storage/b?sig=CANARY"}},
        "pod": {"overrides": {"newField": "CANARY"}},
    });
    resource["status"]["conditions"][0]["message"] = json!("x: `CANARY-1` is invalid");
    resource["status"]["operator"] = json!("system");
    cluster.write("cluster", resource);
    let mut member = pod(RUNNING);
    member["spec"]["containers"][0]["env"] = json!([{"name": "TOKEN", "value": "CANARY-2"}]);
    member["status"]["containerStatuses"][0]["lastState"] =
        json!({"terminated": {"message": audit}});
    member["spec"]["initContainers"] = json!([{"name": "other", "command": ["a", "--b=CANARY-3"]}]);
    member["status"]["initContainerStatuses"] =
        json!([{"name": "other", "state": {"terminated": {"message": "CANARY-4"}}}]);
    let mut changed = pod("demo-1");
    changed["spec"]["initContainers"][0]["args"] = json!(["$(TOKEN)"]);
    changed["status"]["initContainerStatuses"][0]["state"]["terminated"] =
        json!({"message": "CANARY-5"});
    write_log(&cluster, "demo-1", "init", &[(1, "CANARY")]);
    cluster.write("pods", json!({"items": [member, changed]}));
    write_log(&cluster, RUNNING, "other", &[(1, "CANARY")]);
    let lines = [
        (1, audit),
        (2, r#"{"level":"DEBUG","message":"CANARY"}"#),
        (3, r#"{"level":"WARN","message":"refused '/CANARY'","user":"CANARY","error":"CANARY-2"}"#),
    ];
    write_log(&cluster, RUNNING, "zookeeper", &lines);
    let mut operator = pod("operator");
    operator["spec"]["containers"][0]["command"] = json!(["/zabra-operator"]);
    cluster.write("operators", json!({"items": [operator]}));
    let lines = [
        (1, r#"{"level":"INFO","namespace":"shop","name":"demo","message":"restarting"}"#),
        (2, r#"{"level":"INFO","namespace":"bank","name":"demo","message":"CANARY"}"#),
        (3, r#"{"level":"WARN","error":"CANARY"}"#),
        (4, r#"{"level":"INFO","namespace":"shop","name":"demo-config","message":"wrote"}"#),
    ];
    write_log(&cluster, "operator", "zookeeper", &lines);
    let event = |name, message| json!({"involvedObject": {"name": name}, "message": message});
    let mut probe = event(RUNNING, "CANARY");
    probe["involvedObject"]["fieldPath"] = json!("spec.initContainers{other}");
    cluster.write(
        "events",
        json!({"items": [event(RUNNING, "Pulled CANARY-3"), event("a", "CANARY"), probe]}),
    );

    assert_prints(cluster.zk("report", "demo --file out"), 3, &["Not read: services", "Wrote out"]);
    let text = cluster.read("out");
    println!("{text}");
    assert!(!text.contains("CANARY") && !text.contains("9876543210"));
    let report: Value = serde_json::from_str(&text).unwrap();
    for (part, kept) in [
        ("resource", "2345"),
        ("resource", "https://storage/b"),
        ("pods", "TOKEN"),
        ("events", "Pulled"),
        ("members", "standalone"),
        ("doctor", "is invalid"),
        ("logs", "refused"),
        ("operatorLogs", "restarting"),
        ("operatorLogs", "demo-config"),
        ("notRead", "services"),
    ] {
        assert!(report[part].to_string().contains(kept), "{part} lacks {kept}");
    }
    assert!(!cluster.read("calls").contains("secret"));
}
