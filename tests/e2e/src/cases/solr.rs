//! In place of pravega's operator: the Solr operator's resource becomes an ensemble that Solr uses.

use super::clients::with_cluster_dns;
use crate::ensemble::{READY_TIMEOUT, ensure_ready};
use crate::kube::{Kube, OPERATOR_NAMESPACE, condition, is_true, run_command};
use crate::operator;
use crate::suite::Suite;
use crate::wait::{ensure, wait_until};
use harness::{Context, Outcome};
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Command, Stdio};

const PRAVEGA: &str = "zookeeperclusters.zookeeper.pravega.io";
const DEFINITION: &str = include_str!("../../../../deploy/pravega-crd.yaml");
const CLOUD: &str = "catalogue-of-products-production";
/// As long as a StatefulSet's name can be.
const NAME: &str = "catalogue-of-products-production-solrcloud-zookeeper";

pub(super) fn run(suite: &mut Suite) -> Outcome {
    let (kube, environment) = (&suite.kube, &suite.environment);
    // The operator starts before the definition is applied.
    operator::install_with(kube, environment, OPERATOR_NAMESPACE, &["pravega.enabled=true"])?;
    let outcome = suite.run_in_own_namespace("solr", &[], serve);
    outcome.and(operator::install(kube, environment))
}

fn serve(suite: &Suite) -> Outcome {
    let kube = &suite.kube;
    // To the garbage collector, any owner is as good as a SolrCloud.
    kube.run(&["create", "configmap", CLOUD])?;
    create_resource(kube)?;
    let accepted =
        condition(&kube.get(&[PRAVEGA, NAME])?, "Accepted").ok_or("Accepted is missing")?;
    ensure(accepted.reason == "AllFieldsUsed", || accepted.message)?;
    super::rights::check_pravega(kube)?;
    run_solr(suite)?;

    kube.patch_spec(NAME, &json!({"logLevel": "Warn"}))?;
    let config = json!({"maxClientCnxns": null, "maxCnxns": 500});
    kube.patch(PRAVEGA, NAME, &json!({"spec": {"config": config}}))?;
    wait_until("the cluster follows, and keeps a person's field", READY_TIMEOUT, || {
        let spec = &kube.get(&["zk", NAME])?["spec"];
        let follows =
            ["maxClientCnxns", "maxCnxns"].iter().all(|key| spec["config"][key] == config[key]);
        ensure(follows && spec["logLevel"] == "Warn", || spec.to_string())
    })?;
    kube.patch(PRAVEGA, NAME, &json!({"spec": {"storageType": "persistence"}}))?;
    wait_for_event(kube, CLOUD, "ignores spec.storageType")?;

    // As `helm uninstall` of pravega's operator does.
    let uid = || kube.run(&["get", "zk", NAME, "--output=jsonpath={.metadata.uid}"]);
    let before = uid()?;
    kube.run(&["delete", "crd", PRAVEGA])?;
    wait_for_event(kube, NAME, "the ensemble and its volumes stay")?;
    create_resource(kube)?;
    ensure(uid()? == before, || "the ensemble was deleted with the definition".to_owned())?;

    kube.run(&["delete", "configmap", CLOUD])?;
    wait_until("the ensemble is deleted with the resource's owner", READY_TIMEOUT, || {
        let left = kube.run(&["get", "zk,statefulsets", "--output=name"])?;
        ensure(left.is_empty(), || left)
    })
}

/// Creates the definition and the resource, and waits until its status reports a ready ensemble.
fn create_resource(kube: &Kube) -> Outcome {
    kube.run_with_input(&["apply", "--filename=-"], DEFINITION)?;
    wait_until("the definition is served", READY_TIMEOUT, || kube.list(&[PRAVEGA]))?;
    let text = include_str!("../../solr-zookeeper.yaml").replace("example", CLOUD);
    let mut resource: Value = serde_norway::from_str(&text).context("parse the resource")?;
    resource["metadata"]["ownerReferences"] = json!([{
        "apiVersion": "v1", "kind": "ConfigMap", "name": CLOUD,
        "uid": kube.get(&["configmap", CLOUD])?["metadata"]["uid"],
        "controller": true, "blockOwnerDeletion": true,
    }]);
    kube.create(&resource)?;
    wait_until("pravega's resource is ready", READY_TIMEOUT, || {
        let resource = kube.get(&[PRAVEGA, NAME])?;
        let status = &resource["status"];
        ensure(is_true(&resource, "PodsReady") && status["readyReplicas"] == 3, || {
            status.to_string()
        })
    })
}

fn wait_for_event(kube: &Kube, object: &str, text: &str) -> Outcome {
    let selector = format!("--field-selector=involvedObject.name={object}");
    wait_until(&format!("an Event of {object} says '{text}'"), READY_TIMEOUT, || {
        let messages =
            kube.run(&["get", "events", &selector, "--output=jsonpath={.items[*].message}"])?;
        ensure(messages.contains(text), || messages)
    })
}

/// Runs `Solr.java` of `tests/applications`: two nodes with a collection, which survives the loss
/// of the ensemble's leader and a restart of each node.
fn run_solr(suite: &Suite) -> Outcome {
    let (jars, directory) = (suite.environment.solr_classpath.clone()?, suite.directory());
    let sources = suite.environment.project.join("tests/applications/java");
    let mut javac = Command::new("javac");
    javac.args(["-proc:none", "-cp", &jars, "-d"]).arg(directory).current_dir(sources);
    run_command(javac.args(["Solr.java", "Program.java"]))?;
    // Source: reconcileZk in the Solr operator's `solrcloud_controller.go`.
    let domain = format!("{NAME}-headless.{}.svc.cluster.local", suite.kube.namespace);
    let hosts = [0, 1, 2].map(|ordinal| format!("{NAME}-{ordinal}.{domain}:2181")).join(",");
    let mut solr = with_cluster_dns(suite, Path::new("timeout"))?
        .args(["300", "java", "-Xmx800m", "-XX:TieredStopAtLevel=1", "-cp", &format!(".:{jars}")])
        .args(["-Dsolr.log.dir=.", "Solr", &hosts])
        .arg(directory)
        .current_dir(directory)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .context("start Solr")?;
    let (mut input, output) =
        solr.stdin.take().zip(solr.stdout.take()).ok_or("Solr has no pipes")?;
    let mut replaced = Err("Solr did not ask for another leader".to_owned());
    for line in BufReader::new(output).lines().map_while(Result::ok) {
        note!("  {line}");
        if line == "kill the leader" {
            replaced = replace_leader(&suite.kube).and(writeln!(input).context("answer Solr"));
        }
    }
    let status = solr.wait().context("wait for Solr")?;
    ensure(status.success(), || format!("Solr ended with {status}")).and(replaced)
}

/// Deletes the leader's pod with its data. The new member must get the collection's state.
fn replace_leader(kube: &Kube) -> Outcome {
    let leader = kube.run(&["get", "zk", NAME, "--output=jsonpath={.status.leader}"])?;
    kube.run(&["delete", "pod", &leader])?;
    let shell = ["exec", &leader, "--", "/zabra", "shell", "--server=127.0.0.1:2181"];
    wait_until("the new member has the collection's state", READY_TIMEOUT, || {
        ensure_ready(&kube.get(&["zk", NAME])?)?;
        let state = kube.run(&[&shell[..], &["get", "/collections/it/state.json"]].concat())?;
        ensure(state.contains("shard2"), || state)
    })
}
