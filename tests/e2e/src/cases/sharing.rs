//! ZooKeeperUsers: namespaces that share an ensemble.

use super::users::connect;
use crate::ensemble::READY_TIMEOUT;
use crate::kube::{Kube, OPERATOR_NAMESPACE, condition, manifest, run_command};
use crate::operator;
use crate::suite::Suite;
use crate::wait::{ensure, wait_until};
use harness::Outcome;
use serde_json::json;
use std::time::Duration;

const NAME: &str = "shared";
const USER: &str = "orders";
/// How long a new login may take to reach the members of a busy machine.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(180);

pub(super) fn run(suite: &mut Suite) -> Outcome {
    suite.apply_example()?;
    let teams = ["a", "b", "stranger"].map(|team| {
        let namespace = format!("{}-{team}", suite.kube.namespace);
        Kube::new(&suite.environment, &namespace)
    });
    for team in &teams {
        team.create_namespace()?;
    }
    // In the teams' namespaces, the operator has only its small Role.
    let (kube, environment) = (&suite.kube, &suite.environment);
    let watched = format!("watchNamespaces={}", json!([kube.namespace]));
    let users = format!("userNamespaces={}", json!(teams.each_ref().map(|team| &team.namespace)));
    let outcome =
        operator::install_with(kube, environment, OPERATOR_NAMESPACE, &[&watched, &users])
            .and_then(|()| share(suite, &teams))
            .and(operator::install(kube, environment));
    for team in &teams {
        team.delete_namespace(&team.namespace)?;
    }
    let delete = ["delete", "zk", NAME, "--wait=false"];
    suite.kube.run(&delete)?;
    outcome
}

fn share(suite: &Suite, [one, other, stranger]: &[Kube; 3]) -> Outcome {
    suite.kube.apply(&manifest(
        NAME,
        &json!({
            "replicas": 1,
            "storage": {"data": {"size": "1Gi"}},
            "auth": {"userNamespaces": [one.namespace, other.namespace]},
        }),
    ))?;
    let mut user = json!({
        "apiVersion": "zookeeper.ensemble.dev/v1beta1",
        "kind": "ZooKeeperUser",
        "metadata": {"name": USER},
        "spec": {
            "clusterRef": {"name": NAME, "namespace": suite.kube.namespace},
            "quota": {"nodes": 10},
        },
    });
    for team in [one, other, stranger] {
        team.apply(&user)?;
    }
    for (team, expected) in
        [(one, "LoginAvailable"), (other, "LoginAvailable"), (stranger, "NotAllowed")]
    {
        wait_until(expected, READY_TIMEOUT, || {
            let ready = condition(&team.get(&["zkuser", USER])?, "Ready");
            let reason = ready.as_ref().map(|ready| ready.reason.as_str());
            ensure(reason == Some(expected), || format!("Ready is {ready:?}"))
        })?;
    }
    let secrets = stranger.list(&["secrets"])?;
    ensure(secrets.is_empty(), || format!("{secrets:?}"))?;

    let service = suite.wait_until_ready(NAME)?.service;
    let root = format!("/namespaces/{}/{USER}", one.namespace);
    let request = |team: &Kube, action: &str, node: &str, expected: &str| -> Outcome {
        let secret = format!("{USER}-zookeeper");
        let login =
            [team.read_secret(&secret, "username")?, team.read_secret(&secret, "password")?];
        let mut command = suite.environment.script("tenant.py");
        // Kazoo checks its chroot when it starts, so the other team would fail before its request.
        let (chroot, prefix) =
            if team.namespace == one.namespace { (&*root, "") } else { ("", &*root) };
        command.arg(format!("{service}{chroot}")).args(login);
        let result = run_command(command.args([action, &format!("{prefix}{node}")]))?;
        ensure(result.trim() == expected, || format!("{action} {node}: {result}"))
    };
    wait_until("the user writes", LOGIN_TIMEOUT, || request(one, "create", "/public", "served"))?;
    request(one, "create", "/private", "served")?;
    request(one, "flood", "/private", "served")?;
    wait_until("the other team is refused", LOGIN_TIMEOUT, || {
        request(other, "get", "/public", "NoAuthError")
    })?;
    let anonymous = connect(suite, &format!("{service}{root}/public"), &[])?;
    ensure(anonymous == "refused SessionClosedRequireSaslError", || anonymous)?;

    let grantee = format!("{}.{USER}", other.namespace);
    user["spec"]["grants"] = json!([{"user": grantee, "path": "/public"}]);
    user["spec"]["quota"]["requestsPerSecond"] = json!(5);
    one.apply(&user)?;
    wait_until("the grant applies", LOGIN_TIMEOUT, || {
        request(other, "flood", "/public", "served")
    })?;
    for (action, node) in [("set", "/public"), ("get", "/private"), ("get", "/missing")] {
        request(other, action, node, "NoAuthError")?;
    }
    wait_until("the rate applies", LOGIN_TIMEOUT, || request(one, "flood", "/private", "delayed"))
}
