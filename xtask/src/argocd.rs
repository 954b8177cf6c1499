//! Tests the health checks for Argo CD.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result};
use fs_err as fs;
use local_cluster::command;
use serde_json::Value;
use zk_admin_api::api_group::GROUP;

/// Argo CD's interpreter implements this version of Lua.
pub(crate) const LUA: &str = "lua5.1";
const PATCH: &str = "deploy/argocd/argocd-cm-patch.yaml";

/// Runs the health check of each resource on sample statuses.
pub(crate) fn check(root: &Path) -> Result<()> {
    let patch: Value = serde_norway::from_str(&fs::read_to_string(root.join(PATCH))?)?;
    for kind in ["ZooKeeperCluster", "ZooKeeperUser", "ZooKeeperBackup"] {
        let key = format!("resource.customizations.health.{GROUP}_{kind}");
        let script =
            patch["data"][&key].as_str().with_context(|| format!("{PATCH} lacks {key}"))?;
        let tests = root.join("tests/argocd-health.lua");
        command::run_with_input(Command::new(LUA).arg(tests), script)
            .with_context(|| format!("test the health check of {kind}"))?;
    }
    Ok(())
}
