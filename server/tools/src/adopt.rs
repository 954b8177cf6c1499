//! `kubectl zk adopt`: the manifest that takes over a running ensemble, and the plain one that
//! replaces it in the end.

use crate::process::{Exit, Failure, print, run};
use crate::target::{ClusterResource, KubectlOptions};
use clap::Args;
use serde_json::{Value, json};
use std::io::{self, IsTerminal, Write};
use zabra_api::names::LABEL_CLUSTER;
use zk_admin_api::api_group::{CLUSTERS, GROUP};

#[derive(Args)]
pub(crate) struct Adopt {
    /// The StatefulSet that runs Apache ZooKeeper.
    name: String,
    #[command(flatten)]
    kubectl: KubectlOptions,
}

impl Adopt {
    pub(crate) fn execute(self) -> Result<(), Failure> {
        let set = run(self.kubectl.get(&format!("statefulset/{}", self.name)))?;
        if let Some(cluster) = set["metadata"]["labels"][LABEL_CLUSTER].as_str() {
            let cluster = run(self.kubectl.get(&format!("{CLUSTERS}/{cluster}")))?;
            return print(&plain_manifest(&cluster.into())?);
        }
        print(&manifest(&set)?)?;
        if io::stderr().is_terminal() {
            let namespace = set["metadata"]["namespace"].as_str().unwrap_or_default();
            let _closed = io::stderr().write_all(next_steps(namespace, &self.name).as_bytes());
        }
        Ok(())
    }
}

/// Names keep JSON's quotes, because YAML would read `no` or `2024` as another type.
fn manifest(set: &Value) -> Result<String, Failure> {
    let (metadata, replicas) = (&set["metadata"], &set["spec"]["replicas"]);
    let (name, namespace) = (&metadata["name"], &metadata["namespace"]);
    if replicas == 0 {
        let text = format!("the StatefulSet {name} has no replicas; start the ensemble first");
        return Err(Failure::new(Exit::Failed, text));
    }
    Ok(format!(
        "apiVersion: {GROUP}/v1beta1
kind: ZooKeeperCluster
metadata:
  name: {name}
  namespace: {namespace}
spec:
  replicas: {replicas}
  adopt:
    statefulSetRef:
      name: {name}
"
    ))
}

/// The manifest of a finished adoption, which also creates the ensemble in another Kubernetes.
fn plain_manifest(cluster: &ClusterResource) -> Result<String, Failure> {
    let name = cluster.name();
    let is_current = cluster.status.observed_generation == cluster.metadata.generation;
    let spec = match cluster.status.adoption.as_ref().map(|adoption| &adoption.plain_spec) {
        Some(Some(spec)) if is_current => spec,
        None if cluster.spec.compatibility.is_some() => &cluster.json["spec"],
        _ => {
            let text = format!(
                "the StatefulSet already belongs to the ZooKeeperCluster {name}. If that is being adopted, \
                 wait until the adoption is finished and the cluster is Ready"
            );
            return Err(Failure::new(Exit::Failed, text));
        }
    };
    let mut metadata = json!({"name": name, "namespace": cluster.namespace()});
    if let Some(labels) = &cluster.metadata.labels {
        metadata["labels"] = json!(labels);
    }
    let manifest = json!({"apiVersion": format!("{GROUP}/v1beta1"), "kind": "ZooKeeperCluster", "metadata": metadata, "spec": spec});
    let yaml = serde_norway::to_string(&manifest)
        .map_err(|error| Failure::new(Exit::Failed, error.to_string()))?;

    // kubectl reads YAML 1.1, in which these words are booleans. JSON has no such doubt.
    let text = manifest.to_string().to_lowercase();
    let is_ambiguous = ["y", "n", "yes", "no", "on", "off"]
        .iter()
        .any(|word| text.contains(&format!("\"{word}\"")));
    Ok(if is_ambiguous { format!("{manifest:#}\n") } else { yaml })
}

/// Uses the resource's full name, because pravega's resource has the same short ones.
fn next_steps(namespace: &str, name: &str) -> String {
    let resource = format!("-n {namespace} {CLUSTERS}/{name}");
    format!(
        r#"
1. Apply the manifest. The ensemble does not change yet.
2. Read the plan and its id:
   kubectl get {resource} -o jsonpath='{{.status.adoption.plan}}{{"\n"}}{{.status.adoption.planId}}{{"\n"}}'
3. Approve it:
   kubectl patch {resource} --type=merge -p '{{"spec":{{"adopt":{{"approvedPlan":"ID"}}}}}}'
"#
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_running_stateful_set_of_somebody_else_gets_a_manifest_with_its_names_and_size() {
        let metadata = json!({"name": "zk", "namespace": "2024"});
        let mut set = json!({"metadata": metadata, "spec": {"replicas": 5}});
        let printed: Value = serde_norway::from_str(&manifest(&set).unwrap()).unwrap();
        assert_eq!(printed["metadata"], metadata);
        assert_eq!(
            printed["spec"],
            json!({"replicas": 5, "adopt": {"statefulSetRef": {"name": "zk"}}})
        );
        set["spec"]["replicas"] = json!(0);
        assert!(manifest(&set).unwrap_err().message.contains("no replicas"));
    }

    #[test]
    fn only_a_finished_adoption_gets_a_plain_manifest() {
        let with = |plain_spec: Value| {
            let adoption = json!({"phase": "Finished", "plan": "", "movedMembers": 3, "plainSpec": plain_spec});
            plain_manifest(
                &json!({"metadata": {"name": "zk"}, "status": {"adoption": adoption}}).into(),
            )
        };
        assert!(with(json!({"replicas": 3})).unwrap().ends_with("spec:\n  replicas: 3\n"));
        assert!(with(json!({"config": {"forceSync": "yes"}})).unwrap().contains(r#""yes""#));
        assert!(with(Value::Null).unwrap_err().message.contains("already belongs"));
    }
}
