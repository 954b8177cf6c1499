//! The default NetworkPolicy, while kube-router enforces it.

use crate::ensemble::{MemberPod, NAME, READY_TIMEOUT, wait_until_replaced};
use crate::environment::{Environment, NODES};
use crate::kube::{Background, Kube, manifest, run_command};
use crate::network::in_pod_network;
use crate::suite::Suite;
use crate::wait::{ensure, wait_until};
use harness::{Context as _, Outcome};
use serde_json::{Value, json};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::process::Command;
use std::time::Duration;

const SIDECAR_PORT: u16 = 9100;
const PORTS: [u16; 7] = [2181, 2281, 2888, 3888, 7000, 8080, SIDECAR_PORT];
const OPEN_TO_ALL: [u16; 2] = [7000, SIDECAR_PORT];
const OPEN_TO_CLIENTS: [u16; 4] = [2181, 2281, 7000, SIDECAR_PORT];

pub(super) fn run(suite: &mut Suite) -> Outcome {
    let routers: Outcome<Vec<_>> =
        (1..=NODES).map(|node| Background::start(&mut router(&suite.environment, node)?)).collect();
    let routers = routers?;
    let outcome = suite.run_in_own_namespace("outsider", &[], |stranger| {
        suite.run_in_own_namespace("closed", &[], |suite| check(suite, &stranger.kube))
    });
    if outcome.is_err() {
        routers.iter().flat_map(Background::output).for_each(|output| note!("{output}"));
    }
    drop(routers);
    // The other cases connect from outside of all pods. kube-router's own cleanup crashes without IPVS.
    let clean =
        "iptables-save -t filter | grep -vE 'KUBE-(ROUTER|POD-FW|NWPLCY)' | iptables-restore";
    let cleaned = (1..=NODES).try_for_each(|node| {
        run_command(in_node(&suite.environment, node)?.args(["sh", "-c", clean])).map(drop)
    });
    outcome.and(cleaned)
}

fn in_node(environment: &Environment, node: u8) -> Outcome<Command> {
    let mut command = Command::new("nsenter");
    command.arg(format!("--net=/proc/{}/ns/net", environment.node_process_id(node)?));
    Ok(command)
}

/// kube-router in a node's network, with only its firewall.
fn router(environment: &Environment, node: u8) -> Outcome<Command> {
    let mut command = in_node(environment, node)?;
    command
        .arg(environment.kube_router.clone()?)
        .args(["--run-router=false", "--run-service-proxy=false", "--enable-cni=false"])
        .arg(format!("--hostname-override=node{node}"))
        .arg(format!("--kubeconfig={}", environment.kubeconfig.display()));
    Ok(command)
}

fn spec(replicas: u8) -> Value {
    json!({"replicas": replicas, "storage": {"data": {"size": "1Gi"}},
        "pod": {"resources": {"requests": {"cpu": "10m", "memory": "32Mi"}}}})
}

/// Starts a pod from whose network the test connects. Returns its UID.
fn start_client(kube: &Kube) -> Outcome<String> {
    kube.apply(&manifest("client", &spec(1)))?;
    kube.run(&["wait", "zk/client", "--for=condition=Ready", "--timeout=3m"])?;
    kube.run(&["get", "pod/client-0", "--output=jsonpath={.metadata.uid}"])
}

/// Waits until the pod `from` reaches exactly these ports of each member.
fn expect_ports(from: &str, members: &[MemberPod], expected: &[u16]) -> Outcome {
    for member in members {
        let ip =
            member.address.split(':').next().unwrap_or_default().parse().context("an address")?;
        let _sidecar = in_pod_network(&member.uid, || {
            TcpListener::bind(("0.0.0.0", SIDECAR_PORT)).context("listen")
        })?;
        wait_until("the policy is in effect", READY_TIMEOUT, || {
            let open = in_pod_network(from, move || {
                let connects = |port: &u16| {
                    TcpStream::connect_timeout(&SocketAddr::new(ip, *port), Duration::from_secs(1))
                        .is_ok()
                };
                Ok(Vec::from_iter(PORTS.into_iter().filter(connects)))
            })?;
            ensure(open == expected, || format!("{} accepts {open:?}", member.pod))
        })?;
    }
    Ok(())
}

fn check(suite: &Suite, stranger: &Kube) -> Outcome {
    let kube = &suite.kube;
    kube.apply(&manifest(NAME, &spec(3)))?;
    let (neighbour, outsider) = (start_client(kube)?, start_client(stranger)?);
    let before = suite.wait_until_ready(NAME)?.members;
    expect_ports(&neighbour, &before, &OPEN_TO_CLIENTS)?;
    expect_ports(&outsider, &before, &OPEN_TO_ALL)?;
    kube.plugin(&["shell", NAME, "create", "/through-a-forwarded-port"])?;

    // This needs probes, the members' connections, and all of the operator's.
    kube.patch_spec(NAME, &json!({"auth": {"userNamespaces": [stranger.namespace]}}))?;
    let uids = Vec::from_iter(before.iter().map(|member| member.uid.as_str()));
    let after = wait_until_replaced(kube, &uids)?;
    stranger.apply(&json!({
        "apiVersion": "zookeeper.ensemble.dev/v1beta1", "kind": "ZooKeeperUser", "metadata": {"name": "app"},
        "spec": {"clusterRef": {"name": NAME, "namespace": kube.namespace}},
    }))?;
    stranger.run(&["wait", "zkuser/app", "--for=condition=Ready", "--timeout=5m"])?;
    expect_ports(&outsider, &after.members, &OPEN_TO_CLIENTS)
}
