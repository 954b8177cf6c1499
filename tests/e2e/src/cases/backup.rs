//! An ensemble archives to a real S3 server while things fail. Then a script deletes all nodes, and the state before
//! that is restored: as a new ensemble, and as a subtree of the old one.

use crate::ensemble::{Ensemble, MemberPod, READY_TIMEOUT, member_report};
use crate::kube::{Background, Kube, condition, is_true, manifest, run_command, selector};
use crate::processes::{server_pid, signal};
use crate::suite::Suite;
use crate::wait::{ensure, wait_until};
use crate::{diagnosis, operator};
use harness::Outcome;
use serde_json::{Value, json};
use std::fs;
use std::net::IpAddr;
use std::process::Command;
use std::time::Instant;

const NAME: &str = "archived";
const RESTORED: &str = "restored";
/// In the cluster's own network namespace.
const S3_PORT: &str = "9000";
const OLD_SECRET: &str = "old-secret";
const NEW_SECRET: &str = "new-secret";
const MODEL: &str = "model.json";

pub(super) fn run(suite: &mut Suite) -> Outcome {
    suite.apply_example()?;
    let namespace = format!("{}-{RESTORED}", suite.kube.namespace);
    let elsewhere = Kube::new(&suite.environment, &namespace);
    elsewhere.create_namespace()?;
    let outcome = archive_and_restore(suite, &elsewhere);
    if outcome.is_err() {
        diagnosis::print(&suite.kube);
        diagnosis::print(&elsewhere);
    }
    elsewhere.delete_namespace(&namespace)?;
    suite.kube.run(&["delete", "zk", NAME, "--wait=false"])?;
    outcome
}

fn archive_and_restore(suite: &Suite, elsewhere: &Kube) -> Outcome {
    let kube = &suite.kube;
    let s3 = start_s3(suite, OLD_SECRET)?;
    apply_secrets(kube, OLD_SECRET)?;
    let archive = archive(kube)?;
    kube.apply(&cluster(NAME, "backup", json!({"destination": archive})))?;
    let ensemble = suite.wait_until_ready(NAME)?;
    wait_for_archiving(kube, "Archiving", "")?;
    let writer = Background::start(&mut accident(suite, "write", &ensemble.service))?;
    back_up_on_demand(kube)?;
    replace_the_archiver(kube, &ensemble)?;
    wait_for_archiving(kube, "Archiving", "")?;

    drop(s3);
    let _s3 = start_s3(suite, NEW_SECRET)?;
    wait_for_archiving(kube, "ArchivingFailed", "403")?;
    apply_secrets(kube, NEW_SECRET)?;
    // A changed pod makes the kubelet read the Secret now, instead of within a minute.
    kube.run(&["annotate", "pods", "--selector", &selector(NAME), "secret=new"])?;
    wait_for_archiving(kube, "Archiving", "")?;
    suite.wait_until_ready(NAME)?.ensure_same_pods(&ensemble)?;

    let (before, after) = delete_everything(suite, writer)?;
    wait_until_archived(kube, &ensemble, after)?;
    let at = format!("{before:#x}");
    check_with_the_plugin(kube)?;

    let started = Instant::now();
    apply_secrets(elsewhere, NEW_SECRET)?;
    let source = json!({"archive": archive, "at": at});
    elsewhere.apply(&cluster(RESTORED, "restoreFrom", source))?;
    let restored = Ensemble::wait_until_ready(elsewhere, RESTORED)?;
    note!("  restored and Ready in {:.0?}", started.elapsed());
    let reached = &elsewhere.get(&["zk", RESTORED])?["status"]["restoredFrom"];
    ensure(reached["zxid"] == at, || format!("{reached} is not {at}"))?;
    for member in &restored.members {
        let address = format!("{}:2181", member.address);
        run_command(accident(suite, "compare", &address).args(["/app", "/other"]))?;
    }

    kube.plugin(&["restore", NAME, "/app", "--at", &at, "--yes"])?;
    run_command(accident(suite, "compare", &ensemble.service).arg("/app")).map(drop)
}

fn cluster(name: &str, field: &str, value: Value) -> Value {
    let mut spec = json!({
        "replicas": 3,
        "storage": {"data": {"size": "1Gi"}},
        "pod": {"resources": {"requests": {"cpu": "50m", "memory": "64Mi"}}},
    });
    spec[field] = value;
    manifest(name, &spec)
}

pub(super) fn start_s3(suite: &Suite, secret: &str) -> Outcome<Background> {
    let root = suite.directory().join("s3");
    fs::create_dir_all(root.join("backups")).map_err(|error| error.to_string())?;
    let mut command = suite.environment.command(suite.environment.s3_server.as_ref()?);
    command.args(["--host", "0.0.0.0", "--port", S3_PORT]).args([
        "--access-key",
        "zookeeper",
        "--secret-key",
        secret,
    ]);
    Background::start(command.arg(root))
}

/// The address of the API server, which servers in the cluster's network namespace share.
pub(super) fn host_address(kube: &Kube) -> Outcome<IpAddr> {
    let slice = kube.get(&["endpointslice", "kubernetes", "--namespace=default"])?;
    let address = slice["endpoints"][0]["addresses"][0].as_str();
    address.and_then(|text| text.parse().ok()).ok_or("the API server has no address".to_owned())
}

pub(super) fn archive(kube: &Kube) -> Outcome<Value> {
    let address = host_address(kube)?;
    Ok(json!({
        "url": format!("s3://backups/{NAME}"),
        "endpoint": format!("http://{address}:{S3_PORT}"),
        "credentialsSecretRef": {"name": "s3"},
        "encryptionKeySecretRef": {"name": "archive-key"},
    }))
}

pub(super) fn apply_secrets(kube: &Kube, s3_secret: &str) -> Outcome {
    let s3 = json!({"AWS_ACCESS_KEY_ID": "zookeeper", "AWS_SECRET_ACCESS_KEY": s3_secret});
    let key = json!({"key": "a key for tests with more than 32 bytes"});
    for (name, data) in [("s3", s3), ("archive-key", key)] {
        let metadata = json!({"name": name});
        kube.apply(&json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": data}))?;
    }
    Ok(())
}

fn accident(suite: &Suite, action: &str, address: &str) -> Command {
    let mut command = suite.environment.script("accident.py");
    command.args([action, address]).arg(suite.directory().join(MODEL));
    command
}

/// Waits until the condition has this reason, and `text` in its message.
fn wait_for_archiving(kube: &Kube, reason: &str, text: &str) -> Outcome {
    let state = format!("ContinuousArchiving has the reason {reason}");
    wait_until(&state, READY_TIMEOUT, || {
        match condition(&kube.get(&["zk", NAME])?, "ContinuousArchiving") {
            Some(found) if found.reason == reason && found.message.contains(text) => Ok(()),
            found => Err(format!("{found:?}")),
        }
    })
}

fn archiver<'a>(kube: &Kube, ensemble: &'a Ensemble) -> Outcome<&'a MemberPod> {
    let backup = &kube.get(&["zk", NAME])?["status"]["backup"];
    let pod = backup["member"].as_str();
    ensemble.member(pod.ok_or_else(|| format!("no member archives: {backup}"))?)
}

fn back_up_on_demand(kube: &Kube) -> Outcome {
    kube.plugin(&["backup", NAME, "--name=now", "--timeout=180"])?;
    let backup = kube.get(&["zookeeperbackup", "now"])?;
    let status = &backup["status"];
    let has_size = status["sizeBytes"].as_u64() > Some(0);
    ensure(is_true(&backup, "Ready") && has_size, || status.to_string())
}

fn check_with_the_plugin(kube: &Kube) -> Outcome {
    let prints = |words: &[&str], part: &str| {
        let output = kube.plugin(&[&["archive"], words, &[NAME]].concat())?;
        ensure(output.contains(part), || format!("{words:?}: {output}"))
    };
    prints(&["list"], "now")?;
    prints(&["verify"], "no damage")?;
    prints(&["drill"], "digest")?;
    wait_until("the status has the drill", READY_TIMEOUT, || {
        let backup = &kube.get(&["zk", NAME])?["status"]["backup"];
        ensure(backup["lastDrill"]["zxid"].is_string(), || backup.to_string())
    })?;
    prints(&["delete-backup", "--name=now"], "now")?;
    let left = kube.run(&["get", "zookeeperbackup", "now", "--ignore-not-found"])?;
    ensure(left.is_empty(), || left)
}

/// The archiver hangs and the operator is killed. Once a new operator has chosen another archiver, the old one is
/// killed. It starts again as a second archiver.
fn replace_the_archiver(kube: &Kube, ensemble: &Ensemble) -> Outcome {
    let old = wait_until("a member archives", READY_TIMEOUT, || archiver(kube, ensemble))?;
    let pid = server_pid(&old.uid)?;
    signal("-STOP", &[pid])?;
    let options = ["--grace-period=0", "--force"];
    operator::delete_pods(kube, &operator::pod_names(kube)?, &options)?;
    let replaced = wait_until("another member archives", READY_TIMEOUT, || {
        ensure(archiver(kube, ensemble)? != old, || old.pod.clone())
    });
    signal("-KILL", &[pid])?;
    replaced?;
    wait_until("only one member archives", READY_TIMEOUT, || {
        let mut active = 0;
        for member in &ensemble.members {
            active += usize::from(member_report(&member.uid)?["archive"]["active"] == true);
        }
        ensure(active == 1, || format!("{active} do"))
    })
}

/// Returns the last zxid before the deletions, and that of the last deletion.
fn delete_everything(suite: &Suite, mut writer: Background) -> Outcome<(u64, u64)> {
    signal("-TERM", &[writer.pid()])?;
    let status = wait_until("the script has ended", READY_TIMEOUT, || {
        writer.status()?.ok_or_else(|| "it still runs".to_owned())
    })?;
    let output = writer.output()?;
    ensure(status.success(), || output)?;
    let model = fs::read(suite.directory().join(MODEL)).map_err(|error| error.to_string())?;
    let model: Value = serde_json::from_slice(&model).map_err(|error| error.to_string())?;
    note!("  {} changes before the accident", model["changes"]);
    let zxids = model["before"].as_u64().zip(model["after"].as_u64());
    zxids.ok_or_else(|| format!("the model has no zxids: {model}"))
}

fn wait_until_archived(kube: &Kube, ensemble: &Ensemble, zxid: u64) -> Outcome {
    wait_until("the archive is complete", READY_TIMEOUT, || {
        let archive = &member_report(&archiver(kube, ensemble)?.uid)?["archive"];
        let last = archive["restorable"]["until"]["zxid"].as_str();
        let last = last.and_then(|last| u64::from_str_radix(last.strip_prefix("0x")?, 16).ok());
        ensure(last >= Some(zxid) && archive["gaps"] == json!([]), || archive.to_string())
    })
}
