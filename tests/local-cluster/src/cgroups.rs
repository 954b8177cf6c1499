//! The cgroups of the nodes, in every cgroup hierarchy of the machine.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use fs_err as fs;

/// The parent of all instances' cgroups.
const PARENT: &str = "/zabra";

/// The time in which the kernel empties the cgroups of killed processes.
const DELETE_TIMEOUT: Duration = Duration::from_secs(10);

/// The path of a node's cgroup in each hierarchy.
pub(crate) fn of_node(instance: &str, node: u8) -> String {
    format!("{PARENT}/{instance}/node{node}")
}

/// Creates the cgroup in every hierarchy. With cgroup v1, it copies the cpuset settings of the parent, because a
/// new cpuset has no processors. With v2, it enables the controllers.
pub(crate) fn create(cgroup: &str) -> Result<()> {
    for root in hierarchies(Path::new("/sys/fs/cgroup"))? {
        let mut dir = root;
        for part in cgroup.split('/').filter(|part| !part.is_empty()) {
            enable_controllers(&dir)?;
            let child = dir.join(part);
            fs::create_dir_all(&child)?;
            for setting in ["cpuset.cpus", "cpuset.mems"] {
                let target = child.join(setting);
                if target.exists() && !is_v2(&child) {
                    fs::write(target, fs::read_to_string(dir.join(setting))?.trim())?;
                }
            }
            dir = child;
        }
        enable_controllers(&dir)?;
    }
    Ok(())
}

/// Deletes the cgroups of an instance from every hierarchy.
pub(crate) fn delete_instance(instance: &str) -> Result<()> {
    let deadline = Instant::now() + DELETE_TIMEOUT;
    for root in hierarchies(Path::new("/sys/fs/cgroup"))? {
        let parent = root.join(PARENT.trim_start_matches('/'));
        delete_tree(&parent.join(instance), deadline)?;
        // Fails if there are other instances.
        let _ = fs::remove_dir(parent);
    }
    Ok(())
}

/// The roots of the mounted hierarchies: one for each controller with v1, a single one with v2.
fn hierarchies(mount: &Path) -> Result<Vec<PathBuf>> {
    if is_v2(mount) {
        return Ok(vec![mount.to_path_buf()]);
    }
    let mut roots = Vec::new();
    for entry in fs::read_dir(mount)? {
        let path = entry?.path();
        // `cpu` may be a link to `cpu,cpuacct`. Creating a cgroup twice does no harm.
        if path.is_dir() && path.join("cgroup.procs").exists() {
            roots.push(path);
        }
    }
    Ok(roots)
}

fn is_v2(dir: &Path) -> bool {
    dir.join("cgroup.controllers").exists()
}

fn enable_controllers(dir: &Path) -> Result<()> {
    if !is_v2(dir) {
        return Ok(());
    }
    for controller in fs::read_to_string(dir.join("cgroup.controllers"))?.split_whitespace() {
        // Kubelet works without the controllers that can't be enabled.
        let _ = fs::write(dir.join("cgroup.subtree_control"), format!("+{controller}"));
    }
    Ok(())
}

fn delete_tree(dir: &Path, deadline: Instant) -> Result<()> {
    if !dir.exists() {
        return Ok(());
    }
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            delete_tree(&entry.path(), deadline)?;
        }
    }
    loop {
        match fs::remove_dir(dir) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
            // A killed process can disappear from /proc before it leaves its cgroup.
            Err(error) if error.kind() == ErrorKind::ResourceBusy && Instant::now() < deadline => {
                thread::sleep(Duration::from_millis(20));
            }
            result => return result.context("delete a cgroup"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cgroup_v2_has_one_hierarchy_and_v1_one_for_each_controller() {
        let dir = tempfile::tempdir().expect("a directory");
        for controller in ["cpu", "memory"] {
            fs::create_dir(dir.path().join(controller)).expect("created");
            fs::write(dir.path().join(controller).join("cgroup.procs"), "").expect("written");
        }
        assert_eq!(hierarchies(dir.path()).expect("roots").len(), 2);
        fs::write(dir.path().join("cgroup.controllers"), "cpu").expect("written");
        assert_eq!(hierarchies(dir.path()).expect("roots"), [dir.path()]);
    }

    #[test]
    fn deleting_a_missing_cgroup_succeeds() {
        delete_tree(Path::new("/no/such/cgroup"), Instant::now()).expect("nothing to delete");
    }
}
