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
        let groups = fs::read_to_string("/proc/self/cgroup").ok()?;
        let cgroup = with_smallest_limit(Path::new("/sys/fs/cgroup"), &groups);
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

/// The cgroup with the smallest memory limit among those in `groups` and their ancestors. A container
/// may see the host's path of its cgroup, although that cgroup is mounted at `root` itself.
/// Source: cgroups(7), `/proc/pid/cgroup`.
fn with_smallest_limit(root: &Path, groups: &str) -> Option<Cgroup> {
    let mut limited = Vec::new();
    for line in groups.lines() {
        let mut fields = line.splitn(3, ':').skip(1);
        let (Some(controllers), Some(path)) = (fields.next(), fields.next()) else {
            continue;
        };
        let (root, file) = match controllers {
            "" => (root.to_owned(), "memory.max"),
            _ if controllers.split(',').any(|one| one == "memory") => {
                (root.join("memory"), "memory.limit_in_bytes")
            }
            _ => continue,
        };
        for group in Path::new(path.trim_start_matches('/')).ancestors() {
            let dir = root.join(group);
            let limit = fs::read_to_string(dir.join(file));
            // `max` means that there is no limit. It does not parse as a number.
            let limit = limit.ok().and_then(|text| text.trim().parse().ok());
            limited.extend(limit.map(|limit_bytes| Cgroup { dir, limit_bytes }));
        }
    }
    limited.into_iter().min_by_key(|cgroup| cgroup.limit_bytes)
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
        let limit = |groups| Some(with_smallest_limit(root.path(), groups)?.limit_bytes);
        assert_eq!(limit("0::/pods/zk\n"), Some(512 << 20));
        assert_eq!(limit("0::/\n"), None);
        assert_eq!(limit("5:cpu:/\n4:hugetlb,memory:/docker/1\n"), Some(1 << 30));
        assert_eq!(limit(""), None);
    }
}
