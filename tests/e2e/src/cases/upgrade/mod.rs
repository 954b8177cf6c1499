//! The last release's chart runs the ensembles of its `manifests.yaml`. The changelog's steps upgrade them, and take
//! the upgrade back, while clients write.

mod samples;

use super::backup::{apply_secrets, archive, start_s3};
use super::users::connect;
use crate::ensemble::{Ensemble, NAME, READY_TIMEOUT, member_report};
use crate::kube::{Kube, OPERATOR_NAMESPACE, condition, degraded, is_true, run_command};
use crate::suite::Suite;
use crate::wait::{ensure, wait_until};
use crate::writer::{Writer, now};
use crate::{diagnosis, operator};
use harness::{Context, Outcome};
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

/// The longest time without an acknowledged write, in seconds.
const GAP_MAX: f64 = 3.0;
/// The ensemble whose `spec.image` keeps the last release's server.
const PINNED: &str = "pinned";
const TEAM: &str = "team-a";
const TENANT_ROOT: &str = "/namespaces/team-a/orders";

fn variable(name: &str) -> Outcome<String> {
    env::var(name).context(name)
}

/// A file or directory of the last release in `tests/releases`.
fn of_last_release(name: &str) -> Outcome<PathBuf> {
    Ok(Path::new(&variable("LAST_RELEASE_SAMPLES")?).join(name))
}

pub(super) fn run(shared: &mut Suite) -> Outcome {
    // The steps are those of the book's examples.
    let suite = Suite::in_namespace(&shared.environment, "default")?;
    let outcome = upgrade_and_return(&suite);
    if outcome.is_err() {
        diagnosis::print(&suite.kube);
    }
    outcome
}

fn upgrade_and_return(suite: &Suite) -> Outcome {
    let chart = format!("{}/charts/zabra-operator", variable("LAST_RELEASE_SOURCE")?);
    suite.kube.helm(&["install", operator::RELEASE, &chart, "--create-namespace"])?;
    operator::wait_for_rollout(&suite.kube, OPERATOR_NAMESPACE)?;
    let is_recording = env::var_os("RECORD_RELEASE").is_some();
    if is_recording {
        samples::record_adoption(suite)?;
    }

    let _s3 = start_s3(suite, "secret")?;
    let mut test = Test::start(suite)?;
    if is_recording {
        samples::record(suite, "shared")?;
    }

    let last = variable("LAST_RELEASE_VERSION")?;
    test.follow("UPGRADE_STEPS", env!("CARGO_PKG_VERSION"))?;
    // The writer has no login, and is no pod.
    wait_until("the status names who would lose access", READY_TIMEOUT, || {
        let words = ["would lose access: the address ", "auth.requireAuthentication"];
        degraded(&suite.kube.get(&["zk", NAME])?, "AccessUndecided", &words)
    })?;
    test.follow("RETURN_STEPS", &last)?;
    for (name, writer) in [(NAME, test.writer), (PINNED, test.pinned_writer)] {
        suite.stop_and_verify(writer, &suite.wait_until_ready(name)?)?;
    }
    Ok(())
}

struct Test<'a> {
    suite: &'a Suite,
    team: Kube,
    before: Ensemble,
    /// What clients have been given.
    credentials: Vec<String>,
    /// The tenant's settings in the ensemble.
    limits: Value,
    /// It uses TLS.
    writer: Writer,
    pinned_writer: Writer,
}

impl<'a> Test<'a> {
    fn start(suite: &'a Suite) -> Outcome<Self> {
        let (kube, team) = (&suite.kube, Kube::new(&suite.environment, TEAM));
        team.create_namespace()?;
        apply_secrets(kube, "secret")?;
        let manifests =
            fs::read_to_string(of_last_release("manifests.yaml")?).context("manifests.yaml")?;
        let manifests = manifests.replace("DESTINATION", &archive(kube)?.to_string());
        for manifest in manifests.split("\n---\n") {
            let target = if manifest.contains("kind: ZooKeeperUser") { &team } else { kube };
            target.run_with_input(&["apply", "--filename=-"], manifest)?;
        }
        let (before, pinned) = (suite.wait_until_ready(NAME)?, suite.wait_until_ready(PINNED)?);
        team.run(&["wait", "zkuser/orders", "--for=condition=Ready", "--timeout=5m"])?;
        kube.run(&["wait", "zookeeperbackup/first", "--for=condition=Ready", "--timeout=5m"])?;

        // Only the superuser may create a child of `/` in a shared ensemble.
        kube.plugin(&["shell", NAME, "--user=super", "create", "/upgrade"])?;
        let authorities = suite.directory().join("ca.crt");
        fs::write(&authorities, kube.read_secret("demo-binding", "ca.crt")?).context("ca.crt")?;
        let test = Self {
            writer: Writer::start(
                &suite.environment,
                &before,
                suite.directory(),
                "upgrade",
                20,
                Some(&authorities),
            )?,
            pinned_writer: suite.start_writer(&pinned, PINNED, 20)?,
            credentials: credentials(kube, &team)?,
            limits: limits(kube)?,
            suite,
            team,
            before,
        };
        test.check_users()?;
        Ok(test)
    }

    /// Runs the commands in a variable, which have to bring all members to a version.
    fn follow(&mut self, steps: &str, version: &str) -> Outcome {
        let (suite, since) = (self.suite, now());
        let environment = &suite.environment;
        let path =
            format!("{}:{}", environment.kubectl.with_file_name("").display(), variable("PATH")?);
        let mut shell = Command::new("bash");
        shell.args(["-euo", "pipefail", "-c", &variable(steps)?]).current_dir(&environment.project);
        run_command(shell.env("KUBECONFIG", &environment.kubeconfig).env("PATH", path))?;
        note!("  at {version} after {:.0} s", now() - since);

        // Without waiting: the steps must not end before the last restart.
        let ensemble = Ensemble::read(&suite.kube, NAME)?;
        ensure_version(&ensemble, version)?;
        ensemble.ensure_same_volumes(&self.before)?;
        let pinned = wait_until("the pinned ensemble is updated", READY_TIMEOUT, || {
            let update = suite.kube.get(&["zk", PINNED])?["status"]["update"].take();
            ensure(update.is_null(), || update.to_string())?;
            Ensemble::read(&suite.kube, PINNED)
        })?;
        ensure_version(&pinned, &variable("LAST_RELEASE_VERSION")?)?;
        for writer in [&mut self.writer, &mut self.pinned_writer] {
            writer.wait_for_writes(20)?;
            writer.check_longest_gap(since, GAP_MAX)?;
        }

        ensure(credentials(&suite.kube, &self.team)? == self.credentials, || {
            "credentials have changed".into()
        })?;
        let limits = limits(&suite.kube)?;
        ensure(limits == self.limits, || format!("the limits {} are now {limits}", self.limits))?;
        self.check_users()?;
        self.check_archive(&format!("at-{}", version.replace('.', "-")))
    }

    /// The user logs in. The tenant is Ready, and can have one znode besides its own.
    fn check_users(&self) -> Outcome {
        let (suite, service) = (self.suite, &self.before.service);
        let password = suite.kube.read_secret("demo-user-alice", "password")?;
        let result = connect(suite, service, &["alice", &password])?;
        ensure(result == "served", || format!("alice: {result}"))?;

        wait_until("the tenant is Ready", READY_TIMEOUT, || {
            let user = self.team.get(&["zkuser", "orders"])?;
            ensure(is_true(&user, "Ready"), || user["status"].to_string())
        })?;
        let password = self.team.read_secret("orders-zookeeper", "password")?;
        for (action, node, expected) in [
            ("create", "/first", "served"),
            ("set", "/first", "served"),
            ("create", "/second", "QuotaExceededError"),
        ] {
            let mut request = suite.environment.script("tenant.py");
            request.arg(format!("{service}{TENANT_ROOT}")).args([
                "team-a.orders",
                &password,
                action,
                node,
            ]);
            let result = run_command(&mut request)?;
            ensure(result.trim() == expected, || format!("{action} {node}: {result}"))?;
        }
        Ok(())
    }

    /// A new backup completes, and the archive has no gap since the first one.
    fn check_archive(&self, name: &str) -> Outcome {
        let kube = &self.suite.kube;
        kube.plugin(&["backup", NAME, "--name", name, "--timeout=180"])?;
        let first = kube.get(&["zookeeperbackup", "first"])?;
        ensure(is_true(&first, "Ready"), || first["status"].to_string())?;
        wait_until("the archive is verified", READY_TIMEOUT, || {
            let archiving = condition(&kube.get(&["zk", NAME])?, "ContinuousArchiving");
            ensure(archiving.as_ref().is_some_and(|found| found.status == "True"), || {
                format!("{archiving:?}")
            })?;
            let members = Ensemble::read(kube, NAME)?.members;
            let reports =
                members.iter().map(|member| Ok(member_report(&member.uid)?["archive"].take()));
            let reports = reports.collect::<Outcome<Vec<Value>>>()?;
            let is_whole = |report: &Value| {
                report["active"] == true
                    && report["gaps"] == json!([])
                    && report["verification"].is_object()
                    && report["verification"]["error"].is_null()
            };
            ensure(reports.iter().any(is_whole), || format!("{reports:?}"))
        })
    }
}

/// Fails unless all members run this version, and accept only TLS from each other.
fn ensure_version(ensemble: &Ensemble, version: &str) -> Outcome {
    for member in &ensemble.members {
        let report = member_report(&member.uid)?;
        let is_version =
            report["version"].as_str().is_some_and(|text| text.ends_with(&format!("-{version}")));
        ensure(is_version && report["peerTls"] == "required", || {
            format!("{}: {report}", member.pod)
        })?;
    }
    Ok(())
}

fn credentials(kube: &Kube, team: &Kube) -> Outcome<Vec<String>> {
    let entries = [
        (kube, "demo-superuser", "password"),
        (kube, "demo-binding", "ca.crt"),
        (kube, "demo-user-alice", "password"),
        (kube, "demo-user-alice", "tls.crt"),
        (team, "orders-zookeeper", "password"),
        (team, "orders-zookeeper", "tls.crt"),
    ];
    entries.into_iter().map(|(kube, secret, key)| kube.read_secret(secret, key)).collect()
}

fn limits(kube: &Kube) -> Outcome<Value> {
    let get = ["shell", NAME, "--user=super", "get", "/zookeeper/config/tenants/team-a.orders"];
    serde_json::from_str(&kube.plugin(&get)?).context("the tenant's settings")
}
