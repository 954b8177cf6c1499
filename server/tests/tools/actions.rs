//! `restart`, `hand-over` and `backup`, and the commands that `top` proposes. Files stand in for the
//! operator; `tests/e2e` runs the three commands with the real one.

use crate::security::sasl;
use crate::tools::kubectl::Cluster;
use crate::tools::limits::{ask, create_all, log_in, read};
use crate::tools::terminal::Terminal;
use crate::tools::top::flood;
use crate::tools::{SUPERUSER_CONFIG, run, start};
use harness::wire::{code, op};
use harness::{Client, Connect, PATIENCE, wait_until};
use serde_json::{Value, json};
use std::process::Command;
use std::sync::mpsc;
use std::thread;

const ANNOTATION: &str = "zookeeper.ensemble.dev/restart-pod";
/// The Nth read of the pods or of the backup activates the files `pods.N`, `cluster.N` and `backup.N`.
const KUBECTL: &str = r#"
advance() {
    printf x >> steps
    for file in *".$(wc -c < steps)"; do [ -e "$file" ] && mv "$file" "${file%.*}"; done
}
case "$*" in
*--all-namespaces*) echo 'error: pods is forbidden: User "b"' >&2; exit 1 ;;
*podIP=127.0.0.1\ *)
    echo '{"items": [
        {"metadata": {"namespace": "shop", "name": "job-0"}, "status": {"phase": "Succeeded"}},
        {"metadata": {"namespace": "shop", "name": "job-1"}, "status": {"phase": "Running"}}]}'
    exit ;;
"get pods"*) advance; exec cat pods ;;
"get zookeeperbackups"*) advance; exec cat backup ;;
*--dry-run=server*) exec cat changed ;;
annotate*) ! cat refusal >&2; exit ;;
create*) exec cat > created ;;
"patch zookeeperclusters.zookeeper.ensemble.dev demo --type merge -p "*" -n shop --context current") printf %s "$7" > patch; exit ;;
esac"#;

fn start_cluster(spec: &Value) -> Cluster {
    let cluster = Cluster::start();
    cluster.write("more", KUBECTL);
    cluster.write("cluster", resource(spec, &[("Ready", "True", "AllMembersServing")]));
    cluster.write("pods", pods("ooo"));
    cluster
}

fn resource(spec: &Value, conditions: &[(&str, &str, &str)]) -> Value {
    let conditions = conditions.iter().map(|(kind, status, reason)| {
        json!({"type": kind, "status": status, "reason": reason, "message": reason, "observedGeneration": 1,
            "lastTransitionTime": "2026-01-01T00:00:00Z"})
    });
    let members = [0, 1, 2].map(|at| json!({"pod": format!("demo-{at}"), "id": at + 1, "role": "Voter", "mode": "Following"}));
    let mut spec = spec.clone();
    spec.as_object_mut().unwrap().entry("replicas").or_insert(json!(3));
    json!({
        "metadata": {"name": "demo", "namespace": "shop", "generation": 1},
        "spec": spec,
        "status": {"readyReplicas": 1, "leader": "demo-0", "members": members, "conditions": Vec::from_iter(conditions)},
    })
}

/// Each pod is `o`ld, old and `a`nnotated, new and `s`tarting, or `n`ew and ready.
fn pods(states: &str) -> Value {
    let pods = states.char_indices().map(|(at, state)| {
        json!({
            "metadata": {
                "name": format!("demo-{at}"),
                "uid": format!("{at}-{}", "oa".contains(state)),
                "annotations": {ANNOTATION: (state == 'a').then_some("yes")},
            },
            "status": {"conditions": [{"type": "Ready", "status": if state == 's' { "False" } else { "True" }}]},
        })
    });
    json!({"items": Vec::from_iter(pods)})
}

/// Runs a line in a shell that has the script as kubectl, and the plugin as `$0`.
fn sh(cluster: &Cluster, line: &str) -> (i32, String, String) {
    let plugin = cluster.zk("top", "");
    let mut shell = Command::new("/bin/sh");
    shell.envs(plugin.get_envs().map(|(name, value)| (name, value.unwrap())));
    shell.current_dir(plugin.get_current_dir().unwrap());
    run(shell.args(["-c", line]).arg(plugin.get_program()))
}

#[track_caller]
fn expect((code, output, errors): (i32, String, String), expected: i32, text: &str) -> String {
    let all = output + &errors;
    assert!(code == expected && all.contains(text), "{code}: {all}");
    all
}

fn parse(json: &str) -> Value {
    serde_json::from_str(json).unwrap()
}

#[test]
fn restart_only_annotates_pods_and_waits_until_each_is_replaced_and_ready() {
    let cluster = start_cluster(&json!({}));
    for (step, states) in (2..).zip(["aaa", "asn", "nn", "nns", "nnn"]) {
        cluster.write(&format!("pods.{step}"), pods(states));
    }
    cluster.write("cluster.3", resource(&json!({}), &[("Ready", "False", "demo-1 has no node")]));
    cluster.write("cluster.4", cluster.read("cluster"));
    let text = expect(run(&mut cluster.zk("restart", "demo")), 0, "Restarted 3 members");
    assert!(text.contains("1/3 done: demo-1 has no node (about "), "{text}");
    assert_eq!(parse(&cluster.read("pods")), pods("nnn"));
    let calls = cluster.read("calls");
    let writes =
        calls.lines().filter(|call| !call.starts_with("get") && !call.starts_with("config"));
    let writes = Vec::from_iter(writes.filter_map(|call| call.split(" --").next()));
    assert_eq!(writes, [format!("annotate pods demo-1 demo-2 demo-0 {ANNOTATION}=yes")]);
    assert!(!calls.contains("secret"), "{calls}");
    expect(run(&mut cluster.zk("restart", "demo --no-wait -o json")), 0, r#""completed":false"#);
}

#[test]
fn restart_continues_without_a_vanished_pod_and_warns_after_other_errors() {
    let cluster = start_cluster(&json!({}));
    cluster.write("pods.2", pods("nnn"));
    cluster.write("refusal", "Error from server (NotFound): demo-1");
    expect(run(&mut cluster.zk("restart", "demo")), 0, "Restarted 3 members");
    cluster.write("refusal", "Error from server (Timeout): demo-1");
    expect(run(&mut cluster.zk("restart", "demo")), 6, "Some pods may be annotated");
}

#[test]
fn restart_says_why_it_does_not_finish() {
    let cluster = start_cluster(&json!({}));
    let ready = [("Ready", "True", "")];
    let degraded =
        [("Ready", "False", "DiskLow"), ("Degraded", "True", ""), ("Progressing", "False", "")];
    for (states, conditions, exit, text) in [
        ("aaa", &ready[..], 6, "the operator does not react"),
        ("ooo", &ready, 1, "demo-0 will not restart"),
        ("aan", &degraded, 3, "no progress for 1 s: 1/3 done: DiskLow"),
        ("nnn", &degraded, 3, "is not Ready: DiskLow"),
    ] {
        cluster.write("steps", "");
        cluster.write("pods.1", pods("ooo"));
        cluster.write("pods.2", pods(states));
        cluster.write("cluster", resource(&json!({}), conditions));
        expect(sh(&cluster, r#""$0" restart demo --timeout=1"#), exit, text);
    }
}

#[test]
fn a_request_that_the_cluster_cannot_carry_out_is_not_stored() {
    let cluster = start_cluster(&json!({}));
    for (tool, spec, reason, exit, text) in [
        ("restart", json!({"paused": true}), "", 1, r#"-p '{"spec":{"paused":false}}'"#),
        ("restart", json!({"replicas": 0}), "", 6, "demo is stopped"),
        ("restart", json!({"replicas": 1, "storage": {"type": "Ephemeral"}}), "", 1, "its data"),
        ("restart", json!({"replicas": 3, "storage": {"type": "Ephemeral"}}), "", 1, "To wait"),
        ("restart", json!({}), "InvalidSpec", 1, "is invalid"),
        ("backup", json!({"replicas": 0, "backup": {"destination": {}}}), "", 6, "demo is stopped"),
        ("backup", json!({}), "", 4, "spec.backup is not set"),
    ] {
        cluster.write("cluster", resource(&spec, &[("Degraded", "True", reason)]));
        expect(run(&mut cluster.zk(tool, "demo --no-wait")), exit, text);
    }
    let calls = cluster.read("calls");
    assert!(!calls.contains("annotate") && !calls.contains("create"), "{calls}");
}

#[test]
fn backup_waits_for_the_result_and_prints_a_command_that_restores_it() {
    let config = json!({"extendedTypesEnabled": true});
    let cluster = start_cluster(&json!({"backup": {"destination": {}}, "config": config}));
    let backup = |reason| {
        let mut backup = resource(&json!({}), &[("Ready", "", reason)]);
        backup["status"]["zxid"] = json!(reason);
        backup
    };
    cluster.write("backup.1", backup("Running"));
    cluster.write("backup.2", backup("Completed"));
    let result = run(&mut cluster.zk("backup", "demo --name now -o json"));
    let result = parse(&expect(result, 0, r#""zxid":"Completed""#));
    assert_eq!(parse(&cluster.read("created"))["spec"], json!({"clusterRef": {"name": "demo"}}));
    expect(sh(&cluster, result["restoreCommand"].as_str().unwrap()), 0, "");
    let spec =
        json!({"replicas": 3, "config": config, "restoreFrom": {"backupRef": {"name": "now"}}});
    assert_eq!(parse(&cluster.read("created"))["spec"], spec);

    let mut earlier = backup("Completed");
    earlier["metadata"]["creationTimestamp"] = json!("2026-02-01T00:00:00Z");
    earlier["status"]["startTime"] = json!("2026-01-01T00:00:00Z");
    cluster.write("backup", earlier);
    expect(run(&mut cluster.zk("backup", "demo")), 1, "Choose another name");
    cluster.write("backup", backup("Failed"));
    expect(run(&mut cluster.zk("backup", "demo")), 1, "failed: Failed");
    cluster.write("backup", "{}");
    expect(sh(&cluster, r#""$0" backup demo --timeout=1"#), 6, "the operator does not react");
}

#[test]
fn hand_over_finds_the_leader_without_the_status_and_names_the_next_one() {
    let cluster = start_cluster(&json!({}));
    let hand_over = |arguments| run(&mut cluster.zk("hand-over", arguments));
    expect(hand_over("demo"), 6, "found no leader");
    let ensemble = start("SSS", SUPERUSER_CONFIG);
    for (at, member) in ensemble.members.iter().enumerate() {
        cluster.write(&format!("demo-{at}:8080"), member.admin_port);
    }
    let former = ensemble.leader().unwrap();
    expect(hand_over("demo --anonymous"), 5, "superuser");
    let result = parse(&expect(hand_over("demo -o json"), 0, ""));
    assert_eq!(result["formerLeader"], format!("demo-{former}"));
    assert_eq!(result["leader"], format!("demo-{}", ensemble.leader_except(Some(former)).unwrap()));
}

#[test]
fn top_names_the_pod_that_floods_and_its_commands_set_and_lift_a_new_limit() {
    const TAKEN: &str = "limit.top-sasl-alice-1.";
    let cluster = start_cluster(&json!({"config": {format!("{TAKEN}children"): 5}}));
    let server = &cluster.ensemble.members[0];
    cluster.write("demo-0:8080", server.admin_port);
    let request = Connect { timeout_ms: 180_000, ..Connect::default() };
    let mut culprit = Client::connect(server.client, &request).unwrap();
    assert_eq!(sasl::log_in(&mut culprit, "alice", "hers").error, code::OK);
    let mut other = log_in(server, "web");
    create_all(&mut culprit, &["/jobs", "/jobs/queue"]);
    let view = || parse(&expect(run(&mut cluster.zk("top", "demo --once -o json")), 3, ""));
    assert_eq!(view()["advice"], json!([]));
    let paste = |line: &str| {
        expect(sh(&cluster, line), 0, "");
        parse(&cluster.read("patch"))["spec"]["config"].as_object().unwrap().clone()
    };
    let (flooding, stop) = mpsc::channel();
    let flooder = thread::spawn(move || flood(culprit, &stop));
    let mut top = Terminal::start(cluster.zk("top", "demo"), 400, 30);
    top.wait_for("The client shop/job-1 (sasl:alice) causes");
    top.send("q");
    let screen = top.wait_for("null}}}' -n shop --context current");
    let commands = Vec::from_iter(screen.lines().filter(|line| line.starts_with("  kubectl")));
    let (limit, lift) = (paste(commands[0]), paste(commands[1]));
    assert!(limit.keys().eq(lift.keys()) && !screen.contains(TAKEN), "{screen}");

    let lines = limit.iter().map(|(key, value)| format!("\n{key}={}", value.as_str().unwrap()));
    server.edit_config(|text| text + &lines.collect::<String>()).unwrap();
    let is_refused = || run(&mut cluster.zk("doctor", "demo")).1.contains("exceeds a limit");
    wait_until("refused requests", PATIENCE, is_refused).unwrap();
    assert_eq!(ask(&mut other, op::GET_DATA, &read("/jobs", false)), code::OK);
    let advice = &view()["advice"];
    assert_eq!(advice[0]["steps"], json!([]), "no second limit");
    assert_eq!(paste(advice[1]["steps"][0]["command"].as_str().unwrap()), lift);
    drop(flooding);
    flooder.join().unwrap();
}

#[test]
fn top_proposes_no_limit_on_a_digest_name() {
    let cluster = Cluster::start();
    let mut impostor = log_in(&cluster.ensemble.members[0], "billing");
    create_all(&mut impostor, &["/jobs", "/jobs/queue"]);
    let (flooding, stop) = mpsc::channel();
    let flooder = thread::spawn(move || flood(impostor, &stop));
    let top = || run(&mut cluster.zk("top", "demo --once")).1;
    wait_until("the finding", PATIENCE, || top().contains("causes")).unwrap();
    let text = top();
    assert!(text.contains("can claim a digest name") && !text.contains("limit.top-"), "{text}");
    drop(flooding);
    flooder.join().unwrap();
}

#[test]
fn annotate_takes_the_release_from_the_status_and_refuses_orders_without_effect() {
    let cluster = start_cluster(&json!({}));
    expect(sh(&cluster, r#""$0" annotate demo --update"#), 1, "no pending update");
    expect(sh(&cluster, r#""$0" annotate demo --recover-quorum=yes"#), 1, "does not ask");
    assert!(!cluster.read("calls").contains("annotate"));

    let mut held = resource(&json!({}), &[]);
    held["status"]["update"] = json!({"state": "Held", "release": "0.2.0", "message": ""});
    cluster.write("cluster", held);
    expect(sh(&cluster, r#""$0" annotate demo --update"#), 0, "Set ");
    assert!(cluster.read("calls").contains("demo zookeeper.ensemble.dev/update=0.2.0 --overwrite"));

    let switch = r#""$0" annotate demo --use-prepared-authority"#;
    expect(sh(&cluster, switch), 1, "has no prepared CA");
    let consent = "zookeeper.ensemble.dev/rotate-authorities=2027-01-08T12:00:00Z";
    let message = format!("Then annotate the resource with {consent} to switch");
    let mut prepared = resource(&json!({}), &[]);
    prepared["status"]["warnings"] = json!([{"reason": "AuthorityPrepared", "message": message}]);
    cluster.write("cluster", prepared);
    expect(sh(&cluster, switch), 0, "Set ");
    assert!(cluster.read("calls").contains(&format!("demo {consent} --overwrite")));
}

#[test]
fn diff_says_which_changes_restart_members_and_writes_only_in_a_dry_run() {
    let cluster = start_cluster(&json!({"config": {"tickTime": 1000}}));
    for (limit, exit, text) in [
        (90, 0, "spec.config.maxClientCnxns: unset -> 90: no restart"),
        (9, 3, "unset -> 9: cuts off the connections above the new limit; no restart"),
    ] {
        let spec = json!({"config": {"tickTime": 1000, "maxClientCnxns": limit}});
        cluster.write("changed", resource(&spec, &[]));
        expect(sh(&cluster, r#""$0" diff demo -p {}"#), exit, text);
    }

    cluster.write("changed", resource(&json!({}), &[]));
    expect(sh(&cluster, r#""$0" diff demo -f changed"#), 3, "tickTime: 1000 -> unset: restarts");
    cluster.write("changed", json!({"metadata": {"name": "other"}}));
    expect(sh(&cluster, r#""$0" diff demo -f changed"#), 4, "no ZooKeeperCluster demo");

    let calls = cluster.read("calls");
    let mut writes =
        calls.lines().filter(|call| call.contains("patch") || call.contains("replace"));
    assert!(
        writes.clone().count() == 3 && writes.all(|call| call.contains("--dry-run=server")),
        "{calls}"
    );
}

#[test]
fn diff_sends_only_the_cluster_and_shows_the_warnings_of_the_api_server() {
    let cluster = start_cluster(&json!({}));
    cluster.write(
        "more",
        r#"[ "$1" = replace ] && { echo 'Warning: unknown field' >&2; tee sent; exit; }"#,
    );
    cluster
        .write("all", format!("# All\n---\nkind: ConfigMap\n---\n{}\n", resource(&json!({}), &[])));
    expect(sh(&cluster, r#""$0" diff demo -f all"#), 0, "unknown field");
    assert!(!cluster.read("sent").contains("ConfigMap"));
}
