//! `cargo xtask crds`: the CustomResourceDefinitions as YAML, from the types in `api`.

use anyhow::{Result, bail};
use fs_err as fs;
use local_cluster::command;
use local_cluster::project::Project;

/// Writes the committed copies. `tests/crd.rs` fails if one of them is stale.
pub(crate) fn generate(project: &Project) -> Result<()> {
    let mut cargo = command::cargo();
    cargo
        .args(["run", "--quiet", "--locked"])
        .args(["--package", "zabra-operator"])
        .args(["--bin", "zabra-operator", "--", "crd"])
        .current_dir(&project.root);
    let generated = command::output(&mut cargo)?;
    let names = ["zookeeperclusters", "zookeeperusers", "zookeeperbackups", "validation"];
    // Each file begins with a comment.
    let definitions: Vec<String> = generated
        .split("---\n#")
        .map(|text| format!("#{}", text.trim_start_matches('#')))
        .collect();
    if definitions.len() != names.len() {
        bail!("`zabra-operator crd` did not print the CustomResourceDefinitions {names:?}");
    }
    for (name, definition) in names.into_iter().zip(definitions) {
        for directory in ["crds", "charts/zabra-operator/files"] {
            let path = format!("{directory}/{name}.yaml");
            fs::write(project.root.join(path), &definition)?;
        }
    }
    Ok(())
}
