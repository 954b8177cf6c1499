//! The drill of `docs/operate/rebuild.md`: a shared ensemble loses its namespace and its volumes.

use super::backup::{apply_secrets, archive, start_s3};
use crate::ensemble::{Ensemble, READY_TIMEOUT};
use crate::kube::{Background, Kube, degraded, is_true, manifest, run_command};
use crate::processes::{server_pid, signal};
use crate::suite::Suite;
use crate::wait::{ensure, wait_until};
use harness::Outcome;
use serde_json::{Value, json};
use std::process::Command;
use std::time::{Duration, Instant};

const NAME: &str = "demo";
const USER: &str = "orders";
const BACKUP: &str = "before-upgrade";
const S3_SECRET: &str = "secret";
/// Those of the page: the archive's two, and the cluster's own.
const KEPT: [&str; 5] =
    ["s3", "archive-key", "demo-superuser", "demo-authorities", "demo-user-app"];
/// The lag above which the condition ContinuousArchiving is False.
const LOST_SECONDS_MAX: f64 = 60.0;

pub(super) fn run(suite: &mut Suite) -> Outcome {
    let team = Kube::new(&suite.environment, &format!("{}-team", suite.kube.namespace));
    team.create_namespace()?;
    let outcome = suite.run_in_own_namespace("rebuilt", &[], |suite| drill(suite, &team));
    outcome.and(team.delete_namespace(&team.namespace))
}

fn drill(suite: &Suite, team: &Kube) -> Outcome {
    let kube = &suite.kube;
    let _s3 = start_s3(suite, S3_SECRET)?;
    apply_secrets(kube, S3_SECRET)?;
    let mut spec = json!({
        "replicas": 3,
        "storage": {"data": {"size": "1Gi"}},
        "pod": {"resources": {"requests": {"cpu": "50m"}}},
        "auth": {"users": [{"name": "app"}], "userNamespaces": [team.namespace]},
        "backup": {"destination": archive(kube)?, "restorePolicy": "IfPresent"},
    });
    kube.apply(&manifest(NAME, &spec))?;
    team.apply(&resource(
        "ZooKeeperUser",
        USER,
        &json!({"name": NAME, "namespace": kube.namespace}),
    ))?;
    wait_for(team, ["zkuser", USER], "Ready")?;
    let ensemble = Ensemble::wait_until_ready(kube, NAME)?;
    let backup = back_up(kube)?;
    let kept = kube.run(&[&["get", "secret", "--output=yaml"], &KEPT[..]].concat())?;
    let before = credentials(kube, team)?;

    let writer = Background::start(&mut clock(suite, team, &ensemble, "write")?)?;
    wait_until("the team has written for a while", READY_TIMEOUT, || {
        let output = writer.output()?;
        ensure(output.lines().count() > 150, || output)
    })?;
    lose_namespace(kube, &ensemble)?;
    let acknowledged = last_time(&writer.output()?)?;
    drop(writer);

    let started = Instant::now();
    kube.create_namespace()?;
    kube.run_with_input(&["create", "--filename=-"], &kept)?;
    kube.apply(&manifest(NAME, &spec))?;
    wait_for(kube, ["zk", NAME], "QuorumAvailable")?;
    let serving = started.elapsed();
    let ensemble = Ensemble::wait_until_ready(kube, NAME)?;
    let restored = wait_until("the team logs in", READY_TIMEOUT, || {
        last_time(&run_command(&mut clock(suite, team, &ensemble, "read")?)?)
    })?;
    let lost = acknowledged - restored;
    note!(
        "  serves after {serving:.0?}, Ready with logins after {:.0?}, {lost:.1} s of writes lost",
        started.elapsed()
    );
    ensure(lost < LOST_SECONDS_MAX, || format!("{lost} s are lost"))?;
    ensure(credentials(kube, team)? == before, || "credentials have changed".to_owned())?;
    let again = back_up(kube)?;
    ensure(again == backup, || format!("the backup of {backup} is now one of {again}"))?;

    spec["replicas"] = json!(1);
    spec["backup"]["restorePolicy"] = json!("Never");
    kube.apply(&manifest("second", &spec))?;
    wait_until("another cluster does not start beside the archive", READY_TIMEOUT, || {
        degraded(&kube.get(&["zk", "second"])?, "RestoreFailed", &["has data"]).map(drop)
    })
}

fn resource(kind: &str, name: &str, cluster: &Value) -> Value {
    let mut resource = manifest(name, &json!({"clusterRef": cluster}));
    resource["kind"] = json!(kind);
    resource
}

fn wait_for(kube: &Kube, object: [&str; 2], condition: &str) -> Outcome<Value> {
    wait_until(&format!("{object:?} is {condition}"), Duration::from_secs(300), || {
        let resource = kube.get(&object)?;
        ensure(is_true(&resource, condition), || resource["status"].to_string())?;
        Ok(resource)
    })
}

/// Returns the backup's zxid.
fn back_up(kube: &Kube) -> Outcome<Value> {
    wait_for(kube, ["zk", NAME], "ContinuousArchiving")?;
    kube.apply(&resource("ZooKeeperBackup", BACKUP, &json!({"name": NAME})))?;
    Ok(wait_for(kube, ["zkbackup", BACKUP], "Ready")?["status"]["zxid"].take())
}

/// What clients hold.
fn credentials(kube: &Kube, team: &Kube) -> Outcome<[String; 4]> {
    Ok([
        kube.read_secret("demo-superuser", "password")?,
        kube.read_secret("demo-user-app", "password")?,
        kube.read_secret("demo-binding", "ca.crt")?,
        team.read_secret("orders-zookeeper", "password")?,
    ])
}

fn clock(suite: &Suite, team: &Kube, ensemble: &Ensemble, action: &str) -> Outcome<Command> {
    let mut command = suite.environment.script("clock.py");
    command.arg(format!("{}/namespaces/{}/{USER}", ensemble.service, team.namespace));
    for key in ["username", "password"] {
        command.arg(team.read_secret("orders-zookeeper", key)?);
    }
    command.arg(action);
    Ok(command)
}

fn last_time(output: &str) -> Outcome<f64> {
    output.lines().rev().find_map(|line| line.parse().ok()).ok_or_else(|| output.to_owned())
}

/// The members stop at once, so none can upload its last transactions.
fn lose_namespace(kube: &Kube, ensemble: &Ensemble) -> Outcome {
    let servers = ensemble.members.iter().map(|member| server_pid(&member.uid));
    let servers = servers.collect::<Outcome<Vec<_>>>()?;
    signal("-STOP", &servers)?;
    kube.delete_namespace(&kube.namespace)?;
    kube.run(&["delete", "pods", "--all", "--wait=false"])?;
    signal("-KILL", &servers)?;
    wait_until("the namespace is gone", READY_TIMEOUT, || {
        let left = kube.run(&["get", "namespace", &kube.namespace, "--ignore-not-found"])?;
        ensure(left.is_empty(), || left)
    })
}
