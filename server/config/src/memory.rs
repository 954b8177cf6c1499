//! How much memory this process may use, from which the defaults of memory limits follow.

use std::fs;
use std::path::{Path, PathBuf};

/// Bytes that the process may use: the limit of its cgroup, or what the machine has.
pub fn usable_bytes() -> u64 {
    cgroup_limit_bytes().unwrap_or_else(zk_os::memory_bytes)
}

/// The memory limit of the process's cgroup, if it is less than what the machine has.
pub fn cgroup_limit_bytes() -> Option<u64> {
    Cgroup::limiting().map(|cgroup| cgroup.limit_bytes)
}

/// A cgroup with a memory limit.
pub struct Cgroup {
    dir: PathBuf,
    /// For all its processes together.
    pub limit_bytes: u64,
}

impl Cgroup {
    /// The cgroup that limits this process to less than what the machine has.
    pub fn limiting() -> Option<Cgroup> {
        let cgroup = with_smallest_limit(cgroup_dirs("memory"));
        cgroup.filter(|cgroup| cgroup.limit_bytes < zk_os::memory_bytes())
    }

    /// What the kernel can't reclaim: the memory of its processes, and files in memory.
    pub fn used_bytes(&self) -> Option<u64> {
        let statistics = fs::read_to_string(self.dir.join("memory.stat")).ok()?;
        let entries = statistics.lines().filter_map(|line| line.split_once(' '));
        let is_version_1 = statistics.contains("total_rss");
        let names = if is_version_1 { ["total_rss", "total_shmem"] } else { ["anon", "shmem"] };
        let used = entries.filter(|(name, _)| names.contains(name));
        used.map(|(_, bytes)| bytes.parse::<u64>().ok()).sum()
    }
}

/// The directories of this process's cgroup for a `controller` such as `cpu`, and of its ancestors.
pub fn cgroup_dirs(controller: &str) -> Vec<PathBuf> {
    let groups = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    dirs_of(Path::new("/sys/fs/cgroup"), &groups, controller)
}

/// The directories for the cgroups in `groups` and their ancestors. A container may see the host's
/// path of its cgroup, although that cgroup is mounted at `root` itself.
/// Source: cgroups(7), `/proc/pid/cgroup`.
fn dirs_of(root: &Path, groups: &str, controller: &str) -> Vec<PathBuf> {
    let mut dirs = Vec::new();
    for line in groups.lines() {
        let mut fields = line.splitn(3, ':').skip(1);
        let (Some(controllers), Some(path)) = (fields.next(), fields.next()) else {
            continue;
        };
        let root = match controllers {
            "" => root.to_owned(),
            _ if controllers.split(',').any(|one| one == controller) => root.join(controller),
            _ => continue,
        };
        dirs.extend(
            Path::new(path.trim_start_matches('/')).ancestors().map(|group| root.join(group)),
        );
    }
    dirs
}

/// Of the cgroups in `dirs`, the one with the smallest memory limit.
fn with_smallest_limit(dirs: Vec<PathBuf>) -> Option<Cgroup> {
    let limited = dirs.into_iter().filter_map(|dir| {
        let mut files = ["memory.max", "memory.limit_in_bytes"].iter();
        let limit = files.find_map(|file| fs::read_to_string(dir.join(file)).ok())?;
        // `max` means that there is no limit. It does not parse as a number.
        Some(Cgroup { dir, limit_bytes: limit.trim().parse().ok()? })
    });
    limited.min_by_key(|cgroup| cgroup.limit_bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_smallest_limit_of_a_cgroup_and_those_around_it_holds() {
        let root = tempfile::tempdir().unwrap();
        let write = |path: &str, text: &str| {
            let path = root.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        };
        write("memory.max", "max\n");
        write("pods/memory.max", "536870912\n");
        write("pods/zk/memory.max", "max\n");
        write("memory/memory.limit_in_bytes", "1073741824\n");
        let limit =
            |groups| Some(with_smallest_limit(dirs_of(root.path(), groups, "memory"))?.limit_bytes);
        assert_eq!(limit("0::/pods/zk\n"), Some(512 << 20));
        assert_eq!(limit("0::/\n"), None);
        assert_eq!(limit("5:cpu:/\n4:hugetlb,memory:/docker/1\n"), Some(1 << 30));
        assert_eq!(limit(""), None);
    }
}
