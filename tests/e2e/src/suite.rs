//! What the cases of one ensemble share: the cluster, a namespace and files.

use crate::ensemble::{Ensemble, MemberPod, NAME};
use crate::environment::Environment;
use crate::kube::{Kube, run_command};
use crate::objects::{self, Objects};
use crate::wait::{ensure, wait_until};
use crate::writer::{Verified, Writer};
use crate::{diagnosis, operator};
use harness::Outcome;
use std::env;
use std::path::Path;
use std::process::{self, Command};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};
use tempfile::TempDir;

/// Two cases may find at the same time that the operator is not installed.
static INSTALLATION: Mutex<()> = Mutex::new(());

/// A time in which no case changes the ensemble, and the state at its beginning.
#[derive(Clone, Debug)]
pub(crate) struct IdlePeriod {
    pub(crate) since: Instant,
    pub(crate) objects: Objects,
    /// The operator's successful reconciliations until then.
    pub(crate) reconciles: u64,
}

/// The ensemble whose user got a new password.
#[derive(Clone, Debug)]
pub(crate) struct ChangedPassword {
    /// The password of another user, whose Secret was deleted.
    pub(crate) revoked_password: String,
    pub(crate) since: Instant,
    pub(crate) member: MemberPod,
    pub(crate) service: String,
}

#[derive(Debug)]
pub(crate) struct Suite {
    pub(crate) environment: Environment,
    /// kubectl in this suite's namespace.
    pub(crate) kube: Kube,
    /// Set while no case changes the ensemble.
    pub(crate) idle: Option<IdlePeriod>,
    /// Set between the two cases about passwords.
    pub(crate) changed_password: Option<ChangedPassword>,
    directory: TempDir,
    has_namespace: bool,
}

impl Suite {
    pub(crate) fn new(environment: &Environment, suffix: &str) -> Outcome<Self> {
        Self::in_namespace(environment, &format!("e2e-{}{suffix}", process::id()))
    }

    pub(crate) fn in_namespace(environment: &Environment, namespace: &str) -> Outcome<Self> {
        let directory =
            tempfile::Builder::new().prefix("e2e-").tempdir().map_err(|error| error.to_string())?;
        Ok(Self {
            environment: environment.clone(),
            kube: Kube::new(environment, namespace),
            idle: None,
            changed_password: None,
            directory,
            has_namespace: false,
        })
    }

    /// Creates the namespace, unless it exists.
    pub(crate) fn create_namespace(&mut self) -> Outcome {
        if !self.has_namespace {
            self.kube.create_namespace()?;
            self.has_namespace = true;
        }
        Ok(())
    }

    /// Installs the operator, unless it is installed, and creates the namespace.
    fn prepare(&mut self) -> Outcome {
        self.create_namespace()?;
        let _guard = INSTALLATION.lock().unwrap_or_else(PoisonError::into_inner);
        if !operator::is_installed(&self.kube)? {
            operator::install(&self.kube, &self.environment)?;
        }
        Ok(())
    }

    /// Installs the operator, unless it is installed, and applies the small example.
    pub(crate) fn apply_example(&mut self) -> Outcome {
        self.prepare()?;
        let example = self.small_example();
        self.kube.run(&["apply", "--filename", &example]).map(drop)
    }

    /// Runs a case in a new namespace, and then deletes the namespace and the objects of
    /// `global_kinds` that are named like it.
    pub(crate) fn run_in_own_namespace(
        &self,
        name: &str,
        global_kinds: &[&str],
        case: impl FnOnce(&Self) -> Outcome,
    ) -> Outcome {
        let mut own = Self::new(&self.environment, &format!("-{name}"))?;
        let outcome = own.prepare().and_then(|()| case(&own));
        if outcome.is_err() {
            diagnosis::print(&own.kube);
        }
        own.delete_namespace();
        let deleted = global_kinds.iter().try_for_each(|kind| {
            let delete =
                ["delete", kind, &own.kube.namespace, "--ignore-not-found", "--wait=false"];
            own.kube.run(&delete).map(drop)
        });
        outcome.and(deleted)
    }

    /// The path of the example that the README applies.
    pub(crate) fn small_example(&self) -> String {
        let path = self.environment.project.join("deploy/examples/small.yaml");
        path.to_string_lossy().into_owned()
    }

    /// Applies the small example and waits until its ensemble is Ready.
    pub(crate) fn ensemble(&mut self) -> Outcome<Ensemble> {
        self.apply_example()?;
        self.wait_until_ready(NAME)
    }

    /// Waits until an ensemble of this namespace is Ready.
    pub(crate) fn wait_until_ready(&self, cluster: &str) -> Outcome<Ensemble> {
        Ensemble::wait_until_ready(&self.kube, cluster)
    }

    /// Records the state of the ensemble, unless it is idle already. From now on, the cases must not
    /// change it, until one of them calls `end_idle_period`.
    pub(crate) fn begin_idle_period(&mut self) -> Outcome {
        if self.idle.is_none() {
            self.idle = Some(IdlePeriod {
                since: Instant::now(),
                objects: objects::read(&self.kube, NAME)?,
                reconciles: operator::reconcile_count(&self.kube, &self.environment)?,
            });
        }
        Ok(())
    }

    pub(crate) fn end_idle_period(&mut self) {
        self.idle = None;
    }

    /// The directory for files of this run.
    pub(crate) fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// Starts a client that writes below `/root`, at `rate` operations per second.
    pub(crate) fn start_writer(
        &self,
        ensemble: &Ensemble,
        root: &str,
        rate: u32,
    ) -> Outcome<Writer> {
        Writer::start(&self.environment, ensemble, self.directory(), root, rate, None)
    }

    /// Stops a writer and verifies all its writes on every member.
    pub(crate) fn stop_and_verify(&self, writer: Writer, ensemble: &Ensemble) -> Outcome<Verified> {
        let started = Instant::now();
        let verified = writer.stop_and_verify(ensemble)?;
        note!(
            "  {} acknowledged writes found on all {} members, {} writes with unknown outcome; verified in {:.1} s",
            verified.acknowledged,
            ensemble.members.len(),
            verified.unknown,
            started.elapsed().as_secs_f32()
        );
        Ok(verified)
    }

    /// Runs `cargo xtask node`: `action` is stop, start, isolate or join.
    pub(crate) fn change_node(&self, action: &str, name: &str) -> Outcome {
        let number = name.trim_start_matches(|c: char| !c.is_ascii_digit());
        self.xtask(&["node", action, number])
    }

    /// Runs `cargo xtask` for this cluster.
    pub(crate) fn xtask(&self, arguments: &[&str]) -> Outcome {
        let mut command = Command::new(&self.environment.xtask);
        command
            .args(["--instance", &self.environment.instance])
            .args(arguments)
            // Otherwise xtask uses the checkout in which it was built, which may be gone.
            .env("CARGO_MANIFEST_DIR", self.environment.project.join("xtask"))
            .current_dir(&self.environment.project);
        run_command(&mut command).map(drop)
    }

    /// Waits until the operator has completed `more` reconciliations since it had completed `count`.
    pub(crate) fn wait_for_reconciles(
        &self,
        count: u64,
        more: u64,
        timeout: Duration,
    ) -> Outcome<u64> {
        let wanted = count + more;
        wait_until("the operator has reconciled", timeout, || {
            let count = operator::reconcile_count(&self.kube, &self.environment)?;
            ensure(count >= wanted, || format!("{count} of {wanted} times"))?;
            Ok(count)
        })
    }

    /// Deletes the namespace, unless `E2E_KEEP` is set. The operator stays, as other suites share it.
    pub(crate) fn delete_namespace(&mut self) {
        if !self.has_namespace || env::var_os("E2E_KEEP").is_some() {
            return;
        }
        let name = &self.kube.namespace;
        if let Err(error) = self.kube.delete_namespace(name) {
            eprintln!("cannot delete the namespace {name}: {error}");
        }
    }
}
