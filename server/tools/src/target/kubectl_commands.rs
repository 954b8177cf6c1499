//! Whole command lines of kubectl, for a person to paste into a shell.

use super::{CLUSTERS, Kubernetes, Target};
use crate::text::shell_quoted;
use serde_json::{Value, json};

impl Target {
    /// Runs kubectl in the cluster's context and namespace.
    pub(crate) fn namespace_command(&self, arguments: &[&str]) -> String {
        let mut words = vec!["kubectl"];
        words.extend(self.kubernetes().into_iter().flat_map(|it| ["-n", it.namespace()]));
        words.extend(self.selection.iter().map(String::as_str));
        words.extend(arguments);
        Vec::from_iter(words.into_iter().map(shell_quoted)).join(" ")
    }

    /// Uses the resource's full name, because pravega's resource has the same short ones.
    pub(crate) fn cluster_command(&self, verb: &str, options: &[&str]) -> String {
        let name = self.kubernetes().map_or("", Kubernetes::name);
        self.namespace_command(&[&[verb, CLUSTERS, name], options].concat())
    }

    /// Changes these fields of the spec, and no others.
    pub(crate) fn patch_command(&self, spec: &Value) -> String {
        let patch = json!({"spec": spec}).to_string();
        self.cluster_command("patch", &["--type", "merge", "-p", &patch])
    }
}
