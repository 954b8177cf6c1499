//! Kills the operator at each of its writes, while it creates, changes and deletes an ensemble.

use crate::crash_proxy::{CrashPoint, CrashProxy, Phase};
use crate::ensemble::{Ensemble, READY_TIMEOUT, member_report};
use crate::environment::Environment;
use crate::kube::{Kube, manifest};
use crate::suite::Suite;
use crate::wait::{ensure, wait_until};
use crate::writer::now;
use harness::Outcome;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::time::Instant;

const NAME: &str = "bounds";
/// The longest time without an acknowledged write, in seconds. Writes need no operator.
const GAP_MAX: f64 = 1.0;

pub(super) fn run(suite: &mut Suite) -> Outcome {
    // A crash after a write differs from one before the next write only if the operator queries
    // members in between. So only the long form tests both.
    let crash_points: &[CrashPoint] = if Environment::includes_long_cases() {
        &[CrashPoint::BeforeWrite, CrashPoint::AfterWrite]
    } else {
        &[CrashPoint::BeforeWrite]
    };
    suite.run_in_own_namespace(NAME, &[], |suite| {
        CrashProxy::replace_operator(suite, crash_points, |proxy| {
            Test { suite, kube: &suite.kube, proxy }.run_phases()
        })
    })
}

struct Test<'a> {
    suite: &'a Suite,
    kube: &'a Kube,
    proxy: &'a CrashProxy,
}

impl Test<'_> {
    fn run_phases(&self) -> Outcome {
        let spec = json!({
            "replicas": 3,
            "storage": {"data": {"size": "1Gi"}},
            "pod": {"resources": {"requests": {"cpu": "10m", "memory": "64Mi"}}},
        });
        self.kube.apply(&manifest(NAME, &spec))?;
        let (first, _) = self.complete_phase("creation", 16, || {
            let ensemble = self.ready_ensemble()?;
            let config = self.kube.get(&["configmap", "bounds-config"])?;
            ensure(config["data"]["bootstrap"] == "false\n", || {
                "members with empty disks may still vote".to_owned()
            })?;
            Ok(ensemble)
        })?;
        let writer = self.suite.start_writer(&first, "operator-crashes", 100)?;
        let since = now();

        self.patch_spec(&json!({"storage": {"data": {"size": "2Gi"}}}))?;
        let (expanded, _) =
            self.complete_phase("volume expansion", 8, || self.check_volumes(3, &first))?;

        self.patch_spec(&json!({"config": {"snapCount": 5000}}))?;
        let (restarted, phase) = self.complete_phase("rolling restart", 16, || {
            let ensemble = self.ready_ensemble()?;
            let mut members = ensemble.members.iter();
            let old = members.find(|member| expanded.members.contains(member));
            ensure(old.is_none(), || format!("{old:?} has not restarted"))?;
            Ok(ensemble)
        })?;
        let deleted: BTreeSet<&String> = phase.deleted_pods.iter().collect();
        ensure(phase.deleted_pods.len() == 3 && deleted.len() == 3, || {
            let pods = &phase.deleted_pods;
            format!("the operators did not restart each member once: {pods:?}")
        })?;

        self.patch_spec(&json!({"replicas": 5}))?;
        let (five, _) = self.complete_phase("scale-up", 14, || self.check_voters(5, &restarted))?;
        self.patch_spec(&json!({"replicas": 3}))?;
        let (three, _) = self.complete_phase("scale-down", 14, || self.check_voters(3, &five))?;

        writer.check_longest_gap(since, GAP_MAX)?;
        self.suite.stop_and_verify(writer, &three)?;
        self.kube.run(&["delete", "zk", NAME, "--timeout=60s"])?;
        self.complete_phase("deletion", 0, || {
            let kinds = "statefulset,configmap,service,poddisruptionbudget,networkpolicy,pod";
            let count = self.kube.list_of_cluster(kinds, NAME)?.len();
            ensure(count == 0, || format!("{count} objects remain"))
        })
        .map(drop)
    }

    fn patch_spec(&self, spec: &Value) -> Outcome {
        self.kube.patch_spec(NAME, spec)
    }

    /// Waits until `check` succeeds. At least `crashes_min` operators must have been killed meanwhile.
    fn complete_phase<T>(
        &self,
        name: &str,
        crashes_min: usize,
        check: impl FnMut() -> Outcome<T>,
    ) -> Outcome<(T, Phase)> {
        let started = Instant::now();
        let state = format!("the {name} is complete");
        let result = wait_until(&state, READY_TIMEOUT, check)?;
        let phase = self.proxy.end_phase()?;
        let crashes = phase.crashes(CrashPoint::BeforeWrite);
        note!(
            "  {name}: {crashes} operators killed before a write, {} after one, {} writes in {:.1} s",
            phase.crashes(CrashPoint::AfterWrite),
            phase.writes,
            started.elapsed().as_secs_f32()
        );
        ensure(crashes >= crashes_min, || {
            format!("{name}: only {crashes} operators were killed instead of {crashes_min}")
        })?;
        Ok((result, phase))
    }

    fn ready_ensemble(&self) -> Outcome<Ensemble> {
        self.proxy.check()?;
        Ensemble::read(self.kube, NAME)
    }

    fn check_volumes(&self, count: usize, before: &Ensemble) -> Outcome<Ensemble> {
        let ensemble = self.ready_ensemble()?;
        let is_expanded =
            |claim: &Value| claim["spec"]["resources"]["requests"]["storage"] == "2Gi";
        let set = self.kube.get(&["statefulset", NAME])?;
        ensure(is_expanded(&set["spec"]["volumeClaimTemplates"][0]), || {
            "the template has the old size".to_owned()
        })?;
        let claims = self.kube.list(&["pvc"])?;
        let expanded = claims.iter().filter(|claim| is_expanded(claim)).count();
        ensure(expanded == count, || format!("{expanded} claims have the new size"))?;
        ensemble.ensure_same_pods(before)?;
        Ok(ensemble)
    }

    fn check_voters(&self, count: usize, before: &Ensemble) -> Outcome<Ensemble> {
        let ensemble = self.ready_ensemble()?;
        for member in &ensemble.members {
            let report = member_report(&member.uid)?;
            let voters = report["voters"].as_array().map(Vec::len);
            ensure(voters == Some(count), || format!("{} reports {voters:?} voters", member.pod))?;
        }
        let pods = self.kube.list(&["pods"])?.len();
        ensure(pods == count, || format!("{pods} pods"))?;
        ensemble.ensure_same_pods(before)?;
        Ok(ensemble)
    }
}
