//! `kubectl zk` with real servers and a script in place of kubectl. The commands in
//! `docs/operate/tools.md` test it on Kubernetes.

use crate::tools::installed::wait_for_persons;
use crate::tools::shell::{assert_exits, enter};
use crate::tools::terminal::Terminal;
use crate::tools::{SUPERUSER_CONFIG, run, start};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use harness::{Ensemble, PATIENCE, scratch, wait_until};
use serde_json::json;
use std::fs;
use std::os::unix::fs::symlink;
use std::process::Command;
use tempfile::TempDir;

const PLUGIN: &str = env!("CARGO_BIN_EXE_kubectl-zk-for-tests");

/// The cluster `shop/demo`. Its pod `demo-0` is not running, and `demo-observer-0` is a real server.
pub(super) struct Cluster {
    dir: TempDir,
    pub(super) ensemble: Ensemble,
}

/// An entry of `status.members`.
pub(crate) fn member(pod: &str) -> serde_json::Value {
    json!({"pod": pod, "id": 1, "role": "Voter", "mode": "Following"})
}

impl Cluster {
    pub(super) fn start() -> Self {
        Self::start_with("")
    }

    pub(super) fn start_with(config: &str) -> Self {
        let dir = scratch().unwrap();
        let script = std::path::absolute("tests/tools/kubectl.sh").unwrap();
        symlink(script, dir.path().join("kubectl")).unwrap();
        let users = dir.path().join("users");
        fs::write(&users, "alice=hers").unwrap();
        let config = format!("{SUPERUSER_CONFIG}\n{config}\nsasl.usersFile={}", users.display());
        let cluster = Cluster { dir, ensemble: start("S", &config) };
        let resource = json!({
            "metadata": {"name": "demo", "namespace": "shop"},
            "spec": {"replicas": 1, "auth": {"users": [{"name": "alice", "passwordSecretRef": {"name": "alices", "key": "zk"}}]}},
            "status": {
                "members": [member("demo-0"), member("demo-observer-0")],
                "warnings": [
                    {"reason": "SingleFailureDomain", "message": "the zone a has 2 of 3 voters"},
                    {"reason": "Other", "message": "something else"},
                ],
            },
        });
        cluster.write("clusters", json!({"items": [resource]}));
        cluster.write("cluster", resource);
        for (secret, key, password) in
            [("demo-superuser", "password", "change-me"), ("alices", "zk", "hers\n")]
        {
            let password = BASE64_STANDARD.encode(password);
            cluster.write(secret, json!({"data": {key: password}}));
        }
        cluster.write("demo-observer-0:2181", cluster.ensemble.members[0].client.port());
        cluster.write("demo-observer-0:8080", cluster.ensemble.members[0].admin_port);
        cluster
    }

    pub(super) fn write(&self, file: &str, content: impl ToString) {
        // The script must never read half a file.
        let new = self.dir.path().join("new");
        fs::write(&new, content.to_string()).unwrap();
        fs::rename(new, self.dir.path().join(file)).unwrap();
    }

    pub(super) fn read(&self, file: &str) -> String {
        fs::read_to_string(self.dir.path().join(file)).unwrap()
    }

    pub(super) fn zk(&self, tool: &str, arguments: &str) -> Command {
        let mut command = self.plugin();
        command.args([tool, "--timeout=60"]).args(arguments.split_whitespace());
        command
    }

    pub(super) fn plugin(&self) -> Command {
        let (mut command, dir) = (Command::new(PLUGIN), self.dir.path());
        command
            .current_dir(dir)
            .env("XDG_STATE_HOME", dir)
            .env("PATH", format!("{}:/usr/bin:/bin", dir.display()));
        command
    }

    fn wait_for_forwarders(&self, count: usize) {
        // A zombie has no working directory.
        let runs = |pid: &&str| {
            fs::read_link(format!("/proc/{pid}/cwd")).is_ok_and(|dir| dir == self.dir.path())
        };
        let holds = || self.read("forwarders").lines().filter(runs).count() == count;
        wait_until(&format!("{count} forwarders"), PATIENCE, holds).unwrap();
    }
}

#[test]
fn the_plugin_finds_the_cluster_a_running_pod_and_the_password() {
    let cluster = Cluster::start();
    let shell = |arguments| run(&mut cluster.zk("shell", arguments));
    let (_, output, errors) = shell("demo -n shop --context=c --kubeconfig=k whoami");
    assert!(output.lines().any(|id| id == "super:"), "{output}{errors}");
    for call in cluster.read("calls").lines() {
        assert!(call.ends_with("--kubeconfig=k --namespace=shop --context=c"));
    }
    assert!(shell("--user=alice whoami").1.contains("sasl:alice"));
    assert!(cluster.read("calls").ends_with("--namespace=shop --context=current\n"));
    assert_eq!(shell("--anonymous whoami").1, "ip:127.0.0.1\n");
    assert_exits(5, shell("--user=bob whoami"), "demo has no user bob");
    assert_exits(4, shell("dmeo whoami"), "dmeo not found");

    fs::remove_file(cluster.dir.path().join("demo-superuser")).unwrap();
    let (code, _, errors) = shell("whoami");
    assert!(code == 0 && errors.contains("without a login"), "{errors}");
    let items = ["a", "b"].map(|name| json!({"metadata": {"name": name}}));
    cluster.write("clusters", json!({"items": items}));
    assert_exits(2, shell("whoami"), "ZooKeeperClusters: a, b");
    cluster.wait_for_forwarders(0);
}

#[test]
fn the_options_of_kubectl_work_in_any_position() {
    let cluster = Cluster::start();
    assert_eq!(run(&mut cluster.zk("shell", "create /a")).0, 0);
    // The namespace and the context have the names of commands.
    for (first, rest) in [
        ("-ntop", "--context get history demo /a"),
        ("history", "demo -n top --context get -o json /a"),
        ("shell", "demo ls -n top -s /a --context=get"),
        ("--context=get", "-n top shell demo setquota -n 5 /a"),
        ("shell", "demo delquota -n /a --namespace top --context get"),
        ("shell", "set -sv 0 /a -n=top --context get -- -n"),
    ] {
        cluster.write("calls", "");
        let (code, _, errors) = run(&mut cluster.zk(first, rest));
        assert_eq!(code, 0, "{first} {rest}: {errors}");
        assert!(cluster.read("calls").ends_with("--namespace=top --context=get\n"));
    }
    assert_eq!(run(&mut cluster.zk("shell", "get /a")).1, "-n");
    let create = |rest| run(&mut cluster.zk("shell", &format!("create /flags {rest}")));
    assert_exits(2, create("--context=x sasl:app:cdrwa"), "write `--` before it");
    assert_eq!(create("-- --context=x sasl:app:cdrwa").0, 0);
    assert_eq!(run(&mut cluster.zk("shell", "get /flags")).1, "--context=x");
}

#[test]
fn the_journal_names_the_kubernetes_user_also_after_a_reconnect() {
    let mut cluster = Cluster::start();
    let data = cluster.ensemble.members[0].dir.join("data");
    run(&mut cluster.zk("history", "/"));
    assert_eq!(run(&mut cluster.zk("shell", "--anonymous create /a")).0, 0);
    assert!(!cluster.read("calls").contains("auth whoami"));
    let mut terminal = Terminal::start(cluster.zk("shell", ""), 100, 24);
    enter(&mut terminal, "create /b");
    assert_eq!(wait_for_persons(&data, 2), ["", "jane@example.com"]);

    cluster.write("no-whoami", "");
    cluster.ensemble.members[0].kill();
    cluster.ensemble.start_all().unwrap();
    assert_eq!(run(&mut cluster.zk("shell", "create /c")).0, 0);
    enter(&mut terminal, "create /d");
    assert_eq!(wait_for_persons(&data, 4)[2..], ["", "jane@example.com"]);
}

#[test]
fn a_killed_plugin_leaves_no_forwarder() {
    let cluster = Cluster::start();
    let mut terminal = Terminal::start(cluster.zk("shell", ""), 100, 24);
    assert!(enter(&mut terminal, "ls /").contains("shop/demo> ls /\n[zookeeper]"));
    cluster.wait_for_forwarders(1);
    drop(terminal);
    cluster.wait_for_forwarders(0);
}

#[test]
fn top_shows_a_pod_that_is_down_and_follows_one_that_is_replaced() {
    let mut cluster = Cluster::start();
    let mut top = Terminal::start(cluster.zk("top", ""), 120, 30);
    top.wait_for("pod is not running");
    top.wait_for("standalone");
    cluster.ensemble.members[0].kill();
    top.wait_for("can't reach demo-observer-0");
    let replacement = start("S", "standaloneEnabled=false");
    cluster.write("demo-observer-0:8080", replacement.members[0].admin_port);
    top.wait_for("leader");
    cluster.wait_for_forwarders(1);
    top.send("q");
    assert!(top.wait_for_exit().success());
    cluster.wait_for_forwarders(0);
}

#[test]
fn doctor_names_the_pod_that_is_down_and_the_warnings_of_the_operator() {
    let cluster = Cluster::start();
    let (code, output, errors) = run(&mut cluster.zk("doctor", "demo"));
    assert_eq!(code, 1, "{output}{errors}");
    assert!(output.contains("demo-0: pod is not running"), "{output}");
    assert!(output.contains("the zone a has 2 of 3 voters. [placement]"), "{output}");
    assert!(output.contains("(Other): something else. [operator]"), "{output}");
}

#[test]
fn a_missing_permission_and_a_stopped_ensemble_are_not_reported_as_failed_members() {
    let cluster = Cluster::start();
    let assert_refused = |text, expected| {
        for (tool, arguments) in [("doctor", "demo"), ("shell", "demo ls /")] {
            let (code, output, errors) = run(&mut cluster.zk(tool, arguments));
            assert_eq!((code, errors.matches(text).count()), (expected, 1), "{output}{errors}");
        }
    };
    cluster.write("forbidden", "");
    assert_refused(r#""pods/portforward"; ask an administrator"#, 5);
    cluster.write("cluster", json!({"metadata": {"name": "demo"}, "spec": {"replicas": 0}}));
    assert_refused("demo is stopped", 6);
}

#[test]
fn history_and_restore_work_while_a_pod_is_down() {
    let cluster = Cluster::start();
    let zk = |tool, arguments: &str| {
        let (code, output, errors) = run(&mut cluster.zk(tool, arguments));
        assert_eq!(code, 0, "{errors}");
        output + &errors
    };
    zk("shell", "create /a x");
    zk("shell", "--user=alice delete /a");
    assert!(zk("history", "/a").contains("jane@example.com as sasl:alice"));
    let history = zk("history", "demo /a");
    let (_, options) = history.split_once("kubectl zk restore").unwrap();
    zk("restore", &format!("--yes {options}"));
    assert_eq!(zk("shell", "get /a"), "x");
}

#[test]
fn a_person_deletes_a_subtree_finds_the_accident_and_pastes_its_undo() {
    let cluster = Cluster::start();
    let metadata = json!({"name": "demo", "namespace": "shop"});
    cluster.write(
        "cluster",
        json!({"metadata": metadata, "spec": {"replicas": 1}, "status": {"members": [member("demo-observer-0")]}}),
    );
    for node in ["/billing/currency EUR", "/billing/tax-rate 19"] {
        assert_eq!(run(&mut cluster.zk("shell", &format!("create -p {node}"))).0, 0);
    }
    let (mut shell, dir) = (Command::new("bash"), cluster.dir.path());
    shell
        .arg("--norc")
        .current_dir(dir)
        .env("HOME", dir)
        .env("PS1", "\\n\\[\\e[1;34m\\]$\\[\\e[0m\\] ");
    shell.env("PLUGIN", PLUGIN).env("PATH", format!("{}:/usr/bin:/bin", dir.display()));
    let mut terminal = Terminal::start(shell, 124, 50);
    terminal.wait_for("$");
    let mut enter = |line: &str, prompt: &str| {
        let before = terminal.text().matches(prompt).count();
        terminal.send(&format!("{line}\r"));
        terminal.wait_until(prompt, |screen| screen.matches(prompt).count() > before)
    };
    enter("kubectl zk -n shop shell demo deleteall /billing", "[y/N]");
    enter("y", "$");
    let screen = enter("kubectl zk -n shop history demo /billing --limit 3", "$");
    let (_, advice) = screen
        .split_once("jane@example.com as super deleted 3 nodes of /billing\n")
        .expect(&screen);
    enter(advice.lines().next().unwrap().trim(), "[y/N]");
    enter("y", "$");
    let screen = enter("kubectl zk -n shop get demo /billing/currency", "$");
    assert!(screen.contains("Restored 3 nodes") && screen.contains("\nEUR\n"), "{screen}");
    terminal.record("undo");
}
