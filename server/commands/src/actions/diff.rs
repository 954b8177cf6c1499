//! `diff`: tries a change in a dry run, and says what it would do to the members.

use super::KUBECTL_TIMEOUT;
use crate::arguments::Printing;
use crate::manifest_file::read_manifest;
use crate::process::{Exit, Failure, print_line};
use crate::target::{ClusterResource, Kubectl, KubectlOptions};
use crate::text::printable;
use clap::Args;
use serde_json::{Value, json};
use std::path::Path;
use zabra_api::effects::{Effect, FieldChange, changes};
use zk_admin_api::api_group::CLUSTERS;

#[derive(Args)]
pub struct Diff {
    /// The ZooKeeperCluster, as NAME or zk/NAME. Default: the only one in the namespace.
    cluster: Option<String>,
    #[command(flatten)]
    change: Change,
    #[command(flatten)]
    printing: Printing,
    #[command(flatten)]
    kubectl: KubectlOptions,
}

#[derive(Args)]
#[group(required = true, multiple = false)]
struct Change {
    /// The cluster's whole manifest, or - for standard input. A field that it lacks counts as removed.
    #[arg(long, short, value_name = "FILE")]
    filename: Option<String>,
    /// A merge patch, as for `kubectl patch --type=merge`.
    #[arg(long, short, value_name = "JSON")]
    patch: Option<String>,
}

impl Diff {
    /// Tries the change in a dry run on the API server, and prints each changed field with its
    /// effect. Fails with [`Exit::Partial`] if members would restart or be removed, or if clients may
    /// lose access.
    pub(super) async fn run(self) -> Result<(), Failure> {
        let target = self.kubectl.find(self.cluster.as_deref(), KUBECTL_TIMEOUT).await?;
        let cluster = target.cluster();
        let (mut arguments, input) = match (&self.change.patch, &self.change.filename) {
            (Some(patch), _) => (
                vec!["patch", CLUSTERS, cluster.name(), "--type=merge", "--patch", patch],
                String::new(),
            ),
            // `apply` would keep the fields that Helm or Flux have set, although they would remove them.
            (None, file) => {
                let manifest = read_manifest(Path::new(file.as_deref().unwrap_or("-")))?;
                (vec!["replace", "--filename=-"], find_cluster(&manifest, &cluster.resource)?)
            }
        };
        arguments.extend(["--dry-run=server", "--output=json"]);
        let printed = cluster.kubectl.run_with_input(&arguments, &input).await?;
        // Such as that of a misspelt field, which the API server drops.
        for warning in String::from_utf8_lossy(&printed.stderr).lines() {
            eprintln!("{}", printable(warning));
        }
        let changed = Kubectl::parse(&printed.stdout)?;

        let is_ready =
            cluster.resource.condition("Ready").is_some_and(|ready| ready.status == "True");
        let has_pending_work = !is_ready || cluster.resource.status.update.is_some();
        let changes = changes(&cluster.resource.json["spec"], &changed["spec"], has_pending_work);
        let effect = changes.iter().map(|change| change.effect).max();
        let result = json!({"cluster": target.name(), "effect": effect, "changes": changes});
        let lines: Vec<String> = changes.iter().map(describe).collect();
        let text = if lines.is_empty() {
            "The spec would not change.".to_owned()
        } else {
            lines.join("\n")
        };
        print_line(self.printing.output, &result, &text)?;
        if changes.iter().any(|change| change.locks_out.is_some()) {
            return Err(Failure::new(Exit::Partial, "this change can cut off clients"));
        }
        if effect >= Some(Effect::Removal) {
            return Err(Failure::new(Exit::Partial, "this change would make clients reconnect"));
        }
        Ok(())
    }
}

/// The cluster's document in a manifest. The other objects may not exist yet, so they can't be replaced.
fn find_cluster(manifest: &str, current: &ClusterResource) -> Result<String, Failure> {
    for document in manifest.split("\n---") {
        let object: Value = serde_norway::from_str(document).map_err(|error| {
            Failure::new(Exit::Usage, format!("the manifest is invalid: {error}"))
        })?;
        if object["kind"] == current.json["kind"] && object["metadata"]["name"] == current.name() {
            return Ok(document.to_owned());
        }
    }
    Err(Failure::new(
        Exit::NotFound,
        format!("the manifest has no ZooKeeperCluster {}", current.name()),
    ))
}

fn describe(FieldChange { field, before, after, effect, locks_out }: &FieldChange) -> String {
    let effect = match effect {
        Effect::Live => "no restart",
        Effect::Resize => "no restart if Kubernetes can resize the pods",
        Effect::Removal => "removes members",
        Effect::Restart => "restarts the members",
    };
    let [before, after] = [before, after].map(|value| match value {
        Value::Null => "unset".to_owned(),
        value => value.to_string(),
    });
    let lockout = locks_out.as_ref().map(|who| format!("cuts off {who}; ")).unwrap_or_default();
    printable(&format!("{field}: {before} -> {after}: {lockout}{effect}"))
}
