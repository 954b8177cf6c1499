//! `kubectl zk adopt`: the manifest that takes over a running ensemble.

use crate::process::{Exit, Failure, print, run};
use crate::target::KubectlOptions;
use clap::Args;
use serde_json::Value;
use std::io::{self, IsTerminal, Write};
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
    if let Some(cluster) = metadata["labels"].get(format!("{GROUP}/cluster")) {
        let text =
            format!("the StatefulSet {name} already belongs to the ZooKeeperCluster {cluster}");
        return Err(Failure::new(Exit::Failed, text));
    }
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
    use serde_json::json;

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
        set["metadata"]["labels"] = json!({"zookeeper.ensemble.dev/cluster": "zk"});
        assert!(manifest(&set).unwrap_err().message.contains("already belongs"));
    }
}
