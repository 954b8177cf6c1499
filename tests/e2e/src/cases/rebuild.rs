//! The rebuild of `docs/operate/backup.md`: a shared ensemble loses its namespace and its volumes twice.
//! Its archive is in a locked bucket.

use super::backup::host_address;
use crate::ensemble::{Ensemble, READY_TIMEOUT};
use crate::kube::{Background, Kube, degraded, is_true, manifest, run_command};
use crate::processes::{server_pid, signal};
use crate::suite::Suite;
use crate::wait::{ensure, wait_until};
use harness::{LockedBucket, Outcome};
use serde_json::{Value, json};
use std::process::Command;
use std::time::{Duration, Instant};

const NAME: &str = "demo";
const USER: &str = "orders";
const BACKUP: &str = "before-upgrade";
/// In the cluster's own network namespace.
const MINIO_PORT: u16 = 9001;
/// The interval of uploads, and the time of one on a busy machine.
const LOST_SECONDS_MAX: f64 = 5.0 + 2.0;

#[derive(Clone, Copy, Debug)]
enum Loss {
    /// The namespace is deleted.
    Orderly,
    /// The members also stop at once, so none can upload its last transactions.
    Sudden,
}

pub(super) fn run(suite: &mut Suite) -> Outcome {
    let team = Kube::new(&suite.environment, &format!("{}-team", suite.kube.namespace));
    team.create_namespace()?;
    let outcome =
        suite.run_in_own_namespace("rebuilt", &[], |suite| lose_and_rebuild(suite, &team));
    outcome.and(team.delete_namespace(&team.namespace))
}

/// The Secrets that a person keeps.
fn create_secrets(kube: &Kube, bucket: &LockedBucket) -> Outcome {
    let credentials = format!("--from-file={}", bucket.credentials_dir().display());
    kube.run(&["create", "secret", "generic", "s3", &credentials])?;
    for name in ["archive-key", "sealing-key"] {
        let key = format!("--from-literal=key=the {name} for tests, with more than 32 bytes");
        kube.run(&["create", "secret", "generic", name, &key])?;
    }
    Ok(())
}

fn lose_and_rebuild(suite: &Suite, team: &Kube) -> Outcome {
    let kube = &suite.kube;
    let address = (host_address(kube)?, MINIO_PORT).into();
    let bucket = LockedBucket::start(address, suite.environment.wrapper().into())?;
    create_secrets(kube, &bucket)?;
    let destination = json!({
        "url": "s3://locked/demo",
        "endpoint": bucket.endpoint,
        "credentialsSecretRef": {"name": "s3"},
        "encryptionKeySecretRef": {"name": "archive-key"},
    });
    let mut spec = json!({
        "replicas": 3,
        "storage": {"data": {"size": "1Gi"}},
        "pod": {"resources": {"requests": {"cpu": "50m"}}},
        "auth": {"users": [{"name": "app"}], "userNamespaces": [team.namespace]},
        "backup": {"destination": destination, "restorePolicy": "IfPresent", "sealingKeySecretRef": {"name": "sealing-key"}},
    });
    kube.apply(&manifest(NAME, &spec))?;
    team.apply(&resource(
        "ZooKeeperUser",
        USER,
        &json!({"name": NAME, "namespace": kube.namespace}),
    ))?;
    wait_for(team, ["zkuser", USER], "Ready")?;
    let mut ensemble = Ensemble::wait_until_ready(kube, NAME)?;
    let backup = back_up(kube)?;
    let before = credentials(kube, team)?;

    for (loss, lost_max) in [(Loss::Orderly, 0.0), (Loss::Sudden, LOST_SECONDS_MAX)] {
        let writer = Background::start(&mut clock(suite, team, &ensemble, "write")?)?;
        wait_until("the team has written for a while", READY_TIMEOUT, || {
            let output = writer.output()?;
            ensure(output.lines().count() > 150, || output)
        })?;
        lose_namespace(kube, &ensemble, loss)?;
        let acknowledged = last_time(&writer.output()?)?;
        drop(writer);

        let started = Instant::now();
        kube.create_namespace()?;
        create_secrets(kube, &bucket)?;
        kube.apply(&manifest(NAME, &spec))?;
        wait_for(kube, ["zk", NAME], "QuorumAvailable")?;
        let serving = started.elapsed();
        wait_until("the credentials are the old ones", READY_TIMEOUT, || {
            ensure(credentials(kube, team)? == before, || "they differ".to_owned())
        })?;
        ensemble = Ensemble::wait_until_ready(kube, NAME)?;
        let restored = wait_until("the team logs in", READY_TIMEOUT, || {
            last_time(&run_command(&mut clock(suite, team, &ensemble, "read")?)?)
        })?;
        let lost = acknowledged - restored;
        note!(
            "  {loss:?}: serves after {serving:.0?}, Ready with logins after {:.0?}, {lost:.1} s of writes lost",
            started.elapsed()
        );
        ensure(lost <= lost_max, || format!("{lost} s are lost"))?;
        for login in [&["--user=app"][..], &[]] {
            let words = [&["shell", NAME], login, &["ls", "/"]].concat();
            wait_until("a login of the owner works", READY_TIMEOUT, || kube.plugin(&words))?;
        }
        let again = back_up(kube)?;
        ensure(again == backup, || format!("the backup of {backup} is now one of {again}"))?;
    }
    kube.plugin(&["archive", "verify", NAME])?;
    let replaced = bucket.versions()?.replaced;
    ensure(replaced.is_empty(), || format!("these have a second version: {replaced:?}"))?;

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

fn lose_namespace(kube: &Kube, ensemble: &Ensemble, loss: Loss) -> Outcome {
    match loss {
        Loss::Orderly => kube.delete_namespace(&kube.namespace)?,
        Loss::Sudden => {
            let servers = ensemble.members.iter().map(|member| server_pid(&member.uid));
            let servers = servers.collect::<Outcome<Vec<_>>>()?;
            signal("-STOP", &servers)?;
            kube.delete_namespace(&kube.namespace)?;
            kube.run(&["delete", "pods", "--all", "--wait=false"])?;
            signal("-KILL", &servers)?;
        }
    }
    wait_until("the namespace is gone", READY_TIMEOUT, || {
        let left = kube.run(&["get", "namespace", &kube.namespace, "--ignore-not-found"])?;
        ensure(left.is_empty(), || left)
    })
}
