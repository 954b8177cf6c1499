//! An ensemble that serves only users with a password from a Secret.
//!
//! There are two cases, because a new password takes effect slowly: the operator reads Secrets every
//! 30 s, and the kubelet updates the members' files later. Other cases run in between.

use crate::kube::{manifest, run_command};
use crate::suite::{ChangedPassword, Suite};
use crate::wait::{ensure, wait_until};
use harness::Outcome;
use serde_json::json;
use std::time::{Duration, Instant};

const NAME: &str = "guarded";
const SECRET: &str = "guarded-users";
const BOBS_SECRET: &str = "guarded-user-bob";
const OLD_PASSWORD: &str = r"first = #\secret";
const NEW_PASSWORD: &str = "second:secret";
/// How long a new password may take to reach the members of a busy machine.
const UPDATE_TIMEOUT: Duration = Duration::from_secs(180);

fn set_password(suite: &Suite, password: &str) -> Outcome {
    suite.kube.apply(&json!({
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": SECRET},
        "stringData": {"alice": password},
    }))
}

/// Connects with a user name and a password, or without a login. Returns what `login.py` prints.
pub(super) fn connect(suite: &Suite, service: &str, login: &[&str]) -> Outcome<String> {
    let mut command = suite.environment.script("login.py");
    let output = run_command(command.arg(service).args(login))?;
    Ok(output.trim().to_owned())
}

fn ensure_served(suite: &Suite, service: &str, password: &str) -> Outcome {
    let result = connect(suite, service, &["alice", password])?;
    ensure(result == "served", || result)
}

/// Creates the ensemble, connects with valid and invalid logins, changes one password and revokes another.
pub(super) fn log_in(suite: &mut Suite) -> Outcome {
    suite.apply_example()?;
    set_password(suite, OLD_PASSWORD)?;
    suite.kube.apply(&manifest(
        NAME,
        &json!({
            "replicas": 1,
            "storage": {"data": {"size": "1Gi"}},
            "auth": {
                "users": [{"name": "alice", "passwordSecretRef": {"name": SECRET, "key": "alice"}}, {"name": "bob"}],
                "requireAuthentication": true,
            },
        }),
    ))?;
    let ensemble = suite.wait_until_ready(NAME)?;
    let service = ensemble.service;
    // kube-proxy may not have processed the new Service yet.
    wait_until("alice is served", Duration::from_secs(60), || {
        ensure_served(suite, &service, OLD_PASSWORD)
    })?;
    for (login, expected) in [
        (&["alice", NEW_PASSWORD][..], "refused"),
        (&["bob", OLD_PASSWORD], "refused"),
        (&[], "refused SessionClosedRequireSaslError"),
    ] {
        let result = connect(suite, &service, login)?;
        ensure(result.starts_with(expected), || format!("{login:?}: {result}"))?;
    }
    let revoked_password = suite.kube.read_secret(BOBS_SECRET, "password")?;
    suite.kube.run(&["delete", "secret", BOBS_SECRET])?;
    set_password(suite, NEW_PASSWORD)?;
    suite.changed_password = Some(ChangedPassword {
        since: Instant::now(),
        revoked_password,
        member: ensemble.members[0].clone(),
        service,
    });
    Ok(())
}

/// Waits until the new password is valid. Then the old one must be invalid, without any restart.
pub(super) fn change_password(suite: &mut Suite) -> Outcome {
    if suite.changed_password.is_none() {
        log_in(suite)?;
    }
    let changed = suite.changed_password.take();
    let changed = changed.ok_or("the password was not changed")?;
    let other_cases = changed.since.elapsed();
    wait_until("the new password is valid", UPDATE_TIMEOUT, || {
        ensure_served(suite, &changed.service, NEW_PASSWORD)
    })?;
    note!(
        "  valid after {:.1} s, {:.1} s of which other cases took",
        changed.since.elapsed().as_secs_f32(),
        other_cases.as_secs_f32()
    );
    let result = connect(suite, &changed.service, &["alice", OLD_PASSWORD])?;
    ensure(result.starts_with("refused"), || format!("the old password: {result}"))?;
    let members = suite.wait_until_ready(NAME)?.members;
    let replaced = suite.kube.read_secret(BOBS_SECRET, "password")?;
    for (password, expected) in [(&replaced, "served"), (&changed.revoked_password, "refused")] {
        let result = connect(suite, &changed.service, &["bob", password.as_str()])?;
        ensure(result.starts_with(expected), || format!("bob is not {expected}: {result}"))?;
    }
    ensure(members == [changed.member.clone()], || {
        format!("{:?} changed to {members:?}", changed.member)
    })?;
    let delete = ["delete", "zk", NAME, "--wait=false"];
    suite.kube.run(&delete).map(drop)
}
